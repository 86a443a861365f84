//! The batch that asks a leader for the number of keys in its sectors, and the reply
//! (`docs/design/redis.md`, "Counting keys"). It has a single command, whose one word is the sectors, with two bytes
//! for each. It needs level 12.

use super::{Batch, Verb};
use bytes::Bytes;
use gtstore_protocol::limits::{KEY_BYTES_MAX, SCAN_LOOKED_MAX, SECTORS_MAX};
use gtstore_protocol::types::{Key, SectorId};
use gtstore_protocol::wire::client::Action;
use gtstore_protocol::wire::codec::{Reader, Writer};
use gtstore_protocol::wire::field::{Field, List, Max, encode};
use gtstore_protocol::wire::layout::structs;

/// A leader's reply. It has counted the sectors that are neither `later` nor `listed`.
#[derive(Debug, Default)]
pub struct Counted {
    /// The number of keys that exist, without the `unsure` ones.
    pub keys: u64,
    /// The keys of which only a read can tell whether they exist.
    pub unsure: Vec<Key>,
    /// The sectors to ask for again.
    pub later: Vec<SectorId>,
    /// The sectors whose keys must be listed instead.
    pub listed: Vec<SectorId>,
}

structs! {
    Counted {
        keys,
        unsure: List<SCAN_LOOKED_MAX, Max<KEY_BYTES_MAX>>,
        later: List<SECTORS_MAX>,
        listed: List<SECTORS_MAX>,
    }
}

impl Counted {
    /// The batch that asks for these sectors, which are of one group.
    #[must_use]
    pub fn request(sectors: &[SectorId]) -> Action {
        let sectors: Vec<_> = sectors.iter().map(|sector| sector.0.to_le_bytes()).collect();
        question(Verb::Count, sectors.as_flattened())
    }

    #[must_use]
    pub fn decode(reply: Bytes) -> Option<Self> {
        Self::read(&mut Reader::new(reply), "count").ok()
    }

    #[must_use]
    pub fn encoded(&self) -> Bytes {
        encode(self)
    }
}

impl Batch {
    /// The sectors whose keys are to be counted, if the batch asks for that.
    #[inline]
    #[must_use]
    pub fn counted_sectors(&self) -> Option<Vec<SectorId>> {
        let sectors = self.counted.as_ref()?.as_chunks().0.iter().take(SECTORS_MAX);
        Some(sectors.map(|&sector| SectorId(u16::from_le_bytes(sector))).collect())
    }
}

/// A batch that only reads, and has a single command with one word.
pub(super) fn question(verb: Verb, word: &[u8]) -> Action {
    let (mut command, mut batch) = (Writer::default(), Writer::default());
    command.u8(verb as u8);
    command.u32(1);
    command.bytes(word);
    // The batch has no seed, and names no key.
    batch.u64(0);
    batch.u32(0);
    batch.bytes(&command.into_bytes());
    Action::Redis { batch: batch.into_bytes(), writes: false, grows: false }
}
