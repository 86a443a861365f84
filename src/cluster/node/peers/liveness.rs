//! The failure detector for one peer. It takes the time as an argument and sends no messages.
//!
//! ```text
//!            silent for PEER_SILENT_MS, or link lost
//!   heard ---------------------------------------------> suspected
//!     ^                                                    |  others are asked, twice
//!     |                                                    v
//!     '---- any answer of its own ---- cut off <--one of them hears it--+--nobody does--> down
//! ```
//! Only *replies* count, because incoming requests say nothing about the other direction. The first bytes of a reply
//! count too, and so does the acknowledgement of bytes on a [loaded](super::loads) link.
//!
//! In the first round of indirect probes, other nodes may report a reply from just before the failure. In the second,
//! half a second later, such a reply is usually too old to count. The verdict is local and steers only routing and
//! hints. It is never final: rounds continue while the silence lasts, and one reply ends it.
//!
//! Requests that wait for a peer cannot wait for that verdict. They have it probed, and leave it once it is
//! *unresponsive*: a probe has gone unanswered. A peer that is only slow answers probes.
//!
//! A distant peer *rests* from any reply until the next message to it. That time is no silence.
//!
//! A stall of this node does not count as the peer's silence: see `Liveness::forgive`. Nor does the time
//! for which the peer is [busy](super::busy).

use crate::limits::{
    AWAIT_LOOK_MS, FORWARD_LOOK_MS, PEER_ASK_AGAIN_MS, PEER_ASK_MS, PEER_SILENT_MS, UNRESPONSIVE_MS,
};
use gtstore_protocol::types::{Health, Instant};

/// The failure detector's state for one peer.
#[derive(Clone, Copy, Debug)]
pub struct Liveness {
    heard: Instant,
    has_replied: bool,
    /// The time of the peer's last reply, or the end of its rest if that is later; none while it rests.
    quiet_since: Option<Instant>,
    /// By how many microseconds stalls of this node have moved `quiet_since` forward.
    forgiven_us: u64,
    /// When the peer was last probed.
    probed: Instant,
    /// When the peer was first probed since its last reply.
    unanswered: Option<Instant>,
    /// The peer's silence does not count before this time, because a long step keeps it busy.
    excused_until: Instant,
    silence: Option<Silence>,
}

/// A silence long enough for indirect probes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Silence {
    /// Rounds of indirect probes begun.
    rounds: u32,
    next_round: Instant,
    /// Whether another node heard the peer in this round, and in the previous one.
    hears: bool,
    heard_before: bool,
}

/// The action that is due for a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Next {
    /// Nothing.
    Nothing,
    /// Probe the peer.
    Probe,
    /// Ask other nodes whether they hear the peer.
    AskOthers {
        /// The peer has just been declared down or cut off, so requests must stop waiting for it.
        verdict: bool,
    },
}

impl Liveness {
    /// A new peer counts as just heard, so it has the usual time to reply.
    pub fn new(now: Instant) -> Self {
        Self {
            heard: now,
            has_replied: false,
            quiet_since: Some(now),
            forgiven_us: 0,
            probed: now,
            unanswered: None,
            excused_until: Instant(0),
            silence: None,
        }
    }

    /// Records a reply. Returns whether it ends a silence.
    pub fn hear(&mut self, now: Instant) -> bool {
        (self.heard, self.has_replied, self.unanswered) = (now, true, None);
        (self.quiet_since, self.forgiven_us) = (Some(now), 0);
        self.silence.take().is_some()
    }

    /// Stops counting the peer's silence, because it has replied and no further reply is expected.
    pub fn rest(&mut self) {
        self.quiet_since = None;
    }

    /// Counts the peer's silence again, from `since` on, if [`rest`](Self::rest) has stopped that.
    pub fn watch(&mut self, since: Instant) {
        self.quiet_since.get_or_insert(since.max(self.heard));
    }

    pub fn excuse(&mut self, until: Instant) {
        self.excused_until = until;
    }

    pub fn is_resting(&self) -> bool {
        self.quiet_since.is_none()
    }

    /// Planted bug: takes the peer for down without asking it.
    pub fn condemn(&mut self, now: Instant) {
        self.silence = Some(Silence { rounds: 3, next_round: now, hears: false, heard_before: false });
    }

    /// Whether the peer has replied since this node started.
    pub fn has_replied(&self) -> bool {
        self.has_replied
    }

    /// The link has closed, so the peer is suspected at once.
    pub fn lose(&mut self, now: Instant) {
        self.watch(now);
        if self.silence.is_none() {
            self.silence = Some(Silence { rounds: 0, next_round: now, hears: false, heard_before: false });
        }
    }

