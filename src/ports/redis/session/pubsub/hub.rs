//! What all sessions share of pub/sub: it gives the node their orders, and takes its events.

use super::deliver::{Delivery, Readers};
use super::registry::Registry;
use super::replies::{AWAITED, Form, parts};
use super::subscriber::Subscriber;
use crate::limits::{REDIS_FILTER_CLEARED_MS, REDIS_PUBLISHER_PACE, REDIS_PUBLISHING_BYTES_MAX};
use crate::redis::run::{Outcome, Ticket};
use crate::redis::session::state::Session;
use bytes::Bytes;
use gtstore_cluster::values::events::Classes;
use gtstore_cluster::values::reply::Reply;
use gtstore_protocol::limits::channels::{CHANNEL_BYTES_MAX, ITEM_BYTES_MAX, WINDOW_BYTES};
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_protocol::wire::local::{ChannelEvent, ChannelOrder};
use gtstore_protocol::wire::peer::{Item, Publication, Tally, Topic};
use slab::Slab;
use std::collections::{BTreeMap, VecDeque};

#[derive(Debug, Default)]
pub(in crate::redis::session) struct Hub {
    registry: Registry,
    /// The filter that the node has, and when it is replaced although it only has bits too many.
    told: Bytes,
    clear_at: Option<Instant>,
    /// The ticket of the latest filter with new bits, and whether the node is yet to be given that.
    telling: (u64, bool),
    orders: Vec<ChannelOrder>,
    last_ticket: u64,
    awaited: BTreeMap<u64, Awaited>,
    /// The weight of the items among them.
    awaited_bytes: usize,
    /// The items of the reply that is being made: each one's ticket, form and weight.
    begun: Vec<(u64, Form, usize)>,
    deferred: Slab<Deferred>,
    /// The orders that are done, and the node's other events in their order.
    done: Vec<(u64, Vec<Tally>)>,
    inbox: VecDeque<ChannelEvent>,
    delivery: Delivery,
}

/// Who waits for an order.
#[derive(Debug)]
enum Awaited {
    /// The output of these sessions.
    Output(Vec<ConnId>),
    /// A place in a deferred reply.
    Part { deferred: usize, place: usize, form: Form, bytes: usize },
}

/// A reply with this many places to fill.
#[derive(Debug)]
struct Deferred {
    ticket: Ticket,
    reply: Reply,
    left: usize,
}

impl Hub {
    /// Publishes a message behind all earlier ones of this node, and awaits nothing. The caller has checked the rights.
    ///
    /// # Errors
    /// It is too large.
    pub(in crate::redis::session) fn publish(&mut self, message: Publication) -> Result<(), Reply> {
        let item = checked(Item::Message(message))?;
        self.orders.push(ChannelOrder::Send { ticket: None, item });
        Ok(())
    }

    /// Sends an item. Returns what stands for its reply, which must be [deferred](Self::defer).
    pub(super) fn ask(&mut self, item: Item, form: Form) -> Result<Reply, Reply> {
        let (item, ticket) = (checked(item)?, self.next_ticket());
        // The answer to a short question may be long.
        let bytes = item.bytes() + if matches!(item, Item::Names { .. }) { WINDOW_BYTES } else { 0 };
        self.begun.push((ticket, form, bytes));
        self.orders.push(ChannelOrder::Send { ticket: Some(ticket), item });
        Ok(AWAITED)
    }

    /// Keeps the reply for which items were just sent, until their tallies have come.
    pub(super) fn defer(&mut self, ticket: Ticket, mut reply: Reply) {
        let (deferred, left) = (self.deferred.vacant_key(), self.begun.len());
        let places = parts(&mut reply).iter().enumerate().filter(|(_, part)| **part == AWAITED);
        for ((place, _), (order, form, bytes)) in places.zip(self.begun.drain(..)) {
            self.awaited_bytes += bytes;
            self.awaited.insert(order, Awaited::Part { deferred, place, form, bytes });
        }
        self.deferred.insert(Deferred { ticket, reply, left });
    }

