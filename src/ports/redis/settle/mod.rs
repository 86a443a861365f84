//! Sends the verdicts on loans to their keys' leaders (`docs/design/loans.md`).
//!
//! ```text
//! sessions --release, renew, return--> waiting --at once--> a job for each key --> the runner
//! overdue  --inspect, recall---------->   ^--- one that has failed, or needs the target of its move --'
//! ```
//! A verdict that is never delivered costs a repeated element or some seconds, and loses nothing.

mod overdue;

use super::run::{Database, Job, JobId, Outcome};
use crate::limits::{LOAN_SETTLE_MS, LOAN_SETTLE_PAUSE_MS};
use bytes::Bytes;
use gtstore_node::Node;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId};
use gtstore_protocol::wire::local;
use gtstore_values::call::Call;
use gtstore_values::loans::{Seen, Verdict};
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use overdue::Overdue;
use slab::Slab;
use std::collections::VecDeque;

/// The register that holds a loan.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Place {
    pub(super) keyspace: KeyspaceId,
    /// The key from which the elements were popped.
    pub(super) key: Bytes,
    pub(super) slot: u64,
}

#[derive(Debug)]
pub(super) struct Settlement {
    pub(super) place: Place,
    pub(super) verdict: Verdict,
    /// When the verdict was reached.
    pub(super) since: Instant,
    pub(super) basis: Basis,
    /// The list to which the element was moved, once the leader has named it.
    target: Option<Bytes>,
}

/// What a verdict rests on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Basis {
    /// The client has given no sign that it has dealt with the reply. A lapse turns such a release into a return.
    Silence,
    /// Any other verdict of this node's sessions.
    Session,
    /// An owner's suspicion.
    Owner,
}

/// Elements that have gone back to their key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Returned {
    pub(super) keyspace: KeyspaceId,
    pub(super) elements: u64,
}

#[derive(Debug, Default)]
pub(super) struct Settler {
    waiting: Vec<Settlement>,
    /// When the waiting settlements are sent, unless a pop takes them along sooner.
    send_at: Option<Instant>,
    /// The settlements of each job in flight, which are for one key.
    jobs: Slab<VecDeque<Settlement>>,
    /// The jobs that have ended since the last call of [`advance`](Self::advance).
    ended: Vec<(usize, Outcome)>,
    /// How many of the settlements that are waiting or in flight come from this node's sessions.
    own: usize,
    overdue: Overdue,
    pub(super) returned: Vec<Returned>,
}

impl Settlement {
    pub(super) fn new(place: Place, verdict: Verdict, basis: Basis, since: Instant) -> Self {
        Self { place, verdict, since, basis, target: None }
    }

    /// Whether the verdict is that of the client's node, and not of an owner.
    fn is_own(&self) -> bool {
        self.basis != Basis::Owner
    }

    pub(super) fn call(&self) -> Call {
        let Place { key, slot, .. } = &self.place;
        match &self.target {
            Some(target) => self.verdict.call_with(key.clone(), *slot, target.clone()),
            None => self.verdict.call(key.clone(), *slot),
        }
    }

    /// The serial of the loan, if its elements are to go back.
    fn returned_serial(&self) -> Option<u64> {
        match self.verdict {
            Verdict::Return(serial) | Verdict::Recall(Seen { serial, .. }) => Some(serial),
            Verdict::Release(_) | Verdict::Renew(_) | Verdict::RenewLease | Verdict::Inspect => None,
        }
    }
}

impl Settler {
    /// The connection in the ids of the settler's jobs. No session has it.
    pub(super) const CONN: ConnId = ConnId(local::CONN.0 - 1);

    /// Queues a settlement. One that rests on silence waits a moment, in which a lapse may show.
    pub(super) fn push(&mut self, settlement: Settlement) {
        let may_wait = settlement.basis == Basis::Silence;
        let due = settlement.since.after_ms(if may_wait { LOAN_SETTLE_PAUSE_MS } else { 0 });
        self.own += usize::from(settlement.is_own());
        self.queue(settlement, due);
    }

    /// Turns the releases that rest on silence, and have not reached their leaders, into returns after a lapse of the
    /// node. A worker that has got its job just before the lapse may have failed to note it.
    pub(super) fn doubt_releases(&mut self) {
        for settlement in self.waiting.iter_mut().chain(self.jobs.iter_mut().flat_map(|(_, job)| job)) {
            if let (Verdict::Release(serial), Basis::Silence) = (settlement.verdict, settlement.basis) {
                settlement.verdict = Verdict::Return(serial);
            }
        }
    }

    /// Takes the outcome of one of the settler's jobs.
    pub(super) fn finish(&mut self, number: u64, outcome: Outcome) {
        self.ended.push((number as usize, outcome));
    }

