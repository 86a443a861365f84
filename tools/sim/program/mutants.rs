//! `gtstore-sim --mutants`: the bugs that can be planted, and with `--seeds` the first seed that catches each.

use super::sweep::over_seeds;
use super::{Asked, planted};
use gtstore_protocol::mutant::Mutant;
use gtstore_sim::overload::overload;
use gtstore_sim::{
    CrashSettings, Settings, crash_sweep, flip_sweep, run, run_backups, run_channels, run_erasure, run_large,
    run_managers, run_redis, run_rights, run_trouble, run_users, run_waiters, run_watches,
};

/// The test that should catch a planted bug: its name, and whether a seed of it does.
struct Hunt(&'static str, Option<fn(&Asked, u64) -> bool>);

fn cluster(asked: &Asked, seed: u64, strong: bool, transactions: bool) -> bool {
    let (strong, transactions) = (asked.strong.or(Some(strong)), asked.transactions.or(Some(transactions)));
    !run(Settings { strong, transactions, ..asked.settings(seed, false) }).broken.is_empty()
}

fn engine(asked: &Asked, seed: u64, turns: u32) -> CrashSettings {
    CrashSettings { seed, turns, points_max: 400, planted: asked.planted }
}

impl Hunt {
    const CLUSTER: Self = Self("cluster", Some(|asked, seed| cluster(asked, seed, false, false)));
    const STRONG: Self = Self("strong keys", Some(|asked, seed| cluster(asked, seed, true, false)));
    const TRANSACTIONS: Self = Self("transactions", Some(|asked, seed| cluster(asked, seed, true, true)));
    const COPIES: Self =
        Self("copies", Some(|asked, seed| cluster(asked, gtstore_sim::RESIZING_SEEDS + seed, true, false)));
    const REDIS: Self =
        Self("redis", Some(|asked, seed| !run_redis(seed, asked.ops, asked.planted).broken.is_empty()));
    const TROUBLES: Self = Self("troubles", Some(|asked, seed| run_trouble(seed, asked.planted).is_err()));
    const ERASURE: Self = Self("erasure", Some(|asked, seed| run_erasure(seed, asked.planted).is_err()));
    const UPGRADES: Self = Self(
        "upgrades",
        Some(|asked, seed| {
            !run(Settings { upgrades: true, ..asked.settings(seed, false) }).broken.is_empty()
        }),
    );
    const BACKUPS: Self = Self("backups", Some(|asked, seed| run_backups(seed, asked.planted).is_err()));
    const WATCHES: Self = Self("watches", Some(|asked, seed| run_watches(seed, asked.planted).is_err()));
    const CHANNELS: Self = Self("channels", Some(|asked, seed| run_channels(seed, asked.planted).is_err()));
    const WAITERS: Self = Self("waiters", Some(|asked, seed| run_waiters(seed, asked.planted).is_err()));
    const LARGE: Self = Self("large", Some(|asked, seed| run_large(seed, asked.planted).is_err()));
    const MANAGERS: Self = Self("managers", Some(|asked, seed| run_managers(seed, asked.planted).is_err()));
    const USERS: Self = Self("users", Some(|asked, seed| run_users(seed, asked.planted).is_err()));
    const RIGHTS: Self = Self("rights", Some(|asked, seed| run_rights(seed, asked.planted).is_err()));
    const CRASHES: Self =
        Self("crashes", Some(|asked, seed| crash_sweep(engine(asked, seed, 400)).broken.is_some()));
    const FLIPPED_BITS: Self =
        Self("flipped bits", Some(|asked, seed| flip_sweep(engine(asked, seed, 60)).broken.is_some()));
    const OVERLOAD: Self = Self(
        "overload",
        Some(|asked, seed| overload(seed, asked.planted).is_ok_and(|(peak, over)| !over.holds(peak))),
    );
    /// A scenario in the tests of its crate, which `cargo test` runs. Seeds seldom meet the bug.
    const SCENARIO: Self = Self("scenario", None);
    /// No test: the bug only wastes disk space.
    const NONE: Self = Self("harmless", None);

    fn of(mutant: Mutant) -> Self {
        match mutant {
            Mutant::TornTailServed
            | Mutant::SkipDirectorySync
            | Mutant::SkipSealSync
            | Mutant::KeepUnsyncedSegment
            | Mutant::ManifestBeforeSync
            | Mutant::UnnamedSegment
            | Mutant::MoveBeforeWritten
            | Mutant::DropStatements => Hunt::CRASHES,
            Mutant::TrustIndexFile | Mutant::IgnoreWatermark => Hunt::FLIPPED_BITS,
            Mutant::PromiseTwice
            | Mutant::AcceptOldTerm
            | Mutant::OwnVoteBeforeDurable
            | Mutant::ReadWithoutConfirm
            | Mutant::ReadWithoutWriteBack
            | Mutant::TrustOwnRegister
            | Mutant::CheckpointUncompared
            | Mutant::CheckpointUnequal
            | Mutant::MergeBelowFloor
            | Mutant::NoReceipts
            | Mutant::NoReapedHorizon
            | Mutant::FailAfterProposal
            | Mutant::ExpireByOwnClock
            | Mutant::MissingBeforeAccepted => Hunt::STRONG,
            Mutant::IgnoreLocks
            | Mutant::CountOnAfterLoss
            | Mutant::MultiReadOnce
            | Mutant::UnlockBeforeAbort
            | Mutant::CommitOverAbort
            | Mutant::DecideTwice
            | Mutant::LockAgain
            | Mutant::RejectWithoutVerdict
            | Mutant::ReapPinned
            | Mutant::LateCommit
            | Mutant::CloseTooEarly
            | Mutant::BreakPrepared
            | Mutant::ResolveTwice => Hunt::TRANSACTIONS,
            Mutant::VoteBeforeDurable
            | Mutant::VoteBeforeRollCall
            | Mutant::RollCallWithoutVote
            | Mutant::OwnVoteLast
            | Mutant::MemberVotes
            | Mutant::ConfirmAcrossTerms
            | Mutant::ConfirmInFlight
            | Mutant::MergeAtHold
            | Mutant::ReleaseUnmerged
            | Mutant::OwnFrames
            | Mutant::MergeUnchosen
            | Mutant::AdoptOvertaken
            | Mutant::AdoptChosen
            | Mutant::FrameWithoutReads
            | Mutant::CheckpointOverFrame
            | Mutant::ArriveByFirstCheckpoint
            | Mutant::VoteWithoutFrames
            | Mutant::ListWithoutFrames
            | Mutant::EraseWithoutFrames
            | Mutant::CutAfterHandover
            | Mutant::KeepTermInDoubt
            | Mutant::KeepTermOverEpochs
            | Mutant::CheckpointAfterMerge
            | Mutant::TellWithoutFloor
            | Mutant::NoReceiptWhenUnmet
            | Mutant::NoHorizon
            | Mutant::ReceiptBelowStamp
            | Mutant::LearnerVotes
            | Mutant::AdmitByMajority
            | Mutant::MoveWithoutCheckpoint
            | Mutant::AbsentIsOld
            | Mutant::TrustEarlierInquiry
            | Mutant::AbortUnstamped
            | Mutant::AbortWhenOver
            | Mutant::ReapAfterRestart
            | Mutant::ReapBehindEarlierFence
            | Mutant::ReturnWithoutOwn
            | Mutant::ReadAcrossFence
            | Mutant::DropUndrained
            | Mutant::TrustStoredNames
            | Mutant::TrustTombstones
            | Mutant::ListAcrossTerms
            | Mutant::ListBeforeDurable
            | Mutant::CoverRefusal
            | Mutant::RetryAcrossRename
            | Mutant::CatchUpUnderOldTable
            | Mutant::VoteAfterFlush
            | Mutant::EvictBlindly
            | Mutant::KeepQuorumOverResize
            | Mutant::NewQuorumAlone
            | Mutant::FenceBeforeSync
            | Mutant::WalkPastFrame
            | Mutant::YieldAnyLock => Hunt::SCENARIO,
            Mutant::IgnoreGuard
            | Mutant::WatchOnlyValues
            | Mutant::ListOneCopy
            | Mutant::TrustListing
            | Mutant::CutMulti
            | Mutant::KeepTrialPages
            | Mutant::TrustOrphans
            | Mutant::WalkOnlyForDead
            | Mutant::RunPastUnusableKey
            | Mutant::ShortReceipt
            | Mutant::OverlapRuns
            | Mutant::ListThroughLocks => Hunt::REDIS,
            Mutant::OvertakeWaiters | Mutant::AwaitSilentWaiter | Mutant::WakeOnlyByFrames => Hunt::WAITERS,
            Mutant::DownByRumour
            | Mutant::KeepVerdict
            | Mutant::PresumeWhenCutOff
            | Mutant::OwnPanel
            | Mutant::SendUnlinked
            | Mutant::CloseBusyLink
            | Mutant::KeepIdleLinks => Hunt::LARGE,
            Mutant::LeaveSlowLeader
            | Mutant::LeadAcrossRift
            | Mutant::BeginTooLate
            | Mutant::FixedBulkTimeout
            | Mutant::SilentRound
            | Mutant::ReapByStamps
            | Mutant::LeaseByWallClock
            | Mutant::EvictLocally
            | Mutant::EvictPinned
            | Mutant::BoundByHandAlone
            | Mutant::TtlFromUnlock => Hunt::TROUBLES,
            Mutant::SealBeforeReaped
            | Mutant::SealBeforeRecords
            | Mutant::PurgeAnyOrder
            | Mutant::EraseOwnersOnly
            | Mutant::ReceiptNamesKey
            | Mutant::ReceiptWithoutMember => Hunt::ERASURE,
            Mutant::LevelByLink
            | Mutant::FinishWithoutMember
            | Mutant::LevelWithoutEpoch
            | Mutant::TableBeforeManifest => Hunt::UPGRADES,
            Mutant::TrustHold
            | Mutant::CutOneCopy
            | Mutant::CutWithoutFrames
            | Mutant::NoPreImage
            | Mutant::RemovePinned
            | Mutant::PinForEver
            | Mutant::DropLocks
            | Mutant::SkipPage
            | Mutant::BackupOneOwner
            | Mutant::BackupAcrossFence
            | Mutant::RestoreOldVersions => Hunt::BACKUPS,
            Mutant::MergeUnnamed
            | Mutant::PositionBeforeRead
            | Mutant::DropSecondName
            | Mutant::WalkWithoutForgotten
            | Mutant::ResumePastForgotten
            | Mutant::ResumePastDrop
            | Mutant::ResumePastCrash
            | Mutant::ResumePastRemoval
            | Mutant::NewNodeFromEnd => Hunt::WATCHES,
            Mutant::SkipLostPost
            | Mutant::TakePostTwice
            | Mutant::IgnoreDroppedMessages
            | Mutant::NotifyUndecided
            | Mutant::TrustLateInterest => Hunt::CHANNELS,
            Mutant::AnswerUnstoredList
            | Mutant::ConfirmUnstoredList
            | Mutant::ChangeListAtOnce
            | Mutant::NeverFetchList
            | Mutant::KeepDoorList
            | Mutant::UnauditedChange => Hunt::USERS,
            Mutant::TellUnchosen
            | Mutant::IgnoreVotes
            | Mutant::NewGroupDecides
            | Mutant::EmptyDiskVotes
            | Mutant::NoNodeRollCall
            | Mutant::RetireBeforeHandover
            | Mutant::StayWithSilentManager => Hunt::MANAGERS,
            Mutant::TrustAnyPassword
            | Mutant::ServeBeforeLogin
            | Mutant::SkipNativeRights
            | Mutant::SkipHttpRights
            | Mutant::KeepHttpLogin
            | Mutant::OutliveUser
            | Mutant::OutliveToken
            | Mutant::KeepRedisCallers
            | Mutant::KeepEndedSession
            | Mutant::UnauditedLogin => Hunt::RIGHTS,
            Mutant::OldQuorumAlone | Mutant::ShrinkWithoutMerge | Mutant::ResizeWithoutOwner => Hunt::COPIES,
            Mutant::AdmitAll => Hunt::OVERLOAD,
            Mutant::KeepLeftovers => Hunt::NONE,
            _ => Hunt::CLUSTER,
        }
    }
}

/// Plants each bug, or the selected one, and runs seeds until one catches it. Returns whether none has escaped.
pub(crate) fn hunt(mut asked: Asked) -> Result<bool, String> {
    let only = asked.mutant.take();
    // Suppress progress lines, since each bug gets a line here.
    (asked.verbose, asked.keep_going) = (true, false);
    let mut escaped = 0;
    println!("{:<28} {:<12} {:>10} {:>8}", "planted bug", "hunted by", "first seed", "seconds");
    for &(name, mutant) in Mutant::ALL.iter().filter(|(name, _)| only.as_deref().is_none_or(|it| it == *name))
    {
        let Hunt(hunt, catches) = Hunt::of(mutant);
        asked.planted = planted(Some(name.to_owned()))?;
        let Some(catches) = catches else {
            println!("{name:<28} {hunt:<12} {:>10} {:>8}", "-", "-");
            continue;
        };
        let swept = over_seeds(&asked, |seed| catches(&asked, seed), |&is_caught| is_caught);
        let first = swept.reports.iter().find_map(|(seed, is_caught)| is_caught.then_some(seed));
        escaped += usize::from(first.is_none());
        let first = first.map_or("ESCAPED".to_owned(), u64::to_string);
        println!("{name:<28} {hunt:<12} {first:>10} {:>8.1}", swept.seconds);
    }
    Ok(escaped == 0)
}
