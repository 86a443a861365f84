//! The parsed form of the `certs` commands.

use crate::wire::certs::Terms;

/// `certs ...`. `at` is where the manager is, if that was given.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum CertsAction {
    Init {
        dir: String,
        hosts: Vec<String>,
        /// Whether a later run signs for the administrator too.
        admin: bool,
    },
    Invite(Invite),
    Join {
        dir: Option<String>,
        at: Option<Vec<String>>,
        yes: bool,
    },
    List,
    /// `certs renew DIR`.
    Renew(String),
    RenewAll,
    /// A name, an id or a path.
    Revoke(String),
    /// A folder or a file.
    Show(String),
}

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
