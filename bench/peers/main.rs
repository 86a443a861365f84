//! Compares GTStore with other stores, and with the bare messages of a quorum ([`floor`]).
//!
//! `cargo bench --bench peers [-- --help]`. All servers run at once on loopback and are loaded in turn in every round,
//! so that other work on the machine affects them equally. The meaningful result is the ratio of total server CPU time
//! per operation. Absolute numbers depend on the machine and its load.
//!
//! The peers' clients are [`driver`] with [`protocols`], GTStore's is `gtstore-load`.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::indexing_slicing,
    reason = "a bench reports, and may give up"
)]

mod driver;
mod floor;
mod protocols;
mod servers;

use driver::{Load, Outcome, Protocol, drive};
use getopts::Options;
use gtstore::shell::args::{Program, of_process, value};
use protocols::{Bare, Etcd, Memcached, Redis};
use servers::Servers;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

/// The argument with which this program starts itself as a node of the floor.
const FLOOR_NODE: &str = "--floor-node";

/// A kind of server that can be measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Floor { sync: bool },
    GtStore,
    Redis { replicas: usize, fsync: bool },
    Memcached,
    Etcd,
}

/// The client that loads a server.
#[derive(Clone, Copy, Debug)]
enum Client {
    Own(fn() -> Box<dyn Protocol>),
    /// `gtstore-load` on this keyspace, with connections spread over all nodes, which forward requests.
    GtStore(&'static str),
    /// `gtstore-load` with direct routing: one connection per node, and requests sent straight to an owner.
    Direct(&'static str),
}

/// Comparable configurations: the same work with roughly the same guarantee.
struct Group {
    title: &'static str,
    is_put: bool,
    rows: &'static [(&'static str, Kind, Client)],
}

const FLOOR: Client = Client::Own(|| Box::new(Bare));
const REDIS: Client = Client::Own(|| Box::new(Redis { wait: false }));
const REDIS_WAIT: Client = Client::Own(|| Box::new(Redis { wait: true }));
const MEMCACHED: Client = Client::Own(|| Box::new(Memcached));
const ETCD: Client = Client::Own(|| Box::new(Etcd::default()));
const REDIS_ALONE: Kind = Kind::Redis { replicas: 0, fsync: false };
const REDIS_OF_THREE: Kind = Kind::Redis { replicas: 2, fsync: false };
const REDIS_SYNCED: Kind = Kind::Redis { replicas: 2, fsync: true };

/// GTStore comes first: the others are reported as ratios to it.
const GROUPS: [Group; 3] = [
    Group {
        title: "put, in the page cache of two of three",
        is_put: true,
        rows: &[
            ("GTStore, os", Kind::GtStore, Client::GtStore("os")),
            ("GTStore, os, direct", Kind::GtStore, Client::Direct("os")),
            ("the floor", Kind::Floor { sync: false }, FLOOR),
            ("Redis, 2 replicas", REDIS_OF_THREE, REDIS),
            ("Redis, 2 replicas, WAIT 1", REDIS_OF_THREE, REDIS_WAIT),
            ("Redis alone", REDIS_ALONE, REDIS),
            ("memcached alone", Kind::Memcached, MEMCACHED),
        ],
    },
    Group {
        title: "put, synced by two of three",
        is_put: true,
        rows: &[
            ("GTStore, sync", Kind::GtStore, Client::GtStore("sync")),
            ("GTStore, sync, direct", Kind::GtStore, Client::Direct("sync")),
            ("the floor, synced", Kind::Floor { sync: true }, FLOOR),
            ("Redis, 2 replicas, fsync always", REDIS_SYNCED, REDIS),
            ("Redis, the same, WAIT 1", REDIS_SYNCED, REDIS_WAIT),
            ("etcd, 3 members", Kind::Etcd, ETCD),
        ],
    },
    Group {
        title: "get",
        is_put: false,
        rows: &[
            ("GTStore, of two of three", Kind::GtStore, Client::GtStore("os")),
            ("GTStore, the same, direct", Kind::GtStore, Client::Direct("os")),
            ("the floor, of two of three", Kind::Floor { sync: false }, FLOOR),
            ("Redis alone", REDIS_ALONE, REDIS),
            ("memcached alone", Kind::Memcached, MEMCACHED),
            ("etcd, 3 members", Kind::Etcd, ETCD),
        ],
    },
];

/// One run of one row.
#[derive(Clone, Copy, Debug)]
struct Sample {
    outcome: Outcome,
    cpu_us: f64,
}

struct Settings {
    conns: usize,
    pipelines: Vec<usize>,
    keys: u64,
    rounds: usize,
    duration: Duration,
    only: String,
    out: PathBuf,
}

