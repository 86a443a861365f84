//! Tests of what a comparison with Redis cannot show: the stored format, limits, time, randomness, and damaged input.

use super::{Access, Call};
use crate::commands::{Kind, Stored, View, glob};
use crate::limits::REDIS_PICKS_MAX;
use crate::reply::{Reply, double_text};
use crate::table::{self, Class, Flags};
use bytes::Bytes;
use gtstore_engine::testing::Rng;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use std::collections::{BTreeMap, BTreeSet};

const NOW_MS: u64 = 1_000_000;

fn words(words: &[&str]) -> Vec<Bytes> {
    words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

fn call(line: &str) -> Call {
    Call::parse(words(&line.split(' ').collect::<Vec<_>>())).unwrap()
}

fn run(view: &mut View<'_>, line: &str) -> Reply {
    call(line).run(view)
}

/// The keys in memory after these commands have run, with no key marked as changed.
fn view_after(value_bytes_max: usize, lines: &[&str]) -> View<'static> {
    let mut view = View::new(NOW_MS, 1, value_bytes_max);
    lines.iter().for_each(|line| assert!(!is_error(&run(&mut view, line), ""), "{line}"));
    view.take_changes().for_each(drop);
    view
}

fn is_error(reply: &Reply, part: &str) -> bool {
    matches!(reply, Reply::Error(error) if error.text.contains(part))
}

fn stored_by(line: &str) -> Stored {
    let mut view = view_after(VALUE_BYTES_MAX, &[]);
    run(&mut view, line);
    view.take_changes().next().unwrap().1.unwrap()
}

fn members(reply: Reply) -> Vec<Bytes> {
    let (Reply::Array(items) | Reply::Set(items)) = reply else { panic!("{reply:?}") };
    items
        .into_iter()
        .map(|item| if let Reply::Bulk(bytes) = item { bytes } else { panic!("{item:?}") })
        .collect()
}

#[test]
fn the_stored_format_stays() {
    let long = "x".repeat(200);
    for (line, kind, bytes) in [
        ("RPUSH k b  a", 2, &b"\x01\x01b\x00\x01a"[..]),
        ("SADD k b a", 3, b"\x01\x01a\x01b"),
        ("HSET k name ann id 7", 1, b"\x01\x04\x02id7\x08\x04nameann"),
        ("ZADD k 1 a -2 b", 4, b"\x01\x09\x3f\xff\xff\xff\xff\xff\xff\xffb\x09\xbf\xf0\0\0\0\0\0\0a"),
        (&format!("RPUSH k {long}"), 2, &[b"\x01\xc8\x01", long.as_bytes()].concat()),
    ] {
        let stored = stored_by(line);
        assert_eq!((Some(stored.kind), &stored.bytes[..]), (Kind::of(kind), bytes), "{line}");
    }
}

#[test]
fn a_command_that_would_pass_the_bound_changes_nothing() {
    const BOUND: usize = 24;
    let full = [
        "SET s 123456789012345678901234",
        "HSET h a 1 b 1234567890123456",
        "RPUSH l 12345678901 1234567890",
        "SADD t 12345678901 1234567890",
        "ZADD z 1 abc 2 de",
        "RPUSH l2 a",
        "SADD t2 a",
    ];
    for line in [
        "APPEND s x",
        "SETRANGE s 9223372036854775807 x",
        "SETRANGE new 24 x",
        "SETBIT s 4294967295 1",
        "MSET new a s 1234567890123456789012345",
        "HSET h a 2 c 3",
        "HINCRBY h a 9",
        "HEXPIRE h 9 FIELDS 1 a",
        "BITFIELD s SET u8 0 1 INCRBY u8 #24 1",
        "PFADD new a b c",
        "LPUSH l a",
        "LSET l 0 123456789012",
        "LINSERT l BEFORE 1234567890 a",
        "LMOVE l2 l LEFT LEFT",
        "SORT l GET # GET # STORE new",
        "SADD t a",
        "SMOVE t2 t a",
        "SUNIONSTORE t2 t t2",
        "ZADD z 5 abc 6 f",
        "ZUNIONSTORE new 2 z t2",
    ] {
        let mut view = view_after(BOUND, &full);
        assert!(is_error(&run(&mut view, line), "a key holds at most 24 bytes"), "{line}");
        assert_eq!(view.take_changes().count(), 0, "{line}");
    }
    for line in
        ["HSET h a 2", "LMOVE l l LEFT RIGHT", "LSET l 0 abcdefghijk", "ZADD z 5 abc", "SETRANGE s 23 x"]
    {
        let mut view = view_after(BOUND, &full);
        run(&mut view, line);
        assert_eq!(view.take_changes().next().unwrap().1.unwrap().bytes.len(), BOUND, "{line}");
    }
}

