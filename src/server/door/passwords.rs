//! The queue of passwords that wait for their slow hash, and the two threads that compute it.
//!
//! A host whose last password was wrong is a *guesser*. Guessers share a thread of low priority, so that they slow
//! neither the loop nor the logins of other hosts. The other thread has the usual priority, so that an honest login
//! does not starve on a busy machine.
//!
//! Hosts take turns. Equal logins from one host, as from a pool that connects, share a check. An unknown user takes as
//! long as a known one.

use crate::limits::door::{
    GUESSERS_MAX, GUESSES_NICE, PASSWORD_CHECKS_MAX, PASSWORD_CHECKS_PER_HOST_MAX,
    WRONG_PASSWORD_REST_MS_MAX, WRONG_PASSWORD_REST_TIMES,
};
use crate::secret::Secret;
use crate::types::ConnId;
use gtstore_cluster::access::{HashMemory, PasswordHash, User};
use mio::Waker;
use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

/// The loop's side. Dropping it ends the threads.
pub(super) struct Passwords {
    /// The checks that have not begun.
    queue: Vec<Check>,
    /// The usual thread, and that of the guessers.
    workers: [Worker; 2],
    /// The latest last.
    guessers: VecDeque<IpAddr>,
}

struct Worker {
    questions: Sender<(PasswordHash, Secret)>,
    answers: Receiver<bool>,
    /// What its thread is working on.
    check: Option<Check>,
}

/// A password to check.
pub(super) struct Check {
    pub(super) host: IpAddr,
    /// The name that was given, and its user at that time.
    pub(super) name: String,
    pub(super) user: Option<Arc<User>>,
    pub(super) password: Secret,
    /// The connections that wait for it.
    pub(super) conns: Vec<ConnId>,
}

impl Passwords {
    /// Starts the threads, which wake the loop after each check.
    pub(super) fn start(waker: &Arc<Waker>) -> io::Result<Self> {
        let workers = [Worker::start(Arc::clone(waker), false)?, Worker::start(Arc::clone(waker), true)?];
        Ok(Self { queue: Vec::new(), workers, guessers: VecDeque::new() })
    }

    /// Queues a check. Returns the connections for which there is no room: its own, or those of a check that it
    /// displaces.
    pub(super) fn submit(&mut self, check: Check, is_open: impl Fn(ConnId) -> bool) -> Vec<ConnId> {
        self.drop_unwanted(is_open);
        // Room is tested first. Otherwise a full queue would tell at once whether a guess equals a waiting password.
        let (is_guesser, own) = self.rank(check.host);
        if own >= PASSWORD_CHECKS_PER_HOST_MAX {
            return check.conns;
        }
        let mut displaced = Vec::new();
        if self.queue.len() >= PASSWORD_CHECKS_MAX {
            let last = self.queue.iter().enumerate().map(|(at, other)| (self.rank(other.host), at)).max();
            match last.filter(|&(rank, _)| rank > (is_guesser, own + 1)) {
                Some((_, at)) => displaced = self.queue.remove(at).conns,
                None => return check.conns,
            }
        }
        let running = self.workers.iter_mut().filter_map(|worker| worker.check.as_mut());
        match running.chain(&mut self.queue).find(|other| other.equals(&check)) {
            Some(equal) => equal.conns.extend(check.conns),
            None => self.queue.push(check),
        }
        self.begin();
        displaced
    }

    /// Takes a finished check, with whether its password was right, and begins the next.
    pub(super) fn take_checked(&mut self, is_open: impl Fn(ConnId) -> bool) -> Option<(Check, bool)> {
        let (check, is_right) = self.workers.iter_mut().find_map(Worker::take_checked)?;
        self.guessers.retain(|&host| host != check.host);
        self.guessers.extend((!is_right).then_some(check.host));
        if self.guessers.len() > GUESSERS_MAX {
            self.guessers.pop_front();
        }
        // The sort is stable: the host that was served goes to the end.
        self.queue.sort_by_key(|other| other.host == check.host);
        self.drop_unwanted(is_open);
        self.begin();
        Some((check, is_right))
    }

    /// Whether a host is a guesser, and how many of its checks wait. The highest gives way first.
    fn rank(&self, host: IpAddr) -> (bool, usize) {
        (self.guessers.contains(&host), self.queue.iter().filter(|check| check.host == host).count())
    }

    fn drop_unwanted(&mut self, is_open: impl Fn(ConnId) -> bool) {
        self.queue.retain(|check| check.conns.iter().any(|&conn| is_open(conn)));
    }

    /// Gives each idle thread the first check of its kind.
    fn begin(&mut self) {
        for (worker, is_for_guessers) in self.workers.iter_mut().zip([false, true]) {
            let is_its = |check: &Check| self.guessers.contains(&check.host) == is_for_guessers;
            if worker.check.is_none()
                && let Some(at) = self.queue.iter().position(is_its)
            {
                worker.begin(self.queue.remove(at));
            }
        }
    }
}

impl Check {
    fn equals(&self, other: &Self) -> bool {
        (self.host, &self.name, &self.user) == (other.host, &other.name, &other.user)
            && self.password == other.password
    }
}