fn main() -> ExitCode {
    let mut args = of_process();
    if args.first().is_some_and(|arg| arg == FLOOR_NODE) {
        return match floor::run(args.get(1).map(Path::new)) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(&error.to_string()),
        };
    }
    // Cargo passes this flag to every bench.
    args.retain(|arg| arg != "--bench");
    let mut program = program();
    let settings = match program.parse(&args).map(|matches| Settings::new(&matches)) {
        Ok(Ok(settings)) => settings,
        Ok(Err(what)) => return program.usage_error(&what),
        Err(code) => return code,
    };
    match run(&settings) {
        Ok(()) => ExitCode::SUCCESS,
        Err(what) => fail(&what),
    }
}

fn fail(what: &str) -> ExitCode {
    eprintln!("peers: {what}");
    ExitCode::FAILURE
}

fn program() -> Program {
    let mut options = Options::new();
    options
        .optopt("", "rounds", "how often each is measured; medians are told (5)", "N")
        .optopt("", "seconds", "how long each time (2)", "S")
        .optopt("c", "conns", "connections (50)", "C")
        .optopt("p", "pipelines", "requests in flight on each, one after the other (1,16)", "P[,...]")
        .optopt("", "keys", "keys to choose from (100000)", "K")
        .optopt("", "only", "only servers whose name has this in it, and GTStore", "TEXT")
        .optopt("", "out", "where the table is saved (target/peers.md)", "FILE");
    Program {
        name: "peers",
        summary: "GTStore beside Redis, etcd, memcached and the bare cost of its messages.\n\n\
                  What is not installed is left out. On Debian and its like:\n    \
                  apt-get install redis-server etcd-server memcached\n\
                  (their services are not needed: systemctl disable --now redis-server etcd memcached)",
        examples: &[
            ("cargo bench --bench peers", "everything, some ten minutes"),
            (
                "GTSTORE_BIN=target/optimized cargo bench --bench peers",
                "of the programs that tools/release.sh makes",
            ),
            ("cargo bench --bench peers -- --only floor --rounds 9", "beside the floor alone"),
        ],
        options,
    }
}

impl Settings {
    fn new(matches: &getopts::Matches) -> Result<Self, String> {
        let pipelines = matches.opt_str("pipelines").unwrap_or_else(|| "1,16".to_owned());
        let pipelines: Result<Vec<usize>, _> = pipelines.split(',').map(str::parse).collect();
        let settings = Self {
            conns: value(matches, "conns", 50)?,
            pipelines: pipelines.map_err(|_| "--pipelines takes numbers, as 1,16")?,
            keys: value(matches, "keys", 100_000)?,
            rounds: value(matches, "rounds", 5)?,
            duration: Duration::try_from_secs_f64(value(matches, "seconds", 2.0)?)
                .map_err(|_| "--seconds takes a number")?,
            only: matches.opt_str("only").unwrap_or_default().to_lowercase(),
            out: matches.opt_str("out").map_or_else(|| PathBuf::from("target/peers.md"), PathBuf::from),
        };
        let is_some = settings.rounds > 0 && settings.keys > 0 && settings.conns > 0;
        let is_some = is_some && !settings.pipelines.contains(&0) && !settings.duration.is_zero();
        if is_some { Ok(settings) } else { Err("nothing can be measured with 0".to_owned()) }
    }
}

fn run(settings: &Settings) -> Result<(), String> {
    let dir = tempfile::tempdir().map_err(|error| format!("no temporary directory: {error}"))?;
    let is_wanted = |name: &str| name.starts_with("GTStore") || name.to_lowercase().contains(&settings.only);
    let mut running: Vec<(Kind, Option<Servers>)> = Vec::new();
    for (name, kind, _) in GROUPS.iter().flat_map(|group| group.rows).filter(|row| is_wanted(row.0)) {
        if running.iter().all(|(started, _)| started != kind) {
            let started = start(*kind, dir.path());
            if let Err(why) = &started {
                eprintln!("{name} is left out: {why}");
            }
            running.push((*kind, started.ok()));
        }
    }
    let server = |kind: Kind| running.iter().find(|(of, _)| *of == kind)?.1.as_ref();
    let mut text = String::new();
    for pipeline in &settings.pipelines {
        for group in &GROUPS {
            let rows = group.rows.iter().filter(|row| is_wanted(row.0));
            let rows: Vec<_> = rows.filter_map(|row| Some((row.0, server(row.1)?, row.2))).collect();
            let (is_put, keys, conns) = (group.is_put, settings.keys, settings.conns);
            let load = Load { is_put, conns, pipeline: *pipeline, keys, duration: settings.duration };
            let mut samples = vec![Vec::new(); rows.len()];
            for round in 0..settings.rounds {
                for at in 0..rows.len() {
                    // Reverse every other round, so that no row always follows the same one.
                    let at = if round % 2 == 0 { at } else { rows.len() - 1 - at };
                    samples[at].push(measure(rows[at].1, rows[at].2, &load)?);
                }
            }
            let names: Vec<_> = rows.iter().map(|row| row.0).collect();
            let table = table(group.title, &load, &names, &samples);
            println!("{table}");
            text.push_str(&table);
            text.push('\n');
        }
    }
    let above = settings.out.parent().map_or(Ok(()), std::fs::create_dir_all);
    above
        .and_then(|()| std::fs::write(&settings.out, text))
        .map_err(|error| format!("{}: {error}", settings.out.display()))
}

