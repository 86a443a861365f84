//! A *single-key action*: Redis commands for one key, sent to that key alone or in a transaction
//! (`docs/design/redis.md`). It serves the commands that are not sent in a [batch](super::runs). Both forms travel as
//! an [`Action::Redis`], and the leader tells them apart by the key: only a batch is sent to a reserved address.
//!
//! ```text
//! action | time u64 | seed u64 | guard | order | for calls, until the end: count u32 | word ... |
//! ```
//! The node that was asked makes an action, and the key's register calls [`run`]. Equal actions on equal keys have
//! equal results, so a transaction can try one and apply it later. Any client can send one, so no bytes may cause a
//! panic.

mod copies;
pub(super) mod replies;
#[cfg(test)]
mod tests;

pub use copies::{Claim, FETCHED_PAGES_MAX, Fetched, PageCopy, Ticket};
pub use replies::{REPLY_LOST, Replies, decode_replies, decoding_bytes, encode_reply, take_reply};

use super::call::{Access, Call};
use super::commands::{Conversion, KEYSPACE_FULL, Kind, Stored, TOO_MUCH_WORK, View};
use super::events::Event;
use super::pages::{PageCache, collection_id};
use super::reply::Reply;
use super::table::Flags;
use crate::limits::REDIS_WATCH_SLACK_MS;
use bytes::Bytes;
use copies::{PageCopies, PageKeys};
use gtstore_protocol::limits::{
    CARRIED_BYTES_MAX, LARGE_COMMAND_BYTES_MAX, LARGE_VALUE_BYTES_MAX, REDIS_TRIAL_BYTES_MAX,
};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::wire::client::{Action, Status};
use gtstore_protocol::wire::codec::{Reader, Writer};
use gtstore_protocol::wire::field::{Field, List, Max, NoneIsZero, Optional};
use gtstore_protocol::wire::layout::{enums, structs};
use replies::Collector;

/// Stands for Redis' empty key, since the store has no empty keys. These bytes are not valid UTF-8.
pub const EMPTY_KEY: &[u8] = b"\xff\xfe\0empty";

/// The words of one command.
type Words = List<CARRIED_BYTES_MAX, Max<LARGE_COMMAND_BYTES_MAX>>;

/// Upper bound on the bytes of an action without its commands or its value.
const HEAD_BYTES: usize = 56;

/// What every action begins with.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Head {
    /// The time at which the action's commands run; `None` means the leader's time.
    pub time: Option<WallMs>,
    /// The random seed, which decides what SPOP and the like choose.
    pub seed: u64,
    /// The key's expected version and expiry. The action is refused as [`Status::Unmet`] if the key has changed since.
    pub guard: Option<Mark>,
}

/// A key's version and expiry at one moment, which can be compared later to detect a change, as WATCH does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mark {
    /// The key has a value.
    Value {
        /// The value's version.
        version: u64,
        /// The value's expiry. Other protocols change it without making a new version.
        expiry_ms: Option<u64>,
    },
    /// The key has no value, and every later value will have a version above this number.
    Absent(u64),
}

/// A key's value and version, as its register has them.
#[derive(Clone, Debug)]
pub struct Held {
    /// The value; `None` if the key is absent.
    pub stored: Option<Stored>,
    /// The value's version. For an absent key, an upper bound on the version of its last value.
    pub version: u64,
}

/// A key's state as its leader has read it. It is the reply to [`Head::look`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Seen {
    /// The key's present version and expiry. A later action can require that they are unchanged.
    pub mark: Mark,
    /// The key's value. The reply to [`Head::look`] has only its kind and expiry, with empty bytes.
    pub stored: Option<Stored>,
}

/// The time and the limits on which an action's result depends, besides its key.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// An upper bound on the cluster's time.
    pub now: WallMs,
    /// The keyspace's limit on the size of a value, in bytes.
    pub value_bytes_max: usize,
    /// The keyspace has reached its size limit, so commands may add no data.
    pub is_full: bool,
    /// The action was sent as a write, so its result is stored to answer a retry.
    pub writes: bool,
    /// The bugs that the simulator injects on purpose, to check that it finds them.
    pub planted: Planted,
}

/// An action's key, with the cache through which its collection's pages are read and written.
#[derive(Clone, Copy, Debug)]
pub struct Paging<'a> {
    pub key: &'a Bytes,
    pub page_cache: &'a PageCache<'a>,
}

