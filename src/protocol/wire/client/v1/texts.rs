//! The meanings that travel only as words in an error's text. Released programs send and search for these words, so
//! they are part of the protocol.

use super::requests::ERASURE;
use crate::ring::ChangeError;
use crate::wire::hello::{DENIED, NO_TLS};

/// Stands between the user and the right in an [`Objection::LacksRight`].
pub const LACKS_RIGHT: &str = " lacks a right: ";

/// Begins the refusal of a manager that hears too few others. Another manager may hear more.
pub const NO_MAJORITY: &str = "no majority of the managers answers";
/// Begins the refusal of a manager during a takeover.
pub const TAKING_OVER: &str = "the managers are choosing the one that acts";
const STANDS_BY: &str = "this manager stands by, and the acting one is at ";

/// Whether an error says that nothing was done because no manager acts.
#[must_use]
pub fn is_declined(text: &str) -> bool {
    text.starts_with(NO_MAJORITY) || text.starts_with(TAKING_OVER)
}

/// A standby's refusal of a node or an applicant.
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
    /// The manager cannot judge the change yet. A repeat in a few seconds may succeed.
    NotYet,
    /// The node is too old to erase, and has taken the request for a listing.
    CannotErase,
    /// Only a person can act on it.
    Other,
}

impl Objection {
    /// Reads the reply's text.
    pub(crate) fn read(text: &str) -> Self {
        // It comes first because it quotes a key, which may hold any of the other words.
        if text.contains(LACKS_RIGHT) {
            Self::LacksRight
        } else if text.ends_with(ChangeError::TRY_AGAIN) {
            Self::NotYet
        } else if text.contains(ERASURE) {
            Self::CannotErase
        } else {
            Self::Other
        }
    }
}

/// A login or certificate that was refused in a dial. No repeat mends it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Denial {
    /// What was refused.
    pub cause: Denied,
    /// Why, for people.
    pub why: String,
    /// The same with the advice that follows it.
    pub advised: String,
}

/// The cause of a [`Denial`]. A certificate comes with its fault, such as "has expired".
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Denied {
    /// The dialer has TLS, and the server has not.
    NoTls,
    /// The dialer does not trust the server's certificate.
    ServerCertificate(String),
    /// The server does not take the dialer's certificate.
    DialerCertificate(String),
    /// Anything else, such as a wrong password.
    Other,
}

/// Reads the text of one or more failed dials.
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
