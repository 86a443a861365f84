//! Reads a batch at its leader, and finds its distinct keys. No bytes may cause a panic.

use super::list::PageWanted;
use super::pop::Pop;
use super::progress::Collector;
use super::{IS_ANNOUNCED, IS_LONG, SHOWS_SCRIPTS, Verb, is_plain_key};
use crate::call::{Access, Call};
use crate::limits::{LONG_BATCH_KEYS_MAX, REDIS_BATCH_RUNS_MAX};
use crate::reply::Reply;
use crate::single_key::{Mark, Replies, Setting};
use crate::step::StepLimits;
use crate::table::{Class, Flags};
use crate::timing::{Clock, Longest, Stopwatch, Timings};
use bytes::Bytes;
use gtstore_protocol::limits::{LARGE_COMMAND_BYTES_MAX, REDIS_TRANSACTION_KEYS_MAX};
use gtstore_protocol::wire::codec::{Cursor, Reader};
use gtstore_protocol::wire::field::Field;
use std::ops::{Range, RangeInclusive};
use twox_hash::XxHash3_64;

const TOO_LARGE_A_STEP: Reply = Reply::fixed_error(
    "ERR too large for one atomic step; nothing was changed; name fewer keys at a time, or see --redis-step-bytes",
);

/// A decoded batch. It shares the bytes that it was read from.
#[derive(Debug)]
pub struct Batch {
    pub(super) bytes: Bytes,
    pub(super) seed: u64,
    pub(super) keys: Vec<BatchKey>,
    pub(super) mentions: Vec<Mention>,
    pub(super) steps: Vec<Step>,
    /// Where the commands of each connection end in `steps`.
    pub(super) run_ends: Vec<usize>,
    /// The texts of scripts, which the leader compiles before it runs the batch.
    pub(super) texts: Vec<Bytes>,
    /// The encoded sectors, if the batch asks for a [count](super::count).
    pub(super) counted: Option<Bytes>,
    pub(super) page_wanted: Option<Box<PageWanted>>,
    /// Whether the leader keeps replies that do not fit the receipt in a separate register. Otherwise a retry does not
    /// get them.
    pub has_reply_register: bool,
    /// Whether writes go on once their replies have filled the receipt. Otherwise they are left to the next batch.
    pub may_outgrow_receipt: bool,
    /// Times the present attempt at the batch.
    pub(super) stopwatch: Option<Stopwatch>,
    /// Whether the batch runs as a long step from the start.
    pub is_long: bool,
    shows_scripts: bool,
    is_announced: bool,
    needs_time: bool,
    reaches: bool,
    pops: bool,
}

/// A key that a batch names.
#[derive(Clone, Debug)]
pub struct BatchKey {
    pub key: Bytes,
    /// The key's hash, as in [`gtstore_engine::HashedKey`].
    pub hash: u64,
    pub access: KeyAccess,
}

/// What a batch may do with a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyAccess {
    /// The batch needs to know only whether the key exists.
    Presence,
    /// The batch needs to know only whether the key exists, and when it expires.
    Expiry,
    /// The batch does not change the key.
    Read,
    /// The batch may read and change the key.
    Write,
    /// The batch may change the key, and needs nothing of the old value. That must hold for every command on the key,
    /// because the first of them may be skipped if its connection's commands stop early.
    Overwrite,
}

impl KeyAccess {
    /// The access that serves two commands on one key.
    #[inline]
    fn with(self, other: Self) -> Self {
        match (self, other) {
            _ if self == other => self,
            (Self::Presence, Self::Expiry) | (Self::Expiry, Self::Presence) => Self::Expiry,
            (Self::Presence | Self::Expiry, Self::Read) | (Self::Read, Self::Presence | Self::Expiry) => {
                Self::Read
            }
            _ => Self::Write,
        }
    }
}

/// One occurrence of a key in a command.
#[derive(Clone, Debug)]
pub(super) struct Mention {
    /// The key's position in [`Batch::keys`].
    pub(super) place: usize,
    /// For a command such as SET or MSET that is encoded in the compact form: where this key's value is in the batch's
    /// bytes.
    pub(super) value: Range<usize>,
}

