//! `import` and `export`: table entries, argument parsers and help texts.

use super::{KEYSPACE, Opt, R, STRICT, Spec, TTL, W, YES, flag, value};
use crate::arguments::Arguments;
use crate::execute::{Command, Prints, Stdin};
use crate::exit::Failure;
use crate::files::live::{self, Address, Live, Prior};
use crate::files::{export, import};
use crate::options::{Choices, Databases, Export, FileFormat, Import};

const FORMAT: Opt = value("format");
pub(super) const QUIET: Opt = flag("quiet").or("q");
/// The options of `import` that only a running Redis has, and those that only files have.
const OF_URL: [&str; 4] = ["follow", "flush", "skip-unfit", "source-tls"];
const OF_FILES: [&str; 10] = [
    "format",
    "key",
    "value",
    "row",
    "encoding",
    "separator",
    "header",
    "no-header",
    "merge-databases",
    "ttl",
];

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "import",
        usage: "FILE|-|URL...",
        summary: "write the keys of JSON, CSV, dumps or a Redis",
        options: &[
            KEYSPACE,
            STRICT,
            R,
            W,
            TTL,
            FORMAT,
            QUIET,
            flag("dry-run"),
            value("key"),
            value("value"),
            flag("row"),
            value("encoding"),
            value("separator"),
            flag("header"),
            flag("no-header"),
            value("database"),
            flag("merge-databases"),
            flag("follow"),
            flag("flush"),
            flag("skip-unfit"),
            value("source-tls"),
        ],
        parse: import,
        help: IMPORT_HELP,
    },
    Spec {
        name: "export",
        usage: "FILE|-",
        summary: "write every key of the keyspace to a file",
        options: &[KEYSPACE, STRICT, R, FORMAT, QUIET, YES, value("prefix"), flag("raw")],
        parse: export,
        help: EXPORT_HELP,
    },
];

fn import(given: &Arguments<'_>) -> Result<Command, Failure> {
    let files = given.some()?.to_vec();
    if files.iter().any(|file| Address::is_meant(file)) {
        return import_live(given);
    }
    if let Some(option) = OF_URL.into_iter().find(|option| given.has(option)) {
        return Err(Failure::usage_of("import", &format!("--{option} goes with a URL such as redis://HOST")));
    }
    given.at_most_one(&["header", "no-header"])?;
    given.at_most_one(&["value", "row"])?;
    given.at_most_one(&["database", "merge-databases"])?;
    let unpicked = if given.has("merge-databases") { Databases::Merged } else { Databases::Unsaid };
    let formats = "jsonl, json, json-object, tsv, tsv-raw, csv, redis, env, ini, properties, toml or yaml";
    let choices = Choices {
        format: given.value("format", formats)?,
        charset: given
            .value("encoding", "a name such as utf-8, utf-16le, windows-1252 or shift_jis, or bytes")?,
        key: given.text("key"),
        value: given.text("value"),
        takes_row: given.has("row"),
        has_header: (given.has("header") || given.has("no-header")).then(|| given.has("header")),
        separator: given.text("separator").map(|text| separator(&text)).transpose()?,
        databases: given.value("database", "the number of a Redis database, or all")?.unwrap_or(unpicked),
    };
    if choices.separator.is_some() && matches!(choices.format, Some(FileFormat::Tabs | FileFormat::RawTabs)) {
        return Err(Failure::usage_of("import", "--separator goes with --format csv, or with no --format"));
    }
    let stdin = if files.iter().any(|file| file == "-") { Stdin::Data } else { Stdin::Nothing };
    let asked = Import { files, choices, is_quiet: given.has("quiet") };
    let command = match given.has("dry-run") {
        true => {
            Command::alone(Prints::Data, move |globals, out| import::dry_run(&globals.store, out, &asked))
        }
        false => Command::change(move |store, out| import::import(store, out, &asked)),
    };
    Ok(Command { stdin, is_bulk: true, ..command })
}

