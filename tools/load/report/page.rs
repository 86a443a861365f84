//! The result as one page with charts. It needs no network and no other file.

use super::{Grid, Outcome, errors, notes, operations, summary, sweep};
use crate::chart::{Axis, Line, escaped, grouped, lines};
use crate::stats::Stats;
use hdrhistogram::Histogram;

const STYLE: &str = "<style>\
    :root{color-scheme:light dark}\
    body{font:15px/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem}\
    h1{font-size:1.4rem}h2{font-size:1.05rem;margin:2rem 0 .3rem}p{margin:.5rem 0}\
    .charts{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(26rem,100%),1fr));gap:0 2rem}\
    .wide{overflow-x:auto}table{border-collapse:collapse;font-variant-numeric:tabular-nums;margin:.5rem 0}\
    th,td{text-align:right;padding:.2rem .7rem;border-bottom:1px solid #8884;white-space:nowrap}\
    th:first-child,td:first-child{text-align:left;padding-left:0}th{font-weight:600}\
    svg{width:100%;max-width:44rem}</style>";

const SECONDS: Axis = Axis { title: "seconds", is_log: false, label: |value| format!("{value:.0}") };
const RATE: Axis = Axis { title: "operations a second", is_log: false, label: grouped };
const MS: Axis = Axis { title: "ms", is_log: true, label: |us| format!("{}", us / 1e3) };
/// A percentile axis in HdrHistogram's style: each step adds a nine.
const PERCENTILE: Axis = Axis { title: "percentile", is_log: true, label: percent };

fn percent(one_in: f64) -> String {
    let text = format!("{:.4}", 100.0 - 100.0 / one_in);
    format!("{} %", text.trim_end_matches('0').trim_end_matches('.'))
}

/// The page.
pub fn page(outcome: &Outcome) -> String {
    let mut html = format!(
        "<!doctype html><html lang='en'><meta charset='utf-8'>\
         <meta name='viewport' content='width=device-width'><title>gtstore-load</title>{STYLE}\
         <h1>gtstore-load</h1><p>{}</p>",
        escaped(&outcome.head)
    );
    let mut add = |part: &str| html.push_str(part);
    match outcome.runs.as_slice() {
        [run] => {
            add(&paragraph("h2", &summary(run)));
            add(&table(&operations(run)));
            notes(run).iter().for_each(|note| add(&paragraph("p", note)));
            add(&errors(run).map(|grid| table(&grid)).unwrap_or_default());
            add(&charts(run));
        }
        [] => {}
        runs => {
            add("<h2>Latency as the load grows</h2>");
            add(&lines(RATE, MS, &curve(runs)));
            add(&table(&sweep(runs)));
            add("<p>Latency counts from when an operation was due.</p>");
        }
    }
    if let Some(read_back) = &outcome.read_back {
        let (right, errors) = (read_back.right(), read_back.errors());
        add(&format!("<h2>Read back</h2><p>{right} keys hold what was written, {errors} do not.</p>"));
    }
    html + "</html>\n"
}

fn charts(run: &Stats) -> String {
    let over_time = |name: &str, value: fn(&crate::stats::Second) -> f64| {
        (name.to_owned(), run.seconds.iter().map(|second| (second.at, value(second))).collect())
    };
    let throughput = lines(SECONDS, RATE, &[over_time("operations", |second| second.ops_per_second)]);
    // A second without an answer has no latency.
    let mut latency =
        [over_time("p50", |second| second.p50_us as f64), over_time("p99", |second| second.p99_us as f64)];
    latency.iter_mut().for_each(|line: &mut Line| line.1.retain(|point| point.1 > 0.0));
    let mut percentiles = Vec::new();
    for kind in run.kinds().filter(|kind| !kind.times.response.is_empty()) {
        percentiles.push((kind.name.to_owned(), distribution(&kind.times.response)));
        if !kind.times.service.is_empty() {
            percentiles.push((format!("{}, service", kind.name), distribution(&kind.times.service)));
        }
    }
    format!(
        "<div class='charts'><section><h2>Throughput</h2>{throughput}</section>\
         <section><h2>Latency, second by second</h2>{}</section></div>\
         <h2>Latency by percentile</h2>{}",
        lines(SECONDS, MS, &latency),
        lines(PERCENTILE, MS, &percentiles)
    )
}

/// The points of a latency distribution for the percentile chart, from the median up to the highest percentile that the
/// samples support.
fn distribution(took: &Histogram<u64>) -> Vec<(f64, f64)> {
    let steps = (3..).map(|step| 10_f64.powf(f64::from(step) / 10.0));
    let known = steps.take_while(|&one_in| one_in <= took.len() as f64);
    known.map(|one_in| (one_in, took.value_at_quantile(1.0 - 1.0 / one_in) as f64)).collect()
}

/// Latency against achieved throughput.
fn curve(runs: &[Stats]) -> Vec<Line> {
    let line = |(name, quantile): (&str, f64)| {
        let points = runs.iter().filter(|run| run.right() > 0);
        let point = |run: &Stats| (run.per_second(run.right()), run.all.value_at_quantile(quantile) as f64);
        (name.to_owned(), points.map(point).collect())
    };
    [("p50", 0.5), ("p99", 0.99), ("p99.9", 0.999)].into_iter().map(line).collect()
}

fn paragraph(tag: &str, text: &str) -> String {
    format!("<{tag}>{}</{tag}>", escaped(text.trim_end()))
}

fn table(grid: &Grid) -> String {
    let mut html = "<div class='wide'><table><tr>".to_owned();
    grid.heads.iter().for_each(|head| html.push_str(&format!("<th>{}</th>", escaped(head))));
    for row in &grid.rows {
        html.push_str("</tr><tr>");
        row.iter().for_each(|cell| html.push_str(&format!("<td>{}</td>", escaped(cell))));
    }
    html + "</tr></table></div>"
}