/// What an action does to its key: `None` leaves it alone, `Some(None)` deletes it, and otherwise it gets a new value.
pub type Change = Option<Option<Stored>>;

/// The operation that an action requests.
#[derive(Debug)]
enum Order {
    /// Runs the commands of one MULTI on one key. A transaction's keys share its limits on work and reply size. With
    /// the number N, which [`sharers`] computes, this key may use 1/N of each limit.
    All(u16),
    /// Runs one command, and answers the microseconds that it has taken as a second reply. It needs level 12.
    Timed,
    /// One conditional command. The action is refused if the command fails, or if a string is given and the reply
    /// differs from it.
    Insist(Option<Bytes>),
    Look,
    /// Stores a value. Only earlier releases have sent this with a change, but the lock of a transaction that they have
    /// stored may still contain such an action.
    Store(Change),
    Fetch {
        ticket: Ticket,
        /// How long other writers of the key must wait after the fetch, in milliseconds; 0 if they need not wait.
        claim_ms: u16,
        pages: Vec<Bytes>,
    },
    Commit {
        ticket: Ticket,
        change: Change,
        pages: Vec<PageCopy>,
    },
}

structs! {
    Head { time: NoneIsZero, seed, guard }
    Seen { mark, stored }
    Stored { kind, bytes: Max<LARGE_VALUE_BYTES_MAX>, expiry_ms }
}

enums! {
    Mark, "mark" { 0 => Value { version, expiry_ms }, 1 => Absent(version) }
    Order, "order" {
        1 => All(keys),
        2 => Insist(reply: Optional<Max<LARGE_VALUE_BYTES_MAX>>),
        3 => Look,
        4 => Store(change),
        5 => Fetch { ticket, claim_ms, pages: PageKeys },
        6 => Commit { ticket, change, pages: PageCopies },
        7 => Timed,
    }
    Kind, "kind" { 0 => String, 1 => Hash, 2 => List, 3 => Set, 4 => SortedSet, 5 => Stream, 6 => PagedString }
}

impl Head {
    /// Makes an action that runs all these commands in one step. `keys` is the number of keys in its transaction, or
    /// the result of [`sharers`].
    ///
    /// If `keys` is above 1, the action is refused as [`Status::TooLarge`] when its replies, its work or its value's
    /// growth exceed its share. It is also refused if a limit would refuse only some of its writes. A single write
    /// whose reply is too large answers an error, and changes nothing.
    #[must_use]
    pub fn run_all(self, calls: &[Call], keys: usize) -> Action {
        self.with_calls(&Order::All(keys.try_into().unwrap_or(u16::MAX)), calls.iter())
    }

    /// Makes an action that runs one command. A second reply has the microseconds for which it has run, unless the
    /// replies come from a receipt. It needs level 12.
    #[must_use]
    pub fn run_timed(self, call: &Call) -> Action {
        self.with_calls(&Order::Timed, std::iter::once(call))
    }

    /// Makes an action of one conditional command. It is refused as [`Status::Unmet`] if the command fails, or if
    /// `reply` is given and the command answers anything else.
    #[must_use]
    pub fn insist(self, call: &Call, reply: Option<Bytes>) -> Action {
        self.with_calls(&Order::Insist(reply), std::iter::once(call))
    }

    /// Makes an action that reads the key as a [`Seen`].
    #[must_use]
    pub fn look(self) -> Action {
        Action::Redis { batch: self.begin(&Order::Look, 0).into_bytes(), writes: false, grows: false }
    }

    /// Makes an action that only checks that the key is unchanged, by comparing it with `guard`.
    #[must_use]
    pub fn check(self) -> Action {
        Action::Redis { batch: self.begin(&Order::Store(None), 0).into_bytes(), writes: false, grows: false }
    }

    fn with_calls<'a>(self, order: &Order, calls: impl Iterator<Item = &'a Call> + Clone) -> Action {
        let mut out = self.begin(order, calls.clone().map(call_bytes).sum());
        let (mut writes, mut grows) = (false, false);
        for call in calls {
            match call.loan {
                Some(loan) => Field::<Words>::write(&[&[loan.word()], &call.args[..]].concat(), &mut out),
                None => Field::<Words>::write(&call.args, &mut out),
            }
            if call.access() != Access::Read {
                (writes, grows) = (true, grows || needs_room(call));
            }
        }
        Action::Redis { batch: out.into_bytes(), writes, grows }
    }

    fn begin(self, order: &Order, more_bytes: usize) -> Writer {
        let mut out = Writer::with_capacity(HEAD_BYTES + more_bytes);
        self.write(&mut out);
        order.write(&mut out);
        out
    }
}

