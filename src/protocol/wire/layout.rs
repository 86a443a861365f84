//! Macros that derive both the encoder and the decoder from one table, so that the two cannot disagree.
//!
//! A table lists fields in wire order, as `name` or `name: Form`; `field` describes the forms. A field or
//! variant that is missing from its table is a compile error, and so is a number used twice.

/// Implements `Field` for structs: the listed fields, one after another.
///
/// ```text
/// structs! {
///     ContactInfo { client_number, stamp, nodes: List<MEMBERS_MAX, (Plain, Max<ADDR_BYTES_MAX>)> }
/// }
/// ```
#[macro_export]
macro_rules! structs {
    ($($type:ident { $($field:ident $(: $form:ty)?),* $(,)? })*) => {$(
        const _: () = {
            use $crate::wire::codec::{DecodeError, Reader, Writer};
            use $crate::wire::field::{Field, bytes_min};
            #[allow(unused_imports, reason = "the tests below already have these macros in scope")]
            use $crate::wire::layout::{form, variant};

            impl Field for $type {
                const BYTES_MIN: usize = 0 $(+ bytes_min::<form!($($form)?), Self, _>(|it| &it.$field))*;

                #[inline]
                fn write(&self, out: &mut Writer) {
                    let Self { $($field),* } = self;
                    variant!(write out { $($field $(: $form)?),* });
                }

                #[inline]
                fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
                    Ok(variant!(read reader [Self] { $($field $(: $form)?),* }))
                }
            }
        };
    )*};
}

/// Implements `Field` for enums: a tag byte, then the variant's fields. The text names the enum in the error
/// for an unknown tag.
///
/// ```text
/// enums! {
///     ClusterCommand, "command" { 1 => Plan, 2 => Stage(change), 4 => Apply { epoch } }
/// }
/// ```
#[macro_export]
macro_rules! enums {
    ($($type:ident, $name:literal {
        $($tag:literal => $variant:ident $({ $($named:tt)* })? $(($($unnamed:tt)*))?),* $(,)?
    })*) => {$(
        #[deny(unreachable_patterns)]
        const _: () = {
            use $crate::wire::codec::{DecodeError, Reader, Writer};
            use $crate::wire::field::Field;
            use $crate::wire::layout::variant;

            impl Field for $type {
                const BYTES_MIN: usize = 1;

                #[inline]
                fn write(&self, out: &mut Writer) {
                    match self {
                        $(variant!(bind $variant $({ $($named)* })? $(($($unnamed)*))?) => {
                            out.u8($tag);
                            variant!(write out { $($($named)*)? $($($unnamed)*)? });
                        })*
                    }
                }

                #[inline]
                fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
                    Ok(match reader.u8()? {
                        $($tag => variant!(read reader [Self::$variant] $({ $($named)* })? $(($($unnamed)*))?),)*
                        _ => return Err(DecodeError::Invalid($name)),
                    })
                }
            }
        };
    )*};
}

/// Implements `Message` for enums: one row for each frame kind. Every row ends with a comma.
///
/// ```text
/// messages! {
///     Reply {
///         0x61 => Done,
///         0x62 as TABLE => Table(table: Shared<MANAGER_BODY_BYTES_MAX>),
///         0x63 => Heard { node, ms_ago },
///         ..Refused(Refusal),
///     }
/// }
/// ```
/// - `as NAME` also defines the kind as a public constant.
/// - `..Variant(Family)` includes another family, which has its own table and keeps its kinds. Nesting adds no
///   bytes. These rows come last.
/// - A variant can have two kinds: end its first row with `if condition`, as in a `match`.
#[macro_export]
macro_rules! messages {
    ($($type:ident {
        $($kind:literal $(as $constant:ident)? =>
            $variant:ident $({ $($named:tt)* })? $(($($unnamed:tt)*))? $(if $guard:expr)?,)*
        $(..$nested:ident($family:ty),)*
    })*) => {$(
        $($(
            #[doc = concat!("The kind of `", stringify!($variant), "`.")]
            pub const $constant: u8 = $kind;
        )?)*

        #[allow(unused_variables, unused_imports, reason = "which are used depends on the rows")]
        const _: () = {
            use $crate::wire::Message;
            use $crate::wire::codec::{DecodeError, Reader, Writer};
            use $crate::wire::field::Field;
            use $crate::wire::layout::variant;

            #[doc(hidden)]
            impl $type {
                /// How many messages of this enum, and of the enums nested in it, have this kind number. It must never
                /// exceed 1.
                #[inline]
                pub const fn rows_of(kind: u8) -> u8 {
                    0 $(+ (kind == $kind) as u8)* $(+ <$family>::rows_of(kind))*
                }

                /// Reads the fields of a message of this kind.
                #[inline(always)]
                pub(crate) fn read_body(kind: u8, reader: &mut Reader) -> Result<Self, DecodeError> {
                    Ok(match kind {
                        $($kind => variant!(read reader [Self::$variant] $({ $($named)* })? $(($($unnamed)*))?),)*
                        $(_ if <$family>::rows_of(kind) > 0 => Self::$nested(<$family>::read_body(kind, reader)?),)*
                        _ => return Err(DecodeError::UnknownKind(kind)),
                    })
                }
            }

            let mut kind = 0;
            while kind < u8::MAX && <$type>::rows_of(kind) <= 1 {
                kind += 1;
            }
            assert!(<$type>::rows_of(kind) <= 1, "two messages have the same kind");

            impl Message for $type {
                #[inline]
                fn kind(&self) -> u8 {
                    match self {
                        $(variant!(bind $variant $({ $($named)* })? $(($($unnamed)*))?) $(if $guard)? => $kind,)*
                        $(Self::$nested(message) => Message::kind(message),)*
                    }
                }

                #[inline]
                fn encode(&self, out: &mut Writer) {
                    match self {
                        $(variant!(bind $variant $({ $($named)* })? $(($($unnamed)*))?) $(if $guard)? => {
                            variant!(write out { $($($named)*)? $($($unnamed)*)? });
                        })*
                        $(Self::$nested(message) => Message::encode(message, out),)*
                    }
                }

                #[inline]
                fn decode(kind: u8, body: bytes::Bytes) -> Result<Self, DecodeError> {
                    let mut reader = Reader::new(body);
                    let message = Self::read_body(kind, &mut reader)?;
                    reader.finish()?;
                    Ok(message)
                }
            }
        };
    )*};
}

