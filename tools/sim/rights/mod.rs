//! Users ask one node's ports over all three protocols, while their rights, passwords and tokens change.
//!
//! ```text
//! form --> logins, reads and writes, and changes of the access list --> a last look at every written key --> verdict
//! ```
//! A request must be served or refused as the users' rights were at some moment between its sending and its reply. A
//! write must exist in the end if it was served, and must not if it was refused. Each refusal, read and write must be
//! audited before its reply, and a session must be closed soon after its login has ended. The network is fair, and the
//! run gives the access list to the node's ports itself.

mod protocols;
#[cfg(test)]
mod tests;
mod users;

use super::climate::Climate;
use super::process::ProcId;
use super::swarm::Setup;
use super::world::{Outside, PortOptions, World, peer_of};
use gtstore_access::audit::{Entry, Trail};
use gtstore_engine::testing::Rng;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::{ConnId, Instant, Now};
use protocols::{Protocol, Told};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use users::{Key, Login, ROOT, Users, Wish, any_name};

/// The number of turns of the run in which clients send requests. Each takes 10 ms on average.
const TURNS: usize = 800;
/// The most turns of a run. It goes on beyond `TURNS` until each protocol has had at least one request served and one
/// refused.
const TURNS_MAX: usize = 5 * TURNS;
/// Turns within which every request must be answered.
const ANSWER_TURNS: usize = 1000;
const CLIENTS_MAX: usize = 6;
/// How long a session may stay open after its login has ended, in milliseconds.
const CLOSED_WITHIN_MS: u64 = 1000;

thread_local! {
    /// The audit entries that no reply has been matched with yet. It is thread-local because the authenticator's audit
    /// hook is a plain function.
    static AUDIT: RefCell<Vec<Entry>> = RefCell::default();
}

struct Run {
    world: World,
    rng: Rng,
    node: ProcId,
    users: Users,
    clients: BTreeMap<ConnId, Client>,
    /// Each answered write, and whether it was served.
    written: Vec<(Protocol, Key, bool)>,
    last_told: Option<Told>,
    /// A counter that gives keys their numbers.
    serial: u64,
    /// The reads and writes of each protocol that were served, and those that were refused.
    outcomes: [(usize, usize); Protocol::ALL.len()],
    broken: Vec<String>,
}

/// An open connection.
struct Client {
    protocol: Protocol,
    /// The last login that was accepted on this connection. With HTTP, it is the login of the current request.
    login: Login,
    /// The requests without a reply, in order.
    asked: VecDeque<Asked>,
    /// When the connection's login was last seen to be valid.
    valid_at: Instant,
}

struct Asked {
    wish: Wish,
    /// Each login that the request may run under, and whether it was allowed, forbidden, or both since it was sent.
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
    for turn in 0..TURNS_MAX {
        if turn >= TURNS && run.has_all_outcomes() {
            break;
        }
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
    if !run.has_all_outcomes() {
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
        let audit: fn(Entry) = |entry| AUDIT.with_borrow_mut(|entries| entries.push(entry));
        world.port_options = PortOptions { has_tls: true, audit: Some(audit), ..PortOptions::default() };
        world.form(3, &mut rng)?;
        world.add_clients("client", 0, &mut rng);
        let (node, _) = world.nodes().next().ok_or("no node runs")?;
        Ok(Self {
            world,
            rng,
            node,
            users: Users::default(),
            clients: BTreeMap::new(),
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

    fn has_all_outcomes(&self) -> bool {
        self.outcomes.iter().all(|&(served, refused)| served > 0 && refused > 0)
    }

    fn change_users(&mut self) {
        let now = self.now();
        self.note_verdicts();
        self.users.change(&mut self.rng, now.wall);
        self.note_verdicts();
        let list = self.users.list();
        self.world.call_service(self.node, |service, cx| service.set_list(cx, list, false));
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
            // The next command follows the AUTH in the same pipeline.
            Protocol::Redis if self.rng.once_in(5) => self.ask(conn, Wish::LogIn(login)),
            Protocol::Native | Protocol::Http | Protocol::Redis => {}
        }
        self.serial += 1;
        let key = Key(any_name(&mut self.rng), self.serial);
        let wish = if self.rng.once_in(3) { Wish::Write(key) } else { Wish::Read(key) };
        self.ask(conn, wish);
    }

    fn connect(&mut self, protocol: Protocol, login: Login) -> ConnId {
        let conn = protocol.connect(&mut self.world, self.node, login);
        let first = if protocol == Protocol::Http { login } else { Login::Nothing };
        let valid_at = self.now().mono;
        self.clients.insert(conn, Client { protocol, login: first, asked: VecDeque::new(), valid_at });
        if protocol == Protocol::Native || (protocol == Protocol::Redis && login != Login::Nothing) {
            self.ask(conn, Wish::LogIn(login));
        }
        conn
    }

    /// Closes a connection. Its requests in flight are not checked.
    fn close(&mut self, conn: ConnId) {
        self.clients.remove(&conn);
        self.world.disconnect(conn);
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
        client.protocol.send(&mut self.world, now, conn, client.login, wish);
    }

    /// Reads a key as a user who has every right.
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

    /// Lets some time pass, and judges the replies that have come.
    fn turn(&mut self) {
        self.note_verdicts();
        let pause_us = self.rng.range(1, 20_000);
        self.world.order(pause_us, Outside::Fault);
        while self.world.step() != Some(Outside::Fault) {}
        self.note_verdicts();
        for conn in Vec::from_iter(self.clients.keys().copied()) {
            for received in self.world.take_received(conn) {
                self.judge(conn, Told::of(&received));
            }
        }
        self.clients.retain(|&conn, _| self.world.is_connected(conn));
        self.check_sessions();
    }

    /// Records for every request in flight whether the users' current rights allow it.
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
