//! The main loop of a mirror, which copies a keyspace from a source cluster to a target cluster. A *turn* lasts while
//! the mirror holds the lock that keeps other mirrors from writing the same copy. In each turn it follows a watch of
//! the source and a watch of the copy. Its progress record, a key at the target, stores the position of the source's
//! watch, and the time up to which the copy is complete.
//!
//! ```text
//! take the lock --> watch the source from the saved position --> copy each batch --> update and save the record
//!   ^                 '--the watch is reset--> copy all keys --> delete those that the source lacks --^
//!   '---- start over if another mirror holds the lock, or if the record or a keyspace has changed
//! ```

use crate::clusters::{Heard, Notice, Side, Watching, call, rest};
use crate::copier::{Change, Copier, Mode};
use crate::ends::{Ends, fatal};
use crate::lease::lock_is_held;
use crate::limits::{REVIEW_MS, SAVE_MS, SILENCE_MS, Sizes};
use crate::record::{Found, record_of};
use crate::{Error, may_pass};
use gtstore_protocol::client::Call;
use gtstore_protocol::client::watcher::Manner;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::text::utc;
use gtstore_protocol::types::{Instant, KeyspaceId, Now};
use gtstore_protocol::wire::watch::{Batch, WatchEvent, WatchFrom, WatchPosition};
use std::collections::BTreeMap;
use std::convert::Infallible;

/// What is mirrored, and how.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The name of the keyspace at the source.
    pub source: String,
    /// The name of the copy at the target. That keyspace and the keyspace `mirrors` must exist there.
    pub copy: String,
    /// From `--replace`: when the mirror first takes the lock, it may overwrite a keyspace that has keys from
    /// elsewhere.
    pub replaces: bool,
    /// The timeout of a call that is not large.
    pub timeout_ms: u32,
    pub sizes: Sizes,
    pub planted: Planted,
}

/// The state of a mirror while it holds the lock.
struct Turn<'a, 'b> {
    ends: &'b mut Ends<'a>,
    copier: Copier,
    /// The position of the source's watch after the last copied batch. Keys that the copier has postponed may be older.
    position: Option<WatchPosition>,
    phase: Phase,
    /// The id of the source's keyspace, and when the mirror learnt it. A flush changes the id.
    source_id: KeyspaceId,
    source_id_at: Instant,
    /// The copy was empty when the mirror took the lock, and at most one full copy has filled it. So it has no keys
    /// that the source lacks and that would have to be deleted.
    is_first_copy: bool,
    /// The mirror has caught up once `complete_until` passes this time, which is the start of the turn or the end of
    /// the last full copy. It is `None` after `Notice::CaughtUp` was sent.
    catch_up_to: Option<Instant>,
    /// When the next batch of each watch was requested. The batch is built later, so subtracting its lag from this time
    /// gives a safe bound on how far it is complete.
    source_asked: Now,
    target_asked: Instant,
    /// The copy has every change from before this time.
    complete_until: Instant,
    repair_at: Instant,
    review_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// The watch is sending all keys of the source, for a full copy.
    Listing,
    Following,
}

/// Runs the mirror until an error occurs that only an operator can fix, or the user asks to stop. Returns the cause.
pub fn mirror(clusters: &mut dyn Watching, settings: &Settings) -> Error {
    let (holder, mut replaces) = (format!("{:032x}", clusters.random()), settings.replaces);
    let mut first_saved_by_another = None;
    loop {
        let Err(error) = take_turn(clusters, settings, &holder, &mut replaces);
        // `--replace` allows overwriting the copy as it was when this process started. Cancel it once another mirror is
        // seen to update the copy's progress record. Otherwise a standby mirror that takes over months later would
        // still skip the checks that protect the copy.
        if replaces
            && error == lock_is_held()
            && let Ok(answer) = call(clusters, Side::Target, Call::Get { item: record_of(&settings.copy) })
        {
            let version = Found::of(answer).version;
            replaces = *first_saved_by_another.get_or_insert(version) == version;
            if !replaces {
                let text = "another mirror keeps this copy, so --replace no longer applies";
                clusters.tell(Notice::Warning(text.to_owned()));
            }
        }
        match &error {
            _ if clusters.is_interrupted() => return Error::Interrupted,
            Error::Changed(_) => {}
            Error::Call(failed) if may_pass(failed) => {}
            Error::Call(_) | Error::Conflict(_) | Error::NoCopy(_) | Error::Interrupted => return error,
        }
        clusters.tell(Notice::Waits(error.to_string()));
        if let Err(error) = rest(clusters) {
            return error;
        }
    }
}

