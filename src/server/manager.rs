//! The manager's process: its settings, its start, and the inputs and outputs of its [`Manager`].

use super::certs;
use super::event::Event;
use super::files::{Files, ListFile};
use super::logging::announce;
use super::notify;
use super::ports::web::{self, Web};
use super::server::{self, Server, listen};
use super::settings::{self, Addr, Configured, Reloads, Setting, Values, table};
use super::turn::Driver;
use gtstore_cluster::access::admin::Reach;
use gtstore_cluster::access::sync::ToManager;
use gtstore_cluster::access::{Exposure, ManagerInput};
use gtstore_cluster::manager::access::Setup;
use gtstore_cluster::manager::io::{Input, Output};
use gtstore_cluster::manager::{Manager, Options};
use gtstore_net::{clock, random, tls};
use gtstore_ports::gateway::Hosts;
use gtstore_ports::service::Question;
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Profile, Table};
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use gtstore_protocol::version::new_cluster_id;
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::certs::Applying;
use gtstore_protocol::wire::codec::DecodeError;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::Role;
use gtstore_protocol::wire::manager::NodeToManager;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;

/// The program's name, as in its messages and ready lines.
pub const NAME: &str = settings::Server::Manager.name();
const DATA_DIR_DEFAULT: &str = "gtstore-data/manager";

/// Runs a manager until it is told to stop; `args` are those after the program's name.
#[must_use]
pub fn main(args: &[String]) -> ExitCode {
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
    rep: Option<u8>,
    sectors: Option<u16>,
    profile: Option<Profile>,
    min_nodes: Option<u16>,
    evict_after_ms: Option<u64>,
    evicts_single_copies: bool,
    http: web::Settings,
    tls: crate::settings::TlsSettings,
    is_open_meant: bool,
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
            rep,
            sectors,
            profile: values.text(&table::PROFILE).map(|name| name.parse()).transpose()?,
            min_nodes,
            evict_after_ms: values.ms(&table::EVICT_AFTER),
            evicts_single_copies,
            http,
            tls: crate::settings::TlsSettings::of(values, tls::Dates::Caller, hosts)?,
            is_open_meant: values.flag(&table::OPEN),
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

/// Where the manager reaches itself.
fn reached_at(bound: SocketAddr) -> SocketAddr {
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
        fresh_cluster: new_cluster_id(random::id().map_err(|error| format!("no random numbers: {error}"))?),
        planted: Planted::default(),
    };
    let mut manager = Manager::open(&mut files, options)?;
    let identity = manager.identity();
    net.set_identity(identity);
    let hosts = Hosts::new(settings.http.names.clone());
    let web = Web::start(&settings.http, &mut net, (Settings::SERVER, addr), vec![addr.to_string()], hosts)?;
    let ports = [addr].into_iter().chain(web.as_ref().map(|web| web.bound));
    let list_file = ListFile::new(&settings.data_dir, net.waker());
    let setup = Setup {
        author: random::id().map_err(|error| format!("no random numbers: {error}"))? as u64,
        exposure: Exposure::new(settings.is_open_meant, ports),
        reach: settings.reach(addr),
        has_tls: net.tls().is_some(),
    };
    manager.open_access(clock::mono(), list_file.read()?, setup, |bytes| list_file.store_now(bytes))?;
    let managers = vec![reached_at(addr).to_string()];
    let mut server = Server::start(net, (files, list_file), (web, None), managers, reloads)?;
    announce(&format_args!("{NAME}: cluster {} listening on {addr}", identity.cluster_id));
    notify::started();
    server.set_list(manager.access_list(), manager.is_exposed());
    server.run(&mut Process { manager, outputs: Vec::new() }, reloads, Vec::new())?;
    server.finish()
}

/// The manager's side of the running process.
struct Process {
    manager: Manager,
    /// Kept for its allocation.
    outputs: Vec<Output>,
}

impl Driver for Process {
    type Settings = Settings;

    fn before_wait(&mut self, _: &mut Server) -> Option<Instant> {
        self.manager.deadline()
    }

    fn reload(&mut self, server: &mut Server, fresh: Settings) {
        self.manager.set_eviction(server.now.mono, fresh.evict_after_ms, fresh.evicts_single_copies);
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
            Event::Question(Question::Access(asked)) => Some(Input::Access(ManagerInput::Asked(asked))),
            Event::Question(Question::Process { conn, request }) => {
                server.tell_figures(conn, request, server.figures(), None);
                None
            }
            Event::Opened { conn, hello } => opened(server, conn, hello.role),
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
            // The manager holds no keys, and never dials.
            Event::Requests(_) | Event::Local(_) | Event::Dialed(..) => None,
        };
        input.map_or(Ok(()), |input| self.handle(server, input))
    }

    fn settle(&mut self, server: &mut Server) -> Result<(), String> {
        let is_due = self.manager.deadline().is_some_and(|due| due <= server.now.mono);
        if is_due { self.handle(server, Input::Tick) } else { Ok(()) }
    }

    fn audited_table(&self) -> Option<&Table> {
        Some(self.manager.table())
    }
}

impl Process {
    /// Feeds the manager one input and executes its outputs in order. A closed connection is not an error.
    fn handle(&mut self, server: &mut Server, input: Input) -> Result<(), String> {
        let Self { manager, outputs } = self;
        manager.handle(server.now, input, outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Reply { conn, request, message } => {
                    server.reply(Some(manager.table()), conn, request, &message);
                }
                Output::Node { conn, message } => drop(server.net.send(conn, RequestId(0), &message)),
                Output::Access(output) => {
                    server.carry_out_access(output, manager.access_list(), manager.is_exposed());
                }
                Output::Disk(request) => server.submit(request)?,
                Output::Stopped => server.is_ended = true,
            }
        }
        Ok(())
    }
}

fn opened(server: &mut Server, conn: ConnId, role: Role) -> Option<Input> {
    match role {
        Role::Client(_) | Role::Applicant => None,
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

/// If HTTP listens on every address, a node hands out the one at which it reaches the manager.
fn note_own_address(server: &Server, conn: ConnId) {
    if let Some(tls) = server.net.tls()
        && server.service.http_addr().is_some_and(|http| http.ip().is_unspecified())
    {
        let addr = server.net.local_addr(conn).map(|addr| addr.to_string());
        certs::hosts_of(addr).into_iter().for_each(|host| tls.want_host(host));
    }
}

/// Decodes the message of an applicant or a node. An application whose connection has closed is dropped.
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
        && let Some(caller) = server.service.door().caller(conn)
    {
        caller.changed_cluster("keyspace", format_args!("create {name}, which a Redis client uses"));
    }
    Ok(Some(Input::Node { conn, message }))
}
