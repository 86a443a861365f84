//! The manager's process: its settings, its start, and the inputs and outputs of its [`GroupMember`].

mod peers;

use super::certs;
use super::event::{Dialed, Event};
use super::files::{Files, ListFile};
use super::logging::announce;
use super::notify;
use super::ports::web::{self, Web};
use super::server::{self, Server, listen};
use super::settings::{self, Addr, Configured, Reloads, Setting, Values, table};
use super::turn::Driver;
use gtstore_access::admin::Reach;
use gtstore_access::sync::ToManager;
use gtstore_access::{Exposure, ManagerInput};
use gtstore_manager::Options;
use gtstore_manager::access::Setup;
use gtstore_manager::group::messages::{GroupMessage, Relayed};
use gtstore_manager::group::{self, Bootstrap, GroupMember, io as group_member};
use gtstore_manager::io::{Input, Output, UpgradeInput};
use gtstore_net::{clock, random, tls};
use gtstore_ports::gateway::{self, Hosts};
use gtstore_ports::history::entry::HISTORY;
use gtstore_ports::history::{Post, ServerState};
use gtstore_ports::service::Question;
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::machine::Machine;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Level, Profile, Table};
use gtstore_protocol::types::{ClusterId, ConnId, DiskUuid, Instant, Now, RequestId};
use gtstore_protocol::version::new_cluster_id;
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::certs::Applying;
use gtstore_protocol::wire::codec::DecodeError;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{Identity, Role};
use gtstore_protocol::wire::manager::NodeToManager;
use peers::Peers;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

/// The program's name, as in its messages and ready lines.
pub const NAME: &str = settings::Server::Manager.name();
const DATA_DIR_DEFAULT: &str = "gtstore-data/manager";

/// Runs a manager until it is told to stop; `args` are those after the program's name.
pub fn main(args: &[String]) -> ExitCode {
    crate::process::end_at_signals();
    match settings::read::<Settings>(args) {
        Ok((settings, values)) => server::main(values, |reloads| run(&settings, reloads)),
        Err(code) => code,
    }
}

/// The manager's settings.
#[derive(Debug)]
struct Settings {
    listen: SocketAddr,
    host: Option<Addr>,
    data_dir: PathBuf,
    bootstrap: Bootstrap,
    rep: Option<u8>,
    sectors: Option<u16>,
    profile: Option<Profile>,
    min_nodes: Option<u16>,
    evict_after_ms: Option<u64>,
    evicts_single_copies: bool,
    http: web::Settings,
    tls: crate::settings::TlsSettings,
    exposure: Exposure,
}

impl Configured for Settings {
    const SERVER: settings::Server = settings::Server::Manager;

    fn of(values: &Values) -> Result<Self, String> {
        let (rep, min_nodes) = (values.number::<u8>(&table::REP), values.number::<u16>(&table::MIN_NODES));
        if let (Some(least), Some(rep)) = (min_nodes, rep)
            && least < u16::from(rep)
        {
            return Err(format!("--min-nodes {least} is fewer than the {rep} copies of --rep"));
        }
        let sectors = values.number::<u16>(&table::SECTORS);
        if let Some(count) = sectors.filter(|count| !count.is_power_of_two()) {
            return Err(format!("--sectors is a power of two, not {count}"));
        }
        let evicts_single_copies = values.flag(&table::EVICT_SINGLE_COPIES);
        if evicts_single_copies && !values.is_given(&table::EVICT_AFTER) {
            return Err("--evict-single-copies needs --evict-after SECONDS".to_owned());
        }
        let listen = settings::listen(values)?;
        let http = web::Settings::of(values, listen)?;
        let hosts = certs::hosts_of(http.addrs().into_iter().chain([listen.to_string()]));
        Ok(Self {
            listen,
            host: Addr::of_machine(values),
            data_dir: values.path(&table::DATA_DIR).unwrap_or_else(|| DATA_DIR_DEFAULT.into()),
            bootstrap: bootstrap(values)?,
            rep,
            sectors,
            profile: values.text(&table::PROFILE).map(|name| name.parse()).transpose()?,
            min_nodes,
            evict_after_ms: values.ms(&table::EVICT_AFTER),
            evicts_single_copies,
            exposure: settings::exposure(values, [listen].into_iter().chain(http.addr(listen.port())))?,
            http,
            tls: crate::settings::TlsSettings::of(values, tls::Dates::Caller, hosts)?,
        })
    }

