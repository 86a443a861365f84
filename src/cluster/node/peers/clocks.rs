//! The cluster's time, by which strong keys expire: the median of the clocks of all nodes, or of a
//! [panel](super::panel) of them.
//!
//! The same readings show which clocks are wrong. Each reading is kept as two bounds on the clock's offset from this
//! node's monotonic clock. So a slow reply widens the bounds and does not shift them, and a node that has died still
//! counts for a while. The manager's clock breaks the tie among an even number. It does not count otherwise, since the
//! manager often shares a node's machine.

use super::Source;
use crate::limits::{
    CLOCK_PANEL, CLOCK_READING_KEPT_MS, CLOCK_RELAY_TURNS_MAX, CLOCK_REPLY_MS_MAX, CLOCK_STEP_MS,
    CLOCK_WATCH_MS, CLOCKS_AGREE_MS,
};
use gtstore_protocol::types::{Instant, NodeId, Now, WallMs};
use gtstore_values::register::ClusterTime;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Clocks {
    source: Source,
    /// The cluster's time as a relay last gave it.
    relayed: Option<Reading>,
    /// How many times in a row the relays were asked while none had given the time.
    unrelayed_turns: u8,
    /// The latest reading of each other clock. The manager's is under node 0.
    readings: BTreeMap<NodeId, Reading>,
    /// The readings from before this node's clock last jumped. They count again once a peer shows that the monotonic
    /// clock has kept running.
    suspect: BTreeMap<NodeId, Reading>,
    /// This node's wall clock minus its monotonic clock, when the clocks were last asked.
    own_ms: i64,
    /// When this node's wall clock last jumped. Replies to earlier requests are ignored.
    stepped_at: Instant,
    /// The best known time minus the monotonic clock ([`Self::trusted_ms`]), from just before the wall clock last
    /// jumped.
    before_step_ms: Option<i64>,
    /// Bounds on the median minus the monotonic clock; none while one wrong clock could decide it.
    median_ms: Option<(i64, i64)>,
    /// When the clocks were last asked; none if they are to be asked at once.
    asked_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    bounds_ms: (i64, i64),
    at: Instant,
}

impl Clocks {
    /// Returns whether the other clocks are to be asked now.
    pub fn take_turn(&mut self, now: Now, every_ms: u64) -> bool {
        if self.has_stepped(now) {
            // This node's wall clock has jumped against its monotonic clock, so set all readings of other clocks aside
            // as suspect. The machine may have been suspended, which stops the monotonic clock and makes every reading
            // wrong.
            let before_step_ms = self.trusted_ms(now.mono);
            let suspect = std::mem::take(&mut self.readings);
            let source = std::mem::take(&mut self.source);
            *self = Self { source, stepped_at: now.mono, suspect, before_step_ms, ..Self::default() };
        }
        if self.asked_at.is_some_and(|at| now.mono < at.after_ms(every_ms)) {
            return false;
        }
        (self.own_ms, self.asked_at) = (distance_ms(now.wall, now.mono), Some(now.mono));
        self.readings.retain(|_, reading| now.mono < reading.at.after_ms(CLOCK_READING_KEPT_MS));
        self.relayed.take_if(|reading| now.mono >= reading.at.after_ms(CLOCK_READING_KEPT_MS));
        let is_unrelayed = matches!(self.source, Source::Relays(_)) && self.relayed.is_none();
        self.unrelayed_turns = if is_unrelayed { self.unrelayed_turns.saturating_add(1) } else { 0 };
        self.find_median(now.mono);
        true
    }

    /// Takes the cluster's time from this source from now on.
    pub fn follow(&mut self, source: Source, now: Instant) {
        if self.source != source {
            // When switching to relays, keep the current median as the known time until the first relay replies.
            self.relayed = match source {
                Source::Relays(_) => {
                    self.relayed.or(self.median_ms.map(|bounds_ms| Reading { bounds_ms, at: now }))
                }
                Source::Neighbours | Source::Panel(_) => None,
            };
            self.source = source;
            self.find_median(now);
        }
    }

    pub fn source(&self) -> &Source {
        &self.source
    }

    /// Whether the time is unknown until a relay gives it.
    pub fn awaits_relay(&self) -> bool {
        matches!(self.source, Source::Relays(_))
            && self.relayed.is_none()
            && self.unrelayed_turns < CLOCK_RELAY_TURNS_MAX
    }

    /// Records a relay's bounds on the cluster's time, which held at some moment between `asked` and now.
    pub fn note_relayed(&mut self, asked: Instant, (earliest, latest): (WallMs, WallMs), now: Instant) {
        if self.is_timely(asked, now) && matches!(self.source, Source::Relays(_)) {
            let bounds_ms = (distance_ms(earliest, now), distance_ms(latest, asked));
            // Of the replies to one round of requests, keep the first: it has had the shortest round trip.
            if self.relayed.is_none_or(|known| known.at <= asked) {
                self.relayed = Some(Reading { bounds_ms, at: now });
                self.find_median(now);
            }
        }
    }

