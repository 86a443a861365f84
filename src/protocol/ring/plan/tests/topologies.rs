//! Checks that plans are optimal for a thousand clusters of up to a hundred nodes.
//!
//! A flow is optimal if its residual network has no negative cycle (Klein, 1967). The network here is built arc by
//! arc and shares only the targets with the planner. Bellman-Ford searches for the cycle.

use super::optimum::{destinations, held, off_target};
use super::*;

/// The cost of each copy by which a node misses its target. It exceeds the cost of moving all copies.
const OFF: i64 = 1 << 32;

#[derive(Default)]
struct Residual {
    arcs: Vec<(usize, usize, i64)>,
    vertices: usize,
}

impl Residual {
    fn vertex(&mut self) -> usize {
        self.vertices += 1;
        self.vertices - 1
    }

    /// Adds the residual arcs for an arc that carries `used` units.
    fn arc(&mut self, from: usize, to: usize, cost: i64, used: usize, capacity: usize) {
        assert!(used <= capacity, "the flow keeps within capacities");
        if used < capacity {
            self.arcs.push((from, to, cost));
        }
        if used > 0 {
            self.arcs.push((to, from, -cost));
        }
    }

    fn has_negative_cycle(&self) -> bool {
        let mut distance = vec![0; self.vertices];
        for _ in 0..self.vertices {
            let mut changed = false;
            for &(from, to, cost) in &self.arcs {
                if distance[from] + cost < distance[to] {
                    distance[to] = distance[from] + cost;
                    changed = true;
                }
            }
            if !changed {
                return false;
            }
        }
        true
    }
}

/// Builds the residual network of the table's placement problem, for the flow that corresponds to the planned owners in
/// `after`.
fn residual(draft: &Draft, table: &Table, after: &[Vec<usize>]) -> Residual {
    let mut net = Residual::default();
    let sink = net.vertex();
    let nodes: Vec<_> = (0..draft.eligible).map(|_| net.vertex()).collect();
    for ((at, node), held) in draft.nodes[..draft.eligible].iter().enumerate().zip(held(draft, after)) {
        let mut left = held;
        for (capacity, cost) in [(node.min, -OFF), (node.max - node.min, 0), (usize::MAX, OFF)] {
            let used = left.min(capacity);
            net.arc(nodes[at], sink, cost, used, capacity);
            left -= used;
        }
    }
    for (at, owners) in after.iter().enumerate() {
        let sector = &table.sectors[at];
        let (source, pool) = (net.vertex(), net.vertex());
        let pinned = |node: usize| draft.sectors[at].iter().any(|place| place.pinned && place.owner == node);
        let mut zones: BTreeMap<usize, usize> = BTreeMap::new();
        for node in &draft.nodes {
            zones.entry(node.zone).or_insert_with(|| net.vertex());
        }
        let mut repeats = 0;
        for (&zone, &vertex) in &zones {
            let copies = owners.iter().filter(|&&owner| draft.nodes[owner].zone == zone).count();
            net.arc(source, vertex, 0, copies.min(1), 1);
            net.arc(pool, vertex, 0, copies.saturating_sub(1), draft.n);
            repeats += copies.saturating_sub(1);
        }
        net.arc(source, pool, 0, repeats, draft.limits[at]);
        for (node, &vertex) in nodes.iter().enumerate() {
            let id = draft.nodes[node].id;
            let moves = |slot: &&Slot| matches!(slot, Slot::Moving { .. });
            if pinned(node) || sector.slots.iter().filter(moves).any(|slot| slot.nodes().any(|n| n == id)) {
                continue;
            }
            let costs = !sector.slots.is_empty() && !sector.slots.contains(&Slot::Settled(id));
            let used = usize::from(owners.contains(&node));
            net.arc(zones[&draft.nodes[node].zone], vertex, i64::from(costs), used, 1);
        }
    }
    net
}

