//! Several managers as real processes: changing the group, takeovers, lost directories and a lost majority.

use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::secure::{complaint, gtstore, printed, text};
use crate::common::{Stop, wait_out, wait_until};
use crate::http::client::Http;
use crate::http::{addr_of, http};
use gtstore::client::{Store, StoreOptions, Target};
use gtstore_protocol::ring::KeyspaceSettings;
use gtstore_protocol::wire::client::ClientRequest;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Output;
use std::time::Duration;

/// A cluster, and further managers. Manager 0 is the cluster's own, and the only one that its nodes were given.
struct Group {
    others: Vec<Server>,
    cluster: Cluster,
}

impl Group {
    /// Starts this many candidates.
    fn beside(cluster: Cluster, candidates: usize) -> Self {
        let mut group = Self { others: Vec::new(), cluster };
        for at in 1..=candidates {
            let dir = group.cluster.path(&format!("manager-{at}"));
            group.others.push(Server::manager(&dir, &["--join", &group.addr(0)]));
            if group.cluster.admin().exists() {
                group.certify(at);
            }
            group.manager(at).start(None);
        }
        group
    }

    fn of_three(cluster: Cluster) -> Self {
        let mut group = Self::beside(cluster, 2);
        printed(group.set(0, &[0, 1, 2]));
        let other = group.addr(1);
        group.manager(0).add_args(&["--join", &other]);
        group.all_vote(0);
        group
    }

    fn certify(&mut self, at: usize) {
        let (dir, source) = (self.cluster.tls(&format!("manager-{at}")), self.cluster.tls("manager"));
        printed(gtstore(&[], &["certs", "init", text(&dir), "--from", text(&source)], ""));
        self.manager(at).add_args(&["--tls", text(&dir)]);
    }

    fn manager(&mut self, at: usize) -> &mut Server {
        if at == 0 { &mut self.cluster.manager } else { &mut self.others[at - 1] }
    }

    fn addr(&self, at: usize) -> String {
        if at == 0 { self.cluster.manager.addr() } else { self.others[at - 1].addr() }
    }

    /// Runs a command that knows only this manager.
    fn run(&self, at: usize, args: &[&str]) -> Output {
        let admin = self.cluster.admin();
        let tls = if admin.exists() { text(&admin) } else { "off" };
        gtstore(&[("GTSTORE_MANAGER", &self.addr(at)), ("GTSTORE_TLS", tls)], args, "")
    }

    /// Repeats a command until it succeeds.
    #[track_caller]
    fn insist(&self, at: usize, args: &[&str]) -> String {
        printed(wait_until(&args.join(" "), || {
            Some(self.run(at, args)).filter(|output| output.status.success())
        }))
    }

    fn set(&self, at: usize, members: &[usize]) -> Output {
        let addrs: Vec<String> = members.iter().map(|&member| self.addr(member)).collect();
        self.run(at, &["cluster", "managers", &addrs.join(",")])
    }

    /// Waits until every member votes, and returns the one that acts.
    #[track_caller]
    fn all_vote(&self, at: usize) -> usize {
        wait_until("a group in which all vote", || {
            let view: Value =
                serde_json::from_slice(&self.run(at, &["cluster", "managers", "-o", "json"]).stdout).ok()?;
            let all_vote = view["managers"].as_array()?.iter().all(|manager| manager["why"].is_null());
            (0..=self.others.len()).find(|&at| all_vote && view["acting"] == self.addr(at))
        })
    }
}

