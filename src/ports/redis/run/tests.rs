//! A runner in front of a real node that is alone in its cluster. The invariants are checked after every call.

use super::*;
use bytes::Bytes;
use gtstore_node::io::{Input, Output};
use gtstore_node::testing::{Cluster, options};
use gtstore_protocol::ring::{Durability, KeyspaceSettings, Placement};
use gtstore_protocol::types::{ClientId, ConnId};
use gtstore_protocol::wire::client::{ClientReply, DataRequest, Provenance};

struct Stage {
    runner: Runner,
    cluster: Cluster,
    /// Requests of the runner that the node has not been given yet.
    sent: Vec<LocalRequest>,
    /// The outcomes of the jobs, in the order in which they ended.
    outcomes: Vec<Outcome>,
}

impl Stage {
    fn new() -> Self {
        Self::within(Budget::default())
    }

    fn within(budget: Budget) -> Self {
        let options =
            gtstore_node::Options { budget, cache_bytes: 32 << 20, segment_bytes: 1 << 20, ..options("") };
        let mut cluster = Cluster::begin_with((1, 1), Durability::Os, options, |table| {
            table.create_keyspace("redis-0", KeyspaceSettings::strong(1, Durability::Os)).unwrap();
        });
        cluster.host(1).for_ports = Some(Vec::new());
        Self {
            runner: Runner::new(Options {
                id: ClientId(1 << 64),
                durability: Durability::Os,
                placement: Placement::Spread,
            }),
            cluster,
            sent: Vec::new(),
            outcomes: Vec::new(),
        }
    }

    fn check(&self) {
        assert_eq!(self.runner.check_invariants(), Ok(()));
    }

    fn submit(&mut self, conn: u64, job: Job) {
        self.runner.submit(JobId { conn: ConnId(conn), number: 0 }, job);
        self.check();
    }

    /// Lets the runner do all that is due.
    fn advance(&mut self) {
        while let Some(request) = self.runner.advance(&Local::of(self.cluster.node(1), self.cluster.now())) {
            self.sent.push(request);
            self.check();
        }
        self.check();
        self.outcomes.extend(self.runner.take_done().map(|done| done.outcome));
        self.check();
    }

    /// The node serves the requests that were sent, and 20 ms pass.
    fn serve(&mut self) {
        self.cluster.turn(1, self.sent.drain(..).map(Input::Local));
        self.cluster.settle();
        self.cluster.jump(20);
        for output in self.cluster.host(1).for_ports.replace(Vec::new()).unwrap() {
            match output {
                Output::Reply { request, message: ClientReply::Data(reply), .. } => {
                    self.runner.on_reply(self.cluster.now().mono, request, &reply);
                }
                Output::Page { request, page } => self.runner.on_page(request, page),
                _ => {}
            }
            self.check();
        }
    }

    /// Refuses the reads and writes that were sent, in the place of the node. Each refusal arrives twice.
    fn refuse(&mut self, reason: Rejection) {
        let reply = DataReply { by: Provenance::default(), result: DataResult::Refused(reason.into()) };
        for request in self.sent.extract_if(.., |it| matches!(it, LocalRequest::Data(_))).collect::<Vec<_>>()
        {
            let LocalRequest::Data(requests) = request else { continue };
            for (id, _) in requests.iter().chain(&requests) {
                self.runner.on_reply(self.cluster.now().mono, *id, &reply);
                self.check();
            }
        }
    }

    /// Serves requests until this many jobs have ended in all.
    fn finish(&mut self, jobs: usize) {
        for _ in 0..2000 {
            self.advance();
            if self.outcomes.len() == jobs {
                return;
            }
            self.serve();
        }
        panic!("{} of {jobs} jobs have ended", self.outcomes.len());
    }

    /// Starts three RENAMEs of one key as tasks, without batching. One fetches its keys, and two wait behind it.
    fn with_queue() -> Self {
        let mut stage = Self::new();
        stage.submit(0, commands(&["SET a 1"]));
        stage.finish(1);
        (1..=3).for_each(|conn| stage.submit(conn, Job::Call(Database::default(), call("RENAME a b"))));
        stage.advance();
        stage
    }
}

