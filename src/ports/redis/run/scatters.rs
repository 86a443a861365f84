//! Sends a pipeline's consecutive reads to all their groups at once, and checks them in a second round. [`Scatter`]
//! says why they still take effect in their order.
//!
//! ```text
//! submission --reads of several groups--> a submission for each part --answered--> checks --answered--> replies
//!   ^                                                                     |
//!   '------------------ not even the first read has a reply --------------'
//! ```

use super::batches::{EndedRun, ReplyTo, Submission};
use super::invariants::ensure;
use super::io::{Local, Replies};
use gtstore_protocol::limits::REPLY_BYTES_HIGH;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Level, sector_of_slot};
use gtstore_protocol::types::{ConnId, KeyspaceId};
use gtstore_values::reply::Reply;
use gtstore_values::runs::{Commands, Scatter, Terms};
use gtstore_values::timing::{Lap, Spent};
use slab::Slab;

#[derive(Debug, Default)]
pub(super) struct Scatters {
    open: Slab<Open>,
    /// Those whose round has ended.
    ready: Vec<usize>,
}

/// Names the reads of one pipeline that go to one group.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartId {
    scatter: u32,
    part: u32,
}

/// A pipeline whose reads are in flight.
#[derive(Debug)]
struct Open {
    submission: Submission,
    /// The database's keyspace at the start. Versions mean nothing in one that has replaced it.
    keyspace: KeyspaceId,
    scatter: Scatter,
    round: Round,
    /// How many parts of the round await their replies.
    awaited: usize,
    /// The bytes of the replies that are kept.
    bytes: usize,
    /// The error that has answered the first run.
    failure: Option<Reply>,
    /// How long the reads of the first round have run.
    spent: Spent,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Round {
    Reading,
    Checking,
}

/// A pipeline's reads, split by group.
pub(super) struct Split {
    keyspace: KeyspaceId,
    scatter: Scatter,
    parts: Vec<Commands>,
}

impl Split {
    /// Splits the leading reads of a job in a strong keyspace; `None` if they should go one run after the other.
    pub(super) fn of(submission: &Submission, keyspace: KeyspaceId, local: &Local<'_>) -> Option<Self> {
        let table = local.table.filter(|table| table.level >= Level::ELEVEN)?;
        let (groups, sectors) = (local.node.groups_of(keyspace), table.sectors.len());
        let terms = Terms { key_bytes_max: table.profile.key_bytes_max(), knows_time: local.time.is_some() };
        let group_of = |slot| groups(sector_of_slot(slot, sectors));
        let commands = matches!(submission.reply_to, ReplyTo::Job(_)).then_some(&submission.commands)?;
        Scatter::new(commands, terms, group_of).map(|(scatter, parts)| Self { keyspace, scatter, parts })
    }
}

impl Scatters {
    /// Keeps a submission until its reads have ended. Returns those of the first round.
    pub(super) fn begin(&mut self, submission: Submission, split: Split) -> Vec<Submission> {
        let (Split { keyspace, scatter, parts }, entry) = (split, self.open.vacant_entry());
        let (id, round) = (entry.key(), Round::Reading);
        entry
            .insert(Open {
                submission,
                keyspace,
                scatter,
                round,
                awaited: 0,
                bytes: 0,
                failure: None,
                spent: Spent::default(),
            })
            .ask(id, parts)
    }

    /// Takes the replies to a part; `None` if its first command cannot be batched.
    pub(super) fn collect(
        &mut self,
        PartId { scatter: id, part }: PartId,
        replies: Option<Replies>,
        spent: &Spent,
    ) {
        let (open, part) = (&mut self.open[id as usize], part as usize);
        match (replies, open.round) {
            // Keep at most `REPLY_BYTES_HIGH`. The dropped reads are repeated one run at a time, which stops while the
            // client is not reading.
            (Some(Replies::Encoded(count, encoded)), Round::Reading)
                if part == 0 || open.bytes + encoded.len() <= REPLY_BYTES_HIGH =>
            {
                open.bytes += encoded.len();
                open.add_times(part, spent);
                open.scatter.take_replies(part, count, encoded);
            }
            (Some(Replies::Encoded(count, encoded)), Round::Checking) => {
                open.scatter.take_versions(part, count, encoded);
            }
            (Some(Replies::Same(_, error)), Round::Reading) if part == 0 => open.failure = Some(error),
            (Some(Replies::Encoded(..) | Replies::Same(..)) | None, _) => {}
        }
        open.awaited -= 1;
        self.ready.extend((open.awaited == 0).then_some(id as usize));
    }

