//! Recognises the Lua scripts with which client libraries take, extend and release locks. A user may run them without
//! the role `scripts`, since earlier releases allowed that.

use sha1_smol::Sha1;

/// Longer scripts are not examined. This is five times the length of the longest known lock script, with its comments.
const TEXT_BYTES_MAX: usize = 4096;

/// The [`fingerprint`] of each known lock script.
const KNOWN: &[&str] = &[
    // The script of Redis' documentation and of most Redlock clients. If GET returns the token, it returns the result
    // of DEL, PEXPIRE or EXPIRE, and otherwise 0. The variants with DEL and PEXPIRE are also listed without the `else`.
    "ba21f743594ea2ef39eb21b3d79069de92481943",
    "d5805c6506f32d12877c0d6860033303cc4f1903",
    "78cb18915f6158421d98f2c5915704f75ce7c101",
    "07c000f89895120d3b6080a47bb87a512b18fa7e",
    "a9d4e12657856cc80c1bdc0f501085d9af7e18ac",
    // redis-py 5 and 8.
    "f9a5df0ef28948c388a327acfacf9c5551178332",
    "e447d5193b84c2b05931d04fd3e947bac4e2250f",
    "f3c0138d0aab4e6249a3bb5ad6061f42e47b3a01",
    "5d7a55baadf96c685259761d7ed798ea3c21ddb1",
    "571178e04a91cc8cef4f867435f95d7e1f4f2882",
    // redlock 4 and 5 for Node.js.
    "3cfa1a8d4903b1d617e1196f440eb195615ed0f4",
    "227f29ef35840f5cbd37496aa3cdd4fbf71347a8",
    "cb60559153bb5be874e5c6573bdfa6a00b7af8c4",
    // The mutex of redis-semaphore for Node.js.
    "25a9709ca72c03f66da48f03e9f164817d3b31b7",
    "ac7b9917b9b8a917fc064e228f9a8048e2fd5c79",
    // redsync for Go.
    "11007eeb460312a170c7eae17bdb433c89361ff5",
    "8cff3035493538f52bf842816755246b811a0f08",
];

/// Whether a script is a known lock script, whatever its layout, quotes and comments.
#[must_use]
pub fn is_lock_script(text: &[u8]) -> bool {
    text.len() <= TEXT_BYTES_MAX && fingerprint(text).is_some_and(|found| KNOWN.contains(&found.as_str()))
}

/// The SHA-1 of a script's tokens, each followed by a space. Comments and semicolons are left out, and strings are in
/// single quotes and lower case. `None` if the script has a Lua block comment, since code could follow that on the same
/// line.
fn fingerprint(mut text: &[u8]) -> Option<String> {
    let is_of_word = |letter: &u8| letter.is_ascii_alphanumeric() || *letter == b'_';
    let mut tokens = Vec::with_capacity(2 * text.len());
    while let [first, rest @ ..] = text {
        let length = match (first, rest) {
            (b'-', [b'-', b'[', ..]) => return None,
            (b'-', [b'-', ..]) => text.iter().take_while(|letter| !b"\r\n".contains(letter)).count(),
            (b' ' | b'\t' | b'\r' | b'\n' | b';', _) => 1,
            (b'"' | b'\'', _) => {
                let string = &rest[..rest.iter().position(|letter| letter == first)?];
                tokens.extend([b"'", &string.to_ascii_lowercase()[..], b"' "].concat());
                string.len() + 2
            }
            _ => {
                let length = text.iter().take_while(|letter| is_of_word(letter)).count().max(1);
                tokens.extend(text[..length].iter().chain(b" "));
                length
            }
        };
        text = &text[length..];
    }
    Some(Sha1::from(tokens).digest().to_string())
}
