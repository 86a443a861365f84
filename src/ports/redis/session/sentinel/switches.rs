//! Publishes `+switch-master` when a name gets another master. Each node tells only its own subscribers.
//!
//! ```text
//! announced --another master is seen--> waiting --it has lasted--> published, and announced
//!     ^---------- the old one is back ------'      (published too, if a client was given the other meanwhile)
//! ```
//! The masters are looked up only while somebody subscribes or has just asked.

use super::master::Outlook;
use crate::limits::{SENTINEL_ASKED_MS, SENTINEL_LOOK_MS, SENTINEL_SETTLED_MS};
use crate::redis::session::addresses::Address;
use crate::redis::session::host::{Host, Options};
use crate::redis::session::pubsub::Readers;
use bytes::Bytes;
use core::net::IpAddr;
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_values::SWITCH_MASTER;
use std::collections::{BTreeMap, BTreeSet};

/// What this node has told Sentinel's clients, and who listens for changes.
#[derive(Debug, Default)]
pub(in crate::redis::session) struct Switches {
    /// The clients by the address at which they have reached this node, on which their master's address depends.
    audiences: BTreeMap<IpAddr, Audience>,
    /// When to look up the masters next; `None` if there is no audience.
    look_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Audience {
    /// The open connections that have subscribed to the channel, or on the sentinel's port to anything.
    listeners: BTreeSet<ConnId>,
    /// Until this time, a client that has asked for a master may be about to subscribe.
    asked_until: Instant,
    /// The state of each name, by its position in the settings.
    names: BTreeMap<usize, Tracker>,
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
    /// Registers a connection for `+switch-master` messages. It gets one only if it is subscribed to the channel when
    /// the message is published. `local` is the address at which it has reached this node.
    pub(in crate::redis::session) fn listen(&mut self, now: Instant, local: IpAddr, conn: ConnId) {
        self.audience(now, local).listeners.insert(conn);
    }

    /// Forgets a connection that has closed.
    pub(in crate::redis::session) fn forget(&mut self, local: IpAddr, conn: ConnId) {
        if let Some(audience) = self.audiences.get_mut(&local) {
            audience.listeners.remove(&conn);
        }
    }

    /// Notes that a client was given this master for the name at position `at`.
    pub(super) fn note_answer(&mut self, now: Instant, local: IpAddr, at: usize, master: &Address) {
        let audience = self.audience(now, local);
        audience.asked_until = now.after_ms(SENTINEL_ASKED_MS);
        audience.names.entry(at).or_default().note_answer(master);
    }

    /// Looks up the masters, and publishes the switches that are due.
    pub(in crate::redis::session) fn look(
        &mut self,
        host: &dyn Host,
        options: &Options,
        readers: &mut Readers<'_>,
    ) {
        let now = readers.now;
        self.audiences.retain(|_, audience| !audience.listeners.is_empty() || now < audience.asked_until);
        self.look_at = (!self.audiences.is_empty()).then(|| now.after_ms(SENTINEL_LOOK_MS));
        for (&local, Audience { listeners, names, .. }) in &mut self.audiences {
            let outlook = Outlook::new(host, options, local);
            for (at, name) in options.sentinel.names.iter().enumerate() {
                let master = outlook.as_ref().and_then(|outlook| outlook.master(name));
                let switch = names.entry(at).or_default().see(now, master.map(|master| master.address));
                let Some(Switch { old, new }) = switch else { continue };
                let message = format!("{name} {} {} {} {}", old.host, old.port, new.host, new.port);
                log::info!("{SWITCH_MASTER} {message}");
                readers.push_local(listeners, SWITCH_MASTER, &Bytes::from(message));
            }
        }
    }

    /// When [`look`](Self::look) is next due.
    #[inline]
    pub(in crate::redis::session) fn deadline(&self) -> Option<Instant> {
        self.look_at
    }

    fn audience(&mut self, now: Instant, local: IpAddr) -> &mut Audience {
        self.audiences.entry(local).or_insert_with(|| {
            self.look_at = Some(now);
            Audience::default()
        })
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
