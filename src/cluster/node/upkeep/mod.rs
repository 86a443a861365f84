//! Background work that keeps every shard complete, on the right nodes, and no larger than necessary.
//!
//! | file | work |
//! |---|---|
//! | [`transfer`] | streams sectors to their new owners |
//! | [`handoff`] | delivers hints |
//! | [`anti_entropy`] | compares copies with other owners, and exchanges what differs |
//! | [`restored`] | drops the stale data of a directory that was restored from a snapshot |
//! | [`reaping`] | leads the rounds that remove tombstones |
//! | [`leftovers`] | drops shards that have moved away |
//! | [`deleted`] | drops the data and hints of deleted keyspaces |
//! | [`erasure`] | searches for the keys of an erasure, and has the log purged |
//! | [`backup`] | takes part in the cut of a backup, and serves its reads |
//!
//! The first three send their objects through [`bulk`]. All use the bulk lane, so no client's request queues behind
//! them.

mod anti_entropy;
mod backup;
mod bulk;
mod deleted;
mod erasure;
mod handoff;
mod leftovers;
mod reaping;
mod restored;
mod transfer;

pub use anti_entropy::{compare_lists, compare_roots, shared_sums};

use super::env::Env;
use super::pending::{Event, RowId, Task};
use anti_entropy::{AntiEntropy, Fetches};
use backup::Backups;
use deleted::Deleted;
use erasure::Erasures;
use gtstore_engine::Storage;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Fence, Instant, Lived, NodeId, Stamp};
use handoff::Handoffs;
use leftovers::Leftovers;
use reaping::Reaping;
use transfer::Transfers;

#[derive(Debug, Default)]
pub struct Upkeep {
    pub transfers: Transfers,
    pub handoffs: Handoffs,
    pub anti_entropy: AntiEntropy,
    pub fetches: Fetches,
    pub reaping: Reaping,
    pub leftovers: Leftovers,
    pub deleted: Deleted,
    pub erasures: Erasures,
    pub backups: Backups,
    /// Whether the hints of a restored directory have been dropped. Hints that came since are current.
    has_dropped_hints: bool,
}

impl Upkeep {
    pub fn open(storage: &mut impl Storage) -> Self {
        Self { backups: Backups::open(storage), ..Self::default() }
    }

    /// Passes an event to the background work that owns the entry `id` of the pending table.
    pub fn on(&mut self, task: Task, id: RowId, event: Event, env: &mut Env) {
        match task {
            Task::Transfer => self.transfers.on(id, event, env),
            Task::Handoff => self.handoffs.on(id, event, env),
            Task::Compare => self.anti_entropy.on(id, event, env),
            Task::Fetch => self.fetches.on(id, event, env),
            Task::Backup => self.backups.on(id, event, env),
            Task::Reap => self.reaping.on(id, event, env),
        }
    }

    /// Handles the news that a peer knows a later state of this node's directory: see [`restored`]. `is_ahead` says
    /// that the peer's copies are sound.
    pub fn fall_behind(&mut self, peer: NodeId, missed: Lived, is_ahead: bool, env: &mut Env) {
        if env.is_planted(Mutant::GoOnWhenPutBack) {
            return;
        }
        let Some(outdated) = env.replica.trust.fall_behind(peer, missed, is_ahead, &env.base.view) else {
            return;
        };
        log::error!(
            "this data directory was put back to an earlier state: node {peer} knows a later one. {} shards are \
             brought up to date from the other owners, and serve nobody before that; all others are compared",
            outdated.len()
        );
        if is_ahead && !std::mem::replace(&mut self.has_dropped_hints, true) {
            env.replica.drop_all_hints();
        }
        env.replica.stop_voting_in_doubt();
        self.anti_entropy.start_over(&outdated, env);
        self.transfers.start_over(env);
        restored::record_progress(env);
    }

    /// Handles the news that another node enforces this fence. If this node has missed the round, its copies are
    /// outdated.
    pub fn learn_fence(&mut self, enforced: Fence, reaped: Stamp, env: &mut Env) {
        let Some(outdated) = env.replica.learn_fence(enforced, reaped, &mut env.base) else { return };
        if !outdated.is_empty() {
            log::warn!(
                "deleted keys were reaped while this node was away: {} shards are compared with other owners' \
                 copies before they are served again",
                outdated.len()
            );
            // Restart the streams, so that their receivers are told that these copies may lack writes.
            self.transfers.start_over(env);
        }
        self.anti_entropy.start_over(&outdated, env);
    }

    /// When some work next wants a tick. Hints are delivered when the node checks its peers.
    pub fn wake(&self) -> Instant {
        let optional = [
            self.transfers.wake(),
            self.leftovers.wake(),
            self.deleted.wake(),
            self.erasures.wake(),
            self.backups.wake(),
        ]
        .into_iter()
        .flatten();
        optional.fold(self.anti_entropy.wake().min(self.reaping.wake()), Instant::min)
    }
}
