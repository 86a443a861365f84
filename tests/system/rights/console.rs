//! The routes behind the web console's login and its Access view.

use super::{Closed, bearer, hash};
use crate::common::client::Client;
use crate::common::secure::{gtstore, printed, text};
use crate::common::wait_until;
use crate::http::client::{Answer, Http, basic};
use gtstore::client::Credentials;
use gtstore_access::Digest;
use gtstore_access::admin::{AccessRequest, Change, UserEdit};
use gtstore_protocol::secret::Secret;
use gtstore_protocol::wire::client::ClientReply;
use serde_json::{Value, json};

/// `request` is a method, a target and perhaps a body.
fn ask(addr: &str, login: &str, request: &str) -> Answer {
    let words: Vec<_> = request.splitn(3, ' ').chain([""]).collect();
    Http::to(addr).ask(words[0], words[1], login, words[2].as_bytes())
}

#[track_caller]
fn ok(answer: Answer) -> Value {
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer.json()
}

#[test]
fn a_ticket_works_at_every_server_and_ends_with_its_streams_when_its_login_does() {
    let mut closed = Closed::new();
    let (token, [node, manager]) = (closed.user("ann", &["read *"]), closed.http.clone());
    let edit = UserEdit { password: Some(hash("new")), ..UserEdit::default() };
    for (login, end) in [
        (bearer(&token), None),
        (bearer(&token), Some(Change::RevokeToken(Digest::of(&Secret::new(&token)).id()))),
        (basic("ann:ann-secret"), Some(Change::SetUser { name: "ann".to_owned(), edit })),
        (basic("ann:new"), Some(Change::DropUser("ann".to_owned()))),
    ] {
        let ticket = bearer(ok(ask(&node, &login, "POST /v1/session"))["ticket"].as_str().unwrap());
        assert_eq!(ok(ask(&node, &ticket, "GET /v1/about"))["user"], "ann");
        assert_eq!(ok(ask(&manager, &ticket, "GET /v1/about"))["user"], "ann");
        assert_eq!(ask(&node, &ticket, "POST /v1/session").status, 400, "a ticket gets no other");
        let mut stream = closed.web();
        stream.send(format!("GET /v1/watch?key=k HTTP/1.1\r\n{ticket}\r\n").as_bytes());
        stream.line_with("synced");
        match end {
            Some(change) => closed.change(change),
            None => drop(ok(ask(&manager, &ticket, "DELETE /v1/session"))),
        }
        assert_eq!(ask(&node, &ticket, "GET /v1/about").json()["code"], "wrong_login");
        wait_until("the end of the stream", || stream.line().is_empty().then_some(()));
    }
}

#[test]
fn a_manager_changes_users_tokens_and_certificates_in_the_name_of_an_administrator() {
    administer_at(1);
}

#[test]
fn a_node_passes_changes_of_users_tokens_and_certificates_on_to_a_manager() {
    administer_at(0);
}

#[test]
fn a_node_passes_on_passwords_and_tickets_and_says_when_no_manager_answers() {
    let mut closed = Closed::new();
    let (token, [node, _]) = (closed.user("root", &["role admin"]), closed.http.clone());
    let password = basic("root:root-secret");
    let ticket = bearer(ok(ask(&node, &password, "POST /v1/session"))["ticket"].as_str().unwrap());
    for login in [&password, &ticket] {
        ok(ask(&node, login, "GET /v1/access/audit"));
    }
    let missing = ask(&node, &ticket, "DELETE /v1/access/users/bob");
    assert_eq!((missing.status, missing.header("X-GTStore-Code").as_deref()), (404, Some("not_found")));
    assert_eq!(ask(&node, &bearer(&closed.user("ann", &["read *"])), "GET /v1/access/users").status, 403);
    closed.cluster.manager.kill();
    assert_eq!(ask(&node, &bearer(&token), "PUT /v1/access/users/bob").status, 503);
}

