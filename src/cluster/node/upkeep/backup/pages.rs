//! Serves the reads of backups: a bounded number of keys in a turn, and with rests while clients are being served.

use super::reply;
use crate::base::Requester;
use crate::env::Env;
use crate::limits::{BACKUP_LOADS_MAX, BACKUP_READS_MAX, BACKUP_REST_MS, BACKUP_YIELD_KEYS, BACKUP_YIELD_MS};
use crate::pending::{RowId, Task};
use crate::upkeep::bulk::{self, value_bytes};
use gtstore_engine::{BulkRead, ColdValues, Loaded, Outline};
use gtstore_protocol::limits::backup::{PAGE_BYTES, PAGE_KEYS_MAX};
use gtstore_protocol::types::{Instant, Key, WallMs};
use gtstore_protocol::wire::backup::{BackupRefusal, BackupReply, CutId, Keys, Page};
use gtstore_protocol::wire::peer::Place;
use gtstore_values::pages::PageName;
use gtstore_values::register::{is_pinned, is_reserved};
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(super) struct Pages {
    queue: VecDeque<Read>,
    /// The read that waits for the disk, with its row and the number of its waits. The other reads wait behind it.
    loading: Option<(RowId, Read, u8)>,
    /// Whether this turn of the event loop has already answered a backup's read with values from the disk. The next
    /// read then waits for the next turn. Values in the OS page cache arrive in the turn that asks for them, so one
    /// turn could otherwise serve the whole queue.
    has_loaded: bool,
    serve_at: Instant,
    /// Whether the node has served any client since it last served a backup's reads.
    pub(super) has_rivals: bool,
    /// Until this time more clients are expected, so pages are short and followed by a pause.
    yields_until: Instant,
}

#[derive(Debug)]
pub(super) struct Read {
    pub(super) requester: Requester,
    pub(super) cut: CutId,
    pub(super) place: Place,
    pub(super) keys: Keys,
}

/// The keys of a page, before their values are read.
#[derive(Default)]
struct Walked {
    outlines: Vec<(Key, Outline)>,
    page: Page,
    keys: usize,
}

impl Pages {
    pub(super) fn add(&mut self, read: Read, env: &mut Env) {
        if self.queue.len() >= BACKUP_READS_MAX {
            return reply(read.requester, Err(BackupRefusal::Busy), env);
        }
        self.queue.push_back(read);
    }

    pub(super) fn serve(&mut self, env: &mut Env) {
        if std::mem::take(&mut self.has_loaded) || self.wake().is_none_or(|at| env.now() < at) {
            return;
        }
        if std::mem::take(&mut self.has_rivals) {
            self.yields_until = env.now().after_ms(BACKUP_YIELD_MS);
        }
        let (mut is_busy, mut keys) = (env.now() < self.yields_until, 0);
        while keys < self.keys_max(env)
            && self.loading.is_none()
            && let Some(read) = self.queue.pop_front()
        {
            if env.replica.engine.is_pin_unwritten(read.cut) {
                self.queue.push_front(read);
                is_busy = true;
                break;
            }
            keys += self.answer(read, (&Loaded::new(), 0), env);
        }
        self.serve_at = env.now().after_ms(if is_busy { BACKUP_REST_MS } else { 0 });
    }

    pub(super) fn on_loaded(&mut self, id: RowId, loaded: Option<Loaded>, env: &mut Env) {
        let Some((_, read, waits)) = self.loading.take_if(|loading| loading.0 == id) else { return };
        self.has_loaded = true;
        match loaded {
            Some(loaded) => drop(self.answer(read, (&loaded, waits), env)),
            None => reply(read.requester, Err(BackupRefusal::Busy), env),
        }
    }

    pub(super) fn wake(&self) -> Option<Instant> {
        (!self.queue.is_empty() && self.loading.is_none()).then_some(self.serve_at)
    }

    /// The most keys in one page, and in one turn.
    fn keys_max(&self, env: &Env) -> usize {
        if env.now() < self.yields_until { BACKUP_YIELD_KEYS } else { PAGE_KEYS_MAX }
    }

