//! The queue of passwords that wait for their slow hash, and the thread that computes it.
//!
//! Hosts take turns, so one that guesses delays another's login by one check at a time. Equal logins from one host, as
//! from a pool that connects, share a check. An unknown user takes as long as a known one.

use crate::access::{PasswordHash, User};
use crate::limits::door::{
    PASSWORD_CHECKS_MAX, PASSWORD_CHECKS_PER_HOST_MAX, WRONG_PASSWORD_REST_MS_MAX, WRONG_PASSWORD_REST_TIMES,
};
use crate::secret::Secret;
use crate::types::ConnId;
use mio::Waker;
use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

/// The loop's side. Dropping it ends the thread.
pub(super) struct Passwords {
    /// The thread is checking the first.
    queue: VecDeque<Check>,
    questions: Sender<(PasswordHash, Secret)>,
    answers: Receiver<bool>,
}

struct Check {
    host: IpAddr,
    name: String,
    user: Option<Arc<User>>,
    password: Secret,
    conns: Vec<ConnId>,
}

/// A finished check.
pub(super) struct Checked {
    /// The connections that wait for it.
    pub(super) conns: Vec<ConnId>,
    /// The user as it was when they asked, if there was one.
    pub(super) user: Option<Arc<User>>,
    pub(super) is_right: bool,
}

impl Passwords {
    /// Starts the thread, which wakes the loop after each check.
    pub(super) fn start(waker: Arc<Waker>) -> io::Result<Self> {
        let ((questions, asked), (answer, answers)) = (mpsc::channel(), mpsc::channel());
        std::thread::Builder::new()
            .name("passwords".to_owned())
            .spawn(move || check(&asked, &answer, &waker))?;
        Ok(Self { queue: VecDeque::new(), questions, answers })
    }

    /// Queues a login under a name, with that name's user. Returns false if there is no room.
    pub(super) fn submit(
        &mut self,
        (conn, host): (ConnId, IpAddr),
        (name, user): (String, Option<Arc<User>>),
        password: Secret,
    ) -> bool {
        let (all, own) = (self.queue.len(), self.queue.iter().filter(|check| check.host == host).count());
        // Room is tested first. Otherwise a full queue would tell at once whether a guess equals a waiting password.
        if all >= PASSWORD_CHECKS_MAX || own >= PASSWORD_CHECKS_PER_HOST_MAX {
            return false;
        }
        let is_equal = |it: &&mut Check| {
            (it.host, &it.name, &it.user) == (host, &name, &user) && it.password == password
        };
        match self.queue.iter_mut().find(is_equal) {
            Some(check) => check.conns.push(conn),
            None => {
                self.queue.push_back(Check { host, name, user, password, conns: vec![conn] });
                if all == 0 {
                    self.begin();
                }
            }
        }
        true
    }

    /// Takes a finished check, and begins the next.
    pub(super) fn take_checked(&mut self) -> Option<Checked> {
        let is_right = self.queue.front().and_then(|_| self.answers.try_recv().ok())?;
        let Check { host, user, conns, .. } = self.queue.pop_front()?;
        // The sort is stable: the host that was served goes to the end.
        self.queue.make_contiguous().sort_by_key(|check| check.host == host);
        self.begin();
        Some(Checked { conns, user, is_right })
    }

    fn begin(&self) {
        if let Some(Check { user, password, .. }) = self.queue.front() {
            let hash = user.as_ref().and_then(|user| user.password).unwrap_or(PasswordHash::NOBODY);
            // The thread ends only when this sender is dropped.
            let _ = self.questions.send((hash, password.clone()));
        }
    }
}

/// The thread.
fn check(questions: &Receiver<(PasswordHash, Secret)>, answers: &Sender<bool>, waker: &Waker) {
    // Only on Linux is the priority that of one thread. Without it, checks merely compete with the loop.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::nice(crate::limits::door::PASSWORD_THREAD_NICE);
    for (hash, password) in questions {
        let began = Instant::now();
        let is_right = hash.verify(&password);
        let rest = began.elapsed() * WRONG_PASSWORD_REST_TIMES;
        if answers.send(is_right).is_err() || waker.wake().is_err() {
            return;
        }
        if !is_right {
            std::thread::sleep(rest.min(Duration::from_millis(WRONG_PASSWORD_REST_MS_MAX)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_that_guesses_neither_fills_the_queue_nor_goes_first_and_a_pool_shares_one_check() {
        let ((questions, asked), (answer, answers)) = (mpsc::channel(), mpsc::channel());
        let mut passwords = Passwords { queue: VecDeque::new(), questions, answers };
        let mut submit = |conn: u64, host: u8, password: String| {
            passwords.submit(
                (ConnId(conn), [192, 0, 2, host].into()),
                ("ann".to_owned(), None),
                Secret::new(password),
            )
        };
        let taken = (0..100).filter(|&guess| submit(guess, 1, format!("guess {guess}"))).count();
        assert_eq!(taken, PASSWORD_CHECKS_PER_HOST_MAX);
        assert!((100..600).all(|conn| submit(conn, 2, "the pool's".to_owned())));
        let mut next = || {
            assert_eq!(asked.try_iter().map(|(hash, _)| hash).collect::<Vec<_>>(), [PasswordHash::NOBODY]);
            answer.send(false).unwrap();
            passwords.take_checked().unwrap().conns.len()
        };
        assert_eq!([next(), next(), next()], [1, 500, 1]);
    }
}
