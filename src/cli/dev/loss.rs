//! Finds the data that would be lost if a dev cluster stopped now, so that the user can be warned before leaving the
//! prompt.

use crate::exit::Failure;
use crate::interrupt;
use crate::limits::HINT_TIMEOUT_MS;
use gtstore_client::{StoreOptions, Target};
use gtstore_protocol::ring::Durability;

/// The warning, or `None` if nothing would be lost.
pub(super) fn warning(options: &StoreOptions, is_temporary: bool) -> Option<String> {
    let options =
        StoreOptions { addrs: options.addrs.clone(), timeout_ms: HINT_TIMEOUT_MS, ..StoreOptions::default() };
    let names = match endangered(&options, is_temporary) {
        Ok(names) if names.is_empty() => return None,
        Ok(names) => names.join(", "),
        Err(_) if is_temporary => "every keyspace".to_owned(),
        Err(_) => return None,
    };
    Some(if is_temporary {
        format!(
            "This cluster is temporary: leaving deletes the keys in {names}.\n\
             'export FILE -k NAME' saves a keyspace; 'dev --data-dir DIR' keeps all data."
        )
    } else {
        format!(
            "Leaving deletes the keys in {names}, which are in memory only.\n\
             'export FILE -k NAME' saves a keyspace."
        )
    })
}

/// The quoted names of the keyspaces that would not outlast the servers, and may have keys.
fn endangered(options: &StoreOptions, is_temporary: bool) -> Result<Vec<String>, Failure> {
    let table = interrupt::open_store(options.clone())?.table(Target::Any)?;
    let mut names = Vec::new();
    for keyspace in table.keyspaces.values() {
        if is_temporary || keyspace.settings.durability == Durability::Memory {
            let mut store =
                interrupt::open_store(StoreOptions { keyspace: keyspace.name.clone(), ..options.clone() })?;
            // Nodes that do not answer may have keys.
            if !store.keys("").is_ok_and(|mut keys| keys.next().is_none()) {
                names.push(format!("{:?}", keyspace.name));
            }
        }
    }
    Ok(names)
}
