//! One exchange with one other owner: finds where some shards differ, and makes them equal.
//!
//! ```text
//! Compare(roots)  --> the shards that differ, with their leaves; for each of them:
//!   List(leaves)    --> the keys that the peer offers, and the keys that it wants
//!   Fetch(offered)  --> objects, merged here
//!   Transfer(wanted) --> merged there, unless the fetched objects have replaced them
//! ```
//! The bytes sent grow with the difference, not with the data. One request is in flight at a time, and copies are
//! compared only under one configuration. Any failure ends the exchange.

use super::serve::{LISTED_AT_ONCE, Objects, hash_of};
use crate::env::{Env, Fitness};
use crate::io::Lane;
use crate::pending::{Event, RowId, Task};
use crate::upkeep::{bulk, restored};
use gtstore_engine::{LEAVES, Loaded};
use gtstore_protocol::limits::LISTED_KEYS_MAX;
use gtstore_protocol::memory::Pressure;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Fence, Health, Key, NodeId, Shard};
use gtstore_protocol::version::Object;
use gtstore_protocol::wire::peer::{CompareReply, Listed, PeerReply, PeerRequest, Place, TransferRole};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Most Merkle roots in one request. Roots that the peer leaves out, because too many differ, are sent again.
const ROOTS_AT_ONCE: usize = 128;
/// Keys fetched at once. With long keys the request is as large as its reply.
const FETCHED_AT_ONCE: usize = 256;

#[derive(Debug)]
pub(super) struct Exchange {
    pub(super) peer: NodeId,
    /// The number of shards at the start.
    pub(super) total: usize,
    /// The number of objects merged at the peer. `fetched` counts those merged here.
    pub(super) sent: u64,
    pub(super) fetched: u64,
    /// Whether the peer gets none of the keys that it lacks.
    pub(super) only_fetches: bool,
    awaited: Option<(RowId, Awaited)>,
    /// Shards whose roots have not been compared.
    places: VecDeque<Place>,
    /// Shards that differ, with the leaves in which they do.
    differing: VecDeque<(Place, Vec<u8>)>,
    /// The shard of the latest request, if that was a list.
    listed: Option<Place>,
    /// Whether the peer has more keys to offer for the first differing leaf than fit in a reply.
    has_more: bool,
    /// An upper bound on the fences under which the peer has reaped tombstones, in the shard that it has listed last.
    reaped: Fence,
    keys: Option<Keys>,
    /// Shards that could not be made equal.
    missed: BTreeMap<Shard, Place>,
    /// Outdated shards that have had no room for some keys.
    pub(super) lacking: BTreeSet<Shard>,
}

/// The keys of one shard that are still to be fetched, and then to be sent.
#[derive(Debug)]
struct Keys {
    place: Place,
    offered: VecDeque<Key>,
    wanted: VecDeque<Key>,
}

#[derive(Debug)]
enum Awaited {
    Roots,
    Listing(Place, Vec<u8>),
    Objects(Place),
    /// The acknowledgement of this many objects.
    Stored(usize),
    Disk,
}

/// Where an exchange stands after a step or an event.
pub(super) enum Progress {
    /// The exchange awaits a reply or the disk.
    Waiting,
    /// The exchange is ready for its next step.
    Ready,
    /// The exchange is finished, or the peer is gone.
    Ended,
    /// A request was refused or timed out.
    Failed,
}

/// Whether an exchange with a peer can be begun or continued.
pub(super) fn can_compare(peer: NodeId, env: &Env) -> bool {
    env.peers.is_well(peer, Lane::Bulk)
}

/// Whether this node should begin an exchange with a peer. One that is catching up compares all that they share
/// by itself, and a second exchange would send the same keys again. But it may stay behind for as long as others are
/// down.
pub(super) fn may_begin(peer: NodeId, env: &Env) -> bool {
    let is_catching_up = env.fitness(peer, None) == Fitness::Behind && env.shortage_at(peer).is_none();
    let is_any_down = || env.peers.all().any(|node| env.peers.health(node) == Health::Down);
    can_compare(peer, env) && (env.is_behind || !is_catching_up || is_any_down())
}

impl Exchange {
    pub(super) fn new(peer: NodeId, places: Vec<Place>) -> Self {
        Self {
            peer,
            total: places.len(),
            sent: 0,
            fetched: 0,
            only_fetches: false,
            awaited: None,
            places: places.into(),
            differing: VecDeque::new(),
            listed: None,
            has_more: false,
            reaped: Fence(0),
            keys: None,
            missed: BTreeMap::new(),
            lacking: BTreeSet::new(),
        }
    }

