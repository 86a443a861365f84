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
    let sectors = (0..=u16::MAX).map(SectorId).take(table.sectors.len());
    sectors.flat_map(|sector| moves(sector, table, env).chain(resizes(sector, table, env))).collect()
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

/// The streams of a sector for a change of the number of copies. Their position in the queue is the index of this
/// node's replica slot. So the owners send a sector one after another, and the later ones mostly find that the receiver
/// has it.
fn resizes(sector: SectorId, table: &Table, env: &Env) -> impl Iterator<Item = Duty> {
    let rank = table.sector(sector).slots.iter().position(|slot| slot.holder() == env.me());
    rank.into_iter().flat_map(move |rank| {
        let own = table.resize_streams(sector).into_iter().filter(|((source, _), _)| *source == env.me());
        own.map(move |((_, to), mut keyspaces)| {
            if env.is_planted(Mutant::ShrinkWithoutMerge) {
                keyspaces.retain(|&id| rank < usize::from(table.copies_of(id).next));
            }
            (Arrived { sector, to, since: table.resize.epoch }, Scope::Offered(keyspaces), rank as u64)
        })
    })
}
