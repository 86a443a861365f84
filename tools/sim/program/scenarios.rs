//! `gtstore-sim --erase`, `--users` and `--rights`: scenarios with seeds of their own.

use super::Asked;
use super::sweep::over_seeds;
use gtstore_protocol::mutant::Planted;
use std::process::ExitCode;

/// Runs the seeds of the scenario that `flag` selects, and prints what each has broken.
pub(crate) fn sweep(asked: &Asked, flag: &str, run: fn(u64, Planted) -> Result<(), String>) -> ExitCode {
    let swept = over_seeds(asked, |seed| run(seed, asked.planted).err().map(|broken| (seed, broken)));
    for (seed, broken) in &swept.failed {
        let mutant = asked.mutant.as_ref().map(|name| format!(" --mutant {name}")).unwrap_or_default();
        println!("seed {seed} FAILED:\n  {broken}\nreplay: gtstore-sim --{flag} --seed {seed}{mutant}");
    }
    println!("{} seeds, {} failed", swept.done, swept.failed.len());
    swept.exit()
}
