//! Splits a pipeline's consecutive reads by group, so that they can be in flight together, and puts their replies
//! together again (`docs/design/redis.md`).
//!
//! ```text
//! first round    each group: | versions of a's keys | read a | versions of c's keys | read c | ...
//! second round   each group: | versions of a's keys | versions of c's keys | ...
//! ```
//! A read whose keys have the same versions in both rounds would have had its reply at the instant between the rounds.
//! So all such reads take effect at that instant, in their order. The first run takes effect earlier, in the first
//! round, and needs no check.

use super::{Commands, Terms};
use crate::expiring::is_expiring;
use crate::reply::{Fate, Reply};
use crate::single_key::{Held, take_reply};
use bytes::Bytes;
use gtstore_protocol::types::SectorId;

/// Reads that make fewer runs than this go one run after the other, which takes at most one more round trip and no
/// check.
const RUNS_MIN: usize = 4;

/// The leading reads of a pipeline. Those of one group are a *part*.
#[derive(Debug)]
pub struct Scatter {
    reads: Vec<Read>,
    /// For each read, the command that asks for the versions of its keys.
    versions: Commands,
    /// How many reads the first run has.
    first_run: usize,
    parts: usize,
}

#[derive(Debug)]
struct Read {
    part: usize,
    state: State,
}

#[derive(Debug)]
enum State {
    Unanswered,
    /// The read has this encoded reply, for these versions of its keys.
    Answered {
        versions: Bytes,
        reply: Bytes,
    },
    /// The reply can be given once all earlier reads have theirs.
    Valid(Bytes),
}

impl Scatter {
    /// Splits the leading reads of `commands`, and returns the commands of each part for the first round. The first
    /// read is in the first part. `None` if the reads should go one run after the other.
    pub fn new(
        commands: &Commands,
        terms: Terms,
        group_of: impl Fn(u16) -> SectorId,
    ) -> Option<(Self, Vec<Commands>)> {
        let mut groups = commands.groups_of_reads(terms, group_of);
        let has_enough_runs =
            |groups: &[SectorId]| groups.chunk_by(|a, b| a == b).nth(RUNS_MIN - 1).is_some();
        if !has_enough_runs(&groups) {
            return None;
        }
        let mut versions = Commands::default();
        let count =
            (0..groups.len()).take_while(|&at| versions.push_versions(commands, at).is_some()).count();
        groups.truncate(count);
        let first_run = groups.chunk_by(|a, b| a == b).next().filter(|_| has_enough_runs(&groups))?.len();
        let (mut known, mut parts) = (Vec::new(), Vec::<Commands>::new());
        let mut reads = Vec::with_capacity(count);
        for (at, group) in groups.into_iter().enumerate() {
            let part = known.iter().position(|&other| other == group).unwrap_or(known.len());
            if part == known.len() {
                known.push(group);
                parts.push(Commands::default());
            }
            parts[part].push_copy(&versions, at);
            parts[part].push_copy(commands, at);
            reads.push(Read { part, state: State::Unanswered });
        }
        Some((Self { reads, versions, first_run, parts: parts.len() }, parts))
    }

    /// How many reads the first run has.
    #[must_use]
    pub fn first_run(&self) -> usize {
        self.first_run
    }

    /// The index in the pipeline of each read of a part. In the first round, each follows the command that asks for its
    /// versions.
    pub fn reads_of(&self, part: usize) -> impl Iterator<Item = usize> {
        self.reads.iter().enumerate().filter(move |(_, read)| read.part == part).map(|(at, _)| at)
    }

    /// Takes the replies to the first `count` commands of a part in the first round.
    pub fn take_replies(&mut self, part: usize, count: usize, mut encoded: Bytes) {
        let reads = self.reads.iter_mut().enumerate().filter(|(_, read)| read.part == part);
        for (at, read) in reads.take(count / 2) {
            let (versions, rest) = (take_reply(&mut encoded), encoded.clone());
            if take_reply(&mut encoded).fate() == Some(Fate::Unknown) {
                return;
            }
            let reply = rest.slice(..rest.len() - encoded.len());
            read.state = match versions {
                _ if at < self.first_run => State::Valid(reply),
                Reply::Bulk(versions) => State::Answered { versions, reply },
                _ => return,
            };
        }
    }