/// One command, or one MULTI. It names at least one key, unless it is a script or the like, which can use unnamed keys.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) what: What,
    pub(super) mentions: Range<usize>,
    pub(super) writes: bool,
}

#[derive(Debug)]
pub(super) enum What {
    Quick(Verb),
    Call(Call),
    Multi(Box<Multi>),
    Pop(Box<Pop>),
}

#[derive(Debug, Default)]
pub(super) struct Multi {
    /// The index of each watched key in the batch, and the version that the key had when it was watched.
    pub(super) guards: Vec<(usize, Mark)>,
    /// For each guard: the latest versions of its key between which it has had only quiet changes.
    pub(super) quiet: Vec<Option<RangeInclusive<u64>>>,
    pub(super) calls: Vec<Call>,
}

struct Decoder<'a> {
    bytes: &'a Bytes,
    cursor: Cursor<'a>,
    batch: Batch,
    mentions_max: usize,
    /// A hash table that finds repeated keys, and is at most half full. An entry is a key's index plus one, or 0 if
    /// empty.
    table: Vec<u32>,
}

impl Batch {
    /// Whether the sender has asked for the batch's place in the order of messages.
    #[must_use]
    pub fn is_announced(&self) -> bool {
        self.is_announced
    }

    /// The random number that the sender has drawn for the batch.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Reads a batch; none if it is malformed, is over a cap, or names a key that clients cannot use.
    #[must_use]
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let mut cursor =
            Cursor::over(Some(&bytes[..]).filter(|bytes| bytes.len() <= LARGE_COMMAND_BYTES_MAX)?);
        let (seed, head) = (cursor.u64().ok()?, cursor.u32().ok()?);
        let is_long = head & IS_LONG != 0;
        let keys_max = if is_long { LONG_BATCH_KEYS_MAX } else { REDIS_TRANSACTION_KEYS_MAX };
        let named = Some((head & !(SHOWS_SCRIPTS | IS_ANNOUNCED | IS_LONG)) as usize)
            .filter(|&named| named <= keys_max && 5 * named <= cursor.left())?;
        let batch = Self {
            bytes: bytes.clone(),
            seed,
            keys: Vec::with_capacity(named),
            mentions: Vec::with_capacity(named),
            steps: Vec::with_capacity(named),
            run_ends: Vec::with_capacity(named.min(REDIS_BATCH_RUNS_MAX)),
            texts: Vec::new(),
            counted: None,
            page_wanted: None,
            has_reply_register: false,
            may_outgrow_receipt: false,
            stopwatch: None,
            is_long,
            shows_scripts: head & SHOWS_SCRIPTS != 0,
            is_announced: head & IS_ANNOUNCED != 0,
            needs_time: false,
            reaches: false,
            pops: false,
        };
        let table = vec![0; (2 * named).next_power_of_two()];
        let mut decoder = Decoder { bytes, cursor, batch, mentions_max: named, table };
        while decoder.cursor.left() > 0 {
            decoder.run()?;
        }
        let mut batch = decoder.batch;
        if batch.reaches {
            // A script may read any key of the batch before that key is overwritten, so all old values must be loaded.
            batch.keys.iter_mut().for_each(|key| key.access = KeyAccess::Write);
        }
        Some(batch)
    }

    /// Tells the guards which changes do not count. `quiet` gives versions of a key that are the same to WATCH.
    #[inline]
    pub fn excuse_guards(&mut self, quiet: impl Fn(&[u8]) -> Option<RangeInclusive<u64>>) {
        for step in &mut self.steps {
            if let What::Multi(multi) = &mut step.what {
                multi.quiet = multi.guards.iter().map(|&(place, _)| quiet(&self.keys[place].key)).collect();
            }
        }
    }

    /// Begins to time an attempt at the batch, if there is a clock.
    pub fn start_timing(&mut self, clock: Option<Clock>) {
        self.stopwatch = clock.map(|clock| Stopwatch::start(clock, self.shows_scripts));
    }

    /// Returns the times since [`start_timing`](Self::start_timing), and the longest command if one has run long.
    pub fn stop_timing(&self) -> Option<(Timings, Option<Longest>)> {
        Some(self.stopwatch.as_ref()?.stop(self.mentions.len().max(self.steps.len())))
    }

    /// The name and the first key of a command, for the report of a stall.
    pub(super) fn describe(&self, step: &Step) -> (String, Option<Bytes>) {
        let name = match &step.what {
            What::Call(call) => return call.describe(),
            What::Pop(pop) => return pop.call.describe(),
            What::Quick(verb) => verb.name(),
            What::Multi(_) => Verb::Multi.name(),
        };
        let first = self.mentions[step.mentions.clone()].first();
        (name.to_uppercase(), first.map(|mention| self.keys[mention.place].key.clone()))
    }

    /// The batch's distinct keys.
    #[must_use]
    pub fn keys(&self) -> &[BatchKey] {
        &self.keys
    }

    /// The leader may load only the first `count` keys of a batch, which can end in the middle of one command's keys.
    /// Returns the remaining keys of that command, which the leader must load too.
    #[must_use]
    pub fn rest_of_command(&self, count: usize) -> &[BatchKey] {
        let end_of = |step: &Step| self.mentions[step.mentions.clone()].iter().map(|it| it.place + 1).max();
        let end = self.steps.iter().filter_map(end_of).find(|&end| end >= count);
        end.and_then(|end| self.keys.get(count..end)).unwrap_or_default()
    }

    /// Whether the batch names more keys than a step with these limits may use.
    #[inline]
    #[must_use]
    pub fn has_too_many_keys(&self, limits: StepLimits) -> bool {
        self.keys.len() > limits.keys()
    }

    /// The replies to a batch that is too large for its step, and so does not run.
    #[must_use]
    pub fn refuse(&self, setting: Setting) -> Replies {
        let mut replies = Collector::new(self, setting);
        for _ in &self.run_ends {
            replies.explain(&TOO_LARGE_A_STEP);
            replies.end_run(true);
        }
        replies.finish()
    }

    /// Whether the batch may use keys that it does not name.
    #[must_use]
    pub fn reaches(&self) -> bool {
        self.reaches
    }

    /// Whether a command of the batch takes elements from a queue, waits for some, or settles a loan.
    #[must_use]
    pub fn pops(&self) -> bool {
        self.pops
    }

    /// Whether the batch may set a TTL.
    #[must_use]
    pub fn needs_time(&self) -> bool {
        self.needs_time
    }
}

