//! Scenarios for a cluster so large that a node neither probes most of its peers nor keeps a connection to them.

use super::stage::{KEYSPACE, Stage, TUNING, short_lived};
use super::{Script, clocks};
use crate::insist;
use crate::process::ProcId;
use crate::resp;
use crate::workload::put;
use gtstore_node::io::Input;
use gtstore_protocol::client::Item;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::{ConnId, Health, NodeId, RequestId};
use gtstore_protocol::wire::peer::PeerRequest;
use std::collections::BTreeSet;

const NODES: usize = 24;
/// The time in which every node must know of a death.
const KNOWN_MS: u64 = 5000;
/// How long it takes on a reliable network until all nodes know of a death: 2 s for a probing neighbour to detect it,
/// 1.5 s for each other node to confirm the rumour, and their tick intervals.
const RUMOURED_MS: u64 = 3800;

/// The scenarios, with their names. Consecutive seeds take them in turn.
const TROUBLES: [(&str, Script); 9] = [
    ("deaths", deaths),
    ("a false rumour", false_rumour),
    ("a node that is cut off", cut_off),
    ("clocks that differ", one_time),
    ("requests to distant peers", requests),
    ("reaping without a member", reaping),
    ("a listing", listing),
    ("a lock under stepping clocks", clocks::lock),
    ("a cut that one side notices", one_sided),
];

/// The number of consecutive seeds that runs each scenario once.
pub const LARGE_COUNT: u64 = TROUBLES.len() as u64;

/// Runs the scenario that the seed selects.
///
/// # Errors
/// The trouble's name, and the guarantee that was violated.
pub fn run_large(seed: u64, planted: Planted) -> Result<(), String> {
    let (name, script) = TROUBLES[(seed % LARGE_COUNT) as usize];
    let mut stage = Stage::new(seed, NODES, TUNING, planted)?;
    script(&mut stage).and(stage.finish()).map_err(|broken| format!("{name}: {broken}"))
}

/// Some nodes are paused, so that no link breaks, and then continue. All nodes must notice both in time.
fn deaths(stage: &mut Stage) -> Result<(), String> {
    let (first, links) = (stage.rng.index(NODES - 2), links(stage));
    insist(links < NODES * (NODES - 1) * 3 / 4, || format!("an idle cluster has {links} links"))?;
    let dead = first..=first + stage.rng.index(3);
    dead.clone().for_each(|node| stage.pause(node, RUMOURED_MS + 1));
    stage.pass(RUMOURED_MS);
    let (dead, all) = (stage.nodes[dead].to_vec(), stage.nodes.clone());
    all_see(stage, &all_but(stage, &dead), &dead, Health::Down)?;
    stage.pass(3000);
    all_see(stage, &all, &all, Health::Up)
}

/// Most nodes are cut off from one node, so some of them conclude that it is down and spread that rumour. The nodes
/// that still reach it must not believe the rumour.
fn false_rumour(stage: &mut Stage) -> Result<(), String> {
    let victim = stage.nodes[stage.rng.index(NODES)];
    let others = all_but(stage, &[victim]);
    let (friends, deaf) = others.split_at(NODES / 4);
    deaf.iter().for_each(|&node| stage.world.part(node, victim));
    stage.world.between_nodes_us = 20_000;
    (0..KNOWN_MS / 10).try_for_each(|_| {
        stage.pass(10);
        all_see(stage, friends, &[victim], Health::Up)
    })
}

/// A node is cut off from all others. It hears no rumour, and must still find out that it is alone.
fn cut_off(stage: &mut Stage) -> Result<(), String> {
    let alone = stage.nodes[stage.rng.index(NODES)];
    let (others, all) = (all_but(stage, &[alone]), stage.nodes.clone());
    others.iter().for_each(|&node| stage.world.part(node, alone));
    stage.pass(KNOWN_MS);
    all_see(stage, &[alone], &others, Health::Down)?;
    all_see(stage, &others, &[alone], Health::Down)?;
    stage.world.blocked.clear();
    stage.pass(KNOWN_MS);
    all_see(stage, &all, &all, Health::Up)
}

/// One node is cut off from three peers, and a rumour that they are down makes it try to contact them. Those peers have
/// no reason to contact the node, but must still come to see it as cut off.
fn one_sided(stage: &mut Stage) -> Result<(), String> {
    let at = stage.rng.index(NODES - 3);
    let (caller, called) = (stage.nodes[at], stage.nodes[at + 1..=at + 3].to_vec());
    for &other in &called {
        stage.world.part(caller, other);
        let message = PeerRequest::Down { nodes: stage.world.node_id(other).into_iter().collect(), hops: 0 };
        stage.world.tell_node(
            caller,
            Input::Peer { conn: ConnId(0), from: NodeId(0), request: RequestId(0), message },
        );
    }
    stage.pass(KNOWN_MS);
    all_see(stage, &called, &[caller], Health::CutOff)
}

