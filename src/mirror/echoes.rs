//! Distinguishes the mirror's own writes from those of other clients, in the watch of the copy.
//!
//! Each write of the mirror comes back as a digest, its *echo*. A key is *suspect* if its last digest is not the one
//! that the mirror has last written. That is judged only once the watch is complete beyond that write, since earlier
//! digests may still be on their way. A suspect is then compared with the source, so a wrong suspicion does no harm.

use crate::limits::ECHOES_MAX;
use gtstore_protocol::types::{Instant, Key};
use gtstore_protocol::wire::watch::WatchPosition;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Echoes {
    keys: BTreeMap<Key, Echo>,
    /// The number of entries in `keys` that have `differs` set.
    suspects: usize,
    /// The watch has reported every change from before this time.
    complete_until: Instant,
    /// The oldest position of the copy's watch that has not been returned for saving yet, and when it arrived.
    mark: Option<(WatchPosition, Instant)>,
}

#[derive(Debug)]
struct Echo {
    /// The digest of the mirror's last write, if that was recent.
    expected: Option<u64>,
    /// The latest digest that the watch has reported for the key is not the expected one.
    differs: bool,
    /// When the mirror's write was answered, or when the key's digest last began to differ, whichever is later.
    at: Instant,
}

impl Echoes {
    /// Records that the mirror has written a key, which now has this digest.
    pub(crate) fn expect(&mut self, key: Key, digest: u64, now: Instant) {
        if self.keys.len() >= self.suspects + ECHOES_MAX {
            self.keys.retain(|_, echo| echo.differs);
        }
        let earlier = self.keys.insert(key, Echo { expected: Some(digest), differs: false, at: now });
        self.suspects -= usize::from(earlier.is_some_and(|echo| echo.differs));
    }

    /// Records a digest that the watch has reported for a key.
    pub(crate) fn hear(&mut self, key: Key, digest: u64, now: Instant) {
        let echo = self.keys.entry(key).or_insert(Echo { expected: None, differs: false, at: now });
        let differs = echo.expected != Some(digest);
        if differs && !echo.differs {
            echo.at = now;
        }
        self.suspects = self.suspects + usize::from(differs) - usize::from(echo.differs);
        echo.differs = differs;
    }

    /// Records the progress of the watch at the end of a batch.
    pub(crate) fn advance(
        &mut self,
        complete_until: Option<Instant>,
        position: Option<WatchPosition>,
        now: Instant,
    ) {
        self.complete_until = self.complete_until.max(complete_until.unwrap_or_default());
        self.mark = self.mark.take().or(position.map(|position| (position, now)));
    }

    /// Whether `ECHOES_MAX` keys seem changed by other clients. The watch is then not read until they are checked.
    pub(crate) fn is_full(&self) -> bool {
        self.suspects >= ECHOES_MAX
    }

    /// Forgets the keys whose last write the watch has caught up with, and returns those that another client seems to
    /// have changed. Such a key is held back until the source has been copied up to the time of the change
    /// (`copied_until`): a key that has expired in the copy may have had its TTL extended at the source.
    pub(crate) fn take_suspects(&mut self, copied_until: Instant) -> Vec<Key> {
        let heard_until = if self.is_full() { Instant(u64::MAX) } else { self.complete_until };
        let is_ripe =
            |_: &Key, echo: &mut Echo| echo.at < heard_until && (!echo.differs || echo.at < copied_until);
        let ripe = self.keys.extract_if(.., is_ripe);
        let suspects: Vec<Key> = ripe.filter(|(_, echo)| echo.differs).map(|(key, _)| key).collect();
        self.suspects -= suspects.len();
        suspects
    }

    /// The position at which a new watch has begun, once it has one.
    pub(crate) fn take_first_position(&mut self) -> Option<WatchPosition> {
        self.mark.take().map(|(position, _)| position)
    }

    /// A new position of the copy's watch that is safe to save, if there is one. A watch that resumes there reports
    /// again every unexpected change that has not been checked yet.
    pub(crate) fn take_position(&mut self) -> Option<WatchPosition> {
        let is_clear = |&mut (_, at): &mut _| !self.keys.values().any(|echo| echo.differs && echo.at <= at);
        self.mark.take_if(is_clear).map(|(position, _)| position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATER: Instant = Instant(100);

    #[test]
    fn only_a_key_whose_last_digest_is_not_the_mirrors_is_suspect() {
        let mut echoes = Echoes::default();
        for key in ["own", "overtaken", "changed"] {
            echoes.expect(key.into(), 2, Instant(1));
        }
        for (key, digest) in [("own", 2), ("overtaken", 1), ("changed", 2), ("changed", 3), ("new", 4)] {
            echoes.hear(key.into(), digest, Instant(2));
        }
        assert!(echoes.take_suspects(LATER).is_empty(), "the watch may have more");
        echoes.hear("overtaken".into(), 2, Instant(3));
        echoes.advance(Some(LATER), None, LATER);
        assert!(echoes.take_suspects(Instant(0)).is_empty(), "the source may have more");
        assert_eq!(echoes.take_suspects(LATER), ["changed", "new"]);
        assert!(echoes.keys.is_empty() && echoes.suspects == 0);
    }

    #[test]
    fn a_change_soon_after_a_write_waits_until_the_source_is_copied_up_to_that_change() {
        let mut echoes = Echoes::default();
        echoes.expect("expired".into(), 2, Instant(1));
        echoes.hear("expired".into(), 2, Instant(2));
        echoes.hear("expired".into(), 0, Instant(50));
        echoes.advance(Some(LATER), None, LATER);
        assert!(echoes.take_suspects(Instant(10)).is_empty(), "the source may have extended the TTL");
        assert_eq!(echoes.take_suspects(LATER), ["expired"]);
    }

    #[test]
    fn a_position_is_not_saved_while_it_would_hide_a_suspect() {
        let (mut echoes, position) = (Echoes::default(), "AQID".parse().ok());
        echoes.hear("new".into(), 1, Instant(1));
        echoes.advance(Some(LATER), Option::clone(&position), Instant(1));
        assert_eq!(echoes.take_position(), None);
        assert_eq!(echoes.take_suspects(LATER), ["new"]);
        assert_eq!(echoes.take_position(), position);
    }
}
