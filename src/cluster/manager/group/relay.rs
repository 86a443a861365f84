//! Clients' requests at a group member. A standby relays them to the acting manager, so that a client may use any
//! manager's address.
//!
//! ```text
//! held --an acting manager is heard--> sent --its reply--> answered
//!   |                                    '--it stops acting--> the client's connection is closed: outcome unknown
//!   '--no majority, or no takeover in time--> refused: nothing was changed
//! ```
//! If the acting manager stops, a read-only request is held again, and its connection stays open. Contact requests are
//! answered at once, so that clients find the nodes without a majority of managers.

use super::GroupMember;
use super::io::Output;
use super::messages::{GroupMessage, Heartbeat, Packed, Relayed, Sender, Stance};
use super::record::Ballot;
use crate::limits::{QUEUED_CHANGES_MAX, RELAY_DELAY_MS, RELAY_HEARD_MS, RELAY_HOLD_MS, STANDBY_LIST_MS};
use crate::{Manager, io};
use gtstore_access::admin::{AccessReply, AccessRequest, Refusal};
use gtstore_access::audit::Entry;
use gtstore_access::certs::Issuer;
use gtstore_access::{self as access, Asked, Line, ManagerInput, Principal, Requester, Version, names};
use gtstore_protocol::clock::HybridClock;
use gtstore_protocol::ring::{ChangeError, Table};
use gtstore_protocol::types::{ConnId, Instant, Now, RequestId};
use gtstore_protocol::wire::client::v1::{NO_MAJORITY, TAKING_OVER};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, ClusterStatus, ContactInfo};
use gtstore_protocol::wire::{client_table, encode_table};
use std::collections::BTreeMap;

/// The requests that wait at a standby.
#[derive(Debug, Default)]
pub(super) struct Relay {
    waiting: BTreeMap<RequestId, Waiting>,
    last_id: u64,
    contacts: u32,
    clock: HybridClock,
    /// Until when the access list counts as current, if no acting manager is heard any more.
    list_trusted_until: Instant,
}

#[derive(Debug)]
struct Waiting {
    question: Question,
    /// The request is not relayed before this time; see [`RELAY_DELAY_MS`].
    not_before: Option<Instant>,
    until: Instant,
    /// The connection on which the request was relayed, and the ballot of the manager at its other end.
    sent: Option<(ConnId, Ballot)>,
}

/// A client's request.
#[derive(Debug)]
pub(super) struct Question {
    pub(super) conn: ConnId,
    pub(super) id: RequestId,
    pub(super) subject: Subject,
    /// The version of the access list against which an authenticator has checked the request.
    pub(super) judged_by: Version,
}

#[derive(Debug)]
pub(super) enum Subject {
    Plain(Box<ClientRequest>),
    Access(Box<Asked>),
}

impl Relay {
    /// Releases the held requests whose delay is over. This happens only on a tick, which comes after everything that
    /// the event loop has read from the sockets, so a closed client connection has been noticed by then.
    pub(super) fn tick(&mut self, now: Instant) {
        for waiting in self.waiting.values_mut() {
            waiting.not_before.take_if(|at| *at <= now);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.values().filter_map(|waiting| waiting.not_before).min()
    }

    /// Checks that the waiting requests are within their cap.
    pub(super) fn check_cap(&self) -> Result<(), String> {
        let count = self.waiting.len();
        if count > QUEUED_CHANGES_MAX {
            return Err(format!("{count} requests wait to be relayed, but the cap is {QUEUED_CHANGES_MAX}"));
        }
        Ok(())
    }

    pub(super) fn forget(&mut self, conn: ConnId) {
        self.waiting.retain(|_, waiting| waiting.question.conn != conn);
    }
}

impl Subject {
    fn only_reads(&self) -> bool {
        matches!(self, Self::Plain(it) if matches!(**it, ClientRequest::Status | ClientRequest::Table { .. }))
    }