impl Seen {
    /// Reads the reply to [`Head::look`].
    #[must_use]
    pub fn decode(reply: Bytes) -> Option<Self> {
        Self::read(&mut Reader::new(reply), "key").ok()
    }
}

impl Held {
    /// The key's present version and expiry, for detecting a later change. For an absent key the version is raised to a
    /// recent time. Removing the tombstones of other keys will soon raise the version that is assumed for absent keys,
    /// and that must not look like a change.
    #[must_use]
    pub fn mark(&self, now: WallMs) -> Mark {
        match &self.stored {
            Some(stored) => Mark::Value { version: self.version, expiry_ms: stored.expiry_ms },
            None => Mark::Absent(
                self.version.max(Stamp::at(WallMs(now.0.saturating_sub(REDIS_WATCH_SLACK_MS))).0),
            ),
        }
    }

    pub(super) fn is_unchanged_since(&self, mark: Mark, planted: Planted) -> bool {
        match (mark, &self.stored) {
            (Mark::Value { version, expiry_ms }, Some(stored)) => {
                (version, expiry_ms) == (self.version, stored.expiry_ms)
            }
            (Mark::Absent(version), None) => self.version <= version || planted.is(Mutant::WatchOnlyValues),
            (Mark::Value { .. }, None) | (Mark::Absent(_), Some(_)) => false,
        }
    }
}

/// The divisor for one key's share of a transaction's work and replies. The key has `own` of the transaction's `calls`
/// commands.
///
/// One half of the total is divided equally among the `keys`, and the other half by their numbers of commands.
#[must_use]
pub fn sharers(own: usize, calls: usize, keys: usize) -> usize {
    if calls == 0 || keys <= 1 { keys } else { (2 * keys * calls).div_ceil(calls + own * keys) }
}

/// Appends the keyspace events of a [commit](Head::commit) to its action. The key's leader publishes them after the
/// commit.
#[must_use]
pub fn with_events(mut action: Action, events: &[Event]) -> Action {
    if let (Action::Redis { batch, .. }, [_, ..]) = (&mut action, events) {
        let mut out = Writer::with_capacity(batch.len() + size_of_val(events));
        out.raw(batch);
        events.iter().for_each(|event| event.write(&mut out));
        *batch = out.into_bytes();
    }
    action
}

/// Reads the events that follow an order in an action, and adds them to the journal.
fn note_events(mut reader: Reader, paging: Option<Paging<'_>>) {
    if let Some((key, journal)) = paging.and_then(|it| Some((it.key, it.page_cache.journal()?))) {
        std::iter::from_fn(|| Event::read(&mut reader, "event").ok())
            .for_each(|event| journal.note(key, event));
    }
}

/// The bytes that a command takes in an action.
fn call_bytes(call: &Call) -> usize {
    4 + call.args.iter().map(|word| 4 + word.len()).sum::<usize>()
}

/// Whether a command is refused when the disk, the memory or the keyspace is full. A move between lists is not: many
/// workers take their jobs that way, and could otherwise never drain a full queue.
pub(super) fn needs_room(call: &Call) -> bool {
    call.access() != Access::Read
        && !call.spec.flags.has(Flags::SHRINKS)
        && !call.spec.flags.has(Flags::MOVES)
}

