//! "Did you mean": the known command, option or keyspace that is closest to a wrong one.

use super::exit::{Exit, Failure};
use gtstore_ports::redis::run::Database;
use gtstore_protocol::ring::{Keyspace, Table};
use gtstore_server::spelling::closest;

/// `; did you mean 'WORD'?`, or nothing.
pub(crate) fn clause(meant: Option<&str>) -> String {
    meant.map(|meant| format!("; did you mean '{meant}'?")).unwrap_or_default()
}

/// The failure for a keyspace that the table lacks.
pub(crate) fn keyspace(table: &Table, name: &str) -> Failure {
    if is_database(name) {
        let text = format!(
            "there is no keyspace {name:?}, because no Redis client has used that database\n\
             To make it: gtstore keyspace create {name} --strong"
        );
        return Failure::new(Exit::Usage, text);
    }
    let meant = closest(name, table.keyspaces.values().map(|keyspace| keyspace.name.as_str()));
    let text = format!("there is no keyspace {name:?}{}\nSee 'gtstore keyspace list'.", clause(meant));
    Failure::new(Exit::Usage, text)
}

/// The failure for the first of these keyspaces that is missing, or that is eventual although `must_be_strong` is set.
pub(crate) fn wrong_keyspace(table: &Table, names: &[&str], must_be_strong: bool) -> Option<Failure> {
    names.iter().find_map(|&name| match table.keyspace(name) {
        None => Some(keyspace(table, name)),
        Some((id, found)) => (must_be_strong && !id.is_strong()).then(|| eventual(table, found)),
    })
}

fn is_database(name: &str) -> bool {
    matches!(Database::named(name), Database::Numbered(_))
}

fn eventual(table: &Table, keyspace: &Keyspace) -> Failure {
    // Never suggest a Redis database: it holds an application's keys, and FLUSHDB would delete any others with them.
    let strong = table.keyspaces.iter().find(|(id, strong)| id.is_strong() && !is_database(&strong.name));
    let choice = strong.map_or("NAME", |(_, strong)| &strong.name);
    let text = format!(
        "this needs a strong keyspace, and {:?} is eventual; choose one with -k {choice}\n\
         To make one: gtstore keyspace create NAME --strong",
        keyspace.name
    );
    Failure::new(Exit::Usage, text)
}
