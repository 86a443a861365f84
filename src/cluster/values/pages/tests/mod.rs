//! Runs the same commands on collections in tiny B-tree pages and on collections stored as one value, and compares the
//! results. Other tests compare the latter with Redis.

use super::*;
use crate::call::Call;
use crate::commands::{Stored, View};
use crate::limits::PAGE_BYTES;
use crate::reply::Reply;
use gtstore_engine::testing::Rng;
use gtstore_protocol::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::ring::hash_slot;
use std::collections::{BTreeMap, BTreeSet};

mod costs;
mod fields;
mod in_place;
mod memory;
mod steps;
mod streams;
mod strings;
mod waste;

/// A simulated shard. If `page_bytes` is 0, its collections are flat and have no pages.
#[derive(Default)]
struct Shard {
    page_bytes: usize,
    keys: BTreeMap<Bytes, Stored>,
    pages: BTreeMap<Bytes, Bytes>,
    ids: Cell<u64>,
    /// How far the shard's clock has advanced from its start, which is 1 ms after the Unix epoch.
    later_ms: u64,
    /// The pages that are on disk, and those of them that have been asked for.
    cold: BTreeSet<Bytes>,
    asked: RefCell<Vec<Bytes>>,
    attempts: usize,
    limits: StepLimits,
    /// The key of each page that was given to commands.
    reads: RefCell<Vec<Bytes>>,
    /// The work that was counted for commands that ran together.
    steps: usize,
    /// The bytes that the commands have written, including 100 bytes of overhead for each register.
    written_bytes: usize,
}

impl Pages for Shard {
    fn get(&self, key: &[u8]) -> Page {
        if let Some(key) = self.cold.get(key) {
            self.asked.borrow_mut().push(key.clone());
            return Page::Later;
        }
        let Some((key, page)) = self.pages.get_key_value(key) else { return Page::Missing };
        self.reads.borrow_mut().push(key.clone());
        Page::Here(page.clone())
    }

    fn new_id(&self) -> u64 {
        self.ids.replace(self.ids.get() + 1)
    }

    fn page_bytes(&self) -> usize {
        self.page_bytes
    }

    fn limits(&self) -> StepLimits {
        self.limits
    }
}

impl Shard {
    fn new(page_bytes: usize) -> Self {
        Self { page_bytes, ..Self::default() }
    }

    fn run(&mut self, line: &str) -> Reply {
        let call = parse(line);
        loop {
            self.attempts += 1;
            let page_cache = PageCache::new(self);
            let mut view = View::new(1 + self.later_ms, self.attempts as u64, VALUE_BYTES_MAX)
                .with_page_cache((self.page_bytes > 0).then_some(&page_cache));
            call.keys().for_each(|key| view.load(key.clone(), self.keys.get(key).cloned()));
            let (reply, heads) = (call.run(&mut view), view.take_changes().collect::<Vec<_>>());
            drop(view);
            let (is_late, pages) = (page_cache.is_late(), page_cache.into_changes().collect::<Vec<_>>());
            if is_late {
                self.asked.take().iter().for_each(|key| _ = self.cold.remove(key));
                continue;
            }
            assert!(reply.fate().is_none() || heads.len() + pages.len() == 0, "{line:.80}: {reply:?}");
            self.store(heads, pages);
            return reply;
        }
    }

    fn store(&mut self, heads: Vec<(Bytes, Option<Stored>)>, pages: Vec<(Bytes, Option<Bytes>)>) {
        for (key, stored) in heads {
            self.written_bytes += 100 + stored.as_ref().map_or(0, |stored| stored.bytes.len());
            drop(if let Some(it) = stored { self.keys.insert(key, it) } else { self.keys.remove(&key) });
        }
        for (key, page) in pages {
            self.written_bytes += 100 + page.as_ref().map_or(0, Bytes::len);
            self.cold.remove(&key);
            drop(if let Some(page) = page { self.pages.insert(key, page) } else { self.pages.remove(&key) });
        }
    }

