//! What a node needs to run commands on copies of keys that others lead: it fetches each key with some of its pages,
//! and commits the changes to both.

use super::{Change, HEAD_BYTES, Head, Held, Order, Paging, Replies, Seen, Setting};
use crate::values::pages::is_page_of;
use bytes::Bytes;
use gtstore_protocol::limits::{CARRIED_BYTES_MAX, KEY_BYTES_MAX};
use gtstore_protocol::wire::client::{Action, Status};
use gtstore_protocol::wire::codec::{Reader, Writer};
use gtstore_protocol::wire::field::{Field, List, Max, Optional};
use gtstore_protocol::wire::layout::structs;

/// Most pages that one batch asks for.
pub const FETCHED_PAGES_MAX: usize = 512;
/// Bytes of pages at which the leader leaves the others to the next batch.
const FETCHED_BYTES: usize = 512 << 10;

pub(super) type PageKeys = List<FETCHED_PAGES_MAX, Max<KEY_BYTES_MAX>>;
pub(super) type PageCopies = List<CARRIED_BYTES_MAX>;

/// A page of a collection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PageCopy {
    pub key: Bytes,
    /// None if it does not exist, or is to be deleted.
    pub bytes: Option<Bytes>,
}

/// The reply to [`Head::fetch`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fetched {
    pub seen: Seen,
    /// At least the first that was asked for.
    pub pages: Vec<PageCopy>,
}

/// Orders the commands that compete for keys: the lower one has waited longer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Ticket {
    pub number: u64,
}

/// What a batch says about claims, by which the leader keeps writers from a key that is being worked on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Claim {
    /// It reads the key once no lower ticket has a claim.
    Awaits(Ticket),
    /// Likewise, and it claims the key for this many milliseconds.
    Takes(Ticket, u16),
    /// It commits, and so ends its claim.
    Ends(Ticket),
}

structs! {
    PageCopy { key: Max<KEY_BYTES_MAX>, bytes: Optional<Max<CARRIED_BYTES_MAX>> }
    Fetched { seen, pages: PageCopies }
    Ticket { number }
}

impl Head {
    /// Reads the key and these of its pages as a [`Fetched`]. It claims the key, unless `claim_ms` is 0.
    #[must_use]
    pub fn fetch(self, ticket: Ticket, claim_ms: u16, pages: Vec<Bytes>) -> Action {
        let batch = self.begin(&Order::Fetch { ticket, claim_ms, pages }, 0).into_bytes();
        Action::Redis { batch, writes: false, grows: false }
    }

    /// Changes a key together with its pages. Without a change it only tests its guard, which it must have.
    /// A disk without room refuses a new value if it `grows`.
    #[must_use]
    pub fn commit(self, ticket: Ticket, change: Change, pages: Vec<PageCopy>, grows: bool) -> Action {
        let (writes, bytes) = (change.is_some(), change.iter().flatten().map(|it| it.bytes.len()).next());
        let batch = self.begin(&Order::Commit { ticket, change, pages }, bytes.unwrap_or(0)).into_bytes();
        Action::Redis { batch, writes, grows: grows && bytes.is_some() }
    }
}

impl Fetched {
    #[must_use]
    pub fn decode(reply: Bytes) -> Option<Self> {
        Self::read(&mut Reader::new(reply), "key").ok()
    }
}

impl Claim {
    /// That of an action, if it is a batch for one key and has a ticket.
    #[must_use]
    pub fn of(action: &Action) -> Option<Self> {
        let Action::Redis { batch, .. } = action else { return None };
        match <(Head, Order) as Field>::read(&mut Reader::new(batch.clone()), "batch").ok()?.1 {
            Order::Fetch { ticket, claim_ms: 0, .. } => Some(Self::Awaits(ticket)),
            Order::Fetch { ticket, claim_ms, .. } => Some(Self::Takes(ticket, claim_ms)),
            Order::Commit { ticket, .. } => Some(Self::Ends(ticket)),
            Order::All(_) | Order::Insist(_) | Order::Look | Order::Store(_) => None,
        }
    }
}

pub(super) fn fetch(
    held: Held,
    keys: Vec<Bytes>,
    setting: Setting,
    paging: Option<Paging<'_>>,
) -> Result<Replies, Status> {
    let (mut pages, mut bytes) = (Vec::new(), 0);
    for key in keys {
        let Paging { book, .. } = paging.filter(|it| is_page_of(&key, it.key)).ok_or(Status::Unmet)?;
        if bytes >= FETCHED_BYTES {
            break;
        }
        let page = book.copy(&key);
        bytes += key.len() + page.as_ref().map_or(0, Bytes::len);
        pages.push(PageCopy { key, bytes: page });
    }
    let mut out = Writer::with_capacity(HEAD_BYTES + bytes);
    Fetched { seen: Seen { mark: held.mark(setting.now), stored: held.stored }, pages }.write(&mut out);
    Ok(Replies { all: out.into_bytes(), kept: Bytes::new() })
}

/// Changes pages of the batch's own key. The guard has shown that they are as they were when they were fetched.
pub(super) fn store_pages(pages: Vec<PageCopy>, paging: Option<Paging<'_>>) -> Result<(), Status> {
    if pages.is_empty() {
        return Ok(());
    }
    let is_own = |it: &Paging<'_>| pages.iter().all(|page| is_page_of(&page.key, it.key));
    let book = paging.filter(is_own).ok_or(Status::Unmet)?.book;
    let mark = book.mark();
    if pages.into_iter().all(|page| book.replace(page.key, page.bytes)) {
        return Ok(());
    }
    book.undo(mark);
    Err(Status::TooLarge)
}
