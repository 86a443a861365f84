//! Generates operations and their keys. The sequence depends only on the seed and on which inserts have finished, so a
//! seed repeats its workload.
//!
//! YCSB's workloads (Cooper et al., "Benchmarking cloud serving systems with YCSB", 2010):
//!
//! | | | keys |
//! |---|---|---|
//! | A | half gets, half puts | zipfian |
//! | B | 95 % gets, 5 % puts | zipfian |
//! | C | gets | zipfian |
//! | D | 95 % gets, 5 % inserts | latest |
//! | E | 95 % scans, 5 % inserts | zipfian |
//! | F | half gets, half read-modify-writes | zipfian |
//!
//! The store keeps no order of keys. A scan is what an application does instead: it reads up to 100
//! keys whose numbers follow each other, all at once, each with its own quorum.

use crate::keys::{Chance, Chooser, Spread};
use std::collections::BTreeSet;
use std::ops::Range;
use std::vec;

/// The most keys that a scan reads, as in YCSB; each scan has from 1 to this many.
const SCAN_KEYS_MAX: u64 = 100;

/// One operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Op {
    pub kind: OpKind,
    /// The key's number.
    pub key: u64,
    /// Number of consecutive keys: 1, except for a scan or a transaction.
    pub keys: u32,
    /// Whether its keys are read or written in one transaction.
    pub is_transaction: bool,
    /// Size of the value, if one is written.
    pub value_bytes: usize,
}

impl Op {
    /// The numbers of its keys.
    pub fn numbers(&self) -> Range<u64> {
        self.key..self.key + u64::from(self.keys)
    }
}

/// A kind of operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum OpKind {
    /// Read.
    Get,
    /// Write without a context.
    Put,
    /// Write a new key.
    Insert,
    /// Read a number of keys.
    Scan,
    /// Read, then write with the context that the read gave.
    Modify,
}

impl OpKind {
    /// All kinds in order, with their names.
    pub const ALL: [(OpKind, &'static str); 5] = [
        (OpKind::Get, "get"),
        (OpKind::Put, "put"),
        (OpKind::Insert, "insert"),
        (OpKind::Scan, "scan"),
        (OpKind::Modify, "rmw"),
    ];

    pub fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// Whether the operation writes.
    pub fn writes(self) -> bool {
        match self {
            OpKind::Put | OpKind::Insert | OpKind::Modify => true,
            OpKind::Get | OpKind::Scan => false,
        }
    }
}

/// Each kind of operation in a load, with its share from 0 to 1.
pub type Mix = Vec<(OpKind, f64)>;

/// The mix and the keys of a YCSB workload, by its letter.
pub fn ycsb(letter: &str) -> Option<(Mix, Spread)> {
    let two = |kind, share, other, spread| (vec![(kind, share), (other, 1.0 - share)], spread);
    match letter.to_ascii_lowercase().as_str() {
        "a" => Some(two(OpKind::Get, 0.5, OpKind::Put, Spread::Zipfian)),
        "b" => Some(two(OpKind::Get, 0.95, OpKind::Put, Spread::Zipfian)),
        "c" => Some((vec![(OpKind::Get, 1.0)], Spread::Zipfian)),
        "d" => Some(two(OpKind::Get, 0.95, OpKind::Insert, Spread::Latest)),
        "e" => Some(two(OpKind::Scan, 0.95, OpKind::Insert, Spread::Zipfian)),
        "f" => Some(two(OpKind::Get, 0.5, OpKind::Modify, Spread::Zipfian)),
        _ => None,
    }
}

/// The operations of one stretch.
#[derive(Debug)]
pub enum Work {
    /// Put every key once, in order.
    Fill,
    /// Draw from the mix until stopped.
    Mix,
    /// Read these keys.
    ReadBack(vec::IntoIter<u64>),
}

/// The sequence of operations.
#[derive(Debug)]
pub struct Workload {
    work: Work,
    chance: Chance,
    mix: Mix,
    /// How many keys each operation of the mix has, if the operations are transactions.
    txn_keys: Option<u32>,
    chooser: Chooser,
    /// Smallest and largest size of a value.
    value_bytes: (usize, usize),
    /// Keys below this number exist and may be read.
    keys: u64,
    /// The number of the next key to be inserted.
    next_key: u64,
    /// Inserts that finished ahead of an earlier one.
    ended: BTreeSet<u64>,
}

impl Workload {
    /// Starts a sequence over `keys` existing keys.
    pub fn new(seed: u64, mix: Mix, spread: Spread, keys: u64, value_bytes: (usize, usize)) -> Self {
        Self {
            work: Work::Mix,
            chance: Chance::new(seed),
            mix,
            txn_keys: None,
            chooser: Chooser::new(spread, keys),
            value_bytes,
            keys,
            next_key: keys,
            ended: BTreeSet::new(),
        }
    }

    /// Makes the operations of the mix transactions of this many keys, which is at most the number of all keys.
    pub fn in_transactions(self, txn_keys: Option<u32>) -> Self {
        Self { txn_keys, ..self }
    }

    /// Switches to other work. The random sequence continues.
    pub fn turn_to(&mut self, work: Work) {
        if let Work::Fill = work {
            self.next_key = 0;
        }
        self.work = work;
    }

