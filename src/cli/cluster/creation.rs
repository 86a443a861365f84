//! Creates the keyspaces that an import, a restore or a mirror fills. [`Table::new_keyspace`] has their defaults.

use super::copies::follow;
use super::driver::Driver;
use crate::exit::{CommandResult, Failure};
use gtstore_admin::databases;
use gtstore_client::{Error, KeyspaceId, Store, Target};
use gtstore_protocol::client::keyspaces::KeyspaceCall;
use gtstore_protocol::ring::{
    Edit, Keyspace, KeyspaceChoice, KeyspaceLimits, Level, LostPops, Placement, Reads, SettingsChoice, Table,
};
use gtstore_server::console::say;

/// A keyspace of a backup or of another cluster, of which a copy is to be made.
pub(crate) struct Original<'a> {
    pub(crate) id: KeyspaceId,
    pub(crate) keyspace: &'a Keyspace,
    pub(crate) limits: KeyspaceLimits,
    pub(crate) placement: Placement,
    pub(crate) lost_pops: LostPops,
    pub(crate) reads: Reads,
    /// The level of its cluster.
    pub(crate) level: Level,
}

impl Original<'_> {
    /// What a copy asks for that is created as `name` in the cluster of `table`, apart from its limits.
    ///
    /// It gets as many replicas as `default` has. A keyspace that had more keeps its number, up to the number of owners
    /// of a sector. It keeps its other settings, except those that were only the default of its kind or of its release.
    pub(crate) fn choice(&self, name: &str, table: &Table) -> KeyspaceChoice {
        let had = self.keyspace.settings;
        let n =
            if name == Keyspace::DEFAULT { table.usual_n() } else { had.n.max(table.usual_n()).min(table.n) };
        let is_default = self.keyspace.is_unsynced_by_default(self.id, self.limits, self.level);
        let is_database = Keyspace::is_database_name(&self.keyspace.name);
        // Below level 13, `drop` may be only an earlier default. It then lasts as long as it would in its own cluster.
        let keeps_drop = self.level >= Level::THIRTEEN || (is_database && table.level < Level::THIRTEEN);
        KeyspaceChoice {
            settings: SettingsChoice {
                n: Some(n),
                r: (n == had.n).then_some(had.r),
                w: (n == had.n).then_some(had.w),
                conflict: Some(had.conflict),
                durability: (!is_default).then_some(had.durability),
                strong: self.id.is_strong(),
            },
            placement: Some(self.placement).filter(|&it| is_database || it == Placement::Together),
            lost_pops: Some(self.lost_pops).filter(|&it| it == LostPops::Return || keeps_drop),
            reads: Some(self.reads),
            ..KeyspaceChoice::default()
        }
    }
}

/// What the first use of a Redis database asks for, by the options of the cluster's nodes.
pub(crate) fn database_choice(store: &mut Store) -> Result<KeyspaceChoice, Failure> {
    let mut driver = Driver::contact(store)?;
    driver.run(store, databases::options(&driver.contact)).map(KeyspaceChoice::database)
}

/// Creates the keyspace `name` with the settings of a new `final_name`, which is another name only during a restore.
/// Returns the placement that [`place`] must then give it.
pub(crate) fn create(
    store: &mut Store,
    name: &str,
    final_name: &str,
    choice: KeyspaceChoice,
) -> Result<Placement, Error> {
    let table = store.table(Target::Manager)?;
    let new = table.new_keyspace(final_name, choice);
    let details = KeyspaceChoice { lost_pops: Some(new.lost_pops), ..choice };
    store.keyspace_call(KeyspaceCall::create(table, name, new.settings)?.with_details(details)?)?;
    Ok(new.placement)
}

/// Gives a new, still empty keyspace its placement. If the cluster cannot do that now, a note with its `final_name` is
/// printed, since a placement changes only how fast the keyspace is and how large it can grow.
pub(crate) fn place(store: &mut Store, name: &str, final_name: &str, placement: Placement) -> CommandResult {
    let table = store.table(Target::Manager)?;
    let is_placed = table.keyspace(name).is_some_and(|(id, _)| table.placement_of(id) == placement);
    if is_placed || table.level < Level::ELEVEN {
        return Ok(());
    }
    let call = KeyspaceCall::edit(table, name, &Edit::Place(placement));
    match call.and_then(|call| store.keyspace_call(call)) {
        Ok(keyspace) => follow(store, "placing", |table| !table.redistributes(keyspace.id)).map(drop),
        Err(error) => {
            say(format_args!(
                "note: the keyspace {final_name:?} is not {placement} for now, because {error}. Run 'gtstore keyspace \
                 set {final_name} --placement {placement}' later"
            ));
            Ok(())
        }
    }
}
