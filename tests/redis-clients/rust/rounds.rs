//! The `redis` crate, in RESP2, in RESP3 and as a cluster client. tests/system/redis/stock.rs says what a round is.

use redis::cluster::{ClusterClient, ClusterConnection, cluster_pipe};
use redis::{Client, Commands, Connection, RedisResult};
use std::collections::BTreeSet;

fn main() -> RedisResult<()> {
    let url = format!("redis://127.0.0.1:{}", std::env::args().nth(1).unwrap_or_default());
    let mut two = Client::open(url.clone())?.get_connection()?;
    let mut three = Client::open(format!("{url}/1?protocol=resp3"))?.get_connection()?;
    let seed = ClusterClient::new([url])?;
    let mut cluster = seed.get_connection()?;
    for round in std::io::stdin().lines() {
        let round = round?;
        plain(&mut two, &format!("rust:{round}"))?;
        plain(&mut three, &format!("rust:{round}"))?;
        for attempt in 0.. {
            let Err(error) = clustered(&mut cluster, &format!("rust-cluster:{round}")) else { break };
            assert!(attempt < 4, "{error}");
            // It asks for the slots again only after MOVED, so the application has to.
            cluster = seed.get_connection()?;
        }
        println!("done {round}");
    }
    Ok(())
}

fn keys(prefix: &str) -> Vec<String> {
    (0..50).map(|at| format!("{prefix}:key:{at}")).collect()
}

fn plain(r: &mut Connection, prefix: &str) -> RedisResult<()> {
    let (keys, mut pipe) = (keys(prefix), redis::pipe());
    for key in &keys {
        pipe.set(key, key).ignore().get(key);
    }
    assert_eq!(pipe.query::<Vec<String>>(r)?, keys);
    let (a, b) = (format!("{prefix}:a"), format!("{prefix}:b"));
    let sums: (i64, i64) = redis::transaction(r, &[&a], |r, pipe| pipe.incr(&a, 1).incr(&b, 2).query(r))?;
    assert_eq!(sums, (1, 2));
    let found: BTreeSet<String> = r.scan_match(format!("{prefix}:key:*"))?.collect::<Result<_, _>>()?;
    assert_eq!(found, keys.into_iter().collect());
    Ok(())
}

fn clustered(r: &mut ClusterConnection, prefix: &str) -> RedisResult<()> {
    let (keys, mut pipe) = (keys(prefix), cluster_pipe());
    for key in &keys {
        let () = r.set(key, key)?;
        pipe.get(key);
    }
    assert_eq!(pipe.query::<Vec<String>>(r)?, keys);
    Ok(())
}
