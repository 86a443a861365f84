//! Derives the keyspace events of a command from its arguments, its reply, and its keys before and after it ran. So the
//! commands' own code need not know about events. Most commands cause the event of their own name, on each key that
//! they have written.

use super::{Event, Journal};
use crate::call::Call;
use crate::commands::{Kind, View, integer};
use crate::reply::Reply;
use bytes::Bytes;
use std::collections::BTreeSet;

/// A command's keys before it runs, in the order of its words.
pub(crate) struct Before<'c> {
    call: &'c Call,
    keys: Vec<Key<'c>>,
}

#[derive(Clone, Copy)]
struct Key<'c> {
    name: &'c Bytes,
    /// The kind of the key's value; `None` if the key is absent.
    kind: Option<Kind>,
    /// The key's write counter before the command ran. If it differs afterwards, the command has written the key.
    writes: u32,
    /// The number of entries in the key's stream. It is counted only for commands that may or may not remove some.
    entries: usize,
}

/// A command that has run.
struct After<'a, 'v> {
    args: &'a [Bytes],
    view: &'a View<'v>,
    journal: &'a Journal,
    /// The command is a SET or an MSETEX with KEEPTTL.
    keeps_ttl: bool,
}

impl<'c> Before<'c> {
    pub(crate) fn of(call: &'c Call, view: &View<'_>) -> Self {
        let counts = matches!(call.spec.name, "xadd" | "xtrim" | "xackdel" | "xdelex");
        let key = |name: &'c Bytes| {
            let entries = if counts { view.stream_len(name) } else { 0 };
            Key { name, kind: view.kind_of(name), writes: view.writes_of(name), entries }
        };
        Self { call, keys: call.keys().map(key).collect() }
    }

    /// Notes the events of the command, which has run.
    pub(crate) fn note(self, reply: &Reply, view: &View<'_>, journal: &Journal) {
        let (args, name) = (&self.call.args, self.call.spec.name);
        let first_option = match name {
            "set" => 3,
            "msetex" => 2 + 2 * self.keys.len(),
            _ => args.len(),
        };
        let keeps_ttl = args.iter().skip(first_option).any(|word| word.eq_ignore_ascii_case(b"keepttl"));
        let after = After { args, view, journal, keeps_ttl };
        match (name, &self.keys[..]) {
            _ if matches!(reply, Reply::Error(_)) => {}
            ("rename" | "renamenx", &[source, target])
                if source.name != target.name && after.wrote(source) =>
            {
                after.note(target, "new");
                after.note(source, "rename_from");
                after.note(target, "rename_to");
                after.note_overwritten(target);
            }
            ("copy", &[_, target]) if after.wrote(target) => {
                after.note_change(Key { kind: None, ..target }, "copy_to");
                after.note_overwritten(target);
            }
            ("restore", &[key]) if view.kind_of(key.name).is_some() => {
                after.note_change(Key { kind: None, ..key }, name);
                after.note_overwritten(key);
            }
            ("restore", &[key]) => after.note_end(key),
            ("lmove" | "blmove" | "rpoplpush" | "brpoplpush", &[source, target]) => {
                let (from, to) = if name.ends_with("move") {
                    (after.is(3, "left"), after.is(4, "left"))
                } else {
                    (false, true)
                };
                if let Reply::Bulk(_) = reply {
                    after.note_change(target, if to { "lpush" } else { "rpush" });
                    after.note_change(source, if from { "lpop" } else { "rpop" });
                }
            }
            ("smove", &[source, target]) if source.name != target.name && after.wrote(source) => {
                after.note_change(source, "srem");
                if after.wrote(target) {
                    after.note_change(target, "sadd");
                }
            }
            ("rename" | "renamenx" | "copy" | "smove", _) => {}
            // These commands have their event even if they change nothing.
            ("ltrim" | "xsetid", &[key]) if key.kind.is_some() => after.note_change(key, name),
            ("xgroup|setid", &[key]) => after.note(key, "xgroup-setid"),
            (_, keys) => {
                // A key that is named a second time has already been changed by its first mention.
                let mut seen = BTreeSet::new();
                for &key in keys.iter().filter(|&&key| after.wrote(key)) {
                    if seen.insert(key.name) {
                        after.note_write(name, key);
                    } else if name.starts_with("mset") {
                        after.note_write(name, Key { kind: Some(Kind::String), ..key });
                    }
                }
            }
        }
    }
}

