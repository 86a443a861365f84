//! Metrics, limits and signals of this process, from the OS.

use gtstore_net::platform::Platform;
use rustix::process::{Resource, Rlimit, getpid, getrlimit, setrlimit};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::{flag, low_level};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// The open-file limit that a server requests, for its connections and segments, besides one for each Redis client.
const OPEN_FILES_WANTED: u64 = 16_384;

/// A handler that stands in for a signal's default action.
struct StandIn {
    signal: i32,
    is_active: Arc<AtomicBool>,
    has_come: Arc<AtomicBool>,
}

impl StandIn {
    fn install(signal: i32) -> Option<Self> {
        let (is_active, has_come) = (Arc::new(AtomicBool::new(true)), Arc::default());
        let ends = match getpid().is_init() {
            true => flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(&is_active)),
            false => flag::register_conditional_default(signal, Arc::clone(&is_active)),
        };
        ends.and_then(|_| flag::register(signal, Arc::clone(&has_come))).ok()?;
        Some(Self { signal, is_active, has_come })
    }
}

static STAND_INS: OnceLock<Vec<StandIn>> = OnceLock::new();

fn stand_ins() -> &'static [StandIn] {
    STAND_INS.get_or_init(|| heeded(&[SIGTERM, SIGINT]).into_iter().filter_map(StandIn::install).collect())
}

/// Makes SIGTERM and SIGINT end this process if it is PID 1 of a container, to which the kernel delivers only signals
/// that have a handler. The exit code is then 128 plus the signal, as a shell reports it. Call this first in `main`.
pub fn end_at_signals() {
    if getpid().is_init() {
        stand_ins();
    }
}

/// Runs `work` to its end. A SIGTERM or SIGINT that would have ended the process meanwhile does so afterwards. The
/// first call must come before [`take_over`].
pub(super) fn with_signals_held<T>(work: impl FnOnce() -> T) -> T {
    let held: Vec<_> = stand_ins().iter().filter(|it| it.is_active.swap(false, Ordering::SeqCst)).collect();
    let outcome = work();
    for stand_in in held {
        stand_in.is_active.store(true, Ordering::SeqCst);
        if stand_in.has_come.load(Ordering::SeqCst)
            && let Err(error) = low_level::raise(stand_in.signal)
        {
            log::warn!("signal {} is lost, so send it again: {error}", stand_in.signal);
        }
    }
    outcome
}

/// Says that these signals now have handlers of their own, so that they no longer end the process at once.
pub fn take_over(signals: &[i32]) {
    for stand_in in STAND_INS.get().into_iter().flatten().filter(|it| signals.contains(&it.signal)) {
        stand_in.is_active.store(false, Ordering::SeqCst);
    }
}

/// CPU time in user mode and in the kernel, in microseconds.
pub(super) fn cpu_us() -> (u64, u64) {
    Platform::current().cpu_us()
}

/// Resident set size; 0 if unavailable.
pub(super) fn resident_bytes() -> u64 {
    Platform::current().resident_bytes()
}

/// The subset of `signals` that were not inherited as ignored. A shell ignores SIGINT for a background command, so that
/// Ctrl-C ends only the foreground program. Call this before installing a handler.
#[must_use]
pub fn heeded(signals: &[i32]) -> Vec<i32> {
    signals.iter().copied().filter(|&signal| !ignores(signal)).collect()
}

/// Whether the process inherited `signal` as ignored, like SIGHUP under `nohup`. Call this before installing a handler.
pub fn ignores(signal: i32) -> bool {
    Platform::current().ignores(signal)
}

/// The number of open descriptors, and their limit.
pub(super) fn open_files() -> (u64, u64) {
    let open = Platform::current().open_descriptors();
    (open, open_files_max())
}

pub(super) fn open_files_max() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Raises the soft limit on open files, because a thousand connections exhaust the common default of 1024. Returns the
/// new limit.
pub(super) fn allow_open_files(redis_clients: usize) -> u64 {
    let needed = OPEN_FILES_WANTED + redis_clients as u64;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(needed, |maximum| maximum.min(needed));
    if current.is_some_and(|current| current < wanted)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })
    {
        log::debug!("the limit of open files stays as it is: {error}");
    }
    let limit = open_files_max();
    // Grow the kernel's table of descriptors now. With threads each doubling blocks for tens of milliseconds, which a
    // burst of connections would pay on the event loop.
    let highest = i32::try_from(limit.min(needed)).unwrap_or(1) - 1;
    drop(rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), highest));
    limit
}
