//! `cluster upgrade`: shows each server's release and the next step, and with `--finish` raises the level.

mod step;

use super::health;
use super::servers::{self, json_server, label, node_of};
use crate::ask::ask_status;
use crate::direct::{Direct, Endpoint, NoReply};
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::interrupt;
use crate::output::{Output, cell, object, table};
use gtstore_client::Store;
use gtstore_ports::report::rounds::Listing;
use gtstore_ports::report::survey::Survey;
use gtstore_protocol::limits::cli::PROBE_EVERY;
use gtstore_protocol::ring::{Durability, KeyspaceSettings, Level, Table};
use gtstore_protocol::text::escaped;
use gtstore_protocol::types::{Health, NodeId};
use gtstore_protocol::wire::client::{ClientReply, ClusterStatus, v1};
use gtstore_protocol::wire::group::{GroupView, State};
use gtstore_protocol::wire::hello::LEVELS;
use gtstore_protocol::wire::operator::{OperatorRequest, Release};
use serde_json::Value;
use std::fmt::Display;
use std::time::{Duration, Instant};
use step::{Row, Step};

/// How long the manager may take to store the new level, and then the other servers to learn of it.
const FINISH_MS: u32 = 10_000;

/// Prints the state. With `wait_ms`, it first waits until a step may be taken, and fails if none may.
pub(crate) fn show(store: &mut Store, out: &mut Output<'_>, wait_ms: Option<u64>) -> CommandResult {
    let began = Instant::now();
    let (survey, rows, step) = loop {
        let seen = look(store);
        let may_pass = match &seen {
            Ok((.., step)) => matches!(step, Step::Wait(_)),
            Err(failure) => failure.exit == Exit::Unavailable,
        };
        if !may_pass || began.elapsed() >= Duration::from_millis(wait_ms.unwrap_or(0)) {
            break seen?;
        }
        interrupt::sleep(PROBE_EVERY)?;
    };
    print(out, survey.table.as_ref(), &rows, &step)?;
    if wait_ms.is_some() && matches!(step, Step::Wait(_)) {
        Err(Failure::new(Exit::NotWell, ""))
    } else {
        Ok(())
    }
}

/// `--finish`: has the manager raise the level to its newest, and waits until every server has that.
pub(crate) fn finish(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let status = ask_status(store)?;
    let (managers, mut direct) =
        (servers::managers(store, &status)?, Direct::new(status.cluster_id, LEVELS)?);
    let all = managers.iter().cloned().chain(servers::nodes(&status)).collect();
    let (manager, before) = finisher(&mut direct, managers)?;
    let level = before.level_max;
    match direct.ask_one::<ClientReply>(&manager, &OperatorRequest::FinishUpgrade(level), FINISH_MS)? {
        Ok(_) => await_level(&mut direct, all, level)?,
        Err(why @ NoReply::TooOld { .. }) => return Err(unchanged(Exit::Conflict, &manager, &why)),
        Err(NoReply::Refused(text)) if text.contains(v1::LACKS_RIGHT) => return Err(Failure::error(text)),
        Err(NoReply::Refused(text)) => return Err(Failure::new(Exit::Conflict, text)),
        Err(NoReply::Silent(why)) => {
            let text = format!("{manager}: {why}; the level may have been raised, so run this again");
            return Err(Failure::new(Exit::Unknown, text));
        }
    }
    let is_raised = before.level < level;
    let text = format!("OK, the cluster is at level {level} {}\n", if is_raised { "now" } else { "already" });
    out.report(
        &text,
        &[vec![level.to_string()]],
        object([("level", level.0.into()), ("raised", is_raised.into())]),
    )
}

/// The acting manager and its release. If it has a level to raise, every other manager must speak that too.
fn finisher(direct: &mut Direct, managers: Vec<Endpoint>) -> Result<(Endpoint, Release), Failure> {
    let mut releases = servers::releases(direct, &managers)?.into_iter().zip(managers);
    let Some((release, acting)) = releases.next_back() else {
        return Err(Failure::new(Exit::Unavailable, servers::NO_MANAGER));
    };
    let release = release.map_err(|why| unchanged(Exit::Unavailable, &acting, &why))?;
    for (other, at) in releases.filter(|_| release.level < release.level_max) {
        if other.map_err(|why| unchanged(Exit::Conflict, &at, &why))?.level_max < release.level_max {
            return Err(unchanged(Exit::Conflict, &at, &"it has yet to be upgraded"));
        }
    }
    Ok((acting, release))
}

