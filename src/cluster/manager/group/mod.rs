//! One, three or five managers. A [`GroupMember`] is the machine of one manager's process.
//!
//! The managers agree on a series of *decrees*, each with the group, the table and the access list. One manager *acts*:
//! it runs the [`Manager`](super::Manager). The others *stand by*. A *sole* manager has never had a group: it has no
//! decree, and its `GroupMember` only passes inputs and outputs on. See `docs/design/managers.md`.
//!
//! | module | owns |
//! |---|---|
//! | `record`, `disk` | decrees, promises and votes; writing them |
//! | `messages`, `links` | the messages between managers; their connections |
//! | `paxos` | choosing decrees, and who leads |
//! | `open` | what a directory starts as |
//! | `acting` | the manager inside the member that acts |
//! | `regroup` | changes of the group |
//! | `relay`, `view` | clients' requests; the group as they are shown it |
//! | `invariants` | checks of the state, for the simulator and the tests |

mod acting;
mod disk;
mod invariants;
pub mod io;
mod links;
pub mod messages;
mod open;
mod paxos;
pub mod record;
mod regroup;
mod relay;
#[cfg(test)]
mod tests;
mod view;

pub use open::{Bootstrap, Options};
pub use view::check_addrs;

use super::io::{self as manager, UpgradeInput};
use crate::limits::GROUP_BEAT_MS;
use acting::Acting;
use disk::Disk;
use gtstore_access::certs::Issuer;
use gtstore_access::{AccessList, ManagerInput, Version};
use gtstore_engine::DiskEvent;
use gtstore_protocol::certificate::{Certificate, manager_name};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Level, Table};
use gtstore_protocol::types::{ConnId, Incarnation, Instant, Now};
use gtstore_protocol::wire::client::ClusterStatus;
use gtstore_protocol::wire::client::{ClientReply, v1};
use gtstore_protocol::wire::hello::{Identity, Server};
use gtstore_protocol::wire::manager::NodeToManager;
use io::{Input, Output};
use messages::GroupMessage;
use paxos::Paxos;
use record::Decree;
use regroup::{Invited, Lone};
use relay::{Question, Relay, Subject};
use std::sync::Arc;

/// The state machine of a manager's process: a member of the Paxos group, which runs the manager logic while it is the
/// leader.
#[derive(Debug)]
pub struct GroupMember {
    options: Options,
    paxos: Paxos,
    disk: Disk,
    acting: Option<Acting>,
    relay: Relay,
    /// `list` is the access list in force. `list_source` is the list, chosen by Paxos, from which a standby has last
    /// derived it.
    list: Arc<AccessList>,
    list_source: Option<Arc<AccessList>>,
    /// The addresses of the managers that a table names, while this member has not learned their Paxos state yet.
    sought: Vec<String>,
    invited: Option<Invited>,
    lone: Option<Lone>,
    /// When the event loop's turn began, and the version of the access list at that time. The authenticator checks all
    /// requests of a turn before any is handled.
    turn: (Instant, Version),
    beat_at: Instant,
    is_stopping: bool,
}

impl GroupMember {
    /// Takes reloaded settings; see [`Manager::set_eviction`](super::Manager::set_eviction).
    pub fn set_eviction(&mut self, now: Instant, after_ms: Option<u64>, evicts_single_copies: bool) {
        let options = &mut self.options.manager;
        (options.evict_after_ms, options.evicts_single_copies) = (after_ms, evicts_single_copies);
        if let Some(acting) = &mut self.acting {
            acting.manager.set_eviction(now, after_ms, evicts_single_copies);
        }
    }

    /// Who the manager is, for Hello.
    #[must_use]
    pub fn identity(&self) -> Identity {
        let (cluster_id, level) =
            (self.paxos.cluster_id, self.table().map_or(Level::TEN, |table| table.level));
        Identity { cluster_id, server: Server::Manager, incarnation: Incarnation(0), level }
    }

    /// Whether this manager is the leader, which serves nodes and clients.
    #[must_use]
    pub fn acts(&self) -> bool {
        self.acting.is_some()
    }

    /// The text with which this manager refuses the handshake of a node or of an applicant for a certificate; `None` if
    /// it is the leader.
    #[must_use]
    pub fn refusal(&self) -> Option<String> {
        let acts =
            |member: &&record::Member| self.actors().any(|(_, heartbeat, _)| heartbeat.id == member.id);
        let elsewhere = || self.paxos.group().iter().find(acts).map(|member| v1::stands_by(&member.addr));
        (!self.acts()).then(|| elsewhere().unwrap_or_else(|| self.why_none_acts()))
    }

