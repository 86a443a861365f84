//! Where the replies to Redis commands are kept for a retry: in their *receipt*, which is a key's note of one client's
//! latest result, or in a separate *reply register*.
//!
//! ```text
//! | the reserved prefix | -k{ | tag, 2 bytes | } | 16 bytes of the SHA-256 of the client and the receipt's key |
//! ```
//! Receipts are written with every change of their key, so they have room only for short replies. Longer ones go into a
//! reply register, which is written in the same Paxos proposal, and the receipt then holds no replies. A client has one
//! such register for each key. It has no value, so it is garbage-collected like a tombstone, and appears in no listing
//! or backup.

use super::envelope::SHORT_REPLIES_BYTES_MAX;
use super::hold::Hold;
use super::{Kept, Operation, Receipt, Register, Rules, name_of};
use crate::limits::REDIS_RECEIPT_BYTES_MAX;
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::tag_beside;
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::peer::Address;
use ring::digest::{SHA256, digest};

/// What follows [`Address::PREFIX`] in the key of a reply register.
const MARK: &[u8] = b"-k{";

/// The reply register for an operation whose receipt is in this key. The hash is cryptographic, or a user could find a
/// key that shares the register, and be given another user's replies.
#[must_use]
pub fn reply_key(key: &[u8], operation: &Operation) -> Key {
    let hash = digest(&SHA256, &[&operation.id.client.0.to_le_bytes(), key].concat());
    [Address::PREFIX, MARK, &tag_beside(key), b"}", &hash.as_ref()[..16]].concat().into()
}

/// Whether a key of a strong keyspace is a [`reply_key`].
#[must_use]
pub fn is_reply_key(key: &[u8]) -> bool {
    key.strip_prefix(Address::PREFIX).is_some_and(|rest| rest.starts_with(MARK))
}

impl Register {
    /// Builds the separate register that keeps the replies of an operation that has just run, for a retry. `None` if
    /// the replies fit into this key's own register, or if the cluster does not use separate ones yet.
    #[must_use]
    pub fn reply_register(&self, operation: &Operation, replies: &Bytes, rules: &Rules) -> Option<Self> {
        let name = name_of(operation);
        let receipt = self.receipts.iter().find(|receipt| (receipt.client, receipt.seq) == name)?;
        let is_needed = receipt.kept.reply_bytes() < replies.len()
            && rules.has_reply_registers
            && !rules.planted.is(Mutant::ForgetLongReplies);
        is_needed.then(|| {
            let hold = Hold::Replies { seq: operation.id.seq, replies: replies.clone() };
            Self { changed: receipt.stamp, hold: Some(Box::new(hold)), ..Self::default() }
        })
    }

    /// The replies to an operation that this register has kept for a retry. They are empty if the register has been
    /// garbage-collected, or now belongs to another operation.
    #[must_use]
    pub fn replies_to(&self, operation: &Operation) -> Bytes {
        match self.hold.as_deref() {
            Some(Hold::Replies { seq, replies }) if *seq == operation.id.seq => replies.clone(),
            Some(_) | None => Bytes::new(),
        }
    }

    /// Decides what this register keeps of a client's replies for a retry: all of them, or nothing if there is no room.
    pub(super) fn fit_replies(&mut self, replies: Bytes, client: u64, rules: &Rules) -> Kept {
        if replies.len() > REDIS_RECEIPT_BYTES_MAX {
            return Kept::Replies(Bytes::new());
        }
        if !rules.has_reply_registers || rules.planted.is(Mutant::DisplaceReplies) {
            self.make_room_for(replies.len(), client);
            return Kept::Replies(replies);
        }
        let fits = replies.len() <= SHORT_REPLIES_BYTES_MAX
            || replies.len() + self.reply_bytes_beside(client) <= REDIS_RECEIPT_BYTES_MAX;
        Kept::Replies(if fits { replies } else { Bytes::new() })
    }

    /// Discards the replies that are kept for other clients' retries, oldest first, until `bytes` more fit. This is
    /// done only in a cluster that cannot yet move replies to a separate register.
    fn make_room_for(&mut self, bytes: usize, client: u64) {
        let is_other = |receipt: &Receipt| receipt.client != client && receipt.kept.reply_bytes() > 0;
        let mut total = bytes + self.reply_bytes_beside(client);
        while total > REDIS_RECEIPT_BYTES_MAX
            && let Some(oldest) = self.receipts.iter_mut().filter(|it| is_other(it)).min_by_key(|it| it.stamp)
        {
            total -= std::mem::replace(&mut oldest.kept, Kept::Replies(Bytes::new())).reply_bytes();
        }
    }

    /// The bytes of the replies that this register keeps for the retries of clients other than `client`.
    fn reply_bytes_beside(&self, client: u64) -> usize {
        let others = self.receipts.iter().filter(|receipt| receipt.client != client);
        others.map(|receipt| receipt.kept.reply_bytes()).sum()
    }
}
