//! Commands for keyspaces: table entries, argument parsers and help texts.

use super::{N, Opt, R, Spec, W, YES, flag, value};
use crate::arguments::Arguments;
use crate::cluster::keyspace;
use crate::cluster::loss;
use crate::execute::Command;
use crate::exit::Failure;
use gtstore_protocol::limits::REPLICAS_MAX;
use gtstore_protocol::ring::{
    Durability, KeyspaceChoice, LimitsChoice, LostPops, Placement, Reads, SettingsChoice,
};
use gtstore_protocol::types::Epoch;

/// The options of `keyspace create`, which are all options of `keyspace set` except the last.
const SETTINGS: &[Opt] = CHANGES.split_at(CHANGES.len() - 1).0;
const CHANGES: &[Opt] = &[
    N,
    R,
    W,
    value("conflict"),
    value("durability"),
    flag("strong"),
    value("max-bytes"),
    value("when-full"),
    value("max-value-bytes"),
    value("lost-pops"),
    value("reads"),
    value("placement"),
    flag("no-wait"),
];

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "keyspace create",
        usage: "NAME",
        summary: "create a keyspace with its own quorums and durability",
        options: SETTINGS,
        parse: create,
        help: KEYSPACE_HELP,
    },
    Spec {
        name: "keyspace list",
        usage: "",
        summary: "the keyspaces, their settings and sizes",
        options: &[],
        parse: |given| given.none().map(|()| Command::report(keyspace::list)),
        help: KEYSPACE_HELP,
    },
    Spec {
        name: "keyspace set",
        usage: "NAME",
        summary: "change its N, R, W, durability, limits and more",
        options: CHANGES,
        parse: set,
        help: KEYSPACE_HELP,
    },
    Spec {
        name: "keyspace rename",
        usage: "NAME NEW",
        summary: "give it another name; its keys stay",
        options: &[],
        parse: |given| {
            let [name, new] = given.exactly()?;
            Ok(Command::change(move |store, out| keyspace::rename(store, out, &name, &new)))
        },
        help: KEYSPACE_HELP,
    },
    Spec {
        name: "keyspace delete",
        usage: "NAME",
        summary: "delete it with all its keys, after a question",
        options: &[YES],
        parse: |given| {
            let ([name], yes) = (given.exactly()?, given.has("yes"));
            Ok(Command::change(move |store, out| keyspace::delete(store, out, &name, yes)))
        },
        help: KEYSPACE_HELP,
    },
    Spec {
        name: "keyspace accept-loss",
        usage: "NAME...",
        summary: "serve keys again that have lost most of their copies",
        options: &[value("epoch")],
        parse: accept_loss,
        help: ACCEPT_LOSS_HELP,
    },
];

fn accept_loss(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (names, seen) =
        (given.some()?.to_vec(), given.value("epoch", "the epoch that 'health' names")?.map(Epoch));
    Ok(Command::change(move |store, out| loss::accept(store, out, &names, seen)))
}

fn create(given: &Arguments<'_>) -> Result<Command, Failure> {
    let ([name], choice) = (given.exactly()?, choice(given)?);
    let SettingsChoice { strong, durability, .. } = choice.settings;
    if strong && durability == Some(Durability::Memory) {
        return Err(Failure::usage_of(
            "keyspace",
            "a strong keyspace needs the disk: --durability sync or os",
        ));
    }
    if choice.placement == Some(Placement::Together) && !strong {
        return Err(Failure::usage_of(
            "keyspace",
            "only a strong keyspace can be kept together: add --strong",
        ));
    }
    if choice.lost_pops == Some(LostPops::Return) && !strong {
        return Err(Failure::usage_of(
            "keyspace",
            "only a strong keyspace can return lost pops: add --strong",
        ));
    }
    if choice.reads == Some(Reads::Leased) && !strong {
        return Err(Failure::usage_of(
            "keyspace",
            "only a strong keyspace can have leased reads: add --strong",
        ));
    }
    Ok(Command::change(move |store, out| keyspace::create(store, out, &name, choice)))
}

fn set(given: &Arguments<'_>) -> Result<Command, Failure> {
    let ([name], choice) = (given.exactly()?, choice(given)?);
    given.within("n", "copies", REPLICAS_MAX as u8)?;
    let waits = !given.has("no-wait");
    match (choice.placement, KeyspaceChoice { placement: None, ..choice } != KeyspaceChoice::default()) {
        (None, true) => {
            Ok(Command::change(move |store, out| keyspace::set(store, out, &name, choice, waits)))
        }
        (Some(placement), false) => {
            Ok(Command::change(move |store, out| keyspace::place(store, out, &name, placement, waits)))
        }
        (Some(_), true) => Err(Failure::usage_of("keyspace", "change the placement in a command of its own")),
        (None, false) => {
            let text = "say what to change: --n, --r, --w, --durability, --placement, --lost-pops, --reads or a limit \
                        such as --max-bytes";
            Err(Failure::usage_of("keyspace", text))
        }
    }
}

fn choice(given: &Arguments<'_>) -> Result<KeyspaceChoice, Failure> {
    Ok(KeyspaceChoice {
        settings: settings(given)?,
        limits: limits(given)?,
        placement: given.value("placement", "together or spread")?,
        lost_pops: given.value("lost-pops", "return or drop")?,
        reads: given.value("reads", "confirmed or leased")?,
    })
}

