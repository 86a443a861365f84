//! `cluster copies` and `keyspace set --n`: begins a change of the number of copies, and shows its progress.
//!
//! The servers carry the change out, so it goes on if this command ends. Repeating the command waits for it again.

use super::keyspace::{print_all, set_call};
use super::transfers;
use crate::ask::{ask_each, ask_status};
use crate::exit::{CommandResult, Exit, Failure};
use crate::output::Output;
use crate::progress::Progress;
use crate::{interrupt, terminal};
use gtstore_admin::survey::Replies;
use gtstore_admin::tally::Tally;
use gtstore_admin::{survey, usage};
use gtstore_client::{Error, ErrorKind, Store, Target};
use gtstore_protocol::client::keyspaces::KeyspaceCall;
use gtstore_protocol::ring::{Durability, Edit, Keyspace, KeyspaceChoice, SettingsChoice, Table};
use gtstore_protocol::text::human_bytes;
use gtstore_protocol::types::{KeyspaceId, NodeId};
use gtstore_protocol::wire::StorageUse;
use gtstore_server::console::say;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long the manager may be unreachable while the command waits. This is enough for a restart or a takeover.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// `cluster copies N`: changes every keyspace, and lists them.
pub(crate) fn set_all(
    store: &mut Store,
    out: &mut Output<'_>,
    n: u8,
    waits: bool,
    yes: bool,
) -> CommandResult {
    let table = store.table(Target::Manager)?;
    if let Some(lowered) = names_with(&table, |copies| copies > n) {
        terminal::confirm(&format!("Lower the copies of {lowered} to {n}?"), yes)?;
    }
    let names: Vec<&str> = table.keyspaces.values().map(|keyspace| keyspace.name.as_str()).collect();
    let changed = change(store, &names, n, Default::default(), waits)?;
    print_all(store, out, &changed)
}

/// Gives keyspaces `n` copies. With `waits` it returns the table once the change is complete, and otherwise once the
/// change has begun.
pub(super) fn change(
    store: &mut Store,
    names: &[&str],
    n: u8,
    choice: KeyspaceChoice,
    waits: bool,
) -> Result<Table, Failure> {
    await_moves(store)?;
    check_room(store, names, n)?;
    let choice = KeyspaceChoice { settings: SettingsChoice { n: Some(n), ..choice.settings }, ..choice };
    let has_begun = names.len() > 1 && begin_together(store, names, choice.settings)?;
    let begin = |name: &&str| after_moves(store, |table| set_call(table, name, choice));
    let begun: Result<Vec<_>, _> = names.iter().map(begin).collect();
    if begun.is_err() && has_begun {
        say_it_goes_on();
    }
    let ids = begun?;
    let is_over = |table: &Table| !waits || ids.iter().all(|&id| table.next_n(id) != Some(n));
    let table = follow(store, "copying", is_over).inspect_err(|_| say_it_goes_on())?;
    match table.keyspaces.iter().find(|&(id, _)| ids.contains(id) && table.copies_of(*id).next != n) {
        None => Ok(table),
        Some((_, keyspace)) => {
            let text = format!(
                "the change was called off, by 'gtstore cluster cancel' or because an owner was evicted: keyspace {:?} \
                 still has n {}",
                keyspace.name, keyspace.settings.n
            );
            Err(Failure::new(Exit::Conflict, text))
        }
    }
}

/// Gives keyspaces `n` copies with the usual quorums, and waits until they have them.
pub(crate) fn set_each(store: &mut Store, names: &[&str], n: u8) -> CommandResult {
    change(store, names, n, KeyspaceChoice::default(), true).map(drop)
}

/// Gives one keyspace `n` copies if that can begin now, and waits for at most `wait`. Returns whether it has them.
pub(crate) fn raise(store: &mut Store, name: &str, n: u8, wait: Duration) -> Result<bool, Failure> {
    check_room(store, &[name], n)?;
    let choice = SettingsChoice { n: Some(n), ..SettingsChoice::default() };
    let call = KeyspaceCall::set(store.table(Target::Manager)?, name, choice)?;
    let (id, began) = (store.keyspace_call(call)?.id, Instant::now());
    let table = follow(store, "copying", |table| table.next_n(id).is_none() || began.elapsed() >= wait)?;
    Ok(table.copies_of(id).now == n)
}

pub(super) fn say_it_goes_on() {
    say("What has begun goes on: see 'gtstore keyspace list', or 'gtstore cluster cancel'.");
}

/// Prints notes on the risks of keyspaces that have fewer copies than others. The keyspaces of Redis databases are
/// easily overlooked.
pub(super) fn note_differences(table: &Table) {
    if let Some(names) = names_with(table, |copies| copies == 1) {
        say(format_args!(
            "note: with one copy: {names}; a lost disk loses keys. See 'gtstore help cluster copies'"
        ));
    }
    let has_zones = table.present().any(|(_, member)| !member.zone.is_empty());
    if let Some(names) = names_with(table, |copies| has_zones && (2..table.n).contains(&copies)) {
        say(format_args!(
            "note: only the keyspaces with the most copies are spread over the zones, and not {names}"
        ));
    }
    let mut strong = table.keyspaces.keys().filter(|id| id.is_strong()).map(|&id| table.copies_of(id).next);
    if strong.next().is_some_and(|first| strong.any(|copies| copies != first)) {
        say("note: a transaction across keyspaces is only as safe as the one with the fewest copies");
    }
}

