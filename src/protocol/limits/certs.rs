//! Caps and validity periods of the cluster's CA.

/// A day in milliseconds.
pub const DAY_MS: u64 = 86_400_000;

/// How long a CA certificate is valid. Replacing a CA takes a few steps, so it should be rare.
pub const AUTHORITY_VALID_MS: u64 = 3650 * DAY_MS;
/// How long a server's certificate is valid by default. A server renews it when a third of that time is left, so it can
/// be down for 30 days without its certificate expiring.
pub const MEMBER_VALID_MS: u64 = 90 * DAY_MS;
/// How long a user's certificate is valid by default. It is renewed only by an explicit command.
pub const USER_VALID_MS: u64 = 365 * DAY_MS;
/// The shortest validity of a certificate, in milliseconds. Renewal starts when a third is left, so this leaves it one
/// second.
pub const VALID_MS_MIN: u64 = 3000;
/// A certificate is valid from this long before it is signed, so that a machine with a slow clock accepts it.
pub const BACKDATE_MS: u64 = 3_600_000;

/// Most certificate holders, and most revocations, in the access list. Each takes about 100 bytes on every server.
pub const HOLDERS_MAX: usize = 4096;
/// Most unexpired invitations: more than the nodes that anybody starts in the hour for which one is valid. An
/// invitation for several nodes counts once per node.
pub const INVITATIONS_MAX: usize = 1024;
/// Most nodes that one invitation may admit. It leaves room for other invitations.
pub const INVITED_NODES_MAX: u16 = 256;
/// Longest common name of a certificate, in bytes (RFC 5280, `ub-common-name`).
pub const COMMON_NAME_BYTES_MAX: usize = 64;
/// Most host names and addresses that an administrator may put in a certificate. Its server may request as many again.
/// With both lists full, the certificate still fits in a handshake.
pub const HOSTS_MAX: usize = 16;
/// Longest host name in bytes (RFC 1035).
pub const HOST_BYTES_MAX: usize = 253;
/// The size of an uncompressed P-256 public key in bytes. The CA signs no other kind of key.
pub const PUBLIC_KEY_BYTES: usize = 65;
/// Most bytes of a certificate, or of all CA certificates together, as PEM. An RSA CA certificate takes 2 KiB.
pub const PEM_BYTES_MAX: usize = 64 << 10;
