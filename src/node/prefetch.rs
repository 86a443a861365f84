//! Loads the memory that a group of inputs will need into the processor's cache.
//!
//! With many keys, a request starts with several cache misses: its sector in the table, its index slot, its entry, or
//! the row of a reply. Handled one by one, requests wait for each miss in turn. Here one step is taken for all requests
//! before the next step. These loads are independent, so the processor overlaps them.
//!
//! Prefetching changes no state and is optional. The event loop calls it.

use super::Node;
use super::io::Input;
use super::pending::RowId;
use super::replica::WriteName;
use super::traffic::is_late;
use crate::engine::{Ahead, Prefetch};
use crate::types::Now;
use crate::wire::client::{ClientRequest, DataRequest};
use crate::wire::peer::PeerRequest;
use smallvec::SmallVec;
use std::hint::black_box;

/// Inputs prefetched together: enough to hide memory latency, and few enough to stay in the cache.
pub const GROUP: usize = 32;

impl Node {
    /// Prefetches for up to [`GROUP`] inputs that are about to be handled in this order.
    pub fn look_ahead(&self, now: Now, inputs: &[Input]) {
        if inputs.len() < 2 {
            return;
        }
        let (mut keys, mut writes) = (SmallVec::<[Ahead; GROUP]>::new(), SmallVec::<[usize; GROUP]>::new());
        let (recent, mut seen) = (self.env.replica.recent.table(), 0);
        for input in inputs {
            if let Input::PeerReply { request, .. } = input {
                seen ^= self.requests.prefetch(RowId::from(*request));
            } else if let Some((key, write)) = self.aim(now, input) {
                keys.push(key);
                write.into_iter().for_each(|name| writes.push(recent.bucket(&name)));
            }
        }
        for key in keys.iter() {
            let owners = self.table().and_then(|table| table.sector(key.sector()).slots.first());
            seen ^= u64::from(owners.is_some_and(|slot| slot.holder() == self.env.me()));
        }
        seen = writes.iter().fold(seen, |seen, &bucket| seen ^ recent.prefetch(bucket));
        black_box(seen ^ self.engine().look_ahead(&mut keys));
    }

    /// The key that an input refers to, if any, and the name of its write.
    fn aim(&self, now: Now, input: &Input) -> Option<(Ahead, Option<WriteName>)> {
        if let Input::Peer { message: PeerRequest::Store { place, key, write, .. }, .. } = input {
            let write = write.map(|(op, _)| WriteName::new(op, place.keyspace, key));
            return Some((Ahead::new(place.shard(), key, Prefetch::Leaf), write));
        }
        if let Input::Peer { message: PeerRequest::Read { place, key, .. }, .. } = input {
            // The digests nearly always match, so the value is not needed.
            return Some((Ahead::new(place.shard(), key, Prefetch::Outline), None));
        }
        let Input::Client { conn, message: ClientRequest::Data { time_left, request }, .. } = input else {
            return None;
        };
        if is_late(
            self.env.traffic.freshness.estimate_wait_us(*conn, now.mono, *time_left),
            u64::from(time_left.ttl_ms) * 1000,
        ) {
            // Admission will refuse it without a lookup.
            return None;
        }
        let (table, terms) = (self.table()?, request.terms());
        let (keyspace, _) = table.keyspace(&terms.keyspace)?;
        let (write, need) = match request {
            DataRequest::Put { write, .. } => {
                (Some(WriteName::new(write.op, keyspace, &terms.key)), Prefetch::Leaf)
            }
            DataRequest::Get { .. } => (None, Prefetch::Value),
        };
        Some((Ahead::new((keyspace, table.sector_of(&terms.key)), &terms.key, need), write))
    }
}
