//! Flushes that meet a fault at a chosen step, and the writes that follow their replies.
//!
//! ```text
//! fill a database --> FLUSHDB --its step is reached--> a fault --> the reply --> writes --> heal --> KEYS
//! ```
//! Whatever the reply was, each write that was acknowledged after it must stay. After an OK the earlier keys must be
//! gone. Once the fault is over, the database must take writes again.

use super::workload::Op;
use super::{REPLACED_KEYS_MIN, Run, SETTLE_US};
use crate::climate::Climate;
use crate::process::ProcId;
use crate::world::{Intercepted, MANAGER, Outside};
use gtstore_node::io::Input;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::KeyspaceId;
use gtstore_protocol::wire::client::{ClientReply, DataReply, Reason};
use gtstore_protocol::wire::local::{self, Flushed, LocalRequest};

/// The client that flushes, and its database.
const CLIENT: usize = 0;
const DATABASE: &str = "redis-1";
const EPISODES: u64 = 3;
/// How many keys the database has when it is flushed.
const KEYS: u64 = 4;
/// How long a fault lasts. It outlasts every wait of a flush, so that the client writes during it.
const FAULT_US: (u64, u64) = (7_000_000, 10_000_000);
/// How long a `LateLink` delays a request. It is within the request's timeout, after which a leader would refuse it.
const LATE_US: u64 = 1_500_000;

/// The step of a flush at which the fault strikes.
#[derive(Clone, Copy, Debug)]
enum Step {
    Sent,
    /// The manager has made the table in which the keyspace refuses writes.
    Sealing,
    /// The flushing node has received the table in which the keyspace refuses writes.
    Sealed,
    /// The manager has made the table with the new keyspace.
    Replacing,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    ManagerPauses,
    ManagerDies,
    /// The manager and the flushing node hear only each other.
    ManagerInMinority,
    ManagerCutOff,
    /// Another node than the flushing one is cut off from all servers.
    NodeCutOff,
    /// The manager declines to replace the keyspace, so the flush deletes the keys one by one. Every attempt at a
    /// delete looks lost to its sender, but the last attempt is delivered late.
    LateDeletes,
    None,
}

const STEPS: [Step; 4] = [Step::Sent, Step::Sealing, Step::Sealed, Step::Replacing];
const FAULTS: [Fault; 7] = [
    Fault::ManagerPauses,
    Fault::ManagerDies,
    Fault::ManagerInMinority,
    Fault::ManagerCutOff,
    Fault::NodeCutOff,
    Fault::LateDeletes,
    Fault::None,
];

/// A connection that resets after each request, so that every attempt seems lost, and that delivers the last one late.
#[derive(Debug, Default)]
pub(super) struct LateLink {
    held: Option<Held>,
}

#[derive(Debug)]
struct Held {
    node: ProcId,
    request: LocalRequest,
    arrives_us: u64,
}

/// Runs one seed. Consecutive seeds go through all faults at all steps.
///
/// # Errors
/// The guarantees that were violated.
pub fn run_flushes(seed: u64, planted: Planted) -> Result<(), String> {
    let mut run = Run::new(seed, planted);
    run.world.port_options.replaced_keys_min = REPLACED_KEYS_MIN;
    let nodes = run.form();
    // Messages are late, lost and doubled, but the only crash is the chosen one.
    let storm = Climate { crash_per_mille: 0, ..run.storm };
    for episode in 0..EPISODES {
        let number = (seed.wrapping_mul(EPISODES).wrapping_add(episode) % 28) as usize;
        let keys: Vec<u64> = (0..KEYS).map(|key| 100 * episode + key).collect();
        run.demand(CLIENT, Op::Set(keys.clone()));
        // Wait first, because a node asks the manager to close a keyspace for a flush only if it has heard from the
        // manager lately.
        run.idle(1_500_000);
        run.world.climate = if run.rng.once_in(2) { storm } else { Climate::FAIR };
        run.flush_with(FAULTS[number % FAULTS.len()], STEPS[number % STEPS.len()], &keys);
        run.heal(nodes);
        run.demand(CLIENT, Op::Set(vec![100 * episode + 99]));
        run.demand(CLIENT, Op::ALL_KEYS);
    }
    let mut broken = run.checks.finish().broken;
    broken.append(&mut run.world.fatal);
    crate::insist(broken.is_empty(), || broken.join("\n  "))
}

fn database_in(table: &Table) -> Option<KeyspaceId> {
    table.keyspace(DATABASE).map(|(id, _)| id)
}

