//! What a machine's settings asked for at its last start, and the rule for which secret the cluster takes from a file.
//!
//! A file that differs from the cluster is either new or outdated. It is new only if it has changed on this machine,
//! and the cluster is known not to have had its secret. `docs/design/serve.md` has the reasons.

use gtstore_access::{HashMemory, Hashed};
use gtstore_net::whole_file;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::wire::field::{decode, encode};
use gtstore_protocol::wire::layout::structs;
use std::path::Path;
use std::{fs, io};

/// The contents of the file `logins`. A part is `None` if no start has given that setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct LastStart {
    pub(super) password: Option<Seen>,
    pub(super) token: Option<Seen>,
    pub(super) allows_plain: Option<bool>,
}

/// One secret as of the machine's last start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Seen {
    pub(super) in_file: Hashed,
    pub(super) in_cluster: Option<Hashed>,
}

structs! {
    LastStart { password, token, allows_plain }
    Seen { in_file, in_cluster }
}

/// What a machine knows of one file's past.
#[derive(Clone, Copy, Debug)]
pub(super) enum Past {
    /// The machine has no record, because it is new or has just been upgraded.
    Unknown,
    /// The machine has started before, but never with this file.
    NoFile,
    Seen(Seen),
}

/// The cluster's secrets of one kind.
#[derive(Clone, Debug, Default)]
pub(super) struct Known {
    pub(super) present: Option<Hashed>,
    pub(super) former: Vec<Hashed>,
    /// Whether `former` goes back to the cluster's founding.
    pub(super) is_whole: bool,
}

/// The secret in a file.
pub(super) struct Supplied {
    pub(super) secret: Secret,
    /// The file's line, if it has white space around the secret. Release 0.4.0 took all of it for the password.
    pub(super) padded: Option<Secret>,
}

/// How a file's secret relates to the cluster's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    /// The cluster has the secret.
    Present,
    /// The cluster has the secret together with the file's white space.
    PresentPadded,
    /// The cluster is to take the secret.
    New,
    /// The cluster has replaced or revoked the secret.
    Outdated,
    /// The cluster has another secret, and nothing shows that the file's is the later one.
    Doubtful,
}

impl LastStart {
    /// Reads the file. A damaged one counts as missing, with which a machine replaces no secret.
    pub(super) fn read(path: &Path) -> Option<Self> {
        decode(fs::read(path).ok()?.into()).ok()
    }

    pub(super) fn write(&self, path: &Path) -> io::Result<()> {
        whole_file::replace(path, &encode(self), 0o600)
    }
}

impl Known {
    /// Decides whether the cluster takes a file's secret. Each password that is compared costs one slow hash.
    pub(super) fn judge(&self, file: &Supplied, past: Past, memory: &mut HashMemory) -> Verdict {
        if let Some(present) = self.present {
            if present.matches(&file.secret, memory) {
                return Verdict::Present;
            }
            if file.padded.as_ref().is_some_and(|padded| present.matches(padded, memory)) {
                return Verdict::PresentPadded;
            }
        } else if self.is_whole && self.former.is_empty() {
            return Verdict::New;
        }
        let is_in_file =
            |hashed: &Hashed| file.padded.iter().chain([&file.secret]).any(|it| hashed.matches(it, memory));
        if self.former.iter().rev().any(is_in_file) {
            return Verdict::Outdated;
        }
        match past {
            Past::NoFile => Verdict::New,
            Past::Seen(seen) if self.reaches_back_to(seen) && !seen.in_file.matches(&file.secret, memory) => {
                Verdict::New
            }
            Past::Seen(_) | Past::Unknown => Verdict::Doubtful,
        }
    }

    /// Whether all secrets that the cluster has had since the machine's last start are known.
    fn reaches_back_to(&self, seen: Seen) -> bool {
        self.is_whole
            || seen.in_cluster.is_none_or(|then| self.present == Some(then) || self.former.contains(&then))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_access::Digest;

    fn hashed(secret: &str) -> Hashed {
        Hashed::Token(Digest::of(&Secret::new(secret)))
    }

    fn cluster(is_whole: bool, former: &[&str], present: Option<&str>) -> Known {
        Known { present: present.map(hashed), former: former.iter().copied().map(hashed).collect(), is_whole }
    }

    fn seen(in_file: &str, in_cluster: &str) -> Past {
        Past::Seen(Seen { in_file: hashed(in_file), in_cluster: Some(hashed(in_cluster)) })
    }

    fn judge(cluster: &Known, line: &str, past: Past) -> Verdict {
        let padded = (line.trim() != line).then(|| Secret::new(line));
        cluster.judge(
            &Supplied { secret: Secret::new(line.trim()), padded },
            past,
            &mut HashMemory::default(),
        )
    }

    #[test]
    fn a_new_cluster_takes_the_first_secret_and_then_each_changed_file() {
        assert_eq!(judge(&cluster(true, &[], None), "a", Past::Unknown), Verdict::New);
        let changed = cluster(true, &["a"], Some("b"));
        assert_eq!(judge(&changed, "b", seen("a", "a")), Verdict::Present);
        assert_eq!(judge(&changed, "c", seen("a", "a")), Verdict::New);
        assert_eq!(judge(&changed, "c", Past::NoFile), Verdict::New);
    }

    #[test]
    fn no_machine_brings_back_a_replaced_or_dropped_secret() {
        for present in [Some("c"), None] {
            for past in [Past::Unknown, Past::NoFile, seen("a", "a"), seen("b", "b")] {
                assert_eq!(judge(&cluster(true, &["a", "b"], present), "b", past), Verdict::Outdated);
            }
        }
    }

    #[test]
    fn a_new_machine_with_a_wrong_file_locks_nobody_out() {
        let running = cluster(true, &[], Some("a"));
        assert_eq!(judge(&running, "x", Past::Unknown), Verdict::Doubtful);
        assert_eq!(judge(&running, "x", seen("x", "a")), Verdict::Doubtful);
    }

    #[test]
    fn an_upgraded_cluster_takes_only_a_file_that_is_known_to_be_later_than_its_secret() {
        let upgraded = cluster(false, &[], Some("c"));
        for past in [Past::Unknown, seen("b", "c"), seen("a", "a")] {
            assert_eq!(judge(&upgraded, "b", past), Verdict::Doubtful, "{past:?}");
        }
        assert_eq!(judge(&cluster(false, &[], None), "b", Past::Unknown), Verdict::Doubtful);
        assert_eq!(judge(&upgraded, "d", seen("b", "c")), Verdict::New);
        assert_eq!(judge(&cluster(false, &["c"], Some("d")), "e", seen("c", "c")), Verdict::New);
    }

    #[test]
    fn white_space_in_a_file_changes_no_secret() {
        assert_eq!(judge(&cluster(true, &[], Some("a")), "a ", seen("a", "a")), Verdict::Present);
        let padded = cluster(false, &[], Some("a "));
        assert_eq!(judge(&padded, "a ", Past::Unknown), Verdict::PresentPadded);
        assert_eq!(judge(&padded, "a", seen("a", "a ")), Verdict::Doubtful);
        assert_eq!(judge(&cluster(false, &["a "], Some("b")), "a ", Past::NoFile), Verdict::Outdated);
    }
}
