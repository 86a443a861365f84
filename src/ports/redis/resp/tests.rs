//! The codec, against the specification's examples and the answers of a running Redis.

use super::*;
use crate::limits::{REDIS_ARGUMENTS_MAX, REDIS_INLINE_BYTES_MAX, REDIS_REQUEST_BYTES_MAX};
use gtstore_protocol::wire::codec::Writer;
use gtstore_values::reply::Reply;

/// The requests in `bytes`, with `|` between arguments, when they arrive in pieces of this size.
fn decode(bytes: &[u8], piece: usize) -> Result<Vec<String>, Fault> {
    let (mut decoder, mut requests) = (Decoder::default(), Vec::new());
    for piece in bytes.chunks(piece) {
        decoder.extend(piece.into());
        while let Some(args) = decoder.next_request()? {
            requests.push(args.join(&b'|').escape_ascii().to_string());
        }
    }
    Ok(requests)
}

#[test]
fn requests_are_the_same_however_they_are_cut() {
    let bytes =
        b"*2\r\n$3\r\nGET\r\n$0\r\n\r\n*0\r\n*-1\r\n\r\n \nPING\n*1\r\n$4\r\n\r\n*1\r\nSET k HTTP/1.1\r\n\
                  set \"a b\\x00\\xzz\\n\" 'it\\'s \\n' x\"y\" \"\"\r\n*1\r\n$1\r\n";
    for piece in 1..=bytes.len() {
        let expected = ["GET|", "PING", r"\r\n*1", "SET|k|HTTP/1.1", r"set|a b\x00xzz\n|it\'s \\n|xy|"];
        assert_eq!(decode(bytes, piece).unwrap(), expected);
    }
}

#[test]
fn what_is_malformed_or_endless_is_refused_before_it_is_buffered() {
    let endless = |start: &str, count| [start.as_bytes(), &vec![b'1'; count]].concat();
    let cases: [(&[u8], Fault); 18] = [
        (b"*x\r\n", Fault::Count),
        (b"*01\r\n", Fault::Count),
        (b"*1\n", Fault::Count),
        (b"*99999999999999999999\r\n", Fault::Count),
        (&format!("*{}\r\n", REDIS_ARGUMENTS_MAX + 1).into_bytes(), Fault::Count),
        (&endless("*", 100), Fault::CountLine),
        (b"*1\r\n$-1\r\n", Fault::Length),
        (&endless("*1\r\n$", 100), Fault::LengthLine),
        (&format!("*1\r\n${REDIS_REQUEST_BYTES_MAX}\r\n").into_bytes(), Fault::TooLarge),
        (b"*1\r\n$9223372036854775807\r\n", Fault::TooLarge),
        (b"*1\r\n*1\r\n", Fault::NotBulk(b'*')),
        (b"*1\r\n$1\r\nab\r\n", Fault::Unterminated),
        (&endless("", REDIS_INLINE_BYTES_MAX), Fault::InlineLine),
        (b"get \"k\n", Fault::Quotes),
        (b"get 'k'x\n", Fault::Quotes),
        (b"POST / HTTP/1.1\r\nSET k v\r\n", Fault::Http),
        (b"host: localhost\r\n", Fault::Http),
        (b"\x16\x03\x01", Fault::Tls),
    ];
    for (bytes, fault) in cases {
        assert_eq!((decode(bytes, 7), decode(bytes, bytes.len())), (Err(fault), Err(fault)));
    }
    assert_eq!(Fault::NotBulk(b'\n').to_string(), r"ERR Protocol error: expected '$', got '\n'");
}

#[test]
fn each_type_is_written_as_its_protocol_has_it() {
    let pair = || vec![(Reply::bulk("a"), Reply::Double(1.5))];
    let cases = [
        (Reply::OK, "+OK ", "+OK "),
        (Reply::Integer(i64::MIN), ":-9223372036854775808 ", ":-9223372036854775808 "),
        (Reply::Text("a".to_owned()), "$1 a ", "=5 txt:a "),
        (Reply::Array(vec![Reply::Nil, Reply::NilArray]), "*2 $-1 *-1 ", "*2 _ _ "),
        (Reply::Set(vec![Reply::Integer(0)]), "*1 :0 ", "~1 :0 "),
        (Reply::Map(pair()), "*2 $1 a $3 1.5 ", "%1 $1 a ,1.5 "),
        (Reply::Keyed(pair()), "*1 *2 $1 a $3 1.5 ", "%1 $1 a ,1.5 "),
        (Reply::Pairs(pair()), "*2 $1 a $3 1.5 ", "*1 *2 $1 a ,1.5 "),
    ];
    for (reply, two, three) in cases {
        for (protocol, expected) in [(Protocol::Two, two), (Protocol::Three, three)] {
            let mut out = Writer::default();
            encode(&reply, protocol, &mut out);
            assert_eq!(out.into_bytes(), expected.replace(' ', "\r\n"));
        }
    }
}
