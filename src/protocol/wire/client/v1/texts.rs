//! Errors that can be recognised only by fixed words in their text. Released programs send and search for these words,
//! so they are part of the protocol.

use super::requests::ERASURE;
use crate::ring::{ChangeError, Table};
use crate::wire::hello::{DENIED, NO_TLS};

/// The text between the user and the missing right in an [`Objection::LacksRight`].
pub const LACKS_RIGHT: &str = " lacks a right: ";

/// The start of the error of a manager that cannot reach a majority of the managers. Another manager may reach one.
pub const NO_MAJORITY: &str = "no majority of the managers answers";
/// The start of the error of a manager during a takeover.
pub const TAKING_OVER: &str = "the managers are choosing the one that acts";
const STANDS_BY: &str = "this manager stands by, and the acting one is at ";

/// Suffixes of errors that report a transient refusal. Nothing was done.
const TRANSIENT_SUFFIXES: [&str; 10] = [
    ChangeError::TRY_AGAIN,
    "; try again",
    "; try again later",
    "nothing was changed: try again",
    "has not done this: ask again",
    "wait for the manager's disk, the most there can be; see `gtstore health`",
    Table::MOVES_FIRST,
    "or call it off (`gtstore cluster cancel`)",
    "the cluster does not serve yet; see `gtstore status`",
    "needs all nodes: start it, or see `gtstore help cluster replace`",
];

/// Whether an error says that nothing was done because there is no acting manager.
#[must_use]
pub fn is_declined(text: &str) -> bool {
    text.starts_with(NO_MAJORITY) || text.starts_with(TAKING_OVER)
}

/// The error with which a standby manager refuses a node or a certificate applicant. It names the acting manager.
#[must_use]
pub fn stands_by(acting: &str) -> String {
    format!("{STANDS_BY}{acting}")
}

/// The address of the acting manager, if a standby has refused this dial.
#[must_use]
pub fn acting_in(failure: &str) -> Option<&str> {
    failure.split_once(STANDS_BY)?.1.split([' ', ';']).next()
}

/// What a [`ClientReply::Error`](crate::wire::client::ClientReply::Error) means.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Objection {
    /// The user may not make the request.
    LacksRight,
    /// The server has done nothing, because it has just started, is busy, cannot decide yet, or must wait for moves or
    /// for a node that is away. The same request may succeed later.
    NotYet,
    /// The node's release is too old for erasures, and has mistaken the request for a listing.
    CannotErase,
    /// Any other error. Programs cannot act on it, and should show its text.
    Other,
}

impl Objection {
    /// Classifies the text of an error reply.
    #[must_use]
    pub fn read(text: &str) -> Self {
        // Check for a missing right first, because that error quotes a key, which may contain any of the other phrases.
        if text.contains(LACKS_RIGHT) {
            Self::LacksRight
        } else if TRANSIENT_SUFFIXES.iter().any(|suffix| text.ends_with(suffix)) {
            Self::NotYet
        } else if text.contains(ERASURE) {
            Self::CannotErase
        } else {
            Self::Other
        }
    }
}

/// A login or certificate that was refused while connecting. A retry cannot help.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Denial {
    /// What was refused.
    pub cause: Denied,
    /// The reason, as text for people.
    pub why: String,
    /// The reason, followed by advice on what to do.
    pub advised: String,
}

/// The cause of a [`Denial`]. The variants about certificates carry what is wrong with the certificate, such as "has
/// expired".
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Denied {
    /// The dialer uses TLS, and the server does not.
    NoTls,
    /// The dialer does not trust the server's certificate.
    ServerCertificate(String),
    /// The server does not accept the dialer's certificate.
    DialerCertificate(String),
    /// Anything else, such as a wrong password.
    Other,
}

/// Finds the denials in the error text of one or more failed dials.
pub fn denials(text: &str) -> impl Iterator<Item = Denial> {
    text.match_indices(DENIED).filter_map(|(at, _)| {
        let advised = text.get(at + DENIED.len()..)?.strip_prefix(": ")?;
        let why = advised.split([';', '.', ')']).next()?;
        let cause = match why.split_once(" certificate ") {
            _ if why == NO_TLS => Denied::NoTls,
            Some(("its", fault)) => Denied::ServerCertificate(fault.to_owned()),
            Some(("the" | "our", fault)) => Denied::DialerCertificate(fault.to_owned()),
            Some(_) | None => Denied::Other,
        };
        Some(Denial { cause, why: why.to_owned(), advised: advised.to_owned() })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_texts_of_released_servers_keep_their_meaning() {
        for (text, meaning) in [
            ("ann lacks a right: write files//erase", Objection::LacksRight),
            ("node 2 has not been heard yet; try again in a few seconds", Objection::NotYet),
            ("they may know of later changes; nothing was changed: try again", Objection::NotYet),
            (
                "the manager could store nothing for a minute, and has not done this: ask again",
                Objection::NotYet,
            ),
            ("this node has only just started; try again", Objection::NotYet),
            ("sectors are moving; wait until `gtstore cluster transfers --watch` ends", Objection::NotYet),
            (
                "node 2 is away, and a change of n needs all nodes: start it, or see `gtstore help cluster replace`",
                Objection::NotYet,
            ),
            ("ann lacks a right: write files/; try again", Objection::LacksRight),
            ("there is no keyspace \"/erase\"; see `gtstore keyspace list`", Objection::CannotErase),
            ("there is no keyspace \"erase\"; see `gtstore keyspace list`", Objection::Other),
        ] {
            assert_eq!(Objection::read(text), meaning, "{text}");
        }
        for (why, cause) in [
            ("wrong password", Denied::Other),
            ("it does not speak TLS", Denied::NoTls),
            ("its certificate has expired", Denied::ServerCertificate("has expired".into())),
            ("the certificate is revoked", Denied::DialerCertificate("is revoked".into())),
            ("our certificate has expired", Denied::DialerCertificate("has expired".into())),
        ] {
            let denial = Denial { cause, why: why.into(), advised: format!("{why}; see the log") };
            assert!(denials(&format!("manager: access denied: {}", denial.advised)).eq([denial]));
        }
        assert_eq!(denials("connection refused").next(), None);
    }
}
