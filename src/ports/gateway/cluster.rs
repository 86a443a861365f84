//! `/v1/cluster/...`, `/v1/keyspaces`, `/v1/about`: reports about the cluster, and fault injection.

use super::ask::{ask_each, ask_json_status, ask_members, ask_status, ask_table};
use super::compat::dynamo::KILLED;
use super::keys::{json, respond};
use super::nodes::{find_nodes, is_node};
use super::problem::{other_method, problem, wrong};
use super::tags::Conditions;
use super::{Answered, Gateway, Next};
use gtstore_admin::heat::{Heat, per_second};
use gtstore_admin::json::{json_hints, json_keyspace, json_shares, object};
use gtstore_admin::ranges::Owned;
use gtstore_admin::rights::json_rights;
use gtstore_admin::survey::{self, Replies, Roster, answered};
use gtstore_admin::usage::json_usage;
use gtstore_protocol::client::KeyspaceInfo;
use gtstore_protocol::client::Target;
use gtstore_protocol::client::keyspaces::KeyspaceDetails;
use gtstore_protocol::http::{Method, Request};
use gtstore_protocol::ring::{Sector, Table};
use gtstore_protocol::types::{NodeId, SectorId};
use gtstore_protocol::wire::client::{ClusterStatus, SectorLoad};
use serde_json::Value;
use std::collections::BTreeSet;

/// `GET /v1/about`.
pub(super) fn about(gateway: &Gateway) -> Answered {
    let (program, role) = (gateway.options.program, gateway.options.compat.role);
    let is_exposed = gateway.is_exposed;
    ask_status(move |_, _, status| {
        Next::with_caller(move |caller| {
            let about = object([
                ("program", program.into()),
                ("version", env!("CARGO_PKG_VERSION").into()),
                ("node", status.observer.0.into()),
                ("cluster", status.cluster_id.to_string().into()),
                ("role", role.name().into()),
                ("user", caller.and_then(|caller| Some(caller.user()?.name.as_str())).into()),
                ("mode", caller.map_or("open", |caller| caller.list().mode.name()).into()),
                ("exposed", is_exposed.into()),
                ("rights", json_rights(caller).into()),
            ]);
            respond(about)
        })
    })
}

/// `GET /v1/cluster/status`.
pub(super) fn status() -> Answered {
    ask_status(|_, _, status| ask_json_status(status, |_, whole| respond(whole)))
}

/// `GET /v1/keyspaces`.
pub(super) fn keyspaces() -> Answered {
    ask_table(|_, _, table| {
        let all = table.keyspaces.iter().map(|(&id, keyspace)| {
            json_keyspace(&KeyspaceInfo::new((id, keyspace)), KeyspaceDetails::of(&table, id)).into()
        });
        respond(all.collect::<Vec<Value>>())
    })
}

/// `GET /v1/cluster/ring`.
pub(super) fn ring(request: &Request) -> Answered {
    let conditions = Conditions::of(request);
    ask_status(move |_, _, status| {
        ask_table(move |_, _, table| {
            ask_members(&status.clone(), survey::heat, move |_, _, replies| {
                let ring = json_ring(&status, &table, heat(table.sectors.len(), &replies));
                Ok(Next::Respond(conditions.apply(json(200, ring))))
            })
        })
    })
}

fn json_ring(status: &ClusterStatus, table: &Table, heat: Value) -> serde_json::Map<String, Value> {
    let owners = |sector: &Sector| sector.slots.iter().map(|slot| slot.holder().0).collect::<Value>();
    let homes = table.homes.now.iter();
    let homes =
        homes.filter_map(|(id, home)| Some((table.keyspaces.get(id)?.name.clone(), Value::from(home.0))));
    object([
        ("epoch", table.epoch.0.into()),
        ("n", table.n.into()),
        ("sectors", table.sectors.len().into()),
        ("nodes", json_shares(status).into()),
        ("owners", table.sectors.iter().map(owners).collect()),
        ("homes", Value::Object(homes.collect())),
        ("moves", Owned::of(table).json_moves()),
        ("heat", heat),
    ])
}

