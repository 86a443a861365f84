//! Decides which commands bring each key of the copy to the source's state. It does no I/O.
//!
//! A key's commands run in their order, and different keys run side by side. No command is ever sent twice. If the
//! outcome of one is unknown or not as at the source, its key is *doubtful*, and is fetched from the source.
//!
//! ```text
//!           a batch fails, or a probe finds that the key has expired here
//! in step ------------------------------------------------------------> doubtful
//!    ^                                                                     | fetched at offset X
//!    '---------- the stream passes X ---------- ahead <--------------------'
//!                                                 | the value is refused
//!                                               unfit ---- SET or DEL ----> in step
//! ```
//! The commands for a key that is doubtful, ahead or unfit are skipped.
//!
//! A real replica expires nothing by itself, but the cluster does. So a key may expire here just before a command
//! arrives that found it alive at the source, and perhaps renewed it. Such a command is preceded by a probe.

use super::changes::{Name, is};
use crate::files::collection::commands::Words;
use crate::files::collection::stream;
use crate::limits::{EXPIRING_KEYS_BITS, SLICE_BYTES, SLICE_ELEMENTS_MAX, SLICE_STREAM_ELEMENTS_MAX};
use ahash::{AHashMap, AHashSet};
use bytes::Bytes;
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_values::reply::{Fate, Reply};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use twox_hash::XxHash3_64;

pub(super) struct Replica {
    /// The commands that are yet to be sent, by key. No queue is empty.
    queues: BTreeMap<Name, VecDeque<Step>>,
    /// The bytes of the words that were queued since all queues were last empty.
    queued_bytes: usize,
    /// For each move between two lists (such as LMOVE), by its number: the element that its pop returned, and that its
    /// push will add. It is `None` if the pop has failed.
    moved: AHashMap<u64, Option<Bytes>>,
    moves: u64,
    doubtful: BTreeSet<Name>,
    /// The keys that were fetched, each with the offset up to which its value has all changes.
    ahead: AHashMap<Name, u64>,
    unfit: AHashSet<Name>,
    /// The keys that were found impossible to store ("unfit") since the last `take_rejected`, each with the reason.
    rejected: Vec<(Name, String)>,
    /// A bitmap, indexed by a hash of the key, of the keys that may expire. One bit is set if a key has ever had a TTL,
    /// and another if one of its hash fields has. A hash collision is harmless: it only causes a needless check (probe)
    /// of whether the key has expired.
    expiring: Vec<u64>,
}

struct Step {
    words: Words,
    role: Role,
    /// Whether an EXISTS goes before the command. Both are in one batch, so that the key cannot expire between them.
    is_probed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// The command stores all or part of a value from the snapshot or from a fetch. If the cluster refuses it, the key
    /// is left out, because fetching the same value again would not help.
    Copy,
    /// A command of the source.
    Change,
    /// A probe, or a command on fields, whose reply shows whether something has expired here.
    Probe,
    /// The pop half of a move between two lists (such as LMOVE), with the move's number.
    Pop(u64),
    /// The push half of the move with this number. Its element is filled in once the pop has returned it.
    Push(u64),
}

/// What can expire.
#[derive(Clone, Copy)]
enum Expiry {
    Key,
    Field,
}

/// Commands for one key, which run in one atomic step.
pub(super) struct Batch {
    pub(super) name: Name,
    pub(super) commands: Vec<Words>,
    roles: Vec<Role>,
}

/// What has become of a batch.
pub(super) enum Outcome {
    Replies(Vec<Reply>),
    /// The batch has changed nothing, and would be refused again.
    Refused(String),
    /// The batch may have been applied, or may succeed later.
    Failed,
}

impl Replica {
    pub(super) fn new() -> Self {
        Self {
            queues: BTreeMap::new(),
            queued_bytes: 0,
            moved: AHashMap::new(),
            moves: 0,
            doubtful: BTreeSet::new(),
            ahead: AHashMap::new(),
            unfit: AHashSet::new(),
            rejected: Vec::new(),
            expiring: vec![0; EXPIRING_KEYS_BITS / 64],
        }
    }

    /// Queues a command that copies a value of the snapshot at `offset`.
    pub(super) fn load(&mut self, offset: u64, name: &Name, words: Words) {
        self.note_expiry(name, &words);
        if self.is_in_step(offset, name) {
            self.push(name, words, Role::Copy);
        }
    }

    /// Queues the commands that copy a value which was fetched at `offset`. The key must be doubtful.
    pub(super) fn refresh(&mut self, offset: u64, name: &Name, commands: Vec<Words>) {
        self.doubtful.remove(name);
        self.unfit.remove(name);
        self.ahead.insert(name.clone(), offset);
        for words in commands {
            self.note_expiry(name, &words);
            self.push(name, words, Role::Copy);
        }
    }

