//! The keyspaces that a restore fills. Each is hidden under another name until all are complete.
//!
//! `default` can be neither renamed nor replaced, so it is filled in place.

use crate::ask::fitted;
use crate::exit::{Exit, Failure};
use crate::interrupt;
use gtstore_backup::SavedKeyspace;
use gtstore_client::{Error, KeyspaceId, KeyspaceSettings, Store, StoreOptions, Target};
use gtstore_protocol::client::keyspaces::KeyspaceCall;
use gtstore_protocol::limits::KEYSPACE_NAME_BYTES_MAX;
use gtstore_protocol::ring::{Edit, Keyspace, KeyspaceLimits, Table, tag_of};
use gtstore_protocol::wire::backup::RESTORING;
use gtstore_server::console::say;

const DEFAULT: &str = "default";
/// The end of the name of an empty keyspace while it makes way.
const REPLACED: &str = ".replaced";

/// Where one keyspace of a backup goes.
pub(super) struct Staging {
    /// Its id in the backup.
    pub(super) saved: KeyspaceId,
    /// Its name in the end.
    pub(super) name: String,
    /// Its name while it is filled.
    pub(super) hidden: String,
    settings: KeyspaceSettings,
    /// It gets them once it is filled, so that nothing is refused or evicted on the way.
    limits: KeyspaceLimits,
    pub(super) stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Planned,
    /// The hidden keyspace has this id.
    Hidden(Option<KeyspaceId>),
    /// `default` has been sent some of its keys.
    HalfFilled,
    /// It has its name, and all its keys.
    Published,
}

impl Staging {
    /// Checks that a keyspace can be restored under a name, and changes nothing. `None` if it has no keys, and one of
    /// that name exists with keys.
    pub(super) fn plan(
        store: &Store,
        table: &Table,
        (saved, limits, has_keys): (&SavedKeyspace, KeyspaceLimits, bool),
        name: &str,
    ) -> Result<Option<Self>, Failure> {
        let settings = fitted(saved.id, saved.settings, copies_max(table, name));
        let hidden = if name == DEFAULT { name.to_owned() } else { with_ending(name, RESTORING) };
        if name.ends_with(RESTORING) || Keyspace::check(name, &saved.settings, u8::MAX).is_err() {
            let text =
                format!("{name:?} cannot be the name: use 1 to 64 of a-z A-Z 0-9 _ . -, without {RESTORING}");
            return Err(Failure::usage_of("backup restore", &text));
        }
        let conflict = |why: &str| {
            let advice = format!("Restore it beside that one with -k {} --as NAME", saved.name);
            Err(Failure::new(
                Exit::Conflict,
                format!("the keyspace {name:?} {why}. {advice}. Nothing was written"),
            ))
        };
        if name != DEFAULT && table.keyspace(&hidden).is_some() && has_any_key(store, &hidden)? {
            let text = format!(
                "the keyspace {hidden:?} has keys, of a restore that is running or was killed. If it was killed, \
                 remove them with `gtstore keyspace delete {hidden}`. Nothing was written"
            );
            return Err(Failure::new(Exit::Conflict, text));
        }
        let unlike = |it: &Keyspace| saved.id.is_strong() || it.settings.conflict != settings.conflict;
        let why = match table.keyspace(name) {
            Some((_, there)) if name == DEFAULT && unlike(there) => {
                Some("is of another kind in this cluster")
            }
            Some(_) if has_any_key(store, name)? => Some("has keys, and a restore replaces none"),
            Some(_) | None => None,
        };
        match why {
            Some(why) if has_keys => conflict(why),
            Some(_) => Ok(None),
            None => Ok(Some(Self {
                saved: saved.id,
                name: name.to_owned(),
                hidden,
                settings,
                limits,
                stage: Stage::Planned,
            })),
        }
    }

    pub(super) fn is_in_place(&self) -> bool {
        self.name == DEFAULT
    }

    /// Makes the hidden keyspace, in the place of an empty one that an earlier restore has left.
    pub(super) fn begin(&mut self, store: &mut Store) -> Result<(), Failure> {
        if self.is_in_place() {
            return Ok(());
        }
        if id_of(store, &self.hidden)?.is_some() {
            store.delete_keyspace(&self.hidden)?;
        }
        store.create_keyspace(&self.hidden, self.settings)?;
        self.stage = Stage::Hidden(id_of(store, &self.hidden)?);
        Ok(())
    }

