//! What a leader keeps in memory for mirrors (`docs/design/mirror.md`). At a source it keeps a journal of the pages
//! that have changed. At a target it keeps the drafts: collections that a mirror is still filling, and that the sweep
//! must spare.
//!
//! Both hold only in the term in which they were begun, since another leader may write between two terms. Forgetting
//! either is always safe: the mirror then begins that collection again.

use super::paging::SharedSource;
use crate::limits::{MIRROR_CHANGES_MAX, MIRROR_DRAFTS_MAX, MIRROR_FOLLOWED_MAX, MIRROR_IDLE_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Instant, Key, Shard, Term};
use gtstore_values::mirror::{Cursor, Memory, PageChange};
use gtstore_values::pages::{PageName, Pages};
use std::collections::BTreeMap;

/// A collection's shard and id.
type Name = (Shard, u64);

/// The latest change of each page, for the collections that mirrors follow.
#[derive(Debug, Default)]
pub struct MirrorJournal {
    followed: BTreeMap<Name, Followed>,
    /// The collection of each change that is kept, by the change's number. The oldest change is dropped first.
    by_change: BTreeMap<u64, Name>,
    /// The collections, by the number of their latest read.
    by_read: BTreeMap<u64, Name>,
    /// The last number that was given to a change or a read.
    counter: u64,
}

#[derive(Debug, Default)]
struct Followed {
    term: Term,
    /// The journal is complete only for changes with a higher number than this. Earlier ones may be missing.
    floor: u64,
    /// The number of the mirror's latest read of the collection.
    read: u64,
    /// When the collection first changed after the mirror's latest read.
    changed_at: Option<Instant>,
    /// The page of each change, by their numbers. `changes` is the reverse map.
    pages: BTreeMap<u64, u64>,
    changes: BTreeMap<u64, u64>,
}

/// The collections that mirrors are still filling, by their keys.
#[derive(Debug, Default)]
pub struct MirrorDrafts(BTreeMap<(Shard, Key), MirrorDraft>);

#[derive(Debug)]
struct MirrorDraft {
    id: u64,
    term: Term,
    used_at: Instant,
}

impl MirrorJournal {
    /// Notes a change to a page that is about to be proposed, if a mirror follows its collection.
    #[inline]
    pub fn note(&mut self, shard: Shard, page: &[u8], now: Instant) {
        if !self.followed.is_empty()
            && let Some((name, number)) = PageName::of(page).zip(PageName::number_of(page))
        {
            self.note_change((shard, name.id), number, now);
        }
    }

    fn note_change(&mut self, name: Name, number: u64, now: Instant) {
        let Some(followed) = self.followed.get_mut(&name) else { return };
        if now >= followed.changed_at.get_or_insert(now).after_ms(MIRROR_IDLE_MS) {
            return self.forget(name);
        }
        self.counter += 1;
        if let Some(earlier) = followed.changes.insert(number, self.counter) {
            followed.pages.remove(&earlier);
            self.by_change.remove(&earlier);
        }
        followed.pages.insert(self.counter, number);
        self.by_change.insert(self.counter, name);
        if self.by_change.len() > MIRROR_CHANGES_MAX
            && let Some((oldest, name)) = self.by_change.pop_first()
            && let Some(followed) = self.followed.get_mut(&name)
        {
            followed.floor = oldest;
            followed.pages.remove(&oldest).inspect(|number| _ = followed.changes.remove(number));
        }
    }

    /// Begins to follow a collection, unless it is followed in this term already. Returns the latest number.
    fn follow(&mut self, name: Name, term: Term) -> u64 {
        if self.followed.get(&name).is_none_or(|followed| followed.term != term) {
            self.forget(name);
            if let Some((_, &oldest)) = self.by_read.first_key_value()
                && self.followed.len() >= MIRROR_FOLLOWED_MAX
            {
                self.forget(oldest);
            }
            self.followed.insert(name, Followed { term, floor: self.counter + 1, ..Followed::default() });
        }
        self.note_read(name);
        self.counter
    }

    fn changes(&mut self, name: Name, since: Cursor, count: usize) -> Option<Vec<PageChange>> {
        let followed =
            self.followed.get(&name).filter(|it| it.term == since.term && it.floor <= since.change)?;
        let later = followed.pages.range(since.change.saturating_add(1)..).take(count);
        let changes = later.map(|(&change, &number)| PageChange { change, number }).collect();
        self.note_read(name);
        Some(changes)
    }

    fn note_read(&mut self, name: Name) {
        let Some(followed) = self.followed.get_mut(&name) else { return };
        self.counter += 1;
        self.by_read.remove(&std::mem::replace(&mut followed.read, self.counter));
        self.by_read.insert(self.counter, name);
        followed.changed_at = None;
    }

    fn forget(&mut self, name: Name) {
        let Some(followed) = self.followed.remove(&name) else { return };
        self.by_read.remove(&followed.read);
        followed.pages.keys().for_each(|change| _ = self.by_change.remove(change));
    }
}

