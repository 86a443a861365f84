//! An outbox and an inbox at the ends of a link with a bandwidth, a distance and an unlimited queue.

use super::*;
use crate::limits::links::{QUEUEING_MS_MAX, WINDOW_BYTES};
use crate::types::Instant;
use crate::wire::frame::Decoder;
use bytes::Bytes;
use std::collections::VecDeque;

const CAP: usize = 64 << 20;
const LARGE: usize = 2 * MEDIUM_BYTES_MAX;

#[derive(Default)]
struct Link {
    outbox: Outbox,
    inbox: Inbox,
    now_ms: u64,
    bytes_per_ms: u64,
    distance_ms: u64,
    /// The receiver's event loop takes this long for a turn.
    turn_ms: u64,
    has_room: bool,
    /// The time in microseconds at which the queue of the link will be empty.
    free_at_us: u64,
    parts: VecDeque<(u64, Frame)>,
    acknowledgements: VecDeque<(u64, Frame)>,
    arrived: Vec<Frame>,
}

fn body(length: usize) -> Bytes {
    Bytes::from(b"0123456789abcdefg".repeat(length / 17 + 1)).slice(..length)
}

impl Link {
    fn new(mbit: u64, distance_ms: u64) -> Self {
        Self { bytes_per_ms: mbit * 125, distance_ms, turn_ms: 1, has_room: true, ..Self::default() }
    }

    fn push(&mut self, request: u64, length: usize, ties: &[u64]) {
        let (mut writer, body) = (Writer::default(), body(length));
        writer.raw(&body[..length.min(10)]);
        writer.shared(&body.slice(length.min(10)..));
        self.outbox.push((0x55, RequestId(request)), writer, ties.to_vec());
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            self.now_ms += 1;
            self.send();
            if self.now_ms.is_multiple_of(self.turn_ms) {
                self.receive();
            }
        }
    }

    fn send(&mut self) {
        let (now, mut out) = (Instant(self.now_ms * 1000), Writer::default());
        while let Some((_, taken)) = self.acknowledgements.pop_front_if(|it| it.0 <= self.now_ms) {
            self.outbox.note_taken(&taken, now).unwrap();
        }
        while self.outbox.cut(&mut out, now) {
            self.free_at_us = self.free_at_us.max(now.0) + out.len() as u64 * 1000 / self.bytes_per_ms;
            let mut decoder = Decoder::default();
            decoder.extend(&std::mem::take(&mut out).into_bytes());
            let part = decoder.next_frame(CAP).unwrap().unwrap();
            self.parts.push_back((self.free_at_us / 1000 + self.distance_ms, part));
        }
    }

    fn receive(&mut self) {
        while let Some((_, part)) = self.parts.pop_front_if(|it| it.0 <= self.now_ms) {
            self.arrived.extend(self.inbox.take(&part, CAP).unwrap().map(|(_, whole)| whole));
            self.inbox.admit(Size::Medium);
        }
        if self.has_room {
            self.inbox.admit(Size::Large);
        }
        if let Some(write) = self.inbox.acknowledge() {
            let mut out = Writer::default();
            write(&mut out);
            let taken = Frame { kind: TAKEN, request: RequestId(0), body: out.into_bytes() };
            self.acknowledgements.push_back((self.now_ms + self.distance_ms, taken));
        }
    }

    /// Lets time pass until all is acknowledged. Returns the longest that a small message would have queued meanwhile.
    fn drain(&mut self) -> u64 {
        let mut longest_ms = 0;
        while !self.outbox.is_idle() {
            assert!(self.now_ms < 100_000, "the link never drains");
            self.pass(1);
            longest_ms = longest_ms.max((self.free_at_us / 1000).saturating_sub(self.now_ms));
        }
        longest_ms
    }

    fn order(&self) -> Vec<u64> {
        self.arrived.iter().map(|frame| frame.request.0).collect()
    }
}

fn part(length: usize, bytes: &[u8]) -> Frame {
    let mut out = Writer::default();
    out.u8(0x55);
    out.count(length);
    out.raw(bytes);
    Frame { kind: PART, request: RequestId(1), body: out.into_bytes() }
}

#[test]
fn medium_messages_pass_a_large_one_and_all_arrive_unchanged() {
    let mut link = Link::new(100, 1);
    link.push(1, LARGE, &[]);
    link.push(2, LARGE + 1, &[]);
    link.pass(20);
    link.push(3, 100_000, &[]);
    link.push(4, 0, &[]);
    link.drain();
    assert_eq!(link.order(), [3, 4, 1, 2]);
    let bodies = Vec::from_iter(link.arrived.iter().map(|frame| frame.body.clone()));
    assert!(bodies == [100_000, 0, LARGE, LARGE + 1].map(body));
    assert!(link.inbox.is_empty() && link.outbox.bytes() == 0);
}

