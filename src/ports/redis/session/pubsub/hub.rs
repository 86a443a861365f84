//! The pub/sub state that all sessions share. It passes their requests (*orders*) to the node, and handles the node's
//! events.

use super::deliver::{Delivery, Readers};
use super::registry::Registry;
use super::replies::{AWAITED, Form, parts};
use super::subscriber::Subscriber;
use crate::limits::{
    REDIS_FILTER_CLEARED_MS, REDIS_PUBLISHER_BYTES_PER_US, REDIS_PUBLISHER_PAUSE_MS_MAX,
    REDIS_PUBLISHING_BYTES_MAX,
};
use crate::redis::run::{JobId, Outcome};
use crate::redis::session::pipeline::Cue;
use crate::redis::session::state::Session;
use crate::redis::session::tracking::{TargetName, Targets};
use bytes::Bytes;
use gtstore_node::Bit;
use gtstore_protocol::limits::REDIS_REPLY_BYTES_MAX;
use gtstore_protocol::limits::channels::{CHANNEL_BYTES_MAX, ITEM_BYTES_MAX, WINDOW_BYTES};
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId};
use gtstore_protocol::wire::local::{ChannelEvent, ChannelOrder, Origin};
use gtstore_protocol::wire::peer::{Invalidation, Item, Point, Publication, Spot, Survey, Tally, Topic};
use gtstore_values::events::Classes;
use gtstore_values::reply::Reply;
use slab::Slab;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

#[derive(Debug, Default)]
pub(in crate::redis::session) struct Hub {
    /// While a job is being answered: the point in its batch up to which that is done.
    pub(in crate::redis::session) spot: Option<Spot>,
    /// This node's announced batches, until it has queued their messages.
    unsent: Vec<u64>,
    registry: Registry,
    /// The bit filter of this node's subscriptions, as last sent. Other nodes use it to decide which messages to
    /// forward.
    sent_filter: Bytes,
    /// When to send a new subscription filter after unsubscribes. That is not urgent, so it is delayed.
    clear_at: Option<Instant>,
    /// The id of the request that sends the filter with the latest new subscriptions.
    filter_order: u64,
    /// Subscriptions to come need new bits in the filter, and the node has not been given it yet.
    is_filter_due: bool,
    orders: Vec<ChannelOrder>,
    last_order_id: u64,
    awaited: BTreeMap<u64, Awaited>,
    /// The total bytes of the messages and PUBSUB queries for which the nodes' answers are awaited.
    awaited_bytes: usize,
    /// The messages and queries that the current command has sent: each one's request id, reply format and size in
    /// bytes. A placeholder that a survey fills has no format.
    begun: Vec<(u64, Option<Form>, usize)>,
    deferred: Slab<Deferred>,
    /// The pub/sub requests that the node has completed, each with the answers of all nodes.
    done: Vec<(u64, Vec<Tally>)>,
    /// The surveys that have ended, each with the answers of the peers.
    surveyed: VecDeque<(u64, Vec<Tally>)>,
    /// The node's other events, in their order.
    inbox: VecDeque<ChannelEvent>,
    delivery: Delivery,
}

/// Who waits for a pub/sub request to complete.
#[derive(Debug)]
enum Awaited {
    /// This session, whose output is held back until the request is complete.
    Output(ConnId),
    /// A job that waits for its cue. If it subscribes, the filter must have these bits.
    Cue(JobId, Vec<Bit>),
    /// The cues that are asked for once the other nodes have a new filter, each with its client's database.
    Filter(Vec<(u64, KeyspaceId)>),
    /// One element of a reply that waits for the nodes' answers.
    Part { deferred: usize, place: usize, form: Option<Form>, bytes: usize },
    /// The commands that share a survey.
    Survey,
    /// A target of tracking, which was probed at this time.
    Target(TargetName, Instant),
}

