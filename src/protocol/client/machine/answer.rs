//! Handles replies from servers: completes the waiting call (its row), or retries it.

use super::row::{Applied, Job, Owner, Phase, Row, RowId, Trouble};
use super::servers::Link;
use super::strong::settles_all_attempts;
use super::{Client, write_job};
use crate::client::error::{CHECK_ADDRESS, Error, ErrorKind, Intent};
use crate::client::io::{Answer, Outcome, Output, ServerId};
use crate::limits::{CLIENT_ASK_AGAIN_MS, CLIENT_HOP_MS, CLIENT_RETRIES_MAX, CLIENT_RETRY_WORTH_MS};
use crate::types::{Epoch, Now, RequestId};
use crate::version::{Content, Context};
use crate::wire::client::v1::{TAKING_OVER, is_declined};
use crate::wire::client::{
    ClientReply, ContactInfo, DataReply, DataResult, Fault, Outcome as WriteOutcome, Provenance, Rejection,
    Retry, Terms,
};
use crate::wire::decode_table;
use crate::wire::hello::Server;

impl Client {
    /// Handles a reply. No call waits for a late reply, or for the reply to a liveness probe, but either still shows
    /// that the server is alive.
    pub(super) fn reply(
        &mut self,
        now: Now,
        server: ServerId,
        request: RequestId,
        message: ClientReply,
        out: &mut Vec<Output>,
    ) {
        if let Some(peer) = self.servers.peer_mut(server) {
            (peer.heard, peer.failures) = (now.mono, 0);
        }
        let Some(id) = self.sent.remove(&request) else { return };
        let Some(mut row) = self.take(id) else { return };
        let was_left = row.left.take_if(|left| left.request == request).is_some();
        if let (Phase::Sent { .. }, false, Some(peer)) = (row.phase, was_left, self.servers.peer_mut(server))
        {
            peer.measure(now, row.sent);
        }
        if was_left && let ClientReply::Data(DataReply { by, result: DataResult::Refused(reason) }) = message
        {
            return self.left_refused(now, id, row, reason.into(), by, out);
        }
        if let (Job::Ask { tried, .. }, ClientReply::Contact(info)) = (&mut row.job, &message)
            && info.nodes.is_empty()
        {
            // This manager knows no storage nodes. It may have been started with an empty directory by mistake, so try
            // the other seed addresses first.
            tried.push(server);
            if let Some(peer) = self.servers.peer_mut(server) {
                peer.suspect(now, "it knows of no storage nodes");
            }
            if self.seeds.iter().any(|seed| !tried.contains(seed)) {
                return self.place(now, id, row, out);
            }
        }
        match (&row.job, message) {
            (Job::Ask { .. }, ClientReply::Error(text)) if is_declined(&text) => {
                row.attempts = row.attempts.saturating_sub(1);
                if was_left { self.park(id, row) } else { self.declined(now, id, row, server, text, out) }
            }
            (Job::Ask { .. }, ClientReply::Error(text)) => {
                self.finish(now, &row, Err(Error::new(ErrorKind::Refused, text)), out);
            }
            (_, ClientReply::Error(text)) => self.denied(now, row, &text, out),
            (Job::Ask { .. }, message) => {
                if let ClientReply::Contact(info) = &message {
                    // Update the list of nodes to send requests to, even if the application made this request and not
                    // the client itself.
                    self.meet(now, info);
                    let theirs = self.servers.peer(server).map(|peer| peer.cluster_id);
                    if let Some(theirs) = theirs.filter(|_| !info.nodes.is_empty()) {
                        self.belong_to(now, theirs, out);
                    }
                }
                self.finish(now, &row, Ok(Answer::Told(message)), out);
            }
            (_, ClientReply::Data(reply)) => self.data_reply(now, id, row, server, reply, out),
            // A catch-all arm is safe here: `ClientReply` is part of the stable API, and gains no variants.
            _ => {
                let error =
                    Error::deadline(row.intent(), Some("the server's reply does not match the request"));
                self.finish(now, &row, Err(error), out);
            }
        }
    }

