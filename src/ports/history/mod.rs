//! The cluster's history: a day of series, and the last events. Every server keeps a copy, whether or not a web
//! console is open.
//!
//! ```text
//! node --own rows, users' requests--> acting manager --sums, events--> every node and standby
//! ```
//! Every server has a [`Recorder`], which never affects what the server does. The gateway only reads its [`Store`].
//!
//! Every 5 seconds a node makes a *row* of its figures, and every minute the mean of those rows. The acting manager
//! adds the nodes' rows up to the cluster's row.
//!
//! - Rows travel only on the links to and between managers. So no node asks another, and no new right is needed.
//! - Of two rows for one step, the one that covers more readings wins. So a node's death cannot lower the past, and a
//!   late row corrects a sum.
//! - Each new link sends all that its server has, newest first. That fills the gap after a manager's outage, gives a
//!   new node the past, and replaces a damaged file.
//! - Times are those of the acting manager. A node with a wrong clock would otherwise fall out of the sums.
//!
//! While no manager acts, a node records only itself. The sums follow later, except the sizes of keyspaces. A node that
//! is killed loses its last step, and a change in a manager's last two seconds may get no event. Any member can send an
//! event, so the audit trail is the record to rely on.
//!
//! | file | owns |
//! |---|---|
//! | `entry` | rows and events, and their bytes in messages and files |
//! | `store` | the entries in memory, their merge and their bounds |
//! | `timeline` | the sorted entries of one series, or the sorted events |
//! | `figures` | the columns of a row: measuring them, and adding them up |
//! | `changes`, `witness` | the events between two statuses or tables; who records them, and with which user |
//! | `returns` | the events for popped elements that were returned, and their pace |
//! | `failovers` | the changes of the Redis databases' masters: their count, and their events |
//! | `link` | what one other server is still to be sent |

pub(crate) mod changes;
pub mod entry;
mod failovers;
pub(crate) mod figures;
pub(crate) mod limits;
mod link;
mod returns;
mod store;
#[cfg(test)]
mod tests;
mod timeline;
mod witness;

pub use failovers::Masters;
pub use figures::{PortCounts, Reading};
pub use gtstore_admin::outlook::Verdict;
pub use store::{SharedStore, Store};
pub use witness::Post;

use crate::history::limits::{
    INTENTS_MAX, KEYSPACES_KEPT, LINKS_MAX, LOOK_MS, SEND_MS, SUM_DELAY_MS, SUMS_PER_TICK, SWEEPS_PER_TICK,
};
use entry::{Entry, HistoryMessage, Intent, Letter, Row, Source, Step, Track};
use gtstore_admin::survey::Replies;
use gtstore_admin::usage::size_of;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{ClusterId, ConnId, Instant, KeyspaceId, NodeId, Now};
use gtstore_protocol::wire::StorageUse;
use gtstore_protocol::wire::client::ClusterStatus;
use link::Link;
use std::collections::{BTreeMap, BTreeSet};
use witness::Witness;

/// What a server knows at one moment.
pub struct ServerState<'a> {
    pub post: Post,
    pub table: &'a Table,
    /// The server's view of the cluster; `None` at a standby manager.
    pub status: Option<ClusterStatus>,
    /// The connections to managers that can read a [`HistoryMessage`].
    pub managers: Vec<ConnId>,
    /// At a node: for each keyspace, when the node last continued to serve it after a possible loss of writes.
    pub losses: BTreeMap<KeyspaceId, Instant>,
    /// At a node: the master that it names for each Redis database.
    pub masters: Vec<(KeyspaceId, NodeId)>,
}

/// One server's part in the history of one cluster.
pub struct Recorder {
    cluster: ClusterId,
    store: SharedStore,
    witness: Witness,
    post: Post,
    links: BTreeMap<ConnId, Link>,
    /// The end of the last measured interval in milliseconds, and the node's counters at that time.
    reading: Option<(u64, Reading)>,
    /// The number of members that this server cannot reach.
    unheard: u32,
    /// Users' requests that have not been sent to the acting manager yet.
    intents: Vec<Intent>,
    /// At the acting manager: the intervals whose cluster-wide sum must be recomputed because a node's row has arrived.
    /// `usage` has what the nodes have lately reported that they store.
    unsummed: BTreeSet<(u64, Step)>,
    usage: Replies<StorageUse>,
    unsaved: Vec<Entry>,
    look_at: Instant,
    send_at: Instant,
}

impl Recorder {
    /// Creates a recorder. `addr` is this server's address, by which events name it if it is a manager.
    #[must_use]
    pub fn new(cluster: ClusterId, store: SharedStore, addr: &str, now: Instant) -> Self {
        Self {
            cluster,
            store,
            witness: Witness::new(addr, now),
            post: Post::Standby,
            links: BTreeMap::new(),
            reading: None,
            unheard: 0,
            intents: Vec::new(),
            unsummed: BTreeSet::new(),
            usage: Replies::new(),
            unsaved: Vec::new(),
            look_at: Instant(0),
            send_at: Instant(0),
        }
    }

