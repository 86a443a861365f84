//! The jobs that delete what no client has asked to: pages that may be [orphans](super::orphans), and the keys that a
//! bounded keyspace evicts.

use super::attempt::{Asked, Attempt};
use super::job::{Job, Later, Work};
use super::latest::Reads;
use super::leader::{Boarded, Leader, Needs};
use super::orphans::{Suspects, needs};
use crate::node::env::Env;
use crate::register::Rules;
use gtstore_engine::HashedKey;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Instant, Key, Shard, Stamp};

/// What such a job deletes.
#[derive(Debug)]
pub(in crate::node::requests) enum Removal {
    /// These pages, if their key does not need them.
    Orphans(Suspects),
    /// Those of these keys that are still idle. It notes them as `taken`.
    Victims { shard: Shard, keys: Vec<Key>, taken: Vec<Key> },
}

/// What [`Attempt::new`] needs of a job.
type Terms<'a> = ((Shard, bool, Instant), &'a mut Reads);

impl Removal {
    /// The shard and the key that its job is filed under.
    pub(super) fn home(&self) -> (Shard, Key) {
        match self {
            Removal::Orphans(suspects) => (suspects.shard, suspects.owner.clone()),
            Removal::Victims { shard, keys, .. } => (*shard, keys.first().cloned().unwrap_or_default()),
        }
    }
}

impl Leader {
    pub(super) fn reclaim(&mut self, job: &mut Job, rules: &Rules, env: &mut Env) -> Boarded {
        let terms = Attempt::terms_of(job);
        let (_, Work::Reclaim(removal, _), reads) = job.split() else { return Err(Later::Never) };
        match removal {
            Removal::Orphans(suspects) => self.delete_orphans(suspects, (terms, reads), rules, env),
            Removal::Victims { keys, taken, .. } => self.evict(keys, taken, (terms, reads), rules, env),
        }
    }

    fn delete_orphans(
        &mut self,
        suspects: &Suspects,
        (terms, reads): Terms<'_>,
        rules: &Rules,
        env: &mut Env,
    ) -> Boarded {
        let mut attempt = Attempt::new(self, terms, reads, rules, env);
        let head = attempt.get_all(std::iter::once(Asked::new(&suspects.owner)), env)?.pop().flatten();
        // It is locked, so the next walk tries again.
        let Some(head) = head else { return Ok(Needs::Nothing) };
        if needs(&head.register, suspects.id) && !env.is_planted(Mutant::TrustOrphans) {
            self.leads.of(suspects.shard, env).dead.orphans.doubts.remove(&suspects.id);
            return Ok(Needs::Nothing);
        }
        attempt.delete_pages(&suspects.pages, env)?;
        Ok(attempt.commit(std::iter::once(head), env))
    }

    /// A key that is idle and in no flight has the very register that the hand has picked.
    fn evict(
        &mut self,
        keys: &[Key],
        taken: &mut Vec<Key>,
        (terms @ (shard, ..), reads): Terms<'_>,
        rules: &Rules,
        env: &mut Env,
    ) -> Boarded {
        let is_idle = |key: &&Key| {
            let key = HashedKey::new(shard, key);
            env.replica.engine.is_idle(key) && self.cells.find(key).is_none()
        };
        let asked: Vec<_> =
            keys.iter().filter(is_idle).map(|key| Asked { overwrites: true, ..Asked::new(key) }).collect();
        let mut attempt = Attempt::new(self, terms, reads, rules, env);
        let mut victims: Vec<_> = attempt.get_all(asked.into_iter(), env)?.into_iter().flatten().collect();
        for victim in &mut victims {
            victim.register.replace(None, Stamp(0), rules);
            victim.is_changed = true;
        }
        // Their receipts may be long.
        while !attempt.fits(victims.iter()) {
            victims.truncate(victims.len() / 2);
        }
        *taken = victims.iter().map(|victim| victim.key().clone()).collect();
        Ok(if victims.is_empty() { Needs::Nothing } else { attempt.commit(victims.into_iter(), env) })
    }
}
