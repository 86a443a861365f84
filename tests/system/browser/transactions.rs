//! Prepared transactions, and the keys that they hold.

use super::{HURRY, browser, open_cluster, photograph};
use crate::common::cluster::Cluster;
use crate::common::process::Port;
use gtstore::client::{Op, Transaction, TransactionCall, TransactionId};
use gtstore_protocol::ring::Durability;

/// Prepares a transaction that puts "new" under these keys of the keyspace `accounts`.
pub(super) fn prepare(cluster: &Cluster, keys: &[&str]) -> TransactionId {
    let transaction = keys.iter().fold(Transaction::new(), |all, key| all.then(Op::put(key, "new")));
    let answer = cluster.store().call(TransactionCall::Prepare(transaction).call("accounts").unwrap());
    answer.unwrap().transaction().unwrap().results().unwrap().id
}

#[test(busy)]
fn a_held_key_leads_to_its_transaction_which_is_decided_after_a_question() {
    let Some(browser) = browser() else { return };
    browser.run_first(HURRY);
    let port = Port::any();
    let (cluster, page) = open_cluster(&browser, &port);
    cluster.create_strong("accounts", Durability::Sync);
    let mut store = cluster.store_in("accounts", 0);
    browser.open(&format!("{page}#/transactions"));
    for (key, button, result) in [("<b>ann</b>", "Commit", "committed"), ("bob", "Abort", "aborted")] {
        browser.wait_for(".empty:not([hidden])", "No transaction waits");
        store.put(key, "old").unwrap();
        let id = prepare(&cluster, &[key]).to_string();
        browser.press(key);
        browser.wait_for(".editor .notice", &format!("Held by {}", &id[..8]));
        browser.wait_for(".editor .note", "3 B");
        browser.wait_for(".keys [aria-current]", "held");
        assert!(!browser.text(".editor").contains("Save"));
        photograph(&browser, "held-key");
        browser.press(&format!("{}…", &id[..8]));
        browser.wait_for("mark", &id);
        browser.wait_for(".held", &format!("{key} in accounts"));
        // Had the declined decision been sent, the opposite one would be refused.
        browser.press(if button == "Commit" { "Abort" } else { "Commit" });
        browser.press("Cancel");
        browser.press(button);
        let verb = button.to_lowercase();
        browser.wait_for("dialog[open]", &format!("gtstore tx {verb} {id}"));
        browser.press(&format!("Yes, {verb} it"));
        browser.wait_for("output", &format!("{id} is {result}"));
        assert_eq!(store.get(key).unwrap().value().unwrap(), if button == "Commit" { "new" } else { "old" });
    }
    assert_eq!(browser.errors(), [""; 0]);
}
