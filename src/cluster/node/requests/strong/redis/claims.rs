//! Claims on keys, made by Redis commands that run at another node on a snapshot of them (`docs/design/scripts.md`).
//!
//! Such commands commit only if no key has changed since they read it, which a busy key would never allow. So after a
//! conflict they claim their keys, and other writes wait. A claim only delays: it is in the leader's memory, ends by
//! itself, and no answer depends on it.

use crate::env::Env;
use crate::limits::{CLAIM_MS, CLAIMS_MAX};
use crate::requests::strong::jobs::cell::State;
use crate::requests::strong::jobs::job::{Job, Later, Work};
use crate::requests::strong::jobs::leader::Leader;
use gtstore_engine::HashedKey;
use gtstore_protocol::types::{Instant, KeyspaceId};
use gtstore_protocol::wire::peer::{PartOp, Step};
use gtstore_values::single_key::{Claim, Ticket};
use std::collections::BTreeMap;

/// A keyspace, and the hash of a key.
type Name = (KeyspaceId, u64);

#[derive(Debug, Default)]
pub struct Claims {
    /// The claim on each key. Expired claims stay until `sweep_at`.
    held: BTreeMap<Name, Held>,
    /// When the expired claims are next removed.
    sweep_at: Instant,
    /// Set when a claim is given up, so that paused jobs try again. `Strong` clears it.
    pub has_freed: bool,
}

/// The claim on one key.
#[derive(Debug)]
struct Held {
    /// Names the commands that have the claim. The lower of two tickets has precedence.
    ticket: Ticket,
    until: Instant,
}

impl Claims {
    /// The ticket of the commands that have an unexpired claim on a key.
    #[inline]
    pub fn holder(&self, name: Name, now: Instant) -> Option<Ticket> {
        self.held.get(&name).filter(|held| now < held.until).map(|held| held.ticket)
    }

    fn give_up(&mut self, name: Name, ticket: Ticket) {
        if self.held.get(&name).is_some_and(|held| held.ticket == ticket) {
            self.held.remove(&name);
            self.has_freed = true;
        }
    }
}

impl Leader {
    /// Takes or ends a job's claim, or has the job wait for another's claim. Jobs on several keys wait in their
    /// attempt.
    #[inline]
    pub fn check_claims(&mut self, job: &Job, env: &Env) -> Result<(), Later> {
        if self.claims.held.is_empty() && !job.is_read() {
            return Ok(());
        }
        let (now, key) = (env.now(), job.hashed_key());
        let (name, claims) = ((key.shard.0, key.hash), &mut self.claims);
        let (shortest_ms, longest_ms) = CLAIM_MS;
        let is_patient = now < job.started.after_ms(longest_ms.into());
        if !claims.held.is_empty() && claims.sweep_at <= now {
            claims.held.retain(|_, held| now < held.until);
            claims.sweep_at = now.after_ms(shortest_ms.into());
        }
        let claim_in = |op: Option<&PartOp>| Claim::of(op?.action.as_ref()?);
        let (claim, writes) = match &job.work {
            Work::Call(call) if call.batch.is_none() => {
                (call.operation.as_ref().and_then(|it| Claim::of(&it.command.action)), !call.is_read())
            }
            Work::Step(call) => match &call.step {
                Step::Peek(part) | Step::Lock { part, .. } => (claim_in(part.ops().next()), !call.is_read),
                Step::Whole { plan, .. } if let Some(Claim::Ends(ticket)) = claim_in(plan.ops().next()) => {
                    let hashes = plan.keys.iter().map(|it| HashedKey::new(key.shard, &it.key).hash);
                    hashes.for_each(|hash| claims.give_up((name.0, hash), ticket));
                    return Ok(());
                }
                _ => return Ok(()),
            },
            Work::Call(_) | Work::Rewrite(_) | Work::Reclaim(..) => return Ok(()),
        };
        match (claim, claims.holder(name, now)) {
            (Some(Claim::Ends(ticket)), _) => claims.give_up(name, ticket),
            (Some(Claim::Awaits(own) | Claim::Takes(own, _)), Some(other)) if other < own && is_patient => {
                return Err(Later::Pause);
            }
            (None, Some(_)) if writes && is_patient => return Err(Later::Pause),
            (Some(Claim::Takes(ticket, ms)), _) if claims.held.len() < CLAIMS_MAX => {
                claims.held.insert(name, Held { ticket, until: now.after_ms(ms.min(longest_ms).into()) });
                // Wait for the write that is in flight. The read would not see it, and so be out of date at once.
                if let Some(id) = self.cells.find(key)
                    && matches!(self.cells[id].state, State::Open(_) | State::Flying { .. })
                {
                    return Err(Later::Cell(id));
                }
            }
            (Some(Claim::Awaits(_) | Claim::Takes(..)) | None, _) => {}
        }
        Ok(())
    }
}
