//! Keyspaces, the tree of keys, and what is done to a prefix.

use super::{browser, driver::Browser, open_cluster, photograph};
use crate::common::cluster::Cluster;
use crate::common::process::Port;
use crate::common::wait_until;
use crate::http::addr_of;
use crate::http::client::Http;
use crate::redis::client::Client;
use crate::redis::files::{content, fill, run, says};
use gtstore_protocol::ring::{Conflict, Durability};
use serde_json::json;

/// Keeps a download in `window.saved`.
const KEEP_DOWNLOAD: &str = "URL.createObjectURL = (blob) => { window.saved = blob; return 'blob:'; };\
    const { click } = HTMLElement.prototype;\
    HTMLElement.prototype.click = function () { if (!this.download) click.call(this); }";
const CHOOSE_FILE: &str = "const chosen = new DataTransfer(); chosen.items.add(new File([arguments[0]], 'a.jsonl'));\
    document.querySelector('[type=file]').files = chosen.files";
/// Gives a tree more prefixes than it keeps.
const OVERFILL: &str = "return import('/ui/data/prefix-tree.js').then(({ PrefixTree }) => {\
      const tree = new PrefixTree('u:');\
      const listed = (n) => ({ key: `u:${n >> 1}:${n % 2}`, bytes: n === 44444 ? 99 : 1, isMeasured: true });\
      for (let at = 0; at < 60000; ) tree.add(Array.from({ length: 1000 }, () => listed(at++ * 7919 % 60000)));\
      const rows = tree.rows('name', () => false), { rest } = rows.pop();\
      const areFirst = rows.every(({ entry }, at) => entry.name === `u:${at}:` && entry.keys === 2);\
      return [tree.size <= 40000, areFirst, rest + 2 * rows.length, tree.largest[0].name];\
    })";
const DOWN: &str = "\u{e015}";
const RIGHT: &str = "\u{e014}";

#[test(busy)]
fn a_keyspace_is_made_filled_browsed_exported_and_deleted() {
    let Some(browser) = browser() else { return };
    browser.run_first(KEEP_DOWNLOAD);
    let port = Port::any();
    let (mut cluster, page) = open_cluster(&browser, &port);
    browser.press("Data");
    browser.press("New keyspace");
    browser.type_keys("copy\tS");
    browser.press("Review");
    browser.wait_for(".confirm pre", "gtstore keyspace create copy --n 3 --durability sync --strong");
    browser.press("Yes, create it");
    browser.press("copy");
    browser.wait_for(".browser", "This keyspace is empty");

    exchanges_collections_with_the_command_line(&browser, &mut cluster);
    lists_details(&mut Http::to(&port.addr()));
    browses_and_deletes_a_prefix(&browser, &cluster);
    changes_renames_and_deletes_the_keyspace(&browser);
    tells_of_all_that_an_import_leaves_out(&browser, &cluster, &page);
    assert_eq!(browser.run(OVERFILL, &[]), json!([true, true, 60000, "u:22222:0"]));
}

#[test(busy)]
fn keys_are_added_without_replacing_any_and_are_listed_by_name() {
    let Some(browser) = browser() else { return };
    let mut cluster = Cluster::new(1, 1);
    cluster.create_strong("app", Durability::Os);
    let mut store = cluster.store_in("app", 0);
    for key in ["user:10", "user:9", "queue:mail", "cache:page"] {
        store.put(key, "old").unwrap();
    }
    browser.open(&format!("http://{}/#/data/keys?keyspace=app", addr_of(&mut cluster.nodes[0])));
    browser.press("New key");
    browser.fill("//dialog//input[@name='key']", "queue:mail");
    browser.fill("//dialog//textarea", "new");
    browser.press("Create the key");
    browser.wait_for(".ask [role=alert]", "The key queue:mail exists already");
    assert_eq!(store.get("queue:mail").unwrap().value().unwrap(), "old");
    browser.fill("//dialog//input[@name='ttl']", "1000");
    browser.fill("//dialog//input[@name='key']", "events\n");
    browser.wait_for(".editor .note", ", expires ");
    assert_eq!(store.get("events").unwrap().value().unwrap(), "new");

    browser.press("New key");
    browser.type_keys("tags\tSe");
    browser.press("Create the key");
    browser.wait_for("[aria-label='New set tags']", "SADD");
    browser.type_keys("red");
    browser.press("Create");
    browser.wait_for(".collection", "Set with 1 member");
    browser.wait_for(".keys", "≈");
    let names = "return [...document.querySelectorAll('.keys span')].map((it) => it.title)";
    let wanted = json!(["cache:page", "events", "queue:mail", "tags", "user:", "user:9", "user:10"]);
    assert_eq!(browser.run(names, &[]), wanted);
}

fn dry_run(browser: &Browser, file: &str) {
    browser.press("Import…");
    browser.run(CHOOSE_FILE, &[file]);
    browser.press("Dry run");
}

#[track_caller]
fn finish_task(browser: &Browser, words: &str) {
    browser.wait_for(".task .buttons", "Close");
    assert!(browser.text(".task").contains(words), "{}", browser.text(".task"));
    browser.run("document.querySelector('.task .buttons button').click()", &[]);
}

fn export(browser: &Browser) -> String {
    browser.press("Export all…");
    browser.press("Yes, export");
    finish_task(browser, "Your browser saves");
    browser.run("return window.saved.text()", &[]).as_str().unwrap().to_owned()
}

