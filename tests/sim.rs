//! The simulator's sweep: every seed keeps every promise, a seed is one run, and every planted
//! bug is caught. A failing seed prints the line that replays it.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test says what failed by panicking")]

use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_sim::overload::{Yield, overload};
use gtstore_sim::scale::measure;
use gtstore_sim::{
    LARGE_COUNT, LeftOut, Report, Settings, StrongReport, TROUBLE_COUNT, TransactionReport, run, run_backups,
    run_channels, run_erasure, run_large, run_managers, run_redis, run_rights, run_trouble, run_users,
    run_waiters, run_watches,
};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// Seeds that every change must pass.
const SEEDS: u64 = 300;
/// Calls that clients make in each.
const OPS: usize = 1000;

/// The same for Redis commands.
const REDIS_SEEDS: u64 = 30;
const REDIS_OPS: usize = 400;

/// Seeds of users with changing rights that every change must pass.
const RIGHTS_SEEDS: u64 = 8;

/// Seeds of each trouble that every change must pass.
const TROUBLE_ROUNDS: u64 = 4;

/// Seeds of backups that every change must pass.
const BACKUP_SEEDS: u64 = 24;
/// Likewise for pub/sub.
const CHANNEL_SEEDS: u64 = 4;
/// Likewise for watches.
const WATCH_SEEDS: u64 = 6;
const UPGRADE_SEEDS: u64 = 10;
/// Likewise for blocked Redis clients.
const WAITER_SEEDS: u64 = 6;
/// Seeds of erasures that every change must pass.
const ERASURE_SEEDS: u64 = 24;

/// Seeds with changes of users that every change must pass.
const USER_SEEDS: u64 = 24;

/// Seeds in which a planted bug must be caught. Most are within ten; those that need a rare
/// meeting of faults take over a thousand.
const MUTANT_SEEDS: u64 = 2000;

/// Seeds that once failed, each for a reason worth remembering.
const REGRESSIONS: &[(u64, &str)] = &[
    (751, "a first attempt slept in a stopped process, and was then written above what had come between"),
    (2801, "a refusal of a second attempt was told as `failed` although the first had been applied"),
    (2897, "as 751, by way of a delete"),
    (1042, "a sector on its way to a node that had been silent was never gone on with"),
    (28, "the last sealed segment was taken for the open one, left out of the manifest, and removed"),
    (
        2232,
        "the scrub took a tombstone beside rot for a value that cannot be read, and it was given to nobody",
    ),
    (4054, "a former owner kept a note of a debt for good whose copy had rotted"),
    (7693, "as 4054"),
    (1340, "a node that stood in for an owner became one itself, with both copies on one disk"),
    (2254, "as 1340"),
    (755, "a node that left handed what it kept to one that kept the same for another owner"),
    (
        1746,
        "of three nodes one was given up, and a sector on its way waited for a fourth to keep what was owed",
    ),
    (6442, "what was kept for a former owner had no keeper, and held up a sector on its way to who kept it"),
    (
        3184,
        "a node that had lost what was in memory gave its copy to a new owner, which vouched for what was missing",
    ),
    (7169, "an operator never called off a leave that had left too few nodes to replace a dead one"),
    (1995, "a retry was confirmed from an object that no longer had the write"),
    (1638, "a restored node kept stale writes, because its record of whom it had met was restored too"),
    (3026, "a clone introduced itself to the peers, which then refused the original"),
    (6010, "a restored node dropped a write that it had acknowledged after the restore"),
    (6178, "a put dropped siblings that had expired by one wrong clock"),
    (3423, "a restored node sent replaced siblings to a fallback"),
    (7629, "one wrong clock emptied the only copy of a value"),
    (8311, "two restarts made the cluster forget a restore"),
    (3569, "a node got its place back from a clone, and its peers went on refusing it"),
    (8566, "two returning owners and a damaged third waited for each other"),
    (3081, "a client knew of one node only, and stayed with it while it was cut off"),
    (
        2792,
        "two nodes waited equally long before they led a round of reaping, and spoiled each other's for ever",
    ),
    (5556, "a key that only a clock ten hours ahead found due lifted the stamps of all new keys"),
    (4000, "as 5556, by a tombstone, whose stamp the other owners do not judge"),
    (
        7035,
        "an empty shard came back to a former learner, whose admission waited for an owner that waited for it",
    ),
    (53289, "the simulator damaged two members: a node's clone, and the node under a new identity"),
    (76413, "a restored node kept deleted keys, because its peer had inherited a doubt about other shards"),
    (97257, "as 76413, by a doubt that the peer had inherited from that node, after both had restarted"),
    (
        98290,
        "a returning node's new fence was durable before the removal of its hints, which it then delivered",
    ),
];

