//! Remembers the *quiet* changes of streams, which make a new version but fail no WATCH (`docs/design/redis.md`,
//! "WATCH"). They are the removal of trimmed entries, and the commands of consumer groups.
//!
//! This is only in the leader's memory. An entry that is lost can only make an EXEC fail.

use crate::env::Env;
use crate::limits::QUIET_STREAMS_MAX;
use gtstore_engine::HashedKey;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Shard, Term};
use std::ops::RangeInclusive;

/// A stream has one slot, and a new stream replaces the one in it.
#[derive(Debug, Default)]
pub struct QuietVersions(Vec<Option<Entry>>);

#[derive(Clone, Debug)]
struct Entry {
    shard: Shard,
    hash: u64,
    /// A proposal that fails ends its term, and another change may then get the same version.
    term: Term,
    versions: RangeInclusive<u64>,
}

impl QuietVersions {
    /// Notes a quiet change from one version to another, which has joined a proposal.
    pub fn note(&mut self, key: HashedKey<'_>, from: u64, to: u64, env: &Env) {
        let follows =
            |known: &RangeInclusive<u64>| *known.end() == from || env.is_planted(Mutant::JoinQuietVersions);
        let first = self.find(key, env).filter(follows).map_or(from, |known| *known.start());
        let (HashedKey { shard, hash, .. }, term) = (key, env.replica.engine.votes(key.shard).promised);
        self.0.resize(QUIET_STREAMS_MAX, None);
        self.0[hash as usize % QUIET_STREAMS_MAX] = Some(Entry { shard, hash, term, versions: first..=to });
    }

    /// The latest versions of a key between which it has had only quiet changes.
    pub fn find(&self, key: HashedKey<'_>, env: &Env) -> Option<RangeInclusive<u64>> {
        let entry = self.0.get(key.hash as usize % QUIET_STREAMS_MAX)?.as_ref()?;
        let term = env.replica.engine.votes(key.shard).promised;
        let is_valid = (entry.shard, entry.hash, entry.term) == (key.shard, key.hash, term);
        (is_valid && !env.is_planted(Mutant::FailWatchForUpkeep)).then(|| entry.versions.clone())
    }
}
