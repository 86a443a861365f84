//! The rules by which keyspaces are created, renamed, changed and deleted (`docs/design/keyspaces.md`, "Keyspaces").
//!
//! ```text
//! created --delete, if eventual------------------------------------------> deleted
//!        '--delete, if strong--> draining --no transaction needs it any more--^
//! ```
//! Data is stored under a keyspace's id, and no id is used twice. So a keyspace that takes the name of a deleted one
//! cannot see any old data that is still on disk. The manager applies these rules to its table. Clients first try them
//! on a copy of the table, to learn which kind of error a refusal would be.

mod choice;
mod durability;
mod limits;
mod loss;
mod pops;
mod reads;
mod standby;
mod state;
#[cfg(test)]
mod tests;

pub use choice::{DatabaseOptions, KeyspaceChoice, NewKeyspace};
pub use limits::{KeyspaceLimits, LimitsChoice, WhenFull};
pub use loss::{Loss, LostCopies, SectorSet};
pub use pops::LostPops;
pub use reads::Reads;
pub use standby::{MIRROR_RECORDS, Standby};
pub use state::{KeyspaceState, SEAL_LIFTED};

use super::{Conflict, Durability, Keyspace, KeyspaceSettings, Level, NameError, Placement, Revision, Table};
use crate::limits::{FLUSH_DRAINING_MAX, FLUSH_IDS_MAX, KEYSPACE_IDS_MAX, REPLICAS_MAX};
use crate::types::{Epoch, KeyspaceId, NodeId};
use std::collections::BTreeSet;
use std::fmt;

/// A change of an existing keyspace. Repeating it has no further effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Edit {
    /// Delete the keyspace and all its keys, without first stopping its writes. Sent only below protocol level 11, or
    /// by clients of an earlier release.
    Delete,
    /// Rename the keyspace, without first stopping its writes. Sent only below protocol level 11, or by clients of an
    /// earlier release.
    Rename(String),
    /// Stop writes to the keyspace, so that it can be deleted or renamed, provided that it still has this name. The
    /// reply carries the seal's epoch.
    Seal(String),
    /// Delete the keyspace and all its keys, provided that its writes are still stopped by the given `Seal`.
    DeleteSealed {
        /// The epoch in which the keyspace's writes were stopped.
        seal: Epoch,
        /// The id that the keyspace had before its first flush. If the keyspace is gone, this tells whether it was
        /// deleted, or lives on under another id.
        origin: KeyspaceId,
    },
    /// Rename the keyspace, provided that its writes are still stopped by the given `Seal`.
    RenameSealed {
        /// The epoch in which the keyspace's writes were stopped.
        seal: Epoch,
        /// The new name.
        name: String,
    },
    /// Accept the data loss recorded up to this epoch, so that sectors that lost their majority are served again.
    AcceptLoss(Epoch),
    /// Change the keyspace's settings, but not its N. A different N is refused, because the sender may not know that N
    /// has changed.
    Set(KeyspaceSettings),
    /// Change the keyspace's settings, including N. A different N only [begins](Table::is_redistributing) the resize.
    Resize(KeyspaceSettings),
    /// Set the keyspace's limits.
    Limit(KeyspaceLimits),
    /// Change the keyspace's placement. This only [begins](Table::is_redistributing) the relocation.
    Place(Placement),
    /// Make this owner the leader of a keyspace that is together, whenever it is fit to lead.
    Lead(NodeId),
    /// Set what becomes of a popped element that may not have reached its client. Sent only from level 12 on.
    LostPops(LostPops),
    /// Set how the leader answers reads. Sent only from level 12 on.
    Reads(Reads),
    /// Make the keyspace a mirror's copy, which refuses the writes of clients. Sent only from level 13 on.
    MarkCopy {
        /// The name that the keyspace must still have.
        name: String,
        /// The request is refused if the keyspace was promoted after this epoch.
        seen: Epoch,
    },
    /// Let clients write a mirror's copy, provided that it still has this name. Sent only from level 13 on.
    Promote(String),
}

