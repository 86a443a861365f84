//! Frames, packs, all families of messages, and the table. Each part of an input is a frame's kind and body.

use crate::input::{crc, length, part, parts, pieces, summed};
use bytes::Bytes;
use gtstore_access::sync::{ToManager, ToNode};
use gtstore_manager::group::messages::GroupMessage;
use gtstore_ports::history::entry::HistoryMessage;
use gtstore_protocol::limits::PEER_BODY_BYTES_MAX;
use gtstore_protocol::ring::{KeyspaceLimits, Level, Revision, Table};
use gtstore_protocol::types::{KeyspaceId, NodeId};
use gtstore_protocol::wire::activity::ActivityReply;
use gtstore_protocol::wire::backup::{BackupReply, BackupRequest};
use gtstore_protocol::wire::certs::Applying;
use gtstore_protocol::wire::client::{
    Action, ClientReply, ClientRequest, Command, Condition, DATA_REQUEST, Op, Request, RequestRef,
    Transaction, TransactionCall,
};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::frame::{Decoder, Frame, HEADER_BYTES};
use gtstore_protocol::wire::hello::Opening;
use gtstore_protocol::wire::manager::{ManagerToNode, NodeToManager};
use gtstore_protocol::wire::operator::{OperatorReply, OperatorRequest};
use gtstore_protocol::wire::peer::{PeerReply, PeerRequest};
use gtstore_protocol::wire::relay::{RelayReply, RelayRequest};
use gtstore_protocol::wire::watch::{WatchReply, WatchRequest};
use gtstore_protocol::wire::{Message, decode_table, encode_table};
use std::hint::black_box;

// The kinds of input parts that are not wrapped in a frame. No real message has one of these kinds.
const RAW: u8 = 0;
const TABLE: u8 = 0x0e;
/// The kind of an input part that is parsed as a structure that travels inside the value of a put.
const PAYLOAD: u8 = 0x0f;

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let lines = include_str!("../../tests/golden/wire.txt").lines().filter(|line| !line.starts_with('#'));
    let seed = |line: &str| {
        // A name may have spaces. A header and a body follow it, or a pack or table in one word.
        let mut words: Vec<&str> = line.rsplitn(3, ' ').collect();
        words.reverse();
        let (name, hex) = (words[0], words[1..].concat());
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal digits");
        let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
        if name == "table" {
            return part(TABLE, &wrapped(decode_table(bytes.into()).expect("the golden table")));
        }
        assert!(![RAW, TABLE, PAYLOAD].contains(&bytes[4]), "{name} has a kind that this harness uses");
        let (kind, body) = (bytes[4], &bytes[HEADER_BYTES..]);
        assert!(!decode(&[&framed(kind, body)]).0.is_empty(), "{name} does not pass the checksums");
        part(kind, body)
    };
    let transaction = Transaction::new().then(Op::put("a", "v")).then(Op::increment("b", 1));
    let payloads = [
        Command::new(Condition::Version(1), Action::Add(1)).encoded(),
        TransactionCall::Run(transaction).encoded(),
    ];
    lines.map(seed).chain(payloads.map(|bytes| part(PAYLOAD, &bytes))).collect()
}

/// Encodes the cluster table with its optional fields set, each of which wraps the encoding in another layer. The seed
/// needs these layers, because a random mutation would hardly add one with all the right lengths.
fn wrapped(mut table: Table) -> Vec<u8> {
    let id = KeyspaceId(0);
    table.level = Level::TEN;
    table.client_addrs.insert(NodeId(1), "localhost:7401".to_owned());
    table.limits.insert(id, KeyspaceLimits { bytes_max: 1 << 20, ..KeyspaceLimits::DEFAULT });
    table.revisions.insert(id, Revision { origin: 0, epoch: table.epoch, was_unsynced: false });
    let mut bytes = encode_table(&table).to_vec();
    repair(&mut bytes);
    decode_table(bytes.clone().into()).expect("a valid table");
    bytes
}

fn framed(kind: u8, body: &[u8]) -> Vec<u8> {
    let header = summed(&[&length(body), &[kind], &[0; 11]]);
    [&header[..], &crc(body), body].concat()
}

