//! Counts and lists the keys of a group's sectors from the leader's index (`docs/design/redis.md`, "Listing keys" and
//! "Counting keys").
//!
//! Both read many keys at once, and have the rules of a read. The sector must have had a checkpoint in the leader's
//! term, a key in an undecided proposal is not trusted, and a majority or a lease confirms the term afterwards.

use crate::env::Env;
use crate::limits::{COUNT_LOOKS_MAX, LISTED_SECTORS_AT_ONCE};
use crate::requests::scan::LeaderLister;
use crate::requests::strong::jobs::cell::State;
use crate::requests::strong::jobs::job::Later;
use crate::requests::strong::jobs::leader::{Leader, Sectors, wait_for_time};
use gtstore_protocol::limits::SCAN_KEYS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, KeyspaceId, SectorId, Shard};
use gtstore_values::register::{Rules, is_reserved};
use gtstore_values::runs::{Counted, LeaderPage, PageWanted};
use smallvec::SmallVec;
use std::collections::BTreeMap;

/// What has become of one sector.
enum Fate {
    Counted,
    /// The reply is full, or the turn has walked enough keys.
    Deferred,
    /// This node cannot count the sector, so its keys must be listed.
    Listed,
}

/// A count in progress.
struct Counting {
    reply: Counted,
    /// The keys whose stored state a majority may not have accepted, by sector.
    in_flight: BTreeMap<SectorId, Vec<Key>>,
    /// The keys that walks may still look at.
    looks: usize,
}

impl Counting {
    /// Counts a shard of which the leader has every chosen write.
    #[inline]
    fn add(&mut self, shard: Shard, rules: &Rules, env: &mut Env) -> Result<Fate, Later> {
        let Self { reply, in_flight, looks } = self;
        if !rules.has_time() && env.replica.engine.weight(shard).expiring_keys > 0 {
            return Err(wait_for_time());
        }
        if reply.unsure.len() >= SCAN_KEYS_MAX.into() {
            return Ok(Fate::Deferred);
        }
        let (engine, unsure) = (&mut env.replica.engine, in_flight.remove(&shard.1).unwrap_or_default());
        Ok(match engine.live_keys(shard, rules.time.earliest, unsure, looks) {
            Some(live) if live.unsure.len() <= SCAN_KEYS_MAX.into() => {
                reply.keys += live.count;
                if !env.is_planted(Mutant::CountWithoutUnsure) {
                    reply.unsure.extend(live.unsure);
                }
                Fate::Counted
            }
            None if engine.count(shard) <= COUNT_LOOKS_MAX as u64 => Fate::Deferred,
            Some(_) | None => Fate::Listed,
        })
    }
}

impl Leader {
    /// The reply to a count that was sent to the shard `home`, and the sectors in which a majority must confirm it. It
    /// waits only if it could settle no sector, because some sector of a busy database is always in a checkpoint.
    pub(super) fn count_keys(
        &mut self,
        sectors: &[SectorId],
        home: Shard,
        rules: &Rules,
        env: &mut Env,
    ) -> Result<(Counted, Sectors), Later> {
        let in_flight = self.keys_in_flight(home.0, env);
        let mut counting = Counting { reply: Counted::default(), in_flight, looks: COUNT_LOOKS_MAX };
        let (mut counted, mut wait) = (Sectors::with_capacity(sectors.len() + 1), None);
        let are_known: Vec<bool> =
            sectors.iter().copied().map(self.leads.knows_all_keys(home, env)).collect();
        for (&sector, is_known) in sectors.iter().zip(are_known) {
            let fate = match is_known {
                true => counting.add((home.0, sector), rules, env),
                false => self.await_term(sector, home, env).map(|()| Fate::Listed),
            };
            match fate {
                Ok(Fate::Counted) => counted.push(sector),
                Ok(Fate::Deferred) => counting.reply.later.push(sector),
                Ok(Fate::Listed) | Err(Later::Never) => counting.reply.listed.push(sector),
                Err(later) => {
                    counting.reply.later.push(sector);
                    wait.get_or_insert(later);
                }
            }
        }
        if let Some(later) = wait.filter(|_| counted.is_empty() && counting.reply.listed.is_empty()) {
            return Err(later);
        }
        counted.push(home.1);
        Ok((counting.reply, counted))
    }

