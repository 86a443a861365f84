//! Lists all servers of a cluster, and puts one request about access to each of them.
//!
//! ```text
//! the seeds --none is a manager--> the manager that the contacted node dials
//!     `------------> the newest group that they know <-----------'
//! ```

use crate::limits::CLIENTS_REPLY_MS;
use crate::procedure::{Contact, Step, Vantage, ask};
use crate::servers::Endpoint;
use crate::survey::{self, MANAGER, REPLY_TIMEOUT_MS};
use gtstore_access::admin::{AccessReply, AccessRequest};
use gtstore_access::lately::Unready;
use gtstore_access::names::is_loopback;
use gtstore_protocol::client::Target;
use gtstore_protocol::ring::{Level, MemberState};
use gtstore_protocol::text::host_of;
use gtstore_protocol::types::Health;
use gtstore_protocol::wire::client::ClusterStatus;
use gtstore_protocol::wire::group::{GroupView, ManagerView, State};
use gtstore_protocol::wire::hello::Server;

/// Why a list of servers has no manager.
pub const NO_MANAGER: &str = "no manager answers; start it, or name it with --manager";
/// Why a node was not asked.
pub(crate) const IS_DOWN: &str = "it is down";

/// A server in the list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listed {
    /// The server, at an address that the caller can reach.
    pub at: Endpoint,
    /// The address that the server gives out. It differs from `at.addr` for a manager that is reached through a seed.
    pub advertised_addr: String,
    /// Where a client's calls to this server go.
    pub target: Target,
    /// True for a node that no server hears. A manager is always asked, since one that cannot write still answers.
    pub is_down: bool,
}

/// Each server with its reply, or with the reason why there is none.
pub type FromEach<T> = Vec<(Listed, Result<T, String>)>;

/// The servers of a cluster.
#[derive(Clone, Debug)]
pub struct Directory {
    /// All managers, the acting one last; empty if no manager answers.
    pub managers: Vec<Listed>,
    pub nodes: Vec<Listed>,
}

impl Directory {
    /// The managers, and then the nodes.
    pub fn all(&self) -> impl Iterator<Item = &Listed> {
        self.managers.iter().chain(&self.nodes)
    }

    /// The endpoints of the managers, and then those of the nodes.
    pub fn endpoints(&self) -> Vec<Endpoint> {
        self.all().map(|server| server.at.clone()).collect()
    }
}

impl Listed {
    fn new(server: Server, addr: String) -> Self {
        let target = Target::Addr(addr.clone());
        Self { at: Endpoint { server, addr: addr.clone() }, advertised_addr: addr, target, is_down: false }
    }
}

/// The members that have not been evicted.
pub fn nodes(status: &ClusterStatus) -> Vec<Listed> {
    let members = status.nodes.iter().filter(|row| row.state != MemberState::Lost);
    members
        .map(|row| Listed {
            is_down: row.health == Health::Down,
            ..Listed::new(Server::Node(row.node), row.addr.clone())
        })
        .collect()
}

/// Lists the managers and the nodes.
pub fn list(contact: &Contact) -> Step<Directory> {
    let nodes = nodes(&contact.status);
    managers(contact).map(|managers| Directory { managers, nodes })
}

/// Lists all managers, the acting one last. They are found through the seeds, or else through the contacted node.
pub fn managers(contact: &Contact) -> Step<Vec<Listed>> {
    // Below cluster level (feature version) 10 there is only one manager, and its release may not understand the
    // request that lists the group of managers.
    let is_sole = contact.table.as_ref().is_some_and(|table| table.level < Level::TEN);
    let find = if is_sole { sole_manager } else { group };
    let is_node = |seed: &String| contact.status.nodes.iter().any(|node| node.addr == *seed);
    let seeds = contact.seeds.iter().filter(|seed| !is_node(seed));
    let seeds = seeds.map(|seed| Listed::new(Server::Manager, seed.clone()));
    if contact.vantage == Vantage::InManager {
        // The gateway's own manager runs this release, so it can always be asked for the group of managers.
        return group(seeds.map(|own| Listed { target: Target::Any, ..own }).collect());
    }
    let dialed = dialed_manager(contact);
    find(seeds.collect())
        .then(move |found| if found.is_empty() { dialed.then(find) } else { Step::Done(found) })
}

/// The manager that the contacted node dials, whether or not it answers. The list is empty if there is no such node.
pub(crate) fn dialed_manager(contact: &Contact) -> Step<Vec<Listed>> {
    let host = if let Vantage::OtherHost(host) = &contact.vantage { Some(host.clone()) } else { None };
    ask([Target::Any], survey::process(), REPLY_TIMEOUT_MS).map(move |replies| {
        let dialed = replies.into_iter().flatten().map(|it| it.manager).filter(|addr| !addr.is_empty());
        dialed.map(|addr| Listed::new(Server::Manager, seen_from_here(&addr, host.as_deref()))).collect()
    })
}