/// A reply that waits for the nodes' answers. `left` counts its elements that are still to be filled in.
#[derive(Debug)]
struct Deferred {
    job_id: JobId,
    reply: Reply,
    left: usize,
    /// The bytes of the elements that have been filled in.
    bytes: usize,
}

impl Hub {
    /// Publishes a message of a client of `database`, and awaits nothing. The caller has checked the rights.
    ///
    /// # Errors
    /// It is too large.
    pub(super) fn publish(&mut self, message: Publication, database: KeyspaceId) -> Result<(), Reply> {
        let item = checked(Item::Message(message))?;
        self.orders.push(ChannelOrder::Queue {
            ticket: None,
            item,
            spot: self.spot,
            database,
            is_change: false,
        });
        Ok(())
    }

    /// Notes that the job which is being answered has got to this command of its run.
    #[inline]
    pub(in crate::redis::session) fn go_to_command(&mut self, command: usize) {
        self.spot.iter_mut().for_each(|spot| spot.point = Point::of(spot.point.run, command));
    }

    /// Notes that a [step](Point) of that command has ended.
    pub(in crate::redis::session) fn end_step(&mut self) {
        self.spot.iter_mut().for_each(|spot| spot.point.step += 1);
    }

    /// Sends a message or a PUBSUB query to the nodes. Returns a placeholder for its reply, which must be
    /// [deferred](Self::defer).
    pub(super) fn ask(&mut self, item: Item, form: Form, database: KeyspaceId) -> Result<Reply, Reply> {
        let (item, order) = (checked(item)?, self.next_order_id());
        // A query for channel names is short, but its answer may be long, so count extra bytes for it.
        let bytes = item.bytes() + if matches!(item, Item::Names { .. }) { WINDOW_BYTES } else { 0 };
        self.begun.push((order, Some(form), bytes));
        let ticket = Some(order);
        self.orders.push(if matches!(item, Item::Message(_)) {
            ChannelOrder::Queue { ticket, item, spot: self.spot, database, is_change: false }
        } else {
            ChannelOrder::Send { ticket, item }
        });
        Ok(AWAITED)
    }

    /// Returns a placeholder, and the id by which it is [filled](Self::fill). It must be [deferred](Self::defer).
    pub(in crate::redis::session) fn reserve(&mut self) -> (u64, Reply) {
        let order = self.next_order_id();
        self.begun.push((order, None, 0));
        (order, AWAITED)
    }

    /// Sends a question to the other nodes. Returns the id with which [`take_surveyed`](Self::take_surveyed) gives
    /// their answers.
    pub(in crate::redis::session) fn survey(&mut self, question: Survey) -> u64 {
        let ticket = self.next_order_id();
        self.orders.push(ChannelOrder::Survey { ticket, question });
        self.awaited.insert(ticket, Awaited::Survey);
        ticket
    }

    pub(in crate::redis::session) fn take_surveyed(&mut self) -> Option<(u64, Vec<Tally>)> {
        self.surveyed.pop_front()
    }

    /// Takes a peer's question, if that is the next event. It must be [answered](Self::answer) at once.
    pub(in crate::redis::session) fn take_question(&mut self) -> Option<(Origin, Survey)> {
        let Some(ChannelEvent::Item { origin, item: Item::Survey(question), .. }) = self.inbox.front() else {
            return None;
        };
        let taken = (*origin, question.clone());
        self.inbox.pop_front();
        Some(taken)
    }

    pub(in crate::redis::session) fn answer(&mut self, origin: Origin, tally: Tally) {
        self.orders.push(ChannelOrder::Answer(origin, tally));
    }

    /// Whether the reply that has this placeholder may still grow.
    pub(in crate::redis::session) fn has_room_beside(&self, order: u64) -> bool {
        matches!(self.awaited.get(&order), Some(&Awaited::Part { deferred, .. })
            if self.deferred[deferred].bytes <= REDIS_REPLY_BYTES_MAX)
    }

