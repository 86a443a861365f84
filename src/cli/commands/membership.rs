//! Commands about members and the sectors they own: table entries, argument parsers and help texts.

use super::{Spec, YES, flag, value};
use crate::arguments::Arguments;
use crate::cluster::{copies, failover, managers, membership, query, transfers};
use crate::execute::{Command, Prints};
use crate::exit::Failure;
use crate::options::{Balance, Named, Typed};
use gtstore_manager::group::check_addrs;
use gtstore_protocol::limits::REPLICAS_MAX;
use gtstore_protocol::types::{Epoch, SectorId};
use gtstore_server::args;
use std::str::FromStr;

pub(super) const COMMANDS: &[Spec] = &[
    Spec {
        name: "cluster join",
        usage: "NODE...",
        summary: "give sectors to waiting nodes",
        options: &[flag("apply")],
        parse: |given| stage(given, for_each_node(given, Typed::Join)?),
        help: JOIN_HELP,
    },
    Spec {
        name: "cluster leave",
        usage: "NODE...",
        summary: "have nodes hand over their data and leave",
        options: &[flag("apply")],
        parse: |given| stage(given, for_each_node(given, Typed::Leave)?),
        help: LEAVE_HELP,
    },
    Spec {
        name: "cluster replace",
        usage: "DEAD [NEW]",
        summary: "rebuild a dead node's copies elsewhere",
        options: &[flag("apply"), YES],
        parse: |given| stage(given, replace(given)?),
        help: REPLACE_HELP,
    },
    Spec {
        name: "cluster retire",
        usage: "LOST [NEW]",
        summary: "take a lost machine out for good",
        options: &[YES],
        parse: retire,
        help: RETIRE_HELP,
    },
    Spec {
        name: "cluster move",
        usage: "NODE FIRST LAST",
        summary: "give a range of sectors to a node",
        options: &[flag("apply")],
        parse: |given| stage(given, move_sectors(given)?),
        help: MOVE_HELP,
    },
    Spec {
        name: "cluster weight",
        usage: "NODE W",
        summary: "change a node's share of the data",
        options: &[flag("apply")],
        parse: |given| stage(given, weight(given)?),
        help: WEIGHT_HELP,
    },
    Spec {
        name: "cluster plan",
        usage: "",
        summary: "the staged changes and their effect",
        options: &[value("balance"), value("bytes-per-second"), flag("apply")],
        parse: plan,
        help: PLAN_HELP,
    },
    Spec {
        name: "cluster apply",
        usage: "--epoch E",
        summary: "carry out the staged changes",
        options: &[value("epoch"), YES],
        parse: apply,
        help: APPLY_HELP,
    },
    Spec {
        name: "cluster revert",
        usage: "",
        summary: "discard the staged changes",
        options: &[],
        parse: |given| given.none().map(|()| Command::change(membership::revert)),
        help: REVERT_HELP,
    },
    Spec {
        name: "cluster copies",
        usage: "N",
        summary: "give every keyspace N copies, while it serves",
        options: &[flag("no-wait"), YES],
        parse: set_copies,
        help: COPIES_HELP,
    },
    Spec {
        name: "cluster cancel",
        usage: "",
        summary: "cancel the moves in progress",
        options: &[],
        parse: |given| given.none().map(|()| Command::change(membership::cancel)),
        help: CANCEL_HELP,
    },
    Spec {
        name: "cluster transfers",
        usage: "[--watch]",
        summary: "progress and speed of the moves",
        options: &[flag("watch")],
        parse: |given| {
            given.none().map(|()| match given.has("watch") {
                true => Command::change(transfers::watch),
                false => Command::report(transfers::transfers),
            })
        },
        help: TRANSFERS_HELP,
    },
    Spec {
        name: "cluster failover",
        usage: "[KEYSPACE]",
        summary: "move Sentinel's master, or a keyspace's leader",
        options: &[value("to")],
        parse: move_leader,
        help: FAILOVER_HELP,
    },
    super::upkeep::UPGRADE,
    Spec {
        name: "cluster managers",
        usage: "[ADDR...]",
        summary: "show the managers, or name 1, 3 or 5",
        options: &[],
        parse: group,
        help: MANAGERS_HELP,
    },
    Spec {
        name: "query",
        usage: "",
        summary: "the sectors that each node owns, and those that are moving",
        options: &[],
        parse: |given| given.none().map(|()| Command::report(query::query)),
        help: QUERY_HELP,
    },
];

