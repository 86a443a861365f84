//! `keyspace create`, `list`, `set`, `rename` and `delete`.
//!
//! A change begins with the manager's table. So a missing manager is noticed before anything is requested, and the
//! refusals here can name options.

use super::{copies, placement};
use crate::ask::{ask_each, ask_status};
use crate::exit::{CommandResult, Exit, Failure};
use crate::options::Format;
use crate::output::{Output, cell, cells};
use crate::{suggest, terminal};
use gtstore_admin::json::json_keyspace;
use gtstore_admin::survey::{self, Replies};
use gtstore_admin::usage;
use gtstore_client::{Error, KeyspaceInfo, Store, Target};
use gtstore_protocol::client::keyspaces::{KeyspaceCall, KeyspaceDetails};
use gtstore_protocol::limits::REPLICAS_MAX;
use gtstore_protocol::ring::{
    Edit, Keyspace, KeyspaceChoice, KeyspaceLimits, KeyspaceSettings, LostPops, NameError, Placement, Reads,
    SettingsChoice, Table,
};
use gtstore_protocol::text::human_bytes;
use serde_json::Value;
use std::io::Write;

/// The call that gives an existing keyspace all that was chosen, except for a placement.
pub(super) fn set_call(table: Table, name: &str, choice: KeyspaceChoice) -> Result<KeyspaceCall, Error> {
    KeyspaceCall::set(table, name, choice.settings)?.with_details(choice)
}

pub(crate) fn create(
    store: &mut Store,
    out: &mut Output<'_>,
    name: &str,
    choice: KeyspaceChoice,
) -> CommandResult {
    let table = store.table(Target::Manager)?;
    let new = table.new_keyspace(name, choice);
    let settings = new.settings.resolved().0;
    check(name, &settings, table.n)?;
    check_existing(&table, name, (&settings, choice.settings.strong))?;
    let present =
        table.keyspace(name).map(|(id, _)| table.next_placement(id).unwrap_or(table.placement_of(id)));
    if let Some((present, _)) = present.zip(choice.placement).filter(|(present, asked)| present != asked) {
        let text = format!("keyspace {name:?} exists, and is {present}; see 'keyspace set --placement'");
        return Err(Failure::new(Exit::Conflict, text));
    }
    let call = KeyspaceCall::create(table, name, new.settings)?.with_details(choice)?;
    let placement = choice.placement.or(present).unwrap_or(new.placement);
    if call.final_details().placement == placement {
        return carry_out(store, out, call);
    }
    store.keyspace_call(call)?;
    place(store, out, name, placement, true).map_err(|failure| {
        failure.followed_by("The keyspace exists; see 'gtstore keyspace set --placement'.")
    })
}

/// `keyspace set NAME --placement`. `waits` says whether to wait for the copies, or only until the change has begun.
pub(crate) fn place(
    store: &mut Store,
    out: &mut Output<'_>,
    name: &str,
    placement: Placement,
    waits: bool,
) -> CommandResult {
    find(store, name)?;
    let table = placement::change(store, name, placement, waits)?;
    let keyspace = KeyspaceInfo::named(&table, name)?;
    print(out, &keyspace, KeyspaceDetails::of(&table, keyspace.id))
}

/// `keyspace set NAME`. If N changes, `waits` says whether to wait for the copies, or only until the change has begun.
pub(crate) fn set(
    store: &mut Store,
    out: &mut Output<'_>,
    name: &str,
    choice: KeyspaceChoice,
    waits: bool,
) -> CommandResult {
    let (table, before) = find(store, name)?;
    check(name, &SettingsChoice { strong: false, ..choice.settings }.over(before), REPLICAS_MAX as u8)?;
    let Some(n) = choice.settings.n.filter(|&n| n != before.n) else {
        return carry_out(store, out, set_call(table, name, choice)?);
    };
    let table = copies::change(store, &[name], n, choice, waits)?;
    let keyspace = KeyspaceInfo::named(&table, name)?;
    print(out, &keyspace, KeyspaceDetails::of(&table, keyspace.id))?;
    copies::note_differences(&table);
    Ok(())
}

