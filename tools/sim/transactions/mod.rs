//! The transactions of a run: their clients, their history, and the verdict on it. `run::transactions` drives it.
//!
//! | file | owns |
//! |---|---|
//! | `workload` | which calls are made |
//! | `calls` | their requests and replies |
//! | `history` | the requests and their outcomes |
//! | `lists`, `order` | the check that appends to lists are strictly serializable |
//! | `bank` | the check that money is conserved |
//! | `prepared` | the check of listings and decisions |
//! | `leftovers` | what the owners must not keep |

mod bank;
mod calls;
mod history;
mod leftovers;
mod lists;
mod order;
mod prepared;
#[cfg(test)]
mod tests;
mod workload;

pub(super) use calls::KEYSPACES;
pub(super) use history::{Asked, Decision, Mode, Told, Work};
pub(super) use leftovers::leftover;

use super::process::ProcId;
use super::strong::{Excuse, draw_settings, skew_clock};
use super::swarm::one_of;
use super::workload::Outcomes;
use super::world::{Outside, World};
use calls::Layout;
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::{CallId, Outcome};
use gtstore_protocol::ring::Durability;
use history::{Branch, Entry, Fate, Step};
use std::collections::BTreeMap;
use workload::Workload;

/// One in this many seeds with a strong keyspace runs transactions.
const ONE_IN: u64 = 2;
/// The mean time between two calls, counted over all clients.
const PACE_US: u64 = 90_000;
/// The approximate duration of a transaction, as a multiple of the one-way message latency.
const HOPS: u64 = 8;

/// The transactions that a seed drew, and what came of them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TransactionReport {
    /// Replicas and durability of a second strong keyspace, if the transactions span two.
    pub second: Option<(u8, Durability)>,
    /// The number of clients that run transactions.
    pub clients: usize,
    /// The numbers of lists and of accounts.
    pub keys: (usize, usize),
    pub outcomes: Outcomes,
    /// Transactions that wrote and are known to be committed.
    pub committed: usize,
    /// Transactions that were acknowledged as prepared.
    pub prepared: usize,
    /// Calls that a prepared transaction blocked.
    pub blocked: usize,
    /// When faults first went beyond the guarantees of any shard of these keyspaces, in microseconds, and how.
    pub lapse: Option<(u64, Excuse)>,
    /// The violations that appear only after faults went beyond the guarantees, and so do not count.
    pub excused: Vec<String>,
}

#[derive(Debug)]
struct Client {
    left: usize,
    /// The number of the call in flight.
    current: Option<usize>,
}

#[derive(Debug)]
pub(super) struct Transactions {
    pub(super) report: TransactionReport,
    rng: Rng,
    layout: Layout,
    /// The clients by process. The last is the *rival*, which has no workload of its own. It calls just when the
    /// others' calls start or end.
    clients: BTreeMap<ProcId, Client>,
    workload: Workload,
    history: Vec<Entry>,
    /// The next time at which all clients call at once, so that their transactions contend.
    volley_us: u64,
    /// Clients stop at this time.
    until_us: u64,
    /// Violations outside of the history, each with its time.
    broken: Vec<(u64, String)>,
}

impl Transactions {
    /// Draws the transactions for a cluster of `n` replicas. `wanted` overrides whether this seed has any.
    pub(super) fn draw(seed: u64, wanted: Option<bool>, n: u8) -> Option<Self> {
        // A separate random stream, so that other seeds' runs are unchanged.
        let mut rng = Rng::new(seed.rotate_left(13));
        wanted.unwrap_or(rng.once_in(ONE_IN)).then_some(())?;
        let second = rng.once_in(3).then(|| draw_settings(&mut rng, n));
        let (lists, accounts) = (one_of(&mut rng, &[2, 4, 8]), one_of(&mut rng, &[2, 3, 6]));
        let layout = Layout { keyspaces: 1 + second.iter().len(), lists, accounts };
        let clients = one_of(&mut rng, &[3, 4, 6]);
        Some(Self {
            report: TransactionReport { second, clients, keys: (lists, accounts), ..Default::default() },
            workload: Workload::draw(&mut rng, layout),
            rng,
            layout,
            clients: BTreeMap::new(),
            history: Vec::new(),
            volley_us: 0,
            until_us: 0,
            broken: Vec::new(),
        })
    }

