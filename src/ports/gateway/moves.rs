//! `/v1/cluster/transfers`: the report of `gtstore cluster transfers`.
//!
//! The table lists the moves and the source nodes report progress. Totals and rates come from successive polls,
//! which are kept while clients keep asking.

use super::Answered;
use super::ask::{ask_members, ask_status, ask_table};
use super::keys::respond;
use gtstore_admin::json::json_silent;
use gtstore_admin::survey::{self, answered};
use gtstore_admin::tally::Tally;

/// If two polls are further apart than this many microseconds, the earlier polls are discarded.
const LOOKS_APART_US_MAX: u64 = 30_000_000;

/// `GET /v1/cluster/transfers`.
pub(super) fn transfers() -> Answered {
    ask_status(|_, _, status| {
        ask_table(move |_, _, table| {
            ask_members(&status, survey::transfers, move |gateway, now, replies| {
                let tally = &mut gateway.moves;
                let last = tally.looked_at();
                if last.is_some_and(|last| now.mono.micros_since(last) > LOOKS_APART_US_MAX) {
                    *tally = Tally::default();
                }
                tally.add(now.mono, &table, answered(&replies).map(|(from, copies)| (from, &copies[..])));
                if !tally.is_moving() {
                    // All copies have arrived, so the next moves are counted from zero.
                    *tally = Tally::default();
                }
                let mut line = tally.json();
                line.insert("silent".to_owned(), json_silent(&replies));
                respond(line)
            })
        })
    })
}
