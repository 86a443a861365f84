//! Gathers one page of a keyspace's keys from the copies of their owners (`docs/design/redis.md`, "Listing keys").
//! It serves the listings that no single leader answers.
//!
//! ```text
//! a Scan to each node --the replies cover a majority of each sector's owners--> merged page
//!     ^-- once more, with dead keys <--their tombstones or terms differ--'
//! ```
//! An acknowledged write is on a majority, so one of these owners has it or a later one. What they all hold is final if
//! a majority has accepted it in one term. Any other key is marked, for the caller to read. No leader is needed.
//! Where the owners' terms differ, the shard's leader is asked for a checkpoint, so that later listings read less.
//! Without a checkpoint each read is a replicated write, so a page with many such keys waits a moment for one.

mod lister;

pub use lister::{KeyCount, LeaderLister, Lister, count_keys, estimate_keys, keys_in_slot};

use super::request::{Request, Step};
use crate::env::Env;
use crate::io::{Lane, Output};
use crate::limits::{FORWARD_HOP_MS, SCAN_NODES_MAX, SCAN_PAUSE_MS, SCAN_PAUSES_MAX, SCAN_REWRITES_MAX};
use crate::pending::{Event, Owner, RowId, Wait};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Level, Slot, Table, tag_of};
use gtstore_protocol::types::{Epoch, Instant, Key, NodeId, RequestId, SectorId, Shard};
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::local::{KeyPage, ListedKey};
use gtstore_protocol::wire::peer::{CopyPage, KeyCopy, KeyFilter, PeerReply, PeerRequest, Position, Scan};
use std::collections::BTreeSet;

#[derive(Debug)]
pub(super) struct Gather {
    request: RequestId,
    scan: Scan,
    /// The owners leave out the keys that fail this. All must get the same one, or their pages cannot be compared.
    filter: KeyFilter,
    /// All pages must have been made under this table, so that their nodes agree on the owners.
    epoch: Epoch,
    with_dead: bool,
    /// The first sector whose owners were not all asked.
    end: Option<Position>,
    id: RowId,
    deadline: Instant,
    /// The nodes whose pages are awaited. This node is among them until [`Gather::list_own`] is called.
    awaited: Vec<NodeId>,
    pages: Vec<(NodeId, CopyPage)>,
    /// How often the page has waited for checkpoints. While it waits, no node is awaited.
    pauses: u8,
}

/// Why pages cannot be merged.
#[derive(Clone, Copy, Debug)]
enum Lack {
    /// Too few owners have answered, or too few that agree in their term.
    Majority,
    /// The owners' listings differ, and must be requested again with deleted and expired keys included. A tombstone
    /// that only a minority holds may hide an acknowledged value.
    DeadKeys,
    /// Many keys are in sectors that have had no checkpoint since their leader changed.
    Checkpoints,
}

impl Request for Gather {
    fn start(&mut self, env: &mut Env) -> Step {
        let (owners, end) = env
            .table()
            .map(|table| next_owners(table, (self.scan.keyspace, self.scan.from.sector)))
            .unwrap_or_default();
        self.awaited = owners.into_iter().filter(|&node| node != env.me() && env.reaches(node)).collect();
        self.end = end;
        let round_trip_ms = self.awaited.iter().map(|&node| env.peers.round_trip_ms(node)).max().unwrap_or(0);
        (self.id, self.deadline) =
            (env.base.pending.begin(Owner::Requests), env.now().after_ms(FORWARD_HOP_MS + round_trip_ms));
        for &node in &self.awaited {
            let Self { epoch, scan, with_dead, .. } = *self;
            let message = match self.filter.clone() {
                filter if !filter.pattern.is_empty() => {
                    PeerRequest::ScanMatching { epoch, scan, with_dead, filter }
                }
                KeyFilter { prefix, .. } if prefix.is_empty() => PeerRequest::Scan { epoch, scan, with_dead },
                KeyFilter { prefix, .. } => PeerRequest::ScanPrefix { epoch, scan, with_dead, prefix },
            };
            env.base.send(node, Lane::Foreground, self.id, message);
        }
        self.awaited.push(env.me());
        Step::Wait
    }

