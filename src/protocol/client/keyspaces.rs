//! The calls that create, change and delete keyspaces, for `Store` and the HTTP gateway.
//!
//! Each change is first tried on a copy of the manager's table. That finds the keyspace's id, and gives errors their
//! `ErrorKind`, since the manager's own refusal is only a text. A deletion or a rename takes two requests, of which the
//! first seals the keyspace.

use super::{Answer, Call, Error, ErrorKind, Outcome, Target};
use crate::ring::{
    Edit, Keyspace, KeyspaceChoice, KeyspaceError, KeyspaceLimits, KeyspaceSettings, Level, LimitsChoice,
    LostPops, Placement, Reads, SEAL_LIFTED, SettingsChoice, Table,
};
use crate::types::{Epoch, KeyspaceId};
use crate::wire::client::{ClientReply, ClientRequest, Reason, v1};

/// A keyspace and its settings.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct KeyspaceInfo {
    /// The keyspace's id, which survives a rename and is never reused. [`KeyspaceId::is_strong`] tells its kind.
    pub id: KeyspaceId,
    /// The keyspace's name.
    pub name: String,
    /// The keyspace's settings.
    pub settings: KeyspaceSettings,
}

/// What the table says of a keyspace beside its name and settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyspaceDetails {
    /// The limits on its size and its requests.
    pub limits: KeyspaceLimits,
    /// Whether its keys share one set of owners.
    pub placement: Placement,
    /// What becomes of a popped element that may not have reached its client.
    pub lost_pops: LostPops,
    /// How its leader answers reads.
    pub reads: Reads,
    /// The N that the keyspace is being resized to, if any.
    pub next_n: Option<u8>,
    /// The placement that the keyspace is being relocated to, if any.
    pub next_placement: Option<Placement>,
}

/// A request to the manager to create or change a keyspace. It has already been tried, with success, on a local copy of
/// the manager's table.
#[derive(Clone, Debug)]
pub struct KeyspaceCall {
    request: ClientRequest,
    /// The keyspace as it will be after the change. For a deletion, it is the keyspace as it was before.
    keyspace: KeyspaceInfo,
    /// The keyspace's details after this request.
    details: KeyspaceDetails,
    /// The details that the caller wants. A further request sets each one that differs from `details`.
    wanted: KeyspaceDetails,
    /// The cluster's level.
    level: Level,
    purpose: Purpose,
    /// Set if this request only seals the keyspace, which stops its writes. It is the deletion or rename to request
    /// once the seal is confirmed.
    order: Option<Order>,
}

/// What the request of a [`KeyspaceCall`] is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Purpose {
    /// It creates or changes a keyspace.
    Change,
    /// It creates a keyspace that already exists.
    Repeat,
    /// It sets one of the details, after an earlier request has given the keyspace its settings. The value has the
    /// details from before this request.
    Detail(KeyspaceDetails),
}

/// A change that first needs the keyspace's writes to be stopped (a seal). Otherwise a delayed request could take
/// effect late, and destroy writes made in the meantime.
#[derive(Clone, Debug)]
enum Order {
    Delete { origin: KeyspaceId },
    Rename(String),
}

/// What follows a [`KeyspaceCall`] that has succeeded.
#[derive(Debug)]
pub enum Progress {
    /// The change is complete, and this is the keyspace afterwards, or before its deletion.
    Done(KeyspaceInfo),
    /// The change needs this call too.
    Next(Box<KeyspaceCall>),
}