    /// Checks the peer of a link between managers. The peer is sent the access list, and votes on changes of it.
    ///
    /// # Errors
    /// This manager has `--tls`, and the other has not shown a manager's certificate.
    pub fn check_link(&self, shown: Option<&Certificate>, member_name: &str) -> Result<(), String> {
        match shown {
            _ if !self.options.access.has_tls => Ok(()),
            Some(shown) if shown.is_manager(member_name) || self.is_planted(Mutant::MemberVotes) => Ok(()),
            Some(_) => Err(format!(
                "its certificate lacks the name {}; see --from in `gtstore help certs`",
                manager_name(member_name)
            )),
            None => Err("it runs without --tls".to_owned()),
        }
    }

    /// The latest table; at the acting manager it may not be durable yet.
    #[must_use]
    pub fn table(&self) -> Option<&Table> {
        self.acting
            .as_ref()
            .map(|acting| acting.manager.table())
            .or(self.decree().map(|decree| &*decree.table))
    }

    /// The status of the nodes as this manager sees them; `None` unless it is the leader.
    #[must_use]
    pub fn status(&self, now: Now) -> Option<ClusterStatus> {
        self.acting.as_ref().map(|acting| acting.manager.status(now))
    }

    /// The latest decree that this manager knows to be chosen.
    #[must_use]
    pub fn decree(&self) -> Option<&Arc<Decree>> {
        self.paxos.record.decree.as_ref()
    }

    /// The connections to the members of the group.
    pub fn member_links(&self) -> impl Iterator<Item = ConnId> {
        let is_member = |id| self.paxos.group().iter().any(|member| member.id == id);
        self.paxos
            .links
            .heartbeats()
            .filter(move |(_, heartbeat, _)| is_member(heartbeat.id))
            .map(|(conn, ..)| conn)
    }

    /// The access list in force.
    #[must_use]
    pub fn access_list(&self) -> &Arc<AccessList> {
        &self.list
    }

    /// Whether clients beyond loopback get in without a login, and the operator is not known to intend that.
    #[must_use]
    pub fn is_exposed(&self) -> bool {
        self.options.access.exposure.is_exposed(self.list.mode)
    }

    fn is_planted(&self, mutant: Mutant) -> bool {
        self.options.manager.planted.is(mutant)
    }

    /// Handles the part of an input that concerns the group, and passes the rest to the manager.
    fn on_manager(&mut self, now: Now, input: manager::Input, out: &mut Vec<Output>) {
        let (has_decree, (_, judged_by)) = (self.decree().is_some(), self.turn);
        match input {
            manager::Input::Client { conn, request: id, message } => {
                return self.ask(
                    now,
                    Question { conn, id, subject: Subject::Plain(Box::new(message)), judged_by },
                    out,
                );
            }
            manager::Input::Access(ManagerInput::Asked(asked)) => {
                return self.ask(
                    now,
                    Question { conn: asked.conn, id: asked.id, subject: Subject::Access(asked), judged_by },
                    out,
                );
            }
            manager::Input::Node { message: NodeToManager::Table(ref bytes), conn }
                if self.yield_to(now.mono, conn, bytes, out) =>
            {
                return self.on_manager(now, manager::Input::Gone { conn }, out);
            }
            manager::Input::Node { conn, .. }
            | manager::Input::Upgrade(UpgradeInput::Speaks { conn, .. })
            | manager::Input::Access(
                ManagerInput::Member { conn, .. }
                | ManagerInput::Node { conn, .. }
                | ManagerInput::Applied { conn, .. },
            ) => match &mut self.acting {
                Some(acting) => drop(acting.served.insert(conn)),
                None => out.push(Output::Close(conn)),
            },
            manager::Input::Gone { conn } => {
                self.paxos.links.close(conn);
                self.relay.forget(conn);
                if let Some(acting) = &mut self.acting {
                    acting.served.remove(&conn);
                }
            }
            manager::Input::Access(ManagerInput::Stored(_)) => {
                self.disk.is_storing_list = false;
                if has_decree {
                    return;
                }
            }
            manager::Input::Disk(event) => {
                if let Some(record) = self.disk.on(event) {
                    self.paxos.synced = record;
                }
                if has_decree && matches!(event, DiskEvent::Synced(_)) {
                    return;
                }
            }
            manager::Input::Tick => self.tick(now.mono, out),
            manager::Input::Upgrade(UpgradeInput::Finish { conn, request, .. }) => match &mut self.acting {
                Some(acting) => drop(acting.served.insert(conn)),
                None => {
                    let message = ClientReply::Error(self.refusal().unwrap_or_default());
                    out.push(Output::Manager(manager::Output::Reply { conn, request, message }));
                }
            },
            manager::Input::Stop => self.is_stopping = true,
            manager::Input::Access(ManagerInput::Signed { .. }) => {}
        }
        self.feed(now, input, out);
    }

