//! How much memory this process may have, and a node's budget within that.
//!
//! The limit of every control group above the process holds too. The kernel's `cgroup-v2.rst` and
//! `cgroup-v1/memory.rst` describe the files, and cgroups(7) the lines of `/proc/self/cgroup`.

use crate::args::size;
use crate::limits::{
    BUDGET_BYTES_MIN, MAPPED_BYTES_MIN, TINY_BELOW_BYTES, TINY_MAPPED_BYTES_MIN, TUNED_BELOW_BYTES,
};
use gtstore_protocol::memory::Budget;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// Assumed when the OS reports nothing.
const MEMORY_BYTES_DEFAULT: u64 = 1 << 30;

/// Reads a file, or returns an empty text.
type Read<'a> = &'a dyn Fn(&Path) -> String;

/// Checks a value of `--memory-bytes`, and returns its normal form.
pub(crate) fn check_budget(text: &str) -> Result<String, String> {
    budget_within(text, MEMORY_BYTES_DEFAULT).map(|_| text.trim().to_owned())
}

/// A node's budget, by a checked value of `--memory-bytes`.
pub(crate) fn budget(setting: Option<&str>) -> Budget {
    let limit = memory_bytes();
    Budget { bytes: setting.and_then(|text| budget_within(text, limit).ok()).unwrap_or(limit) }
}

/// Under a small limit, replaces this process by one whose allocator returns large blocks to the system at once. By
/// default glibc keeps ever larger ones, up to 32 MiB each, and it reads the setting only when a program starts. Call
/// this first in `main`.
pub(crate) fn tune_allocator() {
    // This variable tells the new process that it has been executed again already. It prevents an endless loop of
    // `exec` calls where the dynamic loader removes `MALLOC_MMAP_THRESHOLD_` from the environment.
    const MARK: &str = "_GTSTORE_TUNED";
    const MAPPED_FROM: &str = "MALLOC_MMAP_THRESHOLD_";
    let is_tuned = [MARK, MAPPED_FROM].iter().any(|name| env::var_os(name).is_some());
    let limit = memory_bytes();
    if !cfg!(target_env = "gnu") || is_tuned || limit >= TUNED_BELOW_BYTES {
        return;
    }
    let mapped_from = if limit < TINY_BELOW_BYTES { TINY_MAPPED_BYTES_MIN } else { MAPPED_BYTES_MIN };
    // If the program was started as an argument of the dynamic loader (`ld.so`), `current_exe` is the loader, which
    // must not be executed with our arguments. So check the file's name.
    let is_own =
        |path: &PathBuf| path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"gtstore"));
    let mut args = env::args_os();
    let (Some(program), Some(name)) = (env::current_exe().ok().filter(is_own), args.next()) else { return };
    let mut command = Command::new(program);
    command.arg0(name).args(args).env(MARK, "1").env(MAPPED_FROM, mapped_from.to_string());
    // If this fails, the node runs with the allocator as it is.
    let _ = command.exec();
}

/// The bytes that a size or a percentage of `limit` stands for. They are never more than `limit`.
fn budget_within(text: &str, limit: u64) -> Result<u64, String> {
    let wrong = || {
        let (least, shown) = (BUDGET_BYTES_MIN >> 20, text.escape_debug());
        format!("it is a size of {least}MiB or more, or a percentage up to 100%, not '{shown}'")
    };
    let bytes = match text.trim().strip_suffix('%') {
        Some(number) => {
            let percent = number.trim().parse::<f64>().ok().filter(|&it| it > 0.0 && it <= 100.0);
            percent.map(|percent| ((limit as f64 * percent / 100.0) as u64).max(BUDGET_BYTES_MIN))
        }
        None => size(text).ok().filter(|&bytes| bytes >= BUDGET_BYTES_MIN),
    };
    bytes.map(|bytes| bytes.min(limit)).ok_or_else(wrong)
}

/// The machine's memory or the limit of a control group, whichever is lowest.
fn memory_bytes() -> u64 {
    lowest_limit(&|path| fs::read_to_string(path).unwrap_or_default())
}

fn lowest_limit(read: Read<'_>) -> u64 {
    let [meminfo, groups, mounts] =
        ["/proc/meminfo", "/proc/self/cgroup", "/proc/self/mountinfo"].map(|path| read(Path::new(path)));
    let limits = mounts.lines().filter_map(|mount| limit_below(mount, &groups, read));
    limits.chain(total(&meminfo)).min().unwrap_or(MEMORY_BYTES_DEFAULT)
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
        let own =
            [("/proc/meminfo", meminfo), ("/proc/self/mountinfo", mounts), ("/proc/self/cgroup", groups)];
        lowest_limit(&|path| {
            let found = own.iter().chain(files).find(|file| Path::new(file.0) == path);
            found.map_or("", |file| file.1).to_owned()
        })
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
    fn a_budget_is_a_size_or_a_percentage_within_the_limit() {
        for (text, mib) in
            [("256MiB", 256), ("25%", 256), ("12.5 %", 128), ("100%", 1024), ("2Gi", 1024), ("1%", 64)]
        {
            assert_eq!(budget_within(text, 1 << 30), Ok(mib << 20), "{text}");
        }
        for text in ["", "%", "0%", "101%", "-5%", "NaN%", "512", "much"] {
            assert!(check_budget(text).is_err(), "{text}");
        }
    }

    #[test]
    fn what_cannot_be_read_sets_no_limit() {
        assert_eq!((total("MemTotal: many kB"), total("MemTotal: 1")), (None, None));
        assert_eq!(limit("1 2 - cgroup2\n - \n", "nonsense", &[]), MACHINE);
        assert_eq!(lowest_limit(&|_| String::new()), MEMORY_BYTES_DEFAULT);
        assert!(memory_bytes() > 1 << 20);
    }
}
