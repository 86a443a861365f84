//! Turns what a server sees into events, and finds the user behind a change.
//!
//! The acting manager records for all. A node records only its own start, and what it sees while it has no manager.

use super::changes::{self, Deed};
use super::entry::{Body, Entry, Event, Intent, Tone};
use super::{Scene, Store};
use crate::history::limits::{CHECK_MS, GRACE_MS, INTENT_WAIT_MS, INTENTS_MAX, SAME_EVENT_MS};
use crate::report::checkup::State;
use crate::report::outlook::Verdict;
use gtstore_protocol::ring::{Level, Table};
use gtstore_protocol::types::{Health, Instant, NodeId};
use gtstore_protocol::wire::client::ClusterStatus;

const VERSION: &str = concat!("version ", env!("CARGO_PKG_VERSION"));

/// What a server is to the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Post {
    Node(NodeId),
    Acting,
    Standby,
}

pub(super) struct Witness {
    addr: String,
    has_started: bool,
    /// The post, and since when it is held.
    post: (Post, Instant),
    /// When a node last had a manager; `None` once the loss is recorded.
    linked_at: Option<Instant>,
    managers: usize,
    status: Option<ClusterStatus>,
    table: Option<Table>,
    intents: Vec<(Instant, Intent)>,
    /// Changes that wait for the intent behind them, with the time at which they were seen.
    deeds: Vec<((Instant, u64), Deed)>,
    pub(super) verdict: Option<Verdict>,
    check_at: Instant,
    check_gap_ms: u64,
}

impl Witness {
    pub(super) fn new(addr: &str, now: Instant) -> Self {
        Self {
            addr: addr.to_owned(),
            has_started: false,
            post: (Post::Standby, now),
            linked_at: Some(now),
            managers: 0,
            status: None,
            table: None,
            intents: Vec::new(),
            deeds: Vec::new(),
            verdict: None,
            check_at: now.after_ms(CHECK_MS.1),
            check_gap_ms: CHECK_MS.1,
        }
    }

    pub(super) fn intend(&mut self, now: Instant, intent: Intent) {
        self.intents.retain(|held| held.1 != intent);
        if self.intents.len() < INTENTS_MAX {
            self.intents.push((now, intent));
        }
    }

    /// Something has happened that may change the verdict.
    pub(super) fn stir(&mut self, now: Instant) {
        (self.check_at, self.check_gap_ms) = (self.check_at.min(now.after_ms(CHECK_MS.0)), CHECK_MS.0);
    }

    pub(super) fn wants_verdict(&mut self, now: Instant) -> bool {
        let is_due = self.check_at.max(self.post.1.after_ms(GRACE_MS)) <= now;
        if is_due {
            self.check_at = now.after_ms(self.check_gap_ms);
            self.check_gap_ms = (self.check_gap_ms * 2).min(CHECK_MS.1);
        }
        is_due
    }

    /// The events since the last look. `time` is the history's.
    pub(super) fn look(
        &mut self,
        (now, time): (Instant, u64),
        mut scene: Scene<'_>,
        store: &Store,
    ) -> Vec<Entry> {
        let entry = |at_ms, weight, event| Entry { at_ms, weight, body: Body::Event(Box::new(event)) };
        let mut entries: Vec<_> =
            self.start(scene.post, store).into_iter().map(|it| entry(time, 1, it)).collect();
        let weight = weight(&scene);
        // A clock that was ahead has left events in the future, which say nothing of the present.
        let until = time.saturating_add(SAME_EVENT_MS);
        let mut events = Vec::from_iter(self.of_managers(now, &scene));
        events.extend(self.of_status(now, scene.status.take()));
        if self.table.as_ref().is_none_or(|it| it.epoch != scene.table.epoch) {
            let before = self.table.replace(scene.table.clone()).filter(|_| weight.is_some());
            let deeds = before.iter().flat_map(|before| changes::of_table(before, scene.table));
            self.deeds.extend(deeds.map(|deed| ((now, time), deed)));
        }
        events.extend(self.verdict.take().and_then(|verdict| of_verdict(verdict, store, until)));
        // A partition also heals the nodes that are on none of its sides.
        if self.intents.iter().any(|it| it.1.injects()) {
            self.intents.retain(|it| !it.1.heals());
        }
        self.intents.retain(|(at, intent)| {
            let Some(event) = changes::of_intent(intent) else { return now < at.after_ms(SAME_EVENT_MS) };
            // One command may ask every node.
            let mut recent = store.events(time.saturating_sub(SAME_EVENT_MS)..=until).map(|it| it.1);
            let last = recent.find(|it| it.kind == event.kind && it.user == event.user);
            if !events.contains(&event) && last != Some(&event) {
                events.push(event);
            }
            false
        });
        // Each gets a millisecond of its own, which keeps their order.
        let events: Vec<_> =
            (1..).map(|at| time.saturating_add(at)).zip(events).chain(self.attribute(now)).collect();
        if let Some(weight) = weight {
            entries.extend(events.into_iter().map(|(at_ms, event)| entry(at_ms, weight, event)));
        }
        entries
    }

