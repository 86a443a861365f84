//! Files of keys and values: imported, exported, and never taken for whole when they are not.

use super::{Dev, GTSTORE, code, is_running, kill, run, text};
use crate::common::{self, Timer, wait_out, wait_until};
use rustix::fs::{CWD, Mode, mkfifoat};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;
use tempfile::TempDir;

#[test]
fn a_file_of_any_bytes_survives_import_export_and_the_death_of_every_process() {
    let dir = TempDir::new().unwrap();
    let data = dir.path().join("data");
    let exported = dir.path().join("out.jsonl");
    let mut lines = BTreeMap::new();
    for at in 0..2000 {
        lines.insert(format!("key{at}"), format!("value\\t{at}\\x00\\xff"));
    }
    let input: String = lines.iter().map(|(key, value)| format!("{key}\t{value}\n")).collect();
    let dev = Dev::start(5, 3, Some(&data));
    let output = run(dev.manager(), &["import", "-"], format!("{input}no tab here\n").as_bytes());
    assert_eq!(code(&output), 2, "the bad line is told");
    assert!(text(&output.stdout).starts_with("imported 2000 values, 1 failed"), "{}", text(&output.stdout));
    assert!(text(&output.stderr).contains("line 2001 not imported: no tab"), "{}", text(&output.stderr));
    for pid in dev.pids() {
        kill("KILL", pid);
    }
    kill("KILL", u64::from(dev.child.id()));
    wait_until("no process is left", || {
        let is_left = dev.pids().into_iter().any(is_running) || TcpStream::connect(dev.manager()).is_ok();
        (!is_left).then_some(())
    });
    drop(dev);

    let dev = Dev::start(5, 3, Some(&data));
    assert_eq!(dev.nodes().len(), 5);
    let output = run(dev.node_addr(3), &["export", exported.to_str().unwrap()], b"");
    assert!(text(&output.stderr).contains("exported 2000 keys, 0 failed"), "{}", text(&output.stderr));
    let mut found = BTreeMap::new();
    for line in std::fs::read_to_string(&exported).unwrap().lines() {
        let line: serde_json::Value = serde_json::from_str(line).unwrap();
        found.insert(line["key"].as_str().unwrap().to_owned(), line["value_base64"].clone());
    }
    assert!(found.keys().eq(lines.keys()));
    let output = run(dev.node_addr(0), &["mget", "key7", "key1999", "-o", "plain"], b"");
    assert_eq!(text(&output.stdout), "key7\tvalue\\t7\\x00\\xff\nkey1999\tvalue\\t1999\\x00\\xff\n");
    assert_eq!(run(dev.node_addr(0), &["get", "key7"], b"").stdout, b"value\t7\0\xff\n", "into a pipe");
}

#[test]
fn siblings_survive_export_and_import_and_are_not_doubled_by_them() {
    let (dev, dir) = (Dev::start(3, 3, None), TempDir::new().unwrap());
    let file = dir.path().join("carts.tsv");
    let file = file.to_str().unwrap();
    let siblings = |key: &str| {
        let json = dev.ok(&["-k", "carts", "get", key, "-o", "json"]);
        let json: serde_json::Value = serde_json::from_str(&json).unwrap();
        let values = json["values"].as_array().unwrap().iter();
        let version = |version: &serde_json::Value| {
            let part = |name: &str| version[name].as_str().unwrap().to_owned();
            (part("value"), part("dot"))
        };
        values.map(version).collect::<std::collections::BTreeSet<_>>()
    };
    let import = |said: &str| {
        let count = dev.ok(&["-k", "carts", "import", file]);
        assert!(count.starts_with(said), "{count}");
    };
    dev.ok(&["keyspace", "create", "carts", "--conflict", "siblings"]);
    for (key, value) in [("ann", "apples"), ("ann", "pears"), ("bob", "figs")] {
        dev.ok(&["-k", "carts", "put", key, value]);
    }
    dev.ok(&["-k", "carts", "export", file]);
    let before = (siblings("ann"), siblings("bob"));
    assert_eq!((before.0.len(), before.1.len()), (2, 1));
    for _ in 0..2 {
        import("imported 0 values, 0 failed, 3 already there");
        assert_eq!((siblings("ann"), siblings("bob")), before);
    }
    // What is deleted comes back as it was, and what came meanwhile stays.
    dev.ok(&["-k", "carts", "del", "ann"]);
    dev.ok(&["-k", "carts", "put", "bob", "grapes"]);
    import("imported 2 values, 0 failed, 1 already there");
    let values = |key: &str| siblings(key).into_iter().map(|version| version.0).collect::<Vec<_>>();
    assert_eq!(values("ann"), ["apples", "pears"]);
    assert_eq!(values("bob"), ["figs", "grapes"]);
}

