//! A simulated operator who repeatedly changes the number of copies of all keyspaces, alongside any scenario.

use super::placement::Placer;
use super::world::{Outside, World};
use gtstore_protocol::ring::{Copies, Edit, KeyspaceSettings, MemberState, SettingsChoice};
use gtstore_protocol::types::Epoch;
use gtstore_protocol::wire::client::ClusterCommand;
use std::collections::VecDeque;

/// Seeds from this number on change the number of copies. `--copies` adds this number to the given seeds.
pub const RESIZING_SEEDS: u64 = 1_000_000_000;
/// The keyspace that keeps R = W = 1. All others get majorities.
pub(super) const LOOSE: &str = "loose";

/// How often the operator looks at the table.
const LOOK_US: (u64, u64) = (50_000, 600_000);
/// At one in this many of its checks, the operator cancels the change in progress, and then begins it again.
const CANCEL_ONE_IN: u64 = 40;
/// The factor by which clients' pauses are lengthened, so that their calls last through all the changes.
pub(super) const STRETCH: u64 = 8;
/// For this long after a change begins or ends, pauses are not lengthened, since nodes may then have different tables.
const BUSY_US: u64 = 400_000;

/// The operator's plan of replication factors to set one after the other, and its progress.
#[derive(Debug, Default)]
pub(super) struct Course {
    pub(super) left: VecDeque<u8>,
    /// How many changes have finished.
    pub(super) done: usize,
    /// True if the quorums have changed since this flag was last cleared.
    pub(super) has_news: bool,
    look_at_us: u64,
    /// The latest change of the quorums, and when it was seen.
    seen: (Epoch, u64),
}

impl World {
    /// Makes the operator go through these numbers of copies, if the seed is at least [`RESIZING_SEEDS`]. It also
    /// changes placements, if the seed asks for that.
    pub(super) fn begin_course(&mut self, seed: u64, course: &[u8]) {
        self.course.left.extend(course.iter().filter(|_| seed >= RESIZING_SEEDS));
        self.placer = Placer::draw(seed);
    }

    /// Whether the operator has changes left to make.
    pub(super) fn is_on_course(&self) -> bool {
        !(self.course.left.is_empty() && self.placer.left.is_empty())
    }

    /// Asks the manager once for `n` copies of every keyspace. It may refuse.
    pub(super) fn resize(&mut self, n: u8) {
        let Some(table) = self.table().cloned() else { return };
        for (&id, keyspace) in table.keyspaces.iter().filter(|(id, _)| table.copies_of(**id).next != n) {
            let usual = SettingsChoice { n: Some(n), ..SettingsChoice::default() }.over(keyspace.settings);
            let settings =
                if keyspace.name == LOOSE { KeyspaceSettings { r: 1, w: 1, ..usual } } else { usual };
            self.note(|| format!("operator: n {n} for {}", keyspace.name));
            self.ask_as_operator(Edit::Resize(settings).request(id));
        }
    }

    /// Whether every keyspace has `n` copies.
    pub(super) fn has_copies(&self, n: u8) -> bool {
        self.table().is_some_and(|table| {
            table
                .keyspaces
                .iter()
                .all(|(&id, it)| it.is_draining() || table.copies_of(id) == Copies::steady(n))
        })
    }

    /// Takes the operator's next step, if it is time.
    pub(super) fn follow_course(&mut self) {
        let Some(epoch) = self.table().filter(|_| self.is_on_course()).map(|table| table.resize.epoch) else {
            return;
        };
        if epoch != self.course.seen.0 {
            (self.course.seen, self.course.has_news) = ((epoch, self.now_us), true);
        }
        self.follow_placer();
        let Some((&n, table)) = self.course.left.front().zip(self.table()) else { return };
        let is_resizing = table.is_redistributing();
        // Skip a number of copies for which too few nodes remain, since some may have left or died. Do not cancel while
        // a node is joining, because that would stop the join too, and leave that node waiting.
        let is_possible = table.eligible().count() >= usize::from(n);
        let may_cancel = is_resizing && table.members.values().all(|it| it.state != MemberState::Joining);
        if self.now_us < self.course.look_at_us {
            return;
        }
        self.course.look_at_us = self.now_us + self.rng.range(LOOK_US.0, LOOK_US.1);
        if self.has_copies(n) || !is_possible {
            self.course.left.pop_front();
            self.course.done += usize::from(is_possible);
        } else if may_cancel && self.rng.once_in(CANCEL_ONE_IN) {
            self.note(|| "operator: cancels the change of n".to_owned());
            self.tell_operator(ClusterCommand::Cancel);
        } else {
            self.resize(n);
        }
    }

    /// The delay of an event, lengthened while the operator has changes left. Faults are spaced out too, because a
    /// change finishes only while all owners are up.
    pub(super) fn stretched(&self, after_us: u64, event: Outside) -> u64 {
        match event {
            _ if !self.is_on_course() || self.now_us < self.course.seen.1 + BUSY_US => after_us,
            Outside::Client(_) => STRETCH * after_us,
            Outside::Fault => 2 * after_us,
            _ => after_us,
        }
    }
}
