//! The jobs that delete data without a client's request: pages that may be orphans (`redis::orphans`), and the keys
//! that a bounded keyspace evicts.

use super::attempt::{Asked, Attempt, Scope, Used};
use super::job::{Job, JobParts, Later, Work};
use super::latest::Reads;
use super::leader::{Leader, Needs, RunResult};
use crate::env::Env;
use crate::requests::bounds::evictable;
use crate::requests::strong::redis::orphans::{Suspects, needs};
use gtstore_engine::{Among, HashedKey};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, Shard, Stamp};
use gtstore_values::register::{Rules, may_be_collection};

/// What a job of [`Work::Reclaim`] deletes.
#[derive(Debug)]
pub enum Removal {
    /// Deletes these pages, unless their key still holds their collection.
    Orphans(Suspects),
    /// Evicts those of `keys` that may still be evicted, and lists them in `taken`.
    Victims { shard: Shard, keys: Vec<Key>, taken: Vec<Key> },
}

impl Removal {
    /// The shard and the key under which the removal's job is queued.
    pub fn home(&self) -> (Shard, Key) {
        match self {
            Removal::Orphans(suspects) => (suspects.shard, suspects.owner.clone()),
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
        let mut attempt = Attempt::new(self, scope, reads, rules, env);
        let head = attempt.get_all(std::iter::once(Asked::new(&suspects.owner)), env)?.pop().flatten();
        // The collection's key is locked or unavailable, so the next scan of the shard tries again.
        let Some(head) = head else { return Ok(Needs::Nothing) };
        if needs(&head.register, suspects.id) && !env.is_planted(Mutant::TrustOrphans) {
            self.leads.of(suspects.shard, env).dead.orphans.doubts.remove(&suspects.id);
            return Ok(Needs::Nothing);
        }
        attempt.delete_pages(&suspects.pages, env)?;
        Ok(attempt.commit(std::iter::once(head), env))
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
            Some(Asked { overwrites: !(needs_ttl && may_be_collection(outline.highest_stamp())), ..asked })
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