fn unchanged(exit: Exit, at: &Endpoint, why: &dyn Display) -> Failure {
    Failure::new(exit, format!("{at}: {why}; nothing was changed"))
}

/// Waits for the servers that answer, and warns of those that lack the level in the end.
fn await_level(direct: &mut Direct, mut behind: Vec<Endpoint>, level: Level) -> CommandResult {
    let began = Instant::now();
    loop {
        let mut releases = servers::releases(direct, &behind)?.into_iter();
        behind.retain(|_| releases.next().and_then(Result::ok).is_some_and(|release| release.level < level));
        if behind.is_empty() || began.elapsed() >= Duration::from_millis(FINISH_MS.into()) {
            behind
                .iter()
                .for_each(|at| warn(format_args!("{at} is not at level {level} yet; see 'gtstore health'")));
            return Ok(());
        }
        interrupt::sleep(PROBE_EVERY)?;
    }
}

fn look(store: &mut Store) -> Result<(Survey, Vec<Row>, Step), Failure> {
    let survey = health::ask(store, Listing::IfOverdue)?;
    let (all, no_managers) = servers::all(store, &survey.status);
    let releases = servers::releases(&mut Direct::new(survey.status.cluster_id, LEVELS)?, &all)?;
    let row = |(at, release): (Endpoint, _)| Row {
        unready: node_of(at.server).and_then(|node| unready(&survey, node)),
        at,
        release,
    };
    let rows: Vec<Row> = all.into_iter().zip(releases).map(row).collect();
    let version = env!("CARGO_PKG_VERSION").to_owned();
    let own = Release { version, level_max: Level::NEWEST, level: Level::NEWEST };
    let obstacle = no_managers.map(|failure| failure.text).or_else(|| unsettled(&survey.group));
    let step = obstacle.map_or_else(|| Step::of(&rows, &own), Step::Wait);
    Ok((survey, rows, step))
}

/// Why the managers could not spare one of them yet.
fn unsettled(group: &GroupView) -> Option<String> {
    let absent = group.managers.iter().find(|manager| matches!(manager.state, State::Joining | State::Down));
    let absent =
        absent.map(|manager| format!("the manager at {} does not vote", escaped(manager.addr.as_bytes())));
    absent
        .or_else(|| (group.decree > 0 && group.acting().is_none()).then(|| "no manager acts yet".to_owned()))
}

/// Why a node could not stand in for another yet.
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

/// A line for each keyspace that cannot spare a node.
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

fn print(out: &mut Output<'_>, of: Option<&Table>, rows: &[Row], step: &Step) -> CommandResult {
    let next = if let Step::Restart(at, _) = step { Some(at) } else { None };
    let level = rows.iter().flat_map(|row| &row.release).map(|release| release.level.0).max();
    let cautions = next.and(of).map(cautions).unwrap_or_default();
    let (mut cells, mut servers) = (Vec::new(), Vec::new());
    for Row { at, release, unready } in rows {
        let state = match (release, unready) {
            (Err(_), _) => "unknown",
            (Ok(_), Some(_)) => "unready",
            (Ok(_), None) if next == Some(at) => "next",
            (Ok(_), None) => "ready",
        };
        let known = release.as_ref().ok().map(|it| (escaped(it.version.as_bytes()), it.level_max.0));
        let (version, level_max) = known.unzip();
        cells.push(vec![
            label(at.server),
            at.addr.clone(),
            cell(version.as_ref()),
            cell(level_max),
            state.to_owned(),
        ]);
        let mut json = json_server(at);
        json.extend(object([
            ("version", version.into()),
            ("level_max", level_max.into()),
            ("state", state.into()),
        ]));
        servers.push(Value::from(json));
    }
    let shown = table(&["Server", "Address", "Version", "Newest level", "State"], &[3], cells.clone());
    let advice: String = cautions.iter().chain([&step.advice()]).map(|line| format!("{line}\n")).collect();
    let json = object([
        ("level", level.into()),
        ("step", step.word().into()),
        ("next", next.map(json_server).into()),
        ("advice", step.advice().into()),
        ("cautions", cautions.into()),
        ("servers", servers.into()),
    ]);
    out.report(&format!("The cluster is at level {}.\n\n{shown}\n{advice}", cell(level)), &cells, json)
}
