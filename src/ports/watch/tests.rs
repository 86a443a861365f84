//! Tests of a watch at node 1. The test answers its polls, scans and gets, and node 2 is unreachable.

use super::*;
use gtstore_engine::testing::SimDisk;
use gtstore_node::Options;
use gtstore_node::io::Input;
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Member, MemberState, Slot};
use gtstore_protocol::types::{ClusterId, DiskUuid, Dot, Incarnation, Key, NodeId, Stamp, WallMs};
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{DataResult, Provenance, Version};
use gtstore_protocol::wire::encode_table;
use gtstore_protocol::wire::local::ListedKey;
use gtstore_protocol::wire::manager::ManagerToNode;
use gtstore_protocol::wire::peer::{Bookmark, Since};
use gtstore_protocol::wire::watch::{WatchEvent, Watched};

const CLUSTER: ClusterId = ClusterId(7);
const NAME: Name = (ConnId(1), RequestId(1));

struct Watcher {
    node: Node,
    watches: Watches,
    now: Now,
    /// The keys that the store has.
    stored: Vec<Key>,
    /// The keys that exist according to the events that the client has received.
    seen: BTreeSet<Key>,
    /// Where the client would resume.
    from: WatchFrom,
}

impl Watcher {
    fn new(planted: Planted) -> Self {
        let node = Node::open(&mut SimDisk::default(), options()).unwrap();
        let mut watcher = Self {
            node,
            watches: Watches::new(planted),
            now: Now { mono: Instant(1_000_000), wall: WallMs(1000) },
            stored: Vec::new(),
            seen: BTreeSet::new(),
            from: WatchFrom::Present,
        };
        watcher.tell(ManagerToNode::Joined { node: NodeId(1), cluster_id: CLUSTER });
        watcher
    }

    fn tell(&mut self, message: ManagerToNode) {
        self.node.handle(self.now, Input::Manager(message), &mut Vec::new());
    }

    /// The client watches all keys for a tenth of a second.
    fn watch(&mut self) {
        let subject = Subject { keyspace: String::new(), keys: Watched::prefix("") };
        for _ in 0..10 {
            self.now.mono = self.now.mono.after_ms(10);
            self.watches.ask(NAME, (subject.clone(), self.from.clone()), Asked::new(self.now.mono, 0, None));
            while let Some(request) = self.watches.advance(self.now.mono, &self.node) {
                self.answer(request);
            }
            for reply in self.watches.take_replies(self.now.mono) {
                let WatchReply::Batch(batch) = reply.message else { panic!("{reply:?}") };
                self.take(batch);
            }
        }
    }

    /// Answers a request of the watch in the place of node 1, which never reports a changed key.
    fn answer(&mut self, request: LocalRequest) {
        match request {
            LocalRequest::Poll(id, _, poll) if poll.wait_ms == 0 => {
                let next = Since::Bookmark(Bookmark { life: Incarnation(1), number: 0, log: 0 });
                self.watches.on_names(
                    self.now.mono,
                    id,
                    &Names::Page { keys: Vec::new(), next, has_more: false },
                );
            }
            LocalRequest::Scan(id, ..) => {
                let keys =
                    self.stored.iter().map(|key| ListedKey { key: key.clone(), is_sure: true }).collect();
                self.watches.on_page(self.now.mono, id, Ok(KeyPage { keys, next: None }));
            }
            LocalRequest::Data(gets) => {
                let value = Version { dot: Dot::default(), stamp: Stamp(1), expiry: None, value: "v".into() };
                let result = DataResult::Found { values: vec![value], context: Context::default() };
                let reply = DataReply { by: Provenance::default(), result };
                gets.into_iter().for_each(|(id, _)| self.watches.on_read(self.now, id, &reply));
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

/// A table with one copy of each key, in which node 2 has this state.
fn table(epoch: u64, owner: u32, second: MemberState) -> ManagerToNode {
    let mut table = Table { epoch: Epoch(epoch), next_node: NodeId(3), ..Table::new(CLUSTER, 1, 1) };
    for (id, state) in [(1, MemberState::Normal), (2, second)] {
        let (addr, disk_uuid) = (format!("node{id}"), DiskUuid(id.into()));
        table.members.insert(NodeId(id), Member { addr, disk_uuid, zone: String::new(), weight: 100, state });
    }
    (table.sectors[0].conf_epoch, table.sectors[0].slots) =
        (Epoch(epoch), vec![Slot::Settled(NodeId(owner))]);
    ManagerToNode::Table(encode_table(&table))
}

fn options() -> Options {
    Options {
        addr: "node1".to_owned(),
        client_addr: None,
        redis_addr: None,
        machine: String::new(),
        zone: String::new(),
        weight: 100,
        manual: false,
        leave_on_stop: false,
        transfer_bytes_per_second: 0,
        cache_bytes: 1 << 20,
        segment_bytes: 64 << 10,
        scrub_bytes_per_second: 0,
        classes: gtstore_values::events::Classes::default(),
        page_bytes: gtstore_values::limits::PAGE_BYTES,
        step_bytes: gtstore_protocol::limits::STEP_BYTES_MAX,
        runs_scripts: false,
        script_clock: None,
        hint_bytes_max: 4096,
        compare_every_ms: 10_000,
        reap_after_ms: 3000,
        drop_every_ms: 30_000,
        allow_fault_injection: false,
        garbage_bytes: 0,
        disk_reserve_bytes: 1000,
        budget: Default::default(),
        chance: 1,
        boot_id: 1,
        planted: Planted::NONE,
    }
}

#[test]
fn a_watcher_learns_of_a_delete_that_only_a_removed_node_could_have_named() {
    for (planted, seen) in
        [(Planted::NONE, &["kept"][..]), (Planted::one(Mutant::ResumePastRemoval), &["deleted", "kept"])]
    {
        for reconnects in [false, true] {
            let mut watcher = Watcher::new(planted);
            watcher.tell(table(1, 2, MemberState::Normal));
            watcher.stored = vec!["deleted".into(), "kept".into()];
            watcher.watch();
            assert_eq!(Vec::from_iter(&watcher.seen), ["deleted", "kept"]);
            if reconnects {
                watcher.watches.close(NAME.0);
            }
            // Node 2 deletes one key and drops its tombstone, and hands the other key to node 1. It leaves the cluster
            // before the watch can poll it.
            watcher.stored = vec!["kept".into()];
            watcher.tell(table(3, 1, MemberState::Left));
            watcher.watch();
            assert_eq!(Vec::from_iter(&watcher.seen), seen, "{planted:?}, reconnects: {reconnects}");
        }
    }
}