impl MirrorDrafts {
    /// Whether the pages with this id belong to a collection that a mirror is still filling for the key.
    pub fn has(&self, shard: Shard, key: &Key, id: u64, now: Instant) -> bool {
        self.0.get(&(shard, key.clone())).is_some_and(|draft| draft.id == id && !draft.has_lapsed(now))
    }

    fn begin(&mut self, shard: Shard, key: &[u8], draft: MirrorDraft) {
        self.0.insert((shard, Key::copy_from_slice(key)), draft);
        if self.0.len() > MIRROR_DRAFTS_MAX {
            let oldest = self.0.iter().min_by_key(|(_, draft)| draft.used_at).map(|(name, _)| name.clone());
            oldest.inspect(|name| _ = self.0.remove(name));
        }
    }
}

impl MirrorDraft {
    fn has_lapsed(&self, now: Instant) -> bool {
        now >= self.used_at.after_ms(MIRROR_IDLE_MS)
    }
}

impl Memory for SharedSource<'_> {
    fn follow(&self, key: &[u8], id: u64) -> Option<Cursor> {
        let source = &mut *self.0.borrow_mut();
        let (shard, term) = source.standing(key)?;
        Some(Cursor { id, term, change: source.leader.journal.follow((shard, id), term) })
    }

    fn changes(&self, key: &[u8], since: Cursor, count: usize) -> Option<Vec<PageChange>> {
        let source = &mut *self.0.borrow_mut();
        let (shard, term) = source.standing(key)?;
        if term != since.term && !source.env.is_planted(Mutant::JournalAcrossTerms) {
            return None;
        }
        source.leader.journal.changes((shard, since.id), since, count)
    }

    fn begin_draft(&self, key: &[u8]) -> Option<u64> {
        let id = self.new_id();
        let source = &mut *self.0.borrow_mut();
        let (shard, term) = source.standing(key)?;
        source.leader.mirror_drafts.begin(shard, key, MirrorDraft { id, term, used_at: source.env.now() });
        Some(id)
    }

    fn use_draft(&self, key: &[u8], id: u64) -> bool {
        let source = &mut *self.0.borrow_mut();
        let (now, Some((shard, term))) = (source.env.now(), source.standing(key)) else { return false };
        let draft = source.leader.mirror_drafts.0.get_mut(&(shard, Key::copy_from_slice(key)));
        let draft = draft.filter(|draft| draft.id == id && draft.term == term && !draft.has_lapsed(now));
        draft.map(|draft| draft.used_at = now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERM: Term = Term(1);

    fn changed(journal: &mut MirrorJournal, id: u64, change: u64) -> Option<Vec<u64>> {
        let changes =
            journal.changes((Shard::default(), id), Cursor { id, term: TERM, change }, usize::MAX)?;
        Some(changes.iter().map(|change| change.number).collect())
    }

    #[test]
    fn a_page_is_named_once_in_the_order_of_its_latest_change() {
        let (mut journal, name) = (MirrorJournal::default(), (Shard::default(), 7));
        let start = journal.follow(name, TERM);
        [3, 4, 3].into_iter().for_each(|number| journal.note_change(name, number, Instant(0)));
        let middle = journal.follow(name, TERM);
        journal.note_change(name, 5, Instant(0));
        assert_eq!(changed(&mut journal, 7, start), Some(vec![4, 3, 5]));
        assert_eq!(changed(&mut journal, 7, middle), Some(vec![5]));
    }

    #[test]
    fn a_full_journal_fails_only_the_cursors_that_need_what_it_has_dropped() {
        let (mut journal, [idle, busy]) = (MirrorJournal::default(), [1, 2].map(|id| (Shard::default(), id)));
        let (before, start) = (journal.follow(idle, TERM), journal.follow(busy, TERM));
        journal.note_change(idle, 0, Instant(0));
        let after = journal.follow(idle, TERM);
        (0..MIRROR_CHANGES_MAX as u64).for_each(|number| journal.note_change(busy, number, Instant(0)));
        assert_eq!(changed(&mut journal, 1, before), None);
        assert_eq!(changed(&mut journal, 1, after), Some(vec![]));
        assert_eq!(changed(&mut journal, 2, start).map(|pages| pages.len()), Some(MIRROR_CHANGES_MAX));
    }

    #[test]
    fn a_cursor_from_before_a_collection_was_forgotten_stays_invalid() {
        let (mut journal, name) = (MirrorJournal::default(), (Shard::default(), 7));
        let start = journal.follow(name, TERM);
        journal.note_change(name, 1, Instant(0));
        journal.note_change(name, 2, Instant(0).after_ms(MIRROR_IDLE_MS));
        assert!(journal.followed.is_empty() && journal.by_change.is_empty() && journal.by_read.is_empty());
        journal.follow(name, TERM);
        assert_eq!(changed(&mut journal, 7, start + 1), None);
    }
}
