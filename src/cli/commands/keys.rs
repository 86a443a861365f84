//! Commands about keys: table entries, argument parsers and help texts.

use super::strong::{condition, when};
use super::{ESCAPED, IF_VERSION, KEYSPACE, Opt, R, STRICT, Spec, TTL, W, YES, flag, value};
use crate::arguments::Arguments;
use crate::execute::{Command, Stdin};
use crate::exit::Failure;
use crate::keys::{self, Put, delete, erase, list, siblings, strong, trace};
use crate::options::Choice;
use crate::output::Output;
use crate::transaction;
use gtstore_client::{Action, Bytes, Context, Erasure, Key, Store};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::text::context_from_hex;

const CONTEXT: Opt = value("context");

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "put",
        usage: "KEY VALUE",
        summary: "write a value",
        options: &[KEYSPACE, ESCAPED, STRICT, W, TTL, CONTEXT, value("file"), flag("if-absent"), IF_VERSION],
        parse: put,
        help: PUT_HELP,
    },
    Spec {
        name: "get",
        usage: "KEY",
        summary: "read a value",
        options: &[KEYSPACE, ESCAPED, STRICT, R, flag("local"), value("file")],
        parse: get,
        help: GET_HELP,
    },
    Spec {
        name: "keys",
        usage: "[PREFIX]",
        summary: "list the keys, or those that begin with PREFIX",
        options: &[KEYSPACE, ESCAPED],
        parse: keys,
        help: KEYS_HELP,
    },
    Spec {
        name: "del",
        usage: "KEY... | --prefix PREFIX",
        summary: "delete keys",
        options: &[
            KEYSPACE,
            ESCAPED,
            STRICT,
            W,
            CONTEXT,
            flag("must-exist"),
            IF_VERSION,
            value("prefix"),
            flag("all"),
            YES,
        ],
        parse: del,
        help: DEL_HELP,
    },
    Spec {
        name: "erase",
        usage: "KEY... | --prefix PREFIX",
        summary: "delete keys from every file, with a receipt",
        options: &[KEYSPACE, ESCAPED, value("prefix"), YES],
        parse: erase,
        help: ERASE_HELP,
    },
    Spec {
        name: "mget",
        usage: "KEY...",
        summary: "read several keys at once",
        options: &[KEYSPACE, ESCAPED, STRICT, R, flag("all")],
        parse: mget,
        help: MGET_HELP,
    },
    Spec {
        name: "siblings",
        usage: "KEY",
        summary: "the concurrent versions of a key, and their context",
        options: &[KEYSPACE, ESCAPED, STRICT, R],
        parse: |given| {
            given
                .only_key()
                .map(|key| Command::report(move |store, out| siblings::siblings(store, out, &key)))
        },
        help: SIBLINGS_HELP,
    },
    Spec {
        name: "resolve",
        usage: "KEY (--keep N | --value V | --latest | --delete)",
        summary: "replace the concurrent versions with one",
        options: &[
            KEYSPACE,
            ESCAPED,
            STRICT,
            R,
            W,
            CONTEXT,
            value("keep"),
            value("value"),
            flag("latest"),
            flag("delete"),
        ],
        parse: resolve,
        help: RESOLVE_HELP,
    },
    Spec {
        name: "trace get",
        usage: "KEY",
        summary: "read a key and show what each node did",
        options: &[KEYSPACE, ESCAPED, STRICT, R],
        parse: |given| {
            given.only_key().map(|key| Command::report(move |store, out| trace::get(store, out, &key)))
        },
        help: TRACE_HELP,
    },
    Spec {
        name: "trace put",
        usage: "KEY VALUE",
        summary: "write a key and show what each node did",
        options: &[KEYSPACE, ESCAPED, STRICT, W, TTL, CONTEXT],
        parse: |given| {
            let (key, [value]) = given.key_and()?;
            let put = Put { value: value.into(), context: context(given)? };
            Ok(Command::write(key, move |store, out, key| trace::put(store, out, key, put)))
        },
        help: TRACE_HELP,
    },
];

