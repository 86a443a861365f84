//! The methods of [`Store`] that list, create, change and delete keyspaces.

use super::Store;
use crate::{Error, ErrorKind, KeyspaceInfo, KeyspaceSettings, Target};
use gtstore_protocol::client::keyspaces::{KeyspaceCall, Progress};
use gtstore_protocol::ring::{Edit, SettingsChoice};

/// # Keyspaces
/// Changes need the manager among the store's addresses. They return once the nodes that are up know of them. After
/// [`ErrorKind::Unknown`], [`keyspaces`](Self::keyspaces) shows what happened.
impl Store {
    /// All keyspaces.
    ///
    /// # Errors
    /// No server replies.
    pub fn keyspaces(&mut self) -> Result<Vec<KeyspaceInfo>, Error> {
        let table = self.table(Target::Any)?;
        Ok(table.keyspaces.iter().map(|(&id, keyspace)| KeyspaceInfo::new((id, keyspace))).collect())
    }

    /// Creates a keyspace, unless it exists with these settings. Start from [`KeyspaceSettings::majority`] or
    /// [`KeyspaceSettings::strong`]. To use it, open a store with its name in
    /// [`StoreOptions::keyspace`](super::StoreOptions::keyspace).
    ///
    /// # Errors
    /// [`ErrorKind::Conflict`] if the keyspace exists with other settings. Another kind if the name or settings are
    /// invalid, or the manager does not reply.
    pub fn create_keyspace(&mut self, name: &str, settings: KeyspaceSettings) -> Result<KeyspaceInfo, Error> {
        let call = KeyspaceCall::create(self.table(Target::Manager)?, name, settings)?;
        self.keyspace_call(call)
    }

    /// Changes an eventual keyspace's R and W for later requests, or any keyspace's durability between `sync` and `os`.
    /// A strong keyspace's change to `sync` needs all nodes, and succeeds once they have synced its earlier writes.
    ///
    /// # Errors
    /// A setting that cannot be changed differs from the present one, the keyspace does not exist, or the manager does
    /// not reply.
    pub fn set_keyspace(&mut self, name: &str, settings: KeyspaceSettings) -> Result<KeyspaceInfo, Error> {
        self.edit_keyspace(name, &Edit::Set(settings))
    }

    /// Begins to change a keyspace's number of copies, with majorities for R and W. [`keyspaces`](Self::keyspaces)
    /// shows the old settings until the copies have arrived.
    ///
    /// # Errors
    /// Sectors are moving, nodes are down or too few, the keyspace does not exist, or the manager does not reply.
    pub fn resize_keyspace(&mut self, name: &str, n: u8) -> Result<KeyspaceInfo, Error> {
        let choice = SettingsChoice { n: Some(n), ..SettingsChoice::default() };
        let call = KeyspaceCall::set(self.table(Target::Manager)?, name, choice)?;
        self.keyspace_call(call)
    }

    /// Renames a keyspace. Its keys stay, and requests with the old name are refused.
    ///
    /// # Errors
    /// [`ErrorKind::Conflict`] if the new name is taken. Another kind if the keyspace is `default` or does not exist,
    /// the manager does not reply, or too few nodes are up to stop the keyspace's writes.
    pub fn rename_keyspace(&mut self, name: &str, new_name: &str) -> Result<KeyspaceInfo, Error> {
        self.edit_keyspace(name, &Edit::Rename(new_name.to_owned()))
    }

    /// Deletes a keyspace with all its keys, for good. The name is free at once.
    ///
    /// # Errors
    /// The keyspace is `default` or does not exist, the manager does not reply, or too few nodes are up to stop the
    /// keyspace's writes.
    pub fn delete_keyspace(&mut self, name: &str) -> Result<(), Error> {
        self.edit_keyspace(name, &Edit::Delete).map(drop)
    }

    #[doc(hidden)]
    pub fn keyspace_call(&mut self, call: KeyspaceCall) -> Result<KeyspaceInfo, Error> {
        let (outcome, is_in_doubt) = self.tracking(|store| store.call(call.call()));
        let is_in_doubt = is_in_doubt && !call.only_seals();
        let progress = call.finish(outcome).map_err(|error| {
            if !is_in_doubt || error.kind == ErrorKind::Unknown {
                return error;
            }
            let text =
                format!("{error}; an attempt without a reply may have done it: see `gtstore keyspace list`");
            Error::new(ErrorKind::Unknown, text)
        })?;
        match progress {
            Progress::Done(keyspace) => Ok(keyspace),
            Progress::Next(call) => self.keyspace_call(*call),
        }
    }

    fn edit_keyspace(&mut self, name: &str, edit: &Edit) -> Result<KeyspaceInfo, Error> {
        let call = KeyspaceCall::edit(self.table(Target::Manager)?, name, edit)?;
        self.keyspace_call(call)
    }
}
