//! Checks that every copy in a quiet cluster has the content that was written, and not just the right write id (dot).

use super::Run;
use crate::workload::{Asked, Told, key_bytes};
use bytes::Bytes;
use gtstore_engine::testing::SimDisk;
use gtstore_engine::{FileName, Kind, Location, Storage, Stretch, read_stretch, value_of};
use gtstore_protocol::types::{Dot, Key, KeyspaceId, SectorId};

impl Run {
    /// Compares what every node holds with what clients asked for.
    pub(super) fn compare_contents(&mut self) {
        let spaces = self.space_ids();
        let mut broken = Vec::new();
        for (proc, node) in self.world.nodes() {
            let disk = &self.world.procs[proc.0].disk;
            for place in node.engine().places(Default::default()) {
                let Some(space) = spaces.iter().position(|&id| id == place.0) else { continue };
                for (key, outline) in node.engine().walk(place, None) {
                    for sibling in outline.siblings() {
                        let value = |location| value_on(disk, location, place, &key, sibling.dot);
                        let held = match sibling.content.kind {
                            Kind::Tombstone => Some(Asked::Delete),
                            Kind::Value(_) => sibling.content.location.and_then(value).map(Asked::Put),
                            Kind::Emptied => None,
                        };
                        if let Some(held) = held
                            && !self.was_asked(space, &key, sibling.dot, &held)
                        {
                            let what = format!("node{} holds {held:?} of {key:?} as {}", proc.0, sibling.dot);
                            broken.push(format!("{what}, which nobody wrote so"));
                        }
                    }
                }
            }
        }
        self.broken.extend(broken);
    }

    /// Whether a client wrote this content, and under this dot if the dot was acknowledged.
    fn was_asked(&self, space: usize, key: &Key, dot: Dot, held: &Asked) -> bool {
        let ops = || self.history.iter().filter(|op| op.space == space && key_bytes(op.key) == *key);
        match ops().find(|op| op.told == Told::Stored(dot)) {
            Some(op) => op.asked == *held,
            // The write was retried, or its outcome is unknown.
            None => ops().any(|op| op.asked == *held),
        }
    }
}

/// Reads a write's value from its record on disk. Returns `None` if it is corrupt, which any read would detect.
pub(crate) fn value_on(
    disk: &SimDisk,
    location: Location,
    place: (KeyspaceId, SectorId),
    key: &Key,
    dot: Dot,
) -> Option<Bytes> {
    let mut disk = disk.clone();
    let starts = disk.list().unwrap_or_default().into_iter().filter_map(|file| match file {
        FileName::Segment(start) if start <= location.position => Some(start),
        _ => None,
    });
    let segment = starts.max().unwrap_or(0);
    let stretch =
        Stretch { id: Default::default(), segment, position: location.position, length: location.bytes };
    let bytes = read_stretch(&mut disk, &stretch).ok()?;
    value_of(&bytes, location, place, key, dot).ok()
}
