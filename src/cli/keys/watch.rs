//! `watch`: prints a line for each event, until Ctrl-C.

use crate::exit::{CommandResult, warn};
use crate::options::Format;
use crate::output::Output;
use gtstore_admin::json::{event_word, json_event};
use gtstore_client::{Store, WatchEvent, WatchFrom, WatchPosition, Watched};
use gtstore_protocol::text::escaped;
use gtstore_server::console::say;
use std::io::Write;
use std::time::Duration;

/// How long a watch may be without a node before it prints a warning. Moving to another node takes less.
const QUIET: Duration = Duration::from_secs(2);

pub(crate) fn watch(
    store: &mut Store,
    out: &mut Output<'_>,
    keys: Watched,
    from: WatchFrom,
) -> CommandResult {
    let (mut watch, mut printed, mut has_warned) = (store.watch(keys, from)?, None, false);
    loop {
        let mut event = watch.next_within(Duration::ZERO)?;
        if event.is_none() {
            out.flush()?;
            event = watch.next_within(QUIET)?;
        }
        match (watch.trouble(), has_warned) {
            (Some(why), false) if event.is_none() => {
                warn(format_args!("no events can come: {why}; trying on"));
            }
            (Some(why), false) => warn(format_args!("events may be held up: {why}; trying on")),
            (None, true) => say("note: the watch goes on"),
            (Some(_) | None, _) => {}
        }
        has_warned = watch.trouble().is_some();
        let Some(event) = event else { continue };
        let position = watch.position().filter(|&position| Some(position) != printed.as_ref());
        print(out, &event, position)?;
        printed = position.cloned().or(printed);
    }
}

fn print(out: &mut Output<'_>, event: &WatchEvent, position: Option<&WatchPosition>) -> CommandResult {
    if out.format == Format::Json {
        let mut json = json_event(event);
        json.extend(position.map(|position| ("position".to_owned(), position.to_string().into())));
        return out.json(json);
    }
    let details = match event {
        WatchEvent::Put { entry, .. } => entry.values.iter().map(|version| escaped(&version.value)).collect(),
        WatchEvent::Collection { kind, .. } => vec![escaped(kind.as_bytes())],
        _ => Vec::new(),
    };
    let fields = [event_word(event).to_owned()].into_iter().chain(event.key().map(|key| escaped(key)));
    let gap = if out.format == Format::Table { "  " } else { "\t" };
    Ok(writeln!(out, "{}", fields.chain(details).collect::<Vec<_>>().join(gap))?)
}
