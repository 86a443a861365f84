//! Prints what came of the transactions of a sweep.

use gtstore_sim::{Excuse, TransactionReport};
use std::sync::{Mutex, PoisonError};

/// The reports of all runs that had transactions.
#[derive(Default)]
pub(crate) struct Totals(Mutex<Vec<TransactionReport>>);

impl Totals {
    pub(crate) fn add(&self, report: &TransactionReport) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(report.clone());
    }

    pub(crate) fn print(self) {
        let reports = self.0.into_inner().unwrap_or_else(PoisonError::into_inner);
        let sum = |of: fn(&TransactionReport) -> usize| reports.iter().map(of).sum::<usize>();
        let causes =
            reports.iter().filter(|report| !report.excused.is_empty()).filter_map(|report| report.lapse);
        let excused = |why| causes.clone().filter(|lapse| lapse.1 == why).count();
        if reports.is_empty() {
            return;
        }
        println!(
            "seeds with transactions: {}; {} of their {} calls answered, {} transactions committed, {} prepared",
            reports.len(),
            sum(|report| report.outcomes.0),
            sum(TransactionReport::calls),
            sum(|report| report.committed),
            sum(|report| report.prepared),
        );
        println!(
            "{} of them had a lapse; excused from then on: {} for a lost majority, {} for an unnoticed restore",
            sum(|report| usize::from(report.lapse.is_some())),
            excused(Excuse::MajorityLost),
            excused(Excuse::RestoreUnnoticed),
        );
    }
}

pub(crate) fn print_one(report: &TransactionReport) {
    let TransactionReport { clients, keys: (lists, accounts), committed, prepared, blocked, .. } = report;
    let (answered, unknown, failed) = report.outcomes;
    let second = report.second.map(|(n, durability)| format!("; second keyspace: n {n}, {durability:?}"));
    println!(
        "  transactions: {clients} clients, {lists} lists, {accounts} accounts{}",
        second.unwrap_or_default()
    );
    println!("  {} calls of theirs: {answered} answered, {unknown} unknown, {failed} failed", report.calls());
    println!("  {committed} committed, {prepared} prepared, {blocked} blocked");
    if let Some((from_us, why)) = report.lapse {
        println!("  first lapse at {from_us} us: {why:?}");
    }
    report.excused.iter().for_each(|text| println!("  excused: {text}"));
}
