//! Caps and timeouts of encrypted connections, and of connections that have not logged in.

/// How long a client that has sent a password waits for the Welcome, in milliseconds. A busy server checks passwords
/// slowly. It is below `HELLO_TIMEOUT`, at which both sides give up.
pub const PASSWORD_WELCOME_MS: u64 = 4500;
/// Longest user name in a login, in bytes. With the secret it must fit into the frame of a Hello.
pub const LOGIN_NAME_BYTES_MAX: usize = 256;
/// Longest password or token, in bytes.
pub const SECRET_BYTES_MAX: usize = 512;
/// Largest file of certificates or of a key, in bytes. A system's bundle of public authorities has about 200 KiB.
pub const PEM_BYTES_MAX: usize = 1 << 20;
