//! A client of one watch: the real [`Watcher`], on a connection to the ports of a random node.

use crate::process::ProcId;
use crate::world::{Received, World};
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::Error;
use gtstore_protocol::client::watcher::{Input, Link, Output, Watcher};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::types::{ConnId, Instant, Now, WallMs};
use gtstore_protocol::wire::watch::{Batch, Subject, WatchFrom};

/// The id of the client's only watch.
const WATCH: u64 = 1;

#[derive(Default)]
pub(super) struct WatchClient {
    watcher: Watcher,
    /// If set, the client dials only nodes whose table has this keyspace.
    keyspace: Option<String>,
    conn: Option<ConnId>,
    /// The batch that has arrived and was not taken yet.
    batch: Option<Result<Batch, Error>>,
}

impl WatchClient {
    pub(super) fn new(watcher: Watcher, keyspace: Option<String>) -> Self {
        Self { watcher, keyspace, ..Self::default() }
    }

    pub(super) fn begin(&mut self, subject: Subject, from: WatchFrom, world: &mut World, rng: &mut Rng) {
        self.tell(Input::Begin(WATCH, subject, from), world, rng);
    }

    /// Takes the batch that has arrived, if any, and then requests the next one.
    pub(super) fn take(&mut self, world: &mut World, rng: &mut Rng) -> Option<Result<Batch, Error>> {
        let batch = self.batch.take()?;
        self.tell(Input::Next(WATCH), world, rng);
        Some(batch)
    }

    /// Breaks the connection, and loses the replies that were not read. The client notices that in its next turn.
    pub(super) fn break_connection(&self, world: &mut World) {
        if let Some(conn) = self.conn {
            world.disconnect(conn);
            world.take_received(conn);
        }
    }

    /// Passes the replies that have arrived to the watcher, and then gives it a tick, or tells it that its connection
    /// is lost.
    pub(super) fn turn(&mut self, world: &mut World, rng: &mut Rng) {
        for received in self.conn.map(|conn| world.take_received(conn)).unwrap_or_default() {
            if let Received::Watch(request, reply) = received {
                self.tell(Input::Reply(request, reply), world, rng);
            }
        }
        let is_lost = self.conn.is_some_and(|conn| !world.is_connected(conn));
        self.tell(if is_lost { Input::Down("closed".to_owned()) } else { Input::Tick }, world, rng);
    }

    fn tell(&mut self, input: Input, world: &mut World, rng: &mut Rng) {
        let mut outputs = Vec::new();
        self.watcher.handle(Now { mono: Instant(world.now_us), wall: WallMs(0) }, input, &mut outputs);
        for output in outputs {
            match output {
                Output::Locate => self.tell(Input::Located(vec![String::new()]), world, rng),
                Output::Link(Link::Dial(_)) => {
                    self.conn = self.pick_node(world, rng).map(|proc| world.connect_native(proc, None));
                    let input =
                        if self.conn.is_some() { Input::Up } else { Input::Down("no node".to_owned()) };
                    self.tell(input, world, rng);
                }
                Output::Link(Link::Send(request, message)) => {
                    self.conn.into_iter().for_each(|conn| world.send_native(conn, request, &message));
                }
                Output::Link(Link::Hangup) => {
                    self.conn.take().into_iter().for_each(|conn| world.disconnect(conn));
                }
                Output::Batch(_, batch) => self.batch = Some(batch),
            }
        }
    }

    fn pick_node(&self, world: &World, rng: &mut Rng) -> Option<ProcId> {
        let procs: Vec<ProcId> = match &self.keyspace {
            Some(keyspace) => world.nodes_with(keyspace),
            None => world.nodes().map(|(proc, _)| proc).collect(),
        };
        rng.pick(&procs).copied()
    }
}
