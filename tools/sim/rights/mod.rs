//! Users ask one node's [`Service`] over all three protocols, while their rights, passwords and tokens change.
//!
//! ```text
//! form --> logins, reads and writes, and changes of the access list --> a last look at every written key --> verdict
//! ```
//! A request must be served or refused as the users' rights were at some moment between its sending and its reply. A
//! write must exist in the end if it was served, and must not if it was refused. Each refusal, read and write must be
//! audited before its reply, and a session must be closed soon after its login has ended. The network is fair, and the
//! run stands in for the sockets, TLS and the threads that check passwords.

mod protocols;
#[cfg(test)]
mod tests;
mod users;

use super::climate::Climate;
use super::process::{ProcId, Running};
use super::swarm::Setup;
use super::world::{Outside, World};
use gtstore_cluster::access::PasswordHash;
use gtstore_cluster::access::audit::{Entry, Trail};
use gtstore_cluster::node::io as node;
use gtstore_engine::testing::Rng;
use gtstore_ports::door::{self, Checker, Door};
use gtstore_ports::gateway::{self, Compat, Gateway, Hosts, Origins};
use gtstore_ports::redis::session::{self, Order, Sessions};
use gtstore_ports::redis::{self, Usage, run};
use gtstore_ports::service::{Context, Output, Question, Service};
use gtstore_protocol::certificate::Proof;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::transport::{NetEvent, RedisEvent, Unsent};
use gtstore_protocol::types::{ClientId, ConnId, Instant, Now};
use protocols::{Protocol, Told};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use users::{Key, Login, ROOT, Users, Wish, any_name};

/// Turns in which clients ask. Each takes 10 ms on average.
const TURNS: usize = 800;
/// Turns within which every request must be answered.
const ANSWER_TURNS: usize = 1000;
const CLIENTS_MAX: usize = 6;
/// Above the ids of the world's connections.
const FIRST_CONN: u64 = 1 << 40;
/// How long a session may stay open after its login has ended, in milliseconds.
const CLOSED_WITHIN_MS: u64 = 1000;

thread_local! {
    /// The audit's entries that no reply has claimed yet. The door's audit is a plain function.
    static AUDIT: RefCell<Vec<Entry>> = RefCell::default();
}

struct Run {
    world: World,
    rng: Rng,
    node: ProcId,
    service: Service,
    users: Users,
    clients: BTreeMap<ConnId, Client>,
    /// What the next turn hears.
    events: Vec<NetEvent>,
    /// The gateway's requests for the node.
    questions: Vec<node::Input>,
    /// Password checks that run, with their results.
    checks: Vec<(Checker, bool)>,
    /// Each answered write, and whether it was served.
    written: Vec<(Protocol, Key, bool)>,
    last_told: Option<Told>,
    /// Numbers connections and keys.
    serial: u64,
    /// The reads and writes of each protocol that were served, and those that were refused.
    outcomes: [(usize, usize); Protocol::ALL.len()],
    broken: Vec<String>,
}

/// An open connection.
struct Client {
    protocol: Protocol,
    /// The last that was accepted; with HTTP, that of the request.
    login: Login,
    /// The requests without a reply, in order.
    asked: VecDeque<Asked>,
    /// When its login was last seen to be valid.
    valid_at: Instant,
}

struct Asked {
    wish: Wish,
    /// Each login that it may run under, with every verdict that was right at some time since it was sent.
    verdicts: BTreeMap<Login, BTreeSet<bool>>,
}

/// Runs one seed.
///
/// # Errors
/// The violated guarantees, one a line.
pub fn run_rights(seed: u64, planted: Planted) -> Result<(), String> {
    let mut run = Run::new(seed, planted)?;
    (0..6).for_each(|_| run.change_users());
    // The first Redis command creates its database.
    run.demand(Protocol::Redis, Key("ann", 0));
    for _ in 0..TURNS {
        if run.rng.once_in(30) {
            run.change_users();
        }
        (0..2).for_each(|_| run.act());
        run.turn();
    }
    run.await_replies();
    for (protocol, key, is_served) in std::mem::take(&mut run.written) {
        let told = run.demand(protocol, key);
        if told != Some(if is_served { Told::Done } else { Told::Missing }) {
            run.broken.push(format!("{protocol:?}: {key} was served: {is_served}, and now is {told:?}"));
        }
    }
    if run.outcomes.iter().any(|&(served, refused)| served == 0 || refused == 0) {
        run.broken.push(format!("a protocol was never served, or never refused: {:?}", run.outcomes));
    }
    run.broken.append(&mut run.world.fatal);
    if run.broken.is_empty() { Ok(()) } else { Err(run.broken.join("\n  ")) }
}

