//! The servers' versions and the cluster's compatibility level, as `status` shows them.

use super::driver::Driver;
use crate::exit::Failure;
use crate::output::joined;
use gtstore_admin::servers::node_of;
use gtstore_admin::survey::Survey;
use gtstore_admin::{directory, upgrade};
use gtstore_client::Store;
use gtstore_protocol::text::escaped;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::group::State;
use gtstore_protocol::wire::hello::Server;
use gtstore_protocol::wire::operator::Release;
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// The releases of the servers that have answered.
pub(super) struct Versions(Vec<(Server, Release)>);

impl Versions {
    /// Asks the servers for their releases. It skips those that were silent in the health check, so that no timeout is
    /// waited for twice.
    pub(super) fn ask(store: &mut Store, survey: &Survey) -> Result<Self, Failure> {
        let mut driver = Driver::after(store, survey);
        let mut servers = if matches!(survey.manager, Some(Ok(_))) {
            driver.run(store, directory::managers(&driver.contact))?
        } else {
            Vec::new()
        };
        servers.retain(|server| {
            !survey.group.managers.iter().any(|it| it.addr == server.at.addr && it.state == State::Down)
        });
        servers.extend(directory::nodes(&survey.status));
        let mut all: Vec<_> = servers.into_iter().map(|server| server.at).collect();
        all.retain(|at| node_of(at.server).is_none_or(|node| survey.views.contains_key(&node)));
        let releases = driver.run(store, upgrade::releases(survey.status.cluster_id, all.clone()))?;
        Ok(Self(
            all.iter().zip(releases).filter_map(|(at, release)| Some((at.server, release.ok()?))).collect(),
        ))
    }

    /// A server's version. If there are several managers, the manager's version is that of the acting one.
    pub(super) fn of(&self, server: Server) -> Option<String> {
        self.0.iter().rfind(|known| known.0 == server).map(|(_, release)| escaped(release.version.as_bytes()))
    }

    pub(super) fn differ(&self) -> bool {
        self.distinct().len() > 1
    }

    /// Whether the servers' versions differ, or allow a higher level than the cluster has.
    pub(super) fn is_upgrading(&self) -> bool {
        self.differ() || self.0.iter().any(|(_, release)| Some(release.level_max.0) > self.level())
    }

    /// A line on the versions and the level, for people; empty if no server has answered.
    pub(super) fn line(&self) -> String {
        let Some(level) = self.level() else { return String::new() };
        let hint = if self.is_upgrading() {
            "; an upgrade is unfinished: see 'gtstore cluster upgrade'"
        } else {
            ""
        };
        format!("Version {}, level {level}{hint}\n", joined(self.distinct(), " and "))
    }

    /// Adds `level` and `manager_version` to a status, and `version` to each of its `nodes`.
    pub(super) fn add_to(&self, status: &mut Map<String, Value>) {
        status.insert("level".to_owned(), self.level().into());
        status.insert("manager_version".to_owned(), self.of(Server::Manager).into());
        for row in status.get_mut("nodes").and_then(Value::as_array_mut).into_iter().flatten() {
            let node = row["id"].as_u64().and_then(|id| u32::try_from(id).ok());
            row["version"] = node.and_then(|node| self.of(Server::Node(NodeId(node)))).into();
        }
    }

    fn level(&self) -> Option<u16> {
        self.0.iter().map(|(_, release)| release.level.0).max()
    }

    fn distinct(&self) -> BTreeSet<String> {
        self.0.iter().map(|(_, release)| escaped(release.version.as_bytes())).collect()
    }
}
