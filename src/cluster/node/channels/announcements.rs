//! A leader's notice that a batch with messages has taken effect
//! (`docs/design/redis-connections.md`, "Messages and writes").
//!
//! It does not travel in the streams, but on the links that carry the leader's replies. So each node gets it before any
//! reply that shows the batch's writes.

use crate::base::Requester;
use crate::env::Env;
use crate::io::Output;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{NodeId, RequestId};
use gtstore_protocol::wire::local::ChannelEvent;
use gtstore_protocol::wire::peer::{Announcement, ClusterReply};

impl Env {
    /// Tells all nodes of a batch, this one included.
    pub(crate) fn announce(&mut self, announcement: Announcement) {
        for conn in self.peers.callers.latest_links() {
            self.base.reply(Requester { conn, request: RequestId(0) }, ClusterReply::Announced(announcement));
        }
        self.hear_announcement(announcement);
    }

    /// Announces the keyspace notifications of this turn, unless that is done. The node sends them itself at the end of
    /// the turn, so the announcement names no sender.
    pub(crate) fn announce_events(&mut self) {
        if self.base.events_id.is_none()
            && self.base.listeners.has_any
            && self.base.view.level() >= Level::THIRTEEN
        {
            let batch = u64::from(self.me().0) << 48 ^ self.now().0;
            self.base.events_id = Some(batch);
            self.announce(Announcement { sender: NodeId(0), batch });
        }
    }

    /// Passes an announcement to the Redis port.
    pub(crate) fn hear_announcement(&mut self, Announcement { sender, batch }: Announcement) {
        let event = ChannelEvent::Announced { batch, is_own: sender == self.me(), at: self.now() };
        self.base.out.push(Output::Channels(vec![event]));
    }
}
