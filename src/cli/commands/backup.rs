//! `backup`: table entries, argument parsers and help texts.

use super::files::QUIET;
use super::{ESCAPED, KEYSPACE, Opt, Spec, flag, value};
use crate::arguments::Arguments;
use crate::backup::{Create, Restore, create, list, prune, restore, verify};
use crate::execute::{Command, Prints, Stdin};
use crate::exit::Failure;

const USERS: Opt = flag("users");

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "backup create",
        usage: "DIR|-",
        summary: "save all keyspaces while the cluster serves",
        options: &[flag("full"), USERS, QUIET],
        parse: |given| {
            let [target] = given.exactly()?;
            let (is_full, with_users, is_quiet) = (given.has("full"), given.has("users"), given.has("quiet"));
            let asked = Create { target, is_full, with_users, is_quiet };
            Ok(match asked.target == "-" {
                true => Command::data(move |store, out| create(store, out, &asked)),
                false => Command::change(move |store, out| create(store, out, &asked)),
            })
        },
        help: CREATE_HELP,
    },
    Spec {
        name: "backup list",
        usage: "DIR",
        summary: "the runs in a directory, with their times and sizes",
        options: &[],
        parse: |given| {
            let [source] = given.exactly()?;
            let stdin = stdin_of(&source);
            Ok(Command { stdin, ..Command::alone(Prints::Report, move |_, out| list(out, &source)) })
        },
        help: CHECK_HELP,
    },
    Spec {
        name: "backup verify",
        usage: "DIR|-",
        summary: "read every byte, and say which runs can be restored",
        options: &[QUIET],
        parse: |given| {
            let ([source], is_quiet) = (given.exactly()?, given.has("quiet"));
            let stdin = stdin_of(&source);
            Ok(Command {
                stdin,
                ..Command::alone(Prints::Verdict, move |_, out| verify(out, &source, is_quiet))
            })
        },
        help: CHECK_HELP,
    },
    Spec {
        name: "backup prune",
        usage: "DIR --keep N",
        summary: "remove all but the latest runs",
        options: &[value("keep"), QUIET],
        parse: |given| {
            let ([directory], is_quiet) = (given.exactly()?, given.has("quiet"));
            let keep = given.value("keep", "a number of runs, at least 1")?.ok_or_else(|| given.wrong())?;
            Ok(Command::alone(Prints::Change, move |_, out| prune(out, &directory, keep, is_quiet)))
        },
        help: CHECK_HELP,
    },
    Spec {
        name: "backup restore",
        usage: "DIR|-",
        summary: "bring back all keyspaces, or one, or a prefix",
        options: &[KEYSPACE, value("prefix"), ESCAPED, value("as"), value("run"), USERS, QUIET],
        parse: parse_restore,
        help: RESTORE_HELP,
    },
];

fn parse_restore(given: &Arguments<'_>) -> Result<Command, Failure> {
    let [source] = given.exactly()?;
    let asked = Restore {
        source,
        run: given.value("run", "the number of a run, as in 'gtstore backup list'")?,
        keyspace: given.text("keyspace"),
        name: given.text("as"),
        prefix: given.key(&given.text("prefix").unwrap_or_default()),
        with_users: given.has("users"),
        is_quiet: given.has("quiet"),
    };
    if asked.name.is_some() && asked.keyspace.is_none() {
        return Err(Failure::usage_of("backup restore", "--as renames one keyspace: say which with -k NAME"));
    }
    let stdin = stdin_of(&asked.source);
    Ok(Command { stdin, ..Command::change(move |store, out| restore(store, out, &asked)) })
}

fn stdin_of(source: &str) -> Stdin {
    if source == "-" { Stdin::Data } else { Stdin::Nothing }
}

const CREATE_HELP: &str = "\
gtstore backup create DIR|- [--full] [--users]

Saves every keyspace with its settings, collections and expiries, while the cluster serves.
All strong keyspaces are of one instant, with each transaction whole or absent. For that their
requests are held for a few round trips. Eventual keyspaces have every write that was
acknowledged before the start, unless it is only in hints or on owners that are away; a warning
names those. It needs to reach the nodes, and not the manager.

Each run adds one file to DIR. If DIR has a backup of this cluster, only the keys that have
changed are written. With - a whole backup goes to standard output.

The file gets its name once it is whole and on disk. If the command is interrupted, repeat it:
within ten minutes it goes on with the backup of the first start, and later it starts over. If
too few owners of some keys answer for 30 seconds, the exit code is 4.

Options:
  --full        write every key, so that the run needs no earlier one
  --users       also save users and tokens; needs the manager, and an administrator
  -q, --quiet   no progress

In a secure cluster it needs the role 'backup', which reads every key. A backup is not
encrypted. -o json: run, at_ms, keys, written, deleted, bytes, full, resumed, held_ms,
missed_nodes, prepared, seconds. -o plain: OK and the first six of those.

  gtstore backup create /var/backups/gtstore
  gtstore backup create - | age -r \"$KEY\" | rclone rcat remote:gtstore/today
";

const CHECK_HELP: &str = "\
gtstore backup list DIR
gtstore backup verify DIR|-
gtstore backup prune DIR --keep N

These need no cluster. 'list' and 'verify' also take a file that 'backup create -' has written.

'list' shows each run: its time, its keys, and whether it has all of them or the changes since
the run before.

'verify' reads every byte, checks that no run is missing, and that the keys add up to what was
saved. It names each run that cannot be restored, and the exit code is 1 then.

'prune' keeps the latest N runs. It checks them first, and rewrites the oldest so that it needs
no earlier one, which takes the room of one whole backup. Do not remove runs by hand.

With -q or --quiet there is no progress.
";

const RESTORE_HELP: &str = "\
gtstore backup restore DIR|- [--run N] [-k NAME [--as NEW]] [OPTIONS]

Checks the whole backup, and then writes it into a cluster of any size. It needs the manager. A
file that 'backup create -' has written will do for DIR. Standard input is first copied to
TMPDIR.

Each keyspace is filled as NAME.restoring, and gets its name when all are complete. It keeps its
settings, with fewer copies if the cluster has fewer. No key that exists is ever replaced: if a
keyspace of that name has keys, the exit code is 6, and nothing is written. 'default' cannot be
renamed, so it is filled in place: keep clients from writing to it meanwhile.

Strong keys get new versions, above all that they had. Values that have expired are left out.

Options:
  --run N           an earlier run than the latest
  -k NAME           only this keyspace
  --as NEW          under this name, as beside the keyspace that it was saved from
  --prefix PREFIX   only the keys that begin with this; with --escaped, \\xNN is any byte
  --users           also add the users that the cluster lacks, with their passwords and tokens
  -q, --quiet       no progress

In a secure cluster it needs the role 'keyspaces', and the rights to read and write everything.

  gtstore backup restore /var/backups/gtstore
  gtstore backup restore backups --run 41 -k carts --prefix ann: --as carts-old
";
