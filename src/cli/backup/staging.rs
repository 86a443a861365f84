//! The keyspaces that a restore fills. Each is hidden under another name until all are complete.
//!
//! `default` can be neither renamed nor replaced, so it is filled in place.
//!
//! A keyspace is deleted only if no client can have written to it. So a hidden one is never deleted once its rename may
//! have been sent: the rename may take effect first, and the delete names the keyspace by its id.

use super::restore::Restore;
use crate::ask::{ask_status, call_nodes};
use crate::cluster::creation::{self, Original};
use crate::exit::{Exit, Failure};
use crate::interrupt;
use crate::limits::RENAME_WAIT;
use gtstore_admin::survey::{self, Roster};
use gtstore_backup::{Destination, Head, SavedKeyspace, Tail};
use gtstore_client::{Error, KeyspaceId, KeyspaceSettings, Store, StoreOptions, Target};
use gtstore_protocol::client::keyspaces::KeyspaceCall;
use gtstore_protocol::limits::KEYSPACE_NAME_BYTES_MAX;
use gtstore_protocol::limits::cli::INTERRUPT_POLL;
use gtstore_protocol::ring::{
    Edit, Keyspace, KeyspaceChoice, KeyspaceLimits, Level, LostPops, Reads, Table, tag_of,
};
use gtstore_protocol::wire::backup::RESTORING;
use gtstore_server::console::say;
use std::time::Instant;

const DEFAULT: &str = "default";
/// The suffix that an existing empty keyspace is renamed with, to free its name for the restored one.
const REPLACED: &str = ".replaced";

/// Where one keyspace of a backup goes.
pub(super) struct Staging {
    /// The keyspace's id in the backup.
    pub(super) saved: KeyspaceId,
    /// The keyspace's final name.
    pub(super) name: String,
    /// The keyspace's temporary name while it is being filled.
    pub(super) hidden: String,
    settings: KeyspaceSettings,
    /// The keyspace's limits. They are set after it is filled, so that no restored key is refused or evicted.
    limits: KeyspaceLimits,
    /// All that the keyspace is created with.
    choice: KeyspaceChoice,
    /// True if the keyspace is `default` and `--merge` keeps its existing keys.
    is_merged: bool,
    pub(super) stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Planned,
    /// The keyspace is being filled under its temporary name, and has this id.
    Hidden(Option<KeyspaceId>),
    /// `default` has been sent some of its keys.
    HalfFilled,
    /// The hidden keyspace has this id and all its keys. It is kept, whatever happens.
    Filled(Option<KeyspaceId>),
    /// The keyspace has its final name and all its keys.
    Published,
}

