//! What a format's reader produces, and the sink that it puts it into.

use super::collection::{Element, Kind, Slice};
use super::lifetime::Lifetime;
use crate::limits::{SLICE_BYTES, SLICE_COMMAND_BYTES, SLICE_ELEMENTS_MAX, SLICE_STREAM_ELEMENTS_MAX};
use gtstore_protocol::limits::{KEY_BYTES_MAX, LARGE_COMMAND_BYTES_MAX, LARGE_VALUE_BYTES_MAX};
use gtstore_protocol::text::{counted, quoted};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io::{self, ErrorKind};

/// The most distinct notes that are kept about one file. A cap is needed because notes may quote names from the file.
const NOTES_MAX: usize = 20;

/// A key and one of its values.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Record {
    pub(super) key: Vec<u8>,
    pub(super) value: Content,
    /// When the value expires; `None` if the file does not say.
    pub(super) lifetime: Option<Lifetime>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Content {
    String(Vec<u8>),
    /// A slice of a collection. A sink passes on the slices of one collection consecutively and in order, all with the
    /// `Place` of the first.
    Slice(Slice),
}

/// Where a record is in its file, counted from 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Place {
    Line(u64),
    /// The record's number, for files in which line numbers are meaningless.
    Record(u64),
}

/// A record, or why it cannot be imported. Other records of the file are not affected.
pub(super) type Parsed = Result<Record, String>;

/// One record of an imported file, or its error, together with where it was found.
pub(super) struct Found {
    pub(super) place: Place,
    /// The Redis database that the record is from, if the format has databases.
    pub(super) database: Option<u64>,
    pub(super) parsed: Parsed,
}

/// Splits the elements of one Redis collection into records of bounded size (slices).
pub(super) struct Slicer {
    key: Vec<u8>,
    lifetime: Option<Lifetime>,
    slice: Slice,
    weight: usize,
}

/// Takes the records of a file, and collects notes about what was decided or left out.
pub(super) struct Sink<'a> {
    take: &'a mut dyn FnMut(Found) -> io::Result<()>,
    count: u64,
    database: Option<u64>,
    /// How often each note was made.
    notes: BTreeMap<String, u64>,
    has_left_out: bool,
    lacks_keys: bool,
    unfinished: Option<Unfinished>,
}

/// What the user should know about a file that has been read.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Notes {
    pub(super) all: Vec<String>,
    /// Whether a note names data that is in no record.
    pub(super) has_left_out: bool,
    /// Whether that is more than a part of a record, so that no choice of a value excuses it.
    pub(super) lacks_keys: bool,
}

/// A collection of which more slices are to come.
struct Unfinished {
    key: Vec<u8>,
    kind: Kind,
    /// The position of the collection's first slice in the file.
    place: Place,
    /// The offset that the next slice must have. `None` once the collection has failed: its slices are then dropped.
    offset: Option<u64>,
}

impl Record {
    pub(super) fn new(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        Self { key: key.into(), value: Content::String(value.into()), lifetime: None }
    }

    /// The approximate size of the record in memory, in bytes.
    pub(super) fn weight(&self) -> usize {
        self.key.len()
            + match &self.value {
                Content::String(value) => value.len(),
                Content::Slice(slice) => slice.weight(),
            }
    }

    /// Checks the limits that hold in every keyspace. Only Redis has an empty key.
    fn within_limits(self, is_from_redis: bool) -> Parsed {
        match (self.key.len(), &self.value) {
            (0, _) if !is_from_redis => Err("the key is empty".to_owned()),
            (bytes, _) if bytes > KEY_BYTES_MAX => {
                Err(format!("the key {} is longer than {KEY_BYTES_MAX} bytes", quoted(&self.key)))
            }
            (_, Content::String(value)) if value.len() > LARGE_VALUE_BYTES_MAX => Err(too_large(&self.key)),
            (_, Content::Slice(slice))
                if slice.elements.iter().any(|it| it.bytes() > LARGE_COMMAND_BYTES_MAX) =>
            {
                Err(element_too_large(&self.key))
            }
            (_, _) => Ok(self),
        }
    }
}

