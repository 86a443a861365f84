//! The manager's process: its command line and its loop around [`Manager`].

use super::access::{Asked, Exposure, ManagerAccess};
use super::args::{Program, given, listen_addr};
use super::certs::{self, Renewal};
use super::door::Door;
use super::files::Files;
use super::logging::announce;
use super::net::NetEvent;
use super::random;
use super::server::{self, Server, Turn, listen};
use super::tls;
use super::web::{self, Web};
use crate::access::registry;
use crate::gateway;
use crate::limits::{REPLICAS_MAX, SECTORS_MAX};
use crate::machine::Machine;
use crate::manager::io::{Input, Output};
use crate::manager::{Manager, Options};
use crate::mutant::Planted;
use crate::ring::Profile;
use crate::types::{ConnId, Now, RequestId};
use crate::version::new_cluster_id;
use crate::wire::Message;
use crate::wire::client::{ClientReply, ClientRequest, http_addr};
use crate::wire::frame::Frame;
use crate::wire::hello::{Hello, Role};
use crate::wire::manager::{ManagerToNode, NodeToManager};
use ahash::AHashMap;
use getopts::Matches;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

/// The program's name, as in its messages and ready lines.
pub const NAME: &str = "gtstore-manager";
const LISTEN_DEFAULT: &str = "127.0.0.1:7400";
const DATA_DIR_DEFAULT: &str = "gtstore-data/manager";

/// Runs a manager until it is told to stop; `args` are those after the program's name.
#[must_use]
pub fn main(args: &[String]) -> ExitCode {
    let settings = match Settings::from_args(args) {
        Ok(settings) => settings,
        Err(code) => return code,
    };
    server::main(NAME, || Process::start(&settings).and_then(Process::run))
}

/// Lower bound on the eviction delay, which leaves a machine time to restart.
const EVICT_AFTER_SECONDS_MIN: u64 = 10;

/// The parsed command line.
#[derive(Debug)]
struct Settings {
    listen: SocketAddr,
    data_dir: PathBuf,
    rep: Option<u8>,
    sectors: Option<u16>,
    profile: Option<Profile>,
    min_nodes: Option<u16>,
    evict_after_ms: Option<u64>,
    evicts_single_copies: bool,
    http: web::Settings,
    tls: tls::Settings,
    is_open_meant: bool,
}

impl Settings {
    fn from_args(args: &[String]) -> Result<Self, ExitCode> {
        let mut program = program();
        let matches = program.parse(args)?;
        Self::from_matches(&matches).map_err(|what| program.usage_error(&what))
    }

    fn from_matches(matches: &Matches) -> Result<Self, String> {
        let rep: Option<u8> = given(matches, "rep")?;
        if let Some(rep) = rep.filter(|&rep| rep == 0 || usize::from(rep) > REPLICAS_MAX) {
            return Err(format!("--rep is 1 to {REPLICAS_MAX}, not {rep}"));
        }
        let sectors: Option<u16> = given(matches, "sectors")?;
        if let Some(q) = sectors.filter(|q| !q.is_power_of_two() || usize::from(*q) > SECTORS_MAX) {
            return Err(format!("--sectors is a power of two up to {SECTORS_MAX}, not {q}"));
        }
        let min_nodes: Option<u16> = given(matches, "min-nodes")?;
        if let (Some(least), Some(rep)) = (min_nodes, rep)
            && least < u16::from(rep)
        {
            return Err(format!("--min-nodes {least} is fewer than the {rep} copies of --rep"));
        }
        let evict_after: Option<u64> = given(matches, "evict-after")?;
        if evict_after.is_some_and(|seconds| seconds < EVICT_AFTER_SECONDS_MIN) {
            return Err(format!(
                "--evict-after is {EVICT_AFTER_SECONDS_MIN} seconds or more: a restart is no loss"
            ));
        }
        let evicts_single_copies = matches.opt_present("evict-single-copies");
        if evicts_single_copies && evict_after.is_none() {
            return Err("--evict-single-copies needs --evict-after SECONDS".to_owned());
        }
        let profile = matches.opt_str("profile").map(|text| text.parse()).transpose();
        let listen = matches.opt_str("listen").unwrap_or_else(|| LISTEN_DEFAULT.to_owned());
        let listen = listen_addr(&listen).map_err(|error| format!("--listen: {error}"))?;
        let http = web::Settings::from_matches(matches)?;
        let hosts = certs::hosts_of([listen.to_string()].into_iter().chain(http.addrs()));
        Ok(Self {
            listen,
            data_dir: matches.opt_str("data-dir").unwrap_or_else(|| DATA_DIR_DEFAULT.to_owned()).into(),
            rep,
            sectors,
            profile: profile.map_err(|error: String| format!("--profile: {error}"))?,
            min_nodes,
            evict_after_ms: evict_after.map(|seconds| seconds.saturating_mul(1000)),
            evicts_single_copies,
            http,
            tls: tls::Settings { dates: tls::Dates::Caller, hosts, ..tls::Settings::from_matches(matches)? },
            is_open_meant: Exposure::is_meant(matches),
        })
    }
}

