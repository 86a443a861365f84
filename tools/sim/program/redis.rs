//! `gtstore-sim --redis`: Redis commands under faults, seed by seed.

use super::Asked;
use super::sweep::over_seeds;
use gtstore_sim::run_redis;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Runs the seeds, and prints what each has broken.
pub(crate) fn sweep(asked: &Asked) -> ExitCode {
    let sums: [AtomicUsize; 3] = Default::default();
    let swept = over_seeds(asked, |seed| {
        let report = run_redis(seed, asked.ops, asked.planted);
        for (sum, count) in sums.iter().zip(<[usize; 3]>::from(report.outcomes)) {
            sum.fetch_add(count, Ordering::Relaxed);
        }
        (!report.broken.is_empty()).then_some((seed, report.broken))
    });
    for (seed, broken) in &swept.failed {
        let mutant = asked.mutant.as_ref().map(|name| format!(" --mutant {name}")).unwrap_or_default();
        println!("seed {seed} FAILED:\n  {}", broken.join("\n  "));
        println!("replay: gtstore-sim --redis --seed {seed} --ops {}{mutant}", asked.ops);
    }
    let [answered, failed, unknown] = sums.map(AtomicUsize::into_inner);
    println!(
        "{} seeds, {} failed; commands: {answered} answered, {failed} failed, {unknown} unknown",
        swept.done,
        swept.failed.len()
    );
    swept.exit()
}
