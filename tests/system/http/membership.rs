//! Changes of the cluster over HTTP: their safeguards, and their audit.

use super::client::Http;
use super::{http, status};
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use crate::rights::Closed;

#[test]
fn an_eviction_needs_a_silent_node_the_reviewed_epoch_and_consent_to_its_losses() {
    let mut cluster = Cluster::new(3, 1);
    let all = cluster.settle().nodes;
    let row = all.iter().find(|row| row.addr == cluster.nodes[2].addr()).unwrap();
    let mut web = http(&mut cluster.nodes[0]);
    let mut ask = |method: &str, path: &str| web.ask(method, &format!("/v1/cluster/{path}"), "", b"");
    let replace = format!("plan?change=replace&node={}", row.node);
    assert!(ask("POST", &replace).text().contains("is up: it answers"));

    cluster.nodes[2].process().signal("STOP");
    assert!(ask("GET", "upgrade").text().contains("has not answered within"));
    cluster.nodes[2].kill();
    let plan = wait_until("the plan", || Some(ask("POST", &replace)).filter(|it| it.status == 200)).json();
    let [epoch, lose] = ["epoch", "lose"].map(|field| plan[field].as_u64().unwrap());
    assert_eq!(lose, u64::from(row.sectors.0));
    for (query, code) in [
        (format!("epoch={}&lose={lose}", epoch - 1), "plan_changed"),
        (format!("epoch={epoch}"), "would_lose_keys"),
        (format!("epoch={epoch}&lose={}", lose - 1), "would_lose_keys"),
    ] {
        assert_eq!(status(&ask("POST", &format!("apply?{query}"))), (409, code.to_owned()));
    }
    assert_eq!(ask("POST", &format!("apply?epoch={epoch}&lose={lose}")).json()["applied"], true);
}

#[test]
fn a_change_needs_the_role_and_is_audited_under_its_user() {
    let mut closed = Closed::new();
    let (ann, bob) = (closed.user("ann", &["role cluster"]), closed.user("bob", &["read *"]));
    for (addr, server) in closed.http.iter().zip([&closed.cluster.nodes[0], &closed.cluster.manager]) {
        let ask = |token: &str, method: &str, path: &str| {
            let login = format!("Authorization: Bearer {token}\r\n");
            Http::to(addr).ask(method, &format!("/v1/cluster/{path}"), &login, b"")
        };
        wait_until("the upgrade's state", || {
            (ask(&bob, "GET", "upgrade").json()["step"] == "done").then_some(())
        });
        let weight = addr.rsplit(':').next().unwrap();
        let weigh = format!("plan?change=weight&node=1&weight={weight}");
        assert_eq!([&bob, &ann].map(|token| ask(token, "POST", &weigh).status), [403, 200]);
        assert_eq!(server.audited("cluster", &format!("weighs {weight}"))["user"], "ann");
    }
}
