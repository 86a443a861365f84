//! The mirror's record: a key in the target's keyspace `mirrors` that has the name of the copy and holds the progress.
//!
//! The position is stored in the same cluster as the data that it describes, so the two are backed up, restored and
//! lost together. The value is JSON. Any value that names no `source` is a *bar*, which stops mirrors of every release.

use crate::limits::UPSTREAM_MAX;
use crate::opening::Keyspace;
use bytes::Bytes;
use gtstore_protocol::client::{Answer, Call, Item};
use gtstore_protocol::ring::MIRROR_RECORDS;
use gtstore_protocol::wire::client::{Action, Command, Condition};
use gtstore_protocol::wire::watch::WatchPosition;
use serde_json::{Value, json};

/// The keyspace of the records and the locks.
pub const RECORDS: &str = MIRROR_RECORDS;

/// A mirror's record. Times are read from the mirror's clock, and stored as UTC text that sorts chronologically.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Record {
    /// The key holds a value that is not a progress record, as after a promotion. That stops all mirrors to this copy.
    pub is_barred: bool,
    /// The ids of the source's cluster and keyspace. The keyspace's id is its original one, which a flush does not
    /// change.
    pub source: String,
    /// The keyspaces that the source is itself a copy of, the nearest first, each in the format of `source`.
    pub(crate) upstream: Vec<String>,
    /// Identifies the process that has last taken the lock.
    pub(crate) holder: String,
    /// The keyspace id of the copy. If another keyspace has the copy's name now, the other fields do not apply to it.
    pub(crate) copy: u64,
    /// The id that the copy was created with. A flush of the copy changes `copy`, but not this.
    pub(crate) copy_origin: Option<u64>,
    /// The epoch of the copy's latest loss of a majority that the mirror knows of, or 0.
    pub(crate) copy_loss: u64,
    /// The epoch in which the source keyspace last lost a majority of its replicas, as far as the mirror has accepted
    /// that loss; 0 if there was none. A higher epoch in the source's table means a new loss.
    pub(crate) source_loss: u64,
    /// The keyspace id that the source had when the copy last caught up. A flush changes the id, so a different id
    /// shows that keys are missing at the source because of a flush, and not because of data loss. `None` turns the
    /// check for such a loss off, as with `--replace`.
    pub(crate) source_id: Option<u64>,
    /// The copy has every change from before this time.
    pub complete_until: Option<String>,
    /// The position from which the watch of the source resumes.
    pub(crate) position: Option<WatchPosition>,
    /// `position` lies within a full copy, after which the keys that the source lacks must still be deleted.
    pub(crate) is_copying: bool,
    /// The position from which the watch of the copy resumes.
    pub(crate) copy_position: Option<WatchPosition>,
    /// When the record was saved. A mirror of release 0.2.0 does not write this field.
    pub(crate) saved_at: Option<String>,
    pub(crate) is_source_silent: bool,
}

/// The result of reading a mirror's progress record or its lock.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Found {
    pub(crate) value: Option<Bytes>,
    /// The key's version, or 0 if it has no value.
    pub(crate) version: u64,
}

impl Record {
    /// Reads a key's value. Fields that are missing or wrong have their defaults.
    #[must_use]
    pub fn parse(value: Option<&[u8]>) -> Self {
        let json: Value = value.and_then(|bytes| serde_json::from_slice(bytes).ok()).unwrap_or_default();
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let position = |name: &str| json[name].as_str().and_then(|text| text.parse().ok());
        let upstream = json["upstream"].as_array().into_iter().flatten();
        // A mirror of release 0.2.0 wrote no `source_id`, but its `source` ends with the keyspace's id of that time.
        let id_in_source = || json["source"].as_str()?.rsplit_once('/')?.1.parse().ok();
        Self {
            is_barred: value.is_some() && !json["source"].is_string(),
            source: text(&json["source"]).or_else(|| text(&json["promoted_from"])).unwrap_or_default(),
            upstream: upstream.filter_map(text).take(UPSTREAM_MAX).collect(),
            holder: text(&json["holder"]).unwrap_or_default(),
            copy: json["copy"].as_u64().unwrap_or_default(),
            copy_origin: json["copy_origin"].as_u64(),
            copy_loss: json["copy_loss"].as_u64().unwrap_or_default(),
            source_loss: json["source_loss"].as_u64().unwrap_or_default(),
            source_id: json.get("source_id").map_or_else(id_in_source, Value::as_u64),
            complete_until: text(&json["complete_until"]),
            position: position("position").or_else(|| position("copying")),
            is_copying: json["copying"].is_string(),
            copy_position: position("copy_position"),
            saved_at: text(&json["saved_at"]),
            is_source_silent: json["source_silent"] == true,
        }
    }

