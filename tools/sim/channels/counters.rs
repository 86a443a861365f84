//! Keyspace notifications: clients increment counters, and each node has a subscriber of those events.
//!
//! Each increment has a key of its own. No subscriber may hear of one twice, or of a key that is absent in the end.

use super::ports::{Line, Ports};
use crate::insist;
use crate::world::World;
use gtstore_engine::testing::Rng;
use gtstore_protocol::types::ConnId;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct Counters {
    /// For each node: a client that increments, and a subscriber.
    lines: Vec<(Line, Line)>,
    /// The keys that each subscriber has heard of.
    heard: BTreeMap<ConnId, BTreeSet<String>>,
    keys: usize,
    /// The connection that asks how many of the reported keys exist, their number, and its reply.
    reader: Option<(ConnId, usize, String)>,
}

impl Counters {
    pub(super) fn act(&mut self, rng: &mut Rng, ports: &mut Ports, world: &World) {
        self.lines.retain(|lines| lines.0.has_node(world));
        let choice = rng.index(ports.len());
        if self.lines.len() < ports.len() {
            let Some((client, subscriber)) = ports.open(choice, world).zip(ports.open(choice, world)) else {
                return;
            };
            ports.send(client, "CONFIG SET notify-keyspace-events E$\n", world);
            ports.send(subscriber, "SUBSCRIBE __keyevent@0__:incrby\n", world);
            self.heard.insert(subscriber.conn, BTreeSet::new());
            self.lines.push((client, subscriber));
        } else if let Some(&(client, _)) = self.lines.get(choice).filter(|_| rng.once_in(3)) {
            self.keys += 1;
            ports.send(client, &format!("INCR k{}\n", self.keys), world);
        }
    }

    pub(super) fn hear(&mut self, conn: ConnId, text: &str) -> Result<(), String> {
        if let Some((_, _, reply)) = self.reader.as_mut().filter(|reader| reader.0 == conn) {
            reply.push_str(text);
        }
        let Some(heard) = self.heard.get_mut(&conn) else { return Ok(()) };
        let mut keys = text.lines().filter(|line| line.starts_with('k'));
        keys.try_for_each(|key| insist(heard.insert(key.to_owned()), || format!("{key} was reported twice")))
    }

    /// Asks for the keys that were reported.
    pub(super) fn read_back(&mut self, ports: &mut Ports, world: &World) {
        let keys: BTreeSet<_> = self.heard.values().flatten().map(String::as_str).collect();
        self.reader = ports.open(0, world).map(|line| {
            let words = keys.iter().fold("EXISTS none".to_owned(), |words, key| words + " " + key);
            ports.send(line, &(words + "\n"), world);
            (line.conn, keys.len(), String::new())
        });
    }

    pub(super) fn is_reading(&self) -> bool {
        self.reader.as_ref().is_some_and(|reader| reader.2.is_empty())
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let Some((_, count, reply)) = &self.reader else { return Ok(()) };
        insist(*count > 0 && reply.trim() == format!(":{count}"), || {
            format!("{count} keys were reported, and {reply:?} exist")
        })
    }
}
