//! The Access view, as an administrator uses it.

use super::login::log_in;
use super::{SCREENS, browser, driver::Browser, photograph};
use crate::rights::Closed;
use gtstore_access::admin::Change;

#[test(busy)]
fn an_administrator_adds_a_reader_of_one_prefix_and_closes_the_cluster() {
    let Some(browser) = browser() else { return };
    let mut closed = Closed::new();
    let token = closed.user("root", &["role admin"]);
    browser.open(&format!("http://{}/", closed.http[0]));
    log_in(&browser, "", &token);
    browser.press("Access");
    closed.change(Change::Open);
    assert_eq!(crate::http::client::Http::to(&closed.http[0]).get("/v1/kv/k").status, 404);
    adds_a_reader(&browser, &closed);

    browser.resize(SCREENS[2].1, SCREENS[2].2);
    for (page, text) in [
        ("Users", "default/ann:*"),
        ("Tokens", "<i>shop"),
        ("Certificates", "node-0"),
        ("Audit", "user add ann; read default/ann:*"),
        ("Security", "Lacks"),
    ] {
        browser.press(page);
        browser.wait_for(".access", text);
        photograph(&browser, &format!("access-{}", page.to_lowercase()));
    }
    browser.press("Close the cluster");
    browser.wait_for(".preview", "cuts off 1 client: 127.0.0.1 (http)");
    browser.press("Close cluster");
    browser.wait_for("#login:not([hidden])", "Use https");
}

#[test(busy)]
fn a_dead_node_is_not_said_to_lack_the_latest_rules() {
    let Some(browser) = browser() else { return };
    let mut closed = Closed::new();
    let token = closed.user("root", &["role admin"]);
    closed.cluster.nodes[0].kill();
    browser.open(&format!("http://{}/#/access/security", closed.http[1]));
    log_in(&browser, "", &token);
    browser.wait_for(".view", "The manager has no contact with node-0.");
    assert!(!browser.text(".view").contains("not confirmed"));
}

fn adds_a_reader(browser: &Browser, closed: &Closed) {
    browser.press("Add a user");
    browser.fill("//input[@name='name']", "ann");
    browser.fill("//input[@name='prefix']", "ann:");
    browser.wait_for(".preview", "gtstore user add ann --read 'default/ann:*' --no-password");
    photograph(browser, "access-add-user");
    browser.press("Add user");
    browser.press("Create a token");
    browser.fill("//input[@name='note']", "<i>shop\n");
    browser.wait_for(".outcome pre", "gts_");
    assert_eq!(closed.cluster.manager.audited("changes", "for ann")["user"], "root");
    browser.wait_for("tbody", "default/ann:*");
    browser.run("document.querySelector('.terms select').value = 'ann'", &[]);
    browser.fill("//input[@name='key']", "ann:cart\n");
    browser.wait_for(".access output", "ann may read ann:cart, by default/ann:*");
    browser.wait_for(".access output", "ann may not write");
}
