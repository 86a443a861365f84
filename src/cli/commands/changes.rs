//! `watch`, `mirror` and `mirror promote`: table entries, argument parsers and help texts.

use super::files::QUIET;
use super::{ESCAPED, KEYSPACE, Spec, flag, value};
use crate::arguments::Arguments;
use crate::execute::Command;
use crate::exit::Failure;
use crate::keys::watch::watch;
use crate::limits::PROMOTE_WAIT_MS;
use crate::mirror::{Mirror, Promote, mirror, promote};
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
    Spec {
        name: "mirror promote",
        usage: "",
        summary: "switch over to a mirror's copy, at its target",
        options: &[KEYSPACE, value("wait"), flag("force")],
        parse: parse_promote,
        help: PROMOTE_HELP,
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
    if given.text("as").is_some_and(|name| name.is_empty()) {
        return Err(Failure::usage_of("mirror", "--as is empty; name the copy, or leave the option out"));
    }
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

fn parse_promote(given: &Arguments<'_>) -> Result<Command, Failure> {
    given.none()?;
    given.at_most_one(&["wait", "force"])?;
    let asked =
        Promote { wait_ms: given.span_ms("wait")?.unwrap_or(PROMOTE_WAIT_MS), is_forced: given.has("force") };
    Ok(Command::change(move |store, out| promote(store, out, &asked)))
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
keyspace there if need be, and deletes every key in it that this cluster lacks. Each key arrives
in one step, and a change of a large collection costs about the change. Keys arrive one by one,
so the copy may have a part of a transaction. 'gtstore mirror promote' switches over to it. A new
keyspace gets the other cluster's number of copies.

Its position is kept in the other cluster's keyspace 'mirrors', so it goes on where it was, from
any machine. A second mirror to the same keyspace waits, and takes over if the first one dies.

It follows a FLUSHDB, and undoes what others write to the copy, with a warning. It exits with 6,
and keeps the copy, if the copy is promoted, if the source is deleted, is made anew or seems to
have lost its data, or if the source is itself a copy of the target.

Options:
  --to HOST[:PORT]     the other cluster: its manager, and perhaps nodes, with commas
  -k NAME              the keyspace
  --as NAME            its name there
  --to-tls DIR         the certificates for the other cluster
  --to-user NAME       the user there, whose password is in GTSTORE_TO_PASSWORD; a token goes
                       into GTSTORE_TO_TOKEN
  --metrics HOST:PORT  serve its lag and its counts to Prometheus
  --replace            make the copy equal to the source, even if it has keys from elsewhere or
                       the source has lost data; for one run, and not for a supervisor
  --quiet              print only warnings

Example:
  gtstore mirror -k carts --to backup.example.com --metrics 127.0.0.1:9400
";

const PROMOTE_HELP: &str = "\
gtstore mirror promote -k NAME -m TARGET [--wait TIME | --force]

Ends the mirroring to a copy, so that clients can use it. Run it at the target, with the name of
the copy. If the source still runs, first stop its writers: nothing is missing then.

It waits until the mirror has brought every change from before now, unless the mirror is dead or
has lost its source. Then it bars all mirrors, and returns once none can write any more. That
takes up to 10 seconds for one that is dead or paused. It prints the time until which the copy is
complete, and may be repeated.

If the keyspace has fewer copies than 'default', it then adds the others, while clients may write
already. If it cannot, or if they take longer than --wait, it warns and still exits with 0.

It changes nothing and exits with 6 if the copy is not complete, or if the mirror is still
catching up at the end of the wait. It exits with 3 if no mirror has written to the keyspace,
and with 2 if there is no such keyspace.

Options:
  -k NAME       the copy
  --wait TIME   how long the mirror may take to catch up, and further copies to arrive
                (default 60s)
  --force       promote the copy as it is, without those waits, even if it is not complete

Example:
  gtstore mirror promote -k carts -m standby.example.com
";