/// The keyspace settings given on a command line or in an HTTP query. A setting that was not given is `None`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SettingsChoice {
    /// The number of copies (N).
    pub n: Option<u8>,
    /// The read quorum (R).
    pub r: Option<u8>,
    /// The write quorum (W).
    pub w: Option<u8>,
    /// How concurrent writes are resolved.
    pub conflict: Option<Conflict>,
    /// When a replica may acknowledge a write.
    pub durability: Option<Durability>,
    /// Whether the keyspace is to be strong.
    pub strong: bool,
}

/// Why a keyspace cannot be created or changed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyspaceError {
    /// The name, settings or limits are invalid. The text says why.
    Invalid(String),
    /// The name is taken by another keyspace, or by one with different settings.
    Exists(String),
    /// The keyspace has changed since the operator reviewed it. The text says how.
    Outdated(String),
    /// The setting cannot be changed without endangering stored keys. The text says why.
    Fixed(&'static str),
    /// The cluster has reached its cap on keyspaces or on keyspace ids.
    Limit(String),
    /// The cluster's current state does not allow the change. The text says why.
    NotNow(String),
    /// The keyspace has been deleted.
    Deleted,
}

impl SettingsChoice {
    /// The settings to request: the chosen ones, with the rest taken from `base`. If N differs from that of `base`, R
    /// and W default to a majority of the new N.
    #[must_use]
    pub fn over(self, base: KeyspaceSettings) -> KeyspaceSettings {
        let (n, durability) = (self.n.unwrap_or(base.n), self.durability.unwrap_or(base.durability));
        if self.strong {
            return KeyspaceSettings::strong(n, durability);
        }
        let usual = if n == base.n { base } else { KeyspaceSettings::majority(n) };
        let (r, w) = (self.r.unwrap_or(usual.r), self.w.unwrap_or(usual.w));
        KeyspaceSettings { n, r, w, conflict: self.conflict.unwrap_or(base.conflict), durability }
    }
}

impl KeyspaceError {
    /// The error for changing the settings of a keyspace that is being resized from `n` to `next_n` copies.
    #[must_use]
    pub fn resizing(name: &str, n: u8, next_n: u8) -> Self {
        Self::NotNow(format!(
            "keyspace {name:?} is changing from n {n} to n {next_n}; wait for that (`gtstore cluster transfers \
             --watch`), or call it off (`gtstore cluster cancel`)"
        ))
    }
}

impl Keyspace {
    /// Whether the keyspace is deleted as far as clients can see, and is kept only until its transactions have ended.
    /// It then has no name, so no request can reach it.
    #[inline]
    #[must_use]
    pub fn is_draining(&self) -> bool {
        self.name.is_empty()
    }
}

impl Table {
    /// Adds a keyspace and returns its id. If one with the same name and settings exists, returns the id of that one.
    ///
    /// # Errors
    /// The name or the settings are invalid, the name is taken, or there are too many keyspaces.
    pub fn create_keyspace(
        &mut self,
        name: &str,
        settings: KeyspaceSettings,
    ) -> Result<KeyspaceId, KeyspaceError> {
        self.add_keyspace(name, self.with_defaults(name, settings), &BTreeSet::new())
    }

    /// Completes the settings of a request to create a keyspace, which has no field for the others.
    #[must_use]
    pub fn with_defaults(&self, name: &str, settings: KeyspaceSettings) -> NewKeyspace {
        let choice = KeyspaceChoice {
            settings: SettingsChoice { strong: settings.resolved().1, ..SettingsChoice::default() },
            // A manager of level 12 creates every such keyspace spread, and clients must foresee what it does.
            placement: (self.level < Level::THIRTEEN).then_some(Placement::Spread),
            ..KeyspaceChoice::default()
        };
        NewKeyspace { settings, ..self.new_keyspace(name, choice) }
    }

