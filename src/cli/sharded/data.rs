//! The data rules of the sharded store, each applied in a transaction. Prints nothing; the prompt calls it.
//!
//! | key | value |
//! |---|---|
//! | `user_N`, `post_N` | a name, a text |
//! | `all_users` | `user_13,user_14,` |
//! | `user_N_posts` | `post_59,post_1,` |
//! | `post_N_author` | `user_13`. It spares searching all lists for a deleted post |
//! | `user_N_follows`, `user_N_followers` | `user_14,`. The example in `tools/example/` writes them |

use gtstore_client::{Bytes, Draft, Error, Store};
use gtstore_protocol::limits::TRANSACTION_KEYS_MAX;
use std::ops::ControlFlow::{self, Break, Continue};

const ALL_USERS: &str = "all_users";
/// How many keys of posts and of other users one transaction of a deletion may touch. The user, the user's lists and
/// `all_users` take five more.
const KEYS_AT_ONCE: usize = TRANSACTION_KEYS_MAX - 5;

/// Whether a key is `user_N`.
pub(super) fn is_user(key: &str) -> bool {
    is_numbered(key, "user_")
}

fn is_post(key: &str) -> bool {
    is_numbered(key, "post_")
}

fn is_numbered(key: &str, prefix: &str) -> bool {
    key.strip_prefix(prefix)
        .is_some_and(|id| !id.is_empty() && id.bytes().all(|digit| digit.is_ascii_digit()))
}

fn posts_key(user: &str) -> String {
    format!("{user}_posts")
}

fn author_key(post: &str) -> String {
    format!("{post}_author")
}

/// Writes all pairs or none. Users are listed in `all_users`, and posts in the list of `author`.
pub(super) fn put(store: &mut Store, pairs: &[[&str; 2]], author: Option<&str>) -> Result<(), Error> {
    store.transact(|draft| {
        for &[key, value] in pairs {
            draft.put(key, value.to_owned());
        }
        for &[key, _] in pairs {
            if is_user(key) {
                enlist(draft, ALL_USERS, key)?;
            } else if let Some(author) = author.filter(|_| is_post(key)) {
                set_author(draft, key, Some(author))?;
            }
        }
        Ok(())
    })
}

/// Appends to a value. For a missing key that is a put.
pub(super) fn append(store: &mut Store, key: &str, text: &str) -> Result<(), Error> {
    if !is_user(key) {
        return store.append(key, text.to_owned()).map(drop);
    }
    store.transact(|draft| {
        let name = draft.get(key)?.unwrap_or_default();
        draft.put(key, [&name, text.as_bytes()].concat());
        enlist(draft, ALL_USERS, key)
    })
}

/// Deletes a key, and returns its value. Deleting a post also removes it from its author's list of posts. Deleting a
/// user also deletes the user's posts and follows.
pub(super) fn delete(store: &mut Store, key: &str) -> Result<Option<Bytes>, Error> {
    in_parts(store, |draft| {
        let Some(value) = draft.get(key)? else { return Ok(Break(None)) };
        if is_user(key) {
            return Ok(erase_part(draft, key)?.map_break(|_| Some(value)));
        }
        if is_post(key) {
            set_author(draft, key, None)?;
        }
        draft.delete(key);
        Ok(Break(Some(value)))
    })
}

/// Deletes all data of a user, even one who has posts and no name. Returns whether there was any.
pub(super) fn erase(store: &mut Store, user: &str) -> Result<bool, Error> {
    in_parts(store, |draft| erase_part(draft, user))
}

