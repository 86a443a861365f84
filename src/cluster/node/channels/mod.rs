//! Carries the messages of Redis' pub/sub from node to node (`docs/design/redis-connections.md`, "Pub/sub"). The
//! subscribers are in the Redis port, and this module knows them only as a filter. The same streams carry the port's
//! surveys. It sends nothing until one of the two is used.
//!
//! ```text
//! port --order--> parcels --> outbound --Post--> inbound --> arrivals --event--> port
//!      <--event-------------- waits <--Receipt--         <--tally---------------
//! ```
//! | file | owns |
//! |---|---|
//! | `outbound`, `inbound` | the two ends of a stream |
//! | `announcements` | the order that a leader gives to messages |
//! | `parcels`, `arrivals` | sending and delivering them in that order |
//! | `link` | all that is kept for one node |
//! | `notices` | keyspace notifications, their setting, and their loss |
//! | `waits` | the port's orders that wait for nodes |

mod announcements;
mod arrivals;
mod inbound;
mod link;
mod notices;
mod outbound;
mod parcels;
mod waits;

pub(crate) use announcements::News;

use super::base::{Base, Requester};
use super::env::Env;
use super::io::{Lane, Output};
use crate::limits::{CHANNELS_AWAITED_LOOK_MS, CHANNELS_IDLE_LOOK_MS, CHANNELS_KEPT_MS};
use announcements::Waiting;
use arrivals::Arrivals;
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Epoch, Health, Incarnation, Instant, KeyspaceId, NodeId};
use gtstore_protocol::wire::codec::SHARED_BYTES_MIN;
use gtstore_protocol::wire::local::{ChannelEvent, ChannelOrder, Origin};
use gtstore_protocol::wire::peer::{
    Audience, ClusterReply, Interest, Item, PeerRequest, Post, Receipt, Survey, Tally,
};
use inbound::{Inbound, is_for};
use link::Link;
use parcels::{Entry, Parcels};
use std::collections::{BTreeMap, VecDeque};
use waits::{Wait, Waits};

/// The key of this node itself in `links`. Its own messages take the same way as all others, without the network.
const HERE: NodeId = NodeId(0);
/// The bit in the ticket of a script's question for the receivers of a message. The Redis port's tickets lack it.
const QUESTION: u64 = 1 << 63;

#[derive(Debug)]
pub(super) struct Channels {
    /// The incarnation that identifies this process's streams.
    life: Incarnation,
    /// The filter of this node's subscribers, with its version.
    interest: Interest,
    /// A link for each member of the table of `epoch`.
    links: BTreeMap<NodeId, Link>,
    epoch: Option<Epoch>,
    waits: Waits,
    parcels: Parcels,
    arrivals: Arrivals,
    /// The nodes' wishes for announcements that wait here.
    wishes: VecDeque<Waiting>,
    /// When a message was last published here.
    published_at: Option<Instant>,
    /// Since when this node has subscribers, and is out of reach of a node that may publish.
    unreached_since: Option<Instant>,
    look_at: Option<Instant>,
    /// Whether a script has published here, so that [`Base::listeners`] is kept up to date.
    keeps_listeners: bool,
}

impl Channels {
    pub(super) fn new(life: Incarnation) -> Self {
        let (interest, links, epoch, waits, published_at, unreached_since, look_at) = Default::default();
        Self {
            life,
            interest,
            links,
            epoch,
            waits,
            parcels: Parcels::default(),
            arrivals: Arrivals::default(),
            wishes: VecDeque::new(),
            published_at,
            unreached_since,
            look_at,
            keeps_listeners: false,
        }
    }

    pub(super) fn on_orders(&mut self, orders: Vec<ChannelOrder>, env: &mut Env) {
        self.follow_table(env);
        self.take_news(env);
        for order in orders {
            match order {
                ChannelOrder::Queue { ticket, item, spot, database, is_change } => {
                    match spot.filter(|&spot| self.parcels.is_open(spot)) {
                        Some(spot) => self.parcels.add(spot, (ticket, item)),
                        None => self.queue_lone(database, (ticket, item), is_change, env),
                    }
                }
                ChannelOrder::EndBatch(batch) => self.parcels.end(batch),
                ChannelOrder::Send { ticket, item } => self.send(ticket, item, env),
                ChannelOrder::Survey { ticket, question } => self.survey(ticket, &question, env),
                ChannelOrder::Listen { ticket, filter } => {
                    self.notice_failed_peers(env);
                    self.interest.filter = filter;
                    self.tell(ticket, env);
                }
                ChannelOrder::Configure { ticket, classes } => self.configure(ticket, classes, env),
                ChannelOrder::Answer(Origin { node, life, number }, tally) => {
                    let inbound = self.links.get_mut(&node).and_then(|link| link.inbound.as_mut());
                    if inbound.filter(|it| it.life == life).is_some_and(|it| it.on_tally(number, tally)) {
                        self.flush(env);
                    }
                }
            }
        }
        self.send_wishes(env);
        self.flush(env);
    }

