//! Files of keys and values: `import` and `export`.

pub(super) mod export;
mod feed;
pub(super) mod import;
mod lines;
pub(super) mod target;

/// How many failures an import or export prints individually; the rest are only counted.
const FAILURES_TOLD: usize = 20;
