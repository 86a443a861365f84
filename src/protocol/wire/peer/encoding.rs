//! The kind and the layout of every message between nodes. Requests have kinds from 0x41 on, replies from 0x61,
//! and both go on from 0xc8. Gaps in the numbers are kinds of earlier protocol versions.

use super::{
    Absence, CacheRoom, ClusterReply, CompareReply, Exception, Heartbeat, Introduction, LEAVES, Listed,
    PeerReply, PeerRequest, Place, Questions, ReadReply, ReapCandidate, ReapReply, Records, Refusal, Share,
    TransferRole, WAIT_NOTES_MAX,
};
use crate::limits::members::ABSENCES_KEPT_MAX;
use crate::limits::{
    ADDR_BYTES_MAX, BATCH_REQUESTS_MAX, COMPARE_PLACES_MAX, FORMER_LIVES_MAX, GOSSIP_RUMORS_MAX,
    KEY_BYTES_MAX, KEYSPACES_MAX, LISTED_KEYS_MAX, MANAGER_BODY_BYTES_MAX, MEMBERS_MAX, PEER_BODY_BYTES_MAX,
    READS_TOLD_MAX, REAPED_AT_ONCE, SECTORS_MAX, STRONG_FRAMES_MAX,
};
use crate::types::{Fence, Lived, Stamp, WallMs};
use crate::wire::Vitals;
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::{Field, List, Max, NoneIsZero, Optional, Plain, Shared};
use crate::wire::layout::{enums, messages, structs};

/// The kinds of message that carry tables.
pub(in crate::wire) const TABLE_KINDS: [u8; 4] = [PUSH_TABLE, PUSH_CHANGES, TABLE, CHANGES];

/// The most keys or objects in one bulk message.
pub const TRANSFER_ENTRIES_MAX: usize = 4096;

type OneKey = Max<KEY_BYTES_MAX>;
type Keys = List<TRANSFER_ENTRIES_MAX, OneKey>;
type Entries = List<TRANSFER_ENTRIES_MAX, (OneKey, Plain)>;
/// The wire encoding of a data directory's list of incarnations. It has room for the former ones, the present one, and
/// one more that a directory restored from a snapshot takes over once it has caught up.
type Incarnations = List<{ FORMER_LIVES_MAX + 2 }>;

