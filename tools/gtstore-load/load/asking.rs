//! Putting workers to work: what is due next, on which connection, under which name.

use super::messages::Writing;
use super::{InFlight, Load, NamedWrite, Phase};
use crate::options::{Routing, Until};
use crate::stats::{Done, Trouble};
use crate::workload::OpKind;
use gtstore::types::{Instant, Now, RequestId, Stamp};
use gtstore::wire::peer::TimeLeft;

/// Where a request's id has what: from the lowest bit a worker's place, the place of a key within a
/// scan, and the worker's generation.
const PART_SHIFT: u32 = 20;
const GENERATION_SHIFT: u32 = 32;

/// Workers there can be: their places fit into a request's id.
pub const WORKERS_MAX: usize = 1 << PART_SHIFT;

/// Reads in flight when all is read back. That is no load: what a cluster refuses because it has too much to do
/// tells nothing of its data.
const READ_BACK_TOGETHER: usize = 200;

/// The wait before a key is read back once more.
const READ_AGAIN_MS: u64 = 100;

/// The id of a request for the key of this place within its operation.
fn request_id(generation: u32, worker: usize, part: u32) -> RequestId {
    let part = u64::from(part) << PART_SHIFT;
    RequestId(u64::from(generation) << GENERATION_SHIFT | part | worker as u64)
}

/// Generation, worker and place of the key, from a request's id.
pub(super) fn parts_of(request: RequestId) -> (u32, usize, u64) {
    let low = request.0 & u64::from(u32::MAX);
    let worker = low as usize & (WORKERS_MAX - 1);
    ((request.0 >> GENERATION_SHIFT) as u32, worker, low >> PART_SHIFT)
}

impl Load {
    /// Gives every idle worker an operation, as far as there are connections for it, after what is to
    /// be asked again.
    pub(super) fn put_to_work(&mut self, now: Now) {
        let mut lost = std::mem::take(&mut self.lost);
        lost.retain(|&worker| !self.ask_again(now, worker));
        self.lost = lost;
        let Phase::Loading { .. } = self.phase else { return };
        let mut idle = std::mem::take(&mut self.idle);
        idle.retain(|&worker| !self.ask(now, worker));
        self.idle = idle;
    }

    /// When the next operation is to begin, if there is a rate: then it counts from that time, even if
    /// no worker is idle (else a slow answer would hide how long those behind it had to wait).
    pub(super) fn next_due(&self) -> Option<Instant> {
        let (Some(rate), Phase::Loading { since }) = (self.rate, self.phase) else { return None };
        Some(since.after_us(self.asked.saturating_mul(1_000_000) / rate))
    }

    /// Begins a worker's next operation. False if there is none, or no connection for it.
    fn ask(&mut self, now: Now, worker: usize) -> bool {
        if self.is_exhausted || !self.can_ask(worker) {
            return false;
        }
        let ops_max = match self.until {
            Until::Ops(ops) => ops,
            Until::Elapsed(_) => u64::MAX,
        };
        let (due, op) = loop {
            // Those that come too late count, too.
            if self.asked >= ops_max {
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
            // Sent with no time left it would fail, and so would all behind it, however many could have been
            // done.
            if now.mono.micros_since(due) < u64::from(self.timeout_ms) * 500 {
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
        };
        if let Some(row) = self.workers.get_mut(worker) {
            row.seen = None;
        }
        self.send_or_keep(now, worker, new);
        true
    }

    /// Sends an operation, or keeps it until there is a connection for it.
    pub(super) fn send_or_keep(&mut self, now: Now, worker: usize, request: InFlight) {
        if !self.send(now, worker, request) {
            if let Some(row) = self.workers.get_mut(worker) {
                row.in_flight = Some(InFlight { conn: None, ..request });
            }
            self.lost.push(worker);
        }
    }

    /// Sends a worker's operation that was lost or kept. False if there is no connection for it.
    fn ask_again(&mut self, now: Now, worker: usize) -> bool {
        let request = self.workers.get(worker).and_then(|row| row.in_flight);
        // Its time may have passed meanwhile.
        let Some(request) = request.filter(|request| request.conn.is_none()) else { return true };
        if self.is_reading_back && request.attempt > 0 && now.mono < request.tried.after_ms(READ_AGAIN_MS) {
            return false;
        }
        let is_sent = self.can_ask(worker) && self.send(now, worker, request);
        self.stats.asked_again += u64::from(is_sent && request.attempt > 0);
        is_sent
    }

    fn can_ask(&self, worker: usize) -> bool {
        let conns = self.workers.len() / self.pipeline;
        if self.is_reading_back && worker % self.pipeline >= READ_BACK_TOGETHER.div_ceil(conns) {
            return false;
        }
        match self.routing {
            Routing::Forwarder => self.fleet.conn(worker / self.pipeline).is_some(),
            Routing::Direct => self.fleet.is_connected(),
        }
    }

    /// Sends the next step of an operation: a read, of as many keys as it has, or a write.
    fn send(&mut self, now: Now, worker: usize, mut new: InFlight) -> bool {
        let key = self.data.key(new.op.key);
        let (link, direct) = match self.routing {
            Routing::Forwarder => (worker / self.pipeline, false),
            Routing::Direct => self.way_to(&key),
        };
        let Some(conn) = self.fleet.conn(link) else { return false };
        let Some(row) = self.workers.get_mut(worker) else { return false };
        let spent_ms = u32::try_from(now.mono.micros_since(new.due) / 1000).unwrap_or(u32::MAX);
        let ttl_ms = self.timeout_ms.saturating_sub(spent_ms).max(1);
        let time_left = TimeLeft { ttl_ms, sent_us: now.mono.0 };
        let is_write = match new.op.kind {
            OpKind::Get | OpKind::Scan => false,
            OpKind::Put | OpKind::Insert => true,
            OpKind::Modify => row.seen.is_some(),
        };
        if is_write && new.write.is_none() {
            let floor = row.seen.as_ref().map_or(Stamp::default(), |context| context.stamp);
            let (name, stamp) = (self.fleet.name_write(link), self.stamps.stamp(now.wall, floor));
            new.write = Some(NamedWrite { name, stamp, horizon: self.horizon });
        }
        let writing = new.write.map(|write| Writing {
            value: self.data.value(&key, write.stamp.0, new.op.value_bytes),
            context: row.seen.clone(),
            op: (write.name, new.attempt),
            stamp: write.stamp,
        });
        let message = self.messages.fill(time_left, key, direct, writing);
        if !self.net.send(conn, request_id(row.generation, worker, 0), message) {
            return false;
        }
        // The rest of a scan goes the same way: whoever does not own a key forwards.
        for part in 1..new.op.keys {
            let key = self.data.key(new.op.key + u64::from(part));
            let message = self.messages.fill(time_left, key, false, None);
            self.net.send(conn, request_id(row.generation, worker, part), message);
        }
        row.in_flight =
            Some(InFlight { conn: Some(conn), link, tried: now.mono, awaited: new.op.keys, ..new });
        true
    }

    /// The connection for a key: to the first of its owners that there is one to; else to
    /// anybody, who then has to forward.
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
