//! Converts the RESP2 replies of a local Redis session to JSON. A session only ever outputs complete replies.

use gtstore_protocol::text::base64;
use serde_json::{Value, json};

/// JavaScript rounds integers of this size and above.
const EXACT_MAX: u64 = 1 << 53;

/// The replies that are not read yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replies<'a>(pub(super) &'a [u8]);

/// A reply, or the head of an array.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Token<'a> {
    Status(&'a str),
    Error(&'a str),
    Integer(i64),
    Bulk(&'a [u8]),
    Nil,
    Array(usize),
}

impl<'a> Replies<'a> {
    pub(super) fn token(&mut self) -> Option<Token<'a>> {
        let (&kind, rest) = self.0.split_first()?;
        let end = rest.iter().position(|&byte| byte == b'\r')?;
        let line = str::from_utf8(&rest[..end]).ok()?;
        self.0 = rest.get(end + 2..)?;
        Some(match kind {
            b'+' => Token::Status(line),
            b'-' => Token::Error(line),
            b':' => Token::Integer(line.parse().ok()?),
            _ if line == "-1" => Token::Nil,
            b'*' => Token::Array(line.parse().ok()?),
            _ => {
                let (bytes, rest) = self.0.split_at_checked(line.parse().ok()?)?;
                self.0 = rest.get(2..)?;
                Token::Bulk(bytes)
            }
        })
    }

    pub(super) fn peek(mut self) -> Option<Token<'a>> {
        self.token()
    }

    /// Takes one reply. Returns its JSON, unless that is longer than `room`.
    pub(super) fn json(&mut self, room: usize) -> Option<String> {
        // `open` has the number of elements that each unfinished array still lacks.
        let (mut text, mut open) = (Some(String::new()), Vec::new());
        loop {
            let token = self.token()?;
            let bytes_min = if let Token::Bulk(bytes) = token { bytes.len() } else { 0 };
            text = text.filter(|text| text.len() + bytes_min <= room).map(|text| text + &token.json());
            if let Token::Array(count @ 1..) = token {
                open.push(count);
                continue;
            }
            while open.pop_if(|left| *left == 1).is_some() {
                text = text.map(|text| text + "]");
            }
            let Some(left) = open.last_mut() else { return text.filter(|text| text.len() <= room) };
            *left -= 1;
            text = text.map(|text| text + ",");
        }
    }
}

impl Token<'_> {
    pub(super) fn json(self) -> String {
        let value = match self {
            Self::Status(text) => json!({ "status": text }),
            Self::Error(text) => json!({ "error": text }),
            Self::Integer(number) if number.unsigned_abs() < EXACT_MAX => number.into(),
            Self::Integer(number) => json!({ "integer": number.to_string() }),
            Self::Bulk(bytes) => bulk(bytes),
            Self::Nil => Value::Null,
            Self::Array(count) => return if count == 0 { "[]" } else { "[" }.to_owned(),
        };
        value.to_string()
    }
}

pub(super) fn bulk(bytes: &[u8]) -> Value {
    str::from_utf8(bytes).map_or_else(|_| json!({ "base64": base64(bytes) }), Value::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_that_does_not_fit_is_passed_over_whole() {
        let resp = b"*3\r\n*0\r\n$3\r\n\r\n\xff\r\n*2\r\n$-1\r\n*1\r\n:9007199254740993\r\n+OK\r\n";
        let whole = r#"[[],{"base64":"DQr/"},[null,[{"integer":"9007199254740993"}]]]"#;
        for room in 0..=whole.len() {
            let mut replies = Replies(resp);
            assert_eq!(replies.json(room).as_deref(), (room == whole.len()).then_some(whole));
            assert_eq!([replies.token(), replies.token()], [Some(Token::Status("OK")), None]);
        }
    }
}
