//! The list of all servers of a cluster, and the release that each runs.

use super::health::manager_of_node;
use crate::ask::call_nodes;
use crate::direct::{Direct, Endpoint, NoReply};
use crate::exit::{Exit, Failure};
use gtstore_client::{Store, Target};
use gtstore_ports::report::servers::release_in;
pub(super) use gtstore_ports::report::servers::{json_server, node_of, nodes};
use gtstore_ports::report::survey::{self, Question, REPLY_TIMEOUT_MS};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::ClusterStatus;
use gtstore_protocol::wire::group::{ManagerView, State};
use gtstore_protocol::wire::hello::Server;
use gtstore_protocol::wire::operator::{OperatorRequest, Release};

pub(super) const NO_MANAGER: &str = "no manager answers; start it, or name it with --manager";

/// The managers, and then the nodes. The failure says why the managers are missing.
pub(super) fn all(store: &mut Store, status: &ClusterStatus) -> (Vec<Endpoint>, Option<Failure>) {
    match managers(store, status) {
        Ok(managers) => (managers.into_iter().chain(nodes(status)).collect(), None),
        Err(failure) => (nodes(status).collect(), Some(failure)),
    }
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

/// Each server's release.
pub(super) fn releases(
    direct: &mut Direct,
    servers: &[Endpoint],
) -> Result<Vec<Result<Release, NoReply>>, Failure> {
    Ok(direct
        .ask(servers, &OperatorRequest::Release, REPLY_TIMEOUT_MS)?
        .into_iter()
        .map(release_in)
        .collect())
}

/// `manager`, or `node 2`.
pub(super) fn label(server: Server) -> String {
    node_of(server).map_or_else(|| "manager".to_owned(), |node| format!("node {node}"))
}
