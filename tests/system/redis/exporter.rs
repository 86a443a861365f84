//! What a Redis operator's tools show of GTStore, beside what they show of a Redis that has had the same workload.

use super::bounds::keyspace;
use super::client::{Client, addr_of, encode};
use super::moving::Redis;
use super::store::pipeline;
use crate::common::cluster::Cluster;
use crate::common::process::{Port, Process};
use crate::common::{installed, wait_until};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write;
use std::net::TcpStream;
use std::process::Command;

const BOUND_BYTES: u64 = 1 << 20;
const EXPIRED_KEYS: usize = 300;
/// The commands of the workload that have ended when the exporter looks.
const COMMANDS: &str = r#"cmd=~"set|get|mget|hset|hget|eval""#;

/// A query for each series of redis_exporter's dashboard that must be within 2 % of that of Redis. `$` stands for the
/// store's label, and `#` for [`COMMANDS`].
const COUNTS: [&str; 12] = [
    "sum(redis_connected_clients{$})",
    "sum(redis_blocked_clients{$})",
    "sum by (cmd) (rate(redis_commands_total{$,#}[1m]))",
    "sum(irate(redis_keyspace_hits_total{$}[5m]))",
    "sum(irate(redis_keyspace_misses_total{$}[5m]))",
    "sum(rate(redis_net_input_bytes_total{$}[5m]))",
    "sum(rate(redis_net_output_bytes_total{$}[5m]))",
    "sum by (db) (redis_db_keys{$} > 0)",
    "sum(redis_db_keys{$}) - sum(redis_db_keys_expiring{$})",
    "sum(redis_db_keys_expiring{$})",
    "sum(rate(redis_expired_keys_total{$}[5m]))",
    "sum(rate(redis_evicted_keys_total{$}[5m]))",
];

/// For the series of times and memory, which differ between any two servers: queries that must have a result in both.
const FACTS: [&str; 5] = [
    "max_over_time(redis_uptime_in_seconds{$}[1m]) > 0 < 600",
    "100 * redis_memory_used_bytes{$} / redis_memory_max_bytes{$} > 85 < 110",
    "redis_memory_max_bytes{$} >= 2^20 < 2^22",
    r#"topk(1, irate(redis_commands_duration_seconds_total{$,#}[1m]) / irate(redis_commands_total{$,#}[1m]))
       and on (cmd) redis_commands_total{$,cmd="eval"}"#,
    r#"irate(redis_commands_duration_seconds_total{$,cmd="eval"}[1m]) * 30 > 0.001 < 60"#,
];

/// The fields of INFO that programs index without looking first. Redis has had them since 4.0.
const FIELDS: &str = "redis_version os arch_bits multiplexing_api process_id run_id tcp_port hz \
    uptime_in_seconds uptime_in_days lru_clock connected_clients blocked_clients used_memory used_memory_human \
    used_memory_rss used_memory_peak used_memory_peak_human used_memory_dataset total_system_memory maxmemory \
    maxmemory_human maxmemory_policy mem_fragmentation_ratio mem_allocator loading rdb_changes_since_last_save \
    rdb_bgsave_in_progress rdb_last_save_time rdb_last_bgsave_status aof_enabled aof_rewrite_in_progress \
    aof_last_write_status total_connections_received total_commands_processed instantaneous_ops_per_sec \
    instantaneous_input_kbps rejected_connections sync_full expired_keys evicted_keys keyspace_hits \
    keyspace_misses pubsub_channels pubsub_patterns latest_fork_usec role connected_slaves master_repl_offset \
    used_cpu_sys used_cpu_user used_cpu_sys_children cluster_enabled";

/// A field of a section of INFO. The section is asked for alone, so that the reply adds little to the bytes sent.
fn info(client: &mut Client, section: &str, field: &str) -> String {
    let text = client.run(&format!("INFO {section}")).text();
    let value = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    value.unwrap_or_else(|| panic!("INFO lacks {field}")).to_owned()
}

