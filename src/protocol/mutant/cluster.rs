//! The bugs that can be planted in eventual keys, the engine, membership, the managers and access control.

with_strong_bugs! {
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
    /// A write keeps a timestamp that is ahead of the cluster's time, and wins over later writes.
    TakeFastStamp,
    /// A timestamp is lowered to the time of the write's arrival instead of its sending. An attempt that has waited in
    /// a socket then wins over what its client has written since.
    StampAtArrival,
    /// A write of the HTTP or Redis port keeps the timestamp of its node's slow clock, and loses to earlier writes.
    KeepSlowStamp,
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
    /// A tombstone of an `lww` keyspace is removed while an owner of its key is down. An earlier write that only this
    /// owner has then brings the key back.
    ReapDeleteWithoutOwner,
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
    /// If a node is killed during recovery, before it has read its log, its next start assumes that all unsynced writes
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
    /// A node that hears no manager does not ask its peers for a newer access list.
    NeverBorrowList,
    /// A restarted node lets users in by its stored access list at once.
    TrustStoredList,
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
}
