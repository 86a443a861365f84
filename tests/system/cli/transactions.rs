//! Transactions on the command line and at the prompt.

use super::strong::json;
use super::{Dev, code, kill, run, text};
use crate::common::wait_until;
use serde_json::json;
use tempfile::TempDir;

const TRANSFER: &str = "if ann >= 30 and exists bob then incr ann -30; incr bob 30 else get ann";

impl Dev {
    /// Runs a transaction in the keyspace `s`, and checks its exit code and its standard error. Returns its output.
    #[track_caller]
    fn txn(&self, options: &str, transaction: &str, expected: i32, said: &str) -> String {
        let options: Vec<&str> = options.split_whitespace().collect();
        let output = self.run(&[&["-k", "s", "txn", transaction], &options[..]].concat());
        assert!(
            code(&output) == expected && text(&output.stderr).contains(said),
            "{transaction}: {output:?}"
        );
        text(&output.stdout)
    }

    /// Prepares a transaction, and returns its id.
    #[track_caller]
    fn prepare(&self, transaction: &str) -> String {
        json(&self.txn("--prepare -o json", transaction, 0, ""))["id"].as_str().unwrap().to_owned()
    }

    fn balances(&self) -> String {
        self.in_strong("mget --all ann bob -o plain")
    }
}

#[test]
fn mput_and_mget_all_take_all_of_their_keys_or_none() {
    let dev = Dev::strong();
    let stored = dev.in_strong("mput ann 1 bob 2 ann 3");
    let version = dev.version_of("ann");
    assert_eq!((stored, dev.version_of("bob")), (format!("OK, stored 2 keys, version {version}"), version));
    assert_eq!(dev.in_strong("mget --all bob ann"), "bob  2\nann  3");
    let read =
        json!({"found": true, "key": "ann", "values": [{"value": "3"}], "version": version.to_string()});
    assert_eq!(json(&dev.in_strong("mget --all ann -o json")), read);

    assert_eq!(dev.ends("-k s mget --all ann cat bob", 3, "1 of 3 keys not found: \"cat\""), "");
    let missing = json!({"found": false, "key": "cat", "values": [], "version": "0"});
    assert_eq!(json(&dev.ends("-k s mget --all ann cat -o json", 3, "")), missing);

    let pairs = |count| (0..count).map(|at| format!("key{at} {at}")).collect::<Vec<_>>().join(" ");
    dev.ends(&format!("-k s mput ann 9 {}", pairs(128)), 2, "at most 128 keys");
    dev.ends("-k s mput ann 9 bob", 2, "the last key has no value");
    dev.ends("mput ann 9", 2, "keyspace create NAME --strong");
    dev.ends("mget --all ann", 2, "choose one with -k s");
    assert_eq!(dev.balances(), "ann\t3\nbob\t2");

    assert!(dev.in_strong(&format!("mput {} -o plain", pairs(128))).starts_with("OK\t128\t"));
    assert_eq!(json(&dev.in_strong("mput ann 1 bob 2 --ttl 1h -o json"))["keys"], 2);
    assert!(dev.in_strong("ttl bob -o plain").parse::<i64>().unwrap() > 3_500_000);
}

#[test]
fn a_transaction_applies_one_branch_and_exits_with_6_if_that_is_else() {
    let dev = Dev::strong();
    dev.in_strong("mput ann 40 bob 0");
    let said = dev.txn("", TRANSFER, 0, "");
    let version = dev.version_of("ann");
    let table = "Operation  Key  Result\nincr       ann  10\nincr       bob  30\n";
    assert_eq!(said, format!("{table}OK, committed, version {version}\n"));

    assert!(dev.txn("", TRANSFER, 6, "do not hold; nothing was changed").ends_with("get        ann  10\n"));
    let plain = dev.txn("-o plain", TRANSFER, 6, "");
    assert!(plain.starts_with("committed\t"), "{plain}");
    assert!(plain.ends_with(&format!("\telse\t0\nget\t\tann\tfound\t{version}\t10\n")), "{plain}");
    let answer = json(&dev.txn("-o json", TRANSFER, 6, ""));
    assert_eq!(
        (&answer["succeeded"], &answer["results"][0]["values"]),
        (&json!(false), &json!([{"value": "10"}]))
    );

    dev.txn("", "if absent ann then put ann 0 else put note taken", 6, "after 'else' were applied");
    dev.txn("", "incr ann 5; incr note", 6, "incr \"note\": conflict: operation 2 of `then`");
    dev.txn("", "incr ann 5; put bob", 2, "expected a value");
    dev.txn("", "incr ann 5; put @default bob 1", 2, "needs a strong keyspace");
    dev.txn("", "incr ann 5; put @nowhere bob 1", 2, "no keyspace \"nowhere\"");
    dev.txn("", "drop ann", 2, "begins with 'if' or with an operation");
    dev.ends("-k s txn incr ann 5", 2, "put it in quotes");
    assert_eq!(dev.balances(), "ann\t10\nbob\t30");
}

