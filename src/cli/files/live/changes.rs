//! What a command in a master's replication stream means for the copy. It does no I/O.
//!
//! A master sends only commands that have had an effect, and has replaced chance and relative times in them. Those
//! that are known to give the same result here are run again, each on one key. For all others the keys are fetched.

use crate::files::collection::commands::Words;
use bytes::Bytes;
use gtstore_values::call::Call;
use gtstore_values::rdb::{EVICTION_MARK, PRODUCER_IDS};
use gtstore_values::table::{Class, Flags, Right};

/// The single-key Redis commands that give the same result in the cluster as at the source, and so are replayed
/// unchanged.
const REPEATED: &str = "append bitfield decr decrby incr incrby persist pexpireat pfadd setbit setrange \
    hdel hgetdel hincrby hmset hpersist hpexpireat hset hsetex hsetnx \
    linsert lmove lpop lpush lpushx lrem lset ltrim rpop rpoplpush rpush rpushx sadd srem \
    zadd zincrby zpopmax zpopmin zrem zremrangebylex zremrangebyrank zremrangebyscore \
    xack xackdel xclaim xdel xdelex xsetid xgroup|create xgroup|createconsumer xgroup|delconsumer xgroup|destroy \
    xgroup|setid";

/// A key of the source.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct Name {
    pub(super) database: u64,
    pub(super) key: Bytes,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Change {
    /// A command on one key.
    Run(Name, Words),
    /// A move between two lists, split into a pop from `source` and a push to `target`. `push` lacks its last argument,
    /// which will be the element that the pop returns.
    Move { source: Name, pop: Words, target: Name, push: Words },
    /// The key has changed, and only the source knows how.
    Fetch(Name),
    /// Later commands are in this database.
    Select(u64),
    /// A database was emptied, or all of them.
    Flush(Option<u64>),
    /// Two databases were swapped.
    Swap,
    /// The source has gained something that the copy cannot hold. The text is a noun.
    LeftOut(&'static str),
    /// A command of which not even the keys are known here.
    Foreign(Words),
}

/// The changes that a command in `database` has made.
pub(super) fn changes_of(database: u64, words: Words) -> Vec<Change> {
    let name = |key: &Bytes| Name { database, key: key.clone() };
    let number = |word: &Bytes| str::from_utf8(word).ok()?.parse::<u64>().ok();
    let command = words.first().map(|name| name.to_ascii_lowercase()).unwrap_or_default();
    let own = match (&command[..], words.get(1..).unwrap_or_default()) {
        (b"replconf", _) => Some(Vec::new()),
        (b"select", [word]) => number(word).map(|database| vec![Change::Select(database)]),
        (b"flushdb", _) => Some(vec![Change::Flush(Some(database))]),
        (b"flushall", _) => Some(vec![Change::Flush(None)]),
        (b"swapdb", _) => Some(vec![Change::Swap]),
        // Only replicas get these two, so the source would not name their keys.
        (b"bitconvert", [key]) | (b"bitroarop", [_, key, ..]) => Some(vec![Change::Fetch(name(key))]),
        (b"bless", [word, ..]) if is(word, "set") => Some(vec![Change::LeftOut(EVICTION_MARK)]),
        (b"move", [key, word]) => number(word).map(|database| {
            vec![run("DEL", name(key), &[]), Change::Fetch(Name { database, key: key.clone() })]
        }),
        (b"copy", [_, key, options @ ..]) => {
            let other =
                options.array_windows().rfind(|[word, _]| is(word, "db")).and_then(|[_, db]| number(db));
            Some(vec![Change::Fetch(Name { database: other.unwrap_or(database), key: key.clone() })])
        }
        (_, _) => None,
    };
    own.unwrap_or_else(|| match Call::parse(words.clone()) {
        Ok(call) if matches!(call.spec.class, Class::Keys(_)) && call.spec.flags.has(Flags::WRITE) => {
            written(&call, &name)
        }
        Ok(_) => Vec::new(),
        Err(_) => vec![Change::Foreign(words)],
    })
}

/// The changes of a known command that writes keys.
fn written(call: &Call, name: &dyn Fn(&Bytes) -> Name) -> Vec<Change> {
    let shift = |source: &Bytes, pops_left: bool, target: &Bytes, pushes_left: bool| {
        let pop = vec![if pops_left { "LPOP" } else { "RPOP" }.into(), source.clone()];
        let push = vec![if pushes_left { "LPUSH" } else { "RPUSH" }.into(), target.clone()];
        vec![Change::Move { source: name(source), pop, target: name(target), push }]
    };
    match (call.spec.name, &call.args[1..]) {
        ("del" | "unlink" | "getdel" | "delex" | "delifeq", _) => {
            call.keys().map(|key| run("DEL", name(key), &[])).collect()
        }
        ("mset" | "msetnx" | "setnx" | "getset", pairs) => {
            pairs.as_chunks::<2>().0.iter().map(|pair| run("SET", name(&pair[0]), &pair[1..])).collect()
        }
        ("set", [key, value, options @ ..]) => vec![match expiry_of_set(options) {
            Some(expiry) => run("SET", name(key), &[std::slice::from_ref(value), expiry].concat()),
            None => Change::Fetch(name(key)),
        }],
        ("smove", [source, target, member @ ..]) => {
            vec![run("SREM", name(source), member), run("SADD", name(target), member)]
        }
        ("rpoplpush", [source, target]) if source != target => shift(source, false, target, true),
        ("lmove", [source, target, from, to]) if source != target => {
            shift(source, is(from, "left"), target, is(to, "left"))
        }
        ("xadd", [key, rest @ ..]) => {
            let kept = exact_stream_options(rest);
            let producers =
                |words: &[Bytes]| words.iter().filter(|it| is(it, "idmp") || is(it, "idmpauto")).count();
            let left_out = (producers(rest) > producers(&kept)).then_some(Change::LeftOut(PRODUCER_IDS));
            [run("XADD", name(key), &kept)].into_iter().chain(left_out).collect()
        }
        ("xtrim", [key, rest @ ..]) => vec![run("XTRIM", name(key), &exact_stream_options(rest))],
        (command, _) if REPEATED.split(' ').any(|repeated| repeated == command) => {
            Vec::from_iter(call.keys().next().map(|key| Change::Run(name(key), call.args.clone())))
        }
        (_, _) => {
            let only = if let Right::Store { target } = call.spec.right { Some(target.into()) } else { None };
            let keys = call.keys().enumerate().filter(|(at, _)| only.is_none_or(|only: usize| only == *at));
            keys.map(|(_, key)| Change::Fetch(name(key))).collect()
        }
    }
}

fn run(command: &'static str, name: Name, rest: &[Bytes]) -> Change {
    let words = [&[Bytes::from(command), name.key.clone()][..], rest].concat();
    Change::Run(name, words)
}

/// The options of a SET without its conditions, which have held at the source; `None` if there is any other.
fn expiry_of_set(mut options: &[Bytes]) -> Option<&[Bytes]> {
    let mut expiry = &options[..0];
    while let Some(option) = options.first() {
        match &option.to_ascii_lowercase()[..] {
            b"pxat" => expiry = options.split_off(..2)?,
            b"keepttl" => expiry = options.split_off(..1)?,
            b"nx" | b"xx" | b"get" => _ = options.split_off(..1)?,
            b"ifeq" | b"ifne" | b"ifdeq" | b"ifdne" => _ = options.split_off(..2)?,
            _ => return None,
        }
    }
    Some(expiry)
}

/// The arguments after the key of a replicated XADD or XTRIM, without the options that only the master accepts or
/// needs. For example, the master rewrites an approximate trim as an exact one but leaves its LIMIT in, and LIMIT is
/// not valid for an exact trim.
fn exact_stream_options(mut words: &[Bytes]) -> Vec<Bytes> {
    let mut kept = Vec::with_capacity(words.len());
    while let Some(option) = words.first() {
        let (count, is_kept) = match &option.to_ascii_lowercase()[..] {
            b"maxlen" | b"minid" => (if words.get(1).is_some_and(|sign| sign == "=") { 3 } else { 2 }, true),
            b"nomkstream" | b"keepref" | b"delref" | b"acked" => (1, true),
            b"limit" | b"idmpauto" => (2, false),
            b"idmp" => (3, false),
            _ => break,
        };
        let Some(option) = words.split_off(..count) else { break };
        kept.extend(option.iter().filter(|_| is_kept).cloned());
    }
    kept.extend_from_slice(words);
    kept
}

pub(super) fn is(word: &[u8], wanted: &str) -> bool {
    word.eq_ignore_ascii_case(wanted.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(line: &str) -> String {
        let text = |words: &[Bytes]| String::from_utf8(words.join(&b' ')).unwrap();
        let show = |change: Change| match change {
            Change::Run(_, words) => text(&words),
            Change::Move { pop, push, .. } => format!("{} to {}", text(&pop), text(&push)),
            Change::Fetch(Name { database, key }) => format!("fetch {database}/{}", text(&[key])),
            Change::Foreign(_) => "foreign".to_owned(),
            Change::LeftOut(_) => "left out".to_owned(),
            other => format!("{other:?}"),
        };
        let words = line.split(' ').map(|word| word.to_owned().into()).collect();
        Vec::from_iter(changes_of(2, words).into_iter().map(show)).join(", ")
    }

    #[test]
    fn what_masters_send_becomes_commands_on_one_key() {
        for (sent, wanted) in [
            ("SET a 2 XX KEEPTTL", "SET a 2 KEEPTTL"),
            ("set a 3 IFEQ pxat PXAT 9", "SET a 3 PXAT 9"),
            ("MSETNX a 1 b 2", "SET a 1, SET b 2"),
            ("UNLINK a b", "DEL a, DEL b"),
            ("SMOVE a b x", "SREM a x, SADD b x"),
            ("LMOVE a b LEFT RIGHT", "LPOP a to RPUSH b"),
            ("RPOPLPUSH a a", "RPOPLPUSH a a"),
            ("XADD s MAXLEN = 1 LIMIT 10 IDMP p i 5-0 limit 1", "XADD s MAXLEN = 1 5-0 limit 1, left out"),
            ("XADD s 5-0 idmp 1", "XADD s 5-0 idmp 1"),
            ("BLESS SET a NO-EVICT", "left out"),
            ("XTRIM s MINID 7 LIMIT 500", "XTRIM s MINID 7"),
            ("xgroup create s g 0", "xgroup create s g 0"),
        ] {
            assert_eq!(shown(sent), wanted);
        }
    }

    #[test]
    fn whatever_might_give_another_result_here_is_fetched() {
        for (sent, wanted) in [
            ("SET a 1 EX 5", "fetch 2/a"),
            ("SPOP a", "fetch 2/a"),
            ("RENAME a b", "fetch 2/a, fetch 2/b"),
            ("ZUNIONSTORE c 2 a b", "fetch 2/c"),
            ("SORT a STORE b", "fetch 2/b"),
            ("COPY a db DB 3 REPLACE", "fetch 3/db"),
            ("MOVE a 5", "DEL a, fetch 5/a"),
            ("BITCONVERT a", "fetch 2/a"),
            ("BITROAROP AND c a b", "fetch 2/c"),
            ("FUNCTION LOAD code", "foreign"),
            ("JSON.SET a $ 1", "foreign"),
        ] {
            assert_eq!(shown(sent), wanted);
        }
        assert_eq!(["ping", "MULTI", "PUBLISH c m", "REPLCONF GETACK *"].map(shown), [""; 4]);
    }
}