    /// Handles a refusal from a manager that knows of no leader among the managers. While a new leader is taking over,
    /// the same manager is asked again; otherwise the next server is asked.
    fn declined(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Row,
        server: ServerId,
        text: String,
        out: &mut Vec<Output>,
    ) {
        let is_passing = text.starts_with(TAKING_OVER);
        if let Some(peer) = self.servers.peer_mut(server) {
            peer.doubt(now, &text);
        }
        row.trouble = if row.attempts == 0 { Trouble::Declined(text) } else { Trouble::Lost(text) };
        if !is_passing {
            row.leave(server);
            self.place(now, id, row, out);
        } else if matches!(row.owner, Owner::Caller(_))
            && u64::from(row.deadline.ms_left(now.mono)) > CLIENT_HOP_MS
        {
            (row.phase, row.wake) = (Phase::Resting, now.mono.after_ms(CLIENT_ASK_AGAIN_MS));
            self.park(id, row);
        } else {
            // Fail now, while it is certain that nothing was done: a retry that timed out would make the outcome
            // unknown. If this was the client's own request for the routing table, reads and writes continue without a
            // table.
            self.finish(now, &row, Err(row.error()), out);
        }
    }

    /// Fails a read or write that the server's access check has refused. That attempt was not applied, but an earlier
    /// one may have been.
    fn denied(&mut self, now: Now, mut row: Row, text: &str, out: &mut Vec<Output>) {
        // Record the denial as if it were a refusal for overload. In both cases the server did not start the attempt,
        // so it was not applied.
        row.attempt_failed(Rejection::Overloaded);
        let error = match row.intent() {
            Intent::Read | Intent::WriteUnapplied => Error::new(ErrorKind::Refused, text),
            Intent::WriteMaybeApplied => Error::new(
                ErrorKind::Unknown,
                format!("{text}; another attempt of the write may have been applied"),
            ),
        };
        self.finish(now, &row, Err(error), out);
    }

    fn data_reply(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Row,
        server: ServerId,
        reply: DataReply,
        out: &mut Vec<Output>,
    ) {
        if let Some(time) = reply.cluster_time() {
            self.learn_time(now, &row, time);
        }
        let by = reply.by;
        if let DataResult::Stored { context }
        | DataResult::Found { context, .. }
        | DataResult::Missing { context } = &reply.result
        {
            self.served_at = now.mono;
            self.observe(now, &row, context);
        }
        let answer = match (reply.result, &row.job) {
            (DataResult::Refused(reason), _) => {
                return self.refused(now, id, row, server, reason.into(), by, out);
            }
            // The second step of a delete: the read found a value, so write a tombstone over it.
            (DataResult::Found { context, .. }, Job::ReadToDelete { terms, w }) => {
                self.forget_requests(&row);
                // In a strong keyspace, leave out the context of the read. It would make the delete fail if the key had
                // changed since.
                let context = context.version().is_none().then_some(context);
                row.job = write_job(Terms { quorum: *w, ..terms.clone() }, Content::Tombstone, context, None);
                (row.left, row.trouble) = (None, Trouble::None);
                return self.place(now, id, row, out);
            }
            (DataResult::Stored { context }, _) => Answer::Stored { context, by },
            (DataResult::Found { values, context }, _) => Answer::Found { values, context, by },
            (DataResult::Missing { context }, _) => Answer::Missing { context, by },
        };
        self.finish(now, &row, Ok(answer), out);
    }

    /// Learns what it can from the causal context in a reply. A context with a version shows that the keyspace is
    /// strong. Any other context has the timestamp of the key's last write, which advances the client's clock.
    fn observe(&mut self, now: Now, row: &Row, context: &Context) {
        match context.version().and(row.terms()) {
            Some(terms) if self.strong.contains(&terms.keyspace) => {}
            Some(terms) => _ = self.strong.insert(terms.keyspace.clone()),
            None => {
                self.clock.observe(context.stamp, now.wall);
                self.note_eventual(row);
            }
        }
    }