impl Order {
    fn under(self, seal: Epoch) -> Edit {
        match self {
            Self::Delete { origin } => Edit::DeleteSealed { seal, origin },
            Self::Rename(name) => Edit::RenameSealed { seal, name },
        }
    }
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

impl KeyspaceDetails {
    /// Reads the details of a keyspace from the table.
    #[must_use]
    pub fn of(table: &Table, id: KeyspaceId) -> Self {
        Self {
            limits: table.limits_of(id),
            placement: table.placement_of(id),
            lost_pops: table.lost_pops_of(id),
            reads: table.reads_of(id),
            next_n: table.next_n(id),
            next_placement: table.next_placement(id),
        }
    }
}

impl KeyspaceCall {
    /// Creates a keyspace, if `table` allows it.
    pub fn create(mut table: Table, name: &str, settings: KeyspaceSettings) -> Result<Self, Error> {
        let purpose = if table.keyspace(name).is_some() { Purpose::Repeat } else { Purpose::Change };
        let id = table.create_keyspace(name, settings).map_err(refusal)?;
        let details = KeyspaceDetails::of(&table, id);
        let request = ClientRequest::CreateKeyspace { name: name.to_owned(), settings };
        Ok(Self {
            request,
            keyspace: KeyspaceInfo::named(&table, name)?,
            details,
            wanted: details,
            level: table.level,
            purpose,
            order: None,
        })
    }

    /// Changes a keyspace, if `table` allows it.
    pub fn edit(mut table: Table, name: &str, edit: &Edit) -> Result<Self, Error> {
        let before = KeyspaceInfo::named(&table, name)?;
        let origin = table.origin_of(before.id);
        table.edit_keyspace(before.id, edit).map_err(refusal)?;
        let after = table.keyspaces.get(&before.id).filter(|after| !after.is_draining());
        let after = after.map(|after| KeyspaceInfo::new((before.id, after)));
        let order = match edit {
            _ if table.level < Level::ELEVEN => None,
            Edit::Delete => Some(Order::Delete { origin }),
            Edit::Rename(new) => (new != name).then(|| Order::Rename(new.clone())),
            Edit::Set(_) | Edit::Resize(_) | Edit::Limit(_) | Edit::Place(_) | Edit::LostPops(_) => None,
            Edit::AcceptLoss(_)
            | Edit::Seal(_)
            | Edit::DeleteSealed { .. }
            | Edit::RenameSealed { .. }
            | Edit::Lead(_)
            | Edit::MarkCopy { .. }
            | Edit::Promote(_)
            | Edit::Reads(_) => None,
        };
        let seal = Edit::Seal(before.name.clone());
        let request = if order.is_some() { &seal } else { edit }.request(before.id);
        let details = KeyspaceDetails::of(&table, before.id);
        Ok(Self {
            request,
            keyspace: after.unwrap_or(before),
            details,
            wanted: details,
            level: table.level,
            purpose: Purpose::Change,
            order,
        })
    }

    /// Builds the request by which an operator accepts that a keyspace has lost data, so that the affected keys are
    /// served again. It covers the losses recorded up to epoch `seen`, or up to the epoch of `table` if `seen` is
    /// `None`.
    pub fn accept_loss(table: Table, name: &str, seen: Option<Epoch>) -> Result<Self, Error> {
        let seen = seen.map_or(table.epoch, |seen| seen.min(table.epoch));
        Self::edit(table, name, &Edit::AcceptLoss(seen))
    }

    /// Builds the request that changes the settings given in `choice`. If the keyspace is already changing to the
    /// number of copies (N) that `choice` names, the request repeats that change.
    pub fn set(table: Table, name: &str, choice: SettingsChoice) -> Result<Self, Error> {
        let KeyspaceInfo { id, settings, .. } = KeyspaceInfo::named(&table, name)?;
        if choice == SettingsChoice::default() && table.has_become_synced(id) {
            // No setting is to change, so the caller only wants to set details. Send a request about limits, because a
            // request that repeats the settings would include the durability `sync`, and the manager would then wait
            // for every owner.
            let limits = table.limits_of(id);
            return Self::edit(table, name, &Edit::Limit(limits));
        }
        let base = match (table.resize.next.get(&id), choice.n) {
            (Some(next), Some(n)) if n == next.n => *next,
            (Some(next), Some(_)) => return Err(refusal(KeyspaceError::resizing(name, settings.n, next.n))),
            (None, _) | (_, None) => settings,
        };
        let edit = if choice.n.is_some_and(|n| n != settings.n) { Edit::Resize } else { Edit::Set };
        Self::edit(table, name, &edit(choice.over(base)))
    }

