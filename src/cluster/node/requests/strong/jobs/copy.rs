//! Gets that an owner answers from its own copy, in a batch that a majority [confirms](crate::requests::confirm).
//!
//! Each owner of that majority has the same register and has promised the same term. The leader is one of them, and
//! also knows that the register is chosen. All other gets are [calls](super::call).

use super::cell::State;
use super::leader::Leader;
use crate::base::Base;
use crate::limits::BATCHED_VALUE_BYTES_MAX;
use crate::replica::Replica;
use crate::requests::strong::Strong;
use gtstore_engine::{Engine, Found, HashedKey};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Actor, Dot, Stamp, WallMs};
use gtstore_protocol::version::{Context, Sibling};
use gtstore_protocol::wire::client::{write_found, write_value};
use gtstore_protocol::wire::codec::Writer;
use gtstore_values::register::plain_string;

impl Strong {
    /// See [`Leader::is_chosen`].
    #[inline]
    pub fn is_chosen(&self, key: HashedKey<'_>, found: &Found, replica: &Replica, base: &Base) -> bool {
        self.leader.is_chosen(key, found, replica, base)
    }
}

impl Leader {
    /// Whether this node leads a key's shard, and knows that a majority has accepted the state in its engine.
    #[inline(always)]
    pub fn is_chosen(&self, key: HashedKey<'_>, found: &Found, replica: &Replica, base: &Base) -> bool {
        let (cells, accepted) = (&self.cells, replica.accepted(key.shard, found.outline.as_ref()));
        let is_in_flight = |id| matches!(cells[id].state, State::Flying { is_held: false });
        let term = replica.engine.votes(key.shard).promised;
        self.leads.leads_in(term, key.shard, &base.view)
            && (accepted.ballot.term() == term || base.is_planted(Mutant::TrustOwnRegister))
            && (!cells.find(key).is_some_and(is_in_flight) || base.is_planted(Mutant::ConfirmInFlight))
    }
}

/// Encodes the answer to a get. Returns `None`, and writes nothing, unless the key is absent or is a small string in
/// memory without a TTL or a lock.
#[inline]
pub fn write_register(found: &Found, key_mark: u32, engine: &mut Engine, out: &mut Writer) -> Option<()> {
    let Some(sibling) = found.outline.as_ref().and_then(|outline| outline.siblings().first()) else {
        write_found(&Context::of_version(0, key_mark), 0, out);
        return Some(());
    };
    let (version, value) = plain_string(engine.cached(sibling)?, sibling.stamp)?;
    match sibling.expiry {
        Some(WallMs::DELETED) => write_found(&Context::of_version(0, key_mark), 0, out),
        None if value.len() <= BATCHED_VALUE_BYTES_MAX => {
            let (dot, stamp) = (Dot { actor: Actor::default(), seq: version }, Stamp(version));
            write_found(&Context::of_version(version, key_mark), 1, out);
            write_value(&Sibling { dot, stamp, expiry: None, content: () }, value, out);
        }
        Some(_) | None => return None,
    }
    Some(())
}
