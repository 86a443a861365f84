//! INFO. The sections that health checks ask for are answered by this node alone, and the others from the
//! [figures] of all nodes.
//!
//! A field about something that GTStore never does, such as forking, is 0. A field that Redis measures and GTStore does
//! not is left out.

use super::memory::{self, Memory};
use super::statistics;
use super::words::is;
use crate::redis::session::figures::{self, TOPICS, Totals};
use crate::redis::session::sentinel;
use crate::redis::session::state::Context;
use bytes::Bytes;
use gtstore_node::KeyCount;
use gtstore_protocol::types::KeyspaceId;
use gtstore_values::REDIS_VERSION;
use gtstore_values::reply::Reply;

type Lines = Vec<String>;

/// How a section gets its lines.
#[derive(Clone, Copy)]
enum Source {
    Node(fn(&Context<'_>) -> Lines),
    Cluster(fn(&Context<'_>, &Totals) -> Lines),
}

/// Each section's title, whether it is shown by default, and its lines.
type Section = (&'static str, bool, Source);

const SECTIONS: &[Section] = &[
    ("Server", true, Source::Node(server)),
    ("Clients", true, Source::Cluster(clients)),
    ("Memory", true, Source::Cluster(memory)),
    ("Persistence", true, Source::Cluster(persistence)),
    ("Stats", true, Source::Cluster(stats)),
    ("Replication", true, Source::Node(replication)),
    ("CPU", true, Source::Cluster(cpu)),
    ("Modules", true, Source::Node(|_| Vec::new())),
    ("Commandstats", false, Source::Cluster(|_, totals| statistics::commands(&totals.counters))),
    ("Errorstats", true, Source::Cluster(|_, totals| statistics::errors(&totals.counters))),
    ("Latencystats", false, Source::Cluster(|_, totals| statistics::latencies(&totals.counters))),
    // Cluster clients require `cluster_enabled:1`. Other clients look at the field `redis_mode` instead, which never
    // says `cluster`.
    (
        "Cluster",
        true,
        Source::Node(|cx| vec![line("cluster_enabled", u8::from(cx.shared.options.is_cluster))]),
    ),
    ("Keyspace", true, Source::Cluster(keyspace)),
];

/// The sections of the sentinel's own port, which describe only its node. Some clients recognise a sentinel by the last
/// one.
const SENTINEL_SECTIONS: &[Section] = &[
    ("Server", true, Source::Node(server)),
    ("Clients", true, Source::Cluster(clients)),
    ("Stats", true, Source::Cluster(stats)),
    ("Sentinel", true, Source::Node(sentinel::info)),
];

/// `INFO [section...]`.
pub(super) fn info(cx: &mut Context<'_>, args: &[Bytes]) -> Reply {
    let has = |name: &str| args.iter().any(|word| is(word, name));
    let (wants_all, wants_usual) = (has("all") || has("everything"), args.is_empty() || has("default"));
    let all = if cx.session.is_sentinel { SENTINEL_SECTIONS } else { SECTIONS };
    let is_meant = |(title, is_usual, _): &Section| wants_all || (wants_usual && *is_usual) || has(title);
    let meant: Vec<Section> = all.iter().copied().filter(is_meant).collect();
    if meant.iter().all(|section| matches!(section.2, Source::Node(_))) {
        return text(cx, &meant, &Totals::default());
    }
    if cx.session.is_sentinel {
        let totals = figures::local(cx);
        return text(cx, &meant, &totals);
    }
    let counts_keys = meant.iter().any(|section| section.0 == "Keyspace");
    figures::gather(cx, counts_keys, move |cx, totals| text(cx, &meant, totals))
}

fn text(cx: &Context<'_>, sections: &[Section], totals: &Totals) -> Reply {
    let sections = sections.iter().map(|(title, _, source)| {
        let lines = match source {
            Source::Node(lines) => lines(cx),
            Source::Cluster(lines) => lines(cx, totals),
        };
        lines.iter().fold(format!("# {title}\r\n"), |text, line| text + line + "\r\n")
    });
    Reply::Text(sections.collect::<Vec<_>>().join("\r\n"))
}

fn line(name: &str, value: impl std::fmt::Display) -> String {
    format!("{name}:{value}")
}

/// A line for each of these names, which are separated by spaces.
fn lines(names: &str, value: impl Fn(&str) -> u64) -> Lines {
    names.split(' ').map(|name| line(name, value(name))).collect()
}

fn uptime_seconds(cx: &Context<'_>) -> u64 {
    cx.now.mono.micros_since(cx.shared.started) / 1_000_000
}

fn server(cx: &Context<'_>) -> Lines {
    let (options, seconds) = (&cx.shared.options, uptime_seconds(cx));
    vec![
        line("redis_version", REDIS_VERSION),
        line("redis_git_sha1", "00000000"),
        line("redis_git_dirty", 0),
        line("redis_build_id", "gtstore"),
        line("gtstore_version", env!("CARGO_PKG_VERSION")),
        line("gtstore_node", cx.host.id()),
        line("redis_mode", cx.session.mode()),
        line("os", if cfg!(target_os = "linux") { "Linux" } else { std::env::consts::OS }),
        line("arch_bits", usize::BITS),
        line("multiplexing_api", if cfg!(target_os = "linux") { "epoll" } else { "kqueue" }),
        line("process_id", options.pid),
        format!("run_id:{:040x}", options.run_id),
        line("tcp_port", cx.session.local.port()),
        format!("server_time_usec:{}000", cx.now.wall.0),
        line("uptime_in_seconds", seconds),
        line("uptime_in_days", seconds / 86_400),
        // The sweep for expired keys comes by once a second.
        line("hz", 1),
        line("lru_clock", cx.now.wall.0 / 1000 % (1 << 24)),
        line("config_file", ""),
    ]
}

fn clients(cx: &Context<'_>, totals: &Totals) -> Lines {
    // The figures of a sentinel are taken while its session runs, and so is not among the others.
    let connected = totals.sum("connected_clients") + u64::from(cx.session.is_sentinel);
    [
        vec![line("connected_clients", connected), line("maxclients", cx.shared.figures.traffic.clients_max)],
        lines("client_recent_max_input_buffer client_recent_max_output_buffer", |name| totals.most(name)),
        lines("blocked_clients tracking_clients pubsub_clients watching_clients", |name| totals.sum(name)),
    ]
    .concat()
}

fn memory(cx: &Context<'_>, totals: &Totals) -> Lines {
    let Memory { shown, policy, fullest, .. } = &Memory::of(cx, totals);
    let sized = |name: &str, bytes| [line(name, bytes), format!("{name}_human:{}", memory::human(bytes))];
    let percent =
        |name, part: u64, whole: u64| format!("{name}:{:.2}%", 100.0 * part as f64 / whole.max(1) as f64);
    let mut lines = [
        sized("used_memory", shown.used),
        sized("used_memory_rss", fullest.resident),
        sized("used_memory_peak", shown.peak),
        sized("total_system_memory", fullest.budget),
        sized("maxmemory", shown.max),
    ]
    .concat();
    lines.extend([
        line("maxmemory_policy", policy),
        percent("used_memory_peak_perc", shown.used, shown.peak),
        line("used_memory_overhead", shown.used.saturating_sub(shown.keys)),
        line("used_memory_dataset", shown.keys),
        percent("used_memory_dataset_perc", shown.keys, shown.used),
        format!("mem_fragmentation_ratio:{:.2}", fullest.fragmentation()),
        line("mem_allocator", "libc"),
        line("active_defrag_running", 0),
        line("gtstore_fullest_node", fullest.node),
        line("gtstore_node_used_memory", fullest.usage.used),
        line("gtstore_node_maxmemory", fullest.usage.max),
        line("gtstore_node_cached_values", fullest.cache),
        line("gtstore_memory_stage", memory::stage(totals.most("memory.stage")).name()),
        line("gtstore_disk_stage", memory::stage(totals.most("disk.stage")).name()),
    ]);
    lines
}

fn persistence(cx: &Context<'_>, totals: &Totals) -> Lines {
    // Redis too gives the time of its start until it has saved.
    let saved = match totals.most("backup.at_ms") {
        0 => cx.shared.figures.started_ms / 1000,
        ms => ms / 1000,
    };
    let is_disk_full = memory::stage(totals.most("disk.stage")).refuses_puts();
    vec![
        line("loading", 0),
        line("rdb_changes_since_last_save", statistics::calls(&totals.counters).1),
        line("rdb_bgsave_in_progress", totals.most("backup.runs")),
        line("rdb_last_save_time", saved),
        line("rdb_last_bgsave_status", "ok"),
        line("rdb_last_bgsave_time_sec", -1),
        line("rdb_current_bgsave_time_sec", -1),
        line("aof_enabled", 1),
        line("aof_rewrite_in_progress", 0),
        line("aof_rewrite_scheduled", 0),
        line("aof_last_rewrite_time_sec", -1),
        line("aof_current_rewrite_time_sec", -1),
        line("aof_last_bgrewrite_status", "ok"),
        line("aof_last_write_status", if is_disk_full { "err" } else { "ok" }),
        line("aof_current_size", totals.most("log.bytes")),
    ]
}

fn stats(cx: &Context<'_>, totals: &Totals) -> Lines {
    let (counter, sum) = (|name: &str| totals.counter(name), |name: &str| totals.sum(name));
    let kbps = |name, gauge| format!("{name}:{:.2}", totals.sum(gauge) as f64 / 1024.0);
    let members = cx.host.table().map_or(1, |table| table.present().count());
    [
        lines("total_connections_received", counter),
        lines("total_commands_processed", |_| statistics::calls(&totals.counters).0),
        lines("instantaneous_ops_per_sec", sum),
        lines("total_net_input_bytes total_net_output_bytes", counter),
        vec![
            kbps("instantaneous_input_kbps", "net.input_rate"),
            kbps("instantaneous_output_kbps", "net.output_rate"),
        ],
        lines("rejected_connections expired_keys evicted_keys keyspace_hits keyspace_misses", counter),
        TOPICS.map(|(field, _)| line(field, totals.channels(field))).into(),
        lines("sync_full sync_partial_ok sync_partial_err latest_fork_usec migrate_cached_sockets", |_| 0),
        lines("tracking_total_keys", sum),
        lines("total_error_replies client_output_buffer_limit_disconnections", counter),
        vec![line("gtstore_nodes", members), line("gtstore_nodes_answering", totals.nodes.len())],
    ]
    .concat()
}

/// There is no line for each replica, because clients would send their reads there and expect the role `slave`.
/// Clients pass `connected_slaves` to WAIT, so it counts only the replicas that every acknowledged write has.
fn replication(cx: &Context<'_>) -> Lines {
    let (up, copies) = fewest_copies(cx).unwrap_or((0, 0));
    let cluster = cx.host.table().map_or(0, |table| table.cluster_id.0);
    let write_quorum =
        cx.host.table().map_or(1, |table| table.write_quorum_of(cx.session.choices.database.keyspace()));
    [
        vec![line("role", "master"), line("connected_slaves", up.min(write_quorum.into()).saturating_sub(1))],
        vec![
            line("gtstore_copies", copies),
            line("gtstore_copies_up", up),
            format!("master_replid:{cluster:040x}"),
        ],
        lines("master_repl_offset repl_backlog_active repl_backlog_size", |_| 0),
        lines("repl_backlog_first_byte_offset repl_backlog_histlen", |_| 0),
    ]
    .concat()
}

/// For the keys that are worst off in any database: how many copies this node reaches, and how many they should have.
/// Before there is a database, the keyspace `default` stands in.
fn fewest_copies(cx: &Context<'_>) -> Option<(usize, u8)> {
    let table = cx.host.table()?;
    let selected = table.keyspace(cx.session.choices.database.keyspace()).map(|it| it.0);
    let mut keyspaces: Vec<_> = table.databases().map(|it| it.0).chain(selected).collect();
    keyspaces.extend(keyspaces.is_empty().then_some(KeyspaceId(0)));
    let of_shards = keyspaces.into_iter().flat_map(|id| {
        let sectors = table.sector_ids().take(if table.has_one_leader(id) { 1 } else { usize::MAX });
        sectors.map(move |sector| {
            let up = table.holders_of((id, sector)).filter(|&node| cx.host.link_to(node).is_some()).count();
            (up, table.copies_of(id).now)
        })
    });
    of_shards.min()
}

fn cpu(_: &Context<'_>, totals: &Totals) -> Lines {
    let seconds = |name, us: u64| format!("{name}:{:.6}", us as f64 / 1e6);
    vec![
        seconds("used_cpu_sys", totals.counter("cpu.system_us")),
        seconds("used_cpu_user", totals.counter("cpu.user_us")),
        seconds("used_cpu_sys_children", 0),
        seconds("used_cpu_user_children", 0),
    ]
}

fn keyspace(cx: &Context<'_>, totals: &Totals) -> Lines {
    let Some(table) = cx.host.table() else { return Vec::new() };
    let line = |(number, id): (u8, KeyspaceId)| {
        let KeyCount { keys, expiring, ttl_ms, .. } = totals.keys(id, table.sectors.len() as u64);
        let mean_ms = ttl_ms / expiring.max(1);
        (keys > 0).then(|| format!("db{number}:keys={keys},expires={expiring},avg_ttl={mean_ms}"))
    };
    table.numbered_databases().filter_map(line).collect()
}
