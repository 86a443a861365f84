//! Node 1 and an eventual keyspace that is changed, or deleted and created again.

use super::*;
use crate::limits::{DELETED_LOOK_MS, TABLE_CHECK_MS};
use gtstore_protocol::ring::{Durability, Edit, KeyspaceSettings};
use gtstore_protocol::wire::local::{Flushed, LocalRequest};

const CARTS: KeyspaceId = KeyspaceId(1);

/// A table with the keyspace "carts", which needs one reply.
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

    /// Starts again with its stored table, and hears from nobody.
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
    // Without the deletion, no compaction would be due.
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
fn a_flush_that_the_manager_may_yet_carry_out_is_not_repeated_key_by_key() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let flush = || Input::Local(LocalRequest::Flush(RequestId(1), KeyspaceId::FIRST_STRONG));
    let time = Input::Manager(ManagerToNode::Time { asked: Instant(stage.now_us), wall: WallMs(1_000) });
    for input in [flush(), Input::ManagerUp, time, flush(), Input::ManagerDown, Input::Tick, flush()] {
        stage.tell(input);
    }
    let outcome = |it: &Output| if let Output::Flushed { outcome, .. } = it { Some(*outcome) } else { None };
    let outcomes: Vec<_> = stage.out.iter().filter_map(outcome).collect();
    assert_eq!(outcomes, [Flushed::Declined, Flushed::Unknown, Flushed::Unknown]);
}
