//! Runs one *trouble*, which is a scripted fault or overload, on an otherwise healthy cluster, and checks its effect on
//! clients.
//!
//! The other scenarios require only that answers are right. Here requests must also succeed: while the cluster is
//! merely slow, and again soon after a trouble has ended.
//!
//! | file | owns |
//! |---|---|
//! | `stage` | the cluster, its clients and their calls |
//! | `slowness` | far nodes, slow and stalled disks, hot keys, lost and returning leaders |
//! | `upkeep` | the removal of dead keys, and moves, under such troubles |
//! | `clocks` | steps of all wall clocks at once |
//! | `bounds` | a keyspace that is written to ten times its bound |
//! | `erasure` | erasures under faults, with seeds of their own |
//! | `large` | clusters in which most peers are distant, with seeds of their own |
//! | `backup/` | backups and restores under faults, with seeds of their own |
//! | `mirror/` | a mirror and its promotion under faults, with seeds of their own |
//! | `full/` | disks and memory that fill up, with seeds of their own |
//! | `queues` | workers that pop jobs, with seeds of their own |
//! | `late` | clients that give a write up and go on at another node, with seeds of their own |
//! | `waiters` | blocked Redis clients, with seeds of their own |
//! | `caches` | Redis clients that cache what they read, with seeds of their own |
//! | `watch/` | watches under faults, with seeds of their own |
//! | `watcher` | the client of one watch, for `watch/` and `mirror/` |

mod backup;
mod bounds;
mod caches;
mod clocks;
mod erasure;
mod full;
mod large;
mod late;
mod mirror;
mod queues;
mod slowness;
mod stage;
mod upkeep;
mod waiters;
mod watch;
mod watcher;

pub use backup::run_backups;
pub use caches::run_caches;
pub use erasure::run_erasure;
pub use full::{FullReport, run_full};
pub use large::{LARGE_COUNT, run_large};
pub use late::run_late;
pub use mirror::run_mirror;
pub use queues::run_queues;
pub use waiters::run_waiters;
pub use watch::run_watches;

use gtstore_protocol::mutant::Planted;
use stage::Stage;

/// A function that injects one scripted fault into a simulated cluster. The error says which guarantee was violated.
type Script = fn(&mut Stage) -> Result<(), String>;

/// Each scripted scenario: its name, the number of its nodes, and its function. Consecutive seeds take them in turn.
const TROUBLES: [(&str, usize, Script); 19] = [
    ("far nodes", 3, slowness::far_nodes),
    ("slow disks", 3, slowness::slow_disks),
    ("a stall", 3, slowness::stall),
    ("a lost leader", 4, slowness::lost_leader),
    ("a rift", 3, slowness::rift),
    ("a leader without its owners", 4, slowness::stranded_leader),
    ("a crowd on one key", 3, slowness::crowd),
    ("a few rivals on slow disks", 3, slowness::rivals),
    ("a client at a node that is cut off", 4, slowness::cut_off_contact),
    ("pauses in turn", 3, upkeep::pauses_in_turn),
    ("a join on very slow disks", 3, upkeep::slow_join),
    ("deletes on very slow disks", 3, upkeep::slow_reaping),
    ("a node that dies while it joins", 3, upkeep::stuck_move),
    ("a lock under stepping clocks", 3, clocks::lock),
    ("clocks that were ahead", 3, clocks::dead_keys),
    ("a TTL in a transaction", 3, clocks::ttl_of_commit),
    ("a strong keyspace at its bound", 3, bounds::strong),
    ("an eventual keyspace at its bound", 3, bounds::eventual),
    ("a leader that returns", 4, slowness::returning_leader),
];

/// The number of consecutive seeds that runs each scripted scenario once.
pub const TROUBLE_COUNT: u64 = TROUBLES.len() as u64;

/// Runs the scripted scenario that the seed selects.
///
/// # Errors
/// The trouble's name, and the guarantee that was violated.
pub fn run_trouble(seed: u64, planted: Planted) -> Result<(), String> {
    play(seed, planted, false).0
}

/// The event log of the scripted scenario that the seed selects.
#[must_use]
pub fn trouble_journal(seed: u64, planted: Planted) -> Vec<String> {
    play(seed, planted, true).1
}

fn play(seed: u64, planted: Planted, keeps_journal: bool) -> (Result<(), String>, Vec<String>) {
    let (name, nodes, script) = TROUBLES[(seed % TROUBLE_COUNT) as usize];
    let mut journal = None;
    let played = Stage::new(seed, nodes, stage::TUNING, planted).and_then(|mut stage| {
        stage.world.journal = keeps_journal.then(Vec::new);
        let played = script(&mut stage).and(slowness::check_counter(&stage)).and(stage.finish());
        journal = stage.world.journal;
        played
    });
    (played.map_err(|broken| format!("{name}: {broken}")), journal.unwrap_or_default())
}
