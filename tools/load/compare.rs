//! `gtstore-load compare`: results that `--json` has saved, side by side.

use crate::options::{NAME, usage_error};
use crate::report::{Grid, QUANTILES};
use crate::workload::OpKind;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::process::ExitCode;

/// Largest file that is read, in bytes. A result has about 80 bytes for each second of its run, so this allows for two
/// days.
const RESULT_BYTES_MAX: u64 = 16 << 20;

const HELP: &str = "\
Usage: gtstore-load compare A.json B.json [...]

Sets results side by side that gtstore-load --json has saved: each figure with its ratio to
that of the first file, then the settings that differ.";

/// Compares the files named by these arguments.
pub fn run(files: &[String]) -> ExitCode {
    if files.iter().any(|file| file == "--help" || file == "-h") {
        let _ = writeln!(io::stdout(), "{HELP}");
        return ExitCode::SUCCESS;
    }
    if files.len() < 2 || files.iter().any(|file| file.starts_with('-')) {
        return usage_error("'compare' takes the names of two or more files that --json has saved");
    }
    let results: Result<Vec<_>, _> = files.iter().map(|file| read(file)).collect();
    match results {
        Ok(results) => {
            // A closed pipe is not an error.
            let _ = writeln!(io::stdout(), "{}", compare(files, &results).trim_end());
            ExitCode::SUCCESS
        }
        Err(text) => {
            crate::say(format_args!("{NAME}: {text}"));
            ExitCode::FAILURE
        }
    }
}

fn read(file: &str) -> Result<Value, String> {
    let mut text = Vec::new();
    File::open(file)
        .and_then(|opened| opened.take(RESULT_BYTES_MAX + 1).read_to_end(&mut text))
        .map_err(|error| format!("cannot read '{file}': {error}"))?;
    if text.len() as u64 > RESULT_BYTES_MAX {
        return Err(format!("'{file}' is over the limit of {RESULT_BYTES_MAX} bytes for a saved result"));
    }
    let told: Value =
        serde_json::from_slice(&text).map_err(|error| format!("'{file}' is not JSON: {error}"))?;
    if told.get("settings").is_none() {
        return Err(format!("'{file}' is no result that gtstore-load has saved"));
    }
    Ok(told)
}

/// Formats the metrics with their ratios to the first file's, then the settings that differ and may explain them.
fn compare(files: &[String], results: &[Value]) -> String {
    let mut heads = vec![String::new()];
    for (at, file) in files.iter().enumerate() {
        heads.push(file.clone());
        heads.extend((at > 0).then(|| "ratio".to_owned()));
    }
    let mut grid = Grid::new(heads);
    let rates: BTreeSet<u64> = results.iter().flat_map(runs).map(|run| run.0).collect();
    for rate in rates {
        let found = |result| runs(result).into_iter().find(|run| run.0 == rate).map(|run| run.1);
        let runs: Vec<Option<&Value>> = results.iter().map(found).collect();
        let mut add = |name: &str, path: &str, shown: fn(f64) -> String| {
            let values = runs.iter().map(|run| run.and_then(|run| run.pointer(path)).and_then(Value::as_f64));
            grid.rows.extend(row(format!("{}{name}", prefix(rate)), &values.collect::<Vec<_>>(), shown));
        };
        if rate == 0 {
            add("rate", "/rate", |value| format!("{value:.0}"));
        }
        add("ops/s", "/ops_per_second", |value| format!("{value:.0}"));
        add("errors", "/error_count", |value| format!("{value:.0}"));
        add("generator's CPU us", "/generator/cpu_us_per_operation", |us| format!("{us:.1}"));
        for (_, kind) in OpKind::ALL {
            for (head, name, _) in QUANTILES {
                add(&format!("{kind} {head}"), &format!("/{kind}/{name}"), time);
            }
        }
    }
    let mut text = grid.text();
    for name in differing(results) {
        let values = results.iter().map(|result| setting(result, name).to_string());
        text.push_str(&format!("\n{name}: {}", values.collect::<Vec<_>>().join(" and ")));
    }
    text
}

