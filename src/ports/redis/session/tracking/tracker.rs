//! Decides which clients of this node must hear of a change, of an expiry, or of a loss in a feed. It does a bounded
//! amount of that work in each turn.

use super::clients::{Client, ClientId, Clients};
use super::feed::{Feed, Loss, Polls, Status};
use super::keys::{Entry, KeyTable, Name, Serial};
use super::recent::{ReadId, RecentReads};
use super::targets::{TargetName, Targets, user_of};
use crate::limits::{
    REDIS_TRACKED_BYTES_MAX, REDIS_TRACKING_ASKS_MAX, REDIS_TRACKING_EXPIRY_WAIT_MS, REDIS_TRACKING_IDLE_MS,
    REDIS_TRACKING_STEPS_PER_TURN,
};
use crate::redis::run::{Database, Job, JobId, Outcome};
use crate::redis::session::host::Host;
use crate::redis::session::state::Session;
use bytes::Bytes;
use gtstore_access::Caller;
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{ConnId, Epoch, Instant, RequestId};
use gtstore_protocol::wire::local::{self, LocalRequest};
use gtstore_protocol::wire::peer::Names;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::single_key::EMPTY_KEY;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The bit in the number of a job that asks for a key's version. The tracker's other jobs ask for an expiry.
const VERSION_JOB: u64 = 1 << 63;

/// The tracking of all sessions.
#[derive(Debug, Default)]
pub(in crate::redis::session) struct Tracker {
    pub(in crate::redis::session) planted: Planted,
    pub(in crate::redis::session) budget: Budget,
    pub(in crate::redis::session) targets: Targets,
    clients: Clients,
    keys: KeyTable,
    recent: RecentReads,
    /// The keys that the command which has just begun reads, and that its client has not cached.
    pub(super) begun: Vec<Name>,
    /// The recent reads whose keys have been reported, until their versions are asked for.
    reported: Vec<(ReadId, Name)>,
    followed: BTreeMap<Database, Followed>,
    polls: Polls,
    /// The epoch of the table that the feeds have seen.
    epoch: Epoch,
    /// The number of jobs in flight that ask for a key's expiry or version.
    asking: usize,
    /// The expiries that have not been applied yet. Each is the milliseconds left, or negative for never.
    answers: Vec<(Serial, i64)>,
    /// The work done in this turn.
    steps: usize,
}

/// A database in which clients track keys.
#[derive(Debug, Default)]
struct Followed {
    feed: Feed,
    /// The clients that may have cached one of its keys.
    holders: BTreeSet<ClientId>,
    /// The holders in the mode BCAST.
    listeners: BTreeSet<ClientId>,
    /// Entries below this serial are from before the feed's last loss. What they say of an expiry may be outdated.
    first_serial: Serial,
    used_at: Instant,
}

impl Tracker {
    /// The connection in the ids of the tracker's own jobs. No session has it.
    pub(in crate::redis::session) const CONN: ConnId = local::CONN;

    pub(in crate::redis::session) fn add(&mut self, session: &Session) -> ClientId {
        self.clients.add(session.conn, session.caller.clone())
    }

    /// Turns a session's tracking off.
    pub(in crate::redis::session) fn forget(&mut self, session: &mut Session) {
        let Some(tracking) = session.tracking.take() else { return };
        self.redirect(tracking.id, None);
        self.clients.remove(tracking.id);
        for followed in self.followed.values_mut() {
            followed.holders.remove(&tracking.id);
            followed.listeners.remove(&tracking.id);
        }
    }

    /// Forgets a session whose connection has closed. Its target must drop the keys that nobody tracks any more.
    pub(in crate::redis::session) fn on_close(&mut self, session: &mut Session) {
        if let Some(id) = session.tracking.map(|tracking| tracking.id)
            && let Some(client @ Client { target: Some(target), .. }) = self.clients.get(id)
            && (client.is_owed() || self.followed.values().any(|followed| followed.holders.contains(&id)))
        {
            self.targets.send(target, None);
        }
        self.forget(session);
        self.targets.on_close(session.id);
    }

