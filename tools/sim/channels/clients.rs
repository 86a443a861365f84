//! The simulated publishers and subscribers, the record of what they have sent and received, and the checks on it.

use super::joined_nodes;
use crate::insist;
use crate::resp::{self, Told};
use crate::world::World;
use gtstore_engine::testing::Rng;
use gtstore_protocol::types::ConnId;
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const PUBLISHERS: usize = 5;
/// How many of the newest channels get messages. That includes the next channel, which has no subscriber yet.
const CHANNELS_IN_USE: usize = 4;

#[derive(Default)]
pub(super) struct Clients {
    publishers: Vec<ConnId>,
    subscribers: BTreeMap<ConnId, Subscriber>,
    /// A message's payload is its index in this list.
    messages: Vec<Message>,
    /// The messages of each publisher that have no reply yet.
    unanswered: BTreeMap<ConnId, VecDeque<usize>>,
    /// The messages that a node has refused, because it was cut off.
    refused: BTreeSet<usize>,
    channels: usize,
}

#[derive(Clone, Copy)]
struct Message {
    publisher: ConnId,
    channel: usize,
}

/// A connection with one subscription, which it keeps.
struct Subscriber {
    channel: usize,
    /// How many messages had been published when the subscription was confirmed.
    confirmed_at: Option<usize>,
    got: Vec<usize>,
}

impl Clients {
    /// Makes one random client connect, subscribe or publish.
    pub(super) fn act(&mut self, rng: &mut Rng, world: &mut World) {
        self.publishers.retain(|&conn| world.is_connected(conn));
        let Some(&node) = rng.pick(&joined_nodes(world)) else { return };
        let channel = self.channels.saturating_sub(rng.index(CHANNELS_IN_USE));
        if self.publishers.len() < PUBLISHERS {
            self.publishers.push(world.connect_redis(node));
        } else if rng.once_in(12) {
            let conn = world.connect_redis(node);
            let (command, star) = if rng.once_in(3) { ("PSUBSCRIBE", "*") } else { ("SUBSCRIBE", "") };
            world.send_redis(conn, &format!("{command} c{channel}.{star}"));
            self.channels = self.channels.max(channel + 1);
            self.subscribers.insert(conn, Subscriber { channel, confirmed_at: None, got: Vec::new() });
        } else {
            let publisher = self.publishers[rng.index(PUBLISHERS)];
            for _ in 0..=rng.below(3) {
                world.send_redis(publisher, &format!("PUBLISH c{channel}. {}", self.messages.len()));
                self.unanswered.entry(publisher).or_default().push_back(self.messages.len());
                self.messages.push(Message { publisher, channel });
            }
        }
    }

    /// Records what the clients have received. It must be called before each action, so that it is known exactly which
    /// messages were published before each subscription was confirmed.
    pub(super) fn hear(&mut self, world: &mut World) -> Result<(), String> {
        for (&conn, subscriber) in &mut self.subscribers {
            for reply in world.take_replies(conn) {
                let words: Vec<&str> = resp::items(&reply).iter().filter_map(resp::text).collect();
                match words[..] {
                    ["subscribe" | "psubscribe", _] => subscriber.confirmed_at = Some(self.messages.len()),
                    ["message", _, payload] | ["pmessage", _, _, payload]
                        if let Ok(number) = payload.parse::<usize>()
                            && self
                                .messages
                                .get(number)
                                .is_some_and(|it| it.channel == subscriber.channel) =>
                    {
                        subscriber.got.push(number);
                    }
                    // An error is allowed on a closed connection, since a node says why it disconnects a subscriber.
                    _ if matches!(reply, Reply::Error(_)) && !world.is_connected(conn) => {}
                    _ => {
                        return Err(format!(
                            "a subscriber of channel {} has got {reply:?}",
                            subscriber.channel
                        ));
                    }
                }
            }
        }
        for (&conn, unanswered) in &mut self.unanswered {
            for reply in world.take_replies(conn) {
                match (unanswered.pop_front(), Told::of(reply)) {
                    (Some(_), Told::Reply(Reply::Integer(_))) => {}
                    (Some(number), Told::Failed | Told::Unknown) => _ = self.refused.insert(number),
                    (number, told) => return Err(format!("the PUBLISH of {number:?} was answered {told:?}")),
                }
            }
            // A node closes a publisher at a lapse or after refusing it, and drops its further commands.
            if world.node_of(conn).is_some() && !world.is_connected(conn) {
                let is_refused = self.refused.iter().any(|&number| self.messages[number].publisher == conn);
                insist(is_refused || world.has_lapsed(conn), || {
                    format!("{conn:?} was closed without a refusal")
                })?;
                self.refused.extend(unanswered.drain(..));
            }
        }
        Ok(())
    }

    pub(super) fn has_closed(&self, world: &World) -> bool {
        self.subscribers.keys().any(|&conn| !world.is_connected(conn))
    }

    /// Checks all that has happened, once the cluster is at rest.
    pub(super) fn check(&self, world: &World) -> Result<(), String> {
        for conn in self.publishers.iter().filter(|&&conn| world.node_of(conn).is_some()) {
            insist(self.unanswered.get(conn).is_none_or(VecDeque::is_empty), || {
                format!("{conn:?} has no reply")
            })?;
        }
        self.subscribers.iter().try_for_each(|(&conn, subscriber)| self.check_one(conn, subscriber, world))
    }

    fn check_one(&self, conn: ConnId, subscriber: &Subscriber, world: &World) -> Result<(), String> {
        let (Subscriber { channel, got, .. }, mut latest) = (subscriber, BTreeMap::new());
        for &number in got {
            let before = latest.insert(self.messages[number].publisher, number);
            insist(before < Some(number), || format!("{conn:?} has got message {number} behind {before:?}"))?;
        }
        if !world.is_connected(conn) {
            return Ok(());
        }
        let first = subscriber.confirmed_at.ok_or_else(|| format!("{conn:?} was never confirmed"))?;
        // A message need not arrive if its publisher's node has ended, since unsent messages are then lost.
        let is_due = |number: &usize| {
            let message = self.messages[*number];
            message.channel == *channel
                && world.node_of(message.publisher).is_some()
                && !self.refused.contains(number)
        };
        let missed = (first..self.messages.len()).filter(is_due).find(|number| !got.contains(number));
        missed.map_or(Ok(()), |number| {
            let (node, from) = (world.node_of(conn), world.node_of(self.messages[number].publisher));
            Err(format!("{conn:?} at {node:?} is open, and has missed message {number} from {from:?}"))
        })
    }
}