    /// Makes the next reading of the clocks due at once, because a further clock has become reachable.
    pub fn ask_now(&mut self) {
        self.asked_at = None;
    }

    /// Records that a node's clock showed `wall` at some time between `asked` and now.
    pub fn note(&mut self, node: NodeId, asked: Instant, wall: WallMs, now: Instant) {
        if self.is_timely(asked, now) {
            let bounds_ms = (distance_ms(wall, now), distance_ms(wall, asked));
            let is_unchanged = |old: &Reading| old.bounds_ms.0.abs_diff(bounds_ms.0) <= CLOCK_STEP_MS;
            if node != NodeId(0) && self.suspect.get(&node).is_some_and(is_unchanged) {
                self.suspect.append(&mut self.readings);
                self.readings = std::mem::take(&mut self.suspect);
            }
            self.readings.insert(node, Reading { bounds_ms, at: now });
            self.find_median(now);
        }
    }

    /// The cluster's time, if it is known.
    pub fn time(&self, now: Now) -> Option<ClusterTime> {
        let (low, high) = self.median_ms.filter(|_| !self.has_stepped(now))?;
        let at = |distance_ms| wall_at(distance_ms, now.mono);
        // Both clocks are rounded down to milliseconds.
        Some(ClusterTime { earliest: at(low.saturating_sub(1)), latest: at(high.saturating_add(2)) })
    }

    /// The time to use while the cluster's time is unknown. It is this node's wall clock, except that a forward jump is
    /// ignored until the other clocks have had time to reply, and while one of them contradicts it.
    pub fn own_time(&self, now: Now) -> WallMs {
        let before_ms = if self.has_stepped(now) {
            self.trusted_ms(now.mono)
        } else {
            self.before_doubted_step_ms(now.mono)
        };
        before_ms.map_or(now.wall, |before_ms| now.wall.min(wall_at(before_ms, now.mono)))
    }

    /// This node's clock minus the median, in milliseconds.
    pub fn own_offset_ms(&self, now: Now) -> Option<i64> {
        self.offset_ms(self.own_ms, now)
    }

    /// The manager's clock minus the median, in milliseconds, if it was read lately.
    pub fn manager_offset_ms(&self, now: Now) -> Option<i64> {
        let is_recent = |reading: &&Reading| now.mono < reading.at.after_ms(2 * CLOCK_WATCH_MS);
        let (low, high) = self.readings.get(&NodeId(0)).filter(is_recent)?.bounds_ms;
        self.offset_ms(low.midpoint(high), now)
    }

    /// How far a clock is ahead of the median of all clocks, in milliseconds; `None` if that is not known.
    /// `distance_ms` is that clock's time minus this node's monotonic clock. With only two clocks the median is their
    /// midpoint, so each is off by half of their difference.
    fn offset_ms(&self, distance_ms: i64, now: Now) -> Option<i64> {
        let (count, low, high) = self.median(now.mono);
        let is_known = count > 1 && self.is_complete(now.mono) && !self.has_stepped(now);
        is_known.then(|| distance_ms.saturating_sub(low.midpoint(high)))
    }

    fn find_median(&mut self, now: Instant) {
        let (count, low, high) = self.median(now);
        let is_sure = count > 2 || count == 2 && high.abs_diff(low) <= CLOCKS_AGREE_MS;
        self.median_ms = is_sure.then_some((low, high));
    }

    /// The number of clocks that count, and the bounds on their median.
    fn median(&self, now: Instant) -> (usize, i64, i64) {
        let panel = match &self.source {
            Source::Neighbours => None,
            Source::Panel(panel) => Some(panel),
            // Relays that are too far away, or lack the time themselves, must not keep keys from expiring.
            Source::Relays(_) if self.relayed.is_none() && !self.awaits_relay() => None,
            Source::Relays(_) => {
                return self
                    .relayed
                    .map_or((0, 0, 0), |Reading { bounds_ms: (low, high), .. }| (CLOCK_PANEL, low, high));
            }
        };
        let counts = |node| panel.is_none_or(|panel| panel.contains(node));
        let nodes =
            self.readings.range(NodeId(1)..).filter(|&(node, _)| counts(node)).map(|(_, reading)| reading);
        // The manager's clock breaks the tie among an even number of nodes, but only once all have had the time to
        // reply.
        let is_tie = self.is_complete(now) && nodes.clone().count() % 2 == 1;
        let manager = self.readings.get(&NodeId(0)).filter(|_| is_tie);
        let all = nodes.chain(manager).map(|reading| reading.bounds_ms).chain([(self.own_ms, self.own_ms)]);
        let (mut lows, mut highs): (Vec<i64>, Vec<i64>) = all.unzip();
        let count = lows.len();
        (count, *lows.select_nth_unstable((count - 1) / 2).1, *highs.select_nth_unstable(count / 2).1)
    }

