//! The decoder against input split at every position, and against ambiguous requests.

use super::{Decoder, Fault, Header, Method, Part, Request};
use bytes::Bytes;
use proptest::prelude::*;

const PUT: &[u8] = b"PUT /v1/kv/a%20b?w=2 HTTP/1.1\r\nHost: localhost:8401\r\nX-GTStore-Context: 00\r\n\
                     Content-Length: 5\r\n\r\nhello";
const CHUNKED: &[u8] = b"POST /v1/batch HTTP/1.1\r\nhost: [::1]\r\nTransfer-Encoding: Chunked\r\n\r\n\
                         5;x=y\r\nhello\r\n1\r\n!\r\n0\r\nTrailer: 1\r\n\r\n";

/// Feeds the pieces in order and returns all decoded requests.
fn decode(pieces: &[&[u8]]) -> Result<Vec<Request>, Fault> {
    let (mut decoder, mut requests) = (Decoder::default(), Vec::new());
    for piece in pieces {
        decoder.extend(piece);
        while let Some(part) = decoder.next_part()? {
            match part {
                Part::Request(request) => requests.push(request),
                Part::Expects => {}
            }
        }
    }
    Ok(requests)
}

#[test]
fn a_request_is_the_same_however_it_is_cut() {
    for (bytes, method, target, body) in
        [(PUT, Method::Put, "/v1/kv/a%20b?w=2", "hello"), (CHUNKED, Method::Post, "/v1/batch", "hello!")]
    {
        let two = [bytes, bytes].concat();
        for cut in 0..=two.len() {
            let (start, rest) = two.split_at(cut);
            let requests = decode(&[start, rest]).unwrap();
            assert_eq!(requests.len(), 2, "cut at {cut}");
            for request in requests {
                assert_eq!((request.method, &request.target()[..]), (method, target.as_bytes()));
                assert_eq!((&request.body[..], request.keeps), (body.as_bytes(), true));
            }
        }
        let bytewise: Vec<&[u8]> = bytes.chunks(1).collect();
        assert_eq!(decode(&bytewise).map(|requests| requests.len()), Ok(1));
        (0..bytes.len()).for_each(|end| assert_eq!(decode(&[&bytes[..end]]), Ok(vec![]), "cut at {end}"));
    }
}

#[test]
fn headers_are_found_whatever_their_case() {
    let request = decode(&[PUT]).unwrap().remove(0);
    assert_eq!(request.header(Header::Host), Some(Bytes::from("localhost:8401")));
    assert_eq!(request.header(Header::Context), Some(Bytes::from("00")));
    assert_eq!(request.header(Header::Origin), None);
}

#[test]
fn the_host_of_a_whole_url_is_the_one_that_is_checked() {
    for host in ["", "Host: localhost\r\n"] {
        let head = format!("GET https://other.example:1/v1/kv/k?r=1 HTTP/1.1\r\n{host}\r\n");
        let request = decode(&[head.as_bytes()]).unwrap().remove(0);
        assert_eq!(request.target(), "/v1/kv/k?r=1");
        assert_eq!(request.header(Header::Host), Some(Bytes::from("other.example:1")));
    }
}

