//! Puts the strings that are stored in pages together for `--dump`, from their heads and further passes over the log.

use crate::files::Files;
use bytes::Bytes;
use gtstore_engine::inspect::values;
use gtstore_protocol::ring::Conflict;
use gtstore_protocol::types::{Key, KeyspaceId, WallMs};
use gtstore_values::commands::Kind;
use gtstore_values::pages::{Page, PageCache, PageName, Pages, collection_id, whole_string};
use gtstore_values::register::Register;
use std::collections::{BTreeMap, BTreeSet};

/// The bytes of strings whose pages one pass keeps in memory.
const PASS_BYTES: usize = 256 << 20;

/// A key whose string is in pages.
pub(super) struct Head {
    key: Key,
    bytes: Bytes,
    expiry: Option<WallMs>,
}

#[derive(Default)]
struct Found(BTreeMap<Key, Bytes>);

impl Head {
    /// Copies what is needed of a register, which would otherwise pin the read buffer.
    pub(super) fn of(key: &[u8], register: &Register) -> Self {
        let bytes = Bytes::copy_from_slice(register.value.as_deref().unwrap_or_default());
        Self { key: Key::copy_from_slice(key), bytes, expiry: register.expiry }
    }
}

/// Calls `each` with every head's key, expiry and string. The string is `None` if the log lacks some of its pages.
pub(super) fn assemble(
    files: &mut Files,
    keyspace: (KeyspaceId, Conflict),
    mut heads: &[Head],
    each: &mut impl FnMut(&Key, Option<Bytes>, Option<WallMs>),
) -> Result<(), String> {
    while !heads.is_empty() {
        let mut bytes = 0;
        let has_room = |head: &&Head| {
            let before = bytes;
            bytes += Kind::PagedString.length_of(&head.bytes);
            before < PASS_BYTES
        };
        let now;
        (now, heads) = heads.split_at(heads.iter().take_while(has_room).count());
        let ids: BTreeSet<u64> =
            now.iter().filter_map(|head| collection_id(Kind::PagedString, &head.bytes)).collect();
        let mut found = Found::default();
        values(files, keyspace, &mut |key, sibling| {
            if PageName::of(key).is_some_and(|name| ids.contains(&name.id))
                && let Some(page) = Register::open(sibling).ok().and_then(|page| page.value)
            {
                found.0.insert(Key::copy_from_slice(key), Bytes::copy_from_slice(&page));
            }
        })
        .map_err(|error| error.to_string())?;
        for Head { key, bytes, expiry } in now {
            each(key, whole_string(key, bytes, &PageCache::new(&found)), *expiry);
        }
    }
    Ok(())
}

impl Pages for Found {
    fn get(&self, key: &[u8]) -> Page {
        self.0.get(key).cloned().map_or(Page::Missing, Page::Here)
    }

    fn new_id(&self) -> u64 {
        0
    }

    fn page_bytes(&self) -> usize {
        0
    }
}
