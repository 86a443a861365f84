//! Strong keyspaces on the command line, at the prompt and in the library.

use super::{Dev, code, kill, run, text};
use crate::common::wait_until;
use gtstore::client::{Condition, Durability, ErrorKind, Lifetime, Store, StoreOptions};
use serde_json::Value;
use std::time::Duration;

impl Dev {
    /// Three nodes with the strong keyspace `s`.
    pub(super) fn strong() -> Self {
        let dev = Self::start(3, 3, None);
        dev.ok(&["keyspace", "create", "s", "--strong"]);
        dev
    }

    pub(super) fn strong_store(&self) -> Store {
        Store::open(StoreOptions { keyspace: "s".to_owned(), ..StoreOptions::new(self.manager()) }).unwrap()
    }

    /// Runs a line, and checks its exit code and its standard error. Returns its standard output.
    #[track_caller]
    pub(super) fn ends(&self, line: &str, expected: i32, said: &str) -> String {
        let output = self.run(&line.split(' ').collect::<Vec<_>>());
        assert!(code(&output) == expected && text(&output.stderr).contains(said), "{line}: {output:?}");
        text(&output.stdout).trim_end().to_owned()
    }

    /// Runs a line that must succeed in the keyspace `s`.
    #[track_caller]
    pub(super) fn in_strong(&self, line: &str) -> String {
        self.ends(&format!("-k s {line}"), 0, "")
    }

    pub(super) fn version_of(&self, key: &str) -> u64 {
        json(&self.in_strong(&format!("get {key} -o json")))["version"].as_str().unwrap().parse().unwrap()
    }
}

pub(super) fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

#[test]
fn a_keyspace_keeps_its_kind_and_an_eventual_one_names_the_way_out() {
    let dev = Dev::strong();
    assert!(dev.ends("keyspace create s --strong", 0, "").ends_with("(n 3, r 2, w 2, strong, sync)"));
    assert!(dev.ends("keyspace list -o plain", 0, "").ends_with("s\t3\t2\t2\tstrong\tsync"));
    dev.ends("keyspace create s", 6, "it has strong; asked for was lww");
    dev.ends("keyspace create t --strong --durability memory", 2, "sync or os");
    dev.ends("keyspace create t --strong -r 1", 2, "majorities");
    let lines = "put k v --if-absent,put k v --if-version 0,cas k a b,incr k,append k v,del k --must-exist,\
                 expire k 1s,persist k,lock k -- true";
    for line in lines.split(',') {
        dev.ends(line, 2, "keyspace create NAME --strong");
    }
    dev.ends("get k --local", 2, "-r 1");
    dev.ends("get k", 3, "not found");
}

#[test]
fn ttl_reads_an_eventual_keyspace_too_and_no_redis_database_is_recommended() {
    let dev = Dev::start(1, 1, None);
    dev.ends("keyspace create carts --conflict siblings", 0, "");
    let left_ms = || dev.ends("-k carts ttl k -o plain", 0, "").parse::<i64>().unwrap();
    dev.ends("-k carts ttl k", 3, "not found");
    dev.ends("-k carts put k a --ttl 2h", 0, "");
    dev.ends("-k carts put k b --ttl 1h", 0, "");
    assert!((7_000_000..=7_201_000).contains(&left_ms()), "the later of two concurrent values counts");
    assert!(json(&dev.ends("-k carts ttl k -o json", 0, ""))["ttl_ms"].as_u64() > Some(7_000_000));
    dev.ends("-k carts put k c", 0, "");
    assert_eq!(left_ms(), -1);

    dev.ends("keyspace create redis-0 --strong", 0, "");
    dev.ends("incr k", 2, "choose one with -k NAME");
    dev.ends("keyspace create s --strong", 0, "");
    dev.ends("incr k", 2, "choose one with -k s");
}

#[test]
fn an_unmet_condition_changes_nothing_and_exits_with_6() {
    let dev = Dev::strong();
    let stored = dev.in_strong("put k one --if-absent");
    let first = dev.version_of("k");
    assert!(stored.contains(&format!("version {first}")), "{stored}");
    dev.ends("-k s put k two --if-absent", 6, &format!("exists, with version {first}"));
    dev.ends("-k s put k --file - --if-absent", 6, "exists");
    dev.ends("-k s cas k other two", 6, "the value is not \"other\"");
    let refused = json(&dev.ends("-k s cas k other two -o json", 6, ""));
    assert_eq!(refused["version"], first.to_string());
    assert_eq!(dev.in_strong("get k"), "one");

    let stored = dev.in_strong(&format!("put k two --if-version {first} -o plain"));
    assert!(stored.ends_with(&format!("\t{}", dev.version_of("k"))), "{stored}");
    dev.in_strong("cas k two one");
    for line in ["put k three", "del k", "expire k 1ms", "persist k"] {
        dev.ends(&format!("-k s {line} --if-version {first}"), 6, &format!("not {first}"));
    }
    dev.ends(
        &format!("-k s put k three --context {}", refused["context"].as_str().unwrap()),
        6,
        "has changed",
    );
    let last = dev.version_of("k");
    dev.in_strong("del k --must-exist");
    dev.ends("-k s del k --must-exist", 6, "does not exist");
    dev.ends("-k s del k", 3, "not found");
    dev.in_strong("put k again --if-version 0");
    assert!(dev.version_of("k") > last);
}