    /// Adds the elements that `words` gives for these numbers, in several commands.
    fn fill(&mut self, command: &str, numbers: std::ops::Range<usize>, words: impl Fn(usize) -> String) {
        for chunk in Vec::from_iter(numbers).chunks(1000) {
            let line = chunk.iter().fold(command.to_owned(), |line, &number| line + " " + &words(number));
            assert_eq!(self.run(&line).fate(), None);
        }
    }

    fn cool(&mut self) {
        self.cold = self.pages.keys().cloned().collect();
    }

    /// Corrupts a randomly chosen page or key's value at a random position.
    fn damage(&mut self, rng: &mut Rng) {
        let heads = self.keys.values_mut().map(|stored| &mut stored.bytes);
        let mut all: Vec<_> = if rng.once_in(8) || self.pages.is_empty() {
            heads.collect()
        } else {
            self.pages.values_mut().collect()
        };
        let choice = rng.index(all.len());
        if let Some(target) = all.get_mut(choice).filter(|bytes| !bytes.is_empty()) {
            let (mut bytes, at) = (target.to_vec(), rng.index(target.len()));
            match rng.below(5) {
                0 => bytes.truncate(at),
                1 => bytes[at] = rng.below(4) as u8,
                2 => bytes.insert(at, 0xff),
                _ => bytes[at] = rng.any() as u8,
            }
            **target = bytes.into();
        }
    }

    /// Removes the pages of deleted collections, and checks that exactly the pages reachable from the keys remain.
    fn sweep(&mut self) {
        self.cold.clear();
        let id = |key: &[u8]| self.keys.get(key).and_then(|it| collection_id(it.kind, &it.bytes));
        self.pages.retain(|key, _| PageName::of(key).is_some_and(|name| id(name.owner) == Some(name.id)));
        let needed = self.keys.iter().flat_map(|(key, it)| reachable(key, it.kind, &it.bytes, self).unwrap());
        let mut needed: Vec<_> = needed.collect();
        needed.sort();
        assert!(needed.iter().eq(self.pages.keys()), "{} of {} pages", needed.len(), self.pages.len());
    }
}

fn parse(line: &str) -> Call {
    Call::parse(line.split(' ').map(|word| word.to_owned().into()).collect()).unwrap()
}

fn items(reply: Reply) -> Vec<Reply> {
    match reply {
        Reply::Array(items) | Reply::Set(items) => items,
        other => panic!("{other:?}"),
    }
}

fn text(reply: &Reply) -> String {
    let Reply::Bulk(bytes) = reply else { panic!("{reply:?}") };
    String::from_utf8(bytes.to_vec()).unwrap()
}

fn is_damaged(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(it) if it.text.contains("damaged"))
}

/// Sorts the elements of a hash or set reply, whose order is arbitrary.
fn unordered(mut reply: Reply) -> Reply {
    match &mut reply {
        Reply::Set(items) => items.sort_by_cached_key(text),
        Reply::Map(pairs) => pairs.sort_by_cached_key(|(field, _)| text(field)),
        _ => {}
    }
    reply
}

