//! The list of keys, and the editor.

use super::{OVER, SCREENS, browser, driver::Browser, open_cluster, photograph};
use crate::common::cluster::Cluster;
use crate::common::process::Port;
use crate::common::wait_until;
use gtstore_protocol::ring::{Conflict, Durability};

/// Holds the next PUT back until `window.go()`. `window.isSent` is a promise of that PUT.
const SLOW: &str = "const ask = window.fetch; window.isSent = new Promise((sent) => {\
                      window.fetch = async (path, options) => {\
                        if (options.method !== 'PUT') return ask(path, options);\
                        window.fetch = ask;\
                        await new Promise((go) => { window.go = go; sent(); });\
                        return ask(path, options);\
                      };\
                    })";

#[test(busy)]
fn keys_are_edited_and_followed_and_nothing_typed_or_unseen_is_lost() {
    let Some(browser) = browser() else { return };
    let port = Port::any();
    let (cluster, page) = open_cluster(&browser, &port);
    writes_and_reads_a_key(&browser, &cluster, &page);
    follows_an_open_key(&browser, &cluster, &page);
    keeps_what_a_value_has_beside_its_text(&browser, &cluster, &page);
    saves_only_what_somebody_has_changed(&browser, &cluster, &page);
    has_room_for_many_versions_on_a_phone(&browser, &page);
    keeps_what_is_not_saved(&browser, &page);
    keeps_what_is_typed_beside_a_change(&browser, &page);
    lists_the_keyspace_of_the_address(&browser, &page);
    reads_the_copies_again_after_a_refusal(&browser, &page);
    asks_before_it_replaces_what_nobody_saw(&browser, &page);
    deletes_after_asking(&browser, &cluster, &page);
    shows_an_opened_key_on_a_phone(&browser, &page);
    stays_at_the_key_that_was_opened_last(&browser, &page);
    assert_eq!(browser.errors(), [""; 0]);
    never_replaces_an_unseen_version_of_a_strong_key(&browser, &cluster, &page);
}

fn writes_and_reads_a_key(browser: &Browser, cluster: &Cluster, page: &str) {
    let mut store = cluster.store();
    browser.open(&format!("{page}#/keys"));
    browser.fill("//input[@type='search']", "greeting");
    browser.press("Open");
    browser.wait_for(".editor", "There is no such key yet");
    browser.fill("//textarea", "<b>hello</b>");
    browser.press("Save");
    browser.wait_for("output", "Stored by node");
    browser.wait_for(".keys", "greeting");
    assert_eq!(store.get("greeting").unwrap().value().unwrap(), "<b>hello</b>");
    browser.press("Copies");
    browser.wait_for(".editor table", "coordinator");
}

fn follows_an_open_key(browser: &Browser, cluster: &Cluster, page: &str) {
    let mut store = cluster.store();
    browser.open(&format!("{page}#/keys/score"));
    browser.wait_for(".editor .note", "There is no such key");
    browser.wait_for(".live .good", "live");
    for value in ["1:0", "1:1"] {
        store.put("score", value).unwrap();
        wait_until("the new value", || (typed(browser) == value).then_some(()));
    }
    store.delete("score").unwrap();
    browser.wait_for(".editor .note", "There is no such key");
}

/// Waits until a key has been read.
fn wait_for_key(browser: &Browser, key: &str) {
    browser.wait_for(".editor:has(form:not([hidden])) h2", key);
}

/// Puts a value as the page does.
fn put(browser: &Browser, path: &str, value: &str) {
    let put = "return fetch(`/v1/kv/${arguments[0]}`, { method: 'PUT', body: arguments[1], \
               headers: { 'X-GTStore-Page': '1' } }).then(({ status }) => status)";
    assert_eq!(browser.run(put, &[path, value]), 200, "{path}");
}

fn keeps_what_a_value_has_beside_its_text(browser: &Browser, cluster: &Cluster, page: &str) {
    cluster.create_keyspace("carts", Conflict::Siblings, Durability::Sync);
    for value in ["apples", "pears"] {
        put(browser, "ann?keyspace=carts&ttl=1000", value);
    }
    browser.open(&format!("{page}#/keys/ann?keyspace=carts"));
    browser.press("Resolve to this");
    browser.wait_for("output", "Stored by node");
    browser.wait_for(".editor .note", ", expires ");

    // A text field has one kind of line end.
    put(browser, "lines", "one\r\ntwo\nthree");
    browser.open(&format!("{page}#/keys/lines"));
    wait_for_key(browser, "lines");
    let placeholder = browser.run("return document.querySelector('textarea').placeholder", &[]);
    assert!(placeholder.as_str().unwrap().starts_with("This cannot be edited as text"), "{placeholder}");
}

