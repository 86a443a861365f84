//! Lists and counts the keys of this node's own copies, from the index alone and a bounded number at a time.

use crate::env::Env;
use crate::limits::{FOLLOWED_LOOKS_MAX, SCAN_MATCH_STEPS_MAX, SLOT_LOOKED_MAX};
use crate::traffic::scaled;
use gtstore_engine::shard_map::ShardMap;
use gtstore_engine::{Kind, Met, Outline, Search};
use gtstore_protocol::limits::{SCAN_KEYS_MAX, SCAN_LOOKED_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Table, hash_slot, sector_of_slot, tag_of};
use gtstore_protocol::types::{Epoch, Key, KeyspaceId, SectorId, Shard, WallMs};
use gtstore_protocol::wire::peer::{Address, CopyPage, KeyCopy, KeyFilter, Position, Refusal, Scan};
use gtstore_values::commands::glob;
use gtstore_values::register::{is_pinned, is_reserved};
use gtstore_values::runs::{LeaderPage, PageWanted};
use gtstore_values::single_key::EMPTY_KEY;
use std::collections::{BTreeMap, BTreeSet};

/// An upper bound, in practice, on the number of keys in one sector that have the same 32-bit hash.
const SAME_TAG_KEYS: usize = 64;

#[derive(Debug, Default)]
pub struct Lister {
    /// The Merkle root of each shard at a time when it had only tombstones. FLUSHDB leaves many of those, and the next
    /// FLUSHDB need not walk them.
    emptied: ShardMap<u64>,
}

/// The state of a key according to this node's copy alone.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// The key is internal, and no client's.
    Reserved,
    Deleted,
    Expired,
    Live,
    /// Only a read of the key can decide whether it exists.
    Unsure,
}

/// A page that is being filled.
struct Filling<'a> {
    /// The pattern that the keys must match, unless it is empty, and the steps that matching has taken.
    pattern: &'a [u8],
    match_steps: usize,
    scan: Scan,
    with_dead: bool,
    /// The page ends once it has this many keys that may have a value.
    count: usize,
    now: Option<WallMs>,
    durable_end: u64,
    page: CopyPage,
    /// The number of keys with the prefix that were met. `found` counts those that may have a value.
    looked: usize,
    found: usize,
}

/// A page that a leader fills for sectors of which it has every chosen write, so that no other copy is needed.
pub struct LeaderLister<'a> {
    filling: Filling<'a>,
    search: Search<'a>,
}

/// What a page has found in one shard.
struct Walked {
    /// The search has passed all of the shard, and has met no keys but tombstones and internal ones.
    is_empty: bool,
    /// Dead keys were left out.
    is_abridged: bool,
}

impl Lister {
    /// A page of this node's keys that pass a filter.
    pub fn list(
        &mut self,
        epoch: Epoch,
        scan: Scan,
        with_dead: bool,
        KeyFilter { prefix, pattern }: &KeyFilter,
        env: &mut Env,
    ) -> Result<CopyPage, Refusal> {
        let Some(table) = env.base.view.table().filter(|table| table.epoch >= epoch).cloned() else {
            return Err(Refusal::Behind(env.base.view.epoch()));
        };
        if table.epoch > epoch || !table.keyspaces.contains_key(&scan.keyspace) {
            return Err(Refusal::Stale(table.epoch));
        }
        let mut filling = Filling::new(scan, with_dead, pattern, env);
        // Only a flush asks for expired keys, so a client's pattern never lists loans.
        if scan.with_expired && prefix == Address::LOAN_PREFIX {
            filling.add_loans(&table, env);
            return Ok(filling.page);
        }
        let (mut search, copies) = (Search::new(prefix, filling.count), table.copies_of(scan.keyspace));
        for sector in table.sector_ids().skip(scan.from.sector.0.into()) {
            let (shard, engine) = ((scan.keyspace, sector), &env.replica.engine);
            if !env.base.view.route(shard, copies).is_owner {
                continue;
            }
            let root = engine.tree_root(shard);
            if search.is_spent() {
                filling.page.next = Some(Position { sector, tag: 0 });
            } else if env.replica.withholds(shard) || engine.votes(shard).is_learner {
                filling.page.doubted.push(sector);
            } else if prefix.is_empty()
                && pattern.is_empty()
                && !with_dead
                && self.emptied.get(&shard) == Some(&root)
            {
                filling.push_digest(shard, root, env);
            } else {
                let Walked { is_empty, is_abridged } = filling.add(shard, &mut search, env);
                filling.push_digest(shard, if is_abridged { root } else { 0 }, env);
                // A page with a prefix has not seen the shard's other keys.
                let is_whole = prefix.is_empty() || env.is_planted(Mutant::EmptiedByPrefix);
                if is_empty && is_abridged && is_whole {
                    *self.emptied.slot(shard) = Some(root);
                }
            }
            if filling.page.next.is_some() {
                break;
            }
        }
        if !env.is_planted(Mutant::ListWithoutFrames) {
            filling.add_unmerged(&table, prefix, env);
        }
        Ok(filling.page)
    }

