//! Requests that create, change or delete keyspaces, and the end of a deleted strong keyspace.
//!
//! `ring::keyspaces` has the rules. A reply waits until the nodes have the new table, so that the client's next request
//! finds the change on any of them.

use super::durability::{promises_sync, synced_from};
use super::flush::Order;
use super::io::Output;
use super::leaders::Wish;
use super::seals::Requester;
use super::{Manager, ReplyAddress, TOO_LATE};
use crate::limits::QUEUED_CHANGES_MAX;
use gtstore_protocol::ring::{DatabaseOptions, Edit, KeyspaceChoice, KeyspaceSettings, LostCopies, Table};
use gtstore_protocol::types::{ConnId, Epoch, Instant, KeyspaceId, NodeId, Now};
use gtstore_protocol::wire::client::ClientReply;
use std::collections::BTreeSet;

/// How long a reply waits for nodes to get the new table, in milliseconds.
pub(super) const KEYSPACE_WAIT_MS: u64 = 1000;

/// A change of the keyspaces that is queued for the next table.
#[derive(Debug)]
pub(super) enum KeyspaceChange {
    Create(ReplyAddress, String, KeyspaceSettings),
    Edit(ReplyAddress, KeyspaceId, Edit),
    EndDraining(KeyspaceId),
    /// Creates the keyspace of a Redis database, which a node needs.
    Provide(String, DatabaseOptions),
    /// Seals the keyspace, if it still has this name.
    Seal(Requester, KeyspaceId, String),
    Flush(Order),
    Lead(Wish),
    /// A leader has found that some shards of this keyspace have lost their majority.
    Loss(KeyspaceId, LostCopies),
}

/// A granted request whose reply waits until the nodes know about it.
#[derive(Debug)]
pub(super) struct Granted {
    pub(super) reply_to: ReplyAddress,
    keyspace: KeyspaceId,
    pub(super) epoch: Epoch,
    pub(super) until: Instant,
    /// For a change to `sync`: the epoch that every owner must have stored.
    synced_from: Option<Epoch>,
}

impl KeyspaceChange {
    /// The connection whose closing drops this change from the queue, if any.
    pub(super) fn conn(&self) -> Option<ConnId> {
        match self {
            Self::Create(reply_to, ..)
            | Self::Edit(reply_to, ..)
            | Self::Seal(Requester::Client(reply_to), ..) => Some(reply_to.conn),
            Self::Seal(Requester::Node(conn), ..) | Self::Lead(Wish { conn, .. }) => Some(*conn),
            Self::EndDraining(_) | Self::Provide(..) | Self::Flush(_) | Self::Loss(..) => None,
        }
    }
}

impl Granted {
    fn new(reply_to: ReplyAddress, keyspace: KeyspaceId, epoch: Epoch, now: Instant) -> Self {
        Self { reply_to, keyspace, epoch, until: now.after_ms(KEYSPACE_WAIT_MS), synced_from: None }
    }
}

impl Manager {
    /// Queues a client's change of a keyspace. Returns the reply if it is refused at once.
    pub(super) fn queue_keyspace(&mut self, now: Instant, change: KeyspaceChange) -> Option<ClientReply> {
        if let KeyspaceChange::Create(reply_to, name, settings) = &change
            && self.storing.is_none()
            && self.granted.len() < QUEUED_CHANGES_MAX
            && let Some((keyspace, entry)) = self.table.keyspace(name)
            && entry.name == *name
            && (entry.settings, keyspace.is_strong()) == settings.resolved()
        {
            // The keyspace exists with these settings, so no new table is needed. Deployment scripts repeat the
            // creation at every start, perhaps while the whole cluster is still starting.
            self.granted.push(Granted::new(*reply_to, keyspace, self.table.epoch, now));
            return None;
        }
        let refusal = self.refuses_changes(now);
        self.queued.keyspaces.extend(refusal.is_none().then_some(change));
        refusal
    }

    /// A member needs the keyspace of a Redis database. Of several that ask at once, the first decides its settings.
    pub(super) fn note_wanted(&mut self, now: Instant, conn: ConnId, name: String, wanted: DatabaseOptions) {
        let is_queued =
            |change: &KeyspaceChange| matches!(change, KeyspaceChange::Provide(same, _) if *same == name);
        if self.members.on_connection(conn).is_some()
            && self.table.keyspace(&name).is_none()
            && self.refuses_changes(now).is_none()
            && !self.queued.keyspaces.iter().any(is_queued)
        {
            self.queued.keyspaces.push(KeyspaceChange::Provide(name, wanted));
        }
    }