/// Whether the button to save can be pressed.
fn can_save(browser: &Browser) -> bool {
    browser.run("return !document.querySelector('.editor .main').disabled", &[]) == true
}

fn saves_only_what_somebody_has_changed(browser: &Browser, cluster: &Cluster, page: &str) {
    let mut store = cluster.store();
    let bytes: &[u8] = &[0xff, 0, 1];
    store.put("bytes", bytes).unwrap();
    browser.open(&format!("{page}#/keys/bytes"));
    wait_for_key(browser, "bytes");
    assert!(!can_save(browser));
    browser.fill("//input[@type='number']", "1000");
    browser.press("Save");
    browser.wait_for("output", "Stored by node");
    browser.wait_for(".editor .note", ", expires ");
    assert_eq!(store.get("bytes").unwrap().value().unwrap(), bytes);

    put(browser, "brief?ttl=1000", "text");
    browser.open(&format!("{page}#/keys/brief"));
    wait_for_key(browser, "brief");
    browser.fill("//textarea", "other text");
    browser.press("Save");
    browser.wait_for("output", "Stored by node");
    browser.wait_for(".editor .note", ", expires ");

    for value in ["plums", "figs"] {
        put(browser, "bob?keyspace=carts", value);
    }
    browser.open(&format!("{page}#/keys/bob?keyspace=carts"));
    browser.wait_for(".siblings", "figs");
    browser.fill("//input[@type='number']", "1000");
    assert!(!can_save(browser), "an empty text is not meant to replace them");
}

fn has_room_for_many_versions_on_a_phone(browser: &Browser, page: &str) {
    for value in ["one", "two", "three", "four"] {
        put(browser, "many?keyspace=carts", value);
    }
    let (_, width, height) = SCREENS[1];
    browser.resize(width, height);
    browser.open(&format!("{page}#/keys/many?keyspace=carts"));
    browser.wait_for(".siblings", "four");
    browser.wait_for(".editor table", "coordinator");
    let over = browser.run(OVER, &[]);
    assert!(over.as_f64().unwrap() <= 0.5, "versions run over what is beside them by {over}");
    let (_, width, height) = SCREENS[0];
    browser.resize(width, height);
}

/// What stands in the field for a key's value.
fn typed(browser: &Browser) -> serde_json::Value {
    browser.run("return document.querySelector('textarea').value", &[])
}

fn keeps_what_is_not_saved(browser: &Browser, page: &str) {
    put(browser, "draft", "first");
    browser.open(&format!("{page}#/keys/draft"));
    wait_for_key(browser, "draft");
    browser.fill("//textarea", "mine");
    browser.press("Activity");
    browser.wait_for("h1", "Activity");
    put(browser, "draft", "second");
    browser.press("Data");
    browser.press("Keys");
    browser.wait_for(".editor .notice", "What you have typed is not saved: bob draft");
    browser.run("document.querySelector('.editor .notice a:last-child').click()", &[]);
    browser.wait_for("output", "What you have typed here is not saved. Since then the key has changed.");
    assert_eq!(typed(browser), "mine");
    browser.wait_for("output", "second");
    browser.press("Discard my text");
    wait_until("what is stored", || (typed(browser) == "second").then_some(()));
}

fn keeps_what_is_typed_beside_a_change(browser: &Browser, page: &str) {
    for value in ["milk", "bread"] {
        put(browser, "eve?keyspace=carts", value);
    }
    browser.open(&format!("{page}#/keys/eve?keyspace=carts"));
    browser.wait_for(".siblings", "bread");
    browser.fill("//textarea", "milk and bread");
    browser.press("Resolve to this");
    browser.wait_for("output", "Stored by node");
    browser.wait_for("output", "What you have typed here is not saved.");
    assert_eq!(typed(browser), "milk and bread");

    browser.run(SLOW, &[]);
    browser.press("Save");
    browser.run("return window.isSent", &[]);
    browser.fill("//textarea", "milk, bread and tea");
    browser.run("window.go()", &[]);
    browser.wait_for(".editor .note", "14 B");
    browser.wait_for("output", "Stored by node");
    assert_eq!(typed(browser), "milk, bread and tea");
    assert_eq!(browser.run("return document.activeElement.tagName", &[]), "TEXTAREA");
}

fn lists_the_keyspace_of_the_address(browser: &Browser, page: &str) {
    browser.open(&format!("{page}#/keys"));
    browser.wait_for(".keys", "greeting");
    browser.run("location.hash = '#/keys/ann?keyspace=carts'", &[]);
    browser.wait_for(".keys", "bob");
    browser.run("history.back()", &[]);
    browser.wait_for(".keys", "greeting");
}

