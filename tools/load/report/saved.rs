//! Machine-readable results: JSON and CSV with times in microseconds, and HdrHistogram percentile files in
//! milliseconds.

use super::{Outcome, QUANTILES, name_of, page, routing};
use crate::options::{Files, Settings};
use crate::stats::{Kind, Stats};
use hdrhistogram::Histogram;
use serde_json::{Map, Value, json};
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};

/// Percentile ticks per half distance to 100 %, as in HdrHistogram's tools.
const HDR_TICKS: u32 = 5;

/// Writes the files asked for.
///
/// # Errors
/// Names the file that cannot be written.
pub fn save(settings: &Settings, outcome: &Outcome) -> Result<(), String> {
    let Files { json: json_file, csv: csv_file, hdr, html } = &settings.files;
    let write = |path: &Path, text: String| {
        std::fs::write(path, text).map_err(|error| format!("cannot write '{}': {error}", path.display()))
    };
    if let Some(path) = json_file {
        write(path, format!("{}\n", json(settings, outcome)))?;
    }
    if let Some(path) = csv_file {
        write(path, csv(&outcome.runs))?;
    }
    if let Some(path) = html {
        write(path, page::page(outcome))?;
    }
    let Some(prefix) = hdr else { return Ok(()) };
    for run in &outcome.runs {
        for kind in run.kinds().filter(|kind| !kind.times.response.is_empty()) {
            let mut path = prefix.clone().into_os_string();
            path.push(run.rate.map(|rate| format!("-{rate}")).unwrap_or_default());
            path.push(format!("-{}.hgrm", kind.name));
            write(&PathBuf::from(path), percentiles(&kind.times.response))?;
        }
    }
    Ok(())
}

/// Checks before the run that the output files are writable, so that no result is lost.
///
/// # Errors
/// Names the file that cannot be written.
pub fn check(files: &Files) -> Result<(), String> {
    let Files { json, csv, hdr, html } = files;
    for path in [json, csv, html].into_iter().flatten() {
        let outcome = OpenOptions::new().append(true).create(true).open(path);
        outcome.map_err(|error| format!("cannot write '{}': {error}", path.display()))?;
    }
    // The `hdr` path is only a prefix, so check its directory.
    let dir = hdr.as_ref().and_then(|prefix| prefix.parent()).filter(|dir| !dir.as_os_str().is_empty());
    match dir.filter(|dir| !dir.is_dir()) {
        Some(dir) => Err(format!("cannot write to '{}': there is no such directory", dir.display())),
        None => Ok(()),
    }
}

/// The result as one object. A single run's metrics are at the top level, and a sweep's are in `runs`.
pub fn json(settings: &Settings, outcome: &Outcome) -> Value {
    let mut told = match outcome.runs.as_slice() {
        [run] => run_json(run),
        runs => Map::from_iter([("runs".to_owned(), runs.iter().map(run_json).collect())]),
    };
    for (name, stats) in [("fill", &outcome.fill), ("read_back", &outcome.read_back)] {
        if let Some(stats) = stats {
            told.insert(name.to_owned(), Value::Object(run_json(stats)));
        }
    }
    // Round off floating-point error: 1 - 0.95 is slightly more than 0.05.
    let share = |share: f64| json!((share * 1e6).round() / 1e6);
    let mix = settings.mix.iter().map(|(kind, part)| (kind.name().to_owned(), share(*part)));
    let value_bytes = match settings.value_bytes {
        (low, high) if low == high => json!(low),
        (low, high) => json!([low, high]),
    };
    let told_settings = json!({
        "keyspace": name_of(&settings.keyspace),
        "routing": routing(settings),
        "strict": settings.strict,
        "r": settings.r,
        "w": settings.w,
        "conns": settings.conns,
        "pipeline": settings.pipeline,
        "mix": Map::from_iter(mix),
        "keys": settings.keys,
        "distribution": settings.spread.name(),
        "value_bytes": value_bytes,
        "ttl_ms": settings.ttl_ms,
        "txn_keys": settings.txn_keys,
        "seed": settings.seed,
        // The seed is also saved as text, because many JSON readers round a number above 2^53.
        "seed_text": settings.seed.to_string(),
    });
    told.insert("is_cut".to_owned(), json!(outcome.is_cut));
    told.insert("settings".to_owned(), told_settings);
    Value::Object(told)
}

fn run_json(stats: &Stats) -> Map<String, Value> {
    let (cpu_us, busy) = stats.own_cost();
    let mut told = Map::new();
    let mut tell = |name: &str, value: Value| told.insert(name.to_owned(), value);
    tell("rate", json!(stats.rate));
    tell("ops_per_second", json!(stats.per_second(stats.right()).round()));
    tell("operations", json!(stats.right()));
    tell("seconds", json!(stats.seconds()));
    tell("error_count", json!(stats.errors()));
    tell("errors", errors(stats));
    tell("all", Value::Object(times(&stats.all)));
    for (at, kind) in stats.kinds().enumerate() {
        // Always include gets and puts, so that consumers need not test for them.
        if at < 2 || kind.is_met() {
            tell(kind.name, operation(stats, &kind));
        }
    }
    tell("missing", json!(stats.missing));
    tell("asked_again", json!(stats.asked_again));
    tell("not_begun", json!(stats.not_begun));
    tell("generator", json!({ "cpu_us_per_operation": cpu_us, "busy": busy }));
    let seconds = stats.seconds.iter().map(|second| {
        json!({
            "at": second.at, "ops_per_second": second.ops_per_second.round(),
            "p50_us": second.p50_us, "p99_us": second.p99_us, "errors": second.errors,
        })
    });
    tell("timeline", seconds.collect());
    told
}

