//! Tests of DUMP and RESTORE, and of what the encoder writes. `gtstore import` has the tests of each encoding that is
//! read, and the system tests exchange payloads and snapshots with a real Redis.

use super::payload::{self, Payload};
use super::snapshot::{Item, Snapshot, SnapshotWriter};
use super::*;
use crate::call::Call;
use crate::commands::{TOO_MUCH_WORK, View};
use crate::pages::{Page, PageCache, Pages};
use crate::reply::Reply;
use crate::step::StepLimits;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::ring::Level;
use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_assert, prop_assert_eq, proptest};

const NOW_MS: u64 = 1_000_000;
const BAD_FORMAT: Reply = Reply::fixed_error("ERR Bad data format");

/// The commands that make a key of each kind, and a command that reads all of it.
const VALUES: [(&str, &str); 8] = [
    ("SET k text", "GET"),
    ("RPUSH k b  a b", "LRANGE 0 -1"),
    ("SADD k 1 x", "SMEMBERS"),
    ("ZADD k -inf a 0.1 b", "ZRANGE 0 -1 WITHSCORES"),
    ("HSET k f 1 g 2", "HGETALL"),
    ("HSET k f 1 g 2 h 3|HPEXPIRE k 7 FIELDS 1 f|HPEXPIRE k 90000 FIELDS 1 h", "HPEXPIRETIME FIELDS 3 f g h"),
    ("XADD k MAXLEN 0 5 f v", "XINFO STREAM FULL"),
    (
        "XADD k 1-9 f v|XADD k 2 f w|XADD k 3 g x h y|XGROUP CREATE k g 0|XGROUP CREATE k idle $|\
         XREADGROUP GROUP g ann COUNT 2 STREAMS k >|XCLAIM k g bob 0 2-0 RETRYCOUNT 7|XDEL k 1-9",
        "XINFO STREAM FULL",
    ),
];

/// What Redis 8.12 has dumped, without the footers: hashes with templates, a compressed bitmap, a set whose member no
/// longer expires, and two sets whose members do.
const RECENT: [(&[u8], &str, &str); 6] = [
    (
        b"\x1d\0\r\r\0\0\0\x02\0\x81a\x02\x81b\x02\xff\x0e\x0e\0\0\0\x03\0\0\x01\x81x\x02\x01\x01\xff",
        "HSET k a x b 1",
        "OK",
    ),
    (b"\x1f\0\r\r\0\0\0\x02\0\x81a\x02\x81b\x02\xff\x06longer\xc0\x02", "HSET k a longer b 2", "OK"),
    (
        b"!\x02\xc3\x1d$\x01\x01\0\xe0\x01\0\x04:0\0\0\x01`\x0e\x02\x03\0\x10 \x07\x07\x01\0\x07\0\n\0\x0f\0",
        "SET k A!",
        "OK",
    ),
    (b"\x22\0\0\0\0\0\0\0\0\x0c\x0c\0\0\0\x02\0\x81x\x02\0\x01\xff", "SADD k x", "OK"),
    (
        b"\x22\0\xd8\xc3,\xbb\x03\0\0\x19\x19\0\0\0\x04\0\x81y\x02\xf4\0\xd8\xc3,\xbb\x03\0\0\t\x81x\x02\0\x01\xff",
        "SET k old",
        EXPIRING_SET,
    ),
    (b"\x23\0\xd8\xc3,\xbb\x03\0\0\x02\x01\x01y\0\x01x", "SET k old", EXPIRING_SET),
];

fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

fn run(view: &mut View<'_>, line: &str) -> Reply {
    Call::parse(words(line)).unwrap().run(view)
}

/// Runs a RESTORE, in whose `line` the word `*` stands for the payload.
fn restore(view: &mut View<'_>, line: &str, payload: &[u8]) -> Reply {
    let word = |word| if word == "*" { Bytes::copy_from_slice(payload) } else { word };
    Call::parse(words(line).into_iter().map(word).collect()).unwrap().run(view)
}

fn view_after(lines: &str) -> View<'static> {
    let mut view = View::new(NOW_MS, 1, VALUE_BYTES_MAX);
    lines.split('|').for_each(|line| assert_eq!(run(&mut view, line).fate(), None, "{line}"));
    view.take_changes().for_each(drop);
    view
}

