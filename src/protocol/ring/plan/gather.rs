//! Proposes moves that keep the number of distinct owner sets low (Cidon et al., *Copysets*, 2013).
//!
//! Finding the fewest sets is a fixed-charge problem, so this is a greedy heuristic that moves sectors in bulk. Its
//! result only breaks ties in the min-cost flow, so it cannot add a move, or worsen the balance or the zone spread.

use super::step::Step;
use super::{Draft, Node, mix};
use std::collections::{BTreeMap, BinaryHeap};

/// A candidate move of one copy between two nodes, which applies to any sector of a bundle. A bundle is a group of
/// sectors that have the same owners, both in the current table and in the planned placement.
#[derive(Clone, Copy)]
struct Offer {
    bundle: usize,
    from: usize,
    to: usize,
}

/// A draft placement, with the number of sectors that each owner set has.
pub(super) struct Proposal {
    draft: Draft,
    /// The number of sectors of each owner set, keyed by the set's [`hash`].
    sizes: BTreeMap<u64, isize>,
    /// For each node and each other zone, how many of the node's sectors also have a copy in that zone.
    shared: Vec<BTreeMap<usize, isize>>,
    /// The net number of copies that all nodes lack to reach their target ranges; negative for a surplus. Nodes that
    /// are already within their range must make up this difference.
    lack: isize,
}

impl Proposal {
    pub(super) fn new(draft: Draft) -> Self {
        let shared = vec![BTreeMap::new(); draft.nodes.len()];
        let lack = draft.nodes.iter().map(lack).sum();
        let mut proposal = Self { draft, sizes: BTreeMap::new(), shared, lack };
        (0..proposal.draft.sectors.len()).for_each(|sector| proposal.count(sector, 1));
        proposal
    }

    /// Moves copies to bring each node towards its target number of copies. It first avoids, by a wide margin, moves
    /// that would make a later plan need [extra moves](Self::detours). Whenever no move is left, it lowers that margin.
    pub(super) fn gather(mut self) -> Draft {
        for margin in [2, 1, 0] {
            while self.pass(margin) {}
        }
        self.draft
    }

    /// Moves at most one copy of each sector, filling the best-ranked owner set first. Returns whether any copy moved.
    fn pass(&mut self, margin: usize) -> bool {
        let mut bundles = bundles(&self.draft);
        let offers = self.offers(&bundles);
        let ranked = offers.iter().map(|(key, offers)| (self.rank(key.0, offers, &bundles), key));
        let mut queue: BinaryHeap<_> = ranked.collect();
        while let Some((ranked @ Some(_), key)) = queue.pop() {
            let rank = self.rank(key.0, &offers[key], &bundles);
            if rank < ranked {
                queue.push((rank, key));
                continue;
            }
            for &offer in &offers[key] {
                while bundles[offer.bundle].pop_if(|at| self.try_move(*at, offer, margin)).is_some() {}
            }
        }
        bundles.iter().map(Vec::len).sum::<usize>() < self.draft.sectors.len()
    }

    /// Makes a move if it brings both nodes closer to their target numbers of copies, and would not make a later plan
    /// need [extra moves](Self::detours).
    fn try_move(&mut self, sector: usize, offer: Offer, margin: usize) -> bool {
        let place = self.draft.owners(sector).position(|owner| owner == offer.from);
        let Some(place) = place.filter(|_| self.wanted(offer) > 0) else { return false };
        let nodes: Vec<_> = self.draft.owners(sector).chain([offer.to]).collect();
        let before = self.detours(nodes.iter().copied(), margin);
        self.take(Step { sector, place, to: offer.to });
        let is_good = self.detours(nodes.into_iter(), margin) <= before;
        if !is_good {
            self.take(Step { sector, place, to: offer.from });
        }
        is_good
    }

    fn take(&mut self, step: Step) {
        self.count(step.sector, -1);
        self.draft.take(step);
        self.count(step.sector, 1);
        self.lack = self.draft.nodes.iter().map(lack).sum();
    }

    fn count(&mut self, sector: usize, change: isize) {
        *self.sizes.entry(hash(self.draft.owners(sector))).or_default() += change;
        let zones = self.draft.owners(sector).map(|owner| self.draft.nodes[owner].zone);
        for owner in self.draft.owners(sector) {
            for zone in zones.clone().filter(|&zone| zone != self.draft.nodes[owner].zone) {
                *self.shared[owner].entry(zone).or_default() += change;
            }
        }
    }

