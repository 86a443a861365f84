//! Reads the entries of a snapshot (cut) in sorted order. Several shards are fetched at once, but returned one by one.
//!
//! | file | owns |
//! |---|---|
//! | `strong` | a pinned shard, read from one source and checked against its root |
//! | `locks` | what the transactions in a cut have done to their keys |
//! | `eventual` | a shard as all its owners have it |

mod eventual;
mod locks;
mod strong;

use crate::limits::{AHEAD_BYTES, SHARDS_AT_ONCE};
use crate::nodes::{Nodes, Owners, Sent};
use crate::{Cut, Entry, Error, Head, SavedKeyspace, Unread};
use eventual::Merging;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Instant, KeyspaceId, NodeId, SectorId, Shard};
use gtstore_protocol::wire::backup::{BackupRequest, CutId, RESTORING};
use std::collections::{BTreeSet, VecDeque};
use strong::Copying;

/// Reads all entries of a snapshot from the nodes.
pub struct Walk<'a> {
    source: Source<'a>,
    /// The shards whose reading has not started yet.
    ahead: VecDeque<Shard>,
    reading: VecDeque<Reading>,
    shards: usize,
    /// The time since which the first shard being read has made no progress.
    stuck_since: Option<Instant>,
}

/// The snapshot and the nodes, shared by the readers of all shards.
struct Source<'a> {
    cut: &'a Cut,
    owners: Owners<'a>,
    planted: Planted,
}

struct Reading {
    shard: Shard,
    /// The shard's reader; `None` once all its entries have been fetched.
    way: Option<Way>,
    ready: VecDeque<Entry>,
    ready_bytes: usize,
}

enum Way {
    Strong(Copying),
    Eventual(Merging),
}

/// What the replies for one shard have brought.
enum Progress {
    /// Too few owners replied, so the page must be requested again.
    Nothing,
    More(Vec<Entry>),
    Last(Vec<Entry>),
}

impl<'a> Walk<'a> {
    /// Starts reading the snapshot at the shard `first`. Earlier shards are skipped, for a resumed backup.
    pub fn new(cut: &'a Cut, first: Shard, nodes: &'a mut dyn Nodes, planted: Planted) -> Self {
        let sectors = || (0..=u16::MAX).map(SectorId).take(cut.table.sectors.len());
        let all =
            saved_keyspaces(cut).flat_map(|keyspace| sectors().map(move |sector| (keyspace.id, sector)));
        let mut ahead: VecDeque<Shard> =
            all.filter(|shard| !shard.0.is_strong() || cut.shards.contains_key(shard)).collect();
        let shards = ahead.len();
        ahead.retain(|&shard| shard >= first);
        let owners = Owners {
            nodes,
            table: cut.table.clone(),
            silent: cut.silent.clone(),
            busy: BTreeSet::new(),
            // If shards lack a majority, the snapshot has already waited for the silent nodes, so do not wait again.
            given_up: cut.silent.keys().copied().filter(|_| !cut.doubtful.is_empty()).collect(),
            unread: cut.unread.clone(),
        };
        Self {
            source: Source { cut, owners, planted },
            ahead,
            reading: VecDeque::new(),
            shards,
            stuck_since: None,
        }
    }

    /// The header for a backup file of this snapshot. Users and tokens are left for the caller to add.
    pub fn head(&mut self, base: Option<CutId>) -> Result<Head, Error> {
        let Cut { id, at, table, .. } = self.source.cut;
        // Empty lists at the end of the header are left out, so that earlier releases can read it.
        let level = Some(table.level).filter(|&level| level >= Level::THIRTEEN);
        let leased = Some(Vec::from_iter(table.leased())).filter(|all| !all.is_empty() || level.is_some());
        let returning = Some(Vec::from_iter(table.returning.iter().copied()))
            .filter(|all| !all.is_empty() || leased.is_some());
        let together = Some(Vec::from_iter(table.homes.now.keys().copied()))
            .filter(|all| !all.is_empty() || returning.is_some());
        Ok(Head {
            id: *id,
            base,
            cluster: table.cluster_id,
            at: *at,
            sectors: table.sectors.len() as u16,
            keyspaces: saved_keyspaces(self.source.cut).collect(),
            prepared: self.source.undecided()?,
            logins: None,
            limits: Some(Vec::from_iter(table.limits.clone()))
                .filter(|all| !all.is_empty() || together.is_some()),
            together,
            returning,
            leased,
            level,
        })
    }

    /// The next entry, or `None` after the last.
    pub fn next_entry(&mut self) -> Result<Option<Entry>, Error> {
        loop {
            if let Some(first) = self.reading.front_mut() {
                if let Some(entry) = first.ready.pop_front() {
                    first.ready_bytes -= entry.bytes();
                    return Ok(Some(entry));
                }
                if first.way.is_none() {
                    self.reading.pop_front();
                    continue;
                }
            } else if self.ahead.is_empty() {
                return Ok(None);
            }
            self.read_round()?;
        }
    }

    /// The number of shards that are done, and the total number of shards.
    #[must_use]
    pub fn progress(&self) -> (usize, usize) {
        (self.shards - self.ahead.len() - self.reading.len(), self.shards)
    }

    /// What could not be read so far.
    #[must_use]
    pub fn unread(&self) -> &Unread {
        &self.source.owners.unread
    }

