//! Writes the records of an import to the cluster, many at a time, and counts what becomes of them.

use super::FAILURES_TOLD;
use super::collection::{Slice, commands};
use super::databases::keyspace_of;
use super::lifetime::Lifetime;
use super::record::{Content, Place, Record};
use crate::ask::settings_in;
use crate::cluster::creation;
use crate::exit::{CommandResult, Exit, Failure, exit_of};
use crate::limits::IMPORT_BLOCK_BYTES;
use crate::window::Window;
use ahash::AHashMap;
use bytes::{Bytes, BytesMut};
use gtstore_client::store::{IN_FLIGHT_BYTES, entry, written};
use gtstore_client::{Call, CallId, Context, Error, ErrorKind, Item, Outcome, Store, Target};
use gtstore_net::clock;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::ring::{Conflict, Level};
use gtstore_protocol::text::quoted;
use gtstore_protocol::wire::hello::EXPIRY_TIMES;
use gtstore_server::console::say;
use std::collections::hash_map::Entry;

/// The import stops after this many consecutive keys without a reply from any server. One of them must have been sent
/// after the first failed, since all keys in flight fail together when a single server is lost.
const SILENT_KEYS_MAX: u64 = 512;

/// What has become of the records so far.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) stored: u64,
    /// Values skipped because the key already had them.
    pub(super) there: u64,
    /// Values skipped because they had expired.
    pub(super) expired: u64,
    pub(super) failed: u64,
    /// The first failure's exit code is the command's.
    pub(super) exit: Option<Exit>,
    /// The prefix of a failed record's position in messages: the file's name if there are several files, or else empty.
    pub(super) label: String,
}

/// The writes of one file.
pub(super) struct Load<'a> {
    store: &'a mut Store,
    conflict: Conflict,
    /// Only a strong keyspace has collections.
    is_strong: bool,
    level: Level,
    /// The position in the file of a collection of which some slices have been sent, and more are to follow.
    unfinished: Option<Place>,
    waiting: AHashMap<CallId, Waiting>,
    /// The keys that have a request in flight. Each maps to the next record with the same key, if one has been read.
    /// That record is written once the request has finished.
    keys: AHashMap<Bytes, Option<Box<Next>>>,
    waiting_bytes: usize,
    window: Window,
    /// The rest of the block into which small keys and values are copied.
    block: BytesMut,
    silence: Silence,
}

/// The latest run of consecutive keys without a reply from any server.
#[derive(Default)]
struct Silence {
    keys: u64,
    /// The earliest position in the file among the unanswered records.
    from: Option<Place>,
    /// The position of the last record that was sent before the first one went unanswered.
    last_sent: Option<Place>,
    /// Whether a record that was sent after `last_sent` has gone unanswered too.
    has_lasted: bool,
}

/// A record in flight.
struct Waiting {
    key: Bytes,
    /// The record's position in the file, or that of the first record that it has replaced.
    place: Place,
    /// Bytes of key and value.
    size: usize,
    lifetime: Option<Lifetime>,
    /// How many earlier records with this key were dropped in favour of this one. They share its outcome.
    replaced: u64,
    step: Step,
}

/// A record that waits until an earlier write of its key has finished, together with its value.
type Next = (Waiting, Bytes);

/// The request that a record waits for.
enum Step {
    /// In a `siblings` keyspace the key is read first, and the value written only if it is missing. A blind put
    /// would add a duplicate sibling with every import.
    Looking { value: Bytes },
    /// The put is in flight.
    Writing,
    /// A SET is in flight, for a string that no put can carry.
    Setting,
    /// A slice of a collection is in flight.
    Adding { offset: u64, has_more: bool },
}

impl Tally {
    /// Counts a failure, and prints it if it is among the first.
    pub(super) fn fail(&mut self, what: impl std::fmt::Display, exit: Exit, why: &str) {
        self.failed += 1;
        self.exit.get_or_insert(exit);
        if self.failed <= FAILURES_TOLD {
            say(format_args!("gtstore: {}{what} not imported: {why}", self.label));
        }
    }
}

/// Creates the keyspace of a Redis database, as its first command would.
pub(super) fn create_database(store: &mut Store, database: u64) -> CommandResult {
    let name = keyspace_of(database);
    let choice = creation::database_choice(store)?;
    let placement = creation::create(store, &name, &name, choice).map_err(|error| {
        let text = format!("cannot create the keyspace {name} for database {database}: {error}");
        Failure::new(exit_of(&error), text)
    })?;
    creation::place(store, &name, &name, placement)
}

