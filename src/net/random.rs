//! Randomness from the operating system: ids, and the jitter of retries.

use ring::rand::{SecureRandom, SystemRandom};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io;

/// A random 128-bit unique id. Never 0, which means "unknown".
///
/// # Errors
/// The system has no random source.
pub fn id() -> io::Result<u128> {
    let mut bytes = [0; 16];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| io::Error::other("the system's random source has failed"))?;
    Ok(u128::from_le_bytes(bytes).max(1))
}

/// A random delay between `ms / 2` and `ms`, so that callers that failed together do not retry together.
#[must_use]
pub fn jittered(ms: u64) -> u64 {
    let chance = RandomState::new().build_hasher().finish();
    ms - chance % (ms / 2 + 1)
}

/// The low 64 bits of the kernel's boot id; 0 if unavailable.
#[must_use]
pub fn boot_id() -> u64 {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    u128::from_str_radix(&text.trim().replace('-', ""), 16).unwrap_or(0) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_differ_and_are_never_unknown() {
        let (a, b) = (id().unwrap(), id().unwrap());
        assert!(a != b && a != 0 && b != 0);
    }

    #[test]
    fn jitter_stays_between_half_and_all() {
        for ms in [0, 1, 2, 50, 1000] {
            for _ in 0..100 {
                assert!((ms / 2..=ms).contains(&jittered(ms)));
            }
        }
    }

    #[test]
    fn a_boot_has_one_id() {
        assert_eq!(boot_id(), boot_id());
    }
}
