//! Tests of Lua scripts for what cannot be compared with a real Redis: batches, limits, and the rights of callers.

use super::*;
use crate::commands::{Kind, Stored};
use crate::limits::{REDIS_SCRIPT_BYTES_MAX, REDIS_SCRIPTS_BYTES};
use crate::runs::{Batch, Commands, Draft, Outside, Progress, Terms, decode_progress};
use crate::single_key::{Held, Setting, decode_replies};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Instant, SectorId, WallMs};
use gtstore_protocol::wire::client::Action;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

const RELEASE: &str =
    "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";

/// A mock leader that stores strings. The key `far` is not available to it.
#[derive(Default)]
struct Leader {
    scripts: Interpreter,
    keys: BTreeMap<Bytes, Bytes>,
    is_full: bool,
}

fn call(words: &[&str]) -> Call {
    Call::parse(words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).unwrap()
}

fn eval_as(grants: Option<&Grants>, text: &str, rest: &[&str]) -> Call {
    let mut call = call(&[&["eval", text], rest].concat());
    Library::default().add(text.as_bytes()).unwrap().bind(&mut call, grants);
    call
}

fn eval(text: &str) -> Call {
    eval_as(None, text, &["0"])
}

fn commands(calls: &[Call]) -> Commands {
    let mut commands = Commands::default();
    calls.iter().for_each(|call| commands.push(call));
    commands
}

impl Leader {
    fn run(&mut self, commands: &Commands) -> Progress {
        let (mut draft, terms) = (Draft::default(), Terms { key_bytes_max: KEY_BYTES_MAX, knows_time: true });
        draft.add(commands, &commands.run(terms, |_| SectorId(0)).unwrap());
        let Action::Redis { batch, .. } = draft.seal(7) else { panic!() };
        let (batch, names) = (Batch::decode(&batch).unwrap(), RefCell::new(Vec::new()));
        let fetch = |key: &Bytes| {
            let stored = self.keys.get(key).cloned().map(|bytes| Stored {
                kind: Kind::String,
                bytes,
                expiry_ms: None,
            });
            (key != "far")
                .then(|| Held { stored, version: 1 })
                .inspect(|_| names.borrow_mut().push(key.clone()))
        };
        let held = batch.keys().iter().map(|it| fetch(&it.key)).collect();
        let setting = Setting {
            now: WallMs(1000),
            value_bytes_max: 1 << 20,
            is_full: self.is_full,
            writes: true,
            planted: Planted::NONE,
        };
        let ran = batch.run_with(
            held,
            setting,
            None,
            Some(Outside {
                fetch: &fetch,
                index: None,
                scripts: Some(&self.scripts),
                receivers: &|_| 1,
                write_quorum: 2,
                keyspace: "redis-3",
            }),
        );
        for (at, stored) in ran.changes {
            let key = names.borrow()[at].clone();
            match stored {
                Some(stored) => self.keys.insert(key, stored.bytes),
                None => self.keys.remove(&key),
            };
        }
        decode_progress(ran.replies.all).unwrap().remove(0)
    }

    /// Loads the call's script into the leader, runs the call, and returns its reply.
    fn ask(&mut self, call: Call) -> Reply {
        let _ = self.scripts.learn(call.args.last().unwrap());
        decode_replies(self.run(&commands(&[call])).replies).next().unwrap()
    }

    fn error(&mut self, call: Call) -> String {
        let Reply::Error(error) = self.ask(call) else { panic!("no error") };
        error.text.into_owned()
    }
}

#[test]
fn a_script_travels_by_its_digest_until_the_leader_asks_for_its_text() {
    let (mut leader, text) = (Leader::default(), "return redis.call('incr', 'n')");
    let mut commands = commands(&[eval(text), eval(text)]);
    let asked = leader.run(&commands);
    assert!(asked.count == 0 && !asked.is_barred && !asked.replies.is_empty());
    assert!(commands.spell_out() && !commands.spell_out());
    assert_eq!(commands.first_call().unwrap().args, eval(text).args);
    assert_eq!(decode_replies(leader.run(&commands).replies).collect::<Vec<_>>(), [1, 2].map(Reply::Integer));
}

