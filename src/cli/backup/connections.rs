//! A connection to each node, for the messages of a backup. The store is used only for the table.
//!
//! This is not an `Exchange` of `gtstore_admin`, whose rules would harm a backup. A connection stays open after a
//! timeout, so that a node gets its requests in order. A node may have many requests in flight, and the first refusal
//! ends the backup.

use super::heed_interrupt;
use crate::{credentials, interrupt};
use gtstore_backup::{Answer, Error, Nodes};
use gtstore_client::{Store, Target};
use gtstore_net::sockets::{Net, NetEvent};
use gtstore_net::{clock, random};
use gtstore_protocol::limits::cli::INTERRUPT_POLL;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{ClientId, ClusterId, ConnId, Incarnation, Instant, NodeId, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::backup::{BackupReply, BackupRequest};
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{BACKUPS, DENIED, Hello, Role, Server, Welcome};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

pub(super) struct Connections<'a> {
    store: &'a mut Store,
    net: Net,
    cluster: ClusterId,
    addrs: BTreeMap<NodeId, String>,
    conns: BTreeMap<NodeId, Connection>,
    /// The id of the first request that is being waited for. Replies with lower ids are late, and are ignored.
    first: u64,
    asked: Vec<(NodeId, BackupRequest)>,
    answers: Vec<Option<Answer>>,
    random: u128,
    patience_ms: u64,
}

struct Connection {
    id: ConnId,
    /// Whether the node has sent its Welcome. Requests are held back until then.
    is_welcomed: bool,
}

impl<'a> Connections<'a> {
    pub(super) fn new(store: &'a mut Store, patience_ms: u64) -> io::Result<Self> {
        let (mut net, random) = (Net::new()?, random::id()?);
        net.set_credentials(credentials::current());
        let (cluster, addrs, conns, asked, answers) = Default::default();
        Ok(Self { store, net, cluster, addrs, conns, first: 1, asked, answers, random, patience_ms })
    }

    /// Sends the request with this index, or dials its node. In that case the request is sent when the Welcome arrives.
    fn send(&mut self, at: usize) {
        let (node, request) = &self.asked[at];
        match (self.conns.get(node), self.addrs.get(node)) {
            (Some(&Connection { id, is_welcomed: true }), _) => {
                let _ = self.net.send(id, RequestId(self.first + at as u64), request);
            }
            (Some(Connection { is_welcomed: false, .. }), _) => {}
            (None, Some(addr)) => {
                let hello = Hello::new(Role::Client(ClientId(self.random)), self.cluster, Incarnation(0));
                self.conns.insert(*node, Connection { id: self.net.dial(addr, hello), is_welcomed: false });
            }
            (None, None) => self.answers[at] = Some(Err("it is no longer a member".to_owned())),
        }
    }

    fn hear(&mut self, event: NetEvent) -> Result<(), Error> {
        let found = self.conns.iter().find(|(_, conn)| Some(conn.id) == event.conn());
        let Some((&node, &Connection { id: conn, .. })) = found else { return Ok(()) };
        match event {
            NetEvent::Welcomed { welcome, .. } => return self.welcome(node, conn, &welcome),
            NetEvent::Frame { frame, .. } => return self.take(node, frame),
            NetEvent::Closed { why, .. } if why.contains(DENIED) => {
                return Err(Error::Refused(format!("node {node}: {why}")));
            }
            NetEvent::Closed { why, .. } => self.lose(node, &why),
            _ => {}
        }
        Ok(())
    }

    fn welcome(&mut self, node: NodeId, conn: ConnId, welcome: &Welcome) -> Result<(), Error> {
        if welcome.server != Server::Node(node) {
            self.lose(node, "another server answers at its address");
            return Ok(());
        }
        if welcome.capabilities & BACKUPS == 0 {
            return Err(Error::Refused(format!(
                "node {node} is of a release without backups; upgrade the servers"
            )));
        }
        self.conns.insert(node, Connection { id: conn, is_welcomed: true });
        for at in 0..self.asked.len() {
            if self.asked[at].0 == node && self.answers[at].is_none() {
                self.send(at);
            }
        }
        Ok(())
    }

