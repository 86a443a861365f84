//! What a program can pass as a value.

use bytes::{Bytes, BytesMut};
use std::borrow::Cow;

/// A value to write. An owned buffer is moved, and a reference such as `&str`, `&String` or `&[u8]` is copied.
///
/// Implement it for a type of your own to write that directly.
#[diagnostic::on_unimplemented(
    note = "a value is a `&str`, `&[u8]`, `String`, `Vec<u8>` or `Bytes`; convert others with `Into::<Bytes>::into`"
)]
pub trait IntoValue {
    /// The bytes to store.
    fn into_value(self) -> Bytes;
}

impl<T: AsRef<[u8]> + ?Sized> IntoValue for &T {
    fn into_value(self) -> Bytes {
        Bytes::copy_from_slice(self.as_ref())
    }
}

impl<const N: usize> IntoValue for [u8; N] {
    fn into_value(self) -> Bytes {
        Bytes::copy_from_slice(&self)
    }
}

impl<T: ToOwned<Owned: IntoValue> + ?Sized> IntoValue for Cow<'_, T> {
    fn into_value(self) -> Bytes {
        self.into_owned().into_value()
    }
}

/// Implements [`IntoValue`] for owned types, listed one by one: an implementation for all `Into<Bytes>` would overlap
/// the one for references.
macro_rules! moved {
    ($($owned:ty),*) => {$(
        impl IntoValue for $owned {
            fn into_value(self) -> Bytes {
                self.into()
            }
        }
    )*};
}

moved!(BytesMut, String, Vec<u8>, Box<[u8]>);

impl IntoValue for Bytes {
    fn into_value(self) -> Bytes {
        self
    }
}