    /// Does what is due, and submits its jobs. `is_urgent` says that the waiting settlements must go now.
    #[inline]
    pub(super) fn advance(
        &mut self,
        now: Instant,
        node: &Node,
        is_urgent: bool,
        submit: impl FnMut(JobId, Job),
    ) {
        while let Some((id, outcome)) = self.ended.pop() {
            self.land(id, outcome, now, node);
        }
        if self.overdue.is_due(now, node) {
            self.overdue.look(now, node).into_iter().for_each(|settlement| self.push(settlement));
        }
        if self.send_at.take_if(|at| is_urgent || *at <= now).is_some() {
            self.send(node, submit);
        }
    }

    /// Whether a verdict of this node's sessions has not reached its leader.
    pub(super) fn has_own(&self) -> bool {
        self.own > 0
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.send_at.into_iter().chain(self.overdue.deadline()).min()
    }

    fn queue(&mut self, settlement: Settlement, due: Instant) {
        self.send_at = Some(self.send_at.map_or(due, |at| at.min(due)));
        self.waiting.push(settlement);
    }

    fn send(&mut self, node: &Node, mut submit: impl FnMut(JobId, Job)) {
        let mut waiting = std::mem::take(&mut self.waiting);
        // Each return goes to the end of the list, so the element that was popped last must go first.
        let order = |it: &Settlement| match node.is_planted(Mutant::ReturnOldestFirst) {
            true => it.returned_serial(),
            false => it.returned_serial().map(|serial| !serial),
        };
        waiting.sort_unstable_by(|one, other| {
            (one.place.name(), order(one)).cmp(&(other.place.name(), order(other)))
        });
        let mut waiting = VecDeque::from(waiting);
        while let Some(first) = waiting.front() {
            let count = waiting.iter().take_while(|it| it.place.name() == first.place.name()).count();
            // A keyspace is found by its id, so that a rename keeps its loans, and a deleted one is not created again.
            let keyspace = node.table().and_then(|table| table.keyspaces.get(&first.place.keyspace));
            let of_key: VecDeque<Settlement> = waiting.drain(..count).collect();
            let Some(keyspace) = keyspace.filter(|keyspace| !keyspace.is_draining()) else {
                of_key.iter().for_each(|settlement| self.end(settlement, &Reply::Nil));
                continue;
            };
            let mut commands = Box::<Commands>::default();
            of_key.iter().for_each(|settlement| commands.push(&settlement.call()));
            let job_id = JobId { conn: Self::CONN, number: self.jobs.insert(of_key) as u64 };
            submit(job_id, Job::Commands(Database::named(&keyspace.name), commands));
        }
    }

    fn land(&mut self, id: usize, outcome: Outcome, now: Instant, node: &Node) {
        let Some(mut settlements) = self.jobs.try_remove(id) else { return };
        let mut rest_at = now;
        if let Outcome::Commands(_, replies) = outcome {
            for (reply, settlement) in replies.zip(std::iter::from_fn(|| settlements.pop_front())) {
                let is_repeated = matches!(settlement.verdict, Verdict::Release(_) | Verdict::Return(_))
                    && now < settlement.since.after_ms(LOAN_SETTLE_MS)
                    && !node.is_stopping();
                if matches!(reply, Reply::Error(_)) {
                    rest_at = now.after_ms(LOAN_SETTLE_PAUSE_MS);
                    if is_repeated {
                        self.queue(settlement, rest_at);
                        continue;
                    }
                }
                match (Verdict::target_in(&reply), settlement.returned_serial()) {
                    (Some(target), _) if settlement.target.is_none() => {
                        self.queue(Settlement { target: Some(target.clone()), ..settlement }, now);
                    }
                    // If the lists have different leaders, a return that has changed neither has left its loan.
                    (_, Some(serial)) if settlement.target.is_some() && reply == Reply::Integer(0) => {
                        self.queue(
                            Settlement { verdict: Verdict::Release(serial), target: None, ..settlement },
                            now,
                        );
                    }
                    _ => self.end(&settlement, &reply),
                }
            }
        }
        // The leader has had no room for these in its batch.
        settlements.into_iter().for_each(|settlement| self.queue(settlement, rest_at));
    }

    fn end(&mut self, settlement: &Settlement, reply: &Reply) {
        self.own -= usize::from(settlement.is_own());
        if let (Some(_), &Reply::Integer(elements @ 1..)) = (settlement.returned_serial(), reply) {
            self.returned.push(Returned { keyspace: settlement.place.keyspace, elements: elements as u64 });
        }
        if !settlement.is_own() {
            self.overdue.on_reply(&settlement.place, settlement.verdict, reply);
        }
    }
}

impl Place {
    fn name(&self) -> (KeyspaceId, &[u8]) {
        (self.keyspace, &self.key)
    }
}
