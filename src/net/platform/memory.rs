//! How much memory this process may have.
//!
//! The limit of every control group above the process holds too. The kernel's `cgroup-v2.rst` and
//! `cgroup-v1/memory.rst` describe the files, and cgroups(7) the lines of `/proc/self/cgroup`.

use super::Platform;
use std::cell::Cell;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Reads a file, or returns an empty text.
type Read<'a> = &'a dyn Fn(&Path) -> String;

/// The limit on this process's memory, which may change while it runs.
#[derive(Clone, Debug, Default)]
pub struct MemoryLimit {
    /// The directory that stands for `/proc`; `None` if the platform shows no limit.
    proc: Option<PathBuf>,
    /// The lines of `mountinfo` for control groups. They are read once, because a host may have thousands of mounts.
    mounts: String,
}

impl Platform {
    /// Finds where the limits on this process's memory are shown.
    #[must_use]
    pub fn memory_limit(self) -> MemoryLimit {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => MemoryLimit::below(Path::new("/proc")),
            Self::Portable => MemoryLimit::default(),
        }
    }
}

impl MemoryLimit {
    /// The limit that a directory like `/proc` describes.
    #[must_use]
    pub fn below(proc: &Path) -> Self {
        let all = fs::read(proc.join("self/mountinfo")).unwrap_or_default();
        let all = String::from_utf8_lossy(&all);
        let mounts = all.split_inclusive('\n').filter(|line| line.contains(" - cgroup")).collect();
        Self { proc: Some(proc.to_owned()), mounts }
    }

    /// The machine's memory or the limit of a control group, whichever is lowest now; `None` if neither is known.
    #[must_use]
    pub fn bytes(&self) -> Option<u64> {
        self.read(&|path| fs::read_to_string(path)).0
    }

    /// Like [`bytes`](Self::bytes), but also `None` if a limit may have been missed, because the process has run out of
    /// file descriptors or the like.
    #[must_use]
    pub fn bytes_if_sure(&self) -> Option<u64> {
        let (bytes, is_sure) = self.read(&|path| fs::read_to_string(path));
        bytes.filter(|_| is_sure)
    }

    fn read(&self, read: &dyn Fn(&Path) -> io::Result<String>) -> (Option<u64>, bool) {
        let is_sure = Cell::new(true);
        let text = |path: &Path| {
            let is_lasting = |error: &io::Error| {
                [ErrorKind::NotFound, ErrorKind::PermissionDenied].contains(&error.kind())
            };
            read(path)
                .inspect_err(|error| is_sure.set(is_sure.get() && is_lasting(error)))
                .unwrap_or_default()
        };
        (self.proc.as_ref().and_then(|proc| lowest_limit(proc, &self.mounts, &text)), is_sure.get())
    }
}

fn lowest_limit(proc: &Path, mounts: &str, read: Read<'_>) -> Option<u64> {
    let [meminfo, groups] = ["meminfo", "self/cgroup"].map(|file| read(&proc.join(file)));
    let limits = mounts.lines().filter_map(|mount| limit_below(mount, &groups, read));
    limits.chain(total(&meminfo)).min()
}