    fn is_timely(&self, asked: Instant, now: Instant) -> bool {
        (self.stepped_at..=now).contains(&asked) && now <= asked.after_ms(CLOCK_REPLY_MS_MAX)
    }

    /// Whether all clocks have had the time to reply since this node's clock last jumped.
    fn is_complete(&self, now: Instant) -> bool {
        now >= self.stepped_at.after_ms(CLOCK_REPLY_MS_MAX)
    }

    /// The best known time minus the monotonic clock, or `None` before the clocks were first asked. This node's own
    /// clock comes last, because a clock that jumps may have been wrong before.
    fn trusted_ms(&self, now: Instant) -> Option<i64> {
        let median_ms = self.median_ms.map(|(_, high)| high);
        median_ms.or(self.before_doubted_step_ms(now)).or(Some(self.own_ms).filter(|&own_ms| own_ms != 0))
    }

    /// `before_step_ms`, while the last jump of this node's clock is unconfirmed or contradicted.
    fn before_doubted_step_ms(&self, now: Instant) -> Option<i64> {
        self.before_step_ms.filter(|_| !self.is_complete(now) || self.is_contradicted())
    }

    /// Whether another node's clock is clearly behind this node's.
    fn is_contradicted(&self) -> bool {
        let is_behind =
            |high_ms: i64| high_ms < self.own_ms && high_ms.abs_diff(self.own_ms) > CLOCKS_AGREE_MS;
        self.readings.range(NodeId(1)..).any(|(_, reading)| is_behind(reading.bounds_ms.1))
    }

    fn has_stepped(&self, now: Now) -> bool {
        distance_ms(now.wall, now.mono).abs_diff(self.own_ms) > CLOCK_STEP_MS
    }
}

fn distance_ms(wall: WallMs, mono: Instant) -> i64 {
    wall.0.wrapping_sub(mono.0 / 1000).cast_signed()
}