/// Operations per second for each sector, to one decimal; null if no node replied.
fn heat(sectors: usize, replies: &Replies<(u32, Vec<SectorLoad>)>) -> Value {
    if answered(replies).next().is_none() {
        return Value::Null;
    }
    let rates = Heat::of(replies).rates;
    let rate = |sector| per_second(rates.get(&SectorId(sector)).copied().unwrap_or(0));
    (0..=u16::MAX).take(sectors).map(|sector| (rate(sector) * 10.0).round() / 10.0).collect()
}

/// `GET /v1/cluster/usage`.
pub(super) fn usage() -> Answered {
    ask_status(|_, _, status| {
        ask_table(move |_, _, table| {
            ask_members(&status, survey::storage_use, move |_, _, replies| {
                respond(json_usage(&table, &replies))
            })
        })
    })
}

/// `GET /v1/cluster/hints`.
pub(super) fn hints() -> Answered {
    ask_status(|_, _, status| {
        ask_members(&status, survey::hints, |_, _, replies| respond(json_hints(&replies)))
    })
}

/// `/v1/cluster/faults`: shows or injects a partition. Nodes of different groups do not hear each other, and a node
/// that is in no group hears all.
pub(super) fn faults(request: &Request) -> Answered {
    match request.method {
        Method::Get | Method::Head => faults_in_force(),
        Method::Put => set_faults(super::upload::body(request)?),
        Method::Post | Method::Delete | Method::Options | Method::Other => {
            Err(other_method("this route takes GET and PUT", "GET, HEAD, PUT"))
        }
    }
}

/// Lists the peers that each node drops. Nodes that do not allow fault injection are omitted.
fn faults_in_force() -> Answered {
    ask_status(|_, _, status| {
        ask_members(&status, survey::dropped, |_, _, replies| {
            let row = |(node, peers): (NodeId, &Vec<NodeId>)| {
                let drops = peers.iter().filter(|&&peer| peer != KILLED).map(|peer| peer.0).collect();
                object([("id", node.0.into()), ("drops", drops)])
            };
            let nodes: Vec<_> = answered(&replies).map(row).collect();
            respond(object([("nodes", nodes.into())]))
        })
    })
}

fn set_faults(body: &[u8]) -> Answered {
    let groups = super::body::list(body, "partition")?;
    let groups = read_groups(&groups).ok_or_else(|| {
        wrong("groups of nodes are lists of names or numbers, as in {\"partition\":[[1,2],[3]]}")
    })?;
    find_nodes(Target::Any, groups.concat(), move |nodes| {
        let mut nodes = nodes.into_iter();
        partition(groups.iter().map(|group| nodes.by_ref().take(group.len()).collect()).collect())
    })
}

fn partition(groups: Vec<BTreeSet<NodeId>>) -> Answered {
    let mut named = BTreeSet::new();
    if let Some(twice) = groups.iter().flatten().find(|node| !named.insert(**node)) {
        return Err(wrong(&format!("node {twice} is in two groups")));
    }
    ask_status(move |_, _, status| {
        let is_member = |node: &&NodeId| status.nodes.iter().any(|row| row.node == **node);
        if let Some(stranger) = groups.iter().flatten().find(|node| !is_member(node)) {
            return Err(problem(404, "unknown_node", &format!("there is no node {stranger}")));
        }
        let question = |node| survey::partition(&groups, node);
        ask_each(&Roster::presumed(&status), question, |_, _, replies| {
            let set: Vec<u32> = answered(&replies).map(|(node, ())| node.0).collect();
            if set.is_empty() {
                let why = "no node lets clients cut it off: they are started with --allow-fault-injection";
                return Err(problem(403, "refused", why));
            }
            respond(object([("set", set.into())]))
        })
    })
}

fn read_groups(groups: &[Value]) -> Option<Vec<Vec<String>>> {
    let node = |node: &Value| {
        let word = node.as_str().map(str::to_owned).or_else(|| node.as_u64().map(|id| id.to_string()));
        word.filter(|word| is_node(word))
    };
    let group = |group: &Value| group.as_array()?.iter().map(node).collect();
    groups.iter().map(group).collect()
}
