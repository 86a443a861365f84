//! Cluster discovery: asks the manager or any node once, before the load starts.

use crate::Failure;
use crate::options::{Routing, Settings};
use gtstore_net::random;
use gtstore_net::sockets::{Net, NetEvent};
use gtstore_protocol::ring::{KeyspaceSettings, Table};
use gtstore_protocol::types::{ClientId, ClusterId, ConnId, Epoch, Incarnation, NodeId, RequestId};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, Rejection, v1};
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{Hello, Role};
use gtstore_protocol::wire::{Message, decode_table};
use std::time::{Duration, Instant};

/// How long each address may take to answer.
const ASK_WITHIN: Duration = Duration::from_secs(5);
const ASK_AGAIN: Duration = Duration::from_millis(50);
const CONTACT: RequestId = RequestId(1);
const TABLE: RequestId = RequestId(2);

/// What the load needs to know of a cluster.
#[derive(Debug)]
pub struct Cluster {
    /// Nodes that a client may connect to, with their addresses.
    pub contacts: Vec<(NodeId, String)>,
    /// The cluster's table, which gives the owners of keys.
    pub table: Table,
}

impl Cluster {
    /// The settings of the keyspace asked for.
    ///
    /// # Errors
    /// The cluster cannot serve the keyspace, or not with the quorums asked for.
    pub fn keyspace(&self, settings: &Settings) -> Result<KeyspaceSettings, Failure> {
        let Some((id, keyspace)) = self.table.keyspace(&settings.keyspace) else {
            return Err(Failure::Usage(format!(
                "there is no keyspace '{}'; see `gtstore keyspace list`, or make it with `gtstore keyspace create`",
                settings.keyspace
            )));
        };
        if !self.table.is_serving() || self.contacts.is_empty() {
            let members = u16::try_from(self.table.present().count()).unwrap_or(u16::MAX);
            return Err(Failure::Other(match members {
                0 => "the cluster has no members; start storage nodes".to_owned(),
                _ => Rejection::NotServing { members, needed: self.table.members_min }.to_string(),
            }));
        }
        if settings.txn_keys.is_some() && !id.is_strong() {
            let text = format!("--txn-keys needs a strong keyspace, and '{}' is eventual", keyspace.name);
            return Err(Failure::Usage(text));
        }
        let n = keyspace.settings.n;
        if settings.r > n || settings.w > n {
            let text = format!("-r and -w are at most {n}, the copies of keyspace '{}'", keyspace.name);
            return Err(Failure::Usage(text));
        }
        Ok(keyspace.settings)
    }

    /// Nodes to connect to.
    pub fn targets(&self, routing: Routing) -> Vec<(NodeId, String)> {
        match routing {
            Routing::Forwarder => self.contacts.clone(),
            Routing::Direct => {
                self.table.present().map(|(node, member)| (node, member.addr.clone())).collect()
            }
        }
    }
}

/// Asks each address in turn.
///
/// # Errors
/// None of them answers; the last reason is given.
pub fn find(net: &mut Net, addrs: &[String]) -> Result<Cluster, String> {
    let mut last = "no address is given".to_owned();
    for addr in addrs {
        match ask(net, addr) {
            Ok(cluster) => return Ok(cluster),
            Err(why) if v1::denials(&why).next().is_some() => return Err(format!("{addr}: {why}")),
            Err(why) => last = why,
        }
    }
    Err(format!(
        "no answer from {}: {last}. Is the manager running? Say where it is with --manager HOST[:PORT]; \
         a node's address works too",
        addrs.join(", ")
    ))
}

fn ask(net: &mut Net, addr: &str) -> Result<Cluster, String> {
    let id = random::id().map_err(|error| format!("no random id: {error}"))?;
    let hello = Hello::new(Role::Client(ClientId(id)), ClusterId(0), Incarnation(0));
    let conn = net.dial(addr, hello);
    let outcome = ask_on(net, conn);
    net.close(conn);
    net.flush();
    outcome
}

/// Requests the contacts and the table on a new connection, and retries until both are available.
fn ask_on(net: &mut Net, conn: ConnId) -> Result<Cluster, String> {
    let (began, mut events) = (Instant::now(), Vec::new());
    let (mut contacts, mut table) = (Vec::new(), None);
    while began.elapsed() < ASK_WITHIN {
        net.flush();
        net.poll(Some(Duration::from_millis(100)), &mut events)
            .map_err(|error| format!("cannot poll sockets: {error}"))?;
        for event in events.drain(..).filter(|event| event.conn() == Some(conn)) {
            match event {
                NetEvent::Welcomed { .. } => ask_both(net, conn),
                NetEvent::Frame { frame, .. } => match read(frame)? {
                    ClientReply::Contact(info) => contacts = info.nodes,
                    ClientReply::Table(bytes) => {
                        let told = decode_table(bytes).map_err(|error| format!("its table: {error}"))?;
                        if is_settled(&told) {
                            return Ok(Cluster { contacts, table: told });
                        }
                        table = Some(told);
                        ask_again(net, conn);
                    }
                    // The manager has no table to send while it is still storing it.
                    ClientReply::TableIsCurrent(_) => ask_again(net, conn),
                    ClientReply::Error(text) => return Err(text),
                    _ => return Err("its reply does not match the request".to_owned()),
                },
                NetEvent::Closed { why, .. } => return Err(why),
                NetEvent::Opened { .. }
                | NetEvent::Connected { .. }
                | NetEvent::Asked { .. }
                | NetEvent::Redis { .. }
                | NetEvent::Authenticator(_)
                | NetEvent::Drained { .. }
                | NetEvent::Woken => {}
            }
        }
    }
    let late = || format!("no answer within {} s", ASK_WITHIN.as_secs());
    table.map(|table| Cluster { contacts, table }).ok_or_else(late)
}

/// Requests the contacts and the table. Replies arrive in this order.
fn ask_both(net: &mut Net, conn: ConnId) {
    net.send(conn, CONTACT, &ClientRequest::Contact);
    net.send(conn, TABLE, &ClientRequest::Table { known: Epoch(0) });
}

fn ask_again(net: &mut Net, conn: ConnId) {
    std::thread::sleep(ASK_AGAIN);
    ask_both(net, conn);
}

/// Whether waiting would change nothing: sectors have owners, or there are too few members. A
/// cluster that was just started has all its members a little before it has owners.
fn is_settled(table: &Table) -> bool {
    table.is_serving() || table.present().count() < table.n.into()
}

fn read(frame: Frame) -> Result<ClientReply, String> {
    ClientReply::decode(frame.kind, frame.body).map_err(|error| format!("its answer: {error}"))
}