    /// Like [`create_keyspace`](Self::create_keyspace), with all settings given. A keyspace that is kept together
    /// avoids the owners that are `away`.
    ///
    /// # Errors
    /// As for [`create_keyspace`](Self::create_keyspace).
    pub fn add_keyspace(
        &mut self,
        name: &str,
        new: NewKeyspace,
        away: &BTreeSet<NodeId>,
    ) -> Result<KeyspaceId, KeyspaceError> {
        let (settings, is_strong) = new.settings.resolved();
        if is_strong && settings.durability == Durability::Memory {
            let text = "a strong keyspace needs the disk: its durability is sync or os";
            return Err(KeyspaceError::Invalid(text.to_owned()));
        }
        check_keyspace(name, &settings, self.n)?;
        if let Some((id, existing)) = self.keyspace(name) {
            let is_same = existing.settings == settings && id.is_strong() == is_strong;
            let text = format!("keyspace {name:?} exists with other settings; see `gtstore keyspace list`");
            return if is_same { Ok(id) } else { Err(KeyspaceError::Exists(text)) };
        }
        if self.keyspaces.len() >= self.level.keyspaces_max() {
            let count = self.keyspaces.len();
            let text = format!("there are {count} keyspaces already, the most there can be; delete one");
            return Err(KeyspaceError::Limit(text));
        }
        let id = self.unused_id(is_strong)?;
        self.set_lost_pops(id, new.lost_pops)?;
        self.keyspaces.insert(id, Keyspace { name: name.to_owned(), settings });
        if new.placement == Placement::Together {
            self.give_home(id, away);
        }
        Ok(id)
    }

    /// Changes a keyspace as of this table's epoch.
    ///
    /// # Errors
    /// The change is invalid or not safe. The table is then unchanged.
    pub fn edit_keyspace(&mut self, id: KeyspaceId, edit: &Edit) -> Result<(), KeyspaceError> {
        let Some(before) = self.keyspaces.get(&id).filter(|keyspace| !keyspace.is_draining()).cloned() else {
            return self.edit_gone(id, edit);
        };
        let after = match edit {
            Edit::Delete | Edit::Rename(_) | Edit::Seal(_) if id == KeyspaceId(0) => {
                let text = "the keyspace \"default\" serves requests that name none, so it cannot be deleted or \
                            renamed; `gtstore del --all` deletes its keys";
                return Err(KeyspaceError::Invalid(text.to_owned()));
            }
            Edit::AcceptLoss(seen) => return self.accept_loss(id, *seen),
            Edit::Place(placement) => return self.place(id, *placement),
            Edit::Lead(node) => return self.choose_leader(id, *node),
            Edit::LostPops(lost_pops) => return self.set_lost_pops(id, *lost_pops),
            Edit::Reads(reads) => return self.set_reads(id, *reads),
            Edit::Seal(name) | Edit::MarkCopy { name, .. } | Edit::Promote(name) if *name != before.name => {
                return Err(KeyspaceError::NotNow(SEAL_LIFTED.to_owned()));
            }
            Edit::Seal(_) => return self.seal(id),
            Edit::MarkCopy { seen, .. } => return self.mark_copy(id, *seen),
            Edit::Promote(_) => return self.promote(id),
            Edit::DeleteSealed { seal, .. } => return self.edit_sealed(id, *seal, &Edit::Delete),
            Edit::RenameSealed { name, .. } if *name == before.name => return Ok(()),
            Edit::RenameSealed { seal, name } => {
                return self.edit_sealed(id, *seal, &Edit::Rename(name.clone()));
            }
            Edit::Delete => id.is_strong().then(|| Keyspace { name: String::new(), ..before }),
            Edit::Rename(name) => {
                check_keyspace(name, &before.settings, self.n)?;
                if self.keyspace(name).is_some_and(|(other, _)| other != id) {
                    let text = format!("keyspace {name:?} exists; delete or rename that one first");
                    return Err(KeyspaceError::Exists(text));
                }
                // A rename lifts the keyspace's seal (its stop on writes). A delayed flush or delete that was requested
                // under the old name is then refused, and cannot hit the keyspace under its new name.
                if *name != before.name {
                    self.lift_seal(id);
                    // A mirror finds its copy by the name, so it writes a renamed one no more.
                    self.standbys.entry(id).and_modify(|it| *it = Standby::Promoted(self.epoch));
                }
                Some(Keyspace { name: name.clone(), ..before })
            }
            Edit::Set(settings) if settings.n != before.settings.n => {
                return Err(KeyspaceError::Invalid(format!(
                    "keyspace {:?} has n {}, not {}. Nothing was changed. `gtstore keyspace set --n` changes n",
                    before.name, before.settings.n, settings.n
                )));
            }
            Edit::Set(settings) | Edit::Resize(settings) => {
                let settings = check_change(id, before.settings, *settings).map_err(KeyspaceError::Fixed)?;
                if let Some(&next) = self.resize.next.get(&id) {
                    let is_repeat = settings == next || settings == before.settings;
                    return if is_repeat {
                        Ok(())
                    } else {
                        Err(KeyspaceError::resizing(&before.name, before.settings.n, next.n))
                    };
                }
                check_keyspace(&before.name, &settings, REPLICAS_MAX as u8)?;
                if settings.n != before.settings.n {
                    return self.begin_resize(id, settings);
                }
                if id.is_strong() && settings.durability != before.settings.durability {
                    self.begin_durability()?;
                }
                Some(Keyspace { settings, ..before })
            }
            Edit::Limit(limits) => {
                limits.permit(id, self.level)?;
                if *limits != self.limits_of(id) {
                    self.note_revision(id, &before);
                    self.set_limits(id, *limits);
                }
                return Ok(());
            }
        };
        self.revise(id, after);
        Ok(())
    }

