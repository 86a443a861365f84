//! The replaced passwords of the user `default`, and the revoked tokens of the user `monitor`.
//!
//! `gtstore serve` takes those two secrets from files, and asks for this record so that an outdated file brings none
//! back. The record is a part of the access list from level 13 on.

use super::hashes::{Digest, HashMemory, PasswordHash};
use super::list::AccessList;
use super::user::{DEFAULT_USER, MONITOR};
use crate::limits::FORMER_SECRETS_MAX;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::wire::field::List;
use gtstore_protocol::wire::layout::{enums, structs};

/// What is stored in place of a password or a token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hashed {
    Password(PasswordHash),
    Token(Digest),
}

/// The secrets that no longer log in.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Former {
    /// Whether the record goes back to the cluster's first access list.
    pub is_whole: bool,
    /// The secrets, oldest first.
    pub secrets: Vec<Hashed>,
}

enums! {
    Hashed, "hashed secret" { 1 => Password(hash), 2 => Token(digest) }
}

structs! {
    Former { is_whole, secrets: List<FORMER_SECRETS_MAX> }
}

impl Hashed {
    /// Whether this stands for the secret. That is slow for a password: never call it on an event loop.
    #[must_use]
    pub fn matches(&self, secret: &Secret, memory: &mut HashMemory) -> bool {
        match self {
            Self::Password(hash) => hash.verify(secret, memory),
            Self::Token(digest) => *digest == Digest::of(secret),
        }
    }
}

impl AccessList {
    /// The present password of `default`, and the present tokens of `monitor`.
    #[must_use]
    pub fn file_secrets(&self) -> Vec<Hashed> {
        let password = self.user(DEFAULT_USER).and_then(|user| user.password).map(Hashed::Password);
        let tokens = self.tokens.iter().filter(|token| token.user == MONITOR);
        password.into_iter().chain(tokens.map(|token| Hashed::Token(token.digest))).collect()
    }

    /// Records which of the [`file_secrets`](Self::file_secrets) from `before` a change are gone. It needs level 13.
    pub fn note_former(&mut self, mut before: Vec<Hashed>) {
        let present = self.file_secrets();
        before.retain(|secret| !present.contains(secret));
        if before.is_empty() {
            return;
        }
        let former = self.former_mut();
        former.secrets.extend(before);
        let excess = former.secrets.len().saturating_sub(FORMER_SECRETS_MAX);
        former.secrets.drain(..excess);
        former.is_whole &= excess == 0;
    }

    pub(super) fn former_mut(&mut self) -> &mut Former {
        // The record is encoded after the names, so those must be present.
        self.names.get_or_insert_default();
        self.former.get_or_insert_default()
    }
}
