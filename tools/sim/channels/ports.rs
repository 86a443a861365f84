//! The Redis ports of the simulated nodes. Clients reach them without a network, in RESP.

use crate::process::{ProcId, Running};
use crate::world::{Outside, World};
use gtstore_cluster::node::io::{Input, Output};
use gtstore_ports::door::{self, Door};
use gtstore_ports::redis::session::{self, Order, Sessions, Wish};
use gtstore_ports::redis::{self, Usage, run};
use gtstore_ports::service::{Context, Service};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::transport::{RedisEvent, Unsent};
use gtstore_protocol::types::{ClientId, ConnId};
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// The ports of the nodes that are up.
#[derive(Default)]
pub(super) struct Ports {
    all: BTreeMap<ProcId, Port>,
    last_conn: u64,
    /// For the caller to take: the lines that connections were sent, and whether each has ended with them.
    pub(super) sent: Vec<(ConnId, String, bool)>,
}

struct Port {
    life: u64,
    service: Service,
    /// When the world has been asked to wake it.
    wake_us: u64,
    /// Its node has replied since its last turn.
    has_replies: bool,
}

/// A client's connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line {
    pub(super) conn: ConnId,
    pub(super) proc: ProcId,
    life: u64,
}

impl Line {
    /// Whether its node has run without a break since it was opened.
    pub(super) fn has_node(self, world: &World) -> bool {
        world.procs[self.proc.0].life == self.life && world.procs[self.proc.0].is_up()
    }
}

impl Ports {
    /// A node has started.
    pub(super) fn add(&mut self, proc: ProcId, fresh: u128, world: &World) {
        let (process, bound, durability) = (&world.procs[proc.0], addr(), Durability::Sync);
        let options = session::Options {
            bound,
            addr: bound.to_string(),
            durability,
            order: Order::All,
            pid: 1,
            run_id: 1,
        };
        let sessions = Sessions::new(options, process.now(world.now_us).mono);
        let runner = run::Runner::new(run::Options { id: ClientId(fresh), durability });
        let port = redis::Port::new(sessions, runner, Usage { cpu_us: || 0, resident_bytes: || 0 });
        let door = Door::new(door::Options {
            has_tls: false,
            holds_keys: true,
            audit: drop,
            planted: Planted::NONE,
        });
        self.all.insert(
            proc,
            Port {
                life: process.life,
                service: Service::new(door, None, Some(port)),
                wake_us: 0,
                has_replies: false,
            },
        );
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// Connects to one of the ports, if its node has joined.
    pub(super) fn open(&mut self, choice: usize, world: &World) -> Option<Line> {
        let (&proc, port) = self.all.iter().nth(choice)?;
        let Running::Node(node) = &world.procs[proc.0].running else { return None };
        node.table()?;
        self.last_conn += 1;
        let line = Line { conn: ConnId(self.last_conn), proc, life: port.life };
        self.tell(line, RedisEvent::Accepted { peer: addr(), local: addr() }, world);
        Some(line)
    }

    pub(super) fn send(&mut self, line: Line, commands: &str, world: &World) {
        self.tell(line, RedisEvent::Bytes(commands.as_bytes().into()), world);
    }

    /// Gives each port a turn that has work, unless its process stands still.
    pub(super) fn turn(&mut self, world: &mut World) {
        self.all.retain(|proc, port| world.procs[proc.0].life == port.life && world.procs[proc.0].is_up());
        loop {
            self.pass_outputs(world);
            let is_due = |(proc, port): &(&ProcId, &mut Port)| {
                let (process, now_us) = (&world.procs[proc.0], world.now_us);
                process.paused_until <= now_us
                    && (port.has_replies
                        || port.service.deadline().is_some_and(|at| at <= process.now(now_us).mono))
            };
            let Some((&proc, port)) = self.all.iter_mut().find(is_due) else { return };
            port.has_replies = false;
            let (process, now_us) = (&world.procs[proc.0], world.now_us);
            let Running::Node(node) = &process.running else { return };
            let requests: Vec<_> =
                std::iter::from_fn(|| port.service.advance(process.now(now_us), node)).collect();
            port.service.flush(|conn, bytes, wish| {
                let text = String::from_utf8_lossy(&std::mem::take(bytes).into_bytes()).into_owned();
                self.sent.push((conn, text, matches!(wish, Wish::End | Wish::Dismiss | Wish::Close)));
                Unsent::default()
            });
            let due = port.service.deadline().filter(|&at| at > process.now(now_us).mono);
            if let Some(due_us) = due.map(|at| process.at_us(at)).filter(|&at| at != port.wake_us) {
                port.wake_us = due_us;
                world.order(due_us.saturating_sub(now_us), Outside::Client(proc));
            }
            requests.into_iter().for_each(|request| world.tell_node(proc, Input::Local(request)));
        }
    }

    fn pass_outputs(&mut self, world: &mut World) {
        for (proc, output) in std::mem::take(&mut world.local) {
            let Some(Port { service, has_replies, .. }) = self.all.get_mut(&proc) else { continue };
            let now = world.procs[proc.0].now(world.now_us);
            if let Output::Channels(events) = output {
                service.heard(events);
            } else if let Output::Reply { conn, request, message } = output {
                let mut cx = Context { now, proof: &|_| None, http_room: 0, out: &mut Vec::new() };
                service.told(&mut cx, conn, request, &message);
                *has_replies = true;
            }
        }
    }

    fn tell(&mut self, line: Line, event: RedisEvent, world: &World) {
        if let Some(port) = self.all.get_mut(&line.proc).filter(|port| port.life == line.life) {
            port.service.redis(world.procs[line.proc.0].now(world.now_us), line.conn, event);
        }
    }
}

fn addr() -> SocketAddr {
    ([192, 0, 2, 1], 7379).into()
}