    /// The next operation; none if there is no more to do.
    pub fn next_op(&mut self) -> Option<Op> {
        let (kind, key) = match &mut self.work {
            Work::ReadBack(keys) => (OpKind::Get, keys.next()?),
            Work::Fill if self.next_key == self.keys => return None,
            Work::Fill => (OpKind::Put, self.take_key()),
            Work::Mix => match self.next_kind() {
                OpKind::Insert => (OpKind::Insert, self.take_key()),
                kind => (kind, self.chooser.next(&mut self.chance, self.keys)),
            },
        };
        let keys = match kind {
            OpKind::Scan => (1 + self.chance.below(SCAN_KEYS_MAX)).min(self.keys - key),
            OpKind::Get | OpKind::Put | OpKind::Insert | OpKind::Modify => 1,
        };
        let (low, high) = self.value_bytes;
        let is_drawn = kind.writes() && low < high;
        let more = if is_drawn { self.chance.below((high - low + 1) as u64) } else { 0 };
        let op = Op { kind, key, keys: keys as u32, is_transaction: false, value_bytes: low + more as usize };
        let Some(keys) = self.txn_keys.filter(|_| matches!(self.work, Work::Mix)) else { return Some(op) };
        Some(Op { key: key % (self.keys + 1 - u64::from(keys)), keys, is_transaction: true, ..op })
    }

    fn take_key(&mut self) -> u64 {
        self.next_key += 1;
        self.next_key - 1
    }

    fn next_kind(&mut self) -> OpKind {
        let mut at = self.chance.fraction();
        for &(kind, share) in &self.mix {
            if at < share {
                return kind;
            }
            at -= share;
        }
        // Any rounding remainder goes to the last kind.
        self.mix.last().map_or(OpKind::Get, |entry| entry.0)
    }

    /// Records a finished insert, successful or not. Its key may be read once all earlier inserts have finished.
    pub fn inserted(&mut self, key: u64) {
        self.ended.insert(key);
        while self.ended.remove(&self.keys) {
            self.keys += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(seed: u64, mix: Mix, spread: Spread, keys: u64) -> Workload {
        Workload::new(seed, mix, spread, keys, (10, 20))
    }

    fn ops(seed: u64, letter: &str, count: usize) -> Vec<Op> {
        let (mix, spread) = ycsb(letter).unwrap();
        let mut workload = workload(seed, mix, spread, 1000);
        (0..count).map(|_| workload.next_op().unwrap()).collect()
    }

    #[test]
    fn the_same_seed_asks_the_same_and_another_does_not() {
        assert_eq!(ops(7, "a", 100), ops(7, "a", 100));
        assert_ne!(ops(7, "a", 100), ops(8, "a", 100));
    }

    #[test]
    fn each_workload_has_its_mix() {
        for (letter, kind, low, high, other) in [
            ("a", OpKind::Get, 4800, 5200, OpKind::Put),
            ("B", OpKind::Get, 9400, 9600, OpKind::Put),
            ("c", OpKind::Get, 10_000, 10_000, OpKind::Get),
            ("d", OpKind::Get, 9400, 9600, OpKind::Insert),
            ("e", OpKind::Scan, 9400, 9600, OpKind::Insert),
            ("f", OpKind::Get, 4800, 5200, OpKind::Modify),
        ] {
            let ops = ops(1, letter, 10_000);
            let count = ops.iter().filter(|op| op.kind == kind).count();
            assert!((low..=high).contains(&count), "{letter}: {count}");
            assert!(ops.iter().all(|op| op.kind == kind || op.kind == other), "{letter}");
        }
        assert!(ycsb("g").is_none() && ycsb("").is_none());
    }

    #[test]
    fn values_and_scans_have_every_size_allowed_and_no_other() {
        let ops = ops(1, "e", 10_000);
        let sizes: BTreeSet<_> = ops.iter().filter(|op| op.kind.writes()).map(|op| op.value_bytes).collect();
        assert_eq!(sizes, (10..=20).collect());
        let scans: BTreeSet<_> = ops.iter().filter(|op| op.kind == OpKind::Scan).map(|op| op.keys).collect();
        assert_eq!(scans, (1..=100).collect());
    }

    #[test]
    fn transactions_use_all_keys_and_no_other_but_do_not_fill() {
        let mut workload =
            workload(1, vec![(OpKind::Put, 1.0)], Spread::Uniform, 10).in_transactions(Some(4));
        let ops: Vec<_> = (0..100).map(|_| workload.next_op().unwrap()).collect();
        assert!(ops.iter().all(|op| op.is_transaction && op.keys == 4));
        assert_eq!(ops.iter().flat_map(Op::numbers).collect::<BTreeSet<_>>(), (0..10).collect());
        workload.turn_to(Work::Fill);
        assert!(workload.next_op().is_some_and(|op| !op.is_transaction && op.keys == 1));
    }

    #[test]
    fn a_key_is_read_once_it_and_all_before_it_are_inserted() {
        let mut workload = workload(1, vec![(OpKind::Insert, 1.0)], Spread::Latest, 10);
        let keys: Vec<_> = (0..3).map(|_| workload.next_op().unwrap().key).collect();
        assert_eq!(keys, [10, 11, 12]);
        workload.inserted(11);
        assert_eq!(workload.keys, 10);
        workload.inserted(10);
        assert_eq!(workload.keys, 12);
    }

    #[test]
    fn a_fill_puts_every_key_once_and_a_reading_back_reads_what_it_is_given() {
        let mut workload = workload(1, vec![(OpKind::Insert, 1.0)], Spread::Uniform, 5);
        workload.turn_to(Work::Fill);
        let filled: Vec<_> = std::iter::from_fn(|| workload.next_op()).map(|op| (op.kind, op.key)).collect();
        assert_eq!(filled, (0..5).map(|key| (OpKind::Put, key)).collect::<Vec<_>>());
        workload.turn_to(Work::ReadBack(vec![3, 1].into_iter()));
        let read: Vec<_> = std::iter::from_fn(|| workload.next_op()).map(|op| (op.kind, op.key)).collect();
        assert_eq!(read, [(OpKind::Get, 3), (OpKind::Get, 1)]);
        workload.turn_to(Work::Mix);
        assert_eq!(workload.next_op().map(|op| op.key), Some(5));
    }
}
