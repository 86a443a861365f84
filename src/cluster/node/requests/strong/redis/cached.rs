//! What this node's copy of a keyspace has in memory, for deciding which blocked commands to wake.
//!
//! It waits for no disk and no term, so it may be out of date. It must never answer a client.

use crate::env::Env;
use bytes::Bytes;
use gtstore_engine::HashedKey;
use gtstore_protocol::types::KeyspaceId;
use gtstore_values::pages::{Page, Pages};
use gtstore_values::register::Register;
use std::cell::RefCell;

pub struct Cached<'a> {
    pub keyspace: KeyspaceId,
    pub env: RefCell<&'a mut Env>,
}

/// What is known of a register.
pub enum Lookup {
    Here(Register),
    /// The register is on the disk, or cannot be read.
    Unread,
    Absent,
}

impl Cached<'_> {
    pub fn look_up(&self, key: &[u8]) -> Lookup {
        let env = &mut **self.env.borrow_mut();
        let Some(sector) = env.table().map(|table| table.sector_of(key)) else { return Lookup::Absent };
        let engine = &mut env.replica.engine;
        let outline = engine.find(HashedKey::new((self.keyspace, sector), key)).outline;
        let Some(sibling) = outline.as_ref().and_then(|outline| outline.siblings().first()) else {
            return Lookup::Absent;
        };
        let bytes = engine.cached(sibling).map(Bytes::copy_from_slice);
        let register = bytes.and_then(|bytes| Register::unseal(bytes, sibling.stamp, sibling.expiry).ok());
        register.map_or(Lookup::Unread, Lookup::Here)
    }
}

impl Pages for Cached<'_> {
    fn get(&self, key: &[u8]) -> Page {
        match self.look_up(key) {
            Lookup::Here(register) => register.value.map_or(Page::Missing, Page::Here),
            Lookup::Unread => Page::Later,
            Lookup::Absent => Page::Missing,
        }
    }

    /// Nothing is written through this source, so no collection is made.
    fn new_id(&self) -> u64 {
        0
    }

    fn page_bytes(&self) -> usize {
        self.env.borrow().base.options.page_bytes
    }
}
