//! Error responses: `application/problem+json` (RFC 9457) with a machine-readable code.

use gtstore_admin::json::object;
use gtstore_protocol::client::{Error, ErrorKind};
use gtstore_protocol::http::{Fault, Response};
use gtstore_protocol::wire::client::{Objection, Provenance, Rejection};
use serde_json::Value;

/// The message for a read whose values do not fit in memory.
pub(super) const NO_ROOM: &str = "the memory for replies is full; nothing was done: ask again in a moment";

/// The error code of status 412, for a condition that does not hold.
pub(super) const UNMET: &str = "condition_failed";

const UNKNOWN_KEYSPACE: &str = "unknown_keyspace";

/// An error response. `code` is the machine-readable identifier.
pub(super) fn problem(status: u16, code: &str, detail: &str) -> Response {
    json_problem(status, code, detail, Vec::new())
}

/// An error response with further fields.
pub(super) fn json_problem(status: u16, code: &str, detail: &str, more: Vec<(&str, Value)>) -> Response {
    let mut fields = object([
        ("type", "about:blank".into()),
        ("title", Response::title(status).into()),
        ("status", status.into()),
        ("code", code.into()),
        ("detail", detail.into()),
    ]);
    fields.extend(more.into_iter().map(|(name, value)| (name.to_owned(), value)));
    let response = Response::new(status, "application/problem+json", format!("{}\n", Value::from(fields)));
    // The header repeats the code for HEAD, which has no body, and for proxies' logs. A proxy's own 404 lacks it.
    let mut response = response.with("X-GTStore-Code", code);
    // An unknown keyspace has the same status as a missing key. The reason phrase tells them apart, and clients show it
    // in their errors.
    response.reason = (code == UNKNOWN_KEYSPACE).then_some("Unknown Keyspace");
    // These errors are transient.
    if matches!(status, 429 | 503) { response.with("Retry-After", "1") } else { response }
}

/// 400: an invalid request.
pub(super) fn wrong(detail: &str) -> Response {
    problem(400, "bad_request", detail)
}

/// 404: an unknown path.
pub(super) fn no_route() -> Response {
    problem(404, "no_route", "there is nothing at this path; see /v1/openapi.json")
}

/// 404: an unknown keyspace.
pub(super) fn no_keyspace() -> Response {
    problem(404, UNKNOWN_KEYSPACE, "there is no such keyspace")
}

/// 500: a server has answered with the reply to another kind of request.
pub(super) fn mismatch() -> Response {
    problem(500, "internal", "the reply does not match the request")
}

/// 405, with the methods that the route has.
pub(super) fn other_method(detail: &str, allowed: &str) -> Response {
    problem(405, "method_not_allowed", detail).with("Allow", allowed)
}

/// 429: unsent responses leave no memory for this one.
pub(super) fn no_room() -> Response {
    problem(429, "overloaded", NO_ROOM)
}

/// 503: the process stalled, and the client may no longer want the write.
pub(super) fn too_late() -> Response {
    let text =
        "this process was stalled, and the request may have waited too long: nothing was done; ask again";
    problem(503, "stood_still", text)
}

/// The error for a request about keys while the cluster has no storage nodes.
pub(super) fn no_nodes() -> Error {
    let text = "the cluster has no storage nodes yet; nothing was done: start some with gtstore-storage";
    let reason = Some(Rejection::NotServing { members: 0, needed: 1 }.into());
    Error { reason, ..Error::new(ErrorKind::Failed, text) }
}

/// The response to a request that could not be decoded.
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

/// 404 for a missing key, with the quorum counts.
pub(super) fn not_found(by: &Provenance) -> Response {
    let counts = counted([by.answered, by.fallbacks, by.needed, by.slots]);
    json_problem(404, "not_found", "there is no such key", counts)
}

