//! Pages of this node's own keys, which clients merge into a listing. It asks no other node.

use super::Node;
use crate::limits::{DUMP_BYTES_MAX, DUMP_KEY_BUFFER_BYTES, DUMP_LOOKED_MAX};
use bytes::BytesMut;
use gtstore_engine::{Kind, Met, Outline, Search};
use gtstore_protocol::client::listing::Page;
use gtstore_protocol::limits::DUMP_ENTRIES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::tag_of;
use gtstore_protocol::types::{Key, SectorId, Shard, WallMs};
use gtstore_protocol::wire::client::{ClientReply, DumpEntry, Rejection, cursor};
use gtstore_protocol::wire::peer::{Entry, Envelope};
use gtstore_values::register;

impl Node {
    /// One page of a keyspace's local keys with a prefix, by sector and then in index order.
    pub(super) fn dump(
        &mut self,
        keyspace: &str,
        prefix: &[u8],
        after: Option<(SectorId, Key)>,
    ) -> ClientReply {
        let Some((id, _)) = self.table().and_then(|table| table.keyspace(keyspace)) else {
            return ClientReply::Error(format!(
                "there is no keyspace {keyspace:?}; see `gtstore keyspace list`"
            ));
        };
        if self.env.base.doubts_name_of(id) {
            return ClientReply::Error("this node has only just started; try again".to_owned());
        }
        if self.env.refuses_any(id) {
            return ClientReply::Error(format!(
                "keyspace {keyspace:?} cannot be listed: {}",
                Rejection::MajorityLost
            ));
        }
        let (from, from_tag, from_key) = after.map(cursor::position).unwrap_or_default();
        let (mut entries, mut next) = self.stored_page((id, from), (from_tag, &from_key), prefix);
        let unmerged = self.env.replica.frames.unmerged(id).filter(|entry| {
            let at = position_of(entry.sector, entry.key);
            let is_on_page = (from, from_tag, &from_key[..]) < at
                && next.as_ref().is_none_or(|(sector, key)| at <= position_of(*sector, key));
            is_on_page && entry.key.starts_with(prefix) && !register::is_reserved(entry.key)
        });
        let unmerged = unmerged.filter(|_| !self.env.is_planted(Mutant::ListWithoutFrames));
        let listed = entries.len();
        entries.splice(0..0, unmerged.filter_map(held_entry));
        if entries.len() > listed {
            entries.sort_by(|a, b| position_of(a.sector, &a.key).cmp(&position_of(b.sector, &b.key)));
            entries.dedup_by(|later, first| later.key == first.key);
            // The entries from unapplied proposals may have made the page too long. Cut it back, and continue the next
            // page at the cut.
            if let Some(last) =
                entries.get(listed.max(DUMP_ENTRIES_MAX / 8) - 1).filter(|_| entries.len() > listed)
            {
                next = Some((last.sector, last.key.clone()));
                entries.truncate(listed.max(DUMP_ENTRIES_MAX / 8));
            }
        }
        ClientReply::Dump { entries, next }
    }

    /// The engine's keys with a prefix, from the shard `first` on. In that shard they follow a tag and a key. The work
    /// is bounded, so that a rare prefix does not hold up other requests.
    fn stored_page(&mut self, first: Shard, after: (u32, &[u8]), prefix: &[u8]) -> Page {
        let id = first.0;
        let wall = match id.is_strong() {
            true => self.env.cluster_time().map_or(WallMs::DELETED, |time| time.earliest),
            false => self.env.base.now.wall,
        };
        let (mut entries, mut looked, mut bytes) = (Vec::new(), 0, 0);
        // The keys share buffers: in a large heap, many small allocations lie far apart and miss the cache.
        let mut keys = BytesMut::with_capacity(DUMP_KEY_BUFFER_BYTES);
        let mut search = Search::new(prefix, DUMP_ENTRIES_MAX);
        for sector in
            self.table().map(|table| table.sector_ids()).into_iter().flatten().skip(first.1.0.into())
        {
            let shard = (id, sector);
            let after = if shard == first { after } else { (0, &b""[..]) };
            self.env.replica.engine.prepare_search(shard, &mut search, after.0 > 0);
            for Met { key, outline, .. } in self.engine().matching(shard, after, &mut search) {
                let is_listed = !(id.is_strong() && register::is_reserved(key));
                if let Some(outline) = outline.as_ref().filter(|_| is_listed) {
                    keys.extend_from_slice(key);
                    let entry = dump_entry(shard, keys.split().freeze(), outline, wall);
                    bytes += key.len() + entry.siblings.len() * 28;
                    entries.push(entry);
                }
                looked += 1;
                let is_full =
                    looked >= DUMP_LOOKED_MAX || entries.len() >= DUMP_ENTRIES_MAX || bytes > DUMP_BYTES_MAX;
                if is_full || outline.is_none() {
                    return (entries, Some((sector, Key::copy_from_slice(key))));
                }
            }
            // A cursor must advance, and the first shard's last key may be the cursor that this page began at.
            if search.is_spent()
                && shard != first
                && let Some(last) = self.engine().last_name(shard)
            {
                return (entries, Some((sector, Key::copy_from_slice(last))));
            }
        }
        (entries, None)
    }
}

fn position_of(sector: SectorId, key: &[u8]) -> (SectorId, u32, &[u8]) {
    (sector, tag_of(key), key)
}

/// The dump entry for a value in a held frame, which may have been acknowledged. A delete in a held frame hides
/// nothing, because it may never be chosen.
fn held_entry(Entry { sector, ballot, key, envelope }: Entry<'_>) -> Option<DumpEntry> {
    let Envelope { stamp, bytes, .. } = envelope.filter(|envelope| !envelope.is_tombstone())?;
    let length = Envelope::listed_bytes(stamp, bytes.len() as u32);
    Some(DumpEntry {
        sector,
        key: Key::copy_from_slice(key),
        siblings: vec![(ballot.dot(), stamp, Some(length))],
    })
}

fn dump_entry((keyspace, sector): Shard, key: Key, outline: &Outline, wall: WallMs) -> DumpEntry {
    let siblings = outline.siblings().iter().map(|sibling| {
        let length = match sibling.content.kind {
            // An expired value is shown as deleted.
            Kind::Value(_) if sibling.has_expired(wall) => None,
            Kind::Value(bytes) if keyspace.is_strong() => Some(Envelope::listed_bytes(sibling.stamp, bytes)),
            Kind::Value(bytes) => Some(bytes),
            Kind::Tombstone | Kind::Emptied => None,
        };
        (sibling.dot, sibling.stamp, length)
    });
    DumpEntry { sector, key, siblings: siblings.collect() }
}