#[test]
fn a_short_command_cannot_ask_for_an_endless_reply() {
    let mut view = view_after(VALUE_BYTES_MAX, &["SADD t a", &format!("HSET h f {}", "x".repeat(1 << 19))]);
    assert_eq!(members(run(&mut view, &format!("SRANDMEMBER t -{REDIS_PICKS_MAX}"))).len(), REDIS_PICKS_MAX);
    assert_eq!(members(run(&mut view, "SRANDMEMBER t 9223372036854775807")).len(), 1);
    assert!(is_error(&run(&mut view, "SRANDMEMBER t -9223372036854775807"), "out of range"));
    assert!(is_error(&run(&mut view, "HRANDFIELD h -200 WITHVALUES"), "too large"));
    assert!(is_error(&run(&mut view, &format!("HMGET h{}", " f".repeat(200))), "too large"));
}

#[test]
fn short_commands_cannot_keep_the_loop_busy() {
    let set = (0..2000).fold("SADD t".to_owned(), |line, member| format!("{line} {member}"));
    let lines = [&set, "SETRANGE s 1000000 x", &format!("SADD long {}", "a".repeat(1_000_000))];
    for line in [
        format!("SUNION{}", " t".repeat(1000)),
        format!("BITOP OR new{}", " s".repeat(1000)),
        format!("SSCAN long 0 MATCH *{}b", "a".repeat(1000)),
    ] {
        assert!(
            is_error(&run(&mut view_after(VALUE_BYTES_MAX, &lines), &line), "too much work"),
            "{line:.20}"
        );
    }
    let mut view = view_after(VALUE_BYTES_MAX, &lines);
    assert!(is_error(&run(&mut view, &format!("SSCAN t 0 MATCH {}", "a".repeat(1025))), "too long"));
    let served = (0..1000).take_while(|_| !is_error(&run(&mut view, "GET s"), "too much work")).count();
    assert!((200..=250).contains(&served), "{served}");
}

#[test]
fn a_short_reply_keeps_no_long_value_alive_and_each_copy_of_one_counts_as_work() {
    let mut view = view_after(VALUE_BYTES_MAX, &["SETRANGE s 1000000 x"]);
    let before = view.work().steps();
    let _replies: Vec<_> =
        (0..100).map(|_| ["GETRANGE s 0 0", "SETRANGE s 0 y"].map(|line| run(&mut view, line))).collect();
    assert!(view.work().steps() - before < 2_000_000, "{:?}", view.work());
    let mut rebuild = || ["DEL s", "SETRANGE s 1000000 x"].map(|line| run(&mut view, line));
    assert!((0..300).any(|_| is_error(&rebuild()[1], "too much work")));
}

#[test]
fn many_commands_on_a_sorted_set_find_its_members_without_a_scan_each() {
    let (mut view, mut scores, mut rng) = (view_after(VALUE_BYTES_MAX, &[]), BTreeMap::new(), Rng::new(1));
    for step in 0..4000 {
        let members: Vec<_> = (0..if step % 100 == 0 { 200 } else { 1 }).map(|_| rng.below(3000)).collect();
        let (score, mut line) =
            (rng.below(50) as f64, if step % 7 == 0 { "ZREM z" } else { "ZADD z" }.to_owned());
        for member in members {
            line += &if step % 7 == 0 { format!(" {member}") } else { format!(" {score} {member}") };
            scores.insert(member, if step % 7 == 0 { Reply::Nil } else { Reply::Double(score) });
        }
        run(&mut view, &line);
    }
    for (member, score) in &scores {
        assert_eq!(run(&mut view, &format!("ZSCORE z {member}")), *score);
    }
    assert_eq!(
        run(&mut view, "ZCARD z"),
        Reply::count(scores.values().filter(|score| **score != Reply::Nil).count())
    );
    assert!(view.work().steps() < 5_000_000, "{:?}", view.work());
}

