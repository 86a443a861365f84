//! The bytes of a HyperLogLog, as Redis has them.
//!
//! ```text
//! header  | "HYLL" | 0 if dense, 1 if sparse | 3 bytes unused | cached count u64, little-endian |
//! dense   6 bits for each register, the lowest first
//! sparse  runs of registers: 00nnnnnn and 01nnnnnn nnnnnnnn for n + 1 empty ones, 1rrrrrnn for n + 1 of rank r + 1
//! ```
//! The highest bit of the count says that it is out of date. Runs are cut and joined where Redis does that, so a
//! sketch turns dense at the same element.

use super::estimate::REGISTERS;
use crate::reply::Reply;
use bytes::Bytes;
use std::ops::Range;

const MAGIC: &[u8] = b"HYLL";
const ENCODING_AT: usize = 4;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
pub(super) const HEADER_BYTES: usize = 16;
pub(super) const DENSE_BYTES: usize = HEADER_BYTES + REGISTERS / 4 * 3;
/// The default of Redis' `hll-sparse-max-bytes`.
const SPARSE_BYTES_MAX: usize = 3000;
const SPARSE_RANK_MAX: u8 = 32;
/// Most empty registers in a run of one byte.
const SHORT_RUN_MAX: usize = 64;
/// Most registers in a run whose rank is not 0.
const RANKED_RUN_MAX: usize = 4;
/// How many runs are checked after a change, to join neighbours of equal rank.
const JOINED_RUNS: usize = 5;

/// A valid HyperLogLog.
#[derive(Debug)]
pub(super) struct Sketch {
    bytes: Vec<u8>,
    /// The rank of each register while the sketch is sparse, so that only a change has to walk the runs.
    sparse: Option<Vec<u8>>,
}

/// Registers in a row with one rank.
#[derive(Clone, Copy, Debug)]
struct Run {
    rank: u8,
    length: usize,
}

impl Run {
    /// Decodes the run that `bytes` begin with. Also returns how many bytes it takes.
    fn read(bytes: &[u8]) -> Option<(Self, usize)> {
        let (rank, more, taken) = match *bytes {
            [first @ 0x80..=0xff, ..] => ((first >> 2 & 0x1f) + 1, usize::from(first & 3), 1),
            [first @ 0..0x40, ..] => (0, usize::from(first), 1),
            [first, second, ..] => (0, usize::from(u16::from_be_bytes([first & 0x3f, second])), 2),
            [_] | [] => return None,
        };
        Some((Self { rank, length: more + 1 }, taken))
    }

    fn write(self, out: &mut Vec<u8>) {
        match (self.rank, self.length) {
            (_, 0) => {}
            (0, length @ ..=SHORT_RUN_MAX) => out.push(length as u8 - 1),
            (0, length) => out.extend((0x4000 | (length as u16 - 1)).to_be_bytes()),
            (rank, length) => out.push(0x80 | (rank - 1) << 2 | (length as u8 - 1)),
        }
    }
}

fn has_header(value: &[u8]) -> bool {
    value.starts_with(MAGIC)
        && matches!(
            (value.get(ENCODING_AT), value.len()),
            (Some(&DENSE), DENSE_BYTES) | (Some(&SPARSE), HEADER_BYTES..)
        )
}

/// Whether a value is a dense sketch.
pub(super) fn is_dense(value: &[u8]) -> bool {
    has_header(value) && value[ENCODING_AT] == DENSE
}

/// The bytes of a dense sketch that hold a register.
pub(super) fn group_of(register: usize) -> Range<usize> {
    let start = HEADER_BYTES + register / 4 * 3;
    start..start + 3
}

/// The count in a value's header, unless it is out of date.
pub(super) fn cached_count(value: &[u8]) -> Option<i64> {
    let header = value.get(..HEADER_BYTES).filter(|_| has_header(value))?;
    Some(i64::from_le_bytes(*header.last_chunk()?)).filter(|&count| count >= 0)
}

/// Decodes sparse runs into the rank of each register. `None` unless the runs cover each register exactly once.
fn expand(mut runs: &[u8]) -> Option<Vec<u8>> {
    let (mut ranks, mut start) = (vec![0; REGISTERS], 0);
    while !runs.is_empty() {
        let (Run { rank, length }, taken) = Run::read(runs)?;
        ranks.get_mut(start..start + length)?.fill(rank);
        (runs, start) = (&runs[taken..], start + length);
    }
    (start == REGISTERS).then_some(ranks)
}

/// Three dense bytes hold four registers.
fn unpack(&[low, middle, high]: &[u8; 3]) -> [u8; 4] {
    [low & 0x3f, (low >> 6 | middle << 2) & 0x3f, (middle >> 4 | high << 4) & 0x3f, high >> 2]
}

fn pack(&[a, b, c, d]: &[u8; 4]) -> [u8; 3] {
    [a | b << 6, b >> 2 | c << 4, c >> 4 | d << 2]
}

