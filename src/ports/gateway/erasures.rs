//! `/v1/erasures`: begins an erasure, and reports its progress or its receipt.
//!
//! An erasure can take many minutes, so it runs apart from any request, driven by `client::erasure`. Its calls are made
//! with this server's own rights, and the caller's rights are checked once, before it begins. Erasures live in this
//! process's memory, and other servers fetch their reports from it. A finished erasure keeps only its result, which
//! names no key.

use super::ask::ask_table;
use super::keys::json;
use super::operator::ask_gateways;
use super::params::Params;
use super::problem::{failed, mismatch, problem, status_of, wrong};
use super::{Answered, Gateway, Next, Output, access, body, upload};
use crate::limits::HTTP_ERASURES_MAX;
use bytes::Bytes;
use gtstore_admin::json::{json_receipt, object};
use gtstore_admin::servers::NoReply;
use gtstore_protocol::client::erasure::{Eraser, Step};
use gtstore_protocol::client::{Erasure, Error, Outcome, Receipt};
use gtstore_protocol::http::{Request, Response};
use gtstore_protocol::limits::activity::ERASURE_REPORT_BYTES_MAX;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::text::from_base64;
use gtstore_protocol::types::{ClientId, Instant, Key, Now};
use gtstore_protocol::wire::activity::{Ask, Told};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value};
use std::collections::VecDeque;

/// The erasures of one gateway, oldest first.
#[derive(Debug, Default)]
pub(super) struct Erasures {
    jobs: VecDeque<(u128, Job)>,
    /// How many random numbers have been drawn.
    drawn: u64,
}

#[derive(Debug)]
enum Job {
    /// The erasure takes its next step at the given time, or without a time when its calls have completed.
    Running(Box<Eraser>, Option<Instant>),
    Over(Box<Result<Receipt, Error>>),
}

/// `POST /v1/erasures?keyspace=K`.
pub(super) fn begin(request: &Request, mut params: Params) -> Answered {
    let keyspace: String = params.parsed("keyspace")?.unwrap_or_default();
    params.finish()?;
    let erasure = read(body::json(upload::body(request)?)?).map_err(|why| wrong(&why))?;
    Next::with_caller(move |caller| {
        caller.map_or(Ok(()), |caller| access::permit_erasure(caller, &keyspace, &erasure))?;
        ask_table(move |gateway, now, table| {
            let [id, at_nodes, salt] = [(); 3].map(|()| gateway.erasures.draw(gateway.options.id));
            let eraser = Eraser::new((table, &keyspace), erasure, [at_nodes, salt], now.mono, Planted::NONE)
                .map_err(|error| failed(&error))?;
            let job = Job::Running(Box::new(eraser), Some(now.mono));
            let response = json(202, job.report(id)).with("Location", &format!("/v1/erasures/{id:032x}"));
            gateway.erasures.add(id, job).map(|()| Next::Respond(response))
        })
    })
}

impl Erasures {
    /// `GET /v1/erasures/ID`.
    pub(super) fn report(&self, id: &[u8]) -> Answered {
        let digits = str::from_utf8(id).ok().filter(|digits| digits.len() == 32);
        let id = digits.and_then(|digits| u128::from_str_radix(digits, 16).ok()).ok_or_else(unknown)?;
        match self.own_report(id) {
            Some(report) => Ok(Next::Respond(json(200, report))),
            None => fetch_report(id, Vec::new()),
        }
    }

    fn own_report(&self, id: u128) -> Option<Map<String, Value>> {
        self.jobs.iter().find(|(known, _)| *known == id).map(|(_, job)| job.report(id))
    }

    /// When the earliest pause of an erasure ends.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.jobs.iter().filter_map(|(_, job)| job.due()).min()
    }

    fn add(&mut self, id: u128, job: Job) -> Result<(), Response> {
        if self.jobs.len() >= HTTP_ERASURES_MAX {
            let text =
                format!("this server runs {HTTP_ERASURES_MAX} erasures already; nothing was done: ask again");
            let over = self.jobs.iter().position(|(_, job)| matches!(job, Job::Over(_)));
            self.jobs.remove(over.ok_or_else(|| problem(429, "overloaded", &text))?);
        }
        self.jobs.push_back((id, job));
        Ok(())
    }

    /// Draws a number that cannot be predicted without the gateway's random id.
    fn draw(&mut self, secret: ClientId) -> u128 {
        self.drawn += 1;
        let hash = digest(&SHA256, &[&secret.0.to_le_bytes()[..], &self.drawn.to_le_bytes()].concat());
        hash.as_ref().first_chunk().copied().map_or(0, u128::from_le_bytes)
    }

    fn step(&mut self, id: u128, now: Instant, outcomes: Vec<Outcome>) -> Next {
        let Some((_, job)) = self.jobs.iter_mut().find(|(known, _)| *known == id) else {
            return Next::Nothing;
        };
        let Job::Running(eraser, due) = job else { return Next::Nothing };
        *due = None;
        match eraser.step(now, outcomes) {
            Step::Call(calls) => {
                let then = move |gateway: &mut Gateway, now: Now, outcomes| {
                    Ok(gateway.erasures.step(id, now.mono, outcomes))
                };
                return Next::Ask(calls, 0, Box::new(then));
            }
            Step::Pause(ms) => *due = Some(now.after_ms(ms)),
            Step::Done(result) => *job = Job::Over(Box::new(result)),
        }
        Next::Nothing
    }
}

