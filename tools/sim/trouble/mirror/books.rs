//! Makes the writes at the source, and checks that the copy has those that it should.
//!
//! Each write has a number, which it leaves in its key as `#number`. A key is as new as the highest number in it. In
//! the hash and the sorted set each write also adds 1 to one of many counts and to their total, so a copy that mixes
//! the pages of two moments does not add up. A *comet* is a key that is put once and deleted once.

use super::super::stage::Stage;
use crate::insist;
use crate::workload::put;
use bytes::Bytes;
use gtstore_protocol::client::{Answer, Call, Item, Outcome};
use gtstore_protocol::text::utc;
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{Action, Command, Condition, KeyResult, Status};
use gtstore_values::call::Call as RedisCall;
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{Head, decode_replies};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const HASH: &str = "hash";
const COLLECTIONS: [&str; 6] = [HASH, "zset", "list", "set", "fields", "stream"];
/// The name of the key that holds a plain value and is written repeatedly. In a strong keyspace it is a counter that
/// each write increments. In an eventual one it has two siblings: `ANCHOR`, which stays, and another that each write
/// replaces.
pub(super) const STRING: &str = "string";
const ANCHOR: &str = "anchor";
/// The keys that only the staged races in `traps` write.
pub(super) const GHOST: &str = "ghost";
pub(super) const STILL: &str = "still";
const COUNTS: u64 = 40;
const COMETS: usize = 6;
/// The minimum and maximum time between two writes, in milliseconds.
const GAP_MS: (u64, u64) = (1, 250);

/// The result of reading a key: the words of the Redis replies, or the key's values.
pub(super) type Contents = Vec<String>;

pub(super) struct Books {
    keyspace: String,
    is_strong: bool,
    pub(super) is_writing: bool,
    /// The keys of the copy that are not checked, because another client has changed them or the source may lose them.
    pub(super) excused: BTreeSet<String>,
    /// The number of further keys, named by [`ballast_key`], that only `losses` writes.
    pub(super) ballast_keys: usize,
    write_at_ms: u64,
    number: u64,
    /// The write that is in flight for each key.
    flying: BTreeMap<String, Write>,
    /// The keys that are put once and deleted once (comets) whose put may have been retried. In an eventual keyspace
    /// the first attempt can then appear as a sibling that the delete has not seen, so the source may keep the key.
    retried: BTreeSet<String>,
    /// For each key, the time in milliseconds and the level of each acknowledged write, oldest first. A level says how
    /// new the key is: the write's number, the counter's value, or 1 after a key's only put and 2 after its delete.
    reached: BTreeMap<String, Vec<(u64, u64)>>,
    /// How far each key that is put once and deleted once may have got: 1 once it is put, and 2 once it is deleted.
    comets: [u64; COMETS],
    /// The context returned by the last write to `STRING`, so that the next write replaces only that sibling.
    context: Option<Context>,
}

struct Write {
    call: usize,
    /// How new the key is after this write, as a number that rises with each of the key's writes.
    level: u64,
    /// The number of retried writes in the whole cluster when this one began.
    retries_before: usize,
}

impl Books {
    pub(super) fn new(stage: &mut Stage, keyspace: &str, is_strong: bool) -> Result<Self, String> {
        let books = Self {
            keyspace: keyspace.to_owned(),
            is_strong,
            is_writing: false,
            excused: BTreeSet::new(),
            ballast_keys: 0,
            write_at_ms: 0,
            number: 0,
            flying: BTreeMap::new(),
            retried: BTreeSet::new(),
            reached: BTreeMap::new(),
            comets: [0; COMETS],
            context: None,
        };
        let each = |command: &str, part: fn(u64) -> String| {
            format!("{command} {}", Vec::from_iter((0..COUNTS).map(part)).join(" "))
        };
        let first = match is_strong {
            true => vec![
                redis(keyspace, &each("HSET hash", |at| format!("count{at} 0"))),
                redis(keyspace, &each("ZADD zset", |at| format!("0 count{at}"))),
                redis(keyspace, "XGROUP CREATE stream group 0 MKSTREAM"),
            ],
            false => vec![put(Item::new(keyspace, STRING), ANCHOR)],
        };
        for call in first.into_iter().chain([put(Item::new(keyspace, STILL), "still")]) {
            stage.ask(0, call).map_err(|error| error.text)?;
        }
        Ok(books)
    }

    /// Every key that either keyspace may have.
    pub(super) fn keys(&self) -> Vec<String> {
        let named = COLLECTIONS.into_iter().filter(|_| self.is_strong).chain([STRING, GHOST, STILL]);
        let comets = (0..COMETS).map(|at| format!("comet{at}"));
        named.map(str::to_owned).chain(comets).chain((0..self.ballast_keys).map(ballast_key)).collect()
    }