impl<'a> Decoder<'a> {
    fn run(&mut self) -> Option<()> {
        let length = self.cursor.count("run", usize::MAX, 1).ok()?;
        let left_after = self.cursor.left() - length;
        while self.cursor.left() > left_after {
            self.step()?;
        }
        let is_valid = self.cursor.left() == left_after && self.batch.run_ends.len() < REDIS_BATCH_RUNS_MAX;
        is_valid.then(|| self.batch.run_ends.push(self.batch.steps.len()))
    }

    fn step(&mut self) -> Option<()> {
        let (first, writes) = (self.batch.mentions.len(), |call: &Call| call.access() != Access::Read);
        let (writes, what) = match self.head()? {
            (Verb::Text, 1) => {
                return self.word().map(|text| self.batch.texts.push(self.bytes.slice_ref(text)));
            }
            (Verb::Count, 1) => {
                return self.word().map(|sectors| self.batch.counted = Some(self.bytes.slice_ref(sectors)));
            }
            (Verb::List, 1) => {
                let wanted = PageWanted::decode(self.bytes.slice_ref(self.word()?));
                return wanted.map(|wanted| self.batch.page_wanted = Some(wanted.into()));
            }
            (Verb::Call, count) => self.call(count).map(|call| (writes(&call), What::Call(call)))?,
            (Verb::Multi, count) => {
                self.multi(count).map(|multi| (multi.calls.iter().any(writes), What::Multi(multi.into())))?
            }
            (verb @ (Verb::Pop | Verb::EarlyPop), 1) => {
                self.pop(verb == Verb::EarlyPop).map(|pop| (writes(&pop.call), What::Pop(pop.into())))?
            }
            (verb, count) => {
                self.quick(verb, count)?;
                (verb.access() != KeyAccess::Read, What::Quick(verb))
            }
        };
        let mentions = first..self.batch.mentions.len();
        (!mentions.is_empty() || self.batch.reaches)
            .then(|| self.batch.steps.push(Step { what, mentions, writes }))
    }

