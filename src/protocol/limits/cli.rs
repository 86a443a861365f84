//! The caps and intervals of the command line and of the files that it reads, each with its reason.

use std::time::Duration;

/// Longest time between two checks for Ctrl-C. The signal usually interrupts a wait itself, but may arrive just before
/// the wait begins.
pub const INTERRUPT_POLL: Duration = Duration::from_millis(100);
/// The timeout for one answer of `/readyz`. A starting node may first have to ask its manager.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two probes of a server that is not ready yet.
pub const PROBE_EVERY: Duration = Duration::from_millis(250);
/// Deepest nesting of YAML and TOML, which are read by recursion.
pub const SETTINGS_DEPTH_MAX: usize = 64;
