//! Bundles of puts, as an import sends them, whose client is cut off before their replies arrive. Another client then
//! replaces what they have stored, and no retry may undo that: neither of a whole bundle, nor of one of its puts.

use super::cluster::Cluster;
use crate::insist;
use crate::trouble::stage::{KEYSPACE, Stage};
use crate::workload::put;
use gtstore_protocol::client::{Answer, Call, Item};
use gtstore_protocol::wire::peer::Address;

const KEYS: usize = 24;
/// How long a sync takes, in milliseconds. The client is cut off meanwhile.
const SYNC_MS: u64 = 60;
/// How long the client stays cut off, in milliseconds: sometimes beyond the timeout of its bundles.
const CUT_OFF_MS: (u64, u64) = (600, 3000);

/// Gives the loading client the table, without which it sends its puts one by one.
pub(super) fn learn_table(cluster: &mut Cluster, keyspace: &str) {
    cluster.set_loading(true, false);
    // A strong keyspace refuses this key, and an eventual one this quorum, so nothing is stored.
    let refused = Item { quorum: 100, ..Item::new(keyspace, Address::PREFIX) };
    let _ = cluster.stage.ask(0, put(refused, ""));
    cluster.set_loading(false, false);
    cluster.stage.pass(100);
}

pub(super) fn lose_replies(cluster: &mut Cluster) -> Result<(), String> {
    [KEYSPACE, "default"].into_iter().try_for_each(|keyspace| lose_replies_in(cluster, keyspace))
}

fn lose_replies_in(cluster: &mut Cluster, keyspace: &str) -> Result<(), String> {
    let items: Vec<_> = (0..KEYS).map(|at| Item::new(keyspace, format!("loaded{at}"))).collect();
    // These reads also have the leaders elected, so that the bundles are proposed at once.
    values_of(&mut cluster.stage, &items);
    cluster.stage.set_syncs(SYNC_MS);
    cluster.set_loading(true, false);
    let calls: Vec<_> = items.iter().map(|item| cluster.stage.call(0, put(item.clone(), "loaded"))).collect();
    cluster.set_loading(false, false);

    let stage = &mut cluster.stage;
    stage.pass(SYNC_MS / 2);
    let (client, until_ms) = (stage.clients[0], stage.now_ms() + stage.rng.range(CUT_OFF_MS.0, CUT_OFF_MS.1));
    stage.nodes.iter().for_each(|&node| stage.world.part(client, node));
    stage.pass(3 * SYNC_MS);
    stage.set_syncs(1);
    let found = values_of(stage, &items);
    let loaded: Vec<_> =
        items.iter().zip(found).filter(|(_, it)| it == "loaded").map(|(it, _)| it.clone()).collect();
    let replaced = stage.ask_all(1, loaded.iter().map(|item| put(item.clone(), "later")).collect());
    insist(replaced.iter().all(Result::is_ok), || format!("a put beside a bundle fails: {replaced:?}"))?;
    stage.pass(until_ms.saturating_sub(stage.now_ms()));
    stage.world.blocked.clear();

    for call in calls {
        stage.outcome(call).map_err(|error| format!("a put of a bundle fails: {error}"))?;
    }
    for (item, value) in items.iter().zip(values_of(stage, &items)) {
        let expected = if loaded.contains(item) { "later" } else { "loaded" };
        insist(value == expected, || {
            format!("after the retry of a bundle, {item:?} is {value:?}, not {expected:?}")
        })?;
    }
    Ok(())
}

/// What the second client reads of these keys; empty for a key that it does not find.
fn values_of(stage: &mut Stage, items: &[Item]) -> Vec<String> {
    let outcomes = stage.ask_all(1, items.iter().map(|item| Call::Get { item: item.clone() }).collect());
    let value = |outcome| match outcome {
        Ok(Answer::Found { values, .. }) => String::from_utf8_lossy(&values[0].value).into_owned(),
        Ok(_) | Err(_) => String::new(),
    };
    outcomes.into_iter().map(value).collect()
}
