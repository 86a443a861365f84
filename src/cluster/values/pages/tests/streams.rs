//! Compares streams in tiny B-tree pages with streams stored as one value, and checks the cost of commands on large
//! streams.

use super::*;

/// Command templates, separated by `|`. N is the next id, I an earlier one, C a count, G a group, U a consumer, and V a
/// value.
const COMMANDS: &str = "XADD s N f V|XADD s N f V|XADD s N f V g V|XADD s N f V|XADD s N f V|XADD s N f V|\
    XADD s MAXLEN 90 N f V|XDEL s I I I|XTRIM s MINID I ACKED|XDELEX s DELREF IDS 2 I I|XRANGE s I I COUNT C|\
    XREVRANGE s I - COUNT C|XREAD COUNT C STREAMS s I|XREADGROUP GROUP G U COUNT C STREAMS s >|\
    XREADGROUP GROUP G U COUNT C STREAMS s >|XREADGROUP GROUP G U COUNT C STREAMS s I|XACK s G I I I I|\
    XACKDEL s G ACKED IDS 2 I I|XCLAIM s G U 0 I I FORCE|XAUTOCLAIM s G U 0 I COUNT C|XPENDING s G|\
    XPENDING s G I + C U|XINFO GROUPS s|XINFO CONSUMERS s G|XGROUP CREATE s G I MKSTREAM";
const RARE_COMMANDS: &str = "XGROUP DESTROY s G|XGROUP DELCONSUMER s G U|XGROUP SETID s G I|XTRIM s MAXLEN C|\
    XTRIM s MAXLEN C DELREF|XTRIM s MAXLEN 0|XSETID s I|COPY s t REPLACE|RENAME t s|XRANGE t - +";

