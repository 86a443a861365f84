//! `/v1/activity/`: each route puts one question to all servers, and merges their answers.

use super::ask::{ask_all, ask_status};
use super::keys::{entry, other_answer, respond};
use super::operator::ask_servers;
use super::params::Params;
use super::problem::{failed, problem, wrong};
use super::{Answered, Next, transactions};
use crate::report::activity::{self as merge, Answers, json_name, with};
use crate::report::json::object;
use crate::report::servers::{Endpoint, NoReply};
use crate::report::survey::{self, REPLY_TIMEOUT_MS};
use core::net::IpAddr;
use gtstore_cluster::access::{Keys, Need};
use gtstore_protocol::client::{Call, Item, Outcome, Target};
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_protocol::limits::activity::{HELD_KEYS_MAX, PREVIEW_BYTES_MAX};
use gtstore_protocol::ring::{Keyspace, MemberState};
use gtstore_protocol::text::json_bytes;
use gtstore_protocol::types::{Health, NodeId};
use gtstore_protocol::wire::activity::{ActivityReply, Ask, KeyName, Told};
use gtstore_protocol::wire::client::{TransactionCall, TransactionId, TransactionReply};
use gtstore_protocol::wire::hello::Server;
use gtstore_protocol::wire::operator::OperatorRequest;
use serde_json::{Map, Value};

/// Slow requests in a response, and about how many all nodes together send for it.
const SLOW_SHOWN: usize = 100;
const SLOW_GATHERED: usize = 1000;

type Json = Map<String, Value>;

/// Asks all nodes, or `only` one, if the caller may. Questions about clients go to the managers too.
fn canvass(
    mut ask: Ask,
    only: Option<NodeId>,
    then: impl FnOnce(&Answers) -> Json + Send + 'static,
) -> Answered {
    ask_status(move |_, now, status| {
        let members = status.nodes.into_iter().filter(|row| row.state != MemberState::Lost);
        let meant = members.filter(|row| only.is_none_or(|node| node == row.node));
        // Each response would wait for a node that is down.
        let (down, up): (Vec<_>, Vec<_>) = meant.partition(|row| row.health == Health::Down);
        if let Ask::Slow { limit, .. } = &mut ask {
            *limit = SLOW_GATHERED.div_ceil(up.len().max(1)).min(SLOW_SHOWN) as u16;
        }
        let (cluster, needs_managers) =
            (status.cluster_id, matches!(ask, Ask::Clients | Ask::Disconnect { .. }));
        let send = move |managers: Vec<String>| {
            let nodes = up.into_iter().map(|row| Endpoint { server: Server::Node(row.node), addr: row.addr });
            let managers = managers.into_iter().map(|addr| Endpoint { server: Server::Manager, addr });
            let servers: Vec<_> = nodes.chain(managers).collect();
            let asked: Vec<_> = servers.iter().map(|at| at.server).collect();
            let finish = move |replies: Vec<Result<ActivityReply, NoReply>>| {
                let told = replies
                    .into_iter()
                    .map(|it| it.map(|ActivityReply::Told(told)| told).map_err(|why| why.to_string()));
                let down = down.iter().map(|row| (Server::Node(row.node), Err("it is down".to_owned())));
                let answers: Vec<_> = asked.into_iter().zip(told).chain(down).collect();
                respond(with(then(&answers), [("at_ms", now.wall.0.into())]))
            };
            ask_servers(cluster, servers, OperatorRequest::Activity(Box::new(ask)), REPLY_TIMEOUT_MS, finish)
        };
        if !needs_managers {
            return send(Vec::new());
        }
        Next::ask(survey::managers().call(Target::Any), 0, move |gateway, _, outcome| {
            match survey::managers().read(outcome).ok().filter(|group| group.managers.len() > 1) {
                Some(group) => send(group.managers.into_iter().map(|it| it.addr).collect()),
                // A node's seeds are the managers, and a manager's seed is itself.
                None => send(gateway.options.seeds.clone()),
            }
        })
    })
}

/// `GET /v1/activity/slow`.
pub(super) fn slow(mut params: Params) -> Answered {
    let by_duration = match params.take("order").as_deref() {
        None | Some(b"newest") => false,
        Some(b"slowest") => true,
        Some(_) => return Err(wrong("order is newest or slowest")),
    };
    let only = params.number("node", 1, u32::MAX)?.map(NodeId);
    params.finish()?;
    canvass(Ask::Slow { by_duration, limit: 0 }, only, move |answers| {
        merge::slow(answers, by_duration, SLOW_SHOWN)
    })
}

/// `GET /v1/activity/keys`.
pub(super) fn keys() -> Answered {
    canvass(Ask::Keys, None, merge::keys)
}

