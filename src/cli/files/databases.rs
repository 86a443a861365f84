//! Decides which keyspace gets the keys of each Redis database in an imported file. It does no I/O.
//!
//! Database N goes to `redis-N`, where Redis clients look for it, unless the user has named a keyspace. Equal keys of
//! two databases would replace each other, so they share that keyspace only if the user asks for it.

use crate::options::Databases;
use crate::output::joined;
use gtstore_protocol::limits::KEYSPACES_MAX;
use std::collections::BTreeSet;

/// Where a record goes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Route {
    /// To the keyspace of `-k`, or to `default`.
    Chosen,
    /// To the keyspace of the database with this number.
    Own(u64),
}

/// Routes the records of one file to keyspaces. An error from a method says why the rest of the file is refused.
pub(super) struct Router {
    asked: Databases,
    /// Whether the user has named a keyspace.
    is_named: bool,
    /// The databases that are known to have keys in this file. The set stops growing once it exceeds `KEYSPACES_MAX`.
    found: BTreeSet<u64>,
    /// The databases that have keys in the command's regular files, and in its earlier pipes.
    others: BTreeSet<u64>,
}

/// The keyspace of a database.
pub(super) fn keyspace_of(database: u64) -> String {
    format!("redis-{database}")
}

/// The database whose keyspace has this name.
pub(super) fn database_of(keyspace: &str) -> Option<u64> {
    keyspace.strip_prefix("redis-")?.parse().ok().filter(|&database| keyspace_of(database) == keyspace)
}

/// Adds a database to a set, unless that is already too large to be imported.
pub(super) fn remember(databases: &mut BTreeSet<u64>, database: Option<u64>) {
    if databases.len() <= KEYSPACES_MAX {
        databases.extend(database);
    }
}

impl Router {
    pub(super) fn new(asked: Databases, is_named: bool) -> Self {
        let asked = if asked == Databases::Unsaid && !is_named { Databases::Each } else { asked };
        Self { asked, is_named, found: BTreeSet::new(), others: BTreeSet::new() }
    }

    /// Sets the Redis databases that are known to have keys in any of the files of this `import` command.
    pub(super) fn among(self, others: BTreeSet<u64>) -> Self {
        Self { others, ..self }
    }

    /// The databases of this file and of the others.
    pub(super) fn all(&self) -> BTreeSet<u64> {
        &self.others | &self.found
    }

    fn has_several(&self) -> bool {
        !self.found.is_empty() && self.found.union(&self.others).nth(1).is_some()
    }

    /// Records the databases of a file that was scanned completely before its import began. Returns the databases that
    /// go to keyspaces of their own.
    pub(super) fn survey(&mut self, found: BTreeSet<u64>) -> Result<Vec<u64>, String> {
        self.found = found;
        self.check()?;
        self.check_pick()?;
        let is_own = |&database: &u64| self.route_of(database) == Some(Route::Own(database));
        Ok(self.found.iter().copied().filter(is_own).collect())
    }

    /// Where the next record goes; `None` if its database is left out.
    pub(super) fn route(&mut self, database: Option<u64>) -> Result<Option<Route>, String> {
        match (database, self.asked) {
            (None, Databases::Unsaid | Databases::Each | Databases::Merged) => Ok(Some(Route::Chosen)),
            (None, Databases::One(_)) => {
                Err("it names no database of Redis, so --database does not apply".to_owned())
            }
            (Some(database), _) => {
                remember(&mut self.found, Some(database));
                self.check().map(|()| self.route_of(database))
            }
        }
    }

    /// Fails if the file has keys, but none in the database that was picked.
    pub(super) fn check_pick(&self) -> Result<(), String> {
        match self.asked {
            Databases::One(picked)
                if (1..=KEYSPACES_MAX).contains(&self.found.len()) && !self.found.contains(&picked) =>
            {
                Err(format!("it has no key in database {picked}, only in {}", self.listed()))
            }
            Databases::One(_) | Databases::Unsaid | Databases::Each | Databases::Merged => Ok(()),
        }
    }

