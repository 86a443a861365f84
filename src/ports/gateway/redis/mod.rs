//! `POST /v1/redis`: Redis commands over HTTP (`docs/design/console/values.md`).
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
use gtstore_access::{Caller, Need, Refusal, Role};
use gtstore_protocol::http::Request;
use gtstore_protocol::limits::KEYSPACE_NAME_BYTES_MAX;
use gtstore_protocol::types::Now;
use gtstore_protocol::wire::relay::Posted;
use gtstore_values::scripts::is_lock_script;
use gtstore_values::table::Flags;
use plan::Plan;

pub(super) fn post(gateway: &Gateway, now: Now, request: &Request, mut params: Params) -> Answered {
    let body = upload::body(request)?.clone();
    let keyspace = params.parsed::<String>("keyspace")?.filter(|name| !name.is_empty());
    let keyspace = keyspace.unwrap_or_else(|| Database::default().keyspace().to_owned());
    params.finish()?;
    let (plan, is_node) = (Plan::parse(&body)?, gateway.options.holds_keys);
    if keyspace.len() > KEYSPACE_NAME_BYTES_MAX {
        return Err(no_keyspace());
    }
    Next::with_caller(move |caller| {
        if let Some(caller) = caller {
            require(caller, &keyspace, &plan).map_err(|why| refused(&why))?;
            // `access::admit` has already charged one request and the body's bytes.
            let requests: usize = plan.calls().map(|call| call.keys().count().max(1)).sum();
            caller.charge(now.mono, requests.saturating_sub(1), 0);
            if !is_node {
                audit(caller, &keyspace, &plan);
            }
        }
        let user = caller.and_then(Caller::user).map(|user| user.name.clone());
        let checked = RedisRequest {
            posted: Posted { user, keyspace, body },
            only_reads: plan.only_reads(),
            status: None,
        };
        match is_node {
            true => Ok(Next::Redis(Box::new(checked))),
            false => ask_status(move |_, _, status| {
                Ok(Next::Redis(Box::new(RedisRequest { status: Some(status), ..checked })))
            }),
        }
    })
}

/// Checks all commands before any runs. The session checks each again.
fn require(caller: &Caller, keyspace: &str, plan: &Plan) -> Result<(), Refusal> {
    plan.calls().try_for_each(|call| {
        let (name, flags) = (call.spec.name, call.spec.flags);
        call.with_needs(keyspace, |needs| caller.require(name, needs))?;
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

/// Writes the audit entries that a Redis session would write. A manager has no such session.
fn audit(caller: &Caller, keyspace: &str, plan: &Plan) {
    for call in plan.calls() {
        session::audit(caller, keyspace, call);
        if call.spec.flags.has(Flags::SCRIPT) {
            session::audit_script(caller, keyspace, call);
        }
    }
}
