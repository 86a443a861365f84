//! The `certs` commands. Those of `folders` need no login; those of `records` need an administrator.

pub(super) mod folders;
pub(super) mod records;
