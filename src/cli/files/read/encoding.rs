//! Finds a file's character encoding, and converts it to UTF-8. No byte is ever replaced by a substitute.

use super::foreign;
use crate::files::formats::input::Chunks;
use crate::files::record::{listed, refusal};
use crate::options::{Charset, Choices, FileFormat};
use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::borrow::Cow;
use std::io;

const WAY_OUT: &str = "name its encoding, as with --encoding windows-1252, windows-1251, shift_jis or macintosh; \
                       --encoding bytes converts nothing";

/// The encoding of a file that begins with `head`.
pub(super) fn choose(head: &[u8], is_whole: bool, choices: &Choices) -> io::Result<Charset> {
    if choices.charset == Some(Charset::Bytes) {
        return Ok(Charset::Bytes);
    }
    if head.starts_with(b"\xff\xfe\0\0") || head.starts_with(b"\0\0\xfe\xff") {
        return Err(refusal("it is UTF-32 text; convert it first: iconv -f UTF-32 -t UTF-8"));
    }
    if let Some((encoding, _)) = Encoding::for_bom(head) {
        return Ok(Charset::Text(encoding));
    }
    if let Some(charset) = choices.charset.or_else(|| unmarked_utf16(head).map(Charset::Text)) {
        return Ok(charset);
    }
    // Commands of Redis, and the fields of `--format tsv`, are strings of bytes.
    if matches!(choices.format, Some(FileFormat::Tabs | FileFormat::Redis)) {
        return Ok(Charset::Bytes);
    }
    if foreign::is_binary(head) {
        return Err(refusal(format!("it is binary data of an unknown kind. If it is text, {WAY_OUT}")));
    }
    match std::str::from_utf8(head) {
        Ok(_) => Ok(Charset::Text(UTF_8)),
        Err(error) if error.error_len().is_none() && !is_whole => Ok(Charset::Text(UTF_8)),
        Err(_) if is_western(head) => Ok(Charset::Text(WINDOWS_1252)),
        Err(error) => {
            let line = head[..error.valid_up_to()].split(|&byte| byte == b'\n').count();
            Err(refusal(format!("line {line} is not UTF-8: {WAY_OUT}")))
        }
    }
}

/// Detects UTF-16 without a byte order mark. In mostly ASCII text, every other byte is then zero.
fn unmarked_utf16(head: &[u8]) -> Option<&'static Encoding> {
    let encoding_of = |unit: &[u8]| match unit {
        [1..0x80, 0] => Some(UTF_16LE),
        [0, 1..0x80] => Some(UTF_16BE),
        _ => None,
    };
    let units: Vec<_> = head.chunks(2).take(256).map(encoding_of).collect();
    let first = *units.first()?;
    first.filter(|_| units.iter().filter(|&&unit| unit == first).count() * 2 > units.len())
}

/// Whether text reads as a western European language in Windows-1252: accents and common signs, at most two in a
/// row. Other scripts have longer runs, and the code pages of DOS and old Macs use other bytes.
fn is_western(head: &[u8]) -> bool {
    const SIGNS: &[u8] = b"\x80\x85\x92\x93\x94\x96\x97\xa0\xa1\xa3\xa7\xa9\xab\xae\xb0\xb2\xb5\xbb\xbf";
    head.split(u8::is_ascii).filter(|run| !run.is_empty()).all(|run| {
        let is_utf8 = std::str::from_utf8(run).is_ok();
        run.len() <= 2 && !is_utf8 && run.iter().all(|byte| *byte >= 0xc0 || SIGNS.contains(byte))
    })
}

/// If Windows-1252 is only a guess, returns a note that shows some words with accents. The code pages of central Europe
/// and Turkey look like Windows-1252, and only a person can see that `Dvoøák` is wrong.
pub(super) fn doubt(head: &[u8], charset: Charset, choices: &Choices) -> Option<String> {
    const SHOWN: usize = 3;
    if charset != Charset::Text(WINDOWS_1252) || choices.charset.is_some() {
        return None;
    }
    let text = WINDOWS_1252.decode_without_bom_handling(head).0;
    let words = || text.split(|letter: char| letter.is_ascii() && !letter.is_ascii_alphabetic());
    // Show words with these letters first. The central European and Turkish code pages use the same bytes for their
    // most common letters, so these words are the most likely to reveal a wrong guess.
    let suspects =
        words().filter(|word| word.to_lowercase().contains(['ø', 'þ', 'ð', 'ý', 'æ', 'ì', 'õ', 'û']));
    let mut shown = Vec::new();
    for word in suspects.chain(words().filter(|word| !word.is_ascii())) {
        if shown.len() < SHOWN && !shown.contains(&word) {
            shown.push(word);
        }
    }
    Some(format!(
        "windows-1252 is a guess, which gives {}; if that is misspelled, name the --encoding, such as windows-1250 or \
         windows-1254",
        listed(shown)
    ))
}

/// Converts the file's first bytes to UTF-8, for detecting the format. Malformed bytes are found later, by [`decoded`].
pub(super) fn sample(head: &[u8], charset: Charset) -> Cow<'_, [u8]> {
    match charset {
        Charset::Bytes => Cow::Borrowed(head),
        Charset::Text(encoding) => {
            Cow::Owned(encoding.decode_with_bom_removal(head).0.into_owned().into_bytes())
        }
    }
}

/// Converts chunks to UTF-8. Each output chunk ends with a whole character. Malformed input yields an error after the
/// last good character.
pub(super) fn decoded(chunks: Chunks, charset: Charset) -> Chunks {
    let Charset::Text(encoding) = charset else { return chunks };
    let mut decoder = encoding.new_decoder_with_bom_removal();
    let convert = move |chunk: Option<io::Result<Vec<u8>>>| {
        let (bytes, is_last) = match chunk {
            Some(Ok(bytes)) => (bytes, false),
            Some(Err(error)) => return vec![Err(error)],
            None => (Vec::new(), true),
        };
        let mut text = vec![0; decoder.max_utf8_buffer_length_without_replacement(bytes.len()).unwrap_or(0)];
        let (result, _, written) = decoder.decode_to_utf8_without_replacement(&bytes, &mut text, is_last);
        text.truncate(written);
        match result {
            DecoderResult::InputEmpty => vec![Ok(text)],
            DecoderResult::Malformed(..) | DecoderResult::OutputFull => {
                vec![Ok(text), Err(refusal(format!("not {}: {WAY_OUT}", encoding.name())))]
            }
        }
    };
    Box::new(chunks.map(Some).chain([None]).flat_map(convert))
}