impl Run {
    /// Sends a flush, lets a fault strike it, and then writes the old keys and new ones until the fault is over.
    fn flush_with(&mut self, fault: Fault, step: Step, keys: &[u64]) {
        self.world.note(|| format!("a flush meets {fault:?} at {step:?}"));
        let keyspace = self.world.table().and_then(database_in);
        self.world.intercepted = (fault == Fault::LateDeletes).then(Vec::new);
        self.clients[CLIENT].planned.push_back(vec![Op::Flush]);
        self.run_while(|run| run.is_busy() && !run.has_reached(step, keyspace));
        let pause_us = self.rng.below(1500);
        self.idle(pause_us);
        let fault_us = if fault == Fault::None { 0 } else { self.rng.range(FAULT_US.0, FAULT_US.1) };
        let until_us = self.world.now_us + fault_us;
        self.strike(fault, fault_us);
        self.run_while(Self::is_busy);
        self.world.intercepted = None;
        for &key in keys.iter().chain(&[keys[0] + 50, keys[0] + 51]) {
            self.clients[CLIENT].planned.push_back(vec![Op::Set(vec![key])]);
            self.clients[CLIENT].next_us = 0;
            self.run_while(Self::is_busy);
            if self.world.now_us > until_us && fault != Fault::LateDeletes {
                break;
            }
        }
        self.run_while(|run| run.world.now_us < until_us || run.late.held.is_some());
    }

    fn has_reached(&self, step: Step, keyspace: Option<KeyspaceId>) -> bool {
        let Some(flusher) = self.clients[CLIENT].sent.as_ref().map(|sent| sent.node) else { return false };
        let is_sealed = |table: &Table| keyspace.and_then(|id| table.seal_of(id)).is_some();
        match step {
            Step::Sent => true,
            Step::Sealing => self.world.table().is_some_and(is_sealed),
            Step::Sealed => {
                self.world.node(flusher).and_then(|node| node.table()).is_some_and(|it| is_sealed(it))
            }
            Step::Replacing => self.world.table().is_some_and(|table| database_in(table) != keyspace),
        }
    }

    fn strike(&mut self, fault: Fault, fault_us: u64) {
        let flusher = self.clients[CLIENT].sent.as_ref().map(|sent| sent.node);
        let others: Vec<ProcId> =
            self.world.nodes().map(|(proc, _)| proc).filter(|&proc| Some(proc) != flusher).collect();
        let minority: Vec<ProcId> = match fault {
            Fault::ManagerPauses => {
                return self.world.pause(MANAGER, fault_us);
            }
            Fault::ManagerDies => return self.world.kill_for(MANAGER, fault_us),
            Fault::LateDeletes | Fault::None => return,
            Fault::ManagerInMinority => flusher.into_iter().chain([MANAGER]).collect(),
            Fault::ManagerCutOff => vec![MANAGER],
            Fault::NodeCutOff => self.rng.pick(&others).into_iter().copied().collect(),
        };
        for other in self.world.all().filter(|proc| !minority.contains(proc)) {
            minority.iter().for_each(|&one| self.world.part(one, other));
        }
        self.world.order(fault_us, Outside::Reunite);
    }

    fn run_while(&mut self, goes_on: impl Fn(&Self) -> bool) {
        let until_us = self.world.now_us + SETTLE_US;
        while goes_on(self) {
            if self.world.now_us > until_us {
                return self.checks.blame("a command around a flush got no reply".to_owned());
            }
            self.step(false);
        }
    }

    /// Acts as the `LateLink` for the requests that the world has intercepted, and delivers the one that it has held
    /// back if its delay is over.
    pub(super) fn pass_late_requests(&mut self) {
        let intercepted = self.world.intercepted.as_mut().map(std::mem::take).unwrap_or_default();
        for Intercepted { proc: node, request } in intercepted {
            match &request {
                LocalRequest::Data(requests) => {
                    let unknown = ClientReply::Data(DataReply::refused(Reason::Unconfirmed));
                    for &(id, _) in requests {
                        self.world
                            .call_service(node, |service, cx| service.told(cx, local::CONN, id, &unknown));
                    }
                    self.late.held = Some(Held { node, request, arrives_us: self.world.now_us + LATE_US });
                }
                &LocalRequest::Flush { request: id, .. } => {
                    self.world.call_service(node, |service, _| service.flushed(id, Flushed::Declined));
                }
                _ => self.world.tell_node(node, Input::Local(request)),
            }
            self.world.after(node);
        }
        if let Some(Held { node, request, .. }) =
            self.late.held.take_if(|held| held.arrives_us <= self.world.now_us)
        {
            self.world.tell_node(node, Input::Local(request));
        }
    }
}
