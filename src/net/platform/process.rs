//! What Linux shows of a process in `/proc`, and the priority of a single thread.

use super::Platform;
use rustix::process::{Pid, test_kill_process};
use std::{fs, io};

impl Platform {
    /// This process's resident set size in bytes; 0 if unknown.
    #[must_use]
    pub fn resident_bytes(self) -> u64 {
        self.status_bytes("VmRSS:")
    }

    /// The bytes of resident memory that the kernel cannot drop and read again from a file; 0 if unknown.
    #[must_use]
    pub fn anonymous_bytes(self) -> u64 {
        self.status_bytes("RssAnon:")
    }

    /// This process's CPU time in user mode and in the kernel, in microseconds. The fallback counts all as the former.
    #[must_use]
    pub fn cpu_us(self) -> (u64, u64) {
        /// The unit of the times in `/proc`.
        const TICK_US: u64 = 10_000;
        let stat = self.kernel_text("/proc/self/stat");
        // The program's name may have spaces. The two times are the 12th and the 13th field after it.
        let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields).split_whitespace();
        let mut times = fields.skip(11).map_while(|ticks| ticks.parse::<u64>().ok()?.checked_mul(TICK_US));
        times.next().zip(times.next()).unwrap_or_else(|| (crate::clock::process_cpu_us(), 0))
    }

    /// The bytes that the calling thread has read from disks, as opposed to the page cache; 0 if unknown.
    #[must_use]
    pub fn thread_disk_read_bytes(self) -> u64 {
        let counts = self.kernel_text("/proc/thread-self/io");
        counts.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse().ok()).unwrap_or(0)
    }

    /// Whether this process ignores `signal`. The fallback says no, because `sigaction` would need unsafe code.
    #[must_use]
    pub fn ignores(self, signal: i32) -> bool {
        let ignored = self.status("SigIgn:").and_then(|text| u64::from_str_radix(&text, 16).ok());
        // The lowest bit is signal 1.
        ignored.is_some_and(|signals| (signals << 1) >> signal & 1 == 1)
    }

    /// The number of this process's open descriptors; 0 if unknown.
    #[must_use]
    pub fn open_descriptors(self) -> u64 {
        let directory = if self == Self::Portable { "/dev/fd" } else { "/proc/self/fd" };
        fs::read_dir(directory).map_or(0, |entries| entries.count() as u64)
    }

    /// Whether process `pid` runs under a name that begins with `prefix`, which a zombie does not. Without `/proc`, it
    /// is only known whether the id is in use.
    #[must_use]
    pub fn runs_as(self, pid: Pid, prefix: &str) -> bool {
        if self == Self::Portable || !fs::exists("/proc/self").unwrap_or(false) {
            return test_kill_process(pid).is_ok();
        }
        let command_line = fs::read(format!("/proc/{}/cmdline", pid.as_raw_pid()));
        command_line.is_ok_and(|line| line.starts_with(prefix.as_bytes()))
    }

    /// Adds `nice` to the calling thread's nice value. The fallback does nothing, because on other systems the call
    /// would slow down the whole process.
    ///
    /// # Errors
    /// The kernel refuses the change.
    pub fn lower_thread_priority(self, nice: i32) -> io::Result<()> {
        if self != Self::Portable {
            rustix::process::nice(nice)?;
        }
        Ok(())
    }

    fn status_bytes(self, name: &str) -> u64 {
        let kib = self.status(name).and_then(|text| text.strip_suffix("kB")?.trim().parse::<u64>().ok());
        kib.unwrap_or(0) * 1024
    }

    /// A field of `/proc/self/status`.
    fn status(self, name: &str) -> Option<String> {
        let status = self.kernel_text("/proc/self/status");
        // The first line has the program's name, which could contain `name`.
        let (_, text) = status.split_once('\n')?.1.split_once(name)?;
        Some(text.lines().next()?.trim().to_owned())
    }
}
