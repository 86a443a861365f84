//! Tests of a watch at node 1. The test answers its polls, scans and gets, and node 2 is unreachable.

use super::*;
use gtstore_node::testing::{Cluster, options, settled};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, MemberState};
use gtstore_protocol::types::{Dot, Incarnation, Key, NodeId, Stamp};
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{DataResult, Provenance, Version};
use gtstore_protocol::wire::local::ListedKey;
use gtstore_protocol::wire::peer::{Bookmark, Since};
use gtstore_protocol::wire::watch::{WatchEvent, Watched};

const NAME: Name = (ConnId(1), RequestId(1));

struct Watcher {
    cluster: Cluster,
    watches: Watches,
    /// The keys that the store has.
    stored: Vec<Key>,
    /// The keys that exist according to the events that the client has received.
    seen: BTreeSet<Key>,
    /// Where the client would resume.
    from: WatchFrom,
}

impl Watcher {
    /// Each key has one copy, which node 2 holds.
    fn new(planted: Planted) -> Self {
        let mut cluster = Cluster::begin_with((2, 1), Durability::Sync, options(""), |table| {
            table.keyspaces = Table::new(table.cluster_id, 1, 1).keyspaces;
            (table.n, table.sectors[0].slots) = (1, settled(&[2]));
        });
        cluster.kill(2);
        let (watches, from) = (Watches::new(planted), WatchFrom::Present);
        Self { cluster, watches, stored: Vec::new(), seen: BTreeSet::new(), from }
    }

    /// The client watches all keys for a tenth of a second.
    fn watch(&mut self) {
        let subject = Subject { keyspace: String::new(), keys: Watched::prefix("") };
        for _ in 0..10 {
            self.cluster.pass(10);
            let now = self.cluster.now();
            self.watches.ask(NAME, (subject.clone(), self.from.clone()), Asked::new(now.mono, 0, None));
            while let Some(request) = self.watches.advance(now.mono, self.cluster.node(1)) {
                self.answer(request);
            }
            for reply in self.watches.take_replies(now.mono) {
                let WatchReply::Batch(batch) = reply.message else { panic!("{reply:?}") };
                self.take(batch);
            }
        }
    }

    /// Answers a request of the watch in the place of node 1, which never reports a changed key.
    fn answer(&mut self, request: LocalRequest) {
        let now = self.cluster.now();
        match request {
            LocalRequest::Poll(id, _, poll) if poll.wait_ms == 0 => {
                let next = Since::Bookmark(Bookmark { life: Incarnation(1), number: 0, log: 0 });
                self.watches.on_names(now.mono, id, &Names::Page { keys: Vec::new(), next, has_more: false });
            }
            LocalRequest::Scan(id, ..) => {
                let keys =
                    self.stored.iter().map(|key| ListedKey { key: key.clone(), is_sure: true }).collect();
                self.watches.on_page(now.mono, id, Ok(KeyPage { keys, next: None }));
            }
            LocalRequest::Data(gets) => {
                let value = Version { dot: Dot::default(), stamp: Stamp(1), expiry: None, value: "v".into() };
                let result = DataResult::Found { values: vec![value], context: Context::default() };
                let reply = DataReply { by: Provenance::default(), result };
                gets.into_iter().for_each(|(id, _)| self.watches.on_read(now, id, &reply));
            }
            _ => {}
        }
    }

    fn take(&mut self, batch: Batch) {
        for event in batch.events {
            match event {
                WatchEvent::Reset => self.seen.clear(),
                WatchEvent::Put { key, .. } => drop(self.seen.insert(key)),
                other => assert_eq!(other, WatchEvent::Synced),
            }
        }
        if let Some(position) = batch.position {
            self.from = WatchFrom::Position(position);
        }
    }
}

#[test]
fn a_watcher_learns_of_a_delete_that_only_a_removed_node_could_have_named() {
    for (planted, seen) in
        [(Planted::NONE, &["kept"][..]), (Planted::one(Mutant::ResumePastRemoval), &["deleted", "kept"])]
    {
        for reconnects in [false, true] {
            let mut watcher = Watcher::new(planted);
            watcher.stored = vec!["deleted".into(), "kept".into()];
            watcher.watch();
            assert_eq!(Vec::from_iter(&watcher.seen), ["deleted", "kept"]);
            if reconnects {
                watcher.watches.close(NAME.0);
            }
            // Node 2 deletes one key and drops its tombstone, and hands the other key to node 1. It leaves the cluster
            // before the watch can poll it.
            watcher.stored = vec!["kept".into()];
            watcher.cluster.change_table(|table| {
                table.members.get_mut(&NodeId(2)).unwrap().state = MemberState::Left;
                (table.sectors[0].conf_epoch, table.sectors[0].slots) = (table.epoch, settled(&[1]));
            });
            watcher.watch();
            assert_eq!(Vec::from_iter(&watcher.seen), seen, "{planted:?}, reconnects: {reconnects}");
        }
    }
}
