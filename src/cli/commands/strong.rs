//! Commands of strong keyspaces: table entries, argument parsers and help texts.

use super::{ESCAPED, IF_VERSION, KEYSPACE, Spec, TTL, flag, value};
use crate::arguments::Arguments;
use crate::execute::Command;
use crate::exit::Failure;
use crate::keys::strong;
use crate::options::{Locked, Program};
use gtstore_client::{Action, Condition, Key};
use gtstore_server::args::span_ms;
use std::time::Duration;

const LEASE_DEFAULT: Duration = Duration::from_secs(10);

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "cas",
        usage: "KEY OLD NEW",
        summary: "write NEW if the value is OLD",
        options: &[KEYSPACE, ESCAPED, TTL],
        parse: cas,
        help: CAS_HELP,
    },
    Spec {
        name: "incr",
        usage: "KEY [BY]",
        summary: "add to a counter, and print the sum",
        options: &[KEYSPACE, ESCAPED, TTL],
        parse: incr,
        help: INCR_HELP,
    },
    Spec {
        name: "append",
        usage: "KEY TEXT",
        summary: "add text to the end of a value",
        options: &[KEYSPACE, ESCAPED, TTL],
        parse: |given| given.key_and().map(|(key, [text])| always(key, Action::Append(text.into()))),
        help: APPEND_HELP,
    },
    Spec {
        name: "ttl",
        usage: "KEY",
        summary: "the time until a value expires",
        options: &[KEYSPACE, ESCAPED],
        parse: |given| given.only_key().map(|key| always(key, Action::Ttl)),
        help: TTL_HELP,
    },
    Spec {
        name: "expire",
        usage: "KEY SPAN",
        summary: "give a value a new TTL",
        options: &[KEYSPACE, ESCAPED, IF_VERSION],
        parse: expire,
        help: EXPIRE_HELP,
    },
    Spec {
        name: "persist",
        usage: "KEY",
        summary: "remove its TTL",
        options: &[KEYSPACE, ESCAPED, IF_VERSION],
        parse: persist,
        help: PERSIST_HELP,
    },
    Spec {
        name: "lock",
        usage: "NAME -- COMMAND...",
        summary: "run a command while holding a lock",
        options: &[KEYSPACE, value("lease"), value("wait"), flag("no-wait")],
        parse: lock,
        help: LOCK_HELP,
    },
];

/// The condition that the options state, if any.
pub(super) fn condition(given: &Arguments<'_>) -> Result<Option<Condition>, Failure> {
    given.at_most_one(&["if-absent", "if-version", "must-exist", "context"])?;
    let version = given.value("if-version", "a version, as 'get -o json' gives it")?.map(Condition::Version);
    let absent = given.has("if-absent").then_some(Condition::Absent);
    Ok(version.or(absent).or(given.has("must-exist").then_some(Condition::Exists)))
}

pub(super) fn when(key: Key, condition: Condition, action: Action) -> Command {
    let command = gtstore_client::Command::new(condition, action);
    Command::write(key, move |store, out, key| strong::run(store, out, key, &command))
}

fn always(key: Key, action: Action) -> Command {
    when(key, Condition::Always, action)
}

fn cas(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (key, [old, new]) = given.key_and()?;
    Ok(when(key, Condition::Value(old.into()), Action::Put(new.into())))
}

fn incr(given: &Arguments<'_>) -> Result<Command, Failure> {
    if let [key] = given.words {
        return Ok(always(given.key(key), Action::Add(1)));
    }
    let (key, [by]) = given.key_and()?;
    let wrong = |_| Failure::usage_of("incr", &format!("BY is a signed 64-bit integer, not '{by}'"));
    Ok(always(key, Action::Add(by.parse().map_err(wrong)?)))
}

fn expire(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (key, [span]) = given.key_and()?;
    let ttl_ms = span_ms(&span).map_err(|why| Failure::usage_of("expire", &why))?;
    Ok(when(key, condition(given)?.unwrap_or(Condition::Always), Action::Expire(ttl_ms)))
}

fn persist(given: &Arguments<'_>) -> Result<Command, Failure> {
    let key = given.only_key()?;
    Ok(when(key, condition(given)?.unwrap_or(Condition::Always), Action::Persist))
}

/// The usage error for a `lock` whose command to run is not preceded by `--`.
pub(crate) fn lock_without_dashes() -> Failure {
    Failure::usage_of("lock", "the command to run goes after '--', as in: lock NAME -- ls -l")
}