fn take_turn(
    clusters: &mut dyn Watching,
    settings: &Settings,
    holder: &str,
    replaces: &mut bool,
) -> Result<Infallible, Error> {
    let mut ends = Ends::find(clusters, settings, holder)?;
    let ended = ends.open(holder, *replaces).and_then(|is_empty| {
        *replaces = false;
        ends.clusters.tell(Notice::TurnBegins);
        let ended = Turn::new(&mut ends, is_empty).follow();
        ends.clusters.tell(Notice::TurnEnds);
        ended
    });
    ends.end_turn();
    ended
}

impl<'a, 'b> Turn<'a, 'b> {
    fn new(ends: &'b mut Ends<'a>, is_empty: bool) -> Self {
        let (now, record) = (ends.clusters.now(), &ends.lease.record);
        Self {
            copier: Copier::default(),
            position: record.position.clone(),
            phase: if record.is_copying { Phase::Listing } else { Phase::Following },
            source_id: ends.source.keyspace.id,
            source_id_at: Instant(0),
            is_first_copy: is_empty,
            catch_up_to: Some(now.mono),
            source_asked: now,
            target_asked: now.mono,
            complete_until: Instant(0),
            repair_at: now.mono,
            review_at: now.mono.after_ms(REVIEW_MS),
            ends,
        }
    }

    fn follow(&mut self) -> Result<Infallible, Error> {
        self.warn_of_levels();
        self.watch_copy()?;
        self.watch_source()?;
        loop {
            self.ends.keep_turn()?;
            match self
                .ends
                .clusters
                .next_batch(Side::Source, SAVE_MS)
                .map_err(|it| fatal(Side::Source, it))?
            {
                Heard::Batch { batch, next_asked } => self.copy_batch(batch, next_asked)?,
                Heard::Nothing(trouble) => {
                    trouble.into_iter().for_each(|why| self.report(Side::Source, &why));
                }
            }
            self.hear_copy()?;
            let now = self.ends.clusters.now().mono;
            if now >= self.repair_at {
                self.repair()?;
                self.repair_at = now.after_ms(SAVE_MS);
            }
            if now >= self.review_at {
                self.ends.review()?;
                self.copier.pay_debts(self.ends)?;
                self.review_at = self.ends.clusters.now().mono.after_ms(REVIEW_MS);
            }
        }
    }

    fn watch_source(&mut self) -> Result<(), Error> {
        let from = self.position.clone().map_or(WatchFrom::Present, WatchFrom::Position);
        self.source_asked = self.ends.clusters.now();
        let manner = Manner { wants_digests: false, is_patient: true };
        self.ends.insist(Side::Source, |clusters| clusters.watch(Side::Source, from.clone(), manner))
    }