    /// Sends the next request, unless one is in flight.
    pub(super) fn step(&mut self, env: &mut Env) -> Progress {
        if self.awaited.is_some() {
            return if can_compare(self.peer, env) { Progress::Waiting } else { Progress::Ended };
        }
        self.listed = None;
        self.keys.take_if(|keys| keys.offered.is_empty() && keys.wanted.is_empty());
        match self.keys {
            Some(Keys { place, ref offered, .. }) if !offered.is_empty() => {
                let keys = offered.iter().take(FETCHED_AT_ONCE).cloned().collect();
                self.ask(PeerRequest::Fetch { place, keys }, Awaited::Objects(place), env)
            }
            Some(_) => self.send_wanted(&Loaded::new(), env),
            None => match self.differing.pop_front() {
                Some((place, leaves)) => self.send_list(place, leaves, env),
                None if self.places.is_empty() => Progress::Ended,
                None => self.send_roots(env),
            },
        }
    }

    /// Handles an event; none if it does not concern the exchange.
    pub(super) fn on(&mut self, id: RowId, event: Event, env: &mut Env) -> Option<Progress> {
        self.awaited.as_ref().filter(|awaited| awaited.0 == id)?;
        match event {
            Event::Reply(from, reply) if from == self.peer => {
                let awaited = self.stop_waiting(env)?;
                Some(self.on_reply(awaited, reply, env))
            }
            Event::Loaded(Ok(loaded)) => {
                self.stop_waiting(env);
                Some(self.send_wanted(&loaded, env))
            }
            Event::Lost(peer, Lane::Bulk) if peer == self.peer => Some(Progress::Failed),
            Event::Loaded(Err(_)) | Event::Due => Some(Progress::Failed),
            Event::Reply(..) | Event::Lost(..) | Event::Durable | Event::TableChanged => None,
        }
    }

    /// Ends the request in flight, so that its reply is not taken for one to the next exchange.
    pub(super) fn close(&mut self, env: &mut Env) {
        self.stop_waiting(env);
    }

    /// The shards that are not known to be equal.
    pub(super) fn unfinished(&self) -> BTreeMap<Shard, Place> {
        self.places
            .iter()
            .copied()
            .chain(self.known_to_differ())
            .map(|place| (place.shard(), place))
            .collect()
    }

    /// The shards that were found to differ and have not been made equal. A shard may appear more than once.
    pub(super) fn known_to_differ(&self) -> impl Iterator<Item = Place> {
        let queued = self.differing.iter().map(|entry| entry.0).chain(self.missed.values().copied());
        queued.chain(self.listed).chain(self.keys.as_ref().map(|keys| keys.place))
    }

    fn send_roots(&mut self, env: &mut Env) -> Progress {
        let root = |&place: &Place| (place, env.replica.engine.tree_root(place.shard()));
        let places = self.places.iter().take(ROOTS_AT_ONCE).map(root).collect();
        self.ask(PeerRequest::Compare { places, enforced: env.replica.enforced_fence() }, Awaited::Roots, env)
    }

    /// Lists the keys under as many leaves as fit in a request.
    fn send_list(&mut self, place: Place, mut leaves: Vec<u8>, env: &mut Env) -> Progress {
        let (mut listed, mut count) = (Vec::new(), 0);
        while listed.len() < LISTED_AT_ONCE
            && let Some(&leaf) = leaves.get(count)
        {
            let keys = env.replica.engine.tree_leaf(place.shard(), leaf);
            listed.extend(keys.map(|(key, object)| Listed { key: hash_of(&key), object }));
            count += 1;
        }
        self.list_next(place, leaves.split_off(count));
        if listed.len() > LISTED_KEYS_MAX {
            log::warn!(
                "sector {} has too many keys to be compared ({} under one leaf): a cluster of this size needs \
                 more sectors",
                place.sector,
                listed.len()
            );
            self.missed.insert(place.shard(), place);
            return Progress::Ready;
        }
        self.listed = Some(place);
        self.ask(
            PeerRequest::List { place, leaves: leaves.clone(), listed },
            Awaited::Listing(place, leaves),
            env,
        )
    }

    fn send_wanted(&mut self, loaded: &Loaded, env: &mut Env) -> Progress {
        let Some(Keys { place, wanted, .. }) = &mut self.keys else { return Progress::Ready };
        let Objects { batch, taken, .. } = Objects::read(place.shard(), wanted.iter(), loaded, env);
        if batch.needs_disk() {
            self.awaited = Some((batch.load(Task::Compare, loaded, env), Awaited::Disk));
            return Progress::Waiting;
        }
        wanted.drain(..taken);
        let awaited = Awaited::Stored(batch.entries.len());
        let message = batch.into_message(TransferRole::Owner, *place, env);
        self.ask(message, awaited, env)
    }