pub(crate) fn rename(store: &mut Store, out: &mut Output<'_>, name: &str, new: &str) -> CommandResult {
    let (table, _) = find(store, name)?;
    carry_out(store, out, KeyspaceCall::edit(table, name, &Edit::Rename(new.to_owned()))?)
}

/// `keyspace delete NAME`. The name is resolved before the user is asked, so a keyspace that takes the name meanwhile
/// is not deleted.
pub(crate) fn delete(store: &mut Store, out: &mut Output<'_>, name: &str, yes: bool) -> CommandResult {
    let (table, _) = find(store, name)?;
    let call = KeyspaceCall::edit(table, name, &Edit::Delete)?;
    terminal::confirm(&format!("Delete the keyspace {name:?} with all its keys, for good?"), yes)?;
    if out.format != Format::Table {
        return carry_out(store, out, call);
    }
    let deleted = store.keyspace_call(call)?;
    let later =
        if deleted.id.is_strong() { "; its disk space returns once its transactions have ended" } else { "" };
    Ok(writeln!(out, "OK, deleted keyspace {name}{later}")?)
}

/// The manager's table, and the settings of a keyspace that must be in it.
fn find(store: &mut Store, name: &str) -> Result<(Table, KeyspaceSettings), Failure> {
    let table = store.table(Target::Manager)?;
    let settings = table.keyspace(name).ok_or_else(|| suggest::keyspace(&table, name))?.1.settings;
    Ok((table, settings))
}

/// Makes a call, and prints the keyspace.
fn carry_out(store: &mut Store, out: &mut Output<'_>, call: KeyspaceCall) -> CommandResult {
    let details = call.final_details();
    print(out, &store.keyspace_call(call)?, details)
}

fn print(out: &mut Output<'_>, keyspace: &KeyspaceInfo, details: KeyspaceDetails) -> CommandResult {
    let KeyspaceDetails { limits, placement, lost_pops, reads, next_n, next_placement } = details;
    let KeyspaceInfo { id, name, settings, .. } = keyspace;
    let mut words = settings_words(settings, id.is_strong()).to_vec();
    words.extend((placement == Placement::Together).then(|| placement.to_string()));
    words.extend((id.is_strong() && lost_pops == LostPops::Drop).then(|| "drops lost pops".to_owned()));
    words.extend((reads == Reads::Leased).then(|| "leased reads".to_owned()));
    words.extend((limits != KeyspaceLimits::DEFAULT).then(|| limits.to_string()));
    words.extend(next_n.map(|n| format!("changing to n {n}")));
    words.extend(next_placement.map(|next| format!("changing to {next}")));
    let text = format!("OK, keyspace {name} ({})\n", words.join(", "));
    out.report(&text, &[cells(&[&"OK", name, &id.0])], json_keyspace(keyspace, details))
}

fn check(name: &str, settings: &KeyspaceSettings, n_max: u8) -> CommandResult {
    Keyspace::check(name, settings, n_max).map_err(|error| {
        Failure::usage(match error {
            NameError::BadName => {
                format!("{name:?} is no keyspace name: it has 1 to 64 of a-z A-Z 0-9 _ . -")
            }
            NameError::BadQuorum { n_max } => bad_quorum(settings, n_max),
        })
    })
}

/// The message that says which of N, R and W is out of range, and what its range is.
fn bad_quorum(asked: &KeyspaceSettings, n_max: u8) -> String {
    if !(1..=n_max).contains(&asked.n) {
        return format!(
            "--n takes 1 to {n_max}, the copies that the cluster keeps, not {}; see 'gtstore help cluster copies'",
            asked.n
        );
    }
    let (name, wrong) = if (1..=asked.n).contains(&asked.r) { ("w", asked.w) } else { ("r", asked.r) };
    format!("--{name} takes 1 to {}, the copies of this keyspace, not {wrong}", asked.n)
}

