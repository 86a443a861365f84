//! Executes the state machines' outputs: messages, dials and disk requests.

use super::access::ADMINISTRATOR;
use super::{OPERATOR, World};
use crate::process::{LinkKey, ProcId};
use gtstore_access::admin::AccessReply;
use gtstore_manager as manager;
use gtstore_node as node;
use gtstore_ports::service::Service;
use gtstore_protocol::client;
use gtstore_protocol::types::RequestId;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest};
use gtstore_protocol::wire::peer::PeerReply;

impl World {
    pub(super) fn carry_out_node(&mut self, proc: ProcId, output: node::io::Output) {
        use node::io::Output;
        match output {
            Output::Reply { conn, request, message } if Service::is_own(conn) => {
                self.call_service(proc, |service, cx| service.told(cx, conn, request, &message));
            }
            Output::Page { request, page } => {
                self.use_ports(proc).into_iter().for_each(|ports| ports.pages += 1);
                self.call_service(proc, |service, cx| service.listed(cx.now.mono, request, page));
            }
            Output::Names { request, names } => {
                self.call_service(proc, |service, cx| service.named(cx.now.mono, request, &names));
            }
            Output::Channels(events) => _ = self.call_service(proc, |service, _| service.heard(events)),
            Output::Woken(waiters) => _ = self.call_service(proc, |service, _| service.woken(&waiters)),
            Output::FailedOver { request, outcome } => {
                self.call_service(proc, |service, _| service.failed_over(request, &outcome));
            }
            Output::Flushed { request, outcome } => {
                self.call_service(proc, |service, _| service.flushed(request, outcome));
            }
            Output::Backup { request, message, .. } => self.told_backup.push((request, message)),
            Output::Reply { conn, message, .. } if self.sockets.get(conn).is_some() => {
                self.reply_to_socket(conn, message);
            }
            Output::Reply { conn, request, message } => {
                if let ClientReply::Data(reply) = &message {
                    self.audit(proc, reply);
                }
                self.send(conn.0, true, request, &message);
            }
            Output::PeerReply { conn, request, message } => {
                if let PeerReply::Forwarded(reply) = &message {
                    self.audit(proc, reply);
                }
                self.send(conn.0, true, request, &message);
            }
            // `may_wait` is ignored, since the simulated network may delay any message.
            Output::Peer { to, lane, request, message, may_wait: _ } => {
                self.notice_request(proc, &message);
                self.note_write(&message);
                let link = LinkKey::Peer(to, lane);
                if let Some(conn) = self.conn_of(proc, link) {
                    self.send(conn, false, request, &message);
                }
            }
            Output::Answers(answers) => {
                answers.to.iter().for_each(|answer| self.carry_out_node(proc, answers.decoded(answer)));
            }
            Output::Reject { error, .. } => self.fatal.push(format!("a request was not understood: {error}")),
            Output::Close(conn) if self.conns.get(&conn.0).is_some_and(|conn| conn.open) => {
                self.break_conn(conn.0, 0);
            }
            Output::Close(_) => {}
            Output::Connect { peer, lane, addr, .. } => {
                self.want_link(proc, LinkKey::Peer(peer, lane), &addr);
            }
            Output::Disconnect { peer, lane } => self.drop_link(proc, LinkKey::Peer(peer, lane)),
            Output::Manager(message) => {
                if let Some(conn) = self.conn_of(proc, LinkKey::Manager) {
                    self.send(conn, false, RequestId(0), &message);
                }
            }
            Output::Disk(request) => {
                self.notice_table(&request);
                self.queue_disk(proc, request);
            }
            Output::Read(request) => self.order_read(proc, request),
            Output::Reaped { at, key, context, left } => {
                let name = self.name_of(proc).to_owned();
                self.note(|| format!("{name} lets {key:?} of {at:?} go: {context:?}, left {left:?}"));
                self.notice_reaping(proc);
                self.seen.note_reaped(self.now_us, (at.0, key), context, left);
            }
            Output::Access(output) => self.carry_out_access(proc, output),
            Output::ManagerIsSilent => self.leave_manager(proc),
            Output::IdentityChanged => {}
            Output::Left => self.end_for_good(proc),
            Output::Stopped => self.stopped_in_order(proc),
            Output::Taken(_) => self.turned_away(proc),
            // A node that exits because it was started from a clone of a running machine is given an empty directory,
            // as an operator would do. An original that its clone has displaced while it was silent is restarted.
            Output::Fatal(text) if self.images.contains_key(&proc) && text.contains("--data-dir") => {
                self.turned_away(proc);
            }
            Output::Fatal(text) if self.images.contains_key(&proc) && text.contains("another process") => {
                self.stopped(proc);
            }
            // The node has just learned that it left or was evicted while unreachable.
            Output::Fatal(_) if self.node_id(proc).is_some_and(|node| self.is_no_member(node)) => {
                self.end_for_good(proc);
            }
            Output::Fatal(text) => {
                self.fatal.push(format!("{}: {text}", self.procs[proc.0].name));
                self.crash(proc, false);
            }
        }
    }

    pub(super) fn carry_out_manager(&mut self, proc: ProcId, output: manager::io::Output) {
        use manager::io::Output;
        match output {
            Output::Reply { conn: ADMINISTRATOR, request, message } => {
                self.told_admin.extend(AccessReply::of(&message).map(|reply| (request, reply)));
            }
            Output::Reply { conn, message, .. } if conn == OPERATOR => {
                self.note(|| format!("operator is told {message:?}"));
            }
            Output::Reply { conn, request, message } => self.send(conn.0, true, request, &message),
            Output::Node { conn, message } => self.send(conn.0, true, RequestId(0), &message),
            Output::Disk(request) => self.queue_disk(proc, request),
            Output::Access(output) => self.carry_out_access(proc, output),
            Output::Stopped => self.crash(proc, false),
        }
    }

    pub(super) fn carry_out_client(&mut self, proc: ProcId, output: client::Output) {
        use client::Output;
        match output {
            Output::Dial { server, addr, .. } => self.want_link(proc, LinkKey::Server(server.0), &addr),
            Output::Hangup { server } => self.drop_link(proc, LinkKey::Server(server.0)),
            Output::Send { server, request, message } => {
                if let ClientRequest::Data { request: data, .. } = &message {
                    self.notice_write(data);
                }
                if let Some(conn) = self.conn_of(proc, LinkKey::Server(server.0)) {
                    self.send(conn, false, request, &message);
                }
            }
            Output::Done { call, outcome } => self.done.push((proc, call, outcome)),
        }
    }
}
