//! The items that this node has yet to send. They leave parcel by parcel, in the order of the announcements.

use crate::limits::ANNOUNCED_WAIT_MS;
use gtstore_protocol::types::{Instant, KeyspaceId};
use gtstore_protocol::wire::peer::{Announcement, Item, Point, Spot, Wish};
use std::collections::{BTreeMap, VecDeque};

/// An item, and the ticket of the operation that waits for it.
pub(super) type Entry = (Option<u64>, Item);

#[derive(Debug, Default)]
pub(super) struct Parcels {
    /// The items by their spots, and then by their numbers.
    items: BTreeMap<(Spot, u64), Entry>,
    last_number: u64,
    /// The parcels to send, each with the time at which it leaves even if its batch has not ended.
    announced: VecDeque<(Announcement, Instant)>,
    batches: BTreeMap<u64, Batch>,
    /// The key in `items` of the latest message that has come with no batch, and that some node may hear.
    last_heard: Option<(Spot, u64)>,
    /// The wishes to send, by their databases.
    unsent: BTreeMap<KeyspaceId, Unsent>,
    /// The wishes that are not granted yet, each with the time at which this node grants it itself.
    awaited: VecDeque<(Spot, Instant)>,
}

#[derive(Debug)]
pub(super) struct Unsent {
    pub(super) wish: Wish,
    /// Whether a script's messages are among the items. Their client does not wait for them.
    pub(super) is_urgent: bool,
}

/// A batch that has parcels in `announced`.
#[derive(Debug)]
struct Batch {
    parcels: usize,
    /// Whether all its items are there.
    has_ended: bool,
}

impl Parcels {
    /// Takes the announcement of a parcel of this node. Returns whether it is the first of a batch whose
    /// [end](Self::end) the Redis port must report.
    pub(super) fn open(&mut self, announcement: Announcement, until: Instant) -> bool {
        let Announcement { parcel, last, .. } = announcement;
        self.announced.push_back((announcement, until));
        self.awaited.retain(|(wished, _)| wished.batch != last.batch || *wished > last);
        let has_ended = last.lone_in().is_some() || last.batch == parcel;
        let batch = self.batches.entry(last.batch).or_insert(Batch { parcels: 0, has_ended });
        batch.parcels += 1;
        batch.parcels == 1 && !has_ended
    }

    pub(super) fn is_open(&self, spot: Spot) -> bool {
        self.batches.contains_key(&spot.batch)
    }

    pub(super) fn add(&mut self, spot: Spot, entry: Entry) {
        self.last_number += 1;
        self.items.insert((spot, self.last_number), entry);
    }

    /// Adds an item that is of no announced batch. Its database's leader is yet to be asked.
    pub(super) fn add_lone(&mut self, database: KeyspaceId, entry: Entry, is_change: bool, is_heard: bool) {
        let last = Spot::lone(database, self.last_number);
        let (is_urgent, is_message) = (entry.0.is_none(), matches!(entry.1, Item::Message(_)));
        self.add(last, entry);
        if is_heard && is_message {
            self.last_heard = Some((last, self.last_number));
        }
        let unsent = self
            .unsent
            .entry(database)
            .or_insert(Unsent { wish: Wish { last, has_change: false }, is_urgent });
        unsent.wish = Wish { last, has_change: unsent.wish.has_change || is_change };
        unsent.is_urgent |= is_urgent;
    }

    /// Whether a message that some node may hear waits for a wish.
    pub(super) fn has_heard(&self) -> bool {
        self.last_heard.is_some_and(|key| self.items.contains_key(&key))
    }

    pub(super) fn end(&mut self, batch: u64) {
        self.batches.entry(batch).and_modify(|batch| batch.has_ended = true);
    }

    pub(super) fn take_wish(&mut self, now: Instant) -> Option<(KeyspaceId, Unsent)> {
        let (database, unsent) = self.unsent.pop_first()?;
        self.awaited.push_back((unsent.wish.last, now.after_ms(ANNOUNCED_WAIT_MS)));
        Some((database, unsent))
    }

    /// Takes a wish that no leader has granted in time.
    pub(super) fn take_overdue(&mut self, now: Instant) -> Option<Spot> {
        self.awaited.pop_front_if(|(_, until)| *until <= now).map(|(last, _)| last)
    }

    /// Takes the next parcel with its id, if it is whole or has waited too long.
    pub(super) fn take_next(&mut self, now: Instant) -> Option<(u64, Vec<Entry>)> {
        let &(Announcement { parcel, mut last, .. }, until) = self.announced.front()?;
        let batch = self.batches.get_mut(&last.batch).filter(|batch| batch.has_ended || until <= now)?;
        batch.parcels -= 1;
        self.announced.pop_front();
        if batch.parcels == 0 {
            self.batches.remove(&last.batch);
            // A link may break between two announcements of a batch.
            last.point = if last.lone_in().is_some() { last.point } else { Point::END };
        } else if last.point == Point::END {
            // The batch has run again, and its replies are those of the later run.
            return Some((parcel, Vec::new()));
        }
        let first = Spot { point: Point::default(), ..last };
        let items = self.items.extract_if((first, 0)..=(last, u64::MAX), |_, _| true);
        Some((parcel, items.map(|(_, entry)| entry).collect()))
    }

    pub(super) fn is_idle(&self) -> bool {
        self.items.is_empty() && self.announced.is_empty()
    }
}
