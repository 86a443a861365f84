//! Automatic eviction of members that have been silent for too long (`--evict-after`).
//!
//! A member's silence counts only while the manager hears most members. Otherwise the manager itself is probably
//! cut off: that time is not counted, and members then get [`RETURN_MS`] to reconnect. A member that its peers
//! still hear is not evicted, since only its link to the manager is broken.
//!
//! ```text
//! heard --silent for --evict-after while a majority was heard, and a majority is heard after that--> due
//! due --no live member hears it, each of its sectors has a complete copy on a live member, the others have room,
//!       and no rebuild is running, unless the rebuild may be blocked on this member--> evicted
//! ```

use super::Manager;
use super::absence::may_hold_sectors;
use super::io::Output;
use gtstore_access::audit::Entry;
use gtstore_protocol::limits::members::REPORT_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::change::give_up;
use gtstore_protocol::ring::{Durability, MemberState, Table};
use gtstore_protocol::types::{Instant, NodeId, Now};
use std::collections::{BTreeMap, BTreeSet};

/// How long members get to reconnect after the manager was cut off, in milliseconds. A connection across a
/// partition times out within ten seconds, and a dial within five.
const RETURN_MS: u64 = 10_000;
/// How often a due but blocked eviction is checked again, in milliseconds.
const AGAIN_MS: u64 = REPORT_MS;
/// How often an eviction that the other disks have no room for is planned and logged again, in milliseconds.
const NO_ROOM_MS: u64 = 30_000;
/// Minimum interval between updates of silence times, in milliseconds, so that not every report causes one.
const COUNT_MS: u64 = 100;

/// How long each member has been silent, excluding time in which the manager was cut off.
#[derive(Debug, Default)]
pub(super) struct Silences {
    /// The start of each member's silence, shifted forward by the excluded time.
    since: BTreeMap<NodeId, Instant>,
    counted_at: Instant,
    /// No member is evicted before this time.
    not_before: Instant,
    /// The members that are not evicted because they hold the only copy of some keys. Each has been logged once.
    spared: BTreeSet<NodeId>,
}

impl Manager {
    /// Changes the [options](super::Options) of eviction. Silence was not counted while eviction was off, so it counts
    /// from now when that is turned on.
    pub fn set_eviction(&mut self, now: Instant, after_ms: Option<u64>, evicts_single_copies: bool) {
        if self.evict_after_ms.is_none() {
            self.silences = Silences { counted_at: now, ..Silences::default() };
        }
        (self.evict_after_ms, self.evicts_single_copies) = (after_ms, evicts_single_copies);
    }

    /// Updates the silence times. Called before an input is handled, so that a member that is up now has been up
    /// since the previous input.
    pub(super) fn count_silence(&mut self, now: Instant) {
        let passed_us = now.micros_since(self.silences.counted_at);
        if self.evict_after_ms.is_none() || passed_us < COUNT_MS * 1000 {
            return;
        }
        let hears_most =
            self.most_heard(now, &self.table).is_some() || self.planted.is(Mutant::EvictWhenCutOff);
        if !hears_most {
            self.silences.not_before = now.after_ms(RETURN_MS);
        }
        let counted_at = std::mem::replace(&mut self.silences.counted_at, now);
        let known = std::mem::take(&mut self.silences.since);
        let silence = |node: NodeId| {
            let heard = self.members.heard(node).filter(|&heard| heard >= counted_at);
            let since = heard.or_else(|| known.get(&node).copied()).unwrap_or(now);
            let since = if hears_most { since } else { Instant(since.0 + passed_us).min(now) };
            (node, since)
        };
        let members = self.table.members.iter().filter(|entry| may_hold_sectors(entry.1.state));
        self.silences.since = members.map(|(&node, _)| silence(node)).collect();
    }

    /// The latest time at or after which the manager has had a message from each of a majority of the members. `None`
    /// unless a majority is up.
    fn most_heard(&self, now: Instant, table: &Table) -> Option<Instant> {
        let up = table.eligible().filter(|&(node, _)| self.members.is_up(node, now));
        let mut heard: Vec<Instant> = up.filter_map(|(node, _)| self.members.heard(node)).collect();
        heard.sort_unstable_by(|one, other| other.cmp(one));
        heard.get(table.eligible().count() / 2).copied()
    }

    /// When the next member may be due, if it stays silent.
    pub(super) fn evict_at(&self) -> Option<Instant> {
        let first = self.silences.since.values().min()?;
        Some(first.after_ms(self.evict_after_ms?).max(self.silences.not_before))
    }

    /// Evicts one member that has been silent for too long, if that is safe. The audit's entry goes to `when_durable`.
    pub(super) fn evict(&mut self, now: Now, next: &mut Table, when_durable: &mut Vec<Output>) {
        if self.evict_at().is_none_or(|at| at > now.mono) {
            return;
        }
        self.silences.not_before = now.mono.after_ms(AGAIN_MS);
        let mut due = self.evictable(now.mono, next);
        let spared = due.extract_if(.., |node| self.single_copies_of(next, *node).is_some()).collect();
        let logged = std::mem::replace(&mut self.silences.spared, spared);
        for &node in self.silences.spared.difference(&logged) {
            log::warn!(
                "node {node} has been away for too long, and is not evicted: it has the only copy of keys of keyspace \
                 {}. Start it again, or drop those keys with `gtstore cluster replace {node}` or --evict-single-copies",
                self.single_copies_of(next, node).unwrap_or_default()
            );
        }
        let Some(&node) = due.first() else { return };
        let mut without = next.clone();
        give_up(&mut without, node);
        if let Err(error) = self.check_room(now.mono, &without) {
            self.silences.not_before = now.mono.after_ms(NO_ROOM_MS);
            return log::warn!("node {node} has been away for too long, and is not evicted: {error}");
        }
        log::warn!("node {node} has been away for too long: its sectors are rebuilt on other nodes");
        *next = without;
        let entry =
            Entry::changed_cluster("cluster").detail(format_args!("evict node {node}, after --evict-after"));
        when_durable.push(Output::Access(gtstore_access::Output::Audit(entry)));
        // Plan in a later table: a slot's move cannot be cancelled and restarted in the same epoch.
        self.plan_soon(now.mono);
    }

