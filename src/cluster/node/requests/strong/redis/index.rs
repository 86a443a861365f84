//! Gives a step all keys of a database that is kept together, as they are at the instant at which it runs
//! (`docs/design/redis.md`, "Steps on a whole database").
//!
//! ```text
//! every sector has a checkpoint --> a write: all terms are confirmed --> no key is undecided --> the index is right
//! ```
//! A step that must wait for one of these is abandoned, and runs again from its start. It does not wait for a repair,
//! which would hold up the other clients of its batch. The client's node sends it again instead.

use super::paging::SharedSource;
use crate::env::Env;
use crate::limits::HURRIED_SHARDS_MAX;
use crate::requests::strong::jobs::attempt::Scope;
use crate::requests::strong::jobs::call::Precheck;
use crate::requests::strong::jobs::job::Later;
use crate::requests::strong::jobs::leader::{Leader, Needs, Sectors, wait_for_time};
use gtstore_engine::HashedKey;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{KeyspaceId, SectorId, Shard};
use gtstore_values::commands::KeyIndex;
use gtstore_values::register::{Rules, is_reserved};
use gtstore_values::runs::{Counted, LeaderPage, PageWanted};
use std::cell::OnceCell;

/// What one attempt at a batch knows of its keyspace as a whole.
pub struct Listing {
    scope: Scope,
    precheck: Precheck,
    /// It is set when a command first asks.
    state: OnceCell<State>,
}

/// Whether the index can be used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// It has just the keys that exist, apart from those with a lock or a lease.
    Right,
    /// Some sector gets no checkpoint until the owners' copies are equal.
    Unrepaired,
    /// The attempt must wait, or this node does not serve all sectors.
    Unusable,
}

/// The leader's index, as the commands of a batch see it.
pub struct Index<'a, 's> {
    pub listing: &'a Listing,
    pub source: &'a SharedSource<'s>,
    pub rules: &'a Rules,
}

/// Whether the steps in a keyspace list its keys at their leader.
pub fn is_offered(keyspace: KeyspaceId, env: &Env) -> bool {
    env.table().is_some_and(|table| table.level >= Level::THIRTEEN && table.has_one_leader(keyspace))
        && !env.is_planted(Mutant::ListInPages)
}

pub fn all_sectors(env: &Env) -> Sectors {
    env.table().into_iter().flat_map(|table| table.sector_ids()).collect()
}

impl Listing {
    pub fn new(scope: Scope, precheck: Precheck) -> Self {
        Self { scope, precheck, state: OnceCell::new() }
    }

    /// Has a batch that has listed keys depend on the terms of all sectors. Another leader may have added a key to any.
    #[inline]
    pub fn cover(&self, needs: &mut Needs, leader: &mut Leader, env: &Env) {
        match needs {
            _ if self.state.get() != Some(&State::Right) => {}
            Needs::Flight(flight) => leader.flights[*flight].sectors.extend(all_sectors(env)),
            Needs::Confirmation(sectors) => *sectors = all_sectors(env),
            Needs::Nothing => {}
        }
    }

    fn check(&self, leader: &mut Leader, env: &mut Env) -> Result<State, Later> {
        let Scope { home, writes, .. } = self.scope;
        let state = leader.seek_checkpoints(home, env)?;
        if state != State::Right {
            return Ok(state);
        }
        // A later leader may adopt the frame although it has failed, and checks only the keys that the frame names.
        if writes && self.precheck != Precheck::Passed && !env.is_planted(Mutant::ListUnconfirmed) {
            return Err(Later::Precheck);
        }
        // A read comes before the frames in flight, which are not stored yet. A write must follow them.
        let undecided = if writes {
            let mut cells = leader.cells.iter().filter(|(_, cell)| cell.shard.0 == home.0 && !cell.is_idle());
            cells.find(|(_, cell)| !is_reserved(&cell.key)).map(|(id, _)| id)
        } else {
            let first = leader.keys_in_flight(home.0, env).pop_first();
            first
                .and_then(|(sector, keys)| leader.cells.find(HashedKey::new((home.0, sector), keys.first()?)))
        };
        undecided
            .filter(|_| !env.is_planted(Mutant::ListPastWrites))
            .map_or(Ok(State::Right), |id| Err(Later::Cell(id)))
    }
}

impl Leader {
    /// Has each sector of a keyspace get a checkpoint, after which this node has every chosen write.
    fn seek_checkpoints(&mut self, home: Shard, env: &mut Env) -> Result<State, Later> {
        let (knows, mut unknown) = (self.leads.knows_all_keys(home, env), all_sectors(env));
        unknown.retain(|sector| !knows(*sector));
        drop(knows);
        let group_of = |sector: SectorId| env.base.view.route_of((home.0, sector)).group;
        if env.refuses_any(home.0) || unknown.iter().any(|&sector| group_of(sector) != group_of(home.1)) {
            return Ok(State::Unusable);
        }
        // All elections begin at once. A sector that is led without a checkpoint has had copies that differ.
        let (mut unequal, mut wait) = (Vec::new(), None);
        for shard in unknown.into_iter().map(|sector| (home.0, sector)) {
            match self.stand(shard, env) {
                Ok(_) => unequal.push(shard),
                Err(later) => wait = wait.or(Some(later)),
            }
        }
        for &shard in unequal.iter().take(HURRIED_SHARDS_MAX) {
            self.leads.of(shard, env).hurry(&mut self.rounds, env);
        }
        if unequal.is_empty() { wait.map_or(Ok(State::Right), Err) } else { Ok(State::Unrepaired) }
    }
}

impl Index<'_, '_> {
    /// Reads the index, if it is right. Otherwise the attempt may have to wait.
    fn read<T>(&self, read: impl FnOnce(&mut Leader, &mut Env) -> Result<T, Later>) -> Option<T> {
        let source = &mut *self.source.0.borrow_mut();
        let mut wait = |later: Later| {
            source.later.get_or_insert(later);
        };
        let check =
            || self.listing.check(source.leader, source.env).map_err(&mut wait).unwrap_or(State::Unusable);
        let is_right = *self.listing.state.get_or_init(check) == State::Right;
        is_right.then(|| read(source.leader, source.env).map_err(wait).ok())?
    }
}

impl KeyIndex for Index<'_, '_> {
    fn page(&self, wanted: &PageWanted) -> Option<LeaderPage> {
        self.read(|leader, env| Ok(leader.list_keys(wanted, self.listing.scope.home, env).0))
    }

    fn count(&self, looks: &mut usize) -> Option<Counted> {
        self.read(|_, env| {
            let mut counted = Counted::default();
            for sector in all_sectors(env) {
                let (shard, engine) = ((self.listing.scope.keyspace(), sector), &mut env.replica.engine);
                if !self.rules.has_time() && engine.weight(shard).expiring_keys > 0 {
                    return Err(wait_for_time());
                }
                match engine.live_keys(shard, self.rules.time.earliest, Vec::new(), looks) {
                    Some(live) => {
                        counted.keys += live.count;
                        counted.unsure.extend(live.unsure);
                    }
                    None => counted.later.push(sector),
                }
            }
            Ok(counted)
        })
    }

    fn is_unrepaired(&self) -> bool {
        self.listing.state.get() == Some(&State::Unrepaired)
    }

    fn sectors(&self) -> usize {
        self.source.0.borrow().env.table().map_or(1, |table| table.sectors.len())
    }
}
