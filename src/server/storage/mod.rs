//! The storage node's process: its start, and the inputs and outputs of its [`Node`].
//!
//! The loop's events become inputs. Outputs become messages, links and disk requests, in order. Accepted
//! connections carry requests from clients and peers. Dialed connections (`links`) carry replies from peers and
//! messages from the manager.

mod budget;
mod disk;
mod first;
mod inspect;
mod inspect_strings;
mod links;
mod managers;
mod probes;
mod redis;
mod relays;
mod settings;

use super::event::{Dialed, Event};
use super::files::{Files, ListFile};
use super::logging::announce;
use super::memory::{self, MemorySettings};
use super::notify;
use super::ports::web::Web;
use super::process::with_signals_held;
use super::read_thread::Readers;
use super::server::{self, Server, listen};
use super::settings::{self as shared, Reloads, table};
use super::turn::Driver;
use budget::Meter;
use first::{Taken, look_for_first};
use gtstore_access::copy::NodeCopy;
use gtstore_access::sync::ToNode;
use gtstore_access::{self as access, NodeInput};
use gtstore_engine::DiskRequest;
use gtstore_node::Node;
use gtstore_node::identity::Identity;
use gtstore_node::io::{Answers, Input, Output};
use gtstore_ports::history::entry::HISTORY;
use gtstore_ports::history::{Post, ServerState};
use gtstore_ports::service::{Question, Service};
use gtstore_protocol::machine::{Machine, earliest};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, Instant, NodeId, Now, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::{ClientReply, DATA_REQUEST, ProcessFigures, Request, erasure};
use gtstore_protocol::wire::codec::DecodeError;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{Hello, Role};
use gtstore_protocol::wire::manager::ManagerToNode;
use gtstore_protocol::wire::operator::OperatorReply;
use gtstore_protocol::wire::peer::{PeerReply, PeerRequest};
use links::{Line, Links, own_id};
use managers::Managers;
use redis::Redis;
use relays::Relays;
use settings::Settings;
use std::collections::VecDeque;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// A turn shorter than this has not delayed any request noticeably.
const CALM_TURN_US: u64 = 5000;

/// How long an in-process restart waits for the old threads to release the directory lock.
const LET_GO_WITHIN: Duration = Duration::from_secs(5);

/// The program's name, as in its messages and ready lines.
pub const NAME: &str = shared::Server::Node.name();

/// Runs a storage node until it is stopped, or inspects a data directory. `args` excludes the program's name.
pub fn main(args: &[String]) -> ExitCode {
    memory::tune_allocator(MemorySettings::default().budget_now());
    crate::process::end_at_signals();
    let (mut settings, values) = match shared::read::<Settings>(args) {
        Ok(read) => read,
        Err(code) => return code,
    };
    if let Some(inspection) = &settings.inspection {
        return inspection.run();
    }
    // `--memory-bytes` may be lower than the process's limit. The new process reads the settings again, which a pipe
    // does not allow.
    if values.path(&table::CONFIG).is_none_or(|path| path.is_file()) {
        memory::tune_allocator(settings.node.budget);
    }
    if let Err(what) = settings.read_invitation(&values) {
        return values.server().program().usage_error(&what);
    }
    server::main(values, |reloads| run(settings, reloads))
}

/// Runs until shutdown. If another process has this node's identity, restarts in-process at the same addresses.
fn run(mut settings: Settings, reloads: &Reloads<Settings>) -> Result<(), String> {
    settings.get_certificate()?;
    let mut taken = None;
    while let Some(by) = run_once(&mut settings, reloads, taken)? {
        taken = Some(by);
    }
    Ok(())
}