impl Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Line(number) => write!(out, "line {number}"),
            Place::Record(number) => write!(out, "record {number}"),
        }
    }
}

impl Slicer {
    /// Creates a slicer whose first element has the index `offset` in its collection.
    pub(super) fn new(key: Vec<u8>, kind: Kind, offset: u64, lifetime: Option<Lifetime>) -> Self {
        Self { key, lifetime, slice: Slice { kind, offset, elements: Vec::new(), has_more: true }, weight: 0 }
    }

    /// Adds an element. If the current slice has no room for it, returns that slice as a record and starts a new one.
    pub(super) fn add(&mut self, element: Element) -> Option<Record> {
        let count = self.slice.elements.len();
        // A field with an expiry may need a command of its own, which repeats the key.
        let weight = element.weight() + element.expiry.map_or(0, |_| self.key.len() + SLICE_COMMAND_BYTES);
        let count_max =
            if self.slice.kind == Kind::Stream { SLICE_STREAM_ELEMENTS_MAX } else { SLICE_ELEMENTS_MAX };
        let is_full = count >= count_max || count > 0 && self.weight + weight > SLICE_BYTES;
        let full = is_full.then(|| {
            let next = Self::new(self.key.clone(), self.slice.kind, self.slice.end(), self.lifetime);
            std::mem::replace(self, next).finish(true)
        });
        self.weight += weight;
        self.slice.elements.push(element);
        full
    }

    /// Returns the remaining elements as a record. There are some unless the slicer [is empty](Self::is_empty).
    pub(super) fn finish(self, has_more: bool) -> Record {
        let Self { key, lifetime, slice, .. } = self;
        Record { key, value: Content::Slice(Slice { has_more, ..slice }), lifetime }
    }

    /// Whether no element has been added.
    pub(super) fn is_empty(&self) -> bool {
        self.slice.elements.is_empty()
    }
}

impl<'a> Sink<'a> {
    /// Creates a sink that passes each record to `take`. An error from `take` ends the reading.
    pub(super) fn new(take: &'a mut dyn FnMut(Found) -> io::Result<()>) -> Self {
        Self {
            take,
            count: 0,
            database: None,
            notes: BTreeMap::new(),
            has_left_out: false,
            lacks_keys: false,
            unfinished: None,
        }
    }

    /// Says which database of Redis the next records are from.
    pub(super) fn select(&mut self, database: Option<u64>) {
        self.database = database;
    }

    /// Takes the record that begins on a line.
    pub(super) fn at_line(&mut self, line: u64, parsed: Parsed) -> io::Result<()> {
        self.at(Place::Line(line), parsed)
    }

    /// Takes the next record of a file whose records are numbered, rather than located by line.
    pub(super) fn push(&mut self, parsed: Parsed) -> io::Result<()> {
        let place = self.next_place();
        self.at(place, parsed)
    }

    /// Counts a record of a file whose records are numbered, and returns its position.
    pub(super) fn next_place(&mut self) -> Place {
        self.count += 1;
        Place::Record(self.count)
    }

    /// Takes a record. A collection fails once, at the first slice that is wrong or missing.
    pub(super) fn at(&mut self, place: Place, parsed: Parsed) -> io::Result<()> {
        match parsed.and_then(|record| record.within_limits(self.database.is_some())) {
            Ok(Record { key, value: Content::Slice(slice), lifetime }) => {
                self.slice(place, key, slice, lifetime)
            }
            Ok(record) => self.end_collection().and_then(|()| self.give(place, Ok(record))),
            Err(why) => {
                let loss = self.break_collection().map(|(_, loss)| format!("; {loss}"));
                self.give(place, Err(why + &loss.unwrap_or_default()))
            }
        }
    }

    /// Fails the unfinished collection, if any, since its last slice has not come. Must also be called at the end of
    /// the file.
    pub(super) fn end_collection(&mut self) -> io::Result<()> {
        let broken = self.break_collection();
        self.unfinished = None;
        broken.map_or(Ok(()), |(place, loss)| self.give(place, Err(format!("a record is missing: {loss}"))))
    }

