//! The task for commands on all keys of a database. It takes them page by page. In a database that is kept together
//! only SCAN does so: the others are one step at the leader, as a [`Rerun`] or a [`Flush`].
//!
//! ```text
//! a page --> read the keys that it is not sure of, or delete all --> the next page, or the reply
//!    '-----> a flush of many keys: have the keyspace replaced --declined--> the first page again
//! ```
//! A key that exists during the whole task is met once. Keys that come or go meanwhile may or may not be. A flush whose
//! deletes have failed says so only after their deadline, since a late delete would drop what its client writes next.
//!
//! A page comes from the leader if the database has only one. Otherwise the node gathers it from the owners, and so it
//! does once the leader has declined. Flushes and scripts ask the owners for their pages, because they write by what
//! they find, and the leader may answer from a lease.
//!
//! DBSIZE first has the leaders [count](super::counting) their keys, and lists only the sectors that they leave over.
//!
//! A flush cancels the database's [loans](gtstore_values::loans) before it deletes the keys, so that no element comes
//! back meanwhile. It does so again afterwards, for the pops that have run in between.

use super::ask::{Answer, Ask, What, client_name};
use super::counting::Counting;
use super::errors::{FLUSH_UNKNOWN, UNEXPECTED, partly_done, refusal};
use super::flush::Flush;
use super::io::{Database, id_of};
use super::rerun::{Rerun, lists_in_steps};
use super::scripts::need_to_flush;
use super::task::{Answers, Next, Task, TaskContext};
use super::work::Work;
use crate::limits::{REDIS_LATE_DELETE_MS, SCAN_PAGES_MAX};
use bytes::Bytes;
use gtstore_access::Caller;
use gtstore_protocol::limits::{
    REDIS_BATCH_STEPS, REDIS_DATABASES_DEFAULT, REDIS_REPLY_BYTES_MAX, SCAN_KEYS_MAX,
};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Key, SectorId};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{DataResult, Rejection};
use gtstore_protocol::wire::local::{Flushed, KeyPage, ListedKey};
use gtstore_protocol::wire::peer::{Address, KeyFilter, Position};
use gtstore_values::call::Call;
use gtstore_values::commands::scan::Scan;
use gtstore_values::commands::{Kind, Lack, filter_of, glob, reply_too_large};
use gtstore_values::loans::{Verdict, parse_key};
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::runs::{LeaderPage, PageWanted, address};
use gtstore_values::single_key::Head;
use gtstore_values::table::Database as Whole;
use std::sync::Arc;

/// RANDOMKEY chooses among this many keys that follow a random position.
const CANDIDATES: u16 = 16;

#[derive(Debug)]
pub(super) struct Listing {
    database: Database,
    goal: Goal,
    stage: Stage,
    /// For DBSIZE: the sectors that are not counted yet, unless all keys are listed.
    counting: Option<Counting>,
    /// Whether the next page may be asked of the leader.
    asks_leader: bool,
    /// Whether a script will get the result.
    is_for_script: bool,
    /// Where the next page begins; `None` after the last page.
    next: Option<Position>,
    /// How many more pages a SCAN may take.
    pages_left: usize,
    /// How many keys the pages have had so far. A database that is flushed at once counts as one.
    listed: usize,
    /// How many keys have been found to exist and match.
    found: usize,
    /// The matching keys, unless the command only counts them.
    names: Vec<Reply>,
    /// The bytes that `names` take in a reply.
    bytes: usize,
    /// For a flush: how many keys were listed in earlier databases. `None` once the manager has declined to replace
    /// this one.
    listed_before: Option<usize>,
    pass: Pass,
    /// Who has sent FLUSHALL, in a secure cluster.
    caller: Option<Arc<Caller>>,
}

/// What the pages list. Only a flush lists anything but keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Pass {
    EarlierLoans,
    Keys,
    LaterLoans,
}

#[derive(Debug)]
enum Goal {
    Scan(Scan),
    Keys(Bytes),
    Size,
    /// RANDOMKEY. `has_wrapped` is set once the search has reached the end, and begun again at the first position.
    Random {
        has_wrapped: bool,
    },
    /// FLUSHDB, or FLUSHALL if `is_all`: the higher numbered databases then follow.
    Flush {
        is_all: bool,
    },
}

