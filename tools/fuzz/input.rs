//! What the harnesses share: cutting an input into parts, and adding checksums.

/// Stands between the parts of an input. Unlike lengths, it stays right when a mutation inserts or removes bytes.
const SEPARATOR: &[u8] = b"\xf7~|\xe3";

/// The parts of an input, each as its first byte and the rest.
pub(crate) fn parts(input: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let mut start = 0;
    let ends = (0..input.len()).filter(|&at| input[at..].starts_with(SEPARATOR));
    ends.chain([input.len()]).filter_map(move |end| {
        let part = &input[std::mem::replace(&mut start, end + SEPARATOR.len())..end];
        part.split_first().map(|(&tag, rest)| (tag, rest))
    })
}

pub(crate) fn part(tag: u8, rest: &[u8]) -> Vec<u8> {
    [&[tag], rest, SEPARATOR].concat()
}

/// Splits the bytes into pieces of 1 to 23 bytes, as a socket might deliver them. The piece size is derived from the
/// input's length, so that it varies between inputs.
pub(crate) fn pieces(bytes: &[u8]) -> Vec<&[u8]> {
    bytes.chunks(1 + bytes.len() % 23).collect()
}

/// Concatenates the fields, and appends their CRC-32C.
pub(crate) fn summed(fields: &[&[u8]]) -> Vec<u8> {
    let fields = fields.concat();
    [&fields[..], &crc(&fields)].concat()
}

pub(crate) fn crc(bytes: &[u8]) -> [u8; 4] {
    crc32c::crc32c(bytes).to_le_bytes()
}

pub(crate) fn length(bytes: &[u8]) -> [u8; 4] {
    (bytes.len() as u32).to_le_bytes()
}
