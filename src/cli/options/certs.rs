//! The parsed form of the `certs` commands.

use gtstore_protocol::wire::certs::Terms;

/// `certs invite`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Invite {
    pub(crate) terms: Terms,
    /// How many nodes may use it, if it is for several.
    pub(crate) nodes: Option<u16>,
    /// How long the invitation works.
    pub(crate) within_ms: u64,
    pub(crate) at: Option<Vec<String>>,
}
