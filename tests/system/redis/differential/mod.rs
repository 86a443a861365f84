//! Random commands get the same replies from GTStore as from a real Redis, but for the listed differences.
//!
//! The Redis is the first `redis-server` in `PATH`. `GTSTORE_REDIS_ROUNDS=1000` runs each command at least that often,
//! and `GTSTORE_SEED` draws other commands. `--nocapture` shows the counts.

mod channels;
mod differences;
mod events;
mod grammar;
mod large;
mod pair;
mod streams;
mod strings;

use super::client::{Client, addr_of};
use crate::common::cluster::Cluster;
use crate::common::process::{Port, Process};
use crate::common::{from_env, installed, wait_until};
use differences::DIFFERENCES;
use grammar::Grammar;
use gtstore_values::table::{self, Class};
use pair::{Pair, Tally, name_of};

const ROUNDS_DEFAULT: u64 = 6;
/// The oldest Redis whose errors and options are all like ours.
const CURRENT: (u32, u32) = (8, 8);
/// The test ends after the round in which there are this many unexplained replies.
const UNEXPLAINED_MAX: usize = 20;
const _: () = assert!(DIFFERENCES.len() <= 20);

#[test(busy)]
fn one_node_answers_as_redis_does() {
    compare(1);
}

#[test(busy)]
fn three_nodes_answer_as_redis_does() {
    compare(3);
}

#[test(busy)]
fn five_nodes_with_different_keys_answer_as_redis_does() {
    compare(5);
}

/// A Redis, if one is installed, with what it needs while it runs; and its address.
fn start_redis() -> Option<(impl Sized, String)> {
    let program = installed("redis-server")?;
    let (port, dir) = (Port::any(), tempfile::tempdir().unwrap());
    let (number, path, addr) = (port.number().to_string(), dir.path().to_str().unwrap(), port.addr());
    // `hz` is how often it looks at the timeouts of blocking pops.
    let redis = Process::start(
        &program,
        &["--bind", "127.0.0.1", "--port", &number, "--dir", path, "--save", "", "--hz", "500"],
    );
    wait_until("Redis listens", || Client::connect(&addr).ok());
    Some(((redis, port, dir), addr))
}

/// The version of a Redis, and whether that is [`CURRENT`].
fn version_of(addr: &str) -> (String, bool) {
    let info = Client::connect(addr).unwrap().run("INFO server").text();
    let version = info.lines().find_map(|line| line.strip_prefix("redis_version:")).unwrap();
    let mut numbers = version.split('.').map(|number| number.parse().unwrap());
    (version.to_owned(), (numbers.next().unwrap(), numbers.next().unwrap()) >= CURRENT)
}

fn compare(nodes: usize) {
    let Some((_redis, addr)) = start_redis() else { return };
    let (version, is_current) = version_of(&addr);

    let mut cluster = Cluster::spread(nodes, nodes.min(3));
    let addrs: Vec<_> = cluster.nodes.iter_mut().map(addr_of).collect();
    let seed = from_env("GTSTORE_SEED").unwrap_or(nodes as u64);
    let rounds = from_env("GTSTORE_REDIS_ROUNDS").unwrap_or(ROUNDS_DEFAULT);
    let (mut grammar, mut tally) = (Grammar::new(seed, is_current), Tally::default());
    for round in 0..rounds as usize {
        let connect = |label, node: usize| Pair::connect(label, [addr.clone(), addrs[node % nodes].clone()]);
        let (main, other) = (connect("main", round), connect("other", round + 1));
        Round { grammar: &mut grammar, tally: &mut tally, main, other, nodes }.run(2 + round % 2);
        if tally.unexplained.len() >= UNEXPLAINED_MAX {
            break;
        }
    }

    println!(
        "Redis {version}, {nodes} nodes, seed {seed}. Each command: its runs, and those without an error"
    );
    tally.runs.iter().for_each(|(name, (runs, successes))| println!("{runs:8} {successes:8}  {name}"));
    println!("{:8} in all. Known differences:", tally.runs.values().map(|runs| runs.0).sum::<u64>());
    DIFFERENCES.iter().zip(tally.seen).for_each(|(known, seen)| println!("{seen:8}  {}", known.reason));
    assert!(tally.unexplained.is_empty(), "replies differ:\n{}", tally.unexplained.join("\n"));
    if is_current {
        assert_eq!(rare(&tally, rounds), [""; 0], "these commands ran too seldom: add them to commands.txt");
    }
}