    /// Handles a refusal: retries on another node or after a pause, or fails the call.
    #[allow(clippy::too_many_arguments, reason = "a reply and the row it is for")]
    fn refused(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Row,
        server: ServerId,
        reason: Rejection,
        by: Provenance,
        out: &mut Vec<Output>,
    ) {
        row.attempt_failed(reason);
        if matches!(
            reason,
            Rejection::Overloaded | Rejection::Contended | Rejection::Expired | Rejection::OverLimit
        ) {
            self.note_load_refusal(&mut row);
        }
        if row.needs_restamp(reason) {
            return self.restamp(now, id, row, out);
        }
        let error = Error::refused(row.intent(), reason, &by);
        if matches!(reason, Rejection::NoQuorum | Rejection::Unconfirmed | Rejection::NotServing { .. }) {
            self.leave(now, server, out);
        }
        let in_doubt =
            (self.is_in_doubt(&row) && reason.fault() != Fault::Caller) || row.awaits_its_stamp(reason);
        if reason == Rejection::Unconfirmed && !in_doubt && self.is_worth_classifying(now, &row) {
            (row.trouble, row.avoid) = (Trouble::Refused(reason, by), Some(server));
            (row.phase, row.wake) = (Phase::Classifying, row.deadline);
            self.park(id, row);
            return self.ask_table(now, out);
        }
        if reason.retry() != Retry::Soon && !in_doubt {
            return self.finish(now, &row, Err(error), out);
        }
        row.trouble = Trouble::Refused(reason, by);
        row.avoid = Some(server);
        if let Rejection::NotOwner(epoch) = reason {
            return self.not_owner(now, id, row, epoch, out);
        }
        if reason == Rejection::Stopping && row.retries < CLIENT_RETRIES_MAX {
            // Treated as a lost connection, except that the request is known not to have been applied.
            if let Some(peer) = self.servers.peer_mut(server) {
                peer.suspect(now, "it is stopping");
            }
            if self.route.move_on(server) {
                self.ask_contacts(now, out);
            }
            row.retries += 1;
            return self.place(now, id, row, out);
        }
        if in_doubt {
            return self.repeat_later(now, id, row);
        }
        let again = now.mono.after_ms(self.jitter.delay_ms(row.retries));
        // Retry only if enough time is left, because a retry that times out turns a known failure into an unknown
        // outcome. If the request was refused after waiting in a queue, the retry will probably wait as long, so
        // require twice the time spent so far. The client must check this itself, because a leader starts a request
        // however little time is left.
        let was_queued = matches!(reason, Rejection::Contended | Rejection::Overloaded);
        let spent_ms =
            if was_queued { self.time.to_true(now.mono).micros_since(row.began) / 1000 } else { 0 };
        let in_time =
            u64::from(row.deadline.ms_left(again)) >= (2 * spent_ms).max(CLIENT_RETRY_WORTH_MS.into());
        if reason == Rejection::NoQuorum && in_time && !std::mem::replace(&mut row.is_rerouted, true) {
            // A node that has just restarted has no connections to its peers yet, and refuses every request. The retry
            // budget covers only a tenth of all requests, so each call may also try one other node at once, outside the
            // budget.
            row.retries = row.retries.saturating_add(1);
            return self.place(now, id, row, out);
        }
        // Retries of strong writes do not count against the retry budget, except after a refusal for overload, which is
        // what the budget is for. A change of leader refuses all writes of a shard at once, and would exhaust it.
        let is_free = reason != Rejection::Overloaded && self.is_strong_write(&row);
        if !(in_time && (is_free || (row.retries < CLIENT_RETRIES_MAX && self.budget.spend()))) {
            return self.finish(now, &row, Err(error), out);
        }
        row.retries = row.retries.saturating_add(1);
        row.phase = Phase::Resting;
        row.wake = again;
        self.park(id, row);
    }

    /// Sends further calls to other nodes, because `server` could not serve one and may be cut off from the cluster.
    fn leave(&mut self, now: Now, server: ServerId, out: &mut Vec<Output>) {
        if let Some(peer) = self.servers.peer_mut(server) {
            peer.doubt(now, "it reaches too few other nodes");
        }
        self.route.move_on(server);
        if self.route.may_lack_contacts(now) {
            self.ask_contacts(now, out);
        }
    }

