//! Draws the calls of the clients that run transactions.

use super::bank::{OPENING_BALANCE, balances};
use super::calls::Layout;
use super::history::{Asked, Balance, Branch, Decision, Entry, Guard, Mode, Step, Told, Work};
use crate::swarm::one_of;
use gtstore_engine::testing::Rng;
use gtstore_protocol::wire::client::TransactionId;
use std::collections::BTreeMap;

/// The longest wait before a late or repeated decision. It is longer than a lock's timeout, and than a decision's
/// record is kept.
const LATE_US: u64 = 12_000_000;

#[derive(Debug)]
pub(super) struct Workload {
    rng: Rng,
    layout: Layout,
    /// Calls per thousand that use the bank accounts instead of the lists.
    bank_per_mille: u64,
    /// Calls on lists per thousand that are plain calls rather than transactions.
    plain_per_mille: u64,
    /// Writing transactions per thousand that are prepared.
    prepared_per_mille: u64,
    /// What each client has last read, by client and account.
    known: BTreeMap<(usize, usize), Balance>,
    /// The accounts that a client has just read in order to transfer between them.
    pairs: BTreeMap<usize, (usize, usize)>,
    /// The prepared transactions that clients know of, with the time from which they try to decide each.
    due_us: BTreeMap<TransactionId, u64>,
    /// A call was blocked by a transaction that no client knows of.
    needs_listing: bool,
}

impl Workload {
    pub(super) fn draw(rng: &mut Rng, layout: Layout) -> Self {
        Self {
            rng: Rng::new(rng.any()),
            layout,
            bank_per_mille: one_of(rng, &[100, 400, 700]),
            plain_per_mille: one_of(rng, &[100, 300, 600]),
            prepared_per_mille: one_of(rng, &[0, 50, 150, 300]),
            known: BTreeMap::new(),
            pairs: BTreeMap::new(),
            due_us: BTreeMap::new(),
            needs_listing: false,
        }
    }

    /// Draws a client's next call. Its last call is often a prepare, so that some prepared transactions are left at the
    /// end of the run.
    pub(super) fn next(&mut self, client: usize, now_us: u64, is_last: bool) -> Asked {
        let due: Vec<TransactionId> =
            self.due_us.iter().filter(|entry| *entry.1 <= now_us).map(|entry| *entry.0).collect();
        if let Some(&id) = self.rng.pick(&due).filter(|_| !is_last && self.rng.once_in(2)) {
            return Asked::Decide(id, self.decision());
        }
        if std::mem::take(&mut self.needs_listing) || self.rng.chance(self.prepared_per_mille / 5) {
            return Asked::List;
        }
        let work = if self.pairs.contains_key(&client) || self.rng.chance(self.bank_per_mille) {
            self.on_bank(client)
        } else if self.rng.chance(self.plain_per_mille) {
            let list = self.rng.index(self.layout.lists);
            let step = one_of(&mut self.rng, &[Step::Get(list), Step::Get(list), Step::Append(list)]);
            return Asked::Work(Work::Lists(vec![step], Branch::Then), Mode::Plain);
        } else {
            self.on_lists()
        };
        let per_mille = self.prepared_per_mille * if is_last { 4 } else { 1 };
        let mode = if work.writes(true) && self.rng.chance(per_mille) { Mode::Prepare } else { Mode::Run };
        Asked::Work(work, mode)
    }

    pub(super) fn decision(&mut self) -> Decision {
        one_of(&mut self.rng, &[Decision::Commit, Decision::Commit, Decision::Abort])
    }

    /// The call, if any, that an extra client makes just as this call starts, in order to race with it.
    pub(super) fn rival_at_start(&mut self, asked: &Asked) -> Option<Asked> {
        let Asked::Decide(id, decision) = *asked else { return None };
        self.rng.once_in(3).then_some(Asked::Decide(id, decision.opposite()))
    }