/// Sends the commands for these numbers through all clients, in pipelines of `depth`.
fn spread(clients: &mut [Client], (count, depth): (usize, usize), command: impl Fn(usize) -> String) {
    for (turn, lines) in Vec::from_iter((0..count).map(command)).chunks(depth).enumerate() {
        let replies = pipeline(&mut clients[turn % clients.len()], lines);
        assert!(!replies.iter().any(|reply| reply.starts_with('-')), "{replies:?}");
    }
}

/// The first half of the workload. `clients` are three connections.
fn write_and_read(clients: &mut [Client], large: &str) {
    spread(clients, (EXPIRED_KEYS, 50), |at| format!("SET brief:{at} 1 PX 1"));
    spread(clients, (2000, 100), |at| format!("SET lasting:{at} 1"));
    spread(clients, (100, 10), |at| format!("HSET user:{at} name ann"));
    spread(clients, (1, 1), |_| format!("SET large {large}"));
    spread(clients, (1500, 50), |at| format!("GET lasting:{}", 2 * at));
    spread(clients, (200, 1), |at| format!("HGET user:{at} {}", ["name", "age"][at % 2]));
    spread(clients, (EXPIRED_KEYS, 50), |at| format!("MGET lasting:{at} brief:{at} absent"));
    spread(clients, (200, 4), |_| "GET large".to_owned());
    spread(&mut clients[2..], (1, 1), |_| "SELECT 3".to_owned());
    spread(&mut clients[2..], (2000, 100), |at| format!("SET session:{at} 1 EX 86400"));
    spread(&mut clients[2..], (1, 1), |_| "SELECT 0".to_owned());
    let script = "local sum = 0 for at = 1, 1000000 do sum = sum + at % 3 end return sum";
    assert_eq!(clients[1].call(&["EVAL", script, "0"]).unwrap().to_string(), "1000000");
}

/// The second half of the workload, which overfills the cache twenty times, and leaves a client blocked.
fn evict_and_block(clients: &mut [Client], large: &str) {
    spread(clients, (1000, 2), |at| format!("SET cached:{at} {large} EX 3600"));
    clients[0].send(&encode(&["BLPOP", "queue", "0"])).unwrap();
    wait_until("the blocked client", || {
        (info(&mut clients[1], "clients", "blocked_clients") == "1").then_some(())
    });
}

/// The exporter's series for a store, by their names and labels.
fn scrape(exporter: &Port, (store, addr): &(&str, String)) -> BTreeMap<String, String> {
    // HTTP/1.0 has no chunks.
    let mut socket = TcpStream::connect(exporter.addr()).unwrap();
    write!(socket, "GET /scrape?target=redis://{addr} HTTP/1.0\r\n\r\n").unwrap();
    let text = std::io::read_to_string(socket).unwrap();
    assert!(text.contains("redis_exporter_last_scrape_error{err=\"\"} 0"), "{text}");
    let series = text.lines().filter(|line| line.starts_with("redis_")).filter_map(|line| {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        Some((format!("{name}{{store=\"{store}\",{labels}"), value.to_owned()))
    });
    series.collect()
}

/// Tests for `promtool`, each a query whose results would be faults.
fn faults() -> Vec<Value> {
    let of = |query: &str, store| query.replace('$', &format!("store=\"{store}\"")).replace('#', COMMANDS);
    let counts = COUNTS.iter().flat_map(|query| {
        let [ours, theirs] = ["ours", "theirs"].map(|store| format!("({})", of(query, store)));
        [
            format!("{ours} / {theirs} unless abs({ours} / {theirs} - 1) <= 0.02"),
            format!("{theirs} unless {ours}"),
        ]
        .into_iter()
        .chain([format!("absent({theirs} > 0)")])
    });
    let facts =
        FACTS.iter().flat_map(|it| ["ours", "theirs"].map(|store| format!("absent({})", of(it, store))));
    counts.chain(facts).map(|query| json!({"expr": query, "eval_time": "30s", "exp_samples": []})).collect()
}

