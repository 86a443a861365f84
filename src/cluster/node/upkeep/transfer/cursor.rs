//! Walks through one replica slot's data, keyspace by keyspace, a chunk at a time. It sends no messages.

use crate::env::Env;
use crate::limits::TRANSFER_CHUNK_BYTES;
use crate::upkeep::bulk::{Batch, value_bytes};
use gtstore_engine::{Loaded, Outline};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, KeyspaceId, SectorId, Shard};
use gtstore_protocol::wire::peer::{Place, TRANSFER_ENTRIES_MAX};

/// A position in a slot's data. Everything before it has arrived.
#[derive(Clone, Debug)]
pub(super) struct Cursor {
    /// The sector that the stream is named after.
    sector: SectorId,
    pub(super) shard: Shard,
    pub(super) scope: Scope,
    after: Option<Key>,
}

/// The keyspaces that a cursor walks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Scope {
    /// The keyspaces with data in a moving replica slot that has this index in its sector. Keyspaces with too few
    /// replicas to use that slot are left out. A keyspace with the placement `Together` has all its shards at the
    /// owners of one sector, its home, and so moves only with that sector's slots.
    Slot(usize),
    /// These keyspaces, which are being redistributed. The receiver has yet to say which of them it has already.
    Offered(Vec<KeyspaceId>),
    /// The offered keyspaces of which the receiver has a different copy, or none.
    Wanted(Vec<KeyspaceId>),
}

/// What follows a cursor.
pub(super) enum Next {
    End,
    /// The hash roots of the cursor's shards, to be offered to the receiver.
    Offer(Vec<(Place, u64)>),
    /// A chunk, and the position after it.
    Chunk(Batch, Cursor),
    Unreadable(Key),
    /// The next shard is incomplete. It is not sent, since the new owner would take it for complete.
    Withheld,
}

impl Cursor {
    pub(super) fn start(sector: SectorId, scope: Scope) -> Self {
        Self { sector, shard: (KeyspaceId(0), sector), scope, after: None }
    }

    /// The slot's shards from the cursor's on.
    pub(super) fn shards(&self, env: &Env) -> impl Iterator<Item = Shard> {
        let tables = env.table().into_iter();
        let keyspaces =
            tables.flat_map(|table| table.keyspaces.range(self.shard.0..).map(move |it| (table, it)));
        let shards = keyspaces.flat_map(|(table, (&id, entry))| {
            let (at_home, own) = match &self.scope {
                Scope::Slot(rank) => (*rank < usize::from(entry.settings.n), false),
                Scope::Offered(ids) | Scope::Wanted(ids) => (false, ids.binary_search(&id).is_ok()),
            };
            let at_home = at_home.then(|| table.shards_at(id, self.sector));
            at_home.into_iter().flatten().chain(own.then_some((id, self.sector)))
        });
        shards.filter(|&shard| {
            shard >= self.shard && (shard.1 == self.sector || !env.is_planted(Mutant::MoveHomeAlone))
        })
    }

    /// Keeps those of the offered keyspaces that have these indexes.
    pub(super) fn want(&mut self, indexes: &[u16]) {
        if let Scope::Offered(ids) = &self.scope {
            let wanted = ids.iter().zip(0..).filter(|(_, at)| indexes.contains(at));
            self.scope = Scope::Wanted(wanted.map(|(&id, _)| id).collect());
        }
    }

    pub(super) fn is_at_end(&self, env: &Env) -> bool {
        !matches!(self.scope, Scope::Offered(_)) && self.next_shard(env).is_none()
    }

    /// Reads the next chunk. It has at least one key, however large.
    pub(super) fn read(&self, loaded: &Loaded, env: &mut Env) -> Next {
        if let Scope::Offered(ids) = &self.scope {
            let shards = || ids.iter().map(|&id| (id, self.sector));
            let offer = |shard| (env.base.view.place(shard), env.replica.engine.tree_root(shard));
            let is_withheld = shards().any(|shard| env.replica.is_incomplete(shard));
            return if is_withheld { Next::Withheld } else { Next::Offer(shards().map(offer).collect()) };
        }
        let Some(shard) = self.next_shard(env) else { return Next::End };
        if env.replica.is_incomplete(shard) {
            return Next::Withheld;
        }
        let (mut keys, mut bytes) = (Vec::new(), 0);
        for (key, outline) in env.replica.engine.walk(shard, self.after_in(shard)).take(TRANSFER_ENTRIES_MAX)
        {
            bytes += key.len() + encoded_bytes(&outline);
            if !keys.is_empty() && bytes > TRANSFER_CHUNK_BYTES {
                break;
            }
            keys.push(key);
        }
        let mut batch = Batch::default();
        match keys.iter().find(|key| !batch.read(shard, key, loaded, env)) {
            Some(key) => Next::Unreadable(key.clone()),
            None => Next::Chunk(
                batch,
                Self { sector: self.sector, shard, scope: self.scope.clone(), after: keys.pop() },
            ),
        }
    }

    /// The first shard that has keys behind the cursor, or may have because it is incomplete.
    fn next_shard(&self, env: &Env) -> Option<Shard> {
        let has_keys = |shard| env.replica.engine.walk(shard, self.after_in(shard)).next().is_some();
        self.shards(env).find(|&shard| env.replica.is_incomplete(shard) || has_keys(shard))
    }

    fn after_in(&self, shard: Shard) -> Option<&Key> {
        self.after.as_ref().filter(|_| shard == self.shard)
    }
}

/// An estimate of an object's size in a message.
fn encoded_bytes(outline: &Outline) -> usize {
    value_bytes(outline) + 32 * outline.siblings().len() + 16 * outline.context().entries().len()
}