fn lock(given: &Arguments<'_>) -> Result<Command, Failure> {
    // Without `--` before the command, its options would be taken for ours.
    let ([name, command @ ..], Some(..=2)) = (given.words, given.matches.free_trailing_start()) else {
        return Err(if given.words.len() > 1 { lock_without_dashes() } else { given.wrong() });
    };
    if command.is_empty() {
        return Err(given.wrong());
    }
    given.at_most_one(&["wait", "no-wait"])?;
    let usual_wait = if given.has("no-wait") { Duration::ZERO } else { Duration::MAX };
    Ok(Command::program(Program::Lock(Locked {
        name: name.clone(),
        lease: given.span_ms("lease")?.map_or(LEASE_DEFAULT, Duration::from_millis),
        wait: given.span_ms("wait")?.map_or(usual_wait, Duration::from_millis),
        command: command.to_vec(),
    })))
}

const CAS_HELP: &str = "\
gtstore cas KEY OLD NEW [--ttl SPAN]

Compare and swap, in a strong keyspace: writes NEW if the value is exactly OLD. If it is another
or the key is missing: exit code 6, and nothing is changed. As with put, the new value has the
TTL of --ttl, or none. To notice a value that was changed and changed back, use
'put --if-version'.

  gtstore -k orders cas order:7 paid shipped
";

const INCR_HELP: &str = "\
gtstore incr KEY [BY] [--ttl SPAN]

Adds BY, or 1, to a counter in a strong keyspace, and prints the sum. BY may be negative. A
counter is a signed 64-bit integer in decimal. A missing key counts as 0, and only then does
--ttl apply. Another kind of value, or an overflow: exit code 6, and nothing is changed.
It counts once even if the request has to be repeated. -o json gives the sum as 'value'.

  gtstore -k stock incr apples -3
  gtstore -k limits incr requests:ann --ttl 1m     (counts for a minute from the first one)
";

const APPEND_HELP: &str = "\
gtstore append KEY TEXT [--ttl SPAN]

Adds TEXT to the end of a value in a strong keyspace, with nothing in between. A missing key
counts as empty, and only then does --ttl apply. If the value would be over 1 MiB: exit code 6,
and nothing is changed. -o plain prints the new length in bytes, -o json gives it as 'bytes'.

  gtstore -k orders append history:7 'shipped;'
";

const TTL_HELP: &str = "\
gtstore ttl KEY

Prints the time until a value expires. No such key: exit code 3. -o plain prints milliseconds, or
-1 if it never expires. -o json gives them as 'ttl_ms', or null.

A strong keyspace counts by the cluster's clock. In an eventual keyspace it is this machine's clock,
and of concurrent values the one that expires last counts.
";

const EXPIRE_HELP: &str = "\
gtstore expire KEY SPAN [--if-version V]

Makes a value in a strong keyspace expire SPAN from now: 1500ms, 10s, 5m, 2h or 1d. This replaces
any earlier TTL, and the version stays. No such key: exit code 3. Not version V: 6.

  gtstore -k sessions expire session:7 30m
";

const PERSIST_HELP: &str = "\
gtstore persist KEY [--if-version V]

Removes the TTL of a value in a strong keyspace, so that it never expires. The version
stays. No such key: exit code 3. Not version V: 6.
";

const LOCK_HELP: &str = "\
gtstore lock NAME [--lease SPAN] [--wait SPAN | --no-wait]
             -- COMMAND [ARGUMENT...]

Waits for a lock, runs the command, and releases the lock. The lock is the key NAME in a strong
keyspace, and 'get NAME' shows who holds it.

  --lease SPAN   how long the lock outlasts a holder that died: 1s to 1d; 10s if not given.
                 It is renewed while the command runs
  --wait SPAN    give up after this time; --no-wait gives up at once

If renewals fail, the command and all its descendants get SIGTERM after 70 % of the lease and
SIGKILL after 90 %. If a renewal finds the key deleted or changed, they are killed at once.
The command finds a fencing number in GTSTORE_FENCE; every later holder gets a higher one.
Each signal for gtstore reaches the command once, and the two stop and continue together.

It ends as the command does, with its exit code or by its signal. Otherwise 6: another holds
the lock; 5: the lock was lost; 126 or 127: the command cannot be run or was not found.

  gtstore keyspace create locks --strong
  gtstore -k locks lock backup --no-wait -- ./backup.sh --full
";
