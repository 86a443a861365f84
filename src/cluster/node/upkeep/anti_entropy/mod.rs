//! Anti-entropy: owners compare their copies in the background, and exchange what differs.
//!
//! This file runs one [`exchange`] at a time, and yields to clients between its steps unless that would hold up
//! reaping; [`serve`] is the peer's side. The next exchange comes from the first of these that has one:
//!
//! 1. [`repair`]: an operator asked for it
//! 2. [`rebuild`]: this node's shards are damaged, outdated or in doubt
//! 3. [`gaps`]: another owner is known to lack writes
//! 4. [`returned`]: a peer is back
//! 5. [`rounds`]: everything, every `--compare-every`

mod exchange;
mod gaps;
mod rebuild;
mod repair;
mod returned;
mod rounds;
mod serve;
mod sums;

pub use serve::{Fetches, compare_lists, compare_roots};
pub use sums::shared_sums;

use super::restored;
use super::transfer::Transfers;
use crate::env::Env;
use crate::limits::{COMPARE_RETRY_MS, COMPARE_STEP_MS, HURRIED_COMPARE_MS};
use crate::pending::{Event, RowId};
use exchange::{Exchange, Progress, can_compare};
use gaps::Gaps;
use gtstore_protocol::limits::COMPARE_EVERY_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Instant, NodeId, SectorId, Shard};
use gtstore_protocol::wire::client::RepairStatus;
use rebuild::Rebuild;
use repair::Repair;
use returned::Returned;
use rounds::Rounds;
use std::collections::BTreeSet;

/// The pause while clients come first, or while a peer is about to be ready.
const BUSY_MS: u64 = 50;

#[derive(Debug, Default)]
pub struct AntiEntropy {
    look_at: Instant,
    last_step_at: Instant,
    /// Until this time an exchange makes no pause between its steps, because a request needs the repair.
    hurried_until: Instant,
    running: Option<(Exchange, Purpose)>,
    repair: Repair,
    rebuild: Rebuild,
    gaps: Gaps,
    returned: Returned,
    rounds: Rounds,
    /// The members at this node's start that have not opened their link to it since.
    unlinked: BTreeSet<NodeId>,
}

/// Where an exchange came from, and so who is told of its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Purpose {
    Repair { tries: u8 },
    Rebuild,
    Gaps,
    Returned { next: Option<Shard> },
    Round,
}

impl AntiEntropy {
    /// Called when the node starts. It has been out of touch with every member, so it will compare with each.
    pub fn start(&mut self, env: &Env) {
        env.base.view.other_members().for_each(|peer| self.returned.set(peer, Some(Shard::default())));
        self.unlinked = env.base.view.other_members().collect();
    }

    /// Called when a peer has opened its link to this node, and so sends it writes from now on. A comparison that began
    /// before the peer's first link may have missed writes, and is repeated.
    pub fn peer_linked(&mut self, peer: NodeId, env: &Env) {
        if !self.unlinked.remove(&peer) {
            return;
        }
        if let Some((exchange, Purpose::Returned { next })) = &mut self.running
            && exchange.peer == peer
        {
            *next = Some(Shard::default());
        }
        self.returned.set(peer, Some(Shard::default()));
        self.look_within(0, env);
    }

    /// Takes the next step, if it is time and clients leave room.
    pub fn tick(&mut self, transfers: &Transfers, env: &mut Env) {
        if env.now() >= self.look_at {
            restored::record_progress(env);
            env.replica.record_return(&mut env.base);
            env.replica.record_end_of_doubts(&mut env.base);
            self.look_at = env.now().after_ms(self.step(transfers, env));
        }
    }

    pub(super) fn on(&mut self, id: RowId, event: Event, env: &mut Env) {
        if self.rounds.sums.has(id) {
            self.rounds.sums.on(event, env);
            if !self.rounds.sums.is_waiting() {
                self.look_within(0, env);
            }
        } else if let Some(progress) =
            self.running.as_mut().and_then(|(exchange, _)| exchange.on(id, event, env))
        {
            self.look_at = env.now().after_ms(self.follow(progress, env));
        }
    }

    /// Schedules a comparison with a peer that replies again after a silence.
    pub fn peer_returned(&mut self, peer: NodeId, env: &mut Env) {
        // A running exchange with that peer says nothing of the writes made during the silence.
        if self.running.as_ref().is_some_and(|(exchange, _)| exchange.peer == peer) {
            self.abort(env);
        }
        self.returned.set(peer, Some(Shard::default()));
        self.look_within(0, env);
    }

