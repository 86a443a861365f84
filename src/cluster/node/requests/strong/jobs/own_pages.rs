//! Reads the pages of a string from this node's copy alone, for a get that asks only one owner.
//!
//! A copy that has missed a frame may have pages of other ages than their head. The head's checksum reveals that.

use crate::limits::JOB_LOADS_MAX;
use gtstore_engine::{Engine, Fetched, Loaded, Wanted};
use gtstore_protocol::types::Shard;
use gtstore_values::pages::{Page, Pages};
use gtstore_values::register::Register;
use std::cell::RefCell;

/// The pages in this node's copy of a shard, for reading only.
pub struct OwnPages<'a> {
    engine: RefCell<&'a mut Engine>,
    shard: Shard,
    loaded: &'a Loaded,
    wanted: RefCell<Vec<Wanted>>,
}

impl<'a> OwnPages<'a> {
    pub fn new(engine: &'a mut Engine, shard: Shard, loaded: &'a Loaded) -> Self {
        Self { engine: RefCell::new(engine), shard, loaded, wanted: RefCell::default() }
    }

    /// The disk reads that have begun, and must be waited for.
    pub fn into_wanted(self) -> Vec<Wanted> {
        self.wanted.into_inner()
    }
}

impl Pages for OwnPages<'_> {
    fn get(&self, key: &[u8]) -> Page {
        let mut wanted = self.wanted.borrow_mut();
        if wanted.len() >= JOB_LOADS_MAX {
            return Page::Later;
        }
        match self.engine.borrow_mut().read(self.shard, key, |_| true, self.loaded) {
            Fetched::Whole(object) => {
                Register::of(&object).and_then(|page| page.value).map_or(Page::Missing, Page::Here)
            }
            Fetched::OnDisk(reads) => {
                wanted.extend(reads);
                Page::Later
            }
            Fetched::Absent | Fetched::Unreadable => Page::Missing,
        }
    }

    fn new_id(&self) -> u64 {
        0
    }

    fn page_bytes(&self) -> usize {
        0
    }
}