impl Goal {
    /// The words of a read that can be one step.
    fn words(&self) -> Option<Vec<Bytes>> {
        match self {
            Self::Keys(pattern) => Some(vec!["keys".into(), pattern.clone()]),
            Self::Size => Some(vec!["dbsize".into()]),
            Self::Random { .. } => Some(vec!["randomkey".into()]),
            Self::Scan(_) | Self::Flush { .. } => None,
        }
    }

    fn pattern(&self) -> Option<&Bytes> {
        match self {
            Self::Scan(scan) => scan.pattern.as_ref(),
            Self::Keys(pattern) => Some(pattern),
            Self::Size | Self::Random { .. } | Self::Flush { .. } => None,
        }
    }
}

#[derive(Debug)]
enum Stage {
    New,
    Counting,
    /// The page that begins here is asked for.
    Paging(Position),
    /// Matching a page takes several turns. `rest` is still to be matched, and `unsure` has the matching keys that must
    /// be read.
    Matching {
        rest: std::vec::IntoIter<ListedKey>,
        unsure: Vec<Key>,
    },
    Checking(Vec<Key>),
    Deleting,
    /// A delete has failed for this reason. The error reply waits until no delayed delete can be applied any more.
    Failing(Rejection),
    Replacing,
    /// The database is kept together, and this task flushes it.
    Flushing(Box<Flush>),
}

impl Task for Listing {
    fn step(&mut self, answers: Answers, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        if let (Stage::Deleting, Err(reason)) = (&self.stage, &answers)
            && !cx.local.node.is_planted(Mutant::FailFlushEarly)
        {
            self.stage = Stage::Failing(*reason);
            return Ok(Next::Pause(REDIS_LATE_DELETE_MS));
        }
        let has_deleted = matches!(self.goal, Goal::Flush { .. }) && self.listed > 0;
        let mut answers = answers.map_err(if has_deleted { partly_done } else { refusal })?;
        match std::mem::replace(&mut self.stage, Stage::New) {
            Stage::New => return self.begin(cx),
            Stage::Counting => {
                let (keys, unsure) = self.counting.as_mut().ok_or(UNEXPECTED)?.take(answers)?;
                self.found = self.found.saturating_add(keys);
                return self.filter_page(
                    Vec::new().into_iter(),
                    unsure.into_iter().map(client_name).collect(),
                    cx,
                );
            }
            Stage::Paging(from) => {
                return match answers.pop().ok_or(UNEXPECTED)? {
                    Answer::Page(page) => {
                        self.asks_leader = false;
                        self.take_page(page, cx)
                    }
                    answer => self.take_leader_page(from, answer, cx),
                };
            }
            Stage::Matching { rest, unsure } => return self.filter_page(rest, unsure, cx),
            Stage::Checking(keys) => {
                for (key, answer) in keys.into_iter().zip(answers) {
                    kind_in(answer, cx.local.is_eventual(&self.database))?
                        .map_or(Ok(()), |kind| self.add(key, kind, cx))?;
                }
            }
            Stage::Deleting => {}
            Stage::Flushing(task) => return Ok(self.flush(task, answers, cx)),
            Stage::Failing(reason) => return Err(partly_done(reason)),
            Stage::Replacing => match answers.pop() {
                Some(Answer::Flushed(Flushed::Replaced)) => (self.next, self.pass) = (None, Pass::LaterLoans),
                Some(Answer::Flushed(Flushed::Declined)) => {
                    (self.next, self.listed_before) = (Some(Position::default()), None);
                }
                _ => return Err(FLUSH_UNKNOWN),
            },
        }
        Ok(self.go_on(cx))
    }
}

