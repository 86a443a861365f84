//! For tests: recounts the live bytes of the cache.

use super::*;

impl Cache {
    /// Checks that exactly these values are live. Each is given by its owner, its slot and its length.
    pub(crate) fn audit(&self, values: &[(Handle, CacheSlot, usize)]) {
        let mut lives = vec![0; self.chunks.len()];
        for &(handle, slot, length) in values.iter().filter(|value| pinned_handle(value.1).is_none()) {
            let (number, offset) = parts(slot);
            match &self.chunks[number].as_ref().unwrap().held {
                Held::Small { bytes, .. } => {
                    let header = Header::read(bytes, offset).unwrap();
                    assert_eq!((header.owner, header.length()), (handle, length));
                    lives[number] += HEADER_BYTES + length;
                }
                Held::Large { owner, value, .. } => {
                    assert_eq!((*owner, value.len()), (handle, length));
                    lives[number] += weight(value);
                }
                Held::Pinned(value) => assert_eq!(value.len(), length),
            }
        }
        for (chunk, &counted) in self.chunks.iter().zip(&lives) {
            if let Some(Chunk { held: Held::Small { live, .. }, .. }) = chunk {
                assert_eq!(*live, counted);
            }
        }
        assert_eq!(self.live_bytes, lives.iter().sum::<usize>());
    }
}
