//! `/v1/history/...`: series and events, from this server's own copy of the history.

use super::checkup::ask_survey;
use super::keys::respond;
use super::nodes::{find_node, take_node};
use super::params::Params;
use super::problem::wrong;
use super::{Answered, Gateway, Next, Output};
use crate::history::entry::{Event, Row, Source, Step, Tone, Track};
use crate::history::figures::{COLUMNS, REQUESTS};
use crate::history::limits::{EVENTS_KEPT, KEYSPACES_CHARTED};
use crate::history::{SharedStore, Store};
use gtstore_access::{Need, Role};
use gtstore_admin::json::object;
use gtstore_admin::outlook::verdict_of;
use gtstore_admin::rounds::Listing;
use gtstore_protocol::http::Response;
use gtstore_protocol::types::{NodeId, Now};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write as _;

const EVENTS_DEFAULT: u32 = 100;
const BY_NODE: &str = "nodes";
const BY_KEYSPACE: &str = "keyspaces";

impl Gateway {
    /// Begins a health check, and leaves its result in `verdict` for the history to collect.
    pub(crate) fn check_health(&mut self, now: Now, out: &mut Vec<Output>) {
        let next = ask_survey(Listing::IfOverdue, |survey| {
            super::ask::ask_all(Vec::new(), 0, move |gateway, _, _| {
                gateway.verdict = Some(verdict_of(survey));
                Ok(Next::Nothing)
            })
        });
        self.go_on(now, None, next, out);
    }
}

/// The time steps of a response. `first` and `last` are the end times of the first and the last step, in milliseconds.
struct Grid<'a> {
    store: &'a Store,
    step: Step,
    first: u64,
    last: u64,
}

impl<'a> Grid<'a> {
    /// Uses fine steps if they are kept for long enough, and coarse ones otherwise. The grid ends before a step whose
    /// row may not have arrived yet.
    fn new(store: &'a Store, source: Source, time: u64, (to, span_ms): (Option<u64>, u64)) -> Self {
        let span_ms = span_ms.saturating_sub(to.unwrap_or(0).saturating_sub(time));
        let to = to.map_or(time, |to| to.min(time));
        let step = if (time - to).saturating_add(span_ms) <= Step::Fine.kept_ms() {
            Step::Fine
        } else {
            Step::Coarse
        };
        let settled = step.floor(time.saturating_sub(Step::Fine.ms()));
        let newest = store.rows(Track::Series(step, source), settled..=time).next_back();
        let last = newest.map_or(settled, |row| row.0).min(step.floor(to));
        let steps = span_ms.min(step.kept_ms()).div_ceil(step.ms()).max(1);
        Self { store, step, first: last.saturating_sub((steps - 1) * step.ms()), last }
    }

    fn rows(&self, source: Source) -> Vec<Option<&'a Row>> {
        let mut rows = self.store.rows(Track::Series(self.step, source), self.first..=self.last).peekable();
        let ends = (self.first..=self.last).step_by(self.step.ms() as usize);
        ends.map(|end| rows.next_if(|row| row.0 == end).map(|row| row.1)).collect()
    }
}

/// `GET /v1/history/series`.
pub(super) fn series(gateway: &Gateway, now: Now, mut params: Params) -> Answered {
    let history = gateway.history.clone();
    find_node(take_node(&mut params)?, move |node| series_of(&history, now, node, params))
}

fn series_of(history: &SharedStore, now: Now, node: Option<NodeId>, mut params: Params) -> Answered {
    let range = (params.parsed("to")?, params.parsed("span")?.unwrap_or(Step::Fine.kept_ms()));
    let (keyspace, names) = (params.parsed::<String>("keyspace")?, params.parsed::<String>("series")?);
    let split = split_columns(&mut params)?;
    params.finish()?;
    let known = || COLUMNS.iter().map(|it| it.0).chain([BY_NODE, BY_KEYSPACE]);
    if names.iter().flat_map(|it| it.split(',')).any(|name| known().all(|it| it != name)) {
        return Err(wrong(&format!("the series are {}", known().collect::<Vec<_>>().join(", "))));
    }
    let wants = |name: &str| names.as_ref().is_none_or(|names| names.split(',').any(|it| it == name));
    let mut store = history.lock();
    node.into_iter().for_each(|node| store.want(node));
    let source = node.map_or(Source::Cluster, Source::Node);
    let grid = Grid::new(&store, source, store.time(now), range);
    let rows = grid.rows(source);
    let columns = COLUMNS.iter().enumerate().filter(|it| wants(it.1.0));
    let has_nodes = store.is_small() && node.is_none();
    let of_nodes = |column: usize, is_wanted: bool| {
        let nodes = store.nodes(grid.step).filter(|_| is_wanted && has_nodes);
        fields(nodes.map(|node| (node.to_string(), array(&grid.rows(Source::Node(node)), column))))
    };
    let keyspaces = if wants(BY_KEYSPACE) { keyspaces(&grid, keyspace.as_deref()) } else { "{}".to_owned() };
    let body = fields([
        ("step_ms", grid.step.ms().to_string()),
        ("first_ms", grid.first.to_string()),
        ("until_ms", grid.last.to_string()),
        ("series", fields(columns.map(|(at, column)| (column.0, array(&rows, at))))),
        (BY_NODE, of_nodes(REQUESTS, wants(BY_NODE))),
        ("by_node", fields(split.into_iter().map(|(at, name)| (name, of_nodes(at, true))))),
        (BY_KEYSPACE, keyspaces),
        ("unsaved", Value::from(store.trouble.as_deref()).to_string()),
    ]);
    Ok(Next::Respond(Response::new(200, "application/json", body)))
}

