//! What one transaction does: its branches, keyspaces, lifetimes and limits.

use super::{assert_holds, cluster, patient_store};
use crate::common::{Timer, wait_until};
use gtstore::client::{
    Action, Bytes, Comparison, Error, ErrorKind, Lifetime, Op, Reason, Relation, Transaction,
};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::ring::Durability;
use std::time::Duration;

/// A transaction that puts the key "witness", and then does this.
fn witnessed(ops: impl IntoIterator<Item = Op>) -> Transaction {
    ops.into_iter().fold(Transaction::new().then(Op::put("witness", "1")), Transaction::then)
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>, reason: Reason) {
    let error = result.unwrap_err();
    assert_eq!((error.kind, error.reason), (ErrorKind::Usage, Some(reason)), "{error}");
}

#[test(story)]
fn the_comparisons_choose_one_branch_and_its_operations_see_each_other() {
    let cluster = cluster(3);
    let mut store = patient_store(&cluster, 0);
    let version = store.put_all([("ann", "50"), ("name", "Ann")]).unwrap();
    assert_eq!(store.get("name").unwrap().version(), Some(version));
    let transfer = Transaction::new()
        .when(Comparison::version("name", Relation::Equal, version))
        .when(Comparison::value("name", Relation::Less, "Bob"))
        .when(Comparison::absent("closed"))
        .when(Comparison::number("ann", Relation::AtLeast, 30))
        .then(Op::increment("ann", -30))
        .then(Op::increment("bob", 30))
        .then(Op::get("ann"))
        .or_else(Op::append("declined", "ann,"))
        .or_else(Op::get("bob"));

    let first = store.commit(transfer.clone()).unwrap();
    assert!(first.succeeded && first.version > version);
    let told: Vec<_> =
        first.ops.into_iter().map(|op| (op.existed, op.version, op.number, op.value)).collect();
    let new = first.version;
    assert_eq!(told, [(true, new, 20, None), (false, new, 30, None), (true, new, 0, Some("20".into()))]);
    assert_holds(&mut store, &[("ann", "20"), ("bob", "30"), ("declined", "")]);

    let second = store.commit(transfer).unwrap();
    assert!(!second.succeeded);
    assert_eq!((second.ops[0].number, second.ops[1].value.clone()), (4, Some("30".into())));
    assert_holds(&mut store, &[("ann", "20"), ("bob", "30"), ("declined", "ann,")]);
    for (key, version) in [("name", version), ("ann", new)] {
        assert_eq!(store.get(key).unwrap().version(), Some(version), "a comparison does not change {key}");
    }
}

#[test]
fn an_operation_that_cannot_be_applied_leaves_all_keys_unchanged_and_free() {
    let cluster = cluster(3);
    let mut store = patient_store(&cluster, 0);
    let largest = i64::MAX.to_string();
    store.put_all([("text", "word".to_owned()), ("largest", largest.clone())]).unwrap();
    store.put("full", vec![0; VALUE_BYTES_MAX]).unwrap();
    for op in [Op::increment("text", 1), Op::increment("largest", 1), Op::append("full", "x")] {
        let transaction = witnessed([op, Op::delete("text")]);
        for result in [store.commit(transaction.clone()), store.prepare(transaction)] {
            let error = result.unwrap_err();
            assert!(
                error.kind == ErrorKind::Conflict && error.text.contains("operation 2 of `then`"),
                "{error}"
            );
        }
        assert_holds(&mut store, &[("witness", ""), ("text", "word"), ("largest", &largest)]);
    }
    assert_eq!(store.prepared().unwrap(), []);
    store.put_all(["witness", "text", "largest", "full"].map(|key| (key, "free"))).unwrap();
}

#[test]
fn a_transaction_spans_strong_keyspaces_and_no_others() {
    let cluster = cluster(3);
    cluster.create_strong("other", Durability::Os);
    let (mut store, mut other) = (patient_store(&cluster, 0), cluster.store_in("other", 1));
    let both = Transaction::new()
        .when(Comparison::absent("key").in_keyspace("other"))
        .then(Op::put("key", "here"))
        .then(Op::put("key", "there").in_keyspace("other"));
    assert!(store.commit(both.clone()).unwrap().succeeded);
    assert!(!store.commit(both).unwrap().succeeded);
    assert_holds(&mut store, &[("key", "here")]);
    assert_holds(&mut other, &[("key", "there")]);

    let moved = store.transact(|keys| {
        let value = keys.get("key")?.unwrap_or_default();
        keys.delete("key");
        keys.use_keyspace("other").put("key", value);
        Ok::<_, Error>(())
    });
    moved.unwrap();
    assert_holds(&mut store, &[("key", "")]);
    assert_holds(&mut other, &[("key", "here")]);

    let put_in = |keyspace| witnessed([Op::put("key", "value").in_keyspace(keyspace)]);
    assert_refused(store.commit(put_in("default")), Reason::NOT_STRONG);
    assert_refused(store.commit(put_in("missing")), Reason::UnknownKeyspace);
    assert_refused(cluster.store().put_all([("key", "value")]), Reason::NOT_STRONG);
    assert_refused(cluster.store().get_all(["key"]), Reason::NOT_STRONG);
    assert_holds(&mut store, &[("witness", "")]);
    assert_eq!(cluster.store().get("key").unwrap().value(), None);
}

