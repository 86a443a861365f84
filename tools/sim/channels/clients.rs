//! The publishers and subscribers, what they have sent and got, and the promises about that.

use super::ports::{Line, Ports};
use crate::insist;
use crate::world::World;
use gtstore_engine::testing::Rng;
use gtstore_protocol::types::ConnId;
use std::collections::BTreeMap;

const PUBLISHERS: usize = 5;
/// The number of latest channels that get messages. The next one gets them too, before it has a subscriber.
const CHANNELS_IN_USE: usize = 4;

#[derive(Default)]
pub(super) struct Clients {
    publishers: Vec<Line>,
    subscribers: BTreeMap<ConnId, Subscriber>,
    /// Each message's publisher and channel. Its payload is its position here.
    messages: Vec<(Line, usize)>,
    /// The messages of each publisher that have no reply yet.
    unanswered: BTreeMap<ConnId, usize>,
    channels: usize,
}

/// A connection with one subscription, which it keeps.
struct Subscriber {
    line: Line,
    channel: usize,
    /// The number of messages that had been sent when it was confirmed.
    confirmed_at: Option<usize>,
    got: Vec<usize>,
    is_closed: bool,
}

impl Clients {
    /// One client does something.
    pub(super) fn act(&mut self, rng: &mut Rng, ports: &mut Ports, world: &World) {
        self.publishers.retain(|line| line.has_node(world));
        let (choice, channel) =
            (rng.index(ports.len()), self.channels.saturating_sub(rng.index(CHANNELS_IN_USE)));
        if self.publishers.len() < PUBLISHERS {
            self.publishers.extend(ports.open(choice, world));
        } else if rng.once_in(12) {
            let Some(line) = ports.open(choice, world) else { return };
            let (command, star) = if rng.once_in(3) { ("PSUBSCRIBE", "*") } else { ("SUBSCRIBE", "") };
            ports.send(line, &format!("{command} c{channel}.{star}\n"), world);
            self.channels = self.channels.max(channel + 1);
            let subscriber =
                Subscriber { line, channel, confirmed_at: None, got: Vec::new(), is_closed: false };
            self.subscribers.insert(line.conn, subscriber);
        } else {
            let line = self.publishers[rng.index(PUBLISHERS)];
            for _ in 0..=rng.below(3) {
                ports.send(line, &format!("PUBLISH c{channel}. m{}\n", self.messages.len()), world);
                self.messages.push((line, channel));
                *self.unanswered.entry(line.conn).or_default() += 1;
            }
        }
    }

    /// Takes what a connection was sent.
    pub(super) fn hear(&mut self, conn: ConnId, text: &str, is_closed: bool) {
        if let Some(subscriber) = self.subscribers.get_mut(&conn) {
            subscriber.is_closed |= is_closed;
            for line in text.lines() {
                if line.ends_with("subscribe") {
                    subscriber.confirmed_at = Some(self.messages.len());
                }
                subscriber.got.extend(line.strip_prefix('m').and_then(|number| number.parse::<usize>().ok()));
            }
        } else if let Some(unanswered) = self.unanswered.get_mut(&conn) {
            *unanswered -= text.lines().count();
        }
    }

    pub(super) fn has_closed(&self) -> bool {
        self.subscribers.values().any(|subscriber| subscriber.is_closed)
    }

    /// Checks all that has happened, once the cluster is at rest.
    pub(super) fn check(&self, world: &World) -> Result<(), String> {
        for line in self.publishers.iter().filter(|line| line.has_node(world)) {
            insist(self.unanswered.get(&line.conn).is_none_or(|&left| left == 0), || {
                format!("{line:?} has no reply")
            })?;
        }
        self.subscribers.values().try_for_each(|subscriber| self.check_one(subscriber, world))
    }

    fn check_one(&self, subscriber: &Subscriber, world: &World) -> Result<(), String> {
        let (Subscriber { line, channel, got, .. }, mut latest) = (subscriber, BTreeMap::new());
        for &number in got {
            let before = latest.insert(self.messages[number].0.conn, number);
            insist(before < Some(number), || format!("{line:?} has got message {number} behind {before:?}"))?;
        }
        if subscriber.is_closed || !line.has_node(world) {
            return Ok(());
        }
        let first = subscriber.confirmed_at.ok_or_else(|| format!("{line:?} was never confirmed"))?;
        // A node that ends takes its unsent messages with it.
        let is_due =
            |&number: &usize| self.messages[number].1 == *channel && self.messages[number].0.has_node(world);
        let missed = (first..self.messages.len()).filter(is_due).find(|number| !got.contains(number));
        missed.map_or(Ok(()), |number| {
            Err(format!("{line:?} is open, and has missed message {number} of {:?}", self.messages[number].0))
        })
    }
}
