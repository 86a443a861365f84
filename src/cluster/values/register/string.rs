//! A register's string as the native protocol sees it, whether it is flat or in pages (`docs/design/collections.md`,
//! "Large strings").
//!
//! If a page is not in memory, these methods fail, and the leader discards the result and runs the request again.

use super::Register;
use crate::commands::{Kind, Stored};
use crate::pages::{Fault, string_length, string_start};
use crate::single_key::Paging;
use bytes::Bytes;
use gtstore_protocol::wire::client::Status;

/// The bytes that are read first to see whether a string may be a number. A longer string is a number only if it
/// has leading zeros.
const NUMBER_BYTES: usize = 32;

impl Register {
    /// The length of the register's value, and for a string in pages that of the string.
    #[must_use]
    pub fn length(&self) -> usize {
        self.value.as_ref().map_or(0, |value| self.kind.length_of(value))
    }

    /// Whether the register holds a Redis collection, and not a string or nothing.
    #[must_use]
    pub fn has_collection(&self) -> bool {
        self.kind.shown() != Kind::String
    }

    /// The register's string. One that is longer than `bytes` may be cut there.
    ///
    /// # Errors
    /// The value is a Redis collection, or its pages cannot be read.
    #[inline]
    pub fn string_up_to(&self, bytes: usize, paging: Option<Paging<'_>>) -> Result<Option<Bytes>, Status> {
        match (self.kind, &self.value) {
            (Kind::String, value) => Ok(value.clone()),
            (Kind::PagedString, Some(head)) => string_start(head, bytes, paging).map(Some).map_err(status_of),
            _ => Err(Status::WrongKind),
        }
    }

    /// The register's string, as far as it is needed to compare it with `other`; `None` if it holds no string.
    pub(super) fn to_compare(
        &self,
        other: &[u8],
        paging: Option<Paging<'_>>,
    ) -> Result<Option<Bytes>, Status> {
        if self.has_collection() { Ok(None) } else { self.string_up_to(other.len() + 1, paging) }
    }

    /// The register's value as a number, which is 0 without a value; `None` if it is a string and not a number.
    pub(super) fn number(&self, paging: Option<Paging<'_>>) -> Result<Option<i64>, Status> {
        let parse = |bytes| Ok(self.string_up_to(bytes, paging)?.map_or(Some(0), |held| integer(&held)));
        match parse(NUMBER_BYTES)? {
            Some(_) if self.kind == Kind::PagedString => parse(usize::MAX),
            number => Ok(number),
        }
    }

    /// The register's value with a string in pages made flat, for another cluster.
    pub(super) fn flattened(&self, paging: Paging<'_>) -> Result<Option<Stored>, Status> {
        match self.held().stored {
            Some(stored) if stored.kind == Kind::PagedString => {
                let bytes = self.string_up_to(usize::MAX, Some(paging))?.unwrap_or_default();
                Ok(Some(Stored { kind: Kind::String, bytes, ..stored }))
            }
            stored => Ok(stored),
        }
    }

    /// The length of the register's string, if that is in pages.
    pub(super) fn paged_length(&self) -> Option<usize> {
        string_length(self.value.as_ref().filter(|_| self.kind == Kind::PagedString)?)
    }
}

fn status_of(fault: Fault) -> Status {
    match fault {
        Fault::Later | Fault::Damaged => Status::WrongKind,
        Fault::ReadsTooMuch | Fault::WritesTooMuch | Fault::HoldsTooMuch | Fault::ElementTooLarge => {
            Status::TooLarge
        }
    }
}

fn integer(value: &[u8]) -> Option<i64> {
    std::str::from_utf8(value).ok()?.parse().ok()
}
