//! The commands of simulated Redis clients.
//!
//! All share database 0, with lists that only grow, piles between which tokens move, and links that pipelines set.
//! Each also has a database of its own, so that it knows which keys that has. No key is written there twice.

use super::scripts::scripted;
use super::streams::StreamOp;
use bytes::Bytes;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::runs::Commands;
use gtstore_cluster::values::table::Class;
use gtstore_engine::testing::Rng;
use gtstore_ports::redis::run::{Database, Job, Watched};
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
    /// Puts all tokens on the first pile.
    Deal,
    /// Moves a token.
    Move {
        source: u64,
        target: u64,
    },
    /// Takes a token in a MULTI whose other command is over the size limit, on the same key or on another.
    Spill {
        source: u64,
        is_one_key: bool,
    },
    /// Changes, replaces or ends a sorted set, in one command or in a MULTI. Only its pages are judged.
    Churn(Vec<String>),
    Stream(StreamOp),
    /// Reads all piles in a MULTI.
    Count,
    /// Sets a new key to its number, in a pipeline that sets several.
    Link(u64),
    /// Reads such a key in that pipeline, before or after it is set.
    Peek(u64),
    /// Asks whether a pile exists, and so meets its lock if it has one.
    Touch(u64),
    /// Reads all links.
    Links(Vec<u64>),
    /// The rest are in the client's own database.
    Set(Vec<u64>),
    Delete(Vec<u64>),
    Flush,
    Keys,
    Watch(u64),
    /// An EXEC after the watch of this key.
    Exec(u64),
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
        match self.rng.below(17) {
            14.. => one_by_one(&[self.churn(), self.churn()]),
            12 | 13 => [self.chain(list)].into(),
            0..3 => {
                let mut pipeline: Vec<Op> =
                    (0..count).map(|_| Op::Push { list: Some(list), element: self.fresh() }).collect();
                pipeline.insert(self.rng.range(0, count) as usize, Op::Read { list });
                [pipeline].into()
            }
            3 => one_by_one(&[Op::Push { list: None, element: self.fresh() }, Op::Read { list }]),
            4 | 5 => {
                let source = self.rng.below(PILES);
                let op = match self.rng.once_in(8) {
                    true => Op::Spill { source, is_one_key: self.rng.once_in(4) },
                    false => Op::Move { source, target: (source + 1) % PILES },
                };
                one_by_one(&[op, Op::Count])
            }
            6..9 => {
                let keys: Vec<u64> = (0..count).map(|_| self.fresh()).collect();
                self.recent.insert(client, keys.clone());
                one_by_one(&[Op::Set(keys), Op::Keys])
            }
            9 if let Some(keys) = self.recent.remove(&client) => one_by_one(&[Op::Delete(keys), Op::Keys]),
            9 | 10 => one_by_one(&[Op::Flush, Op::Keys]),
            _ => {
                let key = self.fresh();
                one_by_one(&[Op::Watch(key), Op::Set(vec![key]), Op::Delete(vec![key]), Op::Exec(key)])
            }
        }
    }

    /// What is read after healing, and by which client.
    pub(super) fn last_looks(&self, clients: usize) -> Vec<(usize, Op)> {
        let links = (!self.links.is_empty()).then(|| Op::Links(self.links.clone()));
        let shared = (0..LISTS).map(|list| Op::Read { list }).chain([Op::Count]).chain(links);
        shared.map(|op| (0, op)).chain((0..clients).map(|client| (client, Op::Keys))).collect()
    }

    /// A pipeline of writes to new keys. Among them are reads of those, and commands that may meet a lock.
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

    fn churn(&mut self) -> Op {
        let (rng, mut lines) = (&mut self.rng, Vec::new());
        for _ in 0..1 + u64::from(rng.once_in(3)) {
            let key = format!("board{}", rng.below(3));
            let members: String = (0..6).map(|_| format!(" {} {}", rng.below(9), rng.below(30))).collect();
            lines.push(match rng.below(12) {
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

    fn fresh(&mut self) -> u64 {
        self.last += 1;
        self.last
    }
}

impl Op {
    /// The job for a pipeline, as a session makes it. If `is_general`, a single command goes as one that is in no run.
    pub(super) fn job_of(
        pipeline: &[Op],
        (is_general, is_scripted): (bool, bool),
        client: usize,
        watched: &mut Vec<Watched>,
    ) -> Job {
        let (mut database, mut commands) = (Database::default(), Box::<Commands>::default());
        for op in pipeline {
            let job = op.job(client, watched);
            match if is_scripted { scripted(job) } else { job } {
                Job::Call(of, call)
                    if matches!(call.spec.class, Class::Keys(_)) && (pipeline.len() > 1 || !is_general) =>
                {
                    database = of;
                    commands.push(&call);
                }
                alone => return alone,
            }
        }
        Job::Commands(database, commands)
    }

    /// The job for a client that has watched these keys.
    fn job(&self, client: usize, watched: &mut Vec<Watched>) -> Job {
        let (shared, own) = (Database::Numbered(0), Database::Numbered(1 + client as u8));
        let all = |lines: Vec<String>| {
            Job::Exec(
                lines.iter().filter_map(|line| Some((shared.clone(), parse(line)?))).collect(),
                Vec::new(),
            )
        };
        let words =
            |keys: &[u64], value: &str| keys.iter().map(|key| format!(" {key}{value}")).collect::<String>();
        let (database, line) = match self {
            Op::Push { list: Some(list), element } => (shared, format!("RPUSH list{list} {element}")),
            Op::Push { list: None, element } => {
                return all((0..LISTS).map(|list| format!("RPUSH list{list} {element}")).collect());
            }
            Op::Read { list } => (shared, format!("LRANGE list{list} 0 -1")),
            Op::Deal => {
                return all(vec![
                    "DEL pile0".to_owned(),
                    format!("RPUSH pile0{}", words(&Vec::from_iter(0..TOKENS), "")),
                ]);
            }
            Op::Move { source, target } => (shared, format!("RPOPLPUSH pile{source} pile{target}")),
            Op::Spill { source, is_one_key } => {
                let pile = format!("pile{source}");
                let target = if *is_one_key { &pile } else { "spilled" };
                let last = format!("SETRANGE {target} {LARGE_VALUE_BYTES_MAX} x");
                return all(vec![format!("LPOP {pile}"), format!("DEL {target}"), last]);
            }
            Op::Churn(lines) if lines.len() == 1 => (shared, lines.concat()),
            Op::Churn(lines) => return all(lines.clone()),
            Op::Stream(op) if op.lines().len() == 1 => (shared, op.lines().concat()),
            Op::Stream(op) => return all(op.lines()),
            Op::Count => return all((0..PILES).map(|pile| format!("LRANGE pile{pile} 0 -1")).collect()),
            Op::Link(link) => (shared, format!("SET {} {link}", key_of(*link))),
            Op::Peek(link) => (shared, format!("GET {}", key_of(*link))),
            Op::Touch(pile) => (shared, format!("EXISTS pile{pile}")),
            Op::Links(links) => {
                (shared, links.iter().fold("MGET".to_owned(), |line, link| line + " " + &key_of(*link)))
            }
            Op::Set(keys) if keys.len() == 1 => (own, format!("SET{}", words(keys, " v"))),
            Op::Set(keys) => (own, format!("MSET{}", words(keys, " v"))),
            Op::Delete(keys) => (own, format!("DEL{}", words(keys, ""))),
            Op::Flush => (own, "FLUSHDB".to_owned()),
            Op::Keys => (own, "KEYS *".to_owned()),
            Op::Watch(key) => return Job::Watch(own, vec![key.to_string().into()]),
            Op::Exec(_) => return Job::Exec(Vec::new(), std::mem::take(watched)),
        };
        parse(&line).map_or(Job::Exec(Vec::new(), Vec::new()), |call| Job::Call(database, call))
    }
}

/// The pile whose group a link is in. Some links have none, so that their pipelines span groups.
fn pile_of(link: u64) -> Option<u64> {
    Some(link / 16 % (PILES + 2)).filter(|&pile| pile < PILES)
}

fn key_of(link: u64) -> String {
    pile_of(link).map_or(format!("link{link}"), |pile| format!("{{pile{pile}}}link{link}"))
}

fn parse(line: &str) -> Option<Call> {
    Call::parse(line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).ok()
}
