//! Keeps Redis commands from timing out while this leader waits for a slow link (`docs/design/membership.md`,
//! "Slow links").
//!
//! ```text
//! a link that the leader waits for carries bytes --> the commands of its own Redis port get more time
//!                                                '--Delayed--> a forwarder with a Redis client --Renew--> more time
//! ```
//! A Redis client names no timeout. The deadline of its command only serves to try another leader, and that would be
//! no faster. Only the forwarder knows whether a request is of a Redis client, and whether that still waits.

use super::Strong;
use super::jobs::job::Work;
use crate::base::Requester;
use crate::env::Env;
use crate::limits::DELAY_NOTICE_MS;
use crate::requests::request::ReplyTo;
use gtstore_protocol::limits::{PENDING_ROWS_MAX, REQUEST_TTL_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, Instant, NodeId, RequestId};
use gtstore_protocol::wire::local;
use gtstore_protocol::wire::peer::PeerReply;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Delays {
    /// When the jobs were last told of a delay.
    noted_at: Instant,
    /// The deadlines that forwarders have renewed since the last check of deadlines.
    renewed: BTreeMap<(ConnId, RequestId), Instant>,
}

impl Strong {
    /// Handles a report that the foreground link to a peer has a backlog.
    pub fn on_link_loaded(&mut self, peer: NodeId, env: &mut Env) {
        let now = env.now();
        if now < self.delays.noted_at.after_ms(DELAY_NOTICE_MS)
            || !env.hears(peer)
            || !(self.leader.rounds.awaits(peer)
                || self.settlements.awaits(peer)
                || self.leader.takeovers.awaits(peer))
            || env.is_planted(Mutant::ExpireInTransit)
        {
            return;
        }
        self.delays.noted_at = now;
        self.apply_renewals();
        for job in self.jobs.iter_mut().filter(|job| job.started.after_ms(DELAY_NOTICE_MS) <= now) {
            let Work::Call(call) = &mut job.work else { continue };
            let is_extended = match call.to {
                ReplyTo::Client { requester, .. } => requester.conn == local::CONN,
                ReplyTo::Forwarder(to) if env.base.view.level() >= Level::TWELVE => {
                    env.base.reply(to, PeerReply::Delayed);
                    env.is_planted(Mutant::OutliveForwarder)
                }
                ReplyTo::Forwarder(_) | ReplyTo::Bundle(_) => false,
            };
            // If the call has expired, this node has stalled, and the client may have gone on elsewhere.
            if is_extended && now < call.expiry() {
                call.outlast_delay(now.after_ms(REQUEST_TTL_MS.into()));
                env.base.delayed_at = now;
            }
        }
    }

    /// Takes a new deadline for a forwarded request, which may be among the jobs.
    pub fn renew(&mut self, of: Requester, deadline: Instant) {
        if self.delays.renewed.len() >= PENDING_ROWS_MAX {
            self.apply_renewals();
        }
        self.delays.renewed.insert((of.conn, of.request), deadline);
    }

    /// Gives the calls their renewed deadlines, in one walk over the jobs.
    pub(super) fn apply_renewals(&mut self) {
        let renewed = std::mem::take(&mut self.delays.renewed);
        for job in self.jobs.iter_mut().take_while(|_| !renewed.is_empty()) {
            if let Work::Call(call) = &mut job.work
                && let ReplyTo::Forwarder(to) = call.to
                && let Some(&deadline) = renewed.get(&(to.conn, to.request))
            {
                call.outlast_delay(deadline);
            }
        }
    }
}
