//! The clients that `security close` would cut off: asks the servers for them, and puts them into words.

use crate::cluster::driver::Driver;
use crate::exit::Failure;
use crate::interrupt;
use crate::limits::CLIENT_QUIET_MS;
use gtstore_access::lately::Unready;
use gtstore_admin::access::json_client;
use gtstore_admin::directory::{Directory, FromEach, NO_MANAGER, unready_clients};
use gtstore_client::Store;
use gtstore_protocol::limits::access::CLIENT_SEEN_LATELY_MS;
use gtstore_protocol::text::{escaped, human_span};
use gtstore_protocol::wire::hello::Server;
use gtstore_server::console::say;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Pause between two polls for clients that may reconnect.
const LOOK_AGAIN: Duration = Duration::from_millis(250);

/// Each server's clients that lack a login or TLS. Servers list them only for an administrator.
pub(super) struct Clients(FromEach<Vec<Unready>>);

impl Clients {
    pub(super) fn ask(store: &mut Store, driver: &mut Driver, servers: &Directory) -> Result<Self, Failure> {
        let procedure = unready_clients(servers, store.options().timeout_ms);
        driver.run(store, procedure).map(Self)
    }

    /// The active clients among those that `is_meant` accepts. A client without an open connection may connect for each
    /// request, or may be done. So it is watched until it returns, or has been quiet for [`CLIENT_QUIET_MS`].
    pub(super) fn active(
        store: &mut Store,
        driver: &mut Driver,
        servers: &Directory,
        is_meant: impl Fn(&Unready) -> bool,
    ) -> Result<Self, Failure> {
        let began = Instant::now();
        loop {
            let watched_ms = began.elapsed().as_millis();
            let mut clients = Self::ask(store, driver, servers)?;
            clients.retain(&is_meant);
            let is_quiet = clients.all().all(|client| client.idle_ms >= CLIENT_QUIET_MS);
            clients.retain(|client| client.is_connected || u128::from(client.idle_ms) < watched_ms);
            if is_quiet || !clients.is_empty() {
                clients.warn_of_silent(servers);
                return Ok(clients);
            }
            interrupt::sleep(LOOK_AGAIN)?;
        }
    }

    /// Warns of each server that has not listed its clients. If no server has, it prints nothing: the user is then
    /// probably no administrator, and the request to secure the cluster will fail with that message.
    fn warn_of_silent(&self, servers: &Directory) {
        if self.0.iter().all(|(_, reply)| reply.is_err()) {
            return;
        }
        if servers.managers.is_empty() {
            say(format_args!("warning: the managers could not be asked for their clients: {NO_MANAGER}"));
        }
        for (server, _) in self.0.iter().filter(|(server, reply)| reply.is_err() && !server.is_down) {
            say(format_args!("warning: {} could not be asked for its clients", server.at));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all().next().is_none()
    }

    /// An indented line for each client. A client that uses several servers gets one line.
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

    /// The clients of one node, or of all managers together; null if none of those servers has listed its clients.
    pub(super) fn json(&self, of: Server) -> Value {
        let replies = self.0.iter().filter(|(server, _)| server.at.server == of);
        let mut lists = replies.flat_map(|(_, reply)| reply).peekable();
        if lists.peek().is_none() { Value::Null } else { lists.flatten().map(json_client).collect() }
    }

    fn retain(&mut self, is_kept: impl Fn(&Unready) -> bool) {
        self.0.iter_mut().flat_map(|(_, reply)| reply).for_each(|clients| clients.retain(&is_kept));
    }

    fn all(&self) -> impl Iterator<Item = &Unready> {
        self.0.iter().flat_map(|(_, reply)| reply).flatten()
    }
}
