//! `/v1/cluster/load`, `nodes` and `links`: throughput and latency.

use super::Answered;
use super::ask::{ask_each, ask_json_status, ask_members, ask_status};
use super::driver::run;
use super::keys::respond;
use super::params::Params;
use super::targets::ask_status_and_addrs;
use gtstore_admin::exchange::Broadcast;
use gtstore_admin::json::{json_process, json_silent, object};
use gtstore_admin::procedure::broadcast;
use gtstore_admin::survey::{self, REPLY_TIMEOUT_MS, Replies, Roster, answered};
use gtstore_admin::{directory, servers};
use gtstore_protocol::limits::FIGURE_STEP_MS;
use gtstore_protocol::types::{NodeId, Now, WallMs};
use gtstore_protocol::wire::client::{ClusterStatus, Figures, Work};
use gtstore_protocol::wire::operator::{OperatorReply, OperatorRequest};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// `GET /v1/cluster/load?since=MS`: the metrics of each interval, summed over the nodes.
pub(super) fn load(mut params: Params) -> Answered {
    let since = WallMs(params.parsed("since")?.unwrap_or(0));
    params.finish()?;
    ask_status(move |_, now, status| {
        // Report only intervals that ended before we ask: fast nodes reply at once, so a later interval would be
        // undercounted, and the client would not fetch it again.
        let over = last_end(now);
        let question = || survey::metrics(since);
        ask_members(&status, question, move |_, _, replies| respond(sum(&replies, since, over)))
    })
}

/// The end of the last complete interval.
fn last_end(now: Now) -> WallMs {
    WallMs(now.wall.0 / FIGURE_STEP_MS * FIGURE_STEP_MS)
}

fn sum(replies: &Replies<Box<Figures>>, since: WallMs, over: WallMs) -> Map<String, Value> {
    let mut steps: BTreeMap<WallMs, (Work, Map<String, Value>)> = BTreeMap::new();
    for (node, figures) in answered(replies) {
        for step in figures.steps.iter().filter(|step| step.end > since && step.end <= over) {
            let (work, nodes) = steps.entry(step.end).or_default();
            work.add(&step.work);
            nodes.insert(node.to_string(), (step.work.reads.count() + step.work.writes.count()).into());
        }
    }
    object([
        ("until_ms", over.0.max(since.0).into()),
        ("step_ms", FIGURE_STEP_MS.into()),
        ("points", steps.into_iter().map(|(end, (work, nodes))| point(end, &work, nodes)).collect()),
        // The nodes are listed separately, because an idle node appears in no point.
        ("nodes", answered(replies).map(|(node, _)| node.0).collect()),
        // The start times show which points lack a node's work from before its restart.
        ("started_ms", answered(replies).map(|(node, told)| (node.to_string(), told.started.0)).collect()),
        ("silent", json_silent(replies)),
    ])
}

fn point(end: WallMs, work: &Work, nodes: Map<String, Value>) -> Value {
    object([
        ("at_ms", end.0.into()),
        ("reads", work.reads.count().into()),
        ("writes", work.writes.count().into()),
        ("failed", work.failed.into()),
        ("read_p50_us", work.reads.quantile_us(0.5).into()),
        ("read_p99_us", work.reads.quantile_us(0.99).into()),
        ("write_p50_us", work.writes.quantile_us(0.5).into()),
        ("write_p99_us", work.writes.quantile_us(0.99).into()),
        ("nodes", nodes.into()),
    ])
    .into()
}

/// `GET /v1/cluster/nodes`: the status rows, with each node's HTTP address, load and process metrics.
pub(super) fn nodes() -> Answered {
    ask_status_and_addrs(|_, now, status| {
        ask_json_status(status, move |status, whole| ask_rows(now, status, whole))
    })
}

/// Adds the nodes' load to the rows of `whole`, which is the status as JSON.
fn ask_rows(now: Now, status: ClusterStatus, mut whole: Map<String, Value>) -> Answered {
    let over = last_end(now);
    let question = || survey::metrics(WallMs(over.0.saturating_sub(FIGURE_STEP_MS)));
    ask_members(&status.clone(), question, move |gateway, _, replies| {
        let told: BTreeMap<NodeId, _> = answered(&replies).collect();
        let own = told.get(&status.observer);
        let heard: BTreeMap<NodeId, u32> = own.iter().flat_map(|own| own.heard.iter().copied()).collect();
        let mut rows = whole.remove("nodes").unwrap_or_default();
        let each = rows.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut);
        for (row, node) in each.zip(&status.nodes) {
            let step = told.get(&node.node).and_then(|told| told.steps.iter().find(|step| step.end == over));
            let mut all = step.map(|step| step.work.reads.clone()).unwrap_or_default();
            step.iter().for_each(|step| all.add(&step.work.writes));
            let is_there = told.contains_key(&node.node);
            let a_second = is_there.then(|| all.count() as f64 * 1000.0 / FIGURE_STEP_MS as f64);
            row.append(&mut object([
                ("http", gateway.http_addrs.of(node).into()),
                ("answers", is_there.into()),
                ("heard_ms_ago", heard.get(&node.node).copied().into()),
                ("ops_per_second", a_second.into()),
                ("p50_us", all.quantile_us(0.5).into()),
                ("p99_us", all.quantile_us(0.99).into()),
            ]));
        }
        let mut roster = Roster::presumed(&status);
        roster.skip_silent(&replies);
        ask_processes(&roster, status, rows)
    })
}

/// Adds the metrics of the nodes' processes to their rows, and responds.
fn ask_processes(roster: &Roster, status: ClusterStatus, mut rows: Value) -> Answered {
    let question = |_| survey::process();
    ask_each(roster, question, move |_, now, replies| {
        let each = rows.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut);
        for (row, node) in each.zip(&status.nodes) {
            let process = replies.get(&node.node).and_then(|reply| reply.as_deref().ok());
            row.insert("manager".to_owned(), process.map(|process| process.manager.as_str()).into());
            row.insert("process".to_owned(), process.map(json_process).into());
        }
        respond(object([("nodes", rows), ("at_ms", now.wall.0.into())]))
    })
}

/// `GET /v1/cluster/links`: the round trips that each node has measured. Silent and older nodes are left out.
pub(super) fn links() -> Answered {
    ask_status(|_, _, status| {
        let nodes: Vec<_> = directory::nodes(&status).into_iter().map(|node| node.at).collect();
        let asked = Broadcast {
            cluster: status.cluster_id,
            servers: nodes.clone(),
            request: OperatorRequest::RoundTrips,
            timeout_ms: REPLY_TIMEOUT_MS,
        };
        run(broadcast(asked), move |replies| {
            let rows = nodes.iter().zip(replies).filter_map(|(at, reply)| {
                let Ok(OperatorReply::RoundTrips(peers)) = reply else { return None };
                let trips = peers.into_iter().map(|(peer, us)| (peer.to_string(), us)).collect();
                Some(object([("id", servers::node_of(at.server)?.0.into()), ("round_trips_us", trips)]))
            });
            respond(object([("nodes", rows.collect())]))
        })
    })
}