/// Goes from one manager to three, to five, and to the last of those alone, while no read or write may fail. `make`
/// and `list` are commands for something that the managers store.
fn grow_and_shrink(cluster: Cluster, make: [&str; 2], list: [&str; 2]) -> Group {
    let (mut store, stop) = (cluster.store(), Stop::default());
    let mut group = Group::beside(cluster, 4);
    std::thread::scope(|scope| {
        let _stopping = stop.guard();
        scope.spawn(|| {
            for round in (0..).take_while(|_| !stop.is_set()) {
                store.put(format!("key{round}"), "value").unwrap();
                assert!(store.get(format!("key{}", round / 2)).unwrap().value().is_some());
                wait_out(Duration::from_millis(20));
            }
        });
        printed(group.set(0, &[0, 1, 2]));
        printed(group.run(2, &[make[0], make[1], "of-three"]));
        printed(group.set(1, &[0, 1, 2, 3, 4]));
        assert_eq!(group.all_vote(0), 0);
        [0, 1].into_iter().for_each(|at| group.manager(at).kill());
        // An attempt that times out during the takeover may be applied, and then the next one is a conflict.
        wait_until("a change after the takeover", || {
            matches!(group.run(3, &[make[0], make[1], "of-five"]).status.code(), Some(0 | 6)).then_some(())
        });
        assert!(printed(group.set(2, &[4])).contains("safe to stop"));
        [2, 3, 4].into_iter().for_each(|at| group.manager(at).kill());
        group.manager(4).start(None);
        group.insist(4, &["health"]);
    });
    let listed = printed(group.run(4, &list));
    assert!(listed.contains("of-three") && listed.contains("of-five"), "{listed}");
    group
}

#[test]
fn an_open_cluster_goes_from_one_manager_to_three_to_five_and_to_another_one() {
    let mut group = grow_and_shrink(Cluster::new(2, 2), ["keyspace", "create"], ["keyspace", "list"]);
    // Its flag still names the first manager.
    group.cluster.nodes[0].kill();
    group.cluster.start_node(0);
    let last = format!("connected to the manager at {}", group.addr(4));
    group.cluster.nodes[0].process().logged.after(&last);
}

#[test]
fn a_secure_cluster_does_so_too_and_its_last_manager_signs() {
    let mut group = grow_and_shrink(Cluster::secure(2, 2), ["user", "add"], ["user", "list"]);
    assert_eq!(group.manager(0).audited("changes", "of-three")["user"], "admin");
    assert_eq!(fs::metadata(group.manager(4).dir.join("decree")).unwrap().permissions().mode() & 0o077, 0);
    for former in ["manager", "manager-1", "manager-2", "manager-3"] {
        printed(group.run(4, &["certs", "revoke", text(&group.cluster.tls(former))]));
    }
    printed(group.run(4, &["certs", "renew"]));
}

#[test(story)]
fn a_standby_takes_over_from_a_manager_that_is_paused_and_from_one_that_is_wiped() {
    let mut group = Group::of_three(Cluster::new(1, 1));
    group.manager(0).process().signal("STOP");
    group.insist(1, &["keyspace", "create", "paused"]);
    let health = String::from_utf8(group.run(1, &["health"]).stdout).unwrap();
    assert!(health.contains(&format!("the manager at {} is down", group.addr(0))), "{health}");
    group.manager(0).process().signal("CONT");
    let acting = wait_until("the old manager's return", || Some(group.all_vote(0)).filter(|&at| at != 0));
    group.manager(acting).kill();
    fs::remove_dir_all(&group.manager(acting).dir).unwrap();
    group.manager(acting).start(None);
    group.all_vote(acting);
    group.manager(0).kill();
    group.insist(acting, &["keyspace", "create", "wiped"]);
    assert!(printed(group.run(acting, &["keyspace", "list"])).contains("paused"));
}

