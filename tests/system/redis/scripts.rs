//! Lua scripts on clusters whose keys have different owners, and through restarts.

use super::client::{Client, Value};
use super::store::{clients, pipeline};
use crate::common::cluster::Cluster;
use crate::common::{Stop, wait_until};

fn eval(client: &mut Client, text: &str, rest: &[&str]) -> Value {
    client.call(&[&["EVAL", text], rest].concat()).unwrap()
}

#[test(story)]
fn a_loaded_script_is_known_on_every_node_and_after_a_restart_until_it_is_flushed() {
    let mut cluster = Cluster::new(3, 3);
    let mut all = clients(&mut cluster);
    assert_eq!(all[0].ask("SELECT 3"), "OK");
    let digest = all[0].call(&["SCRIPT", "LOAD", "return redis.call('incr', KEYS[1])"]).unwrap().text();
    let (run, exists) = (format!("EVALSHA {digest} 1 n"), format!("SCRIPT EXISTS {digest}"));
    assert_eq!(pipeline(&mut all[1], &["SET n 1", &run, &run, "GET n"]), ["OK", "2", "3", "\"3\""]);
    assert_eq!(pipeline(&mut all[2], &["MULTI", &run, "EXEC"])[2], "[4]");
    assert_eq!([all[0].ask("DBSIZE"), all[0].ask("FLUSHDB")], ["0", "OK"]);

    cluster.kill_all();
    cluster.start_all();
    let mut all = clients(&mut cluster);
    assert_eq!([all[1].ask(&exists), all[0].ask(&run), all[0].ask("SCRIPT FLUSH")], ["[1]", "5", "OK"]);
    for client in &mut all {
        assert!(client.ask(&run).starts_with("-NOSCRIPT") && client.ask(&exists) == "[0]");
    }
}

#[test(busy)]
fn scripts_on_keys_of_different_owners_are_atomic_and_do_not_lose_to_a_busy_key() {
    const JOBS: usize = 3000;
    const ROUNDS: usize = 25;
    // Its keys depend on what it reads, and its collections are in pages.
    const TAKE: &str = "local job = redis.call('lpop', KEYS[1])
        local turn = redis.call('incr', 'turn')
        redis.call('zadd', 'done' .. turn % 3, turn, job)
        redis.call('hset', 'job' .. job, 'turn', turn)
        redis.call('get', 'busy')
        return {job, turn}";
    let mut cluster = Cluster::spread(5, 3);
    let mut workers: Vec<Client> = (0..6).map(|at| Client::of(&mut cluster.nodes[at % 3])).collect();
    let mut other = Client::of(&mut cluster.nodes[4]);
    let jobs: String = (1..=JOBS).map(|job| format!(" {job}")).collect();
    assert_eq!(other.ask(&format!("RPUSH queue{jobs}")), JOBS.to_string());
    let is_done = Stop::default();
    std::thread::scope(|scope| {
        let _stop = is_done.guard();
        scope.spawn(|| {
            while !is_done.is_set() {
                assert!(!other.ask("INCR busy").starts_with('-'));
            }
        });
        let work = |client: &mut Client| {
            for _ in 0..ROUNDS {
                let taken = eval(client, TAKE, &["1", "queue"]);
                assert_eq!(taken.items()[0].text(), taken.items()[1].to_string());
            }
        };
        let threads: Vec<_> = workers.iter_mut().map(|client| scope.spawn(move || work(client))).collect();
        threads.into_iter().for_each(|thread| thread.join().unwrap());
    });
    let (taken, count) = (6 * ROUNDS, "return {redis.call('llen', 'queue'), #redis.call('keys', 'job*')}");
    assert_eq!(eval(&mut workers[0], count, &["0"]).to_string(), format!("[{}, {taken}]", JOBS - taken));
    let malformed = "return redis.pcall('scan', 'x').err and 7";
    assert_eq!(eval(&mut workers[0], malformed, &["0"]).to_string(), "7");
    assert_eq!(workers[0].ask("ZUNIONSTORE all 3 done0 done1 done2"), taken.to_string());
}