    /// Records how long ago another node heard the peer.
    pub fn told(&mut self, heard_ms_ago: Option<u32>) {
        if let Some(silence) = &mut self.silence {
            silence.hears |= heard_ms_ago.is_some_and(|ago| u64::from(ago) < PEER_SILENT_MS);
        }
    }

    /// Discounts a stall of this node. A reply that came after the stall must not be moved into the future.
    pub fn forgive(&mut self, now: Instant, stalled_us: u64) {
        if self.quiet_since == Some(self.heard) {
            self.heard = Instant(self.heard.0.saturating_add(stalled_us)).min(now);
        }
        self.forgiven_us += self.quiet_since.map_or(0, |since| now.micros_since(since).min(stalled_us));
        self.quiet_since = self.quiet_since.map(|since| since.after_us(stalled_us).min(now));
        self.unanswered = self.unanswered.map(|probed| probed.after_us(stalled_us).min(now));
        if let Some(silence) = &mut self.silence {
            silence.next_round = Instant(silence.next_round.0.saturating_add(stalled_us));
        }
    }

    /// Returns the action that is due. A peer is probed after `idle_ms` without a reply.
    pub fn tick(&mut self, now: Instant, idle_ms: u64) -> Next {
        let Some(quiet_since) = self.quiet_since else { return Next::Nothing };
        if self.silence.is_none() && now >= self.silent_at(quiet_since) {
            self.lose(now);
        }
        let probe_at = self.probe_at(quiet_since, idle_ms);
        match &mut self.silence {
            Some(silence) if now >= silence.next_round => Next::AskOthers { verdict: silence.next(now) },
            Some(_) => Next::Nothing,
            None if now >= probe_at => {
                self.note_probe(now);
                Next::Probe
            }
            None => Next::Nothing,
        }
    }

    /// Called while a request waits for the peer. Returns whether the peer is to be probed now.
    pub fn hurry(&mut self, now: Instant, round_trip_ms: u64) -> bool {
        let is_due = now >= self.heard.after_ms(FORWARD_LOOK_MS + round_trip_ms)
            && now >= self.probed.after_ms(AWAIT_LOOK_MS);
        if is_due {
            self.note_probe(now);
        }
        is_due
    }

    /// From when on the peer is unresponsive unless it replies; none if no probe is unanswered.
    pub fn unresponsive_at(&self, round_trip_ms: u64) -> Option<Instant> {
        self.unanswered.map(|probed| probed.max(self.excused_until).after_ms(UNRESPONSIVE_MS + round_trip_ms))
    }

    /// When [`tick`](Self::tick) is next due.
    pub fn wake(&self, idle_ms: u64) -> Option<Instant> {
        let quiet_since = self.quiet_since?;
        let due_at = self.probe_at(quiet_since, idle_ms).min(self.silent_at(quiet_since));
        Some(self.silence.map_or(due_at, |silence| silence.next_round))
    }

    fn note_probe(&mut self, now: Instant) {
        self.probed = now;
        self.unanswered.get_or_insert(now);
    }

    fn silent_at(&self, quiet_since: Instant) -> Instant {
        quiet_since.max(self.excused_until).after_ms(PEER_SILENT_MS)
    }

    fn probe_at(&self, quiet_since: Instant, idle_ms: u64) -> Instant {
        quiet_since.max(self.probed).after_ms(idle_ms)
    }

    /// The peer's health.
    pub fn health(&self) -> Health {
        match self.silence {
            None => Health::Up,
            Some(silence) if !silence.is_decided() => Health::Suspected,
            Some(silence) if silence.heard_before => Health::CutOff,
            Some(_) => Health::Down,
        }
    }

    /// Whether the peer has replied after `since`.
    pub fn is_heard_since(&self, since: Instant) -> bool {
        self.has_replied && self.heard > since
    }

    /// For how many milliseconds the peer has been silent; 0 while it rests.
    pub fn silent_ms(&self, now: Instant) -> u32 {
        u32::try_from(now.micros_since(self.quiet_since.unwrap_or(now)) / 1000).unwrap_or(u32::MAX)
    }

    /// Since when this node has been out of touch with the peer, whichever of them is the cause; none while it rests.
    pub fn out_of_touch_since(&self) -> Option<Instant> {
        Some(Instant(self.quiet_since?.0.saturating_sub(self.forgiven_us)).max(self.excused_until))
    }

    /// Milliseconds since the peer's last reply.
    pub fn heard_ms_ago(&self, now: Instant) -> u32 {
        u32::try_from(now.micros_since(self.heard) / 1000).unwrap_or(u32::MAX)
    }
}

