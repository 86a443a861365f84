//! Scenarios that make a cluster slow or take a leader away. A heavily used key must be served during them, or soon
//! after.

use super::stage::{KEYSPACE, Made, Stage, command, get, transact, with_locks};
use crate::insist;
use gtstore_node::Node;
use gtstore_protocol::client::{Answer, Call};
use gtstore_protocol::limits::{REQUEST_TTL_MS, ROUND_TRIP_MS_MAX};
use gtstore_protocol::wire::client::{Action, Command, Condition, Op, Status, Transaction};
use std::collections::BTreeSet;

const HOT: &str = "hot";
/// The time between two calls on the hot key.
const GAP_MS: u64 = 20;
/// One in this many calls is a transaction.
const TRANSACTION_EVERY: usize = 10;
const IN_TIME_MS: u64 = REQUEST_TTL_MS as u64;
/// The longest that a call may take on a healthy cluster.
const QUICK_MS: u64 = 100;
/// The longest that a call may take if its key's leader is lost.
const FAILOVER_MS: u64 = 500;

/// Mostly increments of the hot key, some reads of it, and a few transactions in its shard that share no key.
fn mixed(number: usize) -> Call {
    let beside = |name: &str| Op::increment(format!("{{{HOT}}}{name}{number}"), 1);
    match number % TRANSACTION_EVERY {
        0 => transact(Transaction::new().then(beside("a")).then(beside("b"))),
        1 | 2 => get(HOT),
        _ => command(HOT, Condition::Always, Action::Add(1)),
    }
}

pub(super) fn far_nodes(stage: &mut Stage) -> Result<(), String> {
    let round_trip_ms =
        if stage.rng.once_in(2) { ROUND_TRIP_MS_MAX } else { stage.rng.range(80, ROUND_TRIP_MS_MAX) };
    stage.world.between_nodes_us = round_trip_ms * 1000 / 2;
    serves_without_elections(stage, &format!("at a round trip of {round_trip_ms} ms"))
}

pub(super) fn slow_disks(stage: &mut Stage) -> Result<(), String> {
    let sync_ms = if stage.rng.once_in(2) { 250 } else { stage.rng.range(60, 250) };
    stage.set_syncs(sync_ms);
    serves_without_elections(stage, &format!("with syncs of {sync_ms} ms"))
}

/// Some disks or processes stall under load. Calls must succeed again soon afterwards.
pub(super) fn stall(stage: &mut Stage) -> Result<(), String> {
    let (sync_ms, stall_ms) = (stage.rng.range(1, 60), stage.rng.range(500, 5000));
    let (is_of_disks, victims) = (stage.rng.once_in(2), stage.rng.range(1, 7));
    stage.set_syncs(sync_ms);
    stage.load(2000, GAP_MS, mixed);
    for node in (0..stage.nodes.len()).filter(|node| victims >> node & 1 == 1) {
        match is_of_disks {
            true => {
                stage.world.procs[stage.nodes[node].0].disk_stalled_until =
                    stage.world.now_us + stall_ms * 1000;
            }
            false => stage.pause(node, stall_ms),
        }
    }
    stage.load(stall_ms + 2000, GAP_MS, mixed);
    let after = stage.load(4000, GAP_MS, mixed);
    let what = if is_of_disks { "disks" } else { "processes" };
    stage.all_succeed(
        after,
        15 * sync_ms + QUICK_MS,
        &format!("2 s after a stall of {what} {victims:03b} for {stall_ms} ms"),
    )
}

/// The hot key's leader is killed, paused or cut off for five seconds.
pub(super) fn lost_leader(stage: &mut Stage) -> Result<(), String> {
    let leader = stage.owners(HOT)[0];
    let others: Vec<usize> = (0..stage.nodes.len()).filter(|&node| node != leader).collect();
    stage.load_through(&others, 1000, GAP_MS, mixed);
    let (proc, way) = (stage.nodes[leader], stage.rng.below(4));
    for &other in &others {
        let other = stage.nodes[other];
        stage
            .world
            .blocked
            .extend([(proc, other), (other, proc)].into_iter().take(way.saturating_sub(1) as usize));
    }
    match way {
        0 => stage.world.crash(proc, false),
        1 => stage.pause(leader, 5000),
        _ => {}
    }
    let calls = stage.load_through(&others, 4000, GAP_MS, mixed);
    let how = ["killed", "paused", "cut off one way", "cut off"][way as usize];
    stage.all_succeed(calls, FAILOVER_MS, &format!("with the leader {how}"))
}

