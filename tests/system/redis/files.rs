//! Collections through `gtstore export` and `gtstore import`, and from the snapshot of a real Redis.

use super::client::{Client, Value, encode};
use crate::common::cluster::Cluster;
use crate::common::process::{Port, Process};
use crate::common::secure::{gtstore, text};
use crate::common::{installed, wait_until};
use gtstore_protocol::ring::Durability;

/// The keys that [`fill`] writes.
const KEYS: usize = 17;

/// Runs `gtstore`. Returns its exit code, and all that it has printed.
pub fn run(cluster: &Cluster, args: &[&str], input: &str) -> (i32, String) {
    let output = gtstore(&[("GTSTORE_MANAGER", &cluster.nodes[0].addr())], args, input);
    (output.status.code().unwrap(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into())
}

#[track_caller]
pub fn says((code, said): (i32, String), wanted: i32, words: &str) {
    assert!(code == wanted && said.contains(words), "exit code {code}: {said}");
}

/// Writes two strings, and each kind of collection as a small one, a large one with a TTL, and one of numbers.
pub fn fill(client: &mut Client) {
    let mut send = |words: Vec<Vec<u8>>| assert!(matches!(client.call(&words).unwrap(), Value::Integer(_)));
    let bytes = |text: &str| text.as_bytes().to_vec();
    let binary = |at: usize| [&b"\xff\0\"\n"[..at % 5], at.to_string().as_bytes()].concat();
    let number = |at: usize| ((-7i64).pow(at as u32)).to_string().into_bytes();
    for command in ["HSET", "RPUSH", "SADD", "ZADD"] {
        type Element = fn(usize) -> Vec<u8>;
        let shapes: [(_, _, Element); 3] =
            [("small", 5, binary), ("large", 2500, binary), ("numbers", 22, number)];
        for (shape, count, name) in shapes {
            let score =
                |at: usize| if at == 0 { bytes("-inf") } else { bytes(&(1.0 / at as f64).to_string()) };
            let element = |at| match command {
                "HSET" => vec![name(at), name(at + 1)],
                "ZADD" => vec![score(at), name(at)],
                _ => vec![name(at)],
            };
            for from in (0..count).step_by(500) {
                let head = [bytes(command), bytes(&format!("{command}:{shape}"))];
                send(head.into_iter().chain((from..count.min(from + 500)).flat_map(element)).collect());
            }
        }
        send(["PEXPIREAT", &format!("{command}:large"), "4102444800123"].map(bytes).into());
    }
    send(vec![
        bytes("RPUSH"),
        b"\xfe long".to_vec(),
        vec![b'x'; 16_378],
        Vec::new(),
        vec![0; 300_000],
        bytes("end"),
    ]);
    send(["APPEND", "string", "text"].map(bytes).into());
    client.ask("PFADD sketch a b c");
    // Redis has this command since 7.4.
    for at in (0..2500).step_by(50) {
        client.ask(&format!("HPEXPIREAT HSET:large {} FIELDS 1 {at}", 4_000_000_000_000_u64 + at));
    }
    client.ask("HPEXPIREAT HSET:numbers 4000000000000 FIELDS 2 1 -7");
    fill_streams(client);
}

/// Writes an empty stream, and one with gaps, groups, and more entries and pending ones than a slice has.
fn fill_streams(client: &mut Client) {
    let adds = (1..1200)
        .map(|at| format!("XADD stream {}-{} f{} {at} é -{at}", at / 3, 5000 * (at % 3), at % 50 / 49));
    let others = [
        "XDEL stream 7-0 399-10000",
        "XGROUP CREATE stream busy 0",
        "XREADGROUP GROUP busy ann COUNT 1100 STREAMS stream >",
        "XCLAIM stream busy bob 0 9-0 RETRYCOUNT 7",
        "XGROUP CREATECONSUMER stream busy carl",
        "XGROUP CREATE stream late $",
        "XADD empty MAXLEN 0 5 f v",
    ];
    let lines: Vec<String> = adds.chain(others.map(str::to_owned)).collect();
    let commands = lines.iter().flat_map(|line| encode(&Vec::from_iter(line.split(' '))));
    client.send(&Vec::from_iter(commands)).unwrap();
    lines.iter().for_each(|line| assert!(!matches!(client.receive().unwrap(), Value::Error(_)), "{line}"));
}

/// All that a stream has but its times, and what versions of Redis differ in.
fn stream_content(client: &mut Client, key: &str) -> Vec<String> {
    let cells =
        |row: &Value, places: &[usize]| places.iter().map(|&at| row.items()[at].to_string() + " ").collect();
    let mut lines = vec![client.ask(&format!("XRANGE {key} - +"))];
    lines.push(cells(&client.run(&format!("XINFO STREAM {key}")), &[1, 7, 9, 11, 13]));
    for group in client.run(&format!("XINFO GROUPS {key}")).items() {
        lines.push(cells(group, &[1, 3, 5, 7, 9]));
        let pending = client.run(&format!("XPENDING {key} {} - + 9999", group.items()[1].text()));
        lines.extend(pending.items().iter().map(|row| cells(row, &[0, 1, 3])));
    }
    lines
}

/// Every key with its type, expiry and elements, in a form that does not depend on the server.
pub fn content(client: &mut Client) -> Vec<String> {
    let mut lines = Vec::new();
    for key in client.run("KEYS *").items() {
        let Value::Bulk(name) = key else { panic!("{key}") };
        let mut ask = |line: &str| {
            let mut words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            words.insert(1, name);
            client.call(&words).unwrap()
        };
        let (kind, expiry) = (ask("TYPE").to_string(), ask("PEXPIRETIME"));
        let elements: Vec<String> = match kind.as_str() {
            "hash" => ask("HGETALL").items().chunks(2).map(|pair| format!("{pair:?}")).collect(),
            "set" => ask("SMEMBERS").items().iter().map(Value::to_string).collect(),
            "zset" => {
                let scored =
                    |pair: &[Value]| format!("{} {}", pair[0], pair[1].text().parse::<f64>().unwrap());
                ask("ZRANGE 0 -1 WITHSCORES").items().chunks(2).map(scored).collect()
            }
            "stream" => stream_content(client, &key.text()),
            "list" => vec![ask("LRANGE 0 -1").to_string()],
            _ => vec![ask("GET").to_string()],
        };
        lines.extend(elements.iter().map(|element| format!("{key} {kind} {expiry} {element}")));
    }
    let expiries = ["HSET:large FIELDS 4 0 5 50 2450", "HSET:numbers FIELDS 3 1 -7 49"];
    lines.extend(expiries.map(|fields| match client.run(&format!("HPEXPIRETIME {fields}")) {
        Value::Array(times) if times[0] != Value::Integer(-1) => format!("{times:?}"),
        _ => "no field expires".to_owned(),
    }));
    lines.sort();
    lines
}

#[test(busy)]
fn collections_survive_export_and_import_and_replace_what_is_there() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    fill(&mut client);
    let wanted = content(&mut client);
    cluster.create_strong("copy", Durability::Os);
    wait_until("the node knows the keyspace", || (client.ask("SELECT copy") == "OK").then_some(()));
    assert_eq!([client.ask("SET RPUSH:large old"), client.ask("SADD SADD:small old")], ["OK", "1"]);

    let file = cluster.path("all");
    for format in ["json-array", "jsonl"] {
        let exported = run(&cluster, &["export", text(&file), "-k", "redis-0", "--format", format], "");
        says(exported, 0, &format!("exported {KEYS} keys, 0 failed"));
        let imported = run(&cluster, &["import", text(&file), "-k", "copy"], "");
        assert!(!imported.1.contains("gtstore:"), "no key repeats, and no field is left out: {}", imported.1);
        says(imported, 0, &format!("imported {KEYS} values, 0 failed"));
        assert!(content(&mut client) == wanted, "through {format}");
    }
    says(run(&cluster, &["import", text(&file), "--dry-run"], ""), 0, &format!("would import {KEYS} values"));

    // As after an interruption, a list has only its first slice. Another import mends that.
    let (_, list) = run(&cluster, &["export", "-", "-q", "-k", "redis-0", "--prefix", "RPUSH:large"], "");
    says(
        run(&cluster, &["import", "-", "-k", "copy"], list.lines().next().unwrap()),
        2,
        "is cut off after 1000",
    );
    assert_eq!(client.ask("LLEN RPUSH:large"), "1000");
    says(run(&cluster, &["import", "-", "-k", "copy"], &list), 0, "imported 1 value, 0 failed");
    assert!(content(&mut client) == wanted);

    let eventual = run(&cluster, &["import", text(&file)], "");
    assert!(eventual.1.contains("only a strong keyspace can hold a sorted set"), "{}", eventual.1);
    says(eventual, 2, &format!("imported 2 values, {} failed", KEYS - 2));
    // CSV would stop at its bytes.
    client.ask("DEL sketch");
    for format in ["csv", "tsv"] {
        says(run(&cluster, &["export", "-", "-k", "copy", "--format", format], ""), 2, "use --format jsonl");
    }
}