/// The response to a failed call, with the quorum counts.
pub(super) fn failed(error: &Error) -> Response {
    let (status, code) = status_of(error);
    let Error { answered, fallbacks, needed, slots, .. } = *error;
    json_problem(status, code, &error.text, counted([answered, fallbacks, needed, slots]))
}

/// The quorum counts as fields; empty if no replica was asked.
fn counted([answered, fallbacks, needed, slots]: [u8; 4]) -> Vec<(&'static str, Value)> {
    let counts = [("answered", answered), ("fallbacks", fallbacks), ("needed", needed), ("replicas", slots)];
    if slots == 0 { Vec::new() } else { counts.map(|(name, count)| (name, count.into())).to_vec() }
}

/// The HTTP status and error code of a failed call.
pub(super) fn status_of(error: &Error) -> (u16, &'static str) {
    match (error.kind, error.reason.map(Rejection::from)) {
        // Regardless of the last reason, an earlier attempt may have been applied.
        (ErrorKind::Unknown, _) => (504, "unknown_outcome"),
        (ErrorKind::Timeout, _) => (504, "timeout"),
        (_, Some(reason)) => status_of_reason(reason),
        (ErrorKind::Conflict, None) => (409, "conflict"),
        (ErrorKind::Usage, None) => (400, "bad_request"),
        (ErrorKind::Refused, None) if Objection::of(error) == Some(Objection::NotYet) => (503, "not_yet"),
        (ErrorKind::Refused, None) => (403, "refused"),
        (ErrorKind::Failed, None) => (503, "unavailable"),
    }
}

fn status_of_reason(reason: Rejection) -> (u16, &'static str) {
    match reason {
        Rejection::Changed => (412, UNMET),
        Rejection::Contended => (503, "contended"),
        Rejection::Sealed => (503, "sealed"),
        Rejection::MajorityLost => (503, "majority_lost"),
        Rejection::ReadOnly => (409, "read_only"),
        Rejection::Held => (409, "held"),
        Rejection::TransactionTooLarge => (413, "transaction_too_large"),
        Rejection::ReservedKey => (400, "reserved_key"),
        Rejection::WrongKind => (409, "wrong_kind"),
        Rejection::NotStrong | Rejection::BadCommand => (400, "bad_request"),
        Rejection::WrongClock => (503, "wrong_clock"),
        Rejection::NotServing { .. } => (503, "not_serving"),
        Rejection::NoQuorum | Rejection::NotOwner(_) | Rejection::NotOnDataPath => (503, "no_quorum"),
        Rejection::Stopping => (503, "stopping"),
        Rejection::HintsFull => (503, "hints_full"),
        Rejection::DiskFull { .. } => (503, "disk_full"),
        Rejection::OutOfMemory => (503, "out_of_memory"),
        Rejection::KeyspaceFull => (503, "keyspace_full"),
        Rejection::Unreadable { .. } => (503, "unreadable"),
        Rejection::Unconfirmed => (504, "unknown_outcome"),
        Rejection::Expired => (504, "timeout"),
        Rejection::Overloaded => (429, "overloaded"),
        Rejection::OverLimit => (429, "over_limit"),
        Rejection::KeyTooLong { .. } => (413, "key_too_long"),
        Rejection::ValueTooLarge { .. } => (413, "value_too_large"),
        Rejection::TooManySiblings { .. } => (409, "too_many_siblings"),
        Rejection::EmptyKey => (400, "empty_key"),
        Rejection::ForeignContext => (400, "foreign_context"),
        Rejection::HistoryFull { .. } => (503, "history_full"),
        Rejection::UnknownKeyspace => (404, UNKNOWN_KEYSPACE),
        Rejection::BadQuorum { .. } => (400, "bad_quorum"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_that_passes_has_a_status_that_is_retried() {
        let status = |text: &str| status_of(&Error::new(ErrorKind::Refused, text));
        assert_eq!(status("nothing was changed: try again"), (503, "not_yet"));
        assert_eq!(status("ann lacks a right: admin"), (403, "refused"));
    }
}
