//! The table in force at this node, and what follows from it: which shards the node owns, with which other nodes,
//! and whether a peer's message was sent under the same owners.
//!
//! Only [`membership`](super::membership) changes it.

mod renames;

pub use renames::Renames;

use super::routes::{KeyspaceRoutes, Route, Routes};
use bytes::Bytes;
use gtstore_engine::{Engine, FileName, Storage, Ticket};
use gtstore_protocol::limits::COMPARE_PLACES_MAX;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::quorum::Majority;
use gtstore_protocol::ring::{Ages, Changes, Copies, Durability, Level, MemberState, Slot, Table};
use gtstore_protocol::types::{Epoch, KeyspaceId, NodeId, SectorId, Shard};
use gtstore_protocol::wire::peer::{Address, Place, Refusal};
use gtstore_protocol::wire::{decode_table, encode_table, table_sum};
use std::sync::Arc;

#[derive(Debug)]
pub struct View {
    /// This node's id; 0 before it has joined.
    me: NodeId,
    adopted: Option<Adopted>,
    /// The level of the last table that is known to be on the disk.
    durable_level: Option<Level>,
    planted: Planted,
}

/// A table that the node has adopted.
#[derive(Debug)]
pub struct Adopted {
    pub table: Arc<Table>,
    /// The table's encoding, as it is stored and sent.
    pub bytes: Bytes,
    /// The disk request that makes the table durable.
    pub ticket: Ticket,
    ages: Ages,
    routes: Routes,
    is_durable: bool,
}

/// A shard of this node, with its other owners.
pub struct Shared {
    pub place: Place,
    pub others: Vec<NodeId>,
}

impl Adopted {
    /// What has changed in the table since an epoch, if that is known here.
    pub fn changes(&self, since: Epoch) -> Option<Changes> {
        self.ages.changes(&self.table, table_sum(&self.bytes), since)
    }
}

impl View {
    /// Reads the table of a data directory, if it has one.
    pub fn open(storage: &mut impl Storage, me: NodeId, planted: Planted) -> Result<Self, String> {
        let adopted = stored_table(storage)?.map(|table| Adopted {
            bytes: encode_table(&table),
            ages: Ages::new(&table),
            table: Arc::new(table),
            ticket: Ticket::default(),
            routes: Routes::default(),
            is_durable: true,
        });
        let durable_level = adopted.as_ref().map(|adopted| adopted.table.level);
        Ok(Self { me, adopted, durable_level, planted })
    }

    /// Sets the node's id when it has joined. Returns a table that came before that, which must be adopted again.
    pub fn join(&mut self, me: NodeId) -> Option<Adopted> {
        self.me = me;
        self.adopted.take()
    }

    pub fn adopt(&mut self, table: Arc<Table>, bytes: Bytes, ticket: Ticket) {
        let ages = match self.adopted.take() {
            Some(old) => old.ages.following(&old.table, &table),
            None => Ages::new(&table),
        };
        self.adopted =
            Some(Adopted { table, bytes, ticket, ages, routes: Routes::default(), is_durable: false });
    }

    /// Returns whether the table has become durable since the last call.
    pub fn became_durable(&mut self, engine: &Engine) -> bool {
        let Some(adopted) = self.adopted.as_mut().filter(|adopted| !adopted.is_durable) else { return false };
        adopted.is_durable = engine.is_durable(adopted.ticket, Durability::Sync);
        if adopted.is_durable {
            self.durable_level = Some(adopted.table.level);
        }
        adopted.is_durable
    }

    /// Whether a table of this level or a later one is on the disk, which shuts older releases out.
    pub fn has_stored_level(&self, level: Level) -> bool {
        self.durable_level >= Some(level)
    }

    pub fn me(&self) -> NodeId {
        self.me
    }

    pub fn adopted(&self) -> Option<&Adopted> {
        self.adopted.as_ref()
    }

    pub fn table(&self) -> Option<&Arc<Table>> {
        self.adopted().map(|adopted| &adopted.table)
    }

    /// The table, once it is on the disk.
    pub fn durable_table(&self) -> Option<&Arc<Table>> {
        self.adopted().filter(|adopted| adopted.is_durable).map(|adopted| &adopted.table)
    }

    /// The table's epoch; 0 without a table.
    pub fn epoch(&self) -> Epoch {
        self.table().map_or(Epoch(0), |table| table.epoch)
    }

    /// A keyspace's durability; the safest for one that is unknown.
    pub fn durability(&self, keyspace: KeyspaceId) -> Durability {
        let entry = self.table().and_then(|table| table.keyspaces.get(&keyspace));
        entry.map_or(Durability::Sync, |entry| entry.settings.durability)
    }

