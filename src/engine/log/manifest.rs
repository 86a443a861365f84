//! The manifest: which sealed segments there are, and how far the log was once known durable.
//!
//! ```text
//! | magic "GTSTMAN\0" | version u32 | count u32 | high water u64 | durable u64
//! | count x (start u64, end u64) | crc32c of all before u32 |
//! ```
//! It is replaced atomically. A listed segment that is missing was lost. An unlisted segment below the high water
//! is left over from a finished compaction. Segments from the high water on are contiguous.
//!
//! It is written whenever a segment is opened, after the first records are synced and before they are acknowledged.
//! `durable` then points into that segment, so recovery can tell a lost segment from one that was never written,
//! although neither is listed.
//!
//! The format version encodes the cluster's level (its feature version), so an older release refuses the directory.

#![warn(clippy::indexing_slicing, clippy::cast_possible_truncation)]

use crate::storage::{FileName, Storage, replace};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use gtstore_protocol::ring::Level;
use std::io;

/// Most segments a manifest lists: at the default segment size, 64 TiB of log.
pub const MANIFEST_SEGMENTS_MAX: usize = 1 << 20;
const MAGIC: [u8; 8] = *b"GTSTMAN\0";
/// The manifest's format versions for cluster levels 9 to 13. All have the same fields.
const VERSION_1: u32 = 1;
const VERSION_2: u32 = 2;
const VERSION_3: u32 = 3;
const VERSION_4: u32 = 4;
const VERSION_5: u32 = 5;
const HEAD_BYTES: usize = 32;
const ENTRY_BYTES: usize = 16;
const SUM_BYTES: usize = 4;

/// The contents of the manifest.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Manifest {
    /// Start and end, as log positions, of every sealed segment, in order. Sealed means synced.
    pub sealed: Vec<(u64, u64)>,
    /// Segments at or after this log position are not listed.
    pub high_water: u64,
    /// Everything before this log position is known to have been durable. The log below `high_water` is durable too, so
    /// 0 here adds no information.
    pub durable: u64,
    /// The cluster level that a release must support to use the directory.
    pub level: Level,
}

/// Why a manifest could not be decoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ManifestError {
    /// The file is corrupt.
    Damaged,
    /// The file has an unknown format version.
    Version(u32),
}

