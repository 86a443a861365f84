//! Where clients' reads and writes enter the node: each is read in place, admitted, checked and begun.
//!
//! A turn's requests pass in groups. A whole group is checked, which hashes its keys; then its memory is prefetched;
//! then its requests are begun in order.
//!
//! No eventual write gets past this point with a stamp that is ahead of the cluster's time
//! (`docs/design/replication.md`, "Stamps").

use super::Node;
use super::base::Requester;
use super::io::Output;
use super::replica::WriteName;
use super::requests::{Checked, ReplyTo};
use gtstore_engine::{Loaded, Prefetch};
use gtstore_protocol::limits::{FRAME_BYTES_FREE, PREFETCHED_KEYS, REQUEST_TTL_MS, STAMP_SKEW_MS_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, RequestId, Stamp, WallMs};
use gtstore_protocol::wire::client::{DataReply, DataRequest, Provenance, Rejection, RequestRef, WriteRef};
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::local;
use gtstore_protocol::wire::peer::TimeLeft;
use gtstore_values::register::ClusterTime;

/// Valid requests that are about to be begun.
type Group<'a> = Vec<(ReplyTo, RequestRef<'a>, Checked)>;

impl Node {
    /// Records that the client on a new connection stamps a write again if its stamp is refused. The node keeps that
    /// until [`forget_connection`](Self::forget_connection).
    pub fn note_restamping(&mut self, conn: ConnId) {
        self.env.traffic.freshness.note_restamping(conn);
    }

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

    /// Serves a read or write that is already decoded and admitted, such as one of the HTTP port.
    pub(super) fn on_request(
        &mut self,
        admitted: (ReplyTo, Result<Instant, Rejection>),
        request: &DataRequest,
    ) {
        let mut group = Group::new();
        self.take_in(admitted, request.borrowed(), &mut group);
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
        mut request: RequestRef<'a>,
        group: &mut Group<'a>,
    ) {
        if request.transaction().is_some() {
            self.begin_group(group);
            return self.requests.begin_transaction(to, &request, deadline, &mut self.env);
        }
        let is_local = matches!(to, ReplyTo::Client { requester, .. } if requester.conn == local::CONN);
        match deadline.and_then(|deadline| Checked::new(&request, is_local, deadline, &self.env)) {
            Ok(checked) => {
                let write = request.write.as_mut().filter(|_| !checked.is_strong());
                match write.map_or(Ok(()), |write| self.check_stamp(write, to)) {
                    Ok(()) => group.push((to, request, checked)),
                    Err(time) => {
                        let by = Provenance { coordinator: self.env.me(), ..Provenance::default() };
                        to.send(DataReply::wrong_clock(by, time), &mut self.env);
                    }
                }
            }
            Err(reason) => to.refuse(reason, &mut self.env),
        }
        if group.len() == PREFETCHED_KEYS {
            self.begin_group(group);
        }
    }

    /// Holds the stamp of an eventual write to the cluster's time. Returns that time if the client must stamp the write
    /// again. Only the client can give all attempts one stamp, so a stamp is lowered here only if it will not.
    #[inline]
    fn check_stamp(&self, write: &mut WriteRef<'_>, to: ReplyTo) -> Result<(), Stamp> {
        let ReplyTo::Client { requester: Requester { conn, .. }, .. } = to else { return Ok(()) };
        let (env, ClusterTime { earliest, latest }) = (&self.env, self.time_for_stamps());
        // A port has stamped the write just now, so a stamp in the past shows that this node's clock is slow.
        if to.is_port() && !env.is_planted(Mutant::KeepSlowStamp) {
            write.stamp = write.stamp.max(Stamp::at(earliest));
        }
        let limit_ms = latest.0.saturating_add(STAMP_SKEW_MS_MAX);
        let waited_ms = if env.is_planted(Mutant::StampAtArrival) {
            0
        } else {
            env.traffic.freshness.last_wait_us(conn) / 1000
        };
        let limit_when_sent = Stamp::at(WallMs(limit_ms.saturating_sub(waited_ms)));
        if write.stamp <= limit_when_sent || env.is_planted(Mutant::TakeFastStamp) {
            return Ok(());
        }
        if !env.traffic.freshness.restamps(conn) {
            write.stamp = limit_when_sent;
            return Ok(());
        }
        // A write must win over what its context has seen, whatever stamp that has.
        let seen = write.context.as_ref().map_or(Stamp(0), |context| context.stamp);
        if write.stamp <= Stamp::at(WallMs(limit_ms)).max(seen.next()) {
            Ok(())
        } else {
            Err(Stamp::at(earliest))
        }
    }

    /// The cluster's time, or this node's own while that is unknown.
    #[inline]
    pub(super) fn time_for_stamps(&self) -> ClusterTime {
        self.env.cluster_time().unwrap_or_else(|| {
            let own = self.env.peers.clocks.own_time(self.env.base.now);
            ClusterTime { earliest: own, latest: own }
        })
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
