//! `gtstore-sim`: runs and replays simulated clusters by seed.

#![allow(clippy::print_stdout, reason = "a command line speaks to its user")]

mod cluster;
mod help;
mod journal;
mod mutants;
mod scale;
mod scenarios;
mod shrink;
mod staleness;
mod sweep;

use getopts::Matches;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_server::args;
use gtstore_server::console::say;
use gtstore_sim::catches::name_of;
use gtstore_sim::{
    LeftOut, OPS, Settings, run_backups, run_caches, run_channels, run_erasure, run_flushes, run_large,
    run_late, run_mirror, run_prefixes, run_queues, run_rights, run_users, run_waiters, run_watches,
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
    let mut program = help::program();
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
const MODES: [&str; 22] = [
    "crash",
    "full",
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
    "late",
    "queues",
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
    // Beside `--full`, `--redis` only chooses the clients.
    let is_mode = |&mode: &&'static str| has(mode) && !(mode == "redis" && has("full"));
    if let [one, other, ..] = MODES.into_iter().filter(is_mode).collect::<Vec<_>>()[..] {
        return Err(format!("--{one} and --{other} do not go together; run one after the other"));
    }
    Ok(match asked(matches)? {
        asked if has("mutants") => mutants::hunt(asked)?,
        asked if has("crash") => scenarios::crash(&asked),
        asked if has("full") => scenarios::full(&asked, has("redis")),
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
        asked if has("queues") => scenarios::plain(&asked, "queues", run_queues),
        asked if has("late") => scenarios::plain(&asked, "late", run_late),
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
    let offsets = [
        ("copies", gtstore_sim::RESIZING_SEEDS),
        ("placement", gtstore_sim::PLACING_SEEDS),
        ("leases", gtstore_sim::LEASING_SEEDS),
    ];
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