    /// Replaces a client's target. The new one comes with its connection if it is at this node.
    pub(in crate::redis::session) fn redirect(
        &mut self,
        id: ClientId,
        new: Option<(TargetName, Option<ConnId>)>,
    ) {
        let Some(client) = self.clients.get_mut(id) else { return };
        client.target.take().iter().for_each(|old| self.targets.detach(id, old));
        self.targets.orphans.retain(|&orphan| orphan != id);
        new.iter().for_each(|(name, here)| self.targets.attach(id, name, *here));
        (client.target, client.is_orphan) = (new.map(|(name, _)| name), false);
    }

    /// Takes the keys of a client's next push, as [`Client::take_due`] does. They go to its target instead, if it has
    /// one that is still there.
    #[allow(clippy::option_option, reason = "the inner one is the push's argument, which may be nil")]
    pub(super) fn take_due(
        &mut self,
        id: ClientId,
        has_replied: bool,
        is_done: bool,
    ) -> Option<Option<Vec<Bytes>>> {
        let client = self.clients.get_mut(id)?;
        let keys = client.take_due(has_replied, is_done)?;
        let Some(target) = client.target.as_ref().filter(|_| !client.is_orphan) else { return Some(keys) };
        self.targets.send(target, keys);
        None
    }

    pub(super) fn on_error(&mut self, id: ClientId) {
        self.clients.on_error(id);
    }

    pub(in crate::redis::session) fn is_orphan(&self, id: ClientId) -> bool {
        self.clients.get(id).is_some_and(|client| client.is_orphan)
    }

    pub(in crate::redis::session) fn client(&mut self, id: ClientId) -> Option<&mut Client> {
        self.clients.get_mut(id)
    }

    /// Notes the caller that a session is about to get. With another user it is no longer anybody's target.
    pub(in crate::redis::session) fn set_caller(&mut self, session: &Session, caller: &Arc<Caller>) {
        session.tracking.iter().for_each(|tracking| self.clients.set_caller(tracking.id, caller));
        if user_of(session) != caller.user().map_or("", |user| &user.name) {
            self.targets.on_close(session.id);
        }
    }

    /// Starts a database's feed, or keeps it running.
    pub(super) fn follow(&mut self, database: &Database, now: Instant) -> Status {
        let new = || Followed { first_serial: self.keys.next, ..Followed::default() };
        let followed = self.followed.entry(database.clone()).or_insert_with(new);
        followed.used_at = now;
        followed.feed.status
    }

    /// Has a client hear of all changes with its prefixes in a database, unless the status rules that out.
    pub(super) fn listen(&mut self, id: ClientId, database: &Database, now: Instant) -> Status {
        let status = self.follow(database, now);
        if let Some(followed) = self.followed.get_mut(database).filter(|_| !is_hopeless(status)) {
            followed.holders.insert(id);
            followed.listeners.insert(id);
        }
        status
    }

    /// Tracks a key for a client. This must be called before the read starts, so that no change falls in between.
    pub(super) fn track(&mut self, id: ClientId, database: &Database, key: &[u8], now: Instant) {
        let is_live = self.follow(database, now) == Status::Live;
        let (Some(client), Some(followed)) = (self.clients.get_mut(id), self.followed.get_mut(database))
        else {
            return;
        };
        // A key above the limit cannot be written, and so never changes.
        if key.len() > KEY_BYTES_MAX || !(client.prefixes.is_empty() || client.has_prefix_of(key)) {
            return;
        }
        // A slice would keep the whole receive buffer alive.
        let name = Name { database: database.clone(), key: Bytes::copy_from_slice(key) };
        if !(is_live && self.planted.is(Mutant::InvalidateBeforeReply)) {
            client.begin_read(&name.key, is_live);
        }
        if !is_live {
            return;
        }
        followed.holders.insert(id);
        let hears_all = !client.prefixes.is_empty();
        let serial = match self.keys.serial_of(&name) {
            Some(serial) if serial >= followed.first_serial => serial,
            outdated => {
                // Remove an entry from before the feed last missed changes, without telling its readers. They were told
                // then to empty their caches.
                outdated.into_iter().for_each(|serial| drop(self.keys.remove(serial)));
                // Above the memory cap, evict the oldest entry right here. One command may read more keys than the
                // eviction in `advance` can drop in one turn of the event loop.
                self.excess().into_iter().for_each(|serial| self.drop_entry(serial));
                self.keys.insert(name.clone(), now)
            }
        };
        if self.keys.add_reader(serial, id, |reader| self.clients.get(reader).is_some()) && !hears_all {
            self.begun.push(name);
        }
    }