impl Listing {
    /// Reads the words of a command on a whole database.
    pub(super) fn new(database: Database, command: Whole, words: &[Bytes]) -> Result<Self, Reply> {
        let is_mode =
            |word: &Bytes| word.eq_ignore_ascii_case(b"sync") || word.eq_ignore_ascii_case(b"async");
        let (database, goal) = match (command, words.get(1..).unwrap_or_default()) {
            (Whole::Scan, words) => (database, Goal::Scan(Scan::parse(words, true)?)),
            (Whole::Keys, [pattern]) => (database, Goal::Keys(glob::checked(pattern)?.clone())),
            (Whole::Size, _) => (database, Goal::Size),
            (Whole::RandomKey, _) => (database, Goal::Random { has_wrapped: false }),
            (Whole::Flush, words @ ([] | [_])) if words.iter().all(is_mode) => {
                (database, Goal::Flush { is_all: false })
            }
            // Start with database 0. Listing it shows that this node's cluster table is current, and so includes all
            // other databases.
            (Whole::FlushAll, words @ ([] | [_])) if words.iter().all(is_mode) => {
                (Database::Numbered(0), Goal::Flush { is_all: true })
            }
            (Whole::Keys | Whole::Flush | Whole::FlushAll | Whole::Wait, _) => return Err(Reply::SYNTAX),
        };
        Ok(Self::towards(database, goal))
    }

    /// Has FLUSHALL check this caller's rights. Those for the databases above 15 depend on which of them exist.
    pub(super) fn by(self, caller: Option<Arc<Caller>>) -> Self {
        Self { caller, ..self }
    }

    /// Creates the task that lists keys for a script. `lack` describes the listing that the script has asked for.
    pub(super) fn for_script(database: Database, lack: Lack) -> Self {
        let goal = match lack {
            Lack::Size => Goal::Size,
            Lack::Scan(scan) => Goal::Scan(scan),
        };
        Self {
            pages_left: usize::MAX,
            asks_leader: false,
            is_for_script: true,
            ..Self::towards(database, goal)
        }
    }

    fn towards(database: Database, goal: Goal) -> Self {
        Self {
            database,
            asks_leader: matches!(goal, Goal::Scan(_) | Goal::Keys(_) | Goal::Random { .. }),
            is_for_script: false,
            goal,
            stage: Stage::New,
            counting: None,
            next: None,
            pages_left: SCAN_PAGES_MAX,
            listed: 0,
            found: 0,
            names: Vec::new(),
            bytes: 0,
            listed_before: Some(0),
            pass: Pass::Keys,
            caller: None,
        }
    }

    fn begin(&mut self, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        if let Some(words) = self.goal.words().filter(|_| !self.is_for_script) {
            if cx.settings(&self.database).is_none() {
                return Ok(Next::Ask(vec![Ask::first_use(&self.database)]));
            }
            if lists_in_steps(&self.database, cx) {
                let work = Work::of(self.database.clone(), Call::parse(words)?);
                return Ok(Next::Become(Box::new(Rerun::new(self.database.clone(), work))));
            }
        }
        let sectors = cx.local.table.map_or(1, |table| table.sectors.len().max(1) as u64);
        let from = match &self.goal {
            Goal::Size if let Some(counting) = Counting::begin(&self.database, self.is_for_script, cx) => {
                (self.counting, self.next) = (Some(counting), Some(Position::default()));
                return Ok(self.go_on(cx));
            }
            Goal::Scan(scan) => Position::of_cursor(scan.cursor),
            Goal::Random { .. } => {
                Position { sector: SectorId(((cx.seed >> 32) % sectors) as u16), tag: cx.seed as u32 }
            }
            Goal::Flush { .. } if cx.local.is_eventual(&self.database) => {
                return Err(Reply::error(format!(
                    "ERR keyspace '{0}' is eventual, and cannot be flushed; use `gtstore del --all -k {0}`",
                    self.database.keyspace()
                )));
            }
            Goal::Flush { .. } => {
                self.check_rights(cx)?;
                // The deletes would be refused too, but the reply could then not say that nothing was changed.
                if cx
                    .local
                    .keyspace_of(&self.database)
                    .zip(cx.local.table)
                    .is_some_and(|(id, it)| it.is_copy(id))
                {
                    return Err(refusal(Rejection::ReadOnly));
                }
                return Ok(self.begin_pass(Pass::EarlierLoans, cx));
            }
            Goal::Keys(_) | Goal::Size => Position::default(),
        };
        Ok(self.ask_page(from, cx))
    }

