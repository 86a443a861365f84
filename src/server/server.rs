//! What both servers have around their state machine: sockets, ports, disk, clock and signals. `turn` has the event
//! loop.

use super::activity::Activity;
use super::audit;
use super::certs::{self, Renewal};
use super::event::Event;
use super::files::{Files, ListFile};
use super::history::History;
use super::log_thread::LogThread;
use super::logging;
use super::operator::AuditReader;
use super::ports::Ports;
use super::ports::web::Web;
use super::process;
use super::settings::{Configured, Reloads, TlsSettings, Values, stray_variables, table};
use super::signals::StopSignals;
use crate::console::CANNOT_LISTEN;
use gtstore_access::{self as access, AccessList, Exposure};
use gtstore_engine::DiskRequest;
use gtstore_net::clock::{self, Clock};
use gtstore_net::platform::Platform;
use gtstore_net::sockets::{Net, NetEvent};
use gtstore_ports::gateway::Hosts;
use gtstore_ports::redis;
use gtstore_ports::service::Service;
use gtstore_protocol::histogram::Histogram;
use gtstore_protocol::limits::REDIS_CLIENTS_DEFAULT;
use gtstore_protocol::limits::activity::STALL_US;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::{Instant, Now, RequestId, WallMs};
use gtstore_protocol::wire::client::ProcessFigures;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// Time allowed at shutdown for work in flight.
const STOP_WITHIN: Duration = Duration::from_secs(5);
/// Time allowed at shutdown for sending the last replies.
const DRAIN_WITHIN: Duration = Duration::from_millis(500);
/// The interval at which the event loop logs its statistics at debug level, and summarizes repeated log lines.
const METER_EVERY: Duration = Duration::from_secs(10);
/// Time in which the loop normally reads the backlog of a stall.
const CATCH_UP: Duration = Duration::from_millis(500);
/// Minimum interval between stall warnings.
const STALL_TOLD_EVERY: Duration = Duration::from_secs(1);

/// Everything of a server process except its state machine, which is the node or the manager.
pub(super) struct Server {
    pub(super) net: Net,
    pub(super) service: Service,
    pub(super) ports: Ports,
    pub(super) history: History,
    pub(super) activity: Activity,
    /// When this turn began, or between turns when the last one ended.
    pub(super) now: Now,
    /// Events for the driver that do not come straight from a socket.
    pub(super) events: VecDeque<Event>,
    /// Whether the event loop exits after this turn.
    pub(super) is_ended: bool,
    /// The thread that reads the audit; `None` if this server keeps no audit.
    pub(super) audit_reader: Option<AuditReader>,
    exposure: Exposure,
    list_file: ListFile,
    renewal: Renewal,
    log: LogThread<Files>,
    clock: Clock,
    signals: StopSignals,
    /// The shutdown deadline, set by the first signal.
    stop_by: Option<Instant>,
    meter: Meter,
    lag: Lag,
    started: WallMs,
}

impl Server {
    /// Starts the threads and installs the signal handlers. `managers` are the addresses at which to renew the
    /// certificate, and `budget` is the memory that limits the number of clients.
    pub(super) fn start<S: Configured>(
        mut net: Net,
        (files, list_file): (Files, ListFile),
        (web, redis): (Option<Web>, Option<redis::Port>),
        (managers, budget): (Vec<String>, Budget),
        exposure: Exposure,
        reloads: &Reloads<S>,
    ) -> Result<Self, String> {
        let (ports, service) = Ports::start(&net, files.path(), S::SERVER, web, redis)?;
        let history = History::new(files.path());
        let renewal = Renewal::start(&net, managers)?;
        let log = LogThread::start(files, net.waker())
            .map_err(|error| format!("cannot start the log thread: {error}"))?;
        reloads.wake(&net);
        let signals = StopSignals::install(&mut net, reloads.takes_sighup())
            .map_err(|error| format!("cannot take signals over: {error}"))?;
        net.fit(process::allow_open_files(net.redis_clients_allowed()), budget);
        let mut clock = Clock::start();
        let now = clock.now();
        Ok(Self {
            audit_reader: AuditReader::start(net.waker())?,
            net,
            service,
            ports,
            history,
            activity: Activity::default(),
            exposure,
            list_file,
            now,
            events: VecDeque::new(),
            is_ended: false,
            renewal,
            log,
            clock,
            signals,
            stop_by: None,
            meter: Meter::default(),
            lag: Lag::default(),
            started: now.wall,
        })
    }

