//! Damaged requests, through the decoder, the sessions and the commands. `GTSTORE_DAMAGED` says how many.

use crate::stage::Stage;
use gtstore_engine::testing::Rng;
use gtstore_ports::redis::session::{ConnAction, Order};
use gtstore_protocol::types::ConnId;
use gtstore_values::table;

/// Words that commands take, at the edges of what they take. Keys are among them.
const WORDS: &str = "a b c {a}x a b c a b c  0 1 2 3 -1 -2 0 1 2 10 100 4096 1.5 -0 01 +1 1e400 nan inf -inf +inf \
    (1 [a (a - + * a* [a- \\ 2147483648 4294967296 9223372036854775807 -9223372036854775808 18446744073709551615 \
    nx xx gt lt ch incr get ex px exat pxat keepttl persist ifeq ifne ifdeq withscores withvalues limit byscore bylex \
    rev count match type string left right before after rank maxlen weights aggregate min max sum and or xor not bit \
    byte replace db on off skip id addr user skipme yes normal write all auth setname default lib-name filterby \
    pattern slowlog-max-len slowlog-log-slower-than sync";

/// A connection whose requests are sound.
const OPERATOR: ConnId = ConnId(0);

/// Bytes that mean something to the decoder.
const MARKS: &[u8] = b"*$\r\n-0 19\"'\\x\0\xff";

/// A command of the table with about the right number of random words, as an array or inline.
fn request(rng: &mut Rng, specs: &[&table::Spec], words: &[&str]) -> Vec<u8> {
    let spec = rng.pick(specs).unwrap();
    let spec = rng.pick(spec.subcommands).unwrap_or(spec);
    let mut args: Vec<&str> = spec.name.split('|').collect();
    let more = if spec.arity < 0 || rng.once_in(20) { rng.below(5) as usize } else { 0 };
    args.resize_with(usize::from(spec.arity.unsigned_abs()) + more, || rng.pick(words).unwrap());
    if rng.once_in(5) {
        return (args.join(" ") + "\r\n").into();
    }
    let head = format!("*{}\r\n", args.len());
    args.iter().fold(head, |text, arg| text + &format!("${}\r\n{arg}\r\n", arg.len())).into()
}

fn damage(rng: &mut Rng, bytes: &mut Vec<u8>, words: &[&str]) {
    let at = rng.below(bytes.len() as u64) as usize;
    match rng.below(7) {
        0 => bytes[at] ^= 1 << rng.below(8),
        1 => bytes[at] = *rng.pick(MARKS).unwrap(),
        2 => bytes.insert(at, *rng.pick(MARKS).unwrap()),
        3 => drop(bytes.remove(at)),
        4 => bytes.truncate(at),
        5 => drop(bytes.splice(at..at, rng.pick(words).unwrap().bytes())),
        _ => drop(bytes.splice(at..at, b"*1\r\n".repeat(rng.below(100) as usize))),
    }
}

/// Whether bytes are whole replies, so that no client's bytes have broken out of one.
fn are_replies(mut bytes: &[u8]) -> bool {
    let mut missing = 0_i64;
    while let Some(end) = bytes.iter().position(|&byte| byte == b'\n') {
        let [kind, text @ .., b'\r'] = &bytes[..end] else { return false };
        let number = || String::from_utf8_lossy(text).parse::<i64>().unwrap();
        (bytes, missing) = (&bytes[end + 1..], (missing - 1).max(0));
        match kind {
            b'+' | b'-' | b':' | b',' | b'_' if !text.contains(&b'\r') => {}
            b'*' | b'~' | b'>' => missing += number().max(0),
            b'%' => missing += 2 * number(),
            b'$' if number() < 0 => {}
            b'$' | b'=' => bytes = bytes[number() as usize..].strip_prefix(b"\r\n").unwrap(),
            _ => return false,
        }
    }
    bytes.is_empty() && missing == 0
}

#[test]
fn damaged_requests_break_nothing() {
    let count = std::env::var("GTSTORE_DAMAGED").map_or(10_000, |count| count.parse().unwrap());
    let specs: Vec<_> = table::all().map(|(_, spec)| spec).collect();
    let words: Vec<_> = WORDS.split(' ').collect();
    for seed in 0..count / 1000 {
        let (mut rng, mut stage) =
            (Rng::new(seed), Stage::with([Order::All, Order::Slot][seed as usize % 2]));
        let (mut conns, mut last, mut damaged) = ([ConnId(1), ConnId(2)], 2, 0);
        while damaged < 1000 {
            let conn = &mut conns[rng.below(2) as usize];
            let mut bytes = request(&mut rng, &specs, &words);
            // The others give keys and sessions a state. Their random words are wrong often enough.
            if rng.once_in(2) {
                damage(&mut rng, &mut bytes, &words);
                damaged += 1;
            }
            for _ in 0..if rng.once_in(10) { 8 } else { 0 } {
                bytes.splice(..0, request(&mut rng, &specs, &words));
            }
            let (first, second) = bytes.split_at(rng.below(bytes.len() as u64 + 1) as usize);
            [first, second].into_iter().for_each(|piece| stage.send(*conn, piece));
            while !stage.jobs.is_empty() && !rng.once_in(4) {
                stage.finish(rng.below(stage.jobs.len() as u64) as usize);
            }
            stage.pass_ms(if rng.once_in(200) { 40_000 } else { 1 });
            let (sent, action) = stage.sent.remove(conn).unwrap_or((Vec::new(), ConnAction::Read));
            assert!(are_replies(&sent), "seed {seed}: {}", sent.escape_ascii());
            if action != ConnAction::Read || rng.once_in(20) {
                stage.sessions.close(*conn);
                last += 1;
                *conn = ConnId(last);
                stage.open(*conn);
            }
            // A long pause would hold back the rest of the requests.
            if rng.once_in(10) {
                stage.open(OPERATOR);
                stage.send(OPERATOR, "CLIENT UNPAUSE\n");
                stage.sessions.close(OPERATOR);
            }
        }
        conns.into_iter().for_each(|conn| stage.sessions.close(conn));
        stage.open(OPERATOR);
        stage.ask(OPERATOR, "CLIENT UNPAUSE;CLIENT KILL SKIPME no");
        stage.pass_ms(2000);
        let left = stage.sessions.metrics();
        assert_eq!(
            (left.connections, left.held_bytes, stage.sessions.deadline()),
            (0, 0, None),
            "seed {seed}"
        );
    }
}