#[test]
fn a_script_sees_the_commands_before_it_also_on_keys_that_it_does_not_name() {
    let (mut leader, text) = (Leader::default(), "return redis.call('mget', 'a', 'b', 'c')");
    leader.keys.insert("c".into(), "old".into());
    leader.scripts.learn(text.as_bytes()).unwrap();
    let calls =
        [call(&["set", "a", "1"]), call(&["append", "b", "2"]), eval(text), call(&["set", "c", "new"])];
    let reply = decode_replies(leader.run(&commands(&calls)).replies).nth(2);
    assert_eq!(reply, Some(Reply::bulks(["1", "2", "old"].map(Bytes::from))));
}

#[test]
fn a_script_that_needs_a_key_of_another_group_changes_nothing_even_if_it_catches_the_error() {
    let (mut leader, text) = (Leader::default(), "redis.call('set', 'a', 1) pcall(redis.call, 'get', 'far')");
    leader.scripts.learn(text.as_bytes()).unwrap();
    let ran = leader.run(&commands(&[eval(text)]));
    assert!(ran.count == 0 && ran.is_barred && leader.keys.is_empty());
}

#[test]
fn writes_stay_after_an_error_of_the_script_and_not_after_one_of_a_limit() {
    let mut leader = Leader::default();
    for (ending, why) in [
        ("while true do pcall(function() while true do end end) end", "too long"),
        ("local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 1e6) .. i end", "was ended"),
        ("for i = 1, 1e9 do redis.call('get', 'k' .. i) end", "too "),
        (
            "redis.pcall('setrange', 'b', 2^40, 'x') redis.pcall('setrange', 'b', 2^28, 'x')",
            "maximum allowed size",
        ),
        ("local t = {} t[1] = t return t", "nested too deeply"),
        ("local t = {} for i = 1, 50 do t = {t, t} end return t", "too large"),
    ] {
        let error = leader.error(eval(&format!("redis.call('set', 'a', 1) {ending}")));
        assert!(error.contains(why) && leader.keys.is_empty(), "{ending}: {error}");
    }
    let error = leader.error(eval("redis.call('set', 'a', 'x')\nredis.call('incr', 'a')"));
    assert!(
        error.starts_with("ERR value is not an integer") && error.ends_with("on @user_script:2."),
        "{error}"
    );
    assert_eq!(leader.keys[&Bytes::from("a")], "x");
}

/// A leader whose clock advances by a millisecond at each reading.
fn slow_leader() -> Leader {
    thread_local!(static NOW: Cell<Instant> = const { Cell::new(Instant(0)) });
    let clock = || NOW.replace(NOW.get().after_ms(1));
    Leader { scripts: Interpreter::new(Some(clock), Level::NEWEST), ..Leader::default() }
}

#[test]
fn the_clock_ends_a_script_while_a_reply_or_its_result_is_converted() {
    let mut leader = slow_leader();
    let mget = |count| format!("return #redis.call('mget'{})", ", 'a'".repeat(count));
    assert_eq!(leader.ask(eval(&mget(20))), Reply::Integer(20));
    assert!(leader.error(eval(&mget(220))).contains("too long"));
    let result = "redis.call('set', 'a', 1) local t = {} for i = 1, 8 do t = {t, t} end return t";
    assert!(leader.error(eval(result)).contains("too long") && leader.keys.is_empty());
}

#[test]
fn a_script_that_is_slow_in_few_steps_ends_its_batch() {
    let text = "for i = 1, 1e4 do end";
    for (mut leader, count) in [(Leader::default(), 5), (slow_leader(), 1)] {
        leader.scripts.learn(text.as_bytes()).unwrap();
        assert_eq!(leader.run(&commands(&vec![eval(text); 5])).count, count);
    }
}

#[test]
fn long_keys_keep_their_order_until_all_nodes_hash_them_whole() {
    let order = |level| {
        let text = "local t, order = {}, 0 for i = 1, 8 do t[i .. ('x'):rep(40)] = i end \
                    for _, i in pairs(t) do order = 10 * order + i end return order";
        Leader { scripts: Interpreter::new(None, level), ..Leader::default() }.ask(eval(text))
    };
    // At cluster feature level 10, `pairs` must visit keys in the same order as in release 0.2.0.
    assert_eq!(order(Level::TEN), Reply::Integer(82765413));
    assert_ne!(order(Level::ELEVEN), order(Level::TEN));
}

