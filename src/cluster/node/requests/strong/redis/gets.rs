//! The fast way for a batch of GETs: its replies are encoded straight from the cache.
//!
//! That works if every key is absent, or is a short string in memory that a majority is known to have accepted. If one
//! is not, the whole batch takes the way of [`batch`](super::batch), which can wait for a key, load it or take it over.
//! A GET after READONLY reads such keys in the same way, at whichever owner was asked. So does a lone GET
//! at a leader with a read lease, which then needs no batch.

use crate::env::Env;
use crate::requests::strong::Strong;
use crate::requests::strong::jobs::latest::COPIED_BYTES_MAX;
use crate::requests::strong::jobs::leader::{Leader, Sectors};
use crate::traffic::Served;
use bytes::Bytes;
use gtstore_engine::{Found, HashedKey, Prefetch, Stored};
use gtstore_protocol::limits::PREFETCHED_KEYS;
use gtstore_protocol::types::{Key, Now, Shard, WallMs};
use gtstore_protocol::version::Sibling;
use gtstore_values::lookups::Lookups;
use gtstore_values::register::{ClusterTime, Rules, is_reserved, plain_string};
use gtstore_values::runs::{Batch, GetReplies};
use smallvec::SmallVec;

impl Leader {
    /// The replies to a batch that was sent to the shard `home`, and the sectors in which a majority must confirm them.
    /// `None`, without any effect, unless the batch can be answered this way.
    pub(super) fn answer_gets(
        &self,
        batch: &Batch,
        home: Shard,
        rules: &Rules,
        env: &mut Env,
    ) -> Option<(Bytes, Sectors)> {
        let (mut keys, keyspace) = (batch.gets()?, home.0);
        let table = env.base.view.table().filter(|_| !env.refuses_any(keyspace))?;
        let (routes, time) = (env.base.view.routes_of(keyspace), rules.has_time().then_some(rules.time));
        let (group, mut replies) = (routes.of(home.1).group, GetReplies::new(batch, rules.setting(false)));
        let (mut sectors, mut some) =
            (Sectors::with_capacity(keys.len() + 1), SmallVec::<_, PREFETCHED_KEYS>::new());
        let mut hits = 0;
        while keys.len() > 0 {
            some.clear();
            some.extend(keys.by_ref().take(PREFETCHED_KEYS).map(|asked| HashedKey {
                shard: (keyspace, table.sector_of(&asked.key)),
                bytes: &asked.key,
                hash: asked.hash,
            }));
            env.replica.engine.prefetch(some.iter().map(|&key| (key, Prefetch::Value)));
            for &key in &some {
                let found = env.replica.engine.find(key);
                if routes.of(key.shard.1).group != group
                    || !self.is_chosen(key, &found, &env.replica, &env.base)
                {
                    return None;
                }
                let value = short_string(&found, time, |it| env.replica.engine.cached(it))?;
                hits += usize::from(value.is_some());
                if !replies.add(value) {
                    return None;
                }
                sectors.push(key.shard.1);
            }
        }
        for (asked, &sector) in batch.gets()?.zip(&sectors) {
            env.count_load((keyspace, sector));
            env.note_use((keyspace, sector), &asked.key);
        }
        env.traffic.keys.lookups += Lookups::among(sectors.len(), hits);
        sectors.push(home.1);
        Some((replies.finish(), sectors))
    }
}

impl Strong {
    /// See [`Node::leased_string`](crate::Node::leased_string). The node may have had no input in this turn, so only
    /// `now` has the time.
    #[inline]
    pub fn leased_string<'a>(
        &self,
        keyspace: &str,
        key: &[u8],
        now: Now,
        env: &'a Env,
    ) -> Option<(Shard, Option<&'a [u8]>)> {
        let (table, engine) = (env.table()?, &env.replica.engine);
        let shard = (table.keyspace(keyspace)?.0, table.sector_of(key));
        let may_answer = self.leader.leads.has_lease(shard, now.mono, env)
            && (1..=table.profile.key_bytes_max()).contains(&key.len())
            && !is_reserved(key)
            && !env.base.doubts_name_of(shard.0)
            && !env.refuses(shard);
        let hashed = may_answer.then(|| HashedKey::new(shard, key))?;
        let found =
            Some(engine.find(hashed)).filter(|it| self.is_chosen(hashed, it, &env.replica, &env.base))?;
        Some((shard, short_string(&found, env.cluster_time_at(now), |sibling| engine.peek(sibling))?))
    }

    /// Does for the GETs that [`leased_string`](Self::leased_string) has answered what a batch does beside reading.
    pub fn note_leased_gets(&mut self, keys: &[(Shard, Key)], env: &mut Env) {
        for &(shard, ref key) in keys {
            self.use_lease(shard, env);
            env.count_load(shard);
            env.note_use(shard, key);
            // A value that is read stays in the cache.
            let engine = &mut env.replica.engine;
            if let Some(outline) = engine.find(HashedKey::new(shard, key)).outline {
                outline.siblings().iter().for_each(|sibling| _ = engine.cached(sibling));
            }
        }
        env.traffic.strong.reads_leased += keys.len() as u64;
        env.traffic.statistics.answered(env.base.now.wall, 0, Served::Read, keys.len());
    }
}

/// A key's string in this node's copy of a strong keyspace, which may be stale. `Some(None)` if it has no value there,
/// and `None` if it takes a request to tell.
pub fn own_string<'a>(keyspace: &str, key: &[u8], now: Now, env: &'a Env) -> Option<Option<&'a [u8]>> {
    let table = env.serving_table().ok()?;
    // A keyspace that evicts must learn of each read.
    let (id, _) =
        table.keyspace(keyspace).filter(|&(id, _)| id.is_strong() && !env.traffic.usage.evicts(id))?;
    let (shard, engine) = ((id, table.sector_of(key)), &env.replica.engine);
    let may_answer = !key.is_empty()
        && !is_reserved(key)
        && env.base.view.route_of(shard).is_holder
        && !env.replica.withholds(shard)
        && !env.base.doubts_name_of(id)
        && !env.refuses(shard);
    let found = may_answer.then(|| engine.find(HashedKey::new(shard, key)))?;
    short_string(&found, env.cluster_time_at(now), |sibling| engine.peek(sibling))
}

/// A key's string, or `Some(None)` if it has no value. `None` if it is anything but a short string in memory that has
/// no lock, or if its TTL has surely run out.
#[inline]
fn short_string<'a>(
    found: &Found,
    time: Option<ClusterTime>,
    cached: impl FnOnce(&Sibling<Stored>) -> Option<&'a [u8]>,
) -> Option<Option<&'a [u8]>> {
    let Some(sibling) = found.outline.as_ref().and_then(|outline| outline.siblings().first()) else {
        return Some(None);
    };
    let register = cached(sibling).filter(|register| register.len() <= COPIED_BYTES_MAX)?;
    let (_, value) = plain_string(register, sibling.stamp)?;
    match sibling.expiry {
        None => Some(Some(value)),
        Some(WallMs::DELETED) => Some(None),
        Some(at) => (at > time?.earliest).then_some(Some(value)),
    }
}