fn set_copies(given: &Arguments<'_>) -> Result<Command, Failure> {
    let ([word], waits, yes) = (given.exactly()?, !given.has("no-wait"), given.has("yes"));
    let n = word.parse().ok().filter(|&n: &u8| (1..=REPLICAS_MAX).contains(&n.into()));
    let n =
        n.ok_or_else(|| Failure::usage(format!("a keyspace has 1 to {REPLICAS_MAX} copies, not {word:?}")))?;
    Ok(Command::change(move |store, out| copies::set_all(store, out, n, waits, yes)))
}

fn move_leader(given: &Arguments<'_>) -> Result<Command, Failure> {
    let (name, to) = (given.optional()?, given.text("to").as_deref().map(node).transpose()?);
    Ok(Command::change(move |store, out| failover::failover(store, out, name.as_deref(), to.as_ref())))
}

fn stage(given: &Arguments<'_>, changes: Vec<Typed>) -> Result<Command, Failure> {
    let (applies, yes) = (given.has("apply"), given.has("yes"));
    Ok(Command::change(move |store, out| membership::stage_all(store, out, &changes, (applies, yes))))
}

fn group(given: &Arguments<'_>) -> Result<Command, Failure> {
    if given.words.is_empty() {
        return Ok(Command::report(managers::show));
    }
    let addrs = args::addr_list(&given.words.join(",")).and_then(|addrs| check_addrs(&addrs).map(|()| addrs));
    let addrs = addrs.map_err(|why| Failure::usage_of("cluster managers", &why))?;
    Ok(Command::change(move |store, out| managers::set(store, out, &addrs)))
}

fn retire(given: &Arguments<'_>) -> Result<Command, Failure> {
    let addrs = args::addr_list(&given.some()?.join(",").to_lowercase());
    let (lost, new) = match &addrs.map_err(|why| Failure::usage_of(given.name, &why))?[..] {
        [lost] => (lost.clone(), None),
        [lost, new] => (lost.clone(), Some(new.clone())),
        _ => return Err(given.wrong()),
    };
    let yes = given.has("yes");
    Ok(Command::change(move |store, out| {
        crate::cluster::retire::run(store, out, (&lost, new.as_deref()), yes)
    }))
}

fn for_each_node(given: &Arguments<'_>, change: fn(Named) -> Typed) -> Result<Vec<Typed>, Failure> {
    given.some()?.iter().map(|word| node(word).map(change)).collect()
}

fn replace(given: &Arguments<'_>) -> Result<Vec<Typed>, Failure> {
    let (dead, by) = match given.words {
        [dead] => (node(dead)?, None),
        [dead, by] => (node(dead)?, Some(node(by)?)),
        [..] => return Err(given.wrong()),
    };
    Ok(vec![Typed::Replace { dead, by }])
}

fn move_sectors(given: &Arguments<'_>) -> Result<Vec<Typed>, Failure> {
    let [to, first, last] = given.exactly()?;
    let sector =
        |word| parsed(word, "FIRST and LAST are sectors' numbers, as in 'gtstore query'").map(SectorId);
    Ok(vec![Typed::Move { to: node(&to)?, first: sector(&first)?, last: sector(&last)? }])
}

fn weight(given: &Arguments<'_>) -> Result<Vec<Typed>, Failure> {
    let [of, weight] = given.exactly()?;
    let rule = "W is a share of the data, 100 being usual, 0 none, 65535 the most";
    Ok(vec![Typed::Weight { node: node(&of)?, weight: parsed(&weight, rule)? }])
}

