//! The links that peers have dialed, and the processes that may no longer use one.
//!
//! A clone takes a node's place if the manager cannot reach the original. The original may go on running, with links
//! from before. Its proposals would count on them, and both processes could complete a majority. So the process that
//! answers at the table's address decides: other incarnations lose their links, and get no new one until they answer
//! there. Nothing of this is stored.

use crate::io::Output;
use gtstore_protocol::limits::MEMBERS_MAX;
use gtstore_protocol::types::{ConnId, Incarnation, Instant, NodeId};
use std::collections::BTreeMap;

/// Most links, and most replaced incarnations, that are remembered for one peer. All but the latest have usually ended.
const KEPT_MAX: usize = 8;

/// The dialed-in links of each peer. A peer may dial before this node's table has it, so these are kept apart from the
/// other state of peers.
#[derive(Debug, Default)]
pub struct Callers(BTreeMap<NodeId, Caller>);

/// One peer's links to this node, and its replaced incarnations. All lists have the oldest first.
#[derive(Debug, Default)]
struct Caller {
    /// The peer's foreground links, each with the incarnation that it has named on that link.
    links: Vec<(ConnId, Incarnation)>,
    /// The links that were closed because their incarnation was absent or replaced.
    fenced: Vec<ConnId>,
    replaced: Vec<Incarnation>,
    /// When the peer's last request came.
    called_at: Instant,
}

impl Callers {
    /// Records an introduction on a link that the peer has dialed. If there are too many links, it closes the oldest.
    pub fn note(&mut self, peer: NodeId, conn: ConnId, life: Incarnation, out: &mut Vec<Output>) {
        if self.0.len() >= MEMBERS_MAX && !self.0.contains_key(&peer) {
            // A dialer can claim any id, so the map is capped. Drop the highest id: real members have the lowest, since
            // ids are given out in order.
            self.0.pop_last();
        }
        let links = &mut self.0.entry(peer).or_default().links;
        links.retain(|&(known, _)| known != conn);
        links.push((conn, life));
        if links.len() > KEPT_MAX {
            out.push(Output::Close(links.remove(0).0));
        }
    }

    /// Records that a new link to the peer's address has reached `life`. Closes the links of its other incarnations,
    /// which count as replaced.
    pub fn meet(&mut self, peer: NodeId, life: Incarnation, out: &mut Vec<Output>) {
        self.hear(peer, life);
        let Some(caller) = self.0.get_mut(&peer) else { return };
        caller.replaced.extend(caller.links.iter().map(|&(_, named)| named).filter(|&named| named != life));
        caller.fence(|named| named != life, out);
        let replaced = &mut caller.replaced;
        replaced.dedup();
        replaced.drain(..replaced.len().saturating_sub(KEPT_MAX));
    }

    /// Records that `life` has answered at the peer's address, so it no longer counts as replaced.
    pub fn hear(&mut self, peer: NodeId, life: Incarnation) {
        self.0.entry(peer).and_modify(|caller| caller.replaced.retain(|&other| other != life));
    }

    /// Closes the links of one incarnation, which may dial again.
    pub fn close(&mut self, peer: NodeId, life: Incarnation, out: &mut Vec<Output>) {
        if let Some(caller) = self.0.get_mut(&peer) {
            caller.fence(|named| named == life, out);
        }
    }

    /// Whether this node has [closed](Self::close) a link. Requests that were read before may still be handed over.
    #[inline]
    pub fn is_fenced(&self, peer: NodeId, conn: ConnId) -> bool {
        self.0.get(&peer).is_some_and(|caller| caller.fenced.contains(&conn))
    }

    /// Whether a peer has introduced itself on this link, and this node has not closed the link since.
    pub fn has_link(&self, peer: NodeId, conn: ConnId) -> bool {
        self.0.get(&peer).is_some_and(|caller| caller.links.iter().any(|&(known, _)| known == conn))
    }

    /// The latest link of each peer, on which it gets the replies to its requests.
    pub fn latest_links(&self) -> impl Iterator<Item = ConnId> {
        self.0.values().filter_map(|caller| Some(caller.links.last()?.0))
    }

    /// Records a request of a peer that has introduced itself.
    #[inline]
    pub fn note_call(&mut self, peer: NodeId, now: Instant) {
        if let Some(caller) = self.0.get_mut(&peer) {
            caller.called_at = now;
        }
    }

    pub fn called_at(&self, peer: NodeId) -> Instant {
        self.0.get(&peer).map(|caller| caller.called_at).unwrap_or_default()
    }

    pub fn is_replaced(&self, peer: NodeId, life: Incarnation) -> bool {
        self.0.get(&peer).is_some_and(|caller| caller.replaced.contains(&life))
    }

    /// Forgets the peers that are gone.
    pub(super) fn follow(&mut self, stays: impl Fn(NodeId) -> bool) {
        self.0.retain(|&peer, _| stays(peer));
    }
}

impl Caller {
    fn fence(&mut self, is_meant: impl Fn(Incarnation) -> bool, out: &mut Vec<Output>) {
        for (conn, _) in self.links.extract_if(.., |(_, named)| is_meant(*named)) {
            out.push(Output::Close(conn));
            self.fenced.push(conn);
        }
        self.fenced.drain(..self.fenced.len().saturating_sub(KEPT_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_ids_are_capped_and_do_not_push_out_a_member() {
        let (mut callers, mut out) = (Callers::default(), Vec::new());
        for id in (1..).take(2 * MEMBERS_MAX) {
            callers.note(NodeId(id), ConnId(id.into()), Incarnation(1), &mut out);
        }
        assert_eq!(callers.0.len(), MEMBERS_MAX);
        callers.meet(NodeId(1), Incarnation(2), &mut out);
        assert_eq!(out, [Output::Close(ConnId(1))]);
    }
}
