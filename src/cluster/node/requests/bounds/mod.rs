//! Keeps keyspaces within their bounds (`docs/design/keyspaces.md`, "Bounds"), and caches within the room that their
//! owners have (`docs/design/space.md`, "Caches"). It runs at the end of each turn.
//!
//! ```text
//! weigh the shards that this node leads --> tell the peers <-- work out this node's room for caches
//!        '--over the size limit, and over its share--> the hand picks idle keys --> ordinary deletes
//! ```
//! Strong keys are deleted by a job at their leader, and eventual ones by a write that this node coordinates. So every
//! owner learns of an eviction as of any other delete.

mod hand;
mod rooms;

use super::strong::Removal;
use super::{ReplyTo, Requests};
use crate::base::Requester;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{BOUND_LOOK_MS, EVICT_REST_MS, READS_TOLD_EVERY_MS};
use crate::traffic::Gauge;
use gtstore_engine::{HashedKey, Loaded, Outline};
use gtstore_protocol::limits::{READS_TOLD_MAX, REQUEST_TTL_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ClientId, Epoch, Instant, Key, KeyspaceId, OpId, SectorId, Shard, Stamp};
use gtstore_protocol::version::{Content, Context};
use gtstore_protocol::wire::client::{DataRequest, Terms, Write};
use gtstore_protocol::wire::local;
use gtstore_protocol::wire::peer::PeerRequest;
use gtstore_values::events::Event;
use hand::Hand;
pub(super) use hand::evictable;
use rooms::Rooms;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Bounds {
    /// When eviction must continue even if no input comes.
    pub look_at: Option<Instant>,
    /// The epoch for which the gauges were last updated, and when their next update is due.
    followed: (Epoch, Instant),
    keepers: BTreeMap<KeyspaceId, Keeper>,
    rooms: Rooms,
    /// A counter that gives each delete of an eventual key its operation id.
    deletes: u64,
}

/// The state of eviction and reporting for one bounded keyspace.
#[derive(Debug, Default)]
struct Keeper {
    hand: Hand,
    /// This node's bytes of the keyspace, as last reported to the peers.
    told_bytes: u64,
    /// The earliest time for the next report of the keys that were read.
    tell_at: Instant,
    /// The count of evicted keys before the latest evictions, until those have ended.
    evicted_before: Option<u64>,
    rest_until: Instant,
}

impl Requests {
    /// Reports the bounded keyspaces, and evicts from those that need it.
    #[inline]
    pub fn keep_bounds(&mut self, env: &mut Env) {
        if !self.bounds.keepers.is_empty() || env.table().is_some_and(|table| !table.limits.is_empty()) {
            self.keep_all(env);
        }
    }

    fn keep_all(&mut self, env: &mut Env) {
        let (now, epoch) = (env.now(), env.base.view.epoch());
        let is_due = self.bounds.followed.0 != epoch || self.bounds.followed.1 <= now;
        if is_due {
            self.bounds.followed = (epoch, now.after_ms(BOUND_LOOK_MS));
            self.bounds.follow(env);
        }
        env.traffic.usage.weigh(&env.replica.engine);
        self.bounds.rooms.tell(is_due, env);
        let mut keepers = std::mem::take(&mut self.bounds.keepers);
        let may_evict = !env.base.is_stopping && !env.base.is_held();
        self.bounds.look_at = self.bounds.rooms.deadline();
        for (&keyspace, keeper) in &mut keepers {
            let look_at = if may_evict { self.evict(keyspace, keeper, env) } else { None };
            self.bounds.look_at = self.bounds.look_at.into_iter().chain(look_at).min();
            env.traffic.usage.weigh(&env.replica.engine);
            keeper.tell(keyspace, is_due, env);
        }
        self.bounds.keepers = keepers;
        let gives_way = |gauge: &Gauge| gauge.is_evicting() || gauge.can_give_way();
        env.traffic.usage.has_cache = env.traffic.usage.gauges.values().any(gives_way);
        if is_due {
            env.follow_shortages();
        }
        self.seal(env);
    }

