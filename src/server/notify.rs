//! Tells systemd that a server has started, for units of `Type=notify`. Without `$NOTIFY_SOCKET` it does nothing.
//!
//! The manager has started once it listens, because nodes must reach it before the cluster serves. A node has started
//! once its `/readyz` answers 200, so `systemctl restart` on one machine after another is a safe rolling restart.

use super::probe;
use gtstore_protocol::limits::cli::{PROBE_EVERY, PROBE_TIMEOUT};
use std::ffi::OsStr;
use std::io;
use std::net::SocketAddr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{self as unix, UnixDatagram};

const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";

/// Reports the start as complete.
pub(super) fn started() {
    send("READY=1\nSTATUS=");
}

/// Tells systemd that startup is complete once the server at the HTTP address `http` is ready, and until then reports
/// why it is not. Without HTTP, readiness cannot be probed, so startup is reported as complete at once.
pub(super) fn started_when_ready(http: Option<SocketAddr>) -> Result<(), String> {
    let Some(http) = http.filter(|_| std::env::var_os(SOCKET_VARIABLE).is_some()) else {
        started();
        return Ok(());
    };
    let thread = std::thread::Builder::new().name("notify".to_owned());
    let spawned = thread.spawn(move || wait_until_ready(&http.to_string()));
    spawned.map(drop).map_err(|error| format!("cannot start the thread that notifies systemd: {error}"))
}

fn wait_until_ready(http: &str) {
    let mut told = String::new();
    loop {
        let why = match probe::ask(http, PROBE_TIMEOUT) {
            Ok(verdict) if verdict.reasons.is_empty() => return started(),
            Ok(verdict) => verdict.reasons.join("; "),
            Err(error) => format!("cannot ask {http}: {error}"),
        };
        if why != told {
            send(&format!("STATUS=not ready: {why}"));
            told = why;
        }
        std::thread::sleep(PROBE_EVERY);
    }
}

fn send(message: &str) {
    let Some(socket) = std::env::var_os(SOCKET_VARIABLE) else { return };
    if let Err(error) = send_to(&socket, message) {
        log::warn!("cannot notify systemd at {}: {error}", socket.display());
    }
}

fn send_to(socket: &OsStr, message: &str) -> io::Result<()> {
    let addr = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => unix::SocketAddr::from_abstract_name(name)?,
        None => unix::SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &addr).map(drop)
}
