//! `backup`: table entries, argument parsers and help texts.

use super::files::QUIET;
use super::{ESCAPED, KEYSPACE, Opt, Spec, flag, value};
use crate::arguments::Arguments;
use crate::backup::{Create, Prune, Restore, Users, create, list, prune, restore, verify};
use crate::execute::{Command, Prints, Stdin};
use crate::exit::Failure;
use gtstore_backup::limits::PATIENCE_MS;

const USERS: Opt = flag("users");

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "backup create",
        usage: "DIR|-",
        summary: "save all keyspaces while the cluster serves",
        options: &[flag("full"), USERS, value("wait"), QUIET],
        parse: |given| {
            let [target] = given.exactly()?;
            let (is_full, with_users, is_quiet) = (given.has("full"), given.has("users"), given.has("quiet"));
            let patience_ms = given.span_ms("wait")?.unwrap_or(PATIENCE_MS);
            let asked = Create { target, is_full, with_users, patience_ms, is_quiet };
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
        options: &[value("keep"), value("forget"), value("spare"), flag("allow-shrink"), QUIET],
        parse: parse_prune,
        help: PRUNE_HELP,
    },
    Spec {
        name: "backup restore",
        usage: "DIR|-",
        summary: "bring back all keyspaces, or one, or a prefix",
        options: &[
            KEYSPACE,
            value("prefix"),
            ESCAPED,
            value("as"),
            value("run"),
            USERS,
            flag("users-only"),
            flag("merge"),
            flag("partial"),
            QUIET,
        ],
        parse: parse_restore,
        help: RESTORE_HELP,
    },
];

fn parse_prune(given: &Arguments<'_>) -> Result<Command, Failure> {
    let [directory] = given.exactly()?;
    let asked = Prune {
        directory,
        keep: given.value("keep", "a number of runs, at least 1")?,
        forget: given.text("forget").filter(|start| !start.is_empty()),
        spare: given.text("spare"),
        allows_shrink: given.has("allow-shrink"),
        is_quiet: given.has("quiet"),
    };
    if asked.keep.is_none() && asked.forget.is_none() {
        return Err(given.wrong());
    }
    Ok(Command::alone(Prints::Change, move |_, out| prune(out, &asked)))
}

fn parse_restore(given: &Arguments<'_>) -> Result<Command, Failure> {
    let [source] = given.exactly()?;
    given.at_most_one(&["users-only", "keyspace"])?;
    let users = match (given.has("users-only"), given.has("users")) {
        (true, _) => Users::Only,
        (false, true) => Users::With,
        (false, false) => Users::Without,
    };
    let asked = Restore {
        source,
        run: given.value("run", "the number of a run, as in 'gtstore backup list'")?,
        keyspace: given.text("keyspace"),
        name: given.text("as"),
        prefix: given.key(&given.text("prefix").unwrap_or_default()),
        users,
        merges: given.has("merge"),
        takes_partial: given.has("partial"),
        is_quiet: given.has("quiet"),
    };
    if asked.name.is_some() && asked.keyspace.is_none() {
        return Err(Failure::usage_of("backup restore", "--as renames one keyspace: say which with -k NAME"));
    }
    let stdin = stdin_of(&asked.source);
    Ok(Command { stdin, is_bulk: true, ..Command::change(move |store, out| restore(store, out, &asked)) })
}

fn stdin_of(source: &str) -> Stdin {
    if source == "-" { Stdin::Data } else { Stdin::Nothing }
}

const CREATE_HELP: &str = "\
gtstore backup create DIR|- [--full] [--users] [--wait TIME]

Saves every keyspace with its settings, collections and expiries, while the cluster serves.
All strong keyspaces are of one instant, with each transaction whole or absent. For that their
requests are held for a few round trips. Eventual keyspaces have every write that was
acknowledged before the start, unless it is only in hints or on owners that are away; a warning
names those. It needs to reach the nodes, and not the manager.

Each run adds one file to DIR. If DIR has a backup of this cluster, only the keys that have
changed are written. With - a whole backup goes to standard output.

If too few owners of some keys answer, it waits for them. Then it saves all that it can read,
names the keyspaces in which keys may be missing or outdated, and ends with exit code 8. Such a
run is partial. So is one whose users could not be saved. If no node answers, the code is 4.