fn program() -> Program {
    let mut options = getopts::Options::new();
    options
        .optopt("", "listen", "where to listen (127.0.0.1:7400); port 0 picks a free one", "HOST:PORT")
        .optopt("", "data-dir", "where the table is kept (gtstore-data/manager)", "DIR")
        .optopt("", "rep", "copies of each key (3); fixed when the cluster is made", "K")
        .optopt(
            "",
            "min-nodes",
            "nodes that must have joined before anything is served (--rep); fixed when the cluster is made",
            "K",
        )
        .optopt(
            "",
            "evict-after",
            "give a node up that has been away for so long, and rebuild its copies elsewhere (never)",
            "SECONDS",
        )
        .optflag("", "evict-single-copies", "let --evict-after drop the keys of keyspaces that have one copy")
        .optopt(
            "",
            "sectors",
            "slices of the hash space, a power of two up to 16384 (1024); fixed when the cluster is made",
            "Q",
        )
        .optopt(
            "",
            "profile",
            "key and value limits: 'default' (1024 B, 1 MiB) or 'gtstore' (20 B, 1000 B); fixed when \
             the cluster is made",
            "NAME",
        );
    tls::Settings::add_options(&mut options);
    Exposure::add_option(&mut options);
    web::add_options(&mut options);
    Program {
        name: NAME,
        summary: "keeps the membership and the table of a GTStore cluster.\n\
                  Reads and writes of keys go on while it is down.",
        examples: &[
            ("gtstore-manager", "a manager on 127.0.0.1:7400; then start storage nodes"),
            ("gtstore certs init tls; gtstore-manager --tls tls", "one of a closed cluster"),
            (
                "gtstore-manager --listen 0.0.0.0:7400 --data-dir /var/lib/gtstore/manager",
                "one that other machines can reach",
            ),
            ("gtstore-manager --rep 1 --data-dir /tmp/one", "a cluster that keeps one copy of each key"),
            ("RUST_LOG=debug gtstore-manager", "one that logs more, on standard error"),
        ],
        options,
    }
}

/// Where the manager reaches itself.
fn reached_at(bound: SocketAddr) -> SocketAddr {
    match bound.ip() {
        ip if !ip.is_unspecified() => bound,
        IpAddr::V4(_) => (Ipv4Addr::LOCALHOST, bound.port()).into(),
        IpAddr::V6(_) => (Ipv6Addr::LOCALHOST, bound.port()).into(),
    }
}

/// The running process.
struct Process {
    server: Server,
    door: Door,
    renewal: Renewal,
    manager: Manager,
    access: ManagerAccess,
    /// Connections of clients and nodes.
    conns: AHashMap<ConnId, Asker>,
    /// The HTTP gateway, which owns all other connections.
    web: Option<Web>,
    outputs: Vec<Output>,
    is_stopped: bool,
}

/// The kind of peer on an accepted connection.
#[derive(Clone, Copy)]
enum Asker {
    /// `is_inside`: the gateway of a server.
    Client {
        is_inside: bool,
    },
    Node,
    Applicant,
}

impl Process {
    fn start(settings: &Settings) -> Result<Self, String> {
        settings.tls.dir.as_deref().map_or(Ok(()), |dir| certs::prepare_manager(dir, &settings.tls.hosts))?;
        let (mut net, addr) = listen(settings.listen, &settings.tls)?;
        let mut files = Files::open(&settings.data_dir)?;
        let options = Options {
            n: settings.rep,
            sectors: settings.sectors,
            profile: settings.profile,
            members_min: settings.min_nodes,
            evict_after_ms: settings.evict_after_ms,
            evicts_single_copies: settings.evicts_single_copies,
            fresh_cluster: new_cluster_id(
                random::id().map_err(|error| format!("no random numbers: {error}"))?,
            ),
            planted: Planted::default(),
        };
        let manager = Manager::open(&mut files, options)?;
        let identity = manager.identity();
        net.set_identity(identity);
        let web = Web::start(&settings.http, &mut net, addr, |hosts, id| gateway::Options {
            program: NAME,
            holds_keys: false,
            seeds: vec![addr.to_string()],
            hosts,
            origins: settings.http.origins.clone(),
            compat: settings.http.compat.clone(),
            id,
        })?;
        let door = Door::start(&net, &settings.data_dir, false)?;
        let exposure =
            Exposure::new(settings.is_open_meant, [addr].into_iter().chain(web.as_ref().map(Web::bound)));
        let access = ManagerAccess::start(&settings.data_dir, &net, manager.table(), exposure)?;
        let renewal = Renewal::start(&net, vec![reached_at(addr).to_string()])?;
        let server = Server::start(net, files)?;
        announce(&format_args!("{NAME}: cluster {} listening on {addr}", identity.cluster_id));
        let conns = AHashMap::new();
        Ok(Self {
            server,
            door,
            renewal,
            manager,
            access,
            conns,
            web,
            outputs: Vec::new(),
            is_stopped: false,
        })
    }

