//! Collections that grow across hundreds of pages and shrink again, twice over.

use super::pair::{Pair, Tally};
use super::{start_redis, version_of};
use crate::common::cluster::Cluster;
use crate::common::from_env;
use crate::redis::client::addr_of;
use gtstore_engine::testing::Rng;

const STEPS: usize = 1200;

// A word that begins with `*` is repeated. N is a name, S a score, I an index, and C a count.
const GROWING: &str = "LPUSH l *N|RPUSH l *N|RPUSH l N|LINSERT l BEFORE N N|HSET h *N,N|HINCRBY h N 1|SADD t *N|\
    SADD t2 N|ZADD z *S,N|ZADD z GT CH *S,N|ZINCRBY z S N|PFADD p *N|SET N C";
const SHRINKING: &str = "LPOP l|LPOP l C|RPOP l C|LREM l I N|LTRIM l C -2|LMOVE l l2 LEFT RIGHT|BRPOP none l 0.001|\
    HDEL h *N|HDEL h *N|SREM t *N|SREM t *N|SMOVE t t2 N|ZREM z *N|ZPOPMIN z C|ZPOPMAX z C|ZREMRANGEBYSCORE z S S";
const OTHERS: &str = "LRANGE l I I|LINDEX l I|LSET l I N|LPOS l N RANK -1|LMOVE l l RIGHT LEFT|HMGET h *N|HLEN h|\
    SMISMEMBER t *N|SINTER t t2|SPOP t 3|ZRANK z N|ZCOUNT z S S|ZRANGE z I I REV|ZRANGE z S S BYSCORE LIMIT C C|\
    ZUNIONSTORE z2 2 z t|ZADD z2 S N|COPY h h2 REPLACE|RENAME h2 h";
const WHOLE: &str = "LRANGE l 0 -1|LRANGE l2 0 -1|HGETALL h|HSCAN h 0 COUNT 300|SMEMBERS t|SSCAN t 0 COUNT 300|\
    ZRANGE z 0 -1 WITHSCORES|ZSCAN z 0 COUNT 300|ZRANGE z2 0 -1 WITHSCORES|KEYS *|DBSIZE|GET p|PFCOUNT p|\
    PFMERGE p2 p|GET p2|SORT t2 BY * DESC GET * GET #|SORT z BY no LIMIT 9 90 STORE s|LRANGE s 0 -1|\
    SORT t ALPHA LIMIT 0 50 GET *";
/// For a current Redis. T is a time in the future.
const FIELDS: &str = "HPEXPIREAT h T FIELDS 3 N N N|HSETEX h PXAT T FIELDS 3 N N N N N N|HGETDEL h FIELDS 3 N N N|\
    HGETEX h PERSIST FIELDS 3 N N N|HPEXPIRETIME h FIELDS 9 N N N N N N N N N";

fn draw(pattern: &str, rng: &mut Rng) -> Vec<String> {
    let mut words = Vec::new();
    for word in pattern.split(' ') {
        let repeated = word.strip_prefix('*').filter(|rest| !rest.is_empty());
        for _ in 0..repeated.map_or(1, |_| rng.range(1, 200)) {
            words.extend(repeated.unwrap_or(word).split(',').map(|word| match (word, rng.below(3000)) {
                ("N", number) => {
                    format!("{}{number}", "n".repeat([0, 8, 8, 20, 20, 70, 150][number as usize % 7]))
                }
                ("S", number) => (number % 40).to_string(),
                ("I", number) => (number as i64 - 1500).to_string(),
                ("T", number) => format!("4{:04}00000000", number % 50),
                ("C", number) => (1 + number / 10).to_string(),
                _ => word.to_owned(),
            }));
        }
    }
    words
}

#[test(busy)]
fn large_collections_answer_as_in_redis() {
    let Some((_redis, addr)) = start_redis() else { return };
    let (_, is_current) = version_of(&addr);
    // On four nodes some keys have other owners than the rest.
    let mut cluster = Cluster::spread(4, 3);
    let mut pair = Pair::connect("main", [addr, addr_of(&mut cluster.nodes[0])]);
    let (mut rng, mut tally) = (Rng::new(from_env("GTSTORE_SEED").unwrap_or(1)), Tally::default());
    let mut run = |pattern: &str, rng: &mut Rng| drop(pair.run(&mut tally, &draw(pattern, rng)));
    for step in 1..=STEPS {
        let phase = if step % 600 < 250 { GROWING } else { SHRINKING };
        let pick =
            |choices: &'static str, rng: &mut Rng| *rng.pick(&Vec::from_iter(choices.split('|'))).unwrap();
        match rng.below(10) {
            0 => {
                let [first, second] = [(); 2].map(|()| pick(phase, &mut rng));
                ["MULTI", first, second, "EXEC"].into_iter().for_each(|pattern| run(pattern, &mut rng));
            }
            choice => run(pick(if choice < 4 { OTHERS } else { phase }, &mut rng), &mut rng),
        }
        if is_current {
            run(pick(FIELDS, &mut rng), &mut rng);
        }
        if step % 150 == 0 {
            WHOLE.split('|').for_each(|pattern| run(pattern, &mut rng));
        }
    }
    assert!(tally.unexplained.is_empty(), "replies differ:\n{:.4000}", tally.unexplained.join("\n"));
}
