//! Anti-entropy: owners compare their copies in the background, and exchange what differs.
//!
//! ```text
//! Resting --time, nothing urgent--> the places shared with one other owner
//!   Compare(roots)  --> which of them differ, with their leaves     (a few of them at a time)
//!   List(leaves)    --> which keys of those leaves it lacks, and which it has that we lack
//!   Fetch(keys)     --> objects, merged here
//!   Transfer(ours)  --> merged there                            --> next place, next owner, Resting
//! ```
//! Each owner compares with the next one of the sector's slots that answers, so that what one has
//! comes round to all. Bytes on the wire follow the difference, not the
//! data. Copies are compared only under one configuration of the sector. One step is out at a
//! time, on the bulk link, and the next waits while requests of clients do, up to a second. Whatever goes wrong
//! ends the exchange: what it was about is met again when the round comes to it. Before the rounds
//! come a repair that was asked for ([`repair`]), copies that are not whole, or may not be ([`rebuild`],
//! [`doubts`]), those that lack what hints had no room for ([`dropped`]), and those of nodes that have been apart
//! ([`apart`]).

mod answers;
mod apart;
mod behind;
mod doubts;
mod dropped;
mod rebuild;
mod repair;

pub(super) use answers::Fetching;

use super::io::{Lane, Output};
use super::load::{Then, Waiting};
use super::pending::RowId;
use super::{Node, Row};
use crate::engine::{Fetched, LEAVES, Loaded, Wanted};
use crate::limits::{
    COMPARE_EVERY_MS, COMPARE_PLACES_MAX, COMPARE_RETRY_MS, COMPARE_STEP_MS, LISTED_KEYS_MAX,
    TRANSFER_CHUNK_BYTES,
};
use crate::mutant::Mutant;
use crate::ring::Durability;
use crate::types::{Fence, Instant, Key, NodeId, Now, SectorId, Shard};
use crate::version::Object;
use crate::wire::peer::{Listed, PeerReply, PeerRequest, Place, TransferRole};
use apart::Apart;
use behind::Behind;
use doubts::Doubts;
use dropped::Dropped;
use rebuild::Rebuild;
use repair::Repair;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use twox_hash::XxHash3_64;

/// Places whose roots are told in one question. What is not looked at, since too many differ, is told
/// again.
const ROOTS_AT_ONCE: usize = 128;
/// Keys of which one message lists the hashes, but for those of its last leaf: a millisecond of
/// either loop.
const LISTED_AT_ONCE: usize = 4096;
/// Keys asked for at once: with long keys as many bytes as the objects that answer.
const FETCHED_AT_ONCE: usize = 256;
/// How long a comparison waits while clients do.
const BUSY_MS: u64 = 50;

/// The comparing that this node does of itself.
#[derive(Debug, Default)]
pub(super) struct AntiEntropy {
    /// Not before then.
    look_at: Instant,
    /// When it last went on.
    went_on_at: Instant,
    /// Where the next round begins.
    cursor: Option<Shard>,
    /// Owners still to be compared with in this round, and what is shared with them.
    rounds: VecDeque<(NodeId, Vec<Place>)>,
    /// What is being exchanged with one of them.
    exchange: Option<Exchange>,
    /// A round is under way; else none begins before then.
    in_round: bool,
    round_at: Instant,
    /// The latest round that was asked for.
    repair: Option<Repair>,
    rebuild: Rebuild,
    doubts: Doubts,
    dropped: Dropped,
    apart: Apart,
    behind: Behind,
}

/// What an exchange is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Purpose {
    /// It is of a round.
    Round,
    /// A repair was asked for: and this has gone wrong so often.
    Repair { tries: u8 },
    /// This node's copies are in quarantine.
    Rebuild,
    /// The other owner's copies lack what hints had no room for.
    Dropped,
    /// The two have been apart; the place to go on from, if there are more.
    Apart { next: Option<Shard> },
}

