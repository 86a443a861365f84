//! The manager's access list: it feeds the [`Registry`], and turns its effects into the manager's outputs.
//!
//! A change is audited, answered and sent to the nodes only once it is durable. `requests` has the clients' requests,
//! and `issuer` those about certificates.

mod issuer;
mod requests;

use super::{Manager, State, io};
use crate::limits::NAME_AGAIN_MS;
use gtstore_access::admin::{AccessReply, Reach, Refusal};
use gtstore_access::audit::Entry;
use gtstore_access::certs::Grant;
use gtstore_access::file::Start;
use gtstore_access::names::NodeName;
use gtstore_access::registry::{self, AWAITED, Registry};
use gtstore_access::{AccessList, Exposure, ManagerInput, Mode, Output, Version};
use gtstore_protocol::limits::certs::COMMON_NAME_BYTES_MAX;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{MemberState, Table};
use gtstore_protocol::types::{ConnId, Epoch, Instant, NodeId, Now, RequestId};
use gtstore_protocol::wire::certs::{Applying, CertsReply};
use gtstore_protocol::wire::manager::ManagerToNode;
use gtstore_protocol::wire::table_level;
use issuer::Applicant;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What the access list needs to know about the manager's process.
#[derive(Clone, Debug)]
pub struct Setup {
    /// A random number that identifies this start of the manager as the author of the access lists that it writes.
    pub author: u64,
    pub exposure: Exposure,
    /// The address at which those who apply for a certificate reach the manager.
    pub reach: Reach,
    pub has_tls: bool,
}

/// The access list of the manager.
#[derive(Debug)]
pub(super) struct Access {
    planted: Planted,
    registry: Registry<Waiter>,
    exposure: Exposure,
    reach: Reach,
    /// The applications whose certificates are being signed, one for each connection at most.
    signing: BTreeMap<ConnId, (Applicant, Grant)>,
    /// The epoch of the table whose members the registry knows.
    epoch: Epoch,
    /// Nodes whose certificate names may be missing from the access list. `name_at` is the next attempt to add them.
    unnamed: Vec<NodeName>,
    name_at: Instant,
}

type Effect = registry::Output<Waiter>;

/// What is left to do once a change is durable, or has failed.
#[derive(Debug)]
struct Waiter {
    /// The audit entry, which is written only if the change becomes durable.
    entry: Option<Entry>,
    answer: Answer,
}

#[derive(Debug)]
enum Answer {
    Nobody,
    Changed(ReplyTo),
    Certs(ReplyTo, CertsReply),
    Issued(ReplyTo, Applying),
}

#[derive(Clone, Copy, Debug)]
struct ReplyTo {
    conn: ConnId,
    request: RequestId,
}

impl Setup {
    /// The list that a manager with these flags starts with, given the stored one.
    pub(super) fn fit(&self, table: &Table, stored: Option<AccessList>) -> Result<AccessList, String> {
        AccessList::for_manager(stored, self.start(table))
    }

    fn start(&self, table: &Table) -> Start {
        let Self { has_tls, author, .. } = *self;
        Start {
            cluster_id: table.cluster_id,
            level: table.level,
            has_members: !table.members.is_empty(),
            has_tls,
            author,
        }
    }
}

impl ReplyTo {
    fn client(self, reply: &AccessReply) -> io::Output {
        io::Output::Reply { conn: self.conn, request: self.request, message: reply.message() }
    }

    fn applicant(self, message: Applying) -> Output {
        Output::Applicant { conn: self.conn, request: self.request, message }
    }
}

impl Waiter {
    fn finish(self, outcome: Result<Version, Refusal>, out: &mut Vec<io::Output>) {
        out.extend(self.entry.filter(|_| outcome.is_ok()).map(Output::Audit).map(io::Output::Access));
        out.push(match (self.answer, outcome) {
            (Answer::Nobody, _) => return,
            (Answer::Changed(to), Ok(version)) => to.client(&AccessReply::Changed(version)),
            (Answer::Certs(to, reply), Ok(version)) => to.client(&AccessReply::Certs { reply, version }),
            (Answer::Changed(to) | Answer::Certs(to, _), Err(why)) => to.client(&AccessReply::Refused(why)),
            (Answer::Issued(to, issued), Ok(_)) => io::Output::Access(to.applicant(issued)),
            (Answer::Issued(to, _), Err(why)) => io::Output::Access(to.applicant(issuer::refused(&why))),
        });
    }
}

