//! An operator's work with the page alone.

use super::{HURRY, browser, number, photograph};
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use crate::http::{addr_of, http};

#[test(busy)]
fn a_newcomer_replaces_a_dead_node_from_the_overview() {
    let Some(browser) = browser() else { return };
    browser.run_first(HURRY);
    let mut cluster = Cluster::new(3, 3);
    cluster.store().put("k", "kept").unwrap();
    let dead = number(&cluster, &cluster.nodes[2]);
    cluster.nodes.pop().unwrap().kill();
    browser.open(&format!("http://{}/", addr_of(&mut cluster.nodes[0])));
    browser.press(&format!("Replace node {dead}…"));
    browser.wait_for(".ask .notice", "start the node again instead. It has been down for ");
    browser.wait_for("pre.start", &format!("gtstore-storage --manual --manager {}", cluster.manager.addr()));
    cluster.add_node_in(&cluster.path("new"), &["--manual"]);
    browser.wait_for(".ask", "Node 4 is ready to join");
    browser.press("Show the plan");
    browser.wait_for(".confirm", &format!("gtstore cluster replace {dead} 4 --apply"));
    browser.wait_for(".plan", "64 copies of sectors move");
    browser.wait_for(".plan", "more bytes may be sent than it held");
    assert_eq!(browser.run("return document.querySelector('.confirm .main').disabled", &[]), true);
    photograph(&browser, "replace");
    browser.type_keys(&format!("node {dead}\n"));
    browser.wait_for("#grade", "Healthy");
    assert_eq!(http(&mut cluster.nodes[2]).get("/v1/kv/k?r=3").text(), "kept");
}

#[test(busy)]
fn only_the_plan_that_was_seen_is_applied_and_an_upgrade_is_finished() {
    let Some(browser) = browser() else { return };
    browser.run_first(HURRY);
    let mut cluster = Cluster::at_old_level(2, 1);
    let mut other = http(&mut cluster.manager);
    browser.open(&format!("http://{}/#/cluster/nodes/2", addr_of(&mut cluster.manager)));
    browser.press("Drain");
    browser.wait_for(".plan", "Node 2 leaves");
    browser.press("Cancel");
    wait_until("nothing staged", || {
        other.get("/v1/cluster/plan").json()["staged"][0].is_null().then_some(())
    });

    browser.press("Weight");
    browser.fill("//dialog//input[@type='number']", "300\n");
    browser.wait_for(".plan", "75.0");
    assert_eq!(other.ask("POST", "/v1/cluster/plan?change=weight&node=1&weight=300", "", b"").status, 200);
    browser.press("Apply the plan");
    browser.wait_for(".plan", "The plan has changed meanwhile");
    browser.press("Apply the plan");
    browser.wait_for(".machines", "weight 300");

    for text in ["Finish", "Finish the upgrade"] {
        browser.press(text);
    }
    browser.wait_for(".view", "none under way");
    assert!(!browser.text(".view").contains("level"), "{}", browser.text(".view"));
    browser.press("Network");
    browser.wait_for(".matrix", "ms");
}
