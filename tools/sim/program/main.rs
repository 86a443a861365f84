//! `gtstore-sim`: runs and replays simulated clusters by seed.

#![allow(clippy::print_stdout, reason = "a command line speaks to its user")]

mod cluster;
mod journal;
mod mutants;
mod scale;
mod scenarios;
mod shrink;
mod staleness;
mod sweep;

use getopts::{Matches, Options};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_server::args::{self, Program};
use gtstore_server::console::say;
use gtstore_sim::catches::name_of;
use gtstore_sim::{
    LeftOut, OPS, Settings, run_backups, run_caches, run_channels, run_erasure, run_flushes, run_large,
    run_mirror, run_prefixes, run_rights, run_users, run_waiters, run_watches,
};
use signal_hook::consts::SIGPIPE;
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// The parsed command line.
struct Asked {
    seeds: Range<u64>,
    ops: usize,
    nodes: Option<usize>,
    /// `Some(true)` gives every run a strong keyspace, and `Some(false)` none. With `None` the seed decides.
    strong: Option<bool>,
    /// `Some(true)` gives every run with a strong keyspace transactions, and `Some(false)` none. With `None` the seed
    /// decides.
    transactions: Option<bool>,
    upgrades: bool,
    planted: Planted,
    left_out: LeftOut,
    mutant: Option<String>,
    threads: usize,
    verbose: bool,
    keep_going: bool,
    /// Look for fewer faults with which a seed still fails.
    shrinks: bool,
    /// Print the event log's lines that contain this text.
    follow: Option<String>,
    /// Where the event log goes.
    log: Option<PathBuf>,
}

impl Asked {
    fn settings(&self, seed: u64, journal: bool) -> Settings {
        Settings {
            seed,
            ops: self.ops,
            nodes: self.nodes,
            strong: self.strong,
            transactions: self.transactions,
            upgrades: self.upgrades,
            planted: self.planted,
            left_out: self.left_out.clone(),
            journal,
        }
    }

    fn wants_journal(&self) -> bool {
        self.verbose && (self.follow.is_some() || self.log.is_some())
    }

    /// The command line with these options and the planted bug.
    fn command(&self, options: &str) -> String {
        let mutant = self.mutant.as_ref().map_or(String::new(), |name| format!(" --mutant {name}"));
        let nodes = self.nodes.map_or(String::new(), |count| format!(" --nodes {count}"));
        format!("gtstore-sim {options}{nodes}{mutant}")
    }
}

/// The exit code that shells report for SIGPIPE.
const NO_READER: i32 = 141;

fn main() -> ExitCode {
    // Exit silently instead of panicking when a reader such as `head` closes the pipe.
    let always = Arc::new(AtomicBool::new(true));
    if let Err(error) = signal_hook::flag::register_conditional_shutdown(SIGPIPE, NO_READER, always) {
        say(format_args!("gtstore-sim: signals cannot be handled: {error}"));
        return ExitCode::FAILURE;
    }
    gtstore_server::logging::start_unqueued("off");
    let mut program = program();
    let matches = match program.parse(&args::of_process()) {
        Ok(matches) => matches,
        Err(code) => return code,
    };
    match run(&matches) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(text) => program.usage_error(&text),
    }
}

/// The options that each choose another kind of run.
const MODES: [&str; 19] = [
    "crash",
    "redis",
    "flushes",
    "prefixes",
    "troubles",
    "erase",
    "backups",
    "watches",
    "mirrors",
    "channels",
    "large",
    "waiters",
    "caches",
    "managers",
    "users",
    "rights",
    "staleness",
    "scale",
    "upgrades",
];

/// Runs the requested mode, and returns whether it has passed. An `Err` is a usage error.
fn run(matches: &Matches) -> Result<bool, String> {
    let has = |flag| matches.opt_present(flag);
    if has("mutants") && !has("seeds") {
        Mutant::ALL.iter().for_each(|&mutant| println!("{}", name_of(mutant)));
        return Ok(true);
    }
    if let [one, other, ..] = MODES.into_iter().filter(|&mode| has(mode)).collect::<Vec<_>>()[..] {
        return Err(format!("--{one} and --{other} do not go together; run one after the other"));
    }
    Ok(match asked(matches)? {
        asked if has("mutants") => mutants::hunt(asked)?,
        asked if has("crash") => scenarios::crash(&asked),
        asked if has("redis") => scenarios::redis(&asked),
        asked if has("flushes") => scenarios::plain(&asked, "flushes", run_flushes),
        asked if has("prefixes") => scenarios::plain(&asked, "prefixes", run_prefixes),
        asked if has("troubles") => scenarios::troubles(&asked),
        asked if has("erase") => scenarios::plain(&asked, "erase", run_erasure),
        asked if has("backups") => scenarios::plain(&asked, "backups", run_backups),
        asked if has("watches") => scenarios::plain(&asked, "watches", run_watches),
        asked if has("mirrors") => scenarios::plain(&asked, "mirrors", run_mirror),
        asked if has("channels") => scenarios::plain(&asked, "channels", run_channels),
        asked if has("large") => scenarios::plain(&asked, "large", run_large),
        asked if has("waiters") => scenarios::plain(&asked, "waiters", run_waiters),
        asked if has("caches") => scenarios::plain(&asked, "caches", run_caches),
        asked if has("managers") => scenarios::managers(&asked),
        asked if has("users") => scenarios::plain(&asked, "users", run_users),
        asked if has("rights") => scenarios::plain(&asked, "rights", run_rights),
        asked if has("staleness") => staleness::sweep(&asked),
        asked if has("scale") => scale::run(&asked, &scale::sizes(matches)?),
        asked => cluster::sweep(&asked),
    })
}

