//! Compares a strong keyspace (`--strong`) with etcd and a synced eventual keyspace, and its counter with Redis's.
//!
//! The tables of puts, gets and transactions share their servers, because filling etcd takes long.

use super::Settings;
use super::cluster::{Cluster, Programs};
use super::driver::{Driver, Outcome, Protocol, key};
use super::native::{KEYSPACE, Native, Writes};
use super::protocols::{Etcd, RedisCounter};
use super::rounds::{Turn, alternate, print_table};
use super::servers::{Servers, is_installed, metric, new_dir};
use super::stores::{Client, Work};
use gtstore::client::{Action, ClientReply, ClientRequest, Command, Condition, Epoch, Target};
use gtstore_protocol::wire::decode_table;
use std::path::Path;

/// The clients of the counter. Each has a connection and one increment in flight.
const COUNTER_CLIENTS: usize = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Store {
    Strong,
    Direct,
    Eventual,
    Etcd,
    EtcdLeader,
}

/// Each store's name for `--only`, and its label. The ratios refer to the first.
const STORES: [(Store, &str, &str); 5] = [
    (Store::Strong, "gtstore", "strong, clients at all nodes"),
    (Store::Direct, "direct", "strong, clients at the leader"),
    (Store::Eventual, "eventual", "eventual, synced"),
    (Store::Etcd, "etcd-all", "etcd, clients at all members"),
    (Store::EtcdLeader, "etcd-leader", "etcd, clients at the leader"),
];

/// Each work's name for `--work`, and its title.
const WORKS: [(Work, &str, &str); 4] = [
    (Work::Synced, "put", "put"),
    (Work::Get, "get", "get"),
    (Work::Transaction(2), "txn2", "transactions that put 2 keys"),
    (Work::Transaction(8), "txn8", "transactions that put 8 keys"),
];

/// Prints each table when it is ready, and returns them all.
pub fn compare(settings: &Settings) -> Result<String, String> {
    settings.only.check(&STORES.map(|store| store.1))?;
    settings.work.check(&[&WORKS.map(|work| work.1)[..], &["counter"]].concat())?;
    let works: Vec<_> = WORKS.into_iter().filter(|work| settings.work.has(work.1)).collect();
    if works.iter().any(|work| matches!(work.0, Work::Transaction(keys) if keys > settings.keys)) {
        return Err("--keys is less than the keys of one transaction".to_owned());
    }
    let (dir, mut text) = (new_dir()?, String::new());
    if !works.is_empty() {
        text += &random_keys(settings, &works, dir.path())?;
    }
    if settings.work.has("counter") {
        text += &counter(settings, dir.path())?;
    }
    Ok(text)
}

impl Store {
    fn does(self, work: Work) -> bool {
        self != Self::Eventual || !matches!(work, Work::Transaction(_))
    }
}

fn random_keys(settings: &Settings, works: &[(Work, &str, &str)], dir: &Path) -> Result<String, String> {
    let (mut rows, mut clients, mut text) = (Vec::new(), Vec::new(), String::new());
    let wanted = STORES.into_iter().filter(|row| row.0 == Store::Strong || settings.only.has(row.1));
    for (store, name, label) in wanted.filter(|row| works.iter().any(|work| row.0.does(work.0))) {
        if !matches!(store, Store::Etcd | Store::EtcdLeader) || is_installed("etcd", label) {
            let (servers, client) =
                start(settings, store, &dir.join(name)).map_err(|why| format!("{label}: {why}"))?;
            rows.push((label, servers));
            clients.push((store, client));
        }
    }
    for &(work, _, name) in works {
        // Transactions come last, so a store without them can be stopped.
        if let Some(at) = clients.iter().position(|(store, _)| !store.does(work)) {
            clients.remove(at);
            rows.remove(at);
        }
        for &pipeline in &settings.pipelines {
            let title =
                format!("{name}: {} connections x {pipeline}, {} keys", settings.conns, settings.keys);
            text += &table(settings, &title, &rows, |at, round| {
                clients[at].1.run(settings, work, pipeline, round)
            })?;
        }
    }
    Ok(text)
}

/// Starts a row's servers, and puts every key.
fn start(settings: &Settings, store: Store, dir: &Path) -> Result<(Servers, Client), String> {
    let cluster = |keyspace| Cluster::start(&settings.bin, dir, keyspace, settings.transfer_kib);
    let native = || -> Box<dyn Protocol> { Box::new(Native::new(Writes::default())) };
    let (servers, protocol): (_, fn() -> Box<dyn Protocol>) = match store {
        Store::Strong => (cluster(&["--strong"])?.servers, native),
        Store::Direct => (at_leader(cluster(&["--strong"])?.servers)?, native),
        Store::Eventual => (cluster(&["--durability", "sync"])?.servers, native),
        Store::Etcd => (Servers::etcd(dir)?, || Box::new(Etcd::default())),
        Store::EtcdLeader => (Servers::etcd_leader(dir)?, || Box::new(Etcd::default())),
    };
    Client::light(settings, servers, protocol)
}

