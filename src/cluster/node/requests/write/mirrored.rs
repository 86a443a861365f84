//! A mirror's write to an eventual keyspace (`docs/design/mirror.md`). It travels as a command that names its keyspace
//! and the time at which it is void. Its coordinator checks both, and goes on with the plain write inside.

use crate::env::Env;
use crate::requests::check::{Checked, check_key, check_mirror};
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::wire::client::{Action, Command, Rejection, WriteRef};
use gtstore_values::commands::{Kind, Stored};
use gtstore_values::mirror::Order;

/// The plain write inside a mirror's command, and the time at which the command becomes void.
pub(in crate::requests) struct Mirrored {
    stored: Option<Stored>,
    until: WallMs,
}

impl Mirrored {
    pub(in crate::requests) fn admit(
        key: &[u8],
        write: &WriteRef<'_>,
        checked: &Checked,
        env: &Env,
    ) -> Result<Self, Rejection> {
        let command = write.value.and_then(|value| Command::decode(Bytes::copy_from_slice(value)).ok());
        let Some(Action::Mirror { keyspace, until: Some(until), order, .. }) = command.map(|it| it.action)
        else {
            return Err(Rejection::NotStrong);
        };
        check_mirror(keyspace, checked, env)?;
        let Some(Order::Store { stored, .. }) = Order::decode(order) else {
            return Err(Rejection::NotStrong);
        };
        let profile = env.serving_table()?.profile;
        // Commands may have the long keys that strong keyspaces reserve, which no eventual keyspace can store.
        check_key(key, profile)?;
        let max = profile.value_bytes_max();
        match &stored {
            Some(stored) if stored.kind != Kind::String => return Err(Rejection::NotStrong),
            Some(stored) if stored.bytes.len() > max => {
                return Err(Rejection::ValueTooLarge { max: max as u32 });
            }
            Some(_) | None => {}
        }
        let time = env.cluster_time().ok_or(Rejection::Contended)?;
        if until <= time.latest && !env.is_planted(Mutant::MirrorEventualPastLease) {
            return Err(Rejection::Expired);
        }
        Ok(Self { stored, until })
    }

    /// The plain write. Its stamp is at most `until`, so a mirror whose clock is ahead cannot outrank the writes that
    /// clients make once this cluster has been promoted.
    pub(in crate::requests) fn write<'a>(&'a self, command: &WriteRef<'_>) -> WriteRef<'a> {
        WriteRef {
            op: command.op,
            attempt: command.attempt,
            stamp: command.stamp.min(Stamp::at(self.until)),
            ttl_ms: self.stored.as_ref().and_then(|stored| Some(WallMs(stored.expiry_ms?).as_ttl_ms())),
            context: command.context.clone(),
            value: self.stored.as_ref().map(|stored| &stored.bytes[..]),
        }
    }
}
