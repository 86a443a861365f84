//! Checks the replies that simulated Redis clients get, without using the code under test. The invariants are:
//!
//! - A pushed element appears at most once in a list, at the position that its push returned. It is absent if the push
//!   failed. A MULTI that pushes to several lists changes all of them or none.
//! - A read of a list is a prefix of the final read, and has every element that was acknowledged before it.
//! - Clients move a fixed set of tokens between lists. Each token is always in exactly one list, even after a MULTI
//!   that pops a token and then exceeds a size limit.
//! - A pipeline takes effect in order. Its reads see its earlier writes and no later ones. If a crash or a single error
//!   leaves the outcome of several writes unknown, a prefix of them is applied. Its reads see the
//!   pipeline of another client in order.
//! - KEYS lists every key that was set, and none that was deleted or flushed. A flush never drops a key that was set
//!   after the flush's reply, even if that reply was an error.
//! - EXEC fails if a watched key was set, even if the key has been deleted again.
//! - A command that its client has left in the network during an outage counts as failed, and so must have no effect.
//! - Every reply has the type that is expected for its command.

use super::RedisReport;
use super::bitmaps::Bitmaps;
use super::glances::Glances;
use super::streams::Streams;
use super::workload::{LISTS, Op, TOKENS};
use crate::Outcomes;
use crate::resp::Told;
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};

/// When a command was sent, and when its client was told the outcome.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Span {
    pub(super) sent_us: u64,
    pub(super) told_us: u64,
}

#[derive(Debug, Default)]
pub(super) struct Checks {
    report: RedisReport,
    pub(super) streams: Streams,
    bitmaps: Bitmaps,
    /// For each pushed element: its list, or `None` for all lists; when the push ran; and its outcome.
    pushes: BTreeMap<u64, (Option<u64>, Span, Told)>,
    reads: Vec<(u64, Span, Vec<u64>)>,
    /// For each key that a pipeline has set: its client, when its SET ran, and the outcome. A pipeline's keys have
    /// rising numbers.
    links: BTreeMap<u64, (usize, Span, Told)>,
    /// The pipelines, by client and time, that lost their connection so late that a command may already have failed
    /// with an error that the client never read. The commands behind a failed one still run, so the writes that are
    /// applied need not be a prefix of the pipeline.
    pub(super) may_have_gaps: BTreeSet<(usize, Span)>,
    glances: Glances,
    /// The keys that exist or may exist, by client and key.
    keys: BTreeMap<(usize, u64), Key>,
    /// The watched keys, and whether each has been set since.
    watches: BTreeMap<u64, bool>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Key {
    Exists,
    /// The key was deleted with an unknown outcome, so the delete may take effect at any time.
    MayGo,
    /// The key was set with an unknown outcome, so the SET may take effect at any time, even after a later delete.
    MayCome,
}

impl Checks {
    pub(super) fn blame(&mut self, text: String) {
        self.report.broken.push(text);
    }

    pub(super) fn answered(&self) -> usize {
        self.report.outcomes.answered
    }

