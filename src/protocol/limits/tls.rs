//! Caps and timeouts of encrypted connections, and of connections that have not logged in.

use std::time::Duration;

/// Most bytes read from a connection before its login, and again for its TLS handshake. A chain of certificates takes
/// a few KiB, and so do a browser's headers.
pub const STRANGER_BYTES_MAX: usize = 16 << 10;
/// How long an HTTP or Redis connection may take to log in, its TLS handshake included.
pub const STRANGER_TIMEOUT: Duration = Duration::from_secs(10);
/// Applicants for certificates get places of their own: one for this many of clients. Each stays for one round trip.
pub const APPLICANT_SHARE: usize = 4;
/// Strangers may hold one in this many HTTP places at the cost of idle connections that have logged in. Without a
/// share, newcomers to a full server would close each other before their logins.
pub const HTTP_STRANGER_SHARE: usize = 8;
/// Bytes buffered by all HTTP connections above which a stranger's response is not kept if its socket does not take
/// it. The other half is for those that have logged in.
pub const HTTP_STRANGER_BYTES_MAX: usize = super::HTTP_BYTES_MAX / 2;
/// While the loop has other work, accepted TLS handshakes get one part in this many of its time.
pub const HANDSHAKE_SHARE: u32 = 4;
/// Longest time that one turn spends on accepted TLS handshakes: about five of them.
pub const HANDSHAKE_TIME_PER_TURN: Duration = Duration::from_millis(1);
/// How long a client that has sent a password waits for the Welcome, in milliseconds. A busy server checks passwords
/// slowly. It is below [`HELLO_TIMEOUT`](super::HELLO_TIMEOUT), at which both sides give up.
pub const PASSWORD_WELCOME_MS: u64 = 4500;
/// Longest user name in a login, in bytes. With the secret it must fit into the frame of a Hello.
pub const LOGIN_NAME_BYTES_MAX: usize = 256;
/// Longest password or token, in bytes.
pub const SECRET_BYTES_MAX: usize = 512;
/// Largest file of certificates or of a key, in bytes. A system's bundle of public authorities has about 200 KiB.
pub const PEM_BYTES_MAX: usize = 1 << 20;
/// Pause before files that cannot be used are read a second time at a start. A renewal syncs between its renames.
pub const PEM_SETTLE: Duration = Duration::from_millis(100);
/// Most authorities that a server trusts. Each could sign a login, so a system's bundle of about 140 must not pass.
pub const AUTHORITIES_MAX: usize = 100;
/// Most bytes of the certificates that one side sends, in DER. With the rest they fit into [`STRANGER_BYTES_MAX`].
pub const CHAIN_BYTES_MAX: usize = 12 << 10;
/// Most bytes of its authorities' names that a server sends when it asks for a certificate. Beyond that it sends none.
pub const AUTHORITY_NAMES_BYTES_MAX: usize = 2 << 10;
/// Most authorities that a server sends with its certificate. More would not fit into a handshake.
pub const AUTHORITIES_SENT_MAX: usize = 4;
/// Interval at which a server checks that the certificates of its open connections are still good.
pub const TRUST_SWEEP_EVERY: Duration = Duration::from_millis(500);
/// Interval at which a server or client looks for new certificates in its directory.
pub const TLS_RELOAD_EVERY: Duration = Duration::from_secs(1);