fn plan(given: &Arguments<'_>) -> Result<Command, Failure> {
    given.none()?;
    let balance = given.value("balance", "load or count")?;
    if given.has("apply") {
        let wrong = || Failure::usage_of("cluster plan", "--apply goes only with --balance count");
        return if balance == Some(Balance::Count) {
            stage(given, vec![Typed::Balance])
        } else {
            Err(wrong())
        };
    }
    let (rate, prints) =
        (bytes_per_second(given)?, if balance.is_some() { Prints::Change } else { Prints::Report });
    let command = Command::report(move |store, out| membership::plan(store, out, rate, balance));
    Ok(Command { prints, ..command })
}

fn apply(given: &Arguments<'_>) -> Result<Command, Failure> {
    let given = Arguments { usage: "--epoch E, as 'gtstore cluster plan' shows it", ..*given };
    let [] = given.exactly()?;
    let epoch = given.value("epoch", "the number that 'gtstore cluster plan' shows")?;
    let epoch = Epoch(epoch.ok_or_else(|| given.wrong())?);
    let yes = given.has("yes");
    Ok(Command::change(move |store, out| membership::apply(store, out, epoch, yes)))
}

fn node(word: &str) -> Result<Named, Failure> {
    parsed(word, "NODE is a node's name or number, as in 'gtstore status', or its address, HOST:PORT")
}

/// Parses an argument. `rule` describes the valid values, for the error message.
fn parsed<T: FromStr>(word: &str, rule: &str) -> Result<T, Failure> {
    word.parse().map_err(|_| Failure::usage_of("cluster", &format!("{rule}, not '{word}'")))
}

fn bytes_per_second(given: &Arguments<'_>) -> Result<Option<u64>, Failure> {
    let given = given.text("bytes-per-second").map(|text| args::size(&text)).transpose();
    match given {
        Ok(Some(0)) => Err(Failure::usage_of("cluster", "--bytes-per-second is 1 or more, as 50MiB")),
        Ok(given) => Ok(given),
        Err(error) => Err(Failure::usage_of("cluster", &format!("--bytes-per-second: {error}"))),
    }
}

/// The help for `cluster` as a whole.
pub(crate) const CLUSTER_HELP: &str = "\
gtstore cluster join NODE...
gtstore cluster leave NODE...
gtstore cluster replace DEAD [NEW]
gtstore cluster retire LOST [NEW]
gtstore cluster move NODE FIRST LAST
gtstore cluster weight NODE W
gtstore cluster plan
gtstore cluster apply --epoch E
gtstore cluster revert
gtstore cluster copies N [--no-wait]
gtstore cluster cancel
gtstore cluster transfers [--watch]
gtstore cluster failover [KEYSPACE] [--to NODE]
gtstore cluster upgrade [--finish]

Membership and ownership are changed in three steps: changes are staged, looked at
together, and carried out together, with the least data moved that brings it about. Reads and
writes go on all the while. More about each: 'gtstore help cluster join' and so on.

  gtstore cluster join 4 5
  gtstore cluster plan
  gtstore cluster apply --epoch 12
  gtstore cluster transfers --watch

NODE is a node's name or number, as in 'gtstore status', or its address HOST:PORT. With --apply
the staging forms do all three steps at once, for scripts; not if anything else is staged, and
what is refused does not stay staged. The manager does all of this (transfers are told by the
nodes): name it with --manager.

Of servers: a node that is started joins by itself, and is given sectors at once, unless it is
started with --manual: then it waits for 'cluster join'. One that is started with
--leave-on-stop hands over all it has when it is told to stop (SIGTERM), and has left for good
when it ends; told a second time it stops at once, and stays a member. A manager of
--evict-after SECONDS replaces by itself a node that has been down for that long. --min-nodes K
of a new cluster's manager has nothing served, and no sectors given out, before K nodes have
joined: so that the first do not get all.