    /// Frees what is kept for deleted keyspaces.
    pub fn forget_deleted(&mut self, env: &Env) {
        self.emptied.retain(|keyspace, _| !env.base.view.is_deleted(keyspace));
    }
}

impl<'a> LeaderLister<'a> {
    pub fn new(
        keyspace: KeyspaceId,
        &PageWanted { from, count, ref filter }: &'a PageWanted,
        env: &Env,
    ) -> Self {
        let scan = Scan { keyspace, from, count, with_expired: false };
        // A chosen write is durable on a majority, however far this node's disk has come.
        let filling = Filling { durable_end: u64::MAX, ..Filling::new(scan, false, &filter.pattern, env) };
        Self { search: Search::new(&filter.prefix, filling.count), filling }
    }

    /// Adds a sector's keys until the page is full.
    #[inline]
    pub fn add(&mut self, sector: SectorId, env: &mut Env) {
        let shard = (self.filling.scan.keyspace, sector);
        if self.search.is_spent() {
            self.end_at(sector);
        } else if env.replica.engine.count(shard) > 0 {
            self.filling.add(shard, &mut self.search, env);
        }
    }

    /// Leaves this sector and the later ones to the next page.
    pub fn end_at(&mut self, sector: SectorId) {
        self.filling.page.next = Some(self.filling.scan.from.max(Position { sector, tag: 0 }));
    }

    pub fn has_ended(&self) -> bool {
        self.filling.page.next.is_some()
    }

    /// Returns the page, on which the keys that are `in_flight` are unsure, whatever is stored for them.
    pub fn finish(mut self, in_flight: &BTreeMap<SectorId, Vec<Key>>, table: &Table) -> LeaderPage {
        let in_flight = in_flight.values().flatten().map(|key| &key[..]);
        let in_flight: BTreeSet<_> = in_flight.filter(|key| key.starts_with(self.search.prefix())).collect();
        self.filling.page.keys.retain(|copy| !in_flight.contains(&copy.key[..]));
        self.filling.add_unsure(table, in_flight.into_iter());
        let mut page = LeaderPage { next: self.filling.page.next, ..LeaderPage::default() };
        for KeyCopy { key, dot, .. } in self.filling.page.keys {
            if dot.is_some() { &mut page.sure } else { &mut page.unsure }.push(key);
        }
        page
    }
}

impl<'a> Filling<'a> {
    fn new(scan: Scan, with_dead: bool, pattern: &'a [u8], env: &Env) -> Self {
        Self {
            pattern,
            match_steps: 0,
            scan,
            with_dead,
            count: scan.count.clamp(1, SCAN_KEYS_MAX).into(),
            now: time_of(scan.keyspace, env),
            durable_end: durable_end(scan.keyspace, env),
            page: CopyPage::default(),
            looked: 0,
            found: 0,
        }
    }