impl Silence {
    /// Whether the peer has been declared down or cut off, which happens after the second round of indirect probes.
    fn is_decided(&self) -> bool {
        self.rounds > 2
    }

    /// Begins the next round of indirect probes. Returns whether the peer has just been declared down or cut off.
    fn next(&mut self, now: Instant) -> bool {
        self.rounds = self.rounds.saturating_add(1);
        self.heard_before = std::mem::take(&mut self.hears);
        let wait_ms = if self.is_decided() { PEER_ASK_AGAIN_MS } else { PEER_ASK_MS };
        self.next_round = now.after_ms(wait_ms);
        self.rounds == 3
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::PROBE_MS;

    fn at(ms: u64) -> Instant {
        Instant(ms * 1000)
    }

    /// Ticks every 100 ms and returns the time of the verdict. `hears` gives the replies to indirect probes.
    fn watch(peer: &mut Liveness, from_ms: u64, to_ms: u64, hears: impl Fn(u64) -> Option<u32>) -> u64 {
        for ms in (from_ms..to_ms).step_by(100) {
            match peer.tick(at(ms), PROBE_MS) {
                Next::AskOthers { verdict: true } => return ms,
                Next::AskOthers { verdict: false } => peer.told(hears(ms)),
                Next::Nothing | Next::Probe => {}
            }
        }
        to_ms
    }

    #[test]
    fn a_peer_that_stops_answering_is_down_within_three_seconds() {
        let mut peer = Liveness::new(at(0));
        // Others heard it last when we did.
        let verdict_ms = watch(&mut peer, 0, 10_000, |ms| Some(u32::try_from(ms).unwrap()));
        assert!(verdict_ms <= 2_500, "{verdict_ms}");
        assert_eq!(peer.health(), Health::Down);
    }

    #[test]
    fn a_peer_whose_link_breaks_is_down_within_two_seconds() {
        let mut peer = Liveness::new(at(0));
        peer.lose(at(0));
        assert_eq!(peer.health(), Health::Suspected);
        assert!(watch(&mut peer, 0, 10_000, |_| None) <= 1_500);
        assert_eq!(peer.health(), Health::Down);
    }

    #[test]
    fn a_peer_that_others_hear_is_cut_off_and_not_down() {
        let mut peer = Liveness::new(at(0));
        watch(&mut peer, 0, 10_000, |_| Some(100));
        assert_eq!(peer.health(), Health::CutOff);
        // The verdict changes if the peer dies later.
        watch(&mut peer, 10_000, 20_000, |_| None);
        assert_eq!(peer.health(), Health::Down);
    }

    #[test]
    fn one_answer_ends_any_silence() {
        let mut peer = Liveness::new(at(0));
        watch(&mut peer, 0, 10_000, |_| None);
        assert!(peer.hear(at(10_000)));
        assert_eq!(peer.health(), Health::Up);
        assert_eq!(peer.tick(at(10_100), PROBE_MS), Next::Nothing);
        assert_eq!(peer.tick(at(10_600), PROBE_MS), Next::Probe);
    }

    #[test]
    fn an_awaited_peer_is_unresponsive_only_after_a_probe_and_a_round_trip() {
        let mut peer = Liveness::new(at(0));
        assert_eq!((peer.hurry(at(300), 300), peer.unresponsive_at(300)), (false, None));
        assert_eq!([400, 450, 500].map(|ms| peer.hurry(at(ms), 300)), [true, false, true]);
        assert_eq!(peer.unresponsive_at(300), Some(at(1000)));
        peer.hear(at(700));
        assert_eq!(peer.unresponsive_at(300), None);
    }

    #[test]
    fn a_rest_is_no_silence_and_no_reply() {
        let mut peer = Liveness::new(at(0));
        peer.hear(at(0));
        peer.rest();
        assert_eq!((peer.tick(at(600_000), PROBE_MS), peer.wake(PROBE_MS)), (Next::Nothing, None));
        peer.watch(at(600_000));
        assert_eq!(watch(&mut peer, 600_000, 610_000, |_| None), 602_000);
        assert_eq!((peer.silent_ms(at(602_000)), peer.is_heard_since(at(0))), (2000, false));
    }

    #[test]
    fn a_stall_of_our_own_is_not_held_against_others() {
        let mut peer = Liveness::new(at(0));
        assert_eq!(peer.tick(at(400), PROBE_MS), Next::Nothing);
        // Stopped for a minute.
        peer.forgive(at(60_400), 60_000_000);
        assert_eq!(peer.tick(at(60_500), PROBE_MS), Next::Probe);
        assert_eq!(peer.health(), Health::Up);
    }
}
