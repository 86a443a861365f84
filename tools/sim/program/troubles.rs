//! `gtstore-sim --troubles`: one trouble in each seed, through which or after which requests must succeed.

use super::sweep::over_seeds;
use super::{Asked, journal};
use gtstore_sim::{run_trouble, trouble_journal};
use std::process::ExitCode;

/// Runs the seeds, and prints what each has broken.
pub(crate) fn sweep(asked: &Asked) -> ExitCode {
    if asked.verbose && (asked.follow.is_some() || asked.log.is_some()) {
        journal::tell(asked, asked.seeds.start, &trouble_journal(asked.seeds.start, asked.planted));
    }
    let swept = over_seeds(asked, |seed| run_trouble(seed, asked.planted).err().map(|broken| (seed, broken)));
    for (seed, broken) in &swept.failed {
        let mutant = asked.mutant.as_ref().map(|name| format!(" --mutant {name}")).unwrap_or_default();
        println!("seed {seed} FAILED:\n  {broken}\nreplay: gtstore-sim --troubles --seed {seed}{mutant}");
    }
    println!("{} seeds, {} failed", swept.done, swept.failed.len());
    swept.exit()
}
