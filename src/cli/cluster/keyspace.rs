//! `keyspace create` and `keyspace list`.

use crate::cli::ask::{ask_table, ask_table_of};
use crate::cli::exit::{CommandResult, Exit, Failure};
use crate::cli::options::{Format, Globals, NewKeyspace};
use crate::cli::output::{print_json, print_rows};
use crate::client::{ErrorKind, Store, Target};
use crate::report::json::json_keyspace;
use crate::ring::{Keyspace, KeyspaceSettings, NameError};
use crate::shell::blocking::unexpected;
use crate::types::KeyspaceId;
use crate::wire::client::{ClientReply, ClientRequest};
use serde_json::Value;
use std::io::Write;

/// `keyspace create NAME`.
pub(crate) fn create(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    new: &NewKeyspace,
) -> CommandResult {
    // Ask the manager first, so that its absence is noticed before any change is requested.
    let n_max = ask_table_of(store, Target::Manager)?.n;
    let usual = KeyspaceSettings::majority(new.n.unwrap_or(n_max));
    let settings = KeyspaceSettings {
        n: usual.n,
        r: new.r.unwrap_or(usual.r),
        w: new.w.unwrap_or(usual.w),
        conflict: new.conflict,
        durability: new.durability,
    };
    if let Err(error) = Keyspace::check(&new.name, &settings, n_max) {
        return Err(Failure::usage(match error {
            NameError::BadName => {
                format!("{:?} is no keyspace name: it has 1 to 64 of a-z A-Z 0-9 _ . -", new.name)
            }
            NameError::BadQuorum { n_max } => bad_quorum(&settings, n_max),
        }));
    }
    let asked = if new.strong { KeyspaceSettings::strong(settings.n, settings.durability) } else { settings };
    let request = ClientRequest::CreateKeyspace { name: new.name.clone(), settings: asked };
    let reply = match store.ask(Target::Manager, request) {
        Ok(reply) => reply,
        Err(error) if error.kind == ErrorKind::Refused => {
            return Err(other_settings(store, new, &settings).unwrap_or_else(|| error.into()));
        }
        // The manager just replied, so it may have created the keyspace even though this reply is missing.
        Err(error) => {
            let text = format!("{error}\nWhether it was made is not known: see 'gtstore keyspace list'.");
            return Err(Failure::new(Exit::Unknown, text));
        }
    };
    let ClientReply::KeyspaceCreated(id) = reply else { return Err(unexpected(&reply).into()) };
    match globals.format {
        Format::Table => {
            writeln!(out, "OK, keyspace {} ({})", new.name, settings_text(&settings, new.strong))?;
        }
        Format::Plain => writeln!(out, "OK\t{}\t{}", new.name, id.0)?,
        Format::Json => print_json(out, json_keyspace(id.0, &new.name, &settings))?,
    }
    Ok(())
}

/// Names the one of N, R and W that is out of range, and its range.
fn bad_quorum(asked: &KeyspaceSettings, n_max: u8) -> String {
    if !(1..=n_max).contains(&asked.n) {
        return format!("--n takes 1 to {n_max}, the copies that the cluster keeps, not {}", asked.n);
    }
    let (name, wrong) = if (1..=asked.n).contains(&asked.r) { ("w", asked.w) } else { ("r", asked.r) };
    format!("--{name} takes 1 to {}, the copies of this keyspace, not {wrong}", asked.n)
}

/// The conflict to report if the keyspace exists with other settings. The manager's refusal is only text, so the
/// table has to be checked.
fn other_settings(store: &mut Store, new: &NewKeyspace, asked: &KeyspaceSettings) -> Option<Failure> {
    let table = ask_table(store).ok()?;
    let (id, Keyspace { settings: there, .. }) = table.keyspace(&new.name)?;
    let (mut has, mut wanted) = (Vec::new(), Vec::new());
    for (there, asked) in
        settings_words(there, id.is_strong()).into_iter().zip(settings_words(asked, new.strong))
    {
        if there != asked {
            has.push(there);
            wanted.push(asked);
        }
    }
    let (has, wanted) = (has.join(", "), wanted.join(", "));
    let text = format!(
        "keyspace {:?} exists with other settings: it has {has}; asked for was {wanted}. \
         Settings stay as they were made: give these, or another name",
        new.name
    );
    (!has.is_empty()).then(|| Failure::new(Exit::Conflict, text))
}

fn settings_words(settings: &KeyspaceSettings, strong: bool) -> [String; 5] {
    [
        format!("n {}", settings.n),
        format!("r {}", settings.r),
        format!("w {}", settings.w),
        conflict_word(settings, strong),
        settings.durability.to_string(),
    ]
}

/// What becomes of concurrent writes: `lww`, `siblings`, or `strong`, which puts them in one order.
fn conflict_word(settings: &KeyspaceSettings, strong: bool) -> String {
    if strong { "strong".to_owned() } else { settings.conflict.to_string() }
}

fn settings_text(settings: &KeyspaceSettings, strong: bool) -> String {
    settings_words(settings, strong).join(", ")
}

/// `keyspace list`.
pub(crate) fn list(store: &mut Store, globals: &Globals, out: &mut dyn Write) -> CommandResult {
    let table = ask_table(store)?;
    if globals.format == Format::Json {
        let all: Vec<Value> = table
            .keyspaces
            .iter()
            .map(|(id, keyspace)| json_keyspace(id.0, &keyspace.name, &keyspace.settings).into())
            .collect();
        return Ok(print_json(out, all)?);
    }
    let row = |(id, keyspace): (&KeyspaceId, &Keyspace)| {
        let settings = &keyspace.settings;
        vec![
            keyspace.name.clone(),
            settings.n.to_string(),
            settings.r.to_string(),
            settings.w.to_string(),
            conflict_word(settings, id.is_strong()),
            settings.durability.to_string(),
        ]
    };
    let rows = table.keyspaces.iter().map(row).collect();
    let headings = ["Keyspace", "N", "R", "W", "Conflict", "Durability"];
    Ok(print_rows(out, globals.format, &headings, &[1, 2, 3], rows)?)
}
