//! The names of one database's changed keys. The feed polls all nodes for them as a watch of a prefix does, and reads
//! no values.
//!
//! Every acknowledged write reaches W owners. So the feed hears of each while fewer than W nodes are silent.

use crate::limits::{
    REDIS_TRACKING_NAMES_MAX, REDIS_TRACKING_POLL_MS, REDIS_TRACKING_SILENCE_MS, REDIS_TRACKING_START_MS,
    WATCH_PAUSE_MS,
};
use crate::redis::session::host::Host;
use crate::watch::source::Source;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Instant, Key, KeyspaceId, NodeId, RequestId};
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_protocol::wire::peer::{Names, Poll, Since};
use gtstore_protocol::wire::watch::Watched;
use std::collections::{BTreeMap, VecDeque};

#[derive(Debug, Default)]
pub(super) struct Feed {
    pub(super) status: Status,
    /// The changed keys that the tracker has not taken yet.
    pub(super) names: VecDeque<Key>,
    /// When the feed needs its next [`step`](Self::step).
    pub(super) due: Instant,
    keyspace: Option<KeyspaceId>,
    /// When the feed began to poll for this keyspace.
    began: Instant,
    members: BTreeMap<NodeId, Member>,
    /// How many of the nodes that have ever joined are no longer polled, because they have left or are lost. If it
    /// changes, changes of keys may have been missed. It also counts a node that joined and left between two tables
    /// that this feed has seen.
    gone: usize,
    /// The worst loss since the last step.
    loss: Option<Loss>,
}

/// Whether a feed can be relied on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Status {
    /// The answers to the first polls are awaited.
    #[default]
    Starting,
    /// Every change from now on will be named, or else a [`Loss`] is reported.
    Live,
    /// The keyspace does not exist.
    Absent,
    /// The keyspace is eventual. A read may then return an older value than the last, without any change.
    Eventual,
    /// Too many nodes are silent, or this one is isolated.
    Deaf,
}

/// Why the feed may have missed changes of keys. The variants are ordered from the milder to the worse.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Loss {
    /// The keyspace was replaced, or a node is polled for the first time. Its changes are named from now on.
    Start,
    /// A node cannot tell what has changed, or it is gone.
    Gap,
}

/// The polls of all feeds that the node has not been given yet.
#[derive(Debug, Default)]
pub(super) struct Polls {
    pub(super) queued: VecDeque<LocalRequest>,
    last: u64,
}

#[derive(Debug)]
struct Member {
    source: Source,
    /// All of the node's changes before this time have been named.
    heard: Option<Instant>,
}

impl Feed {
    /// Sends the polls that are due, and updates the status. Returns the loss since the last step, if there was one.
    pub(super) fn step(
        &mut self,
        name: &str,
        now: Instant,
        host: &dyn Host,
        polls: &mut Polls,
    ) -> Option<Loss> {
        self.due = now.after_ms(WATCH_PAUSE_MS);
        let table = host.table().filter(|_| host.isolation().is_none());
        let found = table.and_then(|table| table.keyspace(name));
        let keyspace = found.map(|(id, _)| id);
        if std::mem::replace(&mut self.keyspace, keyspace) != keyspace {
            (self.members, self.names, self.began) = (BTreeMap::new(), VecDeque::new(), now);
            self.note(Loss::Start);
        }
        self.status = match (table, found) {
            (None, _) => Status::Deaf,
            (Some(_), None) => Status::Absent,
            (Some(_), Some((id, _))) if !id.is_strong() => Status::Eventual,
            (Some(table), Some((id, keyspace))) => {
                self.follow_members(table);
                self.poll(id, now, host, polls);
                self.judge(usize::from(keyspace.settings.n) / 2 + 1, now)
            }
        };
        self.loss.take()
    }

    /// Takes a node's answer to a poll, if the poll is this feed's.
    pub(super) fn on_names(&mut self, now: Instant, request: RequestId, names: &Names) {
        let Some(member) = self.members.values_mut().find(|it| it.source.awaits(request)) else { return };
        self.due = now;
        match names {
            Names::Page { keys, next, has_more } => {
                let is_first = member.is_unplaced();
                member.source.advance(now, next.clone(), *has_more);
                member.heard = member.source.complete_until().or(member.heard);
                self.names.extend(keys.iter().cloned());
                if is_first {
                    self.note(Loss::Start);
                }
            }
            Names::Gap => {
                *member = Member::new();
                self.note(Loss::Gap);
            }
            Names::Busy => member.source.rest(now),
        }
    }

    fn note(&mut self, loss: Loss) {
        self.loss = self.loss.max(Some(loss));
    }

    fn follow_members(&mut self, table: &Table) {
        let nodes = || table.present().map(|(node, _)| node).filter(|&node| !table.is_lost(node));
        let (is_first, count) = (self.members.is_empty(), nodes().count());
        nodes().for_each(|node| _ = self.members.entry(node).or_insert_with(Member::new));
        let gone = (table.next_node.0 as usize).saturating_sub(count);
        let has_changed = std::mem::replace(&mut self.gone, gone) != gone && !is_first;
        if has_changed || self.members.len() > count {
            // A node that is gone may have been the only one to name a change.
            self.members.retain(|&member, _| nodes().any(|node| node == member));
            self.note(Loss::Gap);
        }
    }

    fn poll(&mut self, keyspace: KeyspaceId, now: Instant, host: &dyn Host, polls: &mut Polls) {
        for (&node, Member { source, .. }) in &mut self.members {
            source.follow(now, host.link_to(node));
            if source.may_ask(now) && self.names.len() >= REDIS_TRACKING_NAMES_MAX {
                self.due = now.after_us(1);
            } else if source.may_ask(now) {
                polls.last += 1;
                let request = RequestId(polls.last);
                let wait_ms = source.ask(now, request, REDIS_TRACKING_POLL_MS);
                let poll = Poll { keyspace, keys: Watched::prefix(""), since: source.since.clone(), wait_ms };
                polls.queued.push_back(LocalRequest::Poll(request, node, poll));
            }
            self.due = source.deadline(now).map_or(self.due, |at| at.min(self.due));
        }
    }

    fn judge(&self, write_quorum: usize, now: Instant) -> Status {
        let is_silent =
            |it: &&Member| it.heard.is_none_or(|at| at.after_ms(REDIS_TRACKING_SILENCE_MS) <= now);
        let hears_all_writes = self.members.values().filter(is_silent).count() < write_quorum;
        // Wait briefly for every reachable node to answer its first poll before tracking begins. A first answer that
        // arrives after that forces all clients to empty their caches.
        let wait_ms = if hears_all_writes { REDIS_TRACKING_START_MS } else { REDIS_TRACKING_SILENCE_MS };
        let is_awaited = |it: &Member| it.is_unplaced() && it.source.is_reached();
        if now < self.began.after_ms(wait_ms) && self.members.values().any(is_awaited) {
            Status::Starting
        } else if hears_all_writes {
            Status::Live
        } else {
            Status::Deaf
        }
    }
}

impl Member {
    fn new() -> Self {
        Self { source: Source::new(Since::Now), heard: None }
    }

    /// Whether the node has yet to answer its first poll. That answer fixes the position from which its changes are
    /// reported.
    fn is_unplaced(&self) -> bool {
        self.source.since == Since::Now
    }
}
