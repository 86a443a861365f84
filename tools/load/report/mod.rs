//! Reports a load: its settings, its progress and its result.
//!
//! This file renders text, `saved` the machine-readable formats, and `page` HTML with charts. Tables are built as a
//! [`Grid`] first.

mod page;
mod saved;

use crate::cluster::Cluster;
use crate::options::{Routing, Settings, Until};
use crate::stats::{Kind, Second, Stats, Times};
use comfy_table::{CellAlignment, Table};
use gtstore_protocol::ring::KeyspaceSettings;
use hdrhistogram::Histogram;
pub use saved::{check, json, save};

/// Columns of a histogram: the head of the table, the name in JSON, and the quantile.
pub const QUANTILES: [(&str, &str, f64); 6] = [
    ("p50 ms", "p50_us", 0.5),
    ("p90 ms", "p90_us", 0.9),
    ("p99 ms", "p99_us", 0.99),
    ("p99.9 ms", "p999_us", 0.999),
    ("p99.99 ms", "p9999_us", 0.9999),
    ("max ms", "max_us", 1.0),
];
/// Above this CPU utilisation, the generator itself may be the bottleneck.
const BUSY_MAX: f64 = 0.9;

/// The results of all stages.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The description from [`head`].
    pub head: String,
    pub fill: Option<Stats>,
    /// The statistics of the load itself: one run, or one for each rate.
    pub runs: Vec<Stats>,
    pub read_back: Option<Stats>,
    /// Number of keys to verify.
    pub written: u64,
    /// Whether a signal ended the load early.
    pub is_cut: bool,
}

impl Outcome {
    /// Errors of all stretches.
    pub fn errors(&self) -> u64 {
        self.fill.iter().chain(&self.runs).chain(&self.read_back).map(Stats::errors).sum()
    }
}

/// Describes the load in one line, with the settings needed to repeat it.
pub fn head(settings: &Settings, cluster: &Cluster, keyspace: &KeyspaceSettings) -> String {
    let (KeyspaceSettings { n, durability, .. }, (r, w)) = (keyspace, settings.quorums(keyspace));
    let is_strong = cluster.table.keyspace(&settings.keyspace).is_some_and(|(id, _)| id.is_strong());
    let mix = settings.mix.iter().filter(|part| part.1 > 0.0);
    let mix: Vec<_> = mix.map(|(kind, share)| format!("{:.0} % {}s", share * 100.0, kind.name())).collect();
    let (low, high) = settings.value_bytes;
    format!(
        "{} nodes, keyspace {} ({}n {n}, r {r}, w {w}{}, {durability}); {} connections x {}, {}; \
         {}, {}{}, {} keys ({}), values of {} bytes, seed {}",
        cluster.targets(settings.routing).len(),
        name_of(&settings.keyspace),
        if is_strong { "strong, " } else { "" },
        if settings.strict { ", strict" } else { "" },
        settings.conns,
        settings.pipeline,
        routing(settings),
        match settings.until {
            Until::Ops(ops) => format!("{ops} operations"),
            Until::Elapsed(duration) => format!("{} s", duration.as_secs_f64()),
        },
        mix.join(", "),
        settings.txn_keys.map(|keys| format!(", each a transaction of {keys} keys")).unwrap_or_default(),
        settings.keys,
        settings.spread.name(),
        if low == high { low.to_string() } else { format!("{low} to {high}") },
        settings.seed,
    )
}

/// The progress line for the last second.
pub fn line(second: &Second, (up, all): (usize, usize)) -> String {
    let time = |us| if second.ops_per_second > 0.0 { ms(us) } else { "-".to_owned() };
    format!(
        "{:>6.1} s {:>9.0} ops/s   p50 {:>8} ms   p99 {:>8} ms   errors {}   connected {up}/{all}",
        second.at,
        second.ops_per_second,
        time(second.p50_us),
        time(second.p99_us),
        second.errors,
    )
}

