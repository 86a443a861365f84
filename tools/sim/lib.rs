//! The simulator: a whole cluster, with its manager and clients, on one virtual clock.
//!
//! It runs the production state machines from an event queue. Every choice is drawn from one seed, so a seed always
//! gives the same run. A run injects faults (the *weather*), *heals* them, and then *demands* that the cluster answers
//! and converges.
//!
//! | file | owns |
//! |---|---|
//! | `world` | the event queue, processes, connections, the network, the disks and the nodes' ports |
//! | `process` | one process: its machine, its disk, its links, its clocks |
//! | `boot` | how the machines of processes are started |
//! | `crash` | one engine alone, crashed after every operation of its disk |
//! | `swarm` | the settings a seed draws, for nodes and workload |
//! | `climate` | background latency, message loss and clock skew |
//! | `legs` | message latencies as measured in production |
//! | `weather` | the faults a seed draws, and when |
//! | `clocks` | wall clocks that are hours off for a while |
//! | `leases` | leased reads, and monotonic clocks that drift or stand still |
//! | `mishaps` | restored directories, failed syncs, orderly stops |
//! | `operator` | membership changes during faults |
//! | `resize` | changes of the number of copies |
//! | `workload` | client calls and their history |
//! | `checks` | consistency checks on a history, independent of the code under test |
//! | `strong` | the clients of a strong keyspace, and the check that each key is linearizable |
//! | `transactions` | the clients that run transactions, and the checks of their lists, bank and decisions |
//! | `resp` | the client's side of RESP |
//! | `redis` | Redis commands under the same weather, and the checks of their replies |
//! | `channels` | Redis' pub/sub under the same weather |
//! | `rights` | users who log in and ask over all three protocols, while the access list changes |
//! | `staleness` | how soon reads see a write, measured and computed |
//! | `overload` | goodput under overload |
//! | `trouble` | slowness, contention and steps of all clocks, through which requests must succeed |
//! | `users` | changes of the access list while its servers crash |
//! | `managers` | one, three and five managers that change, die, and return with old or empty disks |
//! | `scale` | traffic of large clusters, idle and during membership changes |
//! | `run` | one seed from start to verdict |
//! | `scenario` | every kind of run behind one function |
//! | `catches` | which scenario catches which planted bug |

mod boot;
pub mod catches;
mod channels;
mod checks;
mod climate;
mod clocks;
mod crash;
mod leases;
mod legs;
mod managers;
mod mishaps;
mod operator;
pub mod overload;
mod placement;
mod process;
mod redis;
mod resize;
mod resp;
mod rights;
mod run;
pub mod scale;
mod scenario;
pub mod staleness;
mod strong;
mod swarm;
mod transactions;
mod trouble;
mod users;
mod weather;
mod workload;
mod world;

pub use channels::run_channels;
pub use crash::{CrashReport, CrashSettings, FlipReport, crash_sweep, flip_sweep};
pub use leases::LEASING_SEEDS;
pub use managers::{managers_journal, run_managers};
pub use placement::PLACING_SEEDS;
pub use redis::{RedisReport, redis_journal, run_flushes, run_prefixes, run_redis};
pub use resize::RESIZING_SEEDS;
pub use rights::run_rights;
pub use run::{Report, Settings, Shape, run};
pub use scenario::{OPS, REDIS_OPS, Scenario};
pub use strong::{Excuse, Recorder, StrongReport};
pub use transactions::TransactionReport;
pub use trouble::{
    FullReport, LARGE_COUNT, TROUBLE_COUNT, run_backups, run_caches, run_erasure, run_full, run_large,
    run_late, run_mirror, run_queues, run_trouble, run_waiters, run_watches, trouble_journal,
};
pub use users::run_users;
pub use weather::{Fault, LeftOut};
pub use workload::Outcomes;

/// Returns the error from `broken` unless `holds` is true.
fn insist(holds: bool, broken: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(broken()) }
}
