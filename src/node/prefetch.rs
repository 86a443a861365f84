//! Looks ahead: fetches from memory what a group of inputs will need, for all of them at once.
//!
//! With many keys hardly anything that a request begins with is in the processor's cache: its sector in
//! the table, its key's place in the index, the entry, the row that an answer belongs to. Worked on one
//! by one, requests wait for each of these in turn. Here a little of each is read for one request after
//! the other; as no such read depends on another's, the processor has many of them under way together.
//!
//! Nothing is changed by it and nothing depends on it. Called by the process's loop.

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

/// Inputs to look at together: enough to hide the wait, few enough that the first is not pushed out again
/// by the last.
pub const GROUP: usize = 32;

impl Node {
    /// See the module. `inputs` are about to be handled, in this order, [`GROUP`] of them at most.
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

    /// What an input is about, if that is a key; and the write's name, if it is one.
    fn aim(&self, now: Now, input: &Input) -> Option<(Ahead, Option<WriteName>)> {
        if let Input::Peer { message: PeerRequest::Store { place, key, write, .. }, .. } = input {
            let write = write.map(|(op, _)| WriteName::new(op, place.keyspace, key));
            return Some((Ahead::new(place.shard(), key, Prefetch::Leaf), write));
        }
        if let Input::Peer { message: PeerRequest::Read { place, key, .. }, .. } = input {
            // Nearly always it holds the same, which takes no look at the value.
            return Some((Ahead::new(place.shard(), key, Prefetch::Outline), None));
        }
        let Input::Client { conn, message: ClientRequest::Data { time_left, request }, .. } = input else {
            return None;
        };
        if is_late(
            self.env.traffic.freshness.estimate_wait_us(*conn, now.mono, *time_left),
            u64::from(time_left.ttl_ms) * 1000,
        ) {
            // It will be refused, and nothing of it looked at.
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
