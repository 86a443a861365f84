//! What each command does to a register's value, version and lifetime. Retries are not its concern.

use super::{Operation, Register, Rules};
use crate::types::{Stamp, WallMs};
use crate::wire::client::{Action, Condition, Effect, Status};
use bytes::{Bytes, BytesMut};

impl Operation {
    /// Whether it stores a value regardless of the present one.
    #[must_use]
    pub fn overwrites(&self, rules: &Rules) -> bool {
        self.command.condition == Condition::Always
            && matches!(&self.command.action, Action::Put(value) if value.len() <= rules.value_bytes_max)
    }

    /// Whether it may start a lifetime.
    #[must_use]
    pub fn sets_lifetime(&self) -> bool {
        self.ttl_ms.is_some() || matches!(self.command.action, Action::Expire(_))
    }
}

impl Register {
    /// Takes an operation's action if its condition holds. A new value gets `stamp` as its version.
    pub(super) fn apply(&mut self, operation: &Operation, stamp: Stamp, rules: &Rules) -> Effect {
        let done = match self.meets(&operation.command.condition) {
            true => self.act(&operation.command.action, operation.ttl_ms, stamp, rules),
            false => Err(Status::Unmet),
        };
        Effect {
            status: done.err().unwrap_or(Status::Applied),
            version: self.version,
            number: done.unwrap_or(0),
        }
    }

    pub(super) fn delete(&mut self) {
        (self.value, self.expiry, self.version) = (None, None, 0);
    }

    fn meets(&self, condition: &Condition) -> bool {
        match condition {
            Condition::Always => true,
            Condition::Absent => self.value.is_none(),
            Condition::Exists => self.value.is_some(),
            Condition::Version(version) => self.version == *version,
            Condition::Value(value) => self.value.as_ref() == Some(value),
        }
    }

    /// Returns the effect's number.
    pub(super) fn act(
        &mut self,
        action: &Action,
        ttl_ms: Option<u64>,
        stamp: Stamp,
        rules: &Rules,
    ) -> Result<i64, Status> {
        let now = rules.time.latest.0;
        let after = |ttl_ms: u64| WallMs(now.saturating_add(ttl_ms));
        let fresh = ttl_ms.map(after);
        let kept = if self.value.is_some() { self.expiry } else { fresh };
        match *action {
            Action::Put(ref value) => self.store(value.clone(), fresh, stamp, rules)?,
            Action::Add(by) => {
                let held = self.value.as_deref().map_or(Some(0), integer).ok_or(Status::NotANumber)?;
                let sum = held.checked_add(by).ok_or(Status::Overflow)?;
                return self.store(sum.to_string().into(), kept, stamp, rules).map(|()| sum);
            }
            Action::Append(ref suffix) => {
                let length = self.value.as_ref().map_or(0, Bytes::len) + suffix.len();
                if length > rules.value_bytes_max {
                    return Err(Status::TooLarge);
                }
                // Only the first of many appends copies the value.
                let mut value = self.value.take().map(BytesMut::from).unwrap_or_default();
                value.extend_from_slice(suffix);
                return self.store(value.freeze(), kept, stamp, rules).map(|()| length as i64);
            }
            Action::Expire(_) | Action::Persist | Action::Ttl if self.value.is_none() => {
                return Err(Status::Missing);
            }
            Action::Delete | Action::Expire(0) => self.delete(),
            Action::Expire(ttl_ms) => self.expiry = Some(after(ttl_ms)),
            Action::Persist => self.expiry = None,
            Action::Ttl => {
                let left_ms =
                    |expiry: WallMs| i64::try_from(expiry.0.saturating_sub(now)).unwrap_or(i64::MAX);
                return Ok(self.expiry.map_or(-1, left_ms));
            }
        }
        Ok(0)
    }

    fn store(
        &mut self,
        value: Bytes,
        expiry: Option<WallMs>,
        stamp: Stamp,
        rules: &Rules,
    ) -> Result<(), Status> {
        if value.len() > rules.value_bytes_max {
            return Err(Status::TooLarge);
        }
        (self.value, self.expiry, self.version) = (Some(value), expiry, stamp.0);
        Ok(())
    }
}

pub(super) fn integer(value: &[u8]) -> Option<i64> {
    std::str::from_utf8(value).ok()?.parse().ok()
}
