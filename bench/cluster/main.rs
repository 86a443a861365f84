//! Measures 200,000 operations, half of them gets, on 7 nodes with 1, 3 and 5 replicas, and the distribution of 100,000
//! keys over the nodes.
//!
//! `bench/cluster.sh` builds and runs it. It starts clusters with `gtstore dev` on free ports, loads them with
//! `gtstore-load`, and stops them. Everything shares one machine, so it also reports the nodes' total CPU time per
//! operation, which is less sensitive to other work than throughput. Replica counts alternate, and the median round is
//! reported.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a bench tells how it went")]

#[path = "../../tools/load/chart.rs"]
mod chart;
mod cluster;

use chart::{Bar, bars, grouped};
use cluster::{Cluster, Run};
use comfy_table::{CellAlignment, Table, presets};
use getopts::{Matches, Options};
use gtstore_server::args::{self, Program, value};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const NODES: usize = 7;
/// Copies of each key.
const COPIES: [usize; 3] = [1, 3, 5];

/// The parsed command line.
struct Asked {
    keys: u64,
    ops: u64,
    conns: u64,
    pipeline: u64,
    rounds: usize,
    charts: Option<PathBuf>,
}

fn main() -> ExitCode {
    let mut program = program();
    let matches = match program.parse(&args::of_process()) {
        Ok(matches) => matches,
        Err(code) => return code,
    };
    let asked = match asked(&matches) {
        Ok(asked) => asked,
        Err(text) => return program.usage_error(&text),
    };
    match experiment(&asked) {
        Ok(()) => ExitCode::SUCCESS,
        Err(text) => {
            eprintln!("bench-cluster: {text}");
            ExitCode::FAILURE
        }
    }
}

fn program() -> Program {
    let mut options = Options::new();
    options
        .optopt("", "keys", "keys that are filled first (100000)", "K")
        .optopt("", "ops", "operations of each run, half of them gets (200000)", "N")
        .optopt("c", "conns", "connections (50)", "C")
        .optopt("p", "pipeline", "requests in flight on each (64)", "P")
        .optopt("", "rounds", "runs for each number of copies, of which the median counts (3)", "N")
        .optopt("", "charts", "write charts there, as SVG", "DIR");
    Program {
        name: "bench-cluster",
        summary: "200,000 operations on 7 nodes with 1, 3 and 5 copies, and the spread of 100,000 keys.",
        examples: &[("bench/cluster.sh --rounds 1", "builds, and runs each number of copies once")],
        options,
    }
}

fn asked(matches: &Matches) -> Result<Asked, String> {
    let asked = Asked {
        keys: value(matches, "keys", 100_000)?,
        ops: value(matches, "ops", 200_000)?,
        conns: value(matches, "conns", 50)?,
        pipeline: value(matches, "pipeline", 64)?,
        rounds: value(matches, "rounds", 3)?,
        charts: matches.opt_str("charts").map(PathBuf::from),
    };
    if asked.rounds == 0 { Err("--rounds is 1 or more".to_owned()) } else { Ok(asked) }
}

fn experiment(asked: &Asked) -> Result<(), String> {
    let mut runs = COPIES.map(|_| Vec::new());
    let mut spread = Vec::new();
    for round in 1..=asked.rounds {
        for (copies, runs) in COPIES.iter().zip(&mut runs) {
            eprintln!("round {round} of {}: {copies} copies", asked.rounds);
            let cluster = Cluster::start(NODES, *copies)?;
            let filled = cluster.fill(asked.keys)?;
            if *copies == 1 {
                spread = cluster.keys_by_node(filled)?;
            }
            runs.push(cluster.run(asked.keys, asked.ops, asked.conns, asked.pipeline)?);
        }
    }
    let medians: Vec<Run> = runs.into_iter().map(median).collect();
    let Asked { ops, conns, pipeline, .. } = asked;
    println!(
        "{ops} operations, half gets, {conns} connections x {pipeline}, {NODES} nodes, R and W a majority\n"
    );
    println!("{}\n", speed_table(&medians));
    println!("{}", spread_table(&spread));
    let Some(folder) = &asked.charts else { return Ok(()) };
    save(folder, "speed.svg", &speed_chart(&medians))?;
    save(folder, "keys.svg", &spread_chart(&spread))
}

/// The run with the median throughput.
fn median(mut runs: Vec<Run>) -> Run {
    runs.sort_by(|a, b| a.ops_per_second.total_cmp(&b.ops_per_second));
    runs.swap_remove(runs.len() / 2)
}

fn speed_table(runs: &[Run]) -> Table {
    let mut table =
        table(vec!["copies", "ops/s", "errors", "CPU us/op", "get p50 ms", "p99 ms", "put p50 ms", "p99 ms"]);
    for (copies, run) in COPIES.iter().zip(runs) {
        let ms = |us: f64| format!("{:.2}", us / 1e3);
        table.add_row(vec![
            copies.to_string(),
            grouped(run.ops_per_second),
            grouped(run.errors),
            format!("{:.1}", run.cpu_us_per_op),
            ms(run.get_us.0),
            ms(run.get_us.1),
            ms(run.put_us.0),
            ms(run.put_us.1),
        ]);
    }
    table
}

fn total(spread: &[(u64, u64)]) -> f64 {
    spread.iter().map(|node| node.1 as f64).sum()
}

fn spread_table(spread: &[(u64, u64)]) -> Table {
    let mut table = table(vec!["node", "keys", "% of the mean"]);
    for &(node, keys) in spread {
        let share = keys as f64 * 100.0 * spread.len() as f64 / total(spread);
        table.add_row(vec![node.to_string(), grouped(keys as f64), format!("{share:.1}")]);
    }
    table
}

/// A table in Markdown style, for `bench/README.md`.
fn table(heads: Vec<&str>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN);
    table.set_header(heads);
    table.column_iter_mut().for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    table
}

fn speed_chart(runs: &[Run]) -> String {
    let bar = |(copies, run): (&usize, &Run)| Bar {
        name: format!("{copies} of each key"),
        value: run.ops_per_second,
        label: grouped(run.ops_per_second),
        series: 0,
    };
    bars("Operations a second, by copies", &[], &COPIES.iter().zip(runs).map(bar).collect::<Vec<_>>())
}

fn spread_chart(spread: &[(u64, u64)]) -> String {
    let bar = |&(node, keys): &(u64, u64)| Bar {
        name: format!("node {node}"),
        value: keys as f64,
        label: grouped(keys as f64),
        series: 0,
    };
    bars(
        &format!("{} keys on {NODES} nodes", grouped(total(spread))),
        &[],
        &spread.iter().map(bar).collect::<Vec<_>>(),
    )
}

fn save(folder: &Path, name: &str, text: &str) -> Result<(), String> {
    let path = folder.join(name);
    std::fs::write(&path, text).map_err(|error| format!("cannot write '{}': {error}", path.display()))
}
