//! Publishes Sentinel's events: when a name gets another master, and when another sentinel comes or goes. Each node
//! tells only its own subscribers.
//!
//! ```text
//! announced --another master is seen--> waiting --it has lasted--> published, and announced
//!     ^---------- the old one is back ------'      (published too, if a client was given the other meanwhile)
//! ```
//! The masters are looked up only while somebody subscribes or has just asked.

use super::master::Outlook;
use super::others::{Other, others};
use crate::limits::{SENTINEL_ASKED_MS, SENTINEL_LOOK_MS, SENTINEL_MUTE_MS, SENTINEL_SETTLED_MS};
use crate::redis::session::addresses::{Address, long_id};
use crate::redis::session::host::{Host, Options};
use crate::redis::session::pubsub::Readers;
use bytes::Bytes;
use core::net::SocketAddr;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, NodeId};
use gtstore_values::SWITCH_MASTER;
use std::collections::{BTreeMap, BTreeSet};

/// What this node has told Sentinel's clients, and who listens for changes.
#[derive(Debug, Default)]
pub(in crate::redis::session) struct Switches {
    /// The clients by the address at which they have reached this node, on which the addresses in the events depend.
    audiences: BTreeMap<SocketAddr, Audience>,
    /// When to look up the masters next; `None` if there is no audience.
    look_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Audience {
    /// The open connections that have subscribed to Sentinel's channels, or on the sentinel's port to anything.
    listeners: BTreeSet<ConnId>,
    /// Until this time, a client that has asked for a master may be about to subscribe.
    asked_until: Instant,
    /// The state of each name, by its position in the settings.
    names: BTreeMap<usize, Tracker>,
    /// Whether the listeners take each other sentinel to be up; `None` before this node has named a master.
    others: Option<BTreeMap<NodeId, bool>>,
    /// Since when this node has named no master at all.
    mute_since: Option<Instant>,
}

/// Decides when the subscribers are told of one name's master.
#[derive(Debug, Default)]
struct Tracker {
    /// The master that the subscribers are taken to know.
    announced: Option<Address>,
    /// A master other than `announced` that some client has been given since. If it does not last, a switch from it
    /// back to `announced` is published, so that this client returns.
    stray: Option<Address>,
    /// The master of the last look, and since when it has been that.
    seen: Option<(Address, Instant)>,
}

#[derive(PartialEq, Eq, Debug)]
struct Switch {
    old: Address,
    new: Address,
}

impl Switches {
    /// Registers a connection for Sentinel's events. It gets one only if it is subscribed to its channel when the
    /// event is published. `local` is the address at which it has reached this node.
    pub(in crate::redis::session) fn listen(&mut self, now: Instant, local: SocketAddr, conn: ConnId) {
        self.audience(now, local).listeners.insert(conn);
    }

    /// Forgets a connection that has closed.
    pub(in crate::redis::session) fn forget(&mut self, local: SocketAddr, conn: ConnId) {
        if let Some(audience) = self.audiences.get_mut(&local) {
            audience.listeners.remove(&conn);
        }
    }

    /// Notes that a client was given this master for the name at position `at`.
    pub(super) fn note_answer(&mut self, now: Instant, local: SocketAddr, at: usize, master: &Address) {
        let audience = self.audience(now, local);
        audience.asked_until = now.after_ms(SENTINEL_ASKED_MS);
        audience.names.entry(at).or_default().note_answer(master);
    }

