//! The caps and intervals of users, rights and logins, each with its reason.

/// Most read patterns of one user, and separately most write patterns. Each request is matched against them in turn.
pub const PATTERNS_MAX: usize = 32;
/// Longest note on a token, in bytes. It is a column of `gtstore token list`.
pub const TOKEN_NOTE_BYTES_MAX: usize = 100;
/// Longest administrative request in bytes. It fits a user with the most patterns, each as long as the longest key.
pub const ACCESS_REQUEST_BYTES_MAX: usize = 80 << 10;
/// How long a manager that has just started waits, in milliseconds, for nodes to offer a newer access list before it
/// changes its own. Nodes reconnect within about a second.
pub const ACCESS_ROLL_CALL_MS: u64 = 3000;
/// How long `gtstore security close` counts an anonymous or unencrypted client as recently seen, in milliseconds.
pub const CLIENT_SEEN_LATELY_MS: u64 = 10 * 60 * 1000;

/// The cost of a password hash: memory in KiB, and number of passes. These are argon2id's defaults.
pub const PASSWORD_COST: (u32, u32) = (19 * 1024, 2);
/// Longest new password in bytes. It must fit in the first message of a connection, which carries the login.
pub const PASSWORD_BYTES_MAX: usize = 256;
