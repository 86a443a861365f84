//! The writes that clients make during the backups, and what a backup must therefore contain.
//!
//! - *Tellers* transfer money. Each transaction also raises its teller's count, and adds to its list. The total must be
//!   0, the lists must match the counts, and every acknowledged transfer must be counted.
//! - The *relay* writes the next number into the next of several keys, once the last is acknowledged. The numbers must
//!   be consecutive: no effect without its cause.
//! - The *shopper* writes new eventual keys, and deletes old ones. Every acknowledged write and delete must show.

use crate::insist;
use crate::trouble::stage::{FAR, KEYSPACE, Stage, transact};
use crate::workload::put;
use bytes::Bytes;
use gtstore_backup::Entry;
use gtstore_protocol::client::{Answer, Call, Item, Outcome};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{
    Action, Command, Condition, Effect, KeyResult, Op, Status, Transaction,
};
use gtstore_values::call::Call as RedisCall;
use gtstore_values::commands::{Kind, Stored};
use gtstore_values::pages::{Page, PageCache, Pages};
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{self, Head, Held, Paging, Setting, decode_replies};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub(super) const CARTS: &str = "carts";
const TELLERS: usize = 3;
const ACCOUNTS: u64 = 12;
const BATONS: u64 = 6;
/// The writer of eventual keys deletes its oldest key once it has this many.
const CARTS_KEPT: usize = 4;
/// The longest pause between two calls of a client that transfers money, in milliseconds.
const PAUSE_MS_MAX: u64 = 60;
/// Each list of transfers is trimmed to this many elements, so that its B-tree pages are created and deleted.
const LISTED_MAX: i64 = 12;

/// The entries of a backup, by the names of their keyspaces.
pub(super) type State = BTreeMap<String, Vec<Entry>>;

#[derive(Default)]
pub(super) struct Books {
    /// For each of the simulated writers: its call in flight, and when its next may begin.
    writers: [(Option<usize>, u64); TELLERS + 2],
    /// The time in milliseconds from which the writers begin no more calls.
    rest_at_ms: u64,
    told: Acknowledged,
    transfers_begun: [i64; TELLERS],
    /// The eventual keys that were written and whose delete has not begun, oldest first.
    carts: VecDeque<(u64, Context)>,
    carts_begun: u64,
    deleting: Option<u64>,
}

/// The writes that have been acknowledged to the clients.
#[derive(Clone, Default)]
pub(super) struct Acknowledged {
    transfers: [i64; TELLERS],
    baton: u64,
    carts: BTreeSet<u64>,
    deleted: BTreeSet<u64>,
}

impl Books {
    pub(super) fn acknowledged(&self) -> Acknowledged {
        self.told.clone()
    }

    /// Has the first client make a money transfer, and returns as soon as it is answered.
    pub(super) fn transfer_now(&mut self, stage: &mut Stage) {
        let call = self.next_call(0, stage);
        self.take(0, &stage.ask(0, call));
    }

    /// Lets the writers begin calls for this long.
    pub(super) fn work_for(&mut self, ms: u64, stage: &Stage) {
        self.rest_at_ms = stage.now_ms() + ms;
    }

    pub(super) fn is_resting(&self, stage: &Stage) -> bool {
        stage.now_ms() >= self.rest_at_ms
    }

    /// Takes the outcomes that have come, and begins the calls that are due.
    pub(super) fn go_on(&mut self, stage: &mut Stage) {
        for writer in 0..self.writers.len() {
            match self.writers[writer] {
                (Some(call), _) => {
                    let Some(outcome) = stage.outcome_of(call) else { continue };
                    self.take(writer, outcome);
                    let pause_ms = if writer < TELLERS { stage.rng.below(PAUSE_MS_MAX) } else { 0 };
                    self.writers[writer] = (None, stage.now_ms() + pause_ms + 3);
                }
                (None, at_ms) if at_ms <= stage.now_ms() && !self.is_resting(stage) => {
                    let (call, client) = (self.next_call(writer, stage), stage.rng.index(3));
                    self.writers[writer].0 = Some(stage.call(client, call));
                }
                (None, _) => {}
            }
        }
    }

