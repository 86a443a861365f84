//! What a certificate says: whom it names, whether that is a member of the cluster, and when it ends.
//!
//! Nothing here verifies a signature. Believe a [`Certificate`] only if a TLS handshake has proved it.

#[cfg(feature = "programs")]
mod reading;

use crate::types::WallMs;
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::Field;
use std::fmt;
use std::str::FromStr;

/// The DNS name in the certificate of every server, unless `--member-name` gives another.
pub const MEMBER_NAME: &str = "member.gtstore.internal";
/// What precedes the holder's id in an organizational unit of the subject.
const HOLDER_PREFIX: &str = "holder ";

/// The fields of an X.509 certificate that GTStore uses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Certificate {
    /// The subject's common name; empty if it has none. It names the user, unless this is a member.
    pub name: String,
    /// The holder, if the cluster's own authority has issued it.
    pub holder: Option<Holder>,
    /// It has the member name, so it belongs to a server.
    pub is_member: bool,
    /// Its other DNS names and its IP addresses.
    pub hosts: Vec<String>,
    /// The start of its validity.
    pub begins: WallMs,
    /// The end of its validity.
    pub ends: WallMs,
    /// The digest of the whole certificate.
    pub fingerprint: Fingerprint,
    /// The digest of its public key.
    pub key: Fingerprint,
}

/// The SHA-256 of a certificate in DER.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Fingerprint(pub [u8; 32]);

/// The id of the server or user to which a certificate was issued. A renewed certificate has the same one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Holder(pub u128);

#[cfg(not(feature = "programs"))]
impl Certificate {
    /// Only servers read certificates, so the library alone is built without the parser.
    pub fn read(_der: &[u8], _member_name: &str) -> Result<Self, String> {
        Err("this build does not read certificates".to_owned())
    }
}

impl Certificate {
    /// What it is revoked by: its holder, or else an id of its key. The fingerprint would not do, since anybody can
    /// turn an ECDSA signature into a second valid one.
    #[must_use]
    pub fn id(&self) -> Holder {
        self.holder.unwrap_or(Holder::of(self.key))
    }
}

impl Fingerprint {
    /// The fingerprint of a certificate in DER.
    #[must_use]
    pub fn of(der: &[u8]) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(ring::digest::digest(&ring::digest::SHA256, der).as_ref());
        Self(bytes)
    }
}

impl Holder {
    /// The id that follows from the digest of an invitation's secret, or of a key.
    #[must_use]
    pub fn of(digest: Fingerprint) -> Self {
        Self(digest.0.first_chunk().copied().map_or(0, u128::from_be_bytes))
    }

    /// The organizational unit that names this holder in a subject.
    #[must_use]
    pub fn unit(self) -> String {
        format!("{HOLDER_PREFIX}{self}")
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl FromStr for Fingerprint {
    type Err = String;

    /// Also takes the colons and capitals that `openssl x509 -fingerprint -sha256` prints.
    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = from_hex(&text.replace(':', ""));
        bytes.map(Self).ok_or_else(|| format!("{text:?} is not a fingerprint of 64 hexadecimal digits"))
    }
}

impl FromStr for Holder {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let id = from_hex(text).map(u128::from_be_bytes);
        id.map(Self).ok_or_else(|| format!("{text:?} is not a holder's id of 32 hexadecimal digits"))
    }
}

impl Field for Fingerprint {
    const BYTES_MIN: usize = 32;

    fn write(&self, out: &mut Writer) {
        out.raw(&self.0);
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        let mut bytes = [0; 32];
        for byte in &mut bytes {
            *byte = reader.u8()?;
        }
        Ok(Self(bytes))
    }
}

impl Field for Holder {
    const BYTES_MIN: usize = 16;

    fn write(&self, out: &mut Writer) {
        out.u128(self.0);
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        reader.u128().map(Self)
    }
}

fn from_hex<const BYTES: usize>(text: &str) -> Option<[u8; BYTES]> {
    let digit = |letter: u8| u8::try_from(char::from(letter).to_digit(16)?).ok();
    let (pairs, []) = text.as_bytes().as_chunks() else { return None };
    let bytes: Option<Vec<u8>> =
        pairs.iter().map(|&[high, low]| Some((digit(high)? << 4) | digit(low)?)).collect();
    bytes?.try_into().ok()
}