fn import_live(given: &Arguments<'_>) -> Result<Command, Failure> {
    let wrong = |text: &str| Failure::usage_of("import", text);
    let [url] = given
        .exactly()
        .map_err(|_| wrong("a running Redis is imported alone, without other URLs or files"))?;
    if let Some(option) = OF_FILES.into_iter().find(|option| given.has(option)) {
        return Err(wrong(&format!("--{option} goes with files, and not with a running Redis")));
    }
    given.at_most_one(&["dry-run", "follow"])?;
    let (address, tls_dir) = (Address::parse(&url).map_err(|why| wrong(&why))?, given.text("source-tls"));
    if tls_dir.is_some() && !address.is_tls {
        return Err(wrong("--source-tls goes with a URL that begins with rediss://"));
    }
    let database = match given.value("database", "the number of a Redis database, or all")? {
        Some(Databases::One(database)) => Some(database),
        Some(Databases::Each | Databases::Merged | Databases::Unsaid) => None,
        None => address.database,
    };
    let follows = given.has("follow");
    let prior = match given.has("flush") {
        true => Prior::Deleted,
        false if follows => Prior::Refused,
        false => Prior::Kept,
    };
    let (tls_dir, skips_unfit, is_quiet) =
        (tls_dir.map(Into::into), given.has("skip-unfit"), given.has("quiet"));
    let asked = Live { address, tls_dir, database, follows, prior, skips_unfit, is_quiet };
    Ok(match given.has("dry-run") {
        true => Command::alone(Prints::Data, move |_, out| live::dry_run(out, &asked)),
        false => Command::change(move |store, out| live::import(store.options(), out, &asked)),
    })
}

fn separator(text: &str) -> Result<u8, Failure> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err(Failure::usage(format!("--separator takes one ASCII character, or tab, not '{text}'"))),
    }
}

fn export(given: &Arguments<'_>) -> Result<Command, Failure> {
    let [file] = given.exactly()?;
    if file.contains("://") && Address::is_meant(&file) {
        return Err(Failure::usage_of(
            "export",
            "export writes a file, and takes no URL; Redis loads a dump.rdb",
        ));
    }
    let format = given.value("format", "jsonl, json-array, tsv, csv, rdb or valkey")?;
    let prefix = given.text("prefix").unwrap_or_default();
    let asked = Export {
        file,
        format,
        prefix,
        is_raw: given.has("raw"),
        yes: given.has("yes"),
        is_quiet: given.has("quiet"),
    };
    Ok(Command { is_bulk: true, ..Command::data(move |store, out| export::export(store, out, &asked)) })
}

const IMPORT_HELP: &str = "\
gtstore import FILE|-... [--dry-run] [--key NAME] [--value NAME | --row]
gtstore import redis://[[USER:]PASSWORD@]HOST[:PORT] [--follow] [--dry-run]
gtstore import redis+sentinel://[[USER:]PASSWORD@]HOST[:PORT],.../NAME

