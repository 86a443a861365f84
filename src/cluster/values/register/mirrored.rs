//! Applies the requests of a mirror, which copies a keyspace to a standby cluster, to a register
//! (`docs/design/mirror.md`). `values::mirror` handles the pages of large collections.

use super::{Register, Rules};
use crate::commands::{Kind, Stored};
use crate::mirror::{self, Base, NumberedPage, Order, Receipt, Reply};
use crate::pages::{collection_id, with_collection_id};
use crate::single_key::{Paging, Replies};
use bytes::Bytes;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::wire::client::Status;
use gtstore_protocol::wire::field::encode;
use gtstore_protocol::wire::watch::{digest_of_collection, digest_of_values};

impl Register {
    /// Runs a mirror's encoded request. The request may write only if it has a deadline `until`, and the cluster's time
    /// has not reached that deadline.
    pub(super) fn obey_mirror(
        &mut self,
        order: &Bytes,
        until: Option<WallMs>,
        stamp: Stamp,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Result<Replies, Status> {
        let (order, paging) = Order::decode(order.clone()).zip(paging).ok_or(Status::Unmet)?;
        let is_late = |until| until <= rules.time.latest && !rules.planted.is(Mutant::MirrorPastLease);
        let reply = match (order, until) {
            (Order::Time, _) => Reply::Time(rules.time.earliest),
            (Order::Look, _) => Reply::Digest(self.digest(paging)),
            (Order::Read { since, wanted, bytes }, None) => {
                Reply::Read(mirror::read(self.flattened(paging)?, since, &wanted, bytes, paging))
            }
            (Order::Read { .. }, Some(_)) | (_, None) => return Err(Status::Unmet),
            (_, Some(until)) if is_late(until) => Reply::Late,
            (Order::Store { base, stored, pages }, _) => {
                self.store_mirrored((base, stored), pages, stamp, rules, paging)?
            }
            (Order::Begin, _) => Reply::Begun {
                draft: paging
                    .page_cache
                    .memory()
                    .and_then(|it| it.begin_draft(paging.key))
                    .ok_or(Status::Unmet)?,
                has_pages: self.value.as_ref().is_some_and(|value| collection_id(self.kind, value).is_some()),
            },
            (Order::Keep { draft, pages }, _) => mirror::keep_in_draft(&self.held(), draft, &pages, paging)?,
            (Order::Fill { draft, pages }, _) => mirror::fill_draft(&self.held(), draft, pages, paging)?,
        };
        let all = encode(&reply);
        // The reply that is kept for a retry is written again with each later change of the key, so a list of missing
        // pages is not kept. A mirror whose retry gets no list asks again.
        let is_long = matches!(&reply, Reply::Lacks(numbers) if !numbers.is_empty());
        Ok(Replies { kept: if is_long { Bytes::new() } else { all.clone() }, all })
    }

    fn store_mirrored(
        &mut self,
        (base, stored): (Base, Option<Stored>),
        pages: Vec<NumberedPage>,
        stamp: Stamp,
        rules: &Rules,
        paging: Paging<'_>,
    ) -> Result<Reply, Status> {
        let held = self.held();
        let stored = match stored.filter(|it| it.expiry_ms.is_none_or(|at| at > rules.time.earliest.0)) {
            Some(stored) if stored.kind == Kind::PagedString => return Err(Status::WrongKind),
            Some(stored) if stored.bytes.len() > rules.redis_bytes_max => return Err(Status::TooLarge),
            Some(stored) => match mirror::prepare_store(&held, (base, stored), pages, paging, rules.planted)?
            {
                None => return Ok(Reply::Outdated),
                stored => stored,
            },
            None => None,
        };
        let without_id = |stored: &Stored| Stored {
            bytes: with_collection_id(stored.kind, &stored.bytes, 0),
            ..stored.clone()
        };
        let is_changed = held.stored.as_ref().map(without_id) != stored.as_ref().map(without_id);
        if is_changed || stored.as_ref().is_some_and(|it| collection_id(it.kind, &it.bytes).is_some()) {
            self.set_stored(stored, stamp);
            self.lease = None;
        }
        Ok(Reply::Stored(Receipt { version: self.version, digest: self.digest(paging), is_changed }))
    }

    /// A hash of the key's state, equal to the one that a watch reports when it is asked for digests instead of values.
    fn digest(&self, paging: Paging<'_>) -> u64 {
        let is_short = self.length() <= VALUE_BYTES_MAX;
        match is_short.then(|| self.string_up_to(VALUE_BYTES_MAX, Some(paging))) {
            Some(Ok(value)) => digest_of_values(value.as_deref().map(|value| (value, self.expiry))),
            Some(Err(_)) | None => digest_of_collection(self.version, self.expiry),
        }
    }
}
