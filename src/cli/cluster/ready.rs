//! `ready`: whether one server should be sent requests. It is the health check of the container image.

use crate::exit::{CommandResult, Exit, Failure};
use crate::interrupt;
use crate::options::Format;
use crate::output::Output;
use gtstore_admin::json::object;
use gtstore_admin::readiness::Verdict;
use gtstore_protocol::limits::cli::{PROBE_EVERY, PROBE_TIMEOUT};
use gtstore_server::probe;
use std::io::{ErrorKind, Write};
use std::time::{Duration, Instant};

/// The default HTTP port of a node.
pub(crate) const NODE_HTTP_PORT: u16 = 8401;
/// The default HTTP port of the manager.
const MANAGER_HTTP_PORT: u16 = 8400;

/// Asks until the server is ready or the wait is over, and prints the last answer.
pub(crate) fn run(out: &mut Output<'_>, addr: Option<&str>, wait_ms: u64) -> CommandResult {
    let began = Instant::now();
    let verdict = loop {
        let answer = ask(addr);
        let is_ready = answer.as_ref().is_ok_and(|verdict| verdict.reasons.is_empty());
        if is_ready || began.elapsed() >= Duration::from_millis(wait_ms) {
            break answer?;
        }
        interrupt::sleep(PROBE_EVERY)?;
    };
    let Verdict { reasons, note } = verdict;
    let is_ready = reasons.is_empty();
    match (out.format, note) {
        (Format::Json, note) => out.json(object([
            ("ready", is_ready.into()),
            ("reasons", reasons.into()),
            ("note", note.into()),
        ]))?,
        (Format::Table | Format::Plain, _) if !is_ready => {
            writeln!(out, "not ready: {}", reasons.join("; "))?;
        }
        (Format::Table, Some(note)) => writeln!(out, "ready, but {note}")?,
        (Format::Table | Format::Plain, _) => writeln!(out, "ready")?,
    }
    if is_ready { Ok(()) } else { Err(Failure::new(Exit::NotWell, "")) }
}

/// Without an address, asks this machine's node, or its manager if no node listens.
fn ask(addr: Option<&str>) -> Result<Verdict, Failure> {
    let local = |port| format!("127.0.0.1:{port}");
    let first = addr.map_or_else(|| local(NODE_HTTP_PORT), str::to_owned);
    let (asked, answer) = match probe::ask(&first, PROBE_TIMEOUT) {
        Err(error) if addr.is_none() && error.kind() == ErrorKind::ConnectionRefused => {
            let manager = local(MANAGER_HTTP_PORT);
            (format!("{first} or {manager}"), probe::ask(&manager, PROBE_TIMEOUT))
        }
        answer => (first, answer),
    };
    answer.map_err(|error| {
        let text =
            format!("cannot ask {asked}: {error}. Name the HTTP address that the server prints at its start");
        Failure::new(Exit::Unavailable, text)
    })
}
