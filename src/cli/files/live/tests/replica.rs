//! The replica between a model of a master and a model of the cluster, with lag, expiries and lost writes.

use crate::files::collection::commands::Words;
use crate::files::collection::stream::DROPPED_PENDING;
use crate::files::live::changes::{Change, Name, changes_of};
use crate::files::live::replica::{Outcome, Replica};
use crate::files::live::source::Dumped;
use crate::files::live::values::{self, Room};
use bytes::Bytes;
use gtstore_protocol::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::ring::Level;
use gtstore_values::call::Call;
use gtstore_values::commands::{Stored, View};
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, VecDeque};
use twox_hash::XxHash3_64;

const ROOM: Room = Room { value_bytes_max: 1000, level: Level::NEWEST };
/// What the master runs. `#` is a number, and `@` a time in the near future.
const COMMANDS: &str = "INCR n|INCR n|PEXPIREAT n @|PERSIST n|SET s # PXAT @|SET s # KEEPTTL|APPEND s #|MSET s # n #|\
    RPUSH a #|RPUSH a #|RPOPLPUSH a b|LMOVE b c LEFT RIGHT|LMOVE c a RIGHT LEFT|LPOP c|PEXPIREAT b @|RENAME c b|\
    HSET h f #|HINCRBY h g 1|HPEXPIREAT h @ FIELDS 1 g|HPERSIST h FIELDS 1 g|PEXPIREAT h @|SADD t #|SMOVE t u #|DEL u";

/// Keys with a clock.
#[derive(Default)]
struct Keys {
    stored: BTreeMap<Bytes, Stored>,
    now_ms: u64,
}

#[derive(Default)]
struct World {
    master: Keys,
    cluster: Keys,
    /// The commands that the master has sent and the replica has not taken, and how many it has sent in all.
    stream: VecDeque<Words>,
    offset: u64,
    seed: u64,
    /// One batch in this many fails, before or after it is applied; 0 for none.
    fails_once_in: u64,
    fetched: u64,
}

fn words(line: &str) -> Words {
    line.split(' ').map(|word| word.to_owned().into()).collect()
}

impl Keys {
    /// Runs a command. Returns its reply, and whether it has changed a key.
    fn run(&mut self, words: Words) -> (Reply, bool) {
        let (call, mut view) = (Call::parse(words).unwrap(), View::new(self.now_ms, 0, VALUE_BYTES_MAX));
        call.keys().for_each(|key| view.load(key.clone(), self.stored.get(key).cloned()));
        let (reply, changes) = (call.run(&mut view), Vec::from_iter(view.take_changes()));
        for (key, stored) in changes.iter().cloned() {
            drop(if let Some(it) = stored { self.stored.insert(key, it) } else { self.stored.remove(&key) });
        }
        (reply, !changes.is_empty())
    }

    fn dump(&mut self, key: &Bytes) -> Option<Dumped> {
        let [payload, expiry] =
            ["DUMP", "PEXPIRETIME"].map(|name| self.run(vec![name.into(), key.clone()]).0);
        let (Reply::Bulk(payload), Reply::Integer(ms)) = (payload, expiry) else { return None };
        Some(Dumped { payload, expiry_ms: ms.try_into().ok() })
    }

    fn content(&mut self) -> Vec<Option<(Bytes, Option<u64>)>> {
        words("n s a b c h t u")
            .iter()
            .map(|key| self.dump(key).map(|it| (it.payload, it.expiry_ms)))
            .collect()
    }
}

impl World {
    fn draw(&mut self, bound: u64) -> u64 {
        self.seed += 1;
        XxHash3_64::oneshot(&self.seed.to_le_bytes()) % bound
    }

    /// Lets time pass. As a master does, the model sends a delete for each key and field that expires.
    fn wait(&mut self, ms: u64) {
        let has_field = |keys: &mut Keys| keys.run(words("HEXISTS h g")).0 == Reply::Integer(1);
        let (had_field, before) = (has_field(&mut self.master), self.master.content());
        (self.master.now_ms, self.cluster.now_ms) = (self.master.now_ms + ms, self.cluster.now_ms + ms);
        let mut deletes =
            Vec::from_iter((had_field && !has_field(&mut self.master)).then(|| words("HDEL h g")));
        for (key, held) in words("n s a b c h t u").into_iter().zip(before) {
            deletes.extend(
                (held.is_some() && self.master.dump(&key).is_none()).then(|| vec!["DEL".into(), key]),
            );
        }
        self.offset += deletes.len() as u64;
        self.stream.extend(deletes);
    }

    fn write(&mut self, line: &str) {
        if self.master.run(words(line)).1 {
            self.offset += 1;
            self.stream.push_back(words(line));
        }
    }

    fn write_any(&mut self) {
        let lines = Vec::from_iter(COMMANDS.split('|'));
        let line = lines[self.draw(lines.len() as u64) as usize];
        let (number, time) = (self.draw(4), self.master.now_ms + 1 + self.draw(40));
        self.write(&line.replace('#', &number.to_string()).replace('@', &time.to_string()));
    }

    /// Takes up to `count` commands from the stream, and settles them as the mover does.
    fn round(&mut self, replica: &mut Replica, count: usize) {
        for _ in 0..count.min(self.stream.len()) {
            let words = self.stream.pop_front().unwrap();
            let offset = self.offset - self.stream.len() as u64;
            for change in changes_of(0, words) {
                match change {
                    Change::Run(name, words) => replica.run(offset, &name, words),
                    Change::Move { source, pop, target, push } => {
                        replica.shift(offset, (&source, pop), (&target, push));
                    }
                    Change::Fetch(name) => replica.fetch(offset, &name),
                    other => panic!("{other:?}"),
                }
            }
        }
        while replica.queued_keys() > 0 || replica.doubtful().next().is_some() {
            self.drain(replica);
            for name in Vec::from_iter(replica.doubtful().cloned()) {
                let commands =
                    values::fetched(&name, self.master.dump(&name.key), ROOM, &mut Default::default());
                replica.refresh(self.offset, &name, commands.clone().unwrap_or_default());
                commands.err().into_iter().for_each(|why| replica.reject(&name, why));
                self.fetched += 1;
            }
        }
        replica.pass(self.offset - self.stream.len() as u64);
    }

