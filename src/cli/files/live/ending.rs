//! Decides whether a copy that equals its quiet source is complete. It does no I/O.
//!
//! A source is just as quiet if its writers have gone to another server. So the import ends only on evidence from after
//! that silence began, and without such evidence it fails.

use super::doubt::Doubt;
use super::group::Finding;
use super::lag::Lag;
use super::sentinels::Sentinels;
use crate::limits::{SOURCE_DOUBT_MAX, SOURCE_QUIET};
use std::time::Instant;

/// The wait for evidence. It begins anew if the source is written again, or stops answering.
pub(super) struct Ending {
    /// When the copy was found equal to the quiet source.
    pub(super) since: Instant,
    /// The goal of the first finding. Later ones would run ahead for as long as keys expire.
    goal: Option<u64>,
    /// When the copy was last short of that goal.
    behind_at: Option<Instant>,
}

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    Complete,
    Wait(Doubt),
    Refuse(Doubt),
}

impl Ending {
    pub(super) fn new(since: Instant) -> Self {
        Self { since, goal: None, behind_at: None }
    }

    /// `found` is the latest finding, with the time at which its inspection began.
    pub(super) fn judge(
        &mut self,
        now: Instant,
        lag: &Lag,
        found: Option<(Instant, &Finding)>,
        sentinels: &Sentinels,
    ) -> Verdict {
        let doubt = match found.filter(|(began, _)| *began >= self.since) {
            None => Some(Doubt::Unasked),
            Some((_, finding)) => {
                let is_behind = self.is_behind(now, lag, finding.goal);
                let is_vouched =
                    |it: &Doubt| matches!(it, Doubt::Silent(_)) && sentinels.vouch_since(self.since);
                let doubt = finding.doubt.clone().filter(|doubt| !is_vouched(doubt));
                // A firewall that refuses connections to a replica also keeps most sentinels away.
                let walled = finding.refusing.clone().filter(|_| sentinels.are_silent_since(self.since));
                doubt
                    .or(walled.map(Doubt::Silent))
                    .or(is_behind.then_some(Doubt::Behind))
                    .or_else(|| sentinels.doubt(now))
            }
        };
        match doubt {
            None => Verdict::Complete,
            Some(doubt) if doubt.is_final() || now >= self.since + SOURCE_DOUBT_MAX => Verdict::Refuse(doubt),
            Some(doubt) => Verdict::Wait(doubt),
        }
    }

    /// Whether writes of the master may still be on their way. When a stalled link recovers, they come right behind its
    /// first bytes, so the source must be quiet once more after the goal is reached.
    fn is_behind(&mut self, now: Instant, lag: &Lag, goal: u64) -> bool {
        if !lag.has_applied(*self.goal.get_or_insert(goal)) {
            self.behind_at = Some(now);
        }
        self.behind_at.is_some_and(|at| !lag.is_complete_since(at + SOURCE_QUIET))
    }
}
