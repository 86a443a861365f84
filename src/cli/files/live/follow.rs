//! `--follow`: applies the source's changes in rounds, until the user ends it and the source's writers have stopped.

use super::changes::{Change, Name, changes_of, is};
use super::doubt::Doubt;
use super::ending::{Ending, Verdict};
use super::lag::Lag;
use super::lookout::Lookout;
use super::mover::{Mover, Stop};
use super::survey::told_left_out;
use crate::limits::{FETCHED_KEYS_MAX, SOURCE_IN_STEP_LAG, SOURCE_INSPECT_EVERY, SOURCE_SAMPLE_EVERY};
use crate::progress::Progress;
use bytes::Bytes;
use gtstore_protocol::text::quoted;
use std::collections::BTreeSet;
use std::io;
use std::time::Instant;

/// Applies the replication stream of the source Redis to the cluster, and tracks the position in that stream.
pub(super) struct Follower<'a, 'b> {
    mover: &'a mut Mover<'b>,
    lookout: &'a mut Lookout,
    /// The wait for evidence that the source has not been replaced; `None` until it is quiet after Ctrl-C.
    ending: Option<Ending>,
    /// The doubt that was printed last.
    told: Option<Doubt>,
    database: u64,
    /// The replication offset at which the last command taken from the stream ends.
    offset: u64,
    /// The Redis streams and consumer groups that have read entries in this round, and for which the source has not
    /// sent the group's new `entries-read` counter. `count_reads` fetches those counters.
    uncounted: BTreeSet<(Name, Bytes)>,
}

impl<'a, 'b> Follower<'a, 'b> {
    /// Starts to follow the source after its snapshot has been stored. The snapshot was requested at `asked_at`. The
    /// replication stream continues from `offset`, with `database` selected.
    pub(super) fn new(
        mover: &'a mut Mover<'b>,
        lookout: &'a mut Lookout,
        asked_at: Instant,
        offset: u64,
        database: u64,
    ) -> Self {
        mover.progress.clear();
        (mover.lag, mover.progress) =
            (Some(Lag::new(asked_at, offset)), Progress::new("following", "changes", None));
        Self { mover, lookout, ending: None, told: None, database, offset, uncounted: BTreeSet::new() }
    }

    /// Applies the source's changes until the user has pressed Ctrl-C, writes to the source have stopped, all of them
    /// are copied, and no other server has taken its place. Applications can then be switched to the cluster.
    pub(super) fn follow(mut self) -> Result<(), Stop> {
        let mut sampled_at = None::<Instant>;
        loop {
            // A Ctrl-C that is not taken first would end the question to the source, and close its connection.
            self.mover.look_up()?;
            if sampled_at.is_none_or(|at| at.elapsed() >= SOURCE_SAMPLE_EVERY) {
                self.sample(*sampled_at.insert(Instant::now()))?;
            }
            self.round()?;
            let Mover { lag: Some(lag), link: Some(link), counts, .. } = &*self.mover else { return Ok(()) };
            let (now, found) = (Instant::now(), self.lookout.finding(&link.received().history));
            let doubt = if counts.ending_since.is_some_and(|since| lag.is_complete_since(since)) {
                let ending = self.ending.get_or_insert(Ending::new(now));
                match ending.judge(now, lag, found, &link.sentinels()) {
                    Verdict::Complete => return Ok(()),
                    Verdict::Refuse(doubt) => return Err(Stop::Doubted(doubt)),
                    // Most doubts pass within a moment, and are not worth a line.
                    Verdict::Wait(_) if now < ending.since + SOURCE_INSPECT_EVERY => self.told.clone(),
                    Verdict::Wait(doubt) => Some(doubt),
                }
            } else {
                self.ending = None;
                found.and_then(|(_, finding)| finding.doubt.clone()).filter(Doubt::is_alarming)
            };
            let is_in_step = lag.bytes() == 0 && lag.time(now) < SOURCE_IN_STEP_LAG;
            let is_news =
                !counts.was_in_step && is_in_step && counts.ending_since.is_none() && doubt.is_none();
            if is_news {
                self.mover.say("in step with the source. To switch: stop its writers, and then press Ctrl-C");
            }
            if doubt != self.told {
                doubt
                    .iter()
                    .for_each(|doubt| self.mover.say(format_args!("gtstore: do not switch yet: {doubt}")));
                self.told = doubt;
            }
            link.wait_beyond(self.offset, SOURCE_SAMPLE_EVERY);
            self.mover.counts.was_in_step |= is_news;
        }
    }

    /// Asks the source for its replication offset, to measure the lag. An answer with another replication id counts as
    /// a failure, because its offset cannot be compared with the offset that has been applied here.
    fn sample(&mut self, now: Instant) -> Result<(), Stop> {
        let Mover { source, link: Some(link), lag: Some(lag), .. } = &mut *self.mover else { return Ok(()) };
        let error = match source.position() {
            Ok((position, info)) if position.history == link.received().history => {
                lag.note_sample(now, position.offset);
                self.lookout.offer(now, info, self.ending.as_ref().map(|ending| ending.since));
                return Ok(());
            }
            Ok(_) => io::Error::other("its address leads to a server with another replication id"),
            Err(error) => error,
        };
        lag.note_failed_sample();
        self.mover.bear(&error)
    }

