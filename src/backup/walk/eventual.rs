//! Reads an eventual shard from all its owners, and merges their copies as a read would.
//!
//! A write with W = 1, or one that a fallback has counted for, is on a single owner. So every owner is asked, and
//! N - W + 1 of them must vouch for their copies.

use super::{Progress, Source};
use crate::nodes::Sent;
use crate::{Entry, Value};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Conflict, KeyspaceSettings, Slot, tag_of};
use gtstore_protocol::types::{Key, NodeId, Shard, WallMs};
use gtstore_protocol::version::{Content, Object, Sibling};
use gtstore_protocol::wire::backup::{BackupRequest, Keys, Page};
use gtstore_protocol::wire::peer::Place;

/// An eventual shard that is being read.
pub(super) struct Merging {
    shard: Shard,
    after: Option<Key>,
}

impl Merging {
    pub(super) fn new(shard: Shard) -> Self {
        Self { shard, after: None }
    }

    pub(super) fn requests(&self, source: &Source<'_>) -> Vec<(NodeId, BackupRequest)> {
        let (keyspace, sector) = self.shard;
        let place = Place { keyspace, sector, conf_epoch: source.owners.table.sector(sector).conf_epoch };
        let read = BackupRequest::Read { cut: source.cut.id, place, keys: Keys::After(self.after.clone()) };
        let heard = self.holders(source).into_iter().filter(|node| !source.owners.silent.contains_key(node));
        heard.map(|node| (node, read.clone())).collect()
    }

    pub(super) fn take(&mut self, replies: Vec<(NodeId, Sent)>, source: &mut Source<'_>) -> Progress {
        let KeyspaceSettings { n, w, conflict, .. } = self.settings(source);
        let (nodes, mut pages): (Vec<NodeId>, Vec<Page>) =
            replies.into_iter().filter_map(|(node, sent)| Some((node, sent?.ok()?))).unzip();
        // If all owners that are left have answered, no other copy exists.
        let missed: Vec<NodeId> =
            self.holders(source).into_iter().filter(|node| !nodes.contains(node)).collect();
        let is_enough = pages.iter().filter(|page| page.vouches).count() > usize::from(n.saturating_sub(w))
            || (missed.is_empty() && !pages.is_empty());
        // A key may be reaped between two fences. A stale value in the earlier page would then be all that is left.
        let has_one_fence = pages.windows(2).all(|pair| pair[0].fence == pair[1].fence);
        if !is_enough || !(has_one_fence || source.planted.is(Mutant::BackupAcrossFence)) {
            return Progress::Nothing;
        }
        source.owners.missed.extend(missed);
        if source.planted.is(Mutant::BackupOneOwner) {
            pages.truncate(1);
        }
        self.after =
            pages.iter().filter_map(|page| page.last.clone()).min_by_key(|key| (tag_of(key), key.clone()));
        let entry = |(key, object): (Key, Object)| {
            let values = values(&object, conflict, source.cut.earliest);
            (!values.is_empty()).then_some(Entry { keyspace: self.shard.0, key, values })
        };
        let entries = merge(pages, self.after.as_ref()).into_iter().filter_map(entry).collect();
        if self.after.is_some() { Progress::More(entries) } else { Progress::Last(entries) }
    }

    /// Those of the cut: a later W concerns only later writes. A change of N brings all writes to its next owners,
    /// though, and then its settings hold.
    fn settings(&self, source: &Source<'_>) -> KeyspaceSettings {
        let at_cut = source.cut.table.keyspaces.get(&self.shard.0);
        let now = source.owners.table.keyspaces.get(&self.shard.0);
        let resized = now.filter(|now| at_cut.is_some_and(|then| then.settings.n != now.settings.n));
        resized
            .or(at_cut)
            .map_or(KeyspaceSettings::majority(source.cut.table.n), |keyspace| keyspace.settings)
    }

    fn holders(&self, source: &Source<'_>) -> Vec<NodeId> {
        let table = &source.owners.table;
        let holders = table.slots(self.shard.1, self.settings(source).n).iter().map(Slot::holder);
        holders.filter(|&node| !table.is_lost(node)).collect()
    }
}

/// The keys up to `last`, which all pages cover, in the order of the index.
fn merge(pages: Vec<Page>, last: Option<&Key>) -> Vec<(Key, Object)> {
    let tagged =
        pages.into_iter().flat_map(|page| page.objects).map(|(key, object)| (tag_of(&key), key, object));
    let last = last.map(|key| (tag_of(key), key));
    let mut all: Vec<_> =
        tagged.filter(|(tag, key, _)| last.is_none_or(|last| (*tag, key) <= last)).collect();
    all.sort_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
    all.dedup_by(|copy, first| {
        let is_same_key = (copy.0, &copy.1) == (first.0, &first.1);
        if is_same_key {
            first.2.merge(&copy.2);
        }
        is_same_key
    });
    all.into_iter().map(|(_, key, object)| (key, object)).collect()
}

/// What a get would return, oldest first.
fn values(object: &Object, conflict: Conflict, now: WallMs) -> Vec<Value> {
    let mut siblings: Vec<&Sibling> = match conflict {
        Conflict::Lww => object.winner().into_iter().collect(),
        Conflict::Siblings => object.siblings().iter().collect(),
    };
    siblings.sort_by_key(|sibling| (sibling.stamp, sibling.dot));
    let value = |sibling: &Sibling| match &sibling.content {
        Content::Value(bytes) if !sibling.has_expired(now) => {
            Some(Value { kind: 0, version: 0, expiry: sibling.expiry, bytes: bytes.clone() })
        }
        Content::Value(_) | Content::Tombstone => None,
    };
    siblings.into_iter().filter_map(value).collect()
}