fn reads_the_copies_again_after_a_refusal(browser: &Browser, page: &str) {
    let refuse_once = "const ask = window.fetch;\
                       window.fetch = (path, options) => {\
                         if (!path.startsWith('/v1/owners')) return ask(path, options);\
                         window.fetch = ask;\
                         return Promise.resolve(new Response('{}', { status: 503 }));\
                       }";
    browser.run(refuse_once, &[]);
    browser.open(&format!("{page}#/keys/greeting"));
    browser.wait_for(".editor", "The copies could not be read");
    browser.press("Read again");
    browser.wait_for(".editor table", "coordinator");
}

fn asks_before_it_replaces_what_nobody_saw(browser: &Browser, page: &str) {
    put(browser, "shared", "first");
    browser.open(&format!("{page}#/keys/shared"));
    wait_for_key(browser, "shared");
    browser.fill("//textarea", "mine");
    put(browser, "shared", "second");
    browser.wait_for("output", "second");
    assert_eq!(typed(browser), "mine");
    browser.press("Save");
    browser.wait_for("output", "Nothing was done: this key has changed");
    browser.press("Save");
    browser.wait_for("output", "Stored by node");
}

fn deletes_after_asking(browser: &Browser, cluster: &Cluster, page: &str) {
    let mut store = cluster.store();
    // One that no path can name.
    store.put("..", "up").unwrap();
    browser.open(&format!("{page}#/keys/.."));
    wait_for_key(browser, "..");
    browser.wait_for(".editor table", "coordinator");
    browser.press("Delete");
    browser.wait_for("dialog", "gtstore del -k default ..");
    browser.press("Cancel");
    assert!(store.get("..").unwrap().value().is_some());
    browser.press("Delete");
    browser.press("Yes, delete it");
    browser.wait_for("output", "Deleted by node");
    wait_until("equal copies", || {
        let copies = browser.text(".editor table");
        (copies.contains("coordinator") && !copies.contains("differs")).then_some(())
    });
}

fn shows_an_opened_key_on_a_phone(browser: &Browser, page: &str) {
    for at in 0..20 {
        put(browser, &format!("many:{at}"), "value");
    }
    let (_, width, height) = SCREENS[2];
    browser.resize(width, height);
    browser.open(&format!("{page}#/keys?prefix=many"));
    browser.wait_for(".keys", "many:7");
    browser.run("scrollTo(0, 1000)", &[]);
    browser.run("document.querySelector('.keys a[href*=\"many%3A7\"]').click()", &[]);
    wait_for_key(browser, "many:7");
    let top = "return document.querySelector('.editor h2').getBoundingClientRect().top";
    let is_seen = |top: &serde_json::Value| (0.0..f64::from(height) / 2.0).contains(&top.as_f64().unwrap());
    wait_until("the key to be seen", || is_seen(&browser.run(top, &[])).then_some(()));
    let (_, width, height) = SCREENS[0];
    browser.resize(width, height);
}

fn stays_at_the_key_that_was_opened_last(browser: &Browser, page: &str) {
    browser.open(&format!("{page}#/keys/late"));
    wait_for_key(browser, "late");
    browser.fill("//textarea", "value");
    // Its answer comes when the next key is open.
    browser.run(SLOW, &[]);
    browser.press("Save");
    browser.run("return window.isSent", &[]);
    browser.run("location.hash = '#/keys/greeting'", &[]);
    wait_for_key(browser, "greeting");
    browser.run("window.go()", &[]);
    browser.wait_for(".keys", "late");
    assert_eq!(browser.text(".editor h2"), "greeting");
}

fn never_replaces_an_unseen_version_of_a_strong_key(browser: &Browser, cluster: &Cluster, page: &str) {
    cluster.create_strong("accounts", Durability::Sync);
    let mut store = cluster.store_in("accounts", 0);
    let version = store.put("ann", "100").unwrap().context.version().unwrap();
    browser.open(&format!("{page}#/keys/ann?keyspace=accounts"));
    browser.wait_for(".browser option:checked", "accounts (strong)");
    browser.wait_for(".editor", &format!("version {version}"));
    browser.wait_for(".editor table", "coordinator");
    browser.run(SLOW, &[]);
    browser.fill("//textarea", "90");
    browser.press("Save");
    // The other write comes after any check that the page could make.
    browser.run("return window.isSent", &[]);
    store.put("ann", "250").unwrap();
    browser.run("window.go()", &[]);
    browser.wait_for("output", "Nothing was done: this key has changed");
    assert_eq!(store.get("ann").unwrap().value().unwrap(), "250".as_bytes());
    photograph(browser, "strong-key");
    browser.press("Save");
    browser.wait_for("output", "Stored by node");
    assert_eq!(store.get("ann").unwrap().value().unwrap(), "90".as_bytes());
}