#[test]
fn the_last_record_of_a_key_wins_and_ttls_apply_to_collections() {
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("SET old kept"), "OK");
    let records = r#"{"key":"a","value":"1"}
{"key":"a","type":"set","elements":["x"],"ttl":5000}
{"key":"b","type":"set","elements":["x"]}
{"key":"b","value":"2"}
{"key":"old","type":"list","more":true,"elements":["x"],"expires_ms":5}
{"key":"old","type":"list","offset":1,"elements":["y"],"expires_ms":5}
{"key":"c","type":"list","elements":["x"]}"#;
    let imported = run(&cluster, &["import", "-", "-k", "redis-0", "--ttl", "1000s"], records);
    says(imported, 0, "imported 5 values, 0 failed, 1 expired");
    assert_eq!(["TYPE a", "GET b", "GET old"].map(|line| client.ask(line)), ["set", "\"2\"", "\"kept\""]);
    assert!(matches!(client.run("TTL a"), Value::Integer(4000..=5000)));
    assert!(matches!(client.run("TTL c"), Value::Integer(1..=1000)));
}

#[test]
fn a_pending_entry_without_its_entry_fails_until_an_upgrade_is_finished() {
    let mut cluster = Cluster::at_old_level(1, 1);
    assert_eq!(Client::of(&mut cluster.nodes[0]).ask("SET other 1"), "OK");
    let elements = r#"[["ids","1-0","1","1-0"],["group","g","1-0","1"],["pending","g","ann","1-0","5","1"]]"#;
    let record = format!(r#"{{"key":"log","type":"stream","elements":{elements}}}"#);
    says(run(&cluster, &["import", "-", "-k", "redis-0"], &record), 2, "no longer has needs level 11");
}

/// The Redis is the first `redis-server` in `PATH`, of version 7 or later. Valkey has that name too.
#[test]
fn a_snapshot_of_redis_brings_its_collections() {
    let Some(program) = installed("redis-server") else { return };
    let (port, dir) = (Port::any(), tempfile::tempdir().unwrap());
    let number = port.number().to_string();
    let _redis = Process::start(
        &program,
        &["--bind", "127.0.0.1", "--port", &number, "--dir", text(dir.path()), "--save", ""],
    );
    let mut redis = wait_until("Redis listens", || Client::connect(&port.addr()).ok());
    fill(&mut redis);
    let wanted = content(&mut redis);
    assert_eq!(redis.ask("SAVE"), "OK");

    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("SET HSET:small old"), "OK");
    let imported = run(&cluster, &["import", text(&dir.path().join("dump.rdb")), "-k", "redis-0"], "");
    says(imported, 0, &format!("imported {KEYS} values, 0 failed"));
    assert!(content(&mut client) == wanted);
    assert_eq!(["PFADD sketch a d", "PFCOUNT sketch"].map(|line| client.ask(line)), ["1", "4"]);
}
