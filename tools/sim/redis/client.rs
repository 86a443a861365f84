//! A Redis client: it sends one pipeline at a time in RESP, and pairs the replies with its commands.
//!
//! It keeps a connection to each node, and opens one more for each WATCH. Some pipelines meet a [`Mishap`].
//!
//! If its node has an outage, the client times out and closes the connection. Its commands stay in the network, and
//! must never run. After any lost connection it asks a sentinel, and goes on at the master.

use super::sentinels;
use super::streams::StreamOp;
use super::workload::{Form, Op};
use crate::process::ProcId;
use crate::resp::{self, Told};
use crate::world::{Outage, Outside, World};
use gtstore_engine::testing::Rng;
use gtstore_protocol::types::ConnId;
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, VecDeque};

/// The longest time from the sending of a pipeline to the end of its mishap, in microseconds.
const MISHAP_US_MAX: u64 = 20_000;
/// How long a client waits after a sentinel has closed its connection, in microseconds. Without a pause it would ask
/// without end, while hardly any time passes.
const ASK_AGAIN_US: u64 = 100_000;
/// How long a client waits for a node that is out, in microseconds. The node has noticed its outage by then, even with
/// the longest round trip that it allows for.
const TIMEOUT_US: u64 = 1_600_000;

#[derive(Default)]
pub(super) struct Client {
    /// The pipelines that the client has yet to send.
    pub(super) planned: VecDeque<Vec<Op>>,
    pub(super) sent: Option<Pipeline>,
    /// The time before which the client sends nothing.
    pub(super) next_us: u64,
    conns: BTreeMap<ProcId, Connection>,
    /// The connection of the last WATCH, until its EXEC is sent.
    watching: Option<Connection>,
    route: Route,
}

/// How the client chooses the node for its next pipeline.
#[derive(Clone, Copy, Default)]
enum Route {
    #[default]
    Any,
    /// It has lost a connection, and has yet to ask a sentinel.
    Lost,
    /// It awaits a sentinel's answer on this connection.
    Asking(ConnId),
}

#[derive(Clone, Copy)]
struct Connection {
    id: ConnId,
    database: usize,
}

/// A pipeline in flight.
pub(super) struct Pipeline {
    pub(super) node: ProcId,
    conn: ConnId,
    pub(super) sent_us: u64,
    bytes: String,
    /// How many of the bytes have been sent.
    sent_bytes: usize,
    /// The replies that are still to come, in order.
    awaited: VecDeque<Awaited>,
    mishap: Option<Mishap>,
    /// When the mishap ends.
    resume_us: u64,
    /// Whether a command has failed. A node that reaches no majority may then close the connection.
    has_failed: bool,
}

enum Awaited {
    /// The status with which a session answers SELECT, MULTI or a queued command.
    Status(Reply),
    Outcome {
        op: Op,
        /// Where the operation's last command ends in the pipeline's bytes.
        end: usize,
        /// Whether the operation is a single command inside a MULTI.
        is_wrapped: bool,
    },
}

/// A way in which a client misbehaves while it sends a pipeline, to test the node's session.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Mishap {
    /// The bytes arrive in two parts, which are split anywhere.
    Split,
    /// The client is so far behind with reading that its session must start nothing more.
    BackedUp,
    /// The client sends some or all of the bytes, and closes the connection without waiting for the replies.
    HangUp,
}

/// An operation that has ended.
pub(super) struct Ended {
    pub(super) op: Op,
    pub(super) told: Told,
    /// Whether the connection ended before the reply came.
    pub(super) is_lost: bool,
}

