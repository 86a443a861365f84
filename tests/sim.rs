//! The simulator: the first seeds of each scenario keep every promise, a seed is one run, and every planted bug is
//! caught. A plain `cargo test` is unoptimised, and so runs only one seed of the main scenarios.
//! `tools/check-release.sh` sweeps more seeds. A failing seed prints the line that replays it.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test says what failed by panicking")]

use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_sim::Scenario::{self, *};
use gtstore_sim::catches::{CATCHES, Catch, SEEDS_MAX};
use gtstore_sim::overload::{Yield, overload};
use gtstore_sim::scale::measure;
use gtstore_sim::{
    LARGE_COUNT, LEASING_SEEDS, OPS, PLACING_SEEDS, REDIS_OPS, RESIZING_SEEDS, Report, StrongReport,
    TROUBLE_COUNT, TransactionReport, run, run_redis,
};
use std::collections::BTreeSet;
use std::path::Path;

fn report(scenario: Scenario, seed: u64) -> Report {
    run(scenario.settings(seed, Planted::NONE))
}

fn sweep(scenario: Scenario, seeds: impl IntoIterator<Item = u64>) {
    for seed in seeds {
        if let Err(broken) = scenario.run(seed, Planted::NONE) {
            panic!("seed {seed} is broken:\n{broken}\nreplay: {}", scenario.replay(seed));
        }
    }
}

#[test]
fn one_seed_of_each_main_scenario_keeps_every_promise() {
    // They run side by side, because no other test keeps the remaining cores busy.
    std::thread::scope(|threads| {
        for scenario in [Eventual, Strong, Transactions, Redis, Backups, Managers] {
            threads.spawn(move || sweep(scenario, [0]));
        }
    });
}

#[test]
fn the_first_planted_bug_is_caught() {
    assert!(is_caught(&CATCHES[0]), "{:?}", CATCHES[0]);
}

macro_rules! sweeps {
    ($($test:ident: $scenario:ident, $seeds:expr;)*) => {$(
        #[test]
        #[ignore = "slow without optimisation"]
        fn $test() {
            sweep($scenario, $seeds);
        }
    )*};
}

sweeps! {
    every_seed_keeps_every_promise: Drawn, 0..60;
    a_node_that_its_clone_displaces_has_lost_its_copies: Drawn, [231_376];
    the_abort_of_an_attempt_whose_clock_was_ahead_stays_until_that_time: Transactions, [238_170];
    an_upgrade_under_faults_ends_and_breaks_no_promise: Upgrades, 0..10;
    a_flush_drops_no_write_that_follows_its_reply: Flushes, 0..10;
    a_listing_by_prefix_has_exactly_the_keys_with_it: Prefixes, 0..5;
    blocked_clients_are_served_soon_and_in_order: Waiters, 0..6;
    a_write_that_was_given_up_replaces_no_newer_one: Late, 0..10;
    a_transaction_on_a_link_that_was_just_closed_does_not_run: Late, 1678..1679;
    each_acknowledged_job_is_delivered_or_still_queued: Queues, 0..6;
    a_node_that_comes_back_from_an_orderly_stop_is_no_failure: Queues, 1170..1171;
    a_command_that_arrives_between_two_outages_may_run: Redis, 20815..20816;
    a_full_cluster_serves_and_can_be_emptied: Full, 0..4;
    a_full_cluster_delivers_its_queues_and_can_be_emptied: FullRedis, 0..4;
    no_cache_of_a_redis_client_stays_stale: Caches, 0..6;
    a_subscriber_gets_all_messages_in_order_or_is_closed: Channels, 0..4;
    requests_succeed_through_every_trouble_or_soon_after: Troubles, 0..4 * TROUBLE_COUNT;
    distant_peers_are_reached_and_their_deaths_are_known: Large, 0..LARGE_COUNT;
    every_backup_is_of_one_instant_and_is_restored: Backups, 0..24;
    every_watcher_ends_with_what_the_store_has: Watches, 0..6;
    a_mirrors_copy_is_a_standby_at_every_instant: Mirrors, 0..16;
    after_a_receipt_no_disk_has_the_erased_keys_or_their_values: Erasures, 0..24;
    managers_that_change_and_lose_their_disks_make_one_table_for_each_epoch: Managers, 0..20;
    no_crash_undoes_an_acknowledged_change_of_users: Users, 0..24;
    every_port_serves_each_user_just_what_its_rights_allow: Rights, 0..8;
}

