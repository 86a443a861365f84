//! One pass over the index for an erasure, a slice in each turn. It counts the selected keys and their hints, names
//! those that have a value, and counts the records of transactions. It sends no messages.

use super::selection::Selection;
use crate::env::Env;
use crate::limits::{LOOKS_PER_TURN, REAP_ERASING_MS, REAP_LOOK_KEYS};
use crate::replica::{is_dead, kind_of};
use crate::upkeep::deleted::undropped;
use gtstore_engine::Outline;
use gtstore_protocol::limits::RECEIPT_MS;
use gtstore_protocol::limits::erasure::LIVE_KEYS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, Shard, Stamp, WallMs};
use gtstore_protocol::wire::client::erasure::{Findings, State};
use gtstore_protocol::wire::peer::Entry;
use gtstore_values::register::{is_pinned, is_reply_key, is_reserved, transaction_of};
use gtstore_values::runs::is_address;

/// The state of one search. The default is that of round 0, before any search.
#[derive(Debug, Default)]
pub(super) struct Search {
    pub(super) round: u32,
    /// Whether a selected key or an awaited record has been written since the search began.
    pub(super) is_disturbed: bool,
    records_until: Option<WallMs>,
    /// Where the search goes on; `None` once it is over.
    cursor: Option<(Shard, Option<Key>)>,
    /// The selected keys that were found with a value, and that the erasing client has yet to delete. `page` is the
    /// number under which the client asks for this list.
    live: Vec<Key>,
    page: u32,
    findings: Findings,
}

impl Search {
    pub(super) fn new(round: u32, page: u32, records_until: Option<WallMs>) -> Self {
        Self { round, page, records_until, cursor: Some(Default::default()), ..Self::default() }
    }

    /// The reply to the erasing client, which asks for this page of the keys found. A page is sent only once it is full
    /// or the search is over.
    pub(super) fn state(&mut self, page: u32) -> State {
        if page > self.page {
            (self.page, self.live) = (page, Vec::new());
        }
        match self.cursor {
            None => State::Searched { live: self.live.clone(), findings: self.findings },
            Some(_) if self.can_go_on() => State::Searching(Vec::new()),
            Some(_) => State::Searching(self.live.clone()),
        }
    }

    /// Looks at the next keys.
    pub(super) fn go_on(&mut self, selection: &Selection, env: &Env) {
        let Some((from, after)) = self.cursor.take() else { return };
        let (engine, mut looked) = (&env.replica.engine, 0);
        for shelf in engine.places(from) {
            if !selection.concerns(shelf) && !self.looks_for_records(shelf) {
                continue;
            }
            for name in engine.names(shelf, after.as_ref().filter(|_| shelf == from)) {
                self.look_at(shelf, name, selection, env);
                looked += 1;
                if looked >= LOOKS_PER_TURN || self.live.len() >= LIVE_KEYS_MAX {
                    self.cursor = Some((shelf, Some(Key::copy_from_slice(name))));
                    return;
                }
            }
        }
        if !env.is_planted(Mutant::EraseWithoutFrames) {
            self.look_at_frames(selection, env);
        }
        // Deleted keyspaces that are not dropped yet count too, since a rewrite would copy what is left of them.
        self.findings.records += undropped(env).intersection(&selection.deleted).count() as u64;
        self.findings.latest = self.findings.latest.max(env.cluster_now());
        self.findings.reap_ms = reap_ms(selection, env);
    }

    pub(super) fn can_go_on(&self) -> bool {
        self.cursor.is_some() && self.live.len() < LIVE_KEYS_MAX
    }

    /// Whether the search has finished without finding a selected key, a hint of one or a record that must be gone, and
    /// none of these has been written since the search began.
    pub(super) fn is_clean(&self) -> bool {
        let Findings { copies, hints, records, .. } = self.findings;
        self.round > 0 && self.cursor.is_none() && !self.is_disturbed && copies + hints + records == 0
    }

    /// Whether an entry with this stamp is the record of a transaction that must be gone.
    pub(super) fn awaits_record(&self, shelf: Shard, key: &[u8], stamp: Stamp) -> bool {
        self.looks_for_records(shelf) && Some(stamp.wall()) <= self.records_until && keeps_replies(key)
    }

    /// Whether this shard is searched for transactions' records. A record may be in any strong keyspace of its
    /// transaction.
    fn looks_for_records(&self, shelf: Shard) -> bool {
        self.records_until.is_some() && kind_of(shelf).is_none() && shelf.0.is_strong()
    }

    fn look_at(&mut self, shelf: Shard, name: &[u8], selection: &Selection, env: &Env) {
        let outline = || env.replica.engine.outline(shelf, name);
        if selection.has(shelf, name) {
            outline().into_iter().for_each(|outline| self.note_selected(shelf, name, &outline, env));
        } else if self.looks_for_records(shelf)
            && keeps_replies(name)
            && !(is_reply_key(name) && env.is_planted(Mutant::SealBeforeReplies))
            && let Some(stamp) = outline().map(|outline| outline.highest_stamp())
        {
            self.findings.latest = self.findings.latest.max(stamp.wall());
            if self.awaits_record(shelf, name, stamp) {
                self.findings.records += 1;
                self.findings.open = self.findings.open.or(transaction_of(name).filter(|_| is_pinned(stamp)));
            }
        }
    }

    /// Counts the selected keys in the multi-key proposals that are logged here but not applied yet. A proposal that
    /// ended during the search needs no counting. If it was applied, its writes have set `is_disturbed`. If it was
    /// dropped, it has left only garbage in the log.
    fn look_at_frames(&mut self, selection: &Selection, env: &Env) {
        for (keyspace, Entry { sector, key, envelope, .. }) in env.replica.frames.entries() {
            let shard = (keyspace, sector);
            self.findings.copies += u64::from(selection.has(shard, key));
            self.findings.records +=
                u64::from(envelope.is_some_and(|it| self.awaits_record(shard, key, it.stamp)));
        }
    }

    fn note_selected(&mut self, shelf: Shard, key: &[u8], outline: &Outline, env: &Env) {
        if kind_of(shelf).is_some() {
            self.findings.hints += 1;
            return;
        }
        // A transaction's lock may hold a value that is committed already.
        let is_locked = shelf.0.is_strong() && is_pinned(outline.highest_stamp());
        let is_live = is_locked || !is_dead(outline, env.cluster_now());
        self.findings.copies += u64::from(is_live || !env.is_planted(Mutant::SealBeforeReaped));
        // A collection's pages are not listed for the erasing client to delete. The background sweep deletes them once
        // their key is gone.
        if is_live && env.base.view.owns(shelf) && !(shelf.0.is_strong() && is_reserved(key)) {
            self.live.push(Key::copy_from_slice(key));
        }
    }
}

/// Whether a key is an internal one that stores replies for retries: of a transaction, of a batch of Redis commands, or
/// long ones. Such replies may contain values of other keys.
fn keeps_replies(key: &[u8]) -> bool {
    transaction_of(key).is_some() || is_address(key) || is_reply_key(key)
}

/// How long a deleted key takes to be reaped, in milliseconds: the least age for reaping, and in an eventual keyspace
/// one pass of the scan that finds it.
fn reap_ms(selection: &Selection, env: &Env) -> u64 {
    let (after_ms, (live, dead)) = (env.base.options.reap_after_ms, env.replica.engine.key_counts());
    match selection.keyspace.is_strong() {
        true => after_ms.min(RECEIPT_MS),
        false => after_ms.saturating_add((live + dead) / REAP_LOOK_KEYS as u64 * REAP_ERASING_MS),
    }
}