    /// Replaces a [reserved](Self::reserve) placeholder of a session's reply.
    pub(in crate::redis::session) fn fill(&mut self, order: u64, part: Reply, session: &mut Session) {
        if let Some(Awaited::Part { deferred, place, .. }) = self.awaited.remove(&order)
            && let Some(whole) = self.put((deferred, place), part)
        {
            whole.release(session);
        }
    }

    /// Sends an invalidation to a connection at another node.
    pub(in crate::redis::session) fn invalidate(&mut self, message: Invalidation) {
        self.orders.push(ChannelOrder::Send { ticket: None, item: Item::Invalidation(message) });
    }

    /// Asks other nodes whether they have a target of tracking.
    pub(in crate::redis::session) fn probe(&mut self, message: Invalidation, name: TargetName, now: Instant) {
        let order = self.next_order_id();
        self.awaited.insert(order, Awaited::Target(name, now));
        self.orders.push(ChannelOrder::Send { ticket: Some(order), item: Item::Invalidation(message) });
    }

    /// Holds back a reply with placeholders, until the nodes have answered the messages or queries that were just sent.
    pub(super) fn defer(&mut self, job_id: JobId, mut reply: Reply) {
        let (deferred, left) = (self.deferred.vacant_key(), self.begun.len());
        let places = parts(&mut reply).iter().enumerate().filter(|(_, part)| **part == AWAITED);
        for ((place, _), (order, form, bytes)) in places.zip(self.begun.drain(..)) {
            self.awaited_bytes += bytes;
            self.awaited.insert(order, Awaited::Part { deferred, place, form, bytes });
        }
        self.deferred.insert(Deferred { job_id, reply, left, bytes: 0 });
    }

    /// Asks for the cue of a subscriber's reply.
    pub(super) fn ask_cue(&mut self, job_id: JobId, spot: Option<Spot>, database: KeyspaceId) {
        let order = self.next_order_id();
        self.awaited.insert(order, Awaited::Cue(job_id, Vec::new()));
        let item = Item::Cue(order);
        self.orders.push(ChannelOrder::Queue { ticket: Some(order), item, spot, database, is_change: false });
    }

    /// Asks for the cue of a change of subscriptions, once the other nodes have a filter with these bits. They then
    /// withhold no message that comes behind the cue.
    pub(super) fn prepare_change(&mut self, job_id: JobId, bits: Vec<Bit>, database: KeyspaceId) {
        if !self.is_filter_due && bits.iter().any(|bit| !bit.is_in(&self.sent_filter)) {
            self.filter_order = self.next_order_id();
            self.is_filter_due = true;
            self.awaited.insert(self.filter_order, Awaited::Filter(Vec::new()));
        }
        let order = self.next_order_id();
        self.awaited.insert(order, Awaited::Cue(job_id, bits));
        match self.awaited.get_mut(&self.filter_order) {
            Some(Awaited::Filter(cues)) => cues.push((order, database)),
            Some(_) | None => self.queue_change(order, database),
        }
    }

    fn queue_change(&mut self, order: u64, database: KeyspaceId) {
        let item = Item::Cue(order);
        self.orders.push(ChannelOrder::Queue {
            ticket: Some(order),
            item,
            spot: None,
            database,
            is_change: true,
        });
    }

    /// Subscribes a session, which has `asked` for that at this time.
    pub(super) fn subscribe(
        &mut self,
        asked: Instant,
        now: Instant,
        session: &mut Session,
        topic: Topic,
        name: &[u8],
    ) {
        let (conn, own) = (session.conn, &mut session.subscriber);
        own.subscribed = (if own.is_subscribed() { own.subscribed.0 } else { asked }, now);
        self.registry.add((conn, &mut own.subscriptions), topic, name);
    }

    /// Has the filter sent again soon, because some of its bits are no longer needed.
    pub(super) fn clear_soon(&mut self) {
        // The real time is filled in by the next `take_orders`, which has the clock.
        self.clear_at.get_or_insert(Instant(0));
    }

