//! Staging and applying an operator's membership changes.
//!
//! Staged changes are in the table, because that is the manager's only durable state. Their result is a pure
//! function of the table: [`enact`] applies them to a clone, and the planner chooses which copies move. Nothing
//! here moves data; nodes do that when they get the new table.

use super::MemberState::{Joining, Leaving, Left, Lost, Normal, Removed, Waiting};
use super::{Change, Member, MemberState, Slot, Table, plan_around};
use crate::limits::STAGED_MAX;
use crate::types::{NodeId, SectorId};
use std::collections::BTreeSet;
use std::fmt;

/// Why a change cannot be staged or carried out.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChangeError {
    /// There is no such member.
    Unknown(NodeId),
    /// The member's state does not allow the change.
    Standing(NodeId, MemberState, &'static str),
    /// Fewer members than N could own sectors.
    TooFew {
        /// The number of members that could still own sectors.
        left: usize,
        /// The number of members needed: N, the copies per sector.
        needed: usize,
    },
    /// The dead member cannot be evicted, because fewer than N members would be left to store the copies.
    NoSuccessor {
        /// The member to be evicted.
        dead: NodeId,
        /// A node that waits to join, and could take its place.
        waiting: Option<NodeId>,
    },
    /// The manager does not know yet whether a node is up, but will within seconds. The text gives the reason.
    NotKnownYet(String),
    /// Fewer than N live members could take over the sectors.
    TooFewUp {
        /// The number of live members that could own sectors.
        up: usize,
        /// The number of live members needed: N, the copies per sector.
        needed: usize,
    },
    /// At least half of the members that could take over the sectors are unreachable.
    MostAway {
        /// The number of members that could take over sectors and are up.
        up: usize,
        /// The number of members that could take over sectors but are unreachable.
        away: usize,
    },
    /// The range of sectors is empty, or extends beyond the table.
    NoSuchSectors {
        /// The number of sectors in the table.
        sectors: usize,
    },
    /// Earlier moves have not finished. The value is the number of sectors that are still moving.
    Moving(usize),
    /// The list of staged changes has reached `STAGED_MAX`.
    Full,
    /// Nothing is staged.
    Nothing,
    /// The table has changed since the plan was reviewed.
    MovedOn {
        /// The current epoch.
        epoch: u64,
    },
    /// Any other reason, as a message.
    Other(String),
}

impl ChangeError {
    /// The suffix of the message of [`NotKnownYet`](Self::NotKnownYet). A reply carries only the message, so clients
    /// recognise the error by this suffix.
    pub const TRY_AGAIN: &str = "; try again in a few seconds";
}

impl fmt::Display for ChangeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChangeError::Unknown(node) => write!(f, "there is no node {node}; see `gtstore status`"),
            ChangeError::Standing(node, state, wanted) => {
                write!(f, "node {node} is {state}, and {wanted}")
            }
            ChangeError::TooFew { left, needed } => write!(
                f,
                "{left} nodes would be left to own sectors, and each sector has {needed} copies on distinct nodes; \
                 add nodes first"
            ),
            ChangeError::NoSuccessor { dead, waiting: Some(new) } => write!(
                f,
                "too few nodes would be left for the copies of each sector; node {new} is waiting to join: run \
                 `gtstore cluster replace {dead} {new} --apply`"
            ),
            ChangeError::NoSuccessor { dead, waiting: None } => write!(
                f,
                "too few nodes would be left for the copies of each sector; start a new node with an empty directory \
                 and --manual, then run `gtstore cluster replace {dead} NEW --apply`"
            ),
            ChangeError::NotKnownYet(why) => write!(f, "{why}{}", Self::TRY_AGAIN),
            ChangeError::TooFewUp { up, needed } => write!(
                f,
                "only {up} nodes that are up would be left to own sectors, and each sector has {needed} copies on \
                 distinct nodes; start those that are down, or add nodes, first"
            ),
            ChangeError::MostAway { up, away } => write!(
                f,
                "of the nodes that would be left {up} are up and {away} are away, and it would wait for these; start \
                 them, or evict those that are dead (`gtstore cluster replace NODE`), first"
            ),
            ChangeError::NoSuchSectors { sectors } => {
                write!(f, "there are {sectors} sectors, from 0 on, and the first must not be behind the last")
            }
            ChangeError::Moving(count) => write!(
                f,
                "{count} sectors are moving: wait for them (`gtstore cluster transfers`), or call them off \
                 (`gtstore cluster cancel`)"
            ),
            ChangeError::Full => write!(f, "{STAGED_MAX} changes are staged already, the most there can be"),
            ChangeError::Nothing => write!(f, "nothing is staged"),
            ChangeError::MovedOn { epoch } => write!(
                f,
                "the table has changed since: its epoch is {epoch} now; look at `gtstore cluster plan` again"
            ),
            ChangeError::Other(text) => f.write_str(text),
        }
    }
}

