//! Runs the [`Manager`] while this group member is the acting one, and turns its writes into proposals.
//!
//! The manager publishes no table or access list before its write is confirmed. In a group, a write is confirmed when
//! its decree is chosen. The manager is built anew at each takeover, as after a restart.

use super::GroupMember;
use super::io::Output;
use super::messages::{GroupMessage, Packed};
use super::record::{Decree, Member};
use crate::{Manager, io};
use gtstore_access::{self as access, AccessList, ManagerInput};
use gtstore_engine::{DiskEvent, DiskRequest, Ticket};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Managers, Table};
use gtstore_protocol::types::{ConnId, Epoch, Instant, Now};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The manager logic that the group's leader runs, and its changes that wait to be chosen by Paxos.
#[derive(Debug)]
pub(super) struct Acting {
    pub(super) manager: Manager,
    table: Option<(Ticket, Arc<Table>)>,
    list: Option<Arc<AccessList>>,
    pub(super) group: Option<Vec<Member>>,
    /// The epoch of a chosen table that names the present group.
    pub(super) named_at: Option<Epoch>,
    /// The connections of the nodes and clients that this manager has served. They are closed when it stops acting.
    pub(super) served: BTreeSet<ConnId>,
}

impl Acting {
    pub(super) fn new(manager: Manager) -> Self {
        Self { manager, table: None, list: None, group: None, named_at: None, served: BTreeSet::new() }
    }

    /// The next Paxos proposal after `last`, with all waiting changes; `None` if there are none.
    fn next(&self, last: &Decree) -> Option<Decree> {
        if self.table.is_none() && self.list.is_none() && self.group.is_none() {
            return None;
        }
        let mut next = last.next(self.group.as_ref().unwrap_or(&last.group).clone());
        next.table = self.table.clone().map_or(next.table, |(_, table)| table);
        next.list = self.list.clone().unwrap_or(next.list);
        Some(next)
    }
}

impl GroupMember {
    /// Passes an input to the manager logic, if this group member is the leader and runs it.
    pub(super) fn feed(&mut self, now: Now, input: io::Input, out: &mut Vec<Output>) {
        let Some(acting) = &mut self.acting else { return };
        let (mut outputs, has_decree) = (Vec::new(), self.paxos.record.decree.is_some());
        let paxos = &self.paxos;
        let is_silent =
            |member: &Member| member.id != paxos.record.id && paxos.heartbeat_of(member).is_none();
        acting.manager.is_group_short = paxos.group().iter().any(is_silent);
        acting.manager.handle(now, input, &mut outputs);
        self.list = Arc::clone(acting.manager.access_list());
        for output in outputs {
            match output {
                io::Output::Disk(DiskRequest::Replace { ticket, .. }) if has_decree => {
                    acting.table = Some((ticket, Arc::new(acting.manager.table.clone())));
                }
                io::Output::Access(access::Output::Store(list)) if has_decree => acting.list = Some(list),
                io::Output::Reply { conn, request: id, message } if self.paxos.links.has(conn) => {
                    out.push(Output::Peer {
                        conn,
                        message: GroupMessage::Reply { id, reply: Packed::of(&message) },
                    });
                }
                output => {
                    self.disk.pass(&output);
                    out.push(Output::Manager(output));
                }
            }
        }
    }

