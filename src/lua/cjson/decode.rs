//! `cjson.decode`. It keeps its own stack of open tables, so that deep nesting cannot overflow the thread's stack.
//!
//! Like Lua CJSON it accepts more than JSON: any bytes in strings, and the numbers of C's `strtod`.

use mlua::{Table, Value};

use super::{ARRAY_MARK, ON, Settings, is_too_deep};
use crate::limits::VALUE_STEPS;
use crate::native::{Call, Fault, Output, Results, results, until_zero};

enum Token {
    /// One of `{}[]:,`.
    Mark(u8),
    Scalar(Value),
    End,
    Invalid(&'static str),
}

/// A table that is being read, and the key of its next value: an index in an array, a string in an object.
struct Open {
    table: Table,
    key: Value,
}

struct Decoder<'a> {
    call: &'a Call<'a>,
    settings: Settings,
    text: &'a [u8],
    at: usize,
    /// Where the last token began, or where it went wrong.
    token_at: usize,
}

pub(super) fn decode(call: &Call<'_>, settings: Settings) -> Results {
    if call.arguments.len() != 1 {
        return Err(Fault::argument(1, "expected 1 argument"));
    }
    let text = call.bytes(1)?;
    if let [0, _, ..] | [_, 0, ..] = *text {
        return Err("JSON parser does not support UTF-16 or UTF-32".into());
    }
    call.budget.charge(text.len())?;
    let mut decoder = Decoder { call, settings, text: until_zero(&text), at: 0, token_at: 0 };
    let value = decoder.document()?;
    match decoder.token()? {
        Token::End => results([value]),
        other => Err(decoder.expected("the end", &other)),
    }
}

