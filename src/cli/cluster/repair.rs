//! `repair`: has every node compare its copies with the other owners now, and waits for that.

use crate::ask::{ask_each, ask_labels, ask_status, roll_call, warn_silent, with_names};
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::interrupt;
use crate::options::Format;
use crate::output::{Output, cells};
use crate::progress::Progress;
use gtstore_admin::repair::json_repair;
use gtstore_admin::survey::{self, Replies, Roster, all_silent, answered};
use gtstore_client::Store;
use gtstore_protocol::types::{NodeId, SectorId};
use gtstore_protocol::wire::client::{ClusterStatus, RepairStatus};
use std::collections::BTreeMap;
use std::io::Write;
use std::time::{Duration, Instant};

/// Interval between progress requests.
const POLL: Duration = Duration::from_millis(100);
/// The number of consecutive missed replies after which a node is no longer polled.
const SILENT_MAX: u8 = 3;

/// Each node's progress.
type Rows = Replies<RepairStatus>;

/// Repairs one sector, or all for `None`.
pub(crate) fn repair(
    store: &mut Store,
    out: &mut Output<'_>,
    sector: Option<u16>,
    waits: bool,
) -> CommandResult {
    let status = ask_status(store)?;
    if let Some(sector) = sector.filter(|&sector| sector >= status.sectors) {
        let last = status.sectors.saturating_sub(1);
        let text = format!("--sector takes a sector of the cluster, 0 to {last}, not {sector}");
        return Err(Failure::usage_of("repair", &text));
    }
    let present = roll_call(store, Roster::all(&status)).present;
    let mut rows = ask_each(store, &present, |_| survey::repair(true, sector.map(SectorId)));
    if waits {
        wait(store, &present, &mut rows)?;
    }
    match out.format {
        Format::Json => out.json(json_repair(&rows))?,
        Format::Table | Format::Plain => {
            let headings = ["Node", "Compared", "Sent", "Fetched", "Left", "Missed"];

            let told = ask_labels(store, out.format).label_rows(answered(&rows).map(row).collect(), &[0]);
            out.rows(&headings, &[0, 1, 2, 3, 4, 5], told)?;
        }
    }
    // Flush, so that the result precedes any message on standard error.
    out.flush()?;
    conclude(store, &status, &rows, waits)
}

/// Polls until all nodes are done or `--timeout-ms`, if given, has passed.
fn wait(store: &mut Store, nodes: &Roster, rows: &mut Rows) -> CommandResult {
    let limit_ms = store.options().timeout_ms;
    let began = Instant::now();
    let sum = |rows: &Rows, count: fn(&RepairStatus) -> u64| rows.values().flatten().map(count).sum::<u64>();
    let done = |row: &RepairStatus| row.compared + row.missed;
    let mut progress =
        Progress::new("comparing", "shards", Some(sum(rows, |row| row.compared + row.missed + row.left)));
    let mut silent: BTreeMap<NodeId, u8> = BTreeMap::new();
    loop {
        let is_busy = |node: NodeId| matches!(rows.get(&node), Some(Ok(row)) if row.left > 0);
        let is_late = limit_ms > 0 && began.elapsed() >= Duration::from_millis(limit_ms.into());
        if !rows.keys().copied().any(is_busy) || is_late {
            break;
        }
        interrupt::sleep(POLL)?;
        for (node, answer) in ask_each(store, &nodes.only(is_busy), |_| survey::repair(false, None)) {
            let before = rows.get(&node).and_then(|row| row.as_ref().ok()).copied().unwrap_or_default();
            let answer = match answer {
                Ok(row) if done(&row) < done(&before) => {
                    Err("it has restarted, or another client has begun a repair".to_owned())
                }
                Ok(row) => {
                    silent.remove(&node);
                    Ok(row)
                }
                Err(why) => {
                    let times = silent.entry(node).or_default();
                    *times += 1;
                    if *times < SILENT_MAX {
                        continue;
                    }
                    Err(why)
                }
            };
            rows.insert(node, answer);
        }
        let at = sum(rows, |row| row.compared + row.missed);
        progress.show(at, at);
    }
    progress.clear();
    interrupt::check()
}

/// Reports incomplete repairs on standard error and chooses the exit code.
fn conclude(store: &mut Store, status: &ClusterStatus, rows: &Rows, waits: bool) -> CommandResult {
    for (node, said) in rows {
        match said {
            Err(why) => warn_silent(store, status, *node, "how far it is", why),
            Ok(row) if row.missed > 0 => warn(with_names(
                store,
                &format!(
                    "node {node} could not compare {} of its shards: their other owners are away, or \
                 cannot do it now; see 'gtstore health'",
                    row.missed
                ),
            )),
            Ok(_) => {}
        }
    }
    if all_silent(rows) {
        return Err(Failure::new(Exit::Unavailable, "no node answers"));
    }
    let left: u64 = rows.values().flatten().map(|row| row.left).sum();
    if waits && left > 0 {
        let text = format!("{left} shards are left at the timeout; the nodes go on with them");
        return Err(Failure::new(Exit::Unavailable, text));
    }
    // If the command has waited for the repair, exit code 0 promises that all copies are equal. So fail if a node was
    // silent or missed a comparison. The failure has no text, because those cases were printed above.
    let is_short = rows.values().any(|said| said.as_ref().is_ok_and(|row| row.missed > 0) || said.is_err());
    if waits && is_short { Err(Failure::new(Exit::Unavailable, "")) } else { Ok(()) }
}

fn row((node, status): (NodeId, &RepairStatus)) -> Vec<String> {
    cells(&[&node, &status.compared, &status.sent, &status.fetched, &status.left, &status.missed])
}
