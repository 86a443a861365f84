//! Measures the time to plan a membership change, and counts the sets of owners that plans lead to.
//!
//! `cargo bench --bench planner [-- --runs 5 --sectors 1024]`. The last cluster has 16 times the sectors.
//! Each figure is the best of its runs; the planner is one thread.

#![allow(clippy::print_stdout, clippy::expect_used, reason = "a bench reports and may give up")]

use gtstore_protocol::ring::{Member, MemberState, Slot, Table, move_sectors, plan, plan_around, validate};
use gtstore_protocol::types::{ClusterId, DiskUuid, Epoch, NodeId, SectorId};
use std::collections::BTreeSet;
use std::time::Instant;

/// The number after an option.
fn option(name: &str, usual: u16) -> u16 {
    let given = std::env::args().skip_while(|arg| arg != name).nth(1);
    given.map_or(usual, |number| number.parse().expect("a number"))
}

fn main() {
    println!(" nodes  sectors  zones  hosts  {:<22} {:>10} {:>8}", "change", "ms", "moved");
    let usual = option("--sectors", 1024).min(1024);
    for (sectors, zones, hosts) in
        [(usual, 0, 100), (usual, 10, 100), (usual, 3, 100), (usual, 0, 25), (16 * usual, 10, 100)]
    {
        let mut table = cluster(100, sectors, zones);
        table.members.iter_mut().for_each(|(id, member)| member.addr = format!("h{}:{id}", id.0 % hosts));
        report(&table, zones, "first placement", plan);
        let table = settled(&table);
        for (what, change) in CHANGES {
            let mut changed = table.clone();
            change(&mut changed, zones);
            report(&changed, zones, what, plan);
        }
        let heat: Vec<u64> = (0..u64::from(sectors)).map(|at| 1000 + at * 7919 % 9001).collect();
        report(&table, zones, "rebalance by load", |table| plan_around(table, &heat, &BTreeSet::new()));
        let last = SectorId(sectors / 10);
        report(&table, zones, "a tenth to one node", |table| {
            move_sectors(table, NodeId(1), SectorId(0), last, &BTreeSet::new()).expect("a plan")
        });
    }
    count_sets(usual);
}

/// Prints the distinct sets of owners in clusters that are formed at once, and in one that grows node by node.
fn count_sets(sectors: u16) {
    let sets = |table: &Table| {
        let sets = table.sectors.iter().map(|sector| sector.holders(3).collect::<BTreeSet<_>>());
        sets.collect::<BTreeSet<_>>().len()
    };
    println!("\n{:>6} {:>14} {:>14}", "nodes", "sets, formed", "sets, grown");
    let mut grown = cluster(2, sectors, 0);
    for nodes in 3..=50 {
        add(&mut grown, 0, 100);
        grown = settled(&grown);
        if [3, 4, 6, 9, 20, 50].contains(&nodes) {
            println!("{nodes:>6} {:>14} {:>14}", sets(&settled(&cluster(nodes, sectors, 0))), sets(&grown));
        }
    }
}

type Change = (&'static str, fn(&mut Table, usize));

const CHANGES: [Change; 5] = [
    ("one joins", |table, zones| add(table, zones, 100)),
    ("one leaves", |table, _| leave(table, 7)),
    ("ten join, ten leave", |table, zones| {
        for id in 1..=10 {
            add(table, zones, 100);
            leave(table, id * 9);
        }
    }),
    ("every weight changes", |table, _| {
        for (id, member) in &mut table.members {
            member.weight = 50 + (id.0 * 37 % 100) as u16;
        }
    }),
    ("owners at random", |table, _| {
        let nodes = table.members.len() as u32;
        for (at, sector) in (0u32..).zip(&mut table.sectors) {
            // Three distinct owners, with a skewed distribution.
            let first = at * at % nodes;
            let owner = |step: u32| Slot::Settled(NodeId(1 + (first + step) % nodes));
            sector.slots = vec![owner(0), owner(1 + at % 7), owner(8 + at % 11)];
        }
    }),
];

fn cluster(nodes: usize, sectors: u16, zones: usize) -> Table {
    let mut table = Table::new(ClusterId(1), 3, sectors);
    for _ in 0..nodes {
        add(&mut table, zones, 100);
    }
    table
}

fn add(table: &mut Table, zones: usize, weight: u16) {
    let id = table.next_node;
    let zone = if zones == 0 { String::new() } else { format!("zone-{}", id.0 as usize % zones) };
    let member =
        Member { addr: format!("n{id}:1"), disk_uuid: DiskUuid(0), zone, weight, state: MemberState::Normal };
    table.members.insert(id, member);
    table.next_node = NodeId(id.0 + 1);
}

fn leave(table: &mut Table, id: u32) {
    table.members.get_mut(&NodeId(id)).expect("a member").state = MemberState::Leaving;
}

/// The table that a plan leads to.
fn next(table: &Table, plan: &gtstore_protocol::ring::Plan) -> Table {
    let mut next = table.clone();
    next.epoch = Epoch(table.epoch.0 + 1);
    for (id, slots) in &plan.changes {
        let sector = &mut next.sectors[usize::from(id.0)];
        sector.slots.clone_from(slots);
        sector.conf_epoch = next.epoch;
    }
    next
}

/// The table after planning, once every move has finished.
fn settled(table: &Table) -> Table {
    let mut next = next(table, &plan(table));
    for slot in next.sectors.iter_mut().flat_map(|sector| &mut sector.slots) {
        if let Slot::Moving { new, .. } = *slot {
            *slot = Slot::Settled(new);
        }
    }
    next
}

fn report(table: &Table, zones: usize, what: &str, plan: impl Fn(&Table) -> gtstore_protocol::ring::Plan) {
    let mut best = f64::MAX;
    let mut made = gtstore_protocol::ring::Plan::default();
    for _ in 0..option("--runs", 5) {
        let start = Instant::now();
        made = plan(table);
        best = best.min(start.elapsed().as_secs_f64() * 1e3);
    }
    assert_eq!(validate(table, &next(table, &made), &BTreeSet::new()), Ok(()));
    let (nodes, sectors) = (table.present().count(), table.sectors.len());
    let hosts = table.present().map(|(node, _)| table.host(node)).collect::<BTreeSet<_>>().len();
    println!("{nodes:>6} {sectors:>8} {zones:>6} {hosts:>6}  {what:<22} {best:>10.1} {:>8}", made.moved);
}