    /// Begins the next evictions once the last ones have ended. Returns when it is to be called again.
    fn evict(&mut self, keyspace: KeyspaceId, keeper: &mut Keeper, env: &mut Env) -> Option<Instant> {
        let (now, gauge) = (env.now(), env.traffic.usage.gauges.get_mut(&keyspace)?);
        let (evicts, bound) = (gauge.limits.evicts(), gauge.bytes_max());
        let excess_bytes = if evicts { gauge.excess_bytes() } else { 0 };
        gauge.is_stuck &= excess_bytes > 0;
        if self.strong.is_removing(keyspace) {
            return None;
        }
        if keeper.evicted_before.take() == Some(gauge.own.evicted) {
            keeper.rest_until = now.after_ms(EVICT_REST_MS);
        }
        if gauge.used >= bound && keeper.hand.has_bereft() {
            for suspects in keeper.hand.find_orphans(keyspace, env) {
                self.strong.begin_removal(Removal::Orphans(suspects), env);
            }
            return Some(now.after_ms(1));
        }
        // The CLOCK algorithm makes a first pass before the keyspace is full, so that it can then distinguish the used
        // keys from the idle ones.
        if excess_bytes == 0 && !(evicts && gauge.used >= bound / 2 && keeper.hand.is_new()) {
            return None;
        }
        // After a start the size includes expired values for a moment, and no live key may be evicted for those.
        if now < keeper.rest_until || env.base.pending.is_crowded() || !env.replica.engine.has_found_expired()
        {
            return Some(keeper.rest_until.max(now.after_ms(1)));
        }
        let (led, evicted) = (gauge.led.clone(), gauge.own.evicted);
        let picked = keeper.hand.pick(keyspace, &led, excess_bytes, env);
        let is_stuck = excess_bytes > 0 && keeper.hand.is_stuck();
        env.traffic.usage.gauges.get_mut(&keyspace)?.is_stuck = is_stuck;
        keeper.evicted_before = (is_stuck || !picked.is_empty()).then_some(evicted);
        for (shard, victims) in picked {
            if env.is_planted(Mutant::EvictLocally) {
                let durability = env.base.view.durability(keyspace);
                victims.iter().for_each(|(key, it)| {
                    _ = env.replica.engine.forget(shard, key, it.context(), durability);
                });
            } else if keyspace.is_strong() {
                let keys = victims.into_iter().map(|(key, _)| key).collect();
                self.strong.begin_removal(Removal::Victims { shard, keys, taken: Vec::new() }, env);
            } else {
                victims.into_iter().for_each(|(key, outline)| self.delete(shard, key, &outline, env));
            }
        }
        Some(now.after_ms(1))
    }

    /// Deletes the versions of an eventual key that this node has. The delete is marked as a retry, so it replaces only
    /// the versions in its causal context, and is stamped just above them. A write that is still on its way here
    /// therefore survives.
    fn delete(&mut self, shard: Shard, key: Key, outline: &Outline, env: &mut Env) {
        let Some(entry) = env.table().and_then(|table| table.keyspaces.get(&shard.0)) else { return };
        let terms = Terms { keyspace: entry.name.clone(), key: key.clone(), ..Terms::default() };
        let key_mark = env.replica.key_marks(shard.0).of(&key);
        self.bounds.deletes += 1;
        let write = Write {
            content: Content::Tombstone,
            context: Some(Context { key_mark, ..outline.client_context() }),
            op: OpId { client: ClientId(env.base.options.chance), seq: self.bounds.deletes },
            attempt: 1,
            stamp: if env.is_planted(Mutant::EvictBlindly) { Stamp::at(env.base.now.wall) } else { Stamp(0) },
            ttl_ms: None,
        };
        let (now, requester) = (env.now(), Requester { conn: local::CONN, request: local::UNAWAITED });
        let (to, deadline) =
            (ReplyTo::Client { requester, asked_at: now }, now.after_ms(REQUEST_TTL_MS.into()));
        self.check_and_begin(to, &DataRequest::Put { terms, write }, Ok(deadline), &Loaded::new(), env);
        if !env.replica.engine.is_idle(HashedKey::new(shard, &key)) {
            note_evicted(shard.0, &[key], env);
        }
    }
}