impl After<'_, '_> {
    /// Notes what a command of this name has done to one key.
    fn note_write(&self, name: &str, key: Key<'_>) {
        let (exists, expires) = (self.view.kind_of(key.name).is_some(), self.view.expires(key.name));
        let event = match name {
            "msetex" if expires && !self.keeps_ttl => return self.note_replacement(key, &["expire", "set"]),
            "set" | "setex" | "psetex" if expires && !self.keeps_ttl => {
                return self.note_replacement(key, &["set", "expire"]);
            }
            "set" | "setex" | "psetex" | "setnx" | "getset" | "mset" | "msetnx" | "msetex" | "bitop" => {
                return self.note_replacement(key, &["set"]);
            }
            "sort" => return self.note_replacement(key, &["sortstore"]),
            _ if name.ends_with("store") => return self.note_replacement(key, &[name]),
            "del" | "unlink" | "getdel" | "delex" | "delifeq" => return self.note_end(key),
            "expire" | "pexpire" | "expireat" | "pexpireat" | "getex" if !exists => {
                return self.note_end(key);
            }
            "expire" | "pexpire" | "expireat" | "pexpireat" | "getex" if expires => "expire",
            "getex" => "persist",
            "incr" | "decr" | "decrby" => "incrby",
            "bitfield" => "setbit",
            "pfmerge" => "pfadd",
            "hsetnx" | "hmset" => "hset",
            "hgetdel" => "hdel",
            "hgetex" => self.find_unit(1).map_or("hpersist", |at| self.field_expiry(name, at)),
            "hexpire" | "hpexpire" | "hexpireat" | "hpexpireat" => self.field_expiry(name, 2),
            "hsetex" => return self.note_hsetex(key),
            "lpushx" => "lpush",
            "rpushx" => "rpush",
            "blpop" => "lpop",
            "brpop" => "rpop",
            "lmpop" | "blmpop" => {
                if self.is_behind_keys(name, "left") {
                    "lpop"
                } else {
                    "rpop"
                }
            }
            "zadd"
                if self.args[2..]
                    .iter()
                    .take_while(|word| is_option(word))
                    .any(|word| word.eq_ignore_ascii_case(b"incr")) =>
            {
                "zincr"
            }
            "zincrby" => "zincr",
            "bzpopmin" => "zpopmin",
            "bzpopmax" => "zpopmax",
            "zmpop" | "bzmpop" => {
                if self.is_behind_keys(name, "min") {
                    "zpopmin"
                } else {
                    "zpopmax"
                }
            }
            "xadd" if self.view.stream_len(key.name) <= key.entries => {
                self.note_change(key, name);
                return self.note(key, "xtrim");
            }
            "xtrim" | "xackdel" | "xdelex" if self.view.stream_len(key.name) == key.entries => return,
            "xackdel" | "xdelex" => "xdel",
            _ if name.starts_with("xgroup") => return self.note_change(key, &name.replace('|', "-")),
            _ => name,
        };
        self.note_change(key, event);
    }

    fn note_hsetex(&self, key: Key<'_>) {
        self.note_new(key);
        self.note(key, "hset");
        if let Some(at) = self.find_unit(2) {
            self.note(key, self.field_expiry("hsetex", at));
        }
        self.note_end(Key { kind: Some(Kind::Hash), ..key });
    }

    /// The position of the word that names the unit of an expiry. It may precede or follow the fields, and a field's
    /// name may look like a unit.
    fn find_unit(&self, words_per_field: usize) -> Option<usize> {
        let fields = (2..self.args.len()).find(|&at| self.is(at, "fields"))?;
        let count = usize::try_from(integer(self.args.get(fields + 1)?).ok()?).ok()?;
        let after = (fields + 2..self.args.len()).skip(count.saturating_mul(words_per_field));
        (2..fields).chain(after).find(|&at| ["ex", "px", "exat", "pxat"].iter().any(|unit| self.is(at, unit)))
    }

