//! Picks the server for a read or write: the contact node, or an owner from the table.

use super::budget::Jitter;
use super::servers::Servers;
use crate::client::io::{Routing, ServerId};
use crate::limits::{CLIENT_CONTACTS_KEPT_MS, CLIENT_EXPLORE_ONE_IN, PEER_SUSPECT_MS};
use crate::ring::Table;
use crate::types::{Instant, NodeId, Now};
use crate::wire::client::Terms;
use std::collections::BTreeMap;

/// What the client knows of the cluster.
#[derive(Debug, Default)]
pub(crate) struct Route {
    mode: Routing,
    /// Contact nodes, in the order the cluster listed them.
    contacts: Vec<ServerId>,
    /// The index in `contacts` of the node that currently gets the client's requests.
    at: usize,
    /// Whether a request for contacts is in flight.
    pub(crate) asking_contacts: bool,
    /// When contacts were last requested.
    pub(crate) asked: Option<Instant>,
    /// When to redial the contacts, after all of them refused connections.
    pub(crate) round: Option<Instant>,
    table: Option<Table>,
    /// The server id of each node in the table.
    owners: BTreeMap<NodeId, ServerId>,
    /// Whether a request for the table is in flight.
    pub(crate) asking_table: bool,
    /// After a failure to fetch the routing table, requests go to a contact node, which forwards them, until this time.
    tableless_until: Instant,
}

/// The routing decision for one request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Pick {
    /// Send the request.
    Server {
        server: ServerId,
        /// Whether the server was chosen from the table, as an owner of the key.
        direct: bool,
    },
    /// No node to send the request to (contact) is known, or all have just failed. Request a new list of them, then
    /// pick again.
    AskContacts {
        /// When the first failed contact may be tried again.
        or_at: Option<Instant>,
    },
    /// Request the table, then pick again.
    AskTable,
}

impl Route {
    pub(crate) fn new(mode: Routing) -> Self {
        Self { mode, ..Self::default() }
    }

    /// Replaces the contacts. An empty list is ignored. A node that is cut off lists only itself. So if no node in the
    /// new list can serve, the earlier contacts that have not failed are appended to it.
    pub(crate) fn set_contacts(&mut self, mut contacts: Vec<ServerId>, servers: &Servers, now: Now) {
        if contacts.is_empty() {
            return;
        }
        let serves = |&id: &ServerId| !servers.is_doubted(id, now);
        if !contacts.iter().any(serves) {
            self.contacts.retain(|&id| !contacts.contains(&id) && !servers.has_failed(id));
            contacts.append(&mut self.contacts);
        }
        self.at = contacts.iter().position(serves).unwrap_or(0);
        self.contacts = contacts;
    }

    /// Replaces the table if this one is newer.
    pub(crate) fn set_table(&mut self, table: Table, servers: &mut Servers) {
        if self.table.as_ref().is_some_and(|held| held.epoch >= table.epoch) {
            return;
        }
        self.owners = table.present().map(|(node, member)| (node, servers.way_to(&member.addr))).collect();
        self.table = Some(table);
    }

    /// Removes a strong keyspace from the client's copy of the routing table, because its name now belongs to another
    /// keyspace.
    pub(crate) fn forget_strong(&mut self, name: &str) {
        if let Some(table) = &mut self.table
            && let Some((id, _)) = table.keyspace(name).filter(|(id, _)| id.is_strong())
        {
            table.keyspaces.remove(&id);
        }
    }

    /// Records that no table could be fetched.
    pub(crate) fn go_without_table(&mut self, now: Now) {
        self.tableless_until = now.mono.after_ms(PEER_SUSPECT_MS);
    }

    /// The client's copy of the table.
    pub(crate) fn table(&self) -> Option<&Table> {
        self.table.as_ref()
    }

    /// Whether requests are routed by the table.
    pub(crate) fn uses_table(&self) -> bool {
        self.mode != Routing::Forwarder
    }

    /// The latest list of contacts.
    pub(crate) fn contacts(&self) -> &[ServerId] {
        &self.contacts
    }

    /// Whether the list of contact nodes is old enough to request it again after a refusal. The list has only the nodes
    /// that were up when it was made. All of those may be cut off by now, while others could serve.
    pub(crate) fn may_lack_contacts(&self, now: Now) -> bool {
        self.asked.is_some_and(|at| now.mono >= at.after_ms(CLIENT_CONTACTS_KEPT_MS))
    }

