//! What surrounds the views: screens, addresses, the search, themes, and several windows.

use super::{SCREENS, browser, driver::Browser, open_cluster, photograph, transactions};
use crate::common::cluster::Cluster;
use crate::common::process::Port;
use crate::http::addr_of;
use gtstore_protocol::ring::Durability;

/// Name, address, and what is there as soon as the page shows what it is for.
const PAGES: [(&str, &str, &str, &str); 13] = [
    ("overview", "", ".facts", "Keys"),
    ("nodes", "cluster/nodes", "tbody tr", "free of"),
    ("node", "cluster/nodes/2", ".facts", "free of"),
    ("network", "cluster/network", ".matrix", "Manager"),
    ("ring", "cluster/ring", ".middle", "64 sectors"),
    ("transfers", "cluster/transfers", ".view", "Nothing is moving"),
    ("faults", "cluster/faults", "tbody tr", "no node"),
    ("keyspaces", "data/keyspaces", "tbody", "accounts"),
    ("keys", "data/keys/greeting", ".editor", "written"),
    ("metrics", "metrics", ".u-legend", "Reads"),
    ("events", "activity/events", ".view", "accounts was created"),
    ("transactions", "activity/transactions", ".held", "in accounts"),
    ("console", "console", "#console:not([hidden])", "gtstore:default>"),
];
/// More than a browser has connections to one server.
const WINDOWS: usize = 7;

#[test(busy)]
fn every_view_fits_every_screen() {
    let Some(browser) = browser() else { return };
    let port = Port::any();
    let (cluster, page) = open_cluster(&browser, &port);
    browser.wait_for(".view", "Store a first key");
    cluster.store().put("greeting", "<b>hello</b>").unwrap();
    cluster.create_strong("accounts", Durability::Sync);
    transactions::prepare(&cluster, &["ann", "a-key-that-is-much-longer-than-a-small-phone-is-wide"]);
    for (screen, width, height) in SCREENS {
        browser.resize(width, height);
        browser.prefer_dark(screen == "phone");
        for (name, path, selector, text) in PAGES {
            browser.open(&format!("{page}#/{path}"));
            browser.wait_for(selector, text);
            photograph(&browser, &format!("{name}-{screen}"));
        }
        browser.press("Close");
    }
    assert_eq!(browser.errors(), [""; 0]);
}

#[test(busy)]
fn a_person_finds_the_way_also_in_a_browser_that_blocks_site_data() {
    let Some(browser) = browser() else { return };
    browser.run_first(
        "Object.defineProperty(window, 'localStorage', { get() { throw new DOMException('', 'SecurityError') } })",
    );
    let mut cluster = Cluster::new(1, 1);
    cluster.store().put("<i>k", "v").unwrap();
    let page = format!("http://{}/", addr_of(&mut cluster.nodes[0]));
    opens_the_page_of_a_node(&browser, &cluster, &page);
    follows_the_addresses_of_earlier_releases(&browser, &page);
    searches_by_keyboard(&browser);
    let script = "const theme = document.getElementById('theme'); theme.value = 'dark';\
                  theme.dispatchEvent(new Event('change')); return getComputedStyle(document.body).colorScheme";
    assert_eq!(browser.run(script, &[]), "dark");
    serves_many_windows_that_watch_a_key(&browser, &page);
    asks_only_for_the_verdict_while_it_is_hidden(&browser, &page);
    assert_eq!(browser.errors(), [""; 0]);
}

fn opens_the_page_of_a_node(browser: &Browser, cluster: &Cluster, page: &str) {
    browser.open(&format!("{page}#/cluster"));
    browser.press("Node 1");
    browser.wait_for(".node", "up");
    browser.wait_for(".tiles", "MiB");
    browser.wait_for(".meter", "free of");
    browser.wait_for(".view", &cluster.nodes[0].addr());
}

fn follows_the_addresses_of_earlier_releases(browser: &Browser, page: &str) {
    for (old, new, text) in [
        ("nodes/9", "#/cluster/nodes/9", "There is no node 9"),
        ("charts", "#/metrics", "Read latency"),
        ("keys/a%2Fb?keyspace=default", "#/data/keys/a%2Fb?keyspace=default", "a/b"),
        ("faults", "#/cluster/faults", "Fault injection is off"),
        ("ring/7", "#/cluster/ring/7", "Sector 7"),
        ("ring/999999", "#/cluster/ring?by=health&keyspace=default", "There is no sector 999999"),
    ] {
        browser.open(&format!("{page}#/{old}"));
        browser.wait_for(".view", text);
        assert_eq!(browser.run("document.getElementById('skip').click(); return location.hash", &[]), new);
    }
}

fn searches_by_keyboard(browser: &Browser) {
    browser.type_keys("/node 1\n");
    browser.wait_for(".node", "Node 1");
    browser.type_keys("/<i>k\n");
    browser.wait_for(".editor h2", "<i>k");
    browser.wait_for(".keys", "<i>k");
}

fn serves_many_windows_that_watch_a_key(browser: &Browser, page: &str) {
    for _ in 1..WINDOWS {
        browser.open_beside(&format!("{page}#/data/keys/k"));
        browser.wait_for(".live .good", "live");
    }
    for _ in 1..WINDOWS {
        browser.close_window();
    }
}

fn asks_only_for_the_verdict_while_it_is_hidden(browser: &Browser, page: &str) {
    // As a link that is opened in a tab behind this one.
    browser.run_first(
        "let isHidden = true; window.asked = new Set(); const pass = window.fetch;\
         Object.defineProperty(document, 'hidden', { get: () => isHidden });\
         window.fetch = (path, options) => window.asked.add(path) && pass(path, options);\
         window.show = () => { isHidden = false; document.dispatchEvent(new Event('visibilitychange')); };",
    );
    browser.open("about:blank");
    browser.open(page);
    browser.wait_for("title", "Healthy · Overview");
    assert_eq!(browser.run("return [...window.asked].join()", &[]), "/v1/about,/v1/cluster/health");
    browser.run("window.show()", &[]);
    browser.wait_for(".facts", "1 in 1 keyspace");
}