    fn derived(&self) -> Vec<(&'static Setting, String)> {
        let http = self.http.addr(self.listen.port()).map(|addr| (&table::HTTP, addr.to_string()));
        let dir = self.data_dir.display().to_string();
        [(&table::LISTEN, self.listen.to_string()), (&table::DATA_DIR, dir)].into_iter().chain(http).collect()
    }
}

impl Settings {
    fn reach(&self, bound: SocketAddr) -> Reach {
        match &self.host {
            _ if bound.ip().is_loopback() => Reach::Loopback,
            Some(host) => Reach::At(host.or_port(bound.port())),
            None if bound.ip().is_unspecified() => Reach::Unnamed,
            None => Reach::At(bound.to_string()),
        }
    }
}

/// Derives from the flags how this manager finds or forms its group. `--alone` overrides `--managers` and `--join`,
/// because it is meant for a single start while those may stay in the configuration file.
fn bootstrap(values: &Values) -> Result<Bootstrap, String> {
    let (group, joined) = (values.list(&table::MANAGERS), values.list(&table::JOIN));
    match (group.is_empty(), joined.is_empty()) {
        _ if values.flag(&table::ALONE) => Ok(Bootstrap::Alone),
        (true, true) => Ok(Bootstrap::Unnamed),
        (true, false) => Ok(Bootstrap::Join(joined)),
        (false, true) => match group::check_addrs(&group) {
            Ok(()) => Ok(Bootstrap::Found(group)),
            Err(why) => Err(format!("--managers: {why}")),
        },
        (false, false) => Err("give --managers or --join, not both".to_owned()),
    }
}

fn random_id() -> Result<u128, String> {
    random::id().map_err(|error| format!("no random numbers: {error}"))
}

/// The address at which a server can dial itself: the bound one, or loopback if it listens on all interfaces.
#[must_use]
pub fn reached_at(bound: SocketAddr) -> SocketAddr {
    match bound.ip() {
        ip if !ip.is_unspecified() => bound,
        IpAddr::V4(_) => (Ipv4Addr::LOCALHOST, bound.port()).into(),
        IpAddr::V6(_) => (Ipv6Addr::LOCALHOST, bound.port()).into(),
    }
}

fn run(settings: &Settings, reloads: &Reloads<Settings>) -> Result<(), String> {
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
        fresh_cluster: new_cluster_id(random_id()?),
        planted: Planted::default(),
    };
    let hosts = Hosts::new(settings.http.names.clone());
    let web = Web::start(&settings.http, &mut net, (Settings::SERVER, addr), vec![addr.to_string()], hosts)?;
    let http = web.as_ref().map(|web| web.bound);
    let list_file = ListFile::new(&settings.data_dir, net.waker());
    let setup = Setup {
        author: random_id()? as u64,
        exposure: settings.exposure,
        reach: settings.reach(addr),
        has_tls: net.tls().is_some(),
    };
    let options = group::Options {
        manager: options,
        addr: if let Reach::At(addr) = &setup.reach { addr.clone() } else { reached_at(addr).to_string() },
        access: setup,
        bootstrap: settings.bootstrap.clone(),
        fresh_id: DiskUuid(random_id()?),
        gateway: Some(gateway::OWN),
    };
    let own_addr = options.addr.clone();
    let group_member = GroupMember::open(
        clock::mono(),
        &mut files,
        options,
        || list_file.read(),
        |bytes| list_file.store_now(bytes),
    )?;
    let identity = group_member.identity();
    net.set_identity(identity);
    let managers = vec![reached_at(addr).to_string()];
    net.allow_redis_clients(0);
    let mut server = Server::start(
        net,
        (files, list_file),
        (web, None),
        (managers, Budget::default()),
        settings.exposure,
        reloads,
    )?;
    server.set_list(group_member.access_list())?;
    match identity.cluster_id {
        ClusterId(0) => announce(&format_args!("{NAME}: candidate listening on {addr}")),
        cluster => announce(&format_args!("{NAME}: cluster {cluster} listening on {addr}")),
    }
    server.history.addr = own_addr;
    notify::started_when_voting(http.map(reached_at))?;
    server.run(&mut Process { group_member, identity, peers: Peers::default() }, reloads, Vec::new())?;
    server.finish()
}