/// The same for runs with a strong keyspace.
const STRONG_REGRESSIONS: &[(u64, &str)] = &[
    (4180, "a restored node gave a reaped value to an owner that its restored table did not name"),
    (1828, "clones of a key's only owner served it side by side"),
    (3936, "an operator never admitted the waiting nodes that could replace a dead one"),
    (7575, "a restored node was a key's only owner by its restored table, and served it"),
    (
        1419,
        "a leader whose clock had just jumped took a stamp that was 12 hours ahead, so a key was not reaped",
    ),
    (72456, "a key's only owner was restored during a move, and it and the new owner waited for each other"),
    (125_136, "a peer voted for a replaced process on its old link, although it had met the clone"),
];

/// The same for runs with transactions.
const TRANSACTION_REGRESSIONS: &[(u64, &str)] = &[
    (77, "an abort gave a record the stamp of a client whose clock was an hour ahead, so it was not reaped"),
    (85, "as 77"),
    (5602, "a restored node never caught up, because it refused registers from a peer with an older fence"),
    (9594, "a restored node answered a read from its old copy and a fallback"),
    (366, "a walk that was planned while all clocks were ahead never came, so a record stayed pinned"),
    (1486, "a refusal of a whole transaction came twice, and was taken for that of an earlier send too"),
    (2024, "a refusal of a forwarded write came twice, and was taken for that of the next send"),
    (24, "a key's only owner was restored, and a former owner's floor outranked its next write in a move"),
    (617, "the simulator killed the node with the last sound copy of a value that had rotted unnoticed"),
    (34690, "the check called copies unequal that had all been emptied before their clocks stepped back"),
    (51537, "a move was applied together with an eviction, and its sector kept the evicted owner for good"),
    (55284, "the check ended a lapse while a node and its clone ran on the two sides of a partition"),
    (90399, "a cancel called off the only join by which an evicted node could be rebuilt"),
    (112_305, "the simulator expected reaping in a sector that its operator had begun to move"),
];

/// Whether runs have a strong keyspace, and whether they have transactions. `None` leaves it to their seeds.
type Kind = (Option<bool>, Option<bool>);
const DRAWN: Kind = (None, None);
const EVENTUAL: Kind = (Some(false), Some(false));
const STRONG: Kind = (Some(true), Some(false));
const TRANSACTIONS: Kind = (Some(true), Some(true));

fn one(seed: u64, kind: Kind, planted: Planted) -> Report {
    run(settings(seed, kind, planted))
}

/// What a run with an upgrade has broken.
fn broken_in_upgrade(seed: u64, planted: Planted) -> String {
    run(Settings { upgrades: true, ..settings(seed, DRAWN, planted) }).broken.join("\n")
}

fn settings(seed: u64, (strong, transactions): Kind, planted: Planted) -> Settings {
    Settings {
        seed,
        ops: OPS,
        strong,
        transactions,
        planted,
        left_out: LeftOut::default(),
        nodes: None,
        upgrades: false,
        journal: false,
    }
}

/// Runs seeds on all cores until one of them is broken; gives the broken one of the lowest seed.
fn first_broken(seeds: impl Iterator<Item = u64>, kind: Kind, planted: Planted) -> Option<Report> {
    let seeds: Vec<u64> = seeds.collect();
    let next = AtomicU64::new(0);
    let broken: Mutex<Vec<Report>> = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while broken.lock().unwrap().is_empty() {
                    let at = usize::try_from(next.fetch_add(1, Ordering::Relaxed)).unwrap();
                    let Some(&seed) = seeds.get(at) else { return };
                    let report = one(seed, kind, planted);
                    if !report.broken.is_empty() {
                        broken.lock().unwrap().push(report);
                    }
                }
            });
        }
    });
    broken.into_inner().unwrap().into_iter().min_by_key(|report| report.seed)
}

fn insist(broken: Option<Report>) {
    if let Some(report) = broken {
        panic!(
            "seed {} is broken:\n  {}\nreplay: \
             cargo run --release --features tools --bin gtstore-sim -- --seed {} --ops {OPS} {}",
            report.seed,
            report.broken.join("\n  "),
            report.seed,
            match (&report.strong, &report.transactions) {
                (None, _) => "--eventual",
                (Some(_), None) => "--strong --no-transactions",
                (Some(_), Some(_)) => "--transactions",
            },
        );
    }
}

