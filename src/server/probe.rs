//! Asks one server's `/readyz`, which needs neither TLS nor a login.
//!
//! It blocks, so the event loops never call it. `gtstore ready` and the thread that notifies systemd do.

use crate::limits::PROBE_REPLY_BYTES_MAX;
use gtstore_admin::readiness::Verdict;
use gtstore_net::sockets::resolve;
use gtstore_protocol::text::printable;
use serde_json::Value;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// Asks the server whose HTTP port is at `addr`. Apart from resolving the name, this takes at most `timeout`.
pub fn ask(addr: &str, timeout: Duration) -> io::Result<Verdict> {
    ask_at(addr, "/readyz", timeout)
}

/// Asks a manager whether it votes in its group.
pub(crate) fn ask_group(addr: &str, timeout: Duration) -> io::Result<Verdict> {
    ask_at(addr, "/readyz/group", timeout)
}

fn ask_at(addr: &str, path: &str, timeout: Duration) -> io::Result<Verdict> {
    let until = Instant::now() + timeout;
    let mut stream = connect(addr, until)?;
    // Every server accepts this `Host`, under whatever name it was reached.
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes())?;
    let (mut reply, mut chunk) = (Vec::new(), [0; 4096]);
    while reply.len() < PROBE_REPLY_BYTES_MAX {
        stream.set_read_timeout(Some(time_left(until)?))?;
        match stream.read(&mut chunk) {
            Ok(0) => break,
            Ok(count) => reply.extend_from_slice(&chunk[..count]),
            Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::WouldBlock) => {}
            Err(error) => return Err(error),
        }
    }
    verdict_in(&reply).ok_or_else(|| io::Error::other("this is not the HTTP port of a GTStore server"))
}

/// Tries the addresses of a name in turn. They share the time, so that a silent one leaves some for the next.
fn connect(addr: &str, until: Instant) -> io::Result<TcpStream> {
    let mut places = resolve(addr)?;
    let mut failure = ErrorKind::NotFound.into();
    while let Some(place) = places.pop_front() {
        let shares = u32::try_from(places.len() + 1).unwrap_or(u32::MAX);
        match TcpStream::connect_timeout(&place, time_left(until)? / shares) {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

fn time_left(until: Instant) -> io::Result<Duration> {
    let left = until.checked_duration_since(Instant::now()).filter(|left| !left.is_zero());
    left.ok_or_else(|| io::Error::new(ErrorKind::TimedOut, "no answer in time"))
}

/// Reads a response of `/readyz`. Its texts come back printable, on one line each.
fn verdict_in(reply: &[u8]) -> Option<Verdict> {
    let mut headers = [httparse::EMPTY_HEADER; 32];
    let mut response = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(head_bytes) = response.parse(reply).ok()? else { return None };
    let body: Value = serde_json::from_slice(reply.get(head_bytes..)?).ok()?;
    let text = |value: &Value| value.as_str().map(|text| printable(text.as_bytes()).replace('\n', " "));
    let reasons = match body.get("reasons") {
        Some(reasons) => reasons.as_array()?.iter().map(text).collect::<Option<_>>()?,
        // The server could not determine its readiness, for example because it is overloaded. Use its error message.
        None => vec![text(body.get("detail").or(body.get("error"))?)?],
    };
    let verdict = Verdict { reasons, note: body.get("note").and_then(text) };
    (verdict.reasons.is_empty() == (response.code? == 200)).then_some(verdict)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(status: u16, body: &str) -> Option<Verdict> {
        verdict_in(format!("HTTP/1.1 {status} X\r\n\r\n{body}").as_bytes())
    }

    #[test]
    fn another_programs_200_is_no_verdict() {
        for body in ["", "ok", "{}", r#"{"reasons":[1]}"#, r#"{"detail":"hello"}"#] {
            assert_eq!(read(200, body), None, "{body}");
        }
        assert_eq!(read(200, r#"{"ready":true,"reasons":[]}"#), Some(Verdict::default()));
    }

    #[test]
    fn a_reason_stays_on_one_line() {
        let verdict = read(503, r#"{"reasons":["a\nREADY=1\u001b[2J"]}"#).unwrap();
        assert!(!verdict.reasons[0].contains(char::is_control), "{verdict:?}");
    }
}
