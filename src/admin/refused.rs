//! The part of a health report that lists Redis commands which were refused for exceeding a limit. They are not
//! reported as problems (findings), because any client can cause such a refusal in a healthy cluster.

use super::json::object;
use super::survey::{Survey, answered};
use gtstore_protocol::text::{human_span, json_bytes, printable, quoted};
use gtstore_protocol::wire::RedisRefusal;
use serde_json::Value;
use std::collections::BTreeMap;

/// One entry for each kind of limit: the most recent refusal at any node, with `count` summed over all nodes.
pub(super) fn latest(survey: &Survey) -> Vec<RedisRefusal> {
    let mut by_limit: BTreeMap<&str, RedisRefusal> = BTreeMap::new();
    for refusal in answered(&survey.reports).flat_map(|(_, report)| report.redis_refusals.iter().flatten()) {
        let other = by_limit.remove(refusal.limit.as_str());
        let count = other.as_ref().map_or(0, |other| other.count).saturating_add(refusal.count);
        let later = other.filter(|other| other.age_ms <= refusal.age_ms).unwrap_or_else(|| refusal.clone());
        by_limit.insert(&refusal.limit, RedisRefusal { count, ..later });
    }
    by_limit.into_values().collect()
}

/// The paragraph for the report; empty without refusals.
pub(super) fn report(refusals: &[RedisRefusal]) -> String {
    if refusals.is_empty() {
        return String::new();
    }
    let lines = |RedisRefusal { count, age_ms, command, name, error, .. }: &RedisRefusal| {
        let command = if command.is_empty() { "a request" } else { command.as_str() };
        let key = if name.key.is_empty() { String::new() } else { format!(" on {}", quoted(&name.key)) };
        let (age, error) = (human_span(age_ms / 1000), printable(error.as_bytes()));
        let others = if *count > 1 { format!(", and {} before it", count - 1) } else { String::new() };
        format!("  {command}{key} in {}, {age} ago{others}\n    {error}\n", name.keyspace)
    };
    let all: String = refusals.iter().map(lines).collect();
    format!("\nLimits have refused Redis commands. Some clients hide that from their application:\n{all}")
}

pub(super) fn json(refusal: &RedisRefusal) -> Value {
    let mut json = object([
        ("limit", refusal.limit.as_str().into()),
        ("count", refusal.count.into()),
        ("age_seconds", (refusal.age_ms / 1000).into()),
        ("command", refusal.command.as_str().into()),
        ("keyspace", refusal.name.keyspace.as_str().into()),
        ("error", refusal.error.as_str().into()),
    ]);
    if !refusal.name.key.is_empty() {
        json_bytes(&mut json, "key", &refusal.name.key);
    }
    json.into()
}
