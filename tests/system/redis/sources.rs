//! `import` from a Redis that allows no replicas, from one behind Sentinel, and from a Redis Cluster.

use super::client::{Client, encode};
use super::files::{content, says};
use super::moving::{Redis, assert_equal, fill_all, run, switch, write};
use crate::common::cluster::Cluster;
use crate::common::process::{Port, Process};
use crate::common::secure::{gtstore, text};
use crate::common::{installed, wait_until};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

/// A Redis that lacks PSYNC and these commands.
fn hosted(lacking: &[&str]) -> Option<Redis> {
    let renames = ["PSYNC", "SYNC"].iter().chain(lacking).flat_map(|name| ["--rename-command", name, ""]);
    Redis::start(&Vec::from_iter(renames))
}

fn start_import(cluster: &Cluster, args: &[&str]) -> Process {
    let manager = cluster.manager.addr();
    Process::start(env!("CARGO_BIN_EXE_gtstore"), &[&["import", "-m", &manager], args].concat())
}

/// Starts an import, and returns when its scan waits for a script that runs until it is killed. The import is stopped
/// meanwhile, so it cannot end before the script begins.
fn held_up(cluster: &Cluster, redis: &Redis) -> (Process, Client) {
    let (mut admin, mut looping) = (redis.client(), redis.client());
    write(&mut admin, "CONFIG SET lua-time-limit 1");
    let fill = "for at = 1, 20000 do redis.call('SET', at, at) end";
    admin.call(&["EVAL", fill, "0"]).unwrap();
    let import = start_import(cluster, &[&redis.url()]);
    import.logged.after("copied by SCAN");
    import.signal("STOP");
    looping.send(&encode(&["EVAL", "while true do end", "0"])).unwrap();
    wait_until("the script runs", || admin.ask("PING").contains("BUSY").then_some(()));
    import.signal("CONT");
    import.logged.after("BUSY");
    (import, admin)
}

#[test(busy)]
fn a_redis_without_psync_is_scanned_with_dump_or_without() {
    let mut cluster = Cluster::new(1, 1);
    for lacking in [&[][..], &["DUMP"]] {
        let Some(redis) = hosted(lacking) else { return };
        fill_all(&mut redis.client());
        let (code, said) = run(&cluster, &["import", &redis.url(), "--flush"]);
        assert!(said.contains("copied by SCAN. Its writers must stand still"), "{said}");
        says((code, said), 0, "imported 18 values, 0 failed");
        assert_equal(&mut redis.client(), &mut Client::of(&mut cluster.nodes[0]));
        says(run(&cluster, &["import", &redis.url(), "--follow", "--flush"]), 1, "without --follow");
    }
}

/// Passes connections on to a Redis, and lets `edit` change each line that it sends. Returns the URL.
fn behind_proxy(redis: &Redis, edit: fn(&mut [u8])) -> String {
    let (listener, addr) = (TcpListener::bind("127.0.0.1:0").unwrap(), redis.port.addr());
    let url = format!("redis://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            let Ok(mut server) = TcpStream::connect(&addr) else { return };
            let mut replies = BufReader::new(server.try_clone().unwrap());
            let mut requests = client.try_clone().unwrap();
            std::thread::spawn(move || std::io::copy(&mut requests, &mut server));
            std::thread::spawn(move || {
                let mut line = Vec::new();
                // A snapshot does not end with a line end, so only what has arrived is taken.
                while replies.fill_buf()?.read_until(b'\n', &mut line)? > 0 {
                    replies.consume(line.len());
                    edit(&mut line);
                    client.write_all(&std::mem::take(&mut line))?;
                }
                std::io::Result::Ok(())
            });
        }
    });
    url
}

/// Renames what in INFO would show writes.
fn without_counters(redis: &Redis) -> String {
    behind_proxy(redis, |line| {
        if line.starts_with(b"# Commandstats") || line.starts_with(b"rdb_changes") {
            line[2] = b'X';
        }
    })
}

#[test]
fn a_source_whose_snapshot_is_too_new_is_scanned() {
    let Some(redis) = Redis::start(&[]) else { return };
    write(&mut redis.client(), "SET k v");
    let url = behind_proxy(&redis, |line| {
        if line.starts_with(b"REDIS00") || line.starts_with(b"VALKEY0") {
            line[7..9].copy_from_slice(b"99");
        }
    });
    let mut cluster = Cluster::new(1, 1);
    let (code, said) = run(&cluster, &["import", &url]);
    assert!(said.contains("snapshots is not supported), so it is copied by SCAN"), "{said}");
    says((code, said), 0, "imported 1 value");
    assert_eq!(Client::of(&mut cluster.nodes[0]).ask("GET k"), "\"v\"");
    says(run(&cluster, &["import", &url, "--follow", "--flush"]), 1, "without --follow");
}