fn exchanges_collections_with_the_command_line(browser: &Browser, cluster: &mut Cluster) {
    let mut client = Client::of(&mut cluster.nodes[0]);
    fill(&mut client);
    let wanted = content(&mut client);
    cluster.create_strong("back", Durability::Os);
    dry_run(browser, &run(cluster, &["export", "-", "-q", "-k", "redis-0"], "").1);
    browser.press("Yes, import");
    finish_task(browser, "Imported 17 values, 0 failed");
    says(run(cluster, &["import", "-", "-k", "back"], &export(browser)), 0, "imported 17 values, 0 failed");
    assert_eq!(client.ask("SELECT back"), "OK");
    assert!(content(&mut client) == wanted, "the keys have changed on their way");
}

fn lists_details(http: &mut Http) {
    let row = &http.get("/v1/keys?keyspace=copy&prefix=HSET:l&details=true").json()["keys"][0];
    assert_eq!((&row["type"], &row["expires_ms"]), (&json!("hash"), &json!(4_102_444_800_123_u64)));
    assert!(row["bytes_exact"] == false && row["total_bytes"].as_u64() > Some(25_000), "{row}");
}

fn browses_and_deletes_a_prefix(browser: &Browser, cluster: &Cluster) {
    browser.wait_for(".scanned", "17 keys");
    browser.press("Size");
    browser.wait_for("#line-0", "\\xfe long");
    browser.wait_for("#line-0", "list");
    photograph(browser, "tree");
    browser.fill("//input[@type='search']", "ZA");
    browser.wait_for(".scanned", "3 keys");
    browser.type_keys(&format!("{DOWN}{RIGHT}\n"));
    browser.wait_for(".editor h2", "ZADD:large");
    assert_eq!(browser.run("return location.hash.split('?')[1]", &[]), "keyspace=copy&prefix=ZA&sort=size");
    browser.press("Delete prefix…");
    browser.wait_for(".confirm", "gtstore del -k copy --prefix ZA");
    browser.press("Yes, delete them");
    finish_task(browser, "Deleted 3 of 3 keys");
    assert_eq!(cluster.store_in("copy", 0).keys("").unwrap().count(), 14);
    browser.type_keys("/ske");
    browser.wait_for("#hits", "sketch");
    browser.type_keys("\n");
    browser.wait_for(".editor h2", "sketch");
}

fn changes_renames_and_deletes_the_keyspace(browser: &Browser) {
    let press = |label: &str| {
        let selector = format!("[aria-label='{label}']");
        browser.wait_for(&selector, &label[..6]);
        browser.run("document.querySelector(arguments[0]).click()", &[&selector]);
    };
    browser.press("Keyspaces");
    press("Change copy");
    browser.wait_for("dialog", "Lost pops");
    browser.run("document.querySelector('[name=lost_pops]').value = arguments[0]", &["drop"]);
    browser.run("document.querySelector('[name=reads]').value = arguments[0]", &["leased"]);
    browser.fill("//input[@name='max_bytes']", "2 GiB\n");
    browser.wait_for(
        ".confirm pre",
        "gtstore keyspace set copy --max-bytes 2GiB --lost-pops drop --reads leased",
    );
    browser.press("Yes, change it");
    browser.wait_for("tbody", "2.00 GiB, refuses");
    browser.wait_for("tbody", "drops lost pops, leased reads");
    press("Rename copy");
    browser.fill("//dialog//input[@name='name']", "old\n");
    browser.press("Yes, rename it");
    press("Delete old");
    browser.type_keys("\nold\n");
    wait_until("it is gone", || (!browser.text("tbody").contains("old")).then_some(()));
}

fn tells_of_all_that_an_import_leaves_out(browser: &Browser, cluster: &Cluster, page: &str) {
    cluster.create_keyspace("carts", Conflict::Siblings, Durability::Os);
    browser.open(&format!("{page}#/keys?keyspace=carts"));
    let lines = [
        r#"{"key":"a","value":"\ufeffé"}"#,
        r#"{"key":"a","value":{"n": 12345678901234567890, "1": [1.0, "a, \\"]},"colour":1}"#,
        r#"{"key_base64":"/w==","value_base64":"/gA=","expires_ms":4102444800123}"#,
        r#"{"key":"old","value":"","expires_ms":5}"#,
        r#"{"key":"set","type":"set","elements":["a"]}"#,
        r#"{"key":"cut"#,
    ];
    let file = format!("\u{feff}{}", lines.join("\r\n"));
    for outcome in ["Imported 3 values, 2 failed, 1 expired", "3 already there"] {
        dry_run(browser, &file);
        for words in ["left out: colour", "line 5: only a strong keyspace", "line 6: not JSON"] {
            browser.wait_for(".confirm", words);
        }
        browser.press("Import the others");
        finish_task(browser, outcome);
    }
    let exported = export(browser);
    assert!(exported.lines().count() == 3 && exported.contains(lines[2]), "{exported}");
    for file in [file, exported] {
        let said = run(cluster, &["import", "-", "-k", "carts", "-o", "json"], &file).1;
        assert!(said.contains(r#""already_there":3"#), "{said}");
    }
}

#[test(busy)]
fn a_listing_says_when_keys_may_be_missing() {
    let port = Port::any();
    let mut cluster = Cluster::new(1, 1);
    cluster.add_node(&["--http", &port.addr()]);
    cluster.settle();
    let mut http = Http::to(&port.addr());
    wait_until("no sector moves", || http.get("/v1/keys").json()["gap"].is_null().then_some(()));
    cluster.nodes[0].kill();
    let page = http.get("/v1/keys").json();
    assert!(page["gap"].as_str().is_some_and(|why| why.contains("may be missing")), "{page}");
}