    fn quick(&mut self, verb: Verb, count: usize) -> Option<()> {
        let has_values = verb.takes(count).then(|| verb.has_values())?;
        for _ in 0..count >> u8::from(has_values) {
            let key = self.word()?;
            let length = if has_values { self.word()?.len() } else { 0 };
            let end = self.bytes.len() - self.cursor.left();
            self.mention(key, verb.access(), end - length..end)?;
        }
        Some(())
    }

    fn call(&mut self, count: usize) -> Option<Call> {
        let mut args = Vec::with_capacity(count);
        for _ in 0..count {
            args.push(self.bytes.slice_ref(self.word()?));
        }
        let call =
            Call::decode(args).filter(|call| matches!(call.spec.class, Class::Keys(_)) || call.reaches())?;
        let access = match call.access() {
            Access::Read if !call.spec.flags.has(Flags::OUTLINES) => KeyAccess::Read,
            Access::Read if call.spec.flags.has(Flags::UNVERSIONED) => KeyAccess::Expiry,
            Access::Read => KeyAccess::Presence,
            Access::Overwrite => KeyAccess::Overwrite,
            Access::Update => KeyAccess::Write,
        };
        self.batch.needs_time |= matches!(access, KeyAccess::Write | KeyAccess::Overwrite);
        self.batch.reaches |= call.reaches();
        let of_queues = [Flags::POPS, Flags::MOVES, Flags::BLOCKING, Flags::SETTLES];
        self.batch.pops |= of_queues.into_iter().any(|flag| call.spec.flags.has(flag));
        call.keys().try_for_each(|key| self.mention(key, access, 0..0).map(drop))?;
        Some(call)
    }

    fn pop(&mut self, is_early: bool) -> Option<Pop> {
        let waiter = u64::from_le_bytes(self.word()?.try_into().ok()?);
        let (Verb::Call, count) = self.head()? else { return None };
        let call = self.call(count).filter(|call| call.spec.flags.has(Flags::BLOCKING))?;
        Some(Pop { waiter, call, is_early, ahead: Vec::new() })
    }

    fn multi(&mut self, count: usize) -> Option<Multi> {
        let mut multi = Multi::default();
        for _ in 0..count {
            match self.head()? {
                (Verb::Call, count) => multi.calls.push(self.call(count)?),
                (Verb::Guard, 2) => {
                    let (key, mark) = (self.word()?, self.bytes.slice_ref(self.word()?));
                    let mark = Mark::read(&mut Reader::new(mark), "mark").ok()?;
                    multi.guards.push((self.mention(key, KeyAccess::Read, 0..0)?, mark));
                }
                _ => return None,
            }
        }
        Some(multi)
    }

    #[inline]
    fn head(&mut self) -> Option<(Verb, usize)> {
        Some((Verb::of(self.cursor.u8().ok()?)?, self.cursor.count("words", usize::MAX, 4).ok()?))
    }

    #[inline]
    fn word(&mut self) -> Option<&'a [u8]> {
        self.cursor.slice("word", LARGE_COMMAND_BYTES_MAX).ok()
    }

    /// Records an occurrence of a key, which is a slice of the batch's bytes. Returns its index among the distinct
    /// keys.
    #[inline]
    fn mention(&mut self, key: &[u8], access: KeyAccess, value: Range<usize>) -> Option<usize> {
        if !is_plain_key(key) || self.batch.mentions.len() == self.mentions_max {
            return None;
        }
        let (hash, keys, mask) = (XxHash3_64::oneshot(key), &mut self.batch.keys, self.table.len() - 1);
        // Clients do not know the seed, so they cannot choose keys that crowd one part of the table.
        let mut at = ((hash ^ self.batch.seed).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize & mask;
        let place = loop {
            let Some(place) = (self.table[at] as usize).checked_sub(1) else {
                keys.push(BatchKey { key: self.bytes.slice_ref(key), hash, access });
                self.table[at] = keys.len() as u32;
                break keys.len() - 1;
            };
            let known = &mut keys[place];
            if known.hash == hash && known.key == key {
                known.access = known.access.with(access);
                break place;
            }
            at = (at + 1) & mask;
        };
        self.batch.mentions.push(Mention { place, value });
        Some(place)
    }
}