    /// Records the events since the last call. At the acting manager it also brings the cluster's sums up to date.
    pub fn look(&mut self, now: Now, server_state: ServerState<'_>) {
        let shared = self.store.clone();
        let store = &mut *shared.lock();
        if std::mem::replace(&mut self.post, server_state.post) != server_state.post
            && server_state.post == Post::Acting
        {
            store.offset_ms = 0;
            // The previous manager may have passed on the nodes' rows without their sum.
            self.unsummed.extend(store.steps_without_sum());
        }
        let time = store.time(now);
        // Schedule the next call just after a whole second, because the intervals of metrics end on whole seconds.
        self.look_at = now.mono.after_ms(LOOK_MS - time % LOOK_MS + 1);
        store.follow(server_state.table, time);
        for &conn in &server_state.managers {
            self.links.entry(conn).or_default();
        }
        let unheard =
            server_state.status.iter().flat_map(|it| &it.nodes).filter(|it| !it.health.is_up()).count()
                as u32;
        if std::mem::replace(&mut self.unheard, unheard) != unheard {
            self.links.values_mut().for_each(Link::greet);
        }
        if server_state.post == Post::Acting {
            self.add_up(store, time, server_state.table);
        }
        for entry in self.witness.look((now.mono, time), server_state, store) {
            self.keep(store, time, entry, None);
        }
    }

    /// Records a row of the node's metrics if a sampling interval has ended. `read` is called only then.
    pub fn measure(&mut self, now: Now, node: NodeId, read: impl FnOnce() -> Reading) {
        let shared = self.store.clone();
        let store = &mut *shared.lock();
        let time = store.time(now);
        let (end, source) = (Step::Fine.floor(time), Source::Node(node));
        if self.reading.as_ref().is_some_and(|last| last.0 == end) {
            return;
        }
        let reading = read();
        if let Some((_, last)) = &self.reading {
            let free = store.rows(Track::Series(Step::Coarse, source), 0..=end);
            let row = figures::measure(last, &reading, figures::fill_rate(free));
            self.keep_row(store, time, (source, end), row);
        }
        self.reading = Some((end, reading));
        self.links.values_mut().for_each(Link::greet);
    }

    /// Notes a request to change the cluster that this server has allowed, so that the change can be attributed to its
    /// user.
    pub fn intend(&mut self, now: Instant, intent: Intent) {
        if self.post == Post::Acting || self.links.is_empty() {
            self.witness.intend(now, intent);
        } else if self.intents.len() < INTENTS_MAX {
            self.intents.push(intent);
            self.links.values_mut().for_each(Link::greet);
            self.send_at = now;
        }
    }

    /// Notes popped elements that this node has returned, by keyspace. A later [`look`](Self::look) makes their event.
    pub fn note_returned(&mut self, returned: BTreeMap<String, u64>) {
        returned.into_iter().for_each(|(keyspace, elements)| self.witness.returns.add(keyspace, elements));
    }

    /// The masters of the Redis databases at the last [`look`](Self::look); empty at a manager.
    #[must_use]
    pub fn masters(&self) -> &Masters {
        &self.witness.masters
    }

    /// Whether a health check should begin now. [`judge`](Self::judge) takes its result.
    pub fn wants_verdict(&mut self, now: Instant) -> bool {
        self.post == Post::Acting && self.witness.wants_verdict(now)
    }

    pub fn judge(&mut self, verdict: Verdict) {
        self.witness.verdict = Some(verdict);
    }

    /// Takes another server's message.
    pub fn hear(&mut self, now: Now, conn: ConnId, HistoryMessage::Letter(letter): HistoryMessage) {
        if letter.cluster != self.cluster
            || (self.links.len() >= LINKS_MAX && !self.links.contains_key(&conn))
        {
            return;
        }
        let shared = self.store.clone();
        let store = &mut *shared.lock();
        let has_news = self.links.entry(conn).or_default().hear(&letter);
        if self.post == Post::Acting {
            if has_news {
                self.witness.stir(now.mono);
            }
            if let Some(usage) = letter.usage.filter(|_| self.usage.len() < LINKS_MAX) {
                self.usage.insert(letter.from, Ok(usage));
            }
            letter.intents.into_iter().for_each(|intent| self.witness.intend(now.mono, intent));
        } else if let Some(time) = letter.time {
            store.set_time(now, time);
        }
        let time = store.time(now);
        for entry in letter.entries {
            self.keep(store, time, entry, Some(conn));
        }
    }

