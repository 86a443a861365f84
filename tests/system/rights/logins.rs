//! Passwords, tokens and certificates at each door, and the end of their sessions.

use super::{Closed, bearer, hash};
use crate::common::client::Client;
use crate::common::gate::stopwatch;
use crate::common::installed;
use crate::common::secure::{printed, text};
use crate::http::client::basic;
use crate::redis::client::{Client as Redis, encode};
use gtstore::client::Credentials;
use gtstore_access::admin::{Change, UserEdit};
use gtstore_net::limits::STRANGER_TIMEOUT;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest};
use std::process::Command;
use std::time::Duration;

fn with_password(closed: &Closed, user: &str, password: &str) -> Client {
    Client::with(
        &closed.cluster.nodes[0].addr(),
        Credentials::default().with_password(user, password).allow_plain(),
    )
}

#[test(story)]
fn a_password_lets_in_at_every_door_until_it_is_changed_and_is_written_nowhere() {
    let mut closed = Closed::new();
    closed.user("ann", &["read *", "write *"]);
    let watcher = closed.user("watcher", &["read *"]);
    let mut monitor = closed.redis(&watcher);
    assert_eq!(monitor.ask("MONITOR"), "OK");

    let wrong = with_password(&closed, "ann", "wrong-secret").ask(&ClientRequest::Status).unwrap_err();
    let unknown = with_password(&closed, "typed-secret", "x").ask(&ClientRequest::Status).unwrap_err();
    assert!(wrong.contains("is wrong") && wrong == unknown, "{wrong}; {unknown}");
    let mut native = with_password(&closed, "ann", "ann-secret");
    assert!(matches!(native.ask(&ClientRequest::Status), Ok(ClientReply::Status(_))));

    let mut redis = Redis::connect(&closed.redis).unwrap();
    let lines = [
        "GET k",
        "HELLO 3",
        "AUTH ann wrong-secret",
        "HELLO 2 AUTH ann ann-secret",
        "AUTH ann x",
        "ACL WHOAMI",
    ];
    redis.send(&lines.map(|line| encode(&line.split(' ').collect::<Vec<_>>())).concat()).unwrap();
    for wanted in ["-NOAUTH", "-NOAUTH", "-WRONGPASS", "[\"server\"", "-WRONGPASS", "\"ann\""] {
        let reply = redis.receive().unwrap().to_string();
        assert!(reply.starts_with(wanted), "{reply} instead of {wanted}");
    }
    assert_eq!([redis.ask("RESET"), redis.ask("PING")], ["RESET", "-NOAUTH Authentication required."]);
    assert_eq!([redis.ask("AUTH ann ann-secret"), redis.ask("ECHO last")], ["OK", "\"last\""]);

    let mut http = closed.web();
    let asked = http.get("/v1/about");
    assert!(asked.status == 401 && asked.head.contains("WWW-Authenticate: Basic"), "{asked:?}");
    // The first request may bring more than a stranger is allowed to send.
    assert_eq!(closed.web().ask("PUT", "/v1/kv/k", &basic("ann:ann-secret"), &[0; 200_000]).status, 200);
    assert_eq!(closed.web().ask("PUT", "/v1/kv/k", &basic("ann:wrong-secret"), &[0; 20_000]).status, 401);
    assert_eq!(http.ask("GET", "/v1/about", &basic("ann:ann-secret"), b"").json()["user"], "ann");

    let edit = UserEdit { password: Some(hash("new-secret")), ..UserEdit::default() };
    closed.change(Change::SetUser { name: "ann".to_owned(), edit });
    assert!(native.next().is_err() && redis.receive().is_err() && http.is_closed());

    let mut written = Vec::new();
    while !written.last().is_some_and(|line: &String| line.contains("last")) {
        written.push(monitor.receive().unwrap().to_string());
    }
    let node = &mut closed.cluster.nodes[0];
    assert_eq!(node.audited("refusals", "is wrong")["user"], "ann");
    node.audited("refusals", "\"session\"");
    written.push(std::fs::read_to_string(node.dir.join("audit/refusals.jsonl")).unwrap());
    written.extend(node.process().logged.with(""));
    assert!(written.iter().all(|text| !text.contains("-secret") && !text.contains(&watcher)), "{written:?}");
}

#[test]
fn each_request_on_a_proxys_connection_has_only_its_own_login() {
    let mut closed = Closed::new();
    let (ann, bob) = (closed.user("ann", &["write *"]), closed.user("bob", &["read *"]));
    let mut http = closed.web();
    for (login, status) in [
        (basic("ann:ann-secret"), 200),
        (String::new(), 401),
        (bearer(&ann), 200),
        (bearer(&bob), 403),
        (basic(format!("anybody:{ann}")), 200),
        (basic("ann:bob-secret"), 401),
        (basic("ann:bob-secret"), 401),
        (bearer(&ann), 200),
        ("Authorization: Digest x\r\n".to_owned(), 401),
    ] {
        assert_eq!(http.ask("PUT", "/v1/kv/k", &login, b"v").status, status, "{login}");
    }
}

