//! The social network of `tools/example/`, over real processes. `browser::social` has its pages.

mod crowd;

use crate::common::cluster::Cluster;
use crate::common::process::{Port, Process};
use crate::common::secure::{gtstore, printed, text};
use crate::common::wait_until;
use gtstore::client::{Op, Store, Transaction};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::Barrier;

const PROGRAM: &str = env!("CARGO_BIN_EXE_gtstore-social");

/// The running program.
pub struct Social {
    pub process: Process,
    pub port: Port,
}

impl Social {
    pub fn start(cluster: &Cluster, args: &[&str]) -> Self {
        let social = Self::launch(cluster, args);
        social.process.said.after("listening on ");
        social
    }

    fn launch(cluster: &Cluster, args: &[&str]) -> Self {
        Self::launch_at(cluster, Port::any(), args)
    }

    /// Kills it, and starts it again at the same address.
    pub fn crash(self, cluster: &Cluster) -> Self {
        drop(self.process);
        let social = Self::launch_at(cluster, self.port, &[]);
        social.process.said.after("listening on ");
        social
    }

    fn launch_at(cluster: &Cluster, port: Port, args: &[&str]) -> Self {
        let places = ["--manager", &cluster.manager.addr(), "--listen", &port.addr()];
        Self { process: Process::start(PROGRAM, &[&places, args].concat()), port }
    }

    /// The status and JSON of the response to a request with this line and these headers.
    fn exchange(&self, head: &str, body: &str) -> io::Result<(u16, Value)> {
        let mut stream = TcpStream::connect(self.port.addr())?;
        let request = format!("{head}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(request.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok((head[9..12].parse().unwrap(), serde_json::from_str(body).unwrap_or_default()))
    }

    /// A GET if `body` is null, and otherwise a POST.
    fn send(&self, path: &str, body: &Value) -> (u16, Value) {
        let (method, body) = if body.is_null() { ("GET", String::new()) } else { ("POST", body.to_string()) };
        let head = format!("{method} {path} HTTP/1.1\r\nHost: localhost:1\r\nContent-Type: application/json");
        self.exchange(&head, &body).unwrap()
    }

    /// Sends a request again while the response says to.
    fn until_decided(&self, path: &str, body: &Value) -> (u16, Value) {
        wait_until(path, || Some(self.send(path, body)).filter(|response| response.0 != 503))
    }

    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        let (status, reply) = self.until_decided(path, &Value::Null);
        assert_eq!(status, 200, "{path}: {reply}");
        reply
    }

    fn sign_up(&self, user: &str, name: &str) -> u16 {
        self.until_decided("/addUser", &json!({ "userId": user, "userName": name })).0
    }

    fn post(&self, user: &str, post: &str, text: &str) -> u16 {
        self.until_decided("/addPost", &json!({ "userId": user, "postId": post, "postContent": text })).0
    }

    fn delete_post(&self, user: &str, post: &str) -> u16 {
        self.until_decided("/deletePost", &json!({ "userId": user, "postId": post })).0
    }

    fn follow(&self, user: &str, other: &str) -> u16 {
        self.until_decided("/follow", &json!({ "userId": user, "otherId": other })).0
    }

    fn delete_user(&self, user: &str) -> u16 {
        self.until_decided("/deleteUser", &json!({ "id": user })).0
    }

    /// One field of each user or post that a GET lists.
    fn column(&self, path: &str, field: &str) -> Vec<String> {
        let reply = self.get(path);
        let rows = reply.get("users").unwrap_or(&reply["posts"]).as_array().unwrap();
        rows.iter().map(|row| row[field].as_str().unwrap().to_owned()).collect()
    }
}

/// What the sharded prompt prints for these lines, after its greeting.
pub fn prompt(cluster: &Cluster, lines: &str) -> String {
    let env = [("GTSTORE_MANAGER", &*cluster.manager.addr())];
    let output = printed(gtstore(&env, &["shell", "--words", "sharded"], lines));
    output.trim_start_matches("Type 'help' for a list of commands.").trim().to_owned()
}

