//! Writes ten times its size limit into a keyspace that evicts.
//!
//! No copy may ever exceed the limit by more than a tenth. A lock must not be evicted, nor a key that is read all the
//! time at any node. At the end each key has the value that it was set to or is missing, and the keyspace is nearly
//! full.

use super::stage::{KEYSPACE, Stage, command};
use crate::insist;
use crate::workload::put;
use gtstore_node::Node;
use gtstore_protocol::client::{Answer, Call, Item, Outcome};
use gtstore_protocol::ring::{Durability, Edit, KeyspaceLimits, KeyspaceSettings, WhenFull};
use gtstore_protocol::types::Shard;
use gtstore_protocol::wire::client::{Action, Condition, Status};

const BOUND: u64 = 15_000;
const VALUE_BYTES: usize = 100;
const KEYS: usize = 10 * BOUND as usize / VALUE_BYTES;
/// Writes between two reads of the hot key.
const ROUND: usize = 10;
/// Most writes in flight at once. Together they would exceed the limit by a fifth.
const IN_FLIGHT: usize = 30;
/// The fewest puts that must be stored. A keyspace may refuse some as overload while its evictions lag behind.
const STORED_MIN: usize = KEYS - KEYS / 10;

/// Overfills a strong keyspace on slow disks, where writes come faster than evictions could make room one at a time.
pub(super) fn strong(stage: &mut Stage) -> Result<(), String> {
    let lease = || command("lock", Condition::Absent, Action::Lease { holder: "holder".into(), ms: 600_000 });
    let is_taken =
        |outcome: Outcome| outcome.ok().and_then(|it| it.effect()).map(|it| it.status == Status::Applied);
    insist(is_taken(stage.ask(0, lease())) == Some(true), || "the free lock was not taken".to_owned())?;
    let sync_ms = stage.rng.range(5, 40);
    stage.set_syncs(sync_ms);
    overfill(stage, KEYSPACE)?;
    insist(is_taken(stage.ask(0, lease())) == Some(false), || "a lock was evicted".to_owned())
}

pub(super) fn eventual(stage: &mut Stage) -> Result<(), String> {
    let settings = KeyspaceSettings { durability: Durability::Memory, ..KeyspaceSettings::majority(3) };
    stage.create_with("cache", settings)?;
    overfill(stage, "cache")
}

fn overfill(stage: &mut Stage, keyspace: &str) -> Result<(), String> {
    let limits = KeyspaceLimits { bytes_max: BOUND, when_full: WhenFull::Evict, ..KeyspaceLimits::DEFAULT };
    let id = stage.edit(keyspace, &Edit::Limit(limits))?;
    let weight = |node: &Node| {
        let shards = node.engine().places(Shard::default()).filter(|shard| shard.0 == id);
        shards.map(|shard| node.engine().weight(shard).bytes).sum::<u64>()
    };
    let item = |number: usize| Item::new(keyspace, format!("k{number}"));
    let value = |number: usize| format!("{number:VALUE_BYTES$}");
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
    insist(bytes.abs_diff(BOUND) <= BOUND / 10, || format!("{bytes} bytes are left"))
}
