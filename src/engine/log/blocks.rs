//! Which parts of a segment still have live records, so that compaction reads only those.
//!
//! When keys are overwritten often, only a few records of a segment stay live. Reading all the others and looking them
//! up in the index would cost a third as much as writing them did. A record belongs to the block in which it begins.

/// The live records of one segment, by block. Offsets count from the segment's start.
#[derive(Clone, Debug, Default)]
pub(crate) struct Blocks {
    /// The base-2 logarithm of the block size in bytes.
    shift: u32,
    blocks: Vec<Block>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Block {
    live_records: u16,
    /// The offset of a record boundary within the block. No live record of the block begins before it.
    first: u16,
}

impl Blocks {
    /// Picks a block size of 256 bytes to 16 KiB, so that a full segment has about four thousand blocks.
    pub(crate) fn new(segment_bytes: u64) -> Self {
        Self { shift: (segment_bytes >> 12).clamp(256, 16 << 10).ilog2(), blocks: Vec::new() }
    }

    #[inline]
    pub(crate) fn add(&mut self, offset: u64) {
        let (at, within) = ((offset >> self.shift) as usize, (offset & ((1 << self.shift) - 1)) as u16);
        if self.blocks.len() <= at {
            self.blocks.resize(at + 1, Block::default());
        }
        let block = &mut self.blocks[at];
        block.first = if block.live_records == 0 { within } else { block.first.min(within) };
        block.live_records += 1;
    }

    #[inline]
    pub(crate) fn remove(&mut self, offset: u64) {
        if let Some(block) = self.blocks.get_mut((offset >> self.shift) as usize) {
            block.live_records = block.live_records.saturating_sub(1);
        }
    }

    /// Whether the record at `offset` may be live.
    pub(crate) fn may_be_live(&self, offset: u64) -> bool {
        self.blocks.get((offset >> self.shift) as usize).is_some_and(|block| block.live_records > 0)
    }

    /// The offset at which a scan that has reached `offset` should continue, skipping blocks without live records.
    /// `None` if no live record follows.
    pub(crate) fn next_live(&self, offset: u64) -> Option<u64> {
        let mut rest = self.blocks.iter().enumerate().skip((offset >> self.shift) as usize);
        let (at, block) = rest.find(|(_, block)| block.live_records > 0)?;
        Some(offset.max(((at as u64) << self.shift) + u64::from(block.first)))
    }
}
