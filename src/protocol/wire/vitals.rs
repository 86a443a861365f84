//! The summary of its state that a node reports to peers, the manager and clients.

use super::codec::{DecodeError, Reader, Writer};
use super::field::Field;
use super::layout::structs;
use crate::types::{Epoch, Room};

/// A node's own summary of its state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Vitals {
    /// The epoch of the node's table; 0 if nothing has been heard from the node.
    pub epoch: Epoch,
    /// Keys held that can be read: neither deleted nor expired.
    pub keys: u64,
    /// Bytes of keys and values held.
    pub bytes: u64,
    /// Requests in flight.
    pub pending: u32,
    /// Sectors whose copy on this node is damaged and is not served.
    pub damaged: u16,
    /// Sector copies that may lack writes until they are compared with other owners': writes that an earlier
    /// incarnation held only in memory, or that were made while this node was cut off.
    pub forgetful: u32,
    /// Sector copies that are known to differ from another owner's, or that a requested repair has yet to
    /// compare.
    pub repairs: u32,
    /// Bytes of hints held for unreachable nodes.
    pub hint_bytes: u64,
    /// Whether the node's disk has free space.
    pub room: Room,
    /// The number of client requests that the node refused in the last five to ten seconds because of overload.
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