    fn run(mut self) -> Result<(), String> {
        let (mut turn, mut now) = (Turn::default(), self.server.now().mono);
        let started = self.server.now();
        self.list_changed(started);
        while !self.is_stopped && !turn.is_overdue {
            let web = self.web.as_ref().and_then(Web::deadline);
            let deadline = self.manager.deadline().into_iter().chain(web).chain(self.door.deadline()).min();
            self.server.wait(&mut turn, now, deadline)?;
            self.door.screen(&mut self.server.net, turn.now, Some(self.manager.table()), &mut turn.net);
            if let Some(web) = &mut self.web {
                web.begin_turn(turn.now, turn.lag_us);
            }
            for event in turn.net.drain(..) {
                if let Some(input) = self.input(turn.now, event) {
                    self.handle(turn.now, input)?;
                }
            }
            for event in turn.disk.drain(..) {
                self.handle(turn.now, Input::Disk(event))?;
            }
            if turn.stop {
                self.server.end_soon(turn.now.mono);
                self.handle(turn.now, Input::Stop)?;
            }
            if self.manager.deadline().is_some_and(|due| due <= turn.now.mono) {
                self.handle(turn.now, Input::Tick)?;
            }
            if self.access.tick(&mut self.server.net, turn.now.mono, self.manager.table()) {
                self.list_changed(turn.now);
            }
            if let Some(web) = &mut self.web {
                web.tick(&mut self.server.net, turn.now);
            }
            self.ask_for_web(turn.now)?;
            now = self.server.end_turn();
        }
        self.server.finish()
    }

    /// Puts the access list in force: at the start, and after each change.
    fn list_changed(&mut self, now: Now) {
        self.door.set_list(&mut self.server.net, now, Arc::clone(self.access.list()));
        self.renewal.hear(&mut self.server.net, self.access.list());
        if let Some(web) = &mut self.web {
            web.set_exposed(self.access.is_exposed());
        }
    }

    /// Translates a network event into an input for the manager.
    fn input(&mut self, now: Now, event: NetEvent) -> Option<Input> {
        match event {
            NetEvent::Opened { conn, hello } => self.opened(now, conn, hello),
            NetEvent::Frame { conn, frame } if self.conns.contains_key(&conn) => self.frame(now, conn, frame),
            NetEvent::Closed { conn, .. } if self.conns.contains_key(&conn) => {
                self.conns.remove(&conn).map(|_| Input::Gone { conn })
            }
            // The manager never dials, so these belong to the gateway.
            event @ (NetEvent::Frame { .. }
            | NetEvent::Closed { .. }
            | NetEvent::Connected { .. }
            | NetEvent::Welcomed { .. }
            | NetEvent::Asked { .. }) => {
                if let Some(web) = &mut self.web {
                    web.hear(&mut self.server.net, now, &self.door, event);
                }
                None
            }
            // The door has taken its events. Wakeups come from the disk and signals, which are handled separately.
            NetEvent::Door(_) | NetEvent::Redis { .. } | NetEvent::Woken => None,
        }
    }

    /// Passes the gateway's requests to the manager as client requests.
    fn ask_for_web(&mut self, now: Now) -> Result<(), String> {
        loop {
            let questions: Vec<_> = self.web.iter_mut().flat_map(Web::questions).collect();
            if questions.is_empty() {
                return Ok(());
            }
            for (request, message) in questions {
                self.handle(now, Input::Client { conn: gateway::OWN, request, message })?;
            }
        }
    }

