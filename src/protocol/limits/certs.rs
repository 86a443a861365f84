//! Caps and lifetimes of the certificate authority.

/// A day.
pub const DAY_MS: u64 = 86_400_000;

/// Lifetime of an authority. Replacing one takes a few steps, so it should be rare.
pub const AUTHORITY_VALID_MS: u64 = 3650 * DAY_MS;
/// Default lifetime of a server's certificate. Servers renew with a third left, so one may be down for 30 days.
pub const MEMBER_VALID_MS: u64 = 90 * DAY_MS;
/// Default lifetime of a user's certificate, which somebody has to renew by a command.
pub const USER_VALID_MS: u64 = 365 * DAY_MS;
/// Lower bound on a certificate's lifetime, which leaves a whole second for the renewal.
pub const VALID_MS_MIN: u64 = 3000;
/// A certificate begins this long before it is signed, so that a machine with a slow clock accepts it.
pub const BACKDATE_MS: u64 = 3_600_000;

/// Holders of certificates, and revocations, that the access list keeps. Each takes about 100 bytes on every server.
pub const HOLDERS_MAX: usize = 4096;
/// Invitations that have not expired. More than the nodes that anybody starts within their hour. One for several nodes
/// counts once for each.
pub const INVITATIONS_MAX: usize = 1024;
/// Nodes that one invitation is good for, which leaves room for other invitations.
pub const INVITED_NODES_MAX: u16 = 256;
/// Bytes of a certificate's common name (RFC 5280, `ub-common-name`).
pub const COMMON_NAME_BYTES_MAX: usize = 64;
/// Host names and addresses that an administrator gives a certificate, and again those that its server asks for. With
/// both at their longest it still fits into a handshake.
pub const HOSTS_MAX: usize = 16;
/// Bytes of a host name (RFC 1035).
pub const HOST_BYTES_MAX: usize = 253;
/// Bytes of a P-256 public key, uncompressed: the only kind that is signed.
pub const PUBLIC_KEY_BYTES: usize = 65;
/// Bytes of a certificate, or of all authorities, as PEM. An RSA authority takes 2 KiB.
pub const PEM_BYTES_MAX: usize = 64 << 10;
