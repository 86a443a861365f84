//! `gtstore-sim --scale`: the traffic of large clusters, idle and during membership changes.

use super::Asked;
use getopts::Matches;
use gtstore_sim::scale::{Cost, DEATH_MS_MAX, RATE_MAX, Stage, measure};

/// The default number of sectors.
const SECTORS: u16 = 1024;

/// Parses the cluster sizes.
pub(crate) fn sizes(matches: &Matches) -> Result<Vec<usize>, String> {
    let text = matches.opt_str("scale").unwrap_or_default();
    let size = |part: &str| part.parse().ok().filter(|nodes| (5..=1000).contains(nodes));
    let sizes: Option<Vec<usize>> = text.split(',').map(size).collect();
    sizes.ok_or_else(|| format!("--scale takes numbers from 5 to 1000, as 30,300, not {text:?}"))
}

/// Measures each size and prints a row per stage. Returns whether all stages have finished within the bounds.
pub(crate) fn run(asked: &Asked, sizes: &[usize]) -> bool {
    println!(
        "A node's part: messages, and KiB with their headers; of which tables. {SECTORS} sectors, 3 copies.\n"
    );
    println!(
        "{:>5}  {:<24} {:>8} {:>7} {:>9} {:>9} {:>9} {:>12}",
        "nodes", "what goes on", "seconds", "epochs", "messages", "KiB", "of tables", "manager, KiB"
    );
    let mut costs = Vec::new();
    for &nodes in sizes {
        for seed in asked.seeds.clone() {
            match measure(seed, nodes, SECTORS, asked.planted) {
                Ok(cost) => {
                    cost.stages.iter().for_each(|stage| print(nodes, stage));
                    costs.push((nodes, cost));
                }
                Err(text) => {
                    println!("FAILED, {nodes} nodes, seed {seed}: {text}");
                    return false;
                }
            }
        }
    }
    print_summary(&costs);
    costs.iter().all(|(_, cost)| cost.is_within_bounds())
}

fn print_summary(costs: &[(usize, Cost)]) {
    println!("\nA node at rest, with a strong keyspace; and the time until all know of a silent death.\n");
    println!("nodes  messages/s  at most  sockets  at most  death, s");
    for (nodes, cost @ Cost { rate, sockets, death_ms, .. }) in costs {
        let death = *death_ms as f64 / 1000.0;
        println!("{nodes:>5} {:>11} {:>8} {:>8} {:>8} {death:>9.1}", rate.0, rate.1, sockets.0, sockets.1);
        if !cost.is_within_bounds() {
            println!("FAILED: the bounds are {RATE_MAX} messages a second, and {DEATH_MS_MAX} ms");
        }
    }
}

fn print(nodes: usize, stage: &Stage) {
    let kib = |bytes: u64| bytes as f64 / 1024.0;
    println!(
        "{nodes:>5}  {:<24} {:>8.1} {:>7} {:>9} {:>9.0} {:>9.0} {:>12.0}",
        stage.name,
        stage.ms as f64 / 1000.0,
        stage.epochs,
        stage.messages / stage.nodes,
        kib(stage.bytes / stage.nodes),
        kib(stage.table_bytes / stage.nodes),
        kib(stage.manager_bytes),
    );
}