    pub(super) fn note(&mut self, client: usize, op: Op, span: Span, told: Told) {
        let Outcomes { answered, unknown, failed } = &mut self.report.outcomes;
        *match told {
            Told::Reply(_) => answered,
            Told::Failed => failed,
            Told::Unknown => unknown,
        } += 1;
        let is_right = match (&op, &told) {
            (Op::Churn(_), Told::Reply(reply)) => is_intact(reply),
            (Op::Churn(_), _) => true,
            (Op::Stream(op), _) => self.streams.note(op, span, &told),
            (&Op::Bitmap(op), _) => self.bitmaps.note(op, span, &told),
            (_, Told::Reply(reply)) if !is_of_its_kind(&op, reply) => false,
            (&Op::Push { list, element }, _) => {
                self.pushes.insert(element, (list, span, told.clone())).is_none()
            }
            (&Op::Link(link), _) => self.links.insert(link, (client, span, told.clone())).is_none(),
            (_, Told::Failed) | (Op::Deal | Op::Touch(_) | Op::Move { .. } | Op::Spill { .. }, _) => true,
            (Op::Set(_) | Op::Delete(_) | Op::Flush, _) => {
                self.note_write(client, &op, told != Told::Unknown);
                true
            }
            (_, Told::Unknown) => true,
            (&Op::Read { list }, Told::Reply(reply)) => {
                self.reads.push((list, span, numbers(reply)));
                true
            }
            (&Op::Peek(link), Told::Reply(reply)) => self.may_be(link, numbers(reply) == [link]),
            (&Op::Glance { glance, link }, Told::Reply(reply)) => {
                self.glances.note(glance, link, *reply != Reply::Nil);
                *reply == Reply::Nil || numbers(reply) == [link]
            }
            (Op::Links(_), Told::Reply(reply)) => {
                self.check_links(&numbers(reply).into_iter().collect());
                true
            }
            (Op::Count, Told::Reply(reply)) => {
                let mut tokens = numbers(reply);
                tokens.sort_unstable();
                tokens.into_iter().eq(0..TOKENS)
            }
            (Op::Keys(prefix), Told::Reply(reply)) => self.has_keys(client, prefix, &numbers(reply)),
            (&Op::Watch(key), Told::Reply(_)) => self.watches.insert(key, false).is_none(),
            (Op::Exec(key), Told::Reply(reply)) => {
                self.watches.get(key) != Some(&true) || *reply == Reply::NilArray
            }
        };
        if !is_right {
            self.blame(format!("client {client} was told {told:?} for {op:?} during {span:?}"));
        }
    }

    /// Judges the lists by their last reads.
    pub(super) fn finish(mut self) -> RedisReport {
        let last = |list| self.reads.iter().rfind(|read| read.0 == list).map_or(&[][..], |read| &read.2);
        let lists: Vec<&[u64]> = (0..LISTS).map(last).collect();
        for (&element, (list, span, told)) in &self.pushes {
            let of = list.map_or(0..LISTS, |list| list..list + 1).map(|list| lists[list as usize]);
            let places = |list: &[u64]| {
                (1..).zip(list).filter(|it| *it.1 == element).map(|it| it.0).collect::<Vec<u64>>()
            };
            let places: Vec<Vec<u64>> = of.map(places).collect();
            let is_right = match told {
                Told::Reply(lengths) => {
                    places.iter().all(|it| it.len() == 1) && places.concat() == numbers(lengths)
                }
                Told::Failed => places.concat().is_empty(),
                Told::Unknown => places.iter().all(|it| it.len() <= 1 && it.len() == places[0].len()),
            };
            if !is_right {
                self.report
                    .broken
                    .push(format!("{element} is at {places:?}, and {told:?} was told during {span:?}"));
            }
        }
        for (list, span, seen) in &self.reads {
            let is_earlier = |element: &u64| {
                self.pushes
                    .get(element)
                    .is_some_and(|push| matches!(push.2, Told::Reply(_)) && push.1.told_us < span.sent_us)
            };
            let rest = lists[*list as usize].strip_prefix(&seen[..]);
            let is_right = rest.is_some_and(|rest| !rest.iter().any(is_earlier));
            if !is_right {
                self.report.broken.push(format!("list {list} was read as {seen:?} during {span:?}"));
            }
        }
        self.report.broken.extend(self.bitmaps.faults());
        let is_set = |link: u64| matches!(self.links.get(&link), Some((_, _, Told::Reply(_))));
        self.report.broken.extend(self.glances.faults(is_set));
        self.report
    }

    fn note_write(&mut self, client: usize, op: &Op, is_done: bool) {
        if let Op::Set(keys) = op {
            let state = if is_done { Key::Exists } else { Key::MayCome };
            self.keys.extend(keys.iter().map(|&key| ((client, key), state)));
            self.watches
                .iter_mut()
                .filter(|watch| keys.contains(watch.0))
                .for_each(|watch| *watch.1 = is_done);
            return;
        }
        self.keys.retain(|&(of, key), state| {
            let is_hit = of == client
                && !matches!(op, Op::Delete(keys) if !keys.contains(&key))
                && *state != Key::MayCome;
            if is_hit {
                *state = Key::MayGo;
            }
            !(is_hit && is_done)
        });
    }