/// Translates an address that a node on `host` dials. A loopback address means that node's host, not the caller's.
pub fn seen_from_here(dialed: &str, host: Option<&str>) -> String {
    let host = host.filter(|_| is_loopback(dialed));
    host.map_or_else(|| dialed.to_owned(), |host| dialed.replacen(host_of(dialed), host, 1))
}

/// The first seed that answers as a manager.
fn sole_manager(seeds: Vec<Listed>) -> Step<Vec<Listed>> {
    ask(targets(&seeds), survey::status(), REPLY_TIMEOUT_MS).map(|statuses| {
        let mut replies = seeds.into_iter().zip(statuses);
        let found = replies.find(|(_, status)| status.as_ref().is_ok_and(|it| it.observer == MANAGER));
        found.map(|(seed, _)| seed).into_iter().collect()
    })
}

/// Lists the managers of the newest group that any seed address reports. If the caller cannot reach a manager at its
/// advertised address, a seed that leads to it is used instead. The advertised address is tried first, because a seed
/// may be a load balancer.
fn group(seeds: Vec<Listed>) -> Step<Vec<Listed>> {
    ask_views(seeds).then(|views| {
        let known = views.iter().filter(|(_, view)| !view.managers.is_empty());
        let Some((seed, newest)) = known.max_by_key(|(_, view)| view.decree) else {
            return Step::Done(Vec::new());
        };
        if let (0, [sole]) = (newest.decree, &newest.managers[..]) {
            return Step::Done(vec![Listed { advertised_addr: sole.addr.clone(), ..seed.clone() }]);
        }
        let mut managers = newest.managers.clone();
        managers.sort_by_key(|manager| manager.state == State::Acting);
        let has_alias = |manager: &&ManagerView| {
            let is_alias = |seed: &Listed| seed.target != Target::Any && seed.at.addr != manager.addr;
            views.iter().any(|(seed, view)| view.observer == manager.id && is_alias(seed))
        };
        let aliased =
            managers.iter().filter(has_alias).map(|it| Listed::new(Server::Manager, it.addr.clone()));
        ask_views(aliased.collect()).map(move |reached| {
            let route = |manager: ManagerView| {
                let own = Listed::new(Server::Manager, manager.addr);
                match reached.iter().chain(&views).find(|(_, view)| view.observer == manager.id) {
                    Some((via, _)) if via.target == Target::Any => Listed { target: Target::Any, ..own },
                    Some((via, _)) => Listed { advertised_addr: own.advertised_addr, ..via.clone() },
                    None => own,
                }
            };
            managers.into_iter().map(route).collect()
        })
    })
}

/// Asks presumed managers for their view of the group, and keeps those that have answered.
fn ask_views(servers: Vec<Listed>) -> Step<Vec<(Listed, GroupView)>> {
    ask(targets(&servers), survey::managers(), REPLY_TIMEOUT_MS).map(|views| {
        servers.into_iter().zip(views).filter_map(|(server, view)| Some((server, view.ok()?))).collect()
    })
}

/// The targets of the servers that are not down.
fn targets(servers: &[Listed]) -> Vec<Target> {
    servers.iter().filter(|server| !server.is_down).map(|server| server.target.clone()).collect()
}

/// Puts a request about access to the servers that are not down. A refusal counts as a failure.
pub fn ask_each(
    servers: Vec<Listed>,
    request: &AccessRequest,
    timeout_ms: u32,
) -> Step<FromEach<AccessReply>> {
    ask(targets(&servers), survey::access(request), timeout_ms).map(|replies| {
        let mut replies = replies.into_iter();
        let pair = |server: Listed| match if server.is_down { None } else { replies.next() } {
            None => (server, Err(IS_DOWN.to_owned())),
            Some(Ok(AccessReply::Refused(why))) => (server, Err(why.text().to_owned())),
            Some(reply) => (server, reply),
        };
        servers.into_iter().map(pair).collect()
    })
}

/// Asks every server for its clients that lack a login or TLS, which `security close` may cut off.
/// `timeout_ms` is the user's own timeout, or 0. It can lengthen the wait for slow servers.
pub fn unready_clients(directory: &Directory, timeout_ms: u32) -> Step<FromEach<Vec<Unready>>> {
    let read = |reply| match reply {
        AccessReply::Clients(clients) => Ok(clients),
        _ => Err("its reply does not match the request".to_owned()),
    };
    ask_each(directory.all().cloned().collect(), &AccessRequest::Clients, CLIENTS_REPLY_MS.max(timeout_ms))
        .map(move |replies| {
            replies.into_iter().map(|(server, reply)| (server, reply.and_then(read))).collect()
        })
}