pub(super) const SHORT_FORMS: &[Spec] = &[
    Spec {
        name: "--put",
        usage: "KEY --val VALUE",
        summary: "put, printing: OK, server3",
        options: &[KEYSPACE, ESCAPED, STRICT, W, TTL, CONTEXT, value("put"), value("val")],
        parse: short_put,
        help: PUT_HELP,
    },
    Spec {
        name: "--get",
        usage: "KEY",
        summary: "get, printing: KEY, VALUE, server3",
        options: &[KEYSPACE, ESCAPED, STRICT, R, value("get")],
        parse: |given| {
            given.only_key().map(|key| Command::data(move |store, out| keys::short_get(store, out, &key)))
        },
        help: GET_HELP,
    },
];

fn context(given: &Arguments<'_>) -> Result<Option<Context>, Failure> {
    let wrong = || Failure::usage("--context takes the hex that `get -o json` gives as \"context\"");
    given.text("context").map(|text| context_from_hex(&text).ok_or_else(wrong)).transpose()
}

fn put(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (condition, context) = (condition(given)?, context(given)?);
    let write = move |store: &mut Store, out: &mut Output<'_>, key: &Key, value: Bytes| match condition {
        Some(condition) => {
            strong::run(store, out, key, &gtstore_client::Command::new(condition, Action::Put(value)))
        }
        None => keys::put(store, out, key, Put { value, context }),
    };
    let Some(path) = given.text("file") else {
        if given.words.len() > 2 {
            let text = "'put' takes one key and one value: put quotes around text with blanks";
            return Err(Failure::usage_of("put", text));
        }
        let (key, [value]) = given.key_and()?;
        return Ok(Command::write(key, |store, out, key| write(store, out, key, value.into())));
    };
    let key = Arguments { usage: "KEY --file PATH", ..*given }.only_key()?;
    let stdin = if path == "-" { Stdin::Data } else { Stdin::Nothing };
    let command = Command::write(key, move |store, out, key| {
        write(store, out, key, keys::read_input(&path, "value", VALUE_BYTES_MAX)?.into())
    });
    Ok(Command { stdin, ..command })
}

fn get(given: &Arguments<'_>) -> Result<Command, Failure> {
    if given.words.len() > 1 {
        return Err(Failure::usage_of("get", "'get' takes one key; 'mget' takes several"));
    }
    given.at_most_one(&["local", "r"])?;
    let (key, is_local, file) = (given.only_key()?, given.has("local"), given.text("file"));
    Ok(Command::data(move |store, out| keys::get(store, out, &key, is_local, file.as_deref())))
}

fn mget(given: &Arguments<'_>) -> Result<Command, Failure> {
    let keys = given.keys()?;
    given.at_most_one(&["all", "r"])?;
    let get = if given.has("all") { transaction::get_all } else { keys::get_many };
    Ok(Command::data(move |store, out| get(store, out, &keys)))
}

fn keys(given: &Arguments<'_>) -> Result<Command, Failure> {
    let prefix = if given.words.is_empty() { Key::new() } else { given.only_key()? };
    Ok(Command::data(move |store, out| list::keys(store, out, &prefix)))
}

fn del(given: &Arguments<'_>) -> Result<Command, Failure> {
    given.at_most_one(&["prefix", "all", "must-exist", "if-version", "context"])?;
    let wrong = |text| Err(Failure::usage_of("del", text));
    let (yes, context) = (given.has("yes"), context(given)?);
    let by_prefix =
        |prefix: Key| Command::change(move |store, out| delete::by_prefix(store, out, &prefix, yes));
    match (given.words, given.text("prefix").as_deref(), given.has("all"), condition(given)?) {
        // An empty prefix is more likely an unset shell variable than intended.
        ([], Some(""), ..) => wrong("--prefix is empty; to delete every key of the keyspace, use --all"),
        ([], Some(prefix), ..) => Ok(by_prefix(given.key(prefix))),
        ([], None, true, _) => Ok(by_prefix(Key::new())),
        (_, Some(_), ..) | (_, _, true, _) => wrong("name keys, or use --prefix or --all, but not both"),
        ([key], _, _, Some(condition)) => Ok(when(given.key(key), condition, Action::Delete)),
        ([key], _, _, None) => {
            Ok(Command::write(given.key(key), |store, out, key| delete::one(store, out, key, context)))
        }
        ([_, _, ..], _, _, condition) if condition.is_some() || context.is_some() => {
            wrong("--context, --must-exist and --if-version are about one key")
        }
        ([..], ..) => {
            given.keys().map(|keys| Command::change(move |store, out| delete::many(store, out, &keys)))
        }
    }
}