impl Run {
    fn new(seed: u64, planted: Planted) -> Result<Self, String> {
        AUDIT.take();
        let mut rng = Rng::new(seed);
        let mut world =
            World::new(rng.any(), Climate::FAIR, Setup { sectors: 4, planted, ..Setup::default() });
        world.form(3, &mut rng)?;
        world.add_clients("client", 0, &mut rng);
        world.served.insert(gateway::OWN);
        let (node, _) = world.nodes().next().ok_or("no node runs")?;
        Ok(Self {
            service: service(world.procs[node.0].now(world.now_us), planted),
            world,
            rng,
            node,
            users: Users::default(),
            clients: BTreeMap::new(),
            events: Vec::new(),
            questions: Vec::new(),
            checks: Vec::new(),
            written: Vec::new(),
            last_told: None,
            serial: 0,
            outcomes: Default::default(),
            broken: Vec::new(),
        })
    }

    fn now(&self) -> Now {
        self.world.procs[self.node.0].now(self.world.now_us)
    }

    fn change_users(&mut self) {
        let now = self.now();
        self.users.change(&mut self.rng, now.wall);
        self.note_verdicts();
        let list = self.users.list();
        self.call(|service, cx| service.set_list(cx, list, false));
    }

    /// Lets a client connect, hang up or ask.
    fn act(&mut self) {
        let (at, login) = (self.rng.below(CLIENTS_MAX as u64) as usize, self.users.draw_login(&mut self.rng));
        let Some((&conn, client)) = self.clients.iter_mut().nth(at) else {
            let protocol = Protocol::ALL[self.rng.below(3) as usize];
            self.connect(protocol, login);
            return;
        };
        if self.rng.once_in(40) {
            return self.close(conn);
        }
        if !client.asked.is_empty() {
            return;
        }
        match client.protocol {
            Protocol::Http if self.rng.once_in(3) => client.login = login,
            // The command follows in the same pipeline.
            Protocol::Redis if self.rng.once_in(5) => self.ask(conn, Wish::LogIn(login)),
            Protocol::Native | Protocol::Http | Protocol::Redis => {}
        }
        self.serial += 1;
        let key = Key(any_name(&mut self.rng), self.serial);
        let wish = if self.rng.once_in(3) { Wish::Write(key) } else { Wish::Read(key) };
        self.ask(conn, wish);
    }

    fn connect(&mut self, protocol: Protocol, login: Login) -> ConnId {
        self.serial += 1;
        let conn = ConnId(FIRST_CONN + self.serial);
        let first = if protocol == Protocol::Http { login } else { Login::Nothing };
        let valid_at = self.now().mono;
        self.clients.insert(conn, Client { protocol, login: first, asked: VecDeque::new(), valid_at });
        self.world.served.insert(conn);
        if protocol == Protocol::Redis {
            let event = RedisEvent::Accepted { peer: peer_of(conn), local: peer_of(ConnId(100)) };
            self.events.push(NetEvent::Redis { conn, event });
        }
        if protocol == Protocol::Native || (protocol == Protocol::Redis && login != Login::Nothing) {
            self.ask(conn, Wish::LogIn(login));
        }
        conn
    }

    /// Its requests in flight stay unjudged.
    fn close(&mut self, conn: ConnId) {
        if self.clients.remove(&conn).is_some() {
            self.events.push(NetEvent::Closed { conn, why: String::new() });
        }
    }

    fn ask(&mut self, conn: ConnId, wish: Wish) {
        let now = self.now();
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let tried = client
            .asked
            .iter()
            .filter_map(|it| if let Wish::LogIn(login) = it.wish { Some(login) } else { None });
        let verdicts = tried.chain([client.login]).map(|login| (login, BTreeSet::new())).collect();
        client.asked.push_back(Asked { wish, verdicts });
        self.events.extend(client.protocol.event(now, conn, client.login, wish));
    }

    /// Reads a key with every right.
    fn demand(&mut self, protocol: Protocol, key: Key) -> Option<Told> {
        let conn = self.connect(protocol, ROOT);
        self.await_replies();
        self.last_told = None;
        self.ask(conn, Wish::Read(key));
        self.await_replies();
        self.close(conn);
        self.last_told.take()
    }

    fn await_replies(&mut self) {
        for _ in 0..ANSWER_TURNS {
            if self.clients.values().all(|client| client.asked.is_empty()) {
                return;
            }
            self.turn();
        }
        self.broken.push("a request was never answered".to_owned());
        self.clients.clear();
    }

