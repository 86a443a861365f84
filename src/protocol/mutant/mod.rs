//! Planted bugs: known mistakes of this family of systems, each of which the simulator must catch.
//!
//! A simulator that catches no planted bug proves nothing. A bug is planted by naming it in a node's
//! configuration, and the code calls [`Planted::is`] where the mistake would be. Without the `planted-bugs`
//! feature (any release build) that call is a constant `false`.

mod names;

/// The mistakes that can be planted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mutant {
    /// A replica acknowledges a write before its log is durable.
    AckBeforeDurable,
    /// A second acknowledgement from one node counts again.
    CountDuplicateAck,
    /// A read answers with the coordinator's copy although a replica sent a newer one.
    IgnoreNewerReplica,
    /// A pending row's id is used again without a new generation.
    ReuseRequestId,
    /// A replica acknowledges a write that it did not store.
    DropReplicaWrite,
    /// Two versions count as equal when their newest dot of one actor is.
    EqualOnFirstActor,
    /// A write retried at another coordinator is treated as new, and overwrites intervening writes.
    BlindRetry,
    /// A node keeps its incarnation across restarts, so that a lost dot is made again.
    StableIncarnation,
    /// Incarnations are counted instead of random, so a restored directory reuses dots.
    CountLives,
    /// A node restored from a snapshot keeps serving its old data.
    GoOnWhenPutBack,
    /// Peers ignore log positions, and so miss a restore if the node was not restarted after the snapshot.
    TrustLivesAlone,
    /// A read returns "not found" after R empty replies, regardless of W.
    EagerNotFound,
    /// A moving slot counts as soon as its new node answers.
    NewOwnerCountsAlone,
    /// A dead owner's copy is rebuilt from one of the other owners alone.
    RebuildFromOneSource,
    /// Copies that moved away are dropped without a new incarnation.
    DropUnderOldActor,
    /// A moving slot is committed without its data having been streamed.
    SwitchWithoutStream,
    /// A restarted move resumes the stream of an earlier epoch.
    SnapshotBeforeEpoch,
    /// An arrival report also counts for later moves of the sector to the same node.
    UnboundArrivals,
    /// Data messages with an outdated sector epoch are accepted, even by former owners.
    AcceptOldOwners,
    /// A moving sector's tombstones are reaped without the new owner's agreement.
    ReapWhileMoving,
    /// A move finishes only at an instant when the old and new copies are equal.
    WaitForEqualCopies,
    /// A node with an empty disk is given the id of the one that was at its address.
    KnowByAddress,
    /// The manager sends each node the table at the newest level that their link has agreed on.
    LevelByLink,
    /// An upgrade is finished without the members that are away.
    FinishWithoutMember,
    /// The level rises, and the sectors keep their epochs.
    LevelWithoutEpoch,
    /// A table of a new level is stored beside a manifest that an older program accepts.
    TableBeforeManifest,
    /// A manager publishes a table before it is durable, and skips the roll call after a restart.
    TellBeforeDurable,
    /// A manager counts members' silence while it is cut off itself.
    EvictWhenCutOff,
    /// A manager evicts members that their peers still hear.
    EvictThoughHeard,
    /// No member is evicted during a rebuild, not even one that blocks the rebuild.
    EvictOneAlone,
    /// A fallback counts toward a strict quorum.
    CountFallbackInStrict,
    /// A fallback acknowledges a hint before it is durable.
    HintBeforeDurable,
    /// A hint is forgotten when it is sent, not when it has arrived.
    HintForgottenWhenSent,
    /// A read answers "not found" as soon as one replica has nothing.
    AbsentBeatsHeld,
    /// A new owner acknowledges a piece of a moving sector before it is durable.
    ChunkBeforeDurable,
    /// A node accepts a moving copy while it holds hints for the same shard.
    OwnBesideKept,
    /// A hint goes to its original target, even if that node no longer owns the key.
    HintToExOwner,
    /// A replica immediately acknowledges a write that it already holds, durable or not.
    AckUnchangedAtOnce,
    /// A hint is removed although it grew after it was sent.
    HintForgottenThoughGrown,
    /// A replica keeps no tombstones.
    ForgetTombstones,
    /// A write that lost to an older one with a higher stamp is acknowledged all the same.
    SkipRaise,
    /// A tombstone is reaped without a fence round.
    ReapWithoutFence,
    /// A shard is reaped while a node holds hinted copies of it.
    ReapWithHints,
    /// A node confirms a fence while requests in flight hold objects read before it.
    ReapWithOldRows,
    /// A tombstone is reaped although not every owner holds it.
    ReapUnequal,
    /// An owner's agreement to a tombstone still counts after that owner has restarted.
    ReapAfterRestart,
    /// Keys are reaped behind a fence whose round began before the owners had agreed.
    ReapBehindEarlierFence,
    /// A key is reaped although an excluded member has coordinated a write of it.
    ReapWritesOfExcluded,
    /// A member that has missed a round takes the new fence, and keeps its copies as they are.
    ReturnUncompared,
    /// A member that has missed a round keeps its hints.
    ReturnWithHints,
    /// A member that has missed a round drops the writes that it has coordinated, too.
    ReturnWithoutOwn,
    /// Reads are served between a member that has missed a round and one that has not.
    ReadAcrossFence,
    /// Hints are kept for an excluded member as for any other.
    HintExcluded,
    /// An object read before an enforced fence is merged.
    AcceptOldFence,
    /// A write is accepted with a context from another cluster.
    TakeAnyContext,
    /// A node that may have lost unsynced writes vouches for a key's absence at once.
    VouchAfterLoss,
    /// A node whose sync has failed is started again as if it had not.
    TrustFailedSync,
    /// The mark of an orderly stop stays when the node runs again, and so hides a later power loss.
    KeepStopMark,
    /// A node takes an access list that is older than its own.
    TakeOlderList,
    /// A node confirms an access list before it is durable.
    ConfirmUnstoredList,
    /// The manager acknowledges a change of the access list before it is durable.
    AnswerUnstoredList,
    /// A restarted manager changes its access list before its nodes have connected.
    ChangeListAtOnce,
    /// A manager never asks a node for its newer access list.
    NeverFetchList,
    /// A node does not tell its door of a new access list.
    KeepDoorList,
    /// The manager acknowledges a change of the access list without auditing it.
    UnauditedChange,
    /// The acting manager publishes a table as soon as it has proposed it.
    TellUnchosen,
    /// A new leader of the managers drops an earlier leader's proposal.
    IgnoreVotes,
    /// A change of the managers is decided by the new group.
    NewGroupDecides,
    /// A manager with an empty directory votes for the member whose address it has.
    EmptyDiskVotes,
    /// A restarted manager votes before it has heard the others.
    VoteBeforeRollCall,
    /// A restarted manager takes over the others' promises, but not their votes.
    RollCallWithoutVote,
    /// A leader of the managers shows its promise and vote before it has synced them.
    OwnVoteLast,
    /// A manager with an old directory goes on although the nodes' table names a later group.
    NoNodeRollCall,
    /// A change of the managers is reported as done before the new group has it.
    RetireBeforeHandover,
    /// A node stays connected to a manager that does not answer.
    StayWithSilentManager,
    /// A node's certificate is enough for a link between managers.
    MemberVotes,
    /// The manager takes a node's access list although every member has shown that it has no newer one.
    TakeListAnyTime,
    /// The access list passes over a link without a member's certificate.
    TrustPlainLink,
    /// Access lists are ranked by their count of changes alone, so that an open one can replace a closed one.
    RankListsByNumber,
    /// A login passes whatever the check of its password has found.
    TrustAnyPassword,
    /// A Redis session begins without a caller, and so is served before its login.
    ServeBeforeLogin,
    /// The door passes every read and write of a native client that has logged in.
    SkipNativeRights,
    /// The gateway is not told who asks.
    SkipHttpRights,
    /// An HTTP request has the login of the one before it on its connection.
    KeepHttpLogin,
    /// Sessions are not judged again under a new access list, and so outlive their users.
    OutliveUser,
    /// Sessions are not judged again when their tokens expire.
    OutliveToken,
    /// Redis sessions keep their callers when the door replaces them.
    KeepRedisCallers,
    /// A session whose login has ended stays open.
    KeepEndedSession,
    /// A refused login is not audited.
    UnauditedLogin,
    /// Owners never compare their copies.
    SkipAntiEntropy,
    /// A copy in quarantine is served, and coordinated from.
    ServeQuarantined,
    /// A shard leaves quarantine after a comparison with only one other owner.
    LiftAfterOneOwner,
    /// Recovery serves what follows a torn record.
    TornTailServed,
    /// Recovery takes damage before the durable watermark for a torn tail.
    IgnoreWatermark,
    /// Recovery and the log writer leave the directory unsynced.
    SkipDirectorySync,
    /// A segment is not synced when it is sealed.
    SkipSealSync,
    /// Recovery uses an index file without looking at its checksum.
    TrustIndexFile,
    /// Recovery serves from the last segment as it found it, unsynced.
    KeepUnsyncedSegment,
    /// Recovery replays a segment that a finished compaction left behind.
    KeepLeftovers,
    /// A manifest is written before the data that it refers to is durable.
    ManifestBeforeSync,
    /// A fence is stored before the removals that it vouches for are durable.
    FenceBeforeSync,
    /// A segment is begun, and written to, before a manifest names it.
    UnnamedSegment,
    /// Compaction points the index at records that are not written yet.
    MoveBeforeWritten,
    /// Compaction drops a valueless record although it is the key's latest.
    DropStatements,
    /// A node drops expired values by a single reading of its own clock.
    TrustOwnClock,
    /// A node begins every request, however long it has waited.
    AdmitAll,
    /// The first request on a connection is assumed not to have waited.
    FirstIsFresh,
    /// An acknowledgement counts for other batches too, as if no message could be lost.
    CumulativeAck,
    /// The acknowledgement of a batch also counts for the writes that it refuses.
    CoverRefusal,
    /// A batch for a `sync` keyspace is acknowledged as soon as it is written.
    AckWrittenForSynced,
    /// What an owner says of one write is applied to the first write of the batch.
    ExceptionToFirst,
    /// An answered batch is kept until every owner has replied.
    AwaitSilentOwner,
    /// A batch of reads is answered although an owner holds other objects.
    ConfirmDiffering,
    /// A coordinator's record goes to the log without a look at its checksum.
    LogUnverified,
    /// A replica does not remember the writes that it stores, and so applies a late attempt again.
    ForgetStoredNames,
    /// A replica promises one term to two candidates.
    PromiseTwice,
    /// A replica votes for a leader although it has promised a later term.
    AcceptOldTerm,
    /// A replica's vote is sent before it is durable.
    VoteBeforeDurable,
    /// A leader counts its own vote before it is durable.
    OwnVoteBeforeDurable,
    /// A leader answers a read without asking whether its term still holds.
    ReadWithoutConfirm,
    /// Owners confirm a batch of strong gets although they have promised different terms.
    ConfirmAcrossTerms,
    /// A leader confirms a get of a register that is still in flight.
    ConfirmInFlight,
    /// After the loss of most copies, a leader counts on from the terms that the owners remember.
    CountOnAfterLoss,
    /// A register of an earlier term is read without being written again.
    ReadWithoutWriteBack,
    /// A new leader builds on its own copy of a key without asking a majority.
    TrustOwnRegister,
    /// A leader keeps its term after a write that missed its majority.
    KeepTermInDoubt,
    /// A leader keeps its term when the owners change.
    KeepTermOverEpochs,
    /// A leader proposes a checkpoint although no majority has the same copy.
    CheckpointUncompared,
    /// A leader proposes a checkpoint although anti-entropy has changed its copy since the comparison.
    CheckpointAfterMerge,
    /// A replica accepts a checkpoint of a copy that differs from its own.
    CheckpointUnequal,
    /// A replica stores the registers of a frame as soon as it holds it.
    MergeAtHold,
    /// A leader has a frame dropped before a majority has merged it.
    ReleaseUnmerged,
    /// A new leader settles only the frames that it holds itself.
    OwnFrames,
    /// A new leader merges a frame that it has found, without having it chosen first.
    MergeUnchosen,
    /// A new leader adopts a frame although one of its keys has changed in a later term.
    AdoptOvertaken,
    /// A new leader proposes a frame again that later writes of its term have built on.
    AdoptChosen,
    /// A frame leaves out the keys that were only read.
    FrameWithoutReads,
    /// A leader proposes a checkpoint while a frame of the shard is not chosen yet.
    CheckpointOverFrame,
    /// The sweep forgets the dead and expiring keys of a frame that is held while it walks their shard.
    WalkPastFrame,
    /// A move ends with a checkpoint although none of its term is known to be chosen.
    ArriveByFirstCheckpoint,
    /// A replica goes on voting after damage to its held frames.
    VoteWithoutFrames,
    /// A listing ignores the keys of held frames.
    ListWithoutFrames,
    /// An erasure ignores the keys of held frames.
    EraseWithoutFrames,
    /// A replica stores a register that is older than its last checkpoint.
    MergeBelowFloor,
    /// A replica reports a key's ballot without regard to its last checkpoint.
    TellWithoutFloor,
    /// A retried command is applied again.
    NoReceipts,
    /// A command whose condition does not hold leaves no receipt.
    NoReceiptWhenUnmet,
    /// A command is applied although its receipt may have been dropped.
    NoHorizon,
    /// Reaping a register forgets that it had receipts.
    NoReapedHorizon,
    /// A receipt may be older than its command's stamp.
    ReceiptBelowStamp,
    /// A replica that may have lost data votes at once.
    LearnerVotes,
    /// A learner votes again although some owner has not confirmed the term.
    AdmitByMajority,
    /// A strong shard changes hands as soon as it has been streamed.
    MoveWithoutCheckpoint,
    /// While a number of copies changes, a request needs only its old quorum.
    OldQuorumAlone,
    /// While a number of copies changes, a request needs only its new quorum.
    NewQuorumAlone,
    /// Owners that a keyspace loses send nothing to those that stay.
    ShrinkWithoutMerge,
    /// A request in flight keeps its quorum when the number of copies changes.
    KeepQuorumOverResize,
    /// A change of the number of copies ends without the owners that are away.
    ResizeWithoutOwner,
    /// A write that was proposed is reported as not applied.
    FailAfterProposal,
    /// A leader sets and ends lifetimes by its own clock.
    ExpireByOwnClock,
    /// An expired value is reported as missing before a majority has accepted its end.
    MissingBeforeAccepted,
    /// A read returns the value of a locked key without asking the record.
    IgnoreLocks,
    /// What a record has said of one lock is applied to the key's next lock.
    AbsentIsOld,
    /// A read relies on an inquiry that was made before it arrived.
    TrustEarlierInquiry,
    /// A transaction that only reads does not read its keys a second time.
    MultiReadOnce,
    /// A lock is broken without a note in its transaction's record.
    UnlockBeforeAbort,
    /// A run that was aborted may commit.
    CommitOverAbort,
    /// A second run of a transaction replaces the first verdict.
    DecideTwice,
    /// A verdict is stored although its record may have been reaped.
    LateCommit,
    /// An abort leaves the record's stamp below the transaction's.
    AbortUnstamped,
    /// A run is told that it was aborted, although its verdict may have been stored and reaped.
    AbortWhenOver,
    /// A lock that a late message has set after the commit applies its writes again.
    LockAgain,
    /// A late yield removes the lock that its run has set since.
    YieldAnyLock,
    /// A record may be reaped before all keys are unlocked.
    CloseTooEarly,
    /// A transaction is rejected without a verdict, so that a delayed attempt may commit.
    RejectWithoutVerdict,
    /// Locks of absent keys and unfinished records are reaped like tombstones.
    ReapPinned,
    /// The locks of a prepared transaction are broken when they are old.
    BreakPrepared,
    /// A prepared transaction can be decided a second time.
    ResolveTwice,
    /// A deleted strong keyspace is dropped although it has verdicts that are not carried out yet.
    DropUndrained,
    /// A started node answers from its copy alone before it could hear that the keyspace was deleted.
    TrustStoredNames,
    /// A batch of Redis commands runs although its key has changed since WATCH, or since it was read.
    IgnoreGuard,
    /// WATCH of an absent key misses a value that came and went.
    WatchOnlyValues,
    /// Keys are listed from fewer than a majority of their owners.
    ListOneCopy,
    /// A key that only some owners list is taken to exist.
    TrustListing,
    /// A tombstone hides its key from a listing, although it may be on a minority.
    TrustTombstones,
    /// A listing trusts equal copies, although a repair may have made them equal after a later term began.
    ListAcrossTerms,
    /// A listing trusts copies that are not durable yet.
    ListBeforeDurable,
    /// A locked key is listed by its old value, although the lock may hold a committed write.
    ListThroughLocks,
    /// A forwarder asks the next owner when the leader is slow, although it is heard.
    LeaveSlowLeader,
    /// An owner takes over from a leader that it does not hear, although others do.
    LeadAcrossRift,
    /// A node takes a peer for down because another says so.
    DownByRumour,
    /// A node tells nobody that it has found a peer to be down.
    KeepVerdict,
    /// A node that has lost its neighbours goes on taking distant peers to be up.
    PresumeWhenCutOff,
    /// Each node of a large cluster takes the time from its own neighbours' clocks.
    OwnPanel,
    /// A message does not wait for its link to open.
    SendUnlinked,
    /// A link is closed while the reply to a slow request can still come.
    CloseBusyLink,
    /// A link that was opened on demand is never closed.
    KeepIdleLinks,
    /// A write that has waited is begun just before its deadline.
    BeginTooLate,
    /// A move gives each chunk one second, however slow the disks are.
    FixedBulkTimeout,
    /// The leader of a fence round says nothing while it waits for a slow disk.
    SilentRound,
    /// Dead keys wait for the time of their stamps, also if the clocks were ahead.
    ReapByStamps,
    /// A lock's lease ends by the cluster's wall clocks.
    LeaseByWallClock,
    /// A transaction's TTL runs from the unlock of its key.
    TtlFromUnlock,
    /// A retry is applied although its keyspace's name has passed on.
    RetryAcrossRename,
    /// An owner votes for a leader that has missed the deletion of its keyspace.
    VoteAfterFlush,
    /// An eviction drops a key from the evicting node's copy alone.
    EvictLocally,
    /// An eviction also deletes a write that its node has not seen.
    EvictBlindly,
    /// Locks are evicted like other keys.
    EvictPinned,
    /// Writes go on however far the evictions are behind.
    BoundByHandAlone,
    /// A restored node decides by its restored table that it has caught up with a peer.
    CatchUpUnderOldTable,
    /// A MULTI is applied without the commands that a limit has refused.
    CutMulti,
    /// A script across groups commits although a key that it has only read may have changed.
    GuardOnlyChanges,
    /// A script across groups that a limit has ended keeps its changes.
    KeepEndedScript,
    /// The trial of a transaction keeps its changes to the pages of a collection.
    KeepTrialPages,
    /// The sweep deletes the pages that may be orphans without a look at their key.
    TrustOrphans,
    /// The sweep looks for orphans only when a key has ended.
    WalkOnlyForDead,
    /// A run's later SETs are applied although it has stopped at a key that cannot be used.
    RunPastUnusableKey,
    /// A blocking pop takes an element for which another client has waited longer.
    OvertakeWaiters,
    /// A waiter keeps its turn although its node is silent.
    AwaitSilentWaiter,
    /// Waiters are woken by held frames, and not by a change of one key, such as a transaction's unlock.
    WakeOnlyByFrames,
    /// A batch's receipt has only the first command of each run.
    ShortReceipt,
    /// A connection's run for the next group is sent before the last one is answered.
    OverlapRuns,
    /// A node takes the messages of pub/sub behind a post that was lost.
    SkipLostPost,
    /// A node takes the messages of a post that comes again.
    TakePostTwice,
    /// A node keeps its subscribers although another has dropped messages for it.
    IgnoreDroppedMessages,
    /// A subscriber is kept although a node has learnt of it late, and has withheld messages.
    TrustLateInterest,
    /// Keyspace events are sent although their proposal has failed.
    NotifyUndecided,
    /// An erasure rewrites the logs while its keys' tombstones are still there.
    SealBeforeReaped,
    /// An erasure rewrites the logs without waiting for the records of earlier transactions.
    SealBeforeRecords,
    /// A purge takes the segments in any order, and so copies the records that forget keys.
    PurgeAnyOrder,
    /// An erasure asks only the present owners of its keys.
    EraseOwnersOnly,
    /// The receipt of an erasure has its keys, and not their hashes.
    ReceiptNamesKey,
    /// An erasure gives a receipt although a member is away.
    ReceiptWithoutMember,
    /// A shard counts toward a cut although it has changed between the mark and the check.
    TrustHold,
    /// One copy of a shard is enough for a cut.
    CutOneCopy,
    /// A shard counts toward a cut although its node holds a frame for it that is not merged.
    CutWithoutFrames,
    /// A cut counts copies whatever owners their nodes know, and a moving slot by its old node alone.
    CutAfterHandover,
    /// A pin does not keep the entries that are overwritten.
    NoPreImage,
    /// Compaction removes the segments that a pin needs.
    RemovePinned,
    /// A pin that nobody reads never ends.
    PinForEver,
    /// A backup ignores the locks in its cut, also those of committed transactions.
    DropLocks,
    /// A backup loses a page when it turns to another owner.
    SkipPage,
    /// A backup reads an eventual shard from one owner.
    BackupOneOwner,
    /// A backup merges pages that were read before and after a reaping.
    BackupAcrossFence,
    /// A restored key may get a lower version than it had.
    RestoreOldVersions,
    /// A merge that does not simply overwrite, as in a repair of siblings, is not named for watches.
    MergeUnnamed,
    /// A watch gives out a position before it has read the keys that were named up to there.
    PositionBeforeRead,
    /// A name is dropped while its key is being read.
    DropSecondName,
    /// A walk for a watch leaves out forgotten keys.
    WalkWithoutForgotten,
    /// A walk goes on although the record of a forgotten key is gone.
    ResumePastForgotten,
    /// A walk goes on although a shard has been dropped.
    ResumePastDrop,
    /// A watch resumes across a crash that may have taken back what it has shown.
    ResumePastCrash,
    /// A watch goes on when a node is removed before it was read to its end.
    ResumePastRemoval,
    /// A watch reads a new node from its latest change on.
    NewNodeFromEnd,
}

/// Which mistake, if any, a machine has been given.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Planted {
    #[cfg(feature = "planted-bugs")]
    mutant: Option<Mutant>,
}

impl Planted {
    /// No mistake: the only value there is without the `planted-bugs` feature.
    pub const NONE: Planted = Planted {
        #[cfg(feature = "planted-bugs")]
        mutant: None,
    };

    /// Plants one mistake.
    #[cfg(feature = "planted-bugs")]
    #[must_use]
    pub fn one(mutant: Mutant) -> Self {
        Self { mutant: Some(mutant) }
    }

    /// Whether this mistake is to be made here.
    #[inline]
    #[cfg(feature = "planted-bugs")]
    #[must_use]
    pub fn is(self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }

    /// Whether this mistake is to be made here: never, in this build.
    #[inline]
    #[cfg(not(feature = "planted-bugs"))]
    #[must_use]
    pub const fn is(self, _mutant: Mutant) -> bool {
        false
    }
}