/// What is being exchanged with one owner.
#[derive(Debug)]
struct Exchange {
    peer: NodeId,
    /// The question that is out.
    row: Option<RowId>,
    /// Places not compared yet.
    places: VecDeque<Place>,
    /// Places found to differ, with the leaves in which they do.
    differing: VecDeque<(Place, Vec<u8>)>,
    /// The place whose leaves are being asked about.
    asking: Option<Place>,
    /// Of the first of the differing leaves the other owner had more to offer than one answer takes.
    has_more: bool,
    /// Places that could not be made equal.
    missed: BTreeMap<Shard, Place>,
    step: Step,
    /// Places there were.
    total: usize,
    purpose: Purpose,
}

/// What comes next, or is out.
#[derive(Debug)]
enum Step {
    /// Take the next thing.
    Next,
    /// Fetch these, then send those.
    Fetch { place: Place, offered: VecDeque<Key>, wanted: VecDeque<Key> },
    /// Send these.
    Send { place: Place, wanted: VecDeque<Key> },
}

/// A step that is out: a row of the pending table.
#[derive(Debug)]
pub(super) struct Comparing {
    peer: NodeId,
    retry_at: Instant,
    asked: Asked,
}

/// What was asked.
#[derive(Debug)]
enum Asked {
    /// Whether these differ.
    Roots,
    /// What there is under these leaves of a place.
    Leaves(Place, Vec<u8>),
    /// Objects.
    Objects(Place),
    /// That so many objects be merged.
    Merge(usize),
}

/// A name for a key in a list: 64 bits of it.
fn hash_of(key: &[u8]) -> u64 {
    XxHash3_64::oneshot(key)
}

impl Exchange {
    fn new(peer: NodeId, places: Vec<Place>, purpose: Purpose) -> Self {
        let (total, places) = (places.len(), places.into());
        let (differing, missed) = (VecDeque::new(), BTreeMap::new());
        let (asking, has_more, step) = (None, false, Step::Next);
        Self { peer, row: None, places, differing, asking, has_more, missed, step, total, purpose }
    }

    /// Whether somebody has asked for it.
    fn is_asked(&self) -> bool {
        matches!(self.purpose, Purpose::Repair { .. })
    }

    /// A place that cannot be made equal, or of which that is not known.
    fn miss(&mut self, place: Place) {
        self.missed.insert(place.shard(), place);
    }

    /// Not all of a place that was offered could be had.
    fn miss_offered(&mut self, place: Place) {
        self.miss(place);
        // The same would be offered again and again.
        if std::mem::take(&mut self.has_more)
            && let Some((_, leaves)) = self.differing.front_mut()
        {
            leaves.remove(0);
        }
    }
}

impl Comparing {
    pub(super) fn wake(&self) -> Instant {
        self.retry_at
    }
}

impl AntiEntropy {
    /// For a node of which earlier lives may have lost this.
    pub(super) fn new(lost_memory: bool, lost_unsynced: bool, lacks_synced: bool) -> Self {
        Self { doubts: Doubts::new(lost_memory, lost_unsynced, lacks_synced), ..Self::default() }
    }

    /// Whether an earlier life may have written what was never synced, and is gone.
    pub(super) fn may_lack_unsynced(&self) -> bool {
        self.doubts.has_lost(Durability::Os)
    }

    pub(super) fn wake(&self) -> Instant {
        self.look_at
    }
}

impl Node {
    /// Begins the next round, or goes on with the one under way, if its time has come and it need not make
    /// way for requests.
    pub(super) fn repair_copies(&mut self, now: Now, out: &mut Vec<Output>) {
        if now.mono < self.anti_entropy.look_at {
            return;
        }
        self.end_behind(out);
        self.end_doubts(out);
        let is_asked = self.is_repairing();
        let is_wanted =
            is_asked || self.is_rebuilding() || self.knows_of_gaps() || self.anti_entropy.exchange.is_some();
        if self.options.compare_every_ms == 0 && !is_wanted {
            return self.rest(now, COMPARE_EVERY_MS);
        }
        let skipped = self.options.planted.is(Mutant::SkipAntiEntropy);
        if self.makes_way(now, self.anti_entropy.went_on_at) || self.stopping || skipped {
            return self.rest(now, BUSY_MS);
        }
        self.anti_entropy.went_on_at = now.mono;
        let is_anew = self.anti_entropy.exchange.is_none() && self.anti_entropy.rounds.is_empty();
        if self.anti_entropy.exchange.is_none() {
            self.next_exchange(now);
        }
        if self.anti_entropy.exchange.is_some() {
            self.take_step(now, out);
        } else if is_asked || self.sectors_apart() > 0 {
            // Owners that do not answer, or are about to have what is kept for them, are asked a little later.
            self.rest(now, BUSY_MS);
        } else if self.options.compare_every_ms == 0 || now.mono < self.anti_entropy.round_at {
            // Owners that are to fill what is in quarantine are not there, or not ready.
            self.rest(now, COMPARE_RETRY_MS);
        } else if is_anew && self.anti_entropy.cursor.is_none() {
            // Nobody to compare with: a node that has just started finds its peers in a moment.
            self.rest(now, COMPARE_RETRY_MS);
        } else {
            self.rest_after_exchange(now);
        }
    }