Exit codes: 2 there is no such node or sector; 6 refused as a conflict, and nothing was
changed; 4 the manager does not answer; 5 it may have done it: look at the plan.
-o json, of all but transfers: epoch, applied, staged[change, node (null where it is about
none) and, of some, by, first, last, weight], obstacle (why it cannot be carried out now, else
null), moves, bytes, seconds, orphans, nodes[id, state, state_after, sectors, sectors_after,
first_in, first_in_after, gets, bytes, weight], databases[keyspace, from, to, master,
master_after, text] (the Redis databases that change): the plan as it is after the command; where
nothing is staged, what is under way.
-o plain: rows that begin with what they are. plan: epoch, moves, bytes, orphans, seconds,
obstacle. staged: change, node, then by, or first and last, or weight. node: the fields of json
in order.
In the shell 'join NODE...', 'leave NODE...' and 'move NODE FIRST LAST' are the same with
--apply.
";

const JOIN_HELP: &str = "\
gtstore cluster join NODE... [--apply]

Stages that nodes are to own sectors: nodes that wait, being started with --manual or left over
when a join was called off; and nodes that are leaving, which stay then. Nothing moves before
'cluster apply'. Several nodes in one plan move less data than one after the other.
";

const LEAVE_HELP: &str = "\
gtstore cluster leave NODE... [--apply]

Stages that nodes are to hand over all they have, sectors and hints, and go. A node that has
done so says 'safe to stop' in its log, and is no longer in 'gtstore status': from then on
nothing depends on it, and its process can be stopped in any way. Its number is not used again;
to have the machine back, start it with an empty directory. Refused (6) where fewer nodes would
be left than each sector has copies.
A node that is down cannot hand over: see 'gtstore help cluster replace'.
";

const REPLACE_HELP: &str = "\
gtstore cluster replace DEAD [NEW] [--apply [--yes]]

Stages that a node which is lost for good is evicted, and its copies rebuilt from those of the
other owners: on NEW, a node that waits or a member; else on whichever nodes have most room for
them. Once that is applied the dead node is not let in again: should it come back, it ends at
once, with its data untouched. Refused (6) while it answers, or the manager or any member hears
it: have it leave, or stop its process first. An empty node under the dead one's name or address
takes its place by itself where that is safe; this command then succeeds all the same.

To put a new machine in the place of node 3, copying nothing but what that node had:
  gtstore-storage --manual ...          on the new machine, with an empty directory
  gtstore status                        shows its number, here 4
  gtstore cluster replace 3 4 --apply
  gtstore certs revoke NAME             in a secure cluster: the dead node's certificate

If the node has the last complete copy of some keys, those are lost: the command asks first, and
without a terminal it refuses (2) unless --yes is given.
Alone among changes it can be applied while sectors are moving; what the dead node owns beside
those that move is planned for when the moves are over.
";

const MOVE_HELP: &str = "\
gtstore cluster move NODE FIRST LAST [--apply]

Stages that a node is to own the sectors FIRST to LAST, each in place of one of its owners;
which sectors nodes own is shown by 'gtstore query', and a key's by 'gtstore owners KEY'. A
later plan may move them again, to even out what nodes have: for lasting shares see 'cluster
weight'.
";

const WEIGHT_HELP: &str = "\
gtstore cluster weight NODE W [--apply]

Stages that a node is to have another share of the data: W relative to the others', 100 being
usual, and 0 nothing at all, while it stays a member. It replaces the --weight that the node
was started with. What nodes weigh is shown by 'gtstore ring' and 'cluster plan', unless all
weigh 100.
";

const PLAN_HELP: &str = "\
gtstore cluster plan [--balance load|count] [--bytes-per-second SIZE]
gtstore cluster plan --balance count --apply

