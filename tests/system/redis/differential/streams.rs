//! Streams with groups that grow across many pages, on keys with different owners; and the times in their replies.

use super::pair::{Pair, Tally};
use super::start_redis;
use crate::common::cluster::Cluster;
use crate::common::from_env;
use crate::redis::client::{Client, Value, addr_of};
use gtstore_engine::testing::Rng;

const STEPS: u64 = 900;
const KEYS: [&str; 3] = ["a", "b", "c"];

// K is a key, N the next id, I an earlier one, C a count, G a group, U a consumer, and V a value. A word that begins
// with `*` is repeated. Only a current Redis gets a command behind `@`.
const ADD: &str = "XADD K N f V g V";
const COMMON: &str = "XRANGE K I + COUNT C|XREVRANGE K I - COUNT C|XRANGE K I I|XLEN K|XDEL K *I|\
    XREAD COUNT C STREAMS a b c I I I|XREAD BLOCK 1 COUNT 2 STREAMS K K I I|@XREAD STREAMS a b c + $ +|\
    XREADGROUP GROUP G U COUNT C STREAMS K >|XREADGROUP GROUP G U COUNT C BLOCK 1 STREAMS a b c > > >|\
    XREADGROUP GROUP G U COUNT 3 NOACK STREAMS K K > >|XREADGROUP GROUP G U COUNT C STREAMS K K I >|XACK K G *I|\
    XPENDING K G|XPENDING K G I + C|XPENDING K G IDLE 500000 - I C U|XCLAIM K G U 0 *I IDLE 900000|\
    XCLAIM K G U 500000 *I JUSTID|XAUTOCLAIM K G U 0 I COUNT C|XAUTOCLAIM K G U 500000 I COUNT 2 JUSTID|\
    XGROUP CREATE K G 0|@XINFO GROUPS K|@XINFO CONSUMERS K G|@XINFO STREAM K|@XACKDEL K G ACKED IDS 3 I I I|\
    @XDELEX K ACKED IDS 3 I I I|@XDELEX K DELREF IDS 2 I I";
const RARE: &str = "XTRIM K MAXLEN 150|XTRIM K MINID I|XADD K MAXLEN 200 N f V|@XTRIM K MAXLEN 100 ACKED|\
    @XTRIM K MINID I DELREF|XGROUP SETID K G I|XGROUP DESTROY K G|XGROUP DELCONSUMER K G U|COPY a b REPLACE";
const WHOLE: [&str; 3] = ["XRANGE K - +", "XPENDING K G - + 10000", "@XINFO STREAM K FULL COUNT 0"];

/// What only describes how Redis stores a stream, or belongs to options that are not supported.
const OWN_FIELDS: [&str; 5] = ["radix-tree-", "idmp-", "pids-", "iids-", "nacked-"];

/// A reply to XINFO or XPENDING without its times, but for whether there is one, and without [`OWN_FIELDS`].
pub fn timeless(value: &Value) -> Value {
    let is_own = |name: &Value| OWN_FIELDS.iter().any(|start| name.text().starts_with(start));
    let field = |name: &Value, value: &Value| match (&name.text()[..], value) {
        ("idle" | "inactive", Value::Integer(0..)) => Value::Integer(0),
        _ => timeless(value),
    };
    match value {
        Value::Integer(1_000_000_000..) => Value::Integer(0),
        Value::Map(pairs) => {
            let pairs = pairs.iter().filter(|(name, _)| !is_own(name));
            Value::Map(pairs.map(|(name, value)| (name.clone(), field(name, value))).collect())
        }
        Value::Array(items) => match &items[..] {
            [id @ Value::Bulk(_), name @ Value::Bulk(_), Value::Integer(_), count @ Value::Integer(_)] => {
                Value::Array(vec![id.clone(), name.clone(), count.clone()])
            }
            [Value::Bulk(name), ..] if name == b"length" || name == b"name" => timeless(&Value::Map(
                items.chunks(2).map(|pair| (pair[0].clone(), pair[1].clone())).collect(),
            )),
            _ => Value::Array(items.iter().map(timeless).collect()),
        },
        other => other.clone(),
    }
}

fn draw(pattern: &str, step: u64, rng: &mut Rng) -> Vec<String> {
    let mut words = Vec::new();
    for word in pattern.split(' ') {
        for _ in 0..if word.starts_with('*') { rng.range(1, 12) } else { 1 } {
            words.push(match word.trim_start_matches('*') {
                "K" => (*rng.pick(&KEYS).unwrap()).to_owned(),
                "N" => format!("{}-*", 1 + step / 10),
                "I" => format!("{}-{}", rng.below(2 + step / 10), rng.below(4)),
                "C" => rng.range(1, 30).to_string(),
                "G" => format!("g{}", rng.below(2)),
                "U" => "u".repeat(1 + 25 * rng.index(4)),
                "V" => "v".repeat([0, 5, 40, 300][rng.index(4)]),
                word => word.to_owned(),
            });
        }
    }
    words
}

#[test(busy)]
fn large_streams_answer_as_in_redis() {
    let Some((_redis, addr)) = start_redis() else { return };
    let is_current = Client::connect(&addr).unwrap().ask("XNACK").contains("wrong number of arguments");
    let mut cluster = Cluster::spread(4, 3);
    let mut pair = Pair::connect("main", [addr, addr_of(&mut cluster.nodes[0])]);
    let (mut rng, mut tally) = (Rng::new(from_env("GTSTORE_SEED").unwrap_or(1)), Tally::default());
    for step in 1..=STEPS {
        let choices = Vec::from_iter(if rng.once_in(20) { RARE } else { COMMON }.split('|'));
        let chosen = *rng.pick(&choices).unwrap();
        let mut patterns = match rng.below(6) {
            0 => vec!["MULTI", ADD, ADD, ADD, ADD, ADD, ADD, "EXEC", chosen],
            _ => vec![chosen],
        };
        patterns.extend(WHOLE.iter().filter(|_| step % 60 == 0));
        patterns.extend((step == STEPS / 2).then_some("HELLO 3"));
        for pattern in patterns.into_iter().filter(|pattern| is_current || !pattern.starts_with('@')) {
            pair.run(&mut tally, &draw(pattern.trim_start_matches('@'), step, &mut rng));
        }
    }
    assert!(tally.unexplained.is_empty(), "replies differ:\n{:.4000}", tally.unexplained.join("\n"));
}
