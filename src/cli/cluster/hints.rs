//! `hints`: the writes that nodes hold for unreachable owners.

use crate::ask::{ask_labels, ask_members, ask_status, warn_silent};
use crate::exit::{CommandResult, Exit, Failure};
use crate::interrupt;
use crate::options::Format;
use crate::output::{Output, bytes_cell, cells};
use gtstore_admin::json::json_hints;
use gtstore_admin::survey::{self, all_silent, answered};
use gtstore_client::Store;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::HintStatus;
use std::io::Write;

pub(crate) fn hints(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let status = ask_status(store)?;
    let answers = ask_members(store, &status, survey::hints);
    interrupt::check()?;
    let kept = answered(&answers).flat_map(|(holder, kept)| kept.iter().map(move |hint| (holder, hint)));
    let rows: Vec<_> = kept.map(|(holder, hint)| row(holder, hint, out.format)).collect();
    match out.format {
        Format::Json => out.json(json_hints(&answers))?,
        Format::Table if rows.is_empty() => writeln!(out, "No node holds hints.")?,
        Format::Table | Format::Plain => {
            let rows = ask_labels(store, out.format).label_rows(rows, &[0, 1]);
            let headings = ["Holder", "Owed to", "Hints", "Bytes", "Missed", "Delivered", "Dropped"];
            out.rows(&headings, &[0, 1, 2, 3, 4, 5, 6], rows)?;
            if out.format == Format::Table {
                // The counters begin at zero when a node restarts, so say that earlier hints are not included.
                writeln!(
                    out,
                    "\nMissed, delivered and dropped are counted since the holder was last started."
                )?;
            }
        }
    }
    // Flush, so that the result precedes any message on standard error.
    out.flush()?;
    for (node, answer) in &answers {
        if let Err(why) = answer {
            warn_silent(store, &status, *node, "which hints it holds", why);
        }
    }
    if all_silent(&answers) {
        return Err(Failure::new(Exit::Unavailable, "no node answers"));
    }
    Ok(())
}

fn row(holder: NodeId, hint: &HintStatus, format: Format) -> Vec<String> {
    let bytes = bytes_cell(format, hint.bytes);
    cells(&[&holder, &hint.owed_to, &hint.hints, &bytes, &hint.missed, &hint.delivered, &hint.dropped])
}