    /// This server's start, once the files have told of the one before.
    fn start(&mut self, post: Post, store: &Store) -> Option<Event> {
        if !store.is_loaded || std::mem::replace(&mut self.has_started, true) {
            return None;
        }
        let (node, name) = match post {
            Post::Node(node) => (Some(node), format!("node {node} has ")),
            Post::Acting | Post::Standby => (None, format!("the manager at {} has ", self.addr)),
        };
        let is_own = |it: &&Event| matches!(&*it.kind, "start" | "upgrade") && it.text.starts_with(&name);
        let (kind, text) = match store.events(0..=u64::MAX).map(|it| it.1).find(is_own) {
            None => ("start", name + "started"),
            Some(last) if last.cause == VERSION => ("start", name + "restarted"),
            Some(last) => ("upgrade", format!("{name}restarted, and no longer runs {}", last.cause)),
        };
        Some(Event { cause: VERSION.to_owned(), ..Event::new(kind, Tone::Info, node, text) })
    }

    /// A takeover, or a node's loss of all managers.
    fn of_managers(&mut self, now: Instant, scene: &Scene<'_>) -> Option<Event> {
        if std::mem::replace(&mut self.managers, scene.managers.len()) != self.managers {
            self.stir(now);
        }
        if self.post.0 != scene.post {
            self.post = (scene.post, now);
            if scene.post == Post::Acting && scene.table.managers.addrs.len() > 1 {
                let text = format!("the manager at {} has taken over", self.addr);
                return Some(Event::new("manager", Tone::Warn, None, text));
            }
        }
        let Post::Node(node) = scene.post else { return None };
        if !scene.managers.is_empty() || scene.table.level < Level::TEN {
            self.linked_at = Some(now);
        }
        self.linked_at.take_if(|at| at.after_ms(GRACE_MS) <= now)?;
        let event = Event::new("manager", Tone::Bad, None, "no manager answers".to_owned());
        Some(Event { cause: format!("as seen by node {node}"), ..event })
    }

    fn of_status(&mut self, now: Instant, status: Option<ClusterStatus>) -> Vec<Event> {
        let before = std::mem::replace(&mut self.status, status);
        let Some(status) = &mut self.status else { return Vec::new() };
        // A server that is new at its post has not heard the nodes yet.
        let is_new = now < self.post.1.after_ms(GRACE_MS);
        for row in status.nodes.iter_mut().filter(|row| is_new || row.health.is_up()) {
            row.health = Health::Up;
        }
        let Some(mut before) = before else { return Vec::new() };
        // The table and the nodes themselves tell more of these.
        before.epoch = status.epoch;
        for row in &mut before.nodes {
            if let Ok(at) = status.nodes.binary_search_by_key(&row.node, |it| it.node) {
                (row.state, row.incarnation) = (status.nodes[at].state, status.nodes[at].incarnation);
            }
        }
        let mut events = changes::of_status(&before, status);
        // One outage has every node hold hints. Their chart shows that.
        events.retain(|event| event.kind != "hints");
        for event in events.iter_mut().filter(|it| it.kind == "node" && it.tone == Tone::Bad) {
            event.cause = match self.post.0 {
                Post::Node(node) => format!("node {node} does not hear it"),
                Post::Acting | Post::Standby => "the manager does not hear it".to_owned(),
            };
        }
        if before.serving && !events.is_empty() {
            self.stir(now);
        }
        events
    }

    /// The changes that have waited long enough. If several users have asked for one, it names none.
    fn attribute(&mut self, now: Instant) -> Vec<(u64, Event)> {
        let due: Vec<_> = self.deeds.extract_if(.., |it| it.0.0.after_ms(INTENT_WAIT_MS) <= now).collect();
        let named = due.iter().map(|((_, time), deed)| {
            let mut users = self.intents.iter().filter(|it| deed.follows(&it.1)).map(|it| &it.1.user);
            let user = users.next().filter(|&first| users.all(|user| user == first));
            (*time, Event { user: user.cloned().unwrap_or_default(), ..deed.event.clone() })
        });
        let events = named.collect();
        let explains = |deeds: &[(_, Deed)], intent: &Intent| deeds.iter().any(|it| it.1.follows(intent));
        self.intents.retain(|it| !explains(&due, &it.1) || explains(&self.deeds, &it.1));
        events
    }
}

/// The weight of what this server sees; `None` if another records it. Without a manager, only the first node of a
/// majority shares its events later on, or there would be one from every node.
fn weight(scene: &Scene<'_>) -> Option<u32> {
    match scene.post {
        Post::Acting => Some(1),
        Post::Node(node) if scene.managers.is_empty() => {
            let nodes = &scene.status.as_ref()?.nodes;
            let up = || nodes.iter().filter(|it| it.health.is_up()).map(|it| it.node);
            let is_first = up().min() == Some(node) && 2 * up().count() > nodes.len();
            Some(u32::from(is_first && scene.table.level >= Level::TEN))
        }
        Post::Node(_) | Post::Standby => None,
    }
}

fn of_verdict(Verdict { state, is_split, sentence }: Verdict, store: &Store, until: u64) -> Option<Event> {
    let text = format!("the cluster is {}{}", if is_split { "partitioned and " } else { "" }, state.word());
    let tone = match state {
        State::Healthy => Tone::Good,
        State::Degraded => Tone::Warn,
        State::Unavailable => Tone::Bad,
    };
    let last = store.events(0..=until).find(|it| it.1.kind == "verdict");
    let is_news = last.is_none_or(|last| last.1.text != text);
    is_news.then(|| Event { cause: sentence, ..Event::new("verdict", tone, None, text) })
}
