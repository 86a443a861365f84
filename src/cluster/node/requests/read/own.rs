//! The coordinator's own copy in a read. Other owners are sent its digest and may reply "the same", even while its
//! values are still coming from the disk.

use super::Read;
use super::copies::CopyId;
use crate::disk_wait::DiskWait;
use crate::env::Env;
use crate::pending::Owner;
use gtstore_engine::{Fetched, Loaded};
use gtstore_protocol::types::NodeId;

/// How far the coordinator has got in reading its own copy.
#[derive(Debug, Default)]
pub(super) enum Own {
    /// The key is absent or unreadable here, or this node is no owner.
    #[default]
    Nothing,
    /// The values are being read from the disk. The owners in `same` hold an equal object, and are counted afterwards.
    Loading {
        digest: u64,
        same: Vec<NodeId>,
    },
    Held {
        digest: u64,
        copy: CopyId,
    },
}

impl Own {
    pub(super) fn digest(&self) -> Option<u64> {
        match *self {
            Own::Nothing => None,
            Own::Loading { digest, .. } | Own::Held { digest, .. } => Some(digest),
        }
    }
}

impl Read {
    /// Counts the local copy, or has its values read from the disk.
    pub(super) fn read_own(&mut self, loaded: &Loaded, env: &mut Env) {
        let (me, shard) = (env.me(), self.checked.place.shard());
        match env.replica.engine.read(shard, &self.key, |_| true, loaded) {
            Fetched::Absent => {
                self.count(
                    me,
                    None,
                    env.replica.proves_absence(shard, self.checked.settings.durability),
                    env,
                );
            }
            Fetched::Whole(object) if !object.lacks_value(env.base.now.wall) => {
                let (digest, copy) = (env.replica.digest(&object, &self.key), self.copies.add(object));
                self.own = Own::Held { digest, copy };
                self.count(me, Some(copy), true, env);
            }
            Fetched::OnDisk(wanted) => {
                if let Some(outline) = env.replica.engine.outline(shard, &self.key) {
                    self.own =
                        Own::Loading { digest: env.replica.digest(&outline, &self.key), same: Vec::new() };
                }
                let wait = DiskWait::new(Owner::Requests, loaded, &wanted, self.checked.deadline);
                env.base.wait_for_disk(wait.for_row(self.id));
            }
            Fetched::Whole(_) | Fetched::Unreadable => {
                self.replies.refuse(me);
                self.copies.unreadable.push(me);
            }
        }
    }

    /// Continues once the values have come from the disk. The object may have changed meanwhile, and the present one is
    /// the better answer.
    pub(super) fn own_loaded(&mut self, loaded: &Loaded, env: &mut Env) {
        let before = std::mem::take(&mut self.own);
        self.read_own(loaded, env);
        if self.to.is_some() && self.replies.is_refused(env.me()) {
            self.ask_one_more(env);
        }
        let Own::Loading { digest, same } = before else { return };
        for owner in same {
            if self.own.digest() == Some(digest) {
                self.on_same(owner, env);
            } else {
                self.ask_again(owner, env);
            }
        }
    }

    /// Continues after the disk read has failed. Other owners have to make up for the local copy.
    pub(super) fn own_failed(&mut self, env: &mut Env) {
        self.replies.refuse(env.me());
        if let Own::Loading { same, .. } = std::mem::take(&mut self.own) {
            same.into_iter().for_each(|owner| self.ask_again(owner, env));
        }
        if self.to.is_some() {
            self.ask_one_more(env);
        }
    }

    /// Handles an owner's reply that it holds the object whose digest it was sent.
    pub(super) fn on_same(&mut self, owner: NodeId, env: &mut Env) {
        match &mut self.own {
            &mut Own::Held { copy, .. } => self.count(owner, Some(copy), true, env),
            Own::Loading { same, .. } => same.push(owner),
            Own::Nothing => self.ask_again(owner, env),
        }
    }

    /// Stops waiting for the disk if an owner has sent the very object that is being read.
    pub(super) fn take_as_own(&mut self, copy: CopyId, env: &Env) {
        let Own::Loading { digest, ref mut same } = self.own else { return };
        if self.copies.object(copy).is_some_and(|object| env.replica.digest(object, &self.key) == digest) {
            let same = std::mem::take(same);
            self.own = Own::Held { digest, copy };
            same.into_iter().chain([env.me()]).for_each(|owner| self.count(owner, Some(copy), true, env));
        }
    }

    /// Asks an owner again that replied "the same" about an object which this node can no longer read.
    fn ask_again(&mut self, owner: NodeId, env: &mut Env) {
        if env.reaches(owner) {
            self.ask(owner, env);
        } else {
            self.replies.refuse(owner);
        }
    }
}