    /// Waits for events or the deadline, and begins a turn. Appends the sockets' events to `heard`, and queues others.
    pub(super) fn wait(
        &mut self,
        deadline: Option<Instant>,
        heard: &mut Vec<NetEvent>,
    ) -> Result<(), String> {
        let (since, due) = (self.now.mono, deadline.into_iter().chain(self.stop_by).min());
        let timeout = due.map(|due| Duration::from_micros(due.micros_since(since)));
        self.net.poll(timeout, heard).map_err(|error| format!("cannot poll sockets: {error}"))?;
        self.now = self.clock.now();
        let now = self.now.mono;
        self.meter.begin(now);
        if due.is_some_and(|due| now.micros_since(due.max(since)) > STALL_US) {
            self.lag.note(now, now.micros_since(since));
        }
        self.take_disk_events()?;
        self.meter.events += (heard.iter().map(NetEvent::weight).sum::<usize>() + self.events.len()) as u64;
        self.events.extend(self.list_file.outcome().map(Event::Stored));
        if heard.iter().any(|event| matches!(event, NetEvent::Woken)) && self.signals.take() {
            self.events.push_back(Event::Stop);
        }
        if self.stop_by.is_some_and(|by| by <= now) {
            log::warn!("requests in flight were not finished within {} s", STOP_WITHIN.as_secs());
            self.is_ended = true;
        }
        Ok(())
    }

    /// Upper bound, in microseconds, on how long this turn's events waited because the process was stalled; otherwise
    /// 0.
    pub(super) fn lag_us(&self) -> u64 {
        self.lag.us(self.now.mono)
    }

    /// How long this turn has taken so far.
    pub(super) fn turn_us(&mut self) -> u64 {
        self.clock.now().mono.micros_since(self.now.mono)
    }

    /// Starts the shutdown deadline for work in flight.
    pub(super) fn end_soon(&mut self) {
        if self.stop_by.is_none() {
            log::info!("stopping: finishing the requests in flight");
            self.stop_by = Some(self.now.mono.after(STOP_WITHIN));
        }
    }

    /// Puts an access list in force: at the start, and after each change.
    ///
    /// # Errors
    /// The list would open this server to other machines, so the server must stop.
    pub(super) fn set_list(&mut self, list: &Arc<AccessList>) -> Result<(), String> {
        self.exposure.check(list)?;
        let is_exposed = self.exposure.is_exposed(list.mode);
        self.call(|service, cx| service.set_list(cx, Arc::clone(list), is_exposed));
        self.renewal.hear(&mut self.net, list);
        Ok(())
    }

    /// Executes an output of the access-control state machine. `list` is its current access list. A closed connection
    /// is not an error.
    pub(super) fn carry_out_access(
        &mut self,
        output: access::Output,
        list: &Arc<AccessList>,
    ) -> Result<(), String> {
        use access::Output;
        let net = &mut self.net;
        match output {
            Output::Store(list) => self.list_file.store(list),
            Output::InForce => self.set_list(list)?,
            Output::Manager { conn, message } => drop(net.send(conn, RequestId(0), &message)),
            Output::Node { conn, message } => drop(net.send(conn, RequestId(0), &message)),
            Output::Applicant { conn, request, message } => drop(net.send(conn, request, &message)),
            Output::Sign { conn, grant, public_key, at } => {
                let outcome = certs::sign(net.tls(), &grant, &public_key, at);
                self.events.push_back(Event::Signed { conn, outcome });
            }
            Output::Audit(entry) => audit::record(entry),
        }
        Ok(())
    }

    /// Applies reloaded host names: those that the certificate should contain, and those that HTTP accepts as `Host`.
    pub(super) fn set_hosts(&mut self, settings: &TlsSettings, hosts: Hosts) {
        self.net.tls().into_iter().for_each(|tls| settings.want_hosts(tls));
        self.service.set_hosts(hosts);
    }

    /// Takes the addresses of a new group of managers, for HTTP and for renewals.
    pub(super) fn set_managers(&mut self, addrs: &[String]) {
        self.service.set_managers(addrs);
        self.renewal.set_managers(addrs);
    }

    /// The process's metrics.
    pub(super) fn figures(&self) -> ProcessFigures {
        let (open_files, open_files_max) = process::open_files();
        ProcessFigures { open_files, open_files_max, ..self.quick_figures() }
    }

