//! `status`: one row per node, as one server sees the cluster.

use crate::cli::ask::{ask_each, ask_one, ask_status, ask_table};
use crate::cli::exit::CommandResult;
use crate::cli::options::{Format, Globals};
use crate::cli::output::{cell, print_json, print_rows, table_sparing};
use crate::client::{Store, Target};
use crate::report::diagnosis::{clocks, diagnose_status, is_lone_manager, manager_clock_offset_ms, unreaped};
use crate::report::finding::{Finding, explain};
use crate::report::json::{json_process, json_status};
use crate::report::standing::{self, state_letters};
use crate::report::status::Known;
use crate::report::survey::{self, Replies, Roster, answered};
use crate::ring::Table;
use crate::text::human_bytes;
use crate::types::{NodeId, Room};
use crate::wire::client::{ClusterStatus, NodeStatus};
use crate::wire::{SelfReport, Vitals};
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::io::Write;

/// The usual columns.
const HEADINGS: [&str; 12] = [
    "State",
    "Health",
    "Node",
    "Address",
    "Zone",
    "Sectors",
    "First in",
    "Keys",
    "Data",
    "Working on",
    "Epoch",
    "Starts",
];

/// The columns that a narrow terminal does without, the least needed first.
const SPARE: [&str; 6] = ["Epoch", "Working on", "Starts", "First in", "Health", "Zone"];

/// A column that is shown only if some node has something to report in it.
struct Column {
    heading: &'static str,
    is_needed: fn(&Vitals) -> bool,
    cell: fn(&Known) -> String,
}

const OPTIONAL_COLUMNS: [Column; 5] = [
    Column {
        heading: "Damaged",
        is_needed: |vitals| vitals.damaged > 0,
        cell: |known| cell(known.damaged.filter(|&count| count > 0).map(sectors)),
    },
    Column {
        heading: "Hints kept",
        is_needed: |vitals| vitals.hint_bytes > 0,
        cell: |known| cell(known.hint_bytes.map(human_bytes)),
    },
    Column {
        heading: "To repair",
        is_needed: |vitals| vitals.repairs > 0,
        cell: |known| cell(known.repairs),
    },
    Column {
        heading: "Disk",
        is_needed: |vitals| vitals.room != Room::Enough,
        cell: |known| cell(known.room),
    },
    Column { heading: "Refused", is_needed: |vitals| vitals.refused > 0, cell: |known| cell(known.refused) },
];

/// `status`.
pub(crate) fn status(store: &mut Store, globals: &Globals, out: &mut dyn Write) -> CommandResult {
    let status = ask_status(store)?;
    match globals.format {
        Format::Json => print_json(out, with_processes(store, &status))?,
        Format::Table => {
            write!(out, "{}{}", status_head(&status), status_table(&status))?;
            let table = if status.serving { None } else { ask_table(store).ok() };
            let problems = explain(&findings(&status, table.as_ref(), &ask_reports(store, &status)));
            for text in standing::advice(&status).into_iter().chain(problems) {
                writeln!(out, "\n{text}")?;
            }
        }
        Format::Plain => {
            let row = |node: &NodeStatus| {
                let known = Known::of(node, status.observer);
                let mut row = status_row(node, &known, cell(known.bytes));
                row.extend([cell(known.damaged), node.health.to_string(), cell(known.hint_bytes)]);
                row.extend([cell(known.room), cell(known.repairs), cell(known.refused)]);
                row
            };
            let rows = status.nodes.iter().map(row).collect();
            print_rows(out, Format::Plain, &[], &[], rows)?;
        }
    }
    Ok(())
}

/// Asks the nodes that are up for their reports. If the manager hears none, all are asked: it may be cut off.
fn ask_reports(store: &mut Store, status: &ClusterStatus) -> Replies<SelfReport> {
    let is_up = |node| status.nodes.iter().any(|row| row.node == node && row.health.is_up());
    let asks_all = is_lone_manager(status);
    ask_each(store, &Roster::presumed(status).only(|node| asks_all || is_up(node)), |_| survey::self_report())
}

fn findings(status: &ClusterStatus, table: Option<&Table>, reports: &Replies<SelfReport>) -> Vec<Finding> {
    let nodes: BTreeSet<NodeId> = answered(reports).map(|(node, _)| node).collect();
    let mut findings = match is_lone_manager(status) && !nodes.is_empty() {
        true => vec![Finding::ManagerCutOff { nodes }],
        false => diagnose_status(status, table),
    };
    findings.extend(unreaped(reports));
    findings.extend(clocks(reports));
    findings
}

