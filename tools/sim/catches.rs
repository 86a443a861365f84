//! Lists the bugs that are planted on purpose to test the simulator. Each row names the scenario that catches the bug,
//! and the failure message by which it shows.
//!
//! Some seed below [`SEEDS_MAX`] must catch the bug of every row. A bug that seeds meet less often has no row. It has a
//! scripted scenario among the unit tests of its crate instead, and `tests/sim.rs` checks that it has one.

use crate::Scenario::{self, *};
use gtstore_protocol::mutant::Mutant::{self, *};
use gtstore_protocol::mutant::Planted;

/// The number of seeds that a search for a planted bug tries.
pub const SEEDS_MAX: u64 = 200;

/// How one planted bug is caught.
#[derive(Clone, Copy, Debug)]
pub struct Catch {
    pub mutant: Mutant,
    pub scenario: Scenario,
    /// The seed that last caught the bug. A search tries it first to save time, and goes on to the others if it no
    /// longer catches the bug.
    pub seed: u64,
    /// Text that one line of the run's failure messages must contain, where `...` stands for any text.
    sign: &'static str,
}

impl Catch {
    /// Whether this seed catches the bug: its run must fail with a message that matches `sign`. `planted` must have the
    /// bug switched on.
    #[must_use]
    pub fn is_made_by(&self, seed: u64, planted: Planted) -> bool {
        let has_sign = |line: &str| {
            self.sign.split("...").try_fold(line, |rest, part| Some(rest.split_once(part)?.1)).is_some()
        };
        self.scenario.run(seed, planted).is_err_and(|broken| broken.lines().any(has_sign))
    }
}

