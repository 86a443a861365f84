//! "Did you mean": the known command, option or keyspace that is closest to a wrong one.

use super::commands;
use super::exit::{Exit, Failure};
use crate::limits::KEYSPACE_NAME_BYTES_MAX;
use crate::redis::run::Database;
use crate::ring::{Keyspace, Table};

/// Bytes of an unknown command that its message repeats.
const SHOWN_BYTES_MAX: usize = 60;
/// What other stores and shells call our commands.
const SYNONYMS: [(&[&str], &str); 9] = [
    (&["set", "write", "insert", "store"], "put"),
    (&["read", "cat", "exists"], "get"),
    (&["delete", "rm", "remove", "unlink"], "del"),
    (&["ls", "list", "scan"], "keys"),
    (&["mset"], "mput"),
    (&["info", "nodes", "ping"], "status"),
    (&["keyspaces"], "keyspace list"),
    (&["start", "serve", "server", "up"], "dev"),
    (&["version"], "--version"),
];

/// The known word that `typed` begins, or else the one that takes the fewest edits, if they are few for its length.
pub(crate) fn closest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // No name is longer than a keyspace's, and a line of a script may have megabytes.
    if typed.len() > 2 * KEYSPACE_NAME_BYTES_MAX {
        return None;
    }
    let typed = typed.to_lowercase();
    let edits_max = (typed.chars().count() / 3).clamp(1, 3);
    let rate = |word: &'a str| {
        let lower = word.to_lowercase();
        let edits = strsim::osa_distance(&typed, &lower);
        let begins = typed.len() >= 3 && lower.starts_with(&typed);
        let is_near = edits <= edits_max && edits < typed.len();
        (begins || is_near).then_some(((edits > 0, !begins, edits), word))
    };
    known.into_iter().filter_map(rate).min_by_key(|rated| rated.0).map(|rated| rated.1)
}

/// `; did you mean 'WORD'?`, or nothing.
pub(crate) fn clause(meant: Option<&str>) -> String {
    meant.map(|meant| format!("; did you mean '{meant}'?")).unwrap_or_default()
}

/// The failure for an unknown command. `also` has the words that only the prompt knows.
pub(crate) fn command(typed: &str, also: &[&str]) -> Failure {
    let lower = typed.to_lowercase();
    if !also.contains(&typed) && commands::is_process_command(typed) {
        return Failure::usage_of("dev", &format!("'{typed}' works only at the prompt of 'gtstore dev'"));
    }
    if !also.contains(&typed) && typed == "use" {
        return Failure::usage_of(
            "shell",
            "'use' works only at the prompt; here, add -k KEYSPACE to a command",
        );
    }
    let synonym = SYNONYMS.iter().find(|entry| entry.0.contains(&lower.as_str())).map(|entry| entry.1);
    let second = || commands::all().find(|spec| spec.second_word() == Some(typed)).map(|spec| spec.name);
    let known = commands::first_words().into_iter().chain(["help"]).chain(also.iter().copied());
    let meant = synonym.or_else(second).or_else(|| closest(typed, known));
    let shown = &typed[..typed.floor_char_boundary(SHOWN_BYTES_MAX)];
    let more = if shown.len() < typed.len() { "..." } else { "" };
    Failure::usage(format!("there is no command '{}{more}'{}", shown.escape_debug(), clause(meant)))
}

/// The failure for a keyspace that the table lacks.
pub(crate) fn keyspace(table: &Table, name: &str) -> Failure {
    let meant = closest(name, table.keyspaces.values().map(|keyspace| keyspace.name.as_str()));
    let text = format!("there is no keyspace {name:?}{}\nSee 'gtstore keyspace list'.", clause(meant));
    Failure::new(Exit::Usage, text)
}

/// The first of these keyspaces that is missing, or eventual though it `must_be_strong`.
pub(crate) fn wrong_keyspace(table: &Table, names: &[&str], must_be_strong: bool) -> Option<Failure> {
    names.iter().find_map(|&name| match table.keyspace(name) {
        None => Some(keyspace(table, name)),
        Some((id, found)) => (must_be_strong && !id.is_strong()).then(|| eventual(table, found)),
    })
}

fn eventual(table: &Table, keyspace: &Keyspace) -> Failure {
    // A Redis database holds its application's keys, and FLUSHDB deletes all others with them.
    let is_database = |name: &str| matches!(Database::named(name), Database::Numbered(_));
    let strong = table.keyspaces.iter().find(|(id, strong)| id.is_strong() && !is_database(&strong.name));
    let choice = strong.map_or("NAME", |(_, strong)| &strong.name);
    let text = format!(
        "this needs a strong keyspace, and {:?} is eventual; choose one with -k {choice}\n\
         To make one: gtstore keyspace create NAME --strong",
        keyspace.name
    );
    Failure::new(Exit::Usage, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_is_recognised_and_nonsense_is_not() {
        let said = |typed| command(typed, &[]).text;
        for (typed, meant) in [
            ("gte", "get"),
            ("GET", "get"),
            ("stauts", "status"),
            ("stat", "status"),
            ("helth", "health"),
            ("hlep", "help"),
            ("set", "put"),
            ("ls", "keys"),
            ("key", "keys"),
            ("join", "cluster join"),
        ] {
            assert!(said(typed).contains(&format!("did you mean '{meant}'?")), "{}", said(typed));
        }
        for typed in ["frobnicate", "x", "", "ü"] {
            assert!(!said(typed).contains("did you mean"), "{}", said(typed));
        }
        assert!(said("use").contains("-k KEYSPACE"));
        assert!(said("kill").contains("only at the prompt of 'gtstore dev'"));
    }
}
