//! Gathers one page of a keyspace's keys from the copies of all nodes (`docs/redis-protocol.md`, "Listing keys").
//!
//! ```text
//! this node's page, and a Scan to each peer --the replies cover a majority of each sector's owners--> merged page
//! ```
//! An acknowledged value is on a majority, so one of these owners lists its key. No leader is needed, and nothing is
//! written. A key that they do not all list is marked, for the caller to read.

mod lister;

pub use lister::{Lister, estimate_keys, keys_in_slot};

use super::request::{Request, Step};
use crate::limits::FORWARD_HOP_MS;
use crate::mutant::Mutant;
use crate::node::env::Env;
use crate::node::io::{Lane, Output};
use crate::node::pending::{Event, Owner, RowId, Wait};
use crate::ring::{Table, tag_of};
use crate::types::{Epoch, Instant, NodeId, RequestId, SectorId};
use crate::wire::client::Reason;
use crate::wire::peer::{KeyPage, ListedKey, PeerReply, PeerRequest, Position, Scan};

/// See the module.
#[derive(Debug)]
pub(super) struct Gather {
    request: RequestId,
    scan: Scan,
    /// All lists must have been made under this table, so that their nodes agree on the owners.
    epoch: Epoch,
    id: RowId,
    deadline: Instant,
    awaited: Vec<NodeId>,
    lists: Vec<List>,
}

/// One node's page.
#[derive(Debug)]
struct List {
    node: NodeId,
    page: KeyPage,
    doubted: Vec<SectorId>,
}

impl Request for Gather {
    fn start(&mut self, env: &mut Env) -> Step {
        self.id = env.base.pending.begin(Owner::Requests);
        self.awaited = env.base.view.other_members().filter(|&node| env.reaches(node)).collect();
        for &node in &self.awaited {
            let message = PeerRequest::Scan { epoch: self.epoch, scan: self.scan };
            env.base.send(node, Lane::Foreground, self.id, message);
        }
        self.go_on(env)
    }

    fn on(&mut self, event: Event, env: &mut Env) -> Step {
        match event {
            Event::Reply(node, reply) if self.awaited.contains(&node) => {
                self.awaited.retain(|&other| other != node);
                if let PeerReply::Scanned { page, doubted } = reply {
                    self.lists.push(List { node, page, doubted });
                }
            }
            Event::Lost(node, Lane::Foreground) => self.awaited.retain(|&other| other != node),
            Event::Due | Event::TableChanged => return self.answer(Err(Reason::NoQuorum), env),
            Event::Reply(..) | Event::Lost(..) | Event::Loaded(_) | Event::Durable => return Step::Wait,
        }
        self.go_on(env)
    }

    fn id(&self) -> RowId {
        self.id
    }

    fn wait(&self) -> Wait {
        Wait { owed_bytes: Some(0), ..Wait::until(self.deadline) }
    }
}

impl Gather {
    /// Lists this node's copies.
    pub(super) fn new(
        request: RequestId,
        scan: Scan,
        lister: &mut Lister,
        env: &Env,
    ) -> Result<Self, Reason> {
        let epoch = env.serving_table()?.epoch;
        let (page, doubted) = lister.list(epoch, scan, env).map_err(|_| Reason::UnknownKeyspace)?;
        let (lists, deadline) =
            (vec![List { node: env.me(), page, doubted }], env.now().after_ms(FORWARD_HOP_MS));
        Ok(Self { request, scan, epoch, id: RowId::default(), deadline, awaited: Vec::new(), lists })
    }

    fn go_on(&self, env: &mut Env) -> Step {
        match env.table().filter(|table| table.epoch == self.epoch).and_then(|table| self.merge(table, env)) {
            Some(page) => self.answer(Ok(page), env),
            None if self.awaited.is_empty() => self.answer(Err(Reason::NoQuorum), env),
            None => Step::Wait,
        }
    }

    fn answer(&self, page: Result<KeyPage, Reason>, env: &mut Env) -> Step {
        env.base.out.push(Output::Page { request: self.request, page });
        Step::Done
    }

    /// The keys as far as all lists reach; none if too few owners of a sector in that range have replied.
    fn merge(&self, table: &Table, env: &Env) -> Option<KeyPage> {
        let next = self.lists.iter().filter_map(|list| list.page.next).min();
        let is_before_next = |position: Position| next.is_none_or(|next| position < next);
        let sectors = (self.scan.from.sector.0..=u16::MAX).map(SectorId);
        let mut sectors = sectors.take_while(|&sector| {
            usize::from(sector.0) < table.sectors.len() && is_before_next(Position { sector, tag: 0 })
        });
        if !sectors.all(|sector| self.witnesses(sector, env).is_some()) {
            return None;
        }
        let placed =
            |listed: &ListedKey| Position { sector: table.sector_of(&listed.key), tag: tag_of(&listed.key) };
        let copies =
            self.lists.iter().flat_map(|list| &list.page.keys).map(|listed| (placed(listed), listed));
        let mut copies: Vec<_> = copies.filter(|&(position, _)| is_before_next(position)).collect();
        copies.sort_by_key(|&(position, listed)| (position, &listed.key));
        let mut keys = Vec::new();
        for of_sector in copies.chunk_by(|a, b| a.0.sector == b.0.sector) {
            let witnesses = self.witnesses(of_sector[0].0.sector, env)?;
            for of_key in of_sector.chunk_by(|a, b| a.1.key == b.1.key) {
                let is_sure = of_key.len() == witnesses && of_key.iter().all(|(_, listed)| listed.is_sure);
                let is_sure = is_sure || env.is_planted(Mutant::TrustListing);
                keys.push(ListedKey { key: of_key[0].1.key.clone(), is_sure });
            }
        }
        Some(KeyPage { keys, next })
    }

    /// The number of a sector's owners that have listed it, if they are a majority.
    fn witnesses(&self, sector: SectorId, env: &Env) -> Option<usize> {
        let majority = env.base.view.majority((self.scan.keyspace, sector));
        let listed = majority.select(|node| {
            self.lists.iter().any(|list| list.node == node && list.doubted.binary_search(&sector).is_err())
        });
        let is_enough = majority.decides(listed, 0) || (listed != 0 && env.is_planted(Mutant::ListOneCopy));
        is_enough.then_some(listed.count_ones() as usize)
    }
}