    fn on(&mut self, event: Event, env: &mut Env) -> Step {
        match event {
            Event::Reply(node, PeerReply::Scanned(page)) => self.take(node, Some(page), env),
            Event::Reply(node, _) | Event::Lost(node, Lane::Foreground) => self.take(node, None, env),
            Event::Due if self.awaited.is_empty() => self.start_again(env),
            Event::Due => {
                self.awaited.clear();
                self.decide(env)
            }
            Event::TableChanged => self.answer(Err(Rejection::NoQuorum), env),
            Event::Lost(..) | Event::Loaded(_) | Event::Durable => Step::Wait,
        }
    }

    fn id(&self) -> RowId {
        self.id
    }

    fn wait(&self) -> Wait {
        Wait { owed_bytes: Some(0), ..Wait::until(self.deadline) }
    }
}

impl Gather {
    pub(super) fn new(request: RequestId, scan: Scan, filter: KeyFilter, table: &Table) -> Self {
        let from_level = |level, part| if table.level >= level { part } else { Key::new() };
        let filter = KeyFilter {
            prefix: from_level(Level::ELEVEN, filter.prefix),
            pattern: from_level(Level::TWELVE, filter.pattern),
        };
        let (with_dead, end, id, deadline, awaited, pages, pauses) = Default::default();
        Self {
            request,
            scan,
            filter,
            epoch: table.epoch,
            with_dead,
            end,
            id,
            deadline,
            awaited,
            pages,
            pauses,
        }
    }

    /// Lists this node's copies, if the last step has asked for them.
    pub(super) fn list_own(&mut self, lister: &mut Lister, mut step: Step, env: &mut Env) -> Step {
        while step == Step::Wait && self.awaited.contains(&env.me()) {
            let page = lister.list(self.epoch, self.scan, self.with_dead, &self.filter, env);
            step = self.take(env.me(), page.ok(), env);
        }
        step
    }

    /// Takes a node's page, or notes that none will come.
    fn take(&mut self, node: NodeId, page: Option<CopyPage>, env: &mut Env) -> Step {
        let Some(at) = self.awaited.iter().position(|&other| other == node) else { return Step::Wait };
        self.pages.extend(page.map(|page| (node, page)));
        self.awaited.swap_remove(at);
        self.decide(env)
    }

    /// Answers if the pages are enough, or if no more will come.
    fn decide(&mut self, env: &mut Env) -> Step {
        if env.refuses_any(self.scan.keyspace) {
            return self.answer(Err(Rejection::MajorityLost), env);
        }
        let table = env.table().filter(|table| table.epoch == self.epoch);
        match table.map_or(Err(Lack::Majority), |table| self.merge(table, env)) {
            Ok(page) => {
                if self.with_dead {
                    self.ask_for_checkpoints(env);
                }
                self.answer(Ok(page), env)
            }
            Err(Lack::Majority) if self.awaited.is_empty() => self.answer(Err(Rejection::NoQuorum), env),
            Err(Lack::Majority) => Step::Wait,
            Err(Lack::DeadKeys) => self.start_again(env),
            Err(Lack::Checkpoints) => {
                self.ask_for_checkpoints(env);
                (self.pauses, self.deadline) = (self.pauses + 1, env.now().after_ms(SCAN_PAUSE_MS));
                Step::Wait
            }
        }
    }

    /// Asks for all pages once more, with dead keys.
    fn start_again(&mut self, env: &mut Env) -> Step {
        env.base.pending.end(self.id);
        (self.with_dead, self.pages) = (true, Vec::new());
        self.start(env)
    }

    /// Asks for a checkpoint where the owners' terms differ. The leader of an idle shard proposes none by itself, so
    /// its listings would stay slow.
    fn ask_for_checkpoints(&self, env: &mut Env) {
        let end = self.pages.iter().filter_map(|(_, page)| page.next).min();
        let digests = self.pages.iter().flat_map(|(_, page)| &page.digests);
        for &(sector, digest) in digests.filter(|entry| end.is_none_or(|end| entry.0 <= end.sector)) {
            let shard = (self.scan.keyspace, sector);
            let majority = env.base.view.majority(shard);
            let differs = |node| self.digest_of(node, sector).is_some_and(|other| other != digest);
            if majority.select(differs) != 0 {
                env.replica.voter.untended.entry(shard).or_default();
            }
        }
    }

    /// A node's digest of a sector, if that node has listed the sector.
    fn digest_of(&self, node: NodeId, sector: SectorId) -> Option<u64> {
        let (_, CopyPage { doubted, digests, .. }) = self.pages.iter().find(|(from, _)| *from == node)?;
        let digest = digests.binary_search_by_key(&sector, |entry| entry.0).map_or(0, |at| digests[at].1);
        doubted.binary_search(&sector).is_err().then_some(digest)
    }