fn program() -> Program {
    let mut options = Options::new();
    options.optopt("s", "seed", "replay one seed, and say all about it", "S");
    options.optopt("", "seeds", "sweep a range of seeds, the end left out", "A..B");
    options.optflag("", "strong", "give every run a strong keyspace (default: one seed in three)");
    options.optflag("", "eventual", "give no run a strong keyspace");
    options.optflag(
        "",
        "transactions",
        "give every run transactions (default: half of those with a strong keyspace)",
    );
    options.optflag("", "no-transactions", "give no run transactions");
    options.optflag("", "copies", "change N in mid-run; also with --redis, --backups, --watches or --erase");
    options.optflag(
        "",
        "placement",
        "gather and spread strong keyspaces in mid-run; also with those, or --copies",
    );
    options.optflag("", "redis", "run Redis commands under faults, and check their replies");
    options.optflag(
        "",
        "flushes",
        "strike each step of FLUSHDB with a fault, and write right after its reply",
    );
    options.optflag("", "prefixes", "list keys by prefix in sorted shards, between writes and under faults");
    options.optflag(
        "",
        "troubles",
        "run slow disks, far nodes, hot keys and clock steps, and demand answers",
    );
    options.optflag(
        "",
        "waiters",
        "block Redis clients, and check how soon and in which order they are served",
    );
    options.optflag("", "caches", "let Redis clients cache keys under faults, and look for stale values");
    options.optflag("", "large", "run deaths, rumours and wrong clocks where most peers have no link");
    options.optflag("", "erase", "erase keys under faults, and search the disks for them");
    options.optflag("", "upgrades", "take servers up a release and back under faults, and raise the level");
    options.optflag("", "backups", "take backups under faults, check them, and restore the last");
    options.optflag("", "watches", "watch keys under faults, and compare the events with the store");
    options.optflag(
        "",
        "mirrors",
        "mirror a keyspace under faults, check the copy after each write, and promote it",
    );
    options.optflag("", "channels", "publish and subscribe under faults, and look for gaps");
    options.optflag("", "managers", "change, kill, wipe and restore one, three and five managers");
    options.optflag("", "users", "add and drop users while the manager and the nodes crash");
    options.optflag("", "rights", "let users ask over all three protocols while their rights change");
    options.optflag("", "crash", "crash one storage engine, at every operation of its disk");
    options.optflag("", "staleness", "measure how soon reads see a write (default seeds 0..40)");
    options.optopt(
        "",
        "scale",
        "measure clusters of these sizes, at rest and while they change",
        "NODES,...",
    );
    options.optopt(
        "",
        "nodes",
        "nodes at the start of each run, 5 to 100 (default: drawn, up to 7)",
        "COUNT",
    );
    options.optopt("", "ops", "calls that clients make in each run (default 1000)", "COUNT");
    options.optopt("", "threads", "runs side by side (default: one per core)", "COUNT");
    options.optopt("", "mutant", "plant a bug, in a build with --features planted-bugs", "NAME");
    options.optflag(
        "",
        "mutants",
        "list the bugs that can be planted; with --seeds, the first that catches each",
    );
    options.optopt("", "log", "where the event log of a failing seed, or of --seed, goes", "FILE");
    options.optopt("", "follow", "with --seed: print what happens to a key, a write or a request", "TEXT");
    options.optopt("", "without", "leave out faults of these kinds", "KIND,...");
    options.optopt("", "faults", "leave out all faults but these, by their places", "PLACE,...");
    options.optflag("", "no-shrink", "do not look for fewer faults with which a seed still fails");
    options.optflag("k", "keep-going", "do not stop at the first seed that fails");
    Program {
        name: "gtstore-sim",
        summary: "runs simulated GTStore clusters: one seed, one run, the same every time.",
        examples: &[
            ("gtstore-sim --seeds 0..300", "300 runs; the first one that breaks a promise is told"),
            (
                "gtstore-sim --strong --seeds 0..300",
                "each run with a strong keyspace, checked for linearizability",
            ),
            (
                "gtstore-sim --transactions --seeds 0..300",
                "each run with transactions, checked for serializability",
            ),
            (
                "gtstore-sim --troubles --seeds 0..130",
                "ten runs of each trouble, through which requests must succeed",
            ),
            ("gtstore-sim --crash --seeds 0..60", "about 100,000 crashes of one engine"),
            ("gtstore-sim --mutants --seeds 0..200", "how soon each planted bug is caught"),
            ("gtstore-sim --staleness", "reads that see a write t after it, for each R and W; checked"),
            ("gtstore-sim --scale 30,300", "what is sent at rest, and for a join, a leave, a replacement"),
            ("gtstore-sim --seed 7", "one run again, with all there is to say about it"),
            ("gtstore-sim --seed 7 --follow key3", "each message about key3, and what was to come of it"),
        ],
        options,
    }
}