/// Starts the node and serves until it stops. `taken` is the identity conflict that caused an in-process restart, if
/// any. Returns the next one.
fn run_once(
    settings: &mut Settings,
    reloads: &Reloads<Settings>,
    taken: Option<Taken>,
) -> Result<Option<Taken>, String> {
    let (mut net, bound) = listen(settings.listen, &settings.tls)?;
    let (addr, dir) = (settings.advertised(bound), settings.data_dir(bound));
    let managers = settings.managers(&dir);
    let (seeds, hosts) = (managers.addrs.clone(), settings.http_hosts(bound));
    let web = Web::start(&settings.http, &mut net, (shared::Server::Node, bound), seeds.clone(), hosts)?;
    let redis =
        Redis::start(&settings.redis, &mut net, bound.port(), &settings.advertised_to_clients(bound))?;
    let (http, redis_bound, sentinel) = (web.as_ref().map(|web| web.bound), redis.bound, redis.sentinel);
    settings.stay_at(bound, http, &redis);
    let mut files = if taken.is_some() { open_again(&dir)? } else { Files::open(&dir)? };
    let exposure = settings.exposure;
    let list_file = ListFile::new(&dir, net.waker());
    let access = NodeCopy::open(list_file.read()?, net.tls().is_some(), exposure, Default::default())?;
    // The server checks this again, but only after a recovery that may take long.
    exposure.check(access.list())?;
    let first = match taken {
        None => look_for_first(&dir, &addr, net.tls())?,
        Some(taken) => taken.check(&dir).map(|()| Some(taken.first))?,
    };
    if let Some(first) = first {
        put_by(&mut files, &first)?;
    }
    let options = settings.node_options(bound, (redis.addr, redis.sentinel_addr), &files)?;
    files.keep_reserve(settings.disk.quota_bytes, options.disk_reserve_bytes);
    // Apply a secure cluster's limits on unauthenticated connections already during recovery.
    net.set_closed(access.list().mode.is_closed());
    let (node, kept) = probes::answer_during(&mut net, || {
        // A start that ends during this check makes the next one doubt its unsynced writes.
        with_signals_held(|| {
            Identity::check_after_kill(&mut files, options.boot_id, Files::is_written_back)
        })?;
        Node::open(&mut files, options)
    })?;
    let readers = Readers::start(&files, &net.waker())
        .map_err(|error| format!("cannot start the threads that read: {error}"))?;
    let (shared, ports) = (files.share(), (web, Some(redis.port)));
    let mut server =
        Server::start(net, (files, list_file), ports, (seeds.clone(), node.budget()), exposure, reloads)?;
    // Scripts take the first line that ends in an address for the node's address. Other scripts wait for that line and
    // then look for the Redis port, so all lines go out in one write, and that of the Redis port is the last.
    let line =
        |what, addr: Option<_>| addr.map(|addr| format!("\n{NAME}: {what} at {addr}")).unwrap_or_default();
    let (sentinel_line, redis_line) = (line("Sentinel", sentinel), line("Redis protocol", redis_bound));
    announce(&format_args!("{NAME}: listening on {bound}{sentinel_line}{redis_line}"));
    let meter = Meter::new(settings.memory.clone());
    let mut process = Process {
        settings,
        managers,
        files: shared,
        readers,
        node: node.with_access(access),
        is_announced: false,
        links: Links::new(seeds, server.now.mono),
        relays: Relays::default(),
        meter,
        inputs: VecDeque::new(),
        outputs: Vec::new(),
        taken: None,
    };
    server.set_list(&process.node.admitting_list())?;
    server.ports.checkers.iter().for_each(|checkers| checkers.set_budget(process.node.budget()));
    process.introduce(&mut server);
    notify::started_when_ready(http)?;
    let served = server.run(&mut process, reloads, kept);
    process.finish(server, served)
}

/// The node's side of the running process.
struct Process<'a> {
    /// The node's settings, with the addresses actually bound. A reload updates them, and they outlast an in-process
    /// restart.
    settings: &'a mut Settings,
    managers: Managers,
    /// The data directory, to record how the process ends: in order, or with a failed disk.
    files: Files,
    readers: Readers,
    node: Node,
    /// Whether the ready line has been printed.
    is_announced: bool,
    /// Connections that we dial.
    links: Links,
    relays: Relays,
    meter: Meter,
    /// Queued inputs for the node that result from its own outputs: closed links, and completed disk reads.
    inputs: VecDeque<Input>,
    /// A buffer for the node's outputs, kept to reuse its allocation.
    outputs: Vec<Output>,
    /// Another process runs with this directory's node identity.
    taken: Option<Taken>,
}