    /// The call, if any, that an extra client makes just as this call is answered, while its keys may still be locked.
    pub(super) fn rival_at_end(&mut self, entry: &Entry) -> Option<Asked> {
        match (&entry.asked, &entry.told) {
            (_, Told::Ran { prepared: Some(_), .. } | Told::Decided(_)) => {
                self.rng.once_in(3).then_some(Asked::List)
            }
            (Asked::Work(work @ Work::Lists(steps, _), Mode::Run), Told::Ran { .. } | Told::Unknown)
                if work.writes(true) && self.rng.once_in(3) =>
            {
                let get = Step::Get(self.rng.pick(steps)?.list());
                Some(Asked::Work(Work::Lists(vec![get], Branch::Then), Mode::Plain))
            }
            _ => None,
        }
    }

    pub(super) fn learn(&mut self, client: usize, entry: &Entry) {
        let now_us = entry.end_us;
        match (&entry.asked, &entry.told) {
            (Asked::Work(_, _), Told::Ran { prepared: Some(id), .. }) => self.plan_decision(*id, now_us),
            (Asked::Work(work, _), Told::Ran { succeeded, ops, .. }) => {
                for (account, balance) in balances(work, *succeeded, ops).unwrap_or_default() {
                    self.known.insert((client, account), balance);
                }
            }
            (Asked::Decide(id, _), Told::Decided(_)) => {
                let again_us = one_of(&mut self.rng, &[0, LATE_US]);
                let again_us = self.rng.once_in(4).then(|| now_us + self.rng.below(again_us));
                self.due_us.insert(*id, again_us.unwrap_or(u64::MAX));
            }
            (_, Told::Listed(listed)) => listed.iter().for_each(|one| self.plan_decision(one.0, now_us)),
            (_, Told::Blocked(Some(id))) => self.needs_listing |= !self.due_us.contains_key(id),
            _ => {}
        }
    }

    fn plan_decision(&mut self, id: TransactionId, now_us: u64) {
        let wait_us = if self.rng.once_in(12) { self.rng.below(LATE_US) } else { 0 };
        self.due_us.entry(id).or_insert(now_us + wait_us);
    }

    fn on_lists(&mut self) -> Work {
        let (count, only_reads) = (one_of(&mut self.rng, &[1, 2, 2, 3, 3, 5]), self.rng.once_in(3));
        let mut steps = Vec::new();
        for _ in 0..count + usize::from(only_reads) {
            let list = self.rng.index(self.layout.lists);
            let reads = only_reads || steps.contains(&Step::Append(list)) || self.rng.once_in(3);
            steps.push(if reads { Step::Get(list) } else { Step::Append(list) });
        }
        let branch = match self.rng.below(20) {
            0 if !only_reads => Branch::Rejected,
            1..=3 => Branch::Else,
            _ => Branch::Then,
        };
        Work::Lists(steps, branch)
    }

    fn on_bank(&mut self, client: usize) -> Work {
        let accounts = self.layout.accounts;
        let pair = self.pairs.remove(&client);
        let (source, target) = pair.unwrap_or_else(|| {
            let source = self.rng.index(accounts);
            (source, (source + 1 + self.rng.index(accounts - 1)) % accounts)
        });
        let read =
            [source, target].map(|account| self.known.get(&(client, account)).copied().unwrap_or_default());
        let (all, some) = (read[0].amount, 1 + self.rng.index(OPENING_BALANCE as usize) as i64);
        let (amount, guard) = match self.rng.below(8) {
            // An account that this client has not read is assumed to be missing. If it exists, the transaction's
            // comparison of its version fails, so the assumption is safe.
            choice if pair.is_some() => {
                (if choice < 3 { all } else { some.min(all) }, Guard::Unchanged(read))
            }
            0..=2 => return Work::Balances((0..accounts).collect()),
            3 | 4 => {
                self.pairs.insert(client, (source, target));
                return Work::Balances(vec![source, target]);
            }
            5 if all > 0 => (all, Guard::All),
            _ => (some, Guard::More),
        };
        Work::Transfer { source, target, amount, guard }
    }
}
