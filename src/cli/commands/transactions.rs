//! Commands about transactions: table entries, argument parsers and help texts.

use super::{ESCAPED, KEYSPACE, Spec, TTL, flag};
use crate::arguments::Arguments;
use crate::execute::{Command, Stdin};
use crate::exit::Failure;
use crate::transaction::{self, prepared};

/// How many digits of a transaction's id may be given. A shorter prefix could easily match the wrong transaction.
const ID_DIGITS: std::ops::RangeInclusive<usize> = 4..=32;

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "mput",
        usage: "KEY VALUE...",
        summary: "write all of these keys, or none",
        options: &[KEYSPACE, ESCAPED, TTL],
        parse: mput,
        help: MPUT_HELP,
    },
    Spec {
        name: "txn",
        usage: "[FILE | 'TRANSACTION']",
        summary: "compare, then read and write several keys at once",
        options: &[KEYSPACE, flag("prepare")],
        parse: txn,
        help: TXN_HELP,
    },
    Spec {
        name: "tx list",
        usage: "",
        summary: "the prepared transactions that wait for a decision",
        options: &[],
        parse: |given| given.none().map(|()| Command::report(prepared::list)),
        help: TX_HELP,
    },
    Spec {
        name: "tx commit",
        usage: "ID",
        summary: "apply one of them",
        options: &[],
        parse: |given| decide(given, true),
        help: TX_HELP,
    },
    Spec {
        name: "tx abort",
        usage: "ID",
        summary: "discard one of them",
        options: &[],
        parse: |given| decide(given, false),
        help: TX_HELP,
    },
];

fn mput(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (pairs, []) = given.some()?.as_chunks() else {
        return Err(Failure::usage_of(
            "mput",
            "the last key has no value: mput takes KEY VALUE KEY VALUE ...",
        ));
    };
    let pairs: Vec<_> = pairs.iter().map(|[key, value]| (given.key(key), value.clone())).collect();
    Ok(Command::change(move |store, out| transaction::put_all(store, out, &pairs)))
}

fn txn(given: &Arguments<'_>) -> Result<Command, Failure> {
    let source = match given.words {
        [] => "-".to_owned(),
        [source] => source.clone(),
        // Several arguments are refused, because joining them would let a ';' in a value begin another operation.
        [..] => {
            let text = "a transaction is one argument: put it in quotes, as in: gtstore txn 'del a; put b 1'";
            return Err(Failure::usage_of("txn", text));
        }
    };
    let stdin = if source == "-" { Stdin::Transaction } else { Stdin::Nothing };
    let prepares = given.has("prepare");
    let command = Command::change(move |store, out| transaction::run(store, out, &source, prepares));
    Ok(Command { stdin, ..command })
}

fn decide(given: &Arguments<'_>, commits: bool) -> Result<Command, Failure> {
    let [id] = given.exactly()?;
    if !ID_DIGITS.contains(&id.len()) || !id.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        let (fewest, all) = (ID_DIGITS.start(), ID_DIGITS.end());
        let text =
            format!("ID is the first {fewest} to {all} digits of an id in 'gtstore tx list', not '{id}'");
        return Err(Failure::usage_of("tx", &text));
    }
    let prefix = id.to_ascii_lowercase();
    Ok(Command::change(move |store, out| prepared::decide(store, out, &prefix, commits)))
}

const MPUT_HELP: &str = "\
gtstore mput KEY VALUE [KEY VALUE]... [--ttl SPAN]

Writes up to 128 keys of a strong keyspace at one instant, or none of them. They get one
version. Of two values for one key the later wins. 'mget --all' never sees a part of it.
Exit code 6: a prepared transaction holds a key. 5: all may have been written, or none.
For an eventual keyspace, or for more keys, see 'import'.

-o plain: OK, keys, version. -o json: result, keys, version.

  gtstore -k accounts mput ann 100 bob 0
";

const TXN_HELP: &str = "\
gtstore txn [FILE | 'TRANSACTION'] [--prepare]

Runs a transaction over up to 128 keys of strong keyspaces: all of it at one instant, or
nothing. It is read from the argument, a file, or standard input. At the prompt it follows
'txn' without quotes. It is the JSON of POST /v1/txn, or:

  [if COMPARISON [and COMPARISON]... then] OPERATION; ... [else OPERATION; ...]

Comparisons, with the relations = != < <= > >=
  KEY >= 30          the value as an integer; a missing key counts as 0
  KEY = paid         the value, byte by byte; digits in quotes are text too
  version KEY = V    the key's version; 0 for no value
  exists KEY         absent KEY
Operations, separated by ';' or by lines; each sees those before it
  get KEY            put KEY VALUE [ttl SPAN]       expire KEY SPAN
  del KEY            incr KEY [BY] [ttl SPAN]       persist KEY
  ttl KEY            append KEY TEXT [ttl SPAN]

A key is in the keyspace of -k, unless @KEYSPACE stands before it. Quotes and backslashes work
as in sh, and make any word a key or value. '#' begins a comment.

With --prepare nothing is applied yet. It prints an id, and the keys are held until 'tx commit'
or 'tx abort', also if the comparisons do not hold.

Exit code 6: the comparisons do not hold, and 'else' was chosen; or nothing was changed,
because an operation cannot be applied or a prepared transaction holds a key.
5: all of it may have been applied, or nothing.

-o plain: a row of committed or prepared, id, then or else, version; and for each operation a
row of name, keyspace (empty for that of -k), key, found or missing before it, version,
and its value or number.
-o json: succeeded and results, as POST /v1/txn answers, and with --prepare the id.

  gtstore -k accounts txn 'if ann >= 30 then incr ann -30; incr bob 30'
  gtstore txn 'if @stock tea > 0 then incr @stock tea -1; put @orders 7 tea'
  gtstore -k accounts txn --prepare transfer.txt
";

const TX_HELP: &str = "\
gtstore tx list
gtstore tx commit ID
gtstore tx abort ID

A prepared transaction ('txn --prepare') holds its keys through every restart, until it is
committed or aborted. Meanwhile reads get the old values, and writes end with exit code 6.

'list' shows those of all keyspaces, oldest first: id, age, the node that prepared it, and keys.
'commit' and 'abort' decide one, through any node. The first 4 or more digits of its id are
enough if no other id begins with them. With the whole id, a decision can be repeated for ten
seconds. Exit code 3: no such transaction is prepared. 6: it was decided the other way.

-o plain of list: id, age in ms, node, number of keys, then the keyspace and name of each key.
-o json of list: transactions[id, age_ms, node, voters, key_count, keys[keyspace, key]].
Of commit and abort, -o plain: OK, id. -o json: result, id.
";