    /// Schedules comparisons for the shards in which another owner lacks writes that no hint covers.
    pub fn collect_gaps(&mut self, env: &mut Env) {
        while let Some((owner, shard)) = env.replica.ledger.unhinted.pop() {
            if self.gaps.is_empty() {
                self.look_within(COMPARE_RETRY_MS, env);
            }
            self.gaps.add(owner, shard);
        }
    }

    /// Repairs the known gaps at once, if a request needs that.
    #[inline]
    pub fn hurry_if_awaited(&mut self, env: &mut Env) {
        if std::mem::take(&mut env.replica.ledger.is_repair_awaited) {
            self.collect_gaps(env);
            self.gaps.end_pauses();
            (self.look_at, self.hurried_until) = (env.now(), env.now().after_ms(2 * HURRIED_COMPARE_MS));
        }
    }

    /// Restarts the rebuild of shards that turned out to be outdated. Earlier comparisons merged the copies, where they
    /// should have replaced this one.
    pub(super) fn start_over(&mut self, outdated: &[Shard], env: &mut Env) {
        self.rebuild.forget(outdated);
        if self.running.is_some() {
            self.abort(env);
        }
        self.look_within(0, env);
    }

    /// Begins a repair of one sector, or of all.
    pub fn begin_repair(&mut self, sector: Option<SectorId>, env: &Env) {
        self.repair =
            Repair::new(sector.filter(|_| !self.is_repairing() || self.repair.sector == sector), env);
        if let Some((_, purpose @ Purpose::Repair { .. })) = &mut self.running {
            // The running exchange goes on, but does not count for the new repair.
            *purpose = Purpose::Round;
        }
        self.look_within(0, env);
    }

    pub fn repair_status(&self) -> RepairStatus {
        self.repair.status(self.running_for(Purpose::is_repair))
    }

    /// The shards that are known to differ, or that a repair has yet to compare.
    pub fn repairs_left(&self) -> u64 {
        let background = self.running_for(|purpose| !purpose.is_repair());
        self.repair_status().left + background.map_or(0, |exchange| exchange.known_to_differ().count() as u64)
    }

    /// The number of an owner's shards that are known to lack writes.
    pub fn gaps_of(&self, owner: NodeId) -> usize {
        let running =
            self.running_for(|purpose| purpose == Purpose::Gaps).filter(|exchange| exchange.peer == owner);
        self.gaps.of(owner).count() + running.map_or(0, |exchange| exchange.unfinished().len())
    }

    /// The number of sectors that are yet to be compared with peers that are back.
    pub fn sectors_uncompared(&self, env: &Env) -> usize {
        self.returned.sectors(env)
    }

    /// The peers that may hold writes which this node has lost or missed.
    pub fn awaited(&self, env: &Env) -> BTreeSet<NodeId> {
        let unlinked = self.unlinked.iter().copied().filter(|&peer| env.peers.is_co_owner(peer));
        unlinked.chain(self.returned.awaited(env)).chain(self.rebuild.awaited(env)).collect()
    }

    pub(super) fn wake(&self) -> Instant {
        self.look_at
    }

    /// Continues the running exchange or begins one. Returns the pause until the next step, in milliseconds.
    fn step(&mut self, transfers: &Transfers, env: &mut Env) -> u64 {
        let (has_rounds, was_repairing) = (env.base.options.compare_every_ms > 0, self.is_repairing());
        if !has_rounds && !was_repairing && !self.has_urgent_work(env) && self.running.is_none() {
            return COMPARE_EVERY_MS;
        }
        if (env.base.yields_to_clients(self.last_step_at) && !self.holds_reaping_up(env))
            || env.base.is_stopping
            || env.is_planted(Mutant::SkipAntiEntropy)
        {
            return BUSY_MS;
        }
        self.last_step_at = env.now();
        let turns_page = self.rounds.is_between_pages();
        if self.running.is_none() {
            self.running = self.next_exchange(transfers, env);
        }
        if let Some((exchange, _)) = &mut self.running {
            let progress = exchange.step(env);
            self.follow(progress, env)
        } else if was_repairing || self.returned.sectors(env) > 0 {
            BUSY_MS
        } else if self.rounds.sums.is_waiting() {
            COMPARE_RETRY_MS
        } else if !has_rounds || env.now() < self.rounds.next_at || (turns_page && !self.rounds.has_work()) {
            // No exchange could begin, because no other owner is available. Try again soon, since a node that has just
            // started finds its peers in a moment.
            COMPARE_RETRY_MS
        } else {
            self.pause_between_exchanges(env)
        }
    }

