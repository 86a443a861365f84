//! The options of `gtstore-sim`, and its help, which lists every scenario with what it checks.

use getopts::Options;
use gtstore_server::args::Program;

/// The flags that change the default scenario, in which clients use the native protocol under all kinds of faults.
const VARIANTS: [(&str, &str); 8] = [
    (
        "strong",
        "Give every run a strong keyspace (default: one seed in three). Each key must be linearizable, no value may \
         expire early or be read over 2 s late, and in the end all copies must be equal.",
    ),
    ("eventual", "Give no run a strong keyspace."),
    (
        "transactions",
        "Give every run transactions (default: half of those with a strong keyspace). Appends to lists must be \
         strictly serializable, a bank must keep its total, and a prepared transaction must get only one decision.",
    ),
    ("no-transactions", "Give no run transactions."),
    (
        "copies",
        "Change the number of copies during the run, and cancel some changes. This also goes with --redis, \
         --backups, --watches and --erase.",
    ),
    (
        "placement",
        "Gather and spread the strong keyspaces during the run. This goes with --copies, and with the same scenarios.",
    ),
    (
        "leases",
        "Turn leased reads on and off in the strong keyspaces, while monotonic clocks drift or stand still. A third of \
         the seeds from 200 on do that anyway. This goes with the default scenario and with --redis.",
    ),
    (
        "upgrades",
        "Upgrade servers and roll them back. Until all are upgraded, the upgrade must not finish, and no server may \
         send or store what the older release cannot read.",
    ),
];

/// The flags that choose another scenario.
const SCENARIOS: [(&str, &str); 20] = [
    (
        "redis",
        "Send Redis pipelines, MULTI, WATCH, scripts and stream commands under faults. Each write must apply at most \
         once, in order, and as its reply says. A command that has not arrived whole must not run.",
    ),
    (
        "flushes",
        "Inject a fault at each step of FLUSHDB. Each write that is acknowledged after its reply must stay.",
    ),
    (
        "prefixes",
        "List keys by prefix between writes and under faults. KEYS must return every key with the prefix, and no \
         other.",
    ),
    (
        "waiters",
        "Block Redis clients. Without faults they must be served at once and in order. Under faults no element may \
         be lost or delivered twice.",
    ),
    (
        "late",
        "Freeze a machine or split the nodes, so that Redis and HTTP clients give a write up and go on elsewhere. That \
         write must never replace their newer one.",
    ),
    (
        "queues",
        "Let workers pop jobs, time out and connect again. Each acknowledged element must be delivered or still \
         queued, and without a failure none may come twice.",
    ),
    (
        "full",
        "Fill the disks and the memory of nodes whose sizes differ and change, and let one node at a time fail. \
         Reads, deletes and pops must be served, nothing may be lost, and the emptied cluster must take writes. \
         With --redis, the clients use the Redis port, and have queues.",
    ),
    (
        "caches",
        "Let Redis clients cache what they read, with client tracking. Soon after a write no cache may be stale, \
         even while a node is cut off.",
    ),
    (
        "channels",
        "Publish and subscribe under faults. No message may come twice or out of order, and a subscriber that stays \
         connected may miss only those of nodes that have ended, and no keyspace event.",
    ),
    (
        "troubles",
        "Give a healthy cluster one trouble, such as slow disks, distant nodes, a hot key, a lost leader or a step \
         of all clocks. Requests must go on succeeding, or do so again within a bound.",
    ),
    (
        "watches",
        "Watch keys under faults. Each watcher must end with what gets return, and never see a strong key go back.",
    ),
    (
        "mirrors",
        "Mirror a keyspace under faults, and promote the copy. No key of the copy may be torn, or lack a write from \
         before the time up to which the mirror reports it complete.",
    ),
    (
        "backups",
        "Take three backups under faults, and restore the last. Each must be consistent, and have all that was \
         acknowledged before it began.",
    ),
    ("erase", "Erase keys under faults. Afterwards no file of any disk may have those keys or their values."),
    (
        "managers",
        "Change, kill, wipe and restore groups of one, three and five managers. Each epoch must have one table, and \
         no acknowledged change may be lost.",
    ),
    (
        "users",
        "Add and drop users while servers crash. An acknowledged change must be audited and kept, and all servers \
         must end with the same users.",
    ),
    (
        "rights",
        "Send native, HTTP and Redis requests while rights change. Each must be served or refused as the rights \
         were at some moment while it was in flight, and be audited.",
    ),
    (
        "large",
        "Run 24 nodes, most of which have no connection to each other. All must learn of a death within 5 s, \
         believe no false rumour, and agree on the time.",
    ),
    ("crash", "Crash one storage engine after every operation of its disk, and check what it recovers."),
    ("staleness", "Measure how soon reads see a write (default seeds: 0..40)."),
];

