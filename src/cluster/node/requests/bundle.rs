//! Bundles, which carry the puts of many keys (`docs/design/backup.md`, "Bulk work"): what is checked of one, and how
//! one is coordinated in an eventual keyspace. The leader of a strong keyspace runs it as one job instead.
//!
//! Each put becomes an ordinary write whose answer goes to the bundle. A put that cannot begin here and now is left to
//! the client, which sends it again by itself.

use super::check::{Checked, check_key};
use super::noting::About;
use super::request::{NotBegun, ReplyTo};
use super::{Requests, Row, may_coordinate};
use crate::env::Env;
use crate::replica::WriteName;
use crate::traffic::Served;
use bytes::Bytes;
use gtstore_engine::{HashedKey, Loaded, Prefetch};
use gtstore_protocol::limits::{PREFETCHED_KEYS, REPLICAS_MAX};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Instant, Shard};
use gtstore_protocol::wire::backup::RESTORING;
use gtstore_protocol::wire::client::bundle::{BundledPut, Fate};
use gtstore_protocol::wire::client::{
    Action, Command, DataReply, DataResult, Provenance, Rejection, RequestRef, WriteRef,
};
use gtstore_values::register::is_reserved;
use slab::Slab;

/// The bundles that this node coordinates in eventual keyspaces. A write is always answered, so each of them ends.
#[derive(Debug, Default)]
pub struct Bundles(Slab<Open>);

#[derive(Debug)]
struct Open {
    to: ReplyTo,
    started: Instant,
    fates: Vec<Fate>,
    /// The number of puts that have not been answered.
    awaited: usize,
}

/// One put of a bundle that this node coordinates.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PutId {
    bundle: usize,
    at: usize,
}

impl PutId {
    /// Records what has become of the put, and answers the bundle if that was its last.
    #[inline]
    pub(super) fn end(self, fate: Fate, env: &mut Env) {
        let Some(open) = env.base.bundles.0.get_mut(self.bundle) else { return };
        open.fates[self.at] = fate;
        open.awaited -= 1;
        if open.awaited == 0 {
            let Open { to, started, fates, .. } = env.base.bundles.0.remove(self.bundle);
            to.note(env, || About { command: "command", batch: fates.len(), ..About::default() });
            let by = Provenance { coordinator: env.me(), ..Provenance::default() };
            to.send(DataReply { by, result: result_of(Fate::encode(fates), started, env) }, env);
        }
    }
}

/// Checks what every bundle must meet. Its puts are then checked one by one.
pub(super) fn check(request: &RequestRef<'_>, puts: &[BundledPut], env: &Env) -> Result<(), Rejection> {
    let table = env.serving_table()?;
    let may_restore = request.keyspace.ends_with(RESTORING);
    let is_plain = |put: &BundledPut| {
        check_key(&put.key, table.profile).is_ok()
            && !is_reserved(&put.key)
            && put.saved.is_none_or(|(_, version)| may_restore && version != 0)
    };
    // Comparing hashes is enough, because a client sends the puts of a refused bundle one by one.
    let mut hashes: Vec<_> = puts.iter().map(|put| HashedKey::new(Shard::default(), &put.key).hash).collect();
    hashes.sort_unstable();
    let is_valid = table.level >= Level::ELEVEN
        && request.is_bundle()
        && puts.first().is_some_and(|first| first.key == request.key)
        && puts.iter().all(is_plain)
        && hashes.is_sorted_by(|a, b| a < b);
    if is_valid { Ok(()) } else { Err(Rejection::BadCommand) }
}

/// The result with the encoded fates of a bundle that began at `started`. The statistics count each stored put as a
/// write. They count one of them when the result is sent.
pub(super) fn result_of(fates: Bytes, started: Instant, env: &mut Env) -> DataResult {
    let (now, stored) = (env.base.now, fates.iter().filter(|&&fate| fate == Fate::Stored as u8).count());
    let took_us = now.mono.micros_since(started);
    env.traffic.statistics.answered(now.wall, took_us, Served::Write, stored.saturating_sub(1));
    Fate::result(fates)
}

impl Requests {
    /// Begins the puts of a bundle in an eventual keyspace.
    pub(super) fn write_bundle(
        &mut self,
        to: ReplyTo,
        (request, write): (&RequestRef<'_>, &WriteRef<'_>),
        deadline: Instant,
        env: &mut Env,
    ) -> Result<(), Rejection> {
        let command = write.value.and_then(|value| Command::decode(Bytes::copy_from_slice(value)).ok());
        let Some(Action::Bundle { quorum, puts }) = command.map(|command| command.action) else {
            return Err(Rejection::BadCommand);
        };
        check(request, &puts, env)?;
        // A quorum beyond any N could mark a put as a command.
        if usize::from(quorum) > REPLICAS_MAX || puts.iter().any(|put| put.saved.is_some()) {
            return Err(Rejection::BadCommand);
        }
        let unapplied = Fate::unapplied(write.attempt > 0);
        let open = Open { to, started: env.now(), fates: vec![unapplied; puts.len()], awaited: puts.len() };
        let bundle = env.base.bundles.0.insert(open);
        let (nothing, mut group) = (Loaded::new(), Vec::with_capacity(PREFETCHED_KEYS));
        for (chunk, first) in puts.chunks(PREFETCHED_KEYS).zip((0..).step_by(PREFETCHED_KEYS)) {
            for (put, at) in chunk.iter().zip(first..) {
                let write = WriteRef { ttl_ms: put.ttl_ms, context: None, value: Some(&put.value), ..*write };
                let single =
                    RequestRef { key: &put.key, quorum, trace: false, write: Some(write), ..*request };
                match Checked::new(&single, false, deadline, env) {
                    Ok(checked) if checked.route.is_holder && may_coordinate(&checked, env).is_ok() => {
                        group.push((PutId { bundle, at }, single, checked));
                    }
                    Ok(_) | Err(_) => PutId { bundle, at }.end(unapplied, env),
                }
            }
            let keys = group.iter().map(|(_, single, checked)| checked.key(single.key));
            env.replica.recent.prefetch(keys.clone().map(|key| WriteName::new(write.op, key)));
            env.replica.engine.prefetch(keys.map(|key| (key, Prefetch::Leaf)));
            for (id, single, checked) in &group {
                let Some(write) = &single.write else { continue };
                env.count_load(checked.place.shard());
                match self.write(ReplyTo::Bundle(*id), (single, write), checked, &nothing, env) {
                    Ok(full) => full.into_iter().for_each(|batch| self.start(Row::Write(batch), env)),
                    Err(NotBegun::Refused(Rejection::Unconfirmed)) => id.end(Fate::InDoubt, env),
                    Err(NotBegun::Refused(_) | NotBegun::OnDisk(_)) => id.end(unapplied, env),
                }
            }
            group.clear();
        }
        Ok(())
    }
}
