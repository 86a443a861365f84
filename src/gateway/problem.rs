//! Refusals as HTTP says them: `application/problem+json` (RFC 9457) with a word for programs.

use super::http::{Fault, Response};
use crate::client::{Error, ErrorKind, Reason};
use crate::report::json::object;
use crate::wire::client::Provenance;
use serde_json::Value;

/// What a read is told whose values have no room.
pub(super) const NO_ROOM: &str =
    "answers on their way to clients fill the memory for them; nothing was done: ask again in a moment";

/// An error, its code being a word for programs.
pub(super) fn problem(status: u16, code: &str, detail: &str) -> Response {
    json_problem(status, code, detail, Vec::new())
}

fn json_problem(status: u16, code: &str, detail: &str, more: Vec<(&str, Value)>) -> Response {
    let mut fields = object([
        ("type", "about:blank".into()),
        ("title", Response::title(status).into()),
        ("status", status.into()),
        ("code", code.into()),
        ("detail", detail.into()),
    ]);
    fields.extend(more.into_iter().map(|(name, value)| (name.to_owned(), value)));
    let response = Response::new(status, "application/problem+json", format!("{}\n", Value::from(fields)));
    // What may pass is worth another try, a little later.
    if matches!(status, 429 | 503) { response.with("Retry-After", "1") } else { response }
}

/// A request that is wrong.
pub(super) fn wrong(detail: &str) -> Response {
    problem(400, "bad_request", detail)
}

/// What was read has no room among the answers on their way.
pub(super) fn no_room() -> Response {
    problem(429, "overloaded", NO_ROOM)
}

/// What was asked is no longer what is wanted, for all that can be known.
pub(super) fn too_late() -> Response {
    let text =
        "this process stood still, and the request may have waited too long: nothing was done; ask again";
    problem(503, "stood_still", text)
}

/// Nobody can do anything with keys yet.
pub(super) fn no_nodes() -> Error {
    let text = "the cluster has no storage nodes yet; nothing was done: start some with gtstore-storage";
    let reason = Some(Reason::NotServing { members: 0, needed: 1 });
    Error { reason, ..Error::new(ErrorKind::Failed, text) }
}

/// Bytes that are no request.
pub(super) fn unreadable(fault: &Fault) -> Response {
    let code = match fault.status {
        408 => "too_slow",
        413 => "body_too_large",
        429 => "overloaded",
        431 => "head_too_large",
        _ => "bad_request",
    };
    problem(fault.status, code, fault.what)
}

/// There is no such key, as so many say.
pub(super) fn not_found(by: &Provenance) -> Response {
    json_problem(
        404,
        "not_found",
        "there is no such key",
        counted([by.answered, by.fallbacks, by.needed, by.slots]),
    )
}

/// Why a call failed, and how many answered.
pub(super) fn failed(error: &Error) -> Response {
    let (status, code) = status_of(error);
    let Error { answered, fallbacks, needed, slots, .. } = *error;
    json_problem(status, code, &error.text, counted([answered, fallbacks, needed, slots]))
}

/// How many copies answered, fallbacks among them, of how many; nothing if none was asked.
fn counted([answered, fallbacks, needed, slots]: [u8; 4]) -> Vec<(&'static str, Value)> {
    let counts = [("answered", answered), ("fallbacks", fallbacks), ("needed", needed), ("replicas", slots)];
    if slots == 0 { Vec::new() } else { counts.map(|(name, count)| (name, count.into())).to_vec() }
}

/// The status and the word for a failed call.
pub(super) fn status_of(error: &Error) -> (u16, &'static str) {
    match (error.kind, error.reason) {
        // Whatever was said last: an earlier attempt may have been applied.
        (ErrorKind::Unknown, _) => (504, "unknown_outcome"),
        (ErrorKind::Timeout, _) => (504, "timeout"),
        (_, Some(reason)) => status_of_reason(reason),
        (ErrorKind::Conflict, None) => (409, "conflict"),
        (ErrorKind::Usage, None) => (400, "bad_request"),
        (ErrorKind::Refused, None) => (403, "refused"),
        (ErrorKind::Failed, None) => (503, "unavailable"),
    }
}

fn status_of_reason(reason: Reason) -> (u16, &'static str) {
    match reason {
        Reason::NotServing { .. } => (503, "not_serving"),
        Reason::NoQuorum | Reason::NotOwner(_) | Reason::NotOnDataPath => (503, "no_quorum"),
        Reason::Stopping => (503, "stopping"),
        Reason::HintsFull => (503, "hints_full"),
        Reason::DiskFull { .. } => (503, "disk_full"),
        Reason::Unreadable { .. } => (503, "unreadable"),
        Reason::Unconfirmed => (504, "unknown_outcome"),
        Reason::Expired => (504, "timeout"),
        Reason::Overloaded => (429, "overloaded"),
        Reason::KeyTooLong { .. } => (413, "key_too_long"),
        Reason::ValueTooLarge { .. } => (413, "value_too_large"),
        Reason::TooManySiblings { .. } => (409, "too_many_siblings"),
        Reason::EmptyKey => (400, "empty_key"),
        Reason::ForeignContext => (400, "foreign_context"),
        Reason::HistoryFull { .. } => (503, "history_full"),
        Reason::UnknownKeyspace => (404, "unknown_keyspace"),
        Reason::BadQuorum { .. } => (400, "bad_quorum"),
    }
}