    /// Handles the refusal of an earlier attempt, after the call has moved to another server. If the current
    /// attempt may still succeed, the call waits for it and keeps this refusal to report otherwise.
    fn left_refused(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Row,
        reason: Rejection,
        by: Provenance,
        out: &mut Vec<Output>,
    ) {
        let in_time = row.deadline.ms_left(now.mono) >= CLIENT_RETRY_WORTH_MS;
        row.attempt_failed(reason);
        if (reason.may_pass() && in_time) || self.is_in_doubt(&row) || row.awaits_its_stamp(reason) {
            row.trouble = Trouble::Refused(reason, by);
            return self.park(id, row);
        }
        let error = Error::refused(row.intent(), reason, &by);
        self.finish(now, &row, Err(error), out);
    }

    /// Handles a node's refusal that it does not own the key, which means that its routing table differs from ours.
    /// Fetches the table if ours is older. After a few such refusals, the call is sent to a contact node, which
    /// forwards it.
    fn not_owner(&mut self, now: Now, id: RowId, mut row: Row, epoch: Epoch, out: &mut Vec<Output>) {
        row.not_owner = row.not_owner.saturating_add(1);
        row.phase = Phase::Placing;
        let ours = self.route.table().map_or(Epoch(0), |table| table.epoch);
        if epoch <= ours {
            return self.place(now, id, row, out);
        }
        // The new routing table will name the right owners, so the retry need not avoid the server that refused.
        row.avoid = None;
        row.wake = row.deadline;
        self.park(id, row);
        self.ask_table(now, out);
    }

    /// Records a server's list of contacts, which are the nodes that the client can send its requests to.
    fn meet(&mut self, now: Now, info: &ContactInfo) {
        self.clock.observe(info.stamp, now.wall);
        self.corrections.note_contact(info.stamp.wall(), Now { mono: self.time.to_true(now.mono), ..now });
        self.number = info.client_number;
        for &seed in &self.seeds {
            let Some(peer) = self.servers.peer_mut(seed).filter(|peer| peer.link == Link::Up) else {
                continue;
            };
            let listed = info.nodes.iter().find(|(node, _)| peer.kind == Some(Server::Node(*node)));
            peer.listed_as = listed.map(|(_, addr)| addr).filter(|&addr| *addr != peer.addr).cloned();
        }
        let contacts = info.nodes.iter().map(|(_, addr)| self.servers.way_to(addr)).collect();
        self.route.set_contacts(contacts, &self.servers, now);
        self.forget_unnamed();
    }

    /// Handles the outcome of the client's own request for contacts.
    pub(super) fn contacts_told(&mut self, now: Now, outcome: Outcome, out: &mut Vec<Output>) {
        self.route.asking_contacts = false;
        match outcome {
            Ok(Answer::Told(ClientReply::Contact(info))) if !info.nodes.is_empty() => {
                self.place_waiting(now, out);
            }
            Ok(_) => self.wait_and_see(now, "the cluster has no storage nodes yet", out),
            Err(error) => {
                let why = error.text.strip_suffix(CHECK_ADDRESS).unwrap_or(&error.text);
                self.wait_and_see(now, why, out);
            }
        }
    }

    /// Handles the outcome of the client's own request for a table.
    pub(super) fn table_told(&mut self, now: Now, outcome: Outcome, out: &mut Vec<Output>) {
        self.route.asking_table = false;
        let table = match outcome {
            Ok(Answer::Told(ClientReply::Table(bytes))) => decode_table(bytes).ok(),
            Ok(_) | Err(_) => None,
        };
        match table {
            Some(table) => {
                self.route.set_table(table, &mut self.servers);
                self.forget_unnamed();
            }
            None => self.route.go_without_table(now),
        }
        self.classify_waiting(now, out);
        self.place_waiting(now, out);
    }

    fn forget_unnamed(&mut self) {
        let (seeds, route) = (&self.seeds, &self.route);
        self.servers.keep_only(|id| seeds.contains(&id) || route.known().any(|known| known == id));
    }
}

impl Row {
    /// Records a refusal of an attempt. The write is known not to be applied only if the reason says
    /// so and no earlier attempt is in doubt.
    fn attempt_failed(&mut self, reason: Rejection) {
        if let Job::Write { write, applied, .. } = &mut self.job
            && (write.attempt == 0 || settles_all_attempts(reason))
            && reason.outcome() != WriteOutcome::Unknown
        {
            *applied = Applied::No;
        }
    }
}
