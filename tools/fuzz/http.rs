//! HTTP requests, with their chunks, paths and queries. An input is what a client sends.

use crate::input::pieces;
use gtstore_protocol::http::{Decoder, Header, Part, Request, decoded, encoded, pairs};

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let requests = [
        "GET /v1/kv/a%20b?r=2&prefix=a+b HTTP/1.1\nHost: localhost\nIf-Match: \"1\"\nIf-Match: *\n\n",
        "PUT /v1/kv/a HTTP/1.1\nX-GTStore-Context: 00\nExpect: 100-continue\nContent-Length: 5\n\nhello",
        "POST /v1/batch HTTP/1.1\nTransfer-Encoding: chunked\n\n5;x=y\nhello\n1\n!\n0\nTrailer: 1\n\n",
        "\nHEAD http://localhost/ HTTP/1.0\nConnection: keep-alive, close\nAuthorization: Bearer x\n\n",
        "OPTIONS https://[::1]/ HTTP/1.1\nOrigin: null\n\nDELETE / HTTP/1.1\n\n",
    ];
    requests.map(|request| request.replace('\n', "\r\n").into_bytes()).into()
}

pub(crate) fn check(input: &[u8]) {
    let whole = decode(&[input]);
    assert_eq!(whole, decode(&pieces(input)));
    for request in whole.0 {
        assert!(request.target().starts_with(b"/"));
        assert_eq!(request.list(Header::IfMatch).is_some(), request.header(Header::IfMatch).is_some());
        for text in pairs(&request.target()).flat_map(<[_; 2]>::from).filter_map(|text| decoded(&text)) {
            assert_eq!(decoded(&encoded(&text).into()), Some(text));
        }
    }
}

/// Decodes the pieces into requests. Also returns whether a protocol error stopped the decoding.
fn decode(pieces: &[&[u8]]) -> (Vec<Request>, bool) {
    let (mut decoder, mut requests) = (Decoder::default(), Vec::new());
    for piece in pieces {
        decoder.extend(piece);
        while let Some(next) = decoder.next_part().transpose() {
            match next {
                Ok(Part::Request(request)) => requests.push(request),
                Ok(Part::Expects) => {}
                Err(_) => return (requests, true),
            }
        }
    }
    (requests, false)
}
