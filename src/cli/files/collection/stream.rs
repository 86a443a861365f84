//! Represents a Redis stream as elements. Each is a list of words, and is restored by one Redis command. They come in
//! this order:
//!
//! ```text
//! id, field, value, ...                                       each entry
//! "ids", last id, entries added, highest deleted id           once, so an empty stream has an element too
//! "group", name, last delivered id, entries read or -1        each group, followed by:
//! "consumer", group, name                                       each of its consumers
//! "pending", group, consumer, id, delivered at, deliveries      each of its pending entries
//! ```
//! No command restores when a consumer was seen. A pending entry that the stream no longer has needs level 11.

use super::Element;
use super::commands::Words;
use bytes::Bytes;
use gtstore_protocol::ring::Level;
use gtstore_values::rdb::StreamId;
use gtstore_values::reply::Reply;

/// Why a stream fails if [`has_dropped_pending`] holds for one of its commands.
pub(in crate::files) const DROPPED_PENDING: &str = "a pending entry that its stream no longer has needs level 11: \
    upgrade every server, run `gtstore cluster upgrade --finish`, and import it again";

impl Element {
    /// Packs a list of words into a stream's element. The first word becomes the element's name.
    pub(in crate::files) fn of_words(words: &[impl AsRef<[u8]>]) -> Self {
        let (mut words, mut rest) = (words.iter().map(AsRef::as_ref), Vec::new());
        let name = words.next().unwrap_or_default().to_vec();
        for word in words {
            rest.extend((word.len() as u32).to_le_bytes());
            rest.extend(word);
        }
        Self { name, value: Some(rest), expiry: None }
    }

    /// Unpacks the words that [`Element::of_words`] has packed.
    pub(in crate::files) fn words(&self) -> Vec<&[u8]> {
        let mut rest = self.value.as_deref().unwrap_or_default();
        let next = || {
            let length = u32::from_le_bytes(rest.split_off(..size_of::<u32>())?.try_into().ok()?);
            rest.split_off(..length as usize)
        };
        [&self.name[..]].into_iter().chain(std::iter::from_fn(next)).collect()
    }
}

/// The command that restores a stream's element; `None` if the element has none of the forms listed for this module.
pub(in crate::files) fn restore(key: &[u8], element: &Element, level: Level) -> Option<Words> {
    Some(match element.words()[..] {
        [b"ids", last, added, deleted] => {
            command(&[b"XSETID", key, last, b"ENTRIESADDED", added, b"MAXDELETEDID", deleted])
        }
        [b"group", name, last, read] => {
            command(&[b"XGROUP", b"CREATE", key, name, last, b"ENTRIESREAD", read])
        }
        [b"consumer", group, name] => command(&[b"XGROUP", b"CREATECONSUMER", key, group, name]),
        [b"pending", group, consumer, id, ms, count] => {
            let mut claim = command(&[b"XCLAIM", key, group, consumer, b"0", id]);
            claim.extend(command(&[b"TIME", ms, b"RETRYCOUNT", count, b"FORCE", b"JUSTID"]));
            claim.extend((level >= Level::ELEVEN).then(|| Bytes::from("DANGLING")));
            claim
        }
        ref words @ [id, _, _, ..] if words.len() % 2 == 1 && StreamId::parse(id).is_some() => {
            command(&[&[b"XADD", key], words].concat())
        }
        _ => return None,
    })
}

/// Whether this reply to a command of [`restore`] says that a pending entry was not restored. Of the commands that
/// store a value, only XCLAIM replies with a list, and that is empty if it has claimed nothing.
pub(in crate::files) fn has_dropped_pending(reply: &Reply) -> bool {
    matches!(reply, Reply::Array(items) if items.is_empty())
}

/// The commands that make an empty stream under a free key.
pub(super) fn create(key: &[u8]) -> [Words; 2] {
    [
        command(&[b"XGROUP", b"CREATE", key, b"", b"0", b"MKSTREAM"]),
        command(&[b"XGROUP", b"DESTROY", key, b""]),
    ]
}

fn command(words: &[&[u8]]) -> Words {
    words.iter().map(|word| Bytes::copy_from_slice(word)).collect()
}
