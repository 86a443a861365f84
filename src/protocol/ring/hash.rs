//! Maps a key to its sector: the sector is the top bits of the key's Redis Cluster hash slot.
//!
//! Source: the Redis Cluster specification, "Keys distribution model" and "Hash tags".

use crate::types::SectorId;
use crc::{CRC_16_XMODEM, Crc, Table};
use twox_hash::XxHash3_64;

/// The number of Redis Cluster hash slots. A slot number has 14 bits.
pub const HASH_SLOTS: u16 = 16384;

/// Processes sixteen bytes per step, because every request hashes its key.
static CRC16: Crc<u16, Table<16>> = Crc::<u16, Table<16>>::new(&CRC_16_XMODEM);

/// The high half of a key's XXH3-64, which orders the keys of a shard in the index and in listings.
#[inline]
#[must_use]
pub fn tag_of(key: &[u8]) -> u32 {
    (XxHash3_64::oneshot(key) >> 32) as u32
}

/// The part of a key that is hashed: the hash tag between the first `{` and the next `}`, or the whole key if there is
/// no tag or the tag is empty. Tags let users keep keys together.
fn tag(key: &[u8]) -> &[u8] {
    // Fast path, since most keys have no hash tag.
    let (words, rest) = key.as_chunks::<8>();
    if !words.iter().copied().any(has_brace) && !rest.contains(&b'{') {
        return key;
    }
    let Some(open) = key.iter().position(|&byte| byte == b'{') else { return key };
    let rest = key.get(open + 1..).unwrap_or_default();
    match rest.iter().position(|&byte| byte == b'}') {
        Some(0) | None => key,
        Some(close) => rest.get(..close).unwrap_or(key),
    }
}

/// Whether one of eight bytes is `{`. The XOR turns such a byte into 0, and only a 0 gets its high bit from a borrow.
fn has_brace(bytes: [u8; 8]) -> bool {
    let repeated = |byte| u64::from_ne_bytes([byte; 8]);
    let word = u64::from_ne_bytes(bytes) ^ repeated(b'{');
    word.wrapping_sub(repeated(1)) & !word & repeated(0x80) != 0
}

/// The key's hash slot, 0..16384, as `CLUSTER KEYSLOT` gives it.
#[inline]
#[must_use]
pub fn hash_slot(key: &[u8]) -> u16 {
    CRC16.checksum(tag(key)) % HASH_SLOTS
}

/// A two-byte hash tag that puts another key in the same hash slot as `key`.
#[must_use]
pub fn tag_beside(key: &[u8]) -> [u8; 2] {
    tag_for_slot(hash_slot(key))
}

/// A two-byte hash tag that puts a key in hash slot `slot`.
#[must_use]
pub fn tag_for_slot(slot: u16) -> [u8; 2] {
    // Runs the CRC backwards over two bytes. Four checksums map to each slot, so a tag without `}` can be chosen.
    let undo = |crc: u16, _| if crc & 1 == 1 { (crc ^ CRC_16_XMODEM.poly) >> 1 | 0x8000 } else { crc >> 1 };
    let slot = slot % HASH_SLOTS;
    let mut tags = (0..4).map(|high| (0..16).fold(slot + high * HASH_SLOTS, undo).to_be_bytes());
    tags.find(|tag| !tag.contains(&b'}')).unwrap_or_default()
}

/// The key's sector in a table with `sectors` sectors (a power of two up to 16384). The sector is the top bits of the
/// key's hash slot, so each sector is a range of consecutive hash slots.
#[inline]
#[must_use]
pub fn sector_of(key: &[u8], sectors: usize) -> SectorId {
    sector_of_slot(hash_slot(key), sectors)
}

/// The sector that a hash slot belongs to, in a table with `sectors` sectors.
#[inline]
#[must_use]
pub fn sector_of_slot(slot: u16, sectors: usize) -> SectorId {
    let sector = usize::from(slot) * sectors / usize::from(HASH_SLOTS);
    SectorId(u16::try_from(sector).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_check_value_of_the_specification() {
        assert_eq!(CRC16.checksum(b"123456789"), 0x31C3);
        assert_eq!(hash_slot(b"123456789"), 0x31C3 % HASH_SLOTS);
    }

    #[test]
    fn tags_keep_keys_together() {
        assert_eq!(hash_slot(b"{user1000}.following"), hash_slot(b"{user1000}.followers"));
        assert_eq!(tag(b"foo{}{bar}"), b"foo{}{bar}");
        assert_eq!(tag(b"foo{{bar}}zap"), b"{bar");
        assert_eq!(tag(b"foo{bar}{zap}"), b"bar");
        assert_eq!(tag(b"foo{bar"), b"foo{bar");
    }

    #[test]
    fn a_brace_is_found_at_each_place_beside_any_byte() {
        for other in 0..=u8::MAX {
            assert_eq!(has_brace([other; 8]), other == b'{');
            for place in 0..8 {
                let mut bytes = [other; 8];
                bytes[place] = b'{';
                assert!(has_brace(bytes), "{bytes:?}");
            }
        }
    }

    #[test]
    fn every_slot_has_a_tag() {
        let mut slots = std::collections::BTreeSet::new();
        for key in (0..=u16::MAX).map(u16::to_be_bytes) {
            assert_eq!(hash_slot(&[b"x{", &tag_beside(&key)[..], b"}y"].concat()), hash_slot(&key));
            slots.insert(hash_slot(&key));
        }
        assert_eq!(slots.len(), usize::from(HASH_SLOTS));
    }

    #[test]
    fn a_sector_is_a_run_of_hash_slots() {
        for key in [&b"a"[..], b"key1", b"123456789", b""] {
            assert_eq!(sector_of(key, 1024).0, hash_slot(key) >> 4);
            assert_eq!(sector_of(key, 16384).0, hash_slot(key));
            assert_eq!(sector_of(key, 1).0, 0);
        }
    }
}
