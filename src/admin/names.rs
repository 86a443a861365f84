//! Shows people the [names of nodes](gtstore_access::names) in place of their numbers, and finds the nodes they type.
//!
//! Findings, refusals and tables are made with numbers, which is how programs get them. The names are put in last. A
//! number stays beside a name only where the name alone would be ambiguous.

use gtstore_access::names::{self, NodeName};
use gtstore_protocol::certificate::Holder;
use gtstore_protocol::limits::NODE_PORT;
use gtstore_protocol::ring::Table;
use gtstore_protocol::text::escaped;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::ClusterStatus;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The command that takes two nodes.
const REPLACE: &str = "cluster replace ";
/// The commands in messages whose first operand is a node.
const COMMANDS: [&str; 4] = [REPLACE, "cluster join ", "cluster leave ", "cluster weight "];

/// The nodes that have a name.
#[derive(Clone, Debug, Default)]
pub struct Names {
    named: BTreeMap<NodeId, NodeName>,
    /// The present members. A node that has left keeps its name, but does not make its successor's ambiguous.
    members: BTreeSet<NodeId>,
}

impl Names {
    /// The names that a server has reported, and those that follow from the addresses in its status.
    pub fn new(told: &[NodeName], status: &ClusterStatus) -> Self {
        Self::among(told, &status.nodes.iter().map(|row| (row.node, row.addr.as_str())).collect())
    }

    /// Like [`new`](Self::new), with the addresses in a table.
    pub fn in_table(told: &[NodeName], table: &Table) -> Self {
        Self::among(told, &table.present().map(|(node, member)| (node, member.addr.as_str())).collect())
    }

    fn among(told: &[NodeName], addrs: &BTreeMap<NodeId, &str>) -> Self {
        let all = names::all(told, addrs.iter().map(|(&node, &addr)| (node, addr)));
        let named = all.into_iter().map(|named| (named.node, named)).collect();
        Self { named, members: addrs.keys().copied().collect() }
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
        self.named.get(&node).map(|named| named.name.as_str())
    }

    /// The present members that have this name, or else this address. An address may lack the usual port.
    pub fn find(&self, table: &Table, word: &str) -> Vec<NodeId> {
        let present = table.present().map(|(node, _)| node);
        let named: Vec<NodeId> = present.filter(|&node| self.of(node) == Some(word)).collect();
        if !named.is_empty() {
            return named;
        }
        let addrs = [word.to_owned(), format!("{word}:{NODE_PORT}"), format!("[{word}]:{NODE_PORT}")];
        let is_typed = |addr: &str| addrs.iter().any(|typed| typed.eq_ignore_ascii_case(addr));
        table.present().filter(|(_, member)| is_typed(&member.addr)).map(|(node, _)| node).collect()
    }

    /// The nodes whose certificates have this holder.
    pub fn held_by(&self, holder: Holder) -> impl Iterator<Item = NodeId> {
        self.named.values().filter(move |named| named.holder == Some(holder)).map(|named| named.node)
    }

    /// Whether a node is known to have left or to have been removed.
    pub fn is_former(&self, node: NodeId) -> bool {
        !self.members.is_empty() && !self.members.contains(&node)
    }

    /// The holder of a node's certificate, if that is known.
    pub fn holder_of(&self, node: NodeId) -> Option<Holder> {
        self.named.get(&node)?.holder
    }

    /// A node as people see it: `db2`, or `2 (db2)` if that name is ambiguous, or `2` if it has no name.
    pub fn label(&self, node: NodeId) -> String {
        match self.of(node).map(|name| escaped(name.as_bytes())) {
            Some(name) if self.unique(node).is_some() => name,
            Some(name) => format!("{node} ({name})"),
            None => node.to_string(),
        }
    }

    /// A node as a word in a printed command: its name if that is unique and needs no quotes, or else its number.
    pub fn word(&self, node: NodeId) -> String {
        let is_plain = |name: &&str| {
            !name.starts_with('-')
                && name.bytes().all(|it| it.is_ascii_alphanumeric() || b".-_".contains(&it))
        };
        self.unique(node).filter(is_plain).map_or_else(|| node.to_string(), str::to_owned)
    }