/// The manager's side of the running process.
struct Process {
    group_member: GroupMember,
    /// The identity that this manager currently sends in its Welcomes.
    identity: Identity,
    peers: Peers,
}

impl Driver for Process {
    type Settings = Settings;

    fn before_wait(&mut self, server: &mut Server) -> Option<Instant> {
        if std::mem::replace(&mut self.identity, self.group_member.identity()) != self.identity {
            server.net.set_identity(self.identity);
        }
        server.net.set_standing_by(self.group_member.refusal());
        self.peers.dial_due(&mut server.net, server.now.mono, self.identity.cluster_id);
        self.group_member.deadline().into_iter().chain(self.peers.due()).min()
    }

    fn reload(&mut self, server: &mut Server, fresh: Settings) {
        self.group_member.set_eviction(server.now.mono, fresh.evict_after_ms, fresh.evicts_single_copies);
        server.set_hosts(&fresh.tls, Hosts::new(fresh.http.names));
    }

    fn on(&mut self, server: &mut Server, event: Event) -> Result<(), String> {
        let input = match event {
            Event::Question(Question::Client { conn, request, message }) => {
                Some(Input::Client { conn, request, message })
            }
            Event::Question(Question::Backup { conn, .. }) => {
                server.reject(conn, &"the manager has no keys to back up");
                None
            }
            Event::Question(Question::Access(mut asked)) => {
                asked.issuer.iter_mut().for_each(|issuer| issuer.group = self.group_certificates(server));
                Some(Input::Access(ManagerInput::Asked(asked)))
            }
            Event::Question(Question::Process { conn, request }) => {
                server.tell_figures(conn, request, server.figures(), None);
                None
            }
            Event::RoundTrips { conn, request } => {
                server.tell_round_trips((conn, request), Vec::new());
                None
            }
            Event::Activity(requester, ask) => {
                server.tell_activity(requester, *ask, None);
                None
            }
            Event::FinishUpgrade { conn, request, finish } => {
                Some(Input::Upgrade(UpgradeInput::Finish { conn, request, finish }))
            }
            Event::DatabaseOptions { conn, request } => {
                server
                    .tell_operator((conn, request), Err("only a node has options for databases".to_owned()));
                None
            }
            Event::Opened { conn, hello } if hello.role == Role::Manager => return self.linked(server, conn),
            Event::Received { conn, role: Role::Manager, frame } => return self.heard(server, conn, frame),
            Event::Dialed(conn, event) => return self.dialed(server, conn, event),
            Event::Opened { conn, hello } => {
                if let Role::Member(_) = hello.role {
                    let level = Level(hello.versions.1);
                    self.handle(server, Input::Upgrade(UpgradeInput::Speaks { conn, level }))?;
                }
                opened(server, conn, hello.role)
            }
            Event::Received { conn, role: Role::Member(_), frame } if frame.kind == HISTORY => {
                server.hear_history(conn, frame);
                None
            }
            Event::Received { conn, role, frame } => received(server, conn, role, frame)
                .inspect_err(|error| server.reject(conn, error))
                .ok()
                .flatten(),
            Event::Gone { conn } => Some(Input::Gone { conn }),
            Event::Disk(event) => Some(Input::Disk(event)),
            Event::Stored(outcome) => Some(Input::Access(ManagerInput::Stored(outcome))),
            Event::Signed { conn, outcome } => Some(Input::Access(ManagerInput::Signed { conn, outcome })),
            Event::Stop => {
                server.end_soon();
                Some(Input::Stop)
            }
            // The manager holds no keys.
            Event::Requests(_) | Event::Local(_) => None,
        };
        input.map_or(Ok(()), |input| self.handle(server, input))
    }

