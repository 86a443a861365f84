//! Where clients' reads and writes enter the node: each is read in place, admitted, checked and begun.
//!
//! A turn's requests pass in groups. A whole group is checked, which hashes its keys; then its memory is prefetched;
//! then its requests are begun in order.

use super::Node;
use super::base::Requester;
use super::io::Output;
use super::replica::WriteName;
use super::requests::{Checked, ReplyTo};
use gtstore_engine::{Loaded, Prefetch};
use gtstore_protocol::limits::{FRAME_BYTES_FREE, PREFETCHED_KEYS, REQUEST_TTL_MS};
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use gtstore_protocol::wire::client::{DataRequest, Rejection, RequestRef};
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::local;
use gtstore_protocol::wire::peer::TimeLeft;

/// Valid requests that are about to be begun.
type Group<'a> = Vec<(ReplyTo, RequestRef<'a>, Checked)>;

impl Node {
    /// Serves the reads and writes of one turn. The frames of one connection are adjacent.
    pub(super) fn on_requests(&mut self, frames: &[(ConnId, Frame)]) {
        let (mut group, mut rejected) = (Group::with_capacity(PREFETCHED_KEYS), None);
        for &(conn, ref frame) in frames {
            for (id, body) in frame.messages() {
                match RequestRef::read(body) {
                    _ if rejected == Some(conn) => {}
                    Ok((time_left, request)) => {
                        let requester = Requester { conn, request: id };
                        let admitted = match request.is_mirrored() || body.len() > FRAME_BYTES_FREE {
                            true => self.admit_bulky(requester, time_left),
                            false => self.admit(requester, time_left),
                        };
                        self.take_in(admitted, request, &mut group);
                    }
                    Err(error) => {
                        rejected = Some(conn);
                        self.env.base.out.push(Output::Reject { conn, error });
                    }
                }
            }
        }
        self.begin_group(&mut group);
    }

    /// Serves the reads and writes that the Redis port has collected. They have not waited in a socket.
    pub(super) fn on_local_requests(&mut self, requests: &[(RequestId, DataRequest)]) {
        let (mut group, now) = (Group::with_capacity(PREFETCHED_KEYS.min(requests.len())), self.env.now());
        for (id, request) in requests {
            let to =
                ReplyTo::Client { requester: Requester { conn: local::CONN, request: *id }, asked_at: now };
            self.take_in((to, Ok(now.after_ms(REQUEST_TTL_MS.into()))), request.borrowed(), &mut group);
        }
        self.begin_group(&mut group);
    }

    /// Admission control for a client's request. Returns where the answer goes, and either the request's deadline or
    /// the reason to refuse it: it has waited so long in its socket that it counts as overload, or has expired.
    #[inline]
    pub(super) fn admit(
        &mut self,
        requester: Requester,
        time_left: TimeLeft,
    ) -> (ReplyTo, Result<Instant, Rejection>) {
        let (now, traffic) = (self.env.now(), &mut self.env.traffic);
        let arrival = traffic.freshness.arrival(requester.conn, now, time_left);
        let deadline = match traffic.admission.refuses(arrival) {
            true => Err(Rejection::Overloaded),
            false => arrival.deadline.ok_or(Rejection::Expired),
        };
        (ReplyTo::Client { requester, asked_at: now }, deadline)
    }

    /// Like [`admit`](Self::admit), but never refuses a large request or a mirror's as overload. The time that a value
    /// takes on a narrow link is no sign of overload, and a mirror sends less by itself when its replies are slow.
    #[cold]
    fn admit_bulky(
        &mut self,
        requester: Requester,
        time_left: TimeLeft,
    ) -> (ReplyTo, Result<Instant, Rejection>) {
        let now = self.env.now();
        let arrival = self.env.traffic.freshness.arrival(requester.conn, now, time_left);
        (ReplyTo::Client { requester, asked_at: now }, arrival.deadline.ok_or(Rejection::Expired))
    }

    /// Checks a request and adds it to the group, which is begun when it is full.
    #[inline(always)]
    fn take_in<'a>(
        &mut self,
        (to, deadline): (ReplyTo, Result<Instant, Rejection>),
        request: RequestRef<'a>,
        group: &mut Group<'a>,
    ) {
        if request.transaction().is_some() {
            self.begin_group(group);
            return self.requests.begin_transaction(to, &request, deadline, &mut self.env);
        }
        let is_local = matches!(to, ReplyTo::Client { requester, .. } if requester.conn == local::CONN);
        match deadline.and_then(|deadline| Checked::new(&request, is_local, deadline, &self.env)) {
            Ok(checked) => group.push((to, request, checked)),
            Err(reason) => to.refuse(reason, &mut self.env),
        }
        if group.len() == PREFETCHED_KEYS {
            self.begin_group(group);
        }
    }

    fn begin_group(&mut self, group: &mut Group<'_>) {
        // A strong write touches its key only at the leader, which prefetches for itself.
        if !group.iter().all(|(_, request, checked)| checked.is_strong() && request.write.is_some()) {
            self.prefetch(group);
        }
        let nothing = Loaded::new();
        for (to, request, checked) in group.iter() {
            self.requests.begin(*to, request, checked, &nothing, &mut self.env);
        }
        group.clear();
    }

    fn prefetch(&self, group: &Group<'_>) {
        let replica = &self.env.replica;
        replica.recent.prefetch(group.iter().filter_map(|(_, request, checked)| {
            Some(WriteName::new(request.write.as_ref()?.op, checked.key(request.key)))
        }));
        replica.engine.prefetch(group.iter().map(|(_, request, checked)| {
            (checked.key(request.key), if request.write.is_some() { Prefetch::Leaf } else { Prefetch::Value })
        }));
    }
}
