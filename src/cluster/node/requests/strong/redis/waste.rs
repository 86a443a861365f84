//! Finds the collections that have [waste](gtstore_values::waste), so that no client need write them to get it removed
//! (`docs/design/collections.md`, "Waste").
//!
//! ```text
//! each value that the leader proposes ------.
//!                                           +--> the shard's agenda --due--> a job: removes a portion, or sets the
//! a survey of the shard, once in each term -'                                       next time
//! ```
//! The agenda is only in the leader's memory. An entry may be needless or early, because the job decides.

use crate::env::Env;
use crate::limits::{
    SHED_AT_ONCE, SHED_MIRRORED_MS, SHED_PAUSE_MS, SHED_SLIGHT_MS, STRONG_SWEEP_KEYS, STRONG_SWEEP_SHARDS,
    SURVEY_READS_PER_PASS, SURVEYED_BYTES_MAX, SURVEYED_KEY_LOOKS,
};
use crate::replica::ballot_of;
use crate::requests::strong::consensus::dead::Need;
use crate::requests::strong::consensus::lead::Leads;
use bytes::Bytes;
use gtstore_engine::{HashedKey, Outline};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Ballot, Instant, Key, SectorId, Shard, Term, WallMs};
use gtstore_protocol::wire::backup::RESTORING;
use gtstore_values::register::{Register, is_reserved, may_be_collection};
use gtstore_values::waste::Waste;
use std::collections::{BTreeMap, BTreeSet};

/// What a leader knows of the waste in one shard.
#[derive(Debug, Default)]
pub struct Agenda {
    due: Timetable,
    /// The streams with little waste, which is removed late unless writes are refused.
    slight: Timetable,
    term: Term,
    /// The agenda covers the keys that were last written up to this ballot, so no survey reads them again.
    covered: Ballot,
    /// The hash tag at which the survey of `term` goes on; `None` once it is over.
    survey: Option<u32>,
    /// A mirror writes to the shard, and is expected to bring the source's removals until this time.
    mirrored_until: Instant,
}

/// The hash of a key whose value may have waste.
#[derive(Clone, Copy, Debug)]
pub struct Noted {
    hash: u64,
    waste: Waste,
}

/// The hashes of keys, each with one time.
#[derive(Debug, Default)]
struct Timetable {
    times: BTreeMap<u64, WallMs>,
    by_time: BTreeSet<(WallMs, u64)>,
}

/// Works through the agendas of all shards, a little at each step of the sweep.
#[derive(Debug, Default)]
pub struct Shedding {
    /// The shards that may have work. They take turns, from `next` on.
    shards: BTreeSet<Shard>,
    next: Shard,
    /// The disk reads that surveys may still cause in this pass of the sweep, in shards that have room.
    reads_left: usize,
    /// The keys that are due. `Strong::tick` takes them.
    pub found: Vec<(Shard, Key)>,
    /// Whether the jobs for earlier keys are unfinished.
    pub is_held_up: bool,
}

impl Noted {
    #[inline]
    pub fn of(key: &[u8], register: &Register) -> Option<Self> {
        let waste = Waste::of(key, register.kind, register.value.as_ref()?)?;
        Some(Self { hash: hash_of(key), waste })
    }
}

impl Agenda {
    /// Notes a value that is proposed. That may fail, so a value without waste removes no entry.
    pub fn note(&mut self, Noted { hash, waste }: Noted, now: WallMs) {
        match waste {
            Waste::From(ms) => self.due.lower(hash, WallMs(ms.max(now.0 + SHED_PAUSE_MS))),
            Waste::Slight => self.slight.lower(hash, WallMs(now.0 + SHED_SLIGHT_MS)),
        }
    }

    /// Drops the entries of dead keys that are removed, so that the agenda has no more entries than the shard has keys.
    pub fn forget(&mut self, dead: &[Key]) {
        if !self.is_at_rest() {
            dead.iter().for_each(|key| self.set(key, None));
        }
    }

    /// Notes a mirror's write. A removal here would change the key's version, and the mirror would copy it whole.
    pub fn note_mirror(&mut self, env: &Env) {
        if !env.is_planted(Mutant::ShedUnderMirror) {
            self.mirrored_until = env.now().after_ms(SHED_MIRRORED_MS);
        }
    }