    fn next_exchange(&mut self, transfers: &Transfers, env: &mut Env) -> Option<(Exchange, Purpose)> {
        if let Some((exchange, tries)) = self.repair.next(env) {
            Some((exchange, Purpose::Repair { tries }))
        } else if let Some(exchange) = self.rebuild.next(env) {
            Some((exchange, Purpose::Rebuild))
        } else if let Some(exchange) = self.gaps.next(env) {
            Some((exchange, Purpose::Gaps))
        } else if let Some((exchange, next)) = self.returned.next(env) {
            Some((exchange, Purpose::Returned { next }))
        } else if self.repair.has_work() || env.base.options.compare_every_ms == 0 {
            None
        } else {
            Some((self.rounds.next(transfers, env)?, Purpose::Round))
        }
    }

    /// Acts on the running exchange's progress. Returns the pause until the next step, in milliseconds.
    fn follow(&mut self, progress: Progress, env: &mut Env) -> u64 {
        match progress {
            Progress::Waiting => COMPARE_RETRY_MS,
            Progress::Ready if env.now() < self.hurried_until => 0,
            Progress::Ready => COMPARE_STEP_MS,
            Progress::Ended => {
                self.end_exchange(env);
                self.pause_between_exchanges(env)
            }
            Progress::Failed => {
                self.end_exchange(env);
                COMPARE_RETRY_MS
            }
        }
    }

    fn abort(&mut self, env: &mut Env) {
        self.look_at = env.now().after_ms(self.follow(Progress::Failed, env));
    }

    fn end_exchange(&mut self, env: &mut Env) {
        let Some((mut exchange, purpose)) = self.running.take() else { return };
        exchange.close(env);
        match purpose {
            Purpose::Repair { tries } => self.repair.ended(&exchange, tries, env),
            Purpose::Rebuild => self.rebuild.ended(&exchange, env),
            Purpose::Gaps => self.gaps.ended(&exchange, env.now()),
            Purpose::Returned { next } => {
                self.returned.set(exchange.peer, next);
                self.gaps.ended(&exchange, env.now());
            }
            // The next round covers the same shards.
            Purpose::Round => {}
        }
    }

    /// The pause before the next exchange, in milliseconds: short while work is ready, and otherwise at most until the
    /// next round.
    fn pause_between_exchanges(&mut self, env: &Env) -> u64 {
        if self.rounds.has_work() || self.repair.has_work() || self.returned.ready(env).is_some() {
            return COMPARE_STEP_MS;
        }
        self.rounds.finish(env);
        let pause_ms = if self.returned.sectors(env) > 0 {
            BUSY_MS
        } else if self.has_urgent_work(env) {
            COMPARE_RETRY_MS
        } else {
            env.base.options.compare_every_ms
        };
        pause_ms.min(u64::from(self.rounds.next_at.ms_left(env.now()))).max(COMPARE_STEP_MS)
    }

    /// Cuts the pause between two exchanges short.
    fn look_within(&mut self, ms: u64, env: &Env) {
        if self.running.is_none() {
            self.look_at = self.look_at.min(env.now().after_ms(ms));
        }
    }

    /// Whether some copy is known or suspected to lack writes.
    fn has_urgent_work(&self, env: &Env) -> bool {
        env.replica.unhealed().next().is_some()
            || env.replica.trust.is_catching_up()
            || !self.gaps.is_empty()
            || !self.returned.is_empty()
    }

    /// Whether a copy that can be repaired now blocks the reaping of a whole shard. Clients would then add dead keys
    /// faster than an exchange that yields to them proceeds. An eventual copy blocks if it is incomplete, a strong one
    /// if it merely differs.
    fn holds_reaping_up(&self, env: &Env) -> bool {
        let is_mending = |purpose| matches!(purpose, Purpose::Gaps | Purpose::Returned { .. });
        let has_gaps = |peer| can_compare(peer, env) && self.gaps.of(peer).next().is_some();
        let differs = || {
            self.running_for(is_mending).is_some()
                || self.returned.ready(env).is_some()
                || env.peers.all().any(has_gaps)
        };
        self.running_for(|purpose| purpose == Purpose::Rebuild).is_some()
            || !env.replica.trust.unreaped.is_empty()
            || (env.base.view.has_strong() && differs())
    }

    fn is_repairing(&self) -> bool {
        self.repair.has_work() || self.running_for(Purpose::is_repair).is_some()
    }

    fn running_for(&self, is_meant: impl Fn(Purpose) -> bool) -> Option<&Exchange> {
        self.running.as_ref().filter(|running| is_meant(running.1)).map(|running| &running.0)
    }
}

impl Purpose {
    fn is_repair(self) -> bool {
        matches!(self, Purpose::Repair { .. })
    }
}