impl Bounds {
    /// Gives each keyspace that has a bound or evicts a gauge with its present limits and leaders.
    fn follow(&mut self, env: &mut Env) {
        let Some(table) = env.table().cloned() else { return };
        let is_bounded = |keyspace: &KeyspaceId| {
            let limits = table.limits_of(*keyspace);
            limits.bytes_max > 0 || limits.evicts()
        };
        self.rooms.owned.clear();
        self.keepers.retain(|keyspace, _| is_bounded(keyspace));
        env.traffic.usage.gauges.retain(|keyspace, _| is_bounded(keyspace));
        for (&keyspace, &limits) in table.limits.iter().filter(|(keyspace, _)| is_bounded(keyspace)) {
            let sectors = (0..=u16::MAX).take(table.sectors.len()).map(SectorId);
            let owned: Vec<_> = sectors.clone().filter(|&it| env.base.view.owns((keyspace, it))).collect();
            if limits.evicts() && !owned.is_empty() {
                self.rooms.owned.insert(keyspace, owned);
            }
            let leaders = sectors.map(|sector| env.leader_of((keyspace, sector))).collect();
            let gauge = env.traffic.usage.gauges.entry(keyspace).or_insert_with(|| Gauge::new(limits));
            gauge.limits = limits;
            gauge.forget_old_rooms(env.base.now.mono);
            gauge.follow(keyspace, leaders, env.base.view.me(), &env.replica.engine);
            let hand = &mut self.keepers.entry(keyspace).or_default().hand;
            if gauge.used >= gauge.bytes_max() && !hand.has_bereft() {
                let bereft = gauge.led.iter().filter(|&&it| env.replica.engine.take_bereft((keyspace, it)));
                bereft.for_each(|&sector| hand.note_bereft(sector));
            }
        }
    }
}

impl Keeper {
    /// Reports this node's share of the bytes to all peers, if that `is_due` or the share has changed much. Also
    /// reports the keys that were read to their leaders.
    fn tell(&mut self, keyspace: KeyspaceId, is_due: bool, env: &mut Env) {
        let Env { base, peers, traffic, .. } = env;
        let Some(gauge) = traffic.usage.gauges.get_mut(&keyspace) else { return };
        let has_changed = gauge.own.bytes.abs_diff(self.told_bytes) > gauge.step_bytes();
        let tells_all = has_changed || (is_due && (gauge.own.sectors > 0 || gauge.own.evicted > 0));
        let has_reads =
            gauge.read.values().any(|read| self.tell_at <= base.now.mono || read.len() == READS_TOLD_MAX);
        if !tells_all && !has_reads {
            return;
        }
        let mut read = std::mem::take(&mut gauge.read);
        for peer in peers.all().filter(|&peer| peers.has_link(peer, Lane::Foreground)) {
            if let Some(read) = read.remove(&peer).or(tells_all.then(Vec::new)) {
                base.notify(peer, Lane::Foreground, PeerRequest::Usage { keyspace, share: gauge.own, read });
            }
        }
        self.tell_at = base.now.mono.after_ms(READS_TOLD_EVERY_MS);
        if tells_all {
            self.told_bytes = gauge.own.bytes;
        }
    }
}

/// Counts keys that this node has evicted, and queues their keyspace notifications.
pub(super) fn note_evicted(keyspace: KeyspaceId, keys: &[Key], env: &mut Env) {
    env.traffic.keys.evicted += keys.len() as u64;
    if let Some(gauge) = env.traffic.usage.gauges.get_mut(&keyspace) {
        gauge.own.evicted += keys.len() as u64;
    }
    if env.base.classes.sends(Event::EVICTED) {
        keys.iter().for_each(|key| env.publish_event(keyspace, key.clone(), Event::EVICTED));
    }
}