#[test]
fn a_transaction_comes_from_a_file_a_pipe_or_the_prompt_and_spans_keyspaces() {
    let (dev, dir) = (Dev::strong(), TempDir::new().unwrap());
    dev.ok(&["keyspace", "create", "log", "--strong"]);
    let file = dir.path().join("the rent").display().to_string();
    std::fs::write(&file, "# Ann's rent\nif absent ann\nthen\n  put ann 100\n  put bob 0\n").unwrap();
    dev.txn("", &file, 0, "");
    dev.ends("-k s txn no-such-file", 1, "cannot read no-such-file");

    let request = r#"{"compare":[{"key":"ann","value":"100"}],"then":[{"op":"incr","key":"bob"}],"else":[]}"#;
    for expected in ["1", "2"] {
        let output = run(dev.manager(), &["-k", "s", "txn", "-o", "json"], request.as_bytes());
        assert_eq!(json(&text(&output.stdout))["results"][0]["value"], expected, "{output:?}");
    }
    for wrong in [&b""[..], b"put ann \xff", b"{\"than\":[]}"] {
        assert_eq!(code(&run(dev.manager(), &["-k", "s", "txn"], wrong)), 2);
    }

    let script = format!(
        "txn {TRANSFER} -k s\ntxn\ntxn {}\n-k log txn append history 'paid; ' ; incr @s ann -1\nget history -k log\n",
        r#"{"then": [{"op": "put", "keyspace": "log", "key": "history", "value": "it's  "}]}"#
    );
    let output = run(dev.manager(), &["shell"], script.as_bytes());
    assert!(text(&output.stdout).ends_with("\nit's  paid; \n"), "{output:?}");
    assert!(
        code(&output) == 2 && text(&output.stderr).contains("in the shell, 'txn' is followed by"),
        "{output:?}"
    );
    assert_eq!(dev.balances(), "ann\t69\nbob\t32");
}

#[test]
fn a_prepared_transaction_is_listed_and_holds_its_keys_until_it_is_decided() {
    let dev = Dev::strong();
    assert_eq!(dev.ends("tx list", 0, ""), "No transaction is prepared.");
    dev.in_strong("mput ann 100 bob 0");
    let id = dev.prepare(TRANSFER);
    let listed = dev.ends("tx list", 0, "");
    assert!(
        listed.contains(&id) && listed.contains("@s \"ann\"") && listed.contains("@s \"bob\""),
        "{listed}"
    );
    let plain = dev.ends("tx list -o plain", 0, "");
    assert!(
        plain.starts_with(&id) && plain.contains("\t2\ts\t") && plain.split('\t').count() == 8,
        "{plain}"
    );
    assert_eq!(json(&dev.ends("tx list -o json", 0, ""))["transactions"][0]["id"], id);

    for line in ["put ann 1", "del ann", "incr bob", "mput cat 1 bob 1", "--put ann --val 1"] {
        dev.ends(&format!("-k s {line}"), 6, &id);
    }
    dev.txn("", TRANSFER, 6, &id);
    assert_eq!(dev.balances(), "ann\t100\nbob\t0");
    dev.ends("-k s get cat", 3, "not found");

    dev.ends(&format!("tx commit {}", &id[..3]), 2, "4 to 32 digits");
    assert_eq!(dev.ends(&format!("tx commit {}", &id[..8]), 0, ""), format!("OK, committed {id}"));
    assert_eq!(
        json(&dev.ends(&format!("tx commit {id} -o json"), 0, "")),
        json!({"result": "committed", "id": id})
    );
    dev.ends(&format!("tx abort {id}"), 6, "committed already");
    assert_eq!(dev.balances(), "ann\t70\nbob\t30");

    let said = dev.txn("--prepare -o plain", "if ann = 1 then del ann else del bob", 6, "the keys are held");
    let id = said.strip_prefix("prepared\t").unwrap().split('\t').next().unwrap();
    assert_eq!(dev.ends(&format!("tx abort {id} -o plain"), 0, ""), format!("OK\t{id}"));
    dev.in_strong("incr bob");
    assert_eq!(dev.balances(), "ann\t70\nbob\t31");
    wait_until("none is listed", || dev.ends("tx list -o plain", 0, "").is_empty().then_some(()));
    for unknown in [&id[..8], &"0".repeat(32)] {
        dev.ends(&format!("tx commit {unknown}"), 3, "may have been decided");
    }
}

#[test]
fn a_prepared_transaction_is_committed_without_the_node_that_prepared_it() {
    let dev = Dev::strong();
    let id = dev.prepare("put ann 1; put bob 2");
    let node = json(&dev.ends("tx list -o json", 0, ""))["transactions"][0]["node"].clone();
    kill("KILL", dev.nodes().iter().find(|row| row["id"] == node).unwrap()["pid"].as_u64().unwrap());
    dev.ends(&format!("tx commit {} --timeout-ms 10000", &id[..8]), 0, "");
    assert_eq!(dev.in_strong("mget --all ann bob --timeout-ms 10000"), "ann  1\nbob  2");
}

#[test]
fn an_export_has_the_keys_of_committed_transactions_and_no_others() {
    let dev = Dev::strong();
    dev.prepare("put undecided 1");
    let pairs: Vec<String> = (0..128).map(|at| format!("key{at:03} {at}")).collect();
    dev.in_strong(&format!("mput {}", pairs.join(" ")));
    let exported = dev.in_strong("export - --format tsv").replace('\t', " ");
    let mut exported: Vec<&str> = exported.lines().collect();
    exported.sort_unstable();
    assert_eq!(exported, pairs);
}
