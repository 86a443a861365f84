//! `/v1/txn` runs or prepares a transaction. `/v1/transactions` lists the prepared ones and decides them.

use super::ask::ask_all;
use super::keys::{json, other_answer, respond};
use super::params::Params;
use super::problem::{failed, json_problem, other_method, problem, wrong};
use super::{Answered, Gateway, Next, body, upload};
use gtstore_admin::json::{object, refusal};
use gtstore_admin::transaction::{in_doubt, parse, results};
use gtstore_protocol::client::Error;
use gtstore_protocol::http::{Method, Request, Response};
use gtstore_protocol::wire::client::{Transaction, TransactionCall, TransactionId, TransactionReply};
use serde_json::Value;

/// The header that names a prepared transaction.
pub(super) const ID_HEADER: &str = "X-GTStore-Transaction";

/// Sends a request about transactions, and continues with its reply.
pub(super) fn ask(
    call: TransactionCall,
    keyspace: &str,
    timeout_ms: u32,
    then: impl FnOnce(&mut Gateway, Result<TransactionReply, Error>) -> Answered + Send + 'static,
) -> Answered {
    match call.call(keyspace) {
        Ok(call) => Next::ask(call, timeout_ms, |gateway, _, outcome| {
            then(gateway, outcome.and_then(|answer| answer.transaction()))
        }),
        Err(error) => ask_all(Vec::new(), 0, |gateway, _, _| then(gateway, Err(error))),
    }
}

/// The request that commits or aborts a prepared transaction.
pub(super) fn decision(id: TransactionId, commit: bool) -> TransactionCall {
    if commit { TransactionCall::Commit(id) } else { TransactionCall::Abort(id) }
}

/// `POST /v1/txn`.
pub(super) fn run(request: &Request, mut params: Params) -> Answered {
    let keyspace: String = params.parsed("keyspace")?.unwrap_or_default();
    let (prepares, timeout_ms) = (params.parsed("prepare")?.unwrap_or(false), params.timeout_ms()?);
    params.finish()?;
    let transaction = parse(&body::json(upload::body(request)?)?).map_err(|why| wrong(&why))?;
    let call = if prepares { TransactionCall::Prepare } else { TransactionCall::Run };
    ask(call(transaction.clone()), &keyspace.clone(), timeout_ms, move |_, reply| {
        let reply = reply.map_err(|error| error.naming_keyspaces(&keyspace, || Some(transaction.clone())));
        Ok(Next::Respond(response_to(&transaction, reply.map_err(|error| failed(&error))?)))
    })
}

fn response_to(transaction: &Transaction, reply: TransactionReply) -> Response {
    let (status, code, more) = match &reply {
        TransactionReply::Applied(done) => return json(200, results(transaction, done)),
        TransactionReply::Prepared(done) => {
            let (id, mut told) = (done.id.to_string(), results(transaction, done));
            told["id"] = id.as_str().into();
            return json(202, told).with(ID_HEADER, &id);
        }
        TransactionReply::Rejected { succeeded, op, status } => {
            let (status, code, _) = refusal(*status).unwrap_or((409, "conflict", ""));
            (status, code, vec![("succeeded", (*succeeded).into()), ("op", (*op).into())])
        }
        TransactionReply::Blocked(id) => (409, "held", vec![("id", id.to_string().into())]),
        TransactionReply::ResultsTooLarge => (413, "results_too_large", Vec::new()),
        TransactionReply::TooManyPrepared => (409, "too_many_prepared", Vec::new()),
        _ => return failed(&other_answer()),
    };
    json_problem(status, code, &reply.results().err().unwrap_or_else(other_answer).text, more)
}

/// `GET /v1/transactions`.
pub(super) fn list(mut params: Params) -> Answered {
    let timeout_ms = params.timeout_ms()?;
    params.finish()?;
    ask(TransactionCall::List, "", timeout_ms, |_, reply| {
        let TransactionReply::Listed(prepared) = reply.map_err(|error| failed(&error))? else {
            return Err(failed(&other_answer()));
        };
        let rows: Value = prepared.iter().map(in_doubt).collect();
        respond(object([("transactions", rows)]))
    })
}

/// `POST /v1/transactions/ID/commit` and `/abort`. `path` begins with the id.
pub(super) fn decide(request: &Request, path: &[u8], mut params: Params) -> Answered {
    let path = String::from_utf8_lossy(path);
    let Some((id, word @ ("commit" | "abort"))) = path.split_once('/') else {
        return Err(problem(
            404,
            "no_route",
            "a transaction is decided at /v1/transactions/ID/commit or /abort",
        ));
    };
    if request.method != Method::Post {
        return Err(other_method("this is a POST", "POST"));
    }
    let id: TransactionId = id.parse().map_err(|why: String| wrong(&why))?;
    let (commit, timeout_ms) = (word == "commit", params.timeout_ms()?);
    params.finish()?;
    ask(decision(id, commit), "", timeout_ms, move |_, reply| {
        let reply = reply.map_err(|error| failed(&error.of_decision()))?;
        reply.confirms(commit).map_err(|error| match reply {
            TransactionReply::NotPrepared => problem(404, "not_prepared", &error.text),
            TransactionReply::Committed => problem(409, "committed", &error.text),
            TransactionReply::Aborted => problem(409, "aborted", &error.text),
            _ => failed(&error),
        })?;
        let result = if commit { "committed" } else { "aborted" };
        respond(object([("result", result.into()), ("id", id.to_string().into())]))
    })
}
