//! The cluster as a backup sees it: connections with uneven delays, and clients and faults that go on while it waits.

use super::books::Books;
use crate::climate::Climate;
use crate::process::{ProcId, Running};
use crate::trouble::stage::Stage;
use gtstore_backup::limits::PATIENCE_MS;
use gtstore_backup::{Answer, Error, Nodes, Writes};
use gtstore_node::io::Input;
use gtstore_protocol::client::{Call, Outcome};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{ConnId, Instant, NodeId, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::backup::{BackupRequest, Keys};
use gtstore_protocol::wire::codec::Writer;
use std::collections::{BTreeMap, VecDeque};

const CONN: ConnId = ConnId(u64::MAX - 9);
/// The steps in which time passes, in microseconds.
const STEP_US: u64 = 500;
/// How long clients write after each request of the backup. Later writes would only cost time.
const BUSY_MS: u64 = 120;
/// How long clients write while a staged race is prepared, in milliseconds.
const TRAP_MS: u64 = 300;
const NODES_MAX: usize = 6;

pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) books: Books,
    /// True if some node has restarted, and so lost its snapshot for the backup, since this flag was last cleared.
    pub(super) has_restarted: bool,
    pub(super) patience_ms: u64,
    lines: BTreeMap<ProcId, Line>,
    last_request: u64,
    /// The fault that is going on, and when it ends. There is one at a time.
    fault: Option<(Fault, u64)>,
    is_stormy: bool,
    trap: Option<Trap>,
    /// The calls of each lot of writes that a restore has begun.
    lots: VecDeque<Vec<usize>>,
}

/// A race that is staged on purpose, because random faults would seldom produce it.
#[derive(Clone, Copy)]
enum Trap {
    /// The pause of strong requests ends at once, and some nodes take their snapshot much later than the others.
    SplitMarks,
    /// A node that has missed deletes is read at once. The others are read only after it was repaired and the
    /// tombstones were removed.
    StaleFirst(ProcId),
}

/// The backup's requests on their way to one process since its last start, each with its time of arrival.
#[derive(Default)]
struct Line {
    life: u64,
    requests: VecDeque<(u64, RequestId, BackupRequest)>,
}

enum Fault {
    Down(ProcId),
    Parted,
    Stalled,
}

impl Cluster {
    pub(super) fn new(stage: Stage, books: Books) -> Self {
        let (has_restarted, lines, last_request, fault) = Default::default();
        let patience_ms = PATIENCE_MS;
        Self {
            stage,
            books,
            has_restarted,
            patience_ms,
            lines,
            last_request,
            fault,
            is_stormy: true,
            trap: None,
            lots: VecDeque::new(),
        }
    }

    pub(super) fn pass(&mut self, ms: u64) -> Result<(), String> {
        let until_us = self.stage.world.now_us + ms * 1000;
        while self.stage.world.now_us < until_us {
            self.step()?;
        }
        Ok(())
    }

    /// Randomly chooses a staged race for the next backup, or none, and prepares it.
    pub(super) fn set_trap(&mut self) -> Result<(), String> {
        self.trap = None;
        if !self.is_stormy || self.fault.is_some() {
            return Ok(());
        }
        let node = self.stage.rng.index(self.stage.nodes.len());
        self.books.work_for(TRAP_MS, &self.stage);
        match self.stage.rng.below(5) {
            0 => self.trap = Some(Trap::SplitMarks),
            1 => {
                self.fault = Some((self.part(self.stage.nodes[node]), self.stage.world.now_us + 5_000_000));
                self.trap = Some(Trap::StaleFirst(self.stage.nodes[node]));
                self.pass(TRAP_MS)?;
            }
            2 => self.lose_leader_after_its_answer()?,
            _ => {}
        }
        Ok(())
    }

    /// A leader loses power after it has acknowledged a money transfer, and before it informs the other owners that the
    /// transfer's Paxos proposal is chosen.
    fn lose_leader_after_its_answer(&mut self) -> Result<(), String> {
        // Stop the other writers, since any further proposal would inform the owners.
        self.books.work_for(0, &self.stage);
        let climate = std::mem::replace(&mut self.stage.world.climate, Climate::FAIR);
        self.pass(TRAP_MS)?;
        if let Some(&leader) = self.stage.owners("count0").first().filter(|_| self.fault.is_none()) {
            self.books.transfer_now(&mut self.stage);
            let fault = self.crash(self.stage.nodes[leader], true);
            self.fault = Some((fault, self.stage.world.now_us + 1_000_000));
        }
        self.stage.world.climate = climate;
        Ok(())
    }

