//! The result of a health check, for `gtstore health` and `/v1/cluster/health`.

use super::diagnosis::{diagnose, repairs};
use super::finding::{Finding, describe, explain, names};
use super::json::json_checkup;
use super::survey::{Survey, answered};
use super::transaction::in_doubt;
use crate::types::NodeId;
use crate::wire::client::{ClusterStatus, InDoubt};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// Most prepared transactions that the report describes.
const PREPARED_SHOWN: usize = 10;

/// The findings of a survey, and the background work in progress.
pub(crate) struct Checkup {
    status: ClusterStatus,
    findings: Vec<Finding>,
    /// Sector copies that await comparison or repair.
    repairs: u64,
    /// The prepared transactions, oldest first; `None` if they could not be listed.
    prepared: Option<Vec<InDoubt>>,
    /// The servers that let anybody in beyond loopback. That is no finding, so it leaves the exit code alone.
    open: BTreeSet<NodeId>,
}

impl Checkup {
    pub(crate) fn of(survey: Survey) -> Self {
        let (findings, repairs) = (diagnose(&survey), repairs(&survey));
        let open = answered(&survey.postures)
            .filter(|(_, posture)| posture.is_exposed)
            .map(|(node, _)| node)
            .collect();
        Self { findings, repairs, prepared: survey.prepared.0, status: survey.status, open }
    }

    pub(crate) fn is_well(&self) -> bool {
        self.findings.is_empty()
    }

    /// Clauses about moves, repairs and transactions in progress; empty if there are none.
    fn going_on(&self) -> String {
        let are = |count: u64, one: &str, many: &str| {
            if count == 1 { one.to_owned() } else { format!("{count} {many}") }
        };
        let moving = are(self.status.moving.into(), "1 of them is moving", "of them are moving");
        let repairs = are(self.repairs, "1 copy is being repaired", "copies of sectors are being repaired");
        let prepared = self.prepared.as_ref().map_or(0, |prepared| prepared.len() as u64);
        let waiting = are(prepared, "1 transaction is prepared", "transactions are prepared");
        let going_on =
            [(u64::from(self.status.moving), moving), (self.repairs, repairs), (prepared, waiting)];
        going_on.into_iter().filter(|(count, _)| *count > 0).map(|(_, text)| format!("; {text}")).collect()
    }

    fn all_is_well(&self) -> String {
        let ClusterStatus { nodes, sectors, n, .. } = &self.status;
        let going_on = self.going_on();
        if let ([_], 1) = (nodes.as_slice(), n) {
            return format!(
                "All is well: the one node is up, {sectors} sectors have one copy each{going_on}."
            );
        }
        format!(
            "All is well: {} nodes are up, {sectors} sectors have {n} copies each{going_on}.",
            nodes.len()
        )
    }

    pub(crate) fn report(&self) -> String {
        let verdict = explain(&self.findings).unwrap_or_else(|| self.all_is_well());
        verdict + "\n" + &self.prepared_report() + &self.open_report()
    }

    fn open_report(&self) -> String {
        if self.open.is_empty() {
            return String::new();
        }
        format!(
            "\nThe cluster is open: anybody who reaches {} over the network can read, write and change it. To close \
             it, see 'gtstore help security'; if it is meant, start the servers with --open.\n",
            names(&self.open)
        )
    }

    fn prepared_report(&self) -> String {
        let prepared = match self.prepared.as_deref() {
            None => {
                return "\nPrepared transactions could not be listed; 'gtstore tx list' says why.\n"
                    .to_owned();
            }
            Some([]) => return String::new(),
            Some(prepared) => prepared,
        };
        let mut lines: Vec<String> = prepared.iter().take(PREPARED_SHOWN).map(describe).collect();
        if prepared.len() > lines.len() {
            lines.push(format!("and {} more: see 'gtstore tx list'", prepared.len() - lines.len()));
        }
        format!("\nWaiting for a decision:\n  {}\n", lines.join("\n  "))
    }

    pub(crate) fn one_line(&self) -> String {
        if self.is_well() {
            return self.all_is_well();
        }
        let found: Vec<String> = self.findings.iter().map(Finding::text).collect();
        found.join(" | ")
    }

    /// One row per finding: kind, node, count and text.
    pub(crate) fn rows(&self) -> Vec<Vec<String>> {
        let row = |finding: &Finding| {
            let node = finding.node().map_or("-".to_owned(), |node| node.to_string());
            let count = finding.count().map_or("-".to_owned(), |count| count.to_string());
            vec![finding.kind().to_owned(), node, count, finding.text()]
        };
        self.findings.iter().map(row).collect()
    }

    pub(crate) fn json(&self) -> Map<String, Value> {
        let mut json = json_checkup(&self.status, &self.findings, self.repairs);
        let prepared = self.prepared.as_ref().map(|all| all.iter().map(in_doubt).collect::<Value>());
        json.insert("prepared".to_owned(), prepared.into());
        json.insert("open".to_owned(), self.open.iter().map(|node| node.0).collect());
        json
    }
}
