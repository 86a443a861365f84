//! The passwords that have passed their slow check, so that a client which connects for each request logs in cheaply.
//!
//! A quick answer must not allow quick guessing. A guesser need not wait for a slow check: it can hang up as soon as
//! the quick answer fails to come. So a password is remembered only for the host that has proved it, and a wrong guess
//! from that host suspends the entry until a slow check for that host and user has finished.
//!
//! An entry holds a salted digest, and counts only while the user has the hash that it was checked against.

use crate::limits::REMEMBERED_PASSWORDS_MAX;
use gtstore_access::{PasswordHash, User};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::Instant;
use ring::hmac;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The latest right password of each user at each host.
pub(super) struct Remembered {
    entries: BTreeMap<Client, Entry>,
    planted: Planted,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Client {
    host: IpAddr,
    user: u128,
}

struct Entry {
    /// The hash that the password has matched.
    hash: PasswordHash,
    digest: hmac::Tag,
    /// Whether a wrong password was compared with `digest` since the last slow check.
    is_suspended: bool,
    used_at: Instant,
}

impl Remembered {
    pub(super) fn new(planted: Planted) -> Self {
        Self { entries: BTreeMap::new(), planted }
    }

    /// Whether this is known to be the user's password. If not, it needs the slow check.
    pub(super) fn confirms(&mut self, now: Instant, host: IpAddr, user: &User, password: &Secret) -> bool {
        let Some(entry) = self.entries.get_mut(&Client { host, user: user.id }) else { return false };
        let is_outdated = user.password != Some(entry.hash) && !self.planted.is(Mutant::RememberOldPassword);
        if is_outdated || (entry.is_suspended && !self.planted.is(Mutant::AnswerEveryGuess)) {
            return false;
        }
        let given = password.expose().as_bytes();
        entry.is_suspended = hmac::verify(&key_of(&entry.hash), given, entry.digest.as_ref()).is_err();
        entry.used_at = now;
        !entry.is_suspended
    }

    /// Takes a password that its slow check has found right. If there is no room, the longest unused one is forgotten.
    pub(super) fn note_right(&mut self, now: Instant, host: IpAddr, user: &User, password: &Secret) {
        let Some(hash) = user.password else { return };
        let digest = hmac::sign(&key_of(&hash), password.expose().as_bytes());
        self.entries.insert(
            Client { host, user: user.id },
            Entry { hash, digest, is_suspended: false, used_at: now },
        );
        if self.entries.len() > REMEMBERED_PASSWORDS_MAX
            && let Some((&idlest, _)) = self.entries.iter().min_by_key(|(_, entry)| entry.used_at)
        {
            self.entries.remove(&idlest);
        }
    }

    /// Notes that a wrong password has had its slow check, which pays for one more quick comparison.
    pub(super) fn note_wrong(&mut self, host: IpAddr, user: &User) {
        if let Some(entry) = self.entries.get_mut(&Client { host, user: user.id }) {
            entry.is_suspended = false;
        }
    }
}

fn key_of(hash: &PasswordHash) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &hash.salt().to_le_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_access::Rights;
    use std::net::Ipv4Addr;

    fn host(number: usize) -> IpAddr {
        Ipv4Addr::from(number as u32).into()
    }

    fn ann(password: &str) -> User {
        let password = PasswordHash::new(&Secret::new(password), 1, (8, 1));
        User { password, ..User::new(2, "ann", Rights::default()) }
    }

    /// A server at which ann has logged in from host 0 with the password `right`.
    fn after_a_login(planted: Planted) -> Remembered {
        let mut remembered = Remembered::new(planted);
        remembered.note_right(Instant(0), host(0), &ann("right"), &Secret::new("right"));
        remembered
    }

    #[test]
    fn a_changed_password_is_forgotten_at_once() {
        let passes = |planted, user: &User| {
            after_a_login(planted).confirms(Instant(0), host(0), user, &Secret::new("right"))
        };
        assert!(passes(Planted::NONE, &ann("right")));
        for changed in [ann("new"), User { password: None, ..ann("right") }, User { id: 3, ..ann("right") }] {
            assert!(!passes(Planted::NONE, &changed));
        }
        assert!(passes(Planted::one(Mutant::RememberOldPassword), &ann("new")));
    }

    #[test]
    fn each_wrong_guess_costs_a_slow_check_before_the_next_is_answered() {
        let user = ann("right");
        let finds = |remembered: &mut Remembered, from, guesses: &[&str]| {
            guesses
                .iter()
                .any(|&guess| remembered.confirms(Instant(0), host(from), &user, &Secret::new(guess)))
        };
        let mut remembered = after_a_login(Planted::NONE);
        assert!(!finds(&mut remembered, 1, &["right", "wrong"]), "another host learns nothing");
        assert!(finds(&mut remembered, 0, &["right"]), "and slows nobody down");
        assert!(!finds(&mut remembered, 0, &["wrong", "right"]));
        remembered.note_wrong(host(1), &user);
        assert!(!finds(&mut remembered, 0, &["right"]));
        remembered.note_wrong(host(0), &user);
        assert!(finds(&mut remembered, 0, &["right"]));
        assert!(finds(&mut after_a_login(Planted::one(Mutant::AnswerEveryGuess)), 0, &["wrong", "right"]));
    }

    #[test]
    fn many_hosts_displace_the_idle_ones_and_not_a_busy_one() {
        let (mut remembered, user, right) =
            (after_a_login(Planted::NONE), ann("right"), Secret::new("right"));
        for number in 1..REMEMBERED_PASSWORDS_MAX + 10 {
            let now = Instant(number as u64);
            assert!(remembered.confirms(now, host(0), &user, &right));
            remembered.note_right(now, host(number), &user, &right);
        }
        assert_eq!(remembered.entries.len(), REMEMBERED_PASSWORDS_MAX);
        assert!(!remembered.confirms(Instant(0), host(1), &user, &right));
    }
}
