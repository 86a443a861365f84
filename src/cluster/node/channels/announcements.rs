//! The leader's part in the order of messages (`docs/design/redis-connections.md`, "The order of messages").
//!
//! The leader of a database announces each *parcel* of messages to all nodes, and they deliver the parcels in that
//! order. An announcement travels on the link that carries the leader's replies. So a batch's sender gets it before the
//! batch's reply.

use super::parcels::Unsent;
use super::{Channels, HERE};
use crate::base::{NO_ROW, Requester};
use crate::env::Env;
use crate::io::Lane;
use crate::limits::ANNOUNCED_WAIT_MS;
use crate::requests::Strong;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Health, Instant, Key, KeyspaceId, NodeId, SectorId};
use gtstore_protocol::wire::local::ChannelEvent;
use gtstore_protocol::wire::peer::{Announcement, ClusterReply, PeerRequest, Point, Spot, Wish};
use gtstore_values::events::Event;

/// What this node has announced and committed since [`Channels`] has last looked.
#[derive(Debug, Default)]
pub struct News {
    announcements: Vec<Announcement>,
    /// The keyspace notifications, each with its parcel if that is announced.
    pub(super) events: Vec<(Option<Spot>, KeyspaceId, Key, Event)>,
    /// The parcel of the latest notifications, unless another has been announced since.
    open_parcel: Option<Spot>,
    parcels: u64,
}

/// A node's wish that waits at the leader.
#[derive(Debug)]
pub(super) struct Waiting {
    from: NodeId,
    last: Spot,
    /// For a change of subscriptions: its number among the scripts' questions.
    change: Option<u64>,
    until: Instant,
}

impl Env {
    /// Tells all nodes, this one included, that a node's items up to `last` come next. A sender that is cut off
    /// from this node would not hear that, and the others would wait for it in vain.
    pub(crate) fn announce(&mut self, sender: NodeId, last: Spot) {
        if sender != self.me() && self.peers.health(sender) == Health::CutOff {
            return;
        }
        let announcement = Announcement { parcel: self.next_parcel(), sender, last };
        for conn in self.peers.callers.latest_links() {
            self.base.reply(Requester { conn, request: NO_ROW }, ClusterReply::Announced(announcement));
        }
        let news = &mut self.base.news;
        news.announcements.push(announcement);
        news.parcels += 1;
        news.open_parcel = None;
    }

    /// Queues the keyspace notification of a committed change.
    pub(crate) fn publish_event(&mut self, keyspace: KeyspaceId, key: Key, event: Event) {
        let is_ordered = self.base.listeners.has_any && self.base.view.level() >= Level::THIRTEEN;
        if is_ordered && self.base.news.open_parcel.is_none() {
            self.base.news.open_parcel = Some(self.announce_own());
        }
        self.base.news.events.push((self.base.news.open_parcel, keyspace, key, event));
    }

    /// Announces a parcel whose items this node has at hand. The parcel's id stands in for that of a batch.
    pub(super) fn announce_own(&mut self) -> Spot {
        let last = Spot { batch: self.next_parcel(), point: Point::END };
        self.announce(self.me(), last);
        last
    }

    fn next_parcel(&self) -> u64 {
        u64::from(self.me().0) << 48 ^ self.base.news.parcels
    }

    /// The node that orders the messages of a database's clients. A database without a leader has the first node that
    /// is heard.
    fn announcer_of(&self, database: KeyspaceId) -> NodeId {
        let is_led =
            database.is_strong() && self.table().is_some_and(|it| it.keyspaces.contains_key(&database));
        let leader = is_led.then(|| self.acting_leader_of((database, SectorId(0)))).flatten();
        let first = || self.peers.all().filter(|&peer| self.hears(peer)).fold(self.me(), NodeId::min);
        leader.unwrap_or_else(first)
    }
}

impl Channels {
    pub(crate) fn on_announcement(&mut self, announcement: Announcement, env: &mut Env) {
        self.follow_table(env);
        env.base.news.announcements.push(announcement);
        self.flush(env);
    }

    pub(crate) fn on_wish(&mut self, from: NodeId, wish: Wish, env: &mut Env) {
        self.follow_table(env);
        self.take_wish(from, wish, env);
        self.flush(env);
    }

    /// Asks the leaders to announce this node's items that have come with no batch.
    pub(super) fn send_wishes(&mut self, env: &mut Env) {
        while let Some((database, Unsent { wish, is_urgent })) = self.parcels.take_wish(env.now()) {
            let announcer = env.announcer_of(database);
            if is_urgent {
                // The messages of the same client's next batch must not overtake these.
                env.announce(env.me(), wish.last);
            } else if announcer == env.me() {
                self.take_wish(announcer, wish, env);
            } else if env.hears(announcer) && env.peers.has_link(announcer, Lane::Foreground) {
                env.base.notify(announcer, Lane::Foreground, PeerRequest::Announce(wish));
            } else {
                env.announce(env.me(), wish.last);
            }
        }
    }

    /// Announces the wishes that have waited, in their order. A change of subscriptions follows the scripts that came
    /// before it, since they may have counted their receivers. Returns whether any wish was granted.
    pub(super) fn grant_wishes(&mut self, strong: &Strong, env: &mut Env) -> bool {
        let (now, before) = (env.now(), self.wishes.len());
        let is_due = |it: &mut Waiting| {
            it.until <= now || it.change.is_none_or(|at| !strong.has_script_before(at, it.last.lone_in()))
        };
        while let Some(Waiting { from, last, change, .. }) = self.wishes.pop_front_if(is_due) {
            env.announce(from, last);
            if change.is_some() {
                env.base.listeners.end_change();
            }
        }
        self.wishes.len() < before
    }

    /// Passes the announcements to the parcels that this node sends and awaits, and adds its keyspace notifications.
    pub(super) fn take_news(&mut self, env: &mut Env) {
        let until = env.now().after_ms(ANNOUNCED_WAIT_MS);
        for announcement @ Announcement { parcel, sender, last } in
            std::mem::take(&mut env.base.news.announcements)
        {
            let is_own = sender == env.me();
            self.arrivals.expect(parcel, if is_own { HERE } else { sender }, until);
            if is_own && self.parcels.open(announcement, until) {
                self.waits.events.push(ChannelEvent::Announced(last.batch));
            }
        }
        env.base.news.open_parcel = None;
        if !env.base.news.events.is_empty() {
            self.publish_events(env);
        }
    }

    fn take_wish(&mut self, from: NodeId, Wish { last, has_change }: Wish, env: &mut Env) {
        let has_change = has_change && !env.is_planted(Mutant::SubscribePastScript);
        if !has_change && self.wishes.iter().all(|it| it.from != from) {
            return env.announce(from, last);
        }
        let change = has_change.then(|| env.base.listeners.begin_change());
        // The wishing node must have its answer before it stops waiting.
        let until = env.now().after_ms(ANNOUNCED_WAIT_MS / 2);
        self.wishes.push_back(Waiting { from, last, change, until });
    }
}

impl News {
    pub(super) fn is_empty(&self) -> bool {
        self.announcements.is_empty() && self.events.is_empty()
    }
}
