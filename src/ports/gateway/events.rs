//! `/v1/events`: changes in the cluster, as this process sees them.
//!
//! The local status is polled once a second, and each difference becomes an event. Recent events are kept for
//! late subscribers. Clients may poll instead of streaming, because a browser allows few connections per server
//! and each window would hold one.

use super::keys::json;
use super::params::Params;
use super::problem::problem;
use super::troubles::Troubles;
use super::{Answered, Next};
use crate::history::changes::of_status;
use crate::history::entry::Event;
use crate::limits::{EVENTS_MAX, HTTP_STREAMS_MAX};
use gtstore_admin::json::object;
use gtstore_protocol::http::{Header, Request, Response};
use gtstore_protocol::types::{ConnId, Instant, WallMs};
use gtstore_protocol::wire::client::ClusterStatus;
use serde_json::Value;
use std::collections::{BTreeSet, VecDeque};

/// Interval between status polls, in milliseconds.
pub(super) const LOOK_MS: u64 = 1000;
/// Polls between heartbeats to subscribers. Heartbeats detect dead connections, and keep proxies from closing a quiet
/// stream: the shortest read timeouts of proxies are about ten seconds.
const LOOKS_PER_BEAT: u32 = 5;
/// The heartbeat: a comment line, which clients ignore.
pub(super) const BEAT: &str = ": still here\n\n";
/// The message for a subscriber that exceeds the cap on streams.
const TOO_MANY: &str = "too many clients listen; reconnect later, or poll /v1/events?since=0";
const STREAM: &str = "text/event-stream";

/// The recent events and their subscribers.
#[derive(Debug, Default)]
pub(super) struct Events {
    /// When the next poll is due.
    pub(super) look_at: Instant,
    pub(super) troubles: Troubles,
    seen: Option<ClusterStatus>,
    /// Recent events with their ids, which increase with wall time.
    log: VecDeque<(u64, Value)>,
    listeners: BTreeSet<ConnId>,
    looks: u32,
}

impl Events {
    /// Records the current status. Returns the text to send to subscribers.
    pub(super) fn look(&mut self, wall: WallMs, status: ClusterStatus) -> String {
        let found = self.seen.as_ref().map(|before| changes(wall, before, &status)).unwrap_or_default();
        self.troubles.note(&status);
        self.seen = Some(status);
        let mut text = String::new();
        for data in found {
            let number = self.log.back().map_or(0, |last| last.0 + 1).max(wall.0);
            text.push_str(&line(number, &data));
            if self.log.len() >= EVENTS_MAX {
                self.log.pop_front();
            }
            self.log.push_back((number, data));
        }
        self.looks += 1;
        if text.is_empty() && self.looks.is_multiple_of(LOOKS_PER_BEAT) {
            text.push_str(BEAT);
        }
        text
    }

    /// The start of a new subscriber's stream: the events it has missed.
    fn open(&self, request: &Request) -> Response {
        let last = request.header(Header::LastEvent);
        let last = last.and_then(|text| std::str::from_utf8(&text).ok()?.parse::<u64>().ok());
        let missed = self.log.iter().filter(|entry| last.is_none_or(|last| entry.0 > last));
        stream(&missed.map(|entry| line(entry.0, &entry.1)).collect::<String>())
    }

    /// `GET /v1/events`: a stream or, with `?since=NUMBER`, a list.
    pub(super) fn answer(&self, request: &Request, mut params: Params) -> Answered {
        let since = params.parsed("since")?;
        params.finish()?;
        Ok(match since {
            Some(since) => Next::Respond(self.list(since)),
            None if self.listeners.len() >= HTTP_STREAMS_MAX => Next::Respond(turn_away(request, TOO_MANY)),
            None => Next::Listen(self.open(request)),
        })
    }

    /// Responds with the events after id `since`, and the id that the client should pass next time. That id is never
    /// below `since`, even if the client got `since` from another server.
    fn list(&self, since: u64) -> Response {
        let news = self.log.iter().filter(|entry| entry.0 > since).map(|entry| entry.1.clone());
        let until = self.log.back().map_or(0, |last| last.0).max(since);
        json(200, object([("until_ms", until.into()), ("events", news.collect())]))
    }

    pub(super) fn listen(&mut self, conn: ConnId) {
        self.listeners.insert(conn);
    }

    pub(super) fn gone(&mut self, conn: ConnId) {
        self.listeners.remove(&conn);
    }

    pub(super) fn listeners(&self) -> impl Iterator<Item = ConnId> {
        self.listeners.iter().copied()
    }
}

/// The response that begins a stream with these events.
pub(super) fn stream(events: &str) -> Response {
    // Proxies must pass each event on at once: nginx buffers by default, and others do while they compress.
    let response = Response::new(200, STREAM, format!("retry: 1000\n\n{events}"))
        .with("X-Accel-Buffering", "no")
        .with("Cache-Control", "no-transform");
    Response { streams: true, ..response }
}

