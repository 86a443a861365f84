//! The reads of tracked keys that are so recent that an owner may still report a write which they have seen.
//!
//! Such a read comes with the version that its key had just before. When the key is reported, the node asks for the
//! version again. The client is told only if the two differ, or if one of them is not to be had.

use super::clients::ClientId;
use super::keys::Name;
use bytes::Bytes;
use gtstore_protocol::types::Instant;
use std::collections::BTreeMap;

/// Numbers the reads in the order of their age.
pub(in crate::redis::session) type ReadId = u64;

/// How long a read counts as recent, in milliseconds. Owners report a write within a few round trips. This also bounds
/// how long an unanswered question delays an invalidation.
const RECENT_MS: u64 = 1000;
/// The most recent reads. A further one is invalidated by any report.
const READS_MAX: usize = 32_768;

#[derive(Debug, Default)]
pub(super) struct RecentReads {
    reads: BTreeMap<ReadId, Read>,
    ids: BTreeMap<(ClientId, Name), ReadId>,
    next: ReadId,
}

#[derive(Debug)]
struct Read {
    reader: (ClientId, Name),
    until: Instant,
    /// The first answer to a question for the key's version.
    version: Option<Bytes>,
    /// How many such questions are unanswered.
    questions: usize,
    is_reported: bool,
}

impl RecentReads {
    /// Adds a client's read of a key that it has not cached. The key's version must be asked for before that read.
    pub(super) fn add(&mut self, reader: (ClientId, Name), now: Instant) -> Option<ReadId> {
        self.ids.get(&reader).copied().into_iter().for_each(|earlier| drop(self.remove(earlier)));
        let id = (self.reads.len() < READS_MAX).then_some(self.next)?;
        self.next += 1;
        self.ids.insert(reader.clone(), id);
        let until = now.after_ms(RECENT_MS);
        self.reads.insert(id, Read { reader, until, version: None, questions: 1, is_reported: false });
        Some(id)
    }

    /// Notes that a key is reported. Returns the client's read of it, if that is recent. The key's version must then be
    /// asked for again.
    pub(super) fn on_report(&mut self, client: ClientId, name: &Name) -> Option<ReadId> {
        let id = *self.ids.get(&(client, name.clone()))?;
        let read = self.reads.get_mut(&id)?;
        (read.questions, read.is_reported) = (read.questions + 1, true);
        Some(id)
    }

    /// Takes the answer to a question, which is `None` after a failure. Returns the reader if it must be told.
    pub(super) fn on_version(&mut self, id: ReadId, version: Option<Bytes>) -> Option<(ClientId, Name)> {
        let read = self.reads.get_mut(&id)?;
        if version.is_some_and(|version| *read.version.get_or_insert_with(|| version.clone()) == version) {
            read.questions -= 1;
            return None;
        }
        self.remove(id)
    }

    /// Forgets the reads that are no longer recent, up to one whose reader must be told. Returns that reader.
    pub(super) fn expire(&mut self, now: Instant) -> Option<(ClientId, Name)> {
        loop {
            let (&id, _) = self.reads.first_key_value().filter(|(_, read)| read.until <= now)?;
            if let Some(reader) = self.remove(id) {
                return Some(reader);
            }
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.reads.first_key_value().map(|(_, read)| read.until)
    }

    /// Forgets a read. Returns its reader if a report has been kept from that, and is not known to be harmless.
    fn remove(&mut self, id: ReadId) -> Option<(ClientId, Name)> {
        let read = self.reads.remove(&id)?;
        self.ids.remove(&read.reader);
        (read.is_reported && read.questions > 0).then_some(read.reader)
    }
}
