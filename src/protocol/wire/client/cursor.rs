//! A listing's cursor that names no key.
//!
//! A page ends at the last key that its node has looked at, whether or not that has the listing's prefix. A user who
//! may read only the prefix must not learn it. A *veiled* cursor has the key's [tag](tag_of) in its place, and
//! continues at the first key of that tag. It is marked by the highest bit of its sector, which no sector uses.

use super::ClientReply;
use crate::limits::SECTORS_MAX;
use crate::ring::tag_of;
use crate::types::{Key, SectorId};

const VEILED: u16 = 1 << 15;
const _: () = assert!(SECTORS_MAX <= VEILED as usize);

/// The cursor that continues at the first key of a tag.
pub(crate) fn veiled(sector: SectorId, tag: u32) -> (SectorId, Key) {
    (SectorId(sector.0 | VEILED), Key::copy_from_slice(&tag.to_be_bytes()))
}

/// Where a cursor stands: its sector, its tag, and its key, which is empty if it is veiled.
pub fn position((sector, key): (SectorId, Key)) -> (SectorId, u32, Key) {
    match key.first_chunk().filter(|_| sector.0 & VEILED != 0) {
        Some(tag) => (SectorId(sector.0 & !VEILED), u32::from_be_bytes(*tag), Key::new()),
        None => (sector, tag_of(&key), key),
    }
}

/// A page with its cursor veiled, if the reply is a page with a cursor. The keys of that tag move to the next page.
pub fn veil_page(reply: &ClientReply) -> Option<ClientReply> {
    let ClientReply::Dump { entries, next: Some((sector, key)) } = reply else { return None };
    let (mut entries, tag) = (entries.clone(), tag_of(key));
    while entries.pop_if(|entry| entry.sector == *sector && tag_of(&entry.key) == tag).is_some() {}
    Some(ClientReply::Dump { entries, next: Some(veiled(*sector, tag)) })
}
