//! One node as a source of names for one watch: how far it has been read, and its poll in flight.

use crate::limits::WATCH_PAUSE_MS;
use gtstore_cluster::limits::FEED_WAIT_MS;
use gtstore_protocol::limits::REQUEST_TTL_MS;
use gtstore_protocol::types::{Instant, RequestId};
use gtstore_protocol::wire::peer::{Bookmark, Since};

#[derive(Debug)]
pub(super) struct Source {
    /// What the next poll asks for.
    pub(super) since: Since,
    /// All names before it have been received.
    pub(super) bookmark: Option<Bookmark>,
    /// The number of the link to it; `None` while it is away.
    link: Option<u32>,
    /// The poll in flight.
    asked: Option<RequestId>,
    /// When that counts as lost, or else when the next may be sent.
    due: Instant,
    /// When it last had no further names; `None` if it has now, or has not replied on this link.
    drained_at: Option<Instant>,
}

impl Source {
    pub(super) fn new(since: Since) -> Self {
        let bookmark = if let Since::Bookmark(bookmark) = since { Some(bookmark) } else { None };
        Self { since, bookmark, link: None, asked: None, due: Instant(0), drained_at: None }
    }

    pub(super) fn is_reached(&self) -> bool {
        self.link.is_some()
    }

    /// The time up to which all of its changes have been named, if it is not behind. A reply to the poll
    /// in flight would have come before whatever was last heard of it.
    pub(super) fn complete_until(&self, heard_at: Instant) -> Option<Instant> {
        self.drained_at.map(|at| if self.asked.is_some() { at.max(heard_at) } else { at })
    }

    /// Gives up a poll that is overdue, or whose link has broken. The node may have restarted since, so a walk is void.
    pub(super) fn follow(&mut self, now: Instant, link: Option<u32>) {
        let has_broken = std::mem::replace(&mut self.link, link) != link;
        if has_broken || (self.asked.is_some() && now >= self.due) {
            (self.asked, self.due, self.drained_at) = (None, now, None);
            if matches!(self.since, Since::Walk(_)) {
                self.since = self.bookmark.map_or(Since::Start, Since::Bookmark);
            }
        }
    }

    pub(super) fn may_ask(&self, now: Instant) -> bool {
        self.is_reached() && self.asked.is_none() && now >= self.due
    }

    /// Notes a poll, and returns how long that may wait.
    pub(super) fn ask(&mut self, now: Instant, request: RequestId) -> u32 {
        let wait_ms = if self.drained_at.is_some() { FEED_WAIT_MS } else { 0 };
        (self.asked, self.due) = (Some(request), now.after_ms((wait_ms + REQUEST_TTL_MS).into()));
        wait_ms
    }

    pub(super) fn awaits(&self, request: RequestId) -> bool {
        self.asked == Some(request)
    }

    /// Takes a page. The next one waits for another turn of the loop, since this node answers itself at once.
    pub(super) fn advance(&mut self, now: Instant, next: Since, has_more: bool) {
        (self.asked, self.due, self.drained_at) =
            (None, now.after_us(has_more.into()), (!has_more).then_some(now));
        if let Since::Bookmark(bookmark) = next {
            self.bookmark = Some(bookmark);
        }
        self.since = next;
    }

    pub(super) fn rest(&mut self, now: Instant) {
        (self.asked, self.due, self.drained_at) = (None, now.after_ms(WATCH_PAUSE_MS), None);
    }

    /// When it needs a look, if that is still to come.
    pub(super) fn deadline(&self, now: Instant) -> Option<Instant> {
        (self.is_reached() && self.due > now).then_some(self.due)
    }
}
