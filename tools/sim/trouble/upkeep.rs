//! Scenarios in which background work must go on despite slow or absent nodes: deleted and expired keys must be
//! removed, and sectors must finish moving.

use super::stage::{KEYSPACE, Stage, short_lived};
use crate::insist;
use crate::workload::put;
use gtstore_protocol::client::Item;
use gtstore_protocol::limits::REQUEST_TTL_MS;

/// The time between two puts of keys with a short TTL, in milliseconds.
const GAP_MS: u64 = 10;
const IN_TIME_MS: u64 = REQUEST_TTL_MS as u64;

/// Pauses the nodes one after the other, each for long enough to miss writes. Expired keys must not pile up.
pub(super) fn pauses_in_turn(stage: &mut Stage) -> Result<(), String> {
    let first = stage.load(6000, GAP_MS, |number| short_lived(KEYSPACE, number));
    let (calm, pause_ms) = (stage.keys_held(KEYSPACE), stage.rng.range(2200, 3500));
    for node in (0..stage.nodes.len()).cycle().take(9) {
        stage.pause(node, pause_ms);
        stage.load(pause_ms + 1000, GAP_MS, |number| short_lived(KEYSPACE, number));
    }
    let held = stage.keys_held(KEYSPACE);
    // Check that most puts have succeeded. Otherwise a low count of keys would prove nothing.
    let later = first.end..stage.calls.len();
    stage.all_succeed(first, IN_TIME_MS, "before the pauses")?;
    let (done, _) = stage.count(later.clone());
    insist(2 * done >= later.len(), || format!("only {done} of {} puts have succeeded", later.len()))?;
    insist(held <= 3 * calm, || {
        format!("a node holds {held} keys after pauses of {pause_ms} ms, and {calm} before")
    })
}

/// A join must finish although every sync takes longer than the minimum timeout of a transfer's chunk.
pub(super) fn slow_join(stage: &mut Stage) -> Result<(), String> {
    let puts = |keyspace: &'static str| move |number| put(Item::new(keyspace, format!("k{number}")), "v");
    let first = stage.calls.len();
    for keyspace in ["", KEYSPACE] {
        stage.load(500, GAP_MS, puts(keyspace));
    }
    let before = first..stage.calls.len();
    let joiner = stage.join()?;
    let sync_ms = stage.rng.range(1100, 2000);
    stage.set_syncs(sync_ms);
    let until_ms = stage.now_ms() + 150 * sync_ms;
    while !(stage.world.is_whole(stage.nodes.len()) && stage.world.procs[joiner.0].is_up()) {
        insist(stage.now_ms() < until_ms, || format!("with syncs of {sync_ms} ms, the join does not end"))?;
        // Keep the disks busy with other writes, so that a retransmitted chunk of the transfer also has to wait for a
        // sync.
        stage.load(1000, 200, puts(""));
    }
    stage.all_succeed(before, IN_TIME_MS, "before the join")
}

/// Expired keys must be removed although the disks are very slow. A sync takes longer than a node waits for the leader
/// of the cluster-wide round that precedes the removal.
pub(super) fn slow_reaping(stage: &mut Stage) -> Result<(), String> {
    let sync_ms = stage.rng.range(2100, 3000);
    let calls = stage.load(2000, GAP_MS, |number| short_lived("", number));
    stage.set_syncs(sync_ms);
    let until_ms = stage.now_ms() + 40 * sync_ms;
    while stage.keys_held("") > 0 {
        insist(stage.now_ms() < until_ms, || format!("with syncs of {sync_ms} ms, dead keys stay"))?;
        stage.pass(1000);
    }
    stage.all_succeed(calls, IN_TIME_MS, "before the disks were slow")
}

/// A node dies while it joins, so its sectors stay in mid-move until the manager undoes the join. Their expired keys
/// must be removed all the same.
pub(super) fn stuck_move(stage: &mut Stage) -> Result<(), String> {
    let joiner = stage.join()?;
    while !stage.world.nodes().any(|(_, node)| node.table().is_some_and(|table| table.is_moving())) {
        stage.pass(1);
    }
    stage.world.crash(joiner, false);
    let calls = stage.load(5000, GAP_MS, |number| short_lived(KEYSPACE, number));
    stage.pass(7000);
    stage.all_succeed(calls, IN_TIME_MS, "while the move is stuck")?;
    let held = stage.keys_held(KEYSPACE);
    insist(held == 0, || format!("a node still holds {held} dead keys"))
}
