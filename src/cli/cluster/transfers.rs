//! `cluster transfers`: progress and speed of moving sector copies.
//!
//! The table lists the moves, the source nodes report progress, and [`Tally`] adds it up.

use crate::ask::{ask_members, ask_names, ask_status, warn_silent};
use crate::exit::{CommandResult, Failure};
use crate::interrupt;
use crate::options::Format;
use crate::output::{Output, cell, plain, table};
use crate::progress::bar;
use crate::screen::{CLEAR, Screen};
use gtstore_admin::names::Names;
use gtstore_admin::survey::{self, answered};
use gtstore_admin::tally::{Sums, Tally};
use gtstore_client::{Store, Target};
use gtstore_protocol::ring::MemberState;
use gtstore_protocol::text::{human_bytes, human_span};
use gtstore_protocol::types::{self, Health, NodeId};
use gtstore_protocol::wire::client::{ClusterStatus, NodeStatus};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::io::Write;
use std::time::{Duration, Instant};

/// The polling interval; without `--watch` also the window for measuring rates.
pub(super) const POLL: Duration = Duration::from_millis(500);
const BAR_CELLS: usize = 20;
/// Consecutive failed polls that `--watch` tolerates.
const FAILURES_MAX: u8 = 6;
/// Polls without a move after which `--watch` ends, even if a member is still changing state.
const QUIET_LOOKS_MAX: u8 = 20;

pub(crate) fn transfers(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let (mut tally, start) = (Tally::default(), Instant::now());
    let mut seen = look(store, &mut tally, start)?;
    if tally.is_moving() {
        interrupt::sleep(POLL)?;
        seen = look(store, &mut tally, start)?;
    }
    out.report(&report(&tally, &seen), &rows(&tally, Format::Plain), json(&tally, &seen))?;
    // Flush, so that the result precedes any message on standard error.
    out.flush()?;
    interrupt::check()?;
    for (node, why) in &seen.silent {
        warn_silent(store, &seen.status, *node, "how far it is", why);
    }
    Ok(())
}

/// `cluster transfers --watch`: until nothing moves any more.
pub(crate) fn watch(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let redraws = out.format == Format::Table && Screen::stdout().redraws;
    let (mut tally, mut said) = (Tally::default(), String::new());
    let (mut failures, mut quiet, start) = (0, 0, Instant::now());
    loop {
        let began = Instant::now();
        let seen = match look(store, &mut tally, start) {
            Ok(seen) => seen,
            Err(failure) if failures >= FAILURES_MAX => return Err(failure),
            Err(_) => {
                failures += 1;
                interrupt::sleep(POLL)?;
                continue;
            }
        };
        failures = 0;
        quiet = if tally.is_moving() { 0 } else { quiet + 1 };
        let text = match out.format {
            Format::Json => Value::from(json(&tally, &seen)).to_string() + "\n",
            Format::Plain => plain(&rows(&tally, Format::Plain)),
            Format::Table if redraws => format!("{CLEAR}{}", report(&tally, &seen)),
            Format::Table => line(&tally, &seen) + "\n",
        };
        if text != said {
            out.write_all(text.as_bytes())?;
            out.flush()?;
            said = text;
        }
        // One quiet poll is not enough: its table may predate a change that was just applied.
        if (quiet >= 2 && unsettled(&seen.status).next().is_none()) || quiet >= QUIET_LOOKS_MAX {
            break;
        }
        interrupt::sleep(POLL.saturating_sub(began.elapsed()))?;
    }
    Ok(())
}

/// Polls once, and returns the summary line; `None` if no server replies.
pub(super) fn summary(store: &mut Store, tally: &mut Tally, start: Instant) -> Option<String> {
    look(store, tally, start).ok().map(|seen| line(tally, &seen))
}

/// What a poll has found, apart from the progress that goes into the [`Tally`].
#[derive(Default)]
struct Seen {
    status: ClusterStatus,
    names: Names,

    /// Source nodes that did not report progress, and why.
    silent: BTreeMap<NodeId, String>,
}

/// Polls once. Times are measured from `start`.
fn look(store: &mut Store, tally: &mut Tally, start: Instant) -> Result<Seen, Failure> {
    let status = ask_status(store)?;
    if !status.serving {
        return Ok(Seen::default());
    }
    let table = store.table(Target::Any)?;
    let replies = ask_members(store, &status, survey::transfers);
    let now = types::Instant::default().after(start.elapsed());
    tally.add(now, &table, answered(&replies).map(|(from, copies)| (from, &copies[..])));
    let failed = replies.into_iter().filter_map(|(node, reply)| Some((node, reply.err()?)));
    let silent = failed.filter(|(node, _)| tally.waits_for(*node)).collect();
    Ok(Seen { status, names: ask_names(store, Target::Any), silent })
}

