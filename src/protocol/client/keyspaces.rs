//! The calls that create, change and delete keyspaces, for `Store` and the HTTP gateway.
//!
//! Each is first tried on a copy of the manager's table. That finds the keyspace's id, and gives a refusal its kind:
//! the manager's own is only a text.

use super::{Answer, Call, Error, ErrorKind, Outcome, Target};
use crate::ring::{
    Edit, Keyspace, KeyspaceError, KeyspaceLimits, KeyspaceSettings, LimitsChoice, SettingsChoice, Table,
};
use crate::types::KeyspaceId;
use crate::wire::client::{ClientReply, ClientRequest, Reason, v1};

/// A keyspace and its settings.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct KeyspaceInfo {
    /// Its number, which stays when it is renamed and is never used again. [`KeyspaceId::is_strong`] tells its kind.
    pub id: KeyspaceId,
    /// Its name.
    pub name: String,
    /// Its settings.
    pub settings: KeyspaceSettings,
}

/// A request for the manager that has passed the table's rules.
#[derive(Clone, Debug)]
pub struct KeyspaceCall {
    request: ClientRequest,
    /// The keyspace afterwards, or before its deletion.
    keyspace: KeyspaceInfo,
    /// Its limits after this request, and after the [sequel](Self::sequel).
    limits: [KeyspaceLimits; 2],
    /// The N that it is then on its way to.
    next_n: Option<u8>,
    /// It is a creation of a keyspace that exists.
    is_repeat: bool,
}

impl KeyspaceInfo {
    #[doc(hidden)]
    pub fn new((id, Keyspace { name, settings }): (KeyspaceId, &Keyspace)) -> Self {
        Self { id, name: name.clone(), settings: *settings }
    }

    #[doc(hidden)]
    pub fn named(table: &Table, name: &str) -> Result<Self, Error> {
        table.keyspace(name).map(Self::new).ok_or_else(|| {
            let text = format!("there is no keyspace {name:?}; see `gtstore keyspace list`");
            Error { reason: Some(Reason::UnknownKeyspace), ..Error::new(ErrorKind::Usage, text) }
        })
    }
}

impl KeyspaceCall {
    /// Creates a keyspace, if `table` allows it.
    pub fn create(mut table: Table, name: &str, settings: KeyspaceSettings) -> Result<Self, Error> {
        let (is_repeat, limits) = (table.keyspace(name).is_some(), [table.limits_named(name); 2]);
        let id = table.create_keyspace(name, settings).map_err(refusal)?;
        let next_n = table.next_n(id);
        let request = ClientRequest::CreateKeyspace { name: name.to_owned(), settings };
        Ok(Self { request, keyspace: KeyspaceInfo::named(&table, name)?, limits, next_n, is_repeat })
    }

    /// Changes a keyspace, if `table` allows it.
    pub fn edit(mut table: Table, name: &str, edit: &Edit) -> Result<Self, Error> {
        let before = KeyspaceInfo::named(&table, name)?;
        table.edit_keyspace(before.id, edit).map_err(refusal)?;
        let after = table.keyspaces.get(&before.id).filter(|after| !after.is_draining());
        let after = after.map(|after| KeyspaceInfo::new((before.id, after)));
        let (request, limits) = (edit.request(before.id), [table.limits_of(before.id); 2]);
        let next_n = table.next_n(before.id);
        Ok(Self { request, keyspace: after.unwrap_or(before), limits, next_n, is_repeat: false })
    }

    /// Changes the settings that `choice` names. Naming the N that a keyspace is changing to repeats that request.
    pub fn set(table: Table, name: &str, choice: SettingsChoice) -> Result<Self, Error> {
        let KeyspaceInfo { id, settings, .. } = KeyspaceInfo::named(&table, name)?;
        let base = match (table.resize.next.get(&id), choice.n) {
            (Some(next), Some(n)) if n == next.n => *next,
            (Some(next), Some(_)) => return Err(refusal(KeyspaceError::resizing(name, settings.n, next.n))),
            (None, _) | (_, None) => settings,
        };
        let edit = if choice.n.is_some_and(|n| n != settings.n) { Edit::Resize } else { Edit::Set };
        Self::edit(table, name, &edit(choice.over(base)))
    }

    /// Has the keyspace get these limits too. A creation changes nothing that exists.
    pub fn limited(mut self, choice: LimitsChoice) -> Result<Self, Error> {
        let [present, wanted] = [self.limits[0], choice.over(self.limits[0])];
        wanted.check(self.keyspace.id).map_err(|text| refusal(KeyspaceError::Invalid(text)))?;
        if self.is_repeat && wanted != present {
            let name = &self.keyspace.name;
            let text =
                format!("keyspace {name:?} exists with other limits: {present}; see `gtstore keyspace set`");
            return Err(refusal(KeyspaceError::Exists(text)));
        }
        self.limits[1] = wanted;
        Ok(self)
    }

    /// The keyspace's limits in the end.
    pub fn limits(&self) -> KeyspaceLimits {
        self.limits[1]
    }

    /// The N that the keyspace is on its way to afterwards, if it is changing.
    pub fn next_n(&self) -> Option<u8> {
        self.next_n
    }

    /// The call that must follow once this one has returned `done`. The messages of released clients have no place
    /// for limits, so those take one of their own.
    pub fn sequel(&self, done: &KeyspaceInfo) -> Option<Self> {
        let [present, wanted] = self.limits;
        (present != wanted).then(|| Self {
            request: Edit::Limit(wanted).request(done.id),
            keyspace: done.clone(),
            limits: [wanted; 2],
            next_n: self.next_n,
            is_repeat: false,
        })
    }

    /// The call to the manager.
    pub fn call(&self) -> Call {
        Call::Ask { to: Target::Manager, request: self.request.clone() }
    }

    /// Reads the outcome of the [call](Self::call).
    pub fn finish(self, outcome: Outcome) -> Result<KeyspaceInfo, Error> {
        match outcome {
            Ok(Answer::Told(ClientReply::KeyspaceCreated(id))) => Ok(KeyspaceInfo { id, ..self.keyspace }),
            Ok(_) => Err(Error::new(
                ErrorKind::Refused,
                "the manager does not know this request; upgrade the servers",
            )),
            Err(error) if error.kind == ErrorKind::Refused || v1::is_declined(&error.text) => Err(error),
            // The manager has just sent its table, so the request may well have reached it.
            Err(error) => {
                let text =
                    format!("{}; whether it was done is not known: see `gtstore keyspace list`", error.text);
                Err(Error::new(ErrorKind::Unknown, text))
            }
        }
    }
}

fn refusal(error: KeyspaceError) -> Error {
    let kind = match error {
        KeyspaceError::Invalid(_) | KeyspaceError::Fixed(_) | KeyspaceError::Deleted => ErrorKind::Usage,
        KeyspaceError::Exists(_) => ErrorKind::Conflict,
        KeyspaceError::Limit(_) | KeyspaceError::NotNow(_) => ErrorKind::Refused,
    };
    Error::new(kind, error.to_string())
}
