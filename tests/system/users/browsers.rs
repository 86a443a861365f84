//! Logins over HTTP: what they cost a server, and what they leave in a browser.

use crate::common::cluster::Cluster;
use crate::common::secure::printed;
use crate::http::client::basic;
use crate::http::http;

/// A manager that takes logins without TLS, and has the user `ann`.
fn with_ann(password: &str) -> Cluster {
    let cluster = Cluster::secure(0, 1);
    cluster.ok(&["security", "close", "--allow-plain"]);
    printed(cluster.run_as(&cluster.admin(), &["user", "add", "ann", "--password-stdin"], password));
    cluster
}

#[test]
fn wrong_passwords_leave_no_more_memory_than_one_hash_for_each_thread() {
    let mut cluster = with_ann("first secret");
    let before = cluster.manager.process().resident_kib();
    for guess in 0..12 {
        let login = basic(format!("ann:guess {guess}"));
        assert_eq!(http(&mut cluster.manager).ask("GET", "/v1/about", &login, b"").status, 401);
    }
    let grown = cluster.manager.process().resident_kib().saturating_sub(before);
    assert!(grown < 3 * 19 * 1024, "{grown} KiB");
}

#[test]
fn a_password_logs_in_as_utf_8_and_as_latin_1_and_no_answer_may_be_stored() {
    let mut cluster = with_ann("p\u{e4}ssw\u{f6}rd-1");
    for login in ["ann:p\u{e4}ssw\u{f6}rd-1".as_bytes(), b"ann:p\xe4ssw\xf6rd-1"] {
        let answer = http(&mut cluster.manager).ask("GET", "/v1/about", &basic(login), b"");
        assert_eq!((answer.status, answer.header("cache-control").as_deref()), (200, Some("no-store")));
    }
}
