//! The rights that a Redis command needs. A session checks them for its client's commands, and a script checks them for
//! the commands that it calls.

use super::call::{Access, Call};
use super::commands::glob;
use super::commands::scan::Scan;
use super::table::{Class, Database, Flags, Own, PubSub, Right};
use bytes::Bytes;
use gtstore_access::{CHANNELS, Keys, Need, Role};
use gtstore_protocol::limits::REDIS_DATABASES_DEFAULT;
use gtstore_protocol::ring::DATABASE_NAMES;
use gtstore_protocol::wire::peer::Topic;
use smallvec::SmallVec;

/// The channel on which a sentinel tells of a new master.
pub const SWITCH_MASTER: &str = "+switch-master";

/// The channels whose messages Sentinel's clients act on. Some connect to the address in a message, and log in there.
/// So publishing on them needs the role `cluster`, and a login is enough to hear them.
const SENTINEL_CHANNELS: [&str; 15] = [
    SWITCH_MASTER,
    "+convert-to-slave",
    "+elected-leader",
    "+odown",
    "-odown",
    "+reboot",
    "+replica-reconf-done",
    "+reset-master",
    "+role-change",
    "+sdown",
    "-sdown",
    "+sentinel",
    "+slave",
    "+slave-reconf-done",
    // No sentinel publishes on it, but node-redis subscribes to it together with the others.
    "switch-master",
];

impl Call {
    /// Calls `decide` with the rights that the command needs in a keyspace.
    pub fn with_needs<T>(&self, keyspace: &str, decide: impl FnOnce(&[Need<'_>]) -> T) -> T {
        let named = || self.keys().map(|key| Keys::One(keyspace, key));
        let pattern: Bytes;
        let mut needs: SmallVec<Need<'_>, 4> = SmallVec::inline([Need::Login]);
        match self.spec.right {
            Right::Nothing => needs[0] = Need::Nothing,
            Right::Login => {}
            Right::Role(role) => needs.push(Need::Role(role)),
            Right::Read => needs.extend(named().map(Need::Read)),
            Right::Delete => needs.extend(named().map(Need::Write)),
            Right::Change if self.access() == Access::Overwrite => needs.extend(named().map(Need::Write)),
            Right::Change => needs.extend(named().flat_map(|keys| [Need::Write(keys), Need::Read(keys)])),
            Right::Store { target } => {
                let need =
                    |(at, keys)| if at == usize::from(target) { Need::Write(keys) } else { Need::Read(keys) };
                needs.extend(named().enumerate().map(need));
            }
            Right::List => {
                pattern = self.pattern();
                needs.push(Need::Read(Keys::Prefix(keyspace, glob::plain_prefix(&pattern))));
            }
            Right::ReadDatabase => needs.push(Need::Read(Keys::Prefix(keyspace, b""))),
            Right::WriteDatabase => needs.push(Need::Write(Keys::Prefix(keyspace, b""))),
            Right::WriteDatabases => {
                // The flush itself checks the higher databases that exist.
                let names = &DATABASE_NAMES[..REDIS_DATABASES_DEFAULT.into()];
                needs.extend(names.iter().map(|name| Need::Write(Keys::Prefix(name, b""))));
            }
            Right::Channels => needs.extend(self.channel_needs()),
            Right::ReadAll => needs.push(Need::Read(Keys::All)),
        }
        if self.reaches() && self.keys().next().is_some() && !self.spec.flags.has(Flags::SCRIPT) {
            needs.extend(self.reached_prefixes().map(|prefix| Need::Read(Keys::Prefix(keyspace, prefix))));
        }
        decide(&needs)
    }

    fn channel_needs(&self) -> Vec<Need<'_>> {
        let (Some(Own::PubSub(command)), [_, first, rest @ ..]) = (self.spec.own(), &self.args[..]) else {
            return Vec::new();
        };
        match command {
            PubSub::Publish(_) if is_for_sentinel(Topic::Channel, first) => vec![Need::Role(Role::Cluster)],
            PubSub::Publish(_) => vec![Need::Write(Keys::One(CHANNELS, first))],
            PubSub::Subscribe(topic) => {
                std::iter::once(first).chain(rest).map(|name| need_to_hear(topic, name)).collect()
            }
            PubSub::Counts(topic) => rest.iter().map(|name| need_to_hear(topic, name)).collect(),
            PubSub::Unsubscribe(_) | PubSub::Names(Topic::Pattern) => Vec::new(),
            PubSub::Names(_) => {
                vec![need_to_hear(Topic::Pattern, rest.first().map_or(&[][..], |pattern| pattern))]
            }
        }
    }

    /// The pattern of KEYS or SCAN; empty if there is none.
    fn pattern(&self) -> Bytes {
        let words = self.args.get(1..).unwrap_or_default();
        let pattern = match self.spec.class {
            Class::Database(Database::Keys) => words.first().cloned(),
            _ => Scan::parse(words, true).ok().and_then(|scan| scan.pattern),
        };
        pattern.unwrap_or_default()
    }

    /// The prefixes of the keys that SORT reads through its patterns.
    fn reached_prefixes(&self) -> impl Iterator<Item = &[u8]> {
        let has_pattern =
            |word: &Bytes| word.eq_ignore_ascii_case(b"by") || word.eq_ignore_ascii_case(b"get");
        let options =
            self.args.get(2..).unwrap_or_default().windows(2).filter(move |pair| has_pattern(&pair[0]));
        options.filter_map(|pair| Some(&pair[1][..pair[1].iter().position(|&letter| letter == b'*')?]))
    }
}

/// What a subscription to a channel or a pattern needs.
#[must_use]
pub fn need_to_hear(topic: Topic, name: &[u8]) -> Need<'_> {
    match topic {
        _ if is_for_sentinel(topic, name) => Need::Login,
        Topic::Channel | Topic::ShardChannel => Need::Read(Keys::One(CHANNELS, name)),
        Topic::Pattern => Need::Read(Keys::Prefix(CHANNELS, glob::plain_prefix(name))),
    }
}

/// Whether a channel is one of Sentinel's, or a pattern matches only such channels. A pattern does if it spells one
/// out, or begins with `[-+]` in place of the sign.
#[must_use]
pub fn is_for_sentinel(topic: Topic, name: &[u8]) -> bool {
    let is_listed = |sign: &str, rest: &[u8]| {
        SENTINEL_CHANNELS.iter().any(|channel| channel.strip_prefix(sign).map(str::as_bytes) == Some(rest))
    };
    match (topic, name.strip_prefix(b"[-+]")) {
        (Topic::Pattern, Some(rest)) => is_listed("-", rest) && is_listed("+", rest),
        (Topic::Channel | Topic::Pattern, _) => is_listed("", name),
        (Topic::ShardChannel, _) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_is_enough_only_for_patterns_that_match_nothing_but_guarded_channels() {
        for pattern in
            ["switch-master", "[-+]sdown", "+slave", "+sentinel", "[-+]odown", "+slave-reconf-done"]
        {
            assert_eq!(need_to_hear(Topic::Pattern, pattern.as_bytes()), Need::Login, "{pattern}");
        }
        for pattern in ["*", "+*", "+slave*", "[-+]slave", "[-+]", "?sdown", ""] {
            assert_ne!(need_to_hear(Topic::Pattern, pattern.as_bytes()), Need::Login, "{pattern}");
        }
        assert_ne!(need_to_hear(Topic::Channel, b"[-+]sdown"), Need::Login);
    }
}
