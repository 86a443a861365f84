//! A queue of this node's tasks at each key. These tasks read a key before they write it, so they would conflict if
//! they ran together.

use super::work::Name;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

/// For each key at which some task is running: the tasks that wait behind it, in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct KeyQueues(BTreeMap<Name, VecDeque<usize>>);

impl KeyQueues {
    /// Adds a task to a key's queue. Returns whether it is first, and so may go on at once.
    pub(super) fn enter(&mut self, name: Name, task: usize) -> bool {
        match self.0.entry(name) {
            Entry::Vacant(free) => free.insert(VecDeque::new()).is_empty(),
            Entry::Occupied(taken) => {
                taken.into_mut().push_back(task);
                false
            }
        }
    }

    /// The tasks that wait behind the first one.
    pub(super) fn waiting(&self, name: &Name) -> impl Iterator<Item = usize> {
        self.0.get(name).into_iter().flatten().copied()
    }

    /// The keys at which some task is first in the queue.
    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.0.keys()
    }

    /// Removes the first task of a key's queue. Returns the task that is first now.
    pub(super) fn leave(&mut self, name: &Name) -> Option<usize> {
        let next = self.0.get_mut(name)?.pop_front();
        if next.is_none() {
            self.0.remove(name);
        }
        next
    }
}
