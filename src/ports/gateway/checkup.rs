//! `/v1/cluster/health`, `/healthz`, `/readyz`: cluster health, liveness and readiness.

use super::ask::{ask_all, ask_status, ask_table};
use super::driver::take;
use super::keys::{json, respond};
use super::problem::problem;
use super::{Answered, Gateway, Next};
use crate::limits::READY_WAIT_MS;
use gtstore_admin::checkup::Checkup;
use gtstore_admin::json::object;
use gtstore_admin::outlook::json_outlook;
use gtstore_admin::readiness::{Facts, Verdict};
use gtstore_admin::rounds::{self, Listing};
use gtstore_admin::survey::{self, Survey};
use gtstore_protocol::client::Target;
use gtstore_protocol::http::{Method, Request, Response};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Health, NodeId, Now};
use gtstore_protocol::wire::client::ClusterStatus;
use gtstore_protocol::wire::group::GroupView;
use gtstore_protocol::wire::peer::Address;

/// `GET /v1/cluster/health`: what `gtstore health` says, with the state of each server.
pub(super) fn health() -> Answered {
    ask_survey(Listing::Always, |mut survey| {
        Next::with_caller(move |caller| {
            // The nodes' reports name the keys of refused Redis commands. They were fetched with this server's rights,
            // so remove those keys if the HTTP caller may not see them.
            let has_refusals = survey::answered(&survey.reports).any(|(_, it)| it.redis_refusals.is_some());
            if has_refusals && caller.is_some_and(|caller| !caller.may_observe("health")) {
                survey.forget_refused_keys();
            }
            respond(json_outlook(&survey))
        })
    })
}

/// Surveys the nodes and the manager, and continues with the diagnosis.
pub(super) fn ask_checkup(
    listing: Listing,
    then: impl FnOnce(Checkup) -> Answered + Send + 'static,
) -> Answered {
    ask_survey(listing, |survey| then(Checkup::of(&survey)))
}

pub(super) fn ask_survey(
    listing: Listing,
    then: impl FnOnce(Survey) -> Answered + Send + 'static,
) -> Answered {
    let begin = move |status: ClusterStatus, table: Option<Table>| match status.nodes.is_empty() {
        true => then(Survey { status, table, ..Survey::default() }),
        false => {
            let may_list = table.as_ref().is_none_or(|table| can_list_prepared(&status, table));
            take(rounds::begin(status, table, listing).map(then), may_list)
        }
    };
    ask_status(|_, _, status| {
        if !status.serving {
            return begin(status, None);
        }
        ask_table(move |_, _, table| begin(status, Some(table)))
    })
}

/// Whether each strong keyspace's list of prepared transactions has a majority of owners that are not down. A listing
/// without that is refused, and the node counts it as a failed request. An open web console would then show its own
/// health checks as errors.
fn can_list_prepared(status: &ClusterStatus, table: &Table) -> bool {
    let is_down =
        |node: &NodeId| status.nodes.iter().any(|row| row.node == *node && row.health == Health::Down);
    table.keyspaces.keys().filter(|id| id.is_strong()).all(|&id| {
        let shard = (id, table.sector_of(&Address::directory(id).key));
        2 * table.holders_of(shard).filter(is_down).count() < table.holders_of(shard).count()
    })
}

/// The response to a probe that arrives while the node is still replaying its log; `None` for any other request.
#[must_use]
pub fn answer_while_recovering(request: &Request) -> Option<Response> {
    let response = match (request.method, &request.target()[..]) {
        (Method::Get | Method::Head | Method::Options, b"/healthz") | (Method::Options, b"/") => ok(),
        (Method::Get | Method::Head | Method::Options, b"/readyz" | b"/readyz/drain") => {
            readiness(Verdict { reasons: vec!["this node is reading its log back".to_owned()], note: None })
        }
        _ => return None,
    };
    Some(Response { head_only: request.method == Method::Head, closes: !request.keeps, ..response })
}

/// The response to a write during a long replay of the log; `None` for a read. The write's client may have given it up
/// by the time at which it could run.
#[must_use]
pub fn refuse_while_recovering(request: &Request) -> Option<Response> {
    let text = "this node is reading its log back: nothing was done; ask another node, or ask again";
    let response =
        || Response { closes: !request.keeps, ..super::problem::problem(503, "stood_still", text) };
    (!matches!(request.method, Method::Get | Method::Head | Method::Options)).then(response)
}