/// The hot key's leader is killed, paused or cut off, misses many new keys, and returns under load. No call may notice
/// that, and the node must lead again.
pub(super) fn returning_leader(stage: &mut Stage) -> Result<(), String> {
    const AWAY_MS: u64 = 5000;
    let leader = stage.owners(HOT)[0];
    let others: Vec<usize> = (0..stage.nodes.len()).filter(|&node| node != leader).collect();
    let (proc, way) = (stage.nodes[leader], stage.rng.index(3));
    let busy = |number: usize| match number % 3 {
        0 => command(&format!("key{number}"), Condition::Always, Action::Add(1)),
        _ => mixed(number),
    };
    stage.load_through(&others, 1000, GAP_MS, busy);
    match way {
        0 => stage.world.crash(proc, false),
        1 => stage.pause(leader, AWAY_MS + 1000),
        _ => others.iter().for_each(|&other| stage.world.part(proc, stage.nodes[other])),
    }
    stage.load_through(&others, AWAY_MS, GAP_MS, busy);
    stage.world.blocked.clear();
    if way == 0 {
        stage.start(proc)?;
    }
    let calls = stage.load_through(&others, 6000, GAP_MS / 4, busy);
    let when = format!("at the return of a leader that was {}", ["killed", "paused", "cut off"][way]);
    stage.all_succeed(calls, QUICK_MS, &when)?;
    let leads = |(_, node): (_, &Node)| {
        let shard =
            node.table().and_then(|it| Some((it.keyspace(KEYSPACE)?.0, it.sector_of(HOT.as_bytes()))));
        shard.and_then(|shard| stage.world.proc_of(node.leader_of(shard)?)) == Some(proc)
    };
    insist(stage.world.nodes().all(leads), || format!("{when}, it does not lead again"))
}

/// The leader and one other owner cannot reach each other. The third reaches both.
pub(super) fn rift(stage: &mut Stage) -> Result<(), String> {
    let owners = stage.owners(HOT);
    let other = owners[1 + stage.rng.below(2) as usize];
    stage.world.part(stage.nodes[owners[0]], stage.nodes[other]);
    stage.load(3000, GAP_MS, mixed);
    serves_without_elections(stage, "in a rift between two owners")
}

/// The hot key's leader is cut off from the other owners, while a node that does not own the key reaches all of them.
pub(super) fn stranded_leader(stage: &mut Stage) -> Result<(), String> {
    let owners = stage.owners(HOT);
    let bridge: Vec<usize> = (0..stage.nodes.len()).filter(|node| !owners.contains(node)).collect();
    stage.load_through(&bridge, 1000, GAP_MS, mixed);
    owners[1..].iter().for_each(|&other| stage.world.part(stage.nodes[owners[0]], stage.nodes[other]));
    let calls = stage.load_through(&bridge, 8000, GAP_MS, mixed);
    stage.all_succeed(calls, 2 * FAILOVER_MS, "through a node that hears all owners")
}

/// Transactions contend for one key at many times the rate at which it can be locked, and plain writes run into their
/// locks. No outcome may be unknown, and enough transactions must commit.
pub(super) fn crowd(stage: &mut Stage) -> Result<(), String> {
    stage.allow_locks()?;
    let sync_ms = stage.rng.range(20, 80);
    stage.set_syncs(sync_ms);
    // The name of each transaction's second key sorts either before or after the hot key. The plain writes go to those
    // second keys, which a transaction may have locked while it waits for the hot key.
    let own = if stage.rng.once_in(2) { "account" } else { "user" };
    let calls = stage.load(10_000, GAP_MS, |number| match number % 5 {
        0 => command(&format!("{own}{}", (number - 1) % 100), Condition::Always, Action::Add(1)),
        _ => {
            let account = Op::increment(format!("{own}{}", number % 100), 1);
            transact(with_locks(Transaction::new().then(Op::increment(HOT, 1)).then(account), number))
        }
    });
    let (_, unknown) = stage.count(calls);
    insist(unknown == 0, || format!("with syncs of {sync_ms} ms, {unknown} outcomes are unknown"))?;
    let total =
        stage.ask(0, command(HOT, Condition::Always, Action::Add(0))).ok().and_then(|answer| answer.effect());
    // The expected count follows from the worst case: a transaction holds the key for four Paxos rounds, and each round
    // waits for two syncs.
    let (committed, expected) = (total.map_or(0, |effect| effect.number), 10_000 / (8 * sync_ms as i64));
    insist(committed >= expected, || format!("with syncs of {sync_ms} ms, only {committed} have committed"))?;
    let after = stage.load(2000, 50, mixed);
    stage.all_succeed(after, IN_TIME_MS, "after the crowd")
}

