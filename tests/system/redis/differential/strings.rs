//! Strings and bitmaps that span many pages.

use super::pair::{Pair, Tally};
use super::start_redis;
use crate::common::cluster::Cluster;
use crate::common::from_env;
use crate::redis::client::addr_of;
use gtstore_engine::testing::Rng;

const STEPS: usize = 800;

// K is a key, O an offset in bytes and B one in bits, I a position from either end, and T a text. The numbers lie near
// the ends of pages.
const CHANGES: &str = "SETBIT K B 1|SETBIT K B 1|SETBIT K B 0|SETRANGE K O T|APPEND K T|\
    BITFIELD K SET i64 B -77 GET u9 B INCRBY u20 B 9|EVAL return(redis.call('setbit',KEYS[2],ARGV[1],1)) 2 K K B";
const OTHERS: &str = "GETBIT K B|STRLEN K|GETRANGE K I I|BITCOUNT K|BITCOUNT K I I|BITCOUNT K I I BIT|BITPOS K 1|\
    BITPOS K 0|BITPOS K 1 O|BITPOS K 0 O O|BITPOS K 1 B B BIT|BITFIELD_RO K GET i33 B|GET K|MGET a b c|\
    BITOP XOR K K K|COPY a c REPLACE|RENAME c b|SET K T GET|GETDEL K|INCR K|TYPE K|LLEN K|SCAN 0 TYPE string COUNT 999";

fn draw(choices: &str, rng: &mut Rng) -> Vec<String> {
    let pattern = *rng.pick(&Vec::from_iter(choices.split('|'))).unwrap();
    let word = |word: &str| {
        let near = |rng: &mut Rng, unit: u64| rng.range(1, 12) * 4096 * unit + rng.below(140) - 70;
        match word {
            "K" => ["a", "b", "c"][rng.index(3)].to_owned(),
            "O" => near(rng, 1).to_string(),
            "B" => near(rng, 8).to_string(),
            "I" => format!("{}{}", ["", "-"][rng.index(2)], near(rng, 1)),
            "T" => ["text", "\0"][rng.index(2)].repeat(1 << rng.below(13)),
            word => word.to_owned(),
        }
    };
    pattern.split(' ').map(word).collect()
}

#[test(busy)]
fn large_strings_answer_as_in_redis() {
    let Some((_redis, addr)) = start_redis() else { return };
    // On four nodes some keys have other owners than the rest.
    let mut cluster = Cluster::spread(4, 3);
    let mut pair = Pair::connect("main", [addr, addr_of(&mut cluster.nodes[0])]);
    let (mut rng, mut tally) = (Rng::new(from_env("GTSTORE_SEED").unwrap_or(1)), Tally::default());
    for _ in 0..STEPS {
        let lines: &[&str] = match rng.below(10) {
            0 => &["MULTI", CHANGES, CHANGES, "GET K", "EXEC"],
            1..5 => &[CHANGES],
            _ => &[OTHERS],
        };
        lines.iter().for_each(|choices| drop(pair.run(&mut tally, &draw(choices, &mut rng))));
    }
    pair.run(&mut tally, &draw("MGET a b c", &mut rng));
    assert!(tally.unexplained.is_empty(), "replies differ:\n{:.4000}", tally.unexplained.join("\n"));
}