    /// The next owner to compare with; at the end of a round, what the next one is of.
    fn next_exchange(&mut self, now: Now) {
        self.anti_entropy.exchange = self
            .next_asked(now)
            .or_else(|| self.next_rebuild(now))
            .or_else(|| self.next_dropped(now))
            .or_else(|| self.next_apart());
        if self.anti_entropy.exchange.is_some() || self.is_repairing() || self.options.compare_every_ms == 0 {
            return;
        }
        if self.anti_entropy.rounds.is_empty() {
            if self.anti_entropy.cursor.is_none() && now.mono < self.anti_entropy.round_at {
                return;
            }
            self.anti_entropy.rounds = self.shared_places();
            self.anti_entropy.in_round = true;
        }
        let next = self.anti_entropy.rounds.pop_front().filter(|(peer, _)| self.can_compare(*peer));
        self.anti_entropy.exchange = next.map(|(peer, places)| Exchange::new(peer, places, Purpose::Round));
    }

    /// After the last owner of the last round it is a while until everything is compared again.
    fn rest_after_exchange(&mut self, now: Now) {
        let is_last = self.anti_entropy.rounds.is_empty()
            && self.anti_entropy.cursor.is_none()
            && !self.is_repairing()
            && self.met().is_none();
        if !is_last {
            return self.rest(now, COMPARE_STEP_MS);
        }
        let every_ms = self.options.compare_every_ms;
        if std::mem::take(&mut self.anti_entropy.in_round) {
            self.anti_entropy.round_at = now.mono.after_ms(every_ms);
        }
        // Owners that are to fill what is in quarantine, or that lack something, are asked again sooner.
        let is_wanted = self.is_rebuilding() || self.knows_of_gaps();
        let wait_ms = match is_wanted {
            _ if self.sectors_apart() > 0 => BUSY_MS,
            true => COMPARE_RETRY_MS,
            false => every_ms,
        };
        let until_round = u64::from(self.anti_entropy.round_at.ms_left(now.mono));
        self.rest(now, wait_ms.min(until_round).max(COMPARE_STEP_MS));
    }

    /// Whether copies are known to lack something, or may lack it.
    fn knows_of_gaps(&self) -> bool {
        !self.anti_entropy.dropped.is_empty() || !self.anti_entropy.apart.is_empty()
    }

    /// Between two rounds nothing would be looked for for a while.
    fn compare_in(&mut self, ms: u64) {
        if self.anti_entropy.exchange.is_none() {
            let soon = self.now.mono.after_ms(ms);
            self.anti_entropy.look_at = self.anti_entropy.look_at.min(soon);
        }
    }

    fn rest(&mut self, now: Now, ms: u64) {
        self.anti_entropy.look_at = now.mono.after_ms(ms);
    }

    fn can_compare(&self, peer: NodeId) -> bool {
        self.peers.is_well(peer, Lane::Bulk)
    }

