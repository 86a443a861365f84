//! The gate through which every system test passes, so that the tests do not starve each other's servers.
//!
//! A node takes a peer for unresponsive after 300 ms, so on an overloaded machine any test can meet an election or a
//! timeout that it has not caused. Each test therefore names its [`Kind`] in its attribute, and runs only beside tests
//! of that kind, as many as the cores allow. The gate also hands out the stopwatch with which a test bounds wall time.

use super::{record, test_name};
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Instant;

/// What a test asks of the machine.
#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    /// It mostly waits for the servers' timers, and takes about an eighth of a core.
    Light,
    /// It keeps a core busy, with a browser or with clients that never rest.
    Busy,
    /// It mostly waits, but bounds wall time, or would fail after a stall.
    Timed,
    /// It is both busy and timed.
    Alone,
}

impl Kind {
    /// The number of such tests that may run at a time.
    fn running_max(self) -> usize {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        match self {
            Self::Light => 4 * cores,
            Self::Busy | Self::Timed => cores,
            Self::Alone => 1,
        }
    }
}

/// A test's right to run. Dropping it makes room, and records the test's seconds in `target/tmp/test-times.tsv`.
pub struct Pass {
    began: Instant,
}

/// Tests are admitted in the order of their arrival, so that no kind can keep out another.
struct Queue {
    arrived: usize,
    admitted: usize,
    running: usize,
    /// The kind of the tests that run, or ran last.
    kind: Kind,
}

static QUEUE: Mutex<Queue> = Mutex::new(Queue { arrived: 0, admitted: 0, running: 0, kind: Kind::Light });
static CHANGED: Condvar = Condvar::new();

fn queue() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap()
}

/// Waits until the machine has room for a test. The attribute `#[test]` calls it.
pub fn enter(kind: Kind) -> Pass {
    let (running_max, mut queue) = (kind.running_max(), queue());
    let ticket = queue.arrived;
    queue.arrived += 1;
    let has_room = |queue: &Queue| queue.running == 0 || (queue.kind == kind && queue.running < running_max);
    let mut queue = CHANGED.wait_while(queue, |queue| queue.admitted != ticket || !has_room(queue)).unwrap();
    queue.admitted += 1;
    queue.running += 1;
    queue.kind = kind;
    CHANGED.notify_all();
    Pass { began: Instant::now() }
}

impl Drop for Pass {
    fn drop(&mut self) {
        queue().running -= 1;
        CHANGED.notify_all();
        record("test-times.tsv", &format!("{:.1}\t{}\n", self.began.elapsed().as_secs_f64(), test_name()));
    }
}

/// The present time, for a test that bounds or measures how long something takes. It fails a light test, which has no
/// core of its own, and so would measure its neighbours.
#[track_caller]
pub fn stopwatch() -> Instant {
    let kind = queue().kind;
    assert!(kind != Kind::Light, "a test that bounds wall time must be a `#[test(timed)]`");
    Instant::now()
}
