//! What holds of a [`Runner`] between any two calls. The simulator and tests check it; servers never do.
//!
//! - Each open job is in exactly one place: with the batches, in a task, or among the finished jobs.
//! - Each task is in exactly one place: ready, paused, waiting in a key's queue, or waiting for answers.
//! - A task's count of requests in flight is the number of flights and runs that will answer it.
//! - Each key's queue has exactly one task at its front.
//! - Each flight is in exactly one place, and each batch in flight has exactly one flight.
//!
//! None of this depends on the table, on the time, or on the ids that the caller gives its jobs.

use super::Runner;
use super::batches::ReplyTo;
use super::flights::Owner;

/// Returns the formatted message as an error unless the condition holds.
macro_rules! ensure {
    ($holds:expr, $($message:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            return Err(format!($($message)+));
        }
    };
}
pub(super) use ensure;

impl Runner {
    /// Checks that jobs, tasks, batches and flights agree with each other. It reads no keys or values, so it is cheap.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn check_invariants(&self) -> Result<(), String> {
        self.flights.check_invariants()?;
        self.batches.check_invariants(&self.flights)?;
        let gathered: usize = self.tasks.iter().map(|(_, it)| it.bytes + it.earlier_bytes).sum();
        ensure!(gathered == self.gathered_bytes, "tasks hold {gathered} bytes, not {}", self.gathered_bytes);
        self.check_jobs()?;
        self.check_awaited_answers()?;
        self.check_task_places()?;
        self.check_key_queues()
    }

    fn check_jobs(&self) -> Result<(), String> {
        let batched = self.batches.submissions().filter(|it| matches!(it.reply_to, ReplyTo::Job(_))).count();
        let (open, tasks, done) = (self.open_jobs, self.tasks.len(), self.done.len());
        ensure!(
            open == batched + tasks + done,
            "{open} jobs are open, but {batched} are with the batches, {tasks} in tasks, and {done} done"
        );
        Ok(())
    }

    fn check_awaited_answers(&self) -> Result<(), String> {
        let of_runs = self.batches.submissions().filter_map(|submission| match submission.reply_to {
            ReplyTo::Task(id) | ReplyTo::LastRun(id) => Some(Owner::Task { id, place: 0 }),
            ReplyTo::Job(_) | ReplyTo::Part(_) | ReplyTo::Nobody => None,
        });
        let mut awaited = vec![0; self.tasks.capacity()];
        for owner in self.flights.owners().chain(of_runs) {
            let Owner::Task { id, place } = owner else { continue };
            let answer = self.tasks.get(id).and_then(|running| running.answers.get(place));
            ensure!(matches!(answer, Some(None)), "task {id} does not await the answer at place {place}");
            awaited[id] += 1;
        }
        for (id, running) in &self.tasks {
            let (counted, found) = (running.in_flight, awaited[id]);
            ensure!(counted == found, "task {id} counts {counted} requests in flight, and has {found}");
        }
        Ok(())
    }

    fn check_task_places(&self) -> Result<(), String> {
        let paused = self.paused.iter().map(|&(_, id)| id);
        let queued = self.key_queues.names().flat_map(|name| self.key_queues.waiting(name));
        let mut places = vec![0; self.tasks.capacity()];
        for id in self.ready.iter().copied().chain(paused).chain(queued) {
            ensure!(self.tasks.contains(id), "task {id} has ended, and is still ready, paused or queued");
            places[id] += 1;
        }
        for (id, running) in &self.tasks {
            let count = places[id] + usize::from(running.in_flight > 0);
            ensure!(count == 1, "task {id} is in {count} places");
        }
        Ok(())
    }

    fn check_key_queues(&self) -> Result<(), String> {
        let mut is_waiting = vec![false; self.tasks.capacity()];
        for name in self.key_queues.names() {
            for id in self.key_queues.waiting(name) {
                let own = self.tasks.get(id).and_then(|running| running.queued_at.as_ref());
                ensure!(
                    own == Some(name),
                    "task {id} waits at {name:?}, and has entered the queue at {own:?}"
                );
                is_waiting[id] = true;
            }
        }
        let at_front = self.tasks.iter().filter(|&(id, _)| !is_waiting[id]);
        let mut fronts: Vec<_> = at_front.filter_map(|(_, running)| running.queued_at.as_ref()).collect();
        fronts.sort_unstable();
        ensure!(
            fronts.iter().copied().eq(self.key_queues.names()),
            "the keys that have a queue differ from those at which a task is first: {fronts:?}"
        );
        Ok(())
    }
}