#[test]
fn the_time_to_live_goes_through_a_file_of_json_and_is_told_to_be_lost_in_one_of_tabs() {
    let (dev, dir) = (Dev::start(1, 1, None), TempDir::new().unwrap());
    let expiry = |key: &str| {
        let json: serde_json::Value = serde_json::from_str(&dev.ok(&["get", key, "-o", "json"])).unwrap();
        json["values"][0]["expires_ms"].as_u64()
    };
    dev.ok(&["put", "for-a-while", "1", "--ttl", "1d"]);
    dev.ok(&["put", "for-good", "2"]);
    let before = expiry("for-a-while").unwrap();
    assert_eq!(expiry("for-good"), None);
    let file = dir.path().join("all.jsonl");
    dev.ok(&["export", file.to_str().unwrap()]);
    let mut lines = std::fs::read_to_string(&file).unwrap();
    assert_eq!(lines.matches(&format!("\"expires_ms\":{before}")).count(), 1, "{lines}");

    lines.push_str("{\"key\":\"over\",\"value\":\"3\",\"expires_ms\":1}\n");
    ["for-a-while", "for-good"].iter().for_each(|key| drop(dev.ok(&["del", key])));
    let output = run(dev.manager(), &["import", "-", "--ttl", "2d"], lines.as_bytes());
    assert!(text(&output.stdout).starts_with("imported 2 values, 0 failed, 1 expired"), "{output:?}");
    assert_eq!(code(&dev.run(&["get", "over"])), 3);
    assert_eq!(expiry("for-a-while"), Some(before));
    assert!(expiry("for-good").unwrap() > before, "the option is for lines that do not say");

    let output = dev.run(&["export", "-", "--format", "tsv"]);
    assert_eq!((code(&output), text(&output.stdout).lines().count()), (0, 2));
    assert!(text(&output.stderr).contains("the TTL of 2 values"), "{}", text(&output.stderr));
}

#[test(story)]
fn export_import_and_export_give_the_same_file_in_every_kind_of_keyspace() {
    let dev = Dev::start(3, 3, None);
    let lines: String = (0..100)
        .map(|at| format!("{{\"key\":\"=k{at}\",\"value\":\"'{at}\",\"expires_ms\":41024448000{at:02}}}\n"))
        .collect();
    assert_eq!(code(&run(dev.manager(), &["import", "-"], lines.as_bytes())), 0);
    let (json, csv) = (dev.ok(&["export", "-"]), dev.ok(&["export", "-", "--format", "csv"]));
    assert!(json.lines().count() == 100 && json.lines().all(|line| lines.contains(line)), "{json}");
    assert!(csv.contains("\n'=k7,''7,\"4102444800007\"\n"), "{csv}");
    assert!(dev.ok(&["export", "-", "--format", "csv", "--raw"]).contains("\n=k7,'7,4102444800007\n"));
    for (name, kind) in
        [("lww", "--conflict=lww"), ("siblings", "--conflict=siblings"), ("strong", "--strong")]
    {
        dev.ok(&["keyspace", "create", name, kind]);
        assert_eq!(code(&run(dev.manager(), &["-k", name, "import", "-"], csv.as_bytes())), 0);
        assert_eq!(dev.ok(&["-k", name, "export", "-"]), json, "{name}");
    }
}

#[test]
fn records_with_one_key_do_not_wait_for_each_other_and_the_last_wins() {
    let dev = Dev::start(1, 1, None);
    let lines: String = (1..=5000).map(|at| format!("hot{}\t{at}\n", at % 2)).collect();
    let output = run(dev.manager(), &["import", "-"], lines.as_bytes());
    assert!(text(&output.stdout).starts_with("imported 5000 values, 0 failed"), "{output:?}");
    assert!(text(&output.stderr).contains("4998 records repeat an earlier key, first \"hot1\" at line 3"));
    assert_eq!(dev.ok(&["mget", "hot0", "hot1", "-o", "plain"]), "hot0\t5000\nhot1\t4999\n");
    let syncs = dev.json(&["status"])["nodes"][0]["process"]["syncs"].as_u64().unwrap();
    assert!(syncs < 1250, "{syncs} syncs: a write for each record would need 2500");
}

