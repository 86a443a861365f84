//! Node 1 and an eventual keyspace that is changed, or deleted and created again.

use super::*;
use crate::limits::{DELETED_LOOK_MS, TABLE_CHECK_MS};
use gtstore_protocol::limits::members::FENCE_GRACE_MS;
use gtstore_protocol::ring::{Durability, Edit, KeyspaceSettings};
use gtstore_protocol::wire::local::{Flushed, LocalRequest};

const CARTS: KeyspaceId = KeyspaceId(1);

/// A table with the keyspace "carts", which has R = W = 1.
fn with_carts(durability: Durability) -> Table {
    let mut table = table(1, settled(&[1, 2, 3]));
    let settings = KeyspaceSettings { r: 1, w: 1, durability, ..KeyspaceSettings::majority(3) };
    assert_eq!(table.create_keyspace("carts", settings), Ok(CARTS));
    table
}

fn edited(table: &Table, edit: &Edit) -> Table {
    let mut next = Table { epoch: Epoch(table.epoch.0 + 1), ..table.clone() };
    next.edit_keyspace(CARTS, edit).unwrap();
    next
}

fn made_again(table: &Table) -> Table {
    let mut next = edited(table, &Edit::Delete);
    next.create_keyspace("carts", table.keyspaces[&CARTS].settings).unwrap();
    next
}

impl Stage {
    fn put_cart(&mut self, key: usize) {
        let mut request = put(key as u128, None, "apples");
        *request.terms_mut() =
            Terms { keyspace: "carts".to_owned(), key: format!("k{key}").into(), ..terms() };
        self.ask(request);
        self.sync();
        assert!(matches!(self.told(), Some(DataResult::Stored { .. })));
    }

    fn finds_cart(&mut self) -> bool {
        self.ask(DataRequest::Get {
            terms: Terms { keyspace: "carts".to_owned(), key: "k0".into(), ..terms() },
        });
        self.sync();
        for read in self.wanted() {
            let ReadRequest::Value(stretch) = read else { continue };
            let result = gtstore_engine::read_stretch(&mut self.disk, &stretch);
            self.tell(Input::Read(ReadDone { id: stretch.id, result }));
        }
        matches!(self.told(), Some(DataResult::Found { .. }))
    }

    /// Restarts the node with its stored table, and opens no links.
    fn restarted(self, options: Options) -> Self {
        let mut disk = self.disk.synced_alone();
        let node = Node::open(&mut disk, options).unwrap();
        Self { node, disk, writer: LogWriter::default(), out: Vec::new(), ..self }
    }

    fn idle(&mut self, turns: u64) {
        for _ in 0..turns {
            self.now_us += DELETED_LOOK_MS * 1000;
            self.tell(Input::Tick);
            self.sync();
            for read in self.wanted() {
                let ReadRequest::Scan(stretch) = read else { continue };
                let result = gtstore_engine::read_stretch(&mut self.disk, &stretch);
                self.tell(Input::Read(ReadDone { id: stretch.id, result }));
            }
        }
    }
}

#[test]
fn data_hints_and_disk_space_are_given_up_also_by_a_node_that_was_away() {
    let before = with_carts(Durability::Sync);
    // The threshold for garbage is so high that only the keyspace's deletion can cause a compaction.
    let options = Options { garbage_bytes: 1 << 30, hint_bytes_max: 1 << 20, ..options("node1") };
    let mut stage = Stage::opened(SimDisk::default(), &before, options.clone());
    for peer in 2..=4 {
        stage.tell(Input::LinkDown { peer: NodeId(peer), lane: Lane::Foreground });
    }
    (0..300).for_each(|key| stage.put_cart(key));
    let mut stage = stage.restarted(options.clone());
    stage.idle(1);
    let full = stage.node.engine().figures();
    assert!(stage.node.hints_kept() > 0 && full.keys == 300);

    stage.adopt(&made_again(&before));
    stage.idle(30);
    assert!(stage.node.hints_kept() == 0 && stage.node.hints_add_up());
    let mut stage = stage.restarted(options);
    let empty = stage.node.engine().figures();
    assert!(empty.keys == 0 && empty.log_bytes < full.log_bytes / 10, "{empty:?} after {full:?}");
    stage.idle(2);
    assert!(!stage.finds_cart());
}

#[test]
fn a_restarted_node_does_not_answer_alone_before_it_could_hear_of_a_deletion() {
    let shows_old_data = |planted| {
        let mut stage = Stage::with(&with_carts(Durability::Sync));
        stage.put_cart(0);
        let mut stage = stage.restarted(Options { planted, ..options("node1") });
        let at_once = stage.finds_cart();
        stage.now_us += TABLE_CHECK_MS * 1000;
        assert!(stage.finds_cart(), "without a manager it serves by its own table");
        at_once
    };
    assert!(!shows_old_data(Planted::NONE));
    assert!(shows_old_data(Planted::one(Mutant::TrustStoredNames)));
}