/// Takes the parameter `by_node`: the columns that are wanted for each node, by position and name.
fn split_columns(params: &mut Params) -> Result<BTreeMap<usize, &'static str>, Response> {
    let names = params.parsed::<String>("by_node")?;
    let all = || COLUMNS.iter().map(|it| it.0);
    let find = |name: &str| {
        let found = all().enumerate().find(|it| it.1 == name);
        found.ok_or_else(|| wrong(&format!("by_node takes {}", all().collect::<Vec<_>>().join(", "))))
    };
    names.iter().flat_map(|it| it.split(',')).map(find).collect()
}

/// The series of the keyspace `only`, or else of the largest keyspaces, as JSON.
fn keyspaces(grid: &Grid<'_>, only: Option<&str>) -> String {
    let chosen = grid.store.keyspaces.iter().filter(|it| only.is_none_or(|name| name == it.1));
    let sized = chosen.filter_map(|(id, name)| {
        let mut rows =
            grid.store.rows(Track::Series(grid.step, Source::Keyspace(*id)), grid.first..=grid.last);
        Some((rows.next_back()?.1.get(1)?, *id, name.as_str()))
    });
    let mut sized: Vec<_> = sized.collect();
    sized.sort_by(|one, other| other.0.total_cmp(&one.0));
    fields(sized.into_iter().take(KEYSPACES_CHARTED).map(|(_, id, name)| {
        let rows = grid.rows(Source::Keyspace(id));
        (name, fields([("keys", array(&rows, 0)), ("bytes", array(&rows, 1))]))
    }))
}

/// Builds a JSON object from values that are encoded already. Building a tree of `Value` would take several times as
/// long.
fn fields(pairs: impl IntoIterator<Item = (impl Into<Value>, String)>) -> String {
    let pairs: Vec<_> = pairs.into_iter().map(|(name, json)| format!("{}:{json}", name.into())).collect();
    format!("{{{}}}", pairs.join(","))
}

/// A column as a JSON array. Values below 100 have two decimals.
fn array(rows: &[Option<&Row>], column: usize) -> String {
    let mut json = String::from("[");
    for row in rows {
        let _ = match row.and_then(|row| row.get(column)).map(|value| (f64::from(value) * 100.0 + 0.5) as u64)
        {
            None => json.write_str("null,"),
            Some(it) if it < 10_000 && it % 100 > 0 => write!(json, "{}.{:02},", it / 100, it % 100),
            Some(it) => write!(json, "{},", it.saturating_add(50) / 100),
        };
    }
    json.truncate(json.trim_end_matches(',').len());
    json + "]"
}

/// `GET /v1/history/events`.
pub(super) fn events(gateway: &Gateway, now: Now, mut params: Params) -> Answered {
    let history = gateway.history.clone();
    find_node(take_node(&mut params)?, move |node| events_of(history, now, node, params))
}

fn events_of(history: SharedStore, now: Now, node: Option<NodeId>, mut params: Params) -> Answered {
    let (to, span_ms) = (params.parsed::<u64>("to")?, params.parsed("span")?.unwrap_or(u64::MAX));
    let limit = params.number("limit", 1, EVENTS_KEPT as u32)?.unwrap_or(EVENTS_DEFAULT) as usize;
    let is_trouble = params.parsed("trouble")?.unwrap_or(false);
    let words = params.parsed::<String>("text")?.map(|text| text.to_ascii_lowercase());
    params.finish()?;
    Next::with_caller(move |caller| {
        // Knowing a user's name helps an attacker to guess a login. So only callers who may change the cluster
        // themselves see who made a change.
        let roles = [Role::Admin, Role::Cluster, Role::Keyspaces];
        let sees_users = caller
            .is_none_or(|it| !it.is_anonymous() && roles.iter().any(|&role| it.meets(Need::Role(role))));
        let has_user = |event: &Event| sees_users && !event.user.is_empty();
        let text =
            |it: &Event| if has_user(it) { format!("{} {}", it.user, it.deed) } else { it.text.clone() };
        let says = |it: &Event, words: &str| {
            format!("{} {} {}", text(it), it.cause, it.kind).to_ascii_lowercase().contains(words)
        };
        let store = history.lock();
        let from = to.unwrap_or(store.time(now)).saturating_sub(span_ms);
        let mut found = store.events(from..=to.unwrap_or(u64::MAX)).filter(|(_, event)| {
            (node.is_none() || event.node == node)
                && (!is_trouble || matches!(event.tone, Tone::Warn | Tone::Bad))
                && words.as_deref().is_none_or(|words| says(event, words))
        });
        let events = found.by_ref().take(limit).map(|(at_ms, event)| {
            object([
                ("at_ms", at_ms.into()),
                ("kind", event.kind.as_str().into()),
                ("level", event.tone.word().into()),
                ("node", event.node.map(|node| node.0).into()),
                ("text", text(event).into()),
                ("cause", Some(event.cause.as_str()).filter(|it| !it.is_empty()).into()),
                ("user", has_user(event).then_some(event.user.as_str()).into()),
            ])
        });
        let events = events.collect();
        respond(object([
            ("events", events),
            ("more", found.next().is_some().into()),
            ("revision", store.revision.into()),
        ]))
    })
}
