//! Reads a new password and hashes it. Only the hash leaves this process.

use super::random_bits;
use crate::exit::{Exit, Failure};
use crate::terminal;
use gtstore_access::{HashMemory, PasswordHash};
use gtstore_admin::access::check_password;
use gtstore_protocol::limits::access::PASSWORD_COST;
use gtstore_protocol::secret::Secret;
use gtstore_server::console::say;
use std::io::{self, IsTerminal};

/// Where a new password comes from. It is never a command-line argument.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PasswordSource {
    /// The password is typed at the terminal, if there is one.
    Terminal,
    /// The first line of standard input.
    Stdin,
    /// There is to be no password.
    Nowhere,
}

/// The hash of a new password; `None` if there is no terminal to ask at, or nothing was typed after `prompt`.
pub(super) fn new_hash(source: PasswordSource, prompt: &str) -> Result<Option<PasswordHash>, Failure> {
    new_password(source, prompt)?.as_ref().map(hash).transpose()
}

/// Like [`new_hash`], for a caller that logs in with the password.
pub(super) fn new_password(source: PasswordSource, prompt: &str) -> Result<Option<Secret>, Failure> {
    let line = match source {
        PasswordSource::Stdin if !io::stdin().is_terminal() => terminal::read_line()?.unwrap_or_default(),
        PasswordSource::Stdin | PasswordSource::Terminal if io::stdin().is_terminal() => {
            let line = terminal::read_hidden(prompt)?;
            if line.is_empty() {
                return Ok(None);
            }
            checked(&line)?;
            if terminal::read_hidden("Once more: ")? != line {
                return Err(Failure::error("the two passwords differ; nothing was changed"));
            }
            line
        }
        PasswordSource::Stdin | PasswordSource::Terminal | PasswordSource::Nowhere => return Ok(None),
    };
    let password = checked(&line)?;
    if password.trim() != password {
        say("note: the password begins or ends with white space, which clients must send too");
    }
    if !password.is_ascii() {
        say("note: the password is not ASCII. It is compared as typed here, \
             and other systems may compose accents differently");
    }
    Ok(Some(Secret::new(password)))
}

pub(crate) fn hash(password: &Secret) -> Result<PasswordHash, Failure> {
    hash_in(password, &mut HashMemory::default())
}

/// Like [`hash`], in memory that is used again.
pub(crate) fn hash_in(password: &Secret, memory: &mut HashMemory) -> Result<PasswordHash, Failure> {
    let hash = PasswordHash::new_in(password, random_bits()?, PASSWORD_COST, memory);
    hash.ok_or_else(|| Failure::error("the password cannot be hashed"))
}

/// The password in a line, if it is of a valid length.
fn checked(line: &[u8]) -> Result<&str, Failure> {
    check_password(line.strip_suffix(b"\r").unwrap_or(line)).map_err(|why| Failure::new(Exit::Usage, why))
}
