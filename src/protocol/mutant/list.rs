//! The list of the bugs that can be planted.

mutants! {
    /// A replica acknowledges a write before its log is durable.
    AckBeforeDurable,
    /// A second acknowledgement from one node counts again.
    CountDuplicateAck,
    /// A read answers with the coordinator's copy although a replica sent a newer one.
    IgnoreNewerReplica,
    /// The id of a finished request is used again without a new generation, so a late reply can count for another
    /// request.
    ReuseRequestId,
    /// A replica acknowledges a write that it did not store.
    DropReplicaWrite,
    /// Two copies of a key count as equal if the first entries of their version vectors agree.
    EqualOnFirstActor,
    /// A write retried at another coordinator is treated as new, and overwrites intervening writes.
    BlindRetry,
    /// A node keeps its incarnation across restarts, so it gives the id (dot) of a write that it lost to a new write.
    StableIncarnation,
    /// A node's incarnations are counted instead of random, so a node restored from a snapshot reuses write ids (dots).
    CountLives,
    /// A node restored from a snapshot keeps serving its old data.
    GoOnWhenPutBack,
    /// Peers detect a restored node only by its incarnations, not by its log position. They then miss a restore if the
    /// node was not restarted after the snapshot.
    TrustLivesAlone,
    /// A read returns "not found" after R empty replies, regardless of W.
    EagerNotFound,
    /// While a copy moves between two nodes, the new node's answer alone counts toward a quorum, without the old
    /// node's.
    NewOwnerCountsAlone,
    /// A dead owner's copy is rebuilt from one of the other owners alone.
    RebuildFromOneSource,
    /// A node drops copies that have moved away without taking a new incarnation. If they move back, its new writes
    /// supersede earlier ones that it has forgotten.
    DropUnderOldActor,
    /// The move of a copy to a new node is committed although the data has not been streamed.
    SwitchWithoutStream,
    /// A move that was cancelled and started again resumes its earlier stream, and so misses the writes made in
    /// between.
    SnapshotBeforeEpoch,
    /// A report that a sector's data has arrived at a node also counts for later moves of that sector to the same node.
    UnboundArrivals,
    /// Reads and writes that were sent under an outdated list of a sector's owners are accepted, even by former owners.
    AcceptOldOwners,
    /// A moving sector's tombstones are reaped without the new owner's agreement.
    ReapWhileMoving,
    /// A move finishes only at an instant when the old and new copies are equal.
    WaitForEqualCopies,
    /// A node with an empty disk is given the id of the one that was at its address.
    KnowByAddress,
    /// The manager sends each node the table at the newest level that their link supports, not at the cluster's level.
    LevelByLink,
    /// An upgrade is finished without the members that are away.
    FinishWithoutMember,
    /// The cluster's protocol version (level) is raised without raising the sectors' epochs.
    LevelWithoutEpoch,
    /// A node stores a table of a newer protocol version while its manifest still lets an older program open the
    /// directory.
    TableBeforeManifest,
    /// A manager publishes a table before it is durable, and after a restart does not first ask the nodes for a newer
    /// one.
    TellBeforeDurable,
    /// A manager that is itself cut off counts the members' silence toward their eviction.
    EvictWhenCutOff,
    /// A manager evicts members that their peers still hear.
    EvictThoughHeard,
    /// No member is evicted during a rebuild, not even one that blocks the rebuild.
    EvictOneAlone,
    /// A new node gets sectors although it and their owners do not hear each other.
    JoinUnheard,
    /// Copies are moved to a joining node even in sectors that have an unreachable owner, and so have no copy to spare.
    JoinBesideAbsent,
    /// The moves to a new node go on although it has become unreachable.
    KeepStalledJoin,
    /// A new node gets sectors, and keeps its moves, although its disk is full or stalled.
    JoinWithoutDisk,
    /// An empty node at a dead member's address joins beside it, and does not take its place.
    IgnoreSuccessor,
    /// A node with an empty disk replaces a dead member, although the dead member's data directory may hold the last
    /// copy of an acknowledged write.
    SucceedLastCopy,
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
    /// A node accepts a copy that is moving to it while it holds hints for the same shard. Two copies that counted
    /// toward a quorum then share one disk.
    OwnBesideKept,
    /// A hint goes to its original target, even if that node no longer owns the key.
    HintToExOwner,
    /// A replica immediately acknowledges a write that it already holds, durable or not.
    AckUnchangedAtOnce,
    /// A delivered hint is removed although further writes were merged into it after it was sent.
    HintForgottenThoughGrown,
    /// A replica keeps no tombstones.
    ForgetTombstones,
    /// A write is acknowledged although it loses to an earlier write with a higher timestamp. Its timestamp should be
    /// raised first.
    SkipRaise,
    /// A tombstone is removed without the round (fence round) that first makes all nodes refuse older copies of the
    /// key.
    ReapWithoutFence,
    /// A shard's tombstones are removed while some node still holds hints for that shard.
    ReapWithHints,
    /// A node confirms a round of tombstone removal while its requests in flight still hold objects read before the
    /// round.
    ReapWithOldRows,
    /// A tombstone is reaped although not every owner holds it.
    ReapUnequal,
    /// An owner's agreement to remove a tombstone still counts after that owner has restarted, and may have lost it.
    ReapAfterRestart,
    /// Tombstones are removed on the strength of a fence round that began before the owners had agreed on them. The
    /// round's fence then does not block all older copies.
    ReapBehindEarlierFence,
    /// A tombstone is removed although a node that is down, and left out of the removal, has coordinated a write of the
    /// key. That node brings the write back when it returns.
    ReapWritesOfExcluded,
    /// A node that was down while tombstones were removed rejoins without comparing its copies with the other owners'.
    ReturnUncompared,
    /// A node that was down while tombstones were removed keeps its hints, which may bring deleted keys back.
    ReturnWithHints,
    /// A node that was down while tombstones were removed drops too much when it returns: also the writes that it
    /// coordinated itself, which may exist nowhere else.
    ReturnWithoutOwn,
    /// A node that has missed a round of tombstone removal exchanges reads with one that has taken part in it.
    ReadAcrossFence,
    /// Hints are kept for a node that has been down so long that tombstones are removed without it. The hints then
    /// block that removal.
    HintExcluded,
    /// A replica merges an object that was read before the last round of tombstone removal, and so may revive a deleted
    /// key.
    AcceptOldFence,
    /// A write is accepted with a context from another cluster.
    TakeAnyContext,
    /// A node that may have lost unsynced writes is trusted at once when it reports a key as absent.
    VouchAfterLoss,
    /// A node whose sync has failed is started again as if it had not.
    TrustFailedSync,
    /// A start overlooks the file that records a failed sync where the identity file could not be written.
    IgnoreSyncFailed,
    /// The on-disk marker of a clean shutdown stays when the node runs again, and so hides a later power loss.
    KeepStopMark,
    /// If a node is killed during startup, before it has read its log, its next start assumes that all unsynced writes
    /// may be lost, although the machine has not lost power.
    DoubtKilledStart,
    /// Recovery truncates the end of the log at a gap before it has durably recorded that unsynced writes may be lost.
    /// A crash in between then hides the loss.
    CutBeforeDoubt,
    /// A node takes an access list that is older than its own.
    TakeOlderList,
    /// A node confirms an access list before it is durable.
    ConfirmUnstoredList,
    /// The manager acknowledges a change of the access list before it is durable.
    AnswerUnstoredList,
    /// A restarted manager changes its list of users and rights before the nodes, which may have a newer one, have
    /// connected.
    ChangeListAtOnce,
    /// A manager never asks a node for its newer access list.
    NeverFetchList,
    /// A node does not pass a new access list to its authenticator.
    KeepDoorList,
    /// The manager acknowledges a change of the access list without auditing it.
    UnauditedChange,
    /// The leader of the managers publishes a table as soon as it has proposed it, before a majority has accepted it.
    TellUnchosen,
    /// A new leader of the managers drops an earlier leader's proposal.
    IgnoreVotes,
    /// A change of the set of managers is decided by a majority of the new set instead of the old one.
    NewGroupDecides,
    /// A manager with an empty directory votes in place of the manager that had its address before.
    EmptyDiskVotes,
    /// A restarted manager votes before it has heard the others.
    VoteBeforeRollCall,
    /// A restarted manager learns the other managers' Paxos promises, but ignores the proposals that they have
    /// accepted.
    RollCallWithoutVote,
    /// The leader of the managers reports its own Paxos promise and vote in heartbeats before it has synced them to
    /// disk.
    OwnVoteLast,
    /// A manager started from an old copy of its directory goes on although the nodes' table names a later set of
    /// managers.
    NoNodeRollCall,
    /// A change of the managers is reported as done before the new group has it.
    RetireBeforeHandover,
    /// A node stays connected to a manager that does not answer.
    StayWithSilentManager,
    /// A manager accepts a link from another manager that shows only a storage node's certificate, and not a manager's.
    MemberVotes,
    /// A node that applies with a standing (reusable) invitation replaces the earlier node of the same name, whose
    /// certificate is revoked, although that earlier node is still connected to the manager.
    RevokeConnectedNode,
    /// The manager adopts an access list that a node offers, even after every member has shown that it has no newer
    /// one.
    TakeListAnyTime,
    /// The access list passes over a link without a member's certificate.
    TrustPlainLink,
    /// Access lists are ranked by their count of changes alone, so that one that needs no logins can replace one that
    /// does.
    RankListsByNumber,
    /// A login passes whatever the check of its password has found.
    TrustAnyPassword,
    /// A Redis session begins without an identity to check rights against, and so is served before its login.
    ServeBeforeLogin,
    /// The authenticator allows every read and write of a native client that has logged in.
    SkipNativeRights,
    /// The HTTP gateway is not given the user who made a request, and so checks no rights.
    SkipHttpRights,
    /// An HTTP request inherits the login of the previous request on its connection.
    KeepHttpLogin,
    /// Sessions are not judged again under a new access list, and so outlive their users.
    OutliveUser,
    /// Sessions are not judged again when their tokens expire.
    OutliveToken,
    /// Redis sessions keep their old rights when the access list changes.
    KeepRedisCallers,
    /// A session whose login has ended stays open.
    KeepEndedSession,
    /// A refused login is not audited.
    UnauditedLogin,
    /// Owners never compare their copies.
    SkipAntiEntropy,
    /// A damaged value waits for another owner's copy even after it has expired.
    AwaitExpiredValue,
    /// A node serves reads and coordinates writes from a damaged copy that is in quarantine.
    ServeQuarantined,
    /// A shard leaves quarantine after a comparison with only one other owner.
    LiftAfterOneOwner,
    /// Recovery serves what follows a torn record.
    TornTailServed,
    /// Recovery mistakes damage in the part of the log that was known to be synced for a torn last write.
    IgnoreWatermark,
    /// Recovery and the log writer leave the directory unsynced.
    SkipDirectorySync,
    /// A log segment is not synced when it is closed to further writes.
    SkipSealSync,
    /// Recovery uses an index file without looking at its checksum.
    TrustIndexFile,
    /// Recovery serves data from the last log segment without syncing it first.
    KeepUnsyncedSegment,
    /// Recovery replays a segment that a finished compaction left behind.
    KeepLeftovers,
    /// A manifest is written before the data that it refers to is durable.
    ManifestBeforeSync,
    /// A node stores the number (fence) of a round of tombstone removal before its log is synced. After a power loss,
    /// data that it had dropped for the round is back.
    FenceBeforeSync,
    /// A segment is begun, and written to, before a manifest names it.
    UnnamedSegment,
    /// Compaction points the index at records that are not written yet.
    MoveBeforeWritten,
    /// Recovery applies a held frame's staged records although they have no commit.
    ReplayStaged,
    /// A held frame's staged records are committed in a later segment.
    CommitAcrossSegments,
    /// A held frame's staged records are committed although their shard was dropped after they were logged.
    CommitAcrossDrop,
    /// A commit also covers the staged records of registers that the merge has left out.
    CommitSkipped,
    /// A held frame is not logged again when the segment with its staged records is sealed.
    LeaveStagedFrame,
    /// Compaction drops a log record that carries no value, such as that of a key's removal, although it is the key's
    /// latest record.
    DropStatements,
    /// A node drops expired values by a single reading of its own clock.
    TrustOwnClock,
    /// A node starts every request, even one that has already waited too long to be admitted.
    AdmitAll,
    /// Admission control assumes that the first request on a connection has not waited in the socket, instead of
    /// estimating its wait from the send time in the handshake.
    FirstIsFresh,
    /// An acknowledgement counts for other batches too, as if no message could be lost.
    CumulativeAck,
    /// The acknowledgement of a batch also counts for the writes that it refuses.
    CoverRefusal,
    /// A batch for a `sync` keyspace is acknowledged as soon as it is written.
    AckWrittenForSynced,
    /// An owner's result for one write of a batch is applied to the batch's first write.
    ExceptionToFirst,
    /// An answered batch is kept until every owner has replied.
    AwaitSilentOwner,
    /// A batch of reads is answered from the coordinator's copies although another owner holds different versions.
    ConfirmDiffering,
    /// A replica appends a record from the coordinator to its log without verifying the record's checksum.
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
    /// A leader answers a read without asking a majority whether it is still the leader.
    ReadWithoutConfirm,
    /// An owner confirms a batch of reads of strong keys because its copies equal the coordinator's, although the two
    /// nodes have promised different terms.
    ConfirmAcrossTerms,
    /// A leader confirms another node's read of a strong key while a write of that key is still being voted on.
    ConfirmInFlight,
    /// After most copies of a shard are lost, a new leader counts its term up from those that the remaining owners
    /// remember, instead of deriving it from the clock. Writes of a higher, forgotten term can then outrank new ones.
    CountOnAfterLoss,
    /// The leader of a shard with durability `sync` goes on serving it, and reports no data loss, although fewer than a
    /// majority of its owners are sure to have kept their data.
    GoOnAfterLoss,
    /// The manager evicts most holders of a strong shard, and records no loss.
    EvictWithoutLoss,
    /// An operator's acceptance of one data loss also covers every later loss.
    AcceptLaterLoss,
    /// A data loss is recorded without raising the epoch of the affected sectors, so a leader with an older table
    /// serves them.
    LossWithoutEpoch,
    /// Nodes serve the keys of sectors that have lost a majority of their copies, before an operator has accepted the
    /// loss.
    ServeLostSectors,
    /// A leader returns a key that was last written under an earlier leader without first writing it back to a
    /// majority.
    ReadWithoutWriteBack,
    /// A new leader builds on its own copy of a key without asking a majority.
    TrustOwnRegister,
    /// A leader keeps its term after a write that missed its majority.
    KeepTermInDoubt,
    /// A leader keeps its term when the owners change.
    KeepTermOverEpochs,
    /// A leader proposes a checkpoint, by which the owners accept the whole shard as it is and drop its tombstones,
    /// although no majority has the same copy.
    CheckpointUncompared,
    /// A leader proposes that the owners accept a whole shard as it is (a checkpoint), although anti-entropy has
    /// changed its copy since it was compared with theirs.
    CheckpointAfterMerge,
    /// A replica votes to accept a whole shard as it is (a checkpoint), although its copy differs from the leader's.
    CheckpointUnequal,
    /// A replica applies a multi-key write set (frame) as soon as it has logged it, before the set is known to be
    /// chosen.
    MergeAtHold,
    /// A leader lets the owners drop a logged multi-key write set (frame) before a majority has applied it.
    ReleaseUnmerged,
    /// A new leader recovers only the unapplied multi-key write sets (frames) that it holds itself, not those of other
    /// owners.
    OwnFrames,
    /// A new leader applies a multi-key write set (frame) of an earlier term without first having a majority accept it.
    MergeUnchosen,
    /// A new leader proposes an old multi-key write set (frame) again although one of its keys has changed in a later
    /// term.
    AdoptOvertaken,
    /// A new leader proposes an old multi-key write set (frame) again although later writes of that set's term have
    /// built on it, and so undoes them.
    AdoptChosen,
    /// A transaction's write set (frame) leaves out the keys that were only read.
    FrameWithoutReads,
    /// A leader proposes that the owners accept a whole shard as it is (a checkpoint) while a multi-key write set of
    /// that shard is still undecided.
    CheckpointOverFrame,
    /// The background scan for deleted and expiring keys misses those of a multi-key write set (frame) that was logged
    /// but not yet applied during the scan. They are then never removed.
    WalkPastFrame,
    /// The move of a strong shard ends once the new owner has voted for a checkpoint (an acceptance of the whole
    /// shard), although no checkpoint of that term is known to be chosen.
    ArriveByFirstCheckpoint,
    /// A replica goes on voting although the multi-key write sets (frames) that it has logged but not applied are
    /// damaged.
    VoteWithoutFrames,
    /// A listing ignores the keys of multi-key write sets (frames) that are logged but not yet applied.
    ListWithoutFrames,
    /// An erasure ignores the keys of multi-key write sets (frames) that are logged but not yet applied.
    EraseWithoutFrames,
    /// A replica stores a key's state with a ballot below that at which it last accepted the whole shard (a
    /// checkpoint), and so may revive a deleted key.
    MergeBelowFloor,
    /// A replica reports the ballot of a key's last write although it has since accepted the whole shard at a higher
    /// ballot (a checkpoint). An old value can then beat the key's removal.
    TellWithoutFloor,
    /// A retried command is applied again.
    NoReceipts,
    /// A conditional write whose condition fails is not remembered, so that its retry may be applied.
    NoReceiptWhenUnmet,
    /// A command is applied although it is so old that the key may have forgotten applying an earlier attempt.
    NoHorizon,
    /// Removing a strong key's tombstone also forgets that the key has applied commands, so a late retry is applied
    /// again.
    NoReapedHorizon,
    /// A key dates its memory of a command (the receipt) by the cluster's clock, even if the command's timestamp is
    /// later. It then forgets the command while a retry would still be accepted.
    ReceiptBelowStamp,
    /// A replica that may have lost data votes at once.
    LearnerVotes,
    /// A replica that may have lost data (a learner) is allowed to vote again although some owner has not confirmed the
    /// leader's term.
    AdmitByMajority,
    /// A strong shard passes to its new owner as soon as it has been streamed, without a vote that the copies are
    /// equal.
    MoveWithoutCheckpoint,
    /// While a number of copies changes, a request needs only its old quorum.
    OldQuorumAlone,
    /// While a number of copies changes, a request needs only its new quorum.
    NewQuorumAlone,
    /// When a keyspace's number of copies is reduced, the owners that drop out send nothing to those that stay.
    ShrinkWithoutMerge,
    /// While a keyspace's placement changes, its old owners decide without the new ones.
    RelocateByOldOwners,
    /// A change of a keyspace's placement ends although nothing has been streamed.
    RelocateWithoutStream,
    /// A keyspace that is kept together stores all its keys on the owners of one sector, its home. When that sector
    /// moves, only the keys that hash to it are streamed, and the keyspace's other keys are left behind.
    MoveHomeAlone,
    /// A request in flight keeps its quorum when the number of copies changes.
    KeepQuorumOverResize,
    /// A change of the number of copies ends without the owners that are away.
    ResizeWithoutOwner,
    /// The table that makes a keyspace `sync` is stored before the log is synced, so earlier writes may be lost.
    TableBeforeSync,
    /// A node that has lost its unsynced writes and its routing table goes on voting in a keyspace whose durability has
    /// since been changed to `sync`. It cannot know whether it had synced that keyspace's writes before the loss.
    TrustLaterDurability,
    /// A change to `sync` is reported as done before every owner has stored its table.
    SyncedWithoutOwner,
    /// A write that was proposed is reported as not applied.
    FailAfterProposal,
    /// A leader sets TTLs and expires values by its own clock.
    ExpireByOwnClock,
    /// An expired value is reported as missing before a majority has accepted its expiry.
    MissingBeforeAccepted,
    /// A read returns the value of a key that a transaction has locked, without checking whether that transaction has
    /// committed.
    IgnoreLocks,
    /// The outcome of the transaction that held one lock on a key is applied to the key's next lock too.
    AbsentIsOld,
    /// A read of a locked key relies on a check of the transaction's outcome that began before the read arrived.
    TrustEarlierInquiry,
    /// A transaction that only reads does not read its keys a second time.
    MultiReadOnce,
    /// Another request removes a transaction's lock without recording that attempt of the transaction as aborted.
    UnlockBeforeAbort,
    /// An attempt of a transaction may commit although it was aborted.
    CommitOverAbort,
    /// A second attempt of a transaction replaces the first attempt's decision to commit or abort.
    DecideTwice,
    /// A transaction's decision is stored so late that an earlier decision may already have been stored and
    /// garbage-collected.
    LateCommit,
    /// An abort is stored with a timestamp below the transaction's. Once the abort is garbage-collected, the
    /// transaction can still commit.
    AbortUnstamped,
    /// An attempt of a transaction is reported as aborted, although its commit may have been stored and
    /// garbage-collected.
    AbortWhenOver,
    /// A lock that a late message has set after the commit applies its writes again.
    LockAgain,
    /// A delayed message by which a transaction gives up a lock for the moment also removes the lock that it has taken
    /// again since.
    YieldAnyLock,
    /// The record of a transaction's decision may be garbage-collected before all of its keys are unlocked.
    CloseTooEarly,
    /// A transaction is rejected without storing that decision, so that a delayed attempt may still commit.
    RejectWithoutVerdict,
    /// Locks on absent keys, and the records of unfinished transactions, are garbage-collected like tombstones.
    ReapPinned,
    /// The locks of a prepared transaction are broken when they are old.
    BreakPrepared,
    /// A prepared transaction can be decided a second time.
    ResolveTwice,
    /// The data of a deleted strong keyspace is dropped although it has decisions of transactions that are not carried
    /// out yet.
    DropUndrained,
    /// A node that has just started answers from its own copy before it could have heard that the keyspace was deleted.
    TrustStoredNames,
    /// A batch of Redis commands runs although its key has changed since WATCH, or since it was read.
    IgnoreGuard,
    /// WATCH of an absent key does not notice that the key was created and deleted again.
    WatchOnlyValues,
    /// Keys are listed from fewer than a majority of their owners.
    ListOneCopy,
    /// A key that only some owners list is taken to exist.
    TrustListing,
    /// A tombstone hides its key from a listing, although it may be on a minority.
    TrustTombstones,
    /// A key listing trusts copies because they are equal, without checking that their owners have accepted them in the
    /// latest term. Anti-entropy may have made stale copies equal after that term began.
    ListAcrossTerms,
    /// After a change of leader, a key listing does not wait for the owners to accept whole shards (a checkpoint).
    /// Instead it has every key read, and each such read costs a replicated write.
    ListBeforeCheckpoint,
    /// A listing trusts copies that are not durable yet.
    ListBeforeDurable,
    /// A locked key is listed by its old value, although the lock may hold a committed write.
    ListThroughLocks,
    /// A key's index entry moves, and the sorted order by which its shard is searched for a prefix is not told.
    MoveBehindOrder,
    /// A shard in which all keys with a prefix are deleted is remembered as having no keys at all.
    EmptiedByPrefix,
    /// A node forwards a request to the next owner when the leader is slow, although the leader is still up.
    LeaveSlowLeader,
    /// An owner takes over from a leader that it does not hear, although others do.
    LeadAcrossRift,
    /// An owner that is cut off from a shard's majority stays its leader, because other nodes hear all owners.
    LeadWhenApart,
    /// A node that has been away leads again before it has caught up.
    LeadWhileBehind,
    /// A node marks a peer as down only because another node says so.
    DownByRumour,
    /// A node does not notify the others when it has found a peer to be down.
    KeepVerdict,
    /// A node of a large cluster that has lost contact with its neighbours goes on assuming that the other, distant
    /// peers are up, and does not probe them. Being cut off, it would hear no report of their failure.
    PresumeWhenCutOff,
    /// Each node of a large cluster derives the cluster's time from its own neighbours' clocks, so nodes may disagree
    /// on it.
    OwnPanel,
    /// A message to a peer is sent without waiting for the connection to that peer to open.
    SendUnlinked,
    /// A link is closed while the reply to a slow request can still come.
    CloseBusyLink,
    /// A link that was opened on demand is never closed.
    KeepIdleLinks,
    /// A write that has waited is begun just before its deadline.
    BeginTooLate,
    /// The transfer of a sector allows one second for each chunk, however slow the disks are.
    FixedBulkTimeout,
    /// A leader sends a proposal again while the link still carries the first copy.
    ResendBehindFirst,
    /// A peer that acknowledges the bytes of a long message counts as silent until it replies.
    DeafToProgress,
    /// A Redis command times out at its leader while its proposal is crossing a slow link.
    ExpireInTransit,
    /// The time that a large request takes to reach its coordinator counts against its time limit.
    ForwardWithoutRenewal,
    /// A repair, a move or a new leader's fetch times out while its bytes are crossing a slow link.
    FetchByClock,
    /// The notice of a long step excuses the owners' silence for as long as its frame is in transit.
    BusyInTransit,
    /// A leader keeps a waiting command alive although its forwarder is gone.
    OutliveForwarder,
    /// A write that waits for a slow link still runs after its client has left.
    OutliveClient,
    /// A forwarder renews the time limits of a write that it has stopped.
    RenewStoppedWrite,
    /// The node that leads a round of tombstone removal sends no messages while it waits for a slow disk, so other
    /// nodes start rival rounds.
    SilentRound,
    /// A tombstone is kept until the clocks reach its timestamp, even if the clocks were far ahead when the key was
    /// deleted.
    ReapByStamps,
    /// A lock's lease ends by the cluster's wall clocks.
    LeaseByWallClock,
    /// The TTL of a value that a transaction writes runs from the unlock of its key instead of from the commit.
    TtlFromUnlock,
    /// A retry is applied although its keyspace's name now belongs to another keyspace.
    RetryAcrossRename,
    /// An owner votes for a leader that has missed the deletion of its keyspace.
    VoteAfterFlush,
    /// An owner votes for the write of a leader that has not heard that its keyspace is closed to writes (sealed).
    VoteAfterSeal,
    /// A node goes on accepting writes for a keyspace although it knows that the keyspace is closed to them (sealed).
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
    /// An owner at the highest stage of memory pressure refuses every write of a value, even to a key that it already
    /// holds. A pop such as LPOP, which would shrink a collection, then fails too.
    RefusePopsWithoutMemory,
    /// Writes do not wait for compaction on a nearly full disk. Pipelined pops then take the space that it needs.
    WriteWithoutAllowance,
    /// Writes get nothing of what a compacted segment frees, and so wait until compaction has no work left.
    KeepFreedBytes,
    /// A leader proposes a pop that does not fit on its disk. Its own vote refuses it, which ends its term.
    ProposeBeyondDisk,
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
    /// A keyspace evicts only for its own bound, and not when an owner runs out of memory or disk space.
    EvictByBoundAlone,
    /// A node restored from a snapshot uses the snapshot's outdated routing table to decide that it has caught up with
    /// a peer.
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
    /// A pop leaves no loan, so its element is lost with the client's node.
    PopWithoutLoan,
    /// A loan is released although its reply has not reached the client.
    ReleaseUndelivered,
    /// A loan is released after a lapse of its node, in which its worker may have failed to note the job.
    ReleaseAfterLapse,
    /// A loan is released when its worker closes the connection, although another node has just failed.
    ReleaseExposed,
    /// A node does not renew the loan of a reply that is still on its way to the client.
    LetLoanLapse,
    /// A loan counts as overdue although it is renewed or replaced between the inspections.
    ReturnLiveLoan,
    /// Overdue loans are returned oldest first, which reverses their elements.
    ReturnOldestFirst,
    /// A flush leaves the database's loans, whose elements then come back.
    FlushPastLoans,
    /// A node stops without settling its loans.
    StopWithLoans,
    /// A blocking pop takes an element for which another client has waited longer.
    OvertakeWaiters,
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
    /// A Redis command that has waited for the owners of its keys runs when they are back, however late that is.
    RunAfterReunion,
    /// A leader runs a transaction that has waited in a peer's link through an outage.
    RunLateTransaction,
    /// A sentinel names another master so soon that the old one may come back without having closed its clients.
    NameBeforeLapse,
    /// A sentinel names a master although no majority of that master's fellow owners is in reach.
    NameWithoutMajority,
    /// Keyspace events are sent although their proposal has failed.
    NotifyUndecided,
    /// An erasure rewrites the logs while its keys' tombstones are still there.
    SealBeforeReaped,
    /// An erasure rewrites the logs without waiting until the records of earlier transactions, which may contain its
    /// keys, are gone.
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
    /// A backup uses a node's snapshot of a shard although the node has logged a multi-key write set for it and not yet
    /// applied it.
    CutWithoutFrames,
    /// A backup counts the snapshots of nodes that disagree about a shard's owners, and counts a moving copy by its old
    /// node alone.
    CutAfterHandover,
    /// A backup's snapshot does not keep the old index entries of keys that are overwritten.
    NoPreImage,
    /// Compaction removes the log segments that a backup's snapshot needs.
    RemovePinned,
    /// A backup's snapshot that nobody reads is never released.
    PinForEver,
    /// A backup ignores the pending writes in its snapshot's transaction locks, even those of committed transactions.
    DropLocks,
    /// A backup skips a page of keys when it switches to another owner of the shard.
    SkipPage,
    /// A backup reads an eventual shard from one owner.
    BackupOneOwner,
    /// A backup merges keys that were read before and after tombstones were removed, and so may revive a deleted key.
    BackupAcrossFence,
    /// A restored key may get a lower version than it had.
    RestoreOldVersions,
    /// A restore's put replaces what a client has written.
    RestoreOverWrites,
    /// The puts of a bundle keep their receipts under another id than the client's, so that a retry applies them again.
    BundleUnderOtherId,
    /// A backup does not report the keyspaces that it has saved only in part.
    HideGaps,
    /// A merge that does not simply overwrite, as in a repair of siblings, is not reported to watches.
    MergeUnnamed,
    /// A watch returns a position before it has read the keys that changed up to that position.
    PositionBeforeRead,
    /// A watch drops the notice that a key has changed if it is already reading that key, and so may report the older
    /// value.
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
    /// A node that hears too few others keeps the connections of Redis clients that track keys.
    TrackWhenCutOff,
    /// A leader accepts a write from a mirror (the process that keeps a standby copy) after the write's deadline.
    MirrorPastLease,
    /// The coordinator of an eventual key accepts a mirror's write after its deadline.
    MirrorEventualPastLease,
    /// A mirror's write goes to whichever keyspace has the name of its standby copy, even if that is another keyspace
    /// by now.
    MirrorByName,
    /// A mirror goes on while a write of unknown outcome may still be applied.
    MirrorInDoubt,
    /// A standby copy is promoted without waiting for the lock of the mirror process that writes to it.
    PromoteWithoutLock,
    /// A mirror writes the changed B-tree pages of a Redis collection into a copy that somebody else has changed
    /// meanwhile.
    PatchAnyVersion,
    /// A leader answers a mirror from its journal of changed pages although another node has led the shard meanwhile.
    JournalAcrossTerms,
    /// A mirror's read of a Redis collection does not wait for a write in flight, although the leader already lists
    /// that write's pages as changed. The mirror then gets the old pages.
    ReadBesideFrame,
    /// A mirror stores the root of a Redis collection before it has read all B-tree pages that have changed, and so
    /// mixes two states of it.
    StoreBeforeCurrent,
    /// The background scan for orphaned pages removes those of a Redis collection that a mirror is still copying.
    SweepDrafts,
    /// A mirror that copies a key with several siblings sends the write that replaces the old ones before it has added
    /// the other new ones.
    SiblingsReplacedFirst,
    /// A mirror counts as complete before it has deleted the keys that the source lacks.
    CompleteBeforeStrays,
    /// A mirror does not watch its copy for writes by other clients.
    TrustCopy,
    /// A mirror does not restart its watch of the source after it has repaired a key by reading it directly. The watch
    /// drops an event that equals the last one it sent for that key, so the copy can keep the value that the repair
    /// read.
    RepairInOldWatch,
    /// A mirror does not check whether its source is itself a copy of its target, which would form a cycle.
    MirrorInRing,
    /// A mirror goes on following a source whose table records that it has lost a majority of its replicas.
    FollowLostSource,
    /// A mirror deletes most keys of its copy although its source may have lost them without a record.
    DeleteMostOfCopy,
}