    /// Also sets the limits, the lost pops and the reads of `choice`. A placement takes a call of its own, since it may
    /// have to wait for moves.
    pub fn with_details(self, choice: KeyspaceChoice) -> Result<Self, Error> {
        self.limited(choice.limits)?.with_lost_pops(choice.lost_pops)?.with_reads(choice.reads)
    }

    /// Also sets these limits. A creation fails if the keyspace already exists with different limits.
    fn limited(mut self, choice: LimitsChoice) -> Result<Self, Error> {
        let [present, wanted] = [self.details.limits, choice.over(self.details.limits)];
        wanted.permit(self.keyspace.id, self.level).map_err(refusal)?;
        if self.purpose == Purpose::Repeat && wanted != present {
            let name = &self.keyspace.name;
            let text =
                format!("keyspace {name:?} exists with other limits: {present}; see `gtstore keyspace set`");
            return Err(refusal(KeyspaceError::Exists(text)));
        }
        self.wanted.limits = wanted;
        Ok(self)
    }

    /// Also sets what becomes of lost pops, if `choice` says. A creation fails if the keyspace already exists with the
    /// other setting.
    fn with_lost_pops(mut self, choice: Option<LostPops>) -> Result<Self, Error> {
        let [present, wanted] = [self.details.lost_pops, choice.unwrap_or(self.details.lost_pops)];
        wanted.check(self.keyspace.id, self.level).map_err(refusal)?;
        if self.purpose == Purpose::Repeat && wanted != present {
            let name = &self.keyspace.name;
            let text = format!(
                "keyspace {name:?} exists, and is set to {present} lost pops; see `gtstore keyspace set`"
            );
            return Err(refusal(KeyspaceError::Exists(text)));
        }
        self.wanted.lost_pops = wanted;
        Ok(self)
    }

    /// Also sets how reads are answered, if `choice` says. A creation fails if the keyspace already exists with the
    /// other setting.
    fn with_reads(mut self, choice: Option<Reads>) -> Result<Self, Error> {
        let [present, wanted] = [self.details.reads, choice.unwrap_or(self.details.reads)];
        wanted.check(self.keyspace.id, self.level).map_err(refusal)?;
        if self.purpose == Purpose::Repeat && wanted != present {
            let name = &self.keyspace.name;
            let text =
                format!("keyspace {name:?} exists, and has {present} reads; see `gtstore keyspace set`");
            return Err(refusal(KeyspaceError::Exists(text)));
        }
        self.wanted.reads = wanted;
        Ok(self)
    }

    /// The details that the keyspace will have once all calls are done.
    pub fn final_details(&self) -> KeyspaceDetails {
        self.wanted
    }

    /// Whether this call only seals the keyspace, which stops its writes. Such a call deletes or renames nothing,
    /// whatever its outcome.
    pub fn only_seals(&self) -> bool {
        self.order.is_some()
    }

    /// The call to the manager.
    pub fn call(&self) -> Call {
        Call::Ask { to: Target::Manager, request: self.request.clone() }
    }

