//! "Erase me": deletes a user at once, and has a thread remove its bytes from the files of every node.
//!
//! That takes a while, and waits for nodes that are down. So the work is noted in the store, and after a crash any copy
//! of the program finishes it.
//!
//! | key | value |
//! |---|---|
//! | `erasures` | `erasure_7,`: those that are not finished |
//! | `erasure_N_ids` | `user_13,post_59,`: what to erase. It names the user, so it is erased too, last |
//! | `erasure_N` | the receipt, which names nobody |
//!
//! The user's id was also in `all_users` and in the lists of other users, and those keys are not erased. Their old
//! values are removed anyway, because an erasure makes each node rewrite its whole log.

use crate::network::{
    ALL_USERS, ERASURES, Network, Problem, author_of, delist, enlist, entries, followers_of, follows_of,
    ids_of, joined, posts_of, require,
};
use gtstore::client::{ErasedNode, Erasure, ErasureProgress, Error, Receipt};
use std::ops::ControlFlow;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const ALL_IN_USE: &str = "No key was erased: all the user's ids have new values.";
const WAITING_MAX: usize = 1000;
const RECEIPT_TTL: Duration = Duration::from_secs(30 * 24 * 3600);
const POLL: Duration = Duration::from_secs(1);

/// The progress of the erasure that this process is working on. Only the page needs it, so it is not stored.
struct Progress {
    erasure: String,
    doing: String,
    /// Why the last try failed, until one succeeds.
    failure: Option<Error>,
}

static PROGRESS: Mutex<Progress> =
    Mutex::new(Progress { erasure: String::new(), doing: String::new(), failure: None });

/// How far an erasure is.
pub enum State {
    /// The user's keys are being erased.
    Data {
        progress: String,
    },
    /// `erasure_N_ids` is being erased.
    Ids {
        progress: String,
    },
    Done {
        receipt: String,
    },
}

/// Deletes a user, and notes that it is to be erased. A repeat with the same `erasure` does nothing.
pub fn begin(network: &Network, user: &str, erasure: &str) -> Result<(), Problem> {
    let is_new = network.change_all_users(|keys| {
        if entries(keys.get(ERASURES)?).iter().any(|other| other == erasure) || keys.get(erasure)?.is_some() {
            return Ok(false);
        }
        require(keys, user)?;
        // Once its key is deleted the user cannot post any more, so this list of ids is complete.
        keys.delete(user);
        delist(keys, ALL_USERS, user)?;
        let posts = entries(keys.get(posts_of(user))?);
        keys.put(ids_of(erasure), format!("{user},{}", joined(&posts)));
        enlist(keys, ERASURES, erasure, WAITING_MAX).map(|()| true)
    })?;
    if is_new {
        network.delete_user(user)?;
    } else if network.store.get(user)?.value().is_some() {
        return Err(Problem::Clash(format!("The id {erasure} is taken.")));
    }
    Ok(())
}

pub fn state(network: &Network, erasure: &str) -> Result<State, Problem> {
    let is_waiting = network.list(ERASURES)?.iter().any(|other| other == erasure);
    let receipt = network.read(&[erasure.to_owned()])?.pop();
    let progress = match &*progress() {
        Progress { erasure: other, .. } if other != erasure => "waiting for its turn".to_owned(),
        Progress { doing, failure: None, .. } => doing.clone(),
        Progress { doing, failure: Some(error), .. } => format!("{doing}. The last try: {}", error.text),
    };
    match (is_waiting, receipt) {
        (true, None) => Ok(State::Data { progress }),
        (true, Some(_)) => Ok(State::Ids { progress }),
        (false, Some(receipt)) => Ok(State::Done { receipt: receipt.text }),
        (false, None) => Err(Problem::Missing(format!("There is no {erasure}, or its receipt has expired."))),
    }
}

/// Finishes erasures, oldest first. One that fails is tried again, and its page says why.
pub fn work(network: &Network) -> ! {
    loop {
        if let Ok([erasure, ..]) = network.list(ERASURES).as_deref() {
            progress().erasure.clone_from(erasure);
            let failure = finish(network, erasure).err();
            *progress() =
                Progress { erasure: erasure.clone(), doing: "about to try again".to_owned(), failure };
        }
        std::thread::sleep(POLL);
    }
}

/// Carries out one erasure. Each step is idempotent, and safe for two processes to run at once.
fn finish(network: &Network, erasure: &str) -> Result<(), Error> {
    if let [user, posts @ ..] = &network.list(&ids_of(erasure))?[..]
        && network.store.get(erasure)?.value().is_none()
    {
        // `begin` may have been interrupted, so the user is deleted again. An id that the shell has reused since then
        // belongs to somebody else, and is not erased.
        let mut keys = Vec::new();
        if network.store.get(user)?.value().is_none() {
            network.delete_user(user)?;
            keys.extend([user.clone(), posts_of(user), follows_of(user), followers_of(user)]);
        }
        let in_use = network.read(posts)?;
        for post in posts.iter().filter(|&post| in_use.iter().all(|other| other.id != *post)) {
            keys.extend([post.clone(), author_of(post)]);
        }
        let receipt = if keys.is_empty() { ALL_IN_USE.to_owned() } else { describe(&erase(network, &keys)?) };
        network.store.with(|store| store.with_ttl(RECEIPT_TTL).put(erasure, receipt))?;
    }
    erase(network, &[ids_of(erasure)])?;
    network.change(|keys| delist(keys, ERASURES, erasure)).map(drop)
}

fn erase(network: &Network, keys: &[String]) -> Result<Receipt, Error> {
    let report = |now: &ErasureProgress| {
        progress().doing = now.to_string();
        ControlFlow::Continue(())
    };
    let receipt = network.store.with(|store| store.erase_with(Erasure::keys(keys), report))?;
    progress().failure = None;
    Ok(receipt)
}

fn describe(receipt: &Receipt) -> String {
    let mut lines = vec![format!("{} keys {receipt}\n", receipt.keys.len())];
    for ErasedNode { node, addr, position, .. } in &receipt.nodes {
        lines.push(format!("Node {node} ({addr}) has rewritten its log up to byte {position}."));
    }
    lines.push("\nAn erasure does not reach:".to_owned());
    lines.extend(Receipt::NOT_REACHED.map(|place| format!("- {place}")));
    lines.join("\n")
}

fn progress() -> MutexGuard<'static, Progress> {
    PROGRESS.lock().unwrap_or_else(PoisonError::into_inner)
}