    /// The next places that this node owns, by the owner that each is to be compared with.
    fn shared_places(&mut self) -> VecDeque<(NodeId, Vec<Place>)> {
        let (owned, cursor) = self.owned_places(self.anti_entropy.cursor.unwrap_or_default(), None);
        let mut shared: BTreeMap<NodeId, Vec<Place>> = BTreeMap::new();
        for (place, others) in owned {
            // What is in quarantine is compared with all of them, by the rebuild.
            if self.is_incomplete(place.shard()) {
                continue;
            }
            // What is on its way would be fetched before it is sent, at a rate of its own.
            let is_arriving =
                |node| self.table().is_some_and(|table| table.sector(place.sector).is_arriving(node));
            if is_arriving(self.me()) {
                continue;
            }
            // Unless the move waits for a value that perhaps nobody else has.
            let is_partner = |node| !is_arriving(node) || self.transfers.is_held_up(place.sector, node);
            let partner = others.into_iter().find(|&node| is_partner(node) && self.can_compare(node));
            if let Some(partner) = partner {
                shared.entry(partner).or_default().push(place);
            }
        }
        self.anti_entropy.cursor = cursor;
        shared.into_iter().collect()
    }

    /// The next places that this node owns, each with its other owners, the next one first; and where
    /// to go on. All of them, or those of one sector.
    fn owned_places(
        &self,
        from: Shard,
        only: Option<SectorId>,
    ) -> (Vec<(Place, Vec<NodeId>)>, Option<Shard>) {
        let Some(table) = self.table() else { return (Vec::new(), None) };
        let me = self.me();
        let keyspaces = table.keyspaces.range(from.0..);
        let all = keyspaces.flat_map(|(&keyspace, entry)| {
            let first = if keyspace == from.0 { usize::from(from.1.0) } else { 0 };
            let n = usize::from(entry.settings.n);
            table.sectors.iter().enumerate().skip(first).map(move |(at, sector)| (keyspace, n, at, sector))
        });
        let all = all.filter(|&(_, _, at, _)| only.is_none_or(|only| usize::from(only.0) == at));
        let mut owned = Vec::new();
        for (count, (keyspace, n, at, sector)) in all.enumerate() {
            let Ok(id) = u16::try_from(at).map(SectorId) else { continue };
            if count >= COMPARE_PLACES_MAX {
                return (owned, Some((keyspace, id)));
            }
            let owners: Vec<NodeId> = match self.options.planted.is(Mutant::ReapWhileMoving) {
                true => sector.holders(n).collect(),
                false => sector.nodes(n).collect(),
            };
            let Some(mine) = owners.iter().position(|&node| node == me) else { continue };
            let further = owners.iter().cycle().skip(mine + 1).take(owners.len());
            let others = further.copied().filter(|&node| node != me).collect();
            owned.push((Place { keyspace, sector: id, conf_epoch: sector.conf_epoch }, others));
        }
        (owned, None)
    }

    /// Asks for what comes next, or ends the exchange.
    fn take_step(&mut self, now: Now, out: &mut Vec<Output>) {
        let Some(mut exchange) = self.anti_entropy.exchange.take() else { return };
        exchange.asking = None;
        match std::mem::replace(&mut exchange.step, Step::Next) {
            Step::Next => match exchange.differing.pop_front() {
                Some((place, leaves)) => self.ask_leaves(now, exchange, place, leaves, out),
                None if exchange.places.is_empty() => {
                    self.exchange_done(now, &exchange);
                    self.rest_after_exchange(now);
                }
                None => self.ask_roots(now, exchange, out),
            },
            Step::Fetch { place, offered, wanted } if offered.is_empty() => {
                exchange.step = Step::Send { place, wanted };
                self.anti_entropy.exchange = Some(exchange);
                self.take_step(now, out);
            }
            Step::Fetch { place, offered, wanted } => {
                let keys = offered.iter().take(FETCHED_AT_ONCE).cloned().collect();
                let message = PeerRequest::Fetch { place, keys };
                exchange.step = Step::Fetch { place, offered, wanted };
                self.ask_of(now, exchange, Asked::Objects(place), message, out);
            }
            Step::Send { wanted, .. } if wanted.is_empty() => {
                self.anti_entropy.exchange = Some(exchange);
                self.take_step(now, out);
            }
            Step::Send { place, wanted } => {
                exchange.step = Step::Send { place, wanted };
                self.anti_entropy.exchange = Some(exchange);
                self.send_wanted(now, &Loaded::new(), out);
            }
        }
    }