/// The path of a GTStore program: in `$GTSTORE_BIN` if set, otherwise from this build.
fn own(name: &str) -> PathBuf {
    let built = match name {
        "gtstore" => env!("CARGO_BIN_EXE_gtstore"),
        _ => env!("CARGO_BIN_EXE_gtstore-load"),
    };
    std::env::var_os("GTSTORE_BIN").map_or_else(|| built.into(), |dir| Path::new(&dir).join(name))
}

fn start(kind: Kind, dir: &Path) -> Result<Servers, String> {
    match kind {
        Kind::Floor { sync } => Servers::floor(dir, sync),
        Kind::GtStore => Servers::gtstore(dir),
        Kind::Redis { replicas, fsync } => Servers::redis(dir, replicas, fsync),
        Kind::Memcached => Servers::memcached(),
        Kind::Etcd => Servers::etcd(dir),
    }
}

fn measure(servers: &Servers, client: Client, load: &Load) -> Result<Sample, String> {
    let before = servers.cpu_us();
    let outcome = match client {
        Client::Own(protocol) => drive(&servers.contacts, protocol, load)?,
        Client::GtStore(keyspace) => drive_gtstore(servers, keyspace, "forwarder", load)?,
        Client::Direct(keyspace) => drive_gtstore(servers, keyspace, "direct", load)?,
    };
    let cpu_us = (servers.cpu_us() - before) as f64 / outcome.operations.max(1) as f64;
    Ok(Sample { outcome, cpu_us })
}

fn drive_gtstore(servers: &Servers, keyspace: &str, routing: &str, load: &Load) -> Result<Outcome, String> {
    let mut command = Command::new(own("gtstore-load"));
    command.args(["--manager", &servers.manager, "-k", keyspace, "--routing", routing, "-o", "json"]);
    command.args(["--ratio", if load.is_put { "0" } else { "1" }]);
    command.args(["--conns", &load.conns.to_string(), "--pipeline", &load.pipeline.to_string()]);
    command.args(["--keys", &load.keys.to_string(), "--key-prefix", "load:123456"]);
    command.args(["--duration", &load.duration.as_secs_f64().to_string()]);
    let output = command.output().map_err(|error| format!("gtstore-load: {error}"))?;
    let told: serde_json::Value = serde_json::from_slice(&output.stdout)
        .map_err(|_| format!("gtstore-load: {}", String::from_utf8_lossy(&output.stderr)))?;
    let times = &told[if load.is_put { "put" } else { "get" }];
    let number = |value: &serde_json::Value| value.as_f64().ok_or("gtstore-load speaks otherwise");
    Ok(Outcome {
        operations: number(&told["operations"])? as u64,
        per_second: number(&told["ops_per_second"])?,
        p50_us: number(&times["p50_us"])?,
        p99_us: number(&times["p99_us"])?,
    })
}

/// Formats each row's medians, and the median ratio of the first row's CPU time to that row's.
fn table(title: &str, load: &Load, names: &[&str], samples: &[Vec<Sample>]) -> String {
    let mut text = format!(
        "{title}: {} connections x {}, {} keys of {} bytes, values of {}\n\n",
        load.conns,
        load.pipeline,
        load.keys,
        floor::KEY_BYTES,
        floor::VALUE_BYTES
    );
    let head = ["", "ops/s", "p50 us", "p99 us", "CPU us/op", "GTStore takes"];
    let line = |cells: [String; 6]| {
        let [name, rest @ ..] = cells;
        rest.iter().fold(format!("| {name:<32} |"), |line, cell| format!("{line} {cell:>13} |"))
    };
    let _ = writeln!(text, "{}", line(head.map(str::to_owned)));
    let _ = writeln!(text, "|:{:-<32}-|{}", "", format!("-{:->13}:|", "").repeat(5));
    for (name, own) in names.iter().zip(samples) {
        let of = |figure: fn(&Sample) -> f64| median(own.iter().map(figure).collect());
        let ratio = samples[0].iter().zip(own).map(|(ours, theirs)| ours.cpu_us / theirs.cpu_us).collect();
        let cells = [
            (*name).to_owned(),
            format!("{:.0}", of(|sample| sample.outcome.per_second)),
            format!("{:.0}", of(|sample| sample.outcome.p50_us)),
            format!("{:.0}", of(|sample| sample.outcome.p99_us)),
            format!("{:.2}", of(|sample| sample.cpu_us)),
            format!("{:.2} x", median(ratio)),
        ];
        let _ = writeln!(text, "{}", line(cells));
    }
    text
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or_default()
}