#[test]
fn an_unreadable_key_is_named_and_the_others_are_copied() {
    let Some(redis) = hosted(&[]) else { return };
    let (mut cluster, mut theirs) = (Cluster::new(1, 1), redis.client());
    (0..30).for_each(|at| write(&mut theirs, &format!("SET user:{at} v")));
    write(&mut theirs, "SET secret v|ACL SETUSER default resetkeys ~user:*");
    let (code, said) = run(&cluster, &["import", &redis.url()]);
    assert!(said.contains("\"secret\" in database 0 be read: it answers: NOPERM"), "{said}");
    says((code, said), 2, "imported 30 values, 1 failed");
    write(&mut theirs, "ACL SETUSER default resetkeys");
    says(run(&cluster, &["import", &redis.url(), "--flush"]), 1, "none of the source's keys can be read");
    assert_eq!(Client::of(&mut cluster.nodes[0]).ask("DBSIZE"), "30");
}

#[test]
fn functions_are_not_left_out_with_success() {
    let (Some(plain), Some(hosted)) = (Redis::start(&[]), hosted(&[])) else { return };
    let cluster = Cluster::new(1, 1);
    let mut import = plain.followed_by(&cluster);
    for (redis, name) in [(&plain, "library of functions \"shop\""), (&hosted, "each library of functions")] {
        let code = "#!lua name=shop\nredis.register_function('f', function() end)";
        redis.client().call(&["FUNCTION", "LOAD", code]).unwrap();
        says(run(&cluster, &["import", &redis.url()]), 2, name);
    }
    import.signal("INT");
    assert_eq!(import.wait().code(), Some(2));
    import.logged.after("FUNCTION");
}

#[test]
fn a_scan_does_not_end_with_success_if_a_module_may_have_data_of_its_own() {
    let Some(redis) = hosted(&[]) else { return };
    write(&mut redis.client(), "SET k v");
    let url = behind_proxy(&redis, |line| {
        let module = b"module:name=cron,";
        if line.starts_with(b"executable:") && line.len() > module.len() {
            line[..module.len()].copy_from_slice(module);
        }
    });
    let cluster = Cluster::new(1, 1);
    says(run(&cluster, &["import", &url, "--dry-run"]), 2, "module \"cron\" keeps beside its keys");
    let (code, said) = run(&cluster, &["import", &url]);
    assert!(said.contains("imported 1 value, 0 failed"), "{said}");
    says((code, said), 2, "the cluster lacks any data that the module \"cron\" keeps");
}

#[test]
fn the_producers_of_a_stream_are_named_however_it_is_read() {
    let cluster = Cluster::new(1, 1);
    for redis in [Redis::start(&[]), hosted(&[]), hosted(&["DUMP"])] {
        let Some(redis) = redis else { return };
        // Only Redis 8.6 and later have such producers.
        if redis.client().ask("XADD events IDMP shop 1 * a b").contains("ERR") {
            return;
        }
        says(run(&cluster, &["import", &redis.url()]), 2, "idempotent producers");
    }
}

#[test]
fn a_set_whose_members_expire_is_named_however_it_is_read() {
    let cluster = Cluster::new(1, 1);
    for redis in [Redis::start(&[]), hosted(&[]), hosted(&["DUMP"])] {
        let Some(redis) = redis else { return };
        write(&mut redis.client(), "SADD online ann bob|SADD known ann");
        // Only Redis 8.12 and later have such sets.
        if redis.client().ask("SEXPIRE online 1000 MEMBERS 1 ann") != "[1]" {
            return;
        }
        says(
            run(&cluster, &["import", &redis.url()]),
            2,
            "\"online\" in database 0 does not fit: it is a set whose",
        );
        says(run(&cluster, &["import", &redis.url(), "--skip-unfit"]), 2, "imported 1 value, 1 failed");
    }
}

#[test]
fn a_scan_of_a_source_that_counts_no_writes_does_not_end_with_success() {
    let Some(redis) = hosted(&[]) else { return };
    write(&mut redis.client(), "SET k v");
    let mut cluster = Cluster::new(1, 1);
    says(
        run(&cluster, &["import", &without_counters(&redis)]),
        1,
        "only if you know that all writers stood still",
    );
    assert_eq!(Client::of(&mut cluster.nodes[0]).run("GET k").text(), "v");
}

