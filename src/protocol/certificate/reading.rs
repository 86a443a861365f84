//! Reads the few fields of a [`Certificate`] from DER (RFC 5280, section 4.1), and its ids from text.
//!
//! A manager reads a client's certificate before it is verified, so no input may cause a panic.

#![warn(clippy::indexing_slicing)]

use super::der::{BOOLEAN, OCTETS, OID, SEQUENCE, SET, Value};
use super::{Certificate, Fingerprint, HOLDER_PREFIX, Holder, Signer};
use crate::hex::from_hex;
use core::net::IpAddr;
use std::str::FromStr;

// Object identifiers, in which 0x55 stands for 2.5.
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const ORGANIZATIONAL_UNIT: &[u8] = &[0x55, 4, 11];
const SUBJECT_KEY_ID: &[u8] = &[0x55, 29, 14];
const AUTHORITY_KEY_ID: &[u8] = &[0x55, 29, 35];
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 29, 17];

// The context tags of a `TBSCertificate`, an `AuthorityKeyIdentifier` and a `GeneralName`.
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
const KEY_ID: u8 = 0x80;
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;

/// Object identifiers with their values: the attributes of a name, or extensions.
type Pairs<'a> = Vec<(&'a [u8], &'a [u8])>;

impl Certificate {
    /// Reads a certificate in DER. It belongs to a member if one of its DNS names is `member_name`; a wildcard does not
    /// count.
    ///
    /// # Errors
    /// The certificate is malformed.
    pub fn read(der: &[u8], member_name: &str) -> Result<Self, String> {
        certificate(der, member_name).ok_or_else(|| "it is not an X.509 certificate".to_owned())
    }
}

impl FromStr for Fingerprint {
    type Err = String;

    /// Also takes the colons and capitals that `openssl x509 -fingerprint -sha256` prints.
    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = from_hex(text.replace(':', "").as_bytes()).and_then(|bytes| bytes.try_into().ok());
        bytes.map(Self).ok_or_else(|| format!("{text:?} is not a fingerprint of 64 hexadecimal digits"))
    }
}

impl FromStr for Holder {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let id = from_hex(text.as_bytes()).and_then(|bytes| bytes.try_into().ok()).map(u128::from_be_bytes);
        id.map(Self).ok_or_else(|| format!("{text:?} is not a holder's id of 32 hexadecimal digits"))
    }
}

fn certificate(der: &[u8], member_name: &str) -> Option<Certificate> {
    let [signed, _algorithm, _signature] = sequence(der)?[..] else { return None };
    let mut fields = signed.items(SEQUENCE)?;
    let extensions = fields.pop_if(|last| last.tag == EXTENSIONS).map_or(Some(Vec::new()), extensions)?;
    let ([Value { tag: VERSION, .. }, fields @ ..] | fields) = &fields[..];
    let [_serial, _algorithm, issuer, validity, subject, key] = *fields else { return None };
    let [begins, ends] = validity.items(SEQUENCE)?[..] else { return None };

    let attributes = attributes(subject)?;
    let texts = |oid| attributes.iter().filter(move |it| it.0 == oid).map(|it| str::from_utf8(it.1).ok());
    let name = match texts(COMMON_NAME).collect::<Vec<_>>()[..] {
        [Some(name)] if !name.contains(char::is_control) => name,
        _ => "",
    };
    let holder = texts(ORGANIZATIONAL_UNIT).find_map(|unit| unit?.strip_prefix(HOLDER_PREFIX)?.parse().ok());

    let extension = |oid| extensions.iter().find(|it| it.0 == oid).map(|it| it.1);
    let names = extension(SUBJECT_ALT_NAME).map_or(Some(Vec::new()), sequence)?;
    let mut hosts: Vec<String> = names.iter().filter_map(host).collect();
    let member_at = hosts.iter().position(|host| host.eq_ignore_ascii_case(member_name));
    let own_hosts: Vec<String> = hosts.drain(..holder.and(member_at).unwrap_or(0)).collect();
    hosts.retain(|host| !host.eq_ignore_ascii_case(member_name));
    hosts.extend_from_slice(&own_hosts);

    let subject_id = extension(SUBJECT_KEY_ID).and_then(|der| Value::read(der)?.of(OCTETS));
    let issuer_id =
        extension(AUTHORITY_KEY_ID).and_then(|der| sequence(der)?.iter().find_map(|it| it.of(KEY_ID)));
    Some(Certificate {
        name: name.to_owned(),
        holder,
        is_member: member_at.is_some(),
        hosts,
        own_hosts,
        begins: begins.time()?,
        ends: ends.time()?,
        fingerprint: Fingerprint::of(der),
        key: Fingerprint::of(key.whole),
        subject: Signer { name: Fingerprint::of(subject.whole), key_id: subject_id.map(Fingerprint::of) },
        issuer: Signer { name: Fingerprint::of(issuer.whole), key_id: issuer_id.map(Fingerprint::of) },
    })
}

fn attributes(name: Value<'_>) -> Option<Pairs<'_>> {
    let mut attributes = Vec::new();
    for set in name.items(SEQUENCE)? {
        for attribute in set.items(SET)? {
            let [oid, value] = attribute.items(SEQUENCE)?[..] else { return None };
            attributes.push((oid.of(OID)?, value.content));
        }
    }
    Some(attributes)
}

fn extensions(all: Value<'_>) -> Option<Pairs<'_>> {
    let pairs = sequence(all.content)?.into_iter().map(|extension| match extension.items(SEQUENCE)?[..] {
        [oid, value] | [oid, Value { tag: BOOLEAN, .. }, value] => oid.of(OID).zip(value.of(OCTETS)),
        _ => None,
    });
    pairs.collect()
}

fn sequence(der: &[u8]) -> Option<Vec<Value<'_>>> {
    Value::read(der)?.items(SEQUENCE)
}

/// A DNS name or an IP address as text. Other kinds of name are skipped.
fn host(name: &Value<'_>) -> Option<String> {
    if let Some(text) = name.of(DNS_NAME) {
        return str::from_utf8(text).ok().map(str::to_owned);
    }
    let bytes = name.of(IP_ADDRESS)?;
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok().map(|ip| ip.to_string())
}