pub(crate) fn check(input: &[u8]) {
    let mut stream = Vec::new();
    for (kind, body) in parts(input) {
        match kind {
            RAW => stream.extend(body),
            TABLE => table(body.to_vec()),
            PAYLOAD => payload(Bytes::copy_from_slice(body)),
            _ => stream.extend(framed(kind, body)),
        }
    }
    let whole = decode(&[&stream]);
    assert_eq!(whole, decode(&pieces(&stream)));
    whole.0.iter().for_each(message);
}

/// The frames, and whether an error follows them.
fn decode(pieces: &[&[u8]]) -> (Vec<Frame>, bool) {
    let (mut decoder, mut frames) = (Decoder::default(), Vec::new());
    for piece in pieces {
        decoder.extend(piece);
        while let Some(next) = decoder.next_frame(PEER_BODY_BYTES_MAX).transpose() {
            let Ok(frame) = next else { return (frames, true) };
            frames.push(frame);
        }
    }
    (frames, false)
}

fn message(frame: &Frame) {
    let request = round_trip::<ClientRequest>(frame);
    black_box(request.as_ref().map(|request| (Request::at_node(request), Request::at_manager(request))));
    if frame.kind == DATA_REQUEST {
        assert_eq!(RequestRef::read(&frame.body).is_ok(), request.is_some(), "read in place");
    }
    // Decoding a peer request does not parse its records or questions. Iterate over them, so that their parsers are
    // fuzzed too.
    match round_trip(frame) {
        Some(PeerRequest::Store { records, .. }) => {
            black_box(records.iter().map_while(Result::ok).flat_map(|it| it.body.object()).count());
        }
        Some(PeerRequest::Confirm(questions)) => {
            black_box(questions.iter().map_while(Result::ok).count());
        }
        _ => {}
    }
    round_trip::<ActivityReply>(frame);
    round_trip::<Applying>(frame);
    round_trip::<BackupReply>(frame);
    round_trip::<BackupRequest>(frame);
    round_trip::<ClientReply>(frame);
    round_trip::<GroupMessage>(frame);
    round_trip::<HistoryMessage>(frame);
    round_trip::<ManagerToNode>(frame);
    round_trip::<NodeToManager>(frame);
    round_trip::<Opening>(frame);
    round_trip::<OperatorReply>(frame);
    round_trip::<OperatorRequest>(frame);
    round_trip::<PeerReply>(frame);
    round_trip::<RelayReply>(frame);
    round_trip::<RelayRequest>(frame);
    round_trip::<ToManager>(frame);
    round_trip::<ToNode>(frame);
    round_trip::<WatchReply>(frame);
    round_trip::<WatchRequest>(frame);
}

/// Decodes a frame as `M`. If that succeeds, checks that encoding the message and decoding it again gives an equal
/// message.
fn round_trip<M: Message + PartialEq>(frame: &Frame) -> Option<M> {
    let (message, mut out) = (M::decode(frame.kind, frame.body.clone()).ok()?, Writer::default());
    message.encode(&mut out);
    assert_eq!(M::decode(message.kind(), out.into_bytes()).as_ref(), Ok(&message));
    Some(message)
}

fn payload(bytes: Bytes) {
    if let Ok(command) = Command::decode(bytes.clone()) {
        assert_eq!(Command::decode(command.encoded()), Ok(command));
    }
    if let Ok(call) = TransactionCall::decode(bytes) {
        assert_eq!(TransactionCall::decode(call.encoded()), Ok(call));
    }
}

fn table(mut bytes: Vec<u8>) {
    repair(&mut bytes);
    if let Ok(table) = decode_table(bytes.into()) {
        assert_eq!(decode_table(encode_table(&table)), Ok(table));
    }
}

/// Recomputes the checksums of an encoded cluster table, which may be nested in several layers (wrappers). A wrapper
/// has the length of the layer inside it at offset 2 or 4.
fn repair(table: &mut [u8]) {
    let Some((fields, sum)) = table.split_last_chunk_mut() else { return };
    let inner = [2, 4].into_iter().find_map(|at| {
        let end = at + 4 + u32::from_le_bytes(*fields.get(at..)?.first_chunk()?) as usize;
        // Only a wrapper has a format number of 256 or more, and so a second byte that is not 0.
        (fields[1] > 0 && end <= fields.len()).then_some(at + 4..end)
    });
    repair(&mut fields[inner.unwrap_or_default()]);
    *sum = crc(fields);
}