/// Members that are still joining, leaving or being replaced.
fn unsettled(status: &ClusterStatus) -> impl Iterator<Item = &NodeStatus> {
    status.nodes.iter().filter(|node| match node.state {
        MemberState::Lost => true,
        // An unreachable node makes no progress, so do not wait for it.
        MemberState::Joining | MemberState::Leaving => node.health.is_up(),
        MemberState::Normal | MemberState::Waiting | MemberState::Left | MemberState::Removed => false,
    })
}

/// The table and the summary line.
fn report(tally: &Tally, seen: &Seen) -> String {
    let mut text = String::new();
    if tally.sums().copies > 0 {
        let headings = ["From", "To", "Sectors", "", "Keys", "Sent", "A second", "Time left"];
        let rows = seen.names.label_rows(rows(tally, Format::Table), &[0, 1]);
        text = table(&headings, &[0, 1, 2, 4, 5, 6, 7], rows) + "\n";
    }
    text + &line(tally, seen) + "\n"
}

/// The summary line.
fn line(tally: &Tally, seen: &Seen) -> String {
    let sums = tally.sums();
    let ((done, copies), bytes) = (tally.moves(), sums.bytes);
    let mut text = if copies == 0 {
        "Nothing is moving".to_owned()
    } else if copies == done {
        format!("All {copies} copies have arrived, {} sent", human_bytes(bytes))
    } else {
        let rate = sums.bytes_per_second.map(|rate| format!(", {} a second", human_bytes(rate)));
        let left = time_left(&sums).map(|left| format!(", about {left} left"));
        let (rate, left) = (rate.unwrap_or_default(), left.unwrap_or_default());
        format!("{done} of {copies} copies have arrived, {} sent{rate}{left}", human_bytes(bytes))
    };
    for NodeStatus { node, state, .. } in unsettled(&seen.status) {
        text += &format!("; node {node} is {state}");
    }
    let down = || seen.status.nodes.iter().filter(|node| node.health == Health::Down).map(|node| node.node);
    let sources = down().filter(|&node| tally.waits_for(node)).map(|node| (node, "has some of them to send"));
    let targets =
        down().filter(|&node| tally.waits_to_reach(node)).map(|node| (node, "is to get some of them"));
    for (node, part) in sources.chain(targets) {
        text +=
            &format!("; node {node} is down, and {part}: start it, or see 'gtstore help cluster replace'");
    }
    seen.names.label_text(&text)
}

/// The estimate for people. It is left out while it is 0 and copies are still to come, because their sources may not
/// have counted their keys yet.
fn time_left(sums: &Sums) -> Option<String> {
    sums.seconds_left.filter(|&seconds| seconds > 0 || sums.done == sums.copies).map(human_span)
}

/// A row for each pair of nodes.
fn rows(tally: &Tally, format: Format) -> Vec<Vec<String>> {
    let row = |((from, to), sums): (&(NodeId, NodeId), &Sums)| -> Vec<String> {
        let mut row = vec![from.to_string(), to.to_string()];
        let (rate, left) = (sums.bytes_per_second, sums.seconds_left);

        if format == Format::Table {
            let share = bar(Screen::stdout(), sums.progress_percent(), 100, BAR_CELLS);
            row.extend([format!("{}/{}", sums.done, sums.copies), share]);
            row.extend([format!("{}/{}", sums.keys, sums.keys_total), human_bytes(sums.bytes)]);
            row.extend([rate.map(human_bytes), time_left(sums)].map(cell));
        } else {
            let counts = [sums.done, sums.copies, sums.keys, sums.keys_total, sums.bytes];
            row.extend(counts.map(|count| count.to_string()));
            row.extend([rate, left].map(cell));
        }
        row
    };
    tally.pairs().iter().map(row).collect()
}

fn json(tally: &Tally, seen: &Seen) -> Map<String, Value> {
    let mut all = tally.json();
    all.insert("silent".to_owned(), seen.silent.keys().map(|node| node.0).collect());
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_estimate_of_0_is_shown_only_once_all_copies_have_arrived() {
        let shown = |done, seconds| {
            time_left(&Sums { copies: 2, done, seconds_left: Some(seconds), ..Sums::default() })
        };
        assert_eq!(shown(1, 0), None);
        assert_eq!(shown(1, 3).unwrap(), "3 s");
        assert_eq!(shown(2, 0).unwrap(), "0 s");
    }
}
