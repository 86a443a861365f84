//! The clock hand of one keyspace's eviction (the CLOCK algorithm). It goes round the shards that this node leads, and
//! picks the keys that nobody has used since it last came by. It also finds the pages that deleted keys have left. It
//! changes no key itself.

use crate::env::Env;
use crate::limits::{EVICT_LOOKS_PER_TURN, EVICTED_AT_ONCE, STRONG_SWEEP_KEYS};
use crate::requests::strong::Suspects;
use gtstore_engine::{Among, IdleKey, Outline};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, KeyspaceId, SectorId, Shard, WallMs};
use gtstore_values::pages::PageName;
use gtstore_values::register::{is_pinned, may_be_collection};
use std::collections::BTreeMap;

/// Laps after which an idle key must have been found: the rest of the current lap, one that marks all keys, and one
/// that finds them still marked.
const LAPS_TO_FIND: u8 = 3;

#[derive(Debug, Default)]
pub(super) struct Hand {
    /// The hand's position: the sector, and the hash of the next key.
    at: (SectorId, u32),
    /// The laps that have ended since the hand last picked a key; `None` before the first lap has ended.
    laps: Option<u8>,
    /// The keys among which the hand has looked in those laps.
    among: Among,
    /// How many such keys there were when the last lap ended.
    candidates: u64,
    /// The shards in which a removed collection may have left its pages behind, each with the key hash at which the
    /// search for those pages continues.
    bereft: BTreeMap<SectorId, u32>,
}

/// The keys of one shard that are to be evicted, with their versions.
pub(super) type Picked = (Shard, Vec<(Key, Outline)>);

/// The keys that a keyspace may evict now; `None` if it does not evict.
pub fn evictable(keyspace: KeyspaceId, env: &Env) -> Option<Among> {
    let limits = env.table()?.limits_of(keyspace);
    let spares = limits.spares_keys_without_ttl() && !env.is_planted(Mutant::EvictWithoutTtl);
    limits.evicts().then_some(if spares { Among::Expiring } else { Among::AllKeys })
}

impl Hand {
    /// Advances the hand until it has picked keys of `wanted_bytes`, or its turn or its lap is over. With
    /// `wanted_bytes` 0 it only marks keys.
    pub(super) fn pick(
        &mut self,
        keyspace: KeyspaceId,
        led: &[SectorId],
        wanted_bytes: u64,
        env: &mut Env,
    ) -> Vec<Picked> {
        let Some(among) = evictable(keyspace, env) else { return Vec::new() };
        if std::mem::replace(&mut self.among, among) != among {
            self.laps = None;
        }
        // A stuck hand goes slowly, and writes are refused meanwhile. New keys give it a reason to hurry again.
        if self.is_stuck() && self.count_candidates(keyspace, led, env) > self.candidates {
            self.laps = Some(0);
        }
        let (mut picked, mut looks) = (Vec::new(), EVICT_LOOKS_PER_TURN);
        let (mut count, mut bytes, spares_locks) = (0, 0, !env.is_planted(Mutant::EvictPinned));
        let wants_more =
            |count, bytes| wanted_bytes == 0 || (bytes < wanted_bytes && count < EVICTED_AT_ONCE);
        for &sector in &led[led.partition_point(|&sector| sector < self.at.0)..] {
            let (shard, from) = ((keyspace, sector), if sector == self.at.0 { self.at.1 } else { 0 });
            // Skip a shard that another node leads: an election would cost more than the eviction gains.
            if env.leader_of(shard) != Some(env.me()) || env.replica.withholds(shard) {
                continue;
            }
            // Only a collection's value says which pages it has, so each key that may be one is assumed to have a
            // proportional share of the shard's pages.
            let (weight, mut victims) = (env.replica.engine.weight(shard), Vec::new());
            let factor = weight.bytes as f64 / (weight.bytes - weight.page_bytes).max(1) as f64;
            let next = env.replica.engine.pass((shard, from), among, &mut looks, |idle: IdleKey<'_>| {
                let stamp = idle.outline.highest_stamp();
                let is_lock = keyspace.is_strong() && is_pinned(stamp) && spares_locks;
                if wanted_bytes > 0 && !is_lock {
                    let factor = if may_be_collection(stamp) { factor } else { 1.0 };
                    (count, bytes) = (count + 1, bytes + (idle.bytes as f64 * factor) as u64);
                    victims.push((Key::copy_from_slice(idle.key), idle.outline));
                }
                wants_more(count, bytes)
            });
            if !victims.is_empty() {
                self.laps = Some(0);
                self.bereft.extend((weight.page_bytes > 0).then_some((sector, 0)));
                picked.push((shard, victims));
            }
            looks = looks.saturating_sub(1);
            self.at = next.map_or((SectorId(sector.0 + 1), 0), |tag| (sector, tag));
            if next.is_some() || looks == 0 || !wants_more(count, bytes) {
                return picked;
            }
        }
        (self.at, self.laps) = (Default::default(), Some(self.laps.unwrap_or(0).saturating_add(1)));
        self.candidates = self.count_candidates(keyspace, led, env);
        picked
    }

    fn count_candidates(&self, keyspace: KeyspaceId, led: &[SectorId], env: &Env) -> u64 {
        let weights = led.iter().map(|&sector| env.replica.engine.weight((keyspace, sector)));
        weights.map(|it| if self.among == Among::Expiring { it.expiring_keys.into() } else { it.keys }).sum()
    }

    /// Notes that a key of this shard was removed, and may have left pages.
    pub(super) fn note_bereft(&mut self, sector: SectorId) {
        self.bereft.insert(sector, 0);
    }

    /// Continues the search for pages of collections whose key has no value here. The background sweep would leave them
    /// for ten seconds, in which live keys would be evicted or refused in their place.
    pub(super) fn find_orphans(&mut self, keyspace: KeyspaceId, env: &Env) -> Vec<Suspects> {
        let (engine, mut looks) = (&env.replica.engine, STRONG_SWEEP_KEYS);
        let has_value =
            |outline: &Outline| outline.winner().is_some_and(|it| it.expiry != Some(WallMs::DELETED));
        let mut found: BTreeMap<(Shard, &[u8], u64), Vec<Key>> = BTreeMap::new();
        while let Some((sector, from)) =
            self.bereft.first_entry().filter(|_| looks > 0).map(|it| it.remove_entry())
        {
            let shard = (keyspace, sector);
            let leads = env.leader_of(shard) == Some(env.me());
            for (tag, key, outline) in engine.walk_from(shard, from).take_while(|_| leads) {
                if looks == 0 {
                    self.bereft.insert(sector, tag);
                    break;
                }
                looks -= 1;
                if let Some(PageName { owner, id }) = PageName::of(key).filter(|_| has_value(&outline))
                    && !engine.outline(shard, owner).is_some_and(|head| has_value(&head))
                {
                    found.entry((shard, owner, id)).or_default().push(Key::copy_from_slice(key));
                }
            }
        }
        let suspects =
            |((shard, owner, id), pages)| Suspects { shard, owner: Key::copy_from_slice(owner), id, pages };
        found.into_iter().map(suspects).collect()
    }

    pub(super) fn has_bereft(&self) -> bool {
        !self.bereft.is_empty()
    }

    /// Whether the hand has yet to finish its first lap.
    pub(super) fn is_new(&self) -> bool {
        self.laps.is_none()
    }

    /// Whether no key can be evicted: all are locks, are spared for lack of a TTL, or are used all the time.
    pub(super) fn is_stuck(&self) -> bool {
        self.laps >= Some(LAPS_TO_FIND)
    }
}
