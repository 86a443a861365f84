//! A caller's rights as JSON, so that a client can offer only what would be allowed. Nothing is enforced here.

use super::json::object;
use gtstore_access::{Caller, Need, Pattern, Role};
use gtstore_protocol::text::{json_bytes, unescaped};
use serde_json::{Map, Value};

/// The caller's rights, including those that a role implies. `caller` is `None` at a server that checks no rights.
pub fn json_rights(caller: Option<&Caller>) -> Map<String, Value> {
    let has = |&role: &Role| caller.map_or(role != Role::Admin, |caller| caller.meets(Need::Role(role)));
    let limited = caller.and_then(Caller::user).map(|user| &user.rights).filter(|it| !it.has(Role::Admin));
    let list = |patterns: Option<&Vec<Pattern>>| match patterns {
        Some(patterns) => patterns.iter().map(json_pattern).collect::<Value>(),
        None => "*".parse::<Pattern>().iter().map(json_pattern).collect(),
    };
    object([
        ("read", list(limited.map(|rights| &rights.read))),
        ("write", list(limited.map(|rights| &rights.write))),
        ("roles", Role::ALL.into_iter().filter(has).map(Role::name).collect()),
    ])
}

fn json_pattern(pattern: &Pattern) -> Map<String, Value> {
    // Splitting the text is safe: a star that belongs to a key is escaped, and a keyspace's name has no slash.
    let text = pattern.to_string();
    let keys = text.split_once('/').map_or("*", |(_, keys)| keys);
    let mut json = object([("keyspace", pattern.keyspace().into())]);
    json_bytes(&mut json, "key", &unescaped(keys.trim_end_matches('*').as_bytes()));
    json.insert("prefix".to_owned(), keys.ends_with('*').into());
    json
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_pattern_is_told_with_the_bytes_of_its_key() {
        for (text, expected) in [
            ("*", json!({"keyspace": null, "key": "", "prefix": true})),
            ("carts/ann/*", json!({"keyspace": "carts", "key": "ann/", "prefix": true})),
            ("*/a\\x2a", json!({"keyspace": null, "key": "a*", "prefix": false})),
            ("carts/\\xff*", json!({"keyspace": "carts", "key_base64": "/w==", "prefix": true})),
        ] {
            assert_eq!(Value::from(json_pattern(&text.parse().unwrap())), expected);
        }
    }
}
