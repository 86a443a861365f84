//! What only the connections between nodes have: long messages in [parts](gtstore_protocol::wire::frame::parts), and
//! reports on a backlog (`docs/design/membership.md`, "Slow links").
//!
//! A link is *loaded* while it has bytes that the socket has not taken or the peer has not acknowledged, or while a
//! reply has arrived in part. The node gets a [`Load`] for each loaded link that it has dialed, every
//! [`LOAD_REPORT_MS`]. A link that keeps up is on no list, and costs neither a timer nor a system call.

use super::conn::{Arriving, Conn, Phase};
use super::room::Pool;
use super::{Net, NetEvent, lookup, now_if_due};
use crate::clock;
use crate::limits::{OUTBOX_BYTES_MAX, PARTS_BYTES_PER_WRITE};
use gtstore_protocol::limits::links::{LOAD_REPORT_MS, WHOLE_BULK_BYTES_MAX, WHOLE_BYTES_MAX};
use gtstore_protocol::ring::Level;
use gtstore_protocol::transport::Load;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::frame::parts::{BySize, Inbox, Outbox, Size, TAKEN};
use gtstore_protocol::wire::frame::{Frame, FrameError};
use gtstore_protocol::wire::hello::Role;
use std::io;
use std::time::{Duration, Instant};

/// The state of a connection between two nodes.
#[derive(Debug, Default)]
pub(super) struct Link {
    is_bulk: bool,
    /// A longer message is sent in parts.
    pub(super) whole_bytes_max: usize,
    pub(super) outbox: Outbox,
    inbox: Inbox,
    reserved: BySize<Option<Arriving>>,
    /// The bytes that the socket has taken after it was full, which it does only when the peer acknowledges others.
    drained_bytes: u64,
    /// Whether the connection is on the list of loaded links.
    is_listed: bool,
}

/// The loaded links.
#[derive(Debug, Default)]
pub(super) struct Loads {
    listed: Vec<Listed>,
    sweep_at: Option<Instant>,
    reports: Vec<(ConnId, Load)>,
}

#[derive(Debug)]
struct Listed {
    conn: ConnId,
    /// The latest [`Conn::progress`], and when it was first seen.
    progress: u64,
    moved_at: Instant,
}

impl Link {
    /// The state for a connection of this role, if that is a link between nodes.
    pub(super) fn of(role: Role, level: Level) -> Option<Box<Self>> {
        let is_bulk = match role {
            Role::Peer(_) => false,
            Role::PeerBulk(_) => true,
            Role::Client(_) | Role::Member(_) | Role::Applicant | Role::Manager => return None,
        };
        let mut link = Box::new(Self { is_bulk, ..Self::default() });
        link.follow(level);
        Some(link)
    }

    /// Sends parts if the cluster's level has them. They are read at every level.
    pub(super) fn follow(&mut self, level: Level) {
        self.whole_bytes_max = match self.is_bulk {
            _ if level < Level::TWELVE => usize::MAX,
            true => WHOLE_BULK_BYTES_MAX,
            false => WHOLE_BYTES_MAX,
        };
    }

    /// Counts a write to a socket that `was_full` before it. Fails if too much waits for the peer.
    pub(super) fn note_written(&mut self, bytes: usize, was_full: bool) -> io::Result<()> {
        self.drained_bytes += if was_full { bytes as u64 } else { 0 };
        match self.outbox.bytes() > OUTBOX_BYTES_MAX {
            true => Err(io::Error::other(format!("over {OUTBOX_BYTES_MAX} bytes wait to be sent to it"))),
            false => Ok(()),
        }
    }

    /// Whether a message in parts has begun, and has no memory yet.
    #[inline]
    pub(super) fn wants_room(&self) -> bool {
        self.inbox.wanted(Size::Medium).or(self.inbox.wanted(Size::Large)).is_some()
    }
}

impl Conn {
    /// Queues the acknowledgement of the parts that have arrived, if one is due.
    #[inline]
    pub(super) fn acknowledge_parts(&mut self) {
        if let Some(write) = self.link.as_mut().and_then(|link| link.inbox.acknowledge()) {
            self.queue_body((TAKEN, RequestId(0)), write);
        }
    }

    /// Queues the next parts, if the socket has taken all else. Returns whether there were any.
    #[inline]
    pub(super) fn cut_parts(&mut self) -> bool {
        if self.link.as_ref().is_none_or(|link| link.outbox.is_idle()) || self.has_unsent() {
            return false;
        }
        let (now, Self { link: Some(link), writer, .. }) = (clock::mono(), self) else { return false };
        while writer.len() < PARTS_BYTES_PER_WRITE && link.outbox.cut(writer, now) {}
        !writer.is_empty()
    }

    /// The places for all reservations of memory that the connection may have.
    pub(super) fn reservations(&mut self) -> impl Iterator<Item = &mut Option<Arriving>> {
        let of_parts =
            self.link.iter_mut().flat_map(|link| [&mut link.reserved.medium, &mut link.reserved.large]);
        of_parts.chain([&mut self.arriving])
    }