    /// One turn of the node's loop, and the pause before the next.
    fn turn(&mut self) {
        self.hear();
        self.serve();
    }

    /// Passes the turn's events through the door.
    fn hear(&mut self) {
        self.note_verdicts();
        self.check_sessions();
        let checked: Vec<_> = self.checks.extract_if(.., |_| self.rng.once_in(3)).collect();
        let (mut events, now) = (std::mem::take(&mut self.events), self.now());
        self.call(|service, cx| service.begin_turn(cx, None, &checked, 0, &mut events));
        for event in events {
            match event {
                NetEvent::Frame { conn, frame } => {
                    self.world.tell_node(self.node, node::Input::Requests(vec![(conn, frame)]));
                }
                NetEvent::Asked { conn, request } => {
                    self.call(|service, cx| service.asked(cx, conn, request));
                }
                NetEvent::Redis { conn, event } => self.service.redis(now, conn, event),
                NetEvent::Closed { conn, .. } => self.call(|service, cx| service.closed(cx, conn)),
                other => self.broken.push(format!("{other:?} has passed the door")),
            }
        }
    }

    fn serve(&mut self) {
        self.call(Service::tick);
        while self.consult_node() {}
        self.call(Service::end_turn);
        let mut replies = Vec::new();
        self.service.flush(|conn, bytes, _| {
            replies.push((conn, std::mem::take(bytes).into_bytes()));
            Unsent::default()
        });
        for (conn, bytes) in replies {
            Told::of_redis(&bytes).into_iter().for_each(|told| self.judge(conn, told));
        }
        let pause_us = self.rng.range(1, 20_000);
        self.world.order(pause_us, Outside::Fault);
        while self.world.step() != Some(Outside::Fault) {}
    }

    /// Passes the node's replies to the service, and the service's requests to the node. Returns whether it had any.
    fn consult_node(&mut self) -> bool {
        for (_, output) in std::mem::take(&mut self.world.local) {
            match output {
                node::Output::Reply { conn, request, message } if Service::is_own(conn) => {
                    self.call(|service, cx| service.told(cx, conn, request, &message));
                }
                node::Output::Reply { conn, message, .. } => self.judge(conn, Told::of_native(&message)),
                _ => {}
            }
        }
        let now = self.now();
        let Running::Node(machine) = &self.world.procs[self.node.0].running else { return false };
        let mut inputs: Vec<_> =
            self.service.advance(now, machine).map(node::Input::Local).into_iter().collect();
        inputs.append(&mut self.questions);
        let has_any = !inputs.is_empty();
        inputs.into_iter().for_each(|input| self.world.tell_node(self.node, input));
        has_any
    }

