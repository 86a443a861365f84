//! Carries the messages of Redis' pub/sub from node to node (`docs/design/pubsub.md`). The subscribers are in the port,
//! and this room knows them only as a filter. It sends nothing until pub/sub is used.
//!
//! ```text
//! port --order--> outbound --Post--> inbound --event--> port        at each node whose filter passes the message
//!      <--event-- waits <--Receipt--         <--tally--
//! ```
//! | file | owns |
//! |---|---|
//! | `filter` | which messages a node wants |
//! | `outbound`, `inbound` | the two ends of a stream |
//! | `link` | all that is kept for one node |
//! | `notices` | keyspace notifications, and their setting |
//! | `waits` | the port's orders that wait for nodes |

mod filter;
mod inbound;
mod link;
mod notices;
mod outbound;
mod waits;

pub use filter::Bit;

use super::base::{Asker, Base};
use super::env::Env;
use super::io::{Lane, Output};
use crate::limits::{CHANNELS_KEPT_MS, CHANNELS_LOOK_MS};
use bytes::Bytes;
use gtstore_protocol::types::{Epoch, Health, Incarnation, Instant, NodeId};
use gtstore_protocol::wire::codec::SHARED_BYTES_MIN;
use gtstore_protocol::wire::local::{ChannelEvent, ChannelOrder, Origin};
use gtstore_protocol::wire::peer::{Audience, ClusterReply, Interest, Item, PeerRequest, Post, Receipt};
use inbound::{Inbound, is_for};
use link::Link;
use std::collections::BTreeMap;
use waits::{Wait, Waits};

/// This node among the links. Its own messages take the same way as all others, without the network.
const HERE: NodeId = NodeId(0);

#[derive(Debug)]
pub(super) struct Channels {
    /// Names this process's streams.
    life: Incarnation,
    /// Of this node's subscribers.
    interest: Interest,
    /// One for each member, under the table of `epoch`.
    links: BTreeMap<NodeId, Link>,
    epoch: Option<Epoch>,
    waits: Waits,
    /// When a message was last published here.
    published_at: Option<Instant>,
    /// Since when this node has subscribers, and is cut off from nodes that may publish.
    cut_off_since: Option<Instant>,
    look_at: Option<Instant>,
}

impl Channels {
    pub(super) fn new(life: Incarnation) -> Self {
        let (interest, links, epoch, waits, published_at, cut_off_since, look_at) = Default::default();
        Self { life, interest, links, epoch, waits, published_at, cut_off_since, look_at }
    }