impl<'a> Load<'a> {
    /// Prepares to write to the store's current keyspace.
    pub(super) fn new(store: &'a mut Store) -> Result<Self, Failure> {
        let mut load = Self {
            window: Window::new(store.load_refusals()),
            store,
            conflict: Conflict::Lww,
            is_strong: false,
            level: Level::OLDEST,
            unfinished: None,
            waiting: AHashMap::new(),
            keys: AHashMap::new(),
            waiting_bytes: 0,
            block: BytesMut::new(),
            silence: Silence::default(),
        };
        load.read_settings().map(|()| load)
    }

    /// Creates the keyspace of a Redis database, unless it exists. Returns whether it was created.
    pub(super) fn provide(&mut self, database: u64, tally: &mut Tally) -> Result<bool, Failure> {
        self.drain(tally)?;
        let table = self.store.table(Target::Any)?;
        if table.keyspace(&keyspace_of(database)).is_some() {
            return Ok(false);
        }
        create_database(self.store, database).map(|()| true)
    }

    /// Writes later records to another keyspace, once those in flight have ended.
    pub(super) fn switch(&mut self, keyspace: String, tally: &mut Tally) -> CommandResult {
        self.drain(tally)?;
        self.store.switch_keyspace(keyspace);
        self.read_settings()
    }

    /// Whether a record replaces an earlier one of its key.
    pub(super) fn replaces(&self) -> bool {
        self.conflict == Conflict::Lww
    }

    /// Starts to write a record, once there is room for it.
    pub(super) fn submit(&mut self, place: Place, record: Record, tally: &mut Tally) -> CommandResult {
        let (size, Record { key, value, lifetime }) = (record.weight(), record);
        let key = self.keep(key);
        let waits_for_key = self.conflict == Conflict::Siblings || matches!(value, Content::Slice(_));
        self.make_room(tally)?;
        // Records with the same key run one at a time, so that the last one wins or sees the earlier ones.
        while waits_for_key && self.keys.contains_key(&key) {
            self.wait_for_one(tally)?;
        }
        let mut waiting =
            Waiting { key: key.clone(), place, size, lifetime, replaced: 0, step: Step::Writing };
        let value = match value {
            Content::String(value) => self.keep(value),
            Content::Slice(slice) => {
                self.add(waiting, slice, tally);
                return Ok(());
            }
        };
        self.unfinished = None;
        self.waiting_bytes += size;
        self.silence.sent(place);
        match self.keys.entry(key) {
            Entry::Vacant(free) => free.insert(None),
            // Of the records that wait for a key only the last is written, since it would replace the others.
            Entry::Occupied(mut busy) => {
                if let Some((earlier, _)) = busy.get().as_deref() {
                    self.waiting_bytes -= earlier.size;
                    (waiting.place, waiting.replaced) = (earlier.place, earlier.replaced + 1);
                }
                busy.insert(Some(Box::new((waiting, value))));
                return Ok(());
            }
        };
        match self.conflict {
            Conflict::Lww => self.put(waiting, value, None),
            Conflict::Siblings => {
                let call =
                    self.store.submit(Call::Get { item: self.item(&waiting.key, self.store.options().r) });
                self.waiting.insert(call, Waiting { step: Step::Looking { value }, ..waiting });
            }
        }
        Ok(())
    }

    /// Processes a reply, or returns when the store's waker is used.
    pub(super) fn wait(&mut self, tally: &mut Tally) -> CommandResult {
        if let Some((call, outcome)) = self.store.next_done_or_woken()? {
            self.take(call, outcome, tally);
        }
        Ok(())
    }

    /// Waits for all records in flight.
    pub(super) fn drain(&mut self, tally: &mut Tally) -> CommandResult {
        while !self.waiting.is_empty() {
            self.wait_for_one(tally)?;
        }
        Ok(())
    }

    /// Fails if the servers have stopped replying.
    pub(super) fn check_heard(&self, name: &str) -> CommandResult {
        self.silence.check(name)
    }

    /// The position of the first record whose outcome is not known yet.
    pub(super) fn first_in_flight(&self) -> Option<Place> {
        self.waiting.values().map(|waiting| waiting.place).chain(self.unfinished).min()
    }

    fn read_settings(&mut self) -> CommandResult {
        let mut table = self.store.table(Target::Any)?;
        if table.keyspace(&self.store.options().keyspace).is_none() {
            // A node may not have heard yet of a keyspace that was just created.
            table = self.store.table(Target::Manager).unwrap_or(table);
        }
        self.conflict = settings_in(&table, self.store.options())?.conflict;
        self.is_strong = table.keyspace(&self.store.options().keyspace).is_some_and(|(id, _)| id.is_strong());
        self.level = table.level;
        Ok(())
    }