    fn settle(&mut self, server: &mut Server) -> Result<(), String> {
        server.service.set_list_lapse(self.group_member.list_lapse(server.now.mono));
        let is_due = self.group_member.deadline().is_some_and(|due| due <= server.now.mono);
        if is_due { self.handle(server, Input::Tick) } else { Ok(()) }
    }

    fn level(&self) -> Level {
        self.group_member.identity().level
    }

    fn server_state(&self, now: Now) -> Option<ServerState<'_>> {
        let post = if self.group_member.acts() { Post::Acting } else { Post::Standby };
        let (table, status) = (self.group_member.table()?, self.group_member.status(now));
        Some(ServerState {
            post,
            table,
            status,
            managers: self.group_member.member_links().collect(),
            losses: Default::default(),
            masters: Vec::new(),
        })
    }

    fn audited_table(&self) -> Option<&Table> {
        self.group_member.table()
    }
}

impl Process {
    fn handle(&mut self, server: &mut Server, input: Input) -> Result<(), String> {
        self.feed(server, group_member::Input::Manager(input))
    }

    /// Feeds one input to the manager's state machine and executes its outputs in order. A closed connection is not an
    /// error.
    fn feed(&mut self, server: &mut Server, input: group_member::Input) -> Result<(), String> {
        let mut outputs = Vec::new();
        self.group_member.handle(server.now, input, &mut outputs);
        for output in outputs {
            match output {
                group_member::Output::Manager(output) => self.carry_out(server, output)?,
                group_member::Output::Dial(addrs) => self.peers.keep(&mut server.net, server.now.mono, addrs),
                group_member::Output::Peer { conn, message } => {
                    server.net.send(conn, RequestId(0), &message);
                }
                group_member::Output::Close(conn) if self.peers.has(conn) => {
                    server.net.end(conn, &"it is silent");
                }
                group_member::Output::Close(conn) => server.close(conn),
                group_member::Output::Fatal(text) => return Err(text),
            }
        }
        Ok(())
    }

    fn carry_out(&self, server: &mut Server, output: Output) -> Result<(), String> {
        match output {
            Output::Reply { conn, request, message } => {
                server.reply(self.group_member.table(), conn, request, &message);
            }
            Output::Node { conn, message } => drop(server.net.send(conn, RequestId(0), &message)),
            Output::Access(output) => server.carry_out_access(output, self.group_member.access_list())?,
            Output::Disk(request) => server.submit(request)?,
            Output::Stopped => server.is_ended = true,
        }
        Ok(())
    }

    fn dialed(&mut self, server: &mut Server, conn: ConnId, event: Dialed) -> Result<(), String> {
        match event {
            _ if !self.peers.has(conn) => Ok(()),
            Dialed::Welcomed(_) => self.linked(server, conn),
            Dialed::Frame(frame) => self.heard(server, conn, frame),
            Dialed::Closed(why) => {
                let Some(addr) = self.peers.lost(conn, server.now.mono, &why) else { return Ok(()) };
                self.feed(server, group_member::Input::Unreachable { addr, why })?;
                self.handle(server, Input::Gone { conn })
            }
        }
    }