    /// The process's metrics without the number of open files, which is slow to count.
    pub(super) fn quick_figures(&self) -> ProcessFigures {
        let traffic = self.net.traffic();
        ProcessFigures {
            started: self.started,
            cpu_us: clock::process_cpu_us(),
            resident_bytes: process::resident_bytes(),
            native_connections: traffic.native_connections as u64,
            http_connections: traffic.http_connections as u64,
            events: self.meter.events,
            stalls: self.meter.stalls,
            received_bytes: traffic.received_bytes,
            sent_bytes: traffic.sent_bytes,
            queued_bytes: traffic.queued_bytes as u64,
            turns: self.meter.turn_times.clone(),
            syncs: self.log.syncs(),
            ..ProcessFigures::default()
        }
    }

    /// Hands a request to the disk. It may be written inline, and is then reported in this turn.
    pub(super) fn submit(&mut self, request: DiskRequest) -> Result<(), String> {
        self.log.submit(request)?;
        self.take_disk_events()
    }

    fn take_disk_events(&mut self) -> Result<(), String> {
        self.log.take_events(|event| self.events.push_back(Event::Disk(event)))
    }

    /// Whether the disk has failed, so that unsynced data may be lost.
    pub(super) fn has_lost_disk(&self) -> bool {
        self.log.has_failed()
    }

    /// Remembers the Redis command that has run longest in this turn, in case the turn is a stall. Call this before the
    /// replies are queued, because a session may end then.
    #[inline]
    pub(super) fn note_longest_command(&mut self, node: Option<&gtstore_node::Node>) {
        self.meter.longest = node.and_then(|node| self.service.longest_command(self.meter.began, node));
    }

    /// Flushes the sockets, which ends the turn.
    pub(super) fn flush(&mut self) {
        self.net.flush();
        self.now = self.clock.now();
        let took_us = self.meter.end(self.now.mono);
        if took_us > STALL_US {
            self.lag.note(self.now.mono, took_us);
        }
    }

    /// Sends the last replies and syncs everything written.
    pub(super) fn finish(mut self) -> Result<(), String> {
        let until = self.clock.now().mono.after(DRAIN_WITHIN);
        while self.net.has_queued() && self.clock.now().mono < until {
            let polled = self.net.poll(Some(Duration::from_millis(10)), &mut Vec::new());
            polled.map_err(|error| format!("cannot poll sockets: {error}"))?;
            self.net.flush();
        }
        // Wait for a pending write of the access list first, while the log thread still holds the directory's lock.
        drop(self.list_file);
        self.log.finish()
    }
}

/// The length of the event loop's last stall, kept while requests that arrived during it may still be unread. It bounds
/// the age of requests that carry no send time, such as those over HTTP.
#[derive(Default)]
struct Lag {
    until: Instant,
    /// Upper bound on `until`, however slowly the loop runs.
    at_last: Instant,
    us: u64,
}

impl Lag {
    fn note(&mut self, now: Instant, us: u64) {
        if us >= self.us(now) {
            (self.us, self.until) = (us, now.after(CATCH_UP));
            self.at_last = self.until.after(Duration::from_micros(us));
        } else {
            // The loop reads no backlog during a further, shorter stall, so remember the first stall for that much
            // longer.
            self.until = self.until.after(Duration::from_micros(us)).min(self.at_last);
        }
    }

    fn us(&self, now: Instant) -> u64 {
        if now < self.until { self.us } else { 0 }
    }
}

/// How long the loop's turns take, from being woken to having sent everything.
#[derive(Default)]
struct Meter {
    began: Instant,
    told: Instant,
    turns: u64,
    busy_us: u64,
    slowest_us: u64,
    /// Turns that took over a millisecond.
    over_1_ms: u64,
    /// Turns that took over [`STALL_US`], since the start, and how many of them have been logged.
    stalls: u64,
    stalls_told: u64,
    stall_told: Option<Instant>,
    /// Whether the latest warning has named a command. One that has not is no reason to leave out one that does.
    has_told_command: bool,
    /// The Redis command that has run longest in this turn, if one has run long: its microseconds and its description.
    longest: Option<(u64, String)>,
    /// Socket and disk events since the start.
    events: u64,
    /// Durations of all turns since the start.
    turn_times: Histogram,
}

impl Meter {
    fn begin(&mut self, now: Instant) {
        self.began = now;
    }

    /// Returns how long the turn took.
    fn end(&mut self, now: Instant) -> u64 {
        let took_us = now.micros_since(self.began);
        self.turns += 1;
        self.turn_times.note(took_us);
        self.busy_us += took_us;
        self.slowest_us = self.slowest_us.max(took_us);
        self.over_1_ms += u64::from(took_us > 1_000);
        if took_us > STALL_US {
            self.stalled(now, took_us);
        }
        if now >= self.told.after(METER_EVERY) {
            logging::sum_up_repeats();
            log::debug!(
                "loop: {} turns, busy {} ms, slowest {} us, {} over 1 ms; {} stalls since the start",
                self.turns,
                self.busy_us / 1000,
                self.slowest_us,
                self.over_1_ms,
                self.stalls
            );
            let Self { stalls, stalls_told, stall_told, events, .. } = *self;
            let turn_times = std::mem::take(&mut self.turn_times);
            *self =
                Self { told: now, stalls, stalls_told, stall_told, events, turn_times, ..Self::default() };
        }
        took_us
    }

