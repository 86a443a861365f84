//! Keeps a mirror's lock and record at the target, and computes the deadline after which the target refuses each write.
//!
//! The mirror reads the target's time, and then renews its lock. So it holds the lock at least until that time plus the
//! lease. Each write carries an earlier deadline, so the target refuses it by the time that another process can take
//! the lock. The mirror's own clock only decides when to renew.

use crate::clusters::{Notice, Side, call};
use crate::ends::{Ends, reply_in};
use crate::limits::{LEASE_MS, RENEW_MS, SAVE_MS, SILENCE_MS, SKEW_MS};
use crate::record::{Found, Record, change, lock_of, record_of};
use crate::{Error, mismatch};
use bytes::Bytes;
use gtstore_protocol::client::{Call, ErrorKind, Item};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::text::utc;
use gtstore_protocol::types::{Instant, WallMs};
use gtstore_protocol::wire::client::{Action, Command, Condition, Status};
use gtstore_values::mirror::{Order, Reply};

#[derive(Debug, Default)]
pub(crate) struct Lease {
    /// The value stored in the lock. It is unique to this process.
    holder: Bytes,
    /// The lock's version, or `None` if this mirror is known not to hold the lock.
    version: Option<u64>,
    length_ms: u32,
    /// The target's time, as read before the last renewal. `asked_at` is the local time at which that reading arrived.
    time: WallMs,
    asked_at: Instant,
    renew_at: Instant,
    /// An unanswered renewal of this lock may still reach the target, where it would cut a longer lease short.
    has_late_renewal: bool,
    /// A write may still be applied, so the lock must be left to expire and not be released.
    has_late_write: bool,
    /// The number of batches of writes in which some outcome was unknown.
    pub(crate) doubts: u64,
    pub(crate) record: Record,
    record_version: u64,
    save_at: Instant,
    /// The time from which the source's silence is measured. It is the last time that the source answered, or that the
    /// mirror waited for the target and so was not listening to the source.
    pub(crate) heard_at: Instant,
}

impl Lease {
    pub(crate) fn new(holder: &str, now: Instant) -> Self {
        Self { holder: Bytes::copy_from_slice(holder.as_bytes()), heard_at: now, ..Self::default() }
    }

    /// Whether the source counts as lost, because nothing has come from it for a while.
    pub(crate) fn is_source_silent(&self, now: Instant) -> bool {
        now >= self.heard_at.after_ms(SILENCE_MS)
    }

    pub(crate) fn renew_soon(&mut self) {
        self.renew_at = Instant(0);
    }

    /// The target's time from which another process may hold the lock, less a margin for clock skew.
    fn end(&self) -> WallMs {
        WallMs(self.time.0 + u64::from(self.length_ms) - SKEW_MS)
    }

    /// Estimates the target's current time from the last reading and the local clock.
    fn estimate(&self, now: Instant) -> WallMs {
        WallMs(self.time.0 + now.micros_since(self.asked_at) / 1000)
    }
}

