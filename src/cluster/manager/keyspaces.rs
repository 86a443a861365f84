//! Requests that create, change or delete keyspaces, and the end of a deleted strong keyspace.
//!
//! `ring::keyspaces` has the rules. A reply waits until the nodes have the new table, so that the client's next request
//! finds the change on any of them.

use super::flush::Wanted;
use super::io::Output;
use super::{Asker, Manager, TOO_LATE};
use crate::limits::WISHES_MAX;
use gtstore_protocol::ring::{Durability, Edit, KeyspaceSettings, Table};
use gtstore_protocol::types::{ConnId, Epoch, Instant, KeyspaceId, Now};
use gtstore_protocol::wire::client::ClientReply;

/// How long a reply waits for nodes to get the new table, in milliseconds.
pub(super) const KEYSPACE_WAIT_MS: u64 = 1000;

/// A change of the keyspaces that is queued for the next table.
#[derive(Debug)]
pub(super) enum KeyspaceWish {
    Create(Asker, String, KeyspaceSettings),
    Edit(Asker, KeyspaceId, Edit),
    EndDraining(KeyspaceId),
    /// A node needs it for a Redis database.
    Provide(String, Durability),
    Flush(Wanted),
}

/// A granted request whose reply waits until the nodes know about it.
#[derive(Debug)]
pub(super) struct Granted {
    pub(super) asker: Asker,
    keyspace: KeyspaceId,
    pub(super) epoch: Epoch,
    pub(super) until: Instant,
}

impl KeyspaceWish {
    pub(super) fn asker(&self) -> Option<Asker> {
        match self {
            Self::Create(asker, ..) | Self::Edit(asker, ..) => Some(*asker),
            Self::EndDraining(_) | Self::Provide(..) | Self::Flush(_) => None,
        }
    }
}

impl Granted {
    fn new(asker: Asker, keyspace: KeyspaceId, epoch: Epoch, now: Instant) -> Self {
        Self { asker, keyspace, epoch, until: now.after_ms(KEYSPACE_WAIT_MS) }
    }
}

impl Manager {
    /// Queues a client's wish. Returns the reply if it is refused at once.
    pub(super) fn queue_keyspace(&mut self, now: Instant, wish: KeyspaceWish) -> Option<ClientReply> {
        if let KeyspaceWish::Create(asker, name, settings) = &wish
            && self.storing.is_none()
            && self.granted.len() < WISHES_MAX
            && let Some((keyspace, entry)) = self.table.keyspace(name)
            && entry.name == *name
            && (entry.settings, keyspace.is_strong()) == settings.resolved()
        {
            // Scripts repeat the creation at every start, perhaps of the whole cluster. It needs no new table.
            self.granted.push(Granted::new(*asker, keyspace, self.table.epoch, now));
            return None;
        }
        let refusal = self.refuses_wishes(now);
        self.wishes.keyspaces.extend(refusal.is_none().then_some(wish));
        refusal
    }

    /// A member needs the keyspace of a Redis database. Of several that ask at once, the first decides the durability.
    pub(super) fn note_wanted(&mut self, now: Instant, conn: ConnId, name: String, durability: Durability) {
        let is_queued = |wish: &KeyspaceWish| matches!(wish, KeyspaceWish::Provide(same, _) if *same == name);
        if self.members.on_connection(conn).is_some()
            && self.table.keyspace(&name).is_none()
            && self.refuses_wishes(now).is_none()
            && !self.wishes.keyspaces.iter().any(is_queued)
        {
            self.wishes.keyspaces.push(KeyspaceWish::Provide(name, durability));
        }
    }

    /// Makes the queued changes in the next table.
    pub(super) fn grant_keyspaces(&mut self, now: Now, next: &mut Table, tell: &mut Vec<Output>) {
        for wish in std::mem::take(&mut self.wishes.keyspaces) {
            let (asker, done) = match wish {
                KeyspaceWish::EndDraining(id) => {
                    log::info!(
                        "no transaction needs the deleted keyspace {} any more: its data is dropped",
                        id.0
                    );
                    next.end_draining(id);
                    continue;
                }
                KeyspaceWish::Provide(name, durability) => {
                    provide(next, &name, durability);
                    continue;
                }
                KeyspaceWish::Flush(wanted) => {
                    tell.extend(self.grant_flush(now, wanted, next));
                    continue;
                }
                KeyspaceWish::Create(asker, ..) | KeyspaceWish::Edit(asker, ..)
                    if asker.has_given_up(now.mono) =>
                {
                    (asker, Err(TOO_LATE.to_owned()))
                }
                KeyspaceWish::Create(asker, name, settings) => {
                    (asker, next.create_keyspace(&name, settings).map_err(|error| error.to_string()))
                }
                KeyspaceWish::Edit(asker, id, edit) => {
                    let allowed = self.check_all_up_for(now.mono, next, id, &edit);
                    (asker, allowed.and_then(|()| edit_logged(next, id, &edit)))
                }
            };
            match done {
                Ok(keyspace) => self.granted.push(Granted::new(asker, keyspace, next.epoch, now.mono)),
                Err(text) => tell.push(asker.reply(ClientReply::Error(text))),
            }
        }
    }

    /// Replies to granted requests that are durable, once every connected node has the table or the wait has expired.
    pub(super) fn answer_granted(&mut self, now: Now, out: &mut Vec<Output>) {
        let (known, durable) = (self.members.lowest_epoch(now.mono), self.durable.0);
        let is_done = |wait: &mut Granted| {
            wait.epoch <= durable && (known.is_none_or(|epoch| epoch >= wait.epoch) || wait.until <= now.mono)
        };
        let done = self.granted.extract_if(.., is_done);
        out.extend(done.map(|wait| wait.asker.reply(ClientReply::KeyspaceCreated(wait.keyspace))));
    }

    /// A node has found no open transaction in its copies of these keyspaces, under the table of `epoch`.
    ///
    /// An owner that is away may hold the only copy of a verdict that is yet to be carried out, so it is waited for.
    /// That cannot matter if there is no other strong keyspace, whose keys the verdict could name.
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
                |wish: &KeyspaceWish| matches!(wish, KeyspaceWish::EndDraining(same) if *same == id);
            if awaited.iter().all(|&owner| self.drained.contains_key(&(id, owner)))
                && !self.wishes.keyspaces.iter().any(is_queued)
            {
                self.wishes.keyspaces.push(KeyspaceWish::EndDraining(id));
            }
        }
    }
}

fn provide(table: &mut Table, name: &str, durability: Durability) {
    match table.create_keyspace(name, KeyspaceSettings::strong(table.usual_n(), durability)) {
        Ok(id) => log::info!("keyspace {}, {name:?}, is created for a Redis database", id.0),
        Err(error) => log::warn!("the keyspace of a Redis database cannot be created: {error}"),
    }
}

fn edit_logged(table: &mut Table, id: KeyspaceId, edit: &Edit) -> Result<KeyspaceId, String> {
    let name = table.keyspaces.get(&id).map(|keyspace| keyspace.name.clone()).unwrap_or_default();
    table.edit_keyspace(id, edit).map_err(|error| error.to_string())?;
    match edit {
        Edit::Delete => log::info!("keyspace {}, {name:?}, is deleted", id.0),
        Edit::Rename(new) => log::info!("keyspace {}, {name:?}, is renamed to {new:?}", id.0),
        Edit::Limit(limits) => log::info!("keyspace {}, {name:?}, now has {limits}", id.0),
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