#[test]
fn every_seed_keeps_every_promise() {
    insist(first_broken(0..SEEDS, DRAWN, Planted::NONE));
}

#[test]
fn seeds_that_once_failed_stay_mended() {
    insist(first_broken(REGRESSIONS.iter().map(|entry| entry.0), EVENTUAL, Planted::NONE));
    insist(first_broken(STRONG_REGRESSIONS.iter().map(|entry| entry.0), STRONG, Planted::NONE));
    insist(first_broken(TRANSACTION_REGRESSIONS.iter().map(|entry| entry.0), TRANSACTIONS, Planted::NONE));
}

#[test]
fn the_same_seed_is_the_same_run() {
    for (seed, kind) in [(1, EVENTUAL), (2, EVENTUAL), (3, STRONG), (4, STRONG), (5, TRANSACTIONS)] {
        let (first, second) = (one(seed, kind, Planted::NONE), one(seed, kind, Planted::NONE));
        assert_eq!(first.trace_hash, second.trace_hash, "seed {seed}");
        assert_eq!(first.events, second.events, "seed {seed}");
    }
    assert_ne!(one(1, DRAWN, Planted::NONE).trace_hash, one(2, DRAWN, Planted::NONE).trace_hash);
}

#[test]
fn thirty_nodes_settle_after_every_change_and_are_told_of_what_changed_alone() {
    const SECTORS: u16 = 1024;
    let cost = measure(1, 30, SECTORS, Planted::NONE).unwrap();
    assert!(cost.is_within_bounds(), "{cost:?}");
    let stages = cost.stages;
    assert_eq!(stages.len(), 4);
    assert_eq!((stages[0].epochs, stages[0].table_bytes), (0, 0), "nothing is told of a table at rest");
    for stage in &stages[1..] {
        // Of each epoch; a whole table has some 24 bytes for a sector.
        let told = stage.manager_bytes / (stage.nodes * stage.epochs);
        assert!(told < u64::from(SECTORS) * 24 / 4, "{told} bytes for each node and epoch: {stage:?}");
    }
}