#[test]
fn whatever_a_command_reads_is_refused_if_it_never_ends() {
    let (dev, dir) = (Dev::strong(), TempDir::new().unwrap());
    std::os::unix::fs::symlink("/dev/zero", dir.path().join("config.toml")).unwrap();
    let ends = |command: &mut Command, said: &str| {
        let zeros = std::fs::File::open("/dev/zero").unwrap();
        let output = command.env("GTSTORE_MANAGER", dev.manager()).stdin(zeros).output().unwrap();
        assert!(code(&output) > 0 && text(&output.stderr).contains(said), "{command:?}: {output:?}");
    };
    ends(Command::new(GTSTORE).arg("shell"), "a line of the script is over the limit");
    ends(Command::new(GTSTORE).args(["put", "k", "--file", "-"]), "1048576");
    ends(Command::new(GTSTORE).args(["-k", "s", "txn", "-"]), "over the limit");
    ends(Command::new(GTSTORE).arg("status").env("GTSTORE_CONFIG", dir.path()), "over the limit");
    let load = env!("CARGO_BIN_EXE_gtstore-load");
    ends(Command::new(load).args(["compare", "/dev/zero", "/dev/zero"]), "over the limit");
    let output = run(dev.manager(), &["shell"], format!("get{}\nput k v\n", " k".repeat(300_000)).as_bytes());
    assert!(text(&output.stderr).contains("over the limit of 262144 words"), "{}", text(&output.stderr));
    assert_eq!((code(&output), dev.ok(&["get", "k"])), (2, "v\n".to_owned()));
}

#[test]
fn a_zstd_window_that_memory_cannot_hold_is_refused() {
    let dir = TempDir::new().unwrap();
    // Two frames with a window of 128 MiB, each with one raw block.
    let file = dir.path().join("wide.tsv.zst");
    std::fs::write(&file, b"\x28\xb5\x2f\xfd\x00\x88\x21\x00\x00a\t1\n".repeat(2)).unwrap();
    let import = |limit: &str| {
        let script = format!("ulimit -v {limit} && exec \"$0\" import --dry-run \"$1\"");
        Command::new("sh").args(["-c", &script, GTSTORE]).arg(&file).output().unwrap()
    };
    let (roomy, tight) = (import("4000000"), import("200000"));
    assert_eq!(code(&roomy), 0, "{roomy:?}");
    assert!(code(&tight) == 2 && text(&tight.stderr).contains("zstd window of 128"), "{tight:?}");
}

#[test]
fn an_import_stops_at_a_line_without_an_end() {
    let dev = Dev::start(1, 1, None);
    let output = dev.run(&["import", "/dev/zero"]);
    assert_eq!(code(&output), 2);
    assert!(text(&output.stderr).contains("it is binary data"), "{}", text(&output.stderr));
    let long = [b"first\t1\n", &vec![b'x'; (8 << 20) + 1][..], b"\nlast\t1\n"].concat();
    let output = run(dev.manager(), &["import", "-"], &long);
    assert_eq!((code(&output), text(&output.stdout).starts_with("imported 1 value, 0 failed")), (2, true));
    assert!(text(&output.stderr).contains("line 2: a record is longer than"), "{}", text(&output.stderr));
    assert_eq!(dev.ok(&["get", "first"]), "1\n");
    assert_eq!(code(&dev.run(&["get", "last"])), 3);
}

