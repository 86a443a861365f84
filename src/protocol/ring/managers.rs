//! The list of managers in the table, from which nodes learn which addresses to connect to.

/// A group of managers. It is empty in a cluster that has only ever had one manager.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Managers {
    /// The number of the Paxos decree that formed this group. A manager whose last decree is earlier is out of date.
    pub since: u64,
    /// The managers' addresses.
    pub addrs: Vec<String>,
}
