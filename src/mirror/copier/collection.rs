//! Copies a collection page by page. Readers of the copy see the whole old collection until the new one replaces it.
//!
//! | What the mirror has read | How it is sent |
//! |---|---|
//! | the pages that have changed since the last time | as a patch, with the head |
//! | all pages of a small collection | with the head |
//! | all pages of a large one | into a draft, which keeps those that the copy has; then the head names the draft |

use super::gathered::{Gathered, weigh};
use super::strong::Store;
use super::{Change, Copier, Mode, State, older};
use crate::clusters::{Notice, Side};
use crate::ends::{Ends, Read, reply_in};
use crate::limits::{ATTEMPTS_MAX, OLDER_READ_BYTES_MAX, ROUND_BYTES_MAX, ROUND_CALLS_MAX, WRITE_ROUNDS_MAX};
use crate::link::Round;
use crate::{Error, mismatch};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::text::quoted;
use gtstore_protocol::types::Key;
use gtstore_values::mirror::{
    Base, Cursor, NAMED_PAGES_MAX, NumberedPage, Order, PageDigest, Reading, Reply,
};
use std::collections::{BTreeSet, VecDeque};

/// A collection as the mirror has last stored it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Copied {
    /// The position in the source's journal of changed pages up to which the collection has been copied.
    pub(super) cursor: Cursor,
    /// The version that the key has in the copy.
    pub(super) version: u64,
}

/// The parameters of one read of a collection at the source.
pub(super) struct Wish {
    pub(super) key: Key,
    pub(super) since: Option<Cursor>,
    pub(super) wanted: Vec<u64>,
    pub(super) bytes: usize,
}

/// The pages of a large collection that have been uploaded to the target, and that no reader sees yet.
struct Draft {
    id: u64,
    /// The copy already has pages of this key, so digests are sent first to find the pages that need not be sent.
    may_keep: bool,
    has_new_pages: bool,
}

/// Why an attempt at a collection has ended without a value to store.
enum Setback {
    /// The collection must be read again from the start. The reading, if there is one, is the first of that new
    /// attempt.
    Again(Option<Reading>),
    /// The collection does not fit one atomic write, and the target is of an older release that cannot take it in
    /// parts.
    TooLarge,
}

impl Copier {
    pub(super) fn copy_collections(
        &mut self,
        ends: &mut Ends<'_>,
        changes: Vec<Change>,
        mode: Mode,
    ) -> Result<(), Error> {
        let first_read = ends.settings.sizes.first_read;
        let weigh = |change: &Change| {
            if matches!(change.state, State::LongString) { ROUND_BYTES_MAX } else { first_read }
        };
        let (mut queue, mut stores) = (VecDeque::from(changes), Vec::new());
        while !queue.is_empty() {
            let wish = |change: Change| {
                let since = self.copied.get(&change.key).map(|copied| copied.cursor);
                Wish { bytes: weigh(&change), key: change.key, since, wanted: Vec::new() }
            };
            let round = Round::take(&mut queue, ROUND_CALLS_MAX, ROUND_BYTES_MAX, weigh);
            let wishes: Vec<Wish> = round.items.into_iter().map(wish).collect();
            let (readings, mut bytes) =
                (read_all(ends, &wishes)?, stores.iter().map(Store::bytes).sum::<usize>());
            for (Wish { key, .. }, reading) in wishes.into_iter().zip(readings) {
                let Some(store) = self.prepare(ends, key, Some(reading), mode)? else { continue };
                bytes += store.bytes();
                // The target discards uploaded pages that stay unused, so the key that makes them visible is stored at
                // once.
                let is_due = matches!(store.base, Base::Draft(_)) || bytes >= ROUND_BYTES_MAX;
                stores.push(store);
                if is_due {
                    self.store_or_redo(ends, std::mem::take(&mut stores))?;
                    bytes = 0;
                }
            }
        }
        self.store_or_redo(ends, stores)
    }

