//! The fuzzing harnesses, one to a file (`README.md`). Each has `seeds`, and a `check` that panics at a finding.

#![allow(clippy::expect_used, clippy::panic, reason = "a panic is how a harness reports a finding")]

mod backup;
mod frames;
mod http;
mod input;
mod log;
mod rdb;
mod resp;
mod restore;
mod x509;

use std::path::PathBuf;
use std::{env, fs};

/// A parser under test.
pub struct Target {
    /// Runs one input.
    pub check: fn(&[u8]),
    seeds: fn() -> Vec<Vec<u8>>,
}

impl Target {
    /// The target that `GTSTORE_FUZZ` names. Its seeds are written to the directory `GTSTORE_SEEDS`, if that is set.
    #[must_use]
    pub fn prepare() -> Self {
        let target = match env::var("GTSTORE_FUZZ").unwrap_or_default().as_str() {
            "backup" => Self { check: backup::check, seeds: backup::seeds },
            "frames" => Self { check: frames::check, seeds: frames::seeds },
            "http" => Self { check: http::check, seeds: http::seeds },
            "log" => Self { check: log::check, seeds: log::seeds },
            "rdb" => Self { check: rdb::check, seeds: rdb::seeds },
            "resp" => Self { check: resp::check, seeds: resp::seeds },
            "restore" => Self { check: restore::check, seeds: restore::seeds },
            "x509" => Self { check: x509::check, seeds: x509::seeds },
            other => panic!("GTSTORE_FUZZ is {other:?}, which is no target; see tools/fuzz.sh --help"),
        };
        if let Some(directory) = env::var_os("GTSTORE_SEEDS").map(PathBuf::from) {
            for (number, seed) in (target.seeds)().iter().enumerate() {
                fs::write(directory.join(format!("seed-{number}")), seed).expect("a writable directory");
            }
        }
        target
    }
}