    /// Whether finding a pipeline's key set, or absent, agrees with the reply that its client got for the SET.
    fn may_be(&self, link: u64, is_set: bool) -> bool {
        match self.links.get(&link) {
            Some((_, _, Told::Unknown)) => true,
            Some((_, _, Told::Reply(_))) => is_set,
            Some((_, _, Told::Failed)) | None => !is_set,
        }
    }

    fn check_links(&mut self, set: &BTreeSet<u64>) {
        // For each batch of pipelined SETs whose outcome became unknown together, the first key that is absent.
        let mut gaps = BTreeMap::new();
        for (&link, (client, span, told)) in &self.links {
            if !self.may_be(link, set.contains(&link)) {
                self.report.broken.push(format!("link {link} contradicts {told:?}, told during {span:?}"));
            } else if self.may_have_gaps.contains(&(*client, *span)) {
                continue;
            } else if *told == Told::Unknown && !set.contains(&link) {
                gaps.entry((client, span)).or_insert(link);
            } else if let Some(gap) = gaps.get(&(client, span)).filter(|_| *told == Told::Unknown) {
                self.report.broken.push(format!("link {link} is set without {gap}, sent during {span:?}"));
            }
        }
    }

    fn has_keys(&self, client: usize, prefix: &str, listed: &[u64]) -> bool {
        let matches = |key: u64| key.to_string().starts_with(prefix);
        let mut known = self.keys.range((client, 0)..(client + 1, 0)).filter(|((_, key), _)| matches(*key));
        known.all(|((_, key), state)| *state != Key::Exists || listed.contains(key))
            && listed.iter().all(|&key| matches(key) && self.keys.contains_key(&(client, key)))
            && BTreeSet::from_iter(listed).len() == listed.len()
    }
}

/// Whether a reply is of the kind that its operation has. The operations on streams, bitmaps and sorted sets are
/// judged elsewhere.
fn is_of_its_kind(op: &Op, reply: &Reply) -> bool {
    match op {
        Op::Set(_) | Op::Link(_) | Op::Flush | Op::Watch(_) => *reply == Reply::OK,
        Op::Push { list: Some(_), .. } => matches!(reply, Reply::Integer(1..)),
        Op::Touch(_) => matches!(reply, Reply::Integer(0 | 1)),
        Op::Delete(keys) => matches!(reply, Reply::Integer(count) if (0..=keys.len() as i64).contains(count)),
        Op::Move { .. } | Op::Peek(_) | Op::Glance { .. } => matches!(reply, Reply::Bulk(_) | Reply::Nil),
        Op::Exec(_) => *reply == Reply::NilArray || *reply == Reply::Array(Vec::new()),
        Op::Push { list: None, .. } | Op::Read { .. } | Op::Deal | Op::Count | Op::Links(_) | Op::Keys(_) => {
            matches!(reply, Reply::Array(_)) && is_intact(reply)
        }
        Op::Spill { .. } | Op::Churn(_) | Op::Stream(_) | Op::Bitmap(_) => !matches!(reply, Reply::Error(_)),
    }
}

/// Whether a reply contains no error other than WRONGTYPE.
fn is_intact(reply: &Reply) -> bool {
    match reply {
        Reply::Array(items) => items.iter().all(is_intact),
        _ => reply.fate().is_none() || *reply == Reply::WRONG_TYPE,
    }
}

/// All numbers in a reply, in order.
fn numbers(reply: &Reply) -> Vec<u64> {
    match reply {
        Reply::Array(items) => items.iter().flat_map(numbers).collect(),
        Reply::Integer(number) => vec![number.cast_unsigned()],
        Reply::Bulk(digits) => String::from_utf8_lossy(digits).parse().into_iter().collect(),
        _ => Vec::new(),
    }
}
