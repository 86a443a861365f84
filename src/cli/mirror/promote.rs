//! `gtstore mirror promote`: the switch-over to a copy, at the target.

use super::shortfall::Shortfall;
use super::{create_records, failure_of, sockets};
use crate::ask::keyspace_name;
use crate::exit::CommandResult;
use crate::interrupt;
use crate::output::{Output, cell, object};
use crate::progress::Progress;
use gtstore_client::{Call, Error, Outcome, Store, Target};
use gtstore_mirror::{Clusters, Notice, Promoted, Promotion, RECORDS, Side, Wait};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::Now;
use std::io::Write;

pub(crate) struct Promote {
    pub(crate) wait_ms: u64,
    pub(crate) is_forced: bool,
}

/// The target, which is the cluster that the command line names.
struct Promoter<'a> {
    store: &'a mut Store,
    progress: Progress,
}

pub(crate) fn promote(store: &mut Store, out: &mut Output<'_>, asked: &Promote) -> CommandResult {
    let copy = keyspace_name(store.options()).to_owned();
    let promotion = Promotion {
        copy: copy.clone(),
        wait_ms: asked.wait_ms,
        is_forced: asked.is_forced,
        planted: Planted::NONE,
    };
    let table = store.table(Target::Any)?;
    // A copy stays read-only if the keyspace of the records is deleted, and its promotion needs a place for the bar.
    if table.keyspace(RECORDS).is_none() && table.keyspace(&copy).is_some_and(|(id, _)| table.is_copy(id)) {
        create_records(store, &copy)?;
    }
    let mut promoter = Promoter { store, progress: Progress::new("promoting", "", None) };
    let promoted = gtstore_mirror::promote(&mut promoter, &promotion);
    promoter.progress.clear();
    let Promoted { complete_until, has_caught_up, is_repeat, is_fenced } = promoted.map_err(failure_of)?;
    let contents = match (&complete_until, has_caught_up) {
        (Some(until), true) => {
            format!("It has every change from before {until}, which is after this command began.")
        }
        (Some(until), false) => {
            format!("It has every change from before {until}. Later ones may be missing.")
        }
        (None, _) => "Nothing is known of which changes it has.".to_owned(),
    };
    let state = if is_repeat { "was promoted already" } else { "is promoted" };
    let writers = match is_fenced {
        true => "no mirror writes to it any more, and clients may",
        false => {
            "clients may write once you have stopped the mirror's process; it or this cluster is not upgraded"
        }
    };
    let text = format!("{copy} {state}: {writers}.\n{contents}\n");
    let row = vec![copy.clone(), cell(complete_until.as_ref()), has_caught_up.to_string()];
    let json = object([
        ("keyspace", copy.clone().into()),
        ("complete_until", complete_until.into()),
        ("caught_up", has_caught_up.into()),
        ("fenced", is_fenced.into()),
        ("already_promoted", is_repeat.into()),
    ]);
    out.report(&text, &[row], json)?;
    // Clients may write from here on, so the result is shown before the wait for further replicas.
    out.flush()?;
    if let Some(shortfall) = store.table(Target::Any).ok().and_then(|table| Shortfall::of(&table, &copy)) {
        shortfall.mend(store, if asked.is_forced { 0 } else { asked.wait_ms });
    }
    Ok(())
}

impl Clusters for Promoter<'_> {
    fn now(&mut self) -> Now {
        sockets::now()
    }

    fn is_interrupted(&mut self) -> bool {
        interrupt::is_raised()
    }

    fn pause(&mut self, ms: u64) {
        sockets::pause(ms);
    }

    fn table(&mut self, _: Side) -> Result<Table, Error> {
        self.store.table(Target::Any)
    }

    fn call_all(&mut self, _: Side, calls: Vec<Call>, wait: Wait) -> Vec<Outcome> {
        sockets::call_all(self.store, calls, wait)
    }

    fn tell(&mut self, notice: Notice) {
        if let Notice::Waits(why) = notice {
            self.progress.say(&why);
        }
    }
}
