//! Explicit moves: an operator names the sectors and their new owner.

use super::step::Step;
use super::{Draft, Plan};
use crate::ring::Table;
use crate::types::{NodeId, SectorId};
use std::collections::BTreeSet;
use std::fmt;

/// Why sectors cannot be moved to a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MoveError {
    /// The table knows no such node.
    UnknownNode(NodeId),
    /// The node is leaving, has left, or has no weight.
    MayNotOwn(NodeId),
    /// The range ends before it begins.
    EmptyRange,
    /// The range ends beyond the table.
    BeyondTable {
        /// The number of sectors in the table.
        sectors: usize,
    },
    /// The sector already has a moving slot.
    AlreadyMoving(SectorId),
    /// The sector has no owners yet.
    Unowned(SectorId),
    /// All owners that could give up the sector are away.
    OwnersAway(SectorId),
}

/// Gives a node a copy of each sector in `first..=last` that it does not own.
///
/// The source is an owner whose replacement does not worsen the zone spread: an ineligible one first, otherwise
/// the one with the most copies for its weight. Owners that are `away` cannot send. Nothing else changes.
/// [`super::plan`] does not remember explicit moves, so the next plan takes back any excess over the node's share.
///
/// # Errors
/// The node or the range is invalid. Nothing moves then.
pub fn move_sectors(
    table: &Table,
    to: NodeId,
    first: SectorId,
    last: SectorId,
    away: &BTreeSet<NodeId>,
) -> Result<Plan, MoveError> {
    let member = table.members.get(&to).ok_or(MoveError::UnknownNode(to))?;
    if !member.may_own() {
        return Err(MoveError::MayNotOwn(to));
    }
    if first > last {
        return Err(MoveError::EmptyRange);
    }
    let range = usize::from(first.0)..usize::from(last.0) + 1;
    if range.end > table.sectors.len() {
        return Err(MoveError::BeyondTable { sectors: table.sectors.len() });
    }
    // Plan as if no member were unreachable, so that the copies of unreachable members still count toward the zones
    // that a sector spans.
    let mut draft = Draft::new(table, &BTreeSet::new());
    let to = draft.index_of(to).ok_or(MoveError::UnknownNode(to))?;
    for id in (first.0..=last.0).map(SectorId) {
        if table.sector(id).is_moving() {
            return Err(MoveError::AlreadyMoving(id));
        }
        let sector = usize::from(id.0);
        if draft.owners(sector).any(|owner| owner == to) {
            continue;
        }
        if table.sector(id).slots.is_empty() {
            return Err(MoveError::Unowned(id));
        }
        draft.take(draft.giver(sector, to, away).ok_or(MoveError::OwnersAway(id))?);
    }
    Ok(draft.into_plan(table))
}

impl Draft {
    /// Chooses the slot of a settled sector that node `to` should take over. Unless owners are unreachable, there
    /// always is one: a slot on the host of `to`, or else one in its zone, or else any slot.
    fn giver(&self, sector: usize, to: usize, away: &BTreeSet<NodeId>) -> Option<Step> {
        let owner = |step: Step| &self.nodes[self.sectors[sector][step.place].owner];
        let steps = (0..self.sectors[sector].len()).map(|place| Step { sector, place, to });
        let open = steps.filter(|&step| self.may_take(step) && !away.contains(&owner(step).id));
        open.max_by_key(|&step| {
            let node = owner(step);
            let per_weight = (node.held as u64 * u64::from(u16::MAX)).checked_div(node.weight);
            (per_weight.unwrap_or(u64::MAX), std::cmp::Reverse(step.place))
        })
    }
}

impl fmt::Display for MoveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MoveError::UnknownNode(node) => write!(f, "there is no node {node}"),
            MoveError::MayNotOwn(node) => {
                write!(f, "node {node} may not own sectors: it is leaving, has left, or has no weight")
            }
            MoveError::EmptyRange => f.write_str("the range of sectors ends before it begins"),
            MoveError::BeyondTable { sectors } => {
                write!(f, "the last sector is {}", sectors.saturating_sub(1))
            }
            MoveError::AlreadyMoving(sector) => write!(f, "sector {sector} is moving already"),
            MoveError::Unowned(sector) => write!(f, "sector {sector} has no owners yet"),
            MoveError::OwnersAway(sector) => write!(
                f,
                "the owners that could give up sector {sector} are away: start them first, or evict them if they \
                 are dead (`gtstore cluster replace NODE`)"
            ),
        }
    }
}
