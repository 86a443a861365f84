//! Buffers a connection's pipelined commands at the node that received them. They are encoded once, cut into *runs* of
//! consecutive commands whose keys have one leader, and copied into batches for that leader.

use super::{IS_ANNOUNCED, IS_LONG, KeyAccess, SHOWS_SCRIPTS, Verb, is_plain_key};
use crate::call::{Access, Call};
use crate::commands::Listings;
use crate::limits::{
    LONG_BATCH_KEYS_MAX, REDIS_BATCH_KEYS, REDIS_BATCH_RUNS_MAX, REDIS_LARGE_SET_BYTES,
    REDIS_SHORT_RUN_COMMANDS,
};
use crate::single_key::{Mark, needs_room};
use crate::table::Flags;
use bytes::Bytes;
use gtstore_protocol::limits::{LARGE_VALUE_BYTES_MAX, REDIS_BATCH_BYTES, REDIS_TRANSACTION_KEYS_MAX};
use gtstore_protocol::ring::hash_slot;
use gtstore_protocol::types::{KeyspaceId, SectorId};
use gtstore_protocol::wire::client::Action;
use gtstore_protocol::wire::codec::{Cursor, Writer};
use gtstore_protocol::wire::field::Field;

/// The bytes at the start of a batch: the seed and the count of keys.
const HEAD_BYTES: usize = 12;

/// Commands on keys that must take effect in their order.
#[derive(Clone, Debug, Default)]
pub struct Commands {
    bytes: Vec<u8>,
    /// The hash slot of each key that the commands name.
    slots: Vec<u16>,
    entries: Vec<Entry>,
    /// The text of each script, with the position of its entry. A batch normally names a script by its digest alone.
    texts: Vec<(usize, Bytes)>,
    /// The entries before this one are done.
    first: usize,
    /// The entries before this one must not be [scattered](super::Scatter) again.
    in_order_until: usize,
    /// The most commands of the next run, once a leader has ended one early.
    run_max: Option<usize>,
    /// Whether the only command gets a batch of its own, and a [long step](crate::step). It needs level 13.
    pub is_long: bool,
    /// Whether the commands need a place in the order of messages: a PUBLISH is among them, or their client is
    /// subscribed.
    pub is_announced: bool,
    /// For a MULTI after WATCH: the keyspace in which its guards hold.
    pub watched_in: Option<KeyspaceId>,
}

/// One command, or one MULTI.
#[derive(Clone, Copy, Debug)]
struct Entry {
    name: &'static str,
    /// Where the entry ends in the `bytes` and in the `slots` of its [`Commands`].
    end: (usize, usize),
    /// The length of the entry's longest key; `usize::MAX` if the entry may not be in any batch.
    key_bytes: usize,
    writes: bool,
    grows: bool,
    needs_time: bool,
    has_loan: bool,
    /// Whether a limit has refused the command when it was sent alone.
    needs_batch: bool,
}

/// The conditions that decide whether a command can be sent in a batch with others.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    /// The cluster's limit on the length of a key, in bytes.
    pub key_bytes_max: usize,
    /// Whether the cluster's time is known. If it is not, a leader may refuse a whole batch because of one command that
    /// needs the time.
    pub knows_time: bool,
}

/// The leading commands of a pipeline whose keys all belong to one group of shards, and so have one leader.
#[derive(Clone, Copy, Debug)]
pub struct Run {
    pub group: SectorId,
    /// The number of commands in the run.
    pub count: usize,
    /// Some command of the run may change a key.
    pub writes: bool,
    grows: bool,
    is_long: bool,
    bytes: usize,
    keys: usize,
}

/// A batch under construction, to which the commands of further connections can be added.
#[derive(Debug, Default)]
pub struct Draft {
    bytes: Vec<u8>,
    runs: usize,
    keys: usize,
    writes: bool,
    grows: bool,
    is_long: bool,
    /// Whether the leader is to report the commands that the batch's scripts call. It needs level 12.
    pub shows_scripts: bool,
    /// Whether the leader is to announce the batch. It needs level 13.
    pub is_announced: bool,
}