    /// Reads the outcome of the [call](Self::call).
    pub fn finish(mut self, outcome: Outcome) -> Result<Progress, Error> {
        match (outcome, self.order.take()) {
            (Ok(Answer::Told(ClientReply::KeyspaceCreated(id))), None) => Ok(self.after_change(id)),
            (Ok(Answer::Told(ClientReply::TableIsCurrent(seal))), Some(order)) => {
                Ok(Progress::Next(Box::new(Self {
                    request: order.under(seal).request(self.keyspace.id),
                    ..self
                })))
            }
            (Ok(Answer::Told(ClientReply::Data(_))), Some(_)) => Err(Error::new(
                ErrorKind::Failed,
                "too few nodes have confirmed that they take no more writes for the keyspace; nothing was changed; \
                 start or evict the nodes that `gtstore health` names",
            )),
            (outcome, _) if let Purpose::Detail(before) = self.purpose => {
                Err(self.without_details(before, &outcome.err().unwrap_or_else(unknown_request)))
            }
            (Ok(_), _) => Err(unknown_request()),
            (Err(error), _) if error.text == SEAL_LIFTED => Err(Error::new(ErrorKind::Failed, error.text)),
            (Err(error), _) if error.text.ends_with(Table::SYNC_UNCONFIRMED) => {
                Err(Error::new(ErrorKind::Unknown, error.text))
            }
            (Err(error), _) if is_without_effect(&error) => Err(error),
            (Err(error), Some(_)) => {
                Err(Error::new(ErrorKind::Failed, format!("{}; nothing was changed", error.text)))
            }
            // The outcome is unknown. The manager was reachable a moment ago, when it sent its table, so it may well
            // have received and applied this request.
            (Err(error), None) => {
                let text =
                    format!("{}; whether it was done is not known: see `gtstore keyspace list`", error.text);
                Err(Error::new(ErrorKind::Unknown, text))
            }
        }
    }

    /// Completes the change, or continues with a request that sets a detail. Each needs its own request, because the
    /// released messages have no field for it.
    fn after_change(self, id: KeyspaceId) -> Progress {
        let keyspace = KeyspaceInfo { id, ..self.keyspace };
        let KeyspaceDetails { limits, lost_pops, reads, .. } = self.wanted;
        let (edit, details) = if limits != self.details.limits {
            (Edit::Limit(limits), KeyspaceDetails { limits, ..self.details })
        } else if lost_pops != self.details.lost_pops {
            (Edit::LostPops(lost_pops), KeyspaceDetails { lost_pops, ..self.details })
        } else if reads != self.details.reads {
            (Edit::Reads(reads), KeyspaceDetails { reads, ..self.details })
        } else {
            return Progress::Done(keyspace);
        };
        let (request, purpose) = (edit.request(id), Purpose::Detail(self.details));
        Progress::Next(Box::new(Self { request, keyspace, details, purpose, ..self }))
    }