    /// Notes that a key's version is asked for just before a client's read. Returns the id for the answer, or `None`
    /// if the question is not wanted.
    pub(super) fn add_recent(&mut self, id: ClientId, name: Name, now: Instant) -> Option<ReadId> {
        self.recent.add((id, name), now)
    }

    /// Takes the reply to a question for a key's version.
    pub(in crate::redis::session) fn on_version(&mut self, read: ReadId, reply: Option<Reply>) {
        let version = match reply {
            _ if self.planted.is(Mutant::TrustRecentRead) => Some(Bytes::new()),
            // A slice would keep the replies of the whole batch alive.
            Some(Reply::Bulk(version)) => Some(Bytes::copy_from_slice(&version)),
            Some(_) | None => None,
        };
        if let Some(reader) = self.recent.on_version(read, version) {
            self.drop_reader(reader);
        }
    }

    /// Invalidates a key for the clients that have read it. A write calls this as it starts, so that its client does
    /// not find the old value in its cache after the reply.
    pub(super) fn invalidate(&mut self, database: &Database, key: &Bytes) {
        let name = Name { database: database.clone(), key: key.clone() };
        self.keys.serial_of(&name).into_iter().for_each(|serial| self.drop_entry(serial));
    }

    /// Like [`invalidate`](Self::invalidate), for a client with NOLOOP that overwrites the key. That client no longer
    /// tracks the key, and is not told so.
    pub(super) fn overwrite(&mut self, id: ClientId, database: &Database, key: &Bytes) {
        let serial = self.keys.serial_of(&Name { database: database.clone(), key: key.clone() });
        let Some(Entry { name, readers, .. }) = serial.and_then(|serial| self.keys.remove(serial)) else {
            return;
        };
        self.steps += 1 + readers.len();
        for reader in readers {
            match self.clients.get_mut(reader).filter(|_| reader == id) {
                Some(client) => client.begin_overwrite(name.key.clone()),
                None => self.clients.tell(reader, database.keyspace(), &name.key),
            }
        }
    }

    /// Empties the caches of all clients that may have a key of a database.
    pub(super) fn invalidate_all(&mut self, database: &Database) {
        if let Some(followed) = self.followed.get_mut(database) {
            followed.start_over(&mut self.clients, self.keys.next);
        }
    }

    /// Empties the caches of all clients that may have a key of any database.
    pub(super) fn invalidate_databases(&mut self) {
        self.followed
            .values_mut()
            .for_each(|followed| followed.start_over(&mut self.clients, self.keys.next));
    }

    /// Takes a node's answer to a poll.
    pub(in crate::redis::session) fn on_names(&mut self, now: Instant, request: RequestId, names: &Names) {
        self.followed.values_mut().for_each(|followed| followed.feed.on_names(now, request, names));
    }

    /// Takes the outcome of one of the tracker's jobs. After a failure the key counts as expired or changed.
    pub(in crate::redis::session) fn on_outcome(&mut self, number: u64, outcome: Outcome) {
        let reply = if let Outcome::Commands(_, mut replies) = outcome { replies.next() } else { None };
        self.asking -= 1;
        if number & VERSION_JOB != 0 {
            return self.on_version(number & !VERSION_JOB, reply);
        }
        let left_ms = if let Some(Reply::Integer(left_ms)) = reply { left_ms } else { 0 };
        self.answers.push((number, if self.planted.is(Mutant::TrackWithoutExpiry) { -1 } else { left_ms }));
    }

    /// Does the work that is due. Call this before the sessions run, because they rely on the feeds' status.
    #[inline]
    pub(in crate::redis::session) fn advance(&mut self, now: Instant, host: &dyn Host) {
        if self.is_idle() {
            return;
        }
        self.step_feeds(now, host);
        for (serial, left_ms) in self.answers.drain(..) {
            self.keys.set_expiry(serial, u64::try_from(left_ms).ok().map(|ms| now.after_ms(ms + 1)), now);
        }
        while self.steps < REDIS_TRACKING_STEPS_PER_TURN {
            if let Some(serial) = self.keys.expired(now) {
                self.drop_entry(serial);
            } else if let Some(reader) = self.recent.expire(now) {
                self.drop_reader(reader);
            } else if !self.take_names(now) {
                let Some(serial) = self.excess() else { break };
                self.drop_entry(serial);
            }
        }
    }

