//! Runs the [`Manager`] while this seat acts, and turns its writes into proposals.
//!
//! The manager tells nobody of a table or an access list before its write is confirmed, and here that is when the
//! decree is chosen. It is built anew at each takeover, as after a restart.

use super::Seat;
use super::io::Output;
use super::messages::{GroupMessage, Packed};
use super::record::{Decree, Member};
use crate::access::{self, AccessList, ManagerInput};
use crate::manager::{Manager, io};
use gtstore_engine::{DiskEvent, DiskRequest, Ticket};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Managers, Table};
use gtstore_protocol::types::{ConnId, Epoch, Instant, Now};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The manager of a seat that acts, and what waits for a decree.
#[derive(Debug)]
pub(super) struct Acting {
    pub(super) manager: Manager,
    table: Option<(Ticket, Arc<Table>)>,
    list: Option<Arc<AccessList>>,
    pub(super) group: Option<Vec<Member>>,
    /// The epoch of a chosen table that names the present group.
    pub(super) named_at: Option<Epoch>,
    /// The connections of the nodes and clients that it has heard.
    pub(super) served: BTreeSet<ConnId>,
}

impl Acting {
    pub(super) fn new(manager: Manager) -> Self {
        Self { manager, table: None, list: None, group: None, named_at: None, served: BTreeSet::new() }
    }

    /// The decree with all that waits, if anything does.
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

impl Seat {
    /// Gives the manager an input, if this seat acts.
    pub(super) fn feed(&mut self, now: Now, input: io::Input, out: &mut Vec<Output>) {
        let Some(acting) = &mut self.acting else { return };
        let (mut outputs, has_decree) = (Vec::new(), self.council.record.decree.is_some());
        let council = &self.council;
        let is_silent =
            |member: &Member| member.id != council.record.id && council.heartbeat_of(member).is_none();
        acting.manager.is_group_short = council.group().iter().any(is_silent);
        acting.manager.handle(now, input, &mut outputs);
        self.list = Arc::clone(acting.manager.access_list());
        for output in outputs {
            match output {
                io::Output::Disk(DiskRequest::Replace { ticket, .. }) if has_decree => {
                    acting.table = Some((ticket, Arc::new(acting.manager.table.clone())));
                }
                io::Output::Access(access::Output::Store(list)) if has_decree => acting.list = Some(list),
                io::Output::Reply { conn, request: id, message } if self.council.links.has(conn) => {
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

    /// Starts or ends the manager as the council's state demands, and confirms its writes.
    pub(super) fn follow_council(&mut self, now: Now, out: &mut Vec<Output>) -> Result<(), String> {
        let Some(latest) = self.council.record.decree.clone() else { return Ok(()) };
        if !self.council.acts() {
            self.stand_down(out);
            return self.adopt_list(&latest, out);
        }
        let unchosen = self.council.record.vote.as_ref().filter(|_| self.is_planted(Mutant::TellUnchosen));
        let Some(decree) = unchosen.map(|vote| &vote.decree).or(self.council.synced.decree.as_ref()).cloned()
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

    /// Proposes what waits. A new leader proposes a decree in any case, which shuts out the proposals of earlier ones.
    pub(super) fn propose(&mut self) {
        let Some(last) = self.council.prepared() else { return };
        let next = match &self.acting {
            Some(acting) => acting.next(last),
            None => Some(Decree { list: Arc::clone(&self.list), ..last.next(last.group.clone()) }),
        };
        next.into_iter().for_each(|next| self.council.propose(next));
    }

    /// Ends the manager. Its nodes dial again, and the outcome of its clients' commands is unknown.
    pub(super) fn stand_down(&mut self, out: &mut Vec<Output>) {
        out.extend(self.acting.take().into_iter().flat_map(|acting| acting.served).map(Output::Close));
    }

    /// Puts a decree's access list in force at a seat that does not act, as far as `--tls` allows.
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
    /// Has the next table name these managers. Several of them keep the access list safe without the nodes, so a stolen
    /// certificate of a node gets no chance to replace it.
    fn set_managers(&mut self, managers: Managers) {
        if managers.addrs.len() > 1 {
            self.take_no_list();
        }
        self.managers = managers;
    }

    /// Whether the table is durable, and the nodes have had their chance to show a newer one, or a newer list.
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