impl Sketch {
    pub(super) fn empty() -> Self {
        let mut bytes = [MAGIC, &[SPARSE]].concat();
        bytes.resize(HEADER_BYTES, 0);
        Run { rank: 0, length: REGISTERS }.write(&mut bytes);
        Self { bytes, sparse: Some(vec![0; REGISTERS]) }
    }

    pub(super) fn open(value: &[u8]) -> Result<Self, Reply> {
        const CORRUPTED: Reply = Reply::fixed_error("INVALIDOBJ Corrupted HLL object detected");
        if !has_header(value) {
            return Err(Reply::fixed_error("WRONGTYPE Key is not a valid HyperLogLog string value."));
        }
        let sparse = (value[ENCODING_AT] == SPARSE).then(|| expand(&value[HEADER_BYTES..]).ok_or(CORRUPTED));
        Ok(Self { sparse: sparse.transpose()?, bytes: value.to_vec() })
    }

    /// Gives a register a higher rank, of at most 63.
    pub(super) fn raise(&mut self, register: usize, rank: u8) {
        if let Some(ranks) = &mut self.sparse {
            ranks[register] = rank;
            if rank > SPARSE_RANK_MAX || self.cut_run(register, rank).is_none() {
                self.make_dense();
            }
            return;
        }
        let group = &mut self.bytes[HEADER_BYTES..].as_chunks_mut().0[register / 4];
        let mut ranks = unpack(group);
        ranks[register % 4] = rank;
        *group = pack(&ranks);
    }

    pub(super) fn make_dense(&mut self) {
        if let Some(ranks) = self.sparse.take() {
            self.bytes.truncate(HEADER_BYTES);
            self.bytes[ENCODING_AT] = DENSE;
            self.bytes.extend(ranks.as_chunks().0.iter().flat_map(pack));
        }
    }

    /// The sketch's bytes, with the cached count marked as out of date.
    pub(super) fn into_changed(mut self) -> Bytes {
        self.bytes[HEADER_BYTES - 1] |= 0x80;
        self.bytes.into()
    }

    pub(super) fn is_dense(&self) -> bool {
        self.sparse.is_none()
    }

    pub(super) fn rank(&self, register: usize) -> u8 {
        match &self.sparse {
            Some(ranks) => ranks[register],
            None => unpack(&self.groups()[register / 4])[register % 4],
        }
    }

    /// The steps of work that one [`Sketch::raise`] takes.
    pub(super) fn steps_to_raise(&self) -> usize {
        if self.is_dense() { 1 } else { self.bytes.len() }
    }

    /// Merges this sketch into `highest`, which has one rank for each register, by keeping the higher rank of the two.
    pub(super) fn merge_into(&self, highest: &mut [u8]) {
        let raise = |(highest, &rank): (&mut u8, &u8)| *highest = rank.max(*highest);
        match &self.sparse {
            Some(ranks) => highest.iter_mut().zip(ranks).for_each(raise),
            None => {
                for (highest, group) in highest.as_chunks_mut::<4>().0.iter_mut().zip(self.groups()) {
                    highest.iter_mut().zip(&unpack(group)).for_each(raise);
                }
            }
        }
    }

    fn groups(&self) -> &[[u8; 3]] {
        self.bytes[HEADER_BYTES..].as_chunks().0
    }

    /// Cuts a register out of its run, and gives it a rank. None if the sketch would grow too long for that.
    fn cut_run(&mut self, register: usize, rank: u8) -> Option<()> {
        let (mut previous, mut at, mut before) = (HEADER_BYTES, HEADER_BYTES, register);
        let (run, taken) = loop {
            let (run, taken) = Run::read(&self.bytes[at..])?;
            if before < run.length {
                break (run, taken);
            }
            (previous, at, before) = (at, at + taken, before - run.length);
        };
        let mut parts = Vec::new();
        for (rank, length) in [(run.rank, before), (rank, 1), (run.rank, run.length - before - 1)] {
            Run { rank, length }.write(&mut parts);
        }
        if parts.len() > taken && self.bytes.len() + parts.len() - taken > SPARSE_BYTES_MAX {
            return None;
        }
        self.bytes.splice(at..at + taken, parts);
        self.join_runs(previous);
        Some(())
    }

    fn join_runs(&mut self, mut at: usize) {
        for _ in 0..JOINED_RUNS {
            let Some((run, taken)) = Run::read(&self.bytes[at..]) else { return };
            match Run::read(&self.bytes[at + taken..]) {
                Some((next, _))
                    if run.rank > 0
                        && next.rank == run.rank
                        && run.length + next.length <= RANKED_RUN_MAX =>
                {
                    // A run's length is in the lowest bits of its byte, so an addition joins the two runs.
                    self.bytes[at] += next.length as u8;
                    self.bytes.remove(at + 1);
                }
                Some(_) | None => at += taken,
            }
        }
    }
}
