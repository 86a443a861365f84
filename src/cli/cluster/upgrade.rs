//! `cluster upgrade`: shows each server's release and the next step. With `--finish` it raises the cluster's
//! compatibility level, which turns on the newer formats.

use super::driver::{Driver, label};
use crate::ask::ask_labels;
use crate::direct::Endpoint;
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::output::{Output, cell, table};
use crate::{interrupt, terminal};
use gtstore_admin::names::Names;
use gtstore_admin::upgrade::{self, NextStep, Row, Surveying, Unfinished, Upgrade};
use gtstore_client::Store;
use gtstore_protocol::limits::cli::PROBE_EVERY;
use gtstore_protocol::ring::{Level, Table};
use gtstore_protocol::wire::client::v1;
use gtstore_server::console::say;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

/// How long the other servers may take to learn a new compatibility level that the manager has stored.
const SPREAD_WITHIN: Duration = Duration::from_secs(10);

/// Prints the state of the upgrade. With `wait_ms`, it first waits until a step may be taken, and fails if that time
/// runs out.
pub(crate) fn show(store: &mut Store, out: &mut Output<'_>, wait_ms: Option<u64>) -> CommandResult {
    let began = Instant::now();
    let upgrade = loop {
        let seen = look(store);
        let may_pass = match &seen {
            Ok(upgrade) => matches!(upgrade.step, NextStep::Wait(_)),
            Err(failure) => failure.exit == Exit::Unavailable,
        };
        if !may_pass || began.elapsed() >= Duration::from_millis(wait_ms.unwrap_or(0)) {
            break seen?;
        }
        interrupt::sleep(PROBE_EVERY)?;
    };
    let names = ask_labels(store, out.format);
    print(out, &upgrade, &names)?;
    if wait_ms.is_some() && matches!(upgrade.step, NextStep::Wait(_)) {
        Err(Failure::new(Exit::NotWell, ""))
    } else {
        Ok(())
    }
}

/// `--finish`: has the manager raise the cluster to the manager's newest level, and waits until every server is at that
/// level. It first lists the databases whose durability changes, and asks if it has a terminal.
pub(crate) fn finish(store: &mut Store, out: &mut Output<'_>, keeps_durability: bool) -> CommandResult {
    let mut driver = Driver::contact(store)?;
    let table = driver.contact.table.as_ref().filter(|_| !keeps_durability);
    if let Some(note) = table.and_then(upgrade::durability_note) {
        say(note);
        terminal::confirm("Finish the upgrade?", !std::io::stdin().is_terminal())?;
    }
    let tables = driver.contact.table.iter();
    let dropping =
        Vec::from_iter(tables.flat_map(Table::dropping_pops_by_default).map(|(_, name)| name.to_owned()));
    let finished = driver
        .run(store, upgrade::finish(driver.contact.clone(), None, keeps_durability))?
        .map_err(|why| match why {
            Unfinished::Unavailable(text) => Failure::new(Exit::Unavailable, text),
            Unfinished::Refused(text) if text.contains(v1::LACKS_RIGHT) => Failure::error(text),
            Unfinished::Refused(text) => Failure::new(Exit::Conflict, text),
            Unfinished::Unknown(text) => Failure::new(Exit::Unknown, format!("{text}, so run this again")),
        })?;
    let (level, json) = (finished.level, finished.json());
    await_level(store, &mut driver, finished.servers, level)?;
    let when = if finished.is_raised { "now" } else { "already" };
    out.report(&format!("OK, the cluster is at level {level} {when}\n"), &[vec![level.to_string()]], json)?;
    if !dropping.is_empty() {
        say(format_args!(
            "note: these keyspaces now return a popped element that may not have reached its client: {}. To have one \
             drop such elements again, run 'gtstore keyspace set NAME --lost-pops drop'",
            dropping.join(", ")
        ));
    }
    Ok(())
}

/// Waits until the servers that answer are at the level, and warns of those that are still behind after the timeout.
fn await_level(
    store: &mut Store,
    driver: &mut Driver,
    mut behind: Vec<Endpoint>,
    level: Level,
) -> CommandResult {
    let (began, cluster) = (Instant::now(), driver.contact.status.cluster_id);
    loop {
        let mut releases = driver.run(store, upgrade::releases(cluster, behind.clone()))?.into_iter();
        behind.retain(|_| releases.next().and_then(Result::ok).is_some_and(|release| release.level < level));
        if behind.is_empty() || began.elapsed() >= SPREAD_WITHIN {
            behind
                .iter()
                .for_each(|at| warn(format_args!("{at} is not at level {level} yet; see 'gtstore health'")));
            return Ok(());
        }
        interrupt::sleep(PROBE_EVERY)?;
    }
}

fn look(store: &mut Store) -> Result<Upgrade, Failure> {
    let mut driver = Driver::contact(store)?;
    driver.run(store, upgrade::look(driver.contact.clone(), Surveying::Always))
}

fn print(out: &mut Output<'_>, upgrade: &Upgrade, names: &Names) -> CommandResult {
    let row = |row: &Row| {
        let ((version, level_max), state) = (row.known().unzip(), upgrade.state_of(row).to_owned());
        vec![label(row.at.server), row.at.addr.clone(), cell(version), cell(level_max), state]
    };
    let cells: Vec<_> = upgrade.rows.iter().map(row).collect();
    let named = cells.iter().map(|row| row.iter().map(|cell| names.label_text(cell)).collect()).collect();
    let shown = table(&["Server", "Address", "Version", "Newest level", "State"], &[3], named);
    let advice: String =
        upgrade.cautions.iter().chain([&upgrade.step.advice()]).map(|line| format!("{line}\n")).collect();
    let advice = names.label_text(&advice);
    let text = format!("The cluster is at level {}.\n\n{shown}\n{advice}", cell(upgrade.level()));
    out.report(&text, &cells, upgrade.json())
}