    /// Builds the messages that are due to other servers. A connection for which `has_room` is false gets none, and its
    /// entries stay queued.
    pub fn letters(&mut self, now: Now, has_room: impl Fn(ConnId) -> bool) -> Vec<(ConnId, HistoryMessage)> {
        let store = self.store.lock();
        let (intents, mut sweeps, mut letters) = (std::mem::take(&mut self.intents), 0, Vec::new());
        self.send_at = now.mono.after_ms(SEND_MS);
        for (&conn, link) in self.links.iter_mut().filter(|link| has_room(*link.0)) {
            let may_sweep = sweeps < SWEEPS_PER_TICK;
            sweeps += usize::from(link.is_sweeping());
            let Some(entries) = link.next(now.mono, &store, may_sweep) else { continue };
            let letter = Letter {
                cluster: self.cluster,
                from: if let Post::Node(node) = self.post { node } else { NodeId(0) },
                time: (self.post == Post::Acting).then(|| store.time(now)),
                unheard: self.unheard,
                wanted: store.wanted.clone(),
                usage: self.reading.as_ref().map(|(_, reading)| reading.usage()),
                intents: intents.clone(),
                entries,
            };
            letters.push((conn, HistoryMessage::Letter(letter)));
        }
        letters
    }

    /// Forgets the link of a connection. Called when a message could not be sent because the connection has closed.
    pub fn forget(&mut self, conn: ConnId) {
        self.links.remove(&conn);
    }

    /// Takes the entries that have not been written to the files yet.
    pub fn take_unsaved(&mut self) -> Vec<Entry> {
        std::mem::take(&mut self.unsaved)
    }

    #[inline]
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    #[must_use]
    pub fn wants_look(&self, now: Instant) -> bool {
        self.look_at <= now
    }

    /// When `look` or `letters` must next be called.
    #[inline]
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.look_at.min(self.send_at)
    }

    /// Sums the nodes' rows into rows for the cluster, newest step first, and makes the rows of the largest keyspaces.
    fn add_up(&mut self, store: &mut Store, time: u64, table: &Table) {
        let over = time.saturating_sub(SUM_DELAY_MS);
        let due = self.unsummed.range(..=(over, Step::Coarse)).rev().take(SUMS_PER_TICK);
        for (end, step) in due.copied().collect::<Vec<_>>() {
            self.unsummed.remove(&(end, step));
            let rows = store.of_nodes(step, end);
            let weight = rows.iter().fold(0u32, |sum, row| sum.saturating_add(row.0));
            let row = figures::over_nodes(&rows.iter().map(|row| row.1).collect::<Vec<_>>());
            if weight > 0 {
                self.keep(store, time, Entry::row((step, Source::Cluster), end, weight, row), None);
            }
        }
        let end = Step::Fine.floor(over);
        if over - end >= LOOK_MS {
            return;
        }
        let usage = std::mem::take(&mut self.usage);
        let mut sizes: Vec<_> =
            table.keyspaces.keys().filter_map(|&id| Some((id, size_of(table, id, &usage)?))).collect();
        sizes.sort_by_key(|(_, size)| std::cmp::Reverse(size.bytes));
        for (id, size) in sizes.into_iter().take(KEYSPACES_KEPT) {
            let row = Row::of([size.keys as f32, size.bytes as f32]);
            self.keep_row(store, time, (Source::Keyspace(id), end), row);
        }
    }

    /// Stores a row of metrics at the fine resolution, and the per-minute row for the last complete minute.
    fn keep_row(&mut self, store: &mut Store, time: u64, (source, end): (Source, u64), row: Row) {
        self.keep(store, time, Entry::row((Step::Fine, source), end, 1, row), None);
        let minute = Step::Coarse.floor(end);
        let span = minute.saturating_sub(Step::Coarse.ms() - 1)..=minute;
        let rows: Vec<_> = store.rows(Track::Series(Step::Fine, source), span).map(|row| row.1).collect();
        if let Some(&last) = rows.last() {
            let row = if let Source::Node(_) = source { figures::over_time(&rows) } else { last.clone() };
            let entry = Entry::row((Step::Coarse, source), minute, rows.len() as u32, row);
            self.keep(store, time, entry, None);
        }
    }

    /// Stores an entry if it is new, and queues it for the links. Only the acting manager forwards entries that came
    /// from another server.
    fn keep(&mut self, store: &mut Store, time: u64, entry: Entry, from: Option<ConnId>) {
        if !store.merge(time, &entry) {
            return;
        }
        let acts = self.post == Post::Acting;
        if let (true, Track::Series(step, Source::Node(_))) = (acts, entry.track()) {
            self.unsummed.insert((entry.at_ms, step));
        }
        for (_, link) in self.links.iter_mut().filter(|link| from.is_none_or(|from| acts && from != *link.0))
        {
            link.offer(&entry);
        }
        self.unsaved.push(entry);
    }
}
