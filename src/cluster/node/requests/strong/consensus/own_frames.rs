//! The frames that this node has proposed and not released. Elections, comparisons and checkpoints must allow for them.

use gtstore_protocol::types::{Ballot, KeyspaceId, Shard};
use gtstore_protocol::wire::peer::{FrameId, Led};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug)]
struct OwnFrame {
    /// The frame's shards with their ballots, in order.
    shards: Arc<Vec<Led>>,
    is_chosen: bool,
}

/// The state of a multi-key proposal in one of its shards.
#[derive(Clone, Copy, Debug)]
pub struct FrameInShard {
    pub ballot: Ballot,
    pub is_chosen: bool,
}

/// The atomic multi-key proposals that this node has made as leader, and not finished yet.
#[derive(Debug, Default)]
pub struct OwnFrames {
    all: BTreeMap<(KeyspaceId, FrameId), OwnFrame>,
    /// Whether an election waits for one of these proposals to end. `has_awaited_ended` is set when one then does.
    pub are_awaited: bool,
    pub has_awaited_ended: bool,
}

impl OwnFrames {
    pub fn begin(&mut self, keyspace: KeyspaceId, id: FrameId, shards: &Arc<Vec<Led>>) {
        self.all.insert((keyspace, id), OwnFrame { shards: Arc::clone(shards), is_chosen: false });
    }

    pub fn choose(&mut self, keyspace: KeyspaceId, id: FrameId) {
        self.all.entry((keyspace, id)).and_modify(|frame| frame.is_chosen = true);
    }

    pub fn end(&mut self, keyspace: KeyspaceId, id: FrameId) {
        self.all.remove(&(keyspace, id));
        self.has_awaited_ended |= std::mem::take(&mut self.are_awaited);
    }

    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// Whether a frame is chosen; `None` if it is not among these frames.
    pub fn is_chosen(&self, keyspace: KeyspaceId, id: FrameId) -> Option<bool> {
        self.all.get(&(keyspace, id)).map(|frame| frame.is_chosen)
    }

    /// The frames that have keys of a shard.
    pub fn of(&self, (keyspace, sector): Shard) -> impl Iterator<Item = FrameInShard> {
        let of_keyspace = self.all.iter().filter(move |(name, _)| name.0 == keyspace);
        of_keyspace.filter_map(move |(_, frame)| {
            let at = frame.shards.binary_search_by_key(&sector, |led| led.sector).ok()?;
            Some(FrameInShard { ballot: frame.shards[at].ballot, is_chosen: frame.is_chosen })
        })
    }
}
