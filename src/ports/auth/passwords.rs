//! The queue of passwords that wait for their slow hash. The shell computes it, on one thread for each
//! [`Checker`].
//!
//! A host whose last few passwords were wrong is a *guesser*. Guessers share a thread of low priority, so that they
//! slow neither the loop nor the logins of other hosts. The other thread has the usual priority, so that an honest
//! login does not starve on a busy machine, even after a typing mistake.
//!
//! Hosts take turns. Equal logins from one host, as from a pool that connects, share a check. An unknown user takes as
//! long as a known one.

use super::{Checker, Context, Output};
use crate::limits::{
    GUESSER_MISTAKES, MISTAKEN_HOSTS_MAX, PASSWORD_CHECKS_MAX, PASSWORD_CHECKS_PER_HOST_MAX,
};
use gtstore_access::{PasswordHash, User};
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::ConnId;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

/// The checks that wait, and those that run.
#[derive(Default)]
pub(super) struct Passwords {
    /// The checks that have not begun.
    queue: Vec<Check>,
    /// What each [`Checker`] is working on.
    running: [Option<Check>; Checker::ALL.len()],
    /// Each host's number of consecutive wrong passwords, up to [`GUESSER_MISTAKES`]. The most recent host is last.
    mistaken: VecDeque<(IpAddr, u8)>,
}

/// A password to check.
pub(super) struct Check {
    pub(super) host: IpAddr,
    /// The user name that was given. `user` is the user who had that name when the check was queued.
    pub(super) name: String,
    pub(super) user: Option<Arc<User>>,
    pub(super) password: Secret,
    /// The connections that wait for this check.
    pub(super) conns: Vec<ConnId>,
}

impl Passwords {
    /// Queues a check. Returns the connections for which there is no room: its own, or those of a check that it
    /// displaces.
    pub(super) fn submit(&mut self, cx: &mut Context<'_>, check: Check) -> Vec<ConnId> {
        self.drop_unwanted(cx);
        // Test for room before looking for an equal check. Otherwise a full queue would reveal at once whether a guess
        // equals a waiting password.
        let (mistakes, own) = self.rank(check.host);
        if own >= PASSWORD_CHECKS_PER_HOST_MAX {
            return check.conns;
        }
        let mut displaced = Vec::new();
        if self.queue.len() >= PASSWORD_CHECKS_MAX {
            let last = self.queue.iter().enumerate().map(|(at, other)| (self.rank(other.host), at)).max();
            match last.filter(|&(rank, _)| rank > (mistakes, own + 1)) {
                Some((_, at)) => displaced = self.queue.remove(at).conns,
                None => return check.conns,
            }
        }
        let running = self.running.iter_mut().flatten();
        match running.chain(&mut self.queue).find(|other| other.equals(&check)) {
            Some(equal) => equal.conns.extend(check.conns),
            None => self.queue.push(check),
        }
        self.begin(cx);
        displaced
    }

    /// Takes the check that a checker has finished, and begins the next.
    pub(super) fn finish(&mut self, cx: &mut Context<'_>, by: Checker, is_right: bool) -> Option<Check> {
        let check = self.running[by as usize].take()?;
        let mistakes = GUESSER_MISTAKES.min(self.mistakes(check.host) + 1);
        self.mistaken.retain(|&(host, _)| host != check.host);
        self.mistaken.extend((!is_right).then_some((check.host, mistakes)));
        if self.mistaken.len() > MISTAKEN_HOSTS_MAX {
            self.mistaken.pop_front();
        }
        // Move the other checks of the host that was just served to the end of the queue, so that hosts take turns. The
        // sort is stable, so the order is otherwise kept.
        self.queue.sort_by_key(|other| other.host == check.host);
        self.drop_unwanted(cx);
        self.begin(cx);
        Some(check)
    }

    fn mistakes(&self, host: IpAddr) -> u8 {
        self.mistaken.iter().find(|entry| entry.0 == host).map_or(0, |entry| entry.1)
    }

    /// A host's number of wrong passwords, and its number of queued checks. If the queue is full, the host that ranks
    /// highest loses a check first.
    fn rank(&self, host: IpAddr) -> (u8, usize) {
        (self.mistakes(host), self.queue.iter().filter(|check| check.host == host).count())
    }

    fn drop_unwanted(&mut self, cx: &Context<'_>) {
        self.queue.retain(|check| check.conns.iter().any(|&conn| cx.is_open(conn)));
    }