/// `MemTotal` of `/proc/meminfo`, in bytes.
fn total(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// The lowest limit on this process in one mount, given as its line of `mountinfo`. `groups` is `/proc/self/cgroup`.
fn limit_below(mount: &str, groups: &str, read: Read<'_>) -> Option<u64> {
    let (place, kind) = mount.split_once(" - ")?;
    let mut place = place.split(' ').skip(3);
    // The root is the group that is mounted. systemd's names have backslashes, which `mountinfo` escapes.
    let (root, point) = (place.next()?.replace(r"\134", r"\"), Path::new(place.next()?));
    let (controller, limit_of): (_, fn(&Path, Read<'_>) -> _) = match kind.split(' ').collect::<Vec<_>>()[..]
    {
        ["cgroup2", ..] => ("", limit_v2),
        ["cgroup", _, options] if options.split(',').any(|option| option == "memory") => ("memory", limit_v1),
        _ => return None,
    };
    let own = groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers.split(',').any(|name| name == controller).then_some(Path::new(path))
    })?;
    let own = own.strip_prefix(root).ok()?;
    own.ancestors().filter_map(|group| limit_of(&point.join(group), read)).min()
}

/// A group's limit in version 2, where `max` means none. Above `memory.high` the kernel throttles the process.
fn limit_v2(group: &Path, read: Read<'_>) -> Option<u64> {
    ["memory.max", "memory.high"].iter().filter_map(|file| read(&group.join(file)).trim().parse().ok()).min()
}

/// A cgroup's limit in version 1. `memory.stat` also gives the limit of the parent groups, which a container cannot
/// see.
fn limit_v1(group: &Path, read: Read<'_>) -> Option<u64> {
    let [own, stat] = ["memory.limit_in_bytes", "memory.stat"].map(|file| read(&group.join(file)));
    let above = stat.lines().filter_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    above.chain([own.trim()]).filter_map(|number| number.parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: u64 = 16_314_412 * 1024;
    const V2: &str = "35 24 0:30 / /cg rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n";
    const HYBRID: &str = "37 36 0:33 / /cg/cpu rw - cgroup cgroup rw,cpu\n\
                          40 36 0:36 / /cg/memory rw - cgroup cgroup rw,memory\n\
                          46 36 0:42 / /cg/unified rw - cgroup2 cgroup2 rw\n";

    fn limit(mounts: &str, groups: &str, files: &[(&str, &str)]) -> u64 {
        let meminfo = "MemTotal:       16314412 kB\nMemFree: 1 kB\n";
        let own = [("/proc/meminfo", meminfo), ("/proc/self/cgroup", groups)];
        lowest_limit(Path::new("/proc"), mounts, &|path| {
            let found = own.iter().chain(files).find(|file| Path::new(file.0) == path);
            found.map_or("", |file| file.1).to_owned()
        })
        .unwrap()
    }

    #[test]
    fn the_lowest_limit_of_the_own_group_and_those_above_holds_in_version_2() {
        let groups = "0::/db.slice/gtstore.service\n";
        let unlimited = ("/cg/db.slice/gtstore.service/memory.max", "max\n");
        assert_eq!(limit(V2, groups, &[unlimited, ("/cg/other.slice/memory.max", "1\n")]), MACHINE);
        assert_eq!(limit(V2, groups, &[unlimited, ("/cg/db.slice/memory.max", "700\n")]), 700);
        let throttled = ("/cg/db.slice/gtstore.service/memory.high", "500\n");
        assert_eq!(limit(V2, groups, &[throttled, ("/cg/db.slice/memory.max", "700\n")]), 500);
        assert_eq!(limit(V2, "0::/\n", &[("/cg/memory.max", "300\n")]), 300, "in a container");
    }

    #[test]
    fn the_lowest_limit_of_the_own_group_and_those_above_holds_in_version_1() {
        let groups = "4:memory:/pods/a\n1:cpu:/other\n0::/\n";
        let unlimited = ("/cg/memory/pods/a/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(limit(HYBRID, groups, &[unlimited]), MACHINE);
        assert_eq!(
            limit(HYBRID, groups, &[unlimited, ("/cg/memory/pods/memory.limit_in_bytes", "700\n")]),
            700
        );
        // A container has its own group at the mount point.
        let mount = r"40 36 0:36 /pods/a\134x2db /cg/memory ro - cgroup cgroup rw,memory";
        let groups = r"4:memory:/pods/a\x2db";
        assert_eq!(limit(mount, groups, &[("/cg/memory/memory.limit_in_bytes", "500\n")]), 500);
        let stat = ("/cg/memory/memory.stat", "cache 1\nhierarchical_memory_limit 300\n");
        assert_eq!(limit(mount, groups, &[stat]), 300);
    }

    #[test]
    fn what_cannot_be_read_sets_no_limit() {
        assert_eq!((total("MemTotal: many kB"), total("MemTotal: 1")), (None, None));
        assert_eq!(limit("1 2 - cgroup2\n - \n", "nonsense", &[]), MACHINE);
        assert_eq!(lowest_limit(Path::new("/proc"), "", &|_| String::new()), None);
    }

    #[test]
    fn a_limit_that_may_have_been_missed_is_not_taken_for_a_lifted_one() {
        let limit = MemoryLimit { proc: Some("/proc".into()), mounts: V2.to_owned() };
        for (error, is_sure) in [(ErrorKind::NotFound, true), (ErrorKind::OutOfMemory, false)] {
            let read = |path: &Path| match path.to_str() {
                Some("/proc/meminfo") => Ok("MemTotal: 1 kB".to_owned()),
                Some("/proc/self/cgroup") => Ok("0::/".to_owned()),
                _ => Err(error.into()),
            };
            assert_eq!(limit.read(&read), (Some(1024), is_sure));
        }
    }
}