impl Manager {
    /// Starts with the list that the data directory has, or makes the first one. `store` replaces its file durably.
    /// Call this before the first input; without it the manager has a list that lets nobody in.
    ///
    /// # Errors
    /// The list does not fit the table or the flags, or cannot be stored.
    pub fn open_access(
        &mut self,
        now: Instant,
        stored: Option<AccessList>,
        setup: Setup,
        store: impl FnOnce(&[u8]) -> Result<(), String>,
    ) -> Result<(), String> {
        let list = setup.fit(&self.table, stored.clone())?;
        if list.is_awaited() {
            log::warn!("{AWAITED}");
        } else if list.mode != Mode::Open {
            log::info!("the security mode is {}", list.mode);
            if stored.as_ref() != Some(&list) {
                store(&list.to_file())?;
            }
        } else if stored.is_none_or(|stored| stored.cluster_id != self.table.cluster_id) {
            // The list of an open cluster is stored only for later starts, so a full disk must not fail this start.
            store(&list.to_file()).unwrap_or_else(|error| log::warn!("{error}"));
        }
        setup.exposure.warn(list.mode);
        self.resume_access(now, list, setup);
        Ok(())
    }

    /// Starts with a list that is durable.
    pub(super) fn resume_access(&mut self, now: Instant, list: AccessList, setup: Setup) {
        self.access = Access::new(now, list, setup, &self.table, self.planted);
    }

    /// Whether the nodes have had time to report a newer access list. In the mixed security mode this needs no answer
    /// from any node: only nodes with a certificate receive lists, and there may be none yet.
    pub(super) fn has_heard_of_lists(&self, now: Instant) -> bool {
        let (registry, mode) = (&self.access.registry, self.access_list().mode);
        mode == Mode::Open
            || (registry.check_ready(now).is_ok() && (mode == Mode::Mixed || registry.check_heard().is_ok()))
    }

    pub(super) fn take_no_list(&mut self) {
        self.access.registry.take_no_list();
    }

    /// The access list in force.
    #[must_use]
    pub fn access_list(&self) -> &Arc<AccessList> {
        self.access.registry.list()
    }

    pub(super) fn on_access(&mut self, now: Now, input: ManagerInput, out: &mut Vec<io::Output>) {
        let (before, access, mut effects) = (Arc::clone(self.access_list()), &mut self.access, Vec::new());
        let mut feed = |input| access.registry.handle(now.mono, input, &mut effects);
        match input {
            ManagerInput::Member { conn, proof } => feed(registry::Input::Opened(conn, proof)),
            ManagerInput::Node { conn, message } => feed(registry::Input::Node(conn, message)),
            ManagerInput::Stored(outcome) => feed(registry::Input::Stored(outcome)),
            ManagerInput::Asked(asked) => {
                let to = ReplyTo { conn: asked.conn, request: asked.id };
                let reply =
                    access.answer(now, &asked, &self.table, table_level(&self.durable.1), &mut effects);
                out.extend(reply.map(|reply| to.client(&reply)));
            }
            ManagerInput::Applied { conn, request, proof, application } => {
                let applicant = Applicant { to: ReplyTo { conn, request }, proof, application, at: now.wall };
                out.extend(access.apply(now.mono, applicant).into_iter().map(io::Output::Access));
            }
            ManagerInput::Signed { conn, outcome } => {
                out.extend(
                    access.issue(now.mono, conn, outcome, &mut effects).into_iter().map(io::Output::Access),
                );
            }
        }
        self.carry_out_access(effects, out);
        // This comes last, so that a node is sent the access list that revokes its certificate before its link is
        // closed.
        if self.access.exposure.note_change(&before, self.access_list()) {
            out.push(io::Output::Access(Output::InForce));
        }
    }

    pub(super) fn access_gone(&mut self, now: Instant, conn: ConnId, out: &mut Vec<io::Output>) {
        let mut effects = Vec::new();
        self.access.signing.remove(&conn);
        self.access.registry.handle(now, registry::Input::Gone(conn), &mut effects);
        self.carry_out_access(effects, out);
    }

