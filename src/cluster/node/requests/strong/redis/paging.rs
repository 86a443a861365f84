//! Gives a job the pages of its collections (`docs/design/collections.md`), and puts its changes to them into a draft.
//!
//! Pages change only in a frame with their head. So a job that has the head may write its pages without reading them,
//! and the frame need not name the pages that were only read.

use crate::env::Env;
use crate::limits::JOB_LOADS_MAX;
use crate::requests::strong::jobs::cell::State;
use crate::requests::strong::jobs::flight::{Kind, Notice};
use crate::requests::strong::jobs::ids::FlightId;
use crate::requests::strong::jobs::job::Later;
use crate::requests::strong::jobs::latest::{Miss, Reader, Reads};
use crate::requests::strong::jobs::leader::Leader;
use bytes::Bytes;
use gtstore_engine::HashedKey;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, KeyspaceId, Shard, Term};
use gtstore_protocol::wire::peer::Address;
use gtstore_values::events::{Journal, KeyEvent};
use gtstore_values::loans::parse_key;
use gtstore_values::mirror::Memory;
use gtstore_values::pages::{Page, PageCache, PageName, Pages};
use gtstore_values::register::{Register, Rules};
use gtstore_values::runs::KeyAccess;
use gtstore_values::step::StepLimits;
use std::cell::RefCell;
use std::ops::Bound::{Excluded, Unbounded};
use twox_hash::XxHash3_64;

/// The pages that a job has changed. None of them is in another proposal.
#[derive(Debug, Default)]
pub struct PageChanges {
    pages: Vec<ChangedPage>,
    pub bytes: usize,
    /// The internal key that keeps long replies for a retry. Like a page, it must change atomically with the job's key.
    replies: Option<Box<ReplyRegister>>,
    /// The keyspace notifications that the job's commands have raised.
    pub events: Vec<KeyEvent>,
}

#[derive(Debug)]
struct ChangedPage {
    shard: Shard,
    key: Key,
    /// The page's new content; `None` if it is deleted.
    page: Option<Bytes>,
}

#[derive(Debug)]
struct ReplyRegister {
    shard: Shard,
    key: Key,
    register: Register,
}

/// The pages of a keyspace, as one job sees them.
pub struct Source<'a> {
    pub leader: &'a mut Leader,
    pub reads: &'a mut Reads,
    keyspace: KeyspaceId,
    /// Whether the job's collections may come from an unsent proposal. If their keys come from the engine, their pages
    /// must too.
    sees_drafts: bool,
    rules: &'a Rules,
    pub env: &'a mut Env,
    pub later: Option<Later>,
    takeovers: usize,
}

impl PageChanges {
    /// The bytes of the changed pages and of the kept replies.
    pub fn bytes_with_replies(&self) -> usize {
        self.bytes + self.replies.as_ref().map_or(0, |replies| replies.register.bytes())
    }

    pub fn is_empty(&self) -> bool {
        self.pages.is_empty() && self.replies.is_none()
    }
}

