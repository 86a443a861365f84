//! Requests to move a keyspace's leader (`docs/design/keyspaces.md`, "Leaders").
//!
//! The requester names the new leader, so a request that is repeated, or made at two nodes, moves the lead only once.

use super::Manager;
use super::io::Output;
use super::keyspaces::{KeyspaceChange, edit_logged};
use gtstore_protocol::ring::{Edit, Table};
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId, NodeId, Room};
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::manager::ManagerToNode;

/// A member's request for a new leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wish {
    pub(super) conn: ConnId,
    pub(super) keyspace: KeyspaceId,
    pub(super) node: NodeId,
}

impl Wish {
    fn refuse(self, text: String) -> Output {
        Output::Node {
            conn: self.conn,
            message: ManagerToNode::LeaderRefused { keyspace: self.keyspace, text },
        }
    }
}

impl Manager {
    /// Queues a member's request for a new leader, or refuses it.
    pub(super) fn note_wanted_leader(&mut self, now: Instant, wish: Wish, out: &mut Vec<Output>) {
        if self.members.on_connection(wish.conn).is_none() {
            out.push(wish.refuse("the manager has not admitted this node yet".to_owned()));
        } else if let Some(ClientReply::Error(text)) = self.queue_keyspace(now, KeyspaceChange::Lead(wish)) {
            out.push(wish.refuse(text));
        }
    }

    /// Enters the new leader in the next table, which is the member's answer. Returns the reply if it is refused.
    pub(super) fn grant_leader(&self, now: Instant, wish: Wish, next: &mut Table) -> Option<Output> {
        let granted = self.check_can_lead(now, wish.node);
        let granted = granted.and_then(|()| edit_logged(next, wish.keyspace, &Edit::Lead(wish.node)));
        granted.err().map(|text| wish.refuse(text))
    }

    /// Refuses a leader that the nodes would pass over. The requester would be told that the lead has moved, and it
    /// would move at some later time.
    pub(super) fn check_can_lead(&self, now: Instant, node: NodeId) -> Result<(), String> {
        let why = match self.members.seen(node).filter(|_| self.members.is_up(node, now)) {
            None => "is not up",
            Some(seen) if seen.vitals.room != Room::Enough => "is short of disk space",
            Some(seen) if seen.memory.is_some_and(|memory| memory.room_bytes == 0) => "is short of memory",
            Some(seen) if seen.vitals.damaged > 0 => "has damaged copies",
            Some(_) => return Ok(()),
        };
        Err(format!("node {node} {why}, so it cannot lead; see `gtstore health`"))
    }
}
