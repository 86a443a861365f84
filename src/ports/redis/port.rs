//! A node's Redis port: passes jobs and replies between the [`Sessions`] and the [`Runner`].

use super::run::{Local, Runner, id_of};
use super::session::{Host, Sessions};
use super::settle::{Returned, Settler};
use crate::limits::REDIS_REPLACED_KEYS_MIN;
use gtstore_node::{Isolation, KeyCount, Lapses, Node, NodeFigures, RedisPorts};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Table;
use gtstore_protocol::transport::Unheard;
use gtstore_protocol::types::{Instant, Key, KeyspaceId, NodeId, Now, Shard};
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_values::events::Classes;
use gtstore_values::lookups::Lookups;

/// The sessions of the port, and the runner of their jobs.
#[derive(Debug)]
pub struct Port {
    pub sessions: Sessions,
    pub runner: Runner,
    /// The number of keys from which a flush replaces the keyspace instead of deleting each key. The simulator lowers
    /// it.
    pub replaced_keys_min: u64,
    usage: Usage,
    /// The node's lapses on which the port has acted; `None` before its first turn.
    lapses: Option<Lapses>,
    /// The connections that the sockets must close because of those, until the service has told them.
    pub(crate) unheard: Option<Unheard>,
    /// Whether the port waits for the node to get over a doubt.
    is_held: bool,
    settler: Settler,
    /// What the node was last told of whether this port has loans to settle.
    is_lending: bool,
    /// The node's latest delay for a slow link, when the port last looked for clients that have left meanwhile.
    seen_delay: Instant,
}

/// How INFO reads the figures of the process.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// CPU time in user mode and in the kernel, in microseconds.
    pub cpu_us: fn() -> (u64, u64),
    /// Resident memory.
    pub resident_bytes: fn() -> u64,
}

impl Port {
    /// A port of these parts.
    #[must_use]
    pub fn new(sessions: Sessions, runner: Runner, usage: Usage) -> Self {
        Self {
            sessions,
            runner,
            replaced_keys_min: REDIS_REPLACED_KEYS_MIN,
            usage,
            lapses: None,
            unheard: None,
            is_held: false,
            settler: Settler::default(),
            is_lending: false,
            seen_delay: Instant::default(),
        }
    }

    /// Lets sessions and runner go on until they have a request for the node, or nothing is left to do.
    pub fn advance(&mut self, now: Now, node: &Node) -> Option<LocalRequest> {
        if let Some(before) = self.lapses.replace(node.lapses()).filter(|&before| before != node.lapses()) {
            self.on_lapse(node, before.outages != node.lapses().outages);
        }
        self.is_held = node.is_in_doubt(now.mono);
        if self.is_held {
            return None;
        }
        if std::mem::replace(&mut self.seen_delay, node.last_delay()) != node.last_delay()
            && let Some(request) = self.on_delay(now.mono, node)
        {
            return Some(request);
        }
        self.pass_replies();
        self.sessions.wind_down(node.is_winding_down());
        loop {
            self.sessions
                .run(now, &NodeHost(node, self.usage, self.runner.lookups.get()))
                .for_each(|(job_id, job)| self.runner.answer_or_submit(job_id, job, node, now));
            if let Some(is_lending) = self.settle(now.mono, node) {
                return Some(LocalRequest::Lending(is_lending));
            }
            if let Some(orders) = self.sessions.take_orders(now.mono) {
                return Some(LocalRequest::Channels(orders));
            }
            if let Some(notes) = self.sessions.take_wait_notes() {
                return Some(LocalRequest::Wait(notes));
            }
            if let Some(poll) = self.sessions.take_poll() {
                return Some(poll);
            }
            let is_due = self.runner.is_due() || self.runner.deadline().is_some_and(|due| due <= now.mono);
            let (replaced_keys_min, is_monitored) = (self.replaced_keys_min, self.sessions.is_monitored());
            if is_due
                && let Some(request) =
                    self.runner.advance(&Local { replaced_keys_min, is_monitored, ..Local::of(node, now) })
            {
                return Some(request);
            }
            if self.pass_replies() == 0
                && !self.sessions.end_batches(|batch| !self.runner.awaits_batch(batch))
            {
                return self.runner.take_leased_gets();
            }
        }
    }

    /// Lets the clients go after a lapse of the node, and stops their commands. A mere doubt concerns only HTTP.
    #[cold]
    fn on_lapse(&mut self, node: &Node, is_outage: bool) {
        self.unheard = self.unheard.max(Some(if is_outage { Unheard::All } else { Unheard::IdleHttp }));
        if !is_outage {
            return;
        }
        if !node.is_planted(Mutant::KeepClientsAfterLapse) {
            self.sessions.let_clients_go();
            self.settler.doubt_releases();
        }
        if !node.is_planted(Mutant::RetryAfterLapse) {
            self.runner.halt();
        }
    }