    /// Queues a command of the source that ends at `offset`.
    pub(super) fn run(&mut self, offset: u64, name: &Name, words: Words) {
        self.change(offset, name, words, Role::Change);
    }

    /// Queues both halves of a move between two lists.
    pub(super) fn shift(
        &mut self,
        offset: u64,
        (source, pop): (&Name, Words),
        (target, push): (&Name, Words),
    ) {
        self.moves += 1;
        if self.change(offset, source, pop, Role::Pop(self.moves)) {
            self.change(offset, target, push, Role::Push(self.moves));
        } else {
            self.fetch(offset, target);
        }
    }

    /// Notes that a key has changed at `offset` in a way that only the source knows.
    pub(super) fn fetch(&mut self, offset: u64, name: &Name) {
        if !self.is_ahead(offset, name) {
            self.doubt(name);
        }
    }

    /// Leaves a key out, and deletes what was stored of it.
    pub(super) fn reject(&mut self, name: &Name, why: String) {
        self.drop_queue(name);
        if self.unfit.insert(name.clone()) {
            self.rejected.push((name.clone(), why));
            if name.key.len() <= KEY_BYTES_MAX {
                self.push(name, vec!["DEL".into(), name.key.clone()], Role::Copy);
            }
        }
    }

    /// Takes the next batch of each key that has one. Their outcomes must be reported before the next call.
    pub(super) fn take_batches(&mut self) -> Vec<Batch> {
        let (mut batches, mut orphans) = (Vec::with_capacity(self.queues.len()), Vec::new());
        for (name, queue) in &mut self.queues {
            let mut batch = Batch { name: name.clone(), commands: Vec::new(), roles: Vec::new() };
            let (mut words, mut bytes) = (0, 0);
            while let Some(step) = queue.front_mut() {
                if let Role::Push(number) = step.role {
                    match self.moved.get(&number) {
                        Some(Some(element)) => step.words.push(element.clone()),
                        Some(None) => {
                            orphans.push(name.clone());
                            break;
                        }
                        None => break,
                    }
                    step.role = Role::Change;
                }
                (words, bytes) = (words + step.words.len(), bytes + size_of_words(&step.words));
                let is_full = words > SLICE_ELEMENTS_MAX
                    || bytes > SLICE_BYTES
                    || batch.commands.len() >= SLICE_STREAM_ELEMENTS_MAX;
                if is_full && !batch.commands.is_empty() {
                    break;
                }
                if step.is_probed {
                    batch.roles.push(Role::Probe);
                    batch.commands.push(vec!["EXISTS".into(), name.key.clone()]);
                    words += 2;
                }
                batch.roles.push(step.role);
                batch.commands.extend(queue.pop_front().map(|step| step.words));
            }
            batches.extend((!batch.commands.is_empty()).then_some(batch));
        }
        self.queues.retain(|_, queue| !queue.is_empty());
        orphans.iter().for_each(|name| self.doubt(name));
        batches
    }

    pub(super) fn report(&mut self, batch: Batch, outcome: Outcome) {
        let Batch { name, roles, .. } = batch;
        let (replies, mut refusal) = match outcome {
            Outcome::Replies(replies) => (replies, None),
            Outcome::Refused(why) => (Vec::new(), Some(why)),
            Outcome::Failed => (Vec::new(), None),
        };
        let mut done = 0;
        for (&role, reply) in roles.iter().zip(replies) {
            match (role, reply) {
                (_, Reply::Error(error)) => {
                    refusal = (error.fate == Fate::Refused).then(|| error.text.into_owned());
                    break;
                }
                (Role::Copy, reply) if stream::has_dropped_pending(&reply) => {
                    refusal = Some(stream::DROPPED_PENDING.to_owned());
                    break;
                }
                (Role::Pop(number), Reply::Bulk(element)) => drop(self.moved.insert(number, Some(element))),
                (Role::Pop(_), _) | (Role::Probe, Reply::Integer(0)) => break,
                (Role::Probe, Reply::Array(fields)) if fields.contains(&Reply::Integer(-2)) => break,
                (_, _) => {}
            }
            done += 1;
        }
        let failed = &roles[done..];
        self.lose_pops(failed.iter().copied());
        match refusal {
            _ if failed.is_empty() => {}
            Some(why) if failed.iter().all(|&role| role == Role::Copy) => self.reject(&name, why),
            Some(_) | None => self.doubt(&name),
        }
    }

    /// Removes from `ahead` the keys that were fetched at or before `offset`, since the replication stream has caught
    /// up with them. Call it once the commands up to `offset` have run and no key is waiting to be fetched.
    pub(super) fn pass(&mut self, offset: u64) {
        self.ahead.retain(|_, fetched| *fetched > offset);
    }

