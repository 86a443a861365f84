//! Tests of hashes whose fields expire, stored as one value and in pages: against the replies of Redis 8.8, against a
//! model, and with a backlog of expired fields.

use super::*;
use crate::expiring;

/// Formats a reply as `7`, `value`, `nil`, `[1 2]`, or an error's text.
fn shown(reply: &Reply) -> String {
    match reply {
        Reply::Integer(number) => number.to_string(),
        Reply::Error(error) => error.text.to_string(),
        Reply::Status(status) => (*status).to_owned(),
        Reply::Nil => "nil".to_owned(),
        Reply::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(shown)).join(" ")),
        other => text(other),
    }
}

const TRANSCRIPT: &str = "\
HSET h a 1 b 2 c 3 d 4 => 4
HEXPIRE h 100 FIELDS 3 a b none => [1 1 -2]
HEXPIRE h 200 NX FIELDS 3 a c c => [0 1 0]
HEXPIRE h 150 FIELDS 3 a c d GT => [1 0 0]
HEXPIRE h 120 LT FIELDS 2 a b => [1 0]
HEXPIRE h 0 XX FIELDS 3 d b b => [0 2 -2]
HTTL h FIELDS 4 a b c d => [120 -2 200 -1]
HPEXPIREAT h 4000000000001 FIELDS 1 d => [1]
HEXPIRETIME h FIELDS 1 d => [4000000001]
HPERSIST h FIELDS 3 d d none => [1 -1 -2]
HINCRBY h a 1 => 2
HINCRBYFLOAT h a 0.5 => 2.5
HSET h c 5 => 0
HPTTL h FIELDS 2 a c => [120000 -1]
HGETEX h FIELDS 2 c none EX 10 => [5 nil]
HSETEX h FNX FIELDS 2 c 6 new 7 => 0
HSETEX h FXX KEEPTTL FIELDS 2 c 6 c 7 => 1
HTTL h FIELDS 1 c => [10]
HSETEX h FIELDS 1 a 8 => 1
HGETEX h PERSIST FIELDS 1 c => [7]
HTTL h FIELDS 2 a c => [-1 -1]
HGETDEL h FIELDS 2 a a => [8 nil]
HGETEX h EXAT 0 FIELDS 2 c c => [7 nil]
HSETEX h EX 0 FIELDS 1 d 9 => 1
HSETEX h FXX FIELDS 1 a 1 => 0
EXISTS h => 0
HEXPIRE h 1 FIELDS 1 a => [-2]
SET s x => OK
HEXPIRE s x FIELDS 1 a => WRONGTYPE Operation against a key holding the wrong kind of value
HSETEX s SOON 1 a b => ERR unknown argument: SOON
HEXPIRE h -1 FIELDS 1 a => ERR invalid expire time, must be >= 0
HPEXPIREAT h 70368744177664 FIELDS 1 a => ERR invalid expire time in 'hpexpireat' command
HEXPIRE h 1 NX XX FIELDS 1 a => ERR Multiple condition flags specified
HEXPIRE h 1 NX XX GT => ERR missing FIELDS argument
HEXPIRE h 1 FIELDS 2 a => ERR wrong number of arguments
HEXPIRE h 1 FIELDS 0 a => ERR Parameter `numFields` should be greater than 0
HEXPIRE h 1 NX FIELDS 1 => ERR FIELDS requires at least numfields and one field argument
HTTL h NAMES 1 a => ERR Mandatory argument FIELDS is missing or not at the right position
HPERSIST h FIELDS 0 a => ERR Number of fields must be a positive integer
HGETDEL h FIELDS 2 a => ERR The `numfields` parameter must match the number of arguments
HGETEX h FIELDS 1 a FIELDS => ERR FIELDS keyword specified multiple times
HGETEX h FIELDS 1 a EX => ERR missing expire time
HGETEX h EX 1 PERSIST FIELDS 1 a => ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified
HSETEX h FNX FXX FIELDS 1 a b => ERR Only one of FXX or FNX arguments can be specified
HSETEX h FIELDS 0 a b => ERR invalid number of fields";

#[test]
fn the_commands_on_fields_answer_as_in_redis() {
    for mut shard in [Shard::new(0), Shard::new(16)] {
        for (line, wanted) in TRANSCRIPT.lines().map(|line| line.split_once(" => ").unwrap()) {
            assert_eq!(shown(&shard.run(line)), wanted, "{line}");
        }
    }
}

/// A field's value and expiry.
type Held = (u64, Option<u64>);
type Model = BTreeMap<String, Held>;

