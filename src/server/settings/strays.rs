//! Warnings about `GTSTORE_` variables that name no setting.
//!
//! Such a variable never stops a program, because the environment is shared. A name with a server's own prefix is
//! reported by that server, unless Kubernetes has added it. Any other name is reported only if it resembles a setting,
//! because scripts have variables of their own. No warning shows a value, since it may be a secret.

use super::{Server, table};
use crate::config;

const PREFIX: &str = "GTSTORE_";
/// The largest edit distance at which a variable is taken for a misspelt one.
const EDITS_MAX: usize = 2;

/// The warnings about this process's environment. `reader` is the server that runs, or `None` in a client.
#[must_use]
pub fn stray_variables(reader: Option<Server>) -> Vec<String> {
    let mut warnings: Vec<String> = std::env::vars_os()
        .filter_map(|(name, value)| warning(reader, name.to_str()?, &value.to_string_lossy()))
        .collect();
    warnings.sort();
    warnings
}

fn warning(reader: Option<Server>, name: &str, value: &str) -> Option<String> {
    if !name.starts_with(PREFIX) || value.is_empty() || is_service_link(name, value) {
        return None;
    }
    let of_clients = config::variables();
    let known: Vec<String> = match reader {
        Some(server) => server.settings().flat_map(|setting| setting.variables(server)).collect(),
        None => of_clients.clone(),
    };
    if known.iter().chain(&of_clients).any(|known| known == name) {
        return None;
    }
    let why = match Server::BOTH.into_iter().find(|server| name.starts_with(server.prefix())) {
        Some(server) if reader == Some(server) => not_of_server(server, name, &known)?,
        // One environment often serves both servers and the command line.
        Some(_) => return None,
        None => format!("it names no setting; did you mean {}?", resembled(reader, name, &known)?),
    };
    Some(format!("the environment's {} is ignored: {why}", name.escape_debug()))
}

/// Whether Kubernetes adds such a variable for a Service: `NAME_SERVICE_HOST`, `NAME_SERVICE_PORT` with or without the
/// port's name, `NAME_PORT` with a URL, or `NAME_PORT_7400_TCP` with or without a suffix.
fn is_service_link(name: &str, value: &str) -> bool {
    let words: Vec<&str> = name.split('_').collect();
    (name.ends_with("_PORT") && value.contains("://"))
        || words.windows(2).any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]))
        || words.windows(3).any(|three| matches!(three, ["PORT", _, "TCP" | "UDP" | "SCTP"]))
}

/// Says why a server does not read a variable that has its prefix.
fn not_of_server(server: Server, name: &str, known: &[String]) -> Option<String> {
    let key = name.strip_prefix(server.prefix())?.replace('_', "-").to_lowercase();
    if server.settings().any(|setting| setting.name == key && setting.variables(server).next().is_none()) {
        return Some(format!("--{key} is only a flag"));
    }
    if table::ALL.iter().any(|setting| setting.name == key && setting.only.is_some_and(|only| only != server))
    {
        return Some(format!("{key} is a setting of the other server, not of {}", server.name()));
    }
    let upper = name.to_uppercase();
    let nearest = known.iter().min_by_key(|known| {
        let edits = strsim::osa_distance(&upper, known);
        // A slip of the finger comes first, and then a name that only lacks its end.
        (edits > 1, !known.starts_with(&upper), edits)
    })?;
    Some(format!("it names no setting; the nearest is {nearest}"))
}

/// The known variable that `name` misspells, or that it names without the server's prefix.
fn resembled<'a>(reader: Option<Server>, name: &str, known: &'a [String]) -> Option<&'a String> {
    let rest = name.strip_prefix(PREFIX)?.to_uppercase();
    let prefixed = reader.map(|server| format!("{}{rest}", server.prefix()));
    let edits = |known: &String| strsim::osa_distance(&rest, known.strip_prefix(PREFIX).unwrap_or(known));
    let edits_max = (rest.len() / 3).clamp(1, EDITS_MAX);
    let misspelt = || known.iter().filter(|known| edits(known) <= edits_max).min_by_key(|known| edits(known));
    known.iter().find(|known| prefixed.as_ref() == Some(*known)).or_else(misspelt)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: Option<Server> = Some(Server::Node);

    #[test]
    fn a_wrong_name_is_reported_with_the_right_one_and_without_its_value() {
        for (reader, name, said) in [
            (NODE, "GTSTORE_NODE_TSL", "the nearest is GTSTORE_NODE_TLS"),
            (NODE, "GTSTORE_NODE_DISK_QUOTA", "the nearest is GTSTORE_NODE_DISK_QUOTA_BYTES"),
            (NODE, "GTSTORE_NODE_PORT", "names no setting"),
            (NODE, "GTSTORE_NODE_REP", "a setting of the other server"),
            (NODE, "GTSTORE_NODE_CHECK", "--check is only a flag"),
            (NODE, "GTSTORE_DATA_DIR", "did you mean GTSTORE_NODE_DATA_DIR?"),
            (NODE, "GTSTORE_NODES_TLS", "did you mean GTSTORE_NODE_TLS?"),
            (None, "GTSTORE_PASWORD", "did you mean GTSTORE_PASSWORD?"),
        ] {
            let warning = warning(reader, name, "sesame").unwrap();
            assert!(warning.contains(name) && warning.contains(said), "{warning}");
            assert!(!warning.contains("sesame"), "{warning}");
        }
    }

    #[test]
    fn the_variables_of_kubernetes_of_scripts_and_of_our_other_programs_are_left_alone() {
        for name in [
            "GTSTORE_SERVICE_HOST",
            "GTSTORE_PORT",
            "GTSTORE_PORT_7400_TCP",
            "GTSTORE_MANAGER_PORT",
            "GTSTORE_MANAGER_SERVICE_PORT_HTTP",
            "GTSTORE_NODE_PORT_7401_TCP_ADDR",
            "GTSTORE_NODES_SERVICE_HOST",
            "GTSTORE_BIN",
            "GTSTORE_SEED",
            "GTSTORE_BLESS",
            "GTSTORE_PORT_PREFIX",
            "GTSTORE_REDIS_ROUNDS",
            "GTSTORE_FENCE",
            "GTSTORE_TLS",
            "GTSTORE_TO_TOKEN",
            "GTSTORE_INVITATION",
            "GTSTORE_MANAGER",
            "GTSTORE_MANAGER_DATA_DIR",
            "GTSTORE_NODE_DATA_DIR",
        ] {
            for reader in [None, NODE, Some(Server::Manager)] {
                assert_eq!(warning(reader, name, "tcp://10.0.0.1:7400"), None);
            }
        }
        assert_eq!(warning(NODE, "GTSTORE_NODE_TSL", ""), None);
    }
}
