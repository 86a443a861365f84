//! A connection to Redis and one to GTStore that are sent the same commands, and the tally of their replies.

use super::differences::{DIFFERENCES, explanation};
use super::grammar::Words;
use crate::redis::client::{Client, Value, encode};
use gtstore_values::table;
use std::collections::{BTreeMap, VecDeque};

/// Commands that are shown before an unexplained reply.
const HISTORY: usize = 60;

/// What has been compared.
#[derive(Default)]
pub struct Tally {
    /// By command: how often it was answered, and how often without an error.
    pub runs: BTreeMap<&'static str, (u64, u64)>,
    /// How often each known difference was seen.
    pub seen: [u64; DIFFERENCES.len()],
    /// Each reply that no difference explains.
    pub unexplained: Vec<String>,
    history: VecDeque<String>,
}

impl Tally {
    fn compare(&mut self, words: &[String], theirs: &Value, ours: &Value) {
        let name = name_of(words);
        let (runs, successes) = self.runs.entry(name).or_default();
        *runs += 1;
        *successes += u64::from(!matches!(theirs, Value::Error(_)));
        if theirs != ours {
            match explanation(name, theirs, ours) {
                Some(at) => self.seen[at] += 1,
                None => {
                    let both = format!("{words:?}\n    Redis   {theirs}\n    GTStore {ours}");
                    self.history.drain(..).for_each(|line| println!("{line}"));
                    println!("differs: {both}");
                    self.unexplained.push(both);
                }
            }
        }
    }

    fn note(&mut self, line: String) {
        if self.history.len() == HISTORY {
            self.history.pop_front();
        }
        self.history.push_back(line);
    }
}

/// The name of a command's row in the table.
pub fn name_of(words: &[String]) -> &'static str {
    let Some(spec) = table::find(words[0].as_bytes()) else { return "(unknown)" };
    words.get(1).and_then(|word| spec.subcommand(word.as_bytes())).unwrap_or(spec).name
}

pub struct Pair {
    label: &'static str,
    /// Redis first.
    addrs: [String; 2],
    clients: [Client; 2],
    /// The commands that wait for EXEC.
    queued: Vec<Words>,
}

impl Pair {
    pub fn connect(label: &'static str, addrs: [String; 2]) -> Self {
        let clients = addrs.each_ref().map(|addr| Client::connect(addr).unwrap());
        Self { label, addrs, clients, queued: Vec::new() }
    }

    /// Runs a command on both sides and compares the replies. Returns Redis'.
    pub fn run(&mut self, tally: &mut Tally, words: &[String]) -> Value {
        let name = name_of(words);
        if name == "dbsize" {
            // Redis counts a key that MSETEX has stored with an expiry in the past, until something looks at it.
            self.clients[0].run("SCAN 0 COUNT 100000");
        }
        let [theirs, ours] = if name.ends_with("scan") { self.scan(words) } else { self.both(words) };
        tally.note(format!("{}: {words:?} {:.200}", self.label, theirs.to_string()));
        match (&theirs, &ours) {
            (Value::Status(text), _) if text == "QUEUED" && theirs == ours => {
                self.queued.push(words.to_vec());
            }
            (Value::Array(each), Value::Array(own)) if name == "exec" && each.len() == own.len() => {
                tally.compare(words, &Value::Nil, &Value::Nil);
                for ((words, theirs), ours) in self.queued.iter().zip(each).zip(own) {
                    tally.compare(words, theirs, ours);
                }
            }
            _ => tally.compare(words, &theirs, &ours),
        }
        match name {
            _ if matches!(theirs, Value::Error(_)) => {}
            "multi" => self.queued.clear(),
            "pfcount" if words.len() == 2 => self.copy_cached_count(&words[1]),
            "quit" | "monitor" => *self = Self::connect(self.label, self.addrs.clone()),
            _ if theirs != ours => self.even_out(words, &theirs, &ours),
            _ => {}
        }
        theirs
    }

    /// Redis' PFCOUNT caches its count in the value, and ours is a read.
    fn copy_cached_count(&mut self, key: &str) {
        let [redis, store] = &mut self.clients;
        if let Value::Bulk(count) = store.call(&["GETRANGE", key, "8", "15"]).unwrap() {
            redis.call(&[b"SETRANGE", key.as_bytes(), b"8", &count]).unwrap();
        }
    }

    /// Makes the data equal again after a command that may change it in different ways.
    fn even_out(&mut self, words: &[String], theirs: &Value, ours: &Value) {
        let [redis, store] = &mut self.clients;
        match (name_of(words), ours) {
            ("incrbyfloat", Value::Bulk(_)) => _ = redis.call(&["SET", &words[1], &ours.text(), "KEEPTTL"]),
            ("hincrbyfloat", Value::Bulk(_)) => _ = redis.call(&["HSET", &words[1], &words[2], &ours.text()]),
            ("spop", Value::Bulk(_) | Value::Array(_) | Value::Set(_)) => {
                for (client, popped) in [(redis, theirs), (store, ours)] {
                    let members = if let Value::Bulk(_) = popped {
                        std::slice::from_ref(popped)
                    } else {
                        popped.items()
                    };
                    for member in members {
                        assert_eq!(
                            client.call(&["SADD", &words[1], &member.text()]).unwrap(),
                            Value::Integer(1)
                        );
                    }
                }
                // Either may have lost the set, and so its expiry.
                self.both(&["PERSIST".to_owned(), words[1].clone()]);
            }
            _ => {}
        }
    }

    fn both(&mut self, words: &[String]) -> [Value; 2] {
        self.clients.iter_mut().for_each(|client| client.send(&encode(words)).unwrap());
        self.clients
            .each_mut()
            .map(|client| client.receive().unwrap_or_else(|error| panic!("{words:?}: {error}")))
    }

    /// Follows the cursors of a scan, and gives all pages as one. A key may come twice.
    fn scan(&mut self, words: &[String]) -> [Value; 2] {
        let is_of_keys = name_of(words) == "scan";
        self.clients.each_mut().map(|client| {
            let (mut words, mut all) = (words.to_vec(), Vec::new());
            loop {
                let reply = client.call(&words).unwrap();
                let Value::Array(parts) = &reply else { return reply };
                let is_new = |item: &&Value| !is_of_keys || !all.contains(*item);
                all.extend(parts[1].items().iter().filter(is_new).cloned().collect::<Vec<_>>());
                if parts[0].text() == "0" {
                    return Value::Array(vec![parts[0].clone(), Value::Array(all)]);
                }
                words[if is_of_keys { 1 } else { 2 }] = parts[0].text();
            }
        })
    }
}
