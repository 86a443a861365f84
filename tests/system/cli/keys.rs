//! Listing keys, deleting many, keys of any bytes, values in files, and errors that name their keyspace.

use super::{Dev, GTSTORE, code, kill, run, text};
use crate::common::wait_until;
use gtstore::client::{Op, Store, Transaction};
use std::process::Command;
use tempfile::TempDir;

/// Runs a command that must fail with this code; its standard error.
fn fails(dev: &Dev, args: &[&str], expected: i32) -> String {
    let output = dev.run(args);
    assert_eq!(code(&output), expected, "{args:?}: {output:?}");
    text(&output.stderr)
}

fn create(dev: &Dev, name: &str, how: &[&str]) {
    dev.ok(&[&["keyspace", "create", name], how].concat());
    wait_until("the node serves the keyspace", || {
        (code(&dev.run(&["-k", name, "get", "k"])) == 3).then_some(())
    });
}

#[test]
fn keys_are_listed_in_order_and_deleted_by_name_or_by_prefix() {
    let dev = Dev::start(3, 2, None);
    let users: String = (0..1500).map(|at| format!("user:{at:04}\n")).collect();
    let lines = format!("a\nb\nc\nuse\n{users}").replace('\n', "\tv\n");
    assert_eq!(code(&run(dev.manager(), &["import", "-", "--format", "tsv"], lines.as_bytes())), 0);
    assert_eq!(dev.ok(&["keys", "user:"]), users);
    assert_eq!(dev.json(&["keys", "b"]), serde_json::json!({"key": "b"}));
    assert_eq!(dev.ok(&["keys", "nothing"]), "");

    assert!(fails(&dev, &["del", "a", "nothing", "b", "a"], 3).contains("\"nothing\" not found"));
    let said = fails(&dev, &["del", "--prefix", "user:"], 2);
    assert!(said.contains("Delete 1500 keys in keyspace \"default\"?") && said.contains("--yes"), "{said}");
    assert_eq!(dev.json(&["del", "--prefix", "user:", "--yes"])["deleted"], 1500);
    assert_eq!(dev.ok(&["keys"]), "c\nuse\n");
    assert_eq!(dev.ok(&["del", "--prefix", "user:", "-o", "plain"]), "OK\t0\n");
    assert_eq!(dev.ok(&["del", "--all", "-y"]), "OK, deleted 2 keys\n");

    dev.pids()[..2].iter().for_each(|&pid| kill("KILL", pid));
    fails(&dev, &["keys"], 4);
    fails(&dev, &["del", "--all", "-y"], 4);
}

#[test]
fn a_key_of_any_bytes_is_named_as_keys_prints_it() {
    let dev = Dev::start(1, 1, None);
    let key = r"a\xff\x00\n\\";
    dev.ok(&["put", "--escaped", key, "v"]);
    assert_eq!(dev.ok(&["keys"]), format!("{key}\n"));
    assert_eq!(dev.json(&["keys", "--escaped", r"a\xff"])["key_base64"], "Yf8AClw=");
    assert!(fails(&dev, &["get", key], 3).contains("add --escaped"));
    assert_eq!(dev.ok(&["get", "--escaped", key]), "v\n");
    dev.ok(&["del", "--escaped", key]);
    assert_eq!(dev.ok(&["keys"]), "");
}

#[test]
fn a_value_goes_from_a_pipe_to_a_file_byte_for_byte() {
    let (dev, dir) = (Dev::start(1, 1, None), TempDir::new().unwrap());
    let (value, file): (Vec<u8>, _) = ((0..=255).collect(), dir.path().join("value"));
    let path = file.to_str().unwrap();
    assert_eq!(code(&run(dev.manager(), &["put", "k", "--file", "-"], &value)), 0);
    assert_eq!(dev.run(&["get", "k", "--file", "-"]).stdout, value);
    dev.ok(&["get", "k", "--file", path]);
    fails(&dev, &["get", "nothing", "--file", path], 3);
    create(&dev, "carts", &["--conflict", "siblings"]);
    ["one", "two"].iter().for_each(|value| drop(dev.ok(&["-k", "carts", "put", "k", value])));
    assert!(fails(&dev, &["-k", "carts", "get", "k", "--file", path], 6).contains("2 concurrent values"));
    assert_eq!(std::fs::read(&file).unwrap(), value);
}

#[test]
fn a_closed_standard_input_is_not_an_empty_value() {
    let dev = Dev::start(1, 1, None);
    let put = |redirection: &str| {
        let script = format!(r#""$0" put k --file - -m "$1" {redirection}"#);
        code(&Command::new("sh").args(["-c", &script, GTSTORE, dev.manager()]).output().unwrap())
    };
    dev.ok(&["put", "k", "precious"]);
    assert_eq!((put("<&-"), dev.ok(&["get", "k"]).as_str()), (1, "precious\n"));
    assert_eq!((put("</dev/null"), dev.ok(&["get", "k"]).as_str()), (0, "\n"));
}

#[test]
fn an_error_about_a_keyspace_names_it_and_the_one_that_was_meant() {
    let dev = Dev::start(1, 1, None);
    create(&dev, "stock", &["--strong"]);
    for line in
        ["get k", "put k v", "del a b", "mget a b", "keys", "del --all", "owners k", "incr k", "mput a 1"]
    {
        let args: Vec<&str> = line.split(' ').chain(["-k", "stokc"]).collect();
        let said = fails(&dev, &args, 2);
        assert_eq!(said.matches("no keyspace \"stokc\"; did you mean 'stock'?").count(), 1, "{line}: {said}");
    }
    assert!(
        fails(&dev, &["txn", "put a 1; put @orders b 2", "-k", "stock"], 2)
            .contains("no keyspace \"orders\"")
    );
    for args in [&["txn", "put @stock a 1; put b 2"][..], &["incr", "k"], &["mget", "--all", "k"]] {
        let said = fails(&dev, args, 2);
        assert!(said.contains("\"default\" is eventual") && said.contains("-k stock"), "{args:?}: {said}");
    }
    let transaction = Transaction::new().then(Op::put("a", "1").in_keyspace("orders")).then(Op::get("b"));
    let error = Store::connect(dev.manager()).unwrap().commit(transaction).unwrap_err();
    assert!(error.text.starts_with("keyspace \"default\" or \"orders\": "), "{error}");
}

#[test]
fn a_write_that_a_prepared_transaction_blocks_says_so_in_json() {
    let dev = Dev::start(1, 1, None);
    create(&dev, "stock", &["--strong"]);
    dev.ok(&["-k", "stock", "put", "k", "1"]);
    let id = dev.json(&["-k", "stock", "txn", "--prepare", "put k 2"])["id"].clone();
    for args in
        [&["put", "k", "3"][..], &["del", "k"], &["incr", "k"], &["mput", "k", "3"], &["txn", "del k"]]
    {
        let line = dev.json(&[args, &["-k", "stock"]].concat());
        assert_eq!((&line["result"], &line["id"]), (&"held".into(), &id), "{args:?}");
    }
}

#[test]
fn without_the_manager_the_error_says_that_a_node_serves_and_it_does() {
    let (dev, gone) = (Dev::start(1, 1, None), crate::common::process::Port::any());
    dev.ok(&["put", "k", "v"]);
    dev.ends(&format!("-m {} get k", gone.addr()), 4, "the nodes still serve keys: name one");
    assert_eq!(dev.ends(&format!("-m {},{} get k", gone.addr(), dev.node_addr(0)), 0, ""), "v");
}
