//! Loads several sets of servers in turn, charges each turn its CPU time, and formats the results.
//!
//! ```text
//! load      | A 1 |  B 1  | A 2 |  B 2  | pause |
//! CPU of A  |    turn 1   |        turn 2       |
//! CPU of B        |    turn 1   |     turn 2    |
//! ```
//! A turn is charged until the same servers' next turn begins, so deferred syncs and compaction count.

use super::driver::{Outcome, Refusals};
use super::servers::Servers;
use comfy_table::{CellAlignment, Table, presets};
use std::time::Duration;

/// The pause before the first round and after the last. It exceeds the second between syncs of an `os` keyspace.
const PAUSE: Duration = Duration::from_millis(1100);

/// One turn of one set of servers.
pub struct Turn {
    pub outcome: Outcome,
    cpu_ns: u64,
}

/// All turns of one set of servers.
pub struct Turns(Vec<Turn>);

/// Calls `load` with each index of `servers` and each round. Round 0 warms up; rounds 1 to `rounds` are measured.
pub fn alternate(
    servers: &[&Servers],
    rounds: usize,
    mut load: impl FnMut(usize, usize) -> Result<Outcome, String>,
) -> Result<Vec<Turns>, String> {
    let mut order: Vec<_> = (0..servers.len()).collect();
    for &at in &order {
        load(at, 0)?;
    }
    std::thread::sleep(PAUSE);
    let mut clocks_ns = vec![Vec::new(); servers.len()];
    let mut outcomes = vec![Vec::new(); servers.len()];
    for round in 1..=rounds {
        for &at in &order {
            clocks_ns[at].push(servers[at].cpu_ns()?);
            outcomes[at].push(load(at, round)?);
        }
        // Vary which set follows which, but give none two turns in a row.
        order[1..].reverse();
    }
    std::thread::sleep(PAUSE);
    let mut all = Vec::new();
    for ((servers, mut clock_ns), outcomes) in servers.iter().zip(clocks_ns).zip(outcomes) {
        clock_ns.push(servers.cpu_ns()?);
        let used_ns = clock_ns.windows(2).map(|pair| pair[1].saturating_sub(pair[0]));
        all.push(Turns(used_ns.zip(outcomes).map(|(cpu_ns, outcome)| Turn { outcome, cpu_ns }).collect()));
    }
    Ok(all)
}

impl Turn {
    /// CPU time per successful operation.
    pub fn cpu_us(&self) -> f64 {
        self.cpu_ns as f64 / 1e3 / self.outcome.operations as f64
    }
}

impl Turns {
    pub fn median(&self, figure: fn(&Turn) -> f64) -> f64 {
        median(self.0.iter().map(figure).collect())
    }

    /// A figure as a multiple of `other`'s: the median of the rounds' ratios.
    pub fn median_ratio(&self, other: &Self, figure: fn(&Turn) -> f64) -> f64 {
        median(self.0.iter().zip(&other.0).map(|(own, other)| figure(own) / figure(other)).collect())
    }

    /// The ratio of CPU time over the whole run. Unlike a median, it includes work that falls into only a few rounds.
    pub fn total_ratio(&self, other: &Self) -> f64 {
        let mean_ns = |Self(turns): &Self| {
            let operations: u64 = turns.iter().map(|turn| turn.outcome.operations).sum();
            turns.iter().map(|turn| turn.cpu_ns).sum::<u64>() as f64 / operations as f64
        };
        mean_ns(self) / mean_ns(other)
    }

    /// The refused requests of all rounds, by reason.
    pub fn refused(&self) -> String {
        let mut sums = Refusals::new();
        for (reason, count) in self.0.iter().flat_map(|turn| &turn.outcome.refusals) {
            *sums.entry(reason.clone()).or_default() += count;
        }
        let sums: Vec<_> = sums.iter().map(|(reason, count)| format!("{count} {reason}")).collect();
        if sums.is_empty() { "0".to_owned() } else { sums.join(", ") }
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[(values.len() - 1) / 2].midpoint(values[values.len() / 2])
}

/// Prints a Markdown table under its title, and returns that text.
pub fn print_table(title: &str, heads: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN);
    table.set_header(heads).add_rows(rows);
    table.column_iter_mut().skip(1).for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    let text = format!("{title}\n\n{table}\n\n");
    print!("{text}");
    text
}