impl Gateway {
    /// One chunk, from byte `from` on, of the JSON report of an erasure that this server has begun. Another server
    /// fetches the report this way. `None` if the erasure is not known here.
    pub(crate) fn erasure_report(&self, id: u128, from: u32) -> Option<Bytes> {
        let report = format!("{}\n", Value::Object(self.erasures.own_report(id)?));
        let rest = report.as_bytes().get(from as usize..)?;
        Some(Bytes::copy_from_slice(rest.get(..ERASURE_REPORT_BYTES_MAX).unwrap_or(rest)))
    }

    /// Goes on with the erasures whose pauses have ended.
    pub(super) fn continue_erasures(&mut self, now: Now, out: &mut Vec<Output>) {
        let due = self.erasures.jobs.iter().filter(|(_, job)| job.due().is_some_and(|at| at <= now.mono));
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            let next = self.erasures.step(id, now.mono, Vec::new());
            self.go_on(now, None, Ok(next), out);
        }
    }
}

impl Job {
    fn due(&self) -> Option<Instant> {
        if let Job::Running(_, due) = self { *due } else { None }
    }

    fn report(&self, id: u128) -> Map<String, Value> {
        let mut fields = object([("id", format!("{id:032x}").into())]);
        fields.append(&mut match self {
            Job::Running(eraser, _) => {
                let (step, detail) = (eraser.progress().step(), eraser.progress().to_string());
                object([("state", "running".into()), ("step", step.into()), ("detail", detail.into())])
            }
            Job::Over(result) => match &**result {
                Ok(receipt) => {
                    object([("state", "erased".into()), ("receipt", json_receipt(receipt).into())])
                }
                Err(error) => {
                    let (code, detail) = (status_of(error).1, error.text.clone());
                    object([("state", "failed".into()), ("code", code.into()), ("detail", detail.into())])
                }
            },
        });
        fields
    }
}

/// Asks all servers for the rest of a report, of which `text` has arrived. Only a receipt, which never changes, can
/// take several pieces.
fn fetch_report(id: u128, mut text: Vec<u8>) -> Answered {
    let from = u32::try_from(text.len()).map_err(|_| mismatch())?;
    ask_gateways(Ask::Erasure { id, from }, move |replies| {
        let piece = piece_among(&replies)?;
        text.extend_from_slice(piece);
        match piece.len() {
            ERASURE_REPORT_BYTES_MAX => fetch_report(id, text),
            _ => Ok(Next::Respond(Response::new(200, "application/json", text))),
        }
    })
}

/// Finds the chunk of an erasure's report among the replies of all servers. If none has it, the error is 404, or 503 if
/// a server has not replied, since that one may be running the erasure.
fn piece_among(replies: &[Result<Told, NoReply>]) -> Result<&Bytes, Response> {
    let piece = replies.iter().find_map(|reply| {
        let Ok(Told::Erasure { report }) = reply else { return None };
        report.as_ref()
    });
    let text =
        "a server that may have begun this erasure does not answer; ask again, or post the erasure again";
    piece.ok_or_else(|| match replies.iter().any(|reply| matches!(reply, Err(NoReply::Silent(_)))) {
        true => problem(503, "unavailable", text),
        false => unknown(),
    })
}

fn unknown() -> Response {
    let text = "no such erasure is known, so its keys may not be erased: post it again. An erasure ends when the \
                server that began it stops";
    problem(404, "unknown_erasure", text)
}

fn read(body: Value) -> Result<Erasure, String> {
    let Value::Object(fields) = body else { return Err("the body is no object".to_owned()) };
    let mut erasure = Erasure::default();
    for (name, list) in &fields {
        let plain = name.strip_suffix("_base64");
        let are_keys = match plain.unwrap_or(name) {
            "keys" => true,
            "prefixes" => false,
            _ => return Err("the fields are keys, prefixes, keys_base64 and prefixes_base64".to_owned()),
        };
        let bytes = |text: &str| if plain.is_some() { from_base64(text) } else { Some(text.into()) };
        let items = list.as_array().and_then(|list| {
            list.iter().map(|item| item.as_str().and_then(bytes).map(Key::from)).collect::<Option<Vec<_>>>()
        });
        let what = if plain.is_some() { "strings in base64" } else { "strings" };
        let items = items.ok_or_else(|| format!("{name} is a list of {what}"))?;
        erasure =
            if are_keys { erasure.and_keys(items) } else { items.iter().fold(erasure, Erasure::and_prefix) };
    }
    Ok(erasure)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_erasure_of_another_server_is_unknown_only_if_all_servers_say_so() {
        let told = |report: Option<&'static str>| Ok(Told::Erasure { report: report.map(Bytes::from) });
        let silent = || Err(NoReply::Silent("connection refused".to_owned()));
        let status =
            |replies: &[Result<Told, NoReply>]| piece_among(replies).map_or_else(|it| it.status, |_| 200);
        assert_eq!(status(&[told(None), silent(), told(Some(r#"{"state":"running"}"#))]), 200);
        assert_eq!(status(&[told(None), silent()]), 503);
        assert_eq!(status(&[told(None), told(None)]), 404);
    }
}
