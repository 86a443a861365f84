//! The roll call: a restarted manager waits for its members before it makes a table.
//!
//! Its directory may be an old copy, in which case the members have a newer table. They would refuse a different
//! table for an epoch that they know, and all its successors.
//!
//! ```text
//! started --a majority has connected, and its newest table is adopted--> makes tables
//!         --some have connected, and the others have had time----------> makes tables: the others may be dead
//!         --none has connected within MEMBERS_AWAITED_MS---------------> makes tables
//! ```
//! The access list has a roll call of its own, in its `Registry`, which waits for every member with a certificate,
//! since a single node may hold the last list. Waiting for all members here would let one dead node hold up every
//! table.

use super::Manager;
use crate::limits::{MEMBERS_AWAITED_MS, REPORT_STALE_MS};
use gtstore_protocol::limits::{MEMBERS_MAX, REDIAL_MS};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{DiskUuid, Instant};
use std::collections::BTreeSet;

/// The error for a change requested during the roll call.
pub(super) const TOO_EARLY: &str = "the manager was just started, and waits for more of its nodes to connect, for \
                                    they may know of later changes; nothing was changed: try again";

/// The state kept until a majority of members has connected.
#[derive(Debug)]
pub(super) struct RollCall {
    /// The table from which members' tables must descend: the one read at start, or one adopted since.
    pub(super) table: Table,
    /// The disks of the nodes that have connected.
    come: BTreeSet<DiskUuid>,
    /// When the first node connected.
    first_at: Option<Instant>,
}

impl RollCall {
    /// Starts a roll call; `None` if there is no member that could have a newer table.
    pub(super) fn of(table: &Table) -> Option<Self> {
        let begin = || Self { table: table.clone(), come: BTreeSet::new(), first_at: None };
        table.eligible().next().is_some().then(begin)
    }

    /// Records a connected node, which may be a member only in a newer table.
    pub(super) fn note(&mut self, now: Instant, disk: DiskUuid) {
        self.first_at.get_or_insert(now);
        if self.come.len() < MEMBERS_MAX {
            self.come.insert(disk);
        }
    }

    /// How many members have connected.
    fn count(&self) -> usize {
        self.table.eligible().filter(|(_, member)| self.come.contains(&member.disk_uuid)).count()
    }

    /// Whether a majority of members has connected.
    pub(super) fn is_over(&self) -> bool {
        2 * self.count() > self.table.eligible().count()
    }
}

impl Manager {
    /// When the restarted manager may begin to make new tables, if no further members connect.
    pub(super) fn begins_at(&self) -> Instant {
        match &self.roll_call {
            None => Instant::default(),
            Some(roll_call) if roll_call.count() > 0 => {
                self.known_at().max(roll_call.first_at.unwrap_or_default().after_ms(2 * REPORT_STALE_MS))
            }
            Some(_) => self.awake_since.unwrap_or_default().after_ms(MEMBERS_AWAITED_MS),
        }
    }

    /// Whether live members have had time to redial, and still too few have connected to allow changes.
    pub(super) fn is_too_early(&self, now: Instant) -> bool {
        let dialled_at = self.awake_since.unwrap_or_default().after_ms(REDIAL_MS.1);
        self.roll_call.is_some() && dialled_at < now && now < self.begins_at()
    }
}