fn erase(given: &Arguments<'_>) -> Result<Command, Failure> {
    let erasure = match given.text("prefix").as_deref() {
        // An empty prefix is more likely an unset shell variable than intended.
        Some("") => return Err(Failure::usage_of("erase", "--prefix is empty")),
        Some(prefix) => {
            Erasure::prefix(given.key(prefix)).and_keys(given.words.iter().map(|word| given.key(word)))
        }
        None => Erasure::keys(given.keys()?),
    };
    let yes = given.has("yes");
    Ok(Command::report(move |store, out| erase::erase(store, out, &erasure, yes)))
}

fn short_put(given: &Arguments<'_>) -> Result<Command, Failure> {
    let value = given.text("val").ok_or_else(|| Failure::usage("--put KEY goes with --val VALUE"))?;
    let (key, put) = (given.only_key()?, Put { value: value.into(), context: context(given)? });
    Ok(Command::write(key, move |store, out, key| keys::short_put(store, out, key, put)))
}

fn resolve(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (key, choice, context) = (given.only_key()?, choice(given)?, context(given)?);
    Ok(Command::write(key, move |store, out, key| siblings::resolve(store, out, key, &choice, context)))
}

/// Requires exactly one of `--keep`, `--value`, `--latest` and `--delete`.
fn choice(given: &Arguments<'_>) -> Result<Choice, Failure> {
    let keep = given.text("keep").map(|text| kept(&text)).transpose()?;
    let latest = given.has("latest").then_some(Choice::Latest);
    let delete = given.has("delete").then_some(Choice::Delete);
    let choices = [keep, given.text("value").map(Choice::Value), latest, delete];
    let mut choices = choices.into_iter().flatten();
    match (choices.next(), choices.next()) {
        (Some(choice), None) => Ok(choice),
        (None | Some(_), _) => {
            Err(Failure::usage_of("resolve", &format!("usage: gtstore resolve {}, one of them", given.usage)))
        }
    }
}

/// Parses the value of `--keep`: a version's number or its dot.
fn kept(text: &str) -> Result<Choice, Failure> {
    let is_dot = || {
        let (actor, seq) = text.split_once(':')?;
        let (node, incarnation) = actor.split_once('.')?;
        Some(node.parse::<u32>().is_ok() && incarnation.parse::<u32>().is_ok() && seq.parse::<u64>().is_ok())
    };
    match text.parse() {
        Ok(number @ 1..) => Ok(Choice::KeepNumber(number)),
        Err(_) if is_dot() == Some(true) => Ok(Choice::KeepDot(text.to_owned())),
        Ok(_) | Err(_) => Err(Failure::usage(format!(
            "--keep takes a version's number, from 1, or its name, as 2.1:7, not '{text}'"
        ))),
    }
}

const PUT_HELP: &str = "\
gtstore put KEY VALUE
gtstore put KEY --file PATH

Writes a value, or what a file holds (- for standard input), up to 1 MiB. It is acknowledged
once W replicas have it durably. In an 'lww' keyspace it replaces what is there; in a 'siblings'
keyspace it stands beside it, unless --context says what it replaces. Exit code 4: nothing was
written. 5: it may have been; read the key.
With --ttl the value is missing to every reader once it has expired; nobody deletes it, and
a later put starts anew. It expires early or late on a node whose clock is off.

