//! How long Redis commands have run, measured where they run (`docs/design/redis.md`, "Timing commands").
//!
//! The times go back to the clients' node behind the replies to a batch, and are never stored or replicated. Nothing
//! that a command does depends on them.
//!
//! ```text
//! answer | replies and their rows | timings | bytes of the timings u32, plus 2^31 |
//! ```
//! | file | owns |
//! |---|---|
//! | this one | the times, and their encoding |
//! | `stopwatch` | measuring them |
//! | `words` | a command as the slow log and MONITOR show it |

mod stopwatch;
#[cfg(test)]
mod tests;
mod words;

pub use stopwatch::{Longest, Stopwatch};
pub use words::{Brevity, shown_words};

use crate::limits::{REDIS_BATCH_RUNS_MAX, SHOWN_SCRIPT_BYTES_MAX, TIMED_COMMANDS_MAX};
use bytes::Bytes;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::codec::{Reader, Writer};
use gtstore_protocol::wire::field::{Field, List, Max};
use gtstore_protocol::wire::layout::structs;
use smallvec::SmallVec;

/// Reads the monotonic clock. The simulator has none, so nothing is timed there.
pub type Clock = fn() -> Instant;

/// Marks the last word of an answer as the length of its timings. The length of a table of rows never has this bit.
const HAS_TIMINGS: u32 = 1 << 31;

/// The times of a batch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Timings {
    /// What each command has taken beside its lap, in nanoseconds: an equal share of the time outside all laps.
    each_ns: u64,
    /// Whether the batch has come from another node.
    pub is_remote: bool,
    /// Each lap with the index of its run. Both lists are in the order of the runs.
    laps: Vec<(u16, Lap)>,
    scripts: Vec<(u16, Scripted)>,
}

/// The times of one client's commands.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Spent {
    /// What each command has taken beside its lap, in nanoseconds.
    pub each_ns: u64,
    /// Whether the commands have run at another node.
    pub is_remote: bool,
    /// The laps, in the order of the commands.
    pub laps: SmallVec<Lap, 1>,
    pub scripted: Option<Box<Scripted>>,
}

/// The time of a command that was timed by itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lap {
    /// The command's index in its run. A MULTI counts as one command.
    pub command: u16,
    /// 0 for the command itself. The commands inside a MULTI count from 1, and their times are part of the MULTI's.
    pub member: u32,
    pub us: u32,
}

/// The commands that one client's scripts have called.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Scripted {
    pub tallies: Vec<Tally>,
    /// The commands in their order, as MONITOR shows them. This is filled only for a node that has a monitor.
    pub shown: Vec<Vec<Bytes>>,
    /// How many further commands `shown` has no room for.
    pub left_out: u32,
}

/// The calls of one command by scripts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Tally {
    /// The command's name in the table, as in `get` or `object|encoding`.
    pub name: Bytes,
    pub calls: u32,
    pub failed: u32,
    pub us: u64,
}

type Word = Max<SHOWN_SCRIPT_BYTES_MAX>;

structs! {
    Timings { each_ns, is_remote, laps: List<TIMED_COMMANDS_MAX>, scripts: List<REDIS_BATCH_RUNS_MAX> }
    Lap { command, member, us }
    Scripted {
        tallies: List<TIMED_COMMANDS_MAX>,
        shown: List<SHOWN_SCRIPT_BYTES_MAX, List<SHOWN_SCRIPT_BYTES_MAX, Word>>,
        left_out,
    }
    Tally { name: Word, calls, failed, us }
}

impl Timings {
    /// Puts the timings behind a batch's replies, unless both together would exceed `bytes_max`.
    #[must_use]
    pub fn behind(&self, replies: Bytes, bytes_max: usize) -> Bytes {
        let mut out = Writer::with_capacity(32 + 12 * self.laps.len());
        self.write(&mut out);
        let encoded = out.into_bytes();
        if replies.len() + encoded.len() + 4 > bytes_max {
            return replies;
        }
        let mut answer = Vec::from(replies);
        answer.reserve_exact(encoded.len() + 4);
        answer.extend_from_slice(&encoded);
        answer.extend_from_slice(&(encoded.len() as u32 | HAS_TIMINGS).to_le_bytes());
        answer.into()
    }

    /// Removes the timings from the answer to a batch. They are empty if it has none, as after a retry.
    pub fn split_off(answer: &mut Bytes) -> Self {
        let start = answer.split_last_chunk().and_then(|(rest, &word)| {
            rest.len().checked_sub(u32::from_le_bytes(word).checked_sub(HAS_TIMINGS)? as usize)
        });
        let read = |start| Self::read(&mut Reader::new(answer.split_off(start)), "timings").ok();
        start.and_then(read).unwrap_or_default()
    }

    /// The times of each run in turn. The iterator never ends.
    pub fn by_run(self) -> impl Iterator<Item = Spent> {
        let Self { each_ns, is_remote, laps, scripts } = self;
        let (mut laps, mut scripts) = (laps.into_iter().peekable(), scripts.into_iter().peekable());
        (0_usize..).map(move |run| {
            let mut spent = Spent { each_ns, is_remote, ..Spent::default() };
            while let Some((_, lap)) = laps.next_if(|it| usize::from(it.0) == run) {
                spent.laps.push(lap);
            }
            spent.scripted = scripts.next_if(|it| usize::from(it.0) == run).map(|it| Box::new(it.1));
            spent
        })
    }
}

impl Spent {
    /// The times of the command at this index, as if it were the only one. They leave out what its script has called.
    #[must_use]
    pub fn of_command(&self, at: usize) -> Self {
        let own = &self.laps[self.laps.partition_point(|lap| usize::from(lap.command) < at)..];
        let own = own.iter().take_while(|lap| usize::from(lap.command) == at);
        let laps = own.map(|&lap| Lap { command: 0, ..lap }).collect();
        Self { each_ns: self.each_ns, is_remote: self.is_remote, laps, scripted: None }
    }

    /// The times of commands that have taken this many microseconds each.
    #[must_use]
    pub fn of_us(us: u64) -> Self {
        Self { each_ns: us.saturating_mul(1000), ..Self::default() }
    }

    /// Adds a later step of the same command. If that has run the command again, its laps and its scripts' calls
    /// replace the earlier ones, whose time stays in the sum.
    pub fn add_step(&mut self, later: Self) {
        self.each_ns = self.each_ns.saturating_add(later.each_ns);
        if !later.laps.is_empty() {
            *self = Self { each_ns: self.first_ns(), ..later };
        }
    }

    /// The whole time of each command in turn, in nanoseconds. The iterator never ends.
    pub fn all_ns(&self) -> impl Iterator<Item = u64> {
        let mut laps = self.laps.iter().filter(|lap| lap.member == 0).peekable();
        (0_usize..).map(move |command| {
            let own = laps.next_if(|lap| usize::from(lap.command) == command);
            self.each_ns.saturating_add(own.map_or(0, |lap| u64::from(lap.us) * 1000))
        })
    }

    /// The whole time of the first command, in nanoseconds.
    #[must_use]
    pub fn first_ns(&self) -> u64 {
        self.all_ns().next().unwrap_or(0)
    }
}
