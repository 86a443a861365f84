//! The bitmap by which a node tells the others which messages it may have subscribers for.
//!
//! A channel sets the bit of its name's hash, and a pattern that of the letters before its first wildcard. The hash is
//! FNV-1a, which yields the hashes of all prefixes in one pass. It is part of the protocol between nodes.

use gtstore_protocol::limits::channels::FILTER_BYTES;
use gtstore_protocol::wire::peer::{Audience, Publication, Topic};
use gtstore_values::commands::glob;

/// The longest prefix of a pattern that the filter uses. Each byte is one more bit to test for every message.
const PREFIX_BYTES_MAX: usize = 24;
const SEED: u32 = 0x811c_9dc5;

/// A bit of a filter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Bit(u16);

impl Bit {
    /// The bit that a subscription sets.
    #[must_use]
    pub fn of(topic: Topic, name: &[u8]) -> Self {
        match topic {
            Topic::Channel | Topic::ShardChannel => {
                Self::within(0, FILTER_BYTES.0, name.iter().copied().fold(SEED, mix))
            }
            Topic::Pattern => {
                let prefix = glob::plain_prefix(name).iter().take(PREFIX_BYTES_MAX);
                Self::of_prefix(prefix.copied().fold(SEED, mix))
            }
        }
    }

    /// The bits of all patterns that may match a channel. Some may be equal.
    pub fn of_patterns_for(channel: &[u8]) -> impl Iterator<Item = Self> {
        let longer = channel.iter().take(PREFIX_BYTES_MAX).scan(SEED, |hash, &letter| {
            *hash = mix(*hash, letter);
            Some(*hash)
        });
        std::iter::once(SEED).chain(longer).map(Self::of_prefix)
    }

    #[must_use]
    pub fn is_in(self, filter: &[u8]) -> bool {
        filter.get(usize::from(self.0 / 8)).is_some_and(|byte| byte & self.mask() != 0)
    }

    /// Sets or clears this bit in a filter. An empty filter grows to its full size.
    pub fn put(self, filter: &mut Vec<u8>, is_set: bool) {
        filter.resize(FILTER_BYTES.0 + FILTER_BYTES.1, 0);
        let byte = &mut filter[usize::from(self.0 / 8)];
        *byte = if is_set { *byte | self.mask() } else { *byte & !self.mask() };
    }

    fn mask(self) -> u8 {
        1 << (self.0 % 8)
    }

    fn of_prefix(hash: u32) -> Self {
        Self::within(FILTER_BYTES.0, FILTER_BYTES.1, hash)
    }

    fn within(start: usize, bytes: usize, hash: u32) -> Self {
        Self((8 * start + (hash ^ hash >> 16) as usize % (8 * bytes)) as u16)
    }
}

/// Whether a node with this filter may have a subscriber for a message.
pub(super) fn passes(filter: &[u8], message: &Publication) -> bool {
    let has_pattern = || Bit::of_patterns_for(&message.channel).any(|bit| bit.is_in(filter));
    !filter.is_empty()
        && (Bit::of(Topic::Channel, &message.channel).is_in(filter)
            || (message.audience != Audience::Shard && has_pattern()))
}

fn mix(hash: u32, letter: u8) -> u32 {
    (hash ^ u32::from(letter)).wrapping_mul(0x0100_0193)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(channel: &str) -> Publication {
        Publication { audience: Audience::All, channel: channel.to_owned().into(), payload: "".into() }
    }

    #[test]
    fn a_filter_passes_all_that_its_subscriptions_match_and_little_else() {
        let long = "x".repeat(2 * PREFIX_BYTES_MAX);
        for (topic, name, channel) in [
            (Topic::Channel, "", ""),
            (Topic::Channel, "a*", "a*"),
            (Topic::Pattern, "*", "any"),
            (Topic::Pattern, "plain", "plain"),
            (Topic::Pattern, "a\\*b", "a*b"),
            (Topic::Pattern, "room.[0-9]", "room.7"),
            (Topic::Pattern, &format!("{long}*"), &format!("{long}y")),
        ] {
            let mut filter = Vec::new();
            Bit::of(topic, name.as_bytes()).put(&mut filter, true);
            assert!(passes(&filter, &message(channel)), "{name}");
        }
        let mut filter = Vec::new();
        (0..100)
            .for_each(|at| Bit::of(Topic::Channel, format!("job-{at}").as_bytes()).put(&mut filter, true));
        Bit::of(Topic::Pattern, b"events.*").put(&mut filter, true);
        let passed = (100..1100).filter(|at| passes(&filter, &message(&format!("job-{at}")))).count();
        assert!(passed < 30, "{passed}");
    }
}
