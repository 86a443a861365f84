//! MOVED, for cluster clients whose map of slots is out of date (`docs/design/redis-connections.md`).
//!
//! A plain client would fail on MOVED, and most cluster clients look like plain ones. So MOVED is only for a connection
//! that has fetched the map and kept to it, or whose name asks for it. Every other command is forwarded.

use super::commands::Ranges;
use super::state::Context;
use crate::limits::REDIS_MAP_MS;
use crate::redis::run::Database;
use gtstore_protocol::ring::{HASH_SLOTS, hash_slot};
use gtstore_protocol::types::Instant;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use std::ops::RangeInclusive;

/// A connection whose name ends like this is always sent to the masters of its slots.
const NAME_SUFFIX: &str = "@cluster";

/// The state of a connection that is assumed to be a cluster client's.
#[derive(Debug)]
pub(super) struct Follower {
    /// The slots that the client may believe to be this node's.
    own: Vec<RangeInclusive<u16>>,
    is_named: bool,
    /// The slots of other nodes when the map was last checked, and the time of that check.
    seen: (Ranges, Instant),
    /// The slots of `own` for which the client gets MOVED, each with its new address. They are filled in only if two
    /// checks in a row have found the same slot map, since by then the other nodes agree on it.
    moved: Ranges,
    /// When to stop sending MOVED, in case the client turns out not to be a cluster client.
    until: Option<Instant>,
}

impl Follower {
    fn new(own: Vec<RangeInclusive<u16>>, is_named: bool, now: Instant) -> Option<Box<Self>> {
        Some(Box::new(Self { own, is_named, seen: (Vec::new(), now), moved: Vec::new(), until: None }))
    }

    /// Whether some of the connection's commands get MOVED.
    pub(super) fn is_stale(&self) -> bool {
        !self.moved.is_empty()
    }
}

/// Notes that the session has been given the map of slots.
pub(super) fn note_map(cx: &mut Context<'_>) {
    if !cx.session.follower.as_ref().is_some_and(|follower| follower.is_named) {
        cx.session.follower = Follower::new(super::commands::slots(cx).0, false, cx.now.mono);
    }
}

/// Notes that the session's name has been set, which may ask for MOVED.
pub(super) fn note_name(cx: &mut Context<'_>) {
    cx.session.follower.take_if(|follower| follower.is_named);
    if cx.shared.options.is_cluster && cx.session.choices.name.ends_with(NAME_SUFFIX) {
        let all_slots = 0..=HASH_SLOTS - 1;
        cx.session.follower = Follower::new(vec![all_slots], true, cx.now.mono);
    }
}

/// Notes that the session sends a command for this slot. If its map gives the slot to another node, it is no cluster
/// client.
#[inline]
pub(super) fn note_slot(cx: &mut Context<'_>, slot: u16) {
    cx.session.follower.take_if(|follower| !follower.own.iter().any(|own| own.contains(&slot)));
}

/// Checks which of the client's slots have moved to other nodes, if the last check is old enough.
#[inline]
pub(super) fn renew(cx: &mut Context<'_>) {
    let now = cx.now.mono;
    cx.session.follower.take_if(|follower| follower.until.is_some_and(|until| until <= now));
    if cx.session.follower.as_ref().is_none_or(|follower| now < follower.seen.1.after_ms(REDIS_MAP_MS)) {
        return;
    }
    let foreign = super::commands::slots(cx).1;
    let Some(follower) = &mut cx.session.follower else { return };
    let lasting = foreign.iter().filter(|_| foreign == follower.seen.0);
    let moved = lasting.flat_map(|(slots, addr)| {
        let shared =
            follower.own.iter().map(|own| *own.start().max(slots.start())..=*own.end().min(slots.end()));
        shared.filter(|shared| !shared.is_empty()).map(|shared| (shared, addr.clone()))
    });
    follower.moved = moved.collect();
    follower.seen = (foreign, now);
}

/// The hash slot and the address for a MOVED reply, if the command should get one. No command is redirected during a
/// MULTI or a WATCH, since a transaction must stay on its connection.
fn target<'a>(cx: &'a Context<'_>, call: &Call) -> Option<(u16, &'a str)> {
    let session = &*cx.session;
    let follower = session.follower.as_ref().filter(|follower| follower.is_stale())?;
    let is_free = session.multi.is_none() && session.watched.is_empty() && call.spec.own().is_none();
    let key = call.keys().next().filter(|_| is_free && session.choices.database == Database::default())?;
    let slot = hash_slot(key);
    follower.moved.iter().find(|(slots, _)| slots.contains(&slot)).map(|(_, addr)| (slot, &addr[..]))
}

#[inline]
pub(super) fn is_moved(cx: &Context<'_>, call: &Call) -> bool {
    cx.session.follower.is_some() && target(cx, call).is_some()
}

/// The reply to a command that [is moved](is_moved).
pub(super) fn moved(cx: &mut Context<'_>, call: &Call) -> Option<Reply> {
    let reply = target(cx, call).map(|(slot, addr)| Reply::error(format!("MOVED {slot} {addr}")))?;
    if let Some(follower) = cx.session.follower.as_mut().filter(|follower| !follower.is_named) {
        follower.until.get_or_insert(cx.now.mono.after_ms(REDIS_MAP_MS));
    }
    Some(reply)
}
