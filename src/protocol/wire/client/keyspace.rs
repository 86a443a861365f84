//! The request that renames, changes or deletes a keyspace.
//!
//! Programs match on [`ClientRequest`], so it has no variant for this. The edit travels to the manager as the value of
//! a command without a key, which no node accepts. It names its keyspace by id, so that a late repeat cannot hit
//! another one of the same name. The reply is that to a creation.

use super::{ClientRequest, Command, DataRequest, Terms, Write};
use crate::limits::{KEYSPACE_NAME_BYTES_MAX, REQUEST_TTL_MS};
use crate::ring::Edit;
use crate::types::KeyspaceId;
use crate::version::Content;
use crate::wire::codec::{Reader, Writer};
use crate::wire::field::{Field, Max};
use crate::wire::layout::enums;
use crate::wire::time_left::TimeLeft;

enums! {
    Edit, "keyspace edit" { 1 => Delete, 2 => Rename(name: Max<KEYSPACE_NAME_BYTES_MAX>), 3 => Set(settings) }
}

impl Edit {
    /// The request for the manager.
    #[must_use]
    pub fn request(&self, id: KeyspaceId) -> ClientRequest {
        let mut out = Writer::default();
        id.write(&mut out);
        self.write(&mut out);
        let (content, (op, stamp)) = (Content::Value(out.into_bytes()), Default::default());
        let write = Write { content, context: None, op, attempt: 0, stamp, ttl_ms: None };
        let request =
            DataRequest::Put { terms: Terms { quorum: Command::QUORUM, ..Terms::default() }, write };
        ClientRequest::Data { time_left: TimeLeft { ttl_ms: REQUEST_TTL_MS, sent_us: 0 }, request }
    }

    /// The edit that a request carries, if it carries one.
    pub fn of(request: &ClientRequest) -> Option<(KeyspaceId, Self)> {
        let ClientRequest::Data { request: DataRequest::Put { terms, write }, .. } = request else {
            return None;
        };
        let Content::Value(value) = &write.content else { return None };
        let mut reader = Reader::new(value.clone());
        let edit = <(KeyspaceId, Self) as Field>::read(&mut reader, "keyspace edit").ok()?;
        (terms.quorum == Command::QUORUM && terms.key.is_empty() && reader.finish().is_ok()).then_some(edit)
    }
}
