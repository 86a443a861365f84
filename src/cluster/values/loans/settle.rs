//! The command that settles a loan. Nodes send it for a client's key, and no Redis client can.
//!
//! Each verdict names the loan that it means. So one that comes late or twice does nothing to a later loan of the slot.

use super::{Head, Origin, elements};
use crate::call::Call;
use crate::commands::{Kind, View, sorted};
use crate::reply::{Reply, double_text};
use crate::table::SETTLE;
use bytes::Bytes;
use gtstore_protocol::wire::codec::{Reader, Writer};
use gtstore_protocol::wire::field::Field;
use gtstore_protocol::wire::layout::{enums, structs};

/// The command's first word.
pub(crate) const SETTLE_WORD: &[u8] = b"\0settle";

/// What is to become of the loan in a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The client has the elements, so the loan is deleted if its serial is at most this one.
    Release(u64),
    /// The reply with the loan of this serial is still on its way to the client.
    Renew(u64),
    /// The client has not got the loan of this serial, so its elements go back. The reply is their number.
    Return(u64),
    /// Nothing changes. The reply is for [`Seen::of`].
    Inspect,
    /// Like `Return`, unless the loan has been renewed or replaced since it was seen.
    Recall(Seen),
}

/// The state of a loan at an inspection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Seen {
    pub serial: u64,
    renewals: u32,
}

structs! {
    Seen { serial, renewals }
}

enums! {
    Verdict, "verdict" {
        0 => Release(serial),
        1 => Renew(serial),
        2 => Return(serial),
        3 => Inspect,
        4 => Recall(seen),
    }
}

impl Verdict {
    /// Deletes whichever loan is in the slot.
    pub const CANCEL: Self = Self::Release(u64::MAX);

    /// The command that applies this verdict to a slot of a client's key.
    #[must_use]
    pub fn call(self, key: Bytes, slot: u64) -> Call {
        let mut order = Writer::default();
        <(u64, Self) as Field>::write(&(slot, self), &mut order);
        Call {
            spec: &SETTLE,
            args: vec![Bytes::from_static(SETTLE_WORD), key, order.into_bytes()],
            loan: None,
        }
    }
}

impl Seen {
    /// Reads the reply to [`Verdict::Inspect`]; `None` if the slot is empty.
    #[must_use]
    pub fn of(reply: &Reply) -> Option<Self> {
        let Reply::Bulk(bytes) = reply else { return None };
        Self::read(&mut Reader::new(bytes.clone()), "loan").ok()
    }
}

pub(crate) fn settle(view: &mut View<'_>, args: &[Bytes]) -> Result<Reply, Reply> {
    let (key, order) = (&args[1], &mut Reader::new(args[2].clone()));
    let (slot, verdict) = <(u64, Verdict) as Field>::read(order, "order").map_err(|_| Reply::SYNTAX)?;
    let Some(page_cache) = view.page_cache().filter(|_| super::suits(key)) else { return Ok(Reply::Nil) };
    let Some(loan) = page_cache.loan(key, slot)? else { return Ok(Reply::Nil) };
    let Some((head, encoded)) = Head::decode(&loan) else {
        page_cache.put_loan(key, slot, None);
        return Ok(Reply::Nil);
    };
    let seen = Seen { serial: head.serial, renewals: head.renewals };
    let (next, reply) = match verdict {
        Verdict::Release(serial) if head.serial <= serial => (None, Reply::OK),
        Verdict::Renew(serial) if head.serial == serial => {
            let mut renewed = Head { renewals: head.renewals.wrapping_add(1), ..head }.encode(encoded.len());
            renewed.extend_from_slice(&encoded);
            (Some(renewed.into()), Reply::OK)
        }
        Verdict::Return(serial) if head.serial == serial => (None, put_back(view, key, head, &encoded)?),
        Verdict::Recall(earlier) if earlier == seen => (None, put_back(view, key, head, &encoded)?),
        Verdict::Inspect => {
            let mut out = Writer::default();
            seen.write(&mut out);
            return Ok(Reply::Bulk(out.into_bytes()));
        }
        Verdict::Release(_) | Verdict::Renew(_) | Verdict::Return(_) | Verdict::Recall(_) => {
            return Ok(Reply::Nil);
        }
    };
    page_cache.put_loan(key, slot, next);
    Ok(reply)
}

/// Puts a loan's elements back where they were, and returns their number. They are dropped if they would be gone by now
/// without the pop: the key has expired, or has been replaced by another kind of value.
fn put_back(view: &mut View<'_>, key: &Bytes, head: Head, encoded: &Bytes) -> Result<Reply, Reply> {
    let kind = if head.origin == Origin::Sorted { Kind::SortedSet } else { Kind::List };
    let held = view.kind_of(key);
    if held.map_or(head.expiry_ms.is_some_and(|at| at <= view.now_ms()), |held| held != kind) {
        return Ok(Reply::Integer(0));
    }
    let elements: Vec<Bytes> = elements(encoded).collect();
    let count = elements.len();
    let name = ["lpush", "rpush", "zadd"][head.origin as usize];
    let mut words = vec![Bytes::from(name), key.clone()];
    if head.origin == Origin::Sorted {
        // A member that has been added again meanwhile keeps its newer score.
        words.push("nx".into());
        for entry in elements.into_iter().filter(|entry| entry.len() >= size_of::<f64>()) {
            words.extend([double_text(sorted::score(&entry)).into(), entry.slice(size_of::<f64>()..)]);
        }
    } else {
        words.extend(elements.into_iter().rev());
    }
    let Ok(push) = Call::parse(words) else { return Ok(Reply::Integer(0)) };
    // The elements take no more room than their loan gives back, so even a full keyspace takes them.
    let was_draining = std::mem::replace(&mut view.is_draining, true);
    view.is_returning = true;
    let reply = push.run(view);
    (view.is_draining, view.is_returning) = (was_draining, false);
    if matches!(reply, Reply::Error(_)) {
        return Err(reply);
    }
    if held.is_none() && head.expiry_ms.is_some() {
        view.expire(key, head.expiry_ms);
    }
    Ok(Reply::count(count))
}
