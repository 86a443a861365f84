//! The page of a closed cluster.

use super::browser;
use crate::rights::Closed;
use gtstore_cluster::access::admin::Change;
use std::path::Path;

#[test]
fn the_page_of_a_closed_cluster_asks_for_a_login_and_asks_again_when_that_has_ended() {
    let Some(browser) = browser() else { return };
    let mut closed = Closed::new();
    let token = closed.user("bob", &["read *"]);
    closed.user("ann", &["read *"]);
    browser.open(&format!("http://{}/#/nodes", closed.http[0]));
    let log_in = |user, secret| {
        browser.fill("//input[@name='user']", user);
        browser.fill("//input[@name='secret']", secret);
        browser.press("Log in");
    };
    log_in("ann", "wrong");
    browser.wait_for("#login", "is wrong");
    let pictures = Path::new(env!("CARGO_TARGET_TMPDIR")).join("page");
    std::fs::create_dir_all(&pictures).unwrap();
    browser.photograph(&pictures.join("login.png"));
    log_in("ann", "ann-secret");
    browser.wait_for("#user", "ann");
    browser.wait_for("tbody tr", "up");

    closed.change(Change::DropUser("ann".to_owned()));
    browser.wait_for("#login:not([hidden])", "has expired");
    log_in("", &token);
    browser.wait_for("#user", "bob");
    browser.press("Log out");
    browser.wait_for("#login:not([hidden])", "Password or token");
}