impl Commands {
    /// Adds a command if it is one of the most common ones, which need no [`Call`]. Returns its name if so.
    #[inline]
    pub fn push_quick<'a>(
        &mut self,
        name: &[u8],
        words: impl ExactSizeIterator<Item = &'a [u8]>,
    ) -> Option<&'static str> {
        let verb = Verb::quick(name, words.len())?;
        self.put_head(verb, words.len());
        let (has_values, mut key_bytes) = (verb.has_values(), 0);
        for (at, word) in words.enumerate() {
            self.put_word(word);
            if !has_values || at % 2 == 0 {
                key_bytes = key_bytes.max(self.note_key(word));
            } else if verb == Verb::Set && word.len() >= REDIS_LARGE_SET_BYTES {
                key_bytes = usize::MAX;
            }
        }
        let (name, writes) = (verb.name(), verb.access() != KeyAccess::Read);
        let grows = writes && verb != Verb::Del;
        self.entries.push(Entry { key_bytes, writes, grows, ..self.blank(name) });
        Some(name)
    }

    /// Adds any command on keys.
    pub fn push(&mut self, call: &Call) {
        let Some((name, words)) = call.args.split_first() else { return };
        if self.push_quick(name, words.iter().map(|word| &word[..])).is_none() {
            let mut entry = self.blank(call.spec.name);
            self.put_call(call, &[], &mut entry);
            self.entries.push(entry);
        }
    }

    /// Adds the question for a key's version, which needs level 11. The reply is a string that differs after any change
    /// of the key, or nil if the key can change without that.
    pub fn push_version(&mut self, key: &[u8]) {
        self.put_head(Verb::Versions, 1);
        self.put_word(key);
        let key_bytes = self.note_key(key);
        self.entries.push(Entry { key_bytes, ..self.blank(Verb::Versions.name()) });
    }

    /// Adds a script together with the results of KEYS, SCAN or DBSIZE that were collected for it (its listings). They
    /// are encoded in place of the script's text. From feature level 11 on, the leader answers with a
    /// [`Lack`](crate::commands::Lack) if the script needs a listing that was not sent.
    pub fn push_listed(&mut self, call: &Call, listings: &Listings) {
        let mut entry = self.blank(call.spec.name);
        self.put_call(call, &listings.encode(), &mut entry);
        self.entries.push(entry);
    }

    /// Adds the blocking pop of the waiting client `waiter`. The pop does not take elements that clients who have
    /// waited longer will get. If it `is_early`, which needs level 12, it takes nothing while such clients wait.
    pub fn push_pop(&mut self, waiter: u64, call: &Call, is_early: bool) {
        self.put_head(if is_early { Verb::EarlyPop } else { Verb::Pop }, 1);
        self.put_word(&waiter.to_le_bytes());
        let mut entry = self.blank(call.spec.name);
        self.put_call(call, &[], &mut entry);
        self.entries.push(entry);
    }

    /// Adds a MULTI with the versions that its keys had when they were watched. Its reply is an array, or nil if one of
    /// those keys has changed.
    pub fn push_multi<'a>(
        &mut self,
        guards: impl ExactSizeIterator<Item = (&'a Bytes, Mark)>,
        calls: impl ExactSizeIterator<Item = &'a Call>,
    ) {
        self.put_head(Verb::Multi, guards.len() + calls.len());
        let mut entry = self.blank(Verb::Multi.name());
        for (key, mark) in guards {
            let mut encoded = Writer::default();
            mark.write(&mut encoded);
            self.put_head(Verb::Guard, 2);
            self.put_word(key);
            self.put_word(&encoded.into_bytes());
            entry.key_bytes = entry.key_bytes.max(self.note_key(key));
        }
        calls.for_each(|call| self.put_call(call, &[], &mut entry));
        self.entries.push(Entry { end: self.end(), ..entry });
    }

    /// Marks the first command as done, and returns its name.
    #[inline]
    pub fn pop(&mut self) -> Option<&'static str> {
        let name = self.entries.get(self.first)?.name;
        self.first += 1;
        Some(name)
    }

    /// The names of the commands that are not done.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.entries[self.first..].iter().map(|entry| entry.name)
    }

    /// Whether a command that is not done may change a key.
    #[must_use]
    pub fn writes(&self) -> bool {
        self.entries[self.first..].iter().any(|entry| entry.writes)
    }

    /// Whether there is a script among the commands.
    #[must_use]
    pub fn has_scripts(&self) -> bool {
        !self.texts.is_empty()
    }

    /// Whether the first command is a pop with a loan.
    #[inline]
    #[must_use]
    pub fn first_has_loan(&self) -> bool {
        self.entries.get(self.first).is_some_and(|entry| entry.has_loan)
    }

    /// Marks the command at index `count` so that it is never sent in a batch.
    pub fn set_apart(&mut self, count: usize) {
        if let Some(entry) = self.entries.get_mut(self.first.saturating_add(count)) {
            entry.key_bytes = usize::MAX;
        }
    }

    /// Notes that a leader has run `count` of the `sent` commands of a run. It reads the keys of them all, so after a
    /// run that has ended early, each further one is at most twice as long as what the last has achieved.
    pub fn note_progress(&mut self, count: usize, sent: usize) {
        if count < sent || self.run_max.is_some() {
            self.run_max = Some((2 * count).max(REDIS_SHORT_RUN_COMMANDS));
        }
    }

    /// Adds the texts of the first command's scripts to its encoding. Returns false if it has none, or if they were
    /// added before.
    pub fn spell_out(&mut self) -> bool {
        let (mut spelled, start, first) = (Self::default(), self.start().0, self.first);
        let mut texts: Vec<&Bytes> = self.texts.iter().filter(|it| it.0 == first).map(|it| &it.1).collect();
        texts.sort_unstable();
        texts.dedup();
        for text in texts {
            spelled.put_head(Verb::Text, 1);
            spelled.put_word(text);
        }
        let added = spelled.bytes.len();
        if added == 0 || self.bytes.get(start) == Some(&(Verb::Text as u8)) {
            return false;
        }
        self.bytes.splice(start..start, spelled.bytes);
        self.entries[first..].iter_mut().for_each(|entry| entry.end.0 += added);
        true
    }

    /// Removes all commands, and keeps their memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.slots.clear();
        self.entries.clear();
        self.texts.clear();
        (self.first, self.in_order_until, self.run_max) = (0, 0, None);
        (self.is_announced, self.is_long) = (false, false);
        self.watched_in = None;
    }

    /// The number of commands that are not done.
    #[inline]
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len() - self.first
    }

    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes of memory that the buffers have allocated.
    #[inline]
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.capacity() + 2 * self.slots.capacity() + size_of::<Entry>() * self.entries.capacity()
    }

    /// The bytes that all commands take in a batch.
    #[inline]
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The hash slot of each key that the commands which are not done name.
    #[inline]
    #[must_use]
    pub fn slots(&self) -> &[u16] {
        &self.slots[self.start().1..]
    }

    /// The first command; none if that is a MULTI or a waiter's pop.
    #[must_use]
    pub fn first_call(&self) -> Option<Call> {
        self.call_at(0)
    }

    /// The first command, if it may go straight to its key when no other shares its batch: a small SET without options,
    /// or a small write with [`Flags::LONE`].
    #[must_use]
    pub fn lone_call(&self) -> Option<Call> {
        let (entry, start) = (self.entries.get(self.first)?, self.start());
        let is_small = entry.end.1 - start.1 == 1 && entry.end.0 - start.0 < REDIS_LARGE_SET_BYTES;
        let call = (is_small && entry.writes && !entry.needs_batch).then(|| self.first_call())??;
        let flags = call.spec.flags;
        (flags.has(Flags::LONE) || (flags.has(Flags::SET) && call.args.len() == 3)).then_some(call)
    }

    /// The key of the only command that is not done, if that is a GET.
    #[inline]
    #[must_use]
    pub fn lone_get(&self) -> Option<&[u8]> {
        let (_, bytes, _) =
            self.entry_at(0).filter(|(entry, ..)| self.len() == 1 && entry.key_bytes != usize::MAX)?;
        // The verb is followed by the count of words, and by the length of the key.
        bytes.strip_prefix(&[Verb::Get as u8])?.get(2 * size_of::<u32>()..)
    }

    /// Makes the first command go in a batch even if it is alone.
    pub fn keep_in_batch(&mut self) {
        self.entries.iter_mut().skip(self.first).take(1).for_each(|entry| entry.needs_batch = true);
    }

    /// The command at index `count` among those that are not done; `None` if that is a MULTI or a waiter's pop.
    #[must_use]
    pub fn call_at(&self, count: usize) -> Option<Call> {
        let (bytes, mut texts) = self.encoded_at(count)?;
        let mut cursor = Cursor::over(&bytes);
        read_call(read_head(&mut cursor)?, &mut cursor, &bytes, &mut texts)
    }

    /// The commands of the first entry, if that is a MULTI without guards.
    #[must_use]
    pub fn first_multi(&self) -> Option<Vec<Call>> {
        let (bytes, mut texts) = self.encoded_at(0)?;
        let mut cursor = Cursor::over(&bytes);
        let (Verb::Multi, count) = read_head(&mut cursor)? else { return None };
        (0..count).map(|_| read_call(read_head(&mut cursor)?, &mut cursor, &bytes, &mut texts)).collect()
    }

    /// A copy of the bytes of the command at this index among those that are not done, and the texts of its scripts.
    fn encoded_at(&self, count: usize) -> Option<(Bytes, impl Iterator<Item = &Bytes>)> {
        let texts = self.texts.iter().filter(move |it| it.0 == self.first + count).map(|it| &it.1);
        Some((Bytes::copy_from_slice(self.entry_at(count)?.1), texts))
    }

    /// The longest prefix of the commands that can go to one leader in one batch. `None` if the first command cannot be
    /// batched.
    pub fn run(&self, terms: Terms, group_of: impl Fn(u16) -> SectorId) -> Option<Run> {
        let mut start = self.start();
        let group = group_of(*self.slots.get(start.1)?);
        let mut run =
            Run { group, count: 0, writes: false, grows: false, is_long: self.is_long, bytes: 0, keys: 0 };
        let keys_max = if self.is_long { LONG_BATCH_KEYS_MAX } else { REDIS_TRANSACTION_KEYS_MAX };
        for entry in self.entries[self.first..].iter().take(self.run_max.unwrap_or(usize::MAX)) {
            let slots = &self.slots[start.1..entry.end.1];
            let (bytes, keys) = (run.bytes + entry.end.0 - start.0, run.keys + slots.len());
            let fits = match run.count {
                0 => bytes <= LARGE_VALUE_BYTES_MAX && keys <= keys_max,
                _ => bytes <= REDIS_BATCH_BYTES && keys <= REDIS_BATCH_KEYS,
            };
            let is_plain = entry.key_bytes <= terms.key_bytes_max && (terms.knows_time || !entry.needs_time);
            if !(fits && is_plain) || slots.is_empty() || slots.iter().any(|&slot| group_of(slot) != group) {
                break;
            }
            let (writes, grows) = (run.writes || entry.writes, run.grows || entry.grows);
            (run, start) = (Run { count: run.count + 1, writes, grows, bytes, keys, ..run }, entry.end);
        }
        (run.count > 0).then_some(run)
    }

    /// The group of each of the leading reads whose keys have only one.
    pub(super) fn groups_of_reads(&self, terms: Terms, group_of: impl Fn(u16) -> SectorId) -> Vec<SectorId> {
        let group_at = |at: usize| {
            let (entry, _, slots) = self.entry_at(at).filter(|_| self.first >= self.in_order_until)?;
            let group = group_of(*slots.first()?);
            let is_plain = !entry.writes && entry.key_bytes <= terms.key_bytes_max;
            (is_plain && slots[1..].iter().all(|&slot| group_of(slot) == group)).then_some(group)
        };
        (0..REDIS_SHORT_RUN_COMMANDS).map_while(group_at).collect()
    }

    /// Makes the first `count` commands go one run after the other.
    pub(super) fn keep_in_order(&mut self, count: usize) {
        self.in_order_until = self.first + count;
    }

    /// Adds the command at index `at` of `other`, which must be no script.
    pub(super) fn push_copy(&mut self, other: &Self, at: usize) {
        let Some((&entry, bytes, slots)) = other.entry_at(at) else { return };
        self.bytes.extend_from_slice(bytes);
        self.slots.extend_from_slice(slots);
        self.entries.push(Entry { end: self.end(), ..entry });
    }

    /// Adds the command that asks for the versions of the keys of the read at index `at` of `other`. Fails for a MULTI,
    /// and for a read whose reply does not follow from the values of the keys that it names.
    pub(super) fn push_versions(&mut self, other: &Self, at: usize) -> Option<()> {
        let ((&entry, bytes, slots), start) = (other.entry_at(at)?, self.bytes.len());
        if matches!(Verb::of(*bytes.first()?)?, Verb::Get | Verb::MGet | Verb::Versions) {
            self.bytes.extend_from_slice(bytes);
            self.bytes[start] = Verb::Versions as u8;
        } else {
            let call = other
                .call_at(at)
                .filter(|call| !call.reaches() && !call.spec.flags.has(Flags::UNVERSIONED))?;
            self.put_head(Verb::Versions, call.keys().count());
            call.keys().for_each(|key| self.put_word(key));
        }
        self.slots.extend_from_slice(slots);
        self.entries.push(Entry { end: self.end(), ..entry });
        Some(())
    }

    /// The command at this index among those that are not done, with its bytes and its hash slots.
    fn entry_at(&self, at: usize) -> Option<(&Entry, &[u8], &[u16])> {
        let at = self.first + at;
        let entry = self.entries.get(at)?;
        let start = at.checked_sub(1).map_or((0, 0), |last| self.entries[last].end);
        Some((entry, &self.bytes[start.0..entry.end.0], &self.slots[start.1..entry.end.1]))
    }

    /// Where the first command begins in `bytes` and in `slots`.
    #[inline]
    fn start(&self) -> (usize, usize) {
        self.first.checked_sub(1).map_or((0, 0), |last| self.entries[last].end)
    }

    #[inline]
    fn end(&self) -> (usize, usize) {
        (self.bytes.len(), self.slots.len())
    }

    #[inline]
    fn blank(&self, name: &'static str) -> Entry {
        Entry {
            name,
            end: self.end(),
            key_bytes: 0,
            writes: false,
            grows: false,
            needs_time: false,
            has_loan: false,
            needs_batch: false,
        }
    }

    fn put_call(&mut self, call: &Call, listings: &[u8], entry: &mut Entry) {
        self.put_head(Verb::Call, usize::from(call.loan.is_some()) + call.args.len());
        if let Some(loan) = call.loan {
            self.put_word(&loan.word());
            entry.has_loan = true;
        }
        match call.args.split_last().filter(|_| call.spec.flags.has(Flags::SCRIPT)) {
            Some((text, words)) => {
                words.iter().map(|word| &word[..]).chain([listings]).for_each(|word| self.put_word(word));
                self.texts.push((self.entries.len(), text.clone()));
            }
            None => call.args.iter().for_each(|word| self.put_word(word)),
        }
        // A script that names no key is sent to the leader of hash slot 0, and so are KEYS and the like. That is the
        // right one if all shards have the same owners.
        if call.reaches() && call.keys().next().is_none() {
            self.slots.push(0);
        }
        call.keys().for_each(|key| entry.key_bytes = entry.key_bytes.max(self.note_key(key)));
        entry.writes |= call.access() != Access::Read;
        entry.grows |= needs_room(call);
        (entry.needs_time, entry.end) = (entry.writes, self.end());
    }

    #[inline]
    fn put_head(&mut self, verb: Verb, count: usize) {
        self.bytes.push(verb as u8);
        self.bytes.extend_from_slice(&length(count));
    }

    #[inline]
    fn put_word(&mut self, word: &[u8]) {
        self.bytes.extend_from_slice(&length(word.len()));
        self.bytes.extend_from_slice(word);
    }

    /// Records a key's hash slot. Returns the key's length for [`Entry::key_bytes`], or `usize::MAX` if no batch may
    /// name it.
    #[inline]
    fn note_key(&mut self, key: &[u8]) -> usize {
        self.slots.push(hash_slot(key));
        if is_plain_key(key) { key.len() } else { usize::MAX }
    }
}

