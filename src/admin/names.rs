//! Shows the [names of nodes](gtstore_access::names) beside their numbers.

use gtstore_access::names::{self, NodeName};
use gtstore_protocol::certificate::Holder;
use gtstore_protocol::text::escaped;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::ClusterStatus;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The nodes that have a name.
#[derive(Clone, Debug, Default)]
pub struct Names(BTreeMap<NodeId, NodeName>);

impl Names {
    /// The names that a server has reported, and those that follow from the addresses in its status.
    pub fn new(told: &[NodeName], status: &ClusterStatus) -> Self {
        let all = names::all(told, status.nodes.iter().map(|row| (row.node, row.addr.as_str())));
        Self(all.into_iter().map(|named| (named.node, named)).collect())
    }

    /// Adds `name` to each object in the array `rows`, whose `field` is a node's number.
    pub fn add_to(&self, json: &mut Map<String, Value>, rows: &str, field: &str) {
        let rows = json.get_mut(rows).and_then(Value::as_array_mut).into_iter().flatten();
        for row in rows.filter_map(Value::as_object_mut) {
            let node = row.get(field).and_then(Value::as_u64).and_then(|number| number.try_into().ok());
            row.insert("name".to_owned(), node.and_then(|node| self.of(NodeId(node))).into());
        }
    }

    pub fn of(&self, node: NodeId) -> Option<&str> {
        self.0.get(&node).map(|named| named.name.as_str())
    }

    /// The nodes whose certificates have this holder.
    pub fn held_by(&self, holder: Holder) -> impl Iterator<Item = NodeId> {
        self.0.values().filter(move |named| named.holder == Some(holder)).map(|named| named.node)
    }

    /// The holder of a node's certificate, if that is known.
    pub fn holder_of(&self, node: NodeId) -> Option<Holder> {
        self.0.get(&node)?.holder
    }

    /// A node's number with its name, as in `2 (db2)`; only the number if the node has no name.
    pub fn label(&self, node: NodeId) -> String {
        self.of(node)
            .map_or_else(|| node.to_string(), |name| format!("{node} ({})", escaped(name.as_bytes())))
    }

    /// Adds the node's name to each cell in these columns that holds a node's number.
    pub fn label_rows(&self, mut rows: Vec<Vec<String>>, columns: &[usize]) -> Vec<Vec<String>> {
        for (_, cell) in
            rows.iter_mut().flat_map(|row| row.iter_mut().enumerate()).filter(|it| columns.contains(&it.0))
        {
            if let Ok(number) = cell.parse() {
                *cell = self.label(NodeId(number));
            }
        }
        rows
    }

    /// Adds each node's name to the first `node N` that mentions the node in a text for people.
    pub fn label_text(&self, text: &str) -> String {
        const WORD: &str = "node ";
        let (mut labelled, mut seen) = (String::new(), BTreeSet::new());
        for part in text.split_inclusive(WORD) {
            let digits = part.bytes().take_while(u8::is_ascii_digit).count();
            match part[..digits].parse().map(NodeId) {
                Ok(node) if labelled.ends_with(WORD) && seen.insert(node) => {
                    labelled += &(self.label(node) + &part[digits..]);
                }
                Ok(_) | Err(_) => labelled += part,
            }
        }
        labelled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_names_each_node_once_and_leaves_other_numbers_alone() {
        let names = Names::new(
            &[NodeName { node: NodeId(2), name: "db2".to_owned(), holder: None }],
            &ClusterStatus::default(),
        );
        assert_eq!(
            names.label_text("2 of 3: node 21 and node 2 are down; start node 2, or another node "),
            "2 of 3: node 21 and node 2 (db2) are down; start node 2, or another node "
        );
    }
}
