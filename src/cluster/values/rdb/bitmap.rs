//! Redis' compressed bitmaps, which are strings here: a length in bytes, and the set bits as a Roaring bitmap.

use super::damaged;
use super::reader::{Reader, UNPACKED_BYTE_STEPS};
use bytes::Bytes;
use gtstore_protocol::limits::LARGE_COMMAND_BYTES_MAX;
use roaring::RoaringTreemap;
use std::io;

/// The work of setting one bit, in steps of about a nanosecond.
const BIT_STEPS: usize = 2;

impl Reader<'_> {
    /// The string that has the next bitmap's bits; `None` if it is too long to be a value, and was skipped.
    pub(super) fn bitmap(&mut self) -> io::Result<Option<Bytes>> {
        let (length, packed) = (self.length()?, self.string()?);
        let Some(packed) = packed.filter(|_| length <= LARGE_COMMAND_BYTES_MAX as u64) else {
            return Ok(None);
        };
        self.spend((length as usize + packed.len()) * UNPACKED_BYTE_STEPS)?;
        let mut rest = &packed[..];
        let bits = RoaringTreemap::deserialize_from(&mut rest).map_err(|_| damaged())?;
        if !rest.is_empty() {
            return Err(damaged());
        }
        self.spend(bits.len().min(8 * length) as usize * BIT_STEPS)?;
        let mut bytes = vec![0_u8; length as usize];
        for bit in &bits {
            let byte = usize::try_from(bit / 8).ok().and_then(|at| bytes.get_mut(at));
            *byte.ok_or_else(damaged)? |= 0x80 >> (bit % 8);
        }
        Ok(Some(bytes.into()))
    }
}
