//! `/v1/cluster/health`, `/healthz`, `/readyz`: cluster health, liveness and readiness.

use super::ask::{ask_each, ask_status, ask_table};
use super::http::Response;
use super::keys::json;
use super::params::Params;
use super::{Answered, Next};
use crate::client::Target;
use crate::report::checkup::Checkup;
use crate::report::json::object;
use crate::report::quorum::without_quorum;
use crate::report::survey::{self, REPLY_TIMEOUT_MS, RollCall, Roster, Survey};
use crate::ring::{Sector, Table};
use crate::types::NodeId;
use crate::wire::client::ClusterStatus;
use serde_json::Value;

/// `GET /v1/cluster/health`: what `gtstore health` says.
pub(super) fn health(params: Params) -> Answered {
    params.finish()?;
    ask_status(|_, _, status| {
        if !status.serving {
            return ask_nodes(status, None);
        }
        ask_table(move |_, _, table| ask_nodes(status, Some(table)))
    })
}

fn ask_nodes(status: ClusterStatus, table: Option<Table>) -> Answered {
    if status.nodes.is_empty() {
        return respond(Survey { status, table, ..Survey::default() });
    }
    let roster = Roster::all(&status);
    ask_each(
        &roster.clone(),
        |_| survey::status(),
        move |_, _, statuses| {
            let roll_call = RollCall::new(roster, statuses);
            ask_each(
                &roll_call.present.clone(),
                |_| survey::hints(),
                move |_, _, hints| ask_manager(Survey::new(status, table, roll_call, hints)),
            )
        },
    )
}

fn ask_manager(nodes: Survey) -> Answered {
    let question = survey::status();
    Next::ask(question.call(Target::Manager), REPLY_TIMEOUT_MS, move |_, _, outcome| {
        ask_prepared(Survey { manager: Some(question.read(outcome)), ..nodes })
    })
}

fn ask_prepared(mut survey: Survey) -> Answered {
    let Some(call) = survey.call_for_prepared() else { return respond(survey) };
    Next::ask(call, REPLY_TIMEOUT_MS, move |_, _, outcome| {
        survey.read_prepared(outcome);
        respond(survey)
    })
}

fn respond(survey: Survey) -> Answered {
    Ok(Next::Respond(json(200, Checkup::of(survey).json())))
}

/// `GET /healthz`: succeeds whenever the process can respond.
pub(super) fn alive(params: Params) -> Answered {
    params.finish()?;
    Ok(Next::Respond(Response::new(200, "text/plain; charset=utf-8", "ok\n")))
}

/// `GET /readyz`: whether this process can serve requests, and if not, why. The manager forwards HTTP requests to
/// nodes, so it is ready when the cluster is.
pub(super) fn ready(params: Params) -> Answered {
    params.finish()?;
    ask_status(|gateway, _, status| {
        let is_node = gateway.options.holds_keys;
        if !status.serving {
            return Ok(Next::Respond(tell_ready(unready(&status, None, is_node))));
        }
        ask_table(move |_, _, table| Ok(Next::Respond(tell_ready(unready(&status, Some(&table), is_node)))))
    })
}

fn tell_ready(reasons: Vec<String>) -> Response {
    let status = if reasons.is_empty() { 200 } else { 503 };
    let reasons: Vec<Value> = reasons.into_iter().map(Value::from).collect();
    json(status, object([("ready", (status == 200).into()), ("reasons", reasons.into())]))
}

/// Why a node, or the manager, is not ready.
fn unready(status: &ClusterStatus, table: Option<&Table>, is_node: bool) -> Vec<String> {
    let mut reasons = Vec::new();
    if is_node && status.observer == NodeId(0) {
        reasons.push("this node has not joined a cluster yet".to_owned());
    } else if !status.serving {
        reasons.push("the cluster does not serve yet".to_owned());
    }
    if status.held_up {
        reasons.push("it cannot store its table: its disk is full".to_owned());
    }
    let newest = status.nodes.iter().filter(|node| node.health.is_up()).map(|node| node.vitals.epoch).max();
    if let Some(newest) = newest.filter(|&newest| newest > status.epoch) {
        reasons.push(format!("its table has epoch {}, others have {newest}", status.epoch));
    }
    let Some(table) = table else { return reasons };
    let is_owned = |sector: &&Sector| sector.slots.iter().any(|slot| slot.holder() == status.observer);
    let short = without_quorum(status, table);
    let (count, whose) =
        if is_node { (short.filter(is_owned).count(), "its") } else { (short.count(), "the cluster's") };
    if count > 0 {
        reasons.push(format!("{count} of {whose} sectors have no quorum of owners that are up"));
    }
    reasons
}
