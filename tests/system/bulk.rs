//! Puts that share a request, as import and restore send them, against real processes.

use crate::common::cluster::Cluster;
use crate::common::wait_until;
use gtstore::client::{
    Action, Condition, Conflict, Credentials, Durability, Error, ErrorKind, Op, Reason, Routing, Store,
    StoreOptions, Transaction, Written,
};
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::client::bundle::BundledPut;
use gtstore_protocol::wire::peer::Address;
use std::io::Write;
use std::process::{Command, Stdio};

/// Puts each key with itself as the value, as an import does.
pub fn load(
    options: &StoreOptions,
    credentials: Credentials,
    keys: &[String],
) -> Vec<Result<Written, Error>> {
    let options = StoreOptions { routing: Routing::Direct, ..options.clone() };
    let mut store = Store::open_with(options, credentials).unwrap();
    // Any call brings the table, which is needed to bundle puts.
    let _ = store.get("table");
    store.loading(|store| store.put_many(keys.iter().map(|key| (key, key.as_str()))))
}

/// How many puts were stored by a bundle. Only those have no context.
pub fn bundled(outcomes: &[Result<Written, Error>]) -> usize {
    outcomes.iter().flatten().filter(|written| written.context.is_empty()).count()
}

fn keys(count: usize) -> Vec<String> {
    (0..count).map(|at| format!("key:{at}")).collect()
}

fn assert_stored(store: &mut Store, keys: &[String]) {
    for (key, entry) in keys.iter().zip(store.insisting(|store| store.get_many(keys))) {
        assert_eq!(entry.unwrap().value().map(|value| &value[..]), Some(key.as_bytes()), "{key}");
    }
}

#[test]
fn bundled_puts_are_stored_with_their_ttls_in_every_kind_of_keyspace() {
    let cluster = Cluster::spread(4, 3);
    cluster.create_strong("strong", Durability::Os);
    cluster.create_keyspace("carts", Conflict::Siblings, Durability::Os);
    for keyspace in ["default", "strong", "carts"] {
        let (mut store, keys) = (cluster.store_in(keyspace, 0), keys(600));
        let options = StoreOptions { ttl_ms: Some(600_000), ..store.options().clone() };
        let outcomes = load(&options, Credentials::default(), &keys);
        assert!(outcomes.iter().all(Result::is_ok) && bundled(&outcomes) > 0, "{keyspace}: {outcomes:?}");
        assert_stored(&mut store, &keys);
        assert!(store.get_many(&keys).iter().flatten().all(|entry| entry.values[0].expiry.is_some()));
    }
}

#[test]
fn a_key_that_cannot_be_written_fails_with_its_own_error_and_fails_no_other() {
    let cluster = Cluster::new(1, 1);
    cluster.create_strong("strong", Durability::Os);
    let (mut store, keys) = (cluster.store_in("strong", 0), keys(100));
    store.prepare(Transaction::new().then(Op::put(&keys[0], "held"))).unwrap();
    let outcomes = load(store.options(), Credentials::default(), &keys);
    let error = outcomes[0].as_ref().unwrap_err();
    assert_eq!((error.kind, error.reason), (ErrorKind::Conflict, Some(Reason::HELD)), "{error}");
    assert!(bundled(&outcomes) > 0);
    assert_stored(&mut store, &keys[1..]);
}

#[test]
fn a_bundle_with_a_key_twice_or_with_a_reserved_key_is_refused_whole() {
    let cluster = Cluster::new(1, 1);
    cluster.create_strong("strong", Durability::Os);
    let put =
        |key: &'static [u8]| BundledPut { key: key.into(), value: "v".into(), ttl_ms: None, saved: None };
    for (keyspace, second) in [("default", &b"k"[..]), ("strong", b"k"), ("strong", Address::PREFIX)] {
        let action = Action::Bundle { quorum: 0, puts: vec![put(b"k"), put(second)] };
        let mut store = cluster.store_in(keyspace, 0);
        let call = gtstore::client::Command::new(Condition::Always, action).call(store.item("k", 0));
        assert_eq!(store.call(call).unwrap_err().reason, Some(Rejection::BadCommand.into()));
        assert_eq!(store.get("k").unwrap().value(), None);
    }
}

#[test]
fn puts_go_one_by_one_until_an_upgrade_is_finished() {
    let (cluster, keys) = (Cluster::at_old_level(1, 1), keys(100));
    let outcomes = load(cluster.store().options(), Credentials::default(), &keys);
    assert_eq!(bundled(&outcomes), 0);
    assert_stored(&mut cluster.store(), &keys);
}

#[test]
fn an_import_loses_no_key_to_the_death_of_any_node() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_strong("strong", Durability::Sync);
    for (at, keyspace) in [(0, "default"), (0, "strong"), (1, "strong"), (2, "strong")] {
        let keys: Vec<String> = keys(4000).into_iter().map(|key| format!("{at}{key}")).collect();
        let lines = |keys: &[String]| keys.iter().map(|key| format!("{key}\t{key}\n")).collect::<String>();
        let mut import = Command::new(env!("CARGO_BIN_EXE_gtstore"));
        import.args(["--manager", &cluster.manager.addr(), "-k", keyspace, "import", "-", "--format", "tsv"]);
        import.env_clear().env("GTSTORE_CONFIG", "/nonexistent");
        let mut import =
            import.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (mut input, mut store) = (import.stdin.take().unwrap(), cluster.store_in(keyspace, at + 1));
        input.write_all(lines(&keys[..100]).as_bytes()).unwrap();
        wait_until("the first keys", || store.get(&keys[0]).ok()?.value().map(drop));
        input.write_all(lines(&keys[100..3000]).as_bytes()).unwrap();
        cluster.nodes[at].kill();
        input.write_all(lines(&keys[3000..]).as_bytes()).unwrap();
        drop(input);
        let output = import.wait_with_output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_stored(&mut store, &keys);
        cluster.start_node(at);
        cluster.settle();
    }
}

#[test]
fn the_later_of_two_puts_of_a_key_in_one_batch_wins() {
    let cluster = Cluster::new(1, 1);
    cluster.create_strong("strong", Durability::Os);
    let mut store = cluster.store_in("strong", 0);
    // A short put joins a bundle, which is sent after a long put that goes alone.
    let long = "x".repeat(500_000);
    let pairs = [("a", "old"), ("b", "only"), ("a", &long)];
    let _ = store.get("table");
    assert!(store.loading(|store| store.put_many(pairs)).iter().all(Result::is_ok));
    assert!(store.get("a").unwrap().value().unwrap() == &long);
}