#[test]
fn what_is_exported_under_a_name_is_what_the_name_says_and_comes_back() {
    let (dev, dir) = (Dev::start(1, 1, None), TempDir::new().unwrap());
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    dev.ok(&["put", "user:1", "Zoë, \"Z\"\n"]);
    dev.ok(&["put", "other", "1"]);
    for (at, (name, start)) in [
        ("a.csv", "key,value,expires_ms\nuser:1,\"Zoë, \"\"Z\"\"\n\",\n".as_bytes()),
        ("a.TSV.gz", b"\x1f\x8b"),
        ("a.jsonl.zst", b"\x28\xb5\x2f\xfd"),
    ]
    .into_iter()
    .enumerate()
    {
        let told = dev.ok(&["export", &path(name), "--prefix", "user:", "-o", "json"]);
        assert!(told.starts_with(r#"{"exported":1,"values":1,"failed":0,"whole":true"#), "{told}");
        assert!(std::fs::read(path(name)).unwrap().starts_with(start), "{name}");
        let keyspace = format!("copy{at}");
        dev.ok(&["keyspace", "create", &keyspace]);
        dev.ok(&["-k", &keyspace, "import", &path(name)]);
        assert_eq!(dev.ok(&["-k", &keyspace, "export", "-"]), dev.ok(&["export", "-", "--prefix", "user:"]));
    }
    for name in ["a.xlsx", "a.jsonl.xz", "a.yaml"] {
        assert_eq!(code(&dev.run(&["export", &path(name)])), 2, "{name}");
    }
    assert_eq!(code(&run(dev.manager(), &["import", "-"], b"bytes\t\\xff\n")), 0);
    let before = std::fs::read(path("a.csv")).unwrap();
    let output = dev.run(&["export", &path("a.csv")]);
    assert!(code(&output) == 1 && text(&output.stderr).contains("not UTF-8"), "{output:?}");
    assert_eq!(std::fs::read(path("a.csv")).unwrap(), before);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 3, "nothing else is left");
}

#[test]
fn a_dry_run_and_a_refused_file_store_nothing() {
    let (dev, dir) = (Dev::start(1, 1, None), TempDir::new().unwrap());
    let output = run(dev.manager(), &["import", "-", "--dry-run"], b"key;value\r\na;1\r\n");
    assert_eq!(text(&output.stdout), "  \"a\" = \"1\"\nwould import 1 value, 0 failed; nothing was stored\n");
    assert!(text(&output.stderr).contains("is taken for semicolon-separated text, a header"), "{output:?}");

    let [good, bad] = ["good.env", "bad.json"].map(|name| dir.path().join(name).to_str().unwrap().to_owned());
    std::fs::write(&good, "A=1\nA=2\n").unwrap();
    std::fs::write(&bad, "[{\"key\":\"b\",\"value\":1},").unwrap();
    assert_eq!(code(&dev.run(&["import", &good, "missing.tsv"])), 1);
    assert_eq!(dev.ok(&["export", "-"]), "");
    let output = dev.run(&["import", &good, &bad, "--quiet"]);
    assert_eq!(code(&output), 2);
    assert!(text(&output.stderr).starts_with("gtstore: nothing of "), "{output:?}");
    assert_eq!(dev.ok(&["export", "-", "--format", "tsv"]), "A\t2\n");
}

#[test]
fn the_choice_of_a_value_excuses_further_fields_but_no_missing_keys() {
    let dev = Dev::start(1, 1, None);
    let etcd = br#"{"header":{"cluster_id":1},"kvs":[{"key":"YQ==","value":"MQ=="}],"more":true}"#;
    for (file, exit) in [(&b"key,value,city\na,1,Oslo\n"[..], 0), (etcd, 2)] {
        let output = run(dev.manager(), &["import", "-", "--value", "value"], file);
        assert!(text(&output.stdout).starts_with("imported 1 value"), "{}", text(&output.stderr));
        assert_eq!(code(&output), exit, "{}", text(&output.stderr));
    }
}

#[test]
fn an_interrupted_import_says_how_far_it_came() {
    let dev = Dev::start(1, 1, None);
    let mut child = import_under_way(&dev);
    let mut input = child.stdin.take().unwrap();
    input.write_all(b"a\t1\n").unwrap();
    wait_until("the line is stored", || (code(&dev.run(&["get", "a"])) == 0).then_some(()));
    kill("INT", u64::from(child.id()));
    let output = child.wait_with_output().unwrap();
    assert!(text(&output.stderr).contains("interrupted after "), "{output:?}");
}

#[test]
fn an_import_stops_when_every_server_is_gone_and_says_where_to_go_on() {
    let dev = Dev::start(1, 1, None);
    let mut child = Command::new(GTSTORE)
        .args(["import", "-", "-o", "json"])
        .env("GTSTORE_MANAGER", dev.manager())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    // With the mark that some systems put first.
    input.write_all(b"\xef\xbb\xbffirst\t1\n").unwrap();
    let lines: String = (0..300).map(|at| format!("key{at}\tvalue\n")).collect();
    input.write_all(lines.as_bytes()).unwrap();
    wait_until("the import is under way", || (code(&dev.run(&["get", "first"])) == 0).then_some(()));
    drop(dev);
    let patience = Timer::start(common::PATIENCE);
    // It does not read all of this.
    while !patience.is_over() && input.write_all(lines.as_bytes()).is_ok() {}
    let output = child.wait_with_output().unwrap();
    let said = text(&output.stderr);
    assert!(matches!(code(&output), 4 | 5), "{said}");
    assert!(said.contains("no server answered for") && said.contains("go on from line"), "{said}");
    let told: serde_json::Value = serde_json::from_str(&text(&output.stdout)).unwrap();
    assert!(told["imported"].as_u64().unwrap() >= 1 && told["failed"].as_u64().unwrap() >= 512, "{told}");
}

#[test]
fn an_export_that_may_lack_keys_never_ends_as_if_it_were_whole() {
    let dev = Dev::start(3, 3, None);
    dev.ok(&["keyspace", "create", "single", "--n", "1"]);
    let lines: String = (0..300).map(|at| format!("key{at}\tvalue\n")).collect();
    for keyspace in ["single", "default"] {
        let output = run(dev.manager(), &["-k", keyspace, "import", "-"], lines.as_bytes());
        assert_eq!(code(&output), 0, "{}", text(&output.stderr));
    }
    let export = |keyspace| dev.run(&["-k", keyspace, "export", "-"]);
    let dir = TempDir::new().unwrap();
    let (file, partial) = (dir.path().join("all.tsv"), dir.path().join("all.tsv.partial"));
    dev.ok(&["-k", "single", "export", file.to_str().unwrap()]);
    let whole = std::fs::read_to_string(&file).unwrap();
    assert_eq!((whole.lines().count(), partial.exists()), (300, false));
    assert_eq!(export("nowhere").status.code(), Some(2), "not an empty file and success");
    let lines_of = |output: &Output| text(&output.stdout).lines().count();
    assert_eq!(lines_of(&export("single")), 300);
    kill("KILL", dev.pids()[2]);
    wait_until("the manager sees that a node is down", || {
        dev.ok(&["status", "-o", "plain"]).contains("DN").then_some(())
    });
    let output = export("single");
    assert_eq!(code(&output), 4, "what only the dead node holds is missing: {}", text(&output.stderr));
    assert!(text(&output.stderr).contains("keys may be missing"), "{}", text(&output.stderr));
    let output = dev.run(&["-k", "single", "export", file.to_str().unwrap()]);
    let said = text(&output.stderr);
    assert_eq!(code(&output), 4, "{said}");
    let dead = format!("(not node {})", dev.nodes()[2]["id"]);
    for part in ["NOT WHOLE", &dead, "all.tsv.partial", "all.tsv is as it was"] {
        assert!(said.contains(part), "{said}");
    }
    assert_eq!(std::fs::read_to_string(&file).unwrap(), whole, "the earlier export is still there");
    assert!(std::fs::read_to_string(&partial).unwrap().lines().count() < 300);
    let output = export("default");
    assert_eq!(code(&output), 0, "two of three copies are enough: {}", text(&output.stderr));
    assert_eq!(lines_of(&output), 300);
}

#[test]
fn an_export_that_too_few_nodes_answer_stops_and_names_another_way() {
    let dev = Dev::start(3, 3, None);
    let lines: String = (0..700).map(|at| format!("key{at}\tvalue\n")).collect();
    assert_eq!(code(&run(dev.manager(), &["import", "-"], lines.as_bytes())), 0);
    dev.pids()[..2].iter().for_each(|&pid| kill("KILL", pid));
    let living = dev.node_addr(2);
    wait_until("the survivor knows that it is alone", || {
        let status = text(&run(living, &["status", "-o", "plain"], b"").stdout);
        (status.lines().filter(|row| row.starts_with("DN")).count() == 2).then_some(())
    });
    let output = run(living, &["export", "-", "--timeout-ms", "200"], b"");
    let said = text(&output.stderr);
    assert_eq!(code(&output), 4, "{said}");
    assert!(said.contains("exported 0 keys, 512 failed, NOT WHOLE"), "{said}");
    assert!(said.contains("for 512 keys in a row: the export has stopped"), "{said}");
    let output = run(living, &["export", "-", "-r", "1"], b"");
    assert_eq!((code(&output), text(&output.stdout).lines().count()), (4, 700), "the way that it names");
    let output = run(living, &["import", "-", "--timeout-ms", "200"], b"key1\tvalue\n");
    let said = text(&output.stderr);
    assert!(said.contains("line 1, \"key1\" not imported: "), "{said}");
}

/// An import of standard input, with its end still open.
fn import_under_way(dev: &Dev) -> Child {
    let mut command = Command::new(GTSTORE);
    command.args(["import", "-", "--timeout-ms", "500"]).env("GTSTORE_MANAGER", dev.manager());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Longer than a request of such an import may take.
const PAUSE: Duration = Duration::from_millis(1500);

#[test]
fn an_import_goes_on_while_it_waits_for_its_next_line() {
    let dev = Dev::start(1, 1, None);
    let mut child = import_under_way(&dev);
    let mut input = child.stdin.take().unwrap();
    let lines = |from: u32| (from..from + 200).map(|at| format!("key{at}\tv\n")).collect::<String>();
    input.write_all(lines(0).as_bytes()).unwrap();
    wait_until("what was read is stored", || (code(&dev.run(&["get", "key199"])) == 0).then_some(()));
    input.write_all(lines(200).as_bytes()).unwrap();
    wait_out(PAUSE);
    input.write_all(lines(400).as_bytes()).unwrap();
    drop(input);
    let output = child.wait_with_output().unwrap();
    assert_eq!(code(&output), 0, "{}", text(&output.stderr));
    assert!(text(&output.stdout).starts_with("imported 600 values, 0 failed"), "{}", text(&output.stdout));
}

/// Stops processes for longer than a request may take, and lets them go on.
fn stop_and_wait(pids: &[u64]) {
    pids.iter().for_each(|&pid| kill("STOP", pid));
    wait_out(PAUSE);
    pids.iter().for_each(|&pid| kill("CONT", pid));
}

#[test]
fn an_import_and_an_export_that_are_stopped_and_go_on_lose_nothing() {
    let (dev, dir) = (Dev::start(3, 3, None), TempDir::new().unwrap());
    let pipe = dir.path().join("all.tsv");
    mkfifoat(CWD, &pipe, Mode::RUSR | Mode::WUSR).unwrap();
    // Once alone, as by Ctrl-Z, and once with all nodes, as by a laptop's lid.
    for with_nodes in [false, true] {
        let mut child = import_under_way(&dev);
        let mut stopped = if with_nodes { dev.pids() } else { Vec::new() };
        stopped.push(u64::from(child.id()));
        let mut input = child.stdin.take().unwrap();
        // Long enough that all of them together do not fit into a pipe.
        let value = with_nodes.to_string().repeat(20);
        for part in 0..3 {
            let lines: String = (0..1000).map(|at| format!("key{part}-{at}\t{value}\n")).collect();
            input.write_all(lines.as_bytes()).unwrap();
            wait_until("lines are on their way", || {
                let found = text(&dev.run(&["get", &format!("key{part}-300")]).stdout);
                (found.trim_end() == value).then_some(())
            });
            stop_and_wait(&stopped);
        }
        drop(input);
        let output = child.wait_with_output().unwrap();
        assert_eq!(code(&output), 0, "with nodes: {with_nodes}: {}", text(&output.stderr));
        assert!(text(&output.stdout).starts_with("imported 3000 values, 0 failed"), "{output:?}");

        let mut command = Command::new(GTSTORE);
        command.arg("export").arg(&pipe).args(["--timeout-ms", "500"]);
        let child = command.env("GTSTORE_MANAGER", dev.manager()).stderr(Stdio::piped()).spawn().unwrap();
        *stopped.last_mut().unwrap() = u64::from(child.id());
        let mut exported = std::fs::File::open(&pipe).unwrap();
        // With its first byte the export is under way, and it cannot end before the rest is read.
        let mut lines = vec![0];
        exported.read_exact(&mut lines).unwrap();
        stop_and_wait(&stopped);
        exported.read_to_end(&mut lines).unwrap();
        let output = child.wait_with_output().unwrap();
        assert_eq!(code(&output), 0, "with nodes: {with_nodes}: {}", text(&output.stderr));
        assert_eq!(text(&lines).lines().filter(|line| line.ends_with(&value)).count(), 3000);
    }
}
