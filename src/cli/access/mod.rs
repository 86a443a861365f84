//! `whoami`, `user`, `token` and `security`: sends their requests, and waits until the nodes have confirmed a change.

pub(super) mod password;
pub(super) mod redis_password;
pub(super) mod security;
pub(super) mod tokens;
mod unready;
pub(super) mod users;

pub(super) use security::security_statuses;

use super::ask::{ask_one, with_names};
use super::exit::{CommandResult, Exit, Failure};
use super::interrupt;
use super::output::{Output, cells, object};
use crate::limits::ACCESS_CONFIRM_MS;
use gtstore_access::admin::{AccessReply, AccessRequest, Change, Link, Refusal, Standing, UserEdit};
use gtstore_access::{CHANNELS, Pattern, Version};
use gtstore_admin::limits::REVOCATION_POLL_MS;
use gtstore_admin::revocation::{self, Spread};
use gtstore_admin::survey;
use gtstore_client::{Store, Target};
use gtstore_net::random;
use gtstore_ports::redis::run::Database;
use gtstore_protocol::limits::access::ACCESS_ROLL_CALL_MS;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::certs::CertsRequest;
use gtstore_server::console::say;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// The pause before the manager is asked again, while it waits for its nodes.
const ASK_AGAIN: Duration = Duration::from_millis(20);

/// Sends a change, and prints `done` if it succeeds.
pub(super) fn apply(store: &mut Store, out: &mut Output<'_>, asked: Change, done: &str) -> CommandResult {
    match &asked {
        Change::SetUser { edit, .. } => note_missing_keyspaces(store, keyspaces_in(edit)),
        Change::Audit(names) => note_missing_keyspaces(store, names.iter().map(String::as_str).collect()),
        _ => {}
    }
    change(store, asked)?.print(out, done)
}

fn keyspaces_in(edit: &UserEdit) -> BTreeSet<&str> {
    let names = edit.read.iter().chain(&edit.write).flatten().filter_map(Pattern::keyspace);
    names.filter(|&name| name != CHANNELS).collect()
}

/// Prints a note for each keyspace that does not exist. Rights and the audit may name a keyspace that is created later,
/// but more often the name is misspelt.
fn note_missing_keyspaces(store: &mut Store, mut names: BTreeSet<&str>) {
    names.retain(|name| !matches!(Database::named(name), Database::Numbered(_)));
    let Some(Ok(table)) = (!names.is_empty()).then(|| store.table(Target::Manager)) else { return };
    for name in names.into_iter().filter(|name| table.keyspace(name).is_none()) {
        say(format_args!("note: there is no keyspace {name:?} yet; this takes effect once it is created"));
    }
}

/// Sends a request. If a change fails after one of its attempts got no reply, the failure is reported as "outcome
/// unknown", because that attempt may have been applied.
pub(super) fn ask(store: &mut Store, to: &Target, request: &AccessRequest) -> Result<AccessReply, Failure> {
    let (reply, is_in_doubt) = store.tracking(|store| ask_until_ready(store, to, request));
    reply.map_err(|failure| {
        if !(is_in_doubt && is_change(request)) {
            return failure;
        }
        let failure = failure.followed_by("An attempt has had no reply, and may have made the change.");
        Failure { exit: Exit::Unknown, ..failure }
    })
}

/// Whether a request changes the access list.
fn is_change(request: &AccessRequest) -> bool {
    match request {
        AccessRequest::Certs(request) => !matches!(request, CertsRequest::List | CertsRequest::Reach),
        request => matches!(request, AccessRequest::Change(_) | AccessRequest::OwnPassword(_)),
    }
}

/// Repeats a request while a manager that was just started waits for its nodes.
fn ask_until_ready(store: &mut Store, to: &Target, request: &AccessRequest) -> Result<AccessReply, Failure> {
    let until = Instant::now() + Duration::from_millis(2 * ACCESS_ROLL_CALL_MS);
    loop {
        let reply = AccessReply::of(&store.ask(to.clone(), request.message())?).ok_or_else(unexpected)?;
        let AccessReply::Refused(refusal) = reply else { return Ok(reply) };
        let exit = match refusal {
            Refusal::NotYet(_) if Instant::now() < until => {
                interrupt::sleep(ASK_AGAIN)?;
                continue;
            }
            Refusal::NotYet(_) => Exit::Unavailable,
            Refusal::Invalid(_) => Exit::Usage,
            Refusal::Missing(_) => Exit::NotFound,
            Refusal::Conflict(_) => Exit::Conflict,
            Refusal::Failed(_) => Exit::Error,
        };
        return Err(Failure::new(exit, refusal.text()));
    }
}