    /// Handles a newly opened connection to another manager, dialed or accepted. It is closed if its certificate is
    /// refused.
    fn linked(&mut self, server: &mut Server, conn: ConnId) -> Result<(), String> {
        let shown = server.net.proof(conn).and_then(|proof| proof.certificate);
        if let Err(why) =
            self.group_member.check_link(shown.as_deref(), server.net.tls().map_or("", tls::Tls::member_name))
        {
            server.net.end(conn, &why);
            return Ok(());
        }
        let addr = self.peers.addr(conn).cloned();
        self.feed(server, group_member::Input::Linked { conn, addr })
    }

    /// Handles a frame from another manager.
    fn heard(&mut self, server: &mut Server, conn: ConnId, frame: Frame) -> Result<(), String> {
        if frame.kind == HISTORY {
            if self.group_member.member_links().any(|link| link == conn) {
                server.hear_history(conn, frame);
            }
            return Ok(());
        }
        let decoded = GroupMessage::decode(frame.kind, frame.body);
        let Ok(message) = decoded.inspect_err(|error| server.net.end(conn, error)) else { return Ok(()) };
        self.peers.came_up(conn);
        let mut issuer = None;
        if let GroupMessage::Relay { request: Relayed::Access { request, .. }, .. } = &message
            && let Some(tls) = server.net.tls().filter(|_| request.needs_issuer())
        {
            issuer.insert(Box::new(certs::issuer(tls))).group = self.group_certificates(server);
        }
        self.feed(server, group_member::Input::Peer { conn, message, issuer })
    }

    fn group_certificates(&self, server: &Server) -> Vec<Arc<Certificate>> {
        self.group_member.member_links().filter_map(|conn| server.net.proof(conn)?.certificate).collect()
    }
}

fn opened(server: &mut Server, conn: ConnId, role: Role) -> Option<Input> {
    match role {
        Role::Client(_) | Role::Applicant | Role::Manager => None,
        Role::Member(_) => {
            note_own_address(server, conn);
            Some(Input::Access(ManagerInput::Member { conn, proof: server.net.proof(conn)? }))
        }
        Role::Peer(_) | Role::PeerBulk(_) => {
            server.reject(conn, &"the manager has no links");
            None
        }
    }
}

/// Requests that the certificate contain the address at which a node has reached this manager. If HTTP listens on all
/// interfaces, the node advertises that address to clients.
fn note_own_address(server: &Server, conn: ConnId) {
    if let Some(tls) = server.net.tls()
        && server.service.http_addr().is_some_and(|http| http.ip().is_unspecified())
    {
        let addr = server.net.local_addr(conn).map(|addr| addr.to_string());
        certs::hosts_of(addr).into_iter().for_each(|host| tls.want_host(host));
    }
}

/// Decodes a message from a node, or a certificate request. A request whose connection has closed is dropped.
fn received(server: &Server, conn: ConnId, role: Role, frame: Frame) -> Result<Option<Input>, DecodeError> {
    let Frame { kind, request, body } = frame;
    if role == Role::Applicant {
        let Applying::Apply(application) = Applying::decode(kind, body)? else {
            return Err(DecodeError::Invalid("application"));
        };
        let applied = |proof| Input::Access(ManagerInput::Applied { conn, request, proof, application });
        return Ok(server.net.proof(conn).map(applied));
    }
    if ToManager::rows_of(kind) > 0 {
        return Ok(Some(Input::Access(ManagerInput::Node { conn, message: ToManager::decode(kind, body)? })));
    }
    let message = NodeToManager::decode(kind, body)?;
    if let NodeToManager::WantKeyspace { name, .. } = &message
        && let Some(caller) = server.service.auth().caller(conn)
    {
        caller.changed_cluster("keyspace", format_args!("create {name}, which a Redis client uses"));
    }
    Ok(Some(Input::Node { conn, message }))
}
