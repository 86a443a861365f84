//! Runs the [`Recorder`] of the web console's history in either server. `files` stores the history on disk.

mod files;

use crate::limits::HISTORY_QUEUED_BYTES_MAX;
use crate::server::Server;
use crate::turn::Driver;
use files::Files;
use gtstore_access::audit::{Entry, Trail};
use gtstore_node::Node;
use gtstore_ports::history::entry::{HistoryMessage, Intent};
use gtstore_ports::history::{Post, Reading, Recorder, ServerState, SharedStore};
use gtstore_ports::service::Service;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, Instant, RequestId, Room, WallMs};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::frame::Frame;
use std::cell::RefCell;
use std::path::{Path, PathBuf};

/// The history's directory in the data directory.
pub(crate) const DIRECTORY: &str = "history";

thread_local! {
    /// The users' cluster changes that were audited in this turn. They are kept in a thread-local because the audit is
    /// called through a plain function, which has no access to the server.
    static INTENTS: RefCell<Vec<Intent>> = const { RefCell::new(Vec::new()) };
}

/// Queues an audit entry for the history if it records a user's change to the cluster.
pub(crate) fn note(entry: &Entry) {
    // A user name in parentheses stands for a server or an anonymous client.
    if let Some(user) =
        entry.user.as_ref().filter(|user| entry.trail == Trail::Cluster && !user.starts_with('('))
    {
        let intent =
            Intent { user: user.clone(), action: entry.action.to_owned(), detail: entry.detail.clone() };
        INTENTS.with_borrow_mut(|intents| intents.push(intent));
    }
}

pub(crate) struct History {
    directory: PathBuf,
    /// This server's address if it is a manager; otherwise empty.
    pub(crate) addr: String,
    /// Reads and writes of native clients since the start.
    pub(crate) native_requests: u64,
    /// The recorder and its files; `None` until the server has a cluster table.
    running: Option<Box<(Recorder, Files)>>,
}

impl History {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self { directory: data_dir.join(DIRECTORY), addr: String::new(), native_requests: 0, running: None }
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.running.as_ref().map(|running| running.0.deadline())
    }
}

impl Server {
    /// Handles a history message from another server. A malformed one is logged, and does not close the connection.
    pub(crate) fn hear_history(&mut self, conn: ConnId, frame: Frame) {
        match (HistoryMessage::decode(frame.kind, frame.body), &mut self.history.running) {
            (Ok(message), Some(running)) => running.0.hear(self.now, conn, message),
            (Ok(_), None) => {}
            (Err(error), _) => log::warn!("a message of the history cannot be read: {error}"),
        }
    }

    /// Runs the history's periodic work: samples the server's state, sends entries to other servers, and saves them.
    pub(crate) fn keep_history(&mut self, driver: &impl Driver) {
        let now = self.now;
        for intent in INTENTS.take() {
            self.history.running.iter_mut().for_each(|running| running.0.intend(now.mono, intent.clone()));
        }
        if self.history.deadline().is_some_and(|due| now.mono < due) {
            return;
        }
        let mut running = self.history.running.take();
        if running.as_ref().is_none_or(|running| running.0.wants_look(now.mono)) {
            running = driver.server_state(now).map(|server_state| {
                let running =
                    running.take().filter(|running| running.0.cluster() == server_state.table.cluster_id);
                let mut running = running.unwrap_or_else(|| self.start_history(&server_state));
                self.look(&mut running, server_state, driver.node());
                running
            });
        }
        if let Some((recorder, files)) = running.as_deref_mut() {
            for (conn, message) in
                recorder.letters(now, |conn| self.net.queued(conn) < HISTORY_QUEUED_BYTES_MAX)
            {
                if !self.net.send(conn, RequestId(0), &message) {
                    recorder.forget(conn);
                }
            }
            files.append(recorder.take_unsaved());
        }
        self.history.running = running;
    }

    fn start_history(&mut self, server_state: &ServerState<'_>) -> Box<(Recorder, Files)> {
        let (store, cluster) = (SharedStore::default(), server_state.table.cluster_id);
        self.service.set_history(&store);
        let files = Files::start(self.history.directory.clone(), cluster, &store, self.now);
        Box::new((Recorder::new(cluster, store, &self.history.addr, self.now.mono), files))
    }

    fn look(
        &mut self,
        (recorder, files): &mut (Recorder, Files),
        mut server_state: ServerState<'_>,
        node: Option<&Node>,
    ) {
        if server_state.table.level < Level::TEN {
            server_state.managers.clear();
        }
        files.has_room = server_state.status.as_ref().is_none_or(|status| !status.held_up);
        if let (Post::Node(id), Some(node)) = (server_state.post, node) {
            let own = server_state.status.iter().flat_map(|status| &status.nodes).find(|row| row.node == id);
            let vitals = own.map(|row| row.vitals).unwrap_or_default();
            files.has_room = vitals.room == Room::Enough;
            recorder.measure(self.now, id, || Reading {
                at: self.now.mono,
                work: node.statistics(WallMs(u64::MAX)).work,
                node: node.metrics(),
                hint_bytes: vitals.hint_bytes,
                process: self.quick_figures(),
                ports: self.service.port_counts(self.history.native_requests),
            });
        }
        self.service.take_verdict().into_iter().for_each(|verdict| recorder.judge(verdict));
        recorder.note_returned(self.service.take_returned());
        recorder.look(self.now, server_state);
        self.service.set_masters(recorder.masters());
        if recorder.wants_verdict(self.now.mono) {
            self.follow_certificate();
            self.call(Service::check_health);
        }
    }
}