    /// Notes that all queued commands have run.
    pub(super) fn rest(&mut self) {
        self.moved.clear();
        self.queued_bytes = 0;
    }

    pub(super) fn take_rejected(&mut self) -> Vec<(Name, String)> {
        std::mem::take(&mut self.rejected)
    }

    pub(super) fn queued_keys(&self) -> usize {
        self.queues.len()
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// The keys that must be fetched.
    pub(super) fn doubtful(&self) -> impl Iterator<Item = &Name> {
        self.doubtful.iter()
    }

    /// The keys that the source has and the copy lacks.
    pub(super) fn unfit(&self) -> impl ExactSizeIterator<Item = &Name> {
        self.unfit.iter()
    }

    /// Queues a command of the source, unless it is to be skipped. Returns whether it was queued.
    fn change(&mut self, offset: u64, name: &Name, words: Words, role: Role) -> bool {
        let (command, option) =
            (words[0].to_ascii_lowercase(), |at: usize| words.get(at).map_or(&[][..], |word| word));
        let overwrites = command == b"del" || command == b"set" && !is(option(3), "keepttl");
        let keeps_field_ttl = match &command[..] {
            b"hincrby" => true,
            b"hsetex" => {
                words[2..].iter().take_while(|word| !is(word, "fields")).any(|word| is(word, "keepttl"))
            }
            _ => false,
        };
        let needs_probe = !overwrites && self.may_expire(name, Expiry::Key);
        self.note_expiry(name, &words);
        if overwrites && !self.is_ahead(offset, name) {
            self.unfit.remove(name);
        }
        if keeps_field_ttl && self.may_expire(name, Expiry::Field) {
            self.fetch(offset, name);
        }
        if !self.is_in_step(offset, name) {
            return false;
        }
        let shows_expiry = matches!(&command[..], b"hpexpireat" | b"hpersist" | b"hsetex");
        let role = if shows_expiry { Role::Probe } else { role };
        self.push_step(name, Step { words, role, is_probed: needs_probe })
    }

    fn push(&mut self, name: &Name, words: Words, role: Role) {
        self.push_step(name, Step { words, role, is_probed: false });
    }

    /// Returns whether the command was queued.
    fn push_step(&mut self, name: &Name, step: Step) -> bool {
        if name.key.len() > KEY_BYTES_MAX {
            if !is(&step.words[0], "del") {
                self.reject(name, format!("the key is longer than {KEY_BYTES_MAX} bytes"));
            }
            return false;
        }
        self.queued_bytes += size_of::<Step>() + size_of_words(&step.words);
        self.queues.entry(name.clone()).or_default().push_back(step);
        true
    }

    fn doubt(&mut self, name: &Name) {
        self.drop_queue(name);
        self.doubtful.insert(name.clone());
    }

    fn drop_queue(&mut self, name: &Name) {
        let steps = self.queues.remove(name).unwrap_or_default();
        self.lose_pops(steps.iter().map(|step| step.role));
    }

    fn lose_pops(&mut self, roles: impl Iterator<Item = Role>) {
        let lost =
            roles.filter_map(|role| if let Role::Pop(number) = role { Some((number, None)) } else { None });
        self.moved.extend(lost);
    }

    fn is_ahead(&self, offset: u64, name: &Name) -> bool {
        self.ahead.get(name).is_some_and(|&fetched| offset <= fetched)
    }

    fn is_in_step(&self, offset: u64, name: &Name) -> bool {
        !self.is_ahead(offset, name) && !self.doubtful.contains(name) && !self.unfit.contains(name)
    }

    fn note_expiry(&mut self, name: &Name, words: &[Bytes]) {
        let expiry = match &words[0].to_ascii_lowercase()[..] {
            b"pexpireat" => Expiry::Key,
            b"set" if words.get(3).is_some_and(|option| is(option, "pxat")) => Expiry::Key,
            b"hpexpireat" | b"hsetex" => Expiry::Field,
            _ => return,
        };
        let bit = bit_of(name, expiry);
        self.expiring[bit / 64] |= 1 << (bit % 64);
    }

    fn may_expire(&self, name: &Name, expiry: Expiry) -> bool {
        let bit = bit_of(name, expiry);
        self.expiring[bit / 64] >> (bit % 64) & 1 == 1
    }
}

fn bit_of(name: &Name, expiry: Expiry) -> usize {
    XxHash3_64::oneshot_with_seed(name.database << 1 | expiry as u64, &name.key) as usize % EXPIRING_KEYS_BITS
}

fn size_of_words(words: &[Bytes]) -> usize {
    words.iter().map(|word| size_of::<Bytes>() + word.len()).sum()
}
