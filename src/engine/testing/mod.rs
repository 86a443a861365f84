//! An in-memory disk and a seeded random number generator, for tests and the simulator.

mod disk;
mod rng;

pub use disk::{DiskCall, Replay, SimDisk};
pub use rng::Rng;

use crate::{ReadDone, ReadFault, ReadRequest, Storage, index_file, read_stretch};
use bytes::Bytes;

/// Carries out a read at once, as a node's reader threads would.
pub fn carry_out_read(storage: &mut impl Storage, request: &ReadRequest) -> ReadDone {
    match *request {
        ReadRequest::Value(stretch) | ReadRequest::Scan(stretch) | ReadRequest::Scrub(stretch) => {
            ReadDone { id: stretch.id, result: read_stretch(storage, &stretch) }
        }
        ReadRequest::Gather(ref gather) => {
            ReadDone { id: gather.id, result: gather.read_with(|stretch| read_stretch(storage, stretch)) }
        }
        ReadRequest::Index { id, segment, end } => {
            let built = index_file::build(storage, segment, end);
            ReadDone { id, result: built.map(|()| Bytes::new()).map_err(ReadFault::from) }
        }
    }
}
