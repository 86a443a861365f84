//! The bugs that can be planted in what concurrent Redis clients see.

macro_rules! with_redis_bugs {
    ($($earlier:tt)*) => { with_feature_bugs! {
        $($earlier)*
        /// A blocking XREADGROUP begins with a read, which does not note that its consumer was seen.
        LookForConsumer,
        /// The watch of an absent key is not renewed, so the removal of other keys' tombstones fails it.
        KeepAbsentMark,
        /// The watch of an absent key is renewed although the key has been written.
        RenewChangedMark,
        /// An MSET or MGET that is too large for a transaction runs key by key, although one leader has all its keys.
        SplitLargeCommand,
        /// A long step lets later writes take its keys each time that it waits for its turn.
        StarveLongStep,
        /// KEYS and the like gather their keys over several requests, and FLUSHDB deletes them one by one.
        ListInPages,
        /// A step lists the leader's keys although a write that is undecided may change them.
        ListPastWrites,
        /// A step lists the leader's keys without the changes of the commands before it in its batch.
        ListBehindChanges,
        /// A step that writes by a listing is proposed before a majority has confirmed the terms of all sectors.
        ListUnconfirmed,
        /// Later writes overtake a step that writes by a listing.
        WritePastListing,
        /// The removal of a stream's trimmed entries, and the commands of its consumer groups, fail a WATCH.
        FailWatchForUpkeep,
        /// A change of a stream's consumer groups hides the change before it from WATCH.
        JoinQuietVersions,
        /// An EXEC that a flush has held up runs in the new keyspace, with the guards of the old one.
        WatchPastFlush,
    } };
}