    /// Encodes the record as JSON. A position within a full copy goes into a separate field, `copying`. A mirror of
    /// release 0.2.0 would otherwise resume from it, and never delete the keys that the source lacks.
    pub(crate) fn text(&self) -> Bytes {
        let position = self.position.as_ref().map(ToString::to_string);
        let (position, copying) = if self.is_copying { (None, position) } else { (position, None) };
        let json = json!({
            "source": self.source,
            "holder": self.holder,
            "copy": self.copy,
            "copy_origin": self.copy_origin,
            "copy_loss": self.copy_loss,
            "source_loss": self.source_loss,
            "source_id": self.source_id,
            "complete_until": self.complete_until,
            "position": position,
            "copying": copying,
            "copy_position": self.copy_position.as_ref().map(ToString::to_string),
            "upstream": self.upstream,
            "saved_at": self.saved_at,
            "source_silent": self.is_source_silent,
        });
        json.to_string().into()
    }

    /// Whether the record's position and `complete_until` hold for this copy. They do not if the copy has been flushed,
    /// replaced by another keyspace, or has lost a majority of its replicas.
    pub(crate) fn describes(&self, copy: &Keyspace) -> bool {
        self.copy == u64::from(copy.id.0) && self.copy_loss >= copy.loss
    }

    /// Encodes the value with which a promotion replaces this record, and which stops all mirrors to the copy.
    pub(crate) fn bar(&self, promoted_at: &str) -> Bytes {
        let json = json!({
            "promoted_at": promoted_at,
            "promoted_from": self.source,
            "complete_until": self.complete_until,
        });
        json.to_string().into()
    }
}

impl Found {
    pub(crate) fn of(answer: Answer) -> Self {
        let Answer::Found { mut values, context, .. } = answer else { return Self::default() };
        Self { value: values.pop().map(|it| it.value), version: context.version().unwrap_or_default() }
    }

    pub(crate) fn record(&self) -> Record {
        Record::parse(self.value.as_deref())
    }
}

/// The key that holds the mirror's progress record for the copy with this name.
pub(crate) fn record_of(copy: &str) -> Item {
    Item::new(RECORDS, copy.to_owned())
}

/// The lock of the copy with this name.
pub(crate) fn lock_of(copy: &str) -> Item {
    Item::new(RECORDS, format!("{copy}/lock"))
}

/// The call that changes a record or a lock, if that still has this version.
pub(crate) fn change(item: Item, version: u64, action: Action) -> Call {
    Command::new(Condition::Version(version), action).call(item)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_the_last_release_is_understood() {
        let text = br#"{"source":"ab/8192","holder":"1f","copy":8193,
            "complete_until":"2026-03-01T12:00:00.000Z","position":"AQID"}"#;
        let record = Record::parse(Some(text));
        assert!(!record.is_barred && !record.is_copying);
        assert_eq!((&record.source[..], record.source_id, record.copy), ("ab/8192", Some(8192), 8193));
        assert_eq!(record.position, "AQID".parse().ok());
        assert_eq!(Record::parse(Some(&record.text())), record);
    }

    #[test]
    fn the_last_release_sees_no_position_within_a_full_copy() {
        let record = Record { position: "AQID".parse().ok(), is_copying: true, ..Record::default() };
        let json: Value = serde_json::from_slice(&record.text()).unwrap();
        assert!(json["position"].is_null());
        assert_eq!(Record::parse(Some(&record.text())), record);
    }

    #[test]
    fn any_other_value_is_a_bar_and_that_of_a_promotion_says_what_the_copy_had() {
        assert!(Record::parse(Some(b"stopped")).is_barred && !Record::parse(None).is_barred);
        let record =
            Record { source: "ab/1".into(), complete_until: Some("then".into()), ..Record::default() };
        assert_eq!(Record::parse(Some(&record.bar("now"))), Record { is_barred: true, ..record });
    }
}
