//! Runs the administrative procedures of `gtstore_admin` for a command. This module only asks, and blocks meanwhile.

use crate::ask::{ask_one, ask_status, is_leaderless};
use crate::direct::Direct;
use crate::exit::{Exit, Failure};
use gtstore_access::names::is_loopback;
use gtstore_admin::directory::{self, Directory, NO_MANAGER, seen_from_here};
use gtstore_admin::procedure::{Contact, Step, Vantage};
use gtstore_admin::rounds::FromManager;
use gtstore_admin::servers::node_of;
use gtstore_admin::survey::{self, REPLY_TIMEOUT_MS, Survey};
use gtstore_client::{Store, Target};
use gtstore_protocol::ring::Table;
use gtstore_protocol::text::host_of;
use gtstore_protocol::wire::client::{ClusterStatus, ProcessFigures};
use gtstore_protocol::wire::hello::Server;
use std::net::UdpSocket;

/// Runs the administrative procedures of one command, and keeps the cluster's status and the connections between them.
pub(crate) struct Driver {
    pub(crate) contact: Contact,
    /// The connections for an operator's requests, once a procedure has needed them.
    direct: Option<Direct>,
}

impl Driver {
    /// Asks any server for its status and its table.
    pub(crate) fn contact(store: &mut Store) -> Result<Self, Failure> {
        let status = ask_status(store)?;
        let table = match store.table(Target::Any) {
            Ok(table) => Some(table),
            Err(_) if !status.serving => None,
            Err(error) => return Err(error.into()),
        };
        Ok(Self::new(store, status, table))
    }

    /// Starts from the status and the table that a health check has already fetched.
    pub(super) fn after(store: &Store, survey: &Survey) -> Self {
        Self::new(store, survey.status.clone(), survey.table.clone())
    }

    fn new(store: &Store, status: ClusterStatus, table: Option<Table>) -> Self {
        let vantage = remote_host(store, &status).map_or(Vantage::SameHost, Vantage::OtherHost);
        Self {
            contact: Contact { status, table, seeds: store.options().addrs.clone(), vantage },
            direct: None,
        }
    }

    /// Takes the steps of a procedure, and returns its result.
    pub(crate) fn run<T>(&mut self, store: &mut Store, mut step: Step<T>) -> Result<T, Failure> {
        loop {
            step = match step {
                Step::Calls { calls, timeout_ms, next } => {
                    let timeout_ms = match store.options().timeout_ms {
                        0 => timeout_ms,
                        users_ms => users_ms.min(timeout_ms),
                    };
                    next(store.within_ms(timeout_ms, |store| store.many(calls, |_, call| call, Ok)))
                }
                Step::Broadcast(broadcast, next) => next(self.direct()?.broadcast(*broadcast)?),
                Step::Manager { may_be_group, next } => {
                    next(find_manager(store, &self.contact.status, may_be_group))
                }
                Step::Prepared(call, next) => {
                    next(Some(store.within_ms(REPLY_TIMEOUT_MS, |store| store.call(*call))))
                }
                Step::Done(result) => return Ok(result),
            };
        }
    }

    /// Lists the managers and the nodes.
    pub(crate) fn directory(&mut self, store: &mut Store) -> Result<Directory, Failure> {
        self.run(store, directory::list(&self.contact))
    }

    /// The connections for an operator's requests.
    pub(super) fn direct(&mut self) -> Result<&mut Direct, Failure> {
        let direct = self.direct.take().map_or_else(|| Direct::new(self.contact.status.cluster_id), Ok)?;
        Ok(self.direct.insert(direct))
    }
}

/// The failure of a command that needs the managers, and has found none.
pub(super) fn no_manager() -> Failure {
    Failure::new(Exit::Unavailable, NO_MANAGER)
}

/// A server's name in tables: `manager`, or `node 2`.
pub(super) fn label(server: Server) -> String {
    node_of(server).map_or_else(|| "manager".to_owned(), |node| format!("node {node}"))
}

/// Asks a health survey's questions of the manager among the seeds, or else of the manager that the contacted node
/// uses.
fn find_manager(store: &mut Store, status: &ClusterStatus, may_be_group: bool) -> FromManager {
    let host = remote_host(store, status);
    let named = if has_manager(store, status) { ask_named_manager(store) } else { None };
    let ask_security_status = |store: &mut Store| ask_one(store, Target::Manager, &survey::security());
    let security =
        matches!(named, Some(Ok(_))).then(|| store.within_ms(REPLY_TIMEOUT_MS, ask_security_status));
    let (to, status) = named
        .map(|status| (Target::Manager, status))
        .or_else(|| ask_manager_of_node(store, host.as_deref()))
        .unzip();
    let has_answered =
        status.as_ref().is_some_and(|it| it.as_ref().err().is_none_or(|why| is_leaderless(why)));
    let ask_group =
        |to| store.within_ms(REPLY_TIMEOUT_MS, |store| ask_one(store, to, &survey::managers())).ok();
    FromManager { status, security, group: to.filter(|_| has_answered && may_be_group).and_then(ask_group) }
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

/// The status of the manager that the contacted node uses. `None` if the node reaches the manager and this process
/// cannot connect, which is no fault: clients need not have a route to the manager.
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

fn ask_manager(store: &mut Store, to: Target) -> Result<ClusterStatus, String> {
    store.within_ms(REPLY_TIMEOUT_MS, |store| ask_one(store, to, &survey::status()))
}
