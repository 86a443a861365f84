//! The tab of prepared transactions, and the page of a follower.

use super::{SCREENS, browser, open_cluster};
use crate::common::cluster::Cluster;
use crate::common::process::Port;
use gtstore::client::{Op, Transaction, TransactionCall, TransactionId};
use gtstore_protocol::ring::Durability;
use std::path::Path;

/// Prepares a transaction that puts "new" under these keys of the keyspace `accounts`.
pub(super) fn prepare(cluster: &Cluster, keys: &[&str]) -> TransactionId {
    let transaction = keys.iter().fold(Transaction::new(), |all, key| all.then(Op::put(key, "new")));
    let answer = cluster.store().call(TransactionCall::Prepare(transaction).call("accounts").unwrap());
    answer.unwrap().transaction().unwrap().results().unwrap().id
}

#[test]
fn a_prepared_transaction_is_decided_with_a_button_after_a_question() {
    let Some(browser) = browser() else { return };
    let port = Port::any();
    let (cluster, page) = open_cluster(&browser, &port);
    cluster.create_strong("accounts", Durability::Sync);
    let mut store = cluster.store_in("accounts", 0);
    browser.resize(SCREENS[0].1, SCREENS[0].2);
    browser.open(&format!("{page}#/transactions"));
    for (key, button, result) in [("<b>ann</b>", "Commit", "committed"), ("bob", "Abort", "aborted")] {
        browser.wait_for(".empty:not([hidden])", "No transaction waits");
        let id = prepare(&cluster, &[key]);
        browser.wait_for(".held", &format!("{key} in accounts"));
        // Had the declined decision been sent, the opposite one would be refused.
        browser.run("window.confirm = () => false", &[]);
        browser.press(if button == "Commit" { "Abort" } else { "Commit" });
        browser.run("window.confirm = () => true", &[]);
        browser.press(button);
        browser.wait_for("output", &format!("{id} is {result}"));
        assert_eq!(store.get(key).unwrap().value().is_some(), button == "Commit");
    }
    assert_eq!(browser.errors(), [""; 0]);
}

#[test]
fn the_page_of_a_follower_votes_and_commits() {
    let Some(browser) = browser() else { return };
    let port = Port::any();
    let cluster = Cluster::with_node_args(1, 1, &["--http-role", "follower", "--http", &port.addr()]);
    browser.resize(SCREENS[0].1, SCREENS[0].2);
    browser.open(&format!("http://{}/", port.addr()));
    browser.wait_for("h2", "is a follower");
    browser.fill("//input[@name='key']", "k");
    browser.fill("//input[@name='value']", "v");
    browser.press("PUT");
    browser.wait_for(".log .bad", "gtstore keyspace create NAME --strong");
    cluster.create_strong("accounts", Durability::Sync);
    for (button, line) in
        [("PUT", "PUT k v: commit (202)"), ("COMMIT", "done (204)"), ("GET", "GET k: v (200)")]
    {
        browser.press(button);
        browser.wait_for(".log", line);
    }
    assert!(!browser.text(".buttons").contains("REGISTER"));
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("page");
    std::fs::create_dir_all(&folder).unwrap();
    browser.photograph(&folder.join("follower.png"));
}
