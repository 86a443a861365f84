//! Signs users up. Each sign-up reads all names and writes `all_users`, so those that wait together share one
//! transaction.

use crate::network::{ALL_USERS, LIST_MAX, Network, Problem, check_text, enlist, entries};
use gtstore::client::{Bytes, Draft, Error, ErrorKind};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::mpsc::{self, Sender};
use std::sync::{Condvar, Mutex, PoisonError};

const NAME_CHARS_MAX: usize = 40;
/// The maximum number of sign-ups in one transaction, which may have 128 keys.
const BATCH_MAX: usize = 32;

/// The sign-ups that wait for [`work`].
#[derive(Default)]
pub struct SignUps {
    waiting: Mutex<VecDeque<SignUp>>,
    has_arrived: Condvar,
}

struct SignUp {
    user: String,
    name: String,
    reply: Sender<Result<(), Problem>>,
}

impl SignUps {
    fn push(&self, sign_up: SignUp) {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner).push_back(sign_up);
        self.has_arrived.notify_one();
    }

    /// Waits for a sign-up, and takes the oldest ones.
    fn next_batch(&self) -> Vec<SignUp> {
        let waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let waiting = self.has_arrived.wait_while(waiting, |waiting| waiting.is_empty());
        let mut waiting = waiting.unwrap_or_else(PoisonError::into_inner);
        let count = waiting.len().min(BATCH_MAX);
        waiting.drain(..count).collect()
    }
}

/// Adds a user, unless another user has the same name, ignoring case.
pub fn sign_up(network: &Network, user: &str, name: &str) -> Result<(), Problem> {
    let name = name.split_whitespace().collect::<Vec<_>>().join(" ");
    check_text("A name", &name, NAME_CHARS_MAX)?;
    // A repeated sign-up need not queue. This read also makes all callers fail together if the cluster is down, and not
    // one batch after the other.
    if network.store.get(user)?.value().is_some_and(|stored| *stored == name) {
        return Ok(());
    }
    let (reply, result) = mpsc::channel();
    network.sign_ups.push(SignUp { user: user.to_owned(), name, reply });
    result.recv().map_err(|_| Error::new(ErrorKind::Unknown, "The sign-up was interrupted."))?
}

/// Processes the waiting sign-ups in batches, forever.
pub fn work(network: &Network) -> ! {
    loop {
        let batch = network.sign_ups.next_batch();
        let results = network
            .change_all_users(|keys| decide(network, keys, &batch))
            .unwrap_or_else(|error| batch.iter().map(|_| Err(error.clone().into())).collect());
        for (sign_up, result) in batch.iter().zip(results) {
            // The send cannot fail, since `sign_up` keeps the receiver until it has this reply.
            let _ = sign_up.reply.send(result);
        }
    }
}

/// Adds the users of a batch in order. A refused sign-up writes nothing, and does not affect the others.
fn decide(
    network: &Network,
    keys: &mut Draft<'_>,
    batch: &[SignUp],
) -> Result<Vec<Result<(), Problem>>, Error> {
    // The shell keeps no index of names, so all names are read, pipelined and outside the transaction. The transaction
    // reads `all_users` first. Adding or deleting a user changes that key, so the commit then fails and is retried.
    let listed: BTreeSet<_> = entries(keys.get(ALL_USERS)?).into_iter().collect();
    let ids: Vec<_> = listed.iter().chain(batch.iter().map(|sign_up| &sign_up.user)).cloned().collect();
    let mut names: BTreeMap<_, _> =
        network.read(&ids)?.into_iter().map(|user| (user.id, user.text)).collect();
    let erased = network.erased_ids()?;
    let mut taken: BTreeSet<_> =
        listed.iter().filter_map(|user| names.get(user)).map(|name| name.to_lowercase()).collect();
    let add = |SignUp { user, name, .. }: &SignUp| {
        erased.refuse(user)?;
        // If the id is listed but has no name, a concurrent sign-up with it would not change `all_users`. So the
        // transaction reads the user's key to detect that conflict.
        let stored = match names.get(user) {
            None if listed.contains(user) => keys.get(user)?,
            known => known.cloned().map(Bytes::from),
        };
        match stored {
            Some(stored) if stored == *name => return Ok(()),
            Some(_) => return Err(Problem::Clash(format!("The id {user} is taken."))),
            None => {}
        }
        if taken.contains(&name.to_lowercase()) {
            return Err(Problem::Clash(format!("The name {name} is taken.")));
        }
        enlist(keys, ALL_USERS, user, LIST_MAX)?;
        keys.put(user, name.as_str());
        taken.insert(name.to_lowercase());
        names.insert(user.clone(), name.clone());
        Ok(())
    };
    Ok(batch.iter().map(add).collect())
}