fn dump_after(lines: &str) -> Bytes {
    let Reply::Bulk(payload) = run(&mut view_after(lines), "DUMP k") else { panic!("{lines}") };
    payload
}

fn encoded(kind: Kind, server: Server, parts: &[Part]) -> Encoded {
    let mut encoder = Encoder::new(kind);
    parts.iter().for_each(|part| encoder.add(part));
    encoder.finish(server).unwrap()
}

fn parts_of(payload: &[u8]) -> Vec<Part> {
    let (mut parts, mut steps_left) = (Vec::new(), usize::MAX);
    let mut take = |part| {
        parts.push(part);
        Ok(())
    };
    Payload::open(payload).unwrap().read(&mut steps_left, &mut take).unwrap();
    parts
}

fn id(ms: u64) -> StreamId {
    StreamId { ms, sequence: 0 }
}

#[test]
fn every_kind_of_value_is_restored_as_it_was_dumped() {
    for (lines, read) in VALUES {
        let mut view = view_after(lines);
        assert_eq!(restore(&mut view, "RESTORE copy 0 *", &dump_after(lines)), Reply::OK, "{lines}");
        let [original, copy] = ["k", "copy"].map(|key| {
            let mut args = words(read);
            args.insert(if read.starts_with('X') { 2 } else { 1 }, key.into());
            Call::parse(args).unwrap().run(&mut view)
        });
        assert_eq!((original.fate(), &original), (None, &copy), "{lines}");
    }
    assert_eq!(run(&mut view_after("SET k v"), "DUMP other"), Reply::Nil);
}

#[test]
fn a_payload_names_the_oldest_version_that_has_its_encoding() {
    let version = |(lines, _): (&str, &str)| dump_after(lines).iter().rev().nth(9).copied().unwrap();
    assert_eq!(VALUES.map(version), [9, 9, 9, 9, 9, 12, 10, 10]);
    // A payload of a far older version is read too.
    let theirs = b"\0\xc0{\x06\0\xde\x0f;a\xf5/[*";
    assert_eq!(parts_of(theirs), [Part::Plain("123".into())]);
}

#[test]
fn restore_has_the_options_and_errors_of_redis() {
    let payload = dump_after("SET k new");
    for (line, wanted, ttl_ms) in [
        ("RESTORE k 0 *", "BUSYKEY", 50),
        ("RESTORE k 0 * REPLACE", "OK", -1),
        ("RESTORE k 7 * replace IDLETIME 3", "OK", 7),
        ("RESTORE k 1000009 * REPLACE ABSTTL FREQ 255", "OK", 9),
        ("RESTORE k 9 * REPLACE ABSTTL", "OK", -2),
        ("RESTORE k -1 * REPLACE", "Invalid TTL", 50),
        ("RESTORE k 0 * REPLACE FREQ 256", "Invalid FREQ", 50),
        ("RESTORE k 0 * REPLACE IDLETIME -1", "Invalid IDLETIME", 50),
        ("RESTORE k 0 * REPLACE FREQ 1 IDLETIME 1", "syntax", 50),
        ("RESTORE k 0 no-payload-at-all REPLACE", "version or checksum", 50),
    ] {
        let mut view = view_after("RPUSH k old|PEXPIRE k 50");
        let reply = restore(&mut view, line, &payload);
        assert!(format!("{reply:?}").contains(wanted), "{line}: {reply:?}");
        assert_eq!(run(&mut view, "PTTL k"), Reply::Integer(ttl_ms), "{line}");
    }
}

