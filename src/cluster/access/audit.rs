//! The audit trail's entries: what each says, its line of JSON, and how repeated refusals are counted.
//!
//! An entry never holds a secret or a value. The server's `audit` writes the lines.

use crate::limits::{AUDIT_DETAIL_BYTES_MAX, AUDIT_REFUSALS_MAX};
use core::net::{IpAddr, SocketAddr};
use gtstore_protocol::text::utc;
use gtstore_protocol::types::WallMs;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::fmt::Display;

pub use gtstore_protocol::wire::operator::Trail;

/// One event for the audit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// The audit trail to which the entry is written.
    pub trail: Trail,
    pub action: &'static str,
    /// Who asked, if that is known.
    pub user: Option<String>,
    pub from: Option<SocketAddr>,
    protocol: Option<&'static str>,
    pub detail: String,
    /// The number of events that this entry stands for.
    count: u64,
}

impl Entry {
    /// A change of the access list. `action` is like the command that makes it, as in `user add`.
    #[must_use]
    pub fn changed(action: &'static str) -> Self {
        Self::new(Trail::Changes, action)
    }

    /// A change of the cluster.
    #[must_use]
    pub fn changed_cluster(action: &'static str) -> Self {
        Self::new(Trail::Cluster, action)
    }

    /// A refusal of `action`, with its reason.
    #[must_use]
    pub fn refused(action: &'static str, why: impl Display) -> Self {
        Self::new(Trail::Refusals, action).detail(why)
    }

    /// A read or write in an audited keyspace.
    #[must_use]
    pub fn accessed(action: &'static str) -> Self {
        Self::new(Trail::Keys, action)
    }

    /// A placeholder entry which records that `count` of this user's entries could not be written to the audit log.
    #[must_use]
    pub fn lost(trail: Trail, user: Option<String>, count: u64) -> Self {
        Self {
            user,
            count,
            ..Self::new(trail, "entries lost").detail("the disk took them too slowly, or not at all")
        }
    }

    fn new(trail: Trail, action: &'static str) -> Self {
        Self { trail, action, user: None, from: None, protocol: None, detail: String::new(), count: 1 }
    }

    /// Names the user who asked.
    #[must_use]
    pub fn user(self, name: &str) -> Self {
        Self { user: Some(clipped(name.to_owned())), ..self }
    }

    /// Gives the address that the request came from.
    #[must_use]
    pub fn from(self, addr: SocketAddr) -> Self {
        Self { from: Some(addr), ..self }
    }

    /// Names the protocol: `native`, `http` or `redis`.
    #[must_use]
    pub fn protocol(self, name: &'static str) -> Self {
        Self { protocol: Some(name), ..self }
    }

    /// Says what the action was about.
    #[must_use]
    pub fn detail(self, text: impl Display) -> Self {
        Self { detail: clipped(text.to_string()), ..self }
    }

    /// The entry as a line of JSON, with the line feed. Every line has all fields; unknown ones are `null`.
    #[must_use]
    pub fn line(&self, time: WallMs) -> String {
        let fields: [(&str, Value); 7] = [
            ("time", utc(time.0).into()),
            ("action", self.action.into()),
            ("user", self.user.as_deref().into()),
            ("from", self.from.map(|addr| addr.to_string()).into()),
            ("protocol", self.protocol.into()),
            ("detail", self.detail.as_str().into()),
            ("count", self.count.into()),
        ];
        let object: Map<_, _> = fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        format!("{}\n", Value::from(object))
    }
}

fn clipped(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(AUDIT_DETAIL_BYTES_MAX));
    text
}

/// Limits the refusals that are written to the audit log in one period. The first of a kind is written at once, and its
/// repeats are only counted.
///
/// Each action has its own allowance, so that a flood of wrong passwords cannot hide that a node was refused.
#[derive(Debug, Default)]
pub struct Repeats {
    actions: BTreeMap<&'static str, Seen>,
}

/// The refusals of one action.
#[derive(Debug, Default)]
struct Seen {
    /// For each user, host and reason: the latest repeat, whose `count` is the number of repeats.
    kinds: BTreeMap<(Option<String>, Option<IpAddr>, String), Option<Entry>>,
    /// The number of refusals of further kinds, beyond the allowance.
    others: u64,
}

impl Repeats {
    /// Returns a refusal that is to be written now. Any other is counted.
    pub fn admit(&mut self, entry: Entry) -> Option<Entry> {
        let seen = self.actions.entry(entry.action).or_default();
        let kind = (entry.user.clone(), entry.from.map(|addr| addr.ip()), entry.detail.clone());
        if let Some(repeats) = seen.kinds.get_mut(&kind) {
            let count = repeats.as_ref().map_or(0, |last| last.count) + 1;
            *repeats = Some(Entry { count, ..entry });
            None
        } else if seen.kinds.len() < AUDIT_REFUSALS_MAX {
            seen.kinds.insert(kind, None);
            Some(entry)
        } else {
            seen.others += 1;
            None
        }
    }

    /// Ends the period. Returns entries for all that were counted.
    pub fn sum_up(&mut self) -> Vec<Entry> {
        let mut sums = Vec::new();
        for (action, Seen { kinds, others }) in std::mem::take(&mut self.actions) {
            sums.extend(kinds.into_values().flatten());
            if others > 0 {
                sums.push(Entry {
                    count: others,
                    ..Entry::refused(action, "further refusals, too many to list")
                });
            }
        }
        sums
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_one_line_whatever_a_client_has_sent() {
        let entry = Entry::refused("login", "é".repeat(5000)).user("ann\n{\"user\":\"bob\"}");
        let line = entry.line(WallMs(0));
        assert_eq!(line.lines().count(), 1);
        assert!(line.len() < AUDIT_DETAIL_BYTES_MAX + 200);
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["user"], "ann\n{\"user\":\"bob\"}");
    }

    #[test]
    fn a_flood_of_refusals_takes_few_lines_is_counted_whole_and_hides_no_other_action() {
        let mut repeats = Repeats::default();
        let flood =
            (0..10_000).map(|at| Entry::refused("login", "wrong password").user(&format!("u{}", at % 500)));
        let mut written: Vec<_> = flood.filter_map(|entry| repeats.admit(entry)).collect();
        assert!(repeats.admit(Entry::refused("join", "the invitation was used")).is_some());
        written.extend(repeats.sum_up());
        assert_eq!(written.len(), 2 * AUDIT_REFUSALS_MAX + 1);
        assert_eq!(written.iter().map(|entry| entry.count).sum::<u64>(), 10_000);
        assert!(repeats.sum_up().is_empty());
    }
}
