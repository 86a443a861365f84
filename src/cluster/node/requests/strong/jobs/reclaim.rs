//! The jobs that delete data without a client's request: pages that may be orphans (`redis::orphans`), the waste
//! in collections (`redis::waste`), and the keys that a bounded keyspace evicts.

use super::attempt::{Asked, Attempt, Scope, Used};
use super::job::{Job, JobParts, Later, Work};
use super::latest::Reads;
use super::leader::{Leader, Needs, RunResult};
use crate::env::Env;
use crate::limits::{SHED_BYTES, SHED_BYTES_WHEN_SHORT, SHED_DAMAGED_MS};
use crate::requests::bounds::evictable;
use crate::requests::strong::consensus::dead::owners_lack_room;
use crate::requests::strong::redis::orphans::{Suspects, needs};
use crate::space::{Haste, Shortage, Verdict, Write};
use gtstore_engine::{Among, HashedKey};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Key, Shard, Stamp, WallMs};
use gtstore_protocol::wire::peer::Entry;
use gtstore_values::commands::Kind;
use gtstore_values::register::{Rules, may_be_collection};
use gtstore_values::waste::{Portion, Shed, Waste, shed};

/// An upper bound on the bytes that a deleted page takes in a frame, beside its key.
const TOMBSTONE_BYTES: usize = Entry::OVERHEAD_BYTES + 64;

/// What a job of [`Work::Reclaim`] deletes.
#[derive(Debug)]
pub enum Removal {
    /// Deletes these pages, unless their key still holds their collection.
    Orphans(Suspects),
    /// Removes a portion of the waste in this key's collection, if it has any.
    Waste { shard: Shard, key: Key },
    /// Evicts those of `keys` that may still be evicted, and lists them in `taken`.
    Victims { shard: Shard, keys: Vec<Key>, taken: Vec<Key> },
}

impl Removal {
    /// The shard and the key under which the removal's job is queued.
    pub fn home(&self) -> (Shard, Key) {
        match self {
            Removal::Orphans(suspects) => (suspects.shard, suspects.owner.clone()),
            Removal::Waste { shard, key } => (*shard, key.clone()),
            Removal::Victims { shard, keys, .. } => (*shard, keys.first().cloned().unwrap_or_default()),
        }
    }
}

impl Leader {
    pub fn reclaim(&mut self, job: &mut Job, rules: &Rules, env: &mut Env) -> RunResult {
        let scope = Scope::of(job);
        let JobParts { work: Work::Reclaim(removal, _), reads, .. } = job.split() else {
            return Err(Later::Never);
        };
        match removal {
            Removal::Orphans(suspects) => self.delete_orphans(suspects, scope, reads, rules, env),
            Removal::Waste { key, .. } => self.shed(key, scope, reads, rules, env),
            Removal::Victims { keys, taken, .. } => self.evict(keys, taken, scope, reads, rules, env),
        }
    }

    fn delete_orphans(
        &mut self,
        suspects: &Suspects,
        scope: Scope,
        reads: &mut Reads,
        rules: &Rules,
        env: &mut Env,
    ) -> RunResult {
        // Do not delete pages that a mirror is still filling. They stay suspected orphans, so a later scan finds them
        // again if the mirror abandons them.
        if self.mirror_drafts.has(suspects.shard, &suspects.owner, suspects.id, env.now())
            && !env.is_planted(Mutant::SweepDrafts)
        {
            return Ok(Needs::Nothing);
        }
        // The pages that do not fit stay suspected orphans too.
        let is_short = is_disk_short(scope.home, env);
        let bytes_max = if is_short { self.room_in_turn(SHED_BYTES_WHEN_SHORT, env)? } else { usize::MAX };
        let page_bytes = suspects.pages.first().map_or(0, Key::len) + TOMBSTONE_BYTES;
        let pages = &suspects.pages[..suspects.pages.len().min(bytes_max / page_bytes)];
        let mut attempt = Attempt::new(self, scope, reads, rules, env);
        let head = attempt.get_all(std::iter::once(Asked::new(&suspects.owner)), env)?.pop().flatten();
        // The collection's key is locked or unavailable, so the next scan of the shard tries again.
        let Some(head) = head else { return Ok(Needs::Nothing) };
        if needs(&head.register, suspects.id) && !env.is_planted(Mutant::TrustOrphans) {
            self.leads.of(suspects.shard, env).dead.orphans.doubts.remove(&suspects.id);
            return Ok(Needs::Nothing);
        }
        attempt.delete_pages(pages, env)?;
        Ok(attempt.commit(std::iter::once(head), env))
    }