    /// Goes on with the pipelines whose round has ended. Adds what must be batched to `arrived`, and those that have
    /// replies to `ended`.
    pub(super) fn advance(
        &mut self,
        local: &Local<'_>,
        arrived: &mut Vec<Submission>,
        ended: &mut Vec<EndedRun>,
    ) {
        let skips_check = local.node.is_planted(Mutant::SkipReadCheck);
        for id in self.ready.drain(..) {
            let open = &mut self.open[id];
            if local.keyspace_of(&open.submission.database) != Some(open.keyspace) {
                open.scatter.keep_first_run();
            }
            if open.round == Round::Reading && !skips_check {
                open.round = Round::Checking;
                arrived.extend(open.ask(id, open.scatter.checks()));
            }
            if open.awaited > 0 {
                continue;
            }
            let Open { mut submission, scatter, failure, mut spent, .. } = self.open.remove(id);
            let first_run = scatter.first_run();
            let replies = match (scatter.finish(&mut submission.commands, skips_check), failure) {
                (_, Some(error)) => Replies::Same(first_run, error),
                ((0, _), None) => {
                    arrived.push(submission);
                    continue;
                }
                ((count, encoded), None) => Replies::Encoded(count, encoded),
            };
            spent.laps.sort_unstable_by_key(|lap| lap.command);
            ended.push(EndedRun { submission, replies: Some(replies), spent, spot: None });
        }
    }

    #[inline]
    pub(super) fn is_due(&self) -> bool {
        !self.ready.is_empty()
    }

    /// The connection whose pipeline has this part.
    pub(super) fn client_of(&self, part: PartId) -> Option<ConnId> {
        let ReplyTo::Job(job_id) = self.open.get(part.scatter as usize)?.submission.reply_to else {
            return None;
        };
        Some(job_id.conn)
    }

    /// The submissions whose reads are in flight.
    pub(super) fn submissions(&self) -> impl Iterator<Item = &Submission> {
        self.open.iter().map(|(_, open)| &open.submission)
    }

    /// Checks that each pipeline is ready, or else awaits just its parts among `submissions`.
    pub(super) fn check_invariants<'a>(
        &self,
        submissions: impl Iterator<Item = &'a Submission>,
    ) -> Result<(), String> {
        let mut found = vec![0; self.open.capacity()];
        for submission in submissions {
            let ReplyTo::Part(PartId { scatter, .. }) = submission.reply_to else { continue };
            ensure!(
                self.open.contains(scatter as usize),
                "a part belongs to scatter {scatter}, which has ended"
            );
            found[scatter as usize] += 1;
        }
        for (id, Open { awaited, .. }) in &self.open {
            ensure!(*awaited == found[id], "scatter {id} awaits {awaited} parts, and has {}", found[id]);
            ensure!(self.ready.contains(&id) == (*awaited == 0), "scatter {id} is not in exactly one place");
        }
        Ok(())
    }
}

impl Open {
    /// Takes the times of a part's reads. The first part's share of its batch stands for that of all parts.
    fn add_times(&mut self, part: usize, spent: &Spent) {
        if part == 0 {
            self.spent.each_ns = spent.each_ns;
        }
        self.spent.is_remote |= spent.is_remote;
        let mut laps = spent.laps.iter().filter(|lap| lap.command % 2 == 1).peekable();
        for (sent, at) in self.scatter.reads_of(part).enumerate() {
            let lap = laps.next_if(|lap| usize::from(lap.command / 2) == sent);
            self.spent.laps.extend(lap.zip(at.try_into().ok()).map(|(&lap, command)| Lap { command, ..lap }));
        }
    }

    /// Begins a round, and returns a submission for each part that has commands.
    fn ask(&mut self, id: usize, parts: Vec<Commands>) -> Vec<Submission> {
        let submission = |(commands, part)| Submission {
            reply_to: ReplyTo::Part(PartId { scatter: id as u32, part }),
            database: self.submission.database.clone(),
            commands: Box::new(commands),
        };
        let asked = Vec::from_iter(parts.into_iter().zip(0..).filter(|it| !it.0.is_empty()).map(submission));
        self.awaited = asked.len();
        asked
    }
}