    pub(super) fn is_at_rest(&self) -> bool {
        !self.is_writing && self.flying.is_empty()
    }

    /// Records the writes that have finished, and starts the next one if it is due.
    pub(super) fn go_on(&mut self, stage: &mut Stage) {
        for (key, Write { call, level, retries_before }) in
            self.flying.extract_if(.., |_, write| stage.outcome_of(write.call).is_some())
        {
            let Some(Ok(answer)) = stage.outcome_of(call) else { continue };
            if answer.effect().is_some_and(|effect| effect.status != Status::Applied) {
                continue;
            }
            let is_retried = stage.world.seen.retried.len() > retries_before;
            if is_retried && !self.is_strong && key.starts_with("comet") && level == 1 {
                self.retried.insert(key.clone());
            }
            if let Answer::Stored { context, .. } = answer {
                self.context = if key == STRING { Some(context.clone()) } else { self.context.take() };
            }
            let level =
                answer.effect().filter(|_| key == STRING).map_or(level, |effect| effect.number as u64);
            self.reached.entry(key).or_default().push((stage.now_ms() + 1, level));
        }
        if self.is_writing && stage.now_ms() >= self.write_at_ms {
            self.write_at_ms = stage.now_ms()
                + if stage.rng.once_in(2) { GAP_MS.0 } else { stage.rng.range(GAP_MS.0, GAP_MS.1) };
            self.write(stage);
        }
    }

    fn write(&mut self, stage: &mut Stage) {
        let rng = &mut stage.rng;
        let (comet, at) = (1 + rng.index(COMETS - 1), rng.below(COUNTS));
        let key = match rng.below(24) {
            0 => format!("comet{comet}"),
            1..=8 if self.is_strong => HASH.to_owned(),
            9..=19 if self.is_strong => COLLECTIONS[rng.index(COLLECTIONS.len())].to_owned(),
            _ => STRING.to_owned(),
        };
        self.write_key(stage, key, comet, at);
    }

    /// Puts or deletes `comet0`, a key that is put once and deleted once, and that no other write touches.
    pub(super) fn write_first_comet(&mut self, stage: &mut Stage) {
        self.write_key(stage, "comet0".to_owned(), 0, 0);
    }

    /// Starts a write to `key`, unless one is in flight. `comet` is the key's index among the keys that are put once
    /// and deleted once, and `at` chooses the element of a collection.
    fn write_key(&mut self, stage: &mut Stage, key: String, comet: usize, at: u64) {
        if self.flying.contains_key(&key) {
            return;
        }
        self.number += 1;
        let (number, item) = (self.number, Item::new(&self.keyspace, key.clone()));
        let (script, mut level) = (|script: String| redis(&self.keyspace, &script), number);
        let call = match &key[..] {
            HASH => script(format!(
                "HINCRBY hash count{at} 1; HINCRBY hash total 1; HSET hash last{} #{number}",
                number % 4
            )),
            "zset" => {
                script(format!("ZINCRBY zset 1 count{at}; ZINCRBY zset 1 total; ZADD zset -1 #{number}"))
            }
            "list" => script(format!("RPUSH list #{number} filler filler; LTRIM list -60 -1")),
            "set" => script(format!("SADD set #{number}; SREM set #{}", number.saturating_sub(100))),
            "fields" => script(format!("HSETEX fields EX 100000 FIELDS 1 field{at} #{number}")),
            "stream" => script(format!(
                "XADD stream MAXLEN 20 * number #{number}; XREADGROUP GROUP group c{} COUNT 1 STREAMS stream >",
                at % 2
            )),
            STRING if self.is_strong => Command::new(Condition::Always, Action::Add(1)).call(item),
            STRING => Call::Put { item, value: format!("#{number}").into(), context: self.context.clone() },
            _ => {
                level = self.level_before(&key, None) + 1;
                // A failed write may still be applied later, so this key is not written again after one.
                if level > 2 || self.comets[comet] >= level {
                    return;
                }
                self.comets[comet] = level;
                if level == 1 { put(item, "here") } else { Call::Delete { item, context: None } }
            }
        };
        let client = stage.rng.index(stage.nodes.len());
        let retries_before = stage.world.seen.retried.len();
        self.flying.insert(key, Write { call: stage.call(client, call), level, retries_before });
    }

    /// How new a key was before `time`: the sequence number (level) of its last write that was acknowledged by then.
    fn level_before(&self, key: &str, time: Option<&str>) -> u64 {
        let reached = self.reached.get(key).map_or(&[][..], Vec::as_slice);
        let before =
            reached.partition_point(|&(at_ms, _)| time.is_none_or(|time| utc(at_ms).as_str() < time));
        reached[..before].last().map_or(0, |&(_, level)| level)
    }