    /// Makes the queued changes in the next table.
    pub(super) fn grant_keyspaces(&mut self, now: Now, next: &mut Table, replies: &mut Vec<Output>) {
        for change in std::mem::take(&mut self.queued.keyspaces) {
            let mut awaits_sync = false;
            let (reply_to, done) = match change {
                KeyspaceChange::EndDraining(id) => {
                    log::info!(
                        "no transaction needs the deleted keyspace {} any more: its data is dropped",
                        id.0
                    );
                    next.end_draining(id);
                    continue;
                }
                KeyspaceChange::Provide(name, wanted) => {
                    provide(next, &name, wanted, &self.away(now.mono, next));
                    continue;
                }
                KeyspaceChange::Loss(id, copies) => {
                    self.grant_loss(id, &copies, next);
                    continue;
                }
                KeyspaceChange::Lead(wish) => {
                    replies.extend(self.grant_leader(now.mono, wish, next));
                    continue;
                }
                KeyspaceChange::Flush(order) => {
                    replies.extend(self.grant_flush(now.mono, order, next));
                    continue;
                }
                KeyspaceChange::Create(reply_to, ..)
                | KeyspaceChange::Edit(reply_to, ..)
                | KeyspaceChange::Seal(Requester::Client(reply_to), ..)
                    if reply_to.has_given_up(now.mono) =>
                {
                    (reply_to, Err(TOO_LATE.to_owned()))
                }
                KeyspaceChange::Seal(requester, id, name) => {
                    replies.extend(self.grant_seal(now.mono, requester, id, name, next));
                    continue;
                }
                KeyspaceChange::Create(reply_to, name, settings) => {
                    let new = next.with_defaults(&name, settings);
                    let created = next.add_keyspace(&name, new, &self.away(now.mono, next));
                    (reply_to, created.map_err(|error| error.to_string()))
                }
                KeyspaceChange::Edit(reply_to, id, edit) => {
                    awaits_sync = promises_sync(next, id, &edit);
                    let allowed = match (&edit, awaits_sync) {
                        (&Edit::Lead(node), _) => self.check_can_lead(now.mono, node),
                        (&Edit::Limit(limits), _) => (self.check_value_limit(next.limits_of(id), limits))
                            .and_then(|()| self.check_all_up_for(now.mono, next, id, &edit)),
                        (_, true) => self.check_owners_can_sync(now.mono, next, id),
                        (_, false) => self.check_all_up_for(now.mono, next, id, &edit),
                    };
                    (reply_to, allowed.and_then(|()| edit_logged(next, id, &edit)))
                }
            };
            match done {
                Ok(keyspace) => {
                    let synced_from = awaits_sync.then(|| synced_from(next, keyspace));
                    self.granted.push(Granted {
                        synced_from,
                        ..Granted::new(reply_to, keyspace, next.epoch, now.mono)
                    });
                }
                Err(text) => replies.push(reply_to.reply(ClientReply::Error(text))),
            }
        }
    }

    /// Replies to granted requests that are durable, once every connected node has the table or the wait has expired.
    pub(super) fn answer_granted(&mut self, now: Now, out: &mut Vec<Output>) {
        let (known, durable) = (self.members.lowest_epoch(now.mono), self.durable.0);
        for wait in std::mem::take(&mut self.granted) {
            let unsynced = wait.synced_from.and_then(|epoch| self.unsynced_owner(epoch));
            let is_known = unsynced.is_none() && known.is_none_or(|epoch| epoch >= wait.epoch);
            if wait.epoch > durable || (!is_known && now.mono < wait.until) {
                self.granted.push(wait);
                continue;
            }
            out.push(wait.reply_to.reply(match unsynced {
                None => ClientReply::KeyspaceCreated(wait.keyspace),
                Some(node) => ClientReply::Error(format!(
                    "the keyspace has durability sync for new writes, but node {node} {}",
                    Table::SYNC_UNCONFIRMED
                )),
            }));
        }
    }

