//! Compares GTStore with other stores and with the floor. Each row of a table has new servers that hold every key.

use super::Settings;
use super::cluster::{Cluster, Programs};
use super::driver::{Driver, FILL_PIPELINE, Keys, Outcome, Protocol, Random};
use super::floor::{KEY_BYTES, VALUE_BYTES};
use super::native::{KEYSPACE, Native, Writes};
use super::protocols::{Bare, Etcd, Memcached, Redis};
use super::rounds::{Turn, alternate, print_table};
use super::servers::{Servers, is_installed, new_dir};
use std::path::Path;

const VALUE: [u8; VALUE_BYTES] = [b'v'; VALUE_BYTES];

/// Servers and their client: one row of a table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Store {
    /// GTStore under the light client.
    Native,
    /// GTStore under `gtstore-load`, which has one connection per node and sends each request to an owner.
    Direct,
    Floor,
    RedisReplicas,
    RedisWait,
    RedisAlone,
    Memcached,
    Etcd,
}

/// The work of one table, which its stores do with roughly the same guarantee.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Work {
    Put,
    Synced,
    Get,
    /// Synced transactions that put this many keys. Only for the light client.
    Transaction(u32),
}

/// Each work's name for `--work`, and its title.
const WORKS: [(Work, &str, &str); 3] = [
    (Work::Put, "put", "put, in the page cache of two of three"),
    (Work::Synced, "synced", "put, synced by two of three (Redis: appendfsync always)"),
    (Work::Get, "get", "get"),
];
const ALL: &[Work] = &[Work::Put, Work::Synced, Work::Get];

/// Each store's name for `--only`, its label, and its tables. GTStore is first, because the ratios refer to it.
const STORES: [(Store, &str, &str, &[Work]); 8] = [
    (Store::Native, "gtstore", "GTStore", ALL),
    (Store::Direct, "direct", "GTStore, gtstore-load, direct", ALL),
    (Store::Floor, "floor", "the floor", ALL),
    (Store::RedisReplicas, "redis-replicas", "Redis, 2 replicas", &[Work::Put, Work::Synced]),
    (Store::RedisWait, "redis-wait", "Redis, 2 replicas, WAIT 1", &[Work::Put, Work::Synced]),
    (Store::RedisAlone, "redis-alone", "Redis alone", &[Work::Put, Work::Get]),
    (Store::Memcached, "memcached", "memcached alone", &[Work::Put, Work::Get]),
    (Store::Etcd, "etcd", "etcd, 3 members", &[Work::Synced, Work::Get]),
];

/// The comparisons of `--headline`, with the requests in flight on each connection.
const HEADLINE: [(Work, usize, Store); 5] = [
    (Work::Put, 1, Store::Floor),
    (Work::Get, 1, Store::Floor),
    (Work::Put, 16, Store::RedisReplicas),
    (Work::Synced, 16, Store::RedisReplicas),
    (Work::Get, 16, Store::RedisAlone),
];

/// What loads a row's servers.
pub enum Client {
    Light(Driver),
    Direct(Programs),
}

impl Store {
    /// The program of another project that it needs.
    fn program(self) -> Option<&'static str> {
        match self {
            Store::Native | Store::Direct | Store::Floor => None,
            Store::RedisReplicas | Store::RedisWait | Store::RedisAlone => Some("redis-server"),
            Store::Memcached => Some("memcached"),
            Store::Etcd => Some("etcd"),
        }
    }
}

/// Prints each table when it is ready, and returns them all.
pub fn compare(settings: &Settings) -> Result<String, String> {
    settings.only.check(&STORES.map(|store| store.1))?;
    settings.work.check(&WORKS.map(|work| work.1))?;
    let mut text = String::new();
    for &pipeline in &settings.pipelines {
        for (work, _, title) in WORKS.into_iter().filter(|work| settings.work.has(work.1)) {
            let mut rows = Vec::new();
            for (store, name, label, works) in STORES {
                let is_listed = !settings.is_headline || HEADLINE.contains(&(work, pipeline, store));
                if store == Store::Native || is_listed && works.contains(&work) && settings.only.has(name) {
                    rows.push((store, label));
                }
            }
            if rows.len() > 1 || !settings.is_headline {
                text += &table(settings, title, work, pipeline, &rows)?;
            }
        }
    }
    Ok(text)
}

