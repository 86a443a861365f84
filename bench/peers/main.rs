//! Compares GTStore with other [`stores`], with the bare messages of a quorum ([`floor`]), or with other [`releases`].
//! Strong keyspaces have their own comparison, [`strong`].
//!
//! `cargo bench --bench peers [-- --help]`. The compared servers run at once on loopback and are loaded in turn
//! ([`rounds`]), so that other work on the machine affects them equally. The meaningful result is the ratio of total
//! server CPU time per operation. Absolute numbers depend on the machine and its load.
//!
//! All have the same client, [`driver`], which speaks [`native`] with GTStore and [`protocols`] with the others.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::indexing_slicing,
    reason = "a bench reports, and may give up"
)]

mod cluster;
mod driver;
mod floor;
mod native;
mod protocols;
mod releases;
mod rounds;
mod servers;
mod stores;
mod strong;

use getopts::Options;
use gtstore_server::args::{Program, of_process, value};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// The argument with which this program starts itself as a node of the floor.
const FLOOR_NODE: &str = "--floor-node";

/// The parsed command line.
struct Settings {
    /// The directory of GTStore's programs: `$GTSTORE_BIN` if set, otherwise this build's.
    bin: PathBuf,
    against: Option<PathBuf>,
    conns: usize,
    pipelines: Vec<usize>,
    keys: u32,
    rounds: usize,
    duration: Duration,
    transfer_kib: u64,
    only: Filter,
    work: Filter,
    is_headline: bool,
    is_strong: bool,
    out: PathBuf,
}

/// A comma-separated list. It selects the names that contain one of its words, or all names if it is empty.
struct Filter(String);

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
        .optopt("", "against", "compare with the GTStore programs in DIR, not with other stores", "DIR")
        .optflag("", "strong", "a strong keyspace beside etcd, and its counter beside Redis")
        .optflag("", "headline", "only five comparisons: the floor at 1 in flight, Redis at 16")
        .optopt(
            "",
            "only",
            "stores beside GTStore: direct, floor, redis-replicas, redis-wait, redis-alone, memcached, \
             etcd. With --against, conditions: up, dead, joining. With --strong: direct, eventual, \
             etcd-all, etcd-leader",
            "NAME[,...]",
        )
        .optopt(
            "",
            "work",
            "put, synced, get. With --against: plain, lifetime, context, siblings, 8kib, delete. \
             With --strong: put, get, txn2, txn8 (txn for both), counter",
            "NAME[,...]",
        )
        .optopt("", "rounds", "turns of each row; medians are reported (9; with --strong 7)", "N")
        .optopt("", "seconds", "length of a turn (1). With --against a turn writes half of the keys", "S")
        .optopt("c", "conns", "connections (50)", "C")
        .optopt("p", "pipelines", "requests in flight on each (1,16; with --against 16)", "P[,...]")
        .optopt("", "keys", "keys to choose from (100000)", "K")
        .optopt("", "transfer-kib", "KiB a second that each node sends to a joining one (48)", "N")
        .optopt("", "out", "where the table is saved (target/peers.md)", "FILE");
    Program {
        name: "peers",
        summary: "GTStore beside Redis, etcd, memcached and the bare cost of its messages, or another release.\n\n\
                  What is not installed is left out. On Debian and its like:\n    \
                  apt-get install redis-server etcd-server memcached\n\
                  (their services are not needed: systemctl disable --now redis-server etcd memcached)",
        examples: &[
            ("cargo bench --bench peers", "everything, some ten minutes"),
            (
                "GTSTORE_BIN=target/optimized cargo bench --bench peers",
                "of the programs that tools/release.sh makes",
            ),
            ("cargo bench --bench peers -- --only floor,redis --work get", "gets beside the floor and Redis"),
            ("cargo bench --bench peers -- --strong", "strong keyspaces, some seven minutes"),
            ("cargo bench --bench peers -- --against ../old/target/release", "beside another release"),
        ],
        options,
    }
}

impl Settings {
    fn new(matches: &getopts::Matches) -> Result<Self, String> {
        if ["against", "headline"].iter().any(|name| matches.opt_present(name))
            && matches.opt_present("strong")
        {
            return Err("--strong goes with neither --against nor --headline".to_owned());
        }
        let against = matches.opt_str("against").map(PathBuf::from);
        let usual = if against.is_some() { "16" } else { "1,16" };
        let pipelines = matches.opt_str("pipelines").unwrap_or_else(|| usual.to_owned());
        let pipelines: Result<Vec<usize>, _> = pipelines.split(',').map(str::parse).collect();
        let filter = |name| Filter(matches.opt_str(name).unwrap_or_default().to_lowercase());
        let built = Path::new(env!("CARGO_BIN_EXE_gtstore")).with_file_name("");
        let settings = Self {
            bin: std::env::var_os("GTSTORE_BIN").map_or(built, PathBuf::from),
            against,
            conns: value(matches, "conns", 50)?,
            pipelines: pipelines.map_err(|_| "--pipelines takes numbers, as 1,16")?,
            keys: value(matches, "keys", 100_000)?,
            rounds: value(matches, "rounds", if matches.opt_present("strong") { 7 } else { 9 })?,
            duration: Duration::try_from_secs_f64(value(matches, "seconds", 1.0)?)
                .map_err(|_| "--seconds takes a number")?,
            transfer_kib: value(matches, "transfer-kib", 48)?,
            only: filter("only"),
            work: filter("work"),
            is_headline: matches.opt_present("headline"),
            is_strong: matches.opt_present("strong"),
            out: matches.opt_str("out").map_or_else(|| PathBuf::from("target/peers.md"), PathBuf::from),
        };
        let is_some =
            settings.rounds > 0 && settings.keys > 0 && settings.conns > 0 && settings.transfer_kib > 0;
        let is_some = is_some && !settings.pipelines.contains(&0) && !settings.duration.is_zero();
        if is_some { Ok(settings) } else { Err("nothing can be measured with 0".to_owned()) }
    }
}

impl Filter {
    fn has(&self, name: &str) -> bool {
        self.0.split(',').any(|word| name.contains(word))
    }

    /// Fails if a word selects none of `names`.
    fn check(&self, names: &[&str]) -> Result<(), String> {
        let unknown = self.0.split(',').find(|word| !names.iter().any(|name| name.contains(word)));
        unknown.map_or(Ok(()), |word| Err(format!("'{word}' is none of {}", names.join(", "))))
    }
}

fn run(settings: &Settings) -> Result<(), String> {
    let text = match &settings.against {
        Some(other) => releases::compare(settings, other)?,
        None if settings.is_strong => strong::compare(settings)?,
        None => stores::compare(settings)?,
    };
    let above = settings.out.parent().map_or(Ok(()), std::fs::create_dir_all);
    above
        .and_then(|()| std::fs::write(&settings.out, text))
        .map_err(|error| format!("{}: {error}", settings.out.display()))
}
