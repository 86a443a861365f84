//! Randomness from the operating system: ids, and the jitter of retries.

use crate::platform::Platform;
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

/// The low 64 bits of the kernel's boot id. If that is unavailable, every call gives another random number, so that
/// each start counts as the first after a reboot.
#[must_use]
pub fn boot_id() -> u64 {
    boot_id_on(Platform::current())
}

fn boot_id_on(platform: Platform) -> u64 {
    platform.boot_id().unwrap_or_else(|| RandomState::new().build_hasher().finish())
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
    #[cfg(target_os = "linux")]
    fn a_boot_has_one_id() {
        assert_eq!(boot_id(), boot_id());
    }

    #[test]
    fn an_unknown_boot_is_never_taken_for_an_earlier_one() {
        assert_ne!(boot_id_on(Platform::Portable), boot_id_on(Platform::Portable));
    }
}