#[test]
fn counters_and_appends_work_at_the_prompt_and_refuse_what_does_not_fit() {
    let dev = Dev::strong();
    let script = b"incr n\nincr n 10\nincr n -20\nappend t ab\nappend t c\nget t\nincr t\n";
    let output = run(dev.manager(), &["shell", "-k", "s", "-o", "plain"], script);
    assert_eq!((code(&output), text(&output.stdout).as_str()), (6, "1\n11\n-9\n2\n3\nabc\n"));
    assert!(text(&output.stderr).contains("not a decimal"));
    dev.ends(&format!("-k s incr n {}", i64::MIN), 6, "does not fit");
    assert_eq!(json(&dev.in_strong("incr n -o json"))["value"], "-8");
    dev.strong_store().put_if_absent("full", vec![b'x'; 1 << 20]).unwrap().unwrap();
    dev.ends("-k s append full x", 6, "over the limit");
}

#[test]
fn a_lifetime_is_read_replaced_and_removed_under_one_version() {
    let dev = Dev::strong();
    let left_ms = || dev.in_strong("ttl k -o plain").parse::<i64>().unwrap();
    dev.in_strong("incr k --ttl 1h");
    dev.in_strong("incr k --ttl 1d");
    assert!((3_500_000..3_610_000).contains(&left_ms()), "only a new counter takes the lifetime");
    let version = dev.version_of("k");
    dev.in_strong("expire k 2h");
    assert!(left_ms() > 7_000_000);
    dev.in_strong("persist k");
    assert_eq!((left_ms(), dev.version_of("k")), (-1, version));
    dev.in_strong("expire k 1ms");
    wait_until("the value ends", || (code(&dev.run(&["-k", "s", "get", "k"])) == 3).then_some(()));
    for line in ["ttl k", "expire k 1h", "persist k"] {
        dev.ends(&format!("-k s {line}"), 3, "not found");
    }
}

#[test]
fn a_majority_serves_everything_and_a_minority_only_local_reads() {
    let dev = Dev::strong();
    dev.in_strong("incr k");
    kill("KILL", dev.pids()[0]);
    assert_eq!(dev.in_strong("incr k --timeout-ms 10000"), "2");
    assert_eq!(text(&dev.run(&["-k", "s", "get", "k"]).stderr), "");
    kill("KILL", dev.pids()[1]);
    dev.ends("-k s get k", 4, "");
    assert_eq!(dev.ends("-k s get k --local", 0, "may be out of date"), "2");
    dev.ends("-k s get other --local", 3, "may be out of date");
}

#[test]
fn import_export_trace_and_dump_show_values_as_in_other_keyspaces() {
    let dev = Dev::strong();
    let mut lines: Vec<String> = (0..300).map(|at| format!("key{at:03}\tvalue")).collect();
    let output = run(dev.manager(), &["-k", "s", "import", "-"], lines.join("\n").as_bytes());
    assert_eq!(code(&output), 0, "{output:?}");
    dev.in_strong("del key299");
    lines.pop();
    dev.ends("-k s cas never a b", 6, "does not exist");
    let exported = dev.in_strong("export - --format tsv");
    let mut exported: Vec<&str> = exported.lines().collect();
    exported.sort_unstable();
    assert_eq!(exported, lines);

    dev.in_strong("expire key000 1h");
    dev.ends("keyspace create copy --strong --durability os", 0, "");
    let output = run(dev.manager(), &["-k", "copy", "import", "-"], dev.in_strong("export -").as_bytes());
    assert_eq!(code(&output), 0, "{output:?}");
    assert!(dev.ends("-k copy ttl key000 -o plain", 0, "").parse::<i64>().unwrap() > 3_500_000);

    for line in ["trace put key001 other", "trace get key001"] {
        let trace = dev.in_strong(line);
        let version = format!("version {}", dev.version_of("key001"));
        assert!([&version, "coordinator", "replica "].iter().all(|word| trace.contains(word)), "{trace}");
    }
    wait_until("a node lists each value with its own length", || {
        let dump = dev.in_strong("dump --node 1 -o plain");
        let values: Vec<&str> = dump.lines().filter(|line| !line.ends_with("\t-")).collect();
        (values.len() == lines.len() && values.iter().all(|line| line.ends_with("\t5"))).then_some(())
    });
}

#[test]
fn the_library_tells_an_unmet_condition_from_an_error() {
    let dev = Dev::start(3, 3, None);
    let mut store = dev.strong_store();
    store.create_strong_keyspace("s", 3, Durability::Os).unwrap();
    assert_eq!((store.get("k").unwrap().version(), store.ttl("k")), (Some(0), Ok(None)));
    let first = store.put_if_absent("k", "1").unwrap().unwrap();
    assert_eq!(store.put_if_absent("k", "2"), Ok(None));
    assert!(store.put_if_version("k", "2", first).unwrap() > Some(first));
    assert_eq!(store.compare_and_swap("k", "1", "3"), Ok(None));
    assert_eq!(store.compare_and_swap("k", "2", "3").unwrap(), store.get("k").unwrap().version());
    assert_eq!((store.increment("k", -5), store.append("k", "x")), (Ok(-2), Ok(3)));
    assert_eq!(store.increment("k", 1).unwrap_err().kind, ErrorKind::Conflict);
    assert_eq!(store.expire("k", Duration::MAX), Ok(true));
    assert!(matches!(store.ttl("k"), Ok(Some(Lifetime::Left(left))) if left > Duration::from_secs(1 << 30)));
    assert_eq!((store.persist("k"), store.ttl("k")), (Ok(true), Ok(Some(Lifetime::Unlimited))));
    assert_eq!(store.delete_if("k", Condition::Version(first)), Ok(false));
    assert_eq!(store.delete_if("k", Condition::Value("-2x".into())), Ok(true));
    assert_eq!(store.persist("k"), Ok(false));
}