impl Driver for Process<'_> {
    type Settings = Settings;

    fn before_wait(&mut self, server: &mut Server) -> Option<Instant> {
        if let Some(addrs) = self.node.table().and_then(|table| self.managers.follow(table)) {
            server.set_managers(&addrs);
            self.links.set_managers(addrs);
        }
        if let Some(allowance) = self.meter.look(server, &mut self.node) {
            self.relays.budget = allowance.buffers;
            self.links.limit_queues(self.node.budget(), self.node.memory_pressure());
        }
        self.readers.end_turn(self.node.budget().under(self.node.memory_pressure()));
        server.tend_activity(&mut self.node);
        let (net, now) = (&mut server.net, server.now.mono);
        self.links.dial_due(net, now, self.node.identity());
        net.expect(self.node.requests_to_read());
        let released = self.relays.release(net).then_some(now);
        earliest([released, self.node.deadline(), self.links.due()])
    }

    fn reload(&mut self, server: &mut Server, fresh: Settings) {
        self.settings.take_reloadable(fresh);
        self.node.retune(&self.settings.node);
        server.set_hosts(&self.settings.tls, self.settings.http_hosts(self.settings.listen));
    }

    fn on(&mut self, server: &mut Server, event: Event) -> Result<(), String> {
        // The node must know of a link that an earlier event has closed, or it would send on it.
        self.pass_inputs(server)?;
        let input = match event {
            Event::Requests(frames) => Some(Input::Requests(frames)),
            Event::Local(request) => Some(Input::Local(request)),
            Event::Question(question) => self.question(server, question),
            Event::RoundTrips { conn, request } => {
                server.tell_round_trips((conn, request), self.node.round_trips_us());
                None
            }
            Event::Activity(requester, ask) => {
                server.tell_activity(requester, *ask, Some(&mut self.node));
                None
            }
            Event::DatabaseOptions { conn, request } => {
                let reply = OperatorReply::DatabaseOptions(self.settings.redis.databases);
                server.tell_operator((conn, request), Ok(reply));
                None
            }
            Event::FinishUpgrade { conn, request, .. } => {
                let text = "only the manager finishes an upgrade; name it with --manager";
                server.reply(None, conn, request, &ClientReply::Error(text.to_owned()));
                None
            }
            Event::Opened { conn, hello } => {
                if hello.restamps() {
                    self.node.note_restamping(conn);
                }
                opened(server, conn, hello)
            }
            Event::Received { conn, role: Role::Peer(from) | Role::PeerBulk(from), frame } => {
                let message = PeerRequest::decode(frame.kind, frame.body);
                let message = message.inspect_err(|error| server.reject(conn, error)).ok();
                message.map(|message| Input::Peer { conn, from, request: frame.request, message })
            }
            Event::Gone { conn } => {
                self.node.forget_connection(conn);
                None
            }
            // A node ignores these: other roles were rejected, and it signs no certificates.
            Event::Received { .. } | Event::Signed { .. } => None,
            Event::Dialed(conn, event) => self.dialed(server, conn, event)?,
            Event::Disk(event) => Some(Input::Disk(event)),
            Event::Stored(outcome) => Some(Input::Access(NodeInput::Stored(outcome))),
            Event::Stop => Some(Input::Stop),
        };
        input.map_or(Ok(()), |input| self.handle(server, input))
    }

    /// Ends the node's turn of the event loop: its batched requests go to the peers, and then its log records go to the
    /// disk as one write.
    fn settle(&mut self, server: &mut Server) -> Result<(), String> {
        self.readers.take_done(|done| self.inputs.push_back(Input::Read(done)));
        self.inputs.extend(std::iter::from_fn(|| self.links.take_load(&mut server.net)));
        loop {
            self.pass_inputs(server)?;
            if self.node.deadline().is_some_and(|due| due <= server.now.mono) {
                self.handle(server, Input::Tick)?;
            }
            let is_calm = server.turn_us() < CALM_TURN_US && !server.net.has_unread();
            self.handle(server, Input::TurnEnd { is_calm })?;
            if self.node.is_stopping() {
                server.end_soon();
            }
            // If events are queued, return so that they are handled before the next tick. Handling the first of them
            // also passes on the remaining inputs.
            if self.inputs.is_empty() || !server.events.is_empty() {
                return Ok(());
            }
        }
    }

    fn level(&self) -> Level {
        self.node.identity().level
    }

    fn server_state(&self, _: Now) -> Option<ServerState<'_>> {
        let (table, status) = (self.node.table()?, self.node.cluster_status());
        let managers = self.links.manager_conn().into_iter().collect();
        Some(ServerState {
            post: Post::Node(status.observer),
            table,
            status: Some(status),
            managers,
            losses: self.node.passed_losses(),
            masters: self.node.masters(),
        })
    }

    fn node(&self) -> Option<&Node> {
        Some(&self.node)
    }
}

