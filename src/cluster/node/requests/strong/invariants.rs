//! The invariants that span several parts of [`Strong`]. Jobs, cells and waiters check their own.
//!
//! They hold between any two inputs of the node, whether or not the jobs have been sealed.

use super::Strong;
use super::consensus::count::Proposer;
use super::jobs::cell::State;
use super::jobs::flight::Kind;
use crate::invariants::ensure;

impl Strong {
    /// Checks the leader's state, and describes the first invariant that does not hold.
    pub fn check_invariants(&self) -> Result<(), String> {
        self.jobs.check_invariants()?;
        self.leader.cells.check_invariants()?;
        self.leader.waiters.check_invariants()?;
        ensure!(self.jobs.len() == 0 || self.look_at.is_some(), "no timer checks the deadlines of the jobs");
        ensure!(self.leader.flights.drafts.is_empty(), "the draft of a flight has outlived its seal");
        let shares: usize = self.jobs.iter().take(self.jobs.len()).map(|job| job.reads.share_bytes()).sum();
        ensure!(shares == self.pacing.taken(), "a share of the pool has outlived its job");
        self.check_places_of_jobs()?;
        self.check_keys_in_flights()?;
        self.check_flights()?;
        self.check_takeovers()
    }

    /// Each job is in exactly one place. One that is in none would wait for its deadline, and one in two would run
    /// twice. The ids of jobs that have ended may be anywhere.
    fn check_places_of_jobs(&self) -> Result<(), String> {
        if self.jobs.len() == 0 {
            return Ok(());
        }
        let in_flights = self.leader.flights.iter().flat_map(|(_, flight)| &flight.jobs).copied();
        let waiting = self.jobs.queued().chain(self.leader.cells.waiting()).chain(self.loads.waiting());
        let mut placed: Vec<_> = waiting.chain(self.pacing.waiting()).chain(in_flights).collect();
        placed.sort_unstable();
        for job in self.jobs.iter() {
            let places = occurrences(&placed, job.id);
            ensure!(places == 1, "a job is in {places} places: {job:?}");
        }
        Ok(())
    }

    /// Checks that a key is in exactly one undecided proposal if its cell says so, and otherwise in none.
    fn check_keys_in_flights(&self) -> Result<(), String> {
        let mut listed = Vec::new();
        for (_, flight) in self.leader.flights.iter() {
            for &id in &flight.cells {
                let cell = self.leader.cells.get(id);
                let agrees = cell.is_some_and(|cell| {
                    cell.shard.0 == flight.keyspace
                        && matches!(cell.state, State::Flying { is_held } if is_held == (flight.kind == Kind::Hold))
                });
                ensure!(agrees, "a flight of the kind {:?} lists the cell {cell:?}", flight.kind);
                listed.push(id);
            }
        }
        listed.sort_unstable();
        for (id, cell) in self.leader.cells.iter() {
            let flights = occurrences(&listed, id);
            let is_flying = matches!(cell.state, State::Flying { .. });
            ensure!(flights == usize::from(is_flying), "a key is in {flights} flights: {cell:?}");
        }
        Ok(())
    }

    /// Checks that each group of proposed jobs (a flight) awaits exactly one decision, and that the leader tracks a
    /// frame for exactly the flights that are being logged or merged.
    fn check_flights(&self) -> Result<(), String> {
        let (flights, rounds) = (&self.leader.flights, &self.leader.rounds);
        let flight_of = |proposer| if let Proposer::Flight { id, .. } = proposer { Some(id) } else { None };
        let mut proposed: Vec<_> = rounds.proposers().filter_map(flight_of).collect();
        proposed.sort_unstable();
        let mut frames = 0;
        for (id, flight) in flights.iter() {
            let proposals = occurrences(&proposed, id);
            ensure!(proposals == 1, "a flight awaits {proposals} decisions: {flight:?}");
            if matches!(flight.kind, Kind::Hold | Kind::Merge) {
                let is_chosen = rounds.frames.is_chosen(flight.keyspace, flight.frame);
                ensure!(
                    is_chosen == Some(flight.kind == Kind::Merge),
                    "the frame of {flight:?} is chosen: {is_chosen:?}"
                );
                frames += 1;
            }
        }
        ensure!(proposed.len() == flights.all.len(), "a proposal has outlived its flight");
        ensure!(rounds.frames.count() == frames, "a frame has outlived its flight");
        Ok(())
    }

    /// Checks that each key that is being recovered waits for exactly one vote or read, and that no other key does.
    fn check_takeovers(&self) -> Result<(), String> {
        let cell_of = |proposer| if let Proposer::Cell(id) = proposer { Some(id) } else { None };
        let asking = self.leader.rounds.proposers().filter_map(cell_of);
        let mut waiting: Vec<_> = asking.chain(self.leader.takeovers.cells()).collect();
        waiting.sort_unstable();
        let mut loading = 0;
        for (id, cell) in self.leader.cells.iter().filter(|(_, cell)| cell.is_loading()) {
            let waits = occurrences(&waiting, id);
            ensure!(waits == 1, "a takeover waits for {waits} things: {cell:?}");
            loading += 1;
        }
        ensure!(waiting.len() == loading, "a takeover has outlived its cell");
        Ok(())
    }
}

fn occurrences<T: Ord + Copy>(sorted: &[T], item: T) -> usize {
    sorted.partition_point(|&other| other <= item) - sorted.partition_point(|&other| other < item)
}

#[cfg(test)]
mod tests {
    use super::super::jobs::ids::JobId;
    use super::super::jobs::job::Work;
    use super::*;
    use gtstore_engine::HashedKey;
    use gtstore_protocol::types::{Instant, Key, Shard};

    /// A sound leader with one ready job.
    fn with_job() -> (Strong, JobId) {
        let mut strong = Strong::default();
        let id = strong.jobs.add(Shard::default(), Key::new(), 0, Work::Rewrite(Instant(1)), Instant(0));
        strong.look_by(Instant(1));
        assert_eq!(strong.check_invariants(), Ok(()));
        (strong, id)
    }

    #[track_caller]
    fn assert_broken(strong: &Strong, start: &str) {
        let error = strong.check_invariants().unwrap_err();
        assert!(error.starts_with(start), "{error}");
    }

    #[test]
    fn a_job_that_is_lost_or_queued_twice_breaks_an_invariant() {
        let (mut strong, id) = with_job();
        strong.leader.cells.woken.push(id);
        assert_broken(&strong, "a job is in 2 places");
        strong.jobs.ready.clear();
        assert_eq!(strong.check_invariants(), Ok(()));
        strong.leader.cells.woken.clear();
        assert_broken(&strong, "a job is in 0 places");
    }

    #[test]
    fn a_busy_key_that_nothing_will_free_breaks_an_invariant() {
        let (mut strong, _) = with_job();
        let cell = strong.leader.cells.of(HashedKey::new(Shard::default(), b"k"), &Key::from_static(b"k"));
        strong.leader.cells[cell].state = State::Flying { is_held: false };
        assert_broken(&strong, "a key is in 0 flights");
        strong.leader.cells[cell].state = State::Loading(Box::default());
        assert_broken(&strong, "a takeover waits for 0 things");
    }
}
