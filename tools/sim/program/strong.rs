//! Prints what came of the strong keyspaces of a sweep.

use gtstore_sim::{Excuse, StrongReport};
use std::sync::{Mutex, PoisonError};

/// The reports of all runs that had one.
#[derive(Default)]
pub(crate) struct Totals(Mutex<Vec<StrongReport>>);

impl Totals {
    pub(crate) fn add(&self, report: &StrongReport) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(report.clone());
    }

    pub(crate) fn print(self) {
        let reports = self.0.into_inner().unwrap_or_else(PoisonError::into_inner);
        let sum = |of: fn(&StrongReport) -> usize| reports.iter().map(of).sum::<usize>();
        let excused =
            |why| reports.iter().flat_map(|report| &report.excused).filter(|&&one| one == why).count();
        if reports.is_empty() {
            return;
        }
        let (answered, calls) = (sum(|report| report.outcomes.0), sum(StrongReport::calls));
        println!("seeds with a strong keyspace: {}; {answered} of its {calls} calls answered", reports.len());
        println!(
            "{} histories of strong keys; excused in part: {} for a lost majority, {} for an unnoticed restore",
            sum(|report| report.keys),
            excused(Excuse::MajorityLost),
            excused(Excuse::RestoreUnnoticed),
        );
    }
}

pub(crate) fn print_one(report: &StrongReport) {
    let StrongReport { n, durability, clients, keys, outcomes: (answered, unknown, failed), .. } = report;
    println!("  strong keyspace: n {n}, {durability:?}, {clients} clients, {keys} keys");
    println!("  {} strong calls: {answered} answered, {unknown} unknown, {failed} failed", report.calls());
}