    /// Applies one round of the commands that have arrived. The round stops taking commands when the queue of writes is
    /// full, or after `SOURCE_SAMPLE_EVERY`.
    fn round(&mut self) -> Result<(), Stop> {
        let (started, mut was_written) = (Instant::now(), false);
        while !self.mover.is_full()
            && started.elapsed() < SOURCE_SAMPLE_EVERY
            && let Some(link) = &mut self.mover.link
            && let Some((offset, words)) = link.next_command()?
        {
            self.offset = offset;
            // A Redis master sends these commands when keys or fields expire. Expiries go on after the applications
            // have stopped writing, so these commands do not count as a sign of active writers.
            let may_be_expiry = ["del", "unlink", "hdel"].iter().any(|name| is(&words[0], name));
            let mut has_changed = false;
            for change in changes_of(self.database, words) {
                has_changed |= self.apply(change)?;
            }
            self.mover.counts.changes += u64::from(has_changed);
            was_written |= has_changed && !may_be_expiry;
        }
        let read_by = Instant::now();
        self.count_reads()?;
        self.mover.settle()?;
        self.mover.replica.pass(self.offset);
        if let Mover { lag: Some(lag), link: Some(link), .. } = &mut *self.mover {
            if was_written {
                lag.note_write(read_by);
            }
            lag.note_applied(self.offset);
            link.acknowledge(self.offset);
        }
        Ok(())
    }

    /// Queues a change. Returns whether it affects any of the databases that are being imported.
    fn apply(&mut self, change: Change) -> Result<bool, Stop> {
        let (mover, offset) = (&mut *self.mover, self.offset);
        if let Change::Run(name, _) | Change::Move { source: name, .. } | Change::Fetch(name) = &change {
            if !mover.target.takes(name.database) {
                return Ok(false);
            }
            mover.claim(name.database, offset)?;
        }
        match change {
            Change::Run(name, words) => {
                self.note_reads(&name, &words);
                self.mover.replica.run(offset, &name, words);
            }
            Change::Move { source, pop, target, push } => {
                mover.replica.shift(offset, (&source, pop), (&target, push));
            }
            Change::Fetch(name) => mover.replica.fetch(offset, &name),
            Change::Select(database) => {
                self.database = database;
                return Ok(false);
            }
            Change::Flush(only) => {
                let mut databases = mover.target.claimed.clone();
                databases.retain(|&database| only.is_none_or(|only| only == database));
                databases.iter().try_for_each(|&database| mover.empty(database, offset))?;
                return Ok(!databases.is_empty());
            }
            Change::Swap => return Err(Stop::Anew("the source has swapped two databases")),
            Change::LeftOut(what) => {
                if mover.target.takes(self.database) {
                    self.leave_out(what.to_owned());
                }
                return Ok(false);
            }
            Change::Foreign(words) => {
                let (keys, mut has_changed) = (mover.ask(|source| source.keys_of(&words))?, false);
                if keys.is_empty() {
                    self.leave_out(format!("the effect of the command {}", quoted(&words[0])));
                }
                for key in keys {
                    has_changed |= self.apply(Change::Fetch(Name { database: self.database, key }))?;
                }
                return Ok(has_changed);
            }
        }
        Ok(true)
    }

    fn leave_out(&mut self, what: String) {
        if self.mover.counts.left_out.insert(what.clone()) {
            self.mover.say(format_args!("gtstore: {}", told_left_out(&what)));
        }
    }

    /// Tracks the consumer groups whose `entries-read` counter must be fetched. Redis replicates an XREADGROUP as
    /// XCLAIM commands, which do not update that counter. Only newer Redis releases then send it in an XGROUP SETID.
    fn note_reads(&mut self, name: &Name, words: &[Bytes]) {
        match words {
            [command, _, group, _, _, id, .., last] if is(command, "xclaim") && id == last => {
                self.uncounted.insert((name.clone(), group.clone()));
            }
            [command, word, _, group, ..] if is(command, "xgroup") && is(word, "setid") => {
                self.uncounted.remove(&(name.clone(), group.clone()));
            }
            _ => {}
        }
    }

    /// Fetches the `entries-read` counters of the groups in `uncounted` from the source, and queues the commands that
    /// set them. A fetched counter may be ahead of the commands applied so far. That is corrected later, because the
    /// XCLAIMs that are still to come cause another fetch.
    fn count_reads(&mut self) -> Result<(), Stop> {
        let uncounted = std::mem::take(&mut self.uncounted);
        let mut streams = Vec::from_iter(uncounted.iter().map(|(name, _)| name));
        streams.dedup();
        for names in streams.chunks(FETCHED_KEYS_MAX) {
            for (name, commands) in names.iter().zip(self.mover.ask(|source| source.group_counts(names))?) {
                commands.into_iter().for_each(|words| self.mover.replica.run(self.offset, name, words));
            }
        }
        Ok(())
    }
}