#[test]
fn distant_peers_are_reached_and_their_deaths_are_known() {
    for seed in 0..LARGE_COUNT {
        assert_eq!(run_large(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --large --seed {seed}");
    }
}

#[test]
fn bugs_of_large_clusters_are_caught() {
    let bugs = [
        (Mutant::KeepVerdict, 0),
        (Mutant::KeepIdleLinks, 0),
        (Mutant::DownByRumour, 1),
        (Mutant::PresumeWhenCutOff, 2),
        (Mutant::OwnPanel, 3),
        (Mutant::SendUnlinked, 4),
        (Mutant::CloseBusyLink, 4),
    ];
    for (mutant, trouble) in bugs {
        let catches = |round| run_large(round * LARGE_COUNT + trouble, Planted::one(mutant)).is_err();
        assert!((0..4).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn a_cluster_that_is_asked_for_three_times_its_peak_does_most_of_that_in_time() {
    // One run's goodput varies between two thirds of the peak and nearly all of it.
    let runs: Vec<(Yield, Yield)> = (1..=7).map(|seed| overload(seed, Planted::NONE).unwrap()).collect();
    let mean = |load: fn(&(Yield, Yield)) -> Yield| {
        let mean = |of: fn(Yield) -> u64| runs.iter().map(load).map(of).sum::<u64>() / runs.len() as u64;
        Yield { asked: mean(|it| it.asked), done: mean(|it| it.done), median_ms: mean(|it| it.median_ms) }
    };
    let (peak, over) = (mean(|run| run.0), mean(|run| run.1));
    let (_, unchecked) = overload(1, Planted::one(Mutant::AdmitAll)).unwrap();
    let told = format!("{peak:?}, {over:?}; without admission {unchecked:?}");
    assert!(peak.done > 100 && over.asked > 5 * peak.done / 2, "{told}");
    assert!(over.holds(peak) && over.median_ms < 1000, "{told}");
    assert!(!unchecked.holds(peak), "{told}");
}

#[test]
fn runs_are_stormy_and_mostly_answered() {
    let reports: Vec<Report> = (0..20).map(|seed| one(seed, EVENTUAL, Planted::NONE)).collect();
    let calls: usize = reports.iter().map(|report| report.ops).sum();
    let stored: usize = reports.iter().map(|report| report.outcomes.0).sum();
    let read: usize = reports.iter().map(|report| report.outcomes.1).sum();
    assert!(calls >= 20 * OPS * 9 / 10, "{calls} calls");
    assert!(stored + read > calls / 2, "{stored} stored and {read} read of {calls}");
    let kinds: std::collections::BTreeSet<_> =
        reports.iter().flat_map(|report| report.faults.keys()).collect();
    assert!(kinds.len() >= 6, "only {kinds:?} happened");
}

#[test]
fn many_seeds_have_a_strong_keyspace_that_mostly_answers_and_is_seldom_excused() {
    let reports: Vec<StrongReport> =
        (0..30).filter_map(|seed| one(seed, DRAWN, Planted::NONE).strong).collect();
    let sum = |of: fn(&StrongReport) -> usize| reports.iter().map(of).sum::<usize>();
    assert!(reports.len() >= 5, "{reports:?}");
    assert!(
        sum(|report| report.outcomes.answered) > sum(|report| report.outcomes.calls()) / 2,
        "{reports:?}"
    );
    assert!(sum(|report| report.excused.len()) < sum(|report| report.keys) / 4, "{reports:?}");
}

#[test]
fn transactions_mostly_answer_and_are_seldom_excused() {
    let reports: Vec<TransactionReport> =
        (0..12).filter_map(|seed| one(seed, TRANSACTIONS, Planted::NONE).transactions).collect();
    let sum = |of: fn(&TransactionReport) -> usize| reports.iter().map(of).sum::<usize>();
    assert!(
        sum(|report| report.outcomes.answered) > sum(|report| report.outcomes.calls()) / 2,
        "{reports:?}"
    );
    assert!(sum(|report| report.committed) > sum(|report| report.outcomes.calls()) / 10, "{reports:?}");
    assert!(sum(|report| report.prepared) > 0 && sum(|report| report.blocked) > 0, "{reports:?}");
    assert!(sum(|report| usize::from(!report.excused.is_empty())) <= reports.len() / 4, "{reports:?}");
}

#[test]
fn redis_commands_keep_their_promises_and_are_mostly_answered() {
    let (mut answered, mut others) = (0, 0);
    for seed in 0..REDIS_SEEDS {
        let report = run_redis(seed, REDIS_OPS, Planted::NONE);
        assert_eq!(report.broken, [""; 0], "replay: gtstore-sim --redis --seed {seed} --ops {REDIS_OPS}");
        (answered, others) =
            (answered + report.outcomes.answered, others + report.outcomes.failed + report.outcomes.unknown);
    }
    assert!(answered > others && others > 0, "{answered} answered, {others} not");
}

#[test]
fn bugs_under_redis_commands_are_caught() {
    use Mutant::{
        CutMulti, IgnoreGuard, KeepTrialPages, ListOneCopy, ListThroughLocks, NoReceipts, OverlapRuns,
        RunPastUnusableKey, ShortReceipt, TrustListing, TrustOrphans, WalkOnlyForDead, WatchOnlyValues,
    };
    for mutant in [
        IgnoreGuard,
        WatchOnlyValues,
        ListOneCopy,
        TrustListing,
        ListThroughLocks,
        NoReceipts,
        CutMulti,
        Mutant::GuardOnlyChanges,
        Mutant::KeepEndedScript,
        KeepTrialPages,
        TrustOrphans,
        WalkOnlyForDead,
        RunPastUnusableKey,
        ShortReceipt,
        OverlapRuns,
    ] {
        let catches = |seed| !run_redis(seed, REDIS_OPS, Planted::one(mutant)).broken.is_empty();
        // Few seeds keep a key locked until a run stops at it.
        let first = if mutant == RunPastUnusableKey { 138 } else { 0 };
        assert!((first..first + 4 * REDIS_SEEDS).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn every_port_serves_each_user_just_what_its_rights_allow() {
    for seed in 0..RIGHTS_SEEDS {
        assert_eq!(run_rights(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --rights --seed {seed}");
    }
}

#[test]
fn a_session_that_stays_open_and_a_gap_in_the_audit_are_caught() {
    for (mutant, sign) in [
        (Mutant::KeepEndedSession, "still open"),
        (Mutant::UnauditedLogin, "not in the audit of refusals"),
        (Mutant::SkipNativeRights, "not in the audit of keys"),
    ] {
        let catches =
            |seed| run_rights(seed, Planted::one(mutant)).is_err_and(|broken| broken.contains(sign));
        assert!((0..RIGHTS_SEEDS).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn bugs_in_the_guard_of_rights_are_caught() {
    let bugs = [
        (Mutant::TrustAnyPassword, "LogIn(Password("),
        (Mutant::ServeBeforeLogin, "with Nothing"),
        (Mutant::SkipNativeRights, "Native: "),
        (Mutant::SkipHttpRights, "Http: "),
        (Mutant::KeepHttpLogin, "Http: "),
        (Mutant::OutliveUser, "with Password("),
        (Mutant::OutliveToken, "with Token("),
        (Mutant::KeepRedisCallers, "Redis: "),
    ];
    for (mutant, sign) in bugs {
        let is_let_in =
            |text: &str| text.contains(sign) && (text.ends_with("Done") || text.ends_with("Missing"));
        let catches =
            |seed| run_rights(seed, Planted::one(mutant)).is_err_and(|broken| broken.lines().any(is_let_in));
        assert!((0..RIGHTS_SEEDS).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn requests_succeed_through_every_trouble_or_soon_after() {
    for seed in 0..TROUBLE_ROUNDS * TROUBLE_COUNT {
        assert_eq!(run_trouble(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --troubles --seed {seed}");
    }
}

#[test]
fn bugs_under_troubles_are_caught() {
    use Mutant::*;
    let bugs = [
        LeaveSlowLeader,
        LeadAcrossRift,
        BeginTooLate,
        FixedBulkTimeout,
        SilentRound,
        ReapByStamps,
        LeaseByWallClock,
        TtlFromUnlock,
    ];
    for mutant in bugs {
        let catches = |seed| run_trouble(seed, Planted::one(mutant)).is_err();
        assert!(
            (0..TROUBLE_ROUNDS * TROUBLE_COUNT).any(catches),
            "{mutant:?} was planted and nothing noticed"
        );
    }
}

#[test]
fn bugs_of_bounded_keyspaces_are_caught() {
    use Mutant::*;
    let bugs = [(EvictLocally, "a copy has"), (EvictPinned, "a lock was"), (BoundByHandAlone, "a copy has")];
    for (mutant, sign) in bugs {
        let mut seeds = (0..TROUBLE_ROUNDS).map(|round| round * TROUBLE_COUNT + 16);
        let catches = |seed| run_trouble(seed, Planted::one(mutant)).is_err_and(|text| text.contains(sign));
        assert!(seeds.any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn every_backup_is_of_one_instant_and_is_restored() {
    for seed in 0..BACKUP_SEEDS {
        assert_eq!(run_backups(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --backups --seed {seed}");
    }
}

/// `gtstore-sim --mutants --mutant NAME --seeds 0..500` finds the seeds anew.
#[test]
fn bugs_in_backups_are_caught() {
    let bugs = [
        (Mutant::TrustHold, 70, "their list is"),
        (Mutant::CutOneCopy, 0, "the bank's total is off"),
        (Mutant::CutWithoutFrames, 0, "transfers, and must have"),
        (Mutant::NoPreImage, 0, "do not add up"),
        (Mutant::RemovePinned, 0, "without a restart"),
        (Mutant::PinForEver, 1, "nobody reads"),
        (Mutant::DropLocks, 6, "the bank's total is off"),
        (Mutant::SkipPage, 3, "do not add up"),
        (Mutant::BackupOneOwner, 7, "which was deleted"),
        (Mutant::BackupAcrossFence, 52, "which was deleted"),
        (Mutant::RestoreOldVersions, 0, "a version has gone back"),
    ];
    for (mutant, seed, sign) in bugs {
        let result = run_backups(seed, Planted::one(mutant));
        assert!(result.as_ref().is_err_and(|broken| broken.contains(sign)), "{mutant:?}: {result:?}");
    }
}

#[test]
fn a_subscriber_gets_all_messages_in_order_or_is_closed() {
    for seed in 0..CHANNEL_SEEDS {
        assert_eq!(run_channels(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --channels --seed {seed}");
    }
}

#[test]
fn bugs_in_pubsub_are_caught() {
    for (mutant, sign) in [
        (Mutant::SkipLostPost, "has missed"),
        (Mutant::TakePostTwice, "behind"),
        (Mutant::IgnoreDroppedMessages, "has missed"),
        (Mutant::TrustLateInterest, "has missed"),
        (Mutant::NotifyUndecided, "reported twice"),
    ] {
        let catches =
            |seed| run_channels(seed, Planted::one(mutant)).is_err_and(|broken| broken.contains(sign));
        assert!((0..8 * CHANNEL_SEEDS).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn every_watcher_ends_with_what_the_store_has() {
    // In the last two, a key is put and deleted again behind a watcher's position.
    for seed in (0..WATCH_SEEDS).chain([176, 198]) {
        assert_eq!(run_watches(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --watches --seed {seed}");
    }
}

#[test]
fn every_promise_is_kept_while_the_number_of_copies_changes() {
    let seeds = |count| (0..count).map(|seed| gtstore_sim::RESIZING_SEEDS + seed);
    insist(first_broken(seeds(10), TRANSACTIONS, Planted::NONE));
    for seed in seeds(2) {
        assert_eq!(run_redis(seed, REDIS_OPS, Planted::NONE).broken, [""; 0], "--redis --seed {seed}");
        assert_eq!(run_backups(seed, Planted::NONE), Ok(()), "--backups --seed {seed}");
        assert_eq!(run_watches(seed, Planted::NONE), Ok(()), "--watches --seed {seed}");
        assert_eq!(run_erasure(seed, Planted::NONE), Ok(()), "--erase --seed {seed}");
    }
}

#[test]
fn blocked_clients_are_served_soon_and_in_order() {
    for seed in 0..WAITER_SEEDS {
        assert_eq!(run_waiters(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --waiters --seed {seed}");
    }
}

#[test]
fn bugs_in_the_waking_of_blocked_clients_are_caught() {
    for mutant in [Mutant::OvertakeWaiters, Mutant::AwaitSilentWaiter, Mutant::WakeOnlyByFrames] {
        let catches = |seed| run_waiters(seed, Planted::one(mutant)).is_err();
        assert!((0..WAITER_SEEDS).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn an_upgrade_under_faults_ends_and_breaks_no_promise() {
    for seed in 0..UPGRADE_SEEDS {
        assert_eq!(
            broken_in_upgrade(seed, Planted::NONE),
            "",
            "replay: gtstore-sim --upgrades --seed {seed}"
        );
    }
}

#[test]
fn bugs_in_upgrades_are_caught() {
    for (mutant, sign) in [
        (Mutant::LevelByLink, "cannot step back"),
        (Mutant::FinishWithoutMember, "was finished without"),
        (Mutant::LevelWithoutEpoch, "the upgrade was not finished"),
        (Mutant::TableBeforeManifest, "the older release would accept"),
    ] {
        let catches = |seed| broken_in_upgrade(seed, Planted::one(mutant)).contains(sign);
        assert!((0..4 * UPGRADE_SEEDS).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn bugs_in_watches_are_caught() {
    let bugs = [
        (Mutant::MergeUnnamed, 1),
        (Mutant::PositionBeforeRead, 1),
        (Mutant::DropSecondName, 5),
        (Mutant::WalkWithoutForgotten, 3),
        (Mutant::ResumePastForgotten, 4),
        (Mutant::NewNodeFromEnd, 46),
        (Mutant::ResumePastCrash, 2),
        (Mutant::ResumePastDrop, 2),
        (Mutant::ResumePastRemoval, 205),
    ];
    for (mutant, seed) in bugs {
        let result = run_watches(seed, Planted::one(mutant));
        assert!(
            result.as_ref().is_err_and(|broken| broken.contains("and the store has")),
            "{mutant:?}: {result:?}"
        );
    }
}

#[test]
fn after_a_receipt_no_disk_has_the_erased_keys_or_their_values() {
    for seed in 0..ERASURE_SEEDS {
        assert_eq!(run_erasure(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --erase --seed {seed}");
    }
}

#[test]
fn bugs_in_erasures_are_caught() {
    let bugs = [
        (Mutant::SealBeforeReaped, "a receipt, although log-"),
        (Mutant::SealBeforeRecords, "a receipt, although log-"),
        (Mutant::PurgeAnyOrder, "a receipt, although log-"),
        (Mutant::EraseOwnersOnly, "a receipt, although "),
        (Mutant::ReceiptNamesKey, "the receipt names a key"),
        (Mutant::ReceiptWithoutMember, "a receipt although a node is away"),
    ];
    for (mutant, sign) in bugs {
        let catches =
            |seed| run_erasure(seed, Planted::one(mutant)).is_err_and(|broken| broken.starts_with(sign));
        assert!((0..ERASURE_SEEDS).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn managers_that_change_and_lose_their_disks_make_one_table_for_each_epoch() {
    for seed in 0..20 {
        assert_eq!(run_managers(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --managers --seed {seed}");
    }
}

#[test]
fn the_bugs_of_a_group_of_managers_are_caught() {
    for mutant in [
        Mutant::TellUnchosen,
        Mutant::IgnoreVotes,
        Mutant::NewGroupDecides,
        Mutant::EmptyDiskVotes,
        Mutant::NoNodeRollCall,
        Mutant::RetireBeforeHandover,
        Mutant::StayWithSilentManager,
    ] {
        let catches = |seed| run_managers(seed, Planted::one(mutant)).is_err();
        assert!((0..200).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn no_crash_undoes_an_acknowledged_change_of_users() {
    for seed in 0..USER_SEEDS {
        assert_eq!(run_users(seed, Planted::NONE), Ok(()), "replay: gtstore-sim --users --seed {seed}");
    }
}

#[test]
fn a_door_with_an_old_list_and_an_unaudited_change_are_caught() {
    for (mutant, sign) in
        [(Mutant::KeepDoorList, "judges by an old list"), (Mutant::UnauditedChange, "0 audited")]
    {
        let catches = |seed| run_users(seed, Planted::one(mutant)).is_err_and(|broken| broken.contains(sign));
        assert!((0..USER_SEEDS).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

#[test]
fn bugs_in_the_access_list_are_caught() {
    use Mutant::{AnswerUnstoredList, ChangeListAtOnce, ConfirmUnstoredList, NeverFetchList};
    for mutant in [AnswerUnstoredList, ConfirmUnstoredList, ChangeListAtOnce, NeverFetchList] {
        let catches = |seed| run_users(seed, Planted::one(mutant)).is_err();
        assert!((0..USER_SEEDS).any(catches), "{mutant:?} was planted and nothing noticed");
    }
}

/// Searches all seeds, from the one that caught the bug last. Most changes leave that seed's run alone.
#[allow(clippy::print_stdout, reason = "the seed is for the table below")]
fn caught(mutant: Mutant, kind: Kind, last_seed: u64) {
    let broken = first_broken((last_seed..MUTANT_SEEDS).chain(0..last_seed), kind, Planted::one(mutant));
    let Some(Report { seed, .. }) = broken else {
        panic!("{mutant:?} was planted and nothing noticed in {MUTANT_SEEDS} seeds");
    };
    println!("caught: {mutant:?}, {seed};");
}

/// One test for each planted bug. When they get slow, `--show-output` prints the seeds to enter below.
macro_rules! planted {
    ($kind:ident; $($test:ident: $mutant:ident, $seed:literal;)*) => {$(
        #[test]
        fn $test() {
            caught(Mutant::$mutant, $kind, $seed);
        }
    )*};
}

planted! {
    EVENTUAL;
    ack_before_durable_is_caught: AckBeforeDurable, 0;
    count_duplicate_ack_is_caught: CountDuplicateAck, 3;
    ignore_newer_replica_is_caught: IgnoreNewerReplica, 3;
    reuse_request_id_is_caught: ReuseRequestId, 11;
    drop_replica_write_is_caught: DropReplicaWrite, 0;
    equal_on_first_actor_is_caught: EqualOnFirstActor, 4;
    blind_retry_is_caught: BlindRetry, 697;
    stable_incarnation_is_caught: StableIncarnation, 0;
    eager_not_found_is_caught: EagerNotFound, 1;
    new_owner_counts_alone_is_caught: NewOwnerCountsAlone, 97;
    switch_without_stream_is_caught: SwitchWithoutStream, 5;
    snapshot_before_epoch_is_caught: SnapshotBeforeEpoch, 939;
    unbound_arrivals_is_caught: UnboundArrivals, 1075;
    wait_for_equal_copies_is_caught: WaitForEqualCopies, 28;
    know_by_address_is_caught: KnowByAddress, 718;
    tell_before_durable_is_caught: TellBeforeDurable, 721;
    count_lives_is_caught: CountLives, 21;
    go_on_when_put_back_is_caught: GoOnWhenPutBack, 8;
    take_any_context_is_caught: TakeAnyContext, 0;
    keep_stop_mark_is_caught: KeepStopMark, 14;
    trust_failed_sync_is_caught: TrustFailedSync, 0;
    evict_when_cut_off_is_caught: EvictWhenCutOff, 47;
    evict_one_alone_is_caught: EvictOneAlone, 19;
    count_fallback_in_strict_is_caught: CountFallbackInStrict, 2;
    hint_before_durable_is_caught: HintBeforeDurable, 9;
    hint_forgotten_when_sent_is_caught: HintForgottenWhenSent, 11;
    absent_beats_held_is_caught: AbsentBeatsHeld, 18;
    chunk_before_durable_is_caught: ChunkBeforeDurable, 23;
    hint_to_ex_owner_is_caught: HintToExOwner, 10;
    ack_unchanged_at_once_is_caught: AckUnchangedAtOnce, 3;
    hint_forgotten_though_grown_is_caught: HintForgottenThoughGrown, 1062;
    forget_tombstones_is_caught: ForgetTombstones, 1;
    skip_anti_entropy_is_caught: SkipAntiEntropy, 0;
    reap_without_fence_is_caught: ReapWithoutFence, 145;
    reap_with_hints_is_caught: ReapWithHints, 1821;
    reap_unequal_is_caught: ReapUnequal, 632;
    reap_writes_of_excluded_is_caught: ReapWritesOfExcluded, 73;
    return_uncompared_is_caught: ReturnUncompared, 0;
    hint_excluded_is_caught: HintExcluded, 0;
    trust_own_clock_is_caught: TrustOwnClock, 7;
    serve_quarantined_is_caught: ServeQuarantined, 231;
    lift_after_one_owner_is_caught: LiftAfterOneOwner, 425;
    trust_lives_alone_is_caught: TrustLivesAlone, 1567;
    evict_though_heard_is_caught: EvictThoughHeard, 0;
    skip_raise_is_caught: SkipRaise, 3;
    rebuild_from_one_source_is_caught: RebuildFromOneSource, 0;
    cumulative_ack_is_caught: CumulativeAck, 1;
    ack_written_for_synced_is_caught: AckWrittenForSynced, 0;
    confirm_differing_is_caught: ConfirmDiffering, 11;
    await_silent_owner_is_caught: AwaitSilentOwner, 3;
}

// These and the rarer bugs of strong keyspaces also have scenarios, in `src/cluster/node/tests/strong`.
planted! {
    STRONG;
    promise_twice_is_caught: PromiseTwice, 7;
    accept_old_term_is_caught: AcceptOldTerm, 9;
    own_vote_before_durable_is_caught: OwnVoteBeforeDurable, 5;
    read_without_confirm_is_caught: ReadWithoutConfirm, 70;
    read_without_write_back_is_caught: ReadWithoutWriteBack, 409;
    trust_own_register_is_caught: TrustOwnRegister, 2;
    checkpoint_uncompared_is_caught: CheckpointUncompared, 7;
    checkpoint_unequal_is_caught: CheckpointUnequal, 195;
    merge_below_floor_is_caught: MergeBelowFloor, 116;
    no_receipts_is_caught: NoReceipts, 1;
    no_reaped_horizon_is_caught: NoReapedHorizon, 143;
    fail_after_proposal_is_caught: FailAfterProposal, 23;
    expire_by_own_clock_is_caught: ExpireByOwnClock, 447;
    missing_before_accepted_is_caught: MissingBeforeAccepted, 419;
}

// These and the rarer bugs of transactions also have scenarios.
planted! {
    TRANSACTIONS;
    ignore_locks_is_caught: IgnoreLocks, 49;
    multi_read_once_is_caught: MultiReadOnce, 11;
    unlock_before_abort_is_caught: UnlockBeforeAbort, 53;
    commit_over_abort_is_caught: CommitOverAbort, 71;
    decide_twice_is_caught: DecideTwice, 163;
    late_commit_is_caught: LateCommit, 2;
    lock_again_is_caught: LockAgain, 202;
    close_too_early_is_caught: CloseTooEarly, 110;
    reject_without_verdict_is_caught: RejectWithoutVerdict, 1216;
    reap_pinned_is_caught: ReapPinned, 1;
    break_prepared_is_caught: BreakPrepared, 2;
    count_on_after_loss_is_caught: CountOnAfterLoss, 24;
    resolve_twice_is_caught: ResolveTwice, 1;
}
