//! Lua scripts need a role, and each command that they call needs its rights.

use super::Closed;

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
