//! Connects a server's sieves, recorder and sockets, and answers questions about its activity.

use crate::server::Server;
use gtstore_cluster::node::{Node, Sieve};
use gtstore_ports::activity::Recorder;
use gtstore_ports::redis::session::Sessions;
use gtstore_ports::report::activity::grouped;
use gtstore_protocol::limits::activity::{SLOW_US, STEP_MS};
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use gtstore_protocol::wire::activity::{ActivityReply, Ask, ClientGroup, Mirroring, Origin, Told};
use gtstore_protocol::wire::client::ClientReply;

/// Its times need no deadline, since a node has turns all the time.
#[derive(Default)]
pub(crate) struct Activity {
    recorder: Recorder,
    step_at: Instant,
    second_at: Instant,
}

impl Server {
    /// Takes the node's notes. It must precede the replies, after which the gateway no longer knows who has asked.
    #[cold]
    pub(crate) fn record_notes(&mut self, sieve: &mut Sieve) {
        for mut note in std::mem::take(&mut sieve.notes) {
            (note.timed.origin, note.timed.stall_us) = (self.origin_of(note.asker), self.lag_us());
            self.activity.recorder.record(self.now.mono, note, sieve.is_saturated());
        }
    }

    /// Ends a node's turn: takes the notes of its Redis port, and does what is due.
    #[inline]
    pub(crate) fn tend_activity(&mut self, node: &mut Node) {
        if self.service.redis_sessions().is_some_and(|it| !it.sieve().notes.is_empty()) {
            self.record_redis_notes(node);
        }
        if self.now.mono >= self.activity.step_at {
            self.step_activity(node);
        }
    }

    /// For an erasure.
    pub(crate) fn forget_keys(&mut self) {
        self.activity.recorder.forget_keys();
        self.service.redis_sessions().into_iter().for_each(Sessions::forget_keys);
    }

    /// Answers a question that has passed the door.
    pub(crate) fn tell_activity(
        &mut self,
        (conn, request): (ConnId, RequestId),
        ask: Ask,
        mut node: Option<&mut Node>,
    ) {
        match self.answer_activity((conn, request), ask, node.as_deref_mut()) {
            Ok(told) => self.net.send(conn, request, &ActivityReply::Told(told)),
            Err(text) => self.net.send(conn, request, &ClientReply::Error(text)),
        };
        node.into_iter().for_each(|node| self.tune_sieves(node));
    }

    fn answer_activity(
        &mut self,
        asker: (ConnId, RequestId),
        ask: Ask,
        node: Option<&mut Node>,
    ) -> Result<Told, String> {
        let (now, threshold_us, origin) = (self.now.mono, self.slow_us(), self.origin_of(asker));
        let (node, recorder) = (node.ok_or("the manager has no keys"), &mut self.activity.recorder);
        Ok(match ask {
            Ask::Slow { by_duration, limit } => {
                Told::Slow { threshold_us, requests: recorder.slow(by_duration, limit) }
            }
            Ask::Keys => recorder.keys(now, node?),
            Ask::Follow { id, prefix } => {
                let keyspace = node?.table().and_then(|table| table.keyspace(&prefix.keyspace));
                keyspace.ok_or_else(|| format!("there is no keyspace {:?}", prefix.keyspace))?;
                recorder.follow(now, id, &prefix)?
            }
            Ask::Writes { id, keys } => node?.held_writes(id, &keys),
            Ask::Backups => recorder.backups(now, node?),
            Ask::Mirroring(report) => {
                recorder.note_mirror(now, Mirroring { origin, ..report });
                Told::Noted
            }
            Ask::Clients => {
                let all = self.clients_but(asker.0);
                Told::Clients {
                    connections: all.len() as u32,
                    groups: grouped(all.into_iter().map(|it| it.1)),
                }
            }
            Ask::Disconnect { host, protocol, user } => {
                let mut meant = self.clients_but(asker.0);
                meant.retain(|(conn, ClientGroup { origin, .. })| {
                    origin.addr == host
                        && protocol.is_none_or(|protocol| protocol == origin.protocol)
                        && user.as_ref().is_none_or(|user| *user == origin.user)
                        && !self.service.awaits_servers(*conn)
                });
                meant.iter().for_each(|(conn, _)| self.net.end(*conn, &"an operator has disconnected it"));
                Told::Disconnected(meant.len() as u32)
            }
        })
    }

    fn clients_but(&self, asker: ConnId) -> Vec<(ConnId, ClientGroup)> {
        let mut all: Vec<_> =
            self.net.clients().filter(|it| it.0 != asker && !self.service.is_of_gateway(it.0)).collect();
        all.iter_mut().for_each(|(conn, group)| group.origin.user = self.service.user_on(*conn));
        all
    }

    fn origin_of(&self, asker: (ConnId, RequestId)) -> Origin {
        let (conn, protocol) = self.service.source_of(asker);
        let known =
            conn.and_then(|conn| Some((self.net.peer_addr(conn)?.to_string(), self.service.user_on(conn))));
        let (addr, user) = known.unwrap_or_default();
        Origin { user, addr, protocol }
    }

    #[cold]
    fn record_redis_notes(&mut self, node: &Node) {
        let (now, stall_us) = (self.now.mono, self.lag_us());
        let Some(sieve) = self.service.redis_sessions().map(Sessions::sieve) else { return };
        for mut note in std::mem::take(&mut sieve.notes) {
            (note.timed.awaited, note.timed.stall_us) = (node.awaited_by_redis(note.timed.at), stall_us);
            self.activity.recorder.record(now, note, sieve.is_saturated());
        }
    }

    #[cold]
    fn step_activity(&mut self, node: &mut Node) {
        let (now, activity) = (self.now.mono, &mut self.activity);
        activity.step_at = now.after_ms(STEP_MS);
        activity.recorder.measure(now, node);
        if now >= activity.second_at {
            activity.second_at = now.after_ms(1000);
            activity.recorder.expire(now);
            self.sieves(node).for_each(Sieve::begin_second);
        }
        self.tune_sieves(node);
    }

    fn tune_sieves(&mut self, node: &mut Node) {
        let slow_us = self.slow_us();
        let interest = self.activity.recorder.interest(slow_us);
        self.sieves(node).for_each(|sieve| sieve.set_interest(interest.clone()));
    }

    fn sieves<'a>(&'a mut self, node: &'a mut Node) -> impl Iterator<Item = &'a mut Sieve> {
        self.service.redis_sessions().map(Sessions::sieve).into_iter().chain([node.sieve()])
    }

    fn slow_us(&mut self) -> Option<u64> {
        self.service.redis_sessions().map_or(Some(SLOW_US), |sessions| sessions.slow_us())
    }
}
