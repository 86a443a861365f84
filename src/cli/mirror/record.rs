//! What the target cluster knows of its mirror: a key in its keyspace `mirrors`, with the name of the copy.
//!
//! The position is stored with the data that it speaks of, so the two are backed up, restored and lost together.

use crate::output::object;
use gtstore_client::{Error, ErrorKind, Store, WatchPosition};
use gtstore_protocol::text::utc;
use serde_json::Value;

/// The keyspace of the records and the locks.
pub(super) const KEYSPACE: &str = "mirrors";

pub(super) struct Record {
    key: String,
    /// Somebody has put something else there, to keep all mirrors off.
    pub(super) is_barred: bool,
    /// Identifies the process that has last taken the lock.
    pub(super) holder: String,
    /// The ids of the source's cluster and keyspace.
    pub(super) source: String,
    /// The id of the copy. If another keyspace has its name now, the position is void.
    pub(super) copy: u64,
    pub(super) position: Option<WatchPosition>,
    /// The copy has every change from before this time, as text.
    complete_until: Option<String>,
    /// The key's version; 0 if it has not been written.
    version: u64,
}

impl Record {
    pub(super) fn load(store: &mut Store, key: &str) -> Result<Self, Error> {
        let entry = store.get(key)?;
        let json: Value =
            entry.value().and_then(|bytes| serde_json::from_slice(bytes).ok()).unwrap_or_default();
        Ok(Self {
            key: key.to_owned(),
            is_barred: entry.value().is_some() && !json["source"].is_string(),
            holder: json["holder"].as_str().unwrap_or_default().to_owned(),
            source: json["source"].as_str().unwrap_or_default().to_owned(),
            copy: json["copy"].as_u64().unwrap_or_default(),
            position: json["position"].as_str().and_then(|text| text.parse().ok()),
            complete_until: json["complete_until"].as_str().map(str::to_owned),
            version: entry.version().unwrap_or_default(),
        })
    }

    /// Begins with another source or copy.
    pub(super) fn clear(&mut self, source: String, copy: u64) {
        (self.source, self.copy, self.position, self.complete_until) = (source, copy, None, None);
    }

    /// Fails if somebody else has changed or deleted the record.
    pub(super) fn save(&mut self, store: &mut Store, complete_until_ms: Option<u64>) -> Result<(), Error> {
        self.complete_until = complete_until_ms.map(utc).or(self.complete_until.take());
        let json = Value::from(object([
            ("source", self.source.as_str().into()),
            ("holder", self.holder.as_str().into()),
            ("copy", self.copy.into()),
            ("complete_until", self.complete_until.as_deref().into()),
            ("position", self.position.as_ref().map(ToString::to_string).into()),
        ]));
        let version = store.put_if_version(&self.key, json.to_string(), self.version)?;
        self.version =
            version.ok_or_else(|| Error::new(ErrorKind::Failed, "the mirror's record has changed"))?;
        Ok(())
    }
}
