//! A user, and the tokens that stand for it.

use super::hashes::{Digest, PasswordHash};
use super::rights::{Limits, Rights};
use crate::limits::USER_NAME_BYTES_MAX;
use gtstore_protocol::limits::access::TOKEN_NOTE_BYTES_MAX;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::field::{Max, NoneIsZero};
use gtstore_protocol::wire::layout::structs;

/// The name of a cluster's first user.
pub const ADMIN: &str = "admin";
/// The user whom a Redis client logs in as if it gives only a password.
pub const DEFAULT_USER: &str = "default";
/// The user of the token that `gtstore serve` reads from a file.
pub const MONITOR: &str = "monitor";
/// The start of every token, by which people and scanners of leaked secrets recognise one.
const TOKEN_PREFIX: &str = "gts_";

/// A person or program that may log in.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct User {
    /// Random, so that it differs from that of a dropped user of the same name.
    pub id: u128,
    /// The user's name, which is also the common name of its certificates.
    pub name: String,
    /// What the user may do.
    pub rights: Rights,
    /// The user's rate limits.
    pub limits: Limits,
    /// The hash of the password; `None` if the user logs in only with tokens or certificates.
    pub password: Option<PasswordHash>,
}

/// What the cluster knows of a token. The token itself is shown once, by the command that makes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token {
    pub digest: Digest,
    /// The name of the user whose rights the token has. Dropping the user removes the token.
    pub user: String,
    /// A note on what the token is for.
    pub note: String,
    pub created: WallMs,
    /// When the token expires; `None` if it never does.
    pub expires: Option<WallMs>,
}

structs! {
    User { id, name: Max<USER_NAME_BYTES_MAX>, rights, limits, password }
    Token { digest, user: Max<USER_NAME_BYTES_MAX>, note: Max<TOKEN_NOTE_BYTES_MAX>, created, expires: NoneIsZero }
}

impl User {
    /// A user without a password or limits.
    #[must_use]
    pub fn new(id: u128, name: &str, rights: Rights) -> Self {
        Self { id, name: name.to_owned(), rights, limits: Limits::default(), password: None }
    }

    /// Checks the name of a new user. It has no colon, which HTTP's Basic login could not carry.
    ///
    /// # Errors
    /// The rule that it breaks.
    pub fn check_name(name: &str) -> Result<(), String> {
        let fine = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-' | b'@');
        let begins_well = name.starts_with(|first: char| first.is_ascii_alphanumeric());
        if begins_well && name.len() <= USER_NAME_BYTES_MAX && name.bytes().all(fine) {
            return Ok(());
        }
        Err(format!(
            "{name:?} is no user name: a name has 1 to {USER_NAME_BYTES_MAX} of a-z A-Z 0-9 _ . - @, and begins with \
             a letter or digit"
        ))
    }
}

impl Token {
    /// The text of a new token, from 256 random bits.
    #[must_use]
    pub fn secret(random: [u128; 2]) -> Secret {
        Secret::new(format!("{TOKEN_PREFIX}{:032x}{:032x}", random[0], random[1]))
    }

    /// Whether a secret has the form of a token, as opposed to a password.
    #[must_use]
    pub fn is_like(secret: &Secret) -> bool {
        secret.expose().strip_prefix(TOKEN_PREFIX).is_some_and(|digits| digits.len() == 64)
    }

    /// Whether the token has not expired yet.
    #[must_use]
    pub fn is_valid(&self, wall: WallMs) -> bool {
        self.expires.is_none_or(|expires| wall < expires)
    }
}
