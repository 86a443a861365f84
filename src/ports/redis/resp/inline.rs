//! Inline commands: one line of words, as typed into `telnet` or piped into `redis-cli --pipe`.

const HTTP_METHODS: [&[u8]; 7] = [b"GET", b"HEAD", b"PUT", b"POST", b"DELETE", b"OPTIONS", b"PATCH"];

/// Whether a line is the request line or the `Host` header of HTTP. Both come before anything that a web page can
/// choose freely.
pub(super) fn is_http(line: &[u8]) -> bool {
    let mut words = line.split(|&byte| byte == b' ');
    let first = words.next().unwrap_or_default();
    let has_version =
        words.next_back().is_some_and(|last| last.starts_with(b"HTTP/")) && words.next().is_some();
    first.eq_ignore_ascii_case(b"host:") || (has_version && HTTP_METHODS.contains(&first))
}

/// The words of a line; `None` if its quotes are unbalanced, or it has more than `words_max`.
pub fn split<Word: From<Vec<u8>>>(mut line: &[u8], words_max: usize) -> Option<Vec<Word>> {
    let mut words = Vec::new();
    loop {
        line = line.trim_ascii_start();
        if line.is_empty() {
            return Some(words);
        }
        if words.len() == words_max {
            return None;
        }
        let plain = |byte: &&u8| !byte.is_ascii_whitespace() && !matches!(byte, b'"' | b'\'');
        let mut word: Vec<u8> = line.iter().take_while(plain).copied().collect();
        line = line.get(word.len()..)?;
        if let [quote @ (b'"' | b'\''), rest @ ..] = line {
            line = unquote(*quote, rest, &mut word)?;
        }
        words.push(word.into());
    }
}

/// Appends the text up to the closing quote to `word`, and returns what follows. The quote must end the word.
fn unquote<'a>(quote: u8, mut text: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    let digit = |byte: u8| char::from(byte).to_digit(16).and_then(|value| u8::try_from(value).ok());
    loop {
        let (byte, rest) = match (quote, text) {
            (_, []) => return None,
            (_, [byte, rest @ ..]) if *byte == quote => {
                return rest.first().is_none_or(u8::is_ascii_whitespace).then_some(rest);
            }
            (b'"', [b'\\', b'x', high, low, rest @ ..])
                if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                (digit(*high)? << 4 | digit(*low)?, rest)
            }
            (b'"', [b'\\', letter, rest @ ..]) => (escaped(*letter), rest),
            (b'\'', [b'\\', b'\'', rest @ ..]) => (b'\'', rest),
            (_, [byte, rest @ ..]) => (*byte, rest),
        };
        word.push(byte);
        text = rest;
    }
}

/// The byte that a backslash and this letter stand for.
fn escaped(letter: u8) -> u8 {
    match letter {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 0x08,
        b'a' => 0x07,
        other => other,
    }
}