    /// The event for setting an expiry on fields. `at` is the position of the unit for HGETEX and HSETEX, and otherwise
    /// of the time. An expiry in the past deletes the fields.
    fn field_expiry(&self, name: &str, at: usize) -> &'static str {
        let (unit, time) = match name.ends_with("ex") {
            true => (self.args.get(at).map(|unit| unit.to_ascii_lowercase()).unwrap_or_default(), at + 1),
            false => (name.as_bytes()[1..].to_vec(), at),
        };
        let time = self.args.get(time).and_then(|time| integer(time).ok()).unwrap_or(0);
        let ms = time.unsigned_abs().saturating_mul(if unit.starts_with(b"p") { 1 } else { 1000 });
        if ms > if unit.ends_with(b"at") { self.view.now_ms() } else { 0 } { "hexpire" } else { "hdel" }
    }

    /// Notes a change within a value, and also that it has created or deleted the key, if it has.
    fn note_change(&self, key: Key<'_>, event: &str) {
        self.note_new(key);
        self.note(key, event);
        self.note_end(key);
    }

    /// Notes that a new value has replaced whatever the key held. A new value that is empty or has expired only deletes
    /// the key.
    fn note_replacement(&self, key: Key<'_>, events: &[&str]) {
        if self.view.kind_of(key.name).is_some() {
            self.note_new(key);
            self.note_overwritten(key);
            events.iter().for_each(|event| self.note(key, event));
        }
        self.note_end(key);
    }

    fn note_new(&self, key: Key<'_>) {
        if key.kind.is_none() {
            self.journal.note(key.name, Event::NEW);
        }
    }

    fn note_overwritten(&self, key: Key<'_>) {
        if key.kind.is_some() {
            self.journal.note(key.name, Event::OVERWRITTEN);
            if key.kind != self.view.kind_of(key.name) {
                self.journal.note(key.name, Event::TYPE_CHANGED);
            }
        }
    }

    fn note_end(&self, key: Key<'_>) {
        if key.kind.is_some() && self.view.kind_of(key.name).is_none() {
            self.journal.note(key.name, Event::DEL);
        }
    }

    /// Notes the event of this name, if there is one. Commands such as XACK have none.
    fn note(&self, key: Key<'_>, event: &str) {
        Event::named(event).into_iter().for_each(|event| self.journal.note(key.name, event));
    }

    fn wrote(&self, key: Key<'_>) -> bool {
        self.view.writes_of(key.name) != key.writes
    }

    fn is(&self, at: usize, word: &str) -> bool {
        self.args.get(at).is_some_and(|own| own.eq_ignore_ascii_case(word.as_bytes()))
    }

    /// Whether `word` is the argument right after the list of keys in LMPOP or a similar command, such as LEFT or MIN.
    fn is_behind_keys(&self, name: &str, word: &str) -> bool {
        let at = 1 + usize::from(name.starts_with('b'));
        let count = self.args.get(at).and_then(|count| integer(count).ok());
        self.is(at + 1 + count.and_then(|count| usize::try_from(count).ok()).unwrap_or(0), word)
    }
}

/// Whether a word of ZADD comes before its first score.
fn is_option(word: &[u8]) -> bool {
    ["nx", "xx", "gt", "lt", "ch", "incr"].iter().any(|option| word.eq_ignore_ascii_case(option.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages::PageCache;

    #[test]
    fn only_the_options_of_msetex_say_whether_it_sets_an_expiry() {
        let page_cache = PageCache::blank().keeping_events(true);
        let mut view = View::new(1, 0, 100).with_page_cache(Some(&page_cache));
        for (line, expires) in [("MSETEX 1 k keepttl EX 9", true), ("MSETEX 1 k v KEEPTTL", false)] {
            Call::parse(line.split(' ').map(Bytes::from).collect()).unwrap().run(&mut view);
            assert_eq!(
                page_cache
                    .journal()
                    .unwrap()
                    .take()
                    .iter()
                    .any(|it| it.key == "k" && it.event == Event::EXPIRE),
                expires,
                "{line}"
            );
        }
    }
}