/// Generates a random write, applies it to the model, and returns its command line.
fn draw_write(model: &mut Model, now_ms: u64, all_expire: bool, rng: &mut Rng) -> String {
    let names = BTreeSet::from_iter((0..rng.range(1, 30)).map(|_| draw_name(rng)));
    let (value, end_ms) = (rng.below(100), now_ms + rng.below(300));
    let list = |suffix: &str| Vec::from_iter(names.iter().map(|name| format!("{name}{suffix}"))).join(" ");
    let (count, fields, pairs) = (names.len(), list(""), list(&format!(" {value}")));
    let mut each = |change: &dyn Fn(Option<Held>) -> Option<Held>| {
        for name in &names {
            let changed = change(model.remove(name));
            model.extend(changed.map(|field| (name.clone(), field)));
        }
    };
    match rng.below(if all_expire { 6 } else { 10 }) {
        0..=2 => {
            each(&|_| Some((value, Some(end_ms))));
            format!("HSETEX h PXAT {end_ms} FIELDS {count} {pairs}")
        }
        3 => {
            each(&|held| Some((held?.0, Some(end_ms))));
            format!("HPEXPIREAT h {end_ms} FIELDS {count} {fields}")
        }
        4 => {
            each(&|_| None);
            if rng.once_in(2) {
                format!("HDEL h {fields}")
            } else {
                format!("HGETDEL h FIELDS {count} {fields}")
            }
        }
        5 => "COPY h h2 REPLACE|RENAME h2 h".to_owned(),
        6 => {
            each(&|_| Some((value, None)));
            format!("HSET h {pairs}")
        }
        7 => {
            each(&|held| Some((held?.0, None)));
            format!("HPERSIST h FIELDS {count} {fields}")
        }
        8 => {
            each(&|held| Some((value, held.and_then(|held| held.1))));
            format!("HSETEX h KEEPTTL FIELDS {count} {pairs}")
        }
        _ => {
            each(&|held| Some(held.map_or((1, None), |held| (held.0 + 1, held.1))));
            Vec::from_iter(names.iter().map(|name| format!("HINCRBY h {name} 1"))).join("|")
        }
    }
}