    /// Sets when a key is due next, if ever. That must follow from a state of the key that is chosen.
    pub fn set(&mut self, key: &[u8], due: Option<WallMs>) {
        let hash = hash_of(key);
        self.slight.remove(hash);
        self.due.remove(hash);
        due.into_iter().for_each(|due| self.due.lower(hash, due));
    }

    /// Handles the sweep's visit to a shard that has had a checkpoint in the term of `latest`, so that this node's copy
    /// is complete.
    pub fn follow(&mut self, latest: Ballot, env: &Env) {
        if self.term != latest.term() {
            (self.term, self.survey) = (latest.term(), (!env.is_planted(Mutant::SkipSurvey)).then_some(0));
        } else if self.survey.is_none() {
            self.covered = latest;
        }
    }

    /// Has all keys surveyed again, because the cluster's time has gone back and entries may be too far ahead.
    pub fn survey_again(&mut self) {
        (self.term, self.covered) = Default::default();
    }

    pub fn is_at_rest(&self) -> bool {
        self.survey.is_none() && self.due.times.is_empty() && self.slight.times.is_empty()
    }

    /// Surveys the next keys, for up to `looks` of them. A value that is not in memory is left to a job, which takes
    /// from `reads_left`.
    fn survey_on(
        &mut self,
        shard: Shard,
        now: WallMs,
        looks: &mut usize,
        reads_left: &mut usize,
        env: &mut Env,
    ) {
        let Some(from) = self.survey.take() else { return };
        let (mut candidates, mut last) = (Vec::new(), None);
        for (tag, key, outline) in env.replica.engine.walk_from(shard, from) {
            // Stop only between different tags, because the survey resumes from a tag.
            if last.replace(tag) != Some(tag) && (*looks == 0 || candidates.len() >= *reads_left) {
                self.survey = Some(tag);
                break;
            }
            let is_candidate = !is_reserved(key) && self.is_unknown(&outline);
            *looks = looks.saturating_sub(if is_candidate { SURVEYED_KEY_LOOKS } else { 1 });
            candidates.extend(is_candidate.then(|| (Key::copy_from_slice(key), outline)));
        }
        for (key, outline) in candidates {
            let Some(sibling) = outline.winner() else { continue };
            let bytes = env.replica.engine.cached(sibling).filter(|bytes| bytes.len() <= SURVEYED_BYTES_MAX);
            match bytes.map(|it| Register::unseal(Bytes::copy_from_slice(it), sibling.stamp, sibling.expiry))
            {
                Some(Ok(register)) => {
                    Noted::of(&key, &register).into_iter().for_each(|it| self.note(it, now));
                }
                Some(Err(_)) | None => {
                    let reads = 1 + sibling.content.kind.value_bytes() / SURVEYED_BYTES_MAX;
                    *reads_left = reads_left.saturating_sub(reads);
                    self.due.lower(hash_of(&key), now);
                }
            }
        }
    }

    /// Whether a key may have waste that the agenda does not know of.
    fn is_unknown(&self, outline: &Outline) -> bool {
        outline.winner().is_some_and(|it| it.expiry != Some(WallMs::DELETED) && may_be_collection(it.stamp))
            && ballot_of(outline).is_some_and(|ballot| ballot > self.covered)
    }

    /// Adds the keys that are due to `found`. Each stays on the agenda, in case its job does not finish. Returns
    /// how many entries were due.
    fn take_due(
        &mut self,
        shard: Shard,
        now: WallMs,
        need: Need,
        found: &mut Vec<(Shard, Key)>,
        env: &Env,
    ) -> usize {
        let is_urgent = need == Need::Refusing && !env.is_planted(Mutant::KeepSlightWaste);
        let (slight_until, mut count) = (if is_urgent { WallMs(u64::MAX) } else { now }, 0);
        while count < SHED_AT_ONCE
            && found.len() < SHED_AT_ONCE
            && let Some(hash) = self.due.pop(now).or_else(|| self.slight.pop(slight_until))
        {
            let tag = (hash >> 32) as u32;
            let mut keys = env.replica.engine.walk_from(shard, tag).take_while(|entry| entry.0 == tag);
            if let Some((_, key, _)) = keys.find(|entry| hash_of(entry.1) == hash) {
                self.due.lower(hash, WallMs(now.0 + SHED_PAUSE_MS));
                found.push((shard, Key::copy_from_slice(key)));
            }
            count += 1;
        }
        count
    }
}

