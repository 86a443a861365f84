//! Chooses the nodes that hints are delivered to. It sends no messages.
//!
//! Hints go to the shard's *present* owners: to the slot of the node that they are owed to while it has one, and
//! otherwise to all slots. If those cannot be reached the hints wait, with three exceptions: this node is leaving, it
//! has become an owner itself (two copies would share its disk), or the hints' target was evicted or is
//! excluded from reaping.

use crate::env::Env;
use crate::io::Lane;
use crate::replica::{HintKind, kind_of};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Slot;
use gtstore_protocol::types::{NodeId, Shard};
use gtstore_protocol::wire::peer::TransferRole;

/// The nodes that must all acknowledge a hint before it is removed.
pub(super) struct Receivers {
    pub(super) role: TransferRole,
    pub(super) nodes: Vec<NodeId>,
}

/// The fallbacks that have not taken a batch.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    /// All of them, also those that were busy or did not reply.
    pub(super) by: Vec<NodeId>,
    /// Those whose refusal may last: they are leaving, have no room, or keep one of the writes for another owner.
    pub(super) lasting: Vec<NodeId>,
}

/// The receivers of the hints for `owed_to` in one pseudo-shard; none if the hints must wait.
pub(super) fn choose(shelf: Shard, owed_to: NodeId, refusals: &Refusals, env: &Env) -> Option<Receivers> {
    let (table, view, (kind, shard)) = (env.table()?, &env.base.view, kind_of(shelf)?);
    let owners = |nodes| Receivers { role: TransferRole::Owner, nodes };
    if env.is_planted(Mutant::HintToExOwner) {
        return env.peers.is_up(owed_to, Lane::Bulk).then(|| owners(vec![owed_to]));
    }
    let is_up = |node: NodeId| node == env.me() || env.peers.is_up(node, Lane::Bulk);
    // A write must reach both nodes of a moving slot, because the stream may be past its key.
    let living = |slot: &Slot| slot.nodes().filter(|&node| !table.is_lost(node));
    let is_alive = |slot: &&Slot| living(slot).next().is_some();
    let is_reachable = |slot: &&Slot| is_alive(slot) && living(slot).all(is_up);
    let slots = view.slots_of(shard);
    // If N is being lowered and the hint's target loses its slot, the hint goes to all slots. The target may already
    // have streamed its copy to the remaining owners, so a write that only it gets could be lost.
    let copies = view.copies_of(shard.0);
    let own_slot =
        slots.iter().take(copies.next.into()).find(|slot| slot.nodes().any(|node| node == owed_to));
    let wanted = own_slot.map_or(slots, std::slice::from_ref);
    if wanted.iter().all(|slot| is_reachable(&slot)) {
        return Some(owners(wanted.iter().flat_map(living).collect()));
    }
    let holds_up_move = kind == HintKind::Copy && view.owns(shard);
    let must_pass_on = view.is_leaving() || holds_up_move;
    if !must_pass_on && !table.is_lost(owed_to) && !env.spares_hints(owed_to) {
        return None;
    }
    // Pass the hint to another fallback, so that the write stays on as many disks as acknowledged it. Do that only if
    // this node must get rid of it. If the target's eviction were reason enough, two fallbacks would pass the hint back
    // and forth.
    if must_pass_on
        && let Some(node) = env.fallbacks(shard.1).find(|node| is_up(*node) && !refusals.by.contains(node))
    {
        return Some(Receivers { role: TransferRole::Fallback(owed_to), nodes: vec![node] });
    }
    if copies.is_changing() {
        // While N changes, all living owners must get the hint: the reachable ones may be those that are dropped, and
        // the change waits for the others anyway.
        let alive = || slots.iter().filter(is_alive);
        let nodes: Vec<_> = alive().flat_map(living).collect();
        return (!nodes.is_empty() && alive().all(|slot| is_reachable(&slot))).then(|| owners(nodes));
    }
    // Delivery to W slots is enough, since that is what the keyspace promises, and the other owners get the write from
    // them. If owners were evicted and no fallback is left, fewer than W will do. The hint would otherwise block a move
    // that must finish before the evicted copies can be rebuilt. A fallback whose refusal may last until that rebuild
    // counts as gone too, if the hint blocks a move.
    let is_spent = |node: &NodeId| table.is_lost(*node) || (holds_up_move && refusals.lasting.contains(node));
    let w = usize::from(table.keyspaces.get(&shard.0)?.settings.w);
    let alive = slots.iter().filter(is_alive).count();
    let is_depleted = (1..slots.len()).contains(&alive) && table.fallbacks(shard.1).iter().all(is_spent);
    let reachable = slots.iter().filter(is_reachable);
    let is_enough = reachable.clone().count() >= if is_depleted { w.min(alive) } else { w };
    is_enough.then(|| owners(reachable.flat_map(living).collect()))
}