    fn ask_roots(&mut self, now: Now, exchange: Exchange, out: &mut Vec<Output>) {
        let root = |&place: &Place| (place, self.engine.tree_root(place.shard()));
        let places = exchange.places.iter().take(ROOTS_AT_ONCE).map(root).collect();
        self.ask_of(now, exchange, Asked::Roots, PeerRequest::Compare { places }, out);
    }

    /// Asks of as many leaves as make a list of bearable length.
    fn ask_leaves(
        &mut self,
        now: Now,
        mut exchange: Exchange,
        place: Place,
        leaves: Vec<u8>,
        out: &mut Vec<Output>,
    ) {
        let at = place.shard();
        let (mut listed, mut asked, mut later) = (Vec::new(), Vec::new(), Vec::new());
        for leaf in leaves {
            if listed.len() >= LISTED_AT_ONCE {
                later.push(leaf);
                continue;
            }
            let keys = self.engine.tree_leaf(at, leaf);
            listed.extend(keys.map(|(key, object)| Listed { key: hash_of(&key), object }));
            asked.push(leaf);
        }
        if !later.is_empty() {
            exchange.differing.push_front((place, later));
        }
        if listed.len() > LISTED_KEYS_MAX {
            log::warn!(
                "sector {} has too many keys to be compared ({} under one leaf): a cluster of this size needs \
                 more sectors",
                place.sector,
                listed.len()
            );
            exchange.miss(place);
            self.anti_entropy.exchange = Some(exchange);
            return self.rest(now, COMPARE_STEP_MS);
        }
        exchange.asking = Some(place);
        let message = PeerRequest::List { place, leaves: asked.clone(), listed };
        self.ask_of(now, exchange, Asked::Leaves(place, asked), message, out);
    }

    fn ask_of(
        &mut self,
        now: Now,
        mut exchange: Exchange,
        asked: Asked,
        message: PeerRequest,
        out: &mut Vec<Output>,
    ) {
        let peer = exchange.peer;
        if !self.can_compare(peer) {
            // The exchange ends here; a later round meets the same places.
            self.exchange_failed(now, &exchange);
            return self.rest_after_exchange(now);
        }
        let id = self.pending.reserve();
        out.push(Output::Peer { to: peer, lane: Lane::Bulk, request: id.into(), message });
        exchange.row = Some(id);
        self.anti_entropy.exchange = Some(exchange);
        let retry_at = now.mono.after_ms(COMPARE_RETRY_MS);
        self.anti_entropy.look_at = retry_at;
        self.put_row_back(id, Row::Comparing(Box::new(Comparing { peer, retry_at, asked })));
    }

    /// Sends what the other owner wants, if it is in memory or has been read.
    fn send_wanted(&mut self, now: Now, loaded: &Loaded, out: &mut Vec<Output>) {
        let Some(mut exchange) = self.anti_entropy.exchange.take() else { return };
        let Step::Send { place, wanted } = &mut exchange.step else {
            self.anti_entropy.exchange = Some(exchange);
            return;
        };
        let place = *place;
        let taken = self.take_objects(place.shard(), wanted.iter(), loaded);
        match taken {
            Taken::OnDisk(missing) => {
                let deadline = now.mono.after_ms(COMPARE_RETRY_MS);
                self.anti_entropy.exchange = Some(exchange);
                self.anti_entropy.look_at = deadline;
                self.wait_for(Waiting::new(Then::Repair, loaded.clone(), deadline), missing);
            }
            Taken::Whole { count, entries, .. } => {
                wanted.drain(..count);
                let asked = Asked::Merge(entries.len());
                let message = PeerRequest::Transfer {
                    role: TransferRole::Owner,
                    place,
                    fence: self.fences.adopted(),
                    entries,
                };
                self.ask_of(now, exchange, asked, message, out);
            }
        }
    }

    /// Values for the other owner have been read, as far as they could be.
    pub(super) fn repair_loaded(&mut self, now: Now, loaded: &Loaded, out: &mut Vec<Output>) {
        self.send_wanted(now, loaded, out);
    }