fn errors(stats: &Stats) -> Value {
    let told = stats.troubles().map(|(name, count)| {
        let mut value = Map::new();
        for (at, (kind, ops)) in stats.kinds().zip(count.ops).enumerate() {
            if at < 2 || ops > 0 {
                value.insert(kind.name.to_owned(), json!(ops));
            }
        }
        value.insert("first_us".to_owned(), json!(count.first_us));
        value.insert("last_us".to_owned(), json!(count.last_us));
        (name.to_owned(), Value::Object(value))
    });
    Value::Object(told.collect())
}

fn operation(stats: &Stats, kind: &Kind<'_>) -> Value {
    let mut told = times(&kind.times.response);
    told.insert("ops_per_second".to_owned(), json!(stats.per_second(kind.times.response.len()).round()));
    told.insert("errors".to_owned(), json!(kind.errors));
    if stats.rate.is_some() {
        told.insert("service".to_owned(), Value::Object(times(&kind.times.service)));
    }
    Value::Object(told)
}

fn times(took: &Histogram<u64>) -> Map<String, Value> {
    let quantiles =
        QUANTILES.iter().map(|(_, name, quantile)| (*name, json!(took.value_at_quantile(*quantile))));
    let rest = [("count", json!(took.len())), ("mean_us", json!(took.mean().round()))];
    rest.into_iter().chain(quantiles).map(|(name, value)| (name.to_owned(), value)).collect()
}

fn csv(runs: &[Stats]) -> String {
    let names = QUANTILES.map(|column| column.1).join(",");
    let mut text = format!("rate,operation,time,count,ops_per_second,errors,{names},not_begun\n");
    for run in runs {
        let rate = run.rate.map(|rate| rate.to_string()).unwrap_or_default();
        for Kind { name, times, errors } in run.kinds().filter(Kind::is_met) {
            for (time, took) in [("response", &times.response), ("service", &times.service)] {
                if time == "service" && took.is_empty() {
                    continue;
                }
                let per_second = run.per_second(took.len());
                let quantiles =
                    QUANTILES.map(|column| took.value_at_quantile(column.2).to_string()).join(",");
                let (count, late) = (took.len(), run.not_begun);
                text +=
                    &format!("{rate},{name},{time},{count},{per_second:.0},{errors},{quantiles},{late}\n");
            }
        }
    }
    text
}

/// The text that HdrHistogram writes with `outputPercentileDistribution`, in milliseconds.
fn percentiles(took: &Histogram<u64>) -> String {
    let mut text =
        format!("{:>12} {:>14} {:>10} {:>14}\n\n", "Value", "Percentile", "TotalCount", "1/(1-Percentile)");
    let mut count = 0;
    for step in took.iter_quantiles(HDR_TICKS) {
        count += step.count_since_last_iteration();
        let (value, quantile) = (step.value_iterated_to() as f64 / 1e3, step.quantile_iterated_to());
        text += &format!("{value:>12.3} {quantile:>14.12} {count:>10}");
        if quantile < 1.0 {
            text += &format!(" {:>14.2}", 1.0 / (1.0 - quantile));
        }
        text.push('\n');
    }
    let (mean, deviation) = (took.mean() / 1e3, took.stdev() / 1e3);
    text += &format!("#[Mean    = {mean:>12.3}, StdDeviation   = {deviation:>12.3}]\n");
    text += &format!("#[Max     = {:>12.3}, Total count    = {:>12}]\n", took.max() as f64 / 1e3, took.len());
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::tests::run;

    #[test]
    fn percentiles_are_as_other_tools_read_them() {
        let run = run(None);
        let text = percentiles(&run.all);
        let lines: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(lines[0], ["Value", "Percentile", "TotalCount", "1/(1-Percentile)"]);
        assert_eq!(lines[2], ["1.000", "0.000000000000", "1", "1.00"]);
        assert!(
            lines.iter().any(|line| line.len() == 3 && line[1] == "1.000000000000" && line[2] == "2"),
            "{text}"
        );
        assert!(text.contains("#[Max     =        2.000, Total count    =            2]"), "{text}");
    }

    #[test]
    fn csv_has_a_line_for_each_kind_and_with_a_rate_one_for_its_service() {
        let text = csv(&[run(None), run(Some(5))]);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].starts_with("rate,operation,time,count,ops_per_second,errors,p50_us,"));
        assert!(
            lines[1].starts_with(",get,response,1,1,0,1000,") && lines[2].starts_with(",put,response,1,1,1,")
        );
        assert!(lines[4].starts_with("5,get,service,1,"), "{text}");
        assert_eq!(lines.len(), 7);
        assert!(lines.iter().all(|line| line.matches(',').count() == 12), "{text}");
    }
}
