//! Reports to watches which keys have changed in this node's copies (`docs/design/watch.md`). It names keys and never
//! reads their values. The only state that it keeps for a watch is a waiting poll.
//!
//! | file | owns |
//! |---|---|
//! | `pages` | the reply to a poll, and whether there can be one |
//! | `parked` | the polls that wait for a change |

mod pages;
mod parked;

use super::base::Requester;
use super::env::Env;
use super::io::{Lane, Output};
use super::replica::Replica;
use crate::limits::{FEED_FOLLOWED_MS, FEED_POLLS_MAX, FEED_WAIT_MS, FEED_WALKS_PER_TURN};
use gtstore_protocol::types::{Instant, KeyspaceId, NodeId, RequestId};
use gtstore_protocol::wire::peer::{ClusterReply, Names, PeerRequest, Poll, Since};
use pages::Pages;
use parked::Parked;
use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct Feed {
    pages: Pages,
    parked: Parked,
    /// The waiting polls have been matched against all changes with a number below this.
    matched: u64,
    /// How many pages watches have requested in this turn that need a scan of the key index.
    walks: usize,
    /// The keyspaces whose changed keys the engine records, and until when.
    followed: BTreeMap<KeyspaceId, Instant>,
    /// How often the link to each peer has been lost, and with it the polls that were sent there.
    losses: BTreeMap<NodeId, u32>,
}

/// A poll, and where its reply goes: to a peer, or else to a watch in this process.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) peer: Option<Requester>,
    pub(super) ticket: RequestId,
    pub(super) poll: Poll,
}

impl Feed {
    pub(super) fn new(replica: &Replica) -> Self {
        let (parked, matched, walks, followed, losses) = Default::default();
        Self { pages: Pages::new(replica), parked, matched, walks, followed, losses }
    }

    /// Serves the poll of a watch in this process, or passes it on.
    pub(super) fn ask(&mut self, ticket: RequestId, node: NodeId, poll: Poll, env: &mut Env) {
        if node == env.me() {
            self.serve(Asked { peer: None, ticket, poll }, env);
        } else if env.reaches(node) {
            env.base.notify(node, Lane::Foreground, PeerRequest::Poll { ticket, poll });
        } else {
            env.base.out.push(Output::Names { request: ticket, names: Names::Busy });
        }
    }

    /// Replies to a poll, or parks it if nothing has changed.
    pub(super) fn serve(&mut self, mut asked: Asked, env: &mut Env) {
        let Poll { keyspace, wait_ms, .. } = asked.poll;
        let is_known = env.table().is_some_and(|table| table.keyspaces.contains_key(&keyspace));
        self.walks += usize::from(matches!(asked.poll.since, Since::Walk(_)));
        if !is_known || (matches!(asked.poll.since, Since::Walk(_)) && self.walks > FEED_WALKS_PER_TURN) {
            return asked.reply(Names::Busy, env);
        }
        env.replica.engine.follow(keyspace);
        self.followed.insert(keyspace, env.now().after_ms(FEED_FOLLOWED_MS));
        match self.pages.page(&asked.poll, env) {
            Names::Page { keys, next, has_more: false } if keys.is_empty() && wait_ms > 0 => {
                if self.parked.len() >= FEED_POLLS_MAX {
                    return asked.reply(Names::Busy, env);
                }
                (asked.poll.keys, asked.poll.since) = (asked.poll.keys.detached(), next);
                self.parked.insert(env.now().after_ms(wait_ms.min(FEED_WAIT_MS).into()), asked);
            }
            names => asked.reply(names, env),
        }
    }

    /// Replies to the polls whose keys have changed in this turn.
    pub(super) fn end_turn(&mut self, env: &mut Env) {
        self.walks = 0;
        let engine = &env.replica.engine;
        let from = std::mem::replace(&mut self.matched, engine.next_name());
        if self.parked.len() == 0 || from == self.matched {
            return;
        }
        let mut woken = Vec::new();
        if self.followed.keys().all(|&keyspace| engine.has_names(keyspace, from)) {
            engine
                .names_since(from)
                .for_each(|name| self.parked.take_for(name.keyspace, name.key, &mut woken));
        } else {
            // The engine's ring of changed keys has a gap, so wake all polls and let each find its own changes.
            woken.extend(std::iter::from_fn(|| self.parked.take_due(Instant(u64::MAX))));
        }
        woken.into_iter().for_each(|asked| self.wake(asked, from, env));
    }

    pub(super) fn tick(&mut self, env: &mut Env) {
        let now = env.now();
        while let Some(asked) = self.parked.take_due(now) {
            self.wake(asked, self.matched, env);
        }
        for (keyspace, _) in self.followed.extract_if(.., |_, until| *until <= now) {
            env.replica.engine.unfollow(keyspace);
        }
    }

    /// Replies to a poll that has waited. None of the changes numbered below `matched` concerned it.
    fn wake(&mut self, mut asked: Asked, matched: u64, env: &mut Env) {
        if let Since::Bookmark(bookmark) = &mut asked.poll.since {
            bookmark.number = bookmark.number.max(matched);
        }
        asked.reply(self.pages.page(&asked.poll, env), env);
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.parked.deadline()
    }

    pub(super) fn lose(&mut self, peer: NodeId) {
        let losses = self.losses.entry(peer).or_default();
        *losses = losses.wrapping_add(1);
    }

    pub(super) fn losses_of(&self, peer: NodeId) -> u32 {
        self.losses.get(&peer).copied().unwrap_or(0)
    }
}

impl Asked {
    fn reply(&self, names: Names, env: &mut Env) {
        match self.peer {
            Some(peer) => env.base.reply(peer, ClusterReply::Names { ticket: self.ticket, names }),
            None => env.base.out.push(Output::Names { request: self.ticket, names }),
        }
    }
}
