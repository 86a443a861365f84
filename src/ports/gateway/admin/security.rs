//! The handlers for the security mode: listing the clients that still lack a login or TLS, making both mandatory, and
//! choosing the audited keyspaces.

use super::servers::{ask_directory, json_listed};
use super::{Given, ask, change, mismatch};
use crate::gateway::Answered;
use crate::gateway::driver::run;
use crate::gateway::keys::respond;
use crate::gateway::problem::wrong;
use gtstore_access::admin::{AccessReply, AccessRequest, Change, Link, Standing};
use gtstore_access::lately::Unready;
use gtstore_admin::access::{json_client, json_standing};
use gtstore_admin::directory::{FromEach, Listed, unready_clients};
use gtstore_admin::json::object;
use gtstore_admin::servers::node_of;
use gtstore_protocol::limits::{KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX};
use serde_json::Value;

pub(super) fn status(_: &mut Given) -> Answered {
    ask(&AccessRequest::Standing, |_, _, reply| {
        let AccessReply::Standing(standing) = reply else { return Err(mismatch()) };
        ask_directory(move |directory| {
            if standing.mode.allows_plain() {
                return run(unready_clients(&directory, 0), move |clients| report(&standing, clients));
            }
            // The cluster already requires a login and TLS, so no server can have clients without them, and none is
            // asked.
            report(&standing, directory.all().map(|server| (server.clone(), Ok(Vec::new()))).collect())
        })
    })
}

fn report(standing: &Standing, clients: FromEach<Vec<Unready>>) -> Answered {
    let unconfirmed = standing.unconfirmed(standing.version);
    let row = |(server, reply): (Listed, Result<Vec<Unready>, String>)| {
        let node = node_of(server.at.server);
        let lag = unconfirmed.iter().find(|it| Some(it.0) == node).map(|it| it.1);
        let clients = match reply {
            // A node without `--tls` does not keep track of its clients, so its empty list means nothing.
            Ok(clients) if lag != Some(Link::Plain) => clients.iter().map(json_client).collect(),
            Ok(_) | Err(_) => Value::Null,
        };
        let mut row = json_listed(&server);
        row.extend(object([
            ("certificate", (lag != Some(Link::Away)).then_some(lag != Some(Link::Plain)).into()),
            ("confirmed", node.map(|_| lag.is_none()).into()),
            ("clients", clients),
        ]));
        row
    };
    respond(json_standing(standing, clients.into_iter().map(row).collect()))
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
