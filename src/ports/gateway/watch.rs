//! `/v1/watch`: the changes of a key or a prefix, as server-sent events.
//!
//! All streams share one [`Watcher`]. On a node it uses the node's own watches; at a manager it connects to a node. A
//! stream gets its next batch when its socket has sent the previous one. If the streams may miss changes, they end with
//! an error, because only their clients can switch to another server.

use super::ask::{ask_status, ask_table};
use super::events::{BEAT, stream, turn_away};
use super::params::Params;
use super::problem::{no_keyspace, status_of, wrong};
use super::{Answered, Gateway, Next, Output, access};
use crate::limits::{HTTP_WATCH_TROUBLE_MS, HTTP_WATCHES_MAX};
use crate::watch::position::Position;
use bytes::Bytes;
use gtstore_admin::json::{json_event, object};
use gtstore_protocol::client::watcher::{self, WatchId, Watcher};
use gtstore_protocol::http::{Header, Request, Response};
use gtstore_protocol::limits::watch::WATCH_WAIT_MS;
use gtstore_protocol::limits::{HTTP_BYTES_MAX, HTTP_HEAD_BYTES_MAX, KEY_BYTES_MAX};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::types::{ConnId, Instant, Now};
use gtstore_protocol::wire::watch::{Batch, NO_POSITION, Subject, WatchFrom, WatchPosition, Watched};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::Arc;

/// The final comment of a stream whose client should reconnect with its last position.
const COME_BACK: &str = ": the memory for replies is full; reconnect\n\n";

/// The open streams. Each watch has the id of its connection.
#[derive(Debug)]
pub(super) struct Streams {
    watcher: Watcher,
    subjects: BTreeMap<ConnId, Arc<Subject>>,
    /// The streams that wait for their next batch because their users are over a rate limit, each with the end of its
    /// wait.
    resting: BTreeSet<(Instant, ConnId)>,
    /// When the watcher's present trouble began; `None` while it has none.
    troubled_since: Option<Instant>,
}

impl Streams {
    pub(super) fn new() -> Self {
        Self {
            watcher: Watcher::new(WATCH_WAIT_MS),
            subjects: BTreeMap::new(),
            resting: BTreeSet::new(),
            troubled_since: None,
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.watcher.deadline().into_iter().chain(self.resting.first().map(|rest| rest.0)).min()
    }
}

/// `GET /v1/watch?key=K` or `?prefix=P`, with `&keyspace=NAME` and `&from=present|changes|POSITION`.
pub(super) fn watch(gateway: &Gateway, request: &Request, mut params: Params) -> Answered {
    let keys = match (params.take("key"), params.take("prefix")) {
        (Some(key), None) if !key.is_empty() => Watched::key(key),
        (None, Some(prefix)) => Watched::prefix(prefix),
        _ => return Err(wrong("name either a key or a prefix; prefix= watches all keys")),
    };
    if keys.bytes.len() > KEY_BYTES_MAX {
        return Err(wrong(&format!("a key or prefix has at most {KEY_BYTES_MAX} bytes")));
    }
    let subject = Subject { keyspace: params.parsed("keyspace")?.unwrap_or_default(), keys };
    // A browser that reconnects repeats its URL, and adds the last id.
    let given = params.take("from");
    let from = from_of(request.header(Header::LastEvent).filter(|id| !id.is_empty()).or(given).as_deref())?;
    params.finish()?;
    if gateway.streams.subjects.len() >= HTTP_WATCHES_MAX {
        let text = format!("this server has its limit of {HTTP_WATCHES_MAX} watches over HTTP; ask another");
        return Ok(Next::Respond(turn_away(request, &text)));
    }
    Next::with_caller(move |caller| {
        caller.map_or(Ok(()), |caller| access::permit_watch(caller, &subject))?;
        ask_table(move |_, _, table| match table.keyspace(&subject.keyspace) {
            Some(_) => Ok(Next::Watch(stream(""), Box::new((subject, from)))),
            None => Err(no_keyspace()),
        })
    })
}

fn from_of(text: Option<&[u8]>) -> Result<WatchFrom, Response> {
    match text {
        None | Some(b"present") => Ok(WatchFrom::Present),
        Some(b"changes") => Ok(WatchFrom::Changes),
        Some(text) => {
            let position = str::from_utf8(text).ok().and_then(|text| text.parse::<WatchPosition>().ok());
            let position = position.filter(|position| Position::read(position).is_some());
            position.map(WatchFrom::Position).ok_or_else(|| wrong(NO_POSITION))
        }
    }
}

impl Gateway {
    pub(super) fn begin_stream(
        &mut self,
        now: Now,
        conn: ConnId,
        (subject, from): (Subject, WatchFrom),
        out: &mut Vec<Output>,
    ) {
        self.streams.subjects.insert(conn, Arc::new(subject.clone()));
        self.tell_watcher(now, watcher::Input::Begin(conn.0, subject, from), out);
    }

    /// Forgets the watch of a connection, if it has one.
    pub(super) fn end_stream(&mut self, now: Now, conn: ConnId, out: &mut Vec<Output>) {
        if self.streams.subjects.remove(&conn).is_some() {
            self.tell_watcher(now, watcher::Input::End(conn.0), out);
        }
    }

