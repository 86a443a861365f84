//! Handles network events: verifies and counts replies, and tracks tables and connections.

use super::asking::parts_of;
use super::{InFlight, Load};
use crate::data::write_of;
use crate::stats::{Done, Trouble};
use crate::workload::{Op, OpKind};
use gtstore_net::sockets::NetEvent;
use gtstore_protocol::types::{ConnId, Instant, Now, RequestId};
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{
    ClientReply, ClientRequest, DataReply, DataResult, KeyResult, Reason, TransactionReply, Version, v1,
};
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::{Message, decode_table};

/// Minimum interval between table requests.
const TABLE_GAP_MS: u64 = 200;
/// Maximum retries of a verification read.
const READS_MAX: u8 = 10;
/// Maximum number of lost keys to print.
const NAMED_MAX: u64 = 10;
/// The id of table requests. No worker uses it.
const TABLE: RequestId = RequestId(u64::MAX);

impl Load<'_> {
    pub(super) fn on_event(&mut self, now: Now, event: NetEvent) {
        match event {
            NetEvent::Frame { conn, frame } if frame.request == TABLE => self.on_table(conn, frame),
            NetEvent::Frame { conn, frame } => self.on_answer(now, conn, frame),
            NetEvent::Welcomed { conn, .. } => {
                self.denial = None;
                self.fleet.welcomed(conn, now.mono);
            }
            NetEvent::Closed { conn, why } => {
                log::debug!("connection closed: {why}");
                if let Some(v1::Denial { advised: why, .. }) = v1::denials(&why).next() {
                    self.note_refusal(&why);
                    self.denial = Some(why.escape_debug().to_string());
                }
                self.fleet.closed(conn, now.mono);
                self.lose(now.mono, &[conn]);
            }
            NetEvent::Opened { .. }
            | NetEvent::Connected { .. }
            | NetEvent::Asked { .. }
            | NetEvent::Redis { .. }
            | NetEvent::Authenticator(_)
            | NetEvent::Drained { .. }
            | NetEvent::Woken => {}
        }
    }

    /// Handles a reply to a worker's request. Late replies are ignored.
    fn on_answer(&mut self, now: Now, conn: ConnId, frame: Frame) {
        let (generation, worker, part) = parts_of(frame.request);
        let Some(row) = self.workers.get_mut(worker).filter(|row| row.generation == generation) else {
            return;
        };
        let Some(request) = row.in_flight.as_mut().filter(|request| request.conn == Some(conn)) else {
            return;
        };
        self.fleet.heard(request.link, now.mono);
        request.awaited = request.awaited.saturating_sub(1);
        let request = *request;
        let (done, context) = match ClientReply::decode(frame.kind, frame.body) {
            // Another write to a strong key came first, so the read-modify-write starts over.
            Ok(ClientReply::Data(DataReply { result: DataResult::Refused(Reason::CHANGED), .. })) => {
                return self.go_on(now, worker, InFlight { write: None, ..request }, None);
            }
            Ok(ClientReply::Data(reply)) => self.judge(now.mono, conn, &request, part, reply),
            Ok(ClientReply::Error(why)) => {
                self.note_refusal(&why);
                (Done::Failed(Trouble::Refused), None)
            }
            Ok(_) | Err(_) => (Done::Failed(Trouble::Wrong), None),
        };
        match done {
            // The first half of a read-modify-write.
            Done::Right | Done::Missing if request.op.kind == OpKind::Modify && request.write.is_none() => {
                self.go_on(now, worker, request, context);
            }
            Done::Right | Done::Missing if request.awaited > 0 => {}
            // Nothing was applied, so this does not use up the request's retry.
            Done::Failed(Trouble::Stopping) if self.settings.retries => {
                self.fleet.pass_over(conn, now.mono);
                self.resend(worker, request);
            }
            // Try one other node, since a node that has just restarted has no links yet.
            Done::Failed(Trouble::NoQuorum) if self.settings.retries && request.refused_on.is_none() => {
                self.resend(worker, InFlight { refused_on: Some(request.link), ..request });
            }
            Done::Failed(trouble)
                if self.is_reading_back && !trouble.is_loss() && request.attempt < READS_MAX =>
            {
                self.resend(worker, InFlight { attempt: request.attempt + 1, ..request });
            }
            Done::Right | Done::Missing | Done::Failed(_) => self.finish(now.mono, worker, done),
        }
    }

    /// Queues a request to be sent again. Further replies to its last attempt are ignored.
    fn resend(&mut self, worker: usize, request: InFlight) {
        let row = &mut self.workers[worker];
        row.generation = row.generation.wrapping_add(1);
        row.in_flight = Some(InFlight { conn: None, ..request });
        self.lost.push(worker);
    }

    /// Prints the reason of the first refusal. Later ones mostly differ only in their key.
    fn note_refusal(&mut self, why: &str) {
        if !std::mem::replace(&mut self.was_refused, true) {
            crate::say(format_args!("refused: {}", why.escape_debug()));
        }
    }

    /// Sends the next step of a read-modify-write. If `seen` has the context that its read returned, that step is the
    /// write. If `seen` is `None`, the operation starts over with its read.
    fn go_on(&mut self, now: Now, worker: usize, request: InFlight, seen: Option<Context>) {
        let row = &mut self.workers[worker];
        row.generation = row.generation.wrapping_add(1);
        row.seen = seen;
        self.send_or_keep(now, worker, InFlight { attempt: 0, ..request });
    }

    /// Classifies a reply. For a read, also returns its context.
    fn judge(
        &mut self,
        now: Instant,
        conn: ConnId,
        request: &InFlight,
        part: u64,
        reply: DataReply,
    ) -> (Done, Option<Context>) {
        let kind = request.op.kind;
        let key = request.op.key + part;
        match (request.write.is_some(), reply.result) {
            (true, DataResult::Found { values, .. }) if request.op.is_transaction => {
                (self.judge_transaction(request.op, &values), None)
            }
            (true, DataResult::Stored { .. }) if !request.op.is_transaction => (Done::Right, None),
            (false, DataResult::Missing { context }) => (self.check(key, &[], Done::Missing), Some(context)),
            (false, DataResult::Found { values, context }) => {
                let data = &mut self.data;
                let is_right =
                    !values.is_empty() && values.iter().all(|version| data.is_right(key, &version.value));
                let done = if is_right { Done::Right } else { Done::Failed(Trouble::Wrong) };
                (self.check(key, &values, done), Some(context))
            }
            (_, DataResult::Refused(reason)) => {
                if let Reason::NotOwner(epoch) = reason
                    && epoch > self.table.epoch
                {
                    self.ask_table(now, conn);
                }
                (Done::Failed(Trouble::of(kind, reason.into())), None)
            }
            (_, DataResult::Stored { .. })
            | (true, DataResult::Found { .. } | DataResult::Missing { .. }) => {
                (Done::Failed(Trouble::Wrong), None)
            }
        }
    }

    /// Classifies the reply to a transaction. A read counts as missing if any of its keys is missing.
    fn judge_transaction(&mut self, op: Op, values: &[Version]) -> Done {
        let KeyResult::Transaction(reply) = KeyResult::of_values(values) else {
            return Done::Failed(Trouble::Wrong);
        };
        let results = match reply {
            TransactionReply::Applied(results) if results.ops.len() == op.keys as usize => results.ops,
            TransactionReply::Blocked(_) => return Done::Failed(Trouble::Conflict),
            TransactionReply::ResultsTooLarge => return Done::Failed(Trouble::Rejected),
            _ => return Done::Failed(Trouble::Wrong),
        };
        let mut done = Done::Right;
        for (key, result) in op.numbers().zip(results).filter(|_| !op.kind.writes()) {
            match result.value {
                Some(value) if self.data.is_right(key, &value) => {}
                Some(_) => return Done::Failed(Trouble::Wrong),
                None => done = Done::Missing,
            }
        }
        done
    }

    /// During verification, checks a successful read against the ledger.
    fn check(&self, key: u64, values: &[Version], done: Done) -> Done {
        let Some(ledger) = self.ledger.as_ref().filter(|_| self.is_reading_back) else { return done };
        let newest = values.iter().filter_map(|version| write_of(&version.value)).max();
        match done {
            Done::Right | Done::Missing if !ledger.may_hold(key, newest) => Done::Failed(Trouble::Lost),
            Done::Right | Done::Missing | Done::Failed(_) => done,
        }
    }

    /// Records a finished operation and makes its worker idle.
    pub(super) fn finish(&mut self, now: Instant, worker: usize, done: Done) {
        let row = &mut self.workers[worker];
        let Some(request) = row.in_flight.take() else { return };
        row.generation = row.generation.wrapping_add(1);
        self.idle.push(worker);
        if done == Done::Failed(Trouble::Lost) {
            self.lost_keys += 1;
            if self.lost_keys <= NAMED_MAX {
                let key = self.data.key(request.op.key);
                crate::say(format_args!("{} does not hold what was written", key.escape_ascii()));
            }
        }
        self.stats.record(now, request.op.kind, (request.due, request.sent), done);
        if request.op.kind == OpKind::Insert {
            self.workload.inserted(request.op.key);
        }
        if let (Some(ledger), Some(write)) = (&mut self.ledger, request.write)
            && request.op.kind.writes()
        {
            match done {
                Done::Right | Done::Missing => {
                    request.op.numbers().for_each(|key| ledger.stored(key, write.horizon));
                }
                Done::Failed(_) => ledger.failed(write.stamp.0),
            }
        }
    }

    /// Requests a newer table, with a rate limit.
    fn ask_table(&mut self, now: Instant, conn: ConnId) {
        if self.table_asked.is_none_or(|asked| now >= asked.after_ms(TABLE_GAP_MS)) {
            self.table_asked = Some(now);
            self.net.send(conn, TABLE, &ClientRequest::Table { known: self.table.epoch });
        }
    }

    fn on_table(&mut self, conn: ConnId, frame: Frame) {
        match ClientReply::decode(frame.kind, frame.body) {
            Ok(ClientReply::Table(bytes)) => match decode_table(bytes) {
                Ok(table) => self.table = table,
                Err(error) => self.net.reject(conn, &error),
            },
            Ok(_) => {}
            Err(error) => self.net.reject(conn, &error),
        }
    }
}
