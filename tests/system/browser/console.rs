//! The console's drawer: the prompt, and the earlier store's form.

use super::{browser, photograph};
use crate::common::cluster::Cluster;
use crate::common::process::Port;
use crate::http::addr_of;
use gtstore_protocol::ring::Durability;

const ARROW_UP: &str = "\u{e013}";
const ESCAPE: &str = "\u{e00c}";
const ANSWER: &str = ".transcript > :last-child:not(.asked)";

#[test(busy)]
fn the_prompt_runs_commands_and_transactions_in_its_keyspace() {
    let Some(browser) = browser() else { return };
    let mut cluster = Cluster::new(1, 1);
    cluster.create_strong("accounts", Durability::Os);
    browser.open(&format!("http://{}/#/data", addr_of(&mut cluster.nodes[0])));
    browser.wait_for("tbody", "accounts");
    browser.type_keys("`us\tac\t\n");
    browser.wait_for(".prompt", "gtstore:accounts>");
    for (line, answer) in [
        ("incr ann 100", "100"),
        ("txn if ann >= 80 then incr ann -80; put bob 'a;b' else get ann", "OK, committed"),
        (ARROW_UP, "ann  20\nThe comparisons do not hold"),
        ("txn if ann > 1.5 then del ann", "no 64-bit integer"),
        ("put k '<b>a b' -k default", "OK, stored"),
        ("get k -k default", "<b>a b"),
        ("put k", "usage: put KEY VALUE"),
        ("get 'k", "a quote is not closed"),
        ("txn --prepare del ann", "OK, prepared"),
        ("tx list", "1 key"),
    ] {
        browser.type_keys(&format!("{line}\n"));
        browser.wait_for(ANSWER, answer);
    }
    browser.type_keys(&format!("tx abort {}\n", &browser.text(ANSWER)[..4]));
    browser.wait_for(ANSWER, "OK, aborted");
    assert_eq!(cluster.store_in("accounts", 0).get("bob").unwrap().value().unwrap(), "a;b");

    browser.press("2PC form");
    browser.type_keys("k\n");
    browser.wait_for(ANSWER, "GET k: <b>a b (200)");
    browser.type_keys(ESCAPE);
    assert_eq!(browser.run("return document.getElementById('console').hidden", &[]), true);
}

#[test(busy)]
fn the_page_of_a_follower_votes_and_commits() {
    let Some(browser) = browser() else { return };
    let port = Port::any();
    let cluster = Cluster::with_node_args(1, 1, &["--http-role", "follower", "--http", &port.addr()]);
    browser.open(&format!("http://{}/", port.addr()));
    browser.wait_for(".transcript", "is a follower");
    browser.fill("//input[@name='key']", "k");
    browser.fill("//input[@name='value']", "v");
    browser.press("PUT");
    browser.wait_for(".transcript .bad", "gtstore keyspace create NAME --strong");
    cluster.create_strong("accounts", Durability::Sync);
    for (button, line) in
        [("PUT", "PUT k v: commit (202)"), ("COMMIT", "done (204)"), ("GET", "GET k: v (200)")]
    {
        browser.press(button);
        browser.wait_for(".transcript", line);
    }
    assert!(!browser.text("#console").contains("REGISTER"));
    photograph(&browser, "follower");
}