    /// Stores values. If the pages that a collection builds on have changed at the target, it is compared with its
    /// copy, and stored again.
    fn store_or_redo(&mut self, ends: &mut Ends<'_>, stores: Vec<Store>) -> Result<(), Error> {
        let lasting = stores.iter().filter(|it| it.stored.as_ref().is_some_and(|it| it.expiry_ms.is_none()));
        let patched: BTreeSet<Key> =
            lasting.filter(|it| matches!(it.base, Base::Version(_))).map(|it| it.key.clone()).collect();
        let doubts = ends.lease.doubts;
        let outdated = self.store_all(ends, stores)?;
        // If an update of single pages has failed, another client has probably written the key, unless the key has a
        // TTL and may have expired, or an unanswered attempt of this mirror may have been applied.
        let foreign: Vec<Key> = outdated
            .iter()
            .filter(|&key| patched.contains(key) && doubts == ends.lease.doubts)
            .cloned()
            .collect();
        for key in outdated {
            let store = self.prepare(ends, key, None, Mode::Again)?;
            let outdated = self.store_all(ends, store.into_iter().collect())?;
            self.debts.extend(outdated);
        }
        if !foreign.is_empty() {
            ends.clusters.tell(Notice::Repaired(foreign));
        }
        Ok(())
    }

    /// Reads a collection, and uploads in advance the pages that do not fit into one atomic write with its key. Returns
    /// `None` if the collection cannot be copied now. Its key is then added to `debts`, to be retried later.
    fn prepare(
        &mut self,
        ends: &mut Ends<'_>,
        key: Key,
        mut first: Option<Reading>,
        mode: Mode,
    ) -> Result<Option<Store>, Error> {
        let mut why = match ends.source.keyspace.is_current {
            true => "is replaced, or changes its leader, before it can be copied",
            false => "changes before it can be read; the source must be at level 11 for that",
        };
        for _ in 0..ATTEMPTS_MAX {
            let reading = match first.take() {
                Some(reading) => reading,
                None => read(
                    ends,
                    Wish {
                        key: key.clone(),
                        since: None,
                        wanted: Vec::new(),
                        bytes: ends.settings.sizes.step,
                    },
                )?,
            };
            let version = self.copied.get(&key).map_or(0, |copied| copied.version);
            match gather(ends, Gathered::new(key.clone(), reading), version, mode)? {
                Ok(store) => return Ok(Some(store)),
                Err(Setback::Again(reading)) => first = reading,
                Err(Setback::TooLarge) => {
                    why = "is too large to be replaced in one step; the target must be at level 11 for that";
                    break;
                }
            }
        }
        ends.clusters
            .tell(Notice::Waits(format!("the copy is not complete: the collection {} {why}", quoted(&key))));
        self.copied.remove(&key);
        self.debts.insert(key);
        Ok(None)
    }
}

/// Keeps reading until all pages belong to one state of the collection. If the result has only the changed pages, it
/// applies to `version` of the key in the copy.
fn gather(
    ends: &mut Ends<'_>,
    mut gathered: Gathered,
    version: u64,
    mode: Mode,
) -> Result<Result<Store, Setback>, Error> {
    let (sizes, has_drafts, mut draft) = (ends.settings.sizes, ends.target.keyspace.is_current, None);
    let atomic_max = match has_drafts {
        true => sizes.atomic.min(WRITE_ROUNDS_MAX * ends.target.link.round_bytes()),
        false => sizes.atomic,
    };
    let held_max =
        if ends.source.keyspace.is_current || !has_drafts { atomic_max } else { OLDER_READ_BYTES_MAX };
    loop {
        gathered.is_current |= ends.settings.planted.is(Mutant::StoreBeforeCurrent);
        let whole_max = match mode {
            _ if gathered.is_patch() || !has_drafts => atomic_max,
            Mode::First => atomic_max,
            Mode::Changed | Mode::Again => sizes.uncompared.min(atomic_max),
            Mode::Suspect => 0,
        };
        let is_complete = gathered.is_complete();
        if gathered.weight > if is_complete { whole_max } else { held_max }
            || (is_complete && draft.is_some())
        {
            match (has_drafts, gathered.is_patch()) {
                (false, _) => return Ok(Err(Setback::TooLarge)),
                (true, true) => return Ok(Err(Setback::Again(None))),
                (true, false) if send_to_draft(ends, &mut gathered, &mut draft)? => {}
                (true, false) => return Ok(Err(Setback::Again(None))),
            }
        }
        if is_complete {
            return Ok(Ok(finish(gathered, draft, version)));
        }
        let wish = Wish {
            key: gathered.key.clone(),
            since: gathered.cursor,
            wanted: gathered.wanted(),
            bytes: sizes.step,
        };
        match read(ends, wish)? {
            reading if reading.goes_on => gathered.add(reading),
            reading => return Ok(Err(Setback::Again(Some(reading)))),
        }
    }
}

