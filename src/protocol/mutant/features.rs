//! The bugs that can be planted in bounds, the Redis port, erasures, backups, watches, mirrors and quick logins.

macro_rules! with_feature_bugs {
    ($($earlier:tt)*) => { mutants! {
        $($earlier)*
        /// An owner votes for a leader that has missed the deletion of its keyspace.
        VoteAfterFlush,
        /// An owner votes for the write of a leader that has not heard that its keyspace is closed to writes (sealed).
        VoteAfterSeal,
        /// A node goes on accepting writes for a keyspace although it knows that the keyspace is closed to them
        /// (sealed).
        WriteWhileSealed,
        /// The manager confirms that a keyspace is closed to writes (sealed) before the nodes know of it.
        ConfirmSealEarly,
        /// The manager carries out a delayed flush although the keyspace has been opened to writes again since it was
        /// requested.
        FlushWithoutSeal,
        /// A flush that deletes key by key reports a failure while its deletes may still be applied.
        FailFlushEarly,
        /// A node that cannot name the master answers Sentinel's clients with nil.
        DenyMasterName,
        /// A sentinel publishes no other event than `+switch-master`.
        OnlySwitchMaster,
        /// A node that cannot name the master keeps the clients that listen for Sentinel's events.
        KeepSentinelListeners,
        /// A key that is evicted from a full keyspace is dropped from the evicting node's copy alone.
        EvictLocally,
        /// An eviction also deletes a write that its node has not seen.
        EvictBlindly,
        /// A full keyspace evicts keys that a transaction has locked or still needs, like any other keys.
        EvictPinned,
        /// A full keyspace that is to evict only keys with a TTL evicts the others too.
        EvictWithoutTtl,
        /// A keyspace over its size cap accepts writes however far its evictions lag behind.
        BoundByHandAlone,
        /// An owner at the highest stage of memory pressure refuses every write of a value, even to a key that it
        /// already holds. A pop such as LPOP, which would shrink a collection, then fails too.
        RefusePopsWithoutMemory,
        /// Writes do not wait for compaction on a nearly full disk. Pipelined pops then take the space that it needs.
        WriteWithoutAllowance,
        /// Writes get nothing of what a compacted segment frees, and so wait until compaction has no work left.
        KeepFreedBytes,
        /// Compaction waits for space for the segment with the most garbage, although smaller ones would fit.
        AwaitLargeVictim,
        /// All records of a turn go to one segment, which a nearly full disk then has no space to compact.
        OverfillSegment,
        /// A leader proposes a pop that does not fit on its disk. Its own vote refuses it, which ends its term.
        ProposeBeyondDisk,
        /// Other writes and compaction take the space that a held frame needs for its merge.
        SpendOwedSpace,
        /// A large frame takes the space that compaction needs, while there is garbage to remove.
        SpendCompactionSpace,
        /// A leader ends its term at once if an owner that it needs must first wait for its disk.
        EndTermOnWait,
        /// A returning node stays outdated until it has room for every key that it has missed, which stops reaping.
        OutdatedWithoutRoom,
        /// A returning node stays behind until a full peer has taken the keys that it lacks. So the full peer leads.
        BehindFullPeer,
        /// A leader keeps writing a key again that an owner has no room for. Each refusal ends the term of other keys.
        RewriteWithoutRoom,
        /// A leader keeps its frame that the other owners had no room for. No later term can finish it, or serve a key.
        KeepRefusedFrame,
        /// An owner logs a frame that it holds again for each leader that adopts it, and needs the space for that.
        LogAdoptedAgain,
        /// An owner that logs an adopted frame keeps the original too, so each failed recovery leaves another copy.
        KeepAdoptedOriginal,
        /// An owner gives a frame that it holds the ballots of its adoption in memory alone.
        AdoptInMemory,
        /// An owner needs space for a chosen frame whose registers it has stored already.
        ChargeStoredFrame,
        /// Dead keys are removed whatever is free, and the records of their removal fill the disk.
        ReapWithoutRoom,
        /// An owner that has had no room for some keys leads although another has them.
        LeadWithoutKeys,
        /// Writes are admitted by the disk's stage at the end of the last turn, however much this turn has logged.
        StageOfLastTurn,
        /// A retry waits for compaction like a new write, while the receipt with its popped element grows old.
        DelayRetryForCompaction,
        /// A retry is refused if no majority has room for its writes, although its receipt has a popped element.
        RefuseRetryWithoutRoom,
        /// A batch of pops goes beyond its receipt although it has waited for a page, and so runs again for each page.
        OutgrowColdBatch,
        /// An owner that is short of room goes on storing new values although the others are a majority without it. Its
        /// reserve is then gone when a failover needs it.
        VoteWhenSpare,
        /// An owner that is short of room takes a register that a new leader writes again for new data, and refuses it.
        RefuseRewrites,
        /// An owner that is short of room takes a transaction's lock on a value for new data, and refuses it.
        RefuseLocks,
        /// A full owner refuses the tombstones that a repair brings, although no dead key can be reaped without it.
        RefuseNeededTombstones,
        /// A keyspace evicts only for its own bound, and not when an owner runs out of memory or disk space.
        EvictByBoundAlone,
        /// A put is refused for a shortage that has just begun or ended, before the caches have been asked about it.
        RefuseBeforeEvicting,
        /// A node restored from a snapshot uses the snapshot's outdated routing table to decide that it has caught up
        /// with a peer.
        CatchUpUnderOldTable,
        /// A MULTI is applied without the commands that a limit has refused.
        CutMulti,
        /// A script whose keys have different leaders commits although a key that it has only read may have changed.
        GuardOnlyChanges,
        /// A script whose keys have different leaders keeps its changes although it was stopped for exceeding a limit.
        KeepEndedScript,
        /// The trial execution of a transaction, before its commit, keeps its changes to the B-tree pages of a Redis
        /// collection.
        KeepTrialPages,
        /// A GET in a pipeline answers with the head of a string that is stored in pages.
        GetStringHead,
        /// The background scan deletes B-tree pages of a Redis collection that look orphaned, without checking the
        /// collection's key.
        TrustOrphans,
        /// The background scan looks for orphaned pages of Redis collections only when a key has been deleted or has
        /// expired.
        WalkOnlyForDead,
        /// A shard that is short of room looks for orphaned pages and expired keys no sooner than any other.
        SweepAtLeisure,
        /// A new leader does not look for the expired fields and trimmed entries that earlier leaders have left.
        SkipSurvey,
        /// The background removal of expired fields and trimmed entries pauses after each portion.
        ShedOnePortion,
        /// A stream keeps its few trimmed entries although writes are refused.
        KeepSlightWaste,
        /// A hash field is removed in the background once the upper bound of the cluster's time has reached its expiry.
        ShedByLatestTime,
        /// Expired fields and trimmed entries are removed from a keyspace that is sealed, or is being restored.
        ShedWhileClosed,
        /// Expired fields and trimmed entries are removed from a mirror's copy.
        ShedUnderMirror,
        /// Dead data is removed in frames of the usual size, although the disks have no space for those.
        ReclaimInLargeFrames,
        /// Waste is removed by copying the rest of its collection, although the owners have no room for new data.
        CopyWithoutRoom,
        /// The later SETs of a pipeline are applied although it has stopped at a key that cannot be used.
        RunPastUnusableKey,
        /// A pipelined MULTI joins the commands around it although its client watches keys, and so loses its guards.
        GatherWatchedMulti,
        /// A pipelined PUBLISH is sent before the commands ahead of it are answered.
        PublishBeforeWrites,
        /// A pipelined PUBLISH is still sent after a lapse of its node.
        PublishAfterLapse,
        /// A pipelined command wakes a blocked client before the PUBLISH ahead of it is sent.
        OvertakeMessage,
        /// A node delivers messages as they arrive, and not in the order of their announcements.
        IgnoreAnnouncement,
        /// A subscriber's reply is written as soon as it arrives, and not at its place among the messages.
        AnswerWithoutCue,
        /// A batch's keyspace notifications all come before its messages.
        EventsBeforeMessages,
        /// A client's subscription takes effect between a script's count of receivers and its commit.
        SubscribePastScript,
        /// A script's PUBLISH answers with a count of receivers that was made before the script came.
        ReuseReceivers,
        /// The reply to a pop counts as written while it is deferred behind that to a PUBLISH.
        DeliverHeldPop,
        /// A blocking pop takes an element for which another client has waited longer.
        OvertakeWaiters,
        /// A blocked Redis client that pops with a push takes the first element, although another has waited longer.
        PopBeforeTurn,
        /// A blocked Redis client gets the error of a pop that was only sent because another client has pushed.
        FailWaiterWithPush,
        /// A blocked Redis client that has polled for all at its key keeps what it has found to itself.
        PollForOneself,
        /// A leader accepts a node's renewal of its blocked clients, although it does not know those clients.
        TrustRenewal,
        /// WATCH takes a key's version from this node's copy, although that may be stale or undecided.
        WatchOwnCopy,
        /// A blocked Redis client keeps its place in a key's wait queue although its node has stopped responding.
        AwaitSilentWaiter,
        /// Blocked Redis clients are woken only by multi-key write sets, and not by a change of one key, such as a
        /// transaction's unlock.
        WakeOnlyByFrames,
        /// A consumer of a stream that has stopped waiting keeps its turn, so that the next entry wakes no other.
        KeepConsumersTurn,
        /// Of a batch of Redis commands, a key remembers only each pipeline's first command for answering a retry.
        ShortReceipt,
        /// Replies that are too long to be stored with their key are not kept for a retry at all.
        ForgetLongReplies,
        /// A key makes room for the replies that it keeps for retries by dropping those of other clients.
        DisplaceReplies,
        /// A Redis connection's commands for the next group of shards are sent before those for the previous group are
        /// answered.
        OverlapRuns,
        /// A pipeline's reads go to several groups of shards at once, and their versions are not checked afterwards.
        SkipReadCheck,
        /// A node delivers pub/sub messages although an earlier batch from the same sender was lost.
        SkipLostPost,
        /// A node delivers the pub/sub messages of a retransmitted batch a second time.
        TakePostTwice,
        /// A node keeps its subscribers although another has dropped messages for it.
        IgnoreDroppedMessages,
        /// A pub/sub subscriber stays connected although it may have missed messages: another node learnt of its
        /// subscription late, and did not forward them.
        TrustLateInterest,
        /// A node that has left the cluster keeps its subscribers, publishers and watchers.
        ListenAfterLeaving,
        /// A node that has long been cut off keeps its publishers and blocked clients.
        ListenWhenCutOff,
        /// A node that has been out of touch with most others goes on serving the Redis connections from before.
        KeepClientsAfterLapse,
        /// After such a lapse, the Redis port still repeats the commands that it had taken before.
        RetryAfterLapse,
        /// After such a lapse, the node still runs or forwards the writes that its ports had given it before.
        RunAfterLapse,
        /// An HTTP request from before a lapse, which reads before it writes, goes on after the lapse.
        WriteAfterLateRead,
        /// A node keeps its clients although it is told that the others have gone on without it.
        IgnoreAbsence,
        /// A node that has replaced a leader does not declare it absent.
        KeepReplacedLeader,
        /// A leader that writes without a silent peer does not declare it absent.
        KeepBypassedPeer,
        /// A peer that is found to be down is not declared absent.
        KeepDownPeer,
        /// A node goes on serving the links that an absent peer had dialed before.
        ServeAbsentPeer,
        /// A node serves the requests that it has read from an absent peer's link before it closed that link.
        ServeClosedLink,
        /// A node does not tell its other peers of an absence.
        KeepAbsenceToSelf,
        /// A node closes its Redis clients after a stall, although no peer has missed it.
        LapseAfterStall,
        /// The Redis port goes on after a stall before the peers have said whether they have missed the node.
        ServeInDoubt,
        /// A leader runs a transaction that has waited in a peer's link through an outage.
        RunLateTransaction,
        /// A sentinel names a master although no majority of that master's fellow owners is in reach.
        NameWithoutMajority,
        /// Keyspace events are sent although their proposal has failed.
        NotifyUndecided,
        /// A leader tells nobody that it has dropped the keyspace events of a failed proposal.
        DropEventsInSilence,
        /// The subscribers of keyspace events stay connected when another node fails.
        ListenPastFailure,
        /// An erasure rewrites the logs while its keys' tombstones are still there.
        SealBeforeReaped,
        /// An erasure rewrites the logs without waiting until the records of earlier transactions, which may contain
        /// its keys, are gone.
        SealBeforeRecords,
        /// An erasure does not wait for the removal of the internal keys that keep long replies for retries.
        SealBeforeReplies,
        /// The log rewrite of an erasure does not take the oldest segment first. It then has to copy the records of the
        /// keys' removal, which name the keys.
        PurgeAnyOrder,
        /// An erasure asks only the present owners of its keys.
        EraseOwnersOnly,
        /// The receipt of an erasure lists the erased keys themselves, and not their hashes.
        ReceiptNamesKey,
        /// An erasure gives a receipt although a member is away.
        ReceiptWithoutMember,
        /// A backup uses a node's snapshot of a shard without checking that the shard stayed unchanged while the other
        /// nodes took theirs.
        TrustHold,
        /// A backup accepts one node's snapshot of a strong shard, instead of requiring a majority.
        CutOneCopy,
        /// A backup uses a node's snapshot of a shard although the node has logged a multi-key write set for it and not
        /// yet applied it.
        CutWithoutFrames,
        /// A backup counts the snapshots of nodes that disagree about a shard's owners, and counts a moving copy by its
        /// old node alone.
        CutAfterHandover,
        /// A backup's snapshot does not keep the old index entries of keys that are overwritten.
        NoPreImage,
        /// Compaction removes the log segments that a backup's snapshot needs.
        RemovePinned,
        /// A backup's snapshot that nobody reads is never released.
        PinForEver,
        /// A backup ignores the pending writes in its snapshot's transaction locks, even those of committed
        /// transactions.
        DropLocks,
        /// A backup skips a page of keys when it switches to another owner of the shard.
        SkipPage,
        /// A backup reads an eventual shard from one owner.
        BackupOneOwner,
        /// A backup merges keys that were read before and after tombstones were removed, and so may revive a deleted
        /// key.
        BackupAcrossFence,
        /// A restored key may get a lower version than it had.
        RestoreOldVersions,
        /// A restore's put replaces what a client has written.
        RestoreOverWrites,
        /// The puts of a bundle keep their receipts under another id than the client's, so that a retry applies them
        /// again.
        BundleUnderOtherId,
        /// A backup does not report the keyspaces that it has saved only in part.
        HideGaps,
        /// A merge that does not simply overwrite, as in a repair of siblings, is not reported to watches.
        MergeUnnamed,
        /// A watch returns a position before it has read the keys that changed up to that position.
        PositionBeforeRead,
        /// A watch drops the notice that a key has changed if it is already reading that key, and so may report the
        /// older value.
        DropSecondName,
        /// A watch that catches up by scanning a node's index leaves out the keys that have been removed from it.
        WalkWithoutForgotten,
        /// A watch catches up by scanning a node's index although the log no longer records the removal of some key.
        ResumePastForgotten,
        /// A watch catches up by walking the index although a shard has been dropped.
        ResumePastDrop,
        /// A watch resumes without starting over after a crash that may have lost writes that it has reported.
        ResumePastCrash,
        /// A watch goes on without starting over when a node is removed before all of that node's changes were read.
        ResumePastRemoval,
        /// A watch starts at a new node's latest change, and so misses the earlier ones.
        NewNodeFromEnd,
        /// An invalidation that overtakes the reply to a Redis client's read is not sent again behind that reply.
        InvalidateBeforeReply,
        /// A key that a Redis client tracks is not invalidated when it or one of its fields expires.
        TrackWithoutExpiry,
        /// Redis clients keep their caches when a flush replaces their database's keyspace.
        TrackPastFlush,
        /// A key that a Redis client has just read is not invalidated, although its version has changed.
        TrustRecentRead,
        /// A node that hears too few others keeps the connections of Redis clients that track keys.
        TrackWhenCutOff,
        /// A leader accepts a write from a mirror (the process that keeps a standby copy) after the write's deadline.
        MirrorPastLease,
        /// The coordinator of an eventual key accepts a mirror's write after its deadline.
        MirrorEventualPastLease,
        /// A mirror's write goes to whichever keyspace has the name of its standby copy, even if that is another
        /// keyspace by now.
        MirrorByName,
        /// A mirror goes on while a write of unknown outcome may still be applied.
        MirrorInDoubt,
        /// A standby copy is promoted without waiting for the lock of the mirror process that writes to it.
        PromoteWithoutLock,
        /// A mirror writes the changed B-tree pages of a Redis collection into a copy that somebody else has changed
        /// meanwhile.
        PatchAnyVersion,
        /// A leader answers a mirror from its journal of changed pages although another node has led the shard
        /// meanwhile.
        JournalAcrossTerms,
        /// A mirror's read of a Redis collection does not wait for a write in flight, although the leader already lists
        /// that write's pages as changed. The mirror then gets the old pages.
        ReadBesideFrame,
        /// A mirror stores the root of a Redis collection before it has read all B-tree pages that have changed, and so
        /// mixes two states of it.
        StoreBeforeCurrent,
        /// The background scan for orphaned pages removes those of a Redis collection that a mirror is still copying.
        SweepDrafts,
        /// A mirror that copies a key with several siblings sends the write that replaces the old ones before it has
        /// added the other new ones.
        SiblingsReplacedFirst,
        /// A mirror counts as complete before it has deleted the keys that the source lacks.
        CompleteBeforeStrays,
        /// A mirror does not watch its copy for writes by other clients.
        TrustCopy,
        /// A node takes a client's write to a mirror's copy.
        WriteToCopy,
        /// A mirror's delayed request marks a copy that has been promoted meanwhile.
        MarkAfterPromotion,
        /// A mirror does not restart its watch of the source after it has repaired a key by reading it directly. The
        /// watch drops an event that equals the last one it sent for that key, so the copy can keep the value that the
        /// repair read.
        RepairInOldWatch,
        /// A mirror does not check whether its source is itself a copy of its target, which would form a cycle.
        MirrorInRing,
        /// A mirror goes on following a source whose table records that it has lost a majority of its replicas.
        FollowLostSource,
        /// A mirror deletes most keys of its copy although its source may have lost them without a record.
        DeleteMostOfCopy,
        /// A password that was right a moment ago still logs in after the user has got another.
        RememberOldPassword,
        /// Every guess is compared with the remembered password, so that guessing costs no slow checks.
        AnswerEveryGuess,
    } };
}