    /// Every known node, contacts first.
    pub(crate) fn known(&self) -> impl Iterator<Item = ServerId> + '_ {
        self.contacts.iter().chain(self.owners.values()).copied()
    }

    /// Picks a server. `avoid` has just refused or lost this request. Unless `by_table` is set, the pick is a
    /// contact.
    pub(crate) fn pick(
        &mut self,
        terms: &Terms,
        avoid: Option<ServerId>,
        by_table: bool,
        servers: &Servers,
        jitter: &mut Jitter,
        now: Now,
    ) -> Pick {
        if by_table && self.uses_table() {
            if self.table.is_none() && self.tableless_until <= now.mono {
                return Pick::AskTable;
            }
            if let Some(server) = self.pick_owner(terms, avoid, servers, jitter, now) {
                return Pick::Server { server, direct: true };
            }
        }
        self.pick_contact(avoid, servers, now)
    }

    /// Whether requests for the keys of this owner may be sent to it now.
    pub(crate) fn may_ask(&self, node: NodeId, servers: &Servers, now: Now) -> bool {
        self.owners.get(&node).is_some_and(|&id| servers.is_prompt(id, now))
    }

    /// An owner of the key that is neither slow nor in backoff, if there is one.
    fn pick_owner(
        &self,
        terms: &Terms,
        avoid: Option<ServerId>,
        servers: &Servers,
        jitter: &mut Jitter,
        now: Now,
    ) -> Option<ServerId> {
        let table = self.table.as_ref()?;
        let keyspace = table.keyspace(&terms.keyspace);
        let n = usize::from(keyspace.map_or(table.n, |(_, keyspace)| keyspace.settings.n));
        let shard = (keyspace.map(|(id, _)| id).unwrap_or_default(), table.sector_of(&terms.key));
        // Strong requests go to the leader first. Reads with R = 1 need no leader, and would only add to its load.
        let led = keyspace.filter(|(id, _)| id.is_strong() && terms.quorum != 1);
        let mut leaders = led.map(|_| table.leaders_of(shard));
        let owners: Vec<_> = table
            .home_sector(shard)
            .holders(n)
            .map(|holder| leaders.as_mut().and_then(Iterator::next).unwrap_or(holder))
            .filter_map(|node| self.owners.get(&node).copied())
            .filter(|&id| Some(id) != avoid && servers.is_prompt(id, now))
            .collect();
        match self.mode {
            Routing::Forwarder | Routing::Direct => owners.first().copied(),
            Routing::Fastest => {
                // Sometimes pick at random, or an owner that was once slow would never be measured again.
                if jitter.below(CLIENT_EXPLORE_ONE_IN) == 0 {
                    let at = jitter.below(owners.len() as u64);
                    return usize::try_from(at).ok().and_then(|at| owners.get(at).copied());
                }
                owners.into_iter().min_by_key(|&id| servers.latency_us(id))
            }
        }
    }

    /// The current contact, or the next one that is not in backoff. A slow contact is the last resort.
    fn pick_contact(&mut self, avoid: Option<ServerId>, servers: &Servers, now: Now) -> Pick {
        let count = self.contacts.len();
        let order = (0..count).map(|step| (self.at + step) % count);
        let usable = order.filter(|&at| servers.is_usable(self.contacts[at], now));
        // Prefer a server that is not slow. Even `avoid`, which has just failed this request, is better than no server
        // or one that hangs.
        let rank =
            |&id: &ServerId| (servers.is_slow(id, now), servers.is_doubted(id, now), Some(id) == avoid);
        match usable.map(|at| self.contacts[at]).min_by_key(rank) {
            Some(server) => Pick::Server { server, direct: false },
            None => {
                let or_at = self.contacts.iter().map(|&id| servers.rests_until(id)).min();
                Pick::AskContacts { or_at }
            }
        }
    }

    /// Switches to the next contact if `failed` is the current one. Returns whether the list is exhausted, in
    /// which case the caller should request a new one.
    pub(crate) fn move_on(&mut self, failed: ServerId) -> bool {
        if self.contacts.get(self.at) != Some(&failed) {
            return false;
        }
        self.at += 1;
        if self.at < self.contacts.len() {
            return false;
        }
        self.at = 0;
        true
    }
}