impl Client {
    /// Sends the next planned pipeline through `node`, unless the client must first find the master. An EXEC goes to
    /// the node of its WATCH instead. `number` is the client's own.
    pub(super) fn send(&mut self, number: usize, node: ProcId, world: &mut World, rng: &mut Rng) {
        let Some(node) = self.choose(node, world).filter(|&node| self.may_send_to(node, world)) else {
            return;
        };
        let Some(ops) = self.planned.pop_front() else { return };
        let Some(first) = ops.first() else { return };
        let database = if first.is_in_own_database() { 1 + number } else { 0 };
        let Some(Connection { id: conn, database: selected }) = self.connection(first, node, database, world)
        else {
            return;
        };
        let (mut bytes, mut awaited) = (String::new(), VecDeque::new());
        if selected != database {
            bytes += &resp::encode(["SELECT", database.to_string().as_str()]);
            awaited.push_back(Awaited::Status(Reply::OK));
        }
        let form = Form { is_scripted: rng.once_in(3), is_wrapped: ops.len() == 1 && rng.once_in(3) };
        let mishap = match rng.below(16) {
            0 | 1 => Some(Mishap::Split),
            2 => Some(Mishap::BackedUp),
            3 if ops.iter().all(Op::may_run_late) => Some(Mishap::HangUp),
            _ => None,
        };
        let node = world.node_of(conn).unwrap_or(node);
        world.note(|| format!("client {number} asks node{}: {ops:?}, {form:?}, {mishap:?}", node.0));
        for op in ops {
            let request = op.request(form);
            if request.is_multi {
                bytes += &resp::encode(["MULTI"]);
                awaited.push_back(Awaited::Status(Reply::OK));
                awaited.extend(
                    request.commands.iter().map(|_| Awaited::Status(Reply::Line("QUEUED".to_owned()))),
                );
            }
            bytes.extend(request.commands);
            bytes.extend(request.is_multi.then(|| resp::encode(["EXEC"])));
            awaited.push_back(Awaited::Outcome { op, end: bytes.len(), is_wrapped: request.is_wrapped });
        }
        let is_cut = mishap == Some(Mishap::Split) || (mishap == Some(Mishap::HangUp) && rng.once_in(2));
        let sent_bytes = if is_cut { 1 + rng.index(bytes.len() - 1) } else { bytes.len() };
        world.set_backed_up(conn, mishap == Some(Mishap::BackedUp));
        world.send_resp(conn, &bytes.as_bytes()[..sent_bytes]);
        let (sent_us, mishap_us) = (world.now_us, rng.below(MISHAP_US_MAX));
        if mishap.is_some() {
            world.order(mishap_us, Outside::Client(node));
        }
        let resume_us = sent_us + mishap_us;
        self.sent = Some(Pipeline {
            node,
            conn,
            sent_us,
            bytes,
            sent_bytes,
            awaited,
            mishap,
            resume_us,
            has_failed: false,
        });
    }

    /// Makes the client ask a sentinel before its next pipeline, because it has lost a connection.
    pub(super) fn look_for_master(&mut self) {
        self.route = Route::Lost;
    }

    /// The node for the next pipeline, which is `any` unless a sentinel names another; `None` while one is asked.
    fn choose(&mut self, any: ProcId, world: &mut World) -> Option<ProcId> {
        match self.route {
            Route::Any => return Some(any),
            Route::Lost if world.outage_of(any).is_some() => {}
            Route::Lost => self.route = Route::Asking(sentinels::ask(any, world)),
            Route::Asking(conn) => {
                let is_out = world.node_of(conn).is_some_and(|node| world.outage_of(node).is_some());
                let reply = world.take_replies(conn).pop();
                if reply.is_some() || is_out || !world.is_connected(conn) {
                    world.disconnect(conn);
                    self.route = if reply.is_some() { Route::Any } else { Route::Lost };
                    if reply.is_none() {
                        self.next_us = world.now_us + ASK_AGAIN_US;
                        world.order(ASK_AGAIN_US, Outside::Client(any));
                    }
                }
                return reply.map(|reply| sentinels::named(&reply, world).unwrap_or(any));
            }
        }
        None
    }

    /// Whether the next pipeline can be sent to a node. One that is out accepts no new connection.
    fn may_send_to(&self, node: ProcId, world: &World) -> bool {
        let watches = matches!(self.planned.front().and_then(|ops| ops.first()), Some(Op::Watch(_)));
        world.outage_of(node).is_none()
            || (!watches && self.conns.get(&node).is_some_and(|conn| world.is_connected(conn.id)))
    }

    /// The connection for a pipeline that begins with `first`, and the database that it has selected so far. From now
    /// on it counts as having selected `database`. Returns `None` for an EXEC whose WATCH has lost its connection.
    fn connection(
        &mut self,
        first: &Op,
        node: ProcId,
        database: usize,
        world: &mut World,
    ) -> Option<Connection> {
        let open = |world: &mut World| Connection { id: world.connect_redis(node), database: 0 };
        match first {
            Op::Watch(_) => {
                let conn = open(world);
                if let Some(earlier) = self.watching.replace(Connection { database, ..conn }) {
                    world.disconnect(earlier.id);
                }
                Some(conn)
            }
            Op::Exec(_) => self.watching.filter(|conn| world.is_connected(conn.id)),
            _ => {
                let kept = self.conns.get(&node).copied().filter(|conn| world.is_connected(conn.id));
                let conn = kept.unwrap_or_else(|| open(world));
                self.conns.insert(node, Connection { database, ..conn });
                Some(conn)
            }
        }
    }
}

