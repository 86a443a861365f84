//! The procedures of an upgrade: finding its next step, and finishing it by raising the cluster's level.

use super::{NextStep, Row, Upgrade};
use crate::directory::{self, Directory, NO_MANAGER};
use crate::exchange::Broadcast;
use crate::json::object;
use crate::limits::FINISH_UPGRADE_MS;
use crate::procedure::{Contact, Step, broadcast};
use crate::rounds::{self, Listing};
use crate::servers::{Endpoint, NoReply, release_in};
use crate::survey::REPLY_TIMEOUT_MS;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::ClusterId;
use gtstore_protocol::wire::client::{ClientReply, Objection};
use gtstore_protocol::wire::hello::Server;
use gtstore_protocol::wire::operator::{Kept, OperatorRequest, Release};
use serde_json::{Map, Value};
use std::fmt;

/// When [`look`] surveys the cluster's health, which takes several requests to every node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Surveying {
    Always,
    /// Only if the releases call for a restart or for the finish. This is for the web console's polls.
    BeforeAStep,
}

/// An upgrade that is finished.
#[derive(Debug)]
pub struct Finished {
    pub level: Level,
    /// False if the cluster was at that level already.
    pub is_raised: bool,
    /// All servers. Some may not have learnt the level yet.
    pub servers: Vec<Endpoint>,
}

/// Why an upgrade is not known to be finished.
#[derive(Debug)]
pub enum Unfinished {
    /// The acting manager cannot be reached. Nothing was changed.
    Unavailable(String),
    /// The cluster is not ready, or the manager has refused. Nothing was changed.
    Refused(String),
    /// The manager may have received the request, and has not replied.
    Unknown(String),
}

impl Finished {
    pub fn json(&self) -> Map<String, Value> {
        object([("level", self.level.0.into()), ("raised", self.is_raised.into())])
    }
}

/// Asks servers for their releases, which come in the same order.
pub fn releases(cluster: ClusterId, servers: Vec<Endpoint>) -> Step<Vec<Result<Release, NoReply>>> {
    broadcast(Broadcast { cluster, servers, request: OperatorRequest::Release, timeout_ms: REPLY_TIMEOUT_MS })
        .map(|replies| replies.into_iter().map(release_in).collect())
}

/// Finds each server's release, and the next step toward the newest release among the servers and this program.
pub fn look(contact: Contact, surveying: Surveying) -> Step<Upgrade> {
    ask_rows(&contact).then(move |rows| {
        let upgrade = Upgrade::new(rows, own_release());
        if surveying == Surveying::BeforeAStep && matches!(upgrade.step, NextStep::Done | NextStep::Wait(_)) {
            return Step::Done(upgrade);
        }
        check(contact, upgrade)
    })
}

/// Has the acting manager raise the cluster level (feature version), if all servers support it. That cannot be undone,
/// so a caller may name the level that its user expects. Otherwise it is the newest that the acting manager supports.
/// With `keeps_durability`, the databases that [`durability_note`](super::durability_note) names stay as they are.
pub fn finish(
    contact: Contact,
    wanted: Option<Level>,
    keeps_durability: bool,
) -> Step<Result<Finished, Unfinished>> {
    ask_rows(&contact).then(move |rows| {
        let servers = rows.iter().map(|row| row.at.clone()).collect();
        let releases = || rows.iter().flat_map(|row| &row.release);
        if let Some(level) = wanted.filter(|_| wanted == releases().map(|release| release.level).max()) {
            return Step::Done(Ok(Finished { level, is_raised: false, servers }));
        }
        let (manager, release) = match acting_manager(&rows) {
            Ok(acting) => acting,
            Err(why) => return Step::Done(Err(why)),
        };
        let (cluster, level) = (contact.status.cluster_id, release.level_max);
        if let Some(wanted) = wanted.filter(|&wanted| wanted != level) {
            let why = unchanged(&manager, &format!("it leads to level {level}, and not to level {wanted}"));
            return Step::Done(Err(Unfinished::Refused(why)));
        }
        let finished = Finished { level, is_raised: release.level < level, servers };
        if release.level == level {
            // The cluster is already at the newest level that the acting manager supports. If another server supports a
            // higher one, the manager still runs the old release, and reporting success would be wrong.
            if releases().any(|other| other.level_max > level) {
                let why = unchanged(&manager, &"it has yet to be upgraded");
                return Step::Done(Err(Unfinished::Refused(why)));
            }
            // The cluster is at this level already, so the request changes nothing. It is sent anyway, so that the
            // manager checks that the caller has the right to finish an upgrade.
            return raise(cluster, manager, finished, None);
        }
        // Check that every manager supports the new level, because the acting manager does not know the other managers'
        // releases. Nodes need no check here: the acting manager refuses if one is unreachable or too old.
        for Row { at, release, .. } in rows.iter().filter(|row| row.at.server == Server::Manager) {
            let why = match release {
                Ok(release) if release.level_max >= level => continue,
                Ok(_) => unchanged(at, &"it has yet to be upgraded"),
                Err(why) => unchanged(at, why),
            };
            return Step::Done(Err(Unfinished::Refused(why)));
        }
        raise(
            cluster,
            manager,
            finished,
            (keeps_durability && level >= Level::THIRTEEN).then_some(Kept::Durability),
        )
    })
}