    /// Takes over a key or a value. Small ones are copied into shared blocks: freeing each by itself, thousands of
    /// records later, would miss the CPU's cache.
    fn keep(&mut self, bytes: Vec<u8>) -> Bytes {
        if bytes.len() > IMPORT_BLOCK_BYTES / 8 {
            return bytes.into();
        }
        if self.block.capacity() < bytes.len() {
            self.block = BytesMut::with_capacity(IMPORT_BLOCK_BYTES);
        }
        self.block.extend_from_slice(&bytes);
        self.block.split().freeze()
    }

    fn item(&self, key: &Bytes, quorum: u8) -> Item {
        Item { key: key.clone(), ..self.store.item(b"", quorum) }
    }

    /// Sends a slice of a collection whose key has nothing in flight. Once a slice has failed, the collection's
    /// remaining slices are dropped.
    fn add(&mut self, waiting: Waiting, slice: Slice, tally: &mut Tally) {
        let Slice { kind, offset, has_more, .. } = slice;
        if offset > 0 && self.unfinished.is_none() {
            return;
        }
        if !self.is_strong {
            let why = format!(
                "only a strong keyspace can hold a {kind}; name one with -k, or make one: gtstore keyspace create \
                 NAME --strong"
            );
            return tally.fail(
                format_args!("{}, {}", waiting.place, quoted(&waiting.key)),
                Exit::Usage,
                &why,
            );
        }
        self.unfinished = has_more.then_some(waiting.place);
        self.waiting_bytes += waiting.size;
        self.silence.sent(waiting.place);
        self.keys.insert(waiting.key.clone(), None);
        let lifetime = waiting.lifetime.or(self.store.options().ttl_ms.map(Lifetime::For));
        let adds = commands::for_slice(&waiting.key, slice, lifetime, self.level);
        let call = self.store.submit(commands::batch(self.store, &waiting.key, adds));
        self.waiting.insert(call, Waiting { step: Step::Adding { offset, has_more }, ..waiting });
    }

    fn put(&mut self, writing: Waiting, value: Bytes, context: Option<Context>) {
        if self.is_strong && (value.len() > VALUE_BYTES_MAX || writing.key.is_empty()) {
            let lifetime = writing.lifetime.or(self.store.options().ttl_ms.map(Lifetime::For));
            let set = commands::for_string(&writing.key, value, lifetime);
            let call = self.store.submit(commands::batch(self.store, &writing.key, [set]));
            self.waiting.insert(call, Waiting { step: Step::Setting, ..writing });
            return;
        }
        let mut item = self.item(&writing.key, self.store.options().w);
        item.ttl_ms = match writing.lifetime {
            Some(Lifetime::Until(at)) if self.store.servers_have(EXPIRY_TIMES) => Some(at.as_ttl_ms()),
            // A TTL of 0 would mean no expiry.
            Some(until @ Lifetime::Until(_)) => Some(until.left_ms(clock::wall()).max(1)),
            Some(Lifetime::For(ms)) => Some(ms),
            None => item.ttl_ms,
        };
        let call = self.store.submit(Call::Put { item, value, context });
        self.waiting.insert(call, writing);
    }

    /// If the window is full, waits until a quarter of it is free. The next records are then sent together, so that
    /// many of them can share a request.
    fn make_room(&mut self, tally: &mut Tally) -> CommandResult {
        let fills = |load: &Self, quarters: usize| {
            4 * load.waiting.len() >= quarters * load.window.size()
                || 4 * load.waiting_bytes >= quarters * IN_FLIGHT_BYTES
        };
        if fills(self, 4) {
            self.store.send_submitted()?;
            while fills(self, 3) {
                self.wait_for_one(tally)?;
            }
        }
        Ok(())
    }

    fn wait_for_one(&mut self, tally: &mut Tally) -> CommandResult {
        let done = self.store.next_done()?;
        let (call, outcome) =
            done.ok_or_else(|| Failure::new(Exit::Unknown, "a write has had no outcome"))?;
        self.take(call, outcome, tally);
        Ok(())
    }

