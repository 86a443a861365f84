//! The invariants of a [`GroupMember`], which the simulator and the tests check between inputs.

use super::GroupMember;
use super::paxos::Paxos;

impl GroupMember {
    /// Checks the state of this member, and that of its manager if it is acting. Call it between inputs.
    ///
    /// # Errors
    /// A description of the first invariant that is broken, which means a bug in the manager.
    pub fn check_invariants(&self) -> Result<(), String> {
        self.paxos.check_invariants()?;
        self.relay.check_cap()?;
        let Some(acting) = &self.acting else { return Ok(()) };
        // In a group, a table is durable only once Paxos has chosen it and it is synced. A manager without a group has
        // no Paxos state to check.
        let durable = acting.manager.durable.0;
        if let Some(chosen) = self.paxos.synced.decree.as_ref().map(|decree| decree.table.epoch)
            && chosen < durable
        {
            return Err(format!("epoch {durable} counts as durable, but only epoch {chosen} is chosen"));
        }
        acting.manager.check_invariants()
    }
}

impl Paxos {
    /// Checks that the Paxos state on disk is not ahead of the one in memory, and that an open proposal directly
    /// follows the last chosen value.
    pub(super) fn check_invariants(&self) -> Result<(), String> {
        let (latest, synced) = (self.record.mark().number, self.synced.mark().number);
        if synced > latest {
            return Err(format!("decree {synced} is synced, but the latest known one is {latest}"));
        }
        match self.record.vote.as_ref().map(|vote| vote.decree.after).filter(|&after| after != latest) {
            Some(after) => Err(format!("the vote follows decree {after}, but the latest one is {latest}")),
            None => Ok(()),
        }
    }
}