#[test]
fn a_standby_that_was_paused_does_not_repeat_what_its_client_has_done_elsewhere() {
    let mut group = Group::of_three(Cluster::new(1, 1));
    let options = StoreOptions::new(&[1, 0].map(|at| group.addr(at)).join(","));
    let mut store = Store::open(StoreOptions { timeout_ms: 10_000, ..options }).unwrap();
    store.table(Target::Manager).unwrap();
    group.manager(1).process().signal("STOP");
    let create =
        ClientRequest::CreateKeyspace { name: "undone".to_owned(), settings: KeyspaceSettings::majority(1) };
    store.ask(Target::Manager, create).unwrap();
    store.delete_keyspace("undone").unwrap();
    group.manager(1).process().signal("CONT");
    group.insist(1, &["keyspace", "create", "later"]);
    assert!(!printed(group.run(1, &["keyspace", "list"])).contains("undone"));
}

#[test]
fn without_a_majority_keys_are_served_and_changes_are_refused_until_one_goes_on_alone() {
    let mut group = Group::of_three(Cluster::new(1, 1));
    printed(group.run(0, &["keyspace", "create", "before"]));
    group.manager(2).kill();
    group.manager(2).add_args(&["--alone"]);
    group.manager(2).start(None);
    group.manager(2).process().logged.after("--alone is refused");
    printed(group.run(0, &["keyspace", "create", "only-the-node-knows"]));
    [0, 2].into_iter().for_each(|at| group.manager(at).kill());
    printed(group.run(1, &["put", "k", "v"]));
    assert!(printed(group.run(1, &["keyspace", "list"])).contains("before"));
    let refused = group.run(1, &["keyspace", "create", "refused"]);
    assert_eq!(refused.status.code(), Some(4));
    assert!(complaint(refused).contains("only 1 of 3"));
    let health = String::from_utf8(group.run(1, &["health"]).stdout).unwrap();
    assert!(health.contains("no manager acts: 1 of 3"), "{health}");
    group.manager(1).kill();
    group.manager(2).start(None);
    group.insist(2, &["keyspace", "create", "after"]);
    let listed = printed(group.run(2, &["keyspace", "list"]));
    assert!(listed.contains("only-the-node-knows") && !listed.contains("refused"), "{listed}");
}

#[test]
fn a_backup_from_before_the_group_waits_for_that_unless_it_is_told_to_go_on_alone() {
    let cluster = Cluster::new(1, 1);
    let (dir, old_table) =
        (cluster.manager.dir.clone(), fs::read(cluster.manager.dir.join("table")).unwrap());
    let mut group = Group::of_three(cluster);
    printed(group.run(0, &["keyspace", "create", "later"]));
    (0..3).for_each(|at| group.manager(at).kill());
    fs::remove_file(dir.join("decree")).unwrap();
    fs::write(dir.join("table"), old_table).unwrap();
    group.manager(0).start(None);
    group.manager(0).process().logged.after("directory is out of date");
    assert!(complaint(group.run(0, &["keyspace", "create", "refused"])).contains("out of date"));
    group.manager(0).kill();
    group.manager(0).add_args(&["--alone"]);
    group.manager(0).start(None);
    group.insist(0, &["keyspace", "create", "after"]);
    assert!(printed(group.run(0, &["keyspace", "list"])).contains("later"));
    assert!(complaint(group.set(0, &[0, 1, 2])).contains("runs with --alone"));
}

#[test]
fn a_group_that_could_not_work_is_refused() {
    let mut group = Group::beside(Cluster::secure(0, 1), 1);
    let of_node = group.cluster.certify("node", "n1");
    group.others.push(Server::manager(
        &group.cluster.path("other"),
        &["--join", &group.addr(0), "--tls", text(&of_node)],
    ));
    group.manager(2).start(None);
    assert!(complaint(group.set(0, &[0, 1])).contains("1, 3 or 5"));
    assert!(complaint(group.set(0, &[0, 1, 1])).contains("twice"));
    assert!(complaint(group.set(0, &[0, 1, 2])).contains("lacks the name manager.gtstore.internal"));
    assert!(!group.manager(0).dir.join("decree").exists());
    let old = Group::beside(Cluster::at_old_level(0, 1), 0);
    assert!(complaint(old.set(0, &[0])).contains("gtstore cluster upgrade --finish"));
}

