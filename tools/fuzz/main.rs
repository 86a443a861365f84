//! The program that libFuzzer drives. libFuzzer owns the command line, so the environment names the target.

#![no_main]

use gtstore_fuzz::Target;
use std::sync::LazyLock;

static TARGET: LazyLock<Target> = LazyLock::new(Target::prepare);

libfuzzer_sys::fuzz_target!(init: LazyLock::force(&TARGET), |input: &[u8]| (TARGET.check)(input));
