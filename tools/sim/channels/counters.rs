//! Keyspace notifications: clients increment counters, and each node has a subscriber of those events.
//!
//! Each increment has a key of its own. No subscriber may be notified of a key twice, or of a key that is absent in the
//! end. One that is still connected has heard of each increment that was sent after its subscription, and acknowledged.

use super::joined_nodes;
use crate::insist;
use crate::resp::{self, Told};
use crate::world::World;
use gtstore_engine::testing::Rng;
use gtstore_protocol::types::ConnId;
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Default)]
pub(super) struct Counters {
    /// The clients that increment. There are as many as there are nodes.
    clients: Vec<ConnId>,
    /// The keys that each subscriber has heard of.
    heard: BTreeMap<ConnId, BTreeSet<String>>,
    /// How many keys had been used when each subscription was confirmed.
    confirmed_at: BTreeMap<ConnId, usize>,
    /// The numbers of the keys whose increments each client has sent, and has no reply to. 0 stands for CONFIG SET.
    unanswered: BTreeMap<ConnId, VecDeque<usize>>,
    acknowledged: Vec<usize>,
    keys: usize,
    /// The connection of the final check, once that has begun.
    reader: Option<ConnId>,
    /// How many keys had been reported when the final check began.
    reported: usize,
}

impl Counters {
    pub(super) fn act(&mut self, rng: &mut Rng, world: &mut World) {
        self.clients.retain(|&conn| world.is_connected(conn));
        let nodes = joined_nodes(world);
        let choice = rng.index(nodes.len());
        if self.clients.len() < nodes.len() {
            let client = world.connect_redis(nodes[choice]);
            world.send_redis(client, "CONFIG SET notify-keyspace-events E$");
            self.unanswered.insert(client, [0].into());
            self.clients.push(client);
        } else if let Some(&client) = self.clients.get(choice).filter(|_| rng.once_in(3)) {
            self.keys += 1;
            world.send_redis(client, &format!("INCR k{}", self.keys));
            self.unanswered.entry(client).or_default().push_back(self.keys);
        }
        // A subscriber that was closed is replaced, so that each storm has some.
        if self.heard.keys().filter(|&&conn| world.is_connected(conn)).count() < nodes.len() {
            let subscriber = world.connect_redis(nodes[choice]);
            world.send_redis(subscriber, "SUBSCRIBE __keyevent@0__:incrby");
            self.heard.insert(subscriber, BTreeSet::new());
        }
    }

    /// Checks what the clients and the subscribers have received.
    pub(super) fn hear(&mut self, world: &mut World) -> Result<(), String> {
        for (&conn, unanswered) in &mut self.unanswered {
            for told in world.take_replies(conn).into_iter().map(Told::of) {
                if let (Some(number), Told::Reply(reply)) = (unanswered.pop_front(), told) {
                    insist(reply == if number == 0 { Reply::OK } else { Reply::Integer(1) }, || {
                        format!("the client that increments new keys was told {reply:?}")
                    })?;
                    self.acknowledged.push(number);
                }
            }
        }
        for (&conn, heard) in &mut self.heard {
            for reply in world.take_replies(conn) {
                let words: Vec<&str> = resp::items(&reply).iter().filter_map(resp::text).collect();
                if let ["message", _, key] = words[..] {
                    insist(heard.insert(key.to_owned()), || format!("{key} was reported twice"))?;
                } else if let ["subscribe", _] = words[..] {
                    self.confirmed_at.insert(conn, self.keys);
                }
            }
        }
        Ok(())
    }

    /// Sends an EXISTS for all keys that subscribers were notified of.
    pub(super) fn read_back(&mut self, world: &mut World) {
        let keys: BTreeSet<_> = self.heard.values().flatten().map(String::as_str).collect();
        self.reported = keys.len();
        self.reader = joined_nodes(world).first().map(|&node| world.connect_redis(node));
        if let Some(conn) = self.reader {
            world.send_redis(
                conn,
                &keys.iter().fold("EXISTS none".to_owned(), |words, key| words + " " + key),
            );
        }
    }

    pub(super) fn has_closed(&self, world: &World) -> bool {
        self.heard.keys().any(|&conn| !world.is_connected(conn))
    }

    pub(super) fn is_reading(&self, world: &World) -> bool {
        self.reader.is_some_and(|conn| world.replies(conn).next().is_none())
    }

    pub(super) fn check(&self, world: &World) -> Result<(), String> {
        for (&conn, &first) in self.confirmed_at.iter().filter(|(conn, _)| world.is_connected(**conn)) {
            let is_missed =
                |number: &&usize| **number > first && !self.heard[&conn].contains(&format!("k{number}"));
            if let Some(number) = self.acknowledged.iter().find(is_missed) {
                return Err(format!(
                    "{conn:?} at {:?} is open, and lacks the event of k{number}",
                    world.node_of(conn)
                ));
            }
        }
        let reply = self.reader.and_then(|conn| world.replies(conn).next());
        insist(self.reported > 0 && reply == Some(&Reply::count(self.reported)), || {
            format!("{} keys were reported, and {reply:?} exist", self.reported)
        })
    }
}