/// The failure for a reply of another kind than was asked for.
pub(super) fn unexpected() -> Failure {
    Failure::error("the server's reply does not match the request; upgrade the servers")
}

/// A change that is durable at the manager.
pub(super) struct Changed {
    version: Version,
    /// The nodes that have not confirmed the change; `None` if the manager could not be asked.
    unconfirmed: Option<Vec<(NodeId, Link)>>,
}

impl Changed {
    /// Waits a moment for the connected nodes to confirm a version of the access list, and warns of all nodes that have
    /// not.
    pub(super) fn confirm(store: &mut Store, version: Version) -> Self {
        let until = Instant::now() + Duration::from_millis(ACCESS_CONFIRM_MS);
        while let Ok(standing) = standing(store) {
            let nodes = standing.unconfirmed(version);
            let is_expected = nodes.iter().any(|(_, link)| matches!(link, Link::Certified(_)));
            if !is_expected || Instant::now() >= until || interrupt::sleep(ASK_AGAIN).is_err() {
                return Self::warning_of(store, version, nodes);
            }
        }
        say(
            "warning: the manager could not be asked which nodes have the change; see 'gtstore security status'",
        );
        Self { version, unconfirmed: None }
    }

    /// Waits until every node that is up has a version of the access list that revokes something, and warns of the
    /// others. It fails with "outcome unknown" if that does not come about.
    pub(super) fn enforce(store: &mut Store, version: Version) -> Result<Self, Failure> {
        let (began, unknown) =
            (Instant::now(), |why: String| Failure::new(Exit::Unknown, revocation::unknown(&why)));
        loop {
            let standing = standing(store).map_err(|failure| unknown(failure.text))?;
            let status = ask_one(store, Target::Manager, &survey::status()).map_err(unknown)?;
            let waited_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
            match revocation::spread(&standing, &status, version, waited_ms) {
                Spread::Complete => {
                    return Ok(Self::warning_of(store, version, standing.unconfirmed(version)));
                }
                Spread::Pending => interrupt::sleep(Duration::from_millis(REVOCATION_POLL_MS))?,
                Spread::Lacking(nodes) => {
                    return Err(Failure::new(Exit::Unknown, with_names(store, &revocation::lacking(&nodes))));
                }
            }
        }
    }

    fn warning_of(store: &mut Store, version: Version, unconfirmed: Vec<(NodeId, Link)>) -> Self {
        for (node, link) in &unconfirmed {
            let why = match link {
                Link::Away => "is not connected to the manager, and gets the change when it is back",
                Link::Plain => "runs without a certificate, and lets anybody in",
                Link::Certified(_) => "has not confirmed the change; see its log",
            };
            say(with_names(store, &format!("warning: node {node} {why}")));
        }
        Self { version, unconfirmed: Some(unconfirmed) }
    }

    /// The fields of every change in JSON.
    pub(super) fn json(&self) -> Map<String, Value> {
        let nodes =
            self.unconfirmed.as_ref().map(|nodes| nodes.iter().map(|(node, _)| node.0).collect::<Value>());
        object([("version", self.version.number.into()), ("unconfirmed", nodes.into())])
    }

    /// Prints the success of the change. `done` describes the change for people.
    pub(super) fn print(&self, out: &mut Output<'_>, done: &str) -> CommandResult {
        out.report(&format!("OK, {done}\n"), &[cells(&[&"OK", &self.version.number])], self.json())
    }
}

fn change(store: &mut Store, change: Change) -> Result<Changed, Failure> {
    let revokes = change.revokes();
    let reply = ask(store, &Target::Manager, &AccessRequest::Change(change))?;
    let AccessReply::Changed(version) = reply else { return Err(unexpected()) };
    if revokes { Changed::enforce(store, version) } else { Ok(Changed::confirm(store, version)) }
}

pub(super) fn standing(store: &mut Store) -> Result<Standing, Failure> {
    let reply = ask(store, &Target::Manager, &AccessRequest::Standing)?;
    if let AccessReply::Standing(standing) = reply { Ok(standing) } else { Err(unexpected()) }
}

pub(super) fn random_bits() -> Result<u128, Failure> {
    random::id().map_err(|error| Failure::error(format!("no random numbers: {error}")))
}
