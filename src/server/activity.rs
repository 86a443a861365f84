//! Records a server's slow requests, hot keys and clients, and answers operators' requests about them.

use crate::server::Server;
use gtstore_admin::activity::grouped;
use gtstore_node::{Node, Sampler};
use gtstore_ports::activity::Recorder;
use gtstore_ports::redis::session::Sessions;
use gtstore_protocol::limits::activity::{SLOW_US, STEP_MS};
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use gtstore_protocol::wire::activity::{ActivityReply, Ask, ClientGroup, Mirroring, Origin, Told};
use gtstore_protocol::wire::client::ClientReply;

/// The activity recorder and its timers. The timers do not set the event loop's poll timeout, because a node's loop
/// wakes up often enough anyway.
#[derive(Default)]
pub(crate) struct Activity {
    recorder: Recorder,
    step_at: Instant,
    second_at: Instant,
}

impl Server {
    /// Records the requests that the node has sampled. Call this before sending the replies, because the gateway then
    /// forgets which client made each request.
    #[cold]
    pub(crate) fn record_notes(&mut self, sampler: &mut Sampler) {
        for mut note in std::mem::take(&mut sampler.notes) {
            (note.timed.origin, note.timed.stall_us) = (self.origin_of(note.requester), self.lag_us());
            self.activity.recorder.record(self.now.mono, note, sampler.is_saturated());
        }
    }

    /// Called at the end of a node's turn. Records the requests sampled by the Redis port, and runs periodic
    /// measurements.
    #[inline]
    pub(crate) fn tend_activity(&mut self, node: &mut Node) {
        if self.service.redis_sessions().is_some_and(|it| !it.sampler().notes.is_empty()) {
            self.record_redis_notes(node);
        }
        if self.now.mono >= self.activity.step_at {
            self.step_activity(node);
        }
    }

    /// Removes all key names from the recorded activity, so that an erasure leaves no trace here.
    pub(crate) fn forget_keys(&mut self) {
        self.activity.recorder.forget_keys();
        self.service.redis_sessions().into_iter().for_each(Sessions::forget_keys);
    }

    /// Answers an authorized request about this server's activity.
    pub(crate) fn tell_activity(
        &mut self,
        (conn, request): (ConnId, RequestId),
        ask: Ask,
        mut node: Option<&mut Node>,
    ) {
        match self.answer_activity((conn, request), ask, node.as_deref_mut()) {
            Ok(Some(told)) => drop(self.net.send(conn, request, &ActivityReply::Told(told))),
            Ok(None) => {}
            Err(text) => drop(self.net.send(conn, request, &ClientReply::Error(text))),
        }
        node.into_iter().for_each(|node| self.tune_samplers(node));
    }

    /// The answer; `None` if the service sends it later.
    fn answer_activity(
        &mut self,
        requester: (ConnId, RequestId),
        ask: Ask,
        node: Option<&mut Node>,
    ) -> Result<Option<Told>, String> {
        let (now, threshold_us, origin) = (self.now.mono, self.slow_us(), self.origin_of(requester));
        let (node, recorder) = (node.ok_or("the manager has no keys"), &mut self.activity.recorder);
        Ok(Some(match ask {
            Ask::Slow { by_duration, limit } => {
                let requests = recorder.slow(by_duration, limit).into_iter().map(|it| it.timed).collect();
                Told::Slow { threshold_us, requests }
            }
            Ask::NamedSlow { by_duration, limit } => {
                Told::NamedSlow { threshold_us, requests: recorder.slow(by_duration, limit) }
            }
            Ask::Keys => recorder.keys(now, node?),
            Ask::SlowCommands { by_duration } => {
                let sessions = self.service.redis_sessions();
                Told::SlowCommands(sessions.map(|it| it.slow_commands(by_duration)).unwrap_or_default())
            }
            Ask::Senders => node.map(|_| recorder.senders(now))?,
            Ask::Sizes { age_ms_max } => recorder.sizes(now, age_ms_max, node?),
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
            // The check of its rights has audited it.
            Ask::Deleting(_) => Told::Noted,
            Ask::Erasure { id, from } => Told::Erasure { report: self.service.erasure_report(id, from) },
            Ask::OpenTicket(ticket) => self.service.adopt_ticket(now, ticket),
            Ask::FindTicket(id) => self.service.find_ticket(now, id),
            Ask::CloseTicket(id) => self.service.close_ticket(now, id),
            Ask::Access(relayed) => {
                self.call(|service, cx| service.take_relayed(cx, requester, &relayed))?;
                return Ok(None);
            }
            Ask::Clients => {
                let all = self.clients_but(requester.0);
                Told::Clients {
                    connections: all.len() as u32,
                    groups: grouped(all.into_iter().map(|it| it.1)),
                }
            }
            Ask::Disconnect { host, protocol, user } => {
                let mut meant = self.clients_but(requester.0);
                meant.retain(|(conn, ClientGroup { origin, .. })| {
                    origin.addr == host
                        && protocol.is_none_or(|protocol| protocol == origin.protocol)
                        && user.as_ref().is_none_or(|user| *user == origin.user)
                        && !self.service.awaits_servers(*conn)
                });
                meant.iter().for_each(|(conn, _)| self.net.end(*conn, &"an operator has disconnected it"));
                Told::Disconnected(meant.len() as u32)
            }
        }))
    }

    fn clients_but(&self, requester: ConnId) -> Vec<(ConnId, ClientGroup)> {
        let mut all: Vec<_> =
            self.net.clients().filter(|it| it.0 != requester && !self.service.is_of_gateway(it.0)).collect();
        all.iter_mut().for_each(|(conn, group)| group.origin.user = self.service.user_on(*conn));
        all
    }

    fn origin_of(&self, requester: (ConnId, RequestId)) -> Origin {
        let (conn, protocol) = self.service.source_of(requester);
        let known =
            conn.and_then(|conn| Some((self.net.peer_addr(conn)?.to_string(), self.service.user_on(conn))));
        let (addr, user) = known.unwrap_or_default();
        Origin { user, addr, protocol }
    }

    #[cold]
    fn record_redis_notes(&mut self, node: &Node) {
        let (now, stall_us) = (self.now.mono, self.lag_us());
        let Some(sampler) = self.service.redis_sessions().map(Sessions::sampler) else { return };
        for mut note in std::mem::take(&mut sampler.notes) {
            (note.timed.awaited, note.timed.stall_us) = (node.awaited_by_redis(note.timed.at), stall_us);
            self.activity.recorder.record(now, note, sampler.is_saturated());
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
            self.samplers(node).for_each(Sampler::begin_second);
        }
        self.tune_samplers(node);
    }

    fn tune_samplers(&mut self, node: &mut Node) {
        let slow_us = self.slow_us();
        let interest = self.activity.recorder.interest(slow_us);
        self.samplers(node).for_each(|sampler| sampler.set_interest(interest.clone()));
    }

    fn samplers<'a>(&'a mut self, node: &'a mut Node) -> impl Iterator<Item = &'a mut Sampler> {
        self.service.redis_sessions().map(Sessions::sampler).into_iter().chain([node.sampler()])
    }

    fn slow_us(&mut self) -> Option<u64> {
        self.service.redis_sessions().map_or(Some(SLOW_US), |sessions| sessions.slow_us())
    }
}
