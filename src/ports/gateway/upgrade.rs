//! `/v1/cluster/upgrade`: each server's release and the next step of an upgrade, and its end.

use super::ask::{ask_status, ask_table};
use super::checkup::ask_survey;
use super::keys::respond;
use super::operator::ask_servers;
use super::params::Params;
use super::problem::{other_method, problem, wrong};
use super::{Answered, Next};
use crate::report::json::object;
use crate::report::rounds::Listing;
use crate::report::servers::{self, Endpoint, NoReply, release_in};
use crate::report::survey::{self, REPLY_TIMEOUT_MS};
use crate::report::upgrade::{Step, Upgrade};
use gtstore_protocol::client::Target;
use gtstore_protocol::http::{Method, Request};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::ClusterId;
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::group::State;
use gtstore_protocol::wire::hello::Server;
use gtstore_protocol::wire::operator::OperatorRequest;

/// How long the manager may take to store the new level. The web console waits a little longer.
const FINISH_MS: u32 = 5000;

/// A POST names the level that its sender has seen, since there is no way back.
pub(super) fn upgrade(request: &Request, mut params: Params) -> Answered {
    match request.method {
        Method::Get | Method::Head => {
            params.finish().and_then(|()| look(|_, upgrade| respond(upgrade.json())))
        }
        Method::Post => {
            let level = params.parsed("level")?.ok_or_else(|| wrong("the parameter level is missing"))?;
            params.finish()?;
            look(move |cluster, upgrade| finish(cluster, &upgrade, Level(level)))
        }
        Method::Put | Method::Delete | Method::Options | Method::Other => {
            Err(other_method("this route takes GET and POST", "GET, HEAD, POST"))
        }
    }
}

fn finish(cluster: ClusterId, upgrade: &Upgrade, level: Level) -> Answered {
    let done =
        move |is_raised: bool| respond(object([("level", level.0.into()), ("raised", is_raised.into())]));
    if upgrade.level() == Some(level) {
        return done(false);
    }
    if upgrade.step != Step::Finish(level) {
        let text = format!("the cluster cannot go to level {level} now. {}", upgrade.step.advice());
        return Err(problem(409, "conflict", &text));
    }
    let acting = upgrade.rows.iter().map(|row| &row.at).rfind(|at| at.server == Server::Manager);
    let (acting, request) = (Vec::from_iter(acting.cloned()), OperatorRequest::FinishUpgrade(level));
    ask_servers::<ClientReply>(cluster, acting, request, FINISH_MS, move |mut replies| {
        match replies.pop().unwrap_or_else(|| Err(NoReply::unexpected())) {
            Ok(_) => done(true),
            Err(NoReply::Silent(why)) => Err(problem(
                504,
                "unknown_outcome",
                &format!("the manager: {why}; the level may have been raised"),
            )),
            Err(why @ (NoReply::Refused(_) | NoReply::TooOld { .. })) => {
                Err(problem(409, "conflict", &why.to_string()))
            }
        }
    })
}

fn look(then: impl FnOnce(ClusterId, Upgrade) -> Answered + Send + 'static) -> Answered {
    ask_status(|_, _, status| {
        ask_managers(move |addrs, obstacle| {
            let managers = addrs.into_iter().map(|addr| Endpoint { server: Server::Manager, addr });
            let (cluster, all) =
                (status.cluster_id, managers.chain(servers::nodes(&status)).collect::<Vec<_>>());
            ask_servers(cluster, all.clone(), OperatorRequest::Release, REPLY_TIMEOUT_MS, move |replies| {
                let upgrade = Upgrade::new(all, replies.into_iter().map(release_in).collect());
                // Pages poll this, so the cluster is surveyed only if there is a step to take.
                if matches!(upgrade.step, Step::Done | Step::Wait(_)) {
                    return then(cluster, upgrade);
                }
                ask_survey(Listing::IfOverdue, move |survey| {
                    then(cluster, upgrade.checked(&survey, obstacle))
                })
            })
        })
    })
}

/// Continues with the managers' addresses, the acting one's last, and with the reason if some may be missing.
fn ask_managers(then: impl FnOnce(Vec<String>, Option<String>) -> Answered + Send + 'static) -> Answered {
    ask_table(|_, _, table| {
        // Below that level there is one manager, and it may not know the question about a group.
        if table.level < Level::TEN {
            return ask_own_manager(|addrs| then(addrs, None));
        }
        let question = survey::managers();
        Next::ask(question.call(Target::Manager), REPLY_TIMEOUT_MS, move |_, _, outcome| {
            match question.read(outcome) {
                Ok(mut group) if group.decree > 0 => {
                    group.managers.sort_by_key(|manager| manager.state == State::Acting);
                    then(group.managers.into_iter().map(|manager| manager.addr).collect(), None)
                }
                sole => ask_own_manager(|addrs| then(addrs, sole.err())),
            }
        })
    })
}

/// The manager that this node dials. A manager is its own seed.
fn ask_own_manager(then: impl FnOnce(Vec<String>) -> Answered + Send + 'static) -> Answered {
    let question = survey::process();
    Next::ask(question.call(Target::Any), 0, move |gateway, _, outcome| {
        let dialed =
            question.read(outcome).ok().map(|process| process.manager).filter(|addr| !addr.is_empty());
        then(Vec::from_iter(dialed.or_else(|| gateway.options.seeds.first().cloned())))
    })
}
