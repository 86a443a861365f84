//! The commands of simulated Redis clients.
//!
//! All clients share database 0. It has lists that only grow, piles between which tokens move, and *links*, which are
//! keys that one pipeline sets in a row. Each client also has a database of its own, whose keys it therefore knows. No
//! key is written there twice.

use super::bitmaps::{BITMAPS, BitmapOp};
use super::scripts::script_of;
use super::streams::StreamOp;
use crate::resp;
use gtstore_engine::testing::Rng;
use gtstore_protocol::limits::LARGE_VALUE_BYTES_MAX;
use std::collections::{BTreeMap, VecDeque};

pub(super) const LISTS: u64 = 2;
const PILES: u64 = 3;
pub(super) const TOKENS: u64 = 5;

/// One command, or one MULTI.
#[derive(Clone, Debug)]
pub(super) enum Op {
    /// Appends a new element to one list, or to all in a MULTI.
    Push {
        list: Option<u64>,
        element: u64,
    },
    Read {
        list: u64,
    },
    /// Puts all tokens into the first of the lists between which they move (the piles).
    Deal,
    /// Moves a token from one list to another.
    Move {
        source: u64,
        target: u64,
    },
    /// Pops a token in a MULTI whose last command exceeds the size limit, on the same key or on another. The token must
    /// not be lost.
    Spill {
        source: u64,
        is_one_key: bool,
    },
    /// Changes, replaces or removes a sorted set or a string, in one command or in a MULTI. Only its stored pages are
    /// checked.
    Churn(Vec<String>),
    Stream(StreamOp),
    Bitmap(BitmapOp),
    /// Reads all lists of tokens in one MULTI.
    Count,
    /// Sets a new key to its number, in a pipeline that sets several.
    Link(u64),
    /// Reads a key within the pipeline that sets it, before or after it is set.
    Peek(u64),
    /// Reads a key that another client is setting, in the pipeline with the number `glance`.
    Glance {
        glance: u64,
        link: u64,
    },
    /// Asks whether a list of tokens exists, and so runs into its lock if a transaction holds one.
    Touch(u64),
    /// Reads all the keys that `Link` has set.
    Links(Vec<u64>),
    /// Sets these keys. This variant and the following ones use the client's own database.
    Set(Vec<u64>),
    Delete(Vec<u64>),
    Flush,
    /// Lists the keys with this prefix.
    Keys(String),
    Watch(u64),
    /// An EXEC after the watch of this key.
    Exec(u64),
}

/// How the operations of a pipeline are sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Form {
    /// Commands on keys become scripts. A MULTI remains a MULTI, with one script as its only command.
    pub(super) is_scripted: bool,
    /// A single command on keys is put inside a MULTI, so that it is not batched with those of other clients.
    pub(super) is_wrapped: bool,
}

/// An operation as it is sent.
pub(super) struct Request {
    /// Each command in RESP, without MULTI and EXEC.
    pub(super) commands: Vec<String>,
    pub(super) is_multi: bool,
    /// Whether the MULTI is only there because of [`Form::is_wrapped`].
    pub(super) is_wrapped: bool,
}

#[derive(Debug)]
pub(super) struct Workload {
    rng: Rng,
    /// The last number that was used for an element or a key.
    last: u64,
    /// The keys that each client has set last.
    recent: BTreeMap<usize, Vec<u64>>,
    links: Vec<u64>,
}

impl Workload {
    pub(super) fn new(seed: u64) -> Self {
        Self { rng: Rng::new(seed), last: 0, recent: BTreeMap::new(), links: Vec::new() }
    }

