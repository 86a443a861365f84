//! The watching clients, each with its map of keys, and the watches that serve them at each node.

use crate::insist;
use crate::process::ProcId;
use crate::world::World;
use bytes::Bytes;
use gtstore_cluster::node::io::{Input, Output};
use gtstore_engine::testing::Rng;
use gtstore_ports::watch::{Asked, Watches};
use gtstore_protocol::client::watcher::{self, Link, Watcher};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::{ConnId, Instant, Key, Now, WallMs};
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::watch::{Batch, Subject, WatchEvent, WatchFrom, WatchRequest};
use std::collections::{BTreeMap, BTreeSet};

const WAIT_MS: u32 = 300;

/// The values of each key, in order.
pub(super) type Contents = BTreeMap<Key, Vec<Bytes>>;

pub(super) struct Clients {
    pub(super) all: Vec<Client>,
    /// The watches of each node, with the life of its process.
    served: BTreeMap<ProcId, (u64, Watches)>,
    last_conn: u64,
    planted: Planted,
}

pub(super) struct Client {
    pub(super) subject: Subject,
    watcher: Watcher,
    /// Its node, the life of that process, and the connection.
    link: Option<(ProcId, u64, ConnId)>,
    pub(super) contents: Contents,
    /// The highest version that each strong key has had.
    versions: BTreeMap<Key, u64>,
    /// The keys that have come since a reset.
    listed: Option<BTreeSet<Key>>,
    pub(super) resets: u64,
    pub(super) is_synced: bool,
    /// It does nothing until then.
    away_until_us: u64,
    has_batch: bool,
}

impl Clients {
    pub(super) fn new(planted: Planted) -> Self {
        Self { all: Vec::new(), served: BTreeMap::new(), last_conn: 0, planted }
    }

    pub(super) fn add(&mut self, subject: Subject, world: &World, rng: &mut Rng) -> Result<(), String> {
        let (link, contents, versions, listed, resets, is_synced, away_until_us, has_batch) =
            Default::default();
        let (watcher, begin) =
            (Watcher::new(WAIT_MS), watcher::Input::Begin(1, subject.clone(), WatchFrom::Present));
        self.all.push(Client {
            subject,
            watcher,
            link,
            contents,
            versions,
            listed,
            resets,
            is_synced,
            away_until_us,
            has_batch,
        });
        self.tell(self.all.len() - 1, begin, world, rng)
    }

    /// A client stands still until a time, and may lose its connection first.
    pub(super) fn send_away(&mut self, at: usize, until_us: u64, hangs_up: bool) {
        let client = &mut self.all[at];
        client.away_until_us = until_us;
        if let Some((proc, life, conn)) = client.link.as_mut().filter(|_| hangs_up) {
            self.served.entry(*proc).and_modify(|(_, watches)| watches.close(*conn));
            *life = u64::MAX;
        }
    }

    pub(super) fn bring_back(&mut self) {
        self.all.iter_mut().for_each(|client| client.away_until_us = 0);
    }

    /// One turn of every node's watches, and of every client.
    pub(super) fn turn(&mut self, world: &mut World, rng: &mut Rng) -> Result<(), String> {
        self.served
            .retain(|proc, (life, _)| world.procs[proc.0].life == *life && world.procs[proc.0].is_up());
        let mut replies = Vec::new();
        self.deliver(world);
        for (&proc, (_, watches)) in &mut self.served {
            let now = world.procs[proc.0].now(world.now_us).mono;
            if world.procs[proc.0].paused_until > world.now_us {
                continue;
            }
            while let Some(request) = world.node(proc).and_then(|node| watches.advance(now, node)) {
                world.tell_node(proc, Input::Local(request));
            }
            replies.append(&mut watches.take_replies(now));
        }
        self.deliver(world);
        for reply in replies {
            let is_its = |client: &Client| client.link.is_some_and(|link| link.2 == reply.name.0);
            if let Some(at) = self.all.iter().position(is_its) {
                self.tell(at, watcher::Input::Reply(reply.name.1, reply.message), world, rng)?;
            }
        }
        (0..self.all.len()).try_for_each(|at| self.go_on(at, world, rng))
    }

    fn deliver(&mut self, world: &mut World) {
        for (proc, output) in std::mem::take(&mut world.local) {
            let Some((_, watches)) = self.served.get_mut(&proc) else { continue };
            let now = world.procs[proc.0].now(world.now_us);
            match output {
                Output::Reply { request, message: ClientReply::Data(reply), .. } => {
                    watches.on_read(now, request, &reply);
                }
                Output::Page { request, page } => watches.on_page(now.mono, request, page),
                Output::Names { request, names } => watches.on_names(now.mono, request, &names),
                _ => {}
            }
        }
    }