    /// Begins a pass of a flush. Where there can be no loans, only the keys are listed.
    fn begin_pass(&mut self, pass: Pass, cx: &TaskContext<'_>) -> Next {
        self.pass = if may_have_loans(cx) { pass } else { Pass::Keys };
        if self.pass == Pass::Keys && lists_in_steps(&self.database, cx) {
            return self.flush(Box::new(Flush::new(self.database.clone())), Vec::new(), cx);
        }
        self.ask_page(Position::default(), cx)
    }

    fn flush(&mut self, mut task: Box<Flush>, answers: Vec<Answer>, cx: &TaskContext<'_>) -> Next {
        match task.step(Ok(answers), cx) {
            Ok(Next::Done(_)) => {
                (self.next, self.listed) = (None, self.listed + 1);
                self.go_on(cx)
            }
            Ok(next) => {
                self.stage = Stage::Flushing(task);
                next
            }
            Err(_) if self.listed > 0 => Next::Done(Fate::Unknown.error(format!(
                "ERR outcome unknown: the databases before '{}' are flushed, and that one may not be",
                self.database.keyspace()
            ))),
            Err(error) => Next::Done(error),
        }
    }

    fn ask_page(&mut self, from: Position, cx: &TaskContext<'_>) -> Next {
        let count = match &self.goal {
            Goal::Scan(scan) => u16::try_from(scan.count.saturating_sub(self.listed)).unwrap_or(u16::MAX),
            Goal::Random { .. } => CANDIDATES,
            Goal::Keys(_) | Goal::Size | Goal::Flush { .. } => SCAN_KEYS_MAX,
        };
        let filter = match self.goal.pattern() {
            _ if self.pass != Pass::Keys => KeyFilter::prefix(Bytes::from_static(Address::LOAN_PREFIX)),
            Some(pattern) => filter_of(pattern),
            None => KeyFilter::default(),
        };
        let shortcut = self
            .leader_address(from, cx)
            .map(|key| (key, PageWanted { from, count, filter: filter.clone() }));
        let what = What::Scan { from, filter, count, with_expired: matches!(self.goal, Goal::Flush { .. }) };
        let ask = Ask { database: self.database.clone(), key: Key::new(), what };
        self.stage = Stage::Paging(from);
        Next::Ask(vec![match shortcut {
            Some((key, wanted)) => ask.after_shortcut(key, wanted.request()),
            None => ask,
        }])
    }

    /// The reserved key at which the leader is asked for a page, unless the owners must be asked.
    fn leader_address(&self, from: Position, cx: &TaskContext<'_>) -> Option<Key> {
        let table = cx.local.table.filter(|table| self.asks_leader && table.level >= Level::TWELVE)?;
        let keyspace = cx.local.keyspace_of(&self.database).filter(|&id| table.has_one_leader(id))?;
        let group = cx.local.node.groups_of(keyspace)(from.sector);
        // A listing is a read, which keeps no receipt. So it can share its address with any batch.
        Some(address(group, cx.sectors(), id_of(cx.local.node), 0))
    }

    fn take_leader_page(
        &mut self,
        from: Position,
        answer: Answer,
        cx: &TaskContext<'_>,
    ) -> Result<Next, Reply> {
        let LeaderPage { sure, unsure, next } =
            answer.decoded(LeaderPage::decode).map_err(refusal)?.ok_or(UNEXPECTED)?;
        if next == Some(from) {
            self.asks_leader = false;
            return Ok(self.ask_page(from, cx));
        }
        let listed = |keys: Vec<Key>, is_sure| keys.into_iter().map(move |key| ListedKey { key, is_sure });
        self.take_page(KeyPage { keys: listed(sure, true).chain(listed(unsure, false)).collect(), next }, cx)
    }

