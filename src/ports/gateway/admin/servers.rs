//! Puts one request about access to all servers: this manager, the other managers, and the nodes.

use super::{ask, mismatch};
use crate::gateway::Answered;
use crate::gateway::ask::{ask_all, ask_status};
use crate::report::json::object;
use crate::report::survey;
use gtstore_cluster::access::admin::{AccessReply, AccessRequest};
use gtstore_protocol::client::Target;
use gtstore_protocol::ring::MemberState;
use gtstore_protocol::types::NodeId;
use serde_json::{Map, Value};

pub(super) struct Server {
    /// `None` for a manager.
    pub(super) node: Option<NodeId>,
    addr: String,
    /// `None` for a node that is down, and is not waited for.
    target: Option<Target>,
}

/// Each server's reply, or why there is none.
pub(super) type Told = Vec<(Server, Result<AccessReply, String>)>;

impl Server {
    /// The fields that name it.
    pub(super) fn json(&self) -> Map<String, Value> {
        object([("node", self.node.map(|node| node.0).into()), ("addr", self.addr.as_str().into())])
    }
}

/// Continues with all servers.
pub(super) fn ask_servers(then: impl FnOnce(Vec<Server>) -> Answered + Send + 'static) -> Answered {
    ask(&AccessRequest::Managers, |_, _, reply| {
        let AccessReply::Managers(group) = reply else { return Err(mismatch()) };
        ask_status(move |_, _, status| {
            let managers = group.managers.into_iter().map(|it| {
                let target =
                    if it.id == group.observer { Target::Any } else { Target::Addr(it.addr.clone()) };
                Server { node: None, addr: it.addr, target: Some(target) }
            });
            let nodes = status.nodes.into_iter().filter(|it| it.state != MemberState::Lost).map(|it| {
                let target = it.health.is_up().then(|| Target::Addr(it.addr.clone()));
                Server { node: Some(it.node), addr: it.addr, target }
            });
            then(managers.chain(nodes).collect())
        })
    })
}

pub(super) fn ask_each(
    servers: Vec<Server>,
    request: &AccessRequest,
    timeout_ms: u32,
    then: impl FnOnce(Told) -> Answered + Send + 'static,
) -> Answered {
    let question = survey::access(request);
    let calls = servers.iter().filter_map(|server| Some(question.call(server.target.clone()?))).collect();
    ask_all(calls, timeout_ms, move |_, _, outcomes| {
        let mut replies = outcomes.into_iter().map(|outcome| question.read(outcome));
        let pair = |server: Server| match server.target.as_ref().and_then(|_| replies.next()) {
            None => (server, Err("it is down".to_owned())),
            Some(Ok(AccessReply::Refused(why))) => (server, Err(why.text().to_owned())),
            Some(reply) => (server, reply),
        };
        then(servers.into_iter().map(pair).collect())
    })
}