const GROWING: [&str; 4] = [
    "LPUSH l *N|RPUSH l *N|LPUSH l N|RPUSH l N|RPUSH l N|LINSERT l BEFORE N N|LINSERT l AFTER N N|RPUSH l2 *N",
    "HSET h *P|HSET h N N|HSETNX h N N|HINCRBY h N 1",
    "SADD t *N|SADD t N|SADD t2 N",
    "ZADD z *Z|ZADD z GT CH *Z|ZADD z S N|ZINCRBY z S N|ZADD x 0 N 0 N 0 N",
];
const SHRINKING: [&str; 4] = [
    "LPOP l|RPOP l|LPOP l C|RPOP l C|LREM l I N|LTRIM l C -C|LMOVE l l2 LEFT RIGHT|RPOPLPUSH l2 l|LPOP l2 C",
    "HDEL h *N|HDEL h *N|HDEL h N",
    "SREM t *N|SREM t *N|SMOVE t t2 N|SINTERSTORE t2 t t2",
    "ZREM z *N|ZPOPMIN z C|ZPOPMAX z C|ZREMRANGEBYRANK z I I|ZREMRANGEBYSCORE z S (S|ZREMRANGEBYLEX x [N (N",
];
const OTHERS: [&str; 4] = [
    "LRANGE l I I|LINDEX l I|LSET l I N|LPOS l N RANK I COUNT C|LMOVE l l RIGHT LEFT|LMOVE l l LEFT LEFT|LLEN l|\
     LMOVE l l LEFT RIGHT|COPY l l2 REPLACE|PEXPIRE l 1000|PTTL l|SCARD l",
    "HGET h N|HMGET h *N|HLEN h|HSTRLEN h N|COPY h h2 REPLACE|RENAME h2 h",
    "SMISMEMBER t *N|SCARD t|SINTER t t2|SDIFF t2 t|SUNION t t2|SINTERCARD 2 t2 t",
    "ZRANK z N|ZREVRANK z N WITHSCORE|ZMSCORE z *N|ZCOUNT z (S S|ZRANGE z I I REV|ZRANGE z S S BYSCORE LIMIT C C|\
     ZRANGEBYLEX x (N [N|ZREVRANGEBYLEX x [N -|ZINTER 2 x z WITHSCORES|ZRANGESTORE z2 z I I|ZDIFF 2 x z",
];
const WHOLE: [&str; 4] = [
    "LRANGE l 0 -1|LRANGE l2 0 -1",
    "HGETALL h",
    "SMEMBERS t|SMEMBERS t2",
    "ZRANGE z 0 -1 WITHSCORES|ZRANGE x 0 -1",
];

/// Generates a random name. Some share a longer prefix than a separator key can hold, and some are larger than a page.
fn draw_name(rng: &mut Rng) -> String {
    let number = rng.below(300);
    format!("{}{number}", "n".repeat([0, 0, 0, 5, 54, 70, 70, 200][number as usize % 8]))
}

fn draw(choices: &str, rng: &mut Rng) -> String {
    let pattern = *rng.pick(&choices.split('|').collect::<Vec<_>>()).unwrap();
    let mut words = Vec::new();
    for (at, word) in pattern.split(' ').enumerate() {
        let (mark, letter) = word.split_at(word.len() - 1);
        if at < 2 || mark.len() > 1 || !"NPZSIC".contains(letter) {
            words.push(word.to_owned());
            continue;
        }
        for _ in 0..if mark == "*" { rng.range(1, 40) } else { 1 } {
            let drawn = match letter {
                "N" => draw_name(rng),
                "P" => format!("{} {}", draw_name(rng), draw_name(rng)),
                "Z" => format!("{} {}", rng.below(5) as i64 - 2, draw_name(rng)),
                "S" => (rng.below(7) as i64 - 3).to_string(),
                "I" => (rng.below(200) as i64 - 100).to_string(),
                _ => rng.range(1, 25).to_string(),
            };
            words.push(mark.replace('*', "") + &drawn);
        }
    }
    words.join(" ")
}

#[test]
#[ignore = "slow without optimisation"]
fn a_collection_in_pages_answers_as_a_flat_one_and_keeps_only_the_pages_that_it_needs() {
    for seed in 0..32 {
        let (mut rng, kind) = (Rng::new(seed), seed as usize % 4);
        let (mut paged, mut flat) =
            (Shard::new([16, 64, 200, PAGE_BYTES][seed as usize / 4 % 4]), Shard::new(0));
        let mut most_pages = 0;
        for step in 0..600 {
            let phase = if step % 300 < 100 { GROWING } else { SHRINKING };
            let line =
                draw([phase, phase, phase, phase, OTHERS, OTHERS, GROWING][rng.index(7)][kind], &mut rng);
            let whole = WHOLE[kind].split('|').filter(|_| step % 10 == 0);
            if rng.once_in(10) {
                paged.cool();
            }
            for line in [&line[..]].into_iter().chain(whole) {
                assert_eq!(unordered(paged.run(line)), unordered(flat.run(line)), "{seed}, {step}: {line}");
            }
            if step % 10 == 0 {
                paged.sweep();
                most_pages = most_pages.max(paged.pages.len());
            }
        }
        assert!(most_pages > 10, "seed {seed} had {most_pages} pages");
    }
}