    fn copy_batch(&mut self, batch: Batch, next_asked: Now) -> Result<(), Error> {
        let asked = std::mem::replace(&mut self.source_asked, next_asked);
        let (is_reset, is_synced) =
            (batch.events.contains(&WatchEvent::Reset), batch.events.contains(&WatchEvent::Synced));
        if is_reset {
            self.ends.check_source()?;
            // The full copy that begins now reflects any flush so far.
            (self.source_id, self.source_id_at) = (self.ends.source.keyspace.id, Instant(0));
            self.copier.check_for_loss(self.ends)?;
            self.is_first_copy &= self.phase == Phase::Following;
            self.phase = Phase::Listing;
            self.ends.clusters.tell(Notice::CopiesAll);
        } else if self.phase == Phase::Listing
            && !batch.events.is_empty()
            && self.ends.source.keyspace.id.is_strong()
        {
            // The source's table may show a lost majority only after the loss has made the watch start over, so it is
            // checked again here.
            self.ends.check_source()?;
        }
        let latest: BTreeMap<_, _> =
            batch.events.into_iter().filter_map(Change::of_event).map(|it| (it.key.clone(), it)).collect();
        let count = latest.len() as u64;
        let mode = match self.phase {
            Phase::Listing if self.is_first_copy => Mode::First,
            Phase::Listing => Mode::Again,
            Phase::Following => Mode::Changed,
        };
        self.copier.copy(self.ends, latest.into_values().collect(), mode)?;
        self.ends.clusters.tell(Notice::Copied(count));
        let mut strays = 0;
        if is_synced && self.phase == Phase::Listing {
            if self.ends.settings.planted.is(Mutant::CompleteBeforeStrays) {
                self.note_complete(asked, 0);
                self.ends.save()?;
            }
            if !std::mem::take(&mut self.is_first_copy) {
                strays = self.copier.delete_strays(self.ends)?;
            }
            self.phase = Phase::Following;
            self.catch_up_to = Some(self.ends.clusters.now().mono);
        }
        self.position = batch.position.or(self.position.take());
        self.advance(asked, batch.lag_ms, is_synced)?;
        // In an eventual keyspace, a key was deleted from the copy because one owner at the source lacked it, but the
        // watch may already have reported it from another owner. If the key reappeared with the same value, the watch
        // would drop that event as a duplicate. So the watch is restarted.
        if strays > 0 && !self.ends.source.keyspace.id.is_strong() { self.watch_source() } else { Ok(()) }
    }

    /// Notes in the mirror's progress record how far the copy has got, unless it lacks keys that could not be copied.
    fn advance(&mut self, asked: Now, lag_ms: Option<u32>, is_synced: bool) -> Result<(), Error> {
        if lag_ms.is_some_and(|ms| u64::from(ms) < SILENCE_MS) {
            self.ends.restart_silence();
        }
        if self.copier.has_debts() {
            return Ok(());
        }
        if self.ends.lease.is_source_silent(self.ends.clusters.now().mono) {
            self.report(Side::Source, "too few of its nodes answer to tell what has changed");
        } else {
            self.ends.clusters.tell(Notice::GoesOn);
        }
        let record = &mut self.ends.lease.record;
        (record.position, record.is_copying) = (self.position.clone(), self.phase == Phase::Listing);
        if self.phase == Phase::Listing {
            return Ok(());
        }
        lag_ms.inspect(|&ms| self.note_complete(asked, ms.into()));
        if is_synced || lag_ms.is_some() {
            self.note_source_id();
        }
        if self.catch_up_to.take_if(|goal| self.complete_until >= *goal).is_some() {
            self.ends.save()?;
            self.ends.clusters.tell(Notice::CaughtUp);
        }
        Ok(())
    }

    /// A flush gives the source keyspace a new id. This stores that id in the progress record once the copy has caught
    /// up with the flush. From then on, the flush no longer explains keys that the source lacks.
    fn note_source_id(&mut self) {
        if self.source_id != self.ends.source.keyspace.id {
            (self.source_id, self.source_id_at) =
                (self.ends.source.keyspace.id, self.ends.clusters.now().mono);
        }
        if self.complete_until >= self.source_id_at {
            self.ends.lease.record.source_id = Some(self.source_id.0.into());
        }
    }

    /// Records that the copy is complete up to `lag_ms` before `asked`. The wall time is also taken from `asked`, and
    /// not derived from the present, because the monotonic clock may have been suspended since.
    fn note_complete(&mut self, asked: Now, lag_ms: u64) {
        let until = Instant(asked.mono.0.saturating_sub(lag_ms * 1000));
        if until > self.complete_until {
            self.complete_until = until;
            self.ends.lease.record.complete_until = Some(utc(asked.wall.0.saturating_sub(lag_ms + 1)));
            self.ends.clusters.tell(Notice::CompleteUntil(Some(until)));
        }
    }

    fn is_copy_watched(&self) -> bool {
        self.ends.target.keyspace.is_current && !self.ends.settings.planted.is(Mutant::TrustCopy)
    }