    /// Labels each cell in these columns that holds a node's number.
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

    /// Replaces node numbers with node names in a text for people. It handles `node 1`, `nodes 1, 2`, and the operands
    /// of a command such as `cluster replace 1 2`. It leaves ranges such as `nodes 1 to 10` unchanged, and also text in
    /// double quotes, which may be a user's key. The word `node` or `nodes` is dropped before names such as `node-4`.
    pub fn label_text(&self, text: &str) -> String {
        let (mut labelled, mut rest, mut is_list) = (String::new(), text, false);
        let mut is_replaced = false;
        while let Some(start) = rest.find(|letter: char| letter.is_ascii_digit()) {
            let (before, from) = rest.split_at(start);
            let (number, after) = from.split_at(from.bytes().take_while(u8::is_ascii_digit).count());
            let ends_range = is_list && before == " to ";
            is_list = ends_range || (is_list && before == ", ") || ends_with_word(before, "nodes ");
            let is_range = ends_range || (is_list && after.starts_with(" to "));
            let is_operand = (is_replaced && before == " ") || ends_with_any(before, &COMMANDS);
            is_replaced = ends_with_word(before, REPLACE);
            let is_node =
                (is_list || is_operand || ends_with_word(before, "node ")) && !is_range && !goes_on(after);
            labelled += before;
            let is_quoted = labelled.matches('"').count() % 2 == 1;
            let node = number.parse().ok().filter(|_| is_node && !is_quoted).map(NodeId);
            let label = node.map(|node| if is_operand { self.word(node) } else { self.label(node) });
            if node.is_some() && !is_operand {
                labelled.truncate(labelled.len() - self.needless_noun(before, from).len());
            }
            labelled += label.as_deref().filter(|label| !from.starts_with(label)).unwrap_or(number);
            rest = after;
        }
        labelled + rest
    }

    /// The `node ` or `nodes ` at the end of `before`, if each node that `from` begins with has a name that says so
    /// itself. Otherwise it is empty.
    fn needless_noun(&self, before: &str, from: &str) -> &'static str {
        let is_said = |number: &str| {
            number.trim_matches([',', ' ']).parse().is_ok_and(|it| says_node(&self.label(NodeId(it))))
        };
        let after_list =
            from.trim_start_matches(|letter: char| letter.is_ascii_digit() || ", ".contains(letter));
        let mut numbers = from[..from.len() - after_list.len()].split_terminator(", ");
        if ends_with_word(before, "nodes ") && !after_list.starts_with("to ") && numbers.clone().all(is_said)
        {
            "nodes "
        } else if ends_with_word(before, "node ") && numbers.next().is_some_and(is_said) {
            "node "
        } else {
            ""
        }
    }

    /// The node's name, if typing it means this node and no other.
    fn unique(&self, node: NodeId) -> Option<&str> {
        let name = self.of(node).filter(|name| name.parse::<u32>().is_err())?;
        let counts = |other: NodeId| !self.is_former(other) || self.is_former(node);
        let is_shared = self.named.values().any(|it| it.node != node && it.name == name && counts(it.node));
        (!is_shared).then_some(name)
    }
}

/// A node's label as part of a sentence: `node 2` and `node db2`, but `node-2` alone.
pub fn mention(label: &str) -> String {
    if says_node(label) { label.to_owned() } else { format!("node {label}") }
}

/// Whether a label begins with the word `node`, as `node-4` and `node4` do.
fn says_node(label: &str) -> bool {
    label.strip_prefix("node").is_some_and(|rest| rest.starts_with(|letter: char| !letter.is_alphabetic()))
}