#[test]
fn each_command_of_a_script_needs_the_rights_of_its_caller() {
    let (read, write) = (vec!["db/*".parse().unwrap()], vec!["db/ann:*".parse().unwrap()]);
    let grants = Grants {
        user: "ann".into(),
        keyspace: "db".into(),
        rights: Rights { read, write, roles: Vec::new() },
    };
    let (mut leader, copy) = (Leader::default(), "return redis.call('copy', 'bob:1', ARGV[1])");
    leader.keys.insert("bob:1".into(), "x".into());
    assert_eq!(leader.ask(eval_as(Some(&grants), copy, &["0", "ann:1"])), Reply::Integer(1));
    let error = leader.error(eval_as(Some(&grants), copy, &["0", "bob:2"]));
    assert!(
        error.starts_with("NOPERM ann lacks a right: write db/bob:2") && leader.keys.len() == 2,
        "{error}"
    );
}

#[test]
fn in_a_full_database_a_script_may_add_only_after_it_has_removed_something() {
    let mut leader = Leader { is_full: true, ..Leader::default() };
    leader.keys.insert("job".into(), "x".into());
    let script = |first: &str| eval(&format!("redis.call({first}) return redis.call('set', 'taken', 1)"));
    for first in ["'get', 'job'", "'del', 'absent'", "'lpop', 'absent'", "'expire', 'job', 100"] {
        assert!(leader.error(script(first)).starts_with("OOM") && leader.keys.len() == 1, "{first}");
    }
    assert_eq!(leader.ask(script("'del', 'job'")), Reply::OK);
    assert_eq!(Vec::from_iter(leader.keys.keys()), ["taken"]);

    // A script that has removed data may add data to a full database. The other commands of its MULTI may not.
    let (mut multi, remove) = (Commands::default(), "redis.call('del', 'taken')");
    leader.scripts.learn(remove.as_bytes()).unwrap();
    multi.push_multi(std::iter::empty(), [eval(remove), call(&["set", "more", "1"])].iter());
    let reply = decode_replies(leader.run(&multi).replies).next().unwrap();
    assert!(matches!(&reply, Reply::Error(error) if error.text.starts_with("OOM")), "{reply:?}");
}

#[test]
fn a_first_line_can_forbid_writes() {
    let mut leader = Leader::default();
    assert!(
        leader.error(eval("#!lua flags=no-writes\nredis.call('del', 'a')")).contains("read-only scripts")
    );
    assert_eq!(leader.ask(eval("#!lua flags=allow-oom\nreturn redis.call('del', 'a')")), Reply::Integer(0));
}

#[test]
fn a_lock_script_is_recognised_in_any_layout_but_not_with_another_meaning() {
    let laid_out =
        RELEASE.replace("'get',", "\"GET\" , ").replace(" then ", "\n\tthen -- it's ours\r\n") + ";";
    assert!(is_lock_script(laid_out.as_bytes()));
    for other in [
        RELEASE.replace("==", "~="),
        RELEASE.replace("KEYS", "keys"),
        RELEASE.replace("return 0", "return0"),
        format!("--[[ ]] do return 7 end\n{RELEASE}"),
        format!("{RELEASE} '"),
    ] {
        assert!(!is_lock_script(other.as_bytes()), "{other}");
    }
}

#[test]
fn a_node_keeps_the_scripts_in_use_and_a_bounded_number_of_others() {
    let mut library = Library::default();
    let used = library.add(b"return 0").unwrap().digest;
    for number in 1..20_000 {
        library.add(format!("return {number}").as_bytes()).unwrap();
        assert!(number % 1000 != 0 || library.find(used).is_some());
    }
    assert!(library.count() <= REDIS_SCRIPTS_BYTES / 2048 && library.find(Digest::of(b"return 1")).is_none());
    assert!(library.add(&vec![b' '; REDIS_SCRIPT_BYTES_MAX + 1]).is_err());
}
