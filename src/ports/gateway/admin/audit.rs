//! `/v1/access/audit`: the newest lines of all servers that match a search, merged by time.

use super::Given;
use super::servers::{ask_directory, json_listed};
use crate::gateway::Answered;
use crate::gateway::ask::ask_table;
use crate::gateway::driver::run;
use crate::gateway::keys::respond;
use crate::gateway::problem::{problem, wrong};
use crate::limits::AUDIT_SEARCH_MS;
use gtstore_access::admin::{AccessReply, AccessRequest};
use gtstore_access::audit::Trail;
use gtstore_access::search::{Found, FoundLine, LINES_MAX, Search, TERM_BYTES_MAX, time_of};
use gtstore_admin::directory::{FromEach, ask_each};
use gtstore_protocol::ring::Level;
use gtstore_protocol::text::utc;
use serde_json::{Map, Value, json};
use std::cmp::Reverse;

pub(super) fn search(Given { params, .. }: &mut Given) -> Answered {
    let within_ms: Option<u64> = params.parsed("within_ms")?;
    let mut term = |name| match params.parsed::<String>(name)?.unwrap_or_default() {
        text if text.len() <= TERM_BYTES_MAX => Ok(text),
        _ => Err(wrong(&format!("{name} has at most {TERM_BYTES_MAX} bytes"))),
    };
    let (trail, before, user, text) = (term("trail")?, term("before")?, term("user")?, term("text")?);
    let is_wanted = |it: &Trail| if trail.is_empty() { *it != Trail::Keys } else { it.name() == trail };
    let trails: Vec<_> = Trail::ALL.into_iter().filter(is_wanted).collect();
    if trails.is_empty() {
        return Err(wrong("trail is changes, cluster, refusals or keys"));
    }
    ask_table(move |_, now, table| {
        if table.level < Level::TEN {
            return Err(problem(409, "conflict", "the audit can be searched once the upgrade is finished"));
        }
        let since = within_ms.map(|ms| utc(now.wall.0.saturating_sub(ms))).unwrap_or_default();
        let request = AccessRequest::Audit(Search { trails, since, before, user, text });
        ask_directory(move |directory| {
            let servers = directory.all().cloned().collect();
            run(ask_each(servers, &request, AUDIT_SEARCH_MS), |replies| report(&replies))
        })
    })
}

fn report(replies: &FromEach<AccessReply>) -> Answered {
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for (server, reply) in replies {
        if let Ok(AccessReply::Audit(its)) = reply {
            found.push((server, its));
        } else {
            let why = reply.as_ref().err().map_or("its reply does not match the request", String::as_str);
            let mut row = json_listed(server);
            row.insert("why".to_owned(), why.into());
            missing.push(row);
        }
    }
    let Page { lines, next, is_cut } = merge(&found);
    let entries = lines.into_iter().filter_map(|(_, server, line)| {
        let mut entry: Map<String, Value> = serde_json::from_slice(&line.json).ok()?;
        entry.insert("trail".to_owned(), line.trail.name().into());
        entry.extend(json_listed(server));
        Some(entry)
    });
    respond(json!({ "entries": entries.collect::<Value>(), "next": next, "cut": is_cut, "missing": missing }))
}

struct Page<'a, S> {
    /// The lines, newest first, each with its time and its server.
    lines: Vec<(&'a str, S, &'a FoundLine)>,
    /// The parameter `before` that fetches the next page; `None` on the last page.
    next: Option<&'a str>,
    /// True if the lines of a single millisecond fill the page. The next page skips the remaining lines of that
    /// millisecond.
    is_cut: bool,
}

/// Merges the servers' lines into one page. The page stops short of the newest millisecond whose lines may be
/// incomplete, so that a time is enough as a cursor.
fn merge<'a, S: Copy>(found: &[(S, &'a Found)]) -> Page<'a, S> {
    let timed = |&(server, its): &(S, &'a Found)| {
        its.lines.iter().filter_map(move |line| Some((time_of(&line.json)?, server, line)))
    };
    let mut lines: Vec<_> = found.iter().flat_map(timed).collect();
    lines.sort_by_key(|line| Reverse(line.0));
    let ends =
        found.iter().filter(|(_, its)| its.has_more).filter_map(|(_, its)| time_of(&its.lines.last()?.json));
    let Some(partial) = ends.chain(lines.get(LINES_MAX).map(|line| line.0)).max() else {
        return Page { lines, next: None, is_cut: false };
    };
    let is_cut = lines.first().is_some_and(|line| line.0 == partial);
    lines.truncate(LINES_MAX);
    lines.retain(|line| line.0 > partial || (is_cut && line.0 == partial));
    Page { next: lines.last().map(|line| line.0), lines, is_cut }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(times: &str, has_more: bool) -> Found {
        let line = |time| FoundLine { trail: Trail::Keys, json: format!(r#"{{"time":"{time}"}}"#).into() };
        Found { lines: times.chars().map(line).collect(), has_more }
    }

    #[test]
    fn a_page_has_whole_milliseconds_of_all_servers_or_says_that_it_has_not() {
        let many = "7".repeat(LINES_MAX);
        for (one, other, wanted) in [
            (found("95", false), "861", ("98651", None, false)),
            (found("95", true), "8651", ("986", Some("6"), false)),
            (found(&many, false), "8", ("8", Some("8"), false)),
            (found("99", true), "8", ("99", Some("9"), true)),
        ] {
            let other = found(other, false);
            let page = merge(&[(1, &one), (2, &other)]);
            let times: String = page.lines.iter().map(|line| line.0).collect();
            assert_eq!((times.as_str(), page.next, page.is_cut), wanted);
        }
    }
}