    /// The load of a link, if it has any. Requests that arrive are left to the timeouts of their reservations.
    #[inline]
    fn load(&self) -> Option<Load> {
        let link = self.link.as_ref()?;
        let is_sending = !link.outbox.is_idle() || (self.is_dialed && self.awaits_writable);
        let is_receiving = self.is_dialed && (self.has_undecoded() || !link.inbox.is_empty());
        (is_sending || is_receiving).then(|| Load {
            is_sending,
            is_receiving,
            has_moved: false,
            is_far_from_end: link.outbox.is_far_from_end(),
        })
    }

    /// A count that rises when the peer sends or acknowledges bytes.
    fn progress(&self) -> u64 {
        self.received_bytes + self.link.as_ref().map_or(0, |link| link.drained_bytes)
    }
}

impl Loads {
    /// Lists a connection after a read or a write, if it is a loaded link.
    #[inline]
    pub(super) fn note(&mut self, conn: ConnId, found: &mut Conn) {
        if found.load().is_some()
            && let Some(link) = found.link.as_mut().filter(|link| !link.is_listed)
        {
            link.is_listed = true;
            let now = Instant::now();
            self.listed.push(Listed { conn, progress: found.progress(), moved_at: now });
            self.sweep_at.get_or_insert(now + Duration::from_millis(LOAD_REPORT_MS));
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.sweep_at
    }
}

impl Net {
    /// The next of the last poll's reports on the loaded links that this process has dialed.
    #[inline]
    pub fn take_load(&mut self) -> Option<(ConnId, Load)> {
        self.loads.reports.pop()
    }

    /// Whether long messages on this connection travel in parts, so that they hold up no others.
    #[must_use]
    pub fn sends_parts(&self, conn: ConnId) -> bool {
        self.find(conn)
            .and_then(|found| found.link.as_ref())
            .is_some_and(|link| link.whole_bytes_max < usize::MAX)
    }

    /// Takes a part, or an acknowledgement of parts.
    pub(super) fn take_part(
        &mut self,
        conn: ConnId,
        frame: &Frame,
        events: &mut Vec<NetEvent>,
    ) -> Result<(), FrameError> {
        self.mark_dirty(conn);
        let Some(found) = lookup(&mut self.conns, conn) else { return Ok(()) };
        let (cap, Some(link)) = (found.body_cap(), &mut found.link) else { return Ok(()) };
        if frame.kind == TAKEN {
            return link.outbox.note_taken(frame, clock::mono());
        }
        if let Some((size, frame)) = link.inbox.take(frame, cap)? {
            self.room.leave(link.reserved.of(size).take());
            events.push(NetEvent::Frame { conn, frame });
        }
        Ok(())
    }

    /// Reserves memory for the messages that have begun. Returns whether the connection may be read on, which it may
    /// while a large message waits: its sender sends no part of it before the grant.
    pub(super) fn admit_parts(&mut self, conn: ConnId) -> bool {
        for (size, pool) in [(Size::Large, Pool::Nodes), (Size::Medium, Pool::Medium)] {
            let Some(found) = lookup(&mut self.conns, conn) else { return false };
            let Some(bytes) = found.link.as_ref().and_then(|link| link.inbox.wanted(size)) else { continue };
            // A reply needs no reservation, because this process has asked for it.
            let is_reply = matches!(found.phase, Phase::Asking { .. });
            let reserved = if is_reply { None } else { self.room.reserve((conn, found), pool, bytes) };
            if let Some(link) = found.link.as_mut().filter(|_| is_reply || reserved.is_some()) {
                *link.reserved.of(size) = reserved;
                link.inbox.admit(size);
                self.mark_dirty(conn);
            } else if size == Size::Medium {
                return false;
            }
        }
        true
    }

    /// Reports on the loaded links if that is due, and closes those on which nothing has moved for long. The kernel of
    /// a stopped process acknowledges a window of parts, so TCP would keep such a link and its backlog for ever.
    pub(super) fn sweep_loads(&mut self) {
        let Some(now) = now_if_due(self.loads.sweep_at) else { return };
        let (Loads { listed, sweep_at, reports }, timeout) = (&mut self.loads, self.room.frame_timeout);
        let mut stuck = Vec::new();
        reports.clear();
        listed.retain_mut(|Listed { conn, progress, moved_at }| {
            let Some(found) = lookup(&mut self.conns, *conn) else { return false };
            let Some(load) = found.load() else {
                found.link.iter_mut().for_each(|link| link.is_listed = false);
                return false;
            };
            let has_moved = std::mem::replace(progress, found.progress()) != *progress;
            *moved_at = if has_moved { now } else { *moved_at };
            stuck.extend((now >= *moved_at + timeout).then_some(*conn));
            reports.extend(found.is_dialed.then_some((*conn, Load { has_moved, ..load })));
            true
        });
        *sweep_at = (!listed.is_empty()).then(|| now + Duration::from_millis(LOAD_REPORT_MS));
        for conn in stuck {
            self.end(conn, &format_args!("a long message has not moved for {timeout:?}"));
        }
    }
}