fn asked(matches: &Matches) -> Result<Asked, String> {
    let number = |name: &str, usual: u64| match matches.opt_str(name) {
        Some(text) => text.parse::<u64>().map_err(|_| format!("--{name} takes a number, not {text:?}")),
        None => Ok(usual),
    };
    // Reject zero, because an empty run would pass every check.
    let some = |name: &str, usual: u64| match number(name, usual)? {
        0 => Err(format!("--{name} takes a number from 1 on")),
        count => Ok(count),
    };
    let (seeds, verbose) = match (matches.opt_str("seed"), matches.opt_str("seeds")) {
        (Some(_), None) => {
            let seed = number("seed", 0)?;
            (seed..seed.saturating_add(1), true)
        }
        (None, Some(text)) => (parse_range(&text)?, false),
        (None, None) if matches.opt_present("staleness") => (staleness::SEEDS, false),
        (None, None) if matches.opt_present("scale") => (0..1, false),
        (None, None) | (Some(_), Some(_)) => return Err("give --seed S or --seeds A..B".to_owned()),
    };
    let offsets = [("copies", gtstore_sim::RESIZING_SEEDS), ("placement", gtstore_sim::PLACING_SEEDS)];
    let first: u64 = offsets.into_iter().filter(|(flag, _)| matches.opt_present(flag)).map(|it| it.1).sum();
    let seeds = seeds.start.saturating_add(first)..seeds.end.saturating_add(first);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = some("threads", cores as u64)?;
    let strong = match (matches.opt_present("strong"), matches.opt_present("eventual")) {
        (true, true) => return Err("give --strong or --eventual, not both".to_owned()),
        (strong, eventual) => (strong || eventual).then_some(strong),
    };
    let transactions = match (matches.opt_present("transactions"), matches.opt_present("no-transactions")) {
        (true, true) => return Err("give --transactions or --no-transactions, not both".to_owned()),
        (true, _) if strong == Some(false) => {
            return Err("give --transactions or --eventual, not both".to_owned());
        }
        (with, without) => (with || without).then_some(with),
    };
    let nodes = match number("nodes", 5)? {
        count @ 5..=100 => matches.opt_present("nodes").then_some(count as usize),
        _ => return Err("--nodes takes a number from 5 to 100".to_owned()),
    };
    Ok(Asked {
        nodes,
        strong: strong.or(transactions.filter(|&with| with)),
        transactions,
        seeds,
        ops: usize::try_from(some("ops", OPS as u64)?).map_err(|_| "too many --ops")?,
        upgrades: matches.opt_present("upgrades"),
        planted: planted(matches.opt_str("mutant"))?,
        left_out: shrink::left_out(matches)?,
        mutant: matches.opt_str("mutant"),
        threads: usize::try_from(threads.min(256)).unwrap_or(1),
        verbose,
        keep_going: matches.opt_present("keep-going"),
        shrinks: !["no-shrink", "without", "faults"].iter().any(|name| matches.opt_present(name)),
        follow: matches.opt_str("follow"),
        log: matches.opt_str("log").map(PathBuf::from),
    })
}

fn parse_range(text: &str) -> Result<Range<u64>, String> {
    let wrong = || format!("--seeds takes a range like 0..300, not {text:?}");
    let (low, high) = text.split_once("..").ok_or_else(wrong)?;
    let (low, high) = (low.parse().map_err(|_| wrong())?, high.parse().map_err(|_| wrong())?);
    if low < high { Ok(low..high) } else { Err(wrong()) }
}

#[cfg(feature = "planted-bugs")]
fn planted(name: Option<String>) -> Result<Planted, String> {
    let Some(name) = name else { return Ok(Planted::NONE) };
    let found = Mutant::ALL.iter().copied().find(|&mutant| name_of(mutant) == name);
    found.map(Planted::one).ok_or_else(|| format!("no bug {name:?}; --mutants lists them"))
}

#[cfg(not(feature = "planted-bugs"))]
fn planted(name: Option<String>) -> Result<Planted, String> {
    match name {
        None => Ok(Planted::NONE),
        Some(_) => Err("this build can plant no bugs: build with --features planted-bugs".to_owned()),
    }
}