    /// The saved keyspaces in which keys may be missing or outdated. That includes a keyspace that has lost a majority
    /// of its copies, until an operator accepts the loss. Such a backup must not count as complete, or pruning could
    /// remove the backups that still have the lost keys.
    #[must_use]
    pub fn partial_keyspaces(&self) -> Vec<KeyspaceId> {
        let is_partial = |id: &KeyspaceId| {
            let is_short =
                self.unread().keyspaces.contains(id) || self.source.cut.table.unaccepted_loss(*id).is_some();
            is_short && !self.source.planted.is(Mutant::HideGaps)
        };
        saved_keyspaces(self.source.cut).map(|keyspace| keyspace.id).filter(is_partial).collect()
    }

    /// Asks for the next page of each shard that has room for one.
    fn read_round(&mut self) -> Result<(), Error> {
        let room = SHARDS_AT_ONCE.saturating_sub(self.reading.len()).min(self.ahead.len());
        self.reading.extend(self.ahead.drain(..room).map(|shard| Reading::new(shard, self.source.cut)));
        let requests: Vec<Option<Vec<_>>> = self.reading.iter().map(|it| it.requests(&self.source)).collect();
        let counts: Vec<Option<usize>> =
            requests.iter().map(|requests| requests.as_ref().map(Vec::len)).collect();
        let began = self.source.owners.nodes.now();
        let mut replies =
            self.source.owners.read(requests.into_iter().flatten().flatten().collect())?.into_iter();
        let mut stuck = None;
        for (at, (reading, count)) in self.reading.iter_mut().zip(counts).enumerate() {
            let Some(count) = count else { continue };
            if !reading.take(replies.by_ref().take(count).collect(), &mut self.source)? && at == 0 {
                // A strong shard tries its next source at once, and waits only if it has none left to ask.
                stuck = Some((reading.shard, count == 0 || !reading.shard.0.is_strong()));
            }
        }
        self.stuck_since = stuck.map(|_| self.stuck_since.unwrap_or(began));
        match stuck.zip(self.stuck_since) {
            Some(((shard, true), since)) => self.wait_or_give_up(since, shard),
            Some(_) | None => Ok(()),
        }
    }

    /// Waits for the owners of the earliest shard that is being read. After the timeout, an eventual shard continues
    /// without them.
    fn wait_or_give_up(&mut self, since: Instant, shard: Shard) -> Result<(), Error> {
        let owners = &mut self.source.owners;
        match self.reading.front().and_then(|first| first.way.as_ref()) {
            Some(Way::Eventual(merging)) if owners.must_give_up(since) => {
                owners.given_up.extend(&merging.awaited);
                Ok(())
            }
            Some(Way::Eventual(_) | Way::Strong(_)) | None => self.source.wait(since, shard),
        }
    }
}

impl Source<'_> {
    /// Waits before a shard is tried again. If a strong shard's sources stay away, the error asks for a new snapshot.
    fn wait(&mut self, since: Instant, (keyspace, sector): Shard) -> Result<(), Error> {
        let name = self.cut.table.keyspaces.get(&keyspace).map_or("", |keyspace| &keyspace.name);
        match self
            .owners
            .wait(since, || format!("too few owners serve sector {sector} of the keyspace {name:?}"))
        {
            Err(Error::Unavailable(text)) if keyspace.is_strong() => Err(Error::CutLost(text)),
            Ok(()) if !self.owners.table.keyspaces.contains_key(&keyspace) => {
                Err(Error::CutLost(format!("the keyspace {name:?} has been deleted")))
            }
            result => result,
        }
    }
}

impl Reading {
    fn new(shard: Shard, cut: &Cut) -> Self {
        let way = match cut.shards.get(&shard) {
            Some(pinned) => Way::Strong(Copying::new(shard, pinned)),
            None => Way::Eventual(Merging::new(shard)),
        };
        Self { shard, way: Some(way), ready: VecDeque::new(), ready_bytes: 0 }
    }

    /// The requests for the shard's next page; `None` if it is finished or has read far enough ahead.
    fn requests(&self, source: &Source<'_>) -> Option<Vec<(NodeId, BackupRequest)>> {
        Some(match self.way.as_ref().filter(|_| self.ready_bytes < AHEAD_BYTES)? {
            Way::Strong(copying) => copying.request(source).into_iter().collect(),
            Way::Eventual(merging) => merging.requests(source),
        })
    }

    /// Processes the replies for this shard. Returns whether they brought progress.
    fn take(&mut self, mut replies: Vec<(NodeId, Sent)>, source: &mut Source<'_>) -> Result<bool, Error> {
        let progress = match (&mut self.way, replies.len()) {
            (Some(Way::Eventual(merging)), _) => merging.take(replies, source),
            (Some(Way::Strong(copying)), 1) => copying.take(replies.remove(0), source)?,
            (Some(Way::Strong(_)) | None, _) => Progress::Nothing,
        };
        self.way.take_if(|_| matches!(progress, Progress::Last(_)));
        let (Progress::More(entries) | Progress::Last(entries)) = progress else { return Ok(false) };
        self.ready_bytes += entries.iter().map(Entry::bytes).sum::<usize>();
        self.ready.extend(entries);
        Ok(true)
    }
}

/// All keyspaces but those that are deleted or half restored.
fn saved_keyspaces(cut: &Cut) -> impl Iterator<Item = SavedKeyspace> {
    let whole =
        cut.table.keyspaces.iter().filter(|(_, it)| !it.is_draining() && !it.name.ends_with(RESTORING));
    whole.map(|(&id, keyspace)| SavedKeyspace {
        id,
        name: keyspace.name.clone(),
        settings: keyspace.settings,
    })
}