#[test]
#[ignore = "slow without optimisation"]
fn every_promise_is_kept_while_placements_change() {
    sweep(Placements, 0..6);
    for scenario in [Redis, Backups] {
        sweep(scenario, PLACING_SEEDS..PLACING_SEEDS + 2);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn every_promise_is_kept_while_the_number_of_copies_changes() {
    sweep(Copies, 0..10);
    for scenario in [Redis, Backups, Watches, Erasures] {
        sweep(scenario, RESIZING_SEEDS..RESIZING_SEEDS + 2);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn every_promise_is_kept_with_leased_reads() {
    let mut leased_reads = 0;
    for seed in 0..10 {
        let Report { broken, strong, .. } = report(Leases, seed);
        assert_eq!(broken, [""; 0], "replay: {}", Leases.replay(seed));
        leased_reads += strong.unwrap().leased_reads;
    }
    assert!(leased_reads > 100, "{leased_reads}");
    for scenario in [Transactions, Redis] {
        sweep(scenario, LEASING_SEEDS..LEASING_SEEDS + 2);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn the_same_seed_is_the_same_run() {
    for (seed, scenario) in [(1, Eventual), (2, Eventual), (3, Strong), (4, Strong), (5, Transactions)] {
        let (first, second) = (report(scenario, seed), report(scenario, seed));
        assert_eq!(first.trace_hash, second.trace_hash, "seed {seed}");
        assert_eq!(first.events, second.events, "seed {seed}");
    }
    assert_ne!(report(Drawn, 1).trace_hash, report(Drawn, 2).trace_hash);
}

#[test]
#[ignore = "slow without optimisation"]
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
#[ignore = "slow without optimisation"]
fn a_cluster_that_is_asked_for_three_times_its_peak_does_most_of_that_in_time() {
    // One run's goodput varies between two thirds of the peak and nearly all of it.
    let runs: Vec<(Yield, Yield)> = (1..=7).map(|seed| overload(seed, Planted::NONE).unwrap()).collect();
    let mean = |load: fn(&(Yield, Yield)) -> Yield| {
        let mean = |of: fn(Yield) -> u64| runs.iter().map(load).map(of).sum::<u64>() / runs.len() as u64;
        Yield { asked: mean(|it| it.asked), done: mean(|it| it.done), median_ms: mean(|it| it.median_ms) }
    };
    let (peak, over) = (mean(|run| run.0), mean(|run| run.1));
    let told = format!("{peak:?}, {over:?}");
    assert!(peak.done > 100 && over.asked > 5 * peak.done / 2, "{told}");
    assert!(over.holds(peak) && over.median_ms < 1000, "{told}");
}

#[test]
#[ignore = "slow without optimisation"]
fn runs_are_stormy_and_mostly_answered() {
    let reports: Vec<Report> = (0..20).map(|seed| report(Eventual, seed)).collect();
    let calls: usize = reports.iter().map(|report| report.ops).sum();
    let stored: usize = reports.iter().map(|report| report.outcomes.0).sum();
    let read: usize = reports.iter().map(|report| report.outcomes.1).sum();
    assert!(calls >= 20 * OPS * 9 / 10, "{calls} calls");
    assert!(stored + read > calls / 2, "{stored} stored and {read} read of {calls}");
    let kinds: BTreeSet<_> = reports.iter().flat_map(|report| report.faults.keys()).collect();
    assert!(kinds.len() >= 6, "only {kinds:?} happened");
}

#[test]
#[ignore = "slow without optimisation"]
fn many_seeds_have_a_strong_keyspace_that_mostly_answers_and_is_seldom_excused() {
    let reports: Vec<StrongReport> = (0..30).filter_map(|seed| report(Drawn, seed).strong).collect();
    let sum = |of: fn(&StrongReport) -> usize| reports.iter().map(of).sum::<usize>();
    assert!(reports.len() >= 5, "{reports:?}");
    assert!(
        sum(|report| report.outcomes.answered) > sum(|report| report.outcomes.calls()) / 2,
        "{reports:?}"
    );
    assert!(sum(|report| report.excused.len()) < sum(|report| report.keys) / 4, "{reports:?}");
}

#[test]
#[ignore = "slow without optimisation"]
fn transactions_mostly_answer_and_are_seldom_excused() {
    let reports: Vec<TransactionReport> =
        (0..12).filter_map(|seed| report(Transactions, seed).transactions).collect();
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
#[ignore = "slow without optimisation"]
fn redis_commands_keep_their_promises_and_are_mostly_answered() {
    let (mut answered, mut others) = (0, 0);
    for seed in 0..30 {
        let report = run_redis(seed, REDIS_OPS, Planted::NONE);
        assert_eq!(report.broken, [""; 0], "replay: gtstore-sim --redis --seed {seed} --ops {REDIS_OPS}");
        (answered, others) =
            (answered + report.outcomes.answered, others + report.outcomes.failed + report.outcomes.unknown);
    }
    assert!(answered > others && others > 0, "{answered} answered, {others} not");
}

/// Plants a bug, and searches for a seed that catches it.
#[allow(clippy::print_stdout, reason = "`--show-output` prints the seeds that are outdated in the table")]
fn is_caught(catch: &Catch) -> bool {
    let mut seeds = (catch.seed..SEEDS_MAX).chain(0..catch.seed);
    let found = seeds.find(|&seed| catch.is_made_by(seed, Planted::one(catch.mutant)));
    if let Some(seed) = found.filter(|&seed| seed != catch.seed) {
        println!("{:?} is now caught by seed {seed} of {:?}", catch.mutant, catch.scenario);
    }
    found.is_some()
}

fn catch_all(scenarios: &[Scenario]) {
    let catches = CATCHES.iter().filter(|catch| scenarios.contains(&catch.scenario));
    let escaped = Vec::from_iter(catches.filter(|catch| !is_caught(catch)).map(|catch| catch.mutant));
    assert_eq!(escaped, [], "nothing noticed these in {SEEDS_MAX} seeds; give each a scripted scenario");
}

macro_rules! catches {
    ($($test:ident: $($scenario:ident),*;)*) => {
        $(
            #[test]
            #[ignore = "slow without optimisation"]
            fn $test() {
                catch_all(&[$($scenario),*]);
            }
        )*
        const HUNTED: &[Scenario] = &[$($($scenario),*),*];
    };
}

catches! {
    bugs_of_eventual_keyspaces_are_caught: Eventual;
    bugs_of_strong_keyspaces_are_caught: Strong, Transactions, Leases;
    bugs_of_placements_are_caught: Placements;
    bugs_of_the_redis_port_are_caught: Redis, Flushes, Prefixes, Waiters, Late, Queues, Caches, Channels;
    bugs_under_troubles_are_caught: Troubles, Large, Overload;
    bugs_of_backups_and_erasures_are_caught: Backups, Erasures;
    bugs_of_watches_and_mirrors_are_caught: Watches, Mirrors;
    bugs_of_managers_and_logins_are_caught: Managers, Upgrades, Users, Rights;
    bugs_of_the_engine_are_caught: Crashes, FlippedBits;
}

/// Adds every word of the unit tests below a directory.
fn gather_words_of_tests(directory: &Path, words: &mut BTreeSet<String>) {
    for path in directory.read_dir().unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            gather_words_of_tests(&path, words);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let is_all_tests = path.iter().any(|part| part == "tests" || part == "tests.rs");
            let tests =
                if is_all_tests { &text } else { text.split_once("mod tests {").unwrap_or_default().1 };
            words.extend(tests.split(|letter: char| !letter.is_alphanumeric()).map(str::to_owned));
        }
    }
}

#[test]
fn every_planted_bug_is_hunted_by_seeds_or_has_a_scripted_scenario() {
    let mut words = BTreeSet::new();
    gather_words_of_tests(Path::new("src"), &mut words);
    let is_hunted =
        |mutant| CATCHES.iter().any(|catch| catch.mutant == mutant && HUNTED.contains(&catch.scenario));
    let untested =
        Mutant::ALL.iter().filter(|&&mutant| !is_hunted(mutant) && !words.contains(&format!("{mutant:?}")));
    let untested = Vec::from_iter(untested);
    assert!(untested.is_empty(), "no test plants {untested:?}");
}