    fn ask(&mut self, message: PeerRequest, awaited: Awaited, env: &mut Env) -> Progress {
        if !can_compare(self.peer, env) {
            return Progress::Ended;
        }
        self.awaited = Some((bulk::send(Task::Compare, &[self.peer], message, env), awaited));
        Progress::Waiting
    }

    fn stop_waiting(&mut self, env: &mut Env) -> Option<Awaited> {
        let (row, awaited) = self.awaited.take()?;
        // Only the pending row of a request to the peer is ended here. The row of a disk read ends by itself.
        if !matches!(awaited, Awaited::Disk) {
            env.base.pending.end(row);
        }
        Some(awaited)
    }

    fn on_reply(&mut self, awaited: Awaited, reply: PeerReply, env: &mut Env) -> Progress {
        match (awaited, reply) {
            (Awaited::Roots, PeerReply::Compare(CompareReply::Differ { compared, apart, places })) => {
                self.on_roots(usize::from(compared), &apart, places, env);
            }
            (
                Awaited::Listing(place, leaves),
                PeerReply::Compare(CompareReply::Listing { done, offered, wanted, reaped }),
            ) => {
                self.reaped = reaped;
                self.on_listing(place, leaves, usize::from(done), (offered, wanted), env);
            }
            (
                Awaited::Objects(place),
                PeerReply::Compare(CompareReply::Objects { taken, lacking, fence, entries }),
            ) => {
                let differing = Vec::from_iter(entries.iter().filter(|it| !is_held(place, it, env)));
                let is_merged = self.merge(place, fence, &entries, env);
                self.send_none_of(differing.into_iter().filter(|it| is_held(place, it, env)));
                if is_merged && lacking == 0 {
                    self.drop_vanished(usize::from(taken), &entries, env);
                }
                self.on_objects(usize::from(taken), lacking > 0, is_merged, env);
            }
            (Awaited::Stored(count), PeerReply::Stored { .. }) => self.sent += count as u64,
            (
                Awaited::Roots
                | Awaited::Listing(..)
                | Awaited::Objects(_)
                | Awaited::Stored(_)
                | Awaited::Disk,
                _,
            ) => {
                return Progress::Failed;
            }
        }
        Progress::Ready
    }

    /// Handles the peer's comparison of the first `compared` roots. `apart` indexes the shards that it cannot compare.
    fn on_roots(&mut self, compared: usize, apart: &[u16], differing: Vec<(Place, Vec<u64>)>, env: &Env) {
        let apart = apart.iter().filter_map(|&index| self.places.get(usize::from(index)));
        self.missed.extend(apart.map(|&place| (place.shard(), place)));
        self.places.drain(..compared.min(self.places.len()));
        if compared == 0 {
            self.missed.extend(self.places.drain(..).map(|place| (place.shard(), place)));
        }
        for (place, theirs) in differing {
            let ours = env.replica.engine.tree_leaves(place.shard());
            let differs = |&leaf: &u8| ours.get(usize::from(leaf)) != theirs.get(usize::from(leaf));
            let leaves: Vec<u8> = (0..=u8::MAX).take(LEAVES).filter(differs).collect();
            if !leaves.is_empty() {
                self.differing.push_back((place, leaves));
            }
        }
    }

    /// Handles the peer's comparison of the first `done` leaves, or of a part of the first leaf if `done` is 0.
    fn on_listing(
        &mut self,
        place: Place,
        mut leaves: Vec<u8>,
        done: usize,
        (offered, wanted): (Vec<Key>, Vec<u64>),
        env: &mut Env,
    ) {
        let shard = place.shard();
        self.has_more = done == 0 && !offered.is_empty();
        let covered = done.max(1).min(leaves.len());
        let hashes = BTreeSet::from_iter(wanted);
        let keys = leaves.iter().take(covered).flat_map(|&leaf| env.replica.engine.tree_leaf(shard, leaf));
        let mut wanted: VecDeque<Key> =
            keys.map(|entry| entry.0).filter(|key| hashes.contains(&hash_of(key))).collect();
        if env.replica.trust.is_outdated(shard) {
            let offered = BTreeSet::from_iter(&offered);
            for key in wanted.iter().filter(|key| !offered.contains(key)) {
                self.drop_stale(shard, key, env);
            }
        }
        if self.only_fetches || env.replica.is_incomplete(shard) {
            wanted.clear();
        }
        self.list_next(place, leaves.split_off(if self.has_more { 0 } else { covered }));
        self.keys = Some(Keys { place, offered: offered.into(), wanted });
    }

