//! Files of keys and values: `import` and `export`.
//!
//! ```text
//! import:  source -> compression -> encoding -> formats/* -> feed -> load -> cluster
//!          `------------- read/, on threads of its own --------'
//! export:  cluster -> writer -> compression -> target
//! ```
//!
//! `read/detect.rs` chooses the format from the first bytes. A new format needs a file in `formats`, and a variant of
//! `Plan` there. `live` imports a running Redis.

pub(super) mod collection;
mod compression;
mod databases;
pub(super) mod export;
mod feed;
mod formats;
pub(super) mod import;
mod lifetime;
pub(super) mod live;
mod load;
mod read;
mod record;
mod repeats;
pub(super) mod target;
mod writer;

pub use formats::rdb::count_snapshot_records;

/// How many failures an import or export prints individually; the rest are only counted.
const FAILURES_TOLD: u64 = 20;
