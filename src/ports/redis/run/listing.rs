//! The task for commands on all keys of a database. It takes them page by page.
//!
//! ```text
//! a page --> read the keys that it is not sure of, or delete all --> the next page, or the reply
//!    '-----> a flush of many keys: have the keyspace replaced --declined--> the first page again
//! ```
//! A key that exists during the whole task is met once. Keys that come or go meanwhile may or may not be.

use super::ask::{Answer, Ask, What, client_name};
use super::errors::{FLUSH_UNKNOWN, UNEXPECTED, partly_done, refusal};
use super::io::{DATABASES, Database};
use super::task::{Answers, Next, Scene, Task};
use crate::limits::SCAN_PAGES_MAX;
use bytes::Bytes;
use gtstore_cluster::values::batch::Head;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::commands::scan::Scan;
use gtstore_cluster::values::commands::{Kind, glob, reply_too_large};
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::table::{Class, Database as Whole};
use gtstore_protocol::limits::{REDIS_BATCH_STEPS, REDIS_REPLY_BYTES_MAX, SCAN_KEYS_MAX};
use gtstore_protocol::types::{Key, SectorId};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::DataResult;
use gtstore_protocol::wire::local::{Flushed, KeyPage, ListedKey};
use gtstore_protocol::wire::peer::Position;

/// RANDOMKEY chooses among this many keys that follow a random position.
const CANDIDATES: u16 = 16;

#[derive(Debug)]
pub(super) struct Listing {
    database: Database,
    goal: Goal,
    stage: Stage,
    /// Where the next page begins; none at the end.
    next: Option<Position>,
    pages: usize,
    /// The keys that the pages had, and those of them that exist and match.
    listed: usize,
    found: usize,
    /// The names of the latter unless they are only counted, and their bytes in a reply.
    names: Vec<Reply>,
    bytes: usize,
    /// For a flush: the keys that were listed in earlier databases. None once this one cannot be replaced.
    listed_before: Option<usize>,
}

#[derive(Debug)]
enum Goal {
    Scan(Scan),
    Keys(Bytes),
    Size,
    /// With whether it has begun again at the first position.
    Random(bool),
    /// With whether the higher numbered databases follow.
    Flush(bool),
}

#[derive(Debug)]
enum Stage {
    New,
    Paging,
    /// The rest of a page, and the keys before it that must be read.
    Matching(std::vec::IntoIter<ListedKey>, Vec<Key>),
    Checking(Vec<Key>),
    Deleting,
    Replacing,
}

