//! KEYS, SCAN, DBSIZE and RANDOMKEY in a step (`docs/design/scripts.md`). They are answered from the
//! [leader's index](super::database), or else from listings that were made while a script waited, together with what
//! the script has changed.
//!
//! A script that lacks a listing runs again from its start once that is there. So each further listing of a scan is
//! several times as long as the last, and a whole database takes only a few runs.
//!
//! A script that uses many of the listed keys runs at their leader. Its listings then travel with it, and the leader
//! answers with the one that it lacks. Both are encoded as replies.

use super::database::Stretch;
use super::glob;
use super::scan::Scan;
use super::view::View;
use crate::reply::Reply;
use crate::single_key::replies::encode;
use crate::single_key::{EMPTY_KEY, decode_replies};
use crate::table::Database;
use bytes::Bytes;
use gtstore_protocol::limits::SECTORS_MAX;
use gtstore_protocol::ring::{sector_of, tag_of};
use gtstore_protocol::wire::peer::Position;
use std::collections::BTreeMap;

/// The least COUNT of a script's further SCANs. Its first keeps its COUNT, because a library may split its work by
/// that. A page must stay well below the 8,000 values that Lua can `unpack`.
const PAGE_KEYS_MIN: usize = 1000;
/// How many times as many keys the next listing of a scan looks at.
const GROWTH: usize = 4;
/// The work of comparing one key with the script's changes, in steps of about a nanosecond.
const MERGED_KEY_STEPS: usize = 100;

/// No client sees this error, since the script runs again.
const NOT_LISTED: Reply = Reply::fixed_error("ERR the keys have not been listed yet");

/// The source of a script's listings.
pub trait Lister {
    /// The listings that have been made.
    fn listings(&self) -> &Listings;

    /// Notes a listing that the script needs. Its present run is discarded.
    fn want(&self, lack: Lack);

    /// The cluster's number of sectors.
    fn sectors(&self) -> usize {
        self.listings().sectors
    }
}

/// A listing that has not been made.
#[derive(Clone, Debug)]
pub enum Lack {
    /// The reply to DBSIZE.
    Size,
    /// The reply to this SCAN. It must look at as many keys as the COUNT says.
    Scan(Scan),
}

/// The listings of one database that have been made for a script.
#[derive(Debug, Default)]
pub struct Listings {
    size: Option<i64>,
    /// The parts of the database that were listed, by the options of their SCAN and the position where they begin.
    parts: BTreeMap<Start, Part>,
    bytes: usize,
    /// The cluster's number of sectors, by which keys have their positions.
    sectors: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Start {
    pattern: Option<Bytes>,
    kind: Option<Bytes>,
    position: Position,
}

/// The keys that match a SCAN's options, between two positions.
#[derive(Debug)]
struct Part {
    /// The keys in the order of their positions.
    keys: Vec<Placed>,
    /// Where the part ends; `None` at the end of the database.
    end: Option<Position>,
    /// The COUNT with which the part was listed.
    count: usize,
}

#[derive(Debug)]
struct Placed {
    position: Position,
    key: Bytes,
}

/// What one SCAN returns.
struct Page {
    keys: Vec<Reply>,
    next: Option<Position>,
}

impl Lack {
    /// The reply by which a leader that runs a script tells the sender that the script needs this listing. It begins
    /// with a nil array, which no script can return, so it cannot be mistaken for the script's own reply.
    pub(crate) fn reply(&self) -> Reply {
        let mut words = Vec::new();
        if let Self::Scan(Scan { cursor, pattern, count, kind, .. }) = self {
            let count = i64::try_from(*count).unwrap_or(i64::MAX);
            words.extend([cursor.to_string(), "count".to_owned(), count.to_string()].map(Bytes::from));
            words.extend(pattern.iter().flat_map(|pattern| ["match".into(), pattern.clone()]));
            words.extend(kind.iter().flat_map(|kind| ["type".into(), kind.clone()]));
        }
        Reply::Array([Reply::NilArray].into_iter().chain(words.into_iter().map(Reply::Bulk)).collect())
    }

