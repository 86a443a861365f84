//! The table as ranges of sectors: those that each node owns, and those that are moving.

use super::json::object;
use gtstore_protocol::ring::{Slot, Table};
use gtstore_protocol::types::NodeId;
use serde_json::Value;
use std::collections::BTreeMap;

/// The first and last of a run of consecutive sectors.
pub type Range = (u16, u16);

/// Owned ranges by node, and moving ranges by source and target.
#[derive(Debug, Default)]
pub struct Owned {
    pub nodes: BTreeMap<NodeId, Vec<Range>>,
    pub moves: BTreeMap<(NodeId, NodeId), Vec<Range>>,
}

impl Owned {
    pub fn of(table: &Table) -> Self {
        let nodes = table.present().map(|(node, _)| (node, Vec::new())).collect();
        let mut owned = Self { nodes, moves: BTreeMap::new() };
        for (at, sector) in (0..).zip(&table.sectors) {
            for slot in &sector.slots {
                push(owned.nodes.entry(slot.holder()).or_default(), at);
                if let Slot::Moving { old, new, .. } = *slot {
                    push(owned.moves.entry((old, new)).or_default(), at);
                }
            }
        }
        owned
    }

    /// The moving ranges, by source and target.
    pub fn json_moves(&self) -> Value {
        let row = |(&(from, to), ranges): (&(NodeId, NodeId), &Vec<Range>)| {
            object([("from", from.0.into()), ("to", to.0.into()), ("ranges", json_ranges(ranges))])
        };
        self.moves.iter().map(row).collect()
    }
}

/// Appends a sector, extending the last range if it is adjacent.
fn push(ranges: &mut Vec<Range>, sector: u16) {
    match ranges.last_mut() {
        Some((_, last)) if *last + 1 == sector => *last = sector,
        Some(_) | None => ranges.push((sector, sector)),
    }
}

/// A range as text: `7`, or `7-12`.
pub fn range(first: u16, last: u16) -> String {
    if first == last { first.to_string() } else { format!("{first}-{last}") }
}

/// Joins the first few ranges, and abbreviates the rest. `-o plain` prints all of them.
pub fn shortened(ranges: &[String]) -> String {
    const SHOWN: usize = 8;
    let more = if ranges.len() > SHOWN { " ..." } else { "" };
    ranges[..ranges.len().min(SHOWN)].join(" ") + more
}

/// A list of `[first, last]` pairs.
pub fn json_ranges(ranges: &[Range]) -> Value {
    ranges.iter().map(|&(first, last)| vec![first, last]).collect()
}
