//! Commands for the keys of strong keyspaces: conditional `PUT` and `DELETE`, and `POST /v1/kv/KEY?op=`.
//!
//! The gateway does not look up a keyspace's kind. It sends the command, and an eventual keyspace refuses it.

use super::keys::{json, known_by, other_answer, ttl_ms};
use super::params::{KeyOptions, Params};
use super::problem::{failed, json_problem, other_method, wrong};
use super::{Answered, Next, upload};
use gtstore_admin::json::{json_effect, object, refusal};
use gtstore_protocol::client::{Answer, Call, Error, Intent, Item};
use gtstore_protocol::http::{Header, Method, Request, Response};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::text::json_bytes;
use gtstore_protocol::types::Key;
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{Action, Command, Condition, Effect, Provenance, Rejection};
use serde_json::{Map, Value};

/// The answer to a command.
pub(super) struct Executed {
    effect: Effect,
    context: Context,
    by: Provenance,
}

/// The condition in `If-Match` or `If-None-Match`, if a write has one.
pub(super) fn condition(request: &Request) -> Result<Option<Condition>, Response> {
    let condition = match (request.list(Header::IfMatch), request.list(Header::IfNoneMatch)) {
        (None, None) => return Ok(None),
        (Some(tag), None) if tag == "*" => Some(Condition::Exists),
        (Some(tag), None) => version_in(&tag).map(Condition::Version),
        (None, Some(tag)) if tag == "*" => Some(Condition::Absent),
        (_, Some(_)) => None,
    };
    let condition = condition.filter(|_| request.header(Header::Context).is_none());
    condition.map(Some).ok_or_else(|| {
        wrong(
            "a write takes one of If-Match: \"VERSION\", If-Match: *, If-None-Match: * and X-GTStore-Context; \
             an eventual keyspace takes only the last, because it cannot check a condition atomically; make a strong \
             one with `gtstore keyspace create NAME --strong`",
        )
    })
}

/// Refuses a change with a header that its route would ignore, although the client relies on it as a condition.
pub(super) fn refuse_ignored(request: &Request, path: &[u8]) -> Result<(), Response> {
    if !matches!(request.method, Method::Put | Method::Post | Method::Delete) {
        return Ok(());
    }
    let has = |header| request.header(header).is_some();
    let is_for_key = path.starts_with(b"/v1/kv/");
    let why = if has(Header::IfUnmodifiedSince) {
        "no request takes If-Unmodified-Since; use If-Match in a strong keyspace"
    } else if has(Header::Sent) && (!is_for_key || request.method == Method::Post) {
        "X-GTStore-Sent works only with PUT and DELETE of /v1/kv/KEY"
    } else if !is_for_key && [Header::IfMatch, Header::IfNoneMatch, Header::Context].into_iter().any(has) {
        "only a change of /v1/kv/KEY takes If-Match, If-None-Match or X-GTStore-Context"
    } else {
        return Ok(());
    };
    Err(wrong(&format!("{why}; nothing was done")))
}

/// Parses an entity tag. Its quotes are optional, because shells remove them.
fn version_in(tag: &[u8]) -> Option<u64> {
    std::str::from_utf8(tag).ok()?.trim_matches('"').parse().ok()
}

/// `POST /v1/kv/KEY?op=`.
pub(super) fn post(request: &Request, key: Key, options: &KeyOptions, mut params: Params) -> Answered {
    if request.header(Header::Context).is_some() {
        return Err(wrong("an op takes no X-GTStore-Context: send the ETag as If-Match"));
    }
    let (mut condition, body) = (condition(request)?, upload::body(request)?);
    let action = match params.take("op").as_deref() {
        Some(b"incr") => Action::Add(params.parsed("by")?.unwrap_or(1)),
        Some(b"append") => Action::Append(body.clone()),
        Some(b"cas") => {
            let old = params.take("old").filter(|_| condition.is_none());
            let old = old.ok_or_else(|| wrong("op=cas needs old=VALUE, and takes no other condition"))?;
            condition = Some(Condition::Value(old));
            Action::Put(body.clone())
        }
        Some(b"expire") => {
            Action::Expire(ttl_ms(&mut params)?.ok_or_else(|| wrong("op=expire needs ttl=SECONDS"))?)
        }
        Some(b"persist") => Action::Persist,
        Some(b"ttl") => Action::Ttl,
        None => {
            return Err(other_method(
                "a POST needs an op; to store a value use PUT",
                "GET, HEAD, PUT, DELETE",
            ));
        }
        Some(_) => {
            return Err(wrong("op is incr, append, cas, expire, persist or ttl; to store a value use PUT"));
        }
    };
    let has_value = matches!(action, Action::Put(_) | Action::Append(_));
    if !has_value && !body.is_empty() {
        return Err(wrong("this op takes no body: its parameters belong in the query"));
    }
    if has_value {
        upload::require_length(request)?;
    }
    let mut item = options.to_write(key);
    if has_value || matches!(action, Action::Add(_)) {
        item.ttl_ms = ttl_ms(&mut params)?;
    }
    params.finish()?;
    execute(Command::new(condition.unwrap_or(Condition::Always), action), item, options)
}

/// Sends a command, and responds with its effect.
pub(super) fn execute(command: Command, item: Item, options: &KeyOptions) -> Answered {
    let key = item.key.clone();
    let call = call(&command, item).map_err(|error| failed(&error))?;
    Next::ask(call, options.timeout_ms, move |_, _, outcome| {
        let done = outcome.and_then(Executed::of).map_err(|error| failed(&error))?;
        let response = match refusal(done.effect.status) {
            None => json(200, done.applied(&key, &command.action)),
            Some((status, code, detail)) => json_problem(status, code, detail, vec![done.version()]),
        };
        Ok(Next::Respond(known_by(response, &done.by, &done.context)))
    })
}

/// The call for a command, unless its values are too large for a node to decode.
pub(super) fn call(command: &Command, item: Item) -> Result<Call, Error> {
    let old = if let Condition::Value(old) = &command.condition { old.len() } else { 0 };
    let new = if let Action::Put(new) | Action::Append(new) = &command.action { new.len() } else { 0 };
    if old + new > VALUE_BYTES_MAX {
        let reason = Rejection::ValueTooLarge { max: u32::try_from(VALUE_BYTES_MAX).unwrap_or(u32::MAX) };
        return Err(Error::refused(Intent::WriteUnapplied, reason, &Provenance::default()));
    }
    Ok(command.call(item))
}

impl Executed {
    pub(super) fn of(answer: Answer) -> Result<Self, Error> {
        let effect = answer.effect().ok_or_else(other_answer)?;
        let Answer::Found { context, by, .. } = answer else { return Err(other_answer()) };
        Ok(Self { effect, context, by })
    }

    /// The result as a row of a batch.
    pub(super) fn row(&self, key: &Key, action: &Action) -> Map<String, Value> {
        let Some((status, code, detail)) = refusal(self.effect.status) else {
            return object([("status", 200.into())]).into_iter().chain(self.applied(key, action)).collect();
        };
        let mut row = object([
            ("status", status.into()),
            ("code", code.into()),
            ("detail", detail.into()),
            self.version(),
        ]);
        json_bytes(&mut row, "key", key);
        row
    }

    fn version(&self) -> (&'static str, Value) {
        ("version", self.effect.version.to_string().into())
    }

    fn applied(&self, key: &Key, action: &Action) -> Map<String, Value> {
        json_effect(key, action, self.effect, &self.by, &self.context)
    }
}