    /// Whether a flush may replace the keyspace with an empty one. It may not if few keyspace ids are left, if there
    /// are too many keyspaces or too many are draining, or while the keyspace's number of copies or placement changes.
    /// Nor may it replace a mirror's copy.
    #[doc(hidden)]
    #[must_use]
    pub fn may_replace(&self, id: KeyspaceId) -> bool {
        let is_spare =
            |successor: KeyspaceId| usize::from(successor.0 - KeyspaceId::FIRST_STRONG.0) < FLUSH_IDS_MAX;
        self.level >= Level::ELEVEN
            && id.is_strong()
            && self.keyspaces.get(&id).is_some_and(|keyspace| !keyspace.is_draining())
            && self.unused_id(true).is_ok_and(is_spare)
            && self.draining().count() < FLUSH_DRAINING_MAX
            && self.keyspaces.len() < self.level.keyspaces_max()
            && !self.redistributes(id)
            && !self.is_copy(id)
    }

    /// Deletes a strong keyspace, and creates an empty one with the same name, settings, limits, home, origin
    /// and chosen leader. Returns the new id, or `None` unless a flush [may replace](Self::may_replace) the keyspace.
    pub fn replace_keyspace(&mut self, id: KeyspaceId) -> Option<KeyspaceId> {
        let keyspace = self.keyspaces.get(&id).filter(|_| self.may_replace(id))?.clone();
        let (successor, limits) = (self.unused_id(true).ok()?, self.limits_of(id));
        let state = KeyspaceState { origin: Some(self.origin_of(id)), ..KeyspaceState::default() };
        let (returns_pops, reads) = (self.returns_pops(id), self.reads_of(id));
        self.edit_keyspace(id, &Edit::Delete).ok()?;
        self.keyspaces.insert(successor, keyspace);
        self.set_limits(successor, limits);
        self.states.insert(successor, state);
        self.returning.extend(returns_pops.then_some(successor));
        self.reads.extend((reads == Reads::Leased).then_some((successor, reads)));
        if let Some(&home) = self.homes.now.get(&id) {
            self.homes.now.insert(successor, home);
        }
        if let Some(&leader) = self.chosen_leaders.get(&id) {
            self.chosen_leaders.insert(successor, leader);
        }
        Some(successor)
    }

    /// Removes a deleted strong keyspace from the table, once no transaction needs it any more.
    pub fn end_draining(&mut self, id: KeyspaceId) {
        if self.is_draining(id) {
            self.revise(id, None);
        }
    }

    /// Whether a keyspace is known to be deleted, so that its data can be dropped. It is false for an id that this
    /// table has never had, which may belong to a keyspace of a later table.
    #[inline]
    #[must_use]
    pub fn is_deleted(&self, id: KeyspaceId) -> bool {
        self.revisions.contains_key(&id) && !self.keyspaces.contains_key(&id)
    }

    /// Whether a keyspace is [draining](Keyspace::is_draining).
    #[inline]
    #[must_use]
    pub fn is_draining(&self, id: KeyspaceId) -> bool {
        self.revisions.contains_key(&id) && self.keyspaces.get(&id).is_some_and(Keyspace::is_draining)
    }

    /// The keyspaces that are draining.
    pub fn draining(&self) -> impl Iterator<Item = (KeyspaceId, KeyspaceSettings)> {
        let draining = self.keyspaces.iter().filter(|(_, keyspace)| keyspace.is_draining());
        draining.map(|(&id, keyspace)| (id, keyspace.settings))
    }

