//! Reads the register that a job builds on from this node's engine, if it was accepted in the leader's term.

use super::call::Copies;
use crate::limits::JOB_LOADS_MAX;
use crate::node::env::Env;
use crate::register::{ClusterTime, LeaderClock, Register, Rules, is_pinned, last_change};
use crate::values::events::Event;
use gtstore_engine::{Fetched, HashedKey, Kind, Loaded, Wanted};
use gtstore_protocol::ring::KeyspaceLimits;
use gtstore_protocol::types::{Stamp, Term, WallMs};

/// Longer registers are shared with the cache, and not copied.
const COPIED_BYTES_MAX: u32 = 1024;

/// What a job has asked of the disk.
#[derive(Debug, Default)]
pub(super) struct Reads {
    pub(super) loaded: Loaded,
    /// Reads that it has begun in this run, and must wait for.
    pub(super) wanted: Vec<Wanted>,
    /// One has failed. Another owner's disk may work.
    pub(super) is_disk_failing: bool,
}

/// Why a register was not read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Miss {
    /// It is of an earlier term, so another owner may have a later one.
    Untold,
    Unreadable,
    OnDisk,
    /// It has more bytes than the job may still read.
    TooLarge,
}

/// What jobs run under in this turn, unless their keyspace has limits of its own.
pub(super) fn rules(env: &Env) -> Rules {
    let unknown = || ClusterTime { earliest: WallMs(0), latest: env.peers.clocks.own_time(env.base.now) };
    Rules {
        time: env.cluster_time().unwrap_or_else(unknown),
        clock: LeaderClock { id: env.replica.identity.actor(), now: env.now() },
        value_bytes_max: env.table().map_or(0, |table| table.profile.value_bytes_max()),
        redis_bytes_max: env.table().map_or(0, |it| KeyspaceLimits::DEFAULT.string_bytes_max(it.profile)),
        is_full: false,
        planted: env.base.options.planted,
    }
}

/// Reads a register, and takes its bytes off `room`. An overwrite does not need one whose receipts have run out: it
/// gets a blank one if `is_enough` holds for that, and no keyspace notification depends on the old value.
#[inline]
pub(super) fn read(
    (key, term): (HashedKey<'_>, Term),
    is_enough: impl FnOnce(&Register) -> bool,
    (reads, room): (&mut Reads, &mut usize),
    copies: &mut Copies,
    rules: &Rules,
    env: &mut Env,
) -> Result<Register, Miss> {
    let (replica, classes) = (&mut env.replica, env.base.classes);
    let outline = replica.engine.find(key).outline;
    let own = replica.accepted(key.shard, outline.as_ref());
    if own.ballot.term() != term {
        return Err(Miss::Untold);
    }
    let Some(sibling) =
        outline.as_ref().filter(|_| own.stored.is_some()).and_then(|it| it.siblings().first())
    else {
        return Ok(Register::absent(replica.engine.votes(key.shard).reaped));
    };
    let (stamp, changed) = (sibling.stamp, last_change(sibling.stamp));
    // A register whose record was lost has no stamp.
    if stamp != Stamp(0) && !is_pinned(stamp) && changed <= rules.time.receipts_end() {
        let blank = Register::absent(changed);
        let is_noticed = classes.compares()
            || (classes.sends(Event::EXPIRED)
                && sibling.expiry.is_some_and(|at| at > WallMs::DELETED && at <= rules.time.earliest));
        if is_enough(&blank) && !is_noticed {
            return Ok(blank);
        }
    }
    let length = if let Kind::Value(length) = sibling.content.kind { length } else { 0 };
    *room = room.checked_sub(length as usize).ok_or(Miss::TooLarge)?;
    if (1..=COPIED_BYTES_MAX).contains(&length)
        && let Some(bytes) = replica.engine.cached(sibling)
    {
        return Register::unseal(copies.of(bytes), stamp, sibling.expiry).map_err(|_| Miss::Unreadable);
    }
    if reads.wanted.len() >= JOB_LOADS_MAX {
        return Err(Miss::OnDisk);
    }
    match replica.engine.read(key.shard, key.bytes, |_| true, &reads.loaded) {
        Fetched::Whole(object) => Register::of(&object).ok_or(Miss::Unreadable),
        Fetched::OnDisk(wanted) if !reads.is_disk_failing => {
            reads.wanted.extend(wanted);
            Err(Miss::OnDisk)
        }
        Fetched::OnDisk(_) | Fetched::Absent | Fetched::Unreadable => Err(Miss::Unreadable),
    }
}
