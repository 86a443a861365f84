//! `dev` and `shell`: table entries, argument parsers and help texts.

use super::{KEYSPACE, R, STRICT, Spec, W, flag, value};
use crate::cli::arguments::Arguments;
use crate::cli::exit::Failure;
use crate::cli::options::{Command, DevOptions, Vocabulary};
use crate::limits::REPLICAS_MAX;
use crate::shell::args;

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "dev",
        usage: "",
        summary: "a whole cluster on this machine, and a shell in it",
        options: &[
            KEYSPACE,
            STRICT,
            R,
            W,
            value("nodes"),
            value("rep"),
            value("profile"),
            value("data-dir"),
            value("cache-bytes"),
            flag("any-ports"),
            flag("no-shell"),
            value("words"),
        ],
        parse: dev,
        help: DEV_HELP,
    },
    Spec {
        name: "shell",
        usage: "",
        summary: "type commands without 'gtstore' in front; history, completion",
        options: &[KEYSPACE, STRICT, R, W, value("words")],
        parse: |given| given.none().and_then(|()| vocabulary(given)).map(Command::Shell),
        help: SHELL_HELP,
    },
];

fn dev(given: &Arguments<'_>) -> Result<Command, Failure> {
    given.none()?;
    let nodes: usize = given.value("nodes", "a number of nodes")?.unwrap_or(3);
    if !(1..=64).contains(&nodes) {
        return Err(Failure::usage("--nodes takes 1 to 64 nodes: they all run on this machine"));
    }
    // With fewer nodes than copies nothing could ever be served.
    let usual = u8::try_from(nodes.min(3)).unwrap_or(3);
    let rep: u8 = given.value("rep", "a number of copies")?.unwrap_or(usual);
    if rep == 0 || usize::from(rep) > REPLICAS_MAX {
        let text = format!("--rep takes 1 to {REPLICAS_MAX} copies");
        return Err(Failure::usage(text));
    }
    if usize::from(rep) > nodes {
        let text = format!("{rep} copies need at least {rep} nodes: use --nodes {rep} or a smaller --rep");
        return Err(Failure::usage(text));
    }
    let cache_bytes = given.text("cache-bytes");
    if let Some(Err(error)) = cache_bytes.as_deref().map(args::size) {
        return Err(Failure::usage(format!("--cache-bytes: {error}")));
    }
    Ok(Command::Dev(DevOptions {
        nodes,
        nodes_given: given.has("nodes"),
        rep,
        rep_given: given.has("rep"),
        profile: given.value("profile", "default or gtstore")?,
        data_dir: given.text("data-dir"),
        any_ports: given.has("any-ports"),
        cache_bytes,
        shell: !given.has("no-shell"),
        vocabulary: vocabulary(given)?,
    }))
}

fn vocabulary(given: &Arguments<'_>) -> Result<Vocabulary, Failure> {
    // The sharded store's output is fixed, and its keys are strong.
    for other in ["output", "r", "w", "no-shell"] {
        given.at_most_one(&["words", other])?;
    }
    match given.text("words").as_deref() {
        None => Ok(Vocabulary::Own),
        Some("sharded") => Ok(Vocabulary::Sharded),
        Some(other) => Err(Failure::usage_of("shell", &format!("--words takes sharded, not '{other}'"))),
    }
}

/// Help for the extra commands of the `dev` shell. A macro, so that `concat!` can embed it.
macro_rules! processes {
    () => {
        "  kill N      ends node N at once, as kill -9 does       add        starts one more node
  restart N   starts it (again) from its directory       pause N, resume N   SIGSTOP, SIGCONT
  processes   lists them
  partition 1,2|3,4,5   nodes of different groups do not hear each other, though all run and
                        clients and the manager reach them; those in no group hear all
  heal        ends that

N is a node's number, or 'manager'.
"
    };
}

/// Shown in the `dev` shell for `help kill` and the like.
pub(in crate::cli) const PROCESSES: &str = processes!();

const SHELL_HELP: &str = "\
gtstore shell [--words sharded]

Commands without 'gtstore' in front. Quotes and backslashes work as in sh. Tab completes
commands; history is kept in ~/.gtstore_history. Leave with exit [CODE], Ctrl-D, or Ctrl-C on
an empty line; on any other line Ctrl-C takes back what was typed. A script (standard input
is no terminal) ends with the exit code of its first failure, unless exit names one.

With --words sharded it is the prompt of the sharded store of users and posts instead: get, put,
append, delete, multiget, multiput, gdprdelete, query, join, leave and move. Its keys are in
the strong keyspace that -k names, or else in 'sharded', which is made if it is missing.
";

const DEV_HELP: &str = concat!(
    "\
gtstore dev [--nodes 3] [--rep 3] [--profile NAME] [--data-dir DIR] [--any-ports]
            [--cache-bytes SIZE] [--no-shell] [--words sharded] [-o json]

Starts a manager and storage nodes on this machine, waits until they serve, and opens a shell
in which, beside all other commands,

",
    processes!(),
    "\
Leaving the shell (see 'help shell') stops everything it started, and so does Ctrl-C while a
command runs. For --words see 'help shell', too.

Without --data-dir everything is temporary and deleted at the end. With one, data is kept
there (manager/, node-1/, ...) beside the servers' logs (manager.log, node-1.log, ...); given
again, what is found there is started again. New nodes are added only if --nodes says more than
the cluster has members, missing ones included; their numbers are above all there ever were.
--rep (copies of each key) and --profile (key and value limits: default, or gtstore with 20 and
1000 bytes) are the cluster's for good: an old one must have been made with what is given.
--cache-bytes is the memory that each node keeps values in, as 64MiB; usually each takes up to a
quarter of the machine's.
--no-shell runs until Ctrl-C or SIGTERM; with -o json it prints one line when ready:
  {\"manager\":\"HOST:PORT\",\"page\":\"http://HOST:PORT/\",\"data_dir\":\"...\",
   \"nodes\":[{\"id\":1,\"addr\":\"HOST:PORT\",\"pid\":123},...],
   \"failed\":[directories of which no node started],\"missing\":[members that are not here],
   \"former\":[directories of nodes that have left or were given up]}
A node that does not start, or whose directory is gone, is told; the others are started and
serve what has enough copies on them. 'restart node-N' tries again, by the directory's name.
Directories of nodes that have left, or were given up, are named, and nothing is started there.
Ports are 7400 for the manager and 7401 on for nodes; where one is taken, the system chooses.
Each server's page and HTTP API are 1000 above its port, or on a free one.
With --any-ports it chooses all of them: for clusters beside each other, and for tests, which
then never meet a client of another cluster that was on the usual ports.
The servers are the same programs as gtstore-manager and gtstore-storage: this executable,
started under those names, is them.
",
);