    /// The latest epoch in which any keyspace was renamed, changed or deleted; 0 if none ever was.
    #[must_use]
    pub fn revised_at(&self) -> Epoch {
        self.revisions.values().map(|revision| revision.epoch).max().unwrap_or_default()
    }

    /// Whether a keyspace has been renamed, changed or deleted after an epoch.
    #[doc(hidden)]
    #[must_use]
    pub fn is_revised_since(&self, id: KeyspaceId, epoch: Epoch) -> bool {
        self.revisions.get(&id).is_some_and(|revision| revision.epoch > epoch)
    }

    /// Finds a keyspace that differs between this table and `later` in a way that no recorded edit explains.
    pub(super) fn keyspace_lost_in(&self, later: &Table) -> Option<KeyspaceId> {
        self.keyspaces.keys().chain(self.revisions.keys()).copied().find(|id| {
            let (known, revision) = (self.keyspaces.get(id), later.revisions.get(id));
            // A change of the number of copies (N) is not recorded as a revision of the keyspace. The name still means
            // the same keyspace, so retries across the change need not end with an unknown outcome.
            let is_resized = later.resize.epoch > self.epoch;
            if revision == self.revisions.get(id) {
                let after = later.keyspaces.get(id);
                let is_same_name = after.map(|it| &it.name) == known.map(|it| &it.name);
                return after != known
                    && !(is_resized && is_same_name && later.first_n(*id) == self.first_n(*id));
            }
            // `origin` is a checksum of the keyspace's name and settings, fixed at its first rename or change. If that
            // has not happened yet, a change of the number of copies between the two tables may have changed the
            // checksum.
            let may_differ = is_resized && !self.revisions.contains_key(id);
            let origin = known.map(|known| self.origin(*id, known));
            revision.is_none_or(|it| it.epoch <= self.epoch || (Some(it.origin) != origin && !may_differ))
        })
    }

    /// The result of an edit of a keyspace that no longer exists. Deleting it again succeeds, as a harmless repeat. The
    /// exception is a keyspace that a flush has replaced by an empty one: its name still exists, so the deletion fails.
    fn edit_gone(&self, id: KeyspaceId, edit: &Edit) -> Result<(), KeyspaceError> {
        let origin = if let Edit::DeleteSealed { origin, .. } = edit { *origin } else { self.origin_of(id) };
        let is_replaced =
            self.keyspaces.iter().any(|(&other, it)| !it.is_draining() && self.origin_of(other) == origin);
        match edit {
            Edit::Delete | Edit::DeleteSealed { .. } | Edit::Seal(_) | Edit::RenameSealed { .. }
                if is_replaced =>
            {
                Err(KeyspaceError::NotNow(SEAL_LIFTED.to_owned()))
            }
            Edit::Delete | Edit::DeleteSealed { .. } => Ok(()),
            Edit::Seal(_)
            | Edit::Rename(_)
            | Edit::RenameSealed { .. }
            | Edit::AcceptLoss(_)
            | Edit::Set(_)
            | Edit::Resize(_)
            | Edit::Place(_)
            | Edit::Lead(_)
            | Edit::LostPops(_)
            | Edit::Reads(_)
            | Edit::MarkCopy { .. }
            | Edit::Promote(_)
            | Edit::Limit(_) => Err(KeyspaceError::Deleted),
        }
    }

    /// Replaces a keyspace, or removes it if `after` is `None`, and records a revision.
    fn revise(&mut self, id: KeyspaceId, after: Option<Keyspace>) {
        let before = self.keyspaces.get(&id).filter(|&before| Some(before) != after.as_ref()).cloned();
        let Some(before) = before else { return };
        self.note_revision(id, &before);
        if after.as_ref().is_none_or(Keyspace::is_draining) {
            self.lift_seal(id);
            self.limits.remove(&id);
            self.returning.remove(&id);
            self.reads.remove(&id);
            self.standbys.remove(&id);
            self.losses.remove(&id);
            self.resize.first_n.remove(&id);
            self.cancel_resize(|changing, _| changing == id);
            self.cancel_relocations(|changing| changing == id);
        }
        if let Some(after) = after {
            self.keyspaces.insert(id, after);
        } else {
            self.keyspaces.remove(&id);
            self.states.remove(&id);
            self.homes.now.remove(&id);
        }
    }

