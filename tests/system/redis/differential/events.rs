//! Random commands cause the same keyspace notifications as in Redis: in runs, in MULTI, and across groups.

use super::grammar::{Grammar, Words};
use super::pair::name_of;
use super::{start_redis, version_of};
use crate::common::cluster::Cluster;
use crate::common::from_env;
use crate::redis::client::{Client, Value, addr_of};
use gtstore_values::table::{self, Class, Flags};
use std::collections::BTreeMap;

/// The events of each key, in their order.
type Events = BTreeMap<String, Vec<String>>;

/// Their changes may differ, and with them all later events. The last three create consumers without an event.
const LEFT_OUT: [&str; 7] =
    ["spop", "delifeq", "incrbyfloat", "hincrbyfloat", "xreadgroup", "xclaim", "xautoclaim"];

#[test]
fn runs_cause_the_events_of_redis() {
    compare(1);
}

#[test(busy)]
fn commands_across_groups_cause_the_events_of_redis() {
    compare(2);
}

fn compare(nodes: usize) {
    let Some((_redis, addr)) = start_redis() else { return };
    let mut cluster = Cluster::spread(nodes, 1);
    let addrs = [addr, addr_of(&mut cluster.nodes[0])];
    // Older ones lack some classes.
    let (is_current, mut sides) =
        (version_of(&addrs[0]).1, addrs.map(|addr| [(); 2].map(|()| Client::connect(&addr).unwrap())));
    for [client, subscriber] in &mut sides {
        client.ask(&format!("CONFIG SET notify-keyspace-events KAn{}", if is_current { "oc" } else { "" }));
        subscriber.ask("PSUBSCRIBE __keyspace@0__:*");
    }
    let (mut grammar, mut differences) =
        (Grammar::new(from_env("GTSTORE_SEED").unwrap_or(1), is_current), Vec::new());
    for _ in 0..from_env("GTSTORE_REDIS_ROUNDS").unwrap_or(3) {
        for line in grammar.shuffled() {
            let commands = [grammar.words("$fill"), grammar.words(line.trim_start_matches('!'))];
            if !commands.iter().all(is_compared) {
                continue;
            }
            let is_multi = grammar.rng.once_in(4);
            let [theirs, ours] = sides.each_mut().map(|[client, subscriber]| {
                is_multi.then(|| client.ask("MULTI"));
                commands.iter().for_each(|words| drop(client.call(words).unwrap()));
                is_multi.then(|| client.ask("EXEC"));
                events_until_now(client, subscriber, &commands)
            });
            if ours != theirs {
                differences.push(format!("{commands:?}: {ours:?}, and not {theirs:?}"));
            }
        }
    }
    assert!(differences.is_empty(), "events differ:\n{}", differences.join("\n"));
}

fn is_compared(words: &Words) -> bool {
    let spec = table::find(words[0].as_bytes())
        .map(|spec| words.get(1).and_then(|it| spec.subcommand(it.as_bytes())).unwrap_or(spec));
    // Keys and fields that expire as they are set may change nothing, and then have no events here.
    let expires_at_once = ["hsetex", "msetex"].contains(&name_of(words))
        && words.windows(2).any(|it| it[0].ends_with("XAT") && it[1] == "1");
    spec.is_some_and(|spec| matches!(spec.class, Class::Keys(_)) && spec.flags.has(Flags::WRITE))
        && !LEFT_OUT.contains(&name_of(words))
        && !name_of(words).starts_with("eval")
        && !expires_at_once
        && !words.iter().take(3).any(String::is_empty)
}

/// Writes a key in the slot of each word, and takes events until those of these keys. Each leader keeps their order.
fn events_until_now(client: &mut Client, subscriber: &mut Client, commands: &[Words]) -> Events {
    let is_key =
        |word: &&String| (1..8).contains(&word.len()) && word.starts_with(|it: char| it.is_ascii_lowercase());
    let ends: Vec<_> =
        commands.iter().flatten().filter(is_key).map(|word| format!("{{{word}}}end")).collect();
    // A read waits for the locks of a transaction, whose events come with their end.
    let keys = commands.iter().flatten().filter(is_key).cloned();
    client.call(&["EXISTS".to_owned(), "end".to_owned()].into_iter().chain(keys).collect::<Words>()).unwrap();
    ends.iter().for_each(|key| assert!(matches!(client.call(&["INCR", key]).unwrap(), Value::Integer(_))));
    let (mut events, mut left) = (Events::new(), ends.len());
    while left > 0 {
        let message = subscriber.receive().unwrap();
        let [_, _, channel, event] = message.items() else { panic!("{message}") };
        match channel.text().strip_prefix("__keyspace@0__:").unwrap() {
            key if key.ends_with("}end") => left -= usize::from(event.text() == "incrby"),
            "" => {}
            key => events.entry(key.to_owned()).or_default().push(event.text()),
        }
    }
    events
}
