//! Checks the B-tree pages of Redis collections in each owner's copy: none may be missing or left behind.

use crate::run::value_on;
use crate::world::World;
use bytes::Bytes;
use gtstore_protocol::version::Content;
use gtstore_values::pages::{Page, PageName, Pages, reachable};
use gtstore_values::register::Register;
use std::collections::BTreeMap;

/// The pages in one copy of a shard.
struct Stored(BTreeMap<Bytes, Bytes>);

impl Pages for Stored {
    fn get(&self, key: &[u8]) -> Page {
        self.0.get(key).cloned().map_or(Page::Missing, Page::Here)
    }

    fn new_id(&self) -> u64 {
        0
    }

    fn page_bytes(&self) -> usize {
        0
    }
}

/// Describes the first copy that lacks a page or has one that no key needs; `None` if all are right.
pub(super) fn fault(world: &World) -> Option<String> {
    let table = world.table()?;
    for (proc, node) in world.nodes() {
        let shards = node.engine().places(Default::default());
        for shard in shards.filter(|&shard| shard.0.is_strong() && world.owns(proc, table, shard)) {
            let (mut pages, mut values) = (Stored(BTreeMap::new()), Vec::new());
            for (key, outline) in node.engine().walk(shard, None) {
                let register = outline.winner().and_then(|sibling| {
                    let disk = &world.procs[proc.0].disk;
                    let bytes = value_on(disk, sibling.content.location?, shard, &key, sibling.dot)?;
                    Register::open(&sibling.with(Content::Value(bytes))).ok()
                });
                match register.and_then(|register| Some((register.kind, register.value?))) {
                    Some((_, page)) if PageName::of(&key).is_some() => drop(pages.0.insert(key, page)),
                    value => values.extend(value.map(|value| (key, value))),
                }
            }
            for (key, (kind, value)) in values {
                let Some(needed) = reachable(&key, kind, &value, &pages) else {
                    return Some(format!("node{}: {key:?} of {shard:?} lacks a page", proc.0));
                };
                pages.0.retain(|page, _| !needed.contains(page));
            }
            if let Some(page) = pages.0.keys().next() {
                return Some(format!("node{}: the page {page:?} of {shard:?} is left behind", proc.0));
            }
        }
    }
    None
}