    /// Calls the service, and carries out its outputs.
    fn call(&mut self, act: impl FnOnce(&mut Service, &mut Context<'_>)) {
        let (mut out, now) = (Vec::new(), self.now());
        let proof = &|conn| {
            let is_open = self.clients.contains_key(&conn);
            is_open.then(|| Proof { peer: peer_of(conn), is_encrypted: true, certificate: None })
        };
        act(&mut self.service, &mut Context { now, proof, http_room: 1 << 30, out: &mut out });
        for output in out {
            match output {
                Output::Door(output) => self.carry_out(output),
                Output::Respond { conn, response } => self.judge(conn, Told::of_http(&response)),
                Output::Ask(Question::Client { conn, request, message }) => {
                    self.questions.push(node::Input::Client { conn, request, message });
                }
                Output::Ask(_)
                | Output::Hash { .. }
                | Output::Reply { .. }
                | Output::Events { .. }
                | Output::EndStream { .. }
                | Output::Relayed { .. }
                | Output::Watched { .. }
                | Output::Direct(..)
                | Output::Link(_) => {
                    self.broken.push(format!("nobody has asked for {output:?}"));
                }
                Output::Stream { .. } | Output::Client(_) => {}
            }
        }
    }

    fn carry_out(&mut self, output: door::Output) {
        use door::Output;
        match output {
            Output::Admit(conn)
                if self.clients.get(&conn).is_some_and(|it| it.protocol == Protocol::Native) =>
            {
                self.world.tell_node(self.node, node::Input::Opened { conn, sent_us: self.now().mono.0 });
                self.judge(conn, Told::Done);
            }
            Output::TurnAway { conn, .. } => {
                self.judge(conn, Told::Refused);
                self.clients.remove(&conn);
            }
            Output::End { conn, .. } => self.close(conn),
            Output::Refuse { conn, message, .. } => self.judge(conn, Told::of_native(&message)),
            // The hash of an unknown user is slow, and matches nothing.
            Output::Check { by, hash, password } => {
                let is_right =
                    hash != PasswordHash::NOBODY && hash.verify(&password, &mut Default::default());
                self.checks.push((by, is_right));
            }
            Output::Admit(_)
            | Output::Dismiss(_)
            | Output::SetClosed(_)
            | Output::LoggedIn { .. }
            | Output::NewCallers => {}
        }
    }

    /// Notes for every request in flight what the right verdict is now.
    fn note_verdicts(&mut self) {
        let now = self.now().wall;
        for asked in self.clients.values_mut().flat_map(|client| &mut client.asked) {
            for (&login, verdicts) in &mut asked.verdicts {
                verdicts.insert(self.users.allows(login, asked.wish, now));
            }
        }
    }

    /// Checks that no session outlasts its login for long. An HTTP connection has no login of its own.
    fn check_sessions(&mut self) {
        let now = self.now();
        for Client { protocol, login, valid_at, .. } in self.clients.values_mut() {
            let has_none = *protocol == Protocol::Http || *login == Login::Nothing;
            if has_none || self.users.allows(*login, Wish::LogIn(*login), now.wall) {
                *valid_at = now.mono;
            } else if now.mono > valid_at.after_ms(CLOSED_WITHIN_MS) {
                self.broken.push(format!("{protocol:?}: {login:?} has ended, and its session is still open"));
                *valid_at = now.mono;
            }
        }
    }

    /// Checks the reply to the oldest request of a connection.
    fn judge(&mut self, conn: ConnId, told: Told) {
        let Some(Client { protocol, login, asked, .. }) = self.clients.get_mut(&conn) else { return };
        let Some(Asked { wish, verdicts }) = asked.pop_front() else {
            return self.broken.push(format!("{protocol:?}: {told:?} answers nothing"));
        };
        let is_served = told != Told::Refused;
        if matches!(told, Told::Other(_)) || !verdicts.get(login).is_some_and(|it| it.contains(&is_served)) {
            self.broken.push(format!("{protocol:?}: {wish:?} with {login:?} was answered {told:?}"));
        }
        let trail = if is_served { Trail::Keys } else { Trail::Refusals };
        let is_its = |entry: &mut Entry| entry.trail == trail && entry.from == Some(peer_of(conn));
        let is_due = !(is_served && matches!(wish, Wish::LogIn(_)));
        if is_due && AUDIT.with_borrow_mut(|entries| entries.extract_if(.., is_its).next().is_none()) {
            self.broken.push(format!("{protocol:?}: {wish:?} is not in the audit of {}", trail.name()));
        }
        let (served, refused) = &mut self.outcomes[*protocol as usize];
        match wish {
            Wish::LogIn(tried) => *login = if is_served { tried } else { *login },
            Wish::Read(_) | Wish::Write(_) => *(if is_served { served } else { refused }) += 1,
        }
        if let Wish::Write(key) = wish {
            self.written.push((*protocol, key, is_served));
        }
        self.last_told = Some(told);
    }
}

/// The service of a node with TLS, HTTP and a Redis port.
fn service(now: Now, planted: Planted) -> Service {
    let audit = |entry| AUDIT.with_borrow_mut(|entries| entries.push(entry));
    let door = Door::new(door::Options { has_tls: true, holds_keys: true, audit, planted });
    let gateway = Gateway::new(gateway::Options {
        program: "gtstore-storage",
        holds_keys: true,
        seeds: vec!["manager".to_owned()],
        hosts: Hosts::default(),
        origins: Origins::default(),
        compat: Compat::default(),
        id: ClientId(1 << 64),
    });
    let (bound, durability) = (peer_of(ConnId(100)), Durability::Sync);
    let options =
        session::Options { bound, addr: bound.to_string(), durability, order: Order::All, pid: 1, run_id: 1 };
    let runner = run::Runner::new(run::Options { id: ClientId(2 << 64), durability });
    let usage = Usage { cpu_us: || 0, resident_bytes: || 0 };
    let redis = redis::Port::new(Sessions::new(options, now.mono), runner, usage);
    Service::new(door, Some((gateway, peer_of(ConnId(101)))), Some(redis))
}

/// Clients share three hosts, so that they share password checks too.
fn peer_of(conn: ConnId) -> SocketAddr {
    ([192, 0, 2, (conn.0 % 3) as u8], conn.0 as u16).into()
}