    /// Adds a shard's keys until the page is full.
    fn add(&mut self, shard: Shard, search: &mut Search<'_>, env: &mut Env) -> Walked {
        let first = if shard.1 == self.scan.from.sector { self.scan.from.tag } else { 0 };
        env.replica.engine.prepare_search(shard, search, first > 0);
        let Self { count, now, durable_end, .. } = *self;
        let (mut last, mut is_empty, mut is_abridged) = (None, first == 0, false);
        for Met { tag, key, outline } in env.replica.engine.matching(shard, (first, b""), search) {
            // A cursor cannot point between keys with the same hash, so the page keeps room to finish such a group.
            let has_room = self.found < count
                && self.looked < SCAN_LOOKED_MAX - SAME_TAG_KEYS
                && self.match_steps < SCAN_MATCH_STEPS_MAX;
            let Some(outline) = outline.filter(|_| has_room || last == Some(tag)) else {
                (self.page.next, is_empty) = (Some(Position { sector: shard.1, tag }), false);
                break;
            };
            (last, self.looked) = (Some(tag), self.looked + 1);
            if !self.matches(key) {
                is_empty &= env.is_planted(Mutant::EmptiedByPattern);
                continue;
            }
            let location = outline.winner().and_then(|sibling| sibling.content.location);
            let state = match state_of(shard.0, key, &outline, now, env) {
                State::Reserved => State::Reserved,
                _ if location.is_some_and(|location| location.end() > durable_end) => State::Unsure,
                state => state,
            };
            is_empty &= matches!(state, State::Reserved | State::Deleted);
            let dot = outline.winner().map(|sibling| sibling.dot);
            let (dot, is_live) = match state {
                State::Reserved => continue,
                State::Live => (dot, true),
                State::Unsure => (None, true),
                State::Expired if self.scan.with_expired => (None, true),
                State::Deleted | State::Expired => (dot, false),
            };
            self.found += usize::from(is_live);
            if (is_live || self.with_dead) && self.page.keys.len() < SCAN_LOOKED_MAX {
                self.page.keys.push(KeyCopy { key: Key::copy_from_slice(key), dot, is_live });
            } else {
                is_abridged = true;
            }
        }
        Walked { is_empty, is_abridged }
    }

    fn matches(&mut self, key: &[u8]) -> bool {
        let (name, mut left) = (if key == EMPTY_KEY { &[] } else { key }, usize::MAX);
        let is_match =
            self.pattern.is_empty() || glob::matches_within(self.pattern, name, &mut left) == Some(true);
        self.match_steps += usize::MAX - left;
        is_match
    }

    /// Adds a digest by which owners' listings of a shard are compared. `left_out` is the shard's Merkle root if dead
    /// keys were left out, and otherwise 0.
    fn push_digest(&mut self, shard: Shard, left_out: u64, env: &Env) {
        let (engine, durability) = (&env.replica.engine, env.base.view.durability(shard.0));
        let votes = engine.votes(shard);
        let is_durable = engine.is_durable(env.replica.voter.first_checkpoint, durability)
            || env.is_planted(Mutant::ListBeforeDurable);
        let term = match votes.promised.0 {
            _ if env.is_planted(Mutant::ListAcrossTerms) => 0,
            0 => 0,
            // Without a durable checkpoint in the promised term this copy may be stale, so its digest must equal no
            // other owner's.
            _ if votes.floor.term() < votes.promised || !is_durable => !u64::from(env.me().0),
            term => term,
        };
        let digest = left_out ^ term;
        self.page.digests.extend((digest != 0).then_some((shard.1, digest)));
    }

    /// Adds the keys of multi-key proposals that are logged here but not applied. They may have been chosen, so only a
    /// read can decide whether these keys exist.
    fn add_unmerged(&mut self, table: &Table, prefix: &[u8], env: &Env) {
        let keys = env.replica.frames.unmerged(self.scan.keyspace).map(|entry| entry.key);
        self.add_unsure(table, keys.filter(|&key| key.starts_with(prefix) && !is_reserved(key)));
    }

    /// Fills the page with the keyspace's loans, and with those that may be chosen.
    fn add_loans(&mut self, table: &Table, env: &Env) {
        let (keyspace, engine) = (self.scan.keyspace, &env.replica.engine);
        let doubted = owned((keyspace, self.scan.from.sector), env)
            .filter(|&shard| env.replica.withholds(shard) || engine.votes(shard).is_learner);
        self.page.doubted.extend(doubted.map(|shard| shard.1));
        let stored = engine.loans(Some(&(keyspace, Box::default()))).take_while(|name| name.0 == keyspace);
        let unmerged = env.replica.frames.unmerged(keyspace).map(|entry| entry.key);
        let unmerged = unmerged.filter(|key| key.starts_with(Address::LOAN_PREFIX));
        self.add_unsure(table, stored.map(|name| &name.1[..]).chain(unmerged));
    }