/// The result as human-readable text.
pub fn text(outcome: &Outcome) -> String {
    let mut parts = Vec::new();
    if outcome.is_cut {
        parts.push("ended early, by a signal\n".to_owned());
    }
    if let Some(fill) = &outcome.fill {
        parts.push(format!("fill: {}", summary(fill)));
        parts.extend(errors(fill).map(|grid| grid.text()));
    }
    if let [run] = outcome.runs.as_slice() {
        parts.push(summary(run));
        parts.push(operations(run).text());
        parts.extend(notes(run));
        parts.extend(errors(run).map(|grid| grid.text()));
    } else if !outcome.runs.is_empty() {
        parts.push(sweep(&outcome.runs).text());
        parts.push("Latency counts from when an operation was due.\n".to_owned());
        let busiest = outcome.runs.iter().map(|run| run.own_cost().1).fold(0.0, f64::max);
        parts.extend(too_busy(busiest));
    }
    if let Some(read_back) = &outcome.read_back {
        let (right, lost) = (read_back.right(), read_back.losses());
        // Compute the number of unread keys by subtraction. The error count would miss some, because reads are never
        // started while no node is reachable.
        let unread = match outcome.written.saturating_sub(right + lost) {
            0 => String::new(),
            unread => format!(", {unread} could not be read"),
        };
        parts.push(format!("read back: {right} keys hold what was written, {lost} do not{unread}\n"));
        parts.extend(self::errors(read_back).map(|grid| grid.text()));
    }
    parts.join("\n").trim_end().to_owned()
}

fn summary(stats: &Stats) -> String {
    let ops = stats.right();
    let (per_second, seconds, errors) = (stats.per_second(ops), stats.seconds(), stats.errors());
    format!("{per_second:.0} ops/s: {ops} operations in {seconds:.1} s, {errors} errors\n")
}

/// Notes that help to interpret the results.
fn notes(stats: &Stats) -> Vec<String> {
    let mut notes = Vec::new();
    let mut note = |count: u64, what: &str| {
        if count > 0 {
            notes.push(format!("{count} {what}\n"));
        }
    };
    note(stats.missing, "of the reads found nothing");
    note(stats.asked_again, "were asked again elsewhere, their connection being lost or silent");
    note(stats.not_begun, "operations were due, but had not started when the run ended");
    if stats.rate.is_some() {
        let text = "Latency counts from when an operation was due, and service time from when it was sent.\n";
        notes.push(text.to_owned());
    }
    let (cpu_us, busy) = stats.own_cost();
    if cpu_us > 0.0 && stats.right() > 0 {
        notes.push(format!(
            "The generator took {cpu_us:.1} us of CPU time per operation, and was busy for {:.0} % of the time\n",
            busy * 100.0
        ));
    }
    notes.extend(too_busy(busy));
    notes
}

fn too_busy(busy: f64) -> Option<String> {
    let text = "The generator was saturated: it may be the bottleneck, not the cluster\n";
    (busy > BUSY_MAX).then(|| text.to_owned())
}

/// A row for each kind of operation, plus one for its service time in an open loop.
fn operations(stats: &Stats) -> Grid {
    let heads = ["operation", "count", "ops/s", "errors"].into_iter().chain(QUANTILES.map(|column| column.0));
    let mut grid = Grid::new(heads);
    for Kind { name, times: Times { response, service }, errors } in stats.kinds().filter(Kind::is_met) {
        let count = response.len();
        let rate = format!("{:.0}", stats.per_second(count));
        let row = vec![name.to_owned(), count.to_string(), rate, errors.to_string()];
        grid.rows.push([row, quantiles(response)].concat());
        if !service.is_empty() {
            let row = vec!["  service".to_owned(), String::new(), String::new(), String::new()];
            grid.rows.push([row, quantiles(service)].concat());
        }
    }
    grid
}

/// A row for each rate.
fn sweep(runs: &[Stats]) -> Grid {
    let heads = ["rate", "ops/s", "errors", "not begun"].into_iter().chain(QUANTILES.map(|column| column.0));
    let mut grid = Grid::new(heads);
    for run in runs {
        let rate = run.rate.unwrap_or_default().to_string();
        let reached = format!("{:.0}", run.per_second(run.right()));
        let row = vec![rate, reached, run.errors().to_string(), run.not_begun.to_string()];
        grid.rows.push([row, quantiles(&run.all)].concat());
    }
    grid
}

/// A row for each kind of error, if there was any.
fn errors(stats: &Stats) -> Option<Grid> {
    let kinds: Vec<_> = stats.kinds().enumerate().filter(|(_, kind)| kind.errors > 0).collect();
    let names = kinds.iter().map(|(_, kind)| kind.name);
    let heads = ["errors"].into_iter().chain(names).chain(["first s", "last s"]);
    let mut grid = Grid::new(heads);
    for (name, count) in stats.troubles() {
        let at = |us: u64| format!("{:.3}", us as f64 / 1e6);
        let mut row = vec![name.replace('_', " ")];
        row.extend(kinds.iter().filter_map(|(place, _)| count.ops.get(*place)).map(u64::to_string));
        row.extend([at(count.first_us), at(count.last_us)]);
        grid.rows.push(row);
    }
    (!grid.rows.is_empty()).then_some(grid)
}

