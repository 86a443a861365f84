//! Reads the few fields of a [`Certificate`] from DER (RFC 5280, section 4.1).

use super::{Certificate, Fingerprint, HOLDER_PREFIX};
use crate::types::WallMs;
use yasna::models::{ObjectIdentifier, TaggedDerValue};
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, Tag};

const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];
const ORGANIZATIONAL_UNIT: [u64; 4] = [2, 5, 4, 11];
const SUBJECT_ALT_NAME: [u64; 4] = [2, 5, 29, 17];
/// The context tags of `dNSName` and `iPAddress` in a `GeneralName`.
const DNS_NAME: u64 = 2;
const IP_ADDRESS: u64 = 7;

/// The parts of a `TBSCertificate` that are kept.
struct Fields {
    validity: (WallMs, WallMs),
    subject: Vec<(ObjectIdentifier, TaggedDerValue)>,
    key: Fingerprint,
    alt_names: Vec<TaggedDerValue>,
}

impl Certificate {
    /// Reads a certificate in DER. It is a member's if one of its DNS names is `member_name`; a wildcard is not.
    ///
    /// # Errors
    /// It is malformed, or its common name is ambiguous or cannot be printed.
    pub fn read(der: &[u8], member_name: &str) -> Result<Self, String> {
        let Fields { validity: (begins, ends), subject, key, alt_names } =
            yasna::parse_der(der, signed).map_err(|_| "it is not an X.509 certificate")?;
        let attributes = |kind: [u64; 4]| {
            let found = subject.iter().filter(move |(oid, _)| *oid.components() == kind);
            found.map(|(_, value)| str::from_utf8(value.value()).ok())
        };
        let name = match attributes(COMMON_NAME).collect::<Vec<_>>()[..] {
            [] => "",
            [Some(name)] if !name.contains(char::is_control) => name,
            _ => return Err("its subject must have one common name, in UTF-8".to_owned()),
        };
        let holder =
            attributes(ORGANIZATIONAL_UNIT).find_map(|unit| unit?.strip_prefix(HOLDER_PREFIX)?.parse().ok());
        let (members, hosts): (Vec<_>, Vec<_>) =
            alt_names.iter().filter_map(host).partition(|host| host.eq_ignore_ascii_case(member_name));
        let (is_member, fingerprint) = (!members.is_empty(), Fingerprint::of(der));
        Ok(Self { name: name.to_owned(), holder, is_member, hosts, begins, ends, fingerprint, key })
    }
}

fn signed(reader: BERReader<'_, '_>) -> ASN1Result<Fields> {
    reader.read_sequence(|parts| {
        let fields = fields(parts.next())?;
        let (_algorithm, _signature) = (parts.next().read_der()?, parts.next().read_der()?);
        Ok(fields)
    })
}

fn fields(reader: BERReader<'_, '_>) -> ASN1Result<Fields> {
    reader.read_sequence(|parts| {
        let _version =
            parts.read_optional(|part| part.read_tagged(Tag::context(0), |part| part.read_u8()))?;
        for _serial_algorithm_issuer in 0..3 {
            parts.next().read_der()?;
        }
        let validity = parts.next().read_sequence(|ends| Ok((time(ends.next())?, time(ends.next())?)))?;
        let subject = attributes(parts.next())?;
        let key = Fingerprint::of(&parts.next().read_der()?);
        let alt_names = parts.read_optional(|part| part.read_tagged(Tag::context(3), alt_names))?;
        Ok(Fields { validity, subject, key, alt_names: alt_names.unwrap_or_default() })
    })
}

fn time(reader: BERReader<'_, '_>) -> ASN1Result<WallMs> {
    let seconds = if reader.lookahead_tag()? == TAG_UTCTIME {
        reader.read_utctime()?.datetime().unix_timestamp()
    } else {
        reader.read_generalized_time()?.datetime().unix_timestamp()
    };
    Ok(WallMs(u64::try_from(seconds).unwrap_or(0).saturating_mul(1000)))
}

fn attributes(name: BERReader<'_, '_>) -> ASN1Result<Vec<(ObjectIdentifier, TaggedDerValue)>> {
    let sets = name.collect_sequence_of(|set| {
        set.collect_set_of(|pair| {
            pair.read_sequence(|pair| Ok((pair.next().read_oid()?, pair.next().read_tagged_der()?)))
        })
    })?;
    Ok(sets.concat())
}

fn alt_names(extensions: BERReader<'_, '_>) -> ASN1Result<Vec<TaggedDerValue>> {
    let extensions = extensions.collect_sequence_of(|extension| {
        extension.read_sequence(|parts| {
            let oid = parts.next().read_oid()?;
            let _is_critical = parts.read_optional(|part| part.read_bool())?;
            Ok((oid, parts.next().read_bytes()?))
        })
    })?;
    match extensions.iter().find(|(oid, _)| *oid.components() == SUBJECT_ALT_NAME) {
        Some((_, der)) => {
            yasna::parse_der(der, |names| names.collect_sequence_of(|name| name.read_tagged_der()))
        }
        None => Ok(Vec::new()),
    }
}

/// A DNS name or an IP address as text. Other kinds of name are skipped.
fn host(name: &TaggedDerValue) -> Option<String> {
    if name.tag() == Tag::context(DNS_NAME) {
        str::from_utf8(name.value()).ok().map(str::to_owned)
    } else if name.tag() == Tag::context(IP_ADDRESS) {
        let v4 = <[u8; 4]>::try_from(name.value()).map(core::net::IpAddr::from);
        v4.or_else(|_| <[u8; 16]>::try_from(name.value()).map(Into::into)).ok().map(|ip| ip.to_string())
    } else {
        None
    }
}
