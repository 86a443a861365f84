//! Commands that a limit refuses show in the metrics and in `health`.

use super::client::Client;
use super::store::{exec, pipeline};
use crate::common::cluster::Cluster;
use crate::common::secure::{gtstore, printed};
use crate::common::wait_until;
use crate::http::http;
use serde_json::Value;
use std::process::Output;

fn command(cluster: &Cluster, args: &[&str]) -> Output {
    gtstore(&[("GTSTORE_MANAGER", &cluster.manager.addr())], args, "")
}

/// What `health` prints once it succeeds. Refusals must not keep it from that.
fn health(cluster: &Cluster, format: &str) -> String {
    let run = || Some(command(cluster, &["health", "-o", format])).filter(|output| output.status.success());
    printed(wait_until("a healthy cluster", run))
}

/// What `health` prints once it names this refusal as the latest. It compares the ages that the nodes report, so a node
/// that answers late makes its refusals seem older.
pub fn await_latest(cluster: &Cluster, format: &str, words: &str) -> String {
    wait_until(words, || Some(health(cluster, format)).filter(|health| health.contains(words)))
}

fn refusals(json: &str) -> Vec<Value> {
    let health: Value = serde_json::from_str(json).unwrap();
    health["redis_refusals"].as_array().unwrap().clone()
}

#[test]
fn each_refusal_by_a_limit_is_counted_and_shown_with_its_key_and_no_other_error_is() {
    let mut cluster = Cluster::new(3, 3);
    let [mut ann, mut bob] = [0, 1].map(|at| Client::of(&mut cluster.nodes[at]));
    assert!(pipeline(&mut ann, &["SET text x", "INCR text"])[1].starts_with("-ERR"));
    ann.call(&["EVAL", "return redis.error_reply('ERR too many requests')", "0"]).unwrap();
    assert_eq!(refusals(&health(&cluster, "json")), [] as [Value; 0]);

    let long = "x".repeat(5000);
    bob.run("SETRANGE first 100000000 x");
    ann.call(&["EVAL", "while true do end", "1", "endless"]).unwrap();
    pipeline(&mut ann, &["GET text", "SETRANGE second 100000000 x", "GET text"]);
    exec(&mut ann, &["SETRANGE third 100000000 x"]);
    ann.run(&format!("MSET short 1 {long} 2"));
    ann.run(&format!("PUBLISH {long} message"));
    ann.run("SADD members a");
    ann.run("SRANDMEMBER members -1000000000");
    let shown = |it: &Value| {
        let text = |name: &str| it[name].as_str().unwrap_or("-");
        format!("{} {} {} {:.8}", text("limit"), it["count"], text("command"), text("key"))
    };
    assert_eq!(
        refusals(&await_latest(&cluster, "json", "\"third\"")).iter().map(shown).collect::<Vec<_>>(),
        [
            "key 1 MSET xxxxxxxx",
            "pubsub 1 PUBLISH -",
            "script 1 EVAL endless",
            "step 1 SRANDMEMBER members",
            "value 3 EXEC third"
        ]
    );
    let table = await_latest(&cluster, "table", "EXEC on \"third\" in redis-0");
    assert!(table.contains("ERR value exceeds"), "{table}");
    assert!(!printed(command(&cluster, &["report", "-"])).contains("endless"));
    let metrics = http(&mut cluster.nodes[0]).get("/metrics").text();
    for (limit, count) in [("value", 2), ("script", 1), ("full", 0)] {
        assert!(
            metrics.contains(&format!("gtstore_redis_refused_total{{limit=\"{limit}\"}} {count}\n")),
            "{limit}"
        );
    }
    assert_eq!([ann.ask("CONFIG RESETSTAT"), bob.ask("CONFIG RESETSTAT")], ["OK", "OK"]);
    assert_eq!(refusals(&health(&cluster, "json")), [] as [Value; 0]);
}
