//! EXPIRE, TTL and their relatives, and the four ways to give an expiry.

use super::numbers::integer;
use super::view::View;
use super::words::{Outcome, is, name};
use crate::kind::Kind;
use crate::limits::FIELD_EXPIRY_MS_MAX;
use crate::reply::Reply;
use bytes::Bytes;

/// How the number in an expiry is read: as seconds or milliseconds, and from now or from 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Unit {
    ms: i64,
    is_from_now: bool,
}

impl Unit {
    pub(super) const EX: Self = Self { ms: 1000, is_from_now: true };
    pub(super) const PX: Self = Self { ms: 1, is_from_now: true };
    pub(super) const EXAT: Self = Self { ms: 1000, is_from_now: false };
    pub(super) const PXAT: Self = Self { ms: 1, is_from_now: false };

    /// The expiry that an option of SET or the like gives, in milliseconds since 1970. The option's number must be
    /// positive.
    pub(super) fn positive_end_ms(self, view: &View<'_>, args: &[Bytes], word: &[u8]) -> Result<u64, Reply> {
        let number = integer(word)?;
        let end_ms = self.end_ms(view, number).filter(|_| number > 0);
        end_ms.map(i64::unsigned_abs).ok_or_else(|| invalid(args))
    }

    /// The expiry that a command gives to fields of a hash, in milliseconds since 1970. It may lie in the past.
    pub(super) fn field_end_ms(self, view: &View<'_>, args: &[Bytes], word: &[u8]) -> Result<u64, Reply> {
        let number = integer(word)?;
        if number < 0 {
            return Err(Reply::fixed_error("ERR invalid expire time, must be >= 0"));
        }
        let end_ms = self.end_ms(view, number).map(i64::unsigned_abs);
        end_ms.filter(|&end_ms| end_ms <= FIELD_EXPIRY_MS_MAX).ok_or_else(|| invalid(args))
    }

    /// The reply that reports a field's expiry in this unit, rounded up.
    pub(super) fn rounded_up(self, view: &View<'_>, end_ms: u64) -> Reply {
        let units = end_ms.saturating_sub(self.origin_ms(view)).div_ceil(self.ms.unsigned_abs());
        Reply::Integer(units.cast_signed())
    }

    /// Converts a number in this unit to milliseconds since 1970; `None` on overflow.
    fn end_ms(self, view: &View<'_>, number: i64) -> Option<i64> {
        number.checked_mul(self.ms)?.checked_add_unsigned(self.origin_ms(view))
    }

    fn origin_ms(self, view: &View<'_>) -> u64 {
        if self.is_from_now { view.now_ms() } else { 0 }
    }
}

impl View<'_> {
    /// Changes a key's expiry for a client. A TTL that is renewed once is likely to be renewed again, so a large value
    /// then moves into pages, and later renewals write only its head.
    pub(super) fn renew(&mut self, key: &Bytes, expiry_ms: Option<u64>) {
        let is_renewal = expiry_ms.is_some() && self.expires(key) && self.writes_of(key) == 0;
        self.expire(key, expiry_ms);
        match self
            .item(key)
            .filter(|item| is_renewal && item.head().is_none())
            .map(|it| (it.kind, it.bytes()))
        {
            Some((Kind::String, length)) => {
                if let Some(page_bytes) = self.page_cache().and_then(|it| it.renewed_page_bytes(length)) {
                    self.move_into_pages(key, page_bytes);
                }
            }
            Some((kind @ (Kind::Hash | Kind::List | Kind::Set | Kind::SortedSet), _)) => {
                self.move_collection_into_pages(key, kind);
            }
            Some((Kind::Stream | Kind::PagedString, _)) | None => {}
        }
    }
}

fn invalid(args: &[Bytes]) -> Reply {
    Reply::error(format!("ERR invalid expire time in '{}' command", name(args)))
}

pub(crate) fn expire(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    set(view, args, Unit::EX)
}

pub(crate) fn pexpire(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    set(view, args, Unit::PX)
}

pub(crate) fn expireat(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    set(view, args, Unit::EXAT)
}

pub(crate) fn pexpireat(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    set(view, args, Unit::PXAT)
}

fn set(view: &mut View<'_>, args: &[Bytes], unit: Unit) -> Outcome {
    const OPTIONS: [&str; 4] = ["nx", "xx", "gt", "lt"];
    if let Some(word) = args[3..].iter().find(|word| !OPTIONS.iter().any(|option| is(word, option))) {
        return Err(Reply::error(format!("ERR Unsupported option {:.128}", String::from_utf8_lossy(word))));
    }
    let [nx, xx, gt, lt] = OPTIONS.map(|option| args[3..].iter().any(|word| is(word, option)));
    if nx && (xx || gt || lt) {
        return Err(Reply::fixed_error(
            "ERR NX and XX, GT or LT options at the same time are not compatible",
        ));
    }
    if gt && lt {
        return Err(Reply::fixed_error("ERR GT and LT options at the same time are not compatible"));
    }
    let end_ms = unit.end_ms(view, integer(&args[2])?).ok_or_else(|| invalid(args))?.max(0).unsigned_abs();
    let is_allowed = view.item(&args[1]).is_some_and(|item| match item.expiry_ms {
        None => !xx && !gt,
        Some(held_ms) => !nx && (!gt || end_ms > held_ms) && (!lt || end_ms < held_ms),
    });
    if is_allowed {
        view.renew(&args[1], Some(end_ms));
        if end_ms <= view.now_ms() {
            crate::loans::cancel(view, &args[1]);
        }
    }
    Ok(is_allowed.into())
}

pub(crate) fn persist(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    let had_expiry = view.expiry_ms(&args[1]).is_some();
    if had_expiry {
        view.expire(&args[1], None);
    }
    Ok(had_expiry.into())
}

pub(crate) fn ttl(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(tell(view, &args[1], Unit::EX))
}

pub(crate) fn pttl(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(tell(view, &args[1], Unit::PX))
}

pub(crate) fn expiretime(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(tell(view, &args[1], Unit::EXAT))
}

pub(crate) fn pexpiretime(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    Ok(tell(view, &args[1], Unit::PXAT))
}

fn tell(view: &View<'_>, key: &[u8], unit: Unit) -> Reply {
    Reply::Integer(match view.item(key).map(|item| item.expiry_ms) {
        None => -2,
        Some(None) => -1,
        Some(Some(end_ms)) => {
            let unit_ms = unit.ms.unsigned_abs();
            let rounded = (end_ms - unit.origin_ms(view)).saturating_add(unit_ms / 2) / unit_ms;
            rounded.try_into().unwrap_or(i64::MAX)
        }
    })
}
