//! Which keyspaces are the numbered databases of Redis.

use super::Table;
use crate::limits::REDIS_DATABASES;
use crate::types::KeyspaceId;

const PREFIX: &str = "redis-";
/// The bytes of the longest name.
const NAME_BYTES: usize = PREFIX.len() + 3;

/// The text of each name, and its length.
static TEXTS: [([u8; NAME_BYTES], usize); REDIS_DATABASES] = {
    let (mut texts, mut number) = ([(*b"redis-000", 0); REDIS_DATABASES], 0);
    while number < REDIS_DATABASES {
        let length = PREFIX.len() + 1 + (number >= 10) as usize + (number >= 100) as usize;
        let (mut end, mut rest) = (length, number);
        while end > PREFIX.len() {
            end -= 1;
            (texts[number].0[end], rest) = (b'0' + (rest % 10) as u8, rest / 10);
        }
        texts[number].1 = length;
        number += 1;
    }
    texts
};

/// The keyspaces of the numbered databases.
pub static DATABASE_NAMES: [&str; REDIS_DATABASES] = {
    let (mut names, mut number) = ([""; REDIS_DATABASES], 0);
    while number < REDIS_DATABASES {
        if let Ok(name) = str::from_utf8(TEXTS[number].0.split_at(TEXTS[number].1).0) {
            names[number] = name;
        }
        number += 1;
    }
    names
};

/// The number of the database whose keyspace has this name.
#[doc(hidden)]
#[must_use]
pub fn database_number(name: &str) -> Option<u8> {
    name.strip_prefix(PREFIX)?.parse().ok().filter(|&number| DATABASE_NAMES[usize::from(number)] == name)
}

impl Table {
    /// The numbered databases that exist, in the order of their numbers.
    #[doc(hidden)]
    pub fn databases(&self) -> impl Iterator<Item = (KeyspaceId, &'static str)> {
        self.numbered_databases().map(|(number, id)| (id, DATABASE_NAMES[usize::from(number)]))
    }

    /// Like [`databases`](Self::databases), with their numbers instead of their names.
    #[doc(hidden)]
    pub fn numbered_databases(&self) -> impl Iterator<Item = (u8, KeyspaceId)> + use<> {
        let numbered = self.keyspaces.iter().filter_map(|(&id, it)| Some((database_number(&it.name)?, id)));
        let mut numbered = Vec::from_iter(numbered);
        numbered.sort_unstable();
        numbered.into_iter()
    }

    /// How many copies every acknowledged write to a keyspace has. One that does not exist yet will have a majority.
    #[doc(hidden)]
    #[must_use]
    pub fn write_quorum_of(&self, name: &str) -> u8 {
        self.keyspace(name).map_or(self.usual_n() / 2 + 1, |(_, keyspace)| keyspace.settings.w)
    }

    /// Whether one node leads all keys of a keyspace, as the master of a Redis database does.
    #[doc(hidden)]
    #[must_use]
    pub fn has_one_leader(&self, id: KeyspaceId) -> bool {
        id.is_strong() && self.homes.now.contains_key(&id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_has_one_name() {
        for number in 0..=u8::MAX {
            assert_eq!(database_number(&format!("redis-{number}")), Some(number));
        }
        assert_eq!(["redis-256", "redis-01", "redis-+1", "redis-", "1"].map(database_number), [None; 5]);
    }
}
