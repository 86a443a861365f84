//! Counts the records of an import whose key an earlier record had, in bounded memory.

use super::databases::Route;
use super::record::Place;
use crate::limits::IMPORT_KEYS_REMEMBERED_MAX;
use ahash::{AHashSet, RandomState};
use gtstore_protocol::text::quoted;

/// Remembers the keys that an import has seen so far.
#[derive(Default)]
pub(super) struct Repeats {
    hasher: RandomState,
    /// The hashes of the keys seen, up to `IMPORT_KEYS_REMEMBERED_MAX` of them.
    seen: AHashSet<u64>,
    count: u64,
    /// The first repeated key and its place, for the note.
    first: Option<String>,
}

impl Repeats {
    /// Records the next key and the keyspace that it goes to. `label` and `place` give the record's position, for the
    /// note.
    pub(super) fn take(&mut self, route: Route, key: &[u8], label: &str, place: Place) {
        let hash = self.hasher.hash_one((route, key));
        let is_repeat = if self.is_full() { self.seen.contains(&hash) } else { !self.seen.insert(hash) };
        if is_repeat {
            self.count += 1;
            self.first.get_or_insert_with(|| format!("{} at {label}{place}", quoted(key)));
        }
    }

    /// What the user should know, if a key was repeated.
    pub(super) fn note(&self) -> Option<String> {
        let (first, count) = (self.first.as_ref()?, self.count);
        let at_least = if self.is_full() { "at least " } else { "" };
        let records = if count == 1 { "record repeats" } else { "records repeat" };
        Some(format!(
            "{at_least}{count} {records} an earlier key, first {first}; the last value of a key wins, unless the \
             keyspace keeps siblings"
        ))
    }

    fn is_full(&self) -> bool {
        self.seen.len() >= IMPORT_KEYS_REMEMBERED_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_key_is_counted_and_memory_stays_bounded() {
        let mut repeats = Repeats::default();
        repeats.take(Route::Chosen, b"a", "", Place::Line(1));
        repeats.take(Route::Chosen, b"b", "", Place::Line(2));
        assert_eq!(repeats.note(), None);
        repeats.take(Route::Chosen, b"a", "", Place::Line(3));
        assert!(
            repeats.note().unwrap().starts_with("1 record repeats an earlier key, first \"a\" at line 3")
        );
        (0..IMPORT_KEYS_REMEMBERED_MAX)
            .for_each(|key| repeats.take(Route::Chosen, &key.to_le_bytes(), "", Place::Line(4)));
        repeats.take(Route::Chosen, b"b", "", Place::Line(5));
        assert!(repeats.note().unwrap().starts_with("at least 2 records"));
        assert_eq!(repeats.seen.len(), IMPORT_KEYS_REMEMBERED_MAX);
    }
}