#[test]
fn an_expiry_is_exact_without_pexpiretime() {
    let Some(redis) = hosted(&["PEXPIRETIME"]) else { return };
    write(&mut redis.client(), "SET brief 1 PXAT 4102444800123|SET lasting 1");
    let mut cluster = Cluster::new(1, 1);
    says(run(&cluster, &["import", &redis.url()]), 0, "imported 2 values");
    let mut ours = Client::of(&mut cluster.nodes[0]);
    assert_eq!(
        ["brief", "lasting"].map(|key| ours.ask(&format!("PEXPIRETIME {key}"))),
        ["4102444800123", "-1"]
    );
}

#[test(busy)]
fn a_scan_outlasts_a_script_and_a_broken_connection_and_does_not_hide_a_write() {
    let Some(redis) = hosted(&[]) else { return };
    let cluster = Cluster::new(1, 1);
    let (mut import, mut admin) = held_up(&cluster, &redis);
    import.signal("STOP");
    write(&mut admin, "SCRIPT KILL");
    wait_until("the script ends", || (admin.ask("PING") == "PONG").then_some(()));
    write(&mut admin, "CLIENT KILL TYPE normal|SET 1 late");
    import.signal("CONT");
    assert_eq!(import.wait().code(), Some(1));
    import.said.after("imported 20000 values");
    import.logged.after("was written during the import");
}

#[test(busy)]
fn a_source_that_restarts_during_the_scan_is_not_taken_for_empty() {
    let Some(redis) = hosted(&[]) else { return };
    let cluster = Cluster::new(1, 1);
    let (mut import, _) = held_up(&cluster, &redis);
    let _empty = redis.restarted();
    assert_eq!(import.wait().code(), Some(1));
    import.logged.after("has restarted");
    import.logged.after("Nothing was imported");
}

#[test(busy)]
fn a_replica_that_is_promoted_and_written_during_the_scan_is_found() {
    let (Some(master), Some(replica)) = (Redis::start(&[]), Redis::start(&[])) else { return };
    write(&mut replica.client(), &format!("REPLICAOF 127.0.0.1 {}", master.port.number()));
    wait_until("the replica is up", || master.client().ask("INFO").contains("state=online").then_some(()));
    write(&mut master.client(), "ACL SETUSER default -psync");
    let cluster = Cluster::new(1, 1);
    let (mut import, mut admin) = held_up(&cluster, &master);
    write(&mut replica.client(), "REPLICAOF NO ONE|SET late 1");
    write(&mut admin, "SCRIPT KILL");
    assert_eq!(import.wait().code(), Some(1));
    import.logged.after(&replica.port.addr());
}

#[test]
fn a_dry_run_that_cannot_read_the_keys_reports_the_rest() {
    let Some(redis) = hosted(&["SCAN"]) else { return };
    write(&mut redis.client(), "GEOADD places 10 59 Oslo");
    let output = gtstore(&[], &["import", &redis.url(), "--dry-run"], "");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("GEOADD 1 time") && said.contains("1 in database 0, which could not be"), "{said}");
    assert_eq!(output.status.code(), Some(1));
}

#[test]
fn a_source_that_is_full_is_followed() {
    let Some(redis) = Redis::start(&[]) else { return };
    let (mut cluster, mut theirs) = (Cluster::new(1, 1), redis.client());
    write(&mut theirs, "RPUSH jobs a b|CONFIG SET maxmemory 1");
    let import = redis.followed_by(&cluster);
    write(&mut theirs, "RENAME jobs taken");
    switch(import);
    assert_eq!(Client::of(&mut cluster.nodes[0]).ask("LRANGE taken 0 -1"), "[\"a\", \"b\"]");
}

