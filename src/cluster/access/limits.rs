//! The limits of users, logins and the audit, each with its reason.

use gtstore_protocol::limits::certs::DAY_MS;

/// Most users. Every change sends the whole access list to every node.
pub(crate) const USERS_MAX: usize = 1024;
/// Longest user name in bytes: the limit of a certificate's common name.
pub(crate) const USER_NAME_BYTES_MAX: usize = 64;
/// Most tokens, of all users together.
pub(crate) const TOKENS_MAX: usize = 4096;
/// Encoded size beyond which the access list takes no more users, rights or tokens, so that a listing fits one reply.
pub(crate) const ACCESS_LIST_BYTES_MAX: usize = 1 << 20;
/// Most requests that wait for the manager's disk. More are refused.
pub(crate) const ACCESS_WAITING_MAX: usize = 1024;
/// How long the manager still takes a node's newer list after the first member has connected, in milliseconds. Without
/// this bound, one dead member would let a stolen certificate replace the list at any time.
pub(crate) const ACCESS_RECOVERY_MS: u64 = 10 * 60 * 1000;
/// Pause before a node tries again to store a list that its disk refused.
pub(crate) const ACCESS_STORE_RETRY_MS: u64 = 1000;
/// How long a manager's reply shows that a node is in touch, in milliseconds. A node asks twice a second. The manager
/// keeps a version that a peer has passed on for as long.
pub(crate) const ACCESS_IN_TOUCH_MS: u64 = 1500;
/// Most replaced passwords and revoked tokens that the list remembers. A machine with a changed password file computes
/// one slow hash for each.
pub(crate) const FORMER_SECRETS_MAX: usize = 64;
/// Most clients without a login or without TLS that a server remembers and lists: more than anybody reads.
pub(crate) const CLIENTS_LISTED_MAX: usize = 64;

/// Most memory that a stored password hash may take to compute, in KiB. Every login costs a server that much.
pub(crate) const PASSWORD_MEMORY_KIB_MAX: u32 = 64 * 1024;
/// Most passes over its memory that a stored password hash may take, since every login costs a server their time.
pub(crate) const PASSWORD_PASSES_MAX: u32 = 4;

/// Longest text in an entry, in bytes. It holds the longest key with its keyspace, if the key needs no escapes.
pub(crate) const AUDIT_DETAIL_BYTES_MAX: usize = 1200;
/// Most different refusals of one action that are written in a period. Anybody can cause them, without a login.
pub(crate) const AUDIT_REFUSALS_MAX: usize = 64;
/// Most keys of one request that get a line each. One Redis command may name enough to fill a queue and a file.
pub(crate) const AUDIT_KEYS_MAX: usize = 256;

/// `health` warns of a certificate with at most this long left, in milliseconds. Servers renew the certificates of the
/// cluster's CA with 30 days left.
pub(crate) const ENDS_SOON_MS: u64 = 14 * DAY_MS;

/// Most certificates that one holder of a user's certificate gets in a day. Each costs a sync on every server, and a
/// line in the audit.
pub(crate) const USER_RENEWALS_PER_DAY_MAX: u8 = 20;
/// Most dropped users whose old certificates are remembered as invalid. Beyond this the earliest is forgotten, and a
/// user's certificate from the cluster's own CA is valid only with a record.
pub(crate) const DROPPED_MAX: usize = 4096;

/// How far a user may run ahead of its limits, in milliseconds, so that a burst within the average passes.
pub(crate) const LIMIT_BURST_MS: u64 = 1000;
/// With this many revocations in force, a standing invitation revokes no more predecessors. The other half of the list
/// stays free, so that a thief of the invitation cannot keep an operator from revoking it.
pub(crate) const REVOKED_BY_STANDING_MAX: usize = gtstore_protocol::limits::certs::HOLDERS_MAX / 2;