impl Worker {
    fn start(waker: Arc<Waker>, is_for_guessers: bool) -> io::Result<Self> {
        let ((questions, asked), (answer, answers)) = (mpsc::channel(), mpsc::channel());
        let name = if is_for_guessers { "guesses" } else { "passwords" };
        std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            // Only on Linux is the priority that of one thread.
            if is_for_guessers && cfg!(target_os = "linux") {
                let _ = rustix::process::nice(GUESSES_NICE);
            }
            verify(&asked, &answer, &waker);
        })?;
        Ok(Self { questions, answers, check: None })
    }

    fn begin(&mut self, check: Check) {
        let hash = check.user.as_ref().and_then(|user| user.password).unwrap_or(PasswordHash::NOBODY);
        // The thread ends only when this sender is dropped.
        let _ = self.questions.send((hash, check.password.clone()));
        self.check = Some(check);
    }

    fn take_checked(&mut self) -> Option<(Check, bool)> {
        let is_right = self.check.as_ref().and_then(|_| self.answers.try_recv().ok())?;
        Some((self.check.take()?, is_right))
    }
}

/// A thread.
fn verify(questions: &Receiver<(PasswordHash, Secret)>, answers: &Sender<bool>, waker: &Waker) {
    let mut memory = HashMemory::default();
    for (hash, password) in questions {
        let began = Instant::now();
        let is_right = hash.verify_in(&password, &mut memory);
        let rest = began.elapsed() * WRONG_PASSWORD_REST_TIMES;
        if answers.send(is_right).is_err() {
            return;
        }
        // The loop also looks for answers whenever anything else wakes it.
        let _ = waker.wake();
        if !is_right {
            std::thread::sleep(rest.min(Duration::from_millis(WRONG_PASSWORD_REST_MS_MAX)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Thread = (Receiver<(PasswordHash, Secret)>, Sender<bool>);

    /// The queue, with the test in the place of both threads.
    struct Bench {
        passwords: Passwords,
        threads: [Thread; 2],
        /// Connections below this have closed.
        first_open: u64,
    }

    impl Bench {
        fn new() -> Self {
            let pair = || {
                let ((questions, asked), (answer, answers)) = (mpsc::channel(), mpsc::channel());
                (Worker { questions, answers, check: None }, (asked, answer))
            };
            let (usual, low) = (pair(), pair());
            let passwords =
                Passwords { queue: Vec::new(), workers: [usual.0, low.0], guessers: VecDeque::new() };
            Self { passwords, threads: [usual.1, low.1], first_open: 0 }
        }

        /// Returns the connections that are turned away.
        fn submit(&mut self, conn: u64, host: u8, password: &str) -> Vec<ConnId> {
            let (host, password, conns) =
                ([192, 0, 2, host].into(), Secret::new(password), vec![ConnId(conn)]);
            let check = Check { host, name: "nobody".to_owned(), user: None, password, conns };
            self.passwords.submit(check, |conn| conn.0 >= self.first_open)
        }

        /// Lets a thread finish. Returns the password, and how many connections have waited for it.
        fn finish(&mut self, thread: usize, is_right: bool) -> (String, usize) {
            let (hash, password) = self.threads[thread].0.try_recv().unwrap();
            assert_eq!(hash, PasswordHash::NOBODY, "an unknown user is checked too");
            self.threads[thread].1.send(is_right).unwrap();
            let (check, _) = self.passwords.take_checked(|conn| conn.0 >= self.first_open).unwrap();
            (password.expose().to_owned(), check.conns.len())
        }
    }

    #[test]
    fn a_guesser_moves_to_its_own_thread_and_a_pool_shares_one_check() {
        let mut bench = Bench::new();
        let taken =
            (0..100).filter(|&conn| bench.submit(conn, 1, &format!("guess {conn}")).is_empty()).count();
        assert_eq!(taken, 1 + PASSWORD_CHECKS_PER_HOST_MAX);
        assert!((100..600).all(|conn| bench.submit(conn, 2, "pool").is_empty()));
        assert_eq!(bench.finish(0, false), ("guess 0".to_owned(), 1));
        assert_eq!(bench.finish(0, true), ("pool".to_owned(), 500), "while the guesses stand still");
        assert!(bench.threads[0].0.try_recv().is_err());
        assert_eq!(bench.finish(1, true).0, "guess 1");
        assert_eq!(bench.finish(0, true).0, "guess 2", "a right password ends it");
    }

    #[test]
    fn a_few_hosts_that_fill_the_queue_do_not_keep_another_out() {
        let mut bench = Bench::new();
        (0..200).for_each(|conn| drop(bench.submit(conn, (conn % 10) as u8, &format!("guess {conn}"))));
        assert_eq!(bench.passwords.queue.len(), PASSWORD_CHECKS_MAX);
        let displaced = bench.submit(200, 99, "honest");
        assert!(displaced.len() == 1 && displaced != [ConnId(200)], "{displaced:?}");
        let turn = (0..=10).position(|_| bench.finish(0, false).0 == "honest");
        assert!(turn.is_some(), "it waits for one guess of each host");
    }

    #[test]
    fn the_passwords_of_closed_connections_are_not_checked() {
        let mut bench = Bench::new();
        (0..5).for_each(|conn| drop(bench.submit(conn, 1, &format!("password {conn}"))));
        bench.first_open = 4;
        assert_eq!([bench.finish(0, true).0, bench.finish(0, true).0], ["password 0", "password 4"]);
    }
}