    /// The error for a failed request that sets a detail. Its text says that the rest of the change was made.
    /// `before` has the details from before that request.
    fn without_details(&self, before: KeyspaceDetails, cause: &Error) -> Error {
        let (name, why) = (&self.keyspace.name, &cause.text);
        let unset = [
            (before.limits != self.wanted.limits).then_some("limits"),
            (before.lost_pops != self.wanted.lost_pops).then_some("policy for lost pops"),
            (before.reads != self.wanted.reads).then_some("policy for reads"),
        ];
        let (is_plural, unset) = (unset[0].is_some(), Vec::from_iter(unset.into_iter().flatten()));
        let (verb, them) = if is_plural || unset.len() > 1 { ("are", "them") } else { ("is", "it") };
        let what = unset.join(" and its ");
        let (kind, state) = match is_without_effect(cause) {
            true => (cause.kind, format!("{verb} not")),
            false => (ErrorKind::Unknown, "may not be".to_owned()),
        };
        let text = format!(
            "keyspace {name:?} has its settings, but its {what} {state} set: {why}; set {them} with `gtstore keyspace \
             set`"
        );
        Error::new(kind, text)
    }
}

/// Whether the error proves that the manager has not applied the request.
fn is_without_effect(error: &Error) -> bool {
    error.kind == ErrorKind::Refused || v1::is_declined(&error.text)
}

fn unknown_request() -> Error {
    Error::new(ErrorKind::Refused, "the manager does not know this request; upgrade the servers")
}

fn refusal(error: KeyspaceError) -> Error {
    let kind = match error {
        KeyspaceError::Invalid(_) | KeyspaceError::Fixed(_) | KeyspaceError::Deleted => ErrorKind::Usage,
        KeyspaceError::Exists(_) | KeyspaceError::Outdated(_) => ErrorKind::Conflict,
        KeyspaceError::Limit(_) | KeyspaceError::NotNow(_) => ErrorKind::Refused,
    };
    Error::new(kind, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ClusterId;
    use crate::wire::client::Objection;

    #[test]
    fn a_change_that_must_wait_says_that_it_may_be_retried() {
        let more = SettingsChoice { n: Some(2), ..SettingsChoice::default() };
        let too_early =
            KeyspaceCall::set(Table::new(ClusterId(1), 1, 1), Keyspace::DEFAULT, more).unwrap_err();
        for error in [too_early, refusal(KeyspaceError::resizing("carts", 1, 3))] {
            assert_eq!(Objection::of(&error), Some(Objection::NotYet), "{error}");
        }
    }

    #[test]
    fn limits_lost_pops_and_reads_are_each_set_by_a_request_after_the_creation() {
        let settings = KeyspaceSettings::strong(1, crate::ring::Durability::Os);
        let bound = LimitsChoice { bytes_max: Some(1 << 30), ..LimitsChoice::default() };
        let create = KeyspaceCall::create(Table::new(ClusterId(1), 1, 1), "jobs", settings).unwrap();
        let call = create.limited(bound).unwrap().with_lost_pops(Some(LostPops::Drop)).unwrap();
        let mut call = call.with_reads(Some(Reads::Leased)).unwrap();
        let id = KeyspaceId::FIRST_STRONG;
        let granted = || Ok(Answer::Told(ClientReply::KeyspaceCreated(id)));
        for (edit, said) in [
            (Edit::Limit(call.final_details().limits), "its limits and its policy for lost pops and its"),
            (Edit::LostPops(LostPops::Drop), "lost pops and its policy for reads are not set"),
            (Edit::Reads(Reads::Leased), "but its policy for reads is not set"),
        ] {
            let Ok(Progress::Next(next)) = call.finish(granted()) else { panic!("{edit:?} is not sent") };
            call = *next;
            assert_eq!(call.request, edit.request(id));
            let error = call.clone().finish(Err(Error::new(ErrorKind::Refused, "busy"))).unwrap_err();
            assert!(error.text.contains(said), "{error}");
        }
        assert!(matches!(call.finish(granted()), Ok(Progress::Done(_))));
    }

    #[test]
    fn a_failure_to_set_the_limits_does_not_say_that_nothing_was_done() {
        let (id, name, settings) = (KeyspaceId(1), "cache".to_owned(), KeyspaceSettings::majority(1));
        let details = KeyspaceDetails::of(&Table::new(ClusterId(1), 1, 1), id);
        let limits = KeyspaceLimits { bytes_max: 1 << 30, ..KeyspaceLimits::DEFAULT };
        let create = KeyspaceCall {
            request: ClientRequest::CreateKeyspace { name: name.clone(), settings },
            keyspace: KeyspaceInfo { id, name, settings },
            details,
            wanted: KeyspaceDetails { limits, ..details },
            level: Level::NEWEST,
            purpose: Purpose::Change,
            order: None,
        };
        let busy = Error::new(ErrorKind::Refused, "nothing was changed: try again");
        assert_eq!(create.clone().finish(Err(busy.clone())).unwrap_err().kind, ErrorKind::Refused);

        let created = create.finish(Ok(Answer::Told(ClientReply::KeyspaceCreated(id))));
        let Ok(Progress::Next(limit)) = created else { panic!("{created:?}") };
        for (cause, kind, said) in [
            (busy, ErrorKind::Refused, "limits are not set"),
            (Error::new(ErrorKind::Failed, v1::NO_MAJORITY), ErrorKind::Failed, "limits are not set"),
            (Error::new(ErrorKind::Timeout, "no reply"), ErrorKind::Unknown, "limits may not be set"),
        ] {
            let error = limit.clone().finish(Err(cause)).unwrap_err();
            assert_eq!(error.kind, kind);
            assert!(error.text.contains(said) && error.text.contains("keyspace set"), "{error}");
        }
    }
}
