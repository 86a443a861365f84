//! `/v1/activity/`: each route puts one question to all servers, and merges their answers.
//!
//! A response lists as `silent` the servers that are down or have not answered in time.

use super::ask::ask_all;
use super::driver::{ask_contact, run};
use super::keys::{entry, other_answer, respond};
use super::nodes::{find_node, take_node};
use super::params::Params;
use super::problem::{failed, problem, wrong};
use super::{Answered, Next, transactions};
use core::net::IpAddr;
use gtstore_access::{Keys, Need};
use gtstore_admin::activity::{self, Answers, json_name, with};
use gtstore_admin::json::object;
use gtstore_admin::limits::SLOW_SHOWN;
use gtstore_admin::survey::REPLY_TIMEOUT_MS;
use gtstore_protocol::client::{Call, Item, Outcome};
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_protocol::limits::activity::{HELD_KEYS_MAX, PREVIEW_BYTES_MAX};
use gtstore_protocol::ring::Keyspace;
use gtstore_protocol::text::json_bytes;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::activity::{Ask, KeyName, Told};
use gtstore_protocol::wire::client::{TransactionCall, TransactionId, TransactionReply};
use serde_json::{Map, Value};

type Json = Map<String, Value>;

/// Puts a question to all servers or to `only` one node, and responds with what `merge` makes of the answers.
fn ask_activity(
    ask: Ask,
    only: Option<NodeId>,
    merge: impl FnOnce(&Answers) -> Json + Send + 'static,
) -> Answered {
    ask_contact(move |now, contact| {
        run(activity::gather(&contact, ask, only), move |gathered| {
            respond(with(merge(&gathered.answers()), [("at_ms", now.wall.0.into())]))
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
    let only = take_node(&mut params)?;
    params.finish()?;
    find_node(only, move |only| {
        ask_activity(Ask::Slow { by_duration, limit: 0 }, only, move |answers| {
            activity::slow(answers, by_duration, SLOW_SHOWN)
        })
    })
}

/// `GET /v1/activity/keys`.
pub(super) fn keys() -> Answered {
    ask_activity(Ask::Keys, None, activity::keys)
}

/// `POST /v1/activity/follow`.
pub(super) fn follow(mut params: Params) -> Answered {
    let id = params
        .number("id", 0, u32::MAX)?
        .ok_or_else(|| wrong("it needs an id: a random number, the same in each poll"))?;
    let keyspace = params.parsed::<String>("keyspace")?;
    let prefix = params.take("prefix").unwrap_or_default();
    params.finish()?;
    if prefix.len() > KEY_BYTES_MAX {
        return Err(wrong("the prefix is longer than any key"));
    }
    let prefix = KeyName::new(keyspace.as_deref().unwrap_or(Keyspace::DEFAULT), &prefix);
    ask_activity(Ask::Follow { id: id.into(), prefix }, None, activity::followed)
}

/// `GET /v1/activity/clients`.
pub(super) fn clients() -> Answered {
    ask_activity(Ask::Clients, None, activity::clients)
}

/// `POST /v1/activity/disconnect`.
pub(super) fn disconnect(mut params: Params) -> Answered {
    let host: IpAddr =
        params.parsed("addr")?.ok_or_else(|| wrong("it needs addr, the clients' IP address"))?;
    let (protocol, user) = (params.parsed("protocol")?, params.parsed("user")?);
    params.finish()?;
    ask_activity(
        Ask::Disconnect { host: host.to_canonical().to_string(), protocol, user },
        None,
        activity::disconnected,
    )
}

/// `GET /v1/activity/backups`.
pub(super) fn backups() -> Answered {
    ask_activity(Ask::Backups, None, activity::backups)
}

/// `GET /v1/activity/prepared/ID`. Listing the transactions and reading the keys also loads the transaction's record
/// and locks into the nodes' memory, where the last question finds them.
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
                ask_activity(Ask::Writes { id, keys }, None, move |answers| {
                    let rows = rows
                        .into_iter()
                        .zip(0..)
                        .map(|(row, at)| with(row, [("writes", writes_to(at, answers).into())]));
                    activity::report(answers, [("key_count", count.into()), ("keys", rows.collect())])
                })
            })
        })
    })
}

/// The row of a locked key. Its field `current` is null for a missing key, and left out if the read has failed.
fn held_key((name, read): (&KeyName, Outcome)) -> Json {
    let Ok(found) = read.and_then(entry) else { return json_name(name) };
    with(json_name(name), [("current", found.value().map(|value| preview(value, value.len() as u64)).into())])
}

/// The writes that the transaction would make to the key with this index. `None` unless some node has reported the
/// transaction's record, and some node the key's lock.
fn writes_to(key: u16, answers: &Answers) -> Option<Value> {
    let (mut branch, mut held) = (None, None);
    for (_, told) in activity::told(answers) {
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

/// The first bytes of a value whose full length is `bytes`. Text is not cut inside a character.
fn preview(value: &[u8], bytes: u64) -> Json {
    let start = value.get(..PREVIEW_BYTES_MAX).unwrap_or(value);
    let cut = str::from_utf8(start).err().filter(|it| it.error_len().is_none() && bytes > start.len() as u64);
    let mut json = object([("bytes", bytes.into())]);
    json_bytes(&mut json, "value", &start[..cut.map_or(start.len(), |cut| cut.valid_up_to())]);
    json
}