#[test]
fn a_value_that_no_command_could_have_made_is_refused_and_changes_nothing() {
    let entry = |ms| Part::Entry { id: id(ms), words: words("f v") };
    let ids = |ms| Part::Ids { last: id(ms), added: 9, deleted: id(0) };
    let group = Part::Group { name: "g".into(), last: id(1), read: None };
    let pending = |consumer: &'static str| {
        let (group, consumer) = ("g".into(), consumer.into());
        Part::Pending { group, consumer, id: id(1), delivered_ms: 1, deliveries: 1 }
    };
    let streams = [
        vec![entry(2), entry(1), ids(2)],
        vec![entry(2), ids(1)],
        vec![ids(1), group.clone(), group.clone()],
        vec![entry(1), ids(1), group, pending("ann"), pending("bob")],
    ];
    let streams = streams.map(|parts| payload::write(&encoded(Kind::Stream, Server::Redis, &parts)));
    let others: [&[u8]; 7] = [
        b"\x01\0",
        b"\x02\x02\x01x\x01x",
        b"\x04\x02\x01f\x01v\x01f\x01w",
        b"\x11\x11\x11\0\0\0\x04\0\x81a\x02\x01\x01\x81a\x02\x02\x01\xff",
        b"\x10\x0c\x0c\0\0\0\x02\0\xf0\xff\xff\xff\x7f\xff",
        b"\0\x01x and more",
        b"\x63",
    ];
    for payload in streams.into_iter().chain(others.map(|value| payload::seal(value, 10))) {
        let mut view = view_after("SET k old");
        assert_eq!(restore(&mut view, "RESTORE k 0 * REPLACE", &payload), BAD_FORMAT, "{payload:?}");
        assert_eq!((run(&mut view, "GET k"), view.take_changes().count()), (Reply::bulk("old"), 0));
    }
    let module = restore(&mut view_after("SET k v"), "RESTORE m 0 *", &payload::seal(b"\x07\x01\0", 10));
    assert!(format!("{module:?}").contains("data of a module"), "{module:?}");
}

#[test]
fn a_compressed_payload_causes_no_more_work_than_is_left() {
    // One literal byte, and a thousand references that each repeat it 264 times.
    let packed = [&b"\0x"[..], &b"\xe0\xff\0".repeat(1000)].concat();
    let lengths = [packed.len() as u32, 264_001].map(|length| [&[0x80][..], &length.to_be_bytes()].concat());
    let payload = payload::seal(&[&b"\0\xc3"[..], &lengths.concat(), &packed].concat(), 9);
    let mut view = view_after("SET k v");
    assert_eq!(restore(&mut view, "RESTORE one 0 *", &payload), Reply::OK);
    view.work().charge(view.work().left() - 100_000);
    assert_eq!(restore(&mut view, "RESTORE two 0 *", &payload), TOO_MUCH_WORK);
}

#[test]
fn dump_and_restore_wait_for_level_eleven() {
    for line in ["DUMP k", "RESTORE k 0 x"] {
        let call = Call::parse(words(line)).unwrap();
        assert!(format!("{:?}", call.check_level(Level::TEN)).contains("cluster upgrade --finish"));
        assert_eq!(call.check_level(Level::ELEVEN), Ok(()));
    }
}

#[test]
fn the_encodings_of_redis_8_12_are_restored_or_named() {
    for (value, same, wanted) in RECENT {
        let (mut view, mut payload) = (view_after("SET k old"), payload::seal(value, 17));
        for _ in ["with a checksum", "without"] {
            let reply = restore(&mut view, "RESTORE k 0 * REPLACE", &payload);
            assert!(format!("{reply:?}").contains(wanted), "{same}: {reply:?}");
            assert_eq!(run(&mut view, "DUMP k"), Reply::Bulk(dump_after(same)));
            payload[value.len() + 2..].fill(0);
        }
        assert_eq!(restore(&mut view, "RESTORE older 0 *", &payload::seal(value, 14)), BAD_FORMAT);
    }
    // The bitmap has a bit beyond its length, and the hash refers to a snapshot's template.
    for value in [&[b"!\x01", &RECENT[2].0[2..]].concat()[..], b"\x20\0\x01v"] {
        assert_eq!(
            restore(&mut view_after("SET k v"), "RESTORE m 0 *", &payload::seal(value, 17)),
            BAD_FORMAT
        );
    }
}

#[test]
fn a_recent_payload_waits_for_level_thirteen_and_loses_nothing() {
    struct AtLevel(Level);
    impl Pages for AtLevel {
        fn get(&self, _: &[u8]) -> Page {
            Page::Missing
        }

        fn new_id(&self) -> u64 {
            0
        }

        fn page_bytes(&self) -> usize {
            usize::MAX
        }

        fn limits(&self) -> StepLimits {
            StepLimits::short(self.0)
        }
    }
    let attached = b"\xf3\x01meta\0\0\x01v";
    for (level, value, version, wanted) in [
        (Level::TWELVE, &b"\0\x01v"[..], 15, "upgrade --finish"),
        (Level::THIRTEEN, b"\0\x01v", 15, "OK"),
        (Level::THIRTEEN, attached, 15, "a module"),
        (Level::THIRTEEN, attached, 14, "OK"),
    ] {
        let pages = AtLevel(level);
        let page_cache = PageCache::new(&pages);
        let mut view = View::new(NOW_MS, 1, VALUE_BYTES_MAX).with_page_cache(Some(&page_cache));
        let reply = restore(&mut view, "RESTORE k 0 *", &payload::seal(value, version));
        assert!(format!("{reply:?}").contains(wanted), "{level}: {reply:?}");
        assert_eq!(view.over_limit().is_some(), level == Level::TWELVE);
    }
}

