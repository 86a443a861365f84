//! Copies collections and long strings from one cluster to another, for a mirror.

use super::commands::{self, Found, Scan};
use crate::files::lifetime::Lifetime;
use crate::files::record::{Content, Record, Slicer};
use gtstore_client::{Call, Error, ErrorKind, Key, Outcome, Store};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::text::quoted;

/// Collections that are begun at once. Each may bring a slice into memory.
const AT_ONCE: usize = 32;
/// The starts of the errors for a stream that has expired, or was made anew, while it was copied. Its commands need
/// what the earlier ones have made.
const STREAM_CHANGED: [&str; 6] = [
    "ERR no such key",
    "ERR The XGROUP subcommand requires the key",
    "ERR The ID specified in",
    "ERR The entries_added specified in",
    "NOGROUP",
    "BUSYGROUP",
];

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
                    let last = copy_all_but_last(source, target, (key, scan), check)?;
                    last_calls.extend(last.map(|call| (key, call)));
                }
                Found::String(value, expiry) if value.len() > VALUE_BYTES_MAX => {
                    check()?;
                    check_written(key, target.call(commands::write_string(target, key, value, expiry)))?;
                }
                Found::String(..) | Found::Nothing => {}
            }
        }
        check()?;
        let outcomes = target.many(&last_calls, |_, (_, call)| call.clone(), Ok);
        for ((key, _), outcome) in last_calls.into_iter().zip(outcomes) {
            check_written(key, outcome)?;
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
            write(target, full).map(|call| check_written(key, target.call(call))).transpose()?;
        }
    }
    Ok(if slicer.is_empty() { None } else { write(target, slicer.finish(false)) })
}

fn write(target: &Store, Record { key, value, lifetime }: Record) -> Option<Call> {
    let Content::Slice(slice) = value else { return None };
    Some(commands::write(target, &key, slice, lifetime))
}

/// A stream that has changed is a conflict, which another copy resolves. Any other refusal would come again.
fn check_written(key: &[u8], outcome: Outcome) -> Result<(), Error> {
    outcome.and_then(commands::written).map_err(|mut error| {
        if STREAM_CHANGED.iter().any(|&start| error.text.starts_with(start)) {
            error.kind = ErrorKind::Conflict;
        }
        about(key, error)
    })
}

/// An error of the target. It has no reason, which would be explained by the source's keyspaces.
pub(crate) fn about(key: &[u8], error: Error) -> Error {
    Error::new(error.kind, format!("the key {} at the target: {}", quoted(key), error.text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_cluster::values::reply::Reply;

    #[test]
    fn only_a_changed_stream_is_a_conflict() {
        for (reply, kind) in [
            (Reply::error("ERR no such key"), ErrorKind::Conflict),
            (Reply::error("NOGROUP No such key 'k' or consumer group 'g'"), ErrorKind::Conflict),
            (Reply::error("OOM command not allowed when used memory > 'maxmemory'."), ErrorKind::Refused),
        ] {
            let error = check_written(b"k", Err(commands::unexpected(Some(&reply)))).unwrap_err();
            assert_eq!(error.kind, kind, "{error}");
        }
    }
}
