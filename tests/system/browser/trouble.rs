//! A partition, a dead node and the loss of the page's own server, as every view shows them.

use super::{HURRY, SCREENS, browser, driver::Browser, number, photograph};
use crate::common::cluster::Cluster;
use crate::common::process::Port;
use crate::common::wait_until;
use crate::http::addr_of;
use gtstore_protocol::ring::Durability;

/// Whether a part of the selector's element is seen only by scrolling it.
const CLIPPED: &str = "const it = document.querySelector(arguments[0]);\
    return it.scrollWidth > it.clientWidth || it.scrollHeight > it.clientHeight";

#[test]
fn every_view_tells_of_a_partition_and_of_a_dead_node() {
    let Some(browser) = browser() else { return };
    browser.run_first(HURRY);
    let port = Port::any();
    let mut cluster = Cluster::with_node_args(3, 3, &["--allow-fault-injection"]);
    cluster.add_node(&["--allow-fault-injection", "--http", &port.addr()]);
    cluster.settle();
    cluster.create_strong("accounts", Durability::Os);
    let last = number(&cluster, &cluster.nodes[3]);
    // The manager hears all nodes in a partition.
    let page = format!("http://{}/", addr_of(&mut cluster.manager));
    shows_a_partition(&browser, &page);

    let first = browser.window();
    browser.open_beside(&format!("http://{}/#/cluster/nodes", port.addr()));
    browser.wait_for("tbody", "MiB");
    cluster.nodes[3].kill();
    browser.wait_for("#contact", &format!("Node {last} does not answer."));
    browser.wait_for("title", "No contact");
    let other = addr_of(&mut cluster.nodes[0]);
    browser.wait_for(&format!("#contact a[href='http://{other}/#/cluster/nodes']"), &other);
    photograph(&browser, "no-contact");

    let second = browser.window();
    browser.lead(&first);
    shows_a_dead_node(&browser, &page, last);
    cluster.start_node(3);
    browser.wait_for("title", "Healthy");
    browser.lead(&second);
    wait_until("contact", || (!browser.text("#contact").contains("does not answer")).then_some(()));
}

fn shows_a_partition(browser: &Browser, page: &str) {
    browser.open(&format!("{page}#/cluster/faults"));
    for text in ["Node 1", "Node 2", "Cut them off", "Yes, cut them off"] {
        browser.press(text);
    }
    browser.wait_for("tbody tr", "nodes 3 and 4");
    let verdict = "split into {1, 2} and {3, 4}: each side refuses the strong keys of keyspace accounts";
    shows_everywhere(browser, page, ("Unavailable", verdict), (1, "partitioned"));
    browser.open(&format!("{page}#/data"));
    browser.wait_for("tbody", "keys refused");
    browser.open(&format!("{page}#/cluster/network"));
    browser.wait_for(".sides", "Nodes 3 and 4");
    let unheard = "return document.querySelectorAll('.matrix td.bad').length";
    wait_until("eight lost links", || (browser.run(unheard, &[]) == 8).then_some(()));
    browser.open(&format!("{page}#/events?level=bad"));
    browser.wait_for(".view", "The cluster is partitioned and unavailable");
    browser.press("Cluster");
    browser.press("Faults");
    browser.press("Heal everything");
    browser.wait_for("#grade", "Healthy");
}

fn shows_a_dead_node(browser: &Browser, page: &str, node: u32) {
    let verdict = format!("Node {node} is down: all keys are served; 48 sectors have 2 of 3 copies.");
    browser.resize(SCREENS[2].1, SCREENS[2].2);
    shows_everywhere(browser, page, ("Degraded", &verdict), (node, "down"));
    browser.open(&format!("{page}#/data/keyspaces"));
    browser.wait_for(".view", &format!("estimates: no answer from node {node}."));
    browser.wait_for("td[data-head='Keys']", "≈ 0");
    browser.open(&format!("{page}#/cluster/ring"));
    browser.wait_for(".copies", "48 sectors have 2 of 3 copies");
    assert_eq!(browser.run(CLIPPED, &[".ring .table"]), false);
    browser.open(&format!("{page}#/"));
    browser.wait_for(".findings", "is down");
    assert_eq!(browser.run(CLIPPED, &[".findings"]), false);
    let has_sign = "const shape = document.querySelector('#icon-warn path').getAttribute('d');\
                    return decodeURIComponent(document.getElementById('favicon').href).includes(shape)";
    wait_until("the warning as the icon", || (browser.run(has_sign, &[]) == true).then_some(()));
}

/// Each view has the verdict, and each page that shows a node has the same state for it.
fn shows_everywhere(
    browser: &Browser,
    page: &str,
    (grade, verdict): (&str, &str),
    (node, state): (u32, &str),
) {
    browser.open(&format!("{page}#/"));
    browser.wait_for(".verdict .effect", verdict);
    browser.wait_for(&format!(".nodes a[href='#/cluster/nodes/{node}']"), state);
    photograph(browser, &format!("overview-{state}"));
    for name in ["Nodes", "Network", "Ring", "Faults", "Keyspaces", "Metrics", "Events"] {
        let path = name.to_lowercase();
        browser.open(&format!("{page}#/{path}"));
        browser.wait_for("title", &format!("{grade} · {name}"));
        browser.wait_for("#trouble", verdict);
        if browser.text("h1") == "Cluster" {
            browser.wait_for(&format!("tbody tr:nth-child({node}) .state"), state);
            photograph(browser, &format!("{path}-{state}"));
        }
    }
}
