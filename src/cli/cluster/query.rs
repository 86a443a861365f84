//! `query`: the sectors that each node owns, and those that are moving.

use crate::ask::ask_labels;
use crate::exit::CommandResult;
use crate::output::{Output, cells, object, table};
use gtstore_admin::names::Names;
use gtstore_admin::ranges::{Owned, Range, json_ranges, range, shortened};
use gtstore_admin::standing::word;
use gtstore_client::{Store, Target};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::NodeId;
use serde_json::{Map, Value};

fn count(ranges: &[Range]) -> usize {
    ranges.iter().map(|(first, last)| usize::from(last - first) + 1).sum()
}

fn texts(ranges: &[Range]) -> Vec<String> {
    ranges.iter().map(|&(first, last)| range(first, last)).collect()
}

pub(crate) fn query(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let table = store.table(Target::Any)?;
    let owned = Owned::of(&table);
    let text = text(&table, &owned, &ask_labels(store, out.format));
    out.report(&text, &plain_rows(&table, &owned), json(&table, &owned))
}

fn addr_and_state(table: &Table, node: NodeId) -> (String, &'static str) {
    table.members.get(&node).map_or(("?".to_owned(), "?"), |member| (member.addr.clone(), word(member.state)))
}

fn text(of: &Table, owned: &Owned, names: &Names) -> String {
    let row = |(&node, ranges): (&NodeId, &Vec<Range>)| {
        let (addr, state) = addr_and_state(of, node);
        cells(&[&node, &addr, &state, &count(ranges), &shortened(&texts(ranges))])
    };
    let rows = names.label_rows(owned.nodes.iter().map(row).collect(), &[0]);
    let head = format!("Table epoch {}, {} copies, {} sectors\n\n", of.epoch, of.n, of.sectors.len());
    let mut text = head + &table(&["Node", "Address", "State", "Sectors", "Which"], &[0, 3], rows);
    if !owned.moves.is_empty() {
        let row = |(&(old, new), ranges): (&(NodeId, NodeId), &Vec<Range>)| {
            cells(&[&old, &new, &count(ranges), &shortened(&texts(ranges))])
        };
        let rows = names.label_rows(owned.moves.iter().map(row).collect(), &[0, 1]);
        text += &format!("\n{}", table(&["Moving from", "To", "Sectors", "Which"], &[0, 1, 2], rows));
    }
    text
}

/// Plain output. The first field is the kind of row.
fn plain_rows(table: &Table, owned: &Owned) -> Vec<Vec<String>> {
    let node = |(&node, ranges): (&NodeId, &Vec<Range>)| {
        let (addr, state) = addr_and_state(table, node);
        cells(&[&"node", &node, &addr, &state, &count(ranges), &texts(ranges).join(" ")])
    };
    let moving = |(&(old, new), ranges): (&(NodeId, NodeId), &Vec<Range>)| {
        cells(&[&"moving", &old, &new, &count(ranges), &texts(ranges).join(" ")])
    };
    owned.nodes.iter().map(node).chain(owned.moves.iter().map(moving)).collect()
}

fn json(table: &Table, owned: &Owned) -> Map<String, Value> {
    let node = |(&node, sectors): (&NodeId, &Vec<Range>)| {
        let (addr, state) = addr_and_state(table, node);
        object([
            ("id", node.0.into()),
            ("addr", addr.into()),
            ("state", state.into()),
            ("sectors", count(sectors).into()),
            ("ranges", json_ranges(sectors)),
        ])
    };
    object([
        ("epoch", table.epoch.0.into()),
        ("nodes", owned.nodes.iter().map(node).collect()),
        ("moves", owned.json_moves()),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::plain;
    use gtstore_protocol::ring::{Member, MemberState, Sector, Slot};
    use gtstore_protocol::types::{ClusterId, DiskUuid, Epoch};

    #[test]
    fn a_node_owns_ranges_until_what_moves_has_arrived() {
        let mut table = Table::new(ClusterId(1), 1, 4);
        for id in [1, 2, 3] {
            let (addr, zone, state) = (format!("n{id}:1"), String::new(), MemberState::Normal);
            let disk_uuid = DiskUuid(u128::from(id));
            table.members.insert(NodeId(id), Member { addr, disk_uuid, zone, weight: 100, state });
        }
        let moving = Slot::Moving { old: NodeId(1), new: NodeId(3), since: Epoch(1) };
        let slots = [Slot::Settled(NodeId(1)), moving, Slot::Settled(NodeId(2)), Slot::Settled(NodeId(1))];
        table.sectors = slots.map(|slot| Sector { conf_epoch: Epoch(1), slots: vec![slot] }).to_vec();
        let owned = Owned::of(&table);
        let rows = plain(&plain_rows(&table, &owned));
        assert_eq!(
            rows,
            "node\t1\tn1:1\tnormal\t3\t0-1 3\nnode\t2\tn2:1\tnormal\t1\t2\nnode\t3\tn3:1\tnormal\t0\t\n\
             moving\t1\t3\t1\t1\n"
        );
        let text = text(&table, &owned, &Names::default());
        assert!(text.contains("Moving from  To  Sectors  Which\n          1   3        1  1\n"), "{text}");
        let json = Value::from(json(&table, &owned));
        assert_eq!(json["nodes"][0]["ranges"].to_string(), "[[0,1],[3,3]]");
        assert_eq!(json["moves"][0].to_string(), r#"{"from":1,"to":3,"ranges":[[1,1]]}"#);
    }
}
