//! Lua scripts need a role, and each command that they call needs its rights.

use super::{Closed, Redis};

const RELEASE: &str =
    "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";
const SET: &str = "return redis.call('set', ARGV[1], 'x')";

#[test]
fn only_a_lock_script_runs_without_the_role_and_none_beyond_its_callers_keys() {
    let mut closed = Closed::new();
    let keys = ["read KEYSPACE/ann:*", "write KEYSPACE/ann:*"];
    let token = closed.user("ann", &keys);
    let mut redis = closed.redis(&token);
    let mut ask = |words: &[&str]| redis.call(words).unwrap().to_string();
    assert_eq!(ask(&["EVAL", RELEASE, "1", "ann:lock", "token"]), "0");
    for words in [&["EVAL", SET, "0", "ann:1"][..], &["SCRIPT", "LOAD", SET]] {
        assert_eq!(ask(words), "-NOPERM ann lacks a right: role scripts");
    }

    closed.set_rights("ann", &[keys[0], keys[1], "role scripts"]);
    assert_eq!(ask(&["EVAL", SET, "0", "ann:1"]), "OK");
    assert!(ask(&["EVAL", SET, "0", "bob:1"]).starts_with("-NOPERM ann lacks a right: write KEYSPACE/bob:1"));
    assert!(ask(&["EVAL", "return redis.call('keys', '*')", "0"]).starts_with("-NOPERM"));

    assert_eq!([ask(&["MULTI"]), ask(&["EVAL", SET, "0", "ann:2"])], ["OK", "QUEUED"]);
    closed.set_rights("ann", &keys);
    assert_eq!([ask(&["EXEC"]), ask(&["EXISTS", "ann:2"])], ["-NOPERM ann lacks a right: role scripts", "0"]);
}

#[test]
fn a_script_is_stored_and_flushed_only_where_its_caller_may_write() {
    let mut closed = Closed::new();
    let reader = closed.user("ann", &["read KEYSPACE/*", "write other/*", "role scripts", "role cluster"]);
    let writer = closed.user("bob", &["write KEYSPACE/bob:*", "role scripts"]);
    let (mut ann, mut bob) = (closed.redis(&reader), closed.redis(&writer));
    let load = |client: &mut Redis, text| client.call(&["SCRIPT", "LOAD", text]).unwrap().text();
    let (hers, his) = (load(&mut ann, "return 1"), load(&mut bob, "return 2"));
    let exists = format!("SCRIPT EXISTS {hers} {his}");
    assert_eq!(ann.ask(&format!("EVALSHA_RO {hers} 0")), "1");

    // Even a refused flush empties the node's memory, so only stored scripts are left.
    assert!(ann.ask("SCRIPT FLUSH").starts_with("-NOPERM ann lacks a right: write KEYSPACE/*"));
    assert_eq!(ann.ask(&exists), "[0, 1]");
    closed.set_rights("ann", &["write KEYSPACE/*", "role scripts", "role cluster"]);
    assert_eq!([ann.ask("SCRIPT FLUSH"), ann.ask(&exists)], ["OK", "[0, 0]"]);

    assert_eq!(bob.ask("SELECT 5"), "OK");
    load(&mut bob, "return 3");
    assert!(closed.cluster.store().keyspaces().unwrap().iter().all(|keyspace| keyspace.name != "redis-5"));
}
