//! The text of an invitation: all that a node or user needs to get its first certificate.
//!
//! ```text
//! gtsi_ base64url( kind 1 | authority's fingerprint 32 | secret 32 | manager's addresses | crc32c 4 )
//! ```
//! The kind is 0 for a user, 1 for a node, and 2 for several nodes. The fingerprint lets the invited party
//! recognise the manager before it sends the secret.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use gtstore_protocol::certificate::{Fingerprint, Holder};
use gtstore_protocol::secret::Secret;
use gtstore_protocol::text::{from_hex, hex};
use std::str::FromStr;

const PREFIX: &str = "gtsi_";

/// An invitation, as the invited party has it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Invitation {
    /// Whether the invitation is for a node, and not for a user.
    pub is_member: bool,
    /// Whether the invitation is for several nodes, each of which names itself.
    pub is_shared: bool,
    /// The fingerprint of the CA that has signed the manager's certificate.
    pub authority: Fingerprint,
    /// Where the manager is; several addresses are tried in turn.
    pub managers: Vec<String>,
    secret: Secret,
}

impl Invitation {
    /// An invitation whose secret is these random bytes.
    #[must_use]
    pub fn new(is_member: bool, authority: Fingerprint, managers: Vec<String>, chance: [u8; 32]) -> Self {
        Self { is_member, is_shared: false, authority, managers, secret: Secret::new(hex(&chance)) }
    }

    /// What the invited party sends to the manager.
    #[must_use]
    pub fn secret(&self) -> &Secret {
        &self.secret
    }

    /// What the manager keeps in place of the secret.
    #[must_use]
    pub fn digest(&self) -> Fingerprint {
        digest_of(&self.secret)
    }

    /// The invitation's id. Unless the invitation is shared, this is also the holder in the certificate that it yields.
    #[must_use]
    pub fn holder(&self) -> Holder {
        Holder::of(self.digest())
    }

    /// The text that is handed to the invited party.
    #[must_use]
    pub fn text(&self) -> Secret {
        let secret = from_hex(self.secret.expose().as_bytes()).unwrap_or_default();
        let managers = self.managers.join(",");
        let kind = if self.is_shared { 2 } else { u8::from(self.is_member) };
        let mut bytes = [&[kind][..], &self.authority.0, &secret, managers.as_bytes()].concat();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        Secret::new(format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes)))
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (bytes, sum) = bytes.split_last_chunk()?;
        if crc32c::crc32c(bytes) != u32::from_le_bytes(*sum) {
            return None;
        }
        let (kind, bytes) = bytes.split_first()?;
        let (authority, bytes) = bytes.split_first_chunk()?;
        let (chance, managers) = bytes.split_first_chunk()?;
        let managers = std::str::from_utf8(managers).ok().filter(|text| !text.contains(char::is_control))?;
        let managers = managers.split(',').map(str::to_owned).collect();
        Some(Self {
            is_shared: *kind == 2,
            ..Self::new(*kind > 0, Fingerprint(*authority), managers, *chance)
        })
    }
}

impl FromStr for Invitation {
    type Err = &'static str;

    /// The error never quotes the text, which may be some other secret.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let encoded =
            text.trim_start_matches('\u{feff}').trim().strip_prefix(PREFIX).ok_or(
                "this is no invitation: one begins with gtsi_, and comes from 'gtstore certs invite'",
            )?;
        let bytes = URL_SAFE_NO_PAD.decode(encoded).ok();
        bytes
            .as_deref()
            .and_then(Self::from_bytes)
            .ok_or("the invitation is cut off or mistyped: copy it again")
    }
}

/// The digest of an invitation's secret. A secret has 256 random bits, so a fast hash is enough.
pub(super) fn digest_of(secret: &Secret) -> Fingerprint {
    Fingerprint::of(secret.expose().as_bytes())
}