    fn take(&mut self, node: NodeId, Frame { kind, request, body }: Frame) -> Result<(), Error> {
        if let Ok(ClientReply::Error(text)) = ClientReply::decode(kind, body.clone()) {
            return Err(Error::Refused(text));
        }
        let at = request.0.checked_sub(self.first).and_then(|at| usize::try_from(at).ok());
        match (
            BackupReply::decode(kind, body),
            at.filter(|&at| self.asked.get(at).is_some_and(|it| it.0 == node)),
        ) {
            (Ok(reply), Some(at)) => self.answers[at] = Some(Ok(reply)),
            (Ok(_), None) => {}
            (Err(error), _) => self.lose(node, &error.to_string()),
        }
        Ok(())
    }

    /// Closes a node's connection, and fails its pending requests. The next request dials again.
    fn lose(&mut self, node: NodeId, why: &str) {
        self.conns.remove(&node).into_iter().for_each(|conn| self.net.close(conn.id));
        for (_, answer) in self.asked.iter().zip(&mut self.answers).filter(|(asked, _)| asked.0 == node) {
            answer.get_or_insert_with(|| Err(why.to_owned()));
        }
    }
}

impl Nodes for Connections<'_> {
    fn now(&mut self) -> Instant {
        clock::mono()
    }

    fn table(&mut self) -> Result<Table, Error> {
        let table = self.store.table(Target::Any);
        heed_interrupt()?;
        let table = table.map_err(|error| match error.may_pass() {
            true => Error::Unavailable(error.text),
            false => Error::Refused(error.text),
        })?;
        self.cluster = table.cluster_id;
        self.addrs = table.present().map(|(node, member)| (node, member.addr.clone())).collect();
        Ok(table)
    }

    fn ask(&mut self, requests: Vec<(NodeId, BackupRequest)>, timeout_ms: u64) -> Result<Vec<Answer>, Error> {
        // Only reads may be interrupted. The other requests are quick, and abandoning one would leave the nodes holding
        // a snapshot.
        let is_read = requests.iter().any(|(_, request)| matches!(request, BackupRequest::Read { .. }));
        self.first += self.asked.len() as u64;
        (self.answers, self.asked) = (vec![None; requests.len()], requests);
        (0..self.asked.len()).for_each(|at| self.send(at));
        let (mut until, mut events) = (clock::mono().after_ms(timeout_ms), Vec::new());
        let mut received_bytes = self.net.traffic().received_bytes;
        while self.answers.iter().any(Option::is_none) {
            if is_read {
                heed_interrupt()?;
            }
            let left = Duration::from_micros(until.micros_since(clock::mono()));
            self.net.flush();
            let polled = self.net.poll(Some(left.min(INTERRUPT_POLL)), &mut events);
            polled.map_err(|error| Error::Refused(format!("waiting for sockets failed: {error}")))?;
            events.drain(..).try_for_each(|event| self.hear(event))?;
            // Many pages may take long on a slow link, so their timeout counts from the last bytes that came.
            if is_read
                && std::mem::replace(&mut received_bytes, self.net.traffic().received_bytes) != received_bytes
            {
                until = clock::mono().after_ms(timeout_ms);
                continue;
            }
            // If this process was paused, the replies may be waiting in the sockets. They are read first.
            if left.is_zero() && !self.net.has_unread() {
                break;
            }
        }
        let silent = || Err(format!("it has not answered within {timeout_ms} ms"));
        Ok(self.answers.drain(..).map(|answer| answer.unwrap_or_else(silent)).collect())
    }

    fn pause(&mut self, ms: u64) -> Result<(), Error> {
        interrupt::sleep(Duration::from_millis(ms)).map_err(|_| Error::Interrupted)
    }

    fn patience_ms(&self) -> u64 {
        self.patience_ms
    }

    fn random(&mut self) -> u128 {
        self.random = self.random.wrapping_add(1).max(1);
        self.random
    }
}