/// Every key of the network's keyspace with its value.
fn contents(store: &mut Store) -> BTreeMap<String, String> {
    let keys: Vec<_> = store.keys("").unwrap().map(|listed| listed.unwrap().key).collect();
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let pairs = keys.iter().zip(store.get_many(&keys));
    pairs.filter_map(|(key, entry)| Some((text(key), text(entry.unwrap().value()?)))).collect()
}

#[test]
fn the_example_uses_only_the_client_library() {
    let mut uses = 0;
    for path in std::fs::read_dir("tools/example").unwrap().map(|entry| entry.unwrap().path()) {
        if path.extension().is_none_or(|extension| extension != "rs") {
            continue;
        }
        let source = std::fs::read_to_string(&path).unwrap();
        assert!(!source.contains("#[path") && !source.contains("gtstore as "), "{}", path.display());
        for rest in source.split("gtstore::").skip(1) {
            assert!(rest.starts_with("client"), "{}: gtstore::{rest:.30}", path.display());
            uses += 1;
        }
    }
    assert!(uses > 0);
}

#[test]
fn the_prompt_and_the_application_see_each_others_changes() {
    let cluster = Cluster::new(4, 3);
    prompt(&cluster, "put user_13 Ann Lee\nput post_59 it's cold user_13\nput post_1 still cold user_13\n");
    let social = Social::start(&cluster, &["--seed"]);
    assert_eq!(social.column("/getAllUsers", "userName"), ["Ann Lee"], "no samples among real users");
    assert_eq!(social.column("/allUserPosts?userId=user_13", "postContent"), ["it's cold", "still cold"]);
    assert_eq!(social.sign_up("user_14", " ann  LEE"), 409);

    assert_eq!(social.sign_up("user_14", "Bob"), 200);
    assert_eq!(social.post("user_14", "post_2", "wear a hat"), 200);
    assert_eq!(social.delete_post("user_13", "post_59"), 200);
    assert_eq!((social.follow("user_14", "user_13"), social.follow("user_13", "user_14")), (200, 200));
    assert_eq!(
        prompt(&cluster, "multiget all_users user_13_posts user_14_posts post_2\n"),
        "Got values: user_13,user_14, post_1, post_2, wear a hat"
    );
    assert_eq!(social.column("/timeline?userId=user_14", "postId"), ["post_2", "post_1"]);

    let shown = &social.get("/allUserPosts?userId=user_14")["posts"][0];
    let env = [("GTSTORE_MANAGER", &*cluster.manager.addr())];
    let owners = printed(gtstore(&env, &["owners", "post_2", "-k", "sharded", "-o", "json"], ""));
    let owners: Value = serde_json::from_str(&owners).unwrap();
    let nodes: Value = owners["owners"].as_array().unwrap().iter().map(|owner| owner["id"].clone()).collect();
    assert_eq!((&shown["shard"], &shown["nodes"]), (&owners["sector"], &nodes));

    prompt(&cluster, "delete post_2\ngdprdelete user_13\n");
    assert_eq!(social.column("/timeline?userId=user_14", "postId"), [""; 0]);
    assert_eq!(social.post("user_13", "post_3", "too late"), 404);
    assert_eq!(social.sign_up("user_15", "Ann Lee"), 200, "the name is free again");
    let left = format!("{:?}", contents(&mut cluster.store_in("sharded", 0)));
    assert!(!left.contains("user_13") && !left.contains("post_"), "{left}");
}

#[test]
fn a_page_that_waits_hears_of_a_post() {
    let cluster = Cluster::new(1, 1);
    let social = Social::start(&cluster, &[]);
    assert_eq!(social.sign_up("user_1", "Ann"), 200);
    let count = |known: u64| social.get(&format!("/changes?count={known}"))["count"].as_u64().unwrap();
    let before = count(0);
    assert_eq!(social.post("user_1", "post_1", "news"), 200);
    assert!(before > 0 && count(before) > before);
}