/// `POST /v1/activity/follow`.
pub(super) fn follow(mut params: Params) -> Answered {
    let id = params
        .number("id", 0, u32::MAX)?
        .ok_or_else(|| wrong("it needs an id: a random number, the same in each poll"))?;
    let keyspace = params.parsed::<String>("keyspace")?.filter(|name| !name.is_empty());
    let prefix = params.take("prefix").unwrap_or_default();
    params.finish()?;
    if prefix.len() > KEY_BYTES_MAX {
        return Err(wrong("the prefix is longer than any key"));
    }
    let prefix = KeyName::new(keyspace.as_deref().unwrap_or(Keyspace::DEFAULT), &prefix);
    canvass(Ask::Follow { id: id.into(), prefix }, None, merge::followed)
}

/// `GET /v1/activity/clients`.
pub(super) fn clients() -> Answered {
    canvass(Ask::Clients, None, merge::clients)
}

/// `POST /v1/activity/disconnect`.
pub(super) fn disconnect(mut params: Params) -> Answered {
    let host: IpAddr =
        params.parsed("addr")?.ok_or_else(|| wrong("it needs addr, the clients' IP address"))?;
    let (protocol, user) = (params.parsed("protocol")?, params.parsed("user")?);
    params.finish()?;
    canvass(
        Ask::Disconnect { host: host.to_canonical().to_string(), protocol, user },
        None,
        merge::disconnected,
    )
}

/// `GET /v1/activity/backups`.
pub(super) fn backups() -> Answered {
    canvass(Ask::Backups, None, merge::backups)
}

/// `GET /v1/activity/prepared/ID`. The listing and the reads also bring the record and the locks into memory.
pub(super) fn prepared(id: &[u8]) -> Answered {
    let id: TransactionId = String::from_utf8_lossy(id).parse().map_err(|why: String| wrong(&why))?;
    transactions::ask(TransactionCall::List, "", 0, move |_, reply| {
        let TransactionReply::Listed(all) = reply.map_err(|error| failed(&error))? else {
            return Err(failed(&other_answer()));
        };
        let found = all.into_iter().find(|it| it.id == id);
        let found =
            found.ok_or_else(|| problem(404, "not_prepared", "no such transaction waits for a decision"))?;
        Next::with_caller(move |caller| {
            let may_read = |name: &KeyName| {
                caller.is_none_or(|it| it.meets(Need::Read(Keys::One(&name.keyspace, &name.key))))
            };
            let names = found.keys.iter().map(|(keyspace, key)| KeyName::new(keyspace, key));
            let (keys, count): (Vec<_>, _) =
                (names.filter(may_read).take(HELD_KEYS_MAX).collect(), found.key_count);
            let reads =
                keys.iter().map(|name| Call::Get { item: Item::new(&name.keyspace, name.key.clone()) });
            ask_all(reads.collect(), REPLY_TIMEOUT_MS, move |_, _, outcomes| {
                let rows: Vec<_> = keys.iter().zip(outcomes).map(held_key).collect();
                canvass(Ask::Writes { id, keys }, None, move |answers| {
                    let rows = rows
                        .into_iter()
                        .zip(0..)
                        .map(|(row, at)| with(row, [("writes", writes_to(at, answers).into())]));
                    merge::report(answers, [("key_count", count.into()), ("keys", rows.collect())])
                })
            })
        })
    })
}

/// `current` is null for a missing key, and left out if the read has failed.
fn held_key((name, read): (&KeyName, Outcome)) -> Json {
    let Ok(found) = read.and_then(entry) else { return json_name(name) };
    with(json_name(name), [("current", found.value().map(|value| preview(value, value.len() as u64)).into())])
}

/// `None` unless some node has the record, and some node the key's lock.
fn writes_to(key: u16, answers: &Answers) -> Option<Value> {
    let (mut branch, mut held) = (None, None);
    for (_, told) in merge::told(answers) {
        let Told::Writes { succeeded, known, writes } = told else { continue };
        (branch, held) = (branch.or(*succeeded), held.or(known.contains(&key).then_some(writes)));
    }
    let wanted = (key, branch?);
    let writes = held?.iter().filter(|it| (it.key, it.succeeded) == wanted);
    Some(
        writes
            .map(|it| {
                with(
                    preview(&it.preview, it.bytes),
                    [("op", it.op.as_str().into()), ("ttl_ms", it.ttl_ms.into())],
                )
            })
            .collect(),
    )
}

/// The start of a value of this length. Text is not cut inside a character.
fn preview(value: &[u8], bytes: u64) -> Json {
    let start = value.get(..PREVIEW_BYTES_MAX).unwrap_or(value);
    let cut = str::from_utf8(start).err().filter(|it| it.error_len().is_none() && bytes > start.len() as u64);
    let mut json = object([("bytes", bytes.into())]);
    json_bytes(&mut json, "value", &start[..cut.map_or(start.len(), |cut| cut.valid_up_to())]);
    json
}