#[test]
fn what_could_be_read_in_two_ways_is_refused() {
    let with = |more: &str| format!("POST / HTTP/1.1\r\nHost: a\r\n{more}\r\n\r\n");
    for (text, status) in [
        (with("Content-Length: 1\r\nContent-Length: 1"), 400),
        (with("Content-Length: 1, 1"), 400),
        (with("Content-Length: +1"), 400),
        (with("Content-Length: -1"), 400),
        (with("Content-Length: 0x1"), 400),
        (with("Content-Length:"), 400),
        (with("Content-Length: 99999999999999999999999"), 400),
        (with("Content-Length: 1\r\nTransfer-Encoding: chunked"), 400),
        (with("Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked"), 400),
        (with("Transfer-Encoding: gzip, chunked"), 501),
        (with("Transfer-Encoding: identity"), 501),
        (with("Transfer-Encoding : chunked"), 400),
        (with("X: a\r\n folded"), 400),
        (with("X: a\nTransfer-Encoding: chunked"), 400),
        (with("X: a\rb"), 400),
        (with("X: a\0b"), 400),
        (with("Host: b"), 400),
        (with("Origin: a\r\nOrigin: b"), 400),
        (with("Expect: 200-ok"), 417),
        (with("Content-Length: 99999999"), 413),
        ("POST / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n".to_owned(), 400),
        ("POST / HTTP/2.0\r\nHost: a\r\n\r\n".to_owned(), 505),
        ("GET ftp://a/ HTTP/1.1\r\nHost: a\r\n\r\n".to_owned(), 400),
        ("CONNECT a:1 HTTP/1.1\r\nHost: a\r\n\r\n".to_owned(), 400),
        // The decoder must reject these two inputs at once, because it would wait forever for the end of their headers.
        // One starts a TLS handshake, and the other has bare line feeds.
        ("\u{16}\u{3}\u{1}".to_owned(), 400),
        ("GET / HTTP/1.1\nHost: a\n\n".to_owned(), 400),
        (with(&"X: a\r\n".repeat(70)), 431),
        (with(&format!("X: {}", "a".repeat(20_000))), 431),
        (format!("GET /{}", "a".repeat(20_000)), 431),
    ] {
        let outcome = decode(&[text.as_bytes()]);
        assert_eq!(outcome.map_err(|fault| fault.status), Err(status), "{}", &text[..text.len().min(90)]);
    }
}

#[test]
fn chunks_that_make_no_sense_are_refused() {
    let head = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n";
    for (chunks, status) in [
        ("x\r\n", 400),
        ("\r\n", 400),
        ("-1\r\n", 400),
        ("1 \r\na\r\n", 400),
        ("123456789\r\n", 400),
        ("1\na\r\n", 400),
        ("1\r\nab\r\n", 400),
        ("ffffff\r\n", 413),
        ("0\r\nX: a\n\r\n", 400),
    ] {
        let outcome = decode(&[head.as_bytes(), chunks.as_bytes()]);
        assert_eq!(outcome.map_err(|fault| fault.status), Err(status), "{chunks:?}");
    }
    let long = format!("1;{}", "a".repeat(300));
    assert_eq!(decode(&[head.as_bytes(), long.as_bytes()]).map_err(|fault| fault.status), Err(431));
}

#[test]
fn a_client_that_waits_for_a_word_gets_it_once() {
    let mut decoder = Decoder::default();
    decoder.extend(b"PUT /v1/kv/k HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n");
    assert_eq!(decoder.next_part(), Ok(Some(Part::Expects)));
    assert_eq!(decoder.next_part(), Ok(None));
    decoder.extend(b"ab");
    assert!(matches!(decoder.next_part(), Ok(Some(Part::Request(request))) if request.body == "ab"));
    assert!(!decoder.has_begun());
}

#[test]
fn http_1_1_keeps_its_connection_unless_it_says_otherwise_and_http_1_0_closes() {
    for (head, keeps) in [
        ("GET / HTTP/1.1\r\nHost: a\r\n\r\n", true),
        ("GET / HTTP/1.1\r\nHost: a\r\nConnection: x, Close\r\n\r\n", false),
        ("GET / HTTP/1.0\r\nHost: a\r\n\r\n", false),
        ("GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", true),
        ("GET / HTTP/1.0\r\nConnection: keep-alive, close\r\n\r\n", false),
    ] {
        assert_eq!(decode(&[head.as_bytes()]).unwrap()[0].keeps, keeps, "{head}");
    }
}

proptest! {
    #[test]
    fn no_bytes_are_too_strange(bytes: Vec<u8>, cut: prop::sample::Index) {
        let (start, rest) = bytes.split_at(cut.index(bytes.len() + 1));
        let _ = decode(&[start, rest]);
    }

    #[test]
    fn no_damage_is_too_strange(at: prop::sample::Index, byte: u8, cut: prop::sample::Index) {
        for whole in [PUT, CHUNKED] {
            let mut bytes = whole.to_vec();
            bytes[at.index(whole.len())] = byte;
            let (start, rest) = bytes.split_at(cut.index(bytes.len() + 1));
            prop_assert_eq!(decode(&[start, rest]), decode(&[&bytes]), "cut or not, it is the same");
        }
    }
}
