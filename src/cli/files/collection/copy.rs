//! Copies collections and long strings from one cluster to another, for a mirror.

use super::Kind;
use super::commands::{self, Found, Scan};
use crate::files::lifetime::Lifetime;
use crate::files::record::{Content, Record, Slicer};
use gtstore_client::{Call, Error, ErrorKind, Key, Outcome, Store};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::text::quoted;

/// Collections that are begun at once. Each may bring a slice into memory.
const AT_ONCE: usize = 32;

/// Replaces these keys at the target. One that is neither any more is left alone. A collection of one slice
/// arrives in one step, and a larger one slice by slice. `check` may fail before each step.
pub(crate) fn copy(
    source: &mut Store,
    target: &mut Store,
    keys: &[Key],
    check: &dyn Fn() -> Result<(), Error>,
) -> Result<(), Error> {
    for keys in keys.chunks(AT_ONCE) {
        let mut last_calls = Vec::new();
        for (key, found) in keys.iter().zip(commands::open(source, keys.iter().map(AsRef::as_ref))) {
            match found? {
                Found::Collection(scan) => {
                    let kind = scan.kind;
                    let last = copy_all_but_last(source, target, (key, scan), check)?;
                    last_calls.extend(last.map(|call| (key, kind, call)));
                }
                Found::String(value, expiry) if value.len() > VALUE_BYTES_MAX => {
                    check()?;
                    target
                        .call(commands::write_string(target, key, value, expiry))
                        .and_then(commands::written)
                        .map_err(|error| about(key, error))?;
                }
                Found::String(..) | Found::Nothing => {}
            }
        }
        check()?;
        let outcomes = target.many(&last_calls, |_, (.., call)| call.clone(), Ok);
        for ((key, kind, _), outcome) in last_calls.into_iter().zip(outcomes) {
            slice_written(key, kind, outcome)?;
        }
    }
    Ok(())
}

/// Returns the call for the last slice.
fn copy_all_but_last(
    source: &mut Store,
    target: &mut Store,
    (key, mut scan): (&Key, Scan),
    check: &dyn Fn() -> Result<(), Error>,
) -> Result<Option<Call>, Error> {
    let mut slicer = Slicer::new(key.to_vec(), scan.kind, 0, scan.expiry.map(Lifetime::Until));
    while let Some(elements) = scan.next_elements(source, key)? {
        for full in elements.into_iter().filter_map(|element| slicer.add(element)) {
            check()?;
            write(target, full).map(|call| slice_written(key, scan.kind, target.call(call))).transpose()?;
        }
    }
    Ok(if slicer.is_empty() { None } else { write(target, slicer.finish(false)) })
}

fn write(target: &Store, Record { key, value, lifetime }: Record) -> Option<Call> {
    let Content::Slice(slice) = value else { return None };
    Some(commands::write(target, &key, slice, lifetime))
}

/// A stream's commands need what the earlier ones have made. They are refused if it expires or is made anew while it is
/// copied. That is a conflict, which another copy resolves.
fn slice_written(key: &[u8], kind: Kind, outcome: Outcome) -> Result<(), Error> {
    let classify = |error: Error| match (kind, error.kind) {
        (Kind::Stream, ErrorKind::Refused) => Error::new(ErrorKind::Conflict, error.text),
        (_, _) => error,
    };
    outcome.and_then(|answer| commands::written(answer).map_err(classify)).map_err(|error| about(key, error))
}

/// An error of the target. It has no reason, which would be explained by the source's keyspaces.
pub(crate) fn about(key: &[u8], error: Error) -> Error {
    Error::new(error.kind, format!("the key {} at the target: {}", quoted(key), error.text))
}