    /// Ends all faults, and waits until the cluster is whole.
    pub(super) fn calm(&mut self) -> Result<(), String> {
        (self.is_stormy, self.stage.world.climate) = (false, Climate::FAIR);
        let until_ms = self.stage.now_ms() + 120_000;
        while self.fault.is_some() || !self.stage.world.is_whole(self.stage.nodes.len()) {
            crate::insist(self.stage.now_ms() < until_ms, || "the cluster does not become whole".to_owned())?;
            self.pass(100)?;
        }
        Ok(())
    }

    /// Makes the first client send its puts as an import or a restore does, or as usual again.
    pub(super) fn set_loading(&mut self, is_loading: bool, yields: bool) {
        if let Running::Client(client) = &mut self.stage.world.procs[self.stage.clients[0].0].running {
            client.bundle_puts(is_loading);
            client.insist(is_loading);
            client.yield_puts(yields);
        }
    }

    fn step(&mut self) -> Result<(), String> {
        let is_idle = self.books.is_resting(&self.stage);
        self.stage.pass_us(if is_idle { 10 * STEP_US } else { STEP_US });
        self.books.go_on(&mut self.stage);
        let (now_us, world) = (self.stage.world.now_us, &mut self.stage.world);
        for (&proc, line) in &mut self.lines {
            let process = &world.procs[proc.0];
            if process.life != line.life || !process.is_up() {
                line.requests.clear();
            }
            let runs = process.paused_until <= now_us;
            while let Some((_, request, message)) =
                line.requests.pop_front_if(|next| runs && next.0 <= now_us)
            {
                world.tell_node(proc, Input::Backup { conn: CONN, request, message });
            }
        }
        match self.fault.take_if(|(_, until_us)| now_us >= *until_us) {
            Some((Fault::Down(proc), _)) => self.stage.start(proc)?,
            Some((Fault::Parted, _)) => self.stage.world.blocked.clear(),
            Some((Fault::Stalled, _)) | None => {}
        }
        self.strike_once_in(3000)
    }

    fn strike_once_in(&mut self, times: u64) -> Result<(), String> {
        let stage = &mut self.stage;
        if !self.is_stormy || self.fault.is_some() || !stage.rng.once_in(times) {
            return Ok(());
        }
        let (node, ms) = (stage.rng.index(stage.nodes.len()), stage.rng.range(20, 2500));
        let proc = stage.nodes[node];
        let fault = match stage.rng.below(6) {
            0 if stage.nodes.len() < NODES_MAX => return stage.join().map(drop),
            kind @ 0..=2 => self.crash(proc, kind == 2),
            3 => {
                stage.pause(node, ms);
                Fault::Stalled
            }
            _ => self.part(proc),
        };
        self.fault = Some((fault, self.stage.world.now_us + ms * 1000));
        Ok(())
    }

    fn crash(&mut self, proc: ProcId, loses_power: bool) -> Fault {
        self.stage.world.crash(proc, loses_power);
        if loses_power {
            self.stage.world.procs[proc.0].reboot(&mut self.stage.rng);
        }
        self.has_restarted = true;
        Fault::Down(proc)
    }

    /// Cuts a node off from its peers. The backup still reaches it.
    fn part(&mut self, proc: ProcId) -> Fault {
        let Stage { nodes, world, .. } = &mut self.stage;
        nodes.iter().filter(|&&other| other != proc).for_each(|&other| world.part(proc, other));
        Fault::Parted
    }

    /// The delay in microseconds that the current staged race gives a request; `None` if it does not apply. It may
    /// change the request, too.
    fn spring_trap(&mut self, proc: ProcId, request: &mut BackupRequest) -> Option<u64> {
        match (self.trap?, request) {
            (Trap::SplitMarks, BackupRequest::Hold { ms, .. }) => {
                *ms = 0;
                Some(0)
            }
            (Trap::SplitMarks, BackupRequest::Mark { .. }) => Some(proc.0 as u64 % 2 * 40_000),
            (Trap::StaleFirst(stale), BackupRequest::Read { keys: Keys::After(_), .. }) => {
                self.stage.world.blocked.clear();
                Some(if proc == stale { 0 } else { 9_000_000 })
            }
            _ => None,
        }
    }

    /// Draws a delay for one node's requests. Some outlast the backup's pause of strong requests, and some a round of
    /// tombstone removal.
    fn delay_us(&mut self, request: &BackupRequest) -> u64 {
        let (times, most_ms) = match request {
            BackupRequest::Greet | BackupRequest::Release { .. } | BackupRequest::End { .. } => (1, 1),
            BackupRequest::Hold { .. } | BackupRequest::Mark { .. } | BackupRequest::Check { .. } => (6, 120),
            BackupRequest::Read { .. } => (8, 2500),
        };
        let is_slow = self.is_stormy && self.stage.rng.once_in(times);
        self.stage.world.latency() + if is_slow { self.stage.rng.below(most_ms * 1000) } else { 0 }
    }