    /// A client's next pipelines, which follow each other at once.
    pub(super) fn draw(&mut self, client: usize) -> VecDeque<Vec<Op>> {
        let (list, count) = (self.rng.below(LISTS), self.rng.range(1, 3));
        let one_by_one = |ops: &[Op]| ops.iter().map(|op| vec![op.clone()]).collect();
        match self.rng.below(19) {
            17.. => {
                let ops = BitmapOp::draw(self.fresh(), &mut self.rng).into_iter().map(Op::Bitmap);
                [ops.collect()].into()
            }
            14..17 => one_by_one(&[self.churn(), self.churn()]),
            12 | 13 => [self.chain(list)].into(),
            0..3 => {
                let mut pipeline: Vec<Op> =
                    (0..count).map(|_| Op::Push { list: Some(list), element: self.fresh() }).collect();
                pipeline.insert(self.rng.range(0, count) as usize, Op::Read { list });
                [pipeline].into()
            }
            3 => one_by_one(&[Op::Push { list: None, element: self.fresh() }, Op::Read { list }]),
            4 | 5 => {
                // The series is long enough for one client's counts to race with another's moves.
                (0..2 * count).flat_map(|_| [vec![self.take_token()], vec![Op::Count]]).collect()
            }
            6..9 => {
                let keys: Vec<u64> = (0..count).map(|_| self.fresh()).collect();
                self.recent.insert(client, keys.clone());
                one_by_one(&[Op::Set(keys.clone()), listing_of(&keys)])
            }
            9 if let Some(keys) = self.recent.remove(&client) => {
                one_by_one(&[Op::Delete(keys.clone()), listing_of(&keys)])
            }
            9 | 10 => one_by_one(&[Op::Flush, Op::ALL_KEYS]),
            _ => {
                let key = self.fresh();
                one_by_one(&[Op::Watch(key), Op::Set(vec![key]), Op::Delete(vec![key]), Op::Exec(key)])
            }
        }
    }

    /// The final reads after healing, each with the client that makes it.
    pub(super) fn last_looks(&self, clients: usize) -> Vec<(usize, Op)> {
        let links = (!self.links.is_empty()).then(|| Op::Links(self.links.clone()));
        let shared = (0..LISTS).map(|list| Op::Read { list }).chain([Op::Count]).chain(links);
        let shared = shared.chain((0..BITMAPS).map(|bitmap| Op::Bitmap(BitmapOp::Read(bitmap))));
        shared.map(|op| (0, op)).chain((0..clients).map(|client| (client, Op::ALL_KEYS))).collect()
    }

    /// Draws a pipeline of writes to new keys. Mixed in are reads of those keys, and commands that may run into a
    /// transaction's lock.
    fn chain(&mut self, list: u64) -> Vec<Op> {
        let links: Vec<u64> = (0..self.rng.range(2, 5)).map(|_| self.fresh()).collect();
        let mut pipeline: Vec<Op> = links.iter().copied().map(Op::Link).collect();
        let peeks = links.iter().rev().take(2).copied().map(Op::Peek);
        for op in peeks.chain([Op::Push { list: Some(list), element: self.fresh() }]) {
            pipeline.insert(self.rng.index(pipeline.len()), op);
        }
        pipeline.splice(..0, links.first().and_then(|&link| pile_of(link)).map(Op::Touch));
        self.links.extend(links);
        pipeline
    }

    fn take_token(&mut self) -> Op {
        let source = self.rng.below(PILES);
        match self.rng.once_in(8) {
            true => Op::Spill { source, is_one_key: self.rng.once_in(4) },
            false => Op::Move { source, target: (source + 1) % PILES },
        }
    }

    fn churn(&mut self) -> Op {
        let (rng, mut lines) = (&mut self.rng, Vec::new());
        for _ in 0..1 + u64::from(rng.once_in(3)) {
            let key = format!("board{}", rng.below(3));
            let members: String = (0..6).map(|_| format!(" {} {}", rng.below(9), rng.below(30))).collect();
            lines.push(match rng.below(14) {
                12 => format!("SETRANGE {key} {} text", rng.below(3000)),
                13 => format!("APPEND {key} {}", "a".repeat(300)),
                0 => format!("DEL {key}"),
                1 => format!("SET {key} v"),
                2 => format!("PEXPIRE {key} {}", rng.range(1, 3000)),
                3 => format!("COPY board3 {key} REPLACE"),
                4 => format!("ZADD board3{members}"),
                5 => format!("ZPOPMIN {key} 5"),
                6 => format!("ZREM {key}{members}"),
                _ => format!("ZADD {key}{members}"),
            });
        }
        Op::Churn(lines)
    }

    /// Draws the numbers of new keys for `Link` that have no hash tag.
    pub(super) fn untagged_links(&mut self, count: u64) -> Vec<u64> {
        while (1..=count).any(|ahead| pile_of(self.last + ahead).is_some()) {
            self.last += 1;
        }
        let links: Vec<u64> = (0..count).map(|_| self.fresh()).collect();
        self.links.extend(&links);
        links
    }

    pub(super) fn fresh(&mut self) -> u64 {
        self.last += 1;
        self.last
    }
}

impl Op {
    pub(super) const ALL_KEYS: Self = Self::Keys(String::new());

