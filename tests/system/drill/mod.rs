//! The drill: a secure cluster under load is destroyed without warning, and comes back by the manual's commands alone.
//!
//! | file | owns |
//! |---|---|
//! | here | the secure cluster, its application's user, and its end |
//! | `shop` | the application: a queue, a large hash and a stream, and what must be left of them |
//! | `backup` | coming back from the packaged job's backup |
//! | `mirror` | going on in a standby cluster |

mod backup;
mod mirror;
mod shop;

use crate::common::cluster::Cluster;

/// A secure cluster of three nodes. It takes logins without TLS, which the tests' Redis client does not speak.
fn secure_cluster() -> Cluster {
    let cluster = Cluster::secure(3, 3);
    cluster.ok(&["security", "close", "--allow-plain", "--yes"]);
    cluster
}

/// Adds the application's user, and returns its token.
fn add_shop_user(cluster: &Cluster) -> String {
    cluster.ok(&["user", "add", "shop", "--read", "redis-0/*", "--write", "redis-0/*", "--no-password"]);
    let said = cluster.ok(&["token", "create", "shop", "-o", "plain"]);
    said.split_whitespace().find(|word| word.starts_with("gts_")).unwrap().to_owned()
}

/// Kills every server at once, and deletes its data and its certificates. The ports stay reserved, because the job and
/// the mirror still dial them, and must not reach a server of another test.
fn destroy(cluster: &mut Cluster) {
    cluster.kill_all();
    std::fs::remove_dir_all(cluster.path("")).unwrap();
}