    /// Counts a stall, and logs it unless one was logged just now.
    fn stalled(&mut self, now: Instant, took_us: u64) {
        self.stalls += 1;
        // A command that has taken only a small part of the turn is not its cause.
        let command = self.longest.take().filter(|&(us, _)| us >= took_us / 4);
        let is_news = command.is_some() && !self.has_told_command;
        if !is_news && self.stall_told.is_some_and(|told| now < told.after(STALL_TOLD_EVERY)) {
            return;
        }
        self.has_told_command = command.is_some();
        let cause = match command {
            Some((us, command)) => format!("{} ms of it went to {command}", us / 1000),
            None => "is the machine overloaded, or its disk?".to_owned(),
        };
        log::warn!(
            "the event loop was stalled for {} ms, which delayed every request ({} times since the last report, \
             {} in all); {cause}",
            took_us / 1000,
            self.stalls - self.stalls_told,
            self.stalls
        );
        self.stall_told = Some(now);
        self.stalls_told = self.stalls;
    }
}

/// Runs a server's process: `serve`, with logging and reloads around it. Returns the exit code.
pub(super) fn main<S: Configured>(
    values: Values,
    serve: impl FnOnce(&Reloads<S>) -> Result<(), String>,
) -> ExitCode {
    // Raise the open-file limit before any thread starts, when growing the kernel's descriptor table is cheapest.
    process::allow_open_files(REDIS_CLIENTS_DEFAULT);
    let outcome = logging::start(values.text(&table::LOG_LEVEL).as_deref()).and_then(|()| {
        for warning in stray_variables(Some(S::SERVER)) {
            log::warn!("{warning}");
        }
        if Platform::current() == Platform::Portable {
            log::warn!(
                "this server runs without the system calls of Linux, which is meant for development: it cannot \
                 measure its memory or set disk space aside, and every crash counts as a power loss"
            );
        }
        serve(&Reloads::start(values)?)
    });
    audit::finish();
    logging::exit(S::SERVER.name(), outcome)
}

/// Creates a [`Net`] that listens on `addr`, with TLS if it is asked for, and returns it with the bound address.
pub(super) fn listen(addr: SocketAddr, tls: &TlsSettings) -> Result<(Net, SocketAddr), String> {
    let mut net = Net::new().map_err(|error| format!("cannot poll sockets: {error}"))?;
    if let Some(tls) = tls.load()? {
        net.set_tls(tls);
    }
    let bound = net.listen(addr).map_err(|error| {
        format!(
            "{CANNOT_LISTEN} on {addr}: {error}. \
             Choose another address with --listen HOST:PORT; port 0 picks a free one"
        )
    })?;
    Ok((net, bound))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_found_after_standing_still_may_have_waited_as_long() {
        let (mut lag, at) = (Lag::default(), |ms| Instant(0).after_ms(ms));
        assert_eq!(lag.us(at(0)), 0);
        lag.note(at(5000), 4_000_000);
        lag.note(at(5100), 100_000);
        assert_eq!((lag.us(at(5100)), lag.us(at(5599)), lag.us(at(5600))), (4_000_000, 4_000_000, 0));
        lag.note(at(9000), 200_000);
        assert_eq!(lag.us(at(9000)), 200_000);
        lag.note(at(9010), 2_000_000);
        for turn in 1..30 {
            lag.note(at(9010 + 110 * turn), 110_000);
        }
        assert_eq!(lag.us(at(12_200)), 110_000, "it is slow, and does not stand still");
    }

    #[test]
    fn every_stall_is_counted_and_at_most_one_a_second_told() {
        let mut meter = Meter::default();
        let (mut now, mut told) = (Instant(0), 0);
        for _ in 0..100 {
            meter.begin(now);
            now = now.after(Duration::from_millis(150));
            let before = meter.stalls_told;
            meter.end(now);
            told += u64::from(meter.stalls_told > before);
            // A turn just below the stall threshold.
            meter.begin(now);
            meter.end(now.after(Duration::from_millis(99)));
        }
        assert_eq!(meter.stalls, 100);
        assert!((10..=16).contains(&told), "{told} in 15 seconds");
    }
}
