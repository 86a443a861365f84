//! Keyspace notifications: the setting that the nodes tell each other, and the messages for committed events.

use super::Channels;
use crate::node::env::Env;
use crate::register::is_reserved;
use crate::values::batch::EMPTY_KEY;
use crate::values::events::Classes;
use bytes::Bytes;
use gtstore_protocol::wire::peer::{Audience, Item, Notify, Publication};

/// What the keyspaces of Redis' numbered databases begin with.
const NUMBERED: &str = "redis-";

impl Channels {
    /// A client has set the classes. It is later than all settings that this node knows, whatever the clocks say.
    pub(super) fn configure(&mut self, ticket: u64, classes: u16, env: &mut Env) {
        let stamp = env.base.now.wall.0.max(self.interest.notify.stamp.saturating_add(1));
        (self.interest.notify, env.base.classes) = (Notify { stamp, classes }, Classes(classes));
        self.tell(Some(ticket), env);
    }

    /// Takes a peer's setting if it is later, and passes it on: its origin may end before all have heard of it.
    pub(in crate::node) fn adopt(&mut self, notify: Notify, env: &mut Env) {
        if notify > self.interest.notify {
            self.follow_table(env);
            (self.interest.notify, env.base.classes) = (notify, Classes(notify.classes));
            self.tell(None, env);
            self.flush(env);
        }
    }

    /// The latest setting by a client; the default if there has been none.
    pub(in crate::node) fn notify(&self) -> Notify {
        self.interest.notify
    }

    /// Publishes the events that this turn has committed.
    #[inline]
    pub(in crate::node) fn end_turn(&mut self, env: &mut Env) {
        if !env.base.events.is_empty() {
            self.publish_events(env);
        }
    }

    fn publish_events(&mut self, env: &mut Env) {
        self.follow_table(env);
        let classes = env.base.classes;
        for (keyspace, key, event) in std::mem::take(&mut env.base.events) {
            let keyspace = env.table().and_then(|table| table.keyspaces.get(&keyspace));
            // A deleted keyspace has an empty name, which rights would take for `default`.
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
                    // A slice would keep its whole batch alive.
                    let (keyspace, key) = (keyspace.clone(), Bytes::copy_from_slice(shown));
                    let message = Publication {
                        audience: Audience::Readers { keyspace, key },
                        channel: [kind, database, b"__:", name].concat().into(),
                        payload: Bytes::copy_from_slice(payload),
                    };
                    self.send(None, Item::Message(message), env);
                }
            }
        }
        self.flush(env);
    }
}

/// A key as clients name it; none for one of the store's own.
fn shown(key: &[u8]) -> Option<&[u8]> {
    if key == EMPTY_KEY { Some(&[]) } else { (!is_reserved(key)).then_some(key) }
}