    fn on_peer(
        &mut self,
        now: Now,
        conn: ConnId,
        message: GroupMessage,
        issuer: Option<Issuer>,
        out: &mut Vec<Output>,
    ) {
        match message {
            _ if !self.paxos.links.has(conn) => {}
            GroupMessage::Heartbeat(heartbeat) => self.paxos.links.hear(now.mono, conn, heartbeat),
            // This is the first table that this manager learns, so check its command-line cluster settings against the
            // table now. Otherwise settings that do not match the cluster would be noticed only at the next start.
            GroupMessage::Decree(decree)
                if self.table().is_none()
                    && let Err(why) = self.options.manager.check(&decree.table) =>
            {
                out.push(Output::Fatal(why));
            }
            GroupMessage::Decree(decree) => self.paxos.learn(decree),
            GroupMessage::Vote(vote) => self.paxos.consider(vote),
            GroupMessage::Relay { id, judged_by, request } => {
                match self.unwrap_relayed((conn, id), judged_by, request, issuer) {
                    Some(question) => self.ask_if_current(now, question, out),
                    None => out.push(Output::Close(conn)),
                }
            }
            GroupMessage::Reply { id, reply } => self.on_relayed_reply(id, reply, out),
        }
    }

    fn tick(&mut self, now: Instant, out: &mut Vec<Output>) {
        self.relay.tick(now);
        self.paxos.tick(now);
        if now < self.beat_at {
            return;
        }
        self.beat_at = now.after_ms(GROUP_BEAT_MS);
        self.paxos.beat(now, out);
        self.invited.take_if(|invited| now >= invited.until);
        self.lone.iter_mut().for_each(|lone| lone.beats += 1);
    }

    /// Runs after every input: advances Paxos, relays requests, and issues the writes, dials and messages that are due.
    fn work(&mut self, now: Now, out: &mut Vec<Output>) -> Result<(), String> {
        self.paxos.is_stalled = self.disk.is_stalled(now.mono);
        self.paxos.advance(now.mono);
        self.follow_paxos(now, out)?;
        self.pass_on(now, out);
        self.regroup_unasked(now)?;
        self.propose();
        self.disk.write(now.mono, &self.paxos.record, &self.paxos.synced, out);
        self.dial(out);
        self.paxos.send_state(out);
        Ok(())
    }

    fn dial(&mut self, out: &mut Vec<Output>) {
        if self.decree().is_some_and(|decree| decree.number >= self.paxos.floor) {
            self.sought.clear();
        }
        let proposed = self.paxos.record.vote.iter().flat_map(|vote| &vote.decree.group);
        let members = self.paxos.group().iter().chain(proposed).map(|member| &member.addr);
        let invited = self.invited.iter().flat_map(|invited| &invited.addrs);
        let addrs = members.chain(invited).chain(&self.sought).chain(self.named()).cloned().collect();
        self.paxos.links.dial(addrs, out);
    }

    /// The addresses of the managers that the flags name. Empty below the cluster's feature level 10, where no link
    /// between managers may be opened.
    fn named(&self) -> &[String] {
        if self.identity().level >= Level::TEN { self.options.bootstrap.addrs() } else { &[] }
    }
}

impl Machine for GroupMember {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        if self.turn.0 != now.mono {
            self.turn = (now.mono, self.list.version);
        }
        match input {
            Input::Manager(input) => self.on_manager(now, input, out),
            Input::Linked { conn, addr } => self.paxos.links.open(now.mono, conn, addr),
            Input::Unreachable { addr, why } => self.paxos.links.fail(&addr, why),
            Input::Peer { conn, message, issuer } => {
                self.on_peer(now, conn, message, issuer.map(|it| *it), out);
            }
        }
        if let Err(text) = self.work(now, out) {
            out.push(Output::Fatal(text));
        }
        if self.is_stopping && !self.acts() {
            out.push(Output::Manager(manager::Output::Stopped));
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let has_peers = !self.acts() || !self.paxos.links.is_empty() || !self.named().is_empty();
        let manager = self.acting.as_ref().and_then(|acting| acting.manager.deadline());
        let beat = has_peers.then_some(self.beat_at);
        [manager, self.relay.deadline(), self.paxos.contends_at(), beat].into_iter().flatten().min()
    }
}