messages! {
    PeerRequest {
        0x41 as FORWARD_REQUEST => Forward { time_left, begin_ms, keyspace, only_recalls, relays, confirms, request },
        0xc5 => Renew { first_sent_us, time_left, begin_ms },
        0x42 => AskSums(keyspaces: List<KEYSPACES_MAX>),
        0x43 as READ => Read { time_left, place, fence, enforced, key: OneKey, kept, digest },
        0x44 => Transfer { role, place, fence, entries: Entries },
        0x45 => Probe { epoch },
        0x46 => FetchTable,
        0x47 as PUSH_TABLE => PushTable(table: Shared<MANAGER_BODY_BYTES_MAX>),
        0x48 => AskAfter { node },
        0x49 => Gossip { rumors: List<GOSSIP_RUMORS_MAX> },
        0x4a => Compare { places: List<COMPARE_PLACES_MAX>, enforced },
        0x4b => List { place, leaves: List<LEAVES>, listed: List<LISTED_KEYS_MAX> },
        0x4c => Fetch { place, keys: Keys },
        0x4d => Agree(places: Candidates),
        0x4e => RaiseFence(request),
        0x4f => FetchChanges { since },
        0x50 as PUSH_CHANGES => PushChanges(changes),
        0x51 => Doubt { place },
        0x52 => Introduce { lives: Incarnations },
        0x53 as STORE => Store { time_left, fence, owed_to: NoneIsZero, records },
        0x54 as CONFIRM => Confirm(questions),
        0x55 => Propose(proposals: List<BATCH_REQUESTS_MAX>),
        0x56 => Tend { shard, stale: List<REAPED_AT_ONCE, OneKey> },
        0x57 => ConfirmArrival(places: List<SECTORS_MAX>),
        0xf9 => OfferCopies { roots: List<KEYSPACES_MAX>, enforced },
        0x58 => AskTime(asked),
        0x59 => Steps(steps: List<BATCH_REQUESTS_MAX>),
        0xcf => TimedSteps { time_left, steps: List<BATCH_REQUESTS_MAX> },
        0x5a => Reap { fence, places: Candidates },
        0x5b => RoundFinished(round),
        0x5c => AskRedisAddr,
        0x5d => Scan { epoch, scan, with_dead },
        0x5e => Forget { shard, floor, dead: List<REAPED_AT_ONCE, OneKey> },
        0xcb => RecallLeases { keyspace, terms: List<SECTORS_MAX> },
        0xcc => ReleaseLeases { keyspace, terms: List<SECTORS_MAX> },
        0x5f => Frames { keyspace, sectors: List<SECTORS_MAX>, known: List<STRONG_FRAMES_MAX> },
        0x60 => ConfirmChosen { epoch, questions },
        0xc8 => Down { nodes: List<MEMBERS_MAX>, hops },
        0xc9 => AskClusterTime(asked),
        0xd1 => Poll { ticket, poll },
        0xd4 => Wait(notes: List<WAIT_NOTES_MAX>),
        0xd6 => Post(post),
        0xd7 => Usage { keyspace, share, read: List<READS_TOLD_MAX> },
        0xfc => CacheRoom { keyspace, room },
        0xfa => Busy { owners: List<MEMBERS_MAX>, ms },
        0xfb => ScanPrefix { epoch, scan, with_dead, prefix: OneKey },
        0xcd => ScanMatching { epoch, scan, with_dead, filter },
        0xad => AskAccess(versions: Shared<MANAGER_BODY_BYTES_MAX>),
        0xaf => Absent(absence),
        0xd0 => Announce(wish),
    }
    PeerReply {
        0x61 as FORWARDED => Forwarded(reply),
        0x62 => Frames { frames: List<STRONG_FRAMES_MAX>, has_more },
        0x67 => Unconfirmed { reply, shards: List<SECTORS_MAX> },
        0x77 as STORED => Stored { exceptions: List<BATCH_REQUESTS_MAX> },
        0x78 as CONFIRMED => Confirmed { except: List<BATCH_REQUESTS_MAX> },
        0x79 => Refused(refusal),
        0x7a => Voted(votes: List<BATCH_REQUESTS_MAX>),
        0x7c => Stepped(replies: List<BATCH_REQUESTS_MAX>),
        0x7e => Scanned(page),
        0x7f => Returned,
        0xc6 => Delayed,
        ..Read(ReadReply),
        ..Compare(CompareReply),
        ..Reap(ReapReply),
        ..Cluster(ClusterReply),
    }
    ReadReply {
        0x63 as SAME => Same,
        0x64 as HELD => Held(object),
        0x65 as ABSENT => Absent { vouched },
    }
    CompareReply {
        0x66 => Sums(sums: List<KEYSPACES_MAX>),
        0x6f => Differ {
            compared,
            apart: List<COMPARE_PLACES_MAX>,
            places: List<COMPARE_PLACES_MAX, (Plain, List<LEAVES>)>,
        },
        0x70 => Listing { done, offered: Keys, wanted: List<LISTED_KEYS_MAX>, reaped },
        0x71 => Objects { taken, lacking, fence, entries: Entries },
    }
    ReapReply {
        0x72 => Agreed { tenure, differ: List<REAPED_AT_ONCE> },
        0x73 => FenceRaised(reply),
    }
    ClusterReply {
        0x68 => Alive(heartbeat),
        0x69 as TABLE => Table(table: Shared<MANAGER_BODY_BYTES_MAX>),
        0x6d => Heard { node, ms_ago },
        0x6e => Gossip { rumors: List<GOSSIP_RUMORS_MAX> },
        0x75 as CHANGES => Changes(changes),
        0x76 => Introduced(introduction),
        0xb7 => Absences(absences: List<{ MEMBERS_MAX * ABSENCES_KEPT_MAX }>),
        0x7b => Time { asked, wall },
        0x7d => RedisAddr(addr: Optional<Max<ADDR_BYTES_MAX>>),
        0xbb => RedisPorts { redis: Optional<Max<ADDR_BYTES_MAX>>, sentinel: Optional<Max<ADDR_BYTES_MAX>> },
        0xca => ClusterTime { asked, bounds },
        0xd9 => Names { ticket, names },
        0xde => Announced(announcement),
        0xdd => Woken(waiters: List<WAIT_NOTES_MAX>),
        0xdf => Posted(receipt),
        0xae => Access(list: Shared<MANAGER_BODY_BYTES_MAX>),
    }
}

