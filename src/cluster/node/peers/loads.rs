//! Which links have a backlog, so that timeouts can follow progress (`docs/design/membership.md`, "Slow links").
//!
//! The sockets report a loaded link every [`LOAD_REPORT_MS`], and say nothing of the others. A wait for a loaded link
//! needs no limit of its own: bytes that move count as a reply, so a link on which nothing moves has a silent peer.

use super::Peers;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::SATURATED_MS;
use crate::pending::RowId;
use gtstore_protocol::limits::links::LOAD_REPORT_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::transport::Load;
use gtstore_protocol::types::{Instant, NodeId};

/// How long a report holds, in milliseconds. The next one may be late by a turn of the event loop.
const REPORT_KEPT_MS: u64 = 3 * LOAD_REPORT_MS;

/// What the reports on one link have said.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backlog {
    /// Until when the link counts as carrying requests of this node, and replies to it.
    pub sending_until: Instant,
    pub receiving_until: Instant,
    /// Until when it counts as carrying a large request that will not arrive soon.
    pub far_until: Instant,
    /// Until when it counts as saturated, so that replies may be late.
    pub saturated_until: Instant,
}

impl Backlog {
    /// Until when the link counts as loaded in either direction.
    pub fn until(&self) -> Instant {
        self.sending_until.max(self.receiving_until)
    }
}

impl Peers {
    pub fn note_load(&mut self, node: NodeId, lane: Lane, load: Load, now: Instant) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let (backlog, until) = (&mut peer.backlogs[lane as usize], now.after_ms(REPORT_KEPT_MS));
        if load.is_sending {
            backlog.sending_until = until;
        }
        if load.is_sending && load.has_moved {
            backlog.saturated_until = now.after_ms(SATURATED_MS);
        }
        if load.is_receiving {
            backlog.receiving_until = until;
        }
        backlog.far_until = if load.is_far_from_end { until } else { now };
    }

    /// The backlog of the link that carries a lane.
    pub fn backlog(&self, node: NodeId, lane: Lane) -> Backlog {
        let Some(peer) = self.peers.get(&node) else { return Backlog::default() };
        peer.backlogs[if peer.has_bulk { lane } else { Lane::Foreground } as usize]
    }
}

impl Env {
    /// Whether a peer's foreground link still carries earlier requests, so that a repeat would only queue behind them.
    pub fn is_sending_to(&self, node: NodeId) -> bool {
        self.now() < self.peers.backlog(node, Lane::Foreground).sending_until
    }

    /// Sets the timer of a row that is due again, if its timeout follows links that have lately had a backlog. Returns
    /// whether it has.
    pub fn put_off(&mut self, id: RowId) -> bool {
        let Some(transit) = self.base.pending.take_transit(id) else { return false };
        let heard = transit.peers.iter().filter(|&&node| self.peers.is_well(node, transit.lane));
        let since =
            heard.map(|&node| self.peers.backlog(node, transit.lane).until()).max().unwrap_or_default();
        let is_early = since > Instant::default()
            && self.now() < since.after_ms(transit.timeout_ms)
            && !self.is_planted(Mutant::FetchByClock);
        if is_early {
            self.base.pending.wait_in_transit(id, transit, since);
        }
        is_early
    }
}
