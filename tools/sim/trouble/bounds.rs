//! Writes ten times its size limit into a keyspace that evicts.
//!
//! No copy may ever exceed the limit by more than a tenth. A lock must not be evicted, nor a key that is read all the
//! time at any node. At the end each key has the value that it was set to or is missing, and the keyspace is nearly
//! full.
//!
//! Then the keyspace is set to evict only keys with a TTL, and gets a tenth of its room for those. No other key may go,
//! and writes are refused only once those others have taken all the room.

use super::stage::{KEYSPACE, Stage, command};
use crate::insist;
use crate::workload::put;
use gtstore_node::Node;
use gtstore_protocol::client::{Answer, Call, Item, Outcome};
use gtstore_protocol::ring::{Durability, Edit, KeyspaceLimits, KeyspaceSettings, WhenFull};
use gtstore_protocol::types::Shard;
use gtstore_protocol::wire::client::{Action, Condition, Reason, Status};

const BOUND: u64 = 15_000;
const VALUE_BYTES: usize = 100;
const KEYS: usize = 10 * BOUND as usize / VALUE_BYTES;
/// Writes between two reads of the hot key.
const ROUND: usize = 10;
/// Most writes in flight at once. Together they would exceed the limit by a fifth.
const IN_FLIGHT: usize = 30;
/// The fewest puts that must be stored. A keyspace may refuse some as overload while its evictions lag behind.
const STORED_MIN: usize = KEYS - KEYS / 10;
/// The keys with a TTL that are written beside the others: about ten times the room that they have.
const EXPIRING_KEYS: usize = 150;
/// One in this many of those keys is written again without a TTL, while it may be about to be evicted.
const KEPT_ONE_IN: usize = 30;

/// Overfills a strong keyspace on slow disks, where writes come faster than evictions could make room one at a time.
pub(super) fn strong(stage: &mut Stage) -> Result<(), String> {
    let lease = || command("lock", Condition::Absent, Action::Lease { holder: "holder".into(), ms: 600_000 });
    let is_taken =
        |outcome: Outcome| outcome.ok().and_then(|it| it.effect()).map(|it| it.status == Status::Applied);
    insist(is_taken(stage.ask(0, lease())) == Some(true), || "the free lock was not taken".to_owned())?;
    let sync_ms = stage.rng.range(5, 40);
    stage.set_syncs(sync_ms);
    let left = overfill(stage, KEYSPACE)?;
    insist(is_taken(stage.ask(0, lease())) == Some(false), || "a lock was evicted".to_owned())?;
    spare(stage, KEYSPACE, left)
}

pub(super) fn eventual(stage: &mut Stage) -> Result<(), String> {
    let settings = KeyspaceSettings { durability: Durability::Memory, ..KeyspaceSettings::majority(3) };
    stage.create_with("cache", settings)?;
    let left = overfill(stage, "cache")?;
    spare(stage, "cache", left)
}

fn value(number: usize) -> String {
    format!("{number:VALUE_BYTES$}")
}

