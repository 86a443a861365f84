//! Redis keyspace notifications for writes that arrive through other protocols. Redis commands record their own events.

use super::action::Acted;
use super::{Register, Rules};
use crate::commands::Kind;
use crate::events::Event;
use crate::single_key::Paging;
use gtstore_protocol::types::Stamp;
use gtstore_protocol::wire::client::{Action, Status};

impl Register {
    /// Applies an action, and records its keyspace events if keyspace notifications are on.
    #[inline]
    pub(super) fn act(
        &mut self,
        action: &Action,
        ttl_ms: Option<u64>,
        stamp: Stamp,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Result<Acted, Status> {
        let (before, expired_at) = (self.value.as_ref().map(|_| self.kind), self.expiry);
        let version = self.version;
        let acted = self.take_action(action, ttl_ms, stamp, rules, paging)?;
        let Some((key, journal)) = paging.and_then(|it| Some((it.key, it.page_cache.journal()?))) else {
            return Ok(acted);
        };
        let (note, new) = (|event| journal.note(key, event), before.is_none().then_some(Event::NEW));
        match action {
            Action::Put(_) => Event::of_set(before).chain(ttl_ms.map(|_| Event::EXPIRE)).for_each(note),
            Action::Add(_) => new.into_iter().chain([Event::INCRBY]).for_each(note),
            Action::Append(_) => new.into_iter().chain([Event::APPEND]).for_each(note),
            Action::Delete | Action::Expire(0) if before.is_some() => note(Event::DEL),
            Action::Expire(_) => note(Event::EXPIRE),
            Action::Persist if expired_at.is_some() => note(Event::PERSIST),
            Action::Mirror { .. } if self.version == version => {}
            Action::Mirror { .. } if self.value.is_none() => note(Event::DEL),
            Action::Mirror { .. } if self.kind == Kind::String => {
                Event::of_set(before).chain(self.expiry.map(|_| Event::EXPIRE)).for_each(note);
            }
            // Locks, mirrored collections and restored keys cause no events.
            _ => {}
        }
        Ok(acted)
    }
}
