//! The replies to SENTINEL, and to INFO and ROLE on the sentinel's own port.
//!
//! Each name has one master and no replicas. Every other node is a sentinel, at its Redis port.

use super::master::{Master, Outlook, shard};
use crate::limits::SENTINELS_LISTED_MAX;
use crate::redis::session::addresses::{Address, long_id};
use crate::redis::session::state::Context;
use bytes::Bytes;
use gtstore_protocol::types::NodeId;
use gtstore_values::reply::Reply;

/// The error reply to SENTINEL if this node cannot name a master. Unlike a refused read or write, it does not lead to
/// the connection being closed.
const NO_MASTER: Reply = Reply::fixed_error(
    "NOQUORUM this node reaches no majority of the database's owners; ask another node, and see `gtstore health`",
);

/// Runs a subcommand of SENTINEL.
pub(in crate::redis::session) fn run(
    cx: &mut Context<'_>,
    sub: &str,
    args: &[Bytes],
) -> Result<Reply, Reply> {
    let (options, switches) = (&cx.shared.options, &mut cx.shared.switches);
    let (names, me, local) = (&options.sentinel.names, cx.host.id(), cx.session.local.ip());
    let outlook = Outlook::new(cx.host, options, local);
    let outlook = outlook.as_ref();
    let position = args.first().and_then(|word| names.iter().position(|name| name.as_bytes() == &word[..]));
    let mut master_at = |at: usize| {
        let master = outlook?.master(&names[at])?;
        switches.note_answer(cx.now.mono, local, at, master.address);
        Some(master)
    };
    match (sub, position) {
        ("myid", _) => Ok(cx.host.table().map(|table| Bytes::from(long_id(table, me))).into()),
        ("masters", _) => {
            let described = |at: usize| Some(describe_master(outlook?, me, &names[at], &master_at(at)?));
            Ok(Reply::Array((0..names.len()).filter_map(described).collect()))
        }
        ("get-master-addr-by-name", _) => {
            Ok(position.and_then(master_at).map_or(Reply::NilArray, |Master { address, .. }| {
                Reply::bulks([address.host.clone(), address.port.to_string()].map(Bytes::from))
            }))
        }
        (_, None) => Err(Reply::error(format!(
            "ERR No such master with that name; this node's `--redis-sentinel` is {}",
            names.join(",")
        ))),
        ("master", Some(at)) => {
            let (outlook, master) = outlook.zip(master_at(at)).ok_or(NO_MASTER)?;
            Ok(describe_master(outlook, me, &names[at], &master))
        }
        ("ckquorum", Some(at)) => {
            master_at(at).ok_or(NO_MASTER)?;
            Ok(Reply::Status("OK this node reaches a majority of the database's owners"))
        }
        ("sentinels", Some(_)) => {
            Ok(Reply::Array(outlook.map(|outlook| describe_others(outlook, me)).unwrap_or_default()))
        }
        // REPLICAS and SLAVES.
        (_, Some(_)) => Ok(Reply::Array(Vec::new())),
    }
}

/// The lines of INFO's section `Sentinel`.
pub(in crate::redis::session) fn info(cx: &mut Context<'_>) -> Vec<String> {
    let (options, me) = (&cx.shared.options, cx.host.id());
    let outlook = Outlook::new(cx.host, options, cx.session.local.ip());
    let sentinels = 1 + outlook.as_ref().map_or(0, |outlook| others(outlook, me).count());
    let line = |(at, name): (usize, &String)| {
        let state = match outlook.as_ref().and_then(|outlook| outlook.master(name)) {
            Some(Master { address, .. }) => format!("ok,address={}:{}", address.host, address.port),
            None => "sdown,address=:0".to_owned(),
        };
        format!("master{at}:name={name},status={state},slaves=0,sentinels={sentinels}")
    };
    let names = &options.sentinel.names;
    let head = [format!("sentinel_masters:{}", names.len()), "sentinel_tilt:0".to_owned()];
    head.into_iter().chain(names.iter().enumerate().map(line)).collect()
}

/// The reply to ROLE.
pub(in crate::redis::session) fn role(cx: &Context<'_>) -> Reply {
    let names = cx.shared.options.sentinel.names.iter().cloned().map(Bytes::from);
    Reply::Array(vec![Reply::bulk("sentinel"), Reply::bulks(names)])
}

fn describe_master(outlook: &Outlook<'_>, me: NodeId, name: &str, master: &Master<'_>) -> Reply {
    let table = outlook.table;
    let copies = table.keyspaces.get(&shard(table, name).0).map_or(1, |keyspace| keyspace.settings.n);
    let more = [
        ("role-reported", "master".to_owned()),
        ("num-slaves", "0".to_owned()),
        ("num-other-sentinels", others(outlook, me).count().to_string()),
        ("quorum", (copies / 2 + 1).to_string()),
    ];
    let first = first_fields(name.to_owned(), master.address, long_id(table, master.node), "master");
    fields(first.into_iter().chain(more))
}

fn describe_others(outlook: &Outlook<'_>, me: NodeId) -> Vec<Reply> {
    let describe = |(&node, address): (&NodeId, &Address)| {
        let id = long_id(outlook.table, node);
        fields(first_fields(id.clone(), address, id, "sentinel"))
    };
    others(outlook, me).map(describe).collect()
}

/// The other sentinels that clients are told of.
fn others<'a>(outlook: &'a Outlook<'_>, me: NodeId) -> impl Iterator<Item = (&'a NodeId, &'a Address)> {
    outlook.nodes.iter().filter(move |(node, _)| **node != me).take(SENTINELS_LISTED_MAX)
}

/// The fields with which every description begins. Some clients, such as Predis, read them by their position.
fn first_fields(name: String, address: &Address, id: String, flags: &str) -> [(&'static str, String); 5] {
    [
        ("name", name),
        ("ip", address.host.clone()),
        ("port", address.port.to_string()),
        ("runid", id),
        ("flags", flags.to_owned()),
    ]
}

/// A description, in which numbers are strings too.
fn fields(fields: impl IntoIterator<Item = (&'static str, String)>) -> Reply {
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), Reply::bulk(value))).collect())
}