impl Decoder<'_> {
    fn document(&mut self) -> Result<Value, Fault> {
        let mut open: Vec<Open> = Vec::new();
        let mut token = self.token()?;
        loop {
            let mut value = match token {
                Token::Scalar(value) => value,
                Token::Mark(mark @ (b'[' | b'{')) => {
                    let table = self.table(mark == b'[', open.len() + 1)?;
                    token = self.token()?;
                    if !matches!((mark, &token), (b'[', Token::Mark(b']')) | (b'{', Token::Mark(b'}'))) {
                        let key;
                        (key, token) =
                            if mark == b'[' { (Value::Integer(1), token) } else { self.key(token)? };
                        open.push(Open { table, key });
                        continue;
                    }
                    Value::Table(table)
                }
                other => return Err(self.expected("value", &other)),
            };
            // Stores the value, and then each table that it completes.
            token = loop {
                let Some(Open { table, key }) = open.pop() else { return Ok(value) };
                let index = key.as_integer();
                self.call.set(&table, key, value)?;
                let (key, first) = match (index, self.token()?) {
                    (Some(index), Token::Mark(b',')) => (Value::Integer(index + 1), self.token()?),
                    (None, Token::Mark(b',')) => self.token().and_then(|token| self.key(token))?,
                    (Some(_), Token::Mark(b']')) | (None, Token::Mark(b'}')) => {
                        value = Value::Table(table);
                        continue;
                    }
                    (Some(_), other) => return Err(self.expected("comma or array end", &other)),
                    (None, other) => return Err(self.expected("comma or object end", &other)),
                };
                open.push(Open { table, key });
                break first;
            };
        }
    }

    fn table(&self, is_array: bool, depth: usize) -> Result<Table, Fault> {
        if is_too_deep(depth, self.settings.decode_depth) {
            let message = format!("Found too many nested data structures ({depth}) at character {}", self.at);
            return Err(Fault::Message(message));
        }
        let table = self.call.table()?;
        if is_array && self.settings.mark_arrays == ON {
            let metatable = self.call.table()?;
            self.call.set(&metatable, self.call.string(ARRAY_MARK.as_bytes())?, Value::Boolean(true))?;
            table.set_metatable(Some(metatable))?;
        }
        Ok(table)
    }

    /// Takes `token` as an object's key. Returns the key, and the token after the colon.
    fn key(&mut self, token: Token) -> Result<(Value, Token), Fault> {
        let Token::Scalar(key @ Value::String(_)) = token else {
            return Err(self.expected("object key string", &token));
        };
        match self.token()? {
            Token::Mark(b':') => Ok((key, self.token()?)),
            other => Err(self.expected("colon", &other)),
        }
    }

    fn token(&mut self) -> Result<Token, Fault> {
        self.at += self.run(self.at, |byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'));
        self.token_at = self.at;
        let (length, token) = match self.text[self.at..] {
            [] => (0, Token::End),
            [mark @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (1, Token::Mark(mark)),
            [b'"', ..] => return self.string(),
            [b't', b'r', b'u', b'e', ..] => (4, Token::Scalar(Value::Boolean(true))),
            [b'f', b'a', b'l', b's', b'e', ..] => (5, Token::Scalar(Value::Boolean(false))),
            [b'n', b'u', b'l', b'l', ..] => (4, Token::Scalar(Value::NULL)),
            [b'-' | b'0'..=b'9', ..]
                if self.settings.decode_invalid_numbers != ON && self.is_lax_number() =>
            {
                (0, Token::Invalid("invalid number"))
            }
            [b'-' | b'0'..=b'9', ..] => return self.number(),
            _ if self.settings.decode_invalid_numbers == ON && self.is_lax_number() => return self.number(),
            _ => (0, Token::Invalid("invalid token")),
        };
        self.at += length;
        Ok(token)
    }

    fn string(&mut self) -> Result<Token, Fault> {
        let mut unescaped: Option<Output<'_>> = None;
        self.at += 1;
        let why = loop {
            let rest = &self.text[self.at..];
            let plain = &rest[..memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len())];
            self.at += plain.len();
            let escape = match rest[plain.len()..] {
                [] => break "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    let Some(mut output) = unescaped else {
                        return self.call.string(plain).map(Token::Scalar);
                    };
                    output.push(plain)?;
                    return output.finish().map(Token::Scalar);
                }
                [_, b'u', ..] => unicode_escape(&rest[plain.len()..]).ok_or("invalid unicode escape code"),
                [_, same @ (b'"' | b'\\' | b'/'), ..] => Ok((same.into(), 2)),
                [_, b'b', ..] => Ok(('\x08', 2)),
                [_, b't', ..] => Ok(('\t', 2)),
                [_, b'n', ..] => Ok(('\n', 2)),
                [_, b'f', ..] => Ok(('\x0c', 2)),
                [_, b'r', ..] => Ok(('\r', 2)),
                _ => Err("invalid escape code"),
            };
            let (character, length) = match escape {
                Ok(escape) => escape,
                Err(why) => break why,
            };
            self.call.budget.charge(VALUE_STEPS / 3)?;
            let output = unescaped.get_or_insert_with(|| Output::new(self.call));
            output.push(plain)?;
            output.push(character.encode_utf8(&mut [0; 4]).as_bytes())?;
            self.at += length;
        };
        self.token_at = self.at;
        Ok(Token::Invalid(why))
    }

    /// Whether a number begins here that `strtod` reads and JSON forbids.
    fn is_lax_number(&self) -> bool {
        let at = self.at + usize::from(self.has(self.at, "-"));
        self.has(self.at, "+")
            || matches!(self.text[at..], [b'0', b'x' | b'X' | b'0'..=b'9', ..])
            || self.has(at, "inf")
            || self.has(at, "nan")
    }

    /// Reads as much as `strtod` would.
    fn number(&mut self) -> Result<Token, Fault> {
        let start = self.at + usize::from(self.has(self.at, "-") || self.has(self.at, "+"));
        let word = ["infinity", "inf", "nan"].into_iter().find(|word| self.has(start, word));
        let hex_end =
            self.has(start, "0x").then(|| self.numeral(start + 2, u8::is_ascii_hexdigit, "p")).flatten();
        let end = word.map(|word| start + word.len()).or(hex_end);
        let Some(end) = end.or_else(|| self.numeral(start, u8::is_ascii_digit, "e")) else {
            return Ok(Token::Invalid("invalid number"));
        };
        let text = &self.text[self.at..end];
        self.at = end;
        self.call.budget.charge(VALUE_STEPS)?;
        let number = match hex_end {
            Some(_) => self.call.coerce(&self.call.string(text)?)?,
            None => str::from_utf8(text).ok().and_then(|text| text.parse().ok()),
        };
        Ok(number.map_or(Token::Invalid("invalid number"), |number| Token::Scalar(Value::Number(number))))
    }

    /// The end of the digits at `start`, with their fraction and exponent. `None` if there are no digits.
    fn numeral(&self, start: usize, is_digit: fn(&u8) -> bool, exponent: &str) -> Option<usize> {
        let mut end = start + self.run(start, is_digit);
        let has_point = self.has(end, ".");
        if has_point {
            end += 1 + self.run(end + 1, is_digit);
        }
        if end == start + usize::from(has_point) {
            return None;
        }
        if self.has(end, exponent) {
            let digits_at = end + 1 + usize::from(self.has(end + 1, "-") || self.has(end + 1, "+"));
            if let digits @ 1.. = self.run(digits_at, u8::is_ascii_digit) {
                end = digits_at + digits;
            }
        }
        Some(end)
    }

    /// Whether the text has `word` at offset `at`, ignoring case.
    fn has(&self, at: usize, word: &str) -> bool {
        self.text.get(at..at + word.len()).is_some_and(|text| text.eq_ignore_ascii_case(word.as_bytes()))
    }

    /// The number of consecutive bytes from offset `at` that pass `test`.
    fn run(&self, at: usize, test: impl Fn(&u8) -> bool) -> usize {
        self.text.iter().skip(at).take_while(|byte| test(byte)).count()
    }

    fn expected(&self, wanted: &str, token: &Token) -> Fault {
        let found = match token {
            Token::Mark(b'{') => "T_OBJ_BEGIN",
            Token::Mark(b'}') => "T_OBJ_END",
            Token::Mark(b'[') => "T_ARR_BEGIN",
            Token::Mark(b']') => "T_ARR_END",
            Token::Mark(b':') => "T_COLON",
            Token::Mark(_) => "T_COMMA",
            Token::Scalar(Value::String(_)) => "T_STRING",
            Token::Scalar(Value::Number(_)) => "T_NUMBER",
            Token::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(why) => why,
        };
        Fault::Message(format!("Expected {wanted} but found {found} at character {}", self.token_at + 1))
    }
}

/// Decodes a `\u` escape, or two that form a surrogate pair. Returns the character and the number of bytes consumed.
fn unicode_escape(text: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0, |unit, &digit| Some(unit << 4 | char::from(digit).to_digit(16)? as u16))
    };
    let character = char::decode_utf16([unit(0)?].into_iter().chain(unit(6))).next()?.ok()?;
    Some((character, 6 * character.len_utf16()))
}
