//! The page of a closed cluster.

use super::{browser, driver::Browser, photograph};
use crate::rights::Closed;
use gtstore_cluster::access::admin::Change;

#[test]
fn a_login_is_asked_for_decides_what_is_offered_and_is_asked_for_again_when_it_has_ended() {
    let Some(browser) = browser() else { return };
    let mut closed = Closed::new();
    let token = closed.user("bob", &["read *"]);
    closed.user("ann", &["read default/ann:*"]);
    for key in ["ann:cart", "bob:cart"] {
        closed.cluster.store().put(key, "apples").unwrap();
    }
    browser.open(&format!("http://{}/#/nodes", closed.http[0]));
    let log_in = |user, secret| {
        browser.fill("//input[@name='user']", user);
        browser.fill("//input[@name='secret']", secret);
        browser.press("Log in");
    };
    log_in("ann", "wrong");
    browser.wait_for("#login", "is wrong");
    photograph(&browser, "login");
    log_in("ann", "ann-secret");
    browser.wait_for("#user", "ann");
    browser.wait_for("tbody tr", "up");
    offers_a_reader_of_one_prefix_nothing_else(&browser);

    closed.change(Change::DropUser("ann".to_owned()));
    browser.wait_for("#login:not([hidden])", "has expired");
    log_in("", &token);
    browser.wait_for("#user", "bob");
    assert!(!browser.text(".transcript").contains("get KEY"), "the last user's console is shown");
    browser.press("Log out");
    browser.wait_for("#login:not([hidden])", "Password or token");
}

fn offers_a_reader_of_one_prefix_nothing_else(browser: &Browser) {
    assert!(!browser.text(".pages").contains("Faults"));
    browser.run("location.hash = '#/faults'", &[]);
    browser.wait_for(".view", "It needs the role faults");
    browser.press("Data");
    browser.press("Keys");
    browser.wait_for(".keys", "ann:cart");
    browser.wait_for(".scopes", "ann:*");
    browser.run("document.querySelector('.keys a').click()", &[]);
    browser.wait_for(".editor .note", "6 B");
    browser.wait_for(".live .good", "live");
    browser.type_keys("`help\n");
    browser.wait_for(".transcript", "get KEY");
    photograph(browser, "reader");
    let shown = browser.text("body");
    for absent in ["lacks a right", "bob:cart", "KEYSPACE (strong)", "Save", "Delete", "put KEY", "tx commit"]
    {
        assert!(!shown.contains(absent), "{absent} in {shown}");
    }
}
