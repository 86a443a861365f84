//! Which events are sent, and on which channels: the letters of `notify-keyspace-events`.

use super::Event;
use std::fmt;

/// The class letters, in the order in which Redis shows them. A letter's position is its bit, which is also sent
/// between nodes.
const LETTERS: &[u8] = b"g$lshzxetdnocKEm";
/// The bits of the classes for which `A` stands.
const ALL: u16 = (1 << 10) - 1;

/// A set of event classes, with one bit for each letter.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Classes(pub u16);

impl Classes {
    /// # Errors
    /// Redis' error text for an unknown letter.
    pub fn parse(letters: &[u8]) -> Result<Self, &'static str> {
        let bits = letters.iter().try_fold(0, |bits, &letter| match letter {
            b'A' => Some(bits | ALL),
            _ => LETTERS.contains(&letter).then(|| bits | bit_of(letter)),
        });
        bits.map(Self).ok_or("Invalid event class character. Use 'Ag$lshzxeKEtmdnoc'.")
    }

    /// Whether events are sent on any channel.
    #[inline]
    #[must_use]
    pub fn is_on(self) -> bool {
        self.0 != 0 && (self.has(b'K') || self.has(b'E'))
    }

    #[inline]
    #[must_use]
    pub fn sends(self, event: Event) -> bool {
        self.is_on() && self.has(event.class)
    }

    /// Whether some events that are sent depend on what a key held before a SET.
    #[inline]
    #[must_use]
    pub fn compares(self) -> bool {
        self.is_on() && b"noc".iter().any(|&letter| self.has(letter))
    }

    #[must_use]
    pub fn has(self, letter: u8) -> bool {
        self.0 & bit_of(letter) != 0
    }
}

fn bit_of(letter: u8) -> u16 {
    LETTERS.iter().position(|&known| known == letter).map_or(0, |at| 1 << at)
}

impl fmt::Display for Classes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (all, rest) = if self.0 & ALL == ALL { ("A", Self(self.0 & !ALL)) } else { ("", *self) };
        f.write_str(all)?;
        LETTERS
            .iter()
            .filter(|&&letter| rest.has(letter))
            .try_for_each(|&letter| write!(f, "{}", char::from(letter)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_are_shown_as_redis_shows_them() {
        let shown =
            |letters: &str| Classes::parse(letters.as_bytes()).map(|classes| classes.to_string()).ok();
        assert_eq!(
            ["Egx", "KEA", "mEAn", ""].map(shown),
            ["gxE", "AKE", "AnEm", ""].map(|it| Some(it.to_owned()))
        );
        assert_eq!(shown("Kq"), None);
        let sends = |letters: &str| Classes::parse(letters.as_bytes()).unwrap().sends(Event::EXPIRED);
        assert_eq!(["Ex", "KA", "A", "KEg"].map(sends), [true, true, false, false]);
    }
}
