//! Fault injection for demonstrations: drops every message from and to chosen peers.
//!
//! Links stay open, as under packet loss, so the failure detector has to notice the silence. Injection is off unless
//! the operator allows it. The set of peers lasts until a client changes it or the process ends.

use super::io::{Input, Output};
use gtstore_engine::lookup::Unordered;
use gtstore_protocol::types::{ConnId, NodeId};
use gtstore_protocol::wire::client::ClientReply;
use std::collections::BTreeSet;

/// The peers whose messages are dropped.
#[derive(Debug)]
pub(super) struct Faults {
    is_allowed: bool,
    dropped: BTreeSet<NodeId>,
    /// The peer on each accepted link. Needed because a reply names only its connection.
    requesters: Unordered<ConnId, NodeId>,
}

impl Faults {
    pub(super) fn new(is_allowed: bool) -> Self {
        Self { is_allowed, dropped: BTreeSet::new(), requesters: Unordered::default() }
    }

    /// Whether an input may reach the node.
    pub(super) fn admit(&mut self, input: &Input) -> bool {
        if !self.is_allowed {
            return true;
        }
        match input {
            Input::Peer { conn, from, .. } => {
                self.requesters.insert(*conn, *from);
                !self.dropped.contains(from)
            }
            Input::PeerReply { from, .. } | Input::LinkLoaded { peer: from, .. } => {
                !self.dropped.contains(from)
            }
            Input::Opened { .. }
            | Input::Requests(_)
            | Input::Client { .. }
            | Input::Backup { .. }
            | Input::Local(_)
            | Input::LinkUp { .. }
            | Input::LinkDown { .. }
            | Input::ManagerUp
            | Input::ManagerDown
            | Input::Manager(_)
            | Input::Access(_)
            | Input::Disk(_)
            | Input::Read(_)
            | Input::TurnEnd { .. }
            | Input::Tick
            | Input::Stop => true,
        }
    }

    /// Forgets a connection that has closed.
    pub(super) fn closed(&mut self, conn: ConnId) {
        self.requesters.remove(&conn);
    }

    /// Removes messages to dropped peers from `out[first..]`.
    pub(super) fn withhold(&self, first: usize, out: &mut Vec<Output>) {
        if self.dropped.is_empty() {
            return;
        }
        let mut asked = out.split_off(first.min(out.len()));
        asked.retain_mut(|output| !self.is_withheld(output));
        out.append(&mut asked);
    }

    /// Removes the dropped peers from an output with several receivers. Returns whether no receiver is left.
    fn is_withheld(&self, output: &mut Output) -> bool {
        let is_dropped = |conn: &ConnId| {
            self.requesters.get(conn).is_some_and(|requester| self.dropped.contains(requester))
        };
        match output {
            Output::Peer { to, .. } => self.dropped.contains(to),
            Output::PeerReply { conn, .. } => is_dropped(conn),
            Output::Answers(answers) => {
                answers.to.retain(|answer| !is_dropped(&answer.conn));
                answers.to.is_empty()
            }
            Output::Reply { .. }
            | Output::Backup { .. }
            | Output::Page { .. }
            | Output::Channels(_)
            | Output::Names { .. }
            | Output::Flushed { .. }
            | Output::FailedOver { .. }
            | Output::Reject { .. }
            | Output::Close(_)
            | Output::Woken(_)
            | Output::Connect { .. }
            | Output::Disconnect { .. }
            | Output::Manager(_)
            | Output::Access(_)
            | Output::Disk(_)
            | Output::Read(_)
            | Output::Left
            | Output::Reaped { .. }
            | Output::ManagerIsSilent
            | Output::IdentityChanged
            | Output::Stopped
            | Output::Taken(_)
            | Output::Fatal(_) => false,
        }
    }

    /// Replaces the set of peers whose messages are dropped.
    pub(super) fn inject(&mut self, me: NodeId, drop_from: &[NodeId]) -> ClientReply {
        if !self.is_allowed {
            return not_allowed();
        }
        let dropped: BTreeSet<NodeId> = drop_from.iter().copied().filter(|&node| node != me).collect();
        if dropped != self.dropped {
            let names: Vec<String> = dropped.iter().map(ToString::to_string).collect();
            match names.is_empty() {
                true => log::warn!("fault injection: no message is dropped any more"),
                false => log::warn!("fault injection: no message from or to node {}", names.join(", ")),
            }
        }
        self.dropped = dropped;
        ClientReply::FaultsSet
    }

    /// Lists the peers whose messages are dropped.
    pub(super) fn status(&self) -> ClientReply {
        if !self.is_allowed {
            return not_allowed();
        }
        ClientReply::Dropped(self.dropped.iter().copied().collect())
    }
}

fn not_allowed() -> ClientReply {
    let why = "this node injects no faults: it was started without --allow-fault-injection";
    ClientReply::Error(why.to_owned())
}
