//! Clients that run for longer than their first certificate lasts.

use super::shown;
use crate::common::cluster::Cluster;
use crate::common::process::Process;
use crate::common::secure::{gtstore, printed, text};
use crate::common::{Timer, wait_until};
use crate::http::http;
use gtstore::client::{Credentials, Durability, Error, SharedStore, Store, StoreOptions};
use std::time::Duration;

#[test(timed)]
fn stores_locks_watches_and_loads_outlive_their_first_certificate_without_an_error() {
    const VALID: Duration = Duration::from_secs(8);
    let cluster = Cluster::secure(1, 1);
    cluster.create_strong("locks", Durability::Os);
    cluster.ok(&["user", "add", "job", "--read", "*", "--write", "*"]);
    let (dir, manager, done) = (cluster.tls("job"), cluster.manager.addr(), cluster.path("done"));
    let join = |valid: &str| {
        let invitation = cluster.ok(&["certs", "invite", "user", "job", "--valid", valid]);
        printed(gtstore(&[], &["certs", "join", text(&dir), "--yes"], &invitation));
    };
    join(&format!("{}s", VALID.as_secs()));
    let validity = Timer::start(VALID + Duration::from_secs(2));
    let credentials = Credentials::from_dir(&dir).unwrap();
    let mut idle = Store::connect_with(&manager, credentials.clone()).unwrap();
    idle.put("idle", "1").unwrap();
    let busy = SharedStore::open_with(StoreOptions::new(&manager), credentials).unwrap();
    busy.put("busy", "1").unwrap();
    let start = |program, args: &[&str]| {
        Process::start(program, &[&["--manager", &manager, "--tls", text(&dir)], args].concat())
    };
    // With room for every operation of a second, keeping the rate does not depend on the machine's speed.
    let mut load = start(
        env!("CARGO_BIN_EXE_gtstore-load"),
        &["--duration", "10", "--rate", "100", "--conns", "2", "--pipeline", "50"],
    );
    let script = "echo held; until [ -e \"$0\" ]; do sleep 0.1; done";
    let mut lock = start(
        env!("CARGO_BIN_EXE_gtstore"),
        &["-k", "locks", "lock", "l", "--", "sh", "-c", script, text(&done)],
    );
    let watch = start(env!("CARGO_BIN_EXE_gtstore"), &["watch", "--prefix", "1", "-o", "plain"]);
    lock.said.after("held");

    std::thread::scope(|scope| {
        scope.spawn(|| join("1h"));
        wait_until("the end of the first certificate", || {
            // More than are in flight at once, so that the renewal can fall into a batch.
            let pairs = (0..300).map(|key| (key.to_string(), "v"));
            let results = busy.with(|store| Ok::<_, Error>(store.put_many(pairs))).unwrap();
            results.into_iter().for_each(|result| drop(result.unwrap()));
            validity.is_over().then_some(())
        });
    });
    idle.put("1st", "2").unwrap();
    watch.said.after("put\t1st");
    std::fs::write(&done, "").unwrap();
    assert!(lock.wait().success());
    assert!(load.wait().success());
}

#[test]
fn a_servers_own_http_gateway_outlives_its_first_certificate() {
    let mut cluster = Cluster::mixed(1, 1);
    let (dir, mut console) = (cluster.tls("manager"), http(&mut cluster.manager));
    let mut stream = http(&mut cluster.manager);
    assert_eq!(stream.get("/v1/watch?key=k").status, 200);
    let mut put = |value: &str| {
        let answer = console.ask("PUT", "/v1/kv/k", "", value.as_bytes());
        assert!(answer.status < 300, "{}", answer.text());
        let mut lines = std::iter::repeat_with(|| stream.line()).take_while(|line| !line.is_empty());
        assert!(lines.any(|line| line.contains(value)), "the watch has ended");
    };
    put("first value");
    let old = shown(&dir, "id");
    std::fs::remove_file(dir.join("cert.pem")).unwrap();
    printed(gtstore(&[], &["certs", "init", text(&dir)], ""));
    cluster.manager.process().logged.after("are in use");
    put("second value");
    cluster.ok(&["certs", "revoke", &old]);
    put("third value");
}
