//! The two watches of a mirror.

use crate::trouble::watcher::WatchClient;
use crate::world::World;
use gtstore_engine::testing::Rng;
use gtstore_mirror::Side;
use gtstore_mirror::limits::WAIT_MS;
use gtstore_protocol::client::Error;
use gtstore_protocol::client::watcher::{Manner, Watcher};
use gtstore_protocol::wire::watch::{Batch, Subject, WatchFrom, Watched};

#[derive(Default)]
pub(super) struct Watchers {
    /// The client of each watch, indexed by [`Side`].
    clients: [WatchClient; 2],
}

impl Watchers {
    pub(super) fn begin(
        &mut self,
        side: Side,
        (keyspace, from, manner): (&str, WatchFrom, Manner),
        world: &mut World,
        rng: &mut Rng,
    ) {
        self.end(side, world);
        let subject = Subject { keyspace: keyspace.to_owned(), keys: Watched::prefix("") };
        let client = &mut self.clients[side as usize];
        *client = WatchClient::new(Watcher::new(WAIT_MS).in_manner(manner), None);
        client.begin(subject, from, world, rng);
    }

    pub(super) fn end(&mut self, side: Side, world: &mut World) {
        std::mem::take(&mut self.clients[side as usize]).break_connection(world);
    }

    /// Takes the batch that has arrived, if any, and then requests the next one.
    pub(super) fn take(
        &mut self,
        side: Side,
        world: &mut World,
        rng: &mut Rng,
    ) -> Option<Result<Batch, Error>> {
        self.clients[side as usize].take(world, rng)
    }

    /// One turn of both clients.
    pub(super) fn turn(&mut self, world: &mut World, rng: &mut Rng) {
        self.clients.iter_mut().for_each(|client| client.turn(world, rng));
    }
}
