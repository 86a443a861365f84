//! What a node says of itself, wherever it says so: to other nodes, to the manager, to clients.

use super::codec::{DecodeError, Reader, Writer};
use super::field::Field;
use super::layout::structs;
use crate::types::{Epoch, Room};

/// How a node stands, in its own words.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Vitals {
    /// Epoch of its table; 0 as long as nothing has been heard of it.
    pub epoch: Epoch,
    /// Keys held, tombstones not counted.
    pub keys: u64,
    /// Bytes of keys and values held.
    pub bytes: u64,
    /// Requests it is working on.
    pub pending: u32,
    /// Sectors of which its copy is damaged, and not served.
    pub damaged: u16,
    /// Copies of sectors that may lack something, until they have been compared with those of other owners: what
    /// an earlier life had in memory alone, or what was written while this node was apart from others.
    pub forgetful: u32,
    /// Copies of sectors that are known to differ from another owner's, or that are yet to be compared
    /// in a repair that was asked for.
    pub repairs: u32,
    /// Bytes of writes that it keeps for nodes that are away.
    pub hint_bytes: u64,
    /// Whether its disk has room.
    pub room: Room,
    /// Clients' requests that it refused in the last five to ten seconds because it could not keep up.
    pub refused: u32,
}

structs! {
    Vitals { epoch, keys, bytes, pending, damaged, forgetful, repairs, hint_bytes, room, refused }
}

impl Field for Room {
    const BYTES_MIN: usize = 1;

    fn write(&self, out: &mut Writer) {
        out.u8(self.to_byte());
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        Room::from_byte(reader.u8()?).ok_or(DecodeError::Invalid(name))
    }
}