/// Stages a change, if it is valid together with those already staged.
///
/// # Errors
/// Why the change is invalid. The table is then unchanged.
pub fn stage(table: &mut Table, change: Change) -> Result<(), ChangeError> {
    if table.staged.len() >= STAGED_MAX {
        return Err(ChangeError::Full);
    }
    let mut next = table.clone();
    let is_over = |staged: &Change| matches!(*staged, Change::Replace { dead, .. } if table.is_former(dead));
    next.staged.retain(|staged| !is_undone_by(staged, &change) && !is_over(staged));
    next.staged.push(change);
    alter(&next, &BTreeSet::new())?;
    table.staged = next.staged;
    Ok(())
}

/// The table with all staged changes applied: members in their new states, and slots moving.
///
/// While sectors move, only dead nodes can be replaced, because the moves might otherwise wait for them forever.
/// Their remaining sectors are planned after those moves. `heat` is the load per sector when balancing by load,
/// and otherwise empty. Members that are `away` keep their sectors and get no new ones.
///
/// # Errors
/// Why the changes cannot be applied.
pub fn enact(table: &Table, heat: &[u64], away: &BTreeSet<NodeId>) -> Result<Table, ChangeError> {
    if table.staged.is_empty() {
        return Err(ChangeError::Nothing);
    }
    let moving = table.moving_sectors();
    let is_urgent = |change: &Change| matches!(change, Change::Replace { .. });
    if moving > 0 && !table.staged.iter().all(is_urgent) {
        return Err(ChangeError::Moving(moving));
    }
    let mut next = alter(table, away)?;
    if moving > 0 {
        next.staged.clear();
        return Ok(next);
    }
    // Skip the planner if there are only explicit moves, because it would undo some of them. Also skip it while a new
    // cluster has too few members.
    let may_place = next.is_serving() || next.eligible().count() >= usize::from(next.members_min);
    if may_place && !table.staged.iter().all(|change| matches!(change, Change::Move { .. })) {
        for (id, slots) in plan_around(&next, heat, away).changes {
            set_slots(&mut next, id, slots);
        }
    }
    next.staged.clear();
    Ok(next)
}

/// Whether every staged change replaces a node that is already evicted, and any replacement that it names has already
/// joined. That happens if the manager evicted the node before the operator did. The rebuild then keeps raising the
/// epoch, so the epoch that the operator reviewed is soon outdated. Such changes decide nothing new, so they are
/// applied without comparing epochs.
#[doc(hidden)]
#[must_use]
pub fn repeats_evictions(table: &Table) -> bool {
    let state = |node| table.members.get(&node).map(|member| member.state);
    let is_repeated = |change: &Change| {
        matches!(*change, Change::Replace { dead, by }
            if matches!(state(dead), Some(Lost | Removed))
                && by.is_none_or(|by| matches!(state(by), Some(Joining | Normal))))
    };
    !table.staged.is_empty() && table.staged.iter().all(is_repeated)
}

