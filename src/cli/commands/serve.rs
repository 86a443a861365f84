//! `serve`: its table entry and help text. It parses its arguments itself, by the table of the servers' settings.

use super::{Spec, flag, value};
use crate::execute::{Command, Prints};
use crate::exit::Failure;

pub(super) const COMMANDS: &[Spec] = &[Spec {
    name: "serve",
    usage: "",
    summary: "run this machine's part of a secure cluster",
    options: &[
        value("peers"),
        value("redis-password-file"),
        value("monitor-token-file"),
        value("host"),
        value("http-host"),
        value("data-dir"),
        value("listen"),
        value("config"),
        flag("print-config"),
        flag("alone"),
    ],
    parse: |_| Ok(misplaced_serve()),
    help: SERVE_HELP,
}];

/// What `serve` does at a prompt, or behind other options.
pub(crate) fn misplaced_serve() -> Command {
    let text = "type 'gtstore serve' in a terminal of its own, with all its options after it";
    Command::alone(Prints::Report, |_, _| Err(Failure::usage_of("serve", text)))
}

const SERVE_HELP: &str = "\
gtstore serve --cluster-key FILE [--peers HOST,HOST,HOST] [OPTIONS]

Runs a manager and a storage node on this machine, and restarts them if they exit. Run the same
command on every machine, in any order. The cluster is founded once all peers run, and each machine
then prints what applications need. Every connection has TLS and a login.

  gtstore certs key cluster.key      # once; copy it to every machine
  gtstore serve --peers db1,db2,db3 --cluster-key cluster.key
  gtstore --cluster-key cluster.key health

The same command restarts a machine, rebuilds one that has lost its disk, and adds a further one.
To replace a machine by one of another name, see 'gtstore help cluster retire'.

Options
  --peers HOST[:PORT],...
                       the 3 or 5 machines that run a manager. Any other machine runs only a node.
                       Without peers there is one machine with one copy of each key; restart it
                       with peers, and the cluster grows to three copies
  --cluster-key FILE   the cluster's secret: 32 or more random bytes or characters. The CA follows
                       from it, and its holder may do everything
  --redis-password-file FILE
                       its first line becomes the password of Redis clients, at the first start
                       and after each change of the file, unless the cluster has had it before
  --monitor-token-file FILE
                       a token with which the user monitor reads metrics: gts_ and 64 hex digits
  --allow-plain on|off
                       whether clients may log in without TLS; off in a new cluster
  --host NAME          the name or address at which others reach this machine; if not given, the
                       peer that is this machine, or else its host name
  --http-host NAMES    further names by which clients reach this machine, for its certificates
  --data-dir DIR       where data and certificates are kept; gtstore-data if not given
  --listen HOST[:PORT]
                       the interface of all ports, and the manager's port
  --config FILE        a TOML file whose keys are the names of these options. SIGHUP reloads it
  --print-config       check the settings, print each with its source, and exit
  --alone              go on from this machine's data after most peers have lost theirs

Most options of gtstore-storage and gtstore-manager work too, such as --zone, --memory-bytes,
--sentinel and --redis-durability. A variable such as GTSTORE_SERVE_PEERS beats the file, and an
option beats both.

The manager listens on port 7400, and the node on 7401. Their web consoles are on 8400 and 8401, and
Redis and Sentinel clients use 7379. Another port for the manager shifts them all.

SIGTERM or Ctrl-C stops the node and then the manager. A second signal kills both.

Exit codes: 0 it has stopped; 1 it cannot start; 2 a setting or a secret's file is wrong; 130 a
second signal has ended it.
";
