//! The threads that compute the slow hashes of passwords. The login code decides which thread checks which password.

use crate::limits::{
    GUESSES_NICE, HASH_SHARING_BUDGET_BYTES, WRONG_PASSWORD_REST_MS_MAX, WRONG_PASSWORD_REST_TIMES,
};
use gtstore_access::{HashMemory, PasswordHash};
use gtstore_net::platform::Platform;
use gtstore_ports::auth::Checker;
use gtstore_protocol::limits::access::PASSWORD_COST;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::secret::Secret;
use mio::Waker;
use std::io;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// The event loop's handles to the threads, one for each [`Checker`]. Dropping this ends the threads.
pub(crate) struct Checkers {
    threads: [Thread; Checker::ALL.len()],
    shared: Arc<Shared>,
}

/// The memory in which both threads hash, if the node has too little for two hashes.
#[derive(Default)]
struct Shared(OnceLock<Mutex<HashMemory>>);

impl Shared {
    fn run<T>(&self, own: &mut HashMemory, hash: impl FnOnce(&mut HashMemory) -> T) -> T {
        match self.0.get() {
            Some(memory) => hash(&mut memory.lock().unwrap_or_else(PoisonError::into_inner)),
            None => hash(own),
        }
    }
}

struct Thread {
    questions: Sender<(Job, Secret)>,
    answers: Receiver<bool>,
    hashes: Receiver<Option<PasswordHash>>,
}

/// What to do with a password.
enum Job {
    Verify(PasswordHash),
    Hash { salt: u128 },
}

impl Checkers {
    /// Starts the threads, which wake the loop after each check.
    pub(crate) fn start(waker: &Arc<Waker>) -> io::Result<Self> {
        let shared = Arc::<Shared>::default();
        let [usual, guesses] =
            Checker::ALL.map(|checker| Thread::start(Arc::clone(waker), checker, Arc::clone(&shared)));
        Ok(Self { threads: [usual?, guesses?], shared })
    }

    /// Sets the memory of a hash aside if the budget is small, because a node that is full could not spare it later.
    pub(crate) fn set_budget(&self, budget: Budget) {
        if budget.bytes < HASH_SHARING_BUDGET_BYTES {
            self.shared.0.get_or_init(|| Mutex::new(HashMemory::resident(PASSWORD_COST.0)));
        }
    }

    pub(crate) fn begin(&self, by: Checker, hash: PasswordHash, password: Secret) {
        // The send cannot fail, because the thread ends only when this sender is dropped.
        let _ = self.threads[by as usize].questions.send((Job::Verify(hash), password));
    }

    /// Queues a new password to be hashed.
    pub(crate) fn hash(&self, password: Secret, salt: u128) {
        let _ = self.threads[Checker::Usual as usize].questions.send((Job::Hash { salt }, password));
    }

    /// Takes the result for the oldest password queued by `hash`, if it is finished.
    pub(crate) fn hashed(&self) -> Option<Option<PasswordHash>> {
        self.threads[Checker::Usual as usize].hashes.try_recv().ok()
    }

    /// The checks that have finished, each with whether its password was right.
    pub(crate) fn finished(&self) -> impl Iterator<Item = (Checker, bool)> {
        Checker::ALL
            .into_iter()
            .zip(&self.threads)
            .filter_map(|(by, it)| Some((by, it.answers.try_recv().ok()?)))
    }
}

impl Thread {
    fn start(waker: Arc<Waker>, checker: Checker, shared: Arc<Shared>) -> io::Result<Self> {
        let ((questions, asked), (answer, answers)) = (mpsc::channel(), mpsc::channel());
        let (hashed, hashes) = mpsc::channel();
        let name = if checker == Checker::Guesses { "guesses" } else { "passwords" };
        std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            if checker == Checker::Guesses {
                let _ = Platform::current().lower_thread_priority(GUESSES_NICE);
            }
            work(&asked, &answer, &hashed, &waker, &shared);
        })?;
        Ok(Self { questions, answers, hashes })
    }
}

fn work(
    questions: &Receiver<(Job, Secret)>,
    answers: &Sender<bool>,
    hashes: &Sender<Option<PasswordHash>>,
    waker: &Waker,
    shared: &Shared,
) {
    let mut memory = HashMemory::default();
    for (job, password) in questions {
        let hash = match job {
            Job::Verify(hash) => hash,
            Job::Hash { salt } => {
                // A failed send is ignored: it only means that the event loop has exited.
                let _ = hashes.send(
                    shared.run(&mut memory, |it| PasswordHash::new_in(&password, salt, PASSWORD_COST, it)),
                );
                let _ = waker.wake();
                continue;
            }
        };
        let began = Instant::now();
        let is_right = shared.run(&mut memory, |it| hash.verify(&password, it));
        let rest = began.elapsed() * WRONG_PASSWORD_REST_TIMES;
        if answers.send(is_right).is_err() {
            return;
        }
        // A failed wakeup is harmless: the event loop also collects results whenever anything else wakes it.
        let _ = waker.wake();
        if !is_right {
            std::thread::sleep(rest.min(Duration::from_millis(WRONG_PASSWORD_REST_MS_MAX)));
        }
    }
}