    /// Subscribes a session. Its output waits until the other nodes know, so no later PUBLISH passes it by.
    pub(super) fn subscribe(&mut self, now: Instant, session: &mut Session, topic: Topic, name: &[u8]) {
        let (conn, own) = (session.conn, &mut session.subscriber);
        own.subscribed = (if own.is_subscribed() { own.subscribed.0 } else { now }, now);
        let bit = self.registry.add((conn, &mut own.subscriptions), topic, name);
        if !bit.is_in(&self.told) && !self.telling.1 {
            self.telling = (self.next_ticket(), true);
            self.awaited.insert(self.telling.0, Awaited::Output(Vec::new()));
        }
        if let Some(Awaited::Output(conns)) = self.awaited.get_mut(&self.telling.0)
            && conns.last() != Some(&conn)
        {
            conns.push(conn);
            own.holds += 1;
        }
    }

    /// Sets the keyspace notifications of the cluster. The session goes on once the nodes know.
    pub(in crate::redis::session) fn configure(&mut self, session: &mut Session, classes: Classes) {
        let ticket = self.next_ticket();
        self.orders.push(ChannelOrder::Configure { ticket, classes: classes.0 });
        self.awaited.insert(ticket, Awaited::Output(vec![session.conn]));
        (session.subscriber.holds, session.subscriber.is_held) = (session.subscriber.holds + 1, true);
    }

    pub(super) fn unsubscribe(&mut self, conn: ConnId, own: &mut Subscriber, topic: Topic, name: &[u8]) {
        if self.registry.remove((conn, &mut own.subscriptions), topic, name) {
            // The clock is read at the next turn.
            self.clear_at.get_or_insert(Instant(0));
        }
    }

    /// Ends all subscriptions of a session, without a word to its client.
    pub(in crate::redis::session) fn forget(&mut self, session: &mut Session) {
        let all = session.subscriber.subscriptions.all();
        let all: Vec<_> = all.map(|(topic, name)| (topic, name.clone())).collect();
        for (topic, name) in all {
            self.unsubscribe(session.conn, &mut session.subscriber, topic, &name);
        }
    }

    pub(in crate::redis::session) fn on_events(&mut self, events: Vec<ChannelEvent>) {
        for event in events {
            match event {
                ChannelEvent::Done { ticket, tallies } => self.done.push((ticket, tallies)),
                ChannelEvent::Item { .. } | ChannelEvent::Missed { .. } => self.inbox.push_back(event),
            }
        }
    }

    /// Acts on the node's events, as far as the turn allows. Returns the sessions that can go on.
    pub(in crate::redis::session) fn run(&mut self, readers: &mut Readers<'_>) -> Vec<ConnId> {
        while let Some(event) = self.inbox.front().filter(|_| !self.delivery.has_used_turn()) {
            match event {
                ChannelEvent::Item { origin, published, item } => {
                    let Some(tally) = self.delivery.advance((item, *published), &self.registry, readers)
                    else {
                        break;
                    };
                    self.orders.push(ChannelOrder::Answer(*origin, tally));
                }
                ChannelEvent::Missed { from, to } => readers.end_missed(*from, *to),
                ChannelEvent::Done { .. } => {}
            }
            self.inbox.pop_front();
        }
        let mut woken = Vec::new();
        for (ticket, tallies) in std::mem::take(&mut self.done) {
            self.finish(ticket, tallies, readers, &mut woken);
        }
        woken
    }

    /// The orders for the node. A new filter comes first, so that this node's own messages meet it.
    pub(in crate::redis::session) fn take_orders(&mut self, now: Instant) -> Vec<ChannelOrder> {
        if self.clear_at == Some(Instant(0)) {
            self.clear_at = Some(now.after_ms(REDIS_FILTER_CLEARED_MS));
        }
        if self.telling.1 || self.clear_at.is_some_and(|at| at <= now) {
            let ticket = std::mem::take(&mut self.telling.1).then_some(self.telling.0);
            (self.told, self.clear_at) = (self.registry.filter(), None);
            self.orders.insert(0, ChannelOrder::Listen { ticket, filter: self.told.clone() });
        }
        std::mem::take(&mut self.orders)
    }

