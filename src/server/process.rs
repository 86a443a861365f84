//! Metrics, limits and signals of this process, from the OS.

use rustix::process::{Resource, Rlimit, getpid, getrlimit, setrlimit};
use signal_hook::consts::{SIGINT, SIGTERM};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// The open-file limit that a server requests, for its connections and segments.
const OPEN_FILES_WANTED: u64 = 16_384;

/// The unit of CPU times in `/proc`, independent of the kernel's tick rate.
const TICK_US: u64 = 10_000;

/// A handler that stands in for a signal's default action.
struct StandIn {
    signal: i32,
    is_active: Arc<AtomicBool>,
}

static STAND_INS: OnceLock<Vec<StandIn>> = OnceLock::new();

/// Makes SIGTERM and SIGINT end this process if it is PID 1 of a container, to which the kernel delivers only signals
/// that have a handler. The exit code is then 128 plus the signal, as a shell reports it. Call this first in `main`.
pub fn end_at_signals() {
    let stand_in = |signal| {
        let is_active = Arc::new(AtomicBool::new(true));
        let registered =
            signal_hook::flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(&is_active));
        registered.ok().map(|_| StandIn { signal, is_active })
    };
    if getpid().is_init() {
        STAND_INS.get_or_init(|| heeded(&[SIGTERM, SIGINT]).into_iter().filter_map(stand_in).collect());
    }
}

/// Says that these signals now have handlers of their own, so that [`end_at_signals`] no longer applies to them.
pub fn take_over(signals: &[i32]) {
    for stand_in in STAND_INS.get().into_iter().flatten().filter(|it| signals.contains(&it.signal)) {
        stand_in.is_active.store(false, Ordering::SeqCst);
    }
}

/// CPU time in microseconds; 0 if unavailable.
pub(super) fn cpu_us() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // Skip past the command name, which may contain anything. User and system time are the 12th and 13th fields after
    // it.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields).split_whitespace();
    fields.skip(11).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum::<u64>() * TICK_US
}

/// Resident set size; 0 if unavailable.
pub(super) fn resident_bytes() -> u64 {
    status_bytes("VmRSS:")
}

/// The resident memory that the kernel cannot drop and read again from a file; 0 if unavailable.
pub(super) fn anonymous_bytes() -> u64 {
    status_bytes("RssAnon:")
}

fn status_bytes(name: &str) -> u64 {
    let kib = status(name).and_then(|text| text.strip_suffix("kB")?.trim().parse::<u64>().ok());
    kib.unwrap_or(0) * 1024
}

/// The subset of `signals` that were not inherited as ignored. A shell ignores SIGINT for a background command, so that
/// Ctrl-C ends only the foreground program. Call this before installing a handler.
#[must_use]
pub fn heeded(signals: &[i32]) -> Vec<i32> {
    signals.iter().copied().filter(|&signal| !ignores(signal)).collect()
}

/// Whether the process inherited `signal` as ignored, like SIGHUP under `nohup`. Call this before installing a handler.
pub fn ignores(signal: i32) -> bool {
    let ignored = status("SigIgn:").and_then(|text| u64::from_str_radix(&text, 16).ok());
    // The lowest bit is signal 1.
    ignored.is_some_and(|signals| (signals << 1) >> signal & 1 == 1)
}

/// A field of `/proc/self/status`.
fn status(name: &str) -> Option<String> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    // The first line has the program's name, which could contain `name`.
    let (_, text) = status.split_once('\n')?.1.split_once(name)?;
    Some(text.lines().next()?.trim().to_owned())
}

/// The number of open descriptors, and their limit.
pub(super) fn open_files() -> (u64, u64) {
    let open = std::fs::read_dir("/proc/self/fd").map_or(0, |entries| entries.count() as u64);
    (open, getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
}

/// Raises the soft limit on open files, because a thousand connections exhaust the common default of 1024. Returns the
/// new limit.
pub(super) fn allow_open_files() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(OPEN_FILES_WANTED, |maximum| maximum.min(OPEN_FILES_WANTED));
    if current.is_some_and(|current| current < wanted)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })
    {
        log::debug!("the limit of open files stays as it is: {error}");
    }
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    // Grow the kernel's table of descriptors now. With threads each doubling blocks for tens of milliseconds, which a
    // burst of connections would pay on the event loop.
    let highest = i32::try_from(limit.min(OPEN_FILES_WANTED)).unwrap_or(1) - 1;
    drop(rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), highest));
    limit
}
