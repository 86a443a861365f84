//! Listing cursors that do not reveal a key.
//!
//! A page's cursor is the last key that the node has examined, whether or not that key has the listing's prefix. A user
//! who may read only the prefix must not learn that key. So a *veiled* cursor has the key's hash ([tag](tag_of))
//! instead, and continues at the first key with that hash. It is marked by the highest bit of its sector number, which
//! no sector uses.

use super::ClientReply;
use crate::limits::SECTORS_MAX;
use crate::ring::tag_of;
use crate::types::{Key, SectorId};

const VEILED: u16 = 1 << 15;
const _: () = assert!(SECTORS_MAX <= VEILED as usize);

/// A cursor that reveals no key, and continues at the first key whose hash is `tag`.
pub(crate) fn veiled(sector: SectorId, tag: u32) -> (SectorId, Key) {
    (SectorId(sector.0 | VEILED), Key::copy_from_slice(&tag.to_be_bytes()))
}

/// A cursor's position: its sector, key hash and key. The key is empty if the cursor is veiled.
pub fn position((sector, key): (SectorId, Key)) -> (SectorId, u32, Key) {
    match key.first_chunk().filter(|_| sector.0 & VEILED != 0) {
        Some(tag) => (SectorId(sector.0 & !VEILED), u32::from_be_bytes(*tag), Key::new()),
        None => (sector, tag_of(&key), key),
    }
}

/// Replaces the key in a page's cursor by its hash. Keys with that hash are removed, since the next page repeats them.
/// Returns `None` unless the reply is a page with a cursor.
pub fn veil_page(reply: &ClientReply) -> Option<ClientReply> {
    let ClientReply::Dump { entries, next: Some((sector, key)) } = reply else { return None };
    let (mut entries, tag) = (entries.clone(), tag_of(key));
    while entries.pop_if(|entry| entry.sector == *sector && tag_of(&entry.key) == tag).is_some() {}
    Some(ClientReply::Dump { entries, next: Some(veiled(*sector, tag)) })
}
