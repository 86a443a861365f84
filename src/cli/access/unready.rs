//! The clients that `security close` would cut off: asks the servers for them, and puts them into words.

use crate::ask::ask_status;
use crate::exit::Failure;
use crate::interrupt;
use crate::limits::CLIENT_QUIET_MS;
use gtstore_client::{Answer, Call, Store, Target};
use gtstore_cluster::access::admin::{AccessReply, AccessRequest};
use gtstore_cluster::access::lately::Unready;
use gtstore_ports::report::access::json_client;
use gtstore_protocol::limits::access::CLIENT_SEEN_LATELY_MS;
use gtstore_protocol::text::{escaped, human_span};
use gtstore_protocol::types::NodeId;
use gtstore_server::console::say;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Pause between two looks at clients that may come again.
const LOOK_AGAIN: Duration = Duration::from_millis(250);

/// The clients of each server that has answered, the manager as node 0. Only an administrator is told of any.
pub(super) struct Clients {
    told: BTreeMap<NodeId, Vec<Unready>>,
    /// The nodes that are up, and have not answered here.
    silent: Vec<NodeId>,
}

impl Clients {
    pub(super) fn ask(store: &mut Store) -> Result<Self, Failure> {
        let nodes = ask_status(store)?.nodes.into_iter().filter(|node| node.health.is_up());
        let servers =
            nodes.map(|node| (node.node, Target::Addr(node.addr))).chain([(NodeId(0), Target::Manager)]);
        let request = AccessRequest::Clients.message();
        let calls: BTreeMap<_, _> = servers
            .map(|(server, to)| (store.submit(Call::Ask { to, request: request.clone() }), server))
            .collect();
        let mut told = BTreeMap::new();
        while let Some((call, outcome)) = store.next_done()? {
            if let (Some(&server), Ok(Answer::Told(reply))) = (calls.get(&call), outcome)
                && let Some(AccessReply::Clients(listed)) = AccessReply::of(&reply)
            {
                told.insert(server, listed);
            }
        }
        let silent = calls.into_values().filter(|server| !told.contains_key(server)).collect();
        Ok(Self { told, silent })
    }

    /// Those of the clients that are `meant` which are at work. One that has no open connection may make one for each
    /// request, or be done. So it is watched until it comes again, or has been quiet for [`CLIENT_QUIET_MS`].
    pub(super) fn at_work(store: &mut Store, is_meant: impl Fn(&Unready) -> bool) -> Result<Self, Failure> {
        let began = Instant::now();
        loop {
            let watched_ms = began.elapsed().as_millis();
            let mut clients = Self::ask(store)?;
            clients.retain(&is_meant);
            let is_quiet = clients.all().all(|client| client.idle_ms >= CLIENT_QUIET_MS);
            clients.retain(|client| client.is_connected || u128::from(client.idle_ms) < watched_ms);
            if is_quiet || !clients.is_empty() {
                for node in clients.silent.iter().filter(|_| !clients.told.is_empty()) {
                    say(format_args!("warning: node {node} could not be asked for its clients"));
                }
                return Ok(clients);
            }
            interrupt::sleep(LOOK_AGAIN)?;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all().next().is_none()
    }

    /// An indented line for each client, whichever servers it uses.
    pub(super) fn lines(&self) -> String {
        let mut merged: BTreeMap<_, (u64, bool)> = BTreeMap::new();
        for client in self.all() {
            let lacks = match (client.is_anonymous, client.is_plain) {
                (true, true) => "no login, no TLS",
                (true, false) => "no login",
                (false, _) => "no TLS",
            };
            let seen = merged.entry((&client.host, &client.protocol, lacks)).or_insert((u64::MAX, false));
            *seen = (seen.0.min(client.idle_ms), seen.1 || client.is_connected);
        }
        let lines = merged.into_iter().map(|((host, protocol, lacks), (idle_ms, is_connected))| {
            let over = if idle_ms >= CLIENT_SEEN_LATELY_MS { "over " } else { "" };
            let (ago, connected) =
                (human_span(idle_ms / 1000), if is_connected { ", connected" } else { "" });
            let (host, protocol) = (escaped(host.as_bytes()), escaped(protocol.as_bytes()));
            format!("  {host} ({protocol}): {lacks}; last request {over}{ago} ago{connected}\n")
        });
        lines.collect()
    }

    /// The clients of one server; null if it has not told them.
    pub(super) fn json(&self, server: NodeId) -> Value {
        self.told.get(&server).map_or(Value::Null, |clients| clients.iter().map(json_client).collect())
    }

    fn retain(&mut self, is_kept: impl Fn(&Unready) -> bool) {
        self.told.values_mut().for_each(|clients| clients.retain(&is_kept));
    }

    fn all(&self) -> impl Iterator<Item = &Unready> {
        self.told.values().flatten()
    }
}