    fn give(&mut self, place: Place, parsed: Parsed) -> io::Result<()> {
        (self.take)(Found { place, database: self.database, parsed })
    }

    /// Marks the unfinished collection as failed. Returns its position, and a message that says where it is cut off.
    fn break_collection(&mut self) -> Option<(Place, String)> {
        let Unfinished { key, kind, place, offset } = self.unfinished.as_mut()?;
        let count = counted(offset.take()?, "element");
        Some((*place, format!("the {kind} {} is cut off after {count}", quoted(key))))
    }

    fn slice(
        &mut self,
        place: Place,
        key: Vec<u8>,
        slice: Slice,
        lifetime: Option<Lifetime>,
    ) -> io::Result<()> {
        let (kind, offset, end, has_more) = (slice.kind, slice.offset, slice.end(), slice.has_more);
        let earlier = self.unfinished.as_ref().filter(|it| offset > 0 && it.key == key && it.kind == kind);
        let place = match earlier.map(|it| (it.place, it.offset)) {
            Some((first, Some(next))) if next == offset => first,
            Some((_, None)) => return Ok(()),
            Some((_, Some(_))) => return self.at(place, Err(format!("\"offset\" is {offset}"))),
            None => {
                self.end_collection()?;
                if offset > 0 {
                    let why = format!("the first record of the {kind} {} is missing", quoted(&key));
                    self.unfinished = Some(Unfinished { key, kind, place, offset: None });
                    return self.give(place, Err(why));
                }
                place
            }
        };
        self.unfinished = has_more.then(|| Unfinished { key: key.clone(), kind, place, offset: Some(end) });
        // One record of a file may hold more elements than one Redis command may carry, so split it into slices again.
        let mut slicer = Slicer::new(key, kind, offset, lifetime);
        for element in slice.elements {
            slicer.add(element).map_or(Ok(()), |full| self.give(place, Ok(full)))?;
        }
        self.give(place, Ok(slicer.finish(has_more)))
    }

    /// Records a note for the user, or counts another occurrence of it.
    pub(super) fn note(&mut self, text: &str) {
        if let Some(count) = self.notes.get_mut(text) {
            *count += 1;
        } else if self.notes.len() < NOTES_MAX {
            self.notes.insert(text.to_owned(), 1);
        }
    }

    /// Records a note about data that is in no record, so that the import does not pass for complete.
    pub(super) fn leave_out(&mut self, text: &str) {
        self.has_left_out = true;
        self.note(text);
    }

    /// The same for whole keys that the file lacks.
    pub(super) fn miss_keys(&mut self, text: &str) {
        self.lacks_keys = true;
        self.leave_out(text);
    }

    /// The notes, each with its count.
    pub(super) fn into_notes(self) -> Notes {
        let told = |(text, count)| if count == 1 { text } else { format!("{text} ({count} times)") };
        Notes {
            all: self.notes.into_iter().map(told).collect(),
            has_left_out: self.has_left_out,
            lacks_keys: self.lacks_keys,
        }
    }
}

/// The error for a file that cannot be read any further because of what it contains.
pub(super) fn refusal(why: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.into())
}

/// A [`refusal`] that names a line.
pub(super) fn refusal_at(line: u64, why: impl Display) -> io::Error {
    refusal(format!("line {line}: {why}"))
}

/// Why a key's value cannot be stored.
pub(super) fn too_large(key: &[u8]) -> String {
    format!("the value of {} is longer than {LARGE_VALUE_BYTES_MAX} bytes", quoted(key))
}

/// Why a key's collection cannot be stored.
pub(super) fn element_too_large(key: &[u8]) -> String {
    format!("an element of {} is longer than {LARGE_COMMAND_BYTES_MAX} bytes", quoted(key))
}

/// Names of columns or fields, for a message.
pub(super) fn listed<T: AsRef<[u8]>>(names: impl IntoIterator<Item = T>) -> String {
    const SHOWN: usize = 12;
    let mut names: Vec<String> =
        names.into_iter().take(SHOWN + 1).map(|name| quoted(name.as_ref())).collect();
    if let Some(last) = names.get_mut(SHOWN) {
        "...".clone_into(last);
    }
    names.join(", ")
}
