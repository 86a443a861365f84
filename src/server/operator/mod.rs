//! Answers an operator's requests about this process: its release, its diagnostics, and pages of its audit.

mod audit_pages;
mod audit_search;

pub(crate) use audit_pages::AuditReader;

use crate::event::Event;
use crate::server::Server;
use crate::{logging, settings};
use audit_pages::{Done, Job};
use gtstore_access::admin::{AccessReply, Refusal};
use gtstore_access::search::Search;
use gtstore_manager::io::Finish;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, NodeId, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::operator::{Diagnostics, Kept, OperatorReply, OperatorRequest, Release};
use std::env::consts::{ARCH, OS};

impl Server {
    /// Handles an authorized operator request. Returns an event if the node or manager must answer it.
    pub(crate) fn on_operator(&mut self, conn: ConnId, frame: Frame) -> Option<Event> {
        let Frame { kind, request, body } = frame;
        let reply =
            match OperatorRequest::decode(kind, body).inspect_err(|error| self.reject(conn, error)).ok()? {
                OperatorRequest::FinishUpgrade { level, kept } => {
                    let finish = Finish { level, keeps_durability: kept == Some(Kept::Durability) };
                    return Some(Event::FinishUpgrade { conn, request, finish });
                }
                OperatorRequest::DatabaseOptions => return Some(Event::DatabaseOptions { conn, request }),
                OperatorRequest::RoundTrips => return Some(Event::RoundTrips { conn, request }),
                OperatorRequest::Activity(ask) => return Some(Event::Activity((conn, request), ask)),
                OperatorRequest::Release => Ok(OperatorReply::Release(Release {
                    version: env!("CARGO_PKG_VERSION").to_owned(),
                    level_max: Level::NEWEST,
                    level: self.net.level(),
                })),
                OperatorRequest::Diagnostics => Ok(OperatorReply::Diagnostics(Diagnostics {
                    platform: platform(),
                    settings: settings::in_force(),
                    warnings: logging::warnings(),
                })),
                OperatorRequest::Survivor => Ok(OperatorReply::Survivor(self.net.survivor().to_owned())),
                OperatorRequest::Audit { trail, since, after } => {
                    Err(self.read_audit((conn, request), Job::Page((trail, since, after))).err()?)
                }
            };
        self.tell_operator((conn, request), reply);
        None
    }

    /// Answers [`Event::RoundTrips`].
    pub(crate) fn tell_round_trips(&mut self, requester: (ConnId, RequestId), peers: Vec<(NodeId, u32)>) {
        self.tell_operator(requester, Ok(OperatorReply::RoundTrips(peers)));
    }

    /// Sends the pages of the audit that have been read since the last call.
    pub(crate) fn send_audit_pages(&mut self) {
        let unreadable = |error| format!("its audit cannot be read: {error}");
        while let Some((requester, done)) = self.audit_reader.as_ref().and_then(AuditReader::finished) {
            match done {
                Done::Page(page) => {
                    self.tell_operator(requester, page.map(OperatorReply::Audit).map_err(unreadable));
                }
                Done::Search(found) => {
                    self.tell_found(requester, found.map(AccessReply::Audit).map_err(unreadable));
                }
            }
        }
    }

    /// Starts a search of the audit that a client or the HTTP gateway has requested.
    pub(crate) fn search_audit(&mut self, requester: (ConnId, RequestId), search: Search) {
        if let Err(why) = self.read_audit(requester, Job::Search(search)) {
            self.tell_found(requester, Err(why));
        }
    }

    /// Gives a job to the thread that reads the audit.
    fn read_audit(&self, requester: (ConnId, RequestId), job: Job) -> Result<(), String> {
        match self.audit_reader.as_ref().map(|reader| reader.begin(requester, job)) {
            Some(true) => Ok(()),
            Some(false) => Err("too many requests for its audit are waiting; try again".to_owned()),
            None => Err("it keeps no audit, because it runs without --tls".to_owned()),
        }
    }

    fn tell_found(&mut self, (conn, request): (ConnId, RequestId), reply: Result<AccessReply, String>) {
        let reply = reply.unwrap_or_else(|why| AccessReply::Refused(Refusal::Failed(why)));
        self.reply(None, conn, request, &reply.message());
    }

    /// Sends a reply or an error to an operator. A closed connection is ignored.
    pub(crate) fn tell_operator(
        &mut self,
        (conn, request): (ConnId, RequestId),
        reply: Result<OperatorReply, String>,
    ) {
        match reply {
            Ok(reply) => self.net.send(conn, request, &reply),
            Err(text) => self.net.send(conn, request, &ClientReply::Error(text)),
        };
    }
}

fn platform() -> String {
    let kernel = gtstore_net::platform::kernel_release();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!("{OS} {kernel}, {ARCH}, {cores} cores")
}