#[test]
fn a_transaction_has_up_to_128_keys_and_none_that_is_reserved() {
    let cluster = cluster(3);
    let mut store = patient_store(&cluster, 0);
    let keys = |count| (0..count).map(|at| format!("key-{at}"));
    store.put_all(keys(128).map(|key| (key.clone(), key))).unwrap();
    assert_refused(store.put_all(keys(129).map(|key| (key, "other"))), Reason::TRANSACTION_TOO_LARGE);
    assert_refused(store.get_all(keys(129)), Reason::TRANSACTION_TOO_LARGE);
    assert_eq!(store.get_all(keys(128)).unwrap(), keys(128).map(|key| Some(key.into())).collect::<Vec<_>>());

    // A key that is named twice counts once.
    let increments = |count| std::iter::repeat_n(Op::increment("sum", 1), count);
    assert_refused(store.commit(witnessed(increments(512))), Reason::TRANSACTION_TOO_LARGE);
    let reserved = b"\xff\xfe\x00txkey";
    assert_refused(store.commit(witnessed([Op::put(reserved, "value")])), Reason::RESERVED_KEY);
    assert_refused(store.put(reserved, "value"), Reason::RESERVED_KEY);
    assert_holds(&mut store, &[("witness", ""), ("key-128", "")]);
    store.commit(witnessed(increments(511))).unwrap();
    assert_holds(&mut store, &[("witness", "1"), ("sum", "511")]);
    cluster.store().put(reserved, "an eventual keyspace reserves nothing").unwrap();
}

#[test]
fn a_large_value_replaces_a_large_one_but_results_over_a_mebibyte_are_refused() {
    let cluster = cluster(3);
    let mut store = patient_store(&cluster, 0);
    let old = Bytes::from(vec![b'o'; VALUE_BYTES_MAX]);
    let new = Bytes::from(vec![b'n'; VALUE_BYTES_MAX - 1024]);
    for key in ["one", "two"] {
        store.put(key, old.clone()).unwrap();
    }
    let error = store.commit(witnessed([Op::get("one"), Op::get("two")])).unwrap_err();
    assert!(error.kind == ErrorKind::Conflict && error.text.contains("over the limit"), "{error}");
    assert_eq!(store.get_all(["one", "two"]).unwrap_err().text, error.text);
    let both = [("one", new.clone()), ("two", new.clone())];
    assert_refused(store.put_all(both), Reason::TRANSACTION_TOO_LARGE);
    assert_holds(&mut store, &[("witness", "")]);

    store.commit(witnessed([Op::put("one", new.clone())])).unwrap();
    let id = store.prepare(witnessed([Op::put("two", new.clone())])).unwrap().id;
    assert!(store.get("two").unwrap().value().is_some_and(|value| *value == old));
    store.commit_prepared(id).unwrap();
    for key in ["one", "two"] {
        assert!(store.get_all([key, "missing"]).unwrap() == [Some(new.clone()), None], "{key}");
    }
}

#[test]
fn lifetimes_are_set_kept_and_removed_as_by_single_commands() {
    const SHORT: Duration = Duration::from_secs(1);
    const LONG: Duration = Duration::from_secs(3600);
    let cluster = cluster(3);
    let mut store = patient_store(&cluster, 0);
    let long = ["appended", "replaced", "persisted", "shortened"].map(|key| Op::put(key, "1").with_ttl(LONG));
    store.commit(witnessed(long)).unwrap();
    let lifetime = Timer::start(SHORT);
    let changes = witnessed([
        Op::put("put", "1").with_ttl(SHORT),
        Op::increment("created", 1).with_ttl(SHORT),
        Op::new("shortened", Action::Expire(SHORT.as_millis() as u64)),
        Op::append("appended", "2").with_ttl(SHORT),
        Op::put("replaced", "2"),
        Op::new("persisted", Action::Persist),
        Op::new("appended", Action::Ttl),
    ]);
    let left_ms = store.commit(changes).unwrap().ops[7].number;
    assert!((LONG / 2..=LONG).contains(&Duration::from_millis(left_ms as u64)), "{left_ms}");
    let short = ["put", "created", "shortened"];
    let all_ended = short.map(Comparison::absent).into_iter().fold(Transaction::new(), Transaction::when);
    wait_until("the short lifetimes to end", || {
        store.commit(all_ended.clone()).unwrap().succeeded.then_some(())
    });
    assert!(lifetime.is_over(), "they ended early");
    assert_holds(&mut store, &short.map(|key| (key, "")));
    assert_holds(&mut store, &[("appended", "12"), ("replaced", "2"), ("persisted", "1")]);
    for key in ["witness", "replaced", "persisted"] {
        assert_eq!(store.ttl(key).unwrap(), Some(Lifetime::Unlimited), "{key}");
    }
}