In a strong keyspace it prints the key's new version, TTLs follow the cluster's clock, and
the write can have a condition. If that does not hold: exit code 6, and nothing is changed.
  --if-absent      the key has no value
  --if-version V   the key has this version, as get or put gave it; 0 for no value
  --context HEX    the key has not changed since it was read with this context

  gtstore put greeting hello
  gtstore put session:7 open --ttl 30m
  gtstore put photo:7 --file 7.jpg
  date | gtstore put started --file -
  gtstore put greeting hello --strict    (W owners must have it; no fallback counts)
  gtstore -k names put ann user:7 --if-absent
  gtstore -k carts put ann 'apples, pears' --context 00f0...   (from get -o json)
";

const GET_HELP: &str = "\
gtstore get KEY [--file PATH] [--local]

Prints the value and a newline. Into a pipe or file, and with -o plain, the value is its bytes
as they are. On a terminal it is one line, in which
backslash, tab, newline, carriage return, other control characters and bytes that are not UTF-8
stand as \\\\ \\t \\n \\r \\xNN, as everywhere. Several concurrent values (in a 'siblings' keyspace)
are printed one after the other, with a note and the context on standard error; that is exit
code 0. No such key: 3.
'Not found' is reported only when enough owners lack the key that no acknowledged write can
have been missed; else the answer is an error.

  --file PATH   write exactly the value's bytes to a file, or with - to standard output. The file
                is replaced whole, and left as it is if there is no such key. Several concurrent
                values: exit code 6

In a strong keyspace it sees every write that was acknowledged before. The key's version is
shown on a terminal, and is in -o json. --local reads one owner's copy and says so on standard
error. That needs no majority, but the copy may be old, or hold a write that is later lost.

  gtstore get greeting
  gtstore get greeting -o json
  gtstore get photo:7 --file 7.jpg
  gtstore get greeting -r 1        (one replica is enough: fast, perhaps old)
";

const KEYS_HELP: &str = "\
gtstore keys [PREFIX]

Prints the keys of the keyspace, one to a line: all of them, or those that begin with PREFIX.
That is plain text, not a pattern. Up to 100,000 keys are sorted by their bytes; more are printed
in no useful order. The nodes look at every key of the keyspace, also with a prefix. Keys that
are written or deleted meanwhile may be in the list or not. If keys may be missing because their
owners are down, it says so and the exit code is 4. No keys: exit code 0.

Backslash, control characters and bytes that are not UTF-8 are printed as \\\\ \\t \\n \\r \\xNN. With
--escaped, other commands take keys in that form.
-o json: a line for each key, with key or key_base64.

  gtstore keys
  gtstore keys user: | wc -l
  gtstore get --escaped 'photo\\xff'
";

const DEL_HELP: &str = "\
gtstore del KEY...
gtstore del --prefix PREFIX [--yes]
gtstore del --all [--yes]
gtstore del KEY [--must-exist | --if-version V]

Reads each key, and deletes just what was read. If a key is not there the exit code is 3, and the
others are still deleted. With --context it deletes what was read of one key with that context.

  --prefix PREFIX  delete the keys that begin with PREFIX. It counts them, shows some, and asks
                   first. Keys that are written meanwhile may be deleted too
  --all            the same for every key of the keyspace
  -y, --yes        do not ask; needed where standard input is no terminal

These two delete key by key: after Ctrl-C or a failure some are left, and the command can be
repeated. No such keys: exit code 0. -o plain: OK, keys deleted. -o json: result, deleted.

In a strong keyspace it deletes whatever value the key has, and can have a condition. If that
does not hold: exit code 6, and nothing is changed.
  --must-exist     the key has a value: of several such deletes at once, only one succeeds
  --if-version V   the key has this version

  gtstore del greeting fruit:1
  gtstore del --prefix session:
";

const ERASE_HELP: &str = "\
gtstore erase KEY...
gtstore erase --prefix PREFIX [--yes] [KEY...]

Deletes keys, waits until no file of any node holds them or their values, and prints a receipt.
Keys that are deleted already are erased too. It waits for the tombstones to be reaped: about
15 seconds in a strong keyspace, and --reap-after (10 minutes) in an eventual one. Then every
node rewrites its whole log, once for all keys of the command.

  --prefix PREFIX  erase the keys that begin with PREFIX. It counts them, shows some, and asks
  -y, --yes        do not ask; needed where standard input is no terminal

