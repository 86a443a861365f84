//! The limits of reports and administrative procedures, each with its reason.

/// How long a node that starts before the others stays unready, in milliseconds. Nodes that are started together have
/// connected to each other by then.
pub(crate) const READY_ALONE_AFTER_MS: u64 = 5000;

/// A clock that is further than this from the cluster's time is reported. The limit is twice the error of a
/// measurement, and far above NTP's error.
pub const CLOCK_OFFSET_MS_MAX: u64 = 1000;

/// Age at which `health` reports a prepared transaction as a problem. A working coordinator decides far sooner.
pub(crate) const PREPARED_OVERDUE_MS: u64 = 60_000;

/// How long a revocation waits for a node that is up to confirm it, in milliseconds. A node that has just lost its
/// manager needs up to half of that to get the change from a peer, and to confirm it through one.
pub const REVOCATION_WAIT_MS: u64 = 5000;
/// How long a revocation waits for a node that seems to be down, in milliseconds. A node that has only lost its manager
/// has turned to its peers by then.
pub(crate) const REVOCATION_ABSENT_MS: u64 = 2500;
/// The pause before the manager is asked again which nodes have confirmed a revocation, in milliseconds.
pub const REVOCATION_POLL_MS: u64 = 20;

/// Fewest characters of a new password.
pub(crate) const PASSWORD_CHARS_MIN: usize = 8;

/// How long a server may take to list its clients without a login or TLS. It is longer than a survey's timeout, because
/// `security close` cannot list the clients of a server that is late.
pub(crate) const CLIENTS_REPLY_MS: u32 = 2000;

/// How long the acting manager may take to store a new level. With several managers, a majority must sync it.
pub(crate) const FINISH_UPGRADE_MS: u32 = 10_000;

/// Most slow requests in a report.
pub const SLOW_SHOWN: usize = 100;

/// About how many slow requests all nodes together send for one report, so that a large cluster sends no more.
pub(crate) const SLOW_GATHERED: usize = 1000;

/// The share of its available disk space, in percent, from which a node's log makes `health` advise spreading a
/// keyspace. That leaves time to do so before the node refuses puts.
pub(crate) const CROWDED_DISK_PERCENT: u64 = 70;
/// The least share of a node's data, in percent, for which spreading a keyspace is advised. A smaller one frees little.
pub(crate) const CROWDING_SHARE_PERCENT: u64 = 25;

/// How many nodes a survey asks for how long an absent node has been silent. One would do, unless it has restarted.
pub(crate) const WITNESSES_MAX: usize = 3;