#[test(busy)]
fn the_dashboard_of_redis_exporter_shows_what_it_shows_of_redis() {
    let (Some(program), Some(promtool)) = (installed("prometheus-redis-exporter"), installed("promtool"))
    else {
        return;
    };
    let Some(redis) = Redis::start(&["--maxmemory-policy", "volatile-ttl"]) else { return };
    let (mut cluster, port, large) = (Cluster::new(5, 3), Port::any(), "v".repeat(20_000));
    let limits = format!("--max-bytes {BOUND_BYTES} --when-full evict-expiring");
    keyspace(&cluster, &format!("create redis-0 --strong --durability os {limits}"));
    let _exporter = Process::start(&program, &["-web.listen-address", &port.addr(), "-redis.addr", ""]);
    wait_until("the exporter", || TcpStream::connect(port.addr()).ok());
    // The exporter asks a node that no client uses.
    let stores = [("ours", addr_of(&mut cluster.nodes[4])), ("theirs", redis.port.addr())];
    let mut clients =
        [[0, 1, 2].map(|at| Client::of(&mut cluster.nodes[at])), [(); 3].map(|()| redis.client())];
    let before: BTreeMap<_, _> = stores.iter().flat_map(|store| scrape(&port, store)).collect();

    clients.iter_mut().for_each(|clients| write_and_read(clients, &large));
    let used: u64 = info(&mut clients[1][0], "memory", "used_memory").parse().unwrap();
    assert_eq!(clients[1][0].ask(&format!("CONFIG SET maxmemory {}", used + BOUND_BYTES)), "OK");
    clients.iter_mut().for_each(|clients| evict_and_block(clients, &large));

    // Prometheus gets the two scrapes as if they were 30 seconds apart.
    let series = stores.iter().flat_map(|store| scrape(&port, store)).map(|(series, after)| {
        json!({"values": format!("{} {after}", before.get(&series).map_or("0", |it| it)), "series": series})
    });
    let test =
        json!({"interval": "30s", "input_series": Vec::from_iter(series), "promql_expr_test": faults()});
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({"evaluation_interval": "30s", "tests": [test]}).to_string()).unwrap();
    let told = Command::new(promtool).args(["test", "rules"]).arg(file.path()).output().unwrap();
    assert!(told.status.success(), "{}", String::from_utf8_lossy(&[told.stdout, told.stderr].concat()));
    for [_, client, _] in &mut clients {
        let text = client.run("INFO").text();
        FIELDS.split(' ').for_each(|field| assert!(text.contains(&format!("\n{field}:")), "{field}"));
    }
}

#[test]
fn what_gtstore_does_not_measure_is_refused_with_the_way_that_works() {
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("SET k v"), "OK");
    for (command, way) in [
        ("OBJECT IDLETIME k", "--when-full evict"),
        ("OBJECT FREQ k", "hot keys"),
        ("CONFIG SET latency-monitor-threshold 100", "SLOWLOG GET"),
        ("LATENCY GRAPH command", "SLOWLOG GET"),
        ("MEMORY PURGE", "MEMORY DOCTOR"),
        ("BGSAVE", "gtstore backup create"),
    ] {
        let reply = client.ask(command);
        assert!(reply.starts_with("-ERR") && reply.contains(way), "{command}: {reply}");
    }
    assert_eq!(client.ask("CONFIG GET appendfsync"), r#"["appendfsync", "always"]"#);
    assert_eq!(client.ask("CONFIG SET maxmemory 0"), "OK");
    let maxclients = info(&mut client, "clients", "maxclients");
    assert!(maxclients != "0" && client.ask("CONFIG GET maxclients").contains(&maxclients));
    assert!(client.ask("LATENCY HISTOGRAM set").starts_with(r#"["set", ["calls", 1, "histogram_usec", ["#));
    let stats = client.ask("MEMORY STATS");
    assert!(
        [r#""keys.count", 1,"#, "dataset.percentage", "peak.percentage"].iter().all(|it| stats.contains(it))
    );
    assert!(client.ask("MEMORY DOCTOR").contains("will refuse writes at"));
}