/// R and W are checked against N later, since N comes from the cluster.
fn settings(given: &Arguments<'_>) -> Result<SettingsChoice, Failure> {
    let strong = given.has("strong");
    if strong && ["r", "w", "conflict"].into_iter().any(|option| given.has(option)) {
        let text =
            "a strong keyspace uses majorities and has no conflicts: leave out --r, --w and --conflict";
        return Err(Failure::usage_of("keyspace", text));
    }
    Ok(SettingsChoice {
        n: given.value("n", "a number of copies")?,
        r: given.value("r", "a number of copies")?,
        w: given.value("w", "a number of copies")?,
        conflict: given.value("conflict", "lww or siblings")?,
        durability: given.value("durability", "sync, os or memory")?,
        strong,
    })
}

fn limits(given: &Arguments<'_>) -> Result<LimitsChoice, Failure> {
    Ok(LimitsChoice {
        bytes_max: given.size("max-bytes")?,
        when_full: given.value("when-full", "refuse, evict or evict-expiring")?,
        value_bytes_max: given.size("max-value-bytes")?,
    })
}

const KEYSPACE_HELP: &str = "\
gtstore keyspace create NAME [--n N --r R --w W --conflict lww|siblings
                              --durability sync|os|memory] [LIMITS]
gtstore keyspace create NAME --strong [--n N --durability sync|os
                                       --placement together|spread
                                       --lost-pops return|drop
                                       --reads confirmed|leased] [LIMITS]
gtstore keyspace list
gtstore keyspace set NAME [--r R --w W --durability sync|os] [LIMITS]
gtstore keyspace set NAME --n N [--r R --w W] [--no-wait]
gtstore keyspace set NAME --placement together|spread [--no-wait]
gtstore keyspace set NAME --lost-pops return|drop
gtstore keyspace set NAME --reads confirmed|leased
gtstore keyspace rename NAME NEW
gtstore keyspace delete NAME [--yes]

A keyspace is a named set of keys with its own copies (N), answers a read needs (R),
acknowledgements a write needs (W), what becomes of concurrent writes (lww: the latest wins;
siblings: readers see all), and durability. What is not given is the N of 'default', a
majority for R and W, lww, sync. Creating one twice with equal settings is harmless. One that is
there with other settings: exit code 6, and it stays as it is. All but 'list' need the manager.

With --strong its keys are linearizable, and it has conditional writes, cas, incr, append, ttl,
expire, persist and lock. A key is then available only while a majority of its owners is.

A strong keyspace that is together has all its keys on one set of N nodes, so that commands on
several keys take one round. One that is spread can use all nodes. Redis databases are together,
and other keyspaces spread, unless you choose otherwise. 'set --placement' moves the keys while
they are served, and needs all nodes. 'gtstore cluster cancel' calls it off.

A pop is lost if it has taken an element from a list or sorted set, and its reply may not have
reached the client, as when a node fails. With '--lost-pops return' the element goes back, and
may come twice. With 'drop' it is gone. A strong keyspace has 'return' by default, and an
eventual one has no lists.

A majority confirms each read of a strong keyspace, which takes a round trip. With '--reads
leased' the leader answers alone, which suits caches and sessions. A failover then takes up to
250 ms longer, and a read can be stale if a clock stands still while its machine is frozen.
Writes never rely on a lease. 'leased' needs a strong keyspace, and a cluster at level 12.

LIMITS:
  --max-bytes SIZE          bound on one copy of its keys and values, such as 2GiB; 0 for none
  --when-full POLICY        what happens at the bound, or when memory or disk space runs short:
      refuse                refuse writes that add data (default)
      evict                 delete keys not used lately, as Redis' allkeys-lru does
      evict-expiring        delete only such keys that have a TTL, as volatile-lru does
  --max-value-bytes SIZE    longest string or MULTI of Redis clients: 1MiB to 64MiB (8MiB)

A keyspace needs no bound to evict. '--max-bytes 0' also ends eviction, unless --when-full is
given with it. Evicting without a bound and 'evict-expiring' need a cluster at level 12.

'set' changes the limits, the durability, and an eventual keyspace's R and W, while it serves. A
strong keyspace's change to sync needs all nodes, and covers its earlier writes too. With --n it
changes the copies: see 'gtstore help cluster copies'. Other changes are not safe for stored keys,
and are refused: create another keyspace, and copy with export and import.

'rename' and 'delete' first stop the keyspace's writes. If too few nodes are up for that, nothing
is changed: exit code 4.

'rename' keeps the keys, and requests with the old name are refused. A name that is taken: exit
code 6.

'delete' cannot be undone. It asks first at a terminal, and needs -y, --yes elsewhere. The name
is free at once, and the nodes give the disk space back in the background: that of a strong
keyspace once its transactions have ended. 'default' can be neither renamed nor deleted.
";

const ACCEPT_LOSS_HELP: &str = "\
gtstore keyspace accept-loss NAME... [--epoch N]

A strong keyspace with durability sync refuses the keys of the sectors that have lost most of
their copies: because most of their owners were replaced, restored from snapshots, or damaged.
Those keys may lack acknowledged writes, and parts of transactions. 'gtstore health' names the
keyspaces, and this command in full.

It has the keys served again, from the newest copies that are left. It changes no data, and
covers no later loss. A keyspace that refuses nothing stays as it is. It needs the manager.

  --epoch N  accept only what was lost up to this epoch, which 'health' names. If more was lost
             since, nothing is accepted: exit code 6
";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::tests::read;
    use gtstore_protocol::ring::Conflict;

    #[test]
    fn settings_are_read_with_one_dash_or_two() {
        let new = read("keyspace create c --n 3 --r=2 -w 1 --conflict siblings --durability os", settings);
        assert_eq!((new.n, new.r, new.w), (Some(3), Some(2), Some(1)));
        assert_eq!((new.conflict, new.durability), (Some(Conflict::Siblings), Some(Durability::Os)));
    }
}
