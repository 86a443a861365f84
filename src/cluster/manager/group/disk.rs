//! The disk writes of a group member: the file `decree`, and the files `table` and `access`.
//!
//! A manager that has never been in a group keeps its state in `table` and `access`. In a group, the file `decree` has
//! the Paxos state. The other two are then copies for tools and for recovery, and are written after it.

use super::io::Output;
use super::record::Record;
use crate::io;
use crate::limits::GROUP_STALL_MS;
use bytes::Bytes;
use gtstore_access::{self as access, AccessList};
use gtstore_engine::{DiskEvent, DiskRequest, FileName, Ticket};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::encode_table;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct Disk {
    last_ticket: u64,
    /// The Paxos state that is being written, with the write's ticket and its start time.
    writing: Option<(Ticket, Record, Instant)>,
    is_full: bool,
    /// A write of `access` is outstanding.
    pub(super) is_storing_list: bool,
    /// The table and the access list that were last written to the files `table` and `access`.
    table: Option<Arc<Table>>,
    list: Option<Arc<AccessList>>,
}

impl Disk {
    /// Tracks a disk write of a manager that is in no group. Such a write goes to the disk unchanged, without Paxos.
    pub(super) fn pass(&mut self, output: &io::Output) {
        if let io::Output::Disk(DiskRequest::Replace { ticket, .. }) = output {
            self.last_ticket = ticket.0;
        }
        self.is_storing_list |= matches!(output, io::Output::Access(access::Output::Store(_)));
    }

    /// Begins the writes that are due.
    pub(super) fn write(&mut self, now: Instant, record: &Record, synced: &Record, out: &mut Vec<Output>) {
        if let Some(decree) = &record.decree
            && self.writing.is_none()
            && record.mark() != synced.mark()
        {
            self.writing = Some((self.replace(FileName::Decree, record.to_file(), out), record.clone(), now));
            if self.table.replace(Arc::clone(&decree.table)).is_none_or(|last| last != decree.table) {
                self.replace(FileName::Table, encode_table(&decree.table), out);
            }
        }
        if let Some(list) = synced.decree.as_ref().map(|decree| &decree.list)
            && !self.is_storing_list
            && self.list.replace(Arc::clone(list)).is_none_or(|last| last.version != list.version)
        {
            self.is_storing_list = true;
            out.push(Output::Manager(io::Output::Access(access::Output::Store(Arc::clone(list)))));
        }
    }

    /// Handles a disk event. Returns the Paxos state that it has made durable, if any.
    pub(super) fn on(&mut self, event: DiskEvent) -> Option<Record> {
        match event {
            DiskEvent::Synced(done) => return self.writing.take_if(|it| it.0 <= done).map(|it| it.1),
            DiskEvent::Full | DiskEvent::Room => self.is_full = event == DiskEvent::Full,
            DiskEvent::Written(_) | DiskEvent::Free(_) | DiskEvent::Size(_) => {}
        }
        None
    }

    pub(super) fn is_stalled(&self, now: Instant) -> bool {
        self.writing
            .as_ref()
            .is_some_and(|(_, _, since)| self.is_full || now >= since.after_ms(GROUP_STALL_MS))
    }

    fn replace(&mut self, file: FileName, bytes: Bytes, out: &mut Vec<Output>) -> Ticket {
        self.last_ticket += 1;
        let ticket = Ticket(self.last_ticket);
        out.push(Output::Manager(io::Output::Disk(DiskRequest::Replace { ticket, file, bytes })));
        ticket
    }
}