    fn relayed(&self) -> Option<Relayed> {
        let sender = |caller: &Requester| Sender {
            user: caller.principal.user().map(|user| user.id),
            has_shown_password: caller.proved_by == "password",
            peer: caller.line.peer.to_string(),
            is_encrypted: caller.line.is_encrypted,
        };
        Some(match self {
            Self::Plain(request) => Relayed::Plain(Packed::of(&**request)),
            Self::Access(asked) => Relayed::Access {
                request: Box::new(asked.request.clone().ok()?),
                sender: asked.caller.as_ref().map(sender),
            },
        })
    }
}

impl GroupMember {
    /// Answers a request, passes it to the manager logic if this member is the leader, or holds it to relay it to the
    /// leader.
    pub(super) fn ask(&mut self, now: Now, question: Question, out: &mut Vec<Output>) {
        let (conn, request, is_relayed) = (question.conn, question.id, self.paxos.links.has(question.conn));
        if let Some(reply) = self.own_answer(now, &question.subject, out) {
            self.reply(&question, reply, out);
        } else if let Some(acting) = &mut self.acting {
            acting.served.extend((!is_relayed && Some(conn) != self.options.gateway).then_some(conn));
            let input = match question.subject {
                Subject::Plain(message) => io::Input::Client { conn, request, message: *message },
                Subject::Access(asked) => io::Input::Access(ManagerInput::Asked(asked)),
            };
            self.feed(now, input, out);
        } else if is_relayed || self.relay.waiting.len() >= QUEUED_CHANGES_MAX {
            self.decline(now, &question, out);
        } else {
            self.relay.last_id += 1;
            let not_before = (!question.subject.only_reads()).then(|| now.mono.after_ms(RELAY_DELAY_MS));
            let waiting =
                Waiting { question, not_before, until: now.mono.after_ms(RELAY_HOLD_MS), sent: None };
            self.relay.waiting.insert(RequestId(self.relay.last_id), waiting);
        }
    }

    /// Like [`ask`](Self::ask), for a request that has been held or relayed. Its user may have lost a right since. So
    /// it is declined if the access list has changed, and the client's retry is checked by an authenticator again.
    pub(super) fn ask_if_current(&mut self, now: Now, question: Question, out: &mut Vec<Output>) {
        match question.judged_by == self.list.version || question.subject.only_reads() {
            true => self.ask(now, question, out),
            false => self.decline(now, &question, out),
        }
    }

    /// The request that a standby has relayed; `None` if it is malformed.
    pub(super) fn unwrap_relayed(
        &self,
        (conn, id): (ConnId, RequestId),
        judged_by: Version,
        relayed: Relayed,
        issuer: Option<Issuer>,
    ) -> Option<Question> {
        let subject = match relayed {
            Relayed::Plain(packed) => Subject::Plain(Box::new(packed.unpack().ok()?)),
            Relayed::Access { request, sender } => {
                let caller = if let Some(sender) = sender { Some(self.requester(&sender)?) } else { None };
                Subject::Access(Box::new(Asked { issuer, ..Asked::bare(conn, id, *request, caller) }))
            }
        };
        Some(Question { conn, id, subject, judged_by })
    }

    pub(super) fn on_relayed_reply(&mut self, id: RequestId, reply: Packed, out: &mut Vec<Output>) {
        let Some(Waiting { question, .. }) = self.relay.waiting.remove(&id) else { return };
        match reply.unpack() {
            Ok(reply) => self.reply(&question, reply, out),
            Err(_) => out.push(Output::Close(question.conn)),
        }
    }