    /// The listing that a leader's reply asks for; `None` if that is the script's own reply.
    #[must_use]
    pub fn in_reply(reply: &Reply) -> Option<Self> {
        let Reply::Array(items) = reply else { return None };
        let word = |item: &Reply| if let Reply::Bulk(word) = item { Some(word.clone()) } else { None };
        let words: Vec<Bytes> =
            items.strip_prefix(&[Reply::NilArray])?.iter().map(word).collect::<Option<_>>()?;
        if words.is_empty() { Some(Self::Size) } else { Scan::parse(&words, true).ok().map(Self::Scan) }
    }
}

impl Listings {
    /// Adds the reply that a script has lacked, in a cluster with this many sectors.
    pub fn add(&mut self, lack: Lack, reply: &Reply, sectors: usize) {
        (self.bytes, self.sectors) = (self.bytes + reply.weight(), sectors);
        match (lack, reply) {
            (Lack::Size, &Reply::Integer(size)) => self.size = Some(size),
            (Lack::Scan(scan), Reply::Array(reply))
                if let [Reply::Bulk(cursor), Reply::Array(names)] = &reply[..]
                    && let Ok(cursor) = super::scan::parse_cursor(cursor) =>
            {
                let placed = |name: &Reply| {
                    let Reply::Bulk(key) = name else { return None };
                    Some(Placed { position: position_of(key, sectors), key: key.clone() })
                };
                let mut keys: Vec<Placed> = names.iter().filter_map(placed).collect();
                keys.sort_by_key(|it| it.position);
                let end = (cursor != 0).then(|| Position::of_cursor(cursor));
                self.parts.insert(Start::of(&scan), Part { keys, end, count: scan.count });
            }
            (Lack::Size | Lack::Scan(_), _) => {}
        }
    }

    /// The bytes of memory that the listings take.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether no listing has been made.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.size.is_none() && self.parts.is_empty()
    }

    /// Encodes the number of sectors, and then each request with its reply.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let size = self.size.map(|size| [Lack::Size.reply(), Reply::Integer(size)]);
        let parts = self.parts.iter().map(|(start, part)| {
            let names = part.keys.iter().map(|it| Reply::Bulk(it.key.clone())).collect();
            let (pattern, kind) = (start.pattern.clone(), start.kind.clone());
            let scan = Scan::of_keys(start.position.cursor(), pattern, part.count, kind);
            [Lack::Scan(scan).reply(), Scan::reply(part.end.map_or(0, Position::cursor), names)]
        });
        let mut encoded = Vec::with_capacity(self.bytes);
        for reply in [Reply::count(self.sectors)].into_iter().chain(size.into_iter().chain(parts).flatten()) {
            encode(&reply, &mut encoded, usize::MAX);
        }
        encoded
    }

    /// Reads what [`encode`](Self::encode) has written.
    pub(crate) fn decode(encoded: Bytes) -> Option<Self> {
        let (mut replies, mut listings) = (decode_replies(encoded), Self::default());
        let Reply::Integer(sectors) = replies.next()? else { return None };
        let sectors = usize::try_from(sectors).ok().filter(|sectors| (1..=SECTORS_MAX).contains(sectors))?;
        while let Some(request) = replies.next() {
            listings.add(Lack::in_reply(&request)?, &replies.next()?, sectors);
        }
        Some(listings)
    }

    /// The part that has a scan's cursor, or else the listing that is needed for it.
    fn part(&self, scan: &Scan) -> Result<&Part, Lack> {
        let start = Start::of(scan);
        let before = self.parts.range(..=&start).next_back();
        let before = before.filter(|(other, _)| other.pattern == start.pattern && other.kind == start.kind);
        let mut wanted = scan.clone();
        match before.map(|(_, part)| part) {
            Some(part) if part.end.is_none_or(|end| start.position < end) => return Ok(part),
            Some(part) if part.end == Some(start.position) => {
                wanted.count = scan.count.max(part.count.saturating_mul(GROWTH));
            }
            Some(_) | None => {}
        }
        Err(Lack::Scan(wanted))
    }
}

impl Start {
    fn of(scan: &Scan) -> Self {
        let position = Position::of_cursor(scan.cursor);
        Self { pattern: scan.pattern.clone(), kind: scan.kind.clone(), position }
    }
}