    /// Ends the first round. Returns the commands of each part for the second, of which any may be empty.
    #[must_use]
    pub fn checks(&self) -> Vec<Commands> {
        let mut parts = vec![Commands::default(); self.parts];
        let answered = self.reads.iter().take_while(|read| !matches!(read.state, State::Unanswered));
        for (at, read) in answered.enumerate().skip(self.first_run) {
            parts[read.part].push_copy(&self.versions, at);
        }
        parts
    }

    /// Takes the replies to the first `count` commands of a part in the second round.
    pub fn take_versions(&mut self, part: usize, count: usize, mut encoded: Bytes) {
        for read in self.reads[self.first_run..].iter_mut().filter(|read| read.part == part).take(count) {
            if let (Reply::Bulk(now), State::Answered { versions, reply }) =
                (take_reply(&mut encoded), &mut read.state)
                && now == *versions
            {
                read.state = State::Valid(std::mem::take(reply));
            }
        }
    }

    /// The number and the encoded replies of the leading reads that have taken effect in their order. Any other read is
    /// marked in `commands` to be repeated one run after the other, since its key may never rest.
    ///
    /// `skips_check` is a deliberate bug of the simulator.
    pub fn finish(self, commands: &mut Commands, skips_check: bool) -> (usize, Bytes) {
        let valid = self.reads.iter().map_while(|read| match &read.state {
            State::Valid(reply) => Some(&reply[..]),
            State::Answered { reply, .. } => skips_check.then_some(&reply[..]),
            State::Unanswered => None,
        });
        let replies = Vec::from_iter(valid);
        commands.keep_in_order(self.reads.len());
        (replies.len(), replies.concat().into())
    }

    /// Drops the replies behind the first run.
    pub fn keep_first_run(&mut self) {
        self.reads[self.first_run..].iter_mut().for_each(|read| read.state = State::Unanswered);
    }
}

