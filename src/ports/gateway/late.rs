//! Keeps a write that was delayed in transit from replacing newer writes: `X-GTStore-Sent`, and `If-Match` in an
//! eventual keyspace.
//!
//! The key is read first, and the write is refused if the key has changed. The two steps are not atomic, so writes that
//! are in flight together still have no order. Atomic conditions need a strong keyspace: see `strong`.

use super::keys::entry;
use super::params::KeyOptions;
use super::problem::{UNMET, failed, problem, wrong};
use super::{Answered, Next, tags};
use bytes::Bytes;
use gtstore_admin::limits::CLOCK_OFFSET_MS_MAX;
use gtstore_protocol::client::{Call, Entry, Error};
use gtstore_protocol::http::{Header, Method, Request, Response};
use gtstore_protocol::limits::REQUEST_TTL_MS;
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::version::Context;

/// What a write expects of its key's current state.
pub(super) struct Expected {
    /// `X-GTStore-Sent`: the key must not have been written after this time.
    sent: Option<WallMs>,
    /// `If-Match`: the key must have one of these entity tags.
    tags: Option<Bytes>,
}

impl Expected {
    /// Reads `X-GTStore-Sent` and `If-Match`. Refuses a write that was sent longer ago than its timeout. The key may
    /// have been deleted since and its tombstone dropped, so a read could not show that the write is outdated.
    pub(super) fn of(request: &Request, options: &KeyOptions, now: WallMs) -> Result<Self, Response> {
        let sent =
            request.header(Header::Sent).map(|text| time_of_sending(&text, options, now)).transpose()?;
        let tags = request
            .list(Header::IfMatch)
            .filter(|list| tags::has_dots(list) && request.header(Header::IfNoneMatch).is_none());
        Ok(Self { sent, tags: tags.map(|list| Bytes::copy_from_slice(&list)) })
    }

    /// Whether `If-Match` is checked here, and not by a strong keyspace.
    pub(super) fn has_tags(&self) -> bool {
        self.tags.is_some()
    }

    /// Calls `write` if the key is as expected. `write` gets the context of an eventual key's values, if those were
    /// read.
    pub(super) fn then(
        self,
        key: Key,
        options: KeyOptions,
        write: impl FnOnce(Key, KeyOptions, Option<Context>) -> Answered + Send + 'static,
    ) -> Answered {
        if self.sent.is_none() && self.tags.is_none() {
            return write(key, options, None);
        }
        Next::ask(
            Call::Get { item: options.to_read(key.clone()) },
            options.timeout_ms,
            move |_, _, outcome| {
                let found = outcome.and_then(entry).map_err(|error| {
                    failed(&Error {
                        text: format!("the key was not read, so not changed: {}", error.text),
                        ..error
                    })
                })?;
                self.check(&found)?;
                let is_eventual_value = !found.values.is_empty() && found.context.version().is_none();
                write(key, options, is_eventual_value.then_some(found.context))
            },
        )
    }

    fn check(&self, found: &Entry) -> Result<(), Response> {
        let matches =
            |list: &Bytes| !found.values.is_empty() && tags::matches_strongly(list, &tags::of_entry(found));
        if self.tags.as_ref().is_some_and(|list| !matches(list)) {
            return Err(problem(412, UNMET, "the key has another ETag, or no value; nothing was changed"));
        }
        let written = found.context.stamp.wall();
        match self.sent.filter(|&sent| written > sent) {
            None => Ok(()),
            Some(sent) => {
                let later_ms = written.0 - sent.0;
                let text =
                    format!("the key was written {later_ms} ms after X-GTStore-Sent; nothing was changed");
                Err(problem(412, "superseded", &text))
            }
        }
    }
}

/// Refuses `X-GTStore-Sent` on a change whose route would ignore the header.
pub(super) fn check_route(request: &Request, path: &[u8]) -> Result<(), Response> {
    let is_fine = match request.method {
        Method::Get | Method::Head | Method::Options | Method::Other => true,
        Method::Put | Method::Delete => path.starts_with(b"/v1/kv/"),
        Method::Post => false,
    };
    if is_fine || request.header(Header::Sent).is_none() {
        return Ok(());
    }
    Err(wrong("X-GTStore-Sent works only with PUT and DELETE of /v1/kv/KEY; nothing was done"))
}

fn time_of_sending(text: &[u8], options: &KeyOptions, now: WallMs) -> Result<WallMs, Response> {
    let sent_ms: Option<u64> = std::str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    let sent_ms =
        sent_ms.ok_or_else(|| wrong("X-GTStore-Sent is a whole number of milliseconds since 1970"))?;
    let (age_ms, ahead_ms) = (now.0.saturating_sub(sent_ms), sent_ms.saturating_sub(now.0));
    let timeout_ms = if options.timeout_ms == 0 { REQUEST_TTL_MS } else { options.timeout_ms };
    if ahead_ms > CLOCK_OFFSET_MS_MAX {
        return Err(wrong(&format!(
            "X-GTStore-Sent is {ahead_ms} ms ahead of this server's clock; send milliseconds since 1970, and check \
             both clocks"
        )));
    }
    if age_ms > u64::from(timeout_ms) + CLOCK_OFFSET_MS_MAX {
        let text = format!(
            "by X-GTStore-Sent (milliseconds since 1970) the request is {age_ms} ms old, and its timeout_ms is \
             {timeout_ms}; nothing was changed; if it was not delayed, check the clocks"
        );
        return Err(problem(412, "too_old", &text));
    }
    Ok(WallMs(sent_ms))
}