Writes the keys of files, many at a time. The content decides what a file is taken for, and a
line on standard error says it. A file may be compressed with gzip or zstd, and in UTF-8,
UTF-16 or Windows-1252. The formats, by their names for --format:

  jsonl         an object per line: {\"key\":\"k\",\"value\":\"v\"}. Other bytes than UTF-8 are in
                \"key_base64\" and \"value_base64\", an expiry in \"expires_ms\" (since 1970),
                \"ttl_ms\" or \"ttl\" (seconds). Numbers, lists and objects are stored as JSON text
  json          such objects in any layout, also from redis-dump, Consul and etcd
  json-object   one object, whose names are the keys
  tsv           key, tab, value, as export writes them: \\\\ \\t \\n \\r and \\xNN stand for
                backslash, tab, newline, carriage return and any byte
  tsv-raw       tab-separated, and a backslash is a backslash
  csv           commas, semicolons, tabs or bars, with quotes, a header and a title
  redis         SET commands, as for redis-cli --pipe, or a dump.rdb of Redis or Valkey
  env           NAME=value, as in a .env file
  properties    settings of Java
  ini           settings in sections, which give keys such as database.port
  toml, yaml    settings, likewise; lists are stored as JSON text

Options:
  --dry-run         show the first keys and count the rest; needs no cluster
  --format jsonl|json|json-object|tsv|tsv-raw|csv|redis|env|ini|toml|yaml
                    what the files are
  --key NAME        the field or column of the keys; a column also by its number
  --value NAME      the field or column of the values
  --row             store the whole row or object as the value, in JSON
  --header          the first row of a table names the columns
  --no-header       the first row of a table is data
  --separator C     the character between the cells of a table
  --encoding NAME   such as windows-1251 or shift_jis; 'bytes' converts nothing
  --database N|all  take only this database of Redis, or put each into its own redis-N
  --merge-databases
                    put all into the keyspace of -k, where equal keys replace each other
  --ttl SPAN        the TTL of records that have none
  --follow          after copying a running Redis, apply its changes until Ctrl-C
  --flush           first delete all keys of the keyspaces that a running Redis goes into
  --skip-unfit      import a running Redis although some of it does not fit
  --source-tls DIR  for rediss://: ca.pem, and cert.pem and key.pem if it asks for them
  -q, --quiet       no progress, and no line about the format

A file that is not understood is refused with exit code 2, and nothing of it is stored. Only a
pipe can be refused after its start was stored. A single bad record is told on standard error,
the others are stored, and the exit code is that of the first failure. A write that fails
because nodes are away or overloaded is tried again for ten seconds. The import stops when no
server answers any more, and says where to go on.

Each database N of Redis goes into the keyspace redis-N, which is created if it is missing.
With -k the keys go there instead, and a file with several databases is refused, unless one is
picked or they are merged. Keys of other files go into the keyspace of -k, or into default.

The exit code is also 2 if a file has data that was left out, such as a further column or
field, unless --value or --row has said what to store.

Redis collections and streams, from an export or a dump.rdb, need a strong keyspace. Each
replaces its key and counts as one value. A large one is written in slices: if the import is
interrupted, repeat it.

A running Redis or Valkey is copied as a replica would, each database into its redis-N. The
password may be in REDISCLI_AUTH, and rediss:// means TLS. Its snapshot goes to a temporary
file in TMPDIR. Before anything is written, the import names the commands, modules and keys
that would not work or fit here; --dry-run does only that. --follow needs Redis 7.0 and empty
keyspaces. It shows its lag, and resumes after a broken connection. To switch, stop the
writers and then press Ctrl-C or send SIGTERM: exit code 0 says that all is copied. It is 1
if a failover has replaced the source, or may have. To find that out, the import also logs in
to the source's replicas and to its master.

A Redis that refuses replicas or is older than 7.0 is copied by SCAN, and one node of a Redis
Cluster stands for all its masters. Neither can be followed, so stop the writers first: the
exit code is 1 if the source changes meanwhile. Sentinels that have a password of their own
get the one in REDIS_SENTINEL_AUTH.

A file of an append-only directory is refused unless no other file there has data. The message
says how to import the whole directory.

In an 'lww' keyspace a record replaces what is there, and of two with one key the later one
wins. In a 'siblings' keyspace records with one key are its concurrent values, and a value that
the key has is not written again. The last line counts the values that were written, failed,
were there already, and had expired. -o json: imported, failed, already_there, expired,
seconds. -o plain: those four numbers. Over a link of less than 20 Mbit/s give large values
more time, as with --timeout-ms 10000.

  gtstore import people.csv --key id --value name --dry-run
  gtstore import dump.rdb
  gtstore import redis://10.0.0.5 --follow
  consul kv export | gtstore import -
  dpkg-query -W -f='${Package}\\t${Version}\\n' | gtstore import -
";

const EXPORT_HELP: &str = "\
gtstore export FILE|- [--prefix PREFIX] [--yes]
               [--format jsonl|json-array|tsv|csv|rdb|valkey]

Writes every key of the keyspace, or those that begin with a prefix, each read by quorum. The
name tells the format: .csv, .tsv (also .tab and .txt), .rdb, and otherwise JSON Lines. With
.gz or .zst after that, the file is compressed. Keys written meanwhile may be in it or not.
Concurrent values are written as several records. tsv cannot carry TTLs, and says how many are
lost; csv cannot carry bytes that are not UTF-8, and fails at them.

Redis collections and streams need JSON or rdb. Each is written as it was at one instant, and
is held in memory meanwhile.

Without -k the keyspace is default, and the export fails if only other keyspaces have keys for
it. An export without keys replaces a file only if you agree, or with -y or --yes.

rdb is a dump.rdb that Redis 7.0 and later, and Valkey, can load. Without -k it has every
database redis-N. If fields of hashes expire, it needs Redis 7.4; --format valkey then writes
one for Valkey 9.

A cell that a spreadsheet would run as a formula, such as =1+1, is written so that it stays
text: '=1+1 in csv, \\x3d1+1 in tsv. Numbers stay as they are, and import gives back the same
bytes. --raw writes such cells unchanged, for programs. A terminal is shown control characters
as \\xNN.

It is written to FILE.partial, which replaces FILE when it is whole and on disk. If keys may
be missing because their owners are down, or cannot be read within ten seconds, it says so
and the exit code is 4: FILE.partial is kept, and an earlier FILE is left as it was. It stops
when too few owners answer for 512 keys in a row. With -r 1 a single copy of each key is enough,
perhaps an old one. Over a link of less than 20 Mbit/s give large values more time, as with
--timeout-ms 10000.

The count goes to standard error; -q or --quiet leaves it out, and the progress. With a file,
-o json prints exported, values, failed, whole and seconds.

  gtstore export carts.jsonl.zst -k carts
  gtstore export users.csv --prefix user:
  gtstore export dump.rdb
";
