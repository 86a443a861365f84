//! `/v1/cluster/repair`: has every node compare its copies with the other owners now, and reports how far they are.

use super::Answered;
use super::ask::{ask_members, ask_status};
use super::keys::respond;
use super::problem::{other_method, problem};
use gtstore_admin::repair::json_repair;
use gtstore_admin::survey::{self, all_silent};
use gtstore_protocol::http::{Method, Request};

pub(super) fn repair(request: &Request) -> Answered {
    let begins = match request.method {
        Method::Get | Method::Head => false,
        Method::Post => true,
        Method::Put | Method::Delete | Method::Options | Method::Other => {
            return Err(other_method("this route takes GET and POST", "GET, HEAD, POST"));
        }
    };
    ask_status(move |_, _, status| {
        let question = || survey::repair(begins, None);
        ask_members(&status, question, move |_, _, replies| {
            if begins && all_silent(&replies) {
                return Err(problem(503, "unavailable", "no node answers"));
            }
            respond(json_repair(&replies))
        })
    })
}
