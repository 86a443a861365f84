//! The methods of [`Store`] for strong keyspaces: conditional writes, counters and TTLs.

use super::{Store, entry};
use crate::{
    Action, Answer, Call, Command, Condition, Durability, Effect, Entry, Error, ErrorKind, IntoValue,
    KeyspaceSettings, Lifetime, Status, Written,
};
use std::time::Duration;

/// # Strong keyspaces
/// Each of these writes is atomic, and is applied once however often the client has to send it.
impl Store {
    /// Short for [`create_keyspace`](Self::create_keyspace) with [`KeyspaceSettings::strong`].
    ///
    /// # Errors
    /// As for [`create_keyspace`](Self::create_keyspace). The durability cannot be [`Durability::Memory`].
    pub fn create_strong_keyspace(&mut self, name: &str, n: u8, durability: Durability) -> Result<(), Error> {
        self.create_keyspace(name, KeyspaceSettings::strong(n, durability)).map(drop)
    }

    /// Reads one owner's copy. That needs no majority, but the copy may be old, or hold a write that is later lost.
    ///
    /// # Errors
    /// As for [`get`](Self::get).
    pub fn get_local(&mut self, key: impl AsRef<[u8]>) -> Result<Entry, Error> {
        self.call(Call::Get { item: self.item(key, 1) }).and_then(entry)
    }

    /// Runs any command. [`Effect::status`] says whether it was applied.
    ///
    /// # Errors
    /// [`ErrorKind::Usage`] in an eventual keyspace. [`ErrorKind::Unknown`] if the command may have been applied and
    /// the cluster could not tell before the timeout. With any other kind it was not applied.
    pub fn execute(&mut self, key: impl AsRef<[u8]>, command: &Command) -> Result<Effect, Error> {
        Ok(self.call(command.call(self.item(key, 0))).and_then(executed)?.0)
    }

    /// Writes a value if the key has none. Returns the new version, or `None` if the key exists.
    ///
    /// # Errors
    /// As for [`execute`](Self::execute).
    pub fn put_if_absent(
        &mut self,
        key: impl AsRef<[u8]>,
        value: impl IntoValue,
    ) -> Result<Option<u64>, Error> {
        self.change(key, Condition::Absent, Action::Put(value.into_value()))
    }

    /// Writes a value if the key has this [version](Entry::version). Returns the new version, or `None` if the key has
    /// another version.
    ///
    /// # Errors
    /// As for [`execute`](Self::execute).
    pub fn put_if_version(
        &mut self,
        key: impl AsRef<[u8]>,
        value: impl IntoValue,
        version: u64,
    ) -> Result<Option<u64>, Error> {
        self.change(key, Condition::Version(version), Action::Put(value.into_value()))
    }

    /// Writes `new` if the key's value is `old`. Returns the new version, or `None` if the value differs or is missing.
    ///
    /// # Errors
    /// As for [`execute`](Self::execute). `old` and `new` together must fit within the size limit of one value.
    pub fn compare_and_swap(
        &mut self,
        key: impl AsRef<[u8]>,
        old: impl IntoValue,
        new: impl IntoValue,
    ) -> Result<Option<u64>, Error> {
        self.change(key, Condition::Value(old.into_value()), Action::Put(new.into_value()))
    }

    /// Deletes a key if the condition holds. Returns whether it held.
    ///
    /// # Errors
    /// As for [`execute`](Self::execute).
    pub fn delete_if(&mut self, key: impl AsRef<[u8]>, condition: Condition) -> Result<bool, Error> {
        Ok(self.change(key, condition, Action::Delete)?.is_some())
    }

    /// Adds to a decimal integer, and returns the sum. A missing key counts as 0.
    ///
    /// # Errors
    /// As for [`execute`](Self::execute), and [`ErrorKind::Conflict`] if the value or the sum is not an `i64`.
    pub fn increment(&mut self, key: impl AsRef<[u8]>, by: i64) -> Result<i64, Error> {
        let effect = self.execute(key, &Command::new(Condition::Always, Action::Add(by)))?;
        Ok(applied(effect)?.number)
    }

    /// Appends to a value, and returns its new length in bytes. A missing key counts as empty.
    ///
    /// # Errors
    /// As for [`execute`](Self::execute), and [`ErrorKind::Conflict`] if the value would be over the limit.
    pub fn append(&mut self, key: impl AsRef<[u8]>, suffix: impl IntoValue) -> Result<u64, Error> {
        let effect =
            self.execute(key, &Command::new(Condition::Always, Action::Append(suffix.into_value())))?;
        Ok(applied(effect)?.number.unsigned_abs())
    }

    /// The remaining TTL of a value, or `None` if the key does not exist.
    ///
    /// # Errors
    /// As for [`get`](Self::get), and [`ErrorKind::Usage`] in an eventual keyspace.
    pub fn ttl(&mut self, key: impl AsRef<[u8]>) -> Result<Option<Lifetime>, Error> {
        let effect = self.execute(key, &Command::new(Condition::Always, Action::Ttl))?;
        let left = u64::try_from(effect.number).map(Duration::from_millis);
        Ok((effect.status == Status::Applied).then(|| left.map_or(Lifetime::Unlimited, Lifetime::Left)))
    }

    /// Makes a value expire after this time, counted from now. Its version does not change. Returns whether the key
    /// exists.
    ///
    /// # Errors
    /// As for [`execute`](Self::execute).
    pub fn expire(&mut self, key: impl AsRef<[u8]>, after: Duration) -> Result<bool, Error> {
        let ttl_ms = u64::try_from(after.as_millis()).unwrap_or(u64::MAX);
        Ok(self.change(key, Condition::Always, Action::Expire(ttl_ms))?.is_some())
    }

    /// Removes a value's TTL. Its version does not change. Returns whether the key exists.
    ///
    /// # Errors
    /// As for [`execute`](Self::execute).
    pub fn persist(&mut self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        Ok(self.change(key, Condition::Always, Action::Persist)?.is_some())
    }

    /// Returns the key's version after the action, or `None` if the condition is unmet or the value is missing.
    pub(super) fn change(
        &mut self,
        key: impl AsRef<[u8]>,
        condition: Condition,
        action: Action,
    ) -> Result<Option<u64>, Error> {
        let effect = self.execute(key, &Command::new(condition, action))?;
        if matches!(effect.status, Status::Unmet | Status::Missing) {
            return Ok(None);
        }
        Ok(Some(applied(effect)?.version))
    }
}

/// Converts the answer to a command.
pub fn executed(answer: Answer) -> Result<(Effect, Written), Error> {
    let (Some(effect), Answer::Found { context, by, .. }) = (answer.effect(), answer) else {
        return Err(Error::new(ErrorKind::Unknown, "the server's reply does not match a command"));
    };
    Ok((effect, Written { written: effect.status == Status::Applied, context, by }))
}

/// Turns a command that was not applied into a conflict that says why.
pub fn applied(effect: Effect) -> Result<Effect, Error> {
    if effect.status == Status::Applied {
        return Ok(effect);
    }
    Err(Error::new(ErrorKind::Conflict, format!("{}; nothing was changed", effect.status)))
}