/// Generates a cluster with a random size and layout, whose sectors already have owners.
fn any_cluster(dice: &mut Dice) -> Table {
    let n = 1 + dice.throw(5);
    let zones = if dice.hits(2) { 0 } else { 1 + dice.throw(8) };
    let (weighted, some_unnamed) = (dice.hits(2), dice.hits(4));
    let mut table = Table::new(ClusterId(1), n as u8, 32 << dice.throw(3));
    // Few large clusters and many small ones: each size has its own corner cases.
    let nodes = if dice.hits(4) { n + dice.throw(100 - n) } else { n + dice.throw(20) };
    for _ in 0..nodes {
        let is_named = zones > 0 && !(some_unnamed && dice.hits(4));
        let zone = if is_named { format!("zone-{}", dice.throw(zones)) } else { String::new() };
        add(&mut table, &zone, if weighted { 50 + dice.throw(200) as u16 } else { 100 });
    }
    settled(&table)
}

/// Changes the members at random: some join, some leave, and some change weight or zone.
fn change(table: &mut Table, dice: &mut Dice) {
    let zones: Vec<_> = table.members.values().map(|member| member.zone.clone()).collect();
    if !dice.hits(3) {
        for _ in 0..1 + dice.throw(3) {
            add(table, &zones[dice.throw(zones.len())], 100);
        }
    }
    let members: Vec<_> = table.members.keys().copied().collect();
    if dice.hits(2) {
        for _ in 0..1 + dice.throw(3) {
            let id = members[dice.throw(members.len())];
            table.members.get_mut(&id).expect("member").state = MemberState::Leaving;
        }
    }
    if dice.hits(6) {
        let id = members[dice.throw(members.len())];
        table.members.get_mut(&id).expect("member").weight = 50 + dice.throw(200) as u16;
    }
    if dice.hits(10) {
        let id = members[dice.throw(members.len())];
        table.members.get_mut(&id).expect("member").zone = zones[dice.throw(zones.len())].clone();
    }
}

/// Finishes a random subset of the running moves.
fn settle_some(table: &mut Table, dice: &mut Dice) {
    for slot in table.sectors.iter_mut().flat_map(|sector| &mut sector.slots) {
        if let Slot::Moving { new, .. } = *slot
            && dice.hits(2)
        {
            *slot = Slot::Settled(new);
        }
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn nothing_beats_the_plan_in_a_thousand_clusters() {
    let (mut tried, mut moved, mut plain, mut at_bound, mut nodes_max) = (0, 0, 0, 0, 0);
    for seed in 0.. {
        if tried == 1000 {
            break;
        }
        let dice = &mut Dice::new(seed);
        let mut table = any_cluster(dice);
        change(&mut table, dice);
        if dice.hits(3) {
            table = apply(&table, &plan(&table));
            settle_some(&mut table, dice);
            change(&mut table, dice);
        }
        let Some(draft) = Draft::balanced(&table, &BTreeSet::new()) else {
            assert!(plan(&table).is_empty());
            continue;
        };
        let plan = plan(&table);
        check_sound(&table, &plan);
        let next = apply(&table, &plan);
        let after = destinations(&draft, &next);
        assert!(
            !residual(&draft, &table, &after).has_negative_cycle(),
            "seed {seed}: there is a better plan"
        );
        assert!(draft.solved().is_proved(), "seed {seed}: prices do not hold");
        nodes_max = nodes_max.max(draft.eligible);
        tried += 1;
        moved += plan.moved;
        if table.is_moving() {
            continue;
        }
        assert_eq!(off_target(&draft, &held(&draft, &after)), 0, "seed {seed}: targets can be met");
        check_zones(&next);
        let is_plain = |member: &Member| member.zone.is_empty() && member.weight == 100;
        if table.members.values().all(is_plain) {
            let fewest = fewest_moves(&table);
            assert!(spread(loads(&next).values().map(|load| load.0)) <= 1, "seed {seed}");
            assert!(plan.moved >= fewest);
            plain += 1;
            at_bound += usize::from(plan.moved == fewest);
        }
    }
    println!("{tried} clusters of up to {nodes_max} nodes, {moved} copies moved, none too many");
    println!("{at_bound} of {plain} without zones or weights move what loads alone ask for");
    assert!(nodes_max > 90 && plain > 100 && at_bound * 100 >= plain * 95, "{at_bound} of {plain}");
}
