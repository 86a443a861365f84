//! Scenarios in which all servers' wall clocks jump at once, as when their time server is wrong. One more checks when
//! the TTL of a transaction's write begins.

use super::stage::{KEYSPACE, Stage, command, get, short_lived, transaction_call};
use crate::insist;
use crate::swarm::one_of;
use crate::world::MANAGER;
use gtstore_protocol::client::Answer;
use gtstore_protocol::limits::STUCK_MS;
use gtstore_protocol::wire::client::{Action, Condition, Effect, Op, Status, Transaction, TransactionCall};
use std::time::Duration;

const LOCK: &str = "lock";
const LEASE_MS: u64 = 8000;
const HOUR_MS: i64 = 3_600_000;

/// A lock is held and renewed while all wall clocks jump, and in some seeds while its leader restarts. Then its holder
/// dies.
pub(super) fn lock(stage: &mut Stage) -> Result<(), String> {
    let step_ms = one_of(&mut stage.rng, &[-24 * HOUR_MS, -120_000, 120_000, HOUR_MS, 1700 * HOUR_MS]);
    let (leader, restarts) = (stage.owners(LOCK)[0], stage.rng.once_in(2));
    let auth = (leader + 1) % stage.nodes.len();
    let fence = lease(stage, auth, Condition::Absent).ok_or("the free lock was not taken")?;
    for round in 0..6 {
        match round {
            1 => step_clocks(stage, step_ms),
            3 if restarts => {
                stage.world.crash(stage.nodes[leader], false);
                stage.start(stage.nodes[leader])?;
            }
            4 => step_clocks(stage, -step_ms),
            _ => {}
        }
        stage.pass(LEASE_MS / 4);
        let is_kept = try_lease(stage, auth, Condition::Absent).is_some_and(|it| it.status == Status::Unmet)
            && lease(stage, auth, Condition::Version(fence)).is_some();
        insist(is_kept, || format!("a step of {step_ms} ms has taken the lock from its holder"))?;
    }
    let died_ms = stage.now_ms();
    step_clocks(stage, -step_ms.abs());
    while lease(stage, auth, Condition::Absent).is_none() && stage.now_ms() < died_ms + 2 * LEASE_MS {
        stage.pass(100);
    }
    let freed_ms = stage.now_ms() - died_ms;
    insist((LEASE_MS - 100..LEASE_MS + 500).contains(&freed_ms), || {
        format!("after a step back, a lease of {LEASE_MS} ms has lasted for {freed_ms} ms or more")
    })
}

/// Deleted and expired keys are removed while the clocks are ahead, which leaves future timestamps in their shards.
/// Keys that expire after the clocks are corrected must still be removed.
pub(super) fn dead_keys(stage: &mut Stage) -> Result<(), String> {
    let step_ms = one_of(&mut stage.rng, &[HOUR_MS, 1700 * HOUR_MS]);
    step_clocks(stage, step_ms);
    stage.pass(2000);
    let calls = stage.load(2000, 20, |number| short_lived(KEYSPACE, number));
    stage.pass(7000);
    stage.all_succeed(calls, 100, "with the clocks ahead")?;
    step_clocks(stage, -step_ms);
    stage.pass(2000);
    let calls = stage.load(4000, 20, |number| short_lived(KEYSPACE, number));
    stage.all_succeed(calls, 100, "with the clocks right again")?;
    stage.pass(STUCK_MS + 10_000);
    let held = stage.keys_held(KEYSPACE);
    insist(held == 0, || format!("a node still holds {held} dead keys"))
}

/// A key is unlocked long after its transaction's commit, because all nodes are down. Its TTL must count from the
/// commit.
pub(super) fn ttl_of_commit(stage: &mut Stage) -> Result<(), String> {
    let put = |key| Op::put(key, "v").with_ttl(Duration::from_secs(2));
    let prepare = TransactionCall::Prepare(Transaction::new().then(put("a")).then(put("b")));
    let reply = stage.ask(0, transaction_call(prepare)).and_then(|answer| answer.transaction());
    let id = reply.and_then(|reply| reply.results()).map_err(|error| error.text)?.id;
    stage.pass(3000);
    let outcome = stage.ask(0, transaction_call(TransactionCall::Commit(id)));
    outcome.and_then(|answer| answer.transaction()?.confirms(true)).map_err(|error| error.text)?;
    // The messages that unlock the keys are still in flight or not yet committed, so crashing all nodes now loses them.
    for node in stage.nodes.clone() {
        stage.world.crash(node, false);
    }
    stage.pass(5000);
    for node in stage.nodes.clone() {
        stage.start(node)?;
    }
    stage.pass(1000);
    for key in ["a", "b"] {
        let read = stage.ask(0, get(key));
        insist(matches!(read, Ok(Answer::Missing { .. })), || {
            format!("6 s after a TTL of 2 s, {key} is {read:?}")
        })?;
    }
    Ok(())
}

/// Takes or renews the lock. Returns its fencing number if the condition holds.
fn lease(stage: &mut Stage, client: usize, condition: Condition) -> Option<u64> {
    let effect = try_lease(stage, client, condition)?;
    (effect.status == Status::Applied).then_some(effect.version)
}

/// Asks for the lock. Returns `None` if the call has failed.
fn try_lease(stage: &mut Stage, client: usize, condition: Condition) -> Option<Effect> {
    let call = command(LOCK, condition, Action::Lease { holder: "holder".into(), ms: LEASE_MS as u32 });
    stage.ask(client, call).ok()?.effect()
}

fn step_clocks(stage: &mut Stage, ms: i64) {
    for proc in stage.nodes.iter().chain([&MANAGER]) {
        stage.world.procs[proc.0].wall_skew_ms += ms;
    }
}