    fn opened(&mut self, now: Now, conn: ConnId, hello: Hello) -> Option<Input> {
        match hello.role {
            Role::Client(_) => self.conns.insert(conn, Asker::Client { is_inside: hello.is_inside() }),
            Role::Member(_) => {
                self.access.opened(&mut self.server.net, now.mono, conn);
                self.note_own_address(conn);
                self.conns.insert(conn, Asker::Node)
            }
            Role::Applicant => self.conns.insert(conn, Asker::Applicant),
            Role::Peer(_) | Role::PeerBulk(_) => {
                self.server.net.reject(conn, &"the manager has no links");
                None
            }
        };
        None
    }

    /// If HTTP listens on every address, a node hands out the one at which it reaches the manager.
    fn note_own_address(&self, conn: ConnId) {
        let net = &self.server.net;
        if let Some(tls) = net.tls()
            && self.web.as_ref().is_some_and(|web| web.bound().ip().is_unspecified())
        {
            let addr = net.local_addr(conn).map(|addr| addr.to_string());
            certs::hosts_of(addr).into_iter().for_each(|host| tls.want_host(host));
        }
    }

    fn frame(&mut self, now: Now, conn: ConnId, frame: Frame) -> Option<Input> {
        let request = frame.request;
        let input = match self.conns.get(&conn)? {
            Asker::Client { .. } => ClientRequest::decode(frame.kind, frame.body)
                .map(|message| Input::Client { conn, request, message }),
            Asker::Applicant => {
                Err(self.access.hear_applicant(&mut self.server.net, now, conn, frame).err()?)
            }
            Asker::Node if ManagerAccess::takes(&frame) => {
                Err(self.access.hear(&mut self.server.net, now.mono, conn, frame).err()?)
            }
            Asker::Node => {
                NodeToManager::decode(frame.kind, frame.body).map(|message| Input::Node { conn, message })
            }
        };
        input
            .inspect_err(|error| self.server.net.reject(conn, error))
            .ok()
            .or_else(|| self.conns.remove(&conn).map(|_| Input::Gone { conn }))
    }

    /// Feeds the manager one input and executes its outputs in order.
    fn handle(&mut self, now: Now, input: Input) -> Result<(), String> {
        if let Input::Node { conn, message: NodeToManager::WantKeyspace { name, .. } } = &input
            && let Some(caller) = self.door.caller(*conn)
        {
            caller.changed_cluster("keyspace", format_args!("create {name}, which a Redis client uses"));
        }
        if let Input::Client { conn, request, message: ClientRequest::Process } = input {
            let message = ClientReply::Process(Box::new(self.server.figures()));
            self.reply(now, conn, request, message);
            return Ok(());
        }
        if let Input::Client { conn, request, message } = &input
            && http_addr::is_request(message)
        {
            self.reply(now, *conn, *request, http_addr::reply(self.web.as_ref().map(Web::bound)));
            return Ok(());
        }
        if let Input::Client { conn, request, message } = &input
            && let Some(asked) = Asked::of(&self.door, &self.server.net, now, (*conn, *request), message)
        {
            if let Some(reply) = self.access.answer(&mut self.server.net, now, &asked) {
                self.reply(now, *conn, *request, reply.message());
            }
            return Ok(());
        }
        if let Input::Gone { conn } = input {
            self.access.handle(&mut self.server.net, now.mono, registry::Input::Gone(conn));
        }
        let mut outputs = std::mem::take(&mut self.outputs);
        self.manager.handle(now, input, &mut outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Reply { conn, request, message } => self.reply(now, conn, request, message),
                Output::Node { conn, message } => {
                    if let ManagerToNode::Joined { node, .. } = message {
                        self.access.handle(
                            &mut self.server.net,
                            now.mono,
                            registry::Input::Joined(conn, node),
                        );
                    }
                    // A closed connection is not an error.
                    self.server.net.send(conn, RequestId(0), &message);
                }
                Output::Disk(request) => self.server.submit(request)?,
                Output::Stopped => self.is_stopped = true,
            }
        }
        self.outputs = outputs;
        Ok(())
    }

    /// Replies to a client or to the in-process gateway.
    fn reply(&mut self, now: Now, conn: ConnId, request: RequestId, message: ClientReply) {
        let net = &mut self.server.net;
        match &mut self.web {
            Some(web) if conn == gateway::OWN => web.told(net, now, request, message),
            Some(_) | None => {
                let is_inside = matches!(self.conns.get(&conn), Some(Asker::Client { is_inside: true }));
                let outer = message.for_clients(self.manager.table()).filter(|_| !is_inside);
                // A closed connection is not an error.
                net.send(conn, request, &outer.unwrap_or(message));
            }
        }
    }
}
