//! A node's memory budget within the limit of its process, and the allocator's settings under a small budget.

use crate::args::size;
use crate::limits::{
    BUDGET_BYTES_MIN, MAPPED_BYTES_MIN, TINY_BELOW_BYTES, TINY_MAPPED_BYTES_MIN, TUNED_BELOW_BYTES,
};
use gtstore_net::platform::Platform;
use gtstore_protocol::memory::Budget;
use std::env;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

/// The default budget, and the base of a percentage, where the system does not show its memory.
const MEMORY_BYTES_DEFAULT: u64 = 1 << 30;

/// Checks a value of `--memory-bytes`, and returns its normal form.
pub(crate) fn check_budget(text: &str) -> Result<String, String> {
    budget_within(text, None).map(|_| text.trim().to_owned())
}

/// The settings from which a node's budget and the size of its cache follow. The default has neither.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemorySettings {
    /// A checked value of `--memory-bytes`.
    pub(crate) budget: Option<String>,
    pub(crate) cache_bytes: Option<usize>,
}

impl MemorySettings {
    /// The budget within the present limit of this process.
    pub(crate) fn budget_now(&self) -> Budget {
        self.budget(Platform::current().memory_limit().bytes())
    }

    /// The budget of a process with this limit.
    pub(crate) fn budget(&self, limit: Option<u64>) -> Budget {
        let given = self.budget.as_ref().and_then(|text| budget_within(text, limit).ok());
        Budget { bytes: given.or(limit).unwrap_or(MEMORY_BYTES_DEFAULT) }
    }

    /// By default the cache gets a quarter of the budget, which leaves the rest for the index and the page cache.
    pub(crate) fn cache_bytes(&self, budget: Budget) -> usize {
        self.cache_bytes.unwrap_or_else(|| usize::try_from(budget.bytes / 4).unwrap_or(usize::MAX))
    }
}

/// Under a small budget, replaces this process by one whose allocator returns large blocks to the system at once. By
/// default glibc keeps ever larger ones, up to 32 MiB each, and it reads the setting only when a program starts. Call
/// this before `main` has done anything that it cannot do again.
pub(crate) fn tune_allocator(budget: Budget) {
    // This variable tells the new process that it has been executed again already. It prevents an endless loop of
    // `exec` calls where the dynamic loader removes `MALLOC_MMAP_THRESHOLD_` from the environment.
    const MARK: &str = "_GTSTORE_TUNED";
    const MAPPED_FROM: &str = "MALLOC_MMAP_THRESHOLD_";
    let is_tuned = [MARK, MAPPED_FROM].iter().any(|name| env::var_os(name).is_some());
    if !cfg!(target_env = "gnu") || is_tuned || budget.bytes >= TUNED_BELOW_BYTES {
        return;
    }
    let mapped_from = if budget.bytes < TINY_BELOW_BYTES { TINY_MAPPED_BYTES_MIN } else { MAPPED_BYTES_MIN };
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

/// The bytes that a size or a percentage of `limit` stands for. They are never more than `limit`, if that is known.
fn budget_within(text: &str, limit: Option<u64>) -> Result<u64, String> {
    let wrong = || {
        let (least, shown) = (BUDGET_BYTES_MIN >> 20, text.escape_debug());
        format!("it is a size of {least}MiB or more, or a percentage up to 100%, not '{shown}'")
    };
    let bytes = match text.trim().strip_suffix('%') {
        Some(number) => {
            let percent = number.trim().parse::<f64>().ok().filter(|&it| it > 0.0 && it <= 100.0);
            let whole = limit.unwrap_or(MEMORY_BYTES_DEFAULT);
            percent.map(|percent| ((whole as f64 * percent / 100.0) as u64).max(BUDGET_BYTES_MIN))
        }
        None => size(text).ok().filter(|&bytes| bytes >= BUDGET_BYTES_MIN),
    };
    bytes.map(|bytes| bytes.min(limit.unwrap_or(u64::MAX))).ok_or_else(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_a_size_or_a_percentage_within_the_limit() {
        for (text, mib) in
            [("256MiB", 256), ("25%", 256), ("12.5 %", 128), ("100%", 1024), ("2Gi", 1024), ("1%", 64)]
        {
            assert_eq!(budget_within(text, Some(1 << 30)), Ok(mib << 20), "{text}");
        }
        for text in ["", "%", "0%", "101%", "-5%", "NaN%", "512", "much"] {
            assert!(check_budget(text).is_err(), "{text}");
        }
    }

    #[test]
    fn where_the_limit_is_unknown_a_size_holds_as_it_is_given() {
        assert_eq!(budget_within("8GiB", None), Ok(8 << 30));
        assert_eq!(budget_within("50%", None), Ok(MEMORY_BYTES_DEFAULT / 2));
    }
}
