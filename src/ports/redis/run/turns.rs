//! The tasks of this node that wait for their turn at a key. They read it before they write it, and would conflict.

use super::work::Name;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

/// For each key at which a task has its turn: the tasks that wait, in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct Turns(BTreeMap<Name, VecDeque<usize>>);

impl Turns {
    /// Returns whether the task has its turn at once.
    pub(super) fn enter(&mut self, name: Name, task: usize) -> bool {
        match self.0.entry(name) {
            Entry::Vacant(free) => free.insert(VecDeque::new()).is_empty(),
            Entry::Occupied(taken) => {
                taken.into_mut().push_back(task);
                false
            }
        }
    }

    /// The tasks behind the one that has its turn.
    pub(super) fn waiting(&self, name: &Name) -> impl Iterator<Item = usize> {
        self.0.get(name).into_iter().flatten().copied()
    }

    /// Ends a turn. Returns the task that has the next one.
    pub(super) fn leave(&mut self, name: &Name) -> Option<usize> {
        let next = self.0.get_mut(name)?.pop_front();
        if next.is_none() {
            self.0.remove(name);
        }
        next
    }
}