#[test]
fn a_peer_gets_the_new_names_before_any_request_that_uses_them() {
    let before = with_carts(Durability::Sync);
    let mut stage = Stage::with(&before);
    stage.adopt(&made_again(&before));
    assert!(matches!(stage.asked(2)[..], [(_, PeerRequest::PushTable(_))]));
    stage.link(2);
    assert!(matches!(stage.asked(2)[..], [(_, PeerRequest::PushTable(_))]), "also on a new link");
}

#[test]
fn writes_from_before_a_change_to_sync_are_doubted_after_a_power_loss() {
    let before = with_carts(Durability::Os);
    let mut stage = Stage::with(&before);
    let synced = KeyspaceSettings { durability: Durability::Sync, ..before.keyspaces[&CARTS].settings };
    stage.adopt(&edited(&before, &Edit::Set(synced)));
    stage.sync();
    let mut stage = stage.restarted(Options { boot_id: 2, ..options("node1") });
    stage.tell(Input::Tick);
    let is_in_doubt = |keyspace| stage.node.env.replica.trust.is_in_doubt((keyspace, SectorId(0)));
    assert_eq!([KeyspaceId(0), CARTS].map(is_in_doubt), [false, true]);
}

#[test]
fn a_replacement_does_not_answer_a_flush_that_came_after_the_request_for_the_seal() {
    let (mut stage, keyspace) = (Stage::with(&table(1, settled(&[1, 2, 3]))), KeyspaceId::FIRST_STRONG);
    let flush = |request| {
        Input::Local(LocalRequest::Flush {
            request: RequestId(request),
            keyspace,
            name: "redis-0".to_owned(),
        })
    };
    let time = Input::Manager(ManagerToNode::Time { asked: Instant(stage.now_us), wall: WallMs(1_000) });
    let sealed = Input::Manager(ManagerToNode::Sealed { keyspace, seal: Some(Epoch(2)) });
    let replaced = Input::Manager(ManagerToNode::Flushed { keyspace, is_replaced: true });
    for input in [Input::ManagerUp, time, flush(1), flush(2), sealed, flush(3), replaced] {
        stage.tell(input);
    }
    let outcome = |it: &Output| if let Output::Flushed { outcome, .. } = it { Some(*outcome) } else { None };
    let outcomes: Vec<_> = stage.out.iter().filter_map(outcome).collect();
    assert_eq!(outcomes, [Flushed::Replaced, Flushed::Declined, Flushed::Declined]);
}

#[test]
fn a_flush_is_ordered_only_under_a_seal_and_while_its_client_waits() {
    let (mut stage, keyspace) = (Stage::with(&table(1, settled(&[1, 2, 3]))), KeyspaceId::FIRST_STRONG);
    let flush =
        || Input::Local(LocalRequest::Flush { request: RequestId(1), keyspace, name: "redis-0".to_owned() });
    let time = Input::Manager(ManagerToNode::Time { asked: Instant(stage.now_us), wall: WallMs(1_000) });
    let sealed = |epoch| Input::Manager(ManagerToNode::Sealed { keyspace, seal: Some(Epoch(epoch)) });
    let never_heard = [flush()];
    let lost_before_the_seal =
        [Input::ManagerUp, time, flush(), Input::ManagerDown, Input::ManagerUp, sealed(2)];
    let lost_after_the_order = [flush(), sealed(3), Input::ManagerDown];
    for input in never_heard.into_iter().chain(lost_before_the_seal).chain(lost_after_the_order) {
        stage.tell(input);
    }
    let outcome = |it: &Output| if let Output::Flushed { outcome, .. } = it { Some(*outcome) } else { None };
    let outcomes: Vec<_> = stage.out.iter().filter_map(outcome).collect();
    assert_eq!(outcomes, [Flushed::Declined, Flushed::Declined, Flushed::Unknown]);
    let order = |it: &Output| match it {
        Output::Manager(NodeToManager::Flush { seal, .. }) => Some(*seal),
        _ => None,
    };
    assert_eq!(stage.out.iter().filter_map(order).collect::<Vec<_>>(), [Epoch(3)]);
}

#[test]
fn an_owner_stores_nothing_for_a_coordinator_that_has_missed_a_seal() {
    let table = with_carts(Durability::Sync);
    let mut stage = Stage::with(&table);
    stage.adopt(&edited(&table, &Edit::Seal(table.keyspaces[&CARTS].name.clone())));
    let (place, object) = (Place { keyspace: CARTS, ..place() }, object_of(3, Stamp::at(WallMs(900))));
    for (key, is_stored) in [("in flight", true), ("later", false)] {
        let (time_left, key) = (TimeLeft { ttl_ms: 2000, sent_us: stage.now_us }, Key::from(key));
        let records = Records::one(place, None, &key, &object);
        let message = PeerRequest::Store { time_left, fence: Fence(0), owed_to: None, records };
        stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(3), request: RequestId(3), message });
        assert_eq!(stage.node.engine().outline(place.shard(), &key).is_some(), is_stored, "{key:?}");
        stage.now_us += FENCE_GRACE_MS * 1000;
    }
}