/// A few clients repeat transactions and increments on one key. Syncs are so slow that a transaction with locks, which
/// needs up to eight of them, takes most of its timeout.
pub(super) fn rivals(stage: &mut Stage) -> Result<(), String> {
    let (sync_ms, own) =
        (stage.rng.range(150, IN_TIME_MS / 8), if stage.rng.once_in(2) { "account" } else { "user" });
    let takes_locks = stage.rng.once_in(2);
    stage.allow_locks()?;
    stage.set_syncs(sync_ms);
    stage.load(3000, 100, |_| command(HOT, Condition::Always, Action::Add(1)));
    let transfer = |client| {
        let both =
            Transaction::new().then(Op::increment(HOT, 1)).then(Op::increment(format!("{own}{client}"), 1));
        transact(if takes_locks { with_locks(both, client) } else { both })
    };
    let calls = stage.repeat(1, 20_000, transfer);
    let (alone, _) = stage.count(calls);
    let calls = stage.repeat(4, 20_000, transfer);
    let (together, unknown) = stage.count(calls);
    insist(2 * together >= alone && unknown == 0, || {
        format!(
            "with syncs of {sync_ms} ms, four clients commit {together} and one {alone}; {unknown} are unknown"
        )
    })?;
    let calls = stage.repeat(10, 20_000, |client| match client < 4 {
        true => transfer(client),
        false => command(HOT, Condition::Always, Action::Add(1)),
    });
    let (_, unknown) = stage.count(calls);
    insist(unknown == 0, || format!("with syncs of {sync_ms} ms, {unknown} outcomes are unknown"))
}

/// A client's node is cut off from all others, and still answers the client.
pub(super) fn cut_off_contact(stage: &mut Stage) -> Result<(), String> {
    let (at, add) = (stage.rng.below(4) as usize, |_| command(HOT, Condition::Always, Action::Add(1)));
    stage.load_through(&[at], 1000, GAP_MS, add);
    for other in (0..stage.nodes.len()).filter(|&other| other != at) {
        stage.world.part(stage.nodes[at], stage.nodes[other]);
    }
    let calls = stage.load_through(&[at], 5000, 200, add);
    stage.all_succeed(calls, IN_TIME_MS, "with the client's node cut off")
}

/// Checks all answers about the hot key, which is a counter that only rises. No two increments return the same number,
/// and no call sees less than an increment that had ended before it began.
pub(super) fn check_counter(stage: &Stage) -> Result<(), String> {
    let seen: Vec<Seen> = stage.calls.iter().filter_map(Seen::of).collect();
    let mut numbers = BTreeSet::new();
    for call in &seen {
        insist(!call.is_increment || numbers.insert(call.number), || {
            format!("two increments have returned {}", call.number)
        })?;
        let earlier = seen.iter().filter(|other| other.is_increment && other.ended_ms < call.began_ms);
        let least = earlier.map(|other| other.number).max().unwrap_or(0) + i64::from(call.is_increment);
        insist(call.number >= least, || format!("the counter must be at least {least} in {call:?}"))?;
    }
    Ok(())
}

/// A call that has returned the hot key's number.
#[derive(Debug)]
struct Seen {
    began_ms: u64,
    ended_ms: u64,
    /// The number; 0 for a missing key, and -1 for a value that is no number.
    number: i64,
    is_increment: bool,
}

impl Seen {
    fn of(call: &Made) -> Option<Self> {
        let (ended_ms, Ok(answer)) = call.ended.as_ref()? else { return None };
        let (number, is_increment) = match (&call.request, answer) {
            (Call::Get { item }, Answer::Missing { .. }) if item.key == HOT => (0, false),
            (Call::Get { item }, Answer::Found { values, .. }) if item.key == HOT => {
                let number = values.first().and_then(|it| str::from_utf8(&it.value).ok()?.parse().ok());
                (number.unwrap_or(-1), false)
            }
            (Call::Put { item, value, .. }, _) if item.key == HOT => {
                let effect = answer.effect().filter(|effect| effect.status == Status::Applied)?;
                (effect.number, matches!(Command::decode(value.clone()).ok()?.action, Action::Add(1)))
            }
            _ => return None,
        };
        Some(Self { began_ms: call.began_ms, ended_ms: *ended_ms, number, is_increment })
    }
}

/// Checks that once the nodes have had three seconds to adapt to a fault, every call succeeds and there is no election.
fn serves_without_elections(stage: &mut Stage, when: &str) -> Result<(), String> {
    stage.pass(3000);
    let before = stage.elections();
    let calls = stage.load(8000, GAP_MS, mixed);
    stage.all_succeed(calls, IN_TIME_MS, when)?;
    let elections = stage.elections() - before;
    insist(elections == 0, || format!("{when}, there were {elections} elections"))
}