/// The names of the keyspaces whose number of copies, present or upcoming, `is_meant` accepts; `None` if there are
/// none.
fn names_with(table: &Table, is_meant: impl Fn(u8) -> bool) -> Option<String> {
    let meant = table.keyspaces.iter().filter(|&(&id, _)| is_meant(table.copies_of(id).next));
    let names = Vec::from_iter(meant.map(|(_, keyspace)| keyspace.name.as_str()));
    (!names.is_empty()).then(|| names.join(", "))
}

/// Sends the changes of all keyspaces at once, so that few new tables are made: each new table ends all leader terms
/// and restarts the transfers. Returns whether any change was granted. [`after_moves`] repeats the requests, and
/// explains refusals.
fn begin_together(store: &mut Store, names: &[&str], choice: SettingsChoice) -> Result<bool, Failure> {
    let (table, mut has_begun) = (store.table(Target::Manager)?, false);
    let calls = names.iter().map(|name| KeyspaceCall::set(table.clone(), name, choice));
    for call in calls.collect::<Result<Vec<_>, _>>().unwrap_or_default() {
        store.submit(call.call());
    }
    while let Some((_, outcome)) = store.next_done()? {
        has_begun |= outcome.is_ok();
    }
    Ok(has_begun)
}

/// Refuses additional copies that cannot fit on the disks: the change would never end, and full nodes refuse puts. Only
/// keys and values are counted, so the estimate is low.
fn check_room(store: &mut Store, names: &[&str], n: u8) -> CommandResult {
    let (table, roster) = (store.table(Target::Manager)?, usage::roster(&ask_status(store)?));
    let used = ask_each(store, &roster, |_| survey::storage_use());
    let (mut planned, mut gained) = (table.clone(), Vec::new());
    for (id, &Keyspace { settings, .. }) in names.iter().filter_map(|name| table.keyspace(name)) {
        let edit = Edit::Resize(SettingsChoice { n: Some(n), ..SettingsChoice::default() }.over(settings));
        let begins = table.next_n(id).is_none() && planned.edit_keyspace(id, &edit).is_ok();
        let size =
            usage::size_of(&table, id, &used).filter(|_| begins && settings.durability != Durability::Memory);
        let sector_bytes = size.map_or(0, |size| size.bytes / table.sectors.len() as u64);
        let owners = |sector| planned.home_sector((id, sector)).holders(n.into()).skip(settings.n.into());
        gained.extend(table.sector_ids().flat_map(owners).map(|node| (node, sector_bytes)));
    }
    check_gains(gained, &used)
}

/// Fails if the copies that a node would get, each given with its bytes, need more than its free disk space.
pub(super) fn check_gains(
    copies: impl IntoIterator<Item = (NodeId, u64)>,
    used: &Replies<StorageUse>,
) -> CommandResult {
    let mut gained = BTreeMap::<NodeId, u64>::new();
    for (node, bytes) in copies {
        let sum = gained.entry(node).or_default();
        *sum = sum.saturating_add(bytes);
    }
    for (node, needed) in gained {
        let free = used.get(&node).and_then(|disk| disk.as_ref().ok()?.free_bytes);
        if let Some(free) = free.filter(|&free| free < needed) {
            let (needed, free) = (human_bytes(needed), human_bytes(free));
            let text = format!(
                "node {node} would get about {needed} more and has {free} free; enlarge its disk or add nodes first"
            );
            return Err(Failure::new(Exit::Error, text));
        }
    }
    Ok(())
}

/// Begins one keyspace's change, once the moves that block it have ended. Nodes that have just joined cause such moves.
pub(super) fn after_moves(
    store: &mut Store,
    plan: impl Fn(Table) -> Result<KeyspaceCall, Error>,
) -> Result<KeyspaceId, Failure> {
    loop {
        match plan(store.table(Target::Manager)?).and_then(|call| store.keyspace_call(call)) {
            Ok(keyspace) => return Ok(keyspace.id),
            Err(error) if error.kind == ErrorKind::Refused && error.text.contains(Table::MOVES_FIRST) => {
                await_moves(store)?;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

fn await_moves(store: &mut Store) -> CommandResult {
    follow(store, "waiting for moves", |table| !table.has_moves_to_end()).map(drop)
}

/// Shows the progress of the transfers until the manager has a table for which `is_over` holds.
pub(super) fn follow(
    store: &mut Store,
    verb: &'static str,
    is_over: impl Fn(&Table) -> bool,
) -> Result<Table, Failure> {
    let (mut progress, mut tally, start) =
        (Progress::new(verb, "copies", None), Tally::default(), Instant::now());
    let mut heard = start;
    let outcome = loop {
        match store.table(Target::Manager) {
            Ok(table) if is_over(&table) => break Ok(table),
            Ok(_) => heard = Instant::now(),
            Err(error) if heard.elapsed() > SILENCE_MAX => break Err(error.into()),
            Err(_) => {}
        }
        transfers::summary(store, &mut tally, start).iter().for_each(|line| progress.say(line));
        if let Err(failure) = interrupt::sleep(transfers::POLL) {
            break Err(failure);
        }
    };
    progress.clear();
    outcome
}