fn quantiles(took: &Histogram<u64>) -> Vec<String> {
    QUANTILES.iter().map(|column| ms(took.value_at_quantile(column.2))).collect()
}

fn name_of(keyspace: &str) -> &str {
    if keyspace.is_empty() { gtstore_protocol::ring::Keyspace::DEFAULT } else { keyspace }
}

fn routing(settings: &Settings) -> &'static str {
    match settings.routing {
        Routing::Forwarder => "forwarder",
        Routing::Direct => "direct",
    }
}

fn ms(us: u64) -> String {
    format!("{:.3}", us as f64 / 1e3)
}

/// A table with names in the first column and numbers in the others.
#[derive(Debug)]
pub struct Grid {
    heads: Vec<String>,
    /// Each row has one cell per heading.
    pub rows: Vec<Vec<String>>,
}

impl Grid {
    /// An empty table with these headings.
    pub fn new(heads: impl IntoIterator<Item: Into<String>>) -> Self {
        Self { heads: heads.into_iter().map(Into::into).collect(), rows: Vec::new() }
    }

    /// Renders the table without borders, with numbers right-aligned.
    pub fn text(&self) -> String {
        let mut table = Table::new();
        table.load_style(comfy_table::presets::NOTHING);
        table.set_header(self.heads.clone());
        for column in table.column_iter_mut().skip(1) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        table.add_rows(self.rows.clone());
        table.lines().map(|line| line.trim_end().to_owned() + "\n").collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::{Done, Trouble};
    use crate::workload::OpKind;
    use gtstore_protocol::types::Instant;

    /// A get that found nothing, a put, and a put that failed.
    pub fn run(rate: Option<u64>) -> Stats {
        let mut stats = Stats::new(Instant(0), rate).unwrap();
        let at = |us| (Instant(us), Instant(us));
        stats.record(Instant(500_000), OpKind::Get, at(499_000), Done::Missing);
        stats.record(Instant(1_000_000), OpKind::Put, at(998_000), Done::Right);
        stats.record(Instant(1_500_000), OpKind::Put, at(0), Done::Failed(Trouble::NoQuorum));
        stats.end(Instant(2_000_000), 1_900_000);
        stats
    }

    fn outcome(runs: Vec<Stats>) -> Outcome {
        Outcome {
            head: "what <was> done".to_owned(),
            fill: None,
            runs,
            written: 0,
            read_back: None,
            is_cut: false,
        }
    }

    fn row<'a>(text: &'a str, name: &str) -> Vec<&'a str> {
        let line = text.lines().find(|line| line.trim_start().starts_with(name)).unwrap();
        line.split_whitespace().collect()
    }

    #[test]
    fn the_text_tells_rate_times_and_errors() {
        let text = text(&outcome(vec![run(None)]));
        assert!(text.starts_with("2 ops/s: 2 operations in 1.0 s, 1 errors\n"), "{text}");
        let times = ["1.000"; 6];
        assert_eq!(row(&text, "get "), [&["get", "1", "1", "0"], &times[..]].concat());
        assert_eq!(row(&text, "errors "), ["errors", "put", "first", "s", "last", "s"]);
        assert_eq!(row(&text, "no quorum"), ["no", "quorum", "1", "1.500", "1.500"]);
        assert!(text.contains("1 of the reads found nothing"));
        assert!(text.contains("it may be the bottleneck"), "it was busy for 95 % of the time");
    }

    #[test]
    fn a_sweep_has_a_row_for_each_rate() {
        let text = text(&outcome(vec![run(Some(7)), run(Some(9))]));
        assert_eq!(row(&text, "7 ")[..5], ["7", "2", "1", "0", "1.000"]);
        assert_eq!(row(&text, "9 ").len(), 10);
    }

    #[test]
    fn the_live_line_tells_the_last_second() {
        let second = Second { at: 2.0, ops_per_second: 2.0, p50_us: 1000, p99_us: 2000, errors: 1 };
        let text = line(&second, (3, 4));
        for part in ["2.0 s", "2 ops/s", "p50    1.000 ms", "errors 1", "connected 3/4"] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn the_page_stands_alone_and_escapes_what_it_is_told() {
        for runs in [vec![run(None)], vec![run(Some(7)), run(Some(9))]] {
            let page = page::page(&outcome(runs));
            assert!(page.contains("what &lt;was&gt; done") && page.contains("<polyline"));
            let links = page.replace("http://www.w3.org/2000/svg", "");
            assert!(!links.contains("://") && !links.contains("<script") && !links.contains("src="));
        }
    }
}
