//! Reads from the table which streams this node must send. It sends no messages.

use super::cursor::Scope;
use crate::env::Env;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Slot, Table};
use gtstore_protocol::types::SectorId;
use gtstore_protocol::wire::manager::Arrived;

/// A stream that this node must send: its name, its keyspaces and its first position in the queue.
type Duty = (Arrived, Scope, u64);

/// All streams of which this node is the source.
pub(super) fn of_node(env: &Env) -> Vec<Duty> {
    let Some(table) = env.table() else { return Vec::new() };
    table
        .sector_ids()
        .flat_map(|sector| moves(sector, table, env).chain(redistributions(sector, table, env)))
        .collect()
}

fn moves(sector: SectorId, table: &Table, env: &Env) -> impl Iterator<Item = Duty> {
    let sources_max = if env.is_planted(Mutant::RebuildFromOneSource) { 1 } else { usize::MAX };
    table.sector(sector).slots.iter().enumerate().filter_map(move |(rank, &slot)| {
        let Slot::Moving { new: to, since, .. } = slot else { return None };
        let mut sources = table.sources(sector, slot).into_iter().take(sources_max);
        sources.any(|source| source == env.me()).then_some((
            Arrived { sector, to, since },
            Scope::Slot(rank),
            0,
        ))
    })
}

/// The streams of a sector for the changes of numbers of copies and of placements. Their position in the queue is the
/// index of this node's replica slot. So the owners send a sector one after another, and in a resize the later ones
/// mostly find that the receiver has it.
fn redistributions(sector: SectorId, table: &Table, env: &Env) -> impl Iterator<Item = Duty> {
    let rank_in = move |id| table.holders_of((id, sector)).position(|node| node == env.me()).unwrap_or(0);
    let own = table.redistribution_streams(sector).into_iter().filter(|((source, _), _)| *source == env.me());
    own.map(move |((_, to), mut keyspaces)| {
        let turn = keyspaces.first().map_or(0, |&id| rank_in(id));
        if env.is_planted(Mutant::ShrinkWithoutMerge) {
            keyspaces.retain(|&id| rank_in(id) < usize::from(table.copies_of(id).next));
        }
        if env.is_planted(Mutant::RelocateWithoutStream) {
            keyspaces.retain(|&id| table.next_placement(id).is_none());
        }
        (Arrived { sector, to, since: table.resize.epoch }, Scope::Offered(keyspaces), turn as u64)
    })
}
