//! A password or token in memory. It is never shown by accident, and is compared in constant time.

use crate::limits::tls::SECRET_BYTES_MAX;
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::Field;
use std::fmt;
use subtle::ConstantTimeEq;

/// A password or token. It has no `Display`, and its `Debug` hides it.
#[derive(Clone)]
pub struct Secret(String);

impl Secret {
    /// Wraps a text.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The text, to hash it, send it, or show it to its owner.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl PartialEq for Secret {
    /// Compares digests, so that the time taken says nothing about the lengths either.
    fn eq(&self, other: &Self) -> bool {
        let digest = |secret: &Self| ring::digest::digest(&ring::digest::SHA256, secret.0.as_bytes());
        digest(self).as_ref().ct_eq(digest(other).as_ref()).into()
    }
}

impl Eq for Secret {}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}

impl Field for Secret {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.text(&self.0);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        reader.text(name, SECRET_BYTES_MAX).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_compared_but_not_shown() {
        assert_eq!(Secret::new("swordfish"), Secret::new("swordfish"));
        assert_ne!(Secret::new("swordfish"), Secret::new("swordfisH"));
        assert_eq!(format!("{:?}", Some(Secret::new("swordfish"))), "Some(<secret>)");
    }
}