    /// Relays, handles or declines each waiting request, or keeps it waiting.
    pub(super) fn pass_on(&mut self, now: Now, out: &mut Vec<Output>) {
        if self.relay.waiting.is_empty() {
            return;
        }
        let (route, is_passing) = (self.route(now.mono), self.may_soon_act());
        for (id, mut waiting) in std::mem::take(&mut self.relay.waiting) {
            let (only_reads, is_late) = (waiting.question.subject.only_reads(), now.mono >= waiting.until);
            if waiting
                .sent
                .take_if(|sent| self.actors().all(|it| (it.0, it.1.mark.promise) != *sent))
                .is_some()
                && !only_reads
            {
                out.push(Output::Close(waiting.question.conn));
            } else if waiting.not_before.is_some()
                || (waiting.sent.is_some() && !(only_reads && is_late && route.is_none()))
            {
                self.relay.waiting.insert(id, waiting);
            } else if self.acts() {
                self.ask_if_current(now, waiting.question, out);
            } else if let Some((conn, _)) = route
                && let Some(request) = waiting.question.subject.relayed()
            {
                out.push(Output::Peer {
                    conn,
                    message: GroupMessage::Relay { id, judged_by: waiting.question.judged_by, request },
                });
                self.relay.waiting.insert(id, Waiting { sent: route, ..waiting });
            } else if is_late || !(is_passing || self.actors().next().is_some()) {
                self.decline(now, &waiting.question, out);
            } else {
                self.relay.waiting.insert(id, waiting);
            }
        }
    }

    /// The time from which the access list of a standby in a secure cluster may lack revocations; `None` for any other
    /// manager. Each call notes whether an acting manager is heard, so make one in every turn.
    pub fn list_lapse(&mut self, now: Instant) -> Option<Instant> {
        if self.acts() || self.route(now).is_some() {
            self.relay.list_trusted_until = now.after_ms(STANDBY_LIST_MS);
        }
        let is_secure = self.list.mode.is_closed() && !self.list.is_awaited();
        (is_secure && !self.acts()).then_some(self.relay.list_trusted_until)
    }

    /// The connections to other managers that claim to be the serving leader.
    pub(super) fn actors(&self) -> impl Iterator<Item = (ConnId, Heartbeat, Instant)> {
        let acts = |heartbeat: &Heartbeat| {
            heartbeat.stance == Stance::Acts && heartbeat.cluster_id == self.paxos.cluster_id
        };
        self.paxos
            .links
            .heartbeats()
            .filter(move |(_, heartbeat, _)| acts(heartbeat) && heartbeat.id != self.paxos.record.id)
    }

    /// The connection and ballot of the leader, if requests may be relayed to it now. A standby that lacks the latest
    /// chosen state first catches up.
    fn route(&self, now: Instant) -> Option<(ConnId, Ballot)> {
        let own = self.paxos.record.mark();
        let is_current = |heartbeat: &Heartbeat| {
            heartbeat.mark.number <= own.number && heartbeat.mark.promise == own.promise
        };
        let found = self
            .actors()
            .find(|(_, heartbeat, at)| is_current(heartbeat) && now < at.after_ms(RELAY_HEARD_MS));
        found.map(|(conn, heartbeat, _)| (conn, heartbeat.mark.promise))
    }

    /// The reply to a request that the group member answers itself; `None` if it is for the acting manager.
    fn own_answer(&mut self, now: Now, subject: &Subject, out: &mut Vec<Output>) -> Option<ClientReply> {
        let asked = match subject {
            Subject::Plain(request) => {
                return (**request == ClientRequest::Contact && !self.acts()).then(|| self.contact(now));
            }
            Subject::Access(asked) => asked,
        };
        let members =
            || self.table().into_iter().flat_map(Table::present).map(|(id, it)| (id, it.addr.as_str()));
        let reply = match asked
            .common(self.list.mode, self.is_exposed(), || names::all(self.list.names(), members()))
        {
            Ok(reply) => reply,
            Err(AccessRequest::Managers) => AccessReply::Managers(self.view(now.mono)),
            Err(AccessRequest::SetManagers(addrs)) if self.acts() => match self.regroup(now.mono, addrs) {
                Ok(is_begun) => {
                    if let Some(Requester { principal, line, .. }) =
                        asked.caller.as_ref().filter(|_| is_begun)
                    {
                        let entry =
                            Entry::changed_cluster("cluster").detail(format!("managers {}", addrs.join(" ")));
                        out.push(Output::Manager(io::Output::Access(access::Output::Audit(
                            principal.attribute(*line, entry),
                        ))));
                    }
                    AccessReply::Managers(self.view(now.mono))
                }
                Err(refusal) => AccessReply::Refused(refusal),
            },
            Err(_) => return None,
        };
        Some(reply.message())
    }