    fn watch_copy(&mut self) -> Result<(), Error> {
        if !self.is_copy_watched() {
            return Ok(());
        }
        let from =
            self.ends.lease.record.copy_position.clone().map_or(WatchFrom::Changes, WatchFrom::Position);
        let manner = Manner { wants_digests: true, is_patient: true };
        self.ends.insist(Side::Target, |clusters| clusters.watch(Side::Target, from.clone(), manner))?;
        // Writes by other clients would go unnoticed until this watch has a position, so no key is copied before then.
        while self.ends.lease.record.copy_position.is_none() {
            self.ends.keep_turn()?;
            self.hear_copy_within(SAVE_MS)?;
            self.ends.lease.record.copy_position = self.copier.echoes.take_first_position();
        }
        Ok(())
    }

    fn hear_copy(&mut self) -> Result<(), Error> {
        while self.is_copy_watched() && !self.copier.echoes.is_full() && self.hear_copy_within(0)? {}
        Ok(())
    }

    /// Handles the next batch of the copy's watch, waiting up to `wait_ms` for it. Returns whether there was one.
    fn hear_copy_within(&mut self, wait_ms: u64) -> Result<bool, Error> {
        let heard =
            self.ends.clusters.next_batch(Side::Target, wait_ms).map_err(|it| fatal(Side::Target, it))?;
        let Heard::Batch { batch: Batch { events, position, lag_ms, .. }, next_asked } = heard else {
            return Ok(false);
        };
        let now = self.ends.clusters.now().mono;
        let asked = std::mem::replace(&mut self.target_asked, next_asked.mono);
        for event in events {
            match event {
                WatchEvent::Digest { key, digest } => self.copier.echoes.hear(key, digest, now),
                WatchEvent::Reset => {
                    let is_synced = self.ends.is_copy_synced();
                    let record = &mut self.ends.lease.record;
                    (record.position, record.is_copying, record.copy_position) = (None, false, None);
                    if !is_synced {
                        // The gap in the watch may mean that a power loss took keys of the copy, while the mirror's
                        // synced progress record survived. So the copy no longer counts as complete.
                        record.complete_until = None;
                        self.ends.clusters.tell(Notice::CompleteUntil(None));
                    }
                    self.ends.save()?;
                    let text =
                        "the target cannot tell what has changed in the copy, so all keys are compared";
                    return Err(Error::Changed(text.to_owned()));
                }
                _ => {}
            }
        }
        let complete_until = lag_ms.map(|ms| Instant(asked.0.saturating_sub(u64::from(ms) * 1000)));
        self.copier.echoes.advance(complete_until, position, now);
        Ok(true)
    }

    /// Undoes what others have done to the copy.
    fn repair(&mut self) -> Result<(), Error> {
        let copied_until = if self.phase == Phase::Following { self.complete_until } else { Instant(0) };
        let suspects = self.copier.echoes.take_suspects(copied_until);
        // The source's watch drops an event that equals the last one it sent for the key, and does not know what the
        // repair has read. So the watch is restarted if the two may differ.
        if self.copier.repair(self.ends, suspects)?
            && !self.ends.settings.planted.is(Mutant::RepairInOldWatch)
        {
            self.watch_source()?;
        }
        if !self.copier.has_debts()
            && let Some(position) = self.copier.echoes.take_position()
        {
            self.ends.lease.record.copy_position = Some(position);
        }
        Ok(())
    }

    fn warn_of_levels(&mut self) {
        if self.ends.source.keyspace.id.is_strong() && !self.ends.source.keyspace.is_current {
            self.warn_of_level(Side::Source, "each change of a collection makes the mirror read all of it");
        }
        if !self.ends.target.keyspace.is_current {
            let what = "it cannot refuse a late write of this mirror, nor tell it of the writes of others";
            self.warn_of_level(Side::Target, what);
        }
    }

    fn warn_of_level(&mut self, side: Side, what: &str) {
        let text = format!("{side} is below level 11, so {what}; see 'gtstore cluster upgrade' there");
        self.ends.clusters.tell(Notice::Warning(text));
    }

    fn report(&mut self, side: Side, why: &str) {
        self.ends.clusters.tell(Notice::Waits(format!("{side}: {why}")));
    }
}
