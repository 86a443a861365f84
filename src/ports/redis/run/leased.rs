//! Answers a GET that is alone in its job straight from the node's memory, if the node has a read lease for its key.
//!
//! The GET would get the same reply in a batch, whose fixed costs are many times those of the read. The node is told
//! afterwards, so that it counts the read, keeps the key from being evicted, and renews the lease.

use super::Runner;
use super::io::{Database, Done, Job, JobId, Outcome, Replies};
use bytes::Bytes;
use gtstore_node::Node;
use gtstore_protocol::types::Now;
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_values::lookups::Lookups;
use gtstore_values::reply::Reply;
use gtstore_values::timing::Spent;

impl Runner {
    /// Ends a job at once if it is a GET that `node` can answer from its lease, and otherwise queues it.
    #[inline]
    pub(in crate::redis) fn answer_or_submit(&mut self, job_id: JobId, job: Job, node: &Node, now: Now) {
        let has_leases = node.table().is_some_and(|table| !table.reads.is_empty());
        match job {
            Job::Commands(database, commands)
                if has_leases && !self.flights.is_halted && !commands.is_announced =>
            {
                match commands.lone_get().and_then(|key| self.read_leased(&database, key, node, now)) {
                    Some((reply, spent)) => {
                        let outcome = Outcome::Commands(commands, Replies::Same(1, reply));
                        self.open_jobs += 1;
                        self.done.push(Done { job_id, outcome, spent, spot: None });
                    }
                    None => self.submit(job_id, Job::Commands(database, commands)),
                }
            }
            job => self.submit(job_id, job),
        }
    }

    /// What the node must be told of the GETs that were answered since the last call, if any.
    #[inline]
    pub(in crate::redis) fn take_leased_gets(&mut self) -> Option<LocalRequest> {
        (!self.leased_gets.is_empty())
            .then(|| LocalRequest::LeasedGets(std::mem::take(&mut self.leased_gets)))
    }

    #[inline]
    fn read_leased(
        &mut self,
        database: &Database,
        key: &[u8],
        node: &Node,
        now: Now,
    ) -> Option<(Reply, Spent)> {
        let lap = node.command_clock().map(|clock| (clock, clock()));
        let (shard, value) = node.leased_string(database.keyspace(), key, now)?;
        *self.lookups.get_mut() += Lookups::among(1, value.is_some().into());
        self.leased_gets.push((shard, Bytes::copy_from_slice(key)));
        let each_ns = lap.map_or(0, |(clock, began)| clock().micros_since(began) * 1000);
        Some((value.map(Bytes::copy_from_slice).into(), Spent { each_ns, ..Spent::default() }))
    }
}
