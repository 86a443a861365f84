//! Clients that are slow, never end, say two things at once, or come from another site.

use super::client::Http;
use super::{addr_of, http};
use crate::common::cluster::Cluster;
use crate::common::gate::stopwatch;
use crate::common::{wait_out, wait_until};
use std::time::Duration;

#[test]
fn requests_sent_at_once_are_answered_in_order() {
    let mut cluster = Cluster::new(3, 3);
    let mut http = http(&mut cluster.nodes[0]);
    let all: String = (0..100)
        .map(|at| {
            let put = format!("PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\n{at:03}");
            put + "GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n"
        })
        .collect();
    http.send(all.as_bytes());
    for at in 0..100 {
        assert_eq!(http.answer("PUT").status, 200);
        assert_eq!(http.answer("GET").text(), format!("{at:03}"));
    }
}

#[test]
fn what_makes_no_sense_is_answered_once_and_the_connection_ends() {
    let mut cluster = Cluster::new(1, 1);
    let addr = addr_of(&mut cluster.nodes[0]);
    let smuggled = "\r\n\r\n0\r\n\r\nGET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let bad = (400, "bad_request".to_owned());
    for (head, refusal) in [
        ("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\nContent-Length: 6", &bad),
        ("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\nTransfer-Encoding: chunked", &bad),
        ("POST / HTTP/1.1\r\nHost: localhost\r\nX: 1\r\n Transfer-Encoding: chunked", &bad),
        ("GET / HTTP/1.1\r\nHost: localhost\r\nHost: localhost", &bad),
        (
            "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999999",
            &(413, "body_too_large".to_owned()),
        ),
    ] {
        let mut http = Http::to(&addr);
        http.send(format!("{head}{smuggled}").as_bytes());
        let answer = http.answer("POST");
        assert_eq!(&super::status(&answer), refusal, "{head}");
        assert_eq!(answer.header("connection").as_deref(), Some("close"), "{head}");
        assert!(http.is_closed(), "{head}");
    }
    // Who says https, or ends lines in another way, does not wait for nothing.
    for start in ["\u{16}\u{3}\u{1}", "GET / HTTP/1.1\nHost: localhost\n\n"] {
        let mut http = Http::to(&addr);
        http.send(start.as_bytes());
        assert_eq!(super::status(&http.answer("GET")), bad, "{start:?}");
    }
}

#[test]
fn many_large_bodies_that_never_end_do_not_fill_the_memory() {
    let mut cluster = Cluster::new(1, 1);
    let addr = addr_of(&mut cluster.nodes[0]);
    // The limit for all is 128 MiB; these are 190.
    let head = "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\n";
    let part = [head.as_bytes(), &vec![b'v'; 1_999_999]].concat();
    let mut many: Vec<Http> = (0..100).map(|_| Http::to(&addr)).collect();
    // A server that refuses the request may not read all of it.
    many.retain_mut(|http| http.try_send(&part).is_ok());
    let mut http = http(&mut cluster.nodes[0]);
    assert_eq!(http.ask("PUT", "/v1/kv/k", "", b"small").status, 200);
    let told: Vec<(u16, String)> = many.iter_mut().map(|http| super::status(&http.answer("PUT"))).collect();
    // Those that there was room for were waited for, and did not end in time.
    let (no_room, late) = ((429, "overloaded".to_owned()), (408, "too_slow".to_owned()));
    assert!(told.contains(&no_room) && told.iter().all(|told| [&no_room, &late].contains(&told)), "{told:?}");
    wait_until("room for large values again", || {
        let put = Http::to(&addr).ask("PUT", "/v1/kv/k", "", &part[..1_000_000]);
        (put.status == 200).then_some(())
    });
}

