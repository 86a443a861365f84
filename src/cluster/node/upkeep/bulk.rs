//! Reads many objects and sends them to a peer as one message: for moves, hints and repairs alike.
//!
//! The receiver merges, so sending a batch twice is harmless. Each caller decides what to send and when to retry.

use crate::disk_wait::DiskWait;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{BULK_WAIT_MS_MAX, BULK_WAIT_MS_MIN};
use crate::pending::{Owner, RowId, Task, Transit};
use gtstore_engine::{BulkRead, ColdValues, Loaded, Outline};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, NodeId, Shard};
use gtstore_protocol::version::Object;
use gtstore_protocol::wire::peer::{PeerRequest, Place, TransferRole};

/// An estimate of the bytes that an entry takes in a message beside its key and values.
pub(super) const ENTRY_OVERHEAD_BYTES: usize = 64;

/// Objects of one shard, collected for a message.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) entries: Vec<(Key, Object)>,
    /// Values that must come from the disk first. The batch is then collected again.
    on_disk: ColdValues,
}

impl Batch {
    /// Adds a key's object, if it has one. Returns false if it is unreadable.
    pub(super) fn read(&mut self, shard: Shard, key: &Key, loaded: &Loaded, env: &mut Env) -> bool {
        self.read_as(key, (shard, key), loaded, env)
    }

    /// Does [`read`](Self::read) for an object that is stored under another name, as a hint is.
    pub(super) fn read_as(
        &mut self,
        key: &Key,
        (shelf, name): (Shard, &Key),
        loaded: &Loaded,
        env: &mut Env,
    ) -> bool {
        let Some(outline) = env.replica.engine.outline(shelf, name) else { return true };
        match env.replica.engine.read_in_bulk((shelf, name), &outline, loaded, &mut self.on_disk) {
            BulkRead::Whole(object) => self.entries.push((key.clone(), object)),
            BulkRead::Cold => {}
            // Have the leader write the unreadable key again. If the other owners have reaped it, anti-entropy has no
            // copy to heal it with.
            BulkRead::Unreadable if shelf.0.is_strong() => {
                env.replica.voter.ask_rewrite(shelf, name);
                return false;
            }
            BulkRead::Unreadable => return false,
        }
        true
    }

    /// Whether some values are not in memory.
    pub(super) fn needs_disk(&self) -> bool {
        !self.on_disk.is_empty()
    }

    /// The number of values that must be read from the disk.
    pub(super) fn reads(&self) -> usize {
        self.on_disk.len()
    }

    /// Waits for the values that are on the disk. The task gets them in an event for the returned row.
    pub(super) fn load(self, task: Task, loaded: &Loaded, env: &mut Env) -> RowId {
        load(self.on_disk, task, loaded, env)
    }

    /// The message that carries the batch. It names the present reaping fence as the one under which the objects were
    /// read, so it must be made in the same turn of the event loop in which they were read.
    pub(super) fn into_message(self, role: TransferRole, place: Place, env: &Env) -> PeerRequest {
        PeerRequest::Transfer { role, place, fence: env.replica.fence(), entries: self.entries }
    }
}

/// Reads values from the disk, in the log's order. The task gets them in an event for the returned row.
pub(super) fn load(values: ColdValues, task: Task, loaded: &Loaded, env: &mut Env) -> RowId {
    // Wait as long as allowed: no disk read is lost, and a slow disk that is asked again only gets slower.
    let (deadline, reads) = (env.now().after_ms(BULK_WAIT_MS_MAX), env.replica.engine.gather(values));
    env.base.wait_for_disk(DiskWait::for_reads(Owner::Upkeep(task), loaded, reads, deadline))
}

/// Sends a message on the bulk lane. The returned row gets the replies, or times out if they take far longer than
/// the latest ones. The time in which the lane carries bytes does not count.
pub(super) fn send(task: Task, to: &[NodeId], message: PeerRequest, env: &mut Env) -> RowId {
    let id = env.base.pending.begin(Owner::Upkeep(task));
    let measured_ms = env.traffic.latencies.bulk_sent(id.into(), env.base.now.mono);
    let timeout_ms = if env.is_planted(Mutant::FixedBulkTimeout) { BULK_WAIT_MS_MIN } else { measured_ms };
    env.base.pending.wait_in_transit(
        id,
        Transit { peers: to.to_vec(), lane: Lane::Bulk, timeout_ms },
        env.now(),
    );
    for (&peer, message) in to.iter().zip(std::iter::repeat_n(message, to.len())) {
        env.base.send(peer, Lane::Bulk, id, message);
    }
    id
}

/// The bytes of all values of an object.
pub(super) fn value_bytes(outline: &Outline) -> usize {
    outline.siblings().iter().map(|sibling| sibling.content.kind.value_bytes()).sum()
}
