//! The handlers for the mode: who is ready for a secure cluster, closing it, and which keyspaces are audited.

use super::servers::{Server, Told, ask_each, ask_servers};
use super::{Given, ask, change, mismatch};
use crate::gateway::Answered;
use crate::gateway::keys::respond;
use crate::gateway::problem::wrong;
use crate::report::access::{json_client, json_standing};
use crate::report::json::object;
use crate::report::survey::REPLY_TIMEOUT_MS;
use gtstore_cluster::access::admin::{AccessReply, AccessRequest, Change, Link, Standing};
use gtstore_protocol::limits::{KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX};
use serde_json::Value;

pub(super) fn status(_: &mut Given) -> Answered {
    ask(&AccessRequest::Standing, |_, _, reply| {
        let AccessReply::Standing(standing) = reply else { return Err(mismatch()) };
        ask_servers(move |servers| {
            if standing.mode.allows_plain() {
                return ask_each(servers, &AccessRequest::Clients, REPLY_TIMEOUT_MS, move |it| {
                    tell(&standing, it)
                });
            }
            // No client gets in without a login and TLS, so no server is asked.
            tell(
                &standing,
                servers.into_iter().map(|it| (it, Ok(AccessReply::Clients(Vec::new())))).collect(),
            )
        })
    })
}

fn tell(standing: &Standing, told: Told) -> Answered {
    let unconfirmed = standing.unconfirmed(standing.version);
    let row = |(server, reply): (Server, _)| {
        let lag = unconfirmed.iter().find(|it| Some(it.0) == server.node).map(|it| it.1);
        let clients = match reply {
            // A node without `--tls` does not keep track.
            Ok(AccessReply::Clients(clients)) if lag != Some(Link::Plain) => {
                clients.iter().map(json_client).collect()
            }
            Ok(_) | Err(_) => Value::Null,
        };
        let mut row = server.json();
        row.extend(object([
            ("certificate", (lag != Some(Link::Away)).then_some(lag != Some(Link::Plain)).into()),
            ("confirmed", server.node.map(|_| lag.is_none()).into()),
            ("clients", clients),
        ]));
        row
    };
    respond(json_standing(standing, told.into_iter().map(row).collect()))
}

pub(super) fn close(Given { fields, .. }: &mut Given) -> Answered {
    let (allows_plain, is_forced) =
        (fields.flag("allow_plain")? == Some(true), fields.flag("force")? == Some(true));
    change(Change::Close { allows_plain, is_forced })
}

pub(super) fn set_audited(given: &mut Given) -> Answered {
    let names = given.fields.list::<String>("keyspaces", KEYSPACES_MAX)?;
    let names = names.filter(|names| names.iter().all(|name| name.len() <= KEYSPACE_NAME_BYTES_MAX));
    change(Change::Audit(names.ok_or_else(|| wrong("keyspaces is a list of the names of keyspaces"))?))
}
