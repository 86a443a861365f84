//! Bitmaps of many pages, in which clients set each bit at most once. The checks are:
//!
//! - A bit was clear before it was set.
//! - A read has every bit that was acknowledged before it, and none that was refused or sent after it.
//! - Of any two reads of a bitmap, one has all bits of the other. So no read mixes pages of different ages.
//! - A MULTI sets its bit in all bitmaps or in none.

use super::checks::Span;
use crate::resp::Told;
use gtstore_engine::testing::Rng;
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const BITMAPS: u64 = 2;
/// The number of bits in a bitmap, and the distance between consecutive ones. Both are prime.
const BITS: u64 = 32_749;
const STRIDE: u64 = 7919;

#[derive(Clone, Copy, Debug)]
pub(super) enum BitmapOp {
    /// Sets a bit in one bitmap, or in all in a MULTI.
    Set {
        bitmap: Option<u64>,
        bit: u64,
    },
    Read(u64),
}

#[derive(Debug, Default)]
pub(super) struct Bitmaps {
    /// For each bit: its bitmap, or `None` for all; when it was set; and the outcome.
    sets: BTreeMap<u64, (Option<u64>, Span, Told)>,
    reads: Vec<(u64, Span, BTreeSet<u64>)>,
}

impl BitmapOp {
    /// Draws the setting of a bit for a number that is never used again, and a read.
    pub(super) fn draw(number: u64, rng: &mut Rng) -> Vec<Self> {
        let bitmap = rng.below(BITMAPS);
        let set = Self::Set { bitmap: (!rng.once_in(3)).then_some(bitmap), bit: number * STRIDE % BITS };
        (number < BITS).then_some(set).into_iter().chain([Self::Read(bitmap)]).collect()
    }

    pub(super) fn lines(self) -> Vec<String> {
        match self {
            Self::Set { bitmap: Some(bitmap), bit } => vec![format!("SETBIT bits{bitmap} {bit} 1")],
            Self::Set { bitmap: None, bit } => {
                (0..BITMAPS).map(|bitmap| format!("BITFIELD bits{bitmap} SET u1 {bit} 1")).collect()
            }
            Self::Read(bitmap) => vec![format!("GET bits{bitmap}")],
        }
    }
}

impl Bitmaps {
    /// Notes an outcome. Returns false if it is wrong by itself.
    pub(super) fn note(&mut self, op: BitmapOp, span: Span, told: &Told) -> bool {
        match (op, told) {
            (BitmapOp::Set { bitmap, bit }, told) => {
                self.sets.insert(bit, (bitmap, span, told.clone()));
                return !matches!(told, Told::Reply(reply) if !is_clear(reply));
            }
            (BitmapOp::Read(bitmap), Told::Reply(Reply::Bulk(bytes))) => {
                let is_set = |bit: &u64| bytes[*bit as usize / 8] & (0x80 >> (bit % 8)) != 0;
                self.reads.push((bitmap, span, (0..8 * bytes.len() as u64).filter(is_set).collect()));
            }
            (BitmapOp::Read(bitmap), Told::Reply(Reply::Nil)) => {
                self.reads.push((bitmap, span, BTreeSet::new()));
            }
            (BitmapOp::Read(_), Told::Reply(_)) => return false,
            (BitmapOp::Read(_), Told::Failed | Told::Unknown) => {}
        }
        true
    }

    /// Describes what is wrong with the reads.
    pub(super) fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        for (bitmap, span, seen) in &self.reads {
            let own = self.sets.iter().filter(|(_, set)| set.0.is_none_or(|of| of == *bitmap));
            let may = own.clone().filter(|(_, set)| set.2 != Told::Failed && set.1.sent_us <= span.told_us);
            let mut must =
                own.filter(|(_, set)| matches!(set.2, Told::Reply(_)) && set.1.told_us < span.sent_us);
            let mut others = self.reads.iter().filter(|read| read.0 == *bitmap).map(|read| &read.2);
            let is_right = seen.is_subset(&may.map(|(bit, _)| *bit).collect())
                && must.all(|(bit, _)| seen.contains(bit))
                && others.all(|other| other.is_subset(seen) || seen.is_subset(other));
            faults
                .extend((!is_right).then(|| format!("bitmap {bitmap} was read as {seen:?} during {span:?}")));
        }
        let last = |bitmap| self.reads.iter().rfind(|read| read.0 == bitmap).map(|read| &read.2);
        for (bit, _) in self.sets.iter().filter(|(_, set)| set.0.is_none()) {
            let count = (0..BITMAPS).filter_map(last).filter(|seen| seen.contains(bit)).count() as u64;
            faults.extend((1..BITMAPS).contains(&count).then(|| format!("bit {bit} is in {count} bitmaps")));
        }
        faults
    }
}

/// Whether a reply says of all its bits that they were clear.
fn is_clear(reply: &Reply) -> bool {
    match reply {
        Reply::Array(items) => items.iter().all(is_clear),
        _ => *reply == Reply::Integer(0),
    }
}