    fn drain(&mut self, replica: &mut Replica) {
        while replica.queued_keys() > 0 {
            for mut batch in replica.take_batches() {
                let fails = self.fails_once_in > 0 && self.draw(self.fails_once_in) == 0;
                let commands =
                    if fails && self.draw(2) == 0 { Vec::new() } else { std::mem::take(&mut batch.commands) };
                let replies = commands.into_iter().map(|words| self.cluster.run(words).0).collect();
                replica.report(batch, if fails { Outcome::Failed } else { Outcome::Replies(replies) });
            }
        }
        replica.rest();
    }
}

#[test]
fn the_copy_ends_equal_however_it_lags_and_whichever_writes_fail() {
    for seed in 0..60 {
        let mut replica = Replica::new();
        let mut world =
            World { seed: seed << 32, fails_once_in: [0, 10][seed as usize % 2], ..World::default() };
        for _ in 0..25 {
            for _ in 0..world.draw(12) {
                world.write_any();
                let ms = world.draw(4);
                world.wait(ms);
            }
            let count = world.draw(12) as usize;
            world.round(&mut replica, count);
        }
        world.round(&mut replica, usize::MAX);
        assert_eq!(world.cluster.content(), world.master.content(), "seed {seed}");
    }
}

#[test]
fn a_key_that_was_renewed_just_in_time_at_the_source_survives_the_lag() {
    let (mut world, mut replica) = (World::default(), Replica::new());
    ["HSET h f 1", "PEXPIREAT h 10"].into_iter().for_each(|line| world.write(line));
    world.round(&mut replica, 2);
    ["HSET h g 2", "PEXPIREAT h 900"].into_iter().for_each(|line| world.write(line));
    world.wait(20);
    world.round(&mut replica, 2);
    assert_eq!((world.cluster.run(words("HLEN h")).0, world.fetched), (Reply::Integer(2), 1));
}

#[test]
fn a_queue_is_followed_without_being_fetched() {
    let (mut world, mut replica) = (World::default(), Replica::new());
    for job in 0..300 {
        [&format!("LPUSH a {job}")[..], "RPOPLPUSH a b", "LMOVE b c RIGHT LEFT"]
            .into_iter()
            .for_each(|line| world.write(line));
    }
    world.round(&mut replica, usize::MAX);
    assert_eq!((world.cluster.run(words("LLEN c")).0, world.fetched), (Reply::Integer(300), 0));
    assert_eq!(world.cluster.content(), world.master.content());
}

#[test]
fn a_key_that_does_not_fit_is_left_out_whole_until_it_is_replaced() {
    let (mut world, mut replica) = (World::default(), Replica::new());
    let (large, long) = ("x".repeat(ROOM.value_bytes_max + 1), "k".repeat(KEY_BYTES_MAX + 1));
    for line in
        ["RPUSH b old", &format!("RPUSH a 1 {large}"), "RENAME a b", "RPUSH b 2", &format!("INCR {long}")]
    {
        world.write(line);
        world.round(&mut replica, 1);
    }
    let rejected = Vec::from_iter(replica.take_rejected().into_iter().map(|(Name { key, .. }, _)| key.len()));
    assert_eq!((rejected, world.cluster.stored.len()), (vec![1, long.len()], 0));
    ["SET b small", &format!("DEL {long}")].into_iter().for_each(|line| world.write(line));
    world.round(&mut replica, 2);
    assert_eq!((replica.unfit().len(), world.cluster.content()), (0, world.master.content()));
}

#[test]
fn a_stream_whose_pending_entry_cannot_be_restored_is_reported() {
    for (level, rejected) in [(Level::TEN, &[DROPPED_PENDING][..]), (Level::ELEVEN, &[])] {
        let (mut world, mut replica) = (World::default(), Replica::new());
        for line in ["XADD x 1 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "XDEL x 1"] {
            world.write(line);
        }
        let name = Name { database: 0, key: "x".into() };
        let commands = values::fetched(
            &name,
            world.master.dump(&name.key),
            Room { level, ..ROOM },
            &mut Default::default(),
        );
        replica.refresh(world.offset, &name, commands.unwrap());
        world.drain(&mut replica);
        assert_eq!(Vec::from_iter(replica.take_rejected().into_iter().map(|(_, why)| why)), rejected);
    }
}

#[test]
fn a_probe_is_in_the_batch_of_its_command() {
    let [source, target] = ["a", "b"].map(|key| Name { database: 0, key: key.into() });
    let mut replica = Replica::new();
    replica.run(1, &target, words("PEXPIREAT b 10"));
    assert_eq!(replica.take_batches().len(), 1);
    // The push must wait for the element of its pop, and the target may expire meanwhile.
    replica.shift(2, (&source, words("RPOP a")), (&target, words("LPUSH b")));
    let mut batches = replica.take_batches();
    assert_eq!(Vec::from_iter(batches.iter().map(|batch| &batch.name)), [&source]);
    replica.report(batches.remove(0), Outcome::Replies(vec![Reply::Bulk("job".into())]));
    assert_eq!(replica.take_batches()[0].commands, [words("EXISTS b"), words("LPUSH b job")]);
}