    /// Ends a stream with an error event. A browser then reconnects once, and gets the error as an HTTP status.
    pub(super) fn fail_stream(
        &mut self,
        now: Now,
        conn: ConnId,
        (code, detail): (&str, &str),
        out: &mut Vec<Output>,
    ) {
        out.push(Output::EndStream { conn, bytes: error_event(code, detail) });
        self.end_stream(now, conn, out);
    }

    /// Asks for a stream's next batch, but not before `at`.
    pub(super) fn continue_stream(&mut self, now: Now, conn: ConnId, at: Instant, out: &mut Vec<Output>) {
        self.streams.resting.insert((at, conn));
        self.tick_streams(now, out);
    }

    pub(super) fn tick_streams(&mut self, now: Now, out: &mut Vec<Output>) {
        while self.has_lapsed_list(now)
            && let Some(&conn) = self.streams.subjects.keys().next()
        {
            self.fail_stream(now, conn, ("unavailable", super::access::LAPSED), out);
        }
        while let Some(&(at, conn)) = self.streams.resting.first().filter(|rest| rest.0 <= now.mono) {
            self.streams.resting.remove(&(at, conn));
            self.tell_watcher(now, watcher::Input::Next(conn.0), out);
        }
        self.tell_watcher(now, watcher::Input::Tick, out);
    }

    pub(super) fn tell_watcher(&mut self, now: Now, input: watcher::Input, out: &mut Vec<Output>) {
        let mut wanted = Vec::new();
        self.streams.watcher.handle(now, input, &mut wanted);
        for output in wanted {
            match output {
                watcher::Output::Locate => self.go_on(now, None, locate(self.options.holds_keys), out),
                watcher::Output::Link(link) => out.push(Output::Link(link)),
                watcher::Output::Batch(id, Ok(batch)) => self.send_batch(now, id, &batch, out),
                watcher::Output::Batch(id, Err(error)) => {
                    self.fail_stream(now, ConnId(id), (status_of(&error).1, &error.text), out);
                }
            }
        }
        self.fail_troubled_streams(now, out);
    }

    /// Ends all streams if they may be missing changes. A manager first has some time to find another node.
    fn fail_troubled_streams(&mut self, now: Now, out: &mut Vec<Output>) {
        let Streams { watcher, subjects, troubled_since, .. } = &mut self.streams;
        *troubled_since = watcher.trouble().map(|_| troubled_since.unwrap_or(now.mono));
        let patience_ms = if self.options.holds_keys { 0 } else { HTTP_WATCH_TROUBLE_MS };
        let is_over = troubled_since.is_some_and(|since| since.after_ms(patience_ms) <= now.mono);
        let Some(why) = watcher.trouble().filter(|_| is_over) else { return };
        let detail = format!("{why}; resume the watch at another server, from its last id");
        // The streams are removed first, because ending one calls this function again.
        for conn in std::mem::take(subjects).into_keys() {
            out.push(Output::EndStream { conn, bytes: error_event("unavailable", &detail) });
            self.tell_watcher(now, watcher::Input::End(conn.0), out);
        }
    }

    fn send_batch(&mut self, now: Now, id: WatchId, batch: &Batch, out: &mut Vec<Output>) {
        let (conn, text) = (ConnId(id), text_of(batch));
        let Some(subject) = self.streams.subjects.get(&conn).cloned() else { return };
        // Half of the memory stays for other requests.
        if text.len() > HTTP_HEAD_BYTES_MAX && self.free_bytes < self.budget.cap(HTTP_BYTES_MAX) / 2 {
            out.push(Output::EndStream { conn, bytes: COME_BACK.into() });
            return self.end_stream(now, conn, out);
        }
        self.free_bytes = self.free_bytes.saturating_sub(text.len());
        out.push(Output::Events { conn, subject, bytes: text.into() });
    }
}

/// Finds the addresses of the nodes that the watcher may connect to. A node watches itself, and needs no address.
fn locate(is_node: bool) -> Answered {
    if is_node {
        return Ok(Next::Located(vec![String::new()]));
    }
    ask_status(|_, _, status| {
        let up = status.nodes.into_iter().filter(|node| node.health.is_up());
        Ok(Next::Located(up.map(|node| node.addr).collect()))
    })
}

/// The last event of a stream that fails.
fn error_event(code: &str, detail: &str) -> Bytes {
    let error = object([("event", "error".into()), ("code", code.into()), ("detail", detail.into())]);
    format!("data: {}\n\n", Value::from(error)).into()
}

/// A batch as server-sent events. The last one has the position as its id.
fn text_of(batch: &Batch) -> String {
    let mut text = String::new();
    for event in &batch.events {
        // Compact JSON contains no line breaks.
        let _ = write!(text, "data: {}\n\n", Value::from(json_event(event)));
    }
    match &batch.position {
        Some(position) => {
            text.pop();
            let _ = write!(text, "id: {position}\n\n");
        }
        None if text.is_empty() => text.push_str(BEAT),
        None => {}
    }
    text
}