#[test]
fn three_empty_managers_found_one_cluster_which_becomes_secure_one_restart_at_a_time() {
    let mut group = Group::beside(Cluster::new(0, 1), 0);
    group.manager(0).kill();
    fs::remove_dir_all(&group.manager(0).dir).unwrap();
    group.others = ["b", "c"].map(|name| Server::manager(&group.cluster.path(name), &[])).into();
    let all = [0, 1, 2].map(|at| group.addr(at)).join(",");
    for at in 0..3 {
        group.manager(at).add_args(&["--managers", &all]);
        group.manager(at).start(None);
    }
    group.all_vote(2);
    printed(gtstore(&[], &["certs", "init", text(&group.cluster.tls("manager"))], ""));
    for at in 0..3 {
        group.manager(at).kill();
        group.certify(at);
        group.manager(at).start(None);
    }
    let standby = (group.all_vote(2) + 1) % 3;
    group.insist(standby, &["security", "close", "--yes"]);
    printed(group.run(standby, &["certs", "renew"]));
    let invitation = printed(group.run(standby, &["certs", "invite", "node", "n1"]));
    printed(gtstore(
        &[],
        &["certs", "join", text(&group.cluster.tls("n1")), "--at", &group.addr(standby)],
        &invitation,
    ));
    let its = group.cluster.tls(&format!("manager-{standby}"));
    assert!(complaint(group.run(standby, &["certs", "revoke", text(&its)])).contains("a manager uses"));
}

#[test]
fn the_history_passes_to_the_manager_that_takes_over() {
    let mut group = Group::of_three(Cluster::new(1, 1));
    let wait_for = |server: &mut Server, text: &str| {
        let mut web = http(server);
        wait_until(text, || web.get("/v1/history/events").text().contains(text).then_some(()));
    };
    group.insist(1, &["keyspace", "create", "carts"]);
    wait_for(group.manager(2), "keyspace carts was created");
    group.manager(0).kill();
    group.insist(1, &["keyspace", "create", "orders"]);
    let view: Value = serde_json::from_str(&group.insist(1, &["cluster", "managers", "-o", "json"])).unwrap();
    let takeover = format!("{} has taken over", view["acting"].as_str().unwrap());
    for server in group.others.iter_mut().chain(&mut group.cluster.nodes) {
        for text in ["keyspace carts was created", &takeover, "keyspace orders was created"] {
            wait_for(server, text);
        }
    }
}