    /// Gives up the writes that have long waited for a slow link, if their clients have left. A client that sends a
    /// write and closes at once still has it run, as long as that is quick.
    #[cold]
    fn on_delay(&mut self, now: Instant, node: &Node) -> Option<LocalRequest> {
        let has_left = |conn| conn != Settler::CONN && self.sessions.has_left(conn);
        let ids = if node.is_planted(Mutant::OutliveClient) {
            Vec::new()
        } else {
            self.runner.give_up(now, has_left)
        };
        (!ids.is_empty()).then_some(LocalRequest::GiveUp(ids))
    }

    /// Sends the verdicts on loans that are due. Returns whether there are loans to settle, if the node must be told.
    #[inline]
    fn settle(&mut self, now: Instant, node: &Node) -> Option<bool> {
        let has_popped = self.sessions.take_settlements(|settlement| self.settler.push(settlement));
        let is_urgent = has_popped || node.is_winding_down();
        self.settler.advance(now, node, is_urgent, |job_id, job| self.runner.submit(job_id, job));
        while let Some(Returned { keyspace, elements }) = self.settler.returned.pop() {
            let keyspace = node.table().and_then(|table| table.keyspaces.get(&keyspace));
            keyspace.into_iter().for_each(|keyspace| self.sessions.count_returned(&keyspace.name, elements));
        }
        let is_lending = self.sessions.has_loans() || self.settler.has_own();
        (std::mem::replace(&mut self.is_lending, is_lending) != is_lending).then_some(is_lending)
    }

    /// Gives the finished jobs to their sessions, and returns their number.
    fn pass_replies(&mut self) -> usize {
        self.runner.take_done().fold(0, |count, done| {
            match done.job_id.conn {
                Settler::CONN => self.settler.finish(done.job_id.number, done.outcome),
                _ => self.sessions.finish(done),
            }
            count + 1
        })
    }

    /// When the port has work. While it is held, the node's deadline stands for its own.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.sessions
            .deadline()
            .into_iter()
            .chain(self.runner.deadline())
            .chain(self.settler.deadline())
            .min()
            .filter(|_| !self.is_held)
    }
}

/// The node, its process and the lookups of the runner's tasks, as sessions see them.
struct NodeHost<'a>(&'a Node, Usage, Lookups);

impl Host for NodeHost<'_> {
    fn id(&self) -> NodeId {
        id_of(self.0)
    }

    fn table(&self) -> Option<&Table> {
        self.0.table().map(AsRef::as_ref)
    }

    fn isolation(&self) -> Option<Isolation> {
        self.0.isolation()
    }

    fn last_failure_of_peer(&self, now: Instant) -> Option<Instant> {
        self.0.last_failure_of_peer(now)
    }

    fn leader(&self, shard: Shard) -> Option<NodeId> {
        self.0.leader_of(shard)
    }

    fn serving_leader(&self, shard: Shard) -> Option<NodeId> {
        self.0.serving_leader_of(shard)
    }

    fn link_to(&self, node: NodeId) -> Option<u32> {
        self.0.link_to(node)
    }

    fn is_down(&self, peer: NodeId) -> bool {
        self.0.is_down(peer) && self.0.isolation().is_none()
    }

    fn redis_addr(&self, peer: NodeId) -> Option<&str> {
        self.0.redis_addr_of(peer)
    }

    fn redis_ports(&self, peer: NodeId) -> Option<&RedisPorts> {
        self.0.redis_ports_of(peer)
    }

    fn is_planted(&self, mutant: Mutant) -> bool {
        self.0.is_planted(mutant)
    }

    fn count_keys(&self, keyspace: KeyspaceId, looks: usize) -> [KeyCount; 2] {
        self.0.count_keys(keyspace, looks)
    }

    fn usage(&self, keyspace: KeyspaceId) -> Option<(u64, u64)> {
        self.0.usage(keyspace)
    }

    fn figures(&self) -> NodeFigures {
        let mut figures = self.0.figures();
        figures.keys.lookups += self.2;
        figures
    }

    fn keys_in_slot(&self, keyspace: KeyspaceId, slot: u16) -> Option<Vec<Key>> {
        self.0.keys_in_slot(keyspace, slot)
    }

    fn own_string(&self, keyspace: &str, key: &[u8], now: Now) -> Option<Option<&[u8]>> {
        self.0.own_string(keyspace, key, now)
    }

    fn clock(&self) -> Option<gtstore_values::timing::Clock> {
        self.0.command_clock()
    }

    fn runs_scripts(&self) -> bool {
        self.0.runs_scripts()
    }

    fn classes(&self) -> Classes {
        self.0.classes()
    }

    fn cpu_us(&self) -> (u64, u64) {
        (self.1.cpu_us)()
    }

    fn resident_bytes(&self) -> u64 {
        (self.1.resident_bytes)()
    }
}
