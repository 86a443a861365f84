//! Tracks this load's writes, so that they can be verified at the end.
//!
//! Writes are numbered by their timestamps, and each key has a lower bound on the number of its value. Concurrent
//! writes to a key may finish in either order, so an acknowledged write replaces only those that finished before it
//! started. These are all below the *horizon*: the smallest number in flight at that time.

use std::collections::{BTreeMap, BTreeSet};

/// The outcomes of the writes so far.
#[derive(Debug, Default)]
pub struct Ledger {
    /// For each key, the smallest write number that its value may have.
    least: BTreeMap<u64, u64>,
    /// Writes whose outcome is not known. They may be applied at any time, or never.
    unsure: BTreeSet<u64>,
}

impl Ledger {
    /// Records an acknowledged write, with the horizon at its start.
    pub fn stored(&mut self, key: u64, horizon: u64) {
        let least = self.least.entry(key).or_default();
        *least = horizon.max(*least);
    }

    /// A write was not acknowledged.
    pub fn failed(&mut self, number: u64) {
        self.unsure.insert(number);
    }

    /// Whether a key may hold the value of write `number`, or for `None`, be absent.
    pub fn may_hold(&self, key: u64, number: Option<u64>) -> bool {
        let Some(&least) = self.least.get(&key) else { return true };
        number.is_some_and(|number| number >= least || self.unsure.contains(&number))
    }

    /// All keys with an acknowledged write.
    pub fn keys(&self) -> Vec<u64> {
        self.least.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acknowledged_write_must_be_there_or_a_later_one() {
        let mut ledger = Ledger::default();
        assert!(ledger.may_hold(1, None));
        ledger.stored(1, 100);
        assert!(!ledger.may_hold(1, None) && !ledger.may_hold(1, Some(99)));
        assert!(ledger.may_hold(1, Some(100)) && ledger.may_hold(1, Some(200)));
        ledger.stored(1, 50);
        assert!(!ledger.may_hold(1, Some(60)), "an answer that comes late takes nothing back");
        assert_eq!(ledger.keys(), [1]);
    }

    #[test]
    fn a_write_of_unknown_outcome_may_be_applied_late() {
        let mut ledger = Ledger::default();
        ledger.failed(90);
        ledger.stored(1, 100);
        assert!(ledger.may_hold(1, Some(90)) && !ledger.may_hold(1, Some(91)));
    }
}
