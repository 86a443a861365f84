//! Runs the administrative procedures of `gtstore_admin` for an HTTP request. The procedures make the decisions, and
//! this module only sends their requests.

use super::ask::{ask_all, ask_status};
use super::{Answered, Next, operator};
use gtstore_access::{Need, Role};
use gtstore_admin::procedure::{Contact, Step, Vantage};
use gtstore_admin::rounds::FromManager;
use gtstore_admin::survey::{self, REPLY_TIMEOUT_MS};
use gtstore_protocol::client::Target;
use gtstore_protocol::types::Now;

/// Fetches the status and the cluster table, which every procedure starts from, from this process's node or manager.
pub(super) fn ask_contact(then: impl FnOnce(Now, Contact) -> Answered + Send + 'static) -> Answered {
    ask_status(|_, _, status| {
        let question = survey::table();
        Next::ask(question.call(Target::Any), 0, move |gateway, now, outcome| {
            let vantage = if gateway.options.holds_keys { Vantage::SameHost } else { Vantage::InManager };
            let seeds = gateway.options.seeds.clone();
            then(now, Contact { status, table: question.read(outcome).ok(), seeds, vantage })
        })
    })
}

/// Sends the requests of an administrative procedure with the caller's rights, until it ends. Then continues with its
/// result.
pub(super) fn run<T: 'static>(step: Step<T>, then: impl FnOnce(T) -> Answered + Send + 'static) -> Answered {
    take(step.map(then), true)
}

/// Runs an administrative procedure to its end. Its result is the next action for the HTTP request. Without `may_list`,
/// the procedure gets no list of the prepared transactions.
pub(super) fn take(step: Step<Answered>, may_list: bool) -> Answered {
    let go_on = move |step: Step<Answered>| take(step, may_list);
    match step {
        Step::Calls { calls, timeout_ms, next } => {
            ask_all(calls, timeout_ms, move |_, _, outcomes| go_on(next(outcomes)))
        }
        Step::Broadcast(broadcast, next) => {
            operator::ask_servers(*broadcast, move |replies| go_on(next(replies)))
        }
        Step::Manager { may_be_group, next } => {
            let (status, security) = (survey::status(), survey::security());
            let mut calls = vec![status.call(Target::Manager), security.call(Target::Manager)];
            calls.extend(may_be_group.then(|| survey::managers().call(Target::Manager)));
            ask_all(calls, REPLY_TIMEOUT_MS, move |_, _, outcomes| {
                let mut outcomes = outcomes.into_iter();
                let status = outcomes.next().map(|outcome| status.read(outcome));
                let security = outcomes.next().map(|outcome| security.read(outcome));
                let group = outcomes.next().and_then(|outcome| survey::managers().read(outcome).ok());
                go_on(next(FromManager { status, security, group }))
            })
        }
        Step::Prepared(call, next) => Next::with_caller(move |caller| {
            if !may_list || caller.is_some_and(|caller| !caller.meets(Need::Role(Role::Transactions))) {
                return go_on(next(None));
            }
            Next::ask(*call, REPLY_TIMEOUT_MS, move |_, _, outcome| go_on(next(Some(outcome))))
        }),
        Step::Done(answered) => answered,
    }
}