/// Fails if the keyspace exists with other settings, and names the settings that differ.
fn check_existing(table: &Table, name: &str, (asked, strong): (&KeyspaceSettings, bool)) -> CommandResult {
    let Some((id, there)) = table.keyspace(name) else { return Ok(()) };
    let pairs =
        settings_words(&there.settings, id.is_strong()).into_iter().zip(settings_words(asked, strong));
    let (has, wanted): (Vec<_>, Vec<_>) = pairs.filter(|(there, asked)| there != asked).unzip();
    if has.is_empty() {
        return Ok(());
    }
    let text = format!(
        "keyspace {name:?} exists with other settings: it has {}; asked for was {}. \
         Give these or another name, or see 'keyspace set'",
        has.join(", "),
        wanted.join(", ")
    );
    Err(Failure::new(Exit::Conflict, text))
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

pub(crate) fn list(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let table = store.table(Target::Any)?;
    print_all(store, out, &table)
}

pub(super) fn print_all(store: &mut Store, out: &mut Output<'_>, table: &Table) -> CommandResult {
    let keyspaces = table.keyspaces.iter().map(|(&id, keyspace)| (id, keyspace, table.limits_of(id)));
    // Plain output has no sizes, placements, lost pops or reads, because scripts count its columns.
    let has_sizes = out.format != Format::Plain;
    let roster = has_sizes.then(|| ask_status(store)).transpose()?.map(|status| usage::roster(&status));
    let used = roster.map_or_else(Replies::new, |roster| ask_each(store, &roster, |_| survey::storage_use()));
    if out.format == Format::Json {
        let all = keyspaces.map(|(id, it, _)| {
            let mut row = json_keyspace(&KeyspaceInfo::new((id, it)), KeyspaceDetails::of(table, id));
            row.extend(usage::json_size(usage::size_of(table, id, &used)));
            row
        });
        return out.json(all.collect::<Value>());
    }
    let titles = ["Keyspace", "N", "R", "W", "Conflict", "Durability", "Max bytes", "When full", "Max value"];
    // The columns of limits are shown only if some keyspace has limits.
    let columns = if table.limits.is_empty() { 6 } else { titles.len() };
    let has_placements = has_sizes && !table.homes.is_empty();
    let has_lost_pops = has_sizes && table.dropping_pops().next().is_some();
    let has_reads = has_sizes && table.leased().next().is_some();
    let size = |bytes: u64| match bytes {
        0 => "-".to_owned(),
        _ if out.format == Format::Table => human_bytes(bytes),
        _ => bytes.to_string(),
    };
    let rows = keyspaces.map(|(id, Keyspace { name, settings }, limits)| {
        let conflict = conflict_word(settings, id.is_strong());
        let value_bytes = size(if id.is_strong() { limits.value_bytes_max } else { 0 });
        let n = match table.next_n(id).filter(|_| out.format == Format::Table) {
            Some(next) => format!("{} -> {next}", settings.n),
            None => settings.n.to_string(),
        };
        let mut row = cells(&[name, &n, &settings.r, &settings.w, &conflict, &settings.durability]);
        row.extend(cells(&[&size(limits.bytes_max), &limits.when_full, &value_bytes]));
        row.truncate(columns);
        if has_sizes {
            let held = usage::size_of(table, id, &used);
            row.extend([cell(held.map(|it| it.keys)), cell(held.map(|it| human_bytes(it.bytes)))]);
        }
        row.extend(has_placements.then(|| match table.next_placement(id) {
            Some(next) => format!("{} -> {next}", table.placement_of(id)),
            None => table.placement_of(id).to_string(),
        }));
        row.extend(has_lost_pops.then(|| cell(id.is_strong().then(|| table.lost_pops_of(id)))));
        row.extend(has_reads.then(|| cell(id.is_strong().then(|| table.reads_of(id)))));
        row
    });
    let rows = rows.collect();
    let mut titles = [&titles[..columns], &["Keys", "Data"]].concat();
    titles.extend(
        has_placements.then_some("Placement").into_iter().chain(has_lost_pops.then_some("Lost pops")),
    );
    titles.extend(has_reads.then_some("Reads"));
    out.rows(&titles, &[1, 2, 3, columns, columns + 1], rows)
}
