//! The read leases that this node holds as a leader (`docs/design/strong.md`, "Leased reads").
//!
//! ```text
//! a read finds its shard's lease missing or half spent --> `Lease`, for all shards that have the same owners
//!     --a majority grants it--> reads need no round, until `READ_LEASE_MS` after it was asked for
//! ```
//! A lease belongs to one shard and one term. Nothing waits for one: a read without a lease is confirmed as in any
//! keyspace. The other owners' side is in `replica/grants.rs`.

use super::count::Proposer;
use super::lead::Leads;
use super::round::Rounds;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{LEASE_RENEW_MS, READ_LEASE_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Reads;
use gtstore_protocol::types::{Instant, KeyspaceId, NodeId, SectorId, Shard, Term};
use gtstore_protocol::wire::peer::{Motion, PeerRequest, Proposal};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The lease of one shard.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lease {
    /// The last term in which a lease was asked for.
    term: Term,
    asked_at: Instant,
    until: Instant,
}

/// What a node's leases have in common.
#[derive(Debug, Default)]
pub struct Leasing {
    /// Shards in which this turn's reads have found a renewal due.
    due: Vec<Shard>,
    /// Whether other owners may have grants that this node must release when it stops.
    has_asked: bool,
}

impl Lease {
    /// Notes that a majority has granted the lease that was asked for at this time. The owners count from later on.
    pub fn extend(&mut self, asked_at: Instant, env: &Env) {
        let from = if env.is_planted(Mutant::LeaseFromVotes) { env.now() } else { asked_at };
        self.until = self.until.max(from.after_ms(READ_LEASE_MS));
    }

    /// The time of a turn is read after its requests have arrived. So if the lease holds then, no other leader has
    /// answered anybody before they were sent, however long this node takes to read their values.
    #[inline]
    fn holds(&self, term: Term, now: Instant, env: &Env) -> bool {
        let now = if env.is_planted(Mutant::LeaseByOldClock) { self.asked_at } else { now };
        now < self.until && (self.term == term || env.is_planted(Mutant::LeaseOverTerms))
    }

    #[inline]
    fn is_due(&self, term: Term, at: Instant) -> bool {
        self.term != term || at >= self.asked_at.after_ms(LEASE_RENEW_MS)
    }
}

impl Leads {
    /// Whether reads in these sectors, which have the same owners, need no confirmation. It plans to ask for their
    /// leases if those are missing or half spent.
    #[inline]
    pub fn use_leases(&mut self, keyspace: KeyspaceId, sectors: &[SectorId], env: &Env) -> bool {
        may_lease(keyspace, env) && self.check_leases(keyspace, sectors, env)
    }

    /// Whether a read of this shard that has arrived before `now` needs no confirmation.
    #[inline]
    pub fn has_lease(&self, shard: Shard, now: Instant, env: &Env) -> bool {
        may_lease(shard.0, env)
            && self.leases_of(shard.0, env)(shard.1).is_some_and(|(lease, term)| lease.holds(term, now, env))
    }

    #[inline]
    pub fn has_due_leases(&self) -> bool {
        !self.leasing.due.is_empty()
    }

    /// Asks for the leases that reads have found due.
    pub fn renew_leases(&mut self, rounds: &mut Rounds, env: &mut Env) {
        while let Some(shard) = self.leasing.due.pop() {
            if self.leases_of(shard.0, env)(shard.1)
                .is_some_and(|(lease, term)| lease.is_due(term, env.now()))
            {
                self.ask_for_leases(shard, rounds, env);
            }
        }
    }

    /// Ends the terms whose leases an owner has asked back, and then releases that owner.
    pub fn on_recall(
        &mut self,
        from: NodeId,
        keyspace: KeyspaceId,
        terms: Vec<(SectorId, Term)>,
        env: &mut Env,
    ) {
        for &(sector, term) in &terms {
            if self.is_active((keyspace, sector)) && !env.is_planted(Mutant::ReleaseAndLead) {
                self.of((keyspace, sector), env).hear_of(term, env);
            }
        }
        self.has_news = true;
        env.base.notify(from, Lane::Foreground, PeerRequest::ReleaseLeases { keyspace, terms });
    }

    /// Releases all owners from their grants, so that the next leader need not wait. The node must be stopping, since
    /// it then uses no lease.
    pub fn release_leases(&mut self, env: &mut Env) {
        if !std::mem::take(&mut self.leasing.has_asked) {
            return;
        }
        let mut released: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (shard, lease) in self.leases().filter(|(_, lease)| lease.term != Term::default()) {
            for owner in env.base.view.shared(shard).into_iter().flat_map(|shared| shared.others) {
                released.entry((owner, shard.0)).or_default().push((shard.1, lease.term));
            }
        }
        for ((owner, keyspace), terms) in released {
            if env.reaches(owner) {
                env.base.notify(owner, Lane::Foreground, PeerRequest::ReleaseLeases { keyspace, terms });
            }
        }
    }

    fn check_leases(&mut self, keyspace: KeyspaceId, sectors: &[SectorId], env: &Env) -> bool {
        let (mut are_held, mut due) = (true, None);
        let lease_of = self.leases_of(keyspace, env);
        for &sector in sectors {
            let Some((lease, term)) = lease_of(sector) else { return false };
            are_held &= lease.holds(term, env.now(), env);
            if lease.is_due(term, env.now()) {
                due = Some((keyspace, sector));
            }
        }
        drop(lease_of);
        self.leasing.due.extend(due);
        are_held
            || env.is_planted(Mutant::LeaseWholeGroup)
                && self.leases().any(|(shard, lease)| shard.0 == keyspace && env.now() < lease.until)
    }

    /// Looks up a shard's lease and this node's term, if this node would confirm that term itself. It grants itself
    /// nothing, so its lease ends as soon as it promises a later term.
    #[inline]
    fn leases_of<'a>(
        &'a self,
        keyspace: KeyspaceId,
        env: &'a Env,
    ) -> impl Fn(SectorId) -> Option<(Lease, Term)> {
        let won = self.won(keyspace, env);
        move |sector| won(sector).map(|(lead, votes)| (lead.lease, votes.promised))
    }

    /// Asks for the leases of all shards with the owners of `home`, since the next read may be of any of them. Those
    /// that are not due yet come along if they soon will be, so that all end up in one round.
    fn ask_for_leases(&mut self, home: Shard, rounds: &mut Rounds, env: &mut Env) {
        let (keyspace, now, routes) = (home.0, env.now(), env.base.view.routes_of(home.0));
        let (owners, soon) = (routes.of(home.1).owners, now.after_ms(LEASE_RENEW_MS / 2));
        let lease_of = self.leases_of(keyspace, env);
        let sectors = env.table().into_iter().flat_map(|table| table.sector_ids());
        let due: Vec<_> = sectors
            .filter(|&sector| routes.of(sector).owners == owners)
            .filter_map(move |sector| Some((sector, lease_of(sector)?)))
            .filter(|(_, (lease, term))| lease.is_due(*term, soon))
            .collect();
        let mut shards = Vec::with_capacity(due.len());
        for (sector, (lease, term)) in due {
            let until = if lease.holds(term, env.now(), env) { lease.until } else { Instant(0) };
            let lead = self.of((keyspace, sector), env);
            lead.lease = Lease { term, asked_at: now, until };
            shards.push(lead.led(false));
        }
        self.leasing.has_asked = true;
        let proposal = Proposal { keyspace, shards: Arc::new(shards), motion: Motion::Lease };
        rounds.propose(proposal, Some(Proposer::Lease { asked_at: now }), env);
    }
}

#[inline]
fn may_lease(keyspace: KeyspaceId, env: &Env) -> bool {
    env.table().is_some_and(|table| table.reads_of(keyspace) == Reads::Leased)
        && !env.base.is_stopping
        && (!env.is_sealed(keyspace) || env.is_planted(Mutant::LeaseWhileSealed))
}