    fn exchange(
        &mut self,
        requests: Vec<(NodeId, BackupRequest)>,
        timeout_ms: u64,
    ) -> Result<Vec<Answer>, String> {
        self.strike_once_in(16)?;
        self.books.work_for(BUSY_MS, &self.stage);
        let (first, now_us, mut delays) = (self.last_request + 1, self.stage.world.now_us, BTreeMap::new());
        // For each request: its answer, or until then the process and incarnation that must give it.
        let mut answers: Vec<Result<Answer, (ProcId, u64)>> = Vec::new();
        let is_last_trapped = |(_, request): &(NodeId, BackupRequest)| {
            matches!(request, BackupRequest::End { .. } | BackupRequest::Read { keys: Keys::After(_), .. })
        };
        let ends_trap = requests.iter().any(is_last_trapped);
        for (node, mut request) in requests {
            self.last_request += 1;
            let Some(proc) = self.stage.world.proc_of(node) else {
                answers.push(Ok(Err("connection refused".to_owned())));
                continue;
            };
            let delay_us = *delays.entry(proc).or_insert_with(|| {
                self.spring_trap(proc, &mut request).unwrap_or_else(|| self.delay_us(&request))
            });
            let (life, line) = (self.stage.world.procs[proc.0].life, self.lines.entry(proc).or_default());
            if line.life != life {
                *line = Line { life, ..Line::default() };
            }
            line.requests.push_back((now_us + delay_us, RequestId(self.last_request), recoded(&request)?));
            answers.push(Err((proc, life)));
        }
        self.trap.take_if(|_| ends_trap);
        while answers.iter().any(Result::is_err) && self.stage.world.now_us < now_us + timeout_ms * 1000 {
            self.step()?;
            for (request, message) in std::mem::take(&mut self.stage.world.told_backup) {
                if let Some(answer) = request.0.checked_sub(first).and_then(|at| answers.get_mut(at as usize))
                {
                    *answer = Ok(Ok(recoded(&message)?));
                }
            }
            let procs = &self.stage.world.procs;
            let is_lost =
                |&(proc, life): &(ProcId, u64)| procs[proc.0].life != life || !procs[proc.0].is_up();
            let lost = answers.iter_mut().filter(|answer| answer.as_ref().is_err_and(is_lost));
            lost.for_each(|answer| *answer = Ok(Err("connection lost".to_owned())));
        }
        Ok(answers.into_iter().map(|answer| answer.unwrap_or_else(|_| Err("no answer".to_owned()))).collect())
    }
}

impl Nodes for Cluster {
    fn now(&mut self) -> Instant {
        Instant(self.stage.world.now_us)
    }

    /// Returns the table of a random node, which may be behind the others.
    fn table(&mut self) -> Result<Table, Error> {
        let tables: Vec<_> = self.stage.world.nodes().filter_map(|(_, node)| node.table()).collect();
        let table = self.stage.rng.pick(&tables).ok_or_else(|| Error::Unavailable("no table".to_owned()))?;
        Ok(Table::clone(table))
    }

    fn ask(&mut self, requests: Vec<(NodeId, BackupRequest)>, timeout_ms: u64) -> Result<Vec<Answer>, Error> {
        self.exchange(requests, timeout_ms).map_err(Error::Refused)
    }

    fn pause(&mut self, ms: u64) -> Result<(), Error> {
        self.pass(ms).map_err(Error::Refused)
    }

    fn patience_ms(&self) -> u64 {
        self.patience_ms
    }

    fn random(&mut self) -> u128 {
        self.stage.rng.any_u128()
    }
}

impl Writes for Cluster {
    fn call_all(&mut self, calls: Vec<Call>) -> Result<Vec<Outcome>, Error> {
        Ok(self.stage.ask_all(0, calls))
    }

    fn begin(&mut self, writes: Vec<Call>, yields: bool) -> Result<(), Error> {
        self.set_loading(true, yields);
        self.lots.push_back(writes.into_iter().map(|write| self.stage.call(0, write)).collect());
        self.set_loading(false, false);
        Ok(())
    }

    fn has_room(&self) -> bool {
        self.lots.len() < 2
    }

    fn end_oldest(&mut self) -> Result<Vec<Outcome>, Error> {
        Ok(self.lots.pop_front().into_iter().flatten().map(|call| self.stage.outcome(call)).collect())
    }
}

/// Encodes and decodes a message, as the network would.
fn recoded<M: Message>(message: &M) -> Result<M, String> {
    let mut out = Writer::default();
    message.encode(&mut out);
    M::decode(message.kind(), out.into_bytes())
        .map_err(|error| format!("a message was not understood: {error}"))
}