    /// Checks a key of a copy that claims to be complete up to `until`. Without that time, it checks only that the key
    /// does not mix two states.
    pub(super) fn check(&self, key: &str, contents: &Contents, until: Option<&str>) -> Result<(), String> {
        if self.excused.contains(key) {
            return Ok(());
        }
        let broken = |what: &str| {
            format!("the copy of {key} {what}, and is said to be complete until {until:?}: {contents:?}")
        };
        insist(!contents.iter().any(|word| word.starts_with("ERR")) && adds_up(contents), || {
            broken("is torn")
        })?;
        let Some(until) = until else { return Ok(()) };
        let level = self.level_before(key, Some(until));
        if let Some(at) = key.strip_prefix("comet").and_then(|at| at.parse::<usize>().ok()) {
            let must_be_gone = level == 2 && !self.retried.contains(key);
            insist(!must_be_gone || contents.is_empty(), || broken("was not deleted"))?;
            return insist(level != 1 || self.comets[at] == 2 || !contents.is_empty(), || {
                broken("is missing")
            });
        }
        let is_number = |word: &&String| word.starts_with('#') || key == STRING;
        let numbers =
            contents.iter().filter(is_number).filter_map(|word| word.trim_start_matches('#').parse().ok());
        insist(numbers.max().unwrap_or(0) >= level, || broken(&format!("lacks write {level}")))?;
        let has_anchor = contents.iter().any(|word| word == ANCHOR);
        insist(self.is_strong || key != STRING || has_anchor, || broken("lacks a sibling"))
    }
}

pub(super) fn ballast_key(at: usize) -> String {
    format!("ballast{at}")
}

/// The call that reads all of a key in one step.
pub(super) fn read(keyspace: &str, key: &str) -> Call {
    let script = match key {
        HASH => "HGETALL hash",
        "zset" => "ZRANGE zset 0 -1 WITHSCORES; ZSCORE zset count0",
        "list" => "LRANGE list 0 -1",
        "set" => "SMEMBERS set",
        "fields" => "HGETALL fields; HPEXPIRETIME fields FIELDS 3 field0 field1 field2",
        "stream" => "XRANGE stream - +; XPENDING stream group",
        _ => return Call::Get { item: Item::new(keyspace, key.to_owned()) },
    };
    redis(keyspace, script)
}

/// What a [`read`] has found, unless it has failed.
pub(super) fn contents(outcome: Outcome) -> Option<Contents> {
    let Answer::Found { values, .. } = outcome.ok()? else { return Some(Vec::new()) };
    let mut words = Vec::new();
    if let KeyResult::Redis(replies) = KeyResult::of_values(&values) {
        decode_replies(replies.encoded()).for_each(|reply| flatten(reply, &mut words));
    } else {
        words.extend(values.iter().map(|version| String::from_utf8_lossy(&version.value).into_owned()));
        words.sort_unstable();
    }
    Some(words)
}

/// The call that runs commands, with semicolons between them, on the key that the first one names.
pub(super) fn redis(keyspace: &str, script: &str) -> Call {
    let words = |line: &str| line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
    let calls: Vec<RedisCall> =
        script.split("; ").filter_map(|line| RedisCall::parse(words(line)).ok()).collect();
    let key = calls.iter().flat_map(RedisCall::keys).next().cloned().unwrap_or_default();
    Command::new(Condition::Always, Head::default().run_all(&calls, 1)).call(Item::new(keyspace, key))
}

fn flatten(reply: Reply, words: &mut Vec<String>) {
    match reply {
        Reply::Array(items) | Reply::Set(items) => items.into_iter().for_each(|item| flatten(item, words)),
        Reply::Map(pairs) | Reply::Pairs(pairs) => {
            pairs.into_iter().flat_map(<[_; 2]>::from).for_each(|item| flatten(item, words));
        }
        Reply::Bulk(bytes) => words.push(String::from_utf8_lossy(&bytes).into_owned()),
        Reply::Double(number) => words.push(number.to_string()),
        Reply::Error(error) => words.push(error.text.to_string()),
        other => words.push(format!("{other:?}")),
    }
}

fn adds_up(contents: &Contents) -> bool {
    let sum = |prefix: &str| -> u64 {
        let counts = contents.windows(2).filter(|pair| pair[0].starts_with(prefix));
        counts.filter_map(|pair| pair[1].parse::<u64>().ok()).sum()
    };
    sum("count") == sum("total")
}