#[test]
fn messages_with_a_tie_keep_their_order_and_hold_up_no_others() {
    let mut link = Link::new(100, 1);
    link.push(1, LARGE, &[7]);
    assert!(link.outbox.is_tied_to(|| vec![6, 7]) && !link.outbox.is_tied_to(|| vec![8]));
    link.push(2, 100_000, &[7, 8, 8]);
    link.push(3, 10, &[8]);
    link.push(4, 100_000, &[9]);
    link.drain();
    assert_eq!(link.order(), [4, 1, 2, 3]);
    assert!(!link.outbox.is_tied_to(|| vec![7, 8, 9]));
}

#[test]
fn a_large_message_waits_for_room_at_the_receiver_and_medium_ones_go_on() {
    let mut link = Link { has_room: false, ..Link::new(100, 1) };
    link.push(1, LARGE, &[]);
    link.push(2, 100_000, &[]);
    link.pass(1000);
    assert_eq!(
        (link.order(), link.inbox.wanted(Size::Large), link.outbox.bytes()),
        (vec![2], Some(LARGE), LARGE)
    );
    link.has_room = true;
    link.drain();
    assert_eq!(link.order(), [2, 1]);
}

#[test]
fn the_window_fills_a_link_but_not_its_queue() {
    for (mbit, distance_ms, seconds) in [(2, 1, 30), (10, 1, 15), (10, 100, 15), (100, 20, 3)] {
        let mut link = Link::new(mbit, distance_ms);
        link.push(1, usize::try_from(seconds * mbit * 125_000).unwrap(), &[]);
        // The first windows are sent before anything is known of the link.
        link.pass(5 * WINDOW_BYTES.1 as u64 / link.bytes_per_ms + 20 * distance_ms);
        assert!(link.outbox.is_far_from_end());
        let (queued_ms, case) = (link.drain(), format!("{mbit} Mbit/s over {distance_ms} ms"));
        assert!(queued_ms < 8 * QUEUEING_MS_MAX + 2 * distance_ms, "{case}: a queue of {queued_ms} ms");
        assert!(link.now_ms < seconds * 1300, "{case}: it took {} ms", link.now_ms);
    }
}

#[test]
fn neither_a_busy_receiver_nor_a_longer_route_is_taken_for_a_queue() {
    // With the least window, each case would take over half a minute.
    for (turn_ms, distance_ms, within_ms) in [(60, 1, 4000), (1, 50, 13_000)] {
        let mut link = Link::new(100, 1);
        link.push(1, 100_000, &[]);
        link.drain();
        (link.turn_ms, link.distance_ms) = (turn_ms, distance_ms);
        link.push(2, 10 << 20, &[]);
        link.drain();
        assert!(link.now_ms < within_ms, "it took {} ms", link.now_ms);
    }
}

#[test]
fn parts_that_are_acknowledged_together_after_a_lost_packet_shrink_the_window() {
    let mut link = Link::new(100, 1);
    link.push(1, 4 * LARGE, &[]);
    link.pass(200);
    let bytes = link.outbox.bytes();
    link.turn_ms = 400;
    link.pass(2000);
    assert!(bytes - link.outbox.bytes() < LARGE, "{} of {bytes} bytes are left", link.outbox.bytes());
}

#[test]
fn a_part_that_is_out_of_turn_or_over_the_cap_is_an_error() {
    let last = |parts: &[Frame], admits: bool| {
        let mut inbox = Inbox::default();
        let outcomes = parts.iter().map(|part| {
            let outcome = inbox.take(part, CAP).map(drop);
            [Size::Medium, Size::Large].into_iter().filter(|_| admits).for_each(|size| inbox.admit(size));
            outcome
        });
        Vec::from_iter(outcomes).pop().unwrap()
    };
    assert!(matches!(last(&[part(CAP + 1, b"")], true), Err(FrameError::TooLarge { .. })));
    assert_eq!(last(&[part(LARGE, b""), part(LARGE, b"x")], true), Ok(()));
    for (parts, admits) in [
        (vec![Frame { body: "1234".into(), ..part(0, b"") }], true),
        (vec![part(2, b"abc")], true),
        (vec![part(4, b"ab"), part(4, b"cde")], true),
        (vec![part(4, b"ab"), part(5, b"c")], true),
        (vec![part(4, b"ab"), Frame { request: RequestId(2), ..part(4, b"c") }], true),
        (vec![part(LARGE, b"x")], true),
        (vec![part(LARGE, b""), part(LARGE, b"x")], false),
    ] {
        assert_eq!(last(&parts, admits), Err(FrameError::Part), "{parts:?}");
    }
}

#[test]
fn an_acknowledgement_of_what_was_not_sent_is_an_error() {
    for counts in [&[1u64, 0][..], &[0, 1], &[0], &[0, 0, 0], &[u64::MAX, 0]] {
        let body = counts.iter().flat_map(|count| count.to_le_bytes()).collect();
        let taken = Frame { kind: TAKEN, request: RequestId(0), body };
        assert_eq!(Outbox::default().note_taken(&taken, Instant(0)), Err(FrameError::Part), "{counts:?}");
    }
}