    /// Merges fetched objects. Returns whether all of them were allowed and had room.
    ///
    /// An outdated copy may leave out a key, once it has dropped what is stale of it. Otherwise it could wait for
    /// ever: its tombstones give their room back only by reaping, in which it takes no part while outdated.
    fn merge(&mut self, place: Place, fence: Fence, entries: &[(Key, Object)], env: &mut Env) -> bool {
        let (shard, durability) = (place.shard(), env.base.view.durability(place.keyspace));
        // Stale strong keys are rejected by their ballots, and need no fence. A peer that holds only strong keys may
        // never learn the latest fence.
        let is_fenced = !place.keyspace.is_strong() && env.replica.check_fence(fence).is_err();
        let is_allowed = env.base.view.is_current(place) && !is_fenced;
        if !is_allowed || env.replica.engine.is_disk_behind(durability) {
            return false;
        }
        let may_lack = env.replica.trust.is_outdated(shard)
            && !place.keyspace.is_strong()
            && !self.has_more
            && !env.is_planted(Mutant::OutdatedWithoutRoom);
        let (is_needed, mut is_merged) = (env.is_needed_to_reap(shard), true);
        for (key, object) in entries {
            if env.replica.takes_copy((shard, key), object, is_needed, durability) {
                self.drop_stale(shard, key, env);
                env.replica.merge_copy(shard, key, object, durability);
                self.fetched += 1;
            } else if may_lack {
                self.drop_stale(shard, key, env);
                self.lacking.insert(shard);
            } else {
                is_merged = false;
            }
        }
        if !is_merged && place.keyspace.is_strong() {
            env.replica.note_missed_key();
        }
        is_merged
    }

    /// Takes keys off the list of those that the peer wants, because its own objects have replaced them here.
    fn send_none_of<'a>(&mut self, replaced: impl Iterator<Item = &'a (Key, Object)>) {
        let replaced: BTreeSet<&Key> = replaced.map(|(key, _)| key).collect();
        if let Some(keys) = &mut self.keys {
            keys.wanted.retain(|key| !replaced.contains(key));
        }
    }

    /// In an outdated shard, drops the stale siblings of keys that the peer has offered but not sent, because it has
    /// reaped them meanwhile.
    fn drop_vanished(&self, taken: usize, entries: &[(Key, Object)], env: &mut Env) {
        let Some(Keys { place, offered, .. }) = &self.keys else { return };
        if env.replica.trust.is_outdated(place.shard()) {
            let sent: BTreeSet<&Key> = entries.iter().map(|(key, _)| key).collect();
            for key in offered.iter().take(taken).filter(|key| !sent.contains(key)) {
                self.drop_stale(place.shard(), key, env);
            }
        }
    }

    /// Called for a key that differs at the peer. If this node's copy of the shard is outdated, by a restore or by
    /// missed rounds of reaping, drops the key's siblings that the other owners may have deleted and reaped meanwhile.
    fn drop_stale(&self, shard: Shard, key: &Key, env: &mut Env) {
        restored::drop_stale(shard, key, self.peer, env);
        let has_missed = env.replica.outdated_since().is_some_and(|since| since < self.reaped);
        if has_missed
            && env.replica.trust.unreaped.contains(&shard)
            && !env.base.view.is_arriving(shard, self.peer)
        {
            env.replica.drop_reaped(shard, key, &env.base.view);
        }
    }

    /// Goes on after the peer has sent what it could of the first `taken` offered keys.
    fn on_objects(&mut self, taken: usize, lacks_some: bool, is_merged: bool, env: &Env) {
        let Some(Keys { place, offered, .. }) = &mut self.keys else { return };
        if !is_merged || lacks_some || taken == 0 {
            self.missed.insert(place.shard(), *place);
            // Skip the rest of an oversized leaf, or the same keys would be offered for ever.
            if std::mem::take(&mut self.has_more)
                && let Some((_, leaves)) = self.differing.front_mut()
            {
                leaves.drain(..leaves.len().min(1));
            }
        }
        offered.drain(..if taken == 0 { offered.len() } else { taken.min(offered.len()) });
        if !is_merged && env.replica.engine.value_pressure() >= Pressure::Scarce {
            // Skip the keys that are not held here: their values have no room, and their tombstones would free none.
            offered.retain(|key| env.replica.engine.outline(place.shard(), key).is_some());
        }
    }

    fn list_next(&mut self, place: Place, leaves: Vec<u8>) {
        if !leaves.is_empty() {
            self.differing.push_front((place, leaves));
        }
    }
}

/// Whether this node has just this object under its key.
fn is_held(place: Place, (key, object): &(Key, Object), env: &Env) -> bool {
    let held = env.replica.engine.outline(place.shard(), key);
    held.is_some_and(|held| env.replica.digest(&held, key) == env.replica.digest(object, key))
}
