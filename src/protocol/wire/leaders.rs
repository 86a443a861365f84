//! The encoding of a table's leaders, within the [wrapper of the states](super::level) and in a delta.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Field, List};
use super::layout::structs;
use crate::limits::{DEALT_GROUPS_MAX, REPLICAS_MAX};
use crate::ring::{Choice, Leaders};
use crate::types::NodeId;

/// A group's holders, and its choices in each turn.
type Record = (Vec<NodeId>, Vec<Choice>);
type Records = List<{ DEALT_GROUPS_MAX * REPLICAS_MAX }, (List<REPLICAS_MAX>, List<REPLICAS_MAX>)>;

structs! {
    Choice { leader, successor }
}

impl Field for Leaders {
    const BYTES_MIN: usize = size_of::<u32>();

    fn write(&self, out: &mut Writer) {
        Field::<Records>::write(&Vec::<Record>::from_iter(self.groups.clone()), out);
    }

    /// Groups and their holders must ascend, so that each table has one encoding.
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        let records: Vec<Record> = Field::<Records>::read(reader, name)?;
        let is_valid = |(holders, turns): &Record| {
            let fits = |it: &Choice| {
                it.leader != it.successor && usize::from(it.leader.max(it.successor)) < holders.len()
            };
            holders.is_sorted_by(|a, b| a < b) && turns.len() == holders.len() && turns.iter().all(fits)
        };
        if !records.is_sorted_by(|a, b| a.0 < b.0) || !records.iter().all(is_valid) {
            return Err(DecodeError::Invalid(name));
        }
        Ok(Self { groups: records.into_iter().collect() })
    }
}
