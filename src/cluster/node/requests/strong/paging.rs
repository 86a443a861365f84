//! Gives a job the pages of its collections (`docs/design/collections.md`), and puts its changes to them into a draft.
//!
//! Pages change only in a frame with their head. So a job that has the head may write them unread, and the frame need
//! not name those that were only read.

use super::cell::State;
use super::flight::Kind;
use super::ids::FlightId;
use super::job::Later;
use super::latest::{self, Miss, Reads};
use super::leader::Leader;
use crate::limits::JOB_LOADS_MAX;
use crate::node::env::Env;
use crate::register::{Register, Rules};
use crate::values::events::{Event, Journal};
use crate::values::pages::{Book, Page, Pages};
use bytes::Bytes;
use gtstore_engine::HashedKey;
use gtstore_protocol::types::{Key, KeyspaceId, Shard};
use std::cell::RefCell;
use twox_hash::XxHash3_64;

/// Pages that a job has changed, and that no other flight has.
#[derive(Debug, Default)]
pub(super) struct PageChanges {
    pages: Vec<(Shard, Key, Option<Bytes>)>,
    pub(super) bytes: usize,
    /// What it has done to its keys, for keyspace notifications.
    pub(super) events: Vec<(Key, Event)>,
}

/// The pages of a keyspace, as one job sees them.
pub(super) struct Source<'a> {
    pub(super) leader: &'a mut Leader,
    pub(super) reads: &'a mut Reads,
    keyspace: KeyspaceId,
    /// The job's heads may be those of a draft. Otherwise they are from the engine, and so must its pages be.
    sees_drafts: bool,
    rules: &'a Rules,
    pub(super) env: &'a mut Env,
    pub(super) later: Option<Later>,
    takeovers: usize,
}

impl PageChanges {
    pub(super) fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }
}

impl Leader {
    /// Runs something that may use pages. If one must be waited for, its result is dropped.
    #[inline]
    pub(super) fn with_pages<T>(
        &mut self,
        terms: (KeyspaceId, bool, &mut Reads),
        rules: &Rules,
        env: &mut Env,
        run: impl FnOnce(&Book<'_>) -> T,
    ) -> Result<(T, PageChanges), Later> {
        self.with_source(terms, rules, env, |book, _| run(book))
    }

    /// Like [`with_pages`](Self::with_pages), for something that gets further keys between its pages.
    #[inline]
    pub(super) fn with_source<T>(
        &mut self,
        (keyspace, sees_drafts, reads): (KeyspaceId, bool, &mut Reads),
        rules: &Rules,
        env: &mut Env,
        run: impl FnOnce(&Book<'_>, &RefCell<Source<'_>>) -> T,
    ) -> Result<(T, PageChanges), Later> {
        let notifies = env.base.classes.is_on();
        let source = RefCell::new(Source {
            leader: self,
            reads,
            keyspace,
            sees_drafts,
            rules,
            env,
            later: None,
            takeovers: 0,
        });
        let book = Book::new(&source).keeping_events(notifies);
        let (result, events) = (run(&book, &source), book.journal().map(Journal::take).unwrap_or_default());
        let (bytes, pages) = (book.written_bytes(), book.into_changes());
        let Source { reads, later, .. } = source.into_inner();
        match later {
            // Reads that have been begun are waited for in any case, or their values would be lost.
            Some(_) if !reads.wanted.is_empty() => Err(Later::Disk),
            Some(later) => Err(later),
            None => Ok((result, PageChanges { bytes, events, ..self.claim_pages(keyspace, pages, env)? })),
        }
    }

    /// Checks that these changes can join the draft of a held frame.
    pub(super) fn claim_pages(
        &self,
        keyspace: KeyspaceId,
        pages: impl IntoIterator<Item = (Key, Option<Bytes>)>,
        env: &Env,
    ) -> Result<PageChanges, Later> {
        let mut changes = PageChanges::default();
        for (key, page) in pages {
            let shard = (keyspace, env.table().ok_or(Later::Never)?.sector_of(&key));
            self.open_page(HashedKey::new(shard, &key), env)?;
            changes.pages.push((shard, key, page));
        }
        Ok(changes)
    }

    /// Puts changes into the draft that has their heads.
    pub(super) fn open_pages(&mut self, changes: PageChanges, flight: FlightId, rules: &Rules, env: &Env) {
        if !changes.events.is_empty() {
            self.flights[flight].events.extend(changes.events);
        }
        for (shard, key, page) in changes.pages {
            self.leads.of(shard, env).dead.orphans.note_page();
            let cell = self.cells.of(HashedKey::new(shard, &key), &key);
            self.open(cell, flight, Register::page(page, rules), true);
        }
    }

    /// A page's register, if that is in the draft of a held frame that takes further keys.
    fn open_page(&self, key: HashedKey<'_>, env: &Env) -> Result<Option<&Register>, Later> {
        match self.cells.find(key).map(|id| (id, &self.cells[id].state)) {
            Some((_, State::Idle)) | None => Ok(None),
            Some((_, State::Open(open)))
                if self.flights.find_draft(Kind::Hold, key.shard, env) == Some(open.flight) =>
            {
                Ok(Some(&open.register))
            }
            Some((id, _)) => Err(Later::Cell(id)),
        }
    }
}

impl Source<'_> {
    fn read(&mut self, key: &[u8]) -> Result<Option<Bytes>, Later> {
        let (leader, env) = (&mut *self.leader, &mut *self.env);
        let key = HashedKey::new((self.keyspace, env.table().ok_or(Later::Never)?.sector_of(key)), key);
        let term = leader.stand(key.shard, env)?;
        let is_unmerged =
            |id| matches!(leader.cells[id].state, State::Open(_) | State::Flying { is_held: true });
        if (self.sees_drafts || !leader.cells.find(key).is_some_and(is_unmerged))
            && let Some(open) = leader.open_page(key, env)?
        {
            return Ok(open.value.clone());
        }
        let reads = (&mut *self.reads, &mut { usize::MAX });
        match latest::read((key, term), |_| false, reads, &mut leader.copies, self.rules, env) {
            Ok(register) => Ok(register.value),
            Err(Miss::OnDisk) => Err(Later::Disk),
            // The job waits for the first of them.
            Err(_) if self.takeovers >= JOB_LOADS_MAX => Err(Later::Pause),
            Err(miss) => {
                self.takeovers += 1;
                Err(Later::Cell(leader.take_over((key, &Key::copy_from_slice(key.bytes)), (term, miss), env)))
            }
        }
    }
}

impl Pages for RefCell<Source<'_>> {
    fn get(&self, key: &[u8]) -> Page {
        let source = &mut *self.borrow_mut();
        match source.read(key) {
            Ok(page) => page.map_or(Page::Missing, Page::Here),
            Err(later) => {
                source.later.get_or_insert(later);
                Page::Later
            }
        }
    }

    fn new_id(&self) -> u64 {
        let Source { leader, env, .. } = &mut *self.borrow_mut();
        leader.collections_made += 1;
        let unique = [env.base.options.chance, env.base.now.wall.0.into(), leader.collections_made.into()];
        XxHash3_64::oneshot(unique.map(u128::to_le_bytes).as_flattened())
    }

    fn page_bytes(&self) -> usize {
        self.borrow().env.base.options.page_bytes
    }
}
