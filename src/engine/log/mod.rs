//! The append-only log: its file formats, its writer and its bookkeeping. See `docs/design/files.md`.
//!
//! | file | owns |
//! |---|---|
//! | `record`, `manifest`, `index_file`, `index_codec` | the file formats |
//! | `appender` | this turn's batch, log positions and tickets |
//! | `writer`, `scan` | carrying out disk requests; reading a segment in order |
//! | `segments`, `blocks`, `shrinking` | live bytes per segment, where in it they lie, and whether they are falling |
//! | `valueless` | live records that the index does not point to |
//! | `reads` | reads in flight |

pub(super) mod appender;
mod blocks;
mod index_codec;
pub mod index_file;
pub(super) mod manifest;
pub(super) mod reads;
pub(super) mod record;
pub(super) mod scan;
pub(super) mod segments;
mod shrinking;
#[cfg(test)]
pub(super) mod testing;
pub(super) mod valueless;
pub(super) mod writer;