fn call(line: &str) -> Call {
    Call::parse(line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).unwrap()
}

fn commands(lines: &[&str]) -> Job {
    let mut commands = Box::<Commands>::default();
    lines.iter().for_each(|line| commands.push(&call(line)));
    Job::Commands(Database::default(), commands)
}

/// One of several jobs, which take different ways through the runner.
fn any_job(random: &mut SplitMix) -> Job {
    let database = Database::default();
    let queued = |line| DatabaseCall { database: Database::default(), call: call(line) };
    match random.draw() % 12 {
        0 => commands(&["SET a 1", "RPUSH list x", "GET b"]),
        1 => commands(&["MGET a b"]),
        2 => commands(&["RENAME a b"]),
        3 | 4 => Job::Call(database, call("RENAME a b")),
        5 => Job::Call(database, call("LMOVE list other LEFT RIGHT")),
        6 => Job::Call(database, call("KEYS *")),
        7 => Job::Pop(database, call("BLPOP list other 0"), Waiter { id: 1, cause: Cause::Turn }),
        8 => Job::Look(database, call("BLPOP list other 0")),
        9 => Job::Watch(database, vec!["a".into(), "b".into()]),
        10 => Job::Exec(vec![queued("INCR n"), queued("COPY a c")], Vec::new()),
        // Nobody creates this database, so the job times out.
        _ => Job::Call(Database::Numbered(1), call("GET a")),
    }
}

#[test]
fn only_a_lone_write_that_surely_changes_its_key_and_has_a_short_reply_goes_straight_to_its_key() {
    let cases: [(&[&str], bool, Reply); 9] = [
        (&["SET a 1"], true, Reply::OK),
        (&["INCR a"], true, Reply::Integer(2)),
        (&["SETNX a 0"], false, Reply::Integer(0)),
        (&["DEL absent"], false, Reply::Integer(0)),
        (&["SET a 3 EX 100"], false, Reply::OK),
        (&["HSET a f v"], true, Reply::WRONG_TYPE),
        (&["SET a 4 GET"], false, Reply::Bulk("3".into())),
        (&["GETDEL a"], false, Reply::Bulk("4".into())),
        (&["INCR a", "INCR a"], false, Reply::Integer(1)),
    ];
    let mut stage = Stage::new();
    stage.submit(0, commands(&["SETEX other 100 1"]));
    stage.finish(1);
    for (lines, is_lone, reply) in cases {
        stage.outcomes.clear();
        stage.submit(0, commands(lines));
        stage.advance();
        let [LocalRequest::Data(requests)] = &stage.sent[..] else { panic!("{:?}", stage.sent) };
        let [(_, DataRequest::Put { terms, .. })] = &requests[..] else { panic!("{requests:?}") };
        assert_eq!(terms.key == "a", is_lone, "{lines:?}");
        stage.finish(1);
        let Some(Outcome::Commands(_, mut replies)) = stage.outcomes.pop() else { panic!("{lines:?}") };
        assert_eq!(replies.next(), Some(reply), "{lines:?}");
    }
}

#[test]
fn lone_writes_that_overtake_each_other_at_one_key_all_take_effect() {
    let mut stage = Stage::new();
    stage.submit(0, commands(&["SET a 0"]));
    stage.finish(1);
    for conn in 1..=2 {
        stage.submit(conn, commands(&["INCR a"]));
        stage.cluster.jump(5);
        stage.advance();
    }
    assert_eq!(stage.sent.len(), 2);
    stage.sent.reverse();
    stage.finish(3);
    let replies = stage.outcomes.drain(1..).map(|outcome| match outcome {
        Outcome::Commands(_, mut replies) => replies.next(),
        _ => None,
    });
    assert_eq!(replies.collect::<Vec<_>>(), [1, 2].map(|sum| Some(Reply::Integer(sum))));
}

#[test]
fn commands_that_queue_at_one_key_take_effect_in_their_order() {
    let mut stage = Stage::with_queue();
    stage.finish(4);
    let is_ok = |outcome: &Outcome| matches!(outcome, Outcome::Reply(reply) if *reply == Reply::OK);
    assert_eq!(stage.outcomes[1..].iter().map(is_ok).collect::<Vec<_>>(), [true, false, false]);
}