/// Whether `change` supersedes the `staged` one.
fn is_undone_by(staged: &Change, change: &Change) -> bool {
    match (staged, change) {
        (Change::Weight { node, .. }, Change::Weight { node: again, .. }) => node == again,
        // Replacing a node cancels its other changes.
        (
            Change::Replace { dead: node, .. }
            | Change::Join(node)
            | Change::Leave(node)
            | Change::Weight { node, .. },
            Change::Replace { dead, .. },
        ) => node == dead,
        (Change::Balance { .. }, Change::Balance { .. }) => true,
        (earlier, later) => earlier == later,
    }
}

fn set_slots(table: &mut Table, id: SectorId, slots: Vec<Slot>) {
    let epoch = table.epoch;
    if let Some(sector) = table.sectors.get_mut(usize::from(id.0)) {
        sector.slots = slots;
        sector.conf_epoch = epoch;
    }
}

/// Applies the staged changes without running the planner.
fn alter(table: &Table, away: &BTreeSet<NodeId>) -> Result<Table, ChangeError> {
    let mut next = table.clone();
    for &change in &table.staged {
        alter_one(&mut next, change)?;
    }
    let (left, needed) = (next.eligible().count(), usize::from(next.n));
    if left < needed && next.is_serving() {
        return Err(match table.staged.last() {
            Some(&Change::Replace { dead, .. }) => {
                let waiting = next.present().find(|(_, member)| member.state == Waiting);
                ChangeError::NoSuccessor { dead, waiting: waiting.map(|(node, _)| node) }
            }
            Some(_) | None => ChangeError::TooFew { left, needed },
        });
    }
    for &change in &table.staged {
        match change {
            // While a keyspace is redistributed, no copy may move. The planner reassigns the dead node's
            // copies once that change has ended.
            Change::Replace { .. } if next.is_redistributing() => {}
            Change::Replace { dead, by: Some(by) } => hand_over(&mut next, dead, by),
            Change::Join(_)
            | Change::Leave(_)
            | Change::Weight { .. }
            | Change::Balance { .. }
            | Change::Replace { by: None, .. } => {}
            Change::Move { to, first, last } => {
                let moves = super::move_sectors(&next, to, first, last, away)
                    .map_err(|error| ChangeError::Other(error.to_string()))?;
                for (id, slots) in moves.changes {
                    set_slots(&mut next, id, slots);
                }
            }
        }
    }
    Ok(next)
}

/// Checks one membership change, and updates the members' states for it. The caller starts the data moves that it
/// needs.
fn alter_one(next: &mut Table, change: Change) -> Result<(), ChangeError> {
    match change {
        Change::Join(node) => join(next, node),
        Change::Leave(node) => leave(next, node),
        Change::Replace { dead, by } => {
            evict(next, dead)?;
            by.map_or(Ok(()), |by| join_as_replacement(next, by))
        }
        Change::Weight { node, weight } => set_weight(next, node, weight),
        Change::Move { to, first, last } => check_move(next, to, first, last),
        Change::Balance { .. } => Ok(()),
    }
}

fn known(table: &mut Table, node: NodeId) -> Result<&mut Member, ChangeError> {
    table.members.get_mut(&node).ok_or(ChangeError::Unknown(node))
}

fn join(next: &mut Table, node: NodeId) -> Result<(), ChangeError> {
    let member = known(next, node)?;
    match member.state {
        Waiting | Leaving => member.state = Joining,
        // Joining twice is harmless.
        Joining | Normal => {}
        state @ (Lost | Removed | Left) => {
            return Err(ChangeError::Standing(node, state, "cannot join again; give it an empty directory"));
        }
    }
    Ok(())
}

fn leave(next: &mut Table, node: NodeId) -> Result<(), ChangeError> {
    let member = known(next, node)?;
    match member.state {
        Joining | Normal | Leaving | Waiting => member.state = Leaving,
        state @ (Lost | Removed | Left) => {
            return Err(ChangeError::Standing(node, state, "has nothing to hand over any more"));
        }
    }
    Ok(())
}