The receipt lists every node, and has the SHA-256 of its salt followed by each key, in place of
the key. It does not cover backups, audit and log lines, the disks of former nodes, freed disk
blocks, or copies under other keys.

Exit code 4, and no receipt: a node is away, a prepared transaction is open, or something else
is in the way, which it names. The keys may be deleted already; repeat the command.
In a secure cluster it needs the role cluster, and the rights to read and write the keys.

-o plain: a line of OK, keys deleted, cluster, epoch, keyspace and salt; then lines that begin
with key, prefix, node (id, address, log position, time in ms) or former.
-o json: result, cluster, epoch, keyspace, salt, keys, prefixes, deleted, nodes[node, address,
position, at_ms], former_nodes, not_reached.

  gtstore erase user:7 cart:7
  gtstore -k people erase --prefix ann: --yes -o json > receipt.json
";

const MGET_HELP: &str = "\
gtstore mget KEY... [--all]

Reads several keys at once: a line for each, in the order asked, keys and values escaped as get
does on a terminal. Exit code 3 if any of them was not found.

With --all, in a strong keyspace, the values of up to 128 keys are those of one instant. If any
key is missing, no value is printed. -o json then has a line for each missing key; its fields
are found, key, values[value] and version.
";

const SIBLINGS_HELP: &str = "\
gtstore siblings KEY

Every version that the key has: its number, its name (node.incarnation:write, of the node that
coordinated the write), when it was written by its writer's clock (UTC), until when it is
visible if not for good, its bytes and value, and the context that covers all of them, for
'resolve' and 'put --context'. Numbers are in the order of the names. In an 'lww' keyspace there
is one version at most; in a 'siblings' keyspace as many as were written concurrently and are
not settled. One version: there is nothing to settle. No such key: 3.

-o plain: number, name, written (ms since 1970), expires (the same, or '-'), bytes, value,
context.
-o json: found, key, versions[number, bytes, written, value, dot, wall_ms, expires_ms], and what
get gives of the answer, context among it.

  gtstore -k carts siblings ann
";

const RESOLVE_HELP: &str = "\
gtstore resolve KEY (--keep N | --value V | --latest | --delete) [--context HEX]

Settles a key's concurrent versions: reads it, and writes with the context that was read, so
that nothing unseen is replaced. --keep leaves the version of that number, or of that name, as
'siblings' shows them (a name stays what it is when other versions come and go); --latest the
one with the highest stamp, --value a value of yours, --delete none. A version that is kept is
written anew, with the TTL that it had left. With one version there is nothing to
settle, and nothing is changed. No such key: 3.

Exit code 6, nothing written: there is no such version any more; or, with the --context that
'siblings' gave, the key's versions are no longer those. Without it a number is one of the
versions that there are now: give both, or the name, where others write too.
Exit code 6, settled: a write that came in between stands beside the new one.

-o plain: OK (or NOTHING), coordinator, context. -o json: result (settled, nothing_to_settle),
versions (how many there were), key, and what put gives of the answer.

  gtstore -k carts resolve ann --keep 2
  gtstore -k carts resolve ann --value 'apples, pears'
";

const TRACE_HELP: &str = "\
gtstore trace get KEY
gtstore trace put KEY VALUE

Reads or writes one key and shows each node's part: the forwarder that took the request, the
coordinator that ran the quorum, each replica, when it was asked and when it answered (on the
asker's clock, from its start), and the versions it holds or stored. A version is named
node.incarnation:write; it is never used twice. No such key: 3, as of get. When the request
fails, the steps known are shown all the same; with nobody reached there are none.
";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::tests::read;

    #[test]
    fn a_key_is_resolved_in_just_one_way() {
        let choice = |line| read(line, choice);
        assert_eq!(choice("resolve k --keep 2"), Choice::KeepNumber(2));
        assert_eq!(choice("resolve --keep 2.1:7 k"), Choice::KeepDot("2.1:7".to_owned()));
        assert_eq!(choice("resolve k --value v"), Choice::Value("v".to_owned()));
        assert_eq!(
            (choice("resolve k --latest"), choice("resolve k --delete")),
            (Choice::Latest, Choice::Delete)
        );
    }
}
