//! The keys that jobs are changing or waiting for. A key has one proposal in flight at a time, and all jobs that wait
//! meanwhile share the next, so a hundred increments of a hot counter cost one write.
//!
//! ```text
//! no cell --a job changes the key--> Open --its flight is proposed--> Flying --decided--> no cell, or Idle
//!     '--it is of an earlier term--> Loading --^
//! ```

use super::ids::{CellId, FlightId, JobId};
use super::step::{Inquiry, LockWait};
use crate::env::Env;
use crate::invariants::ensure;
use crate::requests::strong::consensus::count::Reports;
use gtstore_engine::HashedKey;
use gtstore_engine::Loaded;
use gtstore_engine::lookup::Unordered;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::Term;
use gtstore_protocol::types::{Instant, Key, NodeId, Shard};
use gtstore_protocol::version::Object;
use gtstore_protocol::wire::peer::Address;
use gtstore_values::register::{Lock, Register};
use slab::Slab;
use smallvec::SmallVec;
use std::ops::{Index, IndexMut};

#[derive(Debug, Default)]
pub struct Cells {
    all: Slab<Cell>,
    by_hash: Unordered<u64, SmallVec<CellId, 1>>,
    /// Jobs whose wait for a key is over. `Strong` moves them to the ready jobs.
    pub woken: Vec<JobId>,
    /// Entries that are removed once this turn's jobs have run, unless they are in use by then.
    maybe_unused: Vec<CellId>,
}

#[derive(Debug)]
pub struct Cell {
    pub shard: Shard,
    pub key: Key,
    hash: u64,
    pub state: State,
    pub waiters: Vec<JobId>,
    /// The wait for the last transaction lock that a job has met on this key.
    pub lock_wait: Option<Box<LockWait>>,
    /// When the waiters are woken, even if nothing has happened to the key.
    wake_at: Option<Instant>,
}

#[derive(Debug)]
pub enum State {
    /// Nothing is in flight for the key. The cell exists because jobs wait for a transaction's lock.
    Idle,
    Loading(Box<Takeover>),
    Open(Open),
    /// The key is proposed and undecided. Its new register is in this node's engine already, unless it `is_held` in a
    /// frame.
    Flying {
        is_held: bool,
    },
}

/// A key in a proposal that is still being collected. Only the jobs of that proposal see its new state.
#[derive(Debug)]
pub struct Open {
    pub flight: FlightId,
    pub register: Register,
    /// False if the key was only read. It is then proposed without a value.
    pub is_changed: bool,
    /// The bytes that the key adds to the size of its proposal.
    pub bytes: usize,
    /// The number of jobs that have run on the key for this proposal.
    pub jobs: usize,
}

/// What is known so far of a key that is being [taken over](crate::requests::strong::consensus::takeover).
#[derive(Debug, Default)]
pub struct Takeover {
    pub term: Term,
    /// What a majority of the owners has reported about the key.
    pub reports: Reports,
    /// The owners that have reported that they do not hold the key.
    pub lacking: Vec<NodeId>,
    /// The register's bytes if they were read from the disk. `fetched` has the register if a peer has sent it.
    pub loaded: Loaded,
    pub fetched: Option<Object>,
}

/// When to ask whether the transaction that has locked a key is decided.
#[derive(Debug)]
pub struct NextInquiry {
    /// The inquiry to make now, if one is due.
    pub inquiry: Option<Inquiry>,
    /// When the next inquiry is due.
    pub ask_at: Instant,
}

impl Open {
    /// Whether further jobs may run on the register. They wait for the next proposal if it is only an outline.
    #[inline]
    pub fn is_basis(&self, env: &Env) -> bool {
        !self.register.is_outline || env.is_planted(Mutant::BuildOnOutline)
    }
}

impl Cells {
    #[inline]
    pub fn find(&self, key: HashedKey<'_>) -> Option<CellId> {
        if self.all.is_empty() {
            return None;
        }
        let mut ids = self.by_hash.get(&key.hash)?.iter().copied();
        ids.find(|&id| self.all[id].shard == key.shard && self.all[id].key == key.bytes)
    }

    /// The entry of a key, which is made if there is none. The caller gives it a state or a waiting job.
    #[inline]
    pub fn of(&mut self, HashedKey { shard, hash, .. }: HashedKey<'_>, key: &Key) -> CellId {
        let (all, ids) = (&mut self.all, self.by_hash.or_default(hash));
        ids.iter().copied().find(|&id| all[id].shard == shard && all[id].key == key).unwrap_or_else(|| {
            let (key, state) = (key.clone(), State::Idle);
            let id = all.insert(Cell {
                shard,
                key,
                hash,
                state,
                waiters: Vec::new(),
                lock_wait: None,
                wake_at: None,
            });
            ids.push(id);
            id
        })
    }

    /// Marks a cell that was made for a wait, so that it is removed unless a job does wait there.
    pub fn drop_if_unused(&mut self, id: CellId) -> CellId {
        self.maybe_unused.push(id);
        id
    }

    pub fn wake(&mut self, id: CellId) {
        let cell = &mut self.all[id];
        self.woken.append(&mut cell.waiters);
        cell.wake_at = None;
        self.maybe_unused.extend(matches!(cell.state, State::Idle).then_some(id));
    }

    /// Frees a key whose proposal or recovery has ended, and wakes the jobs that wait for it.
    #[inline]
    pub fn release(&mut self, id: CellId) {
        let cell = &mut self.all[id];
        if cell.waiters.is_empty() && cell.lock_wait.is_none() {
            return self.remove(id);
        }
        cell.state = State::Idle;
        self.wake(id);
    }