fn finish(mut gathered: Gathered, draft: Option<Draft>, version: u64) -> Store {
    let mut pages = gathered.take_pages();
    let base = match &draft {
        Some(draft) => Base::Draft(draft.id),
        None if gathered.is_patch() => Base::Version(version),
        None => Base::Nothing,
    };
    pages.retain(|page| page.bytes.is_some() || base != Base::Nothing);
    let has_new_pages = draft.map_or(!pages.is_empty(), |draft| draft.has_new_pages);
    Store { key: gathered.key, stored: gathered.stored, base, pages, cursor: gathered.cursor, has_new_pages }
}

/// Uploads the pages that have been read to a hidden area at the target (the draft), which is created if need be.
/// Returns false if the target has discarded the draft.
fn send_to_draft(
    ends: &mut Ends<'_>,
    gathered: &mut Gathered,
    draft: &mut Option<Draft>,
) -> Result<bool, Error> {
    let key = gathered.key.clone();
    let draft = match draft {
        Some(draft) => draft,
        None => match ends.order_all(vec![ends.target.writing(key.clone(), &Order::Begin)])?.pop() {
            Some(Reply::Begun { draft: id, has_pages }) => {
                draft.insert(Draft { id, may_keep: has_pages, has_new_pages: false })
            }
            _ => return Err(mismatch()),
        },
    };
    let mut pages = gathered.take_pages();
    if draft.may_keep {
        let keep = |pages: Vec<NumberedPage>| {
            let digests =
                pages.iter().filter_map(|page| Some(PageDigest::of(page.number, page.bytes.as_ref()?)));
            Order::Keep { draft: draft.id, pages: digests.collect() }
        };
        let Some(lacking) = order_in_parts(ends, &key, pages.clone(), ends.settings.sizes.step, keep)? else {
            return Ok(false);
        };
        pages.retain(|page| page.bytes.is_none() || lacking.contains(&page.number));
    }
    draft.has_new_pages |= !pages.is_empty();
    let part_bytes = ends.settings.sizes.step.min(ends.target.link.round_bytes());
    Ok(order_in_parts(ends, &key, pages, part_bytes, |pages| Order::Fill { draft: draft.id, pages })?
        .is_some())
}

/// Splits `pages` into parts of at most `part_bytes`, and sends one request for each part. Returns the numbers of the
/// pages that the target still lacks, or `None` if it has discarded the upload.
fn order_in_parts(
    ends: &mut Ends<'_>,
    key: &Key,
    pages: Vec<NumberedPage>,
    part_bytes: usize,
    order: impl Fn(Vec<NumberedPage>) -> Order,
) -> Result<Option<BTreeSet<u64>>, Error> {
    let (mut queue, mut writes) = (VecDeque::from(pages), Vec::new());
    while !queue.is_empty() {
        let part =
            Round::take(&mut queue, NAMED_PAGES_MAX, part_bytes, |page| weigh(key, page.bytes.as_ref()));
        writes.push(ends.target.writing(key.clone(), &order(part.items)));
    }
    let mut lacking = BTreeSet::new();
    for reply in ends.order_all(writes)? {
        match reply {
            Reply::Lacks(numbers) => lacking.extend(numbers),
            Reply::Outdated => return Ok(None),
            _ => return Err(mismatch()),
        }
    }
    Ok(Some(lacking))
}

fn read(ends: &mut Ends<'_>, wish: Wish) -> Result<Reading, Error> {
    read_all(ends, &[wish])?.pop().ok_or_else(mismatch)
}

fn read_all(ends: &mut Ends<'_>, wishes: &[Wish]) -> Result<Vec<Reading>, Error> {
    if !ends.source.keyspace.is_current {
        return older::read_all(ends, wishes);
    }
    let read = |Wish { key, since, wanted, bytes }: &Wish| {
        let order = Order::Read { since: *since, wanted: wanted.clone(), bytes: *bytes as u32 };
        Read { call: ends.source.asking(key, &order), bytes: *bytes }
    };
    let outcomes = ends.read_all(Side::Source, wishes.iter().map(read).collect())?;
    let reading = |(wish, outcome): (&Wish, _)| match reply_in(Side::Source, &wish.key, outcome)? {
        Reply::Read(reading) => Ok(reading),
        _ => Err(mismatch()),
    };
    wishes.iter().zip(outcomes).map(reading).collect()
}
