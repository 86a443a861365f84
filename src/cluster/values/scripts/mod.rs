//! Lua scripts (`docs/design/scripts.md`). A script is a command like any other, which runs further commands on its
//! [`View`]. Only its changes are replicated.
//!
//! | file | owns |
//! |---|---|
//! | this one | a script's digest, and its call as it travels between nodes |
//! | `interpreter` | compiling and running scripts |
//! | `api`, `bridge` | the table `redis`; the commands that a script calls |
//! | `convert` | replies as Lua values, and back |
//! | `library` | the scripts that a node has in memory, and the keys under which they are stored |
//! | `locks` | the scripts that need no role |

mod api;
mod bridge;
mod convert;
mod interpreter;
mod library;
mod locks;
#[cfg(test)]
mod tests;

pub use interpreter::Interpreter;
pub(crate) use interpreter::is_ended;
pub use library::{Library, index_key, is_script_key};
pub use locks::is_lock_script;

use super::call::Call;
use super::commands::{View, integer};
use super::reply::Reply;
use super::table::Flags;
use bytes::Bytes;
use gtstore_access::Rights;
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_protocol::wire::codec::{Reader, Writer};
use gtstore_protocol::wire::field::{Field, Max};
use gtstore_protocol::wire::layout::structs;
use sha1_smol::Sha1;
use std::fmt;

/// The error for a digest whose script is not known. Clients then send the text.
pub const NO_SCRIPT: Reply = Reply::fixed_error("NOSCRIPT No matching script. Please use EVAL.");

/// The SHA-1 of a script's text, which names it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Digest(pub [u8; 20]);

/// A script that a node knows.
#[derive(Clone, Debug)]
pub struct Script {
    pub digest: Digest,
    pub text: Bytes,
}

/// What the user who calls a script may do. It travels with the call, because the leader does not know the user.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Grants {
    pub user: String,
    /// The keyspace in which the script runs.
    pub keyspace: String,
    pub rights: Rights,
}

structs! {
    Grants { user: Max<KEY_BYTES_MAX>, keyspace: Max<KEY_BYTES_MAX>, rights }
}

/// The parts of a call that [`Script::bind`] has made.
///
/// ```text
/// | name | digest, and grants if any | count of keys | key ... | argument ... | text; in a run, any listings |
/// ```
struct Bound<'a> {
    digest: Digest,
    grants: Option<Grants>,
    keys: &'a [Bytes],
    args: &'a [Bytes],
    text: &'a Bytes,
}

impl Digest {
    #[must_use]
    pub fn of(text: &[u8]) -> Self {
        Self(Sha1::from(text).digest().bytes())
    }

    /// Reads 40 hexadecimal digits, in any case.
    #[must_use]
    pub fn parse(word: &[u8]) -> Option<Self> {
        let (mut digest, digit) = ([0; 20], |letter: u8| char::from(letter).to_digit(16));
        for (byte, pair) in digest.iter_mut().zip(<&[u8; 40]>::try_from(word).ok()?.as_chunks::<2>().0) {
            *byte = (digit(pair[0])? << 4 | digit(pair[1])?) as u8;
        }
        Some(Self(digest))
    }

    /// The digest of a call's script, if [`Script::bind`] has made the call.
    pub(super) fn in_call(call: &Call) -> Option<Self> {
        call.args.get(1).filter(|_| call.spec.flags.has(Flags::SCRIPT))?.first_chunk().copied().map(Self)
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl Script {
    /// Turns a client's EVAL or EVALSHA of this script into a call that can run, by adding the script's digest and
    /// text, and the caller's rights. Without `grants` the script may use any key.
    pub fn bind(self, call: &mut Call, grants: Option<&Grants>) {
        let mut word = Writer::with_capacity(self.digest.0.len());
        word.raw(&self.digest.0);
        grants.into_iter().for_each(|grants| grants.write(&mut word));
        call.args[1] = word.into_bytes();
        call.args.push(self.text);
    }
}

impl<'a> Bound<'a> {
    fn of(words: &'a [Bytes]) -> Result<Self, Reply> {
        let (text, words) = words.split_last().ok_or(NO_SCRIPT)?;
        let (keys, args) = split(words)?;
        let (&digest, grants) = words[1].split_first_chunk().ok_or(NO_SCRIPT)?;
        let read = || Grants::read(&mut Reader::new(words[1].slice_ref(grants)), "grants");
        let grants = (!grants.is_empty()).then(read).transpose().map_err(|_| NO_SCRIPT)?;
        Ok(Self { digest: Digest(digest), grants, keys, args, text })
    }
}

/// The keys and the arguments among the words of a client's EVAL or EVALSHA.
///
/// # Errors
/// The count of keys is wrong.
pub fn split(words: &[Bytes]) -> Result<(&[Bytes], &[Bytes]), Reply> {
    let [_, _, count, rest @ ..] = words else { return Err(NO_SCRIPT) };
    let count = usize::try_from(integer(count)?)
        .map_err(|_| Reply::fixed_error("ERR Number of keys can't be negative"))?;
    rest.split_at_checked(count)
        .ok_or(Reply::fixed_error("ERR Number of keys can't be greater than number of args"))
}

pub(super) fn eval(view: &mut View<'_>, words: &[Bytes]) -> Result<Reply, Reply> {
    view.interpreter()?.run(view, &Bound::of(words)?, true)
}

pub(super) fn eval_read_only(view: &mut View<'_>, words: &[Bytes]) -> Result<Reply, Reply> {
    view.interpreter()?.run(view, &Bound::of(words)?, false)
}
