//! The network's data. It knows nothing of HTTP, and shares its keys with `gtstore shell --words sharded`.
//!
//! | key | value |
//! |---|---|
//! | `user_N`, `post_N` | a name, a text |
//! | `all_users` | `user_13,user_14,` |
//! | `user_N_posts` | `post_59,post_1,` |
//! | `post_N_author` | `user_13` |
//! | `user_N_follows`, `user_N_followers` | `user_14,` |
//!
//! Each change is a transaction, so the lists always agree with the keys that they name.
//!
//! A change that ends with `ErrorKind::Unknown` may have been applied. So the caller chooses the id of what it adds,
//! and a change that finds its work done succeeds: after any failure, the same call can be made again.

use crate::changes::Changes;
use crate::sign_ups::SignUps;
use gtstore::client::{
    Bytes, ClientReply, ClientRequest, ClusterStatus, Draft, Error, ErrorKind, SharedStore, Store, Target,
};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

pub const ALL_USERS: &str = "all_users";
pub const ERASURES: &str = "erasures";
const POST_CHARS_MAX: usize = 500;
/// The maximum number of entries in a list, which is stored as one value and read whole.
pub const LIST_MAX: usize = 5000;
/// The maximum number of users that one may follow. A timeline reads [`TIMELINE_POSTS`] posts of each.
const FOLLOWS_MAX: usize = 200;
const TIMELINE_POSTS: usize = 30;
/// The number of entries that one transaction removes from each of a user's three lists. A transaction may have 128
/// keys, and a post has two.
const ENTRIES_AT_ONCE: usize = 30;

/// The smallest version stamp that is taken for a time in milliseconds since 1970. Smaller stamps are plain counters:
/// versions count up from 0 until the nodes have agreed on the time, as in a cluster's first second.
const TIME_MS_MIN: u64 = 1_000_000_000_000;

/// Why something was not done.
#[derive(Debug)]
pub enum Problem {
    /// The input breaks a rule.
    Invalid(String),
    /// The user, post or erasure that the request names does not exist.
    Missing(String),
    /// The request conflicts with what is stored: a name is taken, or a list is full.
    Clash(String),
    /// The cluster has failed or refused.
    Store(Error),
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        Self::Store(error)
    }
}

/// A user and its name, or a post and its text.
pub struct Record {
    pub id: String,
    pub text: String,
    /// About when the record was written, in milliseconds since 1970. The shell stores no time, so the version's stamp
    /// is used.
    pub written_ms: Option<u64>,
}

/// The ids that unfinished erasures name.
pub struct ErasedIds(BTreeSet<String>);

impl ErasedIds {
    /// Fails if `id` is being erased, because the erasure would delete whatever is stored under it meanwhile.
    pub fn refuse(&self, id: &str) -> Result<(), Problem> {
        if self.0.contains(id) {
            return Err(Problem::Clash(format!("The id {id} is being erased.")));
        }
        Ok(())
    }
}

pub struct Network {
    pub store: SharedStore,
    pub changes: Changes,
    pub sign_ups: SignUps,
    /// Serialises this process's changes of `all_users`. Otherwise a deletion would keep losing conflicts to a stream
    /// of sign-ups, which have less to read. Names are kept unique by the transaction and not by this mutex, since
    /// another copy of the program has its own.
    all_users_turn: Mutex<()>,
}

impl Network {
    pub fn new(store: SharedStore) -> Self {
        Self {
            store,
            changes: Changes::default(),
            sign_ups: SignUps::default(),
            all_users_turn: Mutex::default(),
        }
    }

    pub fn post(&self, user: &str, post: &str, text: &str) -> Result<(), Problem> {
        check_text("A post", text, POST_CHARS_MAX)?;
        self.change(|keys| {
            require(keys, user)?;
            let stored = keys.get(post)?;
            self.erased_ids()?.refuse(post)?;
            if let Some(stored) = stored {
                let is_repeat = stored == text && keys.get(author_of(post))?.is_some_and(|by| by == user);
                return if is_repeat {
                    Ok(())
                } else {
                    Err(Problem::Clash(format!("The id {post} is taken.")))
                };
            }
            keys.put(post, text);
            keys.put(author_of(post), user);
            enlist(keys, &posts_of(user), post, LIST_MAX)
        })
    }

    pub fn delete_post(&self, user: &str, post: &str) -> Result<(), Problem> {
        self.change(|keys| {
            let was_listed = delist(keys, &posts_of(user), post)?;
            if was_listed {
                remove_post(keys, user, post)?;
            } else if keys.get(post)?.is_some() {
                return Err(Problem::Clash(format!("{post} is not a post of {user}.")));
            }
            Ok(())
        })
    }