impl Draft {
    /// Whether a connection's commands (`run`) still fit into this batch. An empty batch takes any.
    #[must_use]
    pub fn has_room(&self, run: &Run) -> bool {
        self.runs == 0
            || (self.runs < REDIS_BATCH_RUNS_MAX
                && !(self.is_long || run.is_long)
                && self.bytes.len() + run.bytes <= REDIS_BATCH_BYTES
                && self.keys + run.keys <= REDIS_BATCH_KEYS)
    }

    /// Adds the run that [`Commands::run`] has found in these commands.
    pub fn add(&mut self, commands: &Commands, run: &Run) {
        if self.runs == 0 {
            self.bytes.reserve(HEAD_BYTES + 4 + run.bytes.max(512));
            self.bytes.extend_from_slice(&[0; HEAD_BYTES]);
        }
        self.bytes.extend_from_slice(&length(run.bytes));
        self.bytes.extend_from_slice(&commands.bytes[commands.start().0..][..run.bytes]);
        (self.runs, self.keys, self.is_long) = (self.runs + 1, self.keys + run.keys, run.is_long);
        (self.writes, self.grows) = (self.writes || run.writes, self.grows || run.grows);
        self.is_announced |= commands.is_announced;
    }

    /// Finishes the batch. `seed` is random, and decides what SPOP and the like choose.
    #[must_use]
    pub fn seal(mut self, seed: u64) -> Action {
        if let Some(head) = self.bytes.first_chunk_mut::<HEAD_BYTES>() {
            head[..8].copy_from_slice(&seed.to_le_bytes());
            let flags = (u32::from(self.shows_scripts) * SHOWS_SCRIPTS)
                | (u32::from(self.is_announced) * IS_ANNOUNCED)
                | (u32::from(self.is_long) * IS_LONG);
            head[8..].copy_from_slice(&(u32::from_le_bytes(length(self.keys)) | flags).to_le_bytes());
        }
        Action::Redis { batch: self.bytes.into(), writes: self.writes, grows: self.grows }
    }
}