fn ok() -> Response {
    Response::new(200, "text/plain; charset=utf-8", "ok\n")
}

fn readiness(Verdict { reasons, note }: Verdict) -> Response {
    let is_ready = reasons.is_empty();
    let mut body = object([("ready", is_ready.into()), ("reasons", reasons.into())]);
    body.extend(note.map(|note| ("note".to_owned(), note.into())));
    json(if is_ready { 200 } else { 503 }, body)
}

/// `GET /healthz`: succeeds whenever the process can respond.
pub(super) fn alive() -> Answered {
    Ok(Next::Respond(ok()))
}

/// `GET /readyz`: whether this process is ready, and if not, why. A ready process can serve requests, and can stand in
/// for another one that is stopped next.
pub(super) fn ready() -> Answered {
    ask_readiness(|_, verdict| Ok(Next::Respond(readiness(verdict))))
}

/// `GET /readyz/drain`: like `/readyz`, but if some nodes refuse puts for lack of room, the one of them with the lowest
/// id reports that it is not ready. An orchestrator that waits for all nodes to be ready then does not stop another
/// one.
pub(super) fn ready_for_drain() -> Answered {
    ask_readiness(|facts, verdict| {
        let Some(earlier) = facts.earlier_owners().filter(|_| verdict.reasons.is_empty()) else {
            return Ok(Next::Respond(readiness(verdict)));
        };
        let question = survey::self_report();
        let calls = earlier.into_iter().map(|addr| question.call(Target::Addr(addr))).collect();
        ask_all(calls, READY_WAIT_MS, move |_, _, outcomes| {
            let reports: Vec<_> = outcomes.into_iter().map(|outcome| question.read(outcome).ok()).collect();
            Ok(Next::Respond(readiness(verdict.for_drain(&reports))))
        })
    })
}

/// `GET /readyz/group`: whether this manager votes in its group, whatever the nodes do.
pub(super) fn ready_in_group(gateway: &Gateway) -> Answered {
    if gateway.options.holds_keys {
        return Err(problem(404, "no_route", "only a manager has this probe; ask a node for /readyz"));
    }
    ask_group(|gateway, _, group| Ok(Next::Respond(readiness(gateway.readiness.judge_group(&group)))))
}

/// Asks the manager in this process for its view of its group. Without a reply it counts as having no group.
fn ask_group(then: impl FnOnce(&mut Gateway, Now, GroupView) -> Answered + Send + 'static) -> Answered {
    let question = survey::managers();
    Next::ask(question.call(Target::Any), 0, move |gateway, now, outcome| {
        then(gateway, now, question.read(outcome).unwrap_or_default())
    })
}

/// Gathers the facts about this process, and continues with them and its readiness.
pub(super) fn ask_readiness(then: impl FnOnce(Facts, Verdict) -> Answered + Send + 'static) -> Answered {
    ask_facts(|gateway, now, mut facts| {
        let judge = move |gateway: &mut Gateway, now: Now, facts: Facts| {
            let verdict = gateway.readiness.judge(&facts, now.mono);
            then(facts, verdict)
        };
        if !gateway.readiness.needs_manager(&facts) {
            return judge(gateway, now, facts);
        }
        let question = survey::status();
        Next::ask(question.call(Target::Manager), READY_WAIT_MS, move |gateway, now, outcome| {
            // Ignore a manager with another cluster id. It was started with an empty directory, and knows nothing of
            // this cluster.
            facts.manager =
                question.read(outcome).ok().filter(|view| view.cluster_id == facts.status.cluster_id);
            judge(gateway, now, facts)
        })
    })
}

/// Asks the node or manager in this process for its status, its cluster table, and its report on itself or its
/// view of its group.
fn ask_facts(then: impl FnOnce(&mut Gateway, Now, Facts) -> Answered + Send + 'static) -> Answered {
    ask_status(|_, _, status| {
        let (table, report) = (survey::table(), survey::self_report());
        ask_all(vec![table.call(Target::Any), report.call(Target::Any)], 0, move |gateway, now, outcomes| {
            let mut outcomes = outcomes.into_iter();
            let table = outcomes.next().and_then(|outcome| table.read(outcome).ok());
            let report = outcomes.next().and_then(|outcome| report.read(outcome).ok());
            let facts = Facts { status, table, report, manager: None, group: None };
            if gateway.options.holds_keys {
                return then(gateway, now, facts);
            }
            ask_group(|gateway, now, group| then(gateway, now, Facts { group: Some(group), ..facts }))
        })
    })
}
