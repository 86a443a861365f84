//! Takes over a key whose register this node cannot build on: it is of an earlier term, or cannot be read here.
//!
//! ```text
//! Tell --the latest ballot--> read it, here or at a peer --> open it as changed, so that it is written again
//! ```
//! The jobs for the key wait at its cell meanwhile, and then share that write.

use super::cell::Takeover;
use super::cell::{Cell, State};
use super::count::Proposer;
use super::flight::Kind;
use super::ids::CellId;
use super::latest::Miss;
use super::leader::Leader;
use crate::node::env::Env;
use crate::node::replica::ballot_of;
use crate::register::Register;
use gtstore_engine::{Fetched, HashedKey, Wanted};
use gtstore_protocol::limits::{LARGE_IN_FLIGHT_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Ballot, Key, Term};
use gtstore_protocol::wire::peer::Motion;

impl Leader {
    /// Begins to take a key over, unless something is in flight for it. Returns the cell to wait at.
    pub(super) fn take_over(
        &mut self,
        key: (HashedKey<'_>, &Key),
        (term, miss): (Term, Miss),
        env: &mut Env,
    ) -> CellId {
        let id = self.cells.of(key.0, key.1);
        if self.cells[id].is_idle() {
            self.cells[id].state = State::Loading(Box::new(Takeover { term, ..Takeover::default() }));
            if miss == Miss::Untold && !env.is_planted(Mutant::TrustOwnRegister) {
                let tell = Motion::Tell(key.1.clone());
                self.leads.of(key.0.shard, env).propose(tell, Proposer::Cell(id), &mut self.rounds, env);
            } else {
                self.takeovers.ready.push(id);
            }
        }
        id
    }

    /// Opens the keys whose registers have been found, and wakes their jobs.
    pub(super) fn open_taken_over(&mut self, env: &mut Env) {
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
                Err((ballot, wanted)) => self.takeovers.fetch((id, &self.cells[id]), ballot, &wanted, env),
            }
        }
    }
}

impl Takeover {
    /// The register to build on; or its ballot, with the disk reads that bring it unless a peer must.
    fn latest(&self, key: HashedKey<'_>, env: &mut Env) -> Result<Register, (Ballot, Vec<Wanted>)> {
        let own = env.replica.accepted(key.shard, env.replica.engine.find(key).outline.as_ref());
        let Some(ballot) = own.later(self.reports.accepted).stored else {
            return Ok(Register::absent(self.reports.reaped.max(env.replica.engine.votes(key.shard).reaped)));
        };
        let from_peer = || (ballot, Vec::new());
        if let Some(object) = self.fetched.as_ref().filter(|object| ballot_of(object) == Some(ballot)) {
            return Register::of(object).ok_or_else(from_peer);
        }
        if own.stored != Some(ballot) {
            return Err(from_peer());
        }
        match env.replica.engine.read(key.shard, key.bytes, |_| true, &self.loaded) {
            Fetched::Whole(object) => Register::of(&object).ok_or_else(from_peer),
            Fetched::OnDisk(wanted) => Err((ballot, wanted)),
            Fetched::Absent | Fetched::Unreadable => Err(from_peer()),
        }
    }
}