    /// They could not be: the exchange ends.
    pub(super) fn repair_again(&mut self, now: Now) {
        self.end_exchange(now);
    }

    /// Something went wrong. An answer that is on its way is not to be taken for one to the next exchange.
    fn end_exchange(&mut self, now: Now) {
        if let Some(exchange) = self.anti_entropy.exchange.take() {
            exchange.row.into_iter().for_each(|id| self.pending.end(id));
            self.exchange_failed(now, &exchange);
        }
        self.rest(now, COMPARE_RETRY_MS);
    }

    /// Objects of keys, as many as make a message: how many keys that are, and those held whole.
    fn take_objects<'a>(&mut self, at: Shard, keys: impl Iterator<Item = &'a Key>, loaded: &Loaded) -> Taken {
        let (mut entries, mut missing, mut bytes, mut count, mut lacking) = (Vec::new(), Vec::new(), 0, 0, 0);
        // What is left of a damaged copy may be older than what has been reaped elsewhere.
        let gives = !self.is_incomplete(at);
        for key in keys {
            if bytes >= TRANSFER_CHUNK_BYTES {
                break;
            }
            count += 1;
            if !gives {
                lacking += 1;
                continue;
            }
            let values = self.engine.outline(at, key).map_or(0, |outline| {
                outline.siblings().iter().map(|sibling| sibling.content.kind.value_bytes()).sum()
            });
            bytes += 64 + key.len() + values;
            match self.engine.read(at, key, |_| true, loaded) {
                Fetched::Whole(object) => entries.push((key.clone(), object)),
                Fetched::OnDisk(wanted) => missing.extend(wanted),
                // Gone since.
                Fetched::Absent => {}
                // Another owner's copy must do.
                Fetched::Unreadable => lacking += 1,
            }
        }
        if missing.is_empty() { Taken::Whole { count, lacking, entries } } else { Taken::OnDisk(missing) }
    }

    // ---- answers ---------------------------------------------------------------------------

    pub(super) fn compare_reply(
        &mut self,
        now: Now,
        id: RowId,
        row: Box<Comparing>,
        from: NodeId,
        message: PeerReply,
    ) {
        if from != row.peer {
            return self.put_row_back(id, Row::Comparing(row));
        }
        self.pending.end(id);
        let Some(mut exchange) = self.anti_entropy.exchange.take() else { return };
        exchange.row = None;
        match (row.asked, message) {
            (Asked::Roots, PeerReply::Differ { compared, apart, places }) => {
                let apart = apart.iter().filter_map(|&at| exchange.places.get(usize::from(at)).copied());
                apart.collect::<Vec<_>>().into_iter().for_each(|place| exchange.miss(place));
                exchange.places.drain(..exchange.places.len().min(usize::from(compared)));
                let mut differ = |(place, leaves): (Place, Vec<u64>)| {
                    let ours = self.engine.tree_leaves(place.shard());
                    let leaf = |at: usize| (ours.get(at) != leaves.get(at)).then(|| u8::try_from(at).ok())?;
                    let leaves: Vec<u8> = (0..LEAVES).filter_map(leaf).collect();
                    if !leaves.is_empty() {
                        exchange.differing.push_back((place, leaves));
                    }
                };
                places.into_iter().for_each(&mut differ);
                if compared == 0 {
                    std::mem::take(&mut exchange.places).into_iter().for_each(|place| exchange.miss(place));
                }
            }
            (Asked::Leaves(place, mut leaves), PeerReply::Listing { done, offered, wanted }) => {
                // Of a leaf with more than one answer takes some is offered, and it is asked about again.
                exchange.has_more = done == 0 && !offered.is_empty();
                let at = place.shard();
                let told = leaves.get(..usize::from(done).clamp(1, leaves.len().max(1))).unwrap_or_default();
                let mut wanted = self.keys_named(at, told, &wanted);
                if self.is_outdated(at) {
                    let durability = self.durability_of(place);
                    let offered: BTreeSet<&Key> = offered.iter().collect();
                    let lacked = wanted.iter().filter(|key| !offered.contains(key));
                    lacked.for_each(|key| self.give_up_old(at, key, exchange.peer, durability));
                }
                // What is in quarantine is not given to others.
                if self.is_incomplete(at) {
                    wanted.clear();
                }
                let done = if exchange.has_more { 0 } else { told.len() };
                let later = leaves.split_off(done);
                if !later.is_empty() {
                    exchange.differing.push_front((place, later));
                }
                exchange.step = Step::Fetch { place, offered: offered.into(), wanted };
            }
            (Asked::Objects(place), PeerReply::Objects { taken, lacking, fence, entries }) => {
                let is_merged = self.merge_fetched(place, exchange.peer, fence, &entries);
                if !is_merged || lacking > 0 || taken == 0 {
                    exchange.miss_offered(place);
                }
                if let Some(repair) = self.anti_entropy.repair.as_mut().filter(|_| exchange.is_asked())
                    && is_merged
                {
                    repair.fetched += entries.len() as u64;
                }
                if let Step::Fetch { offered, .. } = &mut exchange.step {
                    let count =
                        if taken == 0 { offered.len() } else { offered.len().min(usize::from(taken)) };
                    offered.drain(..count);
                    if !is_merged && self.engine.is_memory_used_up() {
                        // Of a key that is not held comes a value for which there is no memory, or a delete
                        // that makes none: not to be sent in vain in every round.
                        let at = place.shard();
                        offered.retain(|key| self.engine.outline(at, key).is_some());
                    }
                }
            }
            (Asked::Merge(count), PeerReply::Stored { .. }) => {
                if let Some(repair) = self.anti_entropy.repair.as_mut().filter(|_| exchange.is_asked()) {
                    repair.sent += count as u64;
                }
            }
            // Stale, behind, full or busy: the exchange ends, and the next round meets it again.
            (asked, _) => {
                if let Asked::Leaves(place, _) | Asked::Objects(place) = asked {
                    exchange.asking = Some(place);
                }
                self.exchange_failed(now, &exchange);
                return self.rest(now, COMPARE_RETRY_MS);
            }
        }
        self.anti_entropy.exchange = Some(exchange);
        self.rest(now, COMPARE_STEP_MS);
    }

    /// The keys under these leaves that a peer wants, by the names it gives them.
    fn keys_named(&self, at: Shard, leaves: &[u8], names: &[u64]) -> VecDeque<Key> {
        let mut names = names.to_vec();
        names.sort_unstable();
        let keys = leaves.iter().flat_map(|&leaf| self.engine.tree_leaf(at, leaf)).map(|entry| entry.0);
        keys.filter(|key| names.binary_search(&hash_of(key)).is_ok()).collect()
    }

    /// Whether they may be merged, and were.
    fn merge_fetched(&mut self, place: Place, peer: NodeId, fence: Fence, entries: &[(Key, Object)]) -> bool {
        let at = place.shard();
        let Some(table) = self.table() else { return false };
        let durability =
            table.keyspaces.get(&at.0).map_or(Durability::Sync, |entry| entry.settings.durability);
        let is_current = table.sector(place.sector).conf_epoch == place.conf_epoch;
        if !is_current || self.engine.is_disk_behind(durability) || self.passes(fence).is_err() {
            return false;
        }
        let mut all = true;
        for (key, object) in entries {
            if self.takes_copy(object, durability) {
                if self.is_outdated(at) {
                    self.give_up_old(at, key, peer, durability);
                }
                self.engine.merge(at, key, object, durability);
            } else {
                all = false;
            }
        }
        all
    }

    pub(super) fn compare_lost(&mut self, now: Now, id: RowId, row: Box<Comparing>, peer: NodeId) {
        if row.peer == peer {
            self.compare_wake(now, id);
        } else {
            self.put_row_back(id, Row::Comparing(row));
        }
    }

    /// No answer in time: the exchange ends.
    pub(super) fn compare_wake(&mut self, now: Now, id: RowId) {
        self.pending.end(id);
        self.end_exchange(now);
    }
}

/// Objects asked for.
enum Taken {
    /// These values first.
    OnDisk(Vec<Wanted>),
    /// So many keys' worth: what is held of them, and how many are held that cannot be given.
    Whole { count: usize, lacking: usize, entries: Vec<(Key, Object)> },
}
