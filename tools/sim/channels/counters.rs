//! Keyspace notifications: clients increment counters, and each node has a subscriber of those events.
//!
//! Each increment has a key of its own. No subscriber may be notified of a key twice, or of a key that is absent in the
//! end.

use super::joined_nodes;
use crate::insist;
use crate::resp::{self, Told};
use crate::world::World;
use gtstore_engine::testing::Rng;
use gtstore_protocol::types::ConnId;
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct Counters {
    /// The clients that increment. There are as many as there are nodes.
    clients: Vec<ConnId>,
    /// The keys that each subscriber has heard of.
    heard: BTreeMap<ConnId, BTreeSet<String>>,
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
            let (client, subscriber) =
                (world.connect_redis(nodes[choice]), world.connect_redis(nodes[choice]));
            world.send_redis(client, "CONFIG SET notify-keyspace-events E$");
            world.send_redis(subscriber, "SUBSCRIBE __keyevent@0__:incrby");
            self.heard.insert(subscriber, BTreeSet::new());
            self.clients.push(client);
        } else if let Some(&client) = self.clients.get(choice).filter(|_| rng.once_in(3)) {
            self.keys += 1;
            world.send_redis(client, &format!("INCR k{}", self.keys));
        }
    }

    /// Checks what the clients and the subscribers have received.
    pub(super) fn hear(&mut self, world: &mut World) -> Result<(), String> {
        for told in self.clients.iter().flat_map(|&conn| world.take_replies(conn)).map(Told::of) {
            if let Told::Reply(reply) = told {
                insist(reply == Reply::OK || reply == Reply::Integer(1), || {
                    format!("the client that increments new keys was told {reply:?}")
                })?;
            }
        }
        for (&conn, heard) in &mut self.heard {
            for reply in world.take_replies(conn) {
                let words: Vec<&str> = resp::items(&reply).iter().filter_map(resp::text).collect();
                if let ["message", _, key] = words[..] {
                    insist(heard.insert(key.to_owned()), || format!("{key} was reported twice"))?;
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

    pub(super) fn is_reading(&self, world: &World) -> bool {
        self.reader.is_some_and(|conn| world.replies(conn).next().is_none())
    }

    pub(super) fn check(&self, world: &World) -> Result<(), String> {
        let reply = self.reader.and_then(|conn| world.replies(conn).next());
        insist(self.reported > 0 && reply == Some(&Reply::count(self.reported)), || {
            format!("{} keys were reported, and {reply:?} exist", self.reported)
        })
    }
}
