//! `POST /v1/redis`: Redis commands over HTTP. `openapi.json` has the formats.
//!
//! Each request gets a session of a node's Redis port, so commands behave as they do there. `--redis off` closes only
//! that port's listener, and leaves this route open.
//!
//! ```text
//! request -> plan -> rights --on a node------------------> a visit -> a session of the Redis port
//!                           '--on a manager--> relay --> a node --^
//! ```
//! | file | owns |
//! |---|---|
//! | this one | the route, and the check of its rights |
//! | `plan` | the request's body, and which commands HTTP cannot serve |
//! | `relay` | requests that await their responses; a manager's link to a node |
//! | `visits` | at the node: the sessions that serve HTTP |
//! | `dialogue`, `listener` | what is said to such a session: commands, or a subscription |
//! | `json` | its replies as JSON |

mod dialogue;
mod json;
mod listener;
mod plan;
mod relay;
mod visits;

pub(super) use relay::{RedisRequest, Relay};
pub(crate) use visits::{Name, Visits};

use super::access::refused;
use super::ask::ask_status;
use super::params::Params;
use super::problem::no_keyspace;
use super::{Answered, Gateway, Next, upload};
use crate::redis::run::Database;
use crate::redis::session;
use bytes::Bytes;
use gtstore_access::{Caller, Need, Refusal, Role};
use gtstore_protocol::http::Request;
use gtstore_protocol::limits::KEYSPACE_NAME_BYTES_MAX;
use gtstore_protocol::types::Now;
use gtstore_protocol::wire::client::ClusterStatus;
use gtstore_protocol::wire::relay::Posted;
use gtstore_values::scripts::is_lock_script;
use gtstore_values::table::Flags;
use plan::Plan;

pub(super) fn post(gateway: &Gateway, now: Now, request: &Request, mut params: Params) -> Answered {
    let body = upload::body(request)?.clone();
    let keyspace = params.parsed::<String>("keyspace")?;
    let keyspace = keyspace.unwrap_or_else(|| Database::default().keyspace().to_owned());
    params.finish()?;
    let (plan, is_node) = (Plan::parse(&body)?, gateway.options.holds_keys);
    if keyspace.len() > KEYSPACE_NAME_BYTES_MAX {
        return Err(no_keyspace());
    }
    if is_node && matches!(plan, Plan::Pipeline(_)) {
        return check(now, plan, keyspace, body, None);
    }
    ask_status(move |_, now, mut status| {
        // A proxy may send each poll of a pub/sub subscription to a different node. If each of those subscribed, the
        // client would get every message several times. So all nodes relay to one: the last node that is up, which is
        // also the first that a manager ever dials.
        let home = status.nodes.iter().rfind(|node| node.health.is_up()).map(|node| node.node);
        status.nodes.retain(|node| !is_node || Some(node.node) == home);
        let is_here = is_node && home.is_none_or(|home| home == status.observer);
        check(now, plan, keyspace, body, (!is_here).then_some(status))
    })
}

/// Checks, meters and audits a request, and has it run: here, or at one of the nodes of `status`.
fn check(now: Now, plan: Plan, keyspace: String, body: Bytes, status: Option<ClusterStatus>) -> Answered {
    Next::with_caller(move |caller| {
        if let Some(caller) = caller {
            require(caller, &keyspace, &plan).map_err(|why| refused(&why))?;
            // `access::admit` has already charged one request and the body's bytes.
            let requests: usize = plan.calls().map(|call| call.keys().count().max(1)).sum();
            caller.charge(now.mono, requests.saturating_sub(1), 0);
            if status.is_some() {
                audit(caller, &keyspace, &plan);
            }
        }
        let user = caller.and_then(Caller::user).map(|user| user.name.clone());
        let (posted, only_reads) = (Posted { user, keyspace, body }, plan.only_reads());
        Ok(Next::Redis(Box::new(RedisRequest { posted, only_reads, status })))
    })
}

/// Checks all commands before any runs. The session checks each again.
fn require(caller: &Caller, keyspace: &str, plan: &Plan) -> Result<(), Refusal> {
    plan.calls().try_for_each(|call| {
        let (name, flags) = (call.spec.name, call.spec.flags);
        session::with_needs(caller, keyspace, call, |needs| caller.require(name, needs))?;
        let script = match name {
            "script|load" => call.args.get(2),
            _ => call.args.get(1).filter(|_| flags.has(Flags::SCRIPT) && !flags.has(Flags::BY_DIGEST)),
        };
        match script.is_some_and(|text| !is_lock_script(text)) {
            true => caller.require(name, &[Need::Role(Role::Scripts)]),
            false => Ok(()),
        }
    })
}

/// Writes the audit entries that a Redis session would write. It is called for a request that is relayed to another
/// node, since that request has no session at this server.
fn audit(caller: &Caller, keyspace: &str, plan: &Plan) {
    for call in plan.calls() {
        session::audit(caller, keyspace, call);
        session::audit_flush(caller, keyspace, call);
        if call.spec.flags.has(Flags::SCRIPT) {
            session::audit_script(caller, keyspace, call);
        }
    }
}
