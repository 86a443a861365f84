//! One node as a source of changed keys for one watch: how far its changes have been read, and the poll in flight.

use crate::limits::WATCH_PAUSE_MS;
use gtstore_protocol::limits::REQUEST_TTL_MS;
use gtstore_protocol::types::{Instant, RequestId};
use gtstore_protocol::wire::peer::{Bookmark, Since};

#[derive(Debug)]
pub(crate) struct Source {
    /// What the next poll asks for.
    pub(crate) since: Since,
    /// The position in the node's sequence of changes before which all changes have been received.
    pub(crate) bookmark: Option<Bookmark>,
    /// The version of the link to the node, which changes when requests may have been lost; `None` while it is
    /// unreachable.
    link: Option<u32>,
    /// The poll in flight.
    asked: Option<RequestId>,
    /// When the latest poll was sent.
    asked_at: Instant,
    /// With a poll in flight, when that poll counts as lost. Otherwise, when the next poll may be sent.
    due: Instant,
    /// When the poll was sent to which the node last replied that it had no further changes. `None` if it has more now,
    /// or has not replied on this link.
    complete_until: Option<Instant>,
}

impl Source {
    pub(crate) fn new(since: Since) -> Self {
        let bookmark = if let Since::Bookmark(bookmark) = since { Some(bookmark) } else { None };
        Self {
            since,
            bookmark,
            link: None,
            asked: None,
            asked_at: Instant(0),
            due: Instant(0),
            complete_until: None,
        }
    }

    pub(crate) fn is_reached(&self) -> bool {
        self.link.is_some()
    }

    /// The time up to which all of the node's changes have been received; `None` if the watch is behind. A reply
    /// proves nothing about the time after its poll was sent, because it may have been delayed on its way.
    pub(crate) fn complete_until(&self) -> Option<Instant> {
        self.complete_until
    }

    /// Abandons a poll that is overdue, or whose link has broken. The node may have restarted since, so a scan of its
    /// index that is in progress starts again from the last known position.
    pub(crate) fn follow(&mut self, now: Instant, link: Option<u32>) {
        let has_broken = std::mem::replace(&mut self.link, link) != link;
        if has_broken || (self.asked.is_some() && now >= self.due) {
            (self.asked, self.due, self.complete_until) = (None, now, None);
            if matches!(self.since, Since::Walk(_)) {
                self.since = self.bookmark.map_or(Since::Start, Since::Bookmark);
            }
        }
    }

    pub(crate) fn may_ask(&self, now: Instant) -> bool {
        self.is_reached() && self.asked.is_none() && now >= self.due
    }

    /// Records that a poll is sent, and returns how many milliseconds the node may hold it while waiting for changes.
    pub(crate) fn ask(&mut self, now: Instant, request: RequestId, wait_ms_max: u32) -> u32 {
        let wait_ms = if self.complete_until.is_some() { wait_ms_max } else { 0 };
        self.asked_at = now;
        (self.asked, self.due) = (Some(request), now.after_ms((wait_ms + REQUEST_TTL_MS).into()));
        wait_ms
    }

    pub(crate) fn awaits(&self, request: RequestId) -> bool {
        self.asked == Some(request)
    }

    /// Records a page of changes. If more follow, the next poll waits for another turn of the loop, because the local
    /// node answers its own polls at once.
    pub(crate) fn advance(&mut self, now: Instant, next: Since, has_more: bool) {
        (self.asked, self.due, self.complete_until) =
            (None, now.after_us(has_more.into()), (!has_more).then_some(self.asked_at));
        if let Since::Bookmark(bookmark) = next {
            self.bookmark = Some(bookmark);
        }
        self.since = next;
    }

    pub(crate) fn rest(&mut self, now: Instant) {
        (self.asked, self.due, self.complete_until) = (None, now.after_ms(WATCH_PAUSE_MS), None);
    }

    /// When the poll times out or the next one is due, if that is in the future.
    pub(crate) fn deadline(&self, now: Instant) -> Option<Instant> {
        (self.is_reached() && self.due > now).then_some(self.due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_reply_proves_nothing_about_the_time_after_its_poll_was_sent() {
        let (mut source, sent) = (Source::new(Since::Now), Instant(1_000_000));
        source.follow(sent, Some(0));
        source.ask(sent, RequestId(1), 250);
        source.advance(sent.after_ms(700), Since::Now, false);
        assert_eq!(source.complete_until(), Some(sent));
        assert_eq!(source.ask(sent.after_ms(700), RequestId(2), 250), 250);
        assert_eq!(source.complete_until(), Some(sent));
    }
}