    /// Asks the leaders when the newly tracked keys expire, so that this node can invalidate them at that time. The
    /// polls for changed keys would report an expiry too late. Also asks for the versions of the keys that were
    /// reported after a recent read.
    #[inline]
    pub(in crate::redis::session) fn ask_leaders(&mut self, jobs: &mut Vec<(JobId, Job)>) {
        for (read, Name { database, key }) in self.reported.drain(..) {
            let mut commands = Box::<Commands>::default();
            commands.push_version(&key);
            jobs.push((
                JobId { conn: Self::CONN, number: read | VERSION_JOB },
                Job::Commands(database, commands),
            ));
            self.asking += 1;
        }
        while self.asking < REDIS_TRACKING_ASKS_MAX
            && let Some((number, Name { database, key })) = self.keys.take_unasked()
        {
            // A hash field may have expired between the client's read and this request. So the request also covers
            // expiries in the last `past_ms` milliseconds.
            let past_ms = (2 * REDIS_TRACKING_EXPIRY_WAIT_MS).to_string();
            let words = vec!["OBJECT".into(), "NEXTEXPIRY".into(), key.clone(), past_ms.into()];
            let Ok(call) = Call::parse(words) else { continue };
            let mut commands = Box::<Commands>::default();
            commands.push(&call);
            jobs.push((JobId { conn: Self::CONN, number }, Job::Commands(database.clone(), commands)));
            self.asking += 1;
        }
    }

    /// Takes a connection whose session has an invalidation to write.
    #[inline]
    pub(in crate::redis::session) fn take_woken(&mut self) -> Option<ConnId> {
        while let Some(id) = self.targets.orphans.pop() {
            self.clients.orphan(id);
        }
        self.clients.woken.pop_first()
    }

    #[inline]
    pub(in crate::redis::session) fn take_poll(&mut self) -> Option<LocalRequest> {
        self.polls.queued.pop_front()
    }

    #[inline]
    pub(in crate::redis::session) fn end_turn(&mut self) {
        self.steps = 0;
    }

    /// Whether a database's feed runs, and is past its start.
    pub(super) fn has_started(&self, database: &Database) -> bool {
        self.followed.get(database).is_some_and(|followed| followed.feed.status != Status::Starting)
    }

    /// When [`advance`](Self::advance) next has work, if nothing else happens.
    #[inline]
    pub(in crate::redis::session) fn deadline(&self) -> Option<Instant> {
        let is_woken = !(self.clients.woken.is_empty() && self.targets.orphans.is_empty());
        if is_woken || !self.answers.is_empty() || self.excess().is_some() {
            return Some(Instant(0));
        }
        let due = |it: &Followed| if it.feed.names.is_empty() { it.feed.due } else { Instant(0) };
        self.followed
            .values()
            .map(due)
            .chain(
                [self.keys.deadline(), self.recent.deadline(), self.targets.deadline()].into_iter().flatten(),
            )
            .min()
    }

    pub(in crate::redis::session) fn client_count(&self) -> usize {
        self.clients.len()
    }

    pub(in crate::redis::session) fn key_count(&self) -> usize {
        self.keys.len()
    }

    fn is_idle(&self) -> bool {
        self.followed.is_empty()
            && self.keys.len() == 0
            && self.answers.is_empty()
            && self.recent.deadline().is_none()
    }

    /// The oldest entry, if the keys take more memory than they may. Without clients they may take none.
    fn excess(&self) -> Option<Serial> {
        let oldest = self.keys.oldest()?;
        (self.clients.len() == 0 || self.keys.bytes > self.budget.cap(REDIS_TRACKED_BYTES_MAX))
            .then_some(oldest)
    }

