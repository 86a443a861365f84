//! Query parameters. Duplicate and unknown names are errors, so that a misspelt `quorum` cannot silently weaken a
//! guarantee.

use super::problem::wrong;
use bytes::Bytes;
use gtstore_protocol::client::Item;
use gtstore_protocol::http::{Response, decoded, pairs};
use gtstore_protocol::text::quoted;
use gtstore_protocol::types::Key;
use std::str::FromStr;

/// Most parameters in a query, which is more than any route takes. It bounds the quadratic check for duplicates.
const PARAMS_MAX: usize = 16;

/// Names and values, decoded.
#[derive(Debug, Default)]
pub(super) struct Params {
    pairs: Vec<(Bytes, Bytes)>,
}

/// Which of `r` and `w` a route accepts. Accepting an unused quorum would suggest a guarantee that is not given.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Use {
    /// Only `r`.
    Reads,
    /// Only `w`.
    Writes,
    /// Both, as for a delete without a context, which reads first.
    Both,
}

/// The options of a read or write.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyOptions {
    keyspace: String,
    r: u8,
    w: u8,
    strict: bool,
    /// The timeout in milliseconds; 0 for the default.
    pub(super) timeout_ms: u32,
}

impl Params {
    pub(super) fn of(query: &Bytes) -> Result<Self, Response> {
        if query.is_empty() {
            return Ok(Self::default());
        }
        let mut all: Vec<(Bytes, Bytes)> = Vec::new();
        for (name, value) in pairs(query) {
            if all.len() >= PARAMS_MAX {
                return Err(wrong("the query has too many parameters"));
            }
            let (Some(name), Some(value)) = (decoded(&name), decoded(&value)) else {
                return Err(wrong("the query has a % without two digits"));
            };
            if all.iter().any(|pair| pair.0 == name) {
                return Err(wrong(&format!("{} is there twice", quoted(&name))));
            }
            // An empty name is more likely an unset variable than a wish for the default keyspace.
            if name == "keyspace" && value.is_empty() {
                return Err(wrong("keyspace is empty; name one, or leave the parameter out"));
            }
            all.push((name, value));
        }
        Ok(Self { pairs: all })
    }

    /// Removes a parameter and returns its value.
    pub(super) fn take(&mut self, name: &str) -> Option<Bytes> {
        let at = self.pairs.iter().position(|pair| pair.0 == name)?;
        Some(self.pairs.swap_remove(at).1)
    }

    /// Removes a parameter and parses its value.
    pub(super) fn parsed<T: FromStr>(&mut self, name: &str) -> Result<Option<T>, Response> {
        let Some(value) = self.take(name) else { return Ok(None) };
        let parsed = std::str::from_utf8(&value).ok().and_then(|text| text.parse().ok());
        parsed.map(Some).ok_or_else(|| wrong(&format!("{name} cannot be {}", quoted(&value))))
    }

    /// Takes a number, and checks that it is from `least` to `most`.
    pub(super) fn number(&mut self, name: &str, least: u32, most: u32) -> Result<Option<u32>, Response> {
        let number: Option<u32> = self.parsed(name)?;
        if number.is_some_and(|number| !(least..=most).contains(&number)) {
            return Err(wrong(&format!("{name} is {least} to {most}")));
        }
        Ok(number)
    }

    /// Takes the parameters common to all requests for keys.
    pub(super) fn key_options(&mut self, of: Use) -> Result<KeyOptions, Response> {
        if self.pairs.is_empty() {
            return Ok(KeyOptions::default());
        }
        let most = u32::try_from(gtstore_protocol::limits::REPLICAS_MAX).unwrap_or(u32::MAX);
        let mut quorum = |name: &str, other: Use| -> Result<u8, Response> {
            // An unused quorum stays in the list, and `finish` rejects it.
            let number = if of == other { None } else { self.number(name, 1, most)? };
            Ok(number.and_then(|number| u8::try_from(number).ok()).unwrap_or(0))
        };
        let (r, w) = (quorum("r", Use::Writes)?, quorum("w", Use::Reads)?);
        Ok(KeyOptions {
            keyspace: self.parsed("keyspace")?.unwrap_or_default(),
            r,
            w,
            strict: match self.take("quorum").as_deref() {
                None | Some(b"sloppy") => false,
                Some(b"strict") => true,
                Some(_) => return Err(wrong("quorum is strict or sloppy")),
            },
            timeout_ms: self.timeout_ms()?,
        })
    }

    /// Takes `timeout_ms`; 0 for the default.
    pub(super) fn timeout_ms(&mut self) -> Result<u32, Response> {
        Ok(self.number("timeout_ms", 1, gtstore_protocol::limits::REQUEST_TTL_MS_MAX)?.unwrap_or(0))
    }

    /// Rejects any parameter that was not taken.
    pub(super) fn finish(&self) -> Result<(), Response> {
        match self.pairs.first() {
            None => Ok(()),
            Some((name, _)) if name[..] == *b"op" => Err(wrong("an op needs POST /v1/kv/KEY")),
            Some((name, _)) => Err(wrong(&format!("there is no parameter {} here", quoted(name)))),
        }
    }
}

impl KeyOptions {
    /// The default options for the keys of a keyspace.
    pub(super) fn of(keyspace: &str) -> Self {
        Self { keyspace: keyspace.to_owned(), ..Self::default() }
    }

    pub(super) fn keyspace(&self) -> &str {
        &self.keyspace
    }

    pub(super) fn to_read(&self, key: Key) -> Item {
        self.item(key, self.r)
    }

    pub(super) fn to_write(&self, key: Key) -> Item {
        self.item(key, self.w)
    }

    fn item(&self, key: Key, quorum: u8) -> Item {
        Item { quorum, strict: self.strict, ..Item::new(&self.keyspace, key) }
    }
}
