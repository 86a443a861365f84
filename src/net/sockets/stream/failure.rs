//! Why a TLS session has failed, in words that say what to do.

use crate::tls::fault;
use gtstore_protocol::wire::hello::{DENIED, NO_TLS};
use rustls::{AlertDescription, Error};
use std::fmt;

/// The failure of a TLS session. In its messages, "it" is the peer.
#[derive(Debug)]
pub(in crate::sockets) enum Failure {
    /// We refuse the peer's certificate.
    Untrusted(String),
    /// The peer refuses our certificate.
    Distrusted(&'static str),
    /// The peer has answered in another protocol.
    Plain,
    /// The peer has closed the connection without sending a byte, as a server of an earlier release without TLS does.
    Unanswered,
    /// The connection broke during the handshake.
    Broken(String),
    /// The peer has violated the protocol, or has nothing in common with us.
    Other(String),
}

impl Failure {
    /// Classifies an error of rustls. `has_spoken` says whether the peer has shown that it speaks TLS.
    pub fn of(error: &Error, has_spoken: bool) -> Self {
        use AlertDescription as Alert;
        match error {
            Error::InvalidCertificate(_) => Self::Untrusted(format!("its certificate {}", fault::of(error))),
            Error::AlertReceived(Alert::UnknownCA) => {
                Self::Distrusted("is not signed by a CA that it trusts")
            }
            // This alert means a bad signature, as when the peer trusts a CA with the same name but another key.
            Error::AlertReceived(Alert::DecryptError) => Self::Distrusted(
                "is not signed by a CA that it trusts, or not with an algorithm that it supports",
            ),
            Error::AlertReceived(Alert::CertificateExpired) => Self::Distrusted(
                "has expired, or is not valid yet by its clock; see `gtstore certs show DIR`, and renew it with \
                 `gtstore certs renew DIR`",
            ),
            Error::AlertReceived(
                Alert::BadCertificate | Alert::UnsupportedCertificate | Alert::CertificateUnknown,
            ) => Self::Distrusted("is not one that it accepts; its log says why"),
            Error::InvalidMessage(_) if !has_spoken => Self::Plain,
            error => Self::Other(format!("TLS failed: {error}")),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Untrusted(why) => write!(f, "{DENIED}: {why}"),
            Self::Distrusted(why) => write!(f, "{DENIED}: our certificate {why}"),
            Self::Plain => {
                write!(f, "{DENIED}: {NO_TLS}; start it with --tls, or connect without")
            }
            Self::Unanswered => {
                f.write_str("it closed the connection in the TLS handshake; does it run with --tls?")
            }
            Self::Broken(why) => write!(f, "the connection broke in the TLS handshake: {why}"),
            Self::Other(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for Failure {}