/// Reads a command's verb and count, behind the texts that may come before it.
fn read_head(cursor: &mut Cursor<'_>) -> Option<(Verb, u32)> {
    loop {
        match (Verb::of(cursor.u8().ok()?)?, cursor.u32().ok()?) {
            (Verb::Text, _) => cursor.slice("text", usize::MAX).ok()?,
            head => return Some(head),
        };
    }
}

/// Reads the words of a command from a cursor over `bytes`. A script gets the next of the `texts`.
fn read_call<'a>(
    (verb, count): (Verb, u32),
    cursor: &mut Cursor<'_>,
    bytes: &Bytes,
    texts: &mut impl Iterator<Item = &'a Bytes>,
) -> Option<Call> {
    let name = match verb {
        Verb::Multi
        | Verb::Guard
        | Verb::Text
        | Verb::Pop
        | Verb::EarlyPop
        | Verb::Versions
        | Verb::Count
        | Verb::List => return None,
        Verb::Call => None,
        quick => Some(Some(Bytes::from_static(quick.name().as_bytes()))),
    };
    let words = (0..count).map(|_| Some(bytes.slice_ref(cursor.slice("word", usize::MAX).ok()?)));
    let mut call = Call::decode(name.into_iter().chain(words).collect::<Option<_>>()?)?;
    if call.spec.flags.has(Flags::SCRIPT) {
        call.args.last_mut()?.clone_from(texts.next()?);
    }
    Some(call)
}

#[inline]
fn length(count: usize) -> [u8; 4] {
    u32::try_from(count).unwrap_or(u32::MAX).to_le_bytes()
}
