//! The routes of two earlier key-value stores, for their clients. `docs/reference/earlier-stores.md` describes them.
//!
//! | file | owns |
//! |---|---|
//! | `two_phase` | the two-phase-commit store's requests and texts, and its leader |
//! | `two_phase::follower` | that store's follower, which votes and takes `/commit` and `/abort` |
//! | `dynamo` | the Dynamo clone's JSON routes |
//!
//! The usual browser rules apply: GET never changes anything.

pub(super) mod dynamo;
pub(super) mod two_phase;

use gtstore_admin::survey::presence;
use gtstore_protocol::wire::client::{ClusterStatus, NodeStatus};

/// How a process answers the clients of the earlier stores.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Compat {
    /// The process's role in the two-phase-commit store.
    pub role: Role,
    /// The keyspace that holds those clients' keys. If the name is empty, a leader uses `default`, and a follower the
    /// oldest strong keyspace.
    pub keyspace: String,
}

/// A role in the two-phase-commit store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Role {
    /// Applies writes.
    #[default]
    Leader,
    /// Votes on writes, and waits for a foreign leader's decision.
    Follower,
}

impl Role {
    /// The word in `--http-role` and `/v1/about`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Role::Leader => "leader",
            Role::Follower => "follower",
        }
    }
}

/// The member that is presumed to be at `HOST:PORT`.
fn member_at<'a>(status: &'a ClusterStatus, addr: &[u8]) -> Option<&'a NodeStatus> {
    let there = status.nodes.iter().filter(|node| by_number(node.addr.as_bytes()) == by_number(addr));
    there.max_by_key(|node| presence(node))
}

/// Replaces `localhost` with `127.0.0.1`, so that addresses can be compared.
fn by_number(addr: &[u8]) -> Vec<u8> {
    let port = addr.strip_prefix(b"localhost:");
    port.map_or_else(|| addr.to_vec(), |port| [b"127.0.0.1:", port].concat())
}