#[test]
fn popped_members_are_gone_and_the_last_takes_all_pages_with_it() {
    let (mut shard, mut left) = (Shard::new(64), BTreeSet::from_iter((0..500).map(|it| it.to_string())));
    shard.fill("SADD t", 0..500, |number| number.to_string());
    while !left.is_empty() {
        assert!(items(shard.run("SRANDMEMBER t -9")).iter().all(|member| left.contains(&text(member))));
        assert!(items(shard.run("SPOP t 7")).iter().all(|member| left.remove(&text(member))));
    }
    assert_eq!((shard.keys.len(), shard.pages.len()), (0, 0));
}

#[test]
fn a_scan_returns_each_name_that_stays_once_while_others_come_and_go() {
    for (add, remove, scan, before, after) in [
        ("SADD k", "SREM k", "SSCAN", "", ""),
        ("HSET k", "HDEL k", "HSCAN", "", " v"),
        ("ZADD k", "ZREM k", "ZSCAN", "1 ", ""),
    ] {
        let (mut shard, mut cursor, mut seen) = (Shard::new(64), "0".to_owned(), Vec::new());
        shard.fill(add, 0..400, |number| format!("{before}stays{number}{after}"));
        for step in 0.. {
            let reply = items(shard.run(&format!("{scan} k {cursor} MATCH stays* COUNT 7")));
            let names = items(reply[1].clone());
            assert!(names.len() <= 16);
            seen.extend(names.iter().map(text).filter(|name| name.starts_with("stays")));
            match step % 10 {
                0 => shard.fill(add, 0..300, |number| format!("{before}{number}{after}")),
                5 => shard.fill(remove, 0..300, |number| number.to_string()),
                _ => {}
            }
            cursor = text(&reply[0]);
            if cursor == "0" {
                break;
            }
        }
        assert_eq!((seen.len(), BTreeSet::from_iter(&seen).len()), (400, 400), "{scan}");
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn a_change_writes_little_however_large_its_collection_is() {
    let job = "j".repeat(200);
    let queue = |backlog| {
        let mut shard = Shard::new(PAGE_BYTES);
        shard.fill("LPUSH l", 0..backlog, |_| job.clone());
        shard.written_bytes = 0;
        (0..1000)
            .for_each(|_| drop([format!("LPUSH l {job}"), "RPOP l".into()].map(|line| shard.run(&line))));
        shard.written_bytes / 1000
    };
    let (empty, long) = (queue(0), queue(100_000));
    assert!(long < empty + 1000, "{long} bytes for a job, and {empty} without a backlog");
    let ranking = |members| {
        let mut shard = Shard::new(PAGE_BYTES);
        shard.fill("ZADD z", 0..members, |number| format!("{} member{number}", number * 7919 % 10_007));
        shard.written_bytes = 0;
        (0..100).for_each(|number| drop(shard.run(&format!("ZADD z {} new{number}", number * 97))));
        shard.written_bytes / 100
    };
    let (small, large) = (ranking(3000), ranking(30_000));
    assert!(large < 2 * small && large < 6000, "{large} bytes against {small}");
}

#[test]
fn a_cold_read_starts_over_once_for_each_level() {
    let mut shard = Shard::new(PAGE_BYTES);
    shard.fill("HSET h", 0..20_000, |number| format!("{number} value"));
    for line in
        ["HGETALL h".to_owned(), (0..500).fold("HDEL h".to_owned(), |line, it| format!("{line} {it}"))]
    {
        shard.cool();
        shard.attempts = 0;
        assert_eq!(shard.run(&line).fate(), None);
        assert!(shard.attempts <= 4, "{} attempts at {line:.9}", shard.attempts);
    }
}

#[test]
fn a_command_that_needs_too_many_pages_is_refused_whole_unless_little_is_left() {
    let mut shard = Shard::new(PAGE_BYTES);
    shard.fill("RPUSH l", 0..50_000, |number| format!("{number:0400}"));
    for (line, error) in [
        ("LTRIM l 0 20000", "too large a change"),
        ("LRANGE l 0 -1", "too much work"),
        ("LREM l 0 x", "too much work"),
        ("RENAME l other", "too large a change"),
    ] {
        assert!(matches!(shard.run(line), Reply::Error(it) if it.text.contains(error)), "{line}");
    }
    assert_eq!(shard.run(&format!("LREM l -1 {:0400}", 49_000)), Reply::Integer(1));
    assert_eq!(shard.run("LTRIM l 100 199"), Reply::OK);
    assert_eq!(shard.run("LINDEX l -1"), Reply::bulk(format!("{:0400}", 199)));
    shard.sweep();
    assert!(shard.pages.len() < 110);
}

#[test]
fn a_large_flat_collection_is_read_as_it_is_and_its_first_change_makes_pages() {
    let mut shard = Shard::new(0);
    shard.fill("ZADD z", 0..2000, |number| format!("{number} m{number}"));
    shard.page_bytes = PAGE_BYTES;
    assert_eq!(["ZRANK z m7", "ZREM z x"].map(|line| shard.run(line)), [7, 0].map(Reply::Integer));
    assert!(shard.pages.is_empty());
    assert_eq!(["ZREM z m0", "ZRANK z m7"].map(|line| shard.run(line)), [1, 6].map(Reply::Integer));
    assert!(shard.pages.len() > 40 && shard.keys[&b"z"[..]].bytes.len() < 300);
}

#[test]
fn a_page_is_hidden_in_the_slot_of_its_key_and_names_it() {
    for key in ["k", "{tag}k", "}{", &"k".repeat(name::OWNER_BYTES_MAX), &"k".repeat(KEY_BYTES_MAX)] {
        let mut shard = Shard::new(64);
        shard.fill(&format!("RPUSH {key}"), 0..100, |number| number.to_string());
        assert_eq!(shard.pages.is_empty(), key.len() == KEY_BYTES_MAX);
        for page in shard.pages.keys() {
            assert_eq!((hash_slot(page), owner_of(page)), (hash_slot(key.as_bytes()), key.as_bytes()));
            assert!(crate::register::is_reserved(page) && page.len() <= KEY_BYTES_MAX);
            assert!(crate::register::transaction_of(page).is_none() && !crate::runs::is_address(page));
        }
    }
}

#[test]
fn the_stored_format_stays() {
    let mut shard = Shard::new(16);
    shard.run("HSET h name Ann city Oslo");
    assert_eq!(
        shard.keys[&b"h"[..]].bytes,
        b"\x02\0\0\0\0\0\0\0\0\x02\x19\x01\x02\x07\x02\x01\0\x03\x01\x01\x1d"[..]
    );
    let key = |number: u8| {
        [&b"\xff\xfe\0txp{\xccp}\0\0\0\0\0\0\0\0"[..], &[number], b"\0\0\0\0\0h"].concat().into()
    };
    let pages = [(key(0), &b"\0\x0c\x0c5N\xcd\x04nameAnn"[..]), (key(1), b"\0\r\x1dr\xc3\x8f\x04cityOslo")];
    assert_eq!(shard.pages, pages.map(|(key, page)| (key, Bytes::from_static(page))).into());
}

#[test]
fn no_bytes_in_a_head_or_a_page_cause_a_panic() {
    let mut refusals = 0;
    for seed in 0..200 {
        let (mut rng, kind, mut shard) = (Rng::new(seed), seed as usize % 4, Shard::new(64));
        (0..6).for_each(|_| drop(shard.run(&draw(GROWING[kind], &mut rng))));
        for _ in 0..30 {
            shard.damage(&mut rng);
            let scans = ["LPOS l N", "HSCAN h C|HRANDFIELD h I", "SSCAN t C|SPOP t C", "ZSCAN z C"];
            let line = draw([GROWING, SHRINKING, OTHERS, WHOLE, scans][rng.index(5)][kind], &mut rng);
            refusals += usize::from(is_damaged(&shard.run(&line)));
        }
    }
    assert!(refusals > 500, "{refusals}");
}
