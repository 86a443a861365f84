//! `/v1/cluster/health`, `/healthz`, `/readyz`: cluster health, liveness and readiness.

use super::ask::{ask_each, ask_status, ask_table};
use super::http::Response;
use super::keys::json;
use super::params::Params;
use super::{Answered, Gateway, Next};
use crate::access::{Need, Role};
use crate::client::{Outcome, Target};
use crate::limits::READY_MANAGER_WAIT_MS;
use crate::report::checkup::Checkup;
use crate::report::json::object;
use crate::report::readiness::{Facts, Verdict};
use crate::report::survey::{self, Prepared, REPLY_TIMEOUT_MS, RollCall, Roster, Survey};
use crate::ring::Table;
use crate::types::{NodeId, Now};
use crate::wire::client::ClusterStatus;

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
            let mut present = roll_call.present.clone();
            ask_each(
                &present.clone(),
                |_| survey::hints(),
                move |_, _, hints| {
                    present.skip_silent(&hints);
                    ask_reports(present, Survey::new(status, table, roll_call, hints))
                },
            )
        },
    )
}

fn ask_reports(mut present: Roster, nodes: Survey) -> Answered {
    ask_each(
        &present.clone(),
        |_| survey::self_report(),
        move |_, _, reports| {
            present.skip_silent(&reports);
            ask_postures(&present, Survey { reports, ..nodes })
        },
    )
}

fn ask_postures(present: &Roster, nodes: Survey) -> Answered {
    ask_each(present, |_| survey::posture(), move |_, _, postures| ask_manager(Survey { postures, ..nodes }))
}

fn ask_manager(mut survey: Survey) -> Answered {
    let (status, posture) = (survey::status(), survey::posture());
    let calls = vec![status.call(Target::Manager), posture.call(Target::Manager)];
    let finish = move |_: &mut Gateway, _, outcomes: Vec<Outcome>| {
        let mut outcomes = outcomes.into_iter();
        survey.manager = outcomes.next().map(|outcome| status.read(outcome));
        survey.postures.extend(outcomes.next().map(|outcome| (NodeId(0), posture.read(outcome))));
        ask_prepared(survey)
    };
    Ok(Next::Ask(calls, REPLY_TIMEOUT_MS, Box::new(finish)))
}

fn ask_prepared(mut survey: Survey) -> Answered {
    let Some(call) = survey.call_for_prepared() else { return respond(survey) };
    Next::with_caller(|caller| {
        if caller.is_some_and(|caller| !caller.meets(Need::Role(Role::Transactions))) {
            return respond(Survey { prepared: Prepared(None), ..survey });
        }
        Next::ask(call, REPLY_TIMEOUT_MS, move |_, _, outcome| {
            survey.read_prepared(outcome);
            respond(survey)
        })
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

/// `GET /readyz`: whether this process should be sent requests, and if not, why.
pub(super) fn ready(params: Params) -> Answered {
    params.finish()?;
    ask_readiness(|_, Verdict { reasons, note }| {
        let is_ready = reasons.is_empty();
        let mut body = object([("ready", is_ready.into()), ("reasons", reasons.into())]);
        body.extend(note.map(|note| ("note".to_owned(), note.into())));
        Ok(Next::Respond(json(if is_ready { 200 } else { 503 }, body)))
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
        Next::ask(question.call(Target::Manager), READY_MANAGER_WAIT_MS, move |gateway, now, outcome| {
            // A manager that was started with an empty directory knows nothing of this cluster.
            facts.manager =
                question.read(outcome).ok().filter(|view| view.cluster_id == facts.status.cluster_id);
            judge(gateway, now, facts)
        })
    })
}

/// Asks the local machine for its status, table and report.
fn ask_facts(then: impl FnOnce(&mut Gateway, Now, Facts) -> Answered + Send + 'static) -> Answered {
    ask_status(|_, _, status| {
        let (table, report) = (survey::table(), survey::self_report());
        let calls = vec![table.call(Target::Any), report.call(Target::Any)];
        let finish = move |gateway: &mut Gateway, now, outcomes: Vec<Outcome>| {
            let mut outcomes = outcomes.into_iter();
            let table = outcomes.next().and_then(|outcome| table.read(outcome).ok());
            let report = outcomes.next().and_then(|outcome| report.read(outcome).ok());
            then(gateway, now, Facts { status, table, report, manager: None })
        };
        Ok(Next::Ask(calls, 0, Box::new(finish)))
    })
}
