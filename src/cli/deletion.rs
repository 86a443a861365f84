//! Reports to the cluster that a command is about to delete all keys with a prefix. The servers see only single
//! deletes, so their audit would otherwise have no line about it.

use crate::ask::{ask_status, keyspace_name};
use crate::direct::{Direct, Endpoint, NoReply};
use crate::exit::{CommandResult, Exit, Failure};
use gtstore_admin::survey::REPLY_TIMEOUT_MS;
use gtstore_client::{Credentials, Error, ErrorKind, Store, Target};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::activity::{ActivityReply, Ask, KeyName};
use gtstore_protocol::wire::client::v1::LACKS_RIGHT;
use gtstore_protocol::wire::hello::Server;
use gtstore_protocol::wire::operator::OperatorRequest;

/// Has one server audit the deletion of a prefix in the store's keyspace. `credentials` are the store's.
///
/// # Errors
/// The user may not delete the whole prefix, or no server answers. Nothing must be deleted then.
pub(crate) fn announce(store: &mut Store, credentials: Credentials, prefix: &[u8]) -> CommandResult {
    if store.table(Target::Any)?.level < Level::THIRTEEN {
        return Ok(());
    }
    let status = ask_status(store)?;
    // The addresses that the user has named come first, because some clients reach no others.
    let server = if status.observer == NodeId(0) { Server::Manager } else { Server::Node(status.observer) };
    let named = store.options().addrs.iter().map(|addr| Endpoint { server, addr: addr.clone() });
    let up = status.nodes.into_iter().filter(|row| row.health.is_up());
    let nodes = up.map(|row| Endpoint { server: Server::Node(row.node), addr: row.addr });

    let ask = Ask::Deleting(KeyName::new(keyspace_name(store.options()), prefix));
    let request = OperatorRequest::Activity(Box::new(ask));
    let mut direct = Direct::with_credentials(status.cluster_id, credentials)?;
    let mut trouble = String::new();
    for to in named.chain(nodes) {
        match direct.ask_one::<ActivityReply>(&to, &request, REPLY_TIMEOUT_MS)? {
            Ok(_) => return Ok(()),
            Err(NoReply::Refused(why)) if why.contains(LACKS_RIGHT) => {
                return Err(Error::new(ErrorKind::Refused, why).into());
            }
            Err(why) => trouble = format!("{to}: {why}"),
        }
    }
    Err(Failure::new(Exit::Unavailable, format!("no server takes note of the deletion ({trouble})")))
}
