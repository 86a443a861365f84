//! `health`: says what is wrong with the cluster, and what to do next.
//!
//! Asks every node, since their views may differ. [`diagnosis`](gtstore_admin::diagnosis) interprets the
//! replies.

use super::driver::Driver;
use crate::exit::{CommandResult, Exit, Failure};
use crate::interrupt;
use crate::options::Format;
use crate::output::{Output, joined, object};
use crate::screen::{CLEAR, Screen, Style};
use gtstore_admin::checkup::{Checkup, Detail, State};
use gtstore_admin::procedure::Contact;
use gtstore_admin::rounds::{self, Listing};
use gtstore_admin::survey::Survey;
use gtstore_client::Store;
use serde_json::Value;
use std::io::Write;
use std::time::{Duration, Instant};

const REFRESH: Duration = Duration::from_secs(1);

pub(crate) fn health(store: &mut Store, out: &mut Output<'_>, detail: Detail) -> CommandResult {
    let found = Checkup::of(&ask(store, Listing::Always)?);
    out.report(&coloured(&found, &found.report(detail)), &found.rows(), found.json())?;
    if found.state() == State::Healthy { Ok(()) } else { Err(Failure::new(Exit::NotWell, "")) }
}

/// `health --watch`: runs until it is interrupted or its output is closed.
pub(crate) fn watch(store: &mut Store, out: &mut Output<'_>, detail: Detail) -> CommandResult {
    let redraws = out.format == Format::Table && Screen::stdout().redraws;
    loop {
        let began = Instant::now();
        // `contact` first makes sure that the store knows its cluster. Otherwise a manager without nodes would report
        // on its own, empty cluster.
        let seen = store.contact().map_err(Failure::from).and_then(|_| ask(store, Listing::Always));
        let seen = seen.map(|survey| Checkup::of(&survey));
        match (&seen, out.format) {
            (Ok(found), Format::Json) => out.json(found.json())?,
            (Ok(found), Format::Table) if redraws => {
                write!(out, "{CLEAR}{}", coloured(found, &found.report(detail)))?;
            }
            (Ok(found), Format::Table) if detail == Detail::Findings => {
                writeln!(out, "{}", found.names.label_text(&found.one_line()))?;
            }
            (Ok(found), Format::Table) => writeln!(out, "{}", joined(found.overview().lines(), " "))?,
            (Ok(found), Format::Plain) => writeln!(out, "{}", found.one_line())?,
            (Err(failure), Format::Json) => {
                out.json(object([("well", Value::Null), ("error", failure.text.clone().into())]))?;
            }
            (Err(failure), Format::Table | Format::Plain) => {
                writeln!(out, "{}nobody can be asked: {failure}", if redraws { CLEAR } else { "" })?;
            }
        }
        out.flush()?;
        interrupt::sleep(REFRESH.saturating_sub(began.elapsed()))?;
    }
}

/// A text that begins with the cluster's state, with that word in colour.
pub(super) fn coloured(found: &Checkup, text: &str) -> String {
    let style = match found.state() {
        State::Healthy => Style::Good,
        State::Degraded => Style::Warning,
        State::Unavailable => Style::Bad,
    };
    let heading = found.state().heading();
    Screen::stdout().paint(style, heading) + text.strip_prefix(heading).unwrap_or(text)
}

/// Surveys all nodes and the manager.
pub(super) fn ask(store: &mut Store, listing: Listing) -> Result<Survey, Failure> {
    let mut driver = Driver::contact(store)?;
    let Contact { status, table, .. } = driver.contact.clone();
    driver.run(store, rounds::begin(status, table, listing))
}
