//! Locks: `gtstore lock`, and the library's.

mod transparent;

use super::{Dev, GTSTORE, code, is_running, job, kill, run, text};
use crate::common::gate::stopwatch;
use crate::common::{Timer, wait_until};
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::sync::Mutex;
use std::time::Duration;

/// A lease that no test outlasts.
const LONG: Duration = Duration::from_secs(600);
const SHORT: Duration = Duration::from_secs(3);

/// A `gtstore lock` whose command runs, and has left an orphan in a session of its own.
struct Held {
    child: Child,
    holder: u64,
    command: u64,
    orphan: u64,
}

impl Held {
    /// `on_term` is the command's trap for SIGTERM; empty to ignore it.
    fn start(dev: &Dev, lease: Duration, on_term: &str) -> Self {
        let script =
            format!("trap '{on_term}' TERM; sleep 60 & echo $PPID $$ $(setsid sleep 60 >&- & echo $!); wait");
        let lease = format!("{}s", lease.as_secs());
        let args =
            ["-m", dev.manager(), "-k", "s", "lock", "job", "--lease", &lease, "--", "sh", "-c", &script];
        let mut child = job().args(args).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let line = BufReader::new(child.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let pids: Vec<u64> = line.split(' ').map(|pid| pid.parse().unwrap()).collect();
        Self { child, holder: pids[0], command: pids[1], orphan: pids[2] }
    }

    fn is_at_work(&self) -> bool {
        is_running(self.command) || is_running(self.orphan)
    }

    /// Waits for its exit code, and checks that it has left nothing running.
    fn end(&mut self) -> i32 {
        let status = wait_until("lock ends", || self.child.try_wait().unwrap());
        assert!(!self.is_at_work());
        status.code().unwrap()
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn the_command_gets_input_and_fence_and_its_exit_code_is_passed_on() {
    let dev = Dev::strong();
    let script = format!("cat; echo $GTSTORE_FENCE; '{GTSTORE}' -k s get job -o json >&2; exit 42");
    let output =
        run(dev.manager(), &["-k", "s", "lock", "job", "--", "sh", "-c", &script], b"\"version\":\"");
    assert_eq!(code(&output), 42, "{output:?}");
    assert!(text(&output.stderr).contains(&text(&output.stdout).replace('\n', "\"")), "{output:?}");
    dev.ends("-k s lock job --no-wait -- ./no-such-program", 127, "cannot run");
    dev.ends("-k s lock job --lease 10ms -- true", 2, "1 second to 1 day");
    dev.ends("-k s get job", 3, "not found");
}

#[test]
fn a_lock_outlasts_its_lease_and_a_node_and_is_released_after_a_signal() {
    let dev = Dev::strong();
    let mut held = Held::start(&dev, SHORT, "exit 9");
    let fence = dev.version_of("job");
    assert!(dev.in_strong("get job").starts_with(&format!("pid {} on", held.holder)));
    assert_eq!(dev.ends("-k s lock job --no-wait -- echo ran", 6, "is held"), "");
    let written = dev.in_strong("expire job 3s -o plain");
    let leader: u64 = written.split('\t').nth(1).unwrap().parse().unwrap();
    kill("KILL", dev.nodes().iter().find(|node| node["id"] == leader).unwrap()["pid"].as_u64().unwrap());
    dev.ends("-k s lock job --wait 5s -- true", 6, "is held");
    assert_eq!(dev.version_of("job"), fence);
    kill("TERM", held.child.id().into());
    assert_eq!(held.end(), 9);
    dev.in_strong("lock job --no-wait -- true");
}

#[test(timed)]
fn without_a_majority_even_a_stubborn_command_ends_within_the_lease() {
    let dev = Dev::strong();
    let lease = 2 * SHORT;
    let mut held = Held::start(&dev, lease, "");
    dev.pids()[..2].iter().for_each(|&pid| kill("KILL", pid));
    let cut_off = stopwatch();
    wait_until("the command ends", || (!held.is_at_work()).then_some(()));
    assert!(cut_off.elapsed() < lease);
    assert_eq!(held.end(), 5);
}

#[test]
fn a_holder_whose_key_was_taken_ends_its_command_and_leaves_the_key() {
    let dev = Dev::strong();
    let mut held = Held::start(&dev, SHORT, "");
    dev.in_strong("put job mine");
    assert_eq!(held.end(), 5);
    assert_eq!(dev.in_strong("get job"), "mine");
}

#[test]
fn killing_either_process_ends_the_command_before_the_lock_is_free() {
    let dev = Dev::strong();
    let mut first = Held::start(&dev, LONG, "");
    first.child.kill().unwrap();
    dev.in_strong("lock job --wait 30s -- true");
    assert!(!first.is_at_work());
    let mut second = Held::start(&dev, SHORT, "");
    kill("KILL", second.holder);
    assert_eq!(second.end(), 128 + 9);
    dev.in_strong("lock job --wait 30s -- true");
}

#[test]
fn the_command_dies_with_its_holder_even_if_the_other_process_cannot_act() {
    let dev = Dev::strong();
    let mut held = Held::start(&dev, LONG, "");
    kill("STOP", held.child.id().into());
    kill("KILL", held.holder);
    wait_until("the command dies", || (!is_running(held.command)).then_some(()));
    kill("CONT", held.child.id().into());
    assert_eq!(held.end(), 128 + 9);
}

#[test(story)]
fn holders_take_turns_with_rising_fences() {
    let dev = Dev::strong();
    let fences = Mutex::new(Vec::new());
    let contend = || {
        let mut store = dev.strong_store();
        for _ in 0..10 {
            let lock = store.lock("job", LONG).unwrap();
            let mut alone = fences.try_lock().expect("no other holder");
            assert_eq!(store.get("job").unwrap().version(), Some(lock.fence()));
            alone.push(lock.fence());
        }
    };
    std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(contend))));
    assert!(fences.into_inner().unwrap().is_sorted_by(|one, next| one < next));
}

#[test(timed)]
fn a_lock_is_renewed_while_its_program_is_busy_until_it_is_broken() {
    let dev = Dev::strong();
    let mut store = dev.strong_store();
    let first = store.lock("job", SHORT).unwrap();
    let lease = Timer::start(SHORT);
    wait_until("the lock has outlived its first lease", || {
        assert!(first.is_held());
        lease.is_over().then_some(())
    });
    assert!(first.is_held() && store.try_lock("job", LONG, Duration::ZERO).unwrap().is_none());
    store.delete("job").unwrap();
    let second = store.try_lock("job", LONG, Duration::ZERO).unwrap().unwrap();
    wait_until("the first holder notices", || (!first.is_held()).then_some(()));
    first.release().unwrap();
    assert_eq!(dev.version_of("job"), second.fence());
}