    fn note_revision(&mut self, id: KeyspaceId, before: &Keyspace) {
        let was_unsynced = before.settings.durability == Durability::Os
            || self.revisions.get(&id).is_some_and(|earlier| earlier.was_unsynced);
        self.revisions
            .insert(id, Revision { origin: self.origin(id, before), epoch: self.epoch, was_unsynced });
    }

    fn set_limits(&mut self, id: KeyspaceId, limits: KeyspaceLimits) {
        match limits {
            KeyspaceLimits::DEFAULT => self.limits.remove(&id),
            _ => self.limits.insert(id, limits),
        };
    }

    fn origin(&self, id: KeyspaceId, keyspace: &Keyspace) -> u32 {
        let KeyspaceSettings { n, r, w, conflict, durability } = keyspace.settings;
        let sum =
            || crc32c::crc32c(format!("{} {n} {r} {w} {conflict} {durability}", keyspace.name).as_bytes());
        self.revisions.get(&id).map_or_else(sum, |revision| revision.origin)
    }

    fn unused_id(&self, is_strong: bool) -> Result<KeyspaceId, KeyspaceError> {
        let first = if is_strong { KeyspaceId::FIRST_STRONG.0 } else { 0 };
        let used =
            self.keyspaces.keys().chain(self.revisions.keys()).filter(|id| id.is_strong() == is_strong);
        let next = used.max().map_or(first, |last| last.0.saturating_add(1));
        if usize::from(next - first) < KEYSPACE_IDS_MAX {
            return Ok(KeyspaceId(next));
        }
        Err(KeyspaceError::Limit(format!(
            "this cluster has created {KEYSPACE_IDS_MAX} keyspaces of this kind, the most it can, deleted ones \
             included; empty one with `gtstore del --all`, and rename it"
        )))
    }
}

fn check_keyspace(name: &str, settings: &KeyspaceSettings, n_max: u8) -> Result<(), KeyspaceError> {
    Keyspace::check(name, settings, n_max).map_err(|error| {
        KeyspaceError::Invalid(match error {
            NameError::BadName => format!("{name:?} is no keyspace name: 1 to 64 of a-z A-Z 0-9 _ . -"),
            NameError::BadQuorum { n_max } => {
                format!("a keyspace needs 1 <= r <= n, 1 <= w <= n and n <= {n_max}")
            }
        })
    })
}

/// Returns the requested settings in the form that the table stores, or the reason why they are unsafe for stored keys.
fn check_change(
    id: KeyspaceId,
    before: KeyspaceSettings,
    asked: KeyspaceSettings,
) -> Result<KeyspaceSettings, &'static str> {
    let (after, is_strong) = asked.resolved();
    let is_in_memory = |settings: KeyspaceSettings| settings.durability == Durability::Memory;
    Err(if is_strong && !id.is_strong() {
        "an eventual keyspace cannot become strong: strong keys are stored in another form"
    } else if id.is_strong() && after != KeyspaceSettings::strong(after.n, after.durability).resolved().0 {
        "the settings of a strong keyspace cannot be changed, except for n and the durability: its guarantees rest on \
         majorities"
    } else if after.conflict != before.conflict {
        match after.conflict {
            Conflict::Lww => {
                "the conflict policy cannot be changed: siblings that nobody has resolved would be lost"
            }
            Conflict::Siblings => {
                "the conflict policy cannot be changed: values that were overwritten could return"
            }
        }
    } else if is_in_memory(after) != is_in_memory(before) {
        "durability cannot be changed to or from memory: a restart would find only a part of the writes on the disk"
    } else {
        return Ok(after);
    })
}

impl fmt::Display for KeyspaceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyspaceError::Invalid(text)
            | KeyspaceError::Exists(text)
            | KeyspaceError::Outdated(text)
            | KeyspaceError::Limit(text)
            | KeyspaceError::NotNow(text) => f.write_str(text),
            KeyspaceError::Fixed(why) => write!(
                f,
                "{why}. Nothing was changed. Create a keyspace with the new settings, and copy the keys with \
                 `gtstore export` and `gtstore import`"
            ),
            KeyspaceError::Deleted => {
                f.write_str("the keyspace has been deleted; see `gtstore keyspace list`")
            }
        }
    }
}
