//! `gtstore repair`: compares every shard with every other owner once, now.
//!
//! ```text
//! begun --> batches of shards, one owner each --compared--> done
//!             ^            |
//!             +-- again ---+ refused or timed out: TRIES_MAX times, then the shards count as missed
//! ```
//! It also works with `--compare-every 0`. A second repair replaces a running one, and covers all sectors if the two
//! name different ones.

use super::exchange::{Exchange, can_compare};
use crate::env::Env;
use crate::limits::COMPARE_RETRY_MS;
use crate::view::Shared;
use gtstore_protocol::types::{Instant, NodeId, SectorId, Shard};
use gtstore_protocol::wire::client::RepairStatus;
use gtstore_protocol::wire::peer::Place;
use std::collections::{BTreeMap, VecDeque};

/// Tries for one batch, [`COMPARE_RETRY_MS`] apart. Enough to find an owner that has just come back.
const TRIES_MAX: u8 = 4;

/// The latest repair. A finished one is kept for its counts, which count a shard once for each other owner.
#[derive(Debug, Default)]
pub(super) struct Repair {
    pub(super) sector: Option<SectorId>,
    /// The first shard that is in no batch yet.
    cursor: Option<Shard>,
    batches: VecDeque<Batch>,
    total: u64,
    done: RepairStatus,
}

/// Shards to compare with one owner.
#[derive(Debug)]
struct Batch {
    peer: NodeId,
    places: Vec<Place>,
    tries: u8,
    not_before: Instant,
}

impl Repair {
    pub(super) fn new(sector: Option<SectorId>, env: &Env) -> Self {
        let (mut total, mut cursor) = (0, Some(Shard::default()));
        while let Some(from) = cursor {
            let (page, next) = env.base.view.owned_page(from, sector);
            total += page.iter().map(|shared| shared.others.len() as u64).sum::<u64>();
            cursor = next;
        }
        log::info!("a repair was asked for: {total} shards to compare with other owners");
        Self { sector, cursor: Some(Shard::default()), total, ..Self::default() }
    }

    /// The next exchange that is due, and how often it was tried before.
    pub(super) fn next(&mut self, env: &Env) -> Option<(Exchange, u8)> {
        loop {
            let due = self.batches.iter().position(|batch| batch.not_before <= env.now());
            match due.and_then(|at| self.batches.remove(at)) {
                Some(batch) if can_compare(batch.peer, env) => {
                    return Some((Exchange::new(batch.peer, batch.places), batch.tries));
                }
                Some(batch) => self.retry(batch.peer, batch.places, batch.tries, env),
                None => self.add_batches(self.cursor?, env),
            }
        }
    }

    /// Notes the end of an exchange. The shards that it did not finish are tried again.
    pub(super) fn ended(&mut self, exchange: &Exchange, tries: u8, env: &Env) {
        self.done = self.status(Some(exchange));
        self.retry(exchange.peer, exchange.unfinished().into_values().collect(), tries, env);
    }

    /// Whether exchanges are left to begin.
    pub(super) fn has_work(&self) -> bool {
        self.cursor.is_some() || !self.batches.is_empty()
    }

    /// The counts, with those of the repair's running exchange.
    pub(super) fn status(&self, running: Option<&Exchange>) -> RepairStatus {
        let mut status = RepairStatus { left: 0, ..self.done };
        if let Some(exchange) = running {
            status.compared += exchange.total.saturating_sub(exchange.unfinished().len()) as u64;
            status.sent += exchange.sent;
            status.fetched += exchange.fetched;
        }
        if running.is_some() || self.has_work() {
            // The table may have changed since the total was counted.
            status.left = self.total.saturating_sub(status.compared + status.missed).max(1);
        }
        status
    }

    fn add_batches(&mut self, from: Shard, env: &Env) {
        let (page, cursor) = env.base.view.owned_page(from, self.sector);
        let mut by_peer: BTreeMap<NodeId, Vec<Place>> = BTreeMap::new();
        for Shared { place, others } in page {
            if env.replica.is_incomplete(place.shard()) {
                // An incomplete shard is left to the rebuild.
                self.done.missed += others.len() as u64;
            } else {
                others.into_iter().for_each(|peer| by_peer.entry(peer).or_default().push(place));
            }
        }
        self.cursor = cursor;
        self.batches.extend(by_peer.into_iter().map(|(peer, places)| Batch {
            peer,
            places,
            tries: 0,
            not_before: env.now(),
        }));
    }

    fn retry(&mut self, peer: NodeId, places: Vec<Place>, tries: u8, env: &Env) {
        let tries = tries + 1;
        if tries >= TRIES_MAX {
            self.done.missed += places.len() as u64;
        } else if !places.is_empty() {
            self.batches.push_back(Batch {
                peer,
                places,
                tries,
                not_before: env.now().after_ms(COMPARE_RETRY_MS),
            });
        }
    }
}