    /// Starts or stops the manager logic when this member gains or loses the leadership, and confirms its writes once
    /// Paxos has chosen them.
    pub(super) fn follow_paxos(&mut self, now: Now, out: &mut Vec<Output>) -> Result<(), String> {
        let Some(latest) = self.paxos.record.decree.clone() else { return Ok(()) };
        if !self.paxos.acts() {
            self.stand_down(out);
            return self.adopt_list(&latest, out);
        }
        let unchosen = self.paxos.record.vote.as_ref().filter(|_| self.is_planted(Mutant::TellUnchosen));
        let Some(decree) = unchosen.map(|vote| &vote.decree).or(self.paxos.synced.decree.as_ref()).cloned()
        else {
            return Ok(());
        };
        let acting = self.acting.get_or_insert_with(|| {
            log::info!("this manager acts, from decree {} and epoch {}", decree.number, decree.table.epoch);
            let mut manager = Manager::new(Table::clone(&decree.table), self.options.manager.clone());
            manager.resume_access(now.mono, AccessList::clone(&decree.list), self.options.access.clone());
            manager.set_managers(decree.managers());
            Acting::new(manager)
        });
        if acting.manager.managers.since != decree.since() {
            acting.manager.set_managers(decree.managers());
        }
        acting.named_at = acting
            .named_at
            .or(Some(decree.table.epoch))
            .filter(|_| decree.table.managers.since == decree.since());
        acting.group.take_if(|group| *group == decree.group);
        let table = acting.table.take_if(|(_, table)| Arc::ptr_eq(table, &decree.table));
        if acting.list.take_if(|list| Arc::ptr_eq(list, &decree.list)).is_some() {
            self.feed(now, io::Input::Access(ManagerInput::Stored(Ok(()))), out);
        }
        if let Some((ticket, _)) = table {
            self.feed(now, io::Input::Disk(DiskEvent::Synced(ticket)), out);
        }
        Ok(())
    }

    /// Proposes the waiting changes. A new leader makes a proposal even without changes, which shuts out the proposals
    /// of earlier leaders.
    pub(super) fn propose(&mut self) {
        let Some(last) = self.paxos.prepared() else { return };
        let next = match &self.acting {
            Some(acting) => acting.next(last),
            None => Some(Decree { list: Arc::clone(&self.list), ..last.next(last.group.clone()) }),
        };
        next.into_iter().for_each(|next| self.paxos.propose(next));
    }

    /// Stops the manager logic when the leadership is lost, and closes its connections. The nodes dial again, and the
    /// outcome of clients' open commands is unknown.
    pub(super) fn stand_down(&mut self, out: &mut Vec<Output>) {
        out.extend(self.acting.take().into_iter().flat_map(|acting| acting.served).map(Output::Close));
    }

    /// Makes a standby use the access list that Paxos has chosen, adjusted to whether this process runs with `--tls`.
    fn adopt_list(&mut self, decree: &Decree, out: &mut Vec<Output>) -> Result<(), String> {
        if self
            .list_source
            .replace(Arc::clone(&decree.list))
            .is_some_and(|last| Arc::ptr_eq(&last, &decree.list))
        {
            return Ok(());
        }
        let list = self.options.access.fit(&decree.table, Some(AccessList::clone(&decree.list)))?;
        if list != *self.list {
            let before = std::mem::replace(&mut self.list, Arc::new(list));
            self.options.access.exposure.note_change(&before, &self.list);
            out.push(Output::Manager(io::Output::Access(access::Output::InForce)));
        }
        Ok(())
    }
}

impl Manager {
    /// Makes the next table name these managers. A group of several keeps the access list safe without the nodes, so it
    /// accepts no list from a node. A stolen node certificate then cannot be used to replace the list.
    fn set_managers(&mut self, managers: Managers) {
        if managers.addrs.len() > 1 {
            self.take_no_list();
        }
        self.managers = managers;
    }

    /// Whether the table is durable, and the nodes have had time to report a newer table or a newer access list.
    pub(super) fn is_at_rest(&self, now: Instant) -> bool {
        self.storing.is_none()
            && self.behind.is_none()
            && now >= self.begins_at()
            && self.has_heard_of_lists(now)
    }

    /// Whether the nodes that are up have synced a table that names the present managers.
    pub(super) fn have_nodes_heard_of_managers(&self, now: Instant, named_at: Epoch) -> bool {
        !self.may_come(now) && self.members.lowest_epoch(now).is_none_or(|lowest| lowest >= named_at)
    }
}