    /// Handles a peer's batch of pub/sub items. If the peer is not in the table yet, the batch is dropped, and the peer
    /// will repeat it.
    pub(super) fn on_post(&mut self, requester: Requester, from: NodeId, post: Post, env: &mut Env) {
        self.follow_table(env);
        // Notifications from before the first subscriber are not announced, and so must not pass its new filter.
        self.take_news(env);
        post.interest.iter().for_each(|interest| self.adopt(interest.notify, env));
        if let Some(link) = self.links.get_mut(&from).filter(|_| from != HERE) {
            let events = take_post(link, (from, post), Some(requester), &self.interest.filter, &env.base);
            self.arrivals.add(from, events, gets_announcements(env), env.now());
            self.flush(env);
        }
    }

    pub(super) fn on_receipt(&mut self, from: NodeId, receipt: Receipt, env: &mut Env) {
        if let Some(link) = self.links.get_mut(&from).filter(|_| receipt.life == self.life) {
            link.on_receipt(receipt, &mut self.waits, &env.base);
            self.flush(env);
        }
    }

    /// Handles the loss of the link to a peer: no more receipts will come for what it has been sent.
    pub(super) fn lose(&mut self, peer: NodeId, env: &mut Env) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.outbound.start_over();
            self.flush(env);
        }
    }

    pub(super) fn tick(&mut self, env: &mut Env) {
        let now = env.now();
        if self.look_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        self.follow_table(env);
        for (&node, link) in &mut self.links {
            if link.is_awaited() {
                env.peers.expect(node, &mut env.base);
            }
            link.outbound.tick(now, hears(node, env) && !env.is_sending_to(node));
        }
        while let Some(last) = self.parcels.take_overdue(now) {
            log::debug!("no leader has announced this node's messages in time");
            env.announce(env.me(), last);
        }
        self.arrivals.tick(now);
        self.notice_missed_messages(env);
        self.notice_failed_peers(env);
        self.flush(env);
    }

    /// Sends all items and acknowledgements that can be sent, and reports finished operations to the Redis port.
    pub(super) fn flush(&mut self, env: &mut Env) {
        let (now, stream, mut is_busy) = (env.now(), (self.life, env.replica.identity.starts), false);
        self.take_news(env);
        while let Some((parcel, entries)) = self.parcels.take_next(now) {
            entries.into_iter().for_each(|(ticket, item)| self.send(ticket, item, env));
            self.send(None, Item::Sent(parcel), env);
        }
        for (&node, link) in &mut self.links {
            // A node that has never had a subscriber sends its empty subscription filter only to nodes that send it
            // messages.
            let is_told = node != HERE && (self.interest.version > 0 || link.inbound.is_some());
            let (interest, is_heard) = (is_told.then_some(&self.interest), hears(node, env));
            let is_linked = node == HERE || env.peers.has_link(node, Lane::Foreground);
            loop {
                let post = is_linked.then(|| link.outbound.post(now, stream, interest, is_heard)).flatten();
                match post {
                    Some(post) if node == HERE => {
                        let events = take_post(link, (node, post), None, &self.interest.filter, &env.base);
                        self.arrivals.add(node, events, gets_announcements(env), now);
                    }
                    Some(post) => env.base.notify(node, Lane::Foreground, PeerRequest::Post(Box::new(post))),
                    None => {}
                }
                match link.inbound.as_mut().and_then(|it| Some((it.requester, it.take_receipt(now)?))) {
                    Some((Some(requester), receipt)) => {
                        env.base.reply(requester, ClusterReply::Posted(receipt));
                    }
                    Some((None, receipt)) => link.on_receipt(receipt, &mut self.waits, &env.base),
                    None => break,
                }
            }
            link.give_up(now, is_heard, &mut self.waits);
            is_busy |= !link.outbound.is_idle(interest);
        }
        self.arrivals.release(now, |sender| hears(sender, env), &mut self.waits.events);
        env.base.listeners.has_any = !self.interest.filter.is_empty()
            || self.links.values().filter_map(Link::filter).any(|filter| !filter.is_empty());
        if self.keeps_listeners {
            self.note_listeners(&mut env.base);
        }
        self.waits.events.retain(|event| match event {
            ChannelEvent::Done { ticket, tallies } if ticket & QUESTION != 0 => {
                let count = |it: &Tally| if let Tally::Delivered { count, .. } = it { *count } else { 0 };
                let sum = tallies.iter().map(count).fold(0, u32::saturating_add);
                env.base.listeners.on_answer(ticket & !QUESTION, sum, now);
                false
            }
            ChannelEvent::Done { .. }
            | ChannelEvent::Item { .. }
            | ChannelEvent::Missed { .. }
            | ChannelEvent::Announced(_) => true,
        });
        if !self.waits.events.is_empty() {
            env.base.out.push(Output::Channels(std::mem::take(&mut self.waits.events)));
        }
        let is_awaited = !(self.waits.is_empty()
            && self.parcels.is_idle()
            && self.arrivals.is_idle()
            && self.wishes.is_empty());
        if is_busy || is_awaited || !self.interest.filter.is_empty() {
            let at = now.after_ms(if is_awaited { CHANNELS_AWAITED_LOOK_MS } else { CHANNELS_IDLE_LOOK_MS });
            self.look_at = Some(self.look_at.map_or(at, |planned| planned.min(at)));
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.look_at
    }

    /// Makes all peers report their subscription filters, which PUBLISH in a script needs. A peer that has never had a
    /// subscriber reports its filter only after it has received a `Post`, so this node sends its own filter to all.
    #[cold]
    fn gather_listeners(&mut self, env: &mut Env) {
        self.follow_table(env);
        if !std::mem::replace(&mut self.keeps_listeners, true) {
            self.tell(None, env);
        }
        self.flush(env);
    }

    /// Sends the questions that scripts have left in this turn.
    #[inline]
    fn ask_receivers(&mut self, env: &mut Env) {
        let questions = env.base.listeners.take_unsent();
        if !questions.is_empty() {
            self.follow_table(env);
            let spot = env.announce_own();
            for (number, message) in questions {
                self.parcels.add(spot, (Some(number | QUESTION), Item::Receivers(message)));
            }
            self.flush(env);
        }
    }

    fn note_listeners(&self, base: &mut Base) {
        let peers = self.links.iter().filter(|(node, _)| **node != HERE).map(|(_, link)| link.filter());
        let filters = peers.clone().flatten().chain([&self.interest.filter]);
        base.listeners.filters.clear();
        base.listeners.filters.extend(filters.filter(|filter| !filter.is_empty()).cloned());
        base.listeners.complete_in = self.epoch.filter(|_| peers.clone().all(|filter| filter.is_some()));
    }

    /// Queues an item that is of no announced batch. A message that nobody can hear needs no place in the order, unless
    /// it follows one that does.
    fn queue_lone(&mut self, database: KeyspaceId, (ticket, item): Entry, is_change: bool, env: &Env) {
        let is_heard = self.links.iter().any(|(&node, link)| {
            if node == HERE { is_for(&self.interest.filter, &item) } else { link.wants(&item) }
        });
        if env.base.view.level() >= Level::THIRTEEN && (is_heard || self.parcels.has_heard()) {
            self.parcels.add_lone(database, (ticket, item), is_change, is_heard);
        } else {
            self.send(ticket, item, env);
        }
    }

    /// Puts an item into the streams to the nodes that it may concern.
    fn send(&mut self, ticket: Option<u64>, mut item: Item, env: &Env) {
        let (now, mut nodes) = (env.now(), 0);
        let is_message = matches!(item, Item::Message(_) | Item::LostEvents);
        self.published_at = is_message.then_some(now).or(self.published_at);
        let only = if let Item::Invalidation(it) = &item { Some(it.node) } else { None };
        let is_cue = matches!(item, Item::Cue(_));
        let is_meant = |node| match only {
            Some(only) => node != HERE && (only == node || only == NodeId(0)),
            None => node == HERE || !is_cue,
        };
        for (&node, link) in self.links.iter_mut().filter(|(node, _)| is_meant(**node)) {
            if !(if node == HERE { is_for(&self.interest.filter, &item) } else { link.wants(&item) }) {
                link.withheld_at = is_message.then_some(now).or(link.withheld_at);
                continue;
            }
            if nodes == 0 {
                detach(&mut item);
            }
            let number = link.outbound.push(now, item.clone(), env.base.options.budget);
            link.asked.extend(ticket.map(|ticket| Wait { number, ticket, since: now }));
            nodes += 1;
        }
        ticket.into_iter().for_each(|ticket| self.waits.begin(ticket, nodes));
    }

    /// Queues a question for the peers that answer probes. Below level 12 they would not understand it.
    fn survey(&mut self, ticket: u64, question: &Survey, env: &Env) {
        let (now, is_understood, mut nodes) = (env.now(), env.base.view.level() >= Level::TWELVE, 0);
        let is_asked = |node: NodeId| is_understood && node != HERE && env.hears(node);
        for (_, link) in self.links.iter_mut().filter(|(node, _)| is_asked(**node)) {
            let number = link.outbound.push(now, Item::Survey(question.clone()), env.base.options.budget);
            link.surveyed.push_back(Wait { number, ticket, since: now });
            nodes += 1;
        }
        self.waits.begin(ticket, nodes);
    }

    /// Gives this node's changed subscription filter or notification setting a new version. The operation with
    /// `ticket`, if there is one, waits until the peers have that version.
    fn tell(&mut self, ticket: Option<u64>, env: &Env) {
        self.interest.version += 1;
        let Some(ticket) = ticket else { return };
        let wait = Wait { number: self.interest.version, ticket, since: env.now() };
        self.links
            .iter_mut()
            .filter(|(node, _)| **node != HERE)
            .for_each(|(_, link)| link.told.push_back(wait));
        self.waits.begin(ticket, self.links.len() - 1);
    }

    fn follow_table(&mut self, env: &Env) {
        let epoch = env.base.view.epoch();
        if self.epoch.replace(epoch) == Some(epoch) {
            return;
        }
        let mut has_lost_peer = false;
        for (_, mut link) in self.links.extract_if(.., |&node, _| node != HERE && !env.peers.is_peer(node)) {
            link.give_up(env.now(), false, &mut self.waits);
            has_lost_peer |= !link.is_down;
        }
        if has_lost_peer {
            self.doubt_events(env);
        }
        let filter_version = (!self.interest.filter.is_empty()).then_some(self.interest.version);
        for node in env.peers.all().chain([HERE]) {
            // Either side may have missed messages. A new member may have had subscribers before this node knew of it.
            // It may also have left out messages for this node, going by a subscription filter from before this node's
            // restart.
            self.links.entry(node).or_insert_with(|| Link::new(self.published_at, filter_version));
        }
    }

    /// Reports missed messages to the Redis port if this node has left or has long been out of reach of a node that may
    /// publish, so that its subscribers move to another node. Peers send nothing to a node that has left. Peers that
    /// cannot reach this node have dropped their messages for it by now, and cannot tell it so.
    ///
    /// This is wider than [`Isolation::CutOff`](crate::Isolation::CutOff), which needs most members to be out of reach.
    /// One broken link to a live peer loses messages, but is no reason to refuse commands.
    fn notice_missed_messages(&mut self, env: &Env) {
        if env.has_left() && !self.interest.filter.is_empty() {
            self.waits.events.push(ChannelEvent::Missed { from: Instant(0), to: env.now() });
        }
        let now = env.now();
        let lacks_publisher = !self.interest.filter.is_empty()
            && (2 * reached(env) < self.links.len()
                || env.peers.all().any(|it| env.peers.health(it) == Health::CutOff));
        self.unreached_since = lacks_publisher.then(|| self.unreached_since.unwrap_or(now));
        if let Some(to) = self.unreached_since.take_if(|since| since.after_ms(CHANNELS_KEPT_MS) <= now) {
            self.waits.events.push(ChannelEvent::Missed { from: Instant(0), to });
        }
    }
}