    /// Counts detours: the extra moves that a later plan would need if each of these nodes left. Each zone should then
    /// take over its share of the node's sectors, but cannot take those of which it already has a copy. It must get the
    /// rest of its share from other nodes, and each such copy is a detour. Shares are multiplied by `margin`, for
    /// safety.
    pub(super) fn detours(&self, nodes: impl Iterator<Item = usize>, margin: usize) -> usize {
        let (sectors, n) = (self.draft.sectors.len(), self.draft.n);
        let of_node = |at: usize| {
            let Node { held, max, .. } = self.draft.nodes[at];
            self.shared[at].iter().map(move |(zone, shared)| {
                let target = self.draft.zone_targets.get(zone).copied().unwrap_or(0);
                let share = (margin * max * target).div_ceil((sectors * n - max).max(1));
                let apart = held.max(max).saturating_sub(shared.unsigned_abs());
                share.min(sectors.saturating_sub(target)).saturating_sub(apart)
            })
        };
        nodes.flat_map(of_node).sum()
    }

    /// The candidate moves, keyed by the hash of the resulting set of owners and by the receiving node. Owners that may
    /// no longer own sectors are replaced first. Each bundle of sectors with equal owners is offered to at most eight
    /// nodes per sector in it, which bounds the work in a table with many sets.
    fn offers(&self, bundles: &[Vec<usize>]) -> BTreeMap<(u64, usize), Vec<Offer>> {
        let (draft, mut offers) = (&self.draft, BTreeMap::<_, Vec<_>>::new());
        let takers: Vec<_> = (0..draft.eligible).filter(|&to| self.takes(&draft.nodes[to]) > 0).collect();
        for (bundle, sector) in bundles.iter().map(|bundle| bundle[0]).enumerate() {
            let must_go = draft.sectors[sector].iter().any(|it| !it.pinned && it.owner >= draft.eligible);
            let limit = draft.limits[sector].max(draft.repeats(draft.owners(sector)).saturating_sub(1));
            let givers = draft.owners(sector).enumerate().filter(|it| !must_go || it.1 >= draft.eligible);
            let turns = bundle..bundle + takers.len().min(8 * bundles[bundle].len());
            for ((place, from), turn) in givers.flat_map(|it| turns.clone().map(move |turn| (it, turn))) {
                let to = takers[turn % takers.len()];
                let (offer, step) = (Offer { bundle, from, to }, Step { sector, place, to });
                if self.wanted(offer) > 0 && draft.may_take(step) && draft.repeats_with(step) <= limit {
                    offers.entry((hash(draft.owners(sector).chain([from, to])), to)).or_default().push(offer);
                }
            }
        }
        offers
    }

    /// How many copies a node should get.
    fn takes(&self, to: &Node) -> usize {
        (lack(to) - self.lack.min(0)).max(0).unsigned_abs().min(to.max.saturating_sub(to.held))
    }

    /// How many copies should move from the offer's source node to its target node.
    fn wanted(&self, offer: Offer) -> usize {
        let (from, to) = (&self.draft.nodes[offer.from], &self.draft.nodes[offer.to]);
        let gives = (self.lack.max(0) - lack(from)).max(0).unsigned_abs();
        gives.min(from.held.saturating_sub(from.min)).min(self.takes(to))
    }

    /// Ranks the candidate moves that would give sectors the set of owners `set`: first by how many other sets they
    /// would eliminate, then by how many copies would move. Returns `None` if no copy can move.
    fn rank(&self, set: u64, offers: &[Offer], bundles: &[Vec<usize>]) -> Option<(isize, usize)> {
        let size = |set| self.sizes.get(&set).map_or(0, |size| size.unsigned_abs());
        let (mut saved, mut moved) = (-isize::from(size(set) == 0), 0);
        for &offer in offers {
            let room = self.draft.nodes[offer.to].max.saturating_sub(self.draft.nodes[offer.to].held + moved);
            let count = bundles[offer.bundle].len().min(self.wanted(offer).min(room));
            saved += isize::from(count > 0 && count == size(set ^ hash([offer.from, offer.to])));
            moved += count;
        }
        (moved > 0).then_some((saved, moved))
    }
}

/// Groups the sectors that have the same owners into bundles, smallest first. Each bundle is shuffled, so that no range
/// of consecutive sectors moves to one node.
fn bundles(draft: &Draft) -> Vec<Vec<usize>> {
    let mut sectors: Vec<_> = (0..draft.sectors.len()).collect();
    let key = |&sector: &usize| {
        let was = draft.sectors[sector].iter().filter_map(|place| place.was).flat_map(|slot| slot.nodes());
        (hash(draft.owners(sector)), hash(was.map(|id| id.0 as usize)))
    };
    sectors.sort_by_cached_key(|sector| (key(sector), mix(0, *sector)));
    let mut bundles: Vec<_> = sectors.chunk_by(|a, b| key(a) == key(b)).map(Vec::from).collect();
    bundles.sort_by_key(Vec::len);
    bundles
}

/// How many copies a node is below its target range; negative if it is above.
fn lack(node: &Node) -> isize {
    node.held.clamp(node.min, node.max) as isize - node.held as isize
}

/// Hashes a set of nodes by XOR, so listing a node twice removes it. A collision would only make the proposal worse.
fn hash(nodes: impl IntoIterator<Item = usize>) -> u64 {
    nodes.into_iter().fold(0, |hash, node| hash ^ mix(0, node))
}
