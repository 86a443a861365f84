//! Builds the history's events from the differences between two statuses or two tables, and from users' requests that
//! change neither.

use super::entry::{Event, Intent, Tone};
use gtstore_admin::standing::word;
use gtstore_protocol::ring::{MemberState, Placement, Reads, Table};
use gtstore_protocol::types::{Health, KeyspaceId, NodeId, Room};
use gtstore_protocol::wire::client::{ClusterStatus, NodeStatus};
use std::collections::BTreeMap;

/// A change that a user may have asked for.
pub(super) struct Deed {
    pub(super) event: Event,
    /// The words that begin the audit's detail for a request that causes this change. They link the change to its user.
    request: String,
}

impl Deed {
    fn new(kind: &str, request: &str, (verb, object): (&str, &str), rest: &str) -> Self {
        let event = Event::new(kind, Tone::Info, None, format!("{object} was {verb}{rest}"));
        Self { event: Event { deed: format!("{verb} {object}{rest}"), ..event }, request: request.to_owned() }
    }

    fn because(mut self, cause: String) -> Self {
        self.event.cause = cause;
        self
    }

    pub(super) fn follows(&self, intent: &Intent) -> bool {
        let rest = intent.detail.strip_prefix(&self.request);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', ':', ',']))
    }
}

pub(super) fn is_gone(state: MemberState) -> bool {
    matches!(state, MemberState::Left | MemberState::Removed)
}

pub(super) fn of_table(before: &Table, now: &Table) -> Vec<Deed> {
    let new = now.keyspaces.keys().filter(|id| !before.keyspaces.contains_key(id));
    let mut deeds: Vec<_> =
        before.keyspaces.keys().chain(new).filter_map(|&id| of_keyspace(before, now, id)).collect();
    for (&id, member) in &now.members {
        let Some(old) = before.members.get(&id) else { continue };
        let (request, verb, rest) = match (old.state, member.state) {
            (MemberState::Leaving, MemberState::Left) | (MemberState::Lost, MemberState::Removed) => continue,
            _ if old.weight != member.weight => ("apply", "set", format!(" to weight {}", member.weight)),
            (old, new) if old == new => continue,
            (_, MemberState::Leaving | MemberState::Left) => ("apply", "told", " to leave".to_owned()),
            (_, MemberState::Lost | MemberState::Removed) => ("apply", "evicted", String::new()),
            (MemberState::Waiting, _) => ("apply", "admitted", String::new()),
            (MemberState::Leaving, _) => ("cancel", "told", " to stay".to_owned()),
            (_, MemberState::Joining | MemberState::Normal | MemberState::Waiting) => continue,
        };
        let mut deed = Deed::new("member", request, (verb, &format!("node {id}")), &rest);
        deed.event.node = Some(id);
        deeds.push(deed);
    }
    deeds.extend(now.losses.keys().flat_map(|&id| of_loss(before, now, id)));
    if before.level != now.level {
        let deed = Deed::new("upgrade", "finish", ("finished", "the upgrade"), "");
        deeds.push(deed.because("no server can go back to the earlier release".to_owned()));
    }
    if before.managers.addrs != now.managers.addrs {
        let deed = Deed::new("manager", "managers", ("changed", "the group of managers"), "");
        deeds.push(deed.because(now.managers.addrs.join(", ")));
    }
    deeds
}

fn of_keyspace(before: &Table, now: &Table, id: KeyspaceId) -> Option<Deed> {
    let [old, new] = [before, now].map(|table| {
        let keyspace = table.keyspaces.get(&id).filter(|it| !it.is_draining())?;
        let (set, n) = (&keyspace.settings, table.next_n(id).unwrap_or(keyspace.settings.n));
        let kind = if id.is_strong() { "strong".to_owned() } else { format!("R {}, W {}", set.r, set.w) };
        let limits = table.limits.get(&id).map(|limits| format!(", {limits}")).unwrap_or_default();
        let is_together = table.next_placement(id).unwrap_or(table.placement_of(id)) == Placement::Together;
        let placement = if is_together { ", together" } else { "" };
        let pops = if id.is_strong() && !table.returns_pops(id) { ", drops lost pops" } else { "" };
        let reads = if table.reads_of(id) == Reads::Leased { ", leased reads" } else { "" };
        Some((
            keyspace.name.as_str(),
            format!("N {n}, {kind}, durability {}{placement}{pops}{reads}{limits}", set.durability),
        ))
    });
    let deed = |command: &str, verb: &str, name: &str, rest: &str| {
        Deed::new("keyspace", &format!("{command} {name}"), (verb, &format!("keyspace {name}")), rest)
    };
    Some(match (old, new) {
        (None, Some((name, settings))) => deed("create", "created", name, "").because(settings),
        (Some((name, _)), None) => deed("delete", "deleted", name, ""),
        (Some(old), Some(new)) if old.0 != new.0 => {
            deed("rename", "renamed", old.0, &format!(" to {}", new.0))
        }
        (Some(old), Some(new)) if old != new => deed("set", "changed", new.0, "").because(new.1),
        (Some(_), Some(_)) | (None, None) => return None,
    })
}