    /// Removes a portion of a key's waste, or finds out when it will have some. Unless the job says otherwise, the key
    /// is due again shortly.
    fn shed(
        &mut self,
        key: &Key,
        scope: Scope,
        reads: &mut Reads,
        rules: &Rules,
        env: &mut Env,
    ) -> RunResult {
        let is_short = is_disk_short(scope.home, env);
        let bytes_max = self.room_in_turn(if is_short { SHED_BYTES_WHEN_SHORT } else { SHED_BYTES }, env)?;
        // Owners without room would refuse the new pages of a copy.
        let may_copy = !owners_lack_room(scope.home, env) || env.is_planted(Mutant::CopyWithoutRoom);
        let portion = Portion { bytes_max, may_copy };
        // A state in an unsent proposal may never be chosen, so it does not show that the key has no waste.
        let is_chosen =
            self.cells.find(HashedKey::new(scope.home, key)).is_none_or(|id| self.cells[id].is_idle());
        let mut attempt = Attempt::new(self, scope, reads, rules, env);
        let head = attempt.get_all(std::iter::once(Asked::new(key)), env)?.pop().flatten();
        let Some(mut head) = head else { return Ok(Needs::Nothing) };
        let stored = head.register.held().stored.filter(|it| Waste::of(key, it.kind, &it.bytes).is_some());
        let result = match &stored {
            Some(stored) => {
                attempt.with_pages(env, |page_cache| shed(key, stored, portion, rules, page_cache))?
            }
            None => Some(Shed::Nothing { next_ms: None }),
        };
        let due = match result {
            Some(Shed::Portion { stored, has_more }) => {
                // The expiry of a hash's field fails a WATCH, as in Redis.
                let (is_quiet, from) = (head.register.kind == Kind::Stream, head.register.version);
                head.register.replace(stored, Stamp(0), rules);
                head.is_changed = true;
                let to = head.register.version;
                attempt.check_disk(std::iter::once(&head), env)?;
                let needs = attempt.commit(std::iter::once(head), env);
                if is_quiet {
                    self.quiet_versions.note(HashedKey::new(scope.home, key), from, to, env);
                }
                if has_more && !env.is_planted(Mutant::ShedOnePortion) {
                    self.leads.of(scope.home, env).dead.waste.set(key, Some(WallMs(0)));
                }
                return Ok(needs);
            }
            Some(Shed::Nothing { next_ms }) => next_ms.map(WallMs),
            None => Some(WallMs(rules.time.earliest.0 + SHED_DAMAGED_MS)),
        };
        if is_chosen {
            self.leads.of(scope.home, env).dead.waste.set(key, due);
        }
        Ok(Needs::Nothing)
    }

    /// What is left of `bytes` beside the changes of this turn's earlier jobs, with which a job may share its frame.
    /// The job waits if that is less than half. It also waits for compaction when a client's delete would.
    fn room_in_turn(&self, bytes: usize, env: &Env) -> Result<usize, Later> {
        let job = Write::Job { bytes_in_flight: self.flights.bytes(|_| true), haste: Haste::Writes };
        let may_run = env.replica.figures(Durability::Sync).decide(job) == Verdict::Go;
        let drafted: usize = self.flights.drafts.iter().map(|&id| self.flights[id].bytes).sum();
        if may_run && drafted <= bytes / 2 { Ok(bytes - drafted) } else { Err(Later::Pause) }
    }

    /// Evicts the keys that are still idle, that the keyspace's policy still lets go, and that no other job is changing
    /// or waiting for. The attempt succeeds only if the index has each key's latest state, so that is what is checked.
    fn evict(
        &mut self,
        keys: &[Key],
        taken: &mut Vec<Key>,
        scope: Scope,
        reads: &mut Reads,
        rules: &Rules,
        env: &mut Env,
    ) -> RunResult {
        let Some(among) = evictable(scope.keyspace(), env) else { return Ok(Needs::Nothing) };
        let needs_ttl = among == Among::Expiring;
        let ask = |key| {
            let asked = Asked::new(key);
            let key = HashedKey::new(scope.home, key);
            let outline =
                env.replica.engine.candidate(key, among).filter(|_| self.cells.find(key).is_none())?;
            // A hash expires with its last field. Only its value shows whether the key has a TTL of its own.
            Some(asked.overwritten_if(!(needs_ttl && may_be_collection(outline.highest_stamp()))))
        };
        let asked: Vec<_> = keys.iter().filter_map(ask).collect();
        let mut attempt = Attempt::new(self, scope, reads, rules, env);
        let mut victims: Vec<_> = attempt.get_all(asked.into_iter(), env)?.into_iter().flatten().collect();
        let is_spared = |it: &mut Used<'_>| {
            needs_ttl && it.register.held().stored.is_some_and(|it| it.expiry_ms.is_none())
        };
        for spared in victims.extract_if(.., is_spared) {
            env.replica.engine.spare(HashedKey::new(scope.home, spared.key()));
        }
        for victim in &mut victims {
            victim.register.replace(None, Stamp(0), rules);
            victim.is_changed = true;
        }
        // Deleted registers keep their receipts, which may be too long for one frame.
        while !attempt.fits(victims.iter()) {
            victims.truncate(victims.len() / 2);
        }
        *taken = victims.iter().map(|victim| victim.key().clone()).collect();
        Ok(if victims.is_empty() { Needs::Nothing } else { attempt.commit(victims.into_iter(), env) })
    }
}

/// Whether a large frame may find no space on this node's disk, or on those of a majority. Its term would end then.
fn is_disk_short(shard: Shard, env: &Env) -> bool {
    let large = Write::Proposal { bytes: 2 * SHED_BYTES, drafted_bytes: 0, refused_bytes: None };
    let is_short = env.replica.figures(Durability::Sync).decide(large) != Verdict::Go
        || matches!(env.shortage_of_owners(shard), Some(Shortage::Disk(_)));
    is_short && !env.is_planted(Mutant::ReclaimInLargeFrames)
}
