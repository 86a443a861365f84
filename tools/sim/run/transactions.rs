//! The part of a run for its transactions, if it has any: funding the accounts, and the checks after healing.

use super::strong::AGAIN_US;
use super::{HEAL_US, Run};
use crate::transactions::{Asked, Decision, KEYSPACES, Mode, Told, Transactions, Work, leftover};
use gtstore_protocol::ring::KeyspaceSettings;

impl Run {
    /// Starts clients that will make `calls` in all, creates a second keyspace if they use one, and funds the bank
    /// accounts.
    pub(super) fn form_transactions(&mut self, calls: usize) {
        let (Some(transactions), Some(strong)) = (&mut self.transactions, &mut self.strong) else { return };
        strong.lapses.watch_all_shards();
        let (clients, second) =
            (transactions.add_clients(calls, &mut self.world), transactions.report.second);
        clients.iter().for_each(|&proc| self.start(proc));
        if let Some((n, durability)) = second {
            self.make_keyspace(clients[0], KEYSPACES[1], KeyspaceSettings::strong(n, durability));
        }
        self.insist(&Asked::Work(Work::Open, Mode::Run));
    }

    /// After the faults, commits or aborts the remaining prepared transactions. Then a read and a write of every key
    /// must succeed.
    pub(super) fn demand_transactions(&mut self) {
        let Some(Told::Listed(listed)) = self.insist(&Asked::List) else { return };
        for (id, _) in listed {
            let decision = self.transactions.as_mut().map_or(Decision::Abort, Transactions::decision);
            self.insist(&Asked::Decide(id, decision));
        }
        // Wait first, because the calls below would break locks that the nodes must break by themselves.
        self.await_cleanup(false);
        for asked in self.transactions.iter().flat_map(Transactions::last_calls).collect::<Vec<_>>() {
            if self.insist(&asked).is_none() {
                return;
            }
        }
        self.insist(&Asked::List);
    }

    /// Checks that the nodes release all keys of transactions by themselves, without any client call. After the final
    /// calls, the transactions' records must also be removed.
    pub(super) fn await_cleanup(&mut self, after_last_calls: bool) {
        let (Some(_), Some(strong)) = (&self.transactions, &self.strong) else { return };
        let (must_reap, until) = (after_last_calls && strong.must_reap(), self.world.now_us + HEAL_US);
        let flaws = |run: &Self| Vec::from_iter(leftover(&run.world, must_reap));
        self.await_mended(until, AGAIN_US, flaws).into_iter().for_each(|text| self.blame(text));
    }

    /// Repeats a call on the healed cluster until it is answered. If it never is, that is a violation even after faults
    /// beyond the guarantees.
    fn insist(&mut self, asked: &Asked) -> Option<Told> {
        let until = self.world.now_us + HEAL_US;
        while self.world.now_us < until {
            match self.call_alone(asked.clone())? {
                Told::Blocked(Some(id)) => {
                    self.blame(format!("after healing, {asked:?} is blocked by {id}, which was not listed"));
                    self.call_alone(Asked::Decide(id, Decision::Abort));
                }
                Told::Blocked(None) | Told::Rejected | Told::Failed | Told::Unknown => {}
                told @ (Told::Ran { .. } | Told::Decided(_) | Told::Listed(_)) => return Some(told),
            }
            self.pass(AGAIN_US);
        }
        self.broken.push(format!("in fair weather, no answer to {asked:?}"));
        None
    }

    /// Makes one call outside the workload, and waits for its outcome.
    fn call_alone(&mut self, asked: Asked) -> Option<Told> {
        let transactions = self.transactions.as_mut()?;
        let proc = transactions.clients().last()?;
        transactions.call(proc, asked, &mut self.world);
        while self.transactions.as_ref()?.is_calling() {
            self.step(false);
        }
        self.transactions.as_ref()?.last_told().cloned()
    }

    fn blame(&mut self, text: String) {
        if let Some(transactions) = &mut self.transactions {
            transactions.blame(self.world.now_us, text);
        }
    }
}
