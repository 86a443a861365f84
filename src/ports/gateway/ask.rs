//! Requests about the cluster, to the node or manager in this process, or to many nodes at once.
//!
//! This module only makes the calls. [`survey`] decides whom to ask and reads the replies.

use super::problem::{failed, mismatch, problem};
use super::{Answered, Gateway, Next};
use gtstore_admin::json::json_status;
use gtstore_admin::names::Names;
use gtstore_admin::survey::{self, Question, REPLY_TIMEOUT_MS, Replies, Roster};
use gtstore_protocol::client::{Call, Outcome, Target};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{NodeId, Now};
use gtstore_protocol::wire::client::ClusterStatus;
use serde_json::{Map, Value};

/// Makes calls concurrently, and continues with their outcomes in the same order.
pub(super) fn ask_all(
    calls: Vec<Call>,
    timeout_ms: u32,
    then: impl FnOnce(&mut Gateway, Now, Vec<Outcome>) -> Answered + Send + 'static,
) -> Answered {
    Ok(Next::Ask(calls, timeout_ms, Box::new(then)))
}

/// Asks the node or manager in this process for its view of the cluster.
pub(super) fn ask_status(
    then: impl FnOnce(&mut Gateway, Now, ClusterStatus) -> Answered + Send + 'static,
) -> Answered {
    let question = survey::status();
    Next::ask(question.call(Target::Any), 0, move |gateway, now, outcome| {
        let status = question.read(Ok(outcome.map_err(|error| failed(&error))?));
        then(gateway, now, status.map_err(|_| mismatch())?)
    })
}

/// Asks the node or manager in this process for the names of the nodes. Continues with `status` and its JSON form,
/// which includes the names.
pub(super) fn ask_json_status(
    status: ClusterStatus,
    then: impl FnOnce(ClusterStatus, Map<String, Value>) -> Answered + Send + 'static,
) -> Answered {
    let question = survey::security();
    Next::ask(question.call(Target::Any), 0, move |_, _, outcome| {
        let told = question.read(outcome).map(|report| report.names).unwrap_or_default();
        let mut json = json_status(&status);
        Names::new(&told, &status).add_to(&mut json, "nodes", "id");
        then(status, json)
    })
}

/// Asks the node or manager in this process for its cluster table.
pub(super) fn ask_table(
    then: impl FnOnce(&mut Gateway, Now, Table) -> Answered + Send + 'static,
) -> Answered {
    ask_table_of(Target::Any, then)
}

/// Asks a server for its table.
pub(super) fn ask_table_of(
    to: Target,
    then: impl FnOnce(&mut Gateway, Now, Table) -> Answered + Send + 'static,
) -> Answered {
    let question = survey::table();
    Next::ask(question.call(to), 0, move |gateway, now, outcome| {
        let table = question.read(Ok(outcome.map_err(|error| failed(&error))?));
        then(gateway, now, table.map_err(|_| problem(503, "not_serving", "this process has no table yet"))?)
    })
}

/// Asks the nodes of a roster concurrently, and continues when each has replied or timed out.
pub(super) fn ask_each<T: Send + 'static>(
    roster: &Roster,
    question: impl Fn(NodeId) -> Question<T>,
    then: impl FnOnce(&mut Gateway, Now, Replies<T>) -> Answered + Send + 'static,
) -> Answered {
    let (calls, round) = roster.ask(question);
    ask_all(calls, REPLY_TIMEOUT_MS, |gateway, now, outcomes| then(gateway, now, round.finish(outcomes)))
}

/// Asks all members. If several share an address, only the one most likely to be there is asked, and the others count
/// as not having replied.
pub(super) fn ask_members<T: Send + 'static>(
    status: &ClusterStatus,
    question: impl Fn() -> Question<T>,
    then: impl FnOnce(&mut Gateway, Now, Replies<T>) -> Answered + Send + 'static,
) -> Answered {
    ask_each(&Roster::presumed(status), |_| question(), then)
}
