//! Everything that only Linux offers: its own system calls, `/proc` and `/sys`. Each has a fallback for other systems.
//!
//! | file | owns |
//! |---|---|
//! | this one | the choice of platform, the boot id, the clock and socket options |
//! | `disk` | syncing a file system, preallocation and the page cache |
//! | `mount` | telling one mount of a file system from the next |
//! | `process` | the memory, disk reads, descriptors, signals and priority of processes |
//! | `unacknowledged` | how much of what was written to a socket its peer has not taken |
//! | `memory` | the memory limit of the machine and of control groups |
//!
//! A fallback may cost speed or a metric, but never durability: it does the work in another way, or reports that it
//! cannot. Files are synced by `File::sync_all` and `File::sync_data` alone. On macOS those use `F_FULLFSYNC`, whereas
//! a plain `fsync` would leave the data in the drive's cache.
//!
//! Only `gtstore lock` uses Linux directly, because it has no fallback and refuses to run elsewhere.

#![cfg_attr(not(target_os = "linux"), allow(unused, reason = "a fallback needs few of its arguments"))]

mod disk;
mod memory;
#[cfg(target_os = "linux")]
mod mount;
mod process;
#[cfg(test)]
mod tests;
mod unacknowledged;

pub use memory::MemoryLimit;
pub(crate) use unacknowledged::SendQueues;

use rustix::time::ClockId;
use socket2::Socket;
use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::SocketAddr;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

/// If this environment variable is `1`, a process on Linux runs on the fallbacks. Tests set it.
pub const FALLBACKS_VARIABLE: &str = "GTSTORE_FORCE_FALLBACKS";

/// Which interfaces of the operating system a process uses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Platform {
    /// Those of Linux.
    #[cfg(target_os = "linux")]
    Linux,
    /// Only those that other Unix systems, such as macOS, have too.
    Portable,
}

impl Platform {
    /// The platform of this process. It never changes.
    #[inline]
    #[must_use]
    pub fn current() -> Self {
        static CURRENT: LazyLock<Platform> = LazyLock::new(|| match std::env::var_os(FALLBACKS_VARIABLE) {
            #[cfg(target_os = "linux")]
            value if value.as_ref().is_none_or(|value| value != "1") => Platform::Linux,
            _ => Platform::Portable,
        });
        *CURRENT
    }

    /// The low 64 bits of the kernel's boot id; `None` if it is unknown.
    pub(crate) fn boot_id(self) -> Option<u64> {
        boot_id_in(&self.kernel_text("/proc/sys/kernel/random/boot_id"))
    }

    /// The monotonic clock that keeps running while the machine is suspended. On macOS that is `CLOCK_MONOTONIC`, and
    /// not the clock of `std::time::Instant`.
    #[inline]
    pub(crate) fn monotonic_clock(self) -> ClockId {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => ClockId::Boottime,
            Self::Portable => ClockId::Monotonic,
        }
    }

    /// Limits how long sent bytes may stay unacknowledged, and optionally how many unsent bytes the kernel takes. The
    /// fallback sets neither, which leaves a vanished peer to keepalives and to the timeouts of requests.
    pub(crate) fn limit_sending(
        self,
        socket: &Socket,
        unacknowledged_max: Duration,
        unsent_bytes_max: Option<u32>,
    ) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => {
                socket.set_tcp_user_timeout(Some(unacknowledged_max))?;
                unsent_bytes_max.map_or(Ok(()), |bytes| socket.set_tcp_notsent_lowat(bytes))
            }
            Self::Portable => Ok(()),
        }
    }

    /// The address of a Unix socket, given as a path or as `@NAME` in the abstract namespace.
    ///
    /// # Errors
    /// The name is too long, or it is abstract and the platform has no such names.
    pub fn unix_address(self, name: &OsStr) -> io::Result<SocketAddr> {
        match (self, name.as_bytes().strip_prefix(b"@")) {
            (_, None) => SocketAddr::from_pathname(name),
            #[cfg(target_os = "linux")]
            (Self::Linux, Some(name)) => {
                use std::os::linux::net::SocketAddrExt;
                SocketAddr::from_abstract_name(name)
            }
            (Self::Portable, Some(_)) => Err(needs_linux("an abstract socket name")),
        }
    }

    /// The text of a file in `/proc` or `/sys`. It is empty if the file cannot be read, and on the fallbacks.
    fn kernel_text(self, path: impl AsRef<Path>) -> String {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => std::fs::read_to_string(path).unwrap_or_default(),
            Self::Portable => String::new(),
        }
    }
}

/// This machine's host name.
#[must_use]
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The release of the kernel, as `uname -r` prints it.
#[must_use]
pub fn kernel_release() -> String {
    rustix::system::uname().release().to_string_lossy().into_owned()
}

fn boot_id_in(text: &str) -> Option<u64> {
    let id = u128::from_str_radix(&text.trim().replace('-', ""), 16).ok()?;
    (id != 0).then_some(id as u64)
}

fn needs_linux(what: &str) -> io::Error {
    io::Error::new(ErrorKind::Unsupported, format!("{what} needs Linux"))
}