    /// Gives each idle checker the first queued check that is meant for it.
    fn begin(&mut self, cx: &mut Context<'_>) {
        for by in Checker::ALL {
            let is_its =
                |check: &Check| (self.mistakes(check.host) == GUESSER_MISTAKES) == (by == Checker::Guesses);
            if self.running[by as usize].is_none()
                && let Some(at) = self.queue.iter().position(is_its)
            {
                let Check { user, password, .. } = self.running[by as usize].insert(self.queue.remove(at));
                let hash = user.as_ref().and_then(|user| user.password).unwrap_or(PasswordHash::NOBODY);
                cx.out.push(Output::Check { by, hash, password: password.clone() });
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

#[cfg(test)]
mod tests {
    use super::Checker::{Guesses, Usual};
    use super::*;
    use gtstore_protocol::certificate::Proof;
    use gtstore_protocol::types::Now;

    /// The password queue under test. The test plays the part of both threads that check passwords.
    #[derive(Default)]
    struct Bench {
        passwords: Passwords,
        out: Vec<Output>,
        /// Connections below this have closed.
        first_open: u64,
    }

    impl Bench {
        fn with<T>(&mut self, act: impl FnOnce(&mut Passwords, &mut Context<'_>) -> T) -> T {
            let proof = Proof { peer: ([192, 0, 2, 1], 1).into(), is_encrypted: true, certificate: None };
            let proof = |conn: ConnId| (conn.0 >= self.first_open).then(|| proof.clone());
            act(&mut self.passwords, &mut Context { now: Now::default(), proof: &proof, out: &mut self.out })
        }

        /// Returns the connections that are turned away.
        fn submit(&mut self, conn: u64, host: u8, password: &str) -> Vec<ConnId> {
            let (host, password, conns) =
                ([192, 0, 2, host].into(), Secret::new(password), vec![ConnId(conn)]);
            let check = Check { host, name: "nobody".to_owned(), user: None, password, conns };
            self.with(|passwords, cx| passwords.submit(cx, check))
        }

        /// Lets a checker finish. Returns the password, and how many connections have waited for it.
        fn finish(&mut self, checker: Checker, is_right: bool) -> (String, usize) {
            let at = self.out.iter().position(|it| matches!(it, Output::Check { by, .. } if *by == checker));
            let Output::Check { hash, password, .. } = self.out.remove(at.unwrap()) else { panic!() };
            assert_eq!(hash, PasswordHash::NOBODY, "an unknown user is checked too");
            let check = self.with(|passwords, cx| passwords.finish(cx, checker, is_right)).unwrap();
            (password.expose().to_owned(), check.conns.len())
        }
    }

    #[test]
    fn a_guesser_moves_to_its_own_thread_and_a_pool_shares_one_check() {
        let mut bench = Bench::default();
        let taken =
            (0..100).filter(|&conn| bench.submit(conn, 1, &format!("guess {conn}")).is_empty()).count();
        assert_eq!(taken, 1 + PASSWORD_CHECKS_PER_HOST_MAX);
        assert!((100..600).all(|conn| bench.submit(conn, 2, "pool").is_empty()));
        assert_eq!(bench.finish(Usual, false), ("guess 0".to_owned(), 1));
        assert_eq!(bench.finish(Usual, true), ("pool".to_owned(), 500));
        assert_eq!([bench.finish(Usual, false).0, bench.finish(Usual, false).0], ["guess 1", "guess 2"]);
        assert!(bench.passwords.running[0].is_none());
        bench.submit(600, 3, "honest");
        assert_eq!(bench.finish(Usual, true).0, "honest", "while the guesses stand still");
        assert_eq!(bench.finish(Guesses, false).0, "guess 3");
        assert_eq!(bench.finish(Guesses, true).0, "guess 4");
        assert_eq!(bench.finish(Usual, true).0, "guess 5", "a right password ends it");
    }

    #[test]
    fn a_login_after_typing_mistakes_keeps_the_usual_priority_and_its_turn() {
        let mut bench = Bench::default();
        for (conn, password) in (0..).zip(["secrte", "Secret", "secret"]) {
            bench.submit(conn, 1, password);
        }
        assert_eq!(bench.finish(Usual, false).0, "secrte");
        bench.submit(3, 2, "one");
        bench.submit(4, 2, "other");
        assert_eq!(bench.finish(Usual, false).0, "Secret");
        assert_eq!([(); 3].map(|()| bench.finish(Usual, true).0), ["one", "secret", "other"]);
    }

    #[test]
    fn a_few_hosts_that_fill_the_queue_do_not_keep_another_out() {
        let mut bench = Bench::default();
        (0..200).for_each(|conn| drop(bench.submit(conn, (conn % 10) as u8, &format!("guess {conn}"))));
        assert_eq!(bench.passwords.queue.len(), PASSWORD_CHECKS_MAX);
        let displaced = bench.submit(200, 99, "honest");
        assert!(displaced.len() == 1 && displaced != [ConnId(200)], "{displaced:?}");
        let turn = (0..=10).position(|_| bench.finish(Usual, false).0 == "honest");
        assert!(turn.is_some(), "it waits for one guess of each host");
    }

    #[test]
    fn a_guesser_gives_way_before_a_host_with_more_waiting_checks() {
        let mut bench = Bench::default();
        (0..5).for_each(|conn| drop(bench.submit(conn, 99, &format!("guess {conn}"))));
        (0..GUESSER_MISTAKES).for_each(|_| drop(bench.finish(Usual, false)));
        // Guess 3 is being checked, and guess 4 waits.
        let mut submit = |conn| bench.submit(conn, (conn % 20) as u8, &format!("honest {conn}"));
        assert_eq!((5..200).map(&mut submit).find(|displaced| !displaced.is_empty()), Some(vec![ConnId(4)]));
    }

    #[test]
    fn the_passwords_of_closed_connections_are_not_checked() {
        let mut bench = Bench::default();
        (0..5).for_each(|conn| drop(bench.submit(conn, 1, &format!("password {conn}"))));
        bench.first_open = 4;
        assert_eq!([bench.finish(Usual, true).0, bench.finish(Usual, true).0], ["password 0", "password 4"]);
    }
}
