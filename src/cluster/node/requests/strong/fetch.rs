//! Brings a queue the register that it must build on, if that is not in memory: from the disk, or from another owner.

use super::queue::Queue;
use crate::limits::FETCH_MS;
use crate::node::disk_wait::DiskWait;
use crate::node::env::Env;
use crate::node::io::Lane;
use crate::node::pending::{Event, Owner, RowId, Wait};
use crate::node::replica::ballot_of;
use gtstore_engine::{Loaded, Wanted};
use gtstore_protocol::types::{Ballot, NodeId};
use gtstore_protocol::wire::peer::{PeerReply, PeerRequest, ReadReply};

/// A register that is being read.
#[derive(Debug)]
pub(super) struct Fetch {
    pub(super) queue: usize,
    pub(super) row: RowId,
    ballot: Ballot,
    /// The owners that were asked and have not replied; none while the disk is read.
    awaited: Vec<NodeId>,
}

/// Where a fetch stands after an event.
pub(super) enum Progress {
    Waiting,
    /// The queue has the register.
    Fetched,
    Failed,
}

impl Fetch {
    /// Waits for the disk reads in `wanted`. Without any, it asks all other owners.
    pub(super) fn start(
        (id, queue): (usize, &Queue),
        ballot: Ballot,
        wanted: &[Wanted],
        env: &mut Env,
    ) -> Self {
        let (deadline, mut awaited) = (env.now().after_ms(FETCH_MS), Vec::new());
        if !wanted.is_empty() {
            let row = env.base.wait_for_disk(DiskWait::new(Owner::Strong, &Loaded::new(), wanted, deadline));
            return Self { queue: id, row, ballot, awaited };
        }
        let (row, place) = (env.base.pending.begin(Owner::Strong), env.base.view.place(queue.shard));
        let (time_left, fence) = (env.base.time_left(deadline), env.replica.fence());
        let majority = env.base.view.majority(queue.shard);
        awaited.extend(majority.nodes(majority.select(|node| node != env.me() && env.reaches(node))));
        for &owner in &awaited {
            let read = PeerRequest::Read {
                time_left,
                place,
                key: queue.key.clone(),
                digest: None,
                kept: false,
                fence,
                enforced: env.replica.enforced_fence(),
            };
            env.base.send(owner, Lane::Foreground, row, read);
        }
        env.base.pending.wait(row, Wait::until(deadline));
        Self { queue: id, row, ballot, awaited }
    }

    /// Handles an event of its row, which it may replace.
    pub(super) fn on(&mut self, event: Event, queue: &mut Queue, env: &mut Env) -> Progress {
        match event {
            Event::Loaded(Ok(loaded)) => {
                queue.loaded = loaded;
                Progress::Fetched
            }
            // This node's disk fails; another owner's may work.
            Event::Loaded(Err(_)) => {
                *self = Self::start((self.queue, queue), self.ballot, &[], env);
                Progress::Waiting
            }
            Event::Reply(_, PeerReply::Read(ReadReply::Held(object)))
                if ballot_of(&object) == Some(self.ballot) =>
            {
                queue.fetched = Some(Box::new(object));
                Progress::Fetched
            }
            Event::Reply(peer, _) | Event::Lost(peer, Lane::Foreground) => {
                self.awaited.retain(|&owner| owner != peer);
                if self.awaited.is_empty() { Progress::Failed } else { Progress::Waiting }
            }
            Event::Due => Progress::Failed,
            Event::Lost(..) | Event::Durable | Event::TableChanged => Progress::Waiting,
        }
    }
}
