//! The command that settles a loan. Nodes send it for a client's key, and no Redis client can.
//!
//! Each verdict names the loan that it means. So one that comes late or twice does nothing to a later loan of the slot.

use super::{Head, Origin, Whereabouts, elements, lease_of};
use crate::call::Call;
use crate::commands::{Kind, View, sorted};
use crate::reply::{Reply, double_text};
use crate::table::{SETTLE, SETTLE_MOVE};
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
    /// The reply with the loan of this serial is still on its way to the client. Level 13 has `RenewLease` instead.
    Renew(u64),
    /// The client has not got the loan of this serial, so its elements go back. The reply is their number,
    /// or is for [`Verdict::target_in`].
    Return(u64),
    /// Nothing changes. The reply is for [`Seen::of`].
    Inspect,
    /// Like `Return`, unless the loan has been renewed or replaced since it was seen.
    Recall(Seen),
    /// Renews the lease in the slot, and so all loans that it covers. It needs level 13.
    RenewLease,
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
        5 => RenewLease,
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

    /// Like [`call`](Self::call), for the return of an element that was moved to `target`.
    #[must_use]
    pub fn call_with(self, key: Bytes, slot: u64, target: Bytes) -> Call {
        let mut call = Call { spec: &SETTLE_MOVE, ..self.call(key, slot) };
        call.args.insert(2, target);
        call
    }

    /// The list to which the element was moved, if this is the reply to a return that has not named that list.
    #[must_use]
    pub fn target_in(reply: &Reply) -> Option<&Bytes> {
        let Reply::Array(items) = reply else { return None };
        if let [Reply::Bulk(target)] = &items[..] { Some(target) } else { None }
    }
}

impl Seen {
    /// Reads the reply to [`Verdict::Inspect`]; `None` if the slot is empty.
    #[must_use]
    pub fn of(reply: &Reply) -> Option<Self> {
        let Reply::Bulk(bytes) = reply else { return None };
        Self::read(&mut Reader::new(bytes.clone()), "loan").ok()
    }

    /// Whether the loan has been neither replaced nor renewed since an earlier inspection. The count of renewals falls
    /// when a lease is deleted.
    #[must_use]
    pub fn is_unchanged_since(self, earlier: Self) -> bool {
        self.serial == earlier.serial && self.renewals <= earlier.renewals
    }
}

pub(crate) fn settle(view: &mut View<'_>, args: &[Bytes]) -> Result<Reply, Reply> {
    let [_, key, target @ .., order] = args else { return Err(Reply::SYNTAX) };
    let order = &mut Reader::new(order.clone());
    let (slot, verdict) = <(u64, Verdict) as Field>::read(order, "order").map_err(|_| Reply::SYNTAX)?;
    let Some(page_cache) = view.page_cache().filter(|_| super::suits(key)) else { return Ok(Reply::Nil) };
    let new_lease = || (verdict == Verdict::RenewLease).then(|| Head::LEASE.with(&[]));
    let Some(loan) = page_cache.loan(key, slot)?.or_else(new_lease) else { return Ok(Reply::Nil) };
    let Some((head, encoded)) = Head::decode(&loan) else {
        page_cache.put_loan(key, slot, None);
        return Ok(Reply::Nil);
    };
    let seen = || -> Result<Seen, Reply> {
        let lease = page_cache.loan(key, lease_of(slot))?.and_then(|lease| Head::decode(&lease));
        Ok(Seen { serial: head.serial, renewals: lease.map_or(0, |it| it.0.renewals).max(head.renewals) })
    };
    let renewed = || Some(Head { renewals: head.renewals.wrapping_add(1), ..head }.with(&encoded));
    let (next, reply) = match verdict {
        Verdict::Release(serial) if head.serial <= serial => (None, Reply::OK),
        Verdict::Renew(serial) if head.serial == serial => (renewed(), Reply::OK),
        Verdict::RenewLease => (renewed(), Reply::OK),
        Verdict::Return(serial) if head.serial == serial => {
            (None, take_back(view, (key, target.first()), head, &encoded)?)
        }
        Verdict::Recall(earlier) if seen()?.is_unchanged_since(earlier) => match head.whereabouts {
            // A recall is only a guess that the client has not got the element, and the push says otherwise.
            Whereabouts::GivenBack => (None, Reply::Integer(0)),
            Whereabouts::Taken | Whereabouts::MovedLeft | Whereabouts::MovedRight => {
                (None, take_back(view, (key, target.first()), head, &encoded)?)
            }
        },
        Verdict::Inspect => {
            let mut out = Writer::default();
            seen()?.write(&mut out);
            return Ok(Reply::Bulk(out.into_bytes()));
        }
        Verdict::Release(_) | Verdict::Renew(_) | Verdict::Return(_) | Verdict::Recall(_) => {
            return Ok(Reply::Nil);
        }
    };
    if Verdict::target_in(&reply).is_none() {
        page_cache.put_loan(key, slot, next);
    }
    Ok(reply)
}

/// Undoes a pop, and returns the number of its elements. They stay away if they would be gone by now without the pop:
/// the key has expired, or has been replaced by another kind of value. A move is undone only if its element is still in
/// the target, which the command must have `named`.
fn take_back(
    view: &mut View<'_>,
    (key, named): (&Bytes, Option<&Bytes>),
    head: Head,
    encoded: &Bytes,
) -> Result<Reply, Reply> {
    const NONE: Result<Reply, Reply> = Ok(Reply::Integer(0));
    let kind = if head.origin == Origin::Sorted { Kind::SortedSet } else { Kind::List };
    if view.kind_of(key).map_or(head.expiry_ms.is_some_and(|at| at <= view.now_ms()), |held| held != kind) {
        return NONE;
    }
    let elements: Vec<Bytes> = elements(encoded).collect();
    let direction = match head.whereabouts {
        Whereabouts::Taken | Whereabouts::GivenBack => return put_back(view, key, head, elements),
        Whereabouts::MovedLeft => "1",
        Whereabouts::MovedRight => "-1",
    };
    let [target, element] = &elements[..] else { return NONE };
    if named != Some(target) {
        return Ok(Reply::bulks([target.clone()]));
    }
    let (before, removal) =
        (view.checkpoint(target), ["lrem".into(), target.clone(), direction.into(), element.clone()]);
    if view.kind_of(target) != Some(Kind::List) || run(view, removal.into())? == Reply::Integer(0) {
        return NONE;
    }
    put_back(view, key, head, vec![element.clone()]).inspect_err(|_| view.roll_back(target, before))
}

/// Puts elements back where they were, and returns their number.
fn put_back(view: &mut View<'_>, key: &Bytes, head: Head, elements: Vec<Bytes>) -> Result<Reply, Reply> {
    let (count, was_absent) = (elements.len(), view.kind_of(key).is_none());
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
    run(view, words)?;
    if was_absent && head.expiry_ms.is_some() {
        view.expire(key, head.expiry_ms);
    }
    Ok(Reply::count(count))
}

/// Runs a command of a return. A push without elements, as for a lease, does nothing.
fn run(view: &mut View<'_>, words: Vec<Bytes>) -> Result<Reply, Reply> {
    let Ok(call) = Call::parse(words) else { return Ok(Reply::Integer(0)) };
    // The elements take no more room than their loan gives back, so even a full keyspace takes them.
    let was_draining = std::mem::replace(&mut view.is_draining, true);
    view.is_returning = true;
    let reply = call.run(view);
    (view.is_draining, view.is_returning) = (was_draining, false);
    if matches!(reply, Reply::Error(_)) { Err(reply) } else { Ok(reply) }
}
