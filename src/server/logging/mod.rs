//! What a server prints: its log on standard error, and its status lines on standard output.
//!
//! A write to a pipe or a terminal waits for its reader, and the event loop must not. So each stream has a bounded
//! `queue` and a thread that writes it. Lines that repeat are thinned out first, by `repeats`.

mod line;
mod queue;
mod repeats;
mod targets;
mod warnings;

pub(crate) use warnings::warnings;

use super::console::say;
use crate::limits::{LOG_DRAIN_WITHIN, LOG_QUEUE_BYTES_MAX};
use env_logger::{Builder, Env, Target, WriteStyle};
use log::{LevelFilter, Log, Metadata, Record};
use queue::Queue;
use repeats::{Repeats, Summary};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, IsTerminal};
use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard};
use std::time::Instant;
use targets::{Targeted, with_target};

static LOGGER: OnceLock<Logger> = OnceLock::new();

struct Logger {
    /// Filters and formats records, and appends them to `stderr`.
    formatter: RwLock<Targeted>,
    repeats: Mutex<Repeats>,
    stderr: Queue,
    stdout: Queue,
    announced: Mutex<BTreeSet<String>>,
}

/// Starts a server's logging at `level`. If that is `None`, `RUST_LOG` decides, and the default is info.
///
/// # Errors
/// No thread can be started.
pub fn start(level: Option<&str>) -> Result<(), String> {
    let failed = |error| format!("cannot start the threads that print: {error}");
    let stderr = Queue::start("stderr", io::stderr(), LOG_QUEUE_BYTES_MAX, tell_dropped).map_err(failed)?;
    let stdout = Queue::start("stdout", io::stdout(), LOG_QUEUE_BYTES_MAX, |_| {}).map_err(failed)?;
    let formatter = RwLock::new(formatter(level, &stderr));
    let (repeats, announced) = Default::default();
    let logger = LOGGER.get_or_init(|| Logger { formatter, repeats, stderr, stdout, announced });
    log::set_logger(logger).map_err(|error| format!("cannot start logging: {error}"))?;
    log::set_max_level(logger.formatter().0.filter());
    // Flush the queued lines on a panic. It aborts the process, and the last lines may explain it.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        logger.drain();
        report(panic);
    }));
    Ok(())
}

/// Starts logging for a program other than a server, directly to standard error. `RUST_LOG` overrides `level`.
pub fn start_unqueued(level: &str) {
    let logger = Builder::from_env(Env::default().default_filter_or(level)).format(line::write).build();
    log::set_max_level(logger.filter());
    let _ = log::set_boxed_logger(Box::new(Targeted(logger)));
}

/// Changes the level, which means the same as in [`start`].
pub(super) fn set_level(level: Option<&str>) {
    if let Some(logger) = LOGGER.get() {
        let next = formatter(level, &logger.stderr);
        log::set_max_level(next.0.filter());
        *logger.formatter.write().unwrap_or_else(PoisonError::into_inner) = next;
    }
}

fn formatter(level: Option<&str>, stderr: &Queue) -> Targeted {
    let mut builder = Builder::new();
    builder.format(line::write);
    builder.write_style(if has_colours() { WriteStyle::Always } else { WriteStyle::Never });
    match level {
        Some(level) => builder.parse_filters(level),
        None => builder.parse_env(Env::default().default_filter_or("info")),
    };
    Targeted(builder.target(Target::Pipe(Box::new(stderr.clone()))).build())
}

/// Prints a status line on standard output, once. Scripts read addresses from these lines, and a node that restarts
/// within its process keeps its addresses.
pub fn announce(line: &dyn Display) {
    let line = format!("{line}\n");
    if let Some(logger) = LOGGER.get()
        && logger.announced.lock().unwrap_or_else(PoisonError::into_inner).insert(line.clone())
    {
        logger.stdout.push(line.as_bytes());
    }
}

/// Logs the counts of repeated lines that are due. The event loop calls this every few seconds.
pub(super) fn sum_up_repeats() {
    if let Some(logger) = LOGGER.get() {
        let due = logger.repeats().take_due(Instant::now());
        logger.sum_up(due);
    }
}

/// Log lines that were lost since the start, because standard error took them too slowly or not at all.
pub(super) fn dropped_lines() -> u64 {
    LOGGER.get().map_or(0, |logger| logger.stderr.dropped())
}

/// Prints the error, if any, and what is still queued. Returns the exit code.
pub fn exit(name: &str, outcome: Result<(), String>) -> ExitCode {
    let error = outcome.err().map(|text| format!("{name}: {text}"));
    match LOGGER.get() {
        Some(logger) => {
            let rest = logger.repeats().take_all();
            logger.sum_up(rest);
            error.iter().for_each(|line| logger.stderr.push_last(format!("{line}\n").as_bytes()));
            logger.drain();
        }
        None => error.iter().for_each(say),
    }
    if error.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn tell_dropped(lines: u64) {
    log::warn!("{lines} log lines were dropped: standard error was not read, or could not be written");
}

/// Whether to colour the log. `env_logger` cannot detect the terminal itself, because it writes to our queue.
fn has_colours() -> bool {
    let is_refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    io::stderr().is_terminal() && !is_refused && std::env::var_os("TERM").is_some_and(|term| term != "dumb")
}

impl Logger {
    fn formatter(&self) -> RwLockReadGuard<'_, Targeted> {
        self.formatter.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn repeats(&self) -> MutexGuard<'_, Repeats> {
        self.repeats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sum_up(&self, summaries: Vec<Summary>) {
        for Summary { level, target, text, count } in summaries {
            self.formatter().log(
                &Record::builder()
                    .level(level)
                    .target(&target)
                    .args(format_args!("{text} (the last of {count} such lines that were not shown)"))
                    .build(),
            );
        }
    }

    fn drain(&self) {
        let until = Instant::now() + LOG_DRAIN_WITHIN;
        self.stdout.wait_until_empty(until);
        self.stderr.wait_until_empty(until);
    }
}

impl Log for Logger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.formatter().enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        warnings::count(record);
        if !with_target(record, |record| self.formatter().0.matches(record)) {
            return;
        }
        // At debug level, repeated lines are not suppressed.
        if log::max_level() >= LevelFilter::Debug || {
            let text = record.args().to_string();
            self.repeats().admit(Instant::now(), record.level(), record.target(), text)
        } {
            self.formatter().log(record);
        }
    }

    fn flush(&self) {
        self.drain();
    }
}