impl Leader {
    /// Calls `run` with access to pages. If a page must be waited for, the result of `run` is dropped.
    #[inline]
    pub fn with_pages<T>(
        &mut self,
        keyspace: KeyspaceId,
        sees_drafts: bool,
        reads: &mut Reads,
        rules: &Rules,
        env: &mut Env,
        run: impl FnOnce(&PageCache<'_>) -> T,
    ) -> Result<(T, PageChanges), Later> {
        self.with_source(keyspace, sees_drafts, reads, rules, env, |page_cache, _| run(page_cache))
    }

    /// Like [`with_pages`](Self::with_pages), for commands that also fetch further keys while they run.
    #[inline]
    pub fn with_source<T>(
        &mut self,
        keyspace: KeyspaceId,
        sees_drafts: bool,
        reads: &mut Reads,
        rules: &Rules,
        env: &mut Env,
        run: impl FnOnce(&PageCache<'_>, &SharedSource<'_>) -> T,
    ) -> Result<(T, PageChanges), Later> {
        let notifies = env.base.classes.is_on();
        let source = SharedSource(RefCell::new(Source {
            leader: self,
            reads,
            keyspace,
            sees_drafts,
            rules,
            env,
            later: None,
            takeovers: 0,
        }));
        let page_cache = PageCache::new(&source).keeping_events(notifies);
        let (result, events) =
            (run(&page_cache, &source), page_cache.journal().map(Journal::take).unwrap_or_default());
        let (bytes, lookups, pages) =
            (page_cache.written_bytes(), page_cache.lookups(), page_cache.into_changes());
        let Source { reads, later, .. } = source.0.into_inner();
        match later {
            // Disk reads that have begun are waited for first, or their values would be lost.
            Some(_) if !reads.wanted.is_empty() => Err(Later::Disk),
            Some(later) => Err(later),
            None => {
                let changes = PageChanges { bytes, events, ..self.stage_pages(keyspace, pages, env)? };
                env.traffic.keys.lookups += lookups;
                Ok((result, changes))
            }
        }
    }

    /// Collects changes to pages. Fails if a page is busy, and so cannot join the next multi-key proposal.
    pub fn stage_pages(
        &self,
        keyspace: KeyspaceId,
        pages: impl IntoIterator<Item = (Key, Option<Bytes>)>,
        env: &Env,
    ) -> Result<PageChanges, Later> {
        let (mut changes, pages) = (PageChanges::default(), pages.into_iter());
        changes.pages.reserve(pages.size_hint().1.unwrap_or(0));
        for (key, page) in pages {
            let shard = (keyspace, env.table().ok_or(Later::Never)?.sector_of(&key));
            self.open_page(HashedKey::new(shard, &key), env)?;
            changes.pages.push(ChangedPage { shard, key, page });
        }
        Ok(changes)
    }

    /// Adds the internal key that keeps long replies for a retry to `changes`. Fails if that key is busy, and so cannot
    /// join the next multi-key proposal.
    pub fn stage_replies(
        &self,
        shard: Shard,
        key: Key,
        register: Register,
        changes: &mut PageChanges,
        env: &Env,
    ) -> Result<(), Later> {
        self.open_page(HashedKey::new(shard, &key), env)?;
        changes.replies = Some(Box::new(ReplyRegister { shard, key, register }));
        Ok(())
    }

    /// Adds changed pages to the unsent proposal that has their collections' keys.
    pub fn open_pages(&mut self, changes: PageChanges, flight: FlightId, rules: &Rules, env: &Env) {
        if !changes.events.is_empty() {
            self.flights[flight]
                .notices
                .extend(changes.events.into_iter().map(|it| Notice::Event(it.key, it.event)));
        }
        for ChangedPage { shard, key, page } in changes.pages {
            if !key.starts_with(Address::LOAN_PREFIX) {
                self.leads.of(shard, env).dead.orphans.note_page();
                self.journal.note(shard, &key, env.now());
            } else if page.is_some() {
                self.flights[flight].loans.insert(key.clone());
            }
            let cell = self.cells.of(HashedKey::new(shard, &key), &key);
            self.open(cell, flight, Register::page(page, rules), true);
        }
        if let Some(replies) = changes.replies {
            let cell = self.cells.of(HashedKey::new(replies.shard, &replies.key), &replies.key);
            self.open(cell, flight, replies.register, true);
        }
    }

    /// A page's new state, if it is in an unsent multi-key proposal that takes further keys. Fails if the page is in
    /// any other proposal, or is being recovered.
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
    /// A key's shard, and the term in which this node serves it.
    pub fn standing(&mut self, key: &[u8]) -> Option<(Shard, Term)> {
        let shard = (self.keyspace, self.env.table()?.sector_of(key));
        Some((shard, self.leader.stand(shard, self.env).ok()?))
    }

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
        let mut room = usize::MAX;
        let reader = Reader {
            reads: self.reads,
            room: &mut room,
            arena: &mut leader.arena,
            rules: self.rules,
            access: KeyAccess::Read,
        };
        match reader.read(key, term, |_| false, env) {
            Ok(register) => Ok(register.value),
            Err(Miss::OnDisk) => Err(Later::Disk),
            // The cap on pages that are being recovered from other owners is reached. The job waits for the first of
            // them.
            Err(_) if self.takeovers >= JOB_LOADS_MAX => Err(Later::Pause),
            Err(miss) => {
                self.takeovers += 1;
                Err(Later::Cell(leader.take_over(key, &Key::copy_from_slice(key.bytes), term, miss, env)))
            }
        }
    }
}