fn check(shard: &mut Shard, model: &Model, rng: &mut Rng) {
    let pairs = model.iter().map(|(name, it)| (Reply::bulk(name.clone()), Reply::bulk(it.0.to_string())));
    assert_eq!(unordered(shard.run("HGETALL h")), Reply::Map(pairs.collect()));
    assert_eq!(
        ["HLEN h", "EXISTS h"].map(|it| shard.run(it)),
        [Reply::count(model.len()), (!model.is_empty()).into()]
    );
    assert!(items(shard.run("HRANDFIELD h -5")).iter().all(|name| model.contains_key(&text(name))));
    let name = draw_name(rng);
    assert_eq!(shard.run(&format!("HEXISTS h {name}")), model.contains_key(&name).into());
    let (mut cursor, mut scanned) = ("0".to_owned(), Vec::new());
    loop {
        let reply = items(shard.run(&format!("HSCAN h {cursor} COUNT 20 WITHEXPIRIES")));
        let field =
            |it: &[Reply]| (text(&it[0]), (text(&it[1]).parse().unwrap(), shown(&it[2]).parse().ok()));
        scanned.extend(items(reply[1].clone()).chunks(3).map(field));
        cursor = text(&reply[0]);
        if cursor == "0" {
            break;
        }
    }
    scanned.sort();
    assert_eq!(scanned, Vec::from_iter(model.clone()));
    if let Some(stored) = shard.keys.get(&b"h"[..]).filter(|_| !model.is_empty()) {
        let last_ms = model.values().try_fold(0, |last_ms, field| Some(field.1?.max(last_ms)));
        assert_eq!(expiring::last_ms(stored.kind, &stored.bytes), last_ms);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn a_field_is_gone_for_every_command_from_its_millisecond_on() {
    for seed in 0..8 {
        let (mut rng, mut model) = (Rng::new(seed), Model::new());
        let mut shard = Shard::new([0, 16, 200, PAGE_BYTES][seed as usize % 4]);
        for step in 0..150 {
            let now_ms = 1 + shard.later_ms;
            for line in draw_write(&mut model, now_ms, seed < 4, &mut rng).split('|') {
                let reply = shown(&shard.run(line));
                assert!(!reply.starts_with("ERR") || model.is_empty(), "{line}: {reply}");
            }
            shard.later_ms += if rng.once_in(20) { 250 } else { rng.below(10) };
            model.retain(|_, field| field.1.is_none_or(|end_ms| end_ms > 1 + shard.later_ms));
            if step % 3 == 0 {
                shard.sweep();
                shard.cool();
                check(&mut shard, &model, &mut rng);
            }
        }
    }
}

#[test]
fn a_scan_returns_a_field_once_while_it_gains_and_loses_its_expiry() {
    let (mut shard, mut cursor, mut seen) = (Shard::new(64), "0".to_owned(), Vec::new());
    shard.fill("HSET h", 0..200, |number| format!("{number} v"));
    for step in 0.. {
        shard.fill("HPERSIST h FIELDS 200", 0..200, |number| number.to_string());
        shard.fill("HEXPIRE h 9 FIELDS 100", 0..100, |number| (2 * number + step % 2).to_string());
        let reply = items(shard.run(&format!("HSCAN h {cursor} COUNT 9 NOVALUES")));
        seen.extend(items(reply[1].clone()).iter().map(text));
        cursor = text(&reply[0]);
        if cursor == "0" {
            break;
        }
    }
    assert_eq!((seen.len(), BTreeSet::from_iter(&seen).len()), (200, 200));
}

#[test]
fn expired_fields_cost_a_read_nothing_and_go_with_the_next_write() {
    let mut shard = Shard::new(PAGE_BYTES);
    shard.fill("HSETEX h PX 5 FIELDS 1000", 0..10_000, |number| format!("{number} value"));
    shard.run("HSETEX h PX 50 FIELDS 1 later 1");
    shard.run("HSET h lasting 2");
    shard.later_ms = 5;
    shard.cool();
    assert_eq!(
        ["HLEN h", "HKEYS h", "HGET h 7"].map(|it| shown(&shard.run(it))),
        ["2", "[lasting later]", "nil"]
    );
    assert_eq!(items(shard.run("HRANDFIELD h 9")).len(), 2);
    assert!(shard.pages.len() > 300 && shard.pages.len() - shard.cold.len() < 15);
    assert_eq!(shard.run("HDEL h later"), Reply::Integer(1));
    shard.sweep();
    assert_eq!((&shard.keys[&b"h"[..]].bytes[..], shard.pages.len()), (&b"\x01\x09\x07lasting2"[..], 0));
}

#[test]
fn a_hash_whose_fields_come_and_go_does_not_grow() {
    let mut shard = Shard::new(PAGE_BYTES);
    let pages = [(); 3].map(|()| {
        for _ in 0..400 {
            shard.later_ms += 1;
            shard.run(&format!("HSETEX h PX 200 FIELDS 1 {} {}", shard.later_ms, "v".repeat(50)));
        }
        shard.pages.len()
    });
    assert!(pages[2] < pages[0] * 3 / 2, "{pages:?}");
}

#[test]
fn the_stored_format_of_expiring_fields_stays_and_ends_with_the_last_expiry() {
    for (page_bytes, wanted) in [
        (0, &b"\x01\x09\x01a\0\0\0\0\0\x091\x09\x01b\0\0\0\0\0\x092"[..]),
        (
            16,
            b"\x02\0\0\0\0\0\0\0\0\x03\x1a\
                \x01\0\0\x01\x02\x07\x02\x01\0\x03\x01\x01\xe6\x01\x02\x03\x02\x02\x02",
        ),
    ] {
        let mut shard = Shard::new(page_bytes);
        shard.run("HSETEX h PXAT 9 FIELDS 2 a 1 b 2");
        let header = b"\x03\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\0";
        assert_eq!(shard.keys[&b"h"[..]].bytes, [header, wanted].concat());
        shard.run("HPERSIST h FIELDS 2 a b");
        assert_eq!(shard.keys[&b"h"[..]].bytes[0], wanted[0]);
    }
}

#[test]
fn no_bytes_of_a_hash_with_expiring_fields_cause_a_panic() {
    let mut refusals = 0;
    for seed in 0..60 {
        let (mut rng, mut shard) = (Rng::new(seed), Shard::new([0, 64, 64][seed as usize % 3]));
        for step in 0..20 {
            let write = draw_write(&mut Model::new(), 1 + shard.later_ms, false, &mut rng);
            for line in
                write.split('|').take(2).chain([&draw("HGETALL h|HSCAN h C|HRANDFIELD h I", &mut rng)[..]])
            {
                refusals += usize::from(is_damaged(&shard.run(line)));
            }
            if step > 4 {
                shard.damage(&mut rng);
                shard.later_ms += 20;
            }
        }
    }
    assert!(refusals > 100, "{refusals}");
}
