//! The parsed form of the commands about users, tokens and the mode.

use gtstore_cluster::access::admin::{Change, UserEdit};

/// A command about access.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum AccessAction {
    WhoAmI,
    AddUser {
        name: String,
        edit: UserEdit,
        password: PasswordSource,
    },
    /// `user passwd`, of the caller if there is no name.
    Password {
        name: Option<String>,
        password: PasswordSource,
    },
    ListUsers,
    /// `token create`, for the caller if there is no user.
    CreateToken {
        user: Option<String>,
        note: String,
        lifetime_ms: Option<u64>,
    },
    ListTokens,
    Status,
    Close {
        allows_plain: bool,
        is_forced: bool,
        /// Clients may be cut off without a question.
        yes: bool,
    },
    /// `security open`, and whether its question is answered already.
    Open {
        yes: bool,
    },
    /// A change that is sent as it is, and the words for its success.
    Change(Change, String),
}

/// Where a new password comes from. It is never an argument.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PasswordSource {
    /// It is typed at the terminal, if there is one.
    Terminal,
    /// The first line of standard input.
    Stdin,
    /// There is to be no password.
    Nowhere,
}

impl AccessAction {
    /// Whether it changes the list, rather than print a part of it.
    pub(crate) fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::WhoAmI | Self::ListUsers | Self::ListTokens | Self::Status | Self::CreateToken { .. }
        )
    }
}