#[test]
fn of_a_crowd_that_would_commit_with_large_values_in_hand_some_are_refused() {
    let (mut stage, value) = (Stage::within(Budget { bytes: 64 << 20 }), "v".repeat(600_000));
    for n in 1..=12 {
        stage.submit(0, commands(&[&format!("SET from{n} {value}")]));
        stage.finish(n);
    }
    stage.outcomes.clear();
    for n in 1..=12 {
        stage.submit(n, Job::Call(Database::default(), call(&format!("RENAME from{n} to{n}"))));
    }
    stage.finish(12);
    let count = |expected: Reply| {
        stage.outcomes.iter().filter(|it| matches!(it, Outcome::Reply(reply) if *reply == expected)).count()
    };
    let (applied, refused) = (count(Reply::OK), count(errors::refusal(Rejection::Overloaded)));
    assert!(applied > 0 && refused > 0 && applied + refused == 12, "{:?}", stage.outcomes);
}

#[test]
fn a_value_that_a_write_has_removed_is_delivered_however_small_the_memory_budget_is() {
    let (mut stage, value) = (Stage::within(Budget { bytes: 64 << 20 }), "v".repeat(5_000_000));
    stage.submit(0, commands(&[&format!("SET large {value}")]));
    stage.finish(1);
    stage.submit(0, Job::Call(Database::default(), call("GETDEL large")));
    stage.finish(2);
    let Some(Outcome::Reply(reply)) = stage.outcomes.pop() else { panic!() };
    assert!(reply == Reply::Bulk(value.into()), "{:.200}", format!("{reply:?}"));
}

#[test]
fn a_command_with_more_keys_than_the_node_has_memory_for_is_refused_before_any_request() {
    let mut stage = Stage::within(Budget { bytes: 64 << 20 });
    let keys: Vec<String> = (0..50_000).map(|key| key.to_string()).collect();
    stage.submit(0, Job::Call(Database::default(), call(&format!("MGET {}", keys.join(" ")))));
    stage.advance();
    assert!(stage.sent.is_empty());
    assert!(
        matches!(&stage.outcomes[..], [Outcome::Reply(reply)] if *reply == gtstore_values::TOO_MUCH_MEMORY)
    );
}

#[test]
fn a_read_whose_reply_only_its_leader_had_the_memory_for_is_refused() {
    let mut stage = Stage::within(Budget { bytes: 128 << 20 });
    stage.cluster.host(1).node.note_memory(120 << 20, 0);
    stage.submit(0, commands(&[&format!("RPUSH list{}", " x".repeat(100_000))]));
    stage.advance();
    assert!(stage.sent.is_empty() && stage.outcomes.pop().is_some(), "a full node sends no such command");
    stage.cluster.host(1).node.note_memory(0, 0);
    for job in 1..=4 {
        stage.submit(0, commands(&[&format!("RPUSH list{}", " x".repeat(100_000))]));
        stage.finish(job);
    }
    // The runner sends the batch while its node is full, and the node runs it when it is empty.
    stage.cluster.host(1).node.note_memory(120 << 20, 0);
    stage.submit(0, commands(&["LRANGE list 0 -1"]));
    stage.advance();
    stage.cluster.host(1).node.note_memory(0, 0);
    stage.serve();
    stage.finish(5);
    let Some(Outcome::Commands(_, Replies::Same(1, reply))) = stage.outcomes.pop() else {
        panic!("it was decoded")
    };
    assert_eq!(reply, gtstore_values::TOO_MUCH_MEMORY);
}

