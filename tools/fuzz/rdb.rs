//! Snapshots of Redis and Valkey. An input is the file. Its checksum comes last, and 0 turns it off.

use crate::input::pieces;
use gtstore_cli::count_snapshot_records;

const TIME: &[u8] = &4_102_444_800_000u64.to_le_bytes();

/// A snapshot for each type of value.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let snapshot = |header: &[u8], number: u8, value: &[u8]| {
        let file = [header, b"\xfe\0\xfc", TIME, &[number], b"\x01k", value, b"\xff", &[0; 8]].concat();
        assert_eq!(read(&[&file]), Ok(1), "the seed of type {number}");
        file
    };
    let mut seeds = vec![snapshot(b"VALKEY080", 22, &[b"\x01\x01f\x01v", TIME].concat())];
    seeds.push(snapshot(b"VALKEY081", 23, b"\x01\x01p\x01\x01f\x01v"));
    // A template with the id 1 and one field follows the header.
    let header = b"REDIS0017\xf2\x01\x01\x01f";
    seeds.extend(values().into_iter().map(|(number, value)| snapshot(header, number, &value)));
    seeds
}

/// A value for each of Redis' type numbers.
pub(crate) fn values() -> Vec<(u8, Vec<u8>)> {
    let (time, id): (&[u8], &[u8]) = (TIME, &[0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0]);
    let ziplist = packed(b"\0\0\0\0\xff\xff\0\x01m\x03\xf3\x02\x01n\x03\xc0\x00\x80\xff");
    let listpack = numbers(&[1, 2, 0, 3, 4, 5]);
    let entries = numbers(&[2, 0, 1, 7, 0, 2, 0, 0, 8, 4, 0, 0, 1, 1, 7, 8, 6]);
    let stream = [b"\x01\x10", id, &entries, b"\x02\x01\x01"].concat();
    let pending = [b"\x01", id, time, b"\x01\x01\x01c", time].concat();
    let group = [b"\0\0\0\0\x02\x01\x01g\0\0\0", &pending[..], time, b"\x01", id].concat();
    let values: [(&[u8], &[&[u8]]); 25] = [
        (&[0], &[b"\xc3\x04\x04\0a\x20\0"]),
        (&[1, 2], &[b"\x02\x01x\xc0\xff"]),
        (&[3, 4], &[b"\x01\x01m\x031.5"]),
        (&[5], &[b"\x01\x01m", time]),
        (&[7], &[b"\x01\x02\x01\x05\x01x\0"]),
        (&[9], &[b"\x07\x01\x01f\x01\0v\xff"]),
        (&[10, 12, 13], &[&ziplist]),
        (&[11], &[b"\x0a\x02\0\0\0\x01\0\0\0\xfe\xff"]),
        (&[14], &[b"\x01", &ziplist]),
        (&[15], &[&stream, b"\x01\x01g\0\0", &pending, b"\x01", id]),
        (&[16, 17, 20, 23], &[&listpack]),
        (&[18], &[b"\x02\x01\x01x\x02", &listpack]),
        (&[21], &[&stream, &group]),
        (&[22], &[b"\x01\0\x01f\x01v"]),
        (&[24], &[time, b"\x01\x01\x01f\x01v"]),
        (&[25], &[time, &listpack]),
        (&[27], &[&stream, &group, b"\0\0\0\x01\x01p\x01\x01i\0\0\0\0"]),
        (&[28], &[b"\x01\0\x05\x03\x01x"]),
        (&[29], &[b"\x01\x01\x01f", &numbers(&[1, 2])]),
        (&[30], &[&numbers(&[1, 2])]),
        (&[31], &[b"\0", &numbers(&[1]), b"\x01v"]),
        (&[32], &[b"\x01\x01v"]),
        (&[33], &[b"\x01\x1e\x01\0\0\0\0\0\0\0\0\0\0\0:0\0\0\x01\0\0\0\0\0\0\0\x10\0\0\0\x07\0"]),
        (&[34], &[time, &numbers(&[1, 0])]),
        (&[35], &[time, b"\x01\x01\x01m"]),
    ];
    let each =
        |(numbers, value): (&[u8], &[&[u8]])| Vec::from_iter(numbers.iter().map(|&it| (it, value.concat())));
    values.into_iter().flat_map(each).collect()
}

pub(crate) fn check(input: &[u8]) {
    assert_eq!(read(&[input]), read(&pieces(input)));
}

fn read(pieces: &[&[u8]]) -> Result<u64, String> {
    count_snapshot_records(pieces.iter().map(|piece| piece.to_vec()).collect()).map_err(|why| why.to_string())
}

/// A listpack of small numbers, whose header gives no count.
fn numbers(numbers: &[u8]) -> Vec<u8> {
    let entries: Vec<u8> = numbers.iter().flat_map(|&number| [number, 1]).collect();
    packed(&[b"\xff\xff", &entries[..], b"\xff"].concat())
}

/// Encodes a short RDB string whose content is a 4-byte total length followed by `rest`, as in a listpack.
fn packed(rest: &[u8]) -> Vec<u8> {
    let length = rest.len() as u8 + 4;
    [&[length, length, 0, 0, 0], rest].concat()
}
