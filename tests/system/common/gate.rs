//! The gate through which every system test passes, so that the tests do not starve each other's servers.
//!
//! A node takes a peer for unresponsive after 300 ms, so on an overloaded machine any test can meet an election or a
//! timeout that it has not caused. Each test therefore says in its attribute what share of the machine it needs, and
//! waits here until that share is free. The gate is also the only source of a clock that bounds wall time.

use super::{record, test_name};
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard};
use std::time::Instant;

/// The number of light tests that share a core. They mostly wait for the servers' timers.
const PLACES_PER_CORE: usize = 3;

/// How much of the machine a test needs.
#[derive(Clone, Copy)]
pub enum Share {
    /// A part of a core.
    Light,
    /// A core.
    Busy,
    /// All cores.
    Alone,
}

/// A test's places. Dropping it frees them, and records the test's seconds in `target/tmp/test-times.tsv`.
pub struct Pass {
    places: usize,
    began: Instant,
}

/// Tests are admitted in the order of their arrival, so that light ones cannot keep out one that runs alone.
struct Queue {
    arrived: usize,
    admitted: usize,
    places_taken: usize,
    is_taken_alone: bool,
}

static QUEUE: Mutex<Queue> =
    Mutex::new(Queue { arrived: 0, admitted: 0, places_taken: 0, is_taken_alone: false });
static CHANGED: Condvar = Condvar::new();
static PLACES: LazyLock<usize> =
    LazyLock::new(|| PLACES_PER_CORE * std::thread::available_parallelism().map_or(1, usize::from));

fn queue() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap()
}

/// Waits until the machine has room for a test. The attribute `#[test]` calls it.
pub fn enter(share: Share) -> Pass {
    let places = match share {
        Share::Light => 1,
        Share::Busy => PLACES_PER_CORE,
        Share::Alone => *PLACES,
    };
    let mut queue = queue();
    let ticket = queue.arrived;
    queue.arrived += 1;
    let must_wait = |queue: &mut Queue| queue.admitted != ticket || queue.places_taken + places > *PLACES;
    let mut queue = CHANGED.wait_while(queue, must_wait).unwrap();
    queue.admitted += 1;
    queue.places_taken += places;
    queue.is_taken_alone = matches!(share, Share::Alone);
    CHANGED.notify_all();
    Pass { places, began: Instant::now() }
}

impl Drop for Pass {
    fn drop(&mut self) {
        queue().places_taken -= self.places;
        CHANGED.notify_all();
        record("test-times.tsv", &format!("{:.1}\t{}\n", self.began.elapsed().as_secs_f64(), test_name()));
    }
}

/// The present time, for a test that bounds or measures how long something takes. It fails any test that does not run
/// alone, because that one would measure its neighbours.
#[track_caller]
pub fn stopwatch() -> Instant {
    let is_alone = queue().is_taken_alone;
    assert!(is_alone, "only a `#[test(alone)]` may bound wall time");
    Instant::now()
}