/// How many members this node reaches, itself included.
fn reached(env: &Env) -> usize {
    1 + env.peers.all().filter(|&peer| env.reaches(peer)).count()
}

/// Whether every leader's announcements reach this node. Otherwise messages would wait for them in vain.
fn gets_announcements(env: &Env) -> bool {
    let is_out_of_reach = |peer| {
        env.peers.health(peer) == Health::CutOff || (env.peers.is_distant(peer) && !env.peers.is_linked(peer))
    };
    env.base.view.level() >= Level::THIRTEEN
        && !env.peers.all().any(is_out_of_reach)
        && !env.is_planted(Mutant::IgnoreAnnouncement)
}

fn hears(node: NodeId, env: &Env) -> bool {
    node == HERE || env.hears(node)
}

/// Passes a post to the sender's inbound stream. A post from a later process of the sender begins a new stream, and one
/// from an earlier process is dropped.
fn take_post(
    link: &mut Link,
    (from, post): (NodeId, Post),
    requester: Option<Requester>,
    filter: &[u8],
    base: &Base,
) -> Vec<ChannelEvent> {
    if link.inbound.take_if(|known| known.life != post.life && known.starts <= post.starts).is_some() {
        link.outbound.start_over();
    }
    let inbound = link.inbound.get_or_insert_with(|| Inbound::new(post.life));
    if inbound.life != post.life {
        return Vec::new();
    }
    inbound.requester = requester;
    inbound.on_post((from, post), filter, link.withheld_at, base)
}

/// Copies a short message out of its receive buffer. As a slice it would keep the whole buffer alive while it waits.
fn detach(item: &mut Item) {
    if let Item::Message(message) = item
        && !matches!(message.audience, Audience::Readers { .. })
        && message.payload.len() < SHARED_BYTES_MIN
    {
        message.payload = Bytes::from([&message.channel[..], &message.payload[..]].concat());
        message.channel = message.payload.split_to(message.channel.len());
    }
}