    /// Checks a backup against the writes that were acknowledged `before` it began.
    pub(super) fn check(&self, state: &State, before: &Acknowledged) -> Result<(), String> {
        let balance = |at| number(state, keyspace_of(at), &format!("account{at}"));
        let total: i64 = (0..ACCOUNTS).map(balance).sum();
        insist(total == 0, || format!("the bank's total is off by {total}"))?;
        for teller in 0..TELLERS {
            let count = number(state, KEYSPACE, &format!("count{teller}"));
            let range = before.transfers[teller]..=self.transfers_begun[teller];
            insist(range.contains(&count), || {
                format!("a backup has {count} transfers, and must have {range:?}")
            })?;
            check_length(&saved_list(state, &format!("list{teller}")), count)?;
        }
        let mut batons: Vec<i64> =
            (0..BATONS).map(|at| number(state, keyspace_of(at), &format!("baton{at}"))).collect();
        batons.sort_unstable();
        let is_relay = batons.windows(2).all(|pair| pair[1] == pair[0] + 1 || pair[1] == 0);
        insist(is_relay && batons.last() >= Some(&before.baton.cast_signed()), || {
            format!("a backup has the batons {batons:?}, after {} was acknowledged", before.baton)
        })?;
        let has = |cart: &u64| find(state, CARTS, format!("cart{cart}").as_bytes()).is_some();
        let mut kept = self.carts.iter().map(|cart| &cart.0).filter(|cart| before.carts.contains(cart));
        kept.find(|cart| !has(cart)).map_or(Ok(()), |cart| Err(format!("a backup lacks cart{cart}")))?;
        let revived = before.deleted.iter().find(|cart| has(cart));
        revived.map_or(Ok(()), |cart| Err(format!("a backup has cart{cart}, which was deleted")))
    }

    fn next_call(&mut self, writer: usize, stage: &mut Stage) -> Call {
        if writer < TELLERS {
            self.transfers_begun[writer] += 1;
            return transfer(writer, stage);
        }
        if writer == TELLERS {
            // The put is conditional on the key's previous number, so that a delayed attempt cannot overwrite a later
            // one.
            let (next, name) = (self.told.baton + 1, |number: u64| Bytes::from(number.to_string()));
            let before = next.checked_sub(BATONS).filter(|&before| before > 0);
            let condition = before.map_or(Condition::Absent, |before| Condition::Value(name(before)));
            let item = Item::new(keyspace_of(next % BATONS), format!("baton{}", next % BATONS));
            return Command::new(condition, Action::Put(name(next))).call(item);
        }
        // The writes are strict, because a backup need not have a write that only fallbacks hold.
        let item = |cart: u64| Item { strict: true, ..Item::new(CARTS, format!("cart{cart}")) };
        let oldest = (self.carts.len() > CARTS_KEPT).then(|| self.carts.pop_front()).flatten();
        self.deleting = oldest.as_ref().map(|oldest| oldest.0);
        if let Some((cart, context)) = oldest {
            return Call::Delete { item: item(cart), context: Some(context) };
        }
        self.carts_begun += 1;
        put(Item { ttl_ms: stage.rng.once_in(3).then_some(3_600_000), ..item(self.carts_begun) }, "socks")
    }

    fn take(&mut self, writer: usize, outcome: &Outcome) {
        match (outcome, self.deleting) {
            (Err(_), _) => {}
            (Ok(answer), _) if writer < TELLERS => {
                self.told.transfers[writer] +=
                    i64::from(answer.transaction().is_ok_and(|it| it.results().is_ok()));
            }
            // This is the writer of consecutive numbers. If its put's condition is unmet, an earlier attempt of the
            // same put was applied, so that counts as success too.
            (Ok(answer), _) if writer == TELLERS => {
                let is_passed = |effect: Effect| matches!(effect.status, Status::Applied | Status::Unmet);
                self.told.baton += u64::from(answer.effect().is_some_and(is_passed));
            }
            (Ok(_), Some(cart)) => drop(self.told.deleted.insert(cart)),
            (Ok(Answer::Stored { context, .. }), None) => {
                self.told.carts.insert(self.carts_begun);
                self.carts.push_back((self.carts_begun, context.clone()));
            }
            (Ok(_), None) => {}
        }
    }
}

/// The keyspace of the account or the sequence key with this number. Transfers within the first keyspace may commit in
/// one Paxos proposal, and the others take locks.
fn keyspace_of(key: u64) -> &'static str {
    if key % 3 == 2 { FAR } else { KEYSPACE }
}

