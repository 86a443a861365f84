//! The part of DBSIZE that asks the leaders for counts. The [listing](super::listing) reads the keys that they are not
//! sure of, and lists the sectors that they cannot count.

use super::ask::{Answer, Ask};
use super::errors::{UNEXPECTED, refusal};
use super::io::{Database, id_of};
use super::task::TaskContext;
use gtstore_protocol::ring::{Level, Reads};
use gtstore_protocol::types::{Key, SectorId};
use gtstore_protocol::wire::local::ListedKey;
use gtstore_protocol::wire::peer::Position;
use gtstore_values::reply::Reply;
use gtstore_values::runs::{Counted, address};
use std::collections::{BTreeMap, BTreeSet};

/// The sectors that are not counted yet.
#[derive(Debug)]
pub(super) struct Counting {
    /// The sectors that their leaders are to be asked for.
    unasked: Vec<SectorId>,
    /// The sectors whose keys must be listed.
    listed: BTreeSet<SectorId>,
}

impl Counting {
    /// `None` if the database has no leaders that can count. A script may write by the count, so it gets none that may
    /// come from a lease.
    pub(super) fn begin(database: &Database, is_for_script: bool, cx: &TaskContext<'_>) -> Option<Self> {
        let table = cx.local.table.filter(|table| table.level >= Level::TWELVE)?;
        let keyspace = cx.local.keyspace_of(database)?;
        let may_count = keyspace.is_strong() && !(is_for_script && table.reads_of(keyspace) == Reads::Leased);
        may_count.then(|| Self { unasked: table.sector_ids().collect(), listed: BTreeSet::new() })
    }

    /// The next requests, one for each group. There are none once all sectors are counted or must be listed.
    pub(super) fn asks(&mut self, database: &Database, cx: &TaskContext<'_>) -> Vec<Ask> {
        let mut groups: BTreeMap<SectorId, Vec<SectorId>> = BTreeMap::new();
        match cx.local.keyspace_of(database).map(|keyspace| cx.local.node.groups_of(keyspace)) {
            Some(group_of) => {
                for same in std::mem::take(&mut self.unasked).chunk_by(|&a, &b| group_of(a) == group_of(b)) {
                    groups.entry(group_of(same[0])).or_default().extend_from_slice(same);
                }
            }
            None => self.listed.extend(self.unasked.drain(..)),
        }
        // A count is a read, which keeps no receipt. So it can share its address with any batch.
        let ask = |(group, sectors): (SectorId, Vec<SectorId>)| {
            let key = address(group, cx.sectors(), id_of(cx.local.node), 0);
            Ask::reserved(database, &key, Counted::request(&sectors))
        };
        groups.into_iter().map(ask).collect()
    }

    /// Takes the leaders' answers. Returns the number of keys that exist, and the further keys that may.
    pub(super) fn take(&mut self, answers: Vec<Answer>) -> Result<(usize, Vec<Key>), Reply> {
        let (mut keys, mut unsure) = (0, Vec::new());
        for answer in answers {
            let counted = answer.decoded(Counted::decode).map_err(refusal)?.ok_or(UNEXPECTED)?;
            keys = usize::try_from(counted.keys).unwrap_or(usize::MAX).saturating_add(keys);
            unsure.extend(counted.unsure);
            self.unasked.extend(counted.later);
            self.listed.extend(counted.listed);
        }
        Ok((keys, unsure))
    }

    /// The first position at or after `from` that must be listed.
    pub(super) fn next_listed(&self, from: Position) -> Option<Position> {
        self.listed.range(from.sector..).next().map(|&sector| from.max(Position { sector, tag: 0 }))
    }

    /// Removes the keys that a leader has counted from a page.
    pub(super) fn drop_counted(&self, keys: &mut Vec<ListedKey>, cx: &TaskContext<'_>) {
        keys.retain(|it| cx.local.table.is_some_and(|table| self.listed.contains(&table.sector_of(&it.key))));
    }
}
