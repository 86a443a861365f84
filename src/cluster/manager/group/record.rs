//! The Paxos state of one manager, which is the contents of its file `decree`: the last chosen value (a *decree*), its
//! promise, and the proposal that it has accepted.
//!
//! ```text
//! "GTSDEC01" | id | decree | promise | vote | CRC-32C of all that
//! ```
//! Each part of this state only ever rises, so another manager's state can be merged in at any time, and any number of
//! times.

use bytes::Bytes;
use gtstore_access::AccessList;
use gtstore_protocol::limits::{ADDR_BYTES_MAX, MANAGER_BODY_BYTES_MAX, MANAGERS_MAX};
use gtstore_protocol::ring::{Managers, Table};
use gtstore_protocol::types::DiskUuid;
use gtstore_protocol::wire::codec::{DecodeError, Reader, Writer};
use gtstore_protocol::wire::field::{Field, List, Max, decode, encode};
use gtstore_protocol::wire::layout::structs;
use gtstore_protocol::wire::{decode_table, encode_table};
use std::sync::Arc;

const MAGIC: &[u8] = b"GTSDEC01";
const DAMAGED: &str = "the file `decree` is damaged. Remove it and start again, and the other managers take this one \
                       back. If there are none, start it with --alone";
const TOO_NEW: &str = "the file `decree` is of an unknown format: start the newer release that wrote it";
/// Each change of the group makes the decree (Paxos instance) numbers jump to the next multiple of this number, which
/// begins a new *era*. So a manager that goes on by itself from an old copy of its directory never outranks a later
/// group.
pub(super) const ERA: u64 = 1_000_000_000;

/// A value that Paxos chooses: one version of the managers' whole state, with the group, the table and the access list.
#[derive(Clone, PartialEq, Debug)]
pub struct Decree {
    /// The era, a multiple of `ERA`, plus the decree's position within the era. It is never 0.
    pub number: u64,
    /// The number of the preceding decree; 0 if this decree was not chosen by a group.
    pub after: u64,
    /// The managers that decide the next decree.
    pub group: Vec<Member>,
    pub table: Arc<Table>,
    pub list: Arc<AccessList>,
}

/// A manager of the group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// The id of the manager's data directory. The vote belongs to the directory, not to the address.
    pub id: DiskUuid,
    /// The address at which managers and nodes reach this manager.
    pub addr: String,
}

/// A Paxos ballot, which orders the attempts to lead.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Ballot {
    pub round: u64,
    /// Random for each start of a manager, so that one with an old disk repeats no ballot.
    pub start: u64,
}

/// A proposal for the next decree.
#[derive(Clone, PartialEq, Debug)]
pub struct Vote {
    pub ballot: Ballot,
    pub decree: Arc<Decree>,
}

/// The durable state of one manager.
#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    pub(super) id: DiskUuid,
    /// The latest decree that the manager knows to be chosen.
    pub(super) decree: Option<Arc<Decree>>,
    /// The highest ballot that the manager has seen, for this or an earlier decree.
    pub(super) promise: Ballot,
    /// The proposal with the highest ballot that the manager has seen. It counts as accepted only if its ballot equals
    /// `promise`.
    pub(super) vote: Option<Vote>,
}

/// A summary of a manager's Paxos state, for heartbeats. A missing chosen value or accepted proposal appears as zero.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Mark {
    /// The number of the latest Paxos instance that the manager knows to be decided.
    pub number: u64,
    pub promise: Ballot,
    /// The ballot of the proposal that the manager has stored.
    pub voted: Ballot,
}

impl Decree {
    /// Reconstructs the managers' state after the Paxos file was lost, from a table and an access list. Its list of
    /// managers is empty.
    pub(super) fn salvaged(table: Table, list: Arc<AccessList>) -> Self {
        Self { number: table.managers.since, after: 0, group: Vec::new(), table: Arc::new(table), list }
    }

    /// The decree after this one, with this group and nothing else changed.
    pub(super) fn next(&self, group: Vec<Member>) -> Self {
        let number = if group == self.group {
            self.number.saturating_add(1)
        } else {
            self.since().saturating_add(ERA)
        };
        Self {
            number,
            after: self.number,
            group,
            table: Arc::clone(&self.table),
            list: Arc::clone(&self.list),
        }
    }

    /// The number of the first decree that has this decree's group.
    pub(super) fn since(&self) -> u64 {
        self.number - self.number % ERA
    }

    /// This decree's group, in the form in which the table stores it.
    pub(super) fn managers(&self) -> Managers {
        Managers { since: self.since(), addrs: self.group.iter().map(|member| member.addr.clone()).collect() }
    }
}

impl Record {
    pub(super) fn mark(&self) -> Mark {
        let voted = self.vote.as_ref().map(|vote| vote.ballot).unwrap_or_default();
        Mark { number: self.decree.as_ref().map_or(0, |decree| decree.number), promise: self.promise, voted }
    }

    /// Stores a value that Paxos has chosen. Returns whether it is newer than the one held.
    pub(super) fn learn(&mut self, decree: Arc<Decree>) -> bool {
        let is_news = decree.number > self.mark().number;
        if is_news {
            (self.decree, self.vote) = (Some(decree), None);
        }
        is_news
    }

    /// Takes a proposal, if it is for the next decree and has the highest ballot so far.
    pub(super) fn consider(&mut self, vote: Vote) {
        let Mark { number, voted, .. } = self.mark();
        if number > 0 && vote.decree.after == number && vote.ballot > voted {
            (self.promise, self.vote) = (self.promise.max(vote.ballot), Some(vote));
        }
    }

    pub(super) fn to_file(&self) -> Bytes {
        let mut bytes = [MAGIC, &encode(self)].concat();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes.into()
    }

    pub(super) fn from_file(bytes: &Bytes) -> Result<Self, &'static str> {
        let is_whole =
            |(summed, sum): &(&[u8], &[u8; 4])| crc32c::crc32c(summed) == u32::from_le_bytes(**sum);
        let (summed, _) = bytes.split_last_chunk().filter(is_whole).ok_or(DAMAGED)?;
        summed.strip_prefix(MAGIC).and_then(|body| decode(bytes.slice_ref(body)).ok()).ok_or(TOO_NEW)
    }
}

structs! {
    Decree { number, after, group: List<MANAGERS_MAX>, table: Enclosed, list: Enclosed }
    Member { id, addr: Max<ADDR_BYTES_MAX> }
    Ballot { round, start }
    Vote { ballot, decree }
    Record { id, decree, promise, vote }
    Mark { number, promise, voted }
}

/// Marks a field that is stored in the value's own encoding, after a length prefix.
struct Enclosed;

impl Field<Enclosed> for Table {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.bytes(&encode_table(self));
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        decode_table(reader.bytes(name, MANAGER_BODY_BYTES_MAX)?)
    }
}

impl Field<Enclosed> for AccessList {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.bytes(&encode(self));
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        decode(reader.bytes(name, MANAGER_BODY_BYTES_MAX)?)
    }
}
