//! Writes a value in the oldest plain encoding that holds it, so that as many servers as possible can load it.

use super::stream_encoder::StreamEncoder;
use super::{Part, Server};
use crate::kind::Kind;

/// The version of Redis 5 and 6, which has all plain encodings.
const PLAIN_VERSION: u16 = 9;
/// The version of Redis 7.0, the first whose streams have their counters.
pub(super) const STREAM_VERSION: u16 = 10;
/// The version of Redis 7.4, the first whose hashes have expiring fields.
const EXPIRING_VERSION: u16 = 12;

/// Collects the parts of one value. It holds the whole value, because RDB has the number of elements before them.
#[derive(Debug)]
pub struct Encoder {
    kind: Kind,
    count: u64,
    body: Vec<u8>,
    /// The fields of a hash. Its encoding depends on whether any of them expires.
    fields: Vec<Field>,
    stream: StreamEncoder,
}

#[derive(Debug)]
struct Field {
    /// Where the field's name and value end in the body.
    end: usize,
    expiry_ms: Option<u64>,
}

/// A value in RDB.
#[derive(Debug)]
pub struct Encoded {
    pub(super) number: u8,
    /// The first version of RDB that has this encoding.
    pub(super) version: u16,
    pub(super) bytes: Vec<u8>,
}

impl Encoder {
    #[must_use]
    pub fn new(kind: Kind) -> Self {
        Self { kind, count: 0, body: Vec::new(), fields: Vec::new(), stream: StreamEncoder::default() }
    }

    /// Adds a part, which must suit the kind. Redis refuses a value in which a field or a member is repeated.
    pub fn add(&mut self, part: &Part) {
        self.count += 1;
        match part {
            Part::Plain(bytes) => write_string(&mut self.body, bytes),
            Part::Field { name, value, expiry_ms } => {
                write_string(&mut self.body, name);
                write_string(&mut self.body, value);
                self.fields.push(Field { end: self.body.len(), expiry_ms: *expiry_ms });
            }
            Part::Member { name, score } => {
                write_string(&mut self.body, name);
                self.body.extend(score.to_le_bytes());
            }
            Part::Entry { id, words } => self.stream.add_entry(*id, words),
            Part::Ids { last, added, deleted } => self.stream.set_ids(*last, *added, *deleted),
            Part::Group { name, last, read } => self.stream.add_group(name, *last, *read),
            Part::Consumer { name, seen_ms, .. } => self.stream.add_consumer(name, *seen_ms),
            Part::Pending { consumer, id, delivered_ms, deliveries, .. } => {
                self.stream.add_pending(consumer, *id, *delivered_ms, *deliveries);
            }
            Part::TooLarge | Part::ExpiringMember => self.count -= 1,
        }
    }

    /// The memory of the parts so far, unless they are those of a stream.
    pub(crate) fn bytes(&self) -> usize {
        self.body.len() + size_of_val(&self.fields[..])
    }

    /// The value for a server; `None` if it has no parts. The servers differ only in hashes whose fields expire.
    #[must_use]
    pub fn finish(self, server: Server) -> Option<Encoded> {
        let mut head = Vec::new();
        write_length(&mut head, Some(self.count).filter(|&count| count > 0)?);
        let plain = |number, bytes| Encoded { number, version: PLAIN_VERSION, bytes };
        let earliest_ms = self.fields.iter().filter_map(|field| field.expiry_ms).min();
        Some(match (self.kind, earliest_ms) {
            (Kind::String | Kind::PagedString, _) => plain(0, self.body),
            (Kind::List, _) => plain(1, [head, self.body].concat()),
            (Kind::Set, _) => plain(2, [head, self.body].concat()),
            (Kind::Hash, None) => plain(4, [head, self.body].concat()),
            (Kind::Hash, Some(earliest_ms)) => self.expiring_hash(server, earliest_ms, head),
            (Kind::SortedSet, _) => plain(5, [head, self.body].concat()),
            (Kind::Stream, _) => Encoded { number: 19, version: STREAM_VERSION, bytes: self.stream.finish() },
        })
    }

    fn expiring_hash(&self, server: Server, earliest_ms: u64, count: Vec<u8>) -> Encoded {
        let (mut bytes, mut start) = (count, 0);
        for &Field { end, expiry_ms } in &self.fields {
            let pair = &self.body[std::mem::replace(&mut start, end)..end];
            match server {
                Server::Redis => {
                    write_length(&mut bytes, expiry_ms.map_or(0, |ms| (ms - earliest_ms).saturating_add(1)));
                    bytes.extend(pair);
                }
                Server::Valkey => {
                    bytes.extend(pair);
                    bytes.extend(expiry_ms.unwrap_or(u64::MAX).to_le_bytes());
                }
            }
        }
        match server {
            Server::Redis => {
                let bytes = [&earliest_ms.to_le_bytes()[..], &bytes].concat();
                Encoded { number: 24, version: EXPIRING_VERSION, bytes }
            }
            Server::Valkey => Encoded { number: 22, version: *server.versions().start(), bytes },
        }
    }
}

impl Encoded {
    /// Whether the value is a hash with expiring fields, which Redis 7.0 cannot load.
    #[must_use]
    pub fn has_expiring_fields(&self) -> bool {
        self.version >= EXPIRING_VERSION
    }
}

pub(super) fn write_length(out: &mut Vec<u8>, length: u64) {
    match length {
        ..0x40 => out.push(length as u8),
        0x40..0x4000 => out.extend((length as u16 | 0x4000).to_be_bytes()),
        0x4000..=0xffff_ffff => out.extend([0x80].into_iter().chain((length as u32).to_be_bytes())),
        _ => out.extend([0x81].into_iter().chain(length.to_be_bytes())),
    }
}

pub(super) fn write_string(out: &mut Vec<u8>, bytes: &[u8]) {
    write_length(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}