fn any_bytes() -> impl Strategy<Value = Bytes> {
    let lengths = proptest::sample::select(vec![0, 1, 63, 64, 125, 126, 4095, 4096, 16_377, 16_378, 16_384]);
    (lengths, any::<u8>()).prop_map(|(length, byte)| vec![byte; length].into())
}

proptest! {
    #[test]
    fn the_entries_of_a_stream_are_read_as_they_were_written(
        entries in vec((any::<(u64, u64)>(), vec((any_bytes(), any_bytes()), 1..3)), 0..6),
    ) {
        let entry = |((ms, sequence), pairs): ((u64, u64), Vec<(Bytes, Bytes)>)| Part::Entry {
            id: StreamId { ms, sequence },
            words: pairs.into_iter().flat_map(<[_; 2]>::from).collect(),
        };
        let ids = Part::Ids { last: id(u64::MAX), added: 1 << 40, deleted: id(70_000) };
        let parts = Vec::from_iter(entries.into_iter().map(entry).chain([ids]));
        prop_assert_eq!(parts_of(&payload::write(&encoded(Kind::Stream, Server::Redis, &parts))), parts);
    }

    #[test]
    fn a_snapshot_is_read_as_it_was_written_for_either_server(
        fields in vec((any_bytes(), proptest::option::of(1..1_u64 << 46)), 1..4),
        (database, expiry_ms, is_valkey) in (any::<u64>(), proptest::option::of(0..1_u64 << 62), any::<bool>()),
    ) {
        let field = |(name, expiry_ms)| Part::Field { name, value: "v".into(), expiry_ms };
        let (parts, mut file) = (Vec::from_iter(fields.into_iter().map(field)), Vec::new());
        let server = if is_valkey { Server::Valkey } else { Server::Redis };
        let mut writer = SnapshotWriter::begin(server, &mut file);
        writer.select(database, &mut file);
        writer.key(b"k", expiry_ms, &encoded(Kind::Hash, server, &parts), &mut file);
        writer.finish(&mut file);

        let (mut input, mut read) = (&file[..], Vec::new());
        let mut snapshot = Snapshot::open(&mut input).unwrap();
        let Some(Item::Key(key)) = snapshot.next_item().unwrap() else { panic!("no key") };
        let mut take = |part| {
            read.push(part);
            Ok(())
        };
        snapshot.read_value(&mut take).unwrap();
        prop_assert!(snapshot.next_item().unwrap().is_none());
        prop_assert_eq!((key.database, key.expiry_ms, read), (database, expiry_ms, parts));
    }

    #[test]
    fn a_damaged_payload_is_refused_or_gives_a_value_that_can_be_dumped_and_restored(
        (value, edits) in (0..VALUES.len() + RECENT.len(), vec(any::<(usize, u8)>(), 1..4)),
    ) {
        let recent = || payload::seal(RECENT[value - VALUES.len()].0, 17).into();
        let payload = VALUES.get(value).map_or_else(recent, |(lines, _)| dump_after(lines));
        let mut bytes = payload[..payload.len() - 10].to_vec();
        for (at, byte) in edits {
            bytes[at % (payload.len() - 10)] = byte;
        }
        let mut view = view_after("SET k old");
        if restore(&mut view, "RESTORE k 0 * REPLACE", &payload::seal(&bytes, 17)) != Reply::OK {
            prop_assert_eq!(view.take_changes().count(), 0);
        } else if let Reply::Bulk(again) = run(&mut view, "DUMP k") {
            prop_assert_eq!(restore(&mut view, "RESTORE copy 0 *", &again), Reply::OK);
        } else {
            prop_assert_eq!(run(&mut view, "EXISTS k"), Reply::Integer(0));
        }
    }
}