    /// Adds those of these keys that belong on the page, as keys that may exist. The page ends earlier if they are too
    /// many.
    fn add_unsure<'k>(&mut self, table: &Table, keys: impl Iterator<Item = &'k [u8]>) {
        let position = |key: &[u8]| Position { sector: table.sector_of(key), tag: tag_of(key) };
        let Self { scan, page, .. } = self;
        let keys = keys.filter(|&key| {
            let at = position(key);
            scan.from <= at && page.next.is_none_or(|next| at < next)
        });
        page.keys.extend(keys.map(|key| KeyCopy {
            key: Key::copy_from_slice(key),
            dot: None,
            is_live: true,
        }));
        if page.keys.len() > SCAN_LOOKED_MAX {
            page.keys.sort_by_cached_key(|copy| (position(&copy.key), copy.key.clone(), copy.dot));
            page.keys.dedup_by(|later, first| later.key == first.key);
            if let Some(next) = page.keys.get(SCAN_LOOKED_MAX).map(|copy| position(&copy.key)) {
                page.keys.retain(|copy| position(&copy.key) < next);
                page.next = Some(next);
            }
        }
    }
}

/// The keys of some shards.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct KeyCount {
    /// The number of these shards.
    pub sectors: u64,
    pub keys: u64,
    /// The keys that have a TTL.
    pub expiring: u64,
    /// The sum of their TTLs.
    pub ttl_ms: u64,
}

/// The number of keys in a keyspace, as this node's copies suggest. It is exact if the node owns all sectors, is up to
/// date, and has few keys.
pub fn estimate_keys(keyspace: KeyspaceId, env: &Env) -> u64 {
    let shards: Vec<Shard> = owned((keyspace, SectorId(0)), env).collect();
    let (stored, sample) = sample(&shards, SCAN_LOOKED_MAX, env);
    let (looked, keys) = sample.fold((0, 0), |(looked, keys), (state, _)| {
        (looked + 1, keys + u64::from(matches!(state, State::Live | State::Unsure)))
    });
    let sectors = env.table().map_or(0, |table| table.sectors.len() as u64);
    keys * stored / u64::max(looked, 1) * sectors / shards.len().max(1) as u64
}

/// The keys of a strong keyspace in the shards that this node leads, and in its other copies. The other copies get
/// only a small sample, because INFO uses them only while a leader is missing.
pub fn count_keys(keyspace: KeyspaceId, looks: usize, env: &Env) -> [KeyCount; 2] {
    let (Some(table), routes) = (env.table(), env.base.view.routes_of(keyspace)) else {
        return Default::default();
    };
    let shards = table.sector_ids().filter(|&sector| routes.of(sector).is_holder).map(|it| (keyspace, it));
    let is_led = |shard| env.leader_of(shard) == Some(env.me());
    let leads_all = table.has_one_leader(keyspace).then(|| is_led((keyspace, SectorId(0))));
    let (led, followed): (Vec<_>, Vec<_>) = shards
        .filter(|&shard| !env.replica.withholds(shard))
        .partition(|&shard| leads_all.unwrap_or_else(|| is_led(shard)));
    [count_in(&led, looks, env), count_in(&followed, looks.min(FOLLOWED_LOOKS_MAX), env)]
}

/// The index has exact counts, but they include the expired keys that await their removal. A sample of about `looks`
/// keys gives the share of those, and the mean TTL.
fn count_in(shards: &[Shard], looks: usize, env: &Env) -> KeyCount {
    let weights = shards.iter().map(|&shard| env.replica.engine.weight(shard));
    let (keys, timed) =
        weights.fold((0, 0), |sums, it| (sums.0 + it.keys, sums.1 + u64::from(it.expiring_keys)));
    let (mut live, mut expired, mut ttl_ms, now) = (0, 0, 0, env.cluster_now());
    for (state, expiry) in sample(if timed > 0 { shards } else { &[] }, looks, env).1 {
        match (state, expiry) {
            (State::Live | State::Unsure, Some(at)) if at > WallMs::DELETED => {
                (live, ttl_ms) = (live + 1, at.0.saturating_sub(now.0).saturating_add(ttl_ms));
            }
            (State::Expired, _) => expired += 1,
            (State::Live | State::Unsure | State::Deleted | State::Reserved, _) => {}
        }
    }
    let gone = scaled(timed, expired, live + expired);
    let (sectors, expiring) = (shards.len() as u64, timed - gone);
    KeyCount { sectors, keys: keys.saturating_sub(gone), expiring, ttl_ms: scaled(ttl_ms, expiring, live) }
}