impl Manifest {
    /// The file's bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_slice(&MAGIC);
        out.put_u32_le(match self.level {
            level if level < Level::TEN => VERSION_1,
            Level::TEN => VERSION_2,
            Level::ELEVEN => VERSION_3,
            Level::TWELVE => VERSION_4,
            _ => VERSION_5,
        });
        out.put_u32_le(u32::try_from(self.sealed.len()).unwrap_or(u32::MAX));
        out.put_u64_le(self.high_water);
        out.put_u64_le(self.durable);
        for &(start, end) in &self.sealed {
            out.put_u64_le(start);
            out.put_u64_le(end);
        }
        out.put_u32_le(crc32c::crc32c(&out));
        out.freeze()
    }

    /// Decodes a manifest file.
    ///
    /// # Errors
    /// The file is corrupt or has an unknown format version.
    pub fn decode(bytes: &[u8]) -> Result<Self, ManifestError> {
        let split = bytes.len().checked_sub(SUM_BYTES).ok_or(ManifestError::Damaged)?;
        let (mut fields, mut sum) = bytes.split_at(split);
        if fields.len() < HEAD_BYTES || !fields.starts_with(&MAGIC) {
            return Err(ManifestError::Damaged);
        }
        if crc32c::crc32c(fields) != sum.get_u32_le() {
            return Err(ManifestError::Damaged);
        }
        fields.advance(MAGIC.len());
        let level = match fields.get_u32_le() {
            VERSION_1 => Level::OLDEST,
            VERSION_2 => Level::TEN,
            VERSION_3 => Level::ELEVEN,
            VERSION_4 => Level::TWELVE,
            VERSION_5 => Level::THIRTEEN,
            other => return Err(ManifestError::Version(other)),
        };
        let count = fields.get_u32_le();
        let (high_water, durable) = (fields.get_u64_le(), fields.get_u64_le());
        let expected = u64::from(count) * ENTRY_BYTES as u64;
        if count as usize > MANIFEST_SEGMENTS_MAX || fields.len() as u64 != expected {
            return Err(ManifestError::Damaged);
        }
        let mut sealed = Vec::with_capacity(count as usize);
        while fields.has_remaining() {
            sealed.push((fields.get_u64_le(), fields.get_u64_le()));
        }
        let mut floor = 0;
        for &(start, end) in &sealed {
            if start < floor || end <= start || end > high_water {
                return Err(ManifestError::Damaged);
            }
            floor = end;
        }
        Ok(Self { sealed, high_water, durable, level })
    }

    /// Durably raises the level in a directory's manifest, and changes nothing else. A missing or damaged manifest is
    /// left as it is, because every recovery must detect that damage until it is handled.
    pub(crate) fn raise(storage: &mut impl Storage, level: Level) -> io::Result<()> {
        match Self::read(storage)? {
            Some(Ok(found)) if found.level < level => {
                replace(storage, FileName::Manifest, &Self { level, ..found }.encode())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Reads the manifest of a data directory; `None` if it has none.
    ///
    /// # Errors
    /// The outer error is an I/O error. The inner one means that the file is corrupt or of an unknown version.
    pub fn read(storage: &mut impl Storage) -> io::Result<Option<Result<Self, ManifestError>>> {
        let most = HEAD_BYTES + MANIFEST_SEGMENTS_MAX * ENTRY_BYTES + SUM_BYTES;
        let Some(mut head) = storage.read_at(FileName::Manifest, 0, HEAD_BYTES)? else { return Ok(None) };
        if head.len() < HEAD_BYTES {
            return Ok(Some(Err(ManifestError::Damaged)));
        }
        head.advance(MAGIC.len() + 4);
        // Read one extra byte to detect trailing data.
        let length = HEAD_BYTES + (head.get_u32_le() as usize).saturating_mul(ENTRY_BYTES) + SUM_BYTES + 1;
        let bytes = storage.read_at(FileName::Manifest, 0, length.min(most))?.unwrap_or_default();
        Ok(Some(Self::decode(&bytes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::SimDisk;

    fn manifest() -> Manifest {
        Manifest {
            sealed: vec![(0, 90), (90, 200), (450, 451)],
            high_water: 451,
            durable: 500,
            level: Level::TEN,
        }
    }

    #[test]
    fn what_is_written_is_read_back() {
        let at_each_level =
            (Level::OLDEST.0..=Level::NEWEST.0).map(|it| Manifest { level: Level(it), ..manifest() });
        for manifest in at_each_level.chain([Manifest::default()]) {
            assert_eq!(Manifest::decode(&manifest.encode()), Ok(manifest.clone()));
            let mut disk = SimDisk::default();
            assert_eq!(Manifest::read(&mut disk).unwrap(), None);
            disk.append(FileName::Manifest, &manifest.encode()).unwrap();
            assert_eq!(Manifest::read(&mut disk).unwrap(), Some(Ok(manifest)));
        }
    }

    #[test]
    fn no_cut_no_flipped_bit_and_nothing_longer_passes_for_a_manifest() {
        let bytes = manifest().encode();
        for length in 0..bytes.len() {
            assert!(Manifest::decode(&bytes[..length]).is_err(), "{length}");
        }
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(Manifest::decode(&flipped).is_err(), "bit {bit}");
            let mut disk = SimDisk::default();
            disk.append(FileName::Manifest, &flipped).unwrap();
            assert!(Manifest::read(&mut disk).unwrap().unwrap().is_err(), "bit {bit}");
        }
        let mut disk = SimDisk::default();
        disk.append(FileName::Manifest, &[&bytes[..], b"x"].concat()).unwrap();
        assert!(Manifest::read(&mut disk).unwrap().unwrap().is_err());
    }

    #[test]
    fn segments_that_overlap_or_pass_the_high_water_are_no_manifest() {
        for sealed in [vec![(5, 5)], vec![(0, 9), (8, 10)], vec![(90, 99), (0, 9)], vec![(0, 101)]] {
            let bytes = Manifest { sealed, high_water: 100, ..Manifest::default() }.encode();
            assert_eq!(Manifest::decode(&bytes), Err(ManifestError::Damaged));
        }
    }
}