The file gets its name once it is on disk. If the command is interrupted, repeat it: within ten
minutes it goes on with the backup of the first start, and later it starts over.

Options:
  --full        write every key, so that the run needs no earlier one
  --users       also save users and tokens, if the cluster has any; needs the manager
  --wait TIME   how long to wait for nodes that are away (default: 30s)
  -q, --quiet   no progress

In a secure cluster it needs the role 'backup', which reads every key. A backup is not
encrypted. -o json: run, at_ms, keys, written, deleted, bytes, full, resumed, held_ms,
missed_nodes, complete, partial_keyspaces, users, prepared, seconds. -o plain: OK or PARTIAL,
and the first six of those.

  gtstore backup create /var/backups/gtstore
  gtstore backup create - | age -r \"$KEY\" | rclone rcat remote:gtstore/today
";

const CHECK_HELP: &str = "\
gtstore backup list DIR
gtstore backup verify DIR|-

These need no cluster. They also take a file that 'backup create -' has written.

'list' shows each run: its time, its cluster, its keys, and whether it has all of them, has the
changes since the run before, or is partial.

'verify' reads every byte, checks that no run is missing, and that the keys add up to what was
saved. It names each run that cannot be restored, and the exit code is 1 then. It also names
what partial runs lack, and the exit code is 8 if the latest is one of them.

With -q or --quiet there is no progress.
";

const PRUNE_HELP: &str = "\
gtstore backup prune DIR --keep N [--allow-shrink] [--spare DIR]
gtstore backup prune DIR --forget CLUSTER

Keeps the latest N runs of each cluster, so the runs of a new cluster never displace those of a
lost one. While the latest are partial, it also keeps the last complete run, and the last runs
that have what they lack. If a cluster has lost over half of its keys, it also keeps the last run
from before. It needs no cluster. Do not remove runs by hand.

It checks the runs that stay, and rewrites the oldest so that it needs no earlier one. That takes
the room of one whole backup.

Options:
  --keep N           the number of runs that each cluster keeps
  --allow-shrink     do not keep the run from before a loss of keys, because they were meant to go
  --forget CLUSTER   remove all runs of this cluster, as 'backup list' names it. Another cluster
                     must have a complete run
  --spare DIR        if the disk is full, rewrite the run in this directory of another disk, and
                     copy it back once the old runs are removed. Meanwhile that is the only
                     copy, so choose a disk that outlasts a restart
  -q, --quiet        no progress

  gtstore backup prune /var/backups/gtstore --keep 14
  gtstore backup prune /mnt/full/runs --keep 3 --spare /var/tmp
";

const RESTORE_HELP: &str = "\
gtstore backup restore DIR|- [--run N] [-k NAME [--as NEW]] [OPTIONS]

Checks the whole backup, and then writes it into a cluster of any size. It needs the manager. A
file that 'backup create -' has written will do for DIR. A pipe is first copied to a
temporary file, in TMPDIR (by default /tmp) or else in the current directory.

It takes the latest run. If DIR has runs of several clusters, or the run is partial, it names
the choices, writes nothing, and the exit code is 6.

Each keyspace is filled as NAME.restoring, and gets its name when all are complete. It keeps its
settings, but gets this cluster's number of copies. No key that exists is ever replaced: if a
keyspace of that name has keys, the exit code is 6, and nothing is written. 'default' cannot be
renamed, so it is filled in place. What clients write there meanwhile stays.

Strong keys get new versions, above all that they had. Values that have expired are left out.

Options:
  --run N           this run, and not the latest
  -k NAME           only this keyspace
  --as NEW          under this name, as beside the keyspace that it was saved from
  --prefix PREFIX   only the keys that begin with this; with --escaped, \\xNN is any byte
  --merge           if 'default' has keys, leave them and its settings, and add those it lacks
  --partial         restore what a partial run has; the exit code is 8
  --users           also add the users that the cluster lacks, with their passwords and tokens
  --users-only      add them, and restore no keyspace
  -q, --quiet       no progress

In a secure cluster it needs the role 'keyspaces', and the rights to read and write everything.
Adding users needs an administrator. An existing user stays as it is, but in a new cluster the
backup's 'default' and 'monitor' replace those of 'serve', and 'admin' gets its logins back.

  gtstore backup restore /var/backups/gtstore --users
  gtstore backup restore backups --run 41 -k carts --prefix ann: --as carts-old
";