fn evict(next: &mut Table, dead: NodeId) -> Result<(), ChangeError> {
    match known(next, dead)?.state {
        Joining | Normal | Leaving | Waiting | Lost => give_up(next, dead),
        // Evicting twice is harmless, and an operator cannot know whether the manager has been quicker.
        Removed => {}
        Left => return Err(ChangeError::Standing(dead, Left, "owns nothing")),
    }
    Ok(())
}

fn join_as_replacement(next: &mut Table, node: NodeId) -> Result<(), ChangeError> {
    let member = known(next, node)?;
    match member.state {
        Waiting | Joining => member.state = Joining,
        Normal => {}
        state @ (Leaving | Left | Lost | Removed) => {
            return Err(ChangeError::Standing(node, state, "cannot own sectors"));
        }
    }
    Ok(())
}

fn set_weight(next: &mut Table, node: NodeId, weight: u16) -> Result<(), ChangeError> {
    let member = known(next, node)?;
    match member.state {
        Joining | Normal | Waiting => member.weight = weight,
        state @ (Leaving | Left | Lost | Removed) => {
            return Err(ChangeError::Standing(node, state, "gets no sectors"));
        }
    }
    Ok(())
}

fn check_move(table: &Table, to: NodeId, first: SectorId, last: SectorId) -> Result<(), ChangeError> {
    let member = table.members.get(&to).ok_or(ChangeError::Unknown(to))?;
    if !member.may_own() {
        return Err(ChangeError::Standing(to, member.state, "cannot own sectors"));
    }
    let sectors = table.sectors.len();
    if first > last || usize::from(last.0) >= sectors {
        return Err(ChangeError::NoSuchSectors { sectors });
    }
    Ok(())
}

/// Evicts a node: cancels the moves to it and marks it lost, so that its copies are rebuilt from other owners.
///
/// If the node stores a keyspace that is being redistributed, relocations and changes to fewer copies are cancelled
/// too, since the node may hold one of the copies that were to remain.
pub fn give_up(table: &mut Table, dead: NodeId) {
    if table.redistributing_owners().contains(&dead) {
        table.cancel_relocations(|_| true);
        table.cancel_resize(|_, copies| copies.next < copies.now);
    }
    table.call_off(|_, new| new == dead);
    if let Some(member) = table.members.get_mut(&dead) {
        member.state = Lost;
    }
}