/// The commands of the table that ran less often than once a round.
fn rare(tally: &Tally, rounds: u64) -> Vec<&'static str> {
    // Pub/sub has pushes, and so a comparison of its own.
    let specs =
        table::all().filter(|(group, _)| *group != "pubsub").flat_map(|(_, spec)| match spec.subcommands {
            [] => std::slice::from_ref(spec),
            subcommands => subcommands,
        });
    // A single Redis has no CLUSTER or SENTINEL, only Valkey has DELIFEQ, only we have NEXTEXPIRY, and help is prose.
    let is_comparable = |name: &&str| {
        !name.starts_with("cluster|")
            && !name.starts_with("sentinel|")
            && !["delifeq", "object|nextexpiry"].contains(name)
            && !name.ends_with("|help")
    };
    let names = specs.map(|spec| spec.name).filter(is_comparable);
    names.filter(|name| tally.runs.get(name).is_none_or(|runs| runs.0 < rounds)).collect()
}

/// Each command once, in a random order, on fresh connections.
struct Round<'a> {
    grammar: &'a mut Grammar,
    tally: &'a mut Tally,
    main: Pair,
    /// To another node, if there is one. It writes between WATCH and EXEC.
    other: Pair,
    nodes: usize,
}

impl Round<'_> {
    fn run(&mut self, protocol: usize) {
        self.on_main(&format!("HELLO {protocol}"));
        // Each node has its own settings, and its own copies of scripts.
        self.on_main("SCRIPT FLUSH");
        self.on_main("CONFIG SET slowlog-max-len 128");
        let lines = self.grammar.shuffled();
        let on_keys: Vec<_> = lines.iter().copied().filter(|line| self.is_for_multi(line)).collect();
        for (step, line) in lines.iter().enumerate() {
            if self.grammar.rng.once_in(2) {
                self.on_main("$fill");
            }
            if line.trim_start_matches('!').starts_with('X') {
                (0..4).for_each(|_| self.on_main("$flow"));
            }
            let words = self.grammar.command(line);
            if name_of(&words).starts_with("flush") {
                self.compare_data();
            }
            self.main.run(self.tally, &words);
            match name_of(&words) {
                "flushall" | "flushdb" => (0..8).for_each(|_| self.on_main("$fill")),
                "quit" | "monitor" | "reset" => self.on_main(&format!("HELLO {protocol}")),
                // A GET would read one copy from now on, which may be stale.
                "readonly" if self.nodes > 1 => self.on_main("READWRITE"),
                _ if step % 25 == 0 => self.transaction(&on_keys),
                _ => {}
            }
        }
        self.compare_data();
    }

    /// Whether a line's command is one on keys whose changes are the same on both sides.
    fn is_for_multi(&mut self, line: &str) -> bool {
        let name = name_of(&self.grammar.words(line.trim_start_matches('!')));
        let is_on_keys =
            table::find(name.as_bytes()).is_some_and(|spec| matches!(spec.class, Class::Keys(_)));
        // The pages of a scan cannot be followed there.
        is_on_keys
            && !["spop", "incrbyfloat", "hincrbyfloat", "pfcount", "evalsha", "evalsha_ro"].contains(&name)
            && !name.ends_with("scan")
    }

    fn transaction(&mut self, lines: &[&str]) {
        if self.grammar.rng.once_in(2) {
            self.on_main("WATCH $key $key $key");
            for _ in 0..self.grammar.rng.below(3) {
                let words = self.draw(lines);
                if self.grammar.rng.once_in(4) { &mut self.main } else { &mut self.other }
                    .run(self.tally, &words);
            }
        }
        self.on_main("MULTI");
        for _ in 0..self.grammar.rng.below(6) {
            let words = match self.grammar.rng.below(8) {
                0 => self.grammar.words("{PING|ECHO a|UNWATCH|$fill|$fill|@{MULTI|WATCH s1|NOTHING a}}"),
                _ => self.draw(lines),
            };
            self.main.run(self.tally, &words);
        }
        self.on_main("{EXEC|EXEC|EXEC|EXEC|EXEC|DISCARD}");
    }

    /// Reads every key of the main connection's database.
    fn compare_data(&mut self) {
        for key in self.main.run(self.tally, &["KEYS".to_owned(), "*".to_owned()]).items() {
            let mut run = |command: &str| {
                let mut words: Vec<_> = command.split(' ').map(str::to_owned).collect();
                words.insert(1, key.text());
                self.main.run(self.tally, &words).to_string()
            };
            run("PEXPIRETIME");
            let read = match &run("TYPE")[..] {
                "string" => "GET",
                "hash" => "HGETALL",
                "list" => "LRANGE 0 -1",
                "set" => "SMEMBERS",
                "stream" => "XRANGE - +",
                _ => "ZRANGE 0 -1 WITHSCORES",
            };
            run(read);
        }
    }

    fn draw(&mut self, lines: &[&str]) -> Vec<String> {
        let line = self.grammar.rng.pick(lines).unwrap();
        self.grammar.command(line)
    }

    fn on_main(&mut self, template: &str) {
        let words = self.grammar.words(template);
        self.main.run(self.tally, &words);
    }
}
