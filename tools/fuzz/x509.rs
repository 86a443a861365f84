//! Fuzzes the certificate parser. An input is DER in which the bytes `OPEN` and `CLOSE` enclose each value instead of a
//! length prefix. The harness computes the lengths, so they stay valid when a mutation inserts or removes bytes.

use gtstore_protocol::certificate::{Certificate, Holder, MANAGER_NAME, MEMBER_NAME};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};
use std::hint::black_box;

/// Stands for the length of all bytes up to the matching `CLOSE`. Other bytes are copied, and may be wrong lengths.
const OPEN: u8 = 0xf8;
const CLOSE: u8 = 0xf9;
/// The bit of a tag whose content is further values.
const CONSTRUCTED: u8 = 0x20;

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let hosts = ["127.0.0.1", "::1", MEMBER_NAME, MANAGER_NAME, "*.localhost"];
    let mut params = CertificateParams::new(hosts.map(str::to_owned)).expect("valid hosts");
    params.distinguished_name.push(DnType::OrganizationalUnitName, Holder(7).unit());
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.use_authority_key_identifier_extension = true;
    // The date of a certificate that never expires (RFC 5280, section 4.1.2.5).
    params.not_after = rcgen::date_time_ymd(9999, 12, 31);
    let signed = KeyPair::generate().and_then(|key| params.self_signed(&key)).expect("a certificate");
    let seed = marked(signed.der());
    assert!(Certificate::read(&der(&seed), MEMBER_NAME).is_ok_and(|read| read.is_manager(MEMBER_NAME)));
    vec![seed]
}

pub(crate) fn check(input: &[u8]) {
    let Ok(read) = Certificate::read(&der(input), MEMBER_NAME) else { return };
    assert!(!read.name.contains(char::is_control));
    assert!(read.own_hosts.iter().all(|host| read.hosts.contains(host)));
    black_box((read.names("a.localhost"), read.issuers(&[], std::slice::from_ref(&read))));
}

fn der(input: &[u8]) -> Vec<u8> {
    let (mut der, mut starts) = (Vec::new(), Vec::new());
    for &byte in input {
        if byte == OPEN {
            starts.push(der.len());
        } else if let Some(start) = starts.pop_if(|_| byte == CLOSE) {
            let length = match ((der.len() - start) as u16).to_be_bytes() {
                [0, short @ ..0x80] => vec![short],
                [0, low] => vec![0x81, low],
                [high, low] => vec![0x82, high, low],
            };
            der.splice(start..start, length);
        } else {
            der.push(byte);
        }
    }
    der
}

/// Converts valid DER into a fuzz input, with `OPEN` and `CLOSE` instead of lengths. Bytes of keys and signatures that
/// happen to equal one of these two become zeros.
fn marked(mut der: &[u8]) -> Vec<u8> {
    let mut input = Vec::new();
    while let [tag, rest @ ..] = der {
        let content;
        (content, der) = match *rest {
            [0x82, high, low, ref rest @ ..] => rest.split_at(u16::from_be_bytes([high, low]).into()),
            [0x81, length, ref rest @ ..] | [length, ref rest @ ..] => rest.split_at(length.into()),
            [] => break,
        };
        input.extend([*tag, OPEN]);
        match tag & CONSTRUCTED {
            0 => {
                input.extend(content.iter().map(|&byte| if matches!(byte, OPEN | CLOSE) { 0 } else { byte }));
            }
            _ => input.extend(marked(content)),
        }
        input.push(CLOSE);
    }
    input
}