    /// Replies to a read, or waits for the disk. Returns the work done, in keys. A full page counts as `keys_max`.
    fn answer(&mut self, read: Read, (loaded, waits): (&Loaded, u8), env: &mut Env) -> usize {
        let (mut keys, most) = (0, self.keys_max(env));
        let filled = walk(&read, most, env).and_then(|walked| {
            keys = if walked.page.last.is_some() { most } else { walked.keys };
            fill(walked, read.place, loaded, env)
        });
        match filled {
            Ok((page, wanted)) if wanted.is_empty() => {
                reply(read.requester, Ok(BackupReply::Page(page)), env);
            }
            Ok((_, wanted)) if waits < BACKUP_LOADS_MAX => {
                self.loading = Some((bulk::load(wanted, Task::Backup, loaded, env), read, waits + 1));
            }
            // The values have failed to load too often. The index notes no damage for an old version that only the
            // backup's snapshot keeps, so they would be asked for again and again.
            Ok(_) => reply(read.requester, Err(BackupRefusal::Unreadable), env),
            Err(why) => reply(read.requester, Err(why), env),
        }
        keys + 1
    }
}

fn walk(Read { cut, place, keys, .. }: &Read, most: usize, env: &Env) -> Result<Walked, BackupRefusal> {
    let (shard, view, replica) = (place.shard(), &env.base.view, &env.replica);
    let is_strong = shard.0.is_strong();
    let is_served = || view.is_current(*place) && view.route_of(shard).is_holder && !replica.withholds(shard);
    if !is_strong && (view.check_owner(*place, None).is_err() || !is_served()) {
        return Err(BackupRefusal::NotServed);
    }
    let (first, only) = match keys {
        Keys::After(key) | Keys::PagesAfter(key) => (key.as_ref(), None),
        Keys::Only(key) => (Some(key), Some(key)),
    };
    let mut all = replica.engine.walk_pinned(*cut, shard, first).ok_or(BackupRefusal::Unpinned)?.peekable();
    let vouches = replica.proves_absence(shard, view.durability(shard.0));
    let page = Page { fence: replica.enforced_fence(), vouches, ..Page::default() };
    let (mut walked, mut bytes, mut last) = (Walked { page, ..Walked::default() }, 0, None);
    let at_first = all.next_if(|found| first.is_some_and(|first| first == found.key));
    if let Some(key) = only {
        walked.outlines.extend(at_first.and_then(|found| Some((key.clone(), found.outline?))));
        return Ok(walked);
    }
    for found in all {
        let is_page = is_strong && PageName::of(found.key).is_some();
        let is_of_pass = is_page == matches!(keys, Keys::PagesAfter(_));
        let is_sent = |outline: &&Outline| {
            is_of_pass && (!is_strong || (is_page || !is_reserved(found.key)) && may_have_value(outline))
        };
        let sent = found.outline.as_ref().filter(is_sent);
        bytes += sent.map_or(0, value_bytes);
        if walked.keys == most || (bytes > PAGE_BYTES && !walked.outlines.is_empty()) {
            walked.page.last = last.map(Key::copy_from_slice);
            break;
        }
        (walked.keys, last) = (walked.keys + 1, Some(found.key));
        walked.page.sum = walked.page.sum.wrapping_add(if is_of_pass { found.hash() } else { 0 });
        if sent.is_some() {
            walked.outlines.extend(found.outline.map(|outline| (Key::copy_from_slice(found.key), outline)));
        }
    }
    Ok(walked)
}

/// Whether a register has a value, or a lock that may give it one.
fn may_have_value(outline: &Outline) -> bool {
    outline
        .siblings()
        .iter()
        .any(|sibling| sibling.expiry != Some(WallMs::DELETED) || is_pinned(sibling.stamp))
}

/// Reads the values of the walked keys into their page of the backup. Also returns the values that must first be loaded
/// from the disk. The page lacks their keys, so it is complete only if there are none.
fn fill(
    Walked { outlines, mut page, .. }: Walked,
    place: Place,
    loaded: &Loaded,
    env: &mut Env,
) -> Result<(Page, ColdValues), BackupRefusal> {
    let mut on_disk = ColdValues::default();
    page.objects.reserve(outlines.len());
    for (key, outline) in outlines {
        match env.replica.engine.read_in_bulk((place.shard(), &key), &outline, loaded, &mut on_disk) {
            BulkRead::Whole(object) => page.objects.push((key, object)),
            BulkRead::Cold => {}
            BulkRead::Unreadable => return Err(BackupRefusal::Unreadable),
        }
    }
    Ok((page, on_disk))
}