    pub fn follow(&self, user: &str, other: &str) -> Result<(), Problem> {
        if user == other {
            return Err(Problem::Invalid("You cannot follow yourself.".to_owned()));
        }
        self.change(|keys| {
            require(keys, user)?;
            require(keys, other)?;
            enlist(keys, &follows_of(user), other, FOLLOWS_MAX)?;
            enlist(keys, &followers_of(other), user, LIST_MAX)
        })
    }

    pub fn unfollow(&self, user: &str, other: &str) -> Result<(), Error> {
        self.change(|keys| remove_follow(keys, user, other))
    }

    /// Deletes a user, its posts, and its id in every list. That may take several transactions. Each leaves the lists
    /// consistent, and only the last deletes the user's key, so an interrupted deletion can be repeated.
    pub fn delete_user(&self, user: &str) -> Result<(), Error> {
        let lists = [posts_of(user), follows_of(user), followers_of(user)];
        let part = |keys: &mut Draft<'_>| {
            let [posts, follows, followers] = lists.each_ref().map(|list| keys.get(list).map(entries));
            let (posts, follows, followers) = (posts?, follows?, followers?);
            for post in posts.iter().take(ENTRIES_AT_ONCE) {
                delist(keys, &posts_of(user), post)?;
                remove_post(keys, user, post)?;
            }
            for other in follows.iter().take(ENTRIES_AT_ONCE) {
                remove_follow(keys, user, other)?;
            }
            for other in followers.iter().take(ENTRIES_AT_ONCE) {
                remove_follow(keys, other, user)?;
            }
            let is_last = [posts, follows, followers].iter().all(|list| list.len() <= ENTRIES_AT_ONCE);
            if is_last {
                lists.iter().for_each(|list| keys.delete(list));
                keys.delete(user);
                delist(keys, ALL_USERS, user)?;
            }
            Ok::<_, Error>(is_last)
        };
        while !self.change_all_users(part)? {}
        Ok(())
    }

    /// The newest posts of a user and of those it follows, each with its author.
    pub fn timeline(&self, user: &str) -> Result<Vec<(String, Record)>, Error> {
        let mut timeline = Vec::new();
        for author in self.list(&follows_of(user))?.iter().map(String::as_str).chain([user]) {
            let posts = self.list(&posts_of(author))?;
            let newest = self.read(&posts[posts.len().saturating_sub(TIMELINE_POSTS)..])?;
            timeline.extend(newest.into_iter().map(|post| (author.to_owned(), post)));
        }
        timeline.sort_by_key(|(_, post)| Reverse((post.written_ms, post.id.clone())));
        timeline.truncate(TIMELINE_POSTS);
        Ok(timeline)
    }

    /// The ids in a list, oldest first.
    pub fn list(&self, key: &str) -> Result<Vec<String>, Error> {
        Ok(entries(self.store.get(key)?.value().cloned()))
    }

    /// Reads users or posts, pipelined. One that was deleted since its list was read is left out.
    pub fn read(&self, ids: &[String]) -> Result<Vec<Record>, Error> {
        let mut records = Vec::new();
        for (id, entry) in ids.iter().zip(self.store.with(|store| Ok::<_, Error>(store.get_many(ids)))?) {
            records.extend(entry?.values.pop().map(|version| Record {
                id: id.clone(),
                text: String::from_utf8_lossy(&version.value).into_owned(),
                written_ms: Some(version.stamp.wall().0).filter(|&ms| ms > TIME_MS_MIN),
            }));
        }
        Ok(records)
    }

    /// Reads the ids that are being erased. Call it after reading an id's key, since an erasure lists an id before it
    /// deletes the key. It reads outside the caller's transaction, because a commit locks all keys that were read, and
    /// all posts would then queue for the lock on `erasures`.
    pub fn erased_ids(&self) -> Result<ErasedIds, Error> {
        let lists: Vec<_> = self.list(ERASURES)?.iter().map(|erasure| ids_of(erasure)).collect();
        Ok(ErasedIds(
            self.read(&lists)?.into_iter().flat_map(|list| entries(Some(list.text.into()))).collect(),
        ))
    }

    /// Fails unless the cluster serves the keyspace.
    pub fn check(&self) -> Result<(), Error> {
        self.store.get(ALL_USERS).map(drop)
    }

    /// Runs `work` as a transaction, which applies all of its writes or none. `work` is run again if a key that it has
    /// read changes meanwhile.
    pub fn change<T, E: From<Error>>(
        &self,
        work: impl FnMut(&mut Draft<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.store.with(|store| store.transact(work))
    }

    /// Runs a transaction that may write `all_users`, one at a time in this process.
    pub fn change_all_users<T, E: From<Error>>(
        &self,
        work: impl FnMut(&mut Draft<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        // Check before taking the mutex, so that without a cluster all callers fail together and not one after the
        // other.
        self.check()?;
        let _turn = self.all_users_turn.lock().unwrap_or_else(PoisonError::into_inner);
        self.change(work)
    }
}

/// The cluster's nodes, and which of them are up.
pub fn status(store: &mut Store) -> Result<ClusterStatus, Error> {
    match store.ask(Target::Any, ClientRequest::Status)? {
        ClientReply::Status(status) => Ok(status),
        _ => Err(Error::new(ErrorKind::Failed, "the server did not reply with its status")),
    }
}

pub fn posts_of(user: &str) -> String {
    format!("{user}_posts")
}

pub fn follows_of(user: &str) -> String {
    format!("{user}_follows")
}

pub fn followers_of(user: &str) -> String {
    format!("{user}_followers")
}

pub fn author_of(post: &str) -> String {
    format!("{post}_author")
}

pub fn ids_of(erasure: &str) -> String {
    format!("{erasure}_ids")
}

/// Whether `id` is `KIND_N`. Any other text could name a list, or a key of another kind.
pub fn is_id(id: &str, kind: &str) -> bool {
    let number = id.strip_prefix(kind).and_then(|rest| rest.strip_prefix('_')).unwrap_or_default();
    (1..=40).contains(&number.len()) && number.bytes().all(|digit| digit.is_ascii_digit())
}

pub fn check_text(what: &str, text: &str, chars_max: usize) -> Result<(), Problem> {
    let has_control = text.chars().any(|letter| letter.is_control() && !matches!(letter, '\n' | '\t'));
    if text.trim().is_empty() || text.chars().count() > chars_max || has_control {
        return Err(Problem::Invalid(format!(
            "{what} has 1 to {chars_max} characters, and no control codes."
        )));
    }
    Ok(())
}

/// Fails unless the user exists. The read also makes the transaction retry if the user is deleted before the commit.
pub fn require(keys: &mut Draft<'_>, user: &str) -> Result<(), Problem> {
    keys.get(user)?.map(drop).ok_or_else(|| Problem::Missing(format!("There is no {user}.")))
}

/// Deletes a post that is on a user's list. A list written by hand may name keys that are not this user's posts, and
/// those are left alone.
fn remove_post(keys: &mut Draft<'_>, user: &str, post: &str) -> Result<(), Error> {
    if is_id(post, "post") && keys.get(author_of(post))?.is_none_or(|author| author == user) {
        keys.delete(post);
        keys.delete(author_of(post));
    }
    Ok(())
}

fn remove_follow(keys: &mut Draft<'_>, user: &str, other: &str) -> Result<(), Error> {
    delist(keys, &follows_of(user), other)?;
    delist(keys, &followers_of(other), user).map(drop)
}

/// Adds an id to the end of a list, unless it is there.
pub fn enlist(keys: &mut Draft<'_>, list: &str, id: &str, entries_max: usize) -> Result<(), Problem> {
    let mut ids = entries(keys.get(list)?);
    if !ids.iter().any(|other| other == id) {
        if ids.len() >= entries_max {
            return Err(Problem::Clash(format!("The list {list} is full: it holds {entries_max}.")));
        }
        ids.push(id.to_owned());
        keys.put(list, joined(&ids));
    }
    Ok(())
}

/// Removes an id from a list. Returns whether it was there.
pub fn delist(keys: &mut Draft<'_>, list: &str, id: &str) -> Result<bool, Error> {
    let (gone, kept): (Vec<_>, Vec<_>) = entries(keys.get(list)?).into_iter().partition(|other| other == id);
    if !gone.is_empty() {
        keys.put(list, joined(&kept));
    }
    Ok(!gone.is_empty())
}

pub fn entries(list: Option<Bytes>) -> Vec<String> {
    let text = String::from_utf8_lossy(list.as_deref().unwrap_or_default());
    text.split(',').map(str::trim).filter(|id| !id.is_empty()).map(str::to_owned).collect()
}

pub fn joined(ids: &[String]) -> String {
    ids.iter().map(|id| format!("{id},")).collect()
}
