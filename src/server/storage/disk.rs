//! The options that say how a storage node uses its disk, and their defaults for a disk of a given size.

use crate::limits::{DISK_RESERVE_BYTES, DISK_RESERVE_PART, SEGMENT_BYTES, SEGMENT_BYTES_MIN};
use crate::settings::{Values, table};
use gtstore_engine::Reserve;

/// The options as given; `None` for the default.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct DiskOptions {
    /// The most bytes that the data directory may use.
    pub(super) quota_bytes: Option<u64>,
    pub(super) reserve_bytes: Option<u64>,
    pub(super) segment_bytes: Option<u64>,
}

impl DiskOptions {
    pub(super) fn of(values: &Values) -> Result<Self, String> {
        let quota_bytes = values.number(&table::DISK_QUOTA_BYTES);
        let reserve_bytes = values.number(&table::DISK_RESERVE_BYTES);
        if quota_bytes.is_some() && reserve_bytes >= quota_bytes {
            return Err("--disk-reserve-bytes is part of --disk-quota-bytes, and must be less".to_owned());
        }
        Ok(Self { quota_bytes, reserve_bytes, segment_bytes: values.number(&table::SEGMENT_BYTES) })
    }

    /// The disk reserve and the segment size in bytes, for a file system of `total_bytes`. If neither the file system's
    /// size nor a quota is known, there is no reserve.
    pub(super) fn sizes(self, total_bytes: Option<u64>) -> (u64, u64) {
        let size = total_bytes.into_iter().chain(self.quota_bytes).min();
        let (least, most) = DISK_RESERVE_BYTES;
        let reserve = |size: u64| (size / 100).clamp(least, most).min(size / DISK_RESERVE_PART);
        let segment =
            |size: u64| Reserve::segment_bytes_for(reserve(size)).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES);
        (
            size.map_or(0, |size| self.reserve_bytes.unwrap_or(reserve(size))),
            self.segment_bytes.or(size.map(segment)).unwrap_or(SEGMENT_BYTES),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn the_reserve_and_the_segments_fit_the_disk() {
        let usual = DiskOptions::default();
        for (disk, reserve, segment) in [(64, 16, 4), (1024, 64, 16), (10_000, 100, 25), (1 << 20, 4096, 64)]
        {
            assert_eq!(usual.sizes(Some(disk * MIB)), (reserve * MIB, segment * MIB), "{disk} MiB");
        }
        assert_eq!(usual.sizes(None), (0, 64 * MIB));
        let quota = DiskOptions { quota_bytes: Some(64 * MIB), ..usual };
        assert_eq!([quota.sizes(None), quota.sizes(Some(1 << 40))], [(16 * MIB, 4 * MIB); 2]);
        let given = DiskOptions { reserve_bytes: Some(7), segment_bytes: Some(MIB), ..quota };
        assert_eq!(given.sizes(None), (7, MIB));
    }
}
