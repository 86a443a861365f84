//! Small helpers for the words of commands and of their replies.

use crate::limits::REDIS_NAME_BYTES_MAX;
use gtstore_values::reply::Reply;

/// Bytes of a client's word that an error quotes.
const QUOTED_BYTES_MAX: usize = 128;

/// Whether a word is this one, in any case.
pub(super) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

/// A client's word, for an error.
pub(super) fn quote(word: &[u8]) -> String {
    String::from_utf8_lossy(word.get(..QUOTED_BYTES_MAX).unwrap_or(word)).into_owned()
}

/// The error for a subcommand with too many words. `name` is as in the table.
pub(super) fn too_many_words(name: &str) -> Reply {
    let name = name.to_uppercase();
    let (command, sub) = name.split_once('|').unwrap_or_default();
    Reply::error(format!(
        "ERR unknown subcommand or wrong number of arguments for '{sub}'. Try {command} HELP."
    ))
}

pub(super) fn number(number: impl TryInto<i64>) -> Reply {
    Reply::Integer(number.try_into().unwrap_or(i64::MAX))
}

pub(super) fn map(fields: impl IntoIterator<Item = (&'static str, Reply)>) -> Reply {
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
}

/// Checks that a name fits into a line of CLIENT LIST, and returns it. `what` begins the error.
pub(super) fn label(word: &[u8], what: &str) -> Result<String, Reply> {
    if word.len() > REDIS_NAME_BYTES_MAX {
        return Err(Reply::error(format!("ERR {what} cannot be longer than {REDIS_NAME_BYTES_MAX} bytes.")));
    }
    match word.iter().all(u8::is_ascii_graphic) {
        true => Ok(String::from_utf8_lossy(word).into_owned()),
        false => {
            Err(Reply::error(format!("ERR {what} cannot contain spaces, newlines or special characters.")))
        }
    }
}
