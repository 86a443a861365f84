//! `/v1/cluster/upgrade`: each server's release and the next step of an upgrade, and its end.

use super::Answered;
use super::driver::{ask_contact, run};
use super::keys::respond;
use super::params::Params;
use super::problem::{other_method, problem, wrong};
use gtstore_admin::procedure::Contact;
use gtstore_admin::upgrade::{self, Surveying, Unfinished};
use gtstore_protocol::http::{Header, Method, Request};
use gtstore_protocol::ring::Level;
use gtstore_protocol::wire::client::Objection;

/// GET reports the state of an upgrade, and POST finishes it. That cannot be undone, so a POST must name the cluster
/// level (feature version) that its sender expects.
pub(super) fn upgrade(request: &Request, mut params: Params) -> Answered {
    match request.method {
        Method::Get | Method::Head => {
            params.finish()?;
            let is_poll = request.header(Header::Page).is_some();
            let surveying = if is_poll { Surveying::BeforeAStep } else { Surveying::Always };
            if_joined(move |contact| run(upgrade::look(contact, surveying), |seen| respond(seen.json())))
        }
        Method::Post => {
            let level = params.parsed("level")?.ok_or_else(|| wrong("the parameter level is missing"))?;
            let keeps_durability = params.parsed("keep_durability")?.unwrap_or(false);
            params.finish()?;
            if_joined(move |contact| finish(contact, Level(level), keeps_durability))
        }
        Method::Put | Method::Delete | Method::Options | Method::Other => {
            Err(other_method("this route takes GET and POST", "GET, HEAD, POST"))
        }
    }
}

fn finish(contact: Contact, level: Level, keeps_durability: bool) -> Answered {
    run(upgrade::finish(contact, Some(level), keeps_durability), |outcome| match outcome {
        Ok(finished) => respond(finished.json()),
        Err(Unfinished::Unavailable(why)) if Objection::read(&why) == Objection::NotYet => {
            Err(problem(503, "not_yet", &why))
        }
        Err(Unfinished::Unavailable(why)) => Err(problem(503, "unavailable", &why)),
        Err(Unfinished::Refused(why)) => Err(problem(409, "conflict", &why)),
        Err(Unfinished::Unknown(why)) => Err(problem(504, "unknown_outcome", &why)),
    })
}

/// Refuses the request if this process has not joined a cluster, and so knows no servers.
fn if_joined(then: impl FnOnce(Contact) -> Answered + Send + 'static) -> Answered {
    ask_contact(|_, contact| match contact.table {
        Some(_) => then(contact),
        None => Err(problem(503, "not_serving", "this process has no table yet")),
    })
}