    /// Extends the clients' deadline, because their pauses are [lengthened](crate::resize::STRETCH) in runs that change
    /// the number of replicas.
    pub(super) fn stretch(&mut self, now_us: u64) {
        self.until_us = now_us + self.until_us.saturating_sub(now_us) * crate::resize::STRETCH / 2;
    }

    /// Adds the processes of clients that make `calls` in all, not counting the rival's. Some have wrong clocks.
    pub(super) fn add_clients(&mut self, calls: usize, world: &mut World) -> Vec<ProcId> {
        self.until_us = world.now_us + 2 * PACE_US * calls as u64;
        for at in 0..=self.report.clients {
            let proc = world.add(&format!("transaction-client{at}"));
            let left = if at < self.report.clients { calls / self.report.clients } else { 0 };
            self.clients.insert(proc, Client { left, current: None });
            skew_clock(&mut self.rng, proc, world);
        }
        self.clients().collect()
    }

    pub(super) fn next_call(&mut self, proc: ProcId, world: &mut World) {
        let Some(client) = self.clients.get_mut(&proc).filter(|client| client.left > 0) else { return };
        client.left = if world.now_us < self.until_us { client.left - 1 } else { 0 };
        let asked = self.workload.next(proc.0, world.now_us, client.left == 0);
        let rival = self.workload.rival_at_start(&asked);
        self.call(proc, asked, world);
        self.call_rival(rival, world);
    }

    pub(super) fn call(&mut self, proc: ProcId, asked: Asked, world: &mut World) {
        let (number, start_us) = (self.history.len(), world.now_us);
        let Some(client) = self.clients.get_mut(&proc) else { return };
        let request = match self.layout.call(&asked, number) {
            Ok(request) => request,
            Err(error) => return world.fatal.push(format!("{asked:?} cannot be sent: {error}")),
        };
        world.note(|| format!("{proc:?} begins call {number}: {asked:?}"));
        client.current = Some(number);
        self.history.push(Entry { start_us, end_us: u64::MAX, asked, told: Told::Unknown });
        world.call(proc, CallId(0), request);
    }

    /// Records a call's outcome, and schedules the client's next call. The next fault is due at `fault_us`.
    pub(super) fn answered(&mut self, proc: ProcId, outcome: &Outcome, fault_us: u64, world: &mut World) {
        let Some(client) = self.clients.get_mut(&proc) else { return };
        let Some(number) = client.current.take() else { return };
        let (entry, goes_on) = (&mut self.history[number], client.left > 0);
        entry.end_us = world.now_us;
        match calls::told(&entry.asked, outcome) {
            Some(told) => entry.told = told,
            None => {
                let text = format!("call {number} ({:?}) was answered with {outcome:?}", entry.asked);
                self.broken.push((world.now_us, text));
            }
        }
        world.note(|| format!("{proc:?} ends call {number}: {:?}", entry.told));
        self.workload.learn(proc.0, entry);
        if goes_on {
            let rival = self.workload.rival_at_end(entry);
            self.call_rival(rival, world);
            let think_us = self.think_us(fault_us, world);
            world.order(think_us, Outside::Client(proc));
        }
    }

    /// The outcome of the latest call.
    pub(super) fn last_told(&self) -> Option<&Told> {
        self.history.last().map(|entry| &entry.told)
    }

    pub(super) fn decision(&mut self) -> Decision {
        self.workload.decision()
    }

    /// What must succeed after healing: every key is read, written and read again.
    pub(super) fn last_calls(&self) -> Vec<Asked> {
        let lists =
            |step: fn(usize) -> Step| Work::Lists((0..self.layout.lists).map(step).collect(), Branch::Then);
        let accounts: Vec<usize> = (0..self.layout.accounts).collect();
        let reads = [lists(Step::Get), Work::Balances(accounts.clone())];
        let all = [reads.clone(), [lists(Step::Append), Work::Touch(accounts)], reads];
        all.into_iter().flatten().map(|work| Asked::Work(work, Mode::Run)).collect()
    }

