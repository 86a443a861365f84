//! A subscriber and a publisher, at different nodes, get the same replies and pushes as from Redis.

use super::start_redis;
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use crate::redis::client::{Client, Value, addr_of};
use gtstore_engine::testing::Rng;

const NAMES: [&str; 3] = ["a", "ab", "b"];
/// No channel matches two of them, since the order of its messages would then be open.
const PATTERNS: [&str; 3] = ["a?*", "[^a]", "c\\*"];

/// Sends a command, and returns all that comes until the reply to a PING behind it.
fn exchange(client: &mut Client, line: &str) -> Vec<String> {
    client.send(format!("{line}\r\nPING end\r\n").as_bytes()).unwrap();
    let replies = std::iter::repeat_with(|| client.receive().unwrap().to_string());
    replies.take_while(|reply| !reply.contains("\"end\"")).collect()
}

#[test]
fn pubsub_answers_as_redis_does() {
    let Some((_redis, addr)) = start_redis() else { return };
    let mut cluster = Cluster::new(2, 2);
    let [first, second] = [0, 1].map(|at| addr_of(&mut cluster.nodes[at]));
    let mut sides =
        [[&addr, &addr], [&first, &second]].map(|addrs| addrs.map(|addr| Client::connect(addr).unwrap()));
    sides[1][0].ask("SUBSCRIBE a");
    wait_until("a link", || (sides[1][1].ask("PUBSUB CHANNELS") == r#"["a"]"#).then_some(()));
    sides[1][0].ask("RESET");
    let mut rng = Rng::new(1);
    for step in 0..600 {
        let [name, other] = [(); 2].map(|()| *rng.pick(&NAMES).unwrap());
        let (pattern, shard) = (rng.pick(&PATTERNS).unwrap(), if rng.once_in(3) { "S" } else { "" });
        let own = match rng.below(12) {
            0..3 => format!("{shard}SUBSCRIBE {name} {other}"),
            3 | 4 => format!("PSUBSCRIBE {pattern}"),
            5 | 6 => format!("{shard}UNSUBSCRIBE {name} {other}"),
            7 => format!("PUNSUBSCRIBE {pattern}"),
            8 => format!("UNSUBSCRIBE a ab\r\nUNSUBSCRIBE\r\nUNSUBSCRIBE\r\nSUNSUBSCRIBE {name}"),
            9 => "GET a\r\nPING\r\nSUBSCRIBE\r\nCLIENT GETNAME".to_owned(),
            10 if rng.once_in(3) => "RESET".to_owned(),
            _ => "PING".to_owned(),
        };
        let question = match (rng.below(8), shard) {
            (0, "") => format!("PUBSUB CHANNELS {pattern}"),
            (0, _) => format!("PUBSUB SHARDCHANNELS {name}"),
            (1, "") => format!("PUBSUB NUMSUB {name} {other}"),
            (1, _) => format!("PUBSUB SHARDNUMSUB {name}"),
            (2, _) => "PUBSUB NUMPAT\r\nPUBSUB NUMSUB\r\nPUBSUB NUMPAT a\r\nPUBLISH a".to_owned(),
            (3, _) => format!("MULTI\r\nPUBLISH {name} 1\r\nPUBSUB NUMPAT\r\nPUBLISH {other} 2\r\nEXEC"),
            _ => format!("{shard}PUBLISH {name} {step}"),
        };
        let speaks_3 = rng.once_in(40);
        let [theirs, ours] = sides.each_mut().map(|[subscriber, publisher]| {
            if speaks_3 {
                exchange(subscriber, "RESET");
                assert!(matches!(subscriber.run("HELLO 3"), Value::Map(_)));
            }
            [exchange(subscriber, &own), exchange(publisher, &question), exchange(subscriber, "")]
        });
        assert_eq!(ours, theirs, "step {step}: {own}; {question}");
    }
}
