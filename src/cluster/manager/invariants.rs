//! The invariants of the [`Manager`], which the simulator and the tests check between inputs.
//!
//! Each holds after any input, also one from a node or client that misbehaves. The checks change nothing, and none
//! walks the sectors, so they are cheap enough to run after every turn. The servers never call them.

use super::Manager;
use super::flush::is_gone;
use super::keyspaces::KeyspaceChange;
use crate::limits::QUEUED_CHANGES_MAX;
use std::collections::BTreeSet;

impl Manager {
    /// Checks the manager's state. Call it between inputs.
    ///
    /// # Errors
    /// A description of the first invariant that is broken, which means a bug in the manager.
    pub fn check_invariants(&self) -> Result<(), String> {
        self.check_epochs()?;
        self.check_queues()?;
        self.check_waiting_replies()?;
        self.check_seal_holders()?;
        self.members.check_connections()
    }

    /// Checks the order of the published, the durable and the latest table.
    fn check_epochs(&self) -> Result<(), String> {
        let (published, durable, latest) = (self.published_epoch, self.durable.0, self.table.epoch);
        if published > durable {
            return Err(format!("epoch {published} was published, but only epoch {durable} is durable"));
        }
        if self.storing.is_some() && latest <= durable {
            return Err(format!("epoch {latest} is being stored, but epoch {durable} is durable already"));
        }
        if self.storing.is_none() && latest != durable {
            return Err(format!("epoch {latest} is not being stored, but the durable epoch is {durable}"));
        }
        if let Some((_, awaited)) = self.behind.filter(|&(_, awaited)| awaited <= latest) {
            return Err(format!("a member's epoch {awaited} is awaited, but is not newer than {latest}"));
        }
        Ok(())
    }

    /// Checks the caps on waiting requests, and that a connection has at most one waiting join.
    fn check_queues(&self) -> Result<(), String> {
        let queued = &self.queued;
        // `EndDraining`, the final removal of a deleted keyspace, is never refused, so it does not count toward the
        // cap. At most one is queued for each deleted keyspace.
        let is_capped = |change: &&KeyspaceChange| !matches!(change, KeyspaceChange::EndDraining(_));
        let keyspace_changes = queued.keyspaces.iter().filter(is_capped).count();
        for (name, count) in [
            ("queued changes", keyspace_changes + queued.commands.len() + queued.levels.len()),
            ("holders of seals", self.seal_holders.len()),
            ("unanswered flushes", self.flushes.len()),
        ] {
            if count > QUEUED_CHANGES_MAX {
                return Err(format!("there are {count} {name}, but the cap is {QUEUED_CHANGES_MAX}"));
            }
        }
        let mut joining = BTreeSet::new();
        let deferred = self.rivals.iter().map(|rival| rival.conn);
        match queued.joins.iter().map(|&(conn, _)| conn).chain(deferred).find(|&conn| !joining.insert(conn)) {
            Some(conn) => Err(format!("two joins of connection {} are waiting", conn.0)),
            None => Ok(()),
        }
    }

    /// Checks that no reply waits for something that will never happen.
    fn check_waiting_replies(&self) -> Result<(), String> {
        if self.storing.is_none() && !self.queued.sent_when_durable.is_empty() {
            return Err("messages wait for a table to become durable, but none is being stored".to_owned());
        }
        if let Some(granted) = self.granted.iter().find(|granted| granted.epoch > self.table.epoch) {
            return Err(format!("a reply waits for epoch {}, which has not been made", granted.epoch));
        }
        match self.flushes.iter().map(|flush| flush.fence.keyspace).find(|&id| !is_gone(&self.table, id)) {
            Some(id) => Err(format!("the flush of keyspace {} waits, but has not replaced it", id.0)),
            None => Ok(()),
        }
    }
}
