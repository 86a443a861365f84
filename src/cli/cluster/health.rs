//! `health`: lists the cluster's problems.
//!
//! Asks every node, since their views may differ. [`diagnosis`](gtstore_ports::report::diagnosis) interprets the
//! replies.

use crate::ask::{ask_one, ask_status, call_nodes, is_leaderless};
use crate::exit::{CommandResult, Exit, Failure};
use crate::interrupt;
use crate::options::Format;
use crate::output::{Output, object};
use crate::screen::{CLEAR, Screen, Style};
use gtstore_client::{Store, Target};
use gtstore_cluster::access::names::is_loopback;
use gtstore_ports::report::checkup::{Checkup, State};
use gtstore_ports::report::rounds::{self, FromManager, Listing, Step};
use gtstore_ports::report::survey::{self, REPLY_TIMEOUT_MS, Survey};
use gtstore_protocol::text::host_of;
use gtstore_protocol::wire::client::{ClusterStatus, ProcessFigures};
use serde_json::Value;
use std::io::Write;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

const REFRESH: Duration = Duration::from_secs(1);

pub(crate) fn health(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let found = Checkup::of(&ask(store, Listing::Always)?);
    out.report(&coloured(&found, &found.report()), &found.rows(), found.json())?;
    if found.state() == State::Healthy { Ok(()) } else { Err(Failure::new(Exit::NotWell, "")) }
}

/// `health --watch`: runs until it is interrupted or its output is closed.
pub(crate) fn watch(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let redraws = out.format == Format::Table && Screen::stdout().redraws;
    loop {
        let began = Instant::now();
        // Contact first, which identifies our cluster: a manager without nodes would report on its own empty one.
        let seen = store.contact().map_err(Failure::from).and_then(|_| ask(store, Listing::Always));
        let seen = seen.map(|survey| Checkup::of(&survey));
        match (&seen, out.format) {
            (Ok(found), Format::Json) => out.json(found.json())?,
            (Ok(found), Format::Table) if redraws => {
                write!(out, "{CLEAR}{}", coloured(found, &found.report()))?;
            }
            (Ok(found), Format::Table | Format::Plain) => writeln!(out, "{}", found.one_line())?,
            (Err(failure), Format::Json) => {
                out.json(object([("well", Value::Null), ("error", failure.text.clone().into())]))?;
            }
            (Err(failure), Format::Table | Format::Plain) => {
                writeln!(out, "{}nobody can be asked: {failure}", if redraws { CLEAR } else { "" })?;
            }
        }
        out.flush()?;
        interrupt::sleep(REFRESH.saturating_sub(began.elapsed()))?;
    }
}

/// A text that begins with the cluster's state, with that word in colour.
pub(super) fn coloured(found: &Checkup, text: &str) -> String {
    let style = match found.state() {
        State::Healthy => Style::Good,
        State::Degraded => Style::Warning,
        State::Unavailable => Style::Bad,
    };
    let heading = found.state().heading();
    Screen::stdout().paint(style, heading) + text.strip_prefix(heading).unwrap_or(text)
}

/// Surveys all nodes and the manager.
pub(super) fn ask(store: &mut Store, listing: Listing) -> Result<Survey, Failure> {
    let status = ask_status(store)?;
    let table = match store.table(Target::Any) {
        Ok(table) => Some(table),
        Err(_) if !status.serving => None,
        Err(error) => return Err(error.into()),
    };
    let (has_manager, host) = (has_manager(store, &status), remote_host(store, &status));
    let mut step = rounds::begin(status, table, listing);
    loop {
        step = match step {
            Step::Nodes(calls, next) => next(call_nodes(store, calls)),
            Step::Manager { may_be_group, next } => {
                next(find_manager(store, has_manager, host.as_deref(), may_be_group))
            }
            Step::Prepared(call, next) => {
                next(Some(store.within_ms(REPLY_TIMEOUT_MS, |store| store.call(*call))))
            }
            Step::Done(survey) => return Ok(*survey),
        };
    }
}

