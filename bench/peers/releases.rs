//! Compares two releases of GTStore (`--against`): several kinds of write, in clusters that are whole, lack a node,
//! or gain one.
//!
//! Each row has two new clusters. They get the same requests and run for the same time, so their logs grow alike,
//! and work that depends on time, such as a transfer, is spread over equally many operations.

use super::Settings;
use super::cluster::Cluster;
use super::driver::{Driver, Random};
use super::floor::VALUE_BYTES;
use super::native::{Native, Writes};
use super::rounds::{Turn, alternate, print_table};
use super::servers::new_dir;
use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

/// A kind of write.
#[derive(Clone, Copy)]
struct Work {
    name: &'static str,
    conflict: &'static str,
    value_bytes: usize,
    ttl_ms: u64,
    has_context: bool,
    is_delete: bool,
    /// Divides the numbers of keys and of operations, to bound time and disk space.
    divisor: u32,
    /// Multiplies the transfer rate, so that a join with more data takes about as long.
    transfer_factor: u64,
}

const PLAIN: Work = Work {
    name: "plain",
    conflict: "lww",
    value_bytes: VALUE_BYTES,
    ttl_ms: 0,
    has_context: false,
    is_delete: false,
    divisor: 1,
    transfer_factor: 1,
};

const WORKS: [Work; 6] = [
    PLAIN,
    Work { name: "lifetime", ttl_ms: 3_600_000, ..PLAIN },
    Work { name: "context", has_context: true, ..PLAIN },
    Work { name: "siblings", conflict: "siblings", has_context: true, ..PLAIN },
    Work { name: "8kib", value_bytes: 8 << 10, divisor: 10, transfer_factor: 7, ..PLAIN },
    Work { name: "delete", is_delete: true, divisor: 2, ..PLAIN },
];

/// The state of a cluster while it is measured.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    Up,
    Dead,
    Joining,
}

const CONDITIONS: [(Condition, &str); 3] =
    [(Condition::Up, "up"), (Condition::Dead, "dead"), (Condition::Joining, "joining")];

/// Prints each row to stderr when it is ready. Then prints the table, and returns it.
pub fn compare(settings: &Settings, other: &Path) -> Result<String, String> {
    settings.only.check(&CONDITIONS.map(|condition| condition.1))?;
    settings.work.check(&WORKS.map(|work| work.name))?;
    let mut text = String::new();
    for &pipeline in &settings.pipelines {
        let mut rows = Vec::new();
        for work in WORKS.iter().filter(|work| settings.work.has(work.name)) {
            for (condition, name) in CONDITIONS.into_iter().filter(|condition| settings.only.has(condition.1))
            {
                let label = format!("{}, {name}", work.name);
                let cells = measure(settings, other, work, condition, pipeline);
                let cells = cells.map_err(|why| format!("{label}: {why}"))?;
                eprintln!("{label}: {}", cells.join(" | "));
                rows.push([vec![label], cells].concat());
            }
        }
        let (own, other, conns) = (settings.bin.display(), other.display(), settings.conns);
        text += &print_table(
            &format!("{own} against {other}: {conns} connections x {pipeline}, durability os"),
            &["", "CPU us/op", "the other's", "ratio", "whole run", "refused", "copies moved"],
            rows,
        );
    }
    Ok(text)
}

