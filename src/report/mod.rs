//! What is told of a cluster, to people and to programs: the command line and HTTP tell it in the same
//! words.
//!
//! Pure translation of what processes say; it asks nobody. Called by `shell::cli` and `gateway`.

pub(crate) mod checkup;
pub(crate) mod diagnosis;
pub(crate) mod finding;
pub(crate) mod heat;
pub(crate) mod json;
pub(crate) mod quorum;
pub(crate) mod ranges;
pub(crate) mod standing;
pub(crate) mod status;
pub(crate) mod survey;
pub(crate) mod tally;