/// The changes for a keyspace's data loss that is new, has grown, or has been accepted. The history does not see every
/// table, so a loss may be both new and accepted.
fn of_loss(before: &Table, now: &Table, id: KeyspaceId) -> Vec<Deed> {
    let (Some(loss), Some(keyspace)) = (now.losses.get(&id), now.keyspaces.get(&id)) else {
        return Vec::new();
    };
    let name = &keyspace.name;
    let nodes = Vec::from_iter(loss.copies.nodes().iter().map(ToString::to_string)).join(", ");
    let cause = format!(
        "most copies of {} of {} sectors were lost; nodes: {nodes}",
        loss.copies.sectors.count(),
        now.sectors.len()
    );
    let known = before.losses.get(&id).filter(|old| old.epoch == loss.epoch);
    let was_refused = known.map_or(loss.is_refused || now.stops_at_loss(id), |old| old.is_refused);
    let mut deeds = Vec::new();
    if known.is_none() {
        let effect = if was_refused { "refuses the affected keys" } else { "goes on" };
        let text = format!("keyspace {name} may have lost writes, and {effect}");
        let event = Event::new("loss", Tone::Bad, None, text);
        deeds.push(Deed { event, request: String::new() }.because(cause.clone()));
    }
    if was_refused && !loss.is_refused {
        let (request, object) = (format!("accept-loss {name}"), format!("the loss in keyspace {name}"));
        deeds.push(Deed::new("loss", &request, ("accepted", &object), "").because(cause));
    }
    deeds
}

/// The event for a request that leaves no trace in the table.
pub(super) fn of_intent(intent @ Intent { user, action, detail }: &Intent) -> Option<Event> {
    let object = match action.as_str() {
        "repair" => "a repair",
        "erase" => "an erasure",
        "backup" if detail.starts_with("cut") => "a backup",
        _ if intent.injects() => "a fault injection",
        _ if intent.heals() => "the end of the injected faults",
        _ => return None,
    };
    Some(Event { user: user.clone(), ..Deed::new("request", "", ("requested", object), "").event })
}

pub(crate) fn of_status(before: &ClusterStatus, now: &ClusterStatus) -> Vec<Event> {
    let mut events = Vec::new();
    let mut tell = |kind: &'static str, tone, node, text| events.push(Event::new(kind, tone, node, text));
    if before.epoch != now.epoch {
        tell("epoch", Tone::Info, None, format!("the table has epoch {}", now.epoch));
    }
    match (before.serving, now.serving) {
        (false, true) => tell("serving", Tone::Good, None, "the cluster serves".to_owned()),
        (true, false) => tell("serving", Tone::Bad, None, "the cluster does not serve".to_owned()),
        (true, true) | (false, false) => {}
    }
    match (before.moving, now.moving) {
        (0, 1..) => tell("moving", Tone::Info, None, format!("{} sectors begin to move", now.moving)),
        (1.., 0) => tell("moving", Tone::Good, None, "all sectors are where they belong".to_owned()),
        (_, _) => {}
    }
    let old: BTreeMap<NodeId, &NodeStatus> = before.nodes.iter().map(|node| (node.node, node)).collect();
    for node in &now.nodes {
        match old.get(&node.node) {
            Some(old) => node_changes(old, node, &mut tell),
            None => tell("node", Tone::Good, Some(node.node), format!("node {} has joined", node.node)),
        }
    }
    for id in old.keys().filter(|id| now.nodes.iter().all(|node| node.node != **id)) {
        tell("node", Tone::Info, Some(*id), format!("node {id} is no member any more"));
    }
    events
}

fn node_changes(
    before: &NodeStatus,
    now: &NodeStatus,
    tell: &mut impl FnMut(&'static str, Tone, Option<NodeId>, String),
) {
    let (id, node) = (now.node, Some(now.node));
    if before.health != now.health {
        let tone = match now.health {
            Health::Up => Tone::Good,
            Health::Suspected => Tone::Info,
            Health::CutOff | Health::Down => Tone::Bad,
        };
        tell("node", tone, node, format!("node {id} is {}", now.health));
    }
    if before.incarnation != now.incarnation && before.incarnation.0 != 0 {
        tell("node", Tone::Info, node, format!("node {id} has restarted, or has dropped sectors"));
    }
    if before.state != now.state {
        let tone = if now.state == MemberState::Lost { Tone::Bad } else { Tone::Info };
        tell("node", tone, node, format!("node {id} is {}", word(now.state)));
    }
    match (before.vitals.hint_bytes, now.vitals.hint_bytes) {
        (0, 1..) => {
            tell("hints", Tone::Info, node, format!("node {id} holds hints for a node that is away"));
        }
        (1.., 0) => tell("hints", Tone::Good, node, format!("node {id} no longer holds hints")),
        (_, _) => {}
    }
    match (before.vitals.damaged, now.vitals.damaged) {
        (0, 1..) => tell("repair", Tone::Bad, node, format!("node {id} has found its log damaged")),
        (1.., 0) => tell("repair", Tone::Good, node, format!("node {id} has all its copies again")),
        (_, _) => {}
    }
    match (before.vitals.room, now.vitals.room) {
        (Room::Enough, Room::Low | Room::Full) => {
            tell("disk", Tone::Bad, node, format!("the disk of node {id} has no room for more values"));
        }
        (Room::Low | Room::Full, Room::Enough) => {
            tell("disk", Tone::Good, node, format!("the disk of node {id} has room again"));
        }
        (Room::Enough, Room::Enough) | (Room::Low | Room::Full, Room::Low | Room::Full) => {}
    }
    match (before.vitals.refused, now.vitals.refused) {
        (0, 1..) => {
            tell("load", Tone::Bad, node, format!("node {id} cannot keep up, and refuses requests"));
        }
        (1.., 0) => tell("load", Tone::Good, node, format!("node {id} keeps up again")),
        (_, _) => {}
    }
}