#[test]
fn short_commands_cannot_fill_a_view_without_end() {
    let mut view = view_after(VALUE_BYTES_MAX, &["SETRANGE big 1000000 x"]);
    let refused =
        ["SETBIT a 0 1", "COPY big a REPLACE", "APPEND a x", "COPY big b", "COPY big c", "COPY big d"]
            .map(|line| is_error(&run(&mut view, line), "written too much"));
    assert_eq!(refused, [false, false, false, false, false, true]);
    assert_eq!((view.take_changes().count(), view.changed_bytes()), (3, 0));
}

#[test]
fn a_key_ends_at_its_millisecond() {
    let stored = stored_by("SET k v PX 1500");
    assert_eq!(stored.expiry_ms, Some(NOW_MS + 1500));
    for (later_ms, ttl, pttl) in [(0, 2, 1500), (1, 1, 1499), (1499, 0, 1), (1500, -2, -2)] {
        let mut view = View::new(NOW_MS + later_ms, 1, VALUE_BYTES_MAX);
        view.load("k".into(), Some(stored.clone()));
        assert_eq!([run(&mut view, "TTL k"), run(&mut view, "PTTL k")], [ttl, pttl].map(Reply::Integer));
    }
}

#[test]
fn a_plain_set_into_the_past_deletes_a_key_that_it_was_not_shown() {
    let mut view = view_after(VALUE_BYTES_MAX, &[]);
    assert_eq!(run(&mut view, "SET k v PXAT 1"), Reply::OK);
    assert_eq!(view.take_changes().collect::<Vec<_>>(), [("k".into(), None)]);
}

#[test]
fn random_choices_are_distinct_members_and_reach_all() {
    let mut view = view_after(VALUE_BYTES_MAX, &["SADD t a b c d e"]);
    let pairs: BTreeSet<_> = (0..200).map(|_| members(run(&mut view, "SRANDMEMBER t 2"))).collect();
    assert!(pairs.len() == 10 && pairs.iter().all(|pair| pair[0] != pair[1]), "{pairs:?}");
    let mut all = members(run(&mut view, "SPOP t 3"));
    all.extend(members(run(&mut view, "SMEMBERS t")));
    all.sort();
    assert_eq!(all, ["a", "b", "c", "d", "e"]);
}

#[test]
fn white_space_may_precede_a_bound_but_not_a_score() {
    let mut view = view_after(VALUE_BYTES_MAX, &["ZADD z 1 a 2 b"]);
    assert_eq!(run(&mut view, "ZCOUNT z (\t1 \t2"), Reply::Integer(1));
    for line in ["ZCOUNT z \t(1 2", "ZCOUNT z \t 2", "ZCOUNT z 1\t 2", "ZADD z \t1 a"] {
        assert!(is_error(&run(&mut view, line), "float"), "{line}");
    }
}

#[test]
fn floats_are_added_in_decimal() {
    for (held, by, sum) in [
        ("0.1", "0.2", "0.3"),
        ("1000.1", "0.1", "1000.2"),
        ("9007199254740993", "1", "9007199254740994"),
        ("5.0e3", "-2e-2", "4999.98"),
        ("-.5", "0.25", "-0.25"),
        ("10", "-10", "0"),
        ("0", "-0.123456789012345678", "-0.12345678901234568"),
        ("1e22", "1e22", "20000000000000000000000"),
    ] {
        let mut view = view_after(VALUE_BYTES_MAX, &[&format!("SET k {held}")]);
        assert_eq!(run(&mut view, &format!("INCRBYFLOAT k {by}")), Reply::bulk(sum));
    }
    let scores = [3.0, -0.1, 1e18, 1e19, 1.5e-7, f64::NEG_INFINITY].map(double_text);
    assert_eq!(scores, ["3", "-0.1", "1000000000000000000", "1e+19", "1.5e-7", "-inf"]);
}

#[test]
fn a_pattern_of_many_stars_takes_no_exponential_time() {
    assert!(!glob::matches(("a*".repeat(100) + "b").as_bytes(), &[b'a'; 1000]));
}

#[test]
fn a_sort_writes_only_with_store_and_reaches_keys_only_with_a_pattern() {
    for (line, keys, access, reaches) in [
        ("SORT a BY store LIMIT 0 1 GET #", "a", Access::Read, false),
        ("SORT a BY w* BY nosort", "a", Access::Read, false),
        ("SORT a STORE b GET h*->f STORE c", "a c", Access::Update, true),
        ("SORT_RO a BY w*", "a", Access::Read, true),
    ] {
        let call = call(line);
        assert!(call.keys().eq(keys.split(' ')), "{line}");
        assert_eq!((call.access(), call.reaches()), (access, reaches), "{line}");
    }
}