/// Whether a text may mention a node by its number, so that it is worth asking for the names.
pub fn mentions_node(text: &str) -> bool {
    let precedes_number = |(at, _): (usize, &str)| {
        ends_with_any(&text[..at], &["node ", "nodes "]) || ends_with_any(&text[..at], &COMMANDS)
    };
    text.match_indices(|letter: char| letter.is_ascii_digit()).any(precedes_number)
}

fn ends_with_any(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| ends_with_word(text, word))
}

/// Whether a text ends with this word, in small letters or capitals.
fn ends_with_word(text: &str, word: &str) -> bool {
    let tail = text.len().checked_sub(word.len()).and_then(|at| text.get(at..));
    tail.is_some_and(|tail| tail.eq_ignore_ascii_case(word))
}

/// Whether the digits before `after` are only the start of a word, such as an IP address.
fn goes_on(after: &str) -> bool {
    after.strip_prefix(['.', '-', '_']).unwrap_or(after).starts_with(char::is_alphanumeric)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes 1, 2 and so on with these names, of which only `members` are present.
    fn names(all: &[&str], members: &[u32]) -> Names {
        let named =
            |(id, name): (u32, &&str)| NodeName { node: NodeId(id), name: (*name).to_owned(), holder: None };
        let told: Vec<_> = (1..).zip(all).map(named).collect();
        Names::among(&told, &members.iter().map(|&id| (NodeId(id), "127.0.0.1:1")).collect())
    }

    #[test]
    fn a_text_names_its_nodes_and_leaves_other_numbers_alone() {
        let names = names(&["a", "b", "c", "c"], &[1, 2, 3, 4]);
        for (text, labelled) in [
            ("Node 1 is down, as seen by nodes 2, 3, 21", "Node a is down, as seen by nodes b, 3 (c), 21"),
            ("by node 1, 2 of 3 replicas, on node 2.", "by node a, 2 of 3 replicas, on node b."),
            ("run 'gtstore cluster replace 1 2 --apply'", "run 'gtstore cluster replace a b --apply'"),
            ("cluster replace 3 4, or cluster weight 3 2", "cluster replace 3 4, or cluster weight 3 2"),
            ("nodes 1, 2 to 14, 1 and the manager", "nodes a, 2 to 14, a and the manager"),
            ("\"node 1\" is at node 1.2.3.4, é 1", "\"node 1\" is at node 1.2.3.4, é 1"),
        ] {
            assert!(mentions_node(text));
            assert_eq!(names.label_text(text), labelled);
            assert_eq!(names.label_text(labelled), labelled);
        }
        assert!(!mentions_node("3 nodes are up"));
    }

    #[test]
    fn the_word_node_is_not_repeated_before_a_name_that_begins_with_it() {
        let names = names(&["node-1", "node2", "nodejs"], &[1, 2, 3]);
        for (text, labelled) in [
            ("Node 1 is down, as seen by nodes 2, 3", "node-1 is down, as seen by nodes node2, nodejs"),
            ("nodes 1, 2, and node 3 or node 4", "node-1, node2, and node nodejs or node 4"),
            ("by node 1, 2 of 3 replicas, on node 2.", "by node-1, 2 of 3 replicas, on node2."),
            ("nodes 1, 2 to 14, and \"node 1\"", "nodes node-1, 2 to 14, and \"node 1\""),
        ] {
            assert_eq!(names.label_text(text), labelled);
            assert_eq!(names.label_text(labelled), labelled);
        }
        assert_eq!(["node-1", "db2", "2"].map(mention), ["node-1", "node db2", "node 2"]);
    }

    #[test]
    fn a_number_is_shown_only_where_the_name_would_not_do() {
        let shown = |names: &Names| [1, 2, 3].map(|id| names.label(NodeId(id)));
        let both = names(&["db", "db", "1"], &[1, 2, 3]);
        assert_eq!(shown(&both), ["1 (db)", "2 (db)", "3 (1)"]);
        assert_eq!(both.word(NodeId(2)), "2");
        assert_eq!(shown(&names(&["db", "db"], &[2, 3])), ["1 (db)", "db", "3"]);
    }
}
