//! `dump`: the whole table, or the keys that one node holds.

use crate::ask::{ask_labels, ask_names, ask_status, is_down, roll_call, settings_in};
use crate::exit::{CommandResult, Exit, Failure, exit_of};
use crate::options::{Format, Named};
use crate::output::{Output, cell, cells, joined, object, plain};
use gtstore_admin::names::Names;
use gtstore_admin::ranges::{range, shortened};
use gtstore_admin::standing;
use gtstore_admin::survey::Roster;
use gtstore_client::store::unexpected;
use gtstore_client::{Key, Store, Target};
use gtstore_protocol::ring::{Slot, Table};
use gtstore_protocol::text::{escaped, json_bytes};
use gtstore_protocol::types::SectorId;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, DumpEntry};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::io::Write;

/// `dump`: the table.
pub(crate) fn dump_table(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let (table, names) = (store.table(Target::Any)?, ask_labels(store, out.format));
    match out.format {
        Format::Json => out.json(json_table(&table)),
        Format::Plain => {
            let epoch = |sector| table.sector(SectorId(sector)).conf_epoch;
            let row = |(first, last, slots)| {
                cells(&[&range(first, last), &epoch(first), &owners_text(slots, &names)])
            };
            out.text(&plain(&runs(&table).into_iter().map(row).collect::<Vec<_>>()))
        }
        Format::Table => {
            let (Table { cluster_id, epoch, n, profile, .. }, sectors) = (&table, table.sectors.len());
            writeln!(
                out,
                "Cluster {cluster_id}, table epoch {epoch}, {n} copies, {sectors} sectors, profile {profile}\n"
            )?;
            let groups = by_owners(&table, &names).into_iter();
            let rows = groups.map(|(owners, (count, ranges))| cells(&[&owners, &count, &shortened(&ranges)]));
            out.rows(&["Owners in order", "Sectors", "Which"], &[1], rows.collect())
        }
    }
}

fn owners_text(slots: &[Slot], names: &Names) -> String {
    if slots.is_empty() {
        "nobody yet".to_owned()
    } else {
        joined(slots.iter().map(|slot| slot_text(slot, names)), " ")
    }
}

/// Groups sectors by their ordered list of owners: the count and the ranges of each group.
fn by_owners(table: &Table, names: &Names) -> BTreeMap<String, (usize, Vec<String>)> {
    let mut groups: BTreeMap<String, (usize, Vec<String>)> = BTreeMap::new();
    for (first, last, slots) in runs(table) {
        let group = groups.entry(owners_text(slots, names)).or_default();
        group.0 += usize::from(last - first) + 1;
        group.1.push(range(first, last));
    }
    groups
}

fn slot_text(slot: &Slot, names: &Names) -> String {
    match slot {
        Slot::Settled(node) => names.word(*node),
        Slot::Moving { old, new, .. } => format!("{}>{}", names.word(*old), names.word(*new)),
    }
}

/// The ranges of consecutive sectors that have equal owners, each as its first sector, its last sector and its slots.
fn runs(table: &Table) -> Vec<(u16, u16, &[Slot])> {
    let mut runs: Vec<(u16, u16, &[Slot])> = Vec::new();
    for (at, sector) in (0..).zip(&table.sectors) {
        match runs.last_mut() {
            Some((_, last, slots)) if *slots == sector.slots.as_slice() => *last = at,
            Some(_) | None => runs.push((at, at, &sector.slots)),
        }
    }
    runs
}

fn json_table(table: &Table) -> Map<String, Value> {
    let numbered = |slot: &Slot| slot_text(slot, &Names::default());
    let sectors = table.sectors.iter().map(|sector| sector.slots.iter().map(numbered).collect::<Value>());
    let members = table.members.iter().map(|(id, member)| {
        object([
            ("id", id.0.into()),
            ("addr", member.addr.clone().into()),
            ("zone", member.zone.clone().into()),
            ("weight", member.weight.into()),
            ("state", standing::word(member.state).into()),
        ])
    });
    object([
        ("cluster", table.cluster_id.to_string().into()),
        ("epoch", table.epoch.0.into()),
        ("n", table.n.into()),
        ("profile", table.profile.to_string().into()),
        ("members", members.collect()),
        ("sectors", sectors.collect()),
    ])
}

/// `dump --node NODE`: what a node holds in the keyspace, a page at a time.
pub(crate) fn dump_node(store: &mut Store, out: &mut Output<'_>, named: &Named) -> CommandResult {
    let table = store.table(Target::Any)?;
    settings_in(&table, store.options())?;
    let names = if let Named::Name(_) = named { ask_names(store, Target::Any) } else { Names::default() };
    let found = named.members(&table, &names);
    let [(&node, member)] =
        table.members.iter().filter(|entry| found.contains(entry.0)).collect::<Vec<_>>()[..]
    else {
        let text = if found.is_empty() {
            format!("there is no {named}; see `gtstore status`")
        } else {
            format!("there is more than one {named}: name {} by number", joined(&found, " or "))
        };
        return Err(Failure::new(Exit::Usage, text));
    };
    let seen = roll_call(store, Roster::of([(node, member.addr.clone())]));
    if let Some(other) = seen.replaced.get(&node) {
        let text = format!("node {node} is not there: node {other} answers at its address");
        return Err(Failure::new(Exit::Unavailable, text));
    }
    let (keyspace, mut after) = (store.options().keyspace.clone(), None);
    loop {
        let request = ClientRequest::Dump { keyspace: keyspace.clone(), prefix: Key::new(), after };
        let reply = store.ask(Target::Addr(member.addr.clone()), request).map_err(|error| {
            let is_down = ask_status(store).is_ok_and(|status| is_down(&status, node));
            if is_down { Failure::new(exit_of(&error), format!("node {node} is down")) } else { error.into() }
        })?;
        let ClientReply::Dump { entries, next } = reply else { return Err(unexpected(&reply).into()) };
        entries.iter().try_for_each(|entry| print_dump_entry(out, entry))?;
        if next.is_none() {
            return Ok(());
        }
        after = next;
    }
}

fn print_dump_entry(out: &mut Output<'_>, entry: &DumpEntry) -> CommandResult {
    let mut siblings = entry.siblings.iter().copied();
    match out.format {
        Format::Json => {
            let siblings = siblings.map(|(dot, stamp, length)| {
                object([
                    ("dot", dot.to_string().into()),
                    ("wall_ms", stamp.wall().0.into()),
                    ("value_bytes", length.into()),
                ])
            });
            let mut line = object([("sector", entry.sector.0.into())]);
            json_bytes(&mut line, "key", &entry.key);
            line.insert("siblings".to_owned(), siblings.collect());
            out.json(line)
        }
        Format::Table => {
            let siblings = siblings.map(|(dot, _, length)| match length {
                Some(bytes) => format!("{dot} ({bytes} bytes)"),
                None => format!("{dot} (deleted)"),
            });
            Ok(writeln!(
                out,
                "sector {:<5} {}  {}",
                entry.sector,
                escaped(&entry.key),
                joined(siblings, ", ")
            )?)
        }
        Format::Plain => siblings.try_for_each(|(dot, _, length)| {
            Ok(writeln!(out, "{}\t{}\t{dot}\t{}", entry.sector, escaped(&entry.key), cell(length))?)
        }),
    }
}
