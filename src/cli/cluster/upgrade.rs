//! `cluster upgrade`: shows each server's release and the next step, and with `--finish` raises the level.

use super::health;
use super::servers::{self, label};
use crate::ask::ask_status;
use crate::direct::{Direct, Endpoint, NoReply};
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::interrupt;
use crate::output::{Output, cell, object, table};
use gtstore_client::Store;
use gtstore_ports::report::rounds::Listing;
use gtstore_ports::report::upgrade::{Row, Step, Upgrade};
use gtstore_protocol::limits::cli::PROBE_EVERY;
use gtstore_protocol::ring::Level;
use gtstore_protocol::wire::client::{ClientReply, v1};
use gtstore_protocol::wire::hello::LEVELS;
use gtstore_protocol::wire::operator::{OperatorRequest, Release};
use std::fmt::Display;
use std::time::{Duration, Instant};

/// How long the manager may take to store the new level, and then the other servers to learn of it.
const FINISH_MS: u32 = 10_000;

/// Prints the state. With `wait_ms`, it first waits until a step may be taken, and fails if none may.
pub(crate) fn show(store: &mut Store, out: &mut Output<'_>, wait_ms: Option<u64>) -> CommandResult {
    let began = Instant::now();
    let upgrade = loop {
        let seen = look(store);
        let may_pass = match &seen {
            Ok(upgrade) => matches!(upgrade.step, Step::Wait(_)),
            Err(failure) => failure.exit == Exit::Unavailable,
        };
        if !may_pass || began.elapsed() >= Duration::from_millis(wait_ms.unwrap_or(0)) {
            break seen?;
        }
        interrupt::sleep(PROBE_EVERY)?;
    };
    print(out, &upgrade)?;
    if wait_ms.is_some() && matches!(upgrade.step, Step::Wait(_)) {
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

fn look(store: &mut Store) -> Result<Upgrade, Failure> {
    let survey = health::ask(store, Listing::IfOverdue)?;
    let (all, no_managers) = servers::all(store, &survey.status);
    let releases = servers::releases(&mut Direct::new(survey.status.cluster_id, LEVELS)?, &all)?;
    Ok(Upgrade::new(all, releases).checked(&survey, no_managers.map(|failure| failure.text)))
}

fn print(out: &mut Output<'_>, upgrade: &Upgrade) -> CommandResult {
    let row = |row: &Row| {
        let ((version, level_max), state) = (row.known().unzip(), upgrade.state_of(row).to_owned());
        vec![label(row.at.server), row.at.addr.clone(), cell(version), cell(level_max), state]
    };
    let cells: Vec<_> = upgrade.rows.iter().map(row).collect();
    let shown = table(&["Server", "Address", "Version", "Newest level", "State"], &[3], cells.clone());
    let advice: String =
        upgrade.cautions.iter().chain([&upgrade.step.advice()]).map(|line| format!("{line}\n")).collect();
    let text = format!("The cluster is at level {}.\n\n{shown}\n{advice}", cell(upgrade.level()));
    out.report(&text, &cells, upgrade.json())
}