structs! {
    Place { keyspace, sector, conf_epoch }
    Records { keyspace, bytes: Shared<PEER_BODY_BYTES_MAX> }
    Questions { keyspace, bytes: Shared<PEER_BODY_BYTES_MAX> }
    Lived { life, until }
    Introduction { lives: Incarnations, is_sound, missed, common: NoneIsZero, reaped, epoch, notify }
    Absence { node, life, by, at, is_bypassed }
    Listed { key, object }
    Share { sectors, bytes, evicted }
}

/// The heartbeat's flag `is_behind` is sent as this bit of its `forgetful` count. No real count is that high, so the
/// flag needs no new field, and a heartbeat has the same layout at every protocol level.
const BEHIND_BIT: u32 = 1 << 31;
/// The heartbeat's flag `lacks_memory` is sent as this bit of its `forgetful` count.
const MEMORY_BIT: u32 = 1 << 30;
/// The heartbeat's flag `is_apart` is sent as this bit of its `forgetful` count.
const APART_BIT: u32 = 1 << 29;
/// The heartbeat's flag `will_stop` is sent as this bit of its `forgetful` count.
const STOPPING_BIT: u32 = 1 << 28;

/// A heartbeat as it is sent.
struct PackedHeartbeat {
    starts: u32,
    beat: u32,
    lived: Lived,
    long_past: WallMs,
    enforced: Fence,
    reaped: Stamp,
    outdated_since: Option<Fence>,
    vitals: Vitals,
}

structs! {
    PackedHeartbeat { starts, beat, lived, long_past, enforced, reaped, outdated_since, vitals }
    CacheRoom { bytes_max, is_crowded }
}

impl Field for Heartbeat {
    const BYTES_MIN: usize = <PackedHeartbeat as Field>::BYTES_MIN;

    fn write(&self, out: &mut Writer) {
        let Self {
            starts,
            beat,
            lived,
            long_past,
            enforced,
            reaped,
            outdated_since,
            mut vitals,
            is_behind,
            is_apart,
            will_stop,
            lacks_memory,
        } = *self;
        let flag = |set: bool, bit: u32| if set { bit } else { 0 };
        vitals.forgetful = vitals.forgetful.min(STOPPING_BIT - 1)
            | flag(will_stop, STOPPING_BIT)
            | flag(is_apart, APART_BIT)
            | flag(is_behind, BEHIND_BIT)
            | flag(lacks_memory, MEMORY_BIT);
        let packed =
            PackedHeartbeat { starts, beat, lived, long_past, enforced, reaped, outdated_since, vitals };
        <PackedHeartbeat as Field>::write(&packed, out);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        let PackedHeartbeat { starts, beat, lived, long_past, enforced, reaped, outdated_since, mut vitals } =
            <PackedHeartbeat as Field>::read(reader, name)?;
        let is_behind = vitals.forgetful & BEHIND_BIT != 0;
        let lacks_memory = vitals.forgetful & MEMORY_BIT != 0;
        let is_apart = vitals.forgetful & APART_BIT != 0;
        let will_stop = vitals.forgetful & STOPPING_BIT != 0;
        vitals.forgetful &= STOPPING_BIT - 1;
        Ok(Self {
            starts,
            beat,
            lived,
            long_past,
            enforced,
            reaped,
            outdated_since,
            vitals,
            is_behind,
            is_apart,
            will_stop,
            lacks_memory,
        })
    }
}

enums! {
    TransferRole, "transfer role" { 0 => Owner, 1 => NewOwner, 2 => Fallback(owed_to) }
    Exception, "exception" { 0 => Refused(refusal), 1 => Below(stamp), 2 => Repeated }
    Refusal, "refusal" {
        0 => Stale(epoch),
        1 => Behind(epoch),
        2 => Fenced,
        3 => Overloaded,
        4 => Unreadable,
        5 => Full,
    }
}

/// The wire encoding of the keys whose tombstones are to be removed, listed by shard. One cap applies to all lists
/// together.
struct Candidates;

impl Field<Candidates> for Vec<(Place, Vec<ReapCandidate>)> {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        Field::<List<REAPED_AT_ONCE, (Plain, List<REAPED_AT_ONCE>)>>::write(self, out);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        let mut left = REAPED_AT_ONCE;
        let shards = (0..reader.count(name, REAPED_AT_ONCE, Place::BYTES_MIN + 4)?).map(|_| {
            let place = Place::read(reader, name)?;
            let count = reader.count("candidates", left, ReapCandidate::BYTES_MIN)?;
            left -= count;
            Ok((place, (0..count).map(|_| ReapCandidate::read(reader, name)).collect::<Result<_, _>>()?))
        });
        shards.collect()
    }
}