The staged changes and their effect: a row for each node with its state, sectors and
those it is first in, now and after it; the copies and bytes that it gets, as far as it is
known what the sources hold, and with what is rebuilt only when present moves are over; and the
command that carries it out, which names the table's epoch: if the table changes before that, so
may the plan, and it is to be looked at again. With --bytes-per-second, as 50MiB, how long it
takes if so much moves in a second in the whole cluster (--transfer-bytes-per-second of storage
nodes limits what each of them sends).
--balance load stages, beside what is staged already, that sectors are spread by what was asked
of them in the last half minute or so, measured now: each node is to have as much of it as its
weight says, and between half and twice its share of sectors. At most one copy in eight moves
for it in one plan. The number of sectors is fixed: none is split, and one that is hotter than a
node's whole share stays hot. A later plan, as for a join, goes by number again unless it is
told the same. --balance count stages just that: by number. It also moves copies apart that
share a host, and with --apply it is carried out at once.
'WARNING' names sectors whose every copy is on dead nodes ('orphans'): applying loses their
keys. Where nothing is staged: what is under way.
";

const APPLY_HELP: &str = "\
gtstore cluster apply --epoch E [--yes]

Carries out what is staged, if the table is still of epoch E, as 'cluster plan' has shown it.
Refused (6) if it is not, and while sectors are moving: one plan at a time, but for dead nodes
that are evicted ('replace'). Also refused if a node that hears fewer than half of the members
would hand sectors over. If the last copy of some keys would be lost it asks first, unless --yes
is given. When it returns the moves have begun: 'gtstore cluster transfers --watch' waits for
their end.
";

const REVERT_HELP: &str = "\
gtstore cluster revert

Forgets what is staged. What was applied goes on: see 'gtstore help cluster cancel'.
";

const COPIES_HELP: &str = "\
gtstore cluster copies N [--no-wait] [--yes]

Gives every keyspace N copies, more or fewer, while reads and writes go on. Keyspaces that are
created later get N too. 'gtstore keyspace set NAME --n N' changes only one. R and W become
majorities. It needs at least N nodes, and all nodes up. Moves that are under way end first.

Until the copies have arrived, a request needs its quorum under both numbers, and no sector moves.
The command shows the progress. The change goes on without it, until 'gtstore cluster cancel':
exit code 6 if that happens while it waits.

  --no-wait   return once the change has begun; 'gtstore cluster transfers' shows the progress
  -y, --yes   do not ask before a keyspace gets fewer copies

To replicate a cluster of one node, start two more and run 'gtstore cluster copies 3'.
";

const CANCEL_HELP: &str = "\
gtstore cluster cancel

Calls off a change of the number of copies: the keyspaces keep their settings.

Calls off the moves that are under way: what has not arrived stays where it is. Nodes that were
leaving stay members; nodes that were joining and own nothing yet wait for 'cluster join'; nodes
that were weighed anew weigh what they did (unless the manager has restarted since: its plan
shows what they weigh). What has arrived is not moved back, and what is rebuilt for nodes that
are evicted goes on, with the joining nodes that it may need.
";

const FAILOVER_HELP: &str = "\
gtstore cluster failover [KEYSPACE] [--to NODE]

Makes another owner the leader of a strong keyspace that is kept together. Without KEYSPACE it is
the first Redis database, whose leader the sentinels name as the master. No data is moved, no
connection is closed, and no command is lost or repeated.

  --to NODE  the new leader, which must own the keyspace. By default, the next owner that is fit

The choice lasts through restarts and flushes, for as long as the node owns the keyspace. While
that node is down or catching up, the next owner leads. It needs the manager, level 12, and in a
secure cluster the role 'cluster'.

No other owner is up: exit code 4. The keyspace has one copy, or is spread, or the level is too
low: exit code 6.
";

const TRANSFERS_HELP: &str = "\
gtstore cluster transfers [--watch]

Copies of sectors on their way, by who sends them and who gets them: how many have arrived,
their keys and bytes, bytes in a second and the time left, measured over half a second, and by
--watch over ten. A copy that is rebuilt for a dead node is sent by all its other owners: it is
in the row of each, and counts once in the last line, as in 'cluster plan'.
--watch looks twice a second, in place on a terminal, else a line for each change, and ends when
nothing moves any more and nobody is joining or leaving. What had arrived before the first look
is not in its counts. Works without the manager.

