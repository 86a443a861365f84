//! A key of a strong keyspace is a *register*: one value, changed by one command after another.
//!
//! | file | owns |
//! |---|---|
//! | this one | applying a command exactly once |
//! | `action` | what each command does to the value. `values::batch` runs those of Redis |
//! | `events` | what keyspace notifications say of those |
//! | `lease` | the lease of a lock's key, which goes by no wall clock |
//! | `hold`, `lock`, `record` | the steps of transactions: on a key, and on the registers that decide and list them |
//! | `results` | joining the trials of a transaction's keys |
//! | `group` | registers that change together in a frame |
//! | `envelope` | a register as the engine stores it |
//! | `majority` | which sets of owners decide |
//!
//! Nothing here knows of messages or disks. `docs/design/strong.md` has the protocol around it.

mod action;
mod envelope;
mod events;
mod group;
mod hold;
mod lease;
mod lock;
mod majority;
mod record;
mod results;
#[cfg(test)]
mod tests;

pub use envelope::{last_change, plain_string};
pub use gtstore_protocol::wire::peer::is_pinned;
pub use hold::{Holder, Lock, is_reserved, transaction_of};
pub use lease::LeaderClock;
pub use majority::{Majority, Owners};
pub use results::{choose, results};

use crate::limits::{PAGES_REAPED_EVERY_MS, RECEIPTS_MAX, REDIS_RECEIPT_BYTES_MAX, STRONG_STAMP_AHEAD_MS};
use crate::values::batch::{Paging, Setting};
use crate::values::commands::Kind;
use action::Applied;
use bytes::Bytes;
use gtstore_protocol::limits::{LARGE_VALUE_BYTES_MAX, RECEIPT_MS, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{OpId, Stamp, WallMs};
use gtstore_protocol::wire::client::{Command, Effect, Status};
use hold::Hold;
use lease::Lease;
use twox_hash::XxHash3_64;

/// The state of a strong key.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Register {
    /// None if the key is deleted, or was never written.
    pub value: Option<Bytes>,
    /// How the value's bytes are read. Only Redis commands make anything but a string.
    pub kind: Kind,
    /// When the value ends, in the cluster's time.
    pub expiry: Option<WallMs>,
    /// The stamp of the command that made the value; 0 without a value.
    pub version: u64,
    /// Without a value: an upper bound on the version of the last one, for WATCH. Otherwise 0.
    last_version: u64,
    /// The stamp of the last command. It is above the stamps of all clients whose commands were run.
    changed: Stamp,
    /// The highest stamp of a receipt that was dropped.
    horizon: Stamp,
    receipts: Vec<Receipt>,
    hold: Option<Box<Hold>>,
    /// If the value has one, it ends by that, and `expiry` is only an estimate.
    lease: Option<Lease>,
    /// Its value has just ended by its expiry. This is not stored: the leader takes it for the event.
    pub has_expired: bool,
}

/// The result of one client's latest command, kept to answer a retry.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Receipt {
    /// A hash of the client's id.
    client: u64,
    seq: u64,
    stamp: Stamp,
    kept: Kept,
}

/// What a retry is told.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Kept {
    Effect(Effect),
    /// The encoded replies to Redis commands. They are empty if they were too long to keep.
    Replies(Bytes),
}

/// A client's command, equal in all attempts.
#[derive(Clone, Debug)]
pub struct Operation {
    pub id: OpId,
    /// The client's clock at the first attempt.
    pub stamp: Stamp,
    pub command: Command,
    /// The lifetime of a value that it creates.
    pub ttl_ms: Option<u64>,
}

/// Bounds on the cluster's time. A lifetime starts at `latest` and is compared with `earliest`, so none ends early.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClusterTime {
    /// It is at least this late.
    pub earliest: WallMs,
    /// It is at most this late.
    pub latest: WallMs,
}

/// What commands depend on beside their register.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    pub time: ClusterTime,
    /// The monotonic time at the leader.
    pub clock: LeaderClock,
    /// The cluster's limit on values.
    pub value_bytes_max: usize,
    /// The keyspace's limit on those that Redis commands make.
    pub redis_bytes_max: usize,
    /// The keyspace is at its bound, so Redis commands may add no data.
    pub is_full: bool,
    pub planted: Planted,
}

/// What became of an operation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ran {
    /// It ran now, and the register has changed.
    Now(Effect),
    /// It needs no change: it ran before, or only reads.
    Before(Effect),
    /// It is a batch of Redis commands.
    Replied {
        replies: Bytes,
        /// It ran now, and the register has changed.
        is_new: bool,
    },
    /// Its stamp is too old to tell whether it ran before, or lies in the future. This stamp would do.
    WrongClock(Stamp),
    /// Its client has gone on to a later operation.
    Superseded,
}