    /// Gives the keyspace its name.
    pub(super) fn publish(&mut self, store: &mut Store) -> Result<(), Failure> {
        if self.is_in_place() {
            self.set_limits(store)?;
            return self.set_default(store);
        }
        if Stage::Hidden(id_of(store, &self.hidden)?) != self.stage {
            return Err(Failure::new(
                Exit::Conflict,
                format!("another restore has replaced {:?}", self.hidden),
            ));
        }
        self.set_limits(store)?;
        if id_of(store, &self.name)?.is_some() {
            self.remove_empty(store)?;
        }
        store.rename_keyspace(&self.hidden, &self.name)?;
        self.stage = Stage::Published;
        Ok(())
    }

    /// Deletes the hidden keyspace, if it can.
    pub(super) fn abandon(&self, store: &mut Store) {
        if id_of(store, &self.hidden).is_ok_and(|id| Stage::Hidden(id) == self.stage) {
            let _ = store.delete_keyspace(&self.hidden);
        }
    }

    /// Deletes the keyspace that has the name. It loses the name first, so that no write comes after the last look.
    fn remove_empty(&self, store: &mut Store) -> Result<(), Failure> {
        let aside = with_ending(&self.name, REPLACED);
        store.rename_keyspace(&self.name, &aside)?;
        let name_aside = |error: Error| {
            Failure::from(error)
                .followed_by(&format!("The keyspace {:?} may now be called {aside:?}.", self.name))
        };
        let found = has_any_key(store, &aside);
        if found == Ok(false) {
            return store.delete_keyspace(&aside).map_err(name_aside);
        }
        store.rename_keyspace(&aside, &self.name).map_err(name_aside)?;
        let text = format!(
            "the keyspace {:?} has been written to meanwhile, and a restore replaces none",
            self.name
        );
        Err(found.err().unwrap_or_else(|| Failure::new(Exit::Conflict, text)))
    }

    fn set_limits(&self, store: &mut Store) -> Result<(), Failure> {
        if self.limits != KeyspaceLimits::DEFAULT {
            let table = store.table(Target::Manager)?;
            store.keyspace_call(KeyspaceCall::edit(table, &self.hidden, &Edit::Limit(self.limits))?)?;
        }
        Ok(())
    }

    /// The cluster decides on the copies of `default`, and on whether it is in memory.
    fn set_default(&self, store: &mut Store) -> Result<(), Failure> {
        let present = store.table(Target::Manager)?.keyspace(DEFAULT).map(|(_, it)| it.settings);
        if present != Some(self.settings) && store.set_keyspace(DEFAULT, self.settings).is_err() {
            say("note: the keyspace \"default\" keeps the settings that it has in this cluster");
        }
        Ok(())
    }
}

/// The most copies that a keyspace gets when it is restored under this name.
pub(super) fn copies_max(table: &Table, name: &str) -> u8 {
    table.keyspace(name).filter(|_| name == DEFAULT).map_or(table.n, |(_, it)| it.settings.n)
}

/// A name with an ending. A long one is cut, and gets a hash of itself so that it stays unique.
fn with_ending(name: &str, ending: &str) -> String {
    let room = KEYSPACE_NAME_BYTES_MAX - ending.len();
    if name.len() <= room {
        return format!("{name}{ending}");
    }
    let start: String = name.chars().take(room - 8).collect();
    format!("{start}{:08x}{ending}", tag_of(name.as_bytes()))
}

fn id_of(store: &mut Store, name: &str) -> Result<Option<KeyspaceId>, Failure> {
    Ok(store.table(Target::Manager)?.keyspace(name).map(|(id, _)| id))
}

fn has_any_key(store: &Store, keyspace: &str) -> Result<bool, Failure> {
    let mut store =
        interrupt::open_store(StoreOptions { keyspace: keyspace.to_owned(), ..store.options().clone() })?;
    Ok(store.keys("")?.next().transpose()?.is_some())
}