#[test]
fn a_blocking_pop_tells_its_timeout() {
    let lines = ["BLPOP a b 1.5", "BZMPOP 0.0001 1 a MIN", "BLMOVE a b LEFT LEFT 0", "BLPOP a x", "LPOP a 1"];
    assert_eq!(lines.map(|line| call(line).timeout_ms()), [Some(1500), Some(1), Some(u64::MAX), None, None]);
}

#[test]
fn a_key_is_deleted_only_with_its_value() {
    let mut view = view_after(VALUE_BYTES_MAX, &["SET k mine"]);
    let replies = ["DELIFEQ k other", "DELIFEQ k mine", "EXISTS k"].map(|line| run(&mut view, line));
    assert_eq!(replies, [0, 1, 0].map(Reply::Integer));
}

#[test]
fn no_words_and_no_stored_bytes_cause_a_panic_or_a_change_that_is_not_declared() {
    const WORDS: &str = "h l t z s h l t z s 0 1 1 2 -1 9223372036854775807 -9223372036854775808 -9223372036854775807 \
        inf a (1 [a - + left min count limit rank weights withscores byscore rev match bit and px nx  after \
        store alpha by";
    let words_of_all: Vec<_> = WORDS.split(' ').collect();
    let lines = ["HSET h a 1 bb 22", "RPUSH l a 1 a", "SADD t a 1", "ZADD z 1 a inf b", "SET s 1"];
    let stored = lines.map(|line| (call(line).args[1].clone(), stored_by(line)));
    let mut rng = Rng::new(1);
    for (_, spec) in table::all().filter(|(_, spec)| matches!(spec.class, Class::Keys(_))) {
        for _ in 0..400 {
            let mut view = View::new(NOW_MS, rng.any(), 64);
            for (key, stored) in &stored {
                let mut bytes = stored.bytes.to_vec();
                let at = rng.below(bytes.len() as u64) as usize;
                match rng.below(6) {
                    0 => bytes.truncate(at),
                    1 => bytes[at] = rng.any() as u8,
                    2 => bytes[at] = rng.below(4) as u8,
                    _ => {}
                }
                let kind = Kind::of(rng.below(20) as u8).unwrap_or(stored.kind);
                view.load(key.clone(), Some(Stored { kind, bytes: bytes.into(), expiry_ms: None }));
            }
            let extra = if spec.arity < 0 { rng.below(4) } else { 0 };
            let args =
                (1..u64::from(spec.arity.unsigned_abs()) + extra).map(|_| *rng.pick(&words_of_all).unwrap());
            let call = Call::parse(words(&[spec.name].into_iter().chain(args).collect::<Vec<_>>())).unwrap();
            let may_write = !is_error(&call.run(&mut view), "") && spec.flags.has(Flags::WRITE);
            for (key, stored) in view.take_changes() {
                assert!(may_write && call.keys().any(|named| *named == key), "{:?}", call.args);
                assert!(stored.is_none_or(|stored| stored.bytes.len() <= 64), "{:?}", call.args);
            }
        }
    }
}

#[test]
fn the_manual_lists_every_command_on_data() {
    let page = include_str!("../../../../docs/redis.md");
    let listed: BTreeSet<_> =
        page.split(|letter: char| !letter.is_ascii_uppercase() && letter != '_').collect();
    for (_, spec) in table::all().filter(|(_, spec)| !matches!(spec.class, Class::Session(_))) {
        assert!(listed.contains(&spec.name.to_uppercase()[..]), "docs/redis.md lacks {}", spec.name);
    }
}

#[test]
fn a_read_of_streams_is_split_only_if_its_options_are_short() {
    let pieces = |options: &str| {
        let line = format!("XREADGROUP GROUP g {options} STREAMS a b > >");
        let call = Call::parse(line.split(' ').map(|word| word.to_owned().into()).collect()).unwrap();
        call.by_stream().map(|pieces| pieces.len())
    };
    assert_eq!(pieces(&format!("{} COUNT 10 BLOCK 1000 NOACK", "c".repeat(500))), Some(2));
    assert_eq!(pieces(&format!("c{}", " NOACK".repeat(100))), None);
    assert_eq!(pieces(&"c".repeat(1000)), None);
}