    /// Looks up the masters, and publishes the events that are due.
    pub(in crate::redis::session) fn look(
        &mut self,
        host: &dyn Host,
        options: &Options,
        readers: &mut Readers<'_>,
    ) {
        let now = readers.now;
        self.audiences.retain(|_, audience| !audience.listeners.is_empty() || now < audience.asked_until);
        self.look_at = (!self.audiences.is_empty()).then(|| now.after_ms(SENTINEL_LOOK_MS));
        for (&local, audience) in &mut self.audiences {
            let (outlook, mut events) = (Outlook::new(host, options, local.ip()), Vec::new());
            let mut masters = Vec::new();
            for (at, name) in options.sentinel.names.iter().enumerate() {
                let master = outlook.as_ref().and_then(|outlook| outlook.master(name)).map(|it| it.address);
                let switch = audience.names.entry(at).or_default().see(now, master);
                events.extend(switch.iter().flat_map(|switch| switch.events(name)));
                masters.extend(master.map(|Address { host, port }| format!("{name} {host} {port}")));
            }
            if let Some(outlook) = outlook.as_ref().filter(|_| !masters.is_empty()) {
                audience.mute_since = None;
                for (channel, node, Address { host, port }) in
                    audience.see_others(others(host, options, local))
                {
                    let id = long_id(outlook.table, node);
                    events.extend(
                        masters.iter().map(|it| (channel, format!("sentinel {id} {host} {port} @ {it}"))),
                    );
                }
            } else if audience.mute_since.get_or_insert(now).after_ms(SENTINEL_MUTE_MS) <= now
                && !options.sentinel.names.is_empty()
                && !host.is_planted(Mutant::KeepSentinelListeners)
            {
                // Some clients listen at one sentinel only, and move to another only when that connection breaks.
                readers.end_local(&audience.listeners);
            }
            events.retain(|event| event.0 == SWITCH_MASTER || !host.is_planted(Mutant::OnlySwitchMaster));
            for (channel, message) in events {
                log::info!("{channel} {message}");
                readers.push_local(&audience.listeners, channel, &Bytes::from(message));
            }
        }
    }

    /// When [`look`](Self::look) is next due.
    #[inline]
    pub(in crate::redis::session) fn deadline(&self) -> Option<Instant> {
        self.look_at
    }

    fn audience(&mut self, now: Instant, local: SocketAddr) -> &mut Audience {
        self.audiences.entry(local).or_insert_with(|| {
            self.look_at = Some(now);
            Audience::default()
        })
    }
}

impl Audience {
    /// Takes the other sentinels as they are now. Returns the channel of each change since the last look.
    fn see_others(&mut self, others: Vec<Other>) -> Vec<(&'static str, NodeId, Address)> {
        let now =
            others.iter().filter(|other| other.address.is_some()).map(|other| (other.node, other.is_up));
        let Some(before) = self.others.replace(now.collect()) else { return Vec::new() };
        let change = |Other { node, address, is_up }| {
            let channel = match (before.get(&node), is_up) {
                (None, true) => "+sentinel",
                (Some(true), false) => "+sdown",
                (Some(false), true) => "-sdown",
                (None | Some(false), false) | (Some(true), true) => return None,
            };
            Some((channel, node, address?))
        };
        others.into_iter().filter_map(change).collect()
    }
}

impl Switch {
    /// The channels and messages that tell of this switch. As in Redis, the old master is then announced as a replica
    /// of the new one. That is the only event of an orderly failover to which node-redis listens.
    fn events(&self, name: &str) -> [(&'static str, String); 2] {
        let (Address { host, port }, new) = (&self.old, format!("{} {}", self.new.host, self.new.port));
        let replica = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        [
            (SWITCH_MASTER, format!("{name} {host} {port} {new}")),
            ("+slave", format!("slave {replica} {host} {port} @ {name} {new}")),
        ]
    }
}

impl Tracker {
    fn note_answer(&mut self, master: &Address) {
        if self.announced.get_or_insert_with(|| master.clone()) != master {
            self.stray = Some(master.clone());
        }
        self.seen.take_if(|(seen, _)| seen != master);
    }

    /// Takes the present master, if this node names one. Returns the switch to publish.
    fn see(&mut self, now: Instant, master: Option<&Address>) -> Option<Switch> {
        self.seen.take_if(|(seen, _)| Some(&*seen) != master);
        let master = master?;
        let &mut (_, since) = self.seen.get_or_insert_with(|| (master.clone(), now));
        let announced = self.announced.get_or_insert_with(|| master.clone());
        if now < since.after_ms(SENTINEL_SETTLED_MS) {
            return None;
        }
        let stray = self.stray.take();
        let old = if announced == master { stray? } else { std::mem::replace(announced, master.clone()) };
        Some(Switch { old, new: master.clone() })
    }
}