/// Moves a dead node's slots to `by`, except in sectors where `by` already has a slot, or where its host would get a
/// further copy. Those are left to the planner, which would otherwise move a live copy during the rebuild.
fn hand_over(next: &mut Table, dead: NodeId, by: NodeId) {
    let (since, host) = (next.epoch, next.host(by));
    let is_beside =
        |&node: &NodeId| next.host(node) == host && next.host(dead) != host && !next.is_lost(node);
    let taken: BTreeSet<NodeId> = next.members.keys().copied().filter(is_beside).chain([by]).collect();
    for sector in &mut next.sectors {
        if sector.nodes(sector.slots.len()).any(|node| taken.contains(&node)) {
            continue;
        }
        for slot in &mut sector.slots {
            if *slot == Slot::Settled(dead) {
                *slot = Slot::Moving { old: dead, new: by, since };
                sector.conf_epoch = since;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::plan;
    use crate::types::{ClusterId, DiskUuid, Epoch};

    fn cluster(nodes: u32) -> Table {
        let mut table = Table::new(ClusterId(1), 3, 64);
        for id in 1..=nodes {
            let (addr, zone, state) = (String::new(), String::new(), MemberState::Normal);
            let disk_uuid = DiskUuid(u128::from(id));
            table.members.insert(NodeId(id), Member { addr, disk_uuid, zone, weight: 100, state });
        }
        for (id, slots) in plan(&table).changes {
            set_slots(&mut table, id, slots);
        }
        table.epoch = Epoch(2);
        table
    }

    fn enacted(table: &Table, changes: &[Change]) -> Result<Table, ChangeError> {
        let mut staged = table.clone();
        for &change in changes {
            stage(&mut staged, change)?;
        }
        enact(&staged, &[], &BTreeSet::new())
    }

    fn sources(table: &Table) -> Vec<NodeId> {
        let moving = |slot: &Slot| match *slot {
            Slot::Moving { old, .. } => Some(old),
            Slot::Settled(_) => None,
        };
        table.sectors.iter().flat_map(|sector| &sector.slots).filter_map(moving).collect()
    }

    #[test]
    fn all_that_a_leaving_node_has_moves_and_nothing_else_does() {
        let table = cluster(5);
        let next = enacted(&table, &[Change::Leave(NodeId(2))]).unwrap();
        assert_eq!(next.members[&NodeId(2)].state, MemberState::Leaving);
        assert_eq!(sources(&next), vec![NodeId(2); table.loads()[&NodeId(2)].0]);
        assert!(next.staged.is_empty());
    }

    #[test]
    fn a_dead_node_is_replaced_by_the_one_that_is_named() {
        let mut table = cluster(4);
        let spare = Member { state: MemberState::Waiting, ..table.members[&NodeId(1)].clone() };
        table.members.insert(NodeId(5), spare);
        let next = enacted(&table, &[Change::Replace { dead: NodeId(3), by: Some(NodeId(5)) }]).unwrap();
        for slot in next.sectors.iter().flat_map(|sector| &sector.slots) {
            match *slot {
                Slot::Moving { old, new, since } => {
                    assert_eq!((old, new, since), (NodeId(3), NodeId(5), Epoch(2)));
                }
                Slot::Settled(node) => assert_ne!(node, NodeId(3)),
            }
        }
    }

    #[test]
    fn a_replacement_on_another_host_gets_no_copy_beside_one_of_that_host() {
        let mut table = cluster(4);
        table.members.iter_mut().for_each(|(id, member)| member.addr = format!("h{id}:1"));
        let spare = Member { state: Waiting, addr: "h1:2".to_owned(), ..table.members[&NodeId(1)].clone() };
        table.members.insert(NodeId(5), spare);
        let next = enacted(&table, &[Change::Replace { dead: NodeId(3), by: Some(NodeId(5)) }]).unwrap();
        for (before, after) in table.sectors.iter().zip(&next.sectors) {
            let rebuild = Slot::Moving { old: NodeId(3), new: NodeId(5), since: Epoch(2) };
            assert!(!(before.holders(3).any(|holder| holder == NodeId(1)) && after.slots.contains(&rebuild)));
            assert!(!after.slots.contains(&Slot::Settled(NodeId(3))));
        }
    }

    #[test]
    fn nothing_is_given_out_before_as_many_have_joined_as_there_are_to_be() {
        let mut table = cluster(5);
        table.members_min = 5;
        table.sectors.iter_mut().for_each(|sector| sector.slots.clear());
        for id in [4, 5] {
            table.members.get_mut(&NodeId(id)).unwrap().state = MemberState::Waiting;
        }
        let joins = [4, 5].map(|node| Change::Join(NodeId(node)));
        assert!(!enacted(&table, &joins[..1]).unwrap().is_serving());
        assert!(enacted(&table, &joins).unwrap().is_serving());
    }

    #[test]
    fn what_cannot_be_carried_out_is_not_staged() {
        let table = cluster(4);
        let leaves = [1, 2].map(|node| Change::Leave(NodeId(node)));
        assert_eq!(enacted(&table, &leaves), Err(ChangeError::TooFew { left: 2, needed: 3 }));
        assert_eq!(enacted(&table, &[Change::Leave(NodeId(9))]), Err(ChangeError::Unknown(NodeId(9))));
        let beyond = Change::Move { to: NodeId(1), first: SectorId(3), last: SectorId(64) };
        assert_eq!(enacted(&table, &[beyond]), Err(ChangeError::NoSuchSectors { sectors: 64 }));
        assert_eq!(enacted(&table, &[]), Err(ChangeError::Nothing));
        let moving = enacted(&table, &leaves[..1]).unwrap();
        assert!(matches!(enacted(&moving, &leaves[..1]), Err(ChangeError::Moving(1..))));
    }
}
