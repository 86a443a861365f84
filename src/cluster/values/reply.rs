//! A reply to a Redis command, before the protocol is chosen. Each variant says how RESP2 and RESP3 write it.

use bytes::Bytes;
use std::borrow::Cow;

/// What a command answers.
#[derive(Clone, PartialEq, Debug)]
pub enum Reply {
    /// `+OK`: one line.
    Status(&'static str),
    /// A status line that a script has made. It contains no line end.
    Line(String),
    /// `-ERR ...`: one line that begins with the error's word. Made by [`Reply::error`].
    Error(ErrorReply),
    /// An integer, such as `:1`.
    Integer(i64),
    /// `:1` in RESP2, `#t` in RESP3.
    Boolean(bool),
    /// A bulk string, such as `$3 abc`.
    Bulk(Bytes),
    /// Text for people, such as INFO's: a bulk string in RESP2, `=... txt:` in RESP3.
    Text(String),
    /// The digits of [`double_text`]: a bulk string in RESP2, `,1.5` in RESP3.
    Double(f64),
    /// No value: `$-1` in RESP2, `_` in RESP3.
    Nil,
    /// No array: `*-1` in RESP2, `_` in RESP3.
    NilArray,
    /// An array, such as `*2 ...`.
    Array(Vec<Reply>),
    /// An array in RESP2, `~2 ...` in RESP3.
    Set(Vec<Reply>),
    /// A flat array in RESP2, `%2 ...` in RESP3.
    Map(Vec<(Reply, Reply)>),
    /// A flat array in RESP2, an array of arrays of two in RESP3.
    Pairs(Vec<(Reply, Reply)>),
    /// The entries of streams by their keys: an array of arrays of two in RESP2, `%2 ...` in RESP3.
    Keyed(Vec<(Reply, Reply)>),
    /// The messages of a script, each as an array of whether it is sharded, its channel and its payload; and then its
    /// reply. The session publishes the messages, and writes only that reply.
    Publishing(Vec<Reply>),
}

/// An error, and what became of its command. Clients learn that from the first words of the text.
#[derive(Clone, PartialEq, Debug)]
pub struct ErrorReply {
    pub text: Cow<'static, str>,
    pub fate: Fate,
}

/// What became of a command that was answered with an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate {
    /// The command has had no effect, and a retry would fail too.
    Refused,
    /// The command has had no effect, and a retry may succeed: `TRYAGAIN` and `CLUSTERDOWN`.
    Transient,
    /// The command may have been applied: `ERR outcome unknown`.
    Unknown,
}

impl Reply {
    /// `+OK`.
    pub const OK: Self = Self::Status("OK");
    /// The error for options that a command does not have, or that exclude each other.
    pub const SYNTAX: Self = Self::fixed_error("ERR syntax error");
    /// The error for an argument or a value that is no 64-bit integer.
    pub const NOT_AN_INTEGER: Self = Self::fixed_error("ERR value is not an integer or out of range");
    /// The error for a command on a key of another kind.
    pub const WRONG_TYPE: Self =
        Self::fixed_error("WRONGTYPE Operation against a key holding the wrong kind of value");

    /// A refusal that may quote a client's bytes.
    #[must_use]
    pub fn error(text: impl Into<String>) -> Self {
        Fate::Refused.error(text)
    }

    /// A refusal whose text is one line.
    #[must_use]
    pub const fn fixed_error(text: &'static str) -> Self {
        Fate::Refused.fixed_error(text)
    }

    /// What became of the command, if this is an error.
    #[must_use]
    pub fn fate(&self) -> Option<Fate> {
        if let Self::Error(error) = self { Some(error.fate) } else { None }
    }

    /// Turns the error of a command that has exceeded a limit inside a MULTI into the reply to EXEC, by adding that the
    /// whole MULTI was discarded.
    #[must_use]
    pub fn discarding_multi(self) -> Self {
        let Self::Error(error) = self else { return self };
        error.fate.error(format!("{}; the whole MULTI was discarded", error.text))
    }

    /// The error for a command, named in lower case, with too few or too many arguments.
    #[must_use]
    pub fn wrong_arity(name: &str) -> Self {
        Self::error(format!("ERR wrong number of arguments for '{name}' command"))
    }

    /// A bulk string.
    #[must_use]
    pub fn bulk(bytes: impl Into<Bytes>) -> Self {
        Self::Bulk(bytes.into())
    }

    /// A length or a count.
    #[must_use]
    pub fn count(count: usize) -> Self {
        Self::Integer(i64::try_from(count).unwrap_or(i64::MAX))
    }

    /// An array of bulk strings.
    #[must_use]
    pub fn bulks(items: impl IntoIterator<Item = Bytes>) -> Self {
        Self::Array(items.into_iter().map(Self::Bulk).collect())
    }

    /// The bytes that the reply takes in memory if it shares no buffer. It takes fewer on the wire.
    #[must_use]
    pub fn weight(&self) -> usize {
        let content = match self {
            Self::Integer(_) | Self::Boolean(_) | Self::Double(_) | Self::Nil | Self::NilArray => 0,
            Self::Status(text) => text.len(),
            Self::Error(error) => error.text.len(),
            Self::Text(text) | Self::Line(text) => text.len(),
            Self::Bulk(bytes) => bytes.len(),
            Self::Array(items) | Self::Set(items) | Self::Publishing(items) => {
                items.iter().map(Self::weight).sum()
            }
            Self::Map(pairs) | Self::Pairs(pairs) | Self::Keyed(pairs) => {
                pairs.iter().map(|(a, b)| a.weight() + b.weight()).sum()
            }
        };
        size_of::<Self>() + content
    }

    /// Calls `each` for this reply and for every item within it, with the length of its bulk string or else 0.
    pub(crate) fn visit(&self, each: &mut impl FnMut(usize)) {
        each(if let Self::Bulk(bytes) = self { bytes.len() } else { 0 });
        if let Self::Array(items) | Self::Set(items) | Self::Publishing(items) = self {
            items.iter().for_each(|item| item.visit(each));
        } else if let Self::Map(pairs) | Self::Pairs(pairs) | Self::Keyed(pairs) = self {
            pairs.iter().flat_map(|(name, item)| [name, item]).for_each(|item| item.visit(each));
        }
    }
}

impl Fate {
    /// An error with this fate. Line ends become spaces, since they would end the reply.
    #[must_use]
    pub fn error(self, text: impl Into<String>) -> Reply {
        Reply::Error(ErrorReply { text: text.into().replace(['\r', '\n'], " ").into(), fate: self })
    }

    /// An error with this fate, whose text is one line.
    #[must_use]
    pub const fn fixed_error(self, text: &'static str) -> Reply {
        Reply::Error(ErrorReply { text: Cow::Borrowed(text), fate: self })
    }
}

impl From<bool> for Reply {
    fn from(is_so: bool) -> Self {
        Self::Integer(is_so.into())
    }
}

impl From<Option<Bytes>> for Reply {
    fn from(value: Option<Bytes>) -> Self {
        value.map_or(Self::Nil, Self::Bulk)
    }
}

/// A score as Redis prints it: the fewest digits that read back the same, with an exponent if it is far from 1.
#[must_use]
pub fn double_text(number: f64) -> String {
    let size = number.abs();
    if size <= (1_u64 << 62) as f64 && number.fract() == 0.0 && number != 0.0 {
        (number as i64).to_string()
    } else if !number.is_finite() || number == 0.0 || (1e-6..1e18).contains(&size) {
        number.to_string()
    } else if size > 1.0 {
        format!("{number:e}").replace('e', "e+")
    } else {
        format!("{number:e}")
    }
}
