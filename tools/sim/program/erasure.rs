//! `gtstore-sim --erase`: an erasure under faults in each seed, after which the disks are searched.

use super::Asked;
use super::sweep::over_seeds;
use gtstore::sim::run_erasure;
use std::process::ExitCode;

/// Runs the seeds, and prints what each has broken.
pub(crate) fn sweep(asked: &Asked) -> ExitCode {
    let swept = over_seeds(asked, |seed| run_erasure(seed, asked.planted).err().map(|broken| (seed, broken)));
    for (seed, broken) in &swept.failed {
        let mutant = asked.mutant.as_ref().map(|name| format!(" --mutant {name}")).unwrap_or_default();
        println!("seed {seed} FAILED:\n  {broken}\nreplay: gtstore-sim --erase --seed {seed}{mutant}");
    }
    println!("{} seeds, {} failed", swept.done, swept.failed.len());
    swept.exit()
}
