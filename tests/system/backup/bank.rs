//! Backups beside transfers, kills and a move are each of one instant.

use super::{contents, fill, json};
use crate::common::Stop;
use crate::common::cluster::Cluster;
use crate::common::secure::text;
use gtstore::client::{Durability, Op, Transaction};
use std::sync::atomic::{AtomicI64, Ordering};

const BACKUPS: usize = 20;
const ACCOUNTS: usize = 40;
const TELLERS: usize = 4;
const BRANCHES: [&str; 2] = ["north", "south"];

#[test(busy)]
fn the_total_is_right_in_each_of_twenty_backups_beside_transfers_kills_and_a_move() {
    let mut cluster = Cluster::new(4, 3);
    for branch in BRANCHES {
        cluster.create_strong(branch, Durability::Sync);
    }
    // These make a backup last long enough for a kill to meet it.
    cluster.create_strong("archive", Durability::Os);
    fill(&cluster, "archive", 0..3000, 100);
    let (stop, acknowledged, directory) = (Stop::default(), AtomicI64::new(0), cluster.path("backups"));
    let mut known = Vec::new();
    std::thread::scope(|scope| {
        let _guard = stop.guard();
        for teller in 0..TELLERS {
            let (mut store, stop, acknowledged) =
                (cluster.store_in(BRANCHES[0], teller), &stop, &acknowledged);
            scope.spawn(move || {
                let book =
                    |at: usize, by| Op::increment(format!("account:{at}"), by).in_keyspace(BRANCHES[at % 2]);
                for turn in (teller..).step_by(TELLERS).take_while(|_| !stop.is_set()) {
                    let (source, amount) = (turn * 7 % ACCOUNTS, 1 + turn as i64 % 50);
                    let target = (source + 1 + turn % (ACCOUNTS - 1)) % ACCOUNTS;
                    let transfer = Transaction::new().then(book(source, -amount)).then(book(target, amount));
                    let done = store.commit(transfer.then(Op::increment(format!("count:{teller}"), 1)));
                    acknowledged.fetch_add(done.is_ok().into(), Ordering::Relaxed);
                }
            });
        }
        for round in 0..BACKUPS {
            known.push(acknowledged.load(Ordering::Relaxed));
            let backup = super::spawn(&cluster, &["backup", "create", text(&directory)]);
            match round % 5 {
                1 => cluster.nodes[round / 5].kill(),
                3 => cluster.start_all(),
                4 if round < 10 => cluster.add_node(&[]),
                _ => {}
            }
            let output = backup.wait_with_output().unwrap();
            assert!(output.status.success(), "{output:?}");
        }
    });
    let (target, mut counts) = (Cluster::new(1, 1), Vec::new());
    for (run, known) in (1..).zip(known) {
        let (mut total, mut count) = (0, 0);
        for branch in BRANCHES {
            let (name, run) = (format!("{branch}-{run}"), run.to_string());
            json(
                &target,
                &["backup", "restore", text(&directory), "--run", &run, "-k", branch, "--as", &name],
            );
            for (key, values) in contents(&target, &name) {
                let number: i64 = std::str::from_utf8(&values[0].0).unwrap().parse().unwrap();
                *(if key.starts_with(b"count") { &mut count } else { &mut total }) += number;
            }
        }
        assert!(
            total == 0 && count >= known,
            "run {run}: a total of {total}, and {count} of {known} transfers"
        );
        counts.push(count);
    }
    println!("{BACKUPS} of {BACKUPS} totals are right; transfers in each backup: {counts:?}");
    assert!(counts.is_sorted() && counts[0] < counts[BACKUPS - 1]);
}