    fn answer(&self, page: Result<KeyPage, Rejection>, env: &mut Env) -> Step {
        env.base.out.push(Output::Page { request: self.request, page });
        Step::Done
    }

    /// Merges the pages, up to the position that all of them reach.
    fn merge(&self, table: &Table, env: &Env) -> Result<KeyPage, Lack> {
        let next = self.pages.iter().filter_map(|(_, page)| page.next).chain(self.end).min();
        let is_before_next = |position: Position| next.is_none_or(|next| position < next);
        let sectors = (self.scan.from.sector.0..=u16::MAX).map(SectorId).take_while(|&sector| {
            usize::from(sector.0) < table.sectors.len() && is_before_next(Position { sector, tag: 0 })
        });
        let witnesses: Vec<Option<usize>> =
            sectors.map(|sector| self.witnesses(sector, env)).collect::<Result<_, _>>()?;
        let placed = |copy: &KeyCopy| Position { sector: table.sector_of(&copy.key), tag: tag_of(&copy.key) };
        let copies = self.pages.iter().flat_map(|(_, page)| &page.keys).map(|copy| (placed(copy), copy));
        let mut copies: Vec<_> = copies.filter(|&(position, _)| is_before_next(position)).collect();
        copies.sort_by_key(|&(position, copy)| (position, &copy.key));
        let mut rewrites = 0;
        let keys = copies.chunk_by(|a, b| a.1.key == b.1.key).filter_map(|of_key| {
            let (position, first) = of_key[0];
            let expected =
                witnesses.get(usize::from(position.sector.0.checked_sub(self.scan.from.sector.0)?));
            rewrites += usize::from(expected == Some(&None));
            let are_equal = first.dot.is_some() && of_key.iter().all(|&(_, copy)| copy == first);
            let is_sure =
                (are_equal && expected == Some(&Some(of_key.len()))) || env.is_planted(Mutant::TrustListing);
            (first.is_live || !is_sure).then(|| ListedKey { key: first.key.clone(), is_sure })
        });
        let keys = keys.collect();
        let may_wait = self.scan.keyspace.is_strong() && self.pauses < SCAN_PAUSES_MAX;
        if rewrites > SCAN_REWRITES_MAX && may_wait && !env.is_planted(Mutant::ListBeforeCheckpoint) {
            return Err(Lack::Checkpoints);
        }
        Ok(KeyPage { keys, next })
    }

    /// The number of a sector's owners that have sent their keys, if their pages are enough to list the sector. `None`
    /// if no majority agrees even with dead keys included, so that each key must be read to tell whether it exists.
    fn witnesses(&self, sector: SectorId, env: &Env) -> Result<Option<usize>, Lack> {
        let majority = env.base.view.majority((self.scan.keyspace, sector));
        let digest_of = |node| self.digest_of(node, sector);
        let listed = majority.select(|node| digest_of(node).is_some());
        if !(majority.decides(listed, 0) || (listed != 0 && env.is_planted(Mutant::ListOneCopy))) {
            return Err(Lack::Majority);
        }
        let agreeing = |first| majority.select(|node| digest_of(node) == digest_of(first));
        let is_final = majority
            .nodes(listed)
            .map(agreeing)
            .any(|owners| owners == listed || majority.decides(owners, 0));
        if is_final || env.is_planted(Mutant::TrustTombstones) {
            Ok(Some(listed.count_ones() as usize))
        } else if !self.with_dead {
            Err(Lack::DeadKeys)
        } else if self.awaited.is_empty() {
            Ok(None)
        } else {
            Err(Lack::Majority)
        }
    }
}

/// The owners of as many sectors from `first` on as one page may ask, and where those sectors end.
fn next_owners(table: &Table, (keyspace, first): Shard) -> (BTreeSet<NodeId>, Option<Position>) {
    if table.present().count() <= SCAN_NODES_MAX {
        return (table.present().map(|(node, _)| node).collect(), None);
    }
    let mut owners = BTreeSet::new();
    for sector in table.sector_ids().skip(first.0.into()) {
        if owners.len() >= SCAN_NODES_MAX {
            return (owners, Some(Position { sector, tag: 0 }));
        }
        owners.extend(table.slots_of((keyspace, sector)).iter().flat_map(Slot::nodes));
    }
    (owners, None)
}
