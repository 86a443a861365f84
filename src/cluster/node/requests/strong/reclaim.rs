//! The job that deletes the pages which the sweep suspects to be [orphans](super::orphans).

use super::attempt::{Asked, Attempt};
use super::job::{Job, Later, Work};
use super::leader::{Boarded, Leader, Needs};
use super::orphans::needs;
use crate::node::env::Env;
use crate::register::Rules;
use gtstore_protocol::mutant::Mutant;

impl Leader {
    /// Deletes suspected pages if their key does not need them.
    pub(super) fn reclaim(&mut self, job: &mut Job, rules: &Rules, env: &mut Env) -> Boarded {
        let terms = Attempt::terms_of(job);
        let (_, Work::Reclaim(suspects, _), reads) = job.split() else { return Err(Later::Never) };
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
}
