//! The node's check of its own state, which the simulator and the unit tests call after every turn.

use super::Node;

impl Node {
    /// Checks what the node's parts assume of their own state. It changes nothing, and may be called after any input.
    ///
    /// Its cost grows with the work in flight, and not with the number of shards or keys. An idle node allocates
    /// nothing for it.
    ///
    /// # Errors
    /// Describes the first invariant that does not hold. That is a bug in the node.
    pub fn check_invariants(&self) -> Result<(), String> {
        let replica = &self.env.replica;
        self.requests.strong.check_invariants()?;
        replica.voter.check_invariants()?;
        replica.check_learners(&self.env.base.view)?;
        replica.frames.check_invariants()
    }
}

/// Returns an error with a formatted message from the enclosing function, unless the condition holds.
macro_rules! ensure {
    ($holds:expr, $($message:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            return Err(format!($($message)+));
        }
    };
}
pub(crate) use ensure;
