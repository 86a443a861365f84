//! The parsed form of the commands about users, tokens and the mode.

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