impl Process<'_> {
    /// Syncs the log, and records how the process has ended.
    fn finish(self, server: Server, served: Result<(), String>) -> Result<Option<Taken>, String> {
        let Self { managers, mut files, mut node, taken, .. } = self;
        drop(managers);
        // If serving succeeded, a failure can only come from the final sync in `finish`.
        let may_lack_sync = served.is_ok() || server.has_lost_disk();
        let finished = served.and_then(|()| server.finish());
        if let Err(text) = finished {
            if may_lack_sync && let Err(error) = node.doubt_unsynced(&mut files) {
                log::error!(
                    "the possible loss of unsynced writes cannot be recorded either ({error}): before the next start, \
                     mount the file system anew, or reboot if it is btrfs or ZFS"
                );
            }
            return Err(text);
        }
        if taken.is_some() {
            return Ok(taken);
        }
        if let Err(error) = node.mark_stop(&mut files) {
            log::warn!(
                "the orderly stop cannot be recorded ({error}): after a reboot this node compares its copies with the \
                 other owners', as after a power cut"
            );
        }
        node.why_not_left().map_or(Ok(None), |text| Err(text.to_owned()))
    }

    fn pass_inputs(&mut self, server: &mut Server) -> Result<(), String> {
        while let Some(input) = self.inputs.pop_front() {
            self.handle(server, input)?;
        }
        Ok(())
    }

    /// Turns a client's request into an input for the node. Returns `None` if the request was answered here instead.
    fn question(&mut self, server: &mut Server, question: Question) -> Option<Input> {
        match question {
            Question::Client { conn, request, message }
                if Request::at_node(&message)
                    == (Request::SelfReport { with_condition: true, with_memory: true })
                    && let Some(refusals) = server.service.redis_refusals(server.now.mono, conn, request) =>
            {
                let mut report = self.node.self_report();
                report.redis_refusals = Some(refusals);
                server.reply(None, conn, request, &report.to_reply(true));
            }
            Question::Client { conn, request, message } => {
                match self.prepare_erasure(server, &Request::at_node(&message)) {
                    Ok(()) => return Some(Input::Client { conn, request, message }),
                    Err(error) => {
                        let text = format!("a node cannot list its data directory: {error}");
                        server.reply(None, conn, request, &ClientReply::Error(text));
                    }
                }
            }
            Question::Backup { conn, request, message } => {
                return Some(Input::Backup { conn, request, message });
            }
            Question::Access(asked) => {
                server.reply(None, asked.conn, asked.id, &self.node.answer_access(&asked));
            }
            Question::Process { conn, request } => {
                let (manager, manager_trouble) = self.links.manager();
                let figures = ProcessFigures { manager, manager_trouble, ..server.figures() };
                server.tell_figures(conn, request, figures, Some(&self.node));
            }
        }
        None
    }

    /// Does the process's part of an erasure request. Before the erasure begins, it tells the node about copied data
    /// that was set aside in its directory. Once the keys are gone, it removes their names from the recorded activity.
    fn prepare_erasure(&mut self, server: &mut Server, request: &Request<'_>) -> std::io::Result<()> {
        if let Request::Erasure(Ok(erasure::Request { ask: erasure::Ask::Rewrite { .. }, .. })) = request {
            server.forget_keys();
        }
        if matches!(request, Request::Erasure(Ok(request)) if request.first_part().is_some()) {
            self.node.set_foreign_directories(self.files.copies()?);
        }
        Ok(())
    }

    /// The input for an event of a link. An invalid frame closes the link.
    fn dialed(&mut self, server: &mut Server, conn: ConnId, event: Dialed) -> Result<Option<Input>, String> {
        let (net, now) = (&mut server.net, server.now.mono);
        let Some(line) = self.links.line(conn) else { return Ok(None) };
        Ok(match event {
            Dialed::Welcomed(welcome) => {
                let input = self.links.welcomed(net, now, self.node.identity(), (conn, welcome));
                if matches!(input, Some(Input::ManagerUp)) {
                    let (cluster_id, proof) = (welcome.cluster_id, net.proof(conn));
                    self.handle(server, Input::Access(NodeInput::Linked { conn, cluster_id, proof }))?;
                }
                input
            }
            Dialed::Frame(frame) if frame.kind == HISTORY && line == Line::Manager => {
                server.hear_history(conn, frame);
                None
            }
            Dialed::Frame(frame) => self.decode(conn, line, frame).map(Some).unwrap_or_else(|error| {
                net.reject(conn, &error);
                self.links.lost(conn, now, &error)
            }),
            Dialed::Closed(why) => self.links.lost(conn, now, &why),
        })
    }

    fn decode(&mut self, conn: ConnId, line: Line, frame: Frame) -> Result<Input, DecodeError> {
        let Frame { kind, request, body } = frame;
        Ok(match line {
            Line::Link(from, _) => {
                Input::PeerReply { from, request, message: PeerReply::decode(kind, body)? }
            }
            Line::Manager if self.node.takes_access(conn, kind) => {
                Input::Access(NodeInput::Manager { conn, message: ToNode::decode(kind, body)? })
            }
            Line::Manager => {
                let message = ManagerToNode::decode(kind, body)?;
                if matches!(message, ManagerToNode::Joined { .. }) {
                    self.managers.remember();
                }
                Input::Manager(message)
            }
        })
    }

    /// Feeds the node one input and executes its outputs in order.
    fn handle(&mut self, server: &mut Server, input: Input) -> Result<(), String> {
        let mut outputs = std::mem::take(&mut self.outputs);
        self.node.handle(server.now, input, &mut outputs);
        if !self.node.sampler().notes.is_empty() {
            server.record_notes(self.node.sampler());
        }
        for output in &outputs {
            self.carry_out(server, output)?;
        }
        outputs.clear();
        self.outputs = outputs;
        Ok(())
    }

    /// Executes an output. Takes a reference, because outputs are large and most are only encoded.
    fn carry_out(&mut self, server: &mut Server, output: &Output) -> Result<(), String> {
        let (net, links, now) = (&mut server.net, &mut self.links, server.now.mono);
        match output {
            Output::Reply { conn, request, message } => {
                server.reply(self.node.table().map(AsRef::as_ref), *conn, *request, message);
            }
            Output::Backup { conn, request, message } => drop(net.send(*conn, *request, message)),
            Output::Answers(answers) => self.answer(server, answers)?,
            Output::Reject { conn, error } => server.reject(*conn, error),
            Output::Close(conn) => server.close(*conn),
            Output::PeerReply { conn, request, message } => self.relays.send(net, *conn, *request, message),
            Output::Peer { to, lane, request, message, may_wait } => {
                self.inputs.extend(links.send(
                    net,
                    now,
                    Line::Link(*to, *lane),
                    (*request, message),
                    || message.ties(),
                    *may_wait,
                ));
            }
            Output::Connect { peer, lane, addr, is_brief } => {
                self.inputs.extend(links.connect(net, now, (*peer, *lane), addr, *is_brief));
            }
            Output::Disconnect { peer, lane } => {
                self.inputs.extend(links.disconnect(net, Line::Link(*peer, *lane)));
            }
            Output::Manager(message) => {
                self.inputs.extend(links.send(
                    net,
                    now,
                    Line::Manager,
                    (RequestId(0), message),
                    Vec::new,
                    false,
                ));
            }
            Output::ManagerIsSilent => self.inputs.extend(links.leave_manager(net, now)),
            Output::Access(output) => {
                server.carry_out_access(output.clone(), &self.node.admitting_list())?;
                if *output == access::Output::InForce {
                    self.introduce(server);
                }
            }
            Output::Disk(request) => {
                // Send the queued requests to the peers first, so that they can work while this process writes to its
                // disk.
                net.flush_questions();
                if let DiskRequest::Remove { files, .. } = request {
                    self.readers.forget(files);
                }
                server.submit(request.clone())?;
            }
            Output::Read(request) => {
                self.inputs.extend(self.readers.submit(request.clone()).map(Input::Read));
            }
            Output::Left => announce(&format_args!("{NAME}: has left the cluster: safe to stop")),
            Output::Page { request, page } => server.service.listed(now, *request, page.clone()),
            Output::Names { request, names } => server.service.named(now, *request, names),
            Output::Channels(events) => server.service.heard(events.clone()),
            Output::FailedOver { request, outcome } => server.service.failed_over(*request, outcome),
            Output::Flushed { request, outcome } => server.service.flushed(*request, *outcome),
            Output::Woken(waiters) => server.service.woken(waiters),
            Output::Reaped { .. } => {}
            Output::IdentityChanged => self.introduce(server),
            Output::Stopped => (self.taken, server.is_ended) = (None, true),
            Output::Taken(first) => {
                self.taken = Some(Taken { first: first.clone(), life: self.node.identity().incarnation });
                server.is_ended = true;
            }
            Output::Fatal(text) => return Err(text.clone()),
        }
        Ok(())
    }

    fn answer(&mut self, server: &mut Server, answers: &Answers) -> Result<(), String> {
        for answer in &answers.to {
            if Service::is_own(answer.conn) {
                self.carry_out(server, &answers.decoded(answer))?;
            } else {
                let [by, result] = answers.body(answer);
                server.service.auth().charge(server.now, answer.conn, result.len());
                server.net.send_with(answer.conn, (answer.kind, answer.request), |out| {
                    out.raw(by);
                    out.raw(result);
                });
            }
        }
        Ok(())
    }

    /// Starts answering handshakes once the node has joined, and has an id and an access list. Announces the node
    /// once it lets users in.
    fn introduce(&mut self, server: &mut Server) {
        let us = self.node.identity();
        let node = own_id(us);
        if node == NodeId(0) || self.node.access_list().is_awaited() {
            return;
        }
        server.net.set_identity(us);
        if !self.node.admitting_list().is_awaited() && !std::mem::replace(&mut self.is_announced, true) {
            let addr = self.settings.advertised(self.settings.listen);
            announce(&format_args!("{NAME}: node {node} of cluster {} ready on {addr}", us.cluster_id));
        }
    }
}

