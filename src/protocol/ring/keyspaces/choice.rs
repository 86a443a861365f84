//! The settings of a new keyspace: those that were chosen, and the defaults of the rest.
//!
//! Every way of creating a keyspace calls [`Table::new_keyspace`], so a Redis database has the same defaults whether it
//! comes from its first command, `keyspace create`, an import, a restore or a mirror.

use super::{KeyspaceLimits, LimitsChoice, LostPops, Reads, SettingsChoice, WhenFull};
use crate::ring::{Durability, Keyspace, KeyspaceSettings, Level, Placement, Table};
use crate::types::KeyspaceId;

/// What is asked of a keyspace. A setting that is not given is `None`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct KeyspaceChoice {
    /// Its kind, copies, quorums and durability.
    pub settings: SettingsChoice,
    /// Its limits.
    pub limits: LimitsChoice,
    /// Whether its keys share one set of owners.
    pub placement: Option<Placement>,
    /// What becomes of a popped element that may not have reached its client.
    pub lost_pops: Option<LostPops>,
    /// How its leader answers reads.
    pub reads: Option<Reads>,
}

/// The settings of a new keyspace whose defaults depend on the cluster or on the keyspace's name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NewKeyspace {
    /// The settings in the form in which a creation asks for them.
    pub settings: KeyspaceSettings,
    /// Whether its keys share one set of owners.
    pub placement: Placement,
    /// What becomes of a popped element that may not have reached its client.
    pub lost_pops: LostPops,
}

/// A node's options for a Redis database that is created by its first use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DatabaseOptions {
    /// The value of `--redis-durability`.
    pub durability: Durability,
    /// The value of `--redis-placement`.
    pub placement: Placement,
}

impl KeyspaceChoice {
    /// Asks for a Redis database, with a node's options if they are known.
    #[must_use]
    pub fn database(options: Option<DatabaseOptions>) -> Self {
        let durability = options.map(|options| options.durability);
        Self {
            settings: SettingsChoice { strong: true, durability, ..SettingsChoice::default() },
            placement: options.map(|options| options.placement),
            ..Self::default()
        }
    }
}

impl Keyspace {
    /// Whether a keyspace of this name holds one of Redis' numbered databases, if it is strong.
    #[must_use]
    pub fn is_database_name(name: &str) -> bool {
        crate::ring::database_number(name).is_some()
    }

    /// Whether this keyspace of a cluster at `level` may be unsynced only because Redis databases had `os` by default
    /// below level 13. A database that evicts is a cache, and is taken to want `os`.
    #[must_use]
    pub fn is_unsynced_by_default(&self, id: KeyspaceId, limits: KeyspaceLimits, level: Level) -> bool {
        level < Level::THIRTEEN
            && id.is_strong()
            && Self::is_database_name(&self.name)
            && self.settings.durability == Durability::Os
            && limits.when_full == WhenFull::Refuse
    }
}

impl Table {
    /// The settings that a keyspace gets if it is created with this name. Every keyspace syncs its writes by default,
    /// and a strong one returns lost pops. A Redis database is also kept together.
    #[must_use]
    pub fn new_keyspace(&self, name: &str, choice: KeyspaceChoice) -> NewKeyspace {
        let is_database = choice.settings.strong && Keyspace::is_database_name(name);
        let placement = if is_database { Placement::Together } else { Placement::Spread };
        let since = if is_database { Level::TWELVE } else { Level::THIRTEEN };
        let lost_pops =
            if choice.settings.strong && self.level >= since { LostPops::Return } else { LostPops::Drop };
        NewKeyspace {
            settings: choice.settings.over(KeyspaceSettings::majority(self.usual_n())),
            placement: choice.placement.unwrap_or(placement),
            lost_pops: choice.lost_pops.unwrap_or(lost_pops),
        }
    }

    /// The Redis databases that finishing the upgrade changes to `sync`, in the order of their numbers.
    pub fn unsynced_by_default(&self) -> impl Iterator<Item = (KeyspaceId, &'static str)> {
        self.databases().filter(|&(id, _)| {
            let keyspace = self.keyspaces.get(&id);
            keyspace.is_some_and(|it| it.is_unsynced_by_default(id, self.limits_of(id), self.level))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ClusterId;

    #[test]
    fn a_database_syncs_is_together_and_returns_lost_pops_unless_something_else_is_chosen() {
        let mut table = Table::new(ClusterId(1), 3, 4);
        let settings = KeyspaceSettings::strong(3, Durability::Sync);
        let database = NewKeyspace { settings, placement: Placement::Together, lost_pops: LostPops::Return };
        let other = NewKeyspace { placement: Placement::Spread, ..database };
        assert_eq!(table.new_keyspace("redis-7", KeyspaceChoice::database(None)), database);
        assert_eq!(table.new_keyspace("jobs", KeyspaceChoice::database(None)), other);

        let options = DatabaseOptions { durability: Durability::Os, placement: Placement::Spread };
        let chosen = table.new_keyspace("redis-7", KeyspaceChoice::database(Some(options)));
        assert_eq!((chosen.settings.durability, chosen.placement), (Durability::Os, Placement::Spread));

        let id = table.create_keyspace("redis-7", settings).unwrap();
        assert_eq!(
            (table.placement_of(id), table.lost_pops_of(id)),
            (database.placement, database.lost_pops)
        );
    }
}
