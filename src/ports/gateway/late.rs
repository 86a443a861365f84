//! Keeps a write that was delayed in transit from replacing newer writes: `X-GTStore-Sent`.
//!
//! The key is read first, and the write is refused if the key has changed since it was sent. That orders a late write
//! behind those that have ended, and not the writes that are in flight together. Conditions do that: see `strong`.

use super::keys::entry;
use super::params::KeyOptions;
use super::problem::{failed, problem, wrong};
use super::{Answered, Next};
use gtstore_admin::limits::CLOCK_OFFSET_MS_MAX;
use gtstore_protocol::client::{Call, Error};
use gtstore_protocol::http::{Header, Request, Response};
use gtstore_protocol::limits::REQUEST_TTL_MS;
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::version::Context;

/// The time at which a write was sent, if it names one.
#[derive(Clone, Copy)]
pub(super) struct Sent(Option<WallMs>);

impl Sent {
    /// Reads `X-GTStore-Sent`. Refuses a write that was sent longer ago than its timeout. The key may have been deleted
    /// since and its tombstone dropped, so a read could not show that the write is outdated.
    pub(super) fn of(request: &Request, options: &KeyOptions, now: WallMs) -> Result<Self, Response> {
        request.header(Header::Sent).map(|text| time_of_sending(&text, options, now)).transpose().map(Self)
    }

    /// Calls `write` unless the key has been written since. `write` gets the context of an eventual key's values, if
    /// those were read.
    pub(super) fn then(
        self,
        key: Key,
        options: KeyOptions,
        write: impl FnOnce(Key, KeyOptions, Option<Context>) -> Answered + Send + 'static,
    ) -> Answered {
        let Self(Some(sent)) = self else { return write(key, options, None) };
        let read = Call::Get { item: options.to_read(key.clone()) };
        Next::ask(read, options.timeout_ms, move |_, _, outcome| {
            let found = outcome.and_then(entry).map_err(|error| {
                failed(&Error {
                    text: format!("the key was not read, so not changed: {}", error.text),
                    ..error
                })
            })?;
            let later_ms = found.context.stamp.wall().0.saturating_sub(sent.0);
            if later_ms > 0 {
                let text =
                    format!("the key was written {later_ms} ms after X-GTStore-Sent; nothing was changed");
                return Err(problem(412, "superseded", &text));
            }
            let is_eventual_value = !found.values.is_empty() && found.context.version().is_none();
            write(key, options, is_eventual_value.then_some(found.context))
        })
    }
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
