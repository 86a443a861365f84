//! The runs of all connections, on their way to the leaders of their groups.
//!
//! ```text
//! rider --its first commands share a group--> open batch --due, or full--> in flight --> replies
//!   ^                                                                         |
//!   '------------------- the batch had no room for it ------------------------'
//! ```
//! Each group of a keyspace has one open batch of writes and one of reads. It is due when none of its kind is in
//! flight, so a round trip collects the next one, or when the last one has been away for [`REDIS_BATCH_WAIT_MS`].

use super::ask::Ask;
use super::errors::{REPLY_LOST, UNEXPECTED, refusal};
use super::flights::{Flights, Owner};
use super::io::{Database, Local, Replies, Ticket, id_of};
use super::random::Random;
use crate::limits::REDIS_BATCH_WAIT_MS;
use bytes::Bytes;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::runs::{Commands, Draft, Progress, Run, Terms, address, decode_progress};
use gtstore_protocol::limits::FRAME_BYTES_FREE;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::sector_of_slot;
use gtstore_protocol::types::{Instant, KeyspaceId, SectorId};
use gtstore_protocol::wire::client::{DataResult, KeyResult, Rejection};
use slab::Slab;
use std::collections::BTreeMap;

/// A keyspace, one of its groups, and whether the batches write.
type Route = (KeyspaceId, SectorId, bool);

/// Commands whose first ones are to be a run.
#[derive(Debug)]
pub(super) struct Rider {
    pub(super) sender: Sender,
    pub(super) database: Database,
    pub(super) commands: Box<Commands>,
}

/// Who awaits the replies to a run.
#[derive(Clone, Copy, Debug)]
pub(super) enum Sender {
    Job(Ticket),
    Task(usize),
    /// A task that has no other way.
    LastRun(usize),
    /// Only with a planted bug.
    Nobody,
}

#[derive(Debug, Default)]
pub(super) struct Batches {
    /// Those with a batch that is open or in flight.
    routes: BTreeMap<Route, Queue>,
    /// Their keys are the lanes of their addresses.
    in_flight: Slab<(Route, Vec<(Rider, usize)>)>,
    arrived: Vec<Rider>,
    /// Riders for which a batch had no room. Each list gets a batch of its own, so its first rider is served.
    returned: Vec<Vec<Rider>>,
    /// For the caller to take: riders with the replies to their first commands, or with none if the first command
    /// must go another way.
    pub(super) ended: Vec<(Rider, Option<Replies>)>,
}

#[derive(Debug, Default)]
struct Queue {
    draft: Draft,
    /// The draft's riders, each with the number of its commands in it.
    riders: Vec<(Rider, usize)>,
    in_flight: usize,
    /// Until when the draft waits for those.
    wait_until: Instant,
}

/// What sending a batch needs.
pub(super) struct Dock<'a> {
    pub(super) local: &'a Local<'a>,
    pub(super) flights: &'a mut Flights,
    pub(super) random: &'a mut Random,
}

impl Batches {
    pub(super) fn push(&mut self, rider: Rider) {
        self.arrived.push(rider);
    }

    /// Puts the riders into batches, and sends those that are due.
    pub(super) fn advance(&mut self, dock: &mut Dock<'_>) {
        for riders in std::mem::take(&mut self.returned) {
            self.send_if(|_| true, dock);
            riders.into_iter().for_each(|rider| self.board(rider, dock));
        }
        let mut arrived = std::mem::take(&mut self.arrived);
        arrived.drain(..).for_each(|rider| self.board(rider, dock));
        self.arrived = arrived;
        let now = dock.local.now.mono;
        self.send_if(|queue| queue.in_flight == 0 || queue.wait_until <= now, dock);
    }

    /// Takes the leader's answer to a batch.
    pub(super) fn answer(&mut self, lane: usize, result: &DataResult) {
        let riders = self.land(lane);
        let KeyResult::Redis(replies) = KeyResult::of(result) else { return self.fail(riders, &UNEXPECTED) };
        let (encoded, count) = (replies.encoded(), riders.len());
        let batch_bytes = encoded.len();
        let Some(runs) = decode_progress(encoded).filter(|runs| runs.len() == count) else {
            return self.fail(riders, &REPLY_LOST);
        };
        let mut left_out = Vec::new();
        for ((mut rider, sent), Progress { count, mut replies, is_barred }) in riders.into_iter().zip(runs) {
            if is_barred {
                rider.commands.set_apart(count);
            }
            // A client that does not read must not keep the replies of all others alive.
            if batch_bytes > FRAME_BYTES_FREE.max(4 * replies.len()) {
                replies = Bytes::copy_from_slice(&replies);
            }
            match count {
                // The leader does not know its script.
                0 if !is_barred && !replies.is_empty() => match rider.commands.spell_out() {
                    true => self.arrived.push(rider),
                    false => self.ended.push((rider, None)),
                },
                0 if matches!(rider.sender, Sender::LastRun(_)) && !replies.is_empty() => {
                    self.ended.push((rider, Some(Replies::Encoded(1, replies))));
                }
                0 if is_barred => self.ended.push((rider, None)),
                0 => left_out.push(rider),
                _ => self.ended.push((rider, Some(Replies::Encoded(count.min(sent), replies)))),
            }
        }
        // The leader reads all keys of a batch, so the next ones are no larger than what it could serve.
        let served = (count - left_out.len()).max(1);
        while !left_out.is_empty() {
            self.returned.push(left_out.drain(..served.min(left_out.len())).collect());
        }
    }