/// An operation's client and count, as in a receipt.
fn name_of(operation: &Operation) -> (u64, u64) {
    (XxHash3_64::oneshot(&operation.id.client.0.to_le_bytes()), operation.id.seq)
}

impl Register {
    /// A key without a value, whose receipts up to `horizon` are gone.
    #[must_use]
    pub fn absent(horizon: Stamp) -> Self {
        Self { last_version: horizon.0, changed: horizon, horizon, ..Self::default() }
    }

    /// A page of a collection, or its tombstone. It has no receipts, so its stamp only says when that is reaped.
    #[must_use]
    pub fn page(value: Option<Bytes>, rules: &Rules) -> Self {
        let at_ms = (rules.time.earliest.0 / PAGES_REAPED_EVERY_MS * PAGES_REAPED_EVERY_MS).max(1);
        Self { value, changed: Stamp::at(WallMs(at_ms)), ..Self::default() }
    }

    /// Ends the value if its time is over and it is not locked. Returns whether it did.
    pub fn expire(&mut self, time: ClusterTime) -> bool {
        let is_due = self.expiry.is_some_and(|expiry| expiry <= time.earliest) && self.lease.is_none();
        let is_over = is_due && self.lock().is_none();
        if is_over {
            self.has_expired = self.value.is_some();
            self.delete();
        }
        is_over
    }

    /// Counts its lease and ends its value, as the time demands. Returns whether it has changed.
    #[inline]
    pub fn age(&mut self, rules: &Rules) -> bool {
        self.expiry.is_some()
            && self.count_lease(rules)
                | (self.expire(rules.time) && !rules.planted.is(Mutant::MissingBeforeAccepted))
    }

    /// Runs an operation, unless it may have run before. A write to a locked key is refused, so the caller lets it
    /// wait unless the holder is prepared.
    pub fn run(&mut self, operation: &Operation, rules: &Rules, paging: Option<Paging<'_>>) -> Ran {
        let planted = rules.planted;
        if operation.command.is_read() {
            return match self.apply(operation, self.changed, rules, paging) {
                Applied::Effect(effect) => Ran::Before(effect),
                Applied::Replies(replies) => Ran::Replied { replies: replies.all, is_new: false },
            };
        }
        let (known, (client, seq)) = match self.find_receipt(operation, rules) {
            Ok(found) => found,
            Err(ran) => return ran,
        };
        let stamp = self.receipt_stamp(operation, rules);
        let applied = match self.lock() {
            Some(_) => Applied::Effect(Effect::HELD),
            None => self.apply(operation, stamp, rules, paging),
        };
        let (ran, kept) = match applied {
            // A refusal needs its receipt, too: a delayed attempt may come when the condition holds.
            Applied::Effect(effect)
                if effect.status != Status::Applied && planted.is(Mutant::NoReceiptWhenUnmet) =>
            {
                return Ran::Before(effect);
            }
            Applied::Effect(effect) => (Ran::Now(effect), Kept::Effect(effect)),
            Applied::Replies(replies) => {
                self.make_room_for(replies.kept.len(), client);
                (Ran::Replied { replies: replies.all, is_new: true }, Kept::Replies(replies.kept))
            }
        };
        self.changed = stamp;
        let receipt = Receipt { client, seq, stamp, kept };
        match known {
            Some(at) => self.receipts[at] = receipt,
            None => self.receipts.push(receipt),
        }
        ran
    }

    /// Answers an operation from its receipt. Without one, nobody can tell whether it has run.
    #[must_use]
    pub fn recall_receipt(&self, operation: &Operation) -> Ran {
        let name = name_of(operation);
        let receipt = self.receipts.iter().find(|receipt| (receipt.client, receipt.seq) == name);
        receipt.map_or(Ran::Superseded, |receipt| receipt.kept.repeat())
    }

    /// Drops the receipts that are too old or too many.
    pub fn drop_receipts(&mut self, time: ClusterTime) {
        let mut cutoff = time.receipts_end();
        if let Some(excess) = self.receipts.len().checked_sub(RECEIPTS_MAX + 1) {
            cutoff =
                cutoff.max(self.receipts.select_nth_unstable_by_key(excess, |receipt| receipt.stamp).1.stamp);
        }
        let dropped = self.receipts.extract_if(.., |receipt| receipt.stamp <= cutoff);
        self.horizon = dropped.map(|receipt| receipt.stamp).fold(self.horizon, Stamp::max);
    }

