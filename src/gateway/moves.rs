//! `/v1/cluster/transfers`: copies of sectors on their way, as `gtstore cluster transfers` tells them.
//!
//! The table says what moves, the givers how far they are. What that comes to, and how fast it goes, follows
//! from one look after another: they are kept as long as somebody goes on asking.

use super::ask::{ask_members, ask_status, ask_table};
use super::keys::json;
use super::params::Params;
use super::{Answered, Next};
use crate::report::json::json_silent;
use crate::report::survey::{self, answered};
use crate::report::tally::Tally;

/// What a look longer ago says nothing of any more.
const LOOKS_APART_US_MAX: u64 = 30_000_000;

/// `GET /v1/cluster/transfers`.
pub(super) fn transfers(params: Params) -> Answered {
    params.finish()?;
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
                    // All have arrived: the next ones are counted from nothing.
                    *tally = Tally::default();
                }
                let mut line = tally.json();
                line.insert("silent".to_owned(), json_silent(&replies));
                Ok(Next::Respond(json(200, line)))
            })
        })
    })
}
