//! The Redis port of each simulated node, with its sessions, and the connections of clients to them.

use crate::process::ProcId;
use crate::trouble::stage::{KEYSPACE, Stage};
use gtstore_cluster::node::io::{Input, Output};
use gtstore_ports::redis::run::{self, Runner};
use gtstore_ports::redis::session::{self, Order, Sessions};
use gtstore_ports::redis::{Port, Usage};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::transport::Unsent;
use gtstore_protocol::types::{ClientId, ConnId};
use gtstore_protocol::wire::client::ClientReply;
use std::collections::BTreeMap;
use std::net::SocketAddr;

#[derive(Default)]
pub(super) struct Ports {
    /// Each with the life of its process.
    ports: BTreeMap<ProcId, (u64, Port)>,
    /// By connection: its node, that node's life, and what it has been sent.
    conns: Vec<(ProcId, u64, String)>,
}

impl Ports {
    /// Opens a connection to a node that is up, and sends it commands in the strong keyspace.
    pub(super) fn send(&mut self, stage: &Stage, proc: ProcId, lines: &str) -> usize {
        let (conn, process) = (self.conns.len(), &stage.world.procs[proc.0]);
        self.conns.push((proc, process.life, String::new()));
        if let Some((_, Port { sessions, .. })) = self.ports.get_mut(&proc) {
            let (id, addr) = (ConnId(conn as u64), SocketAddr::from(([192, 0, 2, 1], 1)));
            sessions.open(process.now(stage.world.now_us).mono, id, (addr, addr), None);
            let text = format!("CLIENT REPLY SKIP\nSELECT {KEYSPACE}\n{}\n", lines.replace(';', "\n"));
            sessions.receive(id, text.as_str().into());
        }
        conn
    }

    pub(super) fn close(&mut self, conn: usize) {
        if let Some((_, port)) = self.ports.get_mut(&self.conns[conn].0) {
            port.sessions.close(ConnId(conn as u64));
        }
    }

    /// The replies on a connection.
    pub(super) fn heard(&self, conn: usize) -> &str {
        &self.conns[conn].2
    }

    /// Whether a connection's node has not ended since it was opened.
    pub(super) fn is_open(&self, conn: usize) -> bool {
        let (proc, life, _) = &self.conns[conn];
        self.ports.get(proc).is_some_and(|port| port.0 == *life)
    }

    /// One turn of each node that is running.
    pub(super) fn turn(&mut self, stage: &mut Stage) {
        let Stage { world, rng, nodes, .. } = stage;
        self.ports.retain(|proc, port| world.procs[proc.0].is_up() && world.procs[proc.0].life == port.0);
        for (proc, output) in std::mem::take(&mut world.local) {
            match (self.ports.get_mut(&proc), output) {
                (Some((_, port)), Output::Reply { request, message: ClientReply::Data(reply), .. }) => {
                    port.runner.on_reply(request, &reply);
                }
                (Some((_, port)), Output::Woken(waiters)) => port.sessions.wake_waiters(&waiters),
                _ => {}
            }
        }
        for &proc in &*nodes {
            let process = &world.procs[proc.0];
            if !process.is_up() || process.paused_until > world.now_us {
                continue;
            }
            let (life, now) = (process.life, process.now(world.now_us));
            let (_, port) = self.ports.entry(proc).or_insert_with(|| (life, new_port(rng.any_u128())));
            while let Some(request) = world.node(proc).and_then(|node| port.advance(now, node)) {
                world.tell_node(proc, Input::Local(request));
            }
            port.sessions.flush(|conn, out, _| {
                out.take(|bytes| self.conns[conn.0 as usize].2 += &String::from_utf8_lossy(&bytes));
                Unsent::default()
            });
        }
    }
}

fn new_port(id: u128) -> Port {
    let (bound, durability) = (SocketAddr::from(([192, 0, 2, 1], 1)), Durability::Sync);
    let options = session::Options {
        bound,
        addr: bound.to_string(),
        durability,
        order: Order::All,
        pid: 1,
        run_id: id,
    };
    let runner = Runner::new(run::Options { id: ClientId(id), durability });
    Port::new(
        Sessions::new(options, Default::default()),
        runner,
        Usage { cpu_us: || 0, resident_bytes: || 0 },
    )
}
