//! Counts warnings and errors by their place in the source, for bug reports. It keeps none of their text.

use gtstore_net::clock::wall;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::operator::{WARNINGS_MAX, Warning};
use log::{Level, Record};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// A module, and a line in its file.
type Source = (&'static str, u32);

/// For each source line, how many warnings or errors it has logged, and when it last did.
static COUNTS: Mutex<BTreeMap<Source, (u64, WallMs)>> = Mutex::new(BTreeMap::new());

pub(super) fn count(record: &Record<'_>) {
    if record.level() <= Level::Warn
        && let Some(source) = record.module_path_static().zip(record.line())
    {
        let mut counts = COUNTS.lock().unwrap_or_else(PoisonError::into_inner);
        let (count, last) = counts.entry(source).or_default();
        (*count, *last) = (*count + 1, wall());
    }
}

/// The counts since the start of the process.
pub(crate) fn warnings() -> Vec<Warning> {
    let counts = COUNTS.lock().unwrap_or_else(PoisonError::into_inner);
    let all = counts.iter().take(WARNINGS_MAX);
    all.map(|((module, line), &(count, last))| Warning { source: format!("{module}:{line}"), count, last })
        .collect()
}