/// Asks the manager among the seeds, or else the one that the contacted node uses.
fn find_manager(store: &mut Store, is_seed: bool, host: Option<&str>, may_be_group: bool) -> FromManager {
    let named = if is_seed { ask_named_manager(store) } else { None };
    let ask_posture = |store: &mut Store| ask_one(store, Target::Manager, &survey::posture());
    let posture = matches!(named, Some(Ok(_))).then(|| store.within_ms(REPLY_TIMEOUT_MS, ask_posture));
    let (to, status) =
        named.map(|status| (Target::Manager, status)).or_else(|| ask_manager_of_node(store, host)).unzip();
    let has_answered =
        status.as_ref().is_some_and(|it| it.as_ref().err().is_none_or(|why| is_leaderless(why)));
    let ask_group =
        |to| store.within_ms(REPLY_TIMEOUT_MS, |store| ask_one(store, to, &survey::managers())).ok();
    FromManager { status, posture, group: to.filter(|_| has_answered && may_be_group).and_then(ask_group) }
}

/// Whether a seed address belongs to no node, and is therefore presumed to be a manager's.
fn has_manager(store: &Store, status: &ClusterStatus) -> bool {
    store.options().addrs.iter().any(|addr| status.nodes.iter().all(|node| node.addr != *addr))
}

/// The host of the contacted node, unless that is this machine: it was reached over loopback, or its address can be
/// bound here.
fn remote_host(store: &Store, status: &ClusterStatus) -> Option<String> {
    let node = status.nodes.iter().find(|node| node.node == status.observer)?;
    let host = host_of(&node.addr);
    let is_here = store.options().addrs.iter().all(|seed| is_loopback(seed))
        || UdpSocket::bind((host.trim_matches(['[', ']']), 0)).is_ok();
    (!is_here).then(|| host.to_owned())
}

/// The status of the manager among the seeds. `None` if all seeds turn out to be nodes under another name, such
/// as `localhost` for `127.0.0.1`.
fn ask_named_manager(store: &mut Store) -> Option<Result<ClusterStatus, String>> {
    let answer = ask_manager(store, Target::Manager);
    (answer.is_ok() || store.has_manager()).then_some(answer)
}

/// The status of the manager that the contacted node uses. `None` if the node reaches it and we cannot connect,
/// which is no fault: clients need not have a route to the manager.
fn ask_manager_of_node(
    store: &mut Store,
    host: Option<&str>,
) -> Option<(Target, Result<ClusterStatus, String>)> {
    let process = ask_one(store, Target::Any, &survey::process()).ok()?;
    let ProcessFigures { manager: dialed, manager_trouble: trouble, .. } = *process;
    if dialed.is_empty() {
        return None;
    }
    let manager = seen_from_here(&dialed, host);
    let to = Target::Addr(manager.clone());
    let answer = ask_manager(store, to.clone());
    if answer.is_err() && !trouble.is_empty() {
        return Some((to, Err(format!("{manager}: {}", trouble.replace(&dialed, &manager)))));
    }
    (answer.is_ok() || store.hangs(&manager)).then_some((to, answer))
}

/// The address of the manager that the contacted node uses.
pub(super) fn manager_of_node(store: &mut Store, status: &ClusterStatus) -> Option<String> {
    let dialed = ask_one(store, Target::Any, &survey::process()).ok()?.manager;
    (!dialed.is_empty()).then(|| seen_from_here(&dialed, remote_host(store, status).as_deref()))
}

/// An address that a node on `host` dials. A loopback address means that node's machine, which need not be ours.
fn seen_from_here(dialed: &str, host: Option<&str>) -> String {
    let host = host.filter(|_| is_loopback(dialed));
    host.map_or_else(|| dialed.to_owned(), |host| dialed.replacen(host_of(dialed), host, 1))
}

fn ask_manager(store: &mut Store, to: Target) -> Result<ClusterStatus, String> {
    store.within_ms(REPLY_TIMEOUT_MS, |store| ask_one(store, to, &survey::status()))
}
