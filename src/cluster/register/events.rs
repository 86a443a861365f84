//! The keyspace events of the commands of other protocols. Redis commands note their own.

use super::action::Acted;
use super::{Register, Rules};
use crate::values::batch::Paging;
use crate::values::events::Event;
use gtstore_protocol::types::Stamp;
use gtstore_protocol::wire::client::{Action, Status};

impl Register {
    /// Takes an action, and notes its events if the book keeps any.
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
        let acted = self.take_action(action, ttl_ms, stamp, rules, paging)?;
        let Some((key, journal)) = paging.and_then(|it| Some((it.key, it.book.journal()?))) else {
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
            // Locks and restored keys have none.
            _ => {}
        }
        Ok(acted)
    }
}
