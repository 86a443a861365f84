//! How many bytes of parts may be in flight.
//!
//! TCP fills every buffer on its way, the kernel's and the routers'. Probes would wait behind those bytes, also the
//! probes on other connections. So the window grows only while acknowledgements come about as quickly as on an empty
//! link, and shrinks when they are late. This is the idea of LEDBAT (RFC 6817), at the level of messages.

use crate::limits::links::{PART_BYTES, QUEUEING_MS_MAX, ROUND_TRIP_KEPT_MS, TURN_MS_MAX, WINDOW_BYTES};
use crate::types::Instant;
use std::collections::VecDeque;

#[derive(Debug)]
pub(super) struct Window {
    bytes: usize,
    /// The parts in flight. `flight_bytes` is the sum of their bytes.
    flight: VecDeque<Part>,
    flight_bytes: usize,
    /// The number of parts that are acknowledged.
    taken: u64,
    /// The shortest round trip in microseconds, and when the measuring began.
    shortest: Option<(u64, Instant)>,
    /// When a part was last acknowledged without having queued.
    on_time_at: Instant,
}

#[derive(Debug)]
struct Part {
    sent: Instant,
    bytes: usize,
    /// The bytes that were in flight once this part was sent.
    flight_bytes: usize,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            bytes: WINDOW_BYTES.1,
            flight: VecDeque::new(),
            flight_bytes: 0,
            taken: 0,
            shortest: None,
            on_time_at: Instant(0),
        }
    }
}

impl Window {
    /// The most bytes of the next part; `None` if it must wait for an acknowledgement.
    pub(super) fn next_part_bytes(&mut self, now: Instant) -> Option<usize> {
        if self.shortest.is_some_and(|(_, since)| now >= since.after_ms(ROUND_TRIP_KEPT_MS)) {
            // The link must drain before it is measured again, or its own queue would count as distance.
            if !self.flight.is_empty() {
                return None;
            }
            self.shortest = None;
            if now >= self.on_time_at.after_ms(ROUND_TRIP_KEPT_MS) {
                self.bytes = self.bytes.min(WINDOW_BYTES.1);
            }
        }
        // A part must cross the link in half of the allowed queue, or it would be late by its own length.
        let round_trip_us = self.shortest.map_or(0, |(shortest_us, _)| shortest_us);
        let parts = usize::try_from(round_trip_us / (QUEUEING_MS_MAX * 500)).unwrap_or(usize::MAX).max(4);
        (self.flight_bytes < self.bytes).then_some((self.bytes / parts).clamp(PART_BYTES.0, PART_BYTES.1))
    }

    pub(super) fn note_sent(&mut self, bytes: usize, now: Instant) {
        self.flight_bytes += bytes;
        self.flight.push_back(Part { sent: now, bytes, flight_bytes: self.flight_bytes });
    }

    /// Takes the receiver's count of parts. Returns `None` if that has fallen, or exceeds the parts that were sent.
    pub(super) fn note_taken(&mut self, taken: u64, now: Instant) -> Option<()> {
        let count =
            usize::try_from(taken.checked_sub(self.taken)?).ok().filter(|&it| it <= self.flight.len())?;
        // If all parts are acknowledged at once and a little late, none has waited in the network. A busy event loop
        // has delayed them, and a smaller window would only give it less to read in each turn.
        let (has_drained, is_used) = (count == self.flight.len(), 2 * self.flight_bytes >= self.bytes);
        for Part { sent, bytes, flight_bytes } in self.flight.drain(..count) {
            let took_us = now.micros_since(sent);
            let (shortest_us, _) = self.shortest.get_or_insert((took_us, now));
            *shortest_us = took_us.min(*shortest_us);
            if (took_us - *shortest_us) / 1000 <= if has_drained { TURN_MS_MAX } else { QUEUEING_MS_MAX } {
                // The window grows by half in a round trip. Doubling overruns the queue of a shaper that allows bursts.
                self.on_time_at = now;
                self.bytes = (self.bytes + if is_used { bytes / 2 } else { 0 }).min(WINDOW_BYTES.2);
            } else if sent >= self.on_time_at {
                // Parts have been late for a whole round trip, so this is not the queue of one burst. Keep what the
                // link has carried in a round trip with half of the allowed queue.
                let carried = flight_bytes as u64 * (*shortest_us + QUEUEING_MS_MAX * 500) / took_us;
                self.bytes = usize::try_from(carried).unwrap_or(usize::MAX).clamp(WINDOW_BYTES.0, self.bytes);
            }
            self.flight_bytes -= bytes;
        }
        self.taken = taken;
        Some(())
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.flight.is_empty()
    }
}
