//! The backups that a directory holds for each cluster, and which of them pruning must keep.
//!
//! A backup never replaces one of another cluster, because a new cluster at a lost cluster's address is empty. A
//! partial backup never replaces the last backup that has the data it lacks. Nor do the backups of a cluster that has
//! lost most of its keys replace the last one from before, unless the operator says that those keys were meant to go.

use crate::{Head, SavedKeyspace, Tail};
use gtstore_protocol::ring::WhenFull;
use gtstore_protocol::types::ClusterId;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;

/// A cluster with fewer keys than this is never taken to have lost most of them, since a few deletes would halve it.
const SHRUNK_KEYS_MIN: u64 = 100;

/// A backup file whose header can be read.
#[derive(Clone, Debug)]
pub struct Listed {
    pub number: u64,
    pub head: Head,
    /// The file's trailer; `None` if the file is damaged.
    pub tail: Option<Tail>,
}

/// The backups of one cluster, the oldest first.
#[derive(Clone, Debug)]
pub struct History {
    pub cluster: ClusterId,
    pub runs: Vec<Listed>,
}

impl Listed {
    /// The number of keys in the keyspaces that do not evict; `None` if the backup is partial or damaged.
    fn lasting_keys(&self) -> Option<u64> {
        let tail = self.tail.as_ref().filter(|tail| tail.gaps.is_none())?;
        let lasting =
            tail.totals.iter().filter(|(id, _)| self.head.limits_of(*id).when_full == WhenFull::Refuse);
        Some(lasting.fold(0, |keys, (_, totals)| keys.saturating_add(totals.keys)))
    }
}