/// The status as JSON, with the process metrics of the contacted server, and those of each node with its HTTP address
/// and clock offset (null if it is silent).
fn with_processes(store: &mut Store, status: &ClusterStatus) -> Map<String, Value> {
    let json = |process: Box<_>| Value::from(json_process(&process));
    let own = ask_one(store, Target::Any, &survey::process());
    let mut processes = ask_each(store, &Roster::all(status), |_| survey::process());
    let mut answering = Roster::presumed(status);
    answering.skip_silent(&processes);
    let mut https = ask_each(store, &answering, |_| survey::http_addr());
    let reports = ask_reports(store, status);
    let mut line = json_status(status);
    line.insert("manager_clock_offset_ms".to_owned(), manager_clock_offset_ms(&reports).into());
    line.insert("process".to_owned(), own.ok().map(json).into());
    let rows = line.get_mut("nodes").and_then(Value::as_array_mut);
    for (row, node) in rows.into_iter().flatten().zip(&status.nodes) {
        let process = processes.remove(&node.node).and_then(Result::ok);
        let http = https.remove(&node.node).and_then(Result::ok).flatten();
        if let Some(row) = row.as_object_mut() {
            row.insert("http".to_owned(), http.map(|bound| survey::http_at(bound, &node.addr)).into());
            row.insert("process".to_owned(), process.map(json).into());
            let offset_ms = reports.get(&node.node).and_then(|report| report.as_ref().ok()?.clock_offset_ms);
            let waiting =
                reports.get(&node.node).and_then(|report| Some(report.as_ref().ok()?.backlog.waiting));
            row.insert("reap_backlog".to_owned(), waiting.into());
            row.insert("clock_offset_ms".to_owned(), offset_ms.into());
        }
    }
    line
}

fn status_head(status: &ClusterStatus) -> String {
    let by = match status.observer {
        NodeId(0) => "the manager".to_owned(),
        node => format!("node {node}"),
    };
    let serving = match (status.serving, status.moving) {
        (false, _) => "not serving".to_owned(),
        (true, 0) => "serving".to_owned(),
        (true, moving) => format!("serving, {moving} sectors moving"),
    };
    format!(
        "Cluster {}, {serving}: {} copies, {} sectors, table epoch {}, as {by} sees it\n\
         {}\n\n",
        status.cluster_id,
        status.n,
        status.sectors,
        status.epoch,
        standing::LETTERS.replace("; ", "\n       ")
    )
}

fn status_table(status: &ClusterStatus) -> String {
    let is_needed = |column: &&Column| status.nodes.iter().any(|node| (column.is_needed)(&node.vitals));
    let optional: Vec<&Column> = OPTIONAL_COLUMNS.iter().filter(is_needed).collect();
    let headings: Vec<&str> =
        HEADINGS.into_iter().chain(optional.iter().map(|column| column.heading)).collect();
    let row = |node: &NodeStatus| {
        let known = Known::of(node, status.observer);
        let mut row = status_row(node, &known, cell(known.bytes.map(human_bytes)));
        row.insert(1, node.health.to_string());
        row.extend(optional.iter().map(|column| (column.cell)(&known)));
        row
    };
    table_sparing(&headings, &[2, 5, 6, 7, 8, 9, 10, 11], status.nodes.iter().map(row).collect(), &SPARE)
}

fn status_row(node: &NodeStatus, known: &Known, bytes: String) -> Vec<String> {
    let zone = if node.zone.is_empty() { "-".to_owned() } else { node.zone.clone() };
    vec![
        state_letters(node),
        node.node.to_string(),
        node.addr.clone(),
        zone,
        node.sectors.0.to_string(),
        node.sectors.1.to_string(),
        cell(known.keys),
        bytes,
        cell(known.pending),
        cell(known.epoch),
        cell(known.incarnation),
    ]
}

fn sectors(count: u16) -> String {
    if count == 1 { "1 sector".to_owned() } else { format!("{count} sectors") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::MemberState;
    use crate::types::{Epoch, Health, Incarnation};

    fn node(up: bool, epoch: u64) -> NodeStatus {
        NodeStatus {
            node: NodeId(2),
            addr: "n2:1".to_owned(),
            zone: String::new(),
            state: MemberState::Normal,
            health: if up { Health::Up } else { Health::Down },
            sectors: (4, 1),
            incarnation: Incarnation(u32::from(epoch > 0)),
            vitals: Vitals {
                epoch: Epoch(epoch),
                keys: 5 * epoch,
                bytes: 7 * epoch,
                pending: 3,
                ..Vitals::default()
            },
        }
    }

    /// The plain-output cells for keys, bytes, requests in flight, epoch and incarnation.
    fn shown(node: &NodeStatus, observer: u32) -> Vec<String> {
        let known = Known::of(node, NodeId(observer));
        status_row(node, &known, cell(known.bytes)).split_off(6)
    }

    #[test]
    fn what_is_not_known_of_a_node_is_no_number() {
        assert_eq!(shown(&node(true, 1), 0), ["5", "7", "3", "1", "1"]);
        assert_eq!(shown(&node(false, 1), 0), ["5", "7", "-", "1", "1"], "what is dead works on nothing");
        assert_eq!(shown(&node(false, 0), 0), ["-"; 5], "never heard of since the manager started");
        assert_eq!(shown(&node(true, 1), 1)[2], "-", "another node's requests are not told to nodes");
        assert_eq!(shown(&node(true, 1), 2)[2], "3");
    }

    #[test]
    fn what_is_not_known_is_null_in_json() {
        let status = ClusterStatus { nodes: vec![node(false, 0)], ..ClusterStatus::default() };
        let nodes = &json_status(&status)["nodes"][0];
        assert!(
            ["keys", "bytes", "pending", "epoch", "incarnation", "disk"]
                .iter()
                .all(|name| nodes[name].is_null())
        );
        assert_eq!(nodes["sectors"], 4);
    }
}
