//! The messages of an erasure, between its driver (`client::erasure`) and each node (`node::upkeep::erasure`).
//!
//! Every request may be repeated.

use super::TransactionId;
use crate::limits::erasure::{LIVE_KEYS_MAX, PART_BYTES_MAX, PREFIXES_MAX};
use crate::limits::{KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, TEXT_BYTES_MAX};
use crate::types::{Epoch, Incarnation, Key, KeyspaceId, NodeId, WallMs};
use crate::wire::field::{Clipped, List, Max, Optional};
use crate::wire::layout::{enums, structs};

/// A request to one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    /// The erasure's id. It is random, because a client that knows it can list the selected keys.
    pub id: u128,
    pub ask: Ask,
}

/// The step of an erasure that a node is asked to take.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ask {
    /// Add keys and prefixes to the erasure. The first part starts the erasure on the node.
    Select(Part),
    /// Search the node's index for the keys to erase. The node makes one search for each round number.
    Search {
        /// The number of `Select` parts that the node must have received.
        parts: u16,
        /// The round's number. A higher number starts a new search.
        round: u32,
        /// Incremented once the keys of the previous reply have been deleted, to make the search continue.
        page: u32,
        /// Also count the records of transactions that were last changed up to this time.
        records_until: Option<WallMs>,
    },
    /// Rewrite the log, if this round's search found nothing and no selected key has been written since.
    Rewrite {
        /// The round whose search found nothing.
        round: u32,
    },
    /// Forget the erasure.
    End,
}

/// Some of the keys and prefixes of an erasure.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Part {
    /// This part's position among all parts, from 0.
    pub index: u16,
    /// The keyspace's name, against which rights are checked.
    pub keyspace: String,
    /// The id that the keyspace with that name must have.
    pub keyspace_id: KeyspaceId,
    /// Whole keys.
    pub keys: Vec<Key>,
    pub prefixes: Vec<Key>,
}

/// A node's reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reply {
    pub node: NodeId,
    /// The epoch of the node's table.
    pub epoch: Epoch,
    /// A change marker. It is equal in two replies only if the node has checked all writes in between, and none was to
    /// a key that is being erased.
    pub mark: (Incarnation, u64),
    /// What keeps this node from finishing, and what to do about it.
    pub obstacle: Option<String>,
    pub state: State,
}

/// A node's progress with an erasure.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum State {
    /// The node has received this many of the parts that list the keys to erase; 0 if it does not know the erasure.
    Selected(u16),
    /// The node takes part in too many other erasures.
    Busy,
    /// The search has found these keys with a value. It continues once they have been deleted.
    Searching(Vec<Key>),
    /// The search is over.
    Searched {
        /// The last keys with a value that the search found.
        live: Vec<Key>,
        findings: Findings,
    },
    /// Since the search, the node has stored one of the keys to erase, or an old transaction record. The search must be
    /// repeated.
    Disturbed,
    /// The node is rewriting its log, and has this many bytes of the old log left.
    Rewriting(u64),
    /// The node has rewritten its log: none of its files holds log bytes from before `position`.
    Rewritten {
        /// The log position before which all files have been removed.
        position: u64,
        /// The node's wall time when it first found the old files gone.
        at: WallMs,
    },
}

/// What one search has found at one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Findings {
    /// The number of keys to erase that the node still stores, including tombstones.
    pub copies: u64,
    /// The number of hints that the node holds for the keys to erase.
    pub hints: u64,
    /// The number of transaction records last changed up to the request's `records_until`.
    pub records: u64,
    /// A transaction among the counted records that has not finished, if there is one.
    pub open: Option<TransactionId>,
    /// When any transaction record was last changed, or the cluster's time if that is later.
    pub latest: WallMs,
    /// About how long this node takes to reap a deleted key of the keyspace, in milliseconds.
    pub reap_ms: u64,
}

type Live = List<LIVE_KEYS_MAX, Max<KEY_BYTES_MAX>>;

structs! {
    Request { id, ask }
    Part {
        index, keyspace: Max<KEYSPACE_NAME_BYTES_MAX>, keyspace_id,
        keys: List<{ PART_BYTES_MAX / 4 }, Max<KEY_BYTES_MAX>>, prefixes: List<PREFIXES_MAX, Max<KEY_BYTES_MAX>>,
    }
    Reply { node, epoch, mark, obstacle: Optional<Clipped<TEXT_BYTES_MAX>>, state }
    Findings { copies, hints, records, open, latest, reap_ms }
}

enums! {
    Ask, "erasure request" {
        1 => Select(part), 2 => Search { parts, round, page, records_until }, 3 => Rewrite { round }, 4 => End,
    }
    State, "erasure state" {
        1 => Selected(parts),
        2 => Busy,
        3 => Searching(live: Live),
        4 => Searched { live: Live, findings },
        5 => Disturbed,
        6 => Rewriting(bytes),
        7 => Rewritten { position, at },
    }
}

impl Request {
    /// The request's keys and prefixes, if it is the first `Select`, which starts an erasure.
    #[must_use]
    pub fn first_part(&self) -> Option<&Part> {
        if let Ask::Select(part @ Part { index: 0, .. }) = &self.ask { Some(part) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::field::{Field, decode, encode};
    use std::fmt::Debug;

    fn check<T: Field + PartialEq + Debug>(value: &T) {
        let bytes = encode(value);
        assert!((0..bytes.len()).all(|length| decode::<T>(bytes.slice(..length)).is_err()), "{value:?}");
        assert_eq!(decode(bytes).as_ref(), Ok(value));
    }

    #[test]
    fn messages_are_read_as_written_and_truncated_ones_are_refused() {
        let keys = vec![Key::from_static(b"one"), Key::from_static(b"\xff")];
        let part =
            Part { keyspace: "k".to_owned(), keys: keys.clone(), prefixes: keys.clone(), ..Part::default() };
        let search = Ask::Search { parts: 1, round: 2, page: 3, records_until: Some(WallMs(4)) };
        for ask in [Ask::Select(part), search, Ask::Rewrite { round: 2 }, Ask::End] {
            check(&Request { id: 7, ask });
        }
        let findings = Findings { open: Some(TransactionId(9)), ..Findings::default() };
        for state in
            [State::Searched { live: keys, findings }, State::Rewritten { position: 1, at: WallMs(2) }]
        {
            let (mark, obstacle) = ((Incarnation(3), 4), Some("full".to_owned()));
            check(&Reply { node: NodeId(1), epoch: Epoch(2), mark, obstacle, state });
        }
    }
}
