//! SLOWLOG. Each node logs the slow commands of its own clients, and the command merges the logs of all nodes.

use super::state::Context;
use super::survey::{self, Asked, Part, Subject};
use super::timing;
use bytes::Bytes;
use gtstore_protocol::limits::activity::SLOW_US;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::activity::SlowCommand;
use gtstore_values::commands::integer;
use gtstore_values::reply::Reply;
use std::cmp::Reverse;
use std::collections::VecDeque;

/// Most bytes of commands in one node's part of SLOWLOG GET. With the entries' other fields they fit a survey's answer.
const PART_BYTES_MAX: usize = 4 << 20;

#[derive(Debug)]
pub(super) struct SlowLog {
    /// Each entry with its id. The newest is first.
    pub(super) entries: VecDeque<(u64, SlowCommand)>,
    pub(super) entries_max: usize,
    /// Commands that run for at least this many microseconds are logged. If it is negative, nothing is logged.
    pub(super) slower_than_us: i64,
    /// The latest id without its node. It rises even if the clock is set back.
    stamp: u64,
}

impl Default for SlowLog {
    /// Redis' defaults.
    fn default() -> Self {
        Self { entries: VecDeque::new(), entries_max: 128, slower_than_us: SLOW_US.cast_signed(), stamp: 0 }
    }
}

impl SlowLog {
    /// Whether a command that has run for this many nanoseconds is slow.
    #[inline]
    pub(super) fn takes(&self, ns: u64) -> bool {
        u64::try_from(self.slower_than_us).is_ok_and(|least| ns / 1000 >= least)
    }

    /// Logs a command. Its id is the time in milliseconds, followed by three digits that count within the millisecond
    /// and three of the node's id. So ids rise across nodes and restarts, and no node has to ask another.
    pub(super) fn push(&mut self, node: NodeId, command: SlowCommand) {
        self.stamp = command.at.0.saturating_mul(1000).max(self.stamp.saturating_add(1));
        let id = self.stamp.saturating_mul(1000).saturating_add((node.0 % 1000).into());
        self.entries.push_front((id, command));
        self.entries.truncate(self.entries_max);
    }
}

/// SLOWLOG GET, LEN and RESET.
pub(super) fn run(cx: &mut Context<'_>, sub: &str, args: &[Bytes]) -> Result<Reply, Reply> {
    let count = match (sub, args) {
        ("reset", _) => return Ok(survey::ask(cx, Subject::ResetSlowLog, &[], confirm_reset)),
        ("len", _) => return Ok(survey::ask(cx, Subject::SlowLog, &["0".into()], length)),
        (_, []) => 10,
        (_, [count, ..]) => match integer(count) {
            Ok(count @ -1..) => usize::try_from(count).unwrap_or(usize::MAX),
            Ok(_) | Err(_) => {
                return Err(Reply::fixed_error("ERR count should be greater than or equal to -1"));
            }
        },
    };
    let count = count.min(cx.shared.activity.slow.entries_max);
    Ok(survey::ask(cx, Subject::SlowLog, &[count.to_string().into()], move |_, parts| newest(parts, count)))
}

pub(super) fn reset(asked: &mut Asked<'_>) -> Reply {
    asked.shared.activity.slow.entries.clear();
    Reply::OK
}

/// The reply to SLOWLOG RESET. As in Redis, a log that takes every command begins with that one.
fn confirm_reset(cx: &mut Context<'_>, parts: &[Part]) -> Reply {
    if cx.shared.activity.slow.takes(0) {
        timing::log(cx, None, vec!["SLOWLOG".into(), "RESET".into()], 0);
    }
    survey::confirm(cx, parts)
}

/// A node's part: how many entries it keeps, and then the newest of them.
pub(super) fn part(asked: &mut Asked<'_>, words: &[Bytes]) -> Reply {
    let (slow, mut bytes) = (&asked.shared.activity.slow, 0);
    let count = words.first().and_then(|count| usize::try_from(integer(count).ok()?).ok()).unwrap_or(0);
    let number = |number: u64| Reply::Integer(number.try_into().unwrap_or(i64::MAX));
    let fitting = slow.entries.iter().take(count).take_while(|(_, entry)| {
        bytes += entry.words.iter().map(Bytes::len).sum::<usize>() + entry.client.len();
        bytes <= PART_BYTES_MAX
    });
    let entries = fitting.map(|(id, entry)| {
        Reply::Array(vec![
            number(*id),
            number(entry.at.0 / 1000),
            number(entry.ran_us),
            Reply::bulks(entry.words.clone()),
            Reply::bulk(entry.origin.addr.clone()),
            Reply::bulk(entry.client.clone()),
        ])
    });
    Reply::Array(std::iter::once(Reply::count(slow.entries.len())).chain(entries).collect())
}

/// The fields of each [`part`].
fn logs(parts: &[Part]) -> impl Iterator<Item = (i64, &[Reply])> {
    parts.iter().filter_map(|part| match &part.reply {
        Reply::Array(items) if let [Reply::Integer(kept), entries @ ..] = &items[..] => {
            Some((*kept, entries))
        }
        _ => None,
    })
}

fn length(cx: &mut Context<'_>, parts: &[Part]) -> Reply {
    let kept = logs(parts).fold(0, |sum: i64, (kept, _)| sum.saturating_add(kept));
    Reply::count(usize::try_from(kept).unwrap_or(0).min(cx.shared.activity.slow.entries_max))
}

/// Merges the nodes' entries by their ids, which is by their time.
fn newest(parts: &[Part], count: usize) -> Reply {
    let numbered = logs(parts).flat_map(|(_, entries)| entries).filter_map(|entry| match entry {
        Reply::Array(fields) if let [Reply::Integer(id), ..] = &fields[..] => Some((*id, entry)),
        _ => None,
    });
    let mut entries: Vec<_> = numbered.collect();
    entries.sort_by_key(|&(id, _)| Reverse(id));
    Reply::Array(entries.into_iter().take(count).map(|(_, entry)| entry.clone()).collect())
}