-o plain: from, to, copies done, copies, keys, keys in all, bytes sent, bytes in a second,
seconds left. -o json: moving, copies, done, keys, keys_total, bytes, bytes_per_second,
seconds_left, pairs[from, to and the same], moves and moves_done (the counts of the last line;
copies and done are the sums of the rows), silent (nodes that are to send something, and do not
answer).
";

const RETIRE_HELP: &str = "\
gtstore cluster retire LOST [NEW] [--yes]

Takes a machine that is lost for good out of the cluster. It evicts the machine's nodes, whose
copies are then rebuilt on the others. It revokes their certificates, and those of all former
managers. It is refused while a server on that machine answers. A machine that has only lost its
disk needs no command under 'gtstore serve': start it again.

If LOST ran a manager, the machine NEW takes its place. Start that one first, with its name in place
of the lost one:

  db4$ gtstore serve --peers db1,db2,db4 --cluster-key cluster.key
  gtstore --cluster-key cluster.key cluster retire db3 db4

Give the other machines the new list at their next start. If the command fails halfway, repeat it.

  -y, --yes   do not ask if the machine held the last copy of some keys

Exit codes: 2 there is no such machine; 6 it is refused; 5 the outcome is not known.
-o json: machine, evicted (numbers of nodes), managers, revoked (how many certificates).
";

const MANAGERS_HELP: &str = "\
gtstore cluster managers [ADDR...]

Without addresses, shows the managers: one is 'acting', and each 'standby' can take over.
One that is 'joining' or 'down' does not vote. Changes of the cluster need a majority of them;
reads and writes need none.

With 1, 3 or 5 addresses, makes those the managers while the cluster serves. Managers and nodes
must reach them at these addresses. Start each new one first, with an empty directory:

    gtstore-manager --host db2 --tls tls --join db1
    gtstore-manager --host db3 --tls tls --join db1
    gtstore cluster managers db1 db2 db3

Nothing changes unless all of them answer. When the command returns, former managers may be
stopped. Nodes learn the new addresses; give them to clients with --manager db1,db2,db3.
In a secure cluster, add --tls DIR, which 'gtstore certs init DIR --from MANAGER_DIR' makes.
The command then also names the certificates of former managers, which you should revoke.

Keep --join on all of them, db1 too. One that loses its directory is then taken back by the
others, and does not make another cluster.
If the majority is gone for good, start one of the rest once with --alone.

-o plain: address, state. -o json: acting, decree, managers[addr, id, state, why].
";

const QUERY_HELP: &str = "\
gtstore query

The table by node: how many sectors each owns a whole copy of, and which; and those on their
way, by the node they come from and the one they go to. In a table for people long lists are
cut short; the whole is in -o plain (node: number, address, state, sectors, ranges; moving:
from, to, sectors, ranges) and -o json (epoch, nodes[id, addr, state, sectors, ranges],
moves[from, to, ranges]).
";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::tests::read;
    use gtstore_protocol::types::NodeId;

    #[test]
    fn changes_name_nodes_by_number_or_address() {
        let (node, addr) = (Named::Id(NodeId(4)), Named::Addr("n5:7401".to_owned()));
        let joins = [Typed::Join(node.clone()), Typed::Join(addr.clone())];
        assert_eq!(read("cluster join 4 n5:7401", |given| for_each_node(given, Typed::Join)), joins);
        let replaced = |by| [Typed::Replace { dead: node.clone(), by }];
        assert_eq!(read("cluster replace 4", replace), replaced(None));
        assert_eq!(read("cluster --apply replace 4 n5:7401", replace), replaced(Some(addr)));
        let moved = Typed::Move { to: node.clone(), first: SectorId(0), last: SectorId(7) };
        assert_eq!(read("cluster move 4 0 7", move_sectors), [moved]);
        assert_eq!(read("cluster weight 4 0", weight), [Typed::Weight { node, weight: 0 }]);
    }

    #[test]
    fn a_rate_has_a_unit() {
        assert_eq!(read("cluster plan --bytes-per-second 50MiB", bytes_per_second), Some(50 << 20));
    }
}
