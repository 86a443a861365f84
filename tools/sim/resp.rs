//! The client's side of RESP, written without the port's codec: commands as bytes, and what replies say.

use bytes::Bytes;
use gtstore_values::reply::Reply;

/// The outcome of a command, as its client saw it.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Told {
    /// A result, or an error that no fault explains.
    Reply(Reply),
    Failed,
    Unknown,
}

impl Told {
    pub(super) fn of(reply: Reply) -> Self {
        let is_failure = |text: &str| {
            ["TRYAGAIN", "CLUSTERDOWN", "ERR the database's"].iter().any(|it| text.starts_with(it))
                || text.ends_with("was discarded")
        };
        match &reply {
            Reply::Error(error) if error.text.starts_with("ERR outcome unknown") => Told::Unknown,
            Reply::Error(error) if is_failure(&error.text) => Told::Failed,
            _ => Told::Reply(reply),
        }
    }
}

/// Encodes a command as an array of bulk strings.
pub(super) fn encode<'a>(words: impl IntoIterator<Item = &'a str>) -> String {
    let words: Vec<String> = words.into_iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    format!("*{}\r\n{}", words.len(), words.concat())
}

/// Takes the first reply from `bytes`. Returns `None` if they do not begin with a whole reply.
pub(super) fn take_reply(bytes: &mut Bytes) -> Option<Reply> {
    let line = bytes.split_to(bytes.windows(2).position(|pair| pair == b"\r\n")? + 2);
    let (kind, text) = str::from_utf8(&line).ok()?.strip_suffix("\r\n")?.split_at_checked(1)?;
    Some(match (kind, text) {
        ("+", "OK") => Reply::OK,
        ("+", _) => Reply::Line(text.to_owned()),
        ("-", _) => Reply::error(text),
        (":", _) => Reply::Integer(text.parse().ok()?),
        ("$", "-1") => Reply::Nil,
        ("_", "") => Reply::Nil,
        ("*", "-1") => Reply::NilArray,
        ("$", _) => {
            let length: usize = text.parse().ok()?;
            bytes.get(length..).filter(|rest| rest.starts_with(b"\r\n"))?;
            Reply::Bulk(bytes.split_to(length + 2).slice(..length))
        }
        // A push and a map of RESP3 become arrays, as they are in RESP2.
        ("*" | ">" | "%", _) => {
            let count = text.parse::<usize>().ok()? * if kind == "%" { 2 } else { 1 };
            Reply::Array((0..count).map(|_| take_reply(bytes)).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

/// The elements of an array. Any other reply has none.
pub(super) fn items(reply: &Reply) -> &[Reply] {
    if let Reply::Array(items) = reply { items } else { &[] }
}

/// The text of a bulk string.
pub(super) fn text(reply: &Reply) -> Option<&str> {
    if let Reply::Bulk(bytes) = reply { str::from_utf8(bytes).ok() } else { None }
}
