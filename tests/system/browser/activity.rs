//! The Activity view, on the manager's page.

use super::transactions::prepare;
use super::{HURRY, browser, photograph};
use crate::common::cluster::Cluster;
use crate::common::process::Process;
use crate::common::secure::{gtstore, printed, text};
use crate::http::{addr_of, http};
use crate::redis::client::Client;
use gtstore_protocol::ring::Durability;

#[test(busy)]
fn requests_keys_clients_writes_and_backups_are_shown_for_the_whole_cluster() {
    let Some(browser) = browser() else { return };
    browser.run_first(HURRY);
    let mut cluster = Cluster::of(2, 2, 16, &[]);
    cluster.create_strong("accounts", Durability::Os);
    let (manager, mut redis) = (cluster.manager.addr(), Client::of(&mut cluster.nodes[0]));
    let mirror = ["-m", &manager, "mirror", "--to", &manager, "--as", "spare"];
    let _mirror = Process::start(env!("CARGO_BIN_EXE_gtstore"), &mirror);
    redis.ask("SELECT accounts");
    redis.ask(&format!("SADD large{}", (0..2000).map(|at| format!(" {at:0100}")).collect::<String>()));
    redis.ask("CONFIG SET slowlog-log-slower-than 0");

    browser.open(&format!("http://{}/#/activity/keys", addr_of(&mut cluster.manager)));
    browser.wait_for(".large tbody tr", "large");
    browser.wait_for(".large tbody tr", "KiB");
    redis.ask("SET <b>hot 1");
    browser.wait_for(".hot", "<b>hot");

    browser.press("Follow");
    browser.wait_for("select", "accounts");
    browser.run("document.querySelector('main select').value = 'accounts'", &[]);
    browser.fill("//main//input", "f:");
    browser.press("Follow for a minute");
    browser.wait_for("main", "No request yet");
    for line in ["GET other", "LPUSH f:redis a", "GET f:redis"] {
        redis.ask(line);
    }
    cluster.store_in("accounts", 0).put("f:native", "v").unwrap();
    http(&mut cluster.nodes[1]).get("/v1/kv/f:http?keyspace=accounts");
    for shown in ["LPUSH", "WRONGTYPE", "f:native", "f:http"] {
        browser.wait_for("tbody", shown);
    }
    assert!(!browser.text("tbody").contains("other"));
    photograph(&browser, "follow");

    browser.press("Slow requests");
    browser.fill("//main//input", "<b>hot");
    browser.press("Trace");
    browser.wait_for("dialog[open]", "The read took");
    browser.type_keys("\u{e00c}");

    browser.press("Clients");
    browser.fill("//main//input", "redis");
    browser.press("Disconnect");
    browser.wait_for("dialog[open]", "gtstore disconnect 127.0.0.1 --protocol redis");
    browser.press("Yes, disconnect");
    browser.wait_for("main output", "Closed 1");
    assert!(redis.receive().is_err());

    prepare(&cluster, &["f:native"]);
    browser.press("Transactions");
    browser.press("Writes");
    browser.wait_for("dialog[open] tbody", "put new");
    browser.type_keys("\u{e00c}");

    browser.press("Backups");
    browser.wait_for("main", "No backup");
    printed(gtstore(&[], &["-m", &manager, "backup", "create", text(&cluster.path("saved"))], ""));
    browser.wait_for("main .figure", "ago");
    browser.wait_for(".outgoing", "spare");
    browser.wait_for(".incoming", "spare");
    browser.wait_for(".incoming", "up to date");
    photograph(&browser, "backups");
    assert_eq!(browser.errors(), [""; 0]);
}