    fn step_feeds(&mut self, now: Instant, host: &dyn Host) {
        let epoch = host.table().map_or(Epoch(0), |table| table.epoch);
        let has_new_table = std::mem::replace(&mut self.epoch, epoch) != epoch;
        self.followed
            .retain(|_, it| !it.holders.is_empty() || now < it.used_at.after_ms(REDIS_TRACKING_IDLE_MS));
        for (database, followed) in
            self.followed.iter_mut().filter(|it| has_new_table || it.1.feed.due <= now)
        {
            let loss = followed.feed.step(database.keyspace(), now, host, &mut self.polls);
            let is_deaf = is_hopeless(followed.feed.status) && !self.planted.is(Mutant::TrackWhenCutOff);
            if is_deaf || loss == Some(Loss::Gap) {
                followed.close_holders(database, &mut self.clients, self.keys.next);
            } else if loss.is_some() && !self.planted.is(Mutant::TrackPastFlush) {
                followed.start_over(&mut self.clients, self.keys.next);
            }
        }
    }

    /// Takes one changed key of each database, and tells its readers and listeners. A recent reader may have seen the
    /// change, and stays until the key's version shows that it has not. Returns whether there was any key.
    fn take_names(&mut self, now: Instant) -> bool {
        let before = self.steps;
        for (database, followed) in &mut self.followed {
            let Some(key) = followed.feed.names.pop_front() else { continue };
            let name =
                Name { database: database.clone(), key: if key == EMPTY_KEY { Bytes::new() } else { key } };
            let entry = self.keys.serial_of(&name).and_then(|serial| self.keys.remove(serial));
            let readers = entry.map(|entry| entry.readers).unwrap_or_default();
            self.steps += 1 + readers.len();
            for id in readers {
                let may_ask = self.asking + self.reported.len() < REDIS_TRACKING_ASKS_MAX;
                let Some(read) = may_ask.then(|| self.recent.on_report(id, &name)).flatten() else {
                    self.clients.tell(id, database.keyspace(), &name.key);
                    continue;
                };
                // The entry is new, because the old one may have had the expiry from before the change.
                let serial =
                    self.keys.serial_of(&name).unwrap_or_else(|| self.keys.insert(name.clone(), now));
                self.keys.add_reader(serial, id, |_| true);
                self.reported.push((read, name.clone()));
            }
            for &id in &followed.listeners {
                let Some(client) = self.clients.get(id) else { continue };
                self.steps += 1 + client.prefixes.len() / 16;
                if client.has_prefix_of(&name.key) {
                    self.clients.tell(id, database.keyspace(), &name.key);
                }
            }
        }
        self.steps > before
    }

    /// Tells one reader of a key, unless that has been told since its read.
    fn drop_reader(&mut self, (id, name): (ClientId, Name)) {
        self.steps += 1;
        if self.keys.remove_reader(&name, id) {
            self.clients.tell(id, name.database.keyspace(), &name.key);
        }
    }

    /// Removes an entry, and tells its readers.
    fn drop_entry(&mut self, serial: Serial) {
        let Some(entry) = self.keys.remove(serial) else { return };
        self.steps += 1 + entry.readers.len();
        for id in entry.readers {
            self.clients.tell(id, entry.name.database.keyspace(), &entry.name.key);
        }
    }
}

impl Followed {
    /// Tells all clients that may have cached a key of this database to empty their caches. Afterwards only the BCAST
    /// clients (`listeners`) remain in `holders`. The others are added again by their next read.
    fn start_over(&mut self, clients: &mut Clients, next_serial: Serial) {
        self.first_serial = next_serial;
        let holders = std::mem::replace(&mut self.holders, self.listeners.clone());
        holders.into_iter().for_each(|id| clients.tell_all(id));
    }

    fn close_holders(&mut self, database: &Database, clients: &mut Clients, next_serial: Serial) {
        if !self.holders.is_empty() {
            log::warn!(
                "{} Redis clients that track keys are closed: they may have missed changes in {}",
                self.holders.len(),
                database.keyspace()
            );
        }
        for &id in &self.holders {
            clients.get_mut(id).into_iter().for_each(|client| client.has_missed = true);
        }
        self.listeners.clear();
        self.start_over(clients, next_serial);
    }
}

/// Whether a feed with this status may fail to report changes in time, so that clients cannot rely on it for
/// invalidations.
fn is_hopeless(status: Status) -> bool {
    matches!(status, Status::Deaf | Status::Eventual)
}
