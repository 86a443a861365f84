//! Scripts that page through SCAN, or search a list again and again.

use super::stage::{Client, REDIS_PORT, Stage};

fn eval(stage: &mut Stage, client: Client, script: &str, args: &[&str]) -> String {
    stage.send_words(client, &[&["EVAL", script, "0"], args].concat());
    stage.next(client)
}

/// Fills the list `waiting` with this many ids. The first 300 have a key each.
fn queue(jobs: usize) -> (Stage, Client) {
    const FILL: &str = "local ids = {}
        for id = ARGV[1] + 1, ARGV[1] + 5000 do
            ids[#ids + 1] = id
            if id <= 300 then redis.call('HSET', 'job:' .. id, 'data', '{}') end
        end
        return redis.call('LPUSH', 'waiting', unpack(ids))";
    let mut stage = Stage::new(3);
    let client = stage.redis(2, REDIS_PORT);
    for first in (0..jobs).step_by(5000) {
        assert_eq!(eval(&mut stage, client, FILL, &[&first.to_string()]), format!(":{}", first + 5000));
    }
    (stage, client)
}

#[test]
#[ignore = "slow without optimisation"]
fn a_script_that_removes_one_page_of_jobs_gets_its_count_and_the_time_for_its_searches() {
    const PAGE: &str = "local page = redis.call('SCAN', ARGV[1], 'MATCH', 'job:*', 'COUNT', ARGV[2])
        for _, name in ipairs(page[2]) do
            redis.call('LREM', 'waiting', 0, name:sub(5))
            redis.call('DEL', name)
        end
        return {page[1], #page[2]}";
    let (mut stage, client) = queue(50_000);
    let first = eval(&mut stage, client, PAGE, &["0", "10"]);
    let cursor = first.strip_prefix("*2 ").and_then(|it| it.strip_suffix(" :10")).expect(&first);
    // These searches are too long for the client's node, so the leader takes the script over.
    assert_eq!(eval(&mut stage, client, PAGE, &[cursor, "1000"]), "*2 0 :290");
    assert_eq!(
        ["LLEN waiting", "DBSIZE", "LINDEX waiting -1"].map(|it| stage.ask(client, it)),
        [":49700", ":1", "301"]
    );
}

#[test]
#[ignore = "slow without optimisation"]
fn a_script_may_search_one_long_list_hundreds_of_times() {
    const SEARCH: &str = "for id = 1, 400 do redis.call('LREM', 'waiting', 0, id) end return 1";
    let (mut stage, client) = queue(50_000);
    assert_eq!([eval(&mut stage, client, SEARCH, &[]), stage.ask(client, "LLEN waiting")], [":1", ":49600"]);
}

/// WordPress' object cache flushes one site in this way.
#[test]
#[ignore = "slow without optimisation"]
fn one_script_scans_and_deletes_20_000_keys_among_others() {
    const FILL: &str = "for at = 1, 5000 do redis.call('SET', ARGV[1] .. at, 'v') end return 1";
    const FLUSH: &str = "local cursor, count = 0, 0
        repeat
            local page = redis.call('SCAN', cursor, 'MATCH', 'wp:*')
            cursor = tonumber(page[1])
            for _, key in pairs(page[2]) do count = count + redis.call('DEL', key) end
        until cursor == 0
        return count";
    let mut stage = Stage::new(3);
    let client = stage.redis(2, REDIS_PORT);
    for prefix in ["wp:posts:", "wp:terms:", "wp:users:", "wp:options:", "shop:posts:"] {
        assert_eq!(eval(&mut stage, client, FILL, &[prefix]), ":1");
    }
    assert_eq!([eval(&mut stage, client, FLUSH, &[]), stage.ask(client, "DBSIZE")], [":20000", ":5000"]);
}

#[test]
fn a_script_may_select_its_own_database_and_no_other() {
    const SELECT: &str = "redis.call('SELECT', ARGV[1]) return redis.call('INCR', 'visits')";
    let mut stage = Stage::new(3);
    let client = stage.redis(2, REDIS_PORT);
    assert_eq!(eval(&mut stage, client, SELECT, &["0"]), ":1");
    assert!(eval(&mut stage, client, SELECT, &["1"]).contains("a script runs in one database"));
}

#[test]
#[ignore = "slow without optimisation"]
fn a_script_that_is_too_long_for_a_short_step_runs_in_a_long_one() {
    const ADD: &str = "for at = 1, 5000 do redis.call('PFADD', 'visitors' .. at, at) end return 1";
    const COUNT: &str = "local sum = 0 for at = 1, 5000 do
        sum = sum + redis.call('PFCOUNT', 'visitors' .. at) end return sum";
    const COMPUTE: &str = "local sum = 0 for at = 1, 2e7 do sum = sum + 1 end return sum";
    let mut stage = Stage::new(3);
    let client = stage.redis(2, REDIS_PORT);
    assert_eq!(
        [ADD, COUNT, COMPUTE].map(|it| eval(&mut stage, client, it, &[])),
        [":1", ":5000", ":20000000"]
    );
}