/// Sends the requests about access to the node, which is server 0, or to the manager.
fn administer_at(server: usize) {
    let mut closed = Closed::new();
    let (root, [_, manager]) = (bearer(&closed.user("root", &["role admin"])), closed.http.clone());
    let addr = closed.http[server].clone();
    let admin = |request: &str| ask(&addr, &root, &request.replacen(' ', " /v1/access/", 1));
    ok(admin(r#"PUT users/ann {"read": ["carts/ann:*"], "password": "long enough"}"#));
    ok(ask(&manager, &basic("ann:long enough"), "GET /v1/about"));
    let line = closed.cluster.manager.audited("changes", "ann; read carts/ann:*");
    assert_eq!([&line["user"], &line["protocol"]], ["root", "http"]);
    ok(admin(r#"POST users/ann {"write": ["*/ann:1"], "password": null, "requests_per_s": 500}"#));
    let listed: Value = serde_json::from_str(&closed.cluster.ok(&["user", "list", "-o", "json"])).unwrap();
    assert_eq!((&ok(admin("GET users")), &listed[1]["password"]), (&listed, &json!(false)));
    let verdict = ok(admin("GET check?user=ann&key=ann:1"));
    assert_eq!([&verdict["read"]["allowed"], &verdict["write"]["allowed"]], [false, true]);

    let made = ok(admin(r#"POST tokens {"user": "ann", "expires_ms": null}"#));
    let token = bearer(made["token"].as_str().unwrap());
    assert_eq!(ask(&manager, &token, "GET /v1/access/tokens").status, 403);
    assert_eq!(ok(admin("GET tokens"))[1]["id"], made["id"]);
    ok(admin(&format!("DELETE tokens/{}", made["id"].as_str().unwrap())));
    assert_eq!(ask(&manager, &token, "GET /v1/about").status, 401);

    let (made, dir) =
        (ok(admin(r#"POST invitations {"kind": "user", "name": "ann"}"#)), closed.cluster.tls("ann"));
    printed(gtstore(&[], &["certs", "join", text(&dir)], made["invitation"].as_str().unwrap()));
    assert!(ok(admin("GET certificates")).to_string().contains(made["id"].as_str().unwrap()));
    ok(admin(&format!("DELETE certificates/{}", made["id"].as_str().unwrap())));
    assert!(!closed.cluster.run_as(&dir, &["whoami"], "").status.success());

    let long = "x".repeat(300);
    for (request, status) in [
        ("PUT users/ann", 409),
        ("DELETE users/root", 409),
        ("DELETE users/bob", 404),
        (r#"PUT users/bob {"reed": []}"#, 400),
        (r#"PUT users/bob {"read": ["carts"]}"#, 400),
        (r#"PUT users/bob {"password": "short"}"#, 400),
        (&format!("PUT users/{long}"), 400),
        (&format!("DELETE tokens/{long}"), 400),
        (&format!("GET audit?text={long}"), 400),
        (&format!(r#"PUT audited {{"keyspaces": ["{long}"]}}"#), 400),
        (&format!(r#"POST invitations {{"kind": "node", "name": "{long}"}}"#), 400),
        (r#"POST invitations {"kind": "nodes", "count": 999}"#, 400),
        (r#"POST invitations {"kind": "nodes", "count": 2}"#, 200),
        ("GET open", 405),
        ("POST renew", 200),
        ("DELETE users/ann", 200),
        ("POST open", 200),
        (r#"POST close {"allow_plain": true, "force": true}"#, 200),
    ] {
        assert_eq!(admin(request).status, status, "{request}");
    }
}

#[test]
fn a_manager_but_no_node_may_search_the_audit_and_list_the_clients_of_all_servers() {
    let mut closed = Closed::new();
    let (root, [node, manager]) = (bearer(&closed.user("root", &["role admin"])), closed.http.clone());
    let get = |path: &str| ok(ask(&manager, &root, &format!("GET /v1/access/{path}")));
    ok(ask(&manager, &root, r#"PUT /v1/access/audited {"keyspaces": ["default"]}"#));
    wait_until("the node's confirmation", || {
        (get("status")["servers"][1]["confirmed"] == true).then_some(())
    });
    let mut http = Http::to(&node);
    (0..250).for_each(|at| drop(http.ask("GET", &format!("/v1/kv/k{at}"), &root, b"")));
    closed.cluster.nodes[0].audited("keys", "k249");
    let first = get("audit?trail=keys&user=root&within_ms=3600000");
    let second = get(&format!("audit?trail=keys&before={}", first["next"].as_str().unwrap()));
    let entries = [&first, &second].into_iter().flat_map(|page| page["entries"].as_array().unwrap());
    let wanted = (0..250).rev().map(|at| format!("read default/k{at}"));
    assert!(entries.map(|entry| entry["detail"].clone()).eq(wanted) && second["next"].is_null());
    assert_eq!(get("audit?trail=keys&text=k249")["entries"].as_array().unwrap().len(), 1);
    assert_eq!(get("audit?trail=keys&user=roo")["entries"], json!([]));
    assert_eq!(closed.cluster.manager.audited("cluster", "trail of keys")["user"], "root");
    assert_eq!(get("status")["servers"][1]["clients"][0]["plain"], true);

    let of_node = Credentials::from_dir(closed.cluster.tls("node-0")).unwrap();
    let mut client = Client::with(&closed.cluster.manager.addr(), of_node);
    for request in [AccessRequest::Clients, AccessRequest::Audit(Default::default())] {
        let reply = client.ask(&request.message()).unwrap();
        assert!(matches!(reply, ClientReply::Error(text) if text.contains("role admin")));
    }
    closed.cluster.nodes[0].process().signal("KILL");
    assert_eq!(get("audit")["missing"][0]["node"], 1);
}
