//! Sends requests: scheduling, choice of connection, and request ids.

use super::messages::transaction;
use super::{InFlight, Load, NamedWrite, Phase};
use crate::options::{Routing, Settings, Until, WORKERS_MAX};
use crate::stats::{Done, Trouble};
use crate::workload::OpKind;
use gtstore_protocol::types::{ClientId, Instant, Now, OpId, RequestId, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::Write;
use gtstore_protocol::wire::peer::TimeLeft;

/// Layout of a request id, from the lowest bit: worker index, key index within a scan, worker generation.
const PART_SHIFT: u32 = WORKERS_MAX.ilog2();
const GENERATION_SHIFT: u32 = 32;

/// Reads in flight during verification. Kept low, because an overload refusal says nothing about the data.
const READ_BACK_TOGETHER: usize = 200;

/// Delay before retrying a verification read.
const READ_AGAIN_MS: u64 = 100;

/// The request id for key `part` of a worker's operation.
fn request_id(generation: u32, worker: usize, part: u32) -> RequestId {
    let part = u64::from(part) << PART_SHIFT;
    RequestId(u64::from(generation) << GENERATION_SHIFT | part | worker as u64)
}

/// Splits a request id into generation, worker and key index.
pub(super) fn parts_of(request: RequestId) -> (u32, usize, u64) {
    let low = request.0 & u64::from(u32::MAX);
    let worker = low as usize & (WORKERS_MAX - 1);
    ((request.0 >> GENERATION_SHIFT) as u32, worker, low >> PART_SHIFT)
}

impl Load<'_> {
    /// Sends pending retries, then starts an operation on each idle worker that has a connection.
    pub(super) fn put_to_work(&mut self, now: Now) {
        let mut lost = std::mem::take(&mut self.lost);
        lost.retain(|&worker| !self.ask_again(now, worker));
        self.lost = lost;
        let Phase::Loading { .. } = self.phase else { return };
        let mut idle = std::mem::take(&mut self.idle);
        idle.retain(|&worker| !self.ask(now, worker));
        self.idle = idle;
    }

    /// The next operation's scheduled start in an open loop. Latency counts from then even if no worker is idle, which
    /// avoids coordinated omission.
    pub(super) fn next_due(&self) -> Option<Instant> {
        let (Some(rate), Phase::Loading { since }) = (self.stats.rate, self.phase) else { return None };
        Some(since.after_us(self.asked.saturating_mul(1_000_000) / rate))
    }

    /// Begins a worker's next operation. False if there is none, or no connection for it.
    fn ask(&mut self, now: Now, worker: usize) -> bool {
        if self.is_exhausted || self.is_renewed || !self.can_ask(worker) {
            return false;
        }
        let (due, op) = loop {
            // Operations skipped as too late count toward the limit.
            if matches!(self.until, Until::Ops(ops) if self.asked >= ops) {
                return false;
            }
            let due = self.next_due().unwrap_or(now.mono);
            if due > now.mono {
                return false;
            }
            let Some(op) = self.workload.next_op() else {
                self.is_exhausted = true;
                return false;
            };
            self.asked += 1;
            // Skip an operation that has used half its timeout. Sent with no time left it would fail, and so would all
            // those queued behind it.
            if now.mono.micros_since(due) < u64::from(self.settings.timeout_ms) * 500 {
                break (due, op);
            }
            self.stats.record(now.mono, op.kind, (due, due), Done::Failed(Trouble::NotSent));
            if op.kind == OpKind::Insert {
                self.workload.inserted(op.key);
            }
        };
        let new = InFlight {
            op,
            conn: None,
            link: 0,
            due,
            sent: now.mono,
            tried: now.mono,
            awaited: 0,
            write: None,
            attempt: 0,
            refused_on: None,
        };
        self.workers[worker].seen = None;
        self.send_or_keep(now, worker, new);
        true
    }

    /// Sends an operation, or keeps it until there is a connection for it.
    pub(super) fn send_or_keep(&mut self, now: Now, worker: usize, request: InFlight) {
        if !self.send(now, worker, request) {
            self.workers[worker].in_flight = Some(InFlight { conn: None, ..request });
            self.lost.push(worker);
        }
    }

    /// Resends a worker's waiting operation. Returns false if it must keep waiting.
    fn ask_again(&mut self, now: Now, worker: usize) -> bool {
        // The operation may have timed out meanwhile.
        let Some(request) = self.workers[worker].in_flight.filter(|request| request.conn.is_none()) else {
            return true;
        };
        if self.is_reading_back && request.attempt > 0 && now.mono < request.tried.after_ms(READ_AGAIN_MS) {
            return false;
        }
        let is_sent = self.can_ask(worker) && self.send(now, worker, request);
        self.stats.asked_again += u64::from(is_sent && request.attempt > 0);
        is_sent
    }

    fn can_ask(&self, worker: usize) -> bool {
        let Settings { conns, pipeline, routing, .. } = *self.settings;
        if self.is_reading_back && worker % pipeline >= READ_BACK_TOGETHER.div_ceil(conns) {
            return false;
        }
        match routing {
            Routing::Forwarder => self.fleet.conn(worker / pipeline).is_some(),
            Routing::Direct => self.fleet.is_connected(),
        }
    }

    /// Sends the next step of an operation: a read of each of its keys, or a write. Returns false if it could not be
    /// sent.
    fn send(&mut self, now: Now, worker: usize, mut new: InFlight) -> bool {
        let key = self.data.key(new.op.key);
        let (link, direct) = match self.settings.routing {
            _ if let Some(other) = new.refused_on.and_then(|link| self.fleet.link_apart_from(link)) => {
                (other, false)
            }
            Routing::Forwarder => (worker / self.settings.pipeline, false),
            Routing::Direct => self.way_to(&key),
        };
        let Some(conn) = self.fleet.conn(link) else { return false };
        let row = &mut self.workers[worker];
        let spent_ms = u32::try_from(now.mono.micros_since(new.due) / 1000).unwrap_or(u32::MAX);
        let ttl_ms = self.settings.timeout_ms.saturating_sub(spent_ms).max(1);
        let time_left = TimeLeft { ttl_ms, sent_us: now.mono.0 };
        let is_write = match new.op.kind {
            OpKind::Get | OpKind::Scan => new.op.is_transaction,
            OpKind::Put | OpKind::Insert => true,
            OpKind::Modify => row.seen.is_some(),
        };
        if is_write && new.write.is_none() {
            // The new write's timestamp must exceed that of the value which was read. The context of a strong key holds
            // a version number instead of a timestamp, so it gives no such lower bound.
            let floor = row
                .seen
                .as_ref()
                .filter(|context| context.version().is_none())
                .map_or(Stamp::default(), |context| context.stamp);
            self.writes += 1;
            let name = OpId { client: ClientId(self.client.wrapping_add(worker as u128)), seq: self.writes };
            let stamp = self.stamps.stamp(now.wall, floor);
            new.write = Some(NamedWrite { name, stamp, horizon: self.horizon });
        }
        let writing = new.write.map(|NamedWrite { name, stamp, .. }| {
            let (value, ttl_ms) = if new.op.is_transaction {
                (transaction(self.settings, &mut self.data, new.op, stamp), None)
            } else {
                (self.data.value(&key, stamp.0, new.op.value_bytes), self.settings.ttl_ms)
            };
            let (content, context) = (Content::Value(value), row.seen.clone());
            (Write { content, context, op: name, attempt: new.attempt, stamp, ttl_ms }, new.op.is_transaction)
        });
        let message = self.messages.fill(time_left, key, direct, writing);
        if !self.net.send(conn, request_id(row.generation, worker, 0), message) {
            return false;
        }
        // The rest of a scan uses the same connection. The node forwards keys that it does not own.
        let awaited = if new.op.is_transaction { 1 } else { new.op.keys };
        for part in 1..awaited {
            let key = self.data.key(new.op.key + u64::from(part));
            let message = self.messages.fill(time_left, key, false, None);
            self.net.send(conn, request_id(row.generation, worker, part), message);
        }
        row.in_flight = Some(InFlight { conn: Some(conn), link, tried: now.mono, awaited, ..new });
        true
    }

    /// Picks a connection to the key's first connected owner, or else to any node, which forwards. The flag is true for
    /// an owner.
    fn way_to(&mut self, key: &[u8]) -> (usize, bool) {
        let sector = self.table.sector(self.table.sector_of(key));
        let owner = sector.holders(self.n.into()).find_map(|node| self.fleet.link_to(node));
        match owner {
            Some(link) => (link, true),
            None => (self.fleet.link_to_any().unwrap_or(0), false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_id_gives_back_what_it_was_made_of() {
        for parts in [(0, 0, 0), (7, WORKERS_MAX - 1, 99), (u32::MAX, 5, 1)] {
            let (generation, worker, part) = parts_of(request_id(parts.0, parts.1, parts.2));
            assert_eq!((generation, worker, part), (parts.0, parts.1, u64::from(parts.2)));
        }
    }
}
