//! Prepared transactions hold their keys until they are decided, whatever happens to the processes.

use super::{KEYSPACE, assert_holds, cluster, patient_store};
use crate::common::cluster::Cluster;
use crate::common::{wait_out, wait_until};
use crate::loopback::membership::id_of;
use gtstore::client::{Action, Comparison, ErrorKind, Op, Reason, Store, Transaction, TransactionId};
use std::time::Duration;

const OLD: [(&str, &str); 4] = [("changed", "1"), ("compared", "same"), ("created", ""), ("deleted", "old")];
const NEW: [(&str, &str); 4] = [("changed", "2"), ("compared", "same"), ("created", "new"), ("deleted", "")];

fn restart_all(cluster: &mut Cluster) {
    cluster.kill_all();
    cluster.start_all();
    cluster.settle();
}

fn assert_held(store: &mut Store, id: TransactionId) {
    let listed = store.prepared().unwrap();
    assert_eq!(listed.iter().map(|one| (one.id, one.key_count)).collect::<Vec<_>>(), [(id, 4)]);
    let mut keys = listed[0].keys.clone();
    keys.sort();
    assert_eq!(keys, OLD.map(|(key, _)| (KEYSPACE.to_owned(), key.into())));
    assert_holds(store, &OLD);
    for (key, _) in OLD {
        let both = Transaction::new().then(Op::put("bystander", "1")).then(Op::put(key, "other"));
        let errors = [store.put(key, "other").err(), store.append(key, "0").err(), store.commit(both).err()];
        for error in errors.map(Option::unwrap) {
            assert_eq!(
                (error.kind, error.reason),
                (ErrorKind::Conflict, Some(Reason::HELD)),
                "{key}: {error}"
            );
            assert!(error.text.contains(&id.to_string()), "{key}: {error}");
        }
    }
    assert_holds(store, &[("bystander", "")]);
}

fn waits_through_sigkill(commit: bool) {
    let mut cluster = cluster(4);
    let mut store = patient_store(&cluster, 0);
    store.put_all(OLD.into_iter().filter(|pair| !pair.1.is_empty())).unwrap();
    let transaction = Transaction::new()
        .when(Comparison::exists("compared"))
        .then(Op::increment("changed", 1))
        .then(Op::put("created", "new"))
        .then(Op::delete("deleted"));
    let results = store.prepare(transaction).unwrap();
    assert_eq!((results.succeeded, results.ops[0].number), (true, 2));
    let id = results.id;

    restart_all(&mut cluster);
    let mut store = patient_store(&cluster, 1);
    assert_held(&mut store, id);
    // The lock of a running transaction may be broken after a second.
    wait_until("it to grow old", || (store.prepared().unwrap()[0].age_ms > 1500).then_some(()));
    assert_held(&mut store, id);

    // Any node can decide it.
    let preparer = store.prepared().unwrap()[0].node;
    cluster.nodes.iter_mut().find(|node| id_of(node) == preparer).unwrap().kill();
    cluster.settle();
    let mut decide = |commit| if commit { store.commit_prepared(id) } else { store.abort_prepared(id) };
    decide(commit).unwrap();
    decide(commit).unwrap();
    assert_eq!(decide(!commit).unwrap_err().kind, ErrorKind::Conflict);
    let decided = if commit { NEW } else { OLD };
    assert_holds(&mut store, &decided);

    restart_all(&mut cluster);
    let mut store = patient_store(&cluster, 2);
    assert_eq!(store.prepared().unwrap(), []);
    assert_holds(&mut store, &decided);
    if commit {
        assert_eq!(store.get("created").unwrap().version(), Some(results.version));
    }
    store.put_all(OLD.map(|(key, _)| (key, "free"))).unwrap();
}

#[test(story)]
fn a_prepared_transaction_outlives_sigkill_of_all_processes_and_is_committed() {
    waits_through_sigkill(true);
}

#[test]
fn a_prepared_transaction_outlives_sigkill_of_all_processes_and_is_aborted() {
    waits_through_sigkill(false);
}

#[test]
fn an_id_that_was_never_prepared_cannot_be_decided() {
    let cluster = cluster(3);
    let mut store = patient_store(&cluster, 0);
    let id = store.prepare(Transaction::new().then(Op::put("key", "value"))).unwrap().id;
    let flipped = u128::from_str_radix(&id.to_string(), 16).unwrap() ^ (1 << 64);
    for unknown in [flipped, 0].map(|id| format!("{id:032x}").parse().unwrap()) {
        assert_eq!(store.commit_prepared(unknown).unwrap_err().kind, ErrorKind::Refused);
        assert_eq!(store.abort_prepared(unknown).unwrap_err().kind, ErrorKind::Refused);
    }
    assert_eq!(store.prepared().unwrap().len(), 1);
}

#[test]
fn a_lifetime_does_not_end_while_its_key_is_held() {
    const LIFETIME: Duration = Duration::from_secs(3);
    let cluster = cluster(3);
    let mut store = patient_store(&cluster, 0);
    let [kept, dropped] = ["kept", "dropped"].map(|key| {
        store.commit(Transaction::new().then(Op::put(key, "value").with_ttl(LIFETIME))).unwrap();
        store.prepare(Transaction::new().then(Op::new(key, Action::Persist))).unwrap().id
    });
    wait_out(LIFETIME + Duration::from_millis(500));
    assert_holds(&mut store, &[("kept", "value"), ("dropped", "value")]);
    store.commit_prepared(kept).unwrap();
    store.abort_prepared(dropped).unwrap();
    assert_holds(&mut store, &[("kept", "value"), ("dropped", "")]);
}