impl Staging {
    /// Checks that a keyspace can be restored, and changes nothing. Returns `None` to skip a saved keyspace that has no
    /// keys and conflicts with an existing keyspace.
    pub(super) fn plan(
        store: &Store,
        table: &Table,
        (head, tail): (&Head, &Tail),
        saved: &SavedKeyspace,
        asked: &Restore,
    ) -> Result<Option<Self>, Failure> {
        let name = asked.name.as_ref().unwrap_or(&saved.name);
        let original = Original {
            id: saved.id,
            keyspace: &Keyspace { name: saved.name.clone(), settings: saved.settings },
            limits: head.limits_of(saved.id),
            placement: head.placement_of(saved.id),
            lost_pops: head.lost_pops_of(saved.id),
            reads: head.reads_of(saved.id),
            level: head.level.unwrap_or(Level::TWELVE),
        };
        let mut choice = original.choice(name, table);
        let settings = table.new_keyspace(name, choice).settings;
        let is_merged = asked.merges && name == DEFAULT;
        let hidden = if name == DEFAULT { name.clone() } else { with_ending(name, RESTORING) };
        if name.ends_with(RESTORING) || Keyspace::check(name, &saved.settings, u8::MAX).is_err() {
            let text =
                format!("{name:?} cannot be the name: use 1 to 64 of a-z A-Z 0-9 _ . -, without {RESTORING}");
            return Err(Failure::usage_of("backup restore", &text));
        }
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
            Some(_) if is_merged || !has_any_key(store, name)? => None,
            Some(_) if name == DEFAULT => {
                Some("has keys, and a restore replaces none; --merge adds those that it lacks")
            }
            Some(_) => Some("has keys, and a restore replaces none"),
            None => None,
        };
        if let Some(why) = why {
            let advice =
                format!("Restore it beside that one with -k {} --as NAME. Nothing was written", saved.name);
            let conflict = Failure::new(Exit::Conflict, format!("the keyspace {name:?} {why}. {advice}"));
            return if tail.of(saved.id).keys > 0 { Err(conflict) } else { Ok(None) };
        }
        if settings.n != saved.settings.n {
            let (had, gets) = (saved.settings.n, settings.n);
            say(format_args!(
                "note: the keyspace {name:?} gets this cluster's number of copies, {gets}; it had {had}"
            ));
        }
        if settings.durability != saved.settings.durability {
            say(format_args!(
                "note: the keyspace {name:?} gets the durability sync; it had os, the default of its release. To go \
                 back, run 'gtstore keyspace set {name} --durability os'"
            ));
        }
        let (name, limits) = (name.clone(), limits_at(table.level, name, original.limits));
        let differs = |(id, there): (KeyspaceId, &Keyspace)| {
            there.settings != settings || table.limits_of(id) != limits
        };
        if is_merged && table.keyspace(DEFAULT).is_some_and(differs) {
            say(
                "note: with --merge, \"default\" keeps its settings and limits, and those of the backup differ",
            );
        }
        if original.lost_pops == LostPops::Return && table.level < Level::TWELVE {
            choice.lost_pops = None;
            say(format_args!(
                "note: the keyspace {name:?} drops lost pops until this cluster's upgrade is finished"
            ));
        }
        if original.reads == Reads::Leased && table.level < Level::TWELVE {
            choice.reads = None;
            say(format_args!(
                "note: the keyspace {name:?} had leased reads, which need level 12. Once this cluster's upgrade is \
                 finished, run 'gtstore keyspace set {name} --reads leased'"
            ));
        }
        Ok(Some(Self {
            saved: saved.id,
            name,
            hidden,
            settings,
            limits,
            choice,
            is_merged,
            stage: Stage::Planned,
        }))
    }

    pub(super) fn destination(&self) -> Destination {
        Destination {
            keyspace: self.hidden.clone(),
            conflict: self.settings.conflict,
            is_in_use: self.is_in_place(),
        }
    }

    pub(super) fn is_in_place(&self) -> bool {
        self.name == DEFAULT
    }

    /// Creates the hidden keyspace, replacing an empty one that an earlier restore has left.
    pub(super) fn begin(&mut self, store: &mut Store) -> Result<(), Failure> {
        if self.is_in_place() {
            return Ok(());
        }
        if id_of(store, &self.hidden)?.is_some() {
            store.delete_keyspace(&self.hidden)?;
        }
        let placement = creation::create(store, &self.hidden, &self.name, self.choice)?;
        self.stage = Stage::Hidden(id_of(store, &self.hidden)?);
        creation::place(store, &self.hidden, &self.name, placement)
    }

    /// Marks the hidden keyspace as filled. Called once all keyspaces have their keys.
    pub(super) fn note_filled(&mut self) {
        if let Stage::Hidden(id) = self.stage {
            self.stage = Stage::Filled(id);
        }
    }

    /// Gives the filled keyspace its limits and its final name.
    pub(super) fn publish(&mut self, store: &mut Store) -> Result<(), Failure> {
        // A keyspace in use keeps its settings. A size limit with eviction would delete what clients have written.
        if self.is_merged {
            return Ok(());
        }
        if self.is_in_place() {
            self.set_limits(store)?;
            return self.set_default(store);
        }
        if Stage::Filled(id_of(store, &self.hidden)?) != self.stage {
            self.stage = Stage::Planned;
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

    /// Deletes the hidden keyspace, if it is half filled and the manager answers.
    pub(super) fn abandon(&self, store: &mut Store) {
        if id_of(store, &self.hidden).is_ok_and(|id| Stage::Hidden(id) == self.stage) {
            let _ = store.delete_keyspace(&self.hidden);
        }
    }

    /// Deletes the existing, empty keyspace that has the final name. It is renamed first, so that no write can arrive
    /// after the last check for keys.
    fn remove_empty(&self, store: &mut Store) -> Result<(), Failure> {
        let aside = with_ending(&self.name, REPLACED);
        let name_aside = |error: Error| {
            Failure::from(error)
                .followed_by(&format!("The keyspace {:?} may now be called {aside:?}.", self.name))
        };
        store.rename_keyspace(&self.name, &aside).map_err(name_aside)?;
        let is_known = do_all_nodes_follow(store);
        let found = has_any_key(store, &aside);
        if found == Ok(false) && is_known {
            return store.delete_keyspace(&aside).map_err(name_aside);
        }
        if found == Ok(false) {
            say(format_args!(
                "warning: a node that does not answer may have writes to the earlier {:?}, so that is kept as \
                 {aside:?}. Delete it if it is still empty when all nodes are back",
                self.name
            ));
            return Ok(());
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

    /// Applies the saved settings to `default` if the cluster allows it. The cluster decides how many replicas
    /// `default` has, and whether it is in memory.
    fn set_default(&self, store: &mut Store) -> Result<(), Failure> {
        let present = store.table(Target::Manager)?.keyspace(DEFAULT).map(|(_, it)| it.settings);
        if present != Some(self.settings) && store.set_keyspace(DEFAULT, self.settings).is_err() {
            say("note: the keyspace \"default\" keeps the settings that it has in this cluster");
        }
        Ok(())
    }
}

/// Waits briefly until every member has the manager's current table, and returns whether all have it. A member without
/// that table still accepts writes under the old keyspace names.
fn do_all_nodes_follow(store: &mut Store) -> bool {
    let (Ok(table), Ok(status)) = (store.table(Target::Manager), ask_status(store)) else { return false };
    let roster = Roster::all(&status).only(|node| !table.is_lost(node));
    let until = Instant::now() + RENAME_WAIT;
    loop {
        let (calls, round) = roster.ask(|_| survey::status());
        let views = round.finish(call_nodes(store, calls));
        if views.values().all(|view| view.as_ref().is_ok_and(|view| view.epoch >= table.epoch)) {
            return true;
        }
        if Instant::now() >= until || interrupt::sleep(INTERRUPT_POLL).is_err() {
            return false;
        }
    }
}

/// Appends a suffix to a name. A name that is too long is truncated, and gets a hash so that it stays unique.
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

/// The limits that a cluster at `level` can give a keyspace that had the limits `saved`. Says so if they differ.
fn limits_at(level: Level, name: &str, saved: KeyspaceLimits) -> KeyspaceLimits {
    let limits = if level < Level::TWELVE { saved.before_level_twelve() } else { saved };
    if limits != saved {
        say(format_args!(
            "note: the keyspace {name:?} refuses writes when it is full, because its way of evicting needs level 12. \
             Once this cluster's upgrade is finished, run 'gtstore keyspace set {name} --when-full {}'",
            saved.when_full
        ));
    }
    limits
}