impl View<'_> {
    /// Answers a command that lists keys. `words` are its arguments.
    pub(crate) fn list(&mut self, command: Database, words: &[Bytes]) -> Result<Reply, Reply> {
        let is_first = command == Database::Scan && !std::mem::replace(&mut self.has_scanned, true);
        let scan = |words: &[Bytes]| {
            let mut scan = Scan::parse(words, true)?;
            scan.count = if is_first { scan.count } else { scan.count.max(PAGE_KEYS_MIN) };
            Ok::<_, Reply>(scan)
        };
        let first = Bytes::from_static(b"0");
        let reply = match (command, words) {
            (Database::Scan, _) => {
                let Page { keys, next } = self.listed_page(&scan(words)?)?;
                Scan::reply(next.map_or(0, Position::cursor), keys)
            }
            (Database::Keys, [pattern]) => {
                let mut all = scan(&[first, Bytes::from_static(b"match"), pattern.clone()])?;
                all.count = usize::MAX;
                self.listed_keys(all)?
            }
            (Database::Size, _) => self.listed_size()?,
            (Database::RandomKey, _) => self.random_key(scan(&[first])?)?,
            (Database::Keys | Database::Flush | Database::FlushAll | Database::Wait, _) => {
                return Err(Reply::SYNTAX);
            }
        };
        self.work().charge(reply.weight());
        Ok(reply)
    }

    fn listed_keys(&mut self, mut scan: Scan) -> Result<Reply, Reply> {
        let mut all = Vec::new();
        loop {
            let Page { keys, next } = self.listed_page(&scan)?;
            all.extend(keys);
            let Some(next) = next else { return Ok(Reply::Array(all)) };
            scan.cursor = next.cursor();
        }
    }

    fn listed_size(&mut self) -> Result<Reply, Reply> {
        let mut size = match self.indexed_size()? {
            Some(size) => size,
            None => self.lister().and_then(|it| it.listings().size.ok_or_else(|| lacking(it, Lack::Size)))?,
        };
        self.reserve_listing(self.key_count() * MERGED_KEY_STEPS)?;
        for (key, kind) in self.written() {
            size += i64::from(kind.is_some()) - i64::from(self.has_existed(key));
        }
        Ok(Reply::Integer(size.max(0)))
    }

    /// Picks a key from the first page that has any, beginning at a position that stays the same when the script runs
    /// again.
    fn random_key(&mut self, mut scan: Scan) -> Result<Reply, Reply> {
        scan.cursor = position_of(self.now_ms().to_string().as_bytes(), self.sectors()?).cursor();
        let mut has_wrapped = false;
        loop {
            let Page { mut keys, next } = self.listed_page(&scan)?;
            if !keys.is_empty() {
                let at = self.random_below(keys.len());
                return Ok(keys.swap_remove(at));
            }
            if next.is_none() && std::mem::replace(&mut has_wrapped, true) {
                return Ok(Reply::Nil);
            }
            scan.cursor = next.map_or(0, Position::cursor);
        }
    }

    /// One page of a SCAN, from its cursor on. The keys come from the listing, corrected by what the running commands
    /// have created or deleted.
    fn listed_page(&mut self, scan: &Scan) -> Result<Page, Reply> {
        let Stretch { keys: listed, next } = match self.indexed_keys(scan)? {
            Some(stretch) => stretch,
            None => self.listed_stretch(scan)?,
        };
        let (from, sectors) = (Position::of_cursor(scan.cursor), self.sectors()?);
        let is_within = |position: Position| from <= position && next.is_none_or(|next| position < next);
        self.reserve_listing(listed.len() * MERGED_KEY_STEPS + self.key_count())?;
        let is_as_listed = |key: &Bytes| {
            self.place(key).is_none() || (self.writes_of(key) == 0 && self.kind_of(key).is_some())
        };
        let mut keys: Vec<Reply> = listed.into_iter().filter(is_as_listed).map(Reply::Bulk).collect();
        for (key, _) in self.written().filter(|(_, kind)| kind.is_some_and(|kind| scan.admits(kind))) {
            self.reserve_listing(MERGED_KEY_STEPS + key.len() * scan.pattern.as_ref().map_or(1, Bytes::len))?;
            if is_within(position_of(key, sectors))
                && scan.pattern.as_ref().is_none_or(|it| glob::matches(it, key))
            {
                keys.push(Reply::Bulk(key.clone()));
            }
        }
        Ok(Page { keys, next })
    }

    fn listed_stretch(&self, scan: &Scan) -> Result<Stretch, Reply> {
        let (lister, from) = (self.lister()?, Position::of_cursor(scan.cursor));
        let part = lister.listings().part(scan).map_err(|lack| lacking(lister, lack))?;
        let rest = &part.keys[part.keys.partition_point(|it| it.position < from)..];
        let next = rest.iter().skip(scan.count).map(|it| it.position).find(|&at| from < at).or(part.end);
        let listed = rest.iter().take_while(|it| next.is_none_or(|next| it.position < next));
        Ok(Stretch { keys: listed.map(|it| it.key.clone()).collect(), next })
    }

    fn sectors(&self) -> Result<usize, Reply> {
        self.index().map_or_else(|| self.lister().map(Lister::sectors), |index| Ok(index.sectors()))
    }

    pub(super) fn reserve_listing(&self, steps: usize) -> Result<(), Reply> {
        self.work().reserve(steps).map_err(|error| self.note_over_limit(error))
    }
}

/// A key's place in the order of SCAN.
fn position_of(key: &[u8], sectors: usize) -> Position {
    let key = if key.is_empty() { EMPTY_KEY } else { key };
    Position { sector: sector_of(key, sectors.max(1)), tag: tag_of(key) }
}

fn lacking(lister: &dyn Lister, lack: Lack) -> Reply {
    lister.want(lack);
    NOT_LISTED
}
