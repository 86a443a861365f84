//! Requests about the cluster, to the local machine or to many nodes at once.
//!
//! This module only makes the calls. [`survey`] decides whom to ask and reads the replies.

use super::problem::{failed, problem};
use super::{Answered, Gateway, Next};
use crate::report::json::json_status;
use crate::report::names::Names;
use crate::report::survey::{self, Question, REPLY_TIMEOUT_MS, Replies, Roster};
use gtstore_protocol::client::{Answer, Call, Target};
use gtstore_protocol::types::{Epoch, NodeId, Now};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, ClusterStatus};
use gtstore_protocol::wire::decode_table;
use serde_json::{Map, Value};

/// Asks the local machine for its view of the cluster.
pub(super) fn ask_status(
    then: impl FnOnce(&mut Gateway, Now, ClusterStatus) -> Answered + Send + 'static,
) -> Answered {
    let call = Call::Ask { to: Target::Any, request: ClientRequest::Status };
    Next::ask(call, 0, move |gateway, now, outcome| match outcome.map_err(|error| failed(&error))? {
        Answer::Told(ClientReply::Status(status)) => then(gateway, now, status),
        Answer::Told(_) | Answer::Stored { .. } | Answer::Found { .. } | Answer::Missing { .. } => {
            Err(problem(500, "internal", "the reply does not match the request"))
        }
    })
}

/// Asks the local machine for the names of the nodes, and continues with its status as JSON, which has them.
pub(super) fn ask_json_status(
    status: ClusterStatus,
    then: impl FnOnce(ClusterStatus, Map<String, Value>) -> Answered + Send + 'static,
) -> Answered {
    let question = survey::posture();
    Next::ask(question.call(Target::Any), 0, move |_, _, outcome| {
        let told = question.read(outcome).map(|report| report.names).unwrap_or_default();
        let mut json = json_status(&status);
        Names::new(&told, &status).add_to(&mut json, "nodes", "id");
        then(status, json)
    })
}

/// Asks the local machine for its table.
pub(super) fn ask_table(
    then: impl FnOnce(&mut Gateway, Now, gtstore_protocol::ring::Table) -> Answered + Send + 'static,
) -> Answered {
    ask_table_of(Target::Any, then)
}

/// Asks a server for its table.
pub(super) fn ask_table_of(
    to: Target,
    then: impl FnOnce(&mut Gateway, Now, gtstore_protocol::ring::Table) -> Answered + Send + 'static,
) -> Answered {
    let call = Call::Ask { to, request: ClientRequest::Table { known: Epoch(0) } };
    Next::ask(call, 0, move |gateway, now, outcome| {
        let table = match outcome.map_err(|error| failed(&error))? {
            Answer::Told(ClientReply::Table(bytes)) => decode_table(bytes).ok(),
            Answer::Told(_) | Answer::Stored { .. } | Answer::Found { .. } | Answer::Missing { .. } => None,
        };
        let table = table.ok_or_else(|| problem(503, "not_serving", "this process has no table yet"))?;
        then(gateway, now, table)
    })
}

/// Asks the nodes of a roster concurrently, and continues when each has replied or timed out.
pub(super) fn ask_each<T: Send + 'static>(
    roster: &Roster,
    question: impl Fn(NodeId) -> Question<T>,
    then: impl FnOnce(&mut Gateway, Now, Replies<T>) -> Answered + Send + 'static,
) -> Answered {
    let (calls, round) = roster.ask(question);
    Ok(Next::Ask(
        calls,
        REPLY_TIMEOUT_MS,
        Box::new(|gateway, now, outcomes| then(gateway, now, round.finish(outcomes))),
    ))
}

/// Asks every member that is presumed to be at its address. The others count as silent.
pub(super) fn ask_members<T: Send + 'static>(
    status: &ClusterStatus,
    question: impl Fn() -> Question<T>,
    then: impl FnOnce(&mut Gateway, Now, Replies<T>) -> Answered + Send + 'static,
) -> Answered {
    ask_each(&Roster::presumed(status), |_| question(), then)
}