#[test]
fn a_master_is_found_through_sentinels_that_have_their_own_password() {
    let Some(redis) = Redis::start(&[]) else { return };
    write(&mut redis.client(), "SET k v|CONFIG SET requirepass ofdata");
    let (dir, port, dead) = (tempfile::tempdir().unwrap(), Port::any(), Port::any());
    let (file, own, watched) = (dir.path().join("sentinel.conf"), port.number(), redis.port.number());
    let settings = format!(
        "bind 127.0.0.1\nport {own}\nrequirepass ofsentinel\nsentinel monitor shop 127.0.0.1 {watched} 1\n\
         sentinel auth-pass shop ofdata\n"
    );
    std::fs::write(&file, settings).unwrap();
    let sentinel = Process::start(&installed("redis-server").unwrap(), &[text(&file), "--sentinel"]);
    sentinel.said.after("+monitor");
    let mut cluster = Cluster::new(1, 1);
    let manager = cluster.manager.addr();
    let import = |name: &str, password| {
        let url = format!("redis+sentinel://:ofdata@{},{}/{name}", dead.addr(), port.addr());
        let output = gtstore(&[("REDIS_SENTINEL_AUTH", password)], &["import", &url, "-m", &manager], "");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(!said.contains("ofdata") && !said.contains("ofsentinel"), "{said}");
        (output.status.code().unwrap(), said)
    };
    says(import("shop", ""), 1, "REDIS_SENTINEL_AUTH");
    says(import("shoe", "ofsentinel"), 1, "it watches shop");
    says(import("shop", "ofsentinel"), 0, "imported 1 value");
    assert_eq!(Client::of(&mut cluster.nodes[0]).ask("GET k"), "\"v\"");
}

#[test]
fn all_masters_of_a_redis_cluster_are_copied_once_a_migration_has_ended() {
    let buses = [Port::any(), Port::any()];
    let start = |bus: &Port, more: &[&str]| {
        Redis::start(
            &[&["--cluster-enabled", "yes", "--cluster-port", &bus.number().to_string()], more].concat(),
        )
    };
    let (Some(low), Some(high)) =
        (start(&buses[0], &[]), start(&buses[1], &["--rename-command", "PSYNC", ""]))
    else {
        return;
    };
    let (mut one, mut other) = (low.client(), high.client());
    write(&mut one, "CLUSTER SET-CONFIG-EPOCH 1|CLUSTER ADDSLOTSRANGE 0 8191");
    write(&mut other, "CLUSTER SET-CONFIG-EPOCH 2|CLUSTER ADDSLOTSRANGE 8192 16383");
    write(&mut one, &format!("CLUSTER MEET 127.0.0.1 {} {}", high.port.number(), buses[1].number()));
    for client in [&mut one, &mut other] {
        wait_until("the cluster is up", || {
            client.ask("CLUSTER INFO").contains("cluster_state:ok").then_some(())
        });
    }
    // The slot of `bar` is 5061, and that of `foo` is 12182.
    write(&mut one, "RPUSH {bar}list a b|SET bar 1 PXAT 4102444800123");
    write(&mut other, "HSET foo f v");
    let (from, to) = (one.run("CLUSTER MYID").text(), other.run("CLUSTER MYID").text());
    let migrate = |key| format!("MIGRATE 127.0.0.1 {} {key} 0 9000", high.port.number());
    write(&mut other, &format!("CLUSTER SETSLOT 5061 IMPORTING {from}"));
    write(&mut one, &format!("CLUSTER SETSLOT 5061 MIGRATING {to}|{}|SET b stays", migrate("bar")));

    let mut cluster = Cluster::new(1, 1);
    let mut import = start_import(&cluster, &[&low.url()]);
    import.logged.after("slot 5061 is being migrated");
    write(&mut one, &migrate("{bar}list"));
    for client in [&mut other, &mut one] {
        write(client, &format!("CLUSTER SETSLOT 5061 NODE {to}"));
    }
    assert!(import.wait().success(), "{:?}", import.logged.with(""));
    let mut ours = Client::of(&mut cluster.nodes[0]);
    let keys = |client| Vec::from_iter(content(client).into_iter().filter(|line| line.starts_with('"')));
    let mut theirs = [keys(&mut one), keys(&mut other)].concat();
    theirs.sort();
    assert_eq!((theirs.len(), keys(&mut ours)), (4, theirs));
    says(
        run(&cluster, &["import", &low.url(), "--follow"]),
        2,
        "is a Redis Cluster, so it cannot be followed",
    );

    // Each master is left with a key of the other's slots, as after a migration that was broken off.
    for (client, key, slot, owner) in [(&mut one, "foo", 12182, &to), (&mut other, "b", 3300, &from)] {
        write(client, &format!("CLUSTER SETSLOT {slot} IMPORTING {owner}|ASKING|SET {key} stray"));
        write(client, &format!("CLUSTER SETSLOT {slot} STABLE"));
    }
    for options in [&["--dry-run"][..], &["--flush"]] {
        says(run(&cluster, &[&["import", &low.url()], options].concat()), 2, "does not have its slot");
    }
    says(run(&cluster, &["import", &low.url(), "--flush", "--skip-unfit"]), 2, "imported 4 values, 2 failed");
    assert_eq!(["HGET foo f", "GET b"].map(|line| ours.run(line).text()), ["v", "stays"]);
}