    fn go_on(&mut self, at: usize, world: &World, rng: &mut Rng) -> Result<(), String> {
        let client = &mut self.all[at];
        if client.away_until_us > world.now_us {
            return Ok(());
        }
        let is_lost =
            |&(proc, life, _): &(ProcId, u64, ConnId)| self.served.get(&proc).is_none_or(|it| it.0 != life);
        let input = match client.link.as_ref().is_some_and(is_lost) {
            true => watcher::Input::Down("closed".to_owned()),
            false if std::mem::take(&mut client.has_batch) => watcher::Input::Next(1),
            false => watcher::Input::Tick,
        };
        self.tell(at, input, world, rng)
    }

    fn tell(&mut self, at: usize, input: watcher::Input, world: &World, rng: &mut Rng) -> Result<(), String> {
        let mut outputs = Vec::new();
        self.all[at].watcher.handle(
            Now { mono: Instant(world.now_us), wall: WallMs(0) },
            input,
            &mut outputs,
        );
        for output in outputs {
            match output {
                watcher::Output::Locate => {
                    self.tell(at, watcher::Input::Located(vec![String::new()]), world, rng)?;
                }
                watcher::Output::Link(Link::Dial(_)) => {
                    let input = self.dial(at, world, rng);
                    self.tell(at, input, world, rng)?;
                }
                watcher::Output::Link(link) => self.use_link(at, link, world),
                watcher::Output::Batch(_, batch) => self.all[at].take(batch.map_err(|error| error.text)?)?,
            }
        }
        Ok(())
    }

    /// Connects to any node that has the keyspace.
    fn dial(&mut self, at: usize, world: &World, rng: &mut Rng) -> watcher::Input {
        let name = &self.all[at].subject.keyspace;
        let nodes =
            world.nodes().filter(|(_, node)| node.table().is_some_and(|it| it.keyspace(name).is_some()));
        let procs: Vec<ProcId> = nodes.map(|(proc, _)| proc).collect();
        let Some(&proc) = rng.pick(&procs) else { return watcher::Input::Down("no node".to_owned()) };
        let life = world.procs[proc.0].life;
        self.served.entry(proc).or_insert_with(|| (life, Watches::new(self.planted)));
        self.last_conn += 1;
        self.all[at].link = Some((proc, life, ConnId(self.last_conn)));
        watcher::Input::Up
    }

    fn use_link(&mut self, at: usize, link: Link, world: &World) {
        let Some((proc, life, conn)) = self.all[at].link else { return };
        self.all[at].link.take_if(|_| link == Link::Hangup);
        let Some((_, watches)) = self.served.get_mut(&proc).filter(|it| it.0 == life) else { return };
        match link {
            Link::Send(id, WatchRequest::Next { subject, from, wait_ms }) => {
                let now = world.procs[proc.0].now(world.now_us).mono;
                watches.ask((conn, id), (subject, from), Asked::new(now, wait_ms, None));
            }
            Link::Send(_, WatchRequest::End) | Link::Hangup | Link::Dial(_) => watches.close(conn),
        }
    }
}

impl Client {
    fn take(&mut self, batch: Batch) -> Result<(), String> {
        self.has_batch = true;
        for event in batch.events {
            if let Some(key) = event.key() {
                insist(self.subject.keys.covers(key), || format!("{:?} is told of {key:?}", self.subject))?;
                self.listed.iter_mut().for_each(|listed| _ = listed.insert(key.clone()));
            }
            match event {
                WatchEvent::Put { key, entry, .. } => {
                    let (version, highest) =
                        (entry.version().unwrap_or(0), self.versions.entry(key.clone()).or_default());
                    insist(version >= *highest, || format!("{key:?} has gone back"))?;
                    *highest = version;
                    self.contents
                        .insert(key, entry.values.into_iter().map(|version| version.value).collect());
                }
                WatchEvent::Deleted { key, .. } => drop(self.contents.remove(&key)),
                WatchEvent::Reset => {
                    (self.listed, self.is_synced, self.resets) =
                        (Some(BTreeSet::new()), false, self.resets + 1);
                }
                WatchEvent::Synced => {
                    self.listed.take().inspect(|listed| self.contents.retain(|key, _| listed.contains(key)));
                    self.is_synced = true;
                }
                other => return Err(format!("nothing was written that gives {other:?}")),
            }
        }
        Ok(())
    }
}
