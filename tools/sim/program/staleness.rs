//! `gtstore-sim --staleness`: how soon reads see an acknowledged write, on the simulated cluster and
//! by a Monte Carlo of the same messages.

use super::Asked;
use super::sweep::over_seeds;
use gtstore_sim::staleness::{Cell, Model, N, Share, Staleness, TIMES_MS};
use std::ops::Range;

/// The number of trials of each kind that one seed runs.
const TRIALS: u64 = 250;
/// The default seeds: 10,000 trials of each kind, so that the worst standard
/// deviation is a quarter of [`TOLERANCE`].
pub(crate) const SEEDS: Range<u64> = 0..40;
/// The largest allowed difference between the probability measured on the cluster and that of the Monte Carlo model.
const TOLERANCE: f64 = 0.02;
/// The largest allowed difference between the Monte Carlo model, run with the published message pattern, and the
/// published probabilities, which have two or three digits.
const OF_PAPER: f64 = 0.01;

/// Measures, prints the tables and any failures, and returns whether there were none.
pub(crate) fn sweep(asked: &Asked) -> bool {
    let swept = over_seeds(asked, |seed| Staleness::measure(seed, TRIALS, asked.planted), |_| false);
    println!(
        "Probability that a read sees a write, t after its acknowledgement, with {N} copies.\n\
         On the left the simulated cluster ({} reads each), on the right the Monte Carlo.\n\
         1 is every single read. Writer and reader each talk to one of the owners, at random.\n",
        swept.reports.len() as u64 * TRIALS
    );
    let mut all = Staleness::default();
    swept.reports.into_values().for_each(|one| all.add(one));
    Model::ALL.into_iter().for_each(|model| print_model(model, &all));
    print_paper(&all.paper);
    if let Some(cell) = all.furthest() {
        let (trial, difference) = (cell.trial, cell.difference());
        println!(
            "cluster and Monte Carlo differ by {difference:.4} at most ({}, R {}, W {}, {} ms); {TOLERANCE} is \
             allowed",
            cell.model.name(),
            trial.r,
            trial.w,
            trial.t_ms
        );
    }
    let faults = all.faults(TOLERANCE, OF_PAPER);
    faults.iter().for_each(|fault| println!("FAILED: {fault}"));
    let again = asked.command(&format!("--staleness --seeds {:?}", asked.seeds));
    println!("again: {again}  ({:.1} s on {} threads)", swept.seconds, asked.threads);
    faults.is_empty()
}

fn print_model(model: Model, all: &Staleness) {
    let mut heading = format!("{:<9}", model.name());
    TIMES_MS.iter().for_each(|ms| heading += &format!("   {:^15}", format!("t = {ms} ms")));
    println!("{}", heading.trim_end());
    for row in all.cells.iter().filter(|cell| cell.model == model).collect::<Vec<_>>().chunks(TIMES_MS.len())
    {
        let Some(first) = row.first() else { continue };
        let shares = row.iter().map(|cell| pair(cell)).collect::<String>();
        println!("R {} W {}  {shares}", first.trial.r, first.trial.w);
    }
    println!();
}

fn pair(cell: &Cell) -> String {
    format!("   {:>7} {:>7}", text(cell.cluster), text(cell.computed))
}

/// Formats a share with four decimals. A plain "1" means that no read was stale.
fn text(share: Share) -> String {
    if share.is_whole() { "1".to_owned() } else { format!("{:.4}", share.ratio()) }
}

fn print_paper(paper: &[(Model, Share)]) {
    let figures: Vec<String> = paper
        .iter()
        .map(|(model, share)| format!("{} {:.3} ({})", model.name(), share.ratio(), model.told_by_paper()))
        .collect();
    println!(
        "the paper's own pattern (coordinator no owner, reads sent to all) by this Monte Carlo, and in\n\
         parentheses by the paper, R 1, W 1, t = 0: {}",
        figures.join(", ")
    );
}
