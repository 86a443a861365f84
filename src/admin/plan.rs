//! A plan of membership changes as JSON, and what a cancel has done.

use super::json::object;
use super::standing::word;
use gtstore_protocol::ring::{Change, Slot, Table};
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::{ClusterPlan, PlanRow};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// A node's default weight.
pub const WEIGHT_USUAL: u16 = 100;

/// The members' weights, including staged changes.
pub fn weights(table: &Table) -> BTreeMap<NodeId, u16> {
    let mut weights: BTreeMap<_, _> = table.present().map(|(node, member)| (node, member.weight)).collect();
    for change in &table.staged {
        if let Change::Weight { node, weight } = *change {
            weights.insert(node, weight);
        }
    }
    weights
}

/// A plan as JSON. Its field `seconds` is null, since only a caller that knows the rate of transfers can fill it in.
pub fn json_plan(
    plan: &ClusterPlan,
    weights: &BTreeMap<NodeId, u16>,
    is_applied: bool,
) -> Map<String, Value> {
    let staged = |change: &Change| {
        let (name, node, further) = parts(change);
        let mut row = object([("change", name.into()), ("node", node.into())]);
        row.extend(further.into_iter().map(|(name, number)| (name.to_owned(), number.into())));
        row
    };
    let node = |row: &PlanRow| {
        object([
            ("id", row.node.0.into()),
            ("state", word(row.state.0).into()),
            ("state_after", word(row.state.1).into()),
            ("sectors", row.sectors.0.into()),
            ("sectors_after", row.sectors.1.into()),
            ("first_in", row.first.0.into()),
            ("first_in_after", row.first.1.into()),
            ("gets", row.gets.into()),
            ("bytes", row.bytes.into()),
            ("weight", weights.get(&row.node).copied().unwrap_or(WEIGHT_USUAL).into()),
        ])
    };
    object([
        ("epoch", plan.epoch.0.into()),
        ("applied", is_applied.into()),
        ("staged", plan.staged.iter().map(staged).collect()),
        ("obstacle", (!plan.obstacle.is_empty()).then_some(plan.obstacle.as_str()).into()),
        ("moves", plan.moves.into()),
        ("bytes", plan.rows.iter().map(|row| row.bytes).sum::<u64>().into()),
        ("seconds", Value::Null),
        ("orphans", plan.orphans.into()),
        ("nodes", plan.rows.iter().map(node).collect()),
    ])
}

/// A named parameter of a change; `None` if the planner chooses it.
pub type Named = (&'static str, Option<u32>);

/// A change's kind, its node if it has one, and its other parameters.
pub fn parts(change: &Change) -> (&'static str, Option<u32>, Vec<Named>) {
    match *change {
        Change::Join(node) => ("join", Some(node.0), Vec::new()),
        Change::Leave(node) => ("leave", Some(node.0), Vec::new()),
        Change::Replace { dead, by } => ("replace", Some(dead.0), vec![("by", by.map(|by| by.0))]),
        Change::Move { to, first, last } => {
            let ends = [("first", first), ("last", last)];
            ("move", Some(to.0), ends.map(|(name, sector)| (name, Some(sector.0.into()))).to_vec())
        }
        Change::Weight { node, weight } => ("weight", Some(node.0), vec![("weight", Some(weight.into()))]),
        Change::Balance { load: 0 } => ("balance-count", None, Vec::new()),
        Change::Balance { .. } => ("balance-load", None, Vec::new()),
    }
}

/// Describes the effects of `cluster cancel`, one per line.
pub fn called_off(before: &Table, after: &Table) -> String {
    let slots = |table: &Table| table.sectors.iter().map(|sector| sector.slots.clone()).collect::<Vec<_>>();
    let pairs = slots(before).into_iter().flatten().zip(slots(after).into_iter().flatten());
    let stays =
        |(was, is): &(Slot, Slot)| matches!(*was, Slot::Moving { old, .. } if *is == Slot::Settled(old));
    let stay = pairs.filter(stays).count();
    let mut text = match stay {
        0 if !before.is_moving() => "Nothing was moving.\n".to_owned(),
        0 => String::new(),
        1 => "Called off: 1 copy of a sector stays where it is.\n".to_owned(),
        _ => format!("Called off: {stay} copies of sectors stay where they are.\n"),
    };
    for (&id, keyspace) in &after.keyspaces {
        if before.next_n(id).is_some_and(|next| next != keyspace.settings.n) {
            text += &format!("Called off: keyspace {} keeps n {}.\n", keyspace.name, keyspace.settings.n);
        }
    }
    for (node, member) in after.present() {
        let Some(was) = before.members.get(&node) else { continue };
        if was.state != member.state {
            text += &format!("Node {node} is {} again.\n", member.state);
        }
        if was.weight != member.weight {
            text += &format!("Node {node} weighs {} again.\n", member.weight);
        }
    }
    match after.moves() {
        0 => {}
        1 => text += "1 copy that is rebuilt for an evicted node goes on.\n",
        moves => text += &format!("{moves} copies that are rebuilt for evicted nodes go on.\n"),
    }
    if !after.staged.is_empty() {
        text += "What is staged stays staged: 'gtstore cluster revert' forgets it.\n";
    }
    text
}