    pub(super) fn is_in_own_database(&self) -> bool {
        matches!(self, Op::Set(_) | Op::Delete(_) | Op::Flush | Op::Keys(_) | Op::Watch(_) | Op::Exec(_))
    }

    /// Whether the checks hold however late the operation runs. A session goes on with the commands of a client that
    /// has hung up, even after the final reads have begun.
    pub(super) fn may_run_late(&self) -> bool {
        matches!(
            self,
            Op::Push { list: Some(_), .. }
                | Op::Read { .. }
                | Op::Move { .. }
                | Op::Spill { .. }
                | Op::Churn(_)
                | Op::Stream(StreamOp::Add { .. })
        )
    }

    pub(super) fn request(&self, form: Form) -> Request {
        let lines = self.lines();
        let is_multi = lines.len() != 1;
        let is_on_keys = !matches!(self, Op::Flush | Op::Keys(_) | Op::Watch(_) | Op::Exec(_));
        let commands = match (form.is_scripted && is_on_keys).then(|| script_of(&lines, is_multi)).flatten() {
            Some(script) => vec![script],
            None => lines.iter().map(|line| resp::encode(line.split(' '))).collect(),
        };
        let is_wrapped = form.is_wrapped && is_on_keys && !is_multi;
        Request { commands, is_multi: is_multi || is_wrapped, is_wrapped }
    }

    /// The operation's command, or the commands of its MULTI.
    fn lines(&self) -> Vec<String> {
        let words =
            |keys: &[u64], value: &str| keys.iter().map(|key| format!(" {key}{value}")).collect::<String>();
        let line = match self {
            Op::Push { list: Some(list), element } => format!("RPUSH list{list} {element}"),
            Op::Push { list: None, element } => {
                return (0..LISTS).map(|list| format!("RPUSH list{list} {element}")).collect();
            }
            Op::Read { list } => format!("LRANGE list{list} 0 -1"),
            Op::Deal => {
                return vec![
                    "DEL pile0".to_owned(),
                    format!("RPUSH pile0{}", words(&Vec::from_iter(0..TOKENS), "")),
                ];
            }
            Op::Move { source, target } => format!("RPOPLPUSH pile{source} pile{target}"),
            Op::Spill { source, is_one_key } => {
                let pile = format!("pile{source}");
                let target = if *is_one_key { &pile } else { "spilled" };
                let last = format!("SETRANGE {target} {LARGE_VALUE_BYTES_MAX} x");
                return vec![format!("LPOP {pile}"), format!("DEL {target}"), last];
            }
            Op::Churn(lines) => return lines.clone(),
            Op::Stream(op) => return op.lines(),
            Op::Bitmap(op) => return op.lines(),
            Op::Count => return (0..PILES).map(|pile| format!("LRANGE pile{pile} 0 -1")).collect(),
            Op::Link(link) => format!("SET {} {link}", key_of(*link)),
            Op::Peek(link) | Op::Glance { link, .. } => format!("GET {}", key_of(*link)),
            Op::Touch(pile) => format!("EXISTS pile{pile}"),
            Op::Links(links) => {
                links.iter().fold("MGET".to_owned(), |line, link| line + " " + &key_of(*link))
            }
            Op::Set(keys) if keys.len() == 1 => format!("SET{}", words(keys, " v")),
            Op::Set(keys) => format!("MSET{}", words(keys, " v")),
            Op::Delete(keys) => format!("DEL{}", words(keys, "")),
            Op::Flush => "FLUSHDB".to_owned(),
            Op::Keys(prefix) => format!("KEYS {prefix}*"),
            Op::Watch(key) => format!("WATCH {key}"),
            Op::Exec(_) => return Vec::new(),
        };
        vec![line]
    }
}

/// A listing that follows a write of these keys. Every other one is of the first key's first digit.
fn listing_of(keys: &[u64]) -> Op {
    let first = keys.first().filter(|&key| key % 2 == 1);
    Op::Keys(first.map_or(String::new(), |key| key.to_string().chars().take(1).collect()))
}

/// The list of tokens whose hash tag the key with this number shares, so that both have the same leader. Some keys
/// share none, so that their pipelines span several leaders.
fn pile_of(link: u64) -> Option<u64> {
    Some(link / 16 % (PILES + 2)).filter(|&pile| pile < PILES)
}

fn key_of(link: u64) -> String {
    pile_of(link).map_or(format!("link{link}"), |pile| format!("{{pile{pile}}}link{link}"))
}