/// The number of entries that the index has in these shards, and the state and expiry of about `looks` of them.
fn sample<'a>(
    shards: &'a [Shard],
    looks: usize,
    env: &'a Env,
) -> (u64, impl Iterator<Item = (State, Option<WallMs>)> + 'a) {
    let (engine, now) = (&env.replica.engine, shards.first().and_then(|shard| time_of(shard.0, env)));
    let stored: u64 = shards.iter().map(|&shard| engine.count(shard)).sum();
    let (mut passed, mut taken) = (0, 0);
    // The shares are rounded together, so that a small sample skips most shards.
    let shares = shards.iter().filter_map(move |&shard| {
        passed += engine.count(shard);
        let share = (passed * looks as u64).div_ceil(stored.max(1)) - taken;
        taken += share;
        (share > 0).then_some((shard, share))
    });
    let sample = shares.flat_map(move |(shard, share)| {
        engine.walk_from(shard, 0).take(share as usize).map(move |(_, key, outline)| {
            (state_of(shard.0, key, &outline, now, env), outline.winner().and_then(|it| it.expiry))
        })
    });
    (stored, sample)
}

/// The keys of a hash slot in this node's copy; `None` if its sector has too many to look through in one turn.
pub fn keys_in_slot(keyspace: KeyspaceId, slot: u16, env: &Env) -> Option<Vec<Key>> {
    let (engine, now) = (&env.replica.engine, time_of(keyspace, env));
    let shard = (keyspace, sector_of_slot(slot, env.table()?.sectors.len()));
    let keys = engine.walk_from(shard, 0).filter(|(_, key, outline)| {
        hash_slot(key) == slot
            && matches!(state_of(keyspace, key, outline, now, env), State::Live | State::Unsure)
    });
    (engine.count(shard) <= SLOT_LOOKED_MAX)
        .then(|| keys.map(|(_, key, _)| Key::copy_from_slice(key)).collect())
}

/// This node's shards of one keyspace, beginning at `from`.
fn owned(from: Shard, env: &Env) -> impl Iterator<Item = Shard> {
    let view = &env.base.view;
    view.shards(from)
        .take_while(move |shard| shard.0 == from.0)
        .filter(|&shard| view.route_of(shard).is_owner)
}

/// The log position beyond which a crash may take back what a strong keyspace has stored.
fn durable_end(keyspace: KeyspaceId, env: &Env) -> u64 {
    match env.base.view.durability(keyspace) {
        _ if !keyspace.is_strong() || env.is_planted(Mutant::ListBeforeDurable) => u64::MAX,
        Durability::Sync => env.replica.engine.durable_position(),
        _ => env.replica.engine.written_position(),
    }
}

/// The time by which the keyspace's values expire, if it is known.
fn time_of(keyspace: KeyspaceId, env: &Env) -> Option<WallMs> {
    if keyspace.is_strong() { env.cluster_time().map(|time| time.earliest) } else { Some(env.base.now.wall) }
}

fn state_of(keyspace: KeyspaceId, key: &[u8], outline: &Outline, now: Option<WallMs>, env: &Env) -> State {
    let [sibling] = outline.siblings() else {
        return if outline.siblings().is_empty() { State::Deleted } else { State::Unsure };
    };
    let is_strong = keyspace.is_strong();
    match (sibling.expiry, now) {
        _ if is_strong && is_reserved(key) => State::Reserved,
        // A transaction's lock on the key may hold a committed write that is not applied yet, so only a read can
        // decide.
        _ if is_strong && is_pinned(sibling.stamp) && !env.is_planted(Mutant::ListThroughLocks) => {
            State::Unsure
        }
        _ if sibling.content.kind == Kind::Tombstone => State::Deleted,
        (Some(WallMs::DELETED), _) => State::Deleted,
        (Some(expiry), Some(now)) if expiry <= now => State::Expired,
        (Some(_), None) => State::Unsure,
        (Some(_) | None, _) => State::Live,
    }
}