#[test]
fn entries_are_the_last_reply_if_the_outcome_for_a_later_stream_is_unknown() {
    for (reason, is_last) in [(Rejection::Unconfirmed, true), (Rejection::BadCommand, false)] {
        let mut stage = Stage::new();
        let lines = ["XADD a 1-1 f v", "XADD b 1-1 f v", "XGROUP CREATE a g 0", "XGROUP CREATE b g 0"];
        for line in lines {
            stage.submit(0, commands(&[line]));
            stage.finish(1);
            stage.outcomes.clear();
        }
        let work = Work::of(Database::default(), call("XREADGROUP GROUP g c NOACK STREAMS a b > >"));
        let task = Box::new(streams::StreamByStream::of(&work).unwrap());
        stage.runner.open_jobs += 1;
        stage.runner.spawn(JobId { conn: ConnId(0), number: 0 }, task, None);
        stage.advance();
        let asks_second_stream = (0..100).any(|_| {
            stage.serve();
            stage.advance();
            !stage.sent.is_empty()
        });
        assert!(asks_second_stream);
        // A task that is abandoned must deliver its entries too.
        stage.submit(0, Job::Abandon);
        let has_ended = (0..2000).any(|_| {
            stage.refuse(reason);
            stage.cluster.jump(20);
            stage.advance();
            !stage.outcomes.is_empty()
        });
        assert!(has_ended);
        let outcome = stage.outcomes.remove(0);
        assert_eq!(matches!(outcome, Outcome::Last(_)), is_last, "{outcome:?}");
        let outcome = if let Outcome::Last(inner) = outcome { *inner } else { outcome };
        let Outcome::Reply(Reply::Keyed(entries)) = outcome else { panic!("{outcome:?}") };
        assert_eq!(entries.into_iter().map(|(key, _)| key).collect::<Vec<_>>(), [Reply::bulk("a")]);
    }
}

#[test]
fn every_job_ends_despite_refusals_timeouts_abandoning_and_new_tables() {
    let reasons =
        [Rejection::Overloaded, Rejection::Unconfirmed, Rejection::MajorityLost, Rejection::Stopping];
    for seed in 0..8 {
        let (mut stage, mut random, mut jobs) = (Stage::new(), SplitMix(seed), 0);
        for _ in 0..400 {
            match random.draw() % 40 {
                0..12 => {
                    stage.submit(random.draw() % 4, any_job(&mut random));
                    jobs += 1;
                }
                12..24 => stage.advance(),
                24..33 => stage.serve(),
                33..37 => stage.refuse(reasons[random.draw() as usize % reasons.len()]),
                37 => stage.submit(random.draw() % 4, Job::Abandon),
                38 => stage.cluster.jump(1500),
                _ => stage.cluster.change_table(|table| {
                    let (id, _) = table.keyspace("redis-0").unwrap();
                    // The table refuses this while too many old keyspaces drain.
                    let _ = table.replace_keyspace(id);
                }),
            }
        }
        stage.finish(jobs);
        // Dropping the watches ends their renewals, of which one may be in flight.
        stage.outcomes.clear();
        stage.serve();
        stage.cluster.jump(crate::limits::REDIS_WATCH_RENEWAL_MS);
        stage.advance();
        assert!(!stage.runner.is_due() && stage.runner.deadline().is_none(), "seed {seed}");
    }
}

#[test]
fn a_corrupted_state_breaks_an_invariant() {
    let assert_breaks = |expected: &str, corrupt: fn(&mut Runner)| {
        let mut stage = Stage::with_queue();
        stage.submit(4, commands(&["GET a"]));
        stage.advance();
        corrupt(&mut stage.runner);
        let error = stage.runner.check_invariants().unwrap_err();
        assert!(error.contains(expected), "{error}");
    };
    fn first(runner: &mut Runner) -> &mut Running {
        runner.tasks.iter_mut().map(|(_, running)| running).find(|running| running.in_flight > 0).unwrap()
    }
    assert_breaks("4 jobs are open", |runner| _ = runner.tasks.remove(1));
    assert_breaks("is in 2 places", |runner| runner.ready.push_back(0));
    assert_breaks("has ended", |runner| _ = runner.paused.insert((Instant(0), 99)));
    assert_breaks("is in 0 places", |runner| runner.key_queues = KeyQueues::default());
    assert_breaks("counts 3 requests in flight, and has 2", |runner| first(runner).in_flight += 1);
    assert_breaks("does not await", |runner| first(runner).answers.clear());
    assert_breaks("the keys that have a queue differ", |runner| first(runner).queued_at = None);
    assert_breaks("which is not in flight", |runner| runner.batches = Batches::default());
    assert_breaks("has 0 flights", |runner| {
        runner.flights = Flights::new(Options {
            id: ClientId(1),
            durability: Durability::Os,
            placement: Placement::Spread,
        });
    });
}
