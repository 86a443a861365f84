//! Lists the simulator's scenarios and runs any of them through one function, so that one test or one search over seeds
//! serves all.

use crate::overload::overload;
use crate::{
    CrashSettings, LEASING_SEEDS, LeftOut, PLACING_SEEDS, RESIZING_SEEDS, Settings, crash_sweep, flip_sweep,
    insist, run, run_backups, run_caches, run_channels, run_erasure, run_flushes, run_full, run_large,
    run_late, run_managers, run_mirror, run_prefixes, run_queues, run_redis, run_rights, run_trouble,
    run_users, run_waiters, run_watches,
};
use gtstore_protocol::mutant::Planted;

/// The calls that clients make in a run of the whole cluster.
pub const OPS: usize = 1000;
/// The commands that clients send in a run of [`Scenario::Redis`].
pub const REDIS_OPS: usize = 400;

/// A workload with its faults and its checks. `gtstore-sim --help` says what each demands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scenario {
    /// The seed decides whether the cluster has a strong keyspace, and whether clients run transactions.
    Drawn,
    Eventual,
    /// A strong keyspace without transactions.
    Strong,
    Transactions,
    /// Transactions while the number of copies changes.
    Copies,
    /// Transactions while placements change.
    Placements,
    /// A strong keyspace with leased reads, without transactions.
    Leases,
    Upgrades,
    Redis,
    Flushes,
    Prefixes,
    Waiters,
    Late,
    Queues,
    Caches,
    /// Disks and memory that fill up, under native clients and under Redis clients.
    Full,
    FullRedis,
    Channels,
    Troubles,
    Large,
    Backups,
    Watches,
    Mirrors,
    Erasures,
    Managers,
    Users,
    Rights,
    /// One storage engine, which is crashed at each operation of its disk.
    Crashes,
    /// One engine, whose files have flipped bits.
    FlippedBits,
    Overload,
}

impl Scenario {
    /// Runs one seed.
    ///
    /// # Errors
    /// The promises that were broken, one on each line.
    pub fn run(self, seed: u64, planted: Planted) -> Result<(), String> {
        let engine = |turns| CrashSettings { seed, turns, points_max: 400, planted };
        match self {
            Self::Drawn
            | Self::Eventual
            | Self::Strong
            | Self::Transactions
            | Self::Copies
            | Self::Placements
            | Self::Leases
            | Self::Upgrades => verdict(&run(self.settings(seed, planted)).broken),
            Self::Redis => verdict(&run_redis(seed, REDIS_OPS, planted).broken),
            Self::Flushes => run_flushes(seed, planted),
            Self::Prefixes => run_prefixes(seed, planted),
            Self::Waiters => run_waiters(seed, planted),
            Self::Late => run_late(seed, planted),
            Self::Queues => run_queues(seed, planted),
            Self::Caches => run_caches(seed, planted),
            Self::Full | Self::FullRedis => {
                run_full(seed, self == Self::FullRedis, planted, false).broken.map_or(Ok(()), Err)
            }
            Self::Channels => run_channels(seed, planted),
            Self::Troubles => run_trouble(seed, planted),
            Self::Large => run_large(seed, planted),
            Self::Backups => run_backups(seed, planted),
            Self::Watches => run_watches(seed, planted),
            Self::Mirrors => run_mirror(seed, planted),
            Self::Erasures => run_erasure(seed, planted),
            Self::Managers => run_managers(seed, planted),
            Self::Users => run_users(seed, planted),
            Self::Rights => run_rights(seed, planted),
            Self::Crashes => crash_sweep(engine(400)).broken.map_or(Ok(()), Err),
            Self::FlippedBits => flip_sweep(engine(60)).broken.map_or(Ok(()), Err),
            Self::Overload => {
                let (peak, over) = overload(seed, planted)?;
                insist(over.holds(peak), || format!("the goodput collapses: {over:?} after {peak:?}"))
            }
        }
    }

    /// The settings for this seed. They apply only to the scenarios that are an ordinary run of a whole cluster under
    /// random faults.
    #[must_use]
    pub fn settings(self, seed: u64, planted: Planted) -> Settings {
        let is_drawn = matches!(self, Self::Drawn | Self::Upgrades);
        let first = match self {
            Self::Copies => RESIZING_SEEDS,
            Self::Placements => PLACING_SEEDS,
            Self::Leases => LEASING_SEEDS,
            _ => 0,
        };
        Settings {
            seed: seed + first,
            ops: OPS,
            strong: (!is_drawn).then_some(self != Self::Eventual),
            transactions: (!is_drawn)
                .then_some(matches!(self, Self::Transactions | Self::Copies | Self::Placements)),
            upgrades: self == Self::Upgrades,
            planted,
            left_out: LeftOut::default(),
            nodes: None,
            journal: false,
        }
    }

    /// The command line that runs a seed again. `Crashes`, `FlippedBits` and `Overload` have no command line with the
    /// same settings.
    #[must_use]
    pub fn replay(self, seed: u64) -> String {
        let options = match self {
            Self::Drawn => "",
            Self::Eventual => " --eventual",
            Self::Strong => " --strong --no-transactions",
            Self::Transactions => " --transactions",
            Self::Copies => " --copies --transactions",
            Self::Placements => " --placement --transactions",
            Self::Leases => " --leases --strong --no-transactions",
            Self::Upgrades => " --upgrades",
            Self::Redis => &format!(" --redis --ops {REDIS_OPS}"),
            Self::Flushes => " --flushes",
            Self::Prefixes => " --prefixes",
            Self::Waiters => " --waiters",
            Self::Late => " --late",
            Self::Queues => " --queues",
            Self::Caches => " --caches",
            Self::Full => " --full",
            Self::FullRedis => " --full --redis",
            Self::Channels => " --channels",
            Self::Troubles => " --troubles",
            Self::Large => " --large",
            Self::Backups => " --backups",
            Self::Watches => " --watches",
            Self::Mirrors => " --mirrors",
            Self::Erasures => " --erase",
            Self::Managers => " --managers",
            Self::Users => " --users",
            Self::Rights => " --rights",
            Self::Crashes | Self::FlippedBits | Self::Overload => return "this test".to_owned(),
        };
        format!("gtstore-sim{options} --seed {seed}")
    }
}

fn verdict(broken: &[String]) -> Result<(), String> {
    insist(broken.is_empty(), || broken.join("\n"))
}