/// One field of each object in a JSON array.
fn column(rows: &Value, field: &str) -> Vec<Value> {
    rows.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

#[test(timed)]
fn the_command_line_and_http_agree_on_three_managers_and_a_dead_node() {
    let mut group = Group::of_three(Cluster::mixed(2, 1));
    let login = format!("Authorization: Bearer {}\r\n", printed(group.run(0, &["token", "create", "admin"])));
    let mut ports: Vec<_> = (0..3).map(|at| addr_of(group.manager(at))).collect();
    ports.push(addr_of(&mut group.cluster.nodes[0]));
    // A client without a login that only the last manager knows of.
    let mut anonymous = Http::to(&ports[2]);
    wait_until("a put", || (anonymous.ask("PUT", "/v1/kv/k", "", b"v").status < 300).then_some(()));
    let dead = group.cluster.nodes[1].addr();
    group.cluster.nodes[1].kill();
    group.cluster.settle();
    let command = |at: usize, words: &[&str]| {
        let output = group.run(at, &[words, &["-o", "json"]].concat());
        (serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default(), output.status.code())
    };
    let get = |at: usize, path: &str| Http::to(&ports[at]).ask("GET", path, &login, b"").json();

    for at in 0..ports.len() {
        // The connection would otherwise be closed as idle.
        anonymous.get("/v1/kv/k");
        // The ports show the same state once each has the token, and all agree on the acting manager.
        let upgrade = wait_until("equal states of the upgrade, which wait for the dead node", || {
            let seen = get(at, "/v1/cluster/upgrade");
            let names_dead = seen["advice"].as_str()?.contains(&format!("{dead} does not answer"));
            (names_dead && seen == command(at % 3, &["cluster", "upgrade"]).0).then_some(seen)
        });
        let addrs = column(&upgrade["servers"], "addr");
        assert!(addrs.len() == 5 && (0..3).all(|at| addrs.contains(&group.addr(at).into())), "{upgrade}");

        let ((listed, code), served) = (command(at % 3, &["clients"]), get(at, "/v1/activity/clients"));
        assert_eq!(listed["silent"].as_array().unwrap().len(), 1, "{listed}");
        assert_eq!((&listed["silent"], code), (&served["silent"], Some(4)));
        for report in [listed, served] {
            let is_anonymous = |row: &Value| row["protocol"] == "http" && row["user"] == "(anonymous)";
            assert!(report["clients"].as_array().unwrap().iter().any(is_anonymous), "{report}");
        }
    }

    for at in 0..3 {
        anonymous.get("/v1/kv/k");
        // The command line has one row for all managers, and HTTP has a row for each.
        let lacks_one = |status: &Value| {
            let rows = status["servers"].as_array().into_iter().flatten();
            rows.filter(|row| row["clients"].is_null()).count() == 1
        };
        let has_anonymous = |status: &Value| {
            let lists = column(&status["servers"], "clients");
            lists.iter().filter_map(Value::as_array).flatten().any(|client| client["anonymous"] == true)
        };
        let is_whole = |status: &Value| lacks_one(status) && has_anonymous(status);
        wait_until("the command's status with the client, and without only the dead node", || {
            Some(command(at, &["security", "status"]).0).filter(is_whole)
        });
        wait_until("the port's status with the client, and without only the dead node", || {
            Some(get(at, "/v1/access/status")).filter(is_whole)
        });
        let question = complaint(group.run(at, &["security", "close"]));
        assert!(question.contains("127.0.0.1 (http): no login"), "{question}");
    }
}

#[test]
fn the_certificate_of_a_lost_manager_is_named_when_it_is_taken_out() {
    let mut group = Group::of_three(Cluster::secure(1, 1));
    let lost =
        printed(gtstore(&[], &["certs", "show", text(&group.cluster.tls("manager-2")), "-o", "json"], ""));
    let id = serde_json::from_str::<Value>(&lost).unwrap()[0]["id"].as_str().unwrap().to_owned();
    let user = format!("manager {}", group.addr(2));
    let is_its = |line: &str| line.contains(&id) && line.contains(&user);
    wait_until("its row", || group.insist(0, &["certs", "list"]).lines().any(is_its).then_some(()));
    group.manager(2).kill();
    let output = wait_until("the change", || Some(group.set(0, &[0])).filter(|it| it.status.success()));
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(said.contains(&format!("gtstore certs revoke {id}")), "{said}");
    assert_eq!(said.matches("gtstore certs revoke").count(), 2, "{said}");
}

#[test]
fn a_manager_is_ready_for_a_restart_of_another_once_it_votes_whatever_the_nodes_do() {
    let status = |manager: &mut Server, path| http(manager).get(path).status;
    let mut group = Group::beside(Cluster::secure(1, 1), 2);
    assert_eq!(status(group.manager(1), "/readyz/group"), 503, "a candidate does not vote");
    printed(group.set(0, &[0, 1, 2]));
    for at in 0..3 {
        wait_until("a ready manager", || (status(group.manager(at), "/readyz") == 200).then_some(()));
    }
    group.cluster.nodes[0].kill();
    wait_until("a cluster that cannot serve", || (status(group.manager(1), "/readyz") == 503).then_some(()));
    wait_until("a manager that votes", || (status(group.manager(1), "/readyz/group") == 200).then_some(()));
}
