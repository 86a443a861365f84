//! The bugs that can be planted in strong keys, transactions, and the links and timeouts that they depend on.

macro_rules! with_strong_bugs {
    ($($earlier:tt)*) => { with_loan_bugs! {
        $($earlier)*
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
        /// An owner confirms a batch of reads of strong keys because its copies equal the coordinator's, although the
        /// two nodes have promised different terms.
        ConfirmAcrossTerms,
        /// A leader confirms another node's read of a strong key while a write of that key is still being voted on.
        ConfirmInFlight,
        /// After most copies of a shard are lost, a new leader counts its term up from those that the remaining owners
        /// remember, instead of deriving it from the clock. Writes of a higher, forgotten term can then outrank new
        /// ones.
        CountOnAfterLoss,
        /// The leader of a shard with durability `sync` goes on serving it, and reports no data loss, although fewer
        /// than a majority of its owners are sure to have kept their data.
        GoOnAfterLoss,
        /// The manager evicts most holders of a strong shard, and records no loss.
        EvictWithoutLoss,
        /// An operator's acceptance of one data loss also covers every later loss.
        AcceptLaterLoss,
        /// A data loss is recorded without raising the epoch of the affected sectors, so a leader with an older table
        /// serves them.
        LossWithoutEpoch,
        /// Nodes serve the keys of sectors that have lost a majority of their copies, before an operator has accepted
        /// the loss.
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
        /// A replica votes to accept a whole shard as it is (a checkpoint), although its copy differs from the
        /// leader's.
        CheckpointUnequal,
        /// A replica applies a multi-key write set (frame) as soon as it has logged it, before the set is known to be
        /// chosen.
        MergeAtHold,
        /// A leader lets the owners drop a logged multi-key write set (frame) before a majority has applied it.
        ReleaseUnmerged,
        /// A new leader recovers only the unapplied multi-key write sets (frames) that it holds itself, not those of
        /// other owners.
        OwnFrames,
        /// A new leader applies a multi-key write set (frame) of an earlier term without first having a majority accept
        /// it.
        MergeUnchosen,
        /// A new leader proposes an old multi-key write set (frame) again although one of its keys has changed in a
        /// later term.
        AdoptOvertaken,
        /// A new leader proposes an old multi-key write set (frame) again although later writes of that set's term have
        /// built on it, and so undoes them.
        AdoptChosen,
        /// A transaction's write set (frame) leaves out the keys that were only read.
        FrameWithoutReads,
        /// A leader proposes that the owners accept a whole shard as it is (a checkpoint) while a multi-key write set
        /// of that shard is still undecided.
        CheckpointOverFrame,
        /// The background scan for deleted and expiring keys misses those of a multi-key write set (frame) that was
        /// logged but not yet applied during the scan. They are then never removed.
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
        /// A replica reports the ballot of a key's last write although it has since accepted the whole shard at a
        /// higher ballot (a checkpoint). An old value can then beat the key's removal.
        TellWithoutFloor,
        /// A retried command is applied again.
        NoReceipts,
        /// A conditional write whose condition fails is not remembered, so that its retry may be applied.
        NoReceiptWhenUnmet,
        /// A batch that changes nothing keeps no receipt, although a copy of it has been on the network.
        UnchangedWithCopy,
        /// A batch that changes nothing keeps no receipt, although it may have read a change that is not proposed yet.
        UnchangedOverDraft,
        /// A batch that changes nothing is confirmed as a read is, and so passes a seal that its leader has missed.
        UnchangedAsRead,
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
        /// A replica that may have lost data (a learner) is allowed to vote again although some owner has not confirmed
        /// the leader's term.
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
        /// A node that has lost its unsynced writes and its routing table goes on voting in a keyspace whose durability
        /// has since been changed to `sync`. It cannot know whether it had synced that keyspace's writes before the
        /// loss.
        TrustLaterDurability,
        /// A change to `sync` is reported as done before every owner has stored its table.
        SyncedWithoutOwner,
        /// A write that was proposed is reported as not applied.
        FailAfterProposal,
        /// A leader sets TTLs and expires values by its own clock.
        ExpireByOwnClock,
        /// An expired value is reported as missing before a majority has accepted its expiry.
        MissingBeforeAccepted,
        /// A read returns the value of a key that a transaction has locked, without checking whether that transaction
        /// has committed.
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
        /// The commit of a decided transaction is refused for memory, and its write is dropped.
        MeterCommit,
        /// A delayed message by which a transaction gives up a lock for the moment also removes the lock that it has
        /// taken again since.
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
        /// The data of a deleted strong keyspace is dropped although it has decisions of transactions that are not
        /// carried out yet.
        DropUndrained,
        /// A node that has just started answers from its own copy before it could have heard that the keyspace was
        /// deleted.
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
        /// A key listing trusts copies because they are equal, without checking that their owners have accepted them in
        /// the latest term. Anti-entropy may have made stale copies equal after that term began.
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
        /// A write makes its shard due for a search for dead keys, but not its part of the shard.
        DueWithoutPart,
        /// A shard in which all keys that match a pattern are deleted is remembered as having no keys at all.
        EmptiedByPattern,
        /// A leader counts or lists a shard that has had no checkpoint in its term, so it may have missed writes.
        CountBeforeCheckpoint,
        /// A leader counts or lists a key by a write that no majority has accepted yet.
        CountInFlight,
        /// A leader takes a key for expired although a held frame has renewed its TTL in time.
        CountPastRenewal,
        /// The keys that a leader is not sure of, such as locked ones, are left out of its count.
        CountWithoutUnsure,
        /// A leader answers PFCOUNT with the count that it has kept, although the sketch has changed since.
        CountSketchOnce,
        /// A retried GETEX gets no reply, because its receipt only names the string and nobody reads that.
        ForgetReferrals,
        /// TTL is answered from the index for a hash, whose entry there may have the expiry of its last field.
        OutlineOfFields,
        /// EXISTS and TTL are answered from the index for a key that has a transaction's lock or a lease.
        OutlineThroughLocks,
        /// A write runs on the empty stand-in that an EXISTS of the same turn has used for the key's value.
        BuildOnOutline,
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
        /// Each node of a large cluster derives the cluster's time from its own neighbours' clocks, so nodes may
        /// disagree on it.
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
        /// An owner promises a term to a candidate while another leader has a read lease from it.
        ElectDespiteGrant,
        /// An owner begins an election of its own while another leader has a read lease from it.
        StandDespiteGrant,
        /// A restarted owner promises terms at once, although it has forgotten the read leases that it has granted.
        ForgetGrantsAtStart,
        /// A new table ends the read leases that an owner has granted.
        ForgetGrantsWithTable,
        /// An owner grants a read lease although the table on its disk does not say that the keyspace has such leases.
        GrantWithoutTable,
        /// A sealed keyspace has read leases, which then outlast the flush or rename that takes its name away.
        LeaseWhileSealed,
        /// A late request of a replaced leader takes the place of its successor's read lease at an owner.
        GrantToEarlierTerm,
        /// An owner goes on renewing a read lease for whose end a candidate waits.
        RenewRecalled,
        /// A leader counts its read lease from the votes, and not from its request.
        LeaseFromVotes,
        /// A leader checks its read lease against a reading of its clock from before the read has arrived.
        LeaseByOldClock,
        /// A read lease holds on in its leader's next term.
        LeaseOverTerms,
        /// The read lease of one shard counts for the other shards too.
        LeaseWholeGroup,
        /// The old owner of a moving slot grants a read lease for the new one too.
        LeaseWithoutNewOwner,
        /// A leader releases a read lease without ending its term.
        ReleaseAndLead,
        /// A late release of an earlier term's read lease ends that of a later term.
        ReleaseAnyTerm,
        /// A leader with a read lease answers a write before a majority has accepted it.
        WriteFromLease,
    } };
}