    /// Sets the keyspace notifications of the cluster. The session goes on once the nodes know.
    pub(in crate::redis::session) fn configure(&mut self, session: &mut Session, classes: Classes) {
        let order = self.next_order_id();
        self.orders.push(ChannelOrder::Configure { ticket: order, classes: classes.0 });
        self.awaited.insert(order, Awaited::Output(session.conn));
        (session.subscriber.unconfirmed, session.subscriber.is_held) =
            (session.subscriber.unconfirmed + 1, true);
    }

    pub(super) fn unsubscribe(&mut self, conn: ConnId, own: &mut Subscriber, topic: Topic, name: &[u8]) {
        if self.registry.remove((conn, &mut own.subscriptions), topic, name) {
            self.clear_soon();
        }
    }

    /// Ends all subscriptions of a session, without notifying its client.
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
                ChannelEvent::Announced(batch) => self.unsent.push(batch),
            }
        }
    }

    /// Tells the node of the announced batches that have ended. Returns whether there was one.
    #[inline]
    pub(in crate::redis::session) fn end_batches(&mut self, have_ended: impl Fn(u64) -> bool) -> bool {
        let (before, ended) = (self.orders.len(), self.unsent.extract_if(.., |batch| have_ended(*batch)));
        self.orders.extend(ended.map(ChannelOrder::EndBatch));
        self.orders.len() > before
    }

    /// Acts on the node's events, as far as the turn allows. Returns the sessions that can go on.
    pub(in crate::redis::session) fn run(
        &mut self,
        readers: &mut Readers<'_>,
        targets: &mut Targets,
    ) -> Vec<ConnId> {
        let mut woken = Vec::new();
        while let Some(event) =
            self.inbox.front().filter(|_| woken.is_empty() && !self.delivery.has_used_turn())
        {
            match event {
                ChannelEvent::Item { origin, item: Item::Invalidation(message), .. } => {
                    self.orders
                        .push(ChannelOrder::Answer(*origin, targets.receive(*origin, message, readers)));
                }
                &ChannelEvent::Item { origin, item: Item::Cue(order), .. } => {
                    self.finish(order, Vec::new(), readers, targets, &mut woken);
                    self.orders.push(ChannelOrder::Answer(origin, Tally::Counts(Vec::new())));
                }
                ChannelEvent::Item { origin, published, item } => {
                    let Some(tally) = self.delivery.advance((item, *published), &self.registry, readers)
                    else {
                        break;
                    };
                    self.orders.push(ChannelOrder::Answer(*origin, tally));
                }
                ChannelEvent::Missed { from, to } => {
                    readers.end_missed(*from, *to, Subscriber::is_subscribed);
                    targets.on_missed(readers);
                }
                ChannelEvent::Done { .. } | ChannelEvent::Announced(_) => {}
            }
            self.inbox.pop_front();
        }
        for (order, tallies) in std::mem::take(&mut self.done) {
            self.finish(order, tallies, readers, targets, &mut woken);
        }
        woken
    }

    /// Takes the pub/sub requests for the node. A new subscription filter comes first, so that it applies to this
    /// node's own messages.
    pub(in crate::redis::session) fn take_orders(&mut self, now: Instant) -> Vec<ChannelOrder> {
        if self.clear_at == Some(Instant(0)) {
            self.clear_at = Some(now.after_ms(REDIS_FILTER_CLEARED_MS));
        }
        if self.is_filter_due || self.clear_at.is_some_and(|at| at <= now) {
            let ticket = std::mem::take(&mut self.is_filter_due).then_some(self.filter_order);
            let coming = self
                .awaited
                .values()
                .flat_map(|it| if let Awaited::Cue(_, bits) = it { &bits[..] } else { &[] });
            (self.sent_filter, self.clear_at) = (self.registry.filter(coming.copied()), None);
            self.orders.insert(0, ChannelOrder::Listen { ticket, filter: self.sent_filter.clone() });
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

    /// A topic's names that have subscribers at this node.
    pub(in crate::redis::session) fn names(&self, topic: Topic) -> impl Iterator<Item = &Bytes> {
        self.registry.from(topic, Bound::Unbounded).map(|(name, _)| &name.1)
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
        targets: &mut Targets,
        woken: &mut Vec<ConnId>,
    ) {
        match self.awaited.remove(&order) {
            Some(Awaited::Output(conn)) => {
                readers.sessions.entry(conn).and_modify(|session| session.subscriber.unconfirmed -= 1);
                woken.push(conn);
            }
            Some(Awaited::Cue(JobId { conn, number }, _)) => {
                let pending = readers.sessions.get_mut(&conn).and_then(|it| it.pipeline.get_mut(number));
                pending.into_iter().for_each(|pending| pending.cue = Cue::Given);
                woken.push(conn);
            }
            Some(Awaited::Filter(cues)) => {
                cues.into_iter().for_each(|(order, database)| self.queue_change(order, database));
            }
            Some(Awaited::Part { deferred: id, place, form, bytes }) => {
                self.awaited_bytes -= bytes;
                let is_behind =
                    tallies.iter().any(|it| matches!(it, Tally::Delivered { is_behind: true, .. }));
                let conn = self.deferred[id].job_id.conn;
                let whole = self.put((id, place), form.map_or(Reply::Nil, |form| form.reply(tallies)));
                let Some(session) = readers.sessions.get_mut(&conn) else { return };
                if is_behind {
                    let at = &mut session.subscriber.publish_at;
                    let paced = readers.now.max(*at).after_us(bytes as u64 / REDIS_PUBLISHER_BYTES_PER_US);
                    *at = paced.min(readers.now.after_ms(REDIS_PUBLISHER_PAUSE_MS_MAX));
                }
                if let Some(whole) = whole {
                    whole.release(session);
                    woken.push(conn);
                }
            }
            Some(Awaited::Survey) => self.surveyed.push_back((order, tallies)),
            Some(Awaited::Target(name, sent)) => targets.on_answers(&name, sent, &tallies),
            None => {}
        }
    }

    /// Fills in one element of a reply. Returns the reply if it is now whole.
    fn put(&mut self, (id, place): (usize, usize), part: Reply) -> Option<Deferred> {
        let deferred = &mut self.deferred[id];
        (deferred.left, deferred.bytes) = (deferred.left - 1, deferred.bytes + part.weight());
        parts(&mut deferred.reply)[place] = part;
        (deferred.left == 0).then(|| self.deferred.remove(id))
    }

    fn next_order_id(&mut self) -> u64 {
        self.last_order_id += 1;
        self.last_order_id
    }
}

impl Deferred {
    /// Gives the whole reply to its session.
    fn release(self, session: &mut Session) {
        session.subscriber.deferred -= 1;
        session.pipeline.finish(self.job_id.number, Outcome::Reply(self.reply));
    }
}

/// Checks the length of a channel's name.
pub(super) fn checked_name(name: &Bytes) -> Result<(), Reply> {
    match name.len() <= CHANNEL_BYTES_MAX {
        true => Ok(()),
        false => Err(Reply::error(format!("ERR channel name too long: at most {CHANNEL_BYTES_MAX} bytes"))),
    }
}

/// Checks that a pub/sub message or query fits into a message between nodes, and returns it.
fn checked(item: Item) -> Result<Item, Reply> {
    match &item {
        Item::Message(message) | Item::Receivers(message) => checked_name(&message.channel)?,
        Item::Names { pattern, .. } => pattern.iter().try_for_each(checked_name)?,
        Item::Counts { names, .. } => names.iter().try_for_each(checked_name)?,
        Item::Survey(_) | Item::Invalidation(_) | Item::LostEvents | Item::Sent(_) | Item::Cue(_) => {}
    }
    match item.bytes() <= ITEM_BYTES_MAX {
        true => Ok(item),
        false => Err(Reply::error(format!("ERR message too large: at most {ITEM_BYTES_MAX} bytes"))),
    }
}