/// Returns the numbers of the keys that are left.
fn overfill(stage: &mut Stage, keyspace: &str) -> Result<Vec<usize>, String> {
    let limits = KeyspaceLimits { bytes_max: BOUND, when_full: WhenFull::Evict, ..KeyspaceLimits::DEFAULT };
    let id = stage.edit(keyspace, &Edit::Limit(limits))?;
    let weight = |node: &Node| {
        let shards = node.engine().places(Shard::default()).filter(|shard| shard.0 == id);
        shards.map(|shard| node.engine().weight(shard).bytes).sum::<u64>()
    };
    let item = |number: usize| Item::new(keyspace, format!("k{number}"));
    stage.ask(0, put(item(0), value(0))).map_err(|error| error.text)?;
    let (mut puts, mut gets) = (Vec::new(), Vec::new());
    for number in 1..KEYS {
        puts.push(stage.call(number % 3, put(item(number), value(number))));
        while puts.len() > IN_FLIGHT && stage.outcome_of(puts[puts.len() - IN_FLIGHT]).is_none() {
            stage.pass(2);
        }
        if number % ROUND == 0 {
            gets.push(stage.call(number / ROUND % 3, Call::Get { item: item(0) }));
        }
        stage.pass(2);
        let most = stage.world.nodes().map(|(_, node)| weight(node)).max().unwrap_or(0);
        insist(most <= BOUND + BOUND / 10, || format!("after {number} writes a copy has {most} bytes"))?;
    }
    let stored: usize = puts.iter().map(|&call| stage.count(call..call + 1).0).sum();
    insist(stored >= STORED_MIN, || format!("only {stored} of {} puts have succeeded", puts.len()))?;
    let is_value_of = |number: usize, answer: &Answer| {
        let Answer::Found { values, .. } = answer else { return false };
        values[0].value == value(number)
    };
    for call in gets {
        if let Ok(answer) = stage.outcome(call) {
            insist(is_value_of(0, &answer), || format!("the hot key is read as {answer:?}"))?;
        }
    }
    let mut left = Vec::new();
    for first in (0..KEYS).step_by(100) {
        let gets = (first..first + 100).map(|number| Call::Get { item: item(number) }).collect();
        for (number, outcome) in (first..).zip(stage.ask_all(first % 3, gets)) {
            match outcome {
                Ok(answer) if is_value_of(number, &answer) => left.push(number),
                Ok(Answer::Missing { .. }) => {}
                other => return Err(format!("key {number} is read as {other:?}")),
            }
        }
    }
    insist(left.first() == Some(&0), || "the hot key was evicted".to_owned())?;
    let bytes = left.iter().map(|&number| (item(number).key.len() + VALUE_BYTES) as u64).sum::<u64>();
    insist(bytes.abs_diff(BOUND) <= BOUND / 10, || format!("{bytes} bytes are left"))?;
    Ok(left)
}

/// Writes keys with a TTL beside the keys `kept`, which have none, and then more keys without one until it is refused.
fn spare(stage: &mut Stage, keyspace: &str, mut kept: Vec<usize>) -> Result<(), String> {
    let item = |number: usize| Item::new(keyspace, format!("k{number}"));
    let is_found = |outcome: &Outcome| matches!(outcome, Ok(Answer::Found { .. }));
    let bytes_max = (kept.len() * (item(KEYS).key.len() + VALUE_BYTES) * 10 / 9) as u64;
    let limits = KeyspaceLimits { bytes_max, when_full: WhenFull::EvictExpiring, ..KeyspaceLimits::DEFAULT };
    stage.edit(keyspace, &Edit::Limit(limits))?;
    // The earlier policy may have evicted some keys after they were read.
    kept.retain(|&number| is_found(&stage.ask(0, Call::Get { item: item(number) })));
    for number in KEYS..KEYS + EXPIRING_KEYS {
        let mut puts = vec![put(Item { ttl_ms: Some(600_000), ..item(number) }, value(number))];
        if number % KEPT_ONE_IN == KEPT_ONE_IN - 1 {
            let older = number - stage.rng.range(1, 15) as usize;
            puts.push(put(item(older), value(older)));
            kept.push(older);
        }
        for outcome in stage.ask_all(number % 3, puts) {
            outcome.map_err(|error| format!("a put is refused beside keys with a TTL: {}", error.text))?;
        }
    }
    let mut refusal = None;
    for number in (KEYS + EXPIRING_KEYS..).take(EXPIRING_KEYS) {
        refusal = stage.ask(number % 3, put(item(number), value(number))).err();
        if refusal.is_some() {
            break;
        }
        kept.push(number);
    }
    let gets = kept.iter().map(|&number| Call::Get { item: item(number) }).collect();
    for (number, outcome) in kept.iter().zip(stage.ask_all(0, gets)) {
        insist(is_found(&outcome), || format!("key {number} has no TTL, and is read as {outcome:?}"))?;
    }
    let is_told = refusal.as_ref().is_some_and(|error| error.reason == Some(Reason::KEYSPACE_FULL));
    insist(is_told, || format!("with nothing left to evict, a put ends with {refusal:?}"))
}