    /// Informs the registry of the members of a new table, and of each node that is sent `Joined` in `out[first..]`.
    pub(super) fn follow_members(&mut self, now: Instant, first: usize, out: &mut Vec<io::Output>) {
        let (access, table, mut effects) = (&mut self.access, &self.table, Vec::new());
        if std::mem::replace(&mut access.epoch, table.epoch) != table.epoch {
            access.registry.handle(now, registry::Input::Members(members(table)), &mut effects);
        }
        for output in out.iter().skip(first) {
            if let io::Output::Node { conn, message: ManagerToNode::Joined { node, .. } } = *output {
                access.note_name(now, conn, node);
                access.registry.handle(now, registry::Input::Joined(conn, node), &mut effects);
            }
        }
        access.name_nodes(now, table, &mut effects);
        self.carry_out_access(effects, out);
    }

    fn carry_out_access(&mut self, effects: Vec<Effect>, out: &mut Vec<io::Output>) {
        for effect in effects {
            match effect {
                Effect::Store(list) => self.persist(State::Access(list), out),
                Effect::Node(conn, message) => out.push(io::Output::Access(Output::Node { conn, message })),
                Effect::Done(waiter, outcome) if self.planted.is(Mutant::UnauditedChange) => {
                    Waiter { entry: None, ..waiter }.finish(outcome, out);
                }
                Effect::Done(waiter, outcome) => waiter.finish(outcome, out),
                Effect::Diverged(peer) => log::error!(
                    "the node at {} has a newer access list than the manager, and keeps it. Go down to one manager \
                     and restart that to take the list, or remove the node's file `access` to discard it",
                    peer.ip()
                ),
                Effect::Recovered(peer, version) => {
                    let detail =
                        format!("version {} of the access list was taken from a node", version.number);
                    log::warn!("{detail}: the manager's own was older, or missing");
                    let entry = Entry::changed("recover the access list").detail(detail).from(peer);
                    out.push(io::Output::Access(Output::Audit(entry)));
                }
            }
        }
    }
}

impl Access {
    /// A placeholder that lets nobody in, used until [`Manager::open_access`] is called.
    pub(super) fn awaited(table: &Table) -> Self {
        let setup = Setup { author: 0, exposure: Exposure::default(), reach: Reach::Unnamed, has_tls: false };
        Self::new(Instant(0), AccessList::awaited(), setup, table, Planted::NONE)
    }

    fn new(now: Instant, list: AccessList, setup: Setup, table: &Table, planted: Planted) -> Self {
        Self {
            planted,
            registry: Registry::new(now, list, setup.start(table), members(table), planted),
            exposure: setup.exposure,
            reach: setup.reach,
            signing: BTreeMap::new(),
            epoch: table.epoch,
            unnamed: Vec::new(),
            name_at: Instant(0),
        }
    }

    /// The nodes whose certificates have the same name as that of `node`, which is among them if it has one.
    pub(super) fn named_like(&self, node: NodeId) -> BTreeSet<NodeId> {
        let all = || self.unnamed.iter().chain(self.registry.list().names());
        let name = all().find(|named| named.node == node).map(|named| &named.name);
        all().filter(|named| Some(&named.name) == name).map(|named| named.node).collect()
    }

    /// Queues the name of a node that has just been admitted, if the cluster's CA has issued its certificate.
    fn note_name(&mut self, now: Instant, conn: ConnId, node: NodeId) {
        self.unnamed.retain(|named| named.node != node);
        if let Some(shown) = self.registry.proof(conn).and_then(|proof| proof.certificate.as_ref())
            && shown.is_member
            && shown.holder.is_some()
            && (1..=COMMON_NAME_BYTES_MAX).contains(&shown.name.len())
        {
            self.unnamed.push(NodeName { node, name: shown.name.clone(), holder: shown.holder });
            self.name_at = now;
        }
    }

    /// Adds the nodes' certificate names that the access list lacks, and stops tracking them once they are durable.
    fn name_nodes(&mut self, now: Instant, table: &Table, out: &mut Vec<Effect>) {
        self.unnamed.retain(|named| !self.registry.list().names().contains(named));
        if self.unnamed.is_empty() || now < self.name_at || !self.registry.has_heard_all(now) {
            return;
        }
        self.name_at = now.after_ms(NAME_AGAIN_MS);
        let members = members(table);
        let edit = |list: &mut AccessList| {
            list.name_nodes(&self.unnamed, |node| members.contains(&node));
            Ok(Waiter { entry: None, answer: Answer::Nobody })
        };
        // A refused or failed change is tried again.
        let _ = self.registry.change(now, edit, out);
    }
}

/// The members that are expected to connect.
fn members(table: &Table) -> BTreeSet<NodeId> {
    table.present().filter(|(_, member)| member.state != MemberState::Lost).map(|(node, _)| node).collect()
}