impl Pipeline {
    /// Reads the replies, ends the mishap if it is time, and returns the operations that have ended.
    ///
    /// # Errors
    /// A reply that fits no command, or a connection that the node has closed.
    pub(super) fn go_on(&mut self, world: &mut World) -> Result<Vec<Ended>, String> {
        if let Some(outage) = world.outage_of(self.node) {
            return Ok(self.wait_for(outage, world));
        }
        let mut ended = Vec::new();
        for reply in world.take_replies(self.conn) {
            match self.awaited.pop_front() {
                Some(Awaited::Status(status)) if status == reply => {}
                Some(Awaited::Status(status)) => return Err(format!("{reply:?} came instead of {status:?}")),
                Some(Awaited::Outcome { op, end, is_wrapped }) if end <= self.sent_bytes => {
                    let reply = match reply {
                        Reply::Array(mut replies) if is_wrapped && replies.len() == 1 => replies.remove(0),
                        reply => reply,
                    };
                    ended.push(Ended { op, told: Told::of(reply), is_lost: false });
                }
                Some(Awaited::Outcome { .. }) | None => return Err(format!("{reply:?} answers nothing")),
            }
        }
        self.has_failed |= ended.iter().any(|ended| matches!(ended.told, Told::Failed | Told::Unknown));
        // The node may close the connection after a failed command or a lapse. It may also do so after a consumer's
        // read of several streams, which may have consumed more entries than its reply holds.
        let may_close = self.has_failed
            || world.has_lapsed(self.conn)
            || matches!(
                ended.last(),
                Some(Ended { op: Op::Stream(StreamOp::Consume { stream: None, .. }), .. })
            );
        if world.node_of(self.conn).is_some() && !world.is_connected(self.conn) && !may_close {
            return Err("the node has closed the connection".to_owned());
        }
        match self.mishap.take_if(|_| self.resume_us <= world.now_us) {
            Some(Mishap::Split) if world.is_connected(self.conn) => {
                world.send_resp(self.conn, &self.bytes.as_bytes()[self.sent_bytes..]);
                self.sent_bytes = self.bytes.len();
            }
            Some(Mishap::BackedUp) => world.set_backed_up(self.conn, false),
            Some(Mishap::HangUp) => world.disconnect(self.conn),
            Some(Mishap::Split) | None => {}
        }
        if !world.is_connected(self.conn) {
            ended.extend(self.lose(self.sent_bytes));
        }
        Ok(ended)
    }

    /// Hears nothing of a node that is out, and gives the pipeline up when the timeout is over. Returns the operations
    /// that have ended. A node does not count its silence during a long step, so the client then waits on.
    fn wait_for(&mut self, outage: Outage, world: &mut World) -> Vec<Ended> {
        let process = &world.procs[self.node.0];
        let step_end = world.node(self.node).and_then(|it| it.last_long_step(process.now(world.now_us).mono));
        let quiet_us = self.sent_us.max(outage.since_us).max(step_end.map_or(0, |end| process.at_us(end)));
        if world.now_us < quiet_us + TIMEOUT_US {
            return Vec::new();
        }
        world.disconnect(self.conn);
        // Bytes from an earlier outage have arrived when that ended, while the client still waited for them.
        // A node that has stood still keeps its clients unless its peers have missed it, which `--late` checks.
        let is_in_network = outage.since_us <= self.sent_us && !outage.is_stall;
        self.lose(if is_in_network { 0 } else { self.sent_bytes })
    }

    /// Ends all operations without a reply. A command or MULTI that is not whole within the first `arrived` bytes must
    /// not run.
    fn lose(&mut self, arrived: usize) -> Vec<Ended> {
        let lost = self.awaited.drain(..).filter_map(|awaited| match awaited {
            Awaited::Outcome { op, end, .. } => Some(Ended {
                op,
                told: if end <= arrived { Told::Unknown } else { Told::Failed },
                is_lost: true,
            }),
            Awaited::Status(_) => None,
        });
        lost.collect()
    }

    /// Whether every operation has ended.
    pub(super) fn is_done(&self) -> bool {
        self.awaited.is_empty()
    }
}
