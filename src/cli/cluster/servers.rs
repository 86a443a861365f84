//! The list of all servers of a cluster, and the release that each runs.

use super::health::manager_of_node;
use crate::ask::call_nodes;
use crate::direct::{Direct, Endpoint, NoReply};
use crate::exit::{Exit, Failure};
use crate::output::object;
use gtstore_client::{Store, Target};
use gtstore_ports::report::survey::{self, Question, REPLY_TIMEOUT_MS};
use gtstore_protocol::ring::{Level, MemberState};
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::ClusterStatus;
use gtstore_protocol::wire::group::{ManagerView, State};
use gtstore_protocol::wire::hello::{LIMITS, Server};
use gtstore_protocol::wire::operator::{OperatorReply, OperatorRequest, Release};
use serde_json::{Map, Value};

/// The version of the servers that cannot be asked for theirs.
const VERSION_UNASKED: &str = "0.1.0";
pub(super) const NO_MANAGER: &str = "no manager answers; start it, or name it with --manager";

/// The managers, and then the nodes. The failure says why the managers are missing.
pub(super) fn all(store: &mut Store, status: &ClusterStatus) -> (Vec<Endpoint>, Option<Failure>) {
    match managers(store, status) {
        Ok(managers) => (managers.into_iter().chain(nodes(status)).collect(), None),
        Err(failure) => (nodes(status).collect(), Some(failure)),
    }
}

/// The members that have not been evicted.
pub(super) fn nodes(status: &ClusterStatus) -> impl Iterator<Item = Endpoint> {
    let members = status.nodes.iter().filter(|row| row.state != MemberState::Lost);
    members.map(|row| Endpoint { server: Server::Node(row.node), addr: row.addr.clone() })
}

/// All managers, found through the seeds or else through the contacted node. The one that acts is last.
pub(super) fn managers(store: &mut Store, status: &ClusterStatus) -> Result<Vec<Endpoint>, Failure> {
    let mut seeds = store.options().addrs.clone();
    seeds.retain(|seed| status.nodes.iter().all(|node| node.addr != *seed));
    // Below that level there is one manager, and it may not know the question about a group.
    let is_sole = store.table(Target::Any).is_ok_and(|table| table.level < Level::TEN);
    let find = if is_sole { sole_manager } else { group };
    let found =
        find(store, &seeds).or_else(|| manager_of_node(store, status).and_then(|addr| find(store, &[addr])));
    let addrs = found.ok_or_else(|| Failure::new(Exit::Unavailable, NO_MANAGER))?;
    Ok(addrs.into_iter().map(|addr| Endpoint { server: Server::Manager, addr }).collect())
}

fn sole_manager(store: &mut Store, seeds: &[String]) -> Option<Vec<String>> {
    let mut statuses = answers(store, seeds, &survey::status()).into_iter();
    statuses.find(|(_, status)| status.observer == NodeId(0)).map(|(seed, _)| vec![seed])
}

/// The newest group that a seed knows. A seed stands in for a manager whose own address does not reach it from here.
/// That address comes first, because a seed may be a load balancer.
fn group(store: &mut Store, seeds: &[String]) -> Option<Vec<String>> {
    let views = answers(store, seeds, &survey::managers());
    let (seed, newest) =
        views.iter().filter(|(_, view)| !view.managers.is_empty()).max_by_key(|(_, view)| view.decree)?;
    if newest.decree == 0 {
        return Some(vec![seed.clone()]);
    }
    let mut managers = newest.managers.clone();
    managers.sort_by_key(|manager| manager.state == State::Acting);
    let aliased = managers
        .iter()
        .filter(|it| views.iter().any(|(seed, view)| view.observer == it.id && *seed != it.addr));
    let reached = answers(store, &aliased.map(|it| it.addr.clone()).collect::<Vec<_>>(), &survey::managers());
    let way_to = |manager: ManagerView| {
        let found = reached.iter().chain(&views).find(|(_, view)| view.observer == manager.id);
        found.map_or(manager.addr, |(addr, _)| addr.clone())
    };
    Some(managers.into_iter().map(way_to).collect())
}

/// Asks addresses concurrently, and returns those that have answered.
fn answers<T>(store: &mut Store, addrs: &[String], question: &Question<T>) -> Vec<(String, T)> {
    let outcomes =
        call_nodes(store, addrs.iter().map(|addr| question.call(Target::Addr(addr.clone()))).collect());
    addrs
        .iter()
        .zip(outcomes)
        .filter_map(|(addr, outcome)| Some((addr.clone(), question.read(outcome).ok()?)))
        .collect()
}

/// Each server's release. [`NoReply::TooOld`] stands for one from before the first level.
pub(super) fn releases(
    direct: &mut Direct,
    servers: &[Endpoint],
) -> Result<Vec<Result<Release, NoReply>>, Failure> {
    let read = |reply| match reply {
        Ok(OperatorReply::Release(release)) => Ok(release),
        Ok(OperatorReply::Audit(_) | OperatorReply::Diagnostics(_)) => Err(NoReply::unexpected()),
        // Of the releases that lack the request, only that of level 9 has this capability.
        Err(NoReply::TooOld { capabilities }) if capabilities & LIMITS != 0 => Ok(Release {
            version: VERSION_UNASKED.to_owned(),
            level_max: Level::OLDEST,
            level: Level::OLDEST,
        }),
        Err(why) => Err(why),
    };
    Ok(direct.ask(servers, &OperatorRequest::Release, REPLY_TIMEOUT_MS)?.into_iter().map(read).collect())
}

/// `manager`, or `node 2`.
pub(super) fn label(server: Server) -> String {
    node_of(server).map_or_else(|| "manager".to_owned(), |node| format!("node {node}"))
}

pub(super) fn node_of(server: Server) -> Option<NodeId> {
    if let Server::Node(node) = server { Some(node) } else { None }
}

/// The fields that name a server in JSON. A manager's `node` is null.
pub(super) fn json_server(at: &Endpoint) -> Map<String, Value> {
    object([("node", node_of(at.server).map(|node| node.0).into()), ("addr", at.addr.as_str().into())])
}
