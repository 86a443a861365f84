//! What each command does to a register's value, version and expiry. Retries are handled by the caller.

use super::{Operation, Register, Rules};
use crate::commands::{Kind, Stored};
use crate::expiring;
use crate::single_key::{self, Held, Paging, Replies};
use bytes::{Bytes, BytesMut};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::wire::client::{Action, Condition, Effect, Status};

/// The result of an operation.
pub(super) enum Applied {
    Effect(Effect),
    Replies(Replies),
}

/// The result of an action that has succeeded.
pub(super) enum Acted {
    /// The action's numeric result; see [`Effect::number`].
    Number(i64),
    Replies(Replies),
}

impl Operation {
    /// Whether the operation stores a value regardless of the present one.
    #[must_use]
    pub fn overwrites(&self, rules: &Rules) -> bool {
        self.command.condition == Condition::Always
            && matches!(&self.command.action, Action::Put(value) if value.len() <= rules.value_bytes_max)
    }

    /// Whether the operation may set a TTL.
    #[must_use]
    pub fn sets_lifetime(&self) -> bool {
        self.ttl_ms.is_some() || self.command.action.sets_lifetime()
    }
}

impl Register {
    /// Carries out an operation's action if its condition holds. A new value gets `stamp` as its version.
    pub(super) fn apply(
        &mut self,
        operation: &Operation,
        stamp: Stamp,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Applied {
        let done = match self.meets(&operation.command.condition, paging) {
            Ok(true) => self.act(&operation.command.action, operation.ttl_ms, stamp, rules, paging),
            Ok(false) => Err(Status::Unmet),
            Err(status) => Err(status),
        };
        let (status, number) = match done {
            Ok(Acted::Replies(replies)) => return Applied::Replies(replies),
            Ok(Acted::Number(number)) => (Status::Applied, number),
            Err(status) => (status, 0),
        };
        Applied::Effect(Effect::new(status, self.version, number))
    }

    pub(super) fn delete(&mut self) {
        self.last_version = self.last_version.max(self.version);
        (self.value, self.kind, self.expiry, self.version) = (None, Kind::String, None, 0);
        self.lease = None;
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn meets(&self, condition: &Condition, paging: Option<Paging<'_>>) -> Result<bool, Status> {
        Ok(match condition {
            Condition::Always => true,
            Condition::Absent => self.value.is_none(),
            Condition::Exists => self.value.is_some(),
            Condition::Version(version) => self.version == *version,
            Condition::Value(value) => self.to_compare(value, paging)?.as_ref() == Some(value),
            _ => false,
        })
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    pub(super) fn take_action(
        &mut self,
        action: &Action,
        ttl_ms: Option<u64>,
        stamp: Stamp,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Result<Acted, Status> {
        let now = rules.time.latest.0;
        let after = |ttl_ms: u64| WallMs(now).expiry_after(ttl_ms);
        let fresh = ttl_ms.map(after);
        let kept = if self.value.is_some() { self.expiry } else { fresh };
        match *action {
            Action::Put(ref value) => {
                self.store(value.clone(), fresh, stamp, rules)?;
                self.lease = None;
            }
            Action::Lease { ref holder, ms } => {
                if self.value.is_none() {
                    self.store(holder.clone(), None, stamp, rules)?;
                }
                self.start_lease(ms, rules);
            }
            Action::Restore { kind, ref value, version } => {
                let kind = Kind::of(kind).filter(|&kind| rules.knows(kind)).ok_or(Status::WrongKind)?;
                if stamp.0 <= version && !rules.planted.is(Mutant::RestoreOldVersions) {
                    return Err(Status::Unmet);
                }
                // A page of a large collection is restored from a backup with version 0. The size limit on values does
                // not apply to such a page.
                if version != 0 && value.len() > rules.unlimited().redis_bytes_max {
                    return Err(Status::TooLarge);
                }
                self.set_value(value.clone(), fresh, stamp);
                (self.kind, self.lease) = (kind, None);
            }
            Action::Add(by) => {
                let held = self.number(paging)?.ok_or(Status::NotANumber)?;
                let sum = held.checked_add(by).ok_or(Status::Overflow)?;
                return self.store(sum.to_string().into(), kept, stamp, rules).map(|()| Acted::Number(sum));
            }
            Action::Append(ref suffix) => {
                if self.has_collection() {
                    return Err(Status::WrongKind);
                }
                let length = self.length() + suffix.len();
                if length > rules.value_bytes_max {
                    return Err(Status::TooLarge);
                }
                // `BytesMut::from` reuses a buffer that is not shared, so only the first of many appends copies the
                // value.
                let held = match self.kind == Kind::PagedString {
                    true => self.string_up_to(length, paging)?,
                    false => self.value.take(),
                };
                let mut value = held.map(BytesMut::from).unwrap_or_default();
                value.extend_from_slice(suffix);
                return self.store(value.freeze(), kept, stamp, rules).map(|()| Acted::Number(length as i64));
            }
            Action::Expire(_) | Action::Persist | Action::Ttl if self.value.is_none() => {
                return Err(Status::Missing);
            }
            Action::Delete | Action::Expire(0) => self.delete(),
            Action::Expire(ttl_ms) => self.set_expiry(Some(after(ttl_ms)), stamp),
            Action::Persist => self.set_expiry(None, stamp),
            Action::Ttl => {
                let left_ms =
                    |expiry: WallMs| i64::try_from(expiry.0.saturating_sub(now)).unwrap_or(i64::MAX);
                return Ok(Acted::Number(self.expiry.map_or(-1, left_ms)));
            }
            Action::Redis { ref batch, writes, grows } => {
                let rules = Rules { is_full: rules.is_full && grows, ..*rules };
                return self.run_batch(batch, writes, stamp, &rules, paging).map(Acted::Replies);
            }
            Action::Mirror { until, ref order, .. } => {
                return self.obey_mirror(order, until, stamp, rules, paging).map(Acted::Replies);
            }
            // The leader runs the puts of a bundle one by one.
            Action::Bundle { .. } => return Err(Status::WrongKind),
            // `Action` may gain variants. An unknown one is not refused as `Unmet`, because callers retry after that
            // status.
            _ => return Err(Status::WrongKind),
        }
        Ok(Acted::Number(0))
    }

    /// Runs a [single-key action](single_key). Any change makes a new version, even a change of the expiry alone.
    fn run_batch(
        &mut self,
        batch: &Bytes,
        writes: bool,
        stamp: Stamp,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Result<Replies, Status> {
        let (replies, change) = single_key::run(batch, self.held(), rules.setting(writes), paging)?;
        if let Some(stored) = change.filter(|_| writes) {
            // A value that was stored before the size limit was lowered may keep its size, so that its TTL can still
            // change.
            let bytes_max = rules.redis_bytes_max.max(self.length());
            if stored.as_ref().is_some_and(|stored| stored.kind.length_of(&stored.bytes) > bytes_max) {
                return Err(Status::TooLarge);
            }
            if stored.as_ref().is_some_and(|stored| stored.kind != self.kind && !rules.knows(stored.kind)) {
                return Err(Status::Unmet);
            }
            self.set_stored(stored, stamp);
        }
        Ok(replies)
    }

    /// The register's value and version, in the form that Redis commands work on.
    #[must_use]
    #[inline]
    pub fn held(&self) -> Held {
        let (kind, register_ms) = (self.kind, self.expiry.map(|expiry| expiry.0));
        let stored = self.value.clone().map(|bytes| Stored {
            kind,
            expiry_ms: expiring::own_expiry_ms(kind, &bytes, register_ms),
            bytes,
        });
        Held { stored, version: self.version.max(self.last_version) }
    }

    /// Stores the value that Redis commands have produced; `None` deletes it.
    #[inline]
    pub(super) fn set_stored(&mut self, stored: Option<Stored>, stamp: Stamp) {
        let Some(Stored { kind, bytes, expiry_ms }) = stored.map(expiring::for_register) else {
            self.version = stamp.0;
            return self.delete();
        };
        // Times up to `WallMs::DELETED` have special meanings in the envelope.
        self.set_value(bytes, expiry_ms.map(|at| WallMs(at.max(WallMs::DELETED.0 + 1))), stamp);
        self.kind = kind;
    }

    /// Whether the register holds a hash in which some field has an expiry.
    pub(super) fn has_expiring_fields(&self) -> bool {
        self.value.as_ref().is_some_and(|value| expiring::is_expiring(self.kind, value))
    }

    /// Changes the expiry. The version stays, unless the expiry is stored inside the value.
    fn set_expiry(&mut self, expiry: Option<WallMs>, stamp: Stamp) {
        self.lease = None;
        if self.has_expiring_fields() {
            let expiry_ms = expiry.map(|at| at.0);
            self.set_stored(self.held().stored.map(|stored| Stored { expiry_ms, ..stored }), stamp);
        } else {
            self.expiry = expiry;
        }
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
        self.set_value(value, expiry, stamp);
        Ok(())
    }

    fn set_value(&mut self, value: Bytes, expiry: Option<WallMs>, stamp: Stamp) {
        self.lease.take_if(|_| expiry != self.expiry);
        (self.value, self.expiry, self.version) = (Some(value), expiry, stamp.0);
        (self.kind, self.last_version) = (Kind::String, 0);
    }
}