    /// The first `n` replica slots of a shard.
    #[inline]
    pub fn slots(&self, shard: Shard, n: u8) -> &[Slot] {
        self.adopted().map(|ours| ours.routes.slots(&ours.table, self.me, shard, n)).unwrap_or_default()
    }

    /// A keyspace's number of copies; 0 if it is unknown.
    #[inline]
    pub fn copies_of(&self, keyspace: KeyspaceId) -> Copies {
        self.table().map(|table| table.copies_of(keyspace)).unwrap_or_default()
    }

    /// Whether a keyspace's number of copies is changing.
    #[inline]
    pub fn is_resizing(&self, keyspace: KeyspaceId) -> bool {
        self.table().is_some_and(|table| table.next_n(keyspace).is_some())
    }

    /// Whether a keyspace's number of copies or placement is changing.
    #[inline]
    pub fn redistributes(&self, keyspace: KeyspaceId) -> bool {
        self.table().is_some_and(|table| table.redistributes(keyspace))
    }

    /// The route of a shard whose keyspace has these copies. An unknown sector has no owners.
    #[inline]
    pub fn route(&self, shard: Shard, copies: Copies) -> Route {
        self.routes(shard.0, copies).of(shard.1)
    }

    /// The routes of all shards of a keyspace.
    #[inline]
    pub fn routes_of(&self, keyspace: KeyspaceId) -> KeyspaceRoutes<'_> {
        self.routes(keyspace, self.copies_of(keyspace))
    }

    /// The route of a shard.
    pub fn route_of(&self, shard: Shard) -> Route {
        self.route(shard, self.copies_of(shard.0))
    }

    /// The shard of a register; none if its keyspace is unknown or not strong.
    pub fn shard_of(&self, &Address { keyspace, ref key }: &Address) -> Option<Shard> {
        let table =
            self.table().filter(|table| keyspace.is_strong() && table.keyspaces.contains_key(&keyspace))?;
        Some((keyspace, table.sector_of(key)))
    }

    /// The owners that vote on a strong shard.
    pub fn majority(&self, shard: Shard) -> Majority {
        let copies = self.copies_of(shard.0);
        let slots = match self.table().filter(|_| self.planted.is(Mutant::RelocateByOldOwners)) {
            None => self.slots(shard, copies.stored()),
            Some(table) => table.slots(table.home_of(shard), copies.stored()),
        };
        Majority::joint(
            slots,
            copies,
            |node| self.table().is_some_and(|table| table.is_lost(node)),
            self.planted,
        )
    }

    /// The holders of a strong shard, in the order in which they lead it.
    #[inline]
    pub fn leaders(&self, shard: Shard) -> impl Iterator<Item = NodeId> {
        let leaders = self.adopted().and_then(|Adopted { table, routes, .. }| {
            Some(routes.leaders(table, shard, table.keyspaces.get(&shard.0)?.settings.n))
        });
        leaders.into_iter().flatten()
    }

    /// Whether the same nodes have complete copies of all these sectors of a strong keyspace. If not, any multi-key
    /// proposal across them was finished before their owners came to differ.
    pub fn have_same_holders(
        &self,
        keyspace: KeyspaceId,
        sectors: impl Iterator<Item = SectorId> + Clone,
    ) -> bool {
        let leaders = |sector| self.leaders((keyspace, sector));
        sectors.clone().zip(sectors.skip(1)).all(|(one, next)| leaders(one).eq(leaders(next)))
    }

    /// Whether a keyspace is deleted, so that nothing is stored in it any more.
    pub fn is_deleted(&self, keyspace: KeyspaceId) -> bool {
        self.table().is_some_and(|table| table.is_deleted(keyspace))
    }

    /// Whether the cluster has a strong keyspace.
    pub fn has_strong(&self) -> bool {
        self.table().and_then(|table| table.keyspaces.last_key_value()).is_some_and(|(id, _)| id.is_strong())
    }

    /// One shard of each group of each strong keyspace. The shards of a group have the same owners.
    pub fn strong_groups(&self) -> impl Iterator<Item = Shard> {
        self.table().into_iter().flat_map(move |table| {
            table.keyspaces.keys().filter(|keyspace| keyspace.is_strong()).flat_map(move |&keyspace| {
                let routes = self.routes_of(keyspace);
                table.sector_ids().filter(move |&it| routes.of(it).group == it).map(move |it| (keyspace, it))
            })
        })
    }

    /// Whether a slot of a shard's home is moving, or its number of copies or placement is changing.
    pub fn is_moving(&self, shard: Shard) -> bool {
        self.table().is_some_and(|table| table.redistributes(shard.0) || table.home_sector(shard).is_moving())
    }

    /// The nodes that stand in for absent owners of a sector, in order of preference.
    pub fn fallbacks(&self, sector: SectorId) -> &[NodeId] {
        self.adopted().map_or(&[], |ours| ours.routes.fallbacks(&ours.table, sector))
    }

    /// A shard under its present configuration.
    pub fn place(&self, (keyspace, sector): Shard) -> Place {
        let conf_epoch =
            self.table().map_or(Epoch(0), |table| table.home_sector((keyspace, sector)).conf_epoch);
        Place { keyspace, sector, conf_epoch }
    }

    /// Whether a shard's owners are still those of `place`.
    pub fn is_current(&self, place: Place) -> bool {
        self.table().is_some_and(|table| table.home_sector(place.shard()).conf_epoch == place.conf_epoch)
    }

    /// The replica slots of a shard; none if its keyspace or sector is unknown.
    pub fn slots_of(&self, shard: Shard) -> &[Slot] {
        self.slots(shard, self.copies_of(shard.0).stored())
    }

    /// The nodes with a complete copy of a shard, by the table.
    pub fn holders(&self, shard: Shard) -> impl ExactSizeIterator<Item = NodeId> {
        self.slots(shard, self.copies_of(shard.0).now).iter().map(Slot::holder)
    }

    /// Whether a node owns a shard. Both nodes of a moving slot do.
    pub fn is_owner(&self, node: NodeId, shard: Shard) -> bool {
        self.slots_of(shard).iter().any(|slot| slot.nodes().any(|owner| owner == node))
    }

    /// Whether this node owns a shard.
    pub fn owns(&self, shard: Shard) -> bool {
        self.is_owner(self.me, shard)
    }

    /// Whether a shard is still being streamed to a node.
    pub fn is_arriving(&self, shard: Shard, node: NodeId) -> bool {
        match self.redistributes(shard.0) {
            true => self.is_owner(node, shard) && self.holders(shard).all(|holder| holder != node),
            false => self.table().is_some_and(|table| table.home_sector(shard).is_arriving(node)),
        }
    }

    /// Checks that a peer's message was sent under the shard's present configuration, and that its key belongs to the
    /// shard. Returns the keyspace's durability.
    pub fn check_place(&self, place: Place, key: Option<&[u8]>) -> Result<Durability, Refusal> {
        self.check_route(place, key).map(|(durability, _)| durability)
    }

    /// Does [`check_place`](Self::check_place), and checks that this node owns the shard.
    #[inline]
    pub fn check_owner(&self, place: Place, key: Option<&[u8]>) -> Result<Durability, Refusal> {
        let (durability, route) = self.check_route(place, key)?;
        let owns = route.is_owner || self.planted.is(Mutant::AcceptOldOwners);
        if owns { Ok(durability) } else { Err(Refusal::Stale(self.epoch())) }
    }

    /// A shard with its other owners that are not evicted; none if this node does not own it.
    pub fn shared(&self, shard: Shard) -> Option<Shared> {
        let owners = self.slots_of(shard).iter().flat_map(Slot::nodes);
        let others = owners.filter(|&node| self.is_living_peer(node));
        self.owns(shard).then(|| Shared { place: self.place(shard), others: others.collect() })
    }

    /// Whether this node and a peer that is not evicted both own a shard.
    pub fn shares(&self, shard: Shard, peer: NodeId) -> bool {
        self.owns(shard) && self.is_living_peer(peer) && self.is_owner(peer, shard)
    }

    /// Whether, by the table, a peer has a complete copy of a shard.
    pub fn has_other_holder(&self, shard: Shard) -> bool {
        self.holders(shard).any(|holder| self.is_living_peer(holder))
    }

    /// All shards of the cluster in order, beginning at `from`.
    pub fn shards(&self, from: Shard) -> impl Iterator<Item = Shard> {
        self.table().into_iter().flat_map(move |table| {
            table.keyspaces.range(from.0..).flat_map(move |(&keyspace, _)| {
                let first = if keyspace == from.0 { usize::from(from.1.0) } else { 0 };
                (0..=u16::MAX).take(table.sectors.len()).skip(first).map(move |id| (keyspace, SectorId(id)))
            })
        })
    }

    /// All shards that this node owns.
    pub fn owned(&self) -> impl Iterator<Item = Shard> {
        self.shards(Shard::default()).filter(|&shard| self.owns(shard))
    }

    /// Looks at the next [`COMPARE_PLACES_MAX`] shards from `from` on, and returns those that this node owns, and the
    /// shard at which the next call continues. `only` restricts that to one sector. Each shard's other owners are
    /// listed in slot order, beginning with the one after this node.
    pub fn owned_page(&self, from: Shard, only: Option<SectorId>) -> (Vec<Shared>, Option<Shard>) {
        let mut shards = self.shards(from).filter(|shard| only.is_none_or(|only| only == shard.1));
        let page = shards.by_ref().take(COMPARE_PLACES_MAX).filter_map(|shard| {
            let slots = self.slots_of(shard).iter();
            let mut others: Vec<NodeId> = match self.planted.is(Mutant::ReapWhileMoving) {
                true => slots.map(Slot::holder).collect(),
                false => slots.flat_map(Slot::nodes).collect(),
            };
            let mine = others.iter().position(|&node| node == self.me)?;
            others.rotate_left(mine);
            others.retain(|&node| node != self.me);
            Some(Shared { place: self.place(shard), others })
        });
        (page.collect(), shards.next())
    }

    /// Whether a keyspace has been changed since the table of `epoch`, so that it may have had another name then.
    pub fn is_revised_since(&self, keyspace: KeyspaceId, epoch: Epoch) -> bool {
        self.table().is_some_and(|table| table.is_revised_since(keyspace, epoch))
    }

    /// All members that have not left, but for this node.
    pub fn other_members(&self) -> impl Iterator<Item = NodeId> {
        let members = self.table().into_iter().flat_map(|table| table.present());
        members.map(|(node, _)| node).filter(|&node| node != self.me)
    }

    /// This node's state as a member.
    pub fn member_state(&self) -> Option<MemberState> {
        self.table()?.members.get(&self.me).map(|member| member.state)
    }

    /// Whether this node is leaving the cluster, or has left.
    pub fn is_leaving(&self) -> bool {
        matches!(self.member_state(), Some(MemberState::Leaving | MemberState::Left))
    }

    /// Whether this node is a member, and is neither leaving nor evicted.
    pub fn is_staying(&self) -> bool {
        matches!(self.member_state(), Some(MemberState::Joining | MemberState::Normal | MemberState::Waiting))
    }

    #[inline]
    fn routes(&self, keyspace: KeyspaceId, copies: Copies) -> KeyspaceRoutes<'_> {
        self.adopted().map(|ours| ours.routes.of(&ours.table, self.me, keyspace, copies)).unwrap_or_default()
    }

    #[inline]
    fn check_route(&self, place: Place, key: Option<&[u8]>) -> Result<(Durability, Route), Refusal> {
        let Some(table) = self.table() else { return Err(Refusal::Behind(Epoch(0))) };
        let unknown = || match table.is_deleted(place.keyspace) {
            true => Refusal::Stale(table.epoch),
            false => Refusal::Behind(table.epoch),
        };
        let settings = table.keyspaces.get(&place.keyspace).ok_or_else(unknown)?.settings;
        let next = table.next_n(place.keyspace).unwrap_or(settings.n);
        let route = self.route(place.shard(), Copies { now: settings.n, next });
        if place.conf_epoch > route.conf_epoch {
            return Err(Refusal::Behind(table.epoch));
        }
        let is_current = place.conf_epoch == route.conf_epoch || self.planted.is(Mutant::AcceptOldOwners);
        let is_in_sector = key.is_none_or(|key| table.sector_of(key) == place.sector);
        if is_current && is_in_sector {
            Ok((settings.durability, route))
        } else {
            Err(Refusal::Stale(table.epoch))
        }
    }

    /// The level of the table in force; the oldest without one.
    pub(crate) fn level(&self) -> Level {
        self.table().map_or(Level::OLDEST, |table| table.level)
    }

    /// Whether a node that has been away leaves strong shards to other leaders until it has caught up. Older servers
    /// would still send it their requests, and two owners would lead in turn.
    pub(crate) fn defers_leading(&self) -> bool {
        self.level() >= Level::ELEVEN && self.has_strong()
    }

    fn is_living_peer(&self, node: NodeId) -> bool {
        node != self.me && self.table().is_some_and(|table| !table.is_lost(node))
    }
}

/// Reads the table file. A damaged one is moved aside: the cluster has the table, and a node without one serves
/// nothing until it has fetched it.
fn stored_table(storage: &mut impl Storage) -> Result<Option<Table>, String> {
    let read = storage.read(FileName::Table).map_err(|error| format!("the table file: {error}"))?;
    read.map(decode_table).transpose().or_else(|error| {
        let aside = set_table_aside(storage)
            .map_err(|why| format!("the table file: {error}, and it cannot be moved aside: {why}"))?;
        log::warn!(
            "the table file cannot be read: {error}; it is {} now, and the table is fetched from the \
             manager or the other nodes: until then nothing is served",
            aside.to_text()
        );
        Ok(None)
    })
}

/// Gives the table file a name that no file has.
fn set_table_aside(storage: &mut impl Storage) -> std::io::Result<FileName> {
    let files = storage.list()?;
    let mut names = (0..=u16::MAX).map(FileName::TableDamaged);
    let aside = names.find(|name| !files.contains(name)).ok_or(std::io::ErrorKind::AlreadyExists)?;
    storage.rename(FileName::Table, aside)?;
    storage.sync_directory()?;
    Ok(aside)
}