#[test]
fn both_delete_a_user_who_does_not_fit_in_one_transaction() {
    let cluster = Cluster::new(1, 1);
    let social = Social::start(&cluster, &[]);
    let mut store = cluster.store_in("sharded", 0);
    let list = |kind: &str| (100..230).map(|number| format!("{kind}_{number},")).collect::<String>();
    for by_prompt in [false, true] {
        let mut pairs = vec![("user_1_posts".to_owned(), list("post"))];
        for side in ["follows", "followers"] {
            pairs.push((format!("user_1_{side}"), list("user")));
            pairs.extend((100..230).map(|number| (format!("user_{number}_{side}"), "user_1,".to_owned())));
        }
        pairs.extend((100..230).map(|number| (format!("post_{number}"), "text".to_owned())));
        pairs.extend((100..230).map(|number| (format!("post_{number}_author"), "user_1".to_owned())));
        assert!(store.put_many(pairs).iter().all(Result::is_ok));
        assert_eq!(social.sign_up("user_1", "Ann"), 200);
        if by_prompt {
            assert_eq!(prompt(&cluster, "gdprdelete user_1\n"), "Success");
        } else {
            assert_eq!(social.delete_user("user_1"), 204);
        }
        let mut left = contents(&mut store);
        left.retain(|key, value| !value.is_empty() || key.starts_with("user_1_"));
        assert_eq!(left, BTreeMap::new(), "by the prompt: {by_prompt}");
    }
}

