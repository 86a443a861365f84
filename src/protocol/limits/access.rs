//! The caps and intervals of users, rights and logins, each with its reason.

/// Most users. Every change sends the whole access list to every node.
pub const USERS_MAX: usize = 1024;
/// Longest user name in bytes: the limit of a certificate's common name.
pub const USER_NAME_BYTES_MAX: usize = 64;
/// Most read patterns of one user, and most write patterns. Each request is compared with them in turn.
pub const PATTERNS_MAX: usize = 32;
/// Most tokens, of all users together.
pub const TOKENS_MAX: usize = 4096;
/// Longest note on a token, in bytes. It is a column of `gtstore token list`.
pub const TOKEN_NOTE_BYTES_MAX: usize = 100;
/// Encoded size beyond which the access list takes no more users, rights or tokens, so that a listing fits one reply.
pub const ACCESS_LIST_BYTES_MAX: usize = 1 << 20;
/// Longest administrative request in bytes: a user with all its patterns at the longest key.
pub const ACCESS_REQUEST_BYTES_MAX: usize = 80 << 10;
/// Most requests that wait for the manager's disk. More are refused.
pub const ACCESS_WAITING_MAX: usize = 1024;
/// Longest time after its start that the manager waits for a node's newer list before it changes its own. Nodes redial
/// within about a second.
pub const ACCESS_ROLL_CALL_MS: u64 = 3000;
/// Longest time after the first member has connected that the manager takes a node's newer list. Otherwise one dead
/// member would let a stolen certificate replace the list at any time.
pub const ACCESS_RECOVERY_MS: u64 = 10 * 60 * 1000;
/// Pause before a node tries again to store a list that its disk refused.
pub const ACCESS_STORE_RETRY_MS: u64 = 1000;
/// How long a command waits for all nodes to confirm a change before it names those that have not.
pub const ACCESS_CONFIRM_MS: u64 = 2000;
/// How long an anonymous or unencrypted client counts as seen lately, for `gtstore security close`.
pub const CLIENT_SEEN_LATELY_MS: u64 = 10 * 60 * 1000;
/// How long `gtstore security close` watches a client without an open connection before it takes it for gone.
pub const CLIENT_QUIET_MS: u64 = 5000;
/// Most such clients that a server remembers and lists: more than anybody reads.
pub const CLIENTS_LISTED_MAX: usize = 64;

/// Memory of a password's hash in KiB, and its passes: argon2id's defaults.
pub const PASSWORD_COST: (u32, u32) = (19 * 1024, 2);
/// The highest cost that a stored hash may have, since every login pays it on a server.
pub const PASSWORD_COST_MAX: (u32, u32) = (64 * 1024, 4);
/// Fewest characters of a new password.
pub const PASSWORD_CHARS_MIN: usize = 8;
/// Longest new password in bytes. It must fit a Hello.
pub const PASSWORD_BYTES_MAX: usize = 256;
/// Pause before the manager tries again to store the names of nodes, so that a failing disk does not keep it busy.
pub const NAME_AGAIN_MS: u64 = 5000;