/// The reply to [`Verb::Versions`](super::Verb::Versions). It differs after any change of one of the keys' values, even
/// if that was undone, and while a key has another expiry. It is nil for a hash with expiring fields, since those go
/// without a new version.
pub(super) fn versions<'a>(keys: impl Iterator<Item = &'a Held>) -> Reply {
    let mut bytes = Vec::with_capacity(size_of::<u64>() + 1);
    for Held { stored, version } in keys {
        if stored.as_ref().is_some_and(|stored| is_expiring(stored.kind, &stored.bytes)) {
            return Reply::Nil;
        }
        bytes.extend_from_slice(&version.to_le_bytes());
        bytes.push(stored.is_some().into());
        bytes.extend(stored.iter().filter_map(|stored| stored.expiry_ms).flat_map(u64::to_le_bytes));
    }
    Reply::Bulk(bytes.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::Call;
    use crate::commands::{Kind, Stored};
    use crate::runs::{Batch, BatchKey, Draft, Progress, decode_progress};
    use crate::single_key::{Setting, decode_replies};
    use gtstore_protocol::mutant::Planted;
    use gtstore_protocol::ring::hash_slot;
    use gtstore_protocol::types::WallMs;
    use gtstore_protocol::wire::client::Action;

    const TERMS: Terms = Terms { key_bytes_max: 100, knows_time: true };

    fn commands(lines: &str) -> Commands {
        let mut commands = Commands::default();
        for line in lines.split(';') {
            commands
                .push(&Call::parse(line.split(' ').map(|word| word.to_owned().into()).collect()).unwrap());
        }
        commands
    }

    /// Each hash slot is a group.
    fn scatter(commands: &Commands) -> Option<(Scatter, Vec<Commands>)> {
        Scatter::new(commands, TERMS, SectorId)
    }

    /// Runs a part at a leader where each string holds its own name. A key has the version that `version_of` gives,
    /// and is locked if it has none.
    fn run(part: &Commands, version_of: fn(&[u8]) -> Option<u64>) -> Progress {
        let Some(run) = part.run(TERMS, SectorId) else { return Progress::default() };
        let mut draft = Draft::default();
        draft.add(part, &run);
        let Action::Redis { batch, writes: false, .. } = draft.seal(7) else { panic!() };
        let batch = Batch::decode(&batch).unwrap();
        let held = |BatchKey { key, .. }: &BatchKey| {
            let (kind, bytes) = match &key[..] {
                b"expiring" => (Kind::Hash, crate::expiring::wrap(None, b"fields")),
                _ => (Kind::String, key.clone()),
            };
            let stored = Some(Stored { kind, bytes, expiry_ms: None });
            version_of(key).map(|version| Held { stored, version })
        };
        let (now, planted) = (WallMs(1000), Planted::NONE);
        let setting = Setting { now, value_bytes_max: 100, is_full: false, writes: false, planted };
        let ran = batch.run(batch.keys().iter().map(held).collect(), setting, None);
        decode_progress(ran.replies.all).unwrap().remove(0)
    }

    /// The version of each key.
    type Versions = fn(&[u8]) -> Option<u64>;

    /// The replies to a pipeline, with these versions in the two rounds.
    fn replies(commands: &mut Commands, rounds: [Versions; 2]) -> Vec<Reply> {
        let (mut scatter, parts) = scatter(commands).unwrap();
        for (at, part) in parts.iter().enumerate() {
            let Progress { count, replies, .. } = run(part, rounds[0]);
            scatter.take_replies(at, count, replies);
        }
        for (at, part) in scatter.checks().iter().enumerate() {
            let Progress { count, replies, .. } = run(part, rounds[1]);
            scatter.take_versions(at, count, replies);
        }
        let (count, encoded) = scatter.finish(commands, false);
        let replies = Vec::from_iter(decode_replies(encoded));
        assert_eq!(replies.len(), count);
        replies
    }

    #[test]
    fn reads_go_in_one_part_for_each_group_and_are_answered_in_their_order() {
        let mut commands = commands("GET a;STRLEN b;MGET {a}1 {a}2;LLEN c;GET b;SET a 1;GET c");
        assert_eq!(scatter(&commands).unwrap().1.iter().map(Commands::len).collect::<Vec<_>>(), [4, 4, 2]);
        let both = Reply::Array(vec![Reply::bulk("{a}1"), Reply::bulk("{a}2")]);
        let expected = [Reply::bulk("a"), Reply::Integer(1), both, Reply::WRONG_TYPE, Reply::bulk("b")];
        assert_eq!(replies(&mut commands, [|_| Some(1); 2]), expected);
    }

    #[test]
    fn replies_end_before_a_key_that_has_changed_or_is_locked_and_the_rest_goes_in_order() {
        let (lines, calm) = ("GET a;GET b;GET c;GET a;GET b;GET c;GET a;GET b", |_: &[u8]| Some(1));
        let count = |rounds| replies(&mut commands(lines), rounds).len();
        assert_eq!(count([calm, |key| Some(1 + u64::from(key == b"c"))]), 2);
        assert_eq!(count([calm, |key| Some(1 + u64::from(key == b"a"))]), 3, "the first run needs no check");
        assert_eq!(count([calm, |key| (key != b"b").then_some(1)]), 1);
        assert_eq!(count([|key| (key != b"a").then_some(1), calm]), 0);

        let mut commands = commands(&format!("{lines};SET a 1;{lines}"));
        assert_eq!(replies(&mut commands, [calm, |_| Some(2)]).len(), 1);
        for _ in 0..9 {
            assert!(scatter(&commands).is_none());
            commands.pop();
        }
        assert!(scatter(&commands).is_some());
    }

    #[test]
    fn reads_end_at_a_write_and_at_a_command_that_cannot_be_checked() {
        assert_ne!(hash_slot(b"a"), hash_slot(b"b"));
        for third in [
            "SET a 1",
            "MGET a b",
            "SORT_RO a BY w*",
            "GETEX a",
            "PTTL a",
            "XPENDING a g",
            &format!("GET {}", "k".repeat(101)),
        ] {
            assert!(scatter(&commands(&format!("GET a;GET b;{third};GET b;GET a"))).is_none(), "{third}");
        }
        assert!(scatter(&commands("GET a;GET b;GET b;GET a")).is_none());
        assert!(scatter(&commands("GET a;GET b;SORT_RO a;GET b")).is_some());
    }

    #[test]
    fn a_key_that_has_come_and_gone_has_other_versions() {
        let value = Some(Stored { kind: Kind::String, bytes: Bytes::new(), expiry_ms: None });
        let states = [(None, 1), (None, 2), (value.clone(), 1), (value, 2)];
        let all = states.map(|(stored, version)| versions([Held { stored, version }].iter()));
        assert!(all.iter().all(|one| all.iter().filter(|&other| other == one).count() == 1));
    }

    #[test]
    fn a_hash_with_expiring_fields_is_answered_only_in_the_first_run() {
        let count = |lines| replies(&mut commands(lines), [|_| Some(1); 2]).len();
        assert_eq!(count("GET a;GET c;GET b;EXISTS expiring;GET a"), 3);
        assert_eq!(count("EXISTS expiring;GET a;GET b;GET c"), 4);
    }
}