#[test]
fn a_repeated_request_changes_nothing_and_a_wrong_one_is_refused() {
    let cluster = Cluster::new(1, 1);
    let social = Social::start(&cluster, &["--http-host", "social.test"]);
    for _ in 0..2 {
        assert_eq!((social.sign_up("user_1", "Ann"), social.sign_up("user_2", "Bob")), (200, 200));
        assert_eq!((social.post("user_1", "post_1", "once"), social.follow("user_2", "user_1")), (200, 200));
        assert_eq!((social.delete_post("user_1", "post_9"), social.delete_user("user_9")), (200, 204));
    }
    assert_eq!(social.column("/timeline?userId=user_2", "postId"), ["post_1"]);
    let mut store = cluster.store_in("sharded", 0);
    let before = contents(&mut store);

    assert_eq!(social.sign_up("user_1", "Cat"), 409);
    assert_eq!(
        (social.post("user_1", "post_1", "twice"), social.post("user_2", "post_1", "once")),
        (409, 409)
    );
    assert_eq!(social.delete_post("user_2", "post_1"), 409);
    assert_eq!((social.follow("user_1", "user_1"), social.follow("user_1", "user_9")), (400, 404));
    for id in ["all_users", "user_1_posts", "user_", "user_3,user_4", "post_3"] {
        assert_eq!((social.sign_up(id, "Cat"), social.delete_user(id)), (400, 400), "{id}");
    }
    for text in ["", " \n", "\u{1b}[2J", &"é".repeat(501), &"a".repeat(100_000)] {
        assert_eq!((social.sign_up("user_3", text), social.post("user_1", "post_3", text)), (400, 400));
    }
    assert_eq!(social.send("/addUser", &json!([1])).0, 400);
    assert_eq!(social.send("/eraseUser", &json!({ "userId": "user_9", "erasureId": "erasure_1" })).0, 404);
    assert_eq!(social.send("/erasure?erasureId=erasure_1", &Value::Null).0, 404);

    // What a form on another site can send, and what a site sends whose name points here.
    let status = |head: &str| social.exchange(head, r#"{"id":"user_1"}"#).unwrap().0;
    assert_eq!(status("POST /deleteUser HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/plain"), 403);
    assert_eq!(status("OPTIONS /deleteUser HTTP/1.1\r\nHost: localhost"), 403);
    assert_eq!(status("GET /deleteUser?id=user_1 HTTP/1.1\r\nHost: localhost"), 404);
    for (host, expected) in [("other.test", 403), ("social.test:80", 200), ("[::1]:3000", 200)] {
        assert_eq!(status(&format!("GET /getAllUsers HTTP/1.1\r\nHost: {host}")), expected, "{host}");
    }
    assert_eq!(contents(&mut store), before);

    let erase =
        |user| social.until_decided("/eraseUser", &json!({ "userId": user, "erasureId": "erasure_1" })).0;
    assert_eq!(["user_1", "user_1", "user_2"].map(erase), [200, 200, 409]);
    assert_eq!(social.column("/getAllUsers", "userName"), ["Bob"]);
}

#[test]
fn sign_ups_that_arrive_together_share_a_transaction_but_no_name_or_id() {
    let cluster = Cluster::new(1, 1);
    let social = &Social::start(&cluster, &[]);
    // Of each four, two want one name and two want one id.
    let wishes = (0..100).map(|number| match number % 4 {
        0 => (format!("user_{number}"), format!("Twin {number}")),
        1 => (format!("user_{number}"), format!("TWIN {}", number - 1)),
        _ => (format!("user_{}", number / 2 * 2), format!("Single {number}")),
    });
    let (wishes, start): (Vec<_>, _) = (wishes.collect(), &Barrier::new(100));
    let statuses: Vec<_> = std::thread::scope(|scope| {
        let threads = wishes.iter().map(|(user, name)| {
            scope.spawn(move || {
                start.wait();
                social.sign_up(user, name)
            })
        });
        threads.collect::<Vec<_>>().into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    assert!(statuses.chunks(2).all(|pair| matches!(pair, [200, 409] | [409, 200])), "{statuses:?}");

    let granted = wishes.into_iter().zip(statuses).filter(|&(_, status)| status == 200);
    let granted: BTreeMap<_, _> = granted.map(|(wish, _)| wish).collect();
    let mut store = cluster.store_in("sharded", 0);
    let mut stored = contents(&mut store);
    assert_eq!(stored.remove("all_users").unwrap().split_terminator(',').count(), 50);
    assert_eq!(stored, granted);
    let reads = granted.keys().map(Op::get).fold(Transaction::new(), Transaction::then);
    let versions: BTreeSet<_> = store.commit(reads).unwrap().ops.iter().map(|read| read.version).collect();
    assert!(versions.len() < granted.len(), "each sign-up had a transaction of its own");
}

#[test]
fn ids_that_are_being_erased_are_not_given_out() {
    let cluster = Cluster::new(1, 1);
    let social = Social::start(&cluster, &[]);
    // No erasure ends while a node has such a directory.
    std::fs::create_dir(cluster.nodes[0].dir.join("copied-1")).unwrap();
    assert_eq!([social.sign_up("user_1", "Ann"), social.sign_up("user_2", "Bob")], [200, 200]);
    assert_eq!(social.post("user_1", "post_1", "mine"), 200);
    let erasure = json!({ "userId": "user_1", "erasureId": "erasure_1" });
    assert_eq!(social.until_decided("/eraseUser", &erasure).0, 200);
    assert_eq!([social.sign_up("user_1", "Cy"), social.post("user_2", "post_1", "lost")], [409, 409]);
    assert_eq!([social.sign_up("user_11", "Ann"), social.post("user_2", "post_11", "kept")], [200, 200]);
}

#[test]
fn it_waits_for_its_cluster_outlives_the_manager_and_stops_when_told() {
    let mut cluster = Cluster::new(0, 1);
    cluster.manager.kill();
    let (mut social, mut impatient) = (Social::launch(&cluster, &["--seed"]), Social::launch(&cluster, &[]));
    impatient.process.logged.after("waiting for the cluster");
    impatient.process.signal("TERM");
    assert!(impatient.process.wait().success());
    cluster.start_all();
    social.process.logged.after("too few storage nodes");
    cluster.add_node(&[]);
    social.process.said.after("listening on ");

    let again = Social::start(&cluster, &["--seed"]);
    cluster.manager.kill();
    assert_eq!(again.column("/timeline?userId=user_1", "postId").len(), 6, "the samples are added once");
    social.get("/healthz");
    cluster.nodes[0].kill();
    assert_eq!(social.send("/healthz", &Value::Null).0, 503);
    social.process.signal("TERM");
    assert!(social.process.wait().success());
}

#[test]
fn it_logs_in_to_a_secure_cluster_and_ends_without_a_login() {
    let cluster = Cluster::secure(1, 1);
    let mut stranger = Social::launch(&cluster, &[]);
    assert_eq!(stranger.process.wait().code(), Some(1));
    let social = Social::start(&cluster, &["--tls", text(&cluster.admin())]);
    assert_eq!(social.sign_up("user_1", "Ann"), 200);
}
