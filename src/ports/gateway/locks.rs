//! `/v1/locks/NAME`: takes, renews and releases a lock.
//!
//! It sends the commands that the library's `Store::lock` sends, so that holders of both kinds exclude each other. The
//! fencing number is the key's version. The gateway keeps no state, so a holder may use any server for each request.

use super::keys::{entry, other_answer, respond};
use super::params::{KeyOptions, Params};
use super::problem::{failed, json_problem, other_method, problem, wrong};
use super::{Answered, Next, access, upload};
use crate::limits::HTTP_HOLDER_BYTES_MAX;
use bytes::Bytes;
use gtstore_admin::json::{object, refusal};
use gtstore_protocol::client::{Call, Item};
use gtstore_protocol::http::{Method, Request, Response};
use gtstore_protocol::limits::{LOCK_LEASE_MS, REQUEST_TTL_MS};
use gtstore_protocol::text::json_bytes;
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::client::{Action, Command, Condition, Status};
use std::num::NonZeroU64;

/// The value of a lock whose holder has given no name.
const NAMELESS: &str = "an HTTP client";

/// `POST`, `PUT` or `DELETE` of `/v1/locks/NAME`.
pub(super) fn lock(request: &Request, name: Key, mut params: Params) -> Answered {
    if !matches!(request.method, Method::Post | Method::Put | Method::Delete) {
        let text =
            "POST takes a lock, PUT renews it, and DELETE releases it; GET /v1/kv/NAME shows its holder";
        return Err(other_method(text, "POST, PUT, DELETE"));
    }
    upload::refuse_body(request)?;
    let keyspace: String = params.parsed("keyspace")?.unwrap_or_default();
    let (item, timeout_ms) = (KeyOptions::of(&keyspace).to_write(name), params.timeout_ms()?);
    if request.method == Method::Delete {
        let release = Command::new(take_fence(&mut params)?, Action::Delete);
        params.finish()?;
        return send(release, item, timeout_ms, "released");
    }
    let ms = take_lease_ms(&mut params)?;
    // A reply that came after half the lease would leave too little of it for a renewal.
    let timeout_ms = if timeout_ms == 0 { REQUEST_TTL_MS } else { timeout_ms }.min(ms / 2);
    if request.method == Method::Put {
        let renewal = Command::new(take_fence(&mut params)?, Action::Lease { holder: Bytes::new(), ms });
        params.finish()?;
        return send(renewal, item, timeout_ms, "renewed");
    }
    let holder = take_holder(&mut params)?;
    params.finish()?;
    take(Command::new(Condition::Absent, Action::Lease { holder, ms }), item, timeout_ms)
}

/// Takes a lock if it is free. The key is read first, because even a conditional write that fails costs the cluster a
/// write, and waiters ask again and again.
fn take(command: Command, item: Item, timeout_ms: u32) -> Answered {
    let written = vec![item.clone()];
    let read = Next::ask(Call::Get { item: item.clone() }, timeout_ms, move |_, _, outcome| {
        let found = outcome.and_then(entry).map_err(|error| failed(&error))?;
        // An eventual key has no version. Its keyspace refuses the command, and says what to do.
        match found.values.first().filter(|_| found.context.version().is_some()) {
            Some(held) => Err(locked(Some(&held.value))),
            None => send(command, item, timeout_ms, "locked"),
        }
    });
    access::before_writing(written, read?)
}

/// Sends a command for a lock, and responds with `result` if it is applied.
fn send(command: Command, item: Item, timeout_ms: u32, result: &'static str) -> Answered {
    let name = item.key.clone();
    Next::ask(command.call(item), timeout_ms, move |_, _, outcome| {
        let effect = outcome.and_then(|answer| answer.effect().ok_or_else(other_answer));
        let effect = effect.map_err(|error| failed(&error))?;
        match (effect.status, refusal(effect.status)) {
            (Status::Unmet, _) if command.condition == Condition::Absent => return Err(locked(None)),
            (Status::Unmet, _) => {
                let text = "this fencing number does not hold the lock: its lease has ended, or the lock was released";
                return Err(problem(409, "not_holder", text));
            }
            (_, Some((status, code, detail))) => return Err(problem(status, code, detail)),
            (_, None) => {}
        }
        let mut fields = object([("result", result.into())]);
        json_bytes(&mut fields, "key", &name);
        if let Action::Lease { ms, .. } = command.action {
            // The number is a string, because many JSON parsers round numbers above 2^53.
            fields.extend(object([("fence", effect.version.to_string().into()), ("lease_ms", ms.into())]));
        }
        respond(fields)
    })
}

/// The response for a lock that is taken. It leaves out the holder's fencing number, which a script that does not check
/// the status would use as its own.
fn locked(holder: Option<&[u8]>) -> Response {
    let holder = holder.map(|it| String::from_utf8_lossy(it.get(..HTTP_HOLDER_BYTES_MAX).unwrap_or(it)));
    json_problem(409, "locked", "the lock is taken; ask again later", vec![("holder", holder.into())])
}

/// Takes `lease`, which is in seconds. It has no default, which a renewal would put in the place of a longer lease.
fn take_lease_ms(params: &mut Params) -> Result<u32, Response> {
    let seconds = params.number("lease", LOCK_LEASE_MS.start() / 1000, LOCK_LEASE_MS.end() / 1000)?;
    seconds
        .map(|seconds| seconds * 1000)
        .ok_or_else(|| wrong("give the length of the lease as lease=SECONDS"))
}

/// Takes `fence`. It cannot be 0, which is the version of a lock that is free.
fn take_fence(params: &mut Params) -> Result<Condition, Response> {
    let fence: Option<NonZeroU64> = params.parsed("fence")?;
    let missing = || wrong("give the number from the POST that took the lock as fence=NUMBER");
    fence.map(|fence| Condition::Version(fence.get())).ok_or_else(missing)
}

fn take_holder(params: &mut Params) -> Result<Bytes, Response> {
    match params.take("holder") {
        None => Ok(NAMELESS.into()),
        Some(holder) if (1..=HTTP_HOLDER_BYTES_MAX).contains(&holder.len()) => {
            Ok(Bytes::copy_from_slice(&holder))
        }
        Some(_) => Err(wrong(&format!("holder has 1 to {HTTP_HOLDER_BYTES_MAX} bytes"))),
    }
}