/// Runs an action on its key. Changes to the pages of a large collection are left in the page cache. If [a page was not
/// in memory](PageCache::is_late), the result must be discarded.
///
/// # Errors
/// [`Status::Unmet`] if the guard does not hold or the action is malformed, and [`Status::Full`] if it would add data
/// to a full keyspace. The methods of [`Head`] name the refusals of each kind of action.
pub fn run(
    batch: &Bytes,
    held: Held,
    setting: Setting,
    paging: Option<Paging<'_>>,
) -> Result<(Replies, Change), Status> {
    let mut reader = Reader::new(batch.clone());
    let (head, order) = <(Head, Order) as Field>::read(&mut reader, "batch").map_err(|_| Status::Unmet)?;
    let planted = setting.planted;
    if head.guard.is_some_and(|mark| !held.is_unchanged_since(mark, planted))
        && !planted.is(Mutant::IgnoreGuard)
    {
        return Err(Status::Unmet);
    }
    match order {
        Order::All(_) | Order::Timed | Order::Insist(_) => {
            let clock = paging.filter(|_| matches!(order, Order::Timed)).and_then(|it| it.page_cache.clock());
            let lap = clock.map(|clock| (clock, clock()));
            let mark = paging.map(|it| (it.page_cache, it.page_cache.mark()));
            let mut ran = run_calls(reader, (head, &order), held.stored, setting, paging);
            if let (Ok(Ran { replies, .. }), Some((clock, began))) = (&mut ran, lap) {
                let mut all = replies.all.to_vec();
                replies::encode(&Reply::count(clock().micros_since(began) as usize), &mut all, usize::MAX);
                replies.all = all.into();
            }
            // Pages may change only together with the key's value, so their changes are undone unless that is written.
            let is_written = ran.as_ref().is_ok_and(|ran| ran.change.is_some() || ran.has_settled);
            mark.filter(|_| !(setting.writes && is_written))
                .into_iter()
                .for_each(|(page_cache, mark)| page_cache.undo(mark));
            ran.map(|ran| (ran.replies, ran.change))
        }
        Order::Look => {
            let shown = |stored: Stored| Stored { kind: stored.kind.shown(), bytes: Bytes::new(), ..stored };
            let mut out = Writer::default();
            Seen { mark: held.mark(setting.now), stored: held.stored.map(shown) }.write(&mut out);
            Ok((Replies { all: out.into_bytes(), kept: Bytes::new() }, None))
        }
        Order::Store(Some(Some(Stored { kind, ref bytes, .. })))
            if collection_id(kind, bytes).is_some()
                && held.stored.as_ref().is_none_or(|held| (held.kind, &held.bytes) != (kind, bytes)) =>
        {
            // `Store` carries no pages, so of a collection that is stored in pages it may change only the expiry.
            Err(Status::Unmet)
        }
        Order::Store(Some(Some(ref stored)))
            if setting.is_full
                && held.stored.as_ref().is_none_or(|held| held.bytes.len() < stored.bytes.len()) =>
        {
            Err(Status::Full)
        }
        Order::Store(change) => Ok((Replies::default(), change)),
        Order::Fetch { pages, .. } => Ok((copies::fetch(held, pages, setting, paging)?, None)),
        Order::Commit { .. } if head.guard.is_none() => Err(Status::Unmet),
        Order::Commit { .. } if setting.is_full => Err(Status::Full),
        Order::Commit { change, pages, .. } => {
            if let Some((Some(Stored { kind: Kind::PagedString, bytes, .. }), paging)) =
                change.as_ref().zip(paging)
            {
                paging.page_cache.make_room_for_string(Kind::PagedString.length_of(bytes));
            }
            // Pages may change only together with the key's value.
            copies::store_pages(if setting.writes && change.is_some() { pages } else { Vec::new() }, paging)?;
            note_events(reader, paging.filter(|_| setting.writes && change.is_some()));
            Ok((Replies::default(), change))
        }
    }
}

/// The result of an action's commands.
struct Ran {
    replies: Replies,
    change: Change,
    /// A loan may have been settled or cancelled, which is a write even if the key's value is unchanged.
    has_settled: bool,
}

