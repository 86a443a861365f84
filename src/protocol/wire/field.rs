//! The [`Field`] trait: how one value in a message is written and read.
//!
//! Most types have one encoding, [`Plain`]. Strings, byte strings and lists have none: a layout must name a
//! *form* for them, and the form carries the cap. So no message can be declared with an unbounded field.
//!
//! | form | for | bytes |
//! |---|---|---|
//! | [`Plain`] (default) | integers, ids, `bool` | little-endian; 0 or 1 |
//! | [`Max`] | `String`, `Bytes` | `u32` length, then the bytes |
//! | `Shared` | `Bytes` | as `Max`; a large value is sent without a copy |
//! | [`Clipped`] | `String` | as `Max`; the writer truncates a longer text |
//! | [`List`] | `Vec` | `u32` count, then the items |
//! | `Ascending` | `BTreeMap` | as a `List` of pairs; the keys must ascend, so that a map has one encoding |
//! | [`Plain`], [`Optional`] | `Option` | a flag, then the value if the flag is 1 |
//! | [`Trailing`] | an `Option` at the end of a message | the value, or nothing |
//! | [`NoneIsZero`], `NoneIsMax` | `Option` of a number | the number, with one value reserved for `None` |
//! | [`Plain`], or a tuple of forms | tuples | the parts in order |
//!
//! The macros in `layout` implement the trait for structs and enums.

use super::codec::{DecodeError, Reader, Writer};
use crate::certificate::{Fingerprint, Holder};
use crate::limits::tls::SECRET_BYTES_MAX;
use crate::ring::Level;
use crate::secret::Secret;
use crate::types::{
    Ballot, ClientId, ClusterId, DiskUuid, Epoch, Fence, Incarnation, Instant, KeyspaceId, NodeId, RequestId,
    SectorId, Stamp, Term, WallMs,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

/// A value that can be part of a message, encoded in the given form.
#[doc(hidden)] // Or the pages of `gtstore::client` would list its implementations.
pub trait Field<Form = Plain>: Sized {
    /// A lower bound on the encoded size. Lists check their count against it before they allocate.
    const BYTES_MIN: usize;

    /// Appends the value.
    fn write(&self, out: &mut Writer);

    /// Reads one value. `name` identifies the field in errors.
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError>;
}

/// The type's usual encoding.
pub struct Plain;
/// A string of at most `BYTES` bytes, copied into the output buffer.
pub struct Max<const BYTES: usize>;
/// A byte string of at most `BYTES` bytes, queued by reference if it is large.
pub(crate) struct Shared<const BYTES: usize>;
/// A text that the writer truncates to `BYTES`, so that a long explanation cannot make its message invalid.
pub struct Clipped<const BYTES: usize>;
/// At most `COUNT` items, each in the form `Item`.
pub struct List<const COUNT: usize, Item = Plain>(PhantomData<Item>);
/// At most `COUNT` entries, each value in the form `Value`.
pub(crate) struct Ascending<const COUNT: usize, Value = Plain>(PhantomData<Value>);
/// An `Option` whose value has the form `Inner`.
pub struct Optional<Inner>(PhantomData<Inner>);
/// An `Option` that was added to the end of a released message. `None` takes no bytes, so the message is then encoded
/// as it was released.
pub struct Trailing<Inner>(PhantomData<Inner>);
/// An optional number, with `None` written as 0.
pub struct NoneIsZero;
/// An optional `u32`, with `None` written as `u32::MAX`.
pub(crate) struct NoneIsMax;

/// [`Field::BYTES_MIN`] of the struct field that the accessor returns. Spares layouts from repeating types.
pub const fn bytes_min<Form, S, T: Field<Form>>(_accessor: fn(&S) -> &T) -> usize {
    T::BYTES_MIN
}

/// Implements [`Field`] for integer types, each with the newtypes that wrap it.
macro_rules! numbers {
    ($($int:ident: $($newtype:ident),*;)*) => {$(
        numbers!($int, $int, std::convert::identity,);
        $(numbers!($newtype, $int, $newtype, .0);)*
    )*};
    ($type:ty, $int:ident, $wrap:expr, $($unwrap:tt)*) => {
        impl Field for $type {
            const BYTES_MIN: usize = size_of::<$int>();

            #[inline]
            fn write(&self, out: &mut Writer) {
                out.$int((*self)$($unwrap)*);
            }

            #[inline]
            fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
                reader.$int().map($wrap)
            }
        }
    };
}

numbers! {
    u8: ;
    u16: KeyspaceId, Level, SectorId;
    u32: Fence, Incarnation, NodeId;
    u64: Ballot, Epoch, Instant, RequestId, Stamp, Term, WallMs;
    u128: ClientId, ClusterId, DiskUuid, Holder;
}

impl Field for i64 {
    const BYTES_MIN: usize = 8;

    fn write(&self, out: &mut Writer) {
        out.u64(self.cast_unsigned());
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        reader.u64().map(u64::cast_signed)
    }
}

impl Field for bool {
    const BYTES_MIN: usize = 1;

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.bool(*self);
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        reader.bool(name)
    }
}

impl Field for Fingerprint {
    const BYTES_MIN: usize = 32;

    fn write(&self, out: &mut Writer) {
        out.raw(&self.0);
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        reader.fixed().map(Self)
    }
}

impl Field for Secret {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.text(self.expose());
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        reader.text(name, SECRET_BYTES_MAX).map(Self::new)
    }
}

impl<const BYTES: usize> Field<Max<BYTES>> for Bytes {
    const BYTES_MIN: usize = 4;

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.bytes(self);
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        reader.bytes(name, BYTES)
    }
}

