//! Takes over a key whose register this node cannot build on: it is of an earlier term, or cannot be read here.
//!
//! ```text
//! Tell --the latest ballot--> read it, here or at a peer --> open it as changed, so that it is written again
//! ```
//! `Tell` asks the owners for the ballot under which each has accepted the key. The jobs for the key wait at its cell
//! meanwhile, and then share the write.

use super::count::Proposer;
use crate::env::Env;
use crate::replica::ballot_of;
use crate::requests::strong::jobs::cell::Takeover;
use crate::requests::strong::jobs::cell::{Cell, State};
use crate::requests::strong::jobs::flight::Kind;
use crate::requests::strong::jobs::ids::CellId;
use crate::requests::strong::jobs::latest::Miss;
use crate::requests::strong::jobs::leader::Leader;
use gtstore_engine::{Fetched, HashedKey, Wanted};
use gtstore_protocol::limits::{LARGE_IN_FLIGHT_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Ballot, Key, Term};
use gtstore_protocol::wire::peer::Motion;
use gtstore_values::register::Register;

impl Leader {
    /// Begins to recover a key's latest state from a majority, unless something is in flight for the key. Returns the
    /// key's cell, at which the job must wait.
    pub fn take_over(
        &mut self,
        hashed: HashedKey<'_>,
        key: &Key,
        term: Term,
        miss: Miss,
        env: &mut Env,
    ) -> CellId {
        let id = self.cells.of(hashed, key);
        if self.cells[id].is_idle() {
            self.cells[id].state = State::Loading(Box::new(Takeover { term, ..Takeover::default() }));
            if miss == Miss::EarlierTerm && !env.is_planted(Mutant::TrustOwnRegister) {
                let tell = Motion::Tell(key.clone());
                self.leads.of(hashed.shard, env).propose(tell, Proposer::Cell(id), &mut self.rounds, env);
            } else {
                self.takeovers.ready.push(id);
            }
        }
        id
    }

    /// Adds the keys whose latest state has been recovered to the next proposal, and wakes their jobs.
    pub fn open_taken_over(&mut self, env: &mut Env) {
        for id in std::mem::take(&mut self.takeovers.ready) {
            let (shard, term) = (self.cells[id].shard, self.stand(self.cells[id].shard, env).ok());
            let found = match &self.cells[id] {
                cell @ Cell { state: State::Loading(takeover), .. } if Some(takeover.term) == term => {
                    takeover.latest(cell.hashed_key(), env)
                }
                _ => {
                    self.cells.release(id);
                    continue;
                }
            };
            match found {
                Ok(register)
                    if register.bytes() > VALUE_BYTES_MAX
                        && self.flights.bytes(|_| true) > LARGE_IN_FLIGHT_BYTES_MAX =>
                {
                    self.takeovers.deferred.push(id);
                }
                Ok(register) => {
                    let flight = self.flights.draft(Kind::Accept, shard, env);
                    self.open(id, flight, register, !env.is_planted(Mutant::ReadWithoutWriteBack));
                    self.cells.wake(id);
                }
                Err(Missing { ballot, wanted }) => {
                    self.takeovers.fetch(id, &self.cells[id], ballot, &wanted, env);
                }
            }
        }
    }
}

/// A key's latest state, which its recovery must still fetch from the disk or a peer.
struct Missing {
    ballot: Ballot,
    /// The disk reads that bring the register. If there are none, a peer must send it.
    wanted: Vec<Wanted>,
}

impl Takeover {
    /// The register to build on, or what must be fetched to get it.
    fn latest(&self, key: HashedKey<'_>, env: &mut Env) -> Result<Register, Missing> {
        let own = env.replica.accepted(key.shard, env.replica.engine.find(key).outline.as_ref());
        let Some(ballot) = own.later(self.reports.accepted).stored else {
            return Ok(Register::absent(self.reports.reaped.max(env.replica.engine.votes(key.shard).reaped)));
        };
        let from_peer = || Missing { ballot, wanted: Vec::new() };
        if let Some(object) = self.fetched.as_ref().filter(|object| ballot_of(object) == Some(ballot)) {
            return Register::of(object).ok_or_else(from_peer);
        }
        if own.stored != Some(ballot) {
            return Err(from_peer());
        }
        match env.replica.engine.read(key.shard, key.bytes, |_| true, &self.loaded) {
            Fetched::Whole(object) => Register::of(&object).ok_or_else(from_peer),
            Fetched::OnDisk(wanted) => Err(Missing { ballot, wanted }),
            Fetched::Absent | Fetched::Unreadable => Err(from_peer()),
        }
    }
}
