//! Collections, formats of values, locks, channels and the Redis prompt, on a manager's page.

use super::{browser, driver::Browser, photograph};
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use crate::http::addr_of;
use crate::redis::client::Client as Redis;
use std::time::Duration;

#[test(busy)]
fn collections_are_shown_and_edited_without_losing_the_changes_of_others() {
    let Some(browser) = browser() else { return };
    let mut cluster = Cluster::new(1, 1);
    let mut redis = Redis::of(&mut cluster.nodes[0]);
    redis.ask(&(0..300).fold("HSET ann city <b>Oslo".to_owned(), |line, at| format!("{line} f{at} v{at}")));
    browser.open(&format!("http://{}/#/data/keys/ann?keyspace=redis-0", addr_of(&mut cluster.manager)));
    edits_a_hash(&browser, &mut redis);
    edits_the_other_types(&browser, &mut redis);

    redis.call(&["SET", "doc", r#"{"id":12345678901234567890}"#]).unwrap();
    open(&browser, "doc", "written");
    for (format, text) in [("JSON", "{\n  \"id\": 12345678901234567890\n}"), ("Hex", "7b 22 69")] {
        browser.press(format);
        let shown = browser.run("return document.querySelector('.editor textarea').value", &[]);
        assert!(shown.as_str().unwrap().starts_with(text), "{shown}");
    }
    browser.fill("//textarea", "ff 00");
    browser.press("Save");
    browser.wait_for(".editor .note", "2 B");

    let lock = cluster.store_in("redis-0", 0).lock("nightly", Duration::from_secs(60)).unwrap();
    open(&browser, "nightly", &format!("pid {}", std::process::id()));
    browser.wait_for(".editor .facts", &lock.fence().to_string());

    publishes_and_listens(&browser, &mut redis);
    runs_commands(&browser);
}

fn open(browser: &Browser, key: &str, shown: &str) {
    browser.run("location.hash = `#/data/keys/${arguments[0]}?keyspace=redis-0`", &[key]);
    browser.wait_for(".editor h2", key);
    browser.wait_for(".editor", shown);
}

fn press_in_row(browser: &Browser, row: usize, button: &str) {
    let row = format!(".elements tbody tr:nth-child({row})");
    browser.wait_for(&row, button);
    let script =
        "[...document.querySelectorAll(arguments[0])].find((it) => it.textContent === arguments[1]).click()";
    browser.run(script, &[&format!("{row} button"), button]);
}

fn fill(browser: &Browser, label: &str, text: &str) {
    browser.fill(&format!("//dialog//*[@aria-label='{label}' or @name='{label}']"), text);
}

fn edits_a_hash(browser: &Browser, redis: &mut Redis) {
    browser.wait_for(".collection", "Hash with 301");
    browser.press("Next");
    browser.wait_for(".pager", "Rows 51 to 100");
    photograph(browser, "hash");
    browser.fill("//input[@aria-label='Filter fields']", "CITY");
    browser.wait_for(".pager", "Rows 1 to 1. 301 searched");
    browser.wait_for(".elements tbody", "<b>Oslo");

    press_in_row(browser, 1, "Edit");
    fill(browser, "Value", "Rome");
    fill(browser, "ttl", "600");
    browser.wait_for("dialog pre", "HSETEX ann EX 600 FIELDS 1 city Rome");
    redis.ask("HSET ann city Bern");
    browser.press("Save field");
    browser.wait_for("dialog .notice", "is now “Bern”");
    browser.wait_for(".elements tbody", "Bern");
    browser.press("Save field");
    browser.wait_for(".elements tbody", "min");
    assert_eq!(redis.run("HGET ann city").text(), "Rome");

    browser.press("Set TTL");
    fill(browser, "ttl", "600\n");
    browser.wait_for(".collection", "expires");
    browser.press("Delete key");
    redis.ask("HSET ann late 1");
    browser.press("Yes, delete it");
    browser.press("Delete it all the same");
    browser.wait_for(".editor", "There is no such key");
}

fn edits_the_other_types(browser: &Browser, redis: &mut Redis) {
    browser.press("Sorted set");
    fill(browser, "Member", "bob");
    fill(browser, "score", "1.5\n");
    browser.wait_for(".elements tbody", "1.5");

    redis.ask("RPUSH queue a b a");
    open(browser, "queue", "List with 3");
    press_in_row(browser, 3, "Delete");
    browser.press("Yes, delete it");
    browser.wait_for(".collection", "List with 2");
    assert_eq!(redis.run("LINDEX queue 0").text(), "a");

    redis.ask("SADD tags red");
    open(browser, "tags", "Set with 1");
    press_in_row(browser, 1, "Edit");
    fill(browser, "Member", "blue");
    browser.press("Save member");
    browser.wait_for(".elements tbody tr:only-child", "blue");

    for line in
        ["XADD jobs 7-1 to ann", "XGROUP CREATE jobs mail 0", "XREADGROUP GROUP mail w1 STREAMS jobs >"]
    {
        redis.ask(line);
    }
    open(browser, "jobs", "to ann");
    browser.press("Groups");
    press_in_row(browser, 1, "Details");
    browser.press("Acknowledge");
    browser.press("Yes, acknowledge it");
    browser.wait_for(".collection", "No pending entries");
}

fn publishes_and_listens(browser: &Browser, redis: &mut Redis) {
    redis.ask("SUBSCRIBE news");
    browser.press("Channels");
    browser.press("Listen");
    browser.wait_for(".channels", "listening to *");
    browser.press("Publish");
    fill(browser, "Message", "<i>hello");
    browser.press("Send");
    assert_eq!(redis.receive().unwrap().items()[2].text(), "<i>hello");
    browser.wait_for(".messages", "<i>hello");
    photograph(browser, "channels");
}

fn runs_commands(browser: &Browser) {
    wait_until("the dialog's end", || browser.text("dialog.ask").is_empty().then_some(()));
    browser.type_keys("`");
    browser.press("Redis");
    for (line, answer) in [
        ("help zsc", "ZSCAN, ZSCORE"),
        ("zsco\tann bob", "\"1.5\""),
        (
            "multi\nappend doc \"\\x01\"\nmget doc no\nexec",
            "1) (integer) 3\n2) 1) \"\\xff\\x00\\x01\"\n   2) (nil)",
        ),
        ("blpop queue 0", "(error) BLPOP would block"),
        ("select 1\nkeys *", "(empty array)"),
    ] {
        browser.type_keys(&format!("{line}\n"));
        browser.wait_for(".transcript > :last-child", answer);
    }
}