fn transfer(teller: usize, stage: &mut Stage) -> Call {
    let (source, amount) = (stage.rng.below(ACCOUNTS), stage.rng.range(1, 100).cast_signed());
    let target = (source + 1 + stage.rng.below(ACCOUNTS - 1)) % ACCOUNTS;
    let book = |at: u64, by| Op::increment(format!("account{at}"), by).in_keyspace(keyspace_of(at));
    let (list, kept) = (format!("list{teller}"), format!("-{LISTED_MAX}"));
    let push = redis(&[&["RPUSH", &list, "transfer"], &["LTRIM", &list, &kept, "-1"]]);
    let counted =
        Transaction::new().then(Op::increment(format!("count{teller}"), 1)).then(Op::new(&list, push));
    transact(counted.then(book(source, -amount)).then(book(target, amount)))
}

fn redis(commands: &[&[&str]]) -> Action {
    let parse =
        |words: &&[&str]| RedisCall::parse(words.iter().map(|&word| word.to_owned().into()).collect()).ok();
    Head::default().run_all(&commands.iter().filter_map(parse).collect::<Vec<_>>(), 1)
}

fn whole_list(key: &[u8]) -> Action {
    redis(&[&["LRANGE", &String::from_utf8_lossy(key), "0", "-1"]])
}

pub(super) fn read_list(item: Item) -> Call {
    Command::new(Condition::Always, whole_list(&item.key)).call(item)
}

/// Checks the outcome of [`read_list`] against the backup that was restored.
pub(super) fn check_list(outcome: Outcome, key: &[u8], state: &State) -> Result<(), String> {
    let Ok(Answer::Found { values, .. }) = &outcome else {
        return Err(format!("a list is not restored: {outcome:?}"));
    };
    let KeyResult::Redis(replies) = KeyResult::of_values(values) else {
        return Err("a list is no list".to_owned());
    };
    let (found, saved) =
        (decode_replies(replies.encoded()).next(), saved_list(state, &String::from_utf8_lossy(key)));
    insist(found == saved, || format!("the list {saved:?} is restored as {found:?}"))
}

fn check_length(list: &Option<Reply>, count: i64) -> Result<(), String> {
    let is_right =
        matches!(list, Some(Reply::Array(elements)) if elements.len() as i64 == count.min(LISTED_MAX));
    insist(is_right, || format!("a backup has {count} transfers, and their list is {list:?}"))
}

/// Gives access to the B-tree pages of the Redis collections in a backup.
struct Saved<'a>(&'a State);

impl Pages for Saved<'_> {
    fn get(&self, key: &[u8]) -> Page {
        let page = find(self.0, KEYSPACE, key).and_then(|entry| entry.values.first());
        page.map_or(Page::Missing, |page| Page::Here(page.bytes.clone()))
    }

    fn new_id(&self) -> u64 {
        0
    }

    fn page_bytes(&self) -> usize {
        usize::MAX
    }
}

/// What LRANGE finds in a backup.
fn saved_list(state: &State, key: &str) -> Option<Reply> {
    let value = find(state, KEYSPACE, key.as_bytes()).and_then(|entry| entry.values.first());
    let stored = value
        .and_then(|it| Some(Stored { kind: Kind::of(it.kind)?, bytes: it.bytes.clone(), expiry_ms: None }));
    let Action::Redis { batch, .. } = whole_list(key.as_bytes()) else { return None };
    let (pages, key) = (Saved(state), Bytes::from(key.to_owned()));
    let setting = Setting {
        now: WallMs(0),
        value_bytes_max: 1 << 20,
        is_full: false,
        writes: false,
        planted: Planted::NONE,
    };
    let page_cache = PageCache::new(&pages);
    let (replies, _) = single_key::run(
        &batch,
        Held { stored, version: 0 },
        setting,
        Some(Paging { key: &key, page_cache: &page_cache }),
    )
    .ok()?;
    decode_replies(replies.all).next()
}

fn find<'a>(state: &'a State, keyspace: &str, key: &[u8]) -> Option<&'a Entry> {
    state.get(keyspace)?.iter().find(|entry| entry.key == key)
}

/// The number that a key holds in a backup. A missing key counts as 0.
fn number(state: &State, keyspace: &str, key: &str) -> i64 {
    let value = find(state, keyspace, key.as_bytes()).and_then(|entry| entry.values.first());
    value.and_then(|value| std::str::from_utf8(&value.bytes).ok()?.parse().ok()).unwrap_or(0)
}