/// Leaves the keyspace's leader as the only contact. Of three nodes, one leads all its sectors.
fn at_leader(mut servers: Servers) -> Result<Servers, String> {
    let reply = gtstore::client::Store::connect(&servers.contacts[0].to_string())
        .and_then(|mut store| store.ask(Target::Any, ClientRequest::Table { known: Epoch(0) }));
    let Ok(ClientReply::Table(bytes)) = reply else { return Err(format!("no table: {reply:?}")) };
    let table = decode_table(bytes).map_err(|error| error.to_string())?;
    let (id, keyspace) = table.keyspace(KEYSPACE).ok_or("no keyspace")?;
    let leader = table.sectors[0].leaders(id, keyspace.settings.n.into()).next().ok_or("no leader")?;
    servers.contacts.retain(|contact| contact.to_string() == table.members[&leader].addr);
    Ok(servers)
}

fn counter(settings: &Settings, dir: &Path) -> Result<String, String> {
    let Cluster { servers, programs, .. } =
        Cluster::start(&settings.bin, &dir.join("counter"), &["--strong"], settings.transfer_kib)?;
    let writes = Writes { is_command: true, ..Writes::default() };
    let mut drivers =
        vec![Driver::connect(&servers.contacts, COUNTER_CLIENTS, || Box::new(Native::new(writes.clone())))?];
    let mut rows = vec![("strong", servers)];
    if is_installed("redis-server", "Redis") {
        let redis = Servers::redis(dir, 2, true)?;
        drivers.push(Driver::connect(&redis.contacts, COUNTER_CLIENTS, || Box::new(RedisCounter))?);
        rows.push(("Redis, 2 replicas, appendfsync always, WAIT 1", redis));
    }
    let command = Command::new(Condition::Always, Action::Add(1)).encoded();
    let (mut applied, mut refused) = (0, 0);
    let text =
        table(settings, &format!("one counter: {COUNTER_CLIENTS} connections x 1"), &rows, |at, _| {
            let outcome = drivers[at].run(std::iter::repeat(0_u32), Some(&command), 1, settings.duration)?;
            if at == 0 {
                applied += outcome.operations;
                refused += outcome.refusals.values().sum::<u64>();
            }
            Ok(outcome)
        })?;
    match read_counter(&programs)? {
        // A refusal may leave the outcome unknown.
        sum if (applied..=applied + refused).contains(&sum) => Ok(text),
        sum => Err(format!("the counter is {sum} after {applied} increments and {refused} refusals")),
    }
}

fn read_counter(programs: &Programs) -> Result<u64, String> {
    let entry = programs.json("gtstore", &["-k", KEYSPACE, "get", &String::from_utf8_lossy(&key(0))])?;
    let sum = entry["values"][0]["value"].as_str().and_then(|text| text.parse().ok());
    sum.ok_or_else(|| format!("no counter in {entry}"))
}

/// Loads the rows in turn, and prints their figures and the first row's as multiples of them.
fn table(
    settings: &Settings,
    title: &str,
    rows: &[(&str, Servers)],
    load: impl FnMut(usize, usize) -> Result<Outcome, String>,
) -> Result<String, String> {
    let servers: Vec<_> = rows.iter().map(|row| &row.1).collect();
    let counts = || servers.iter().copied().map(strong_writes).collect::<Result<Vec<_>, _>>();
    let (before, turns, after) = (counts()?, alternate(&servers, settings.rounds, load)?, counts()?);
    let rows = turns.iter().enumerate().map(|(at, own)| {
        let [direct, delayed] = [0, 1].map(|path| after[at][path] - before[at][path]);
        vec![
            rows[at].0.to_owned(),
            format!("{:.0}", own.median(|turn| turn.outcome.per_second)),
            format!("{:.0}", own.median(|turn| turn.outcome.p50_us)),
            format!("{:.0}", own.median(|turn| turn.outcome.p99_us)),
            format!("{:.2}", own.median(Turn::cpu_us)),
            format!("{:.3}", turns[0].median_ratio(own, Turn::cpu_us)),
            format!("{:.3}", turns[0].total_ratio(own)),
            format!("{:.2}", turns[0].median_ratio(own, |turn| turn.outcome.per_second)),
            format!("{:.2}", turns[0].median_ratio(own, |turn| turn.outcome.p50_us)),
            if direct + delayed > 0.0 {
                format!("{:.1} %", 100.0 * direct / (direct + delayed))
            } else {
                String::new()
            },
            own.refused(),
        ]
    });
    Ok(print_table(
        &format!("{title}. \"x\" is the first row's figure as a multiple of this row's"),
        &[
            "",
            "ops/s",
            "p50 us",
            "p99 us",
            "CPU us/op",
            "CPU x",
            "whole run",
            "ops/s x",
            "p50 x",
            "1 round trip",
            "refused",
        ],
        rows,
    ))
}

/// The strong writes so far that took one round trip between nodes, and those that took more.
fn strong_writes(servers: &Servers) -> Result<[f64; 2], String> {
    let sum = |path: &str| -> Result<f64, String> {
        let name = format!("gtstore_strong_writes_total{{path=\"{path}\"}}");
        servers.metrics.iter().map(|node| metric(*node, &name)).sum()
    };
    Ok([sum("direct")?, sum("delayed")?])
}