    /// A node has found no open transaction in its copies of these keyspaces, under the table of `epoch`.
    ///
    /// An owner that is down may hold the only copy of a transaction's commit decision that is yet to be applied, so it
    /// is waited for. That is unnecessary if there is no other strong keyspace, whose keys the transaction could write.
    pub(super) fn note_drained(
        &mut self,
        now: Instant,
        conn: ConnId,
        epoch: Epoch,
        keyspaces: &[KeyspaceId],
    ) {
        let Some(node) = self.members.on_connection(conn).filter(|_| epoch == self.table.epoch) else {
            return;
        };
        let table = &self.table;
        self.drained.retain(|_, found_in| *found_in == epoch);
        let waits_for_all = table.keyspaces.iter().any(|(id, other)| id.is_strong() && !other.is_draining());
        let mut awaited = table.owners();
        awaited.retain(|&owner| !table.is_lost(owner) && (waits_for_all || self.members.is_up(owner, now)));
        for &id in keyspaces.iter().filter(|&&id| table.is_draining(id)) {
            self.drained.insert((id, node), epoch);
            let is_queued =
                |change: &KeyspaceChange| matches!(change, KeyspaceChange::EndDraining(same) if *same == id);
            if awaited.iter().all(|&owner| self.drained.contains_key(&(id, owner)))
                && !self.queued.keyspaces.iter().any(is_queued)
            {
                self.queued.keyspaces.push(KeyspaceChange::EndDraining(id));
            }
        }
    }
}

/// Creates the keyspace of a Redis database, unless a client has created it since the node asked.
fn provide(table: &mut Table, name: &str, options: DatabaseOptions, away: &BTreeSet<NodeId>) {
    if table.keyspace(name).is_some() {
        return;
    }
    let new = table.new_keyspace(name, KeyspaceChoice::database(Some(options)));
    match table.add_keyspace(name, new, away) {
        Ok(id) => log::info!("keyspace {}, {name:?}, is created for a Redis database", id.0),
        Err(error) => log::warn!("the keyspace of a Redis database cannot be created: {error}"),
    }
}

pub(super) fn edit_logged(table: &mut Table, id: KeyspaceId, edit: &Edit) -> Result<KeyspaceId, String> {
    let name = table.keyspaces.get(&id).map(|keyspace| keyspace.name.clone()).unwrap_or_default();
    table.edit_keyspace(id, edit).map_err(|error| error.to_string())?;
    match edit {
        Edit::Seal(_) => {}
        Edit::AcceptLoss(seen) => {
            log::warn!("the losses of keyspace {}, {name:?}, up to epoch {seen} are accepted", id.0);
        }
        Edit::Delete | Edit::DeleteSealed { .. } => log::info!("keyspace {}, {name:?}, is deleted", id.0),
        Edit::Rename(new) | Edit::RenameSealed { name: new, .. } => {
            log::info!("keyspace {}, {name:?}, is renamed to {new:?}", id.0);
        }
        Edit::Limit(limits) => log::info!("keyspace {}, {name:?}, now has {limits}", id.0),
        Edit::Place(placement) => log::info!("keyspace {}, {name:?}, gets the placement {placement}", id.0),
        Edit::LostPops(lost_pops) => {
            log::info!("keyspace {}, {name:?}, is set to {lost_pops} lost pops", id.0);
        }
        Edit::Lead(node) => log::info!("keyspace {}, {name:?}, is now led by node {node}", id.0),
        Edit::Reads(reads) => log::info!("keyspace {}, {name:?}, now has {reads} reads", id.0),
        Edit::MarkCopy { .. } => log::info!("keyspace {}, {name:?}, is a mirror's read-only copy", id.0),
        Edit::Promote(_) => log::info!("keyspace {}, {name:?}, is promoted, and takes writes", id.0),
        Edit::Resize(_) if let Some(n) = table.next_n(id) => {
            log::info!("keyspace {}, {name:?}, is changing to n {n}", id.0);
        }
        Edit::Set(settings) | Edit::Resize(settings) => {
            let KeyspaceSettings { r, w, durability, .. } = settings;
            log::info!("keyspace {}, {name:?}, now has r {r}, w {w}, {durability}", id.0);
        }
    }
    Ok(id)
}
