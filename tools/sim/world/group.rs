//! The simulated managers: how they start, the links between them, and how nodes find the acting one.

use super::{MANAGER, World};
use crate::process::{LinkKey, ProcId, Running};
use bytes::Bytes;
use gtstore_access::Exposure;
use gtstore_access::admin::Reach;
use gtstore_manager::group::io::{Input, Output};
use gtstore_manager::group::messages::GroupMessage;
use gtstore_manager::group::record::Decree;
use gtstore_manager::group::{self, Bootstrap, GroupMember};
use gtstore_manager::{self as manager, access};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::types::{ConnId, DiskUuid, Epoch, RequestId};
use gtstore_protocol::version::new_cluster_id;
use gtstore_protocol::wire::client::v1;
use gtstore_protocol::wire::codec::DecodeError;
use gtstore_protocol::wire::manager::ManagerToNode;
use gtstore_protocol::wire::{Message, decode_table, table_sum};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The simulator's record of the managers: how they are started, and what they have decided and published.
#[derive(Debug, Default)]
pub(crate) struct Managers {
    /// Each manager's bootstrap options. The map is empty if the cluster has a single manager.
    pub(crate) flags: BTreeMap<ProcId, Bootstrap>,
    /// For each decree number, the decree that was chosen next, to check that there is only one. A decree is one
    /// version of the state that the managers agree on by Paxos.
    chosen: BTreeMap<u64, Arc<Decree>>,
    /// The checksum of the table that nodes were sent for each epoch. It is checked when sent, because a node would not
    /// store a second table of the same epoch.
    told: BTreeMap<Epoch, u32>,
    /// For each node, the address of the manager to which a standby has redirected it.
    referred: BTreeMap<ProcId, String>,
}

impl World {
    pub(crate) fn open_manager(&mut self, proc: ProcId, fresh: u128) -> Result<Running, String> {
        let (process, setup, has_tls) = (&mut self.procs[proc.0], self.setup, self.is_secure);
        let options = manager::Options {
            n: Some(setup.n),
            sectors: Some(setup.sectors),
            profile: None,
            members_min: None,
            evict_after_ms: setup.evict_after_ms,
            evicts_single_copies: true,
            fresh_cluster: new_cluster_id(fresh),
            planted: setup.planted,
        };

        let author = if has_tls { self.rng.any() } else { fresh as u64 };
        let options = group::Options {
            manager: options,
            access: access::Setup { author, exposure: Exposure::default(), reach: Reach::Loopback, has_tls },
            bootstrap: self.managers.flags.get(&proc).cloned().unwrap_or_default(),
            addr: process.name.clone(),
            fresh_id: DiskUuid(fresh),
            gateway: None,
        };
        let (now, list) = (process.now(self.now_us).mono, process.list.read());
        let store = |bytes: &[u8]| {
            process.list.durable = Some(Bytes::copy_from_slice(bytes));
            Ok(())
        };
        GroupMember::open(now, &mut process.disk, options, || list, store)
            .map(|group_member| Running::Manager(Box::new(group_member)))
    }

    /// The member of the manager group that a process runs, if it is up.
    pub(crate) fn group_member(&self, proc: ProcId) -> Option<&GroupMember> {
        if let Running::Manager(group_member) = &self.procs[proc.0].running {
            Some(group_member)
        } else {
            None
        }
    }

    /// The manager that currently leads its group and has the newest state, or the first manager if none leads.
    pub(crate) fn manager(&self) -> ProcId {
        let acting = self
            .managers
            .flags
            .keys()
            .filter_map(|&proc| Some((proc, self.group_member(proc).filter(|it| it.acts())?)));
        acting
            .max_by_key(|(_, group_member)| group_member.decree().map(|decree| decree.number))
            .map_or(MANAGER, |(proc, _)| proc)
    }

