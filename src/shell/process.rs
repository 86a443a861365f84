//! What the system says of the process itself, for monitoring.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Files that a server may have open, if the system lets it: its connections of all kinds, and its
/// segments.
const OPEN_FILES_WANTED: u64 = 16_384;

/// What Linux counts the time of processes in, whatever its own clock ticks.
const TICK_US: u64 = 10_000;

/// Time that the process has computed, in microseconds; 0 where the system does not say.
pub(super) fn cpu_us() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // Behind the name, which may hold anything, user and system time are the 12th and 13th field.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields).split_whitespace();
    fields.skip(11).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum::<u64>() * TICK_US
}

/// Memory that the process has; 0 where the system does not say.
pub(super) fn resident_bytes() -> u64 {
    let kib = status("VmRSS:").and_then(|text| text.strip_suffix("kB")?.trim().parse::<u64>().ok());
    kib.unwrap_or(0) * 1024
}

/// Whether the process was started so that this signal does nothing to it, as `nohup` does with SIGHUP. To be
/// asked before the signal is taken over.
pub(crate) fn ignores(signal: i32) -> bool {
    let ignored = status("SigIgn:").and_then(|text| u64::from_str_radix(&text, 16).ok());
    // The lowest bit is signal 1.
    ignored.is_some_and(|signals| (signals << 1) >> signal & 1 == 1)
}

/// What Linux says of the process under this name.
fn status(name: &str) -> Option<String> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    status.lines().find_map(|line| line.strip_prefix(name)).map(|text| text.trim().to_owned())
}

/// Files and sockets that are open, and how many may be.
pub(super) fn open_files() -> (u64, u64) {
    let open = std::fs::read_dir("/proc/self/fd").map_or(0, |entries| entries.count() as u64);
    (open, getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
}

/// Many systems let a process have 1024 files open unless it asks for more, which a thousand connections
/// use up. Returns how many may be open now.
pub(super) fn allow_open_files() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(OPEN_FILES_WANTED, |maximum| maximum.min(OPEN_FILES_WANTED));
    if current.is_some_and(|current| current < wanted)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })
    {
        log::debug!("the limit of open files stays as it is: {error}");
    }
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}
