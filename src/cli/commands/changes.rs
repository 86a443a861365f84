//! `watch` and `mirror`: table entries, argument parsers and help texts.

use super::files::QUIET;
use super::{ESCAPED, KEYSPACE, Spec, flag, value};
use crate::arguments::Arguments;
use crate::execute::Command;
use crate::exit::Failure;
use crate::keys::watch::watch;
use crate::mirror::{Mirror, mirror};
use gtstore_client::{WatchFrom, Watched};

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "watch",
        usage: "KEY | --prefix PREFIX",
        summary: "print keys, and again whenever they change",
        options: &[KEYSPACE, ESCAPED, value("prefix"), value("from")],
        parse: parse_watch,
        help: WATCH_HELP,
    },
    Spec {
        name: "mirror",
        usage: "--to HOST[:PORT]",
        summary: "keep a copy of a keyspace in another cluster",
        options: &[
            KEYSPACE,
            value("to"),
            value("as"),
            value("to-tls"),
            value("to-user"),
            value("metrics"),
            flag("replace"),
            QUIET,
        ],
        parse: parse_mirror,
        help: MIRROR_HELP,
    },
];

fn parse_watch(given: &Arguments<'_>) -> Result<Command, Failure> {
    let keys = match (given.words, given.text("prefix")) {
        ([key], None) => Watched::key(given.key(key)),
        ([], Some(prefix)) => Watched::prefix(given.key(&prefix)),
        _ => return Err(given.wrong()),
    };
    let from = match given.text("from").as_deref() {
        None | Some("present") => WatchFrom::Present,
        Some("changes") => WatchFrom::Changes,
        Some(_) => {
            let position = given.value("from", "present, changes, or a position from -o json")?;
            position.map_or(WatchFrom::Present, WatchFrom::Position)
        }
    };
    Ok(Command::data(move |store, out| watch(store, out, keys, from)))
}

fn parse_mirror(given: &Arguments<'_>) -> Result<Command, Failure> {
    given.none()?;
    let asked = Mirror {
        to: given.text("to").ok_or_else(|| given.wrong())?,
        name: given.text("as"),
        tls: given.text("to-tls"),
        user: given.text("to-user"),
        metrics: given.text("metrics"),
        replaces: given.has("replace"),
        is_quiet: given.has("quiet"),
    };
    Ok(Command::report(move |store, _| mirror(store, &asked)))
}

const WATCH_HELP: &str = "\
gtstore watch KEY
gtstore watch --prefix PREFIX

Prints the present keys, and then the latest state of each key that changes, until Ctrl-C. States
in between may be skipped, and a state may come twice. It goes on through lost connections, dead
nodes and moves.

  put KEY VALUE...     the key has this value, or these siblings
  collection KEY TYPE  the key is a Redis hash, list, set, zset or stream
  deleted KEY          the key does not exist
  reset                all keys with the prefix follow; at the next 'synced', any other is gone
  synced               the watch has caught up

Options:
  --prefix PREFIX   watch the keys that begin with it; '' for all
  --from WHERE      'present' (the default); 'changes' to leave out the present keys; or the last
                    \"position\" that -o json has printed, to go on from there
  -k NAME           the keyspace
  --escaped         read \\xNN and the like in the key or prefix

Example:
  gtstore watch --prefix config/ -o json
";

const MIRROR_HELP: &str = "\
gtstore mirror --to HOST[:PORT] [-k NAME] [--as NAME]

Copies a keyspace to another cluster, and then each change, until it is stopped. It makes the
keyspace there if need be, and deletes every key in it that this cluster lacks. Nothing else may
write to the copy. Keys arrive one by one, so the copy may have a part of a transaction.

Its position is kept in the other cluster's keyspace 'mirrors', so it goes on where it was, from
any machine. A second mirror to the same keyspace waits, and takes over if the first one dies.

If the source is made anew, as by a FLUSHDB of 10,000 keys or more, it keeps the copy and
exits with 6. It then needs --replace.

Options:
  --to HOST[:PORT]     the other cluster: its manager, and perhaps nodes, with commas
  -k NAME              the keyspace
  --as NAME            its name there
  --to-tls DIR         the certificates for the other cluster
  --to-user NAME       the user there, whose password is in GTSTORE_TO_PASSWORD; a token goes
                       into GTSTORE_TO_TOKEN
  --metrics HOST:PORT  serve its lag and its counts to Prometheus
  --replace            take over a keyspace that has keys from elsewhere, and delete those;
                       for one run, and not for a supervisor
  --quiet              print only warnings

Example:
  gtstore mirror -k carts --to backup.example.com --metrics 127.0.0.1:9400
";