    #[inline]
    pub(in crate::redis::session) fn end_turn(&mut self) {
        self.delivery.steps = 0;
    }

    /// Whether [`run`](Self::run) has work, in this turn or the next.
    #[inline]
    pub(in crate::redis::session) fn has_events(&self) -> bool {
        !(self.inbox.is_empty() && self.done.is_empty())
    }

    pub(in crate::redis::session) fn deadline(&self) -> Option<Instant> {
        if self.has_events() || !self.orders.is_empty() { Some(Instant(0)) } else { self.clear_at }
    }

    /// The number of a topic's names that have subscribers at this node.
    pub(in crate::redis::session) fn count(&self, topic: Topic) -> usize {
        self.registry.count(topic)
    }

    pub(super) fn has_begun(&self) -> bool {
        !self.begun.is_empty()
    }

    pub(super) fn is_crowded(&self) -> bool {
        self.awaited_bytes >= REDIS_PUBLISHING_BYTES_MAX
    }

    fn finish(
        &mut self,
        order: u64,
        tallies: Vec<Tally>,
        readers: &mut Readers<'_>,
        woken: &mut Vec<ConnId>,
    ) {
        match self.awaited.remove(&order) {
            Some(Awaited::Output(conns)) => {
                for conn in &conns {
                    readers
                        .sessions
                        .get_mut(conn)
                        .into_iter()
                        .for_each(|session| session.subscriber.holds -= 1);
                }
                woken.extend(conns);
            }
            Some(Awaited::Part { deferred: id, place, form, bytes }) => {
                self.awaited_bytes -= bytes;
                let is_behind =
                    tallies.iter().any(|it| matches!(it, Tally::Delivered { is_behind: true, .. }));
                let deferred = &mut self.deferred[id];
                (parts(&mut deferred.reply)[place], deferred.left) = (form.reply(tallies), deferred.left - 1);
                let (conn, is_whole) = (deferred.ticket.conn, deferred.left == 0);
                let whole = is_whole.then(|| self.deferred.remove(id));
                let Some(session) = readers.sessions.get_mut(&conn) else { return };
                if is_behind {
                    let (at, (bytes_per_us, pause_ms_max)) =
                        (&mut session.subscriber.publish_at, REDIS_PUBLISHER_PACE);
                    let paced = readers.now.max(*at).after_us(bytes as u64 / bytes_per_us);
                    *at = paced.min(readers.now.after_ms(pause_ms_max));
                }
                if let Some(Deferred { ticket, reply, .. }) = whole {
                    session.subscriber.deferred -= 1;
                    session.pipeline.finish(ticket.number, Outcome::Reply(reply));
                    woken.push(conn);
                }
            }
            None => {}
        }
    }

    fn next_ticket(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }
}

/// Passes the name of a channel.
pub(super) fn checked_name(name: &Bytes) -> Result<(), Reply> {
    match name.len() <= CHANNEL_BYTES_MAX {
        true => Ok(()),
        false => Err(Reply::error(format!("ERR channel name too long: at most {CHANNEL_BYTES_MAX} bytes"))),
    }
}

/// Passes an item that fits a post.
fn checked(item: Item) -> Result<Item, Reply> {
    match &item {
        Item::Message(message) => checked_name(&message.channel)?,
        Item::Names { pattern, .. } => pattern.iter().try_for_each(checked_name)?,
        Item::Counts { names, .. } => names.iter().try_for_each(checked_name)?,
    }
    match item.bytes() <= ITEM_BYTES_MAX {
        true => Ok(item),
        false => Err(Reply::error(format!("ERR message too large: at most {ITEM_BYTES_MAX} bytes"))),
    }
}