impl Timetable {
    /// Gives a hash this time, unless it has an earlier one.
    fn lower(&mut self, hash: u64, time: WallMs) {
        if self.times.get(&hash).is_none_or(|&known| time < known) {
            self.remove(hash);
            self.times.insert(hash, time);
            self.by_time.insert((time, hash));
        }
    }

    fn remove(&mut self, hash: u64) {
        if let Some(time) = self.times.remove(&hash) {
            self.by_time.remove(&(time, hash));
        }
    }

    /// Takes the hash with the earliest time, if that is at most `until`.
    fn pop(&mut self, until: WallMs) -> Option<u64> {
        let &(_, hash) = self.by_time.first().filter(|entry| entry.0 <= until)?;
        self.remove(hash);
        Some(hash)
    }
}

impl Shedding {
    pub fn begin_pass(&mut self) {
        self.reads_left = SURVEY_READS_PER_PASS;
    }

    /// Gives a shard turns until it has nothing more to do for now.
    pub fn add(&mut self, shard: Shard) {
        self.shards.insert(shard);
    }

    pub fn is_busy(&self) -> bool {
        !self.shards.is_empty()
    }

    /// Goes on with the surveys, and finds the next keys that are due.
    pub fn step(&mut self, leads: &mut Leads, env: &mut Env) {
        let mut looks = STRONG_SWEEP_KEYS;
        for _ in 0..self.shards.len().min(STRONG_SWEEP_SHARDS) {
            let Some(&shard) = self.shards.range(self.next..).chain(&self.shards).next() else { break };
            if self.is_held_up || looks == 0 || self.found.len() >= SHED_AT_ONCE {
                break;
            }
            self.next = (shard.0, SectorId(shard.1.0.saturating_add(1)));
            if !self.serve(shard, &mut looks, leads, env) {
                self.shards.remove(&shard);
            }
        }
    }

    /// Gives a shard one turn. Returns whether it needs another.
    fn serve(&mut self, shard: Shard, looks: &mut usize, leads: &mut Leads, env: &mut Env) -> bool {
        let Some(time) = env.cluster_time().filter(|_| leads.is_active(shard) && may_change(shard, env))
        else {
            return false;
        };
        let (agenda, need, now) = (&mut leads.of(shard, env).dead.waste, Need::of(shard, env), time.earliest);
        if need != Need::Refusing && env.now() < agenda.mirrored_until {
            return false;
        }
        let mut reads_now = SHED_AT_ONCE;
        let reads_left = if need == Need::Room { &mut self.reads_left } else { &mut reads_now };
        let (count, surveys) = (agenda.take_due(shard, now, need, &mut self.found, env), *reads_left > 0);
        let surveys = surveys && agenda.survey.is_some();
        if surveys && self.found.len() < SHED_AT_ONCE {
            agenda.survey_on(shard, now, looks, reads_left, env);
        }
        count > 0 || surveys
    }
}

/// Whether the collections of a shard may be changed. A restore writes a collection's pages after its key.
fn may_change(shard: Shard, env: &Env) -> bool {
    let Some(table) = env.table() else { return false };
    let is_restoring = |name: &str| name.ends_with(RESTORING) && !env.is_planted(Mutant::ShedWhileClosed);
    table.keyspaces.get(&shard.0).is_some_and(|keyspace| !is_restoring(&keyspace.name))
        && !table.is_draining(shard.0)
        && (!env.is_sealed(shard.0) || env.is_planted(Mutant::ShedWhileClosed))
        && !env.base.is_stopping
}

fn hash_of(key: &[u8]) -> u64 {
    HashedKey::new(Shard::default(), key).hash
}