impl History {
    /// Groups backups, given oldest first, by cluster. The cluster with the latest backup comes last.
    pub fn split(runs: impl IntoIterator<Item = Listed>) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for run in runs {
            let cluster = run.head.cluster;
            let known = all.extract_if(.., |history| history.cluster == cluster).next();
            let mut history = known.unwrap_or(Self { cluster, runs: Vec::new() });
            history.runs.push(run);
            all.push(history);
        }
        all
    }

    /// The latest backup that is not partial.
    #[must_use]
    pub fn last_complete(&self) -> Option<&Listed> {
        self.last(|_, tail| tail.gaps.is_none())
    }

    /// The latest backup that has a complete copy of a keyspace for which `is_meant` returns true.
    pub fn last_with(&self, is_meant: impl Fn(&SavedKeyspace) -> bool) -> Option<&Listed> {
        self.last(|head, tail| head.keyspaces.iter().any(|saved| is_meant(saved) && !tail.lacks(saved.id)))
    }

    /// The latest backup that includes users and tokens.
    #[must_use]
    pub fn last_with_users(&self) -> Option<&Listed> {
        self.last(|head, _| head.logins.is_some())
    }

    /// The latest complete backup that has over twice as many keys as each later one, if there is a later one.
    #[must_use]
    pub fn last_before_shrinking(&self) -> Option<&Listed> {
        let mut counted = self.runs.iter().rev().filter_map(|run| Some((run, run.lasting_keys()?)));
        let (_, mut later_max) = counted.next()?;
        counted.find_map(|(run, keys)| {
            let has_shrunk = keys >= SHRUNK_KEYS_MIN && keys > later_max.saturating_mul(2);
            later_max = later_max.max(keys);
            has_shrunk.then_some(run)
        })
    }

    /// The numbers of the backups to keep: the latest `count`, the latest complete one, and for anything that one of
    /// the latest `count` lacks, the latest backup that has it.
    #[must_use]
    pub fn kept(&self, count: NonZeroUsize) -> BTreeSet<u64> {
        let latest = &self.runs[self.runs.len().saturating_sub(count.get())..];
        let mut kept: Vec<&Listed> = latest.iter().chain(self.last_complete()).collect();
        for Listed { head, tail, .. } in latest {
            let Some(tail) = tail else { continue };
            for lacking in head.keyspaces.iter().filter(|saved| tail.lacks(saved.id)) {
                // A rename keeps a keyspace's id, and a flush may keep only its name.
                kept.extend(self.last_with(|saved| saved.id == lacking.id));
                kept.extend(self.last_with(|saved| saved.name == lacking.name));
            }
            kept.extend(self.last_with_users().filter(|_| tail.lacks_users()));
        }
        kept.into_iter().map(|run| run.number).collect()
    }

    fn last(&self, fits: impl Fn(&Head, &Tail) -> bool) -> Option<&Listed> {
        self.runs.iter().rfind(|run| run.tail.as_ref().is_some_and(|tail| fits(&run.head, tail)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Gaps, Totals};
    use gtstore_protocol::ring::KeyspaceSettings;
    use gtstore_protocol::types::{KeyspaceId, WallMs};

    /// Builds histories from text. Each word is one backup run: a digit for its cluster, and a letter for each
    /// keyspace, in capitals if the keyspace was saved only in part. A `!` says that the run could not save the users.
    fn histories(runs: &str) -> Vec<History> {
        let id = |letter: char| KeyspaceId(letter.to_ascii_lowercase() as u16);
        let listed = |(word, number): (&str, u64)| {
            let letters = || word.chars().filter(char::is_ascii_alphabetic);
            let settings = KeyspaceSettings::majority(3);
            let saved = |letter| SavedKeyspace { id: id(letter), name: id(letter).0.to_string(), settings };
            let keyspaces = letters().filter(char::is_ascii_uppercase).map(id).collect();
            let gaps = Gaps { keyspaces, users: word.contains('!') };
            let head = Head {
                id: number.into(),
                base: None,
                cluster: ClusterId(word[..1].parse().unwrap()),
                at: WallMs(number),
                sectors: 1,
                keyspaces: letters().map(saved).collect(),
                prepared: Vec::new(),
                logins: (!gaps.users).then(Default::default),
                limits: None,
                together: None,
                returning: None,
                leased: None,
                level: None,
            };
            let gaps = Some(gaps).filter(|gaps| *gaps != Gaps::default());
            Listed { number, head, tail: Some(Tail { gaps, ..Tail::default() }) }
        };
        History::split(runs.split(' ').zip(1..).map(listed))
    }

    fn kept(runs: &str, count: usize) -> Vec<u64> {
        histories(runs).iter().flat_map(|history| history.kept(count.try_into().unwrap())).collect()
    }

    #[test]
    fn each_cluster_keeps_its_own_latest_runs() {
        assert_eq!(kept("1a 1a 1a 2a 2a 2a", 2), [2, 3, 5, 6]);
        assert_eq!(kept("1a 2a 1a 2a 1a", 1), [4, 5]);
    }

    #[test]
    fn partial_runs_never_displace_the_last_copy_of_what_they_lack() {
        assert_eq!(kept("1ab 1ab 1aB 1aB 1aB", 2), [2, 4, 5]);
        assert_eq!(kept("1ab 1Ab 1Ab 1aB 1aB", 1), [1, 3, 5]);
        assert_eq!(kept("1Ab 1Ab 1Ab! 1Ab!", 1), [2, 4]);
    }

    #[test]
    fn the_last_run_before_most_keys_vanished_is_found_until_half_of_them_are_back() {
        let last_before = |counts: &[u64]| {
            let mut history = histories(&vec!["1a"; counts.len()].join(" ")).remove(0);
            for (run, &keys) in history.runs.iter_mut().zip(counts) {
                let mut totals = Totals::default();
                totals.keys = keys;
                run.tail = Some(Tail { totals: vec![(run.head.keyspaces[0].id, totals)], ..Tail::default() });
            }
            history.last_before_shrinking().map(|run| run.number)
        };
        assert_eq!(last_before(&[900, 1000, 0, 3, 499]), Some(2));
        assert_eq!(last_before(&[900, 1000, 0, 3, 500]), None);
        assert_eq!(last_before(&[1000, 600, 350, 200]), None);
        assert_eq!(last_before(&[99, 0]), None);
        assert_eq!(last_before(&[1000]), None);
    }

    #[test]
    fn partial_runs_go_once_a_complete_one_follows() {
        assert_eq!(kept("1ab 1aB 1aB 1ab", 1), [4]);
        assert_eq!(kept("1ab 1aB 1aB 1ab", 2), [3, 4]);
    }
}