/// Lists all servers with their releases: the managers with the acting one last, and then the nodes.
fn ask_rows(contact: &Contact) -> Step<Vec<Row>> {
    let (cluster, nodes) = (contact.status.cluster_id, directory::nodes(&contact.status));
    // If no manager answers, as during its restart, list the one that the contacted node dials.
    let dialed = directory::dialed_manager(contact);
    let managers =
        directory::managers(contact).then(|found| if found.is_empty() { dialed } else { Step::Done(found) });
    managers.then(move |managers| {
        let servers = Directory { managers, nodes }.endpoints();
        releases(cluster, servers.clone()).map(|releases| {
            let row = |(at, release)| Row { at, release, unready: None };
            servers.into_iter().zip(releases).map(row).collect()
        })
    })
}

fn check(contact: Contact, upgrade: Upgrade) -> Step<Upgrade> {
    rounds::begin(contact.status, contact.table, Listing::IfOverdue).map(|survey| upgrade.checked(&survey))
}

fn acting_manager(rows: &[Row]) -> Result<(Endpoint, Release), Unfinished> {
    let row = rows.iter().rfind(|row| row.at.server == Server::Manager);
    let Row { at, release, .. } = row.ok_or_else(|| Unfinished::Unavailable(NO_MANAGER.to_owned()))?;
    let release = release.clone().map_err(|why| Unfinished::Unavailable(unchanged(at, &why)))?;
    Ok((at.clone(), release))
}

fn raise(
    cluster: ClusterId,
    manager: Endpoint,
    finished: Finished,
    kept: Option<Kept>,
) -> Step<Result<Finished, Unfinished>> {
    let request = OperatorRequest::FinishUpgrade { level: finished.level, kept };
    let servers = vec![manager.clone()];
    broadcast::<ClientReply>(Broadcast { cluster, servers, request, timeout_ms: FINISH_UPGRADE_MS }).map(
        move |mut replies| match replies.pop().unwrap_or_else(|| Err(NoReply::unexpected())) {
            Ok(_) => Ok(finished),
            Err(why @ NoReply::TooOld { .. }) => Err(Unfinished::Refused(unchanged(&manager, &why))),
            Err(NoReply::Refused(why)) if Objection::read(&why) == Objection::NotYet => {
                Err(Unfinished::Unavailable(why))
            }
            Err(NoReply::Refused(why)) => Err(Unfinished::Refused(why)),
            Err(NoReply::Silent(why)) => {
                Err(Unfinished::Unknown(format!("{manager}: {why}; the level may have been raised")))
            }
        },
    )
}

fn unchanged(at: &Endpoint, why: &dyn fmt::Display) -> String {
    format!("{at}: {why}; nothing was changed")
}

fn own_release() -> Release {
    Release { version: env!("CARGO_PKG_VERSION").to_owned(), level_max: Level::NEWEST, level: Level::NEWEST }
}