fn draw(rng: &mut Rng, step: u64) -> String {
    let choices = Vec::from_iter(if rng.once_in(25) { RARE_COMMANDS } else { COMMANDS }.split('|'));
    let words = rng.pick(&choices).unwrap().split(' ').map(|word| match word {
        "N" => format!("{}-*", step / 8),
        "I" => format!("{}-{}", (step / 8).saturating_sub(rng.below(40)), rng.below(2)),
        "C" => rng.range(1, 20).to_string(),
        "G" => format!("g{}", rng.below(2)),
        "U" => "u".repeat(1 + 35 * rng.index(3)),
        "V" => "v".repeat(rng.index(30)),
        _ => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Adds entries with these ids and values of one size.
fn add(shard: &mut Shard, ids: std::ops::Range<u64>, value_bytes: usize) {
    let value = "v".repeat(value_bytes);
    ids.for_each(|id| assert_eq!(shard.run(&format!("XADD s {id} f {value}")).fate(), None));
}

#[test]
#[ignore = "slow without optimisation"]
fn a_stream_in_pages_answers_as_a_flat_one() {
    for page_bytes in [8, 64, 256] {
        let (mut rng, mut flat, mut paged) =
            (Rng::new(page_bytes as u64), Shard::new(0), Shard::new(page_bytes));
        for step in 0..1500 {
            let line = draw(&mut rng, step);
            assert_eq!(paged.run(&line), flat.run(&line), "step {step} with {page_bytes} bytes: {line}");
            if step % 50 == 0 {
                paged.sweep();
                paged.cool();
                assert_eq!(paged.run("XRANGE s - +"), flat.run("XRANGE s - +"));
                paged.cool();
            }
        }
    }
}

#[test]
fn an_entry_for_a_capped_stream_writes_few_bytes() {
    let mut shard = Shard::new(PAGE_BYTES);
    add(&mut shard, 1..3000, 60);
    for trim in ["~ 3000", "3000"] {
        let before = shard.written_bytes;
        (0..1000).for_each(|_| drop(shard.run(&format!("XADD s MAXLEN {trim} * f {}", "v".repeat(60)))));
        let bytes = (shard.written_bytes - before) / 1000;
        assert!(bytes < 900, "{bytes} bytes for each entry with MAXLEN {trim}");
    }
    shard.sweep();
    assert_eq!(shard.run("XLEN s"), Reply::Integer(3000));
    assert!(shard.pages.values().map(Bytes::len).sum::<usize>() < 3000 * 80);
}

#[test]
fn a_trim_of_any_size_succeeds_and_its_pages_go() {
    let mut shard = Shard::new(PAGE_BYTES);
    add(&mut shard, 1..201, 50_000);
    assert_eq!(shard.run("XTRIM s MAXLEN 100"), Reply::Integer(100));
    assert_eq!(items(items(shard.run("XRANGE s - + COUNT 1")).remove(0))[0], Reply::bulk("101-0"));
    assert!(shard.pages.len() > 150);
    add(&mut shard, 201..203, 50_000);
    assert!(shard.pages.len() < 110, "later writes delete the rest");

    // So few entries remain that they are copied, and the old pages are left to the background cleanup.
    assert_eq!(shard.run("XTRIM s MAXLEN 2"), Reply::Integer(100));
    shard.sweep();
    assert_eq!(shard.pages.len(), 2);
}

#[test]
fn a_backlog_is_read_in_parts_and_a_destroyed_group_leaves_nothing() {
    let mut shard = Shard::new(PAGE_BYTES);
    add(&mut shard, 1..2001, 1);
    let pages = shard.pages.len();
    shard.run("XGROUP CREATE s g 0");
    let read = format!("XREADGROUP GROUP g {} STREAMS s >", "c".repeat(1000));
    assert!([0, 1].map(|_| shard.run(&read)).iter().all(|reply| matches!(reply, Reply::Keyed(_))));
    assert_eq!(shard.run(&read), Reply::NilArray);
    assert_eq!(items(shard.run("XPENDING s g"))[0], Reply::Integer(2000));
    assert_eq!(shard.run("XGROUP DESTROY s g"), Reply::Integer(1));
    shard.sweep();
    assert_eq!(shard.pages.len(), pages);
}

#[test]
fn waste_with_more_pages_than_one_step_can_delete_goes_in_parts() {
    let mut shard = Shard::new(PAGE_BYTES);
    add(&mut shard, 1..9001, 1);
    let pages = shard.pages.len();
    shard.run("XGROUP CREATE s g 0");
    let read = format!("XREADGROUP GROUP g {} STREAMS s >", "c".repeat(1000));
    while matches!(shard.run(&read), Reply::Keyed(_)) {}
    assert!((shard.pages.len() - pages) * WRITTEN_BYTES_MIN > PAGES_WRITTEN_BYTES_MAX);
    assert_eq!(shard.run("XGROUP DESTROY s g"), Reply::Integer(1));
    add(&mut shard, 9001..9005, 1);
    shard.sweep();
    assert!(shard.pages.len() <= pages + 1, "{} pages", shard.pages.len());
}

#[test]
fn a_wait_is_anchored_and_probed_without_a_write() {
    let parse =
        |line: &str| Call::parse(line.split(' ').map(|word| word.to_owned().into()).collect()).unwrap();
    let line = |call: Call| String::from_utf8(call.args.join(&b' ')).unwrap();
    let mut shard = Shard::new(PAGE_BYTES);
    add(&mut shard, 5..7, 1);
    let read = parse("XREAD BLOCK 0 STREAMS s none s none s $ $ + + 3");
    let anchored = read.anchored(&shard.run(&line(read.anchor().unwrap()))).unwrap();
    assert_eq!(line(anchored), "XREAD BLOCK 0 STREAMS s none s none s 6-0 0-0 + 0-0 3-0");
    assert_eq!([read.timeout_ms(), parse("XREAD STREAMS s $").timeout_ms()], [Some(u64::MAX), None]);

    let read = "XREADGROUP GROUP g c BLOCK 5 STREAMS s >";
    let probe = line(parse(read).probe().unwrap());
    assert_eq!(shard.run(&probe), shard.run(read), "both lack the group");
    shard.run("XGROUP CREATE s g $");
    assert_ne!(shard.run(&probe), Reply::NilArray, "the consumer is yet to be made");
    assert_eq!([shard.run(read), shard.run(&probe)], [Reply::NilArray, Reply::NilArray]);
    add(&mut shard, 7..8, 1);
    assert_ne!(shard.run(&probe), Reply::NilArray);
}

#[test]
fn no_damage_to_a_stream_causes_a_panic() {
    for page_bytes in [0, 48] {
        let (mut rng, mut sound) = (Rng::new(1), Shard::new(page_bytes));
        (0..200).for_each(|step| drop(sound.run(&draw(&mut rng, step))));
        for _ in 0..500 {
            let mut shard =
                Shard { keys: sound.keys.clone(), pages: sound.pages.clone(), ..Shard::new(page_bytes) };
            shard.ids.set(sound.ids.get());
            let heads = shard.keys.values_mut().map(|stored| &mut stored.bytes);
            for value in heads.chain(shard.pages.values_mut().step_by(rng.range(1, 9) as usize)) {
                let (mut bytes, at) = (value.to_vec(), rng.index(value.len()));
                bytes[at] = [0, 1, 8, 255, bytes[at] ^ 1, bytes[at]][rng.index(6)];
                *value = bytes.into();
            }
            // The shard checks that a command which fails has changed nothing.
            (200..204).for_each(|step| drop(shard.run(&draw(&mut rng, step))));
        }
    }
}