    /// Records a violation. It does not count if faults had already gone beyond the guarantees by `now_us`.
    pub(super) fn blame(&mut self, now_us: u64, text: String) {
        self.broken.push((now_us, text));
    }

    pub(super) fn clients(&self) -> impl Iterator<Item = ProcId> {
        self.clients.keys().copied()
    }

    pub(super) fn is_busy(&self) -> bool {
        self.clients.values().any(|client| client.left > 0 || client.current.is_some())
    }

    pub(super) fn is_calling(&self) -> bool {
        self.clients.values().any(|client| client.current.is_some())
    }

    /// Returns the violations. `lapse` is the first time at which faults went beyond the guarantees, such as by
    /// destroying a majority. That can tear any transaction, and the damage spreads, so only the replies before it must
    /// be right.
    pub(super) fn judge(&mut self, lapse: Option<(u64, Excuse)>) -> Vec<String> {
        self.count();
        self.report.lapse = lapse;
        let broken = self.violations(u64::MAX);
        let Some((from_us, _)) = lapse.filter(|_| !broken.is_empty()) else { return broken };
        let still = self.violations(from_us);
        if still.is_empty() {
            self.report.excused = broken;
        }
        still.into_iter().map(|text| format!("{text}, before the lapse at {from_us} us")).collect()
    }

    fn violations(&self, until_us: u64) -> Vec<String> {
        let others = self.broken.iter().filter(|one| one.0 < until_us).map(|one| one.1.clone());
        check(&history::before(&self.history, until_us), self.layout.accounts)
            .into_iter()
            .chain(others)
            .collect()
    }

    fn count(&mut self) {
        let (fates, report) = (prepared::check(&self.history).unwrap_or_default(), &mut self.report);
        for (call, entry) in self.history.iter().enumerate() {
            match entry.told {
                Told::Unknown => report.outcomes.unknown += 1,
                Told::Failed => report.outcomes.failed += 1,
                _ => report.outcomes.answered += 1,
            }
            report.blocked += usize::from(matches!(entry.told, Told::Blocked(_)));
            if let (Asked::Work(work, Mode::Run | Mode::Prepare), Told::Ran { prepared, succeeded, .. }) =
                (&entry.asked, &entry.told)
            {
                let is_applied = prepared.is_none() || matches!(fates.get(call), Some(Fate::Applied { .. }));
                report.committed += usize::from(is_applied && work.writes(*succeeded));
                report.prepared += usize::from(prepared.is_some());
            }
        }
    }

    fn call_rival(&mut self, asked: Option<Asked>, world: &mut World) {
        if let (Some(asked), Some((&rival, Client { current: None, .. }))) =
            (asked, self.clients.last_key_value())
        {
            self.call(rival, asked, world);
        }
    }

    /// The pause before a client's next call. Clients call in volleys, so that their transactions contend. A volley
    /// begins just before each fault.
    fn think_us(&mut self, fault_us: u64, world: &World) -> u64 {
        let (now_us, lasts_us) = (world.now_us, HOPS * world.climate.latency_us.1);
        if self.rng.once_in(3) {
            return 0;
        }
        if self.volley_us <= now_us {
            self.volley_us = now_us + self.rng.below(3 * PACE_US * self.report.clients as u64);
            if fault_us > now_us {
                let before_fault_us = fault_us.saturating_sub(self.rng.below(lasts_us));
                self.volley_us = self.volley_us.min(before_fault_us.max(now_us));
            }
        }
        self.volley_us - now_us + self.rng.below(lasts_us / 2) * self.rng.below(2)
    }
}

/// The violations in a history, at most one from each check.
fn check(history: &[Entry], accounts: usize) -> Vec<String> {
    let lists = prepared::check(history).and_then(|fates| lists::check(history, &fates));
    [lists, bank::check(history, accounts)].into_iter().filter_map(Result::err).collect()
}