/// No two clocks agree, and up to five nodes die. The others must agree on the time throughout.
fn one_time(stage: &mut Stage) -> Result<(), String> {
    for node in stage.nodes.clone() {
        stage.world.procs[node.0].wall_skew_ms = stage.rng.below(600_000).cast_signed();
    }
    stage.pass(4000);
    for _ in 0..6 {
        let world = &stage.world;
        let times =
            world.nodes().map(|(proc, node)| node.cluster_time(world.procs[proc.0].now(world.now_us)));
        let times: BTreeSet<_> = times.collect::<Option<_>>().ok_or("a node does not know the time")?;
        let spread_ms = times.last().zip(times.first()).map_or(0, |(last, first)| last.0 - first.0);
        insist(spread_ms <= 50, || format!("nodes differ by {spread_ms} ms on the cluster's time"))?;
        stage.world.crash(stage.nodes[stage.rng.index(NODES)], false);
        stage.pass(1000);
    }
    Ok(())
}

/// Requests must not be delayed because an idle connection was closed, and a connection must stay open while a slow
/// request uses it.
fn requests(stage: &mut Stage) -> Result<(), String> {
    let write = |number| put(Item::new(KEYSPACE, format!("key{number}")), "v");
    let calls = stage.load(1000, 10, write);
    stage.all_succeed(calls, 100, "over closed links")?;
    stage.set_syncs(400);
    let calls = stage.load(1000, 20, write);
    stage.all_succeed(calls, 1500, "on slow disks")?;
    let before = links(stage);
    stage.pass(2000);
    insist(links(stage) >= before, || "links were closed while a reply could still come".to_owned())
}

/// Deleted and expired keys must be removed although a member is down. The round that precedes the removal needs every
/// member, unless all others agree that the missing one is down.
fn reaping(stage: &mut Stage) -> Result<(), String> {
    let mut living: Vec<usize> = (0..NODES).collect();
    stage.world.crash(stage.nodes[living.remove(stage.rng.index(NODES))], true);
    let calls = stage.load_through(&living, 500, 10, |number| short_lived("", number));
    stage.all_succeed(calls, 1000, "before the death is known")?;
    let until_ms = stage.now_ms() + 30_000;
    while stage.keys_held("") > 0 {
        insist(stage.now_ms() < until_ms, || "dead keys stay".to_owned())?;
        stage.pass(500);
    }
    Ok(())
}

/// Lists a keyspace. No single page may cover all nodes, and the pages together must have every key once.
fn listing(stage: &mut Stage) -> Result<(), String> {
    let calls = stage.load(500, 5, |number| put(Item::new(KEYSPACE, format!("key{number}")), "v"));
    stage.all_succeed(calls.clone(), 100, "at first")?;
    let (world, node) = (&mut stage.world, stage.nodes[0]);
    let conn = world.connect_redis(node);
    world.send_redis(conn, &format!("SELECT {KEYSPACE};KEYS *"));
    stage.pass(1000);
    let replies = stage.world.take_replies(conn);
    let mut listed: Vec<&str> = replies.iter().flat_map(resp::items).filter_map(resp::text).collect();
    let mut written: Vec<String> = calls.map(|number| format!("key{number}")).collect();
    listed.sort_unstable();
    written.sort_unstable();
    insist(listed == written, || format!("{} keys are listed as {replies:?}", written.len()))?;
    let pages = stage.world.procs[node.0].ports.as_ref().map_or(0, |ports| ports.pages);
    insist(pages > 1, || "one page has covered all nodes".to_owned())
}

fn links(stage: &Stage) -> usize {
    stage.nodes.iter().map(|node| stage.world.procs[node.0].links.len()).sum()
}

fn all_but(stage: &Stage, these: &[ProcId]) -> Vec<ProcId> {
    stage.nodes.iter().copied().filter(|node| !these.contains(node)).collect()
}

fn all_see(stage: &Stage, observers: &[ProcId], nodes: &[ProcId], health: Health) -> Result<(), String> {
    let world = &stage.world;
    for (&observer, &node) in observers.iter().flat_map(|it| nodes.iter().map(move |node| (it, node))) {
        let seen = world.node(observer).zip(world.node_id(node)).map(|(it, id)| it.hears_of(id).0);
        insist(seen == Some(health), || {
            format!("{} sees {} as {seen:?}, not {health:?}", world.name_of(observer), world.name_of(node))
        })?;
    }
    Ok(())
}
