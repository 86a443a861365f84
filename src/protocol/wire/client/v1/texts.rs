//! The meanings that travel only as words in an error's text. Released programs send and search for these words, so
//! they are part of the protocol.

use super::requests::ERASURE;
use crate::ring::ChangeError;
use crate::wire::hello::DENIED;

/// Stands between the user and the right in an [`Objection::LacksRight`].
pub const LACKS_RIGHT: &str = " lacks a right: ";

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
    #[must_use]
    pub fn of(text: &str) -> Self {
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

/// For each login or certificate that the text of a failed dial reports as refused: the rest of the text, which says
/// why. No repeat mends these.
pub fn denials(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices(DENIED).filter_map(|(at, _)| text.get(at + DENIED.len()..)?.strip_prefix(": "))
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
            assert_eq!(Objection::of(text), meaning, "{text}");
        }
        assert!(denials("manager: access denied: wrong password").eq(["wrong password"]));
        assert_eq!(denials("connection refused").next(), None);
    }
}