fn wall_at(distance_ms: i64, mono: Instant) -> WallMs {
    WallMs((mono.0 / 1000).saturating_add_signed(distance_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::CLOCK_ASK_MS;

    const NOON: u64 = 1_800_000_000_000;
    const HOUR: u64 = 3_600_000;
    const START: Instant = Instant(5_000_000);

    /// `others` are the clocks of a peer, the manager, and another peer.
    fn time_with(own: u64, others: &[u64]) -> (Clocks, Option<(u64, u64)>) {
        let (mut clocks, now) = (Clocks::default(), Now { mono: START, wall: WallMs(own) });
        assert!(clocks.take_turn(Now { mono: Instant(0), wall: WallMs(own - START.0 / 1000) }, CLOCK_ASK_MS));
        [1, 0, 2]
            .into_iter()
            .zip(others)
            .for_each(|(node, &wall)| clocks.note(NodeId(node), START, WallMs(wall), START));
        let time = clocks.time(now).map(|time| (time.earliest.0, time.latest.0));
        (clocks, time)
    }

    #[test]
    fn one_wrong_clock_moves_nothing() {
        for wrong in [NOON - HOUR, NOON + HOUR] {
            for (own, others) in
                [(wrong, &[NOON, NOON][..]), (NOON, &[wrong, NOON]), (NOON, &[wrong, wrong, NOON])]
            {
                assert_eq!(time_with(own, others).1, Some((NOON - 1, NOON + 2)));
            }
        }
    }

    #[test]
    fn the_neighbours_stand_in_for_relays_that_give_no_time() {
        let (mut clocks, now) = (time_with(NOON, &[]).0, Now { mono: START, wall: WallMs(NOON) });
        clocks.follow(Source::Relays(vec![NodeId(9)]), START);
        (1..=2).for_each(|node| clocks.note(NodeId(node), START, WallMs(NOON), START));
        for _ in 0..CLOCK_RELAY_TURNS_MAX {
            assert_eq!(clocks.time(now), None);
            assert!(clocks.take_turn(now, 0));
        }
        assert_eq!(clocks.time(now).map(|time| time.earliest), Some(WallMs(NOON - 1)));
        clocks.note_relayed(START, (WallMs(NOON + HOUR), WallMs(NOON + HOUR)), START);
        assert_eq!(clocks.time(now).map(|time| time.earliest), Some(WallMs(NOON + HOUR - 1)));
    }

    #[test]
    fn only_the_wrong_clock_has_an_offset() {
        let offsets = |own, others: &[u64]| {
            let (clocks, now) = (time_with(own, others).0, Now { mono: START, wall: WallMs(own) });
            (clocks.own_offset_ms(now), clocks.manager_offset_ms(now))
        };
        let hour = HOUR.cast_signed();
        assert_eq!(offsets(NOON - HOUR, &[NOON, NOON, NOON]), (Some(-hour), Some(0)));
        assert_eq!(offsets(NOON, &[NOON - HOUR, NOON, NOON]), (Some(0), Some(0)));
        assert_eq!(offsets(NOON, &[NOON, NOON + HOUR, NOON]), (Some(0), Some(hour)));
        assert_eq!(offsets(NOON, &[NOON + HOUR]), (Some(-hour / 2), None));
        assert_eq!(offsets(NOON, &[]), (None, None));
    }

    #[test]
    fn the_time_is_unknown_until_two_clocks_agree_or_a_third_decides() {
        assert_eq!(time_with(NOON, &[]).1, None);
        assert_eq!(time_with(NOON, &[NOON + HOUR]).1, None);
        assert_eq!(time_with(NOON, &[NOON + 40]).1, Some((NOON - 1, NOON + 42)));
    }

    #[test]
    fn a_dead_node_outvotes_the_machine_of_a_node_and_the_manager_when_its_clock_jumps() {
        let (mut clocks, _) = time_with(NOON, &[NOON, NOON, NOON]);
        for later_ms in [1, 5000] {
            let now = Now { mono: START.after_ms(later_ms), wall: WallMs(NOON + HOUR + later_ms) };
            assert!(clocks.take_turn(now, CLOCK_ASK_MS));
            clocks.note(NodeId(0), now.mono, now.wall, now.mono);
            clocks.note(NodeId(1), now.mono, WallMs(NOON + later_ms), now.mono);
            assert_eq!(clocks.time(now).map(|time| time.earliest), Some(WallMs(NOON + later_ms - 1)));
        }
    }

    #[test]
    fn a_jump_ahead_is_not_believed_before_the_others_could_reply() {
        let (mut clocks, _) = time_with(NOON, &[NOON, NOON]);
        let at = |later_ms| Now { mono: START.after_ms(later_ms), wall: WallMs(NOON + HOUR + later_ms) };
        assert_eq!(clocks.own_time(at(1)), WallMs(NOON + 1));
        assert!(clocks.take_turn(at(1), CLOCK_ASK_MS));
        assert_eq!(clocks.own_time(at(47)), WallMs(NOON + 47));
        let late = at(1 + CLOCK_REPLY_MS_MAX);
        assert_eq!(clocks.own_time(late), late.wall);
    }

    #[test]
    fn a_jump_ahead_is_not_believed_while_the_only_living_peer_contradicts_it() {
        let (mut clocks, _) = time_with(NOON, &[NOON]);
        let at = |later_ms| Now { mono: START.after_ms(later_ms), wall: WallMs(NOON + HOUR + later_ms) };
        assert!(clocks.take_turn(at(1), CLOCK_ASK_MS));
        clocks.note(NodeId(1), at(1).mono, WallMs(NOON + 1), at(1).mono);
        let late_ms = 1 + CLOCK_REPLY_MS_MAX;
        assert_eq!((clocks.time(at(late_ms)), clocks.own_time(at(late_ms))), (None, WallMs(NOON + late_ms)));
    }

    #[test]
    fn a_clock_that_was_ahead_and_jumps_again_falls_back_on_the_time_of_the_cluster() {
        let (mut clocks, _) = time_with(NOON + HOUR, &[NOON, NOON]);
        for jumps in 1..=2 {
            let now = Now { mono: START.after_ms(jumps), wall: WallMs(NOON + (1 + jumps) * HOUR) };
            assert_eq!(clocks.own_time(now), WallMs(NOON + jumps));
            assert!(clocks.take_turn(now, CLOCK_ASK_MS));
            assert_eq!(clocks.own_time(now), WallMs(NOON + jumps));
        }
    }

    #[test]
    fn readings_from_before_a_suspension_do_not_count() {
        let (mut clocks, _) = time_with(NOON, &[NOON, NOON]);
        let awake = Now { mono: START.after_ms(1), wall: WallMs(NOON + HOUR) };
        assert_eq!(clocks.time(awake), None);
        assert!(clocks.take_turn(awake, CLOCK_ASK_MS));
        (0..2).for_each(|node| clocks.note(NodeId(node), START, WallMs(NOON), awake.mono));
        assert_eq!(clocks.time(awake), None);
    }
}
