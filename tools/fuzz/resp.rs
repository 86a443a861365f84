//! Redis requests, and what a port reads from their arguments. An input is what a client sends.

#[allow(clippy::unwrap_used, reason = "it belongs to a test")]
#[path = "../../tests/system/redis/differential/grammar.rs"]
mod grammar;

use crate::input::pieces;
use bytes::Bytes;
use gtstore_ports::redis::resp::{Decoder, Fault, Protocol, encode};
use gtstore_protocol::wire::codec::Writer;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use std::hint::black_box;

/// The seed inputs, mostly the commands of the differential test against Redis. They use Redis' inline syntax, which
/// has no length prefixes that a mutation would invalidate.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut grammar = grammar::Grammar::new(1, true);
    let lines = grammar.shuffled().into_iter().map(|line| grammar.command(line).join(" ") + "\n");
    let others =
        ["*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*-1\r\n", "SET \"a\\x00\\n\" 'b\\''\n", "POST / HTTP/1.1\r\n"];
    lines.chain(others.map(str::to_owned)).map(String::into_bytes).collect()
}

pub(crate) fn check(input: &[u8]) {
    let whole = decode(&[input], false);
    assert_eq!(whole, decode(&pieces(input), true));
    for args in whole.0 {
        let mut out = Writer::default();
        encode(&Reply::Array(args.iter().cloned().map(Reply::Bulk).collect()), Protocol::Two, &mut out);
        assert_eq!(decode(&[&out.into_bytes()], false), (vec![args.clone()], None));
        if let Ok(call) = Call::parse(args) {
            black_box((call.keys().count(), call.access(), call.reaches(), call.anchor(), call.by_stream()));
            black_box(call.timeout_ms().map(|_| (call.awaited(), call.sources().count(), call.probe())));
        }
    }
}

/// Decodes the pieces into requests. Also returns the protocol error that stopped the decoding, if any. With
/// `in_place`, arrays are read as on the port's fast path.
fn decode(pieces: &[&[u8]], in_place: bool) -> (Vec<Vec<Bytes>>, Option<Fault>) {
    let (mut decoder, mut requests) = (Decoder::default(), Vec::new());
    for &piece in pieces {
        decoder.extend(piece.into());
        loop {
            requests.extend(decoder.take_if(|name, words| {
                let name = [Bytes::copy_from_slice(name)];
                in_place.then(|| name.into_iter().chain(words.map(Bytes::copy_from_slice)).collect())
            }));
            match decoder.next_request() {
                Ok(Some(args)) => requests.push(args),
                Ok(None) => break,
                Err(fault) => return (requests, Some(fault)),
            }
        }
    }
    (requests, None)
}