/// A [`Source`] that the commands of a job share. They read pages through `&self`, and a read may begin a page's
/// recovery from other owners.
pub struct SharedSource<'a>(pub RefCell<Source<'a>>);

impl Pages for SharedSource<'_> {
    fn get(&self, key: &[u8]) -> Page {
        let source = &mut *self.0.borrow_mut();
        match source.read(key) {
            Ok(page) => page.map_or(Page::Missing, Page::Here),
            Err(later) => {
                source.later.get_or_insert(later);
                Page::Later
            }
        }
    }

    fn loan_slots(&self, owner: &[u8], count_max: usize) -> Vec<u64> {
        let Source { leader, env, keyspace, .. } = &*self.0.borrow();
        let engine = &env.replica.engine;
        let flights =
            || leader.flights.iter().filter(|(_, it)| it.keyspace == *keyspace && !it.loans.is_empty());
        // Only a deletion asks for all loans.
        let bug = if count_max == usize::MAX { Mutant::DeletePastLoans } else { Mutant::DoubleToken };
        if (engine.loans(None).next().is_none() && flights().next().is_none()) || env.is_planted(bug) {
            return Vec::new();
        }
        let first = (*keyspace, PageName::of_loans(owner).prefix().into_boxed_slice());
        let prefix = &first.1[..];
        let stored =
            engine.loans(Some(&first)).take_while(|it| it.0 == *keyspace && it.1.starts_with(prefix));
        let proposed = flights().flat_map(|(_, flight)| {
            flight
                .loans
                .range::<[u8], _>((Excluded(prefix), Unbounded))
                .take_while(|key| key.starts_with(prefix))
        });
        let keys = proposed.map(|key| &key[..]).chain(stored.map(|name| &name.1[..]));
        keys.filter_map(parse_key).filter(|it| it.0 == owner).map(|it| it.1).take(count_max).collect()
    }

    fn new_id(&self) -> u64 {
        let Source { leader, env, .. } = &mut *self.0.borrow_mut();
        leader.collections_made += 1;
        let unique = [env.base.options.chance, env.base.now.wall.0.into(), leader.collections_made.into()];
        XxHash3_64::oneshot(unique.map(u128::to_le_bytes).as_flattened())
    }

    fn page_bytes(&self) -> usize {
        self.0.borrow().env.base.options.page_bytes
    }

    fn limits(&self) -> StepLimits {
        self.0.borrow().rules.step
    }

    fn clock(&self) -> Option<gtstore_values::timing::Clock> {
        self.0.borrow().env.base.options.command_clock
    }

    fn kept_count(&self, key: &[u8], value: &[u8]) -> Option<i64> {
        let Source { leader, env, .. } = &*self.0.borrow();
        leader.sketch_counts.find(key, value, env)
    }

    fn keep_count(&self, key: &[u8], value: &[u8], count: i64) {
        let Source { leader, env, .. } = &mut *self.0.borrow_mut();
        leader.sketch_counts.keep(key, value, count, env);
    }

    fn memory(&self) -> Option<&dyn Memory> {
        Some(self)
    }
}