#[test(timed)]
fn the_sessions_of_a_dropped_user_end_within_a_second_even_if_they_only_listen() {
    let mut closed = Closed::new();
    let (ann, bob) = (closed.user("ann", &["read *", "write *"]), closed.user("bob", &["read *"]));
    let (mut native, mut events) = (closed.native(&ann), closed.web());
    let [mut monitor, mut popping, mut other] = [&ann, &ann, &bob].map(|token| closed.redis(token));
    native.ask(&ClientRequest::Status).unwrap();
    assert_eq!(events.ask("GET", "/v1/events", &bearer(&ann), b"").status, 200);
    popping.send(&encode(&["BLPOP", "list", "0"])).unwrap();
    assert_eq!(monitor.ask("MONITOR"), "OK");

    closed.change(Change::DropUser("ann".to_owned()));
    let dropped = stopwatch();
    assert_eq!(other.ask("ECHO unseen"), "\"unseen\"");
    assert!(native.next().is_err());
    while !events.line().is_empty() {}
    while let Ok(line) = monitor.receive() {
        assert!(!line.to_string().contains("unseen"));
    }
    assert!(popping.receive().unwrap().to_string().starts_with("-NOAUTH") && popping.receive().is_err());
    assert!(dropped.elapsed() < Duration::from_secs(1), "{:?}", dropped.elapsed());
    assert_eq!(other.ask("PING"), "PONG");

    closed.user("ann", &["read *"]);
    assert_eq!(
        closed.web().ask("GET", "/v1/about", &bearer(&ann), b"").status,
        401,
        "a new ann, and the old token"
    );
}

#[test]
fn a_session_ends_with_its_token_although_nothing_else_happens() {
    let mut closed = Closed::new();
    closed.user("ann", &["read *"]);
    let token = closed.token("ann", Some(2000));
    let (mut redis, mut native) = (closed.redis(&token), closed.native(&token));
    native.ask(&ClientRequest::Status).unwrap();
    assert!(native.next().is_err_and(|why| why != "no answer") && redis.receive().is_err());
    assert!(Redis::connect(&closed.redis).unwrap().ask(&format!("AUTH {token}")).starts_with("-WRONGPASS"));
}

#[test]
fn without_tls_only_the_health_checks_answer_and_with_it_a_certificate_is_a_login() {
    let mut closed = Closed::new();
    let token = closed.user("ann", &["write default/ann:*", "write redis-0/ann:*"]);
    closed.change(Change::Close { allows_plain: false, is_forced: false });
    let mut http = closed.web();
    assert_eq!([http.get("/healthz").status, http.get("/readyz").status], [200, 200]);
    for path in ["/v1/about", "/", "/ui/frame/login.js"] {
        assert_eq!(http.ask("GET", path, &bearer(&token), b"").json()["code"], "tls_needed", "{path}");
    }
    let browser = "Accept: text/html,*/*;q=0.8\r\n";
    for (path, host, more, wanted) in [
        ("/", "localhost:8401", browser, (307, Some("https://localhost:8401/"))),
        ("/", "[::1]:8401", browser, (307, Some("https://[::1]:8401/"))),
        ("/", "localhost:8401", "", (403, None)),
        ("/", "localhost", browser, (403, None)),
        ("/v1/about", "localhost:8401", browser, (403, None)),
        ("/", "other.example:8401", browser, (421, None)),
    ] {
        http.send(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n{more}\r\n").as_bytes());
        let answer = http.answer("GET");
        assert_eq!((answer.status, answer.header("location").as_deref()), wanted, "{host}{path} {more}");
    }
    let mut redis = Redis::connect(&closed.redis).unwrap();
    assert!(redis.ask(&format!("AUTH {token}")).contains("TLS") && redis.ask("PING").starts_with("-NOAUTH"));
    assert!(closed.native(&token).ask(&ClientRequest::Status).unwrap_err().contains("TLS"));

    let (Some(curl), Some(redis_cli)) = (installed("curl"), installed("redis-cli")) else { return };
    let dir = closed.cluster.certify("user", "ann");
    let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|name| dir.join(name));
    let files = ["--cacert", text(&ca), "--cert", text(&cert), "--key", text(&key)];
    let run = |program: &str, args: &[&str]| {
        printed(Command::new(program).env_clear().args(files).args(args).output().unwrap())
    };
    let put =
        |key: &str| run(&curl, &["-s", "-XPUT", "-dx", &format!("https://{}/v1/kv/{key}", closed.http[0])]);
    assert!(
        put("ann:1").contains("stored") && put("bob:1").contains("ann lacks a right: write default/bob:1")
    );
    let page = Command::new(&curl)
        .env_clear()
        .args(["-s", "--cacert", text(&ca)])
        .arg(format!("https://{}/", closed.http[0]))
        .output();
    assert!(printed(page.unwrap()).contains("id=\"login\""), "with TLS the page needs no login");
    let (host, port) = closed.redis.split_once(':').unwrap();
    let set = |key| run(&redis_cli, &["--tls", "-h", host, "-p", port, "SET", key, "x"]);
    assert_eq!([set("ann:1"), set("bob:1")], ["OK", "NOPERM ann lacks a right: write redis-0/bob:1"]);
}

#[test(timed)]
fn a_connection_that_has_logged_out_has_a_strangers_time_again() {
    let mut closed = Closed::new();
    let token = closed.user("ann", &["read *"]);
    let (mut redis, mut kept, mut http) = (closed.redis(&token), closed.redis(&token), closed.web());
    assert_eq!(redis.ask("RESET"), "RESET");
    assert_eq!(
        [&*bearer(&token), ""].map(|login| http.ask("GET", "/v1/about", login, b"").status),
        [200, 401]
    );
    let start = stopwatch();
    assert!(redis.receive().is_err() && http.is_closed() && start.elapsed() < 2 * STRANGER_TIMEOUT);
    assert_eq!(kept.ask("PING"), "PONG");
}