#[test(alone)]
fn all_who_read_large_values_at_once_have_an_answer_and_hear_of_their_writes() {
    let mut cluster = Cluster::new(1, 1);
    let addr = addr_of(&mut cluster.nodes[0]);
    assert_eq!(http(&mut cluster.nodes[0]).ask("PUT", "/v1/kv/k", "", &vec![b'v'; 1 << 20]).status, 200);
    let get = || {
        let mut http = Http::to(&addr);
        http.send(b"GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n");
        http
    };
    // Plain reads fill the limit of 128 MiB. So much JSON would keep a busy node beyond the timeout of its writes.
    let at_once: Vec<Http> = (0..150).map(|_| get()).collect();
    let (mut unread, turned_away): (Vec<Http>, Vec<Http>) = at_once.into_iter().partition(Http::peek_ok);
    // The kernel has taken a part of each answer, which makes room for more.
    let mut last = get();
    while last.peek_ok() {
        unread.push(std::mem::replace(&mut last, get()));
        assert!(unread.len() < 400, "they fit");
    }
    for mut http in turned_away.into_iter().chain([last]) {
        assert_eq!(super::status(&http.answer("GET")), (429, "overloaded".to_owned()));
    }
    let read_whole = |mut http: Http| assert_eq!(http.answer("GET").body.len(), 1 << 20);

    // This makes room for at most 6 MiB, and the batches ask for 12.
    unread.drain(..6).for_each(read_whole);
    let read = r#",{"op":"get","key":"k"}"#.repeat(4);
    let batch = |at: usize| {
        let body = format!(r#"{{"operations":[{{"op":"put","key":"own{at}","value":"v"}}{read}]}}"#);
        format!("POST /v1/batch HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len())
    };
    let mut batches: Vec<Http> = (0..3).map(|_| Http::to(&addr)).collect();
    batches.iter_mut().enumerate().for_each(|(at, http)| http.send(batch(at).as_bytes()));
    // Reading one answer would make room for the next.
    let admitted: Vec<bool> = batches.iter().map(Http::peek_ok).collect();
    let mut refused = 0;
    for http in &mut batches {
        let answer = http.answer("POST");
        if answer.status != 200 {
            // It arrived after the others had filled the memory.
            assert_eq!(super::status(&answer), (429, "overloaded".to_owned()));
            continue;
        }
        let told = answer.json();
        let rows: Vec<u64> =
            told["results"].as_array().unwrap().iter().map(|row| row["status"].as_u64().unwrap()).collect();
        assert!(rows[0] == 200 && rows[1..].iter().all(|status| [200, 429].contains(status)), "{rows:?}");
        refused += rows.iter().filter(|status| **status == 429).count();
    }
    unread.into_iter().for_each(read_whole);
    assert!(refused > 0 || admitted.contains(&false), "they fit");
    assert!(admitted.contains(&true), "there was room for a batch");
    for (at, was_admitted) in admitted.into_iter().enumerate() {
        let status = Http::to(&addr).get(&format!("/v1/kv/own{at}")).status;
        assert_eq!(status, if was_admitted { 200 } else { 404 }, "the write of batch {at}");
    }
}

#[test]
fn who_reads_a_large_value_with_a_long_pause_has_all_of_it() {
    let mut cluster = Cluster::new(1, 1);
    let mut http = http(&mut cluster.nodes[0]);
    let value = vec![b'v'; 1 << 20];
    assert_eq!(http.ask("PUT", "/v1/kv/k", "", &value).status, 200);
    http.send(b"GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n");
    // Longer than a link between nodes may leave bytes untaken.
    wait_out(Duration::from_secs(13));
    assert!(http.answer("GET").body == value);
}

#[test]
fn a_page_of_another_site_or_under_another_name_is_refused() {
    let mut cluster = Cluster::new(1, 1);
    let mut http = http(&mut cluster.nodes[0]);
    for (lines, status) in [
        ("Origin: http://evil.example\r\n", 403),
        ("Sec-Fetch-Site: cross-site\r\n", 403),
        ("Sec-Fetch-Site: same-origin\r\n", 403),
        ("Sec-Fetch-Site: same-origin\r\nX-GTStore-Page: 1\r\n", 200),
    ] {
        assert_eq!(http.ask("PUT", "/v1/kv/k", lines, b"v").status, status, "{lines}");
    }
    http.send(b"GET /v1/kv/k HTTP/1.1\r\nHost: rebound.example\r\n\r\n");
    assert_eq!(http.answer("GET").status, 421);
}

/// Clients that have sent the start of a request, and send no more.
fn slow_clients(addr: &str) -> Vec<Http> {
    // Beside this test's own limit of open files, a thousand of them fit twice.
    let mut slow: Vec<Http> = (0..900).map(|_| Http::to(addr)).collect();
    slow.iter_mut().for_each(|slow| slow.send(b"PUT /v1/kv/slow HTTP/1.1\r\nHost: localhost\r\nContent-"));
    slow
}

#[test(alone)]
fn a_thousand_slow_clients_do_not_slow_others() {
    let mut cluster = Cluster::new(1, 1);
    let addr = addr_of(&mut cluster.nodes[0]);
    let mut http = Http::to(&addr);
    let mut time = || {
        let began = stopwatch();
        for _ in 0..200 {
            assert_eq!(http.ask("PUT", "/v1/kv/k", "", b"v").status, 200);
        }
        began.elapsed()
    };
    let alone = time();
    let _slow = slow_clients(&addr);
    let beside = time();
    assert!(beside < alone * 5 + Duration::from_secs(1), "{alone:?} alone, {beside:?} beside them");
}

#[test]
fn a_thousand_slow_clients_are_cut_off() {
    let mut cluster = Cluster::new(1, 1);
    for mut slow in slow_clients(&addr_of(&mut cluster.nodes[0])) {
        assert_eq!(slow.answer("PUT").status, 408);
    }
}