    fn take_page(&mut self, mut page: KeyPage, cx: &TaskContext<'_>) -> Result<Next, Reply> {
        self.counting.iter().for_each(|counting| counting.drop_counted(&mut page.keys, cx));
        if self.pass != Pass::Keys {
            (self.next, self.stage) = (page.next, Stage::Deleting);
            return Ok(Next::Ask(
                page.keys.iter().filter_map(|it| cancel_loan(&self.database, &it.key)).collect(),
            ));
        }
        (self.next, self.listed) = (page.next, self.listed + page.keys.len());
        self.pages_left = self.pages_left.saturating_sub(1);
        if !matches!(self.goal, Goal::Flush { .. }) {
            return self.filter_page(page.keys.into_iter(), Vec::new(), cx);
        }
        if !page.keys.is_empty() && self.is_worth_replacing(page.keys.len(), cx) {
            self.stage = Stage::Replacing;
            return Ok(Next::Ask(vec![Ask {
                database: self.database.clone(),
                key: Key::new(),
                what: What::Flush,
            }]));
        }
        self.stage = Stage::Deleting;
        let deletes = page.keys.iter().map(|it| Ask::overwrite(&self.database, &it.key, Content::Tombstone));
        Ok(Next::Ask(deletes.collect()))
    }

    /// Whether replacing the keyspace is faster than deleting its keys one by one. The number of keys is estimated from
    /// this node's replicas, which may be incomplete.
    fn is_worth_replacing(&self, page_keys: usize, cx: &TaskContext<'_>) -> bool {
        let Some(before) = self.listed_before else { return false };
        if self.next.is_none() {
            return page_keys as u64 >= cx.local.replaced_keys_min;
        }
        let estimate = cx.local.keyspace_of(&self.database).map_or(0, |id| cx.local.node.estimate_keys(id));
        estimate.max((self.listed - before) as u64) >= cx.local.replaced_keys_min
    }