/// Runs `part` in one transaction after another, until it returns a result.
fn in_parts<T>(
    store: &mut Store,
    mut part: impl FnMut(&mut Draft<'_>) -> Result<ControlFlow<T>, Error>,
) -> Result<T, Error> {
    let mut so_far = "";
    loop {
        let step = store.transact(&mut part).map_err(|error| Error { text: error.text + so_far, ..error })?;
        if let Break(result) = step {
            return Ok(result);
        }
        so_far = "\nSome of the user's data was deleted before that. Repeat the command to delete the rest.";
    }
}

/// Deletes as many of a user's follows and posts as fit in a transaction, and the user with the last of them. So the
/// rules hold after each part, and an interrupted deletion can be repeated. The last part returns whether the user had
/// any data.
fn erase_part(draft: &mut Draft<'_>, user: &str) -> Result<ControlFlow<bool>, Error> {
    let Some(room) = unfollow_part(draft, user)? else { return Ok(Continue(())) };
    let list_key = posts_key(user);
    let list = draft.get(&list_key)?;
    let posts = entries(list.as_deref());
    // Deleting a post takes two keys. A transaction that is not the last has room for one more post, because it does
    // not delete the user or change `all_users`.
    let is_last = 2 * posts.len() <= room;
    let (now, later) = posts.split_at(posts.len().min(room / 2 + 1));
    for post in now.iter().filter_map(|post| str::from_utf8(post).ok()).filter(|post| is_post(post)) {
        // A client may have written the list by hand, so it can name a post of another user, which must stay.
        if draft.get(author_key(post))?.is_none_or(|author| author == user) {
            draft.delete(post);
            draft.delete(author_key(post));
        }
    }
    if !is_last {
        draft.put(list_key, joined(later));
        return Ok(Continue(()));
    }
    let (had_name, was_listed) = (draft.get(user)?.is_some(), delist(draft, ALL_USERS, user)?);
    draft.delete(user);
    draft.delete(list_key);
    Ok(Break(had_name || was_listed || list.is_some()))
}

/// Removes a user's follows in both directions. Returns how many more keys fit in the transaction, or `None` if some
/// follows remain.
fn unfollow_part(draft: &mut Draft<'_>, user: &str) -> Result<Option<usize>, Error> {
    let mut room = KEYS_AT_ONCE;
    for (own, opposite) in [("follows", "followers"), ("followers", "follows")] {
        let list_key = format!("{user}_{own}");
        let Some(list) = draft.get(&list_key)? else { continue };
        let others = entries(Some(&list));
        let (now, later) = others.split_at(others.len().min(room));
        for other in now.iter().filter_map(|other| str::from_utf8(other).ok()).filter(|other| is_user(other))
        {
            delist(draft, &format!("{other}_{opposite}"), user)?;
        }
        if !later.is_empty() {
            draft.put(list_key, joined(later));
            return Ok(None);
        }
        draft.delete(list_key);
        room -= now.len();
    }
    Ok(Some(room))
}

/// Moves a post to the list of `author`, or to no list.
fn set_author(draft: &mut Draft<'_>, post: &str, author: Option<&str>) -> Result<(), Error> {
    let before = draft.get(author_key(post))?;
    let before = before.as_deref().and_then(|user| str::from_utf8(user).ok()).filter(|user| is_user(user));
    if let Some(before) = before.filter(|&before| Some(before) != author) {
        delist(draft, &posts_key(before), post)?;
    }
    let Some(author) = author else {
        draft.delete(author_key(post));
        return Ok(());
    };
    draft.put(author_key(post), author.to_owned());
    enlist(draft, &posts_key(author), post)
}

/// Adds an entry to the end of a list, unless it is there.
fn enlist(draft: &mut Draft<'_>, list_key: &str, entry: &str) -> Result<(), Error> {
    let list = draft.get(list_key)?;
    let mut entries = entries(list.as_deref());
    if !entries.contains(&entry.as_bytes()) {
        entries.push(entry.as_bytes());
        draft.put(list_key, joined(&entries));
    }
    Ok(())
}

/// Removes an entry from a list. Returns whether it was there.
fn delist(draft: &mut Draft<'_>, list_key: &str, entry: &str) -> Result<bool, Error> {
    let list = draft.get(list_key)?;
    let mut entries = entries(list.as_deref());
    let is_there = entries.contains(&entry.as_bytes());
    if is_there {
        entries.retain(|other| *other != entry.as_bytes());
        draft.put(list_key, joined(&entries));
    }
    Ok(is_there)
}

/// The entries of a list. One that was written directly may lack the last comma.
fn entries(list: Option<&[u8]>) -> Vec<&[u8]> {
    let entries = list.unwrap_or_default().split(|&byte| byte == b',').map(<[u8]>::trim_ascii);
    entries.filter(|entry| !entry.is_empty()).collect()
}

fn joined(entries: &[&[u8]]) -> Vec<u8> {
    entries.iter().flat_map(|entry| entry.iter().chain(b",")).copied().collect()
}