#[test]
fn a_script_that_a_limit_ends_changes_nothing_on_any_owner() {
    let mut cluster = Cluster::spread(4, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let endless = "for i = 1, 20 do redis.call('set', 'k' .. i, i) end while true do end";
    assert!(eval(&mut client, endless, &["0"]).to_string().contains("ran for too long"));
    assert_eq!(client.ask("DBSIZE"), "0");
    let failing = "for i = 1, 20 do redis.call('set', 'k' .. i, i) end error('no')";
    assert!(eval(&mut client, failing, &["0"]).to_string().starts_with("-ERR user_script:1: no"));
    assert_eq!(client.ask("DBSIZE"), "20");
}

#[test]
fn a_node_that_runs_no_scripts_refuses_them_and_leaves_those_on_its_keys_to_the_others() {
    let mut cluster = Cluster::with_node_args(1, 1, &["--redis-scripts", "off"]);
    let refusal = eval(&mut Client::of(&mut cluster.nodes[0]), "return 1", &["0"]).to_string();
    assert!(refusal.contains("--redis-scripts off"), "{refusal}");
    cluster.add_node(&[]);
    cluster.settle();
    let mut client = Client::of(&mut cluster.nodes[1]);
    for key in 0..16 {
        let reply = eval(&mut client, "return redis.call('incr', KEYS[1])", &["1", &key.to_string()]);
        assert_eq!(reply, Value::Integer(1));
    }
}

#[test]
fn a_script_publishes_once_and_only_if_it_is_committed() {
    let mut cluster = Cluster::spread(4, 3);
    let [mut client, mut listener] = [0, 1].map(|at| Client::of(&mut cluster.nodes[at]));
    assert_eq!(listener.ask("SUBSCRIBE news"), r#"["subscribe", "news", 1]"#);
    // It runs again for each key, since the next one depends on it.
    let script = "redis.call('publish', 'news', ARGV[1])
        for i = 1, 8 do redis.call('incr', 'k' .. redis.call('incr', 'n')) end
        if ARGV[1] == 'ended' then local t = {} t[1] = t return t end";
    assert!(eval(&mut client, script, &["0", "ended"]).to_string().contains("nothing was changed"));
    assert_eq!(eval(&mut client, script, &["0", "first"]), Value::Nil);
    assert_eq!(client.ask("MULTI"), "OK");
    eval(&mut client, script, &["0", "second"]);
    assert_eq!([client.ask("EXEC"), client.ask("PUBLISH news last")], ["[nil]", "1"]);
    let heard = [(); 3].map(|()| listener.receive().unwrap().items()[2].text());
    assert_eq!(heard, ["first", "second", "last"]);
}

#[test]
fn a_script_scans_a_large_database_in_pages_that_it_can_unpack() {
    // It passes the cursor as a number, as WordPress' object cache does.
    const SCAN: &str = "local cursor, count = 0, 0
        repeat
            local page = redis.call('scan', cursor, 'match', ARGV[1])
            cursor = tonumber(page[1])
            count = count + select('#', unpack(page[2]))
            if ARGV[2] and #page[2] > 0 then redis.call(ARGV[2], unpack(page[2])) end
        until cursor == 0
        return count";
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    for round in 0..15 {
        let pairs: String = (0..1000).map(|at| format!(" site{}:{round}:{at} x", at % 100)).collect();
        assert_eq!(client.ask(&format!("MSET{pairs}")), "OK");
    }
    assert_eq!(eval(&mut client, SCAN, &["0", "site*"]), Value::Integer(15_000));
    assert_eq!(eval(&mut client, SCAN, &["0", "site7:*", "del"]), Value::Integer(150));
    assert_eq!(pipeline(&mut client, &["KEYS site7:*", "DBSIZE"]), ["[]", "14850"]);
}

#[test]
fn the_listings_of_a_script_show_its_own_writes() {
    const CHANGE: &str = "local function sorted(keys) table.sort(keys) return table.concat(keys, ' ') end
        redis.call('del', 'k:deleted', 'k:retyped') redis.call('rpush', 'k:retyped', 1)
        redis.call('set', 'k:new', 1) redis.call('set', 'k:changed', 2) redis.call('set', 'other', 1)
        local strings = redis.call('scan', 0, 'match', 'k:*', 'type', 'string')
        return {sorted(redis.call('keys', 'k:*')), strings[1], sorted(strings[2]), redis.call('dbsize')}";
    const EMPTY: &str = "local count = 0
        for key in function() return redis.call('randomkey') or nil end do count = count + redis.call('del', key) end
        return count";
    let mut cluster = Cluster::spread(4, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("MSET k:kept 1 k:changed 1 k:deleted 1 k:retyped 1"), "OK");
    let listed = r#"["k:changed k:kept k:new k:retyped", "0", "k:changed k:kept k:new", 5]"#;
    assert_eq!(eval(&mut client, CHANGE, &["0"]).to_string(), listed);
    assert_eq!(eval(&mut client, EMPTY, &["0"]), Value::Integer(5));
    assert_eq!(client.ask("DBSIZE"), "0");
}

#[test]
fn publish_in_a_script_counts_its_receivers() {
    // The second script uses keys of several groups, and so runs at the node that was asked.
    const SCRIPTS: [&str; 2] = [
        "return redis.call('publish', ARGV[1], 'm')",
        "for at = 1, 16 do redis.call('get', 'k' .. at) end return redis.call('publish', ARGV[1], 'm')",
    ];
    let mut cluster = Cluster::spread(4, 3);
    let mut all = clients(&mut cluster);
    let mut counts = |channel: &str| -> Vec<String> {
        let both =
            |client: &mut Client| SCRIPTS.map(|text| eval(client, text, &["1", "k", channel]).to_string());
        all.iter_mut().flat_map(both).collect()
    };
    assert_eq!(counts("news"), ["0"; 8]);
    let [mut listener, mut matcher] = [2, 3].map(|at| Client::of(&mut cluster.nodes[at]));
    listener.run("SUBSCRIBE news");
    assert_eq!([counts("news"), counts("room.1")], [["1"; 8], ["0"; 8]]);
    matcher.run("PSUBSCRIBE *s");
    assert_eq!([counts("news"), counts("room.1")], [["2"; 8], ["0"; 8]]);
    drop(listener);
    wait_until("the end of the subscription", || (counts("news") == ["1"; 8]).then_some(()));
}

#[test]
fn commands_without_keys_answer_in_a_script_as_they_do_outside_or_fail() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("SET a 1"), "OK");
    let mut both = |line: &str| {
        let words: Vec<&str> = ["0"].into_iter().chain(line.split(' ')).collect();
        (client.run(line), eval(&mut client, "return redis.pcall(unpack(ARGV))", &words))
    };
    for line in
        ["WAIT 1 0", "WAIT 1 -1", "WAIT x 0", "PING", "PING a", "PING a b", "ECHO a", "DBSIZE", "RANDOMKEY"]
    {
        let (outside, inside) = both(line);
        assert_eq!(inside, outside, "{line}");
    }
    for line in ["INFO", "INFO server", "INFO replication"] {
        let (outside, inside) = both(line);
        assert!(inside.text().lines().all(|said| outside.text().lines().any(|it| it == said)), "{line}");
    }
    for line in ["INFO memory", "PUBSUB CHANNELS", "CLIENT ID"] {
        assert!(matches!(both(line).1, Value::Error(_)), "{line}");
    }
}