    /// The name of a keyspace whose only copy of some sector is on `node`, and must not be dropped. A keyspace in
    /// memory does not count, since it is lost with every restart anyway.
    fn single_copies_of<'a>(&self, table: &'a Table, node: NodeId) -> Option<&'a str> {
        let is_first = || table.sectors.iter().any(|sector| sector.holders(1).any(|holder| holder == node));
        let mut keyspaces = table.keyspaces.values().filter(|keyspace| !keyspace.is_draining());
        let single = keyspaces.find(|it| it.settings.n == 1 && it.settings.durability != Durability::Memory);
        single.filter(|_| !self.evicts_single_copies && is_first()).map(|keyspace| keyspace.name.as_str())
    }

    /// The members that have been silent for long enough and whose sectors have other copies, the longest silent first.
    /// During a rebuild only members that may block it qualify, since any other may hold the last copy of some write.
    fn evictable(&self, now: Instant, table: &Table) -> Vec<NodeId> {
        let Some(most_heard) = self.most_heard(now, table) else { return Vec::new() };
        let is_up = |node| self.members.is_up(node, now);
        let up = table.eligible().filter(|&(node, _)| is_up(node)).count();
        if up < usize::from(table.n) || !table.is_serving() {
            return Vec::new();
        }
        let is_rebuilding = table.members.values().any(|member| member.state == MemberState::Lost);
        let awaited = is_rebuilding.then(|| match self.planted.is(Mutant::EvictOneAlone) {
            false => parties_to_moves(table),
            true => BTreeSet::new(),
        });
        let is_due = |node: NodeId, since: Instant| {
            let state = table.members.get(&node).map(|member| member.state);
            state.is_some_and(may_hold_sectors)
                && !is_up(node)
                && since.after_ms(self.evict_after_ms.unwrap_or(u64::MAX)) <= most_heard
        };
        let due = self.silences.since.iter().filter(|&(&node, &since)| is_due(node, since));
        let mut due: Vec<_> = due
            .filter(|(node, _)| awaited.as_ref().is_none_or(|awaited| awaited.contains(node)))
            .filter(|&(&node, _)| !self.is_heard_elsewhere(now, table, node))
            .filter(|&(&node, _)| self.is_held_elsewhere(now, table, node))
            .collect();
        due.sort_by_key(|&(_, since)| since);
        due.into_iter().map(|(&node, _)| node).collect()
    }

    /// Whether some live member has not reported `node` as silent, and so may still hear it.
    pub(super) fn is_heard_elsewhere(&self, now: Instant, table: &Table, node: NodeId) -> bool {
        let mut others = table.present().map(|(other, _)| other).filter(|&other| other != node);
        let hears = |other| {
            !table.is_lost(other) && self.members.is_up(other, now) && self.members.may_hear(other, node)
        };
        others.any(hears) && !self.planted.is(Mutant::EvictThoughHeard)
    }

    /// Whether each sector of `node` has another copy on a live member whose copies are complete. A damaged or
    /// restored copy does not count, since it may need `node` to be refilled.
    ///
    /// Keyspaces with fewer copies are checked too, except single-copy ones: see `single_copies_of`. A strong keyspace
    /// needs half of its copies, so that every majority that has accepted a write still includes a live copy.
    fn is_held_elsewhere(&self, now: Instant, table: &Table, node: NodeId) -> bool {
        let is_live = |holder: NodeId| {
            holder != node
                && !table.is_lost(holder)
                && self.members.is_up(holder, now)
                && self.members.is_whole(holder)
        };
        let needs = table.keyspaces.iter().map(|(id, keyspace)| {
            let copies = usize::from(keyspace.settings.n);
            (copies, if id.is_strong() { copies.div_ceil(2) } else { 1 })
        });
        let needs: BTreeSet<_> = needs.filter(|&(copies, _)| copies > 1 || table.complete_n() == 1).collect();
        needs.into_iter().all(|(copies, needed)| {
            let mut held =
                table.sectors.iter().filter(|sector| sector.holders(copies).any(|one| one == node));
            held.all(|sector| sector.holders(copies).filter(|&one| is_live(one)).count() >= needed)
        })
    }
}

/// The nodes that a move may wait for: all owners of moving sectors, and those that take part in a redistribution. A
/// move needs its sources and its new owner, and a source may first have to compare its copy with the other owners.
fn parties_to_moves(table: &Table) -> BTreeSet<NodeId> {
    let moving = table.sectors.iter().filter(|sector| sector.is_moving());
    moving.flat_map(|sector| sector.nodes(sector.slots.len())).chain(table.redistributing_owners()).collect()
}
