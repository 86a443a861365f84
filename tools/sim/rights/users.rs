//! A model of the users and of what each login may do. It shares no logic with the code under test.

use gtstore_access::{AccessList, Digest, Mode, PasswordHash, Rights, Token, User};
use gtstore_engine::testing::Rng;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::{ClusterId, WallMs};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The names of the users. Each is also the prefix of a group of keys.
pub(super) const NAMES: [&str; 3] = ["ann", "bob", "cat"];
/// The token of a user who never changes, and may do everything.
pub(super) const ROOT: Login = Login::Token(0);
/// The cheapest hash that argon2 allows.
const COST: (u32, u32) = (8, 1);

/// The credentials that a client presents. Secrets are numbers, and none is given out twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Login {
    Nothing,
    Password(&'static str, u64),
    Token(u64),
}

/// What a client asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Wish {
    LogIn(Login),
    Read(Key),
    Write(Key),
}

/// A key, made of a prefix on which rights are granted, and a number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Key(pub(super) &'static str, pub(super) u64);

#[derive(Default)]
pub(super) struct Users {
    accounts: BTreeMap<&'static str, Account>,
    /// Every login that was ever valid, the latest last.
    given: Vec<Login>,
    last_secret: u64,
}

struct Account {
    id: u64,
    password: u64,
    /// The user's tokens, each with the time at which it expires, if it does.
    tokens: BTreeMap<u64, Option<WallMs>>,
    reads: Vec<&'static str>,
    writes: Vec<&'static str>,
}

impl Users {
    /// Adds or drops a user, or changes its rights, password or tokens.
    pub(super) fn change(&mut self, rng: &mut Rng, now: WallMs) {
        self.last_secret += 1;
        let (name, secret) = (any_name(rng), self.last_secret);
        let mut groups = || NAMES.into_iter().filter(|_| rng.once_in(2)).collect();
        let (reads, writes) = (groups(), groups());
        let Some(account) = self.accounts.get_mut(name) else {
            self.accounts.insert(
                name,
                Account { id: secret, password: secret, tokens: BTreeMap::new(), reads, writes },
            );
            return self.given.push(Login::Password(name, secret));
        };
        match rng.below(8) {
            0 => drop(self.accounts.remove(name)),
            1 => drop(account.tokens.pop_first()),
            2 => {
                account.password = secret;
                self.given.push(Login::Password(name, secret));
            }
            3 | 4 => (account.reads, account.writes) = (reads, writes),
            _ => {
                account.tokens.insert(secret, rng.once_in(2).then(|| WallMs(now.0 + rng.range(100, 1000))));
                self.given.push(Login::Token(secret));
            }
        }
    }

    /// Draws a login. It is usually one that was given out recently, and may have become invalid since.
    pub(super) fn draw_login(&self, rng: &mut Rng) -> Login {
        match rng.below(10) {
            0 => Login::Nothing,
            1 => Login::Password(any_name(rng), u64::MAX),
            2 => Login::Token(u64::MAX),
            _ => rng.pick(&self.given[self.given.len().saturating_sub(4)..]).copied().unwrap_or(ROOT),
        }
    }

    /// Whether a session with this login is allowed to make this request now.
    pub(super) fn allows(&self, login: Login, wish: Wish, now: WallMs) -> bool {
        let account = |login| match login {
            Login::Nothing => None,
            Login::Password(name, secret) => self.accounts.get(name).filter(|it| it.password == secret),
            Login::Token(secret) => self.accounts.values().find(|account| {
                account.tokens.get(&secret).is_some_and(|expires| expires.is_none_or(|at| now < at))
            }),
        };
        match wish {
            Wish::LogIn(login) => login == ROOT || account(login).is_some(),
            Wish::Read(key) => login == ROOT || account(login).is_some_and(|it| it.reads.contains(&key.0)),
            Wish::Write(key) => login == ROOT || account(login).is_some_and(|it| it.writes.contains(&key.0)),
        }
    }

    /// The access list of a secure cluster with these users. The keyspaces of all protocols are audited.
    pub(super) fn list(&self) -> Arc<AccessList> {
        let mut list = AccessList::first(ClusterId(1), Mode::CLOSED, u64::MAX);
        list.audited = vec!["default".to_owned(), "redis-0".to_owned()];
        let token = |user: &str, secret, expires| Token {
            digest: Digest::of(&token_text(secret)),
            user: user.to_owned(),
            note: String::new(),
            created: WallMs(0),
            expires,
        };
        list.tokens.push(token(gtstore_access::ADMIN, 0, None));
        let patterns = |groups: &[&str]| groups.iter().flat_map(|it| format!("*/{it}:*").parse()).collect();
        for (name, account) in &self.accounts {
            let rights = Rights {
                read: patterns(&account.reads),
                write: patterns(&account.writes),
                roles: Vec::new(),
            };
            let password = PasswordHash::new(&password_text(account.password), account.id.into(), COST);
            list.users.push(Arc::new(User { password, ..User::new(account.id.into(), name, rights) }));
            list.tokens.extend(account.tokens.iter().map(|(&secret, &expires)| token(name, secret, expires)));
        }
        Arc::new(list)
    }
}

pub(super) fn any_name(rng: &mut Rng) -> &'static str {
    NAMES[rng.below(NAMES.len() as u64) as usize]
}

pub(super) fn password_text(secret: u64) -> Secret {
    Secret::new(format!("password{secret}"))
}

pub(super) fn token_text(secret: u64) -> Secret {
    Token::secret([secret.into(), 0])
}

impl std::fmt::Display for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.0, self.1)
    }
}