    pub(super) fn tell_group_member(&mut self, proc: ProcId, input: Input) {
        let (now, mut out) = (self.procs[proc.0].now(self.now_us), Vec::new());
        if let Running::Manager(group_member) = &mut self.procs[proc.0].running {
            let before = group_member.decree().map(|decree| decree.number);
            group_member.handle(now, input, &mut out);
            let checked = group_member.check_invariants();
            if let Some(decree) =
                group_member.decree().filter(|decree| Some(decree.number) != before).cloned()
            {
                self.notice_decree(decree);
            }
            self.note_invariants(proc, checked);
        }
        for output in out {
            if let Output::Manager(manager::io::Output::Node { message, .. }) = &output
                && !self.managers.flags.is_empty()
            {
                self.notice_told(message);
            }
            match output {
                Output::Manager(output) => self.carry_out_manager(proc, output),
                Output::Dial(addrs) => self.dial_managers(proc, &addrs),
                Output::Peer { conn, message } => {
                    // If a manager dials itself, both ends of the link are in one process, so the dialing end has a
                    // distinct id.
                    self.send(conn.0 & !DIALED, conn.0 & DIALED == 0, RequestId(0), &message);
                }
                Output::Close(conn) => self.break_conn(conn.0 & !DIALED, 0),
                Output::Fatal(text) => self.fatal.push(format!("{}: {text}", self.name_of(proc))),
            }
        }
        self.after(proc);
    }

    pub(super) fn deliver_to_group_member(
        &mut self,
        proc: ProcId,
        conn: ConnId,
        kind: u8,
        body: Bytes,
    ) -> Result<(), DecodeError> {
        GroupMessage::decode(kind, body)
            .map(|message| self.tell_group_member(proc, Input::Peer { conn, message, issuer: None }))
    }

    /// Whether a manager refuses a node's Hello because it is a standby. Records the redirect, if the refusal has one.
    pub(super) fn stands_by(&mut self, manager: ProcId, node: ProcId) -> bool {
        let Some(text) = self.group_member(manager).and_then(GroupMember::refusal) else { return false };
        self.managers.referred.extend(v1::acting_in(&text).map(|addr| (node, addr.to_owned())));
        true
    }

    /// Points a node's manager link at the manager that it was redirected to, or else at the next one in its table. A
    /// node without a table uses the addresses of all managers.
    pub(super) fn turn_to_next_manager(&mut self, proc: ProcId) {
        let addrs = match self.node(proc).and_then(|node| node.table()) {
            Some(table) if table.managers.addrs.is_empty() => vec![self.name_of(MANAGER).to_owned()],
            Some(table) => table.managers.addrs.clone(),
            None => self.managers.flags.keys().map(|&manager| self.name_of(manager).to_owned()).collect(),
        };
        let Some(link) = self.procs[proc.0].links.get_mut(&LinkKey::Manager) else { return };
        let next = addrs.iter().skip_while(|addr| **addr != link.addr).nth(1).or(addrs.first());
        if let Some(addr) = self.managers.referred.remove(&proc).or(next.cloned()) {
            link.addr = addr;
        }
    }

    pub(super) fn leave_manager(&mut self, proc: ProcId) {
        if let Some(conn) = self.conn_of(proc, LinkKey::Manager).filter(|_| !self.managers.flags.is_empty()) {
            self.break_conn(conn, 0);
        }
    }

    fn dial_managers(&mut self, proc: ProcId, addrs: &BTreeSet<String>) {
        for other in self.all() {
            let (link, addr) = (LinkKey::Group(other), self.name_of(other).to_owned());
            if !addrs.contains(&addr) {
                self.drop_link(proc, link);
            } else if !self.procs[proc.0].links.contains_key(&link) {
                self.want_link(proc, link, &addr);
            }
        }
    }

    fn notice_told(&mut self, message: &ManagerToNode) {
        let (epoch, sum) = match message {
            ManagerToNode::Changes(changes) => (changes.epoch, changes.sum),
            ManagerToNode::Table(bytes) if let Ok(table) = decode_table(bytes.clone()) => {
                (table.epoch, table_sum(bytes))
            }
            _ => return,
        };
        if *self.managers.told.entry(epoch).or_insert(sum) != sum {
            self.fatal.push(format!("two tables of epoch {epoch}"));
        }
    }

    /// Checks that only one decree (a version of the managers' replicated state) follows each decree. A sole manager is
    /// exempt, since it may reuse a number after a restore. The tables that it sends to nodes are still checked.
    fn notice_decree(&mut self, decree: Arc<Decree>) {
        let is_solitary = decree.group.len() == 1 && decree.number == decree.after + 1;
        if decree.after > 0
            && !is_solitary
            && *self.managers.chosen.entry(decree.after).or_insert(decree.clone()) != decree
        {
            self.fatal.push(format!("two decrees follow decree {}", decree.after));
        }
    }
}

/// The bit that is set in a connection's id at the dialing end of a link between managers.
const DIALED: u64 = 1 << 62;

pub(super) fn dialed_end(conn: u64) -> ConnId {
    ConnId(conn | DIALED)
}
