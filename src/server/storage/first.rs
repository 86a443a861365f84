//! Detects another process that runs with this data directory's node identity.
//!
//! The directory lock detects this on one machine. It does not work across hosts on some network and FUSE file systems,
//! nor for a copy on a cloned machine. So before changing the directory, the process probes the node's registered
//! address.

use gtstore_engine::FileName;
use gtstore_net::random;
use gtstore_net::sockets::{Net, NetEvent};
use gtstore_net::tls::Tls;
use gtstore_node::identity::Identity;
use gtstore_protocol::types::{ClientId, ClusterId, Incarnation};
use gtstore_protocol::wire::decode_table;
use gtstore_protocol::wire::hello::{Hello, Role, Server, Welcome};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

/// Timeout for the probe's connect, and again for its handshake. TCP retransmits after a second, and one lost packet
/// must not make the other process look dead.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The manager's report that another process has this node's identity.
pub(super) struct Taken {
    /// The other process's address.
    pub(super) first: String,
    /// The incarnation that this process started in the directory.
    pub(super) life: Incarnation,
}

impl Taken {
    /// Checks that no other process has started an incarnation in the directory since this one did.
    ///
    /// # Errors
    /// Another process uses this same directory, not a copy.
    pub(super) fn check(&self, dir: &Path) -> Result<(), String> {
        let is_ours = read_identity(dir).is_some_and(|identity| identity.incarnation == self.life);
        if is_ours { Ok(()) } else { Err(in_use(dir, &self.first)) }
    }
}

/// Returns the address of a process that runs as this node on another copy of the directory, if any.
///
/// # Errors
/// Such a process uses this same directory.
pub(super) fn look_for_first(dir: &Path, own: &str, tls: Option<&Tls>) -> Result<Option<String>, String> {
    let table = fs::read(dir.join(FileName::Table.to_text())).ok();
    let table = table.and_then(|bytes| decode_table(bytes.into()).ok());
    // Normal startup reports damaged files.
    let (Some(identity), Some(table)) = (read_identity(dir), table) else { return Ok(None) };
    let Some(member) = table.members.get(&identity.node).filter(|member| member.addr != own) else {
        return Ok(None);
    };
    let is_it = |welcome: &Welcome| {
        welcome.server == Server::Node(identity.node) && welcome.cluster_id == identity.cluster_id
    };
    let Some(first) = ask(&member.addr, tls).filter(is_it) else { return Ok(None) };
    // If this directory's identity file lists the other process's incarnation, that process uses this same directory
    // and not a copy. Read the file again, because the process may have started during the probe. Any listed
    // incarnation counts, since a process that was rejected may have recorded a later one.
    let has_lived = |identity: Identity| identity.has_lived(first.incarnation);
    if read_identity(dir).is_none_or(has_lived) {
        return Err(in_use(dir, &member.addr));
    }
    Ok(Some(member.addr.clone()))
}

/// The directory's identity, if its file is intact.
fn read_identity(dir: &Path) -> Option<Identity> {
    let bytes = fs::read(dir.join(FileName::Identity.to_text())).ok()?;
    Identity::decode(&bytes.into()).ok()
}

fn in_use(dir: &Path, first: &str) -> String {
    format!(
        "the data directory {} is in use by the process at {first}, or was copied while that one ran. Stop that one \
         first, or give this one a directory of its own with --data-dir",
        dir.display()
    )
}

/// Performs a handshake with `addr`. Returns `None` on failure or timeout.
fn ask(addr: &str, tls: Option<&Tls>) -> Option<Welcome> {
    let (mut net, mut events) = (Net::new().ok()?, Vec::new());
    net.set_credentials(tls.map(Tls::credentials).unwrap_or_default());
    net.dial(addr, Hello::new(Role::Client(ClientId(random::id().ok()?)), ClusterId(0), Incarnation(0)));
    let mut until = Instant::now() + ANSWER_WITHIN;
    loop {
        net.poll(Some(until.checked_duration_since(Instant::now())?), &mut events).ok()?;
        net.flush();
        for event in events.drain(..) {
            match event {
                NetEvent::Connected { .. } => until = Instant::now() + ANSWER_WITHIN,
                NetEvent::Welcomed { welcome, .. } => return Some(welcome),
                NetEvent::Closed { .. } => return None,
                NetEvent::Opened { .. }
                | NetEvent::Frame { .. }
                | NetEvent::Asked { .. }
                | NetEvent::Redis { .. }
                | NetEvent::Authenticator(_)
                | NetEvent::Drained { .. }
                | NetEvent::Woken => {}
            }
        }
    }
}