/// The name of a planted bug on the command line and in the design pages, such as `blind-retry`.
#[must_use]
pub fn name_of(mutant: Mutant) -> String {
    let mut name = String::new();
    for letter in format!("{mutant:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('-');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}

const fn bug(mutant: Mutant, scenario: Scenario, seed: u64, sign: &'static str) -> Catch {
    Catch { mutant, scenario, seed, sign }
}

/// Each planted bug with its scenario, a seed that catches it, and the expected failure text. If the seeds are out of
/// date, `gtstore-sim --mutants --seeds 0..200` finds new ones.
pub const CATCHES: &[Catch] = &[
    bug(AckBeforeDurable, Eventual, 0, ""),
    bug(CountDuplicateAck, Eventual, 3, ""),
    bug(IgnoreNewerReplica, Eventual, 3, ""),
    bug(ReuseRequestId, Eventual, 28, ""),
    bug(DropReplicaWrite, Eventual, 0, ""),
    bug(EqualOnFirstActor, Eventual, 22, ""),
    bug(StableIncarnation, Eventual, 0, ""),
    bug(CountLives, Eventual, 21, ""),
    bug(GoOnWhenPutBack, Eventual, 8, ""),
    bug(EagerNotFound, Eventual, 1, ""),
    bug(RebuildFromOneSource, Eventual, 0, ""),
    bug(SwitchWithoutStream, Eventual, 5, ""),
    bug(WaitForEqualCopies, Eventual, 28, ""),
    bug(EvictWhenCutOff, Eventual, 47, ""),
    bug(EvictThoughHeard, Eventual, 0, ""),
    bug(EvictOneAlone, Eventual, 19, ""),
    bug(RelocateByOldOwners, Placements, 0, "did not become whole"),
    bug(RelocateWithoutStream, Placements, 12, "is no prefix"),
    bug(JoinUnheard, Eventual, 0, "no owner hears it"),
    bug(KeepStalledJoin, Strong, 0, "is not served when a join has stalled"),
    bug(JoinWithoutDisk, Strong, 0, "is not served when a join has stalled"),
    bug(IgnoreSuccessor, Eventual, 11, "did not take the place"),
    bug(SucceedLastCopy, Eventual, 11, "a write's only copy"),
    bug(CountFallbackInStrict, Eventual, 2, ""),
    bug(HintBeforeDurable, Eventual, 9, ""),
    bug(HintForgottenWhenSent, Eventual, 22, ""),
    bug(AbsentBeatsHeld, Eventual, 27, ""),
    bug(ChunkBeforeDurable, Eventual, 42, ""),
    bug(HintToExOwner, Eventual, 10, ""),
    bug(AckUnchangedAtOnce, Eventual, 3, ""),
    bug(ForgetTombstones, Eventual, 1, ""),
    bug(ReapWritesOfExcluded, Eventual, 73, ""),
    bug(ReturnUncompared, Eventual, 0, ""),
    bug(TakeFastStamp, Eventual, 6, "ahead of the cluster's time"),
    bug(HintExcluded, Eventual, 0, ""),
    bug(TakeAnyContext, Eventual, 0, ""),
    bug(TrustFailedSync, Eventual, 0, ""),
    bug(KeepStopMark, Eventual, 14, ""),
    bug(DoubtKilledStart, Eventual, 2, "killed while it started"),
    bug(SkipAntiEntropy, Eventual, 0, ""),
    bug(TrustOwnClock, Eventual, 7, ""),
    bug(CumulativeAck, Eventual, 1, ""),
    bug(AckWrittenForSynced, Eventual, 0, ""),
    bug(AwaitSilentOwner, Eventual, 3, ""),
    bug(ConfirmDiffering, Eventual, 11, ""),
    bug(PromiseTwice, Strong, 70, ""),
    bug(AcceptOldTerm, Strong, 11, ""),
    bug(OwnVoteBeforeDurable, Strong, 5, ""),
    bug(ReadWithoutConfirm, Strong, 106, ""),
    bug(TrustOwnRegister, Strong, 9, ""),
    bug(CheckpointUncompared, Strong, 8, ""),
    bug(NoReceipts, Strong, 1, ""),
    bug(FailAfterProposal, Strong, 28, ""),
    bug(WriteFromLease, Leases, 1, "is not linearizable"),
    bug(IgnoreLocks, Transactions, 77, ""),
    bug(MultiReadOnce, Transactions, 11, ""),
    bug(UnlockBeforeAbort, Transactions, 79, ""),
    bug(CommitOverAbort, Transactions, 192, ""),
    bug(LateCommit, Transactions, 2, ""),
    bug(ReapPinned, Transactions, 2, ""),
    bug(BreakPrepared, Transactions, 2, ""),
    bug(ResolveTwice, Transactions, 1, ""),
    bug(LevelByLink, Upgrades, 0, "cannot step back"),
    bug(FinishWithoutMember, Upgrades, 9, "was finished without"),
    bug(LevelWithoutEpoch, Upgrades, 0, "the upgrade was not finished"),
    bug(TableBeforeManifest, Upgrades, 0, "the older release would accept"),
    bug(GuardOnlyChanges, Redis, 3, ""),
    bug(IgnoreAbsence, Late, 0, "fell back"),
    bug(LapseAfterStall, Late, 0, "has let its client go"),
    bug(KeepClientsAfterLapse, Redis, 33, "contradicts Failed"),
    bug(KeepEndedScript, Redis, 0, ""),
    bug(IgnoreGuard, Redis, 0, ""),
    bug(WatchOnlyValues, Redis, 0, ""),
    bug(ListOneCopy, Redis, 4, ""),
    bug(TrustListing, Redis, 1, ""),
    bug(ListThroughLocks, Redis, 2, ""),
    bug(CutMulti, Redis, 0, ""),
    bug(KeepTrialPages, Redis, 2, ""),
    bug(GetStringHead, Redis, 0, "bitmap...was read as"),
    bug(TrustOrphans, Redis, 0, ""),
    bug(WalkOnlyForDead, Redis, 0, ""),
    bug(ShortReceipt, Redis, 1, ""),
    bug(OverlapRuns, Redis, 2, ""),
    bug(SkipReadCheck, Redis, 2, "and then not the earlier link"),
    bug(WriteWhileSealed, Flushes, 7, "for Keys"),
    bug(ConfirmSealEarly, Flushes, 3, "for Keys"),
    bug(FailFlushEarly, Flushes, 1, "for Keys"),
    bug(MoveBehindOrder, Prefixes, 1, "for Keys"),
    bug(EmptiedByPrefix, Prefixes, 1, "for Keys"),
    bug(PopWithoutLoan, Queues, 0, "neither delivered nor queued"),
    bug(ReleaseUndelivered, Queues, 0, "neither delivered nor queued"),
    bug(LetLoanLapse, Queues, 0, "without a failure"),
    bug(OvertakeWaiters, Waiters, 0, ""),
    bug(AwaitSilentWaiter, Waiters, 0, ""),
    bug(WakeOnlyByFrames, Waiters, 0, ""),
    bug(KeepConsumersTurn, Waiters, 0, "the consumers of a group"),
    bug(InvalidateBeforeReply, Caches, 0, "without a fault...and the store"),
    bug(TrackWithoutExpiry, Caches, 0, "without a fault...and the store Nil"),
    bug(TrackPastFlush, Caches, 0, "after a flush...and the store Nil"),
    bug(SkipLostPost, Channels, 7, "has missed"),
    bug(TakePostTwice, Channels, 13, "behind"),
    bug(IgnoreDroppedMessages, Channels, 1, "has missed"),
    bug(TrustLateInterest, Channels, 1, "has missed"),
    bug(NotifyUndecided, Channels, 10, "reported twice"),
    bug(LeaveSlowLeader, Troubles, 0, ""),
    bug(LeadAcrossRift, Troubles, 4, ""),
    bug(BeginTooLate, Troubles, 6, ""),
    bug(FixedBulkTimeout, Troubles, 10, ""),
    bug(SilentRound, Troubles, 11, ""),
    bug(ReapByStamps, Troubles, 14, ""),
    bug(LeaseByWallClock, Troubles, 13, ""),
    bug(TtlFromUnlock, Troubles, 15, ""),
    bug(EvictLocally, Troubles, 16, "a copy has"),
    bug(EvictPinned, Troubles, 16, "a lock was"),
    bug(EvictWithoutTtl, Troubles, 16, "has no TTL"),
    bug(BoundByHandAlone, Troubles, 16, "a copy has"),
    bug(DownByRumour, Large, 1, ""),
    bug(KeepVerdict, Large, 17, ""),
    bug(PresumeWhenCutOff, Large, 2, ""),
    bug(OwnPanel, Large, 3, ""),
    bug(SendUnlinked, Large, 4, ""),
    bug(CloseBusyLink, Large, 4, ""),
    bug(KeepIdleLinks, Large, 0, ""),
    bug(CutOneCopy, Backups, 3, "the bank's total is off"),
    bug(CutWithoutFrames, Backups, 42, "transfers, and must have"),
    bug(NoPreImage, Backups, 0, "do not add up"),
    bug(RemovePinned, Backups, 0, "without a restart"),
    bug(PinForEver, Backups, 1, "nobody reads"),
    bug(DropLocks, Backups, 10, "the bank's total is off"),
    bug(SkipPage, Backups, 8, "do not add up"),
    bug(BackupOneOwner, Backups, 8, "which was deleted"),
    bug(BackupAcrossFence, Backups, 151, "which was deleted"),
    bug(RestoreOldVersions, Backups, 0, "a version has gone back"),
    bug(RestoreOverWrites, Backups, 0, "has replaced a client's write"),
    bug(BundleUnderOtherId, Backups, 0, "after the retry of a bundle"),
    bug(HideGaps, Backups, 0, "does not say so"),
    bug(MergeUnnamed, Watches, 1, "and the store has"),
    bug(PositionBeforeRead, Watches, 7, "and the store has"),
    bug(DropSecondName, Watches, 5, "and the store has"),
    bug(WalkWithoutForgotten, Watches, 6, "and the store has"),
    bug(ResumePastDrop, Watches, 2, "and the store has"),
    bug(ResumePastCrash, Watches, 1, "and the store has"),
    bug(NewNodeFromEnd, Watches, 6, "and the store has"),
    bug(MirrorPastLease, Mirrors, 0, "after the promotion"),
    bug(MirrorEventualPastLease, Mirrors, 3, "after the promotion"),
    bug(MirrorByName, Mirrors, 2, "not from this keyspace"),
    bug(MirrorInDoubt, Mirrors, 5, "lacks write"),
    bug(PromoteWithoutLock, Mirrors, 0, "after the promotion"),
    bug(PatchAnyVersion, Mirrors, 1, "stays different"),
    bug(JournalAcrossTerms, Mirrors, 4, "is torn"),
    bug(ReadBesideFrame, Mirrors, 4, "is torn"),
    bug(StoreBeforeCurrent, Mirrors, 0, "is torn"),
    bug(SweepDrafts, Mirrors, 0, "is torn"),
    bug(SiblingsReplacedFirst, Mirrors, 3, "lacks a sibling"),
    bug(CompleteBeforeStrays, Mirrors, 3, "was not deleted"),
    bug(TrustCopy, Mirrors, 3, "stays different"),
    bug(WriteToCopy, Mirrors, 2, "a client's write to the copy ends with None"),
    bug(MarkAfterPromotion, Mirrors, 2, "a promoted copy refuses a write"),
    bug(RepairInOldWatch, Mirrors, 3, "stays different"),
    bug(MirrorInRing, Mirrors, 0, "back to the source"),
    bug(FollowLostSource, Mirrors, 5, "was evicted...keys of the copy were not kept"),
    bug(DeleteMostOfCopy, Mirrors, 11, "memory was lost...keys of the copy were not kept"),
    bug(SealBeforeReaped, Erasures, 6, "a receipt, although log-"),
    bug(SealBeforeRecords, Erasures, 23, "a receipt, although log-"),
    bug(PurgeAnyOrder, Erasures, 1, "a receipt, although log-"),
    bug(EraseOwnersOnly, Erasures, 0, "a receipt, although "),
    bug(ReceiptNamesKey, Erasures, 0, "the receipt names a key"),
    bug(ReceiptWithoutMember, Erasures, 3, "a receipt although a node is away"),
    bug(TellUnchosen, Managers, 0, ""),
    bug(IgnoreVotes, Managers, 0, ""),
    bug(NewGroupDecides, Managers, 13, ""),
    bug(EmptyDiskVotes, Managers, 22, ""),
    bug(NoNodeRollCall, Managers, 8, ""),
    bug(RetireBeforeHandover, Managers, 1, ""),
    bug(StayWithSilentManager, Managers, 6, ""),
    bug(ConfirmUnstoredList, Users, 8, ""),
    bug(AnswerUnstoredList, Users, 0, ""),
    bug(ChangeListAtOnce, Users, 0, ""),
    bug(NeverFetchList, Users, 0, ""),
    bug(NeverBorrowList, Users, 0, "hears no manager"),
    bug(KeepDoorList, Users, 0, "judges by an old list"),
    bug(UnauditedChange, Users, 0, "0 audited"),
    bug(TrustAnyPassword, Rights, 0, "LogIn(Password(...Done"),
    bug(ServeBeforeLogin, Rights, 0, "with Nothing...Done"),
    bug(SkipNativeRights, Rights, 0, "not in the audit of keys"),
    bug(SkipNativeRights, Rights, 0, "Native: ...Done"),
    bug(SkipHttpRights, Rights, 0, "Http: ...Done"),
    bug(KeepHttpLogin, Rights, 0, "Http: ...Done"),
    bug(OutliveUser, Rights, 0, "with Password(...Done"),
    bug(OutliveToken, Rights, 1, "with Token(...Done"),
    bug(KeepRedisCallers, Rights, 0, "Redis: ...Done"),
    bug(KeepEndedSession, Rights, 0, "still open"),
    bug(UnauditedLogin, Rights, 0, "not in the audit of refusals"),
    bug(TornTailServed, Crashes, 0, ""),
    bug(SkipDirectorySync, Crashes, 0, ""),
    bug(SkipSealSync, Crashes, 0, ""),
    bug(KeepUnsyncedSegment, Crashes, 0, ""),
    bug(ManifestBeforeSync, Crashes, 0, ""),
    bug(UnnamedSegment, Crashes, 0, ""),
    bug(MoveBeforeWritten, Crashes, 27, ""),
    bug(ReplayStaged, Crashes, 0, ""),
    bug(CommitAcrossSegments, Crashes, 0, ""),
    bug(CommitAcrossDrop, Crashes, 0, ""),
    bug(CommitSkipped, Crashes, 1, ""),
    bug(DropStatements, Crashes, 0, ""),
    bug(IgnoreWatermark, FlippedBits, 0, ""),
    bug(TrustIndexFile, FlippedBits, 1, ""),
    bug(AdmitAll, Overload, 1, "collapses"),
];
