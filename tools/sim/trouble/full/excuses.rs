//! The reads, deletes and pops that may fail although a majority is up, because they need more room than a node has.
//! `docs/design/space.md` lists the same cases under "Limits".

use super::books::{Entry, LARGE_QUEUE, Place, Request};
use super::clients::{CACHE, EVENTUAL};
use super::{COPIES, Run, lacks_disk, lacks_memory};
use gtstore_node::Node;
use gtstore_protocol::memory::Pressure;
use gtstore_protocol::ring::LostPops;

/// How many times its size the pop of a large element needs on the disk. It is twice as much if lost pops return.
const POP_COPIES: u64 = 4;
/// How many times a new leader's recovery logs a frame at an owner that lacks it.
const RECOVERY_COPIES: u64 = 2;

impl Run {
    pub(super) fn is_excused(&self, request: Request) -> bool {
        match request {
            Request::Put(_) => false,
            Request::Pop(LARGE_QUEUE) => self.is_too_small_for_large_pops(),
            _ if self.is_emptying => false,
            _ if self.needs_missed_key(request) => true,
            _ => match self.books.place_of(request) {
                Place::Eventual => self.needs_doubted_copy(EVENTUAL, request),
                Place::Cache if !self.plan.is_cache_strong => self.needs_doubted_copy(CACHE, request),
                _ => self.has_unfinished_frames() || self.is_too_large_to_rewrite(request),
            },
        }
    }

    /// Whether the large elements leave some disk too little space to pop one, even if it holds nothing else.
    pub(super) fn is_too_small_for_large_pops(&self) -> bool {
        let count = self.books.stored(|entry| entry.place == Place::Queue(LARGE_QUEUE)).len() as u64;
        let copies = if self.plan.lost_pops == LostPops::Return { 2 * POP_COPIES } else { POP_COPIES };
        let needed_bytes = (count + copies) * self.plan.large_bytes;
        // Compaction keeps five quarters of a segment for itself, and leaves the garbage of the open one alone.
        self.stage.world.sizes.values().any(|it| it.disk_bytes < needed_bytes + it.segment_bytes * 9 / 4)
    }

    /// Whether a node that has reached the last stage may have to store a key for this request. It may lack all but
    /// the old keys. But it is needed only while a node has failed, if the key is on a minority, or if it leads
    /// because all owners are full.
    fn needs_missed_key(&self, request: Request) -> bool {
        let world = &self.stage.world;
        let full = world.nodes().filter(|&(proc, node)| lacks_disk(world, proc) || lacks_memory(node));
        let is_needed = self.failed.is_some() || full.count() >= COPIES.into();
        let may_lack = match request {
            Request::Put(_) | Request::Pop(_) => is_needed,
            Request::Get(at) | Request::Delete(at) | Request::Take(at) => {
                let Entry { place, is_unsure, .. } = self.books.entries[at];
                is_unsure || place == Place::Cache || is_needed && at >= self.old_count
            }
        };
        let is_last = |node: &Node| node.disk_pressure().max(node.memory_pressure()) == Pressure::Last;
        may_lack && self.working_nodes().any(is_last)
    }

    /// Whether a node has failed while another, after its own failure, has had no room to catch up in the key's shard.
    fn needs_doubted_copy(&self, keyspace: &str, request: Request) -> bool {
        let key = self.books.key(request);
        let is_in_doubt = |node: &Node| {
            let shard =
                node.table().and_then(|it| Some((it.keyspace(keyspace)?.0, it.sector_of(key.as_bytes()))));
            shard.is_some_and(|shard| !node.vouches_for(shard))
        };
        let is_full = |node: &Node| node.disk_pressure().max(node.memory_pressure()).refuses_puts();
        self.failed.is_some() && self.working_nodes().any(|node| is_full(node) && is_in_doubt(node))
    }

    /// Whether a node has failed with writes in flight, for whose recovery another node has too little space. The space
    /// for the frames that a node holds itself is set aside, and does not count as free.
    fn has_unfinished_frames(&self) -> bool {
        let held_bytes = self.working_nodes().map(Node::held_frame_bytes).max().unwrap_or(0);
        let has_no_space = |node: &Node| {
            let engine = node.engine();
            let lacked_bytes = held_bytes - node.held_frame_bytes();
            let needed_bytes = RECOVERY_COPIES * lacked_bytes + engine.compaction_bytes();
            held_bytes > engine.reserve().small_bytes() && engine.free_bytes() < Some(needed_bytes)
        };
        self.failed.is_some() && self.working_nodes().any(has_no_space)
    }

    /// Whether a large value is read, which a new leader may have to write again, and a node has no space for that.
    fn is_too_large_to_rewrite(&self, request: Request) -> bool {
        let (Request::Get(at), bytes) = (request, self.plan.large_bytes) else { return false };
        let has_no_space =
            |node: &Node| node.engine().free_bytes() < Some(bytes + node.engine().compaction_bytes());
        self.books.entries[at].bytes as u64 == bytes && self.working_nodes().any(has_no_space)
    }

    fn working_nodes(&self) -> impl Iterator<Item = &Node> {
        let failed = self.failed.map(|at| self.stage.nodes[at]);
        self.stage.world.nodes().filter(move |it| Some(it.0) != failed).map(|it| it.1)
    }
}
