//! Validates a request against the table, and finds its shard and quorum. It changes nothing.

use crate::limits::{CLAIMED_SEQ_MAX, CLAIMED_STAMP_MS_MAX, HISTORY_ACTORS_DELETED_MAX, REPLICAS_MAX};
use crate::mutant::Mutant;
use crate::node::env::Env;
use crate::quorum::Tally;
use crate::ring::{KeyspaceSettings, Profile, Slot};
use crate::types::{Instant, NodeId, Stamp, WallMs};
use crate::version::{Content, Context};
use crate::wire::client::{DataReply, DataRequest, DataResult, Provenance, Reason, Write};
use crate::wire::peer::Place;

/// What is known of a valid request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Checked {
    pub(super) place: Place,
    pub(super) settings: KeyspaceSettings,
    /// R or W: the request's own, or the keyspace's.
    pub(super) quorum: u8,
    /// Only owners count toward the quorum.
    pub(super) strict: bool,
    pub(super) deadline: Instant,
}

impl Checked {
    pub(super) fn new(request: &DataRequest, deadline: Instant, env: &Env) -> Result<Self, Reason> {
        if env.base.is_stopping {
            return Err(Reason::Stopping);
        }
        let table = env.table().ok_or(Reason::NotServing { members: 0, needed: 1 })?;
        if !table.is_serving() {
            let members = u16::try_from(table.present().count()).unwrap_or(u16::MAX);
            return Err(Reason::NotServing { members, needed: table.members_min });
        }
        check_sizes(request, table.profile)?;
        let terms = request.terms();
        let (keyspace, entry) = table.keyspace(&terms.keyspace).ok_or(Reason::UnknownKeyspace)?;
        if let DataRequest::Put { write: Write { context: Some(context), .. }, .. } = request
            && !is_genuine(context, env.replica.key_mark(keyspace, &terms.key))
            && !env.is_planted(Mutant::TakeAnyContext)
        {
            return Err(Reason::ForeignContext);
        }
        let settings = entry.settings;
        let quorum = match (terms.quorum, request) {
            (0, DataRequest::Get { .. }) => settings.r,
            (0, DataRequest::Put { .. }) => settings.w,
            (asked, _) => asked,
        };
        if quorum > settings.n {
            return Err(Reason::BadQuorum { n: settings.n });
        }
        let place = env.base.view.place((keyspace, table.sector_of(&terms.key)));
        Ok(Self { place, settings, quorum, strict: terms.strict, deadline })
    }

    /// The key's replica slots in the present table.
    pub(super) fn slots<'a>(&self, env: &'a Env) -> &'a [Slot] {
        env.base.view.slots(self.place.sector, self.settings.n)
    }

    /// An empty count of replies toward the quorum.
    pub(super) fn tally(&self, env: &Env) -> Tally {
        Tally::sloppy(self.slots(env), usize::from(self.quorum), self.strict, env.base.options.planted)
    }

    /// Whether this node has a complete copy of the shard by the table, and so may coordinate.
    pub(super) fn is_holder(&self, env: &Env) -> bool {
        self.slots(env).iter().any(|slot| slot.holder() == env.me())
    }

    /// Whether enough slots can reply. Unless the quorum is strict, fallbacks count for absent owners where
    /// `serves(fallback, absent)` holds.
    pub(super) fn can_reach_quorum(&self, env: &Env, serves: impl Fn(NodeId, NodeId) -> bool) -> bool {
        let (reached, needed) = (self.reachable(env), usize::from(self.quorum));
        if reached >= needed || self.strict {
            return reached >= needed;
        }
        let slots = self.slots(env);
        let absent = || slots.iter().flat_map(Slot::nodes).filter(|&node| !env.reaches(node));
        let serving =
            env.fallbacks(self.place.sector).filter(|&node| absent().any(|owner| serves(node, owner)));
        reached + serving.take(slots.len() - reached).count() >= needed
    }

    /// The provenance of a request for which no quorum ran: the reachable slots count as having answered.
    pub(super) fn provenance(&self, coordinator: NodeId, env: &Env) -> Provenance {
        let small = |count: usize| u8::try_from(count).unwrap_or(u8::MAX);
        let (answered, slots) = (small(self.reachable(env)), small(self.slots(env).len()));
        Provenance { coordinator, answered, fallbacks: 0, needed: self.quorum, slots, trace: Vec::new() }
    }

    /// The answer to a request that this node does not begin.
    pub(super) fn refusal(&self, reason: Reason, env: &Env) -> DataReply {
        let mut by = self.provenance(env.me(), env);
        if let Reason::Unreadable { copies } = reason {
            by.answered = by.answered.saturating_sub(copies);
        }
        DataReply { by, result: DataResult::Refused(reason) }
    }

    /// The number of slots whose nodes are all reachable.
    fn reachable(&self, env: &Env) -> usize {
        self.slots(env).iter().filter(|slot| slot.nodes().all(|node| env.reaches(node))).count()
    }
}

fn check_sizes(request: &DataRequest, profile: Profile) -> Result<(), Reason> {
    let small = |size: usize| u32::try_from(size).unwrap_or(u32::MAX);
    let key_bytes = request.terms().key.len();
    if key_bytes == 0 {
        return Err(Reason::EmptyKey);
    }
    if key_bytes > profile.key_bytes_max() {
        return Err(Reason::KeyTooLong { max: small(profile.key_bytes_max()) });
    }
    if let DataRequest::Put { write: Write { content: Content::Value(value), .. }, .. } = request
        && value.len() > profile.value_bytes_max()
    {
        return Err(Reason::ValueTooLarge { max: small(profile.value_bytes_max()) });
    }
    Ok(())
}

/// Whether this cluster can have given out a context for the key with this mark.
///
/// A context's claims become part of the key's own. An absurdly high claim would block further writes, and another
/// key's context would replace values that nobody has read.
fn is_genuine(context: &Context, key_mark: u32) -> bool {
    let claimed = context.vector.entries();
    claimed.len() <= HISTORY_ACTORS_DELETED_MAX * REPLICAS_MAX
        && claimed.iter().all(|&(_, seq)| seq <= CLAIMED_SEQ_MAX)
        && context.stamp <= Stamp::at(WallMs(CLAIMED_STAMP_MS_MAX))
        && (context.is_empty() || context.key_mark == key_mark)
}
