//! Reads a strong shard from the nodes that have pinned it: its keys, and then the pages of its collections.
//!
//! All sources have equal copies, so any of them can go on where another has stopped. The hashes in all replies must
//! add up to the shard's root, which proves that nothing is missing and nothing is of another moment.

use super::{Progress, Source};
use crate::cut::Pinned;
use crate::nodes::Sent;
use crate::{Entry, Error, Value};
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::tag_of;
use gtstore_protocol::types::{Epoch, Key, NodeId, Shard};
use gtstore_protocol::version::Object;
use gtstore_protocol::wire::backup::{BackupRefusal, BackupRequest, Keys, Page};
use gtstore_protocol::wire::peer::Place;
use gtstore_values::pages::{PageName, collection_id};
use gtstore_values::register::Register;
use std::collections::{BTreeMap, BTreeSet};

/// The nodes that can still send their snapshot of a strong shard.
pub(super) struct Sources {
    shard: Shard,
    nodes: Vec<NodeId>,
}

/// A strong shard that is being read.
pub(super) struct Copying {
    sources: Sources,
    next: Keys,
    /// The shard's hash root minus the hashes received so far. It is 0 once all entries have arrived.
    missing: u64,
    /// The ids of the collections whose keys are in the backup. All other pages are orphans.
    collections: BTreeSet<u64>,
    /// The pages that committed transactions have changed, in the order of the index.
    changed: BTreeMap<(u32, Key), Option<Bytes>>,
}

impl Sources {
    /// Orders the sources so that different shards start at different nodes, which spreads the load.
    pub(super) fn new(shard: Shard, pinned: &Pinned) -> Self {
        let mut nodes = pinned.sources.clone();
        let first = usize::from(shard.1.0).checked_rem(nodes.len());
        nodes.rotate_left(first.unwrap_or(0));
        Self { shard, nodes }
    }

    /// The read request for the first source that is neither silent nor busy; `None` if there is no such source.
    pub(super) fn request(&self, keys: Keys, source: &Source<'_>) -> Option<(NodeId, BackupRequest)> {
        let node = *self
            .nodes
            .iter()
            .find(|node| !source.owners.silent.contains_key(node) && !source.owners.busy.contains(node))?;
        let place = Place { keyspace: self.shard.0, sector: self.shard.1, conf_epoch: Epoch(0) };
        Some((node, BackupRequest::Read { cut: source.cut.id, place, keys }))
    }

    /// Extracts the page from a reply. If there is none, the next request goes to another source.
    pub(super) fn take(
        &mut self,
        (node, sent): (NodeId, Sent),
        source: &mut Source<'_>,
    ) -> Result<Option<Page>, Error> {
        match sent {
            Some(Ok(page)) => return Ok(Some(page)),
            Some(Err(BackupRefusal::Unpinned | BackupRefusal::Unreadable)) => {
                self.nodes.retain(|&it| it != node);
            }
            Some(Err(BackupRefusal::TooMany | BackupRefusal::NotServed | BackupRefusal::Busy)) | None => {
                source.owners.busy.insert(node);
            }
        }
        if self.nodes.is_empty() {
            let sector = self.shard.1;
            let text =
                format!("the nodes that had sector {sector} have restarted, or could no longer keep it");
            return Err(Error::CutLost(text));
        }
        Ok(None)
    }
}

impl Copying {
    pub(super) fn new(shard: Shard, pinned: &Pinned) -> Self {
        let (sources, next) = (Sources::new(shard, pinned), Keys::After(None));
        Self { sources, next, missing: pinned.root, collections: BTreeSet::new(), changed: BTreeMap::new() }
    }

    pub(super) fn request(&self, source: &Source<'_>) -> Option<(NodeId, BackupRequest)> {
        self.sources.request(self.next.clone(), source)
    }

    pub(super) fn take(&mut self, reply: (NodeId, Sent), source: &mut Source<'_>) -> Result<Progress, Error> {
        let Some(Page { objects, sum, last, .. }) = self.sources.take(reply, source)? else {
            if source.planted.is(Mutant::SkipPage) {
                self.next = Keys::PagesAfter(None);
            }
            return Ok(Progress::Nothing);
        };
        self.missing = self.missing.wrapping_sub(sum);
        let has_pages = matches!(self.next, Keys::PagesAfter(_));
        let entries =
            if has_pages { self.pages(objects, last.as_ref())? } else { self.keys(objects, source)? };
        self.next = match (last, has_pages) {
            (Some(last), false) => Keys::After(Some(last)),
            (Some(last), true) => Keys::PagesAfter(Some(last)),
            (None, false) if self.missing != 0 || !self.changed.is_empty() => Keys::PagesAfter(None),
            (None, _) if self.missing == 0 => return Ok(Progress::Last(entries)),
            (None, _) => {
                let sector = self.sources.shard.1;
                return Err(Error::CutLost(format!("the keys of sector {sector} do not add up to its hash")));
            }
        };
        Ok(Progress::More(entries))
    }

    fn keys(&mut self, objects: Vec<(Key, Object)>, source: &mut Source<'_>) -> Result<Vec<Entry>, Error> {
        let (keyspace, mut entries) = (self.sources.shard.0, Vec::with_capacity(objects.len()));
        for (key, object) in objects {
            let mut register = open(&object)?;
            let changed = source.settle((keyspace, &key), &mut register)?;
            self.changed.extend(changed.into_iter().map(|(key, page)| ((tag_of(&key), key), page)));
            let Register { value, kind, expiry, version, .. } = register;
            let Some(bytes) = value.filter(|_| expiry.is_none_or(|at| at > source.cut.earliest)) else {
                continue;
            };
            self.collections.extend(collection_id(kind, &bytes));
            entries.push(Entry {
                keyspace,
                key,
                values: vec![Value { kind: kind as u8, version, expiry, bytes }],
            });
        }
        Ok(entries)
    }

    /// Builds the entries for the collection pages up to `last`, with the changes of committed transactions applied.
    fn pages(&mut self, objects: Vec<(Key, Object)>, last: Option<&Key>) -> Result<Vec<Entry>, Error> {
        let mut pages = BTreeMap::new();
        for (key, object) in objects {
            pages.insert((tag_of(&key), key), open(&object)?.value);
        }
        let last = last.map(|key| (tag_of(key), key.clone()));
        while let Some(change) = self.changed.first_entry()
            && last.as_ref().is_none_or(|last| change.key() <= last)
        {
            pages.extend([change.remove_entry()]);
        }
        let entry = |((_, key), page): ((u32, Key), Option<Bytes>)| {
            PageName::of(&key).filter(|name| self.collections.contains(&name.id))?;
            let values = vec![Value { kind: 0, version: 0, expiry: None, bytes: page? }];
            Some(Entry { keyspace: self.sources.shard.0, key, values })
        };
        Ok(pages.into_iter().filter_map(entry).collect())
    }
}

pub(super) fn open(object: &Object) -> Result<Register, Error> {
    let text = "a strong key is stored in a form that this program does not know; upgrade it";
    Register::of(object).ok_or_else(|| Error::Refused(text.to_owned()))
}
