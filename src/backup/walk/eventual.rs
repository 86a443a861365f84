//! Reads an eventual shard from all its owners, and merges their copies as a read would.
//!
//! A write with W = 1, or one whose quorum included a fallback node, may be on a single owner. Every owner is therefore
//! asked, and N - W + 1 of them must confirm that their copies hold every write that they have acknowledged. If too few
//! do so for too long, the shard is merged from the owners that answer, and its keyspace counts as partial.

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
    /// The owners whose pages were missing, outdated or possibly incomplete at the last try.
    pub(super) awaited: Vec<NodeId>,
}

impl Merging {
    pub(super) fn new(shard: Shard) -> Self {
        Self { shard, after: None, awaited: Vec::new() }
    }

    pub(super) fn requests(&self, source: &Source<'_>) -> Vec<(NodeId, BackupRequest)> {
        let (keyspace, sector) = self.shard;
        let place = Place { keyspace, sector, conf_epoch: source.owners.table.sector(sector).conf_epoch };
        let read = BackupRequest::Read { cut: source.cut.id, place, keys: Keys::After(self.after.clone()) };
        let heard = self.holders(source).into_iter().filter(|node| !source.owners.silent.contains_key(node));
        heard.map(|node| (node, read.clone())).collect()
    }

    pub(super) fn take(&mut self, replies: Vec<(NodeId, Sent)>, source: &mut Source<'_>) -> Progress {
        let conflict = self.settings(source).conflict;
        let Some(mut pages) = self.usable(replies, source) else { return Progress::Nothing };
        if source.planted.is(Mutant::BackupOneOwner) {
            pages.truncate(1);
        }
        self.after =
            pages.iter().filter_map(|page| page.last.clone()).min_by_key(|key| (tag_of(key), key.clone()));
        let merged = merge(pages, self.after.as_ref());
        // An owner whose clock is ahead may have sent a live value without its bytes.
        if merged.iter().any(|(_, object)| object.lacks_value(source.cut.earliest)) {
            source.owners.unread.keyspaces.insert(self.shard.0);
        }
        let entry = |(key, object): (Key, Object)| {
            let values = values(&object, conflict, source.cut.earliest);
            (!values.is_empty()).then_some(Entry { keyspace: self.shard.0, key, values })
        };
        let entries = merged.into_iter().filter_map(entry).collect();
        if self.after.is_some() { Progress::More(entries) } else { Progress::Last(entries) }
    }

    /// The pages to merge, or `None` if they must be requested again. Missing owners and a partial keyspace are
    /// recorded.
    fn usable(&mut self, replies: Vec<(NodeId, Sent)>, source: &mut Source<'_>) -> Option<Vec<Page>> {
        let (KeyspaceSettings { n, w, .. }, holders) = (self.settings(source), self.holders(source));
        let mut pages: Vec<(NodeId, Page)> =
            replies.into_iter().filter_map(|(node, sent)| Some((node, sent?.ok()?))).collect();
        // Use only the replies with the highest fence, which counts the rounds of tombstone removal. A reply from
        // before a removal may have a stale value whose tombstone is gone from the others, and would resurrect its key.
        let (fence, sent) = (pages.iter().map(|(_, page)| page.fence).max(), pages.len());
        pages.retain(|(_, page)| Some(page.fence) == fence || source.planted.is(Mutant::BackupAcrossFence));
        let page_of = |node: NodeId| pages.iter().find(|(sender, _)| *sender == node).map(|(_, page)| page);
        let missed: Vec<NodeId> = holders.iter().copied().filter(|&node| page_of(node).is_none()).collect();
        // Replies are enough if N - W + 1 owners confirm that they have lost no write, or if all remaining owners have
        // answered, since no other copy exists then.
        let is_enough = pages.iter().filter(|(_, page)| page.vouches).count()
            > usize::from(n.saturating_sub(w))
            || (missed.is_empty() && !pages.is_empty());
        self.awaited =
            holders.into_iter().filter(|&node| page_of(node).is_none_or(|page| !page.vouches)).collect();
        let owners = &mut source.owners;
        let has_given_up = self.awaited.iter().all(|node| owners.given_up.contains(node));
        if !(has_given_up || (is_enough && pages.len() == sent)) {
            return None;
        }
        owners.unread.nodes.extend(missed);
        owners.unread.keyspaces.extend((!is_enough).then_some(self.shard.0));
        Some(pages.into_iter().map(|(_, page)| page).collect())
    }

    /// The keyspace's settings at the time of the snapshot, because a later change of W affects only later writes. If N
    /// has changed, the current settings apply instead, because all data moves to the new owners.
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

/// Merges the owners' pages into one list in index order. It stops at `last`, the last key that all pages cover.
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

/// The values that a get of this object would return, oldest first.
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