    /// Takes the final refusal of a batch.
    pub(super) fn refuse(&mut self, lane: usize, reason: Rejection) {
        let riders = self.land(lane);
        match reason {
            // A full disk still takes the reads and pops that have shared a batch with a push. A limit is
            // likewise for each command by itself.
            Rejection::DiskFull { .. } | Rejection::ValueTooLarge { .. } => {
                let (last, others): (Vec<_>, Vec<_>) =
                    riders.into_iter().partition(|(rider, _)| matches!(rider.sender, Sender::LastRun(_)));
                self.ended.extend(others.into_iter().map(|(rider, _)| (rider, None)));
                self.fail(last, &refusal(reason));
            }
            _ => self.fail(riders, &refusal(reason)),
        }
    }

    pub(super) fn is_due(&self) -> bool {
        !(self.arrived.is_empty() && self.returned.is_empty() && self.ended.is_empty())
            || self.routes.values().any(|queue| queue.in_flight == 0)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.routes.values().filter(|queue| !queue.riders.is_empty()).map(|queue| queue.wait_until).min()
    }

    fn board(&mut self, rider: Rider, dock: &mut Dock<'_>) {
        let first = first_run(&rider.database, &rider.commands, dock.local, dock.local.time.is_some());
        let Some((route, run)) = first else { return self.ended.push((rider, None)) };
        if dock.local.node.is_planted(Mutant::OverlapRuns) && run.count < rider.commands.len() {
            let (database, mut commands) = (rider.database.clone(), rider.commands.clone());
            (0..run.count).for_each(|_| _ = commands.pop());
            self.board(Rider { sender: Sender::Nobody, database, commands }, dock);
        }
        let queue = self.routes.entry(route).or_default();
        if !queue.draft.has_room(&run) {
            queue.send(route, &mut self.in_flight, dock);
        }
        queue.draft.add(&rider.commands, &run);
        queue.riders.push((rider, run.count));
    }

    fn send_if(&mut self, is_due: impl Fn(&Queue) -> bool, dock: &mut Dock<'_>) {
        for (&route, queue) in self.routes.iter_mut().filter(|(_, queue)| is_due(queue)) {
            queue.send(route, &mut self.in_flight, dock);
        }
    }

    /// Ends a batch's flight, and returns its riders.
    fn land(&mut self, lane: usize) -> Vec<(Rider, usize)> {
        let (route, riders) = self.in_flight.remove(lane);
        if let Some(queue) = self.routes.get_mut(&route) {
            queue.in_flight -= 1;
            if queue.in_flight == 0 && queue.riders.is_empty() {
                self.routes.remove(&route);
            }
        }
        riders
    }

    fn fail(&mut self, riders: Vec<(Rider, usize)>, error: &Reply) {
        let failed = |(rider, count)| (rider, Some(Replies::Same(count, error.clone())));
        self.ended.extend(riders.into_iter().map(failed));
    }
}

impl Queue {
    /// Sends the draft, unless it is empty.
    fn send(
        &mut self,
        route: Route,
        in_flight: &mut Slab<(Route, Vec<(Rider, usize)>)>,
        dock: &mut Dock<'_>,
    ) {
        let Some((first, _)) = self.riders.first() else { return };
        let (lane, local) = (in_flight.vacant_key(), dock.local);
        let sectors = local.table.map_or(1, |table| table.sectors.len());
        let key = address(route.1, sectors, id_of(local.node), lane as u32);
        let batch = std::mem::take(&mut self.draft).seal(dock.random.draw());
        dock.flights.start(Ask::reserved(&first.database, &key, batch), Owner::Batch(lane));
        in_flight.insert((route, std::mem::take(&mut self.riders)));
        (self.in_flight, self.wait_until) =
            (self.in_flight + 1, local.now.mono.after_ms(REDIS_BATCH_WAIT_MS));
    }
}

/// Whether some commands are one run, once the time is known.
pub(super) fn is_one_run(database: &Database, commands: &Commands, local: &Local<'_>) -> bool {
    first_run(database, commands, local, true).is_some_and(|(_, run)| run.count == commands.len())
}

/// The run that some commands begin with. There is none unless their database is a strong keyspace that exists.
fn first_run(
    database: &Database,
    commands: &Commands,
    local: &Local<'_>,
    knows_time: bool,
) -> Option<(Route, Run)> {
    let table = local.table?;
    let (id, _) = table.keyspace(database.keyspace()).filter(|(id, _)| id.is_strong())?;
    let copies = table.copies_of(id);
    let terms = Terms { key_bytes_max: table.profile.key_bytes_max(), knows_time };
    let group_of = |slot| local.node.group_of(sector_of_slot(slot, table.sectors.len()), copies);
    commands.run(terms, group_of).map(|run| ((id, run.group, run.writes), run))
}