    /// Takes the keys of a page that match, and reads those whose existence or kind the page leaves in doubt. A long
    /// pattern takes several turns.
    fn filter_page(
        &mut self,
        mut rest: std::vec::IntoIter<ListedKey>,
        mut unsure: Vec<Key>,
        cx: &TaskContext<'_>,
    ) -> Result<Next, Reply> {
        let pattern = self.goal.pattern().cloned();
        let needs_kind = matches!(&self.goal, Goal::Scan(scan) if scan.kind.is_some());
        let mut steps = 0;
        while let Some(listed) = rest.next() {
            steps += listed.key.len() * pattern.as_ref().map_or(0, Bytes::len);
            let key = client_name(listed.key);
            match pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, &key)) {
                true if listed.is_sure && !needs_kind => self.add(key, Kind::String, cx)?,
                true => unsure.push(key),
                false => {}
            }
            if steps > REDIS_BATCH_STEPS {
                self.stage = Stage::Matching { rest, unsure };
                return Ok(Next::Pause(1));
            }
        }
        let check = |key| match cx.local.is_eventual(&self.database) {
            true => Ask::new(&self.database, key, What::Get { is_of_one_copy: false }),
            false => Ask::single_key(&self.database, key, Head::default().look()),
        };
        let checks = unsure.iter().map(check).collect();
        self.stage = Stage::Checking(unsure);
        Ok(Next::Fetch(checks))
    }

    /// Takes a key that exists and matches the pattern. Its kind matters only to SCAN with TYPE.
    fn add(&mut self, key: Key, kind: Kind, cx: &TaskContext<'_>) -> Result<(), Reply> {
        match &self.goal {
            Goal::Scan(scan) if !scan.admits(kind) => return Ok(()),
            Goal::Size | Goal::Flush { .. } => {}
            Goal::Scan(_) | Goal::Keys(_) | Goal::Random { .. } => {
                // Copy the key, or it would keep its whole page in memory.
                let name = Reply::Bulk(Key::copy_from_slice(&key));
                self.bytes += name.weight();
                self.names.push(name);
            }
        }
        self.found += 1;
        if self.bytes > cx.cap(REDIS_REPLY_BYTES_MAX) { Err(reply_too_large()) } else { Ok(()) }
    }

    /// Asks for the next page, or ends.
    fn go_on(&mut self, cx: &TaskContext<'_>) -> Next {
        if let Some(counting) = &mut self.counting {
            let asks = counting.asks(&self.database, cx);
            if !asks.is_empty() {
                self.stage = Stage::Counting;
                return Next::Fetch(asks);
            }
            self.next = self.next.and_then(|next| counting.next_listed(next));
        }
        let is_enough = match &self.goal {
            Goal::Scan(scan) => self.listed >= scan.count || self.pages_left == 0,
            Goal::Random { .. } => self.found > 0,
            Goal::Keys(_) | Goal::Size | Goal::Flush { .. } => false,
        };
        if let Some(next) = self.next.filter(|_| !is_enough) {
            return self.ask_page(next, cx);
        }
        let mut names = std::mem::take(&mut self.names);
        Next::Done(match self.goal {
            Goal::Scan(_) => Scan::reply(self.next.map_or(0, Position::cursor), names),
            Goal::Keys(_) => Reply::Array(names),
            Goal::Size => Reply::count(self.found),
            Goal::Random { .. } if !names.is_empty() => names.swap_remove(cx.seed as usize % names.len()),
            Goal::Random { has_wrapped: true } => Reply::Nil,
            Goal::Random { has_wrapped: false } => {
                self.goal = Goal::Random { has_wrapped: true };
                return self.ask_page(Position::default(), cx);
            }
            Goal::Flush { .. } if self.pass == Pass::EarlierLoans => return self.begin_pass(Pass::Keys, cx),
            Goal::Flush { .. } if self.pass == Pass::Keys && may_have_loans(cx) => {
                return self.begin_pass(Pass::LaterLoans, cx);
            }
            Goal::Flush { is_all: true } if let Some(database) = self.later_databases(cx).next() => {
                // A database may have been created since the flush began.
                if let Err(refusal) = self.check_rights(cx) {
                    return Next::Done(refusal);
                }
                (self.database, self.listed_before) = (database, Some(self.listed));
                return self.begin_pass(Pass::EarlierLoans, cx);
            }
            Goal::Flush { .. } => Reply::OK,
        })
    }

    /// The numbered databases that FLUSHALL has yet to flush. Below level 12, all nodes stop at 15.
    fn later_databases(&self, cx: &TaskContext<'_>) -> impl Iterator<Item = Database> + use<> {
        let (present, table) = (self.database.clone(), cx.local.table);
        let has_all = table.is_some_and(|table| table.level >= Level::TWELVE);
        (table.map(|table| table.numbered_databases()).into_iter().flatten())
            .filter(move |(number, id)| id.is_strong() && (has_all || *number < REDIS_DATABASES_DEFAULT))
            .map(|(number, _)| Database::Numbered(number))
            .filter(move |database| *database > present)
    }

    fn check_rights(&self, cx: &TaskContext<'_>) -> Result<(), Reply> {
        let Some(caller) = &self.caller else { return Ok(()) };
        let check = |database| caller.require("flushall", &[need_to_flush(&database)]);
        self.later_databases(cx).try_for_each(check).map_err(|why| Reply::error(format!("NOPERM {why}")))
    }
}

/// Whether the cluster may have loans. A keyspace that no longer returns its pops may still have some.
fn may_have_loans(cx: &TaskContext<'_>) -> bool {
    cx.local.table.is_some_and(|table| table.level >= Level::TWELVE)
        && !cx.local.node.is_planted(Mutant::FlushPastLoans)
}

/// The request that deletes the loan with this internal key.
fn cancel_loan(database: &Database, name: &Key) -> Option<Ask> {
    let (key, slot) = parse_key(name).map(|(key, slot)| (name.slice_ref(key), slot))?;
    Some(Ask::single_key(
        database,
        &key,
        Head::default().run_all(&[Verdict::CANCEL.call(key.clone(), slot)], 1),
    ))
}

/// The kind of a key that was read; `None` if the key is missing.
fn kind_in(answer: Answer, is_eventual: bool) -> Result<Option<Kind>, Reply> {
    if is_eventual {
        return Ok(matches!(answer, Answer::Data(DataResult::Found { .. })).then_some(Kind::String));
    }
    Ok(answer.seen().map_err(refusal)?.and_then(|seen| seen.stored).map(|stored| stored.kind))
}