    /// Removes the marked cells that are idle and have no waiters.
    pub fn drop_unused(&mut self) {
        while let Some(id) = self.maybe_unused.pop() {
            if self
                .all
                .get(id)
                .is_some_and(|cell| matches!(cell.state, State::Idle) && cell.waiters.is_empty())
            {
                self.remove(id);
            }
        }
    }

    /// Forgets the waiters that have ended, and wakes the cells whose time has come. Returns when the next cell is due.
    pub fn look(&mut self, now: Instant, is_live: impl Fn(JobId) -> bool) -> Instant {
        let (mut due, mut next) = (Vec::new(), Instant(u64::MAX));
        for (id, cell) in &mut self.all {
            cell.waiters.retain(|&job| is_live(job));
            match cell.wake_at {
                Some(at) if now < at && !cell.waiters.is_empty() => next = next.min(at),
                Some(_) => due.push(id),
                None => {}
            }
        }
        due.into_iter().for_each(|id| self.wake(id));
        next
    }

    pub fn get(&self, id: CellId) -> Option<&Cell> {
        self.all.get(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = (CellId, &Cell)> {
        // `take` stops at the last entry, so that the vacant slots behind it are not scanned.
        self.all.iter().take(self.all.len())
    }

    /// The jobs that wait at a cell, or have just been woken there. Some may have ended.
    pub fn waiting(&self) -> impl Iterator<Item = JobId> {
        self.iter().flat_map(|(_, cell)| &cell.waiters).chain(&self.woken).copied()
    }

    /// Checks that each key has one cell, which its hash finds, and that no cell is forgotten. This holds only while no
    /// jobs are being run. `Strong` compares the cells with the proposals and the recoveries in flight.
    pub fn check_invariants(&self) -> Result<(), String> {
        for (id, cell) in self.iter() {
            let indexed = self.by_hash.get(&cell.hash).map_or(&[][..], |ids| &ids[..]);
            let has_hash = |&other: &CellId| self.get(other).is_some_and(|other| other.hash == cell.hash);
            ensure!(indexed.iter().all(has_hash), "the index has a stale entry beside {cell:?}");
            ensure!(self.find(cell.hashed_key()) == Some(id), "a cell is not found by its key: {cell:?}");
            match cell.state {
                State::Open(_) => return Err(format!("a changed key was not proposed: {cell:?}")),
                State::Idle => {
                    let has_timer = !cell.waiters.is_empty() && cell.wake_at.is_some();
                    ensure!(
                        has_timer || self.maybe_unused.contains(&id),
                        "an idle cell is forgotten: {cell:?}"
                    );
                }
                State::Loading(_) | State::Flying { .. } => {}
            }
        }
        Ok(())
    }

    #[inline]
    fn remove(&mut self, id: CellId) {
        let hash = self.all.remove(id).hash;
        if let Some(mut ids) = self.by_hash.remove(&hash).filter(|ids| ids.len() > 1) {
            ids.retain(|other| *other != id);
            *self.by_hash.or_default(hash) = ids;
        }
    }
}

impl Index<CellId> for Cells {
    type Output = Cell;

    fn index(&self, id: CellId) -> &Cell {
        &self.all[id]
    }
}

impl IndexMut<CellId> for Cells {
    fn index_mut(&mut self, id: CellId) -> &mut Cell {
        &mut self.all[id]
    }
}

impl Cell {
    pub fn hashed_key(&self) -> HashedKey<'_> {
        HashedKey { shard: self.shard, bytes: &self.key, hash: self.hash }
    }

    pub fn is_loading(&self) -> bool {
        matches!(self.state, State::Loading(_))
    }

    pub fn is_idle(&self) -> bool {
        matches!(self.state, State::Idle)
    }

    pub fn wait_until(&mut self, job: JobId, until: Instant) {
        self.waiters.push(job);
        self.wake_at = Some(self.wake_at.map_or(until, |at| at.min(until)));
    }

    /// Notes that a job waits for the key's lock. `arrivals` is the number of the latest job.
    pub fn wait_for_lock(&mut self, lock: &Lock, arrivals: u64, is_read: bool, env: &Env) -> NextInquiry {
        self.lock_wait.take_if(|lock_wait| !lock_wait.is_of(lock));
        let lock_wait = self.lock_wait.get_or_insert_with(|| Box::new(LockWait::new(lock, env)));
        let key = Address { keyspace: self.shard.0, key: self.key.clone() };
        let inquiry = lock_wait.inquire(key, lock, arrivals, is_read, env);
        NextInquiry { inquiry, ask_at: lock_wait.ask_at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_that_is_forgotten_or_made_twice_breaks_an_invariant() {
        let (mut cells, key) = (Cells::default(), Key::from_static(b"k"));
        let hashed = HashedKey::new(Shard::default(), &key);
        let id = cells.of(hashed, &key);
        assert!(cells.check_invariants().unwrap_err().starts_with("an idle cell is forgotten"));
        cells[id].state = State::Flying { is_held: false };
        assert_eq!(cells.check_invariants(), Ok(()));
        cells.by_hash.remove(&hashed.hash);
        assert_ne!(cells.of(hashed, &key), id);
        assert!(cells.check_invariants().unwrap_err().starts_with("a cell is not found by its key"));
    }
}