    fn check(&self) -> Result<(), String> {
        match self.asked {
            Databases::Unsaid if self.has_several() => Err(format!(
                "{} keys in the databases {} of Redis, and equal ones would replace each other. Leave out -k \
                 to put each database into its own redis-N, pick one with --database N, or put all into the keyspace \
                 with --merge-databases",
                if self.others.is_empty() { "it has" } else { "it and the other files have" },
                joined(self.all(), ", "),
            )),
            Databases::Each if self.found.len() > KEYSPACES_MAX => Err(format!(
                "it has more databases than a cluster has keyspaces, {KEYSPACES_MAX}; pick one with --database N"
            )),
            Databases::Unsaid | Databases::One(_) | Databases::Each | Databases::Merged => Ok(()),
        }
    }

    fn route_of(&self, database: u64) -> Option<Route> {
        match self.asked {
            Databases::Unsaid | Databases::Merged => Some(Route::Chosen),
            Databases::One(picked) if picked != database => None,
            Databases::One(_) if self.is_named => Some(Route::Chosen),
            Databases::One(_) | Databases::Each => Some(Route::Own(database)),
        }
    }

    fn listed(&self) -> String {
        joined(&self.found, ", ")
    }
}

#[cfg(test)]
mod tests {
    use super::Route::{Chosen, Own};
    use super::*;

    /// The routes of a file with these databases, or `None` if it is refused before its first record.
    fn routes(asked: Databases, is_named: bool, found: &[u64]) -> Option<Vec<Option<Route>>> {
        let mut router = Router::new(asked, is_named);
        router.survey(found.iter().copied().collect()).ok()?;
        Some(found.iter().map(|&database| router.route(Some(database)).unwrap()).collect())
    }

    #[test]
    fn databases_share_a_keyspace_only_if_that_was_asked_for() {
        assert_eq!(routes(Databases::Unsaid, false, &[0, 3]), Some(vec![Some(Own(0)), Some(Own(3))]));
        assert_eq!(routes(Databases::Unsaid, true, &[0, 3]), None);
        assert_eq!(routes(Databases::Merged, true, &[0, 3]), Some(vec![Some(Chosen); 2]));
        assert_eq!(routes(Databases::Each, false, &Vec::from_iter(0..=KEYSPACES_MAX as u64)), None);
    }

    #[test]
    fn one_database_goes_where_it_is_told() {
        assert_eq!(routes(Databases::Unsaid, false, &[3]), Some(vec![Some(Own(3))]));
        assert_eq!(routes(Databases::Unsaid, true, &[3]), Some(vec![Some(Chosen)]));
        assert_eq!(Router::new(Databases::Unsaid, false).route(None), Ok(Some(Chosen)));
        assert_eq!(routes(Databases::Each, false, &[3]), Some(vec![Some(Own(3))]));
        assert_eq!(routes(Databases::One(3), true, &[0, 3]), Some(vec![None, Some(Chosen)]));
        assert_eq!(routes(Databases::One(3), false, &[0, 3]), Some(vec![None, Some(Own(3))]));
        assert_eq!(routes(Databases::One(2), false, &[0, 3]), None);
        assert!(Router::new(Databases::One(0), false).route(None).is_err());
    }

    #[test]
    fn the_databases_of_several_files_stay_apart_too() {
        let survey = |others: &[u64], found: u64| {
            Router::new(Databases::Unsaid, true)
                .among(others.iter().copied().collect())
                .survey([found].into())
        };
        assert_eq!(survey(&[0], 0), Ok(vec![]));
        assert!(survey(&[0], 3).unwrap_err().contains("other files have keys in the databases 0, 3"));
    }

    #[test]
    fn a_pipe_that_is_read_only_once_is_refused_at_its_second_database() {
        let mut router = Router::new(Databases::Unsaid, true);
        assert_eq!(router.route(Some(2)), Ok(Some(Chosen)));
        assert!(router.route(Some(0)).unwrap_err().contains("databases 0, 2"));
    }
}
