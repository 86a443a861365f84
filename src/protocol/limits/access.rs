//! The caps and intervals of users, rights and logins, each with its reason.

/// Most read patterns of one user, and most write patterns. Each request is compared with them in turn.
pub const PATTERNS_MAX: usize = 32;
/// Longest note on a token, in bytes. It is a column of `gtstore token list`.
pub const TOKEN_NOTE_BYTES_MAX: usize = 100;
/// Longest administrative request in bytes: a user with all its patterns at the longest key.
pub const ACCESS_REQUEST_BYTES_MAX: usize = 80 << 10;
/// Longest time after its start that the manager waits for a node's newer list before it changes its own. Nodes redial
/// within about a second.
pub const ACCESS_ROLL_CALL_MS: u64 = 3000;
/// How long an anonymous or unencrypted client counts as seen lately, for `gtstore security close`.
pub const CLIENT_SEEN_LATELY_MS: u64 = 10 * 60 * 1000;

/// Memory of a password's hash in KiB, and its passes: argon2id's defaults.
pub const PASSWORD_COST: (u32, u32) = (19 * 1024, 2);
/// Longest new password in bytes. It must fit a Hello.
pub const PASSWORD_BYTES_MAX: usize = 256;