impl Task for Listing {
    fn step(&mut self, answers: Answers, scene: &Scene<'_>) -> Result<Next, Reply> {
        let has_deleted = matches!(self.goal, Goal::Flush(_)) && self.listed > 0;
        let mut answers = answers.map_err(if has_deleted { partly_done } else { refusal })?;
        match std::mem::replace(&mut self.stage, Stage::Paging) {
            Stage::New => return self.begin(scene),
            Stage::Paging => {
                let Some(Answer::Page(page)) = answers.pop() else { return Err(UNEXPECTED) };
                return self.take_page(page, scene);
            }
            Stage::Matching(rest, unsure) => return self.sift(rest, unsure, scene),
            Stage::Checking(keys) => {
                for (key, answer) in keys.into_iter().zip(answers) {
                    kind_in(answer, scene.local.is_eventual(&self.database))?
                        .map_or(Ok(()), |kind| self.add(key, kind))?;
                }
            }
            Stage::Deleting => {}
            Stage::Replacing => match answers.pop() {
                Some(Answer::Flushed(Flushed::Replaced)) => self.next = None,
                Some(Answer::Flushed(Flushed::Declined)) => {
                    (self.next, self.listed_before) = (Some(Position::default()), None);
                }
                _ => return Err(FLUSH_UNKNOWN),
            },
        }
        Ok(self.go_on(scene))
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
            (Whole::RandomKey, _) => (database, Goal::Random(false)),
            (Whole::Flush, words @ ([] | [_])) if words.iter().all(is_mode) => (database, Goal::Flush(false)),
            // Listing the first database shows that this node's table is current, and so has all others.
            (Whole::FlushAll, words @ ([] | [_])) if words.iter().all(is_mode) => {
                (Database::Numbered(0), Goal::Flush(true))
            }
            (Whole::Keys | Whole::Flush | Whole::FlushAll | Whole::Wait, _) => return Err(Reply::SYNTAX),
        };
        let (pages, listed, found, names, bytes) = Default::default();
        let (stage, next, listed_before) = (Stage::New, None, Some(0));
        Ok(Self { database, goal, stage, next, pages, listed, found, names, bytes, listed_before })
    }

    /// The reply to a malformed command, which is the same in any database.
    pub(super) fn syntax_error(call: &Call) -> Option<Reply> {
        let Class::Database(command) = call.spec.class else { return None };
        Self::new(Database::Numbered(0), command, &call.args).err()
    }

    fn begin(&mut self, scene: &Scene<'_>) -> Result<Next, Reply> {
        let sectors = scene.local.table.map_or(1, |table| table.sectors.len().max(1) as u64);
        Ok(self.ask_page(match &self.goal {
            Goal::Scan(scan) => Position::of_cursor(scan.cursor),
            Goal::Random(_) => {
                Position { sector: SectorId(((scene.seed >> 32) % sectors) as u16), tag: scene.seed as u32 }
            }
            Goal::Flush(_) if scene.local.is_eventual(&self.database) => {
                return Err(Reply::error(format!(
                    "ERR keyspace '{0}' is eventual, and cannot be flushed; use `gtstore del --all -k {0}`",
                    self.database.keyspace()
                )));
            }
            Goal::Keys(_) | Goal::Size | Goal::Flush(_) => Position::default(),
        }))
    }

    fn ask_page(&mut self, from: Position) -> Next {
        let count = match &self.goal {
            Goal::Scan(scan) => u16::try_from(scan.count.saturating_sub(self.listed)).unwrap_or(u16::MAX),
            Goal::Random(_) => CANDIDATES,
            Goal::Keys(_) | Goal::Size | Goal::Flush(_) => SCAN_KEYS_MAX,
        };
        let what = What::Scan { from, count, with_expired: matches!(self.goal, Goal::Flush(_)) };
        self.stage = Stage::Paging;
        Next::Ask(vec![Ask { database: self.database.clone(), key: Key::new(), what }])
    }

    fn take_page(&mut self, page: KeyPage, scene: &Scene<'_>) -> Result<Next, Reply> {
        (self.next, self.pages, self.listed) = (page.next, self.pages + 1, self.listed + page.keys.len());
        if !matches!(self.goal, Goal::Flush(_)) {
            return self.sift(page.keys.into_iter(), Vec::new(), scene);
        }
        if !page.keys.is_empty() && self.is_worth_replacing(scene) {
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

    /// Whether a flush has many keys to go. The estimate is from this node's copies, which it may not have yet.
    fn is_worth_replacing(&self, scene: &Scene<'_>) -> bool {
        let Some(before) = self.listed_before.filter(|_| self.next.is_some()) else { return false };
        let estimate =
            scene.local.keyspace_of(&self.database).map_or(0, |id| scene.local.node.estimate_keys(id).0);
        estimate.max((self.listed - before) as u64) >= scene.local.replaced_keys_min
    }

    /// Takes the keys of a page that match, and reads those that it is not sure of. A long pattern takes several turns.
    fn sift(
        &mut self,
        mut rest: std::vec::IntoIter<ListedKey>,
        mut unsure: Vec<Key>,
        scene: &Scene<'_>,
    ) -> Result<Next, Reply> {
        let (pattern, needs_kind) = match &self.goal {
            Goal::Scan(scan) => (scan.pattern.clone(), scan.kind.is_some()),
            Goal::Keys(pattern) => (Some(pattern.clone()), false),
            Goal::Size | Goal::Random(_) | Goal::Flush(_) => (None, false),
        };
        let mut steps = 0;
        while let Some(listed) = rest.next() {
            steps += listed.key.len() * pattern.as_ref().map_or(0, Bytes::len);
            let key = client_name(listed.key);
            match pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, &key)) {
                true if listed.is_sure && !needs_kind => self.add(key, Kind::String)?,
                true => unsure.push(key),
                false => {}
            }
            if steps > REDIS_BATCH_STEPS {
                self.stage = Stage::Matching(rest, unsure);
                return Ok(Next::Pause(1));
            }
        }
        let check = |key| match scene.local.is_eventual(&self.database) {
            true => Ask::new(&self.database, key, What::Get { is_of_one_copy: false }),
            false => Ask::batch(&self.database, key, Head::default().look()),
        };
        let checks = unsure.iter().map(check).collect();
        self.stage = Stage::Checking(unsure);
        Ok(Next::Fetch(checks))
    }

    /// Takes a key that exists and matches the pattern. Its kind matters only to SCAN with TYPE.
    fn add(&mut self, key: Key, kind: Kind) -> Result<(), Reply> {
        match &self.goal {
            Goal::Scan(scan) if !scan.admits(kind) => return Ok(()),
            Goal::Size | Goal::Flush(_) => {}
            Goal::Scan(_) | Goal::Keys(_) | Goal::Random(_) => {
                // A copy, or one key would keep its whole page in memory.
                let name = Reply::Bulk(Key::copy_from_slice(&key));
                self.bytes += name.weight();
                self.names.push(name);
            }
        }
        self.found += 1;
        if self.bytes > REDIS_REPLY_BYTES_MAX { Err(reply_too_large()) } else { Ok(()) }
    }

    /// Asks for the next page, or ends.
    fn go_on(&mut self, scene: &Scene<'_>) -> Next {
        let is_enough = match &self.goal {
            Goal::Scan(scan) => self.listed >= scan.count || self.pages >= SCAN_PAGES_MAX,
            Goal::Random(_) => self.found > 0,
            Goal::Keys(_) | Goal::Size | Goal::Flush(_) => false,
        };
        if let Some(next) = self.next.filter(|_| !is_enough) {
            return self.ask_page(next);
        }
        let mut names = std::mem::take(&mut self.names);
        Next::Done(match self.goal {
            Goal::Scan(_) => Scan::reply(self.next.map_or(0, Position::cursor), names),
            Goal::Keys(_) => Reply::Array(names),
            Goal::Size => Reply::count(self.found),
            Goal::Random(_) if !names.is_empty() => names.swap_remove(scene.seed as usize % names.len()),
            Goal::Random(true) => Reply::Nil,
            Goal::Random(false) => {
                self.goal = Goal::Random(true);
                return self.ask_page(Position::default());
            }
            Goal::Flush(true) if let Some(database) = self.next_database(scene) => {
                (self.database, self.listed_before) = (database, Some(self.listed));
                return self.ask_page(Position::default());
            }
            Goal::Flush(_) => Reply::OK,
        })
    }

    /// The next numbered database that exists.
    fn next_database(&self, scene: &Scene<'_>) -> Option<Database> {
        let Database::Numbered(number) = self.database else { return None };
        let mut higher = (number + 1..DATABASES).map(Database::Numbered);
        higher.find(|database| scene.settings(database).is_some() && !scene.local.is_eventual(database))
    }
}

/// The kind of a key that was read; none if it is missing.
fn kind_in(answer: Answer, is_eventual: bool) -> Result<Option<Kind>, Reply> {
    if is_eventual {
        return Ok(matches!(answer, Answer::Data(DataResult::Found { .. })).then_some(Kind::String));
    }
    Ok(answer.seen().map_err(refusal)?.and_then(|seen| seen.stored).map(|stored| stored.kind))
}