const SUMMARY: &str = "runs simulated GTStore clusters. The same seed always gives the same run.

By default, clients read and write while messages are lost, nodes crash, disks
fail, clocks jump and members change. What the clients were told must agree with
the guarantees, and in the end every copy must hold what was written.";

const EXAMPLES: &[(&str, &str)] = &[
    ("gtstore-sim --seeds 0..300", "Do 300 runs, and stop at the first that fails."),
    ("gtstore-sim --seed 7", "Replay one run, and report it in full."),
    ("gtstore-sim --seed 7 --follow key3", "Print each message about key3, and what became of it."),
    ("gtstore-sim --seed 7 --strong --follow 'of reg3'", "Print the calls on one strong key."),
    ("gtstore-sim --seed 7 --transactions --follow 's call '", "Print the calls of the transactions."),
    (
        "gtstore-sim --copies --transactions --seeds 0..200",
        "Check transactions while the number of copies changes.",
    ),
    ("gtstore-sim --troubles --seeds 0..140", "Run each trouble several times."),
    ("gtstore-sim --crash --seeds 0..60", "Crash one engine about 100,000 times."),
    ("gtstore-sim --mutants --seeds 0..200", "Show how soon each planted bug is caught."),
    ("gtstore-sim --scale 30,300", "Count what is sent at rest, and for a join, a leave and a replacement."),
];

pub(crate) fn program() -> Program {
    let mut options = Options::new();
    options.optopt("s", "seed", "Replay one seed, and report it in full.", "S");
    options.optopt("", "seeds", "Run the seeds from A up to, but not including, B.", "A..B");
    for (flag, help) in VARIANTS.into_iter().chain(SCENARIOS) {
        options.optflag("", flag, help);
    }
    options
        .optopt("", "scale", "Measure clusters of these sizes, at rest and while they change.", "NODES,...")
        .optopt("", "nodes", "Start each run with 5 to 100 nodes (default: drawn, up to 7).", "COUNT")
        .optopt("", "ops", "Have clients make this many calls in each run (default: 1000).", "COUNT")
        .optopt("", "threads", "Do this many runs side by side (default: one per core).", "COUNT")
        .optopt("", "mutant", "Plant a bug. This needs a build with --features planted-bugs.", "NAME")
        .optflag(
            "",
            "mutants",
            "List the bugs to plant. With --seeds, find the first seed that catches each.",
        )
        .optopt("", "log", "Write the event log of a failing seed, or of --seed, to this file.", "FILE")
        .optopt("", "follow", "With --seed, print the lines of the event log that have this text.", "TEXT")
        .optopt("", "without", "Leave out faults of these kinds.", "KIND,...")
        .optopt("", "faults", "Leave out all faults but those at these places in the run.", "PLACE,...")
        .optflag("", "no-shrink", "Do not look for fewer faults with which a seed still fails.")
        .optflag("k", "keep-going", "Do not stop at the first seed that fails.");
    Program { name: "gtstore-sim", summary: SUMMARY, examples: EXAMPLES, options }
}
