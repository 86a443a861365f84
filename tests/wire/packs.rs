//! Packs: that their messages come out as they went in, and that no harm comes of a bad one.

use crate::samples::{self, REQUEST, Sample};
use crate::{CAP, framed, frames};
use bytes::Bytes;
use gtstore_protocol::types::RequestId;
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::frame::{Decoder, Frame, FrameError, HEADER_BYTES};
use gtstore_protocol::wire::pack::{PACK, Packer};
use proptest::prelude::*;

/// Of a connection to somebody who knows packs.
pub fn packer() -> Packer {
    let mut packer = Packer::default();
    packer.turn_on();
    packer
}

/// Messages that leave together.
pub fn packed(mut packer: Packer, messages: &[Sample]) -> Bytes {
    let mut out = Writer::default();
    for Sample { kind, body, .. } in messages {
        packer.add(&mut out, (*kind, REQUEST), |out| out.shared(body));
    }
    packer.close(&mut out);
    out.into_bytes()
}

fn of(message: &Sample) -> Frame {
    Frame { kind: message.kind, request: REQUEST, body: message.body.clone() }
}

/// The kinds of the frames in a stream.
fn kinds(mut stream: &[u8]) -> Vec<u8> {
    let mut kinds = Vec::new();
    while let Some((head, rest)) = stream.split_at_checked(HEADER_BYTES) {
        kinds.push(head[4]);
        stream = &rest[u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize..];
    }
    kinds
}

#[test]
fn messages_come_out_of_packs_cut_anywhere() {
    let all = samples::all();
    let stream = packed(packer(), &all);
    let apart: usize = all.iter().map(|sample| sample.frame.len()).sum();
    assert!(stream.len() < apart, "{} bytes, and {apart} in frames of their own", stream.len());
    for piece in [1, 7, 1000, stream.len()] {
        let (mut decoder, mut taken) = (Decoder::default(), Vec::new());
        for bytes in stream.chunks(piece) {
            decoder.extend(bytes);
            while let Some(frame) = decoder.next_frame(CAP).expect("whole packs") {
                taken.push(frame);
            }
        }
        assert!(taken == all.iter().map(of).collect::<Vec<_>>(), "pieces of {piece} bytes");
        assert_eq!(decoder.buffered(), 0);
    }
}

#[test]
fn a_message_without_company_is_an_ordinary_frame() {
    for sample in samples::all() {
        assert_eq!(packed(packer(), std::slice::from_ref(&sample)), sample.frame, "{}", sample.name);
    }
}

#[test]
fn who_does_not_know_packs_is_sent_none() {
    let all = samples::all();
    let apart: Vec<u8> = all.iter().flat_map(|sample| sample.frame.to_vec()).collect();
    assert_eq!(packed(Packer::default(), &all), apart);
}

#[test]
fn nobody_waits_for_the_end_of_a_long_message() {
    let small = || samples::all().into_iter().next().expect("samples");
    for bytes in [4097, 1 << 20] {
        let long = Sample { kind: 0x42, body: vec![7; bytes].into(), ..small() };
        let stream = packed(packer(), &[small(), small(), long, small(), small()]);
        assert_eq!(kinds(&stream), [PACK, 0x42, PACK]);
        let taken = frames(&stream, CAP).expect("right checksums");
        assert_eq!(taken.iter().map(|frame| frame.body.len()).max(), Some(bytes));
        assert_eq!(taken.len(), 5);
    }
}

#[test]
fn a_pack_has_an_end() {
    let mut out = Writer::default();
    let mut packer = packer();
    for request in 0..10_000 {
        packer.add(&mut out, (0x63, RequestId(request)), |_| {});
    }
    packer.close(&mut out);
    let stream = out.into_bytes();
    // One frame is read whole before any of it is worked on.
    assert_eq!(kinds(&stream).len(), 4);
    let requests =
        frames(&stream, 33 << 10).expect("none is longer").into_iter().map(|frame| frame.request.0);
    assert!(requests.eq(0..10_000));
}

#[test]
fn a_pack_that_is_longer_than_they_are_is_refused() {
    let frame = framed(PACK, 64 << 10, &[0; 64 << 10]);
    assert!(matches!(frames(&frame, CAP), Err(FrameError::TooLarge { .. })));
}

#[test]
fn a_flipped_bit_anywhere_in_a_pack_is_found() {
    let stream = packed(packer(), &samples::all()[..9]);
    assert_eq!(kinds(&stream), [PACK]);
    for bit in 0..stream.len() * 8 {
        let mut bytes = stream.to_vec();
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert!(frames(&bytes, CAP).map_or(true, |none| none.is_empty()), "bit {bit} went unnoticed");
    }
}

#[test]
fn a_pack_must_add_up() {
    let mut entry = [0; 11];
    entry[8] = 2;
    let refused = |body: &[u8]| {
        assert_eq!(frames(&framed(PACK, body.len() as u32, body), CAP), Err(FrameError::Pack), "{body:?}");
    };
    refused(b"");
    refused(b"\0");
    // No message.
    refused(b"\0\0");
    refused(&[b"ab", &entry[..], b"\x02\0"].concat());
    refused(&[b"abc", &entry[..], b"\x01\0"].concat());
    refused(&[b"a", &entry[..], b"\x01\0"].concat());
    refused(&[0xff; 64]);
    let right = [b"ab", &entry[..], b"\x01\0"].concat();
    let taken = frames(&framed(PACK, right.len() as u32, &right), CAP);
    assert_eq!(taken, Ok(vec![Frame { kind: 0, request: RequestId(0), body: Bytes::from_static(b"ab") }]));
}

proptest! {
    #[test]
    fn whatever_a_pack_holds_it_gives_no_more_than_came(
        body in prop::collection::vec(prop_oneof![Just(0_u8), 0_u8..12, any::<u8>()], 0..80),
    ) {
        if let Ok(taken) = frames(&framed(PACK, body.len() as u32, &body), CAP) {
            let given: usize = taken.iter().map(|frame| frame.body.len()).sum();
            prop_assert_eq!(given + taken.len() * 11 + 2, body.len());
        }
    }
}
