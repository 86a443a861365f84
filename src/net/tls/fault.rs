//! What is wrong with a certificate, in plain words. The errors of rustls print Rust's `Debug`.

use rustls::{CertificateError, Error};

/// Describes a certificate error in words that continue a sentence such as "its certificate ...".
pub(crate) fn of(error: &Error) -> String {
    use CertificateError as Fault;
    let Error::InvalidCertificate(fault) = error else { return format!("cannot be used: {error}") };
    let words = match fault {
        Fault::UnknownIssuer | Fault::BadSignature => "is not signed by a CA that is trusted here",
        Fault::Expired | Fault::ExpiredContext { .. } => {
            "has expired, or an intermediate CA in its chain has"
        }
        Fault::NotValidYet | Fault::NotValidYetContext { .. } => "is not valid yet; compare the clocks",
        Fault::NotValidForNameContext { expected, .. } => {
            return format!("lacks the member name {}", expected.to_str());
        }
        Fault::UnsupportedSignatureAlgorithmContext { .. }
        | Fault::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "is signed with an algorithm that is not supported, such as ECDSA with SHA-512, P-521 or SHA-1; \
             sign it with SHA-256 or SHA-384, by a key of P-256, P-384 or RSA"
        }
        Fault::InvalidPurpose | Fault::InvalidPurposeContext { .. } => {
            "lacks an extended key usage: clients need clientAuth, and servers both serverAuth and clientAuth"
        }
        Fault::BadEncoding => "is not a well-formed X.509 certificate",
        // rustls passes these on from webpki, whose text is the name of the error.
        Fault::Other(other) => match other.to_string().as_str() {
            "UnsupportedCertVersion" => {
                "is of X.509 version 1, and version 3 is needed; sign it with an extension, such as \
                 extendedKeyUsage=clientAuth"
            }
            "CaUsedAsEndEntity" => "is a CA's certificate (CA:TRUE); have that CA sign one with CA:FALSE",
            "EndEntityUsedAsCa" => "is signed by a certificate that is no CA (CA:TRUE)",
            "UnsupportedCriticalExtension" => "has a critical extension that is not supported",
            "NameConstraintViolation" => "has a name that its CA's name constraints forbid",
            "PathLenConstraintViolated" | "MaximumPathDepthExceeded" => {
                "has more intermediate CAs than are allowed"
            }
            name => return format!("breaks a rule of X.509: {name}"),
        },
        _ => return format!("cannot be used: {fault}"),
    };
    words.to_owned()
}

/// Whether only the dates of a certificate are known to be wrong.
pub(super) fn is_about_dates(error: &Error) -> bool {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    matches!(
        error,
        Error::InvalidCertificate(Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. })
    )
}
