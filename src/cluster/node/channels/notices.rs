//! Keyspace notifications: the setting that the nodes pass to each other, the messages for committed events, and the
//! notice that some may be lost.

use super::{Channels, HERE, reached};
use crate::env::Env;
use crate::requests::Strong;
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::Health;
use gtstore_protocol::wire::peer::{Audience, Item, Notify, Publication};
use gtstore_values::events::Classes;
use gtstore_values::register::is_reserved;
use gtstore_values::single_key::EMPTY_KEY;

/// The prefix of the names of the keyspaces that hold Redis' numbered databases.
const NUMBERED: &str = "redis-";

impl Channels {
    /// Applies a client's setting of `notify-keyspace-events`. It is stamped above the latest known setting, whatever
    /// the clocks say.
    pub(super) fn configure(&mut self, ticket: u64, classes: u16, env: &mut Env) {
        let stamp = env.base.now.wall.0.max(self.interest.notify.stamp.saturating_add(1));
        (self.interest.notify, env.base.classes) = (Notify { stamp, classes }, Classes(classes));
        self.tell(Some(ticket), env);
    }

    /// Takes a peer's setting if it is later, and passes it on: the node where it was set may die before all have it.
    pub(crate) fn adopt(&mut self, notify: Notify, env: &mut Env) {
        if notify > self.interest.notify {
            self.follow_table(env);
            (self.interest.notify, env.base.classes) = (notify, Classes(notify.classes));
            self.tell(None, env);
            self.flush(env);
        }
    }

    /// The latest setting by a client; the default if there has been none.
    pub(crate) fn notify(&self) -> Notify {
        self.interest.notify
    }

    /// Sends what this turn has announced and committed. Also asks the peers for what the PUBLISH of a script has
    /// lacked in this turn: their subscription filters, and their receivers.
    #[inline]
    pub(crate) fn end_turn(&mut self, strong: &Strong, env: &mut Env) {
        // A question must come before the changes of subscriptions that have waited for its script.
        self.ask_receivers(env);
        if self.grant_wishes(strong, env) || !env.base.news.is_empty() {
            self.follow_table(env);
            self.flush(env);
        }
        if std::mem::take(&mut env.base.has_lost_events) && env.base.view.level() >= Level::THIRTEEN {
            self.follow_table(env);
            self.send(None, Item::LostEvents, env);
            self.flush(env);
        }
        if env.base.listeners.is_missed.take() {
            self.gather_listeners(env);
        }
    }

    /// Looks for peers that have gone down or restarted since the last look. Any of them may have led some keys, and
    /// then had the only copy of their notifications.
    pub(super) fn notice_failed_peers(&mut self, env: &Env) {
        // To a node that is cut off, peers that still serve look down too.
        let (can_tell, mut has_failed) = (2 * reached(env) >= self.links.len(), false);
        for (&node, link) in self.links.iter_mut().filter(|(node, _)| **node != HERE) {
            let life = env.peers.life_of(node).or(link.life);
            let is_down = can_tell && env.peers.health(node) == Health::Down;
            has_failed |= !link.is_down && (is_down || (link.life.is_some() && link.life != life));
            (link.life, link.is_down) = (life, is_down);
        }
        if has_failed {
            self.doubt_events(env);
        }
    }

    /// Has the Redis port close this node's subscribers of keyspace notifications.
    pub(super) fn doubt_events(&mut self, env: &Env) {
        let is_heard = env.base.classes.is_on() && !self.interest.filter.is_empty();
        if let Some(link) = self.links.get_mut(&HERE).filter(|_| is_heard)
            && !env.is_planted(Mutant::ListenPastFailure)
        {
            link.outbound.push(env.now(), Item::LostEvents, env.base.options.budget);
        }
    }

    pub(super) fn publish_events(&mut self, env: &mut Env) {
        let classes = env.base.classes;
        for (parcel, keyspace, key, event) in std::mem::take(&mut env.base.news.events) {
            let keyspace = env.table().and_then(|table| table.keyspaces.get(&keyspace));
            // Skip a deleted keyspace: its name is empty, which the access check would take for `default`.
            let keyspace = keyspace.filter(|it| !it.is_draining());
            let (Some(keyspace), Some(event)) = (keyspace.map(|it| &it.name), event.name()) else { continue };
            let Some(shown) = shown(&key) else { continue };
            let number =
                keyspace.strip_prefix(NUMBERED).filter(|number| number.bytes().all(|it| it.is_ascii_digit()));
            let database = number.unwrap_or(keyspace).as_bytes();
            for (letter, kind, name, payload) in [
                (b'K', &b"__keyspace@"[..], shown, event.as_bytes()),
                (b'E', b"__keyevent@", event.as_bytes(), shown),
            ] {
                if classes.has(letter) {
                    // Copy the key, since a slice would keep the buffer of its whole batch alive.
                    let (keyspace, key) = (keyspace.clone(), Bytes::copy_from_slice(shown));
                    let message = Publication {
                        audience: Audience::Readers { keyspace, key },
                        channel: [kind, database, b"__:", name].concat().into(),
                        payload: Bytes::copy_from_slice(payload),
                    };
                    match parcel {
                        Some(spot) => self.parcels.add(spot, (None, Item::Message(message))),
                        None => self.send(None, Item::Message(message), env),
                    }
                }
            }
        }
    }
}

/// A key as clients name it; `None` for an internal key of the store.
fn shown(key: &[u8]) -> Option<&[u8]> {
    if key == EMPTY_KEY { Some(&[]) } else { (!is_reserved(key)).then_some(key) }
}
