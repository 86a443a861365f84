//! Commands that ask every server: table entries, argument parsers and help texts.

use super::{Spec, flag, value};
use crate::arguments::Arguments;
use crate::cluster::audit::{self, Selection};
use crate::cluster::{report, upgrade};
use crate::execute::{Command, Contact};
use crate::exit::Failure;
use gtstore_protocol::wire::operator::Trail;

pub(super) const UPGRADE: Spec = Spec {
    name: "cluster upgrade",
    usage: "[--finish]",
    summary: "each server's version, and which may restart next",
    options: &[flag("finish"), flag("keep-durability"), value("wait")],
    parse: upgrade,
    help: UPGRADE_HELP,
};

pub(super) const AUDIT: Spec = Spec {
    name: "audit",
    usage: "[TRAIL...]",
    summary: "the audit of all servers, oldest line first",
    options: &[value("since"), value("of")],
    parse: audit,
    help: AUDIT_HELP,
};

pub(super) const REPORT: Spec = Spec {
    name: "report",
    usage: "[FILE]",
    summary: "describe the cluster for a bug report",
    options: &[],
    parse: |given| {
        given.optional().map(|path| Command::data(move |store, out| report::report(store, out, path)))
    },
    help: REPORT_HELP,
};

fn upgrade(given: &Arguments<'_>) -> Result<Command, Failure> {
    given.none()?;
    given.at_most_one(&["finish", "wait"])?;
    let keeps_durability = given.has("keep-durability");
    if given.has("finish") {
        return Ok(Command::change(move |store, out| upgrade::finish(store, out, keeps_durability)));
    }
    if keeps_durability {
        return Err(Failure::usage_of("cluster upgrade", "--keep-durability needs --finish"));
    }
    let wait_ms = given.span_ms("wait")?;
    let contact = if wait_ms.is_some() { Contact::Never } else { Contact::Once };
    Ok(Command { contact, ..Command::report(move |store, out| upgrade::show(store, out, wait_ms)) })
}

fn audit(given: &Arguments<'_>) -> Result<Command, Failure> {
    let names = Trail::ALL.map(Trail::name);
    if let Some(word) = given.words.iter().find(|word| !names.contains(&word.as_str())) {
        return Err(Failure::usage(format!(
            "TRAIL is one of {}, not '{}'",
            names.join(", "),
            word.escape_debug()
        )));
    }
    let is_wanted =
        |trail: &Trail| given.words.is_empty() || given.words.iter().any(|word| word == trail.name());
    let trails = Trail::ALL.into_iter().filter(is_wanted).collect();
    let wanted = Selection { trails, within_ms: given.span_ms("since")?, user: given.text("of") };
    Ok(Command::data(move |store, out| audit::audit(store, out, &wanted)))
}

const UPGRADE_HELP: &str = "\
gtstore cluster upgrade [--wait TIME]
gtstore cluster upgrade --finish [--keep-durability]

Shows each server's version, and the next step toward the newest version among the servers and
this program. Restart the server that it names with the new program, and ask again. It names
none while a server is away or has yet to catch up. Reads and writes go on all the while.

The cluster's level decides what servers send each other and store. New programs keep to the
old level, so any server may step back to the old program until the upgrade is finished.

  --wait TIME   wait up to this long until a step may be taken, as in 90s or 10m
  --finish      raise the level, which turns the new features on. Every node must be connected
                and upgraded. It cannot be undone: old programs then refuse the data directories.
                Redis databases with the durability os get sync, unless they evict keys. They
                are listed first, and at a terminal you are asked. All strong keyspaces then
                return lost pops, and those that did not are listed afterwards
  --keep-durability
                with --finish: leave the durability of all Redis databases as it is

Exit codes: 7 no step may be taken at the end of --wait; 6 the finish is refused, and nothing
was changed; 5 it may have been done: run it again; 4 the manager does not answer.
-o json: level, step (wait, restart, finish or done), next (node, addr; or null), advice,
cautions, servers[node (null for a manager), addr, version, level_max, state (ready, next,
unready or unknown)]. With --finish: level, raised.
";

const AUDIT_HELP: &str = "\
gtstore audit [TRAIL...] [--since TIME] [--of USER]

Prints the audit of all managers and nodes, merged by the servers' clocks. It needs the role
admin. Only servers with --tls keep an audit. Without a TRAIL, all of these are read:

  changes    users, tokens, certificates and the mode
  cluster    keyspaces, flushes, deleted prefixes, erasures, members, upgrades, repairs,
             backups and injected faults
  refusals   refused handshakes, logins and requests
  keys       reads and writes in the keyspaces of 'gtstore security audit'

  --since TIME   only lines of at most this age, as in 15m or 7d
  --of USER      only the lines about this user's requests

Exit code 4 means that lines are missing, and a warning names each such server. The others'
lines are still printed. Servers that are no longer in the cluster are not asked.
-o json, one object for each line: time, action, user, from, protocol, detail, count, trail,
and the server's node (null for a manager) and addr.
-o plain: time, addr, trail, user, from, protocol, action, detail, count.
";

const REPORT_HELP: &str = "\
gtstore report [FILE]

Writes one JSON file to attach to a bug report: health, status, versions, keyspaces, transfers,
hints and the table, and each server's platform, settings and counts of warnings. FILE must not
exist. It is gtstore-report-TIME.json by default, and - is standard output.

The report has no keys, values, passwords, tokens, invitations or private keys. Log lines can
name keys, so warnings are only counted, by their place in the source. It does name addresses,
paths and keyspaces: read it before you publish it.

A server that does not answer is noted, and the rest is still collected. If the manager is down,
name a node with --manager. In a secure cluster, settings and warnings need the role cluster.
-o json: file, bytes.
";