/// Expands one variant, as listed in `enums!` or `messages!`, into a pattern (`bind`), the statements that encode it
/// (`write`), or the expression that decodes it (`read`).
#[macro_export]
macro_rules! variant {
    (bind $variant:ident $({ $($field:ident $(: $form:ty)?),* $(,)? })? $(($only:ident $(: $its_form:ty)?))?) => {
        Self::$variant $({ $($field),* })? $(($only))?
    };
    (write $out:ident { $($field:ident $(: $form:ty)?),* $(,)? }) => {
        $(Field::<$crate::wire::layout::form!($($form)?)>::write($field, $out);)*
    };
    (read $reader:ident [$($path:tt)*]
        $({ $($field:ident $(: $form:ty)?),* $(,)? })? $(($only:ident $(: $its_form:ty)?))?
    ) => {
        $($path)*
        $({ $($field: Field::<$crate::wire::layout::form!($($form)?)>::read($reader, stringify!($field))?),* })?
        $((Field::<$crate::wire::layout::form!($($its_form)?)>::read($reader, stringify!($only))?))?
    };
}

/// Expands to the encoding that a field names, or to the default encoding `Plain` if it names none.
#[macro_export]
macro_rules! form {
    () => {
        $crate::wire::field::Plain
    };
    ($form:ty) => {
        $form
    };
}

pub use {enums, form, messages, structs, variant};

#[cfg(test)]
mod tests {
    use crate::wire::Message;
    use crate::wire::codec::{DecodeError, Writer};
    use crate::wire::field::{Field, List, Max};
    use bytes::Bytes;

    #[derive(PartialEq, Debug)]
    enum Outer {
        Middle(Middle),
    }

    #[derive(PartialEq, Debug)]
    enum Middle {
        Empty,
        Inner(Inner),
    }

    #[derive(PartialEq, Debug)]
    enum Inner {
        Rows(Vec<Row>),
    }

    #[derive(PartialEq, Debug)]
    struct Row {
        text: String,
        flag: bool,
    }

    messages! {
        Outer { ..Middle(Middle), }
        Middle { 1 => Empty, ..Inner(Inner), }
        Inner { 2 as ROWS => Rows(rows: List<2>), }
    }
    structs! { Row { flag, text: Max<3> } }

    fn decode(kind: u8, body: &'static [u8]) -> Result<Outer, DecodeError> {
        Outer::decode(kind, Bytes::from_static(body))
    }

    #[test]
    fn a_nested_family_keeps_its_kinds_and_adds_no_bytes() {
        let message = Outer::Middle(Middle::Inner(Inner::Rows(vec![Row { text: "a".into(), flag: true }])));
        let body = &[1, 0, 0, 0, 1, 1, 0, 0, 0, b'a'];
        let mut out = Writer::default();
        message.encode(&mut out);
        assert_eq!((message.kind(), out.plain()), (ROWS, Some(body.as_slice())));
        assert_eq!(decode(ROWS, body), Ok(message));
        assert_eq!(decode(1, &[]), Ok(Outer::Middle(Middle::Empty)));
        assert_eq!(decode(1, &[0]), Err(DecodeError::Trailing));
        assert_eq!(decode(3, &[]), Err(DecodeError::UnknownKind(3)));
    }

    #[test]
    fn a_count_is_checked_before_any_item_is_read() {
        assert_eq!(Row::BYTES_MIN, 5);
        assert_eq!(decode(ROWS, &[3, 0, 0, 0]), Err(DecodeError::TooLong("rows")));
        // Both bodies have room for one row, whose flag byte 9 is invalid. With a count of 2, the decoder must report
        // the short body before it reads that flag.
        assert_eq!(decode(ROWS, &[2, 0, 0, 0, 9, 0, 0, 0, 0]), Err(DecodeError::Truncated));
        assert_eq!(decode(ROWS, &[1, 0, 0, 0, 9, 0, 0, 0, 0]), Err(DecodeError::Invalid("flag")));
        assert_eq!(decode(ROWS, &[1, 0, 0, 0, 1, 4, 0, 0, 0]), Err(DecodeError::TooLong("text")));
    }
}