impl<const BYTES: usize> Field<Shared<BYTES>> for Bytes {
    const BYTES_MIN: usize = 4;

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.value(self);
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        reader.bytes(name, BYTES)
    }
}

impl<const BYTES: usize> Field<Max<BYTES>> for String {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.text(self);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        reader.text(name, BYTES)
    }
}

impl<const BYTES: usize> Field<Clipped<BYTES>> for String {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.text(self.get(..self.floor_char_boundary(BYTES)).unwrap_or_default());
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        reader.text(name, BYTES)
    }
}

impl<const COUNT: usize, F, T: Field<F>> Field<List<COUNT, F>> for Vec<T> {
    const BYTES_MIN: usize = 4;

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.count(self.len());
        for item in self {
            item.write(out);
        }
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        let count = reader.count(name, COUNT, T::BYTES_MIN)?;
        let mut items = Vec::with_capacity(count);
        for _ in 0..count {
            items.push(T::read(reader, name)?);
        }
        Ok(items)
    }
}

impl<const COUNT: usize, F, K: Field + Ord, V: Field<F>> Field<Ascending<COUNT, F>> for BTreeMap<K, V> {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.count(self.len());
        for (key, value) in self {
            key.write(out);
            value.write(out);
        }
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        let entries: Vec<(K, V)> = Field::<List<COUNT, (Plain, F)>>::read(reader, name)?;
        let ascends = entries.is_sorted_by(|one, next| one.0 < next.0);
        if ascends { Ok(entries.into_iter().collect()) } else { Err(DecodeError::Invalid(name)) }
    }
}

impl<F, T: Field<F>> Field<Optional<F>> for Option<T> {
    const BYTES_MIN: usize = 1;

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.bool(self.is_some());
        if let Some(value) = self {
            value.write(out);
        }
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        Ok(if reader.bool(name)? { Some(T::read(reader, name)?) } else { None })
    }
}

impl<F, T: Field<F>> Field<Trailing<F>> for Option<T> {
    const BYTES_MIN: usize = 0;

    fn write(&self, out: &mut Writer) {
        if let Some(value) = self {
            value.write(out);
        }
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        (reader.left() > 0).then(|| T::read(reader, name)).transpose()
    }
}

impl<T: Field> Field for Option<T> {
    const BYTES_MIN: usize = <Self as Field<Optional<Plain>>>::BYTES_MIN;

    #[inline]
    fn write(&self, out: &mut Writer) {
        Field::<Optional<Plain>>::write(self, out);
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        Field::<Optional<Plain>>::read(reader, name)
    }
}

impl<T: Field + Copy + Default + PartialEq> Field<NoneIsZero> for Option<T> {
    const BYTES_MIN: usize = T::BYTES_MIN;

    #[inline]
    fn write(&self, out: &mut Writer) {
        self.unwrap_or_default().write(out);
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        Ok(Some(T::read(reader, name)?).filter(|&value| value != T::default()))
    }
}

impl Field<NoneIsMax> for Option<u32> {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.u32(self.unwrap_or(u32::MAX));
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        Ok(Some(reader.u32()?).filter(|&value| value != u32::MAX))
    }
}

impl<F, T: Field<F>> Field<F> for Arc<T> {
    const BYTES_MIN: usize = T::BYTES_MIN;

    fn write(&self, out: &mut Writer) {
        T::write(self, out);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        T::read(reader, name).map(Arc::new)
    }
}

impl<T: Field> Field for Box<T> {
    const BYTES_MIN: usize = T::BYTES_MIN;

    fn write(&self, out: &mut Writer) {
        T::write(self, out);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        T::read(reader, name).map(Box::new)
    }
}

impl<F, G, A: Field<F>, B: Field<G>> Field<(F, G)> for (A, B) {
    const BYTES_MIN: usize = A::BYTES_MIN + B::BYTES_MIN;

    #[inline]
    fn write(&self, out: &mut Writer) {
        self.0.write(out);
        self.1.write(out);
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        Ok((A::read(reader, name)?, B::read(reader, name)?))
    }
}

impl<A: Field, B: Field> Field for (A, B) {
    const BYTES_MIN: usize = <Self as Field<(Plain, Plain)>>::BYTES_MIN;

    #[inline]
    fn write(&self, out: &mut Writer) {
        Field::<(Plain, Plain)>::write(self, out);
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        Field::<(Plain, Plain)>::read(reader, name)
    }
}

impl<F, G, H, A: Field<F>, B: Field<G>, C: Field<H>> Field<(F, G, H)> for (A, B, C) {
    const BYTES_MIN: usize = A::BYTES_MIN + B::BYTES_MIN + C::BYTES_MIN;

    #[inline]
    fn write(&self, out: &mut Writer) {
        self.0.write(out);
        self.1.write(out);
        self.2.write(out);
    }

    #[inline]
    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        Ok((A::read(reader, name)?, B::read(reader, name)?, C::read(reader, name)?))
    }
}

/// Encodes a value that travels inside another message, or is stored in a file.
pub fn encode(value: &impl Field) -> Bytes {
    // Enough for most commands and effects, so that their buffer need not grow.
    let mut out = Writer::with_capacity(96);
    value.write(&mut out);
    out.into_bytes()
}

/// Decodes bytes that are exactly one value.
///
/// # Errors
/// The bytes are not a valid value, or continue after it.
pub fn decode<T: Field>(bytes: Bytes) -> Result<T, DecodeError> {
    let mut reader = Reader::new(bytes);
    let value = T::read(&mut reader, "value")?;
    reader.finish().map(|()| value)
}