fn table(
    settings: &Settings,
    title: &str,
    work: Work,
    pipeline: usize,
    rows: &[(Store, &str)],
) -> Result<String, String> {
    let dir = new_dir()?;
    let (mut labels, mut running, mut clients) = (Vec::new(), Vec::new(), Vec::new());
    for &(store, label) in rows {
        if store.program().is_none_or(|program| is_installed(program, label)) {
            let (servers, client) = start(settings, store, work == Work::Synced, dir.path())
                .map_err(|why| format!("{label}: {why}"))?;
            labels.push(label);
            running.push(servers);
            clients.push(client);
        }
    }
    let servers: Vec<_> = running.iter().collect();
    let turns =
        alternate(&servers, settings.rounds, |at, round| clients[at].run(settings, work, pipeline, round))?;
    let rows = labels.iter().zip(&turns).map(|(label, own)| {
        vec![
            (*label).to_owned(),
            format!("{:.0}", own.median(|turn| turn.outcome.per_second)),
            format!("{:.0}", own.median(|turn| turn.outcome.p50_us)),
            format!("{:.0}", own.median(|turn| turn.outcome.p99_us)),
            format!("{:.2}", own.median(Turn::cpu_us)),
            format!("{:.2} x", turns[0].median_ratio(own, Turn::cpu_us)),
            format!("{:.2} x", turns[0].total_ratio(own)),
            own.refused(),
        ]
    });
    let Settings { conns, keys, .. } = settings;
    Ok(print_table(
        &format!(
            "{title}: {conns} connections x {pipeline}, {keys} keys of {KEY_BYTES} bytes, values of {VALUE_BYTES}"
        ),
        &["", "ops/s", "p50 us", "p99 us", "CPU us/op", "GTStore takes", "whole run", "refused"],
        rows,
    ))
}

/// Starts a row's servers, and puts every key.
fn start(settings: &Settings, store: Store, sync: bool, dir: &Path) -> Result<(Servers, Client), String> {
    let keyspace = ["--durability", if sync { "sync" } else { "os" }];
    let cluster = |name| Cluster::start(&settings.bin, &dir.join(name), &keyspace, settings.transfer_kib);
    let (servers, protocol): (_, fn() -> Box<dyn Protocol>) = match store {
        Store::Direct => return Client::direct(settings, cluster("direct")?),
        Store::Native => (cluster("gtstore")?.servers, || Box::new(Native::new(Writes::default()))),
        Store::Floor => (Servers::floor(dir, sync)?, || Box::new(Bare)),
        Store::RedisReplicas => (Servers::redis(dir, 2, sync)?, || Box::new(Redis { wait: false })),
        Store::RedisWait => (Servers::redis(dir, 2, sync)?, || Box::new(Redis { wait: true })),
        Store::RedisAlone => (Servers::redis(dir, 0, sync)?, || Box::new(Redis { wait: false })),
        Store::Memcached => (Servers::memcached()?, || Box::new(Memcached::default())),
        Store::Etcd => (Servers::etcd(dir)?, || Box::new(Etcd::default())),
    };
    Client::light(settings, servers, protocol)
}

impl Client {
    /// Connects the light client, and puts every key.
    pub fn light(
        settings: &Settings,
        servers: Servers,
        protocol: fn() -> Box<dyn Protocol>,
    ) -> Result<(Servers, Self), String> {
        let mut driver = Driver::connect(&servers.contacts, settings.conns, protocol)?;
        driver.fill(settings.keys, &VALUE)?;
        Ok((servers, Self::Light(driver)))
    }

    /// Puts every key with `gtstore-load`.
    pub fn direct(settings: &Settings, cluster: Cluster) -> Result<(Servers, Self), String> {
        run_direct(settings, &cluster.programs, Work::Get, FILL_PIPELINE, true)?;
        Ok((cluster.servers, Self::Direct(cluster.programs)))
    }

    /// Runs one turn.
    pub fn run(
        &mut self,
        settings: &Settings,
        work: Work,
        pipeline: usize,
        round: usize,
    ) -> Result<Outcome, String> {
        match self {
            Self::Light(driver) => {
                let mut random = Random::new(round);
                let keys = std::iter::repeat_with(|| match work {
                    Work::Put | Work::Synced | Work::Get => Keys::One(random.below(settings.keys)),
                    Work::Transaction(keys) => Keys::Transaction(random.distinct(keys, settings.keys)),
                });
                driver.run(keys, (work != Work::Get).then_some(&VALUE), pipeline, settings.duration)
            }
            Self::Direct(programs) => run_direct(settings, programs, work, pipeline, false),
        }
    }
}

/// Runs `gtstore-load` for one turn. With `fill` it first puts every key.
fn run_direct(
    settings: &Settings,
    programs: &Programs,
    work: Work,
    pipeline: usize,
    fill: bool,
) -> Result<Outcome, String> {
    let (kind, ratio) = if work == Work::Get { ("get", 1) } else { ("put", 0) };
    let Settings { conns, keys, duration, .. } = settings;
    let args = format!(
        "-k {KEYSPACE} --routing direct --ratio {ratio} --conns {conns} --pipeline {pipeline} --keys {keys} \
         --key-prefix load:123456 --duration {}",
        duration.as_secs_f64()
    );
    let args: Vec<_> = args.split(' ').chain(fill.then_some("--fill")).collect();
    let result = programs.json("gtstore-load", &args)?;
    let number = |value: &serde_json::Value| value.as_f64().ok_or("gtstore-load's result lacks a figure");
    let errors = number(&result["error_count"])? as u64;
    Ok(Outcome {
        operations: number(&result["operations"])? as u64,
        per_second: number(&result["ops_per_second"])?,
        p50_us: number(&result[kind]["p50_us"])?,
        p99_us: number(&result[kind]["p99_us"])?,
        refusals: (errors > 0).then(|| ("errors".to_owned(), errors)).into_iter().collect(),
    })
}