    /// The storage nodes for a client to contact. The list rotates over all members, since a standby does not know
    /// which are up.
    fn contact(&mut self, now: Now) -> ClientReply {
        let members = self.table().into_iter().flat_map(Table::present);
        let mut nodes: Vec<_> = members.map(|(id, member)| (id, member.addr.clone())).collect();
        let turn = self.relay.contacts as usize % nodes.len().max(1);
        nodes.rotate_left(turn);
        self.relay.contacts = self.relay.contacts.wrapping_add(1);
        let stamp = self.relay.clock.stamp(now.wall, Default::default());
        ClientReply::Contact(ContactInfo { client_number: self.relay.contacts, stamp, nodes })
    }

    /// Refuses a request because there is no leader to relay it to.
    fn decline(&self, now: Now, question: &Question, out: &mut Vec<Output>) {
        let why = self.why_none_acts();
        let reply = match &question.subject {
            Subject::Access(_) if self.may_soon_act() => AccessReply::Refused(Refusal::NotYet(why)).message(),
            Subject::Plain(request) if Some(question.conn) == self.options.gateway => {
                self.last_known(now, request).unwrap_or(ClientReply::Error(why))
            }
            Subject::Plain(_) | Subject::Access(_) => ClientReply::Error(why),
        };
        self.reply(question, reply, out);
    }

    /// The table or status from the latest chosen state that this manager knows, for metrics and health. A client must
    /// not get them: it names keyspaces by the ids in a manager's table, and with an old table might delete the wrong
    /// keyspace through another manager.
    fn last_known(&self, now: Now, request: &ClientRequest) -> Option<ClientReply> {
        if matches!(request, ClientRequest::Table { .. }) {
            return Some(ClientReply::Table(client_table(&encode_table(self.table()?))));
        }
        (*request == ClientRequest::Status).then(|| {
            let status = self
                .table()
                .map(|table| Manager::new(table.clone(), self.options.manager.clone()).status(now));
            ClientReply::Status(ClusterStatus { held_up: status.is_some(), ..status.unwrap_or_default() })
        })
    }

    pub(super) fn why_none_acts(&self) -> String {
        let group = self.paxos.group();
        if self.paxos.is_outdated() {
            format!("{NO_MAJORITY}: this one's directory is out of date; see its log")
        } else if group.is_empty() {
            format!("{NO_MAJORITY}: this one is still a candidate; see `gtstore help cluster managers`")
        } else if self.may_soon_act() {
            format!("{TAKING_OVER}{}", ChangeError::TRY_AGAIN)
        } else {
            let heard: Vec<Heartbeat> =
                group.iter().filter_map(|member| self.paxos.heartbeat_of(member)).collect();
            let able = heard.iter().filter(|heartbeat| heartbeat.stance != Stance::Stalled).count();
            let others = if able < heard.len() { " without a full or stalled disk" } else { "" };
            format!("{NO_MAJORITY}: only {able} of {}{others}; see `gtstore cluster managers`", group.len())
        }
    }

    /// Whether a majority of the managers can vote, now or once those that have just restarted have heard the others.
    fn may_soon_act(&self) -> bool {
        self.acts()
            || (!self.paxos.is_outdated()
                && self.paxos.has_majority(|heartbeat| heartbeat.stance != Stance::Stalled))
    }

    fn requester(&self, sender: &Sender) -> Option<Requester> {
        let user = self.list.users.iter().find(|user| Some(user.id) == sender.user);
        Some(Requester {
            principal: user.cloned().map_or(Principal::Anonymous, Principal::User),
            proved_by: if sender.has_shown_password { "password" } else { "nothing" },
            line: Line {
                peer: sender.peer.parse().ok()?,
                protocol: "native",
                is_encrypted: sender.is_encrypted,
            },
        })
    }

    fn reply(&self, &Question { conn, id, .. }: &Question, message: ClientReply, out: &mut Vec<Output>) {
        out.push(match self.paxos.links.has(conn) {
            true => Output::Peer { conn, message: GroupMessage::Reply { id, reply: Packed::of(&message) } },
            false => Output::Manager(io::Output::Reply { conn, request: id, message }),
        });
    }
}