    /// Handles the outcome of a record's request.
    fn take(&mut self, call: CallId, outcome: Outcome, tally: &mut Tally) {
        let Some(mut waiting) = self.waiting.remove(&call) else { return };
        let outcome = match std::mem::replace(&mut waiting.step, Step::Writing) {
            Step::Looking { value } => match outcome.and_then(entry) {
                Ok(entry) if entry.values.iter().any(|version| version.value == value) => {
                    tally.there += 1;
                    Ok(())
                }
                Ok(entry) => {
                    // Replace a tombstone, but keep existing values: they have not been resolved.
                    let context = entry.values.is_empty().then_some(entry.context);
                    return self.put(waiting, value, context);
                }
                Err(error) => Err(error),
            },
            Step::Writing => outcome.and_then(written).map(|_| tally.stored += 1 + waiting.replaced),
            Step::Setting => {
                outcome.and_then(commands::written).map(|()| tally.stored += 1 + waiting.replaced)
            }
            Step::Adding { offset, has_more } => match outcome.and_then(commands::written) {
                Ok(()) => {
                    tally.stored += u64::from(!has_more);
                    Ok(())
                }
                Err(mut error) => {
                    self.unfinished.take_if(|place| *place == waiting.place);
                    if offset > 0 {
                        error.text += "; a part of it may be stored, which another import replaces";
                    }
                    Err(error)
                }
            },
        };
        let Waiting { key, place, size, replaced, .. } = waiting;
        self.waiting_bytes -= size;
        self.window.note_end(self.store.load_refusals());
        match outcome {
            Ok(()) => self.silence.end(),
            Err(error) => {
                tally.fail(format_args!("{place}, {}", quoted(&key)), exit_of(&error), &error.to_string());
                tally.failed += replaced;
                self.silence.note(place, &error);
            }
        }
        if let Some((next, value)) = self.keys.remove(&key).flatten().map(|next| *next) {
            self.keys.insert(key, None);
            self.put(next, value, None);
        }
    }
}

impl Silence {
    fn sent(&mut self, place: Place) {
        if self.keys == 0 {
            self.last_sent = Some(place);
        }
    }

    fn is_too_long(&self) -> bool {
        self.has_lasted && self.keys >= SILENT_KEYS_MAX
    }

    /// Ends the streak of unanswered keys, because a server has replied. If the streak has already stopped the import,
    /// it is kept, since it names the place to resume from.
    fn end(&mut self) {
        if !self.is_too_long() {
            *self = Self { last_sent: self.last_sent, ..Self::default() };
        }
    }

    /// Counts a failed record as unanswered, unless a server has refused it. An error without a reason means that no
    /// server replied.
    fn note(&mut self, place: Place, error: &Error) {
        let was_answered = match error.kind {
            ErrorKind::Failed | ErrorKind::Unknown | ErrorKind::Timeout => error.reason.is_some(),
            ErrorKind::Refused | ErrorKind::Conflict | ErrorKind::Usage => true,
        };
        if was_answered {
            return self.end();
        }
        self.keys += 1;
        self.has_lasted |= Some(place) > self.last_sent;
        self.from = Some(self.from.map_or(place, |from| from.min(place)));
    }

    fn check(&self, name: &str) -> CommandResult {
        let Some(from) = self.from.filter(|_| self.is_too_long()) else { return Ok(()) };
        let text = format!(
            "no server answered for {} keys in a row: the import has stopped. All before {from} of {name} is imported, \
             but for what failed earlier; see `gtstore health`, and import it again or go on from {from}",
            self.keys
        );
        Err(Failure::new(Exit::Unavailable, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_client::Reason;

    #[test]
    fn an_import_stops_for_a_silence_and_for_no_refusals() {
        let mut silence = Silence::default();
        let nobody = Error::new(ErrorKind::Failed, "no server");
        let refusal = Error { reason: Some(Reason::NoQuorum), ..nobody.clone() };
        silence.sent(Place::Line(3));
        for _ in 0..2 * SILENT_KEYS_MAX {
            silence.note(Place::Line(3), &nobody);
        }
        assert!(silence.check("all.tsv").is_ok(), "all were in flight together");
        silence.note(Place::Line(3), &refusal);
        for line in (1..SILENT_KEYS_MAX).chain([7]) {
            assert!(silence.check("all.tsv").is_ok(), "a server has replied");
            silence.note(Place::Line(line + 10), &nobody);
        }
        // Requests in flight at the stop: one is refused, one is stored, and one from an earlier line is lost.
        silence.note(Place::Line(9000), &refusal);
        silence.end();
        silence.note(Place::Line(9), &nobody);
        let text = silence.check("all.tsv").unwrap_err().text;
        assert!(
            text.contains("All before line 9 of all.tsv") && text.contains("go on from line 9"),
            "{text}"
        );
    }
}
