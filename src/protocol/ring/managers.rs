//! The managers as the table names them, so that nodes know whom to dial.

/// A group of managers. It is empty in a cluster that has only ever had one manager.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Managers {
    /// The number of the decree that has made the group. A manager with an earlier decree is out of date.
    pub since: u64,
    /// Their addresses.
    pub addrs: Vec<String>,
}
