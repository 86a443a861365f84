//! `keyspace set --placement`: keeps a keyspace together or spreads it, and shows the progress.
//!
//! The servers carry the change out, so it goes on if this command ends. Repeating the command waits for it again.

use super::copies::{after_moves, check_gains, follow, say_it_goes_on};
use crate::ask::{ask_each, ask_status};
use crate::exit::{CommandResult, Exit, Failure};
use gtstore_admin::{survey, usage};
use gtstore_client::{KeyspaceInfo, Store, Target};
use gtstore_protocol::client::keyspaces::KeyspaceCall;
use gtstore_protocol::ring::{Edit, Placement, Slot, Table};

/// Gives a keyspace a placement. With `waits` it returns the table once the change is complete, and otherwise once the
/// change has begun.
pub(super) fn change(
    store: &mut Store,
    name: &str,
    placement: Placement,
    waits: bool,
) -> Result<Table, Failure> {
    check_room(store, name, placement)?;
    let id = after_moves(store, |table| KeyspaceCall::edit(table, name, &Edit::Place(placement)))?;
    let is_over = |table: &Table| !waits || table.next_placement(id) != Some(placement);
    let table = follow(store, "moving", is_over).inspect_err(|_| say_it_goes_on())?;
    // Look the keyspace up by its name again. A flush during the wait may have replaced it with one of another id.
    let id = KeyspaceInfo::named(&table, name)?.id;
    let present = table.next_placement(id).unwrap_or(table.placement_of(id));
    if present != placement {
        let text = format!(
            "the change was called off, by 'gtstore cluster cancel' or because an owner was evicted: keyspace {name:?} \
             is still {present}"
        );
        return Err(Failure::new(Exit::Conflict, text));
    }
    Ok(table)
}

/// Refuses a change for which the new owners' disks have no room.
fn check_room(store: &mut Store, name: &str, placement: Placement) -> CommandResult {
    let (table, roster) = (store.table(Target::Manager)?, usage::roster(&ask_status(store)?));
    let (id, mut planned) = (KeyspaceInfo::named(&table, name)?.id, table.clone());
    if table.redistributes(id) || planned.edit_keyspace(id, &Edit::Place(placement)).is_err() {
        return Ok(());
    }
    let used = ask_each(store, &roster, |_| survey::storage_use());
    let shard_bytes =
        usage::size_of(&table, id, &used).map_or(0, |size| size.bytes / table.sectors.len() as u64);
    let slots = table.sector_ids().flat_map(|sector| planned.slots_of((id, sector)).into_owned());
    let gain = |slot| match slot {
        Slot::Moving { new, .. } => Some((new, shard_bytes)),
        Slot::Settled(_) => None,
    };
    check_gains(slots.filter_map(gain), &used)
}