    /// The reply to a request for a page that was sent to the shard `home`, and the sectors in which a majority must
    /// confirm it. It never waits: the page ends at the first sector in which this node may have missed writes.
    pub(super) fn list_keys(&self, wanted: &PageWanted, home: Shard, env: &mut Env) -> (LeaderPage, Sectors) {
        let (mut lister, mut listed) = (LeaderLister::new(home.0, wanted, env), Sectors::new());
        // A listing of a keyspace that may have lost keys is refused as a whole, which is left to the owners.
        let Some(table) = env.table().filter(|_| !env.refuses_any(home.0)).cloned() else {
            return (
                LeaderPage { next: Some(wanted.from), ..LeaderPage::default() },
                SmallVec::inline([home.1]),
            );
        };
        let mut sectors = table.sector_ids().skip(wanted.from.sector.0.into()).peekable();
        while !lister.has_ended()
            && let Some(&first) = sectors.peek()
        {
            let knows = self.leads.knows_all_keys(home, env);
            let known = std::iter::from_fn(|| sectors.next_if(|&sector| knows(sector)));
            let known: SmallVec<_, LISTED_SECTORS_AT_ONCE> = known.take(LISTED_SECTORS_AT_ONCE).collect();
            drop(knows);
            if known.is_empty() {
                lister.end_at(first);
            }
            for sector in known {
                if !lister.has_ended() {
                    lister.add(sector, env);
                    listed.push(sector);
                }
            }
        }
        listed.push(home.1);
        (lister.finish(&self.keys_in_flight(home.0, env), &table), listed)
    }

    /// Fails with what a sector of the group of `home` waits for, if it is in an election or a checkpoint.
    fn await_term(&mut self, sector: SectorId, home: Shard, env: &mut Env) -> Result<(), Later> {
        let (shard, routes) = ((home.0, sector), env.base.view.routes_of(home.0));
        let exists = env.table().is_some_and(|table| usize::from(sector.0) < table.sectors.len());
        if !exists || routes.of(sector).group != routes.of(home.1).group || env.refuses(shard) {
            return Ok(());
        }
        self.stand(shard, env).map(drop)
    }

    /// The clients' keys that are stored in a state which is proposed and undecided. A held frame is stored only once
    /// it is chosen, so its keys are among them only if they may have expired: the frame may have renewed them in time.
    pub(super) fn keys_in_flight(&self, keyspace: KeyspaceId, env: &Env) -> BTreeMap<SectorId, Vec<Key>> {
        let mut keys: BTreeMap<SectorId, Vec<Key>> = BTreeMap::new();
        for (_, cell) in self.cells.iter().filter(|_| !env.is_planted(Mutant::CountInFlight)) {
            let is_undecided = match cell.state {
                State::Flying { is_held } => !is_held || may_have_expired(cell.shard, &cell.key, env),
                _ => false,
            };
            if is_undecided && cell.shard.0 == keyspace && !is_reserved(&cell.key) {
                keys.entry(cell.shard.1).or_default().push(cell.key.clone());
            }
        }
        keys
    }
}

fn may_have_expired(shard: Shard, key: &[u8], env: &Env) -> bool {
    let outline = env.replica.engine.outline(shard, key);
    let expiry = outline.as_ref().and_then(|outline| outline.winner()?.expiry);
    expiry.is_some_and(|expiry| env.cluster_time().is_none_or(|time| expiry <= time.latest))
        && !env.is_planted(Mutant::CountPastRenewal)
}