impl Ends<'_> {
    /// Takes the lock, and reads the record.
    pub(crate) fn take_turn(&mut self) -> Result<Record, Error> {
        self.renew(LEASE_MS)?;
        let found = self.get(record_of(&self.settings.copy))?;
        self.lease.record_version = found.version;
        Ok(found.record())
    }

    /// Renews the lock and saves the progress record, each if it is due. Fails if the mirror has lost the lock or the
    /// user has asked to stop.
    pub(crate) fn keep_turn(&mut self) -> Result<(), Error> {
        if self.clusters.is_interrupted() {
            return Err(Error::Interrupted);
        }
        if self.clusters.now().mono >= self.lease.renew_at {
            self.prolong(LEASE_MS)?;
        }
        if self.clusters.now().mono >= self.lease.save_at { self.save() } else { Ok(()) }
    }

    /// Returns the deadline, in the target's time, for writes that are sent now with this timeout. The lease is
    /// extended first if it would end before the deadline.
    pub(crate) fn fence(&mut self, timeout_ms: u32) -> Result<WallMs, Error> {
        self.restart_silence();
        self.keep_turn()?;
        loop {
            let until =
                WallMs(self.lease.estimate(self.clusters.now().mono).0 + u64::from(timeout_ms) + SKEW_MS);
            if until <= self.lease.end() {
                return Ok(until);
            }
            self.prolong(LEASE_MS.max(timeout_ms + LEASE_MS / 2))?;
        }
    }

    /// Waits until the target's time has passed `until`, the deadline of some writes whose outcome is unknown. They
    /// could otherwise still be applied, and overwrite later writes.
    pub(crate) fn outwait(&mut self, until: WallMs) -> Result<(), Error> {
        self.lease.doubts += 1;
        self.lease.has_late_write = !self.settings.planted.is(Mutant::MirrorInDoubt);
        while self.lease.has_late_write && self.target_time()? <= until {
            self.wait_for(Side::Target, "a write was not answered in time")?;
        }
        self.lease.has_late_write = false;
        Ok(())
    }

    /// Checks that the copy is still the same keyspace and that the progress record is still this mirror's. A target of
    /// an older release (below level 11) does not check either when it takes a write.
    pub(crate) fn confirm_turn(&mut self) -> Result<(), Error> {
        self.check_copy()?;
        self.save()
    }

    /// Stores the record. Fails if another process has changed the record since this mirror last read or stored it.
    pub(crate) fn save(&mut self) -> Result<(), Error> {
        let (now, lease) = (self.clusters.now(), &mut self.lease);
        lease.record.saved_at = Some(utc(now.wall.0));
        lease.record.is_source_silent = lease.is_source_silent(now.mono);
        let (item, text) = (record_of(&self.settings.copy), lease.record.text());
        self.lease.record_version =
            match self.change(&item, self.lease.record_version, &Action::Put(text.clone()))? {
                Some(version) => version,
                // The version did not match, but an earlier attempt whose reply was lost may have stored this very
                // record.
                None => Some(self.get(item)?)
                    .filter(|found| found.value == Some(text))
                    .map(|found| found.version)
                    .ok_or_else(|| Error::Changed("the mirror's record has changed".to_owned()))?,
            };
        self.lease.save_at = self.clusters.now().mono.after_ms(SAVE_MS);
        Ok(())
    }

    /// Releases the lock, if that is safe and the target answers. Otherwise the lock expires with its lease.
    pub(crate) fn end_turn(&mut self) {
        if let Some(version) = self.lease.version.take().filter(|_| !self.lease.has_late_write) {
            let release = change(lock_of(&self.settings.copy), version, Action::Delete);
            if let Err(error) = call(self.clusters, Side::Target, release) {
                self.clusters.tell(Notice::Waits(Side::Target.blame(error).text));
            }
        }
    }

    /// Renews the lock. If it had expired meanwhile, the mirror continues only if no other process has changed the
    /// progress record.
    fn prolong(&mut self, length_ms: u32) -> Result<(), Error> {
        let before = self.lease.version;
        self.renew(length_ms)?;
        if self.lease.version == before { Ok(()) } else { self.save() }
    }

    /// Renews the lock, or takes it if it is free.
    fn renew(&mut self, length_ms: u32) -> Result<(), Error> {
        let (lock, time) = (lock_of(&self.settings.copy), self.target_time()?);
        let asked_at = self.clusters.now().mono;
        if let Some(version) =
            self.lease.version.filter(|_| self.lease.has_late_renewal && length_ms > LEASE_MS)
        {
            self.change(&lock, version, &Action::Delete)?;
        }
        let action = Action::Lease { holder: self.lease.holder.clone(), ms: length_ms };
        let mut version = self.lease.version.unwrap_or(0);
        let granted = loop {
            // A renewal carries no new value for the lock, so that it still succeeds when the target's disk is nearly
            // full.
            let renewal = Action::Lease { holder: Bytes::new(), ms: length_ms };
            if let Some(granted) =
                self.change(&lock, version, if version == 0 { &action } else { &renewal })?
            {
                break granted;
            }
            let found = self.get(lock.clone())?;
            if found.value.is_some_and(|holder| holder != self.lease.holder) {
                self.lease.version = None;
                return Err(lock_is_held());
            }
            version = found.version;
        };
        let lease = &mut self.lease;
        lease.has_late_renewal &= lease.version.replace(granted) == Some(granted) || version != 0;
        (lease.time, lease.asked_at, lease.length_ms) = (time, asked_at, length_ms);
        lease.renew_at = asked_at.after_ms(RENEW_MS);
        Ok(())
    }

    /// Returns a lower bound on the target's time. A target below level 11 cannot report its time and checks no
    /// deadlines, so the local clock is used for it.
    fn target_time(&mut self) -> Result<WallMs, Error> {
        let Some(records) = self.target.keyspace.records.filter(|_| self.target.keyspace.is_current) else {
            return Ok(WallMs(self.clusters.now().mono.0 / 1000));
        };
        let lock = lock_of(&self.settings.copy);
        let ask = Command::new(Condition::Always, Order::Time.action(records, None)).call(lock.clone());
        loop {
            let answer = self.insist(Side::Target, |clusters| call(clusters, Side::Target, ask.clone()))?;
            match reply_in(Side::Target, &lock.key, Ok(answer))? {
                Reply::Time(WallMs(0)) => {
                    self.wait_for(Side::Target, "too few of its clocks answer and agree")?;
                }
                Reply::Time(time) => return Ok(time),
                _ => return Err(mismatch()),
            }
        }
    }

    /// Changes the lock or the record if it has this version. Returns the new version, or `None` if the change was not
    /// applied.
    fn change(&mut self, item: &Item, version: u64, action: &Action) -> Result<Option<u64>, Error> {
        let (request, mut is_in_doubt) = (change(item.clone(), version, action.clone()), false);
        let answer = self.insist(Side::Target, |clusters| {
            let outcome = call(clusters, Side::Target, request.clone());
            outcome.inspect_err(|error| is_in_doubt |= error.kind == ErrorKind::Unknown)
        })?;
        self.lease.has_late_renewal |= is_in_doubt && matches!(action, Action::Lease { .. });
        let effect = answer.effect().ok_or_else(mismatch)?;
        Ok((effect.status == Status::Applied).then_some(effect.version))
    }

    fn get(&mut self, item: Item) -> Result<Found, Error> {
        let get = Call::Get { item };
        self.insist(Side::Target, |clusters| call(clusters, Side::Target, get.clone())).map(Found::of)
    }
}

pub(crate) fn lock_is_held() -> Error {
    Error::Changed("the lock is held, by another mirror or one that has just died".to_owned())
}