    /// Whether an operation with this stamp and no receipt can run. It has not run before unless a dropped receipt
    /// is above its stamp. A stamp in the future is refused, because receipts and tombstones would stay until then.
    #[must_use]
    pub fn takes(&self, stamp: Stamp, rules: &Rules) -> bool {
        let ceiling = self.horizon.wall().max(rules.time.latest).0.saturating_add(STRONG_STAMP_AHEAD_MS);
        (stamp >= self.horizon || rules.planted.is(Mutant::NoHorizon)) && stamp.wall().0 <= ceiling
    }

    /// For an operation that has not run: the position of its client's last receipt, and its name.
    #[inline]
    fn find_receipt(&self, operation: &Operation, rules: &Rules) -> Result<(Option<usize>, (u64, u64)), Ran> {
        let (client, seq) = name_of(operation);
        let known = self.receipts.iter().position(|receipt| receipt.client == client);
        match known.map(|at| &self.receipts[at]).filter(|_| !rules.planted.is(Mutant::NoReceipts)) {
            Some(receipt) if receipt.seq == seq => Err(receipt.kept.repeat()),
            Some(receipt) if receipt.seq > seq => Err(Ran::Superseded),
            _ if !self.takes(operation.stamp, rules) => Err(Ran::WrongClock(self.acceptable_stamp(rules))),
            Some(_) | None => Ok((known, (client, seq))),
        }
    }

    fn receipt_stamp(&self, operation: &Operation, rules: &Rules) -> Stamp {
        self.next_stamp(
            if rules.planted.is(Mutant::ReceiptBelowStamp) { Stamp(0) } else { operation.stamp },
            rules,
        )
    }

    /// Empties the replies in other clients' receipts, oldest first, until this many more bytes of them fit.
    fn make_room_for(&mut self, bytes: usize, client: u64) {
        let is_other = |receipt: &Receipt| receipt.client != client && receipt.kept.reply_bytes() > 0;
        let others = self.receipts.iter().filter(|receipt| is_other(receipt));
        let mut total = bytes + others.map(|receipt| receipt.kept.reply_bytes()).sum::<usize>();
        while total > REDIS_RECEIPT_BYTES_MAX
            && let Some(oldest) = self.receipts.iter_mut().filter(|it| is_other(it)).min_by_key(|it| it.stamp)
        {
            total -= std::mem::replace(&mut oldest.kept, Kept::Replies(Bytes::new())).reply_bytes();
        }
    }

    /// A stamp that it [takes](Self::takes).
    fn acceptable_stamp(&self, rules: &Rules) -> Stamp {
        last_change(self.horizon).next().max(Stamp::at(rules.time.latest))
    }
}

impl Rules {
    /// Whether the cluster's time is known. If not, nothing that needs it may run.
    #[must_use]
    pub fn has_time(&self) -> bool {
        self.time.known().is_some()
    }

    /// These rules without the keyspace's limits, for writes that are decided already. Those may have changed since.
    #[must_use]
    pub fn unlimited(self) -> Self {
        let is_small = self.value_bytes_max < VALUE_BYTES_MAX;
        let redis_bytes_max = if is_small { self.value_bytes_max } else { LARGE_VALUE_BYTES_MAX };
        Self { redis_bytes_max, is_full: false, ..self }
    }

    /// What a batch of Redis commands needs of them.
    #[must_use]
    pub fn setting(&self, writes: bool) -> Setting {
        Setting {
            now: self.time.latest,
            value_bytes_max: self.redis_bytes_max,
            is_full: self.is_full,
            writes,
            planted: self.planted,
        }
    }
}

impl Kept {
    fn repeat(&self) -> Ran {
        match self {
            Kept::Effect(effect) => Ran::Before(*effect),
            Kept::Replies(replies) => Ran::Replied { replies: replies.clone(), is_new: false },
        }
    }

    fn reply_bytes(&self) -> usize {
        if let Kept::Replies(replies) = self { replies.len() } else { 0 }
    }
}

impl Ran {
    /// Whether the register has changed.
    #[must_use]
    pub fn is_new(&self) -> bool {
        matches!(self, Ran::Now(_) | Ran::Replied { is_new: true, .. })
    }
}

impl ClusterTime {
    /// The upper bound, unless it only stands in for a time that is not known.
    fn known(self) -> Option<WallMs> {
        (self.earliest != WallMs(0)).then_some(self.latest)
    }

    /// Receipts up to this stamp are no longer needed.
    #[must_use]
    pub fn receipts_end(self) -> Stamp {
        Stamp::at(WallMs(self.earliest.0.saturating_sub(RECEIPT_MS)))
    }
}