fn run_calls(
    mut reader: Reader,
    (head, order): (Head, &Order),
    mut stored: Option<Stored>,
    setting: Setting,
    paging: Option<Paging<'_>>,
) -> Result<Ran, Status> {
    let keys = if let Order::All(keys) = *order { usize::from(keys) } else { 1 };
    // The limit may have been lowered since the value was stored.
    let held_bytes = stored.as_ref().map_or(0, |stored| stored.kind.length_of(&stored.bytes));
    let mut collector = Collector::new(keys, setting.value_bytes_max.max(held_bytes));
    let now = head.time.unwrap_or(setting.now);
    let (mut view, mut key) =
        (View::new(now.0, head.seed, setting.value_bytes_max).full_if(setting.is_full), None);
    let reprieve = Reprieve::grant(&mut stored, now);
    let bytes_max = held_bytes + reader.left() + REDIS_TRIAL_BYTES_MAX / keys.max(1);
    view.work().share_among(keys);
    // An action that names its time is part of a transaction. If a limit refuses one of its commands in the dry run,
    // the whole action must fail: the commit runs without limits, and would apply that command.
    let mut is_alone = keys == 1 && head.time.is_none();
    if head.time.is_some() {
        view.conversion = Conversion::Deferred;
    }
    let mut has_settled = false;
    while reader.left() > 0 {
        let words = Field::<Words>::read(&mut reader, "words").map_err(|_| Status::Unmet)?;
        let call = Call::decode(words).ok_or(Status::Unmet)?;
        if key.is_none() {
            key = call.keys().next().cloned();
            view.load(key.clone().ok_or(Status::Unmet)?, stored.take());
            // The empty key is stored under another name, and so has no pages.
            view = view
                .with_page_cache(paging.filter(|it| Some(it.key) == key.as_ref()).map(|it| it.page_cache));
        }
        // Refuse a command that names any key but the action's own. The sender could otherwise reach other keys and
        // their pages.
        if call.keys().any(|named| Some(named) != key.as_ref()) {
            return Err(Status::Unmet);
        }
        let reply = call.run(&mut view);
        has_settled |= (call.spec.flags.has(Flags::SETTLES) || call.spec.flags.has(Flags::DELETES))
            && !matches!(reply, Reply::Error(_));
        if view.over_limit() == Some(&KEYSPACE_FULL) {
            return Err(Status::Full);
        }
        if let Order::Insist(wanted) = order
            && wanted.clone().map_or(matches!(reply, Reply::Error(_)), |wanted| reply != Reply::Bulk(wanted))
        {
            return Err(Status::Unmet);
        }
        let fits = collector.add(&reply, || view.hold_reply(&reply, setting.writes));
        is_alone &= reader.left() == 0;
        let is_over_share = keys > 1 && (!fits || reply == TOO_MUCH_WORK || view.changed_bytes() > bytes_max);
        // In a transaction, the actions for other keys may write even if this one only reads.
        let may_write = setting.writes || keys > 1;
        let is_cut = may_write && (!fits || view.over_limit().is_some());
        if !fits && matches!(order, Order::Insist(_)) {
            return Err(Status::Unmet);
        }
        if !fits && is_alone {
            return Ok(Ran { replies: collector.finish(), change: None, has_settled: false });
        }
        if is_over_share || (is_cut && !is_alone && !setting.planted.is(Mutant::CutMulti)) {
            return Err(Status::TooLarge);
        }
    }
    // A transaction's commit has no limit on memory. It could do work that the trial has left out, and so exceed a
    // limit that the trial has kept.
    if head.time.is_some() && view.page_cache().is_some_and(PageCache::has_lacked_memory) {
        return Err(Status::TooLarge);
    }
    key.iter().for_each(|key| view.convert_if_due(key));
    let change = view.take_changes().find(|(changed, _)| Some(changed) == key.as_ref());
    Ok(Ran {
        replies: collector.finish(),
        change: change.map(|(_, stored)| reprieve.revoke(stored)),
        has_settled,
    })
}

/// Keeps a value visible to commands although its expiry has passed by the time that they use.
///
/// Commands use an upper bound on the cluster's time. Only the key's register may expire a value, and it goes by the
/// lower bound.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reprieve(Option<(u64, u64)>);

impl Reprieve {
    /// Moves the value's expiry to just after `now`, unless it is later already.
    pub fn grant(stored: &mut Option<Stored>, now: WallMs) -> Self {
        let due = stored.as_mut().and_then(|stored| stored.expiry_ms.as_mut()).filter(|at| **at <= now.0);
        Self(due.map(|at| (std::mem::replace(at, now.0.saturating_add(1)), *at)))
    }

    /// Gives a changed value its true expiry back, unless a command has set another. Otherwise a busy key would never
    /// expire.
    #[must_use]
    pub fn revoke(self, mut stored: Option<Stored>) -> Option<Stored> {
        if let (Some((true_ms, moved_ms)), Some(stored)) = (self.0, &mut stored)
            && stored.expiry_ms == Some(moved_ms)
        {
            stored.expiry_ms = Some(true_ms);
        }
        stored
    }
}