/// The response to a subscriber that exceeds the cap. A browser's `EventSource` gets status 200 and a closed stream,
/// because it never reconnects after another status.
pub(super) fn turn_away(request: &Request, why: &str) -> Response {
    match request.header(Header::Accept).is_some_and(|accepted| accepted[..] == *STREAM.as_bytes()) {
        true => Response { closes: true, ..Response::new(200, STREAM, format!(": {why}\nretry: 5000\n\n")) },
        false => problem(503, "too_many_listeners", why),
    }
}

/// An event in server-sent events format.
fn line(number: u64, data: &Value) -> String {
    // Compact JSON contains no line breaks.
    format!("id: {number}\ndata: {data}\n\n")
}

/// The events between two polls.
fn changes(wall: WallMs, before: &ClusterStatus, now: &ClusterStatus) -> Vec<Value> {
    let json = |event: Event| {
        Value::from(object([
            ("at_ms", wall.0.into()),
            ("kind", event.kind.into()),
            ("level", event.tone.word().into()),
            ("node", event.node.map(|node| node.0).into()),
            ("text", event.text.into()),
        ]))
    };
    of_status(before, now).into_iter().map(json).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::ring::MemberState;
    use gtstore_protocol::types::{Epoch, Health, Incarnation, NodeId, Room};
    use gtstore_protocol::wire::Vitals;
    use gtstore_protocol::wire::client::NodeStatus;

    fn status(epoch: u64, nodes: &[(u32, Health)]) -> ClusterStatus {
        let node = |&(id, health): &(u32, Health)| NodeStatus {
            node: NodeId(id),
            addr: String::new(),
            zone: String::new(),
            state: MemberState::Normal,
            health,
            sectors: (0, 0),
            incarnation: Incarnation(1),
            vitals: Vitals::default(),
        };
        let nodes = nodes.iter().map(node).collect();
        ClusterStatus { epoch: Epoch(epoch), serving: true, nodes, ..ClusterStatus::default() }
    }

    #[test]
    fn what_differs_is_told_once() {
        let mut events = Events::default();
        assert_eq!(events.look(WallMs(1000), status(1, &[(1, Health::Up), (2, Health::Up)])), "");
        let text =
            events.look(WallMs(2000), status(2, &[(1, Health::Up), (2, Health::Down), (3, Health::Up)]));
        assert!(text.starts_with("id: 2000\ndata: {\"at_ms\":2000,\"kind\":\"epoch\""), "{text}");
        let told = ["the table has epoch 2", "node 2 is down", "node 3 has joined"];
        assert!(told.iter().all(|what| text.contains(what)) && text.matches("id: ").count() == 3, "{text}");
        assert_eq!(
            events.look(WallMs(3000), status(2, &[(1, Health::Up), (2, Health::Down), (3, Health::Up)])),
            ""
        );
    }

    #[test]
    fn troubles_that_are_over_stay_counted_once_each() {
        let well = ClusterStatus { observer: NodeId(1), ..status(1, &[(1, Health::Up), (2, Health::Up)]) };
        let mut unwell = well.clone();
        unwell.nodes[0].vitals = Vitals { room: Room::Low, damaged: 3, ..Vitals::default() };
        unwell.nodes[1].health = Health::Down;
        let mut events = Events::default();
        for status in [&unwell, &well, &unwell, &unwell, &well] {
            events.look(WallMs(1), status.clone());
        }
        let Troubles { member_outages, disk_full, damage_found, .. } = events.troubles;
        assert_eq!((member_outages, disk_full.count, damage_found.count), (1, 2, 2));
    }

    #[test]
    fn a_second_poll_returns_only_new_events() {
        let mut events = Events::default();
        let mut ask = |epoch, since| {
            events.look(WallMs(epoch * 1000), status(epoch, &[]));
            let told: Value = serde_json::from_slice(&events.list(since).body).unwrap();
            (told["until_ms"].as_u64().unwrap(), told["events"].as_array().unwrap().len())
        };
        assert_eq!(ask(1, 0), (0, 0));
        assert_eq!(ask(2, 0), (2000, 1));
        assert_eq!(ask(3, 2000), (3000, 1));
        assert_eq!(ask(3, 3000), (3000, 0));
        assert_eq!(ask(4, 0), (4000, 3));
        assert_eq!(ask(4, 4500), (4500, 0));
    }

    #[test]
    fn only_the_latest_are_kept() {
        let mut events = Events::default();
        (0..3 * EVENTS_MAX as u64).for_each(|epoch| drop(events.look(WallMs(epoch), status(epoch, &[]))));
        assert_eq!(events.log.len(), EVENTS_MAX);
        assert!(events.log.iter().is_sorted_by(|one, other| one.0 < other.0));
    }
}