    pub(super) fn on_orders(&mut self, orders: Vec<ChannelOrder>, env: &mut Env) {
        self.follow_table(env);
        for order in orders {
            match order {
                ChannelOrder::Send { ticket, item } => self.send(ticket, item, env),
                ChannelOrder::Listen { ticket, filter } => {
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
        self.flush(env);
    }

    /// A post of a node that is not in the table yet is dropped. It comes again.
    pub(super) fn on_post(&mut self, asker: Asker, from: NodeId, post: Post, env: &mut Env) {
        self.follow_table(env);
        post.interest.iter().for_each(|interest| self.adopt(interest.notify, env));
        if let Some(link) = self.links.get_mut(&from).filter(|_| from != HERE) {
            take_post(link, (from, post), Some(asker), &self.interest.filter, &mut env.base);
            self.flush(env);
        }
    }

    pub(super) fn on_receipt(&mut self, from: NodeId, receipt: Receipt, env: &mut Env) {
        if let Some(link) = self.links.get_mut(&from).filter(|_| receipt.life == self.life) {
            link.on_receipt(receipt, &mut self.waits, &env.base);
            self.flush(env);
        }
    }

    /// No more receipts will come for what a peer has been sent.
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
            link.outbound.tick(now, hears(node, env));
        }
        self.notice_isolation(env);
        self.flush(env);
    }

    /// Sends all that can be sent, and tells the port what is over.
    pub(super) fn flush(&mut self, env: &mut Env) {
        let (now, stream, mut is_busy) = (env.now(), (self.life, env.replica.identity.starts), false);
        for (&node, link) in &mut self.links {
            // A node that has never had a subscriber tells that only to those that send it messages.
            let is_told = node != HERE && (self.interest.version > 0 || link.inbound.is_some());
            let (interest, is_heard) = (is_told.then_some(&self.interest), hears(node, env));
            let is_linked = node == HERE || env.peers.has_link(node, Lane::Foreground);
            loop {
                let post = is_linked.then(|| link.outbound.post(now, stream, interest, is_heard)).flatten();
                match post {
                    Some(post) if node == HERE => {
                        take_post(link, (node, post), None, &self.interest.filter, &mut env.base);
                    }
                    Some(post) => env.base.notify(node, Lane::Foreground, PeerRequest::Post(Box::new(post))),
                    None => {}
                }
                match link.inbound.as_mut().and_then(|it| Some((it.asker, it.take_receipt(now)?))) {
                    Some((Some(asker), receipt)) => env.base.reply(asker, ClusterReply::Posted(receipt)),
                    Some((None, receipt)) => link.on_receipt(receipt, &mut self.waits, &env.base),
                    None => break,
                }
            }
            link.give_up(now, is_heard, &mut self.waits);
            is_busy |= !link.outbound.is_idle(interest);
        }
        if !self.waits.events.is_empty() {
            env.base.out.push(Output::Channels(std::mem::take(&mut self.waits.events)));
        }
        if is_busy || !self.interest.filter.is_empty() {
            let at =
                now.after_ms(if self.waits.is_empty() { CHANNELS_LOOK_MS.1 } else { CHANNELS_LOOK_MS.0 });
            self.look_at = Some(self.look_at.map_or(at, |planned| planned.min(at)));
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.look_at
    }

    /// Queues an item for the nodes that it may concern.
    fn send(&mut self, ticket: Option<u64>, mut item: Item, env: &Env) {
        let (now, is_message, mut nodes) = (env.now(), matches!(item, Item::Message(_)), 0);
        self.published_at = is_message.then_some(now).or(self.published_at);
        for (&node, link) in &mut self.links {
            if !(if node == HERE { is_for(&self.interest.filter, &item) } else { link.wants(&item) }) {
                link.withheld_at = is_message.then_some(now).or(link.withheld_at);
                continue;
            }
            if nodes == 0 {
                detach(&mut item);
            }
            let number = link.outbound.push(now, item.clone());
            link.asked.extend(ticket.map(|ticket| Wait { number, ticket, since: now }));
            nodes += 1;
        }
        ticket.into_iter().for_each(|ticket| self.waits.begin(ticket, nodes));
    }

    /// This node's interest has changed.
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
        for (_, mut link) in self.links.extract_if(.., |&node, _| node != HERE && !env.peers.is_peer(node)) {
            link.give_up(env.now(), false, &mut self.waits);
        }
        for node in env.peers.all().chain([HERE]) {
            // A new member may have had subscribers before this node knew of it.
            self.links.entry(node).or_insert_with(|| Link::new(self.published_at));
        }
    }

    /// The others have dropped their messages for this node by now, and cannot say so. Its subscribers are better off
    /// at another node.
    fn notice_isolation(&mut self, env: &Env) {
        let (now, reached) = (env.now(), 1 + env.peers.all().filter(|&peer| env.reaches(peer)).count());
        let is_cut_off = !self.interest.filter.is_empty()
            && (2 * reached < self.links.len()
                || env.peers.all().any(|it| env.peers.health(it) == Health::CutOff));
        self.cut_off_since = is_cut_off.then(|| self.cut_off_since.unwrap_or(now));
        if let Some(to) = self.cut_off_since.take_if(|since| since.after_ms(CHANNELS_KEPT_MS) <= now) {
            self.waits.events.push(ChannelEvent::Missed { from: Instant(0), to });
        }
    }
}

fn hears(node: NodeId, env: &Env) -> bool {
    node == HERE || env.hears(node)
}

/// Gives a post to its stream. One of a later process begins a new stream, and one of an earlier process is dropped.
fn take_post(
    link: &mut Link,
    (from, post): (NodeId, Post),
    asker: Option<Asker>,
    filter: &[u8],
    base: &mut Base,
) {
    if link.inbound.take_if(|known| known.life != post.life && known.starts <= post.starts).is_some() {
        link.outbound.start_over();
    }
    let inbound = link.inbound.get_or_insert_with(|| Inbound::new(post.life));
    if inbound.life == post.life {
        inbound.asker = asker;
        inbound.on_post((from, post), filter, link.withheld_at, base);
    }
}

/// A short slice would keep a whole receive buffer alive while its item waits.
fn detach(item: &mut Item) {
    if let Item::Message(message) = item
        && !matches!(message.audience, Audience::Readers { .. })
        && message.payload.len() < SHARED_BYTES_MIN
    {
        message.payload = Bytes::from([&message.channel[..], &message.payload[..]].concat());
        message.channel = message.payload.split_to(message.channel.len());
    }
}
