//! The state of a rolling upgrade: each server's release, and the next step.

mod procedures;
mod step;

pub use procedures::{Finished, Surveying, Unfinished, finish, look, releases};
pub use step::{NextStep, Row};

use super::directory::NO_MANAGER;
use super::json::object;
use super::servers::{Endpoint, NoReply, json_server, node_of};
use super::survey::Survey;
use gtstore_protocol::ring::{Durability, KeyspaceSettings, Level, Table};
use gtstore_protocol::text::escaped;
use gtstore_protocol::types::{Health, NodeId};
use gtstore_protocol::wire::client::ClusterStatus;
use gtstore_protocol::wire::group::{GroupView, State};
use gtstore_protocol::wire::hello::Server;
use gtstore_protocol::wire::operator::Release;
use serde_json::{Map, Value};

pub struct Upgrade {
    pub rows: Vec<Row>,
    pub step: NextStep,
    /// Warnings about the keyspaces that the next restart will disturb, or that the finish will change.
    pub cautions: Vec<String>,
    /// The release to upgrade to, unless some server already runs a newer one.
    goal: Release,
}

impl Upgrade {
    /// Finds the next step of the upgrade from the servers' releases alone. The step is safe only once
    /// [`checked`](Self::checked) has looked at the cluster's health.
    fn new(rows: Vec<Row>, goal: Release) -> Self {
        Self { step: step_of(&rows, &goal, None), rows, cautions: Vec::new(), goal }
    }

    /// Changes the step to waiting if the survey shows that the cluster cannot spare a server now.
    fn checked(mut self, survey: &Survey) -> Self {
        for row in &mut self.rows {
            row.unready = node_of(row.at.server).and_then(|node| unready(survey, node));
        }
        self.step = step_of(&self.rows, &self.goal, unsettled(&survey.group));
        self.cautions = match (&self.step, &survey.table) {
            (NextStep::Restart(..), Some(table)) => cautions(table),
            (NextStep::Finish(_), Some(table)) => Vec::from_iter(durability_note(table)),
            (NextStep::Wait(_) | NextStep::Done, _) | (_, None) => Vec::new(),
        };
        self
    }

    pub fn level(&self) -> Option<Level> {
        self.rows.iter().flat_map(|row| &row.release).map(|release| release.level).max()
    }

    /// The stable name of a server's state.
    pub fn state_of(&self, row: &Row) -> &'static str {
        match (&row.release, row.unready) {
            (Err(_), _) => "unknown",
            (Ok(_), Some(_)) => "unready",
            (Ok(_), None) if self.next() == Some(&row.at) => "next",
            (Ok(_), None) => "ready",
        }
    }

    pub fn json(&self) -> Map<String, Value> {
        let server = |row: &Row| {
            let (mut json, (version, level_max)) = (json_server(&row.at), row.known().unzip());
            json.extend(object([
                ("version", version.into()),
                ("level_max", level_max.into()),
                ("state", self.state_of(row).into()),
            ]));
            json
        };
        object([
            ("level", self.level().map(|level| level.0).into()),
            ("step", self.step.word().into()),
            ("next", self.next().map(json_server).into()),
            ("advice", self.step.advice().into()),
            ("cautions", self.cautions.clone().into()),
            ("servers", self.rows.iter().map(server).collect()),
        ])
    }

    fn next(&self) -> Option<&Endpoint> {
        if let NextStep::Restart(at, _) = &self.step { Some(at) } else { None }
    }
}

/// The next step, which is to wait if no manager answers or if there is another obstacle.
fn step_of(rows: &[Row], goal: &Release, obstacle: Option<String>) -> NextStep {
    let mut managers = rows.iter().filter(|row| row.at.server == Server::Manager);
    if managers.all(|row| matches!(row.release, Err(NoReply::Silent(_)))) {
        return NextStep::Wait(NO_MANAGER.to_owned());
    }
    obstacle.map_or_else(|| NextStep::of(rows, goal), NextStep::Wait)
}

/// Why no manager may be restarted yet: one does not vote, or none acts.
fn unsettled(group: &GroupView) -> Option<String> {
    let absent = group.managers.iter().find(|manager| matches!(manager.state, State::Joining | State::Down));
    let absent =
        absent.map(|manager| format!("the manager at {} does not vote", escaped(manager.addr.as_bytes())));
    absent
        .or_else(|| (group.decree > 0 && group.acting().is_none()).then(|| "no manager acts yet".to_owned()))
}

/// Why this node is not yet fit to cover for another node's restart; `None` if it is fit.
fn unready(survey: &Survey, node: NodeId) -> Option<&'static str> {
    let (Some(Ok(report)), Some(own)) = (survey.reports.get(&node), survey.views.get(&node)) else {
        return Some("has not reported on itself");
    };
    let misses =
        |view: &ClusterStatus| view.nodes.iter().any(|row| row.node == node && row.health != Health::Up);
    let is_damaged = own.nodes.iter().any(|row| row.node == node && row.vitals.damaged > 0);
    [
        (report.is_stopping, "is stopping"),
        (survey.manager.iter().flatten().any(misses), "is not connected to the manager"),
        (survey.views.values().any(misses), "is not heard by all other nodes"),
        (!report.awaited.is_empty(), "has yet to catch up with the other nodes"),
        (report.learners > 0, "does not vote in all of its strong shards yet"),
        (is_damaged, "has damaged sectors"),
    ]
    .into_iter()
    .find_map(|(holds, why)| holds.then_some(why))
}

/// Names the Redis databases whose durability the finish will change, if there are any.
pub fn durability_note(table: &Table) -> Option<String> {
    let names = Vec::from_iter(table.unsynced_by_default().map(|(_, name)| name));
    (!names.is_empty()).then(|| {
        format!(
            "The finish changes the durability of {} from os to sync, so that a power cut loses no acknowledged write. \
             Writes then wait for the disk. To decline, use 'gtstore cluster upgrade --finish --keep-durability'.",
            names.join(", ")
        )
    })
}

/// A warning for each keyspace that loses keys or refuses requests while a node restarts.
fn cautions(table: &Table) -> Vec<String> {
    let named = table.keyspaces.iter().filter_map(|(id, keyspace)| {
        let KeyspaceSettings { n, r, w, durability, .. } = keyspace.settings;
        let effect = match durability {
            Durability::Memory if n == 1 => "loses the keys of each node that restarts",
            _ if r.max(w) == n || (id.is_strong() && n < 3) => {
                "needs every copy, so requests may fail while a node restarts"
            }
            Durability::Memory | Durability::Os | Durability::Sync => return None,
        };
        Some(format!("Keyspace {} {effect}.", keyspace.name))
    });
    named.collect()
}