/// Formats a latency in milliseconds, or `-` if nothing was measured.
fn time(us: f64) -> String {
    if us > 0.0 { format!("{:.3}", us / 1e3) } else { "-".to_owned() }
}

/// The runs of a sweep with their rates, or a single run with rate 0.
fn runs(result: &Value) -> Vec<(u64, &Value)> {
    match result.get("runs").and_then(Value::as_array) {
        Some(runs) => runs.iter().map(|run| (run["rate"].as_u64().unwrap_or(0), run)).collect(),
        None => vec![(0, result)],
    }
}

fn prefix(rate: u64) -> String {
    if rate == 0 { String::new() } else { format!("at {rate}: ") }
}

/// Formats one metric's row. Returns `None` if it is zero or missing in every file.
fn row(name: String, values: &[Option<f64>], shown: fn(f64) -> String) -> Option<Vec<String>> {
    values.iter().flatten().find(|value| **value > 0.0)?;
    let mut row = vec![name];
    let first = values.first().copied().flatten();
    for (at, value) in values.iter().enumerate() {
        row.push(value.map_or_else(|| "-".to_owned(), shown));
        let ratio = value.zip(first).filter(|(value, first)| *value > 0.0 && *first > 0.0);
        let ratio = ratio.map_or_else(|| "-".to_owned(), |(value, first)| format!("{:.2}", value / first));
        row.extend((at > 0).then_some(ratio));
    }
    Some(row)
}

/// Names of the settings that differ, except the seed, which every run draws anew.
fn differing(results: &[Value]) -> BTreeSet<&str> {
    let settings = results.iter().filter_map(|result| result["settings"].as_object());
    let names = settings.flat_map(|settings| settings.keys()).map(String::as_str);
    let differs =
        |name: &&str| results.windows(2).any(|pair| setting(&pair[0], name) != setting(&pair[1], name));
    names.filter(|name| !matches!(*name, "seed" | "seed_text")).filter(differs).collect()
}

fn setting<'a>(result: &'a Value, name: &str) -> &'a Value {
    &result["settings"][name]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn result(ops: u64, p50_us: u64, conns: u64) -> Value {
        json!({
            "rate": null, "ops_per_second": ops, "error_count": 0, "get": {"p50_us": p50_us},
            "settings": {"conns": conns, "seed": ops, "seed_text": ops.to_string()},
        })
    }

    fn rows(text: &str) -> Vec<Vec<&str>> {
        text.lines().map(|line| line.split_whitespace().collect()).collect()
    }

    #[test]
    fn figures_stand_beside_their_ratio_and_settings_that_differ_below() {
        let files = ["a".to_owned(), "b".to_owned()];
        let text = compare(&files, &[result(1000, 500, 8), result(2500, 250, 9)]);
        assert_eq!(
            rows(&text),
            [
                vec!["a", "b", "ratio"],
                vec!["ops/s", "1000", "2500", "2.50"],
                vec!["get", "p50", "ms", "0.500", "0.250", "0.50"],
                vec![],
                vec!["conns:", "8", "and", "9"],
            ]
        );
    }

    #[test]
    fn runs_of_a_sweep_are_matched_by_their_rate() {
        let sweep = |rates: &[u64]| {
            let runs: Vec<_> =
                rates.iter().map(|rate| json!({"rate": rate, "ops_per_second": rate})).collect();
            json!({"runs": runs, "settings": {}})
        };
        let files = ["a".to_owned(), "b".to_owned()];
        let text = compare(&files, &[sweep(&[10, 20]), sweep(&[20])]);
        let rows = rows(&text);
        assert_eq!(rows[1], ["at", "10:", "ops/s", "10", "-", "-"]);
        assert_eq!(rows[2], ["at", "20:", "ops/s", "20", "20", "1.00"]);
    }
}
