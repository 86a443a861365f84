//! Reads and writes as a node handles them: requests are read in place, and results are written from borrowed parts.
//!
//! The bytes are the same as those of the layouts in `encoding`, which clients use. Tests compare the two.

use super::encoding::{KEY_DECODED_BYTES_MAX, VALUE_DECODED_BYTES_MAX, read_flags};
use super::{Command, DataRequest, Payload, Terms, Write};
use crate::limits::KEYSPACE_NAME_BYTES_MAX;
use crate::types::{ClientId, Key, OpId, Stamp};
use crate::version::{Content, Context, Sibling};
use crate::wire::codec::{Cursor, DecodeError, Writer};
use crate::wire::field::Field;
use crate::wire::object::{dot_bytes, read_context};
use crate::wire::time_left::TimeLeft;
use byteorder::{ByteOrder, LittleEndian};

// The tags of `DataRequest` and of `DataResult`.
const GET: u8 = 1;
const PUT: u8 = 2;
const STORED: u8 = 1;
const FOUND: u8 = 2;
const MISSING: u8 = 3;

/// A [`DataRequest`] whose key and value are borrowed. [`Terms`] explains the fields.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "the fields are those of the owned form")]
pub struct RequestRef<'a> {
    pub keyspace: &'a str,
    pub key: &'a [u8],
    pub quorum: u8,
    pub direct: bool,
    pub strict: bool,
    pub trace: bool,
    /// The write; `None` for a get.
    pub write: Option<WriteRef<'a>>,
}

/// A [`Write`] whose value is borrowed.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "the fields are those of the owned form")]
pub struct WriteRef<'a> {
    pub op: OpId,
    pub attempt: u8,
    pub stamp: Stamp,
    pub ttl_ms: Option<u64>,
    /// Boxed, because it would double the size of every request.
    pub context: Option<Box<Context>>,
    /// The value to write; `None` for a delete.
    pub value: Option<&'a [u8]>,
}

impl<'a> RequestRef<'a> {
    /// Reads the body of a [`ClientRequest::Data`](super::ClientRequest::Data).
    #[inline(always)]
    pub fn read(body: &'a [u8]) -> Result<(TimeLeft, Self), DecodeError> {
        let mut cursor = Cursor::over(body);
        let time_left = TimeLeft { ttl_ms: cursor.u32()?, sent_us: cursor.u64()? };
        let tag = cursor.u8()?;
        let keyspace = std::str::from_utf8(cursor.slice("keyspace name", KEYSPACE_NAME_BYTES_MAX)?)
            .map_err(|_| DecodeError::Invalid("keyspace name"))?;
        let (key, quorum) = (cursor.slice("key", KEY_DECODED_BYTES_MAX)?, cursor.u8()?);
        let [direct, strict, trace] = read_flags(cursor.u8()?)?;
        let write = match tag {
            GET => None,
            PUT => Some(WriteRef::read(&mut cursor)?),
            _ => return Err(DecodeError::Invalid("data request")),
        };
        cursor.finish()?;
        Ok((time_left, Self { keyspace, key, quorum, direct, strict, trace, write }))
    }

    /// The payload of the request's write; `None` for a get.
    #[inline]
    pub fn payload(&self) -> Option<Payload<'a>> {
        self.write.as_ref().map(|write| Payload::of(self.quorum, write.value))
    }

    /// Whether the request carries a command or a transaction.
    #[inline]
    pub fn is_command(&self) -> bool {
        self.payload().is_some_and(Payload::needs_strong)
    }

    /// Whether the request carries a mirror's command.
    #[inline]
    pub fn is_mirrored(&self) -> bool {
        matches!(self.payload(), Some(Payload::Command(encoded)) if Command::is_mirror(encoded))
    }

    /// Whether the request carries a bundle of puts.
    #[inline]
    pub fn is_bundle(&self) -> bool {
        matches!(self.payload(), Some(Payload::Command(encoded)) if Command::is_bundle(encoded))
    }

    /// The write and the encoded [`TransactionCall`](super::TransactionCall), if the request carries a transaction.
    #[inline]
    pub fn transaction(&self) -> Option<(&WriteRef<'a>, &'a [u8])> {
        let Payload::Transaction(encoded) = self.payload()? else { return None };
        Some((self.write.as_ref()?, encoded))
    }

    /// An owned copy, which can outlive the current turn of the event loop.
    pub fn owned(&self) -> DataRequest {
        let Self { keyspace, key, quorum, direct, strict, trace, .. } = *self;
        let (keyspace, key) = (keyspace.to_owned(), Key::copy_from_slice(key));
        let terms = Terms { keyspace, key, quorum, direct, strict, trace };
        let Some(WriteRef { op, attempt, stamp, ttl_ms, context, value }) = self.write.clone() else {
            return DataRequest::Get { terms };
        };
        let context = context.map(|context| *context);
        let write = Write { content: Content::copy_of(value), context, op, attempt, stamp, ttl_ms };
        DataRequest::Put { terms, write }
    }
}

impl<'a> WriteRef<'a> {
    #[inline(always)]
    fn read(cursor: &mut Cursor<'a>) -> Result<Self, DecodeError> {
        Ok(Self {
            op: OpId { client: ClientId(cursor.u128()?), seq: cursor.u64()? },
            attempt: cursor.u8()?,
            stamp: Stamp(cursor.u64()?),
            ttl_ms: Some(cursor.u64()?).filter(|&ttl_ms| ttl_ms != 0),
            context: if cursor.bool("context")? { Some(Box::new(read_context(cursor)?)) } else { None },
            value: match cursor.bool("content")? {
                true => Some(cursor.slice("value", VALUE_DECODED_BYTES_MAX)?),
                false => None,
            },
        })
    }
}

impl DataRequest {
    #[inline]
    #[doc(hidden)]
    pub fn borrowed(&self) -> RequestRef<'_> {
        let Terms { ref keyspace, ref key, quorum, direct, strict, trace } = *self.terms();
        let write = match self {
            DataRequest::Get { .. } => None,
            DataRequest::Put { write, .. } => {
                let Write { ref content, ref context, op, attempt, stamp, ttl_ms } = *write;
                Some(WriteRef {
                    op,
                    attempt,
                    stamp,
                    ttl_ms,
                    context: context.clone().map(Box::new),
                    value: content.value(),
                })
            }
        };
        RequestRef { keyspace, key, quorum, direct, strict, trace, write }
    }
}

/// Appends an encoded `DataResult::Stored`.
#[inline]
pub fn write_stored(context: &Context, out: &mut Writer) {
    out.u8(STORED);
    context.write(out);
}

/// Appends an encoded `DataResult::Missing` if `values` is 0, and otherwise the start of a `DataResult::Found`. Each
/// value must follow with [`write_value`].
#[inline]
pub fn write_found(context: &Context, values: usize, out: &mut Writer) {
    out.u8(if values == 0 { MISSING } else { FOUND });
    context.write(out);
    if values > 0 {
        out.count(values);
    }
}

/// Appends one value of a `DataResult::Found`.
#[inline]
pub fn write_value<C>(sibling: &Sibling<C>, value: &[u8], out: &mut Writer) {
    out.fixed::<32>(|head| {
        head[..16].copy_from_slice(&dot_bytes(sibling.dot));
        LittleEndian::write_u64(&mut head[16..24], sibling.stamp.0);
        LittleEndian::write_u64(&mut head[24..], sibling.expiry.unwrap_or_default().0);
    });
    out.bytes(value);
}