/// Measures one row and returns its cells.
fn measure(
    settings: &Settings,
    other: &Path,
    work: &Work,
    condition: Condition,
    pipeline: usize,
) -> Result<Vec<String>, String> {
    let dir = new_dir()?;
    let (key_count, keys) = work.keys(settings);
    let value = vec![b'v'; work.value_bytes];
    let transfer_kib = settings.transfer_kib * work.transfer_factor;
    let (mut clusters, mut drivers) = (Vec::new(), Vec::new());
    for (name, bin) in [("own", settings.bin.as_path()), ("other", other)] {
        let keyspace = ["--durability", "os", "--conflict", work.conflict];
        let mut cluster = Cluster::start(bin, &dir.path().join(name), &keyspace, transfer_kib)?;
        let contexts = work.has_context.then(|| Rc::new(RefCell::new(vec![Vec::new(); key_count as usize])));
        let connect = |cluster: &Cluster, is_delete| {
            let writes =
                Writes { ttl_ms: work.ttl_ms, is_delete, is_command: false, contexts: contexts.clone() };
            Driver::connect(&cluster.servers.contacts, settings.conns, || {
                Box::new(Native::new(writes.clone()))
            })
        };
        connect(&cluster, false)?.fill(key_count, &value)?;
        if condition == Condition::Dead {
            cluster.servers.kill_last()?;
        }
        drivers.push(connect(&cluster, work.is_delete)?);
        clusters.push(cluster);
    }
    let to_move = (condition == Condition::Joining).then(|| join(&mut clusters, dir.path())).transpose()?;
    let servers: Vec<_> = clusters.iter().map(|cluster| &cluster.servers).collect();
    let turns = alternate(&servers, settings.rounds, |at, round| {
        drivers[at].run(keys[round].iter().copied(), Some(&value), pipeline, Duration::MAX)
    })?;
    let (own, other) = (&turns[0], &turns[1]);
    Ok(vec![
        format!("{:.2}", own.median(Turn::cpu_us)),
        format!("{:.2}", other.median(Turn::cpu_us)),
        format!("{:.2}", own.median_ratio(other, Turn::cpu_us)),
        format!("{:.2}", own.total_ratio(other)),
        format!("{} / {}", own.refused(), other.refused()),
        to_move.map(|before| moved(&clusters, before)).transpose()?.unwrap_or_default(),
    ])
}

impl Work {
    /// The number of keys, and the keys of each round. A round writes half of `--keys` and none twice, so that every
    /// context is current. Deletes get more keys, so that each removes a value.
    fn keys(&self, settings: &Settings) -> (u32, Vec<Vec<u32>>) {
        let count = settings.keys.div_ceil(self.divisor);
        let (rounds, ops) = (settings.rounds + 1, count.div_ceil(2) as usize);
        if self.is_delete {
            let count = (rounds * ops) as u32;
            return (count, Random::new(0).shuffled(count).chunks(ops).map(<[u32]>::to_vec).collect());
        }
        (count, (0..rounds).map(|round| Random::new(round).shuffled(count)[..ops].to_vec()).collect())
    }
}

/// Adds a node to both clusters and waits until sectors move. Returns the copies that each has yet to move.
fn join(clusters: &mut [Cluster], dir: &Path) -> Result<[u64; 2], String> {
    for (at, cluster) in clusters.iter_mut().enumerate() {
        cluster.add_node(&dir.join(format!("joining-{at}")))?;
    }
    for cluster in &*clusters {
        cluster.servers.wait_until("the join", || cluster.copies_to_move().is_ok_and(|copies| copies > 0))?;
    }
    copies_to_move(clusters)
}

fn copies_to_move(clusters: &[Cluster]) -> Result<[u64; 2], String> {
    Ok([clusters[0].copies_to_move()?, clusters[1].copies_to_move()?])
}

/// Reports the copies that have arrived. Both joins must still be under way, and their progress within a fifth.
fn moved(clusters: &[Cluster], before: [u64; 2]) -> Result<String, String> {
    let after = copies_to_move(clusters)?;
    let [own, other] = [0, 1].map(|at| before[at].saturating_sub(after[at]));
    let verdict = if after.contains(&0) {
        ", INVALID: ended early, lower --transfer-kib"
    } else if own.abs_diff(other) * 5 >= own.max(other) {
        ", INVALID: stalled or unequal"
    } else {
        ""
    };
    Ok(format!("{own} of {} / {other} of {}{verdict}", before[0], before[1]))
}