fn opened(server: &mut Server, conn: ConnId, hello: Hello) -> Option<Input> {
    match hello.role {
        Role::Client(_) => server.net.keep_packs_of(conn, DATA_REQUEST),
        Role::Peer(_) | Role::PeerBulk(_) => {}
        Role::Member(_) | Role::Applicant | Role::Manager => {
            server.reject(conn, &"a node has no members");
            return None;
        }
    }
    Some(Input::Opened { conn, sent_us: hello.sent_us })
}

/// Reopens a directory that this process has just closed. Reader threads may hold its lock a moment longer.
fn open_again(dir: &Path) -> Result<Files, String> {
    let until = std::time::Instant::now() + LET_GO_WITHIN;
    loop {
        match Files::open(dir) {
            Err(_) if std::time::Instant::now() < until => std::thread::sleep(Duration::from_millis(5)),
            opened => return opened,
        }
    }
}

/// Moves the files of a copied directory into a subdirectory, because the original node runs at `first`.
fn put_by(files: &mut Files, first: &str) -> Result<(), String> {
    let place = files
        .put_by()
        .map_err(|error| format!("the copy of a node's data cannot be moved aside: {error}"))?;
    log::error!(
        "this data directory is a copy of that of the node at {first}, which runs: what it holds was moved to {}, and \
         this process joins as a new node. Remove the copy if nothing in it is missed; gtstore-storage --dump DIR \
         prints it",
        place.display()
    );
    Ok(())
}
